//! The result of a judgement in the form that channels need: each cause has a key that stays the same in the next judgement.
//!
//! The *members* of a cause are the ids of its schedules, or of its node. Causes that can hide one another form a [`family`].

use std::collections::{BTreeMap, BTreeSet};

use belfry_core::ScheduleId;
use belfry_proto::v1 as pb;
use pb::concern::Cause;
use pb::step::Action;

use super::affected_work::AffectedWork;
use super::facts::{Facts, Lingering, UnknownRun};
use super::judge::{self, Affected, Problem};
use super::words;
use crate::causes::traits;
use crate::names::namespace_of;
use crate::repairable::Scope;
use crate::{items, steps};

/// This bit is set in a member that is a node, so that it differs from all ids of schedules.
const NODE_BIT: u64 = 1 << 63;

/// The result of one judgement.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// The causes, the most urgent first.
    pub found: Vec<Finding>,
    /// The runs with an unknown outcome.
    pub(crate) unsettled: Vec<UnknownRun>,
    /// Pairs of a family and a member that has a cause of this family, or may still have one.
    unwell: BTreeSet<(Cause, u64)>,
    view: ChannelView,
}

/// The part of its namespace that a channel watches.
#[derive(Clone, Debug, Default)]
struct ChannelView {
    selector: String,
    /// The short names of its schedules that wait in a chain. Empty without a selector.
    waiting: BTreeMap<ScheduleId, String>,
}

impl ChannelView {
    /// Names the channel's own schedules among those that a cause holds up: `, among them ops/publish`. It follows their count.
    fn own_held_up_clause(&self, affected: &Affected<'_>) -> String {
        let waits = |id: &ScheduleId| affected.held_up.iter().any(|it| it.schedules.contains(id));
        let names: Vec<_> =
            self.waiting.iter().filter(|(id, _)| waits(id)).map(|(_, name)| &**name).collect();
        if names.is_empty() {
            return String::new();
        }
        let intro = if names.len() as u64 == affected.held_up_count().0 { ":" } else { ", among them" };
        format!("{intro} {}", items::listed(names.into_iter()))
    }
}

impl Findings {
    /// Collects findings. `lingering` names the members that may still have a cause, although no finding shows it.
    pub fn new(found: Vec<Finding>, lingering: impl IntoIterator<Item = (Cause, u64)>) -> Self {
        let certain =
            found.iter().flat_map(|it| it.members.iter().map(|member| (it.concern.cause(), *member)));
        let mut unwell: BTreeSet<_> =
            certain.chain(lingering).map(|(cause, member)| (family(cause), member)).collect();
        // The clock of a node that is away cannot be read.
        let away = found.iter().filter(|finding| finding.concern.cause() == Cause::NodeAway);
        unwell.extend(away.flat_map(|finding| &finding.members).map(|node| (Cause::ClockOff, *node)));
        Self { found, unsettled: Vec::new(), unwell, view: ChannelView::default() }
    }

    /// Builds the findings about those of `runs` that are still UNKNOWN: one for each executor.
    pub(crate) fn of_unknown_runs(&self, runs: &BTreeSet<u64>) -> Vec<Finding> {
        let mut causes = BTreeMap::<Problem, Affected<'_>>::new();
        for run in self.unsettled.iter().filter(|run| runs.contains(&run.run_id.0)) {
            causes
                .entry(Problem::UnknownRuns { executor: run.executor.clone() })
                .or_default()
                .add_unsettled(run);
        }
        let mut found = Vec::new();
        for (problem, affected) in &causes {
            let mut finding = Finding::of(problem, affected, &self.view);
            if affected.unsettled.len() > affected.declared().len() {
                finding.concern.text += &format!(" ({} runs)", affected.unsettled.len());
            }
            found.push(finding);
        }
        found
    }

    /// Reports whether a member has the cause with this key, or may still have it. For example, another cause hides it, a run still
    /// waits, or a repair is running.
    pub fn may_have_cause(&self, key: &str, member: u64) -> bool {
        self.unwell.contains(&(family(cause_of(key)), member))
    }
}

/// The cause in the key of a finding or an incident.
pub(crate) fn cause_of(key: &str) -> Cause {
    key.split(' ').next().and_then(Cause::from_str_name).unwrap_or_default()
}

/// Maps related causes to one of them: NO_EXECUTOR for waiting runs, FAILING for owed work, and NOT_DONE for deadlines.
pub(crate) fn family(cause: Cause) -> Cause {
    match cause {
        Cause::PausedByFailures | Cause::NotServed | Cause::SuccessMissed => Cause::Failing,
        Cause::AtRisk => Cause::NotDone,
        Cause::Slow | Cause::DiskSlow => cause,
        cause if traits(cause).holds_up => Cause::NoExecutor,
        cause => cause,
    }
}

/// One cause, with all that a channel needs to report it.
#[derive(Clone, Debug, Default)]
pub struct Finding {
    /// A key that does not change while the cause lasts. Its first word is the name of the cause.
    pub key: String,
    /// The pattern of the error that all its schedules have. Empty if they have none, or different ones.
    pub(crate) pattern: String,
    /// Its sentence, and the steps for the schedule that the sentence names.
    pub concern: pb::Concern,
    /// The resource name of the run that the concern is about. Empty if there is none.
    pub run: String,
    /// The ids of all schedules that it affects, or a number for its node.
    pub members: BTreeSet<u64>,
    /// One repair for all its schedules. `None` unless they are in the view and in one namespace, and a repair is the next step.
    pub repair_all: Option<pb::Step>,
    pub(crate) work: AffectedWork,
}

/// Judges the facts for a channel. `None` if the executors are not known, because causes could then seem to begin or end.
pub fn findings(facts: &Facts) -> Option<Findings> {
    facts.executors.as_ref()?;
    let lingering = facts.suspects.iter().flat_map(|suspect| {
        let Lingering { has_waiting_run, may_owe, has_unknown_run, is_not_done, is_stale, has_undecided } =
            suspect.lingering;
        let may_owe = may_owe || suspect.owed.is_some() || suspect.success_missed_at.is_some();
        let all = [
            (has_waiting_run, Cause::NoExecutor),
            (may_owe, Cause::Failing),
            (has_unknown_run, Cause::UnknownOutcome),
            (is_not_done, Cause::NotDone),
            (is_stale, Cause::StaleRuns),
            (has_undecided, Cause::OwesUnstated),
        ];
        all.into_iter().filter(|(holds, _)| *holds).map(|(_, cause)| (cause, suspect.id.0))
    });
    let causes = judge::judge(facts);
    let view = ChannelView { selector: facts.selector.clone(), waiting: facts.waiting.clone() };
    let found = causes.iter().map(|(problem, affected)| Finding::of(problem, affected, &view)).collect();
    Some(Findings { unsettled: facts.unsettled.clone(), view, ..Findings::new(found, lingering) })
}

impl Finding {
    fn of(problem: &Problem, affected: &Affected<'_>, view: &ChannelView) -> Self {
        let mut concern = judge::concern(problem, affected);
        concern.text += &view.own_held_up_clause(affected);
        if affected.schedules.len() > 1 {
            // Upholds ATTENTION-3: a message has one sentence, so it gets the steps of that schedule only.
            concern.steps = words::steps(problem, affected).into_iter().next().unwrap_or_default();
        }
        let suspects = || affected.schedules.values().flatten();
        let mut members: BTreeSet<_> = suspects().map(|suspect| suspect.id.0).collect();
        members.extend(affected.unsettled.iter().map(|run| run.schedule_id.0));
        let detail = match problem {
            Problem::Alike { message, .. }
            | Problem::OpenHandOver { command: message }
            | Problem::LongPause { reason: message, .. } => message.as_str(),
            Problem::NoFittingExecutor { need } => &need.handler,
            // Drop the members, or this finding would keep the urgent incident about the same deadline open.
            Problem::Skipped { .. } => {
                members.clear();
                "skipped"
            }
            Problem::RosterFull { .. } => "roster",
            Problem::UnsafeHosts(hosts) => hosts.state(),
            Problem::NodeAway { node, .. }
            | Problem::ClockOff { node, .. }
            | Problem::DiskLow { node, .. }
            | Problem::DiskSlow { node, .. } => {
                members.insert(NODE_BIT | node);
                ""
            }
            _named_by_its_subject => "",
        };
        let next = concern.steps.iter().map(pb::Step::action).find(|action| *action != Action::Inspect);
        let is_inside = suspects().all(|suspect| !suspect.is_outside)
            && affected.unsettled.iter().all(|run| !run.is_outside);
        let namespaces: BTreeSet<_> = affected.schedules.keys().map(|name| namespace_of(name)).collect();
        let is_one_repair = is_inside && next == Some(Action::Repair) && namespaces.len() == 1;
        let scope =
            Scope { namespace: namespaces.first().copied(), schedule: None, selector: &view.selector };
        let mut repair_all = is_one_repair.then(|| scope.repair());
        if let (Problem::UnknownRuns { .. }, Some(step)) = (problem, &mut repair_all) {
            step.text = steps::ask_for_verdicts("");
        }
        Self {
            repair_all,
            pattern: pattern(problem, affected).unwrap_or_default(),
            key: format!("{} {} {detail}", concern.cause().as_str_name(), concern.subject),
            work: AffectedWork::of(concern.cause(), affected),
            run: shown_run(&concern, affected).unwrap_or_default(),
            concern,
            members,
        }
    }
}

/// The error pattern that all affected schedules share, if they fail or cannot start.
fn pattern(problem: &Problem, affected: &Affected<'_>) -> Option<String> {
    if !matches!(problem.cause(), Cause::Failing | Cause::CannotStart) {
        return None;
    }
    let mut each = affected.schedules.values().flatten().map(|suspect| judge::alike(problem, suspect));
    let shared = match problem {
        Problem::Alike { .. } => problem.clone(),
        _of_one_schedule => each.next()?.filter(|first| each.all(|other| other.as_ref() == Some(first)))?,
    };
    let Problem::Alike { message, .. } = shared else { return None };
    Some(message)
}

/// The run that the sentence and the steps of a concern are about.
fn shown_run(concern: &pb::Concern, affected: &Affected<'_>) -> Option<String> {
    if let Some(step) = concern.steps.iter().find(|step| is_run(&step.subject)) {
        return Some(step.subject.clone());
    }
    let example = affected.named().next()?.1;
    match family(concern.cause()) {
        Cause::Failing => Some(example?.owed.as_ref()?.run.as_ref()?.name.clone()),
        Cause::NotDone => Some(example?.late.as_ref()?.run.as_ref()?.1.clone()),
        Cause::StaleRuns => example?.stale.as_ref()?.run.clone(),
        _shared_by_all => concern.runs.first().cloned(),
    }
}

fn is_run(name: &str) -> bool {
    name.split('/').nth(4) == Some("runs")
}
