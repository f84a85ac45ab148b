//! Requests that clients repeat, because an answer was lost (API-2).

use std::collections::BTreeMap;

use crate::data::answer::{Answer, Subject};
use crate::data::change::Note;
use crate::data::command::{Action, Outcome, Rejection, RequestKey};
use crate::data::ids::DrawnId;
use crate::data::stored::{BlockId, RestoreError};
use crate::data::tables::{AnswerList, Answers};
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
            && let Some(answer) = self.state.requests.answers.get(&request.id)
        {
            if answer.fingerprint != request.fingerprint {
                return Err(Rejection::RequestIdReused { id: request.id.clone() });
            }
            if let (Action::Repair { .. }, Subject::Schedule(first)) = (&action, answer.subject) {
                return Ok(Outcome::Repaired { first, at: answer.answered_at });
            }
            return self.state.repeat(answer.subject, &action, &request.id);
        }
        let noted = note.map(|note| (note, self.state.draft_of(&action)));
        let outcome = self.act(action)?;
        if let Some((note, draft)) = noted {
            self.keep_notes(note, draft, request.as_ref(), &outcome);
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
            | Outcome::Recovery(_)
            | Outcome::Gone
            | Outcome::FeatureLevel(_) => return,
        };
        let sequence = self.state.totals.next_answer;
        self.state.totals_mut().next_answer += 1;
        self.state.touch(BlockId::of_answer(sequence));
        let RequestKey { id, fingerprint } = request;
        // A repeated request gets the id of its repair from this time (REPAIR-6).
        let answered_at = if let Outcome::Repaired { at, .. } = outcome { *at } else { self.now };
        let answer = Answer { id, fingerprint, answered_at, subject };
        self.state.count_answer(&answer);
        self.state.requests.answers.insert(sequence, answer);
    }
}

impl State {
    /// The answer to a repetition of the request that was answered with this record.
    fn repeat(&self, subject: Subject, action: &Action, id: &DrawnId) -> Result<Outcome, Rejection> {
        let outcome = match subject {
            Subject::Schedule(id) => self.schedule(id).cloned().map(|found| match action {
                Action::CreateSchedule { definition, .. } | Action::UpdateSchedule { definition, .. } => {
                    Outcome::Schedule(Box::new(found.or_defined_as(definition)))
                }
                _has_no_definition => Outcome::Schedule(Box::new(found)),
            }),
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

    fn count_answer(&mut self, answer: &Answer) {
        if let Some(account) = account_of(&answer.id) {
            self.requests.answers_by_account.add(account, 1);
            self.requests.rows_by_account.add(account, matches!(answer.subject, Subject::Run(_)).into());
        }
        let subject = answer.subject;
        match subject {
            Subject::Schedule(id) => self.slot_mut(id).answers += 1,
            Subject::Run(_) | Subject::Object(_) => *self.requests.answered.entry(subject).or_default() += 1,
        }
    }

    fn uncount_answer(&mut self, answer: &Answer) {
        if let Some(account) = account_of(&answer.id) {
            self.requests.answers_by_account.take_away(account, 1);
            self.requests
                .rows_by_account
                .take_away(account, matches!(answer.subject, Subject::Run(_)).into());
        }
        let subject = answer.subject;
        match subject {
            Subject::Schedule(id) => self.slot_mut(id).answers -= 1,
            Subject::Run(_) | Subject::Object(_) => {
                let left = self.requests.answered.get_mut(&subject).expect("every answer is counted");
                *left -= 1;
                if *left == 0 {
                    self.requests.answered.remove(&subject);
                }
            }
        }
    }

    /// Answers with their sequences, in the order they were given.
    pub fn answers(&self) -> impl Iterator<Item = (u64, &Answer)> {
        self.requests.answers.iter()
    }

    /// Reports whether a record answers a request that may still be repeated. Such a record stays (API-2).
    pub fn is_answer(&self, subject: Subject) -> bool {
        match subject {
            Subject::Schedule(id) => self.slots.get(&id).is_some_and(|slot| slot.answers > 0),
            Subject::Run(_) | Subject::Object(_) => self.requests.answered.contains_key(&subject),
        }
    }

    /// Reports whether a request id has its answer already.
    pub fn has_answered(&self, id: &DrawnId) -> bool {
        self.requests.answers.get(id).is_some()
    }

    /// Number of answers that are kept for all accounts.
    pub fn answer_count(&self) -> u64 {
        self.requests.answers.len() as u64
    }

    /// Number of answers that are kept for the account of a request id.
    pub fn answers_beside(&self, id: &DrawnId) -> u64 {
        account_of(id).map_or(0, |account| self.requests.answers_by_account.get(account))
    }

    /// Number of those answers that keep a row.
    pub(crate) fn rows_beside(&self, id: &DrawnId) -> u64 {
        account_of(id).map_or(0, |account| self.requests.rows_by_account.get(account))
    }

    /// Number of answers that keep a row, for all accounts.
    pub(crate) fn answered_row_count(&self) -> u64 {
        self.requests.rows_by_account.sum()
    }

    pub(crate) fn drop_answer(&mut self, sequence: u64) -> bool {
        let Some(answer) = self.requests.answers.remove(sequence) else { return false };
        self.touch(BlockId::of_answer(sequence));
        self.uncount_answer(&answer);
        if let Subject::Schedule(id) = answer.subject {
            self.forget_deleted(id);
        }
        true
    }

    pub(crate) fn restore_answers(&mut self, answers: AnswerList) -> Result<(), RestoreError> {
        let answers = answers.into_index(self.totals.next_answer)?;
        for (sequence, answer) in answers.iter() {
            if let Subject::Schedule(schedule) = answer.subject
                && !self.slots.contains_key(&schedule)
            {
                return Err(RestoreError::Dangling { what: "answer", id: sequence });
            }
            self.count_answer(answer);
        }
        self.requests.answers = answers;
        Ok(())
    }

    pub(crate) fn answer_table(&self) -> &Answers {
        &self.requests.answers
    }

    /// Number of answers about each run and object.
    pub(crate) fn answer_counts(&self) -> &BTreeMap<Subject, u32> {
        &self.requests.answered
    }
}

/// The account of a request id, if it has one: its name stands before a slash.
fn account_of(id: &DrawnId) -> Option<&str> {
    Some(id.as_text()?.split_once('/')?.0)
}
