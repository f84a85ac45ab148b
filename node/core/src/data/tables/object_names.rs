//! Objects by name.

use std::collections::BTreeMap;
use std::ops::Deref;

use arcstr::ArcStr;

use crate::data::ids::ObjectId;
use crate::data::object::ObjectName;

/// The handles of objects by their names.
///
/// Each run asks for its pool and its namespace several times. They have maps of their own, so that this needs
/// neither an allocated name nor a search among accounts and tokens.
#[derive(Clone, Default)]
pub(crate) struct ObjectNames {
    all: BTreeMap<ObjectName, ObjectId>,
    pools: BTreeMap<ArcStr, ObjectId>,
    namespaces: BTreeMap<ArcStr, ObjectId>,
}

impl ObjectNames {
    /// Adds a name. Gives the handle that it had before.
    pub(crate) fn insert(&mut self, name: ObjectName, id: ObjectId) -> Option<ObjectId> {
        match &name {
            ObjectName::Pool(name) => _ = self.pools.insert(name.clone(), id),
            ObjectName::Namespace(name) => _ = self.namespaces.insert(name.clone(), id),
            _limits_no_runs => {}
        }
        self.all.insert(name, id)
    }

    pub(crate) fn remove(&mut self, name: &ObjectName) -> Option<ObjectId> {
        match name {
            ObjectName::Pool(name) => _ = self.pools.remove(name),
            ObjectName::Namespace(name) => _ = self.namespaces.remove(name),
            _limits_no_runs => {}
        }
        self.all.remove(name)
    }

    pub(crate) fn pool(&self, name: &str) -> Option<&ObjectId> {
        self.pools.get(name)
    }

    pub(crate) fn namespace(&self, name: &str) -> Option<&ObjectId> {
        self.namespaces.get(name)
    }
}

impl Deref for ObjectNames {
    type Target = BTreeMap<ObjectName, ObjectId>;

    fn deref(&self) -> &Self::Target {
        &self.all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pool_and_a_namespace_of_one_name_come_and_go_apart() {
        let (pool, namespace) = (ObjectName::Pool("a".into()), ObjectName::Namespace("a".into()));
        let mut names = ObjectNames::default();
        names.insert(pool.clone(), ObjectId(1));
        names.insert(namespace.clone(), ObjectId(2));
        assert_eq!(names.pool("a"), Some(&ObjectId(1)));
        names.remove(&pool);
        assert_eq!((names.pool("a"), names.namespace("a")), (None, Some(&ObjectId(2))));
        names.remove(&namespace);
        assert_eq!((names.namespace("a"), names.len()), (None, 0));
    }
}
