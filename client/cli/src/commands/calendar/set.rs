//! `belfry calendar set`.

use std::str::FromStr;

use belfry_sdk::{Client, ClientError, pb};
use belfry_timing::TimeZone;
use clap::Args;

use super::show;
use crate::commands::Context;
use crate::commands::consequences::{Flags, YesArgs, said};
use crate::commands::documents::{self, ChangeArgs};
use crate::commands::entries::{Editor, Entries};
use crate::commands::lists::List;
use crate::exit::Failure;

#[derive(Debug, Args)]
pub(crate) struct SetArgs {
    /// The calendar, as NAME or NAMESPACE/NAME.
    name: String,
    /// Exactly these days: 2026-12-25, or *-12-25 for every year, or @FILE, or none; repeatable or comma-separated.
    #[arg(long, value_name = "DAY", value_parser = List::of_days)]
    day: Vec<List>,
    /// Add this day.
    #[arg(long, value_name = "DAY", value_parser = List::of_days, conflicts_with = "day")]
    add_day: Vec<List>,
    /// Remove this day.
    #[arg(long, value_name = "DAY", value_parser = List::of_days, conflicts_with = "day")]
    remove_day: Vec<List>,
    /// Declare this date a working day, even on a weekend.
    #[arg(long, value_name = "DATE", value_parser = List::of_days)]
    add_working_day: Vec<List>,
    /// Remove this declared working day.
    #[arg(long, value_name = "DATE", value_parser = List::of_days)]
    remove_working_day: Vec<List>,
    /// Exactly these periods: 2026-11-27T18:00/2026-11-30T06:00 in the calendar's zone, or two instants, or 'SAT
    /// 22:00/SUN 06:00' for each week, or 22:00/06:00 for each day, or none.
    #[arg(long, value_name = "START/END", value_delimiter = ',')]
    period: Vec<Period>,
    /// Add this period.
    #[arg(long, value_name = "START/END", value_delimiter = ',', conflicts_with = "period")]
    add_period: Vec<Period>,
    /// Remove this period.
    #[arg(long, value_name = "START/END", value_delimiter = ',', conflicts_with = "period")]
    remove_period: Vec<Period>,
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

/// A period, or `none`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Period(Option<(String, String)>);

impl FromStr for Period {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('/') {
            Some((start, end)) => Ok(Self(Some((start.trim().to_owned(), end.trim().to_owned())))),
            None if text == "none" => Ok(Self(None)),
            None => Err("write START/END, as in 2026-11-27T18:00/2026-11-30T06:00, or none".to_owned()),
        }
    }
}

impl Period {
    fn all(periods: &[Self]) -> impl Iterator<Item = pb::calendar::Period> + '_ {
        periods
            .iter()
            .filter_map(|Self(period)| period.clone())
            .map(|(start, end)| pb::calendar::Period { start, end })
    }
}

impl SetArgs {
    fn is_empty(&self) -> bool {
        let days = self.day.len() + self.add_day.len() + self.remove_day.len();
        let periods = self.period.len() + self.add_period.len() + self.remove_period.len();
        let working_days = self.add_working_day.len() + self.remove_working_day.len();
        days + working_days + periods == 0
            && self.tz.is_none()
            && self.until.is_none()
            && self.description.is_none()
    }

    fn apply(&self, calendar: &mut pb::Calendar, entries: &mut Entries) -> Result<(), Failure> {
        let [days, added, removed] = [&self.day, &self.add_day, &self.remove_day].map(|it| List::joined(it));
        let named = |days: &[String]| days.iter().filter(|day| *day != "none").cloned().collect::<Vec<_>>();
        if !self.day.is_empty() {
            entries.replace("--day", &mut calendar.days, named(&days), String::clone);
        }
        if !self.period.is_empty() {
            let name = |period: &pb::calendar::Period| format!("{}/{}", period.start, period.end);
            entries.replace("--period", &mut calendar.periods, Period::all(&self.period).collect(), name);
        }
        add(&mut calendar.days, named(&added));
        add(&mut calendar.periods, Period::all(&self.add_period));
        for day in &List::joined(&self.remove_working_day) {
            remove(&mut calendar.working_days, day, day)?;
        }
        // A working day would override the new day off.
        calendar.working_days.retain(|day| !days.contains(day) && !added.contains(day));
        add(&mut calendar.working_days, List::joined(&self.add_working_day));
        for day in &removed {
            remove(&mut calendar.days, day, day)?;
        }
        for period in Period::all(&self.remove_period) {
            remove(&mut calendar.periods, &period, &format!("{}/{}", period.start, period.end))?;
        }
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

fn add<T: PartialEq>(entries: &mut Vec<T>, more: impl IntoIterator<Item = T>) {
    for entry in more {
        if !entries.contains(&entry) {
            entries.push(entry);
        }
    }
}

/// Removes an entry. A missing one is an error, because the calendar may have it in another form.
fn remove<T: PartialEq>(entries: &mut Vec<T>, entry: &T, text: &str) -> Result<(), Failure> {
    let before = entries.len();
    entries.retain(|other| other != entry);
    match entries.len() < before {
        true => Ok(()),
        false => Err(Failure::usage(format!(
            "{text} is not in the calendar: `belfry calendar get` shows its contents"
        ))),
    }
}

pub(super) async fn run(context: &Context, args: &SetArgs) -> Result<(), Failure> {
    if args.is_empty() {
        return Err(Failure::usage(
            "nothing to change: give at least one flag, see `belfry calendar set --help`",
        ));
    }
    let editor = Editor::new("--add-day or --add-period", &args.yes.consent(args.change.check.dry_run));
    let edit = |calendar: &mut pb::Calendar| {
        editor.edit(calendar, |calendar, entries| args.apply(calendar, entries))
    };
    change(context, &args.name, &args.change, args.yes, edit).await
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
        line.args.apply(&mut calendar, &mut Entries::default()).map(|()| calendar)
    }

    #[test]
    fn a_working_day_ends_when_it_is_removed_or_becomes_a_day_off() {
        for flag in ["--remove-working-day", "--add-day", "--day"] {
            let mut calendar = changed(&["--add-working-day", "2027-02-20,2027-02-27"]).unwrap();
            Line::parse_from(["x", "holidays", flag, "2027-02-20"])
                .args
                .apply(&mut calendar, &mut Entries::default())
                .unwrap();
            assert_eq!(calendar.working_days, ["2027-02-27"], "{flag}");
        }
    }

    #[test]
    fn days_and_periods_are_replaced_added_and_removed() {
        assert_eq!(changed(&["--day", "2027-01-01,*-05-01"]).unwrap().days, ["2027-01-01", "*-05-01"]);
        assert_eq!(changed(&["--day", "none"]).unwrap().days, [""; 0]);
        let added = changed(&["--add-day", "*-05-01", "--add-day", "2026-12-25"]).unwrap();
        assert_eq!(added.days, ["2026-12-25", "*-05-01"]);
        assert_eq!(changed(&["--add-period", "c/d"]).unwrap().periods.len(), 2);
        assert_eq!(changed(&["--period", "none"]).unwrap().periods, []);
        let removed =
            changed(&["--remove-day", "2026-12-25", "--remove-period", "a/b", "--tz", "none"]).unwrap();
        assert_eq!(removed, pb::Calendar::default());
        let missing = changed(&["--remove-day", "2026-12-26"]).unwrap_err().to_string();
        assert!(missing.starts_with("2026-12-26 is not in the calendar"), "{missing}");
    }
}
