//! `belfry schedule history`, and the former definitions to which `belfry schedule set --as-of` goes back.

use belfry_apply::{Change, changes_between};
use belfry_sdk::{Client, ClientError, pb};
use serde::Serialize;

use super::NameArgs;
use crate::commands::apply::change_rows;
use crate::commands::range::{Selection, ZoneArgs};
use crate::commands::{Context, audit};
use crate::exit::{Exit, Failure};
use crate::output::view::{ChangeView, Instant};
use crate::output::{Cell, Printer, Table, prose};
use crate::text;
use crate::times::Toward;

/// Calls that change the schedule itself, or settle its periods. Its runs have rows of their own.
const SHOWN: [&str; 7] = [
    "CreateSchedule",
    "UpdateSchedule",
    "DeleteSchedule",
    "PauseSchedule",
    "ResumeSchedule",
    "Repair",
    "DismissDebt",
];

#[derive(Debug, Serialize)]
struct History {
    schedule: String,
    /// The newest first.
    changes: Vec<Entry>,
}

/// A change of the schedule.
#[derive(Debug, Serialize)]
struct Entry {
    change_time: Option<Instant>,
    caller: String,
    method: String,
    /// The generation that it made. `None` if the definition stayed as it was.
    generation: Option<u64>,
    changes: Vec<Change>,
    /// True for an edit whose former definition retention has dropped. Its `changes` are unknown.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    former_dropped: bool,
    /// The periods of a repair or a dismissal, or the version of a declaration.
    #[serde(skip_serializing_if = "String::is_empty")]
    summary: String,
    #[serde(skip)]
    by: String,
}

pub(super) async fn run(context: &Context, args: &NameArgs) -> Result<(), Failure> {
    let (name, client) = (context.schedule(&args.name)?, context.client()?);
    let changes = changes_of(&client, &name).await?;
    let current = match client.get_schedule(pb::GetScheduleRequest { name: name.clone() }).await {
        Ok(schedule) => Some(schedule),
        Err(ClientError::NotFound(_)) if !changes.is_empty() => None,
        Err(error) => return Err(error.into()),
    };
    let history = History { schedule: name, changes: entries(changes, current) };
    if history.changes.is_empty() && !context.printer.is_document() {
        prose("none of its changes are kept (retention.changes_for, retention.changes_bytes_max)");
        return Ok(());
    }
    let shown = |printer: &Printer| history.changes.iter().map(|entry| entry.shown(printer)).collect();
    context.printer.one(&history, &history.schedule, shown)
}

/// The changes of one schedule, the newest first.
async fn changes_of(client: &Client, name: &str) -> Result<Vec<pb::Change>, Failure> {
    let request = pb::ListChangesRequest {
        parent: format!("namespaces/{}", text::namespace_of(name)),
        resource: name.to_owned(),
        with_former: true,
        ..Default::default()
    };
    let mut changes = Vec::new();
    audit::each_page(client, &request, |page| {
        let own = |change: &pb::Change| {
            (change.resource == name || change.method == "Repair") && SHOWN.contains(&change.method.as_str())
        };
        changes.extend(page.into_iter().filter(own));
        Ok(())
    })
    .await?;
    Ok(changes)
}

/// Compares each definition with the one before it, from the current one backwards.
fn entries(changes: Vec<pb::Change>, current: Option<pb::Schedule>) -> Vec<Entry> {
    let mut after = current;
    let mut entries = Vec::with_capacity(changes.len());
    for mut change in changes {
        let former = change.former.take();
        let former_dropped = change.method == "UpdateSchedule" && former.is_none();
        let (generation, fields) = match (change.method.as_str(), &after) {
            ("UpdateSchedule", Some(after)) if !former_dropped => {
                (Some(after.generation), changes_between(former.as_ref(), after))
            }
            ("CreateSchedule" | "UpdateSchedule", Some(after)) => (Some(after.generation), Vec::new()),
            _other => (None, Vec::new()),
        };
        match change.method.as_str() {
            "UpdateSchedule" | "CreateSchedule" | "DeleteSchedule" => after = former,
            _the_definition_stayed => {}
        }
        let view = ChangeView::from(change);
        entries.push(Entry {
            change_time: Instant::of(view.change_time.as_ref()),
            caller: view.caller.clone(),
            method: view.method.clone(),
            generation,
            changes: fields,
            former_dropped,
            summary: view.summary.clone(),
            by: view.by(),
        });
    }
    entries
}

impl Entry {
    fn shown(&self, printer: &Printer) -> String {
        let verb = match self.method.as_str() {
            "CreateSchedule" => "created",
            "UpdateSchedule" => "changed",
            "DeleteSchedule" => "deleted",
            "PauseSchedule" => "paused",
            "ResumeSchedule" => "resumed",
            "Repair" => "repaired",
            "DismissDebt" => "dismissed",
            other => other,
        };
        let summary = if self.summary.is_empty() { String::new() } else { format!("  {}", self.summary) };
        let generation =
            self.generation.map_or_else(String::new, |generation| format!("  generation {generation}"));
        let time = self.change_time.map_or_else(String::new, |time| time.to_string());
        let dropped = if self.former_dropped { "  (the differences are no longer kept)" } else { "" };
        let head = vec![Cell::from(format!("{time}  {verb} by {}{generation}{summary}{dropped}", self.by))];
        let mut text = printer.lay_out(&mut Table::plain(), &[head]);
        for line in printer.lay_out(&mut Table::plain(), &change_rows(&self.changes)).lines() {
            text.push_str(&format!("  {line}\n"));
        }
        text
    }
}

/// A former definition: that of a generation, or the one in force at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AsOf {
    Generation(u64),
    Time(i64),
}

impl AsOf {
    pub(super) async fn read(context: &Context, name: &String, typed: &str) -> Result<Self, Failure> {
        if let Ok(generation) = typed.parse() {
            return Ok(Self::Generation(generation));
        }
        let selection = Selection::of(context, std::slice::from_ref(name), None);
        let clock = ZoneArgs::default().clock_for(context, &selection, &[Some(typed)]).await?;
        clock.read(typed, Toward::Past).map(Self::Time)
    }

    /// The change that ended this definition, of those that ended one, the newest first.
    fn find(self, ends: &[pb::Change]) -> Option<&pb::Change> {
        match self {
            // Edits of labels or retention keep the number. A generation means the definition that it began with.
            Self::Generation(wanted) => of_last_schedule(ends)
                .filter(|change| change.former.as_ref().is_some_and(|former| former.generation == wanted))
                .last(),
            Self::Time(at) => {
                let is_later =
                    |change: &&pb::Change| change.change_time.as_ref().map_or(0, text::millis) > at;
                ends.iter().take_while(is_later).last()
            }
        }
    }
}

/// Reports whether a change replaced the definition in force. Retention may have dropped its `former`.
fn is_end(change: &pb::Change) -> bool {
    matches!(change.method.as_str(), "CreateSchedule" | "UpdateSchedule" | "DeleteSchedule")
}

/// The changes since the name was last created. Each schedule of a name counts its generations from 1.
fn of_last_schedule(ends: &[pb::Change]) -> impl Iterator<Item = &pb::Change> {
    ends.iter().take_while(|change| change.former.is_some())
}

/// The schedule as it was declared then.
pub(super) async fn as_of(client: &Client, name: &str, as_of: AsOf) -> Result<pb::Schedule, Failure> {
    let changes = changes_of(client, name).await?;
    let read = client.get_schedule(pb::GetScheduleRequest { name: name.to_owned() }).await;
    let current = match read {
        Err(ClientError::NotFound(_)) if !changes.is_empty() => None,
        read => Some(read?),
    };
    let ends: Vec<_> = changes.into_iter().filter(is_end).collect();
    match (as_of.find(&ends), current) {
        (Some(pb::Change { former: Some(former), .. }), _) => Ok(former.clone()),
        (None, Some(current))
            if matches!(as_of, AsOf::Time(_)) || as_of == AsOf::Generation(current.generation) =>
        {
            Err(Failure::new(Exit::Failed, "this is the current definition: there is nothing to change"))
        }
        _unknown => {
            let kept = of_last_schedule(&ends).filter_map(|change| change.former.as_ref());
            let mut kept: Vec<_> = kept.map(|former| former.generation.to_string()).collect();
            kept.dedup();
            let kept = kept.join(", ");
            let kept = if kept.is_empty() { "none".to_owned() } else { kept };
            let why =
                format!("no such definition of this schedule is kept; the earlier generations are: {kept}");
            Err(Failure::new(Exit::NotFound, why))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

    fn schedule(generation: u64, description: &str) -> pb::Schedule {
        let name = "namespaces/a/schedules/b".to_owned();
        pb::Schedule { name, generation, description: description.into(), ..Default::default() }
    }

    fn change(method: &str, former: Option<pb::Schedule>) -> pb::Change {
        let time = prost_types::Timestamp { seconds: 1_795_399_200, nanos: 0 };
        pb::Change {
            caller: "anna".into(),
            method: method.into(),
            change_time: Some(time),
            former,
            ..Default::default()
        }
    }

    #[test]
    fn each_change_is_compared_with_what_it_replaced() {
        let changes = vec![
            change("UpdateSchedule", Some(schedule(1, ""))),
            change("CreateSchedule", None),
            change("DeleteSchedule", Some(schedule(2, "second"))),
            change("PauseSchedule", None),
            change("UpdateSchedule", Some(schedule(1, "first"))),
        ];
        let printer = Printer::new(Format::Table, true);
        let entries = entries(changes, Some(schedule(2, "new")));
        let text: String = entries.iter().map(|entry| entry.shown(&printer)).collect();
        let expected = "2026-11-23T02:00:00Z  changed by anna  generation 2\n  +  description: new\n\
                        2026-11-23T02:00:00Z  created by anna  generation 1\n\
                        2026-11-23T02:00:00Z  deleted by anna\n\
                        2026-11-23T02:00:00Z  paused by anna\n\
                        2026-11-23T02:00:00Z  changed by anna  generation 2\n  -  description: first\n  +  description: second\n";
        assert_eq!(text, expected);
    }

    #[test]
    fn a_dropped_definition_is_not_taken_for_another_one() {
        let changes =
            vec![change("UpdateSchedule", Some(schedule(2, "second"))), change("UpdateSchedule", None)];
        let ends: Vec<_> = changes.iter().filter(|it| is_end(it)).cloned().collect();
        assert_eq!(AsOf::Time(0).find(&ends).map(|change| &change.former), Some(&None));
        let entries = entries(changes, Some(schedule(3, "third")));
        assert_eq!(
            entries[1].shown(&Printer::new(Format::Table, true)),
            "2026-11-23T02:00:00Z  changed by anna  generation 2  (the differences are no longer kept)\n"
        );
    }

    #[test]
    fn a_former_definition_is_found_by_its_generation_or_a_time() {
        let at = |seconds, former| pb::Change {
            change_time: Some(prost_types::Timestamp { seconds, nanos: 0 }),
            ..change("UpdateSchedule", former)
        };
        let ends = [
            at(40, Some(schedule(1, "b"))),
            at(30, None),
            at(20, Some(schedule(2, "a"))),
            at(10, Some(schedule(1, ""))),
        ];
        let found = |as_of: AsOf| {
            as_of.find(&ends).map(|change| change.former.as_ref().map(|it| it.description.clone()))
        };
        assert_eq!(found(AsOf::Generation(1)), Some(Some("b".into())));
        assert_eq!(found(AsOf::Generation(2)), None, "that one belonged to a deleted schedule");
        assert_eq!(AsOf::Generation(1).find(&ends[1..]), None, "the new schedule was never edited");
        let relabelled = [at(20, Some(schedule(1, "second"))), at(10, Some(schedule(1, "first")))];
        assert_eq!(AsOf::Generation(1).find(&relabelled), relabelled.last());
        for (seconds, expected) in
            [(5, Some(Some(""))), (15, Some(Some("a"))), (25, Some(None)), (35, Some(Some("b"))), (40, None)]
        {
            let expected = expected.map(|found: Option<&str>| found.map(str::to_owned));
            assert_eq!(found(AsOf::Time(seconds * 1000)), expected, "{seconds}");
        }
    }
}
