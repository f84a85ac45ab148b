//! The instants of a timing during an outage, the older ones in bundles.
//!
//! A month of one schedule can have millions of instants, and only the newest few can run. Older neighbours end alike,
//! unless a pause ends or a freeze begins or ends between them. So one row stands for them (SIM-2):
//!
//! ```text
//!   hourly:  [02 03 04 05] 06 [07 08] 09 [10 11 12] 13 14
//!                             └ frozen ┘
//! ```

use belfry_core::definition::MisfirePolicy;
use belfry_core::state::LATE_AFTER_MS;
use belfry_timing::Timing;

use super::Downtime;

/// One instant, and the instants right before it that share its fate.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bundle {
    pub(super) at: i64,
    pub(super) count: u64,
}

/// The instants that must stay single.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Detail {
    /// All that are at most this old when the outage ends.
    recent_ms: i64,
    /// This many before those, not counting frozen ones.
    further: u32,
    /// The last one before each of these times, which are in order.
    pause_ends: Vec<i64>,
}

impl Detail {
    /// No bundles. The guard of a chain reads single periods.
    pub(super) const FULL: Self = Self { recent_ms: i64::MAX, further: 0, pause_ends: Vec::new() };

    /// The detail for a schedule without links.
    pub(super) fn of(misfire: MisfirePolicy, mut pause_ends: Vec<i64>) -> Self {
        pause_ends.sort_unstable();
        let (window_ms, backlog) = match misfire {
            MisfirePolicy::Coalesce => (0, 0),
            MisfirePolicy::Skip { window } => (i64::try_from(window.as_millis()).unwrap_or(i64::MAX), 0),
            MisfirePolicy::FireAll { count_max, .. } => (0, count_max),
        };
        // A spread can make one more instant recent, and the others can merge into the one before it.
        Self { recent_ms: window_ms.max(LATE_AFTER_MS), further: backlog + 2, pause_ends }
    }

    /// The bundles of a timing, oldest first.
    pub(super) fn bundles(&self, timing: &Timing, span: Downtime) -> Vec<Bundle> {
        let mut bundles = Vec::<Bundle>::new();
        let mut further = self.further;
        let mut stretch = None;
        let mut is_open = false;
        for at in timing.between_rev(span.from - 1, span.until - 1) {
            let is_frozen = timing.frozen_by(at).is_some();
            let here = (is_frozen, self.pause_ends.partition_point(|end| *end <= at));
            let mut is_single = stretch.replace(here) != Some(here);
            if span.until - at <= self.recent_ms {
                is_single = true;
            } else if further > 0 && !is_frozen {
                further -= 1;
                is_single = true;
            }
            match bundles.last_mut() {
                Some(bundle) if is_open && !is_single => bundle.count += 1,
                _ => bundles.push(Bundle { at, count: 1 }),
            }
            is_open = !is_single;
        }
        bundles.reverse();
        bundles
    }
}
