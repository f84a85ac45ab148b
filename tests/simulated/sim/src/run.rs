//! One simulation, from its seed to its verdict.
//!
//! ```text
//!   safety: workload and faults ──► heal: all is mended, users finish ──► progress: everything comes to its end
//! ```

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant, UNIX_EPOCH};

use belfry_core::UnixMillis;
use tokio::sync::Notify;
use turmoil::Sim;

use crate::chance::Chance;
use crate::clock::{EPOCH_SECONDS, SimClock};
use crate::disk::SimDisk;
use crate::executor::Place;
use crate::faults::{Faults, LINK_MS_MIN, World};
use crate::invariants::{Invariants, catch_1};
use crate::node::{self, Site, host};
use crate::record::{Phase, Record};
use crate::seeds::Workload;
use crate::users::{self, keeper};

/// Nodes that make the cluster.
const FOUNDERS: u64 = 3;
/// Nodes that may be added to it, in one of three simulations of [`Workload::Requests`].
const SPARES: u64 = 2;
/// Executors of the cluster.
const EXECUTORS: u64 = 2;
/// The host of all users.
const USERS: &str = "users";
/// The step of the simulation in milliseconds, one of these by seed. It is the grain of messages, crashes and
/// looks. Steps take half of the time of a simulation, even if nothing happens. So only [`Workload::Requests`]
/// takes short ones.
const TICKS_MS: [u64; 4] = [1, 3, 5, 5];
/// Interval between looks at the invariants.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// Longest time that users need after healing: connections that lost a segment are only noticed by
/// keep-alive.
const USERS_FINISH_WITHIN: Duration = Duration::from_secs(60);
/// Longest time in which all due work ends after that. Recovery has up to 40 instants for each of some
/// schedules, and all instants of backfills: up to a thousand, at four in a second.
const PROGRESS_WITHIN: Duration = Duration::from_secs(250);

/// Shortest time that is simulated after healing. New leases are held, and judged, several times in it.
const HEALED_FOR_MIN: Duration = Duration::from_secs(20);
/// Shortest time after healing if nodes may have been removed: an executor that still knows them waits for
/// each to answer, and longer from try to try.
const HEALED_FOR_MIN_WITH_SPARES: Duration = Duration::from_secs(50);

/// The options of a simulation.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The seed, from which everything follows.
    pub seed: u64,
    /// Length of the safety phase.
    pub safety_for: Duration,
}

/// The result of a simulation.
#[derive(Clone, Debug)]
pub struct SeedResult {
    /// The seed.
    pub seed: u64,
    /// The violations.
    pub violations: Vec<String>,
    /// The number of events of each kind.
    pub counts: std::collections::BTreeMap<&'static str, u64>,
    /// Hash of the trace, and its lines.
    pub fingerprint: (u64, u64),
    /// Simulated time.
    pub simulated: Duration,
    /// Real time.
    pub wall: Duration,
}

impl SeedResult {
    /// The verdict of a simulation that has ended.
    pub(crate) fn of(seed: u64, record: &Record, simulated: Duration, wall: Duration) -> Self {
        let inner = record.lock();
        let (violations, counts) = (inner.violations.clone(), inner.counts.clone());
        Self { seed, violations, counts, fingerprint: inner.fingerprint(), simulated, wall }
    }
}

/// Runs a simulation to its end, and records it.
#[must_use]
pub fn run(options: Options, record: &Record) -> SeedResult {
    let wall = Instant::now();
    let seed = options.seed;
    belfry_server::random::seed_this_thread(Chance::new(seed, "server").number());
    belfry_sdk::random::seed_this_thread(Chance::new(seed, "sdk").number());
    let mut chance = Chance::new(seed, "network");
    let link_ms_max = chance.within(2..30);
    let workload = Workload::of(seed);
    let ticks_ms = if workload == Workload::Requests { &TICKS_MS[..] } else { &TICKS_MS[2..] };
    let tick = Duration::from_millis(*chance.pick(ticks_ms));
    let mut builder = turmoil::Builder::new();
    builder
        .rng_seed(seed)
        .epoch(UNIX_EPOCH + Duration::from_secs(EPOCH_SECONDS))
        .tick_duration(tick)
        .simulation_duration(Duration::from_secs(24 * 3600))
        .min_message_latency(Duration::from_millis(LINK_MS_MIN))
        .max_message_latency(Duration::from_millis(link_ms_max))
        .tcp_capacity(1 << 16)
        .enable_random_order();
    let mut sim = builder.build();
    let world = populate(&mut sim, seed, record);
    let clocks: Vec<_> = world.sites.iter().map(|site| site.clock.clone()).collect();
    let has_spares = world.sites.len() as u64 > FOUNDERS;
    let healed_for_min = match workload {
        Workload::Requests if has_spares => HEALED_FOR_MIN_WITH_SPARES,
        Workload::Requests => HEALED_FOR_MIN,
        Workload::Periods | Workload::Service => Duration::ZERO,
    };
    let mut invariants = Invariants::new(clocks.clone(), workload);
    let mut faults = Faults::new(seed, world, link_ms_max);
    let (mut look_at, mut has_gone_back) = (LOOK_EVERY, false);
    let mut phase_until = options.safety_for;
    loop {
        let stepped = catch_unwind(AssertUnwindSafe(|| sim.step()));
        let now = sim.elapsed();
        note_progress(record, &clocks, now);
        match stepped {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => {
                record.violation("PANIC", format!("a host ended with {error}"));
                break;
            }
            Err(panic) => {
                record.violation("PANIC", panic_text(&panic));
                break;
            }
        }
        let phase = record.lock().phase;
        match phase {
            Phase::Safety => faults.step(&mut sim),
            Phase::Heal | Phase::Progress => faults.keep_up(&mut sim),
        }
        if record.lock().is_set_back && !std::mem::replace(&mut has_gone_back, true) {
            // The log has other entries at the same indexes from now on.
            invariants = Invariants::new(clocks.clone(), workload);
        }
        if now >= look_at {
            look_at = now + LOOK_EVERY;
            invariants.look(record, now);
        }
        match phase {
            Phase::Safety if now >= phase_until => {
                faults.heal(&mut sim);
                let mut record = record.lock();
                record.phase = Phase::Heal;
                record.healed_at = Some(now);
                phase_until = now + USERS_FINISH_WITHIN + keeper::CLEAN_WITHIN;
            }
            Phase::Heal => {
                let done = record.lock().users_done == users::finishing(workload);
                if done {
                    record.lock().phase = Phase::Progress;
                    phase_until = now + PROGRESS_WITHIN;
                } else if now >= phase_until {
                    record.violation("PROGRESS", "users did not finish after all was mended");
                    break;
                }
            }
            Phase::Progress => {
                let long_enough = record.lock().healed_at.is_some_and(|at| now >= at + healed_for_min);
                if long_enough && invariants.has_settled(record, now) {
                    break;
                }
                if now >= phase_until {
                    invariants.say_what_is_open(record, now);
                    break;
                }
            }
            Phase::Safety => {}
        }
        if !record.lock().violations.is_empty() {
            break;
        }
    }
    invariants.at_end(record, sim.elapsed());
    let simulated = sim.elapsed();
    // Handles of replicas end before their hosts do.
    record.lock().replicas.clear();
    SeedResult::of(seed, record, simulated, wall.elapsed())
}

/// Notes the time and the newest index. Called after each step, because other hosts may know of newly applied
/// entries with the next one.
fn note_progress(record: &Record, clocks: &[SimClock], now: Duration) {
    let record = &mut *record.lock();
    record.now = now;
    record.true_now = clocks[0].true_time(now);
    let ahead_ms = clocks.iter().map(SimClock::skew_ms).fold(0, i64::max);
    record.latest_clock = record.latest_clock.max(UnixMillis(record.true_now.0 + ahead_ms));
    for replica in record.replicas.values() {
        replica.read_at(|at, state| {
            if at.index > record.newest_index {
                record.newest_index = at.index;
                // A late report may settle a lost lease before the next look.
                record.witness.note_losses(state);
            }
        });
    }
}

fn populate(sim: &mut Sim<'_>, seed: u64, record: &Record) -> World {
    let world_clock = SimClock::default();
    let mut chance = Chance::new(seed, "places");
    let workload = Workload::of(seed);
    let has_spares = workload == Workload::Requests && Chance::new(seed, "spares").one_in(3);
    let nodes = FOUNDERS + if has_spares { SPARES } else { 0 };
    let sites: Vec<_> = (1..=nodes)
        .map(|id| {
            let disk = SimDisk::new(seed, id).expect("a folder for snapshots can be made");
            let mut config = node::config(id, FOUNDERS, &disk);
            if workload == Workload::Requests {
                config.dispatch.catch_up_starts_per_second = catch_1::BUDGET;
            }
            // With small batches, the chores of chains wait through faults and edits.
            if workload == Workload::Requests && Chance::new(seed, "batch").one_in(2) {
                config.dispatch.fire_batch_max = 2 + id as usize;
            }
            // Some clusters keep no log behind their checkpoints: followers that were away need a snapshot.
            if Chance::new(seed, "log").one_in(2) {
                config.raft.log_keep_mib = 0;
                config.raft.checkpoint_interval = belfry_server::config::Period::from_secs(2);
            }
            let clock = SimClock::beside(&world_clock);
            Arc::new(Site {
                id,
                disk,
                clock,
                terminate: Notify::new(),
                retired: AtomicBool::new(false),
                config,
                record: record.clone(),
            })
        })
        .collect();
    for site in &sites {
        let site = site.clone();
        sim.host(host(site.id), move || site.clone().live());
    }
    let places: Vec<_> = (1..=EXECUTORS)
        .map(|number| {
            let slots = u32::try_from(chance.within(2..12)).expect("few");
            Arc::new(Place {
                host: format!("e{number}"),
                seed,
                nodes,
                slots,
                terminate: Notify::new(),
                gate: Arc::default(),
                record: record.clone(),
            })
        })
        .collect();
    for place in &places {
        let place = place.clone();
        sim.host(place.host.clone(), move || place.clone().live());
    }
    let everyone = users::all(seed, nodes, FOUNDERS, record.clone());
    sim.client(USERS, everyone);
    World { sites, places, users: USERS.to_owned(), record: record.clone() }
}

fn panic_text(panic: &Box<dyn std::any::Any + Send>) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("a panic without words").to_owned()
}
