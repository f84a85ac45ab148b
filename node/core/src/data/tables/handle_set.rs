//! Sets of handles that come and go together.

use std::fmt;
use std::marker::PhantomData;

use smallvec::SmallVec;

use super::bitset::BitSet;
use super::table::Handle;

/// Number of handles up to which a list keeps them. Searching two cache lines is no slower than a step in a
/// tree.
const FEW: usize = 16;

/// Handles in order. The neighbours of a storm cost a bit each, and a handle alone needs no memory of its
/// own. Handles that lie far apart cost one and a half times as much as in a tree.
#[derive(Clone)]
pub(crate) struct HandleSet<H> {
    handles: Handles,
    of: PhantomData<H>,
}

#[derive(Clone)]
enum Handles {
    /// A list of [`FEW`] at most.
    Few(SmallVec<u64, 2>),
    /// Bits, boxed because there is a set for every instant and most sets have few handles.
    Many(Box<BitSet>),
}

impl<H> Default for HandleSet<H> {
    fn default() -> Self {
        Self { handles: Handles::Few(SmallVec::new()), of: PhantomData }
    }
}

impl<H: Handle> HandleSet<H> {
    /// Adds a handle. Reports whether it is new.
    pub(crate) fn insert(&mut self, handle: H) -> bool {
        let number = handle.number();
        match &mut self.handles {
            Handles::Many(words) => words.insert(number),
            Handles::Few(few) => {
                let Err(place) = few.binary_search(&number) else { return false };
                few.insert(place, number);
                if few.len() > FEW {
                    let mut words = Box::<BitSet>::default();
                    for number in &*few {
                        words.insert(*number);
                    }
                    self.handles = Handles::Many(words);
                }
                true
            }
        }
    }

    /// Removes a handle. Reports whether it was there.
    pub(crate) fn remove(&mut self, handle: &H) -> bool {
        let number = handle.number();
        match &mut self.handles {
            Handles::Many(words) => words.remove(number),
            Handles::Few(few) => {
                let Ok(place) = few.binary_search(&number) else { return false };
                few.remove(place);
                true
            }
        }
    }

    pub(crate) fn contains(&self, handle: &H) -> bool {
        let number = handle.number();
        match &self.handles {
            Handles::Many(words) => words.contains(number),
            Handles::Few(few) => few.binary_search(&number).is_ok(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        match &self.handles {
            Handles::Many(words) => words.is_empty(),
            Handles::Few(few) => few.is_empty(),
        }
    }

    /// In order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = H> + '_ {
        self.iter_from(0)
    }

    /// In order, without the handles whose numbers are below `first`.
    pub(crate) fn iter_from(&self, first: u64) -> impl Iterator<Item = H> + '_ {
        let (few, many) = match &self.handles {
            Handles::Many(words) => (&[][..], Some(words)),
            Handles::Few(few) => (&few[few.partition_point(|number| *number < first)..], None),
        };
        let of_words = many.into_iter().flat_map(move |words| words.range(first, u64::MAX));
        few.iter().copied().chain(of_words).map(H::of_number)
    }
}

/// Sets with the same handles are equal, in either form.
impl<H: Handle> PartialEq for HandleSet<H> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<H: Handle> Eq for HandleSet<H> {}

impl<H: Handle + fmt::Debug> fmt::Debug for HandleSet<H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::data::ids::RunId;

    /// Neighbours, and some numbers that are far from all others.
    fn handle() -> impl Strategy<Value = u64> {
        prop_oneof![4 => 0..200u64, 1 => any::<u64>(), 1 => Just(u64::MAX)]
    }

    proptest! {
        /// Any sequence of changes has the same effect as on a set, on both sides of [`FEW`] and down to
        /// none.
        #[test]
        fn it_is_a_set(
            steps in prop::collection::vec((prop::bool::weighted(0.7), handle()), 0..120),
            rest in any::<bool>(),
        ) {
            let (mut handles, mut set) = (HandleSet::<RunId>::default(), BTreeSet::new());
            for (insert, number) in steps {
                let id = RunId(number);
                if insert {
                    prop_assert_eq!(handles.insert(id), set.insert(id));
                } else {
                    prop_assert_eq!(handles.remove(&id), set.remove(&id));
                }
                prop_assert_eq!(handles.contains(&id), set.contains(&id));
                prop_assert_eq!(handles.is_empty(), set.is_empty());
            }
            prop_assert!(handles.iter().eq(set.iter().copied()));
            if rest {
                prop_assert!(set.iter().all(|id| handles.remove(id)));
            }
            prop_assert_eq!(handles.is_empty(), rest || set.is_empty());
            prop_assert_eq!(handles.iter().count(), if rest { 0 } else { set.len() });
        }
    }
}
