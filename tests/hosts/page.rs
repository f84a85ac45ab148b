//! The dashboard in a real browser, in front of real nodes.
//!
//! - PAGE-3: names, messages and outputs of users are text on every page, and never markup.
//! - PAGE-4: while no node leads, the page shows what it knows, and says that nothing fires.
//! - PAGE-5: an account sees the buttons for what it may do, and no others.
//!
//! Needs chromium, chromedriver and `node/page/check.sh --install`. `page/tour.rs` checks every page with
//! axe-core: add a new page to its list.

mod chain;
mod channels;
mod edits;
mod items;
mod life;
mod lists;
mod month_end;
mod repairs;
mod tour;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use belfry_tests::browser::{self, Browser};
use belfry_tests::cluster::{Cluster, Ended, PATIENCE, Setup};
use belfry_tests::prefix::PrefixProxy;
use belfry_tests::secured;
use prost_types::Timestamp;
use serde_json::{Value, json};

/// The settings of nodes that serve the dashboard on a free port. They continue the section `[listen]`.
const WEB: &str = "web = \"127.0.0.1:0\"\n";

/// Markup that would run as script, in a form that fits into a command.
const MARKUP: &str = "<img src=x onerror=window.harmed=1>";

/// The sentence that must be earned.
const ALL_CLEAR: &str = "Everything that was due has run";

/// A cluster, and a browser to look at it.
struct Site {
    cluster: Cluster,
    browser: Browser,
}

impl Site {
    async fn start(size: u64) -> Self {
        Self::start_by(Setup::new(size)).await
    }

    async fn start_by(setup: Setup) -> Self {
        let programs = browser::programs().unwrap();
        let mut cluster = setup.config(WEB).start().await.unwrap();
        cluster.start_executor("worker-1", 4).unwrap();
        Self { cluster, browser: Browser::start(&programs).await.unwrap() }
    }

    /// Opens a page of a node, and waits until it is drawn.
    async fn open(&self, node: u64, page: &str) {
        self.browser.open(&format!("http://{}/{page}", self.cluster.web(node).await.unwrap())).await.unwrap();
        self.browser.wait("performance.getEntriesByName('shown').length").await.unwrap();
    }

    /// Makes an account with rights, and gives a token of it.
    async fn account(&self, name: &str, rights: &[&str]) -> String {
        secured::takes_accounts(&self.cluster).await.unwrap();
        self.cli(&[&["account", "set", name], rights].concat()).await.ok().unwrap();
        self.cli(&["account", "token", name]).await.ok().unwrap().trim().to_owned()
    }

    async fn log_in(&self, token: &str) {
        self.see("Log in to Belfry").await;
        self.browser.enter("main [name=token]", token).await.unwrap();
        self.press("Log in").await;
    }

    /// The texts of the buttons on the page.
    async fn buttons(&self) -> Value {
        self.run(
            "return [...document.querySelectorAll('main button, main .button')].map(one => one.innerText)",
        )
        .await
    }

    async fn see(&self, text: &str) {
        self.browser.see(text).await.unwrap();
    }

    async fn press(&self, text: &str) {
        self.browser.press(text).await.unwrap();
    }

    async fn shows(&self, text: &str) -> bool {
        self.run(&format!("return document.body.innerText.includes({})", json!(text))).await == true
    }

    /// Lets the open page load twice a second, as it does after a change.
    async fn hurry(&self) {
        self.run("setInterval(() => dispatchEvent(new Event('belfry-changed')), 500)").await;
    }

    /// Sets the clock of the open page 20 s ahead: all that it has loaded is old then.
    async fn let_time_pass(&self) {
        self.run("const before = Date.now; Date.now = () => before() + 20_000").await;
    }

    /// Waits until the page is grey, has no verdict, and says why (PAGE-1).
    async fn is_old(&self, why: &str) {
        self.browser
            .wait("getComputedStyle(document.querySelector('main')).filter !== 'none'")
            .await
            .unwrap();
        self.browser
            .wait(&format!("document.querySelector('#age').innerText.includes({})", json!(why)))
            .await
            .unwrap();
        self.browser
            .wait("/loaded \\d+ s ago/.test(document.querySelector('#age').innerText)")
            .await
            .unwrap();
        assert!(!self.shows(ALL_CLEAR).await && !self.shows("Nothing needs").await);
    }

    /// Waits for the card of a schedule that has a cause, and presses its button that begins with a text.
    async fn press_on_card(&self, schedule: &str, text: &str) {
        let row = format!(".concern [data-key$='/{schedule}'] button");
        let all = format!("[...document.querySelectorAll({})]", json!(row));
        let button = format!("{all}.find(one => one.innerText.startsWith({}))", json!(text));
        self.browser
            .wait(&format!("(button => (button?.click(), Boolean(button)))({button})"))
            .await
            .unwrap();
    }

    /// Waits for a dialog whose main button works.
    async fn await_forecast(&self) {
        self.browser
            .wait("Boolean(document.querySelector('dialog[open] button.solid:enabled'))")
            .await
            .unwrap();
    }

    /// Waits for a dialog, and presses its main button.
    async fn submit(&self) {
        self.await_forecast().await;
        self.run("document.querySelector('dialog form').requestSubmit()").await;
    }

    /// Gives a reason in the dialog, and waits until the change is made.
    async fn confirm(&self, reason: &str) {
        self.fill("reason", reason).await;
        self.submit().await;
        self.browser.wait("!document.querySelector('dialog').open").await.unwrap();
    }

    /// Starts the repair in the dialog, follows it to its end on its page, and goes back.
    async fn confirm_repair(&self, reason: &str) {
        self.confirm(reason).await;
        self.see_in("h1 .badge", "Completed").await;
        self.run("history.back()").await;
        self.browser.wait("!document.querySelector('.repair-state')").await.unwrap();
    }

    async fn is_dialog_red(&self) -> bool {
        self.await_forecast().await;
        self.run("return Boolean(document.querySelector('dialog[open] button.danger'))").await == true
    }

    /// Creates a daily schedule whose first instant is about to come, and returns the name of that run once it is in a state.
    async fn daily(&self, name: &str, flags: &[&str], state: &str) -> String {
        let seconds = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        for margin in [2, 10, 50] {
            let at = seconds() + margin;
            let cron = format!("{} {} {} * * *", at % 60, at / 60 % 60, at / 3600 % 24);
            let create = [&["schedule", "create", name, "-o", "json", "--cron", &cron], flags].concat();
            let created: Value = serde_json::from_str(&self.cli(&create).await.ok().unwrap()).unwrap();
            // The answer may come after the instant has fired. That run would outlive a deletion.
            let created_at: Timestamp = created["create_time"].as_str().unwrap().parse().unwrap();
            if created_at.seconds < at.cast_signed() {
                break;
            }
            // The machine was slow, and the instant was missed.
            self.cli(&["schedule", "delete", name, "--yes"]).await.ok().unwrap();
        }
        self.run_in(name, state).await
    }

    /// Waits until a schedule has a run in a state, and returns its name as commands take it.
    async fn run_in(&self, name: &str, state: &str) -> String {
        let found = async {
            loop {
                let listed =
                    self.cli(&["run", "list", name, "--state", state, "-o", "name"]).await.ok().unwrap();
                if let Some(run) = listed.lines().next() {
                    return run.to_owned();
                }
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        };
        tokio::time::timeout(PATIENCE, found).await.unwrap_or_else(|_| panic!("{name} is never {state}"))
    }

    /// A command that fails until [`Self::mend`], and else writes the window of its run into a file.
    fn witnessed(&self, file: &str) -> String {
        let folder = self.cluster.folder().display();
        format!(
            "cd {folder} && test -e mended && echo \"$BELFRY_WINDOW_START $BELFRY_NOMINAL_TIME\" >> {file}"
        )
    }

    fn mend(&self) {
        std::fs::write(self.cluster.folder().join("mended"), "").unwrap();
    }

    /// The number of runs that did the work of a period, by the file of [`Self::witnessed`].
    fn periods_done(&self, file: &str) -> usize {
        let text = std::fs::read_to_string(self.cluster.folder().join(file)).unwrap_or_default();
        text.lines().filter_map(|line| line.split_once(' ')).filter(|(start, end)| start != end).count()
    }

    async fn fill(&self, field: &str, text: &str) {
        self.browser.fill(field, text).await.unwrap();
    }

    async fn run(&self, script: &str) -> Value {
        self.browser.run(script).await.unwrap()
    }

    async fn cli(&self, arguments: &[&str]) -> Ended {
        self.cluster.cli(&[1], arguments).await.unwrap()
    }

    /// Creates a schedule in the namespace `default`, and triggers it if it is to run by hand.
    async fn schedule(&self, name: &str, flags: &[&str]) {
        let arguments = [&["schedule", "create", name], flags].concat();
        self.cli(&arguments).await.ok().unwrap();
    }

    /// Creates a schedule that runs only by hand, and runs it until it is over.
    async fn ran(&self, name: &str, command: &str) {
        self.schedule(name, &["--cron", "0 0 30 2 *", "--allow-never", "--command", command]).await;
        // The run may fail.
        self.cli(&["schedule", "trigger", name, "--wait"]).await;
    }

    /// A schedule as JSON, read through the leader.
    async fn get(&self, name: &str) -> Value {
        let text = self.cli(&["schedule", "get", name, "-o", "json"]).await.ok().unwrap();
        serde_json::from_str(&text).unwrap()
    }

    /// Fails if a script broke, or if the policy for content had to step in.
    async fn has_no_complaints(&self) {
        assert_eq!(self.browser.complaints().await.unwrap(), Vec::<String>::new());
        assert_eq!(self.run("return window.harmed ?? null").await, Value::Null, "PAGE-3");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_page_tells_its_story_and_keeps_markup_as_text() {
    let site = Site::start(1).await;
    let command = format!("echo '{MARKUP}'; echo '\u{1b}[31mred\u{1b}[0m'; exit 75");
    site.ran("mail", &command).await;
    site.cli(&["schedule", "set", "mail", "--description", MARKUP]).await.ok().unwrap();
    site.schedule("backup", &["--cron", "30 2 * * *", "--tz", "Europe/Berlin", "--command", "true"]).await;

    let odd =
        ["--every", "150m", "--phase", "7m", "--exclude-cron", "0 9 * * SUN", "--attempt-timeout", "150m"];
    site.schedule("odd", &[&odd[..], &["--command", "true"]].concat()).await;

    site.open(1, "#/namespaces/default/schedules/odd").await;
    site.see("ends within 2h30m").await;
    site.open(1, "#/schedules").await;
    site.see("7m later, except at 09:00 on Sunday").await;
    site.see("At 02:30 every day").await;
    site.press("default/backup").await;
    site.see("Europe/Berlin").await;
    site.see("02:30:00").await;

    site.open(1, "#/namespaces/default/schedules/mail").await;
    site.see(MARKUP).await;
    site.see("exit code 75").await;
    // The strip has the focus of the keyboard, and Enter opens the run.
    site.run("document.querySelector('.strip.large').focus()").await;
    site.browser.key("\u{e007}").await.unwrap();
    site.see("What happened").await;
    site.see(&format!("{MARKUP}\nred")).await;

    site.open(1, "#/cluster").await;
    site.see("Leader").await;
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_fit_a_phone_and_the_night() {
    let site = Site::start(1).await;
    let long = "a-name-as-long-as-people-make-them-when-nobody-stops-them-in-time";
    site.ran(long, "echo; exit 1").await;
    let phone = json!({ "width": 390, "height": 844, "deviceScaleFactor": 1, "mobile": true });
    site.browser.command("Emulation.setDeviceMetricsOverride", phone).await.unwrap();
    let night = json!({ "features": [{ "name": "prefers-color-scheme", "value": "dark" }] });
    site.browser.command("Emulation.setEmulatedMedia", night).await.unwrap();
    let schedule = format!("#/namespaces/default/schedules/{long}");
    for page in ["#/", "#/schedules", &schedule, "#/cluster"] {
        site.open(1, page).await;
        assert_eq!(site.run("return document.documentElement.scrollWidth").await, 390, "{page} is too wide");
        let light =
            "return getComputedStyle(document.body).backgroundColor.match(/\\d+/g).some((part) => part > 60)";
        assert_eq!(site.run(light).await, false, "{page} is bright at night");
    }
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn people_change_schedules_with_a_reason_and_not_over_each_other() {
    let site = Site::start(1).await;
    for name in ["a", "b"] {
        site.schedule(name, &["--cron", "0 3 * * *", "--command", "true"]).await;
    }
    site.open(1, "#/namespaces/default/schedules/a").await;
    site.press("Pause…").await;
    site.submit().await;
    assert_eq!(site.run("return document.querySelector('dialog').open").await, true, "a reason is required");
    site.fill("reason", "the disk is being swapped").await;
    site.fill("actor", "anna").await;
    site.submit().await;
    site.see("Paused by anna").await;
    let paused = site.get("a").await;
    assert_eq!(paused["pause"]["reason"], "the disk is being swapped");
    assert!(
        paused["pause"]["until"].is_string(),
        "a pause has an end unless its author wants none: {paused}"
    );

    // Another person is faster.
    site.press("Resume…").await;
    site.cli(&["schedule", "resume", "a"]).await.ok().unwrap();
    site.cli(&["schedule", "pause", "a", "--reason", "ben was first"]).await.ok().unwrap();
    site.submit().await;
    site.see("Someone else changed this first").await;
    assert_eq!(site.get("a").await["pause"]["reason"], "ben was first");
    // ACT-2: the dialog has the present state, so a second try can succeed.
    site.browser.wait("document.querySelector('dialog').innerText.includes('ben was first')").await.unwrap();
    site.submit().await;
    site.see("1 schedule resumed").await;
    site.cli(&["schedule", "pause", "a", "--reason", "again"]).await.ok().unwrap();

    site.open(1, "#/schedules").await;
    site.run("document.querySelector('th input').click()").await;
    site.see("2 schedules chosen").await;
    site.press("Resume…").await;
    site.see("Resume 2 schedules").await;
    site.run("document.querySelector('dialog [name=hold]').click()").await;
    site.submit().await;
    site.see("1 schedule resumed").await;
    assert_eq!(site.get("a").await["state"], "ACTIVE");
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn people_end_repeat_and_settle_runs() {
    let mut site = Site::start(1).await;
    let by_hand = ["--cron", "0 0 30 2 *", "--allow-never", "--lease", "5s", "--command", "sleep 600"];
    site.schedule("long", &by_hand).await;
    site.open(1, "#/namespaces/default/schedules/long").await;
    site.press("Run now…").await;
    site.submit().await;
    site.press("See how it goes").await;
    site.see("worker-1 began attempt 1").await;
    site.press("Cancel the run…").await;
    site.fill("reason", "it works on the wrong data").await;
    site.submit().await;
    site.see_in("h1", "Cancelled").await;
    site.see("it works on the wrong data").await;

    site.press("Run it again…").await;
    site.see("part of the work may already be done").await;
    site.fill("reason", "the data is right now").await;
    site.submit().await;
    site.press("See how it goes").await;
    site.see("worker-1 began attempt 1").await;

    site.cluster.kill_executor("worker-1").await.unwrap();
    site.see("Its output was lost with its executor").await;
    let lost = site.run_in("long", "unknown").await;
    let logs = site.cli(&["run", "logs", &lost]).await;
    assert!(
        logs.stderr.contains("lost with its executor") && !logs.stderr.contains("no output"),
        "{}",
        logs.stderr
    );

    let run = site.run("return location.hash").await;
    site.press("default/long").await;
    site.press("Run now…").await;
    site.see("Pool default has no executor").await;
    assert!(site.is_dialog_red().await, "a run is not settled");
    site.run(&format!("location.hash = {run}")).await;
    site.press("Settle it…").await;
    site.submit().await;
    assert_eq!(
        site.run("return document.querySelector('dialog').open").await,
        true,
        "no outcome is chosen for people"
    );
    site.run("document.querySelector('dialog [value=DID_NOT_RUN]').click()").await;
    site.fill("reason", "the file is not there").await;
    site.submit().await;
    site.see("the file is not there").await;
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_page_works_while_no_node_leads() {
    let mut site = Site::start(3).await;
    site.schedule("backup", &["--cron", "0 3 * * *", "--command", "true"]).await;
    for node in [2, 3] {
        site.cluster.kill_node(node).await.unwrap();
    }
    for page in ["#/", "#/schedules", "#/namespaces/default/schedules/backup", "#/cluster"] {
        site.open(1, page).await;
        // PAGE-4
        site.see("Nothing fires").await;
    }
    site.open(1, "#/").await;
    site.see("The leader did not answer").await;
    site.see("Node 2").await;
    assert!(!site.shows(ALL_CLEAR).await && !site.shows("Can wait until morning").await);
    site.open(1, "#/schedules").await;
    site.see("default/backup").await;

    site.cluster.start_node(2).unwrap();
    site.cluster.wait_for_leader().await.unwrap();
    site.browser.wait("!document.body.innerText.includes('Nothing fires')").await.unwrap();

    site.cluster.kill_node(1).await.unwrap();
    site.see("This node does not answer").await;
    site.see("default/backup").await;
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn people_find_schedules_and_executors() {
    let site = Site::start(1).await;
    site.ran("mail", "exit 75").await;
    let backup = ["--cron", "30 2 * * *", "--command", "true", "--label", "team=ops"];
    site.schedule("backup", &backup).await;

    site.open(1, "#/schedules").await;
    site.see("default/mail").await;
    let find = "const find = document.querySelector('#find'); find.value = 'team=ops'; find.dispatchEvent(new Event('input'))";
    site.run(find).await;
    site.browser.wait("document.querySelectorAll('tbody tr').length === 1").await.unwrap();
    assert_eq!(site.run("return location.hash").await, "#/schedules?filter=team%3Dops");
    site.run(&find.replace("team=ops", "state:fai")).await;
    site.see_in(".empty", "state:fai is not a valid condition").await;
    site.run(&find.replace("team=ops", &site.run_in("mail", "failed").await)).await;
    site.browser.wait("document.querySelector('a.found')?.hash.includes('/mail/runs/')").await.unwrap();

    site.open(1, "#/cluster").await;
    site.press("Drain…").await;
    site.see("It is the last executor of pool default").await;
    assert!(site.is_dialog_red().await);
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_page_says_what_needs_a_person() {
    let site = Site::start(1).await;
    site.open(1, "#/").await;
    site.see("There is no schedule yet").await;
    site.hurry().await;
    site.ran("mail", "echo no rates for 2024-01-01T00:00:00Z; exit 75").await;
    site.see("1 problem needs").await;
    site.see_in(".concern h2", "default/mail").await;
    site.see_in(".concern .badge", "Failed").await;
    site.see_in(".concern .error", "no rates for 2024-01-01T00:00:00Z").await;
    site.see_in(".concern .primary", "Repair…").await;
    site.schedule("close", &["--cron", "@yearly", "--done-within", "6h", "--command", "true"]).await;
    site.see_in(".next-deadline", "default/close").await;
    site.see_in(".up-next", "default/close").await;
    site.press("See the run").await;
    site.see("It ended FAILED with exit code 75").await;
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_items_have_their_names_and_one_repair() {
    let site = Site::start(1).await;
    site.schedule("vacuum", &["--cron", "@yearly", "--each", "a,b", "--command", "exit 1"]).await;
    site.cli(&["schedule", "trigger", "vacuum", "--wait"]).await;
    site.open(1, "#/namespaces/default/schedules/vacuum").await;
    site.see("Item by item").await;
    site.run("document.querySelector('.concern summary').click()").await;
    site.see_in(".affected li:last-child", "default/vacuum@b").await;
    assert_eq!(site.run("return document.querySelectorAll('.concern .primary').length").await, 1);
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_work_keeps_the_all_clear_away_until_it_is_done_or_dismissed() {
    let mut site = Site::start(1).await;
    let (backup, payout) = (site.witnessed("backup"), site.witnessed("payout"));
    let slow = format!("{payout} || sleep 600");
    let expires = ["--pool", "empty", "--start-deadline", "1s", "--command", "true"];
    let (fails, vanishes) = (["--command", &backup], ["--lease", "5s", "--command", &slow]);
    tokio::join!(
        site.daily("report", &expires, "expired"),
        site.daily("backup", &fails, "failed"),
        site.daily("payout", &vanishes, "running"),
    );
    site.cluster.kill_executor("worker-1").await.unwrap();
    site.mend();
    site.cluster.start_executor("worker-2", 4).unwrap();
    // A pause does not wipe the failure.
    site.cli(&["schedule", "pause", "backup", "--reason", "deploy"]).await.ok().unwrap();
    site.cli(&["schedule", "resume", "backup"]).await.ok().unwrap();
    site.open(1, "#/").await;
    site.hurry().await;
    site.see("3 problems need").await;
    let lost = site.run_in("payout", "unknown").await;
    let failing = site.cli(&["schedule", "list", "state:failing", "-o", "name"]).await.ok().unwrap();
    assert_eq!(failing.lines().count(), 3, "{failing}");

    // A run that did nothing is still to be done.
    let id = lost.rsplit('/').next().unwrap();
    site.run(&format!("location.hash = '#/namespaces/default/schedules/payout/runs/{id}'")).await;
    site.press("Settle it…").await;
    site.see("It used this key").await;
    site.run("document.querySelector('dialog [value=DID_NOT_RUN]').click()").await;
    site.confirm("the bank has no transfer").await;
    site.press("Belfry").await;
    site.see("3 problems need").await;
    site.press_on_card("payout", "Repair").await;
    site.confirm_repair("the executor is back").await;
    site.see("2 problems need").await;

    site.press_on_card("report", "Dismiss").await;
    site.confirm("the next one covers it").await;
    site.see("Pool empty has no executor").await;
    site.cli(&["schedule", "set", "report", "--pool", "default"]).await.ok().unwrap();
    site.see("1 problem needs").await;

    // The card offers a repair, and no second button for the same work.
    assert!(!site.shows("Run now").await);
    site.cli(&["schedule", "set", "backup", "--every", "1s", "--max-runs", "2"]).await.ok().unwrap();
    site.see("Does every run matter?").await;
    assert!(!site.shows("was excused").await);
    site.press_on_card("backup", "Every run matters").await;
    site.submit().await;
    site.press_on_card("backup", "Repair").await;
    site.confirm_repair("the disk has space again").await;
    site.see("No work of the last day is owed. 1 period was excused and did not run").await;
    site.run_in("payout", "succeeded").await;
    site.open(1, "#/namespaces/default/schedules/backup").await;
    site.hurry().await;
    site.browser
        .wait("document.querySelector('.coverage .labels')?.innerText.trim() === 'done'")
        .await
        .unwrap();
    assert_eq!((site.periods_done("backup"), site.periods_done("payout")), (2, 1));
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_shows_that_a_pool_has_no_executor() {
    let site = Site::start(3).await;
    let follower = site.cluster.wait_for_leader().await.unwrap() % 3 + 1;
    site.schedule("export", &["--every", "1s", "--pool", "empty", "--command", "true"]).await;
    site.open(follower, "#/").await;
    site.hurry().await;
    site.see("belfry executor --pool empty").await;
    assert!(!site.shows(ALL_CLEAR).await && !site.shows("The leader did not answer").await);
    site.open(follower, "#/namespaces/default/schedules/export").await;
    site.browser
        .wait("document.querySelector('.coverage [role=img]')?.ariaLabel.endsWith('is open')")
        .await
        .unwrap();
    site.see("belfry executor --pool empty").await;
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_content_is_grey_whatever_the_error() {
    let mut site = Site::start(1).await;
    site.ran("mail", "true").await;
    let proxy = PrefixProxy::start(site.cluster.web(1).await.unwrap()).await.unwrap();
    site.browser.open(&proxy.page()).await.unwrap();
    site.see(ALL_CLEAR).await;

    // The answer takes 20 s. The page must not pause for twenty times as long after it.
    site.cluster.stall_node(1).await.unwrap();
    site.run("dispatchEvent(new Event('belfry-changed'))").await;
    site.let_time_pass().await;
    site.is_old("out of date").await;
    site.cluster.wake_node(1).unwrap();
    site.see(ALL_CLEAR).await;
    assert!(!site.shows("out of date").await);

    site.cluster.kill_node(1).await.unwrap();
    site.let_time_pass().await;
    site.hurry().await;
    site.is_old("status 502").await;
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_account_sees_all_its_namespaces_while_it_may() {
    let setup = Setup::new(1).secured();
    let site = Site::start_by(setup).await;
    for (name, command) in [("aaa/mail", "true"), ("billing/payout", "exit 75"), ("shop/secret", "exit 1")] {
        site.ran(name, command).await;
    }
    let token = site.account("anna", &["--run=aaa", "--run=billing"]).await;
    site.browser.open(&format!("http://{}/", site.cluster.web(1).await.unwrap())).await.unwrap();
    site.log_in(&token).await;
    site.see_in(".concern h2", "billing/payout").await;
    assert!(
        site.shows("In aaa, billing").await && !site.shows("secret").await && !site.shows(ALL_CLEAR).await
    );
    site.press("Schedules").await;
    site.see("aaa/mail").await;
    site.press("billing/payout").await;
    site.see("Fires next").await;
    assert_eq!(site.run("return document.querySelector('#count').innerText").await, "1");

    site.cli(&["account", "set", "anna", "--no-access=aaa", "--no-access=billing"]).await.ok().unwrap();
    site.let_time_pass().await;
    site.hurry().await;
    site.is_old("anna").await;
    site.press("Belfry").await;
    site.see("This account may not view any namespace").await;
    assert!(!site.shows("Nothing needs").await && !site.shows("no schedule yet").await);
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_red_button_repeats_done_work() {
    let site = Site::start(1).await;
    let run = site.daily("payout", &["--command", &site.witnessed("paid")], "failed").await;
    site.mend();
    site.open(1, "#/namespaces/default/schedules/payout").await;
    site.see("1 period is owed").await;
    site.press("See the run").await;
    site.press("Run it again…").await;
    site.fill("reason", "the bank is back").await;
    assert!(!site.is_dialog_red().await);

    // ACT-4: another person is faster.
    site.cli(&["run", "repeat", &run, "--reason", "first", "--actor", "ben", "--wait"]).await.ok().unwrap();
    site.submit().await;
    site.see("which ben asked for").await;
    site.see("has done this work already").await;
    assert_eq!(site.periods_done("paid"), 1);

    let done = site.run_in("payout", "succeeded").await;
    site.open(1, &format!("#/{done}")).await;
    site.press("Run it again…").await;
    site.see("Make sure that its work is safe to do twice").await;
    assert!(site.is_dialog_red().await);
    site.confirm("the first transfer bounced").await;
    site.press("See how it goes").await;
    site.see("It ended SUCCEEDED").await;
    assert_eq!(site.periods_done("paid"), 2);
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pause_and_a_resume_of_many_leave_the_hold_of_another_person() {
    let site = Site::start(1).await;
    for name in ["dunning", "mail"] {
        site.schedule(name, &["--cron", "0 3 * * *", "--command", "true"]).await;
    }
    site.cli(&["schedule", "pause", "dunning", "--reason", "legal hold", "--actor", "ben"])
        .await
        .ok()
        .unwrap();
    let held = site.get("dunning").await["pause"].take();
    site.open(1, "#/schedules").await;
    site.run("document.querySelector('th input').click()").await;
    site.press("Pause…").await;
    site.see("default/dunning · Paused by ben").await;
    site.confirm("deploy").await;
    site.browser.wait("document.querySelectorAll('td.status[title*=deploy]').length === 2").await.unwrap();

    // ACT-5
    site.press("Resume…").await;
    site.submit().await;
    assert!(site.shows("Which pause is over?").await, "no reason is chosen for the reader");
    site.run("document.querySelector('dialog [value=deploy]').click()").await;
    site.submit().await;
    site.see("1 schedule resumed, 1 schedule stays paused").await;
    assert_eq!(site.get("mail").await["state"], "ACTIVE");
    assert_eq!(site.get("dunning").await["pause"], held);

    site.press("default/dunning").await;
    site.press("Run now…").await;
    site.browser
        .wait("document.querySelector('dialog[open]')?.innerText.includes('legal hold')")
        .await
        .unwrap();
    assert!(site.is_dialog_red().await);
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn people_log_in_and_see_what_they_may_do() {
    let setup = Setup::new(1).secured();
    let site = Site::start_by(setup).await;
    site.schedule("backup", &["--cron", "0 3 * * *", "--command", "true"]).await;
    let reader = site.account("ben", &["--view=default"]).await;
    let operator = site.account("anna", &["--run=default"]).await;
    let schedule = "#/namespaces/default/schedules/backup";
    site.browser.open(&format!("http://{}/{schedule}", site.cluster.web(1).await.unwrap())).await.unwrap();
    site.log_in("belfry_wrong").await;
    site.see("This is not a Belfry token").await;

    // PAGE-5
    site.log_in(&reader).await;
    site.see_in("#who", "ben").await;
    site.see("03:00:00").await;
    assert_eq!(site.buttons().await, json!(["Show defaults"]));
    site.run("location.hash += '/edit'").await;
    site.see("Your account may not do this").await;
    site.press("Go back").await;
    site.press("ben").await;
    site.press("Log out").await;
    site.log_in(&operator).await;
    site.see_in("#who", "anna").await;
    site.see("03:00:00").await;
    assert_eq!(site.buttons().await, json!(["Run now…", "Backfill…", "Pause…", "Show defaults"]));

    // A token that has expired is refused like one that was revoked.
    let account = site.cli(&["account", "get", "anna", "-o", "json"]).await.ok().unwrap();
    let account: Value = serde_json::from_str(&account).unwrap();
    let token = account["tokens"][0]["id"].as_str().unwrap_or_else(|| panic!("{account}"));
    site.cli(&["account", "revoke", "anna", token]).await.ok().unwrap();
    site.log_in(&operator).await;
    site.see("it was revoked").await;
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proxy_serves_the_page_below_a_path() {
    let setup = Setup::new(1).secured();
    let site = Site::start_by(setup).await;
    site.schedule("mail", &["--cron", "0 3 * * *", "--command", "echo sent"]).await;
    let operator = site.account("anna", &["--run=default"]).await;
    let proxy = PrefixProxy::start(site.cluster.web(1).await.unwrap()).await.unwrap();
    site.browser.open(&format!("{}#/schedules", proxy.page())).await.unwrap();
    site.log_in(&operator).await;
    site.press("default/mail").await;
    site.press("Run now…").await;
    site.submit().await;
    site.press("See how it goes").await;
    site.see("sent").await;
    assert_eq!(site.run("return location.pathname").await, belfry_tests::prefix::PREFIX);
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_output_of_a_running_run_goes_on() {
    let site = Site::start(1).await;
    let end = site.cluster.folder().join("end");
    let command = format!(
        "echo '{MARKUP}'; seq 100; while [ ! -e {} ]; do echo \"still here $((i += 1))\"; sleep 0.1; done; echo 'the end'",
        end.display()
    );
    site.schedule("long", &["--cron", "0 0 30 2 *", "--allow-never", "--command", &command]).await;
    site.open(1, "#/namespaces/default/schedules/long").await;
    site.press("Run now…").await;
    site.submit().await;
    site.press("See how it goes").await;
    site.see(&format!("{MARKUP}\n1\n2\n")).await;

    // A reader at the end is taken along. One who looks at something above is left there.
    let output = "document.querySelector('.output')";
    let is_at_end = format!(
        "{output}.scrollTop > 0 && {output}.scrollHeight - {output}.scrollTop - {output}.clientHeight < 5"
    );
    site.see("still here 9").await;
    site.browser.wait(&is_at_end).await.unwrap();
    site.run(&format!("{output}.scrollTop = 7")).await;
    let seen = site.run(&format!("return {output}.innerText.length")).await;
    site.browser.wait(&format!("{output}.innerText.length > {seen}")).await.unwrap();
    assert_eq!(site.run(&format!("return {output}.scrollTop")).await, 7);

    std::fs::write(end, "").unwrap();
    site.see("the end").await;
    site.see_in("h1", "Succeeded").await;
    site.has_no_complaints().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nine_tabs_are_all_served() {
    let site = Site::start(1).await;
    site.schedule("mail", &["--cron", "0 0 30 2 *", "--allow-never", "--command", "exit 75"]).await;
    let mut tabs = Vec::new();
    for _ in 0..9 {
        tabs.push(site.browser.new_tab().await.unwrap());
        site.open(1, "#/namespaces/default/schedules/mail").await;
    }
    site.cli(&["schedule", "trigger", "mail", "--wait"]).await;
    for tab in &tabs {
        site.browser.go_to(tab).await.unwrap();
        site.see("exit code 75").await;
    }
    site.has_no_complaints().await;
}
