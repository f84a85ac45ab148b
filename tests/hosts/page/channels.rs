//! The page of channels.

use belfry_tests::receivers::{Service, StandIn};

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_channel_is_made_changed_tested_and_deleted_and_keeps_its_secret() {
    let programs = browser::programs().unwrap();
    let axe = tour::axe().unwrap();
    let config = format!("{WEB}[notify]\nhosts = [\"127.0.0.1\"]\n");
    let cluster = Setup::new(1).config(&config).start().await.unwrap();
    let site = Site { cluster, browser: Browser::start(&programs).await.unwrap() };
    let slack = StandIn::start(Service::Slack, &[]).await.unwrap();
    site.open(1, "#/channels").await;
    site.press("New channel").await;
    site.write("name", "billing/team").await;
    site.see("All problems in the namespace billing.\n\nThere is no schedule there").await;
    site.write("slack.url", "nonsense").await;
    site.browser.wait("document.querySelector('[aria-invalid]')?.name === 'slack.url'").await.unwrap();
    site.write("slack.url", &slack.url).await;
    site.press("Create").await;
    site.see("billing/team is saved").await;

    // The call that creates a channel would also replace one.
    site.press("New channel").await;
    site.write("name", "billing/team").await;
    site.write("slack.url", &slack.url.replace("s3cr3t", "other")).await;
    site.press("Create").await;
    site.see("A channel with this name already exists").await;
    site.run(&axe).await;
    assert_eq!(site.breaches().await, [""; 0], "PAGE-6");
    site.press("Discard").await;

    site.press("Change").await;
    site.write("remind", "1h30m").await;
    let url = site.run("return document.querySelector('[name=\"slack.url\"]').value").await;
    assert!(url.as_str().unwrap().ends_with("/***"), "{url}");
    site.press("Save").await;
    site.see("a reminder after 1h30m").await;
    let stored = site.cli(&["channel", "get", "billing/team", "-o", "json"]).await.ok().unwrap();
    assert_eq!(serde_json::from_str::<Value>(&stored).unwrap()["secret_version"], 1);

    site.press("Test…").await;
    site.run(
        "const form = document.querySelector('dialog form'); form.requestSubmit(); form.requestSubmit()",
    )
    .await;
    site.see("Delivered").await;
    site.see("Your test\ndelivered").await;
    assert_eq!(slack.book().taken.len(), 1);
    slack.book().is_away = true;
    site.press("Test…").await;
    site.submit().await;
    site.see_in("dialog[open] [role=alert]", "503").await;
    site.press("Cancel").await;
    site.see_in(".channel .badge", "Failing").await;
    assert_eq!(site.breaches().await, [""; 0], "PAGE-6");
    site.press("Belfry").await;
    site.see("Channel billing/team watches only the namespace billing").await;
    site.press("Channels").await;

    site.press("Delete…").await;
    site.submit().await;
    site.see("There is no channel yet").await;
    site.has_no_complaints().await;
}
