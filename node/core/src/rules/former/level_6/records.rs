//! Objects, the audit and pruning: no sessions, no details of changes, and no row that stays for a verdict.

use arcstr::ArcStr;

use crate::data::change::{Change, Note};
use crate::data::command::{Outcome, Prune, Rejection};
use crate::data::feature::Feature;
use crate::data::ids::Revision;
use crate::data::object::Declared;
use crate::rules::objects::check_revision;
use crate::rules::{State, Step};

impl Step<'_> {
    pub(crate) fn put_object_until_6(
        &mut self,
        declared: Declared,
        expected: Option<Revision>,
    ) -> Result<Outcome, Rejection> {
        if let Declared::Channel(_) = &declared {
            return Err(Rejection::Malformed { why: "there are no channels below feature level 7" });
        }
        let name = declared.name();
        check_revision(&name, self.state.object(&name), expected)?;
        if let Declared::Token(token) = &declared {
            self.make_room_for(token)?;
        }
        let closed = if self.state.has(Feature::WaitReasons) { self.closed_after(&declared) } else { None };
        self.replace_object(declared, closed)
    }

    pub(crate) fn keep_change_until_6(&mut self, change: Change) {
        if self.state.has(Feature::Audit) {
            let note = Note { subject: ArcStr::new(), person: ArcStr::new(), ..change.note };
            let (actor, reason) = Default::default();
            self.append_change(Change { note, actor, reason, before: None, after: None, ..change });
        }
    }
}

impl State {
    pub(crate) fn prune_until_6(&mut self, prune: Prune) -> Outcome {
        self.drop_records(Prune { changes: Vec::new(), formers: Vec::new(), ..prune }, |state, id| {
            let Some(run) = state.take_row(id) else { return false };
            state.note_pruned(&run);
            state.forget_deleted(run.schedule);
            true
        })
    }

    /// The size of all changes, which share one budget. It is 0 from level 7 on.
    pub(crate) fn one_budget_until_6(&self) -> u64 {
        if self.has(Feature::AuditBudgets) {
            0
        } else {
            self.noted().budgets().iter().map(|it| it.bytes).sum()
        }
    }
}
