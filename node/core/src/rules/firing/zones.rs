//! Newer time-zone data moves next instants.
//!
//! Zone tables differ between builds. A leader with newer data than the cluster's looks at every schedule
//! once, and moves the next instants that the new rules put elsewhere. Instants that have come stay as they
//! were, and older data moves nothing.

use crate::data::command::{Outcome, Rezoned};
use crate::data::zones::{LastPart, MOVES_NAMED_MAX, ZoneChange, ZoneData, ZoneMove};
use crate::rules::{State, Step};

impl Step<'_> {
    /// Moves next instants to their places under a newer version. The last part puts that version in force.
    pub(crate) fn rezone(&mut self, version: String, rezoned: Vec<Rezoned>, last: LastPart) -> Outcome {
        // Versions are years and letters, so they sort as texts.
        if version <= self.state.totals.zones.version {
            return Outcome::Retimed(0);
        }
        let mut moved = 0;
        let mut named = Vec::new();
        for rezoned in rezoned {
            if let Some(step) = self.rezone_one(rezoned) {
                moved += 1;
                named.push(step);
            }
        }
        let zones = &mut self.state.totals_mut().zones;
        let from = zones.version.clone();
        let under_way = zones.change.take().filter(|change| change.to == version);
        let mut change = under_way.unwrap_or_else(|| ZoneChange {
            from,
            to: version.clone(),
            at: self.now,
            moved: 0,
            named: Vec::new(),
        });
        change.moved += u64::from(moved);
        let room = MOVES_NAMED_MAX.saturating_sub(change.named.len());
        change.named.extend(named.into_iter().take(room));
        zones.change = Some(change);
        if last == LastPart::Yes {
            zones.version = version;
        }
        Outcome::Retimed(moved)
    }

    fn rezone_one(&mut self, rezoned: Rezoned) -> Option<ZoneMove> {
        let (id, now) = (rezoned.schedule, self.now);
        let schedule = &self.state.slots.get(&id)?.schedule;
        let fits = schedule.generation == rezoned.generation
            && !schedule.is_deleted()
            && schedule.next_fire_at == Some(rezoned.former)
            && rezoned.former > now
            && rezoned.next_fire_at.is_none_or(|next| next > now && next > schedule.watermark);
        if !fits {
            return None;
        }
        let key = schedule.key.clone();
        self.move_next(id, rezoned.next_fire_at);
        self.enqueue_ready(id);
        Some(ZoneMove { key, former: rezoned.former, next: rezoned.next_fire_at })
    }
}

impl State {
    /// The time-zone data of the cluster.
    pub fn zones(&self) -> &ZoneData {
        &self.totals.zones
    }
}
