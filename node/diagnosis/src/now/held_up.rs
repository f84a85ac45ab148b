//! Finds the downstream schedules that wait for a suspect.
//!
//! Thousands of suspects may hold up the same thousands of schedules. So all searches of one request share a budget.

use std::collections::BTreeSet;
use std::sync::Arc;

use belfry_core::{ScheduleId, State};

use crate::names::schedule_name;

/// The most waiting schedules that a card names: one line of a page.
pub(super) const NAMED_MAX: usize = 5;

/// The downstream schedules whose runs wait for one schedule.
#[derive(Clone, Debug, Default)]
pub(super) struct HeldUp {
    pub(super) schedules: BTreeSet<ScheduleId>,
    /// The resource names of the first ones.
    pub(super) names: Vec<String>,
    /// True if the budget ran out, so there may be more.
    pub(super) is_partial: bool,
}

/// The budget that the downstream searches of one request share.
pub struct ChainSearch {
    steps_left: usize,
    /// The last result, cached because all items of a schedule hold up the same schedules.
    last: Option<(ScheduleId, Arc<HeldUp>)>,
}

impl ChainSearch {
    /// The budget for judging many schedules together: some tens of milliseconds.
    pub fn for_many() -> Self {
        Self { steps_left: 20_000, last: None }
    }

    /// The budget for judging one schedule. It is small, because a caller may judge many in turn.
    pub(crate) fn for_one() -> Self {
        Self { steps_left: 200, last: None }
    }

    pub(super) fn held_up_by(&mut self, state: &State, id: ScheduleId) -> Arc<HeldUp> {
        let id = state.declared(id);
        if let Some((last, held_up)) = &self.last
            && *last == id
        {
            return held_up.clone();
        }
        let schedules = state.held_up_by(id, &mut self.steps_left);
        let is_partial = self.steps_left == 0 && state.dependents(id).next().is_some();
        let named = schedules.iter().take(NAMED_MAX).filter_map(|id| state.schedule(*id));
        let names = named.map(|it| schedule_name(&it.key)).collect();
        let held_up = Arc::new(HeldUp { schedules, names, is_partial });
        self.last = Some((id, held_up.clone()));
        held_up
    }
}
