//! The requests with which an operator changes the course of a schedule.

use std::time::Duration;

use belfry_core::UnixMillis;
use belfry_core::coverage::Window;
use belfry_sdk::pb::{self, resume_schedule_request::Missed};
use prost_types::FieldMask;

use super::{Keeper, PERIOD_MS_MAX, timestamp, window_of};
use crate::users::request::Request;

/// The reasons of holds. The second one has an end.
const REASONS: [&str; 2] = ["incident", "maintenance"];

impl Keeper {
    /// Changes the timing or the policies, and the parameters.
    pub(super) async fn edit(&mut self) {
        let path = if self.plan.once_at.is_some() || self.chance.one_in(3) { "policies" } else { "timing" };
        let request = pb::UpdateScheduleRequest {
            schedule: Some(pb::Schedule { name: self.name.clone(), ..self.plan.schedule(&mut self.chance) }),
            update_mask: Some(FieldMask { paths: vec![path.to_owned(), "params".to_owned()] }),
            ..Default::default()
        };
        self.intend(format!("edit its {path}"));
        self.page(|page| page.moved_at = Duration::MAX);
        self.editing_since = (path == "timing").then(|| self.horizon());
        self.ask(Some("edit"), |client, request_id| {
            client.update_schedule(pb::UpdateScheduleRequest { request_id, ..request.clone() })
        })
        .await;
        self.end_edit();
        self.note_move();
    }

    /// Asks for the periods that `latest` has given up, so that the witness can judge all time. The policies stay.
    pub(super) async fn owe_each(&mut self) {
        if self.plan.owes == pb::Owes::Each {
            return;
        }
        let name = self.name.clone();
        let read =
            self.ask(None, |client, _| client.get_schedule(pb::GetScheduleRequest { name: name.clone() }));
        let Some(mut schedule) = read.await else { return };
        let liveness = schedule.liveness.get_or_insert_default();
        if liveness.owes() == pb::Owes::Each {
            return;
        }
        liveness.set_owes(pb::Owes::Each);
        // With both policies that merge, each merged period would need a person (MERGED-1).
        let policies = schedule.policies.get_or_insert_default();
        if policies.overlap_policy() == pb::OverlapPolicy::HoldOne {
            policies.set_overlap_policy(pb::OverlapPolicy::BufferAll);
        }
        let request = pb::UpdateScheduleRequest {
            schedule: Some(pb::Schedule { etag: String::new(), ..schedule }),
            update_mask: Some(FieldMask { paths: vec!["liveness.owes".to_owned(), "policies".to_owned()] }),
            ..Default::default()
        };
        self.intend("owe each period");
        self.ask(None, |client, request_id| {
            client.update_schedule(pb::UpdateScheduleRequest { request_id, ..request.clone() })
        })
        .await;
    }

    /// Excuses the window after an edit if the calendar may freeze it. That window is longer than others.
    pub(super) fn end_edit(&mut self) {
        let Some(start) = self.editing_since.take() else { return };
        let window = Window::new(start, UnixMillis(self.record.lock().latest_clock.0 + PERIOD_MS_MAX));
        let frozen = self.plan.frozen(window).filter(|frozen| window.has(frozen.end)).last();
        frozen.into_iter().for_each(|frozen| self.excuses.add(Window::new(start, frozen.end)));
    }

    pub(super) async fn trigger(&mut self) {
        let request = Request::trigger(&self.name, &mut self.chance);
        self.page(|page| page.moved_at = Duration::MAX);
        self.ask(Some("trigger_own"), |client, id| request.clone().with_id(&id).send(client)).await;
        self.note_move();
    }

    fn note_move(&self) {
        let now = self.record.lock().now;
        self.page(|page| page.moved_at = now);
    }

    /// Adds a hold.
    pub(super) async fn hold(&mut self) {
        let ends = self.chance.one_in(3);
        let until = self.record.lock().true_now.plus(self.chance.millis(500..4_000));
        let request = pb::PauseScheduleRequest {
            name: self.name.clone(),
            reason: REASONS[usize::from(ends)].to_owned(),
            until: if ends { timestamp(until) } else { None },
            ..Default::default()
        };
        self.excuses.pause();
        if ends {
            self.excuses.may_end();
        }
        self.ask(Some("hold"), |client, request_id| {
            client.pause_schedule(pb::PauseScheduleRequest { request_id, ..request.clone() })
        })
        .await;
    }

    /// Lifts the holds of one reason, or all. May ask for the work of the pause.
    pub(super) async fn lift(&mut self) {
        let reason = if self.chance.one_in(3) { *self.chance.pick(&REASONS) } else { "" };
        let missed = *self.chance.pick(&[Missed::Skip, Missed::Coalesce, Missed::FireAll]);
        // Another scheduler may have had a part of the pause.
        let since = self.record.lock().true_now.minus(self.chance.millis(0..4_000));
        let missed_since = if self.chance.one_in(4) { timestamp(since) } else { None };
        let request = pb::ResumeScheduleRequest {
            missed_since,
            name: self.name.clone(),
            reason: reason.to_owned(),
            missed: missed.into(),
            ..Default::default()
        };
        self.intend(format!("lift {reason:?} with {missed:?} since {missed_since:?}"));
        let deed = if missed == Missed::Skip { "lift" } else { "make_up_pause" };
        let resumed = self.ask(Some(deed), |client, request_id| {
            client.resume_schedule(pb::ResumeScheduleRequest { request_id, ..request.clone() })
        });
        let Some(schedule) = resumed.await else { return };
        if missed == Missed::Skip || missed_since.is_some() {
            // Belfry may pause the schedule again before the next look.
            self.excuses.may_end();
        } else if schedule.pause.is_none() {
            self.excuses.want_pause();
            let record = self.record.lock();
            self.excuses.end_pause(record.latest_clock, record.now);
        }
    }

    /// Cancels a run. That excuses its window, unless it makes up for an older one.
    pub(super) async fn cancel(&mut self) {
        use pb::run::Trigger::{CatchUpTimer, Manual, Timer};
        let runs = self.runs_in(&[pb::run::State::Due, pb::run::State::Running]).await;
        if runs.is_empty() {
            return;
        }
        let run = self.chance.pick(&runs);
        let excuses = matches!(run.trigger(), Timer | CatchUpTimer | Manual);
        let request = pb::CancelRunRequest {
            name: run.name.clone(),
            reason: "simulated".to_owned(),
            ..Default::default()
        };
        self.intend(format!("cancel {}", run.name));
        if excuses {
            self.excuses.add(window_of(run));
        }
        let cancelled = self.ask(Some("cancel_own"), |client, request_id| {
            client.cancel_run(pb::CancelRunRequest { request_id, ..request.clone() })
        });
        // Its window may have grown meanwhile.
        if let Some(run) = cancelled.await
            && excuses
        {
            self.excuses.add(window_of(&run));
        }
    }
}
