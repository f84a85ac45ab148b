//! Schedules by name.
//!
//! The index has two levels, because all schedules of a namespace share its text. A look-up compares that
//! text once, and an entry holds the name alone.

use std::collections::BTreeMap;
use std::ops::Bound;

use arcstr::ArcStr;

use crate::data::ids::{ScheduleId, ScheduleKey};

/// Schedules that are not deleted, in order of their keys.
#[derive(Clone, Default)]
pub(crate) struct NameIndex {
    /// Names by namespace. No map is empty.
    namespaces: BTreeMap<ArcStr, BTreeMap<ArcStr, ScheduleId>>,
    len: usize,
}

impl NameIndex {
    pub(crate) fn get(&self, key: &ScheduleKey) -> Option<ScheduleId> {
        self.get_in(&key.namespace, &key.name)
    }

    pub(crate) fn get_in(&self, namespace: &str, name: &str) -> Option<ScheduleId> {
        self.namespaces.get(namespace)?.get(name).copied()
    }

    /// Adds a schedule. Gives the one that had the name before.
    pub(crate) fn insert(&mut self, key: &ScheduleKey, id: ScheduleId) -> Option<ScheduleId> {
        let names = self.namespaces.entry(key.namespace.clone()).or_default();
        let former = names.insert(key.name.clone(), id);
        self.len += usize::from(former.is_none());
        former
    }

    pub(crate) fn remove(&mut self, key: &ScheduleKey) -> Option<ScheduleId> {
        let names = self.namespaces.get_mut(&key.namespace)?;
        let former = names.remove(&key.name)?;
        self.len -= 1;
        if names.is_empty() {
            self.namespaces.remove(&key.namespace);
        }
        Some(former)
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Number of schedules of a namespace.
    pub(crate) fn len_in(&self, namespace: &str) -> usize {
        self.namespaces.get(namespace).map_or(0, BTreeMap::len)
    }

    /// Gives a key that shares the text of its namespace with the others.
    pub(crate) fn sharing(&self, key: ScheduleKey) -> ScheduleKey {
        match self.namespaces.get_key_value(&key.namespace) {
            Some((namespace, _)) => ScheduleKey { namespace: namespace.clone(), ..key },
            None => key,
        }
    }

    /// The items of a group, in order of name. `A` is the character after the `@` of their names.
    pub(crate) fn items(&self, group: &ScheduleKey) -> impl DoubleEndedIterator<Item = ScheduleId> + use<'_> {
        let range = ArcStr::from(format!("{}@", group.name))..ArcStr::from(format!("{}A", group.name));
        self.namespaces
            .get(&group.namespace)
            .map(|names| names.range(range))
            .into_iter()
            .flatten()
            .map(|(_, id)| *id)
    }

    /// Schedules in order, from a key on. The key itself need not exist.
    pub(crate) fn from(&self, key: &ScheduleKey) -> impl Iterator<Item = ScheduleId> + use<'_> {
        let first = self.namespaces.get(&key.namespace);
        let of_first = first.into_iter().flat_map({
            let name = key.name.clone();
            move |names| names.range(name.clone()..)
        });
        let others = (Bound::Excluded(key.namespace.clone()), Bound::Unbounded);
        of_first.chain(self.namespaces.range(others).flat_map(|(_, names)| names)).map(|(_, id)| *id)
    }
}

/// All names of a store, in any order. An index made of sorted names takes a fraction of the time of single
/// insertions, and no node of its trees is half empty.
#[derive(Default)]
pub(crate) struct NameList {
    namespaces: Vec<(ArcStr, Vec<(ArcStr, ScheduleId)>)>,
    /// Place of each namespace.
    places: BTreeMap<ArcStr, usize>,
    /// Place of the namespace that was asked for last. Neighbours often share theirs.
    last: usize,
}

impl NameList {
    /// The text and the names of a namespace.
    fn of(&mut self, namespace: &ArcStr) -> &mut (ArcStr, Vec<(ArcStr, ScheduleId)>) {
        if self.namespaces.get(self.last).is_none_or(|(last, _)| last != namespace) {
            let next = self.namespaces.len();
            self.last = *self.places.entry(namespace.clone()).or_insert(next);
            if self.last == next {
                self.namespaces.push((namespace.clone(), Vec::new()));
            }
        }
        &mut self.namespaces[self.last]
    }

    /// Gives a key that shares the text of its namespace with the others.
    pub(crate) fn sharing(&mut self, key: ScheduleKey) -> ScheduleKey {
        let (shared, _) = self.of(&key.namespace);
        if ArcStr::ptr_eq(shared, &key.namespace) {
            return key;
        }
        ScheduleKey { namespace: shared.clone(), ..key }
    }

    /// Adds a schedule. Its key comes from [`NameList::sharing`].
    pub(crate) fn push(&mut self, key: &ScheduleKey, id: ScheduleId) {
        self.of(&key.namespace).1.push((key.name.clone(), id));
    }

    /// Builds the index. Fails with a schedule whose name another one has.
    pub(crate) fn into_index(self) -> Result<NameIndex, ScheduleId> {
        let mut index = NameIndex::default();
        for (namespace, names) in self.namespaces {
            let names = sorted(names);
            if let Some([_, (.., twice)]) =
                names.array_windows().find(|[one, next]| one.0 == next.0 && one.1 == next.1)
            {
                return Err(*twice);
            }
            index.len += names.len();
            if !names.is_empty() {
                let names = names.into_iter().map(|(_, name, id)| (name, id));
                index.namespaces.insert(namespace, names.collect());
            }
        }
        Ok(index)
    }
}

/// Sorts names. Each gets a key of the eight bytes that follow their common beginning: the keys tell most
/// names apart without a look at the texts, which lie all over the memory.
fn sorted(names: Vec<(ArcStr, ScheduleId)>) -> Vec<(u64, ArcStr, ScheduleId)> {
    let Some((first, _)) = names.first().cloned() else { return Vec::new() };
    let alike =
        |name: &ArcStr| first.bytes().zip(name.bytes()).take_while(|(one, other)| one == other).count();
    let common = names.iter().map(|(name, _)| alike(name)).min().unwrap_or_default();
    let following = |name: &ArcStr| {
        let rest = name.as_bytes()[common..].iter().copied().chain(std::iter::repeat(0));
        rest.take(8).fold(0, |bytes, byte| bytes << 8 | u64::from(byte))
    };
    let mut names: Vec<_> = names.into_iter().map(|(name, id)| (following(&name), name, id)).collect();
    names.sort_unstable();
    names
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    fn key() -> impl Strategy<Value = ScheduleKey> {
        // Some names differ only behind the eight bytes that are compared first.
        ("[ab]{0,2}", "[ab]{0,2}|a{9}[ab\0]{0,2}")
            .prop_map(|(namespace, name)| ScheduleKey::new(&*namespace, &*name))
    }

    proptest! {
        /// Any sequence of changes has the same effect as on a map by whole keys.
        #[test]
        fn it_is_a_map(steps in prop::collection::vec((any::<bool>(), key(), 0..9u64), 0..100), from in key()) {
            let (mut names, mut map) = (NameIndex::default(), BTreeMap::new());
            for (insert, key, id) in steps {
                let id = ScheduleId(id);
                if insert {
                    prop_assert_eq!(names.insert(&key, id), map.insert(key.clone(), id));
                } else {
                    prop_assert_eq!(names.remove(&key), map.remove(&key));
                }
                prop_assert_eq!(names.get(&key), map.get(&key).copied());
                prop_assert_eq!(names.len(), map.len());
                let within = map.keys().filter(|other| other.namespace == key.namespace).count();
                prop_assert_eq!(names.len_in(&key.namespace), within);
                prop_assert!(names.namespaces.values().all(|names| !names.is_empty()));
                prop_assert_eq!(names.sharing(key.clone()), key);
            }
            let of_map = map.range(from.clone()..).map(|(_, id)| *id);
            prop_assert!(names.from(&from).eq(of_map));
        }

        /// A list gives the index that single insertions give. Of two schedules with one name, it names the
        /// later one.
        #[test]
        fn a_list_becomes_the_same_index(keys in prop::collection::vec(key(), 0..20), of_deleted in key()) {
            let (mut names, mut list, mut twice) = (NameIndex::default(), NameList::default(), false);
            list.sharing(of_deleted);
            for (number, key) in (1..).zip(&keys) {
                prop_assert_eq!(&list.sharing(key.clone()), key);
                list.push(key, ScheduleId(number));
                twice |= names.insert(key, ScheduleId(number)).is_some();
            }
            match list.into_index() {
                Ok(index) => {
                    prop_assert!(!twice && index.len == names.len);
                    prop_assert_eq!(index.namespaces, names.namespaces);
                }
                Err(ScheduleId(id)) => {
                    let at = usize::try_from(id).expect("it is below 21") - 1;
                    prop_assert!(keys[..at].contains(&keys[at]));
                }
            }
        }
    }
}
