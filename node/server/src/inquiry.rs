//! Gathers the facts for the judge, for `GetAttention` and for channels.
//!
//! It looks only at schedules that may have a fault: those that the last round of [`liveness`](crate::liveness)
//! noted, those that owe work, and those with runs that wait. It reads them anew, so that a mended one is gone at once.
//! Its cost does not depend on the number of schedules that sleep.
//!
//! All namespaces share the indexes that it reads. Where one is too long, a question about some namespaces reads their
//! schedules instead, so that the troubles of one team hide none of another.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use belfry_core::channel::Channel;
use belfry_core::object::Object;
use belfry_core::retention::Retention;
use belfry_core::{Run, RunId, Schedule, ScheduleId, ScheduleKey, State, UnixMillis};
use belfry_diagnosis::items;
use belfry_diagnosis::now::{
    self, Cluster, EndingCalendar, Facts, FailingChannel, LastToken, LateArchive, Node, StrandedSet, Suspect,
    UnknownRun, Unmatched, UpstreamSearch, Watcher,
};
use belfry_diagnosis::range::ROW_GRACE;
use belfry_internal::ChannelMemoryHead;
use belfry_proto::v1 as pb;
use prost::Message as _;

use crate::clock::GuardedClock;
use crate::leader::Leader;
use crate::liveness::Board;
use crate::names;
use crate::outbound::post::without_quote;
use crate::raft::{Leadership, Replica};
use crate::timings::Timings;

/// Schedules with faults and the like that one call judges, and runs with an unknown outcome that it reads.
const LOOKED_AT_MAX: usize = 20_000;

/// Waiting runs that one call looks at, the newest first: a run that waits long is merged into a new one again and
/// again. Storms have more, but those that wait too long are noted by the next round of liveness.
const WAITING_MAX: usize = LOOKED_AT_MAX;

/// Waiting runs looked at under one lock. Each may stand for hundreds of rows.
const WAITING_PER_SLICE: usize = 64;

/// Rows and schedules looked at under one lock: some milliseconds.
pub(crate) const STEPS_PER_SLICE: usize = 2_000;

/// Schedules up to which their namespaces are read apart from the others. Listing them takes about a millisecond.
pub(crate) const OWN_SCHEDULES_MAX: usize = 100_000;

/// The sources of the facts.
#[derive(Clone)]
pub struct Inquiry {
    pub(crate) replica: Replica,
    pub(crate) timings: Timings,
    pub(crate) leader: Arc<Leader>,
    pub(crate) board: Board,
    pub(crate) guarded: Arc<GuardedClock>,
    pub(crate) retention: Retention,
    pub(crate) snapshot_age_max: std::time::Duration,
    /// True if callers need no token.
    pub(crate) is_open: bool,
}

/// The schedules that a question is about.
pub(crate) struct Question<'a> {
    /// Their namespaces, unless they may be in any.
    pub(crate) namespaces: Option<BTreeSet<String>>,
    pub(crate) is_about: &'a (dyn Fn(&Schedule) -> bool + Sync),
    pub(crate) now: UnixMillis,
}

impl Question<'_> {
    /// The schedules in question, if their namespaces have so few that one lock is enough to look at each.
    pub(crate) fn few<'a>(&self, state: &'a State) -> Option<Vec<&'a Schedule>> {
        let ids = own_schedules(state, self.namespaces.as_ref(), STEPS_PER_SLICE)?;
        Some(ids.into_iter().filter_map(|id| state.schedule(id)).filter(|it| (self.is_about)(it)).collect())
    }
}

/// The schedules of some namespaces, with the deleted ones. `None` for all namespaces, and for more than `max`.
pub(crate) fn own_schedules(
    state: &State,
    namespaces: Option<&BTreeSet<String>>,
    max: usize,
) -> Option<Vec<ScheduleId>> {
    let ids: Vec<_> = namespaces?.iter().flat_map(|name| state.schedule_ids_in(name)).take(max + 1).collect();
    (ids.len() <= max).then_some(ids)
}

impl Inquiry {
    /// The schedules that may have a fault. In a large cluster this waits for the first round of liveness.
    pub(crate) async fn candidates(&self, question: &Question<'_>) -> BTreeSet<ScheduleId> {
        if let Some(all) = self.few_schedules(question) {
            return all;
        }
        let mut suspects = self.board.suspects(question.namespaces.as_ref(), LOOKED_AT_MAX).await;
        suspects.extend(self.waiting(question));
        suspects.extend(self.replica.read(|state| owing(state, question)));
        suspects
    }

    /// The facts about these schedules, and about the nodes.
    pub(crate) fn facts(&self, question: &Question<'_>, suspects: BTreeSet<ScheduleId>) -> Facts {
        // Clone it: the lock of the channel must not be held while the status is read, which takes it, too.
        let leadership = self.replica.leadership().borrow().clone();
        let (unsettled, is_whole) = self.unsettled(question);
        let is_partial = !is_whole || suspects.len() >= LOOKED_AT_MAX;
        let mut suspects = self.suspects(question, suspects);
        let switching = self.leader.declarations().switching();
        if !switching.is_empty() {
            self.replica.read(|state| {
                suspects.iter_mut().for_each(|suspect| suspect.await_switch(state, &switching))
            });
        }
        let executors = self.leader.known_executors();
        let full_rosters = self.full_rosters(question);
        Facts {
            now: question.now,
            is_led: !matches!(leadership, Leadership::Follower { leader: None }),
            is_leader: matches!(leadership, Leadership::Leader { .. }),
            is_partial,
            is_behind: self.replica.read(|state| is_behind(state, question)),
            cluster: self.cluster(),
            nodes: self.nodes(),
            has_full_roster: !full_rosters.is_empty(),
            kept_off: self.kept_off(full_rosters, executors.as_deref().unwrap_or_default()),
            executors,
            groups: self.groups(&suspects),
            suspects,
            unsettled,
            ..Facts::default()
        }
    }

    /// The earliest deadline in question. Among many schedules it reads only those that the last round noted.
    pub(crate) fn next_deadline(&self, question: &Question<'_>) -> Option<pb::NextDeadline> {
        let candidates = if self.omits_healthy() {
            self.board.next_deadlines(question.namespaces.as_ref())
        } else {
            self.replica.read(|state| {
                let has_deadline =
                    |id: &ScheduleId| state.schedule(*id).is_some_and(|it| it.done_within().is_some());
                state.schedule_ids_from(ScheduleId::default()).filter(has_deadline).collect()
            })
        };
        let read = |state: &State, id: ScheduleId| {
            let schedule = state.schedule(id).filter(|it| (question.is_about)(it))?;
            crate::freeze::next_deadline(state, &self.timings, schedule, question.now, &mut 0)
        };
        let earliest =
            candidates.into_iter().filter_map(|id| self.replica.read(|state| read(state, id))).min()?;
        self.replica.read(|state| read(state, earliest.schedule)?.forecast(state, question.now))
    }

    /// Reports whether [`Self::candidates`] may leave out schedules.
    pub(crate) fn omits_healthy(&self) -> bool {
        self.replica.read(|state| state.schedule_count() > STEPS_PER_SLICE)
    }

    /// Adds the schedules outside a question that its runs wait for (OUTSIDE-1). A whole namespace has none.
    pub(crate) fn add_upstream(&self, question: &Question<'_>, facts: &mut Facts) {
        let mut upstream = UpstreamSearch::of(self.held_up(question, facts));
        if upstream.is_done() {
            return;
        }
        while !upstream.is_done() && upstream.schedules().len() < LOOKED_AT_MAX {
            self.replica.read(|state| {
                let mut looked_at = 0;
                while !upstream.is_done() && looked_at < STEPS_PER_SLICE {
                    looked_at += upstream.step(state, question.now);
                }
            });
        }
        facts.is_partial |= !upstream.is_done();

        let is_outside = |it: &Schedule| upstream.has(it.id) && !(question.is_about)(it);
        let outside =
            Question { namespaces: question.namespaces.clone(), is_about: &is_outside, now: question.now };
        let suspects = self.suspects(&outside, upstream.schedules().take(LOOKED_AT_MAX).collect());
        facts.groups.extend(self.groups(&suspects));
        facts.suspects.extend(suspects.into_iter().map(|suspect| upstream.narrow(suspect)));

        let needs_verdict = |it: &Schedule| is_outside(it) && upstream.needs_verdict(it.id);
        let (unsettled, _) = self.unsettled(&Question { is_about: &needs_verdict, ..outside });
        facts.unsettled.extend(unsettled.into_iter().map(UnknownRun::outside));
    }

    /// The schedules in question with runs that wait in a chain. Adds their names to the facts.
    fn held_up(&self, question: &Question<'_>, facts: &mut Facts) -> BTreeSet<ScheduleId> {
        let mut ids = self.board.held_up(question.namespaces.as_ref(), OWN_SCHEDULES_MAX);
        ids.extend(facts.suspects.iter().map(Suspect::id));
        let mut found = BTreeSet::new();
        for slice in ids.chunks(STEPS_PER_SLICE) {
            self.replica.read(|state| {
                let schedules = slice.iter().filter_map(|id| state.schedule(*id));
                let waiting = schedules.filter(|it| (question.is_about)(it) && now::is_held_up(state, it));
                for schedule in waiting {
                    found.insert(schedule.id);
                    facts.waiting.insert(state.declared(schedule.id), schedule.key.declared().to_string());
                }
            });
        }
        found
    }

    /// The channels whose last message was not delivered, in one namespace or in all that a reader sees.
    pub(crate) fn failing_channels(
        &self,
        namespace: Option<&str>,
        sees: impl Fn(&str) -> bool,
    ) -> Vec<FailingChannel> {
        let failing = |(_, channel): (&Object, &Arc<Channel>)| {
            if !sees(&channel.key.namespace) {
                return None;
            }
            let deliveries = ChannelMemoryHead::decode(&*channel.memory).ok()?.deliveries?;
            Some(FailingChannel {
                since: UnixMillis(deliveries.failing_unix_ms?),
                name: names::channel_name(&channel.key),
                is_refused: deliveries.refused,
                error: without_quote(&deliveries.error),
            })
        };
        self.replica.read(|state| match namespace {
            Some(namespace) => state.channels_in(namespace).filter_map(failing).collect(),
            None => state.channels().filter_map(failing).collect(),
        })
    }

    /// The archives that are behind, of the namespaces that `sees` accepts. One of all namespaces has the namespace `-`.
    pub(crate) fn late_archives(&self, now: UnixMillis, sees: impl Fn(&str) -> bool) -> Vec<LateArchive> {
        self.replica.read(|state| {
            let seen =
                state.archives_from(&ScheduleKey::new("", "")).filter(|(_, it)| sees(&it.key.namespace));
            let rows_max = self.retention.rows_within_memory(state);
            seen.filter_map(|archive| LateArchive::of(state, archive, rows_max, now)).collect()
        })
    }

    /// The declared sets that are not in force, in the namespaces that `sees` accepts.
    pub(crate) fn stranded_sets(&self, now: UnixMillis, sees: impl Fn(&str) -> bool) -> Vec<StrandedSet> {
        let running = self.leader.declarations().running().clone();
        self.replica.read(|state| {
            let owners = state.owners_from(&ScheduleKey::new("", ""));
            let troubled =
                owners.filter(|it| it.standing.ignored.is_some() || !it.standing.warnings.is_empty());
            let keys: BTreeSet<_> = troubled.map(|it| &it.key).chain(running.keys()).collect();
            let judge = |key| StrandedSet::read(state, key, running.get(key).map_or(&[], Vec::as_slice), now);
            keys.into_iter().filter(|key| sees(&key.namespace)).flat_map(judge).collect()
        })
    }

    /// The hosts of take-overs that are not safe, in the namespaces that `sees` accepts.
    pub(crate) fn unsafe_hosts(&self, facts: &Facts, sees: impl Fn(&str) -> bool) -> Vec<now::UnsafeHosts> {
        now::UnsafeHosts::among(facts.executors.as_deref().unwrap_or_default(), self.is_open, sees)
    }

    /// The calendars in use that have an end, in the namespaces that `sees` accepts.
    pub(crate) fn ending_calendars(&self, sees: impl Fn(&str) -> bool) -> Vec<EndingCalendar> {
        let ending = |calendar: &belfry_core::object::Calendar| {
            let day = belfry_timing::parse_date(&calendar.complete_until)?;
            sees(&calendar.key.namespace).then(|| EndingCalendar {
                name: names::calendar_name(&calendar.key),
                last_day: calendar.complete_until.clone(),
                ends_at: UnixMillis((day + 1) * 86_400_000),
            })
        };
        self.replica.read(|state| state.calendars_in_use().filter_map(ending).collect())
    }

    /// The names in question that match nothing, and the sentence about schedules without a channel. Of many schedules it reads the
    /// newest, because a typo is found or mended early.
    pub(crate) fn unmatched(
        &self,
        question: &Question<'_>,
        facts: &Facts,
        with_rights: bool,
    ) -> (Vec<Unmatched>, String) {
        self.replica.read(|state| {
            let (ids, is_whole) = match own_schedules(state, question.namespaces.as_ref(), STEPS_PER_SLICE) {
                Some(ids) => (ids, true),
                None => {
                    let newest: Vec<_> = state
                        .schedule_ids_from(ScheduleId::default())
                        .rev()
                        .take(STEPS_PER_SLICE + 1)
                        .collect();
                    let is_whole = newest.len() <= STEPS_PER_SLICE;
                    (newest, is_whole)
                }
            };
            let schedules = ids.into_iter().filter_map(|id| state.schedule(id));
            let counts = |it: &&Schedule| !it.is_deleted() && !it.is_retired() && (question.is_about)(it);
            // The items of a group have its runs, and a group has none.
            let all: Vec<_> = schedules.filter(counts).collect();
            let with_runs: Vec<_> = all.iter().copied().filter(|it| !it.is_group()).collect();
            let declared: Vec<_> = all.iter().copied().filter(|it| it.item().is_none()).collect();

            let (mut unmatched, mut watchers) = (Vec::new(), Vec::new());
            for (_, channel) in state.channels() {
                let shown = crate::channels::shown(channel);
                let is_asked = match &question.namespaces {
                    Some(own) => !shown.all_namespaces && own.contains(&*channel.key.namespace),
                    None => true,
                };
                let watcher = Watcher::of(channel.key.clone(), shown);
                if is_asked {
                    unmatched.extend(watcher.unmatched(state, is_whole.then_some(&declared)));
                }
                watchers.push(watcher);
            }
            unmatched.extend(facts.executors.iter().flat_map(|it| Unmatched::executors(&with_runs, it)));
            // A team's report must not depend on the accounts of others.
            if with_rights && question.namespaces.as_ref().is_none_or(|own| own.contains("default")) {
                unmatched.extend(state.accounts().flat_map(|account| Unmatched::rights(state, account)));
            }
            (unmatched, now::unwatched(&declared, &watchers, is_whole))
        })
    }

    /// The token of each account that lasts longest, unless it never expires.
    pub(crate) fn last_tokens(&self) -> Vec<LastToken> {
        let mut last = BTreeMap::new();
        self.replica.read(|state| {
            for token in state.tokens() {
                let times = (token.expires_at.unwrap_or(UnixMillis(i64::MAX)), token.created_at);
                last.entry(token.account.clone())
                    .and_modify(|last| *last = times.max(*last))
                    .or_insert(times);
            }
        });
        let last = last.into_iter().filter(|(_, (expires_at, _))| expires_at.0 < i64::MAX);
        last.map(|(account, (expires_at, created_at))| LastToken {
            account: account.to_string(),
            created_at,
            expires_at,
        })
        .collect()
    }

    /// All schedules if there are few, or the few in question if the shared indexes are too long. They
    /// need no round of liveness.
    fn few_schedules(&self, question: &Question<'_>) -> Option<BTreeSet<ScheduleId>> {
        self.replica.read(|state| {
            if state.schedule_count() <= STEPS_PER_SLICE {
                return Some(state.schedule_ids_from(ScheduleId::default()).collect());
            }
            if state.ready().len() <= WAITING_MAX && state.unwell().nth(LOOKED_AT_MAX).is_none() {
                return None;
            }
            Some(question.few(state)?.iter().map(|schedule| schedule.id).collect())
        })
    }

    /// Schedules with runs that could begin, and have waited for a while.
    fn waiting(&self, question: &Question<'_>) -> Vec<ScheduleId> {
        let (mut found, mut before) = (Vec::new(), RunId(u64::MAX));
        for _slice in 0..WAITING_MAX / WAITING_PER_SLICE {
            let last = self.replica.read(|state| {
                let ids: Vec<_> = state.ready().range(..before).rev().take(WAITING_PER_SLICE).collect();
                let runs = ids.iter().filter_map(|id| state.run(*id));
                let runs = runs.filter(|run| state.schedule(run.schedule).is_some_and(question.is_about));
                let late = runs.filter(|run| question.now.since(now::waits_since(state, run)) >= now::GRACE);
                found.extend(late.map(|run| run.schedule));
                ids.last().copied()
            });
            let Some(last) = last else { break };
            before = last;
        }
        found
    }

    /// Judges schedules, in slices so that no lock is held for long.
    fn suspects(&self, question: &Question<'_>, mut ids: BTreeSet<ScheduleId>) -> Vec<Suspect> {
        let obstacles = self.obstacles();
        ids.extend(obstacles.keys());
        // A suspect is large, and a list that grows would leave copies behind.
        let mut suspects = Vec::with_capacity(ids.len());
        let mut chains = now::ChainSearch::for_many();
        while !ids.is_empty() {
            self.replica.read(|state| {
                let mut looked_at = 0;
                while looked_at < STEPS_PER_SLICE
                    && let Some(id) = ids.pop_first()
                {
                    looked_at += 1;
                    let schedule = state.schedule(id).filter(|schedule| !schedule.is_deleted());
                    let Some(schedule) = schedule.filter(|schedule| (question.is_about)(schedule)) else {
                        continue;
                    };
                    let moment =
                        crate::freeze::moment(state, &self.timings, schedule, question.now, &mut looked_at);
                    let mut suspect = Suspect::of(state, schedule, moment, &mut chains, &mut looked_at);
                    if let Some((run, obstacle)) = obstacles.get(&id)
                        && let Some(run) = state.run(*run)
                    {
                        suspect.add_obstacle(state, schedule, run, obstacle);
                    }
                    suspects.push(suspect);
                }
            });
        }
        suspects
    }

    /// The summary of each group that has a suspect among its items. Each takes a lock of its own.
    fn groups(&self, suspects: &[Suspect]) -> BTreeMap<String, String> {
        let keys: BTreeSet<_> = self.replica.read(|state| {
            let schedules = suspects.iter().filter_map(|suspect| state.schedule(suspect.id()));
            schedules.filter(|it| it.item().is_some()).map(|item| item.key.declared()).collect()
        });
        let summary = |key: ScheduleKey| {
            let counts = self.replica.read(|state| items::counts(state, state.schedule_named(&key)?))?;
            Some((names::schedule_name(&key), counts.summary))
        };
        keys.into_iter().filter_map(summary).collect()
    }

    /// The schedules in question whose rosters have no room for another executor.
    fn full_rosters(&self, question: &Question<'_>) -> Vec<ScheduleId> {
        let counts = |it: &&Schedule| {
            it.definition.has_roster() && it.pause.is_none() && !it.is_deleted() && (question.is_about)(it)
        };
        let mut rosters: Vec<_> =
            self.replica.read(|state| state.groups().filter(counts).map(|it| it.id).collect());
        let is_full = |state: &State, id| {
            state.schedule(id).is_some_and(|it| state.places_on_roster(it, self.retention.quota) == 0)
        };
        rosters.retain(|id| self.replica.read(|state| is_full(state, *id)));
        rosters
    }

    /// The executors that a limit keeps off each of these rosters.
    fn kept_off(
        &self,
        rosters: Vec<ScheduleId>,
        executors: &[pb::ExecutorStatus],
    ) -> BTreeMap<String, String> {
        let of_roster = |state: &State, id| {
            let group = state.schedule(id)?;
            let names = items::kept_off(state, group, executors, self.retention.quota)?;
            Some((names::schedule_name(&group.key), names))
        };
        rosters.into_iter().filter_map(|id| self.replica.read(|state| of_roster(state, id))).collect()
    }

    /// For each schedule, the oldest running attempt whose work has not begun, with its obstacle.
    fn obstacles(&self) -> BTreeMap<ScheduleId, (RunId, String)> {
        let mut obstacles = BTreeMap::new();
        for slice in self.leader.obstacles().chunks(STEPS_PER_SLICE) {
            self.replica.read(|state| {
                for (id, token, obstacle) in slice {
                    let is_held = |run: &&Run| run.state.lease().is_some_and(|lease| lease.token == *token);
                    if let Some(run) = state.run(*id).filter(is_held) {
                        obstacles.entry(run.schedule).or_insert_with(|| (*id, obstacle.clone()));
                    }
                }
            });
        }
        obstacles
    }

    /// The newest runs with an unknown outcome, and whether these are all.
    fn unsettled(&self, question: &Question<'_>) -> (Vec<UnknownRun>, bool) {
        let (ids, mut found) = (self.unknown_runs(question), Vec::new());
        let mut chains = now::ChainSearch::for_many();
        for slice in ids.chunks(STEPS_PER_SLICE) {
            self.replica.read(|state| {
                let rows = slice.iter().filter_map(|id| state.run(*id)).filter(|run| run.state.is_unknown());
                let rows = rows.filter_map(|run| Some((state.schedule(run.schedule)?, run)));
                let rows = rows.filter(|(schedule, _)| (question.is_about)(schedule));
                found.extend(
                    rows.filter_map(|(schedule, run)| UnknownRun::of(state, schedule, run, &mut chains)),
                );
            });
        }
        (found, ids.len() < LOOKED_AT_MAX)
    }

    /// The newest runs with an unknown outcome that may be in question, up to the limit.
    fn unknown_runs(&self, question: &Question<'_>) -> Vec<RunId> {
        let mut ids: Vec<_> =
            self.replica.read(|state| state.unknown().iter().rev().take(LOOKED_AT_MAX).collect());
        let own = |state: &State| own_schedules(state, question.namespaces.as_ref(), OWN_SCHEDULES_MAX);
        if ids.len() == LOOKED_AT_MAX
            && let Some(own) = self.replica.read(own)
        {
            ids.clear();
            for slice in own.chunks(STEPS_PER_SLICE) {
                self.replica.read(|state| ids.extend(slice.iter().flat_map(|id| state.unknown_run_ids(*id))));
            }
            ids.sort_unstable_by_key(|id| std::cmp::Reverse(*id));
            ids.truncate(LOOKED_AT_MAX);
        }
        ids
    }

    /// The causes of the cluster and its nodes. It reads no schedule.
    pub(crate) fn cluster_concerns(&self, now: UnixMillis) -> Vec<pb::Concern> {
        let is_led = !matches!(*self.replica.leadership().borrow(), Leadership::Follower { leader: None });
        now::concerns(&Facts {
            now,
            is_led,
            cluster: self.cluster(),
            nodes: self.nodes(),
            ..Facts::default()
        })
    }

    fn cluster(&self) -> Cluster {
        let published = belfry_timing::parse_date(&belfry_timing::tzdata_day());
        Cluster {
            recovery: self.replica.read(State::recovery),
            in_use_since: self.replica.read(|state| {
                let oldest = state.schedule(state.schedule_ids_from(Default::default()).next()?)?;
                Some(oldest.created_at)
            }),
            snapshot_age_max: self.snapshot_age_max,
            held: self.leader.held_level(),
            former_seen_at: self.leader.former_seen_at(),
            zone_data: published.map(|day| (belfry_timing::tzdata_version(), UnixMillis(day * 86_400_000))),
        }
    }

    /// The members, as this node sees them.
    fn nodes(&self) -> Vec<Node> {
        let guarded = &self.guarded;
        let (clocks, bound) = (guarded.comparison(), guarded.bound());
        let status = self.replica.status();
        let ahead = |id: u64, is_away: bool| {
            if is_away {
                return None;
            }
            let clocks = clocks.as_ref()?;
            if id == status.node_id.0 {
                return clocks.is_out(bound).then_some(clocks.own_ahead_ms);
            }
            let (_, ahead_ms) = clocks.others.iter().find(|(other, _)| *other == id)?;
            (!clocks.within(bound).any(|other| other == id)).then_some(*ahead_ms)
        };
        let node = |member: &crate::raft::MemberStatus| {
            let is_away = member.answers == Some(false);
            let disk = self.replica.disk(member.id);
            Node {
                id: member.id.0,
                address: member.member.api_address.clone(),
                votes: member.voter,
                is_away,
                silent_for: member.silent_for,
                clock_ahead_ms: ahead(member.id.0, is_away),
                low_disk_bytes: disk.low_bytes,
                slow_sync: disk.slow_sync,
                settings: self.replica.settings(member.id),
                certificate: self.replica.certificate(member.id),
            }
        };
        status.members.iter().map(node).collect()
    }
}

/// Schedules with owed periods that count, or stale runs. Beyond the limit, the next round of liveness finds new ones.
fn owing(state: &State, question: &Question<'_>) -> Vec<ScheduleId> {
    let ids = state.unwell().take(LOOKED_AT_MAX).chain(state.stale_schedules().take(LOOKED_AT_MAX));
    let schedules = ids.filter_map(|id| state.schedule(id));
    let counts = |schedule: &&Schedule| {
        (question.is_about)(schedule) && now::is_suspect(state, schedule, question.now)
    };
    schedules.filter(counts).map(|schedule| schedule.id).collect()
}

/// Reports whether an instant in question has been without its row for too long. Behind a long backlog any of
/// many may be.
fn is_behind(state: &State, question: &Question<'_>) -> bool {
    let is_late = |at: UnixMillis| at.plus(ROW_GRACE) <= question.now;
    let mut late = state.due().all().take_while(|(at, _)| is_late(*at));
    if late.by_ref().take(STEPS_PER_SLICE).any(|(_, id)| state.schedule(id).is_some_and(question.is_about)) {
        return true;
    }
    late.next().is_some()
        && question.few(state).is_none_or(|few| few.iter().any(|it| it.next_fire_at.is_some_and(is_late)))
}
