//! Archives are registered, and move on.

use arcstr::ArcStr;

use crate::data::archive::{ARCHIVED_NAMESPACES_MAX, ARCHIVES_MAX, Archive, Position};
use crate::data::command::{Outcome, Rejection};
use crate::data::ids::{ObjectId, ScheduleKey};
use crate::data::object::{ObjectKind, ObjectName};
use crate::data::stored::BlockId;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Registers an archive, unless this folder has done so.
    pub(crate) fn register_archive(
        &mut self,
        key: ScheduleKey,
        folder: ArcStr,
        by_administrator: bool,
    ) -> Result<Outcome, Rejection> {
        self.state.may_register_archive(&key, &folder)?;
        let name = ObjectName::Archive(key.clone());
        if let Some(object) = self.state.object(&name) {
            return Ok(Outcome::Object(Box::new(object.clone())));
        }
        // The rows of the past are read by their handles, and all entries must follow those.
        let totals = self.state.totals_mut();
        totals.next_entry = totals.next_entry.max(totals.next_run);
        let archive = Archive::new(key.clone(), folder, by_administrator, totals.next_entry);
        let object = self.store_object(name, ObjectKind::Archive(Box::new(archive)));
        self.state.index_archive(&key, object.id);
        Ok(Outcome::Object(Box::new(object)))
    }

    /// Notes that the folder of an archive has all records before a position.
    pub(crate) fn confirm_archive(
        &mut self,
        key: &ScheduleKey,
        folder: &str,
        position: Position,
    ) -> Result<Outcome, Rejection> {
        self.state.archive_at(key, folder, position)?;
        let id = self.state.object(&ObjectName::Archive(key.clone())).expect("it was just found").id;
        let archive = self.state.archive_mut(id);
        archive.runs.confirm(position.runs);
        archive.changes.confirm(position.changes);
        let object = self.state.objects.get_mut(&id).expect("it was just found");
        object.updated_at = self.now;
        Ok(Outcome::Object(Box::new(object.clone())))
    }
}

impl State {
    /// Checks a registration.
    pub fn may_register_archive(&self, key: &ScheduleKey, folder: &str) -> Result<(), Rejection> {
        if self.archive(key).is_some() {
            return self.archive_at(key, folder, Position::default()).map(drop);
        }
        let all = &self.archives.by_namespace;
        if all
            .get(&key.namespace)
            .map_or(all.len() >= ARCHIVED_NAMESPACES_MAX, |ids| ids.len() >= ARCHIVES_MAX)
        {
            return Err(Rejection::TooManyArchives { namespace: key.namespace.clone() });
        }
        Ok(())
    }

    /// The archive of a folder, if this cluster can have brought the folder to a position.
    pub fn archive_at(
        &self,
        key: &ScheduleKey,
        folder: &str,
        position: Position,
    ) -> Result<&Archive, Rejection> {
        let missing = || Rejection::ObjectNotFound { name: ObjectName::Archive(key.clone()) };
        let archive = self.archive(key).ok_or_else(missing)?;
        let refusal = |why| Err(Rejection::WrongFolder { key: key.clone(), why });
        if archive.folder != folder {
            return refusal("is exported to another folder");
        }
        let end = self.end_of_archives();
        if position.runs > end.runs || position.changes > end.changes {
            return refusal("has fewer records than its folder, so the cluster has gone back in time");
        }
        Ok(archive)
    }

    /// The position behind the newest records.
    pub fn end_of_archives(&self) -> Position {
        Position { runs: self.totals.next_entry, changes: self.totals.next_change }
    }

    pub(super) fn archive_mut(&mut self, id: ObjectId) -> &mut Archive {
        self.touch(BlockId::of_object(id));
        match self.objects.get_mut(&id).map(|object| &mut object.kind) {
            Some(ObjectKind::Archive(archive)) => archive,
            _other => unreachable!("the index has only archives that exist"),
        }
    }
}
