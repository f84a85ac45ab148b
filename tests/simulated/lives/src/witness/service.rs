//! The witness's view of a service that declares its schedules.
//!
//! - DEPLOY-1: a declaration ends no pause, and starts or stops only the timings that it says.
//!
//! `m` and its other name `m2` share one book, and a retired schedule keeps its book. So COVER-3 and EXCUSE-1 show
//! that no rename, removal or return doubles or loses a period.

use std::ops::Range;
use std::sync::Arc;

use belfry_core::Definition;
use belfry_core::owner::Declare;

use super::{Checked, Declared, Offer, Second, Witness, breach, is_within, second};

impl Witness {
    pub(super) fn deploy(&mut self, now: u64, declare: &Declare) {
        for own in self.schedules.values_mut().filter(|it| it.is_owned) {
            own.is_edited |= own.retired_at.is_some();
            own.retired_at.get_or_insert(now);
        }
        for put in &declare.puts {
            let name = &first_name(&put.name);
            if self.schedules.contains_key(name) {
                self.regroup(name, &put.definition);
            } else {
                self.create(now, name, &put.definition);
            }
            let own = self.schedules.get_mut(name).expect("it was declared");
            own.is_owned = true;
            let was_dropped = own.retired_at.take().is_some_and(|at| at < now);
            if was_dropped && own.owes_each() && own.definition.timing.fixed_delay.is_some() {
                let gap = own.newest(u64::MAX) + 1..now + 1;
                self.books_mut(name).filter(|it| it.is_held(now)).for_each(|it| it.paused_gap = gap.clone());
            }
            self.declare(now, name, &put.definition);
        }
    }

    /// A schedule that gets or loses `each` hands its book over.
    fn regroup(&mut self, name: &str, definition: &Definition) {
        match (self.declared(name).definition.each.is_some(), &definition.each) {
            (false, Some(each)) => {
                let book = self.books[name].clone();
                self.books.extend(each.items.iter().map(|item| (format!("{name}@{item}"), book.clone())));
                let own = self.book_mut(name);
                own.since = None;
                if each.items.is_empty() {
                    own.seconds.iter_mut().for_each(|second| second.is_waived = true);
                } else {
                    own.seconds.clear();
                }
            }
            (true, None) => self.join_items(name),
            (false, None) | (true, Some(_)) => {}
        }
    }

    /// Work that any item has done must not run again. Owed periods that need no person end with their items.
    fn join_items(&mut self, name: &str) {
        // An empty list has had no work, whatever a rerun of its time does later.
        if self.declared(name).definition.each.as_ref().is_some_and(|each| each.items.is_empty()) {
            let follows = |own: &Declared| own.definition.links().iter().any(|link| link.schedule == name);
            let others =
                self.schedules.iter().filter(|(_, own)| follows(own)).map(|(other, _)| other.clone());
            others.collect::<Vec<_>>().iter().for_each(|other| self.keep_excuses(other));
            // The cluster cannot tell that time from the time of items that are long gone.
            self.cannot_tell(name, 0..self.declared(name).newest(u64::MAX) + 1);
        }
        let last = self.declared(name).newest(u64::MAX);
        let items: Vec<_> = self.books.extract_if(.., |own, _| own != name && is_within(own, name)).collect();
        let book = self.book_mut(name);
        book.since = Some(last);
        for (_, item) in items {
            book.succeeded = book.succeeded.max(item.succeeded);
            book.borders.extend(item.borders);
            for (own, other) in book.within(0..item.seconds.len() as u64).iter_mut().zip(item.seconds) {
                if own.done.is_none() && (other.done.is_some() || own.failed.is_none()) {
                    // Time in which the items differ becomes possibly done, and that releases downstream runs.
                    *own = Second { is_waived: true, is_skipped: false, is_partly_done: true, ..other };
                }
            }
        }
    }

    /// Expects no new work of an item that an owned list has dropped. Its owed periods stay.
    pub(super) fn retire_item(&mut self, name: &str) {
        self.want_paused_work(name);
        let last = self.declared(name).newest(u64::MAX);
        let book = self.book_mut(name);
        book.is_retired = true;
        book.behind_since.get_or_insert(last);
    }

    /// Notes an upstream period that a retired schedule or item misses (OWNER-10). A pause or an empty list excuses it.
    pub(super) fn miss_period(&mut self, name: &str, period: Range<u64>) {
        let is_retired = self.declared(name).retired_at.is_some();
        let is_empty = self.declared(name).definition.each.as_ref().is_some_and(|it| it.items.is_empty());
        for book in self.books_mut(name).filter(|it| is_retired || it.is_retired) {
            if book.is_held(period.end - 1) || (is_empty && book.since.is_none()) {
                book.within(period.clone()).iter_mut().for_each(|second| second.is_waived = true);
            }
            book.borders.insert(period.end - 1);
        }
        if is_retired {
            let downstream =
                self.schedules.iter().filter(|(_, it)| it.definition.timing_upstream() == Some(name));
            for name in downstream.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
                self.miss_period(&name, period.clone());
            }
        }
    }

    /// Notes an instant with which an item that has returned catches up.
    pub(super) fn catch_up(&mut self, name: &str, at: u64, is_frozen: bool) {
        let Some(former) = self.books.get(name).and_then(|book| book.behind_since) else { return };
        let event = self.next_event();
        let book = self.book_mut(name);
        book.make_due(former..at, event, is_frozen, false);
        book.behind_since = Some(at);
    }

    pub(super) fn check_deployed(&self, offer: &Offer) -> Checked {
        let Some(own) = self.schedules.get(super::declared_name(&offer.name)) else { return Ok(()) };
        if !own.is_owned || !offer.counts_as_run() {
            return Ok(());
        }
        let at = second(offer.run.nominal_at);
        let book = &self.books[&offer.name];
        let details = format!("#{} of {}", offer.run.id, offer.name);
        if own.retired_at.is_some_and(|retired_at| retired_at < at) {
            return breach("DEPLOY-1: a retired schedule has a new instant", details);
        }
        if !book.was_removed
            && !own.definition.has_roster()
            && book.paused_at < at
            && book.is_held(u64::MAX - 1)
        {
            return breach("DEPLOY-1: a pause is lost", details);
        }
        Ok(())
    }
}

/// The name under which the witness knows a schedule or an item.
pub(crate) fn first_name(name: &str) -> String {
    name.replace('2', "")
}

/// A definition whose links have those names.
pub(super) fn with_first_names(definition: &Definition) -> Arc<Definition> {
    let mut definition = definition.clone();
    for link in definition.chain.iter_mut().flat_map(|chain| &mut chain.links) {
        link.schedule = first_name(&link.schedule);
    }
    Arc::new(definition)
}
