//! Schedules from the keywords of `Client.ensure`.

mod target;

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use belfry_sdk::{Misfire, OnUnknown, Overlap, Owes, Rule, Schedule, Window};
use pyo3::exceptions::{PyTypeError, PyValueError};
use pyo3::types::{PyAnyMethods as _, PyDict, PyDictMethods as _};
use pyo3::{Bound, FromPyObject, PyAny, PyErr, PyResult};

/// Keywords that name instants. Several add up.
const RULES: [&str; 7] = ["cron", "quartz", "every", "at", "at_local", "calendar_rule", "delay"];

/// Reads a schedule. Its payload, body and standard input are bytes already.
pub(crate) fn schedule(name: &str, settings: &Bound<'_, PyDict>) -> PyResult<Schedule> {
    let mut schedule: Option<Schedule> = None;
    for key in RULES {
        for value in several(settings, key)? {
            let rule = rule(key, &value)?;
            schedule = Some(match schedule {
                Some(schedule) => schedule.and(rule),
                None => Schedule::on(rule),
            });
        }
    }
    let mut schedule = schedule.unwrap_or_else(Schedule::by_hand).named(name);
    if let Some(target) = target::target(settings)? {
        schedule = schedule.target(target);
    }
    for (key, value) in settings {
        let key: String = key.extract()?;
        if !RULES.contains(&key.as_str()) && !target::has(&key) {
            schedule = set(schedule, &key, &value)?;
        }
    }
    Ok(schedule)
}

fn rule(key: &str, value: &Bound<'_, PyAny>) -> PyResult<Rule> {
    Ok(match key {
        "cron" => Rule::cron(read::<String>(key, value)?),
        "quartz" => Rule::quartz(read::<String>(key, value)?),
        "every" => Rule::every(span(key, value)?),
        "at" => Rule::at(instant(key, value)?),
        "at_local" => Rule::at_local(read::<String>(key, value)?),
        "calendar_rule" => Rule::calendar_rule(read::<String>(key, value)?),
        _ => Rule::delay(span(key, value)?),
    })
}

fn set(schedule: Schedule, key: &str, value: &Bound<'_, PyAny>) -> PyResult<Schedule> {
    Ok(match key {
        "reset" => texts(key, value)?.iter().fold(schedule, |schedule, field| schedule.reset(field)),
        "exclude_cron" => {
            texts(key, value)?.into_iter().fold(schedule, |schedule, cron| schedule.exclude(Rule::cron(cron)))
        }
        "exclude_quartz" => {
            texts(key, value)?.into_iter().map(Rule::quartz).fold(schedule, Schedule::exclude)
        }
        "tz" => schedule.tz(read::<String>(key, value)?),
        "start" => schedule.start(instant(key, value)?),
        "end" => schedule.end(instant(key, value)?),
        "spread" => schedule.spread(span(key, value)?),
        "calendar" => texts(key, value)?.into_iter().fold(schedule, Schedule::calendar),
        "exclude_calendar" => texts(key, value)?.into_iter().fold(schedule, Schedule::exclude_calendar),
        "freeze_calendar" => texts(key, value)?.into_iter().fold(schedule, Schedule::freeze_calendar),
        "overlap" => schedule.overlap(named(key, value, "OVERLAP_POLICY_", Overlap::as_str_name)?),
        "overlap_limit" => schedule.overlap_limit(read(key, value)?),
        "misfire" => schedule.misfire(named(key, value, "MISFIRE_POLICY_", Misfire::as_str_name)?),
        "misfire_limit" => schedule.misfire_limit(read(key, value)?),
        "misfire_window" => schedule.misfire_window(span(key, value)?),
        "on_unknown" => {
            schedule.on_unknown(named(key, value, "UNKNOWN_OUTCOME_POLICY_", OnUnknown::as_str_name)?)
        }
        "window" => schedule.window(named(key, value, "WINDOW_POLICY_", Window::as_str_name)?),
        "owes" => schedule.owes(named(key, value, "OWES_", Owes::as_str_name)?),
        "retries" => schedule.retries(read(key, value)?),
        "retry_backoff" => schedule.retry_backoff(span(key, value)?),
        "retry_max_backoff" => schedule.retry_max_backoff(span(key, value)?),
        "attempt_timeout" => schedule.attempt_timeout(span(key, value)?),
        "start_deadline" => schedule.start_deadline(span(key, value)?),
        "lease" => schedule.lease(span(key, value)?),
        "cancel_grace" => schedule.cancel_grace(span(key, value)?),
        "pause_after_failures" => schedule.pause_after_failures(read(key, value)?),
        "pool" => schedule.pool(read::<String>(key, value)?),
        // Naming the field lets an empty dict take all of them away.
        "labels" => read::<BTreeMap<String, String>>(key, value)?
            .into_iter()
            .fold(schedule.reset(key), |schedule, (key, value)| schedule.label(key, value)),
        "executor_labels" => read::<BTreeMap<String, String>>(key, value)?
            .into_iter()
            .fold(schedule.reset(key), |schedule, (key, value)| schedule.executor_label(key, value)),
        "description" => schedule.description(read::<String>(key, value)?),
        "priority" => schedule.priority(read(key, value)?),
        "max_runs" => schedule.max_runs(read(key, value)?),
        "then_delete" if read::<bool>(key, value)? => schedule.then_delete(),
        "then_delete" => schedule.reset("completion_action"),
        "allow_past" if read::<bool>(key, value)? => schedule.allow_past(),
        "allow_past" => schedule,
        _ => return Err(PyTypeError::new_err(format!("{key}: a schedule has no such setting"))),
    })
}

/// The values of a setting that may be one or a list.
fn several<'py>(settings: &Bound<'py, PyDict>, key: &str) -> PyResult<Vec<Bound<'py, PyAny>>> {
    let Some(value) = settings.get_item(key)? else { return Ok(Vec::new()) };
    if value.is_instance_of::<pyo3::types::PyList>() { value.extract() } else { Ok(vec![value]) }
}

fn texts(key: &str, value: &Bound<'_, PyAny>) -> PyResult<Vec<String>> {
    value.extract::<String>().map(|text| vec![text]).or_else(|_| read(key, value))
}

/// Reads a value. An error names its setting.
fn read<'py, T>(key: &str, value: &Bound<'py, PyAny>) -> PyResult<T>
where
    T: for<'a> FromPyObject<'a, 'py>,
{
    value.extract::<T>().map_err(|error| {
        let error: PyErr = error.into();
        PyTypeError::new_err(format!("{key}: {}", error.value(value.py())))
    })
}

/// A `timedelta`, or seconds.
fn span(key: &str, value: &Bound<'_, PyAny>) -> PyResult<Duration> {
    if let Ok(seconds) = value.extract::<f64>() {
        return crate::attempt::duration(key, seconds);
    }
    let wrong = |_| PyTypeError::new_err(format!("{key}: give a timedelta or seconds, and none below 0"));
    value.extract::<Duration>().map_err(wrong)
}

fn instant(key: &str, value: &Bound<'_, PyAny>) -> PyResult<SystemTime> {
    let wrong = |_| {
        PyTypeError::new_err(format!(
            "{key}: give a datetime with a time zone, such as datetime.now(timezone.utc)"
        ))
    };
    value.extract::<SystemTime>().map_err(wrong)
}

/// Reads a policy in the words of the command line, such as `hold-one`.
fn named<T>(key: &str, value: &Bound<'_, PyAny>, prefix: &str, name: fn(&T) -> &'static str) -> PyResult<T>
where
    T: TryFrom<i32>,
{
    let word: String = read(key, value)?;
    let wanted = word.replace('-', "_").to_uppercase();
    // 0 stands for the default.
    let policies = (1..).map_while(|number| T::try_from(number).ok());
    let word_of = |policy: &T| name(policy).trim_start_matches(prefix);
    policies.clone().find(|policy| word_of(policy) == wanted).ok_or_else(|| {
        let words: Vec<_> =
            policies.map(|policy| word_of(&policy).replace('_', "-").to_lowercase()).collect();
        PyValueError::new_err(format!("{key}: there is no policy {word:?}: write {}", words.join(", ")))
    })
}
