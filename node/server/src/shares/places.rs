//! Counts the places that each caller holds in a limited stock.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::Party;

/// Something of which a node has a limited amount.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stock {
    /// Calls in progress.
    Calls,
    /// Watches, and readers of live output.
    Watches,
    /// Lists that are streamed.
    Lists,
    /// Streams of executors.
    Executors,
    /// Health checks, reflection, and the calls that a busy node must still answer.
    Probes,
    /// Bytes of requests and of answers that are not sent yet.
    Bytes,
}

impl Stock {
    /// Its name, and the setting that limits it.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::Calls => ("calls in progress", " (limits.request_concurrency_max)"),
            Self::Watches => ("open watches", " (limits.watchers_max)"),
            Self::Lists => ("streamed lists", ""),
            Self::Executors => ("connected executors", " (limits.executors_max)"),
            Self::Probes => ("status calls in progress", ""),
            Self::Bytes => ("bytes of requests and answers in transit", ""),
        }
    }
}

/// The refusal of a place.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NoPlace {
    /// The stock.
    pub stock: Stock,
    /// Its size.
    pub max: usize,
    /// The places of the caller, if it has used up its share. `None` if the whole stock is used up.
    pub held: Option<usize>,
}

impl fmt::Display for NoPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ((things, setting), max) = (self.stock.words(), self.max);
        match self.held {
            None => write!(f, "this node has reached its limit of {max} {things}{setting}: try again later"),
            Some(held) => write!(
                f,
                "this caller has {held} {things}, which is its share of this node's {max}{setting}: let some of them end"
            ),
        }
    }
}

impl std::error::Error for NoPlace {}

/// A stock, and its parties. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Places {
    stock: Stock,
    max: usize,
    book: Arc<Mutex<Occupancy>>,
}

#[derive(Default, Debug)]
struct Occupancy {
    taken: usize,
    /// Only parties of at least one place have an entry.
    held: HashMap<Party, usize>,
}

/// Places that one party has taken. They are free again when this is dropped.
#[derive(Debug)]
pub(crate) struct Place {
    of: Places,
    party: Party,
    count: usize,
}

impl Places {
    pub(crate) fn new(stock: Stock, max: usize) -> Self {
        Self { stock, max, book: Arc::default() }
    }

    /// Takes places within the share of a party (SHARE-1).
    pub(crate) fn take(&self, party: &Party, count: usize) -> Result<Place, NoPlace> {
        let Self { stock, max, .. } = *self;
        if count > 0 {
            let mut book = self.book();
            let (held, free) = (book.held.get(party).copied().unwrap_or(0), max.saturating_sub(book.taken));
            if held > 0 && held >= free && *party != Party::Anybody {
                return Err(NoPlace { stock, max, held: Some(held) });
            }
            if count > free {
                return Err(NoPlace { stock, max, held: None });
            }
            book.add(party, count);
        }
        Ok(Place { of: self.clone(), party: party.clone(), count })
    }

    /// Takes places for something that cannot be refused any more. The party gets no others while it is over its share.
    pub(crate) fn take_anyway(&self, party: &Party, count: usize) -> Place {
        if count > 0 {
            self.book().add(party, count);
        }
        Place { of: self.clone(), party: party.clone(), count }
    }

    fn book(&self) -> MutexGuard<'_, Occupancy> {
        self.book.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Occupancy {
    fn add(&mut self, party: &Party, count: usize) {
        self.taken += count;
        *self.held.entry(party.clone()).or_default() += count;
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        if self.count == 0 {
            return;
        }
        let mut book = self.of.book();
        book.taken -= self.count;
        match book.held.get_mut(&self.party) {
            Some(held) if *held > self.count => *held -= self.count,
            Some(_) | None => _ = book.held.remove(&self.party),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(places: &Places, party: &Party) -> Vec<Place> {
        std::iter::from_fn(|| places.take(party, 1).ok()).collect()
    }

    #[test]
    fn share_1_each_party_gets_half_of_what_the_others_leave() {
        let places = Places::new(Stock::Watches, 16);
        let (anna, ben) = (Party::Named("anna".into()), Party::Named("ben".into()));
        let held = [&anna, &Party::Strangers, &ben].map(|party| all(&places, party));
        assert_eq!(held.each_ref().map(Vec::len), [8, 4, 2]);
        assert_eq!(
            places.take(&anna, 1).unwrap_err().to_string(),
            "this caller has 8 open watches, which is its share of this node's 16 (limits.watchers_max): let some of them end"
        );
        drop(held);
        assert!(places.book().held.is_empty());
        assert_eq!(all(&places, &ben).len(), 8);
    }

    #[test]
    fn share_3_without_a_key_the_one_caller_gets_everything() {
        let places = Places::new(Stock::Calls, 16);
        let held = all(&places, &Party::Anybody);
        assert_eq!((held.len(), places.take(&Party::Anybody, 1).unwrap_err().held), (16, None));
    }

    #[test]
    fn what_was_taken_anyway_counts_against_the_share() {
        let (places, anna) = (Places::new(Stock::Bytes, 100), Party::Named("anna".into()));
        let answer = places.take_anyway(&anna, 70);
        assert_eq!(places.take(&anna, 1).unwrap_err().held, Some(70));
        places.take(&Party::Named("ben".into()), 30).unwrap();
        drop(answer);
        places.take(&anna, 1).unwrap();
    }
}
