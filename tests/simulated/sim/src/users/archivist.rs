//! A user who exports an archive all the time, and often fails to confirm a page.
//!
//! - Checks ARCHIVE-1: sequences rise, and no record comes twice.
//! - Checks ARCHIVE-2: each run that was listed as ended is in the archive once the export has caught up. No limit of the
//!   nodes is reached here, so only a restore makes a gap.
//! - Checks ARCHIVE-3: that also holds for the runs after a set-back, whether the cluster has noticed it or not.

use std::collections::{BTreeMap, BTreeSet};

use belfry_sdk::{Client, ClientError, pb};

use crate::chance::Chance;
use crate::record::{Phase, Record};

/// The files of one archive.
#[derive(Default)]
struct Folder {
    /// Part of the name, so that a lost archive is followed by a new one.
    number: u32,
    is_registered: bool,
    position: (u64, u64),
    /// The first sequence of each track that has no record yet.
    next: BTreeMap<String, u64>,
    /// The newest record of each run.
    runs: BTreeMap<(String, String), pb::Run>,
    /// The runs that have been listed as ended since the export last caught up.
    listed: BTreeSet<(String, String)>,
    /// True if some of those were asked for before a restore or a set-back.
    may_list_lost_runs: bool,
}

const FOLDER_ID: &str = "the folder of the archivist";

/// Exports until all faults have ended. Half of the seeds have no archive, because it holds retention back.
pub(super) async fn export(mut chance: Chance, client: Client, record: Record) {
    let (mut folder, has_archive) = (Folder::default(), chance.one_in(2));
    while has_archive && record.lock().phase == Phase::Safety {
        tokio::time::sleep(chance.millis(200..2500)).await;
        // A restored snapshot may be older than the registration.
        if let Err(ClientError::NotFound(_)) = folder.export(&client, &record, !chance.one_in(3)).await {
            folder = Folder { number: folder.number + 1, ..Folder::default() };
        }
    }
}

impl Folder {
    async fn export(&mut self, client: &Client, record: &Record, confirms: bool) -> Result<(), ClientError> {
        let (name, folder_id) = (format!("namespaces/-/archives/a{}", self.number), FOLDER_ID.to_owned());
        if !self.is_registered {
            let request = pb::RegisterArchiveRequest {
                name: name.clone(),
                folder_id: folder_id.clone(),
                ..Default::default()
            };
            client.register_archive(request).await?;
            self.is_registered = true;
        }
        self.may_list_lost_runs |= !record.lock().restored.is_cancelled();
        let request = pb::ListRunsRequest { parent: "namespaces/-/schedules/-".into(), ..Default::default() };
        let ended = client.list_runs(request).await?.runs.into_iter().filter(|run| run.end_time.is_some());
        // An UNKNOWN run may wait for another attempt by the time of the export.
        self.listed
            .extend(ended.filter(|run| run.state() != pb::run::State::Unknown).map(|run| key_of(&run)));

        let (next_run, next_change) = self.position;
        let request = pb::ReadArchiveRequest {
            name: name.clone(),
            folder_id: folder_id.clone(),
            next_run,
            next_change,
        };
        let page = client.read_archive(request).await?;
        for part in page.parts {
            part.records.into_iter().for_each(|one| self.store(&part.track, one, record));
        }
        self.position = (page.next_run, page.next_change);
        if record.lock().restored.is_cancelled() && std::mem::take(&mut self.may_list_lost_runs) {
            self.listed.clear();
        }
        if page.caught_up {
            for missing in
                std::mem::take(&mut self.listed).into_iter().filter(|run| !self.runs.contains_key(run))
            {
                record.violation("ARCHIVE-2", format!("the archive lacks the ended run {missing:?}"));
            }
        }
        if confirms {
            let (next_run, next_change) = self.position;
            client
                .confirm_archive(pb::ConfirmArchiveRequest {
                    name,
                    folder_id,
                    next_run,
                    next_change,
                    ..Default::default()
                })
                .await?;
        }
        Ok(())
    }

    fn store(&mut self, track: &str, one: pb::ArchiveRecord, record: &Record) {
        let next = self.next.entry(track.to_owned()).or_default();
        if std::mem::replace(next, one.sequence + 1) > one.sequence {
            record.violation("ARCHIVE-1", format!("sequence {} of {track} does not rise", one.sequence));
        }
        match one.gap.map(|gap| gap.cause()) {
            Some(pb::archive_record::gap::Cause::Restored) => {
                if !record.lock().restored.is_cancelled() {
                    record.violation("ARCHIVE-3", "the archive has a gap, and no history was lost");
                }
                if record.lock().awaits_proof {
                    record.count("archive_met_set_back");
                }
                // The restored cluster ends some runs anew.
                self.runs.values_mut().for_each(|run| *run = pb::Run::default());
            }
            Some(_) => record.violation("ARCHIVE-2", format!("retention has not waited: {:?}", one.gap)),
            None => {}
        }
        let Some(run) = one.run else { return };
        record.count("archived");
        if self.runs.insert(key_of(&run), run.clone()).as_ref() == Some(&run) {
            record.violation("ARCHIVE-1", format!("{} is in the archive twice", run.name));
        }
    }
}

/// The identity of a run, which a rename keeps.
fn key_of(run: &pb::Run) -> (String, String) {
    (run.schedule_uid.clone(), run.name.rsplit('/').next().unwrap_or_default().to_owned())
}
