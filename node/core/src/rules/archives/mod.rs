//! Archives: they are registered, confirm their positions, and learn of the records that they lose.
//!
//! This folder owns [`Archives`], and the entries of rows. The invariants are those of [`crate::archive`].

mod entries;
mod gaps;
mod positions;

use std::collections::BTreeMap;

use arcstr::ArcStr;

use crate::data::archive::{ALL_NAMESPACES, Archive};
use crate::data::ids::{ObjectId, RunId, ScheduleKey};
use crate::data::object::{Object, ObjectName};
use crate::data::tables::Table;
use crate::rules::State;

/// The indexes of archives. Both are empty in a cluster that never had one.
#[derive(Clone, Default)]
pub(crate) struct Archives {
    /// No list is empty.
    by_namespace: BTreeMap<ArcStr, Vec<ObjectId>>,
    /// The rows that have an entry.
    by_entry: Table<u64, RunId>,
}

impl State {
    /// The archive of a name.
    pub fn archive(&self, key: &ScheduleKey) -> Option<&Archive> {
        self.object(&ObjectName::Archive(key.clone()))?.archive()
    }

    /// The archives with their objects, in order of namespace and name, from a name on.
    pub fn archives_from<'a>(
        &'a self,
        from: &ScheduleKey,
    ) -> impl Iterator<Item = (&'a Object, &'a Archive)> + use<'a> {
        self.objects_from(&ObjectName::Archive(from.clone())).map_while(|it| Some((it, it.archive()?)))
    }

    /// Number of the rows in the namespaces of an archive.
    pub fn rows_under(&self, archive: &Archive) -> u64 {
        match archive.key.namespace.as_str() {
            ALL_NAMESPACES => self.run_count() as u64,
            namespace => self.rows_by_namespace().get(namespace),
        }
    }

    /// Reports whether any archive is registered.
    #[inline]
    pub(crate) fn has_archives(&self) -> bool {
        !self.archives.by_namespace.is_empty()
    }

    /// The archives that have the records of a namespace. `None` stands for the changes of the cluster.
    fn archives_over<'a>(
        &'a self,
        namespace: Option<&'a str>,
    ) -> impl Iterator<Item = (ObjectId, &'a Archive)> {
        let names = namespace.filter(|name| *name != ALL_NAMESPACES).into_iter().chain([ALL_NAMESPACES]);
        let ids = names.filter_map(|name| self.archives.by_namespace.get(name)).flatten();
        let archives = ids.filter_map(|id| Some((*id, self.objects.get(id)?.archive()?)));
        archives.filter(move |(_, archive)| archive.covers(namespace))
    }

    pub(crate) fn index_archive(&mut self, key: &ScheduleKey, id: ObjectId) {
        self.archives.by_namespace.entry(key.namespace.clone()).or_default().push(id);
    }

    pub(crate) fn unindex_archive(&mut self, key: &ScheduleKey, id: ObjectId) {
        let Some(ids) = self.archives.by_namespace.get_mut(&key.namespace) else { return };
        ids.retain(|other| *other != id);
        if ids.is_empty() {
            self.archives.by_namespace.remove(&key.namespace);
        }
    }
}
