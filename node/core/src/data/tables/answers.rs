//! Answers to request ids (API-2).
//!
//! Answers lie in the order in which they were given, as they are stored and forgotten in that order. Tables
//! of hashes find an answer by its id. There are many tables, each of which grows alone: so no answer waits
//! until a million others have moved.
//!
//! - ANSWERS-1: each answer is found by its id, and nothing else is.
//! - ANSWERS-2: sequences, with the next one, are less than 2^32 apart. So the lower half of a sequence
//!   identifies it. They are counted up without a gap, the oldest are forgotten first, and a node has no room
//!   for more.

use std::ops::Range;

use hashbrown::HashTable;
use xxhash_rust::xxh3::xxh3_64;

use super::table::Table;
use crate::data::answer::Answer;
use crate::data::ids::DrawnId;
use crate::data::stored::RestoreError;

/// Number of tables of hashes. With a million answers, each table has a thousand.
const TABLES: usize = 1024;
/// Number of places that a table keeps when its answers are forgotten: half a kilobyte.
const SMALL: usize = 64;

/// Answers that may be asked for again, by their sequence: counted up in order of answering.
#[derive(Clone, Default)]
pub(crate) struct Answers {
    by_sequence: Table<u64, Answer>,
    /// Tables of hashes. They are never iterated, because their order differs between nodes.
    /// They come with the first answer, because each forecast builds and copies a state that has none.
    by_id: Vec<HashTable<AnswerPlace>>,
}

/// The place of an answer, found by the hash of its id.
#[derive(Clone, Copy)]
struct AnswerPlace {
    /// The lower half of a hash of the id.
    hash: u32,
    /// The lower half of its sequence (ANSWERS-2).
    sequence: u32,
}

/// The table of an id, and the lower half of its hash. The upper half chooses the table, so that the lower
/// one is spread well inside it.
fn place_of(id: &DrawnId) -> (usize, u32) {
    let hash = xxh3_64(id.as_bytes());
    let (upper, lower) = ((hash >> 32) as usize, hash as u32);
    (upper % TABLES, lower)
}

/// A hash as hashbrown wants it: the lowest bits choose a bucket, and the highest seven are compared first.
fn spread(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

fn lower_half(sequence: u64) -> u32 {
    sequence as u32
}

impl Answers {
    /// The sequence of the answer to a request id.
    fn find(&self, id: &DrawnId) -> Option<u64> {
        self.find_at(place_of(id), |found| found == id)
    }

    /// Looks for an id at its place. `is_id` is asked only about ids with the same hash.
    fn find_at(&self, (table, hash): (usize, u32), is_id: impl Fn(&DrawnId) -> bool) -> Option<u64> {
        let is_its = |entry: &AnswerPlace| {
            let answer = || self.by_sequence.get(&self.whole(entry.sequence)?);
            entry.hash == hash && answer().is_some_and(|answer| is_id(&answer.id))
        };
        self.by_id.get(table)?.find(spread(hash), is_its).and_then(|entry| self.whole(entry.sequence))
    }

    /// The sequence with this lower half (ANSWERS-2), or `None` if there are no answers.
    fn whole(&self, half: u32) -> Option<u64> {
        let first = self.by_sequence.keys().next()?;
        Some(first.wrapping_add(half.wrapping_sub(lower_half(first)).into()))
    }

    /// The answer to a request id, if it is known.
    pub(crate) fn get(&self, id: &DrawnId) -> Option<&Answer> {
        self.by_sequence.get(&self.find(id)?)
    }

    /// Adds the answer to a new id under a new sequence.
    pub(crate) fn insert(&mut self, sequence: u64, answer: Answer) {
        // Damaged records may have left an answer at this sequence. Another id must not find it.
        self.remove(sequence);
        self.put_at(place_of(&answer.id), sequence);
        self.by_sequence.insert(sequence, answer);
    }

    fn put_at(&mut self, (table, hash): (usize, u32), sequence: u64) {
        let entry = AnswerPlace { hash, sequence: lower_half(sequence) };
        self.by_id.resize_with(TABLES, HashTable::new);
        self.by_id[table].insert_unique(spread(hash), entry, |entry| spread(entry.hash));
    }

    pub(crate) fn remove(&mut self, sequence: u64) -> Option<Answer> {
        let answer = self.by_sequence.remove(&sequence)?;
        let (table, hash) = place_of(&answer.id);
        let table = &mut self.by_id[table];
        if let Ok(found) = table.find_entry(spread(hash), |entry| entry.sequence == lower_half(sequence)) {
            found.remove();
        }
        if table.capacity() > SMALL && table.len() * 8 < table.capacity() {
            table.shrink_to(table.len() * 2, |entry| spread(entry.hash));
        }
        Some(answer)
    }

    /// Reports whether ANSWERS-1 holds.
    pub(crate) fn are_indexed(&self) -> bool {
        self.by_id.iter().map(HashTable::len).sum::<usize>() == self.by_sequence.len()
            && self.iter().all(|(sequence, answer)| self.find(&answer.id) == Some(sequence))
    }

    pub(crate) fn len(&self) -> usize {
        self.by_sequence.len()
    }

    /// In order of answering.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, &Answer)> {
        self.by_sequence.iter()
    }

    /// Answers of a range of sequences, in order.
    pub(crate) fn range(&self, sequences: Range<u64>) -> impl Iterator<Item = (u64, &Answer)> {
        self.by_sequence.range(sequences)
    }
}

/// All answers of a store, in any order. The index is built table by table: jumping between tables takes
/// twice as long.
#[derive(Default)]
pub(crate) struct AnswerList(Table<u64, Answer>);

impl AnswerList {
    const WHAT: &str = "answer";

    pub(crate) fn push(&mut self, sequence: u64, answer: Answer) -> Result<(), RestoreError> {
        match self.0.insert(sequence, answer) {
            Some(_) => Err(RestoreError::Twice { what: Self::WHAT, id: sequence }),
            None => Ok(()),
        }
    }

    /// Builds the index. `next` is the sequence of the next answer.
    pub(crate) fn into_index(self, next: u64) -> Result<Answers, RestoreError> {
        let Some(first) = self.0.keys().next() else { return Ok(Answers::default()) };
        let last = self.0.keys().next_back().unwrap_or(next).max(next);
        if last.saturating_sub(first) > u64::from(u32::MAX) {
            return Err(RestoreError::TooFar { what: Self::WHAT, id: last, first });
        }
        let mut entries = vec![Vec::new(); TABLES];
        for (sequence, answer) in self.0.iter() {
            let (table, hash) = place_of(&answer.id);
            entries[table].push((hash, sequence));
        }
        let mut index = Answers { by_sequence: self.0, by_id: vec![HashTable::new(); TABLES] };
        for (table, entries) in entries.into_iter().enumerate() {
            index.by_id[table] = HashTable::with_capacity(entries.len());
            for (hash, sequence) in entries {
                // The answers of a table lie all over the memory. Hashes rarely agree, so few of them are read.
                if index.find_at((table, hash), |id| *id == index.by_sequence[&sequence].id).is_some() {
                    return Err(RestoreError::Twice { what: Self::WHAT, id: sequence });
                }
                index.put_at((table, hash), sequence);
            }
        }
        Ok(index)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;
    use crate::data::answer::Subject;
    use crate::data::ids::{ScheduleId, UnixMillis};

    fn restored(answers: Vec<(u64, Answer)>, next: u64) -> Result<Answers, RestoreError> {
        let mut list = AnswerList::default();
        for (sequence, answer) in answers {
            list.push(sequence, answer)?;
        }
        list.into_index(next)
    }

    fn answer(id: &str, fingerprint: u64) -> Answer {
        let subject = Subject::Schedule(ScheduleId(fingerprint));
        Answer { id: id.into(), fingerprint, answered_at: UnixMillis(0), subject }
    }

    proptest! {
        /// Any sequence of answers, prunings and restarts has the same effect as on a map by id.
        #[test]
        fn it_is_a_map(steps in prop::collection::vec(("[ab]{1,3}", 0..40u64, 0..5u8), 0..200)) {
            let (mut answers, mut map) = (Answers::default(), BTreeMap::<String, (u64, Answer)>::new());
            // The lower halves of these sequences overflow (ANSWERS-2).
            let first = (1 << 32) - 20;
            for (next, (id, old, step)) in (first..).zip(steps) {
                let old = first + old;
                if step == 0 {
                    let all = answers.iter().map(|(sequence, answer)| (sequence, answer.clone())).collect();
                    answers = restored(all, next).expect("nothing is there twice");
                } else if step < 3 {
                    let known = map.iter().find(|(_, (sequence, _))| *sequence == old).map(|(id, _)| id.clone());
                    prop_assert_eq!(answers.remove(old), known.and_then(|id| map.remove(&id)).map(|(_, answer)| answer));
                } else if !map.contains_key(&id) {
                    answers.insert(next, answer(&id, next));
                    map.insert(id.clone(), (next, answer(&id, next)));
                }
                prop_assert!(answers.are_indexed());
                prop_assert_eq!(answers.get(&id.as_str().into()), map.get(&id).map(|(_, answer)| answer));
                let mut in_order: Vec<_> = map.values().map(|(sequence, answer)| (*sequence, answer)).collect();
                in_order.sort_by_key(|(sequence, _)| *sequence);
                prop_assert!(answers.iter().eq(in_order));
                prop_assert!(map.values().all(|(_, answer)| answers.get(&answer.id) == Some(answer)));
            }
        }
    }

    #[test]
    fn what_is_forgotten_takes_no_room() {
        let mut answers = Answers::default();
        let room = |answers: &Answers| answers.by_id.iter().map(HashTable::capacity).sum::<usize>();
        let count = (TABLES * SMALL * 4) as u64;
        for sequence in 0..count {
            answers.insert(sequence, answer(&sequence.to_string(), sequence));
        }
        assert!(room(&answers) > TABLES * SMALL * 4);
        for sequence in 1..count {
            answers.remove(sequence);
        }
        assert!(answers.are_indexed() && answers.by_sequence.len() == 1);
        assert!(room(&answers) <= TABLES * SMALL, "{} places for one answer", room(&answers));
    }

    #[test]
    fn a_ulid_and_the_text_of_its_bytes_are_two() {
        let ids = [DrawnId::from(ulid::Ulid::from_bytes([b'A'; 16])), DrawnId::from("AAAAAAAAAAAAAAAA")];
        assert_eq!(ids[0].as_bytes(), ids[1].as_bytes());
        let mut answers = Answers::default();
        for (sequence, id) in (1..).zip(&ids) {
            assert_eq!(answers.get(id), None);
            answers.insert(sequence, Answer { id: id.clone(), ..answer("", sequence) });
        }
        for (sequence, id) in (1..).zip(&ids) {
            assert_eq!(answers.get(id).map(|answer| answer.fingerprint), Some(sequence));
        }
        answers.remove(1);
        assert_eq!((answers.find(&ids[0]), answers.find(&ids[1])), (None, Some(2)));
        // An answer replaces another one at a sequence that is taken.
        answers.insert(2, Answer { id: ids[0].clone(), ..answer("", 3) });
        assert_eq!((answers.find(&ids[0]), answers.find(&ids[1])), (Some(2), None));
        assert!(answers.are_indexed());
    }

    #[test]
    fn answers_2_sequences_go_on_over_their_lower_halves() {
        let begin = (3 << 32) - 5;
        let mut answers = Answers::default();
        for sequence in begin..begin + 10 {
            answers.insert(sequence, answer(&sequence.to_string(), sequence));
        }
        for kept in (begin..begin + 10).map(|first| first..begin + 10) {
            for sequence in begin..begin + 10 {
                let found = answers.find(&sequence.to_string().as_str().into());
                assert_eq!(found, kept.contains(&sequence).then_some(sequence));
            }
            assert!(answers.are_indexed());
            answers.remove(kept.start);
        }
        let given = |sequence: u64| (sequence, answer(&sequence.to_string(), sequence));
        let (near, far) = (1 + (1 << 32), 2 + (1 << 32));
        for (some, next) in
            [((begin..begin + 10).rev().map(given).collect(), 0), (vec![given(near), given(2)], near)]
        {
            assert!(restored(some, next).is_ok_and(|restored| restored.are_indexed()));
        }
        for (last, next, id) in [(far, near, far), (near, far, far), (u64::MAX, 0, u64::MAX)] {
            let refused = restored(vec![given(last), given(2)], next).err();
            assert_eq!(refused, Some(RestoreError::TooFar { what: "answer", id, first: 2 }));
        }
    }

    #[test]
    fn what_is_restored_is_found_and_nothing_is_there_twice() {
        let given = |id: &str, sequence| (sequence, answer(id, sequence));
        let answers = restored(vec![given("c", 3), given("a", 1), given("b", 2)], 4);
        let answers = answers.expect("three ids, and sequences side by side");
        for (id, sequence) in [("a", 1), ("b", 2), ("c", 3)] {
            assert_eq!(answers.get(&id.into()), Some(&answer(id, sequence)));
        }
        assert!(answers.are_indexed());
        let twice = |id| Some(RestoreError::Twice { what: "answer", id });
        assert_eq!(restored(vec![given("a", 1), given("b", 1)], 4).err(), twice(1));
        assert_eq!(restored(vec![given("a", 1), given("b", 2), given("a", 3)], 4).err(), twice(3));
    }
}
