//! The messages about single runs. A cursor follows the ledger, and the rows hold the words until they are sent.

use std::collections::BTreeSet;

use belfry_core::run::{Ending, StateSet};
use belfry_core::{Run, RunId, Schedule, State, UnixMillis};
use belfry_diagnosis::incidents::{next_step, pack, unpack};
use belfry_diagnosis::now::event::of_ended;
use belfry_internal::notice::Kind;
use belfry_internal::{ChannelMemory, Notice, RunCursor};
use belfry_proto::v1::channel::EveryRun;

use super::outbox;
use crate::names;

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
pub(super) struct Wanted<'a> {
    pub(super) is_about: &'a dyn Fn(&Schedule) -> bool,
    pub(super) kinds: Vec<EveryRun>,
    /// The time of the edit that asked for them.
    pub(super) since: UnixMillis,
}

impl Wanted<'_> {
    fn covers(&self, state: &State, run: &Run) -> bool {
        state.schedule(run.schedule).is_some_and(self.is_about)
    }

    fn has(&self, state: &State, run: &Run, ending: Ending) -> bool {
        let fits = |kind: &EveryRun| match kind {
            EveryRun::Failed => matches!(ending, Ending::Failed(_) | Ending::TimedOut),
            EveryRun::Succeeded => ending == Ending::Succeeded,
            EveryRun::Output => state
                .report(run.id)
                .is_some_and(|report| !report.output_tail.is_empty() || report.output_dropped),
            EveryRun::Unspecified => false,
        };
        // A person who settles a run knows of it.
        run.rare.resolution.is_none() && self.kinds.iter().any(fits) && self.covers(state, run)
    }
}

/// Moves the cursor over a slice of the ledger. Returns true if there is more to read.
pub(super) fn follow(memory: &mut ChannelMemory, state: &State, wanted: &Wanted<'_>) -> bool {
    if wanted.kinds.is_empty() {
        (memory.cursor, memory.ended_runs) = (None, Vec::new());
        return false;
    }
    let cursor = memory.cursor.get_or_insert_with(|| start(state, wanted));
    let former = unpack(&cursor.open).filter_map(|id| state.run(RunId(id)));
    let room = OPEN_MAX.saturating_sub(cursor.open.len()).min(SLICE_MAX);
    let new: Vec<_> = state.runs_from(RunId(cursor.next)).take(room).collect();
    let mut open = Vec::new();
    for run in former.chain(new.iter().copied()) {
        // The executor of an UNKNOWN run may still report its result.
        let ending = if run.state.is_unknown() { None } else { run.state.ending() };
        match ending {
            None => open.extend(wanted.covers(state, run).then_some(run.id.0)),
            Some(ending) if !wanted.has(state, run, ending) => {}
            Some(_) if memory.ended_runs.len() < ENDED_MAX => memory.ended_runs.push(run.id.0),
            Some(_) => memory.dropped += 1,
        }
    }
    *cursor = RunCursor { next: new.last().map_or(cursor.next, |last| last.id.0 + 1), open: pack(&open) };
    new.len() == SLICE_MAX
}

/// A cursor before the rows that were made since the edit, with the older ones that are not over.
fn start(state: &State, wanted: &Wanted<'_>) -> RunCursor {
    let mut older = state.runs_before(RunId(u64::MAX)).skip_while(|run| run.created_at >= wanted.since);
    let next = older.next().map_or(0, |run| run.id.0 + 1);
    let active = state.runs_within(RunId(0)..RunId(next), StateSet::named(["DUE", "RUNNING"]));
    let open: BTreeSet<_> =
        active.filter(|run| wanted.covers(state, run)).map(|run| run.id.0).take(OPEN_MAX).collect();
    RunCursor { next, open: pack(&open) }
}

/// Moves the oldest ended run into the outbox, if that has room.
pub(super) fn queue(memory: &mut ChannelMemory, state: &State, uid: u64) {
    let kept = || memory.outbox.iter().filter(|notice| notice.kind() == Kind::Run);
    let queued = kept().filter(|notice| notice.refused_unix_ms.is_none()).count();
    let has_room = queued < QUEUED_MAX && kept().count() < KEPT_MAX;
    while has_room && !memory.ended_runs.is_empty() {
        match notice(state, RunId(memory.ended_runs.remove(0)), uid) {
            Some(notice) => return memory.outbox.push(notice),
            // Retention has dropped its row.
            None => memory.dropped += 1,
        }
    }
}

fn notice(state: &State, id: RunId, uid: u64) -> Option<Notice> {
    let run = state.run(id)?;
    let (schedule, ending) = (state.schedule(run.schedule)?, run.state.ending()?);
    let name = names::run_name(&schedule.key, run);
    let message = state.report(id).and_then(|report| report.message.lines().next());
    let message = message.map(|message| format!(": {message:.200}")).unwrap_or_default();
    Some(Notice {
        cause: ending.name().to_owned(),
        first_cause: ending.name().to_owned(),
        urgent: matches!(ending, Ending::Failed(_) | Ending::TimedOut),
        text: format!("{} {}{message}", names::short(&name), ending.name()),
        schedule_count: 1,
        schedules: vec![names::schedule_name(&schedule.key)],
        next_step: of_ended(state, schedule, run).as_ref().map(next_step).unwrap_or_default(),
        page: name.clone(),
        run: name,
        ..outbox::single(Kind::Run, format!("{uid}-{}", names::own_key(schedule, run)), run.state.ended_at()?)
    })
}
