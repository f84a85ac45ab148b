//! All schedules of a service, declared in one call. The leader compares them with the stored ones.

use super::{Call, Client};
use crate::error::ClientError;
use crate::pb;
use crate::schedule::Schedule;

/// A declaration that has not been sent. Await it.
#[derive(Debug)]
#[must_use = "a declaration does nothing until it is awaited"]
pub struct Declare<'a> {
    client: &'a Client,
    schedules: Vec<Schedule>,
    request: pb::DeclareSchedulesRequest,
}

impl Client {
    /// Makes these the schedules of an owner, all or nothing. A service that runs an executor needs no version with
    /// [`ExecutorBuilder::declare`](crate::executor::ExecutorBuilder::declare). `version` is a number from 1 that rises with each release of
    /// the service. A repeated or lower version changes nothing, so every process may call this when it starts.
    ///
    /// Settings that the program no longer names return to their defaults, and schedules that it no longer names are
    /// retired. A pause stays. An operator's edit stays until the program changes that field. The warnings of the answer
    /// are logged.
    ///
    /// ```no_run
    /// # use belfry_sdk::{Client, ClientError, Schedule};
    /// # async fn example(client: Client) -> Result<(), ClientError> {
    /// let payments = Schedule::cron("0 9 1 * *").handler("payments", &()).formerly("pay");
    /// client.declare("billing", 42, [payments]).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn declare(
        &self,
        owner: impl AsRef<str>,
        version: u64,
        schedules: impl IntoIterator<Item = Schedule>,
    ) -> Declare<'_> {
        let name = format!("namespaces/{}/owners/{}", self.namespace, owner.as_ref());
        let request = pb::DeclareSchedulesRequest { name, version, explain: true, ..Default::default() };
        Declare { client: self, schedules: schedules.into_iter().collect(), request }
    }
}

impl Declare<'_> {
    /// Confirms that the set lacks a schedule on purpose. It is needed if the set is empty, or if a new schedule has the
    /// target of one that goes.
    pub fn remove(mut self, schedule: impl Into<String>) -> Self {
        self.request.remove.push(schedule.into());
        self
    }

    /// Returns the changes without making them.
    pub fn dry_run(mut self) -> Self {
        self.request.validate_only = true;
        self
    }
}

impl<'a> IntoFuture for Declare<'a> {
    type Output = Result<pb::Declaration, ClientError>;
    type IntoFuture = Call<'a, pb::Declaration>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { client, schedules, mut request } = self;
        Box::pin(async move {
            for schedule in schedules {
                request.schedules.push(schedule.into_declared(&client.namespace)?);
            }
            let declaration = client.declare_schedules(request).await?;
            let notes = declaration.consequences.iter().flat_map(|it| &it.notes);
            for warning in declaration.warnings.iter().chain(notes) {
                tracing::warn!("{warning}");
            }
            Ok(declaration)
        })
    }
}
