//! A chain of schedules.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_chain_is_drawn_run_and_changed() {
    let site = Site::start(1).await;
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
    site.see_in(".chain a[data-key=extract]", "No run").await;
    assert!(site.get("default/publish").await["timing"]["include"][0].is_null());

    site.open(1, "#/namespaces/default/schedules/extract").await;
    site.see_in(".chain a[data-key=publish]", "No run").await;
    site.press("Run now…").await;
    site.fill("downstream", "yes").await;
    site.see_in("dialog .effects", "publish").await;
    site.submit().await;
    site.run_in("publish", "succeeded").await;
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_downstream_page_warns_of_a_dismissal_and_records_work_done_by_hand() {
    let site = Site::start(1).await;
    site.schedule("extract", &["--cron", "@yearly", "--command", "exit 1"]).await;
    site.schedule("load", &["--after", "extract", "--command", "true"]).await;
    let range = ["--from", "2024-01-01T00:00:00Z", "--to", "2024-01-02T00:00:00Z"];
    let backfill = ["backfill", "create", "extract", "--downstream", "--reason", "test"];
    site.cli(&[&backfill[..], &range].concat()).await.ok().unwrap();
    // An edit that releases the waiting run says so.
    site.run_in("extract", "failed").await;
    site.open(1, "#/namespaces/default/schedules/load/edit").await;
    site.see("Your changes").await;
    site.choose("after[0].when", "ENDED").await;
    site.see_in(".editor button.solid", "Save: 1 run").await;
    site.see_in(".editor .effects", "load").await;

    site.open(1, "#/namespaces/default/schedules/load").await;
    site.hurry().await;
    site.see_in(".chain a[data-key=load]", "For extract").await;
    site.browser.wait("document.querySelectorAll('.chain .edge.awaited').length === 1").await.unwrap();
    site.press_on_card("extract", "Dismiss").await;
    site.see_in("dialog .effects", "load").await;
    assert!(site.is_dialog_red().await);
    site.see_in("dialog button.solid", "dropped").await;
    site.press("Cancel").await;

    site.press_on_card("extract", "Repair").await;
    site.see_in("dialog .plan", "default/extract").await;
    site.run("document.querySelector('dialog [name=mode][value=DONE]').click()").await;
    site.see_in("dialog button.solid.danger", "Record as done").await;
    site.confirm("the file was loaded by hand").await;
    site.run_in("load", "succeeded").await;
    site.browser.wait("document.querySelectorAll('.chain .edge.met').length === 1").await.unwrap();
    site.open(1, "#/namespaces/default/schedules/load?at=2020-01-01T00:00:00Z").await;
    site.see_in(".chain a[data-key=load]", "No run").await;
    site.has_no_complaints().await;
}

/// A channel links to Now, to a schedule or to a run.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_page_of_an_alert_is_one_tap_from_the_plan_on_a_phone() {
    let site = Site::start(1).await;
    let run = site.daily("post", &["--command", "exit 1"], "failed").await;
    let phone = json!({ "width": 390, "height": 844, "deviceScaleFactor": 1, "mobile": true });
    site.browser.command("Emulation.setDeviceMetricsOverride", phone).await.unwrap();
    let schedule = "#/namespaces/default/schedules/post";
    let run = format!("{schedule}/runs/{}", run.rsplit('/').next().unwrap());
    let button = "[...document.querySelectorAll('main button')]
        .find(one => one.innerText.startsWith('Repair') && one.getBoundingClientRect().bottom < innerHeight)";
    for address in ["#/", schedule, &run] {
        site.open(1, address).await;
        site.browser
            .wait(&format!("(button => (button?.click(), Boolean(button)))({button})"))
            .await
            .unwrap();
        site.see_in("dialog[open] button.solid", "Repair with 1 run").await;
    }
    site.has_no_complaints().await;
}
