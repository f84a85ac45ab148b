//! Builds the single `belfry repair` command that takes all owed work of a report or an incident.

use belfry_core::coverage::{Periods, Stretch, Window};
use belfry_core::{Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;
use belfry_schedule::text::quoted;

use crate::{OwedWork, steps};

/// The work in a report that a repair can take.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Repairable {
    /// True if it belongs to more than one schedule or item.
    pub is_of_several: bool,
    /// True if a repair takes some of it only when it is given a range.
    ///
    /// The run of 02:00 failed, and that of 03:00 succeeded. The report counts 02:00, but it needs no attention.
    pub needs_range: bool,
    /// The first nominal time.
    pub first: UnixMillis,
    /// The last nominal time.
    pub last: UnixMillis,
}

impl Repairable {
    /// The work of one schedule: the stretches in `counted`, and all that needs attention if the report reaches until now.
    pub(crate) fn of(
        state: &State,
        schedule: &Schedule,
        periods: &Periods,
        counted: &[Stretch],
        is_current: bool,
    ) -> Option<Self> {
        if schedule.is_deleted() {
            return None;
        }
        let at = |at| Self { is_of_several: false, needs_range: false, first: at, last: at };
        let mut stretches = counted.to_vec();
        let mut all = Vec::new();
        if is_current {
            stretches.extend(periods.spans(Window::ALL).filter(|span| periods.presses(span)));
            all.extend(state.unknown_runs(schedule.id).map(|run| at(run.nominal_at)));
            all.extend(OwedWork::of_trigger(state, schedule).map(|trigger| at(trigger.at)));
        }
        for owed in stretches.iter().filter(|owed| owed.kind.is_failed_or_missed()) {
            all.push(Self {
                needs_range: !is_current || !periods.presses(owed),
                last: owed.end,
                ..at(owed.first)
            });
        }
        Some(Self { is_of_several: false, ..all.into_iter().reduce(Self::and)? })
    }

    /// Adds the work of another schedule.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self {
            is_of_several: true,
            needs_range: self.needs_range || other.needs_range,
            first: self.first.min(other.first),
            last: self.last.max(other.last),
        }
    }

    /// The step that repairs all this work. `None` for a single schedule, which has its own steps.
    pub fn step(self, scope: Scope<'_>) -> Option<pb::Step> {
        let range = if self.needs_range {
            format!(" {}", steps::range_flags(self.first, self.last))
        } else {
            String::new()
        };
        self.is_of_several.then(|| scope.repair_with(&range))
    }
}

/// The schedules that a report or a channel selects.
#[derive(Clone, Copy, Debug)]
pub struct Scope<'a> {
    /// `None` stands for all namespaces.
    pub namespace: Option<&'a str>,
    /// The bare name of the only schedule.
    pub schedule: Option<&'a str>,
    /// Conditions on labels.
    pub selector: &'a str,
}

impl Scope<'_> {
    /// The step that repairs all its work that needs attention.
    pub fn repair(self) -> pb::Step {
        self.repair_with("")
    }

    fn repair_with(self, flags: &str) -> pb::Step {
        let namespace = self.namespace.unwrap_or("-");
        let selection = match self.schedule {
            Some(schedule) => format!("{namespace}/{schedule}"),
            None if self.selector.is_empty() => format!("-N {namespace}"),
            None => format!("-N {namespace} -l {}", quoted(self.selector)),
        };
        steps::advice(
            "Fix the causes, then repair all owed work at once",
            format!("belfry repair {selection}{flags} --reason …"),
        )
    }
}
