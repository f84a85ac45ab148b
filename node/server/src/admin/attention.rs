//! Counts the causes of all namespaces for the metrics, so that a scrape judges nothing. Only the leader counts, because only
//! it knows the executors.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use belfry_diagnosis::now::{self, CauseLabels};
use tokio::time::{Instant, sleep};

use crate::clock::Clock as _;
use crate::inquiry::{Inquiry, Question};
use crate::metrics::bounded;
use crate::tasks::{Owner, RESTART_AFTER};

/// Shortest time between two counts. A new leader knows its executors after 5 seconds, so its second try sees them.
const COUNT_EVERY: Duration = Duration::from_secs(6);

/// A count is followed by a rest that is this many times as long, so counting takes about 2 % of a processor in a storm.
const REST_FACTOR: u32 = 50;

/// Longest rest. A machine that stood still during a count must not keep old numbers for hours.
const REST_MAX: Duration = Duration::from_secs(60);

/// The last counts. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Attention(Arc<Mutex<BTreeMap<CauseLabels, u64>>>);

impl Attention {
    /// Keeps the counts up to date, and begins anew after a panic. It may be dropped at any time.
    pub(crate) async fn run(self, inquiry: Inquiry, owner: Owner) {
        loop {
            owner.task("count of causes", self.clone().keep_counting(inquiry.clone())).await;
            sleep(RESTART_AFTER).await;
        }
    }

    pub(super) fn read(&self) -> BTreeMap<CauseLabels, u64> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    async fn keep_counting(self, inquiry: Inquiry) {
        loop {
            let begun_at = Instant::now();
            let counts = count(&inquiry).await;
            *self.0.lock().unwrap_or_else(PoisonError::into_inner) = counts;
            sleep((REST_FACTOR * begun_at.elapsed()).clamp(COUNT_EVERY, REST_MAX)).await;
        }
    }
}

async fn count(inquiry: &Inquiry) -> BTreeMap<CauseLabels, u64> {
    let mut counts = BTreeMap::new();
    if inquiry.leader.known_executors().is_none() {
        return counts;
    }
    let question = Question { namespaces: None, is_about: &|_| true, now: inquiry.guarded.now() };
    let suspects = inquiry.candidates(&question).await;
    let mut facts = inquiry.facts(&question, suspects);
    facts.channels = inquiry.failing_channels(None, |_| true);
    facts.sets = inquiry.stranded_sets(facts.now, |_| true);
    facts.hosts = inquiry.unsafe_hosts(&facts, |_| true);
    facts.archives = inquiry.late_archives(facts.now, |_| true);
    facts.calendars = inquiry.ending_calendars(|_| true);
    facts.tokens = inquiry.last_tokens();
    let mut named = BTreeMap::new();
    for (counted, count) in now::counts(&facts) {
        // METRIC-2.
        let namespace = bounded(&named, &counted.namespace).to_owned();
        named.insert(namespace.clone(), ());
        *counts.entry(CauseLabels { namespace, ..counted }).or_default() += count;
    }
    counts
}
