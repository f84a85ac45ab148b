//! The rules that were last in force at feature level 9. Most of them only leave out a step of today's rules.

use crate::data::change::Change;
use crate::data::command::Outcome;
use crate::data::feature::Feature;
use crate::rules::chains::NEAR_MAX;
use crate::rules::requests::AuditSubject;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Keeps an entry of the audit without the choices of its caller.
    pub(crate) fn keep_change_until_9(&mut self, change: Change, subject: AuditSubject, outcome: &Outcome) {
        if !self.state.has(Feature::AuditSubjects) {
            return self.keep_change_until_8(change);
        }
        let subject = AuditSubject { choices: Default::default(), ..subject };
        self.keep_described(change, subject, outcome);
    }
}

impl State {
    /// Reports whether the folder of an archive goes on from any position that the cluster has reached.
    pub(crate) fn trusts_counts_of_folders(&self) -> bool {
        !self.has(Feature::ArchiveSeams)
    }

    /// Reports whether the state keeps neither its standstills nor the last known moment of a lost history.
    pub(crate) fn forgets_standstills(&self) -> bool {
        !self.has(Feature::Standstills)
    }

    /// Reports whether a killed attempt is a plain failure, and a trigger says nothing of owed periods.
    pub(crate) fn overlooks_signs(&self) -> bool {
        !self.has(Feature::SignsOfWork)
    }

    /// Reports whether a period counts as done although it had no run of its own.
    pub(crate) fn overlooks_gaps(&self) -> bool {
        !self.has(Feature::OwnPeriods)
    }

    /// Reports whether a repair leaves a waiting run as it is, unless that needs other executors.
    pub(crate) fn repairs_keep_definitions(&self) -> bool {
        !self.has(Feature::MendedRuns)
    }

    /// Reports whether work goes on after the end of its backfill: the retries of a run, and the backfills downstream.
    pub(crate) fn work_outlasts_stops(&self) -> bool {
        !self.has(Feature::FinalStops)
    }

    /// Reports whether an item without instants can release a downstream run or hold it up, and a group can become stale.
    pub(crate) fn counts_idle_items(&self) -> bool {
        !self.has(Feature::IdleItems)
    }

    /// Reports whether the audit of a stop has only one part of the repair.
    pub(crate) fn audits_one_part(&self) -> bool {
        !self.has(Feature::AuditChoices)
    }

    /// Reports whether the guard takes a widened window or a retirement for proof that an upstream schedule has no instant.
    pub(crate) fn overlooks_hidden_instants(&self) -> bool {
        !self.has(Feature::HiddenInstants)
    }

    /// Reports whether a run that was handed back keeps a widened window, although a part of it has turned out to be done.
    /// The place of a row that such a window takes in then stays empty until the next change.
    pub(crate) fn keeps_first_windows(&self) -> bool {
        self.overlooks_signs()
    }

    /// The number of the newest UNKNOWN runs among which a trigger with a window is looked for.
    pub(crate) fn unknown_triggers_max(&self) -> usize {
        if self.overlooks_signs() { 1 } else { NEAR_MAX }
    }

    /// Reports whether only each namespace limits its waiting rows, only each schedule its UNKNOWN ones, and only settings the history.
    pub(crate) fn has_no_limits_in_all(&self) -> bool {
        !self.has(Feature::LimitsInAll)
    }

    /// Reports whether a deleted reminder keeps its definition for as long as its answers.
    pub(crate) fn reminders_keep_definitions(&self) -> bool {
        !self.has(Feature::SmallReminders)
    }

    /// Reports whether punctual rows go before missed ones, whatever their schedule owes.
    pub(crate) fn passes_every_backlog(&self) -> bool {
        !self.has(Feature::OldestFirst)
    }
}
