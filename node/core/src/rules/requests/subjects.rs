//! The subject of an entry of the audit: the periods, runs and versions that its change is about.
//!
//! A plan is only a ceiling, and a dismissal may name all time. So the rules note the work that they really take up.

use arcstr::ArcStr;

use crate::data::change::{Choices, Details, Former, NamedRun, Release, Work};
use crate::data::command::{Action, Outcome};
use crate::data::coverage::Window;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::object::ObjectKind;
use crate::data::owner::Declare;
use crate::data::repair::{Mode, Request, joined};
use crate::data::run::Resolution;
use crate::rules::{State, Step};

/// The part of a subject that only the action knows.
#[derive(Default)]
pub(crate) struct AuditSubject {
    pub(crate) mode: Option<Mode>,
    pub(crate) release: Option<Release>,
    pub(crate) choices: Choices,
    /// A person judges work, which is no routine even for a one-off.
    pub(crate) is_judgement: bool,
}

impl AuditSubject {
    fn since(since: Option<UnixMillis>) -> Self {
        Self { choices: Choices { since, ..Choices::default() }, ..Self::default() }
    }

    /// The subject of a declaration, for one of its schedules.
    pub(super) fn of_member(&self, name: &ArcStr) -> Self {
        let release = self.release.as_ref().map(|release| Release {
            owner: release.owner.clone(),
            version: release.version,
            renamed: release.renamed.iter().filter(|(_, new)| new == name).cloned().collect(),
            retired: release.retired.iter().filter(|retired| *retired == name).cloned().collect(),
        });
        Self { release, ..Self::default() }
    }
}

impl State {
    pub(super) fn subject_of(&self, action: &Action) -> AuditSubject {
        match action {
            Action::Repair { plan, .. } => {
                let Request { mode, takes_doubtful, takes_restored, .. } = plan.request;
                let choices = Choices { takes_doubtful, takes_restored, since: None };
                AuditSubject { mode: Some(mode), choices, is_judgement: true, ..AuditSubject::default() }
            }
            Action::ResumeSchedule { since, .. } => AuditSubject::since(*since),
            Action::PauseSchedule { until, .. } if !self.is_before_11() => AuditSubject::since(*until),
            Action::NoteSetBack(lost) => AuditSubject::since(Some(lost.from)),
            Action::Declare(declare) => {
                AuditSubject { release: Some(self.release_of(declare)), ..AuditSubject::default() }
            }
            Action::ResolveRun { .. }
            | Action::RepeatRun { .. }
            | Action::MakeUp { .. }
            | Action::Dismiss { .. } => AuditSubject { is_judgement: true, ..AuditSubject::default() },
            _other => AuditSubject::default(),
        }
    }

    fn release_of(&self, declare: &Declare) -> Release {
        let name_of = |id: ScheduleId| Some(self.schedule(id)?.key.name.clone());
        let names = declare.stored().filter_map(|(id, put)| Some((name_of(id)?, put.name.clone())));
        Release {
            owner: declare.owner.name.clone(),
            version: declare.set.version,
            renamed: names.filter(|(former, new)| former != new).collect(),
            retired: declare.leaving.iter().filter_map(|id| name_of(*id)).collect(),
        }
    }
}

impl Step<'_> {
    /// Notes time that the caller runs, records as done, or dismisses.
    pub(crate) fn take_up_periods(&mut self, id: ScheduleId, windows: impl IntoIterator<Item = Window>) {
        let mut windows = windows.into_iter().filter(|window| !window.is_empty()).peekable();
        if windows.peek().is_some() {
            self.taken_up_of(id).periods.extend(windows);
        }
    }

    /// Notes a run that the caller names or makes.
    pub(crate) fn take_up_run(&mut self, id: RunId, verdict: Option<Resolution>) {
        let Some(run) = self.state.run(id) else { return };
        let named = NamedRun { window: run.window(), series: run.series(), verdict };
        self.taken_up_of(run.schedule).runs.push(named);
    }

    /// Notes a schedule that the caller changes.
    pub(crate) fn taken_up_of(&mut self, schedule: ScheduleId) -> &mut Work {
        let name = || self.state.schedule(schedule).map(|it| it.key.name.clone()).unwrap_or_default();
        self.taken_up.entry(schedule).or_insert_with(|| Work { schedule, name: name(), ..Work::default() })
    }

    /// Says whether a change is a routine one of a one-off (NOTED-2), and gives its details.
    pub(super) fn describe(
        &mut self,
        subject: AuditSubject,
        former: Option<&Former>,
        outcome: &Outcome,
    ) -> (bool, Option<Box<Details>>) {
        let schedule = match outcome {
            Outcome::Schedule(schedule) | Outcome::Deleted { schedule, .. } => Some(&**schedule),
            Outcome::Run(run) => self.state.schedule(run.schedule),
            _of_no_schedule => None,
        };
        let is_of_one_off = !subject.is_judgement
            && subject.release.is_none()
            && schedule.is_some_and(|it| it.definition.is_reminder())
            && former.is_none_or(|former| former.definition.is_reminder());
        match outcome {
            Outcome::Run(run) if self.taken_up.is_empty() => self.take_up_run(run.id, None),
            Outcome::Object(object) => {
                if let ObjectKind::Backfill(backfill) = &object.kind {
                    let range = Window::of_range(backfill.from_at, backfill.until_at);
                    self.take_up_periods(backfill.schedule, [range]);
                }
            }
            _noted_by_its_rule => {}
        }
        let work = std::mem::take(&mut self.taken_up).into_values();
        let work = work.map(|work| Work { periods: joined(work.periods), ..work }).collect();
        let details =
            Details { mode: subject.mode, work, release: subject.release, choices: subject.choices };
        (is_of_one_off, (details != Details::default()).then(|| Box::new(details)))
    }
}
