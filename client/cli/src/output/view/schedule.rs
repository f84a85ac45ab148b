//! Schedules for people.

use belfry_schedule::defaults;
use belfry_schedule::words::pairs;
use belfry_sdk::pb;
use pb::schedule::State;
use pb::schedule_status::Freeze;

use super::{Instant, ScheduleView, Shown, enum_name, target};
use crate::output::{Cell, Row, Tone};
use crate::text;

/// The reason why a view of a schedule has all its parts.
const COMPLETE: &str = "completed when the view was made";

impl Shown for pb::Timing {
    fn complete(&mut self) {
        defaults::write_out_timing(self);
    }
}

impl Shown for pb::Schedule {
    fn complete(&mut self) {
        defaults::write_out(self);
    }
}

impl ScheduleView {
    pub(crate) fn status(&self) -> &pb::ScheduleStatus {
        self.status.as_ref().expect(COMPLETE)
    }

    /// The next instants that can start something.
    pub(crate) fn next_times(&self) -> impl Iterator<Item = Instant> {
        self.status().next_times.iter().map(|time| Instant(text::millis(time)))
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.state() == State::Paused
    }

    pub(crate) fn is_completed(&self) -> bool {
        self.state() == State::Completed
    }

    /// Its labels, as flags write them.
    pub(crate) fn labels_in_a_line(&self) -> String {
        pairs(&self.labels)
    }

    /// The freeze that keeps it from starting anything, unless a pause does.
    pub(crate) fn freeze(&self) -> Option<&Freeze> {
        if self.is_paused() { None } else { self.status().freeze.as_ref() }
    }

    /// The node's words on its health, or its state if it was read without them.
    pub(crate) fn health_cell(&self) -> Cell {
        use pb::schedule_words::health::Tone as Health;
        let all = self.status().words.as_ref().map_or(&[][..], |words| &words.health);
        let Some(worst) = all.first() else { return self.state_cell() };
        let tone = match worst.tone() {
            Health::Good => Tone::Good,
            Health::Bad | Health::Unknown => Tone::Bad,
            Health::Running | Health::Waiting | Health::Held => Tone::Open,
            Health::Idle | Health::Unspecified => Tone::Plain,
        };
        Cell::new(all.iter().map(|it| it.text.as_str()).collect::<Vec<_>>().join(", "), tone)
    }

    /// The state and its tone.
    pub(crate) fn state_cell(&self) -> Cell {
        if self.status().ownership.as_ref().is_some_and(|it| it.retire_time.is_some()) {
            return Cell::new("RETIRED", Tone::Faint);
        }
        if self.freeze().is_some() {
            return Cell::new("FROZEN", Tone::Open);
        }
        if self.status().by_hand && self.is_completed() {
            return Cell::new("BY_HAND", Tone::Plain);
        }
        let tone = if self.is_paused() {
            Tone::Open
        } else if self.is_completed() {
            Tone::Faint
        } else {
            Tone::Good
        };
        Cell::new(enum_name(self.state, State::as_str_name), tone)
    }
}

impl Row for ScheduleView {
    const OPTIONAL: &'static [&'static str] = &["ZONE", "LAST SUCCESS", "LAST FAILURE"];

    fn headers(is_wide: bool) -> Vec<&'static str> {
        let mut headers =
            vec!["NAMESPACE", "NAME", "STATE", "TIMING", "ZONE", "NEXT", "LAST SUCCESS", "LAST FAILURE"];
        if is_wide {
            headers.extend(["POOL", "RUNS", "LABELS"]);
        }
        headers
    }

    fn cells(&self, is_wide: bool, now: i64) -> Vec<Cell> {
        let ago = |time: &Option<_>| {
            Instant::of(time.as_ref()).map_or("-".to_owned(), |time| text::relative(time.0, now))
        };
        let condition = match self.freeze() {
            Some(freeze) => format!(", frozen by {}", freeze.calendar),
            None if self.is_paused() => ", if resumed".to_owned(),
            None => String::new(),
        };
        let next = self.next_times().next();
        let next = next.map(|time| Cell::instant(time, &(text::relative(time.0, now) + &condition)));
        let items =
            self.status().items.as_ref().map(|items| format!(" ({}/{} done)", items.done_count, items.count));
        let mut cells: Vec<Cell> = vec![
            text::namespace_of(&self.name).into(),
            text::short_name(&self.name).into(),
            self.state_cell(),
            (text::shortened(&belfry_schedule::words::when(self), 40) + &items.unwrap_or_default()).into(),
            belfry_schedule::after::zone(self).into(),
            next.unwrap_or_else(|| "-".into()),
            ago(&self.status().last_success_time).into(),
            ago(&self.status().last_failure_time).into(),
        ];
        if is_wide {
            cells.push(self.pool.as_str().into());
            cells.push(text::shortened(&target::short(self.target.as_ref()), 60).into());
            cells.push(pairs(&self.labels).into());
        }
        cells
    }

    fn name(&self) -> &str {
        &self.name
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn schedule() -> pb::Schedule {
        let cron = pb::Cron { expression: "0 3 * * *".into(), ..Default::default() };
        let command = pb::CommandTarget {
            shell: "backup".into(),
            stdin: b"\xff".to_vec().into(),
            ..Default::default()
        };
        pb::Schedule {
            name: "namespaces/default/schedules/invoices".into(),
            etag: "7".into(),
            generation: 2,
            timing: Some(pb::Timing {
                include: vec![pb::Rule { rule: Some(pb::rule::Rule::Cron(cron)) }],
                time_zone: "Europe/Berlin".into(),
                ..Default::default()
            }),
            target: Some(pb::Target { target: Some(pb::target::Target::Command(command)) }),
            policies: Some(pb::Policies {
                overlap_policy: 1,
                lease_duration: Some(text::proto_duration(Duration::from_secs(30))),
                ..Default::default()
            }),
            state: State::Paused.into(),
            pause: Some(pb::Pause {
                reason: "disk".into(),
                actor: "anna".into(),
                pause_time: Some(text::timestamp(0)),
                ..Default::default()
            }),
            status: Some(pb::ScheduleStatus {
                next_times: vec![text::timestamp(3_600_000)],
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    #[test]
    fn a_row_says_what_comes_next() {
        let cells = ScheduleView::from(schedule()).cells(false, 0);
        let expected: Vec<Cell> = vec![
            "default".into(),
            "invoices".into(),
            Cell::new("PAUSED", Tone::Open),
            "0 3 * * *".into(),
            "Europe/Berlin".into(),
            Cell::instant("1970-01-01T01:00:00Z", "in 1h, if resumed"),
            "-".into(),
            "-".into(),
        ];
        assert_eq!(cells, expected);
        assert_eq!(cells.len(), ScheduleView::headers(false).len());
    }

    #[test]
    fn a_frozen_schedule_says_by_what() {
        let mut frozen = schedule();
        (frozen.state, frozen.pause) = (State::Active.into(), None);
        let freeze = pb::schedule_status::Freeze {
            calendar: "release".into(),
            end_time: Some(text::timestamp(3_600_000)),
        };
        frozen.status.as_mut().unwrap().freeze = Some(freeze);
        let cells = ScheduleView::from(frozen.clone()).cells(false, 0);
        assert_eq!(cells[2], Cell::new("FROZEN", Tone::Open));
        assert_eq!(cells[5], Cell::instant("1970-01-01T01:00:00Z", "in 1h, frozen by release"));
        frozen.state = State::Paused.into();
        assert_eq!(ScheduleView::from(frozen).cells(false, 0)[2], Cell::new("PAUSED", Tone::Open));
    }

    #[test]
    fn states_of_newer_nodes_are_numbers() {
        let view = ScheduleView::from(pb::Schedule { state: 99, ..Default::default() });
        assert_eq!(view.state_cell(), Cell::new("99", Tone::Good));
    }
}
