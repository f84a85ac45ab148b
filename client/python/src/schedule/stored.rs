//! A stored schedule as the keywords of `Client.ensure`.

use belfry_schedule::words::timing::calendar_rule_in_short;
use belfry_schedule::{allows_never, instant, span};
use belfry_sdk::{Misfire, OnHoliday, OnUnknown, Overlap, Owes, Window, pb};
use pb::calendar_use::Mode;
use pb::rule::Rule;
use pb::target::Target;
use pyo3::types::{PyAnyMethods as _, PyDict, PyDictMethods as _, PyList};
use pyo3::{Bound, IntoPyObject, IntoPyObjectExt as _, PyResult, Python};

use super::{CHOICES, EXCLUDE, plain, word_of};

/// The keyword for a rule of a newer release. `ensure` refuses it: without the rule the schedule would have other instants.
pub(super) const UNKNOWN_RULE: &str = "unknown_rule";

/// The keywords that declare this schedule, without those that are unset or empty. Instants are milliseconds, and the
/// payload is bytes.
pub(crate) fn keywords(py: Python<'_>, schedule: pb::Schedule) -> PyResult<Bound<'_, PyDict>> {
    let keywords = Keywords(PyDict::new(py));
    for (key, _, stored) in plain::SPANS {
        keywords.span(key, stored(&schedule))?;
    }
    for (key, _, stored) in plain::COUNTS {
        keywords.set(key, stored(&schedule))?;
    }
    keywords.set("then_delete", schedule.completion_action() == pb::CompletionAction::Delete)?;
    keywords.set("after", schedule.after.iter().map(belfry_schedule::after::text).collect::<Vec<_>>())?;
    keywords.timing(schedule.timing.unwrap_or_default())?;
    keywords.target(schedule.target.and_then(|target| target.target))?;
    keywords.policies(schedule.policies.unwrap_or_default())?;
    let (defaults, choices) = (PyDict::new(py), Keywords(PyDict::new(py)));
    for param in schedule.params {
        defaults.set_item(&param.name, (!param.required).then_some(param.default_value))?;
        choices.set(&param.name, param.choices)?;
    }
    keywords.set("params", defaults)?;
    keywords.set(CHOICES, choices.0)?;
    keywords.set("pool", schedule.pool)?;
    keywords.set("labels", schedule.labels)?;
    keywords.set("executor_labels", schedule.executor_labels)?;
    let each = schedule.each.unwrap_or_default();
    keywords.set("each", each.items)?;
    keywords.set("each_executor", each.executors)?;
    keywords.set("description", schedule.description)?;
    keywords.set("max_runs", schedule.max_runs)?;
    let liveness = schedule.liveness.unwrap_or_default();
    keywords.set("no_liveness", liveness.disabled)?;
    keywords.set("owes", word_of(liveness.owes, Owes::as_str_name))?;
    Ok(keywords.0)
}

struct Keywords<'py>(Bound<'py, PyDict>);

impl<'py> Keywords<'py> {
    fn timing(&self, timing: pb::Timing) -> PyResult<()> {
        self.set("allow_never", allows_never(&timing))?;
        self.rules("", timing.include)?;
        self.rules(EXCLUDE, timing.exclude)?;
        self.set("tz", timing.time_zone)?;
        for (key, time) in [("start", timing.start_time), ("end", timing.end_time)] {
            time.map_or(Ok(()), |time| self.0.set_item(key, instant(&time)))?;
        }
        for used in timing.calendars {
            match used.mode() {
                Mode::Include => self.add("calendar", used.calendar)?,
                Mode::Exclude => self.add("exclude_calendar", used.calendar)?,
                Mode::Freeze => self.add("freeze_calendar", used.calendar)?,
                Mode::Unspecified => self.set(UNKNOWN_RULE, true)?,
            }
        }
        self.set("workweek", timing.workweek)?;
        self.set("on_holiday", word_of(timing.on_holiday, OnHoliday::as_str_name))
    }

    fn rules(&self, prefix: &str, rules: Vec<pb::Rule>) -> PyResult<()> {
        let key = |kind: &str| format!("{prefix}{kind}");
        let has_phase =
            |rule: &pb::Rule| matches!(rule.rule, Some(Rule::Interval(pb::Interval { phase: Some(_), .. })));
        let has_phases = rules.iter().any(has_phase);
        rules.into_iter().try_for_each(|rule| match rule.rule {
            Some(Rule::Cron(cron)) => self.add(&key("cron"), cron.expression),
            Some(Rule::Quartz(quartz)) => self.add(&key("quartz"), quartz.expression),
            Some(Rule::Interval(interval)) => {
                if has_phases {
                    self.add(&key("phase"), span(interval.phase.unwrap_or_default()))?;
                }
                self.add(&key("every"), interval.every.map(span))
            }
            Some(Rule::AtTime(time)) => self.add(&key("at"), instant(&time)),
            Some(Rule::AtLocalTime(time)) => self.add(&key("at_local"), time),
            Some(Rule::Calendar(rule)) => self.add(&key("calendar_rule"), calendar_rule_in_short(&rule)),
            Some(Rule::FixedDelay(fixed)) => self.add(&key("delay"), fixed.delay.map(span)),
            None => self.set(UNKNOWN_RULE, true),
        })
    }

    fn target(&self, target: Option<Target>) -> PyResult<()> {
        match target {
            Some(Target::Handler(target)) => {
                self.set("handler", target.handler)?;
                self.set("payload", &target.payload[..])
            }
            Some(Target::Command(command)) => self.command(command),
            Some(Target::Container(container)) => {
                self.set("image", container.image)?;
                self.set("volumes", container.volumes)?;
                self.set("network", container.network)?;
                self.set("memory", container.memory)?;
                self.set("cpus", container.cpus.parse::<f64>().ok())?;
                self.set("pull", container.pull)?;
                self.command(container.command.unwrap_or_default())
            }
            Some(Target::Http(request)) => {
                self.set("url", request.url)?;
                self.set("http_method", request.method)?;
                self.set("headers", request.headers)?;
                self.set("secret_headers", request.secret_headers)?;
                self.set("body", &request.body[..])?;
                self.set("success_codes", request.success_codes)
            }
            None => Ok(()),
        }
    }

    fn command(&self, command: pb::CommandTarget) -> PyResult<()> {
        // One of the two is empty.
        self.set("command", command.shell)?;
        self.set("command", command.argv)?;
        self.set("env", command.environment)?;
        self.set("secrets", command.secrets)?;
        self.set("workdir", command.working_directory)?;
        self.set("user", command.user)?;
        self.set("stdin", &command.stdin[..])
    }

    fn policies(&self, policies: pb::Policies) -> PyResult<()> {
        self.set("overlap", word_of(policies.overlap_policy, Overlap::as_str_name))?;
        self.set("misfire", word_of(policies.misfire_policy, Misfire::as_str_name))?;
        self.set("on_unknown", word_of(policies.unknown_outcome_policy, OnUnknown::as_str_name))?;
        self.set("window", word_of(policies.window_policy, Window::as_str_name))?;
        let retry = policies.retry.unwrap_or_default();
        self.0.set_item("retries", retry.max_attempts.saturating_sub(1))?;
        self.set("no_retry_codes", retry.non_retryable_codes)
    }

    /// Sets a keyword, unless Python counts its value as false.
    fn set(&self, key: &str, value: impl IntoPyObject<'py>) -> PyResult<()> {
        let value = value.into_bound_py_any(self.0.py())?;
        if value.is_truthy()? { self.0.set_item(key, value) } else { Ok(()) }
    }

    /// Sets a span of time, also one of 0.
    fn span(&self, key: &str, time: Option<belfry_sdk::prost_types::Duration>) -> PyResult<()> {
        time.map_or(Ok(()), |time| self.0.set_item(key, span(time)))
    }

    /// Adds a value to a keyword that takes one or a list.
    fn add(&self, key: &str, value: impl IntoPyObject<'py>) -> PyResult<()> {
        let Some(former) = self.0.get_item(key)? else { return self.0.set_item(key, value) };
        let list = if former.is_instance_of::<PyList>() {
            former
        } else {
            PyList::new(self.0.py(), [former])?.into_any()
        };
        list.call_method1("append", (value,))?;
        self.0.set_item(key, list)
    }
}
