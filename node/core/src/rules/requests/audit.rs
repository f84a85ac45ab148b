//! The audit: the changes that callers have made, with the definitions and rights that they replaced.

use arcstr::ArcStr;

use crate::data::change::{Change, Former, Note};
use crate::data::command::{Action, Outcome, RequestKey};
use crate::data::feature::Feature;
use crate::data::ids::ScheduleKey;
use crate::data::object::{Object, ObjectKind};
use crate::data::schedule::Schedule;
use crate::data::stored::{BlockId, RestoreError};
use crate::data::tables::Noted;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Keeps the change of one schedule by a declaration like a single edit, so that its history shows it.
    pub(super) fn keep_note_of_member(
        &mut self,
        note: &Note,
        key: &ScheduleKey,
        former: Option<Former>,
        request: Option<&RequestKey>,
    ) {
        let Some(id) = self.state.id_named(key) else { return };
        let method = if former.is_some() { "UpdateSchedule" } else { "CreateSchedule" };
        let resource = format!("namespaces/{}/schedules/{}", key.namespace, key.name);
        let note = Note { method: method.into(), resource: resource.into(), ..note.clone() };
        let outcome = self.state.schedule_outcome(id);
        self.keep_note(note, Default::default(), (former, None), request, &outcome);
    }

    /// Keeps the change of a caller, unless it changed nothing.
    pub(super) fn keep_note(
        &mut self,
        note: Note,
        (actor, reason): (ArcStr, ArcStr),
        (former, before): (Option<Former>, Option<Box<Object>>),
        request: Option<&RequestKey>,
        outcome: &Outcome,
    ) {
        let revision = self.revision();
        let has_changed = match outcome {
            Outcome::Schedule(schedule) | Outcome::Dismissed { schedule, .. } => {
                schedule.revision == revision
            }
            Outcome::Object(object) => {
                object.revision == revision || !self.state.objects.contains_key(&object.id)
            }
            Outcome::Run(run) => self.changes.runs.contains(&run.id),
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
        self.keep_change(Change {
            at: self.now,
            revision,
            request,
            note,
            actor,
            reason,
            former,
            before,
            after,
        });
    }

    fn keep_change(&mut self, change: Change) {
        if !self.state.has(Feature::AuditDetails) {
            return self.keep_change_until_6(change);
        }
        self.append_change(change);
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
pub(super) fn words_of(action: &Action) -> (ArcStr, ArcStr) {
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
        | Action::DismissDebt { actor, reason, .. }
        | Action::ControlBackfill { actor, reason, .. } => (actor.clone(), reason.clone()),
        _without_words => Default::default(),
    }
}

impl State {
    /// The definition that an action replaces or deletes.
    pub(super) fn definition_before(&self, action: &Action) -> Option<Former> {
        let (Action::UpdateSchedule { key, .. } | Action::DeleteSchedule { key, .. }) = action else {
            return None;
        };
        self.schedule_named(key).map(former_of)
    }

    /// The schedules of a declaration, each with the definition that it has now.
    pub(super) fn members_before(&self, action: &Action) -> Vec<(ScheduleKey, Option<Former>)> {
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
    pub(super) fn object_before(&self, action: &Action) -> Option<Box<Object>> {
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
            | ObjectKind::Channel(_) => None,
        }
    }

    /// Changes of callers with their sequences, the newest first, from before a sequence on.
    pub fn changes_before(&self, sequence: u64) -> impl Iterator<Item = (u64, &Change)> {
        self.requests.noted.all().range(..sequence).rev()
    }

    /// The changes that [dropped](crate::change::Note::dropped) settings, in order of their resource names from `first` on.
    pub fn dropping_changes(&self, first: ArcStr) -> impl Iterator<Item = &Change> {
        self.requests.noted.dropping(first)
    }

    /// The changes of callers.
    pub(crate) fn noted(&self) -> &Noted {
        &self.requests.noted
    }

    /// The size in memory of the changes that count against one limit. From feature level 7 on there are two such
    /// budgets (NOTED-1), and this is the fuller one.
    pub fn changes_bytes(&self) -> u64 {
        let combine = if self.has(Feature::AuditBudgets) { u64::max } else { u64::saturating_add };
        let [one, other] = self.requests.noted.budgets().map(|budget| budget.bytes);
        combine(one, other)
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
