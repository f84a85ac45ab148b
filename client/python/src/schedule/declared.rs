//! The schedules of `Executor.declare` and `Client.declare`.

use belfry_schedule::names::check_segment;
use belfry_schedule::{INVALID_FIELD, Limits, Violations};
use belfry_sdk::{ClientError, Schedule, pb};
use pyo3::types::{PyDict, PyDictMethods as _};
use pyo3::{Bound, FromPyObject, PyResult, Python, pyclass, pymethods};

use super::{RULES, has_timing, rules, schedule};
use crate::client::namespace_or_default;
use crate::errors;

/// The schedules that an executor declares, without the mistakes that can be found without a cluster.
#[pyclass(frozen)]
pub(crate) struct DeclaredSet {
    pub(crate) owner: String,
    pub(crate) schedules: Vec<Schedule>,
    pub(crate) remove: Vec<String>,
}

#[pymethods]
impl DeclaredSet {
    #[new]
    fn new(
        py: Python<'_>,
        owner: String,
        schedules: Vec<Declared<'_>>,
        remove: Vec<String>,
        namespace: Option<String>,
    ) -> PyResult<Self> {
        let schedules = schedules.into_iter().map(Declared::read).collect::<PyResult<_>>()?;
        let set = Self { owner, schedules, remove };
        let namespace = namespace_or_default(namespace);
        set.check(&namespace).map_err(|error| errors::of_client(py, &error))?;
        belfry_sdk::note_owner(&namespace, &set.owner);
        Ok(set)
    }
}

impl DeclaredSet {
    fn check(&self, namespace: &str) -> Result<(), ClientError> {
        let set = self.schedules.iter().map(|schedule| schedule.clone().into_declared(namespace));
        let set: Vec<_> = set.collect::<Result<_, _>>()?;
        mistakes_of_set(&self.owner, &set, &self.remove).check().map_err(ClientError::invalid)
    }
}

/// The mistakes of a set that its single schedules do not show.
pub(crate) fn mistakes_of_set(owner: &str, set: &[pb::DeclaredSchedule], remove: &[String]) -> Violations {
    let mut found = Violations::default();
    found.take("name", check_segment("owner", owner, Limits::DEFAULT.name_bytes_max));
    for (index, one) in set.iter().enumerate() {
        if set[..index].iter().any(|other| other.schedule_id == one.schedule_id) {
            found.add("schedules", format_args!("has {} twice", one.schedule_id));
        }
        if remove.contains(&one.schedule_id) {
            found.add("remove", format_args!("has {}, which is in the set", one.schedule_id));
        }
        if one.schedule.as_ref().is_some_and(|it| it.completion_action() == pb::CompletionAction::Delete) {
            found.add("schedule.completion_action", "must be KEEP in a declared schedule");
        }
    }
    found
}

/// A `belfry.Schedule`, with its settings prepared for Rust.
#[derive(FromPyObject)]
#[pyo3(from_item_all)]
pub(crate) struct Declared<'py> {
    name: String,
    settings: Bound<'py, PyDict>,
    formerly: Option<String>,
    by_hand: bool,
}

impl Declared<'_> {
    pub(crate) fn read(self) -> PyResult<Schedule> {
        let Self { name, settings, formerly, by_hand } = self;
        if let Some(mistake) = timing_mistake(&settings, by_hand)? {
            let why = format!("{name} {mistake}");
            let error = ClientError::invalid(Violations::one("schedule.timing", why, INVALID_FIELD));
            return Err(errors::of_client(settings.py(), &error));
        }
        let schedule = schedule(&name, &settings)?;
        Ok(match formerly {
            Some(formerly) => schedule.formerly(formerly),
            None => schedule,
        })
    }
}

fn timing_mistake(settings: &Bound<'_, PyDict>, by_hand: bool) -> PyResult<Option<String>> {
    if has_timing(settings)? == by_hand {
        let mistake = if by_hand {
            "has both a timing and by_hand=True: remove one of them"
        } else {
            "has no timing: give one such as `cron` or `after`, or by_hand=True"
        };
        return Ok(Some(mistake.to_owned()));
    }
    // With `cron=None` from an unset variable, a monthly closing after a daily import would run every day.
    if !by_hand && rules(settings, "")?.is_empty() {
        for keyword in RULES {
            if settings.contains(keyword)? {
                return Ok(Some(format!(
                    "has an empty `{keyword}`: give a value, or leave it out to run after each upstream run"
                )));
            }
        }
    }
    Ok(None)
}
