//! `ArchiveService`: registers archives, and reads their records.
//!
//! - Upholds ARCHIVE-1: a page ends behind the last sequence that it has looked at, whether the archive has it or not.
//! - Upholds ARCHIVE-3: a page is sent only after the log has its end.

use std::collections::BTreeSet;

use belfry_core::account::Right;
use belfry_core::archive::pages::{self as records, Item, Sequences};
use belfry_core::archive::{ALL_NAMESPACES, Archive, Gap, Position};
use belfry_core::change::Change;
use belfry_core::object::{Object, ObjectName};
use belfry_core::run::Reason;
use belfry_core::{Action, Outcome, ScheduleKey, State, UnixMillis};
use belfry_diagnosis::now::LateArchive;
use belfry_proto::v1 as pb;
use belfry_proto::v1::archive_service_server::ArchiveService;
use belfry_schedule::Violations;
use pb::archive_record::Kind;
use prost::Message as _;

use super::delegate::delegate;
use super::encode::{self, Output, RunView, timestamp};
use super::pages::{self, PAGE_BYTES_MAX, Place};
use super::propose::request_key;
use super::{Api, Freshness, audit};
use crate::access::{Caller, Permit};
use crate::errors::ApiError;
use crate::names;

/// Sequences of each track that one page looks at. Log entries wait meanwhile, for a few milliseconds.
const READ_PER_PAGE_MAX: usize = 1000;

/// Bytes of a page that are sent whatever the configuration says. One large record must not stop an export for good, and that
/// of a repair of 10 000 items may have 7 MiB.
pub(super) const PAGE_SENT_MAX: usize = 16 << 20;

/// The length of the id of a folder. A short one could be guessed.
const FOLDER_ID_BYTES: std::ops::RangeInclusive<usize> = 16..=64;

impl ArchiveService for Api {
    delegate! {
        call register_archive(RegisterArchiveRequest) -> pb::Archive = register;
        call read_archive(ReadArchiveRequest) -> pb::ArchivePage = read_records;
        call confirm_archive(ConfirmArchiveRequest) -> pb::Archive = confirm;
        read list_archives(ListArchivesRequest) -> pb::ListArchivesResponse = read_archives;
        call delete_archive(DeleteArchiveRequest) -> () = forget_archive;
    }
}

impl Api {
    async fn register(
        &self,
        caller: &Caller,
        mut given: pb::RegisterArchiveRequest,
    ) -> Result<pb::Archive, ApiError> {
        let mut found = Violations::default();
        let request = request_key(&mut given, caller, &mut found);
        check_folder(&given.folder_id, &mut found);
        let (key, permit) = self.enter_archive(caller, &given.name, found).await?;
        let now = self.0.clock.now();
        let by_administrator = caller.administers().is_ok();
        let creator = caller.name();
        if given.validate_only {
            self.0.replica.read(|state| {
                state.may_register_archive(&key, &given.folder_id, by_administrator, &creator)
            })?;
            return Ok(pb::Archive {
                name: given.name,
                export_time: Some(timestamp(now)),
                ..Default::default()
            });
        }
        let action =
            Action::RegisterArchive { key, folder: given.folder_id.into(), by_administrator, creator };
        self.archive_of(self.propose(&permit, now, request, action).await?)
    }

    async fn read_records(
        &self,
        caller: &Caller,
        given: pb::ReadArchiveRequest,
    ) -> Result<pb::ArchivePage, ApiError> {
        let mut found = Violations::default();
        check_folder(&given.folder_id, &mut found);
        let (key, permit) = self.enter_archive(caller, &given.name, found).await?;
        let from = Position { runs: given.next_run, changes: given.next_change };
        let record_read = async |until: Position| {
            let is_unread = self.0.replica.read(|state| {
                let archive = records::opened(state, &key, &given.folder_id, from);
                archive.map(|archive| archive.is_unread(until))
            })?;
            if is_unread {
                let action = Action::ReadArchive {
                    key: key.clone(),
                    folder: given.folder_id.as_str().into(),
                    position: from,
                };
                self.propose(&permit, self.0.clock.now(), None, action).await?;
            }
            Ok::<_, ApiError>(())
        };
        // A folder of a lost history gets its seam before the page is read.
        record_read(from).await?;
        let reader = Reader { now: self.0.clock.now() };
        let page = self.0.replica.read(|state| {
            records::opened(state, &key, &given.folder_id, from)
                .map(|archive| reader.page(state, archive, from))
        })?;
        record_read(Position { runs: page.next_run, changes: page.next_change }).await?;
        Ok(page)
    }

    async fn confirm(
        &self,
        caller: &Caller,
        mut given: pb::ConfirmArchiveRequest,
    ) -> Result<pb::Archive, ApiError> {
        let mut found = Violations::default();
        // A confirmation can be repeated as it is, and an answer for each page would only take room.
        request_key(&mut given, caller, &mut found);
        check_folder(&given.folder_id, &mut found);
        let (key, permit) = self.enter_archive(caller, &given.name, found).await?;
        let position = Position { runs: given.next_run, changes: given.next_change };
        // A call that would be rejected stays out of the log.
        let stored = self.0.replica.read(|state| {
            state.archive_at(&key, &given.folder_id, position)?;
            state.deletable(&ObjectName::Archive(key.clone()), None).cloned()
        })?;
        if given.validate_only {
            return self.archive_of(Outcome::Object(Box::new(stored)));
        }
        let action = Action::ConfirmArchive { key, folder: given.folder_id.into(), position };
        self.archive_of(self.propose(&permit, self.0.clock.now(), None, action).await?)
    }

    async fn read_archives(
        &self,
        caller: &Caller,
        request: pb::ListArchivesRequest,
        freshness: Freshness,
    ) -> Result<pb::ListArchivesResponse, ApiError> {
        let mut found = Violations::default();
        let namespace = found.take("parent", names::parse_namespaces(&request.parent, self.name_max()));
        let size = pages::size(request.page_size, self.0.limits.page_size_max, &mut found);
        let list = format!("ListArchives {}", request.parent);
        let place = pages::place(&list, &request.page_token, &mut found);
        let namespace = found.or(namespace)?;
        let from = match place {
            Some(Place::Schedule(key)) if namespace.is_none_or(|name| key.namespace == name) => key,
            Some(_of_another_list) => return Err(pages::foreign().into()),
            None => ScheduleKey::new(namespace.unwrap_or_default(), ""),
        };
        self.barrier(&caller.may_on(Right::View, namespace)?, freshness).await?;
        Ok(self.0.replica.read(|state| {
            let mut inside = state
                .archives_from(&from)
                .take_while(|(_, it)| namespace.is_none_or(|name| it.key.namespace == name));
            let archives = inside
                .by_ref()
                .take(size)
                .map(|(object, it)| self.encode_archive(state, object, it))
                .collect();
            let next = inside.next().map(|(_, next)| pages::token(&list, &Place::Schedule(next.key.clone())));
            pb::ListArchivesResponse { archives, next_page_token: next.unwrap_or_default() }
        }))
    }

    async fn forget_archive(
        &self,
        caller: &Caller,
        mut given: pb::DeleteArchiveRequest,
    ) -> Result<(), ApiError> {
        let mut found = Violations::default();
        let request = request_key(&mut given, caller, &mut found);
        let (key, mut permit) = self.enter_archive(caller, &given.name, found).await?;
        let is_own = |archive: &Archive| !archive.creator.is_empty() && archive.creator == caller.name();
        let is_own = self.0.replica.read(|state| state.archive(&key).map(is_own));
        // A repeated request finds the archive gone, and gets its first answer.
        if !is_own.unwrap_or_else(|| self.has_answered(request.as_ref())) {
            permit = caller.may_on(Right::Edit, namespace_of(&key))?;
        }
        let name = ObjectName::Archive(key);
        if given.validate_only {
            return Ok(self.0.replica.read(|state| state.deletable(&name, None).map(drop))?);
        }
        let action = Action::DeleteObject { name, expected: None };
        self.propose(&permit, self.0.clock.now(), request, action).await.map(drop)
    }

    /// Reads the name of an archive, checks that the caller may view its namespaces, and waits for a fresh state.
    async fn enter_archive(
        &self,
        caller: &Caller,
        name: &str,
        mut found: Violations,
    ) -> Result<(ScheduleKey, Permit), ApiError> {
        let key = found.take("name", names::parse_archive(name, self.name_max()));
        let key = found.or(key)?;
        let permit = caller.may_on(Right::View, namespace_of(&key))?;
        self.barrier(&permit, Freshness::Linearizable).await?;
        // A reader that skipped the changes of the cluster would lose them without a gap.
        if self.0.replica.read(|state| state.archive(&key).is_some_and(|archive| archive.has_cluster)) {
            caller.administers()?;
        }
        Ok((key, permit))
    }

    fn archive_of(&self, outcome: Outcome) -> Result<pb::Archive, ApiError> {
        let Outcome::Object(object) = outcome else { return Err(ApiError::WrongOutcome) };
        let archive = object.archive().ok_or(ApiError::WrongOutcome)?;
        Ok(self.0.replica.read(|state| self.encode_archive(state, &object, archive)))
    }

    fn encode_archive(&self, state: &State, object: &Object, archive: &Archive) -> pb::Archive {
        let rows_max = self.0.inquiry.retention.rows_within_memory(state);
        let late = LateArchive::of(state, (object, archive), rows_max, self.0.clock.now());
        pb::Archive {
            name: names::archive_name(&archive.key),
            export_time: Some(timestamp(object.updated_at)),
            has_cluster_changes: archive.has_cluster,
            loss_time: archive.lost_at.map(timestamp),
            trouble: late.map(|late| late.text()).unwrap_or_default(),
        }
    }
}

/// The namespace of an archive. `None` stands for all.
fn namespace_of(key: &ScheduleKey) -> Option<&str> {
    (key.namespace != ALL_NAMESPACES).then_some(key.namespace.as_str())
}

fn check_folder(id: &str, found: &mut Violations) {
    if !FOLDER_ID_BYTES.contains(&id.len()) {
        found.add("folder_id", "must be a random text of 16 to 64 bytes");
    }
}

/// The reader of an archive's pages.
#[derive(Clone, Copy, Debug)]
pub struct Reader {
    /// The present time.
    pub now: UnixMillis,
}

impl Reader {
    /// Reads the page at a position.
    pub fn page(self, state: &State, archive: &Archive, from: Position) -> pb::ArchivePage {
        let mut parts = Vec::new();
        let runs = self.read(state, archive, "runs", records::runs(state, archive, from.runs), &mut parts);
        let changes =
            self.read(state, archive, "audit", records::changes(state, archive, from.changes), &mut parts);
        let end = records::end(state, archive);
        pb::ArchivePage {
            parts,
            next_run: runs.unwrap_or(end.runs),
            next_change: changes.unwrap_or(end.changes),
            caught_up: runs.is_none() && changes.is_none(),
            today: day_of(self.now),
        }
    }

    /// Adds some records of a track. Gives the first sequence that it has not looked at, unless it has seen all.
    fn read<'a>(
        self,
        state: &State,
        archive: &Archive,
        track: &str,
        sequences: impl Sequences<'a>,
        parts: &mut Vec<pb::archive_page::Part>,
    ) -> Option<u64> {
        let (mut bytes, mut last_day) = (0, None);
        for (read, (sequence, item)) in sequences.enumerate() {
            if read == READ_PER_PAGE_MAX || bytes > PAGE_BYTES_MAX / 2 {
                return Some(sequence);
            }
            let Some(item) = item else { continue };
            let Some(record) = self.record(state, sequence, item) else { continue };
            bytes += record.encoded_len();
            let filed_at = item.filed_at(archive).min(self.now);
            if last_day.replace(filed_at.0.div_euclid(DAY_MS)) != Some(filed_at.0.div_euclid(DAY_MS)) {
                parts.push(pb::archive_page::Part {
                    track: track.into(),
                    day: day_of(filed_at),
                    records: Vec::new(),
                });
            }
            parts.last_mut().expect("its day has a part").records.push(record);
        }
        None
    }

    fn record(self, state: &State, sequence: u64, item: Item<'_>) -> Option<pb::ArchiveRecord> {
        let mut record =
            pb::ArchiveRecord { sequence, time: Some(timestamp(item.time())), ..Default::default() };
        match item {
            Item::Run(run) => {
                let view = RunView::of(state, run)?;
                record.set_kind(Kind::Run);
                record.provisional = run.state.is_unknown()
                    || matches!(run.reason(), Some(Reason::Restored | Reason::LeaseLost));
                record.schedules = with_declared([state.schedule(run.schedule)?.key.clone()]);
                // A later repeat has a record of its own, and changes none.
                record.run =
                    Some(pb::Run { repeated_by: String::new(), ..encode::run(view, Output::LeftOut) });
            }
            Item::Change(change) => {
                record.set_kind(Kind::Change);
                record.schedules = with_declared(schedules_of(change));
                record.change = Some(audit::encode(state, sequence, change, true, usize::MAX));
            }
            Item::Gap(gap) => {
                record.set_kind(Kind::Gap);
                record.gap = Some(encode_gap(gap));
            }
        }
        Some(record)
    }
}

const DAY_MS: i64 = 86_400_000;

fn day_of(at: UnixMillis) -> String {
    belfry_timing::format_time(at.0).chars().take("2027-03-25".len()).collect()
}

/// The schedules that a change names: by its resource, by its work, or as a former name.
fn schedules_of(change: &Change) -> Vec<ScheduleKey> {
    let Some(namespace) = change.namespace() else { return Vec::new() };
    let own = names::schedule_in(&change.note.resource);
    let of_work = change.work().iter().map(|work| work.name.as_str());
    let release = change.details.as_ref().and_then(|details| details.release.as_ref());
    let former = release.iter().flat_map(|release| &release.renamed).map(|(former, _)| former.as_str());
    let all: Vec<_> = own.into_iter().chain(of_work).chain(former).collect();
    all.into_iter().map(|name| ScheduleKey::new(namespace, name)).collect()
}

/// The resource names of some schedules and items, and of the schedules of those items.
fn with_declared(keys: impl IntoIterator<Item = ScheduleKey>) -> Vec<String> {
    let all: BTreeSet<_> = keys.into_iter().flat_map(|key| [key.declared(), key]).collect();
    all.iter().map(names::schedule_name).collect()
}

fn encode_gap(gap: Gap) -> pb::archive_record::Gap {
    use pb::archive_record::gap::Cause;
    pb::archive_record::Gap {
        cause: if gap.count.is_some() { Cause::Dropped } else { Cause::Restored }.into(),
        start_time: Some(timestamp(gap.from)),
        end_time: Some(timestamp(gap.until)),
        count: gap.count,
    }
}
