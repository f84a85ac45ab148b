//! The witness's view of chains.
//!
//! - Checks AFTER-1: no attempt begins before its input, and none takes back work that is repaired.
//! - Checks STALE-1: under `--owes each`, no result stays that is older than its input.
//! - Checks MANUAL-1: a chain that is run by hand does each link once at most, after its input and with its values.

use std::collections::BTreeSet;
use std::ops::Range;

use belfry_core::chain::{Link, When};
use belfry_core::definition::{Owes, WindowPolicy};
use belfry_core::run::{Series, Trigger};

use super::{Checked, Offer, Witness, breach, is_within, second, seconds_of};

/// A trigger that went downstream.
pub(super) struct ByHand {
    head: String,
    /// The last event before it.
    triggered: u32,
    /// A repeat has succeeded that a person has asked for, whether or not the work was done.
    has_forced: bool,
    /// The links that a person has run by name, with or without their input. A repair may finish that.
    forced_links: BTreeSet<String>,
    is_rehearsal: bool,
    /// A person has said `--extra`. Such a run stands for a period only under `--owes latest`.
    is_extra: bool,
    /// The schedules that got a run.
    members: BTreeSet<String>,
    succeeded: BTreeSet<String>,
    /// The events of the success of its head, and of the success before that.
    head_succeeded: Option<(u32, u32)>,
}

impl Witness {
    pub(super) fn check_links(&self, offer: &Offer) -> Checked {
        if offer.run.trigger == Trigger::Manual || offer.run.window().is_empty() {
            return self.check_by_hand(offer);
        }
        if self.forced.contains(&offer.run.id) || offer.run.is_hastened() {
            return Ok(());
        }
        self.check_released(offer)?;
        if self.judged_formerly.contains(&offer.run.id) {
            return Ok(());
        }
        self.declared(&offer.name).definition.links().iter().try_for_each(|link| self.check_link(offer, link))
    }

    fn check_link(&self, offer: &Offer, link: &Link) -> Checked {
        let own = self.declared(&offer.name);
        let window = seconds_of(offer.run.window());
        let mut input = self.input(link, window.clone());
        // A row from before an edit of the links may wait for the instant before it or after it.
        // So may a remedy, because merged and widened windows upstream hide their instants.
        if input.end <= window.start && (self.is_relinked(&offer.name) || offer.run.is_remedy()) {
            return Ok(());
        }
        // The window of a remedy can end between two instants. It needs the same time of the schedule that times it.
        if own.definition.timing_upstream() == Some(&link.schedule)
            && !self.is_relinked(&offer.name)
            && self.declared(&link.schedule).newest(u64::MAX) >= window.end
        {
            input = window.clone();
        }
        let has_instant = window.contains(&(input.end - 1))
            && (!offer.may_be_widened() || input.end - 1 > own.newest(window.end - 2));
        // A backfill or a trigger may have done upstream work beyond the instants.
        let whole = input.start..window.end;
        let is_strict = own.owes_each() || self.declared(&link.schedule).owes_each();
        // The newest upstream window may be that of a trigger or a backfill, which stands for the instant before it.
        let has_newer = self.books_of(&link.schedule).any(|(_, book)| {
            book.borders
                .range(input.end..window.end)
                .any(|end| book.at(*end).done.is_some() || book.at(*end).failed.is_some())
        });
        if has_newer && !(is_strict && has_instant) {
            return Ok(());
        }
        if !is_strict {
            input.start = input.end - 1;
        } else if offer.may_be_widened() {
            input = self.input(link, window.start.max(own.newest(window.end - 2) + 1)..window.end);
        }
        let details = |other: &str| {
            format!("#{} of {} runs after {other}, seconds {input:?}", offer.run.id, offer.name)
        };
        let seconds =
            || self.books_of(&link.schedule).flat_map(|(_, book)| whole.clone().map(|at| book.at(at)));
        let created_at = self.declared(&link.schedule).instants[0];
        for other in self.attempts.values().filter(|other| is_within(&other.offer.name, &link.schedule)) {
            let book = &self.books[&other.offer.name];
            let is_awaited =
                |at: u64| input.contains(&at) && book.at(at).done.is_none() && !book.at(at).is_waived;
            // Newer work that covers the end of the window is enough for a lenient link, and before the first instant.
            let takes_newer = !is_strict || book.at(input.end - 1).due_at.is_none();
            let newer = book.at(window.end - 1);
            // A row from a former upstream schedule may end in a period that was skipped, which has ended, too.
            let is_skipped = self.is_relinked(&offer.name)
                && newer.due_at.is_some()
                && !seconds_of(other.offer.run.window()).contains(&(window.end - 1));
            let has_result =
                newer.done.is_some() || (link.when == When::Ended && (newer.failed.is_some() || is_skipped));
            let is_superseded = takes_newer && input.end < window.end && has_result;
            // The first window may reach back before the creation, but its instant has not come for this run.
            let is_first = input.end - 1 == created_at && second(other.offer.run.nominal_at) >= window.end;
            if !is_superseded && !is_first && seconds_of(other.offer.run.window()).any(is_awaited) {
                return breach("AFTER-1: a run begins beside its input", details(&other.offer.name));
            }
        }
        // Work that may be half done stays owed when its input is excused or dismissed.
        let last = self.books[&offer.name].at(window.end - 1);
        let has_begun = last.failed.is_some() || last.was_lost || offer.run.attempt.0 > 0;
        match link.when {
            When::Ended => {}
            When::Failed
                if has_begun && seconds().any(|it| it.is_waived && (it.done.is_none() || it.is_merged)) => {}
            When::Failed if seconds().any(|it| it.failed.is_some() && it.done.is_none()) => {}
            // The cluster does not know the work of a merged run, so a failed rerun is a failure (MERGED-1).
            When::Failed if seconds().any(|it| it.is_merged && it.is_broken) => {}
            When::Failed if seconds().any(|it| it.has_partly_failed && it.done.is_none()) => {}
            // A backfill has had instants before the creation.
            When::Failed
                if input.end - 1 <= created_at && self.has_failed_before(&link.schedule, input.end - 1) => {}
            When::Failed => {
                return breach("AFTER-1: a run for a failure begins without one", details(&link.schedule));
            }
            When::Succeeded => {
                for (name, book) in self.books_of(&link.schedule) {
                    // Between two schedules that owe only the latest period, a later success makes up for a gap.
                    let is_needed = |at: &u64| is_strict || book.succeeded < book.at(*at).due_event;
                    // An item may have caught up by another timing than its group had.
                    let is_later =
                        |at| self.is_relinked(&offer.name) && book.at(at).due_at >= Some(window.end);
                    if self.first_gap(name, input.clone()).filter(is_needed).is_some_and(|at| !is_later(at)) {
                        return breach("AFTER-1: a run begins before its input", details(name));
                    }
                }
                let is_due = has_instant && seconds().any(|it| it.due_at.is_some_and(|at| at < window.end));
                // A backfill may run for a time whose upstream items are all gone.
                let may_lack_items = offer.backfill.is_some()
                    && !offer.is_repair
                    && self.declared(&link.schedule).definition.each.is_some();
                // The input of a stale trigger is the instant before its window.
                let reruns_trigger =
                    last.may_refresh && last.done.is_some() && own.newest(window.end - 1) < window.start;
                if is_strict
                    && is_due
                    && !has_begun
                    && !may_lack_items
                    && !reruns_trigger
                    && self.namesakes.get(&link.schedule).is_none_or(|last| *last < whole.start)
                    && seconds()
                        .all(|it| it.done.is_none() && !it.is_partly_done && !(it.was_lost && it.is_waived))
                {
                    return breach("AFTER-1: a run begins without any input", details(&link.schedule));
                }
            }
        }
        Ok(())
    }

    /// Reports whether the last work of a schedule before a second has failed.
    fn has_failed_before(&self, name: &str, end: u64) -> bool {
        self.books_of(name).any(|(_, book)| {
            let mut periods = book.borders.range(..end).rev().map(|at| book.at(*at));
            periods.find(|it| it.done.is_some() || it.failed.is_some()).is_some_and(|it| it.done.is_none())
        })
    }

    /// The seconds of an upstream schedule that some own seconds need: those up to its newest instant, or that instant alone.
    pub(super) fn input(&self, link: &Link, own: Range<u64>) -> Range<u64> {
        let newest = self.schedules.get(&link.schedule).map_or(0, |upstream| upstream.newest(own.end - 1));
        own.start.min(newest)..newest + 1
    }

    /// The first second whose work is due, and neither done nor excused.
    pub(super) fn first_gap(&self, name: &str, mut range: Range<u64>) -> Option<u64> {
        let book = &self.books[name];
        let mut needless = 0..0;
        range.find(|at| {
            let second = book.at(*at);
            if second.due_at.is_none()
                || second.done.is_some()
                || second.is_paused
                || second.is_waived
                || needless.contains(at)
            {
                return false;
            }
            needless = book.period_at(*at);
            !self.is_needless(name, needless.clone())
        })
    }

    /// Reports whether a link excuses a period: all of its input is excused, or it runs only after failures.
    fn is_needless(&self, name: &str, period: Range<u64>) -> bool {
        let own = self.declared(name);
        let at = period.end - 1;
        own.definition.links().iter().any(|link| {
            let is_excused = |input| self.is_excused(&link.schedule, input);
            // A period between two upstream instants may merge into the next one, and share its fate.
            let has_next = self.books_of(&link.schedule).any(|(_, book)| {
                book.seconds
                    .iter()
                    .take(at as usize + 1)
                    .next_back()
                    .is_some_and(|it| it.due_at >= Some(at) || it.is_waived)
            });
            // The instant of an empty list is in no book.
            let upstream = self.declared(&link.schedule);
            let has_next = has_next || (upstream.is_owned && upstream.newest(u64::MAX) >= at);
            // The newest upstream window may be that of a trigger, which a person has cancelled or whose rerun a link has refused.
            let is_given_up = self.books_of(&link.schedule).any(|(other, book)| {
                book.borders.range(..period.end).next_back().is_some_and(|end| {
                    let is_refused = book.at(*end).due_at.is_none()
                        && book.at(*end).planned_by.is_some()
                        && self.is_needless(other, book.period_at(*end));
                    (is_refused || (book.at(*end).is_waived && period.contains(end)))
                        && is_excused(period.start.min(*end)..end + 1)
                })
            });
            // An excused instant excuses only the period that it lies in. The first one reaches back before the creation.
            let input = self.input(link, period.clone());
            let has_instant = period.contains(&(input.end - 1)) || period.start <= own.instants[0] + 1;
            link.when == When::Failed
                || is_given_up
                || (has_instant && is_excused(input))
                || (has_next && is_excused(period.clone()))
        })
    }

    /// Reports whether no item of a schedule has done or owes any of some seconds.
    fn is_excused(&self, name: &str, seconds: Range<u64>) -> bool {
        self.books_of(name).all(|(item, book)| {
            // The cluster does not know the work of a merged run, so a dismissal gives it up (MERGED-1).
            let is_undone = |it: super::Second| it.done.is_none() || (it.is_merged && it.is_waived);
            seconds.clone().all(|at| is_undone(book.at(at)))
                && self.first_gap(item, seconds.clone()).is_none()
        })
    }

    /// Keeps the excuses that links have given to a schedule or an item, when a person replaces the links or removes the item.
    pub(super) fn keep_excuses(&mut self, name: &str) {
        let mut needless = Vec::new();
        for (item, book) in self.books_of(name) {
            // A backfill can find time needless before an instant has made it due.
            if self.declared(name).definition.links().iter().any(|link| link.when == When::Failed) {
                let due_until = self.declared(name).newest(u64::MAX);
                if due_until < book.backfilled_until {
                    needless.push((item.clone(), due_until + 1..book.backfilled_until + 1));
                }
            }
            let periods = book.borders.iter().skip(1).map(|end| book.period_at(*end));
            needless.extend(
                periods
                    .filter(|period| self.is_needless(item, period.clone()))
                    .map(|period| (item.clone(), period)),
            );
        }
        for (item, period) in needless {
            self.book_mut(&item).within(period).iter_mut().for_each(|second| second.is_waived = true);
        }
    }

    /// Reports whether a person has changed the links of a schedule.
    pub(crate) fn is_relinked(&self, name: &str) -> bool {
        self.books[name].linked > 0
    }

    /// Reports whether a link refuses the rerun of a second that a person has asked for.
    pub(super) fn refuses_rerun(&self, name: &str, at: u64) -> bool {
        let book = &self.books[name];
        (book.at(at).may_refresh || book.at(at).may_redo || self.is_relinked(name))
            && self.is_needless(name, book.period_at(at))
    }

    /// Reports whether a link excuses some input of a window, which the plan of a repair has had as owed.
    pub(super) fn refuses_planned_work(&self, link: &Link, window: Range<u64>) -> bool {
        let input = self.input(link, window.clone()).start..window.end;
        self.books_of(&link.schedule).any(|(name, book)| {
            let mut planned =
                input.clone().filter(|at| book.at(*at).planned_by.is_some() && book.at(*at).done.is_none());
            planned.any(|at| self.is_needless(name, book.period_at(at)))
        })
    }

    /// If `close` began at 18:05 and Lyon's 18:00 was first done at 21:00, `close` must have run again or be dismissed.
    pub(super) fn check_fresh(&self, name: &str, dawn: u64) -> Checked {
        let own = self.declared(name);
        if !own.owes_each() {
            return Ok(());
        }
        let book = &self.books[name];
        for link in own.definition.links().iter().filter(|link| link.when == When::Succeeded) {
            for (other, input) in self.books_of(&link.schedule) {
                let is_stale = |at: &u64| {
                    let result = book.at(*at);
                    let input = input.at(*at);
                    let is_older = |(begun, _)| begun > book.linked && input.first_done > Some(begun);
                    !result.is_waived
                        && input.due_at.is_some()
                        && input.due_at <= result.done_for
                        && result.done.is_some_and(is_older)
                        && !self.refuses_rerun(name, *at)
                };
                if let Some(at) = (0..=dawn).find(is_stale) {
                    return breach(
                        "STALE-1: a result is older than its input",
                        format!("second {at} of {name}, after {other}"),
                    );
                }
            }
        }
        Ok(())
    }

    pub(super) fn trigger_chain(
        &mut self,
        head: &str,
        (is_rehearsal, is_extra): (bool, bool),
        made: &[Offer],
    ) {
        let Some(first) = made.first().filter(|first| first.run.trigger == Trigger::Manual) else { return };
        let members = made.iter().map(|offer| offer.name.clone()).collect();
        self.by_hand.insert(
            first.run.nominal_at,
            ByHand {
                forced_links: BTreeSet::new(),
                head: head.to_owned(),
                triggered: self.events,
                has_forced: false,
                is_rehearsal,
                is_extra,
                members,
                succeeded: BTreeSet::new(),
                head_succeeded: None,
            },
        );
    }

    /// Forgets the triggers of a former level, which also went on to schedules that another one times.
    pub(crate) fn forget_chains(&mut self) {
        self.by_hand.clear();
    }

    pub(super) fn note_by_hand(&mut self, offer: &Offer) {
        if let Some(chain) = self.by_hand.get_mut(&offer.run.nominal_at)
            && (offer.run.trigger == Trigger::Manual
                || offer.run.window().is_empty()
                || (offer.run.rare.repeats.as_ref().is_some_and(|it| it.series != Series::Timing)
                    && offer.run.keys().period != Series::Timing
                    && chain.head == offer.name))
        {
            chain.succeeded.insert(offer.name.clone());
            chain.has_forced |= self.forced.contains(&offer.run.id);
            if chain.head == offer.name && !offer.run.has_own_values() {
                chain.head_succeeded.get_or_insert((self.events, self.books[&offer.name].succeeded));
            }
        }
    }

    /// `extract` fails at 02:00, and `pay` waits. A trigger of the chain at 09:00 releases that run, so `pay` gets no extra one.
    fn check_released(&self, offer: &Offer) -> Checked {
        let Offer { name, run, .. } = offer;
        let [Link { schedule, when: When::Succeeded }] = self.declared(name).definition.links() else {
            return Ok(());
        };
        let input = self.books[schedule].at(second(run.nominal_at));
        let is_plain = offer.counts_as_run()
            && !offer.may_be_widened()
            && !self.is_relinked(name)
            && self.books[name].paused_at == 0;
        if !is_plain || input.done.is_some() || input.is_waived {
            return Ok(());
        }
        let has_released = |chain: &ByHand| {
            chain.head == *schedule
                && !(chain.is_extra && self.declared(name).definition.liveness.owes != Owes::Latest)
                && chain.head_succeeded.is_some_and(|(at, before)| {
                    input.failed.is_some_and(|failed| before < failed && failed < at)
                        && at == self.books[schedule].succeeded
                })
        };
        if self.by_hand.values().any(|chain| has_released(chain) && chain.succeeded.contains(name)) {
            return breach("MANUAL-1: an extra run doubles a released one", format!("#{} of {name}", run.id));
        }
        Ok(())
    }

    pub(super) fn note_forced(&mut self, offer: &Offer) {
        if let Some(chain) = self.by_hand.get_mut(&offer.run.nominal_at)
            && self.forced.contains(&offer.run.id)
        {
            chain.forced_links.insert(offer.name.clone());
        }
    }

    fn check_by_hand(&self, offer: &Offer) -> Checked {
        let Offer { name, run, .. } = offer;
        let Some(chain) = self.by_hand.get(&run.nominal_at) else { return Ok(()) };
        // An instant has an empty window if a trigger of the same millisecond has taken its time.
        if !chain.members.contains(name) || self.forced.contains(&run.id) || run.series() == Series::Timing {
            return Ok(());
        }
        let details = format!("#{} of {name}, triggered at {}", run.id, second(run.nominal_at));
        // A repair may finish the repeat that a person has asked for.
        let is_asked_for =
            chain.has_forced || (run.trigger == Trigger::Repeat && chain.forced_links.contains(name));
        if chain.succeeded.contains(name) && !is_asked_for {
            return breach("MANUAL-1: a link runs twice", details);
        }
        if *name == chain.head || self.is_relinked(name) {
            return Ok(());
        }
        if chain.is_rehearsal && offer.definition.params.is_empty() {
            return breach("MANUAL-1: a rehearsal does real work", details);
        }
        let links = self.declared(name).definition.links();
        if links.first().is_some_and(|link| !chain.members.contains(&link.schedule)) {
            return breach("MANUAL-1: a link runs without its upstream", details);
        }
        let is_missing = |link: &Link| {
            let upstream = &link.schedule;
            if link.when != When::Succeeded
                || !chain.members.contains(upstream)
                || chain.succeeded.contains(upstream)
            {
                return false;
            }
            let book = &self.books[upstream];
            // A later window may have grown over that of an UNKNOWN trigger.
            let widens = self.declared(upstream).definition.policies.window == WindowPolicy::SinceSuccess;
            let is_covered = widens && book.at(second(run.nominal_at)).done.is_some();
            // A scheduled run may stand for the extra run of a link.
            !is_covered && (*upstream == chain.head || book.succeeded <= chain.triggered)
        };
        if links.iter().any(is_missing) && !chain.forced_links.contains(name) {
            return breach("MANUAL-1: a link runs before its input", details);
        }
        Ok(())
    }
}
