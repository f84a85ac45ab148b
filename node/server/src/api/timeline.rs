//! `GetTimeline`: reads a range of time for [`belfry_diagnosis::timeline`], in slices and within limits.
//!
//! Troubles have limits of their own, so successes cannot crowd them out. A question about some namespaces reads their
//! rows alone, so other namespaces cannot either. A question about all of them reads the ledger from its end, and its
//! cost does not depend on the number of schedules.

use std::collections::BTreeSet;

use belfry_core::run::StateSet;
use belfry_core::{Run, RunId, Schedule, ScheduleId, State, UnixMillis};
use belfry_diagnosis::timeline::{TROUBLED_STATES, Timeline, USUAL_STATES};
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;
use belfry_schedule::filter::Filter;

use super::run_lists::{CLOCKS_APART_MAX, HANDLES_PER_SLICE, ROWS_PER_SLICE};
use super::{Api, Freshness, encode, lists, report};
use crate::access::Caller;
use crate::codec::normal::instant;
use crate::errors::ApiError;
use crate::inquiry::{OWN_SCHEDULES_MAX, own_schedules};
use crate::names;
use crate::shares::pace::breathe;

/// Slices for each of: owed periods, troubled runs, other runs. A slice takes some milliseconds.
const SLICES_MAX: usize = 50;
/// Changes of the namespaces in question that are read, the newest first, as for one page of the audit.
const CHANGES_MAX: usize = 10_000;

/// Says whether the question is about a schedule.
type IsAbout<'a> = &'a (dyn Fn(&State, &Schedule) -> bool + Sync);

impl Api {
    pub(super) async fn timeline(
        &self,
        caller: &Caller,
        request: pb::GetTimelineRequest,
        freshness: Freshness,
    ) -> Result<pb::Timeline, ApiError> {
        let mut found = Violations::default();
        let namespace = found.take("parent", names::parse_namespaces(&request.parent, self.name_max()));
        let filter = found.take("filter", Filter::parse(&request.filter)).unwrap_or_default();
        let [from, to] = [("from_time", request.from_time), ("to_time", request.to_time)]
            .map(|(field, time)| found.take(field, instant(&time?).ok_or("is not a time")));
        let timeline = Timeline::new(self.0.clock.now(), from, to);
        let timeline = found.take(
            "from_time",
            timeline.ok_or("must be before to_time, and both within the years 1970 to 9999"),
        );
        let (namespace, mut timeline) = found.or(namespace.zip(timeline))?;
        let (permit, own) = report::permit(caller, namespace)?;
        self.barrier(&permit, freshness).await?;
        let _turn = self.0.long_reads.turn(caller.party()).await;
        let namespaces = namespace.map(|only| BTreeSet::from([only.to_owned()])).or(own);
        let is_inside = |name: &str| namespaces.as_ref().is_none_or(|all| all.contains(name));
        let is_about = |state: &State, schedule: &Schedule| {
            is_inside(&schedule.key.namespace) && lists::fits(&filter, state, schedule)
        };
        let own = self.0.replica.read(|state| own_schedules(state, namespaces.as_ref(), OWN_SCHEDULES_MAX));
        let own = own.as_deref();
        let has_all_owed = self.add_owed(&mut timeline, &is_about, own).await;
        let troubles_from = self.add_runs(&mut timeline, &is_about, own, TROUBLED_STATES).await;
        let usual_from = self.add_runs(&mut timeline, &is_about, own, USUAL_STATES).await;
        self.0.leader.with_elections(|elections| timeline.add_elections(elections));
        let (earliest, is_admin) = (timeline.start().minus(CLOCKS_APART_MAX), caller.administers().is_ok());
        let (mut next, mut count, mut changes_from) = (Some(u64::MAX), 0, None);
        while let Some(before) = next {
            next = self.0.replica.read(|state| {
                let mut changes =
                    state.changes_before(before).take_while(|(_, change)| change.at >= earliest);
                let slice = changes.by_ref().take(CHANGES_MAX).map(|(_, change)| change);
                for change in slice.filter(|change| change.namespace().map_or(is_admin, is_inside)) {
                    count += 1;
                    if count > CHANGES_MAX {
                        changes_from = Some(change.at);
                        return None;
                    }
                    let fits = || {
                        let key = names::parse_schedule(&change.note.resource, usize::MAX).ok();
                        key.and_then(|key| state.schedule_named(&key)).is_some_and(|it| is_about(state, it))
                    };
                    if change.namespace().is_none() || filter.is_empty() || fits() {
                        timeline.add_change(change);
                    }
                }
                changes.next().map(|(sequence, _)| sequence + 1)
            });
            breathe().await;
        }
        Ok(pb::Timeline {
            whole_from_time: usual_from.max(changes_from).map(encode::timestamp),
            ..timeline.answer(has_all_owed && troubles_from.is_none())
        })
    }

    /// Returns false if the limit left some schedules out.
    async fn add_owed(
        &self,
        timeline: &mut Timeline,
        is_about: IsAbout<'_>,
        own: Option<&[ScheduleId]>,
    ) -> bool {
        let ids = self.0.replica.read(|state| match own {
            Some(own) => own.iter().copied().filter(|id| state.has_owed_time(*id)).collect(),
            None => state.unwell().take(SLICES_MAX * ROWS_PER_SLICE + 1).collect(),
        });
        let add = |state: &State, id| {
            let schedule = state.schedule(id).filter(|it| !it.is_deleted() && is_about(state, it));
            schedule.map_or(0, |schedule| timeline.add_owed(state, schedule))
        };
        self.in_slices(ids, SLICES_MAX, add).await.is_empty()
    }

    /// Adds the rows in some states, the newest first. Returns the time up to which the limit left rows out.
    async fn add_runs(
        &self,
        timeline: &mut Timeline,
        is_about: IsAbout<'_>,
        own: Option<&[ScheduleId]>,
        states: &[&str],
    ) -> Option<UnixMillis> {
        let Some(own) = own else {
            return self.add_from_ledger(timeline, is_about, StateSet::named(states.iter().copied())).await;
        };
        let (mut ids, range) = (Vec::new(), timeline.start()..timeline.end());
        let find = |state: &State, schedule| {
            let mut cost = 0;
            let rows = state.states_within(schedule, range.clone()).inspect(|_| cost += 1);
            ids.extend(rows.filter(|(_, name)| states.contains(name)).map(|(id, _)| id));
            cost
        };
        // Retention bounds this step, and it unpacks no row.
        self.in_slices(own.to_vec(), usize::MAX, find).await;
        ids.sort_unstable();
        let add = |state: &State, id| {
            let Some(run) = state.run(id) else { return 0 };
            let schedule = state.schedule(run.schedule).filter(|it| is_about(state, it));
            schedule.map_or(0, |schedule| timeline.add_run(state, schedule, run))
        };
        let left = self.in_slices(ids, SLICES_MAX, add).await;
        self.0.replica.read(|state| left.iter().rev().find_map(|id| state.run(*id)).map(|run| run.created_at))
    }

    /// Reads handles from the last one on, and returns those that the limit left out. `read` returns its cost in rows.
    async fn in_slices<T>(
        &self,
        mut ids: Vec<T>,
        slices_max: usize,
        mut read: impl FnMut(&State, T) -> usize,
    ) -> Vec<T> {
        for _ in 0..slices_max {
            self.0.replica.read(|state| {
                let mut cost = 0;
                while cost < ROWS_PER_SLICE
                    && let Some(id) = ids.pop()
                {
                    cost += 1 + read(state, id);
                }
            });
            if ids.is_empty() {
                break;
            }
            breathe().await;
        }
        ids
    }

    /// Does [`Self::add_runs`] with the rows of all namespaces.
    async fn add_from_ledger(
        &self,
        timeline: &mut Timeline,
        is_about: IsAbout<'_>,
        states: StateSet,
    ) -> Option<UnixMillis> {
        let earliest = timeline.start().minus(CLOCKS_APART_MAX);
        let is_recent = |run: &&Run| run.created_at >= earliest;
        let mut before = RunId(u64::MAX);
        for _ in 0..SLICES_MAX {
            before = self.0.replica.read(|state| {
                // Begin with a row that exists: there may be many handles without one.
                let end = RunId(state.runs_before(before).next().filter(is_recent)?.id.0 + 1);
                let (begin, mut cost) = (RunId(end.0.saturating_sub(HANDLES_PER_SLICE)), 0);
                for run in state.runs_within(begin..end, states).take_while(is_recent) {
                    let schedule = state.schedule(run.schedule).filter(|it| is_about(state, it));
                    cost += 1 + schedule.map_or(0, |schedule| timeline.add_run(state, schedule, run));
                    if cost >= ROWS_PER_SLICE {
                        return Some(run.id);
                    }
                }
                Some(begin)
            })?;
            breathe().await;
        }
        self.0
            .replica
            .read(|state| state.runs_before(before).next().filter(is_recent).map(|run| run.created_at))
    }
}
