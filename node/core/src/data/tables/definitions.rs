//! Definitions, each kept once.
//!
//! The schedules of a team are often declared alike. Shared definitions take less memory, and a storm reads
//! one place instead of thousands. Definitions that differ may still share their settings and the rules of their timings.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::{Arc, Weak};

use xxhash_rust::xxh3::xxh3_64;

use crate::data::definition::{Definition, Settings, TimingRules};

/// Number of entries that may be dead before [`InUse`] looks for dead ones.
const DEAD_MIN: usize = 1024;
/// Number of values that are remembered of a kind that may have millions. An entry for each would cost more than it saves.
const RECENT: usize = 4096;

/// Bytes of definitions that [`ByDefinition`] remembers: two thousand usual ones, or a few with large
/// payloads.
const REMEMBERED_BYTES_MAX: usize = 2 << 20;
/// Bytes that a definition counts beside its declaration.
const USUAL_BYTES: usize = 1 << 10;

/// Values computed from definitions, by the identity of the definition. Many schedules often share few
/// definitions.
#[derive(Clone)]
pub(crate) struct ByDefinition<T> {
    /// Definitions with their values. A weak pointer keeps the address of a dropped definition from being
    /// used again.
    made: Vec<(Weak<Definition>, T)>,
    /// Places in `made`, by the address of the definition.
    places: BTreeMap<usize, usize>,
    /// Place of the definition that was asked for last.
    last: usize,
    bytes: usize,
}

impl<T> Default for ByDefinition<T> {
    fn default() -> Self {
        Self { made: Vec::new(), places: BTreeMap::new(), last: 0, bytes: 0 }
    }
}

impl<T> ByDefinition<T> {
    pub(crate) fn get_or_make(&mut self, definition: &Arc<Definition>, make: impl FnOnce() -> T) -> &T {
        let place = self.place_of(definition).unwrap_or_else(|| self.add(definition, make()));
        &self.made[place].1
    }

    fn place_of(&mut self, definition: &Arc<Definition>) -> Option<usize> {
        let address = Arc::as_ptr(definition);
        if self.made.get(self.last).is_none_or(|(last, _)| last.as_ptr() != address) {
            self.last = *self.places.get(&address.addr())?;
        }
        Some(self.last)
    }

    /// Remembers the value of a new definition. Gives its place.
    fn add(&mut self, definition: &Arc<Definition>, made: T) -> usize {
        let bytes = USUAL_BYTES + definition.declaration.bytes.len();
        if self.bytes + bytes > REMEMBERED_BYTES_MAX {
            *self = Self::default();
        }
        self.bytes += bytes;
        self.last = self.made.len();
        self.places.insert(Arc::as_ptr(definition).addr(), self.last);
        self.made.push((Arc::downgrade(definition), made));
        self.last
    }
}

/// Values in use, by their hashes. It starts anew when it has more than `MAX`.
#[derive(Clone)]
struct InUse<T, const MAX: usize> {
    by_hash: BTreeMap<u64, Weak<T>>,
    /// Number of entries after the dead ones were last dropped.
    kept: usize,
    /// The value that was shared last. Comparing with it is faster than hashing.
    last: Weak<T>,
}

impl<T, const MAX: usize> Default for InUse<T, MAX> {
    fn default() -> Self {
        Self { by_hash: BTreeMap::new(), kept: 0, last: Weak::new() }
    }
}

impl<T: Eq, const MAX: usize> InUse<T, MAX> {
    fn get(&self, hash: u64, value: &Arc<T>) -> Option<Arc<T>> {
        self.by_hash.get(&hash)?.upgrade().filter(|known| known == value)
    }

    fn add(&mut self, hash: u64, value: &Arc<T>) {
        if self.by_hash.len() >= MAX {
            *self = Self::default();
        } else if self.by_hash.len() >= self.kept * 2 + DEAD_MIN {
            self.by_hash.retain(|_, weak| weak.strong_count() > 0);
            self.kept = self.by_hash.len();
        }
        self.by_hash.insert(hash, Arc::downgrade(value));
    }

    /// Gives the equal value that is in use already, or else takes this one into use.
    fn share(&mut self, value: &Arc<T>) -> Arc<T>
    where
        T: Hash,
    {
        if let Some(last) = self.last.upgrade().filter(|last| last == value) {
            return last;
        }
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(value);
        let shared = self.get(hash, value).unwrap_or_else(|| {
            self.add(hash, value);
            value.clone()
        });
        self.last = Arc::downgrade(&shared);
        shared
    }
}

/// Definitions in use, and their parts. No decision depends on which of them are shared.
#[derive(Clone, Default)]
pub(crate) struct Definitions {
    standing: InUse<Definition, { usize::MAX }>,
    one_offs: InUse<Definition, RECENT>,
    settings: InUse<Settings, RECENT>,
    timings: InUse<TimingRules, RECENT>,
    /// The shared definition for each one that a caller passed in. Callers often pass the same ones for a
    /// whole batch.
    shared: ByDefinition<Weak<Definition>>,
}

impl Definitions {
    /// Gives the equal definition that is in use already, or else takes this one into use.
    pub(crate) fn share(&mut self, definition: Arc<Definition>) -> Arc<Definition> {
        let known = self.shared.place_of(&definition);
        let remembered = known.map(|place| &self.shared.made[place].1);
        if remembered.is_some_and(|shared| shared.as_ptr() == Arc::as_ptr(&definition)) {
            return definition;
        }
        if let Some(shared) = remembered.and_then(Weak::upgrade) {
            return shared;
        }
        let shared = self.find_or_add(definition.clone());
        let weak = Arc::downgrade(&shared);
        match known {
            Some(place) => self.shared.made[place].1 = weak,
            None => _ = self.shared.add(&definition, weak),
        }
        shared
    }

    fn find_or_add(&mut self, definition: Arc<Definition>) -> Arc<Definition> {
        let declaration = &definition.declaration;
        // Replicas compare the two forms of a declaration by different bytes, so the forms are not shared.
        let hash = xxh3_64(&declaration.bytes) << 1 | u64::from(declaration.former.is_some());
        let is_one_off = definition.timing.is_one_off;
        let known = if is_one_off {
            self.one_offs.get(hash, &definition)
        } else {
            self.standing.get(hash, &definition)
        };
        known.unwrap_or_else(|| {
            let definition = self.with_shared_parts(definition);
            if is_one_off {
                self.one_offs.add(hash, &definition);
            } else {
                self.standing.add(hash, &definition);
            }
            definition
        })
    }

    fn with_shared_parts(&mut self, mut definition: Arc<Definition>) -> Arc<Definition> {
        // The settings of a schedule with items have whole definitions in them, which seldom repeat.
        if definition.each.is_some() {
            return definition;
        }
        let (settings, rules) =
            (self.settings.share(&definition.settings), self.timings.share(&definition.timing.rules));
        if !Arc::ptr_eq(&settings, &definition.settings) || !Arc::ptr_eq(&rules, &definition.timing.rules) {
            let own = Arc::make_mut(&mut definition);
            (own.settings, own.timing.rules) = (settings, rules);
        }
        definition
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::data::definition::{Declaration, Target, Timing};

    fn definition(number: u64) -> Arc<Definition> {
        declared(number.to_string().into())
    }

    fn declared(bytes: Bytes) -> Arc<Definition> {
        let target = Target { handler: "h".into(), payload: Default::default() };
        Arc::new(Definition::new(Declaration { bytes, former: None }, Timing::of(""), target))
    }

    #[test]
    fn what_is_alike_is_shared() {
        let mut definitions = Definitions::default();
        let one = definitions.share(definition(1));
        assert!(Arc::ptr_eq(&definitions.share(one.clone()), &one));
        assert!(Arc::ptr_eq(&definitions.share(definition(1)), &one));
        assert!(!Arc::ptr_eq(&definitions.share(definition(2)), &one));
    }

    #[test]
    fn reminders_share_all_but_their_declarations_and_need_no_entry_each() {
        let mut definitions = Definitions::default();
        let mut remind = |number: u64| {
            let mut own = Definition::clone(&definition(number));
            (own.timing.is_one_off, own.pool) = (true, format!("pool-{}", number % 3));
            definitions.share(own.into())
        };
        let all: Vec<_> = (0..3 * RECENT as u64).map(&mut remind).collect();
        for (number, reminder) in all.iter().enumerate() {
            assert_eq!(reminder.pool, format!("pool-{}", number % 3));
            assert!(Arc::ptr_eq(&reminder.settings, &all[number % 3].settings));
            assert!(Arc::ptr_eq(&reminder.timing.rules, &all[0].timing.rules));
        }
        assert!(Arc::ptr_eq(&remind(7), &remind(7)));
        assert!(definitions.one_offs.by_hash.len() <= RECENT && definitions.standing.by_hash.is_empty());
    }

    #[test]
    fn the_two_forms_of_a_declaration_are_not_shared() {
        let mut definitions = Definitions::default();
        let one = definitions.share(definition(1));
        let mut former = Definition::clone(&one);
        former.declaration.former = Some(|bytes| bytes.to_vec());
        let other = definitions.share(Arc::new(former.clone()));
        assert!(one == other && !Arc::ptr_eq(&one, &other));
        assert!(Arc::ptr_eq(&definitions.share(Arc::new(former)), &other));
        assert!(Arc::ptr_eq(&definitions.share(definition(1)), &one));
    }

    #[test]
    fn what_is_remembered_is_of_the_definition_that_was_given() {
        let mut remembered = ByDefinition::default();
        let many: Vec<_> = (0..3000).map(definition).collect();
        for _ in 0..2 {
            for (number, definition) in many.iter().enumerate() {
                assert_eq!(*remembered.get_or_make(definition, || number), number);
                assert_eq!(*remembered.get_or_make(definition, || unreachable!("it was just made")), number);
            }
        }
        assert!(remembered.made.len() * USUAL_BYTES <= REMEMBERED_BYTES_MAX);
        let large = declared(vec![7; REMEMBERED_BYTES_MAX].into());
        remembered.get_or_make(&large, || 0);
        assert_eq!(remembered.made.len(), 1);
        // A new definition may take the address of a dropped one.
        for number in 3000..4000 {
            assert_eq!(*remembered.get_or_make(&definition(1), || number), number);
        }
    }

    #[test]
    fn what_nobody_uses_is_forgotten() {
        let mut definitions = Definitions::default();
        let used = definitions.share(definition(1));
        (2..5000).for_each(|number| drop(definitions.share(definition(number))));
        let kept = definitions.standing.by_hash.len();
        assert!(kept <= DEAD_MIN + 4, "{kept} are kept");
        assert!(Arc::ptr_eq(&definitions.share(definition(1)), &used));
    }
}
