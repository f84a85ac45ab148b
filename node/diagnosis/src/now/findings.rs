//! The causes in a form that can be followed from one judgement to the next, as channels do.

use std::collections::{BTreeMap, BTreeSet};

use belfry_proto::v1 as pb;
use pb::concern::Cause;
use pb::step::Action;

use super::facts::{Doubts, Facts};
use super::judge::{self, Why};
use crate::causes::traits;

/// Sets the members that are nodes apart from those that are schedules.
const NODE: u64 = 1 << 63;

/// One judgement.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// The causes, the most urgent first.
    pub found: Vec<Finding>,
    /// The members that have a cause of a family, or have yet to show that it is over.
    unwell: BTreeSet<(Cause, u64)>,
}

impl Findings {
    /// A judgement of some causes, and of the members that have yet to show that a cause is over.
    pub fn new(found: Vec<Finding>, doubts: impl IntoIterator<Item = (Cause, u64)>) -> Self {
        let certain =
            found.iter().flat_map(|it| it.members.iter().map(|member| (it.concern.cause(), *member)));
        let mut unwell: BTreeSet<_> =
            certain.chain(doubts).map(|(cause, member)| (family(cause), member)).collect();
        // The clock of a node that is away cannot be read.
        let away = found.iter().filter(|finding| finding.concern.cause() == Cause::NodeAway);
        unwell.extend(away.flat_map(|finding| &finding.members).map(|node| (Cause::ClockOff, *node)));
        Self { found, unwell }
    }

    /// Reports whether a member may still have the cause with this key: a like cause hides it, a run still waits, or a
    /// repeat is running.
    pub fn is_unwell(&self, key: &str, member: u64) -> bool {
        let cause = key.split(' ').next().and_then(Cause::from_str_name).unwrap_or_default();
        self.unwell.contains(&(family(cause), member))
    }
}

/// The cause that stands for all causes of runs that wait, or for all causes of work that is not done.
fn family(cause: Cause) -> Cause {
    match cause {
        Cause::PausedByFailures | Cause::NotServed | Cause::SuccessMissed => Cause::Failing,
        Cause::AtRisk => Cause::NotDone,
        cause if traits(cause).holds_up && cause != Cause::Slow => Cause::NoExecutor,
        cause => cause,
    }
}

/// A cause.
#[derive(Clone, Debug, Default)]
pub struct Finding {
    /// A key that does not change while the cause lasts. Its first word is the name of the cause.
    pub key: String,
    /// Its words and its steps.
    pub concern: pb::Concern,
    /// The handles of all schedules that it affects, or a number for its node.
    pub members: BTreeSet<u64>,
    /// The repair of the whole view, if that is the next step for all of its schedules.
    pub repair_all: Option<pb::Step>,
}

/// Judges the facts. `None` if they cannot show that a cause has begun or is over, because executors are not known.
pub fn findings(facts: &Facts) -> Option<Findings> {
    facts.executors.as_ref()?;
    let unsettled: BTreeMap<_, _> = facts.unsettled.iter().map(|run| (&run.schedule, run.id)).collect();
    let finding = |(why, affected): (Why, judge::Affected<'_>)| {
        let concern = judge::concern(&why, &affected);
        let schedules = affected.schedules.iter();
        let ids =
            schedules.filter_map(|(name, suspect)| suspect.map(|it| it.id).or(unsettled.get(name).copied()));
        let mut members: BTreeSet<_> = ids.map(|id| id.0).collect();
        let detail = match &why {
            Why::Alike { message, .. } | Why::LongPause { reason: message, .. } => message.as_str(),
            Why::NoFittingExecutor { need } => &need.handler,
            Why::Dropped(dropped) => &dropped.parts,
            // Without members it does not keep the urgent incident about the same deadline open.
            Why::Skipped { .. } => {
                members.clear();
                "skipped"
            }
            Why::KeptOff { .. } => "roster",
            Why::NodeAway { node, .. } | Why::ClockOff { node, .. } | Why::DiskLow { node, .. } => {
                members.insert(NODE | node);
                ""
            }
            _named_by_its_subject => "",
        };
        let next = concern.steps.iter().map(pb::Step::action).find(|action| *action != Action::Inspect);
        let is_inside = affected.schedules.values().flatten().all(|suspect| !suspect.is_outside);
        Finding {
            repair_all: if is_inside && next == Some(Action::Repair) {
                facts.repair_all.clone()
            } else {
                None
            },
            key: format!("{} {} {detail}", concern.cause().as_str_name(), concern.subject),
            concern,
            members,
        }
    };
    let doubts = facts.suspects.iter().flat_map(|suspect| {
        let Doubts { waits, work, outcome, done, stale } = suspect.doubts;
        let work = work || suspect.unserved.is_some() || suspect.success_missed_at.is_some();
        let all = [
            (waits, Cause::NoExecutor),
            (work, Cause::Failing),
            (outcome, Cause::UnknownOutcome),
            (done, Cause::NotDone),
            (stale, Cause::StaleRuns),
        ];
        all.into_iter().filter(|(holds, _)| *holds).map(|(_, cause)| (cause, suspect.id.0))
    });
    Some(Findings::new(judge::judge(facts).into_iter().map(finding).collect(), doubts))
}
