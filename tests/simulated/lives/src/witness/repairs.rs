//! The witness's view of repairs.
//!
//! - Checks REPAIR-1: a repair runs no excused time, and done time only if that is stale and a person has asked.
//! - Checks REPAIR-2: a repair runs only the time of its plan, and the owed periods that have adjoined it since.
//! - Checks REPAIR-4: adjoining periods without an attempt share a run, and a repair stops at its first failure.

use belfry_core::backfill::BackfillMode;
use belfry_core::chain::When;
use belfry_core::coverage::Window;
use belfry_core::definition::MisfirePolicy;
use belfry_core::repair::{Mode, Target};
use belfry_core::run::Ending;

use super::{Checked, Offer, Witness, breach, seconds_of};

impl Witness {
    /// Hears the part of a plan for one schedule or item. `replaced` are the waiting runs that it names.
    pub(crate) fn agree(
        &mut self,
        name: &str,
        mode: Mode,
        target: &Target,
        replaced: &[Offer],
        made: &[Offer],
    ) {
        if !self.books.contains_key(name) {
            return;
        }
        for former in replaced {
            let successors =
                made.iter().filter(|it| it.name == name && it.run.window() == former.run.window());
            if mode == Mode::Done {
                // The record has the window of the run that it replaces, which may lie over UNKNOWN time.
                if former.may_be_widened() || former.backfill == Some(BackfillMode::Reprocess) {
                    self.widened.extend(successors.map(|it| it.run.id));
                } else if self.forced.contains(&former.run.id) {
                    // The person does the repeat by hand that they have asked for.
                    self.forced.extend(successors.map(|it| it.run.id));
                }
            } else if self.forced.contains(&former.run.id)
                || former.backfill.is_some()
                || former.may_be_widened()
            {
                self.forced.extend(successors.filter(|it| !it.is_repair).map(|it| it.run.id));
            }
        }
        if mode == Mode::Done {
            return;
        }
        let may_grow = target.resumes || (self.shares_runs(name) && !self.has_one_state);
        let (now, number) = (self.last_word_at, self.repair_count);
        let book = self.book_mut(name);
        let owed = target.windows.owed.iter().copied().chain(replaced.iter().map(|it| it.run.window()));
        let planned: Vec<_> = owed.filter(|window| !window.is_empty()).map(seconds_of).collect();
        for mut seconds in planned {
            while may_grow
                && seconds.end <= now.max(book.seconds.len() as u64)
                && book.at(seconds.end).done.is_none()
            {
                seconds.end += 1;
            }
            book.within(seconds).iter_mut().for_each(|second| _ = second.planned_by.get_or_insert(number));
        }
        if mode == Mode::Stale {
            for window in &target.windows.stale {
                for at in seconds_of(*window) {
                    self.book_mut(name).within(at..at + 1)[0].may_refresh = true;
                    let is_refused = self.books[name].at(at).is_broken && self.refuses_rerun(name, at);
                    self.book_mut(name).within(at..at + 1)[0].is_refused = is_refused;
                }
            }
        }
    }

    /// Takes the rows of `repair --done` for work that a person has done.
    pub(crate) fn record_done(&mut self, made: Vec<Offer>) -> Checked {
        for offer in made.into_iter().filter(|it| it.run.state.ending() == Some(Ending::Succeeded)) {
            let run = offer.run.id;
            // The record confirms the work of a merged run, or work that the person was asked to check. That keeps the event of its first success.
            let is_checked = self.is_advised && self.has_one_state;
            let (name, window, keeps_age) =
                (offer.name.clone(), seconds_of(offer.run.window()), self.has_one_state);
            let seconds = self.book_mut(&name).within(window.clone());
            let before = seconds.to_vec();
            seconds.iter_mut().filter(|it| it.is_merged || is_checked).for_each(|second| second.done = None);
            self.check_once(&offer)?;
            self.note_begin(offer);
            self.end(run, true);
            // STALE-2: the work is as old as the merged run.
            for (second, before) in self.book_mut(&name).within(window).iter_mut().zip(before) {
                if keeps_age && before.done.is_some() {
                    second.done = before.done;
                    second.done_for = before.done_for.filter(|_| before.is_merged);
                }
            }
        }
        Ok(())
    }

    /// Reports whether the work of a period was done.
    pub(crate) fn is_done(&self, name: &str, period: Window) -> bool {
        self.books.get(name).is_some_and(|book| seconds_of(period).any(|at| book.at(at).done.is_some()))
    }

    pub(super) fn check_repair(&self, offer: &Offer) -> Checked {
        let Offer { name, run, .. } = offer;
        let book = &self.books[name];
        let details = format!("#{} of {name}", run.id);
        let links = self.declared(name).definition.links();
        let inputs = || links.iter().flat_map(|link| self.books_of(&link.schedule)).map(|(_, book)| book);
        let newest_input = inputs().map(|input| input.succeeded).max();
        // A plan has the runs downstream of its work, even if that work then fails, is refused or is given up.
        let is_rerun = |second: &super::Second| second.may_refresh || second.is_broken;
        let is_left = |second: super::Second| {
            second.planned_by.is_some()
                && (second.is_waived || (second.failed.is_some() && second.done.is_none()))
        };
        let own = seconds_of(run.window());
        let follows_rerun = inputs().any(|input| input.seconds.iter().any(is_rerun))
            || links.iter().any(|link| {
                let input = self.input(link, own.clone()).start..own.end;
                self.books_of(&link.schedule).any(|(_, book)| input.clone().any(|at| is_left(book.at(at))))
            });
        let follows_refusal =
            || links.iter().any(|link| self.refuses_planned_work(link, seconds_of(run.window())));
        for second in seconds_of(run.window()).map(|at| book.at(at)) {
            match second.done {
                _ if second.is_skipped => return breach("REPAIR-1: excused work runs", details),
                Some(_) if second.is_broken || second.was_lost => {}
                Some((begun, _))
                    if newest_input < Some(begun)
                        && book.linked < begun
                        && !follows_rerun
                        && !follows_refusal() =>
                {
                    return breach("REPAIR-1: fresh work runs again", details);
                }
                None if second.planned_by.is_none() && !second.may_refresh => {
                    return breach("REPAIR-2: work outside the plan runs", details);
                }
                Some(_) | None => {}
            }
        }
        if self.failed_repairs.contains(&run.trigger) {
            return breach("REPAIR-4: a repair goes on after a failure", details);
        }
        let seconds = seconds_of(run.window());
        // REPAIR-7: a repair that fills the gap between two others takes no time from them.
        let is_of_earlier_plan = |at| book.at(at).planned_by.is_some_and(|it| it < self.repair_count);
        let stays_apart = |former| former != run.trigger && seconds.clone().any(is_of_earlier_plan);
        if book.repaired_until.is_some_and(|(end, former)| end == run.window_start_at && !stays_apart(former))
            && !book.at(seconds.start).may_refresh
            && self.shares_runs(name)
            // The run of a backfill may have held this period when the repair made its last row.
            && book.backfilled_until < seconds.start
            // DOUBT-2. A kill has left a doubt if the schedule owed each period then.
            && !self.is_relinked(name)
            && ![seconds.start - 1, seconds.start].iter().any(|at| self.has_had_attempt(book.at(*at)))
        {
            return breach("REPAIR-4: adjoining periods get several runs", details);
        }
        Ok(())
    }

    /// A former level has kept only a lost attempt apart from its neighbours.
    fn has_had_attempt(&self, second: super::Second) -> bool {
        second.was_lost || (self.has_one_state && second.failed.is_some())
    }

    /// Notes the end of an attempt of a repair, before its work is booked.
    pub(super) fn note_repair(&mut self, offer: &Offer, is_done: bool) {
        let run = &offer.run;
        if !is_done && run.attempt.0 + 1 >= offer.definition.policies.retry.max_attempts {
            self.failed_repairs.insert(run.trigger);
        }
        // A later command may have extended the repair, or taken a part of its time.
        let is_undisturbed =
            super::second(run.created_at) > self.last_word_at || self.last_made.contains(&run.id);
        let book = self.book_mut(&offer.name);
        if is_done && is_undisturbed && !book.at(seconds_of(run.window()).start).may_refresh {
            book.repaired_until = Some((run.nominal_at, run.trigger));
        }
    }

    /// Reports whether one run of a repair covers several periods of a schedule.
    fn shares_runs(&self, name: &str) -> bool {
        let own = self.declared(name);
        !own.owes_each()
            && !matches!(own.definition.policies.misfire, MisfirePolicy::FireAll { .. })
            && own.definition.links().iter().all(|link| link.when != When::Failed)
    }
}
