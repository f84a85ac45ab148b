//! `belfry cluster snapshot save|verify|restore`.
//!
//! - SAVE-1: a file has its name only once it is whole, verified and synced; until then it is `FILE.partial`.
//! - SAVE-2: no existing file is overwritten.

use std::io::IsTerminal as _;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use belfry_sdk::pb;
use belfry_server::offline::{self, OfflineError, RestoreOptions, Restored, RestoredAccount, SealedChannels};
use belfry_server::raft::{LeftOut, Summary, SyncSteps};
use belfry_timing::format_time;
use clap::{Args, Subcommand};
use serde::Serialize;
use tokio::io::AsyncWriteExt as _;

use super::series;
use crate::commands::Context;
use crate::exit::{Exit, Failure};
use crate::output::{Cell, prose, warning};

/// Interval between lines of progress.
const SAY_EVERY: Duration = Duration::from_secs(1);

#[derive(Debug, Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Save everything that is committed now to a file.
    Save(SaveArgs),
    /// Check a snapshot, and show what it holds. Works offline.
    Verify(VerifyArgs),
    /// Restore a snapshot into the data folder of a new cluster's first node. Works offline.
    Restore(RestoreArgs),
}

#[derive(Debug, Args)]
pub(crate) struct SaveArgs {
    /// The file to create, or with --keep its folder.
    file: PathBuf,
    /// Save into a folder, under a timestamped name, and keep only this many such snapshots there.
    #[arg(long, value_name = "N")]
    keep: Option<NonZeroUsize>,
    /// Save the data folder of a stopped node, when the majority of its cluster is lost.
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Leave out this entry of the log and all later ones, and list them. A node that an entry crashes names its number.
    #[arg(long, value_name = "ENTRY", requires = "data")]
    stop_before: Option<u64>,
}

#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    /// The snapshot, or a folder of `save --keep` for its newest one.
    file: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// The snapshot, or a folder of `save --keep` for its newest one.
    file: PathBuf,
    /// The data folder to create: it must not exist, or be empty.
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// Id of the new node, as in its configuration.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    node_id: u64,
    /// host:port of the node's API, as others reach it.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:7400")]
    api: String,
    /// host:port of the node's service for other nodes, as they reach it.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:7401")]
    peer: String,
    /// Revoke all tokens of accounts. Without it, tokens that were revoked after the snapshot are valid again after `belfry cluster resume`.
    #[arg(long)]
    drop_tokens: bool,
}

/// The content of a snapshot, as a document.
#[derive(Debug, Serialize)]
struct SummaryView {
    cluster_id: String,
    saved_at: String,
    saved_by: u64,
    release: String,
    term: u64,
    index: u64,
    digest: String,
    feature_level: u32,
    members: Vec<u64>,
    schedule_count: u64,
    run_count: u64,
    due_count: u64,
    running_count: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    watermark: Option<String>,
    /// The end of the log that `--stop-before` has left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    left_out: Option<LeftOutView>,
}

#[derive(Debug, Serialize)]
struct LeftOutView {
    entry_count: u64,
    start_count: u64,
    result_count: u64,
    change_count: u64,
    changes: Vec<String>,
}

impl From<LeftOut> for LeftOutView {
    fn from(left_out: LeftOut) -> Self {
        Self {
            entry_count: left_out.entries,
            start_count: left_out.starts,
            result_count: left_out.results,
            change_count: left_out.change_count,
            changes: left_out
                .changes
                .iter()
                .map(|change| format!("{} {change}", format_time(change.at.0)))
                .collect(),
        }
    }
}

impl LeftOutView {
    fn facts(&self) -> impl Iterator<Item = (&'static str, Cell)> {
        let Self { entry_count, start_count, result_count, change_count, changes } = self;
        let counts = format!(
            "{entry_count} log entries, with {change_count} change(s), {start_count} start(s) and {result_count} result(s) of runs"
        );
        [("Left out", counts.into())]
            .into_iter()
            .chain(changes.iter().map(|change| ("Lost change", change.as_str().into())))
    }
}

impl From<Summary> for SummaryView {
    fn from(summary: Summary) -> Self {
        Self {
            cluster_id: summary.info.cluster_id,
            saved_at: format_time(summary.info.saved_at.0),
            saved_by: summary.info.node.0,
            release: summary.info.release,
            term: summary.position.term,
            index: summary.position.index,
            digest: summary.contents.digest.to_string(),
            feature_level: summary.contents.feature_level,
            members: summary.members.iter().map(|(id, _)| id.0).collect(),
            schedule_count: summary.contents.schedules,
            run_count: summary.contents.runs.iter().map(|(_, count)| count).sum(),
            due_count: summary.contents.runs.get("DUE"),
            running_count: summary.contents.runs.get("RUNNING"),
            watermark: summary.contents.watermark.map(|at| format_time(at.0)),
            left_out: None,
        }
    }
}

impl From<OfflineError> for Failure {
    fn from(error: OfflineError) -> Self {
        Self::new(Exit::Failed, error.to_string())
    }
}

pub(super) async fn run(context: &Context, command: SnapshotCommand) -> Result<(), Failure> {
    match command {
        SnapshotCommand::Save(args) => save(context, &args).await,
        SnapshotCommand::Verify(args) => {
            show(context, &offline::verify(&series::resolve(&args.file)?)?.into())
        }
        SnapshotCommand::Restore(args) => restore(context, &args),
    }
}

async fn save(context: &Context, args: &SaveArgs) -> Result<(), Failure> {
    let Some(keep) = args.keep else { return save_as(context, &args.file, args).await };
    if !args.file.is_dir() {
        return Err(Failure::usage(format!(
            "--keep needs a folder that exists, and {} is not one",
            args.file.display()
        )));
    }
    let file = series::file_at(&args.file, jiff::Timestamp::now());
    save_as(context, &file, args).await?;
    series::prune(&args.file, &file, keep.get())
}

async fn save_as(context: &Context, file: &Path, args: &SaveArgs) -> Result<(), Failure> {
    if file.exists() {
        let message = format!("{} exists: name another file, or remove it first", file.display());
        return Err(Failure::new(Exit::Conflict, message));
    }
    let view = match &args.data {
        Some(data) => {
            let (summary, left_out) = offline::save(data, file, args.stop_before)?;
            SummaryView { left_out: args.stop_before.map(|_| left_out.into()), ..summary.into() }
        }
        None => {
            let partial = partial(file);
            let received = receive(context, &partial).await;
            // SAVE-1.
            match received.and_then(|()| put_in_place(&partial, file)) {
                Ok(summary) => {
                    confirm(context, &summary).await?;
                    if summary.contents.feature_level > belfry_core::FEATURE_LEVEL {
                        warning(&format!(
                            "the cluster is newer than this program, which has verified only the checksums of the file: \
                             upgrade it to release {} for the full check, and for exact counts",
                            summary.info.release
                        ));
                    }
                    summary.into()
                }
                Err(failure) => {
                    // Ignore an error here: the file may not exist, and the first failure is more important.
                    std::fs::remove_file(&partial).ok();
                    return Err(failure);
                }
            }
        }
    };
    show(context, &view)?;
    prose(&format!("saved to {}", file.display()));
    Ok(())
}

/// Tells the cluster that its snapshot is safe. A failure is only a warning, because the file is whole.
async fn confirm(context: &Context, summary: &Summary) -> Result<(), Failure> {
    let request =
        pb::ConfirmSnapshotRequest { cluster_id: summary.info.cluster_id.clone(), validate_only: false };
    if let Err(error) = context.client()?.confirm_snapshot(request).await {
        warning(&format!("the cluster does not know that this snapshot was saved: {error}"));
    }
    Ok(())
}

fn partial(file: &Path) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(".partial");
    name.into()
}

async fn receive(context: &Context, path: &Path) -> Result<(), Failure> {
    let mut parts =
        context.client()?.save_snapshot_with(pb::SaveSnapshotRequest { will_confirm: true }).await?;
    let cut_off =
        || Failure::new(Exit::Failed, "the snapshot was cut off: leadership may have moved, try again");
    let unwritable = |error: std::io::Error| {
        Failure::new(Exit::Failed, format!("cannot write {}: {error}", path.display()))
    };
    let Some(pb::snapshot_part::Part::Head(head)) = parts.next().await? else { return Err(cut_off()) };
    // Only the owner may read the file: it holds everything, commands and their secrets included.
    let mut options = tokio::fs::OpenOptions::new();
    let opened = options.write(true).create(true).truncate(true).mode(0o600).open(path).await;
    let mut out = opened.map_err(unwritable)?;
    let (mut written, mut said, mut steps) = (0, Instant::now(), SyncSteps::default());
    let is_watched = std::io::stderr().is_terminal();
    while let Some(part) = parts.next().await? {
        let pb::snapshot_part::Part::Data(data) = part else { return Err(cut_off()) };
        out.write_all(&data).await.map_err(unwritable)?;
        written += data.len() as u64;
        if steps.is_due_after(data.len()) {
            out.flush().await.map_err(unwritable)?;
            out.sync_data().await.map_err(unwritable)?;
        }
        if is_watched && said.elapsed() >= SAY_EVERY {
            prose(&format!("{} of {} MiB", written >> 20, head.bytes >> 20));
            said = Instant::now();
        }
    }
    if written != head.bytes {
        return Err(cut_off());
    }
    // Only a flush tells the error of the last write.
    out.flush().await.map_err(unwritable)?;
    out.sync_all().await.map_err(unwritable)
}

fn put_in_place(partial: &Path, file: &Path) -> Result<Summary, Failure> {
    let summary = offline::scan(partial)?;
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let renamed = std::fs::rename(partial, file).and_then(|()| std::fs::File::open(folder)?.sync_all());
    renamed
        .map_err(|error| Failure::new(Exit::Failed, format!("cannot write {}: {error}", file.display())))?;
    Ok(summary)
}

fn show(context: &Context, view: &SummaryView) -> Result<(), Failure> {
    let mut facts = facts(view);
    facts.extend(view.left_out.iter().flat_map(LeftOutView::facts));
    context.printer.one(view, &view.cluster_id, |printer| printer.facts(facts))
}

fn facts(view: &SummaryView) -> Vec<(&'static str, Cell)> {
    let members: Vec<_> = view.members.iter().map(ToString::to_string).collect();
    vec![
        ("Cluster", view.cluster_id.as_str().into()),
        ("Saved", format!("{} by node {}, version {}", view.saved_at, view.saved_by, view.release).into()),
        ("Members", members.join(", ").into()),
        ("State", format!("term {}, index {}, digest {}", view.term, view.index, view.digest).into()),
        ("Feature level", view.feature_level.to_string().into()),
        ("Schedules", view.schedule_count.to_string().into()),
        (
            "Runs",
            format!(
                "{} due, {} running, {} in the ledger",
                view.due_count, view.running_count, view.run_count
            )
            .into(),
        ),
        ("Newest instant", view.watermark.as_deref().unwrap_or("-").into()),
    ]
}

fn restore(context: &Context, args: &RestoreArgs) -> Result<(), Failure> {
    let options = RestoreOptions {
        data: args.data.clone(),
        node_id: args.node_id,
        api: args.api.clone(),
        peer: args.peer.clone(),
        drop_tokens: args.drop_tokens,
    };
    let Restored { cluster_id, summary, skip_until, tally, accounts, sealed_channels } =
        offline::restore(&series::resolve(&args.file)?, &options)?;
    let document = serde_json::json!({
        "cluster_id": cluster_id,
        "node_id": args.node_id,
        "restored_from": summary.info.cluster_id,
        "index": summary.position.index,
        "skip_until": format_time(skip_until.0),
        "not_run": tally.not_run,
        "running": tally.running,
        "paused_backfills": tally.paused_backfills,
        "accounts": accounts,
        "sealed_channels": sealed_channels,
        "dropped_tokens": tally.dropped_tokens,
        "paused": true,
    });
    context.printer.one(&document, &cluster_id, |printer| {
        let mut facts = vec![
            ("Cluster", cluster_id.as_str().into()),
            (
                "Restored from",
                format!("cluster {}, index {}", summary.info.cluster_id, summary.position.index).into(),
            ),
            ("Schedules", summary.contents.schedules.to_string().into()),
            (
                "Taken back",
                format!("{} waiting run(s), {} backfill(s) paused", tally.not_run, tally.paused_backfills)
                    .into(),
            ),
            (
                "Running",
                format!("{}: by their policies, unless their executors report", tally.running).into(),
            ),
            ("Not run", format!("instants up to {}", format_time(skip_until.0)).into()),
        ];
        facts.extend(accounts.iter().map(|account| ("Account", valid_again(account).into())));
        facts.extend(args.drop_tokens.then(|| ("Dropped tokens", tally.dropped_tokens.to_string().into())));
        printer.facts(facts)
    })?;
    if !accounts.is_empty() {
        let tokens = match args.drop_tokens {
            true => "No account has a token: make new ones with `belfry account token NAME`",
            false => {
                "Until the resume, their tokens only let executors report: use --key-file, and revoke again what you have revoked since"
            }
        };
        prose(&format!(
            "warning: these accounts have the permissions that they had in the snapshot, even if they were deleted or \
             changed later: check `belfry account list`. {tokens}"
        ));
    }
    for SealedChannels { keys, channels } in &sealed_channels {
        prose(&format!(
            "warning: these channels send nothing unless security.key_file has the cluster key {}: {}. Check with \
             `belfry key show FILE`. If that key is gone, give their secrets again with `belfry channel set`",
            keys.join(" or "),
            channels.join(", ")
        ));
    }
    prose(&format!(
        "start node {} on {}, then the other nodes with empty data folders. With cluster.join they join by \
         themselves; with cluster.members add them with `belfry cluster add`",
        args.node_id,
        args.data.display()
    ));
    prose(
        "the cluster is paused: repeat the changes that came after the snapshot, then give `belfry cluster resume`",
    );
    Ok(())
}

/// An account with the ways to act as it.
fn valid_again(account: &RestoredAccount) -> String {
    let admin = if account.admin { " (administrator)" } else { "" };
    let tokens = account.tokens.iter().map(|id| format!("token {id}"));
    let ways: Vec<_> =
        tokens.chain(account.login.iter().map(|issuer| format!("login by {issuer}"))).collect();
    let ways = if ways.is_empty() { "no token".to_owned() } else { ways.join(", ") };
    format!("{}{admin}: {ways}", account.name)
}
