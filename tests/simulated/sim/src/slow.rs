//! A cluster whose disks or links stay slow. Other simulations demand progress only after their faults have ended.
//!
//! ```text
//!   healthy ──► slow: work goes on, the leader stays ──► nodes crash: work goes on ──► healthy: rows are whole
//! ```
//! Checks SLOW-1: each schedule goes on working at any delay that lets the cluster commit, and each node names the
//! slow disks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, UNIX_EPOCH};

use belfry_core::ScheduleKey;
use belfry_core::run::{Ending, RunState};
use belfry_sdk::executor::{Executor, Outcome, RunContext};
use belfry_sdk::pb::{self, MisfirePolicy, OverlapPolicy};
use belfry_sdk::{Client, ClientOptions};
use tokio::sync::Notify;
use turmoil::Sim;

use crate::chance::Chance;
use crate::clock::{EPOCH_SECONDS, SimClock};
use crate::disk::SimDisk;
use crate::executor::HANDLER;
use crate::net;
use crate::node::{self, Site, api, host};
use crate::record::Record;
use crate::run::SeedResult;
use crate::users::request::seconds;

/// The slow part of a cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Part {
    AllDisks,
    DisksOfFollowers,
    DiskOfLeader,
    DiskOfSingleNode,
    /// The disk of one follower, on which no sync ends.
    HungFollower,
    /// The links of the executors, in each direction.
    Executors,
    /// The links between the nodes, in each direction.
    Peers,
}

/// The cases, each with its delay in milliseconds. Seeds take them in turn, and draw the rest.
const CASES: [(Part, u64); 13] = [
    (Part::AllDisks, 250),
    (Part::AllDisks, 450),
    (Part::AllDisks, 700),
    (Part::AllDisks, 2000),
    (Part::DisksOfFollowers, 700),
    (Part::DisksOfFollowers, 2000),
    (Part::DiskOfLeader, 700),
    (Part::DiskOfLeader, 30_000),
    (Part::DiskOfSingleNode, 700),
    (Part::DiskOfSingleNode, 2000),
    (Part::Executors, 600),
    (Part::Peers, 100),
    (Part::HungFollower, 0),
];

/// The schedules that fire: name, seconds between instants, policies and pool. The pool `narrow` has one slot.
const SCHEDULES: [(&str, u64, OverlapPolicy, MisfirePolicy, &str); 8] = [
    ("fifth", 5, OverlapPolicy::HoldOne, MisfirePolicy::Coalesce, "default"),
    ("hold-one", 1, OverlapPolicy::HoldOne, MisfirePolicy::Coalesce, "default"),
    ("skip", 1, OverlapPolicy::Skip, MisfirePolicy::Coalesce, "default"),
    ("buffer-all", 1, OverlapPolicy::BufferAll, MisfirePolicy::Coalesce, "default"),
    ("allow", 1, OverlapPolicy::Allow, MisfirePolicy::Coalesce, "default"),
    ("cancel-running", 1, OverlapPolicy::CancelRunning, MisfirePolicy::Coalesce, "default"),
    ("fire-all", 1, OverlapPolicy::HoldOne, MisfirePolicy::FireAll, "default"),
    ("narrow", 1, OverlapPolicy::HoldOne, MisfirePolicy::Coalesce, "narrow"),
];
const POOLS: [(&str, u32); 2] = [("default", 32), ("narrow", 1)];
/// The schedule with one run that lasts through all slow phases.
const LONG: &str = "long";
/// The work of any other run.
const WORK_FOR: Duration = Duration::from_millis(50);

/// Delays that may pass between two works of a schedule, beside its period. A commit takes two: the sync under way, and
/// its own. A run needs three commits, and one begin may be lost to the next instant before.
const DELAYS_PER_WORK: u32 = 12;
/// Delays of an election. Candidate and voter each store the vote, and then its result. A first round may fail.
const DELAYS_PER_ELECTION: u32 = 12;
/// Time for timers and for dialling, beside the delays.
const SLACK: Duration = Duration::from_secs(2);

/// The times at which each run has finished its work, by its name.
type Worked = Arc<Mutex<BTreeMap<String, Vec<Duration>>>>;

struct Slow<'a> {
    sim: Sim<'a>,
    sites: Vec<Arc<Site>>,
    record: Record,
    worked: Worked,
    /// The number of calls so far. Each has a host of its own.
    calls: u32,
}

/// Runs the case of a seed to its end, and records it.
#[must_use]
pub fn run(seed: u64, record: &Record) -> SeedResult {
    let wall = Instant::now();
    let (part, delay_ms) = CASES[usize::try_from(seed % CASES.len() as u64).expect("few cases")];
    record.lock().trace_at(None, &format!("slow: {part:?}, {delay_ms} ms"));
    let mut slow = Slow::start(seed, part, record);
    if let Err(what) = slow.play(seed, part, Duration::from_millis(delay_ms)) {
        record.violation("SLOW-1", format!("{part:?}, {delay_ms} ms: {what}"));
    }
    // Handles of replicas end before their hosts do.
    record.lock().replicas.clear();
    SeedResult::of(seed, record, slow.sim.elapsed(), wall.elapsed())
}

impl Slow<'_> {
    fn start(seed: u64, part: Part, record: &Record) -> Self {
        let nodes = if part == Part::DiskOfSingleNode { 1 } else { 3 };
        belfry_server::random::seed_this_thread(Chance::new(seed, "server").number());
        belfry_sdk::random::seed_this_thread(Chance::new(seed, "sdk").number());
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .epoch(UNIX_EPOCH + Duration::from_secs(EPOCH_SECONDS))
            .tick_duration(Duration::from_millis(5))
            .simulation_duration(Duration::from_secs(3600))
            .min_message_latency(Duration::from_millis(1))
            .max_message_latency(Duration::from_millis(5))
            .tcp_capacity(1 << 16)
            .enable_random_order()
            .build();
        let site = |id| {
            let disk = SimDisk::new(seed, id).expect("a folder for snapshots can be made");
            let mut config = node::config(id, nodes, &disk);
            if part == Part::HungFollower {
                config.raft.log_keep_mib = 0;
                config.raft.checkpoint_interval = belfry_server::config::Period::from_secs(2);
            }
            Arc::new(Site {
                id,
                config,
                disk,
                clock: SimClock::default(),
                terminate: Notify::new(),
                retired: AtomicBool::new(false),
                record: record.clone(),
            })
        };
        let sites: Vec<_> = (1..=nodes).map(site).collect();
        for site in sites.clone() {
            sim.host(host(site.id), move || site.clone().live());
        }
        Self { sim, sites, record: record.clone(), worked: Worked::default(), calls: 0 }
    }

    fn play(&mut self, seed: u64, part: Part, delay: Duration) -> Result<(), String> {
        // A leader does not wait for its own disk while both followers are fast.
        let felt = if part == Part::DiskOfLeader { Duration::ZERO } else { delay };
        let gap_max = felt * DELAYS_PER_WORK + SLACK;
        let slow_for = (2 * gap_max).max(Duration::from_secs(15));
        self.create(slow_for + 10 * SLACK)?;
        self.pass(SLACK + Chance::new(seed, "phase").millis(0..1000))?;
        let (leader, term) = self.record.lock().leaders().next().ok_or("no node leads")?;
        let reigns = self.record.lock().reigns.len();

        let slow = self.slow_down(part, delay, leader);
        self.check_work(slow_for, gap_max)?;
        if self.record.lock().reigns.len() != reigns || self.record.lock().leaders().ne([(leader, term)]) {
            return Err(format!("node {leader} has not stayed the leader of term {term}"));
        }
        self.check_named(&slow)?;
        if part == Part::HungFollower {
            self.check_purge(leader)?;
            // After the crash below, no commit succeeds before this follower has caught up.
            self.sites.iter().for_each(|site| site.disk.set_hanging(false));
        }

        let gap_max = gap_max + felt * DELAYS_PER_ELECTION + SLACK;
        if self.sites.len() > 1 && part != Part::Executors {
            self.crash(leader);
            self.check_work(gap_max + Duration::from_secs(6), gap_max)?;
            self.sim.bounce(host(leader));
        }
        if part == Part::AllDisks {
            for node in 1..=self.sites.len() as u64 {
                self.crash(node);
                self.sim.bounce(host(node));
            }
            // Executors dial with a back-off of up to five seconds.
            let gap_max = gap_max + Duration::from_secs(5);
            self.check_work(gap_max + Duration::from_secs(6), gap_max)?;
        }

        self.sites.iter().for_each(|site| site.disk.set_sync_max(None));
        self.set_links(part, Duration::from_millis(1));
        self.pass(10 * SLACK)?;
        self.check_named(&BTreeSet::new())?;
        self.check_ledger()
    }

    /// Starts the executors, and creates the schedules.
    fn create(&mut self, long_for: Duration) -> Result<(), String> {
        let nodes = self.sites.len() as u64;
        for (pool, slots) in POOLS {
            let (worked, record) = (self.worked.clone(), self.record.clone());
            let work = move |run| work(run, long_for, worked.clone(), record.clone());
            self.sim.host(pool, move || {
                let executor = Executor::builder()
                    .all_namespaces()
                    .endpoints((1..=nodes).map(api))
                    .pool(pool)
                    .slots(slots);
                let executor = executor.handler(HANDLER, work.clone()).dialer(net::sdk_dialer());
                async move { Ok(executor.build()?.run(std::future::pending::<()>()).await.map(drop)?) }
            });
        }
        self.call(1, async |client| {
            let long = (LONG, 86_400, OverlapPolicy::HoldOne, MisfirePolicy::Coalesce, "default");
            for schedule in SCHEDULES.into_iter().chain([long]) {
                client.create_schedule(creation(schedule)).await?;
            }
            let name = format!("namespaces/default/schedules/{LONG}");
            client.trigger_schedule(pb::TriggerScheduleRequest { name, ..Default::default() }).await.map(drop)
        })
    }

    fn crash(&mut self, node: u64) {
        self.record.lock().trace_at(Some(self.sim.elapsed()), &format!("FAULT crash of {}", host(node)));
        self.record.lock().replicas.remove(&node);
        self.sites[index(node)].disk.crash();
        self.sim.crash(host(node));
    }

    /// Makes a part slow. Returns the nodes with a slow disk.
    fn slow_down(&mut self, part: Part, delay: Duration, leader: u64) -> BTreeSet<u64> {
        self.record.lock().trace_at(Some(self.sim.elapsed()), &format!("FAULT {part:?} take {delay:?}"));
        self.set_links(part, delay);
        let is_slow = |id: u64| match part {
            Part::AllDisks | Part::DiskOfSingleNode => true,
            Part::DisksOfFollowers => id != leader,
            Part::DiskOfLeader => id == leader,
            Part::HungFollower => id == leader % 3 + 1,
            Part::Executors | Part::Peers => false,
        };
        let slow_down = |site: &&Arc<Site>| {
            site.disk.set_sync(delay);
            site.disk.set_hanging(part == Part::HungFollower);
        };
        let slow = self.sites.iter().filter(|site| is_slow(site.id));
        slow.inspect(slow_down).map(|site| site.id).collect()
    }

    fn set_links(&mut self, part: Part, delay: Duration) {
        for site in &self.sites {
            let ends: Vec<_> = match part {
                Part::Executors => POOLS.iter().map(|(pool, _)| (*pool).to_owned()).collect(),
                Part::Peers => (1..site.id).map(host).collect(),
                Part::AllDisks
                | Part::DisksOfFollowers
                | Part::DiskOfLeader
                | Part::DiskOfSingleNode
                | Part::HungFollower => {
                    return;
                }
            };
            ends.into_iter().for_each(|end| self.sim.set_link_latency(host(site.id), end, delay));
        }
    }

    /// Lets some time pass, in which no schedule may be without work for longer than its period and `gap_max`.
    fn check_work(&mut self, time: Duration, gap_max: Duration) -> Result<(), String> {
        let from = self.sim.elapsed();
        self.pass(time)?;
        let worked = self.worked.lock().unwrap_or_else(PoisonError::into_inner);
        let mut starved = Vec::new();
        for (name, period, ..) in SCHEDULES {
            let own = worked.iter().filter(|(run, _)| run.contains(&format!("/{name}/")));
            let times = own.flat_map(|(_, times)| times).copied().filter(|at| *at > from);
            let mut times: Vec<_> = times.chain([from, from + time]).collect();
            times.sort_unstable();
            let gap = times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default();
            let said = format!("{name} worked {} times in {time:?}, with a gap of {gap:?}", times.len() - 2);
            self.record.lock().trace_at(Some(from + time), &said);
            if gap > gap_max + Duration::from_secs(period) {
                starved.push(said);
            }
        }
        if starved.is_empty() { Ok(()) } else { Err(starved.join("; ")) }
    }

    /// Checks STRAGGLE-3: the leader has dropped entries that a member lacks.
    fn check_purge(&self, leader: u64) -> Result<(), String> {
        let status = self.record.lock().replicas[&leader].status();
        if status
            .members
            .iter()
            .filter_map(|member| member.matched_index)
            .any(|index| index < status.purged_index)
        {
            return Ok(());
        }
        Err(format!("the leader keeps its log from {} to {}", status.purged_index, status.last_log_index))
    }

    /// Asks each node for the slow disks.
    fn check_named(&mut self, slow: &BTreeSet<u64>) -> Result<(), String> {
        for node in 1..=self.sites.len() as u64 {
            let request = pb::GetAttentionRequest { parent: "namespaces/-".into(), ..Default::default() };
            let concerns = self.call(node, async |client| client.get_attention(request).await)?.concerns;
            let named = concerns.iter().filter(|concern| concern.cause().as_str_name() == "DISK_SLOW");
            if named.filter_map(|concern| concern.subject.parse().ok()).collect::<BTreeSet<u64>>() != *slow {
                return Err(format!("the disks of {slow:?} are slow, and node {node} says {concerns:?}"));
            }
        }
        Ok(())
    }

    /// Checks that no run has worked twice, that each instant has its row, and that the long run has kept its lease.
    fn check_ledger(&self) -> Result<(), String> {
        let worked = self.worked.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((run, _)) = worked.iter().find(|(_, times)| times.len() > 1) {
            return Err(format!("{run} has worked twice"));
        }
        let now = SimClock::default().true_time(self.sim.elapsed());
        let record = self.record.lock();
        let (leader, _) = record.leaders().next().ok_or("no node leads")?;
        record.replicas[&leader].read(|state| {
            let schedule =
                |name| state.schedule_named(&ScheduleKey::new("default", name)).expect("it was made");
            for (name, period, ..) in SCHEDULES {
                let instants = state.rows(schedule(name).id).map(|row| row.nominal_at);
                let times: Vec<_> =
                    [schedule(name).created_at].into_iter().chain(instants).chain([now]).collect();
                let apart_max = Duration::from_secs(period) + WORK_FOR;
                if let Some(pair) = times.windows(2).find(|pair| pair[1].since(pair[0]) > apart_max) {
                    return Err(format!("{name} has no row within {pair:?}"));
                }
            }
            match state.rows(schedule(LONG).id).map(|row| &row.state).next() {
                Some(RunState::Ended { ending: Ending::Succeeded, .. }) => Ok(()),
                other => Err(format!("the long run is {other:?}")),
            }
        })
    }

    /// Makes calls to one node, and steps until they are answered.
    fn call<T: 'static>(
        &mut self,
        node: u64,
        calls: impl AsyncFnOnce(Client) -> Result<T, belfry_sdk::ClientError> + 'static,
    ) -> Result<T, String> {
        let (answer, answered) = std::sync::mpsc::channel();
        self.calls += 1;
        self.sim.client(format!("user{}", self.calls), async move {
            let options = ClientOptions { dialer: net::sdk_dialer(), ..ClientOptions::new([api(node)]) };
            answer.send(calls(Client::connect(options)?).await.map_err(|error| error.to_string())).ok();
            Ok(())
        });
        // The timeouts of the client limit this.
        self.sim.run().map_err(|error| error.to_string())?;
        answered.try_recv().map_err(|error| error.to_string())?
    }

    fn pass(&mut self, time: Duration) -> Result<(), String> {
        let until = self.sim.elapsed() + time;
        while self.sim.elapsed() < until {
            self.sim.step().map_err(|error| error.to_string())?;
            let mut record = self.record.lock();
            record.now = self.sim.elapsed();
            let mut unknown =
                record.replicas.values().map(|replica| replica.read(|state| state.unknown().len()));
            if unknown.any(|count| count > 0) {
                return Err("a run has lost its lease".to_owned());
            }
        }
        Ok(())
    }
}

fn index(node: u64) -> usize {
    usize::try_from(node - 1).expect("few nodes")
}

async fn work(run: RunContext, long_for: Duration, worked: Worked, record: Record) -> Outcome {
    let name = run.run.to_string();
    let takes = if name.contains(&format!("/{LONG}/")) { long_for } else { WORK_FOR };
    if run.cancelled.run_until_cancelled(tokio::time::sleep(takes)).await.is_none() {
        return Outcome::failed("cancelled");
    }
    record.trace(format!("{name} works"));
    let at = turmoil::sim_elapsed().expect("user code runs on a host");
    worked.lock().unwrap_or_else(PoisonError::into_inner).entry(name).or_default().push(at);
    Outcome::Succeeded
}

fn creation(
    (name, period, overlap, misfire, pool): (&str, u64, OverlapPolicy, MisfirePolicy, &str),
) -> pb::CreateScheduleRequest {
    let every = pb::rule::Rule::Interval(pb::Interval { every: seconds(period), phase: seconds(0) });
    let handler = pb::HandlerTarget { handler: HANDLER.to_owned(), payload: bytes::Bytes::new() };
    let schedule = pb::Schedule {
        timing: Some(pb::Timing { include: vec![pb::Rule { rule: Some(every) }], ..Default::default() }),
        target: Some(pb::Target { target: Some(pb::target::Target::Handler(handler)) }),
        pool: pool.to_owned(),
        policies: Some(pb::Policies {
            overlap_policy: overlap.into(),
            misfire_policy: misfire.into(),
            lease_duration: seconds(10),
            ..Default::default()
        }),
        ..Default::default()
    };
    pb::CreateScheduleRequest {
        parent: "namespaces/default".to_owned(),
        schedule_id: name.to_owned(),
        schedule: Some(schedule),
        ..Default::default()
    }
}
