//! Decides which messages a channel sends. After each judgement the leader calls [`decide`] and [`resolve`]. They update the
//! incidents in the channel's stored memory, and put messages (*notices*) into its outbox.
//!
//! ```text
//!   found ──► gathered ──► OPENED ──► UPDATED, REMINDER … ──► all members well ──► quiet ──► RESOLVED
//! ```
//! - INCIDENT-1: no incident opens or closes while there is no judgement, as when a new leader does not know the executors yet.
//! - INCIDENT-2: an incident is over only when none of its members may still have its cause. If they get another cause instead, the
//!   incident takes that over.
//! - INCIDENT-3: many causes of one kind are one incident, so no cause is left out and no receiver is flooded.
//! - INCIDENT-6: an incident also takes schedules that fail with a similar error, and work that its advice leaves owed.
//!
//! An incident tracks its *members*: the affected schedules, or a node. A judgement names only the main cause of a schedule, so a
//! cause that vanishes may only be hidden by another one, or by a running repair.
//!
//! An incident is *announced* once its first message is in the outbox. All its messages share a *thread* id. *News* is a change that
//! deserves an update. The incident is *quiet* while all members are well. It *rests* if it then stays open only in case the cause
//! comes back, which is a *relapse*.

mod deadlines;
mod ending;
mod failures;
mod stopped_repairs;
mod unknown;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use belfry_core::{Schedule, State, UnixMillis};
use belfry_internal::notice::Kind;
use belfry_internal::{ChannelMemory, Incident, Notice};
use belfry_proto::v1 as pb;
use pb::concern::Cause;

use self::ending::IncidentEnd;
use crate::now::{Finding, Findings, cause_of, family};
use crate::words;

/// Time from finding a cause to its first message. Schedules that fail together then share a message, and an executor that restarts
/// causes none.
const GATHER_FOR: Duration = Duration::from_secs(4);

/// An incident must be quiet for this long before it is resolved. Its [`ending`] may ask for longer.
const QUIET_FOR: Duration = Duration::from_secs(10);

/// Shortest time between two updates. A changed cause is announced once its members have not become fewer for this long.
const UPDATE_EVERY: Duration = Duration::from_secs(60);

/// Bounds of the wait before more owed periods are announced. The wait is four times the incident's age at its last message.
///
/// A schedule fails every minute from 00:00 on. Updates follow at 00:05, 00:25, about 02:05 and 10:30, then twice a day.
const OWED_UPDATE_EVERY: (Duration, Duration) = (Duration::from_secs(300), Duration::from_secs(12 * 3600));

/// Recovered members are removed at most this often, so that one that keeps failing and recovering causes few updates.
const PRUNE_EVERY: Duration = Duration::from_secs(300);

/// The most incidents of single causes: more than a team works on at once. Further causes share one incident for each kind.
const INCIDENTS_MAX: usize = 20;

/// The most incidents that rest. They do not count against [`INCIDENTS_MAX`]. A further one is resolved without a rest.
const RESTING_MAX: usize = 20;

/// Longest time between two checks of a resting incident. The time doubles up to this.
const RECHECK_MAX: Duration = Duration::from_secs(300);

/// If one judgement has more new causes of one kind than this, they share an incident.
const SINGLES_MAX: usize = 5;

/// The most members of one incident: as many as one judgement looks at.
const MEMBERS_MAX: usize = 20_000;

/// The settings of a channel that decide about its incidents.
#[derive(Clone, Copy, Debug, Default)]
pub struct ChannelSettings {
    /// The id of the channel. It is part of the ids of its messages.
    pub uid: u64,
    /// Leaves out the causes that can wait.
    pub urgent_only: bool,
    /// Time after which an open incident is sent again.
    pub remind: Option<Duration>,
    /// The number of failures in a row that opens an incident. 0 is like 1.
    pub after_failures: u32,
}

impl ChannelSettings {
    /// Reports whether a cause has too few failures to open an incident.
    pub fn tolerates(&self, finding: &Finding) -> bool {
        finding.work.tolerable_failures.is_some_and(|count| count < self.after_failures)
    }
}

/// Opens and updates incidents, and adds their messages to the outbox. `judgement` is `None` if the leader cannot judge now.
pub fn decide(
    memory: &mut ChannelMemory,
    wishes: ChannelSettings,
    judgement: Option<&Findings>,
    now: UnixMillis,
) {
    let Some(judgement) = judgement else {
        // Upholds INCIDENT-1: the quiet time starts again. A rest goes on, but can end only after `QUIET_FOR` with judgements.
        for incident in &mut memory.incidents {
            match &mut incident.recheck_unix_ms {
                Some(at) => *at = now.plus(QUIET_FOR).0.max(*at),
                None => incident.quiet_unix_ms = None,
            }
        }
        return;
    };
    unknown::assign_runs(memory, wishes.uid, judgement, now);
    let may_open_unknown = unknown::may_open(&memory.incidents, judgement, now);
    let of_runs: Vec<_> =
        memory.incidents.iter().map(|it| judgement.of_unknown_runs(&unpack(&it.runs).collect())).collect();
    let mut all: Vec<_> = memory.incidents.drain(..).map(OpenIncident::of).collect();
    for (open, findings) in all.iter_mut().zip(&of_runs) {
        open.findings.extend(findings);
    }
    let new = assign(&mut all, wishes, judgement, now);
    open_new(&mut all, new.filter(|finding| !(wishes.urgent_only && finding.concern.can_wait)), wishes, now);
    deadlines::attach(&mut all);
    for mut open in all {
        let is_queued = memory.outbox.iter().any(|notice| notice.thread == open.last_notice().thread);
        if open.causes().next().is_none() {
            open.track_quiet(judgement, now);
            deadlines::remember(&mut open, now);
        } else {
            open.track_causes(judgement, now);
            failures::forget_recovered(&mut open, judgement);
            deadlines::remember(&mut open, now);
            let must_wait =
                !may_open_unknown && !open.is_announced() && unknown::is_about_runs(&open.incident);
            if !is_queued
                && !must_wait
                && let Some(kind) = open.due_message(wishes, now)
            {
                memory.outbox.push(open.announce(kind, now));
            }
        }
        if open.is_announced() || quiet_for(&open.incident, now) < QUIET_FOR {
            memory.incidents.push(Incident { members: pack(&open.members), ..open.incident });
        }
    }
}

/// Closes the incidents that have been quiet for long enough, and says how they ended. Call it after [`decide`].
pub fn resolve(
    memory: &mut ChannelMemory,
    state: &State,
    is_watched: &dyn Fn(&Schedule) -> bool,
    now: UnixMillis,
) {
    for incident in &mut memory.incidents {
        if incident.quiet_unix_ms.is_some() && unknown::is_being_repaired(state, incident) {
            incident.quiet_unix_ms = None;
        }
    }
    resolve_by(memory, |incident, last| ending::of(state, is_watched, incident, last), now);
}

fn resolve_by(
    memory: &mut ChannelMemory,
    ending_of: impl Fn(&Incident, &Notice) -> IncidentEnd,
    now: UnixMillis,
) {
    let mut resting_count = memory.incidents.iter().filter(|it| it.recheck_unix_ms.is_some()).count();
    for mut incident in std::mem::take(&mut memory.incidents) {
        let quiet = quiet_for(&incident, now);
        if quiet >= QUIET_FOR
            && incident.recheck_unix_ms.is_none_or(|at| at <= now.0)
            && let Some(last) = &incident.last
        {
            let ending = ending_of(&incident, last);
            if incident.recheck_unix_ms.is_some() {
                resting_count -= 1;
            }
            let left = ending.quiet_for.saturating_sub(quiet);
            if left.is_zero() || resting_count >= RESTING_MAX || is_opening_queued(memory, &last.thread) {
                memory.outbox.push(resolution(incident, ending.text, now));
                continue;
            }
            resting_count += 1;
            incident.last.get_or_insert_default().ended_unix_ms = ended_unix_ms(&incident);
            incident.recheck_unix_ms = Some(now.plus(left.min(quiet).min(RECHECK_MAX)).0);
        }
        memory.incidents.push(incident);
    }
}

/// Reports whether the opening of an incident is still in the outbox, so that a summary may replace its messages.
pub(crate) fn is_opening_queued(memory: &ChannelMemory, thread: &str) -> bool {
    memory.outbox.iter().any(|notice| notice.id == thread)
}

/// The time at which the cause ended. A manual run during the rest restarts the quiet time, but does not move this.
fn ended_unix_ms(incident: &Incident) -> Option<i64> {
    incident.last.as_ref()?.ended_unix_ms.or(incident.quiet_unix_ms)
}

fn resolution(incident: Incident, text: String, now: UnixMillis) -> Notice {
    let ended_unix_ms = ended_unix_ms(&incident);
    Notice {
        text,
        ended_unix_ms,
        next_step: String::new(),
        ..OpenIncident::of(incident).announce(Kind::Resolved, now)
    }
}

fn quiet_for(incident: &Incident, now: UnixMillis) -> Duration {
    incident.quiet_unix_ms.map_or(Duration::ZERO, |since| now.since(UnixMillis(since)))
}

/// A stored incident with its current findings, during one call of [`decide`].
struct OpenIncident<'a> {
    incident: Incident,
    members: BTreeSet<u64>,
    findings: Vec<&'a Finding>,
    /// True if the incident's own cause is gone, and `findings` has the causes that came after it.
    has_changed: bool,
    /// The deadlines that are at risk or missed because of it.
    deadlines: Vec<&'a Finding>,
}

/// Gives each finding to an existing incident, and returns the findings that need a new one.
///
/// It tries in turn: the incident with the finding's key or kind, one with the same error, one that has lost its own cause and has
/// most of the finding's members, and one whose advice has led to the finding.
fn assign<'a>(
    all: &mut [OpenIncident<'a>],
    wishes: ChannelSettings,
    judgement: &'a Findings,
    now: UnixMillis,
) -> impl Iterator<Item = &'a Finding> + use<'a> {
    let mut unassigned = Vec::new();
    for finding in judgement.found.iter().filter(|it| it.concern.cause() != Cause::UnknownOutcome) {
        let is_known = |open: &OpenIncident<'_>| {
            family(cause_of(&open.incident.key)) == Cause::Failing
                && !open.members.is_disjoint(&finding.members)
        };
        if wishes.tolerates(finding) && !all.iter().any(is_known) {
            continue;
        }
        let find = |key: &str, fits: &dyn Fn(&OpenIncident<'_>) -> bool| {
            all.iter().position(|open| open.incident.key == key && open.may_take(finding, now) && fits(open))
        };
        // An incident of many causes takes a new one only if that cannot get a message of its own.
        let index = find(&finding.key, &|open| !open.members.is_disjoint(&finding.members))
            .or_else(|| find(&finding.key, &|_| true))
            .or_else(|| {
                all.iter().position(|open| open.has_among_many(finding) && open.may_take(finding, now))
            })
            .or_else(|| {
                find(cause_name(finding), &|open| !open.is_announced() || active_count(all) >= INCIDENTS_MAX)
            });
        match index {
            Some(index) => all[index].findings.push(finding),
            None => unassigned.push(finding),
        }
    }
    unassigned.retain(|finding| {
        let Some(open) =
            all.iter_mut().find(|open| open.has_error_of(finding) && open.may_take(finding, now))
        else {
            return true;
        };
        // The key of an error changes when a second schedule gets it, and when only one is left.
        open.incident.key.clone_from(&finding.key);
        open.findings.push(finding);
        false
    });
    for open in all.iter_mut().filter(|open| open.findings.is_empty() && open.is_announced()) {
        // Ask for most members. The incident about one failed schedule must not take over the outage of its whole pool.
        let follows = |finding: &&Finding| {
            let shared = finding.members.intersection(&open.members).count();
            // The incident of a failure ends with the next success, and the question about it is another matter.
            ![finding.concern.cause(), cause_of(&open.incident.key)].contains(&Cause::OwesUnstated)
                && !deadlines::is_attached(open, finding)
                && open.may_take(finding, now)
                && 2 * shared > finding.members.len()
        };
        let following;
        (following, unassigned) = unassigned.into_iter().partition(follows);
        open.findings = following;
        open.has_changed = !open.findings.is_empty();
    }
    unassigned.retain(|finding| {
        let Some(open) = all.iter_mut().find(|open| open.has_led_to(finding) && open.may_take(finding, now))
        else {
            return true;
        };
        open.has_changed |= open.findings.is_empty();
        open.findings.push(finding);
        false
    });
    unassigned.retain(|finding| !wishes.tolerates(finding));
    unassigned.into_iter()
}

/// Opens incidents for new findings (INCIDENT-3).
fn open_new<'a>(
    all: &mut Vec<OpenIncident<'a>>,
    new: impl Iterator<Item = &'a Finding>,
    wishes: ChannelSettings,
    now: UnixMillis,
) {
    let mut kinds = BTreeMap::<_, Vec<_>>::new();
    new.for_each(|finding| {
        kinds.entry((finding.concern.can_wait, cause_name(finding))).or_default().push(finding)
    });
    for ((_, kind), findings) in kinds {
        let are_many = findings.len() > SINGLES_MAX || active_count(all) + findings.len() > INCIDENTS_MAX;
        for findings in findings.chunks(if are_many { findings.len() } else { 1 }) {
            let key = if are_many { kind } else { &findings[0].key };
            let incident =
                new_incident(key, findings, format!("{}-{}-{}", wishes.uid, now.0, all.len()), now);
            all.push(OpenIncident { findings: findings.to_vec(), ..OpenIncident::of(incident) });
        }
    }
}

/// A new incident for one or more causes of one kind.
fn new_incident(key: &str, findings: &[&Finding], thread: String, now: UnixMillis) -> Incident {
    let concern = &findings[0].concern;
    let last = Notice {
        thread,
        first_cause: cause_name(findings[0]).to_owned(),
        urgent: !concern.can_wait,
        since_unix_ms: concern.since.as_ref().and_then(belfry_schedule::instant).unwrap_or(now.0),
        ..Notice::default()
    };
    Incident {
        key: key.to_owned(),
        last: Some(describe(findings, last)),
        opened_unix_ms: now.0,
        pruned_unix_ms: now.0,
        ..Incident::default()
    }
}

/// The number of incidents that count against [`INCIDENTS_MAX`].
fn active_count(all: &[OpenIncident<'_>]) -> usize {
    all.iter()
        .filter(|open| !unknown::is_about_runs(&open.incident) && open.incident.recheck_unix_ms.is_none())
        .count()
}

impl OpenIncident<'_> {
    fn of(incident: Incident) -> Self {
        Self {
            members: unpack(&incident.members).collect(),
            incident,
            findings: Vec::new(),
            has_changed: false,
            deadlines: Vec::new(),
        }
    }

    fn last_notice(&mut self) -> &Notice {
        self.incident.last.get_or_insert_default()
    }

    fn causes(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().chain(&self.deadlines).map(|finding| &**finding)
    }

    fn is_announced(&self) -> bool {
        self.incident.told_count > 0
    }

    /// Reports whether the incident stands for many causes of a finding's kind, and has one of its members.
    ///
    /// A schedule that owes each period stays in the incident of its failures when a later run succeeds.
    fn has_among_many(&self, finding: &Finding) -> bool {
        let key = &self.incident.key;
        let is_left_owed = key == Cause::Failing.as_str_name()
            && finding.concern.cause() == Cause::NotServed
            && finding.members.is_subset(&self.members);
        is_left_owed || (key == cause_name(finding) && !self.members.is_disjoint(&finding.members))
    }

    /// Reports whether a finding has the error of an incident that has no other cause now (INCIDENT-6).
    fn has_error_of(&self, finding: &Finding) -> bool {
        self.findings.is_empty()
            && !finding.pattern.is_empty()
            && self.incident.pattern == finding.pattern
            && cause_of(&self.incident.key) == finding.concern.cause()
    }

    /// Reports whether a finding is owed work that a person has left while dealing with this incident (INCIDENT-6).
    ///
    /// `load` hangs, so `publish` will be late, and the message advises a cancel. The cancel leaves the period of `load` owed.
    fn has_led_to(&self, finding: &Finding) -> bool {
        let is_advised = |last: &Notice| finding.concern.runs.contains(&last.run);
        let is_awaited = |own: &&Finding| !own.work.subjects.is_disjoint(&finding.work.subjects);
        finding.work.is_left_by_person
            && self.is_announced()
            && (!self.members.is_disjoint(&finding.members)
                || self.incident.last.as_ref().is_some_and(is_advised)
                || self.findings.iter().any(is_awaited))
    }

    /// Reports whether a finding may join. An urgent one needs an urgent incident. A resting incident takes only a relapse.
    ///
    /// `sync` has no slot at 02:00 and runs at 02:10. If its pool loses all executors at 03:00, another incident opens.
    fn may_take(&self, finding: &Finding, now: UnixMillis) -> bool {
        if self.incident.recheck_unix_ms.is_some() || quiet_for(&self.incident, now) >= QUIET_FOR {
            let own = cause_of(&self.incident.key);
            let is_alike = own == finding.concern.cause() || can_alternate(own, finding.concern.cause());
            let is_of_others = !self.members.is_empty() && self.members.is_disjoint(&finding.members);
            if !is_alike || is_of_others {
                return false;
            }
        }
        finding.concern.can_wait || self.incident.last.as_ref().is_some_and(|last| last.urgent)
    }

    /// Updates an incident without findings. Its quiet time runs only while no member may still have the cause (INCIDENT-2).
    fn track_quiet(&mut self, judgement: &Findings, now: UnixMillis) {
        self.incident.changed_unix_ms = None;
        // Further UNKNOWN runs of its members belong to other incidents.
        let follows_members = self.is_announced() && !unknown::is_about_runs(&self.incident);
        if follows_members
            && self.members.iter().any(|member| judgement.may_have_cause(&self.incident.key, *member))
        {
            self.incident.quiet_unix_ms = None;
        } else {
            self.incident.quiet_unix_ms.get_or_insert(now.0);
        }
    }

    /// Updates an incident with findings: notes a relapse, takes over a changed cause, and removes and adds members.
    fn track_causes(&mut self, judgement: &Findings, now: UnixMillis) {
        let incident = &mut self.incident;
        incident.last.get_or_insert_default().ended_unix_ms = None;
        let was_quiet = incident.quiet_unix_ms.take().is_some();
        let has_rested = incident.recheck_unix_ms.take().is_some();
        if (was_quiet || has_rested) && incident.told_count > 0 {
            incident.has_relapsed = true;
        }
        let may_prune = !self.has_changed && !self.findings.is_empty();
        if may_prune
            && !incident.has_relapsed
            && now.since(UnixMillis(incident.pruned_unix_ms)) >= PRUNE_EVERY
        {
            let before = self.members.len();
            let is_found =
                |member: &u64| self.findings.iter().any(|finding| finding.members.contains(member));
            self.members
                .retain(|member| judgement.may_have_cause(&incident.key, *member) || is_found(member));
            if self.members.len() < before {
                incident.pruned_unix_ms = now.0;
            }
        }
        if self.has_changed {
            // Restart the wait whenever the new causes lose members. A backlog that is draining needs no message.
            let count = self.findings.iter().map(|finding| finding.members.len() as u64).sum();
            let since = if count >= incident.changed_count { incident.changed_unix_ms } else { None };
            let Some(since) = since else {
                (incident.changed_unix_ms, incident.changed_count) = (Some(now.0), count);
                return;
            };
            if now.since(UnixMillis(since)) < UPDATE_EVERY {
                return;
            }
            // The other causes get incidents of their own by the next judgement.
            self.findings.truncate(1);
            let first = self.findings[0];
            if !is_flap(incident, first.concern.cause()) {
                self.members.clear();
                incident.has_news = true;
            }
            incident.key.clone_from(&first.key);
            incident.runs.clear();
            incident.pattern.clear();
            self.has_changed = false;
        }
        incident.changed_unix_ms = None;
        match self.findings.first() {
            Some(own) if own.key != incident.key => incident.pattern.clear(),
            // Keep the error that was announced. Another error of the same schedule may be a new outage.
            Some(own) if incident.told_count == 0 || incident.pattern.is_empty() => {
                incident.pattern.clone_from(&own.pattern);
            }
            Some(_) | None => {}
        }
        for member in self.findings.iter().flat_map(|finding| &finding.members) {
            incident.has_news |= self.members.len() < MEMBERS_MAX && self.members.insert(*member);
        }
    }

    /// The kind of message that an incident with findings needs now, if any.
    fn due_message(&mut self, wishes: ChannelSettings, now: UnixMillis) -> Option<Kind> {
        let silent_for = now.since(UnixMillis(self.last_notice().unix_ms));
        if wishes.urgent_only && self.causes().all(|finding| finding.concern.can_wait) {
            None
        } else if !self.is_announced() {
            (now.since(UnixMillis(self.incident.opened_unix_ms)) >= GATHER_FOR).then_some(Kind::Opened)
        } else if !self.has_changed && self.update_after().is_some_and(|after| silent_for >= after) {
            Some(Kind::Updated)
        } else {
            wishes.remind.filter(|remind| silent_for >= *remind).map(|_| Kind::Reminder)
        }
    }

    /// The time from the last message to the next update. `None` if there is no news.
    fn update_after(&self) -> Option<Duration> {
        let incident = &self.incident;
        if incident.has_news || stopped_repairs::unannounced(self).is_some() {
            return Some(UPDATE_EVERY);
        }
        failures::update_after(self).into_iter().chain(self.owed_update_after()).min()
    }

    /// The time from the last message to an update about more owed work. `None` if there is no more.
    fn owed_update_after(&self) -> Option<Duration> {
        let incident = &self.incident;
        let announced_at = UnixMillis(incident.last.as_ref()?.unix_ms);
        // A leader of feature level 7 does not store `newest_unix_ms`.
        let covered_until =
            if incident.newest_unix_ms == 0 { announced_at.0 } else { incident.newest_unix_ms };
        if self.newest_at().0 <= covered_until {
            return None;
        }
        let age = announced_at.since(UnixMillis(incident.opened_unix_ms));
        Some(age.saturating_mul(4).clamp(OWED_UPDATE_EVERY.0, OWED_UPDATE_EVERY.1))
    }

    fn newest_at(&self) -> UnixMillis {
        self.causes().map(|finding| finding.work.newest_at).max().unwrap_or_default()
    }

    /// Builds the next message, and records it as the incident's last one.
    fn announce(&mut self, kind: Kind, now: UnixMillis) -> Notice {
        if kind == Kind::Opened && unknown::is_about_runs(&self.incident) {
            // The wait before the next incident about UNKNOWN runs counts from this message.
            self.incident.opened_unix_ms = now.0;
        }
        if kind == Kind::Updated {
            // The message names only the first cause, so put the newest one first.
            self.findings.sort_by_key(|finding| {
                Reverse((finding.work.newest_at, finding.concern.since.map(|since| since.seconds)))
            });
        }
        if self.findings.iter().any(|finding| finding.work.is_left_by_person) {
            // The incident has opened for a deadline, which now waits for this work.
            self.deadlines.extend(self.findings.extract_if(.., |finding| deadlines::is_deadline(finding)));
        }
        let of_repair = stopped_repairs::announce(self);
        let (last, count) = (self.last_notice().clone(), self.incident.told_count);
        let id = if count == 0 { last.thread.clone() } else { format!("{}-{count}", last.thread) };
        let causes = if self.findings.is_empty() { &self.deadlines } else { &self.findings };
        let mut notice = describe(causes, Notice { kind: kind.into(), id, unix_ms: now.0, ..last });
        let owed: u64 = self.findings.iter().map(|finding| finding.work.owed_count).sum();
        let periods = format!(" {owed} owed periods");
        let is_of_repair = of_repair.is_some();
        if let Some((text, failed_run)) = of_repair {
            notice.text = text;
            notice.run = failed_run.unwrap_or(notice.run);
        }
        failures::announce(self, &mut notice.text);
        if !is_of_repair && kind != Kind::Opened && owed > 1 && !notice.text.contains(&periods) {
            notice.text += &format!(";{periods} so far");
        }
        if !self.findings.is_empty() {
            for deadline in self.deadlines.iter().take(SINGLES_MAX) {
                notice.text += &format!("; {}", deadlines::headline(deadline));
            }
        }
        self.incident.newest_unix_ms = self.newest_at().0;
        (self.incident.told_count, self.incident.has_news) = (count.saturating_add(1), false);
        self.incident.last.insert(notice).clone()
    }
}

/// Reports whether a change to `cause` may recur with each period, and so deserves no update.
///
/// A schedule that owes each period is FAILING at 02:00, NOT_SERVED after its success at 03:00, and FAILING at 04:00.
fn is_flap(incident: &Incident, cause: Cause) -> bool {
    can_alternate(cause_of(&incident.key), cause)
        && (family(cause) == Cause::Failing || incident.has_relapsed)
}

/// Reports whether a schedule can switch between these two causes from run to run.
fn can_alternate(one: Cause, other: Cause) -> bool {
    matches!(
        (one, other),
        (Cause::Failing | Cause::NotServed, Cause::Failing | Cause::NotServed)
            | (Cause::AtRisk | Cause::NotDone, Cause::AtRisk | Cause::NotDone)
    )
}

fn cause_name(finding: &Finding) -> &'static str {
    finding.concern.cause().as_str_name()
}

/// Fills in the text, the schedules and the next step of a notice. Without findings, the notice stays as it is.
fn describe(findings: &[&Finding], notice: Notice) -> Notice {
    let Some((Finding { concern, repair_all, run, .. }, others)) = findings.split_first() else {
        return notice;
    };
    let further = match others.len() as u64 {
        0 => String::new(),
        count => format!(" (and {})", words::counted(count, "more cause", "more causes")),
    };
    let schedule_count: u64 = findings.iter().map(|finding| finding.concern.schedule_count).sum();
    let schedules = findings.iter().flat_map(|finding| &finding.concern.schedules);
    let page = match (concern.cause(), concern.schedules.first()) {
        (Cause::ChannelFailing, _) => "channels",
        (_, Some(schedule)) if schedule_count == 1 => schedule,
        _now => "",
    };
    let next_step = match repair_all {
        Some(all) if schedule_count > 1 && others.iter().all(|other| other.repair_all == *repair_all) => {
            words::step(all)
        }
        // A single repair cannot select just these namespaces.
        Some(_) if !others.is_empty() && others.iter().all(|other| other.repair_all.is_some()) => {
            "See each cause with its repair: `belfry report -N -`".to_owned()
        }
        Some(_) | None => next_step(concern),
    };
    Notice {
        cause: concern.cause().as_str_name().to_owned(),
        text: format!("{}{further}", concern.text),
        schedule_count,
        schedules: schedules.take(SINGLES_MAX).cloned().collect(),
        run: run.clone(),
        next_step,
        page: page.to_owned(),
        ..notice
    }
}

/// The advice in a message: the first step that changes something, or else the first step. If it starts an executor, a second step
/// may follow for the case that a deploy has removed the handler, or has left Belfry. A question comes with both its answers.
pub fn next_step(concern: &pb::Concern) -> String {
    let acts = concern.steps.iter().find(|step| step.action() != pb::step::Action::Inspect);
    let is_after_deploy = |step: &&pb::Step| {
        acts.is_some_and(|first| first.action() == pb::step::Action::StartExecutor)
            && (step.action() == pb::step::Action::CancelRun || step.command.starts_with("belfry owner "))
    };
    let second = concern
        .steps
        .iter()
        .find(|step| is_after_deploy(step) || step.action() == pb::step::Action::OweLatest);
    let steps = acts.or(concern.steps.first()).into_iter().chain(second);
    words::steps(&steps.cloned().collect::<Vec<_>>())
}

/// A message that belongs to no incident.
pub fn single(kind: Kind, id: String, at: UnixMillis) -> Notice {
    let (cause, thread) = (kind.as_str_name().to_owned(), id.clone());
    let first_cause = cause.clone();
    Notice {
        kind: kind.into(),
        id,
        thread,
        cause,
        first_cause,
        unix_ms: at.0,
        since_unix_ms: at.0,
        ..Notice::default()
    }
}

/// Encodes ascending numbers as their differences, which take a byte or two each: 100, 101, 105 become 100, 1, 4.
pub fn pack<'a>(numbers: impl IntoIterator<Item = &'a u64>) -> Vec<u64> {
    numbers.into_iter().scan(0, |before, number| Some(number - std::mem::replace(before, *number))).collect()
}

/// Reverses [`pack`].
pub fn unpack(distances: &[u64]) -> impl Iterator<Item = u64> {
    distances.iter().scan(0_u64, |number, distance| {
        *number = number.saturating_add(*distance);
        Some(*number)
    })
}

#[cfg(test)]
mod tests;
