//! The answers about a timer that an executor needs before it runs the command of its service.

use std::collections::BTreeMap;

use belfry_schedule::text::quoted;
use nix::unistd::User;

use super::live::{Shown, drop_in_of, systemctl, write_bridge, write_stamp};
use super::service::words;

pub(crate) fn is_timer(place: &str) -> bool {
    !place.contains(['/', ' ']) && place.ends_with(".timer")
}

/// The reason why a run must not start (HANDS-6), and the command that names the timer.
pub(crate) fn objection(timer: &str, digest: &str) -> Option<(String, String)> {
    let shown = Shown::of(timer).ok()?;
    let state = match (shown.text("LoadState"), shown.text("ActiveState")) {
        (_, "active") => "active again",
        ("masked", _) => "masked",
        ("not-found", _) => "gone",
        _ if !drop_in_of(timer).exists() => "without its mark",
        _ if shown.digest().is_ok_and(|present| !present.starts_with(digest)) => {
            "disabled, or has other times, variables or commands"
        }
        _stopped => return None,
    };
    Some((format!("{timer} is {state}"), format!("belfry import systemd {}", quoted(timer))))
}

/// Tells systemd of a run. A timer that loses its mark would otherwise make up for the instants that Belfry has had.
pub(crate) fn note_run(timer: &str) {
    // An executor that is not root cannot write these, and its runs must start all the same.
    let _ = write_stamp(timer, crate::hand_over::now()).and_then(|()| write_bridge(timer));
}

/// The variables that systemd gives the service of a timer. Those of its `Environment=` come on top.
///
/// It leaves out those that describe one start of a unit, such as `JOURNAL_STREAM`: a program would log to a journal that it lacks.
pub(crate) fn variables(timer: &str, user: &User) -> Result<BTreeMap<String, String>, String> {
    let manager = systemctl(&["show", "--value", "--property=Environment"])?;
    // `systemctl` quotes for a shell.
    let manager = manager.trim_end().replace(r"\$", "$").replace(r"\`", "`");
    let settings =
        words(&manager).map_err(|_| "not started: `systemctl show-environment` has a control character")?;
    let mut all: BTreeMap<_, _> = settings
        .iter()
        .filter_map(|(_, word)| word.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned())))
        .collect();
    // A service without `User=` runs as root, and gets no HOME.
    if !user.uid.is_root()
        || !Shown::of(Shown::of(timer)?.text("Unit")).is_ok_and(|it| it.text("User").is_empty())
    {
        let (home, shell) = (user.dir.to_string_lossy(), user.shell.to_string_lossy());
        let login = [("HOME", &*home), ("SHELL", &*shell), ("LOGNAME", &user.name), ("USER", &user.name)];
        all.extend(login.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }
    Ok(all)
}
