//! Sets of numbers as bits, because neighbouring handles come and go together.

use std::collections::BTreeMap;

/// Number of bits of a word.
const SPAN: u64 = 64;

/// Numbers in order, 64 neighbours in a word.
#[derive(Clone, Default)]
pub(crate) struct BitSet {
    /// Words by index: their first number divided by [`SPAN`]. None of them is 0, and none is
    /// [`BitSet::last`].
    others: BTreeMap<u64, u64>,
    /// The word that was changed last. Of the changes of neighbours, one in 64 has to look for another word.
    last: Word,
}

#[derive(Clone, Copy, Default)]
struct Word {
    index: u64,
    /// Bits of the numbers that are in the set.
    bits: u64,
}

impl BitSet {
    /// Adds a number. Reports whether it is new.
    #[inline]
    pub(crate) fn insert(&mut self, number: u64) -> bool {
        let word = self.of(number / SPAN);
        let before = std::mem::replace(word, *word | bit_of(number));
        is_other(before, *word)
    }

    /// Removes a number. Reports whether it was there.
    #[inline]
    pub(crate) fn remove(&mut self, number: u64) -> bool {
        let word = self.of(number / SPAN);
        let before = std::mem::replace(word, *word & !bit_of(number));
        is_other(before, *word)
    }

    #[inline]
    pub(crate) fn contains(&self, number: u64) -> bool {
        let index = number / SPAN;
        let bits = if self.last.index == index { self.last.bits } else { self.elsewhere(index) };
        bits & bit_of(number) != 0
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.last.bits == 0 && self.others.is_empty()
    }

    /// Numbers from `first` to `last`, in order. Costs one look-up and the numbers found.
    pub(crate) fn range(&self, first: u64, last: u64) -> impl DoubleEndedIterator<Item = u64> + '_ {
        let ends = (first <= last).then_some((first / SPAN, last / SPAN));
        let words = ends.into_iter().flat_map(|(from, to)| {
            let apart = self.last.index;
            let others = |from, to| {
                let ends = (from <= to).then_some(from..=to);
                ends.into_iter().flat_map(|ends| self.others.range(ends)).map(|(index, bits)| (*index, *bits))
            };
            let before = others(from, to.min(apart));
            let between = (from..=to).contains(&apart).then_some((apart, self.last.bits));
            let behind = others(from.max(apart.saturating_add(1)), to);
            before.chain(between).chain(behind)
        });
        let numbers = words.flat_map(|(index, bits)| Bits(bits).map(move |bit| index * SPAN + bit));
        numbers.filter(move |number| (first..=last).contains(number))
    }

    /// The word of an index.
    #[inline]
    fn of(&mut self, index: u64) -> &mut u64 {
        if self.last.index != index {
            self.turn_to(index);
        }
        &mut self.last.bits
    }

    #[inline(never)]
    fn turn_to(&mut self, index: u64) {
        let Word { index: former, bits } = self.last;
        if bits != 0 {
            self.others.insert(former, bits);
        }
        self.last = Word { index, bits: self.others.remove(&index).unwrap_or_default() };
    }

    #[inline(never)]
    fn elsewhere(&self, index: u64) -> u64 {
        self.others.get(&index).copied().unwrap_or_default()
    }
}

#[inline]
fn bit_of(number: u64) -> u64 {
    1 << (number % SPAN)
}

/// Reports whether a word has changed.
///
/// It compares both words with each other, and not one bit with 0. Callers count by the answer and branch on
/// it, and in release builds rustc 1.95 loses a comparison with a constant to all but the branch
/// (rust-lang/rust#158206). The gate runs these tests in such a build.
#[inline]
fn is_other(before: u64, after: u64) -> bool {
    before != after
}

/// The places of the bits that are set, in order.
struct Bits(u64);

impl Iterator for Bits {
    type Item = u64;

    fn next(&mut self) -> Option<u64> {
        let lowest = (self.0 != 0).then(|| self.0.trailing_zeros())?;
        self.0 &= self.0 - 1;
        Some(lowest.into())
    }
}

impl DoubleEndedIterator for Bits {
    fn next_back(&mut self) -> Option<u64> {
        let highest = self.0.checked_ilog2()?;
        self.0 &= !(1 << highest);
        Some(highest.into())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    /// Neighbours, some numbers that are far from all others, and both ends.
    fn number() -> impl Strategy<Value = u64> {
        prop_oneof![6 => 0..300u64, 1 => any::<u64>(), 1 => Just(u64::MAX)]
    }

    proptest! {
        /// Any sequence of changes has the same effect as on a set, for every range and from both ends.
        #[test]
        fn they_are_a_set(
            steps in prop::collection::vec((prop::bool::weighted(0.7), number()), 0..120),
            ends in (number(), number()),
        ) {
            let (mut words, mut set) = (BitSet::default(), BTreeSet::new());
            for (insert, number) in steps {
                if insert {
                    prop_assert_eq!(words.insert(number), set.insert(number));
                } else {
                    prop_assert_eq!(words.remove(number), set.remove(&number));
                }
                prop_assert_eq!(words.contains(number), set.contains(&number));
                prop_assert_eq!(words.contains(ends.0), set.contains(&ends.0));
                prop_assert_eq!(words.is_empty(), set.is_empty());
                prop_assert!(words.others.values().all(|word| *word != 0));
            }
            prop_assert!(words.range(0, u64::MAX).eq(set.iter().copied()));
            prop_assert!(words.range(0, u64::MAX).rev().eq(set.iter().rev().copied()));
            let (first, last) = (ends.0.min(ends.1), ends.0.max(ends.1));
            prop_assert!(words.range(first, last).eq(set.range(first..=last).copied()));
            prop_assert!(words.range(first, last).rev().eq(set.range(first..=last).rev().copied()));
            prop_assert!(first == last || words.range(last, first).next().is_none());
        }
    }
}
