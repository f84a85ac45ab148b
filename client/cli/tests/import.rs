//! Tests of `belfry import`: its messages about awkward input, and the effect of repeated imports.
//!
//! `BLESS=1` writes the expected texts anew; then read the difference.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::stand_in::{self, StandIn};

/// The start of all comparisons, so that both clock changes of the year lie within them.
const FROM: [&str; 2] = ["--from", "2026-11-25T12:00:00Z"];

struct Ended {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

fn data(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/import").join(name)
}

fn import(node: Option<&StandIn>, source: &str, file: &str, flags: &[&str]) -> Ended {
    let mut command = Command::new(env!("CARGO_BIN_EXE_belfry"));
    command.env_clear().env("USER", "anna").stdin(Stdio::null());
    command.args(["import", source]).arg(data(file)).args(flags).args(FROM);
    if let Some(node) = node {
        command.args(["--endpoint", &node.address()]);
    }
    let output = command.output().expect("the command can be started");
    let text = |bytes| String::from_utf8(bytes).expect("output is UTF-8");
    Ended { code: output.status.code(), stdout: text(output.stdout), stderr: text(output.stderr) }
}

/// Compares the output of a dry run with `{expected}.expected`.
fn check(source: &str, file: &str, flags: &[&str], expected: &str) {
    let Ended { code, stdout, stderr } = import(None, source, file, flags);
    let said = format!("{stdout}---\n{stderr}---\nexit {}\n", code.expect("it was not killed"));
    let path = data(&format!("{expected}.expected"));
    if std::env::var_os("BLESS").is_some() {
        std::fs::write(&path, &said).expect("the expected text can be written");
    }
    let expected = std::fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(said, expected, "{}", path.display());
}

#[belfry_limit::test]
fn cron_d_is_reported() {
    check("crontab", "cron.d", &["--tz", "Europe/Berlin"], "cron.d");
    check("crontab", "cron.d/shop", &["--system", "--only", "dump"], "cron.d-without-a-zone");
}

#[belfry_limit::test]
fn cron_jobs_are_reported() {
    check("kubernetes", "cronjobs.yaml", &[], "cronjobs-as-jobs");
    check(
        "kubernetes",
        "cronjobs.yaml",
        &["--target", "command", "--assume-tz", "UTC"],
        "cronjobs-as-commands",
    );
    check("kubernetes", "cronjobs.yaml", &["--target", "handler=kubernetes-job"], "cronjobs-by-a-handler");
}

#[belfry_limit::test]
fn timers_are_reported() {
    check("systemd", "timers.txt", &["--tz", "Europe/Berlin", "--instance", "dump@15-main"], "timers");
}

#[belfry_limit::test]
fn dkron_is_reported() {
    check("dkron", "dkron.json", &[], "dkron");
    check(
        "dkron",
        "dkron.json",
        &["--assume-tz", "Europe/Berlin", "--only", "hook", "-o", "yaml"],
        "dkron-hook",
    );
}

/// The results of the schedules in a JSON document, in its order.
fn results(ended: &Ended) -> Vec<String> {
    let parts = ended.stdout.split("\"channels\":").next().unwrap_or_default().split("\"result\":\"").skip(1);
    parts.map(|part| part.split('"').next().unwrap_or_default().to_owned()).collect()
}

#[belfry_limit::test]
fn a_repeated_import_changes_nothing() {
    for (source, file, flags, count) in [
        ("crontab", "cron.d", &["--tz", "Europe/Berlin"][..], 6),
        ("systemd", "timers.txt", &[], 5),
        ("kubernetes", "cronjobs.yaml", &["--target", "command"], 4),
        ("kubernetes", "cronjobs.yaml", &["--target", "handler=k"], 5),
        ("kubernetes", "cronjobs.yaml", &[], 5),
        ("dkron", "dkron.json", &["--target", "handler=k"], 9),
    ] {
        let node = StandIn::start();
        let flags = [flags, &["--apply", "--accept-changes", "-o", "json"]].concat();
        let first = import(Some(&node), source, file, &flags);
        assert_eq!(results(&first), vec!["created"; count], "{source}: {}", first.stderr);
        // An entry that cannot be imported is a failure each time.
        assert_eq!(first.code, Some(1), "{source}: {}", first.stderr);
        assert_eq!(
            first.stderr.contains("no mail is sent: the nodes have no mail server"),
            source == "crontab"
        );
        let calls = node.calls();
        assert_eq!(calls.len(), count);
        let second = import(Some(&node), source, file, &flags);
        assert_eq!(results(&second), vec!["unchanged"; count], "{source}: {}", second.stderr);
        assert_eq!(node.calls(), calls, "{source}");
    }
}

#[belfry_limit::test]
fn a_plain_import_takes_the_yes_of_a_script() {
    let ended = import_bytes(None, "crontab", "tab", b"0 3 * * * /bin/dump\n", &["--tz", "UTC", "--yes"]);
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
}

#[belfry_limit::test]
fn a_later_import_moves_to_its_pool_only_with_overwrite() {
    let node = StandIn::start();
    let again = |more: &[&str]| {
        let flags = [&["--apply", "--tz", "UTC", "-o", "json"], more].concat();
        import_bytes(Some(&node), "crontab", "tab", b"0 3 * * * /bin/dump\n", &flags)
    };
    assert_eq!(results(&again(&[])), ["created"]);
    let kept = again(&["--pool", "web-1", "--update"]);
    assert_eq!((results(&kept), kept.code), (vec!["unchanged".to_owned()], Some(0)));
    assert!(kept.stdout.contains("--overwrite moves it to web-1"), "{}", kept.stdout);
    assert_eq!(results(&again(&["--pool", "web-1", "--overwrite"])), ["updated"]);
    assert_eq!(results(&again(&["--overwrite"])), ["unchanged"]);
    assert_eq!(results(&again(&["--pool", "web-1"])), ["unchanged"]);
}

#[belfry_limit::test]
fn another_meaning_is_created_only_when_it_is_accepted() {
    let node = StandIn::start();
    let flags = ["--target", "handler=k", "--apply", "-o", "json"];
    let ended = import(Some(&node), "kubernetes", "cronjobs.yaml", &flags);
    assert_eq!(results(&ended), ["left_out", "left_out", "created", "created", "created"]);
    assert_eq!(node.calls(), ["create heartbeat", "create tokyo", "create sidecar"]);
}

#[belfry_limit::test]
fn a_dependent_job_is_created_after_its_parent_or_not_at_all() {
    let job = |name: &str, more: &str| {
        let rest = r#""tags": {"role": "db:1"}, "executor": "shell", "executor_config": {"command": "a"}"#;
        format!(r#"{{"name": "{name}", {more}, {rest}}}"#)
    };
    let jobs = job("c", r#""parent_job": "b""#)
        + &job("b", r#""parent_job": "a""#)
        + &job("a", r#""schedule": "@daily""#);
    let node = StandIn::start();
    // Without a zone, the meaning of the first job changes.
    let ended = import_bytes(Some(&node), "dkron", "a", jobs.as_bytes(), &["--apply", "-o", "json"]);
    assert_eq!(results(&ended), ["left_out"; 3], "{}", ended.stderr);
    let ended = import_bytes(Some(&node), "dkron", "a", jobs.as_bytes(), &["--apply", "--tz", "UTC"]);
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    assert_eq!(node.calls(), ["create a", "create b", "create c"]);
}

#[belfry_limit::test]
fn clean_input_exits_with_0() {
    let ended = import(None, "crontab", "cron.d/rotate", &["--tz", "Europe/Berlin"]);
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    assert!(
        ended.stderr.contains("2 schedules: 2 same, 0 with changed meaning, 0 not imported\n"),
        "{}",
        ended.stderr
    );
    let ended = import(None, "dkron", "dkron.json", &["--only", "campaign", "-o", "name"]);
    assert_eq!(
        (ended.code, ended.stdout.as_str()),
        (Some(0), "namespaces/default/schedules/campaign\n"),
        "{}",
        ended.stderr
    );
}

/// Imports a file with this name and these bytes.
fn import_bytes(node: Option<&StandIn>, source: &str, name: &str, bytes: &[u8], flags: &[&str]) -> Ended {
    let folder = tempfile::tempdir().expect("a folder can be made");
    let file = folder.path().join(name);
    std::fs::create_dir_all(file.parent().expect("it is in the folder")).expect("a folder can be made");
    std::fs::write(&file, bytes).expect("the file can be written");
    import(node, source, &file.display().to_string(), flags)
}

/// IDENTITY-2: lines that differ in their settings alone are different entries.
#[belfry_limit::test]
fn entries_that_differ_in_their_settings_keep_their_schedules() {
    let node = StandIn::start();
    let import = |sites: &[&str]| {
        let lines: String = sites.iter().map(|site| format!("SITE={site}\n0 3 * * * /opt/run\n")).collect();
        let flags = ["--tz", "UTC", "--apply", "--update", "-o", "json"];
        import_bytes(Some(&node), "crontab", "crontab", lines.as_bytes(), &flags)
    };
    let sites = || {
        let json = stand_in::ok(&node, &["schedule", "list", "-o", "json"]);
        let sites = json.split("\"SITE\":\"").skip(1);
        sites.map(|site| site.split('"').next().unwrap_or_default().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(results(&import(&["a", "b"])), ["created"; 2]);
    let resume_all = || {
        for name in stand_in::ok(&node, &["schedule", "list", "-o", "name"]).lines() {
            stand_in::ok(&node, &["schedule", "resume", name]);
        }
    };
    resume_all();
    assert_eq!(sites(), ["a", "b"]);
    // Belfry took over line a, so it is gone from the crontab.
    let second = import(&["b"]);
    assert_eq!((results(&second), sites()), (vec!["unchanged".to_owned()], vec!["a".into(), "b".into()]));
    // A new line stands before the others.
    let third = import(&["c", "a", "b"]);
    assert_eq!(results(&third), ["created", "unchanged", "unchanged"], "{}", third.stderr);
    assert_eq!(sites(), ["a", "b", "c"]);
    // Belfry took over lines a and b, and line d replaces c.
    let other = import(&["d"]);
    assert_eq!(results(&other), ["updated"], "c is not in use: {}", other.stderr);
    assert_eq!(sites(), ["a", "b", "d"]);
    resume_all();
    let another = import(&["e"]);
    assert_eq!(results(&another), ["created"], "{}", another.stderr);
    assert!(another.stderr.contains("before you resume this one"), "{}", another.stderr);
}

/// The procedure of docs/cron.md: take an entry out of the crontab, resume its schedule, and go on with the
/// next one.
#[belfry_limit::test]
fn entries_keep_their_schedules_while_others_are_taken_over() {
    let node = StandIn::start();
    let lines = [
        "10 1 * * * /opt/sync.sh /srv/a\n",
        "20 2 * * * /opt/sync.sh /srv/b\n",
        "30 3 * * * /opt/sync.sh /srv/c\n",
    ];
    let import = |lines: &[&str]| {
        let flags = ["--tz", "UTC", "--apply", "--update", "-o", "json"];
        import_bytes(Some(&node), "crontab", "crontab", lines.concat().as_bytes(), &flags)
    };
    assert_eq!(results(&import(&lines)), ["created"; 3]);
    for left in 1..lines.len() {
        let name = ["sync-srv-a", "sync-srv-b"][left - 1];
        stand_in::ok(&node, &["schedule", "resume", name]);
        let calls = node.calls();
        let again = import(&lines[left..]);
        assert_eq!(results(&again), vec!["unchanged"; lines.len() - left], "{}", again.stderr);
        assert_eq!(node.calls(), calls);
    }
    // A new line of the same program does not take over a schedule in use.
    let new = import(&["0 5 * * * /opt/sync.sh /srv/d\n"]);
    assert_eq!(results(&new), ["created"], "{}", new.stderr);
    assert_eq!(node.calls().last().map(String::as_str), Some("create sync"));
    stand_in::ok(&node, &["schedule", "resume", "sync"]);
    let other = import(&["0 6 * * * /opt/sync.sh /srv/e\n"]);
    assert_eq!(results(&other), ["created"], "{}", other.stderr);
    assert!(
        other.stderr.contains("sync runs `/opt/sync.sh /srv/d`: this line gets a schedule of its own"),
        "{}",
        other.stderr
    );
}

#[belfry_limit::test]
fn what_has_nothing_to_import_fails() {
    for (source, name, text, expected) in [
        ("crontab", "crontab", "", "nothing to import: the input has no crontab entries"),
        ("crontab", "crontab", "# only words\nA=b\n", "nothing to import"),
        ("kubernetes", "a.yaml", "", "nothing to import: the input has no CronJob"),
        (
            "kubernetes",
            "a.yaml",
            "NAMESPACE   NAME   SCHEDULE\nshop   tidy   15 3 * * *\n",
            "`kubectl get cronjobs -A -o yaml`",
        ),
        ("dkron", "jobs.json", "[]", "nothing to import: the input has no job"),
    ] {
        let ended = import_bytes(None, source, name, text.as_bytes(), &[]);
        assert_eq!((ended.code, ended.stdout.as_str()), (Some(2), ""), "{source} {text}: {}", ended.stderr);
        assert!(ended.stderr.contains(expected), "{source} {text}: {}", ended.stderr);
    }
}

#[belfry_limit::test]
fn crontabs_of_another_kind_are_refused_whole() {
    for (name, text, expected) in [
        (
            "web1",
            "17 * * * * cd / && x\n5 3 * * * www-data php /a.php\n",
            "line 2 has a user before the command",
        ),
        ("web1", "7 25 cron.weekly nice run-parts /etc/cron.weekly\n", "line 1 is an anacrontab entry"),
        ("cron.d/a", "START_HOURS_RANGE=3-22\n", "line 1 is an anacrontab entry"),
        (
            "cron/crontabs/web1",
            "0 3 * * * root /a\n0 4 * * * anna /b\n",
            "line 1 has a user before the command",
        ),
        ("crontabs/web1", "0 3 * * * /a\n", "--per-user reads it as that of the user web1"),
    ] {
        let ended = import_bytes(None, "crontab", name, text.as_bytes(), &["--tz", "UTC"]);
        assert_eq!((ended.code, ended.stdout.as_str()), (Some(2), ""), "{text}: {}", ended.stderr);
        assert!(ended.stderr.contains(expected), "{text}: {}", ended.stderr);
    }
}

#[belfry_limit::test]
fn folders_of_crontabs_are_told_apart() {
    let folder = tempfile::tempdir().expect("a folder can be made");
    let write = |name: &str, text: &str| {
        let file = folder.path().join(name);
        std::fs::create_dir_all(file.parent().expect("it is in a folder")).expect("a folder can be made");
        std::fs::write(file, text).expect("the file can be written");
    };
    write("cron/crontabs/anna", "0 3 * * * python3 /srv/anna/report.py\n");
    write("crontabs/web1", "0 3 * * * python3 /srv/anna/report.py\n");
    write("copy/anna", "0 3 * * * python3 /srv/anna/report.py\n");
    write("cron/backup", "0 3 * * * root /bin/backup\n");
    let import = |name: &str, flags: &[&str]| {
        let flags = [&["--tz", "UTC", "-o", "name"], flags].concat();
        import(None, "crontab", &folder.path().join(name).display().to_string(), &flags)
    };
    for (name, flags, runs) in [
        ("cron/crontabs", &[][..], "runs as anna"),
        ("copy", &["--per-user"], "runs as anna"),
        ("cron", &[], "runs as root"),
    ] {
        let ended = import(name, flags);
        assert_eq!(ended.code, Some(0), "{name}: {}", ended.stderr);
        assert!(ended.stderr.contains(runs), "{name}: {}", ended.stderr);
    }
    // The files of such a folder may have the names of machines.
    for name in ["copy", "crontabs"] {
        let unknown = import(name, &[]);
        assert_eq!(unknown.code, Some(2));
        assert!(unknown.stderr.contains("--per-user"), "{}", unknown.stderr);
    }
    // With --system the program is taken for a user.
    let wrong = import("copy", &["--system"]);
    assert_eq!((wrong.code, wrong.stdout.as_str()), (Some(1), "\n"), "{}", wrong.stderr);
}

#[belfry_limit::test]
fn crontabs_are_read_in_the_encodings_of_editors() {
    let text = "CRON_TZ=America/New_York\r\n# L\u{f6}schen\r\n30 9 * * 1-5 /opt/open-market\r\n";
    let marked = format!("\u{feff}{text}");
    let utf16 = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let latin1 = text.chars().map(|character| u8::try_from(character).expect("it is Latin-1")).collect();
    for bytes in [
        text.as_bytes().to_vec(),
        marked.as_bytes().to_vec(),
        utf16,
        latin1,
        text.replace("\r\n", "\r").into(),
    ] {
        let ended = import_bytes(None, "crontab", "crontab", &bytes, &["--tz", "UTC", "--cron", "cronie"]);
        assert_eq!(ended.code, Some(0), "{}", ended.stderr);
        assert!(ended.stdout.contains("America/New_York"), "{}", ended.stdout);
    }
    let flags = ["--tz", "UTC", "-o", "json"];
    let plan = import_bytes(None, "crontab", "crontab", b"# L\xf6schen\n@daily /opt/purge\n", &flags).stdout;
    assert!(plan.contains("the comment above is not UTF-8") && !plan.contains("schen"), "{plan}");
    let ended = import_bytes(
        None,
        "crontab",
        "cron.d/a",
        b"@daily root /L\xf6schen\n@daily root b\n",
        &["--tz", "UTC"],
    );
    assert_eq!(ended.code, Some(1));
    assert!(
        ended.stderr.contains("line 1: not imported") && ended.stderr.contains("2 schedules: 1 same"),
        "{}",
        ended.stderr
    );
}

#[belfry_limit::test]
fn many_entries_are_created_in_few_calls_with_signs_of_life() {
    let node = StandIn::start();
    let lines: String = (0..2600).map(|index| format!("0 3 * * * /opt/sync.sh /srv/{index}\n")).collect();
    let flags = ["--tz", "UTC", "--apply", "-o", "name"];
    let ended = import_bytes(Some(&node), "crontab", "crontab", lines.as_bytes(), &flags);
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    assert_eq!(node.calls().len(), 2600);
    assert!(ended.stderr.contains("2500 of 2600 schedules are done\n"), "{}", ended.stderr);
}

#[belfry_limit::test]
fn a_chart_that_is_no_manifest_yet_is_refused_with_its_line() {
    let chart =
        "kind: CronJob\nmetadata:\n  name: {{ include \"a\" . }}\n  labels:\n    {{- include \"b\" . }}\n";
    let ended = import_bytes(None, "kubernetes", "a.yaml", chart.as_bytes(), &["--target", "command"]);
    assert!(ended.stderr.contains("is not valid YAML or JSON: line 5 "), "{}", ended.stderr);
}

#[belfry_limit::test]
fn a_crontab_that_is_still_a_template_has_a_changed_meaning() {
    for (text, code) in [
        ("0 3 * * * {{ app_dir }}/job\n", 1),
        ("DIR={{app.dir | default('/srv')}}\n0 3 * * * $DIR/job\n", 1),
        ("0 3 * * * docker ps --format '{{ .Names }} {{json .}}{{end}}'\n", 0),
    ] {
        let ended = import_bytes(None, "crontab", "crontab", text.as_bytes(), &["--tz", "UTC"]);
        assert_eq!(ended.code, Some(code), "{text}: {}", ended.stderr);
        assert_eq!(ended.stderr.contains("looks like part of a template"), code == 1, "{}", ended.stderr);
    }
}

#[belfry_limit::test]
fn a_line_is_the_same_only_if_it_does_the_same() {
    const LOCKS: &str = "@daily flock -n /run/a /srv/dump\n@daily /usr/bin/flock -w 5 /run/a /srv/load\n@daily flock /run/b c\n";
    const BAD: &str = "@daily root /srv/a\n61 3 * * * root /srv/b\n";
    for (name, text, flags, sum, words) in [
        (
            "a",
            "@daily false &> /dev/null\n",
            "",
            "0 same, 1 with",
            "`&>` needs bash, which is /bin/sh on Red Hat",
        ),
        ("a", "@daily false &> /dev/null\n", "--cron debian", "0 same, 1 with", "/bin/sh is dash"),
        ("a", "SHELL=/bin/bash\n@daily false &> /dev/null\n", "", "1 same", ""),
        (
            "a",
            "@daily mirror /srv/sync\n@daily deploy cd /srv && a\n",
            "",
            "0 same, 2 with",
            "`mirror` is read as",
        ),
        ("a", "@daily mirror /srv/sync\n", "--user anna", "1 same", "runs as anna"),
        ("a", "@daily mirror /srv/sync\n", "--system", "1 same", "runs as mirror"),
        ("a", "@daily mirror /srv/sync\n@daily /srv/b\n", "", "2 same", ""),
        (
            "a",
            "0 */5 * * * * /a\n0 0 9 * * MON-FRI /b\n0 9 * * * 2027 /c\n0 9 * * * 7z a\n",
            "",
            "1 same, 0 with",
            "a sixth time",
        ),
        ("a", "@daily ~/bin/a\n", "", "0 same, 1 with", "--user names the owner"),
        ("a", "@daily ~/bin/a\n", "--user anna", "1 same", ""),
        ("a", LOCKS, "", "1 same, 2 with", "/run/a keeps several lines apart"),
        (
            "cron.d/a",
            BAD,
            "--cron debian",
            "0 same, 1 with",
            "cannot read line 2, and so ignores the whole file",
        ),
        ("cron.d/a", BAD, "--cron cronie", "1 same, 0 with", ""),
        (
            "cron.d/a",
            "@daily root /a\n0~9 3 * * * root /b\n",
            "--cron debian",
            "0 same, 2 with",
            "cannot read line 2",
        ),
        ("cron.d/a", "@daily root /srv/a\n@reboot root /srv/b\n", "--cron debian", "1 same, 0 with", ""),
        ("a", "#!/bin/sh\nset -e\nrm /tmp/*.old\n", "", "", "is a script, not a crontab"),
    ] {
        let flags = Vec::from_iter(flags.split_whitespace().chain(["--tz", "UTC"]));
        let said = import_bytes(None, "crontab", name, text.as_bytes(), &flags).stderr;
        assert!(said.contains(&format!(": {sum}")) && said.contains(words), "{text} {flags:?}: {said}");
    }
}

#[belfry_limit::test]
fn bash_runs_a_line_of_cronie_that_needs_it() {
    let node = StandIn::start();
    let flags = ["--tz", "UTC", "--cron", "cronie", "--apply"];
    let ended = import_bytes(Some(&node), "crontab", "a", b"@daily false &> /dev/null\n", &flags);
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    let stored = stand_in::ok(&node, &["schedule", "list", "-o", "json"]);
    assert!(stored.contains(r#""argv":["/bin/bash","--posix","-c","false &> /dev/null"]"#), "{stored}");
}

#[belfry_limit::test]
fn an_assumed_zone_is_held_against_a_fire_that_the_file_names() {
    let job = r#"{"name": "a", "schedule": "0 0 17 * * *", "next": "2026-12-27T09:00:00Z", "tags": {"t": "v:1"},
        "executor": "shell", "executor_config": {"command": "a"}}"#;
    let cron_job = "{kind: CronJob, metadata: {name: a}, status: {lastScheduleTime: '2026-11-20T09:00:00Z'}, spec: {schedule: \
        '0 17 * * *', jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: i}]}}}}}}";
    for (source, text) in [("dkron", job), ("kubernetes", cron_job)] {
        for (zone, code) in [("UTC", 1), ("Asia/Shanghai", 0)] {
            let ended = import_bytes(None, source, "a", text.as_bytes(), &["--assume-tz", zone]);
            let said = (ended.code, ended.stderr.contains("--assume-tz is wrong"));
            assert_eq!(said, (Some(code), code == 1), "{source} {zone}: {}", ended.stderr);
        }
    }
}

#[belfry_limit::test]
fn a_dry_run_refuses_what_a_node_would_refuse() {
    let jobs = r#"{"name": "poke", "schedule": "@daily", "tags": {"t": "v:1"}, "executor": "http",
        "executor_config": {"method": "GET", "url": "app.example/poke", "expectCode": "200"}}
        {"name": "b", "schedule": "@daily", "tags": {"t": "v:1"}, "executor": "shell",
        "executor_config": {"shell": "true", "command": "b &> log"}}"#;
    let ended = import_bytes(None, "dkron", "a", jobs.as_bytes(), &["--tz", "UTC"]);
    assert_eq!(ended.code, Some(1));
    for words in [
        "not imported: poke: schedule.target.http.url",
        "`&>` needs bash",
        "0 same, 1 with changed meaning, 1 not",
    ] {
        assert!(ended.stderr.contains(words), "{words}: {}", ended.stderr);
    }
}

#[belfry_limit::test]
fn a_schedule_that_the_cluster_refuses_is_reported_as_failed() {
    let node = StandIn::start();
    let import = |text: &str| {
        let flags = ["--tz", "UTC", "--apply", "--update", "-o", "json"];
        import_bytes(Some(&node), "crontab", "a", text.as_bytes(), &flags)
    };
    assert_eq!(results(&import("@daily /a\n")), ["created"]);
    // The stand-in refuses this description.
    let ended = import("# refused\n@daily /a\n\n@daily /b\n");
    assert_eq!((ended.code, results(&ended).join(" ")), (Some(1), "failed created".to_owned()));
    assert!(ended.stderr.contains("1 same, 0 with changed meaning, 1 not imported"), "{}", ended.stderr);
}

#[belfry_limit::test]
fn cron_jobs_come_from_folders_and_from_several_files() {
    let folder = tempfile::tempdir().expect("a folder can be made");
    let all = std::fs::read_to_string(data("cronjobs.yaml")).expect("it is there");
    std::fs::write(folder.path().join("more.yml"), all.replace("name: tokyo", "name: osaka"))
        .expect("it can be written");
    std::fs::write(folder.path().join("README.md"), "{").expect("it can be written");
    let more = folder.path().display().to_string();
    let ended = import(None, "kubernetes", "cronjobs.yaml", &[&more, "--only", "osaka"]);
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    assert!(ended.stdout.contains("more.yml document"), "{}", ended.stdout);
}

#[belfry_limit::test]
fn a_name_of_the_table_chooses_its_cron_job() {
    let ended = import(None, "kubernetes", "cronjobs.yaml", &["--only", "ops/tokyo"]);
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    assert!(ended.stdout.contains(" ops/tokyo "), "{}", ended.stdout);
}

#[belfry_limit::test]
fn what_is_no_input_is_refused() {
    for (source, file, expected) in [
        ("dkron", "cronjobs.yaml", "is not valid JSON: "),
        ("dkron", "missing", "cannot read "),
        ("kubernetes", "cron.d", "nothing to import"),
        ("systemd", "dkron.json", "nothing to import: the input has no timer"),
        ("systemd", "missing.timer", "cannot read "),
        ("crontab", "/dev/zero", "has more than 67108864 bytes: split it"),
        ("dkron", "dkron.json", "--only nothing: "),
    ] {
        let ended = import(None, source, file, &["--only", "nothing"]);
        assert_eq!((ended.code, ended.stdout.as_str()), (Some(2), ""), "{source} {file}: {}", ended.stderr);
        assert!(ended.stderr.contains(expected), "{source} {file}: {}", ended.stderr);
    }
}
