//! `ExplainRun`: why a run is where it is, or why there is none.

use belfry_core::account::Right;
use belfry_core::run::{Reason, RunState, Series};
use belfry_core::state::{Merges, Standing};
use belfry_core::{Run, RunId, ScheduleId, ScheduleKey, State, UnixMillis, ledger, liveness};
use belfry_diagnosis::audit::Search;
use belfry_diagnosis::items as items_of;
use belfry_diagnosis::run::facts::{self, at, fact};
use belfry_diagnosis::run::{self as story, holders};
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;
use belfry_timing::{TimeZone, format_local, parse_time};
use pb::fact::{Kind, Wait};
use pb::run_explanation::Finding;

use super::encode::{self, Output, RunView};
use super::{Api, Freshness, runs};
use crate::access::Caller;
use crate::errors::ApiError;
use crate::freeze::{self, Freeze};
use crate::names::{self, RunKey};
use crate::timings::{CompiledTiming, Timings};

/// The subject of the question.
enum Subject {
    Run(ScheduleKey, RunKey),
    Schedule(ScheduleKey),
}

/// A row and what stands for it.
struct Found {
    run: RunView,
    stands_for: Option<RunView>,
    facts: Vec<pb::Fact>,
}

/// The data that is read under one lock.
struct Reading {
    id: ScheduleId,
    key: ScheduleKey,
    zone: String,
    timing: encode::Uncompiled,
    time: UnixMillis,
    created_at: UnixMillis,
    deleted_at: Option<UnixMillis>,
    retired_at: Option<UnixMillis>,
    watermark: UnixMillis,
    next_fire_at: Option<UnixMillis>,
    ledger_start: Option<UnixMillis>,
    /// The rows of the timing before and after the instant.
    before: Option<UnixMillis>,
    after: Option<UnixMillis>,
    is_paused: bool,
    /// The number of runs that began, if `max_runs` has ended the schedule.
    completed_after: Option<u64>,
    /// The pause: by whom, and why.
    pause: Option<pb::Fact>,
    /// The last instant with a row, where that lies in the future.
    ahead_until: Option<UnixMillis>,
    found: Option<Found>,
    period: Option<pb::Period>,
}

impl Api {
    pub(super) async fn explain(
        &self,
        caller: &Caller,
        request: pb::ExplainRunRequest,
        freshness: Freshness,
    ) -> Result<pb::RunExplanation, ApiError> {
        let mut found = Violations::default();
        let subject = found.take("name", parse(&request.name, self.name_max()));
        found.limit("at", request.at.len(), AT_BYTES_MAX, "bytes");
        if matches!(subject, Some(Subject::Run(..))) && !request.at.is_empty() {
            found.add("at", "belongs to a schedule: the name of a run says when it is");
        }
        let subject = found.or(subject)?;
        let (Subject::Run(key, _) | Subject::Schedule(key)) = &subject;
        let permit = caller.may(Right::View, &key.namespace)?;
        self.barrier(&permit, freshness).await?;
        let now = self.0.clock.now();
        // The facts about thousands of items are too large to keep while this call waits.
        let (mut concerns, unjudged) = {
            let facts = self.facts_of(caller, key, freshness);
            (belfry_diagnosis::now::concerns(&facts), belfry_diagnosis::now::unjudged(&facts))
        };
        let is_of_schedule = matches!(subject, Subject::Schedule(_)) && request.at.is_empty();
        let mut items = None;
        let reading = match subject {
            Subject::Run(key, run) => {
                let read = |state: &State| {
                    if let Some(run) = runs::find(state, &key, run) {
                        return read(state, &self.0.timings, run.schedule, run.nominal_at, Some(run), now);
                    }
                    if run.series != Series::Timing {
                        return None;
                    }
                    // The coverage still knows the instant of a dropped row.
                    let id = state.schedule_named(&key)?.id;
                    let reading = read(state, &self.0.timings, id, run.nominal_at, None, now)?;
                    (finding(&reading, false, now) == Finding::Dropped).then_some(reading)
                };
                self.0.replica.read(read).ok_or(ApiError::RunNotFound { name: request.name })?
            }
            Subject::Schedule(key) => {
                let group = self.0.replica.read(|state| {
                    let group = state.schedule_named(&key)?;
                    let item = items_of::most_urgent(state, group)?;
                    Some((item.key.clone(), items_of::counts(state, group)?.summary))
                });
                items = group.as_ref().map(|(_, summary)| format!("Items: {summary}. "));
                self.read_at(&group.map_or(key, |(item, _)| item), &request, now)?
            }
        };
        let paused_with = reading
            .key
            .item()
            .map(|_| self.0.replica.read(|state| items_of::paused_with(state, &reading.key)));
        let mut answer = self.explained(caller, reading, now).await;
        concerns.retain(|concern| is_of_schedule || story::bears_on(concern, &answer));
        (answer.concerns, answer.unjudged) = (concerns, unjudged);
        self.0.replica.read(|state| story::complete_by(state, &mut answer));
        if let Some(paused) = paused_with {
            items_of::resume_instead(&mut answer.steps, &paused);
        }
        answer.headline.insert_str(0, &items.unwrap_or_default());
        Ok(answer)
    }

    /// Reads an instant of a schedule: as its zone's clocks show it, or as written.
    fn read_at(
        &self,
        key: &ScheduleKey,
        request: &pb::ExplainRunRequest,
        now: UnixMillis,
    ) -> Result<Reading, ApiError> {
        let missing = || ApiError::ScheduleNotFound { name: request.name.clone() };
        let known = self.0.replica.read(|state| {
            let schedule = state.schedule_named(key).or_else(|| state.deleted_named(key).next())?;
            Some((schedule.id, state.zone_of(schedule).to_owned()))
        });
        let (id, zone) = known.ok_or_else(missing)?;
        let time = match request.at.as_str() {
            "" => None,
            text => {
                let mut found = Violations::default();
                let time = found.take("at", read_time(text, &zone, now));
                Some(found.or(time)?)
            }
        };
        let reading = self.0.replica.read(|state| {
            let Some(time) = time else {
                let end = (UnixMillis(i64::MAX), Series::LAST);
                let by_timing = state.rows_before(id, end).find(|run| run.series() == Series::Timing);
                // One that has only been started by hand so far.
                let newest = by_timing.or_else(|| state.rows_before(id, end).next());
                let next = || state.next_instant(state.schedule(id)?);
                let time = newest.map(|run| run.nominal_at).or_else(next).unwrap_or(now);
                return read(state, &self.0.timings, id, time, newest, now);
            };
            // A name may have been given again: the row may be that of the one before.
            let of_name = state.schedule_named(key).into_iter().chain(state.deleted_named(key));
            let row = of_name.map(|schedule| schedule.id).find_map(|id| row_at(state, id, time));
            read(state, &self.0.timings, row.map_or(id, |run| run.schedule), time, row, now)
        });
        reading.ok_or_else(missing)
    }

    async fn explained(&self, caller: &Caller, reading: Reading, now: UnixMillis) -> pb::RunExplanation {
        let compiled = reading.timing.compile();
        // A timing that this build cannot read has no other instants to show.
        let next_after = |at: UnixMillis| compiled.as_ref()?.next(at.0).map(UnixMillis);
        let Reading { time, next_fire_at, .. } = reading;
        // An instant that has fired on another day is passed over.
        let moves = reading.timing.definition.timing.moves;
        let is_passed_over =
            moves && time > reading.watermark && next_fire_at.is_some_and(|next| time < next);
        let is_named = next_after(UnixMillis(time.0 - 1)) == Some(time);
        let is_instant = (is_named && !is_passed_over) || next_fire_at == Some(time);
        let has_row = reading.found.is_some();
        let finding = finding(&reading, is_instant, now);
        let mut explanation = pb::RunExplanation {
            finding: finding.into(),
            schedule: names::schedule_name(&reading.key),
            time_zone: reading.zone.clone(),
            time: Some(encode::timestamp(time)),
            ..Default::default()
        };
        let is_handed_out =
            reading.period.as_ref().is_some_and(|period| period.cause() != pb::period::Cause::Before);
        let has_period =
            has_row || (is_handed_out && matches!(finding, Finding::Dropped | Finding::BeforeSchedule));
        explanation.period = if has_period { reading.period } else { None };
        let standing =
            reading.found.as_ref().map(|found| found.stands_for.as_ref().unwrap_or(&found.run).run.id);
        let mut pause = reading.pause;
        match reading.found {
            Some(found) => {
                let row = &found.stands_for.as_ref().unwrap_or(&found.run).run;
                let waits = self.waits_for(caller, row, &found.facts).await;
                let extended = self.extended(&found.run.run);
                // A pause has nothing to do with runs by hand, and may be told already.
                let is_paused = found.facts.iter().any(|fact| fact.kind() == Kind::Paused);
                if found.run.run.series() != Series::Timing || is_paused {
                    pause = None;
                }
                explanation.facts = found.facts;
                let nominal = explanation.facts.iter_mut().find(|fact| fact.kind() == Kind::Nominal);
                if moves && let Some(nominal) = nominal {
                    let at = found.run.run.nominal_at;
                    nominal.text = match compiled.as_ref().and_then(|timing| timing.mark(at.0)) {
                        Some(mark @ belfry_timing::Mark::MovedByHoliday { .. }) => mark.to_string(),
                        _ if reading.timing.calendars_changed_at() == Some(at) => {
                            "for one that a change of a calendar moved into the past".to_owned()
                        }
                        _ => String::new(),
                    };
                }
                explanation.facts.extend(waits);
                if found.run.run.reason() == Some(Reason::Blackout) {
                    explanation.facts.extend(compiled.as_ref().and_then(|timing| freeze_ends(timing, time)));
                }
                let deadline = explanation.facts.iter_mut().find(|fact| fact.kind() == Kind::AttemptDeadline);
                if let (Some(until), Some(deadline)) = (extended, deadline) {
                    deadline.time = Some(encode::timestamp(until));
                }
                let row = found.run.run.clone();
                let run = encode::run(found.run, Output::LeftOut);
                let trace_id = self.0.traces.id_of(&row, &names::own_key_of(&run));
                explanation.trace_id = trace_id.map_or_else(String::new, |id| id.to_string());
                explanation.run = Some(pb::Run { progress: self.progress(&row), ..run });
                explanation.stands_for = found.stands_for.map(|run| encode::run(run, Output::LeftOut));
            }
            None => {
                explanation.facts.push(at(Kind::Created, reading.created_at));
                explanation.facts.extend(reading.ledger_start.map(|start| at(Kind::LedgerStarts, start)));
            }
        }
        if finding == Finding::NotAnInstant
            && let Some(text) = compiled.as_ref().and_then(|timing| timing.why_left_out(time.0))
        {
            explanation.facts.push(pb::Fact { text, ..at(Kind::LeftOut, time) });
        }
        explanation.facts.extend(reading.deleted_at.map(|deleted| at(Kind::Deleted, deleted)));
        explanation.facts.extend(reading.retired_at.map(|retired| at(Kind::Retired, retired)));
        let completed = if reading.deleted_at.is_none() { reading.completed_after } else { None };
        explanation.facts.extend(completed.map(|begun| pb::Fact {
            count: u32::try_from(begun).unwrap_or(u32::MAX),
            ..fact(Kind::Completed)
        }));
        if reading.deleted_at.is_none() {
            explanation.facts.extend(reading.ahead_until.map(|until| at(Kind::Ahead, until)));
            let is_told = explanation.facts.iter().any(|fact| fact.kind() == Kind::FreezeEnds);
            let timing = compiled.as_ref();
            if !is_told && let Some((timing, next)) = timing.zip(next_fire_at) {
                explanation.facts.extend(freeze_ends(timing, next));
            }
            // An instant inside a pause starts nothing.
            let open = |next| {
                timing.map_or(Some(next), |timing| {
                    freeze::first_open(timing, next, &mut belfry_timing::Budget::new(freeze::QUESTIONS_MAX))
                })
            };
            let next = if reading.is_paused { None } else { next_fire_at.and_then(open) };
            explanation.facts.extend(next.map(|next| at(Kind::NextInstant, next)));
            explanation.facts.extend(pause);
        }
        self.add_audited(&mut explanation, reading.id, time).await;
        self.add_deadlines(&mut explanation.facts, reading.id, time, standing, now);
        explanation.facts = facts::in_order(explanation.facts);
        let before = match next_fire_at {
            Some(next) if next < time => {
                let previous = compiled.as_ref().and_then(|timing| timing.previous(time.0));
                previous.map(UnixMillis).max(Some(next))
            }
            Some(_) | None => reading.before,
        };
        let after = reading.after.or_else(|| {
            let next = if is_passed_over { next_fire_at } else { next_after(time.max(reading.watermark)) };
            next.filter(|next| {
                *next > time && reading.deleted_at.or(reading.retired_at).is_none() && completed.is_none()
            })
        });
        if !has_row {
            explanation.previous_time = before.map(encode::timestamp);
            explanation.next_time = after.map(encode::timestamp);
        }
        explanation
    }

    /// Adds the things that people did to an instant, as far as its rows do not tell them.
    async fn add_audited(&self, explanation: &mut pb::RunExplanation, id: ScheduleId, time: UnixMillis) {
        let (replica, period) = (&self.0.replica, explanation.period.as_ref());
        let search = replica.read(|state| Some(Search::new(state, state.schedule(id)?, time, period)));
        let Some(mut search) = search else { return };
        while replica.read(|state| search.step(state)) {
            crate::shares::pace::breathe().await;
        }
        let facts = search.facts(&explanation.facts);
        explanation.facts.extend(facts);
    }

    /// Adds the facts about `done_within` to those of an instant.
    fn add_deadlines(
        &self,
        facts: &mut Vec<pb::Fact>,
        id: ScheduleId,
        time: UnixMillis,
        run: Option<RunId>,
        now: UnixMillis,
    ) {
        let next = facts.iter().find(|fact| fact.kind() == Kind::NextInstant);
        let next = next.and_then(|fact| fact.time.as_ref()).map(super::report::instant);
        self.0.replica.read(|state| {
            let Some(schedule) = state.schedule(id) else { return };
            if schedule.done_within().is_none() && schedule.late_ends().is_empty() {
                return;
            }
            let moment = freeze::moment(state, &self.0.timings, schedule, now, &mut 0);
            let run = run.and_then(|run| state.run(run));
            facts.extend(belfry_diagnosis::deadline::facts(state, schedule, time, run, next, moment));
        });
    }

    /// The deadline of an attempt whose code asked for more time: the node that leads knows.
    fn extended(&self, run: &Run) -> Option<UnixMillis> {
        match &run.state {
            RunState::Running(lease) => self.0.leader.extended(run.id, lease.token),
            RunState::Due { .. } | RunState::Ended { .. } => None,
        }
    }

    /// The reason why a run that may begin waits, and the holders of what it waits for. Only the leader's
    /// dispatcher knows.
    pub(super) async fn waits_for(&self, caller: &Caller, run: &Run, known: &[pb::Fact]) -> Vec<pb::Fact> {
        if !matches!(run.state, RunState::Due { .. }) || facts::is_kept(known) {
            return Vec::new();
        }
        let Some(mut told) = self.0.leader.why_waiting(run.id).await else { return Vec::new() };
        if matches!(
            told.wait,
            Wait::ExecutorWithHandler | Wait::ExecutorWithLabels | Wait::ExecutorOfNamespace
        ) {
            let pb::ListExecutorsResponse { mut executors, refused } = self.0.leader.all_executors();
            executors.extend(refused);
            let refusal =
                self.0.replica.read(|state| belfry_diagnosis::now::refusal_for(state, run, &executors));
            if let Some(refusal) = refusal {
                let text = format!("waits for an executor of pool {}{refusal}", told.need.pool);
                (told.wait, told.text) = (Wait::ExecutorWithToken, text);
            }
        }
        let kind = if told.wait == Wait::Answer { Kind::Offered } else { Kind::WaitsFor };
        self.0.replica.read(|state| {
            let paused_by = holders::pause_of_pool(state, run, told.wait).unwrap_or_default();
            let labels =
                told.need.extras.selector.iter().map(|(key, value)| (key.to_string(), value.to_string()));
            let waits = pb::Fact {
                text: told.text + &paused_by,
                wait: told.wait.into(),
                pool: told.need.pool.to_string(),
                handler: told.need.handler.to_string(),
                executor_labels: labels.collect(),
                ..fact(kind)
            };
            [waits]
                .into_iter()
                .chain(holders::of(state, |namespace| caller.sees(namespace), run, told.wait))
                .collect()
        })
    }
}

/// The end of the freeze around an instant.
fn freeze_ends(timing: &CompiledTiming, time: UnixMillis) -> Option<pb::Fact> {
    let Freeze { calendar, ends_at } = Freeze::around(timing, time)?;
    Some(pb::Fact { text: calendar, ..at(Kind::FreezeEnds, ends_at) })
}

/// An instant as text: RFC 3339 with nine decimals and an offset is the longest.
const AT_BYTES_MAX: usize = 64;

fn parse(name: &str, max: usize) -> Result<Subject, names::NameError> {
    match name.split('/').count() {
        6.. => names::parse_run(name, max).map(|(key, run)| Subject::Run(key, run)),
        _ => names::parse_schedule(name, max).map(Subject::Schedule),
    }
}

/// Reads an instant by the clocks of a zone; a time of day is the last one up to now.
fn read_time(text: &str, zone: &str, now: UnixMillis) -> Result<UnixMillis, String> {
    let zone = match zone {
        "" => TimeZone::utc(),
        zone => TimeZone::parse(zone).map_err(|error| error.to_string())?,
    };
    let is_time_of_day = text.len() <= "03:00:00".len() && text.contains(':') && !text.contains(['-', 'T']);
    if !is_time_of_day {
        return parse_time(text, &zone).map(UnixMillis).map_err(|error| error.to_string());
    }
    let on_day_of = |at: UnixMillis| {
        let day: String = format_local(at.0, &zone).chars().take("2026-11-23".len()).collect();
        parse_time(&format!("{day}T{text}"), &zone).map(UnixMillis).map_err(|error| error.to_string())
    };
    let today = on_day_of(now)?;
    if today <= now { Ok(today) } else { on_day_of(now.minus(std::time::Duration::from_secs(24 * 3600))) }
}

/// The row of an instant. Where the timing has none a run by hand counts, and then that of the latest
/// backfill.
fn row_at(state: &State, id: ScheduleId, time: UnixMillis) -> Option<&Run> {
    let of_backfill =
        || state.rows_before(id, (time, Series::LAST)).next().filter(|run| run.nominal_at == time);
    state
        .run_at(id, time, Series::Timing)
        .or_else(|| state.run_at(id, time, Series::Manual))
        .or_else(of_backfill)
}

fn read(
    state: &State,
    timings: &Timings,
    id: ScheduleId,
    time: UnixMillis,
    run: Option<&Run>,
    now: UnixMillis,
) -> Option<Reading> {
    let schedule = state.schedule(id)?;
    let of_timing = |run: &&Run| run.series() == Series::Timing;
    let before = state.rows_before(id, (time, Series::Timing)).take(NEAR_MAX).find(of_timing);
    let after = state.rows_from(id, UnixMillis(time.0.saturating_add(1))).take(NEAR_MAX).find(of_timing);
    let found = match run {
        Some(run) => Some(found(state, run, now)?),
        None => None,
    };
    Some(Reading {
        id,
        key: schedule.key.clone(),
        zone: state.zone_of(schedule).to_owned(),
        timing: encode::Uncompiled::of(state, timings, schedule),
        time,
        created_at: schedule.created_at,
        deleted_at: schedule.deleted_at(),
        retired_at: state.ownership(schedule).and_then(|ownership| ownership.retired_at),
        watermark: schedule.timed_after(),
        next_fire_at: state.next_instant(schedule),
        ledger_start: ledger::starts_at(state, id),
        before: before.map(|run| run.nominal_at),
        after: after.map(|run| run.nominal_at),
        is_paused: schedule.pause.is_some(),
        completed_after: (schedule.next_fire_at.is_none() && schedule.is_exhausted())
            .then_some(schedule.counters.begun),
        pause: schedule.pause.as_deref().map(facts::paused),
        ahead_until: liveness::ahead_until(schedule, now),
        found,
        period: story::period(state, schedule, time, run),
    })
}

/// Rows by hand and of backfills passed over on the way to the nearest one of the timing.
const NEAR_MAX: usize = 4096;

fn found(state: &State, run: &Run, now: UnixMillis) -> Option<Found> {
    let Standing { run: standing, merges } = Merges::default().standing(state, run);
    let schedule = state.schedule(run.schedule)?;
    let mut facts = facts::of(state, schedule, run, now);
    let standing = standing.and_then(|id| state.run(id));
    let merged = facts.iter_mut().find(|fact| fact.kind() == Kind::Merged);
    if let (Some(merged), Some(into)) = (merged, standing) {
        merged.run = names::run_name(&schedule.key, into);
        merged.count = merges;
    }
    let stands_for = match story::covering(state, run).or(standing) {
        Some(into) if into.id != run.id => {
            let name = names::run_name(&schedule.key, into);
            let of_into = facts::of(state, schedule, into, now).into_iter();
            facts.extend(of_into.map(|fact| match fact.run.as_str() {
                "" => pb::Fact { run: name.clone(), ..fact },
                _other => fact,
            }));
            Some(RunView::of(state, into)?)
        }
        Some(_) | None => None,
    };
    Some(Found { run: RunView::of(state, run)?, stands_for, facts })
}

fn finding(reading: &Reading, is_instant: bool, now: UnixMillis) -> Finding {
    let time = reading.time;
    if reading.found.is_some() {
        return Finding::Row;
    }
    if time <= reading.created_at {
        return Finding::BeforeSchedule;
    }
    if reading.deleted_at.is_some_and(|deleted| time > deleted) {
        return Finding::AfterSchedule;
    }
    if reading.ledger_start.is_some_and(|start| time < start) {
        return Finding::Dropped;
    }
    let is_to_come =
        time > reading.watermark && reading.completed_after.is_none() && reading.retired_at.is_none();
    match (is_instant && is_to_come, time > now) {
        (true, true) => Finding::NotYet,
        (true, false) => Finding::NoRow,
        // Up to the watermark every instant that there was has its row; an edit may have made this one an
        // instant since.
        (false, _) => Finding::NotAnInstant,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_by_the_clocks_of_the_schedule() {
        // 2026-11-23T02:30:00Z, half past three in Berlin.
        let now = UnixMillis(1_795_401_000_000);
        let read =
            |text: &str| read_time(text, "Europe/Berlin", now).map(|at| belfry_timing::format_time(at.0));
        for (text, expected) in [
            ("2026-11-23T02:00:00Z", "2026-11-23T02:00:00Z"),
            ("2026-11-23T03:00", "2026-11-23T02:00:00Z"),
            ("2026-11-23 03:00", "2026-11-23T02:00:00Z"),
            ("03:00", "2026-11-23T02:00:00Z"),
            ("03:30:00", "2026-11-23T02:30:00Z"),
            ("04:00", "2026-11-22T03:00:00Z"),
        ] {
            assert_eq!(read(text).as_deref(), Ok(expected), "{text}");
        }
        assert!(read("3 o'clock").is_err() && read("25:00").is_err());
        assert_eq!(read_time("02:00", "", now), Ok(UnixMillis(1_795_399_200_000)));
    }
}
