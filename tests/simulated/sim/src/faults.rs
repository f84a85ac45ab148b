//! Draws faults from the seed, with their times and durations, and carries them out between two steps of the
//! simulation.

mod set_back;
mod visit;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tempfile::TempDir;
use turmoil::Sim;

use crate::chance::Chance;
use crate::executor::Place;
use crate::node::{Site, host};
use crate::record::Record;
use crate::restore;
use crate::seeds::Workload;

/// Every kind of fault, and of change of members. A set of seeds must have seen all of them.
pub const KINDS: [&str; 26] = [
    "away",
    "crash",
    "crash_lost_writes",
    "crash_all",
    "handover",
    "leader_cut_off",
    "power_cut",
    "restart",
    "partition",
    "partition_one_way",
    "held_messages",
    "slow_link",
    "delayed_link",
    "slow_disk",
    "disk_full",
    "clock_skew",
    "clock_jump",
    "executor_crash",
    "executor_stall",
    "member_added",
    "member_removed",
    "retired",
    "restore",
    "set_back",
    "hung_disk",
    "visitor_refused",
];

/// The shortest delay of a message, in milliseconds.
pub const LINK_MS_MIN: u64 = 1;

/// The parts of the world that may break.
pub struct World {
    /// The nodes.
    pub sites: Vec<Arc<Site>>,
    /// The executors.
    pub places: Vec<Arc<Place>>,
    /// The host of the users.
    pub users: String,
    /// The record of the simulation.
    pub record: Record,
}

impl World {
    fn site(&self, node: u64) -> &Site {
        &self.sites[usize::try_from(node - 1).expect("few nodes")]
    }

    /// Returns true if the host is that of a removed node.
    fn is_retired(&self, name: &str) -> bool {
        self.sites.iter().any(|site| host(site.id) == name && site.retired.load(Ordering::Relaxed))
    }
}

/// The end of a fault.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Mend {
    Start(String),
    Connect(String, String),
    ConnectOneWay(String, String),
    Release(String, String),
    FastLink(String, String),
    FastDisk(u64),
    RightClock(u64),
    Resume(usize),
}

/// The next step towards a restore.
enum Disaster {
    /// A snapshot is saved at this time.
    Save(Duration),
    /// The cluster is destroyed at this time, and restored from the snapshot in this folder.
    Restore(Duration, TempDir),
}

/// A node to strike, the time, and the duration of the fault.
#[derive(Clone, Copy)]
struct Blow {
    node: u64,
    now: Duration,
    long: Duration,
}

/// Carries a fault out, or does nothing where it cannot.
type Strike = fn(&mut Faults, &mut Sim<'_>, Blow);

/// The faults, each with its share of the draws. An edit changes what every seed does.
const BLOWS: [(u64, Strike); 20] = [
    (1, Faults::crash_one),
    (2, Faults::crash_with_unsynced),
    (1, Faults::crash_all),
    (2, Faults::restart_all),
    (3, Faults::partition),
    (2, Faults::partition_one_way),
    (1, Faults::hold_messages),
    (1, Faults::slow_link),
    (1, Faults::slow_disk),
    (1, Faults::hang_disk),
    (1, Faults::fill_disk),
    (1, Faults::skew_clock),
    (1, Faults::jump_clock),
    (1, Faults::crash_executor),
    (1, Faults::stall_executor),
    (1, |faults, sim, _| faults.go_away(sim)),
    (2, |faults, sim, blow| faults.cut_off_leader(sim, blow.now, blow.long)),
    (2, Faults::plan_power_cut),
    (1, Faults::delay_link),
    (1, Faults::end_executor),
];

/// Breaks things and mends them.
pub struct Faults {
    chance: Chance,
    world: World,
    next_at: Duration,
    mends: Vec<(Duration, Mend)>,
    /// Hosts without a process.
    down: BTreeMap<String, ()>,
    /// A rolling restart that is under way: the nodes still to be restarted.
    rolling: Vec<u64>,
    /// A node that crashes as soon as it has unsynced changes, and the end of the wait for them.
    doomed: Option<(u64, Duration)>,
    /// The time of a power cut. Until then all disks are slow, so that there is much to lose.
    power_cut_at: Option<Duration>,
    disaster: Option<Disaster>,
    set_back: Option<set_back::Stage>,
    visit: Option<visit::Stage>,
    /// The processes that were told to end or were replaced, each as its host and its number there.
    ending: Vec<(String, u64)>,
    workload: Workload,
    link_ms_max: u64,
}

impl Faults {
    /// Faults from a seed. The first one comes when there is something to break.
    #[must_use]
    pub fn new(seed: u64, world: World, link_ms_max: u64) -> Self {
        let (workload, mut chance) = (Workload::of(seed), Chance::new(seed, "disaster"));
        let restores = workload == Workload::Periods && chance.one_in(2);
        Self {
            disaster: restores.then(|| Disaster::Save(chance.millis(3_000..12_000))),
            set_back: (workload == Workload::Periods && !restores && !chance.one_in(3))
                .then(|| set_back::Stage::Copy(chance.millis(3_000..10_000))),
            visit: (workload != Workload::Periods && chance.one_in(2))
                .then(|| visit::Stage::Copy(chance.millis(2_000..10_000))),
            ending: Vec::new(),
            workload,
            chance: Chance::new(seed, "faults"),
            world,
            next_at: Duration::from_secs(3),
            mends: Vec::new(),
            down: BTreeMap::new(),
            rolling: Vec::new(),
            doomed: None,
            power_cut_at: None,
            link_ms_max,
        }
    }

    /// Ends the faults whose time is over, and begins a new one if its time has come. Called between two
    /// steps.
    pub fn step(&mut self, sim: &mut Sim<'_>) {
        let now = sim.elapsed();
        self.bury(sim, now);
        let due: Vec<_> = self.mends.extract_if(.., |(at, _)| *at <= now).map(|(_, mend)| mend).collect();
        due.into_iter().for_each(|mend| self.mend(sim, mend));
        self.roll(sim, now);
        self.doom(sim, now);
        self.cut_power(sim, now);
        self.face_disaster(sim, now);
        self.go_back_in_time(sim, now);
        self.visit_a_copy(sim, now);
        if now >= self.next_at && !self.awaits_proof() {
            self.next_at = now + self.chance.millis(200..3_000);
            self.break_something(sim, now);
        }
    }

    /// Ends all faults, at once and for good. Sometimes a last outage follows, which leaves recovery work.
    pub fn heal(&mut self, sim: &mut Sim<'_>) {
        let now = sim.elapsed();
        self.bury(sim, now);
        self.rolling.clear();
        self.doomed = None;
        if self.power_cut_at.take().is_some() {
            for node in 1..=self.world.sites.len() as u64 {
                self.mend(sim, Mend::FastDisk(node));
            }
        }
        std::mem::take(&mut self.mends).into_iter().for_each(|(_, mend)| self.mend(sim, mend));
        self.set_back.take_if(|stage| !stage.is_unnoticed());
        if self.chance.one_in(3) && !self.awaits_proof() {
            // Recovery without any other fault shows its speed best.
            self.go_away(sim);
        }
        self.say(sim, "healed");
    }

    /// Starts processes again that end by themselves. Called after [`Self::heal`].
    pub fn keep_up(&mut self, sim: &mut Sim<'_>) {
        let now = sim.elapsed();
        self.bury(sim, now);
        let due: Vec<_> = self.mends.extract_if(.., |(at, _)| *at <= now).map(|(_, mend)| mend).collect();
        due.into_iter().for_each(|mend| self.mend(sim, mend));
        self.go_back_in_time(sim, now);
        self.visit_a_copy(sim, now);
    }

    /// Removes a process that has ended by itself, with its connections, and plans its next start as a
    /// supervisor would.
    fn bury(&mut self, sim: &mut Sim<'_>, now: Duration) {
        let exited = std::mem::take(&mut self.world.record.lock().exited);
        for (host, _why) in exited {
            sim.crash(host.clone());
            if self.world.is_retired(&host) {
                continue;
            }
            let again = now + self.chance.millis(50..1_500);
            self.down.insert(host.clone(), ());
            self.mends.push((again, Mend::Start(host)));
        }
    }

    fn say(&self, sim: &Sim<'_>, what: &str) {
        self.world.record.lock().trace_at(Some(sim.elapsed()), what);
    }

    fn count(&self, kind: &'static str) {
        debug_assert!(KINDS.contains(&kind), "{kind} is not listed");
        self.world.record.count(kind);
    }

    fn break_something(&mut self, sim: &mut Sim<'_>, now: Duration) {
        let nodes = self.world.sites.len() as u64;
        let node = self.chance.within(1..nodes + 1);
        let blow = Blow { node, now, long: self.chance.millis(300..6_000) };
        let mut drawn = self.chance.within(0..BLOWS.iter().map(|(share, _)| share).sum());
        for (share, strike) in BLOWS {
            match drawn.checked_sub(share) {
                Some(rest) => drawn = rest,
                None => return strike(self, sim, blow),
            }
        }
    }

    fn crash_one(&mut self, sim: &mut Sim<'_>, blow: Blow) {
        self.crash(sim, blow.node, blow.long);
    }

    fn crash_with_unsynced(&mut self, _: &mut Sim<'_>, blow: Blow) {
        self.doomed = Some((blow.node, blow.now + Duration::from_millis(500)));
    }

    fn crash_all(&mut self, sim: &mut Sim<'_>, _: Blow) {
        self.say(sim, "FAULT crash of all nodes");
        for node in 1..=self.world.sites.len() as u64 {
            let away = self.chance.millis(50..2_500);
            self.crash(sim, node, away);
        }
        self.count("crash_all");
    }

    fn restart_all(&mut self, sim: &mut Sim<'_>, blow: Blow) {
        if !self.rolling.is_empty() {
            return self.end_executor(sim, blow);
        }
        self.rolling = (1..=self.world.sites.len() as u64).collect();
    }

    fn partition(&mut self, sim: &mut Sim<'_>, Blow { node, now, long }: Blow) {
        let mut ends = self.hosts_but(&host(node));
        if self.chance.one_in(2) {
            ends.retain(|_| self.chance.one_in(2));
        }
        for end in ends {
            self.say(sim, &format!("FAULT partition {} {end} for {long:?}", host(node)));
            sim.partition(host(node), end.clone());
            self.mends.push((now + long, Mend::Connect(host(node), end)));
            self.count("partition");
        }
    }

    fn partition_one_way(&mut self, sim: &mut Sim<'_>, Blow { node, now, long }: Blow) {
        let end = self.other_end(node);
        let (from, to) = if self.chance.one_in(2) { (host(node), end) } else { (end, host(node)) };
        self.say(sim, &format!("FAULT one-way partition {from} to {to} for {long:?}"));
        sim.partition_oneway(from.clone(), to.clone());
        self.mends.push((now + long, Mend::ConnectOneWay(from, to)));
        self.count("partition_one_way");
    }

    /// A process that stands still for a while has this effect: all messages from and to it come late, and at
    /// once.
    fn hold_messages(&mut self, sim: &mut Sim<'_>, Blow { node, now, long }: Blow) {
        self.say(sim, &format!("FAULT messages of {} held for {long:?}", host(node)));
        for end in self.hosts_but(&host(node)) {
            sim.hold(host(node), end.clone());
            self.mends.push((now + long, Mend::Release(host(node), end)));
        }
        self.count("held_messages");
    }

    fn slow_link(&mut self, sim: &mut Sim<'_>, Blow { node, now, long }: Blow) {
        let end = self.other_end(node);
        let slow = self.chance.millis(50..400);
        self.say(sim, &format!("FAULT slow link {} {end}: {slow:?} for {long:?}", host(node)));
        sim.set_link_latency(host(node), end.clone(), Duration::from_millis(LINK_MS_MIN));
        sim.set_link_max_message_latency(host(node), end.clone(), slow);
        self.mends.push((now + long, Mend::FastLink(host(node), end)));
        self.world.record.lock().slow_links += 1;
        self.count("slow_link");
    }

    /// A long way has this effect: each message takes as long as the others.
    fn delay_link(&mut self, sim: &mut Sim<'_>, Blow { node, now, long }: Blow) {
        let end = self.other_end(node);
        let delay = self.chance.millis(20..250);
        self.say(sim, &format!("FAULT link {} {end} takes {delay:?} for {long:?}", host(node)));
        sim.set_link_latency(host(node), end.clone(), delay);
        self.mends.push((now + long, Mend::FastLink(host(node), end)));
        self.world.record.lock().slow_links += 1;
        self.count("delayed_link");
    }

    fn slow_disk(&mut self, sim: &mut Sim<'_>, Blow { node, now, long }: Blow) {
        let slow = self.chance.millis(50..2_000);
        self.say(sim, &format!("FAULT slow disk of {}: {slow:?} for {long:?}", host(node)));
        self.world.site(node).disk.set_sync_max(Some(slow));
        self.mends.push((now + long, Mend::FastDisk(node)));
        self.count("slow_disk");
    }

    /// Hangs the disk of a follower, at times for several checkpoints.
    fn hang_disk(&mut self, sim: &mut Sim<'_>, Blow { node, now, long }: Blow) {
        let leads = self.world.record.lock().leaders().any(|(leader, _)| leader == node);
        let node = if leads { node % self.world.sites.len() as u64 + 1 } else { node };
        self.say(sim, &format!("FAULT the disk of {} hangs for {:?}", host(node), 2 * long));
        self.world.site(node).disk.set_hanging(true);
        self.mends.push((now + 2 * long, Mend::FastDisk(node)));
        self.count("hung_disk");
    }

    fn fill_disk(&mut self, sim: &mut Sim<'_>, Blow { node, now, long }: Blow) {
        self.say(sim, &format!("FAULT full disk of {} for {long:?}", host(node)));
        self.world.site(node).disk.set_full(true);
        self.mends.push((now + long, Mend::FastDisk(node)));
        self.count("disk_full");
    }

    fn skew_clock(&mut self, sim: &mut Sim<'_>, Blow { node, now, long }: Blow) {
        let skew = i64::try_from(self.chance.within(0..4_000)).expect("small") - 2_000;
        self.set_clock(sim, node, skew);
        self.count("clock_skew");
        self.mends.push((now + long * 4, Mend::RightClock(node)));
    }

    fn jump_clock(&mut self, sim: &mut Sim<'_>, Blow { node, now, long }: Blow) {
        let jump = i64::try_from(self.chance.within(0..30_000)).expect("small") - 15_000;
        self.set_clock(sim, node, jump);
        self.count("clock_jump");
        self.mends.push((now + long, Mend::RightClock(node)));
    }

    fn crash_executor(&mut self, sim: &mut Sim<'_>, Blow { now, long, .. }: Blow) {
        let executor = self.any_executor();
        let name = self.world.places[executor].host.clone();
        if self.down.insert(name.clone(), ()).is_none() {
            self.say(sim, &format!("FAULT crash of {name} for {long:?}"));
            sim.crash(name.clone());
            self.world.places[executor].gate.open();
            self.mends.push((now + long, Mend::Start(name)));
            self.count("executor_crash");
        }
    }

    fn stall_executor(&mut self, sim: &mut Sim<'_>, Blow { now, long, .. }: Blow) {
        let executor = self.any_executor();
        let name = &self.world.places[executor].host;
        self.say(sim, &format!("FAULT {name} stands still for {long:?}"));
        self.world.places[executor].gate.close();
        self.mends.push((now + long, Mend::Resume(executor)));
        self.count("executor_stall");
    }

    /// Tells an executor to end, as its supervisor does.
    fn end_executor(&mut self, sim: &mut Sim<'_>, _: Blow) {
        let executor = self.any_executor();
        let place = &self.world.places[executor];
        if !self.down.contains_key(&place.host) {
            self.say(sim, &format!("{} is told to end", place.host));
            place.terminate.notify_one();
            self.ending.push((
                place.host.clone(),
                self.world.record.lock().lives.get(&place.host).copied().unwrap_or(0),
            ));
        }
    }

    /// Slows all disks down, so that the power cut that follows loses much.
    fn plan_power_cut(&mut self, sim: &mut Sim<'_>, blow: Blow) {
        if self.power_cut_at.is_some() {
            return self.end_executor(sim, blow);
        }
        let slow = self.chance.millis(200..1_500);
        self.say(sim, &format!("FAULT slow disks of all nodes: {slow:?}, until the power fails"));
        for site in &self.world.sites {
            site.disk.set_sync_max(Some(slow));
        }
        self.power_cut_at = Some(blow.now + self.chance.millis(300..2_000));
    }

    /// A host that a node talks to.
    fn other_end(&mut self, node: u64) -> String {
        let ends = self.hosts_but(&host(node));
        self.chance.pick(&ends).clone()
    }

    fn any_executor(&mut self) -> usize {
        usize::try_from(self.chance.within(0..self.world.places.len() as u64)).expect("few")
    }

    /// Takes the whole cluster away for a while. All missed instants become recovery work.
    fn go_away(&mut self, sim: &mut Sim<'_>) {
        let range = match self.workload {
            Workload::Requests => 65_000..150_000,
            // The operators may have to make up for each instant by a request of its own.
            Workload::Periods | Workload::Service => 5_000..25_000,
        };
        let missed = i64::try_from(self.chance.within(range)).expect("small");
        self.say(sim, &format!("FAULT the whole cluster is away for {missed} ms"));
        for node in 1..=self.world.sites.len() as u64 {
            self.crash(sim, node, Duration::from_millis(50 * node));
        }
        self.world.sites[0].clock.skip(missed);
        self.count("away");
    }

    /// Cuts the leader off from the other nodes. Executors and users still reach it.
    fn cut_off_leader(&mut self, sim: &Sim<'_>, now: Duration, long: Duration) {
        let leader = self.world.record.lock().leaders().map(|(node, _)| node).max();
        let Some(leader) = leader else { return };
        self.say(
            sim,
            &format!("FAULT {} leads and is cut off from the other nodes for {long:?}", host(leader)),
        );
        for other in self.world.sites.iter().map(|site| site.id).filter(|other| *other != leader) {
            sim.partition(host(leader), host(other));
            self.mends.push((now + long, Mend::Connect(host(leader), host(other))));
        }
        self.count("leader_cut_off");
    }

    /// Cuts the power of all nodes at once, when the time has come.
    fn cut_power(&mut self, sim: &mut Sim<'_>, now: Duration) {
        if self.power_cut_at.is_none_or(|at| now < at) {
            return;
        }
        self.power_cut_at = None;
        self.say(sim, "FAULT the power fails");
        for node in 1..=self.world.sites.len() as u64 {
            let away = self.chance.millis(50..1_500);
            self.crash(sim, node, away);
            self.mend(sim, Mend::FastDisk(node));
        }
        self.count("power_cut");
    }

    /// Saves a snapshot, or restores it, when the time has come.
    fn face_disaster(&mut self, sim: &mut Sim<'_>, now: Duration) {
        const FILE: &str = "snapshot";
        match self.disaster.take() {
            Some(Disaster::Save(at)) if at <= now => {
                let folder = tempfile::tempdir().expect("a folder for a snapshot can be made");
                let saved = restore::save(&self.world.record, &folder.path().join(FILE));
                self.disaster = Some(Disaster::Save(at));
                if saved.expect("a snapshot can be written") {
                    self.say(sim, "a snapshot is saved");
                    self.disaster = Some(Disaster::Restore(now + self.chance.millis(500..7_000), folder));
                }
            }
            Some(Disaster::Restore(at, folder)) if at <= now => self.restore(sim, &folder.path().join(FILE)),
            later => self.disaster = later,
        }
    }

    /// Destroys all nodes with their disks, and restores the snapshot on the first host. Executors go on.
    fn restore(&mut self, sim: &mut Sim<'_>, file: &std::path::Path) {
        self.say(sim, "FAULT the cluster is destroyed, and restored from the snapshot");
        self.rolling.clear();
        for site in &self.world.sites {
            let name = host(site.id);
            self.world.record.lock().replicas.remove(&site.id);
            sim.crash(name.clone());
            self.world.record.lock().exited.remove(&name);
            site.disk.replace();
            self.down.insert(name.clone(), ());
            self.mends.retain(|(_, mend)| *mend != Mend::Start(name.clone()));
            self.mends.push((sim.elapsed() + self.chance.millis(50..500), Mend::Start(name)));
        }
        let (first, mut record) = (&self.world.sites[0], self.world.record.lock());
        // The restore takes so long that no clock of the former cluster was ahead of it.
        let now = record.latest_clock.plus(self.chance.millis(1..4_000));
        first.clock.skip(now.0 - record.true_now.0);
        if let Err(error) = restore::found(file, first, now) {
            record.violation("FAULT-1", &format!("the snapshot cannot be restored: {error}"));
        }
        record.witness.restored_at = Some(now);
        // The former cluster has taken these reports with it (SDK-4).
        record.ends.clear();
        record.restored.cancel();
        drop(record);
        self.count("restore");
    }

    fn hosts_but(&self, but: &str) -> Vec<String> {
        let nodes = self.world.sites.iter().map(|site| host(site.id));
        let executors = self.world.places.iter().map(|place| place.host.clone());
        let all = nodes.chain(executors).chain([self.world.users.clone()]);
        all.filter(|host| host != but).collect()
    }

    fn crash(&mut self, sim: &mut Sim<'_>, node: u64, away: Duration) {
        let name = host(node);
        if self.world.is_retired(&name) || self.down.insert(name.clone(), ()).is_some() {
            return;
        }
        self.world.record.lock().replicas.remove(&node);
        let lost = self.world.site(node).disk.crash();
        self.say(sim, &format!("FAULT crash of {name} for {away:?}, {lost} changes were not synced"));
        sim.crash(name.clone());
        // An earlier exit of this process does not count.
        self.world.record.lock().exited.remove(&name);
        self.mends.push((sim.elapsed() + away, Mend::Start(name)));
        self.count("crash");
        if lost > 0 {
            self.count("crash_lost_writes");
        }
    }

    fn doom(&mut self, sim: &mut Sim<'_>, now: Duration) {
        let Some((node, until)) = self.doomed else { return };
        let pending = self.world.site(node).disk.pending();
        if pending > 0 || now >= until {
            self.doomed = None;
            let away = self.chance.millis(50..4_000);
            self.crash(sim, node, away);
        }
    }

    /// Stops one node after the other. The next one follows only once the last one is back.
    fn roll(&mut self, sim: &Sim<'_>, _now: Duration) {
        let Some(next) = self.rolling.last().copied() else { return };
        let staying = self.world.sites.iter().filter(|site| !site.retired.load(Ordering::Relaxed)).count();
        let all_run = self.world.record.lock().replicas.len() == staying;
        if all_run && self.down.is_empty() {
            self.rolling.pop();
            if self.world.is_retired(&host(next)) {
                return;
            }
            // The node counts as down until it has ended and is back.
            self.down.insert(host(next), ());
            self.say(sim, &format!("{} is told to stop", host(next)));
            self.world.site(next).terminate.notify_one();
            self.count("restart");
        }
    }

    fn set_clock(&self, sim: &Sim<'_>, node: u64, skew_ms: i64) {
        self.say(sim, &format!("FAULT clock of {} is off by {skew_ms} ms", host(node)));
        self.world.site(node).clock.set_skew(skew_ms);
    }

    fn mend(&mut self, sim: &mut Sim<'_>, mend: Mend) {
        self.say(sim, &format!("mend {mend:?}"));
        match mend {
            Mend::Start(host) => {
                self.down.remove(&host);
                // The new process counts its life only in the next step.
                let life = self.world.record.lock().lives.get(&host).copied().unwrap_or(0);
                self.ending.push((host.clone(), life));
                sim.bounce(host);
            }
            Mend::Connect(a, b) => sim.repair(a, b),
            Mend::ConnectOneWay(a, b) => sim.repair_oneway(a, b),
            Mend::Release(a, b) => sim.release(a, b),
            Mend::FastLink(a, b) => {
                self.world.record.lock().slow_links -= 1;
                sim.set_link_latency(a.clone(), b.clone(), Duration::from_millis(LINK_MS_MIN));
                sim.set_link_max_message_latency(a, b, Duration::from_millis(self.link_ms_max));
            }
            Mend::FastDisk(node) => {
                self.world.site(node).disk.set_sync_max(None);
                self.world.site(node).disk.set_full(false);
                self.world.site(node).disk.set_hanging(false);
            }
            Mend::RightClock(node) => self.world.site(node).clock.set_skew(0),
            Mend::Resume(executor) => self.world.places[executor].gate.open(),
        }
    }
}
