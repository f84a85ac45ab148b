//! An executor with one handler, `copy`. Its runs may take much longer than their attempt timeout, as long as
//! they make progress. SIGTERM and Ctrl-C drain the executor.
//!
//! ```text
//! BELFRY_ENDPOINT=http://127.0.0.1:7400 cargo run -p belfry-sdk --example long_executor
//! belfry schedule create copy --cron '@daily' --handler copy --attempt-timeout 5m
//! ```

use std::time::Duration;

use belfry_sdk::{Executor, Outcome, RunContext};

const BATCHES: u32 = 100;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().log_internal_errors(false).with_env_filter("info").init();
    Executor::from_env().slots(8).handler("copy", copy).build()?.run_until_signal().await?;
    Ok(())
}

async fn copy(run: RunContext) -> Outcome {
    for batch in 1..=BATCHES {
        tokio::select! {
            () = copy_batch(batch) => {}
            () = run.cancelled.cancelled() => return Outcome::cancelled(format!("after batch {}", batch - 1)),
        }
        run.progress(format!("{batch} of {BATCHES}"));
        run.extend();
    }
    Outcome::Succeeded
}

/// Stands for work of some length.
async fn copy_batch(_batch: u32) {
    tokio::time::sleep(Duration::from_secs(10)).await;
}
