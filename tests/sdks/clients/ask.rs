//! Answers a question of tests/sdks/clients/test_answers.py with the Rust SDK: `ask ENDPOINT QUESTION NAME`.
//! `ask serve` is the service that test_services.py describes.

use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::{bail, ensure};
use belfry_sdk::{Client, ClientOptions, Executor, RunContext, Schedule, pb};
use pb::report_runs_response::Verdict;

const PAUSE: Duration = Duration::from_millis(200);

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    if arguments == ["serve"] {
        return serve().await;
    }
    let [endpoint, question, name] = &arguments[..] else { bail!("usage: ask ENDPOINT QUESTION NAME") };
    let client = Client::connect(ClientOptions::new([endpoint.clone()]))?;
    match question.as_str() {
        "repeat" => match client.repeat(name, "check").await {
            Ok(_) => println!("REPEATED"),
            Err(error) => println!("{}", error.reason().unwrap_or(&error.to_string())),
        },
        "trigger" => {
            let run = client.trigger(name).wait(Duration::from_secs(120)).await?;
            println!("{}", pb::Run::from(run).state().as_str_name());
        }
        "extra" => {
            let run = client.trigger(name).extra().ignore_freeze().await?;
            println!("{}", pb::Run::from(run).trigger().as_str_name());
        }
        "report" => loop {
            let request =
                pb::ReportRunsRequest { parent: name.clone(), summarize: true, ..Default::default() };
            let report = client.report_runs(request).await?;
            if report.verdict() != Verdict::Incomplete {
                break println!(
                    "{},{}",
                    report.schedules[0].discrepancy_count,
                    report.verdict().as_str_name()
                );
            }
            tokio::time::sleep(PAUSE).await;
        },
        other => bail!("unknown question `{other}`"),
    }
    Ok(())
}

async fn serve() -> anyhow::Result<()> {
    let owner = std::env::var("OWNER")?;
    let mut schedules = vec![Schedule::by_hand().named(format!("{owner}-order")).handler("order", &())];
    if std::env::var("ROLE")? == "worker" {
        let each_second = Schedule::every(Duration::from_secs(1));
        schedules.push(retried(each_second.named(format!("{owner}-mail")).handler("mail", &())));
    }
    let executor = Executor::from_env()
        .slots(4)
        .grace(Duration::from_secs(1))
        .abort_after(PAUSE)
        .handler("mail", mail)
        .handler("order", order)
        .handler("hand-on", hand_on)
        .handler("endless", endless)
        .declare(owner, schedules)
        .build()?;
    executor.run_until_signal().await?;
    Ok(())
}

fn retried(schedule: Schedule) -> Schedule {
    schedule.retries(50).retry_backoff(PAUSE).retry_max_backoff(Duration::from_secs(1))
}

async fn mail(run: RunContext) -> anyhow::Result<()> {
    println!("{} {}", run.run.as_str(), run.attempt);
    ensure!(!Path::new("broken").exists(), "the mail server is down");
    Ok(())
}

async fn order(_: RunContext) -> anyhow::Result<()> {
    let client = Client::from_env()?;
    client.remind_with("reminder", SystemTime::now(), "mail", &(), retried).await?;
    Ok(())
}

async fn hand_on(run: RunContext) {
    let at_work = run.at_work();
    std::thread::spawn(move || {
        println!("began");
        while !Path::new("finish").exists() {
            std::thread::sleep(PAUSE);
        }
        println!("ended");
        drop(at_work);
    });
}

async fn endless(_: RunContext) {
    println!("began");
    std::future::pending::<()>().await;
}
