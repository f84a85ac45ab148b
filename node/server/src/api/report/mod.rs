//! `ReportRuns`: compares the expected instants of each schedule in a range of time with their rows in the
//! ledger.
//!
//! The ledger is read in slices, so that no lock is held for long. A call ends after a bounded number of
//! steps, and returns a token that continues, even in the middle of a schedule.

mod order;
mod page;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use belfry_core::account::Right;
use belfry_core::coverage::Window;
use belfry_core::liveness::Fault;
use belfry_core::run::Series;
use belfry_core::{
    Definition, DrawnId, Schedule, ScheduleId, ScheduleKey, State, UnixMillis, ledger, liveness,
};
use belfry_diagnosis::healthy::Healthy;
use belfry_diagnosis::range::{CurrentProblems, ReportTally, Strictness, USUAL_RANGE};
use belfry_diagnosis::repairable::{self, Repairable};
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;
use belfry_schedule::selector::Selector;

use self::order::Position;
use self::page::{Class, Clean, Page};
use super::pages::{self, Place, Summary};
use super::runs::Scope;
use super::{Api, Freshness, encode};
use crate::access::{Caller, Permit};
use crate::errors::ApiError;
use crate::names;
use crate::shares::pace::breathe;
use crate::timings::{CompiledTiming, Timings};
use belfry_timing::Budget;

/// Rows and schedules looked at under one lock: some milliseconds.
const STEPS_PER_SLICE: usize = 2_000;
/// Schedules after which a slice ends. Drafts are large, and these few stay in the processor's cache.
const DRAFTS_PER_SLICE: usize = 64;
/// Rows and schedules looked at by one call.
const STEPS_PER_CALL: usize = 200_000;
/// Limit on counted instants without a row, for each schedule. The newest are counted. A minutely schedule
/// misses fewer in a week.
const MISSING_MAX: usize = 12_000;
/// Questions for them. A costly timing has fewer instants counted, and always its newest ones.
const MISSING_QUESTIONS_MAX: u32 = 500_000;

/// A parsed request.
struct ReportQuery {
    scope: Scope,
    selector: Selector,
    from: UnixMillis,
    to: UnixMillis,
    strictness: Strictness,
    now: UnixMillis,
    /// True if the range goes on until now: the report then also names what is wrong now.
    is_current: bool,
    timings: Timings,
    /// True if items are added to their schedules.
    sums: bool,
    /// True if [`Healthy`] schedules need no report of their own.
    sums_healthy: bool,
    /// The label by which they are counted.
    sum_label: String,
    /// The connected executors, if they are known here.
    executors: Option<Vec<pb::ExecutorStatus>>,
    /// The namespaces that the caller may view, unless it may view the whole scope.
    own: Option<BTreeSet<String>>,
}

impl ReportQuery {
    fn is_about(&self, schedule: &Schedule) -> bool {
        let is_inside = match &self.scope {
            Scope::Namespace(namespace) => *schedule.key.namespace == **namespace,
            Scope::Everything => self.own.as_ref().is_none_or(|own| own.contains(&*schedule.key.namespace)),
            Scope::Schedule(_) => true,
        };
        is_inside && self.selector.fits(&schedule.definition.labels)
    }

    /// Reports whether a schedule existed at some time of the range.
    fn has_life_of(&self, schedule: &Schedule) -> bool {
        schedule.created_at < self.to && schedule.deleted_at().is_none_or(|at| at >= self.from)
    }

    fn healthy(&self, state: &State, schedule: &Schedule, steps: &mut usize) -> Option<Healthy> {
        Healthy::of(state, schedule, (Window::of_range(self.from, self.to), self.strictness), self.now, steps)
    }
}

/// The position in the ledger.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
struct Cursor {
    at: Position,
    /// Continue before this row; `None`: start with the newest row.
    before: Option<(UnixMillis, Series)>,
}

/// A report in progress.
struct Draft {
    id: ScheduleId,
    key: ScheduleKey,
    uid: DrawnId,
    definition: Arc<Definition>,
    created_at: UnixMillis,
    deleted_at: Option<UnixMillis>,
    paused: bool,
    items_summary: String,
    /// The first instant without a row.
    next_fire_at: Option<UnixMillis>,
    timing: Option<encode::Uncompiled>,
    ledger_start: Option<UnixMillis>,
    success_missed_at: Option<UnixMillis>,
    wrong_now: CurrentProblems,
    tally: ReportTally,
    repairable: Option<Repairable>,
    /// For an item in a summary: the report of its schedule, without counts.
    group: Option<pb::ScheduleReport>,
    /// In debug builds: the counts that another question would have taken (REPORT-3).
    shortcut: Option<Healthy>,
}

impl Api {
    pub(super) async fn report(
        &self,
        caller: &Caller,
        request: pb::ReportRunsRequest,
        freshness: Freshness,
    ) -> Result<pb::ReportRunsResponse, ApiError> {
        let mut found = Violations::default();
        let parent = found.take("parent", names::parse_schedules(&request.parent, self.name_max()));
        let size = pages::size(request.page_size, self.0.limits.page_size_max, &mut found);
        let selector = found.take("selector", Selector::parse(&request.selector)).unwrap_or_default();
        let list = list_name(&request);
        let place = pages::place(&list, &request.page_token, &mut found);
        let now = self.0.clock.now();
        let mut page = Page::new(&request, place.is_some());
        let (range, mut cursor) = match place {
            Some(Place::Report { range, schedule, before, summary }) => {
                page.has_discrepancy = summary.is_some_and(|it| it.has_discrepancy);
                page.repairable = summary.and_then(|it| it.repairable);
                let head = summary.map_or(schedule, |it| it.head);
                (range, Cursor { at: Position { head, schedule }, before })
            }
            Some(
                Place::Schedule(_)
                | Place::Row(..)
                | Place::Run(_)
                | Place::Object(_)
                | Place::Change(_)
                | Place::Repair(..)
                | Place::Started(..),
            )
            | None => (read_range(&request, now, &mut found), Cursor::default()),
        };
        let (namespace, name) = found.or(parent)?;
        let (permit, own) = permit(caller, namespace)?;
        let (from, to) = range;
        let strictness = if request.strict { Strictness::Strict } else { Strictness::Usual };
        let (scope, timings) = (Scope::of(namespace, name), self.0.timings.clone());
        let is_current = request.to_time.as_ref().is_none_or(|to| instant(to) >= now);
        let executors = self.0.leader.known_executors();
        let is_of_item = name.is_some_and(|name| name.contains(belfry_schedule::each::SEPARATOR));
        let sums = request.summarize && !is_of_item;
        let question = ReportQuery {
            scope,
            selector,
            from,
            to,
            strictness,
            now,
            is_current,
            timings,
            sums,
            sums_healthy: Clean::of(&request) != Clean::Listed,
            sum_label: request.sum_label.clone(),
            executors,
            own,
        };
        self.barrier(&permit, freshness).await?;

        let turn = self.0.long_reads.turn(caller.party()).await;
        let mut steps = 0;
        let mut draft = None;
        let mut more = true;
        while more && steps < STEPS_PER_CALL && page.bytes < pages::PAGE_BYTES_MAX {
            let room = size.saturating_sub(page.len());
            if room == 0 && cursor.at.head == cursor.at.schedule {
                break;
            }
            let slice = self.0.replica.read(|state| read(state, &question, cursor, draft.take(), room));
            if slice.scope_is_missing && cursor.at == Position::default() {
                return Err(ApiError::ScheduleNotFound { name: request.parent });
            }
            steps += slice.steps;
            slice.healthy.into_iter().for_each(|(class, sum)| page.add_healthy(class, sum));
            breathe().await;
            for done in slice.done {
                page.add(done.repairable, encoded(done, &question).await);
            }
            more = slice.next.is_some();
            cursor = slice.next.unwrap_or(cursor);
            draft = slice.unfinished;
        }
        if let Some(unfinished) = draft {
            page.add(unfinished.repairable, encoded(unfinished, &question).await);
        }
        drop(turn);
        let Page { has_discrepancy, repairable, .. } = page;
        let mut response = pb::ReportRunsResponse {
            from_time: Some(encode::timestamp(from)),
            to_time: Some(encode::timestamp(to)),
            ..page.finish(more)
        };
        if more {
            let Cursor { at: Position { head, schedule }, before } = cursor;
            let summary = request.summarize.then_some(Summary { head, has_discrepancy, repairable });
            response.next_page_token =
                pages::token(&list, &Place::Report { range, schedule, before, summary });
        } else if request.summarize {
            let scope = repairable::Scope { namespace, schedule: name, selector: &request.selector };
            response.repair = repairable.and_then(|it| it.step(scope));
            response.attention = Box::pin(self.attention_for(caller, request, freshness)).await?;
            response
                .set_verdict(belfry_diagnosis::report::verdict(has_discrepancy, response.attention.as_ref()));
        }
        Ok(response)
    }

    /// The present concerns about the schedules of a report. A range with an end has none, nor has a deleted schedule.
    async fn attention_for(
        &self,
        caller: &Caller,
        request: pb::ReportRunsRequest,
        freshness: Freshness,
    ) -> Result<Option<pb::Attention>, ApiError> {
        let Some(request) = belfry_diagnosis::report::question_about_now(&request) else { return Ok(None) };
        match self.attention(caller, request, freshness).await {
            Err(ApiError::ScheduleNotFound { .. }) => Ok(None),
            attention => attention.map(Some),
        }
    }
}

/// Judges the right to a namespace. In all namespaces together, an account reads those that it may view, which are
/// returned.
pub(super) fn permit(
    caller: &Caller,
    namespace: Option<&str>,
) -> Result<(Permit, Option<BTreeSet<String>>), ApiError> {
    let denied = match caller.may_on(Right::View, namespace) {
        Ok(permit) => return Ok((permit, None)),
        Err(denied) => denied,
    };
    let own = caller.account().into_iter().flat_map(|account| account.namespaces.keys());
    let own: BTreeSet<_> =
        own.filter(|own| namespace.is_none() && caller.sees(own)).map(ToString::to_string).collect();
    // An empty report would read as a clean one.
    if own.is_empty() { Err(denied.into()) } else { Ok((caller.is_known(), Some(own))) }
}

/// Names the list for its tokens: it holds the whole request but the page.
fn list_name(request: &pb::ReportRunsRequest) -> String {
    let pb::ReportRunsRequest { parent, selector, from_time, to_time, only_discrepancies, strict, .. } =
        request;
    let summary = if request.summarize { " summary" } else { "" };
    format!("ReportRuns {parent} {selector} {from_time:?} {to_time:?} {only_discrepancies} {strict}{summary}")
}

/// Reads a half-open range, which ends now at the latest.
fn read_range(
    request: &pb::ReportRunsRequest,
    now: UnixMillis,
    found: &mut Violations,
) -> (UnixMillis, UnixMillis) {
    let to = request.to_time.as_ref().map_or(now, instant);
    let from = request.from_time.as_ref().map_or_else(|| to.minus(USUAL_RANGE), instant);
    if from >= to {
        found.add("from_time", "must be before to_time");
    }
    // Include the current millisecond.
    (from, to.min(UnixMillis(now.0.saturating_add(1))))
}

pub(super) fn instant(time: &prost_types::Timestamp) -> UnixMillis {
    UnixMillis(time.seconds.saturating_mul(1000).saturating_add(i64::from(time.nanos / 1_000_000)))
}

/// The result of reading one slice.
#[derive(Default)]
struct Slice {
    done: Vec<Draft>,
    /// The schedules that need no draft. Neighbours of one class share an entry.
    healthy: Vec<(Class, Healthy)>,
    unfinished: Option<Draft>,
    /// The position to continue at; `None` at the end.
    next: Option<Cursor>,
    steps: usize,
    scope_is_missing: bool,
}

impl Slice {
    fn count_healthy(&mut self, namespace: &str, value: Option<&String>, more: Healthy) {
        match self.healthy.last_mut() {
            Some((class, sum)) if class.is(namespace, value) => sum.add(more),
            Some(_) | None => self.healthy.push((Class::of(namespace, value), more)),
        }
    }
}

/// Reads one slice from `cursor` on, and continues `draft`.
fn read(state: &State, question: &ReportQuery, cursor: Cursor, draft: Option<Draft>, room: usize) -> Slice {
    let Some(positions) = order::positions(state, &question.scope, cursor.at, question.sums) else {
        return Slice { scope_is_missing: true, ..Slice::default() };
    };
    let mut slice = Slice::default();
    let (mut before, mut draft) = (cursor.before, draft);
    let room = match question.scope {
        // Each slice would list all of its items again.
        Scope::Schedule(_) => room,
        Scope::Namespace(_) | Scope::Everything => room.min(DRAFTS_PER_SLICE),
    };
    let mut heads = 0;
    for at in positions {
        let id = at.schedule;
        let here = if at == cursor.at { before.take() } else { None };
        if (id == at.head && heads == room) || slice.steps >= STEPS_PER_SLICE {
            slice.next = Some(Cursor { at, before: here });
            return slice;
        }
        slice.steps += 1;
        let group = if question.sums { order::group_of(state, id) } else { None };
        if group.is_some() && id == at.head {
            continue;
        }
        let Some(schedule) = state.schedule(id).filter(|it| question.is_about(it)) else { continue };
        if question.sums_healthy
            && group.is_none()
            && here.is_none()
            && let Some(healthy) = question.healthy(state, schedule, &mut slice.steps)
        {
            if question.has_life_of(schedule) {
                let value = schedule.definition.labels.get(&question.sum_label);
                slice.count_healthy(&schedule.key.namespace, value, healthy);
            }
            continue;
        }
        let carried = draft.take().filter(|draft| draft.id == id);
        let Some(mut current) =
            carried.or_else(|| begin(state, question, schedule, here.is_none(), &mut slice.steps))
        else {
            continue;
        };
        heads += usize::from(id == at.head);
        current.group = group.map(without_counts);
        let end = here.unwrap_or((question.to, Series::Timing));
        for run in state.rows_before(id, end).take_while(|run| run.nominal_at >= question.from) {
            current.tally.row(state, schedule, run);
            slice.steps += 1;
            if slice.steps >= STEPS_PER_SLICE {
                slice.next = Some(Cursor { at, before: Some((run.nominal_at, run.series())) });
                slice.unfinished = Some(Draft { shortcut: None, ..current });
                return slice;
            }
        }
        slice.done.push(current);
    }
    slice
}

/// The draft of a schedule, unless it has no part in the range. Adds the rows that it looks at to `steps`.
fn begin(
    state: &State,
    question: &ReportQuery,
    schedule: &Schedule,
    whole: bool,
    steps: &mut usize,
) -> Option<Draft> {
    let id = schedule.id;
    let range = Window::of_range(question.from, question.to);
    let moment = crate::freeze::moment(state, &question.timings, schedule, question.now, steps);
    let mut tally = ReportTally::new(state, schedule, range, question.strictness, moment, steps);
    if !question.has_life_of(schedule) && !tally.has_owed_time() {
        return None;
    }
    let ledger_start = ledger::starts_at(state, id).filter(|start| *start > question.from);
    if whole {
        tally.beyond_rows(state, schedule, range, ledger_start);
    }
    // Needed on the first page of a schedule only.
    let next_fire_at = state.next_instant(schedule).filter(|next| whole && *next <= question.now);
    let timing = next_fire_at.map(|_| encode::Uncompiled::of(state, &question.timings, schedule));
    let judgement = liveness::judge(state, id, moment, steps);
    let wrong_now = if whole && question.is_current {
        CurrentProblems::of(state, schedule, &judgement, question.executors.as_deref(), moment, steps)
    } else {
        CurrentProblems::default()
    };
    Some(Draft {
        id,
        key: schedule.key.clone(),
        uid: schedule.uid.clone(),
        definition: schedule.definition.clone(),
        created_at: schedule.created_at,
        deleted_at: schedule.deleted_at(),
        paused: schedule.pause.is_some(),
        items_summary: belfry_diagnosis::items::counts(state, schedule).unwrap_or_default().summary,
        next_fire_at,
        timing,
        ledger_start,
        success_missed_at: judgement.get(Fault::SuccessMissed).map(|missed| missed.at),
        wrong_now,
        repairable: if whole { tally.repairable(state, schedule, question.is_current) } else { None },
        tally,
        group: None,
        shortcut: if cfg!(debug_assertions) && whole {
            question.healthy(state, schedule, &mut 0)
        } else {
            None
        },
    })
}

/// The report of a schedule that the counts of its items are added to.
fn without_counts(group: &Schedule) -> pb::ScheduleReport {
    pb::ScheduleReport {
        schedule: names::schedule_name(&group.key),
        schedule_uid: group.uid.to_string(),
        labels: group.definition.labels.clone(),
        delete_time: group.deleted_at().map(encode::timestamp),
        paused: group.pause.is_some(),
        ..Default::default()
    }
}

/// Adds the instants without a row, outside the lock, and encodes the report.
async fn encoded(mut draft: Draft, question: &ReportQuery) -> pb::ScheduleReport {
    if let Some(first) = draft.next_fire_at {
        let until = question.now.min(UnixMillis(question.to.0.saturating_sub(1)));
        let timing = draft.timing.take().and_then(|timing| timing.compile());
        let instants = without_rows(first, timing.as_ref(), question.from, until).await;
        draft.tally.without_rows(instants);
    }
    let report = pb::ScheduleReport {
        schedule: names::schedule_name(&draft.key),
        schedule_uid: draft.uid.to_string(),
        labels: draft.definition.labels.clone(),
        created_inside_time: (draft.created_at > question.from).then(|| encode::timestamp(draft.created_at)),
        ledger_start_time: draft.ledger_start.map(encode::timestamp),
        delete_time: draft.deleted_at.map(encode::timestamp),
        paused: draft.paused,
        items_summary: draft.items_summary,
        success_missed_time: draft.success_missed_at.map(encode::timestamp),
        ..Default::default()
    };
    let mut report = draft.tally.finish(draft.wrong_now, report);
    if let Some(shortcut) = draft.shortcut {
        let pb::ScheduleReport { schedule, schedule_uid, labels, created_inside_time, delete_time, .. } =
            report.clone();
        let short = pb::ScheduleReport {
            schedule,
            schedule_uid,
            labels,
            created_inside_time,
            delete_time,
            ..shortcut.report()
        };
        assert_eq!((&report, draft.repairable.is_some()), (&short, false), "REPORT-3");
    }
    let Some(mut group) = draft.group else { return report };
    if group.paused {
        for one in &mut report.discrepancies {
            belfry_diagnosis::items::resume_instead(&mut one.steps, &group.schedule);
        }
    }
    belfry_diagnosis::report::add(&mut group, report);
    group
}

/// Lists the instants from `first` on that lie in `[from, until]`, newest first. Starting with the newest
/// covers the range however long the schedule has been behind. If this build cannot read the timing, only
/// `first` is known.
async fn without_rows(
    first: UnixMillis,
    timing: Option<&CompiledTiming>,
    from: UnixMillis,
    until: UnixMillis,
) -> Vec<UnixMillis> {
    let is_inside = |at: &UnixMillis| *at >= from && *at <= until;
    let after = first.max(from.minus(Duration::from_millis(1)));
    let (mut budget, mut before, mut instants) =
        (Budget::new(MISSING_QUESTIONS_MAX), until.0.saturating_add(1), Vec::new());
    while instants.len() < MISSING_MAX {
        breathe().await;
        let found = timing.and_then(|timing| budget.previous(timing, before).ok()?);
        let Some(at) = found.filter(|at| *at > after.0) else {
            instants.extend(Some(first).filter(is_inside));
            break;
        };
        instants.push(UnixMillis(at));
        before = at;
    }
    instants
}

#[cfg(test)]
mod tests {
    use belfry_core::command::{Action, Begin, BeginGroup, Command, Fire, FireGroup, LeaseLoss};
    use belfry_core::run::{Reason, Resolution};
    use belfry_core::{AttemptNo, Generation, LogPosition};

    use futures_util::FutureExt as _;

    use super::*;
    use crate::codec::testing::{frozen, waiting};

    const SECOND: i64 = 1000;

    /// A waiting run's lateness depends on rows outside the range.
    #[test]
    fn a_slice_ends_where_many_rows_had_to_be_looked_at() {
        let (state, rows) = (waiting(100, 200), 100 * 200);
        let now = UnixMillis(201 * 60 * SECOND);
        let question = ReportQuery {
            scope: Scope::Everything,
            selector: Selector::default(),
            from: now.minus(Duration::from_secs(90)),
            to: now,
            strictness: Strictness::Usual,
            now,
            is_current: true,
            timings: Timings::default(),
            sums: false,
            sums_healthy: false,
            sum_label: String::new(),
            executors: None,
            own: None,
        };
        let (mut cursor, mut draft) = (Cursor::default(), None);
        let (mut done, mut steps) = (0, 0);
        loop {
            let slice = read(&state, &question, cursor, draft.take(), usize::MAX);
            // A slice can exceed the limit by one schedule.
            assert!(slice.steps <= STEPS_PER_SLICE + 2 * 200, "{}", slice.steps);
            (done, steps) = (done + slice.done.len(), steps + slice.steps);
            draft = slice.unfinished;
            let Some(next) = slice.next else { break };
            assert_ne!(next, cursor, "it goes on");
            cursor = next;
        }
        assert_eq!(done, 100);
        assert!(steps > rows, "{steps} steps");

        let of_another = ReportQuery { scope: Scope::of(Some("small"), None), ..question };
        assert_eq!(read(&state, &of_another, Cursor::default(), None, usize::MAX).steps, 0);
    }

    /// The report on the only schedule of a state, from its beginning to `now`.
    fn report_on(state: &State, now: UnixMillis) -> pb::ScheduleReport {
        let question = ReportQuery {
            scope: Scope::Everything,
            selector: Selector::default(),
            from: UnixMillis(0),
            to: now,
            strictness: Strictness::Usual,
            now,
            is_current: true,
            timings: Timings::default(),
            sums: false,
            sums_healthy: false,
            sum_label: String::new(),
            executors: None,
            own: None,
        };
        let begin = Cursor::default();
        let slice = read(state, &question, begin, None, 1);
        encoded(slice.done.into_iter().next().expect("there is one"), &question).now_or_never().unwrap()
    }

    /// A clock was an hour ahead for a while.
    #[test]
    fn a_ledger_that_is_ahead_is_never_clean() {
        let report = report_on(&frozen(1, 120), UnixMillis(60 * 60 * SECOND));
        let told: Vec<_> = report.discrepancies.iter().map(|one| (one.kind(), one.nominal_time)).collect();
        let until = encode::timestamp(UnixMillis(120 * 60 * SECOND));
        assert_eq!(told, [(pb::discrepancy::Kind::Ahead, Some(until))]);
    }

    #[test]
    fn a_run_that_is_settled_as_not_run_is_not_clean() {
        let (mut state, mut index) = (frozen(1, 1), 1000);
        let mut apply = |state: &mut State, action| {
            index += 1;
            let command = Command { now: UnixMillis(120 * SECOND), request: None, note: None, action };
            state.apply(LogPosition { term: 1, index }, command).outcome.expect("nothing is in its way")
        };
        let fire = Fire::new(ScheduleId(1), Generation(1), Some(UnixMillis(600 * SECOND)));
        let nominal_at = UnixMillis(120 * SECOND);
        apply(&mut state, Action::Fire(vec![FireGroup { nominal_at, fires: vec![fire] }]));
        let run = state.active_runs(ScheduleId(1)).next().expect("it waits").id;
        let begins = vec![Begin { run, attempt: AttemptNo(1) }];
        apply(
            &mut state,
            Action::Begin(vec![BeginGroup { executor: "e".into(), executor_name: "web-7".into(), begins }]),
        );
        let token = state.run(run).and_then(|run| run.state.lease()).expect("it has begun").token;
        let loss = LeaseLoss { run, token, reason: Reason::LeaseLost };
        apply(&mut state, Action::ExpireLeases(vec![loss]));
        let now = UnixMillis(130 * SECOND);
        let unknown = report_on(&state, now);
        assert_eq!(unknown.discrepancies[0].state(), pb::run::State::Unknown);
        assert_eq!(unknown.discrepancies[0].message, "it was on web-7");
        let (actor, reason) = ("ann".into(), "the log is empty".into());
        let resolution = Resolution::DidNotRun;
        apply(&mut state, Action::ResolveRun { run, resolution, actor, reason });
        let resolved = report_on(&state, now);
        let outcomes = pb::schedule_report::Outcomes { skipped: 1, bad: 1, ..Default::default() };
        assert_eq!((resolved.discrepancy_count, resolved.outcomes), (1, Some(outcomes)));
        assert_eq!(resolved.discrepancies[0].cause(), pb::concern::Cause::NotServed);
    }

    fn seconds(first: i64, from: i64, until: i64) -> Vec<i64> {
        let timing = CompiledTiming::every(Duration::from_secs(1), Duration::ZERO).unwrap();
        let at = |seconds: i64| UnixMillis(seconds * SECOND);
        let found = without_rows(at(first), Some(&timing), at(from), at(until)).now_or_never().unwrap();
        found.into_iter().map(|at| at.0 / SECOND).collect()
    }

    #[test]
    fn what_has_no_row_is_counted_from_the_newest() {
        assert_eq!(seconds(5, 0, 8), [8, 7, 6, 5]);
        assert_eq!(seconds(5, 7, 8), [8, 7]);
        assert_eq!(seconds(9, 0, 8), [0; 0]);
        // The schedule is behind by more than the limit, and the range is still covered.
        assert_eq!(seconds(5, 1_000_000, 1_000_002), [1_000_002, 1_000_001, 1_000_000]);
        let capped = seconds(5, 0, 1_000_000);
        assert_eq!((capped.len(), capped[0]), (MISSING_MAX, 1_000_000));
    }

    #[test]
    fn a_timing_that_cannot_be_read_has_the_instant_that_is_known() {
        let at =
            |from| without_rows(UnixMillis(5), None, UnixMillis(from), UnixMillis(9)).now_or_never().unwrap();
        assert_eq!(at(0), [UnixMillis(5)]);
        assert_eq!(at(6), []);
    }
}
