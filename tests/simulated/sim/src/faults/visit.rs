//! Starts a second cluster from copies of the disks. An executor works there, and then dials the real cluster through all its faults.
//!
//! Checks MARK-4: the real cluster notes no set-back. A mark of a time in which it stood still would prove one, so the visit ends
//! only while it fires by right clocks.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use belfry_core::{State, UnixMillis};
use belfry_sdk::executor::{Executor, Outcome, RunContext};
use turmoil::Sim;

use super::Faults;
use crate::clock::SimClock;
use crate::executor::HANDLER;
use crate::net;
use crate::node::{Site, api, host};
use crate::record::Record;

/// The beginning of the names of the second cluster's hosts.
const COPY: &str = "copy-";

/// Longest age of the executor's last mark, and of the last change of a cluster that fires.
const RECENT: Duration = Duration::from_secs(3);

/// The next step of a visit.
pub(super) enum Stage {
    /// The second cluster starts from this time on.
    Copy(Duration),
    /// It stops from this time on. The flag then switches the executor's addresses.
    Stop(Duration, Arc<AtomicBool>),
    /// The executor returns once the real cluster has gone on after this time.
    Return(UnixMillis, Arc<AtomicBool>),
    /// The executor dials the real cluster.
    Watch { is_refused: bool },
}

impl Faults {
    /// Takes the next step, when its time has come.
    pub(super) fn visit_a_copy(&mut self, sim: &mut Sim<'_>, now: Duration) {
        let true_now = self.world.record.lock().true_now;
        self.visit = match self.visit.take() {
            Some(Stage::Copy(at)) if at <= now && self.has_fired_since(true_now.minus(RECENT)) => {
                Some(Stage::Stop(now + self.chance.millis(3_000..6_000), self.start_copy(sim)))
            }
            Some(Stage::Stop(at, is_back)) if at <= now && self.has_fired_since(true_now.minus(RECENT)) => {
                self.say(sim, "the second cluster stops");
                self.world.sites.iter().for_each(|site| sim.crash(format!("{COPY}{}", host(site.id))));
                Some(Stage::Return(true_now, is_back))
            }
            Some(Stage::Return(at, is_back))
                if self.has_fired_since(at.minus(RECENT))
                    && self.on_leader(|state| state.dated_at() > Some(at)) =>
            {
                self.say(sim, "FAULT an executor returns from the second cluster");
                is_back.store(true, Ordering::Relaxed);
                Some(Stage::Watch { is_refused: false })
            }
            Some(Stage::Watch { is_refused }) => Some(Stage::Watch { is_refused: self.watch(is_refused) }),
            later => later,
        };
    }

    /// Reports whether all clocks are right, and the real cluster has changed since a time and has not stood still.
    fn has_fired_since(&self, at: UnixMillis) -> bool {
        let has_fired = |state: &State| {
            state.dated_at() > Some(at) && state.standstills().last().is_none_or(|it| it.until < at)
        };
        self.world.sites.iter().all(|site| site.clock.skew_ms() == 0) && self.on_leader(has_fired)
    }

    fn on_leader(&self, holds: impl Fn(&State) -> bool) -> bool {
        let record = self.world.record.lock();
        record.leaders().any(|(node, _)| record.replicas[&node].read(&holds))
    }

    fn start_copy(&mut self, sim: &mut Sim<'_>) -> Arc<AtomicBool> {
        self.say(sim, "a second cluster starts from copies of the disks");
        // No invariant looks at the second cluster.
        let (record, seed) = (Record::default(), self.chance.number());
        for real in &self.world.sites {
            let disk = real.disk.cloned(seed, real.id).expect("memory can be read");
            let mut config = real.config.clone();
            config.node.data = disk.folder();
            let site = Arc::new(Site {
                id: real.id,
                disk,
                clock: SimClock::beside(&real.clock),
                terminate: Default::default(),
                retired: Default::default(),
                config,
                record: record.clone(),
            });
            sim.host(format!("{COPY}{}", host(real.id)), move || site.clone().live_in(COPY));
        }
        let (is_back, nodes) = (Arc::new(AtomicBool::new(false)), self.world.sites.len() as u64);
        let switch = is_back.clone();
        let dialer = net::switched_dialer(move || if switch.load(Ordering::Relaxed) { "" } else { COPY });
        sim.host("visitor", move || {
            let executor = Executor::builder()
                .all_namespaces()
                .endpoints((1..=nodes).map(api))
                .pool("visitors")
                .display_name("visitor");
            let executor =
                executor.handler(HANDLER, async |_: RunContext| Outcome::Succeeded).dialer(dialer.clone());
            async move { Ok(executor.build()?.run(std::future::pending::<()>()).await.map(drop)?) }
        });
        is_back
    }

    /// Reports whether the audit has named the executor by now.
    fn watch(&self, was_refused: bool) -> bool {
        if self.on_leader(|state| state.last_restore().is_some()) {
            self.world.record.violation("MARK-4", "the mark of a second cluster has set the real one back");
        }
        let names_it = |state: &State| {
            state.changes_before(u64::MAX).take(8).any(|(_, it)| it.note.resource == "executors/visitor")
        };
        let is_news = !was_refused && self.on_leader(names_it);
        if is_news {
            self.count("visitor_refused");
        }
        was_refused || is_news
    }
}
