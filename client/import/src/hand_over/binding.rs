//! The ties between a schedule and the entry that it was made from, and the look at that entry before each run.
//!
//! - HANDS-5: a run starts only on the machine of its entry. A name is no proof, because clones share it.
//! - HANDS-6: a run fails unstarted, and in doubt, if its entry has changed, is gone or runs again. The other scheduler may do that
//!   work. So does a late run after an edit of its mark or of any crontab: the entry may have run in between. The runs from before a
//!   give-back need no mark.
//!
//! A run gets the variables of its scheduler. For a timer, these lack `INVOCATION_ID`, `JOURNAL_STREAM`, `SYSTEMD_EXEC_PID` and
//! `TRIGGER_*`.
//!
//! The schedules of feature level 9 have only the name of their host.

use std::collections::BTreeMap;
use std::time::Duration;

use belfry_executor::{TAKEN_FROM, TakenOver};
use belfry_sdk::pb;
use nix::unistd::{Uid, User};

use super::{Entry, host, now};
use crate::{crontab, systemd};

/// The label of an executor that runs the entries of one host, and of the schedules that are bound to it.
pub(crate) const HOST_LABEL: &str = "cron-host";
/// The label that tells hosts of one name apart.
pub(super) const MACHINE_LABEL: &str = "cron-machine";
/// The variable with the machine of an entry, and the digest of its text: `MACHINE:DIGEST`.
const TAKEN_AS: &str = "BELFRY_TAKEN_AS";
/// The milliseconds after a full minute by which cron has read its files.
const CRON_HAS_LOOKED: i64 = 1500;

/// The label that an executor with these labels gets in addition.
pub fn machine_label(labels: &[(String, String)]) -> Option<(&'static str, String)> {
    let has = |wanted| labels.iter().any(|(key, _)| key == wanted);
    (has(HOST_LABEL) && !has(MACHINE_LABEL)).then(|| (MACHINE_LABEL, host::machine()))
}

/// Ties a new schedule to an entry of a crontab or timer on this host.
pub(super) fn bind(schedule: &mut pb::Schedule, host: &host::Host, source: &str, entry: &Entry) {
    schedule.executor_labels.insert(HOST_LABEL.to_owned(), host.name.clone());
    schedule.executor_labels.insert(MACHINE_LABEL.to_owned(), host.machine.clone());
    if let Some(variables) = variables_mut(schedule) {
        variables.insert(TAKEN_FROM.to_owned(), source.to_owned());
        variables.insert(TAKEN_AS.to_owned(), format!("{}:{}", host.machine, entry.digest));
    }
}

/// Lets a schedule run without its entry.
pub(super) fn untie(schedule: &mut pb::Schedule) {
    variables_mut(schedule).map(|variables| variables.remove(TAKEN_AS));
}

/// The digest of the entry that the runs of a schedule look for.
pub(super) fn awaited_digest(schedule: &pb::Schedule) -> Option<&str> {
    let Some(pb::target::Target::Command(command)) = &schedule.target.as_ref()?.target else { return None };
    Some(command.environment.get(TAKEN_AS)?.split_once(':')?.1)
}

pub(crate) fn variables_mut(schedule: &mut pb::Schedule) -> Option<&mut BTreeMap<String, String>> {
    match &mut schedule.target.as_mut()?.target {
        Some(pb::target::Target::Command(command)) => Some(&mut command.environment),
        Some(_) | None => None,
    }
}

/// Looks at the entry of a run (HANDS-6), and gives the variables that its scheduler would give it.
pub fn prepare_run(run: &TakenOver) -> Result<BTreeMap<String, String>, String> {
    let source = run.variables.get(TAKEN_FROM).map_or("", String::as_str);
    let taken_as = run.variables.get(TAKEN_AS).and_then(|value| value.split_once(':'));
    // Another machine gets the run only if a person has bound the schedule anew.
    let digest = taken_as.filter(|(machine, _)| *machine == host::machine()).map(|(_, digest)| digest);
    let user = user_of(run.user.as_deref())?;
    if let Some(digest) = digest {
        look(run, source, digest, &user).map_err(|why| format!("not started: {why}"))?;
    }
    if systemd::is_timer(source) {
        systemd::variables(source, &user)
    } else {
        crontab::variables(&user).map_err(|why| format!("not started: {why}"))
    }
}

/// Fails with the reason why a run must not start (HANDS-6).
fn look(run: &TakenOver, source: &str, digest: &str, user: &User) -> Result<(), String> {
    let (is_timer, looked_at) = (systemd::is_timer(source), run.nominal_at + CRON_HAS_LOOKED);
    if !is_timer && run.is_unasked {
        // A line that returns after this look is too late for cron.
        std::thread::sleep(Duration::from_millis(
            (looked_at - now()).clamp(0, CRON_HAS_LOOKED).unsigned_abs(),
        ));
    }
    let is_given_back = || host::given_back_at(source).is_some_and(|at| run.nominal_at <= at);
    beside_give_back(is_given_back, |is_given_back| look_at_files(run, source, digest, user, is_given_back))
}

/// Repeats a refused look if a give-back has come in between. That writes its note first, and then returns the line.
fn beside_give_back(
    is_given_back: impl Fn() -> bool,
    look: impl Fn(bool) -> Result<(), String>,
) -> Result<(), String> {
    let was_given_back = is_given_back();
    match look(was_given_back) {
        Err(_) if !was_given_back && is_given_back() => look(true),
        looked => looked,
    }
}

fn look_at_files(
    run: &TakenOver,
    source: &str,
    digest: &str,
    user: &User,
    is_given_back: bool,
) -> Result<(), String> {
    let (is_timer, looked_at) = (systemd::is_timer(source), run.nominal_at + CRON_HAS_LOOKED);
    let objection = match is_timer {
        true if is_given_back => None,
        true => systemd::objection(source, digest),
        false => crontab::objection(source, digest, &user.name, is_given_back),
    };
    if let Some((why, command)) = objection {
        return Err(format!("{why}. On its host, run `{command} -N {} --take-over`", run.namespace));
    }
    if !run.is_unasked {
        return Ok(());
    }
    let mark = if is_timer { Some(systemd::drop_in_of(source)) } else { crontab::path_of(source) };
    let edited =
        mark.filter(|mark| !is_given_back && host::written_at(mark).is_some_and(|at| at > looked_at));
    let (owner, edited) = match is_timer {
        true => ("systemd", edited),
        false => ("cron", edited.or_else(|| crontab::edit_since(looked_at, digest, &user.name))),
    };
    if let Some(path) = edited {
        return Err(format!(
            "it is late, and {} was written meanwhile, so {owner} may have done this work",
            path.display()
        ));
    }
    if is_timer && !is_given_back {
        systemd::note_run(source);
    }
    Ok(())
}

fn user_of(name: Option<&str>) -> Result<User, String> {
    let uid = name.map_or(Some(Uid::effective()), |name| name.parse().ok().map(Uid::from_raw));
    let by_name = name.and_then(|name| User::from_name(name).ok()?);
    let found = by_name.or_else(|| User::from_uid(uid?).ok()?);
    found.ok_or_else(|| "not started: its user does not exist on this host".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_give_back_during_the_look_refuses_no_run_that_it_has_left_to_belfry() {
        for comes_in_between in [true, false] {
            let has_note = std::cell::Cell::new(false);
            let look = |is_given_back: bool| {
                has_note.set(comes_in_between);
                is_given_back.then_some(()).ok_or_else(|| "its line is active".to_owned())
            };
            assert_eq!(beside_give_back(|| has_note.get(), look).is_ok(), comes_in_between);
        }
    }
}
