//! The work behind a cause, by which an incident tells new trouble from the trouble that it has reported.

use std::collections::BTreeSet;

use belfry_core::UnixMillis;
use belfry_proto::v1::concern::Cause;

use super::facts::Suspect;
use super::findings::family;
use super::judge::Affected;
use super::stopped_repair::StoppedRepair;

/// The work behind one cause.
#[derive(Clone, Debug, Default)]
pub(crate) struct AffectedWork {
    /// The time of its newest debt, slow run or missed deadline.
    pub(crate) newest_at: UnixMillis,
    /// The periods that need a person, or those that the report of the last day counts if they are more.
    pub(crate) owed_count: u64,
    /// The most failures in a row of its schedules, if a channel may tolerate all of them.
    pub(crate) tolerable_failures: Option<u32>,
    /// The resource names of its runs, and of its schedules that owe work. A deadline has those that it waits for.
    pub(crate) subjects: BTreeSet<String>,
    /// True if a person has cancelled or settled the run behind the debt of each of its schedules.
    pub(crate) is_left_by_person: bool,
    /// The repairs that have ended before this work was done, one entry for each.
    pub(crate) stopped_repairs: Vec<StoppedRepair>,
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
                // Its steps are those for the head of its chain. Work that is yet to come has no cause to share.
                let step = late.steps.last().filter(|step| **step != crate::steps::see_runs(&step.subject));
                self.subjects.insert(step.map(|step| step.subject.clone()).unwrap_or_default());
            }
            (_, _) => {}
        }
    }
}

/// Reports whether failures are all that is wrong with a schedule, and a later run will succeed or add to them.
///
/// The run of 02:00 fails, and that of 03:00 expires. The failures in a row may stay at one for ever, so it is told now.
fn is_tolerable(suspect: &Suspect) -> bool {
    let is_newest_owed = suspect.owed.as_ref().is_some_and(|it| it.at == it.last);
    suspect.may_recover && is_newest_owed && suspect.pause.is_none() && suspect.success_missed_at.is_none()
}
