//! The objects of a mirror, and the changes that each reader has not taken yet. No input or output happens here.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use tokio::sync::Notify;

use crate::metadata::Object;

/// Most deleted objects that are kept for later readers. A drain of many machines evicts fewer pods of Jobs.
const DELETED_MAX: usize = 1000;

/// The latest state of an object that has changed.
#[derive(Debug)]
pub struct Change<T> {
    pub object: Arc<T>,
    /// True if the object is gone. `object` is then the last state that the mirror has seen.
    pub is_deleted: bool,
}

/// One reader's queue of changes. It holds one change for each object, so a slow reader skips states.
pub struct Changes<T>(Arc<Reader<T>>);

struct Reader<T> {
    wants: Box<dyn Fn(&T) -> bool + Send + Sync>,
    /// The changes by name and uid.
    pending: Mutex<BTreeMap<(String, String), Change<T>>>,
    arrived: Notify,
}

pub(super) struct Store<T> {
    objects: BTreeMap<String, Arc<T>>,
    objects_max: usize,
    deleted: VecDeque<Arc<T>>,
    readers: Vec<Weak<Reader<T>>>,
    /// True if an object was left out since the last list began.
    pub(super) is_partial: bool,
}

impl<T> Changes<T> {
    /// Waits until there are changes, and takes them. Dropping the future loses none.
    pub async fn next(&self) -> Vec<Change<T>> {
        loop {
            let changes = self.take();
            if !changes.is_empty() {
                return changes;
            }
            self.0.arrived.notified().await;
        }
    }

    /// Takes the changes that have arrived. Deletions come first, because another object may have the name now.
    pub fn take(&self) -> Vec<Change<T>> {
        let mut changes = Vec::from_iter(std::mem::take(&mut *lock(&self.0.pending)).into_values());
        changes.sort_by_key(|change| !change.is_deleted);
        changes
    }
}

impl<T: Object> Reader<T> {
    fn offer(&self, object: &Arc<T>, is_deleted: bool, pending_max: usize) {
        if !(self.wants)(object) {
            return;
        }
        let key = (object.metadata().name.clone(), object.metadata().uid.clone());
        let mut pending = lock(&self.pending);
        if pending.len() < pending_max || pending.contains_key(&key) {
            pending.insert(key, Change { object: Arc::clone(object), is_deleted });
        }
        self.arrived.notify_one();
    }
}

impl<T: Object> Store<T> {
    pub(super) fn new(objects_max: usize) -> Self {
        Self {
            objects: BTreeMap::new(),
            objects_max,
            deleted: VecDeque::new(),
            readers: Vec::new(),
            is_partial: false,
        }
    }

    pub(super) fn objects(&self) -> &BTreeMap<String, Arc<T>> {
        &self.objects
    }

    pub(super) fn changes(&mut self, wants: Box<dyn Fn(&T) -> bool + Send + Sync>) -> Changes<T> {
        let reader = Arc::new(Reader { wants, pending: Mutex::default(), arrived: Notify::new() });
        self.deleted.iter().for_each(|object| reader.offer(object, true, usize::MAX));
        self.objects.values().for_each(|object| reader.offer(object, false, usize::MAX));
        self.readers.retain(|reader| reader.strong_count() > 0);
        self.readers.push(Arc::downgrade(&reader));
        Changes(reader)
    }

    /// Adds an object, or a newer state of one.
    pub(super) fn put(&mut self, object: T) {
        let name = object.metadata().name.clone();
        if let Some(former) = self.objects.get(&name) {
            let (old, new) = (former.metadata(), object.metadata());
            if old.uid != new.uid {
                self.forget(&name);
            } else if old.resource_version == new.resource_version {
                return;
            }
        }
        let Some(object) = self.slim(object) else { return self.forget(&name) };
        self.tell(&object, false);
        if self.objects.contains_key(&name) || self.make_room(&object) {
            self.objects.insert(name, object);
        }
    }

    /// Removes an object whose last state is known.
    pub(super) fn delete(&mut self, object: T) {
        let name = object.metadata().name.clone();
        let Some(object) = self.slim(object) else { return self.forget(&name) };
        self.objects.remove(&name);
        self.bury(object);
    }

    /// Removes the objects that a complete list lacks.
    pub(super) fn retain(&mut self, listed: &BTreeSet<String>) {
        let gone = Vec::from_iter(self.objects.keys().filter(|name| !listed.contains(*name)).cloned());
        gone.iter().for_each(|name| self.forget(name));
    }

    fn slim(&self, object: T) -> Option<Arc<T>> {
        let mut object = object.slim()?;
        let former = self.objects.get(&object.metadata().name);
        if let Some(former) = former.filter(|former| former.metadata().uid == object.metadata().uid) {
            object.remember(former);
        }
        Some(Arc::new(object))
    }

    /// Returns true if there is room for a new object. Finished objects give way to others.
    fn make_room(&mut self, object: &T) -> bool {
        if self.objects.len() < self.objects_max {
            return true;
        }
        self.is_partial = true;
        if object.is_finished() {
            return false;
        }
        let finished = self.objects.iter().find(|(_, kept)| kept.is_finished()).map(|(name, _)| name.clone());
        finished.is_some_and(|name| self.objects.remove(&name).is_some())
    }

    fn forget(&mut self, name: &str) {
        if let Some(object) = self.objects.remove(name) {
            self.bury(object);
        }
    }

    fn bury(&mut self, object: Arc<T>) {
        self.tell(&object, true);
        if object.outlives_deletion() {
            if self.deleted.len() == DELETED_MAX {
                self.deleted.pop_front();
            }
            self.deleted.push_back(object);
        }
    }

    fn tell(&self, object: &Arc<T>, is_deleted: bool) {
        // A list can replace every object: that is one deletion and one addition for each.
        let pending_max = 2 * self.objects_max + DELETED_MAX;
        for reader in self.readers.iter().filter_map(Weak::upgrade) {
            reader.offer(object, is_deleted, pending_max);
        }
    }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // The maps are valid after every operation, so a panic elsewhere does not spoil them.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::objects::Pod;

    /// A pod of a Job. The first letter of its uid is its name.
    fn pod(uid: &str, version: u32, phase: &str) -> Pod {
        let owner = json!({"kind": "Job", "uid": "job", "controller": true});
        let metadata = json!({"name": uid[..1], "uid": uid, "resourceVersion": version.to_string(), "ownerReferences": [owner]});
        serde_json::from_value(json!({"metadata": metadata, "status": {"phase": phase}})).unwrap()
    }

    fn taken(changes: &Changes<Pod>) -> Vec<String> {
        let words = |Change { object, is_deleted }: Change<Pod>| {
            format!("{}{} {}", if is_deleted { "-" } else { "" }, object.metadata.uid, object.status.phase)
        };
        changes.take().into_iter().map(words).collect()
    }

    #[test]
    fn a_reader_gets_the_latest_state_of_each_object_that_it_wants() {
        let mut store = Store::new(10);
        store.put(pod("a1", 1, "Pending"));
        let changes = store.changes(Box::new(|pod: &Pod| pod.metadata.name != "c"));
        assert_eq!(taken(&changes), ["a1 Pending"]);
        for object in
            [pod("a1", 1, "Pending"), pod("b1", 2, "Pending"), pod("b1", 3, "Running"), pod("c1", 4, "")]
        {
            store.put(object);
        }
        assert_eq!(taken(&changes), ["b1 Running"]);
        store.delete(pod("b1", 5, "Failed"));
        store.put(pod("b0", 6, "Pending"));
        assert_eq!(taken(&changes), ["-b1 Failed", "b0 Pending"]);
    }

    #[test]
    fn a_list_deletes_the_objects_that_it_lacks_or_replaces() {
        let mut store = Store::new(10);
        store.put(pod("a1", 1, "Running"));
        store.put(pod("b1", 2, "Running"));
        let changes = store.changes(Box::new(|_| true));
        store.put(pod("a2", 3, "Pending"));
        store.retain(&BTreeSet::from(["a".to_owned()]));
        assert_eq!(taken(&changes), ["-a1 Running", "-b1 Running", "a2 Pending"]);
    }

    #[test]
    fn a_later_reader_learns_of_a_pod_that_was_deleted_at_work() {
        let mut store = Store::new(10);
        for (uid, phase) in [("a1", "Running"), ("b1", "Succeeded")] {
            let mut deleted = pod(uid, 1, phase);
            deleted.metadata.deletion_timestamp = Some("2026-01-01T00:00:00Z".to_owned());
            store.put(deleted);
            store.delete(pod(uid, 2, "Succeeded"));
        }
        assert_eq!(taken(&store.changes(Box::new(|_| true))), ["-a1 Succeeded"]);
    }

    #[test]
    fn a_full_mirror_drops_finished_objects_and_says_so() {
        let mut store = Store::new(2);
        store.put(pod("a1", 1, "Running"));
        store.put(pod("b1", 2, "Succeeded"));
        store.put(Pod::default());
        assert!(!store.is_partial, "a pod without a Job takes no room");
        for object in [pod("c1", 3, "Failed"), pod("d1", 4, "Running"), pod("e1", 5, "Running")] {
            store.put(object);
        }
        assert_eq!(Vec::from_iter(store.objects().keys()), ["a", "d"]);
        assert!(store.is_partial);
    }
}
