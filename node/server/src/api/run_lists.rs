//! `ListRuns`: a page of the ledger, newest first.
//!
//! Runs of one schedule are read in order of instant, by an index. Runs of many schedules are read in order of
//! creation. No run is made before its instant, so such a list ends soon after the begin of its range.
//! A list that goes by the ends of runs, too, reads on to the oldest row: any run may have ended late.

use std::collections::BTreeSet;
use std::time::Duration;

use belfry_core::run::{Series, StateSet};
use belfry_core::{Run, RunId, Schedule, ScheduleId, ScheduleKey, State, UnixMillis};
use belfry_diagnosis::periods;
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;
use belfry_schedule::filter::Filter;
use belfry_schedule::selector::Selector;

use super::encode::{self, Output, RunView};
use super::pages::{self, Place};
use super::report::{instant, permit};
use super::runs::{Scope, read_states};
use super::{Api, Freshness, lists};
use crate::access::Caller;
use crate::errors::ApiError;
use crate::names;

/// Rows read under one lock. That takes some milliseconds, because each row may have to be unpacked with its
/// neighbours.
pub(super) const ROWS_PER_SLICE: usize = 2_000;
/// Handles passed by under one lock, if the list is about some states only. A packed page of other states takes
/// some nanoseconds.
pub(super) const HANDLES_PER_SLICE: u64 = 100_000;
/// Slices read for one page. A filter that matches few rows gives short pages.
const SLICES_PER_PAGE: usize = 10;
/// The clocks of two leaders differ by less. So rows that were made this long before a range have no instant in it.
pub(super) const CLOCKS_APART_MAX: Duration = Duration::from_secs(300);
/// Runs of a page with periods. Each reads the coverage of its schedule, under the lock of its slice.
const WITH_PERIODS_MAX: usize = 100;

/// A parsed request.
struct RunQuery {
    scope: Scope,
    /// The namespaces of an account that may not view all.
    own: Option<BTreeSet<String>>,
    selector: Selector,
    filter: Filter,
    with_periods: bool,
    states: StateSet,
    /// Instants from this one on.
    from: UnixMillis,
    /// Instants before this one; `None`: all later ones.
    to: Option<UnixMillis>,
    /// Also runs of earlier instants that ended in the range.
    include_ended: bool,
}

impl RunQuery {
    /// The earliest instant that a wanted run can have.
    fn earliest(&self) -> UnixMillis {
        if self.include_ended { UnixMillis(i64::MIN) } else { self.from }
    }

    fn wants(&self, state: &State, run: &Run) -> bool {
        let fits = |schedule: &Schedule| {
            self.own.as_ref().is_none_or(|own| own.contains(&*schedule.key.namespace))
                && self.selector.fits(&schedule.definition.labels)
                && lists::fits(&self.filter, state, schedule)
        };
        let is_within = |at: UnixMillis| at >= self.from && self.to.is_none_or(|to| at < to);
        self.states.has(&run.state)
            && (is_within(run.nominal_at)
                || (self.include_ended && run.state.ended_at().is_some_and(is_within)))
            && self.scope.has(state, run)
            && state.schedule(run.schedule).is_some_and(fits)
    }
}

/// The rows that one slice adds to a page.
#[derive(Default)]
struct Slice {
    runs: Vec<(RunView, Option<pb::Period>)>,
    /// The place to go on before, if more rows follow.
    next: Option<Place>,
}

impl Api {
    pub(super) async fn runs(
        &self,
        caller: &Caller,
        request: pb::ListRunsRequest,
        freshness: Freshness,
    ) -> Result<pb::ListRunsResponse, ApiError> {
        let mut found = Violations::default();
        let parent = found.take("parent", names::parse_schedules(&request.parent, self.name_max()));
        let size = pages::size(request.page_size, self.0.limits.page_size_max, &mut found);
        let size = if request.with_periods { size.min(WITH_PERIODS_MAX) } else { size };
        let filter = found.take("filter", Filter::parse(&request.filter)).unwrap_or_default();
        let states = read_states(&request.states, &mut found);
        let selector = found.take("selector", Selector::parse(&request.selector)).unwrap_or_default();
        let from = request.from_time.as_ref().map_or(UnixMillis(i64::MIN), instant);
        let to = request.to_time.as_ref().map(instant);
        if to.is_some_and(|to| from >= to) {
            found.add("from_time", "must be before to_time");
        }
        let mut list = format!("ListRuns {} {states:?}", request.parent);
        if from.0 > i64::MIN || to.is_some() || !selector.is_empty() {
            list = format!("{list} {selector} {from:?} {to:?}");
        }
        list.push_str(&request.filter);
        let place = pages::place(&list, &request.page_token, &mut found);
        let (namespace, name) = found.or(parent)?;
        let (permit, own) = permit(caller, namespace)?;
        let names = states.iter().filter_map(|state| pb::run::State::try_from(*state).ok());
        let states = match states.is_empty() {
            true => StateSet::ALL,
            false => StateSet::named(names.map(|state| state.as_str_name())),
        };
        let (scope, include_ended) = (Scope::of(namespace, name), request.include_ended);
        let with_periods = request.with_periods;
        let question =
            RunQuery { scope, own, selector, filter, with_periods, states, from, to, include_ended };
        self.barrier(&permit, freshness).await?;
        // A caller can make up a token. Its place must lie within the list.
        if let (Some(Place::Row(schedule, ..)), Scope::Schedule(key)) = (&place, &question.scope)
            && self.0.replica.read(|state| {
                state
                    .schedule(*schedule)
                    .is_some_and(|of| of.key != *state.renamed(key).as_ref().unwrap_or(key))
            })
        {
            return Err(pages::foreign().into());
        }
        // Return the revision of the first slice: a watch from there also shows changes between the slices.
        let (mut revision, mut runs, mut next) = (None, Vec::new(), place);
        for _ in 0..SLICES_PER_PAGE {
            let room = size - runs.len();
            let (at, slice) = self
                .0
                .replica
                .read_at(|at, state| (at.index, read_slice(state, &question, next.take(), room)));
            let Some(slice) = slice else {
                return Err(ApiError::ScheduleNotFound { name: request.parent });
            };
            revision.get_or_insert(at);
            runs.extend(slice.runs);
            next = slice.next;
            if next.is_none() || runs.len() == size {
                break;
            }
        }
        let encode = |(view, period)| pb::Run { period, ..encode::run(view, Output::LeftOut) };
        Ok(pb::ListRunsResponse {
            runs: runs.into_iter().map(encode).collect(),
            next_page_token: next.map_or_else(String::new, |place| pages::token(&list, &place)),
            revision: revision.unwrap_or_default(),
        })
    }
}

/// Reads one slice of a page, newest first. `None` if the schedule does not exist.
fn read_slice(state: &State, question: &RunQuery, place: Option<Place>, room: usize) -> Option<Slice> {
    match &question.scope {
        Scope::Schedule(key) if !has_items(state, key) => {
            let end = question.to.map_or((UnixMillis(i64::MAX), Series::LAST), |to| (to, Series::Timing));
            let (schedule, before) = match place {
                Some(Place::Row(schedule, at, series)) => (schedule, (at, series).min(end)),
                Some(
                    Place::Schedule(_)
                    | Place::Run(_)
                    | Place::Object(_)
                    | Place::Report { .. }
                    | Place::Change(_)
                    | Place::Repair(..)
                    | Place::Started(..),
                )
                | None => (listed(state, key)?, end),
            };
            let rows =
                state.rows_before(schedule, before).take_while(|run| run.nominal_at >= question.earliest());
            let place = |run: &Run| Place::Row(schedule, run.nominal_at, run.series());
            Some(fill(state, question, rows, room, place))
        }
        Scope::Schedule(_) | Scope::Namespace(_) | Scope::Everything => {
            let before = match place {
                Some(Place::Run(run)) => run,
                Some(
                    Place::Schedule(_)
                    | Place::Row(..)
                    | Place::Object(_)
                    | Place::Report { .. }
                    | Place::Change(_)
                    | Place::Repair(..)
                    | Place::Started(..),
                )
                | None => RunId(u64::MAX),
            };
            Some(read_by_creation(state, question, before, room))
        }
    }
}

/// Reads one slice of the rows of all schedules, from before a handle on.
fn read_by_creation(state: &State, question: &RunQuery, before: RunId, room: usize) -> Slice {
    let earliest = question.earliest().minus(CLOCKS_APART_MAX);
    let is_early = |run: &Run| run.created_at < earliest;
    // Begin with a row that exists: there may be many handles without one.
    let Some(newest) = state.runs_before(before).next().filter(|run| !is_early(run)) else {
        return Slice::default();
    };
    let end = RunId(newest.id.0 + 1);
    let begin = RunId(end.0.saturating_sub(HANDLES_PER_SLICE));
    let rows = state.runs_within(begin..end, question.states).take_while(|run| !is_early(run));
    let slice = fill(state, question, rows, room, |run| Place::Run(run.id));
    let has_more = || state.runs_before(begin).next().is_some_and(|run| !is_early(run));
    match slice.next {
        None if has_more() => Slice { next: Some(Place::Run(begin)), ..slice },
        Some(_) | None => slice,
    }
}

/// Reports whether the runs of a name are those of items. A deleted group is forgotten before its items are.
fn has_items(state: &State, key: &ScheduleKey) -> bool {
    let listed = listed(state, key).and_then(|id| state.schedule(id));
    listed.map_or_else(|| state.removed_items_of(key).next().is_some(), Schedule::is_group)
}

/// Finds the schedule whose runs are listed: the current one of this name, else the last one that was
/// deleted.
fn listed(state: &State, key: &ScheduleKey) -> Option<ScheduleId> {
    let schedule = state.schedule_named(key).or_else(|| state.deleted_named(key).next())?;
    Some(schedule.id)
}

fn fill<'a>(
    state: &State,
    question: &RunQuery,
    rows: impl Iterator<Item = &'a Run>,
    room: usize,
    place: impl Fn(&Run) -> Place,
) -> Slice {
    let mut slice = Slice::default();
    let mut last = None;
    for (scanned, run) in rows.enumerate() {
        if slice.runs.len() == room || scanned == ROWS_PER_SLICE {
            slice.next = last.map(place);
            break;
        }
        last = Some(run);
        if question.wants(state, run) {
            let period = if question.with_periods { periods::of_run(state, run) } else { None };
            slice.runs.extend(RunView::of(state, run).map(|view| (view, period)));
        }
    }
    slice
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::testing::frozen;

    const SCHEDULES: u64 = 50;
    const MINUTES: i64 = 100;

    /// Reads a whole list. Gives the number of slices and of runs.
    fn read(states: StateSet, from: i64) -> (usize, usize) {
        let state = frozen(SCHEDULES, MINUTES);
        let from = UnixMillis(from * 60_000);
        let question = RunQuery {
            scope: Scope::Everything,
            own: None,
            selector: Selector::default(),
            filter: Filter::default(),
            with_periods: false,
            states,
            from,
            to: None,
            include_ended: false,
        };
        let (mut place, mut slices, mut found) = (None, 0, 0);
        loop {
            let slice = read_slice(&state, &question, place, usize::MAX).unwrap();
            (slices, found) = (slices + 1, found + slice.runs.len());
            place = slice.next;
            if place.is_none() {
                return (slices, found);
            }
        }
    }

    #[test]
    fn a_list_reads_little_beyond_its_range_and_its_states() {
        assert_eq!(read(StateSet::ALL, 0), (3, 5000));
        assert_eq!(read(StateSet::ALL, MINUTES - 9), (1, 500));
        assert_eq!(read(StateSet::named(["FAILED", "DUE"]), 0), (1, 0));
        assert_eq!(read(StateSet::named(["SKIPPED"]), MINUTES), (1, 50));
    }

    #[test]
    fn every_state_of_the_contract_has_its_name_in_the_ledger() {
        for number in 1..=10 {
            let name = pb::run::State::try_from(number).unwrap().as_str_name();
            assert_ne!(StateSet::named([name]), StateSet::named([]), "{name}");
        }
    }
}
