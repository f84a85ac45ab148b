//! The operator of two schedules with items: a rolling list, and a roster of the executors.
//!
//! It changes the schedules as a whole, and mends single items. It excuses no time, so each item that is left at the end
//! must have worked all of its instants (EACH-4).

use std::time::Duration;

use belfry_sdk::{Owes, Schedule, pb};

use super::{Keeper, instant, merging};
use crate::executor::HANDLER;
use crate::invariants::each_4;
use crate::invariants::params_1::NOTE;
use crate::record::Phase;

const LIST: &str = "namespaces/fans/schedules/list";
const ROSTER: &str = "namespaces/fans/schedules/roster";
const HOSTS: [&str; 2] = ["e1", "e2"];

impl Keeper {
    /// Looks after both schedules until all of their items are clean after the faults.
    pub(in crate::users) async fn keep_items(mut self) {
        let mut items = vec!["a".to_owned(), "b".to_owned(), "c".to_owned()];
        HOSTS.iter().for_each(|host| self.open_page(ROSTER, host));
        self.declare(LIST, &items).await;
        self.declare(ROSTER, &[]).await;
        while self.record.lock().phase == Phase::Safety {
            tokio::time::sleep(self.chance.millis(200..1_500)).await;
            Box::pin(self.change_items(&mut items)).await;
        }
        let until = self.record.lock().latest_clock;
        self.resume_items(LIST).await;
        self.resume_items(ROSTER).await;
        let listed = items.iter().map(|item| format!("{LIST}@{item}"));
        for name in listed.chain(HOSTS.map(|host| format!("{ROSTER}@{host}"))) {
            // An executor that was forgotten joins again.
            let item = loop {
                let request = pb::GetScheduleRequest { name: name.clone() };
                match self.ask(None, |client, _| client.get_schedule(request.clone())).await {
                    Some(item) => break item,
                    None => tokio::time::sleep(Duration::from_millis(500)).await,
                }
            };
            self.name = name;
            Box::pin(self.close(Self::dismiss_possibly_done)).await;
            each_4::worked(&self.record, &self.name, instant(item.create_time), until);
        }
        self.record.lock().users_done += 1;
    }

    async fn change_items(&mut self, items: &mut Vec<String>) {
        let group = *self.chance.pick(&[LIST, ROSTER]);
        self.name = group.to_owned();
        match self.chance.within(0..10) {
            0 | 1 => {
                // The first item stays, and no name is used twice.
                items.truncate(usize::try_from(self.chance.within(1..4)).expect("few"));
                items.push(format!("i{}", self.asked));
                self.declare(LIST, items).await;
            }
            2 => self.declare(ROSTER, &[]).await,
            3 => {
                let (name, reason) = (group.to_owned(), "simulated".to_owned());
                let request = pb::PauseScheduleRequest { name, reason, ..Default::default() };
                self.ask(Some("pause_items"), |client, request_id| {
                    client.pause_schedule(pb::PauseScheduleRequest { request_id, ..request.clone() })
                })
                .await;
            }
            4 | 5 => self.resume_items(group).await,
            6 => {
                let request = pb::TriggerScheduleRequest { name: group.to_owned(), ..Default::default() };
                self.ask(Some("trigger_items"), |client, request_id| {
                    client.trigger_schedule(pb::TriggerScheduleRequest { request_id, ..request.clone() })
                })
                .await;
            }
            7 => {
                let request = pb::DeleteScheduleRequest {
                    name: format!("{ROSTER}@e2"),
                    dismiss: true,
                    ..Default::default()
                };
                self.ask(Some("forget_executor"), |client, request_id| {
                    client.delete_schedule(pb::DeleteScheduleRequest { request_id, ..request.clone() })
                })
                .await;
            }
            _ => {
                self.name = format!("{group}@{}", if group == LIST { "a" } else { "e1" });
                self.settle().await;
                self.make_up().await;
            }
        }
    }

    /// Creates or replaces a schedule, with a timing and a payload by chance. One without items has a roster.
    async fn declare(&mut self, name: &str, items: &[String]) {
        items.iter().for_each(|item| self.open_page(name, item));
        let schedule = Schedule::every(Duration::from_secs(self.chance.within(2..5)))
            .named(name.rsplit('/').next().unwrap_or(name))
            .handler(HANDLER, &self.chance.within(0..2))
            .param(NOTE.0, NOTE.1)
            .lease(Duration::from_secs(4))
            .attempt_timeout(Duration::from_secs(8))
            .owes(Owes::Each);
        let schedule = merging(schedule);
        let schedule = if items.is_empty() {
            schedule.each_executor()
        } else {
            schedule.each(items).each_max(each_4::RUNNING_MAX)
        };
        let request = schedule.into_request("fans").expect("it is valid");
        let stored = self.ask(Some("declare_items"), |client, request_id| {
            client.update_schedule(pb::UpdateScheduleRequest { request_id, ..request.clone() })
        });
        if stored.await.is_none() {
            self.record.violation("API-1", format!("the declaration of {name} was refused"));
        }
    }

    /// Resumes a schedule, whose items then owe the time of the pause.
    pub(super) async fn resume_items(&mut self, name: &str) {
        let missed = pb::resume_schedule_request::Missed::Coalesce.into();
        let request = pb::ResumeScheduleRequest { name: name.to_owned(), missed, ..Default::default() };
        self.ask(Some("resume_items"), |client, request_id| {
            client.resume_schedule(pb::ResumeScheduleRequest { request_id, ..request.clone() })
        })
        .await;
    }

    fn open_page(&self, group: &str, item: &str) {
        self.record.lock().witness.pages.entry(format!("{group}@{item}")).or_default();
    }
}
