//! Requests that clients repeat, because an answer was lost (API-2).

use arcstr::ArcStr;

use crate::data::answer::{Answer, Subject};
use crate::data::change::{Change, Former, Note};
use crate::data::command::{Action, Outcome, Rejection, RequestKey};
use crate::data::feature::Feature;
use crate::data::ids::{DrawnId, ScheduleKey};
use crate::data::object::{Object, ObjectKind};
use crate::data::schedule::Schedule;
use crate::data::stored::BlockId;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Does what a command says, once for each request id. A repetition changes nothing: it is answered with
    /// the record of the first answer, as that is by now.
    pub(crate) fn answer_once(
        &mut self,
        request: Option<RequestKey>,
        note: Option<Note>,
        action: Action,
    ) -> Result<Outcome, Rejection> {
        if let Some(request) = &request
            && let Some(answer) = self.state.answers.get(&request.id)
        {
            if answer.fingerprint != request.fingerprint {
                return Err(Rejection::RequestIdReused { id: request.id.clone() });
            }
            if let (Action::Repair { .. }, Subject::Schedule(first)) = (&action, answer.subject) {
                return Ok(Outcome::Repaired { first, at: answer.answered_at });
            }
            return self.state.repeat(answer.subject, &action, &request.id);
        }
        let former = match note {
            Some(_) => (self.state.definition_before(&action), self.state.object_before(&action)),
            None => (None, None),
        };
        let words = if note.is_some() && self.state.has(Feature::AuditDetails) {
            words_of(&action)
        } else {
            Default::default()
        };
        let members = self.state.members_before(&action);
        let outcome = self.act(action)?;
        if let Some(note) = note {
            for (key, former) in members {
                self.keep_note_of_member(&note, &key, former, request.as_ref());
            }
            self.keep_note(note, words, former, request.as_ref(), &outcome);
        }
        if let Some(request) = request {
            self.remember(request, &outcome);
        }
        if let Outcome::Deleted { schedule, .. } = &outcome {
            // A schedule that never had a row goes at once, unless this answer may be asked for again.
            self.state.forget_deleted(schedule.id);
        }
        Ok(outcome)
    }

    /// Keeps the change of one schedule by a declaration like a single edit, so that its history shows it.
    fn keep_note_of_member(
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
    fn keep_note(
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
        if !has_changed || !self.state.has(Feature::Audit) {
            return;
        }
        let note = if self.state.has(Feature::Sessions) {
            note
        } else {
            Note { subject: ArcStr::new(), person: ArcStr::new(), ..note }
        };
        let request = request.map(|request| request.id.clone());
        let after = match outcome {
            Outcome::Object(object) => self.state.for_the_audit(self.state.objects.get(&object.id)),
            _other => None,
        };
        let change = Change { at: self.now, revision, request, note, actor, reason, former, before, after };
        let sequence = self.state.totals.next_change;
        self.state.totals_mut().next_change += 1;
        self.state.touch(BlockId::of_change(sequence));
        self.noted = Some(Box::new(change.clone()));
        self.state.noted.insert(sequence, change);
    }

    fn remember(&mut self, request: RequestKey, outcome: &Outcome) {
        let subject = match outcome {
            Outcome::Schedule(schedule)
            | Outcome::Deleted { schedule, .. }
            | Outcome::Dismissed { schedule, .. } => Subject::Schedule(schedule.id),
            Outcome::Repaired { first, .. } => Subject::Schedule(*first),
            Outcome::Run(run) => Subject::Run(run.id),
            Outcome::Object(object) => Subject::Object(object.id),
            Outcome::Fired(_)
            | Outcome::Begun(_)
            | Outcome::Completed(_)
            | Outcome::Lost(_)
            | Outcome::Expired(_)
            | Outcome::Pruned(_)
            | Outcome::Retimed(_)
            | Outcome::Advanced(_)
            | Outcome::Amended(_)
            | Outcome::Gone
            | Outcome::FeatureLevel(_) => return,
        };
        let sequence = self.state.totals.next_answer;
        self.state.totals_mut().next_answer += 1;
        self.state.touch(BlockId::of_answer(sequence));
        let RequestKey { id, fingerprint } = request;
        let answer = Answer { id, fingerprint, answered_at: self.now, subject };
        self.state.count_answer(&answer);
        self.state.answers.insert(sequence, answer);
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
        | Action::DismissDebt { actor, reason, .. }
        | Action::ControlBackfill { actor, reason, .. } => (actor.clone(), reason.clone()),
        _without_words => Default::default(),
    }
}

impl State {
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
        if !self.has(Feature::AuditDetails) {
            return None;
        }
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

    /// The answer to a repetition of the request that was answered with this record.
    fn repeat(&self, subject: Subject, action: &Action, id: &DrawnId) -> Result<Outcome, Rejection> {
        let outcome = match subject {
            Subject::Schedule(id) => {
                self.schedule(id).map(|found| Outcome::Schedule(Box::new(found.clone())))
            }
            Subject::Run(id) => self.runs.get(&id).map(|found| Outcome::Run(Box::new(found.clone()))),
            Subject::Object(id) => match (self.objects.get(&id), action) {
                (Some(found), _) => Some(Outcome::Object(Box::new(found.clone()))),
                // A deleted object leaves no record to show.
                (None, Action::DeleteObject { .. }) => Some(Outcome::Gone),
                (None, _) => None,
            },
        };
        outcome.ok_or_else(|| Rejection::RequestIdReused { id: id.clone() })
    }
}
