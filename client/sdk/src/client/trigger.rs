//! Triggers, and waiting for the end of a run.

use std::time::Duration;

use belfry_schedule::each::{SEPARATOR, declared};
use tokio::time::{Instant, timeout};

use super::{Call, Client};
use crate::error::ClientError;
use crate::names;
use crate::pb;
use crate::run::Run;
use crate::stored::StoredSchedule;

/// A trigger that has not been sent. Await it for the run that it makes, or [`Trigger::wait`] for the end of that run.
#[derive(Debug)]
#[must_use = "a trigger does nothing until it is awaited"]
pub struct Trigger<'a> {
    client: &'a Client,
    schedule: String,
    request: pb::TriggerScheduleRequest,
}

impl<'a> Trigger<'a> {
    /// Makes one run for all triggers with this id, such as the tries of one web request. The cluster remembers an id for
    /// `retention.answers_for` (1 hour). An id has at most 64 bytes, and is refused for any other call of the account.
    pub fn request_id(self, id: impl Into<String>) -> Self {
        self.with(|request| request.request_id = id.into())
    }

    /// Gives a parameter of the schedule another value than its default.
    pub fn param(self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.with(|request| _ = request.params.insert(name.into(), value.into()))
    }

    /// Also runs the schedules that take their instants from this one, each after its upstream runs from this trigger.
    pub fn downstream(self) -> Self {
        self.with(|request| request.downstream = true)
    }

    /// Starts an additional run. Without this, work that waits or is owed goes first, and work that is running or possibly done
    /// refuses the trigger with the reason OUTSTANDING_WORK.
    pub fn extra(self) -> Self {
        self.with(|request| request.extra = true)
    }

    /// Runs inside a freeze, which otherwise refuses the trigger.
    pub fn ignore_freeze(self) -> Self {
        self.with(|request| request.ignore_freeze = true)
    }

    /// Changes the request: its actor, or its behaviour beside other runs.
    ///
    /// ```no_run
    /// # async fn example(client: belfry_sdk::Client) -> Result<(), belfry_sdk::ClientError> {
    /// use belfry_sdk::pb::trigger_schedule_request::Overlap;
    /// client.trigger("invoice").with(|request| request.set_overlap(Overlap::Refuse)).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn with(mut self, change: impl FnOnce(&mut pb::TriggerScheduleRequest)) -> Self {
        change(&mut self.request);
        self
    }

    /// Triggers the schedule, and waits for the end of the run: see [`Client::wait`]. A schedule with items has a run
    /// for each: this waits for all, and gives the first that did not succeed, or else the last one.
    ///
    /// # Errors
    /// [`ClientError::NotEnded`] once the run was made, whatever went wrong after that. All others come from the trigger.
    pub fn wait(self, limit: Duration) -> Call<'a, Run> {
        let (client, is_item) = (self.client, self.schedule.contains(SEPARATOR));
        Box::pin(async move {
            let run = self.await?;
            let ended = match run.item() {
                Some(_) if !is_item => client.wait_for_items(run.name(), limit),
                Some(_) | None => client.wait_for_run(run.name(), limit),
            };
            ended.await.map_err(|error| match error {
                ClientError::NotEnded { .. } => error,
                // By itself this error would say that nothing was done, and the caller would trigger again.
                cause => ClientError::NotEnded { run: Box::new(run), limit, cause: Some(Box::new(cause)) },
            })
        })
    }
}

impl<'a> IntoFuture for Trigger<'a> {
    type Output = Result<Run, ClientError>;
    type IntoFuture = Call<'a, Run>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { client, schedule, request } = self;
        Box::pin(async move {
            let name = names::schedule(&client.namespace, &schedule)?;
            Ok(client.trigger_schedule(pb::TriggerScheduleRequest { name, ..request }).await?.into())
        })
    }
}

impl Client {
    /// Runs a schedule once, now: the period that waits or is owed, or else an [extra](Trigger::extra) run. It works on a paused schedule, too.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # async fn example(client: belfry_sdk::Client) -> anyhow::Result<()> {
    /// let run = client.trigger("invoice").wait(Duration::from_secs(60)).await?;
    /// anyhow::ensure!(run.has_succeeded(), "{run}");
    /// println!("{}", run.output());
    /// # Ok(())
    /// # }
    /// ```
    pub fn trigger(&self, schedule: impl Into<String>) -> Trigger<'_> {
        Trigger { client: self, schedule: schedule.into(), request: pb::TriggerScheduleRequest::default() }
    }

    /// Waits until a run has ended, and reads it with its output. The run may have ended before.
    ///
    /// A trigger of a schedule with items returns the run of the first item, which stands for all of them here: see
    /// [`Client::wait_for_items`]. [`Client::wait_for_run`] waits for it alone.
    ///
    /// # Errors
    /// [`ClientError::NotEnded`] after `limit`. The run goes on.
    pub fn wait(&self, run: impl AsRef<str>, limit: Duration) -> Call<'_, Run> {
        let ended = self.wait_for_run(run, limit);
        Box::pin(async move {
            let began_at = Instant::now();
            let run = ended.await?;
            let answer = pb::Run::from(run.clone());
            if run.item().is_none() || (answer.item_runs.is_empty() && !run.name().ends_with("-manual")) {
                return Ok(run);
            }
            let all = self.triggered_with(&answer).await?;
            if all.iter().any(|other| schedule_of(other) < schedule_of(run.name())) {
                return Ok(run);
            }
            self.wait_for_all(run, all, limit.saturating_sub(began_at.elapsed())).await
        })
    }

    /// Waits until one run has ended, even if its trigger has made runs for other items.
    ///
    /// # Errors
    /// [`ClientError::NotEnded`] after `limit`. The run goes on.
    pub fn wait_for_run(&self, run: impl AsRef<str>, limit: Duration) -> Call<'_, Run> {
        let name = names::run(&self.namespace, run.as_ref());
        Box::pin(async move {
            let name = name?;
            match timeout(limit, self.ended(&name)).await {
                Ok(run) => run,
                Err(_) => {
                    let run = self.read_run(name).await?;
                    if run.has_ended() {
                        return Ok(run);
                    }
                    Err(ClientError::NotEnded { run: Box::new(run), limit, cause: None })
                }
            }
        })
    }

    /// Waits until the runs of all items have ended that a trigger has made together with `run`. Gives the first one that
    /// did not succeed, or else the last one.
    ///
    /// # Errors
    /// [`ClientError::NotEnded`] after `limit`. The runs go on.
    pub fn wait_for_items(&self, run: impl AsRef<str>, limit: Duration) -> Call<'_, Run> {
        let name = names::run(&self.namespace, run.as_ref());
        Box::pin(async move {
            let first = self.read_run(name?).await?;
            let all = self.triggered_with(&first.clone().into()).await?;
            self.wait_for_all(first, all, limit).await
        })
    }

    async fn wait_for_all(&self, first: Run, all: Vec<String>, limit: Duration) -> Result<Run, ClientError> {
        let began_at = Instant::now();
        let mut shown = None::<Run>;
        for name in all {
            let ended = match self.wait_for_run(&name, limit.saturating_sub(began_at.elapsed())).await {
                // The caller waits again for the run in the error, and only the first one stands for all items.
                Err(cause @ ClientError::NotEnded { .. }) if name != first.name() => {
                    return Err(ClientError::NotEnded {
                        run: Box::new(first),
                        limit,
                        cause: Some(Box::new(cause)),
                    });
                }
                ended => ended?,
            };
            if shown.as_ref().is_none_or(Run::has_succeeded) {
                shown = Some(ended);
            }
        }
        Ok(shown.unwrap_or(first))
    }

    /// The names of the runs of all items that a trigger has made together with its answer, in order of name.
    ///
    /// # Errors
    /// Those of a list of runs.
    pub async fn triggered_with(&self, answer: &pb::Run) -> Result<Vec<String>, ClientError> {
        let mut all = std::collections::BTreeSet::from([answer.name.clone()]);
        if !answer.item_runs.is_empty() {
            all.extend(answer.item_runs.iter().cloned());
            return Ok(all.into_iter().collect());
        }
        // The answer has no names if they would exceed a page.
        let id = belfry_schedule::names::last(&answer.name);
        let mut request = pb::ListRunsRequest {
            parent: declared(&answer.name).to_owned(),
            from_time: answer.nominal_time,
            page_size: 1000,
            ..Default::default()
        };
        let mut has_more = !answer.item.is_empty();
        while has_more {
            let page = self.list_runs(request.clone()).await?;
            let names = page.runs.into_iter().map(|run| run.name);
            all.extend(names.filter(|name| belfry_schedule::names::last(name) == id));
            (has_more, request.page_token) = (!page.next_page_token.is_empty(), page.next_page_token);
        }
        Ok(all.into_iter().collect())
    }

    /// Reads a run with its output. `run` is SCHEDULE/RUN or a resource name, in the client's namespace.
    pub fn find_run(&self, run: impl AsRef<str>) -> Call<'_, Option<Run>> {
        let name = names::run(&self.namespace, run.as_ref());
        Box::pin(async { found(self.read_run(name?).await) })
    }

    /// Reads a schedule. `None` if there is none of this name.
    pub fn find_schedule(&self, schedule: impl AsRef<str>) -> Call<'_, Option<StoredSchedule>> {
        let name = names::schedule(&self.namespace, schedule.as_ref());
        Box::pin(async {
            found(self.get_schedule(pb::GetScheduleRequest { name: name? }).await.map(StoredSchedule::from))
        })
    }

    pub(super) async fn read_run(&self, name: String) -> Result<Run, ClientError> {
        Ok(self.get_run(pb::GetRunRequest { name }).await?.into())
    }

    async fn ended(&self, name: &str) -> Result<Run, ClientError> {
        loop {
            match self.watch_to_its_end(name).await {
                // The limit of the caller counts, however long the nodes are away. Compacted: the changes came faster than
                // they were read.
                Err(
                    ClientError::Unreachable { .. } | ClientError::NoLeader(_) | ClientError::Compacted(_),
                ) => {}
                ended => return ended,
            }
        }
    }

    /// Reads the run before the watch, because the nodes may have no room for one (`limits.watchers_max`). Reads it again
    /// once the watch has begun, and when the watch tells of it. So its end is not missed.
    async fn watch_to_its_end(&self, name: &str) -> Result<Run, ClientError> {
        let run = self.read_run(name.to_owned()).await?;
        if run.has_ended() {
            return Ok(run);
        }
        let request = pb::WatchRunsRequest { parent: schedule_of(name).to_owned(), ..Default::default() };
        let mut changes = self.watch_runs(request);
        let mut is_news = true;
        loop {
            let response = changes.next().await.expect("a watch ends with an error")?;
            // A response without runs comes every few seconds: a good time to look, whatever became of the changes.
            is_news |= response.runs.is_empty() || response.runs.iter().any(|changed| changed.name == name);
            if std::mem::take(&mut is_news) {
                let run = self.read_run(name.to_owned()).await?;
                if run.has_ended() {
                    return Ok(run);
                }
            }
        }
    }
}

fn schedule_of(run: &str) -> &str {
    run.rsplit_once("/runs/").map_or(run, |(schedule, _)| schedule)
}

fn found<T>(read: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    match read {
        Ok(read) => Ok(Some(read)),
        Err(ClientError::NotFound(_)) => Ok(None),
        Err(error) => Err(error),
    }
}
