//! `belfry archive export`: reads a page, stores it, and only then confirms it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use belfry_core::archive::ALL_NAMESPACES;
use belfry_sdk::{Client, ClientError, pb};
use belfry_server::offline;
use clap::Args;
use serde::Serialize;
use tokio::time::Instant;

use super::folder::{Folder, Source};
use crate::commands::Context;
use crate::commands::cluster::series;
use crate::exit::{Exit, Failure};
use crate::output::view::Instant as Time;
use crate::output::{prose, warning};

/// Time between two looks for new records, and between two tries while the cluster is away.
const PERIOD: Duration = Duration::from_secs(1);

/// Time after which an export that has found nothing tells the cluster that it is alive.
const QUIET_MAX: Duration = Duration::from_secs(60);

#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    /// The folder of the archive. It is created if it is missing.
    folder: PathBuf,
    /// The name under which the first export registers the archive. Default: that of the folder.
    #[arg(long)]
    name: Option<String>,
    /// Keep exporting new records until interrupted.
    #[arg(short = 'f', long)]
    follow: bool,
    /// Export the runs and the audit of a snapshot into a new folder. Works offline, and prunes nothing.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["name", "follow"])]
    snapshot: Option<PathBuf>,
}

/// The records that one export has written.
#[derive(Debug, Default, Serialize)]
struct Tally {
    folder: String,
    run_count: u64,
    change_count: u64,
    gap_count: u64,
}

pub(super) async fn run(context: &Context, args: &ExportArgs) -> Result<(), Failure> {
    let mut tally = Tally { folder: args.folder.display().to_string(), ..Tally::default() };
    match &args.snapshot {
        Some(file) => of_snapshot(context, file, &args.folder, &mut tally)?,
        None => of_cluster(context, args, &mut tally).await?,
    }
    context.printer.one(&tally, &tally.folder, |_| {
        let Tally { folder, run_count, change_count, gap_count } = &tally;
        let gaps = if *gap_count > 0 { format!(" and {gap_count} gap(s)") } else { String::new() };
        format!("wrote {run_count} run(s), {change_count} change(s){gaps} to {folder}\n")
    })
}

fn of_snapshot(context: &Context, file: &Path, path: &Path, tally: &mut Tally) -> Result<(), Failure> {
    let pages = offline::archive_pages(&series::resolve(file)?, super::namespace(context))?;
    let mut folder = Folder::open(path)?;
    if folder.source() != &Source::Nothing {
        return Err(Failure::usage(format!(
            "{} has an archive: export a snapshot into a new folder",
            path.display()
        )));
    }
    folder.set_source(Source::Snapshot)?;
    for page in pages {
        folder.store(&page)?;
        tally.add(&page);
    }
    Ok(())
}

async fn of_cluster(context: &Context, args: &ExportArgs, tally: &mut Tally) -> Result<(), Failure> {
    let (client, mut folder) = (context.client()?, Folder::open(&args.folder)?);
    let (mut confirmed, mut is_away) = (None, false);
    loop {
        let began_at = Instant::now();
        match step(context, args, (&client, &mut folder), &mut confirmed, tally).await {
            // A backlog leaves half of the time to a node that shares the disk, or its syncs make runs late.
            Ok(false) => {
                is_away = false;
                tokio::time::sleep(began_at.elapsed().min(PERIOD)).await;
            }
            Ok(true) if args.follow => {
                is_away = false;
                tokio::time::sleep(PERIOD).await;
            }
            Ok(true) => return Ok(()),
            Err(failure) if args.follow && failure.exit() == Exit::NoLeader => {
                if !std::mem::replace(&mut is_away, true) {
                    warning(&format!("{failure}; trying again"));
                }
                tokio::time::sleep(PERIOD).await;
            }
            Err(failure) => return Err(failure),
        }
    }
}

/// Exports one page. Reports whether it was the last one so far. `confirmed` is the last confirmation, with its time.
async fn step(
    context: &Context,
    args: &ExportArgs,
    (client, folder): (&Client, &mut Folder),
    confirmed: &mut Option<((u64, u64), Instant)>,
    tally: &mut Tally,
) -> Result<bool, Failure> {
    let name = registered(context, args, client, folder).await?;
    let (folder_id, (next_run, next_change)) = (folder.id().to_owned(), folder.position());
    let request =
        pb::ReadArchiveRequest { name: name.clone(), folder_id: folder_id.clone(), next_run, next_change };
    let page = client.read_archive(request).await.map_err(failure)?;
    let position @ (next_run, next_change) = (page.next_run, page.next_change);
    if confirmed.is_some_and(|(known, at)| known == position && at.elapsed() < QUIET_MAX) {
        return Ok(true);
    }
    folder.store(&page)?;
    tally.add(&page);
    let request = pb::ConfirmArchiveRequest { name, folder_id, next_run, next_change, ..Default::default() };
    client.confirm_archive(request).await.map_err(failure)?;
    *confirmed = Some((position, Instant::now()));
    Ok(page.caught_up)
}

/// The name of the folder's archive. A new folder registers it.
async fn registered(
    context: &Context,
    args: &ExportArgs,
    client: &Client,
    folder: &mut Folder,
) -> Result<String, Failure> {
    let path = args.folder.display();
    match folder.source().clone() {
        Source::Snapshot => {
            Err(Failure::usage(format!("{path} has the export of a snapshot: choose a new folder")))
        }
        Source::Archive(name) => {
            let (namespace, id) =
                (crate::text::namespace_of(&name), name.rsplit('/').next().unwrap_or_default());
            let is_other_namespace = context.global.names_namespace && context.global.namespace != namespace;
            if is_other_namespace || args.name.as_ref().is_some_and(|given| given != id) {
                let has = if namespace == ALL_NAMESPACES {
                    "all namespaces".into()
                } else {
                    format!("namespace {namespace}")
                };
                return Err(Failure::usage(format!(
                    "{path} has the archive {id} of {has}: give `--name {id} -N {namespace}`, or choose a new folder"
                )));
            }
            Ok(name)
        }
        Source::Nothing => {
            let id = args.name.clone().unwrap_or_else(|| name_of(&args.folder));
            let name = format!("namespaces/{}/archives/{id}", super::namespace(context));
            let request = pb::RegisterArchiveRequest {
                name: name.clone(),
                folder_id: folder.id().into(),
                ..Default::default()
            };
            client.register_archive(request).await.map_err(|error| match error.reason() {
                Some("WRONG_FOLDER") => Failure::new(
                    Exit::Conflict,
                    format!(
                        "archive {id} is exported to another folder: export there, or give this one a --name of its own. \
                         If that folder is lost, run `belfry archive delete {id}` first"
                    ),
                ),
                _other => failure(error),
            })?;
            folder.set_source(Source::Archive(name.clone()))?;
            prose(&format!(
                "Retention now waits for archive {id}: export it regularly, or end it with `belfry archive delete {id} -N {}`.",
                super::namespace(context)
            ));
            Ok(name)
        }
    }
}

/// The name of a folder, as far as an archive can have it.
fn name_of(folder: &Path) -> String {
    let whole = std::fs::canonicalize(folder).unwrap_or_else(|_| folder.to_owned());
    let name = whole.file_name().unwrap_or_default().to_string_lossy();
    let name = name.replace(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_', "-");
    match name.trim_matches('-') {
        "" => "archive".to_owned(),
        name => name.to_owned(),
    }
}

/// The failure of a call. Each call of an export can be repeated, so a lost answer counts as a cluster that is away.
fn failure(error: ClientError) -> Failure {
    match error {
        ClientError::OutcomeUnknown { cause, .. } => Failure::new(
            Exit::NoLeader,
            format!("the cluster did not answer ({cause}): the next export continues"),
        ),
        ClientError::NotFound(_) => Failure::new(
            Exit::NotFound,
            format!(
                "{error}: it was deleted, or this is another cluster or a copy from before the archive began; to begin a new archive, export into a new folder"
            ),
        ),
        other => other.into(),
    }
}

impl Tally {
    /// Counts the records of a page, and warns of its gaps.
    fn add(&mut self, page: &pb::ArchivePage) {
        for part in &page.parts {
            for record in &part.records {
                self.run_count += u64::from(record.run.is_some());
                self.change_count += u64::from(record.change.is_some());
                let Some(gap) = &record.gap else { continue };
                self.gap_count += 1;
                let [from, until] =
                    [&gap.start_time, &gap.end_time].map(|at| Time::of(at.as_ref()).unwrap_or(Time(0)));
                let cause = match gap.count {
                    Some(count) => format!("retention has dropped up to {count} record(s)"),
                    None => "the cluster was restored, or went back in time".to_owned(),
                };
                warning(&format!("the folder {} has a gap from {from} to {until}: {cause}", part.track));
            }
        }
    }
}
