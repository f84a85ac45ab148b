//! The audit: the changes that callers have made, with the definitions and rights that they replaced.

use arcstr::ArcStr;

use super::subjects::AuditSubject;
use crate::data::change::{Change, Former, Note};
use crate::data::command::{Action, Outcome, RequestKey};
use crate::data::feature::Feature;
use crate::data::ids::ScheduleKey;
use crate::data::object::{Object, ObjectKind};
use crate::data::schedule::Schedule;
use crate::data::stored::{BlockId, RestoreError};
use crate::data::tables::Noted;
use crate::rules::{State, Step};

/// The part of an entry that is read before its action is carried out.
#[derive(Default)]
pub(super) struct Draft {
    /// The actor and the reason.
    words: (ArcStr, ArcStr),
    former: Option<Former>,
    before: Option<Box<Object>>,
    /// The schedules of a declaration, each with its former definition.
    members: Vec<(ScheduleKey, Option<Former>)>,
    subject: AuditSubject,
}

impl Step<'_> {
    /// Keeps the change of a caller. A declaration also has an entry for each schedule, so that its history shows it.
    pub(super) fn keep_notes(
        &mut self,
        note: Note,
        mut draft: Draft,
        request: Option<&RequestKey>,
        outcome: &Outcome,
    ) {
        for (key, former) in std::mem::take(&mut draft.members) {
            let Some(id) = self.state.id_named(&key) else { continue };
            let method = if former.is_some() { "UpdateSchedule" } else { "CreateSchedule" };
            let resource = format!("namespaces/{}/schedules/{}", key.namespace, key.name);
            let note = Note { method: method.into(), resource: resource.into(), ..note.clone() };
            let member = Draft { former, subject: draft.subject.of_member(&key.name), ..Draft::default() };
            self.keep_note(note, member, request, &self.state.schedule_outcome(id));
        }
        self.keep_note(note, draft, request, outcome);
    }

    /// Keeps one entry, unless its call changed nothing.
    fn keep_note(&mut self, note: Note, draft: Draft, request: Option<&RequestKey>, outcome: &Outcome) {
        let Draft { words: (actor, reason), former, before, subject, .. } = draft;
        let revision = self.revision();
        let has_changed = match outcome {
            Outcome::Schedule(schedule) | Outcome::Dismissed { schedule, .. } => {
                schedule.revision == revision
            }
            Outcome::Object(object) => {
                object.revision == revision || !self.state.objects.contains_key(&object.id)
            }
            Outcome::Run(run) => self.changes.runs.contains(&run.id),
            Outcome::Recovery(both) => both[0] != both[1],
            _other => true,
        };
        if !has_changed {
            return;
        }
        let request = request.map(|request| request.id.clone());
        let after = match outcome {
            Outcome::Object(object) => self.state.for_the_audit(self.state.objects.get(&object.id)),
            _other => None,
        };
        let change = Change {
            is_of_one_off: false,
            details: None,
            at: self.now,
            revision,
            request,
            note,
            actor,
            reason,
            former,
            before,
            after,
        };
        self.keep_change(change, subject, outcome);
    }

    fn keep_change(&mut self, change: Change, subject: AuditSubject, outcome: &Outcome) {
        if !self.state.has(Feature::AuditChoices) {
            return self.keep_change_until_9(change, subject, outcome);
        }
        self.keep_described(change, subject, outcome);
    }

    pub(crate) fn keep_described(&mut self, change: Change, subject: AuditSubject, outcome: &Outcome) {
        let (is_of_one_off, details) = self.describe(subject, change.former.as_ref(), outcome);
        self.append_change(Change { is_of_one_off, details, ..change });
    }

    pub(crate) fn append_change(&mut self, change: Change) {
        let sequence = self.state.totals.next_change;
        self.state.totals_mut().next_change += 1;
        self.state.touch(BlockId::of_change(sequence));
        self.noted = Some(Box::new(change.clone()));
        self.state.requests.noted.insert(sequence, change);
    }
}

fn former_of(schedule: &Schedule) -> Former {
    Former { schedule: schedule.id, generation: schedule.generation, definition: schedule.definition.clone() }
}

/// The actor and the reason of an action. Both are empty if it has none.
fn words_of(action: &Action) -> (ArcStr, ArcStr) {
    match action {
        Action::PauseSchedule { actor, reason, .. } => (actor.into(), reason.into()),
        Action::ResumeSchedule { actor, reason, .. } => {
            (actor.clone(), reason.as_deref().unwrap_or("").into())
        }
        Action::Downstream(action) => words_of(action),
        Action::CreateBackfill { request, .. } => (request.actor.clone(), request.reason.clone()),
        Action::CancelRun { actor, reason, .. }
        | Action::ResolveRun { actor, reason, .. }
        | Action::RepeatRun { actor, reason, .. }
        | Action::Repair { actor, reason, .. }
        | Action::MakeUp { actor, reason, .. }
        | Action::Dismiss { actor, reason, .. }
        | Action::ControlBackfill { actor, reason, .. } => (actor.clone(), reason.clone()),
        _without_words => Default::default(),
    }
}

impl State {
    /// Reads the parts of an entry that its action replaces.
    pub(super) fn draft_of(&self, action: &Action) -> Draft {
        Draft {
            words: words_of(action),
            former: self.definition_before(action),
            before: self.object_before(action),
            members: self.members_before(action),
            subject: self.subject_of(action),
        }
    }

    /// The definition that an action replaces or deletes.
    fn definition_before(&self, action: &Action) -> Option<Former> {
        let (Action::UpdateSchedule { key, .. } | Action::DeleteSchedule { key, .. }) = action else {
            return None;
        };
        self.schedule_named(key).map(former_of)
    }

    /// The schedules of a declaration, each with the definition that it has now.
    fn members_before(&self, action: &Action) -> Vec<(ScheduleKey, Option<Former>)> {
        let Action::Declare(declare) = action else { return Vec::new() };
        let leaving = declare.leaving.iter().filter_map(|id| self.schedule(*id));
        let mut members: Vec<_> = leaving.map(|it| (it.key.clone(), Some(former_of(it)))).collect();
        for put in &declare.puts {
            let current = put.current.and_then(|(id, _)| self.schedule(id));
            members.push((declare.key_of(put), current.map(former_of)));
        }
        members
    }

    /// The account, token or namespace that an action replaces or deletes.
    fn object_before(&self, action: &Action) -> Option<Box<Object>> {
        self.for_the_audit(match action {
            Action::PutObject { declared, .. } => self.object(&declared.name()),
            Action::DeleteObject { name, .. } => self.object(name),
            _other => None,
        })
    }

    /// A copy of an object that gives rights.
    fn for_the_audit(&self, object: Option<&Object>) -> Option<Box<Object>> {
        let object = object?;
        match object.kind {
            ObjectKind::Account(_) | ObjectKind::Token(_) | ObjectKind::Namespace(_) => {
                Some(Box::new(object.clone()))
            }
            ObjectKind::Calendar(_)
            | ObjectKind::Pool(_)
            | ObjectKind::Backfill(_)
            | ObjectKind::Owner(_)
            | ObjectKind::Archive(_)
            | ObjectKind::Channel(_) => None,
        }
    }

    /// Changes of callers with their sequences, the newest first, from before a sequence on.
    pub fn changes_before(&self, sequence: u64) -> impl Iterator<Item = (u64, &Change)> {
        self.requests.noted.all().range(..sequence).rev()
    }

    /// The changes of a namespace, like [`State::changes_before`]. Those of one-offs are included on request.
    pub fn changes_in<'a>(
        &'a self,
        namespace: &str,
        with_one_offs: bool,
        before: u64,
    ) -> impl Iterator<Item = (u64, &'a Change)> + use<'a> {
        let noted = &self.requests.noted;
        noted
            .sequences_in(namespace, with_one_offs, before)
            .map(|sequence| (sequence, &noted.all()[&sequence]))
    }

    /// The changes of callers.
    pub(crate) fn noted(&self) -> &Noted {
        &self.requests.noted
    }

    /// The size in memory of the changes in the fullest budget (NOTED-1, NOTED-2).
    pub fn changes_bytes(&self) -> u64 {
        self.requests
            .noted
            .budgets()
            .iter()
            .map(|budget| budget.bytes)
            .fold(self.one_budget_until_6(), u64::max)
    }

    pub(crate) fn take_change(&mut self, sequence: u64) -> Option<Change> {
        let change = self.requests.noted.remove(sequence)?;
        self.touch(BlockId::of_change(sequence));
        Some(change)
    }

    /// Drops the definition that a change has replaced, and keeps the rest. Reports whether it had one.
    pub(crate) fn drop_former_definition(&mut self, sequence: u64) -> bool {
        let Some(change) = self.take_change(sequence) else { return false };
        let had_one = change.former.is_some();
        self.requests.noted.insert(sequence, Change { former: None, ..change });
        had_one
    }

    pub(crate) fn restore_change(&mut self, sequence: u64, change: Change) -> Result<(), RestoreError> {
        match self.requests.noted.insert(sequence, change) {
            Some(_) => Err(RestoreError::Twice { what: "change", id: sequence }),
            None => Ok(()),
        }
    }
}
