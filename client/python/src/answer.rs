//! Answers of the cluster as values for `belfry.results`.

use belfry_sdk::{ClientError, Run, StoredSchedule, UnixMillis, pb};
use pyo3::types::{PyDict, PyDictMethods as _};
use pyo3::{Bound, IntoPyObject, IntoPyObjectExt as _, Py, PyAny, PyResult, Python};

use crate::errors;
use crate::repair::{Repair, lines};

pub(crate) enum Answer {
    Nothing,
    Flag(bool),
    Count(u64),
    Run(Box<Run>),
    Schedule(Box<StoredSchedule>),
    Runs(Vec<Run>),
    Schedules(Vec<StoredSchedule>),
    Declaration(pb::Declaration),
    Repair(Vec<pb::RepairResponse>),
    /// The end of each page of a repair.
    Repaired(Vec<pb::RepairProgress>),
    /// One answer for each item of a batch.
    Items(Vec<Result<Answer, ClientError>>),
}

impl Answer {
    /// Runs and schedules are dictionaries with the fields of their classes. An item that failed is its exception.
    pub(crate) fn to_python(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        match self {
            Self::Nothing => Ok(py.None()),
            Self::Flag(flag) => flag.into_py_any(py),
            Self::Count(count) => count.into_py_any(py),
            Self::Run(run) => run_fields(py, run)?.into_py_any(py),
            Self::Schedule(schedule) => schedule_fields(py, schedule)?.into_py_any(py),
            Self::Runs(runs) => {
                let runs: PyResult<Vec<_>> = runs.iter().map(|run| run_fields(py, run)).collect();
                runs?.into_py_any(py)
            }
            Self::Schedules(schedules) => {
                let schedules: PyResult<Vec<_>> =
                    schedules.iter().map(|schedule| schedule_fields(py, schedule)).collect();
                schedules?.into_py_any(py)
            }
            Self::Declaration(declaration) => declaration_fields(py, declaration)?.into_py_any(py),
            Self::Repair(pages) => Repair { pages: pages.clone() }.into_py_any(py),
            Self::Repaired(ends) => repaired_fields(py, ends)?.into_py_any(py),
            Self::Items(items) => {
                let items: PyResult<Vec<_>> = items
                    .iter()
                    .map(|item| match item {
                        Ok(answer) => answer.to_python(py),
                        Err(error) => Ok(errors::of_client(py, error).into_value(py).into_any()),
                    })
                    .collect();
                items?.into_py_any(py)
            }
        }
    }
}

fn run_fields<'py>(py: Python<'py>, run: &Run) -> PyResult<Bound<'py, PyDict>> {
    let fields = Fields::new(py);
    fields.set("name", run.name())?;
    fields.set("state", run.state().as_str_name())?;
    fields.set("reason", run.reason().map(|reason| reason.as_str_name()))?;
    fields.set("message", run.message())?;
    fields.set("exit_code", run.exit_code())?;
    fields.set("output", run.output())?;
    fields.set("nominal_time", millis(run.nominal_time()))?;
    fields.set("scheduled_time", millis(run.scheduled_time()))?;
    fields.set("begin_time", millis(run.begin_time()))?;
    fields.set("end_time", millis(run.end_time()))?;
    fields.set("attempt", run.attempt())?;
    fields.set("executor_name", run.executor_name())?;
    fields.set("params", run.params())?;
    fields.set("progress", run.progress())?;
    fields.set("reason_text", run.reason_text())?;
    Ok(fields.0)
}

fn schedule_fields<'py>(py: Python<'py>, schedule: &StoredSchedule) -> PyResult<Bound<'py, PyDict>> {
    let fields = Fields::new(py);
    fields.set("name", schedule.name())?;
    fields.set("state", schedule.state().as_str_name())?;
    fields.set("pause_reason", schedule.pause_reason())?;
    fields.set("next_time", millis(schedule.next_time()))?;
    fields.set("last_success_time", millis(schedule.last_success_time()))?;
    fields.set("last_failure_time", millis(schedule.last_failure_time()))?;
    fields.set("warnings", schedule.warnings())?;
    fields.set("settings", crate::schedule::keywords(py, schedule.clone().into())?)?;
    Ok(fields.0)
}

fn declaration_fields<'py>(py: Python<'py>, declaration: &pb::Declaration) -> PyResult<Bound<'py, PyDict>> {
    let entries = declaration.schedules.iter().map(|entry| {
        (&entry.schedule_id, entry.action().as_str_name(), &entry.changed_fields, &entry.edited_fields)
    });
    let fields = Fields::new(py);
    fields.set("applied", declaration.applied)?;
    fields.set("version", declaration.version)?;
    fields.set("schedules", entries.collect::<Vec<_>>())?;
    fields.set("warnings", &declaration.warnings)?;
    Ok(fields.0)
}

fn repaired_fields<'py>(py: Python<'py>, ends: &[pb::RepairProgress]) -> PyResult<Bound<'py, PyDict>> {
    let fields = Fields::new(py);
    fields.set("succeeded_count", ends.iter().map(|end| end.succeeded_count).sum::<u64>())?;
    fields.set("unsuccessful_count", ends.iter().map(|end| end.unsuccessful_count).sum::<u64>())?;
    fields.set("left_count", ends.iter().map(|end| end.left_count).sum::<u64>())?;
    fields.set("steps", ends.iter().flat_map(|end| lines(&end.steps)).collect::<Vec<_>>())?;
    fields.set("summary", ends.iter().map(|end| end.summary.as_str()).collect::<Vec<_>>().join("\n"))?;
    Ok(fields.0)
}

fn millis(instant: Option<UnixMillis>) -> Option<i64> {
    instant.map(|instant| instant.0)
}

struct Fields<'py>(Bound<'py, PyDict>);

impl<'py> Fields<'py> {
    fn new(py: Python<'py>) -> Self {
        Self(PyDict::new(py))
    }

    fn set(&self, name: &str, value: impl IntoPyObject<'py>) -> PyResult<()> {
        self.0.set_item(name, value)
    }
}
