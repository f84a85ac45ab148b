//! Tests of the built command from end to end: `belfry dev` with one node and its executor, and the commands
//! against it.
//!
//! Nothing here sleeps: the first line of `belfry dev` says that it is ready, `--wait` waits for a run, and
//! reading a line waits until it is written.

mod everyday;

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, ExitStatus, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

/// A `belfry dev` that is killed when the test ends early.
struct Dev {
    process: Child,
    stdout: BufReader<ChildStdout>,
    endpoint: String,
}

impl Dev {
    fn start(data: &Path) -> Self {
        Self::start_by(&mut Command::new(env!("CARGO_BIN_EXE_belfry")), data)
    }

    /// Starts it by a command that takes the arguments of `belfry`.
    fn start_by(belfry: &mut Command, data: &Path) -> Self {
        Self::start_with(belfry, "--no-demo", data)
    }

    fn start_with(belfry: &mut Command, demo: &str, data: &Path) -> Self {
        let mut process = belfry
            .env_clear()
            .args(["dev", "--nodes", "1", demo, "--api", "127.0.0.1:0", "--data"])
            .arg(data)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the command can be started");
        let mut stdout = BufReader::new(process.stdout.take().expect("stdout is piped"));
        let mut line = String::new();
        stdout.read_line(&mut line).expect("its output is UTF-8");
        let endpoint = line.split_whitespace().find(|word| word.starts_with("http://"));
        let endpoint = endpoint.unwrap_or_else(|| panic!("no endpoint in {line:?}"));
        let endpoint = endpoint.trim_end_matches(':').to_owned();
        Self { process, stdout, endpoint }
    }

    /// Waits for the next line of output that contains a text.
    fn line_with(&mut self, text: &str) -> String {
        loop {
            let mut line = String::new();
            let length = self.stdout.read_line(&mut line).expect("its output is UTF-8");
            assert_ne!(length, 0, "it ended without saying {text:?}");
            if line.contains(text) {
                return line;
            }
        }
    }

    /// Interrupts the process as Ctrl-C does, and returns the rest of its output.
    fn interrupt(mut self) -> (ExitStatus, String) {
        let pid = Pid::from_raw(i32::try_from(self.process.id()).expect("process ids are small"));
        kill(pid, Signal::SIGINT).expect("it still runs");
        let mut rest = String::new();
        self.stdout.read_to_string(&mut rest).expect("its output is UTF-8");
        (self.process.wait().expect("it can be waited for"), rest)
    }

    fn run(&self, words: &[&str]) -> Ended {
        let output = Command::new(env!("CARGO_BIN_EXE_belfry"))
            .env_clear()
            .env("BELFRY_ENDPOINT", &self.endpoint)
            // Give calls more time, so that a machine busy with other tests does not make this one fail.
            .env("BELFRY_TIMEOUT", "60s")
            .args(words)
            .stdin(Stdio::null())
            .output()
            .expect("the command can be started");
        Ended {
            code: output.status.code(),
            stdout: String::from_utf8(output.stdout).expect("output is UTF-8"),
            stderr: String::from_utf8(output.stderr).expect("output is UTF-8"),
        }
    }

    /// Everything that a command writes to a terminal with so many columns.
    fn at_terminal(&self, line: &str, columns: u16) -> String {
        self.typed(line, columns, "")
    }

    /// Types a line of the shell and its answers at a terminal, and returns the screen.
    fn typed(&self, line: &str, columns: u16, answers: &str) -> String {
        let size = nix::pty::Winsize { ws_row: 40, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
        let terminal = nix::pty::openpty(&size, None).expect("there are terminals");
        nix::unistd::write(&terminal.master, answers.as_bytes()).expect("the terminal has room");
        let side = || terminal.slave.try_clone().expect("it is open");
        // With job control the command leads the foreground job. The children of other tests may inherit the terminal and keep it
        // open, so a mark ends the output.
        let script = format!(r#"set -m; "$0" {line}; printf '\001'"#);
        let mut shell = Command::new("setsid");
        shell.args(["--ctty", "--wait", "/bin/sh", "-c", &script, env!("CARGO_BIN_EXE_belfry")]);
        shell.env_clear().env("BELFRY_ENDPOINT", &self.endpoint).env("BELFRY_TIMEOUT", "60s");
        shell.env("NO_COLOR", "1").stdin(side()).stdout(side()).stderr(side());
        let mut process = shell.spawn().expect("the command can be started");
        let mut reader = BufReader::new(std::fs::File::from(terminal.master));
        let mut screen = Vec::new();
        reader.read_until(1, &mut screen).expect("the terminal is open");
        process.wait().expect("it can be waited for");
        String::from_utf8(screen).expect("output is UTF-8").replace(['\r', '\u{1}'], "")
    }

    /// Runs a command that must succeed, and returns its document.
    fn json(&self, words: &[&str]) -> Value {
        let ended = self.run(&[words, &["-o", "json"]].concat());
        assert_eq!(ended.code, Some(0), "{words:?}: {}", ended.stderr);
        serde_json::from_str(&ended.stdout).expect("the document is JSON")
    }

    /// Runs a command that must be refused with `code`, in one line that begins with `line`.
    fn check_refused(&self, code: i32, line: &str, words: &[&str]) {
        let ended = self.run(words);
        assert_eq!((ended.code, ended.stdout.as_str()), (Some(code), ""), "{words:?}: {}", ended.stderr);
        assert_eq!(ended.stderr.lines().count(), 1, "{words:?}: {}", ended.stderr);
        assert!(ended.stderr.starts_with(line), "{words:?}: {}", ended.stderr);
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        // After `interrupt` there is nothing left to kill.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// The result of a command line.
struct Ended {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

/// A schedule whose only instant is far away: only triggers make runs.
fn create_greet(dev: &Dev) -> Value {
    let words = ["schedule", "create", "greet", "--at", "2100-01-01T00:00:00Z", "--argv", "--"];
    let program = ["/bin/sh", "-c", "echo first; echo second >&2"];
    // `-o json` must stand before `--`.
    let ended = dev.run(&[&["-o", "json"], &words[..], &program].concat());
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    serde_json::from_str(&ended.stdout).expect("the document is JSON")
}

#[belfry_limit::test]
fn the_demo_has_its_troubles_once_and_they_can_be_repaired() {
    let folder = tempfile::tempdir().unwrap();
    let start = || Dev::start_with(&mut Command::new(env!("CARGO_BIN_EXE_belfry")), "--demo", folder.path());
    let runs = |dev: &Dev, schedule, state| {
        dev.run(&["run", "list", schedule, "--state", state, "-o", "name"]).stdout
    };
    let mut dev = start();
    dev.line_with("why fin/post");
    while runs(&dev, "billing/payout", "unknown").is_empty() {}
    assert!(dev.interrupt().0.success());

    let mut dev = start();
    dev.line_with("Ctrl-C stops");
    let lost = runs(&dev, "billing/payout", "unknown");
    assert_eq!(lost.lines().count(), 1);
    let again = dev.run(&["run", "repeat", lost.trim(), "--unless-served", "--reason", "in doubt"]);
    assert!(again.code == Some(1) && again.stderr.contains("resolve it first"), "{}", again.stderr);
    assert_eq!(dev.run(&["backfill", "list", "data/load-orders", "-o", "name"]).stdout.lines().count(), 1);
    for subject in ["ops/vacuum@shard-1", "ops/vacuum@shard-1@03:00"] {
        assert_eq!(dev.json(&["why", subject])["schedule"], "namespaces/ops/schedules/vacuum@shard-1");
    }
    let failed = runs(&dev, "data/load-orders", "failed");
    assert_eq!(failed.lines().count(), 2);
    for (run, is_edited) in failed.lines().zip([false, true]) {
        if is_edited {
            dev.json(&["schedule", "set", "data/load-orders", "--command", "true"]);
        }
        let repeated = dev.run(&["run", "repeat", run, "--reason", "there is space again", "--wait"]);
        assert!(repeated.stdout.contains("loaded the orders"), "{}{}", repeated.stdout, repeated.stderr);
        assert_eq!(repeated.stderr.contains("uses the old definition"), is_edited);
    }
    let schedules = dev.json(&["schedule", "list", "-N", "-"]).to_string();
    assert!(schedules.contains("MAIL_RELAY") && !schedules.contains(folder.path().to_str().unwrap()));
    check_widths(&dev);
    check_pipes(&dev);
    check_closing_of_the_demo(&dev);
}

/// Checks OUT-6 with the troubles of the demo.
fn check_widths(dev: &Dev) {
    let mut wide = Vec::new();
    for (line, expected) in [
        ("schedule list -N -", "invoice-mail"),
        ("schedule describe fin/close", "post@lyon"),
        ("run list data/load-orders", "FAILED"),
        ("report -N -", "post@lyon"),
        ("why billing/payout", "repair"),
        ("repair fin/post --dry-run", "fin/statements"),
        ("schedule get nothing", "error:"),
        ("help run resolve", "--request-id"),
    ] {
        let screen = dev.at_terminal(line, 72);
        assert!(screen.contains(expected), "{line}: {screen}");
        wide.extend(
            screen.lines().filter(|row| row.chars().count() > 72).map(|row| format!("{line}: {row}")),
        );
    }
    assert!(wide.is_empty(), "{wide:#?}");
}

/// Checks OUT-7 with the troubles of the demo.
fn check_pipes(dev: &Dev) {
    // Times pass between two commands, and the widths of columns and the units of ages change with them.
    let layout = |screen: &str| -> Vec<String> {
        let is_fixed = |word: &&str| {
            !word.contains(|letter: char| letter.is_ascii_digit())
                && !["yesterday", "tomorrow"].contains(word)
        };
        screen
            .lines()
            .map(|line| line.split_whitespace().filter(is_fixed).collect::<Vec<_>>().join(" "))
            .collect()
    };
    dev.json(&["schedule", "create", "say", "--by-hand", "--command", "echo hello"]);
    for (line, beginning) in [
        ("report -N fin", "1 problem needs you"),
        ("report -N fin --by namespace", "1 problem needs you"),
        ("report -N fin -o wide", "1 problem needs you"),
        ("schedule list -N fin", "NAME "),
        ("schedule describe fin/close", "Schedule "),
        ("why fin/post@lyon", "The run of "),
        ("repair fin/post --dry-run", "SCHEDULE "),
        ("schedule create trial --at 2100-01-01T00:00:00Z --command true --dry-run", "dry run"),
        ("schedule trigger say --wait 2> /dev/null", "hello\nSucceeded in "),
        ("schedule next '0 25 * * *'", "error: "),
    ] {
        let (seen, piped) = (dev.at_terminal(line, 1000), dev.at_terminal(&format!("2>&1 {line} | cat"), 40));
        assert!(piped.starts_with(beginning), "{line}: {piped}");
        assert_eq!(layout(&piped), layout(&seen), "{line}");
    }
}

/// Checks that one item holds up a deadline, and that one repair ends that.
fn check_closing_of_the_demo(dev: &Dev) {
    let report = dev.run(&["report", "-N", "fin", "-o", "wide"]).stdout;
    for text in ["7 of 8 done, 1 owed: lyon", "2 schedules wait for it", "will miss that without help"] {
        assert!(report.contains(text), "{text}: {report}");
    }
    // An expected end needs five successes.
    for schedule in ["fin/post@lyon", "fin/close", "fin/statements"] {
        let succeeded = dev.run(&["run", "list", schedule, "--state", "succeeded", "-o", "name"]).stdout;
        assert_eq!(succeeded.lines().count(), 5, "{succeeded}");
    }
    let repair = dev.run(&["repair", "fin/post", "--reason", "the ledger is back", "--yes", "--wait"]);
    assert_eq!(repair.code, Some(0), "{}", repair.stderr);
    let report = dev.run(&["report", "-N", "fin"]);
    assert_eq!(report.code, Some(0), "{}", report.stdout);
}

#[belfry_limit::test]
fn the_report_has_the_sum_of_many_clean_schedules() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(&folder.path().join("data"));
    let document = |number: u32| {
        format!(
            "---\nname: namespaces/default/schedules/idle-{number}\nlabels: {{half: h{}}}\n\
             timing: {{include: [{{at_time: 2099-01-01T00:00:00Z}}]}}\ntarget: {{handler: {{handler: h}}}}\n",
            number % 2
        )
    };
    let file = folder.path().join("idle.yaml");
    std::fs::write(&file, (0..2000).map(document).collect::<String>()).unwrap();
    let applied = dev.run(&["apply", "-f", file.to_str().unwrap()]);
    assert_eq!(applied.code, Some(0), "{}", applied.stderr);

    let screen = dev.at_terminal("report", 200);
    assert!(screen.starts_with("Clean") && screen.contains("of 2000 schedules"), "{screen}");
    // One is the example of those that no channel watches.
    assert_eq!(screen.matches("idle-").count(), 1, "{screen}");
    assert_eq!(dev.run(&["report", "-o", "wide"]).stdout.matches("idle-").count(), 1 + 2000);
    let halves = dev.at_terminal("report --by label=half", 200);
    for half in ["h0", "h1"] {
        assert!(halves.lines().any(|line| line.split_whitespace().take(2).eq([half, "1000"])), "{halves}");
    }
}

#[belfry_limit::test]
fn logs_shows_the_newest_run_of_a_schedule_that_runs_by_hand() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path());
    let created = dev.json(&["schedule", "create", "say", "--by-hand", "--command", "echo $BELFRY_RUN"]);
    assert_eq!(created["state"], "COMPLETED");
    assert!(dev.run(&["schedule", "list"]).stdout.contains("By hand"));
    dev.check_refused(3, "error: say has no run with output", &["logs", "say"]);
    dev.check_refused(3, "error: not found: no schedule", &["logs", "nothing"]);

    let output_of = |run: &Value| format!("{}\n", run["name"].as_str().unwrap());
    let first = dev.json(&["schedule", "trigger", "say", "--wait"]);
    let second = dev.json(&["schedule", "trigger", "say"]);
    assert_eq!(dev.run(&["logs", "say", "-f"]).stdout, output_of(&second));
    let name = first["name"].as_str().unwrap();
    assert_eq!(dev.run(&["logs", name]).stdout, output_of(&first));

    let repeated = dev.json(&["run", "repeat", name, "--reason", "an older instant", "--wait"]);
    dev.json(&["schedule", "set", "say", "--pool", "nobody"]);
    dev.json(&["schedule", "trigger", "say"]);
    assert_eq!(dev.run(&["logs", "default/say"]).stdout, output_of(&repeated));
}

#[belfry_limit::test]
fn a_pause_by_a_former_name_is_in_the_history_of_the_schedule() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(&folder.path().join("data"));
    let file = folder.path().join("billing.yaml");
    let declare = |name: &str, flags: &[&str]| {
        let rest =
            "timing: {include: [{cron: {expression: '0 9 1 * *'}}]}\ntarget: {handler: {handler: pay}}";
        std::fs::write(&file, format!("name: namespaces/default/schedules/{name}\n{rest}\n")).unwrap();
        let words = ["apply", "-f", file.to_str().unwrap(), "--owner", "billing"];
        dev.json(&[&words[..], flags].concat());
    };
    declare("pay", &["--owner-version", "1"]);
    declare("payments", &["--owner-version", "2", "--formerly", "payments=pay"]);
    dev.json(&["schedule", "pause", "pay", "--reason", "the bank is closed"]);
    assert_eq!(dev.json(&["schedule", "history", "payments"])["changes"][0]["method"], "PauseSchedule");
}

#[belfry_limit::test]
fn a_failed_triggered_chain_leads_to_its_repair() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path());
    dev.json(&["schedule", "create", "extract", "--by-hand", "--command", "false"]);
    dev.json(&["schedule", "create", "load", "--after", "extract", "--command", "true"]);
    dev.json(&["schedule", "create", "publish", "--after", "load", "--command", "true"]);
    assert_eq!(dev.run(&["schedule", "trigger", "extract", "--downstream", "--wait"]).code, Some(8));
    let why = dev.run(&["why", "publish"]).stdout;
    assert!(why.contains("extract --reason") && !why.contains("If a run before it"), "{why}");

    let plan = dev.run(&["repair", "extract", "--yes"]);
    assert_eq!(plan.code, Some(2), "{}", plan.stderr);
    assert!(plan.stdout.contains("again; then the skipped runs downstream"), "{}", plan.stdout);
    for text in ["Plan: 1 run, then the skipped runs downstream.", "needs --reason"] {
        assert!(plan.stderr.contains(text), "{text}: {}", plan.stderr);
    }
    assert!(dev.run(&["repair", "extract", "--dry-run", "-o", "wide"]).stderr.contains("Starts 3 runs"));
    assert_eq!(dev.run(&["run", "list", "extract", "-o", "name"]).stdout.lines().count(), 1);
}

#[belfry_limit::test]
fn a_trigger_of_an_owed_period_waits_for_the_scheduled_runs_downstream() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(&folder.path().join("data"));
    let mended = folder.path().join("mended");
    let command = format!("test -e {mended:?}");
    dev.json(&[
        "schedule",
        "create",
        "extract",
        "--cron",
        "@yearly",
        "--owes",
        "each",
        "--command",
        &command,
    ]);
    dev.json(&["schedule", "create", "load", "--after", "extract", "--command", "sleep 1; false"]);
    let witness = folder.path().join("witness");
    let slow = format!("sleep 3; touch {witness:?}");
    dev.json(&["schedule", "create", "slow", "--after", "extract", "--command", &slow]);
    let range = ["--from", "2020-01-01T00:00", "--to", "2021-01-01T00:00", "--reason", "history"];
    dev.json(&[&["backfill", "create", "extract", "--downstream"], &range[..]].concat());
    while dev.run(&["run", "list", "extract", "--state", "failed", "-o", "name"]).stdout.is_empty() {}

    for failing in ["extract", "load"] {
        let ended = dev.run(&["schedule", "trigger", "extract", "--downstream", "--wait-all"]);
        assert_eq!(ended.code, Some(8), "{}", ended.stderr);
        assert!(ended.stderr.contains(&format!("see `belfry why {failing}/")), "{}", ended.stderr);
        std::fs::write(&mended, "").unwrap();
    }
    assert!(witness.exists(), "the other branch has ended");
}

#[belfry_limit::test]
fn a_shorter_pause_says_that_the_longer_one_stays() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path());
    dev.json(&["schedule", "create", "pay", "--cron", "@yearly", "--command", "true"]);
    let pause = |until| dev.run(&["schedule", "pause", "pay", "--reason", "deploy", "--until", until]).stderr;
    let said = ["1h", "1m", "2h"].map(|until| pause(until).contains("keeps an earlier pause"));
    assert_eq!(said, [false, true, false]);
}

#[belfry_limit::test]
fn a_one_off_of_the_past_runs_once_if_that_is_asked_for() {
    let folder = tempfile::tempdir().unwrap();
    let mut dev = Dev::start(&folder.path().join("data"));
    dev.line_with("Runs as they end");
    let witness = folder.path().join("witness");
    let command = format!("echo $BELFRY_NOMINAL_TIME >> {witness:?}");
    let create = [
        "schedule",
        "create",
        "late",
        "--at",
        "2020-01-01T00:00:00Z",
        "--then-delete",
        "--command",
        &command,
    ];
    let refused = dev.run(&create);
    assert!(refused.code != Some(0) && refused.stderr.contains("--allow-past"), "{}", refused.stderr);
    let allowed = [&create[..], &["--allow-past"]].concat();
    dev.json(&allowed);
    dev.line_with("SUCCEEDED");
    assert_eq!(dev.json(&["run", "list", "late", "--since", "1h"])["runs"].as_array().map(Vec::len), Some(1));
    for again in [allowed.clone(), [&allowed[..], &["--dry-run"]].concat()] {
        assert_eq!(dev.run(&again).code, Some(1), "{again:?}");
    }
    assert_eq!(std::fs::read_to_string(witness).unwrap(), "2020-01-01T00:00:00Z\n");

    let at = ["--at", "2020-01-01T00:00:00Z", "--allow-past"];
    dev.json(&[&["schedule", "create", "waits", "--pool", "nobody", "--command", "true"], &at[..]].concat());
    while dev.json(&["schedule", "get", "waits"])["status"]["due_count"] != 1 {}
    let moved = dev.run(&["schedule", "set", "waits", "--at", "2100-01-01T00:00:00Z"]);
    assert!(moved.stderr.contains("a run for the old time is still waiting"), "{}", moved.stderr);
}

#[belfry_limit::test]
fn one_node_serves_every_step_and_carries_on_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let mut dev = Dev::start(&data);
    // Runs that end before this line are not shown.
    dev.line_with("Runs as they end");

    let created = create_greet(&dev);
    assert_eq!(created["state"], "ACTIVE");

    let triggered = dev.json(&["schedule", "trigger", "greet", "--wait"]);
    let line = dev.line_with("greet/");
    assert!(line.contains("SUCCEEDED"), "{line}");
    let name = triggered["name"].as_str().expect("a run has a name");
    let run = dev.json(&["run", "get", name]);
    assert_eq!((&run["state"], &run["exit_code"]), (&"SUCCEEDED".into(), &0.into()), "{run}");
    assert_eq!(run["output_tail"], "first\nsecond\n", "{run}");

    let etag = created["etag"].as_str().expect("a schedule has an etag");
    let paused = dev.json(&["schedule", "pause", "greet", "--reason", "the test says so"]);
    assert_ne!(paused["etag"], etag, "a pause is a change");
    dev.check_refused(5, "error: conflict: ", &["schedule", "set", "greet", "--pool", "p", "--etag", etag]);
    let again = ["schedule", "create", "greet", "--every", "1h", "--command", "true"];
    dev.check_refused(5, "error: already exists: ", &again);
    let zone = ["schedule", "create", "x", "--cron", "@daily", "--tz", "Europe/Berlim", "--command", "true"];
    dev.check_refused(2, "error: schedule.timing.time_zone: unknown time zone `Europe/Berlim`", &zone);
    check_oversized(&dev, folder.path());

    let (status, rest) = dev.interrupt();
    assert_eq!(status.code(), Some(0), "{rest}");

    let dev = Dev::start(&data);
    let kept = dev.json(&["schedule", "get", "greet"]);
    for field in ["uid", "etag", "target", "pause"] {
        assert_eq!(kept[field], paused[field], "{field}");
    }
    assert_eq!(dev.json(&["run", "get", name])["output_tail"], run["output_tail"]);
    assert_eq!(dev.run(&["schedule", "delete", "greet", "--yes"]).code, Some(0));
    dev.check_refused(3, "error: not found: ", &["schedule", "get", "greet"]);
    assert_eq!(dev.interrupt().0.code(), Some(0));
}

#[belfry_limit::test]
fn what_is_announced_is_ready_for_all_that_this_release_can_do() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path());
    let status = dev.json(&["cluster", "status"]);
    let known = dev.json(&["cluster", "members"])["members"][0]["feature_level"].take();
    assert!(known.is_u64(), "the newest level of this release: {known}");
    assert_eq!((&status["writable"], &status["feature_level"]), (&true.into(), &known), "{status}");
    assert_eq!(dev.run(&["pool", "set", "first", "--slots", "1"]).code, Some(0));
    assert_eq!(dev.interrupt().0.code(), Some(0));
}

#[belfry_limit::test]
fn a_benchmark_finds_what_began_and_takes_its_schedules_away_again() {
    let folder = tempfile::tempdir().unwrap();
    let mut dev = Dev::start(folder.path());
    let metrics = dev.line_with("metrics");
    let admin = metrics.split_whitespace().nth(1).expect("it says where").trim_end_matches("/metrics");

    let storm = dev.json(&["bench", "storm", "--due", "30", "--executors", "2", "--admin", admin]);
    for (figure, expected) in [("begun", 30), ("missed", 0), ("doubled", 0)] {
        assert_eq!(storm[figure], expected, "{storm}");
    }
    assert_eq!(storm["ledger"]["SUCCEEDED"], 30, "{storm}");
    let is_positive =
        |pointer| storm.pointer(pointer).and_then(Value::as_f64).is_some_and(|value| value > 0.0);
    for figure in ["/lag/max_ms", "/cost/nodes_cpu_s", "/cost/log_bytes_per_item", "/runs_per_second"] {
        assert!(is_positive(figure), "{figure} in {storm}");
    }
    let crud = dev.json(&["bench", "crud", "--count", "3", "--concurrency", "2", "--bulk", "1500"]);
    let operations = crud["operations"].as_array().expect("a list");
    let names: Vec<_> = operations.iter().filter_map(|operation| operation["operation"].as_str()).collect();
    let each = ["create", "get", "update", "list", "delete"];
    assert_eq!(names, [each, each].concat());
    let calls: Vec<_> = operations.iter().filter_map(|operation| operation["calls"].as_u64()).collect();
    assert_eq!(calls, [3, 3, 3, 1, 3, 2, 2, 2, 1, 2], "a list of 1500 is one stream");

    check_interrupted(&dev);
    assert_eq!(dev.json(&["schedule", "list", "-N", "-"])["schedules"], Value::Array(Vec::new()));

    create_greet(&dev);
    let line = "error: this cluster has schedules (1)";
    dev.check_refused(2, line, &["bench", "remove", "--schedules", "1"]);
    let removed = dev.json(&["bench", "remove", "--schedules", "3", "--yes"]);
    assert_eq!(removed["schedules"], 3, "{removed}");
    let rescheduled = dev.json(&["bench", "reschedule", "--schedules", "3", "--yes"]);
    assert!(rescheduled["schedules_per_second"].as_f64().is_some_and(|rate| rate > 0.0), "{rescheduled}");
    let left = dev.json(&["schedule", "list", "-N", "-"]);
    assert_eq!(left["schedules"].as_array().map(Vec::len), Some(1), "{left}");
    dev.json(&["schedule", "get", "greet"]);
    assert_eq!(dev.interrupt().0.code(), Some(0));
}

/// Interrupts a benchmark while it waits for a distant instant.
fn check_interrupted(dev: &Dev) {
    let mut bench = Command::new(env!("CARGO_BIN_EXE_belfry"))
        .env_clear()
        .args(["bench", "storm", "--due", "5", "--at", "2100-01-01T00:00:00Z", "--endpoint", &dev.endpoint])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the command can be started");
    let mut stderr = BufReader::new(bench.stderr.take().expect("stderr is piped"));
    let mut line = String::new();
    while !line.contains("created 5 schedules") {
        line.clear();
        assert_ne!(stderr.read_line(&mut line).expect("its output is UTF-8"), 0, "it ended by itself");
    }
    let schedules = dev.json(&["schedule", "list", "-N", "-"]);
    assert_eq!(schedules["schedules"].as_array().map(Vec::len), Some(5), "{schedules}");
    let pid = Pid::from_raw(i32::try_from(bench.id()).expect("process ids are small"));
    kill(pid, Signal::SIGINT).expect("it still runs");
    assert_eq!(bench.wait().expect("it can be waited for").code(), Some(130));
}

#[belfry_limit::test]
fn a_drained_executor_ends_and_the_cluster_goes_on() {
    let folder = tempfile::tempdir().unwrap();
    let mut dev = Dev::start(folder.path());
    dev.line_with("Runs as they end");
    create_greet(&dev);
    dev.json(&["schedule", "trigger", "greet", "--wait"]);
    dev.line_with("greet/");
    let drained = dev.run(&["executor", "drain", "dev", "--wait"]);
    assert_eq!(drained.code, Some(0), "{}", drained.stderr);
    let line = dev.line_with("the executor was drained");
    assert!(line.contains("runs wait for another executor"), "{line}");
    let waiting = dev.json(&["schedule", "trigger", "greet"]);
    assert_eq!(waiting["state"], "DUE");
    // Another executor takes the waiting run.
    let mut other = Command::new(env!("CARGO_BIN_EXE_belfry"))
        .env_clear()
        .args(["executor", "--endpoint", &dev.endpoint])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("the command can be started");
    let line = dev.line_with("greet/");
    other.kill().expect("it still runs");
    other.wait().expect("it can be waited for");
    assert!(line.contains("SUCCEEDED"), "{line}");
    let (status, rest) = dev.interrupt();
    assert_eq!(status.code(), Some(0), "{rest}");
}

#[belfry_limit::test]
fn an_executor_serves_all_namespaces_of_its_pool() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path());
    let executor = Command::new(env!("CARGO_BIN_EXE_belfry"))
        .env_clear()
        .args(["executor", "-N", "staging", "--name", "all", "--pool", "all", "--endpoint", &dev.endpoint])
        .stdin(Stdio::null())
        .stderr(Stdio::null())
        .spawn();
    let mut executor = KilledAtTheEnd(executor.expect("the command can be started"));
    for name in ["staging/invoice", "prod/invoice", "prod/report"] {
        dev.json(&[
            "schedule",
            "create",
            name,
            "--at",
            "2100-01-01T00:00:00Z",
            "--pool",
            "all",
            "--command",
            "true",
        ]);
        assert_eq!(dev.json(&["schedule", "trigger", name, "--wait"])["state"], "SUCCEEDED");
    }
    assert_eq!(dev.run(&["executor", "drain", "all"]).code, Some(0));
    executor.0.wait().unwrap();
}

#[belfry_limit::test]
fn the_cluster_goes_on_when_its_output_is_closed_and_its_log_is_full() {
    let folder = tempfile::tempdir().unwrap();
    // `head` passes the first line on and ends. Then the shell says so.
    let script = r#"exec "$0" -v "$@" 2>/dev/full > >(head -1; exec <&-; echo closed)"#;
    let mut shell = Command::new("bash");
    let mut dev = Dev::start_by(shell.args(["-c", script, env!("CARGO_BIN_EXE_belfry")]), folder.path());
    dev.line_with("closed");
    create_greet(&dev);
    assert_eq!(dev.json(&["schedule", "trigger", "greet", "--wait"])["state"], "SUCCEEDED");
    // It says that it drains, and then waits for this run.
    let (begun, witness) = (folder.path().join("begun"), folder.path().join("witness"));
    nix::unistd::mkfifo(&begun, nix::sys::stat::Mode::S_IRWXU).unwrap();
    let command = format!("echo > {begun:?}; sleep 0.5; echo done > {witness:?}");
    dev.json(&["schedule", "create", "last", "--at", "2100-01-01T00:00:00Z", "--command", &command]);
    dev.json(&["schedule", "trigger", "last"]);
    std::fs::read(begun).unwrap();
    assert_eq!(dev.interrupt().0.code(), Some(0));
    assert_eq!(std::fs::read_to_string(witness).unwrap(), "done\n");
}

/// A process that does not outlive its test.
struct KilledAtTheEnd(Child);

impl Drop for KilledAtTheEnd {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// An executor of the pool `kept`, with its log as JSON.
fn executor_with_log(dev: &Dev, folder: &Path) -> (KilledAtTheEnd, impl Iterator<Item = Value>) {
    let mut process = Command::new(env!("CARGO_BIN_EXE_belfry"))
        .env_clear()
        .args(["executor", "--pool", "kept", "--log-format", "json", "--metrics", "127.0.0.1:0", "--log-dir"])
        .arg(folder)
        .args(["--endpoint", &dev.endpoint])
        .stdin(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the command can be started");
    let log = BufReader::new(process.stderr.take().expect("stderr is piped")).lines();
    let lines = log.map(|line| line.expect("its log is UTF-8"));
    (KilledAtTheEnd(process), lines.map(|line| serde_json::from_str(&line).expect("each line is JSON")))
}

fn get(address: &str, path: &str) -> String {
    let mut stream = std::net::TcpStream::connect(address).expect("it listens");
    write!(stream, "GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n").expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("it answers");
    answer
}

#[belfry_limit::test]
fn an_executor_keeps_whole_outputs_and_answers_probes() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(&folder.path().join("data"));
    let outputs = folder.path().join("outputs");
    let (_executor, mut log) = executor_with_log(&dev, &outputs);
    let mut line_with =
        |message: &str| log.find(|line| line["fields"]["message"] == message).expect("it goes on");
    let address = line_with("serving probes and metrics")["fields"]["address"].as_str().unwrap().to_owned();
    assert!(get(&address, "/healthz").starts_with("HTTP/1.0 200 OK"));

    let create = |name, words: &[&str]| {
        let create = ["schedule", "create", name, "--at", "2100-01-01T00:00:00Z", "--pool", "kept"];
        dev.json(&[&create[..], words].concat());
        let ended = dev.run(&["schedule", "trigger", name, "--wait", "-o", "json"]);
        serde_json::from_str::<Value>(&ended.stdout).expect("the document is JSON")
    };
    let run = create("loud", &["--attempt-timeout", "60s", "--command", "seq 100000"]);
    assert_eq!(run["state"], "SUCCEEDED", "{run}");
    let path = run["output_file"]["path"].as_str().unwrap_or_else(|| panic!("no file: {run}"));
    assert!(Path::new(path).starts_with(outputs.canonicalize().unwrap().join("default/loud")), "{path}");
    let whole: String = (1..=100_000).map(|n| format!("{n}\n")).collect();
    assert!(std::fs::read_to_string(path).unwrap() == whole, "all of the output is there");
    let name = run["name"].as_str().unwrap();
    let shown = dev.run(&["run", "get", name]).stdout;
    assert!(shown.contains("Whole output") && shown.contains(path), "{shown}");
    assert!(dev.run(&["run", "logs", name]).stderr.contains(path));

    assert!(get(&address, "/readyz").ends_with("\r\n\r\nready\n"));
    let metrics = get(&address, "/metrics");
    for line in [
        "belfry_executor_runs_total{handler=\"command\",result=\"SUCCEEDED\"} 1\n",
        "belfry_executor_runs_total{handler=\"http\",result=\"FAILED\"} 0\n",
        "belfry_executor_connected 1\n",
        "belfry_executor_log_missing_bytes_total 0\n",
    ] {
        assert!(metrics.contains(line), "{line}{metrics}");
    }

    let run = create("slow", &["--attempt-timeout", "1s", "--command", "exec sleep 60"]);
    assert_eq!(run["state"], "TIMED_OUT", "{run}");
    let span = &line_with("the attempt timeout passed")["span"];
    assert_eq!(
        (&span["run"], &span["schedule"], &span["attempt"]),
        (&run["name"], &"default/slow".into(), &1.into())
    );
}

/// Checks a payload that the node refuses, and one that is too large to be sent.
fn check_oversized(dev: &Dev, folder: &Path) {
    for (size, line) in [
        (300_000, "error: schedule.target.handler.payload: has 300000 bytes: at most "),
        (20_000_000, "error: "),
    ] {
        let file = folder.join("big");
        std::fs::write(&file, vec![b'x'; size]).expect("the folder takes files");
        let payload = format!("@{}", file.display());
        let words = ["schedule", "create", "x", "--every", "1h", "--handler", "h", "--payload", &payload];
        dev.check_refused(2, line, &words);
    }
}

#[belfry_limit::test]
fn remedies_given_twice_do_each_period_once() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(&folder.path().join("data"));
    let (mended, witness) = (folder.path().join("mended"), folder.path().join("witness"));
    let command = format!("test -e {mended:?} && echo $BELFRY_NOMINAL_TIME >> {witness:?}");
    let create = ["schedule", "create", "pay", "--cron", "0 0 1 1 *", "--label", "team=a", "--owes", "each"];
    dev.json(&[&create[..], &["--command", &command]].concat());
    let backfill = ["backfill", "create", "pay", "--from", "2020-01-01T00:00", "--to", "2023-01-01T00:00"];
    let backfill = [&backfill[..], &["--reason", "history", "--wait"]].concat();
    assert_eq!(dev.run(&backfill).code, Some(8));
    assert_eq!(dev.json(&["schedule", "coverage", "pay"])["owed_count"], 3);
    assert_eq!(dev.run(&["report", "pay"]).code, Some(1));
    assert!(dev.run(&["schedule", "delete", "pay"]).stderr.contains("owes 3 period(s)"));

    std::fs::write(&mended, "").unwrap();
    let dismissed =
        dev.json(&["schedule", "dismiss", "pay", "--to", "2021-01-01T00:00", "--reason", "paid by hand"]);
    assert_eq!((&dismissed["dismissed_count"], &dismissed["owed_count"]), (&1.into(), &2.into()));
    let repeat = ["run", "repeat", "-l", "team=a", "--since", "20000d", "--reason", "mended", "--yes"];
    assert!(dev.run(&repeat).stderr.contains("repeated 2 of 2"));
    assert!(dev.run(&repeat).stderr.contains("nothing to repeat"));
    assert_eq!(dev.run(&[&backfill[..], &["--failed"]].concat()).code, Some(0));
    // A trigger waits behind the repeats.
    dev.json(&["schedule", "trigger", "pay", "--wait"]);
    let worked = std::fs::read_to_string(&witness).unwrap();
    assert_eq!(worked.lines().count(), 3, "{worked}");
    assert!(worked.starts_with("2021-01-01T00:00:00Z\n2022-01-01T00:00:00Z\n"), "{worked}");
    assert_eq!(dev.run(&["report", "pay"]).code, Some(0));
    let failed = dev.run(&["run", "list", "pay", "--state", "failed", "--limit", "1", "-o", "name"]).stdout;
    let stale = dev.run(&["run", "repeat", failed.trim(), "--unless-done", "--reason", "an old step"]);
    assert!(stale.code == Some(1) && stale.stderr.contains("has done this work already"), "{}", stale.stderr);
}

#[belfry_limit::test]
fn a_repeat_by_labels_leaves_out_killed_work_and_says_so() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(&folder.path().join("data"));
    let witness = folder.path().join("witness");
    let command = format!("echo $BELFRY_NOMINAL_TIME >> {witness:?}; kill -9 $$");
    let create = ["schedule", "create", "pay", "--cron", "0 0 1 1 *", "--label", "team=a"];
    dev.json(&[&create[..], &["--command", &command]].concat());
    let backfill = ["backfill", "create", "pay", "--from", "2020-01-01T00:00", "--to", "2021-01-01T00:00"];
    assert_eq!(dev.run(&[&backfill[..], &["--reason", "history", "--wait"]].concat()).code, Some(8));

    let said =
        dev.run(&["run", "repeat", "-l", "team=a", "--since", "20000d", "--reason", "mended", "--yes"]);
    assert!(said.stderr.contains("left out 1, because the work may be done"), "{}", said.stderr);
    // A trigger waits behind any repeat.
    dev.run(&["schedule", "trigger", "pay", "--extra", "--wait"]);
    assert_eq!(std::fs::read_to_string(&witness).unwrap().matches("2020-01-01").count(), 1);
}

#[belfry_limit::test]
fn a_trigger_repairs_a_failure_and_says_so() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(&folder.path().join("data"));
    let (mended, witness) = (folder.path().join("mended"), folder.path().join("witness"));
    let command = format!("test -e {mended:?} && echo $BELFRY_NOMINAL_TIME >> {witness:?}");
    dev.json(&["schedule", "create", "pay", "--cron", "0 0 1 1 *", "--owes", "each", "--command", &command]);
    let backfill = ["backfill", "create", "pay", "--from", "2020-01-01T00:00", "--to", "2021-01-01T00:00"];
    assert_eq!(dev.run(&[&backfill[..], &["--reason", "history", "--wait"]].concat()).code, Some(8));
    std::fs::write(&mended, "").unwrap();

    assert_eq!(dev.run(&["schedule", "trigger", "pay", "--extra", "--wait"]).code, Some(0));
    assert_eq!(dev.run(&["report", "pay"]).code, Some(1), "an extra run clears no failure");
    let said = dev.run(&["schedule", "trigger", "pay", "--wait"]).stderr;
    assert!(said.contains("pay owes its period of 2020-01-01T00:00:00Z"), "{said}");
    assert_eq!(dev.run(&["report", "pay"]).code, Some(0));
    let worked = std::fs::read_to_string(&witness).unwrap();
    assert_eq!(worked.lines().skip(1).collect::<Vec<_>>(), ["2020-01-01T00:00:00Z"]);
}

#[belfry_limit::test]
fn the_resume_of_a_team_leaves_the_hold_of_a_colleague() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path());
    for name in ["dunning", "letters"] {
        dev.json(&[
            "schedule",
            "create",
            name,
            "--cron",
            "@yearly",
            "--label",
            "team=b",
            "--command",
            "true",
        ]);
    }
    dev.json(&["schedule", "pause", "dunning", "--reason", "legal hold"]);
    let paused = dev.run(&["schedule", "pause", "-l", "team=b", "--reason", "upgrade", "--yes"]);
    assert!(paused.stderr.contains("dunning is also paused by"), "{}", paused.stderr);
    let resumed = dev.run(&["schedule", "resume", "-l", "team=b", "--missed", "coalesce", "--yes"]);
    assert!(
        resumed.code == Some(0) && resumed.stderr.contains("dunning stays paused by"),
        "{}",
        resumed.stderr
    );
    let state = |name| dev.json(&["schedule", "get", name])["state"].clone();
    assert_eq!([state("dunning"), state("letters")], ["PAUSED", "ACTIVE"]);
    assert!(dev.run(&["schedule", "resume", "dunning"]).stderr.contains("legal hold"));
    assert_eq!(state("dunning"), "ACTIVE");
}

#[belfry_limit::test]
fn a_person_is_asked_before_work_is_redone_and_a_script_is_told() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path());
    dev.json(&["schedule", "create", "pay", "--cron", "0 0 1 1 *", "--command", "true"]);
    let backfill = ["backfill", "create", "pay", "--from", "2020-01-01T00:00", "--to", "2021-01-01T00:00"];
    let backfill = [&backfill[..], &["--reason", "history", "--reprocess"]].concat();
    let at_terminal = |answer: &str, line: &str| {
        let terminal = nix::pty::openpty(None, None).unwrap();
        nix::unistd::write(&terminal.master, answer.as_bytes()).unwrap();
        let side = || terminal.slave.try_clone().unwrap();
        // The shell leads the foreground job of this terminal, and `exec` passes that on.
        let mut shell = Command::new("setsid");
        shell.args(["--ctty", "--wait", "/bin/sh", "-c", line, "sh", env!("CARGO_BIN_EXE_belfry")]);
        shell.env_clear().env("BELFRY_ENDPOINT", &dev.endpoint).env("BELFRY_TIMEOUT", "60s");
        shell.args(&backfill).arg("--wait").stdin(side()).stdout(side()).stderr(side());
        shell.status().unwrap().code()
    };
    let typed = r#"exec "$@""#;
    assert_eq!(at_terminal("n\n", typed), Some(0), "the first run redoes nothing");
    assert_eq!(at_terminal("n\n", typed), Some(1));
    assert_eq!(at_terminal("y\n", typed), Some(0));
    for unasked in [r#"exec "$@" --yes"#, r#"export BELFRY_YES=1; exec "$@""#, r#""$@"; exit $?"#] {
        assert_eq!(at_terminal("n\n", unasked), Some(0), "{unasked}");
    }
    assert_eq!(dev.run(&["run", "list", "pay", "-o", "name"]).stdout.lines().count(), 5);

    let script = dev.run(&[&backfill[..], &["-o", "json"]].concat());
    let told = "Starts 1 run for work that may already be done: pay (2020-01-01T00:00:00Z).\n";
    assert!(script.code == Some(0) && script.stderr.starts_with(told), "{}", script.stderr);
    assert!(!script.stdout.contains("consequences"), "{}", script.stdout);
}

#[belfry_limit::test]
fn a_repair_asks_about_a_killed_attempt_and_pays_only_if_the_person_says_so() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path());
    for (name, answers, payments) in
        [("done", "done\ny\n", 1), ("run", "run\ny\n", 2), ("leave", "leave\n", 1)]
    {
        let paid = folder.path().join(name);
        let pay = format!("echo >> {0}; test $(wc -l < {0}) -gt 1 || kill $$", paid.display());
        dev.json(&[
            "schedule",
            "create",
            name,
            "--every=1s",
            "--max-runs=1",
            "--owes=each",
            "--command",
            &pay,
        ]);
        while dev.run(&["run", "list", name, "--state", "failed", "-o", "name"]).stdout.is_empty() {}

        let terminal = nix::pty::openpty(None, None).unwrap();
        nix::unistd::write(&terminal.master, answers.as_bytes()).unwrap();
        let side = || terminal.slave.try_clone().unwrap();
        let mut repair = Command::new("setsid");
        repair.args([
            "--ctty",
            "--wait",
            env!("CARGO_BIN_EXE_belfry"),
            "repair",
            name,
            "--reason=looked",
            "--wait",
        ]);
        repair.env_clear().env("BELFRY_ENDPOINT", &dev.endpoint).env("BELFRY_TIMEOUT", "60s");
        repair.stdin(side()).stdout(side()).stderr(side()).status().unwrap();

        assert_eq!(std::fs::read_to_string(paid).unwrap().lines().count(), payments, "{name}");
        assert_eq!(dev.run(&["report"]).code, Some((name == "leave").into()), "{name}");
    }
}

#[belfry_limit::test]
fn a_resume_makes_up_for_the_instants_that_pass_during_its_question() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path());
    dev.json(&["schedule", "create", "pay", "--every", "1s", "--owes", "each", "--command", "true"]);
    dev.json(&["schedule", "pause", "pay", "--reason", "the bank is closed"]);
    let skipped =
        || dev.run(&["run", "list", "pay", "--state", "skipped", "-o", "name"]).stdout.lines().count();
    while skipped() == 0 {}

    let terminal = nix::pty::openpty(None, None).unwrap();
    let side = || terminal.slave.try_clone().unwrap();
    let mut resume = Command::new("setsid");
    resume.args(["--ctty", "--wait", env!("CARGO_BIN_EXE_belfry"), "schedule", "resume", "pay"]);
    resume
        .arg("--missed=skip")
        .env_clear()
        .env("BELFRY_ENDPOINT", &dev.endpoint)
        .env("BELFRY_TIMEOUT", "60s");
    let mut child = resume.stdin(side()).stdout(side()).stderr(side()).spawn().unwrap();
    let mut screen = BufReader::new(std::fs::File::from(terminal.master));
    screen.read_until(b'?', &mut Vec::new()).unwrap();
    let asked_about = skipped();
    while skipped() == asked_about {}
    screen.get_mut().write_all(b"y\n").unwrap();

    let lines: Vec<_> =
        screen.by_ref().lines().map(Result::unwrap).take_while(|line| !line.contains("NEXT")).collect();
    assert!(child.wait().unwrap().success());
    let printed = lines.join(" ").split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(printed.contains(&format!("{} periods of its pause stay", skipped())), "{printed}");
}
