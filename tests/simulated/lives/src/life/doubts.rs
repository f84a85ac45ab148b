//! The operator's answers to doubts. The operator checks each period, records those that are done, and runs the rest.

use belfry_core::coverage::{PeriodKind, Stretch, Window};
use belfry_core::repair::Planner;
use belfry_core::{Action, RunId, ScheduleId, UnixMillis};
use belfry_proto::v1 as pb;

use super::ordinary::Ordinary;
use super::{Life, key, seconds};
use crate::witness::effects::{instants_in, is_moved};
use crate::witness::{Checked, first_name, seconds_of};

impl Life {
    /// If a line is a repair, reads its plan and follows its steps for work that may be done.
    pub(super) fn answer_plan(&mut self, line: &str) -> Checked {
        let state = self.state();
        let Action::Repair { plan, .. } = self.world.command(&format!("{} {line}", self.now)).action else {
            return Ok(());
        };
        let mut planner = Planner::new(plan.request.clone());
        let named = line.split(' ').nth(1).and_then(|name| state.schedule_named(&key(name)));
        named.into_iter().for_each(|schedule| planner.select(state, schedule));
        let mut steps = Vec::new();
        while let Some((_, entry)) = planner.step(state, &mut 0) {
            let schedule = self.schedule(entry.target.schedule);
            let shown = belfry_diagnosis::repair::entry(
                state,
                schedule,
                &entry,
                plan.request.mode,
                0,
                &mut Default::default(),
            );
            steps.extend(shown.steps.into_iter().map(|step| (schedule.id, step)));
        }
        // A person whose record is refused does not run that work instead.
        let mut is_settled = true;
        for (id, step) in steps {
            if step.text.contains("check and record that first") {
                is_settled &= self.record_all_done_work()?;
            }
            if step.text.contains("cannot tell") {
                self.check_possibly_done(&step)?;
            } else if step.action() == pb::step::Action::RecordDone {
                is_settled &= self.record_done_work(id, range_of(&step))?;
            } else if step.command.contains(" --possibly-done ")
                && is_settled
                && let Some(line) = self.typed(&step)
            {
                if step.command.contains(" --restored ") {
                    self.record_restored_work(id)?;
                }
                self.obey(&line)?;
            }
        }
        Ok(())
    }

    pub(super) fn record_all_done_work(&mut self) -> Checked<bool> {
        let schedules: Vec<_> = self.schedules().map(|it| it.id).collect();
        schedules.into_iter().try_fold(true, |all, id| Ok(self.record_done_work(id, Window::ALL)? && all))
    }

    /// Records the periods in doubt as done, as far as they are. Reports whether the rest of them may run now.
    fn record_done_work(&mut self, id: ScheduleId, range: Window) -> Checked<bool> {
        let (schedule, periods) = (self.schedule(id), self.state().periods(id));
        let name = schedule.key.name.clone();
        let owed = periods.ending_in(range).filter(|span| span.kind.is_failed_or_missed());
        let is_done = |period: &Window| schedule.has_open_doubt(*period) && self.is_done(&name, *period);
        let (done, undone): (Vec<_>, Vec<_>) = owed.flat_map(Stretch::periods).partition(is_done);
        let doubted: Vec<_> = undone.into_iter().filter(|period| schedule.has_open_doubt(*period)).collect();
        doubted.into_iter().for_each(|period| self.permit_whole(&name, period));
        let mut is_settled = true;
        for period in done {
            is_settled &= self.obey(&format!("repair {name} {} mode=done", only(period.end)))?;
        }
        Ok(is_settled)
    }

    /// Lets a period that a former level or a resume has made of several instants run whole, although a part of it may be done.
    fn permit_whole(&mut self, name: &str, period: Window) {
        if self.ordinary.is_some() && instants_in(period).count() > 1 {
            self.effects().permit_redo(name, period);
            self.effects().permit_double(name, period);
        }
    }

    /// Records the restored periods as done, as far as they are.
    fn record_restored_work(&mut self, id: ScheduleId) -> Checked {
        let schedule = self.schedule(id);
        let name = schedule.key.name.clone();
        let restored = schedule.coverage().into_iter().flat_map(|it| it.restored_in(Window::ALL));
        let done: Vec<_> =
            restored.flat_map(Stretch::periods).filter(|it| self.is_done(&name, *it)).collect();
        done.iter().try_for_each(|it| {
            self.obey(&format!("repair {name} {} restored=yes mode=done", only(it.end))).map(drop)
        })
    }

    /// Follows a step for time of which Belfry cannot tell whether it was done.
    pub(super) fn check_possibly_done(&mut self, step: &pb::Step) -> Checked {
        // The step for a restore may be about the whole namespace.
        let named = step.command.split(' ').find_map(|word| word.strip_prefix("default/")).map(key);
        let is_restored = step.command.contains(" --restored ");
        let range = if is_restored { Window::ALL } else { range_of(step) };
        let (mut lines, mut checked) = (Vec::new(), Vec::new());
        let (mut untold, mut confirmed) = (Vec::new(), Vec::new());
        for schedule in self.schedules().filter(|it| named.as_ref().is_none_or(|key| it.key.is_within(key))) {
            let name = &schedule.key.name;
            let parts = self
                .state()
                .periods(schedule.id)
                .parts(range, |kind| kind == PeriodKind::PossiblyDoneAndOwed);
            if self.ordinary.is_none() || !is_restored {
                for part in parts.into_iter().flat_map(|part| self.split_by_work(name, part)) {
                    // An ordinary job needs no run for the second instant of a period, or for a pause.
                    let is_needless = |it: &Ordinary| is_moved(part) || it.effects.is_given_up(name, part);
                    // A repair knows only the periods that were owed at the restore.
                    let is_left = schedule.coverage().is_none_or(|it| it.restored_in(part).next().is_none());
                    let is_there =
                        is_left && self.ordinary.iter().any(|it| it.effects.is_all_done(name, part));
                    if self.ordinary.as_ref().is_none_or(is_needless) || is_there {
                        lines.push(format!("dismiss {name} {}", within(part)));
                        untold.push((first_name(name), seconds_of(part)));
                        let is_wanted = self.ordinary.iter().any(|it| !is_needless(it));
                        confirmed.extend(is_wanted.then(|| (name.clone(), part)));
                    } else if is_left {
                        lines.push(format!("backfill {name} {} mode=reprocess", within(part)));
                    }
                }
            } else {
                let restored = schedule.coverage().into_iter().flat_map(|it| it.restored_in(range));
                lines.extend(restored.flat_map(Stretch::periods).map(|period| {
                    let mode = if self.is_done(name, period) { " mode=done" } else { "" };
                    checked.push((name.clone(), period));
                    format!("repair {name} {} restored=yes{mode}", only(period.end))
                }));
            }
        }
        // A repair takes the schedules downstream along, so the records come first.
        lines.sort_by_key(|line| !line.ends_with("mode=done"));
        untold.into_iter().for_each(|(name, seconds)| self.witness.cannot_tell(&name, seconds));
        checked.iter().for_each(|(name, period)| self.permit_whole(name, *period));
        lines.iter().try_for_each(|line| self.answer_plan(line).and_then(|()| self.obey(line).map(drop)))?;
        confirmed.into_iter().for_each(|(name, part)| self.effects().confirm(&name, part));
        Ok(())
    }

    /// Divides some time between the periods whose work is there and the others. The step says to run only the rest.
    fn split_by_work(&self, name: &str, time: Window) -> Vec<Window> {
        let Some(Ordinary { effects, .. }) = &self.ordinary else { return vec![time] };
        let millis = |at: u64| UnixMillis(at as i64 * 1000);
        let is_done = |at: u64| effects.is_all_done(name, Window::new(millis(at - 1), millis(at)));
        let pairs = instants_in(time).zip(instants_in(time).skip(1));
        let borders = pairs.filter(|(at, next)| is_done(*at) != is_done(*next)).map(|(at, _)| millis(at));
        let borders: Vec<_> = [time.start].into_iter().chain(borders).chain([time.end]).collect();
        borders.array_windows().map(|[start, end]| Window::new(*start, *end)).collect()
    }

    pub(super) fn has_worked(&self, run: RunId) -> bool {
        self.state()
            .run(run)
            .is_some_and(|run| self.is_done(&self.schedule(run.schedule).key.name, run.window()))
    }

    /// The truth about the work of a period, as a person finds it in the systems that the job writes to.
    fn is_done(&self, name: &str, period: Window) -> bool {
        match &self.ordinary {
            Some(ordinary) => ordinary.effects.is_done(name, period),
            None => self.witness.is_done(&first_name(name), period),
        }
    }
}

/// The instants that a step is about.
fn range_of(step: &pb::Step) -> Window {
    let times = [step.first_time, step.time].map(|at| at.expect("the step has times"));
    let [first, last] = times.map(|at| UnixMillis(at.seconds * 1000 + i64::from(at.nanos) / 1_000_000));
    Window::of_range(first, last.next())
}

/// The options that select the instants of a window.
fn within(window: Window) -> String {
    format!("from={} until={}", seconds(window.start.next()), seconds(window.end.next()))
}

fn only(at: UnixMillis) -> String {
    within(Window::of_range(at, at.next()))
}
