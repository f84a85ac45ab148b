//! `belfry apply`, `diff` and `export`: documents in files that declare schedules, and the calendars, pools
//! and namespaces that schedules use.
//!
//! ```text
//! files ──► documents ──► compared with the cluster ──► created, changed, unchanged      apply
//!                                   └──────────────────► differences, with their fires   diff
//! cluster ──► documents                                                                  export
//! ```
//! `belfry_apply` reads, compares and writes documents (MANIFEST-1, MANIFEST-2). This module finds the files, keeps the
//! order and prints the results.
//!
//! - MANIFEST-3: `--prune` deletes nothing unless all documents could be applied and at least one of them
//!   defines a schedule. It deletes only schedules: labels select them, and nothing else uses them. A pool or
//!   calendar may have other users.
//! - MANIFEST-4: namespaces, pools and calendars are applied before schedules. A schedule is not applied when an
//!   object that it uses could not be: it would run without the limits that its documents promise.
//! - MANIFEST-6: a schedule whose only instants have passed is not created again: it has run, or its document
//!   came too late. This is no failure, because files keep their documents.

mod consent;
mod diff;
mod export;
mod files;
mod over;
mod owned;

use std::borrow::Borrow;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use belfry_apply::{Document, DocumentKind, Mode, batches, changes, made_together, uses};
use belfry_sdk::{Client, ClientError, pb};
use clap::Args;
use futures_util::StreamExt as _;
use futures_util::stream;
use serde::Serialize;

pub(crate) use self::diff::{DiffArgs, change_rows, run as run_diff};
pub(crate) use self::export::{ExportArgs, run as run_export};
use self::files::{Accepted, Origins};
use super::common::{CheckArgs, Failures, Selector, check_narrow, question_about, schedules};
use super::{Context, converse};
use crate::commands::consequences::{Consent, say};
use crate::commands::schedule::deletion::Order;
use crate::exit::{Exit, Failure};
use crate::output::{Cell, Listing, Row, Tone, prose, warning};
use crate::text;

/// Concurrent calls for documents other than schedules: enough to hide network latency, too few to load the
/// cluster.
const CONCURRENT: usize = 8;

#[derive(Debug, Args)]
pub(crate) struct FilesArgs {
    /// File or folder of documents in YAML or JSON, or `-` for stdin; repeatable.
    #[arg(short = 'f', long = "file", value_name = "FILE", required = true)]
    files: Vec<String>,
    /// Variable that documents may name as a channel's secret; repeatable.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    allow_env: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct ApplyArgs {
    #[command(flatten)]
    files: FilesArgs,
    /// Delete schedules that --selector matches and no document defines, after listing them.
    #[arg(long, requires = "selector")]
    prune: bool,
    /// Labels of the schedules that --prune may delete: `managed-by=git`.
    #[arg(short = 'l', long, value_parser = Selector::parse, requires = "prune")]
    selector: Option<Selector>,
    #[command(flatten)]
    owned: owned::OwnerArgs,
    /// Do not ask for confirmation.
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    check: CheckArgs,
}

/// The result of applying a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Fate {
    Created,
    Changed,
    Unchanged,
    /// The schedule does not exist, and its only instants have passed (MANIFEST-6).
    Over,
    Deleted,
    Failed,
}

impl Fate {
    /// The length of the longest name, `unchanged`.
    const WIDTH: usize = 9;
}

#[derive(Clone, Debug, Serialize)]
struct Applied {
    kind: DocumentKind,
    name: String,
    result: Fate,
    /// The fields that differed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    changed_fields: Vec<String>,
    #[serde(skip)]
    failure: Option<Failure>,
}

impl Applied {
    fn of(document: &Document, result: Result<(Fate, Vec<String>), Failure>) -> Self {
        let (kind, name) = (document.kind(), document.name().to_owned());
        match result {
            Ok((result, changed_fields)) => Self { kind, name, result, changed_fields, failure: None },
            Err(failure) => {
                Self { kind, name, result: Fate::Failed, changed_fields: Vec::new(), failure: Some(failure) }
            }
        }
    }
}

impl Row for Applied {
    fn headers(_is_wide: bool) -> Vec<&'static str> {
        vec!["NAME", "RESULT", "FIELDS"]
    }

    fn cells(&self, _is_wide: bool, _now: i64) -> Vec<Cell> {
        let result = match self.result {
            Fate::Created => Cell::new("created", Tone::Good),
            Fate::Changed => Cell::new("changed", Tone::Good),
            Fate::Unchanged => Cell::new("unchanged", Tone::Faint),
            Fate::Over => Cell::new("over", Tone::Faint),
            Fate::Deleted => Cell::new("deleted", Tone::Open),
            Fate::Failed => Cell::new("failed", Tone::Bad),
        };
        // Every field of a created object differs, so list none.
        let fields = if self.result == Fate::Created { String::new() } else { self.changed_fields.join(",") };
        vec![self.name.as_str().into(), result, fields.into()]
    }

    fn name(&self) -> &str {
        &self.name
    }
}

pub(crate) fn run(context: &Context, args: &ApplyArgs) -> Result<(), Failure> {
    if let Some(request) = args.owned.request(context, &args.files)? {
        return converse(owned::apply(context, request, args.check));
    }
    let (documents, origins) = files::documents(&args.files, &context.global.namespace, Accepted::All)?;
    converse(async {
        let client = context.client()?;
        let surplus = match &args.selector {
            Some(selector) if args.prune => surplus(context, selector, &client, &documents).await?,
            _ => Vec::new(),
        };
        let mut consent = Consent::new(args.yes, args.check.dry_run);
        if !surplus.is_empty() && !args.yes && !args.check.dry_run {
            consent = consent.asking(question_about("delete", &surplus)?);
        }
        let mut writing = Mode::WriteAndExplain;
        let mut consequences = Vec::new();
        if consent.may_ask() {
            consequences = consent::of_edits(&client, &documents).await?;
            writing = Mode::Write;
        }
        consequences.extend(consent::of_pruning(&client, &surplus).await);
        consent.agree_to(&consequences)?;
        apply(context, client, (documents, origins), surplus, args.check, writing).await
    })
}

/// Applies documents of one kind. They may omit the field `kind`.
pub(crate) async fn run_only(
    context: &Context,
    kind: DocumentKind,
    args: &FilesArgs,
    check: CheckArgs,
) -> Result<(), Failure> {
    let documents = files::documents(args, &context.global.namespace, Accepted::Only(kind))?;
    apply(context, context.client()?, documents, Vec::new(), check, Mode::WriteAndExplain).await
}

async fn apply(
    context: &Context,
    client: Client,
    (documents, origins): (Vec<Document>, Origins),
    surplus: Vec<String>,
    check: CheckArgs,
    writing: Mode,
) -> Result<(), Failure> {
    let names = documents.iter().map(Document::name).chain(surplus.iter().map(String::as_str));
    // Answers arrive batch by batch but form one table, so fix the widths of its columns now.
    let widths = [names.map(|name| name.chars().count()).max().unwrap_or(0), Fate::WIDTH];
    let mut applying = Applying {
        client,
        mode: if check.dry_run { Mode::check(&documents) } else { writing },
        listing: context.printer.listing("documents", text::now_millis()).with_widths(&widths),
        origins,
        failures: Failures::default(),
        failed: BTreeSet::new(),
        is_over: AtomicBool::new(false),
    };
    let (schedules, mut used): (Vec<_>, Vec<_>) =
        documents.into_iter().partition(|document| document.kind() == DocumentKind::Schedule);
    used.sort_by_key(Document::kind);
    applying.apply(used).await?;
    let declared = schedules.iter().filter_map(Document::schedule);
    let links = declared.map(|it| (it.name.clone(), belfry_schedule::after::named(it).collect()));
    let declared: Links = if surplus.is_empty() { Links::new() } else { links.collect() };
    applying.apply_schedules(schedules).await?;
    applying.prune(surplus, &declared).await?;
    if applying.listing.end()? == 0 {
        prose("no documents: nothing to apply");
    }
    check.remark("changed");
    applying.failures.end().map_err(|failure| match failure.exit() {
        // An unreachable cluster has its own exit code. Any other failure means that some documents failed.
        Exit::NoLeader => failure,
        _other => failure.with_exit(Exit::Failed),
    })
}

/// The schedules of the documents, each with those that it names in `after`.
type Links = std::collections::BTreeMap<String, Vec<String>>;

/// An apply under way.
struct Applying {
    client: Client,
    mode: Mode,
    listing: Listing<Applied>,
    origins: Origins,
    failures: Failures,
    /// Resource names of the documents that could not be applied.
    failed: BTreeSet<String>,
    /// Set once the cluster cannot be reached. Later documents are then not tried.
    is_over: AtomicBool,
}

impl Applying {
    /// Applies documents that do not use one another.
    async fn apply(&mut self, documents: Vec<Document>) -> Result<(), Failure> {
        let Self { client, mode, failed, is_over, .. } = &*self;
        let all = stream::iter(documents)
            .map(|document| Box::pin(applied(client, document, mode, failed, is_over)))
            .buffered(CONCURRENT);
        let applied = all.collect().await;
        self.show(applied)
    }

    /// Applies schedules in batches, because there may be many.
    async fn apply_schedules(&mut self, documents: Vec<Document>) -> Result<(), Failure> {
        for batch in batches(documents, &self.mode) {
            let applied = self.applied_together(batch).await;
            self.show(applied)?;
        }
        Ok(())
    }

    /// Creates or updates the schedules of one batch.
    async fn applied_together(&self, documents: Vec<Document>) -> Vec<Applied> {
        let Self { client, mode, failed, is_over, .. } = self;
        let hindrances: Vec<_> = documents.iter().map(|it| hindrance(it, failed, is_over)).collect();
        let free = documents.iter().zip(&hindrances).filter(|(_, hindrance)| hindrance.is_none());
        let free: Vec<&pb::Schedule> = free.filter_map(|(document, _)| document.schedule()).collect();
        let made = if free.is_empty() { Vec::new() } else { made_together(client, &free, mode).await };
        let mut made = made.into_iter().map(|made| made.map_err(repeatable));
        let mut all = Vec::with_capacity(documents.len());
        for (document, hindrance) in documents.into_iter().zip(hindrances) {
            let result = match hindrance.map_or_else(|| made.next().unwrap_or(Ok(None)), Err) {
                Ok(Some((before, after))) => {
                    say_consequences(&after);
                    Ok(fate(before.as_ref(), &after))
                }
                Ok(None) => {
                    all.push(applied(client, document, mode, failed, is_over).await);
                    continue;
                }
                // Report the lost cluster once. The other documents of the batch are reported as not tried.
                Err(failure) if failure.exit() == Exit::NoLeader => {
                    let is_known = is_over.fetch_or(true, Ordering::Relaxed);
                    Err(if is_known { not_tried() } else { failure })
                }
                Err(failure) => Err(failure),
            };
            all.push(Applied::of(&document, over::or(client, &document, result).await));
        }
        all
    }

    fn show(&mut self, applied: Vec<Applied>) -> Result<(), Failure> {
        for mut applied in applied {
            if let Some(failure) = applied.failure.take() {
                self.failed.insert(applied.name.clone());
                self.failures.add(failure.about(&self.origins.subject(&applied.name)));
            }
            self.listing.page(&[applied])?;
        }
        Ok(())
    }

    /// Deletes schedules that no document defines (MANIFEST-3).
    async fn prune(&mut self, surplus: Vec<String>, declared: &Links) -> Result<(), Failure> {
        if !self.failed.is_empty() && !surplus.is_empty() {
            prose(&format!(
                "nothing was pruned, because {} document(s) could not be applied",
                self.failed.len()
            ));
            return Ok(());
        }
        // `allow_missing`: another client may have deleted a schedule meanwhile.
        let validate_only = self.mode.is_check();
        let order = Order::read(&self.client, &surplus).await;
        let lets_go = |dependent: &str, name: &String| {
            declared.get(dependent).is_some_and(|named| !named.contains(name))
        };
        let request = |name: &String| pb::DeleteScheduleRequest {
            name: name.clone(),
            assumed_schedules: order.assumed(name, validate_only, |dependent| lets_go(dependent, name)),
            allow_missing: true,
            validate_only,
            ..Default::default()
        };
        for names in order.batches() {
            let requests = names.iter().map(request).collect();
            let results = match self.client.batch_delete_schedules(requests).await {
                Ok(results) => results.into_iter().map(|result| result.map_err(repeatable)).collect(),
                Err(error) => vec![Err(repeatable(error)); names.len()],
            };
            let deleted = names.iter().zip(results).map(|(name, result)| Applied {
                kind: DocumentKind::Schedule,
                name: name.clone(),
                result: if result.is_ok() { Fate::Deleted } else { Fate::Failed },
                changed_fields: Vec::new(),
                failure: result.err(),
            });
            self.show(deleted.collect())?;
        }
        Ok(())
    }
}

/// Creates or updates the object of one document.
async fn applied(
    client: &Client,
    document: Document,
    mode: &Mode,
    failed: &BTreeSet<String>,
    is_over: &AtomicBool,
) -> Applied {
    let result = match hindrance(&document, failed, is_over) {
        Some(failure) => Err(failure),
        None => over::or(client, &document, change(client, &document, mode).await).await,
    };
    if let Err(failure) = &result {
        // Give up on the other documents: each would only wait for its own timeout.
        is_over.fetch_or(failure.exit() == Exit::NoLeader, Ordering::Relaxed);
    }
    Applied::of(&document, result)
}

/// Returns the reason not to try a document, if there is one.
fn hindrance(document: &Document, failed: &BTreeSet<String>, is_over: &AtomicBool) -> Option<Failure> {
    if is_over.load(Ordering::Relaxed) {
        return Some(not_tried());
    }
    let missing = uses(document.schedule()?).find(|used| failed.contains(used))?;
    Some(Failure::new(Exit::Failed, format!("not tried: {missing} could not be applied")))
}

async fn change(client: &Client, document: &Document, mode: &Mode) -> Result<(Fate, Vec<String>), Failure> {
    let (before, after) = made(client, document, mode).await?;
    Ok(fate(before.as_ref(), &after))
}

/// Applies a document and returns the object before and after.
async fn made(
    client: &Client,
    document: &Document,
    mode: &Mode,
) -> Result<(Option<Document>, Document), Failure> {
    let (before, after) = belfry_apply::made(client, document, mode).await.map_err(repeatable)?;
    say_consequences(&after);
    Ok((before, after))
}

fn say_consequences(after: &Document) {
    if let Document::Calendar(calendar) = after {
        say(calendar.consequences.as_deref());
    }
    let Some(pb::Schedule { name, status: Some(status), .. }) = after.schedule() else { return };
    say(status.consequences.as_deref());
    for why in status.warnings.iter().filter(|it| it.starts_with(belfry_schedule::RUNS_NOTHING)) {
        warning(&format!("{name}: {why}"));
    }
}

/// Reports an error. A lost answer needs no request id: the user can apply again (MANIFEST-2).
pub(crate) fn repeatable(error: impl Borrow<ClientError>) -> Failure {
    match error.borrow() {
        ClientError::OutcomeUnknown { cause, .. } => Failure::new(
            Exit::OutcomeUnknown,
            format!("outcome unknown ({cause}): it is safe to apply again"),
        ),
        other => other.into(),
    }
}

fn not_tried() -> Failure {
    Failure::new(Exit::NoLeader, "not tried: the cluster cannot be reached")
}

fn fate(before: Option<&Document>, after: &Document) -> (Fate, Vec<String>) {
    let fields = changes(before, after).into_iter().map(|change| change.field).collect::<Vec<_>>();
    let fate = match before {
        None => Fate::Created,
        Some(_) if fields.is_empty() => Fate::Unchanged,
        Some(_) => Fate::Changed,
    };
    (fate, fields)
}

/// The schedules that `--prune` deletes: a selector matches them and no document defines them (MANIFEST-3).
async fn surplus(
    context: &Context,
    selector: &Selector,
    client: &Client,
    documents: &[Document],
) -> Result<Vec<String>, Failure> {
    check_narrow(selector)?;
    let defined: BTreeSet<&str> =
        documents.iter().filter_map(Document::schedule).map(|schedule| schedule.name.as_str()).collect();
    if defined.is_empty() {
        return Err(Failure::usage(
            "no schedules in the documents: --prune would delete everything that the selector matches, which `belfry schedule delete -l` does",
        ));
    }
    let namespaces: BTreeSet<String> = defined
        .iter()
        .map(|name| format!("namespaces/{}", text::namespace_of(name)))
        .chain([context.parent()])
        .collect();
    let mut surplus = Vec::new();
    for namespace in namespaces {
        let mut pages = schedules(client, &namespace);
        while let Some(page) = pages.next().await? {
            // Only its owner removes an owned schedule. Old files may know it by a former name.
            let is_owned =
                |it: &pb::Schedule| it.status.as_ref().is_some_and(|status| status.ownership.is_some());
            let fitting =
                page.into_iter().filter(|schedule| selector.fits(&schedule.labels) && !is_owned(schedule));
            surplus.extend(
                fitting.map(|schedule| schedule.name).filter(|name| !defined.contains(name.as_str())),
            );
        }
    }
    Ok(surplus)
}
