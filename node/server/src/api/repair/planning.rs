//! Reads the request for a repair, and plans one page of it.

use belfry_core::account::Right;
use belfry_core::coverage::Window;
use belfry_core::repair::Target;
use belfry_core::repair::{Hindrance, Mode, PAGE_SIZE, Plan, Planner, Position, Request};
use belfry_core::run::Resolution;
use belfry_core::{Rejection, ScheduleKey, State};
use belfry_diagnosis::catch_up::Starts;
use belfry_diagnosis::left_out::{self, Omissions, Selection};
use belfry_diagnosis::repair::{self as words, Sums, Warnings};
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;
use belfry_schedule::filter::Filter;
use belfry_schedule::selector::Selector;
use prost::Message as _;

use super::READ_PER_SLICE;
use super::drafts::{Draft, Planned};
use crate::access::Caller;
use crate::api::coverage::read_range;
use crate::api::pages::{self, PAGE_BYTES_MAX, Place};
use crate::api::{Api, lists, runs};
use crate::errors::ApiError;
use crate::freeze::Freeze;
use crate::names::{self, RunKey};
use crate::shares::pace::breathe;

/// Number of the names in a request, of its verdicts, and of the UNKNOWN runs in an answer.
const LISTED_MAX: usize = 1000;

/// A parsed request.
pub(super) struct RepairQuery {
    /// `None` stands for all in which the caller may run.
    pub(super) namespace: Option<String>,
    named: Vec<ScheduleKey>,
    excluded: Vec<ScheduleKey>,
    selector: Selector,
    filter: Filter,
    mode: Mode,
    pub(super) takes_doubtful: bool,
    pub(super) takes_restored: bool,
    renews_keys: bool,
    range: Option<Window>,
    verdicts: Vec<Settlement>,
    /// The name of the list, for its tokens.
    list: String,
    /// The namespace of the former page, and its last schedule. `None` if that page ended the namespace.
    after: Option<(String, Option<Position>)>,
}

struct Settlement {
    name: String,
    schedule: ScheduleKey,
    run: RunKey,
    resolution: Resolution,
}

impl RepairQuery {
    pub(super) fn read(request: &pb::RepairRequest, name_max: usize, found: &mut Violations) -> Option<Self> {
        let namespace = found.take("parent", names::parse_namespaces(&request.parent, name_max))?;
        if namespace.is_none()
            && !(request.validate_only && request.plan.is_empty() && request.schedules.is_empty())
        {
            found.add(
                "parent",
                "must name one namespace: `-` only plans, with validate_only and without names",
            );
            return None;
        }
        found.limit("schedules", request.schedules.len(), LISTED_MAX, "names");
        found.limit("verdicts", request.verdicts.len(), LISTED_MAX, "verdicts");
        let mut named = Vec::new();
        for (place, name) in request.schedules.iter().take(LISTED_MAX).enumerate() {
            let key = names::parse_schedule(&format!("{}/schedules/{name}", request.parent), name_max);
            named.extend(found.take(format_args!("schedules[{place}]"), key));
        }
        found.limit("excluded", request.excluded.len(), LISTED_MAX, "names");
        let mut excluded = Vec::new();
        for (place, name) in request.excluded.iter().take(LISTED_MAX).enumerate() {
            let key = found.take(format_args!("excluded[{place}]"), names::parse_schedule(name, name_max));
            if key.as_ref().zip(namespace).is_some_and(|(key, namespace)| key.namespace != namespace) {
                found.add(format_args!("excluded[{place}]"), "belongs to another namespace than `parent`");
            }
            excluded.extend(key);
        }
        let mut verdicts = Vec::new();
        for (place, verdict) in request.verdicts.iter().take(LISTED_MAX).enumerate() {
            let resolution =
                found.take(format_args!("verdicts[{place}].outcome"), runs::resolution(verdict.outcome()));
            let run =
                found.take(format_args!("verdicts[{place}].run"), names::parse_run(&verdict.run, name_max));
            let Some(((schedule, run), resolution)) = run.zip(resolution) else { continue };
            if namespace.is_some_and(|namespace| schedule.namespace != namespace) {
                found
                    .add(format_args!("verdicts[{place}].run"), "belongs to another namespace than `parent`");
            }
            verdicts.push(Settlement { name: verdict.run.clone(), schedule, run, resolution });
        }
        let mode = pb::repair_request::Mode::try_from(request.mode).map_err(|_| "must be RUN, DONE or STALE");
        let mode = match found.take("mode", mode)? {
            pb::repair_request::Mode::Unspecified | pb::repair_request::Mode::Run => Mode::Run,
            pb::repair_request::Mode::Done => Mode::Done,
            pb::repair_request::Mode::Stale => Mode::Stale,
        };
        if request.restored && request.plan.is_empty() {
            if request.from_time.is_none() {
                found.add(
                    "from_time",
                    "is required with `restored`: give the start of the time that you vouch for",
                );
            }
            if mode == Mode::Done && request.to_time.is_none() {
                found.add("to_time", "is required with `restored` in the mode DONE: give the end of the time whose work was done");
            }
        } else if mode == Mode::Done && request.schedules.is_empty() && request.plan.is_empty() {
            found.add(
                "schedules",
                "is required in the mode DONE: name the schedules whose work was done by hand",
            );
        }
        let selector = found.take("selector", Selector::parse(&request.selector))?;
        if !selector.is_empty() && !request.schedules.is_empty() {
            found.add("selector", "does not go with `schedules`: give one of them");
        }
        let filter = found.take("filter", Filter::parse(&request.filter))?;
        if !filter.is_empty() && !request.schedules.is_empty() {
            found.add("filter", "does not go with `schedules`: give one of them");
        }
        let has_range = request.from_time.is_some() || request.to_time.is_some();
        let range = has_range.then(|| read_range(request.from_time, request.to_time, found));
        let list = format!(
            "Repair {} {:?} {selector} {filter:?} {mode:?} {range:?}{}{}{}{}",
            request.parent,
            request.schedules,
            if request.possibly_done { " possibly done" } else { "" },
            if request.restored { " restored" } else { "" },
            if request.new_key { " new key" } else { "" },
            request.excluded.concat(),
        );
        let after = match pages::place(&list, &request.page_token, found) {
            Some(Place::Repair(namespace, position)) => Some((namespace, position)),
            Some(_) | None => None,
        };
        Some(Self {
            namespace: namespace.map(str::to_owned),
            named,
            excluded,
            selector,
            filter,
            mode,
            takes_doubtful: request.possibly_done,
            takes_restored: request.restored,
            renews_keys: request.new_key,
            range,
            verdicts,
            list,
            after,
        })
    }

    /// The request for one namespace. A verdict on a run that is settled by now is left out.
    fn request_in(&self, state: &State, namespace: &str) -> Result<Request, ApiError> {
        let mut request = self.request();
        for verdict in self.verdicts.iter().filter(|it| it.schedule.namespace == namespace) {
            let run = runs::find(state, &verdict.schedule, verdict.run);
            let run = run.ok_or_else(|| ApiError::RunNotFound { name: verdict.name.clone() })?;
            if run.state.is_unknown() {
                request.verdicts.insert(run.id, verdict.resolution);
            }
        }
        Ok(request)
    }

    /// The request without its verdicts.
    fn request(&self) -> Request {
        Request {
            mode: self.mode,
            range: self.range,
            takes_doubtful: self.takes_doubtful,
            takes_restored: self.takes_restored,
            renews_keys: self.renews_keys,
            ..Request::default()
        }
    }

    fn in_words<T>(&self, namespace: &str, tell: impl FnOnce(Selection<'_>) -> T) -> T {
        let names: Vec<_> = self.named.iter().map(|key| key.name.to_string()).collect();
        let selector = self.selector.to_string();
        let has_filter = !self.filter.is_empty() || !self.excluded.is_empty();
        tell(Selection { namespace, names: &names, selector: &selector, has_filter })
    }

    fn token(&self, namespace: &str, position: Option<Position>) -> String {
        pages::token(&self.list, &Place::Repair(namespace.to_owned(), position))
    }
}

impl Api {
    /// Plans the next page that has anything to say.
    pub(super) async fn plan_page(
        &self,
        caller: &Caller,
        question: &RepairQuery,
    ) -> Result<(Plan, pb::RepairResponse), ApiError> {
        let (mut namespace, mut after) = question.after.clone().unwrap_or_default();
        if let Some(only) = &question.namespace {
            return self.plan_in(caller, question, only, after).await;
        }
        let mut refused = Vec::new();
        loop {
            if after.is_none() {
                let Some(next) = self.0.replica.read(|state| namespace_after(state, &namespace)) else {
                    break;
                };
                namespace = next;
            }
            let position = after.take();
            if caller.may(Right::Run, &namespace).is_ok() {
                let (plan, mut page) = self.plan_in(caller, question, &namespace, position).await?;
                if page.next_page_token.is_empty() {
                    page.next_page_token = question.token(&namespace, None);
                }
                if plan.has_work() || !page.entries.is_empty() {
                    page.summary += &left_out::sentences(&refused);
                    page.left_out.extend(refused);
                    return Ok((plan, page));
                }
            } else if refused.len() < LISTED_MAX && caller.may(Right::View, &namespace).is_ok() {
                let (plan, page) = self.plan_in(caller, question, &namespace, None).await?;
                let needs_work = |(target, entry): &(&Target, &pb::repair_response::Entry)| {
                    target.has_work() || !entry.steps.is_empty()
                };
                let count = plan.targets.iter().zip(&page.entries).filter(needs_work).count() as u64;
                let tell =
                    |selection: Selection<'_>| left_out::not_permitted(selection, &plan.request, count);
                refused.extend((count > 0).then(|| question.in_words(&namespace, tell)));
            }
            breathe().await;
        }
        let summary = match refused.is_empty() {
            true => Sums::default().summary(&question.request(), &[]),
            false => format!("There is nothing more that you may run.{}", left_out::sentences(&refused)),
        };
        let parent = names::namespace_name("-");
        Ok((Plan::default(), pb::RepairResponse { summary, parent, left_out: refused, ..Default::default() }))
    }

    /// Plans one page of a namespace.
    async fn plan_in(
        &self,
        caller: &Caller,
        question: &RepairQuery,
        namespace: &str,
        after: Option<Position>,
    ) -> Result<(Plan, pb::RepairResponse), ApiError> {
        let request = self.0.replica.read(|state| question.request_in(state, namespace))?;
        let mut draft = match self.0.drafts.take(&question.token(namespace, after), &request) {
            Some(draft) => draft,
            None => self.begin_draft(question, namespace, request.clone()).await?,
        };
        let mut plan = Plan { request, targets: Vec::new() };
        let mut page = pb::RepairResponse { parent: names::namespace_name(namespace), ..Default::default() };
        let mut sums = Sums::default();
        let mut starts = Starts::default();
        let mut warnings = Warnings::default();
        let mut lacks_room = false;
        let mut omissions = Omissions::default();
        let mut last = after;
        let mut size = 0;
        let mut bytes = 0;
        let now = self.0.clock.now();
        self.take_steps(|state, read| {
            let Some(planned) = draft.step(state, read) else { return false };
            if !planned.entry.is_notable() || Some(planned.position) <= after {
                return true;
            }
            if size >= PAGE_SIZE || bytes >= PAGE_BYTES_MAX {
                draft.left_over = Some(planned);
                return false;
            }
            let Planned { position, entry, stage, exceeds_quota } = planned;
            let Some(schedule) = state.schedule(position.schedule) else { return true };
            lacks_room |= exceeds_quota;
            for hindrance in &entry.hindrances {
                if let Hindrance::Unknown(run) = hindrance
                    && page.unknown_runs.len() < LISTED_MAX
                {
                    let name = words::run_name(state, *run);
                    page.unknown_notes.extend(name.clone().zip(words::unknown_note(state, *run)));
                    page.unknown_runs.extend(name);
                }
            }
            let mut told = words::entry(state, schedule, &entry, question.mode, stage, &mut warnings);
            let has_triggers = !entry.target.triggers.is_empty() && state.has(belfry_core::Feature::Periods);
            let has_runs = entry.target.windows.all().next().is_some() || entry.is_under_way || has_triggers;
            let freeze = (has_runs && question.mode != Mode::Done)
                .then(|| Freeze::of(state, &self.0.timings, schedule, now))
                .flatten();
            told.text.extend(freeze.iter().map(|freeze| format!("; {}", freeze.wait())));
            last = Some(position);
            size += entry.target.size();
            bytes += told.encoded_len();
            sums.add(state, &entry, freeze.is_some());
            if question.mode != Mode::Done {
                starts.add(state, &schedule.definition.pool, words::run_count(&entry));
            }
            omissions.add(schedule, &entry);
            page.entries.push(told);
            plan.targets.push(entry.target);
            true
        })
        .await;
        page.left_out =
            question.in_words(namespace, |selection| omissions.describe(selection, &plan.request));
        page.summary = sums.summary(&plan.request, &page.left_out);
        page.summary += &starts.sentence(self.0.catch_up_starts_per_second);
        let excluded = question.excluded.iter().filter(|key| key.namespace == namespace);
        page.summary += &left_out::excluded(excluded.map(|key| &*key.name));
        if lacks_room && caller.is_known().is_limited() {
            page.summary += words::EXCEEDS_QUOTA;
        }
        if draft.left_over.is_some() {
            page.next_page_token = question.token(namespace, last);
            self.0.drafts.keep(page.next_page_token.clone(), draft);
        }
        Ok((plan, page))
    }

    async fn begin_draft(
        &self,
        question: &RepairQuery,
        namespace: &str,
        request: Request,
    ) -> Result<Draft, Rejection> {
        let mut planner = Planner::new(request.clone());
        self.select(&mut planner, question, namespace).await?;
        let room = |state: &State| self.0.room.quota.room_for_work(state, namespace);
        Ok(Draft::new(request, planner, self.0.replica.read(room)))
    }

    /// Gives a planner the named schedules, or those of a namespace that fit the selector and the filter.
    async fn select(
        &self,
        planner: &mut Planner,
        question: &RepairQuery,
        namespace: &str,
    ) -> Result<(), Rejection> {
        self.0.replica.read(|state| {
            for key in question.excluded.iter().filter(|key| key.namespace == namespace) {
                let schedule = state.schedule_named(key);
                planner.exclude(schedule.ok_or_else(|| Rejection::ScheduleNotFound { key: key.clone() })?.id);
            }
            Ok::<_, Rejection>(())
        })?;
        if !question.named.is_empty() {
            return self.0.replica.read(|state| {
                for key in &question.named {
                    let schedule = state.schedule_named(key);
                    planner.select(
                        state,
                        schedule.ok_or_else(|| Rejection::ScheduleNotFound { key: key.clone() })?,
                    );
                }
                Ok(())
            });
        }
        let mut next = Some(ScheduleKey::new(namespace, ""));
        while let Some(from) = next {
            next = self.0.replica.read(|state| {
                let mut all =
                    state.schedules_from(&from).take_while(|it| it.key.namespace == namespace).fuse();
                for schedule in all.by_ref().take(READ_PER_SLICE) {
                    if state.may_need_repair(schedule)
                        && question.selector.fits(&schedule.definition.labels)
                        && lists::fits(&question.filter, state, schedule)
                    {
                        planner.select(state, schedule);
                    }
                }
                all.next().map(|schedule| schedule.key.clone())
            });
            breathe().await;
        }
        Ok(())
    }
}

/// The next namespace that has schedules.
fn namespace_after(state: &State, namespace: &str) -> Option<String> {
    let first = state.schedules_from(&ScheduleKey::new(format!("{namespace}\0"), "")).next()?;
    Some(first.key.namespace.to_string())
}
