//! A service whose executors declare its schedules. It is rolled out and back, and some releases crash. A person only answers the doubts of OWNER-9.
//!
//! - Checks RUNNING-2: no switch replaces a set whose executor has been connected all the time.
//! - Checks RUNNING-4, OWNER-7 and OWNER-8: a web role and another service have the handler `tick`, too. They neither stop the
//!   workers' schedules nor get their runs.
//! - Checks OWNER-5 and OWNER-6: in the end the last release is in force, and each period is worked by one run, or reported.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use belfry_core::coverage::Window;
use belfry_core::{ScheduleKey, State, UnixMillis};
use belfry_sdk::executor::{Event, Executor, Observer, Outcome, RunContext};
use belfry_sdk::{Client, Misfire, OnUnknown, Overlap, Owes, Schedule, pb};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::keeper::instant;
use crate::chance::Chance;
use crate::invariants::{period_2, span};
use crate::net;
use crate::node::api;
use crate::record::{Phase, Record};

/// The `dispatch.roll_back_after` of the nodes.
pub const ROLL_BACK_AFTER: Duration = Duration::from_secs(2);

/// Everything that the service must have seen in a set of seeds.
pub const DEEDS: [&str; 6] =
    ["web_role", "other_service", "rollout", "crash_loop", "set_switched", "service_worked_once"];

/// Releases. The odd ones have `extra`, and from 2 on `pay` is called `payments` and has another timing.
const RELEASES: u64 = 6;

/// The release whose `tick` fails in every process, so that its retries need the roll-back.
const BAD: u64 = 4;

/// Time in which a process is surely known to the leader, and in which it notices that it has lost that one.
const DOUBT: Duration = Duration::from_secs(6);

/// Longest time in which the last release comes into force and catches up after the faults.
const SETTLED_WITHIN: Duration = Duration::from_secs(120);

fn every(seconds: u32, name: &str, release: u64) -> Schedule {
    let second = Duration::from_secs(1);
    let schedule = Schedule::every(second * seconds).handler(name, &release).pool("shop").owes(Owes::Each);
    schedule
        .retries(99)
        .retry_backoff(second / 5)
        .retry_max_backoff(second)
        .lease(second * 5)
        .on_unknown(OnUnknown::Retry)
}

fn schedules(release: u64) -> Vec<Schedule> {
    let every = |seconds, name| every(seconds, name, release);
    let pay = if release < 2 { every(2, "pay") } else { every(3, "payments").formerly("pay") };
    // Under `each`, a roll-back to the faster timing would need a person (SLIP-1).
    let pay = pay.owes(Owes::Latest).overlap(Overlap::BufferAll).misfire(Misfire::FireAll);
    [every(1, "tick"), pay].into_iter().chain((release % 2 == 1).then(|| every(1, "extra"))).collect()
}

/// The work of all processes: the first name of the schedule, the run, and its window.
type Works = Arc<Mutex<Vec<(&'static str, String, Window)>>>;

struct Process {
    release: u64,
    task: JoinHandle<()>,
    terminate: CancellationToken,
    link: Arc<Link>,
}

/// The time since which a process is connected.
#[derive(Debug, Default)]
struct Link(Mutex<Option<Instant>>);

impl Observer for Link {
    fn observe(&self, event: Event<'_>) {
        match event {
            Event::Connected => *lock(&self.0) = Some(Instant::now()),
            Event::Disconnected | Event::Draining => *lock(&self.0) = None,
            _of_a_run => {}
        }
    }
}

struct Service {
    chance: Chance,
    nodes: u64,
    record: Record,
    processes: Vec<Process>,
    /// The only process of the web role, once it has started.
    web: Option<JoinHandle<()>>,
    works: Works,
    /// The runs of `tick` that other processes have got, with the rule that each breaks.
    strays: Arc<Mutex<Vec<(&'static str, String)>>>,
    /// `tick` was once retired. Its open runs may then finish in any process of the owner.
    was_retired: bool,
    /// The release in force at the last look.
    in_force: Option<u64>,
    /// The switches that are not judged yet: the replaced release, and the time.
    switches: Vec<(u64, Instant)>,
}

/// Deploys until all faults have ended, and judges the work.
pub(super) async fn deploy(chance: Chance, nodes: u64, client: Client, record: Record) {
    let (processes, works, strays, switches) = Default::default();
    let mut service = Service {
        chance,
        nodes,
        record,
        processes,
        web: None,
        works,
        strays,
        was_retired: false,
        in_force: None,
        switches,
    };
    // Only the release with `formerly` tells that `pay` and `payments` are one schedule, and only once `pay` exists.
    service.roll_out(0).await;
    while service.in_force.is_none() {
        service.watch(Duration::from_millis(100)).await;
    }
    if service.chance.one_in(2) {
        service.record.count("other_service");
        drop(service.start_beside("store", "stock", "OWNER-7"));
    }
    let has_web = service.chance.one_in(2);
    while service.record.lock().phase == Phase::Safety {
        if has_web && service.chance.one_in(3) {
            service.restart_web();
        }
        let release = service.chance.within(0..RELEASES);
        // The web role takes the place of one release. Otherwise no kept set might have `pay`, and release 1 would be refused.
        let release = if has_web && release == 2 { 0 } else { release };
        match service.chance.within(0..5) {
            0 => service.crash_loop(release).await,
            1 => service.restart_one(),
            _ => service.roll_out(release).await,
        }
        let rest = service.chance.millis(500..4_000);
        service.watch(rest).await;
    }
    // The last release has all schedules, so no run stays without a handler.
    let last = service.chance.within(0..RELEASES / 2) * 2 + 1;
    service.roll_out(last).await;
    let (until, give_up_at) = (service.record.lock().latest_clock, Instant::now() + SETTLED_WITHIN);
    while let Some(open) = service.unsettled(last, until, &client).await {
        if Instant::now() > give_up_at {
            return service.record.violation("OWNER-6", open);
        }
        service.repair_gaps(&client).await;
        service.watch(Duration::from_secs(1)).await;
    }
    service.check_once();
    service.record.lock().users_done += 1;
    // Its processes go on, so that no run stays open.
    std::future::pending().await
}

impl Service {
    fn start(&mut self, release: u64) {
        let (terminate, link) = (CancellationToken::new(), Arc::new(Link::default()));
        let mut executor =
            Executor::builder().endpoints((1..=self.nodes).map(api)).pool("shop").namespace("shop");
        let pay = if release < 2 { "pay" } else { "payments" };
        let handlers = [("tick", "tick"), (pay, "pay"), ("extra", "extra")];
        for (handler, first_name) in handlers.into_iter().take(2 + usize::from(release % 2 == 1)) {
            let (works, record) = (self.works.clone(), self.record.clone());
            executor = executor
                .handler(handler, move |run| std::future::ready(work(first_name, &run, &works, &record)));
        }
        let executor =
            executor.slots(8).display_name(format!("release {release}")).grace(Duration::from_secs(1));
        let executor =
            executor.dialer(net::sdk_dialer()).observer(link.clone()).declare("shop", schedules(release));
        let (executor, record) = (executor.build().expect("its settings are valid"), self.record.clone());
        let shutdown = terminate.clone().cancelled_owned();
        let task = tokio::spawn(async move {
            if let Err(error) = executor.run(shutdown).await {
                record.violation("RUNNING-1", format!("a process of release {release} has ended: {error}"));
            }
        });
        self.record.trace(format!("a process of release {release} starts"));
        self.processes.push(Process { release, task, terminate, link });
    }

    /// Starts a process that declares one schedule of its own. A run of the workers' `tick` in it breaks `rule`.
    fn start_beside(&self, owner: &str, name: &'static str, rule: &'static str) -> JoinHandle<()> {
        let (works, record, strays) = (self.works.clone(), self.record.clone(), self.strays.clone());
        let executor =
            Executor::builder().endpoints((1..=self.nodes).map(api)).pool("shop").namespace("shop");
        let executor = executor
            .handler(name, move |run| std::future::ready(work(name, &run, &works, &record)))
            .handler("tick", move |run: RunContext| {
                lock(&strays).push((rule, format!("the process with {name} has got {}", run.run)));
                std::future::ready(Outcome::failed("the job is off here"))
            });
        let executor = executor.slots(8).dialer(net::sdk_dialer()).declare(owner, [every(5, name, 0)]);
        let (executor, record) = (executor.build().expect("its settings are valid"), self.record.clone());
        record.trace(format!("the process with {name} starts"));
        tokio::spawn(async move {
            // A leader that sees no worker takes the first web process for their renamed release. A later start succeeds.
            if let Err(error) = executor.run(std::future::pending()).await
                && !error.to_string().contains("goes with its handler")
            {
                record.violation("RUNNING-4", format!("the process with {name} has ended: {error}"));
            }
        })
    }

    fn restart_web(&mut self) {
        self.record.count("web_role");
        if let Some(former) = self.web.replace(self.start_beside("shop", "warm", "OWNER-8")) {
            former.abort();
        }
    }

    fn stop(&mut self, place: usize, is_killed: bool) {
        let process = self.processes.remove(place);
        self.record.trace(format!("a process of release {} ends", process.release));
        if is_killed { process.task.abort() } else { process.terminate.cancel() }
    }

    /// Replaces the processes one by one. A release that has run before makes it a roll-back.
    async fn roll_out(&mut self, release: u64) {
        self.record.count("rollout");
        let mut old = self.processes.len();
        for started in 0..old.max(2) {
            if started < 2 {
                self.start(release);
            }
            let overlap = self.chance.millis(0..800);
            self.watch(overlap).await;
            if old > 0 {
                old -= 1;
                let is_killed = self.chance.one_in(4);
                self.stop(0, is_killed);
            }
        }
    }

    async fn crash_loop(&mut self, release: u64) {
        self.record.count("crash_loop");
        for _start in 0..self.chance.within(1..6) {
            self.start(release);
            let (lives, rests) = (self.chance.millis(0..250), self.chance.millis(300..600));
            self.watch(lives).await;
            self.stop(self.processes.len() - 1, true);
            self.watch(rests).await;
        }
    }

    fn restart_one(&mut self) {
        if let Some(release) = self.processes.first().map(|process| process.release) {
            self.stop(0, true);
            self.start(release);
        }
    }

    /// Lets time pass, and judges the switches.
    async fn watch(&mut self, time: Duration) {
        let until = Instant::now() + time;
        while Instant::now() < until {
            sleep(Duration::from_millis(50).min(until - Instant::now())).await;
            let Some(in_force) = self.read_in_force() else { continue };
            self.was_retired |= in_force.is_none();
            for (rule, text) in lock(&self.strays).drain(..) {
                if rule != "OWNER-8" || !self.was_retired {
                    self.record.violation(rule, text);
                }
            }
            let Some((release, is_switched)) = in_force else { continue };
            if let Some(former) = self.in_force.replace(release).filter(|former| *former != release) {
                self.record.trace(format!("release {release} is in force"));
                if is_switched {
                    self.record.count("set_switched");
                    self.switches.push((former, Instant::now()));
                }
            }
            for (former, at) in self.switches.extract_if(.., |(_, at)| at.elapsed() >= DOUBT) {
                let was_connected = |it: &Process| lock(&it.link.0).is_some_and(|since| since + DOUBT <= at);
                if self.processes.iter().any(|it| it.release == former && was_connected(it)) {
                    self.record.violation(
                        "RUNNING-2",
                        format!("release {former} was replaced, and had an executor"),
                    );
                }
            }
        }
    }

    fn read_newest<T>(&self, read: impl FnOnce(&State) -> Option<T>) -> Option<T> {
        let record = self.record.lock();
        record.replicas.values().find(|it| it.read_at(|at, _| at.index == record.newest_index))?.read(read)
    }

    /// Runs the periods that were left out while a role was away. No work has moved elsewhere.
    async fn repair_gaps(&self, client: &Client) {
        let with_gaps = self.read_newest(|state| {
            let owned = state.owned_by(&ScheduleKey::new("shop", "shop"));
            let doubted = owned.filter(|it| it.doubted_gaps().next().is_some());
            Some(doubted.map(|it| it.key.name.to_string()).collect::<Vec<_>>())
        });
        let Some(schedules) = with_gaps.filter(|names| !names.is_empty()) else { return };
        let request = pb::RepairRequest {
            parent: "namespaces/shop".to_owned(),
            schedules,
            possibly_done: true,
            reason: "the role was down".to_owned(),
            ..Default::default()
        };
        if client.repair(request).await.is_ok_and(|it| it.has_work) {
            self.record.count("gap_repaired");
        }
    }

    /// The release in force by the newest state, and whether a switch has put it there. It has none while `tick` is retired.
    fn read_in_force(&self) -> Option<Option<(u64, bool)>> {
        self.read_newest(|state| {
            let owner = state.owner(&ScheduleKey::new("shop", "shop"))?;
            let is_switched = owner.standing.switched_from.is_some();
            Some(owner.member("tick").map(|it| (release_in(&it.definition.target.payload), is_switched)))
        })
    }

    /// The first thing that is left to do for the time up to `until`. Only `extra` may owe a period: a roll-back ends its retries.
    async fn unsettled(&self, last: u64, until: UnixMillis, client: &Client) -> Option<String> {
        if self.in_force != Some(last) {
            return Some(format!("release {:?} is in force, and only {last} runs", self.in_force));
        }
        let has_web = self.web.as_ref().is_some_and(|web| !web.is_finished());
        for name in ["tick", "pay", "extra"].into_iter().chain(has_web.then_some("warm")) {
            let stored = if name == "pay" && last >= 2 { "payments" } else { name };
            let parent = format!("namespaces/shop/schedules/{stored}");
            let schedule = client.get_schedule(pb::GetScheduleRequest { name: parent.clone() }).await;
            let request = pb::ReportRunsRequest { parent, sum_clean: true, ..Default::default() };
            let report = client.report_runs(request).await;
            let (Ok(schedule), Ok(answer)) = (schedule, report) else {
                return Some(format!("{name} has no report"));
            };
            if let Some(row) = answer.schedules.iter().flat_map(|it| &it.discrepancies).next() {
                if name == "extra" {
                    continue;
                }
                return Some(format!("the report of {name} is not clean: {}", row.sentence));
            }
            let windows = lock(&self.works).iter().filter(|it| it.0 == name).map(|it| it.2).collect();
            if let Some(gap) = period_2::first_gap(Window::new(instant(schedule.create_time), until), windows)
            {
                return Some(format!("the report of {name} is clean, and {} is not worked", span(gap)));
            }
        }
        None
    }

    /// Checks that no two runs have worked one moment. The attempts of one run may: its policy allows that after a crash.
    fn check_once(&self) {
        let works = lock(&self.works);
        for (place, (name, run, window)) in works.iter().enumerate() {
            let mut others = works[..place].iter().filter(|other| other.0 == *name && other.1 != *run);
            if let Some((_, other, _)) = others.find(|other| !other.2.within(*window).is_empty()) {
                self.record.violation(
                    "PERIOD-1",
                    format!("{name} has worked {} by {other} and by {run}", span(*window)),
                );
            }
        }
        self.record.count("service_worked_once");
    }
}

fn work(first_name: &'static str, run: &RunContext, works: &Works, record: &Record) -> Outcome {
    if first_name == "tick" && release_in(&run.payload) == BAD {
        return Outcome::failed("the bad release");
    }
    let window = Window::new(UnixMillis(run.window_start.0), UnixMillis(run.nominal_time.0));
    // A rename keeps the last part of the name.
    let name = run.run.to_string().rsplit('/').next().unwrap_or_default().to_owned();
    record.trace(format!("{} works {}", run.run, span(window)));
    lock(works).push((first_name, name, window));
    Outcome::Succeeded
}

fn release_in(payload: &[u8]) -> u64 {
    String::from_utf8_lossy(payload).parse().expect("a payload is the number of its release")
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
