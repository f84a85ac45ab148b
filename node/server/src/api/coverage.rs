//! The coverage of a schedule: reads it, lists its owed periods, and dismisses them.

use std::collections::BTreeSet;

use belfry_core::account::Right;
use belfry_core::coverage::{PeriodKind, Window};
use belfry_core::run::{Ending, Series};
use belfry_core::{Action, Outcome, Rejection, Schedule, ScheduleId, State, UnixMillis};
use belfry_diagnosis::periods;
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;
use belfry_schedule::filter::Filter;
use belfry_schedule::selector::Selector;

use super::consequences::{Flags, Foreseen};
use super::encode;
use super::pages::{self, Place};
use super::propose::request_key;
use super::runs::{Scope, read_states};
use super::{Api, Freshness, lists, report};
use crate::access::Caller;
use crate::codec::normal::instant;
use crate::errors::ApiError;
use crate::names;

/// Coverage records and periods that are read for one page. It keeps the time short for which log entries wait.
const READ_PER_PAGE_MAX: usize = 10_000;

/// The owed periods that a caller asks for.
struct OwedQuery {
    scope: Scope,
    /// The namespaces of an account that may not view all.
    own: Option<BTreeSet<String>>,
    selector: Selector,
    filter: Filter,
    within: Window,
    /// Numbers of [`pb::run::State`]. Empty: all of them.
    states: BTreeSet<i32>,
}

/// The position in a list of owed periods: at a schedule, after an instant.
type Cursor = (ScheduleId, UnixMillis);

impl Api {
    pub(super) async fn coverage(
        &self,
        caller: &Caller,
        request: pb::GetCoverageRequest,
        freshness: Freshness,
    ) -> Result<pb::Coverage, ApiError> {
        let mut found = Violations::default();
        let within = read_range(request.from_time, request.to_time, &mut found);
        let key = found.take("name", names::parse_schedule(&request.name, self.name_max()));
        let key = found.or(key)?;
        let permit = caller.may(Right::View, &key.namespace)?;
        self.barrier(&permit, freshness).await?;
        let read =
            self.0.replica.read(|state| Some(periods::coverage(state, state.schedule_named(&key)?, within)));
        Ok(read.ok_or(Rejection::ScheduleNotFound { key })?)
    }

    pub(super) async fn owed_periods(
        &self,
        caller: &Caller,
        request: pb::ListOwedPeriodsRequest,
        freshness: Freshness,
    ) -> Result<pb::ListOwedPeriodsResponse, ApiError> {
        let mut found = Violations::default();
        let parent = found.take("parent", names::parse_schedules(&request.parent, self.name_max()));
        let size = pages::size(request.page_size, self.0.limits.page_size_max, &mut found);
        let selector = found.take("selector", Selector::parse(&request.selector)).unwrap_or_default();
        let within = read_range(request.from_time, request.to_time, &mut found);
        let states = read_states(&request.states, &mut found);
        let filter = found.take("filter", Filter::parse(&request.filter)).unwrap_or_default();
        let list =
            format!("ListOwedPeriods {} {selector} {within:?} {states:?}{}", request.parent, request.filter);
        let cursor = match pages::place(&list, &request.page_token, &mut found) {
            Some(Place::Row(schedule, after, _)) => (schedule, after),
            Some(_of_another_list) => return Err(pages::foreign().into()),
            None => (ScheduleId::default(), within.start),
        };
        let (namespace, name) = found.or(parent)?;
        let (permit, own) = report::permit(caller, namespace)?;
        self.barrier(&permit, freshness).await?;
        let question = OwedQuery { scope: Scope::of(namespace, name), own, selector, filter, within, states };
        let (periods, next) = self.0.replica.read(|state| read_page(state, &question, cursor, size));
        let token = |(schedule, after)| pages::token(&list, &Place::Row(schedule, after, Series::Timing));
        Ok(pb::ListOwedPeriodsResponse { periods, next_page_token: next.map(token).unwrap_or_default() })
    }

    pub(super) async fn dismiss(
        &self,
        caller: &Caller,
        mut request: pb::DismissDebtRequest,
    ) -> Result<pb::DismissDebtResponse, ApiError> {
        let mut found = Violations::default();
        let flags = Flags::take(request.validate_only, &mut request.explain);
        let request_key = request_key(&mut request, caller, &mut found);
        self.check_words("", &request.reason, &request.actor, &mut found);
        let within = read_range(request.from_time, request.to_time, &mut found);
        let key = found.take("name", names::parse_schedule(&request.name, self.name_max()));
        let key = found.or(key)?;
        let permit = caller.may(Right::Run, &key.namespace)?;
        self.barrier(&permit, Freshness::Linearizable).await?;
        let (actor, reason) = (caller.signed(&request.actor).into(), request.reason.into());
        let action = Action::Dismiss { key, within, actor, reason };
        let Foreseen { checked, consequences } =
            self.look_ahead(&permit, flags, request_key.as_ref(), &action).await?;
        let answer = if let Some(checked) = checked {
            dismissed(&checked.state, &checked.outcome)?
        } else {
            let outcome = self.propose(&permit, self.0.clock.now(), request_key, action).await?;
            self.0.replica.read(|state| dismissed(state, &outcome))?
        };
        Ok(pb::DismissDebtResponse { consequences, ..answer })
    }
}

/// The answer to a dismissal, by the state after it.
fn dismissed(state: &State, outcome: &Outcome) -> Result<pb::DismissDebtResponse, ApiError> {
    let (id, dismissed_count) = match outcome {
        Outcome::Dismissed { schedule, count } => (schedule.id, *count),
        Outcome::Schedule(answered_before) => (answered_before.id, 0),
        _other => return Err(ApiError::WrongOutcome),
    };
    let all = state.schedule(id).into_iter().flat_map(|it| state.items_under(it).chain([it]));
    let owed_count = all.filter_map(|it| state.periods_shown(it.id).owed().all).map(|owed| owed.count).sum();
    Ok(pb::DismissDebtResponse { dismissed_count, owed_count, consequences: None })
}

/// Reads the range [from_time, to_time). An end that is not given is open.
pub(super) fn read_range(
    from: Option<prost_types::Timestamp>,
    to: Option<prost_types::Timestamp>,
    found: &mut Violations,
) -> Window {
    let mut read = |field: &str, time: Option<prost_types::Timestamp>, open: UnixMillis| {
        let Some(time) = time else { return open };
        found.take(field, instant(&time).ok_or("is not a time")).unwrap_or(open)
    };
    let (from, to) = (read("from_time", from, Window::ALL.start), read("to_time", to, Window::ALL.end));
    if from >= to {
        found.add("to_time", "is not after from_time");
    }
    Window::of_range(from, to)
}

/// Reads owed periods from a cursor on. Returns them with the cursor of the next page.
fn read_page(
    state: &State,
    question: &OwedQuery,
    from: Cursor,
    size: usize,
) -> (Vec<pb::Period>, Option<Cursor>) {
    let (mut page, mut read) = (Vec::new(), 0);
    for schedule in state.unwell().filter(|id| *id >= from.0).filter_map(|id| state.schedule(id)) {
        let mut after = if schedule.id == from.0 { from.1 } else { question.within.start };
        read += 1;
        if read >= READ_PER_PAGE_MAX {
            return (page, Some((schedule.id, after)));
        }
        if !question.has(state, schedule) {
            continue;
        }
        let coverage = state.periods_shown(schedule.id);
        read += schedule.coverage().map_or(0, |coverage| coverage.stretches.len());
        for span in coverage
            .ending_in(Window::new(after, question.within.end))
            .filter(|span| span.kind.is_failed_or_missed())
        {
            for window in span.periods() {
                if question.wants(state, schedule.id, window.end, span.kind) {
                    let period = periods::period(window, span.kind);
                    let period =
                        periods::with_run(period, state, state.left_owed_by(schedule.id, window.end));
                    page.push(pb::Period { schedule: names::schedule_name(&schedule.key), ..period });
                }
                (after, read) = (window.end, read + 1);
                if page.len() == size || read >= READ_PER_PAGE_MAX {
                    return (page, Some((schedule.id, after)));
                }
            }
        }
    }
    (page, None)
}

impl OwedQuery {
    fn has(&self, state: &State, schedule: &Schedule) -> bool {
        let is_in_scope = match &self.scope {
            Scope::Schedule(key) => schedule.key.is_within(state.renamed(key).as_ref().unwrap_or(key)),
            Scope::Namespace(namespace) => **namespace == *schedule.key.namespace,
            Scope::Everything => self.own.as_ref().is_none_or(|own| own.contains(&*schedule.key.namespace)),
        };
        is_in_scope
            && !schedule.is_deleted()
            && self.selector.fits(&schedule.definition.labels)
            && lists::fits(&self.filter, state, schedule)
    }

    /// Reports whether a run of a period ended in one of the states. A period without such a row goes by its kind.
    fn wants(&self, state: &State, schedule: ScheduleId, nominal_at: UnixMillis, kind: PeriodKind) -> bool {
        use pb::run::State::{Expired, Failed, Skipped, TimedOut};
        let has = |state: pb::run::State| self.states.contains(&state.into());
        let mut rows = state.rows_from(schedule, nominal_at).take_while(|run| run.nominal_at == nominal_at);
        let left_owed_by = state.left_owed_by(schedule, nominal_at).and_then(|run| run.state.ending());
        let has_no_row = left_owed_by.is_none_or(|ending| matches!(ending, Ending::Merged { .. }));
        let by_kind = if kind == PeriodKind::Failed { [Failed, TimedOut] } else { [Expired, Skipped] };
        self.states.is_empty()
            || rows.any(|run| has(encode::run_state(&run.state)))
            || (has_no_row && by_kind.into_iter().any(has))
    }
}
