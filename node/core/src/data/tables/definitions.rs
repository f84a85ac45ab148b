//! Definitions, each kept once.
//!
//! The schedules of a team are often declared alike. Shared definitions take less memory, and a storm reads
//! one place instead of thousands.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use crate::data::definition::Definition;
use crate::data::digest::Digest;

/// Number of entries that may be dead before [`Definitions`] looks for dead ones.
const DEAD_MIN: usize = 1024;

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

/// Definitions in use, by their digest. No decision depends on which of them are shared.
#[derive(Clone, Default)]
pub(crate) struct Definitions {
    by_digest: BTreeMap<Digest, Weak<Definition>>,
    /// Number of entries after the dead ones were last dropped.
    kept: usize,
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
        let form = Digest(declaration.former.is_some().into());
        let digest = Digest::of_bytes(&declaration.bytes).plus(form);
        if let Some(shared) = self.by_digest.get(&digest).and_then(Weak::upgrade)
            && shared == definition
        {
            return shared;
        }
        self.by_digest.insert(digest, Arc::downgrade(&definition));
        if self.by_digest.len() > self.kept * 2 + DEAD_MIN {
            self.by_digest.retain(|_, weak| weak.strong_count() > 0);
            self.kept = self.by_digest.len();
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
        assert!(definitions.by_digest.len() <= DEAD_MIN + 4, "{} are kept", definitions.by_digest.len());
        assert!(Arc::ptr_eq(&definitions.share(definition(1)), &used));
    }
}
