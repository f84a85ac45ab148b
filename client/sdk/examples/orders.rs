//! Payments for orders: one run at one instant for each order, work that must not be done twice, and a test.

use std::time::{Duration, SystemTime};

use belfry_sdk::{Client, Executor, NonRetryable, RunContext, Schedule};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Order {
    id: u64,
    cents: u64,
    /// Stored with the order. An instant counted from the start of this program would move with each start.
    due: SystemTime,
}

async fn charge(run: RunContext, order: Order) -> anyhow::Result<()> {
    anyhow::ensure!(order.cents > 0, NonRetryable::new("the order costs nothing"));
    // The bank carries out each key once. So neither a retry nor a second run charges the order again.
    let receipt = pay(order.cents, &format!("order-{}", order.id)).await?;
    run.output.line(&format!("order {}: {receipt}", order.id));
    Ok(())
}

/// Stands for the request to a bank.
async fn pay(cents: u64, key: &str) -> anyhow::Result<String> {
    Ok(format!("paid {cents} cents by {key}"))
}

/// Stands for a query of the orders that are not paid.
fn open_orders() -> Vec<Order> {
    let due = SystemTime::UNIX_EPOCH + Duration::from_secs(2_000_000_000);
    (1..=2000).map(|id| Order { id, cents: 500, due }).collect()
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let client = Client::from_env()?;
    let orders = open_orders();
    let reminders = orders.iter().map(|order| {
        Schedule::reminder(format!("order-{}", order.id), order.due, "charge", order).retries(3)
    });
    for (order, answer) in orders.iter().zip(client.ensure_all(reminders).await?) {
        if let Err(error) = answer {
            eprintln!("order {} has no reminder: {error}", order.id);
        }
    }
    Executor::from_env().handler("charge", charge).build()?.run_until_signal().await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_order_is_charged_by_its_own_key() {
        let run = RunContext::trial();
        charge(run.clone(), Order { id: 7, cents: 500, due: SystemTime::now() }).await.unwrap();
        assert_eq!(run.output.text(), "order 7: paid 500 cents by order-7\n");
    }
}
