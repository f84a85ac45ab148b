//! The edits of a host's crontabs since the instant of a late run (HANDS-6).
//!
//! A crontab shows only the lines that cron has had since its last edit. So a hand-over notes the active lines before it makes an
//! edit of its own, with the time for which they have stood.

use std::fs;
use std::path::PathBuf;

use belfry_timing::crontab::Cron;

use super::before_run::{stored_entries, text_of};
use super::installed::{self, Installed};
use crate::hand_over::host::{self, written_at};
use crate::hand_over::{Side, now};

/// The start of the name of a note. `FROM-TO` follows.
const NOTE: &str = "active-lines.";

/// Notes the lines that cron runs now. A missing note only leaves late runs in doubt.
pub(super) fn note_active_lines() {
    let (cron, to) = (installed::cron().unwrap_or(Cron::Debian), now());
    let files: Vec<_> = Installed::present(None, cron).collect();
    let entries = files
        .iter()
        .filter(|file| !file.is_ignored(cron))
        .filter_map(|file| stored_entries(file, cron))
        .flatten();
    let lines: Vec<_> =
        entries.filter(|it| it.side == Side::Runs).map(|it| text_of(&it.digest).to_owned()).collect();
    // The times are read last, so that they show an edit during the reading.
    let paths = files.iter().map(Installed::path).chain(installed::folders());
    let from = paths.filter_map(|path| written_at(&path)).max().unwrap_or(to);
    let _ =
        host::write(&host::folder().join(format!("{NOTE}{from}-{to}")), lines.join("\n").as_bytes(), 0o600);
}

/// The file or folder whose edit may hide that cron ran a copy of a user's line at a time.
pub(crate) fn edit_since(time: i64, digest: &str, user: &str) -> Option<PathBuf> {
    let files = Installed::present(Some(user), installed::cron().unwrap_or(Cron::Debian));
    let mut paths = files.map(|file| file.path()).chain(installed::folders());
    let edited = paths.find(|path| written_at(path).is_some_and(|at| at > time))?;
    (!was_inactive(time, digest)).then_some(edited)
}

/// Reports whether a note shows that no crontab had a line at a time.
fn was_inactive(time: i64, digest: &str) -> bool {
    let mut files = fs::read_dir(host::folder()).into_iter().flatten().flatten();
    let note = files.find(|file| file.file_name().to_str().is_some_and(|name| covers(name, time)));
    let lines = note.and_then(|note| fs::read_to_string(note.path()).ok());
    lines.is_some_and(|lines| !lines.lines().any(|line| line == text_of(digest)))
}

fn covers(name: &str, time: i64) -> bool {
    let ends = name.strip_prefix(NOTE).and_then(|ends| ends.split_once('-'));
    ends.and_then(|(from, to)| Some(from.parse().ok()?..=to.parse().ok()?))
        .is_some_and(|it| it.contains(&time))
}
