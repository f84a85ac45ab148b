//! The whole life of a schedule on the dashboard, from its search to its deletion.

use super::*;

const FIND: &str = "const find = document.querySelector('#find'); find.focus();";

impl Site {
    async fn find(&self, text: &str) {
        self.run(&format!("{FIND} find.value = {}; find.dispatchEvent(new Event('input'))", json!(text)))
            .await;
    }

    async fn is_at(&self, end: &str) {
        self.browser.wait(&format!("location.hash.endsWith({})", json!(end))).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_search_finds_a_namespace_and_an_item_and_a_finished_schedule_has_no_next_runs() {
    let site = Site::start(1).await;
    site.daily("billing/mail", &["--max-runs", "1", "--command", "exit 1"], "failed").await;
    site.schedule("shop/close", &["--cron", "@yearly", "--each", "lyon,nice", "--command", "true"]).await;
    site.open(1, "#/runs?filter=billing").await;
    site.press("Repair all…").await;
    site.see_in("dialog .plan", "billing/mail").await;
    site.press("Cancel").await;

    site.find("lyon").await;
    site.see_in("td.name", "shop/close@lyon").await;
    // Enter comes before the list has followed the letters.
    site.find("billing").await;
    site.browser.key("\u{e007}").await.unwrap();
    site.is_at("billing/schedules/mail").await;
    site.see_in(".next-fires", "Never.").await;
    assert_eq!(site.run("return document.querySelectorAll('.next-fires li').length").await, 0);
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_form_refuses_doubtful_variables_and_asks_before_it_loses_a_draft() {
    let site = Site::start(1).await;
    site.schedule("mail", &["--cron", "@yearly", "--command", "true"]).await;
    site.open(1, "#/namespaces/default/schedules/mail/edit").await;
    let variables = "target.command.environment";
    let fault = format!("return document.querySelector(\"[name='{variables}']\").validationMessage");
    for (text, expected) in
        [("FOO", "FOO has no value"), ("A: 1", "A: 1 has no value"), ("A=1\nA=2", "A stands twice")]
    {
        site.write(variables, text).await;
        assert!(site.run(&fault).await.as_str().unwrap().starts_with(expected), "{text}");
    }
    site.write(variables, "export A=1").await;
    site.browser
        .wait(&format!("document.querySelector('[aria-invalid]')?.name === '{variables}'"))
        .await
        .unwrap();
    site.write(variables, "A=1").await;
    site.choose("timing.include[0].kind", "calendar").await;
    site.write("timing.include[0].calendar.times", "9:00").await;
    site.write("timing.include[0].calendar.weekdays", "mon-fri").await;

    site.press("Channels").await;
    site.see("Discard your changes?").await;
    site.run("document.querySelector('dialog').close()").await;
    site.is_at("mail/edit").await;
    site.press("Save").await;
    site.see("default/mail is saved").await;
    let saved = site.get("mail").await;
    let rule = &saved["timing"]["include"][0]["calendar"];
    assert_eq!((&rule["times"], rule["weekdays"].as_array().unwrap().len()), (&json!(["09:00"]), 5));
    assert_eq!(saved["target"]["command"]["environment"], json!({ "A": "1" }));

    site.press("Change").await;
    site.write("description", "a draft").await;
    site.press("Cluster").await;
    site.see("Discard your changes?").await;
    site.run("document.querySelector('dialog').close(); history.back()").await;
    site.press("Discard them").await;
    site.is_at("schedules/mail").await;
    site.press("Change").await;
    site.write("description", "a draft").await;
    site.press("Channels").await;
    site.press("Discard them").await;
    site.see("There is no channel yet").await;
    assert_eq!(site.get("mail").await["etag"], saved["etag"]);
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_editor_pauses_until_a_time_and_deletes_despite_a_colleague_and_a_lost_leader() {
    let mut site = Site::start_by(Setup::new(3).secured()).await;
    site.schedule("pay", &["--cron", "@yearly", "--command", "true"]).await;
    let (viewer, editor) =
        (site.account("vera", &["--view=default"]).await, site.account("ed", &["--edit=default"]).await);
    site.cli(&["cluster", "transfer-leader", "--to=3"]).await.ok().unwrap();
    let page = format!("http://{}/#/namespaces/default/schedules/pay", site.cluster.web(1).await.unwrap());
    site.browser.open(&page).await.unwrap();
    site.log_in(&viewer).await;
    site.see("Fires next").await;
    assert!(!site.shows("Delete…").await && !site.shows("Pause…").await, "PAGE-5");
    site.run("document.querySelector('#who').click()").await;
    site.press("Log out").await;
    site.log_in(&editor).await;

    site.press("Pause…").await;
    site.fill("hours", "time").await;
    site.fill("until", "2090-03-04T05:06").await;
    site.confirm("the bank moves").await;
    let until = site.run("return new Date('2090-03-04T05:06').toISOString().replace('.000', '')").await;
    assert_eq!(site.get("pay").await["pause"]["until"], until);
    site.see_in(".changes li", "Paused until").await;

    site.press("Delete…").await;
    site.await_forecast().await;
    site.cli(&["schedule", "set", "pay", "--description", "still needed"]).await.ok().unwrap();
    site.submit().await;
    site.see("Someone else changed this first").await;
    assert_eq!(site.get("pay").await["description"], "still needed");

    site.await_forecast().await;
    site.cluster.kill_node(3).await.unwrap();
    // A try during the election may fail, and says so. The button then works again.
    let press = "document.querySelector('dialog[open] button.solid:enabled')?.click()";
    site.browser
        .wait(&format!("({press}, document.body.innerText.includes('default/pay is deleted'))"))
        .await
        .unwrap();
    assert_eq!(site.cli(&["schedule", "list", "-o", "name"]).await.ok().unwrap(), "");
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deletion_names_the_owed_work_that_it_drops() {
    let site = Site::start(1).await;
    site.daily("pay", &["--owes", "each", "--command", "exit 1"], "failed").await;
    site.open(1, "#/namespaces/default/schedules/pay").await;
    site.press("Delete…").await;
    site.see_in("dialog button.solid.danger", "1 period dropped").await;
    site.submit().await;
    site.see("There is no schedule yet").await;
    site.has_no_complaints().await;
}
