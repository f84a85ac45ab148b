//! Rows that are left out of a plan, repairs that have started, and the pauses on Now.

use super::*;

/// Checks FOLLOW-1, and PAGE-6 for the views of a repair.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repair_says_why_it_waits_and_is_stopped() {
    let axe = tour::axe().unwrap();
    let site = Site::start(1).await;
    site.daily("payout", &["--command", &site.witnessed("paid")], "failed").await;
    site.mend();
    site.cli(&["pool", "pause", "default", "--reason", "migration"]).await.ok().unwrap();
    site.open(1, "#/namespaces/default/schedules/payout").await;
    site.run(&axe).await;
    site.hurry().await;
    site.press_on_card("payout", "Repair").await;
    site.fill("actor", "anna").await;
    site.confirm(MARKUP).await;
    site.see_in("h1 .badge", "Waiting").await;
    site.see_in(".head p", MARKUP).await;
    site.see_in(".figures", "anna").await;
    site.see_in(".parts", "paused").await;
    let mut breaches = site.breaches().await;

    for (address, sign) in [("#/", "Last 12 hours"), ("#/namespaces/default/schedules/payout", "Fires next")]
    {
        site.run(&format!("location.hash = '{address}'")).await;
        site.see(sign).await;
        site.see_in(".repairs", "0 of 1 run succeeded").await;
        assert_eq!(
            site.run("return [...document.querySelectorAll('meter')].map(one => one.value)").await,
            json!([0])
        );
        assert!(!site.shows("A backfill").await, "{address}");
    }
    site.press("All repairs").await;
    site.see("What is still owed?").await;
    breaches.extend(site.breaches().await);
    site.press("Repair of default/payout").await;
    site.press("Stop the repair…").await;
    assert!(site.is_dialog_red().await);
    breaches.extend(site.breaches().await);
    site.confirm("the bank is down again").await;
    site.see_in("h1 .badge", "Stopped").await;
    site.see_in("main", "the bank is down again").await;
    assert!(breaches.is_empty(), "PAGE-6\n{}", breaches.join("\n"));

    // The work stays owed.
    site.cli(&["pool", "resume", "default"]).await.ok().unwrap();
    site.press("Belfry").await;
    site.press_on_card("payout", "Repair").await;
    site.confirm_repair("the bank is back").await;
    assert_eq!(site.periods_done("paid"), 1);
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_are_left_out_of_a_plan_and_taken_back() {
    let site = Site::start(1).await;
    let commands = ["mail", "payout", "feed"].map(|file| site.witnessed(file));
    let flags = commands.each_ref().map(|command| ["--command", command.as_str()]);
    tokio::join!(
        site.daily("billing/mail", &flags[0], "failed"),
        site.daily("billing/payout", &flags[1], "failed"),
        site.daily("shop/feed", &flags[2], "failed"),
    );
    site.mend();
    site.open(1, "#/runs?range=24h").await;
    site.press("Repair all…").await;
    site.see_in("dialog button.solid:enabled", "Repair with 3 runs").await;
    for (button, runs) in [
        ("Leave out billing/mail", "2 runs"),
        ("Leave out shop/feed", "1 run"),
        ("Take back billing/mail", "2 runs"),
    ] {
        site.run(&format!("document.querySelector(\"dialog [aria-label='{button}']\").click()")).await;
        site.see_in("dialog button.solid:enabled", runs).await;
    }
    site.see_in("dialog .left-out", "shop/feed").await;
    site.run(&tour::axe().unwrap()).await;
    assert_eq!(site.breaches().await, Vec::<String>::new());
    site.confirm_repair("the database is back").await;
    assert_eq!(["mail", "payout", "feed"].map(|file| site.periods_done(file)), [1, 1, 0]);
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn now_lists_a_new_pause_of_a_schedule_and_of_an_item() {
    let site = Site::start(1).await;
    site.schedule("payout", &["--cron", "@yearly", "--command", "true"]).await;
    site.schedule("vacuum", &["--cron", "@yearly", "--each", "a,b", "--command", "true"]).await;
    for name in ["vacuum@b", "payout"] {
        site.cli(&["schedule", "pause", name, "--reason", MARKUP]).await.ok().unwrap();
    }
    site.open(1, "#/").await;
    site.see_in(".paused [data-key$='/payout']", MARKUP).await;
    site.see_in(".paused", "default/vacuum@b").await;
    site.run("document.querySelector(\".paused [data-key$='/payout'] button\").click()").await;
    site.submit().await;
    site.browser.wait("document.querySelectorAll('.paused li').length === 1").await.unwrap();
    assert_eq!(site.get("payout").await["state"], "ACTIVE");
    site.has_no_complaints().await;
}
