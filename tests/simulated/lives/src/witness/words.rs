//! The words of people: the commands and settings that excuse work, or ask for it a second time.

use std::ops::Range;

use belfry_core::backfill::{BackfillMode, BackfillRequest};
use belfry_core::command::ResumeMissed;
use belfry_core::coverage::Window;
use belfry_core::definition::{CompletionAction, Owes, UnknownOutcomePolicy};
use belfry_core::run::{Resolution, Trigger};
use belfry_core::schedule::HoldKind;
use belfry_core::{Action, Definition};

use super::service::{first_name, with_first_names};
use super::{Checked, Declared, Offer, Witness, breach, declared_name, is_within, second, seconds_of};

impl Witness {
    /// Hears a command that was accepted. `named` is the run that it names, and `made` are the runs that it has made.
    pub(crate) fn hear(&mut self, now: u64, action: &Action, named: Option<&Offer>, made: &[Offer]) {
        self.last_word_at = now;
        self.repair_count += u32::from(matches!(action, Action::Repair { .. }));
        self.last_made = made.iter().map(|offer| offer.run.id).collect();
        self.books.values_mut().for_each(|book| book.repaired_until = None);
        for trigger in made.iter().filter(|offer| offer.run.trigger == Trigger::Manual) {
            self.book_mut(&trigger.name).note_borders(trigger.run.window());
        }
        for Offer { name, run, .. } in made.iter().filter(|offer| offer.run.trigger == Trigger::Repeat) {
            self.book_mut(name)
                .within(seconds_of(run.window()))
                .iter_mut()
                .for_each(|it| it.is_skipped = false);
        }
        match (action, named) {
            (Action::CreateSchedule { key, definition, pause, .. }, _) => {
                self.create(now, &first_name(&key.name), definition);
                if let Some(pause) = pause {
                    self.pause(now, &first_name(&key.name), &pause.reason, u64::MAX);
                }
            }
            (Action::Declare(declare), _) => self.deploy(now, declare),
            (Action::UpdateSchedule { key, definition, .. }, _) => {
                self.declare(now, &first_name(&key.name), definition)
            }
            (Action::DeleteSchedule { key, .. }, _) if key.item().is_some() => {
                self.remove_item(&first_name(&key.name), true)
            }
            (Action::DeleteSchedule { key, .. }, _) => self.forget(&first_name(&key.name)),
            (Action::PauseSchedule { key, reason, until, kind, .. }, _) => {
                let is_import = *kind == Some(HoldKind::Import);
                self.books_mut(&first_name(&key.name)).for_each(|book| book.is_imported |= is_import);
                self.pause(now, &first_name(&key.name), reason, until.map_or(u64::MAX, second))
            }
            (Action::ResumeSchedule { key, reason, missed, .. }, _) => {
                self.resume(now, &first_name(&key.name), reason.as_deref(), *missed)
            }
            (Action::CancelRun { run, .. }, Some(named)) if !self.is_advised || named.run.attempt.0 > 0 => {
                match self.attempts.get_mut(run) {
                    Some(attempt) => attempt.is_cancelled = true,
                    None => self.cancel_waiting(named),
                }
            }
            (Action::ResolveRun { run, resolution, .. }, _) => {
                self.end(*run, *resolution == Resolution::Succeeded)
            }
            // Released clients repeat an UNKNOWN run with `unless_done`.
            (Action::RepeatRun { unless_done, .. }, Some(named))
                if !unless_done || named.run.state.is_unknown() =>
            {
                self.forced.extend(made.iter().map(|offer| offer.run.id));
            }
            (Action::Dismiss { key, within, .. }, _) => self.dismiss(now, &first_name(&key.name), *within),
            (Action::CreateBackfill { key, request }, _) => {
                self.book_mut(&first_name(&key.name)).backfilled_until = second(request.until_at);
                self.ask_for(&first_name(&key.name), request);
                if request.mode == BackfillMode::Reprocess && !self.is_advised {
                    self.permit_redo(&first_name(&key.name), second(request.until_at));
                }
            }
            (Action::Downstream(action), _) => match &**action {
                Action::TriggerSchedule { key, params, is_extra, .. } => {
                    self.trigger_chain(&first_name(&key.name), (params.contains_key("mode"), *is_extra), made)
                }
                Action::CreateBackfill { key, request } => {
                    self.book_mut(&first_name(&key.name)).backfilled_until = second(request.until_at);
                    for name in self.schedules.keys().cloned().collect::<Vec<_>>() {
                        self.ask_for(&name, request);
                        if request.mode == BackfillMode::Reprocess {
                            self.permit_redo(&name, second(request.until_at));
                        }
                    }
                }
                _other => {}
            },
            _other => {}
        }
    }

    pub(super) fn create(&mut self, now: u64, name: &str, definition: &Definition) {
        self.forget(name);
        let declared = Declared {
            definition: with_first_names(definition),
            instants: vec![now],
            is_edited: false,
            is_owned: false,
            retired_at: None,
        };
        self.schedules.insert(name.to_owned(), declared);
        self.declare(now, name, definition);
    }

    pub(super) fn declare(&mut self, now: u64, name: &str, definition: &Definition) {
        let definition = &with_first_names(definition);
        let former = self.declared(name).definition.clone();
        if former.chain != definition.chain || former.liveness.owes != definition.liveness.owes {
            self.keep_excuses(name);
            let event = self.next_event();
            self.books_mut(name).for_each(|book| book.linked = event);
        }
        let declared = self.schedules.get_mut(name).expect("it was created");
        declared.is_edited |= former != *definition;
        declared.definition = definition.clone();
        let widens = declared.widens();
        let attempts = self.attempts.values_mut().filter(|it| is_within(&it.offer.name, name));
        attempts.for_each(|it| it.may_be_covered |= widens);
        let book = self.book_mut(name);
        let Some(each) = &definition.each else {
            book.since.get_or_insert(now);
            return self.apply_max_runs(name);
        };
        if each.is_roster && former.pool == definition.pool {
            return;
        }
        let listed: Vec<_> = each.items.iter().map(|item| format!("{name}@{item}")).collect();
        let known: Vec<_> = self.books_of(name).map(|(item, _)| item.clone()).collect();
        for item in known.iter().filter(|item| *item != name && !listed.contains(item)) {
            if self.declared(name).is_owned && !each.is_roster && !self.books[item].is_removed {
                self.retire_item(item);
            } else {
                self.remove_item(item, false);
            }
        }
        listed.iter().for_each(|item| self.add_item(now, item));
    }

    /// Expects work of an item. A name that returns before the next instant goes on without a gap.
    pub(crate) fn add_item(&mut self, now: u64, name: &str) {
        let holds = self.books[declared_name(name)].holds.clone();
        let book = self.book_mut(name);
        if book.since.is_none() || book.is_removed {
            for (reason, until) in holds {
                book.holds.entry(reason).and_modify(|own| *own = until.max(*own)).or_insert(until);
            }
            book.paused_at = now;
        }
        book.since.get_or_insert(now);
        book.is_removed = false;
        book.is_retired = false;
    }

    /// Expects no further work of an item. Under `--owes each` its owed periods stay.
    pub(crate) fn remove_item(&mut self, name: &str, dismiss: bool) {
        self.keep_excuses(name);
        if !dismiss {
            self.want_paused_work(name);
        }
        let keeps_owed = self.declared(name).owes_each() && !dismiss;
        let may_widen = self.declared(name).widens();
        let (now, newest) = (self.last_word_at, self.declared(name).newest(u64::MAX));
        let book = self.book_mut(name);
        if dismiss && book.is_retired {
            // The deletion gives up the instants that a return would have caught up with.
            book.within(0..newest + 1);
        }
        if may_widen && !keeps_owed {
            // The removal cancels a waiting trigger, which has the time since the last instant.
            book.within(0..now + 1).iter_mut().for_each(|second| second.is_waived = true);
        }
        if dismiss {
            book.holds.clear();
        }
        (book.is_removed, book.was_removed, book.removed_at) = (true, true, now.max(newest));
        book.behind_since = None;
        book.seconds
            .iter_mut()
            .for_each(|second| second.is_waived |= !keeps_owed || second.is_paused || second.done.is_some());
    }

    /// Lets a repair run the periods of the present pause of an item that leaves its list (HOLD-2).
    pub(super) fn want_paused_work(&mut self, name: &str) {
        let is_wanted = self.has_one_state && self.declared(name).definition.liveness.owes != Owes::Latest;
        let book = self.book_mut(name);
        if is_wanted && !book.holds.is_empty() && !book.is_removed {
            let inside = book.seconds.iter_mut().filter(|second| second.due_at > Some(book.paused_at));
            inside.for_each(|second| second.is_skipped &= !second.is_paused || second.is_frozen);
        }
    }

    /// Takes a repeat for one that a person has asked for, whatever its input is.
    pub(crate) fn force(&mut self, run: belfry_core::RunId) {
        self.forced.insert(run);
    }

    /// Takes the judgement of a former level about a released run as it is.
    pub(crate) fn keep_judgement(&mut self, run: belfry_core::RunId) {
        self.judged_formerly.insert(run);
    }

    /// Lets the items that are removed return as new ones, even before the next instant. Their work is given up.
    pub(crate) fn forget_removed_items(&mut self) {
        for book in self.books.values_mut().filter(|book| book.is_removed) {
            book.since = None;
            book.seconds.iter_mut().for_each(|second| second.is_waived = true);
        }
    }

    /// Judges and forgets schedules that have deleted themselves. Under `--owes each` they must have done all their work.
    pub(crate) fn retire(&mut self, names: &[String], now: u64) -> Checked {
        for name in names {
            let Some(own) = self.schedules.get(name) else { continue };
            if own.definition.completion != CompletionAction::Delete
                || (own.owes_each() && self.first_gap(name, 0..now + 1).is_some())
            {
                return breach("EXCUSE-1: a schedule deletes itself with its owed periods", name);
            }
        }
        // Only now, because the judgement of one reads its upstream schedules.
        names.iter().for_each(|name| self.forget(name));
        Ok(())
    }

    fn forget(&mut self, name: &str) {
        let last = self.books_of(name).filter_map(|(_, book)| book.borders.last().copied()).max();
        self.namesakes.extend(last.map(|at| (name.to_owned(), at)));
        self.schedules.remove(name);
        self.books.retain(|own, _| !is_within(own, name));
        self.attempts.retain(|_, attempt| !is_within(&attempt.offer.name, name));
    }

    /// Notes that a backfill asks for the skipped periods of its range. It leaves those in doubt to a repair.
    fn ask_for(&mut self, name: &str, request: &BackfillRequest) {
        let range = Some(second(request.from_at))..=Some(second(request.until_at));
        for book in self.books_mut(name) {
            let asked = book.seconds.iter_mut().filter(|second| range.contains(&second.due_at));
            asked.for_each(|second| second.is_skipped = false);
        }
    }

    fn pause(&mut self, now: u64, name: &str, reason: &str, until: u64) {
        let keeps_longer = self.has_one_state;
        for book in self.books_mut(name) {
            if !book.is_held(now) {
                book.paused_at = now;
            }
            let until =
                book.holds.get(reason).filter(|_| keeps_longer).map_or(until, |first| until.max(*first));
            book.holds.insert(reason.to_owned(), until);
            // A pause that ends by itself leaves its periods owed.
            let inside = book.seconds.iter_mut().filter(|second| second.due_at > Some(book.paused_at));
            inside.for_each(|second| second.is_skipped &= until == u64::MAX);
            // An older hold may have ended with the removal.
            book.was_removed &= book.is_removed || book.holds.len() > 1;
        }
    }

    fn resume(&mut self, now: u64, name: &str, reason: Option<&str>, missed: ResumeMissed) {
        let policies = &self.declared(name).definition.policies;
        let may_hold_itself = policies.pause_after_failures.is_some()
            || policies.unknown_outcome == UnknownOutcomePolicy::Pause;
        for book in self.books_mut(name) {
            if missed != ResumeMissed::Skip {
                book.seconds.iter_mut().for_each(|second| second.is_skipped = false);
            } else {
                let gap = book.paused_gap.clone();
                book.within(gap).iter_mut().for_each(|second| second.is_waived = true);
            }
            if missed.makes_up() && book.is_held(now) {
                let inside = book.seconds.iter_mut().filter(|second| second.due_at > Some(book.paused_at));
                inside.for_each(|second| second.is_paused = false);
            }
            // A retired schedule may still catch up with the instants of a hold that has run out.
            book.holds.retain(|own, until| *until <= now || reason.is_some_and(|reason| reason != own));
            if book.is_imported && (book.is_held(now) || may_hold_itself) {
                // THEIRS-1: the time of the other scheduler is possibly done, and that releases downstream runs.
                let inside = book.seconds.iter_mut().filter(|second| second.due_at > Some(book.paused_at));
                inside.for_each(|second| second.is_partly_done = true);
            }
            book.is_imported &= book.is_held(now);
        }
    }

    /// Reports whether the cancel of a begun run excuses it. That holds only for a lone schedule at a former level.
    pub(crate) fn cancel_excuses(&self, name: &str) -> bool {
        let name = declared_name(name);
        let mut links = self.schedules.values().flat_map(|other| other.definition.links());
        let is_alone = |own: &Declared| !own.owes_each() && own.definition.chain.is_none();
        !self.has_one_state
            && self.schedules.get(name).is_some_and(is_alone)
            && !links.any(|link| link.schedule == name)
    }

    pub(super) fn cancel_waiting(&mut self, offer: &Offer) {
        if !offer.run.is_remedy() && (offer.run.attempt.0 == 0 || self.cancel_excuses(&offer.name)) {
            let book = self.book_mut(&offer.name);
            book.note_borders(offer.run.window());
            let seconds = book.within(seconds_of(offer.run.window()));
            seconds.iter_mut().for_each(|second| second.is_waived = true);
        }
    }

    /// A dismissal names the ends of periods. A merged period may begin long before, where the last success ends.
    fn dismiss(&mut self, now: u64, name: &str, within: Window) {
        let (named, is_owned) = (seconds_of(within), self.declared(name).is_owned);
        for book in self.books_mut(name) {
            let first = book.at(named.start);
            let is_other = |it: super::Second| it.done != first.done && !(it.is_broken && first.is_broken);
            let start = (0..named.start).rfind(|at| is_other(book.at(*at))).map_or(0, |at| at + 1);
            book.within(start..named.end.min(now + 1)).iter_mut().for_each(|second| second.is_waived = true);
            // The gap of a retired schedule is a period of its own.
            if book.at(named.end - 1).due_at > Some(named.end - 1) && is_owned {
                book.borders.insert(named.end - 1);
            }
        }
    }

    /// Notes a backfill beyond the end of a timing. The timing asks for none of that time, even if an edit lets it go on.
    pub(crate) fn pass_end(&mut self, name: &str, until: u64) {
        let last = self.declared(name).newest(u64::MAX);
        self.book_mut(name).within(last + 1..until + 1).iter_mut().for_each(|second| second.is_waived = true);
    }

    /// Excuses some time as a person's pause does.
    pub(crate) fn excuse(&mut self, name: &str, window: Window) {
        self.book_mut(name).within(seconds_of(window)).iter_mut().for_each(|second| second.is_paused = true);
    }

    /// Notes that the cluster takes some time for possibly done, which releases downstream runs.
    pub(crate) fn cannot_tell(&mut self, name: &str, seconds: Range<u64>) {
        self.book_mut(name).within(seconds).iter_mut().for_each(|second| second.is_partly_done = true);
    }

    fn permit_redo(&mut self, name: &str, until: u64) {
        self.book_mut(name).within(0..until + 1).iter_mut().for_each(|second| second.may_redo = true);
    }

    /// Excuses the work that `max_runs` leaves no run for.
    pub(super) fn apply_max_runs(&mut self, name: &str) {
        let max_runs = self.declared(name).definition.max_runs;
        let book = self.book_mut(name);
        if max_runs.is_some_and(|max| book.begun >= max) {
            book.seconds.iter_mut().for_each(|second| second.is_waived |= second.failed.is_none());
        }
    }
}
