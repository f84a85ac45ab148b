//! Copies the disks of all nodes, and later puts the copies back, as the restore of their machines does.
//!
//! Checks SETBACK-1. That promise needs an executor which has worked since the copy and goes on. So the disks go back only while
//! there is one, and no further fault begins until the cluster has noticed.

use std::collections::BTreeMap;
use std::time::Duration;

use turmoil::Sim;

use super::{Faults, Mend};
use crate::disk::DiskCopy;
use crate::node::host;
use crate::restore;

/// Longest time from the start of the nodes to the proof. Connections that have lost a segment end only by keep-alive.
const NOTICED_WITHIN: Duration = Duration::from_secs(20);

/// The next step of a set-back.
pub(super) enum Stage {
    /// The disks are copied from this time on.
    Copy(Duration),
    /// The copies come back from this time on.
    PutBack(Duration, Copies),
    /// The cluster must have noticed by this time.
    Notice(Duration),
}

/// The disks at one moment, with their last fencing token and the processes of that moment.
pub(super) struct Copies {
    disks: Vec<DiskCopy>,
    token: u64,
    lives: BTreeMap<String, u64>,
}

impl Stage {
    pub(super) fn is_unnoticed(&self) -> bool {
        matches!(self, Stage::Notice(_))
    }
}

impl Faults {
    pub(super) fn awaits_proof(&self) -> bool {
        self.set_back.as_ref().is_some_and(Stage::is_unnoticed)
    }

    /// Takes the next step, when its time has come.
    pub(super) fn go_back_in_time(&mut self, sim: &mut Sim<'_>, now: Duration) {
        self.set_back = match self.set_back.take() {
            Some(Stage::Copy(at)) if at <= now => Some(self.copy_disks().map_or(Stage::Copy(at), |copies| {
                self.say(sim, "the disks are copied");
                Stage::PutBack(now + self.chance.millis(500..7_000), copies)
            })),
            Some(Stage::PutBack(at, copies)) if at <= now && self.witnesses(&copies) > 0 => {
                self.put_back(sim, copies);
                Some(Stage::Notice(now + NOTICED_WITHIN))
            }
            Some(Stage::Notice(_)) if self.has_noticed() => None,
            Some(Stage::Notice(until)) if until <= now => {
                self.world.record.violation("SETBACK-1", "the cluster has not noticed its set-back");
                None
            }
            later => later,
        };
    }

    /// Copies the disks if no log has an entry that is not applied yet. The witness must know what the copy holds.
    fn copy_disks(&self) -> Option<Copies> {
        let mut record = self.world.record.lock();
        let is_applied =
            record.replicas.values().all(|replica| replica.status().last_log_index <= record.newest_index);
        let newest =
            record.replicas.values().find(|replica| replica.read_at(|at, _| at.index) == record.newest_index);
        if !is_applied || record.replicas.len() != self.world.sites.len() {
            return None;
        }
        let newest = newest?.clone();
        newest.read(|state| restore::note_saved(&mut record, state));
        let disks =
            self.world.sites.iter().map(|site| site.disk.copy().expect("memory can be read")).collect();
        Some(Copies { disks, token: newest.read(|state| state.last_token().0), lives: record.lives.clone() })
    }

    /// The number of executors that have begun a run whose lease the copy lacks, and go on.
    fn witnesses(&self, copies: &Copies) -> usize {
        let record = self.world.record.lock();
        let newer = |host: &str| {
            record.starts.iter().any(|start| start.executor == host && start.token > copies.token)
        };
        let goes_on = |host: &String| {
            let life = record.lives.get(host).copied().unwrap_or(0);
            copies.lives.get(host) == Some(&life)
                && !self.down.contains_key(host)
                && !record.exited.contains_key(host)
                && !self.ending.contains(&(host.clone(), life))
        };
        self.world.places.iter().filter(|place| goes_on(&place.host) && newer(&place.host)).count()
    }

    fn put_back(&mut self, sim: &mut Sim<'_>, copies: Copies) {
        self.say(sim, "FAULT the disks of all nodes are set back");
        // An executor without a proof gets no offers only after an outage of half a minute.
        let is_brief = self.witnesses(&copies) == self.world.places.len() && self.chance.one_in(2);
        self.rolling.clear();
        (self.doomed, self.power_cut_at) = (None, None);
        let is_node_start =
            |mend: &Mend| self.world.sites.iter().any(|site| *mend == Mend::Start(host(site.id)));
        let mut mends: Vec<_> = std::mem::take(&mut self.mends).into_iter().map(|(_, mend)| mend).collect();
        mends.retain(|mend| !is_node_start(mend));
        mends.extend(self.world.sites.iter().map(|site| Mend::FastDisk(site.id)));
        mends.into_iter().for_each(|mend| self.mend(sim, mend));
        for (site, copy) in self.world.sites.iter().zip(copies.disks) {
            let name = host(site.id);
            self.world.record.lock().replicas.remove(&site.id);
            sim.crash(name.clone());
            self.world.record.lock().exited.remove(&name);
            site.disk.set_back(copy);
            self.down.insert(name.clone(), ());
            self.mends.push((sim.elapsed() + self.chance.millis(50..500), Mend::Start(name)));
        }
        // An archive may be the first to meet the copy.
        let stalled_until = sim.elapsed() + self.chance.millis(0..4_000);
        for (number, place) in self.world.places.iter().enumerate() {
            place.gate.close();
            self.mends.push((stalled_until, Mend::Resume(number)));
        }
        let mut record = self.world.record.lock();
        let now =
            record.latest_clock.plus(self.chance.millis(if is_brief { 1..4_000 } else { 31_000..35_000 }));
        self.world.sites[0].clock.skip(now.0 - record.true_now.0);
        (record.witness.restored_at, record.is_set_back, record.newest_index) = (Some(now), true, 0);
        record.awaits_proof = true;
        record.ends.clear();
        record.restored.cancel();
        drop(record);
        self.count("set_back");
    }

    fn has_noticed(&self) -> bool {
        let mut record = self.world.record.lock();
        let noticed =
            |state: &belfry_core::State| Some((state.recovery().set_back?.until, state.last_token().0));
        let Some((until, token)) = record.replicas.values().find_map(|replica| replica.read(noticed)) else {
            return false;
        };
        (record.witness.restored_at, record.awaits_proof) = (Some(until), false);
        if record.starts.iter().any(|start| start.token > token) {
            record.violation(
                "SETBACK-1",
                &format!("the tokens go on at {token}, below one that was handed out"),
            );
        }
        true
    }
}
