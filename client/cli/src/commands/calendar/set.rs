//! `belfry calendar set`.

use belfry_sdk::{Client, ClientError, pb};
use belfry_timing::TimeZone;
use clap::Args;

use super::show;
use crate::commands::Context;
use crate::commands::consequences::{Flags, YesArgs, said};
use crate::commands::documents::{self, ChangeArgs};
use crate::commands::entries::{self, Change};
use crate::commands::lists::List;
use crate::exit::Failure;

#[derive(Debug, Args)]
pub(crate) struct SetArgs {
    /// The calendar, as NAME or NAMESPACE/NAME.
    name: String,
    /// Add this day: 2026-12-25, or *-12-25 for every year, or @FILE; repeatable or comma-separated.
    #[arg(long, value_name = "DAY", value_parser = List::of_days)]
    day: Vec<List>,
    /// Declare this date a working day, even on a weekend.
    #[arg(long, value_name = "DATE", value_parser = List::of_days)]
    working_day: Vec<List>,
    /// Add this period: 2026-11-27T18:00/2026-11-30T06:00 in the calendar's zone, or two instants, or 'SAT
    /// 22:00/SUN 06:00' for each week, or 22:00/06:00 for each day.
    #[arg(long, value_name = "START/END", value_delimiter = ',', value_parser = period)]
    period: Vec<Change<pb::calendar::Period>>,
    /// Time zone of the days and periods, or none for that of each schedule that uses the calendar.
    #[arg(long, value_name = "ZONE")]
    tz: Option<String>,
    /// The last day for which the calendar is complete, or none. Its end is reported 30 days ahead.
    #[arg(long, value_name = "DATE")]
    until: Option<String>,
    /// Free-text description.
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    yes: YesArgs,
}

fn period(typed: &str) -> Result<Change<pb::calendar::Period>, String> {
    Change::parse(typed, |period| match period.split_once('/') {
        Some((start, end)) => {
            Ok(pb::calendar::Period { start: start.trim().to_owned(), end: end.trim().to_owned() })
        }
        None => Err("write START/END, as in 2026-11-27T18:00/2026-11-30T06:00".to_owned()),
    })
}

/// The entries that some changes add.
fn put<T: Clone>(changes: &[Change<T>]) -> impl Iterator<Item = T> {
    changes
        .iter()
        .filter_map(|change| if let Change::Put(entry) = change { Some(entry.clone()) } else { None })
}

impl SetArgs {
    fn is_empty(&self) -> bool {
        self.day.len() + self.working_day.len() + self.period.len() == 0
            && self.tz.is_none()
            && self.until.is_none()
            && self.description.is_none()
    }

    fn apply(&self, calendar: &mut pb::Calendar) -> Result<(), Failure> {
        let days = List::joined(&self.day);
        entries::edit("--day", &mut calendar.days, &days, String::clone)?;
        let name = |period: &pb::calendar::Period| format!("{}/{}", period.start, period.end);
        entries::edit("--period", &mut calendar.periods, &self.period, name)?;
        // A working day would override the new day off.
        calendar.working_days.retain(|day| !days.contains(&Change::Put(day.clone())));
        entries::edit(
            "--working-day",
            &mut calendar.working_days,
            &List::joined(&self.working_day),
            String::clone,
        )?;
        // An entry that is set by hand outlasts the next import.
        let mut by_hand = pb::Calendar::default();
        by_hand.days.extend(put(&days));
        by_hand.working_days.extend(put(&List::joined(&self.working_day)));
        by_hand.periods.extend(put(&self.period));
        let by_hand = belfry_schedule::calendar_entries::names(&by_hand);
        calendar.sources.retain(|entry, _| !by_hand.contains(entry));
        if let Some(zone) = &self.tz {
            calendar.time_zone = if zone == "none" { String::new() } else { zone.clone() };
        }
        if let Some(until) = &self.until {
            calendar.complete_until = if until == "none" { String::new() } else { until.clone() };
        }
        if let Some(description) = &self.description {
            calendar.description.clone_from(description);
        }
        Ok(())
    }
}

pub(super) async fn run(context: &Context, args: &SetArgs) -> Result<(), Failure> {
    if args.is_empty() {
        return Err(Failure::usage(
            "nothing to change: give at least one flag, see `belfry calendar set --help`",
        ));
    }
    change(context, &args.name, &args.change, args.yes, |calendar| args.apply(calendar)).await
}

/// Changes a calendar or creates it, and shows it.
pub(super) async fn change(
    context: &Context,
    name: &str,
    change: &ChangeArgs,
    yes: YesArgs,
    apply: impl Fn(&mut pb::Calendar) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let (name, client) = (context.calendar(name)?, context.client()?);
    let read = async || read(&client, &name).await;
    let put = async |calendar: &pb::Calendar, flags: Flags| {
        let calendar = pb::Calendar { etag: change.etag(&calendar.etag), ..calendar.clone() };
        let request = pb::PutCalendarRequest {
            calendar: Some(calendar),
            request_id: change.request.id(),
            validate_only: flags.validate_only,
            explain: flags.explain,
        };
        client.put_calendar(request).await
    };
    let consent = yes.consent(change.check.dry_run);
    let mut checked = Vec::new();
    if consent.may_ask() {
        let mut calendar = read().await?;
        apply(&mut calendar)?;
        checked.push(calendar);
    }
    let flags = consent.obtain(&checked, &put).await?;
    let write = async |calendar: pb::Calendar| put(&calendar, flags).await.map(said);
    let calendar = documents::change(change, read, apply, write).await?;
    show(context, calendar, &TimeZone::utc())
}

/// The calendar, or an empty one of this name.
pub(super) async fn read(client: &Client, name: &str) -> Result<pb::Calendar, ClientError> {
    let read = client.get_calendar(pb::GetCalendarRequest { name: name.to_owned() }).await;
    documents::or_new(read, || pb::Calendar { name: name.to_owned(), ..Default::default() })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: SetArgs,
    }

    fn changed(words: &[&str]) -> Result<pb::Calendar, Failure> {
        let line = Line::parse_from(["x", "holidays"].iter().chain(words));
        let mut calendar = pb::Calendar {
            days: vec!["2026-12-25".into()],
            periods: vec![pb::calendar::Period { start: "a".into(), end: "b".into() }],
            time_zone: "Europe/Berlin".into(),
            ..Default::default()
        };
        line.args.apply(&mut calendar).map(|()| calendar)
    }

    #[test]
    fn a_working_day_ends_when_it_is_removed_or_becomes_a_day_off() {
        for flag in ["--working-day=2027-02-20-", "--day=2027-02-20"] {
            let mut calendar = changed(&["--working-day", "2027-02-20,2027-02-27"]).unwrap();
            Line::parse_from(["x", "holidays", flag]).args.apply(&mut calendar).unwrap();
            assert_eq!(calendar.working_days, ["2027-02-27"], "{flag}");
        }
    }

    #[test]
    fn an_entry_that_is_set_by_hand_leaves_its_feed() {
        let sources =
            ["2026-12-25", "a/b", "working 2027-02-20", "2027-01-01"].map(|it| (it.into(), "Bank".into()));
        let mut calendar = pb::Calendar { sources: sources.into(), ..Default::default() };
        let line = ["x", "holidays", "--day=2026-12-25", "--period=a/b", "--working-day=2027-02-20"];
        Line::parse_from(line).args.apply(&mut calendar).unwrap();
        assert_eq!(Vec::from_iter(calendar.sources.keys()), ["2027-01-01"]);
    }

    #[test]
    fn days_and_periods_are_replaced_added_and_removed() {
        assert_eq!(changed(&["--day", "none,2027-01-01,*-05-01"]).unwrap().days, ["2027-01-01", "*-05-01"]);
        assert_eq!(changed(&["--day", "none"]).unwrap().days, [""; 0]);
        let added = changed(&["--day", "*-05-01", "--day", "2026-12-25"]).unwrap();
        assert_eq!(added.days, ["2026-12-25", "*-05-01"]);
        assert_eq!(changed(&["--period", "c/d"]).unwrap().periods.len(), 2);
        assert_eq!(changed(&["--period", "none"]).unwrap().periods, []);
        let removed = changed(&["--day", "2026-12-25-", "--period", "a/b-", "--tz", "none"]).unwrap();
        assert_eq!(removed, pb::Calendar::default());
        let missing = changed(&["--day", "2026-12-26-"]).unwrap_err().to_string();
        assert!(missing.ends_with("2026-12-26: it is not there"), "{missing}");
    }
}
