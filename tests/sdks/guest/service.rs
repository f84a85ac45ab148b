//! Runs a handler through a node with a key, and then checks that its other crates behave as they do without the SDK.

use std::time::Duration;

use belfry_sdk::{Client, Executor, RunContext, Schedule, pb};
use rustls::crypto::CryptoProvider;
use serde_json::json;

/// Time for a run on a machine that is very busy.
const PATIENCE: Duration = Duration::from_secs(120);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::from_env()?;
    client.ensure(Schedule::cron("0 9 1 1 *").tz("Europe/Berlin").handler("invoice", &4711)).await?;
    let invoice = async |run: RunContext, customer: u64| run.output.line(&format!("invoice for {customer}"));
    let (ran, run) = tokio::sync::oneshot::channel();
    let trigger = async move { _ = ran.send(client.trigger("invoice").wait(PATIENCE).await) };
    Executor::from_env().handler("invoice", invoice).build()?.run(trigger).await?;
    assert_eq!(run.await??.output(), "invoice for 4711\n");

    assert_eq!(
        json!({"order": 7, "amount": 500}).to_string(),
        r#"{"amount":500,"order":7}"#,
        "keys are sorted"
    );
    assert!(jiff::tz::db().get("Europe/Berlin").is_err(), "jiff has got zone data");
    assert_eq!(rustls::ALL_VERSIONS.len(), 1, "rustls has got TLS 1.2");
    assert!(CryptoProvider::get_default().is_none(), "a provider was installed for the process");
    // rustls chooses a provider only if its features name exactly one. So the SDK must name none.
    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(|_| {}));
    let chosen = std::panic::catch_unwind(rustls::ClientConfig::builder);
    std::panic::set_hook(hook);
    assert!(chosen.is_err(), "rustls has got a provider by a feature");
    Ok(())
}

/// Compiles only while the generated servers and clients are reachable, as users' stand-ins and tools need them.
#[expect(dead_code)]
async fn generated_code(server: impl pb::run_service_server::RunService, endpoint: String) {
    _ = pb::run_service_server::RunServiceServer::new(server);
    _ = pb::run_service_client::RunServiceClient::connect(endpoint).await;
}
