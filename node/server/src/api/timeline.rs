//! `GetTimeline`: reads a range of time for [`belfry_diagnosis::timeline`], in slices and within limits.
//!
//! The cost does not depend on the number of schedules. Troubles have limits of their own, so successes cannot crowd
//! them out.

use belfry_core::run::StateSet;
use belfry_core::{Run, RunId, Schedule, State, UnixMillis};
use belfry_diagnosis::timeline::{Timeline, troubled_states, usual_states};
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;
use belfry_schedule::filter::Filter;

use super::run_lists::{CLOCKS_APART_MAX, HANDLES_PER_SLICE, ROWS_PER_SLICE};
use super::{Api, Freshness, encode, lists, report};
use crate::access::Caller;
use crate::codec::normal::instant;
use crate::errors::ApiError;
use crate::names;
use crate::shares::pace::breathe;

/// Slices for each of: debts, troubled runs, other runs. A slice takes some milliseconds.
const SLICES_MAX: usize = 50;
/// Changes that are read, the newest first, as for one page of the audit.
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
        self.needs_accounts("a timeline")?;
        let is_inside = |name: &str| {
            namespace.is_none_or(|only| only == name) && own.as_ref().is_none_or(|own| own.contains(name))
        };
        let is_about = |state: &State, schedule: &Schedule| {
            is_inside(&schedule.key.namespace) && lists::fits(&filter, state, schedule)
        };
        let has_all_debts = self.add_debts(&mut timeline, &is_about).await;
        let troubles_from = self.add_runs(&mut timeline, &is_about, troubled_states()).await;
        let usual_from = self.add_runs(&mut timeline, &is_about, usual_states()).await;
        self.0.leader.with_elections(|elections| timeline.add_elections(elections));
        let (earliest, is_admin) = (timeline.start().minus(CLOCKS_APART_MAX), caller.administers().is_ok());
        let changes_from = self.0.replica.read(|state| {
            let changes = state.changes_before(u64::MAX).map(|(_, change)| change);
            let mut changes = changes.take_while(|change| change.at >= earliest);
            for change in changes.by_ref().take(CHANGES_MAX) {
                let fits = || {
                    let key = names::parse_schedule(&change.note.resource, usize::MAX).ok();
                    key.and_then(|key| state.schedule_named(&key)).is_some_and(|it| is_about(state, it))
                };
                if change.namespace().map_or(is_admin, |it| is_inside(it) && (filter.is_empty() || fits())) {
                    timeline.add_change(change);
                }
            }
            changes.next().map(|change| change.at)
        });
        Ok(pb::Timeline {
            whole_from_time: usual_from.max(changes_from).map(encode::timestamp),
            ..timeline.answer(has_all_debts && troubles_from.is_none())
        })
    }

    /// Returns false if the limit left some schedules out.
    async fn add_debts(&self, timeline: &mut Timeline, is_about: IsAbout<'_>) -> bool {
        let most = SLICES_MAX * ROWS_PER_SLICE;
        let mut ids: Vec<_> = self.0.replica.read(|state| state.unwell().take(most + 1).collect());
        for _ in 0..SLICES_MAX {
            self.0.replica.read(|state| {
                let mut cost = 0;
                while cost < ROWS_PER_SLICE
                    && let Some(id) = ids.pop()
                {
                    let schedule = state.schedule(id).filter(|it| !it.is_deleted() && is_about(state, it));
                    cost += 1 + schedule.map_or(0, |schedule| timeline.add_debts(state, schedule));
                }
            });
            if ids.is_empty() {
                return true;
            }
            breathe().await;
        }
        false
    }

    /// Adds the rows in some states, the newest first. Returns the time up to which the limit left rows out.
    async fn add_runs(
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
