//! The client of the Rust SDK.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use belfry_sdk::{
    Client as SdkClient, ClientError, ClientOptions, Declare, Resolution, Run, StoredSchedule, UnixMillis,
    Watch, pb,
};
use pb::repair_request::{Mode, Verdict};
use pyo3::exceptions::PyValueError;
use pyo3::types::PyDict;
use pyo3::{Bound, PyAny, PyResult, Python, pyclass, pymethods};

use crate::answer::Answer;
use crate::attempt::duration;
use crate::call::{Answered, Call};
use crate::errors;
use crate::options::Connection;
use crate::process::Generation;
use crate::repair::{self, Repair};
use crate::schedule::{Declared, Ensured, instant};

/// The switches of a trigger, from a dictionary.
#[derive(Clone, Copy, pyo3::FromPyObject)]
#[pyo3(from_item_all)]
pub(crate) struct TriggerChoices {
    pub(crate) downstream: bool,
    extra: bool,
    ignore_freeze: bool,
}

/// A client. A forked process connects anew (FORK-1).
#[pyclass(frozen)]
pub(crate) struct Client {
    options: ClientOptions,
    namespace: String,
    connected: Mutex<Option<(Generation, SdkClient)>>,
}

impl Drop for Client {
    fn drop(&mut self) {
        let connected = self.connected.get_mut().unwrap_or_else(PoisonError::into_inner);
        // FORK-1: dropping the client of the parent could wait for a lock that one of its threads held.
        std::mem::forget(connected.take_if(|(generation, _)| *generation != Generation::current()));
    }
}

impl Client {
    /// The client of this process.
    fn client(&self, py: Python<'_>) -> PyResult<SdkClient> {
        let mut connected = self.connected.lock().unwrap_or_else(PoisonError::into_inner);
        let current = Generation::current();
        if let Some((generation, client)) = &*connected
            && *generation == current
        {
            return Ok(client.clone());
        }
        // Dropping the client of the parent could wait for its threads.
        std::mem::forget(connected.take());
        let client =
            SdkClient::connect(self.options.clone()).map_err(|error| errors::of_client(py, &error))?;
        let client = client.in_namespace(&self.namespace);
        *connected = Some((current, client.clone()));
        Ok(client)
    }

    /// The resource name of a schedule, or with `-` that of all schedules of the namespace.
    fn schedule_name(&self, schedule: &str) -> String {
        match schedule.split('/').collect::<Vec<_>>()[..] {
            [name] => format!("namespaces/{}/schedules/{name}", self.namespace),
            // The cluster says how names are written.
            _ => schedule.to_owned(),
        }
    }

    /// The resource name of a run that is given so, or as SCHEDULE/RUN.
    fn run_name(&self, run: &str) -> String {
        match run.split('/').collect::<Vec<_>>()[..] {
            [schedule, id] => format!("{}/runs/{id}", self.schedule_name(schedule)),
            _ => run.to_owned(),
        }
    }
}

#[pymethods]
impl Client {
    #[new]
    fn new(connection: Connection, namespace: Option<String>, timeout: f64) -> PyResult<Self> {
        let mut options = match connection.endpoints {
            Some(endpoints) => ClientOptions::new(endpoints),
            None => ClientOptions::from_env(),
        };
        options.timeout = duration("timeout", timeout)?;
        if let Some(credentials) = connection.credentials {
            options = options.credentials(credentials);
        }
        // Finds a wrong endpoint now. The first call connects.
        SdkClient::connect(options.clone()).map_err(|error| PyValueError::new_err(error.to_string()))?;
        Ok(Self { options, namespace: namespace_or_default(namespace), connected: Mutex::default() })
    }

    fn is_connected(&self, py: Python<'_>) -> PyResult<Call> {
        let client = self.client(py)?;
        Ok(Call::new(async move { Ok(Answer::Flag(client.is_connected().await)) }))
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
        let client = self.client(py)?;
        Ok(Call::new(async move {
            let declare = remove.into_iter().fold(client.declare(owner, version, schedules), Declare::remove);
            if dry_run { declare.dry_run() } else { declare }.await.map(Answer::Declaration)
        }))
    }

    fn ensure(&self, py: Python<'_>, name: &str, settings: &Bound<'_, PyDict>) -> PyResult<Call> {
        let client = self.client(py)?;
        let ensured = Ensured::read(name, settings)?;
        Ok(Call::new(async move {
            let stored = ensured.stored(&client).await?;
            client.ensure(ensured.checked(stored.as_ref())?).await.map(of_schedule)
        }))
    }

    fn ensure_all(&self, py: Python<'_>, schedules: Vec<(String, Bound<'_, PyDict>)>) -> PyResult<Call> {
        let client = self.client(py)?;
        let schedules: PyResult<Vec<_>> =
            schedules.iter().map(|(name, settings)| Ensured::read(name, settings)).collect();
        let schedules = schedules?;
        Ok(Call::new(async move {
            let mut valid = Vec::new();
            let mut refusals = Vec::new();
            for (place, ensured) in schedules.into_iter().enumerate() {
                let stored = ensured.stored(&client).await?;
                match ensured.checked(stored.as_ref()) {
                    Ok(schedule) => valid.push(schedule),
                    Err(refusal) => refusals.push((place, refusal)),
                }
            }
            let mut all = client.ensure_all(valid).await?;
            for (place, refusal) in refusals {
                all.insert(place, Err(refusal));
            }
            Ok(items(all, of_schedule))
        }))
    }

    fn forget_all(&self, py: Python<'_>, names: Vec<String>) -> PyResult<Call> {
        let client = self.client(py)?;
        Ok(Call::new(
            async move { client.forget_all(names).await.map(|all| items(all, |()| Answer::Nothing)) },
        ))
    }

    fn forget(&self, py: Python<'_>, name: String) -> PyResult<Call> {
        let client = self.client(py)?;
        Ok(Call::new(async move { client.forget(name).await.map(|()| Answer::Nothing) }))
    }

    fn find_schedule(&self, py: Python<'_>, name: String) -> PyResult<Call> {
        let client = self.client(py)?;
        Ok(Call::new(
            async move { Ok(client.find_schedule(name).await?.map_or(Answer::Nothing, of_schedule)) },
        ))
    }

    fn find_run(&self, py: Python<'_>, name: String) -> PyResult<Call> {
        let client = self.client(py)?;
        Ok(Call::new(async move { Ok(client.find_run(name).await?.map_or(Answer::Nothing, of_run)) }))
    }

    fn pause(&self, py: Python<'_>, schedule: &str, reason: String) -> PyResult<Call> {
        let (client, name) = (self.client(py)?, self.schedule_name(schedule));
        let request = pb::PauseScheduleRequest { name, reason, ..Default::default() };
        Ok(Call::new(async move { client.pause_schedule(request).await.map(of_schedule) }))
    }

    fn resume(&self, py: Python<'_>, schedule: &str, reason: String) -> PyResult<Call> {
        let (client, name) = (self.client(py)?, self.schedule_name(schedule));
        let request = pb::ResumeScheduleRequest { name, reason, ..Default::default() };
        Ok(Call::new(async move { client.resume_schedule(request).await.map(of_schedule) }))
    }

    fn trigger(
        &self,
        py: Python<'_>,
        schedule: String,
        request_id: String,
        params: BTreeMap<String, String>,
        choices: TriggerChoices,
    ) -> PyResult<Call> {
        let client = self.client(py)?;
        Ok(Call::new(async move {
            let trigger = client.trigger(schedule).request_id(request_id).with(|request| {
                request.params = params;
                request.downstream = choices.downstream;
                request.extra = choices.extra;
                request.ignore_freeze = choices.ignore_freeze;
            });
            trigger.await.map(of_run)
        }))
    }

    fn resolve(&self, py: Python<'_>, run: String, outcome: &str, reason: String) -> PyResult<Call> {
        let outcome = resolution("outcome", outcome)?;
        let client = self.client(py)?;
        Ok(Call::new(async move { client.resolve(run, outcome, reason).await.map(of_run) }))
    }

    fn repeat(&self, py: Python<'_>, run: String, reason: String, force: bool) -> PyResult<Call> {
        let client = self.client(py)?;
        Ok(Call::new(async move {
            let repeat = if force { client.force_repeat(run, reason) } else { client.repeat(run, reason) };
            repeat.await.map(of_run)
        }))
    }

    fn dismiss(
        &self,
        py: Python<'_>,
        schedule: String,
        reason: String,
        start: Option<Bound<'_, PyAny>>,
        end: Option<Bound<'_, PyAny>>,
    ) -> PyResult<Call> {
        let read =
            |key, time: Option<_>| time.map(|time| instant(key, &time).map(UnixMillis::from)).transpose();
        let times = (
            read("start", start)?.map_or(Unbounded, Included),
            read("end", end)?.map_or(Unbounded, Excluded),
        );
        let client = self.client(py)?;
        Ok(Call::new(async move { client.dismiss(schedule, times, reason).await.map(Answer::Count) }))
    }

    #[expect(clippy::too_many_arguments, reason = "they are the keywords of the call in Python")]
    fn repair(
        &self,
        py: Python<'_>,
        schedules: Vec<String>,
        reason: String,
        selector: String,
        start: Option<Bound<'_, PyAny>>,
        end: Option<Bound<'_, PyAny>>,
        mode: &str,
        verdicts: BTreeMap<String, String>,
        possibly_done: bool,
        restored: bool,
        dry_run: bool,
    ) -> PyResult<Call> {
        let read =
            |key, time: Option<_>| time.map(|time| instant(key, &time).map(UnixMillis::from)).transpose();
        let verdict = |(run, word): (String, String)| {
            Ok(Verdict { run: self.run_name(&run), outcome: resolution("verdicts", &word)?.into() })
        };
        let prefix = self.schedule_name("");
        let request = pb::RepairRequest {
            schedules: schedules
                .iter()
                .map(|name| name.strip_prefix(&prefix).unwrap_or(name).to_owned())
                .collect(),
            selector,
            from_time: read("start", start)?.map(Into::into),
            to_time: read("end", end)?.map(Into::into),
            mode: repair_mode(mode)?.into(),
            possibly_done,
            restored,
            verdicts: verdicts.into_iter().map(verdict).collect::<PyResult<_>>()?,
            reason,
            validate_only: dry_run,
            ..Default::default()
        };
        let client = self.client(py)?;
        Ok(Call::new(async move { client.repair_all(request).await.map(Answer::Repair) }))
    }

    /// Waits for the end of a repair. The answer is `None` once the limit has passed.
    fn wait_for_repair(&self, py: Python<'_>, repair: &Repair, limit: Option<f64>) -> PyResult<Call> {
        let limit = limit.map(|limit| duration("timeout", limit)).transpose()?.unwrap_or(Duration::MAX);
        let ends = repair::ends(self.client(py)?, repair.pages.clone());
        Ok(Call::new(async move {
            match tokio::time::timeout(limit, ends).await {
                Ok(ends) => ends.map(Answer::Repaired),
                Err(_elapsed) => Ok(Answer::Nothing),
            }
        }))
    }

    /// Waits for the end of a run, and of the other items if it is the answer of a trigger.
    fn wait(&self, py: Python<'_>, run: String, limit: Option<f64>) -> PyResult<Call> {
        let client = self.client(py)?;
        let limit = limit.map(|limit| duration("timeout", limit)).transpose()?.unwrap_or(Duration::MAX);
        Ok(Call::new(async move { client.wait(run, limit).await.map(of_run) }))
    }

    /// Waits for the end of one run, whatever becomes of other items.
    fn wait_for_run(&self, py: Python<'_>, run: String, limit: Option<f64>) -> PyResult<Call> {
        let client = self.client(py)?;
        let limit = limit.map(|limit| duration("timeout", limit)).transpose()?.unwrap_or(Duration::MAX);
        Ok(Call::new(async move { client.wait_for_run(run, limit).await.map(of_run) }))
    }

    /// Ends a run.
    fn cancel(&self, py: Python<'_>, run: &str, reason: String) -> PyResult<Call> {
        let (client, name) = (self.client(py)?, self.run_name(run));
        let request = pb::CancelRunRequest { name, reason, ..Default::default() };
        Ok(Call::new(async move { client.cancel_run(request).await.map(of_run) }))
    }

    /// The newest runs of a schedule, or with `-` of the namespace.
    fn runs(&self, py: Python<'_>, schedule: &str, states: Vec<String>, limit: i32) -> PyResult<Call> {
        let (client, parent, states) = (self.client(py)?, self.schedule_name(schedule), states_of(&states)?);
        let request = pb::ListRunsRequest { parent, states, page_size: limit, ..Default::default() };
        Ok(Call::new(async move {
            let page = client.list_runs(request).await?;
            Ok(Answer::Runs(page.runs.into_iter().map(Run::from).collect()))
        }))
    }

    /// All schedules of the namespace, page by page.
    fn schedules(&self, py: Python<'_>, filter: String) -> PyResult<Pages> {
        let (client, parent) = (self.client(py)?, format!("namespaces/{}", self.namespace));
        let request = pb::ListSchedulesRequest { parent, filter, ..Default::default() };
        Ok(Pages::new(Source::Schedules(client.stream_schedules(request))))
    }

    /// Changes of runs from now on.
    fn watch(&self, py: Python<'_>, schedule: &str, states: Vec<String>) -> PyResult<Pages> {
        let (client, parent, states) = (self.client(py)?, self.schedule_name(schedule), states_of(&states)?);
        let request = pb::WatchRunsRequest { parent, states, ..Default::default() };
        Ok(Pages::new(Source::Runs(client.watch_runs(request))))
    }
}

fn resolution(key: &str, word: &str) -> PyResult<Resolution> {
    match word {
        "did-run" => Ok(Resolution::Succeeded),
        "failed" => Ok(Resolution::Failed),
        "did-not-run" => Ok(Resolution::DidNotRun),
        other => {
            let why = format!("{key}: unknown value {other:?}: write did-run, failed or did-not-run");
            Err(PyValueError::new_err(why))
        }
    }
}

fn repair_mode(word: &str) -> PyResult<Mode> {
    match word {
        "run" => Ok(Mode::Run),
        "done" => Ok(Mode::Done),
        "stale" => Ok(Mode::Stale),
        other => {
            Err(PyValueError::new_err(format!("mode: unknown value {other:?}: write run, done or stale")))
        }
    }
}

/// The given namespace, or else that of the environment.
pub(crate) fn namespace_or_default(namespace: Option<String>) -> String {
    let of_environment = || std::env::var("BELFRY_NAMESPACE").ok().filter(|name| !name.is_empty());
    namespace.or_else(of_environment).unwrap_or_else(|| "default".to_owned())
}

pub(crate) fn of_run(run: impl Into<Run>) -> Answer {
    Answer::Run(Box::new(run.into()))
}

pub(crate) fn of_schedule(schedule: impl Into<StoredSchedule>) -> Answer {
    Answer::Schedule(Box::new(schedule.into()))
}

fn items<T>(all: Vec<Result<T, ClientError>>, of: fn(T) -> Answer) -> Answer {
    Answer::Items(all.into_iter().map(|item| item.map(of)).collect())
}

pub(crate) fn states_of(names: &[String]) -> PyResult<Vec<i32>> {
    let of = |name: &String| {
        pb::run::State::from_str_name(name).map(i32::from).ok_or_else(|| {
            let states = (1..).map_while(|number| pb::run::State::try_from(number).ok());
            let states: Vec<_> = states.map(|state| state.as_str_name()).collect();
            let states = states.join(", ");
            PyValueError::new_err(format!("states: there is no state {name:?}: write {states}"))
        })
    };
    names.iter().map(of).collect()
}

enum Source {
    Runs(Watch<pb::WatchRunsResponse>),
    Schedules(belfry_sdk::SchedulePages),
    /// One page that is known already, until it is read.
    Ready(Option<Answered>),
}

/// A stream of answers, read one by one.
#[pyclass(frozen)]
pub(crate) struct Pages {
    generation: Generation,
    source: Arc<tokio::sync::Mutex<Source>>,
}

impl Drop for Pages {
    fn drop(&mut self) {
        if self.generation != Generation::current() {
            // FORK-1: the stream is the parent's, and one more reference keeps it from being dropped here.
            std::mem::forget(Arc::clone(&self.source));
        }
    }
}

impl Pages {
    pub(crate) fn ready(page: Answered) -> Self {
        Self::new(Source::Ready(Some(page)))
    }

    fn new(source: Source) -> Self {
        Self { generation: Generation::current(), source: Arc::new(tokio::sync::Mutex::new(source)) }
    }
}

#[pymethods]
impl Pages {
    /// The next page, or `None` after the last one.
    #[pyo3(name = "next")]
    fn next_page(&self) -> PyResult<Call> {
        self.generation.check()?;
        let source = Arc::clone(&self.source);
        Ok(Call::new(async move {
            Ok(match &mut *source.lock().await {
                Source::Ready(page) => page.take().unwrap_or(Ok(Answer::Nothing))?,
                Source::Runs(changes) => match changes.next().await.transpose()? {
                    Some(page) => Answer::Runs(page.runs.into_iter().map(Run::from).collect()),
                    None => Answer::Nothing,
                },
                Source::Schedules(pages) => match pages.next().await.transpose()? {
                    Some(page) => {
                        Answer::Schedules(page.schedules.into_iter().map(StoredSchedule::from).collect())
                    }
                    None => Answer::Nothing,
                },
            })
        }))
    }
}
