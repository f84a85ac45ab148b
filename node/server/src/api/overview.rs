//! `GetOverview`: reads a schedule, its items and its chain for [`belfry_diagnosis::overview`], in slices and within limits.
//!
//! Links stay inside a namespace, so the right to view the schedule covers the whole answer.

use std::collections::{BTreeSet, VecDeque};

use belfry_core::account::Right;
use belfry_core::{Rejection, Schedule, ScheduleId, State, UnixMillis};
use belfry_diagnosis::overview::{self, Instant, Instants, Side, WorkTally};
use belfry_proto::v1 as pb;
use belfry_proto::v1::overview_service_server::OverviewService;
use belfry_schedule::{Violations, words};

use super::delegate::delegate;
use super::encode::timestamp;
use super::{Api, Freshness};
use crate::access::Caller;
use crate::codec::{definition, normal};
use crate::errors::ApiError;
use crate::shares::pace::breathe;
use crate::{freeze, names};

/// Schedules of a chain in one answer. More cannot be read in one picture.
const MEMBERS_MAX: usize = 100;
/// Items in one answer. They fill a grid of 2, 3, 4, 6 or 8 columns.
const ITEMS_MAX: usize = 48;
/// Recent instants of a schedule with items.
const RECENT_MAX: usize = 8;
/// Items that are read for the chain, and again for the recent instants: three of the largest schedules.
const ITEMS_READ_MAX: usize = 30_000;
/// Items that are read under one lock. A slice takes some milliseconds.
const ITEMS_PER_SLICE: usize = 200;

const END_OF_TIME: UnixMillis = UnixMillis(i64::MAX);

/// The state of each item of a schedule, in order of name.
type ItemStates = Vec<(pb::overview::State, ScheduleId)>;

impl OverviewService for Api {
    delegate! {
        read get_overview(GetOverviewRequest) -> pb::Overview = overview;
    }
}

impl Api {
    async fn overview(
        &self,
        caller: &Caller,
        request: pb::GetOverviewRequest,
        freshness: Freshness,
    ) -> Result<pb::Overview, ApiError> {
        let mut found = Violations::default();
        let asked =
            request.time.and_then(|time| found.take("time", normal::instant(&time).ok_or("is not a time")));
        let key = found.take("name", names::parse_schedule(&request.name, self.name_max()));
        let key = found.or(key)?;
        let permit = caller.may(Right::View, &key.namespace)?;
        self.barrier(&permit, freshness).await?;
        let read = self.0.replica.read(|state| {
            let schedule = state.schedule_named(&key)?;
            Some((
                schedule.id,
                state.declared(schedule.id),
                schedule.is_group(),
                outline(state, schedule, asked),
            ))
        });
        let (id, declared, has_items, (instant, mut answer)) =
            read.ok_or(Rejection::ScheduleNotFound { key })?;

        let (members, is_partial) = self.chain_around(declared, instant).await;
        answer.partial = is_partial;
        let mut items_left = ITEMS_READ_MAX;
        for &(member, instant) in &members {
            let (tally, items) = self.tally_work(member, instant, &mut items_left).await;
            answer.members.extend(self.read_one(member, |state, it| tally.member(state, it)));
            if member == id && has_items {
                self.0.replica.read(|state| list_items(state, items, instant, &request, &mut answer));
            }
        }
        if has_items {
            answer.recent = self.recent_work(id).await;
        }
        let members: BTreeSet<_> = members.into_iter().map(|(member, _)| member).collect();
        answer.next_deadline = self.deadline_downstream(id, &members).await;
        Ok(answer)
    }

    /// Returns `None` if the schedule has gone since the last slice.
    fn read_one<T>(&self, id: ScheduleId, read: impl FnOnce(&State, &Schedule) -> T) -> Option<T> {
        self.0.replica.read(|state| Some(read(state, state.schedule(id)?)))
    }

    /// The schedules of a chain with their instants, the nearest first, and whether the limit left some out.
    async fn chain_around(
        &self,
        id: ScheduleId,
        instant: Option<Instant>,
    ) -> (Vec<(ScheduleId, Option<Instant>)>, bool) {
        let mut members = vec![(id, instant)];
        let mut queue = VecDeque::from([(id, instant)]);
        while let Some((from, instant)) = queue.pop_front() {
            for (other, side) in self.read_one(from, neighbours).unwrap_or_default() {
                if members.iter().any(|(member, _)| *member == other) {
                    continue;
                }
                if members.len() == MEMBERS_MAX {
                    return (members, true);
                }
                let beside = self.read_one(other, |state, it| {
                    Some(overview::instant_beside(state, (it, side), (state.schedule(from)?, instant?)))
                });
                members.push((other, beside.flatten()));
                queue.push_back((other, beside.flatten()));
                breathe().await;
            }
        }
        (members, false)
    }

    /// Reads the work of a schedule. The tally stays empty if it has more items than are left.
    async fn tally_work(
        &self,
        id: ScheduleId,
        instant: Option<Instant>,
        items_left: &mut usize,
    ) -> (WorkTally, ItemStates) {
        let mut tally = WorkTally::new(instant);
        let mut states = ItemStates::new();
        let items = self.read_one(id, |state, schedule| {
            if !schedule.is_group() {
                tally.add(state, schedule);
            }
            state.items_under(schedule).map(|item| item.id).take(*items_left + 1).collect::<Vec<_>>()
        });
        let items = items.unwrap_or_default();
        breathe().await;
        if items.len() > *items_left {
            return (tally, states);
        }
        *items_left -= items.len();
        for slice in items.chunks(ITEMS_PER_SLICE) {
            self.0.replica.read(|state| {
                for item in slice.iter().filter_map(|id| state.schedule(*id)) {
                    states.extend(tally.add(state, item).map(|found| (found, item.id)));
                }
            });
            breathe().await;
        }
        (tally, states)
    }

    async fn recent_work(&self, group: ScheduleId) -> Vec<pb::overview::Work> {
        let instants = self.read_one(group, |state, it| {
            Instants::of(state, it).before(END_OF_TIME).take(RECENT_MAX).collect::<Vec<_>>()
        });
        let mut items_left = ITEMS_READ_MAX;
        let mut recent = Vec::new();
        for instant in instants.unwrap_or_default() {
            let (tally, items) = self.tally_work(group, Some(instant), &mut items_left).await;
            if items.is_empty() {
                break;
            }
            recent.extend(self.read_one(group, |state, it| tally.work(state, it)));
        }
        recent
    }

    /// The earliest deadline of a schedule and of the members that wait for it.
    async fn deadline_downstream(
        &self,
        id: ScheduleId,
        members: &BTreeSet<ScheduleId>,
    ) -> Option<pb::NextDeadline> {
        let now = self.0.clock.now();
        let deadline_of = |state: &State, schedule: &Schedule| {
            schedule.done_within()?;
            let open = state.items_under(schedule).find(|item| state.active_counts(item.id) != (0, 0));
            let item = open.or_else(|| state.items_under(schedule).find(|item| !item.is_removed()));
            freeze::next_deadline(state, &self.0.timings, item.unwrap_or(schedule), now, &mut 0)
        };
        let mut deadlines = Vec::new();
        for member in self.0.replica.read(|state| overview::with_downstream(state, id, members)) {
            deadlines.extend(self.read_one(member, deadline_of).flatten());
            breathe().await;
        }
        let earliest = deadlines.into_iter().min()?;
        self.read_one(earliest.schedule, |state, it| deadline_of(state, it)?.forecast(state, now))?
    }
}

/// The instant in question, and the parts of the answer that need no slices.
fn outline(state: &State, schedule: &Schedule, asked: Option<UnixMillis>) -> (Option<Instant>, pb::Overview) {
    let instants = Instants::of(state, schedule);
    let newest = instants.before(asked.map_or(END_OF_TIME, UnixMillis::next)).next();
    // The coverage still knows a time whose rows are dropped.
    let instant = newest.or(asked.map(|at| Instant { at, is_trigger: false }));
    let time = |instant: Instant| timestamp(instant.at);
    let mut declared = definition::declared(&schedule.definition);
    declared.status.get_or_insert_default().begun_count = schedule.counters.begun;
    let setting = |(label, text): (&str, String)| pb::overview::Setting { label: label.to_owned(), text };
    let answer = pb::Overview {
        time: instant.map(time),
        previous_time: instant.and_then(|it| instants.before(it.at).next()).map(time),
        next_time: instant.and_then(|it| instants.since(it.at.next()).next()).map(time),
        usual_duration: overview::usual_duration(state, schedule),
        settings: words::chosen_settings(declared).into_iter().map(setting).collect(),
        ..Default::default()
    };
    (instant, answer)
}

fn neighbours(state: &State, schedule: &Schedule) -> Vec<(ScheduleId, Side)> {
    let upstream = state.named_by(schedule).map(|(other, _)| (other.id, Side::Upstream));
    upstream.chain(state.dependents(schedule.id).map(|other| (other.id, Side::Downstream))).collect()
}

fn list_items(
    state: &State,
    mut items: ItemStates,
    instant: Option<Instant>,
    request: &pb::GetOverviewRequest,
    answer: &mut pb::Overview,
) {
    let wanted = request.item_filter.to_ascii_lowercase();
    let matches = |name: &str| name.len() >= wanted.len() && name.to_ascii_lowercase().contains(&wanted);
    items.retain(|(_, id)| state.schedule(*id).and_then(Schedule::item).is_some_and(matches));
    items.sort_by_key(|(found, _)| *found);
    answer.matching_item_count = u32::try_from(items.len()).unwrap_or(u32::MAX);
    let page = items.iter().skip(request.item_offset as usize).take(ITEMS_MAX);
    for item in page.filter_map(|(_, id)| state.schedule(*id)) {
        let mut tally = WorkTally::new(instant);
        tally.add(state, item);
        answer.items.push(tally.work(state, item));
    }
}
