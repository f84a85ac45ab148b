//! The answers about a crontab that an executor needs before it runs a line of it.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;

use belfry_timing::crontab::Cron;
use nix::unistd::User;

use super::installed::{self, Installed};
use super::live::entries_of;
use super::pam::Session;
use crate::hand_over::{Entry, Side};

/// cron reads its files this many milliseconds after the full minute.
const READS_AFTER: i64 = 1000;

/// The reason why the run of an instant must not start (HANDS-6), and the command that names the crontab.
pub(crate) fn objection(place: &str, digest: &str, at: i64) -> Option<(String, String)> {
    let cron = installed::cron().unwrap_or(Cron::Debian);
    let file = Installed::at(place, cron)?;
    let path = file.path();
    let why = match belfry_files::read_bytes(&path).map_err(|_| std::fs::File::open(&path)) {
        Ok(_) if path.metadata().is_ok_and(|it| it.ctime() * 1000 >= at + READS_AFTER) => return None,
        Ok(bytes) => match entries_of(&file, &bytes, cron) {
            Ok(entries) => format!("{place} {}", fault(entries.values(), digest)?),
            Err(why) => why,
        },
        // Only root can read the crontabs of users.
        Err(Err(error)) if error.kind() == ErrorKind::PermissionDenied => return None,
        Err(_) => {
            format!("{place} is gone, and its line with it. Restore the file, if need be without lines")
        }
    };
    Some((why, file.command()))
}

/// The fault of a crontab that should have a marked line with this digest.
fn fault<'a>(entries: impl Iterator<Item = &'a Entry>, digest: &str) -> Option<&'static str> {
    let own: Vec<_> = entries.filter(|entry| entry.digest == digest).collect();
    if own.iter().any(|entry| entry.side == Side::Runs) {
        Some("has its line again, so cron runs it")
    } else {
        own.is_empty().then_some("has lost its marked line, by an edit or a deletion")
    }
}

/// The variables that cron gives each line of a user. Those of the crontab come on top.
pub(crate) fn variables(user: &User) -> BTreeMap<String, String> {
    let cron = installed::cron().unwrap_or(Cron::Debian);
    // With `-P`, cron passes on the PATH that it has from systemd, unless PAM sets one.
    let mut all = BTreeMap::from_iter(std::env::var("PATH").ok().map(|path| ("PATH".to_owned(), path)));
    all.extend(Session::of_cron().variables(user));
    all.insert("HOME".to_owned(), user.dir.to_string_lossy().into_owned());
    all.insert("LOGNAME".to_owned(), user.name.clone());
    if cron == Cron::Cronie {
        all.insert("USER".to_owned(), user.name.clone());
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    /// HANDS-6
    #[test]
    fn a_run_needs_its_marked_line_and_no_copy() {
        const MARK: &str = "#belfry cron/web-1-dump 2026-12-30T14:32:00Z# ";
        let file = Installed::System("/etc/cron.d/shop".into());
        let entries =
            |text: &str| entries_of(&file, text.replace('M', MARK).as_bytes(), Cron::Debian).unwrap();
        let digest = entries("30 2 * * * shop dump\n").pop_first().unwrap().1.digest;
        for (text, expected) in [
            ("M30 2 * * * shop dump\n", ""),
            ("# moved down\nA=b\nM30  2 * * *\tshop dump\n", ""),
            ("M30 2 * * * shop dump\n30 5 * * 6 shop dump\n@reboot shop dump\n", ""),
            ("M30 2 * * * shop dump\n#30 2 * * * shop dump\n", ""),
            ("30 2 * * * shop dump\n", "has its line again"),
            ("M30 2 * * * shop dump\n30 2 * * * shop dump\n", "has its line again"),
            ("M30 4 * * * shop dump\n", "has lost"),
            ("M30 2 * * * shop dump --all\n", "has lost"),
            ("M#30 2 * * * shop dump\n", "has lost"),
            ("30 2 * * * shop /releases/2/dump\n", "has lost"),
            ("", "has lost"),
        ] {
            let found = fault(entries(text).values(), &digest).unwrap_or_default();
            assert!(
                found.starts_with(expected) && found.is_empty() == expected.is_empty(),
                "{text}: {found}"
            );
        }
    }
}
