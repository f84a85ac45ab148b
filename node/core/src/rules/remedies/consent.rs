//! Lends the answer to a doubt to the runs of a repair. Upholds CONSENT-1.

use std::collections::BTreeMap;

use crate::data::coverage::{Doubt, Window, cut_out};
use crate::data::ids::ScheduleId;
use crate::data::repair::joined;
use crate::data::run::Run;
use crate::rules::State;

impl State {
    /// Keeps the doubts that a repair has answered, once it has queued its runs.
    pub(super) fn keep_consent(&mut self, id: ScheduleId, answered: BTreeMap<Window, Doubt>) {
        if !answered.is_empty() && !self.is_before_11() {
            self.change_coverage(id, |coverage| coverage.agreed.extend(answered));
            self.expire_consent(id);
        }
    }

    /// Opens the answered doubts again whose time no run holds, and no repair will reach.
    pub(crate) fn expire_consent(&mut self, id: ScheduleId) {
        let Some(coverage) = self.slots[&id].schedule.coverage().filter(|it| !it.agreed.is_empty()) else {
            return;
        };
        let held: Vec<_> = self.active_runs(id).map(Run::window).collect();
        // A paused repair keeps its consent.
        let ahead = self.open_parts(id).filter_map(|part| part.repair.as_ref());
        let mut unused = joined(coverage.agreed.keys().copied());
        held.iter().chain(ahead.flat_map(|it| &it.owed)).for_each(|it| cut_out(&mut unused, *it));
        unused.extend(coverage.agreed.keys().filter(|it| it.is_empty() && !held.contains(it)));
        if !unused.is_empty() {
            self.change_coverage(id, |coverage| unused.iter().for_each(|it| coverage.withdraw_consent(*it)));
        }
    }
}
