//! The rule for each action.

use crate::data::backfill::BackfillVerb;
use crate::data::command::{Action, Outcome, Previous, Rejection};
use crate::data::coverage::Window;
use crate::data::feature::Feature;
use crate::data::object::ObjectName;
use crate::data::run::Verdict;
use crate::data::schedule::Hold;
use crate::rules::Step;
use crate::rules::firing::TriggerChoices;

impl Step<'_> {
    /// Carries out an action for the one schedule that it names.
    pub(super) fn act_alone(&mut self, action: Action) -> Result<Outcome, Rejection> {
        if !self.state.has(Feature::WholeRepairs) {
            return self.act_until_8(action);
        }
        self.apply_rule(action)
    }

    pub(super) fn apply_rule(&mut self, action: Action) -> Result<Outcome, Rejection> {
        let now = self.now;
        match action {
            Action::CreateSchedule { key, uid, definition, previous, next_fire_at, calendars, pause } => {
                let previous = previous.and_then(Previous::at);
                self.create_schedule(key, uid, definition, (previous, next_fire_at), calendars, pause)
            }
            Action::UpdateSchedule { key, expected, definition, retime, calendars, .. } => {
                self.update_schedule(key, expected, definition, retime, calendars)
            }
            Action::DeleteSchedule { key, expected, dismiss } => self.delete_schedule(key, expected, dismiss),
            Action::PauseSchedule { key, expected, reason, actor, until, kind } => {
                self.pause_schedule(key, expected, Hold { reason, actor, since: now, until, kind })
            }
            Action::ResumeSchedule { key, expected, reason, missed, since, actor } => {
                self.resume_schedule(key, expected, reason.as_deref(), (missed, since), actor)
            }
            Action::EndPauses(schedules) => Ok(self.end_pauses(schedules)),
            Action::TriggerSchedule { ref key, ref actor, ref params, overlap, ignores_freeze, is_extra } => {
                self.trigger_schedule(
                    key,
                    actor,
                    TriggerChoices { params, overlap, ignores_freeze, is_extra },
                )
            }
            Action::Downstream(action) => self.act_downstream(*action),
            Action::CancelRun { run, actor, reason } => {
                self.cancel_run(run, Verdict { actor, reason, at: now })
            }
            Action::ResolveRun { run, resolution, actor, reason } => {
                self.resolve_run(run, resolution, Verdict { actor, reason, at: now })
            }
            Action::RepeatRun { run, actor, reason, unless_done } => {
                let repeats = self.state.repeats_of(run, unless_done, &Verdict { actor, reason, at: now })?;
                Ok(self.add_repeats(repeats))
            }
            Action::MakeUp { key, nominal_at, actor, reason } => {
                let repeats = self.state.make_up_of(&key, nominal_at, &Verdict { actor, reason, at: now })?;
                Ok(self.add_repeats(repeats))
            }
            Action::Dismiss { key, within, .. } => {
                let within = within.within(Window::ALL);
                self.cancel_dismissed_runs(self.state.find(&key)?, within)?;
                self.dismiss(&key, within)
            }
            Action::Repair { namespace, plan, actor, reason } => {
                self.repair(&namespace, *plan, &Verdict { actor, reason, at: now })
            }
            Action::Declare(declare) => self.declare(&declare),
            Action::SetStanding { owner, expected, standing } => {
                self.set_standing(&owner, expected, *standing)
            }
            Action::RegisterArchive { key, folder, by_administrator, creator } => {
                self.register_archive(key, folder, by_administrator, creator)
            }
            Action::ReadArchive { key, folder, position } => self.read_archive(&key, &folder, position),
            Action::ConfirmArchive { key, folder, position } => self.confirm_archive(&key, &folder, position),
            Action::NoteSetBack(lost) => Ok(self.note_set_back(&lost)),
            Action::ResumeCluster => Ok(self.resume_cluster()),
            Action::NoteSnapshot => Ok(self.note_snapshot()),
            Action::NoteAlive => Ok(self.note_alive()),
            Action::PutObject { declared, expected } => self.put_object(declared, expected),
            Action::DeleteObject { name: ObjectName::Owner(key), expected } => {
                self.delete_owner(&key, expected)
            }
            Action::DeleteObject { name, expected } => self.delete_object(name, expected),
            Action::AmendChannels(amendments) => self.state.amend_channels(amendments),
            Action::ChangeRoster(change) => Ok(self.change_roster(change)),
            Action::DoChores { batch } => self.do_chores(batch),
            Action::Retime(retimed) => Ok(self.retime_outdated(retimed)),
            Action::Rezone { version, rezoned, last } => Ok(self.rezone(version, rezoned, last)),
            Action::CreateBackfill { key, request } => self.create_backfill(key, request),
            Action::AdvanceBackfill { backfill, previous, instants, last } => {
                Ok(self.advance_backfill(backfill, previous, &instants, last))
            }
            Action::ControlBackfill { backfill, verb: BackfillVerb::StopRepair, actor, reason } => {
                self.stop_whole_repair(backfill, &Verdict { actor, reason, at: now })
            }
            Action::ControlBackfill { backfill, verb, actor, reason } => {
                self.control_backfill(backfill, verb, Verdict { actor, reason, at: now })
            }
            Action::Fire(groups) => Ok(self.fire(groups)),
            Action::Begin(groups) => Ok(self.begin(groups)),
            Action::Complete(completions) => Ok(self.complete(completions)),
            Action::ExpireLeases(losses) => Ok(self.expire_leases(losses)),
            Action::ExpireStarts(runs) => Ok(self.expire_starts(runs)),
            Action::Prune(prune) => Ok(self.prune(prune)),
            Action::RaiseFeatureLevel(level) => Ok(self.raise_feature_level(level)),
        }
    }
}
