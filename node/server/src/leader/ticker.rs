//! The ticker proposes rows for instants that have come.
//!
//! It reads the due index and never computes "the next time after now". An instant that passed without a
//! leader is therefore due, not lost. One timer serves all schedules; an idle schedule costs nothing.
//!
//! A changed calendar makes its schedules outdated, and the ticker computes their next instants again before it fires
//! them. Instants before the change follow the former calendar. A schedule whose instants a holiday can move is also
//! outdated after each row, and the ticker then stores which occurrences have passed. So no calendar changes in between,
//! and a `Fire` carries nothing for it.

mod lookout;
pub(super) mod searches;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use belfry_core::command::{Action, Command, Fire, FireGroup, FireTally, Freeze, Outcome, Retimed};
use belfry_core::definition::Timing;
use belfry_core::{Definition, DrawnId, Generation, Revision, Schedule, ScheduleId, State, UnixMillis};
use bytes::Bytes;

use self::lookout::{Due, FOUND_PART, Lookout};
use self::searches::{Handover, Search};
use super::right_of_way::HeldInstants;
use super::{Shared, Watchdog, pace};
use crate::names;
use crate::timings::{Calendars, CompiledTiming, TimingFault, Timings, spread_for, stored_occurrences};
use belfry_timing::{Budget, Occurrences, Spent};

/// Instants of one schedule in one batch while it catches up. The limit keeps a long
/// backlog from delaying other schedules.
const CHAIN_MAX: usize = 512;

/// Schedules in the first batch of a storm. Each full batch is followed by one of four times its size, up to
/// the limit. The first runs thus reach executors while the rest is still being fired.
const FIRST_BATCH: usize = 256;

/// The part of a full batch that is reserved for the latest instants. They do not wait for the end of a storm
/// or of a backlog that is still being fired; otherwise a schedule that fires often would fall behind. A
/// fourth is more than is usually due beside a storm, and makes the storm a third longer at most. Schedules
/// that are due within the storm wait in order of instant and handle, unless the [`Lookout`] finds them.
const LATEST_PART: usize = 4;

/// Longest sleep. The ticker notices a jump of the wall clock after at most this time.
const SLEEP_MAX: Duration = Duration::from_millis(500);

/// Pause after a proposal that failed.
const RETRY_AFTER: Duration = Duration::from_millis(50);

/// Questions of the ticker for one instant: about what firing a schedule costs in any case. Longer searches are made
/// beside the ticker.
const QUICK_QUESTIONS: u32 = 128;

/// Schedules that the ticker leaves out, each with its generation: this build cannot evaluate their timing, or they are
/// handed over for a search. An edit makes a new generation, which is tried at once. The text is the fault, until it is
/// in the log.
type LeftOut = HashMap<(ScheduleId, Generation), Option<String>>;

/// The time that a search for instants may take.
#[derive(Clone, Copy)]
enum Effort {
    /// [`QUICK_QUESTIONS`] for each instant.
    Quick,
    /// Searches go to their end, and none begins after this instant.
    Until(tokio::time::Instant),
}

/// A schedule whose instant has come.
#[derive(Clone)]
struct DueSchedule {
    id: ScheduleId,
    generation: Generation,
    nominal_at: UnixMillis,
    definition: Arc<Definition>,
    calendars: Calendars,
    /// The uid and the spread window of a schedule whose runs are spread.
    spread: Option<(DrawnId, Duration)>,
}

/// The schedules of one round of firing.
struct Batch {
    due: Vec<DueSchedule>,
    is_full: bool,
    /// The earliest instant of a schedule that can fire.
    next: Option<UnixMillis>,
}

/// A schedule whose calendars changed since its next instant was computed.
struct OutdatedSchedule {
    id: ScheduleId,
    generation: Generation,
    definition: Arc<Definition>,
    calendars: Calendars,
    watermark: UnixMillis,
    occurrences: Occurrences,
    /// An edit has left out the instant at the watermark (SLIP-5).
    leaves_out: bool,
    cause: OutdatedBy,
    /// The revision of the calendars that its next instant was computed with.
    timed_with: Revision,
}

/// The event that made a schedule outdated.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OutdatedBy {
    Calendar,
    /// A timing that moves has fired at the watermark.
    Row,
    /// A timing that moves was given at the watermark.
    Timing,
}

impl OutdatedSchedule {
    /// The next instant after a change of the calendars at `after`, or after the watermark, and the occurrences to store.
    fn retimed(
        &self,
        timing: &CompiledTiming,
        after: UnixMillis,
        budget: &mut Budget,
    ) -> Result<Retimed, Spent> {
        let (mut occurrences, watermark) = (self.occurrences.clone(), self.watermark.0);
        let next = if self.cause != OutdatedBy::Calendar {
            occurrences.note(timing, watermark, self.cause == OutdatedBy::Row, budget)?;
            occurrences.next(timing, watermark, budget)?
        } else if !self.definition.timing.moves {
            occurrences.forget_before(watermark);
            occurrences.next(timing, after.0, budget)?
        } else if self.calendars.has_new_holidays(&self.definition.timing, self.timed_with)
            && occurrences.has_overdue(timing, after.0, budget)?
        {
            Some(after.0.max(watermark + 1))
        } else if self.leaves_out {
            occurrences.all_done().next(timing, after.0, budget)?
        } else {
            // An occurrence that had passed without a row may be ahead again.
            occurrences.note(timing, after.0, false, budget)?;
            occurrences.next(timing, after.0, budget)?
        };
        Ok(Retimed {
            schedule: self.id,
            generation: self.generation,
            calendars: self.calendars.revision(),
            next_fire_at: next.map(UnixMillis),
            occurrences: occurrences.encode(),
        })
    }
}

/// Proposes fires until the reign ends.
pub(super) async fn run(shared: Arc<Shared>, watchdog: Arc<Watchdog>, mut handover: Handover) {
    let mut applied = shared.replica.applied();
    // Each fault is logged once. The next leader tries these schedules again.
    let (mut left_out, mut known) = (LeftOut::new(), 0);
    let batch_max = shared.limits.fire_batch_max;
    let mut batch = FIRST_BATCH.min(batch_max);
    // It exists from a full batch to the end of that storm.
    let mut lookout = None::<Lookout>;
    let mut returned = Vec::new();
    loop {
        if left_out.len() > known {
            tell(&shared, &mut left_out);
        }
        returned.extend(std::iter::from_fn(|| handover.back.try_recv().ok()).flatten());
        returned.drain(..).for_each(|key| _ = left_out.remove(&key));
        known = left_out.len();
        let hand_over = |search: Search, left_out: &mut LeftOut| {
            left_out.insert(search.key(), None);
            // The owner of the other task ends the process if it has failed.
            let _ = handover.give.send(search);
        };
        applied.mark_unchanged();
        let (now, timings) = (shared.clock.now(), &shared.timings);
        // A round of firing follows each round of retiming, so that edits of calendars hold up no other schedule.
        let outdated =
            shared.replica.read(|state| collect_outdated(state, timings, batch_max, &mut left_out));
        let had_outdated = !outdated.is_empty();
        if had_outdated {
            let (retimed, costly) = retime(timings, outdated, now, Effort::Quick, &mut left_out);
            costly.into_iter().for_each(|outdated| hand_over(Search::Outdated(outdated), &mut left_out));
            if propose_retimed(&shared, now, retimed).await {
                watchdog.note_round();
            } else {
                tokio::time::sleep(RETRY_AFTER).await;
                continue;
            }
        }
        let now = shared.clock.now();
        let mut held = HeldInstants::new(&shared.right_of_way);
        let Batch { due, is_full, next } = shared
            .replica
            .read(|state| collect(state, timings, now, (batch, lookout.as_mut()), &mut left_out, &mut held));
        lookout = is_full.then(|| lookout.take().unwrap_or_default());
        if !due.is_empty() {
            let pace = pace::FIRES.begin();
            let size = due.len();
            let (groups, costly) = compute(timings, due, now, (batch_max, Effort::Quick), &mut left_out);
            costly.into_iter().for_each(|due| hand_over(Search::Due(due), &mut left_out));
            if propose(&shared, now, groups).await {
                watchdog.note_round();
            } else {
                // Leadership is ending, or the disk is slow. The instants stay due.
                tokio::time::sleep(RETRY_AFTER).await;
            }
            // A full batch means that more schedules are due, even if the limit makes it small.
            if is_full {
                batch = batch.saturating_mul(4).min(batch_max);
                super::housekeeping::let_catch_up(&shared).await;
            } else {
                batch = FIRST_BATCH.min(batch_max);
                pace.rest(size).await;
            }
            continue;
        }
        if had_outdated {
            continue;
        }
        watchdog.note_round();
        let sleep = next.map_or(SLEEP_MAX, |next| next.since(now).min(SLEEP_MAX));
        let sleep = held.first_end().map_or(sleep, |left| left.min(sleep));
        tokio::select! {
            biased;
            changed = applied.changed() => if changed.is_err() { return },
            Some(back) = handover.back.recv() => returned = back,
            () = tokio::time::sleep(sleep) => {}
        }
    }
}

/// Records that this build cannot evaluate the timing of a schedule.
fn give_up(id: ScheduleId, generation: Generation, fault: &TimingFault, left_out: &mut LeftOut) {
    left_out.insert((id, generation), Some(fault.to_string()));
}

/// Logs new faults, with the names of their schedules.
fn tell(shared: &Shared, left_out: &mut LeftOut) {
    for ((id, _), fault) in left_out {
        let Some(fault) = fault.take() else { continue };
        let schedule = shared.replica.read(|state| Some(names::schedule_name(&state.schedule(*id)?.key)));
        tracing::error!(schedule, fault, "this node cannot fire a schedule");
    }
}

/// Collects at most `batch_max` due schedules. If more are due, the batch has those that the lookout has found, those
/// that have waited longest, and some of the latest instants.
fn collect(
    state: &State,
    timings: &Timings,
    now: UnixMillis,
    (batch_max, lookout): (usize, Option<&mut Lookout>),
    left_out: &mut LeftOut,
    held: &mut HeldInstants<'_>,
) -> Batch {
    let mut look = |due| if held.holds(state, due) { None } else { look_at(state, timings, due, left_out) };
    let found = lookout.map_or_else(BTreeSet::new, |lookout| lookout.take_turn(state, now, batch_max));
    let mut due: Vec<_> = found.iter().copied().filter_map(&mut look).collect();
    // `compute` gives the free room to the first schedules that are behind.
    let batch_max = if due.is_empty() { batch_max } else { batch_max - batch_max / FOUND_PART };
    let mut look = |due| if found.contains(&due) { None } else { look(due) };
    let mut earliest = state.due().until(now).peekable();
    let earliest_max = batch_max - batch_max / LATEST_PART;
    while due.len() < earliest_max {
        let Some(next) = earliest.next() else { break };
        due.extend(look(next));
    }
    if let Some((reached, _)) = earliest.peek().copied() {
        let latest = state.due().latest(reached, now).filter_map(&mut look);
        due.extend(latest.take(batch_max - due.len()));
        // If room is left, all later instants are in the batch. Fill it up with
        // schedules that are due at `reached`.
        let rest = earliest.take_while(|(at, _)| *at == reached).filter_map(look);
        due.extend(rest.take(batch_max - due.len()));
    }
    let is_left_out = |id: ScheduleId| {
        state.schedule(id).is_some_and(|schedule| {
            left_out.contains_key(&(id, schedule.generation)) || state.awaits_chores(schedule)
        })
    };
    let mut rest = state.due().all().filter(|(_, id)| !is_left_out(*id) && !held.contains(*id));
    Batch { is_full: due.len() == batch_max, due, next: rest.next().map(|(at, _)| at) }
}

/// Gathers the data that firing a schedule needs. Returns `None` if it is left out, or has to wait for a retiming or for chores.
fn look_at(
    state: &State,
    timings: &Timings,
    (nominal_at, id): Due,
    left_out: &mut LeftOut,
) -> Option<DueSchedule> {
    let schedule = state.schedule(id).filter(|schedule| !left_out.contains_key(&(id, schedule.generation)));
    let schedule = schedule.filter(|schedule| !state.is_outdated(id) && !state.awaits_chores(schedule))?;
    let (generation, definition) = (schedule.generation, schedule.definition.clone());
    let calendars = match timings.calendars(state, &schedule.key.namespace, &definition.timing) {
        Ok(calendars) => calendars,
        Err(fault) => {
            give_up(id, generation, &fault, left_out);
            return None;
        }
    };
    let window = definition.timing.spread.or_else(|| state.namespace(&schedule.key.namespace)?.spread);
    let spread = window.map(|window| (schedule.uid.clone(), window));
    Some(DueSchedule { id, generation, nominal_at, definition, calendars, spread })
}

/// Collects at most `batch_max` schedules whose next instant must be computed again.
fn collect_outdated(
    state: &State,
    timings: &Timings,
    batch_max: usize,
    left_out: &mut LeftOut,
) -> Vec<OutdatedSchedule> {
    let mut outdated = Vec::new();
    for id in state.outdated() {
        if outdated.len() == batch_max {
            break;
        }
        let schedule =
            state.schedule(id).filter(|schedule| !left_out.contains_key(&(id, schedule.generation)));
        let Some(schedule) = schedule else { continue };
        let definition = schedule.definition.clone();
        match timings.calendars(state, &schedule.key.namespace, &definition.timing) {
            Ok(calendars) => {
                let (generation, watermark) = (schedule.generation, schedule.timed_after());
                let has_row =
                    schedule.handed_until >= watermark && schedule.handed_until != schedule.first_window_at;
                let cause = match definition.timing.moves && schedule.timed_with == Schedule::UNTIMED {
                    true if has_row => OutdatedBy::Row,
                    true => OutdatedBy::Timing,
                    false => OutdatedBy::Calendar,
                };
                let occurrences = stored_occurrences(schedule, &definition.timing);
                outdated.push(OutdatedSchedule {
                    id,
                    generation,
                    definition,
                    calendars,
                    watermark,
                    occurrences,
                    leaves_out: schedule.rare().second_instant.is_some(),
                    cause,
                    timed_with: schedule.timed_with,
                });
            }
            Err(fault) => give_up(id, schedule.generation, &fault, left_out),
        }
    }
    outdated
}

/// Computes the next instant of each schedule by its current calendars. The search starts at the
/// change of the calendars, but never before the watermark, because earlier instants have their
/// rows. If the change lies ahead of this leader's clock, the search starts at `now`, so that no
/// instant before the change is lost. Also returns the schedules that need more effort.
fn retime(
    timings: &Timings,
    outdated: Vec<OutdatedSchedule>,
    now: UnixMillis,
    effort: Effort,
    left_out: &mut LeftOut,
) -> (Vec<Retimed>, Vec<OutdatedSchedule>) {
    let (mut retimed, mut costly) = (Vec::with_capacity(outdated.len()), Vec::new());
    for (index, schedule) in outdated.into_iter().enumerate() {
        let after = schedule.watermark.max(schedule.calendars.changed_at().min(now));
        let timing = (&schedule.definition.timing, &schedule.calendars);
        let compiled = compile(timings, timing, effort, index == 0);
        match compiled
            .map(|it| it.and_then(|(timing, mut budget)| schedule.retimed(&timing, after, &mut budget).ok()))
        {
            Ok(Some(one)) => retimed.push(one),
            Ok(None) => costly.push(schedule),
            Err(fault) => give_up(schedule.id, schedule.generation, &fault, left_out),
        }
    }
    (retimed, costly)
}

/// Computes the fires of due schedules, each with the instant that follows. A schedule that is behind gets a
/// chain of fires, each of which continues at the end of the one before. Also returns the schedules that need more effort.
fn compute(
    timings: &Timings,
    due: Vec<DueSchedule>,
    now: UnixMillis,
    (batch_max, effort): (usize, Effort),
    left_out: &mut LeftOut,
) -> (Vec<FireGroup>, Vec<DueSchedule>) {
    let mut costly = Vec::new();
    let mut groups = BTreeMap::<UnixMillis, Vec<Fire>>::new();
    // In a storm most schedules share their timing: compute each (timing, instant) once.
    let mut known = HashMap::<(&Bytes, Revision, UnixMillis), Instant>::new();
    // Many schedules in a row share their whole definition: compare pointers before hashing.
    let mut last = None::<(&Arc<Definition>, Revision, UnixMillis, Instant)>;
    let mut room = batch_max.saturating_sub(due.len());
    for (index, schedule) in due.iter().enumerate() {
        let (timing, revision) = (&schedule.definition.timing.declared, schedule.calendars.revision());
        let (rules, mut nominal_at) =
            ((&schedule.definition.timing, &schedule.calendars), schedule.nominal_at);
        for link in 0..CHAIN_MAX {
            if link > 0 {
                if room == 0 {
                    break;
                }
                room -= 1;
            }
            let is_same = |(definition, as_of, at, _): &(&Arc<Definition>, Revision, UnixMillis, Instant)| {
                Arc::ptr_eq(definition, &schedule.definition) && (*as_of, *at) == (revision, nominal_at)
            };
            let instant = match last.filter(is_same) {
                Some((.., instant)) => instant,
                None => match known.get(&(timing, revision, nominal_at)) {
                    Some(instant) => *instant,
                    None => match evaluate(timings, rules, nominal_at, effort, (index, link) == (0, 0)) {
                        Ok(Some(instant)) => *known.entry((timing, revision, nominal_at)).or_insert(instant),
                        Ok(None) => {
                            // A chain that ends early is due again in the next round.
                            costly.extend((link == 0).then(|| schedule.clone()));
                            break;
                        }
                        Err(fault) => {
                            give_up(schedule.id, schedule.generation, &fault, left_out);
                            break;
                        }
                    },
                },
            };
            last = Some((&schedule.definition, revision, nominal_at, instant));
            let spread_for = schedule
                .spread
                .as_ref()
                .map_or(Duration::ZERO, |(uid, window)| spread_for(uid, *window, nominal_at, instant.next));
            let fire = Fire::new(schedule.id, schedule.generation, instant.next);
            groups.entry(nominal_at).or_default().push(Fire { spread_for, freeze: instant.freeze, ..fire });
            match instant.next {
                // A timing that moves is retimed after each row.
                Some(next) if next <= now && !schedule.definition.timing.moves => nominal_at = next,
                _ => break,
            }
        }
    }
    (groups.into_iter().map(|(nominal_at, fires)| FireGroup { nominal_at, fires }).collect(), costly)
}

/// The evaluation of a timing at one of its instants.
#[derive(Clone, Copy)]
struct Instant {
    next: Option<UnixMillis>,
    freeze: Freeze,
}

/// Evaluates a timing. Returns `None` if that needs more effort.
fn evaluate(
    timings: &Timings,
    (timing, calendars): (&Timing, &Calendars),
    at: UnixMillis,
    effort: Effort,
    is_first: bool,
) -> Result<Option<Instant>, TimingFault> {
    // The state machine counts a fixed delay from the end of a run.
    if timing.fixed_delay.is_some() {
        return Ok(Some(Instant { next: None, freeze: Freeze::Open }));
    }
    Ok(compile(timings, (timing, calendars), effort, is_first)?.and_then(|(compiled, mut budget)| {
        let next = budget.next(&compiled, at.0).ok()?.map(UnixMillis);
        let freeze = if compiled.frozen_by(at.0).is_some() { Freeze::Frozen } else { Freeze::Open };
        Some(Instant { next, freeze })
    }))
}

/// Compiles a timing, and gives the budget for its searches. Returns `None` if that needs more effort. The first search of
/// a turn is always made.
fn compile(
    timings: &Timings,
    (timing, calendars): (&Timing, &Calendars),
    effort: Effort,
    is_first: bool,
) -> Result<Option<(CompiledTiming, Budget)>, TimingFault> {
    let (compiled, questions) = match effort {
        Effort::Quick => (timings.compile_quickly(timing, calendars)?, QUICK_QUESTIONS),
        Effort::Until(end) if !is_first && tokio::time::Instant::now() >= end => return Ok(None),
        Effort::Until(_) => (Some(timings.compile(timing, calendars)?), u32::MAX),
    };
    Ok(compiled.map(|compiled| (compiled, Budget::new(questions))))
}

/// Proposes new next instants. Returns false if the proposal failed.
async fn propose_retimed(shared: &Shared, now: UnixMillis, retimed: Vec<Retimed>) -> bool {
    if retimed.is_empty() {
        return true;
    }
    let command = Command { now, request: None, note: None, action: Action::Retime(retimed) };
    shared.propose("retime", &command).await.is_some()
}

/// Proposes fires. Returns false if the proposal failed.
async fn propose(shared: &Shared, now: UnixMillis, groups: Vec<FireGroup>) -> bool {
    if groups.is_empty() {
        return true;
    }
    let metrics = &shared.metrics;
    let size: usize = groups.iter().map(|group| group.fires.len()).sum();
    metrics.fire_batch_size.observe(size as f64);
    let command = Command { now, request: None, note: None, action: Action::Fire(groups) };
    let Some(Outcome::Fired(tally)) = shared.propose("fire", &command).await else { return false };
    count_rows(shared, &tally);
    true
}

/// Counts the rows that a command has made.
pub(super) fn count_rows(shared: &Shared, tally: &FireTally) {
    let metrics = &shared.metrics;
    metrics.count_rows_created("timer", u64::from(tally.created - tally.late));
    metrics.count_rows_created("catch_up", u64::from(tally.late));
    metrics.count_runs_ended("SKIPPED", u64::from(tally.skipped));
    metrics.count_runs_ended("MERGED", u64::from(tally.merged));
}

#[cfg(test)]
mod tests {
    use belfry_proto::v1 as pb;

    use super::*;
    use crate::codec::testing::{definition, every};

    fn every_second() -> Arc<Definition> {
        definition(vec![every(1)])
    }

    fn due(id: u64, nominal_ms: i64) -> DueSchedule {
        DueSchedule {
            id: ScheduleId(id),
            generation: Generation(1),
            nominal_at: UnixMillis(nominal_ms),
            definition: every_second(),
            calendars: Calendars::default(),
            spread: None,
        }
    }

    fn fires(groups: &[FireGroup]) -> Vec<(i64, Vec<u64>)> {
        groups
            .iter()
            .map(|group| (group.nominal_at.0, group.fires.iter().map(|fire| fire.schedule.0).collect()))
            .collect()
    }

    #[test]
    fn schedules_of_one_instant_share_a_group() {
        let (groups, _) = compute(
            &Timings::default(),
            vec![due(1, 5000), due(2, 5000)],
            UnixMillis(5000),
            (100, Effort::Quick),
            &mut LeftOut::new(),
        );
        assert_eq!(fires(&groups), [(5000, vec![1, 2])]);
        assert_eq!(groups[0].fires[0].next_fire_at, Some(UnixMillis(6000)));
    }

    #[test]
    fn a_schedule_that_is_behind_gets_a_chain() {
        let (groups, _) = compute(
            &Timings::default(),
            vec![due(1, 5000), due(2, 7000)],
            UnixMillis(7500),
            (100, Effort::Quick),
            &mut LeftOut::new(),
        );
        assert_eq!(fires(&groups), [(5000, vec![1]), (6000, vec![1]), (7000, vec![1, 2])]);
    }

    #[test]
    fn a_costly_search_is_left_to_a_greater_effort() {
        let cron = |expression: &str| {
            let (expression, resolved_expression) = (expression.to_owned(), expression.to_owned());
            let cron = pb::Cron { expression, resolved_expression, ..Default::default() };
            pb::Rule { rule: Some(pb::rule::Rule::Cron(cron)) }
        };
        let exclude = ["1-59/2 * * * * *", "2-58/2 * * * * *", "0 1-59 * * * *"].map(cron).into();
        let hourly = pb::Timing { include: vec![cron("* * * * * *")], exclude, ..Default::default() };
        let timing = Timing::of(prost::Message::encode_to_vec(&hourly));
        let costly = DueSchedule {
            definition: Arc::new(Definition { timing, ..(*every_second()).clone() }),
            ..due(1, 0)
        };
        let at_most = |due, effort| {
            compute(&Timings::default(), due, UnixMillis(0), (100, effort), &mut LeftOut::new())
        };

        let (groups, left) = at_most(vec![costly, due(2, 0)], Effort::Quick);
        assert_eq!((fires(&groups), left.len()), (vec![(0, vec![2])], 1));
        // A turn that is over still makes its first search.
        let (groups, left) =
            at_most([left, vec![due(3, 0)]].concat(), Effort::Until(tokio::time::Instant::now()));
        assert_eq!((groups[0].fires[0].next_fire_at, left.len()), (Some(UnixMillis(3_600_000)), 1));
    }

    #[test]
    fn a_long_backlog_leaves_room_for_others() {
        let (groups, _) = compute(
            &Timings::default(),
            vec![due(1, 0), due(2, 900_000)],
            UnixMillis(900_500),
            (10, Effort::Quick),
            &mut LeftOut::new(),
        );
        let count: usize = groups.iter().map(|group| group.fires.len()).sum();
        assert_eq!(count, 10);
        assert!(groups.iter().any(|group| group.fires.iter().any(|fire| fire.schedule == ScheduleId(2))));
    }

    #[test]
    fn a_timing_that_cannot_be_evaluated_stops_nobody_else() {
        let mut broken = due(1, 5000);
        broken.definition = definition(vec![]);
        let mut left_out = LeftOut::new();
        let (groups, _) = compute(
            &Timings::default(),
            vec![broken, due(2, 5000)],
            UnixMillis(5000),
            (100, Effort::Quick),
            &mut left_out,
        );
        assert_eq!(fires(&groups), [(5000, vec![2])]);
        assert!(left_out.into_keys().eq([(ScheduleId(1), Generation(1))]));
    }

    /// A state with one schedule due at each instant of `next`.
    fn state(next: impl IntoIterator<Item = i64>) -> State {
        state_of(next.into_iter().map(|next| ("default", next)))
    }

    /// A state with one schedule for each namespace and instant of `next`.
    fn state_of<'a>(next: impl IntoIterator<Item = (&'a str, i64)>) -> State {
        let mut state = State::default();
        for (index, (namespace, next)) in (1..).zip(next) {
            let action = Action::CreateSchedule {
                key: belfry_core::ScheduleKey::new(namespace, index.to_string()),
                uid: index.to_string().into(),
                definition: every_second(),
                previous: None,
                next_fire_at: Some(UnixMillis(next)),
                calendars: Revision::default(),
                pause: None,
            };
            let command = Command { now: UnixMillis(0), request: None, note: None, action };
            state.apply(belfry_core::LogPosition { term: 1, index }, command);
        }
        state
    }

    fn collected(state: &State, batch_max: usize) -> Vec<(i64, u64)> {
        collected_with(state, batch_max, None)
    }

    fn collected_with(state: &State, batch_max: usize, lookout: Option<&mut Lookout>) -> Vec<(i64, u64)> {
        let Batch { due, .. } = collect(
            state,
            &Timings::default(),
            UnixMillis(5000),
            (batch_max, lookout),
            &mut LeftOut::new(),
            &mut HeldInstants::default(),
        );
        due.iter().map(|due| (due.nominal_at.0, due.id.0)).collect()
    }

    #[test]
    fn what_has_just_come_does_not_wait_for_the_end_of_a_storm() {
        let storm = state([1000; 20].into_iter().chain([4000, 3000, 4000, 6000]));
        let oldest: Vec<_> = (1..=6).map(|id| (1000, id)).collect();
        assert_eq!(collected(&storm, 8), [&oldest[..], &[(4000, 21), (4000, 23)]].concat());
        // The storm fills the room that the latest instants leave.
        let oldest: Vec<_> = (1..=12).map(|id| (1000, id)).collect();
        let latest = [(4000, 21), (4000, 23), (3000, 22)];
        assert_eq!(collected(&storm, 16), [&oldest[..], &latest, &[(1000, 13)]].concat());
        assert_eq!(collected(&storm, 23).len(), 23);
        assert_eq!(collected(&storm, 100).len(), 23);
        assert_eq!(collected(&state([1000; 20]), 8), (1..=8).map(|id| (1000, id)).collect::<Vec<_>>());
        assert_eq!(collected(&storm, 1), [(1000, 1)]);
    }

    /// Fires full batches of 64 at 20 s. Returns their number until no schedule of a namespace is due.
    fn batches_until_caught_up(mut state: State, namespace: &str) -> u64 {
        let (timings, now, mut lookout) = (Timings::default(), UnixMillis(20_000), Lookout::default());
        let is_behind = |state: &State| {
            state.due().until(now).any(|(_, id)| state.schedule(id).unwrap().key.namespace == namespace)
        };
        let mut batches = 0;
        while is_behind(&state) {
            let (left_out, held) = (&mut LeftOut::new(), &mut HeldInstants::default());
            let batch = collect(&state, &timings, now, (64, Some(&mut lookout)), left_out, held);
            assert!(batch.is_full);
            let (groups, _) = compute(&timings, batch.due, now, (64, Effort::Quick), left_out);
            assert!(groups.iter().map(|group| group.fires.len()).sum::<usize>() <= 64);
            batches += 1;
            let command = Command { now, request: None, note: None, action: Action::Fire(groups) };
            state.apply(belfry_core::LogPosition { term: 2, index: 10_000 + batches }, command);
        }
        batches
    }

    #[test]
    fn look_1_another_namespace_does_not_wait_for_the_storm_around_it() {
        let namespace = |id| match id {
            2100..2300 => "another-storm",
            2400..2420 => "blue",
            _ => "shop",
        };
        let storm = state_of((1..=4000).map(|id| (namespace(id), 20_000)));
        assert_eq!(batches_until_caught_up(storm, "blue"), 4, "two looks, and turns of eight");
    }

    #[test]
    fn look_1_a_storm_of_many_namespaces_does_not_end_the_looks() {
        let names: Vec<_> = (0..40).map(|number| format!("team-{number}")).collect();
        let namespace = |id: usize| if id == 3500 { "blue" } else { &names[id % 40] };
        let storm = state_of((1..=4000).map(|id| (namespace(id), 20_000)));
        assert_eq!(
            batches_until_caught_up(storm, "blue"),
            8,
            "those of the first look have their turns before it"
        );
    }

    #[test]
    fn look_1_another_namespace_catches_up_before_a_backlog_is_fired() {
        let backlog = (0..4000).map(|number| ("shop", 1000 * (1 + number % 20)));
        let state = state_of(backlog.chain([("blue", 1000)]));
        assert_eq!(batches_until_caught_up(state, "blue"), 3, "20 instants, nine in each batch");
    }

    #[test]
    fn every_batch_is_of_schedules_that_differ() {
        let namespace = |number| if number % 13 == 0 { "blue" } else { "shop" };
        let storm = state_of((0..40).map(|number| (namespace(number), 1000 + number % 7)));
        for batch_max in 1..50 {
            let due = collected(&storm, batch_max);
            let ids: BTreeSet<_> = due.iter().map(|(_, id)| id).collect();
            assert_eq!((due.len(), ids.len()), (batch_max.min(40), batch_max.min(40)));
            let due = collected_with(&storm, batch_max, Some(&mut Lookout::default()));
            let ids: BTreeSet<_> = due.iter().map(|(_, id)| id).collect();
            let size = (batch_max - batch_max / FOUND_PART).min(40);
            assert_eq!((due.len(), ids.len()), (size, size), "of {batch_max}");
        }
    }

    #[test]
    fn a_faulty_schedule_keeps_nobody_else_waiting() {
        let state = state([1000, 9000]);
        let mut left_out = LeftOut::from([((ScheduleId(1), Generation(1)), None)]);
        let Batch { due, next, .. } = collect(
            &state,
            &Timings::default(),
            UnixMillis(5000),
            (100, None),
            &mut left_out,
            &mut HeldInstants::default(),
        );
        assert!(due.is_empty());
        assert_eq!(next, Some(UnixMillis(9000)), "the timer is set for the next one that can fire");
        let mut left_out = LeftOut::from([((ScheduleId(1), Generation(7)), None)]);
        let Batch { due, .. } = collect(
            &state,
            &Timings::default(),
            UnixMillis(5000),
            (100, None),
            &mut left_out,
            &mut HeldInstants::default(),
        );
        assert_eq!(due.len(), 1, "another generation is tried at once");
    }
}
