//! The executor of the conformance suite on the Rust SDK: the handlers that `proto/executors.md` describes.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use belfry_sdk::executor::{Executor, ExecutorError, IntoOutcome as _, NonRetryable, Outcome, RunContext};

/// Runs the code of a handler between the two lines that the judge reads.
async fn told(run: RunContext, code: impl AsyncFnOnce(&RunContext, &str) -> Outcome) -> Outcome {
    println!("began {} {}", run.run, run.fencing_token);
    let payload = String::from_utf8_lossy(&run.payload);
    run.output.write(payload.as_bytes());
    let outcome = code(&run, &payload).await;
    println!("ended {} {}", run.run, run.fencing_token);
    outcome
}

/// Waits until the file is there.
async fn exists(file: &str) -> Outcome {
    while !Path::new(file).exists() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Outcome::Succeeded
}

fn compute(millis: &str) -> Outcome {
    let (began_at, time) = (Instant::now(), Duration::from_millis(millis.parse().unwrap_or_default()));
    while began_at.elapsed() < time {
        std::hint::spin_loop();
    }
    Outcome::Succeeded
}

/// Acts out a case of the table in `proto/executors.md`.
async fn act(run: &RunContext, mut case: &str) -> anyhow::Result<Outcome> {
    if let Some((_, then)) = case.split_once(':') {
        run.cancelled.cancelled().await;
        // The suite's own test plants this fault.
        case = if then == "return" && std::env::var_os("NEVER_LATE").is_some() { "stop" } else { then };
    }
    let declined = || NonRetryable::new("the card was declined");
    match case {
        "item" if run.item.as_deref() == Some("b") => bail!("the disk is full"),
        "return" | "item" => Ok(Outcome::Succeeded),
        // An outcome is not an error, so wrapping one keeps only its text.
        "error" | "not-started-cause" => bail!("the bank is away"),
        "stop" => Ok(Outcome::cancelled("told to end")),
        "not-started" => Ok(Outcome::NotStarted { message: "the bank is away".to_owned() }),
        "no-retry" => Err(declined().into()),
        "no-retry-cause" => Err(std::io::Error::other(declined()).into()),
        "no-retry-context" => Err(declined()).context("the clean-up failed, too"),
        "no-retry-group" => [Ok(()), Err(declined().into())]
            .into_iter()
            .collect::<anyhow::Result<()>>()
            .map(|()| Outcome::Succeeded),
        "unanswered" => Ok(run.unanswered("no answer")),
        "unanswered+no-retry" => Ok(run.unanswered("no answer").non_retryable()),
        "unknown" => Ok(run.unknown("the line broke")),
        // The mark stays with the run, whichever error the handler returns.
        "unknown-cause" | "unknown-context" | "unknown-group" => {
            bail!("payout 7 failed: {:?}", run.unknown("the line broke"))
        }
        "unknown+unanswered" => {
            let _first = run.unknown("the line broke");
            Ok(run.unanswered("no answer"))
        }
        _ => {
            eprintln!("unknown case {case}");
            std::process::exit(1)
        }
    }
}

/// Ends the process when the judge is gone: stdin ends then.
fn end_with_the_judge() {
    std::thread::spawn(|| {
        let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
        std::process::exit(1);
    });
}

#[tokio::main]
async fn main() -> Result<(), ExecutorError> {
    end_with_the_judge();
    let mut executor = Executor::from_env().namespace("conformance").slots(8).grace(Duration::from_secs(10));
    if std::env::var_os("BELFRY_CONFORMANCE_DECLARE").is_some() {
        let nightly = belfry_sdk::Schedule::cron("0 2 * * *").handler("succeed", &()).named("nightly");
        executor = executor.declare("conformance", [nightly]);
    }
    let executor = executor
        .handler("succeed", |run| told(run, async |_, _| Outcome::Succeeded))
        .handler("fail", |run| {
            told(run, async |_, payload| Outcome::Failed { exit_code: Some(3), message: payload.to_owned() })
        })
        .handler("wait", |run| {
            told(run, async |run, file| {
                tokio::select! {
                    outcome = exists(file) => outcome,
                    () = run.cancelled.cancelled() => Outcome::cancelled("told to end"),
                }
            })
        })
        .handler("extend", |run| {
            told(run, async |run, file| {
                while !Path::new(file).exists() {
                    if run.cancelled.is_cancelled() {
                        return Outcome::cancelled("told to end");
                    }
                    run.extend();
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
                Outcome::Succeeded
            })
        })
        .handler("stubborn", |run| told(run, async |_, file| exists(file).await))
        .handler("blocked", |run: RunContext| async {
            if !Path::new(&*String::from_utf8_lossy(&run.payload)).exists() {
                return Outcome::NotStarted { message: "the file is missing".to_owned() };
            }
            told(run, async |_, _| Outcome::Succeeded).await
        })
        .handler("unknown", |run| told(run, async |run, payload| run.unknown(payload)))
        .handler("key", |run| told(run, async |run, _| Outcome::failed(run.period_key())))
        .handler("unanswered", |run| told(run, async |run, payload| run.unanswered(payload)))
        .handler("table", |run| told(run, async |run, case| act(run, case).await.into_outcome()))
        .handler("compute", |run| {
            told(run, async |_, millis| {
                let millis = millis.to_owned();
                let computed = tokio::task::spawn_blocking(move || compute(&millis)).await;
                computed.unwrap_or_else(|error| Outcome::failed(error.to_string()))
            })
        });
    executor.build()?.run_until_signal().await?;
    Ok(())
}
