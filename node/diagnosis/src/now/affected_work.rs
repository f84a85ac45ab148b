//! Sums up the work that a cause affects. An incident uses this to notice new failures, and to relate causes to one another.

use std::collections::BTreeSet;

use belfry_core::UnixMillis;
use belfry_proto::v1::concern::Cause;
use belfry_schedule::each::declared;
use xxhash_rust::xxh3::xxh3_64;

use super::facts::Suspect;
use super::findings::family;
use super::judge::Affected;
use super::stopped_repair::StoppedRepair;
use crate::{error_pattern, names};

/// The work that one cause affects.
#[derive(Clone, Debug, Default)]
pub(crate) struct AffectedWork {
    /// The last time at which a period became owed, a run became slow, or a deadline was missed.
    pub(crate) newest_at: UnixMillis,
    /// The number of owed periods that need attention, or of those in the report of the last day if they are more.
    pub(crate) owed_count: u64,
    /// The longest series of failures among its schedules. `None` unless each of them [is tolerable](is_tolerable).
    pub(crate) tolerable_failures: Option<u32>,
    /// The resource names of the affected runs and owing schedules. For a deadline, those of the work that it waits for.
    pub(crate) subjects: BTreeSet<String>,
    /// True if each of its schedules owes work because a person has cancelled or settled a run.
    pub(crate) is_left_by_person: bool,
    /// The repairs that have ended before this work was done, one entry for each.
    pub(crate) stopped_repairs: Vec<StoppedRepair>,
    /// Its schedules and items that fail, owe work or cannot start.
    pub(crate) failures: Vec<Failure>,
}

/// A schedule or an item that fails, owes work or cannot start.
#[derive(Clone, Debug, Default)]
pub(crate) struct Failure {
    pub(crate) member: u64,
    /// The short name of the schedule, also for an item.
    pub(crate) name: String,
    pub(crate) owes_each: bool,
    /// The hash of the pattern of its error, and that error.
    pub(crate) error: Option<(u32, String)>,
}

impl Failure {
    fn of(cause: Cause, suspect: &Suspect) -> Self {
        let error = if cause == Cause::CannotStart {
            suspect
                .blocked_run
                .as_ref()
                .map(|run| (error_pattern::pattern(&run.message), run.message.clone()))
        } else {
            let run = suspect.owed.as_ref().and_then(|owed| owed.run.as_ref());
            run.filter(|run| run.ended_by.is_none()).map(|run| (run.pattern.clone(), run.message.clone()))
        };
        let hashed = |(pattern, message): (String, String)| {
            // A command without output still has its exit code.
            let pattern = if pattern.is_empty() { error_pattern::pattern(&message) } else { pattern };
            (xxh3_64(pattern.as_bytes()) as u32, message)
        };
        Self {
            member: suspect.id.0,
            name: names::short(declared(&suspect.name)),
            owes_each: suspect.owes_each,
            error: error.filter(|(_, message)| !message.is_empty()).map(hashed),
        }
    }
}

impl AffectedWork {
    pub(super) fn of(cause: Cause, affected: &Affected<'_>) -> Self {
        let mut work = Self::default();
        work.subjects
            .extend(affected.unsettled.iter().flat_map(|it| [it.run.1.clone(), it.schedule.clone()]));
        let suspects = || affected.schedules.values().flatten();
        for suspect in suspects() {
            work.add(cause, suspect);
        }
        if cause == Cause::Failing && suspects().all(|suspect| is_tolerable(suspect)) {
            work.tolerable_failures = suspects().map(|suspect| suspect.failures_in_a_row.max(1)).max();
        }
        if family(cause) == Cause::Failing {
            let mut runs = suspects().map(|it| it.owed.as_ref().and_then(|it| it.run.as_ref()));
            work.is_left_by_person = runs.all(|run| run.is_some_and(|run| run.ended_by.is_some()));
        }
        if matches!(family(cause), Cause::Failing | Cause::StaleRuns) {
            let mut starts = BTreeSet::new();
            let repairs = suspects().filter_map(|it| it.stopped_repair.as_deref());
            work.stopped_repairs.extend(repairs.filter(|it| starts.insert(it.started_at)).cloned());
        }
        if family(cause) == Cause::Failing || cause == Cause::CannotStart {
            work.failures = suspects().map(|suspect| Failure::of(cause, suspect)).collect();
        }
        work
    }

    fn add(&mut self, cause: Cause, suspect: &Suspect) {
        match (family(cause), suspect) {
            (Cause::Failing, Suspect { owed: Some(owed), reported, owed_at, .. }) => {
                self.newest_at = self.newest_at.max(owed.since).max(owed_at.unwrap_or_default());
                self.owed_count += owed.count.max(reported.as_ref().map_or(0, |it| it.count));
                self.subjects.insert(suspect.name.clone());
            }
            (Cause::Slow, Suspect { slow: Some(slow), .. }) => {
                self.newest_at = self.newest_at.max(slow.since);
                self.subjects.insert(slow.run.1.clone());
            }
            (Cause::NoExecutor, Suspect { waiting: Some(waiting), .. }) => {
                self.subjects.insert(waiting.run.1.clone());
            }
            (Cause::NotDone, Suspect { late: Some(late), .. }) => {
                if cause == Cause::NotDone {
                    self.newest_at = self.newest_at.max(late.since);
                }
                // The steps name the work that causes the delay. Work without a run gets an empty subject, which no cause explains.
                let step = late.steps.last().filter(|step| **step != crate::steps::see_runs(&step.subject));
                self.subjects.insert(step.map(|step| step.subject.clone()).unwrap_or_default());
            }
            (_, _) => {}
        }
    }
}

/// Reports whether a channel may wait for more failures: nothing else is wrong, and a later run will succeed or fail again.
///
/// The run of 02:00 fails, and that of 03:00 expires. The count of failures may stay at one for ever, so the channel must not wait.
fn is_tolerable(suspect: &Suspect) -> bool {
    let is_newest_owed = suspect.owed.as_ref().is_some_and(|it| it.at == it.last);
    suspect.may_recover && is_newest_owed && suspect.pause.is_none() && suspect.success_missed_at.is_none()
}
