//! The schedules and triggers of `belfry.testing`, kept in memory.
//!
//! Requests are made by the code of the real client, and merged and checked by the code of a node. Nothing runs.

mod owners;

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Mutex, PoisonError};

use belfry_schedule::filter::{Filter, Subject};
use belfry_schedule::names::last;
use belfry_schedule::{INVALID_FIELD, Limits, Mask, Reader, Violations, compile, span, timestamp};
use belfry_sdk::{ClientError, Refusal, RunState, ScheduleState, UnixMillis, names, pb};
use belfry_timing::HashSeed;
use pyo3::exceptions::PyNotImplementedError;
use pyo3::types::{PyAnyMethods as _, PyDict};
use pyo3::{Bound, PyResult, Python, pyclass, pymethods};

use crate::answer::Answer;
use crate::call::{Answered, Call};
use crate::client::{Pages, namespace_or_default, of_run, of_schedule, states_of};
use crate::schedule::{Declared, DeclaredSet, Ensured, instant};

/// Stands in for [`Client`](crate::client::Client), with the same signatures.
#[pyclass(frozen)]
pub(crate) struct Memory(Mutex<Kept>);

impl Memory {
    fn with<T>(&self, call: impl FnOnce(&mut Kept) -> T) -> T {
        call(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn answer(&self, call: impl FnOnce(&mut Kept) -> Answered) -> Call {
        Call::new(ready(self.with(call)))
    }
}

#[pymethods]
impl Memory {
    #[new]
    fn new(namespace: Option<String>) -> Self {
        Self(Mutex::new(Kept { namespace: namespace_or_default(namespace), ..Kept::default() }))
    }

    fn is_connected(&self) -> Call {
        self.answer(|_| Ok(Answer::Flag(true)))
    }

    fn declare(
        &self,
        py: Python<'_>,
        owner: String,
        version: u64,
        schedules: Vec<Declared<'_>>,
        remove: Vec<String>,
        dry_run: bool,
    ) -> PyResult<Call> {
        let schedules = schedules.into_iter().map(Declared::read).collect::<PyResult<Vec<_>>>()?;
        let now = now(py)?;
        Ok(self.answer(move |kept| {
            let mut after = kept.clone();
            let declaration = after.declare(&owner, version, schedules, &remove, now)?;
            if !dry_run {
                *kept = after;
            }
            Ok(Answer::Declaration(declaration))
        }))
    }

    /// Takes the set of an executor, as a cluster does that has no set of its owner.
    fn declare_set(&self, py: Python<'_>, set: &DeclaredSet) -> PyResult<Call> {
        let now = now(py)?;
        Ok(self.answer(|kept| {
            kept.declare(&set.owner, 1, set.schedules.clone(), &set.remove, now).map(Answer::Declaration)
        }))
    }

    fn ensure(&self, py: Python<'_>, name: &str, settings: &Bound<'_, PyDict>) -> PyResult<Call> {
        let (schedule, now) = (Ensured::read(name, settings)?, now(py)?);
        Ok(self.answer(|kept| kept.ensure(schedule, now)))
    }

    fn ensure_all(&self, py: Python<'_>, schedules: Vec<(String, Bound<'_, PyDict>)>) -> PyResult<Call> {
        let all: PyResult<Vec<_>> =
            schedules.iter().map(|(name, settings)| Ensured::read(name, settings)).collect();
        let (all, now) = (all?, now(py)?);
        Ok(self.answer(|kept| Ok(Answer::Items(all.into_iter().map(|one| kept.ensure(one, now)).collect()))))
    }

    fn forget(&self, name: &str) -> Call {
        self.answer(|kept| kept.forget(name))
    }

    fn forget_all(&self, names: Vec<String>) -> Call {
        self.answer(|kept| Ok(Answer::Items(names.into_iter().map(|name| kept.forget(&name)).collect())))
    }

    fn find_schedule(&self, name: &str) -> Call {
        self.answer(|kept| {
            let found = kept.schedules.get(&names::schedule(&kept.namespace, name)?);
            Ok(found.cloned().map_or(Answer::Nothing, of_schedule))
        })
    }

    fn schedules(&self, filter: &str) -> Pages {
        Pages::ready(self.with(|kept| kept.list(filter)))
    }

    fn pause(&self, schedule: &str, reason: String) -> Call {
        self.answer(|kept| {
            let mut found = Violations::default();
            belfry_schedule::read_pause("", ("", &reason), &Limits::DEFAULT, &mut found);
            found.check().map_err(ClientError::invalid)?;
            kept.hold(schedule, |reasons| reasons.push(reason))
        })
    }

    fn resume(&self, schedule: &str, reason: &str) -> Call {
        let stays = |other: &String| !reason.is_empty() && other != reason;
        self.answer(|kept| kept.hold(schedule, |reasons| reasons.retain(stays)))
    }

    fn trigger(
        &self,
        py: Python<'_>,
        schedule: &str,
        request_id: String,
        params: BTreeMap<String, String>,
        choices: crate::client::TriggerChoices,
    ) -> PyResult<Call> {
        if choices.downstream {
            let why = "a stand-in has no chains, so it has no `downstream`: test that against `belfry dev`";
            return Err(PyNotImplementedError::new_err(why));
        }
        let now = now(py)?;
        Ok(self.answer(|kept| kept.trigger(schedule, request_id, &params, now)))
    }

    fn find_run(&self, name: &str) -> Call {
        self.answer(|kept| {
            let name = names::run(&kept.namespace, name)?;
            Ok(kept.runs.iter().find(|run| run.name == name).cloned().map_or(Answer::Nothing, of_run))
        })
    }

    fn runs(&self, schedule: &str, states: Vec<String>, limit: usize) -> PyResult<Call> {
        let states = states_of(&states)?;
        Ok(self.answer(|kept| {
            let of = (schedule != "-").then(|| names::schedule(&kept.namespace, schedule)).transpose()?;
            if let Some(of) = &of
                && !kept.runs.iter().any(|run| is_of(run, of))
            {
                kept.existing(of)?;
            }
            let limit = if limit == 0 { usize::MAX } else { limit };
            let runs = kept.runs.iter().rev().filter(|run| {
                of.as_ref().is_none_or(|of| is_of(run, of))
                    && (states.is_empty() || states.contains(&run.state))
            });
            Ok(Answer::Runs(runs.take(limit).cloned().map(Into::into).collect()))
        }))
    }
}

/// Python's clock, which a test may have set.
fn now(py: Python<'_>) -> PyResult<i64> {
    let module = py.import("datetime")?;
    let now =
        module.getattr("datetime")?.call_method1("now", (module.getattr("timezone")?.getattr("utc")?,))?;
    Ok(UnixMillis::from(instant("now", &now)?).0)
}

#[derive(Clone, Default)]
struct Kept {
    namespace: String,
    /// By resource name.
    schedules: BTreeMap<String, pb::Schedule>,
    /// The reasons of each schedule's pauses, by resource name.
    holds: BTreeMap<String, Vec<String>>,
    /// The highest version of each owner.
    versions: BTreeMap<String, u64>,
    /// The oldest first.
    runs: Vec<pb::Run>,
    /// The place in `runs` for each request id, and the values that the request gave.
    answered: BTreeMap<String, (usize, BTreeMap<String, String>)>,
}

impl Kept {
    fn ensure(&mut self, ensured: Ensured, now: i64) -> Answered {
        let name = names::schedule(&self.namespace, &ensured.name).unwrap_or_default();
        let request = ensured.checked(self.schedules.get(&name))?.into_request(&self.namespace)?;
        self.store(request, now)
    }

    /// Checks and stores a schedule. A request without a mask replaces all settings.
    fn store(&mut self, request: pb::UpdateScheduleRequest, now: i64) -> Answered {
        let (given, mut found) = (request.schedule.unwrap_or_default(), Violations::default());
        let (name, limits) = (given.name.clone(), Limits::DEFAULT);
        found.take(
            "schedule.name",
            belfry_schedule::names::check_segment("schedule", last(&name), limits.name_bytes_max),
        );
        let stored = self.schedules.get(&name).cloned().unwrap_or_default();
        let merged = match &request.update_mask {
            Some(mask) => Mask::read(Some(mask), &mut found).merged(&stored, &given),
            None => given,
        };
        let reader = Reader {
            limits,
            seed: HashSeed::new(&self.namespace, last(&name)),
            now: Some(now),
            stored: &stored,
        };
        let read = match request.allow_past {
            true => reader.schedule_allowing_past(merged, &mut found),
            false => reader.schedule(merged, &mut found),
        };
        found.check().map_err(ClientError::invalid)?;
        let next_times = read
            .timing
            .as_ref()
            .and_then(|timing| next_time(timing, now))
            .map(timestamp)
            .into_iter()
            .collect();
        let ownership = ownership(&stored).cloned().map(Box::new);
        let status = Some(pb::ScheduleStatus { next_times, ownership, ..Default::default() });
        self.schedules.insert(name.clone(), pb::Schedule { name: name.clone(), status, ..read });
        self.hold(&name, |_| ())
    }

    /// Changes the reasons for which a schedule is paused.
    fn hold(&mut self, name: &str, change: impl FnOnce(&mut Vec<String>)) -> Answered {
        let whole = self.existing(name)?.name.clone();
        let reasons = self.holds.entry(whole).or_default();
        change(reasons);
        let pause = reasons.last().map(|reason| pb::Pause { reason: reason.clone(), ..Default::default() });
        let schedule = self.existing(name)?;
        let is_retired = ownership(schedule).is_some_and(|tie| tie.retire_time.is_some());
        schedule.set_state(match pause {
            Some(_) => ScheduleState::Paused,
            None if is_retired => ScheduleState::Completed,
            None => ScheduleState::Active,
        });
        schedule.pause = pause;
        Ok(of_schedule(schedule.clone()))
    }

    fn forget(&mut self, name: &str) -> Answered {
        let name = names::schedule(&self.namespace, name)?;
        self.schedules.remove(&name);
        self.holds.remove(&name);
        for run in self.runs.iter_mut().filter(|run| is_of(run, &name)) {
            run.set_state(RunState::Cancelled);
            run.set_reason(pb::run::Reason::ScheduleDeleted);
        }
        Ok(Answer::Nothing)
    }

    fn list(&self, filter: &str) -> Answered {
        let filter = Filter::parse(filter)
            .map_err(|why| ClientError::invalid(Violations::one("filter", why, INVALID_FIELD)))?;
        let fitting = self.schedules.values().filter(|schedule| {
            let (namespace, name, labels) = (self.namespace.as_str(), last(&schedule.name), &schedule.labels);
            filter.fits(Subject { namespace, name, labels, state: schedule.state(), is_failing: false })
        });
        Ok(Answer::Schedules(fitting.cloned().map(Into::into).collect()))
    }

    fn trigger(
        &mut self,
        schedule: &str,
        request_id: String,
        params: &BTreeMap<String, String>,
        now: i64,
    ) -> Answered {
        let mut found = Violations::default();
        found.limit("request_id", request_id.len(), Limits::REQUEST_ID_BYTES_MAX, "bytes");
        belfry_schedule::params::check_values(params, &mut found);
        found.check().map_err(ClientError::invalid)?;
        let name = names::schedule(&self.namespace, schedule)?;
        if let Some((place, given)) = self.answered.get(&request_id) {
            let run = &self.runs[*place];
            let why = format!("the request id {request_id} was used for another request: give each its own");
            return match is_of(run, &name) && given == params {
                true => Ok(of_run(run.clone())),
                false => Err(ClientError::InvalidArgument(refusal("REQUEST_ID_REUSED", why))),
            };
        }
        let values = values(&self.existing(&name)?.params, params)?;
        // The instant is the id of a run, so no two may share it.
        let latest = self.runs.last().and_then(|run| run.nominal_time).map(UnixMillis::from);
        let at = latest.map_or(now, |latest| now.max(latest.0 + 1));
        let id = belfry_timing::format_time(at).replace(['-', ':'], "");
        let run = pb::Run {
            name: format!("{name}/runs/{id}-manual"),
            state: RunState::Due.into(),
            params: values,
            nominal_time: Some(timestamp(at)),
            scheduled_time: Some(timestamp(at)),
            ..Default::default()
        };
        if !request_id.is_empty() {
            self.answered.insert(request_id, (self.runs.len(), params.clone()));
        }
        self.runs.push(run.clone());
        Ok(of_run(run))
    }

    fn existing(&mut self, name: &str) -> Result<&mut pb::Schedule, ClientError> {
        let name = names::schedule(&self.namespace, name)?;
        let missing =
            || ClientError::NotFound(refusal("SCHEDULE_NOT_FOUND", format!("there is no schedule {name}")));
        self.schedules.get_mut(&name).ok_or_else(missing)
    }
}

/// The first instant after `now`. Calendars are not applied.
fn next_time(timing: &pb::Timing, now: i64) -> Option<i64> {
    match &timing.include.first()?.rule {
        Some(pb::rule::Rule::FixedDelay(fixed)) => Some(UnixMillis(now).after(span(fixed.delay?)).0),
        _other => compile(timing, &[]).ok()?.next(now),
    }
}

/// The values of a run. A node decides this in its state machine, which the SDK does not have.
fn values(
    declared: &[pb::Param],
    given: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, ClientError> {
    let defaults = declared.iter().filter(|param| !param.required);
    let mut values: BTreeMap<_, _> =
        defaults.map(|param| (param.name.clone(), param.default_value.clone())).collect();
    values.extend(given.clone());
    let fits = |param: &pb::Param| {
        values.get(&param.name).is_some_and(|value| param.choices.is_empty() || param.choices.contains(value))
    };
    if values.len() == declared.len() && declared.iter().all(fits) {
        return Ok(values);
    }
    let why = format!(
        "the values {given:?} do not match the parameters: {}",
        belfry_schedule::params::words(declared)
    );
    Err(ClientError::InvalidArgument(refusal("INVALID_PARAMS", why)))
}

fn ownership(schedule: &pb::Schedule) -> Option<&pb::Ownership> {
    schedule.status.as_ref()?.ownership.as_deref()
}

fn is_of(run: &pb::Run, schedule: &str) -> bool {
    run.name.rsplit_once("/runs/").is_some_and(|(of, _)| of == schedule)
}

fn refusal(reason: &str, message: String) -> Box<Refusal> {
    let mut refusal = Refusal::default();
    (refusal.message, refusal.reason) = (message, Some(reason.to_owned()));
    Box::new(refusal)
}
