//! The coverage of one schedule against a witness that knows which seconds were worked, in lives drawn by dice.
//!
//! - No second is worked twice unless a person says so, and one run at most holds it (COVER-1, COVER-3).
//! - Time that counts as done was worked, and worked time is never owed or excused.
//! - A second that is not worked is owed, unless a person has excused it.
//! - The remedies end clean.
//!
//! Some lives begin at feature level 6, and some are restored from a snapshot while the witness goes on.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use belfry_core::backfill::{BackfillMode, BackfillRequest, BackfillScope, LastInstants};
use belfry_core::command::{
    Action, Begin, BeginGroup, Command, Completion, Fire, FireGroup, Freeze, LeaseLoss, Outcome, Prune,
    ResumeMissed, Retime, Retryable, TriggerOverlap,
};
use belfry_core::coverage::{PeriodKind, Periods, STRETCHES_MAX, Window};
use belfry_core::definition::{Declaration, Definition, OverlapPolicy, Target, Timing, WindowPolicy};
use belfry_core::run::{AttemptResult, Reason, Report, Resolution, RunState};
use belfry_core::state::{Restoration, UNKNOWN_KEPT_MAX};
use belfry_core::{
    FEATURE_LEVEL, Feature, LogPosition, Revision, Run, RunId, Schedule, ScheduleId, ScheduleKey, State,
    UnixMillis,
};

const ID: ScheduleId = ScheduleId(1);
const CREATED: i64 = 12;

fn at(second: i64) -> UnixMillis {
    UnixMillis(second * 1000)
}

fn seconds(window: Window) -> impl Iterator<Item = i64> {
    (window.start.0.div_euclid(1000) + 1).max(1)..=window.end.0.div_euclid(1000)
}

fn key() -> ScheduleKey {
    ScheduleKey::new("default", "s")
}

/// The first instant after a second, of a timing that is declared as its period.
fn next(timing: &Timing, after: i64) -> i64 {
    let every: i64 = str::from_utf8(&timing.declared).unwrap().parse().unwrap();
    (after.div_euclid(every) + 1) * every
}

#[derive(Default)]
struct Life {
    state: State,
    dice: u64,
    now: i64,
    index: u64,
    told: Vec<String>,
    /// The number of times that each second was worked, and the further times that a person has allowed.
    worked: BTreeMap<i64, u32>,
    allowed: BTreeMap<i64, u32>,
    excused: BTreeSet<i64>,
    /// UNKNOWN runs that did their work.
    did_work: BTreeSet<RunId>,
    snapshot: Option<State>,
    /// The starts of the windows that runs were offered with.
    offered: BTreeMap<RunId, UnixMillis>,
}

impl Life {
    fn new(seed: u64, level: u32) -> Self {
        let mut life = Self { dice: seed, now: CREATED, excused: (0..=CREATED).collect(), ..Self::default() };
        life.apply(Action::RaiseFeatureLevel(level));
        let definition = life.definition();
        life.create(definition);
        life
    }

    fn create(&mut self, definition: Arc<Definition>) {
        let (next_fire_at, calendars) = (Some(at(next(&definition.timing, self.now))), Revision::default());
        self.apply(Action::CreateSchedule {
            key: key(),
            uid: "u".into(),
            definition,
            previous: None,
            next_fire_at,
            calendars,
            pause: None,
        });
    }

    fn roll(&mut self, sides: usize) -> usize {
        self.dice = self.dice.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.dice >> 33) as usize % sides
    }

    fn pick<T: Clone>(&mut self, among: &[T]) -> Option<T> {
        (!among.is_empty()).then(|| among[self.roll(among.len())].clone())
    }

    fn definition(&mut self) -> Arc<Definition> {
        let target = Target { handler: "h".into(), payload: Default::default() };
        let mut definition =
            Definition::new(Declaration::default(), Timing::of((1 + self.roll(3)).to_string()), target);
        let overlaps =
            [OverlapPolicy::HoldOne, OverlapPolicy::Skip, OverlapPolicy::BufferAll { waiting_max: 2 }];
        definition.policies.overlap = overlaps[self.roll(3)];
        definition.policies.window = [WindowPolicy::SinceInstant, WindowPolicy::SinceSuccess][self.roll(2)];
        definition.policies.start_deadline = (self.roll(3) == 0).then_some(Duration::from_secs(2));
        Arc::new(definition)
    }

    fn schedule(&self) -> &Schedule {
        self.state.schedule(ID).unwrap()
    }

    fn periods(&self) -> Periods {
        self.state.periods(ID)
    }

    fn apply(&mut self, action: Action) -> Option<Outcome> {
        self.index += 1;
        self.told.push(format!("{} {action:?}", self.now).chars().take(230).collect());
        let command = Command { now: at(self.now), request: None, note: None, action };
        let outcome = self.state.apply(LogPosition { term: 1, index: self.index }, command).outcome.ok();
        for run in self.state.ready().iter().filter_map(|id| self.state.run(id)) {
            let start = self.state.window_start_of(run);
            let offered = self.offered.insert(run.id, start);
            assert!(
                !self.state.has(Feature::Coverage) || offered.is_none_or(|offered| offered <= start),
                "WINDOW-3: {}\n{}",
                self.told.join("\n"),
                brief(run)
            );
        }
        outcome
    }

    fn some_run(&mut self, fits: impl Fn(&Run) -> bool) -> Option<Run> {
        let runs: Vec<_> = self.state.rows(ID).filter(|run| fits(run)).cloned().collect();
        self.pick(&runs)
    }

    fn step(&mut self) {
        let (actor, reason) = (arcstr::literal!("ops"), arcstr::literal!("why"));
        match self.roll(30) {
            0..=6 => self.pass(),
            7..=10 => self.begin(),
            11..=15 => {
                let result = [0, 0, 0, 1, 1, 2, 3, 4][self.roll(8)];
                self.end(result);
            }
            16 => {
                let definition = self.definition();
                let retime = Retime::From(Some(at(next(&definition.timing, self.now))));
                let calendars = Revision::default();
                self.apply(Action::UpdateSchedule {
                    key: key(),
                    expected: None,
                    definition,
                    retime,
                    calendars,
                    slip: None,
                });
            }
            17 if self.schedule().pause.is_none() => {
                let (reason, actor) = ("why".into(), "ops".into());
                self.apply(Action::PauseSchedule {
                    key: key(),
                    expected: None,
                    reason,
                    actor,
                    until: None,
                    kind: None,
                });
            }
            17 | 18 => {
                let all = ResumeMissed::FireAll { from_at: at(0), expected: 3 };
                let missed = [ResumeMissed::Skip, ResumeMissed::Coalesce, all][self.roll(3)];
                self.apply(Action::ResumeSchedule {
                    since: None,
                    key: key(),
                    expected: None,
                    reason: None,
                    missed,
                    actor,
                });
            }
            19 => {
                self.pass();
                self.apply(Action::TriggerSchedule {
                    ignores_freeze: false,
                    is_extra: false,
                    params: Default::default(),
                    key: key(),
                    actor,
                    overlap: TriggerOverlap::Wait,
                });
            }
            20 => {
                if let Some(run) = self.some_run(|run| matches!(run.state, RunState::Due { .. })) {
                    if !run.is_remedy() {
                        self.excused.extend(seconds(run.window()));
                    }
                    self.apply(Action::CancelRun { run: run.id, actor, reason });
                }
            }
            21 => self.settle(),
            22 | 23 => {
                if let Some(run) =
                    self.some_run(|run| run.state.ended_at().is_some() && !run.state.is_unknown())
                {
                    self.apply(Action::RepeatRun { run: run.id, actor, reason, unless_done: true });
                }
            }
            24 => self.backfill(),
            25 | 26 => self.advance(),
            27 => {
                let runs =
                    self.state.rows(ID).filter(|run| !self.state.awaits_verdict(run)).map(|run| run.id);
                let runs: Vec<_> = runs.collect();
                // Retention takes the oldest rows, and spares the last success and the last failure.
                let counters = &self.schedule().counters;
                let spared = [counters.last_success.get(), counters.last_failure.get()];
                let count = self.roll(runs.len() + 1);
                let runs = runs
                    .into_iter()
                    .take(count)
                    .filter(|id| !spared.iter().flatten().any(|last| last.0 == *id));
                self.apply(Action::Prune(Prune { runs: runs.collect(), ..Prune::default() }));
            }
            28 if self.state.has(Feature::Coverage) => {
                let from = self.now - self.roll(12) as i64;
                self.dismiss(Window::new(at(from), at(from + 2)));
            }
            _ => self.restore(),
        }
    }

    /// Lets a second pass.
    fn pass(&mut self) {
        self.now += 1;
        self.fire();
        let late = self.state.start_deadlines().map(|(_, id)| id).collect();
        self.apply(Action::ExpireStarts(late));
    }

    fn fire(&mut self) {
        while let Some(nominal_at) = self.schedule().next_fire_at.filter(|next| *next <= at(self.now)) {
            let freeze = if self.roll(12) == 0 { Freeze::Frozen } else { Freeze::Open };
            let schedule = self.schedule();
            let next = at(next(&schedule.definition.timing, nominal_at.0 / 1000));
            let fires = vec![Fire { freeze, ..Fire::new(ID, schedule.generation, Some(next)) }];
            if freeze == Freeze::Frozen || schedule.pause.is_some() {
                self.excused.extend(seconds(Window::new(schedule.handed_until, nominal_at)));
            }
            self.apply(Action::Fire(vec![FireGroup { nominal_at, fires }]));
        }
    }

    fn begin(&mut self) {
        let ready: Vec<_> = self.state.ready().iter().collect();
        let Some(run) = self.pick(&ready) else { return };
        let begins = vec![Begin { run, attempt: self.state.run(run).unwrap().attempt.next() }];
        self.apply(Action::Begin(vec![BeginGroup {
            executor: "e".into(),
            executor_name: "e".into(),
            begins,
        }]));
        // Below feature level 11, since-success does the work of an UNKNOWN run again.
        let begun = self.state.run(run).unwrap();
        if begun.is_remedy() || self.state.has(Feature::Periods) {
            return;
        }
        for lost in self.did_work.iter().filter_map(|id| self.state.run(*id)) {
            seconds(lost.window().within(begun.window()))
                .for_each(|it| *self.allowed.entry(it).or_default() += 1);
        }
    }

    /// Ends a running run: 0 succeeds, 1 fails, 2 is handed back, 3 is lost after its work, and 4 before it.
    fn end(&mut self, how: usize) {
        let Some(run) = self.some_run(|run| matches!(run.state, RunState::Running(_))) else { return };
        if how == 0 || how == 3 {
            seconds(run.window()).for_each(|second| *self.worked.entry(second).or_default() += 1);
            self.did_work.extend((how == 3).then_some(run.id));
        }
        let (token, run) = (run.state.lease().unwrap().token, run.id);
        let results = [AttemptResult::Succeeded, AttemptResult::Failed, AttemptResult::NotStarted];
        self.apply(match results.get(how) {
            Some(result) => Action::Complete(vec![completion(run, token, *result)]),
            None => Action::ExpireLeases(vec![LeaseLoss { run, token, reason: Reason::LeaseLost }]),
        });
    }

    fn settle(&mut self) {
        let Some(run) = self.some_run(|run| run.state.is_unknown()) else { return };
        let undone = [Resolution::Failed, Resolution::DidNotRun][self.roll(2)];
        let resolution = if self.did_work.remove(&run.id) { Resolution::Succeeded } else { undone };
        self.apply(Action::ResolveRun {
            run: run.id,
            resolution,
            actor: "ops".into(),
            reason: "seen".into(),
        });
    }

    fn backfill(&mut self) {
        let is_new = self.state.has(Feature::Coverage);
        let scope = BackfillScope {
            failed: is_new && self.roll(2) == 0,
            partial: is_new && self.roll(2) == 0,
            owed_only: false,
        };
        let (from_at, until_at) = (at(4 + self.roll(self.now as usize - 4) as i64), at(self.now));
        let (mode, actor, reason) = (BackfillMode::Missing, "ops".into(), "why".into());
        let request = BackfillRequest { from_at, until_at, mode, scope, expected: 1, actor, reason };
        self.apply(Action::CreateBackfill { key: key(), request });
    }

    fn advance(&mut self) {
        let Some(backfill) = self.state.advancing().next().cloned() else { return };
        let timing = backfill.timing.unwrap_or_else(|| self.schedule().definition.timing.clone());
        let first = next(&timing, backfill.cursor.0.div_euclid(1000));
        let step = next(&timing, first) - first;
        let instants: Vec<_> =
            (0..3).map(|n| at(first + n * step)).filter(|it| *it < backfill.until_at).collect();
        let last = if instants.len() < 3 { LastInstants::Yes } else { LastInstants::No };
        self.apply(Action::AdvanceBackfill {
            backfill: backfill.id,
            previous: Some(at(first - step)),
            instants,
            last,
        });
    }

    fn dismiss(&mut self, within: Window) {
        let periods = self.periods();
        let owed = periods.ending_in(within).filter(|span| span.kind.is_owed());
        // A restored period goes whole, as any other does.
        let coverage = self.state.schedule(ID).unwrap().coverage();
        let restored = coverage.into_iter().flat_map(|it| it.restored_in(within));
        let reruns =
            self.state.active_runs(ID).filter(|run| run.is_second_try() && within.has(run.nominal_at));
        let given_up = owed.chain(restored).map(|span| span.window()).chain(reruns.map(Run::window));
        let given_up: Vec<_> = given_up.flat_map(seconds).collect();
        if self
            .apply(Action::Dismiss { key: key(), within, actor: "ops".into(), reason: "why".into() })
            .is_some()
        {
            self.excused.extend(given_up);
        }
    }

    /// Takes a snapshot while nothing runs, or goes back to it.
    fn restore(&mut self) {
        let is_quiet = self.state.open_runs(ID).next().is_none() && self.state.unknown().is_empty();
        let Some(snapshot) = self.snapshot.take() else {
            self.snapshot = (is_quiet && self.state.has(Feature::Coverage)).then(|| self.state.clone());
            return;
        };
        // The restored cluster cannot know of an edit, or of a backfill of history, since the snapshot.
        let before = snapshot.periods(ID).parts(Window::ALL, |kind| kind == PeriodKind::Before);
        let has_history =
            before.into_iter().flat_map(seconds).any(|second| self.worked.contains_key(&second));
        let is_aligned = snapshot.schedule(ID).unwrap().definition.timing.declared == "1";
        if has_history || !is_aligned {
            return;
        }
        self.told.push("restore".into());
        (self.state, self.did_work) = (snapshot, BTreeSet::new());
        let (now, at) = (at(self.now), LogPosition { term: 2, index: self.index });
        let former_cluster = "former".into();
        self.state.begin_anew(&Restoration { is_paused: false, former_cluster, drop_tokens: false, at, now });
        self.fire();
    }

    /// Raises the level. The faults of the lower one, and its runs under way, are forgiven.
    fn upgrade(&mut self, level: u32) {
        let active = self.state.active_runs(ID).flat_map(|run| seconds(run.window()));
        let unknown = self.state.unknown_runs(ID).flat_map(|run| seconds(run.window()));
        let worked = self.worked.iter().flat_map(|(second, count)| (1..*count).map(|_| *second));
        // The first window of a backfill reaches back before its range. Without its row, that start is not known.
        let heads = self.state.backfills_of(ID).map(|backfill| backfill.from_at);
        let heads = heads.flat_map(|from| seconds(Window::new(UnixMillis(from.0 - 3000), from)));
        let worked = worked.chain(heads);
        // since-success was going to cover this time, whatever a remedy has done in it.
        let uncovered = self.schedule().rare().covered_until.map(|since| Window::new(since, at(self.now)));
        for second in active
            .chain(unknown)
            .chain(worked)
            .chain(uncovered.into_iter().flat_map(seconds))
            .collect::<Vec<_>>()
        {
            *self.allowed.entry(second).or_default() += 1;
            self.excused.insert(second);
        }
        self.offered.retain(|id, _| self.state.ready().contains(id));
        self.apply(Action::RaiseFeatureLevel(level));
        let before = self.periods();
        let excused = before.parts(Window::ALL, |kind| kind.is_excused() || kind == PeriodKind::PossiblyDone);
        let widened = self.state.active_runs(ID).map(Run::window);
        self.excused.extend(excused.into_iter().chain(widened).flat_map(seconds));
    }

    fn check(&self, seed: u64, is_upgraded: bool) {
        let periods = self.periods();
        let mut held = BTreeSet::new();
        let mut all_held = self.state.active_runs(ID).flat_map(|run| seconds(run.window()));
        let mut broken =
            all_held.find(|second| !held.insert(*second) && !is_upgraded).map(|it| (it, "two runs hold it"));
        for second in seconds(Window::new(at(0), periods.handed_until())) {
            let kind = periods.state_at(at(second)).unwrap();
            let (worked, allowed) =
                (self.worked.get(&second).copied().unwrap_or(0), self.allowed.get(&second));
            let is_silent = kind.is_excused() || kind == PeriodKind::PossiblyDone;
            let fault = match worked {
                _ if worked > 1 + allowed.unwrap_or(&0) => "it is worked twice",
                0 if kind == PeriodKind::Done => "it counts as done, but was not worked",
                0 if is_silent && !self.excused.contains(&second) => "it is lost while clean",
                1.. if allowed.is_none() && (kind.is_failed_or_missed() || kind.is_excused()) => {
                    "it is worked and missing"
                }
                _ => continue,
            };
            broken = broken.or(Some((second, fault)));
        }
        let violations = self.state.violations();
        let story =
            || format!("{}\n{:#?}", self.told.join("\n"), self.state.rows(ID).map(brief).collect::<Vec<_>>());
        assert!(
            broken.is_none() && violations.is_empty(),
            "{}\nseed {seed}: {broken:?} {violations:?} {periods:?}",
            story()
        );
    }

    /// Settles, makes up and dismisses as the manual says.
    fn clean_up(&mut self) {
        let missed = ResumeMissed::Skip;
        self.apply(Action::ResumeSchedule {
            since: None,
            key: key(),
            expected: None,
            reason: None,
            missed,
            actor: "ops".into(),
        });
        for _ in 0..500 {
            self.apply(Action::ExpireStarts(self.state.start_deadlines().map(|(_, id)| id).collect()));
            self.settle();
            self.begin();
            self.end(0);
            self.advance();
            let owed = self.periods().spans(Window::ALL).find(|span| span.kind.is_failed_or_missed());
            if let Some(owed) = owed {
                self.apply(Action::MakeUp {
                    key: key(),
                    nominal_at: owed.first,
                    actor: "ops".into(),
                    reason: "why".into(),
                });
            }
            let is_busy = self.state.active_counts(ID) != (0, 0) || !self.state.unknown().is_empty();
            if !is_busy && owed.is_none() {
                break;
            }
        }
        self.dismiss(Window::ALL);
        let left = (self.periods().owed().all, self.state.active_runs(ID).map(brief).collect::<Vec<_>>());
        assert_eq!(left, (None, vec![]));
    }
}

fn completion(run: RunId, token: belfry_core::FencingToken, result: AttemptResult) -> Completion {
    let (ended_ago, retryable, report) = (Duration::ZERO, Retryable::Perhaps, Report::default());
    Completion { run, token, result, ended_ago, retryable, report }
}

fn brief(run: &Run) -> String {
    let (start, end) = (run.window_start_at.0, run.nominal_at.0);
    format!("#{} {:?} {start}..{end} {} {:?}", run.id, run.trigger, run.state.name(), run.reason())
}

/// Number of lives of each kind. `LIVES=100000` looks further.
fn lives() -> u64 {
    option_env!("LIVES").map_or(1500, |lives| lives.parse().unwrap())
}

/// The level that a life reaches. Two of three have the newest one, and the others a former one with coverage.
fn level_of(seed: u64) -> u32 {
    let first = Feature::Coverage.level();
    if seed.is_multiple_of(3) { first + (seed / 3) as u32 % (FEATURE_LEVEL - first) } else { FEATURE_LEVEL }
}

#[test]
fn no_second_is_worked_twice_or_lost_while_the_coverage_is_clean() {
    for seed in 0..lives() {
        let mut life = Life::new(seed, level_of(seed));
        for _ in 0..90 {
            life.step();
            life.check(seed, false);
        }
        life.clean_up();
        life.check(seed, false);
    }
}

#[test]
fn first_1_the_first_coverage_raises_no_false_alarm_and_doubles_nothing() {
    for seed in 0..lives() {
        let mut life = Life::new(seed, 6);
        for _ in 0..life.roll(70) {
            life.step();
        }
        life.upgrade(level_of(seed));
        for _ in 0..30 {
            life.check(seed, true);
            life.step();
        }
        life.clean_up();
        life.check(seed, true);
    }
}

/// A schedule of every second, whose runs end as [`Life::end`] says.
fn every_second(runs: usize, how: impl Fn(usize) -> usize) -> Life {
    let mut life = Life { now: CREATED, excused: (0..=CREATED).collect(), ..Life::default() };
    life.apply(Action::RaiseFeatureLevel(FEATURE_LEVEL));
    let target = Target { handler: "h".into(), payload: Default::default() };
    life.create(Arc::new(Definition::new(Declaration::default(), Timing::of("1"), target)));
    for count in 0..runs {
        life.now += 1;
        let fires = vec![Fire::new(ID, life.schedule().generation, Some(at(life.now + 1)))];
        life.apply(Action::Fire(vec![FireGroup { nominal_at: at(life.now), fires }]));
        life.begin();
        life.end(how(count));
        let runs = life.state.rows(ID).map(|run| run.id).collect();
        life.apply(Action::Prune(Prune { runs, ..Prune::default() }));
    }
    life.check(0, false);
    life
}

#[test]
fn cover_4_the_coverage_is_bounded() {
    let stored = |life: &Life| life.schedule().coverage().map(|coverage| coverage.stretches.len());
    assert_eq!(stored(&every_second(50, |_| 0)), None, "a healthy schedule stores nothing");
    assert_eq!(stored(&every_second(50, |_| 1)), Some(1), "steady failure is one stretch");
    let flapping = every_second(3000, |count| count % 2);
    assert_eq!(stored(&flapping), Some(STRETCHES_MAX));
    assert_eq!(flapping.periods().state_at(at(CREATED + 3)), Some(PeriodKind::PossiblyDoneAndOwed));
    assert_eq!(flapping.periods().owed().all.unwrap().count, STRETCHES_MAX as u64);
}

#[test]
fn unknown_rows_stay_up_to_a_limit_and_leave_time_possibly_done_and_owed() {
    let life = every_second(UNKNOWN_KEPT_MAX + 2, |_| 4);
    assert_eq!(life.state.unknown().len(), UNKNOWN_KEPT_MAX);
    let kinds = [2, 3].map(|second| life.periods().state_at(at(CREATED + second)));
    assert_eq!(kinds, [Some(PeriodKind::PossiblyDoneAndOwed), Some(PeriodKind::Unknown)]);
}
