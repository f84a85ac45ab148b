//! `ListSchedules`: a page of schedules in order of name.
//!
//! Schedules are read in slices, so that no lock is held for long. A filter that fits few of them gives short
//! pages, so that no call takes long.

use belfry_core::account::Right;
use belfry_core::{Schedule, ScheduleKey, State};
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;
use belfry_schedule::filter::{Filter, Subject};
use prost::Message as _;

use super::encode::{self, NEXT_TIMES_IN_LIST, ScheduleView};
use super::pages::{self, Place};
use super::{Api, Freshness};
use crate::access::Caller;
use crate::errors::ApiError;
use crate::names;
use crate::shares::pace::breathe;
use crate::timings::Timings;

/// Schedules looked at under one lock: about a millisecond.
const LOOKED_AT_PER_SLICE: usize = 2_000;
/// Slices read for one page.
const SLICES_PER_PAGE: usize = 50;
/// Letters in `status.recent`.
const RECENT_MAX: usize = 100;

/// A parsed request.
struct ScheduleQuery<'a> {
    namespace: Option<&'a str>,
    filter: Filter,
    recent: usize,
    timings: &'a Timings,
}

/// The schedules that one slice adds to a page.
struct Slice {
    views: Vec<ScheduleView>,
    /// The schedule to go on with, if there are more.
    next: Option<ScheduleKey>,
}

impl Api {
    pub(super) async fn list(
        &self,
        caller: &Caller,
        request: pb::ListSchedulesRequest,
        freshness: Freshness,
    ) -> Result<pb::ListSchedulesResponse, ApiError> {
        let mut found = Violations::default();
        let namespace = found.take("parent", names::parse_namespaces(&request.parent, self.name_max()));
        let size = pages::size(request.page_size, self.0.limits.page_size_max, &mut found);
        let filter = found.take("filter", Filter::parse(&request.filter)).unwrap_or_default();
        let recent = recent_count(request.recent_count, &mut found);
        let list = list_name(&request);
        let place = pages::place(&list, &request.page_token, &mut found);
        let namespace = found.or(namespace)?;
        let permit = caller.may_on(Right::View, namespace)?;
        let from = match place {
            Some(Place::Schedule(key)) => key,
            Some(
                Place::Row(..)
                | Place::Run(_)
                | Place::Object(_)
                | Place::Report { .. }
                | Place::Change(_)
                | Place::Repair(..)
                | Place::Started(..),
            )
            | None => ScheduleKey::new(namespace.unwrap_or_default(), ""),
        };
        self.barrier(&permit, freshness).await?;
        let question = ScheduleQuery { namespace, filter, recent, timings: &self.0.timings };
        let now = self.0.clock.now();
        // Return the revision of the first slice: a watch from there also shows changes between the slices.
        let (mut revision, mut next, mut schedules, mut bytes) = (None, Some(from), Vec::new(), 0);
        let mut turn = None;
        for _ in 0..SLICES_PER_PAGE {
            let Some(from) = next.take() else { break };
            if schedules.len() == size || bytes > pages::PAGE_BYTES_MAX {
                next = Some(from);
                break;
            }
            let room = size - schedules.len();
            let (at, slice) =
                self.0.replica.read_at(|at, state| (at.index, read_slice(state, &question, &from, room)));
            revision.get_or_insert(at);
            next = slice.next;
            schedules.reserve(slice.views.len());
            breathe().await;
            for view in slice.views {
                breathe().await;
                let declared = view.schedule.definition.declaration.bytes.len();
                self.0.large_pages.grow_page(&mut turn, caller.party(), bytes + declared).await;
                let schedule = encode::schedule(&view, now, NEXT_TIMES_IN_LIST);
                let schedule = encode::with_words(schedule, request.with_words);
                bytes += schedule.encoded_len();
                if bytes > pages::PAGE_BYTES_MAX && !schedules.is_empty() {
                    next = Some(view.schedule.key);
                    break;
                }
                schedules.push(schedule);
            }
        }
        if request.with_words {
            self.add_health(schedules.iter_mut().collect(), freshness).await;
        }
        Ok(pb::ListSchedulesResponse {
            schedules,
            next_page_token: next.map_or_else(String::new, |key| pages::token(&list, &Place::Schedule(key))),
            revision: revision.unwrap_or_default(),
        })
    }
}

/// Reads the number of letters that `status.recent` is to have.
pub(super) fn recent_count(count: i32, found: &mut Violations) -> usize {
    let count = usize::try_from(count).unwrap_or_else(|_| {
        found.add("recent_count", "must not be negative");
        0
    });
    count.min(RECENT_MAX)
}

/// Names the list for its tokens.
fn list_name(request: &pb::ListSchedulesRequest) -> String {
    let pb::ListSchedulesRequest { parent, filter, .. } = request;
    match filter.as_str() {
        "" => format!("ListSchedules {parent}"),
        filter => format!("ListSchedules {parent} {filter}"),
    }
}

/// Reads schedules from `from` on, until `room` of them fit.
fn read_slice(state: &State, question: &ScheduleQuery<'_>, from: &ScheduleKey, room: usize) -> Slice {
    let inside = |schedule: &&Schedule| {
        question.namespace.is_none_or(|namespace| *schedule.key.namespace == *namespace)
    };
    let mut views = Vec::new();
    for (looked_at, schedule) in state.schedules_from(from).take_while(inside).enumerate() {
        if views.len() == room || looked_at == LOOKED_AT_PER_SLICE {
            return Slice { views, next: Some(schedule.key.clone()) };
        }
        if schedule.item().is_none_or(|item| question.filter.wants_item(item))
            && fits(&question.filter, state, schedule)
        {
            let view = ScheduleView::of(state, question.timings, schedule.clone());
            let recent = encode::recent(state, schedule.id, question.recent);
            let failing = question.recent > 0 && is_failing(state, schedule);
            views.push(ScheduleView { recent, failing, ..view });
        }
    }
    Slice { views, next: None }
}

/// Reports whether a schedule meets the conditions of a filter.
pub(super) fn fits(filter: &Filter, state: &State, schedule: &Schedule) -> bool {
    filter.fits(subject(state, schedule, filter.wants_failing() && is_failing(state, schedule)))
}

/// A resume resets the count of failures, and an expired run is not counted. So the coverage is read, too.
fn is_failing(state: &State, schedule: &Schedule) -> bool {
    let counters = &schedule.counters;
    let [failure, success] =
        [counters.last_failure.get(), counters.last_success.get()].map(|last| last.map(|(_, at)| at));
    counters.consecutive_failures > 0
        || state.items_under(schedule).any(|item| is_failing(state, item))
        || (failure > success && state.unknown_runs(schedule.id).next().is_some())
        || (schedule.coverage().is_some() && state.periods(schedule.id).owed().pressing.is_some())
}

fn subject<'a>(state: &State, schedule: &'a Schedule, is_failing: bool) -> Subject<'a> {
    Subject {
        namespace: &schedule.key.namespace,
        name: &schedule.key.name,
        labels: &schedule.definition.labels,
        state: encode::schedule_state(schedule, state.next_instant(schedule)),
        is_failing,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::testing::frozen;

    #[test]
    fn a_slice_ends_where_many_schedules_did_not_fit() {
        let count = LOOKED_AT_PER_SLICE + 500;
        let (state, timings) = (frozen(count as u64, 0), Timings::default());
        let filter = Filter::parse("s9").unwrap();
        let question = ScheduleQuery { namespace: Some("n"), filter, recent: 0, timings: &timings };
        let (mut next, mut slices, mut found) = (Some(ScheduleKey::new("n", "")), 0, 0);
        while let Some(from) = next {
            let slice = read_slice(&state, &question, &from, usize::MAX);
            (next, slices, found) = (slice.next, slices + 1, found + slice.views.len());
        }
        // 9, 90 to 99, and 900 to 999.
        assert_eq!((slices, found), (2, 111));
    }
}
