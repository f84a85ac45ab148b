//! The messages of the contract for people: table rows, screens and sentences.
//!
//! A view gives access to its message. As a document it is that message.

mod account;
mod archive;
mod backfill;
mod calendar;
mod change;
mod channel;
mod cluster;
mod executor;
mod member;
mod namespace;
mod owner;
mod pool;
mod repair;
mod report;
mod run;
mod schedule;
mod schedule_list;

pub(crate) use backfill::BackfillView;
pub(crate) use belfry_schedule::words::{policies, target, timing};
pub(crate) use calendar::{CalendarView, Span};
pub(crate) use cluster::ClusterView;
pub(crate) use member::MemberView;
pub(crate) use report::{OutcomesView, ScheduleReportView};
pub(crate) use run::RunView;
pub(crate) use schedule_list::ListedSchedule;

use std::ops::Deref;

use belfry_document::{Documented, written};
use belfry_sdk::pb;
use serde::{Serialize, Serializer};

use crate::output::Cell;
use crate::text;

/// A message as commands show it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct View<T>(T);

pub(crate) type AccountView = View<pb::Account>;
pub(crate) type ArchiveView = View<pb::Archive>;
pub(crate) type ChangeView = View<pb::Change>;
pub(crate) type ChannelView = View<pb::Channel>;
pub(crate) type ConcernView = View<pb::Concern>;
pub(crate) type DeclarationView = View<pb::Declaration>;
pub(crate) type DiscrepancyView = View<pb::Discrepancy>;
pub(crate) type ExecutorView = View<pb::ExecutorStatus>;
pub(crate) type NamespaceView = View<pb::Namespace>;
pub(crate) type OwnerView = View<pb::Owner>;
pub(crate) type PeriodView = View<pb::Period>;
pub(crate) type PoolView = View<pb::Pool>;
pub(crate) type RepairView = View<pb::RepairStatus>;
pub(crate) type ScheduleView = View<pb::Schedule>;
pub(crate) type SessionView = View<pb::Session>;
pub(crate) type StepView = View<pb::Step>;
pub(crate) type TimingView = View<pb::Timing>;

/// A message with a view.
pub(crate) trait Shown: Documented {
    /// Fills in the defaults that a message may leave out.
    fn complete(&mut self) {}
}

impl Shown for pb::Concern {}
impl Shown for pb::Discrepancy {}
impl Shown for pb::Period {}
impl Shown for pb::RepairStatus {}
impl Shown for pb::Step {}

impl<T: Shown> From<T> for View<T> {
    fn from(mut message: T) -> Self {
        message.complete();
        Self(message)
    }
}

impl<T> Deref for View<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T: Documented> Serialize for View<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        written(&self.0).serialize(serializer)
    }
}

/// An instant, written as RFC 3339.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Instant(pub(crate) i64);

impl Instant {
    /// The instant of a field that may be absent.
    pub(crate) fn of(time: Option<&prost_types::Timestamp>) -> Option<Self> {
        time.map(|time| Self(text::millis(time)))
    }
}

impl std::fmt::Display for Instant {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&belfry_timing::format_time(self.0))
    }
}

impl Serialize for Instant {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&belfry_timing::format_time(self.0))
    }
}

/// The last facts of a calendar, pool or namespace: its description and the time of its last change.
fn described(
    description: &str,
    update_time: Option<&prost_types::Timestamp>,
    now: i64,
) -> impl Iterator<Item = (&'static str, Cell)> {
    let purpose = (!description.is_empty()).then(|| ("For", Cell::from(text::shortened(description, 200))));
    let changed = Instant::of(update_time).map(|time| format!("{time} ({})", text::relative(time.0, now)));
    purpose.into_iter().chain(changed.map(|changed| ("Changed", changed.into())))
}

/// The name of an enum's value in the contract, or its number if a newer node sent it.
pub(crate) fn enum_name<E: TryFrom<i32>>(raw: i32, name: fn(&E) -> &'static str) -> String {
    E::try_from(raw).map_or_else(|_newer| raw.to_string(), |value| name(&value).to_owned())
}

#[cfg(test)]
mod tests {
    use belfry_sdk::pb;

    use super::*;
    use crate::output::examples::{self, examples};
    use crate::output::{json, yaml};

    /// The documents of all examples of a message, as JSON and as YAML.
    fn check<M: prost::Message + Default, V: Serialize>(name: &str, file: &str, view: impl Fn(M) -> V) {
        let written = |message| {
            let view = view(message);
            json(&view).unwrap() + &yaml(&view).unwrap()
        };
        let documents: Vec<_> = examples(name).into_iter().map(written).collect();
        examples::check(file, &documents.join("\n"));
    }

    #[test]
    fn documents_stay_as_they_are() {
        check::<pb::Schedule, _>("Schedule", "schedule.txt", ScheduleView::from);
        check::<pb::Timing, _>("Timing", "timing.txt", TimingView::from);
        check::<pb::Run, _>("Run", "run.txt", RunView::from);
        let spans = vec![Span::new(0, 1000), Span::new(2000, 3000)];
        check("Calendar", "calendar.txt", |calendar| CalendarView::new(calendar, spans.clone(), "UTC"));
        check::<pb::Pool, _>("Pool", "pool.txt", PoolView::from);
        check::<pb::Account, _>("Account", "account.txt", AccountView::from);
        check::<pb::Archive, _>("Archive", "archive.txt", ArchiveView::from);
        check("ArchiveRecord", "archive_record.txt", |record: pb::ArchiveRecord| {
            // Runs and changes have files of their own.
            written(&pb::ArchiveRecord { run: None, change: None, ..record })
        });
        check::<pb::Change, _>("Change", "change.txt", ChangeView::from);
        check::<pb::Namespace, _>("Namespace", "namespace.txt", NamespaceView::from);
        check::<pb::Backfill, _>("Backfill", "backfill.txt", BackfillView::from);
        check::<pb::ClusterStatus, _>("ClusterStatus", "cluster.txt", ClusterView::from);
        check::<pb::ExecutorStatus, _>("ExecutorStatus", "executor.txt", ExecutorView::from);
        check::<pb::Member, _>("Member", "member.txt", MemberView::from);
        check::<pb::NodeStatus, _>("NodeStatus", "node.txt", MemberView::from);
        check::<pb::ScheduleReport, _>("ScheduleReport", "report.txt", ScheduleReportView::from);
    }
}
