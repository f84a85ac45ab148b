//! The leader's own commands: instants, backfills, deadlines, the ends of pauses, and retention.

use std::time::Duration;

use belfry_core::backfill::Backfill;
use belfry_core::object::ObjectName;
use belfry_core::retention::{self, Cursor, Retention};
use belfry_core::{Outcome, Schedule, ScheduleId};

use super::{Life, key, seconds};
use crate::draw::Options;
use crate::witness::{first_name, second};

impl Life {
    pub(super) fn lead(&mut self) {
        for id in self.state().outdated().collect::<Vec<_>>() {
            let schedule = self.schedule(id);
            let mut next = schedule.next_fire_at.map(second);
            // An item has returned from its retirement.
            if schedule.timed_with == Schedule::UNTIMED {
                next = next_instant(self.file_of(schedule), second(schedule.watermark));
            }
            let next = or_never(next);
            let calendars = self.calendars(schedule.definition.timing.can_freeze);
            self.apply(&format!("retime {} next={next} calendars={calendars}", schedule.key.name));
        }
        for _ in 0..2 {
            if !self.state().chores().is_empty() {
                self.apply("chores 1");
            }
        }
        while let Some((at, id)) = self.first_due() {
            self.fire(at, id);
            // The witness gives an instant to a whole chain at once.
            self.finish_chores();
            self.note_instant(id, at);
        }
        let now = self.clock();
        for (_, id) in self.state().pause_ends().take_while(|(at, _)| *at <= now).collect::<Vec<_>>() {
            let Schedule { key, pause, .. } = self.schedule(id);
            let (name, is_plain) = (key.name.clone(), pause.as_ref().is_some_and(|pause| pause.is_plain()));
            if self.apply(&format!("end-pauses {name}")).is_some() && self.ordinary.is_some() {
                let is_wanted = is_plain && self.witness.has_one_state;
                self.effects().resume(&name, is_wanted);
                self.note_ended_pauses();
            }
        }
        for (_, run) in self.state().start_deadlines().take_while(|(at, _)| *at < now).collect::<Vec<_>>() {
            self.apply(&format!("expire #{run}"));
        }
        for backfill in self.state().advancing().cloned().collect::<Vec<_>>() {
            let schedule = self.schedule(backfill.schedule);
            if self.state().next_instant(schedule).is_none() {
                let name = first_name(&schedule.key.name);
                self.witness.pass_end(&name, second(backfill.until_at));
            }
            self.apply(&advance(&backfill));
        }
    }

    fn file_of(&self, schedule: &Schedule) -> &Options {
        &self.files[&*first_name(&schedule.key.declared().name)]
    }

    fn first_due(&self) -> Option<(u64, ScheduleId)> {
        self.state().due().until(self.clock()).next().map(|(at, id)| (second(at), id))
    }

    fn fire(&mut self, at: u64, id: ScheduleId) {
        let schedule = self.schedule(id);
        let name = schedule.key.name.clone();
        let file = self.file_of(schedule);
        let next = if file.contains_key("delay") { None } else { next_instant(file, at) };
        let spread = file.get("spread").map_or(String::new(), |spread| format!("+{spread}"));
        let is_frozen = file.contains_key("freeze") && self.freeze.contains(&at);
        let frozen = if is_frozen { "*" } else { "" };
        let exact = schedule.next_fire_at.map_or(0.0, seconds);
        let fired = self.apply(&format!("fire {name}@{exact}->{}{spread}{frozen}", or_never(next)));
        assert!(
            matches!(fired, Some(Outcome::Fired(tally)) if tally.refused == 0),
            "a due instant is refused"
        );
        self.witness.instant(&first_name(&name), at, is_frozen);
    }

    pub(super) fn prune(&mut self) {
        let day = Duration::from_secs(86_400);
        let keep = Retention {
            rows_for: day,
            rows_per_schedule_min: 0,
            rows_per_schedule_max: 1000,
            rows_max: usize::MAX,
            reports_bytes_max: u64::MAX,
            answers_for: day,
            changes_for: day,
            changes_bytes_max: u64::MAX,
            quota: belfry_core::quota::Quota::NONE,
            gives_way: true,
        };
        let (prune, _) = retention::select(self.state(), &keep, self.clock(), Cursor::default());
        for run in prune.runs.iter().filter_map(|run| self.world.state.run(*run)) {
            self.pruned.insert(first_name(&self.schedule(run.schedule).key.declared().name));
        }
        let runs: String = prune.runs.iter().map(|run| format!(" #{run}")).collect();
        self.apply(&format!("prune{runs}"));
    }

    /// The revision of the calendars of a timing.
    pub(super) fn calendars(&self, can_freeze: bool) -> u64 {
        match self.state().object(&ObjectName::Calendar(key("ice"))) {
            Some(calendar) if can_freeze => calendar.revision.0,
            Some(_) | None => 0,
        }
    }

    pub(super) fn schedule(&self, id: ScheduleId) -> &Schedule {
        self.state().schedule(id).expect("the state has named it")
    }
}

/// The line that gives a backfill the rest of its instants.
fn advance(backfill: &Backfill) -> String {
    let timing = backfill.timing.as_ref().expect("lives begin at level 7");
    let every =
        if timing.fixed_delay.is_some() { "never".into() } else { String::from_utf8_lossy(&timing.declared) };
    let until = timing.end_at.map_or(backfill.until_at, |end| end.min(backfill.until_at));
    let range = instants(&every).take_while(|at| (*at as f64) < seconds(until));
    let (passed, ahead): (Vec<_>, Vec<_>) = range.partition(|at| *at <= second(backfill.cursor));
    let ahead: String = ahead.iter().map(|at| format!(" {at}")).collect();
    format!("advance {}{ahead} last previous={}", backfill.id, or_never(passed.last().copied()))
}

/// The first instant of a schedule after a second.
pub(super) fn next_instant(file: &Options, after: u64) -> Option<u64> {
    let end = file.get("end").and_then(|end| end.parse().ok()).unwrap_or(u64::MAX);
    instants(file.get("every")?).take_while(|at| *at < end).find(|at| *at > after)
}

pub(super) fn previous_instant(file: &Options, until: u64) -> Option<u64> {
    instants(file.get("every")?).take_while(|at| *at <= until).last()
}

/// The instants of a timing such as `20+5`.
fn instants(every: &str) -> impl Iterator<Item = u64> + use<> {
    let (period, phase) = every.split_once('+').unwrap_or((every, "0"));
    let timing = period.parse::<usize>().ok().zip(phase.parse::<u64>().ok());
    timing.into_iter().flat_map(|(period, phase)| (phase..).step_by(period))
}

pub(super) fn or_never(at: Option<u64>) -> String {
    at.map_or("never".into(), |at| at.to_string())
}
