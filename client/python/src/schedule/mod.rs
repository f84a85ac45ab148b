//! Schedules from the keywords of `Client.ensure`, and back.

mod declared;
mod ensured;
mod plain;
mod stored;
mod target;

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use belfry_sdk::{Misfire, OnHoliday, OnUnknown, Overlap, Owes, Rule, Schedule, Window};
use pyo3::exceptions::{PyTypeError, PyValueError};
use pyo3::types::{PyAnyMethods as _, PyDict, PyDictMethods as _};
use pyo3::{Bound, FromPyObject, PyAny, PyErr, PyResult};

pub(crate) use self::declared::{Declared, DeclaredSet, mistakes_of_set};
pub(crate) use self::ensured::Ensured;
pub(crate) use self::stored::keywords;

/// Keywords that name instants. Several add up. With [`EXCLUDE`] before them they leave instants out.
const RULES: [&str; 7] = ["cron", "quartz", "every", "at", "at_local", "calendar_rule", "delay"];
const EXCLUDE: &str = "exclude_";
const CHOICES: &str = "param_choices";

/// Reads a schedule. Its payload, body and standard input are bytes already.
fn schedule(name: &str, settings: &Bound<'_, PyDict>) -> PyResult<Schedule> {
    let allow_never =
        settings.get_item("allow_never")?.map_or(Ok(false), |value| read("allow_never", &value))?;
    let mut included =
        rules(settings, "")?.into_iter().map(|rule| if allow_never { rule.allow_never() } else { rule });
    let after = settings.get_item("after")?.filter(|value| !value.is_none());
    let after = after.map(|value| texts("after", &value)).transpose()?;
    let mut others = after.iter().flatten();
    let first = match (included.next(), &after) {
        (Some(rule), Some(_)) => Schedule::on(rule).reset("after"),
        (Some(rule), None) => Schedule::on(rule),
        (None, Some(_)) => {
            others.next().map_or_else(|| Schedule::by_hand().reset("after"), Schedule::following)
        }
        (None, None) => Schedule::by_hand(),
    };
    let first = others.fold(first, Schedule::after).named(name);
    let mut schedule =
        rules(settings, EXCLUDE)?.into_iter().fold(included.fold(first, Schedule::and), Schedule::exclude);
    if let Some(target) = target::target(settings)? {
        schedule = schedule.target(target);
    }
    for (key, value) in settings {
        let key: String = key.extract()?;
        let bare = key.strip_prefix(EXCLUDE).unwrap_or(&key);
        if !RULES.contains(&bare)
            && bare != "phase"
            && key != "allow_never"
            && key != CHOICES
            && key != "after"
            && !target::has(&key)
        {
            schedule = set(schedule, &key, &value)?;
        }
    }
    // Choices come last, so that they do not decide the order of the parameters.
    if let Some(choices) = settings.get_item(CHOICES)? {
        let choices = read::<BTreeMap<String, Vec<String>>>(CHOICES, &choices)?;
        schedule = choices
            .into_iter()
            .fold(schedule, |schedule, (name, choices)| schedule.param_choices(&name, choices));
    }
    Ok(schedule)
}

/// Returns true if the schedule has instants: its own, or those of an upstream schedule.
fn has_timing(settings: &Bound<'_, PyDict>) -> PyResult<bool> {
    Ok(!rules(settings, "")?.is_empty() || !several(settings, "after")?.is_empty())
}

/// Reads the rules whose keywords have this prefix.
fn rules(settings: &Bound<'_, PyDict>, prefix: &str) -> PyResult<Vec<Rule>> {
    let phase_key = format!("{prefix}phase");
    let phases = several(settings, &phase_key)?;
    if !phases.is_empty() && phases.len() != several(settings, &format!("{prefix}every"))?.len() {
        return Err(PyTypeError::new_err(format!(
            "{phase_key}: give one for each interval of {prefix}every"
        )));
    }
    let mut rules = Vec::new();
    for kind in RULES {
        let key = format!("{prefix}{kind}");
        for (index, value) in several(settings, &key)?.iter().enumerate() {
            let rule = rule(kind, &key, value)?;
            rules.push(match phases.get(index) {
                Some(phase) if kind == "every" => rule.phase(span(&phase_key, phase)?),
                _ => rule,
            });
        }
    }
    Ok(rules)
}

fn rule(kind: &str, key: &str, value: &Bound<'_, PyAny>) -> PyResult<Rule> {
    Ok(match kind {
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
    if let Some((_, set, _)) = plain::SPANS.iter().find(|(keyword, ..)| *keyword == key) {
        return Ok(set(schedule, span(key, value)?));
    }
    if let Some((_, set, _)) = plain::COUNTS.iter().find(|(keyword, ..)| *keyword == key) {
        return Ok(set(schedule, read(key, value)?));
    }
    Ok(match key {
        "reset" => texts(key, value)?.iter().fold(schedule, |schedule, field| schedule.reset(field)),
        "tz" => schedule.tz(read::<String>(key, value)?),
        "start" => schedule.start(instant(key, value)?),
        "end" => schedule.end(instant(key, value)?),
        "calendar" => texts(key, value)?.into_iter().fold(schedule, Schedule::calendar),
        "exclude_calendar" => texts(key, value)?.into_iter().fold(schedule, Schedule::exclude_calendar),
        "freeze_calendar" => texts(key, value)?.into_iter().fold(schedule, Schedule::freeze_calendar),
        "workweek" => schedule.workweek(read::<String>(key, value)?),
        "on_holiday" => schedule.on_holiday(named(key, value, OnHoliday::as_str_name)?),
        "overlap" => schedule.overlap(named(key, value, Overlap::as_str_name)?),
        "misfire" => schedule.misfire(named(key, value, Misfire::as_str_name)?),
        "on_unknown" => schedule.on_unknown(named(key, value, OnUnknown::as_str_name)?),
        "window" => schedule.window(named(key, value, Window::as_str_name)?),
        "owes" => schedule.owes(named(key, value, Owes::as_str_name)?),
        "retries" => schedule.retries(read(key, value)?),
        "no_retry_codes" => read::<Vec<i32>>(key, value)?
            .into_iter()
            .fold(schedule.reset("policies.retry.non_retryable_codes"), Schedule::no_retry_code),
        "no_liveness" if read::<bool>(key, value)? => schedule.no_liveness(),
        "no_liveness" => schedule.liveness(),
        "pool" => schedule.pool(read::<String>(key, value)?),
        // Naming the field lets an empty dict take all of them away.
        "labels" => read::<BTreeMap<String, String>>(key, value)?
            .into_iter()
            .fold(schedule.reset(key), |schedule, (key, value)| schedule.label(key, value)),
        "executor_labels" => read::<BTreeMap<String, String>>(key, value)?
            .into_iter()
            .fold(schedule.reset(key), |schedule, (key, value)| schedule.executor_label(key, value)),
        // The order of the dict is the order of the form.
        "params" => read::<Bound<'_, PyDict>>(key, value)?.iter().try_fold(
            schedule.reset(key),
            |schedule, (name, default)| {
                let name: String = read(key, &name)?;
                PyResult::Ok(match read::<Option<String>>(key, &default)? {
                    Some(default) => schedule.param(&name, default),
                    None => schedule.required_param(&name),
                })
            },
        )?,
        "each" => schedule.each(texts(key, value)?),
        "each_executor" if read::<bool>(key, value)? => schedule.each_executor(),
        "each_executor" => schedule.reset("each.executors"),
        "description" => schedule.description(read::<String>(key, value)?),
        "max_runs" => schedule.max_runs(read(key, value)?),
        "then_delete" if read::<bool>(key, value)? => schedule.then_delete(),
        "then_delete" => schedule.then_keep(),
        "allow_past" if read::<bool>(key, value)? => schedule.allow_past(),
        "again" if read::<bool>(key, value)? => schedule.again(),
        "allow_past" | "again" => schedule,
        stored::UNKNOWN_RULE => {
            let why = "the schedule has a kind of rule that this SDK does not know: upgrade the SDK";
            return Err(PyValueError::new_err(format!("{key}: {why}")));
        }
        _ => return Err(PyTypeError::new_err(format!("{key}: a schedule has no such setting"))),
    })
}

/// The values of a setting that may be one or a list.
fn several<'py>(settings: &Bound<'py, PyDict>, key: &str) -> PyResult<Vec<Bound<'py, PyAny>>> {
    let Some(value) = settings.get_item(key)?.filter(|value| !value.is_none()) else { return Ok(Vec::new()) };
    // A text is not extracted as a list.
    Ok(value.extract().unwrap_or_else(|_| vec![value]))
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
    let wrong = |_| {
        PyTypeError::new_err(format!("{key}: must be a timedelta or a number of seconds, and not negative"))
    };
    value.extract::<Duration>().map_err(wrong)
}

pub(crate) fn instant(key: &str, value: &Bound<'_, PyAny>) -> PyResult<SystemTime> {
    let wrong = |_| {
        PyTypeError::new_err(format!(
            "{key}: give a datetime with a time zone, such as datetime.now(timezone.utc)"
        ))
    };
    value.extract::<SystemTime>().map_err(wrong)
}

/// Reads a policy in the words of the command line, such as `hold-one`.
fn named<T: TryFrom<i32>>(key: &str, value: &Bound<'_, PyAny>, name: fn(&T) -> &'static str) -> PyResult<T> {
    let word: String = read(key, value)?;
    let wanted = word.replace('_', "-").to_lowercase();
    let words: Vec<_> = (1..).map_while(|number| word_of(number, name)).collect();
    let found = (1..).zip(&words).find(|(_, known)| **known == wanted);
    found.and_then(|(number, _)| T::try_from(number).ok()).ok_or_else(|| {
        PyValueError::new_err(format!("{key}: there is no policy {word:?}: write {}", words.join(", ")))
    })
}

/// A policy in the words of the command line. `None` for 0, which stands for the default, and for unknown numbers.
fn word_of<T: TryFrom<i32>>(number: i32, name: fn(&T) -> &'static str) -> Option<String> {
    let name_of = |number| T::try_from(number).ok().map(|policy| name(&policy));
    let prefix = name_of(0)?.strip_suffix("UNSPECIFIED")?;
    let word = name_of(number)?.strip_prefix(prefix)?;
    if number == 0 { None } else { Some(word.replace('_', "-").to_lowercase()) }
}
