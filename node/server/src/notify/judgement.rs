//! One judgement for a channel: gathers its facts, and puts the messages that follow into its outbox.

use std::time::Duration;

use belfry_core::{Schedule, ScheduleId, UnixMillis};
use belfry_diagnosis::incidents::{self, ChannelSettings};
use belfry_diagnosis::{late_notices, now, pause_notices, run_notices};
use belfry_internal::ChannelMemory;
use belfry_proto::v1 as pb;
use belfry_schedule::selector::Selector;
use tokio::time::{Instant, sleep};

use super::{Notifier, outage, switches};
use crate::channels;
use crate::inquiry::Question;

/// A judgement is followed by a rest that is this many times as long, so all channels take a third of a processor at most.
const REST_FACTOR: u32 = 2;

/// Slices of the ledger that are read after one judgement.
const SLICES_MAX: usize = 32;

/// The channel that a judgement is for.
#[derive(Clone, Copy)]
pub(crate) struct Watch<'a> {
    pub(crate) uid: u64,
    pub(crate) namespace: &'a str,
    pub(crate) shown: &'a pb::Channel,
    pub(crate) edited_at: UnixMillis,
}

impl Notifier {
    /// Queues the message about the outage before this leader. Returns true if the channel needed one.
    pub(crate) async fn report_outage(&self, memory: &mut ChannelMemory, watch: Watch<'_>) -> bool {
        if !channels::covers_cluster(watch.shown) {
            return false;
        }
        let Some(last) = self.0.inquiry.leader.last_outage().await else { return false };
        watch.edited_at < last.until && outage::report(memory, watch.uid, &last)
    }

    /// Follows the incidents, deadlines, runs and pauses of a channel.
    pub(crate) async fn judge(&self, memory: &mut ChannelMemory, watch: Watch<'_>) {
        let Watch { namespace, shown, .. } = watch;
        let notifier = &self.0;
        let (inquiry, selector) = (&notifier.inquiry, Selector::parse(&shown.selector).unwrap_or_default());
        let namespace = if shown.all_namespaces { None } else { Some(namespace) };
        let covers = |other: &str| namespace.is_none_or(|own| own == other);
        let is_about = |schedule: &Schedule| {
            covers(&schedule.key.namespace) && selector.fits(&schedule.definition.labels)
        };
        let _turn = notifier.judging.lock().await;
        let question = Question {
            namespaces: namespace.map(|own| [own.to_owned()].into()),
            is_about: &is_about,
            now: notifier.clock.now(),
        };
        let mut suspects = inquiry.candidates(&question).await;
        let begun_at = Instant::now();
        if shown.every_pause {
            // Each paused schedule is a candidate.
            inquiry.replica.read(|state| {
                let watched = suspects.iter().filter_map(|id| state.schedule(*id)).filter(|it| is_about(it));
                pause_notices::announce(memory, state, watched, watch.uid, watch.edited_at);
            });
        } else {
            memory.pauses = None;
        }
        // The members are judged whatever the last sweep has noted, so that none is well by being overlooked.
        for incident in &memory.incidents {
            suspects.extend(
                incidents::unpack(&incident.members).chain(incidents::unpack(&incident.late)).map(ScheduleId),
            );
        }
        let mut facts = inquiry.facts(&question, suspects);
        facts.selector.clone_from(&shown.selector);
        if channels::covers_cluster(shown) {
            facts.channels = inquiry.failing_channels(None, |_| true);
            facts.archives = inquiry.late_archives(facts.now, |_| true);
            facts.tokens = inquiry.last_tokens();
        } else {
            facts.nodes.clear();
            facts.cluster = facts.cluster.of_teams();
            if selector.is_empty() {
                facts.channels = inquiry.failing_channels(namespace, |_| true);
                facts.archives = inquiry.late_archives(facts.now, |it| namespace.is_none_or(|own| own == it));
            }
        }
        facts.channels.retain(|other| other.name != shown.name);
        if selector.is_empty() {
            facts.calendars = inquiry.ending_calendars(covers);
            facts.sets = inquiry.stranded_sets(facts.now, covers);
            facts.hosts = inquiry.unsafe_hosts(&facts, covers);
            if !shown.urgent_only {
                inquiry
                    .replica
                    .read(|state| switches::report(memory, watch.uid, state, namespace, watch.edited_at));
            }
        } else {
            inquiry.add_upstream(&question, &mut facts);
        }
        let remind = shown.remind.and_then(|remind| Duration::try_from(remind).ok());
        let wishes = ChannelSettings {
            uid: watch.uid,
            urgent_only: shown.urgent_only,
            remind,
            after_failures: shown.after_failures,
        };
        inquiry.replica.read(|state| late_notices::read(memory, state, &is_about, question.now));
        incidents::decide(memory, wishes, now::findings(&facts).as_ref(), question.now);
        inquiry.replica.read(|state| incidents::resolve(memory, state, &is_about, question.now));
        late_notices::announce(memory, wishes, question.now);
        for _slice in 0..SLICES_MAX {
            let wanted = run_notices::Wanted {
                is_about: &is_about,
                kinds: shown.every_run().collect(),
                since: watch.edited_at,
            };
            if !inquiry.replica.read(|state| run_notices::follow(memory, state, &wanted)) {
                break;
            }
        }
        // Timers count whole milliseconds, which would add up over many channels with little to judge.
        let rest = REST_FACTOR * begun_at.elapsed();
        if rest.as_millis() > 0 {
            sleep(rest).await;
        }
    }
}
