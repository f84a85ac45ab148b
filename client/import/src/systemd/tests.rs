use std::os::unix::fs::symlink;

use clap::Parser;
use proptest::prelude::*;

use super::*;
use crate::dialect::systemd::span;
use crate::plan::Plan;

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    args: SystemdArgs,
}

fn read(units: Units, flags: &[&str]) -> Found {
    let line = Line::parse_from([&["belfry", "-"], flags].concat());
    read_units("n", &SystemdArgs { tz: Some("UTC".to_owned()), ..line.args }, units).unwrap()
}

fn pair(timer: &str, service: &str, flags: &[&str]) -> Result<Draft, String> {
    let mut units = Units::default();
    units.add_listing(&format!(
        "# /a.timer\n[Timer]\n{timer}\n# /a.service\n[Service]\nType=oneshot\n{service}"
    ));
    let mut found = read(units, flags);
    found.drafts.pop().ok_or_else(|| found.rejected.pop().map(|it| it.reason).unwrap_or_default())
}

fn command(draft: &Draft) -> pb::CommandTarget {
    match draft.schedule.target.clone().unwrap().target {
        Some(pb::target::Target::Command(command)) => command,
        other => panic!("{other:?}"),
    }
}

/// Runs the command of a service, and returns its success and its output.
fn run(service: &str) -> (bool, String) {
    let command = command(&pair("OnCalendar=daily", service, &[]).unwrap());
    let argv = if command.shell.is_empty() {
        command.argv
    } else {
        vec!["/bin/sh".into(), "-c".into(), command.shell]
    };
    let mut process = std::process::Command::new(&argv[0]);
    let output =
        process.args(&argv[1..]).envs(command.environment).current_dir(command.working_directory).output();
    let output = output.unwrap();
    (output.status.success(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn a_program_gets_the_words_that_systemd_gives_it() {
    // The first three are the examples of systemd.service(5).
    for (lines, expected) in [
        (
            "Environment=\"ONE=one\" 'TWO=two two'\nExecStart=SHOW $ONE $TWO ${TWO}",
            "[one][two][two][two two]",
        ),
        ("ExecStart=SHOW one ; SHOW \"two two\"", "[one][two two]"),
        (r#"ExecStart=SHOW a ';' b ";" '\;' ; SHOW c"#, r"[a][;][b][;][\;][c]"),
        ("ExecStart=SHOW / >/dev/null & \\; \\\n# a comment\nls", "[/][>/dev/null][&][;][ls]"),
        (
            "Environment=A=*\nExecStart=SHOW $A * a$A $$A '${A}b$' $NONE ${NONE} ''",
            "[*][*][a$A][$A][*b$][][]",
        ),
        (
            "ExecStart=:SHOW ${A} 100%% 5% %n \"it's\" a\\tb a\\.b",
            "[${A}][100%][5%][a.service][it's][a\tb][a\\.b]",
        ),
        (
            "ExecStartPost=SHOW 3\nExecStart=SHOW 0\nExecStart=\nExecStart=SHOW 2\nExecStartPre=-false",
            "[2][3]",
        ),
        ("EnvironmentFile=-/nowhere\nExecStart=pwd", "/\n"),
    ] {
        assert_eq!(run(&lines.replace("SHOW", "printf [%%s]")), (true, expected.to_owned()), "{lines}");
    }
    assert_eq!(run("ExecStart=echo 1\nExecStart=false\nExecStart=echo 2"), (false, "1\n".to_owned()));
    assert_eq!(run("EnvironmentFile=/nowhere\nExecStart=echo 1"), (false, String::new()));
}

#[test]
fn a_setting_is_carried_or_reported() {
    for (timer, service, expected) in [
        ("Persistent=true\nWakeSystem=false", "User=a\nGroup=a\nStandardOutput=journal\nX-Own=1", ""),
        ("OnBootSec=1min\nOnUnitActiveSec=1h", "", "OnBootSec OnUnitActiveSec"),
        ("RandomizedDelaySec=2d\npersistent=true", "", "RandomizedDelaySec persistent"),
        (
            "",
            "User=a\nGroup=b\nExecStartPre=+/b\nStandardOutput=append:/log",
            "ExecStart Group StandardOutput",
        ),
        ("", "DynamicUser=yes\nType=forking\nExecStartPost=/b", "Type DynamicUser ExecStartPost"),
        ("", "Environment=\"A='b c'\"\nExecStart=/b $A\nWorkingDirectory=-/a", "WorkingDirectory ExecStart"),
        ("", "TimeoutStartSec=1h", ""),
        ("", "TimeoutStartSec=1h\nExecStart=/b", "timeout"),
        ("", "ExecStart={{ folder }}/b\nstray words", "command stray words"),
    ] {
        let draft = pair(&format!("OnCalendar=daily\n{timer}"), &format!("ExecStart=/a\n{service}"), &[]);
        let Remarks { changes, not_carried, .. } = draft.unwrap().remarks;
        let fields: Vec<_> = changes.into_iter().map(|change| change.field).chain(not_carried).collect();
        assert_eq!(fields.join(" "), expected, "{timer} {service}");
    }
}

#[test]
fn a_refusal_names_its_cause() {
    for (timer, service, expected) in [
        ("OnCalendar=daily\nOnBootSec=", "", "[Timer] has no OnCalendar="),
        ("OnCalendar=daily\nOnCalendar=3:00 Asia/Tokyo", "", "different zones"),
        ("OnCalendar=3:00 Mars/Olympus", "", "`Mars/Olympus` is not a time zone"),
        ("OnCalendar=daily\nPersistent=true # why", "", "must be true or false"),
        ("OnCalendar=daily\nRandomizedDelaySec=1H", "", "`1H` is not a time span"),
        ("OnCalendar=daily\nUnit=a.target", "", "a.target is not a service"),
        ("OnCalendar=daily", "ExecStart=", "a.service has no ExecStart="),
        ("OnCalendar=daily", "ExecStart=date +%F", "`%F` has no value"),
        ("OnCalendar=daily", "ExecStart=a 'b", "is not closed"),
        ("OnCalendar=daily", "ExecStart=@/a b", "`@` and `|`"),
    ] {
        let reason = pair(timer, &format!("ExecStart=/a\n{service}"), &[]).err().unwrap();
        assert!(reason.contains(expected), "{reason}");
    }
}

#[test]
fn users_outages_and_limits_are_those_of_the_units() {
    let system =
        pair("OnCalendar=daily", "User=root\nExecStart=%h/a\nTimeoutStartSec=10\nTimeoutSec=90", &[])
            .unwrap();
    let own =
        pair("OnCalendar=daily\nPersistent=1", "ExecStart=%h/a\nTimeoutSec=infinity", &["--user", "anna"]);
    let [system, own] = [system, own.unwrap()].map(|draft| {
        let (command, policies) = (command(&draft), draft.schedule.policies.unwrap());
        let (misfire, limit) = (policies.misfire_policy(), policies.attempt_timeout.unwrap().seconds);
        format!("{} {} {:?} {misfire:?} {limit}", command.user, command.working_directory, command.argv)
    });
    assert_eq!(system, r#"root / ["/root/a"] Skip 90"#);
    assert_eq!(own, r#"anna ~ ["/home/anna/a"] Coalesce 86400"#);
    let seconds =
        ["90", "1m", "1M", "1h 30min", "1.5h", "2 days1s"].map(|text| span(text).unwrap().as_secs());
    assert_eq!(seconds, [90, 60, 2_629_800, 5400, 5400, 172_801]);
}

#[test]
fn folders_are_read_as_systemd_reads_them() {
    let root = tempfile::tempdir().unwrap();
    let at = |name: &str| {
        let path =
            root.path().join(name.replace("ETC", "etc/systemd/system").replace("LIB", "lib/systemd/system"));
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        path
    };
    for (name, text) in [
        ("LIB/db-dump@.timer", "[Timer]\nOnCalendar=1:00"),
        ("LIB/db-dump@.service", "[Service]\nExecStart=/packaged"),
        ("ETC/db-dump@.service", "[Service]\nExecStart=/dump %i %I"),
        ("LIB/db-dump@.timer.d/2.conf", "[Timer]\nOnCalendar=2:00"),
        ("ETC/db-dump@.timer.d/2.conf", "[Timer]\nOnCalendar=3:00"),
        ("ETC/db-dump@.timer.d/2.conf.old", "[Timer]\nOnCalendar=4:00"),
        ("ETC/db-dump@a-b.timer.d/1.conf", "[Timer]\nOnCalendar="),
        ("ETC/db-.timer.d/3.conf", "[Timer]\nOnCalendar=5:00"),
        ("LIB/timer.d/4.conf", "[Timer]\nOnCalendar=6:00"),
        ("LIB/masked.timer", "[Timer]\nOnCalendar=1:00"),
        ("LIB/other@.timer", "[Timer]\nOnCalendar=1:00"),
    ] {
        std::fs::write(at(name), text).unwrap();
    }
    symlink("/dev/null", at("ETC/masked.timer")).unwrap();
    symlink("/nowhere/db-dump@.timer", at("ETC/timers.target.wants/db-dump@a-b.timer")).unwrap();
    let import = |paths: &[&str], flags: &[&str]| {
        let mut units = Units::default();
        paths.iter().for_each(|path| units.add(at(path).to_str().unwrap()).unwrap());
        read(units, flags)
    };
    let found = import(&["LIB", "ETC"], &[]);
    let [dump] = &found.drafts[..] else { panic!("{:?}", found.rejected) };
    assert_eq!(dump.name, "namespaces/n/schedules/db-dump-a-b");
    assert_eq!((&*dump.expression, &*command(dump).argv.join(" ")), ("3:00; 5:00; 6:00", "/dump a-b a/b"));
    assert!(found.remarks[0].starts_with("masked.timer: ignored"), "{:?}", found.remarks);
    assert!(found.rejected.len() == 1 && found.rejected[0].reason.ends_with("--instance other@NAME"));

    let alone = import(&["LIB/db-dump@.timer"], &["--instance", "db-dump@c"]);
    assert_eq!((alone.drafts.len(), alone.rejected.len()), (1, 0));
    assert_eq!((&*alone.drafts[0].expression, &*alone.drafts[0].what), ("1:00; 2:00; 6:00", "/packaged"));
}

/// The user and the changed fields of each draft, and then the refusals.
fn users(found: &Found) -> String {
    let drafts = found.drafts.iter().flat_map(|draft| {
        [command(draft).user]
            .into_iter()
            .chain(draft.remarks.changes.iter().map(|change| change.field.clone()))
    });
    drafts.chain(found.rejected.iter().map(|it| it.reason.clone())).collect::<Vec<_>>().join(" ") + "."
}

#[test]
fn the_unit_of_a_user_does_not_run_as_root() {
    let root = tempfile::tempdir().unwrap();
    let at = |name: &str| root.path().join(name);
    for folder in ["systemd/user", "systemd/system", "copy", "linked/systemd"] {
        std::fs::create_dir_all(at(folder)).unwrap();
    }
    symlink(at("systemd/user"), at("short")).unwrap();
    symlink(at("copy"), at("linked/systemd/user")).unwrap();
    for (folder, command, flags, expected) in [
        ("short", "/a", &[][..], "belongs to a user"),
        ("systemd/system/../user", "/a", &[], "belongs to a user"),
        ("linked/systemd/user", "/a", &[], "belongs to a user"),
        ("copy", "%h/a", &[], "has `%h`"),
        ("copy", "/a\n[Install]\nWantedBy=default.target", &[], "has `default.target`"),
        ("copy", "%h/a", &["--user", "anna"], "anna."),
        ("copy", "date +%%h", &[], "root."),
        ("systemd/system", "%h/a", &[], "root."),
        ("systemd/system", "/a", &["--user", "anna"], "anna User."),
        ("copy", "%h/a\nUser=%u", &[], "has `%h`"),
        ("systemd/system", "/a\nUser=bob", &["--user", "anna"], "bob User."),
        ("systemd/system", "%h/a\nUser=bob\nWorkingDirectory=/srv", &["--user", "anna"], "bob User."),
        ("systemd/system", "/a\nUser=bob\nWorkingDirectory=/srv", &["--user", "anna"], "bob."),
    ] {
        let timer = at(folder).join("a.timer");
        std::fs::write(&timer, "[Timer]\nOnCalendar=daily").unwrap();
        std::fs::write(at(folder).join("a.service"), format!("[Service]\nExecStart={command}")).unwrap();
        for path in [at(folder), timer] {
            let mut units = Units::default();
            units.add(path.to_str().unwrap()).unwrap();
            let said = users(&read(units, flags));
            assert!(said.starts_with(expected), "{path:?} {command}: {said}");
        }
    }
}

#[test]
fn a_comment_with_the_path_of_another_unit_does_not_end_a_file() {
    for (service, expected) in [
        ("# /b.service\n[Service]\nExecStart=/a\nUser=anna", "anna."),
        ("# Copy it to\n# /b.service\n\n[Service]\nExecStart=/a\nUser=anna", "anna."),
        ("[Service]\nExecStart=/a\n# /b.timer\nUser=anna", "anna."),
        (
            "[Service]\nExecStart=/a\n\n# /b.service\nUser=anna",
            "the settings below `# /b.service` have no section",
        ),
        // An empty file masks its unit.
        ("\n# /b.service\n[Service]\nExecStart=/b", "."),
    ] {
        let mut units = Units::default();
        units.add_listing(&format!("# /a.timer\n[Timer]\nOnCalendar=daily\n\n# /a.service\n{service}"));
        let said = users(&read(units, &[]));
        assert!(said.starts_with(expected), "{service}: {said}");
    }
}

proptest! {
    #[test]
    fn no_value_panics(
        key in "OnCalendar|OnUnitActiveSec|OnUnitInactiveSec",
        time in "[-0-9*/.,:~ @hyµ]{0,24}|[0-9]{1,24}",
        line in r#"[-+:; a$%{}"'\\é]{0,16}"#,
    ) {
        if let Ok(draft) = pair(&format!("{key}={time}"), &format!("Environment={line}\n\nExecStart={line}"), &[]) {
            // 2026-11-25.
            let _ = Plan::of(draft, "systemd", 1_795_564_800_000, &mut Default::default());
        }
    }
}
