//! Builds the steps that Belfry advises. A step has a text and a command, and an action if a client can carry it out by one call.
//! Nothing is carried out here: a comment such as "Runs …" describes the step. Schedules and runs are given by their resource names.
//!
//! - STEP-1: each command names the namespace of its schedule, so it acts on the right one in any shell.
//! - STEP-2: no step runs a period that is done unless it is stale, and a trigger is never the remedy for a period.
//! - STEP-3: free text in a command is quoted. Names need no quotes, because they have no character that a shell reads.
//! - STEP-4: no command has a verdict in it. Only a person who has checked the work knows the right one.

use std::collections::BTreeMap;

use belfry_core::{Run, Schedule, ScheduleKey, State, UnixMillis};
use belfry_proto::v1 as pb;
use belfry_schedule::each::declared;
use belfry_schedule::text::quoted;
use pb::Step;
use pb::step::Action;

use crate::names::{self, short};
use crate::words::{counted, time};
use crate::{OwedKind, OwedWork, wire};

/// The remedy for a run whose work cannot begin.
pub(crate) const REMOVE_OBSTACLE: &str =
    "Fix the problem in the message. The run is retried until its attempt timeout passes";

/// A step without an action. `command` may be empty.
pub(crate) fn advice(text: impl Into<String>, command: impl Into<String>) -> Step {
    Step { text: text.into(), command: command.into(), ..Step::default() }
}

/// A step with an action on `subject`. If the subject is a run, the step also has its nominal time.
pub(crate) fn act(action: Action, subject: &str, text: impl Into<String>, command: String) -> Step {
    let instant = names::parse_run(subject, usize::MAX).ok().map(|(_, run)| run.nominal_at);
    Step {
        action: action.into(),
        subject: subject.to_owned(),
        time: instant.map(wire::timestamp),
        ..advice(text, command)
    }
}

/// Looks at a run or a schedule with a command that takes its name.
pub(crate) fn inspect(subject: &str, text: impl Into<String>, command: &str) -> Step {
    act(Action::Inspect, subject, text, format!("belfry {command} {}", short(subject)))
}

pub(crate) fn see_output(run: &str) -> Step {
    inspect(run, "Look at its output", "run get")
}

pub(crate) fn see_wait(run: &str) -> Step {
    inspect(run, "See what the run waits for", "why")
}

pub(crate) fn see_runs(schedule: &str) -> Step {
    inspect(schedule, "Look at its last runs", "run list")
}

/// Asks about one instant of a schedule.
pub(crate) fn see_instant(schedule: &str, at: UnixMillis, text: &str) -> Step {
    let command = format!("belfry why {}@{}", short(schedule), time(at));
    Step { time: Some(wire::timestamp(at)), ..act(Action::Inspect, schedule, text, command) }
}

pub(crate) fn see_leader() -> Step {
    advice("Check that the cluster has a leader, and read the leader's log", "belfry cluster status")
}

pub(crate) fn see_freeze(schedule: &str, calendar: &str) -> Step {
    let command = format!("belfry calendar get {}/{calendar}", names::namespace_of(schedule));
    advice("The schedule starts no runs until its freeze ends. Look at the calendar", command)
}

pub(crate) fn see_namespace(namespace: &str) -> Step {
    advice("Look at the limit of the namespace", format!("belfry namespace get {namespace}"))
}

pub(crate) fn cancel(run: &str, text: &str) -> Step {
    act(Action::CancelRun, run, text, format!("belfry run cancel {} --reason …", short(run)))
}

/// Two steps for a running run: look at it, and cancel it if it hangs.
pub(crate) fn for_running(run: &str) -> Vec<Step> {
    let text = format!("If {} hangs, cancel its run", short(schedule_of(run)));
    vec![inspect(run, format!("Look at {}", short(run)), "run get"), cancel(run, &text)]
}

fn schedule_of(run: &str) -> &str {
    run.rsplit_once("/runs/").map_or(run, |(schedule, _)| schedule)
}

/// Reports whether a repair can take the UNKNOWN runs of a schedule.
pub(crate) fn can_repair(schedule: &Schedule) -> bool {
    !schedule.is_deleted()
}

/// The remedy for an UNKNOWN run. A repair asks for the verdict, and then runs the work that is missing.
pub(crate) fn for_unknown(run: &str, executor: &str, can_repair: bool) -> Step {
    if can_repair { repair(schedule_of(run), &ask_for_verdicts(executor)) } else { settle(run, executor) }
}

/// The text of a repair of UNKNOWN runs.
pub(crate) fn ask_for_verdicts(executor: &str) -> String {
    format!("{}. The repair asks for each result, and runs what is missing", check_work(executor))
}

/// Records the result of a run that may have done its work (STEP-4).
pub(crate) fn settle(run: &str, executor: &str) -> Step {
    let text =
        format!("{}, then record the result with --did-run, --failed or --did-not-run", check_work(executor));
    act(Action::Settle, run, text, format!("belfry run resolve {} … --reason …", short(run)))
}

fn check_work(executor: &str) -> String {
    let on = if executor.is_empty() { String::new() } else { format!(" on {executor}") };
    format!("Check whether the work was done{on} or is still running")
}

pub(crate) fn repeat(run: &str, text: &str) -> Step {
    act(Action::RepeatRun, run, text, format!("belfry run repeat {} --unless-served --reason …", short(run)))
}

pub(crate) fn resume(schedule: &str) -> Step {
    let text = "The schedule is paused. Resume it once the reason is gone";
    act(Action::Resume, schedule, text, format!("belfry schedule resume {}", short(schedule)))
}

pub(crate) fn resume_repair(schedule: &belfry_core::ScheduleKey, part: belfry_core::BackfillId) -> Step {
    advice("Resume the repair once the reason is gone", format!("belfry backfill resume {schedule}/{part}"))
}

pub(crate) fn trigger(schedule: &str, text: &str) -> Step {
    act(Action::Trigger, schedule, text, format!("belfry schedule trigger {}", short(schedule)))
}

/// Runs the stale work of a schedule again. For an item it takes all items, so that a downstream run is redone only once.
pub(crate) fn repair_stale(schedule: &str) -> Step {
    let schedule = declared(schedule);
    let text = "Run the stale work again, with the runs downstream of it";
    act(Action::RepairStale, schedule, text, format!("belfry repair {} --stale --reason …", short(schedule)))
}

/// Runs owed work that may be done already. It has no action, because a person checks that first.
pub(crate) fn repair_possibly_done(schedule: &str, (first, last): (UnixMillis, UnixMillis)) -> Step {
    let command =
        format!("belfry repair {} {} --possibly-done --reason …", short(schedule), range_flags(first, last));
    advice("If it was not done, run it again", command)
}

/// Runs restored periods that were in doubt already in the snapshot.
pub(crate) fn repair_restored_in_doubt(
    schedule: &str,
    (first, last): (UnixMillis, UnixMillis),
    warning: &str,
) -> Step {
    let (name, range) = (short(schedule), range_flags(first, last));
    advice(
        format!(
            "This work may have been done before the snapshot.{warning} Check it, and run it if it is missing"
        ),
        format!("belfry repair {name} {range} --restored --possibly-done --reason …"),
    )
}

/// Records that the owed work from `first` to `last` was done.
pub(crate) fn record_done(schedule: &str, (first, last): (UnixMillis, UnixMillis), text: String) -> Step {
    let command = format!("belfry repair {} {} --done --reason …", short(schedule), range_flags(first, last));
    Step {
        first_time: Some(wire::timestamp(first)),
        time: Some(wire::timestamp(last)),
        ..act(Action::RecordDone, schedule, text, command)
    }
}

/// Settles a run by a repair, which asks for the result at a terminal.
pub(crate) fn settle_by_repair(run: &str) -> Step {
    let text = format!("{}, then give the repair at a terminal and without --yes", check_work(""));
    act(Action::Settle, run, text, repair(schedule_of(run), "").command)
}

/// Follows a repair in the place of a second one.
fn follow_repair(schedule: &str, repair: &str) -> Step {
    act(
        Action::Unspecified,
        schedule,
        "Follow the repair",
        format!("belfry repairs follow {}", short(repair)),
    )
}

/// Runs periods that a pause or a freeze has excused.
pub(crate) fn make_up_excused(
    state: &State,
    key: &belfry_core::ScheduleKey,
    instants: (UnixMillis, UnixMillis),
) -> Step {
    // Downstream schedules that take their instants from this one were excused with it. A backfill of items cannot include them.
    let has_downstream = state.schedule_named(key).is_some_and(|it| {
        !it.is_group()
            && it.item().is_none()
            && state.dependents(it.id).any(|next| state.timed_by(next).id == state.timed_by(it).id)
    });
    let command =
        backfill(&names::schedule_name(key), instants, if has_downstream { " --downstream" } else { "" });
    advice("If their work is needed, make up for the excused periods", command)
}

/// Gives up the owed periods from `first` to `last`, and clears the marks of stale and doubled work there.
pub(crate) fn dismiss(
    schedule: &str,
    (first, last): (UnixMillis, UnixMillis),
    text: impl Into<String>,
) -> Step {
    let command =
        format!("belfry schedule dismiss {} {} --reason …", short(schedule), range_flags(first, last));
    Step {
        first_time: Some(wire::timestamp(first)),
        time: Some(wire::timestamp(last)),
        ..act(Action::Dismiss, schedule, text, command)
    }
}

/// Replaces the two policies that merge the periods of a schedule. `name` is a short name.
pub(crate) fn stop_merging(name: &str) -> Step {
    let command =
        format!("belfry schedule set {name} --overlap buffer-all --misfire fire-all --misfire-window 30d");
    advice("Give each period a run of its own", command)
}

pub(crate) fn allow_more_runs(schedule: &str) -> Step {
    let command = format!("belfry schedule set {} --max-runs N", short(schedule));
    advice("The schedule has reached its limit of runs. Raise the limit if it should continue", command)
}

pub(crate) fn resume_pool(pool: &str) -> Step {
    let text = "Resume the pool once the reason is gone";
    act(Action::ResumePool, pool, text, format!("belfry pool resume {pool}"))
}

pub(crate) fn widen_pool(pool: &str) -> Step {
    advice("Give the pool more slots", format!("belfry pool set {pool} --slots N"))
}

/// Points to the refused executors of a pool.
pub(crate) fn admit_executor(pool: &str) -> Step {
    let text = "Remove the cause of the refusal. The list has it for each executor";
    advice(text, format!("belfry executor list --pool {pool}"))
}

/// Starts an executor that can run a handler. Pass `namespace` if the pool's executors are limited to other namespaces.
pub(crate) fn start_executor(
    pool: &str,
    handler: &str,
    labels: &BTreeMap<String, String>,
    namespace: Option<&str>,
) -> Step {
    if let Some(host) = labels.get(crate::now::HOST_LABEL) {
        let text = format!(
            "Start belfry-cron on {}. If that host has a new name or machine id, give its jobs back there, and take them over again",
            crate::words::clipped(host)
        );
        return act(Action::StartExecutor, pool, text, "systemctl start belfry-cron".to_owned());
    }
    let flags = match handler {
        "command" | "http" => "",
        "command+secrets" | "http+secrets" => " --secrets DIR",
        belfry_schedule::SIGNED_HTTP | belfry_schedule::SIGNED_FOLLOW => " --offer http --signing-keys DIR",
        "container" | "container+options" => " --container docker",
        own => {
            let of = namespace.map(|namespace| format!(" for namespace {namespace}")).unwrap_or_default();
            let text = format!("Start the program that registers {own} in pool {pool}{of}");
            return act(Action::StartExecutor, pool, text, String::new());
        }
    };
    let label = |(key, value)| format!(" --label {}", quoted(&format!("{key}={value}")));
    let labels: String = labels.iter().map(label).collect();
    // Commands could read the secrets of any other namespace.
    let namespace = namespace.or(handler.ends_with("+secrets").then_some("NAMESPACE"));
    let only = namespace.map(|namespace| format!(" --allow-namespace {namespace}")).unwrap_or_default();
    let command = format!("belfry executor{flags} --pool {pool}{labels}{only}");
    act(Action::StartExecutor, pool, "Start an executor", command)
}

/// Deletes and creates a schedule whose ledger is ahead of the clock. Otherwise the instants that have rows would not fire again.
pub(crate) fn create_again(schedule: &str) -> Vec<Step> {
    let (name, file) = (short(schedule), names::last_segment(schedule));
    vec![
        inspect(schedule, "A clock was ahead. Look at the instants that ran too early", "run list"),
        advice(
            "Once the clocks are right, save the schedule",
            format!("belfry schedule get {name} -o yaml > {file}.yaml"),
        ),
        advice("Delete it", format!("belfry schedule delete {name} --yes")),
        advice(
            "Create it again after the last of those instants has passed, or they run twice",
            format!("belfry apply -f {file}.yaml"),
        ),
    ]
}

/// The flags for the instants from `first` to `last`, both included.
pub(crate) fn range_flags(first: UnixMillis, last: UnixMillis) -> String {
    format!("--from {} --to {}", time(first), time(last.next()))
}

/// The command for a backfill of the instants from `first` to `last`.
pub(crate) fn backfill(schedule: &str, (first, last): (UnixMillis, UnixMillis), flag: &str) -> String {
    format!("belfry backfill create {} {}{flag} --reason …", short(schedule), range_flags(first, last))
}

/// Runs all work of a schedule that needs attention, and the downstream work for that time.
pub(crate) fn repair(schedule: &str, text: &str) -> Step {
    act(Action::Repair, schedule, text, format!("belfry repair {} --reason …", short(schedule)))
}

/// Runs the owed periods from `first` to `last`, including those that need no attention.
pub(crate) fn repair_within(schedule: &str, (first, last): (UnixMillis, UnixMillis), text: &str) -> Step {
    let command = format!("belfry repair {} {} --reason …", short(schedule), range_flags(first, last));
    Step {
        first_time: Some(wire::timestamp(first)),
        time: Some(wire::timestamp(last)),
        ..act(Action::Repair, schedule, text, command)
    }
}

/// Gives a run of a former definition the current one, or cancels it if that is not possible. `None` for any other run.
pub(crate) fn for_former_definition(state: &State, run: &Run) -> Option<Step> {
    let schedule = state.schedule(run.schedule)?;
    let key = &schedule.key;
    if state.lacks_edit(run) && !schedule.is_deleted() {
        let text = "A run keeps the definition from before an edit. If that edit is the fix, pass it on";
        return Some(repair(&names::schedule_name(key), text));
    }
    if !state.is_stranded(run) {
        return None;
    }
    Some(if state.has_moved_away(run) {
        cancel(
            &names::run_name(key, run),
            "The run is for a former time, and waits for its former executors. If the new time replaces it, cancel it",
        )
    } else if state.may_have_run(run) {
        let text = "The run waits for its former executors. If they are gone, check whether its work was done, then cancel it. Repeat it afterwards if the work is missing";
        cancel(&names::run_name(key, run), text)
    } else if run.values_under(&schedule.definition).is_none() {
        let text = "The run waits for its former executors, and its values do not fit the current parameters. If they are gone, cancel it, which gives its work up";
        cancel(&names::run_name(key, run), text)
    } else {
        let text =
            "The run waits for its former executors. If they are gone, run it with the current definition";
        repair(&names::schedule_name(key), text)
    })
}

/// Puts a version in force that does not need the handler of an owned schedule.
///
/// Version 42 renames the handler `pay` to `charge`, and the service is rolled back to 41. Its declaration is ignored, so
/// the runs wait for `charge`. The nearest lower version comes first. A higher one is for a service that went forward again.
pub(crate) fn use_other_version(state: &State, schedule: &Schedule) -> Option<Step> {
    let declared = state.schedule(state.declared(schedule.id))?;
    let ownership = state.ownership(declared)?;
    let owner = state.owner(&ScheduleKey::new(declared.key.namespace.clone(), ownership.owner.clone()))?;
    if declared.is_retired() {
        let waiting = state.active_runs(schedule.id).next()?;
        let text = format!(
            "{} has retired {}. If its handler is gone for good, cancel the run",
            ownership.owner, declared.key.name
        );
        return Some(cancel(&names::run_name(&schedule.key, waiting), &text));
    }
    if owner.follows_executors() {
        return None;
    }
    let handler = &owner.member(&declared.key.name)?.definition.target.handler;
    let lower = owner.sets.iter().rev().filter(|set| set.version < owner.version);
    let higher = owner.sets.iter().filter(|set| set.version > owner.version);
    let other = lower
        .chain(higher)
        .find(|set| set.members.iter().all(|it| it.definition.target.handler != *handler))?;
    let text = format!(
        "Version {} of {} is in force. If the service now runs version {}, which does not use {handler}, put that in force",
        owner.version, ownership.owner, other.version
    );
    Some(advice(text, format!("belfry owner use {} {}", owner.key, other.version)))
}

/// Keeps the runs of a service that has left Belfry from repeating its work.
pub(crate) fn leave_to_old_timer(owner: &str) -> Step {
    let text = format!(
        "Only if {owner} is back on its old timer: these runs would do that work twice at the next deploy, so delete them first"
    );
    advice(text, format!("belfry owner delete {owner} --with-schedules"))
}

/// Lets other programs take the runs of a handler that an owner no longer has.
pub(crate) fn give_up_handler(owner: &str, version: u64, handler: &str) -> Step {
    let text =
        format!("Only if {handler} has moved from {owner} to another program: let that one take the runs");
    advice(text, format!("belfry owner use {owner} {version}"))
}

/// Runs a part of some possibly done time. The person must fill in the range, so that a copied command doubles no work.
pub(crate) fn check_possibly_done(schedule: &str, (first, last): (UnixMillis, UnixMillis)) -> Step {
    let text = format!(
        "Belfry cannot tell which work from {} to {} was done. Check that, and run only the rest",
        time(first),
        time(last)
    );
    let command =
        format!("belfry backfill create {} --from TIME --to TIME --reprocess --reason …", short(schedule));
    Step {
        first_time: Some(wire::timestamp(first)),
        time: Some(wire::timestamp(last)),
        ..advice(text, command)
    }
}

/// Runs the periods that a restore left possibly done. The person must fill in the start, so that a copied command doubles no work.
pub(crate) fn repair_restored(selection: &str) -> Step {
    advice(
        "Check in your own systems from which time on no work was done, and run that work",
        format!("belfry repair {selection} --restored --from TIME --reason …"),
    )
}

/// As [`repair_restored`], if executors have told when they last heard from the lost cluster.
pub(crate) fn repair_restored_after(selection: &str, seen_at: UnixMillis) -> Step {
    let text = format!(
        "The executors that stayed up last heard from the lost cluster at {}, and began no run later. If no other executor did, \
         run the work that was due after that",
        time(seen_at)
    );
    Step { text, ..repair_restored(selection) }
}

/// Records periods that a restore left possibly done as done.
pub(crate) fn record_restored_as_done(selection: &str) -> Step {
    advice(
        "Record the work that your own systems show as done. An earlier run may have waited or failed",
        format!("belfry repair {selection} --restored --done --from TIME --to TIME --reason …"),
    )
}

/// The advice to run the work of a period that has failed, or was missed.
fn run_again(kind: OwedKind) -> &'static str {
    if kind == OwedKind::Failed {
        "Fix the cause, then run it again"
    } else {
        "Run it if its work is still needed"
    }
}

/// The steps for a run that has ended without success, and has left no owed period to repair.
pub(crate) fn for_ended(run: &str, at: UnixMillis, kind: OwedKind, is_deleted: bool) -> Vec<Step> {
    let again = || match kind {
        OwedKind::Failed | OwedKind::Missed => repeat(run, run_again(kind)),
        OwedKind::PossiblyDone => check_possibly_done(schedule_of(run), (at, at)),
    };
    (kind == OwedKind::Failed).then(|| see_output(run)).into_iter().chain((!is_deleted).then(again)).collect()
}

/// The step that runs owed work.
pub(crate) fn remedy(owed: &OwedWork) -> Step {
    let schedule = &owed.schedule;
    match owed.kind {
        _ if owed.had_no_items => {
            let text = "It had no items then, so neither it nor a schedule after it has run. No repair can run that work, so dismiss it";
            // The dismissal reaches the items, which may owe periods between two such stretches.
            return dismiss(schedule, owed.stretch, text);
        }
        OwedKind::Failed | OwedKind::Missed => {}
        OwedKind::PossiblyDone if owed.is_restored => return repair_restored(&short(schedule)),
        OwedKind::PossiblyDone => return check_possibly_done(schedule, owed.stretch),
    }
    if let Some(repair) = &owed.repair {
        return follow_repair(schedule, repair);
    }
    let doubt =
        |sign| format!("Check whether the work was done: {sign}. The repair asks before it runs it again");
    let text = &owed.sign.as_ref().map_or_else(|| run_again(owed.kind).to_owned(), doubt);
    if owed.needs_attention {
        repair(schedule, text)
    } else {
        repair_within(schedule, (owed.first, owed.last), text)
    }
}

/// The two ways past the period at which a repair has stopped. They have no actions, so that the buttons stay those for all periods.
fn for_bad_period(OwedWork { schedule, at, last, .. }: &OwedWork) -> impl Iterator<Item = Step> {
    let later = (at < last).then(|| {
        let text = format!("If only {} is bad, repair the later periods", time(*at));
        advice(text, repair_within(schedule, (at.next(), *last), "").command)
    });
    let text = format!("If the work of {} cannot succeed, dismiss that period alone", time(*at));
    later.into_iter().chain([advice(text, dismiss(schedule, (*at, *at), "").command)])
}

/// All steps for owed work: look at the output, run the work, or dismiss it (STEP-2).
pub(crate) fn for_owed(owed: &OwedWork) -> Vec<Step> {
    let OwedWork { schedule, kind, first, last, count, .. } = owed;
    if owed.repair.is_some() {
        return owed.is_paused.then(|| resume(schedule)).into_iter().chain([remedy(owed)]).collect();
    }
    let run = owed.run.as_ref().map(|run| run.name.as_str());
    let mut steps = if *kind == OwedKind::Failed { Vec::from_iter(run.map(see_output)) } else { Vec::new() };
    if owed.is_deleted {
        return steps;
    }
    steps.push(remedy(owed));
    if owed.had_no_items {
        return steps;
    }
    let all = if owed.may_be_more { "periods".to_owned() } else { counted(*count, "period", "periods") };
    if *count > 1 && owed.may_be_more {
        steps.push(inspect(schedule, format!("List all {all} that are not done"), "schedule coverage"));
    }
    if owed.stopped_a_repair && *count > 1 {
        steps.extend(for_bad_period(owed));
    }
    let text = match count {
        0 => "If the work is no longer needed, dismiss the failure".to_owned(),
        1 if !owed.may_be_more => "If the work is no longer needed, dismiss the period".to_owned(),
        _ => format!("If the work is no longer needed, dismiss all {all}"),
    };
    steps.push(dismiss(schedule, (*first, *last), text));
    steps
}
