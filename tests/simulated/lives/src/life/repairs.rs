//! Repairs: those of the night, and the one that must be enough in the morning.
//!
//! - Checks REPAIR-3: once faults are healed and doubts settled, one repair and one for stale runs clear the report.

use belfry_core::coverage::{PeriodKind, Window, WorkSign};
use belfry_core::definition::{Owes, WindowPolicy};
use belfry_core::repair::{Hindrance, Plan, Planner, Request};
use belfry_core::run::{Reason, Resolution, Trigger};
use belfry_core::{Feature, Run, Schedule};
use belfry_proto::v1::concern::Cause;

use super::Life;
use crate::draw::{Act, Verb};
use crate::witness::{Checked, Offer, breach, first_name};

/// Seconds after which the slow runs and the start deadlines of the night have passed.
const CALM_AFTER: u64 = 28;

/// Seconds that the runs of a repair may take in all.
const REPAIR_FOR: u64 = 300;

impl Life {
    pub(super) fn repair(&mut self, act: &Act, range: &str) -> Checked {
        if !self.state().has(Feature::Repairs) {
            return Ok(());
        }
        let mut request = String::new();
        if let Some(subject) = self.subject(act)
            && act.options.contains_key("named")
        {
            request += &format!(" {}", subject.key.name);
        }
        if act.options.contains_key("range") {
            request += &format!(" {range}");
        }
        if act.options.contains_key("verdicts") {
            request += &self.verdicts();
        }
        let left_out = act.options.get("except").and_then(|name| self.named(name));
        request.extend(left_out.map(|schedule| format!(" except={}", schedule.key.name)));
        request.extend(act.options.get("mode").map(|mode| format!(" mode={mode}")));
        if self.now.is_multiple_of(7)
            && self.state().has(Feature::Periods)
            && !act.options.contains_key("mode")
        {
            request += " new-key=yes";
        }
        if act.verb != Verb::GivePlan {
            self.ask(format!("plan{request}"));
        }
        if act.verb != Verb::Plan {
            self.say("repair plan=kept")?;
        }
        Ok(())
    }

    /// Tells the witness of a plan that was accepted.
    pub(super) fn agree(&mut self, plan: &Plan, made: Vec<Offer>) -> Checked {
        for (run, verdict) in &plan.request.verdicts {
            self.witness.end(*run, *verdict == Resolution::Succeeded);
        }
        for target in &plan.targets {
            let Some(name) = self.state().schedule(target.schedule).map(|it| first_name(&it.key.name)) else {
                continue;
            };
            let replaced = target.replaced.iter().filter_map(|run| self.state().run(*run));
            let replaced: Vec<_> = replaced.map(|run| self.offer(run)).collect();
            self.witness.agree(&name, plan.request.mode, target, &replaced, &made);
        }
        self.witness.record_done(made)
    }

    /// Repairs the namespace by one command. Without a range, that leaves the owed periods which need no attention.
    pub(super) fn repair_at_once(&mut self, dawn: u64, has_range: bool) -> Checked {
        // Runs that wait keep the definition of the night.
        self.executors.is_payload_fixed = true;
        for run in self.open_runs(dawn).map(|run| run.id).filter(|run| self.hangs(*run)).collect::<Vec<_>>() {
            self.follow(&self.why(run))?;
        }
        self.pass(CALM_AFTER)?;
        if self.needs_further_steps() {
            return Ok(());
        }
        let range = if has_range { format!(" from=0 until={}", self.now + 1) } else { String::new() };
        // The person answers the questions of the plan.
        if !self.record_all_done_work()? {
            return Ok(());
        }
        let excused = self.excused_by_links();
        // Without a range, a plan may take only the newest run of a schedule.
        let is_left_out = |it: &Schedule| {
            let periods = self.state().periods(it.id);
            let owed = || {
                periods
                    .spans(Window::ALL)
                    .filter(|span| span.kind.is_owed() || span.kind == PeriodKind::Unknown)
            };
            owed().any(|span| span.kind.is_owed() && !periods.presses(&span))
                || (!it.definition.repairs_each_period() && owed().map(|span| span.count).sum::<u32>() > 1)
        };
        let leaves_periods = !has_range && self.schedules().any(is_left_out);
        self.say(&format!("repair{range}{} possibly-done=yes", self.verdicts()))?;
        self.wait(self.now)?;
        if self.state().stale_schedules().next().is_some() {
            // A stale run makes the overtaken owed periods upstream press, whose repair can make further runs stale.
            let has_owed_time = self.schedules().any(|it| self.state().has_owed_time(it.id));
            // A run that is under way has no result yet that could be stale.
            if self.is_any_running() {
                self.pass(1)?;
            }
            self.say("repair mode=stale")?;
            if has_owed_time && !has_range {
                return Ok(());
            }
            self.wait(dawn)?;
        }
        // A run of the morning may do upstream time that was left out, so that a skipped period becomes owed.
        // A period that the plan leaves out may come to press.
        if self.excused_by_links() < excused
            || self.schedules().any(|it| self.shares_excuse(it))
            || leaves_periods
        {
            return Ok(());
        }
        let attention = self.attention();
        // The runs of the morning may be late, because the repair was in their way.
        let mut urgent = attention.concerns.iter().filter(|it| !it.can_wait);
        if urgent.any(|it| !matches!(it.cause(), Cause::NotDone | Cause::AtRisk | Cause::Overdue))
            || (has_range && attention.unserved_count > 0)
        {
            return breach("REPAIR-3: one repair does not clear the report", self.left(dawn));
        }
        Ok(())
    }

    /// One skipped remedy excuses all its periods, also those that lie in the next upstream period.
    fn shares_excuse(&self, schedule: &Schedule) -> bool {
        self.state()
            .rows(schedule.id)
            .any(|run| run.is_remedy() && run.reason() == Some(Reason::AfterExcused))
    }

    /// The milliseconds that links have excused in all schedules.
    fn excused_by_links(&self) -> i64 {
        let stored = self.schedules().filter_map(Schedule::coverage).flat_map(|it| &it.stretches);
        stored.filter(|it| it.kind == PeriodKind::Upstream).map(|it| it.end.0 - it.start.0).sum()
    }

    /// Reports whether the morning lacks a condition of REPAIR-3. The printed steps must clear it all the same.
    fn needs_further_steps(&self) -> bool {
        let state = self.state();
        // Without the upstream rows, Belfry cannot tell which instant a skipped run needed. It rather owes that run.
        let lacks_instants = |schedule: &Schedule| {
            let mut others =
                state.named_by(schedule).skip(usize::from(schedule.definition.timing_upstream().is_some()));
            others.any(|(upstream, _)| self.pruned.contains(&first_name(&upstream.key.name)))
        };
        // Work on excused time makes periods owed downstream when it succeeds. So may a link that is newer than an excuse,
        // and owed time that a former level has not passed downstream.
        let may_reopen = |schedule: &Schedule| {
            let mut stored = schedule.coverage().into_iter().flat_map(|it| &it.stretches);
            let is_asked_for =
                |run: &Run| (run.is_remedy() && !state.is_repair(run)) || self.offer(run).may_be_widened();
            stored.any(|it| it.kind.is_excused())
                && (schedule.definition.policies.window == WindowPolicy::SinceSuccess
                    || state.open_backfill(schedule.id).is_some()
                    || state.active_runs(schedule.id).any(is_asked_for)
                    || self.witness.is_relinked(&first_name(&schedule.key.name))
                    || self.shares_excuse(schedule)
                    || lacks_instants(schedule)
                    || self.first_level < Feature::OwedTimeGoesDownstream.level())
        };
        // A trigger or a merged run that ends after the plan raises new questions. So has a lost trigger that doubled a repair.
        let leaves_signs = |schedule: &Schedule| {
            let is_sign = |run: &Run| {
                let mut signs = schedule.doubted_parts(run.window()).into_iter();
                !run.is_guarded() || run.merged_count > 0 || signs.any(|(_, sign)| sign.other_run().is_some())
            };
            let mut open = state.active_runs(schedule.id).chain(state.unknown_runs(schedule.id));
            let may_merge = schedule.definition.chain.is_some()
                && schedule.definition.policies.overlap.waiting_max() == 1;
            let is_doubled = schedule.doubled().next().is_some();
            is_doubled
                || (schedule.definition.liveness.owes == Owes::Each && (may_merge || open.any(is_sign)))
        };
        // A plan does not see the owed periods that a stranded run has grown over, so it answers none of their doubts.
        let hides_doubts = |schedule: &Schedule| {
            state
                .active_runs(schedule.id)
                .any(|run| state.is_stranded(run) && schedule.has_open_doubt(run.window()))
        };
        // A merged run is marked stale as a whole, also if some of its periods have had a run of their own since, or were dismissed.
        let is_stale_as_one = |schedule: &Schedule| {
            let mut doubts = schedule.coverage().into_iter().flat_map(|it| it.doubts.values());
            let is_dismissed = |run: &Run| {
                let periods = state.periods_alone(schedule.id);
                run.merged_count > 0 && periods.spans(run.window()).any(|it| it.kind == PeriodKind::Dismissed)
            };
            schedule.definition.chain.is_some()
                && (doubts.any(|it| it.is_open && matches!(it.sign, WorkSign::Merged(_)))
                    || state.rows(schedule.id).any(is_dismissed))
        };
        // A repair has one row for each period. If a trigger has taken that back, only the next repair runs the period.
        let has_lost_row = |schedule: &Schedule| {
            let is_queued =
                |run: &Run| state.open_parts(schedule.id).any(|it| run.trigger == Trigger::Backfill(it.id));
            state.rows(schedule.id).any(|run| is_queued(run) && run.reason() == Some(Reason::Replaced))
        };
        // A new repair joins an open one, and stops with it if the rerun that was to renew its input is lost.
        let joins_stale_repair = |schedule: &Schedule| {
            let upstream = state.named_by(schedule).flat_map(|(it, _)| state.items_under(it).chain([it]));
            let mut lost = upstream.flat_map(|it| state.unknown_runs(it.id));
            state.is_under_repair(schedule.id)
                && !schedule.stale_windows().is_empty()
                && lost.any(Run::redoes_work)
        };
        let mut unknown = state.unknown().iter().filter_map(|run| state.run(run));
        let exceptions: [&dyn Fn(&Schedule) -> bool; 6] =
            [&may_reopen, &leaves_signs, &hides_doubts, &is_stale_as_one, &has_lost_row, &joins_stale_repair];
        if self.schedules().any(|schedule| exceptions.iter().any(|applies| applies(schedule)))
            || unknown.any(|run| self.schedule(run.schedule).is_deleted())
        {
            return true;
        }
        let mut planner = Planner::new(Request { range: Some(Window::ALL), ..Request::default() });
        self.schedules().for_each(|schedule| planner.select(state, schedule));
        let mut named =
            std::iter::from_fn(|| planner.step(state, &mut 0)).flat_map(|(_, entry)| entry.hindrances);
        named.any(|it| {
            matches!(
                it,
                Hindrance::Doubtful(_)
                    | Hindrance::Undoing(_)
                    | Hindrance::PossiblyDone(_)
                    | Hindrance::NoItems
                    | Hindrance::Params
            )
        })
    }

    fn wait(&mut self, dawn: u64) -> Checked {
        for _ in 0..REPAIR_FOR {
            self.pass(1)?;
            if self.is_calm(dawn) {
                return Ok(());
            }
        }
        breach("REPAIR-3: runs still wait after one repair", self.left(dawn))
    }

    /// The option with the true verdicts on all UNKNOWN runs.
    pub(super) fn verdicts(&self) -> String {
        let all: Vec<_> =
            self.state().unknown().iter().map(|run| format!("#{run}:{}", self.verdict(run))).collect();
        if all.is_empty() { String::new() } else { format!(" verdicts={}", all.join(",")) }
    }
}
