//! The operator of a chain. It edits, pauses and triggers, and repairs only the periods that a schedule owes. Waiting
//! runs must go on by themselves (AFTER-2).

use std::time::Duration;

use belfry_core::coverage::Window;
use belfry_sdk::{Owes, Schedule, pb};

use super::{CLEAN_WITHIN, Keeper, merging};
use crate::executor::HANDLER;
use crate::invariants::after::{self, CHAIN, PREFIX};
use crate::invariants::params_1::NOTE;
use crate::record::Phase;

impl Keeper {
    /// Looks after the chain until each link has worked all the time of the faults.
    pub(in crate::users) async fn keep_chain(mut self) {
        self.record.lock().witness.chain.is_lenient = self.chance.one_in(2);
        for (place, (link, ..)) in CHAIN.iter().enumerate() {
            self.record.lock().witness.pages.entry(format!("{PREFIX}{link}")).or_default();
            self.declare_link(place).await;
            // No clock has been further, so the schedule answers for all later time.
            let created_at = self.record.lock().latest_clock;
            self.page(|page| page.created_at = created_at);
        }
        while self.record.lock().phase == Phase::Safety {
            tokio::time::sleep(self.chance.millis(200..1_500)).await;
            Box::pin(self.change_chain()).await;
        }
        let until = self.record.lock().latest_clock;
        let give_up_at = self.record.lock().now + CLEAN_WITHIN;
        while let Some(what) = after::not_worked(&self.record, until) {
            if self.record.lock().now > give_up_at {
                return self.record.violation("AFTER-2", what);
            }
            Box::pin(self.repair_chain()).await;
            tokio::time::sleep(self.chance.millis(500..1_500)).await;
        }
        self.record.count("chain_worked_once");
        // Runs keep failing by chance, and the runs downstream would wait.
        for (link, ..) in CHAIN.iter().rev() {
            self.name = format!("{PREFIX}{link}");
            let request =
                pb::DeleteScheduleRequest { name: self.name.clone(), dismiss: true, ..Default::default() };
            self.ask(Some("delete_link"), |client, request_id| {
                client.delete_schedule(pb::DeleteScheduleRequest { request_id, ..request.clone() })
            })
            .await;
        }
        self.record.lock().users_done += 1;
    }

    async fn change_chain(&mut self) {
        match self.chance.within(0..10) {
            0 => self.declare_link(0).await,
            1 => {
                let place = self.chance.within(0..CHAIN.len() as u64);
                self.declare_link(usize::try_from(place).expect("few")).await;
            }
            2 => self.pause_link().await,
            3 => {
                self.name = format!("{PREFIX}head");
                let request = pb::TriggerScheduleRequest {
                    name: self.name.clone(),
                    downstream: true,
                    ..Default::default()
                };
                self.ask(Some("trigger_downstream"), |client, request_id| {
                    client.trigger_schedule(pb::TriggerScheduleRequest { request_id, ..request.clone() })
                })
                .await;
            }
            4..=6 => self.repair_chain().await,
            _ => {}
        }
    }

    /// Creates or replaces a schedule, with a payload by chance.
    async fn declare_link(&mut self, place: usize) {
        let (link, period, after) = CHAIN[place];
        let more = if place == 0 { self.chance.within(0..2) } else { 0 };
        let (first, others) = match period {
            Some(period) => (Schedule::every(Duration::from_secs(period + more)), after),
            None => (Schedule::following(after[0]), &after[1..]),
        };
        let is_lenient = self.record.lock().witness.chain.is_lenient;
        let schedule = (others.iter().fold(first, Schedule::after))
            .named(link)
            .handler(HANDLER, &self.chance.within(0..2))
            .param(NOTE.0, NOTE.1)
            .lease(Duration::from_secs(4))
            .attempt_timeout(Duration::from_secs(8))
            .owes(if is_lenient { Owes::Unspecified } else { Owes::Each });
        let request = merging(schedule).into_request("chains").expect("it is valid");
        self.name = format!("{PREFIX}{link}");
        let stored = self.ask(Some("declare_link"), |client, request_id| {
            client.update_schedule(pb::UpdateScheduleRequest { request_id, ..request.clone() })
        });
        if stored.await.is_none() {
            self.record.violation("API-1", format!("the declaration of {link} was refused"));
        }
    }

    /// Pauses a link for some seconds. It owes the time afterwards, and so do its downstream schedules.
    async fn pause_link(&mut self) {
        let name = format!("{PREFIX}{}", self.chance.pick(&["head", "load", "join"]));
        self.name.clone_from(&name);
        let since = self.horizon();
        self.record.lock().witness.chain.paused.push(Window::new(since, Window::ALL.end));
        let request = pb::PauseScheduleRequest {
            name: name.clone(),
            reason: "simulated".to_owned(),
            ..Default::default()
        };
        self.ask(Some("pause_link"), |client, request_id| {
            client.pause_schedule(pb::PauseScheduleRequest { request_id, ..request.clone() })
        })
        .await;
        tokio::time::sleep(self.chance.millis(1_000..6_000)).await;
        self.resume_items(&name).await;
        let record = &mut *self.record.lock();
        record.witness.chain.paused.last_mut().expect("it was just added").end = record.latest_clock;
    }

    async fn repair_chain(&mut self) {
        for (link, ..) in CHAIN {
            self.name = format!("{PREFIX}{link}");
            self.settle().await;
            self.make_up().await;
            self.dismiss_possibly_done().await;
        }
    }
}
