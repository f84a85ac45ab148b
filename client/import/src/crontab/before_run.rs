//! The answers about a crontab that an executor needs before it runs a line of it.

use std::collections::BTreeMap;
use std::path::PathBuf;

use belfry_timing::crontab::Cron;
use nix::unistd::User;

use super::installed::{self, Installed};
use super::live::entries_of;
use super::pam::{self, Session};
use crate::hand_over::{Entry, Side, now};

/// The reason why a run must not start (HANDS-6), and the command that names the crontab at fault.
pub(crate) fn objection(
    place: &str,
    digest: &str,
    user: &str,
    is_given_back: bool,
) -> Option<(String, String)> {
    let cron = installed::cron().unwrap_or(Cron::Debian);
    let has_copy = |file: &Installed| {
        !(is_given_back && file.place() == place)
            && stored_entries(file, cron).is_some_and(|all| all.iter().any(|it| is_copy(it, digest)))
    };
    let own = Installed::at(place, cron)?;
    if let Some(file) = Installed::all_for(user, cron).find(has_copy) {
        let fix = if file.place() == place { "" } else { ". Remove it there" };
        return Some((format!("its line is active in {}{fix}", file.place()), own.command()));
    }
    // Only root can read the crontabs of users.
    let is_kept =
        stored_entries(&own, cron).map_or(!own.is_gone(), |all| all.iter().any(|it| it.digest == digest));
    (!is_kept && !is_given_back).then(|| {
        (format!("its line in {place}, or a variable above it, was edited or deleted"), own.command())
    })
}

pub(crate) fn path_of(place: &str) -> Option<PathBuf> {
    Some(Installed::at(place, installed::cron().unwrap_or(Cron::Debian))?.path())
}

/// The entries of a crontab, read from its file. `crontab -l` would write to the system's log for each run.
pub(super) fn stored_entries(file: &Installed, cron: Cron) -> Option<Vec<Entry>> {
    let all = entries_of(file, &belfry_files::read_bytes(&file.path()).ok()?, cron).ok()?;
    Some(all.into_values().collect())
}

/// Reports whether cron runs a line with the text of this digest, whatever its variables are.
fn is_copy(entry: &Entry, digest: &str) -> bool {
    entry.side == Side::Runs && has_text(entry, digest)
}

pub(super) fn has_text(entry: &Entry, digest: &str) -> bool {
    text_of(&entry.digest) == text_of(digest)
}

/// The part of a line's digest that stands for its text.
pub(super) fn text_of(digest: &str) -> &str {
    digest.split_once('-').map_or(digest, |(text, _variables)| text)
}

/// The variables that cron gives each line of a user, or the reason why it runs none. Those of the crontab come on top.
pub(crate) fn variables(user: &User) -> Result<BTreeMap<String, String>, String> {
    pam::refusal(&user.name, now()).map_or(Ok(()), Err)?;
    let cron = installed::cron().unwrap_or(Cron::Debian);
    // With `-P`, cron passes on the PATH that it has from systemd, unless PAM sets one.
    let mut all = BTreeMap::from_iter(std::env::var("PATH").ok().map(|path| ("PATH".to_owned(), path)));
    all.extend(Session::of_cron().variables(user));
    all.insert("HOME".to_owned(), user.dir.to_string_lossy().into_owned());
    all.insert("LOGNAME".to_owned(), user.name.clone());
    if cron == Cron::Cronie {
        all.insert("USER".to_owned(), user.name.clone());
    }
    Ok(all)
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
            |text: &str| entries_of(&file, text.replace('!', MARK).as_bytes(), Cron::Debian).unwrap();
        let digest = entries("30 2 * * * shop dump\n").pop_first().unwrap().1.digest;
        for (text, is_kept, has_copy) in [
            ("!30 2 * * * shop dump\n", true, false),
            ("# moved down\nMAILTO=a\n!30  2 * * *\tshop dump\nA=b\n", true, false),
            ("!30 2 * * * shop dump\n30 5 * * 6 shop dump\n@reboot shop dump\n", true, false),
            ("!30 2 * * * shop dump\n#30 2 * * * shop dump\n", true, false),
            ("30 2 * * * shop dump\n", true, true),
            ("!30 2 * * * shop dump\nA=b\n30 2 * * * shop dump\n", true, true),
            ("A=b\n!30 2 * * * shop dump\n", false, false),
            ("!30 4 * * * shop dump\n", false, false),
            ("!30 2 * * * shop dump --all\n", false, false),
            ("!#30 2 * * * shop dump\n", false, false),
            ("30 2 * * * shop /releases/2/dump\n", false, false),
        ] {
            let all = entries(text);
            let found =
                (all.values().any(|it| it.digest == digest), all.values().any(|it| is_copy(it, &digest)));
            assert_eq!(found, (is_kept, has_copy), "{text}");
        }
        let own = entries_of(&Installed::OfUser("shop".into()), b"30 2 * * * dump\n", Cron::Debian).unwrap();
        assert!(is_copy(&own[&1], &digest));
    }
}
