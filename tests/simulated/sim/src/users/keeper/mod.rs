//! The operator of one schedule. It edits, pauses, cancels and mends by the manual, and asks for the report.
//!
//! It notes its own words before it sends them: repetitions that it allows go to the witness (PERIOD-1), and time that
//! it does not want worked to its excuses (PERIOD-2). After the faults it applies remedies until the report is clean.

mod chain;
mod changes;
mod excuses;
mod items;
mod plan;
mod remedies;

use std::time::Duration;

use belfry_core::UnixMillis;
use belfry_core::coverage::Window;
use belfry_sdk::{Client, ClientError, Misfire, Schedule, pb};
use futures_util::future::BoxFuture;
use prost_types::Timestamp;

use self::excuses::Excuses;
use self::plan::{PERIOD_MS_MAX, Plan};
use super::is_undecided;
use super::request::Request;
use crate::chance::Chance;
use crate::invariants::period_2;
use crate::record::{Phase, Record};
use crate::witness::Page;

/// The number of these operators.
pub const KEEPERS: usize = 7;

/// Everything that these operators must have done in a set of seeds.
pub const DEEDS: [&str; 18] = [
    "edit",
    "hold",
    "lift",
    "make_up_pause",
    "cancel_own",
    "trigger_own",
    "own_values",
    "make_up",
    "repair",
    "repeat_unserved",
    "repeat_named",
    "backfill_missing",
    "reprocess",
    "dismiss",
    "settle_as_done",
    "settle_as_not_done",
    "clean_in_faults",
    "rows_dropped",
];

/// Longest time in which the remedies make a schedule clean after the faults. After a jump of the clock, a chain catches up for minutes.
pub const CLEAN_WITHIN: Duration = Duration::from_secs(180);

/// Time that an operator waits for retention before the last remedies. A leader prunes every 10 seconds.
const PRUNED_AFTER: Duration = Duration::from_secs(11);

/// The operator.
pub(super) struct Keeper {
    number: usize,
    chance: Chance,
    client: Client,
    record: Record,
    /// The number of its requests so far.
    asked: u64,
    /// The name of its schedule. Empty before the first one.
    name: String,
    plan: Plan,
    excuses: Excuses,
    /// The horizon before an edit of the timing that has no answer yet.
    editing_since: Option<UnixMillis>,
}

impl Keeper {
    pub(super) fn new(number: usize, chance: Chance, client: Client, record: Record) -> Self {
        let (plan, excuses) = (Plan::default(), Excuses::default());
        Self {
            number,
            chance,
            client,
            record,
            asked: 0,
            name: String::new(),
            plan,
            excuses,
            editing_since: None,
        }
    }

    /// Looks after the schedule until it is clean after the faults.
    pub(super) async fn keep(mut self) {
        // A request to the former cluster is given up: the restored one would take it for a new one.
        let restored = self.record.lock().restored.clone();
        if restored.run_until_cancelled(Box::pin(self.work())).await.is_none() {
            let saved_at = self.record.lock().witness.saved_at.expect("a restore has a snapshot");
            if !self.name.is_empty() {
                self.end_edit();
                self.excuses.restore(saved_at, self.horizon());
            }
            Box::pin(self.work()).await;
        }
        self.record.trace(format!("{} is clean", self.name));
        self.record.lock().users_done += 1;
    }

    async fn work(&mut self) {
        while self.record.lock().phase == Phase::Safety {
            let is_paused = self.look().await;
            Box::pin(self.do_something(is_paused)).await;
            tokio::time::sleep(self.chance.millis(20..700)).await;
        }
        self.look().await;
        if self.plan.keep_count > 0 && self.chance.one_in(3) {
            tokio::time::sleep(PRUNED_AFTER).await;
        }
        Box::pin(self.close(Self::clear_possibly_done)).await;
    }

    async fn do_something(&mut self, is_paused: bool) {
        if is_paused && self.chance.one_in(3) {
            return self.lift().await;
        }
        match self.chance.within(0..24) {
            0..=2 => self.edit().await,
            3 | 4 => self.hold().await,
            5 | 6 => self.cancel().await,
            7 | 8 => self.trigger().await,
            9..=11 => self.make_up().await,
            12..=14 => self.repeat().await,
            15 | 16 => self.backfill().await,
            17 => self.dismiss().await,
            18 => self.clear_possibly_done().await,
            19 | 20 => self.settle().await,
            // Under `latest`, a clean report says nothing of the time before the last success.
            _ if self.plan.owes == pb::Owes::Latest => {}
            _ => {
                let horizon = self.horizon();
                if self.report(horizon).await.1 {
                    self.record.count("clean_in_faults");
                }
            }
        }
    }

    /// Applies remedies until the report is clean for all the time of the faults.
    async fn close(&mut self, clear_possibly_done: impl AsyncFn(&mut Self)) {
        let (until, give_up_at) = {
            let record = self.record.lock();
            (self.plan.once_at.unwrap_or(record.latest_clock), record.now + CLEAN_WITHIN)
        };
        loop {
            if self.look().await {
                self.lift().await;
            }
            self.owe_each().await;
            let has_passed = self.record.lock().true_now.0 > until.0 + 1_000;
            let horizon = if self.plan.once_at.is_some() && has_passed { until } else { self.horizon() };
            let (report, is_judged) = self.report(horizon).await;
            if is_judged && horizon >= until {
                // A backfill that a restore has paused needs no attention once its time is settled.
                return self.cancel_paused_backfill().await;
            }
            if self.record.lock().now > give_up_at {
                let waiting = self
                    .runs(pb::ListRunsRequest {
                        states: vec![pb::run::State::Due.into(), pb::run::State::Running.into()],
                        page_size: 1000,
                        ..Default::default()
                    })
                    .await;
                return period_2::never_clean(&self.record, &report, waiting.last());
            }
            if report.discrepancy_count > 0 {
                self.settle().await;
                self.make_up().await;
                clear_possibly_done(self).await;
            }
            self.cancel_paused_backfill().await;
            tokio::time::sleep(self.chance.millis(200..900)).await;
        }
    }

    /// Reads the schedule, and returns true if it is paused. Creates one if there is none.
    async fn look(&mut self) -> bool {
        if !self.name.is_empty() {
            let (horizon, name) = (self.horizon(), self.name.clone());
            let read = self
                .ask(None, |client, _| client.get_schedule(pb::GetScheduleRequest { name: name.clone() }));
            // The read is refused if a restore has lost the schedule.
            if let Some(schedule) = read.await {
                self.note_creation(&schedule);
                let record = self.record.lock();
                match schedule.pause {
                    Some(_) => self.excuses.pause(),
                    None => self.excuses.no_pause(horizon, record.latest_clock, record.now),
                }
                return schedule.pause.is_some();
            }
        }
        while !self.create().await {}
        false
    }

    /// Creates a schedule with a new name. Returns false if that is refused: the instant of a one-off has passed.
    async fn create(&mut self) -> bool {
        self.plan = Plan::draw(self.number, self.record.lock().true_now, &mut self.chance);
        let id = format!("k{}-{}", self.number, self.asked);
        self.name = format!("namespaces/default/schedules/{id}");
        self.excuses = Excuses::default();
        let page = Page { after_loss: self.plan.after_loss(), ..Page::default() };
        self.record.lock().witness.pages.insert(self.name.clone(), page);
        self.record.trace(format!("{id} is {:?}", self.plan));
        if self.plan.freezes {
            let calendar = Request::put_calendar(id.clone(), Vec::new());
            self.ask(None, |client, id| calendar.clone().with_id(&id).send(client)).await;
        }
        let request = pb::CreateScheduleRequest {
            parent: "namespaces/default".to_owned(),
            schedule_id: id,
            schedule: Some(self.plan.schedule(&mut self.chance)),
            ..Default::default()
        };
        let created = self.ask(Some("create_own"), |client, request_id| {
            client.create_schedule(pb::CreateScheduleRequest { request_id, ..request.clone() })
        });
        match created.await {
            Some(schedule) => self.note_creation(&schedule),
            None if self.plan.once_at.is_some() => return false,
            None => self.record.violation("API-1", format!("the creation of {} was refused", self.name)),
        }
        true
    }

    fn note_creation(&self, schedule: &pb::Schedule) {
        let created_at = instant(schedule.create_time);
        let start = self.plan.once_at.map_or(created_at, |at| created_at.min(UnixMillis(at.0 - 1)));
        self.page(|page| page.created_at = start);
    }

    /// Asks for the usual report. If it is clean and has no open run, checks the time up to `horizon` and returns true.
    async fn report(&mut self, horizon: UnixMillis) -> (pb::ScheduleReport, bool) {
        let request = pb::ReportRunsRequest { parent: self.name.clone(), ..Default::default() };
        let answer =
            self.ask(None, |client, _| client.report_runs(request.clone())).await.unwrap_or_default();
        // An executor that was forgotten and has joined again has a report for each time.
        let Some(report) = answer.schedules.into_iter().next_back() else { return Default::default() };
        let is_open = |count: &pb::schedule_report::StateCount| {
            matches!(count.state(), pb::run::State::Due | pb::run::State::Running)
        };
        if report.discrepancy_count > 0 || report.open_count > 0 || report.beside.iter().any(is_open) {
            return (report, false);
        }
        // A run after the range of the report may hold time inside it.
        let later = self.runs(pb::ListRunsRequest { from_time: answer.to_time, ..Default::default() }).await;
        // The trigger of an unsent one-off has a window beyond its instant. That time is no period.
        let end = self.plan.once_at.map_or(horizon, |at| at.min(horizon));
        let range = Window::new(self.page(|page| page.created_at), end);
        let mut excused = self.excuses.all();
        excused.extend(later.iter().map(window_of).chain(self.plan.frozen(range)));
        period_2::clean(&self.record, &self.name, range, excused);
        (report, true)
    }

    /// Runs of the schedule, newest first.
    async fn runs(&mut self, request: pb::ListRunsRequest) -> Vec<pb::Run> {
        let request = pb::ListRunsRequest { parent: self.name.clone(), ..request };
        self.ask(None, |client, _| client.list_runs(request.clone())).await.unwrap_or_default().runs
    }

    /// The newest runs in some states. No state stands for all.
    async fn runs_in(&mut self, states: &[pb::run::State]) -> Vec<pb::Run> {
        let states = states.iter().map(|state| i32::from(*state)).collect();
        self.runs(pb::ListRunsRequest { states, page_size: 20, ..Default::default() }).await
    }

    /// Sends a request with one id until there is an answer, and counts the `deed`. `None` if it is refused.
    async fn ask<T>(
        &mut self,
        deed: Option<&'static str>,
        send: impl Fn(&Client, String) -> BoxFuture<'_, Result<T, ClientError>>,
    ) -> Option<T> {
        self.asked += 1;
        let id = format!("k{}-r{}", self.number, self.asked);
        loop {
            match send(&self.client, id.clone()).await {
                Ok(answer) => {
                    if let Some(deed) = deed {
                        self.record.trace(format!("{id} {deed} {}", self.name));
                        self.record.count(deed);
                    }
                    return Some(answer);
                }
                Err(error) if is_undecided(&error) && error.reason() != Some("TOO_MANY_WAITING") => {
                    tokio::time::sleep(self.chance.millis(50..600)).await
                }
                Err(error) => {
                    self.record.trace(format!(
                        "{id} {} {} refused: {error}",
                        deed.unwrap_or("read"),
                        self.name
                    ));
                    return None;
                }
            }
        }
    }

    /// Adds the details of the next request to the trace.
    fn intend(&self, what: impl AsRef<str>) {
        self.record.trace(format!("k{} will {}", self.number, what.as_ref()));
    }

    fn horizon(&self) -> UnixMillis {
        self.record.lock().witness.horizon(&self.name)
    }

    fn page<R>(&self, change: impl FnOnce(&mut Page) -> R) -> R {
        change(self.record.lock().witness.pages.get_mut(&self.name).expect("the page is made with the name"))
    }
}

/// Lets one run stand for the instants of an outage, also under `owes each`. For the workload whose catch-up has a small
/// budget (CATCH-1): a clock that jumps by minutes would leave more runs than it can start in [`CLEAN_WITHIN`].
fn merging(schedule: Schedule) -> Schedule {
    schedule.misfire(Misfire::Coalesce)
}

fn window_of(run: &pb::Run) -> Window {
    Window::new(instant(run.window_start_time.or(run.nominal_time)), instant(run.nominal_time))
}

pub(super) fn instant(time: Option<Timestamp>) -> UnixMillis {
    UnixMillis(time.map_or(0, |time| time.seconds * 1000 + i64::from(time.nanos) / 1_000_000))
}

fn timestamp(at: UnixMillis) -> Option<Timestamp> {
    let nanos = i32::try_from(at.0.rem_euclid(1000) * 1_000_000).expect("less than a second");
    Some(Timestamp { seconds: at.0.div_euclid(1000), nanos })
}
