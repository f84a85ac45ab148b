//! Summarises entries of the audit, and finds the entries that affected one instant.

use belfry_core::change::{Change, Choices, NamedRun, Release, Work};
use belfry_core::coverage::Window;
use belfry_core::repair::Mode;
use belfry_core::run::{Resolution, Series};
use belfry_core::{Schedule, ScheduleId, ScheduleKey, State, UnixMillis};
use belfry_proto::v1 as pb;
use pb::fact::Kind;

use crate::names::{self, RunKey};
use crate::run::facts::at;
use crate::words::{counted, time};

/// The most schedules, periods or runs in one list of a summary.
const NAMED_MAX: usize = 3;

/// The most entries that the explanation of one instant names.
const FACTS_MAX: usize = 20;

/// The most entries that one step of a [`Search`] reads: about a millisecond.
const READ_PER_STEP: usize = 10_000;

/// The times of audit entries may be out of order by this much, because the clocks of two leaders can differ.
pub const ORDERED_WITHIN: std::time::Duration = std::time::Duration::from_secs(3600);

/// Adds the details of an entry to its message, with the work of at most `work_max` schedules.
pub fn add_details(change: &Change, work_max: usize, message: &mut pb::Change) {
    let Some(details) = &change.details else { return };
    let Choices { takes_doubtful, takes_restored, since } = details.choices;
    (message.possibly_done, message.restored) = (takes_doubtful, takes_restored);
    if let Some(until) = since.filter(|_| change.note.method == "PauseSchedule") {
        (message.until_time, message.summary) =
            (Some(crate::wire::timestamp(until)), format!("until {}", time(until)));
        return;
    }
    message.since_time = since.map(crate::wire::timestamp);
    let Some(namespace) = change.namespace() else {
        message.summary = since.map(|at| format!("went back to a copy of {}", time(at))).unwrap_or_default();
        return;
    };
    let schedule = |name: &str| names::schedule_name(&ScheduleKey::new(namespace, name));
    if let Some(mode) = details.mode {
        message.repair_mode = mode as i32;
    }
    let period = |window: &Window| pb::change::Period {
        start_time: Some(crate::wire::timestamp(window.start)),
        end_time: Some(crate::wire::timestamp(window.end)),
    };
    let run = |run: &NamedRun| pb::change::Run {
        id: run_id(run),
        nominal_time: Some(crate::wire::timestamp(run.window.end)),
        verdict: run.verdict.map_or(0, |verdict| verdict as i32),
    };
    let work = |work: &Work| pb::change::Work {
        schedule: schedule(&work.name),
        periods: work.periods.iter().map(period).collect(),
        runs: work.runs.iter().map(run).collect(),
    };
    message.work = details.work.iter().take(work_max).map(work).collect();
    message.declaration = details.release.as_ref().map(|release| pb::change::Declaration {
        owner: names::owner_name(&ScheduleKey::new(namespace, release.owner.clone())),
        version: release.version,
        renamed: release.renamed.iter().map(|(former, new)| (schedule(former), schedule(new))).collect(),
        retired: release.retired.iter().map(|name| schedule(name)).collect(),
    });
    message.summary = match (&details.release, since) {
        (Some(release), _) => of_release(release),
        (None, Some(since)) => format!("another scheduler did the work before {}", time(since)),
        (None, None) => format!("{}{}", of_work(change), risks(details.choices)),
    };
}

fn run_id(run: &NamedRun) -> String {
    names::run_id(RunKey { nominal_at: run.window.end, series: run.series })
}

fn of_release(release: &Release) -> String {
    let renamed = listed(release.renamed.iter().map(|(former, new)| format!("{former} to {new}")));
    let retired = listed(release.retired.iter().map(ToString::to_string));
    let mut text = format!("version {} of {}", release.version, release.owner);
    for (verb, names) in [("renamed", renamed), ("retired", retired)] {
        if !names.is_empty() {
            text.push_str(&format!("; {verb} {names}"));
        }
    }
    text
}

/// The summary of a repair, a dismissal, a backfill or a verdict. Empty for other entries, whose resource name is enough.
fn of_work(change: &Change) -> String {
    let verb = match mode_of(change) {
        Some(Mode::Done) => "recorded as done by hand: ",
        Some(Mode::Run) => "owed work: ",
        Some(Mode::Stale) => "owed and stale work: ",
        None if change.work().iter().all(|work| work.periods.is_empty()) => {
            let verdict = change.work().iter().flat_map(|work| &work.runs).find_map(|run| run.verdict);
            return verdict.map(|it| format!("verdict: {}", in_words(it))).unwrap_or_default();
        }
        None => "",
    };
    let one = |work: &Work| {
        let periods = work.periods.iter().map(|it| format!("{} to {}", time(it.start), time(it.end)));
        let runs = work.runs.iter().filter_map(|run| match run.verdict {
            Some(verdict) => Some(format!("verdict on {}: {}", run_id(run), in_words(verdict))),
            None => run.window.is_empty().then(|| run_id(run)),
        });
        match listed(runs.chain(periods)) {
            none if none.is_empty() => work.name.to_string(),
            all => format!("{} ({all})", work.name),
        }
    };
    match listed(change.work().iter().map(one)) {
        none if none.is_empty() => "nothing was left to do".to_owned(),
        all => format!("{verb}{all}"),
    }
}

/// The clause about the work for which the caller of a repair has vouched. Empty if there is none.
fn risks(choices: Choices) -> &'static str {
    match (choices.takes_doubtful, choices.takes_restored) {
        (false, false) => "",
        (true, false) => "; vouched for work that may be done already",
        (false, true) => "; vouched for periods from before a restore",
        (true, true) => "; vouched for work that may be done already, and for periods from before a restore",
    }
}

fn mode_of(change: &Change) -> Option<Mode> {
    change.details.as_ref()?.mode
}

fn in_words(verdict: Resolution) -> &'static str {
    match verdict {
        Resolution::Succeeded => "succeeded",
        Resolution::Failed => "failed",
        Resolution::DidNotRun => "did not run",
    }
}

/// The first few texts, and the number of the others.
fn listed(mut texts: impl Iterator<Item = String>) -> String {
    let first = texts.by_ref().take(NAMED_MAX).collect::<Vec<_>>().join(", ");
    match texts.count() {
        0 => first,
        more => format!("{first} and {}", counted(more as u64, "other", "others")),
    }
}

/// A search of the audit for all that people did to one instant. It goes step by step, so that no lock is held for long.
#[derive(Debug)]
pub struct Search {
    namespace: String,
    /// The id of the schedule or item, and that of its group. They are equal unless it is an item.
    ids: [ScheduleId; 2],
    /// Their present and former names.
    names: Vec<String>,
    is_one_off: bool,
    instant: UnixMillis,
    /// True if a pause has excused the instant, until the search has found that pause.
    was_paused: bool,
    /// The next step reads the entries before this sequence number.
    before: u64,
    /// The facts so far, the newest first.
    facts: Vec<pb::Fact>,
    /// The number of resumes before the instant whose pauses are yet to be read. Those pauses did not excuse the instant.
    resumes: usize,
}

impl Search {
    /// Starts a search for an instant of a schedule or item. `period` says whether to look for a pause.
    pub fn new(state: &State, schedule: &Schedule, instant: UnixMillis, period: Option<&pb::Period>) -> Self {
        let former = state.ownership(schedule).into_iter().flat_map(|it| &it.former_names);
        let names = [&schedule.key.name, &schedule.key.declared().name].map(ToString::to_string);
        Self {
            namespace: schedule.key.namespace.to_string(),
            ids: [schedule.id, state.declared(schedule.id)],
            names: names.into_iter().chain(former.map(ToString::to_string)).collect(),
            is_one_off: schedule.definition.is_reminder(),
            instant,
            was_paused: period.is_some_and(|period| period.cause() == pb::period::Cause::Paused),
            before: u64::MAX,
            facts: Vec::new(),
            resumes: 0,
        }
    }

    /// Looks at some entries. Reports whether there are more to look at.
    pub fn step(&mut self, state: &State) -> bool {
        let changes = state.changes_in(&self.namespace, self.is_one_off, self.before);
        for (read, (sequence, change)) in changes.enumerate() {
            if read == READ_PER_STEP {
                return true;
            }
            self.before = sequence;
            // Only a pause, or the trigger of a one-off, can affect an instant that has not come.
            let is_earlier = change.at.plus(ORDERED_WITHIN) < self.instant;
            if (is_earlier && !self.was_paused && !self.is_one_off) || self.facts.len() == FACTS_MAX {
                break;
            }
            self.look_at(change);
        }
        false
    }

    fn look_at(&mut self, change: &Change) {
        let named = names::schedule_in(&change.note.resource);
        let is_named = named.is_some_and(|name| self.names.iter().any(|own| own == name));
        let method = change.note.method.as_str();
        let is_before_pause = is_named && self.was_paused && change.at <= self.instant;
        if is_before_pause && method == "ResumeSchedule" {
            self.resumes += 1;
        } else if is_before_pause && method == "PauseSchedule" && self.resumes > 0 {
            self.resumes -= 1;
        } else if is_before_pause && method == "PauseSchedule" {
            self.facts.push(audited_fact(change, "paused the schedule"));
            self.was_paused = false;
        } else if let Some(did) = self.action_in_words(change, is_named) {
            self.facts.push(audited_fact(change, &did));
        }
    }

    /// Says what a change did to the instant, such as "cancelled its run". `None` if it did not affect the instant.
    fn action_in_words(&self, change: &Change, is_named: bool) -> Option<String> {
        let is_own = |work: &&Work| self.ids.contains(&work.schedule) || work.name == self.names[0];
        let (mut is_taken_up, mut verdict) = (false, None);
        for work in change.work().iter().filter(is_own) {
            is_taken_up |= work.periods.iter().any(|period| period.has(self.instant));
            for run in work.runs.iter().filter(|run| run.has(self.instant)) {
                is_taken_up |= run.verdict.is_none() || mode_of(change).is_none();
                verdict = verdict.or(run.verdict);
            }
        }
        // An entry of a lower feature level has only the name of its run.
        if is_named && change.details.is_none() {
            let run = names::parse_run(&change.note.resource, usize::MAX).ok();
            is_taken_up =
                run.is_some_and(|(_, run)| run.nominal_at == self.instant && run.series != Series::Manual);
        }
        let verdict = verdict.map(|it| format!("gave the verdict \"{}\" on its run", in_words(it)));
        let did = match (change.note.method.as_str(), mode_of(change)) {
            _ if !is_taken_up => return verdict,
            (_, Some(Mode::Done)) => "recorded its work as done by hand",
            (_, Some(Mode::Run | Mode::Stale)) => "started a repair of it",
            ("ResolveRun", _) => return verdict.or_else(|| Some("gave a verdict on its run".to_owned())),
            ("DismissDebt", _) => "dismissed its work",
            ("CancelRun", _) => "cancelled its run",
            ("RepeatRun" | "MakeUp", _) => "had it run again",
            ("TriggerSchedule", _) => "triggered it by hand",
            ("CreateBackfill", _) => "started a backfill of a range that includes it",
            ("CancelBackfill" | "StopRepair", _) => {
                "stopped a backfill or repair of a range that includes it"
            }
            _changes_no_work => return None,
        };
        Some(verdict.map_or_else(|| did.to_owned(), |verdict| format!("{verdict}, and {did}")))
    }

    /// Returns the facts that were found and are not among `known`, the oldest first.
    pub fn facts(self, known: &[pb::Fact]) -> Vec<pb::Fact> {
        let is_of_a_person = |fact: &&pb::Fact| {
            use Kind::{CancelAsked, Paused, Repeated, Resolved, Triggered};
            matches!(fact.kind(), CancelAsked | Paused | Repeated | Resolved | Triggered)
        };
        let is_known =
            |fact: &pb::Fact| known.iter().filter(is_of_a_person).any(|known| known.time == fact.time);
        self.facts.into_iter().rev().filter(|fact| !is_known(fact)).collect()
    }
}

/// The fact that the caller of a change did something.
fn audited_fact(change: &Change, did: &str) -> pb::Fact {
    let actor =
        [&change.actor, &change.note.person, &change.note.caller].into_iter().find(|name| !name.is_empty());
    let reason = if change.reason.is_empty() { String::new() } else { format!(": {}", change.reason) };
    pb::Fact {
        actor: actor.map(ToString::to_string).unwrap_or_default(),
        text: format!("{did}{reason}"),
        ..at(Kind::Audited, change.at)
    }
}
