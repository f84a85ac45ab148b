//! A tour of every page, and the way from a failed night to its remedy.
//!
//! - PAGE-6: no page has a script error, asks another host, scrolls sideways on a phone, or breaks a rule of axe-core.
//!   The keyboard reaches every control.

use super::*;

/// A page of the tour: its address, a text that it shows when all of it is there, and buttons that open a dialog.
type Stop<'a> = (&'a str, &'a str, &'a [&'a str]);

/// The pages of a cluster without schedules. `channels.rs` checks the other views of channels.
const EMPTY_STOPS: &[Stop<'_>] = &[
    ("#/channels", "There is no channel yet", &[]),
    ("#/", "There is no schedule yet", &[]),
    ("#/repairs", "There is no repair", &[]),
    ("#/nowhere", "There is no such page", &[]),
];

const STOPS: &[Stop<'_>] = &[
    ("#/", "Last 12 hours", &["Repair…"]),
    ("#/runs?range=24h", "Timeline", &[]),
    ("#/runs?state=owed&schedule=billing/payout", "billing/payout", &[]),
    ("#/schedules", "billing/payout", &[]),
    ("#/namespaces/billing/schedules/payout", "Is the work done?", &["Backfill…", "Undo…"]),
    ("#/namespaces/fin/schedules/post", "Chain", &["Run now…"]),
    ("#/namespaces/billing/schedules/payout/edit", "Save", &[]),
    ("#/new", "Create", &[]),
    ("#/cluster", "worker-1", &["Pause the pool…"]),
];

/// WebDriver's codes of two keys.
const ENTER: &str = "\u{e007}";
const ESCAPE: &str = "\u{e00c}";

/// The script of axe-core, which `node/page/check.sh` installs.
pub(super) fn axe() -> anyhow::Result<String> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/page-tools/node_modules/axe-core/axe.min.js");
    anyhow::Context::context(
        std::fs::read_to_string(path),
        "axe-core is missing: node/page/check.sh --install",
    )
}

impl Site {
    /// The breaches of PAGE-6 on the open page, in both themes and at both widths.
    pub(super) async fn breaches(&self) -> Vec<String> {
        let script = include_str!("breaches.js");
        let mut found = Vec::new();
        for (width, theme) in [(1280, "light"), (390, "dark")] {
            let screen = json!({ "width": width, "height": 844, "deviceScaleFactor": 1, "mobile": false });
            self.browser.command("Emulation.setDeviceMetricsOverride", screen).await.unwrap();
            let media = json!({ "features": [{ "name": "prefers-color-scheme", "value": theme }] });
            self.browser.command("Emulation.setEmulatedMedia", media).await.unwrap();
            let breaches: Vec<String> = serde_json::from_value(self.run(script).await).unwrap();
            found.extend(breaches.into_iter().map(|breach| format!("{width}, {theme}: {breach}")));
        }
        found
    }

    /// Goes to a stop within the open document, and returns the breaches of its page and its dialogs.
    async fn visit(&self, (address, text, buttons): Stop<'_>) -> Vec<String> {
        self.run(&format!("performance.clearMarks('shown'); location.hash = {}", json!(address))).await;
        self.browser.wait("performance.getEntriesByName('shown').length").await.unwrap();
        self.see_in("main", text).await;
        self.browser.wait("!document.querySelector('main').innerText.includes('Loading…')").await.unwrap();
        // The chosen cell of a timeline has its words and links below it.
        self.run("document.querySelector('[data-key=\"namespaces/shop\"] svg')?.dispatchEvent(new KeyboardEvent('keydown', { key: 'Enter' }))").await;
        assert!(!self.shows("ignored `").await, "{address}");
        let mut found = self.breaches().await;
        for button in buttons {
            let within = self.breaches_of_dialog(button).await;
            found.extend(within.into_iter().map(|breach| format!("{button} {breach}")));
        }
        self.has_no_complaints().await;
        found.into_iter().map(|breach| format!("{address} at {breach}")).collect()
    }

    /// Opens the dialog of a button and closes it, both with the keyboard, and returns its breaches.
    async fn breaches_of_dialog(&self, button: &str) -> Vec<String> {
        let all = "[...document.querySelectorAll('main button')]";
        let focus = format!("{all}.find(one => one.innerText.trim() === {})?.focus()", json!(button));
        let has_focus = format!("document.activeElement.innerText?.trim() === {}", json!(button));
        self.browser.wait(&format!("({focus}, {has_focus})")).await.unwrap();
        self.browser.key(ENTER).await.unwrap();
        self.await_forecast().await;
        let found = self.breaches().await;
        self.browser.key(ESCAPE).await.unwrap();
        self.browser.wait(&format!("!document.querySelector('dialog').open && {has_focus}")).await.unwrap();
        found
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_page_is_accessible_and_keeps_to_its_host_and_its_screen() {
    let axe = axe().unwrap();
    let site = Site::start_by(Setup::new(1).secured()).await;
    let token = site.account("anna", &["--admin"]).await;
    site.browser.open(&format!("http://{}/", site.cluster.web(1).await.unwrap())).await.unwrap();
    site.see("Log in to Belfry").await;
    site.run(&axe).await;
    let mut breaches = site.breaches().await;
    site.log_in(&token).await;
    site.see("There is no schedule yet").await;
    site.run(&axe).await;
    // The whole tour is one document, whose requests must all stay on record.
    site.run("performance.setResourceTimingBufferSize(100_000)").await;
    for stop in EMPTY_STOPS {
        breaches.extend(site.visit(*stop).await);
    }

    let (run, ()) = tokio::join!(fail_payout(&site), add_other_schedules(&site));
    for stop in STOPS {
        breaches.extend(site.visit(*stop).await);
    }
    breaches.extend(site.visit((&run, "What happened", &[])).await);
    assert!(breaches.is_empty(), "PAGE-6\n{}", breaches.join("\n"));
}

/// Creates an edited schedule with an owed period, and returns the address of its failed run.
async fn fail_payout(site: &Site) -> String {
    let run =
        site.daily("billing/payout", &["--command", &format!("echo '{MARKUP}'; exit 1")], "failed").await;
    let run = run.rsplit('/').next().unwrap();
    site.cli(&["schedule", "set", "billing/payout", "--description", MARKUP]).await.ok().unwrap();
    format!("#/namespaces/billing/schedules/payout/runs/{run}")
}

/// Creates a long name, a pause, and a chain with items and a deadline.
async fn add_other_schedules(site: &Site) {
    let long = "shop/a-name-as-long-as-people-make-them-when-nobody-stops-them-in-time";
    site.ran(long, "exit 1").await;
    site.cli(&["schedule", "pause", long, "--reason", MARKUP]).await.ok().unwrap();
    site.schedule("shop/feed", &["--every", "5m", "--command", "true"]).await;
    let lyon_fails = "test $BELFRY_ITEM != lyon";
    site.schedule("fin/post", &["--cron", "@daily", "--each", "berlin,lyon", "--command", lyon_fails]).await;
    site.schedule("fin/close", &["--after", "post", "--done-within", "2h", "--command", "true"]).await;
    site.cli(&["schedule", "trigger", "fin/post", "--wait"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_work_of_two_namespaces_is_repaired_once() {
    let setup = Setup::new(1).secured();
    let mut site = Site::start_by(setup).await;
    let [owed, also_owed, made_up, foreign, payout] =
        ["owed", "also-owed", "made-up", "foreign", "payout"].map(|file| site.witnessed(file));
    let vanishes = format!("{payout} || sleep 600");
    let flags = [&owed, &also_owed, &made_up, &foreign].map(|command| ["--command", command]);
    let unknown = ["--lease", "5s", "--command", &vanishes];
    let (_, _, made_up, ..) = tokio::join!(
        site.daily("billing/owed", &flags[0], "failed"),
        site.daily("shop/also-owed", &flags[1], "failed"),
        site.daily("shop/made-up", &flags[2], "failed"),
        site.daily("ops/foreign", &flags[3], "failed"),
        site.daily("billing/payout", &unknown, "running"),
    );
    site.cluster.kill_executor("worker-1").await.unwrap();
    site.mend();
    site.cluster.start_executor("worker-2", 4).unwrap();
    site.cli(&["run", "repeat", &made_up, "--reason", "first", "--wait"]).await.ok().unwrap();
    site.run_in("billing/payout", "unknown").await;

    let token = site.account("anna", &["--run=billing", "--run=shop"]).await;
    site.browser.open(&format!("http://{}/", site.cluster.web(1).await.unwrap())).await.unwrap();
    site.log_in(&token).await;
    site.see("2 still owed, 1 unknown, 1 made up for").await;
    site.press("What failed last night?").await;
    site.see("18:00 until today, 08:00").await;
    site.press("24 h").await;
    site.see_in(".ledger", "Done by").await;
    assert!(!site.shows("foreign").await);

    // PLAN-2
    site.press("Repair all…").await;
    site.see_in("dialog .plan", "shop/also-owed").await;
    site.see("Did billing/payout run?").await;
    site.see("Repair with 2 runs").await;
    assert!(!site.is_dialog_red().await);
    site.fill("reason", "the disk has space again").await;
    // PLAN-1: the first request arrives, and its answer is lost.
    site.run("window.real = fetch; window.fetch = (path, more) => real(path, more).then((answer) => (path.endsWith(':repair') ? Promise.reject() : answer))").await;
    site.submit().await;
    site.see("No response").await;
    site.run("window.fetch = real; const form = document.querySelector('dialog form'); form.requestSubmit(); form.requestSubmit()").await;
    // Each namespace has a repair of its own.
    site.see("Repair of billing/owed").await;
    site.see("Repair of shop/also-owed").await;
    site.run("history.back()").await;
    site.hurry().await;
    site.see("1 unknown, 3 made up for").await;
    site.press("Repair all…").await;
    site.see("The repair needs your answer").await;
    let done = ["owed", "also-owed", "made-up", "foreign", "payout"].map(|file| site.periods_done(file));
    assert_eq!(done, [1, 1, 1, 0, 0]);

    site.run("document.querySelector('dialog [value=DID_NOT_RUN]').click()").await;
    assert!(site.is_dialog_red().await);
    site.confirm("the bank has no transfer").await;
    site.run_in("billing/payout", "succeeded").await;
    assert_eq!(site.periods_done("payout"), 1);
    site.has_no_complaints().await;
}

/// ACT-4.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_red_button_passes_a_pause() {
    let site = Site::start(1).await;
    let run = site.daily("billing/letters", &["--command", "exit 1"], "failed").await;
    site.cli(&["schedule", "pause", "billing/letters", "--reason", "legal hold"]).await.ok().unwrap();
    site.open(1, "#/runs?range=24h").await;
    site.press("Repair all…").await;
    site.see_in("dialog .left-out", "pause").await;
    let schedule = "#/namespaces/billing/schedules/letters";
    let run = format!("{schedule}/runs/{}", run.rsplit('/').next().unwrap());
    for (address, button) in [(schedule, "Backfill…"), (&run, "Run it again…")] {
        site.open(1, address).await;
        site.press(button).await;
        site.see_in("dialog[open]", "legal hold").await;
        assert!(site.is_dialog_red().await, "{button}");
    }
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_reader_chooses_a_zone_and_pages_back_through_the_runs() {
    let site = Site::start(1).await;
    site.schedule("hourly", &["--cron", "0 * * * *", "--command", "true"]).await;
    let range = ["--from", "2024-01-01T00:00:00Z", "--to", "2024-01-03T12:00:00Z"];
    site.cli(&[&["backfill", "create", "hourly", "--reason", "test", "--wait"], &range[..]].concat())
        .await
        .ok()
        .unwrap();
    site.open(1, "#/runs?schedule=default/hourly&to=2025-01-01T00:00:00Z").await;
    site.run("document.querySelector('#clock').click(); const zone = document.querySelector('dialog select'); zone.value = 'Asia/Tokyo'; zone.dispatchEvent(new Event('change'))").await;
    site.press("Done").await;
    site.see("3 Jan 2024, 20:00").await;
    site.press("Older").await;
    site.press("1 Jan 2024, 09:00").await;
    site.see("00:00:00 in UTC").await;

    // DISPLAY-1: the choice outlasts the page. A wrong filter leaves its field there.
    site.open(1, "#/runs?filter=state:fai").await;
    site.see("Asia/Tokyo").await;
    site.see("state:failing").await;
    site.browser.enter("main [name=filter]", "hour").await.unwrap();
    site.press("Filter").await;
    site.see("default/hourly").await;
    site.has_no_complaints().await;
}
