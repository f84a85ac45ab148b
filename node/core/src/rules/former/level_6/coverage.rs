//! Windows, resumes and backfills, decided from rows and without coverage.

use arcstr::ArcStr;

use crate::data::backfill::{BackfillMode, BackfillRequest, BackfillScope, LastInstants};
use crate::data::command::{Outcome, Rejection, ResumeMissed};
use crate::data::coverage::{Periods, Window};
use crate::data::definition::WindowPolicy;
use crate::data::feature::Feature;
use crate::data::ids::{BackfillId, RunId, ScheduleId, UnixMillis};
use crate::data::run::{Ending, Reason, Run, RunState, Series, Trigger};
use crate::data::schedule::{Pause, Schedule};
use crate::data::stored::BlockId;
use crate::rules::firing::Merges;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Ends a pause, and makes up for the rows that it skipped.
    pub(crate) fn resume_by_rows(
        &mut self,
        id: ScheduleId,
        pause: &Pause,
        missed: ResumeMissed,
        actor: ArcStr,
    ) -> Result<(), Rejection> {
        // FIRE_ALL is a backfill, and a schedule has one at a time. If it is refused, the pause stays.
        let backfill = self.backfill_of_pause(id, pause, &missed, &actor)?;
        self.set_pause(id, None);
        if missed == ResumeMissed::Coalesce && pause.skipped > 0 {
            let (start, end) = self.window_of_pause(id, pause);
            self.add_resume(id, Window::new(start, end), pause.skipped, actor);
        } else if let Some(backfill) = backfill {
            self.add_backfill_until_6(id, backfill);
        }
        Ok(())
    }

    /// The window of the run that makes up for a pause. It covers the time of the instants that the pause
    /// skipped, so that nothing is left out and nothing is done twice.
    fn window_of_pause(&self, id: ScheduleId, pause: &Pause) -> (UnixMillis, UnixMillis) {
        if !self.state.has(Feature::RemedyWindows) {
            return (pause.paused_at, self.now);
        }
        let is_skipped = |run: &&Run| run.state.ending() == Some(Ending::Skipped(Reason::Paused));
        let first = self.state.rows_from(id, pause.paused_at.next()).find(is_skipped);
        let start = first.map_or(pause.paused_at, |first| first.window_start_at);
        (start, self.state.slots[&id].schedule.watermark.max(start))
    }

    /// The backfill that makes up for every instant of a pause, if the caller asks for it and there is any
    /// instant.
    fn backfill_of_pause(
        &self,
        id: ScheduleId,
        pause: &Pause,
        missed: &ResumeMissed,
        actor: &ArcStr,
    ) -> Result<Option<BackfillRequest>, Rejection> {
        let ResumeMissed::FireAll { from_at, expected } = *missed else { return Ok(None) };
        let from_at = from_at.max(pause.paused_at.next());
        if from_at > self.now {
            return Ok(None);
        }
        let mode = BackfillMode::Missing;
        self.state.backfill_possible(id, mode, from_at, self.now.next())?;
        let reason = format!("resumed from: {}", pause.reason).into();
        let (until_at, actor) = (self.now.next(), actor.clone());
        let scope = BackfillScope::default();
        Ok(Some(BackfillRequest { from_at, until_at, mode, scope, expected, actor, reason }))
    }

    /// Makes the row of the first of these instants that is missing.
    pub(crate) fn advance_by_rows(
        &mut self,
        id: BackfillId,
        mut previous: Option<UnixMillis>,
        instants: &[UnixMillis],
        last: LastInstants,
    ) -> Outcome {
        let mut merges = Merges::default();
        for at in instants {
            // The window of a run begins at the instant before its own, whatever became of that one.
            let window_start_at = previous.unwrap_or(UnixMillis(at.0.saturating_sub(1)));
            previous = previous.map(|_| *at);
            let backfill = self.state.backfill(id).expect("a backfill that advances exists");
            if *at <= backfill.cursor || *at >= backfill.until_at {
                continue;
            }
            let wanted = match backfill.mode {
                BackfillMode::Reprocess => true,
                BackfillMode::Missing => self.state.is_missing(backfill.schedule, *at, &mut merges),
            };
            if wanted {
                self.add_backfill_row(id, Window::new(window_start_at, *at));
                return Outcome::Advanced(1);
            }
            let backfill = self.backfill_mut(id);
            backfill.cursor = *at;
            backfill.counts.present += 1;
        }
        if last == LastInstants::Yes {
            self.complete_backfill(id);
        }
        Outcome::Advanced(0)
    }

    /// Adds a backfill that follows the current timing of its schedule.
    pub(crate) fn add_backfill_until_6(&mut self, schedule: ScheduleId, request: BackfillRequest) -> Outcome {
        let id = self.insert_backfill(schedule, request, None, None);
        self.state.backfill_outcome(id)
    }
}

impl State {
    /// Reports whether an instant never began, and no other run stands for it. An instant whose row was
    /// dropped is not missing.
    fn is_missing(&self, schedule: ScheduleId, at: UnixMillis, merges: &mut Merges) -> bool {
        let beside = (at, Series::Backfill(BackfillId(0)))..=(at, Series::LAST);
        let stands = |id: RunId| self.runs[&id].is_for_instant() && !was_abandoned(&self.runs[&id].state);
        if self.row_index().range(schedule, beside).any(stands) {
            return false;
        }
        let Some(run) = self.run_at(schedule, at, Series::Timing) else {
            return self.slots[&schedule].schedule.rare().pruned_until.is_none_or(|until| at > until);
        };
        match run.state.ending() {
            Some(Ending::Skipped(Reason::Paused)) => {
                self.resume_of(schedule, at).is_none_or(|resume| never_began(&resume.state))
            }
            Some(Ending::Merged { .. }) if self.has(Feature::RemedyWindows) => {
                let standing = merges.standing(self, run).run.and_then(|id| self.run_state(id));
                standing.is_some_and(never_began)
            }
            Some(_) | None => never_began(&run.state),
        }
    }

    /// The run by which a resume stood for an instant of the pause that it ended.
    fn resume_of(&self, schedule: ScheduleId, at: UnixMillis) -> Option<&Run> {
        // The pause over the instant ended with the first resume after it, or by itself.
        let resume = self.rows_from(schedule, at).find(|run| run.trigger == Trigger::Resume);
        resume.filter(|resume| resume.window_start_at < at)
    }

    /// The begin of the window of a run, if the run begins now.
    pub fn window_start_of(&self, run: &Run) -> UnixMillis {
        if self.has(Feature::Coverage) { run.window_start_at } else { self.window_start_by_rows(run) }
    }

    pub(crate) fn window_start_by_rows(&self, run: &Run) -> UnixMillis {
        let schedule = &self.slots[&run.schedule].schedule;
        let policy = schedule.definition_of(run.generation).policies.window;
        if policy == WindowPolicy::SinceInstant || !is_in_sequence(run) {
            return run.window_start_at;
        }
        let since = schedule.rare().covered_until.unwrap_or(match run.trigger {
            // No run has begun since the policy is in force. The timing stands at its last instant.
            Trigger::Manual => schedule.watermark,
            Trigger::Timer | Trigger::CatchUp | Trigger::Resume | Trigger::Backfill(_) | Trigger::Repeat => {
                run.window_start_at
            }
        });
        since.min(run.nominal_at)
    }

    /// Notes that the row of an instant was dropped, so that no backfill takes the instant for missing.
    pub(super) fn note_pruned(&mut self, run: &Run) {
        let is_newest = self.slots[&run.schedule].schedule.rare().pruned_until < Some(run.nominal_at);
        if self.has(Feature::RunCounts) && run.series() == Series::Timing && is_newest {
            self.slot_mut(run.schedule).schedule.change_rare(|rare| rare.pruned_until = Some(run.nominal_at));
            self.touch(BlockId::of_schedule(run.schedule));
        }
    }

    /// Gives a run that begins its window. If it is the first one and fails, the next one covers its time too.
    pub(super) fn note_window(&mut self, id: RunId) {
        let since = self.window_start_by_rows(&self.runs[&id]);
        self.runs.get_mut(&id).expect("it has just begun").window_start_at = since;
        let run = &self.runs[&id];
        if self.counts_windows(run) && self.slots[&run.schedule].schedule.rare().covered_until.is_none() {
            self.cover(run.schedule, since);
        }
    }

    /// Notes the window of a run that succeeded. The next one begins at its end.
    pub(crate) fn note_success(&mut self, id: RunId) {
        let run = &self.runs[&id];
        let (schedule, until) = (run.schedule, run.nominal_at);
        if self.counts_windows(run) && self.slots[&schedule].schedule.rare().covered_until < Some(until) {
            self.cover(schedule, until);
        }
    }

    fn counts_windows(&self, run: &Run) -> bool {
        let policies = &self.slots[&run.schedule].schedule.definition.policies;
        policies.window == WindowPolicy::SinceSuccess && is_in_sequence(run)
    }

    fn cover(&mut self, schedule: ScheduleId, until: UnixMillis) {
        self.touch(BlockId::of_schedule(schedule));
        self.slot_mut(schedule).schedule.change_rare(|rare| rare.covered_until = Some(until));
    }

    /// The time of a schedule, as its first coverage would have it.
    pub(crate) fn periods_by_rows<'a>(
        &'a self,
        schedule: &Schedule,
        unknown: impl Iterator<Item = &'a Run>,
    ) -> Periods {
        let (coverage, handed_until) = self.first_coverage(schedule);
        Periods::of(schedule, (&coverage, handed_until), self.active_runs(schedule.id), unknown)
    }

    /// Reports whether waiting rows merge although other windows lie between them.
    pub(crate) fn merges_across_gaps(&self) -> bool {
        !self.has(Feature::Coverage)
    }
}

/// Reports whether a run is one of those that follow each other.
fn is_in_sequence(run: &Run) -> bool {
    match run.trigger {
        Trigger::Timer | Trigger::CatchUp | Trigger::Manual | Trigger::Resume => !run.rare.beside,
        Trigger::Backfill(_) | Trigger::Repeat => false,
    }
}

/// Reports whether a run ended without a begin, though it was wanted.
fn never_began(state: &RunState) -> bool {
    match state {
        RunState::Due { .. } | RunState::Running(_) => false,
        RunState::Ended { ending, .. } => match ending {
            Ending::Skipped(_) | Ending::Expired => true,
            // A person did not want it.
            Ending::Cancelled(_) => false,
            Ending::Succeeded
            | Ending::Failed(_)
            | Ending::TimedOut
            | Ending::Unknown(_)
            | Ending::Merged { .. } => false,
        },
    }
}

/// Reports whether a row of a backfill never began because the backfill was cancelled.
fn was_abandoned(state: &RunState) -> bool {
    matches!(state, RunState::Ended { ending: Ending::Cancelled(Reason::BackfillCancelled), .. })
}

/// The newest instant whose row was dropped, if that is not before a time.
pub(crate) fn pruned_from(schedule: &Schedule, from_at: UnixMillis) -> Option<UnixMillis> {
    schedule.rare().pruned_until.filter(|until| from_at <= *until)
}
