//! Everyday tasks, as a person types them. Files that the jobs write are the judges.

use std::fs;
use std::process::Command;

use super::{Dev, Ended};

fn words(dev: &Dev, line: &str) -> Ended {
    dev.run(&line.split(' ').collect::<Vec<_>>())
}

fn succeed(dev: &Dev, line: &str) -> Ended {
    let ended = words(dev, line);
    assert_eq!(ended.code, Some(0), "{line}: {}", ended.stderr);
    ended
}

#[belfry_limit::test]
fn the_first_minute_is_calm_and_as_the_readme_shows_it() {
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("log");
    let mut belfry = Command::new(env!("CARGO_BIN_EXE_belfry"));
    let mut dev = Dev::start_with(belfry.stderr(fs::File::create(&log).unwrap()), "--demo", folder.path());
    assert!(dev.line_with("").contains("dashboard  http://"));
    dev.line_with("Ctrl-C stops");
    // The last problem begins with the next half minute.
    let mut report = String::new();
    while !report.starts_with("5 problems need you.\n") {
        std::thread::sleep(std::time::Duration::from_millis(500));
        report = dev.at_terminal("report", 100);
    }
    assert!(report.lines().count() <= 25, "{report}");
    let why = dev.at_terminal("why billing/invoice-mail", 100);
    assert!(why.lines().count() <= 15 && why.contains("\n\n  cannot send mail: the variable"), "{why}");
    for name in ["fin/post", "data/load-orders", "billing/payout", "shop/orders-to-erp"] {
        let why = dev.at_terminal(&format!("why {name}"), 100);
        assert!(why.lines().count() <= 15, "{why}");
    }

    // Checks HEALTH-1.
    let list = dev.at_terminal("schedule list -N -", 120);
    for (name, state) in
        [("shop/orders-to-erp", "No executor"), ("billing/payout", "Unknown"), ("fin/post", "1 owed")]
    {
        for screen in [&list, &report] {
            assert!(
                screen.lines().any(|row| row.starts_with(name) && row.contains(state)),
                "{name}: {screen}"
            );
        }
    }
    assert!(dev.at_terminal("schedule list", 100).contains("Other namespaces have 14 schedules"));

    let readme = include_str!("../../../../README.md");
    let (line, shown) = readme
        .split("```")
        .nth(1)
        .unwrap()
        .trim_start_matches("console\n$ belfry ")
        .split_once('\n')
        .unwrap();
    let without_times = |text: &str| -> Vec<String> {
        let lines = text.lines().filter(|line| !line.contains("running or waiting"));
        let is_time = |word: &&str| word.ends_with(":00") || *word == "yesterday";
        lines
            .map(|line| line.split_whitespace().filter(|word| !is_time(word)).collect::<Vec<_>>().join(" "))
            .collect()
    };
    assert_eq!(without_times(&dev.at_terminal(line, 100)), without_times(shown));
    assert_eq!(fs::read_to_string(log).unwrap(), "");
}

/// Checks ENTRY-1.
#[belfry_limit::test]
fn an_edit_keeps_the_other_variables_unless_the_person_drops_them() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path());
    dev.json(&[
        "schedule",
        "create",
        "purge",
        "--by-hand",
        "--env=A=1",
        "--command",
        "echo \"seen $A$B$C$D\"",
    ]);
    let seen = || dev.at_terminal("schedule trigger purge --wait", 80);
    for (flags, expected) in [("B=2", "12"), ("B=3 --env C=4", "134"), ("A-", "34"), ("none --env D=5", "5")]
    {
        succeed(&dev, &format!("schedule set purge --env {flags}"));
        assert!(seen().contains(&format!("seen {expected}\nSucceeded in ")), "{flags}: {}", seen());
    }

    for (set, flag, old, new) in [
        ("namespace set shop", "--pools", "erp", "gpu"),
        ("calendar set closed", "--day", "2099-01-01", "2099-01-02"),
        ("channel set ops --webhook http://127.0.0.1:9", "--every-run", "failed", "output"),
    ] {
        let after = |value: &str| {
            let shown = succeed(&dev, &format!("{set} {flag} {value} -o json")).stdout.to_lowercase();
            [old, new].map(|entry| shown.contains(&format!("\"{entry}\"")))
        };
        assert_eq!(
            [after(old), after(new), after(&format!("{old}-"))],
            [[true, false], [true, true], [false, true]]
        );
    }
}

/// Checks TYPED-1.
#[belfry_limit::test]
fn a_typed_time_is_in_the_zone_that_the_schedules_share() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path());
    for (name, zone, team) in [("a", "Asia/Tokyo", "x"), ("b", "Asia/Tokyo", "x"), ("c", "UTC", "y")] {
        succeed(
            &dev,
            &format!("schedule create {name} --cron @yearly --tz {zone} --label team={team} --command true"),
        );
    }
    let pause = "schedule pause --reason r --yes --dry-run -o json --until 2099-01-01T09:00";
    for (selection, until) in
        [("a", "00:00"), ("a b", "00:00"), ("-l team=x", "00:00"), ("c", "09:00"), ("a c --tz CET", "08:00")]
    {
        let paused = succeed(&dev, &format!("{pause} {selection}")).stdout;
        assert!(paused.contains(&format!("2099-01-01T{until}:00Z")), "{selection}: {paused}");
    }
    for line in [
        &format!("{pause} a c"),
        "report --from 2020-01-01T09:00",
        "run list --since yesterday",
        "simulate --outage 1h --at 09:00",
    ] {
        let refused = dev.run(&line.split(' ').collect::<Vec<_>>());
        assert!(refused.code == Some(2) && refused.stderr.contains("add --tz"), "{line}: {}", refused.stderr);
    }
    succeed(&dev, "run list --from 2020-01-01T09:00:00Z");
}

#[belfry_limit::test]
fn a_setting_that_cannot_work_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path());
    succeed(&dev, "schedule create a --cron @yearly --attempt-timeout 1h --command true");
    succeed(&dev, "channel set ops --webhook http://127.0.0.1:9 --remind 1h");
    succeed(&dev, "schedule create b --by-hand --url http://127.0.0.1:9 --success-code 200 --warn-after 30m");
    succeed(&dev, "namespace set shop --pools erp");
    for (line, words) in [
        ("schedule set a --warn-after 2h", "after the attempt is killed"),
        ("schedule set b --attempt-timeout 10m", "after the attempt is killed"),
        ("schedule set b --success-code 200-", "allows 200 to 299"),
        ("namespace set shop --pools erp-", "allows the pool default"),
        ("schedule set a --at 2099-01-01T09:00", "would end the recurrence"),
        ("schedule set a --env export\tA=1", "has white space"),
        ("schedule set a --timeout 4h --priority 1", "--attempt-timeout"),
        ("schedule pause -l team=typo --reason r --yes", "has the labels team=typo"),
        ("channel set pager --alertmanager http://127.0.0.1:9 --remind 1h", "repeat_interval"),
        ("channel set ops --slack http://127.0.0.1:9", "one receiver"),
    ] {
        let refused = dev.run(&line.split(' ').collect::<Vec<_>>());
        assert!(refused.code != Some(0) && refused.stderr.contains(words), "{line}: {}", refused.stderr);
    }
    assert!(succeed(&dev, "schedule get a -o json").stdout.contains(r#""generation":1"#));
    let command = succeed(&dev, "schedule set b --command true -o json").stdout;
    assert!(command.contains(r#""attempt_timeout":"30d""#), "{command}");
}

#[belfry_limit::test]
fn health_follows_the_next_run_whoever_holds_the_pause() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path());
    for line in [
        "schedule create load --cron @yearly --command true",
        "schedule create follower --after load --command true",
        "schedule create shards --cron @yearly --each a,b --command true",
        "schedule create pooled --cron @yearly --pool erp --command true",
        "schedule create flaky --by-hand --retries 1 --retry-backoff 1h --command false",
        "schedule pause load shards@a shards@b --reason r",
        "pool pause erp --reason r",
        "schedule trigger flaky",
    ] {
        succeed(&dev, line);
    }
    let has = |name: &str, health: &str| {
        let list = succeed(&dev, "schedule list").stdout;
        list.lines().any(|line| line.starts_with(name) && line.contains(health))
    };
    assert!(["follower", "shards", "pooled"].iter().all(|name| has(name, "Paused")));
    while !has("flaky", "Retrying") {
        std::thread::sleep(std::time::Duration::from_millis(100));
    }
}

/// Checks SCOPE-1.
#[belfry_limit::test]
fn a_repair_of_a_mistyped_selection_is_no_success() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path());
    succeed(&dev, "schedule create billing/pay --by-hand --label team=fin --command false");
    succeed(&dev, "repair -N billing -l team=fin --reason back --yes --wait");
    words(&dev, "schedule trigger billing/pay --wait");
    for selection in [["-N", "biling"], ["-l", "team=finance"], ["-l", "team=fin"]] {
        dev.check_refused(
            2,
            "error: there is no schedule",
            &[&["repair", "--reason=back", "--yes"], &selection[..]].concat(),
        );
    }
    assert!(succeed(&dev, "repair --reason back --yes").stderr.contains("Others owe work"));
    assert!(succeed(&dev, "run list --state failed").stderr.contains("`belfry run list -N -`"));
    assert!(succeed(&dev, "run list -N biling").stderr.contains("no schedule of namespace biling"));
    assert!(succeed(&dev, "export").stderr.contains("`belfry export -N -`"));
    succeed(&dev, "namespace set empty --description new");
    succeed(&dev, "repair -N empty --reason back --yes");
    for refusal in ["\n", "no thanks\n"] {
        assert!(dev.typed("repair billing/pay", 100, refusal).contains("nothing was repaired"));
    }
    assert!(dev.typed("repair billing/pay", 100, "y\nit is back\n").contains("The repair has started"));
}

#[belfry_limit::test]
fn a_pause_for_maintenance_delays_all_work_and_leaves_an_earlier_pause() {
    let folder = tempfile::tempdir().unwrap();
    let (dev, witness) = (Dev::start(&folder.path().join("data")), folder.path().join("witness"));
    dev.json(&[
        "schedule",
        "create",
        "ops/work",
        "--by-hand",
        "--command",
        &format!("echo >> {}", witness.display()),
    ]);
    succeed(&dev, "schedule create copy --by-hand --pool erp --command true");
    succeed(&dev, "pool set broken --slots 1");
    succeed(&dev, "pool pause broken --reason earlier");
    let paused = succeed(&dev, "pool pause --all --reason maintenance -o name");
    assert_eq!(paused.stdout, "pools/broken\npools/default\npools/erp\n");
    assert_eq!(words(&dev, "schedule trigger ops/work --wait --wait-timeout 1s").code, Some(8));
    assert!(!witness.exists());
    assert!(dev.at_terminal("report", 100).contains("Paused pools: broken, default, erp"));
    assert!(paused.stderr.contains("`belfry pool resume --all --reason maintenance`"), "{}", paused.stderr);
    dev.check_refused(
        3,
        "error: no schedule uses the pool later",
        &["pool", "pause", "later", "--reason=disk"],
    );
    dev.check_refused(3, "error: no schedule uses the pool later", &["pool", "resume", "later"]);
    dev.check_refused(
        3,
        "error: no schedule in",
        &["run", "repeat", "-l", "team=typo", "--state=failed", "--since=1h", "--reason=x"],
    );
    succeed(&dev, "pool set later --slots 1");
    succeed(&dev, "pool pause later --reason disk");
    dev.check_refused(2, "error: say which pause ends", &["pool", "resume", "--all"]);
    let resumed = succeed(&dev, "pool resume --all --reason maintenance -o name");
    assert_eq!(succeed(&dev, "pool resume --all --reason maintenance -o name").stdout, "");
    assert_eq!(resumed.stdout, "pools/default\npools/erp\n");
    assert!(resumed.stderr.starts_with("broken stays paused"), "{}", resumed.stderr);
    succeed(&dev, "logs ops/work --follow");
    assert_eq!(fs::read_to_string(witness).unwrap(), "\n");
}

#[belfry_limit::test]
fn a_day_is_run_again_by_the_clocks_of_its_schedule() {
    let folder = tempfile::tempdir().unwrap();
    let (dev, witness) = (Dev::start(&folder.path().join("data")), folder.path().join("witness"));
    let command = format!("echo $BELFRY_NOMINAL_TIME >> {}", witness.display());
    for (name, cron) in [("nightly", "30 0 * * *"), ("twice", "30 0,12 * * *")] {
        dev.json(&["schedule", "create", name, "--cron", cron, "--tz", "Asia/Tokyo", "--command", &command]);
        succeed(&dev, &format!("schedule pause {name} --reason test"));
    }
    let done = || fs::read_to_string(&witness).unwrap();
    let made =
        succeed(&dev, "backfill create nightly --from 2026-03-01 --to 2026-03-03 --reason past -o name");
    assert!(made.stderr.contains("`2026-03-01` is read as Sun 2026-03-01 00:00:00 JST"), "{}", made.stderr);
    succeed(&dev, "schedule resume nightly");
    succeed(&dev, &format!("backfill watch {}", made.stdout.trim()));
    for refusal in ["\n", "again\nn\n"] {
        assert!(dev.typed("run repeat nightly@2026-03-02", 100, refusal).contains("error: "));
    }
    assert!(!dev.typed("run repeat nightly@2026-03-02 --yes", 100, "\n").contains("Reason,"));
    dev.check_refused(2, "error: the following required arguments", &["run", "repeat", "nightly@2026-03-02"]);
    dev.typed("run repeat --wait -- nightly@2026-03-02", 100, "--the rates were wrong\ny\n");
    assert!(succeed(&dev, "audit").stdout.contains("--the rates were wrong"));
    let past: Vec<_> = done().lines().filter(|at| at.starts_with("2026-0")).map(str::to_owned).collect();
    assert_eq!(past, ["2026-02-28T15:30:00Z", "2026-03-01T15:30:00Z", "2026-03-01T15:30:00Z"]);
    assert_eq!(
        succeed(&dev, "run list nightly --from 2026-03-01 --to 2026-03-02 -o name").stdout.lines().count(),
        1
    );

    // A whole time is in the same zone as a short one.
    let later = succeed(&dev, "run list nightly --from 2026-02-28T20:00 --to 2026-03-03 -o name").stdout;
    assert!(later.contains("20260228"), "{later}");

    for verb in ["run get", "logs"] {
        ["2026-03-01", "2026-03-01T00:30"]
            .iter()
            .for_each(|time| drop(succeed(&dev, &format!("{verb} nightly@{time}"))));
    }

    succeed(&dev, "schedule resume twice");
    succeed(&dev, "backfill create twice --from 2026-03-01 --to 2026-03-02 --reason past --wait");
    let several = words(&dev, "run repeat twice@2026-03-01 --reason again");
    assert!(several.code == Some(2) && several.stderr.contains("--reprocess"), "{}", several.stderr);
    assert!(words(&dev, "run repeat default/twice --reason again").stderr.contains("Its newest is twice/20"));
    assert!(words(&dev, "run repeat twice/2026 --reason again").stderr.contains("is not the id of a run"));
    assert_eq!(words(&dev, "run repeat nightly@2026-02-01 --reason again").code, Some(3));
}

#[belfry_limit::test]
fn an_account_says_that_it_limits_nobody_without_a_key() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path());
    succeed(&dev, "schedule create billing/pay --by-hand --command true");
    let said = dev.at_terminal("account set anna --view billing,biling", 400);
    assert!(said.contains("these rights limit nobody") && said.contains("ssh -L"), "{said}");
    assert!(said.contains("biling has no schedule") && !said.contains("billing has no"), "{said}");
    assert!(words(&dev, "account token anna").stderr.contains("--set security.key_file=cluster.key"));
}

#[belfry_limit::test]
fn a_job_goes_to_the_host_that_it_names() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(folder.path());
    let created = succeed(&dev, "schedule create where --by-hand --executor-label host=web-3 --command true");
    assert!(created.stderr.contains("has the labels host=web-3"), "{}", created.stderr);
    assert!(dev.at_terminal("schedule trigger where --dry-run", 200).contains("has the labels host=web-3"));
    let mut executor = Command::new(env!("CARGO_BIN_EXE_belfry"));
    let mut executor =
        executor.env_clear().args(["executor", "--name=web-3", "--endpoint", &dev.endpoint]).spawn().unwrap();
    let run = words(&dev, "schedule trigger where --wait --wait-timeout 60s -o json");
    executor.kill().unwrap();
    executor.wait().unwrap();
    assert!(run.stdout.contains(r#""executor_name":"web-3""#), "{}{}", run.stdout, run.stderr);
}

#[belfry_limit::test]
fn an_export_is_short_and_makes_the_same_schedules_in_another_cluster() {
    let folder = tempfile::tempdir().unwrap();
    let [one, other] = ["one", "other"].map(|name| Dev::start(&folder.path().join(name)));
    succeed(&one, "schedule create ops/tick --every 1h --overlap skip --command date");
    let tick = "---\nname: tick\nnamespace: ops\ntiming:\n  include:\n  - interval:\n      every: 1h\ntarget:\n  command:\n    shell: date\n\
                policies:\n  overlap_policy: skip\n";
    assert_eq!(succeed(&one, "export -N ops").stdout, tick);

    for name in ["open", "closed", "frozen"] {
        succeed(&one, &format!("calendar set {name} --day *-0{}-01", if name == "open" { 2 } else { 3 }));
    }
    let upstream = ["extract", "rates", "load"].map(|name| format!("{name}: --cron @yearly --handler h"));
    let by_owes =
        ["", "--misfire-window 1d", "--overlap hold-one --misfire coalesce", "--window since-success"]
            .into_iter()
            .zip(0..)
            .map(|(flags, number)| format!("each-{number}: --cron @yearly --handler h --owes each {flags}"));
    let every_field = include_str!("../../../every-field.txt").lines().filter(|line| !line.starts_with('#'));
    for line in upstream.into_iter().chain(by_owes).chain(every_field.map(str::to_owned)) {
        let screen = one.at_terminal(&format!("schedule create {}", line.replacen(": ", " ", 1)), 200);
        assert!(!screen.contains("error: "), "{line}: {screen}");
    }
    succeed(&one, "schedule pause load --reason 09:00");
    let file = folder.path().join("all.yaml");
    fs::write(&file, succeed(&one, "export -N -").stdout).unwrap();
    succeed(&one, &format!("diff -f {}", file.display()));
    succeed(&other, &format!("apply -f {}", file.display()));
    let whole = |dev: &Dev| {
        let yaml = succeed(dev, "export -N - -o yaml").stdout;
        yaml.lines()
            .filter(|line| !line.contains("pause_time") && !line.contains("actor"))
            .collect::<Vec<_>>()
            .join("\n")
    };
    assert_eq!(whole(&other), whole(&one));
}
