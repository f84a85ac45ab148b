//! The lists, and the page of a run.

use super::*;

/// Checks VERBATIM-1: the job prints its own instant, which the page shows in another zone elsewhere.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lists_show_states_and_waits_and_keep_messages_as_they_are() {
    let site = Site::start(1).await;
    let command = "echo \"no file for $BELFRY_NOMINAL_TIME\"; exit 1";
    site.schedule("extract", &["--cron", "0 0 1 1 *", "--command", command]).await;
    site.schedule("load", &["--after", "extract", "--command", "true"]).await;
    site.schedule("restore", &["--by-hand", "--command", "true"]).await;
    let range = ["--from", "2024-01-01T00:00:00Z", "--to", "2024-01-02T00:00:00Z"];
    let backfill = ["backfill", "create", "extract", "--downstream", "--reason", "test"];
    site.cli(&[&backfill[..], &range].concat()).await.ok().unwrap();
    site.run_in("extract", "failed").await;

    site.open(1, "#/schedules").await;
    site.see_in("[data-key$='/extract'] .status", "Failed").await;
    site.see_in("[data-key$='/load'] .timing", "After extract").await;
    site.see_in("[data-key$='/restore'] .timing", "By hand").await;

    site.open(1, "#/runs?state=failed").await;
    site.see_in(".held-up-list", "default/load").await;
    site.run("document.querySelector('.due a').click()").await;
    site.see_in(".run-outcome", "no file for 2024-01-01T00:00:00").await;

    let waits = ["--pool", "empty", "--done-within", "1h", "--command", "true"];
    site.daily("close", &waits, "due").await;
    site.open(1, "#/runs?schedule=default/close").await;
    site.see_in(".ledger .status", "Due").await;
    site.run("document.querySelector('.due a').click()").await;
    site.see_in(".run-figures", "Deadline").await;
    site.has_no_complaints().await;
}
