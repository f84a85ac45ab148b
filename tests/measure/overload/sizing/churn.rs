//! Reminders that are created, moved, deleted and sent at a steady rate, beside many that sleep, on three nodes.
//!
//! The executor notes each start. The scenario fails unless each reminder started once, at its last instant, and no deleted one did.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use anyhow::ensure;
use belfry_sdk::executor::{Outcome, RunContext};
use belfry_sdk::{Client, Schedule};
use belfry_tests::cluster::Cluster;
use belfry_tests::usage;
use clap::Args;
use tokio::time::{Instant, sleep, sleep_until};

use super::{DAY, client, create_all, executor, input, key, memory, scattered};
use crate::now_ms;

/// Seconds from the creation of a reminder to its instant, and to its change. A move adds the latter once more.
const LEAD_S: u64 = 60;
const CHANGE_S: u64 = 20;
/// Lines of figures.
const PARTS: u64 = 6;

#[derive(Args)]
pub(crate) struct ChurnOptions {
    /// New reminders each second. A tenth of them are moved later, and a tenth deleted.
    #[arg(long, default_value_t = 1000)]
    rate: u64,
    /// Length of the load.
    #[arg(long, default_value_t = 3600)]
    seconds: u64,
    /// Reminders that sleep meanwhile.
    #[arg(long, default_value_t = 1_000_000)]
    asleep: u64,
    /// Seconds for which a follower is down, from half time on. It may need a snapshot then. 0 leaves it running.
    #[arg(long, default_value_t = 180)]
    away: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Kept,
    Moved,
    Deleted,
}

/// The instants of all reminders. Those of a second lie evenly in it.
#[derive(Clone, Copy)]
struct Plan {
    first_ms: u64,
    rate: u64,
}

impl Plan {
    fn fate(number: u64) -> Fate {
        match number % 10 {
            0 => Fate::Moved,
            1 => Fate::Deleted,
            _ => Fate::Kept,
        }
    }

    fn at_ms(self, number: u64, fate: Fate) -> u64 {
        self.first_ms + number * 1000 / self.rate + if fate == Fate::Moved { CHANGE_S * 1000 } else { 0 }
    }

    fn reminder(self, number: u64, fate: Fate) -> Schedule {
        let at = SystemTime::UNIX_EPOCH + Duration::from_millis(self.at_ms(number, fate));
        Schedule::reminder(key(number), at, "remind", &input(number))
    }

    fn of_second(self, second: u64) -> std::ops::Range<u64> {
        second * self.rate..(second + 1) * self.rate
    }
}

/// The starts that the executor has seen.
#[derive(Default)]
struct Witness {
    /// Their count, by reminder.
    starts: Vec<u8>,
    at_wrong_instants: u64,
    /// Their lateness since the last line of figures.
    late_ms: Vec<i64>,
}

pub(crate) async fn run(ChurnOptions { rate, seconds, asleep, away }: ChurnOptions) -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3, "").await?;
    cluster.wait_for_level().await?;
    let (client, count, tomorrow) = (client(&cluster)?, rate * seconds, SystemTime::now() + DAY);
    create_all(&client, asleep, |number| scattered(count + number, tomorrow)).await?;
    let term = cluster.status(1).await.map(|status| status.term);

    let (begun, plan) = (Instant::now(), Plan { first_ms: u64::try_from(now_ms())? + LEAD_S * 1000, rate });
    let witness =
        Arc::new(Mutex::new(Witness { starts: vec![0; usize::try_from(count)?], ..Witness::default() }));
    serve(&cluster, plan, witness.clone())?;
    let follower = cluster.wait_for_leader().await? % 3 + 1;
    ensure!(away < seconds / 2, "--away must be less than half of --seconds");
    for second in 0..seconds + CHANGE_S {
        if away > 0 && second == seconds / 2 {
            cluster.kill_node(follower).await?;
        } else if away > 0 && second == seconds / 2 + away {
            cluster.start_node(follower)?;
        }
        sleep_until(begun + Duration::from_secs(second)).await;
        ensure!(begun.elapsed().as_secs() < second + CHANGE_S, "the cluster does not keep up with the calls");
        if second < seconds {
            store(&client, plan.of_second(second).map(|number| plan.reminder(number, Fate::Kept))).await?;
        }
        if let Some(created) = second.checked_sub(CHANGE_S) {
            change(&client, plan, created).await?;
        }
        if (second + 1) % seconds.div_ceil(PARTS) == 0 {
            println!("until {} s: {}", second + 1, figures(&cluster, &witness)?);
        }
    }
    sleep(Duration::from_secs(LEAD_S + CHANGE_S)).await;
    println!("afterwards: {}", figures(&cluster, &witness)?);
    cluster.wait_until_ready(follower).await?;
    println!(
        "the follower installed {} snapshots",
        cluster.log(follower)?.matches("installed a snapshot").count()
    );
    println!("terms {term:?} to {:?}", cluster.status(1).await.map(|status| status.term));

    let witness = witness.lock().unwrap_or_else(PoisonError::into_inner);
    let is_wrong = |(number, starts): &(u64, &u8)| **starts != u8::from(Plan::fate(*number) != Fate::Deleted);
    let wrong: Vec<_> = (0..).zip(&witness.starts).filter(is_wrong).take(10).collect();
    ensure!(wrong.is_empty(), "these reminders have wrong numbers of starts: {wrong:?}");
    ensure!(witness.at_wrong_instants == 0, "{} started at a former instant", witness.at_wrong_instants);
    println!("each of {count} reminders started once, unless it was deleted");
    Ok(())
}

async fn store(client: &Client, reminders: impl Iterator<Item = Schedule>) -> anyhow::Result<()> {
    Ok(client.ensure_all(reminders).await?.into_iter().try_for_each(|answer| answer.map(drop))?)
}

/// Moves and deletes reminders that were created in one second.
async fn change(client: &Client, plan: Plan, second: u64) -> anyhow::Result<()> {
    let with = |fate| plan.of_second(second).filter(move |number| Plan::fate(*number) == fate);
    store(client, with(Fate::Moved).map(|number| plan.reminder(number, Fate::Moved))).await?;
    Ok(client.forget_all(with(Fate::Deleted).map(key)).await?.into_iter().collect::<Result<(), _>>()?)
}

fn serve(cluster: &Cluster, plan: Plan, witness: Arc<Mutex<Witness>>) -> anyhow::Result<()> {
    let remind = move |run: RunContext| {
        let late_ms = now_ms() - run.nominal_time.0;
        let number = run.run.schedule().rsplit('-').next().and_then(|digits| digits.parse::<u64>().ok());
        let number = number.expect("each key ends in a number");
        let mut witness = witness.lock().unwrap_or_else(PoisonError::into_inner);
        witness.starts[number as usize] += 1;
        witness.at_wrong_instants +=
            u64::from(plan.at_ms(number, Plan::fate(number)) != run.nominal_time.0.unsigned_abs());
        witness.late_ms.push(late_ms);
        std::future::ready(Outcome::Succeeded)
    };
    tokio::spawn(executor(cluster)?.handler("remind", remind).build()?.run(std::future::pending()));
    Ok(())
}

fn figures(cluster: &Cluster, witness: &Mutex<Witness>) -> anyhow::Result<String> {
    let mut late_ms = std::mem::take(&mut witness.lock().unwrap_or_else(PoisonError::into_inner).late_ms);
    late_ms.sort_unstable();
    let [p50, p99, max] =
        [50, 99, 100].map(|part| late_ms.get(late_ms.len().saturating_sub(1) * part / 100).unwrap_or(&0));
    let cpu_ms = cluster.pids().into_iter().map(usage::cpu_ms).collect::<anyhow::Result<Vec<_>>>()?;
    Ok(format!(
        "{} starts, late by {p50} ms (median), {p99} ms (99 %), {max} ms (most); memory {}; disk {} MiB; CPU so far {cpu_ms:?} ms",
        late_ms.len(),
        memory(cluster)?,
        usage::of_folder(&cluster.data(1))? >> 20
    ))
}
