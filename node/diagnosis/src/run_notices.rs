//! The messages about single runs. A cursor follows the ledger, and the rows hold the words until they are sent.
//!
//! - ENDED-1: a channel hears once of each end that it asks for. UNKNOWN is such an end, and so is a result that follows it.

use std::collections::BTreeSet;
use std::time::Duration;

use belfry_core::run::{Ending, RunState, StateSet};
use belfry_core::{Run, RunId, Schedule, State, UnixMillis};
use belfry_internal::notice::Kind;
use belfry_internal::{ChannelMemory, Notice, RunCursor};
use belfry_proto::v1::channel::EveryRun;

use crate::incidents::{next_step, pack, single, unpack};
use crate::names;
use crate::now::event::of_ended;

/// Rows read under one lock: some milliseconds.
const SLICE_MAX: usize = 8192;

/// Rows without a result that the cursor remembers. At this number it waits for some of them to end.
const OPEN_MAX: usize = 20_000;

/// Ended runs that wait for their messages. Slack takes an hour for them.
const ENDED_MAX: usize = 4096;

/// Messages about runs in the outbox that have not been refused.
const QUEUED_MAX: usize = 4;

/// Messages about runs in the outbox, with the refused ones. Up to this number, these do not hold up the others.
const KEPT_MAX: usize = 64;

/// The runs that a channel wants.
pub struct Wanted<'a> {
    /// Selects their schedules.
    pub is_about: &'a dyn Fn(&Schedule) -> bool,
    /// Their ends.
    pub kinds: Vec<EveryRun>,
    /// The time of the edit that asked for them.
    pub since: UnixMillis,
}

impl Wanted<'_> {
    fn covers(&self, state: &State, run: &Run) -> bool {
        state.schedule(run.schedule).is_some_and(self.is_about)
    }

    fn has(&self, state: &State, run: &Run, ending: Ending) -> bool {
        let fits = |kind: &EveryRun| match kind {
            EveryRun::Failed => matches!(ending, Ending::Failed(_) | Ending::TimedOut),
            EveryRun::Succeeded => ending == Ending::Succeeded,
            // The output of an UNKNOWN run comes with its result.
            EveryRun::Output => {
                let report = state.report(run.id);
                !run.state.is_unknown()
                    && report.is_some_and(|report| !report.output_tail.is_empty() || report.output_dropped)
            }
            EveryRun::Unknown => run.state.is_unknown(),
            EveryRun::Expired => ending == Ending::Expired,
            EveryRun::Slow => exceeded(state, run).is_some(),
            EveryRun::Unspecified => false,
        };
        // A person who settles a run knows of it.
        run.rare.resolution.is_none() && self.kinds.iter().any(fits) && self.covers(state, run)
    }
}

/// The expected duration, if the last attempt of an ended run took longer.
pub fn exceeded(state: &State, run: &Run) -> Option<Duration> {
    let RunState::Ended { at, lease: Some(lease), .. } = &run.state else { return None };
    let liveness = &state.schedule(run.schedule)?.definition.liveness;
    let expected = liveness.warn_after?;
    // The true end of a run whose executor vanished is not known.
    let is_slow = !liveness.disabled && !run.state.is_unknown() && *at > lease.begun_at.plus(expected);
    is_slow.then_some(expected)
}

/// Moves the cursor over a slice of the ledger. Returns true if there is more to read.
pub fn follow(memory: &mut ChannelMemory, state: &State, wanted: &Wanted<'_>) -> bool {
    if wanted.kinds.is_empty() {
        (memory.cursor, memory.ended_runs, memory.unknown_runs) = (None, Vec::new(), Vec::new());
        return false;
    }
    let cursor = memory.cursor.get_or_insert_with(|| start(state, wanted));
    let told: BTreeSet<_> = unpack(&cursor.unknown).collect();
    let former: BTreeSet<_> = unpack(&cursor.open).chain(told.iter().copied()).collect();
    let room = OPEN_MAX.saturating_sub(former.len()).min(SLICE_MAX);
    let new: Vec<_> = state.runs_from(RunId(cursor.next)).take(room).collect();
    let (mut open, mut unknown) = (Vec::new(), Vec::new());
    for run in former.into_iter().filter_map(|id| state.run(RunId(id))).chain(new.iter().copied()) {
        let (id, is_unknown) = (run.id.0, run.state.is_unknown());
        let was_told = is_unknown && told.contains(&id);
        let is_news = !was_told && run.state.ending().is_some_and(|ending| wanted.has(state, run, ending));
        if is_news {
            if memory.ended_runs.len() + memory.unknown_runs.len() >= ENDED_MAX {
                memory.dropped += 1;
            } else if is_unknown {
                memory.unknown_runs.push(id);
            } else {
                memory.ended_runs.push(id);
            }
        }
        // The executor of an UNKNOWN run may still report its result.
        if is_unknown && (was_told || is_news) {
            unknown.push(id);
        } else if (is_unknown || run.state.ending().is_none()) && wanted.covers(state, run) {
            open.push(id);
        }
    }
    let next = new.last().map_or(cursor.next, |last| last.id.0 + 1);
    *cursor = RunCursor { next, open: pack(&open), unknown: pack(&unknown) };
    new.len() == SLICE_MAX
}

/// A cursor before the rows that were made since the edit, with the older ones that are not over.
fn start(state: &State, wanted: &Wanted<'_>) -> RunCursor {
    let mut older = state.runs_before(RunId(u64::MAX)).skip_while(|run| run.created_at >= wanted.since);
    let next = older.next().map_or(0, |run| run.id.0 + 1);
    let active = state.runs_within(RunId(0)..RunId(next), StateSet::named(["DUE", "RUNNING"]));
    let open: BTreeSet<_> =
        active.filter(|run| wanted.covers(state, run)).map(|run| run.id.0).take(OPEN_MAX).collect();
    RunCursor { next, open: pack(&open), unknown: Vec::new() }
}

/// Moves the oldest ended run into the outbox, if that has room. UNKNOWN runs go first, so a late result follows its UNKNOWN.
pub fn queue(memory: &mut ChannelMemory, state: &State, uid: u64) {
    let kept = || memory.outbox.iter().filter(|notice| notice.kind() == Kind::Run);
    let queued = kept().filter(|notice| notice.refused_unix_ms.is_none()).count();
    let has_room = queued < QUEUED_MAX && kept().count() < KEPT_MAX;
    while has_room && memory.unknown_runs.len() + memory.ended_runs.len() > 0 {
        let notice = if memory.unknown_runs.is_empty() {
            notice(state, RunId(memory.ended_runs.remove(0)), uid)
        } else {
            unknown_notice(state, RunId(memory.unknown_runs.remove(0)), uid)
        };
        match notice {
            Some(notice) => return memory.outbox.push(notice),
            // Retention has dropped its row.
            None => memory.dropped += 1,
        }
    }
}

/// The message about a run that became UNKNOWN. The run may have got a result while the receiver was down.
fn unknown_notice(state: &State, id: RunId, uid: u64) -> Option<Notice> {
    const UNKNOWN: &str = "UNKNOWN";
    let mut notice = notice(state, id, uid)?;
    if notice.cause != UNKNOWN {
        notice.text = format!("{} was UNKNOWN, and is now {}", names::short(&notice.run), notice.cause);
        notice.urgent = false;
    }
    notice.id.push_str("-unknown");
    let (cause, first_cause) = (UNKNOWN.to_owned(), UNKNOWN.to_owned());
    Some(Notice { thread: notice.id.clone(), cause, first_cause, ..notice })
}

fn notice(state: &State, id: RunId, uid: u64) -> Option<Notice> {
    let run = state.run(id)?;
    let RunState::Ended { ending, at, .. } = &run.state else { return None };
    let schedule = state.schedule(run.schedule)?;
    let name = names::run_name(&schedule.key, run);
    let slow = exceeded(state, run)
        .map(|expected| format!(" after more than {}", belfry_timing::format_duration(expected)));
    let message = state.report(id).and_then(|report| report.message.lines().next());
    let message = message.map(|message| format!(": {message:.200}")).unwrap_or_default();
    Some(Notice {
        cause: ending.name().to_owned(),
        first_cause: ending.name().to_owned(),
        urgent: matches!(ending, Ending::Failed(_) | Ending::TimedOut | Ending::Unknown(_) | Ending::Expired),
        text: format!("{} {}{}{message}", names::short(&name), ending.name(), slow.unwrap_or_default()),
        schedule_count: 1,
        schedules: vec![names::schedule_name(&schedule.key)],
        next_step: of_ended(state, schedule, run).as_ref().map(next_step).unwrap_or_default(),
        page: name.clone(),
        run: name,
        ..single(Kind::Run, format!("{uid}-{}", names::own_key(schedule, run)), *at)
    })
}
