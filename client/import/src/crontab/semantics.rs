//! The meaning of a crontab's line for its cron, and the differences from its meaning in Belfry.

use belfry_timing::crontab::{Cron, Crontab, CrontabEntry, Form, lacks_user};

use crate::dialect::{self, Source, vixie};
use crate::plan::Remarks;

/// Advice on a line that two programs read differently.
const SAY_WHICH: &str = "--cron debian or --cron cronie selects the cron";

/// The times at which cron runs a line, with remarks on all differences. `None` if they are random, or if
/// cron would not run the line.
pub(super) fn source(
    entry: &CrontabEntry,
    cron: Option<Cron>,
    machine_zone: Option<&str>,
    remarks: &mut Remarks,
) -> Option<Source> {
    if entry.time_zone.is_none() && machine_zone.is_none() {
        remarks.change(
            "zone",
            "cron uses its machine's zone, which is not in the file: assuming UTC; set it with --tz",
        );
    }
    if let Some(spread) = entry.spread {
        let spread = belfry_timing::format_duration(spread);
        remarks.note(format!(
            "RANDOM_DELAY: cronie chooses a delay of up to {spread} when its daemon starts; here each schedule has a fixed delay"
        ));
    }
    if cron.is_none() {
        differences(entry, machine_zone, remarks);
    }
    let expression = expression(&entry.written, cron, remarks)?;
    let zone = dialect::zone(entry.time_zone.as_deref().or(machine_zone).unwrap_or("UTC"))?;
    let expression = if entry.time_zone.is_some() { expression.by_the_wall() } else { expression };
    Some(Source::Vixie(expression, zone))
}

/// The first piece of a line that /bin/sh knows only where it is bash.
pub(super) fn needs_bash(entry: &CrontabEntry) -> Option<&'static str> {
    let is_for_sh = entry.environment.get("SHELL").is_none_or(|shell| shell == "/bin/sh");
    if is_for_sh { crate::shell::needs_bash(&entry.command) } else { None }
}

/// Remarks on a command that depends on its shell or on its owner.
pub(super) fn remark_on_the_command(entry: &CrontabEntry, cron: Option<Cron>, remarks: &mut Remarks) {
    match (needs_bash(entry), cron) {
        (None, _) => {}
        (Some(piece), Some(Cron::Cronie)) => remarks.note(format!("`{piece}` needs bash, so /bin/bash runs the line")),
        (Some(piece), Some(Cron::Debian)) => remarks.note(format!(
            "`{piece}` needs bash, but /bin/sh is dash on Debian and Ubuntu: set SHELL=/bin/bash if the line should work"
        )),
        (Some(piece), None) => remarks.change(
            "command",
            format!("`{piece}` needs bash, which is /bin/sh on Red Hat but not on Debian and Ubuntu: {SAY_WHICH}"),
        ),
    }
    let is_dash = cron == Some(Cron::Debian) && needs_bash(entry).is_some();
    crate::shell::remark_on_background("command", &entry.command, is_dash, remarks);
    if entry.command.contains("/proc/1/fd/") {
        remarks.note("/proc/1/fd is a container's log, but on a host it belongs to init: remove the redirection, and the run keeps the output");
    }
    let names_home = ["~/", "$HOME", "${HOME}"].iter().any(|home| entry.command.contains(home));
    if names_home && entry.user.is_none() && !entry.environment.contains_key("HOME") {
        remarks.change("command", "it names the home of the crontab's owner, here that of the executor's user: --user names the owner");
    }
}

/// The first line whose time or user the cron of Debian and Ubuntu cannot read.
pub(super) fn bad_line(crontab: &Crontab, form: Form) -> Option<usize> {
    let is_setting = |line: &str| {
        line.starts_with(|first: char| first.is_alphabetic() || "_'\"".contains(first)) && line.contains('=')
    };
    let is_bad = |line: &str| {
        let time: Vec<&str> =
            line.split_whitespace().take(if line.starts_with('@') { 1 } else { 5 }).collect();
        time != ["@reboot"] && vixie::Expression::parse(&time.join(" "), Cron::Debian).is_err()
    };
    let entries = crontab.entries.iter().map(|entry| (entry.line, &entry.written));
    let lines = entries.chain(crontab.unsupported.iter().map(|line| (line.line, &line.text)));
    let bad_times = lines.filter(|(_, text)| !is_setting(text) && is_bad(text)).map(|(line, _)| line);
    let refused = crontab.unsupported.iter().filter(|line| form == Form::System && !is_setting(&line.text));
    bad_times.chain(refused.filter(|line| lacks_user(&line.text)).map(|line| line.line)).min()
}

/// Remarks on differences between the crons, if the user named none.
fn differences(entry: &CrontabEntry, machine_zone: Option<&str>, remarks: &mut Remarks) {
    let ignored = "cronie honours it, the cron of Debian and Ubuntu does not";
    if entry.time_zone.as_deref().is_some_and(|zone| Some(zone) != machine_zone) {
        remarks.change("CRON_TZ", format!("{ignored}: {SAY_WHICH}"));
    }
    if entry.spread.is_some() {
        remarks.change("RANDOM_DELAY", format!("{ignored}: {SAY_WHICH}"));
    }
    if entry.command.contains(r"\\") {
        remarks.change(
            "command",
            format!(r"the cron of Debian and Ubuntu makes `\\` one backslash, cronie does not: {SAY_WHICH}"),
        );
    }
}

fn expression(written: &str, cron: Option<Cron>, remarks: &mut Remarks) -> Option<vixie::Expression> {
    // Only cronie reads a random value, and there is nothing to compare it with.
    let parse = |cron| match (written.contains('~'), cron) {
        (true, Cron::Debian) => Err("`~` is not a value".to_owned()),
        (true, Cron::Cronie) => Ok(None),
        (false, _) => vixie::Expression::parse(written, cron).map(Some),
    };
    let parsed = match cron {
        Some(cron) => parse(cron),
        None => match (parse(Cron::Debian), parse(Cron::Cronie)) {
            (Err(why), Ok(expression)) => {
                let meaning = format!(
                    "the cron of Debian and Ubuntu would not run this line, cronie would: {why}: {SAY_WHICH}"
                );
                remarks.change("expression", meaning);
                Ok(expression)
            }
            (_, parsed) => parsed,
        },
    };
    parsed.unwrap_or_else(|why| {
        remarks.change("expression", format!("cron would not run this line: {why}"));
        None
    })
}

#[cfg(test)]
mod tests {
    use belfry_timing::crontab::read;

    use super::*;

    /// The fields with another meaning: for an unknown cron, for Debian's, and for cronie.
    fn changed(text: &str) -> [String; 3] {
        [None, Some(Cron::Debian), Some(Cron::Cronie)].map(|cron| {
            let mut remarks = Remarks::default();
            source(&read(text, Form::User, cron).entries[0], cron, Some("UTC"), &mut remarks);
            remarks.changes.into_iter().map(|change| change.field).collect::<Vec<_>>().join(",")
        })
    }

    #[test]
    fn the_shell_of_a_line_decides_what_runs_in_the_background() {
        for (text, cron, expected) in [
            ("@daily a &\n", Cron::Cronie, 1),
            ("@daily a &> log\n", Cron::Cronie, 0),
            ("@daily a &> log\n", Cron::Debian, 1),
            ("SHELL=/bin/bash\n@daily a &> log\n", Cron::Debian, 0),
        ] {
            let mut remarks = Remarks::default();
            remark_on_the_command(&read(text, Form::User, Some(cron)).entries[0], Some(cron), &mut remarks);
            assert_eq!(remarks.changes.len(), expected, "{text}");
        }
    }

    #[test]
    fn a_line_that_writes_to_the_log_of_a_container_gets_a_note() {
        for (text, notes) in [("@daily a > /proc/1/fd/1 2>&1\n", 1), ("@daily a > /proc/self/fd/1\n", 0)] {
            let mut remarks = Remarks::default();
            remark_on_the_command(&read(text, Form::User, None).entries[0], None, &mut remarks);
            assert_eq!((remarks.notes.len(), remarks.changes.len()), (notes, 0), "{text}");
        }
    }

    #[test]
    fn a_system_line_without_a_user_is_bad() {
        let bad = |text: &str, form| bad_line(&read(text, form, None), form);
        assert_eq!(bad("0 2 * * * root /a\n*/5 * * * * cd /srv && ./tick\n", Form::System), Some(2));
        assert_eq!(bad("0 2 * * * root /a\n@reboot root /b\n", Form::System), None);
        assert_eq!(bad("0 2 * * * /a\n@reboot /b\n", Form::User), None);
    }

    #[test]
    fn what_depends_on_the_cron_is_said_unless_it_is_known() {
        for (text, expected) in [
            ("0 3 * * * a\n", ["", "", ""]),
            ("CRON_TZ=Europe/Berlin\n0 3 * * * a\n", ["CRON_TZ", "", ""]),
            ("CRON_TZ=UTC\n0 3 * * * a\n", ["", "", ""]),
            ("RANDOM_DELAY=30\n0 3 * * * a\n", ["RANDOM_DELAY", "", ""]),
            ("0 3 * * * grep '\\\\.gz$'\n", ["command", "", ""]),
            ("0 3 * * MON-SUN a\n", ["expression", "expression", ""]),
            ("0 3 * * 5-0 a\n", ["expression", "expression", ""]),
            ("0~59 3 * * * a\n", ["expression", "expression", ""]),
            ("0/15 * * * * a\n", ["expression"; 3]),
            ("@Daily a\n", ["expression"; 3]),
        ] {
            assert_eq!(changed(text), expected, "{text}");
        }
    }
}
