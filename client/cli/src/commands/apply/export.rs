//! `belfry export`: writes a namespace as documents that `belfry apply` reads.
//!
//! - EXPORT-1: schedules are exported with the objects that they use. Without these they would run under
//!   other limits, or could not be applied. Objects that exist only by default are left out.
//! - EXPORT-2: an export that is applied elsewhere starts nothing that had been stopped, or says so.

use std::collections::{BTreeMap, BTreeSet};

use belfry_apply::{Document, DocumentKind, by_hand, exported, uses};
use belfry_diagnosis::names::short;
use belfry_sdk::pb;
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};

use crate::commands::common::{Selector, pages_of, schedules};
use crate::commands::{Context, account, calendar, channel, converse, namespace, pool};
use crate::exit::Failure;
use crate::output::{Format, json, prose, yaml};

#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    /// Export only schedules with these labels, and what they use: `team=billing,tier!=test`.
    #[arg(short = 'l', long, default_value = "", value_parser = Selector::parse, hide_default_value = true)]
    selector: Selector,
    /// Export only documents of this kind; repeatable.
    #[arg(long, value_name = "KIND", value_parser = kinds(), ignore_case = true)]
    kind: Vec<DocumentKind>,
}

fn kinds() -> impl TypedValueParser<Value = DocumentKind> {
    let names =
        PossibleValuesParser::new(["namespace", "pool", "account", "calendar", "channel", "schedule"]);
    names.try_map(|name| DocumentKind::parse(&name).ok_or("unknown kind"))
}

pub(crate) fn run(context: &Context, args: &ExportArgs) -> Result<(), Failure> {
    converse(export(context, args))
}

async fn export(context: &Context, args: &ExportArgs) -> Result<(), Failure> {
    let client = context.client()?;
    let mut exporting = Exporting { context, args, used: BTreeSet::new(), count: 0 };
    let mut with_items = PauseTimes::new();
    let mut pages = schedules(&client, &context.parent());
    while let Some(page) = pages.next().await? {
        let fitting = page.into_iter().filter(|schedule| args.selector.fits(&schedule.labels));
        for mut schedule in fitting {
            if is_idle_by_owner(&schedule) {
                exporting.remark(&format!("{} is left out: it is retired or has no items", schedule.name))?;
                continue;
            }
            if schedule.each.is_some() {
                with_items.insert(schedule.name.clone(), schedule.pause.as_ref().map(|it| it.pause_time));
            }
            account_for_runs(&mut schedule).iter().try_for_each(|remark| exporting.remark(remark))?;
            exporting.write([Document::Schedule(Box::new(schedule))].into_iter())?;
        }
    }
    if !with_items.is_empty() {
        remark_paused_items(&exporting, &with_items).await?;
    }
    if exporting.wants(DocumentKind::Calendar) {
        calendar::each_page(&client, &context.parent(), |page| {
            exporting.write_used(page.into_iter().map(Document::Calendar))
        })
        .await?;
    }
    if exporting.wants(DocumentKind::Channel) {
        channel::each_page(&client, &context.parent(), |page| {
            exporting.write_used(page.into_iter().map(Box::new).map(Document::Channel))
        })
        .await?;
    }
    if exporting.wants(DocumentKind::Pool) {
        pool::each_page(&client, |page| exporting.write_used(page.into_iter().map(Document::Pool))).await?;
    }
    if exporting.wants(DocumentKind::Namespace) {
        namespace::each_page(&client, |page| exporting.write_used(page.into_iter().map(Document::Namespace)))
            .await?;
    }
    // Only administrators may read accounts, so an export leaves them out unless they are asked for.
    if args.kind.contains(&DocumentKind::Account) {
        account::each_page(&client, |page| exporting.write(page.into_iter().map(Document::Account))).await?;
    }
    if exporting.count == 0 {
        prose(&format!("nothing to export in {}", context.parent()));
    }
    if exporting.wants(DocumentKind::Schedule) {
        crate::commands::scope::mention_other_schedules(context, &client, "export").await;
    }
    Ok(())
}

/// Returns true if only its owner keeps a schedule from running. Its document, once applied, would run.
fn is_idle_by_owner(schedule: &pb::Schedule) -> bool {
    let ownership = schedule.status.as_ref().and_then(|status| status.ownership.as_ref());
    ownership.is_some_and(|it| it.retire_time.is_some()) || belfry_schedule::each::has_empty_list(schedule)
}

/// The remark on a schedule that has used some of its `max_runs`. One that has used all gets a pause, which only counts where
/// the schedule is created (EXPORT-2).
fn account_for_runs(schedule: &mut pb::Schedule) -> Option<String> {
    let (begun, max) = (schedule.status.as_ref()?.begun_count, schedule.max_runs);
    if begun == 0 || max == 0 {
        return None;
    }
    let remedy = if begun < max {
        format!("set max_runs to {}", max - begun)
    } else {
        let reason = "it had begun all its max_runs before the export".to_owned();
        schedule.pause = Some(pb::Pause { reason, ..Default::default() });
        "it is created as paused".to_owned()
    };
    Some(format!(
        "{} has begun {begun} of its {max} runs: on another cluster, {remedy}",
        short(&schedule.name)
    ))
}

/// The schedules with items, each with the time of its own pause.
type PauseTimes = BTreeMap<String, Option<Option<prost_types::Timestamp>>>;

/// Names the items of some schedules that have a pause of their own. No document has that.
async fn remark_paused_items(exporting: &Exporting<'_>, schedules: &PauseTimes) -> Result<(), Failure> {
    let (parent, filter) = (exporting.context.parent(), "@ state:paused".to_owned());
    let mut pages = pages_of(
        &exporting.context.client()?,
        pb::ListSchedulesRequest { parent, filter, ..Default::default() },
    );
    let has_own_pause = |item: &&pb::Schedule| {
        let shared = schedules.get(belfry_schedule::each::declared(&item.name));
        shared.is_some_and(|shared| *shared != item.pause.as_ref().map(|it| it.pause_time))
    };
    while let Some(page) = pages.next().await? {
        for name in page.iter().filter(has_own_pause).map(|item| short(&item.name)) {
            exporting.remark(&format!(
                "{name} is paused, and no document has that: on another cluster, give `belfry schedule pause {name} --reason \
                 moved` before an executor connects"
            ))?;
        }
    }
    Ok(())
}

/// An export under way.
struct Exporting<'a> {
    context: &'a Context,
    args: &'a ExportArgs,
    /// Resource names of the objects that the exported schedules use.
    used: BTreeSet<String>,
    count: usize,
}

impl Exporting<'_> {
    fn wants(&self, kind: DocumentKind) -> bool {
        self.args.kind.is_empty() || self.args.kind.contains(&kind)
    }

    /// Tells of something that the documents lack. A file of YAML has it too, for the person who applies it later.
    fn remark(&self, text: &str) -> Result<(), Failure> {
        if !self.wants(DocumentKind::Schedule) {
            return Ok(());
        }
        prose(text);
        match self.context.printer.format() {
            Format::Table | Format::Wide | Format::Yaml => self.context.printer.text(&format!("# {text}\n")),
            Format::Json | Format::Name => Ok(()),
        }
    }

    fn write(&mut self, documents: impl Iterator<Item = Document>) -> Result<(), Failure> {
        let mut text = String::new();
        for document in documents {
            self.used.extend(document.schedule().into_iter().flat_map(uses));
            if self.wants(document.kind()) {
                text += &written(&document, self.context.printer.format())?;
                self.count += 1;
            }
        }
        self.context.printer.text(&text)
    }

    /// Writes those of the given objects that belong to the export (EXPORT-1).
    fn write_used(&mut self, documents: impl Iterator<Item = Document>) -> Result<(), Failure> {
        let parent = self.context.parent();
        let (is_whole, is_everywhere) = (self.args.selector.is_empty(), parent == "namespaces/-");
        let kept: Vec<_> = documents
            .filter(|document| {
                let is_own = match document {
                    Document::Namespace(namespace) => namespace.name == parent,
                    Document::Calendar(_) | Document::Channel(_) | Document::Schedule(_) => true,
                    // Pools belong to no namespace.
                    Document::Pool(_) | Document::Account(_) => false,
                };
                (is_whole && (is_own || is_everywhere)) || self.used.contains(document.name())
            })
            .collect();
        self.write(kept.into_iter())
    }
}

/// Formats a document. By default it is YAML as a person would write it. The other formats have every field.
fn written(document: &Document, format: Format) -> Result<String, Failure> {
    match format {
        Format::Json => json(&exported(document)),
        Format::Name => Ok(format!("{}\n", document.name())),
        Format::Table => Ok("---\n".to_owned() + &yaml(&by_hand(document))?),
        Format::Wide | Format::Yaml => Ok("---\n".to_owned() + &yaml(&exported(document))?),
    }
}

#[cfg(test)]
mod tests {
    use belfry_files::Shape;

    use super::*;
    use crate::output::examples::{self, examples, full};

    #[test]
    fn retired_schedules_and_empty_lists_are_left_out() {
        let owned = |retire_time| {
            let ownership = Some(Box::new(pb::Ownership { retire_time, ..Default::default() }));
            pb::Schedule {
                status: Some(pb::ScheduleStatus { ownership, ..Default::default() }),
                ..Default::default()
            }
        };
        assert!(!is_idle_by_owner(&owned(None)));
        assert!(is_idle_by_owner(&owned(Some(Default::default()))));
        assert!(is_idle_by_owner(&pb::Schedule { each: Some(Box::default()), ..owned(None) }));
    }

    #[test]
    fn export_2_runs_that_are_used_up_are_not_given_again() {
        let exported = |begun_count| {
            let status = Some(pb::ScheduleStatus { begun_count, ..Default::default() });
            let name = "namespaces/shop/schedules/rate".into();
            let mut schedule = pb::Schedule { name, max_runs: 3, status, ..Default::default() };
            (account_for_runs(&mut schedule).unwrap_or_default(), schedule.pause.is_some())
        };
        assert_eq!(exported(0), (String::new(), false));
        let partly = "shop/rate has begun 2 of its 3 runs: on another cluster, set max_runs to 1";
        assert_eq!(exported(2), (partly.to_owned(), false));
        assert!(exported(3).1);
    }

    /// ROUND-1
    #[test]
    fn documents_are_read_back() {
        for choice in 0..4 {
            let namespace = pb::Namespace { name: "namespaces/billing".into(), ..full("Namespace", choice) };
            let pool = pb::Pool { name: "pools/gpu".into(), ..full("Pool", choice) };
            let calendar = pb::Calendar {
                name: "namespaces/billing/calendars/freeze".into(),
                time_zone: "Europe/Berlin".into(),
                days: vec!["*-12-25".into()],
                periods: vec![pb::calendar::Period {
                    start: "2026-11-27T18:00".into(),
                    end: "2026-11-30T06:00".into(),
                }],
                working_days: vec!["2027-02-20".into()],
                ..full("Calendar", choice)
            };
            let mut schedule =
                pb::Schedule { name: "namespaces/ops/schedules/full".into(), ..full("Schedule", choice) };
            schedule.timing.as_mut().unwrap().time_zone = "Europe/Berlin".into();
            for document in [
                Document::Namespace(namespace),
                Document::Pool(pool),
                Document::Calendar(calendar),
                Document::Channel(Box::new(pb::Channel {
                    name: "namespaces/a/channels/b".into(),
                    ..full("Channel", choice)
                })),
                Document::Schedule(Box::new(schedule)),
            ] {
                let declared = json(&document.written().declared()).unwrap();
                for text in [json(&document.written()).unwrap(), yaml(&document.written()).unwrap()] {
                    let read = belfry_apply::documents(
                        &text,
                        &mut Shape::default(),
                        "x",
                        DocumentKind::Schedule,
                        &|_| unreachable!(),
                    );
                    let read = read.unwrap().unwrap().remove(0).unwrap();
                    assert_eq!(json(&read.written().declared()).unwrap(), declared);
                    assert!(json(&read.written()).unwrap().contains(r#""etag":"""#), "{read:?}");
                }
            }
        }
    }

    #[test]
    fn exported_documents_stay_as_they_are() {
        let schedules = examples("Schedule").into_iter().map(Box::new).map(Document::Schedule);
        let pools = examples("Pool").into_iter().map(Document::Pool);
        let calendars = examples("Calendar").into_iter().map(Document::Calendar);
        let namespaces = examples("Namespace").into_iter().map(Document::Namespace);
        let all = schedules.chain(pools).chain(calendars).chain(namespaces);
        let written = |document| yaml(&exported(&document)).unwrap();
        examples::check("exported.txt", &all.map(written).collect::<Vec<_>>().join("---\n"));
    }
}
