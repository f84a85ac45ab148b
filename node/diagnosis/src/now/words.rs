//! The sentence and the steps for each cause.

use std::collections::BTreeSet;

use belfry_core::each::Taker;
use belfry_proto::v1 as pb;
use belfry_schedule::each::SEPARATOR;
use pb::concern::Cause;

use super::facts::{Limit, Need, Suspect};
use super::judge::{Affected, Problem};
use crate::names::short;
use crate::undecided::QUESTION;
use crate::words::{NOTHING_FIRES, by, counted, reason_in_words, time};
use crate::{OwedKind, OwedWork, items, steps};

/// The most kinds of executors that a concern asks to start. A person would not read more.
const KINDS_MAX: usize = 3;

/// The cause in one sentence.
pub(super) fn text(problem: &Problem, affected: &Affected<'_>) -> String {
    let declared = affected.declared();
    let count = declared.len() as u64;
    let only = if count == 1 { declared.first().map(|name| short(name)) } else { None };
    let wait = || match &only {
        Some(only) => format!("{only} waits"),
        None => counted(count, "schedule waits", "schedules wait"),
    };
    let suspect = affected.named().find_map(|(_, suspect)| suspect);
    let late = || suspect.and_then(|it| Some(it.late.as_ref()?.text.clone())).unwrap_or_default();
    match problem {
        Problem::NoLeader => format!("No leader is known: {NOTHING_FIRES}"),
        Problem::LeaderBehind => {
            format!(
                "The leader is behind: {}",
                counted(count, "schedule has not fired", "schedules have not fired")
            )
        }
        Problem::NoExecutor { pool } => {
            format!("{} for an executor: none takes runs of pool {pool}", wait())
        }
        Problem::NoFittingExecutor { need: Need { pool, handler, has_params, labels, taker, claim } } => {
            let of = claim.as_ref().map(|it| format!(" of {}", it.owner)).unwrap_or_default();
            let recent = if *taker == Taker::Any { "" } else { ", of a release that supports items" };
            let labels: String = labels.iter().map(|(key, value)| format!(" and {key}={value}")).collect();
            let params = if *has_params { crate::words::TAKES_PARAMS } else { "" };
            format!(
                "{} for an executor{of} with {handler}{labels}{params}{recent}: pool {pool} has none",
                wait()
            )
        }
        Problem::NoExecutorOfNamespace { pool, namespace } => {
            format!("{} for an executor: those of pool {pool} take no runs of namespace {namespace}", wait())
        }
        Problem::AwayFromRoster { .. } => {
            let away = absent_executors(affected);
            let which = if away.len() == 1 { "an executor that is" } else { "executors that are" };
            format!("{} for {which} away: {}", wait(), items::listed(away.into_iter()))
        }
        Problem::Limit { limit: Limit::ItemRuns { max, .. }, .. } => {
            format!("{} for its own items, of which {max} may run at once", wait())
        }
        Problem::UnknownRuns { executor } => {
            let on = if executor.is_empty() { String::new() } else { format!(" on {executor}") };
            let runs = only.unwrap_or_else(|| format!("Runs of {}", counted(count, "schedule", "schedules")));
            format!("{runs} may or may not have done the work{on}: the result is unknown")
        }
        Problem::PausedByFailures { schedule, reason } => {
            format!("{} paused itself: {reason}", short(schedule))
        }
        Problem::Alike { cause: Cause::Failing, .. } => {
            let run = suspect.and_then(|it| it.owed.as_ref()?.run.as_ref());
            format!(
                "{count} schedules fail with the same error{}",
                after_colon(run.map_or("", |it| &it.message))
            )
        }
        Problem::Alike { cause: Cause::CannotStart, .. } => {
            let blocked = suspect.and_then(|it| it.blocked_run.as_ref());
            format!("{count} schedules cannot start{}", after_colon(blocked.map_or("", |it| &it.message)))
        }
        Problem::Late { cause, .. } => {
            let items = || affected.schedules.keys().filter_map(|name| Some(name.split_once(SEPARATOR)?.1));
            match (items().count(), &only) {
                (count @ 2.., Some(group)) => {
                    let (are, items) = (are_late(*cause), items::listed(items()));
                    format!("{count} items of {group} {are}: {items}. For example, {}", late())
                }
                _ => late(),
            }
        }
        Problem::Alike { cause: Cause::NotDone | Cause::AtRisk, message } => {
            format!("{count} schedules {message}. For example, {}", late())
        }
        Problem::Alike { message, .. } => format!("{count} schedules have owed periods: {message}"),
        Problem::OwedWork { .. } => suspect
            .and_then(|suspect| Some(owed_sentence(suspect.owed.as_ref()?, suspect.failures_in_a_row)))
            .unwrap_or_default(),
        Problem::CannotStart { schedule } => {
            let message = suspect.and_then(|suspect| suspect.blocked_run.as_ref()).map(|one| &*one.message);
            format!("{} cannot start{}", short(schedule), after_colon(message.unwrap_or_default()))
        }
        Problem::RosterFull { schedule, executors } => {
            format!("{} does not run on {executors}: {}", short(schedule), items::IS_FULL)
        }
        Problem::Limit { pool, limit: Limit::PoolPaused { actor, reason } } => {
            format!("{} for pool {pool}, which is paused{}: {reason}", wait(), by(actor))
        }
        Problem::Limit { pool, limit: Limit::PoolSlots(slots) } => {
            format!("{} for a slot of pool {pool}, and all {slots} are in use", wait())
        }
        Problem::Limit { limit: Limit::NamespaceRuns { namespace, max }, .. } => {
            format!("{} for namespace {namespace}, which may run {max} at once", wait())
        }
        Problem::ExecutorsBusy { pool } => {
            format!("{} for a free slot in pool {pool}, and all its executors are busy", wait())
        }
        Problem::OverdueInPool { pool } => {
            format!("{} for an executor or a free slot in pool {pool}", wait())
        }
        Problem::Overdue { schedule, is_behind: true } => {
            format!("{} has not begun in time: an earlier run is not over", short(schedule))
        }
        Problem::Overdue { schedule, is_behind: false } => {
            format!("{} has not begun in time", short(schedule))
        }
        Problem::WaitsForUpstream { schedule, upstream } => {
            format!(
                "{} has not begun in time: it waits for work of {} that is not under way",
                short(schedule),
                short(upstream)
            )
        }
        Problem::SuccessMissed { schedule } => {
            format!("{} has not succeeded for longer than expected", short(schedule))
        }
        Problem::ClockWasAhead => {
            let start = counted(count, "schedule starts", "schedules start");
            format!("A clock was ahead: {start} nothing until the time that it showed")
        }
        Problem::Skipped { schedule } => {
            format!(
                "{} misses its deadline: its run was skipped, because upstream work was excused",
                short(schedule)
            )
        }
        Problem::Slow { schedule, expected, .. } => {
            let expected = belfry_timing::format_duration(*expected);
            format!("{} has been running for longer than {expected}", short(schedule))
        }
        Problem::NodeAway { node, address, is_last_spare, is_surplus, is_led } => {
            let next = match (is_led, is_last_spare) {
                (false, _) => ", and the cluster has no leader",
                (true, true) => ": nothing fires if another one fails",
                (true, false) => "",
            };
            let surplus =
                if *is_surplus { ". Without its vote the others would survive one more failure" } else { "" };
            format!("Node {node} ({address}) does not answer{next}{surplus}")
        }
        Problem::ClockOff { node, ahead_ms } => {
            let side = if *ahead_ms > 0 { "ahead of" } else { "behind" };
            format!("The clock of node {node} is {}ms {side} the others", ahead_ms.unsigned_abs())
        }
        Problem::DiskLow { node, free_bytes } => {
            format!("Node {node} has {} MiB of disk left, and stops when the disk is full", free_bytes >> 20)
        }
        Problem::DiskSlow { node, sync, is_needed } => {
            let effect = if *is_needed { "which makes runs late" } else { "but runs do not wait for it" };
            format!("The disk of node {node} takes {}ms for a sync, {effect}", sync.as_millis())
        }
        Problem::ChannelFailing { channel, error } => {
            format!("Channel {} cannot deliver its messages: {error}", short(channel))
        }
        Problem::Cluster(cluster) => cluster.text(),
        Problem::SettingsDiffer(differences) => differences.text(),
        Problem::SetNotInForce(set) => set.text(),
        Problem::UnsafeHosts(hosts) => hosts.text(),
        Problem::NoMatch(name) => name.text(),
        Problem::ArchiveBehind(archive) => archive.text(),
        Problem::DoneTwice { .. } => {
            suspect.and_then(|it| Some(it.doubled.as_ref()?.text())).unwrap_or_default()
        }
        Problem::Frozen { .. } => suspect.and_then(|it| Some(it.frozen.as_ref()?.text())).unwrap_or_default(),
        Problem::Merged { .. } => suspect.and_then(|it| Some(it.merged.as_ref()?.text())).unwrap_or_default(),
        Problem::OwesUnstated => {
            let names: Vec<_> = declared.iter().map(|name| short(name)).collect();
            format!(
                "{QUESTION} for {}? {}",
                crate::items::listed(names.iter().map(String::as_str)),
                undecided(affected)
            )
        }
        Problem::Stale { .. } => suspect.and_then(|it| Some(it.stale.as_ref()?.text())).unwrap_or_default(),
        Problem::CalendarEnding { calendar, last_day, has_ended } => {
            let ends = if *has_ended { "ended" } else { "ends" };
            format!(
                "Calendar {} {ends} on {last_day}: it has no days for its schedules after that",
                short(calendar)
            )
        }
        Problem::TokenExpiring { account, at, has_expired } => {
            let expires = if *has_expired { "expired" } else { "expires" };
            format!("The last token of account {account} {expires} at {}", time(*at))
        }
        Problem::OpenHandOver { command } => {
            let held = counted(count, "schedule is", "schedules are");
            format!("{held} in a hand-over that has not finished, so the work may not run at all: {command}")
        }
        Problem::LongPause { actor, reason } => {
            let paused = counted(count, "schedule has been paused", "schedules have been paused");
            format!("{paused}{} for more than a day, with no end time: {reason}", by(actor))
        }
    }
}

/// The predicate for several schedules or items that are late for their deadline.
pub(super) fn are_late(cause: Cause) -> &'static str {
    if cause == Cause::NotDone { "are not done in time" } else { "are expected to end too late" }
}

/// The clause that counts the downstream schedules: `; 3 schedules wait for it`. Empty if none waits.
pub(super) fn held_up_clause(affected: &Affected<'_>) -> String {
    let it = if affected.schedules.len() == 1 { "it" } else { "them" };
    let (count, is_partial) = affected.held_up_count();
    let least = if is_partial { "at least " } else { "" };
    match count {
        0 => String::new(),
        count => format!("; {least}{} for {it}", counted(count, "schedule waits", "schedules wait")),
    }
}

/// The sentence about the undecided periods of the first schedule.
pub(super) fn undecided(affected: &Affected<'_>) -> String {
    let first =
        affected.named().find_map(|(name, suspect)| Some((short(name), suspect?.undecided.as_ref()?)));
    first.map(|(name, undecided)| format!("In {name}, {}", undecided.clause())).unwrap_or_default()
}

/// The sentence about the owed periods of one schedule.
pub(super) fn owed_sentence(owed: &OwedWork, failures_in_a_row: u32) -> String {
    let (schedule, at) = (short(&owed.schedule), time(owed.at));
    if let Some(repair) = &owed.repair {
        let periods = counted(owed.count, "owed period", "owed periods");
        return format!("{schedule} has {periods}: the repair {} has not ended", short(repair));
    }
    if let Some(person) = owed.canceller() {
        return format!(
            "The run of {schedule} for {at} was cancelled{}, and its work is still owed",
            by(person)
        );
    }
    if owed.cause == Cause::Failing
        && let Some(run) = &owed.run
    {
        let often = if owed.stopped_a_repair && owed.count > 1 {
            format!(" in the repair of {at}")
        } else if failures_in_a_row > 1 {
            format!(", {failures_in_a_row} runs in a row")
        } else {
            String::new()
        };
        return format!("{schedule} {}{often}{}", run.state.as_str_name(), after_colon(&run.message));
    }
    let periods = counted(owed.count, "owed period", "owed periods");
    let what = match (run_outcome(owed), owed.kind) {
        (Some(run_outcome), _) => format!("the run of {at} is {run_outcome}"),
        (None, OwedKind::Failed) => format!("the run of {at} failed"),
        (None, OwedKind::Missed) => format!("no run began for {at}"),
        (None, OwedKind::PossiblyDone) => format!("it is not known which work up to {at} was done"),
    };
    let least = if owed.may_be_more { "at least " } else { "" };
    format!("{schedule} has {least}{periods}: {what}")
}

/// The state of the run that left the work owed, with the reason in brackets.
pub(super) fn run_outcome(owed: &OwedWork) -> Option<String> {
    let run = owed.run.as_ref()?;
    let why = reason_in_words(run.reason.into()).unwrap_or(&run.message);
    let why = if why.is_empty() { String::new() } else { format!(" ({why})") };
    Some(format!("{}{why}", run.state.as_str_name()))
}

/// The steps against a problem: one list for all its schedules, or one list for each schedule or run.
pub(super) fn steps(problem: &Problem, affected: &Affected<'_>) -> Vec<Vec<pb::Step>> {
    let runs = || affected.runs.iter().map(|run| run.0.1.as_str());
    let see_wait = || runs().take(1).map(steps::see_wait);
    let each = |of: &dyn Fn(&str, Option<&Suspect>) -> Vec<pb::Step>| {
        affected.named().map(|(name, suspect)| of(name, suspect)).collect()
    };
    let for_owed = |suspect: Option<&Suspect>| {
        suspect.and_then(|suspect| suspect.owed.as_ref()).map(steps::for_owed).unwrap_or_default()
    };
    let all = match problem {
        Problem::UnknownRuns { .. } => return for_unknown(affected),
        Problem::PausedByFailures { .. } => {
            return each(&|name, suspect| {
                let mut all = for_owed(suspect);
                // A repair lifts this pause.
                if !all.iter().any(|step| step.action() == pb::step::Action::Repair) {
                    all.push(steps::resume(name));
                }
                all
            });
        }
        Problem::CannotStart { .. } | Problem::Alike { cause: Cause::CannotStart, .. } => {
            return runs().map(|run| vec![steps::inspect(run, steps::REMOVE_OBSTACLE, "why")]).collect();
        }
        Problem::Late { .. } | Problem::Alike { cause: Cause::NotDone | Cause::AtRisk, .. } => {
            return each(&|_, suspect| {
                suspect.and_then(|it| Some(it.late.as_ref()?.steps.clone())).unwrap_or_default()
            });
        }
        Problem::Alike { .. } if is_all_restored(affected) => {
            let namespaces: BTreeSet<_> =
                affected.schedules.keys().map(|name| crate::names::namespace_of(name)).collect();
            let only = if namespaces.len() == 1 { namespaces.first() } else { None };
            let selection = format!("-N {}", only.unwrap_or(&"-"));
            let after = |at| steps::repair_restored_after(&selection, at);
            let repair = affected.former_seen_at.map_or_else(|| steps::repair_restored(&selection), after);
            vec![repair, steps::record_restored_as_done(&selection)]
        }
        Problem::OwedWork { .. } | Problem::Alike { .. } => {
            let mut groups: Vec<Vec<_>> = each(&|_, suspect| for_owed(suspect));
            if let Some(first) = groups.first_mut() {
                first.splice(..0, start_executors(affected, None));
                repair_upstream_items(problem, affected, first);
            }
            return groups;
        }
        Problem::SuccessMissed { .. } => return each(&|name, _| vec![steps::see_runs(name)]),
        Problem::ClockWasAhead => return each(&|name, _| steps::create_again(name)),
        Problem::Stale { .. } => {
            let mut groups: Vec<Vec<_>> = each(&|_, suspect| {
                suspect.and_then(|it| Some(it.stale.as_ref()?.steps())).unwrap_or_default()
            });
            // The repair in the first list takes all items.
            for further in groups.iter_mut().skip(1) {
                further.retain(|step| step.action() != pb::step::Action::RepairStale);
            }
            return groups;
        }
        Problem::DoneTwice { .. } => {
            return each(&|_, suspect| {
                suspect.and_then(|it| Some(it.doubled.as_ref()?.steps())).unwrap_or_default()
            });
        }
        Problem::Frozen { .. } => {
            let first = affected.named().find_map(|(_, suspect)| suspect?.frozen.as_ref());
            first.map(super::irregular_periods::FrozenPeriods::steps).unwrap_or_default()
        }
        Problem::Merged { .. } => {
            let first = affected.named().find_map(|(_, suspect)| suspect?.merged.as_ref());
            first.map(super::irregular_periods::MergedPeriods::steps).unwrap_or_default()
        }
        Problem::OwesUnstated => {
            return each(&|_, suspect| {
                suspect.and_then(|it| Some(it.undecided.as_ref()?.steps())).unwrap_or_default()
            });
        }
        Problem::Slow { .. } => return runs().map(steps::for_running).collect(),
        // The import command is text from a user, so it appears only in the sentence, and never as a command to copy.
        Problem::OpenHandOver { .. } => {
            vec![steps::advice("Give that import again on its host. It makes up for the time in between", "")]
        }
        Problem::LongPause { .. } => {
            let pause =
                |suspect: Option<&Suspect>| Some(steps::resume(&suspect?.pause.as_ref()?.resume_target));
            let mut groups: Vec<Vec<_>> = each(&|_, suspect| pause(suspect).into_iter().collect());
            groups.dedup();
            return groups;
        }
        Problem::NoLeader => vec![steps::advice(
            "Start the nodes that do not answer, or fix their network",
            "belfry cluster status",
        )],
        Problem::Skipped { .. } => {
            runs().take(1).map(|run| steps::inspect(run, "See why it was skipped", "why")).collect()
        }
        Problem::LeaderBehind => vec![steps::see_leader()],
        Problem::NoExecutor { .. } => start_executors(affected, None),
        Problem::NoFittingExecutor { .. } => {
            let roll_back_step =
                affected.named().find_map(|(_, suspect)| suspect?.roll_back_step.as_deref().cloned());
            start_executors(affected, None).into_iter().chain(roll_back_step).collect()
        }
        Problem::AwayFromRoster { .. } => {
            let forget =
                format!("belfry executor forget {}", absent_executors(affected).first().unwrap_or(&"NAME"));
            vec![
                steps::advice("Start the executor under the same name, and it makes up for its runs", ""),
                steps::advice("If it is gone for good, take it off the rosters", forget),
            ]
        }
        Problem::Limit { limit: Limit::ItemRuns { group, .. }, .. } => {
            let set = format!("belfry schedule set {} --each-max …", short(group));
            vec![steps::advice("Let more items run at once, or allow more time with --start-grace", set)]
        }
        Problem::RosterFull { schedule, .. } => vec![
            steps::see_namespace(crate::names::namespace_of(schedule)),
            steps::advice("Take executors that are gone off the rosters", "belfry executor forget NAME"),
        ],
        Problem::NoExecutorOfNamespace { namespace, .. } => start_executors(affected, Some(namespace)),
        Problem::Limit { pool, limit: Limit::PoolPaused { .. } } => vec![steps::resume_pool(pool)],
        Problem::Limit { pool, limit: Limit::PoolSlots(_) } => {
            see_wait().chain([steps::widen_pool(pool)]).collect()
        }
        Problem::Limit { limit: Limit::NamespaceRuns { namespace, .. }, .. } => {
            see_wait().chain([steps::see_namespace(namespace)]).collect()
        }
        Problem::ExecutorsBusy { .. } => see_wait().chain(start_executors(affected, None)).collect(),
        Problem::OverdueInPool { .. } | Problem::Overdue { .. } | Problem::WaitsForUpstream { .. } => {
            see_wait().collect()
        }
        Problem::Cluster(cluster) => cluster.steps(affected.former_seen_at),
        Problem::NodeAway { node, is_surplus: true, .. } => vec![
            steps::advice(
                "If another node has replaced it, remove it",
                format!("belfry cluster remove {node}"),
            ),
            steps::advice("Otherwise start the node, or fix its network", ""),
        ],
        Problem::NodeAway { node, is_led, .. } => {
            let remove = format!("belfry cluster remove {node}");
            // Members change only under a leader.
            let remove =
                is_led.then(|| steps::advice("If it is gone for good, remove it and add another", remove));
            [steps::advice("Start the node, or fix its network", "")].into_iter().chain(remove).collect()
        }
        Problem::ClockOff { .. } => {
            vec![steps::advice("Fix the time service on that machine", "timedatectl")]
        }
        Problem::DiskLow { .. } => {
            vec![steps::advice("Free some space on its disk, or enlarge the disk", "")]
        }
        Problem::DiskSlow { .. } => vec![
            steps::advice("Look for other writers or a throttled volume on that machine", "iostat -x 1"),
            steps::advice("Give the node a faster disk, or one of its own", ""),
        ],
        Problem::ChannelFailing { channel, .. } => {
            let test = format!("belfry channel test {}", short(channel));
            vec![steps::advice("Fix the receiver or the channel, then test it", test)]
        }
        Problem::SettingsDiffer(_) => vec![steps::advice(
            "Compare the values of the nodes, make them equal, and restart the nodes that you have changed",
            "belfry node --config FILE --print-config",
        )],
        Problem::SetNotInForce(set) => set.steps(),
        Problem::UnsafeHosts(hosts) => hosts.steps(),
        Problem::NoMatch(name) => name.steps(),
        Problem::ArchiveBehind(archive) => archive.steps(),
        Problem::CalendarEnding { calendar, .. } => vec![
            steps::advice(
                "Add a newer file, with the same filters as before",
                format!("belfry calendar import {} FILE", short(calendar)),
            ),
            steps::advice(
                "Or add the days by hand",
                format!("belfry calendar set {} --day DAY --until DATE", short(calendar)),
            ),
        ],
        Problem::TokenExpiring { account, .. } => {
            let token = format!("belfry account token {account}");
            vec![steps::advice("If the account is still in use, give it a new token", token)]
        }
    };
    let replacements = affected.named().filter_map(|(_, suspect)| suspect?.replace_step.as_deref().cloned());
    vec![all.into_iter().chain(replacements).collect()]
}

/// Reports whether the owed work of each schedule dates from a restore. One repair then takes it all.
fn is_all_restored(affected: &Affected<'_>) -> bool {
    let is_restored = |suspect: &Suspect| suspect.owed.as_ref().is_some_and(|it| it.is_restored);
    affected.schedules.values().all(|suspect| suspect.is_some_and(is_restored))
}

/// The steps for the newest UNKNOWN runs: one repair for each schedule, or else one verdict for each run.
fn for_unknown(affected: &Affected<'_>) -> Vec<Vec<pb::Step>> {
    let mut groups: Vec<Vec<pb::Step>> = Vec::new();
    for run in affected.runs.iter().filter_map(|run| affected.unsettled.iter().find(|it| it.run == run.0)) {
        let step = steps::for_unknown(&run.run.1, &run.executor, run.can_repair);
        if !groups.iter().any(|group| group.contains(&step)) {
            let look =
                run.can_repair.then(|| steps::inspect(&run.run.1, "See what is known of the run", "why"));
            groups.push(look.into_iter().chain([step]).collect());
        }
    }
    groups
}

/// Replaces the repair of one item by that of its group, if several items outside the view hold it up.
fn repair_upstream_items(problem: &Problem, affected: &Affected<'_>, first: &mut [pb::Step]) {
    let Problem::OwedWork { schedule, .. } = problem else { return };
    let outside = affected.schedules.values().flatten().filter(|suspect| suspect.is_outside);
    if outside.count() > 1
        && let Some(step) = first.iter_mut().find(|step| step.action() == pb::step::Action::Repair)
    {
        *step = steps::repair(schedule, &step.text);
    }
}

/// The names of the executors on rosters that are missing.
fn absent_executors<'a>(affected: &Affected<'a>) -> BTreeSet<&'a str> {
    let name = |need: &&'a Need| match &need.taker {
        Taker::Named(name) => Some(name.as_str()),
        Taker::Any | Taker::KnowsItems => None,
    };
    affected.needs.iter().filter_map(name).collect()
}

/// The steps that start one executor of each missing kind. The step for a refused executor comes first.
fn start_executors(affected: &Affected<'_>, namespace: Option<&str>) -> Vec<pb::Step> {
    let start = |need: &&Need| steps::start_executor(&need.pool, &need.handler, &need.labels, namespace);
    let mut ways: Vec<_> = affected.needs.iter().map(start).collect();
    ways.dedup();
    ways.truncate(KINDS_MAX);
    ways.extend(affected.if_moved.values().take(KINDS_MAX).cloned());
    if affected.refusal.is_some()
        && let Some(need) = affected.needs.first()
    {
        ways.insert(0, steps::admit_executor(&need.pool));
    }
    ways
}

fn after_colon(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!(": {text}") }
}
