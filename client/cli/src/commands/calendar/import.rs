//! `belfry calendar import`: the events of an `.ics` file become the days and periods of a calendar.
//!
//! Dates become days, and so do times from midnight to midnight that have no zone or have Outlook's all-day mark. Other times
//! become periods. Cancelled events and events without a length are left out.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use belfry_import::ics::{self, Ending, Entries, Event, Lapse};
use belfry_sdk::pb;
use clap::Args;
use jiff::civil::{Date, date};

use crate::commands::Context;
use crate::commands::consequences::YesArgs;
use crate::commands::documents::ChangeArgs;
use crate::exit::Failure;
use crate::output::{Cell, Table, prose, warning};
use crate::text;

/// Whole years after the current one for which rules are expanded.
const YEARS_AHEAD: i16 = 5;

/// Holidays that one warning names.
const LAPSES_SHOWN: usize = 5;

/// The words for a make-up working day in Chinese feeds.
const WORKING_WORDS: [&str; 3] = ["补班", "補班", "上班"];

#[derive(Debug, Args)]
pub(crate) struct ImportArgs {
    /// The calendar, as NAME or NAMESPACE/NAME.
    name: String,
    /// The .ics file, or - for stdin.
    file: PathBuf,
    /// Take only events with this text in their name or description, ignoring case; repeatable.
    #[arg(long, value_name = "TEXT")]
    only: Vec<String>,
    /// Leave out events with this text; repeatable.
    #[arg(long, value_name = "TEXT")]
    except: Vec<String>,
    /// Take events with this text, whatever --only and --except say; repeatable.
    #[arg(long, value_name = "TEXT")]
    also: Vec<String>,
    /// Take events with this text in their name as working days; repeatable.
    #[arg(long, value_name = "TEXT")]
    working: Vec<String>,
    /// The first day to import. Default: the start of last year.
    #[arg(long, value_name = "DATE", value_parser = day)]
    from: Option<Date>,
    /// The last day to import, up to which the calendar counts as complete. By default, five more years are
    /// imported, and the calendar ends with the last event that is taken.
    #[arg(long, value_name = "DATE", value_parser = day)]
    until: Option<Date>,
    #[command(flatten)]
    change: ChangeArgs,
    #[command(flatten)]
    yes: YesArgs,
}

/// The use that an import makes of an event.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    Covered,
    Working,
    LeftOut,
}

pub(super) async fn run(context: &Context, args: &ImportArgs) -> Result<(), Failure> {
    let today = jiff::tz::TimeZone::UTC.to_datetime(jiff::Timestamp::now()).date();
    let first = args.from.unwrap_or(date(today.year() - 1, 1, 1));
    let last = args.until.unwrap_or(date(today.year() + YEARS_AHEAD, 12, 31));
    let bytes = belfry_files::read_bytes(&args.file).map_err(|error| Failure::usage(error.to_string()))?;
    let refused = |why: String| Failure::usage(format!("{}: {why}", belfry_files::title(&args.file)));
    let events = ics::read(bytes, (first, last)).map_err(refused)?;
    let with = |role: Role| events.iter().filter(|event| args.role(event) == role).collect::<Vec<_>>();
    let covered = with(Role::Covered);
    let working = with(Role::Working);
    if let Some(fault) = covered.iter().chain(&working).find_map(|event| event.fault.as_ref()) {
        return Err(refused(format!("{fault} (--except leaves an event out)")));
    }
    args.doubts(&events).iter().for_each(|doubt| warning(doubt));
    let checked = args.check(&events);
    let has_time = |it: &&Event| !it.dates.is_empty() && (!it.is_moment || args.role(it) == Role::Working);
    let events: Vec<_> = events.iter().filter(has_time).collect();
    if events.is_empty() {
        return Err(refused(format!(
            "no event covers any time from {first} to {last}: give another file, or --from and --until"
        )));
    }
    let mut table = Table::new(vec!["EVENT", "TAKEN", "DAYS", "PERIODS", "LAST", "DESCRIPTION"]);
    context.printer.lay_out(&mut table, &args.rows(&events)).lines().for_each(prose);
    checked.map_err(refused)?;
    if events.iter().all(|event| args.role(event) == Role::LeftOut) {
        return Err(refused("--only and --except leave no event: change them".to_owned()));
    }
    let ending = Ending::of(&covered, &working, today, last);
    if !ending.lapses.is_empty() {
        warning(&args.lapses_in_words(&ending));
    }
    prose("");
    let file_name = args.file.file_name().filter(|name| *name != "-").unwrap_or_default().to_string_lossy();
    let source = ics::source(if events[0].feed.is_empty() { &file_name } else { &events[0].feed });
    let dates = || events.iter().flat_map(|event| &event.dates).copied();
    let range = dates().min().unwrap_or(first)..=args.until.or_else(|| dates().max()).unwrap_or(last);
    let entries =
        Entries { source, range, covered, working, ending, from: args.from, until: args.until, today };
    // The edit runs again after a question or a conflict.
    let said = RefCell::new(BTreeSet::new());
    let edit = |calendar: &mut pb::Calendar| {
        for remark in entries.import(calendar).map_err(refused)? {
            if said.borrow_mut().insert(remark.clone()) {
                warning(&remark);
            }
        }
        Ok(())
    };
    super::set::change(context, &args.name, &args.change, args.yes, edit).await
}

impl ImportArgs {
    fn role(&self, event: &Event) -> Role {
        let any = |texts: &[String]| texts.iter().any(|text| has(event, text));
        if any(&self.except) && !any(&self.also) {
            return Role::LeftOut;
        }
        // The description of a holiday often mentions the working days that make up for it.
        if self.working.iter().any(|text| contains(&event.name, text)) {
            return Role::Working;
        }
        let is_chosen = (self.only.is_empty() || any(&self.only)) && !event.is_working_day;
        if is_chosen || any(&self.also) { Role::Covered } else { Role::LeftOut }
    }

    /// Refuses flags that would store wrong days off.
    fn check(&self, events: &[Event]) -> Result<(), String> {
        let mut filters = self.only.iter().chain(&self.except).chain(&self.also);
        if let Some(text) = filters.find(|text| !events.iter().any(|event| has(event, text))) {
            return Err(format!(
                "no event has `{text}` in its name or description: correct that flag, or leave it out"
            ));
        }
        if let Some(text) =
            self.working.iter().find(|text| !events.iter().any(|event| contains(&event.name, text)))
        {
            return Err(format!("no event has `{text}` in its name: correct --working, or leave it out"));
        }
        let is_off =
            |word: &&str| events.iter().any(|it| self.role(it) == Role::Covered && it.name.contains(word));
        match WORKING_WORDS.into_iter().find(is_off) {
            Some(word) => {
                Err(format!("`{word}` marks working days: add --working {word}, or --except {word}"))
            }
            None => Ok(()),
        }
    }

    /// Warnings of events that may not do what the user expects.
    fn doubts(&self, events: &[Event]) -> BTreeSet<String> {
        let mut doubts = BTreeSet::new();
        for event in events.iter().filter(|event| self.role(event) == Role::Covered) {
            if event.is_moment {
                doubts.insert(format!(
                    "event `{:.80}` has no length, and is left out: give it an end, or make it an all-day event", event.name
                ));
            }
            if let Some(zone) = &event.disputed_zone {
                doubts.insert(format!(
                    "the file defines other offsets for {zone} than the zone database, and the import follows the file: if that VTIMEZONE is outdated, remove it"
                ));
            }
            if let Some(zone) = &event.unknown_zone {
                doubts.insert(format!(
                    "X-WR-TIMEZONE `{zone:.80}` is unknown, so times without a zone use that of the calendar or of each schedule: replace it with a name such as Europe/Berlin"
                ));
            }
        }
        if self.working.is_empty()
            && let Some(event) = events.iter().find(|event| event.is_working_day)
        {
            doubts.insert(format!(
                "the file marks working days, such as `{:.80}`: to import them as such, give --working with a part of their names", event.name
            ));
        }
        doubts
    }

    fn lapses_in_words(&self, ending: &Ending) -> String {
        let named = |Lapse { name, last_day }: &Lapse| format!("`{name:.60}` after {last_day}");
        let mut list = ending.lapses.iter().take(LAPSES_SHOWN).map(named).collect::<Vec<_>>().join(", ");
        if ending.lapses.len() > LAPSES_SHOWN {
            list += &format!(", and {} more", ending.lapses.len() - LAPSES_SHOWN);
        }
        match self.until {
            Some(until) => {
                format!("the file has no date for {list}: check that none is missing up to {until}")
            }
            None => format!(
                "the file has no date for {list}, so it is complete only until {}: import a newer file, or give --until if no date is missing",
                ending.last_day
            ),
        }
    }

    /// One row for each name. Those that are taken come first.
    fn rows(&self, events: &[&Event]) -> Vec<Vec<Cell>> {
        let mut by_name = BTreeMap::<_, Vec<&Event>>::new();
        for event in events {
            by_name.entry((self.role(event), event.name.as_str())).or_default().push(event);
        }
        let row = |((role, name), events): ((Role, &str), Vec<&Event>)| {
            let is_days = |event: &Event| role == Role::Working || event.periods.is_empty();
            let days: BTreeSet<_> = events.iter().filter(|it| is_days(it)).flat_map(|it| &it.dates).collect();
            let periods = || events.iter().filter(|it| !is_days(it)).flat_map(|it| &it.periods);
            let taken = match role {
                Role::Covered => "yes",
                Role::Working => "working",
                Role::LeftOut => "no",
            };
            let last = periods()
                .map(|(start, _)| format!("{start:.10}"))
                .chain(days.last().map(ToString::to_string));
            vec![
                text::shortened(name, 60).into(),
                taken.into(),
                days.len().to_string().into(),
                periods().count().to_string().into(),
                last.max().unwrap_or_default().into(),
                text::shortened(&events[0].description, 60).into(),
            ]
        };
        by_name.into_iter().map(row).collect()
    }
}

fn has(event: &Event, text: &str) -> bool {
    contains(&event.name, text) || contains(&event.description, text)
}

fn contains(whole: &str, part: &str) -> bool {
    whole.to_lowercase().contains(&part.to_lowercase())
}

fn day(text: &str) -> Result<Date, &'static str> {
    belfry_timing::parse_date(text).and_then(|_| text.parse().ok()).ok_or("write a date such as 2027-12-31")
}
