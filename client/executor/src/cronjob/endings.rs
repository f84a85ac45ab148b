//! Turns the ends of runs into events on their CronJobs.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use belfry_kube::mirror::Mirror;
use belfry_kube::tries::Tries;
use belfry_sdk::{ClientError, UnixMillis, pb};
use futures_util::StreamExt as _;
use pb::run::State;
use tokio::time::timeout;

use super::adoption::{AT_ONCE, Adoption};
use super::events::{Event, REPEAT_EVERY};
use super::object::CronJob;
use super::plan::LABEL;

/// The ends that a person looks for after the executors were away. Successes have an event of Kubernetes, too.
const NOTABLE: [State; 6] =
    [State::Failed, State::TimedOut, State::Skipped, State::Merged, State::Expired, State::Cancelled];
/// Most runs of one list, and most events for one CronJob from one answer. The newest ones count.
const LISTED_MAX: i32 = 1000;
const EVENTS_MAX: usize = 5;

impl Adoption {
    /// Reports the runs of the namespace. It costs nothing until a CronJob there asks for adoption.
    pub(super) async fn report_endings(&self, cron_jobs: &Mirror<CronJob>) -> Infallible {
        cron_jobs.changes(|_| true).next().await;
        let mut tries = Tries::new();
        loop {
            match timeout(REPEAT_EVERY, self.list_and_watch(cron_jobs)).await {
                Ok(ended) => {
                    tracing::debug!(namespace = self.namespace, ?ended, "the watch of runs has ended");
                    tries.pause(Duration::ZERO).await;
                }
                Err(_time_to_repeat) => tries = Tries::new(),
            }
        }
    }

    async fn list_and_watch(&self, cron_jobs: &Mirror<CronJob>) -> Result<(), ClientError> {
        let (parent, selector) = (self.name_of("-"), format!("{LABEL}=true"));
        let list = |states: &[State], from_time| {
            self.client.list_runs(pb::ListRunsRequest {
                parent: parent.clone(),
                selector: selector.clone(),
                page_size: LISTED_MAX,
                states: states.iter().map(|state| (*state).into()).collect(),
                from_time,
                include_ended: from_time.is_some(),
                ..Default::default()
            })
        };
        let since = UnixMillis::from(std::time::SystemTime::now() - REPEAT_EVERY);
        let unknown = list(&[State::Unknown], None).await?;
        let recent = list(&NOTABLE, Some(since.into())).await?;
        let start_revision = unknown.revision;
        self.report(unknown.runs, cron_jobs).await;
        self.report(recent.runs, cron_jobs).await;
        let mut watch = self.client.watch_runs(pb::WatchRunsRequest {
            parent,
            selector,
            start_revision,
            ..Default::default()
        });
        while let Some(response) = watch.next().await {
            self.report(response?.runs, cron_jobs).await;
        }
        Ok(())
    }

    async fn report(&self, mut runs: Vec<pb::Run>, cron_jobs: &Mirror<CronJob>) {
        runs.sort_by_key(|run| std::cmp::Reverse(run.nominal_time.map(UnixMillis::from)));
        let mut counts = BTreeMap::<&str, usize>::new();
        let events: Vec<_> = runs
            .iter()
            .filter_map(|run| {
                let (name, event) = (run.name.split('/').nth(3)?, Event::of_run(run)?);
                let count = counts.entry(name).or_default();
                *count += 1;
                if *count <= EVENTS_MAX { Some((cron_jobs.get(name)?, event)) } else { None }
            })
            .collect();
        futures_util::stream::iter(events)
            .for_each_concurrent(AT_ONCE, |(cron_job, event)| async move {
                event.put_on(&cron_job.metadata, &self.site.api).await;
            })
            .await;
    }
}
