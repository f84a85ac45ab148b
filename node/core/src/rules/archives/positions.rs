//! Archives are registered, and move on.

use arcstr::ArcStr;

use crate::data::archive::{
    ARCHIVED_NAMESPACES_MAX, ARCHIVES_IN_ALL_MAX, ARCHIVES_MAX, Archive, Position, SEQUENCE_MAX,
};
use crate::data::command::{Outcome, Rejection};
use crate::data::coverage::Window;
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
        creator: ArcStr,
    ) -> Result<Outcome, Rejection> {
        self.state.may_register_archive(&key, &folder, by_administrator, &creator)?;
        let name = ObjectName::Archive(key.clone());
        if let Some(object) = self.state.object(&name) {
            return Ok(Outcome::Object(Box::new(object.clone())));
        }
        // The rows of the past are read by their handles, and all entries must follow those.
        let totals = self.state.totals_mut();
        totals.next_entry = totals.next_entry.max(totals.next_run);
        let mut archive = Archive::new(key.clone(), folder, by_administrator, totals.next_entry);
        if !self.state.trusts_counts_of_folders() {
            archive.creator = creator;
        }
        let object = self.store_object(name, ObjectKind::Archive(Box::new(archive)));
        self.state.index_archive(&key, object.id);
        Ok(Outcome::Object(Box::new(object)))
    }

    /// Upholds ARCHIVE-3.
    pub(crate) fn read_archive(
        &mut self,
        key: &ScheduleKey,
        folder: &str,
        position: Position,
    ) -> Result<Outcome, Rejection> {
        if self.state.trusts_counts_of_folders() {
            return Err(Rejection::Malformed {
                why: "reads of archives are not recorded below feature level 10",
            });
        }
        let is_of_lost_history = self.state.archive_at(key, folder, position)?.is_unread(position);
        let object = self.state.object(&ObjectName::Archive(key.clone())).expect("it was just found");
        // The copy is no older than the last export that it knows of.
        let lost = Window::new(object.updated_at.min(self.now), self.now);
        let (id, end) = (object.id, self.state.end_of_archives());
        let archive = self.state.archive_mut(id);
        if is_of_lost_history {
            let reach = archive.reach();
            archive.runs.join(position.runs, reach.runs, lost);
            archive.changes.join(position.changes, reach.changes, lost);
            let start = archive.set_back.map_or(lost.start, |former| former.start.min(lost.start));
            archive.set_back = Some(Window::new(start, lost.end));
        }
        archive.read_until = Some(end);
        Ok(Outcome::Object(Box::new(self.state.objects[&id].clone())))
    }

    /// Notes that the folder of an archive has all records before a position.
    pub(crate) fn confirm_archive(
        &mut self,
        key: &ScheduleKey,
        folder: &str,
        position: Position,
    ) -> Result<Outcome, Rejection> {
        let archive = self.state.archive_at(key, folder, position)?;
        // The cluster may go back between a page and its confirmation. The log has no page of feature level 9.
        let is_unknown = archive.read_until.is_some() || position.exceeds(self.state.end_of_archives());
        if is_unknown && archive.is_unread(position) {
            return self.read_archive(key, folder, position);
        }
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
    /// Checks a registration. Each creator has a limit of its own, and others cannot use up that of an administrator.
    pub fn may_register_archive(
        &self,
        key: &ScheduleKey,
        folder: &str,
        by_administrator: bool,
        creator: &str,
    ) -> Result<(), Rejection> {
        if self.archive(key).is_some() {
            return self.archive_at(key, folder, Position::default()).map(drop);
        }
        let all = &self.archives.by_namespace;
        let ids = all.get(&key.namespace);
        let beside = ids.into_iter().flatten().filter_map(|id| self.objects.get(id)?.archive());
        let is_full =
            ids.map_or(all.len() >= ARCHIVED_NAMESPACES_MAX, |ids| ids.len() >= ARCHIVES_IN_ALL_MAX);
        let has_own_room = by_administrator && !creator.is_empty();
        if beside.filter(|it| it.creator == creator).count() >= ARCHIVES_MAX || (is_full && !has_own_room) {
            return Err(Rejection::TooManyArchives { namespace: key.namespace.clone() });
        }
        Ok(())
    }

    /// The archive of a folder, if the folder can go on from a position.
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
        if self.trusts_counts_of_folders() {
            if position.exceeds(self.end_of_archives()) {
                return refusal("has fewer records than its folder, so the cluster has gone back in time");
            }
        } else if position.runs.max(position.changes) >= SEQUENCE_MAX {
            return refusal("cannot have as many records as its folder claims");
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
