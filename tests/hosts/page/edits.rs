//! The form, the way back from an edit, and the buttons for pools and backfills.

use super::*;

impl Site {
    /// Types into the field of the form that has this path.
    pub(super) async fn write(&self, path: &str, text: &str) {
        self.browser.enter(&format!("main [name='{path}']"), text).await.unwrap();
    }

    pub(super) async fn choose(&self, path: &str, value: &str) {
        let field = format!("document.querySelector(\"main [name='{path}']\")");
        self.run(&format!("{field}.value = '{value}'; {field}.dispatchEvent(new Event('change'))")).await;
    }

    /// Waits until the first element that a selector names has a text.
    pub(super) async fn see_in(&self, selector: &str, text: &str) {
        let has = format!("document.querySelector({})?.innerText.includes({})", json!(selector), json!(text));
        self.browser.wait(&has).await.unwrap();
    }

    /// The definition of a schedule, without the fields that only the cluster writes.
    async fn definition(&self, name: &str) -> Value {
        let mut schedule = self.get(name).await;
        for field in ["etag", "generation", "update_time", "status"] {
            schedule[field].take();
        }
        schedule
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_parameter_is_declared_in_the_form_and_given_in_the_dialog() {
    let site = Site::start(1).await;
    let params = ["--param", "region=eu", "--param", "actor=none", "--param-choices", "region=eu,us"];
    let rules = ["--cron", "30 2 1 1 *", "--command", "echo $BELFRY_PARAM_REGION/$BELFRY_PARAM_NOTE"];
    site.schedule("export", &[&params[..], &rules].concat()).await;
    site.open(1, "#/namespaces/default/schedules/export/edit").await;
    site.press("+ A parameter").await;
    site.write("params[2].name", "note").await;
    site.press("Save").await;
    site.see("default/export is saved").await;
    site.press("Run now…").await;
    site.browser.fill("'params.note'", "<b>rush</b>").await.unwrap();
    site.run("document.querySelector('dialog [name=\"params.region\"]').value = 'us'").await;
    site.submit().await;
    site.press("See how it goes").await;
    site.see_in(".story dl", "<b>rush</b>").await;
    site.see_in(".story dl", "us").await;
    site.see_in(".story dl", "none").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_edit_keeps_the_rest_outlasts_a_conflict_and_is_taken_back() {
    let site = Site::start(1).await;
    let description = "see https://wiki.example/a?b=1, not javascript:alert(1)";
    let rules = ["--cron", "30 2 * * *", "--cron", "0 9 * * *", "--description", description];
    site.schedule("backup", &[&rules[..], &["--env", "A= x\ny", "--command", "true"]].concat()).await;
    site.open(1, "#/namespaces/default/schedules/backup/edit").await;
    site.write("timing.include[0]", "45 2 * * *").await;
    site.write("policies.attempt_timeout", "1h30m").await;
    site.see_in(".diff", "30 2 * * *").await;
    // The times that the change adds.
    site.see("02:45:00").await;
    site.write("policies.retry.max_attempts", "1000").await;
    site.see_in("label:has([name$=max_attempts])", "1000 is more than 100").await;
    site.write("policies.retry.max_attempts", "1").await;

    // FORM-3
    site.cli(&["schedule", "set", "backup", "--priority", "7"]).await.ok().unwrap();
    let before = site.definition("backup").await;
    site.press("Save").await;
    site.see_in("[role=alert] .diff", "Priority").await;
    assert_eq!(site.definition("backup").await, before);
    site.press("Save").await;
    site.see("default/backup is saved").await;
    // FORM-1
    let mut expected = before.clone();
    for field in ["expression", "resolved_expression"] {
        expected["timing"]["include"][0]["cron"][field] = json!("45 2 * * *");
    }
    expected["policies"]["attempt_timeout"] = json!("1h30m");
    assert_eq!(site.definition("backup").await, expected);

    site.see_in(".changes li", "1h30m").await;
    let links = site.run("return [...document.querySelectorAll('.sentence a')].map(one => one.href)").await;
    assert_eq!(links, json!(["https://wiki.example/a?b=1"]));
    site.press("Undo…").await;
    site.see_in("dialog[open] .diff", "45 2 * * *").await;
    site.cli(&["schedule", "set", "backup", "--max-runs", "900"]).await.ok().unwrap();
    site.submit().await;
    site.see_in("dialog[open] .diff", "Maximum total runs").await;
    assert_eq!(site.get("backup").await["max_runs"], 900, "ACT-2");
    site.submit().await;
    site.see("default/backup was reverted").await;
    assert_eq!(site.definition("backup").await, before);
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_schedule_fires_as_its_preview_says_and_the_form_has_every_field() {
    let site = Site::start(1).await;
    site.open(1, "#/new").await;
    site.write("name", "shop/report").await;
    site.write("timing.include[0]", "H H * * *").await;
    site.write("pool", "defualt").await;
    site.see("Pool defualt has no executor").await;
    site.choose("target.kind", "handler").await;
    site.write("target.handler.handler", "report").await;
    site.see("every day in UTC").await;
    let previewed = site.run("return document.querySelector('.fires span').innerText.slice(-8)").await;

    // FORM-4: the request arrives, and its answer is lost.
    site.run("window.real = fetch; window.fetch = (path, more) => real(path, more).then((answer) => (path.includes('request_id') ? Promise.reject() : answer))").await;
    site.press("Create").await;
    site.see("The node does not answer").await;
    site.run("window.fetch = real").await;
    site.press("Create").await;
    site.see("shop/report is saved").await;
    site.see("Fires next").await;
    site.see_in(".fires", previewed.as_str().unwrap()).await;
    assert_eq!(site.get("shop/report").await["target"]["handler"]["handler"], "report");

    let missing = "return Promise.all([import('./definition.js'), fetch('openapi.json').then(one => one.json())])
        .then(([{ SCHEDULE }, { components: { schemas } }]) => {
            const join = (path, at) => [path, at].filter(Boolean).join('.');
            const ofForm = (fields, path) => fields.flatMap(({ at, fold, item, kinds, choices = {} }) =>
                (fold || item || kinds ? ofForm(fold ?? item?.[0] ?? Object.values(kinds).flatMap(kind => kind[1]), join(path, at))
                    : [join(path, at), ...Object.keys(choices).map(value => `${join(path, at)}=${value}`)]));
            const ofContract = (schema, path) => {
                const { properties, enum: values } = schemas[(schema.items ?? schema).$ref?.split('/').at(-1)] ?? {};
                return properties ? Object.entries(properties).flatMap(([at, one]) => ofContract(one, join(path, at)))
                    : values?.slice(1).map(value => `${path}=${value}`) ?? [path];
            };
            const fixed = /^(name|uid|etag|generation|state|pause|create_time|update_time|status|each.is_item)\\b/;
            const inOneLine = /\\.(expression|resolved_expression|dialect=\\w+|interval\\.every|weekdays\\.\\w+)$/;
            const has = ofForm(SCHEDULE, '');
            return ofContract({ $ref: 'Schedule' }, '').filter(path => !has.includes(path) && !fixed.test(path) && !inOneLine.test(path));
        })";
    assert_eq!(site.run(missing).await, json!([]), "node/page/definition.js lacks fields of the contract");

    // A downstream schedule needs no rule.
    site.open(1, "#/new").await;
    site.write("name", "shop/mail").await;
    site.write("target.command.shell", "true").await;
    site.run("document.querySelectorAll('details').forEach(one => one.open = true)").await;
    site.press("+ A schedule").await;
    site.write("after[0].schedule", "report").await;
    site.see("+ A rule of its own").await;
    // The question about periods is in no fold.
    site.run("document.querySelector('.pad > fieldset [value=OWES_EACH]').click()").await;
    site.press("Create").await;
    site.see("shop/mail is saved").await;
    assert_eq!(site.get("shop/mail").await["liveness"]["owes"], "OWES_EACH");
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backfill_is_counted_and_steered_and_waits_for_its_paused_pool() {
    let site = Site::start(1).await;
    site.cli(&["pool", "set", "default", "--slots", "3"]).await.ok().unwrap();
    site.schedule("dump", &["--cron", "0 3 1 1 *", "--command", &site.witnessed("dumps")]).await;
    site.open(1, "#/cluster").await;
    site.press("Pause the pool…").await;
    site.confirm("the database is being moved").await;

    site.open(1, "#/namespaces/default/schedules/dump").await;
    site.hurry().await;
    site.press("Backfill…").await;
    site.fill("from", "2020-06-01T00:00").await;
    site.fill("to", "2023-06-01T00:00").await;
    site.see("The range has 3 instants").await;
    site.confirm("the archive was lost").await;
    site.press("Pause the backfill…").await;
    site.confirm("not yet").await;
    site.press("Resume the backfill…").await;
    site.submit().await;
    site.press("Resume pool default…").await;
    site.see_in("dialog[open]", "the database is being moved").await;
    site.submit().await;

    // All three fail. The card has a repair for them.
    site.see("3 periods are owed").await;
    site.see_in(".failure", "exit code 1").await;
    site.mend();
    site.cli(&["schedule", "set", "dump", "--owes", "each"]).await.ok().unwrap();
    site.press_on_card("dump", "Repair").await;
    site.see_in("dialog .plan", "3 runs").await;
    site.confirm_repair("the disk has space again").await;
    site.browser.wait("document.querySelectorAll('.durations .SUCCEEDED').length === 3").await.unwrap();
    site.see("median").await;
    assert_eq!(site.periods_done("dumps"), 3);
    assert_eq!(site.run("return document.querySelector('.strip .late').getAttribute('d')").await, "");
    let pool = site.cli(&["pool", "get", "default", "-o", "json"]).await.ok().unwrap();
    assert_eq!(serde_json::from_str::<Value>(&pool).unwrap()["slots"], 3);
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backfill_goes_downstream_and_over_items() {
    let site = Site::start(1).await;
    site.mend();
    let [extract, load, vacuum] = ["extract", "load", "vacuum"].map(|file| site.witnessed(file));
    site.schedule("extract", &["--cron", "@yearly", "--command", &extract]).await;
    site.schedule("load", &["--after", "extract", "--command", &load]).await;
    site.schedule("vacuum", &["--cron", "@yearly", "--each", "a,b", "--command", &vacuum]).await;
    for name in ["extract", "vacuum"] {
        site.open(1, &format!("#/namespaces/default/schedules/{name}")).await;
        site.press("Backfill…").await;
        site.fill("from", "2022-06-01T00:00").await;
        site.fill("to", "2023-06-01T00:00").await;
        if name == "extract" {
            site.fill("downstream", "yes").await;
        }
        site.see_in("dialog button.solid", "Backfill: 2 runs").await;
        site.confirm("the archive was lost").await;
    }
    for name in ["load", "vacuum@a", "vacuum@b"] {
        site.run_in(name, "succeeded").await;
    }
    assert_eq!(["extract", "load", "vacuum"].map(|file| site.periods_done(file)), [1, 1, 2]);
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_that_did_nothing_is_run_with_its_verdict() {
    let mut site = Site::start(1).await;
    let command = format!("{} || sleep 600", site.witnessed("paid"));
    site.daily("payout", &["--lease", "5s", "--command", &command], "running").await;
    site.cluster.kill_executor("worker-1").await.unwrap();
    site.mend();
    site.cluster.start_executor("worker-2", 4).unwrap();
    site.open(1, "#/namespaces/default/schedules/payout").await;
    site.hurry().await;
    site.browser.wait("Boolean(document.querySelector('.month a.UNKNOWN'))").await.unwrap();
    site.see_in("h1 + .badge", "Unknown").await;
    site.press("Schedules").await;
    site.see_in("td.status", "Unknown").await;
    assert!(!site.shows("Failed").await);
    site.press("default/payout").await;

    // The card has one remedy.
    site.press_on_card("payout", "Repair…").await;
    site.see_in("dialog .question", "Decide later").await;
    assert!(!site.shows("Settle").await && !site.shows("Failing").await);
    site.see("It used this key").await;
    site.run("document.querySelector('dialog [value=DID_NOT_RUN]').click()").await;
    site.confirm_repair("the bank has no transfer").await;
    site.browser.wait("Boolean(document.querySelector('.month a.SERVED'))").await.unwrap();
    assert_eq!(site.periods_done("paid"), 1);
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cut_output_says_so_and_back_keeps_the_place() {
    let site = Site::start(1).await;
    site.ran("talk", "seq -f 'line %g' 20000; exit 1").await;
    site.open(1, "#/namespaces/default/schedules/talk").await;
    site.see_in(".failure pre", "line 19999\nline 20000").await;
    site.run("scrollTo(0, 150)").await;
    site.press("Open this run").await;
    site.see("The ledger keeps only the last part").await;
    // VIEWER-2
    site.see_in(".output", "left out here …]\nline ").await;
    site.see_in(".output", "line 20000").await;
    site.press("Run it again…").await;
    site.browser.wait("document.querySelector('dialog').open").await.unwrap();
    site.run("history.back()").await;
    site.see("Fires next").await;
    assert_eq!(
        site.run("return [scrollY, document.querySelector('dialog').open]").await,
        json!([150, false])
    );

    // VIEWER-1: new text leaves the blocks before it alone, and old blocks go.
    let flood = "return import('./output.js').then(async ({ outputBox }) => {
        const box = outputBox();
        document.body.append(box.node);
        let position = 0;
        const write = async (lines) => {
            const data = 'x'.repeat(63).concat('\\n').repeat(lines) + `end ${position}\\n`;
            box.hear({ attempt: 1, position, data });
            while (!box.node.textContent.endsWith(`end ${position}\\n`)) await new Promise(requestAnimationFrame);
            position += data.length;
        };
        await write(200);
        const first = box.node.firstChild.firstChild;
        await write(200);
        const isKept = first.isConnected;
        for (const lines of [3000, 3000, 50000]) await write(lines);
        return [isKept, box.node.textContent.length <= 256 * 1024, box.text().startsWith('[…')];
    })";
    assert_eq!(site.run(flood).await, json!([true, true, true]));
    site.has_no_complaints().await;
}

/// Checks ACT-4.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_blue_button_does_not_redo_a_repair_that_came_in_between() {
    let site = Site::start(1).await;
    site.daily("payout", &["--command", &site.witnessed("paid")], "failed").await;
    site.open(1, "#/namespaces/default/schedules/payout").await;
    site.press("Run now…").await;
    assert!(!site.is_dialog_red().await);
    site.mend();
    site.cli(&["repair", "payout", "--yes", "--reason", "the bank is back"]).await.ok().unwrap();
    site.run_in("payout", "succeeded").await;
    site.submit().await;
    site.see_in("dialog [role=alert]", "Nothing was done").await;
    assert!(site.is_dialog_red().await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn run_now_does_the_owed_period_unless_an_extra_run_is_chosen() {
    let site = Site::start(1).await;
    site.daily("pay", &["--command", &site.witnessed("paid")], "failed").await;
    site.mend();
    for (is_extra, periods_done) in [(true, 0), (false, 1)] {
        site.open(1, "#/namespaces/default/schedules/pay").await;
        site.press("Run now…").await;
        site.see("The trigger runs that period").await;
        if is_extra {
            site.fill("extra", "yes").await;
        }
        site.submit().await;
        site.press("See how it goes").await;
        site.see_in("h1", "Succeeded").await;
        assert_eq!(site.periods_done("paid"), periods_done);
    }
    site.has_no_complaints().await;
}
