//! A schedule with items.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn items_are_summed_up_listed_and_changed() {
    let site = Site::start(1).await;
    site.schedule("vacuum", &["--cron", "@yearly", "--each", "a,b,c", "--command", "test $BELFRY_ITEM != b"])
        .await;
    site.cli(&["schedule", "trigger", "vacuum", "--wait"]).await;
    site.open(1, "#/schedules").await;
    site.see("2 of 3 done, 1 owed: b").await;
    assert!(!site.shows("vacuum@").await);
    site.open(1, "#/namespaces/default/schedules/vacuum").await;
    site.see_in("section.items", "1 failed, 2 succeeded").await;
    site.see_in("section.items li:first-child", "Failed").await;
    assert!(!site.shows("(default)").await);
    site.press("Show defaults").await;
    site.see_in(".settings", "(default)").await;
    site.see_in(".settings", "3 items").await;
    site.press("Run now…").await;
    site.see_in("dialog button.solid", "Run now: 3 runs").await;
    site.press("Repair instead…").await;
    site.see_in("dialog button.solid", "Repair with 1 run").await;
    site.press("Cancel").await;
    site.press("All items").await;
    site.see("vacuum@c").await;
    site.open(1, "#/namespaces/default/schedules/vacuum@b").await;
    site.see("this is one item of its schedule").await;
    site.press("Change").await;
    site.write("each.items", "a, c").await;
    site.press("Save anyway").await;
    site.see_in(".settings", "2 items").await;
    site.has_no_complaints().await;
}
