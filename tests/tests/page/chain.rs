//! A chain of schedules.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_chain_is_drawn_run_and_changed() {
    let Some(site) = Site::start("the dashboard's chains", 1).await else { return };
    site.schedule("extract", &["--cron", "@yearly", "--command", "true"]).await;
    site.schedule("load", &["--after", "extract", "--command", "true"]).await;
    site.schedule("publish", &["--cron", "@yearly", "--command", "true"]).await;
    site.open(1, "#/namespaces/default/schedules/publish/edit").await;
    site.see("After other schedules").await;
    site.run("document.querySelectorAll('details').forEach(one => one.open = true)").await;
    site.press("+ A schedule").await;
    site.write("after[0].schedule", "load").await;
    site.press("Remove").await;
    site.press("Save").await;
    site.see_in("section.chain li:first-child", "extract").await;
    assert!(site.get("default/publish").await["timing"]["include"][0].is_null());

    site.open(1, "#/namespaces/default/schedules/extract").await;
    site.see_in("section.chain li:last-child", "after load").await;
    site.press("Run now…").await;
    site.see("Its followers").await;
    site.run("document.querySelector('dialog select[name=downstream]').value = 'yes'").await;
    site.submit().await;
    site.run_in("publish", "succeeded").await;
    site.has_no_complaints().await;
}
