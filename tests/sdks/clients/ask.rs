//! Answers a question of tests/sdks/clients/test_answers.py with the Rust SDK: `ask ENDPOINT QUESTION NAME`.

use std::time::Duration;

use anyhow::bail;
use belfry_sdk::{Client, ClientOptions, pb};
use pb::report_runs_response::Verdict;

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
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
            tokio::time::sleep(Duration::from_millis(200)).await;
        },
        other => bail!("unknown question `{other}`"),
    }
    Ok(())
}
