//! Schedules and reminders that a program declares, one by one or by the thousand.

use std::collections::BTreeSet;
use std::time::SystemTime;

use prost::Message;
use serde::Serialize;

use super::{Call, Client, ItemResult};
use crate::error::ClientError;
use crate::names;
use crate::pb;
use crate::schedule::Schedule;
use crate::stored::StoredSchedule;

/// Most items of a batch that a node takes.
const ITEMS_MAX: usize = 1000;
/// Most bytes of the items in a batch. `limits.message_bytes_max` is at least 4 MiB. Half of it leaves room.
const BYTES_MAX: usize = 2 * 1024 * 1024;

impl Client {
    /// Creates a schedule, or changes it to these settings. For the fixed schedules of a service, use [`Client::declare`].
    ///
    /// The target and the rules of the timing become those of the program, so a rule that is deleted there ends. The other
    /// fields stay as they are unless the program names them: a pause, or a freeze calendar that people added by hand.
    /// [`Schedule::reset`] takes one back to its default.
    ///
    /// ```no_run
    /// # use belfry_sdk::{Client, ClientError, Schedule};
    /// # async fn example(client: Client) -> Result<(), ClientError> {
    /// let schedule = Schedule::cron("0 9 * * 1-5").tz("Europe/Berlin").handler("invoice", &());
    /// let stored = client.ensure(schedule).await?;
    /// println!("{} runs next at {:?}", stored.name(), stored.next_time());
    /// # Ok(())
    /// # }
    /// ```
    pub fn ensure(&self, schedule: Schedule) -> Call<'_, StoredSchedule> {
        Box::pin(async {
            let request = schedule.into_request(&self.namespace)?;
            warn_about_items(&request);
            let stored = self.update_schedule(request).await?.into();
            warn_if_nothing_runs(&stored);
            Ok(stored)
        })
    }

    /// Stores many schedules as [`Client::ensure`] does, in batches. Answers for each one, in order. If the call fails as a whole, call it
    /// again: what was stored already stays as it is. Each schedule is stored after those that [`Schedule::after`] names.
    ///
    /// ```no_run
    /// # use std::time::SystemTime;
    /// # use belfry_sdk::{Client, ClientError, Schedule};
    /// # struct Order { id: u64, due: SystemTime }
    /// # async fn example(client: Client, orders: Vec<Order>) -> Result<(), ClientError> {
    /// let reminders = orders
    ///     .iter()
    ///     .map(|order| Schedule::reminder(format!("order-{}", order.id), order.due, "remind", &order.id));
    /// for answer in client.ensure_all(reminders).await? {
    ///     answer?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn ensure_all(
        &self,
        schedules: impl IntoIterator<Item = Schedule>,
    ) -> Call<'_, Vec<ItemResult<StoredSchedule>>> {
        let requests: Vec<_> = schedules
            .into_iter()
            .map(|schedule| schedule.into_request(&self.namespace).inspect(warn_about_items))
            .enumerate()
            .collect();
        Box::pin(async move {
            let name = |request: &pb::UpdateScheduleRequest| {
                request.schedule.as_ref().map(|schedule| schedule.name.clone()).unwrap_or_default()
            };
            let rounds =
                belfry_schedule::after::in_rounds(requests, |(_, it)| it.as_ref().ok()?.schedule.as_ref());
            let mut answers = Vec::new();
            for round in rounds {
                let (places, requests): (Vec<_>, Vec<_>) = round.into_iter().unzip();
                let stored: Vec<ItemResult<StoredSchedule>> =
                    in_batches(requests, name, |batch| self.batch_update_schedules(batch)).await?;
                stored.iter().flatten().for_each(warn_if_nothing_runs);
                answers.extend(places.into_iter().zip(stored));
            }
            answers.sort_by_key(|(place, _)| *place);
            Ok(answers.into_iter().map(|(_, answer)| answer).collect())
        })
    }

    /// Runs a handler once, at an instant. `key` names the reminder. It is a schedule that is deleted once its run has
    /// succeeded. After a failure it stays, so that the run can be repeated.
    ///
    /// A second call with its key moves a reminder whose instant has not come, and gives it the new input. Once the instant
    /// has come, the run may wait for an executor, DUE. A call then leaves that run as it is and adds one at the new
    /// instant. To cancel the run that waits, call [`Client::forget`] first.
    ///
    /// Reminders share their names with all other schedules of the namespace: give keys a prefix, or reminders a namespace
    /// ([`Client::in_namespace`]).
    ///
    /// An instant that has passed runs at once. A call with the same key and instant runs nothing again, for as long as the
    /// ledger keeps the run. If that run failed, the call logs a warning, and [`Schedule::again`] sends the correction.
    ///
    /// ```no_run
    /// # use std::time::{Duration, SystemTime};
    /// # async fn example(client: belfry_sdk::Client) -> Result<(), belfry_sdk::ClientError> {
    /// let in_three_days = SystemTime::now() + Duration::from_secs(3 * 86_400);
    /// client.remind("order-4711", in_three_days, "remind", &4711).await?;
    /// client.forget("order-4711").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn remind(
        &self,
        key: impl Into<String>,
        at: impl Into<SystemTime>,
        handler: impl Into<String>,
        input: &(impl Serialize + ?Sized),
    ) -> Call<'_, StoredSchedule> {
        self.ensure(Schedule::reminder(key, at, handler, input))
    }

    /// [`Client::remind`] with further settings: any that [`Client::ensure`] takes.
    ///
    /// ```no_run
    /// # async fn example(client: belfry_sdk::Client, due: std::time::SystemTime) -> Result<(), belfry_sdk::ClientError> {
    /// client.remind_with("order-4711", due, "remind", &4711, |reminder| reminder.retries(3).pool("mail")).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn remind_with(
        &self,
        key: impl Into<String>,
        at: impl Into<SystemTime>,
        handler: impl Into<String>,
        input: &(impl Serialize + ?Sized),
        settings: impl FnOnce(Schedule) -> Schedule,
    ) -> Call<'_, StoredSchedule> {
        self.ensure(settings(Schedule::reminder(key, at, handler, input)))
    }

    /// Deletes a reminder, or another schedule, of the client's namespace. Its waiting runs are cancelled, a running one
    /// goes on, and its ledger stays. If there is none, nothing happens.
    pub fn forget(&self, key: impl AsRef<str>) -> Call<'_, ()> {
        let request = self.deletion(key.as_ref());
        Box::pin(async { self.delete_schedule(request?).await })
    }

    /// Deletes many schedules as [`Client::forget`] does, in batches. Answers for each one, in order. If the call fails as a whole, call it again.
    pub fn forget_all<K: AsRef<str>>(
        &self,
        keys: impl IntoIterator<Item = K>,
    ) -> Call<'_, Vec<ItemResult<()>>> {
        let requests: Vec<_> = keys.into_iter().map(|key| self.deletion(key.as_ref())).collect();
        Box::pin(async move {
            let name = |request: &pb::DeleteScheduleRequest| request.name.clone();
            in_batches(requests, name, |batch| self.batch_delete_schedules(batch)).await
        })
    }

    fn deletion(&self, key: &str) -> Result<pb::DeleteScheduleRequest, ClientError> {
        let name = names::schedule(&self.namespace, key)?;
        Ok(pb::DeleteScheduleRequest { name, allow_missing: true, ..Default::default() })
    }
}

fn warn_about_items(request: &pb::UpdateScheduleRequest) {
    if let Some(schedule) = &request.schedule
        && schedule.each.as_deref() == Some(&pb::Each::default())
    {
        let name = &schedule.name;
        tracing::warn!(
            "{name}: `each` is empty, so the schedule runs without items; with `declare` it runs nothing"
        );
    }
}

fn warn_if_nothing_runs(stored: &StoredSchedule) {
    for warning in stored.warnings() {
        if warning.starts_with(belfry_schedule::RUNS_NOTHING) {
            tracing::warn!("{}: {warning}", stored.name());
        }
    }
}

/// Sends the valid requests in batches, and puts the answers in the places of their requests.
async fn in_batches<'a, R: Message, A, T: From<A>>(
    requests: Vec<Result<R, ClientError>>,
    name: impl Fn(&R) -> String,
    send: impl Fn(Vec<R>) -> Call<'a, Vec<ItemResult<A>>>,
) -> Result<Vec<ItemResult<T>>, ClientError> {
    let mut answers: Vec<Option<ItemResult<T>>> = Vec::with_capacity(requests.len());
    let (mut places, mut valid) = (Vec::new(), Vec::new());
    for (place, request) in requests.into_iter().enumerate() {
        answers.push(match request {
            Ok(request) => {
                places.push(place);
                valid.push(request);
                None
            }
            Err(error) => Some(Err(error)),
        });
    }
    let mut places = places.into_iter();
    for batch in split(valid, name) {
        for (answer, place) in send(batch).await?.into_iter().zip(&mut places) {
            answers[place] = Some(answer.map(T::from));
        }
    }
    Ok(answers.into_iter().map(|answer| answer.expect("each request has one answer")).collect())
}

/// Splits requests into batches that a node takes, in their order. No batch names a schedule twice, so that the last
/// request for a schedule counts.
fn split<R: Message>(requests: Vec<R>, name: impl Fn(&R) -> String) -> Vec<Vec<R>> {
    let mut batches: Vec<Vec<R>> = Vec::new();
    let (mut bytes, mut names) = (0, BTreeSet::new());
    for request in requests {
        let size = request.encoded_len();
        let is_full = names.len() == ITEMS_MAX || bytes + size > BYTES_MAX;
        let name = name(&request);
        if batches.is_empty() || is_full || names.contains(&name) {
            batches.push(Vec::new());
            (bytes, names) = (0, BTreeSet::new());
        }
        bytes += size;
        names.insert(name);
        batches.last_mut().expect("one was pushed").push(request);
    }
    batches
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sizes(names: &[String]) -> Vec<usize> {
        let request = |name: &String| pb::DeleteScheduleRequest { name: name.clone(), ..Default::default() };
        let batches = split(names.iter().map(request).collect(), |request| request.name.clone());
        batches.iter().map(Vec::len).collect()
    }

    #[test]
    fn batches_are_as_large_as_a_node_takes_them() {
        let names: Vec<String> = (0..2500).map(|number| number.to_string()).collect();
        assert_eq!(sizes(&names), [1000, 1000, 500]);
        assert_eq!(sizes(&[]), [0; 0]);
        let large = |first: &str| first.to_owned() + &"x".repeat(BYTES_MAX / 2);
        assert_eq!(sizes(&[large("a"), large("b"), large("c")]), [1, 1, 1]);
        assert_eq!(sizes(&["a", "b", "a", "c"].map(str::to_owned)), [2, 2], "no schedule twice in one batch");
    }
}
