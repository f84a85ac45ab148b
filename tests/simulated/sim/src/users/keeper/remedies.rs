//! The requests with which an operator has work done that is left, or says that it is not wanted.

use belfry_core::UnixMillis;
use belfry_core::coverage::Window;
use belfry_sdk::pb::{self, backfill::Mode, resolve_run_request::Outcome, run::State};

use super::{Keeper, PERIOD_MS_MAX, instant, timestamp, window_of};
use crate::invariants::span;

/// The most periods that an operator makes up for at a time.
const OWED_MAX: i32 = 20;

impl Keeper {
    /// Runs owed periods, by a repair or as `run repeat -l` does.
    pub(super) async fn make_up(&mut self) {
        if self.chance.one_in(2) {
            return self.repair(None).await;
        }
        for period in self.owed().await {
            let request = pb::MakeUpRequest {
                name: self.name.clone(),
                nominal_time: period.end_time,
                reason: "simulated".to_owned(),
                ..Default::default()
            };
            let made = self
                .ask(Some("make_up"), |client, request_id| {
                    client.make_up(pb::MakeUpRequest { request_id, ..request.clone() })
                })
                .await;
            // Only a repair runs a period that another run may have done. These jobs read their windows, so they need it.
            if made.is_none() {
                self.repair(Some(instant(period.end_time))).await;
            }
        }
    }

    /// Plans the repair of all owed periods, or of one that may be in doubt, and sends the plan back.
    async fn repair(&mut self, doubted: Option<UnixMillis>) {
        let (parent, name) = self.name.split_once("/schedules/").expect("it is a resource name");
        let request = pb::RepairRequest {
            parent: parent.to_owned(),
            schedules: vec![name.to_owned()],
            from_time: timestamp(doubted.unwrap_or(UnixMillis(0))),
            to_time: doubted.and_then(|at| timestamp(at.next())),
            possibly_done: doubted.is_some(),
            reason: "simulated".to_owned(),
            ..Default::default()
        };
        let planned = self
            .ask(None, |client, _| {
                client.repair(pb::RepairRequest { validate_only: true, ..request.clone() })
            })
            .await;
        let Some(planned) = planned.filter(|it| it.has_work) else { return };
        self.intend(format!("repair: {}", planned.summary));
        self.record.lock().repaired.insert(self.name.clone());
        self.ask(Some("repair"), |client, request_id| {
            client.repair(pb::RepairRequest { request_id, plan: planned.plan.clone(), ..request.clone() })
        })
        .await;
    }

    /// Repeats a run in any state: mostly as the page does, which must refuse work that is or may be done.
    pub(super) async fn repeat(&mut self) {
        let runs = self.runs_in(&[]).await;
        let ended: Vec<_> =
            runs.iter().filter(|run| !matches!(run.state(), State::Due | State::Running)).collect();
        if ended.is_empty() {
            return;
        }
        let run = *self.chance.pick(&ended);
        let unless_served = !self.chance.one_in(6);
        let unless_unknown = self.chance.one_in(2);
        if !unless_served || (run.state() == State::Unknown && !unless_unknown) {
            self.page(|page| page.again.push(window_of(run)));
        }
        let (name, reason) = (run.name.clone(), "simulated".to_owned());
        let request =
            pb::RepeatRunRequest { name, reason, unless_served, unless_unknown, ..Default::default() };
        self.intend(format!("repeat {}, which is {:?}", run.name, run.state()));
        self.ask(
            Some(if unless_served { "repeat_unserved" } else { "repeat_named" }),
            |client, request_id| client.repeat_run(pb::RepeatRunRequest { request_id, ..request.clone() }),
        )
        .await;
    }

    /// Backfills some of the last seconds. They may lie before the creation.
    pub(super) async fn backfill(&mut self) {
        self.cancel_paused_backfill().await;
        let end = self.record.lock().true_now.minus(self.chance.millis(0..6_000));
        let (mode, longest_ms) =
            if self.chance.one_in(5) { (Mode::Reprocess, 3_000) } else { (Mode::Missing, 15_000) };
        let start = end.minus(self.chance.millis(1_000..longest_ms));
        self.create_backfill(Window::new(start, end), mode).await;
    }

    /// Backfills the periods whose nominal times lie in a window.
    async fn create_backfill(&mut self, range: Window, mode: Mode) {
        let is_missing = mode == Mode::Missing;
        if !is_missing {
            let start = UnixMillis(range.start.0 - PERIOD_MS_MAX);
            self.page(|page| page.again.push(Window::new(start, range.end)));
        }
        let backfill = pb::Backfill {
            start_time: timestamp(range.start.next()),
            end_time: timestamp(range.end.next()),
            mode: mode.into(),
            reason: "simulated".to_owned(),
            include_failed: is_missing && self.chance.one_in(2),
            include_partial: is_missing && self.chance.one_in(2),
            ..Default::default()
        };
        let request = pb::CreateBackfillRequest {
            parent: self.name.clone(),
            backfill: Some(backfill),
            ..Default::default()
        };
        self.intend(format!("backfill {} as {mode:?}", span(range)));
        self.ask(Some(if is_missing { "backfill_missing" } else { "reprocess" }), |client, request_id| {
            client.create_backfill(pb::CreateBackfillRequest { request_id, ..request.clone() })
        })
        .await;
    }

    /// Cancels the backfill that a restore has paused.
    pub(super) async fn cancel_paused_backfill(&mut self) {
        if self.record.lock().witness.restored_at.is_none() {
            return;
        }
        let request = pb::ListBackfillsRequest { parent: self.name.clone() };
        let listed =
            self.ask(None, |client, _| client.list_backfills(request.clone())).await.unwrap_or_default();
        for backfill in listed.backfills.into_iter().filter(|one| one.state() == pb::backfill::State::Paused)
        {
            let (name, reason) = (backfill.name, "restored".to_owned());
            let request = pb::ControlBackfillRequest { name, reason, ..Default::default() };
            self.ask(Some("cancel_backfill"), |client, request_id| {
                client.cancel_backfill(pb::ControlBackfillRequest { request_id, ..request.clone() })
            })
            .await;
        }
    }

    /// Dismisses one owed period.
    pub(super) async fn dismiss(&mut self) {
        let owed = self.owed().await;
        if !owed.is_empty() {
            let period = self.chance.pick(&owed);
            self.dismiss_window(Window::new(instant(period.start_time), instant(period.end_time))).await;
        }
    }

    /// Reprocesses or dismisses the time that is possibly done and may hold an owed period.
    pub(super) async fn clear_possibly_done(&mut self) {
        for window in self.possibly_done().await {
            match self.chance.within(0..4) {
                0 => self.create_backfill(window, Mode::Reprocess).await,
                1 => self.vouch(window).await,
                _ => self.dismiss_window(window).await,
            }
        }
    }

    /// Dismisses all such time. Without a restore, it is that of a slower timing which was taken back, and its windows are worked.
    pub(super) async fn dismiss_possibly_done(&mut self) {
        for window in self.possibly_done().await {
            self.dismiss_window(window).await;
        }
    }

    async fn possibly_done(&mut self) -> Vec<Window> {
        let request = pb::GetCoverageRequest { name: self.name.clone(), ..Default::default() };
        let coverage =
            self.ask(None, |client, _| client.get_coverage(request.clone())).await.unwrap_or_default();
        // Such time has no periods, so a resume owes it from the start of the pause on. An answer is about that whole period.
        let blurred = || coverage.periods.iter().filter(|one| one.state() == pb::period::State::Blurred);
        for before in blurred().filter(|one| !one.owing) {
            if blurred().any(|owed| owed.owing && owed.start_time == before.end_time) {
                let end = instant(before.end_time);
                self.excuses.add(Window::new(
                    instant(before.start_time).max(UnixMillis(end.0 - super::PERIOD_MS_MAX)),
                    end,
                ));
            }
        }
        let all =
            coverage.periods.iter().filter(|one| one.owing && one.state() == pb::period::State::Blurred);
        all.map(|period| Window::new(instant(period.start_time), instant(period.end_time))).collect()
    }

    /// Repairs the restored periods of a window that come after all work in the witness. That allows no second work.
    async fn vouch(&mut self, window: Window) {
        let touched_until = self.page(|page| {
            let attempts = page.attempts.values().filter(|attempt| attempt.has_worked || !attempt.is_over);
            attempts
                .map(|attempt| attempt.window)
                .filter(|it| !it.within(window).is_empty())
                .map(|it| it.end)
                .max()
        });
        let from = touched_until.unwrap_or(window.start);
        // After an edit or a trigger, the periods of the former cluster end at other times than the restored ones.
        let saved_at = self.record.lock().witness.saved_at;
        let was_moved = saved_at.is_none_or(|at| self.page(|page| page.moved_at) >= at);
        if from >= window.end || was_moved {
            return self.dismiss_window(window).await;
        }
        let (parent, schedule) = self.name.split_once("/schedules/").expect("it is the name of a schedule");
        let request = pb::RepairRequest {
            parent: parent.to_owned(),
            schedules: vec![schedule.to_owned()],
            from_time: timestamp(from.next()),
            to_time: timestamp(window.end.next()),
            restored: true,
            reason: "the witness has no such work".to_owned(),
            ..Default::default()
        };
        self.intend(format!("vouch for {}", span(Window::new(from, window.end))));
        self.ask(Some("vouch"), |client, request_id| {
            client.repair(pb::RepairRequest { request_id, ..request.clone() })
        })
        .await;
    }

    /// Settles UNKNOWN runs by the witness, once their code has ended.
    pub(super) async fn settle(&mut self) {
        for run in self.runs_in(&[State::Unknown]).await {
            let outcome = self.page(|page| {
                let attempts = || page.attempts.values().filter(|attempt| attempt.run == run.name);
                match attempts().next() {
                    None => Some(Outcome::DidNotRun),
                    Some(_) if attempts().any(|attempt| attempt.has_worked) => Some(Outcome::Succeeded),
                    Some(_) => attempts().all(|attempt| attempt.is_over).then_some(Outcome::Failed),
                }
            });
            let Some(outcome) = outcome else { continue };
            self.intend(format!("settle {} as {outcome:?}", run.name));
            let (name, reason) = (run.name, "the witness says so".to_owned());
            let request =
                pb::ResolveRunRequest { name, outcome: outcome.into(), reason, ..Default::default() };
            let deed = if outcome == Outcome::Succeeded { "settle_as_done" } else { "settle_as_not_done" };
            self.ask(Some(deed), |client, request_id| {
                client.resolve_run(pb::ResolveRunRequest { request_id, ..request.clone() })
            })
            .await;
        }
    }

    async fn dismiss_window(&mut self, window: Window) {
        let request = pb::DismissDebtRequest {
            name: self.name.clone(),
            from_time: timestamp(window.start.next()),
            to_time: timestamp(window.end.next()),
            reason: "simulated".to_owned(),
            ..Default::default()
        };
        self.intend(format!("dismiss {}", span(window)));
        self.excuses.add(window);
        self.ask(Some("dismiss"), |client, request_id| {
            client.dismiss_debt(pb::DismissDebtRequest { request_id, ..request.clone() })
        })
        .await;
    }

    async fn owed(&mut self) -> Vec<pb::Period> {
        let request = pb::ListOwedPeriodsRequest {
            parent: self.name.clone(),
            page_size: OWED_MAX,
            ..Default::default()
        };
        self.ask(None, |client, _| client.list_owed_periods(request.clone()))
            .await
            .unwrap_or_default()
            .periods
    }
}
