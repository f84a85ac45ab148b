//! `PreviewTiming`: when a timing would fire, and how that differs from a schedule as it is.

use belfry_core::account::Right;
use belfry_core::definition::Timing;
use belfry_core::{ScheduleKey, UnixMillis};
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;
use belfry_schedule::names::check_segment;
use belfry_timing::{Budget, HashSeed, Spent, TimeZone, Warning, format_clock, format_duration};
use pb::rule::Rule;
use prost::Message as _;

use super::report::instant;
use super::{Api, Freshness, QUESTIONS_MAX, encode};
use crate::access::Caller;
use crate::codec::definition::declared;
use crate::errors::ApiError;
use crate::names;
use crate::shares::pace::breathe;
use crate::timings::{CompiledTiming, Timings};

/// Fires in an answer.
const FIRES_MAX: usize = 1000;
const FIRES_DEFAULT: usize = 10;
/// The begin of the fields that readers of schedules name. A preview has its timing at the top.
const OF_SCHEDULE: &str = "schedule.";

impl Api {
    pub(super) async fn preview_timing_of(
        &self,
        caller: &Caller,
        request: pb::PreviewTimingRequest,
        freshness: Freshness,
    ) -> Result<pb::TimingPreview, ApiError> {
        let mut found = Violations::default();
        let namespace = found.take("parent", names::parse_namespace(&request.parent, self.name_max()));
        if !request.schedule_id.is_empty() {
            found.take("schedule_id", check_segment("schedule", &request.schedule_id, self.name_max()));
        }
        let count = read_count(request.count, &mut found);
        let from = request.from_time.as_ref().map_or_else(|| self.0.clock.now(), instant);
        let namespace = found.or(namespace)?;
        let permit = caller.may(Right::View, namespace)?;
        self.barrier(&permit, freshness).await?;

        let key = ScheduleKey::new(namespace, request.schedule_id.as_str());
        let current = self.0.replica.read(|state| {
            let schedule = state.schedule_named(&key)?;
            Some((schedule.definition.clone(), encode::Uncompiled::of(state, &self.0.timings, schedule)))
        });
        let (stored, current) = match current {
            Some((definition, timing)) => (declared(&definition), timing.compile()),
            None => (pb::Schedule::default(), None),
        };
        let mut found = Violations::default();
        let written = request.timing.clone().unwrap_or_default();
        let timing = self.reader(&key, &stored).timing(request.timing, &mut found);
        let timing = found.or(timing).map_err(|found| at_the_top(&found))?;
        if let Some(delay) = fixed_delay(&timing) {
            return Ok(of_delay(delay));
        }
        let compiled = self.compile_unstored(namespace, &timing)?;
        let zone = TimeZone::parse(&timing.time_zone).unwrap_or_else(|_| TimeZone::utc());
        let seed = HashSeed::new(&key.namespace, &key.name);
        let mut preview = preview(&compiled, current.as_ref(), &zone, from, count).await.map_err(|Spent| {
            let why = "is too high for this timing, whose exclusions make each fire costly to find: ask for fewer";
            Violations::one("count", why, belfry_schedule::INVALID_FIELD)
        })?;
        // The warnings quote the steps of `H/7`, which the normal form has resolved.
        let as_written = belfry_schedule::compile_as_written(&written, seed);
        let of_text = as_written.iter().flat_map(|timing| timing.warnings()).map(ToString::to_string);
        preview.warnings.splice(0..0, of_text);
        if let Some(spread) = timing.spread.and_then(|spread| spread.try_into().ok()) {
            let spread = format_duration(spread);
            preview.description.push_str(&format!(
                " Each begins up to {spread} later, by an offset that is fixed per schedule."
            ));
        }
        Ok(preview)
    }

    /// Compiles a timing that is not stored, with the calendars of its namespace.
    fn compile_unstored(&self, namespace: &str, timing: &pb::Timing) -> Result<CompiledTiming, ApiError> {
        let used = timing.calendars.iter().map(|used| used.calendar.clone()).collect();
        let mut rules = Timing::of(timing.encode_to_vec());
        rules.calendars = used;
        let calendars = self.0.replica.read(|state| {
            let mut found = Violations::default();
            for (index, calendar) in rules.calendars.iter().enumerate() {
                if state.calendar(&ScheduleKey::new(namespace, calendar.as_str())).is_none() {
                    let why = format_args!("there is no calendar {calendar} in namespace {namespace}");
                    found.add(format_args!("timing.calendars[{index}].calendar"), why);
                }
            }
            found.check()?;
            Ok::<_, ApiError>(self.0.timings.calendars(state, namespace, &rules)?)
        })?;
        Ok(Timings::compile_once(&rules, &calendars)?)
    }
}

fn read_count(asked: i32, found: &mut Violations) -> usize {
    match usize::try_from(asked) {
        Ok(0) => FIRES_DEFAULT,
        Ok(count) => count.min(FIRES_MAX),
        Err(_) => {
            found.add("count", "must not be negative");
            FIRES_DEFAULT
        }
    }
}

/// The violations with the names that their fields have in this request.
fn at_the_top(found: &Violations) -> Violations {
    let mut renamed = Violations::default();
    for one in found.all() {
        let field = one.field.strip_prefix(OF_SCHEDULE).unwrap_or(&one.field);
        renamed.add_for(field, &one.description, one.reason);
    }
    renamed
}

fn fixed_delay(timing: &pb::Timing) -> Option<std::time::Duration> {
    timing.include.iter().find_map(|rule| match &rule.rule {
        Some(Rule::FixedDelay(fixed)) => fixed.delay?.try_into().ok(),
        Some(
            Rule::Cron(_)
            | Rule::Quartz(_)
            | Rule::Interval(_)
            | Rule::AtTime(_)
            | Rule::AtLocalTime(_)
            | Rule::Calendar(_),
        )
        | None => None,
    })
}

/// The preview of a timing whose instants follow from the ends of runs.
fn of_delay(delay: std::time::Duration) -> pb::TimingPreview {
    let description = format!("{} after the end of the last run.", format_duration(delay));
    pb::TimingPreview { description, ..Default::default() }
}

/// Computes the next fires of a timing, and those that it adds to and removes from the current one.
async fn preview(
    timing: &CompiledTiming,
    current: Option<&CompiledTiming>,
    zone: &TimeZone,
    from: UnixMillis,
    count: usize,
) -> Result<pb::TimingPreview, Spent> {
    let mut search = Search(Budget::new(QUESTIONS_MAX));
    let (mut fires, mut added, mut removed) = (Vec::new(), Vec::new(), Vec::new());
    let mut last = from.0;
    while fires.len() < count
        && let Some(at) = search.next(timing, last).await?
    {
        let shown = fire(timing, zone, at);
        if let Some(current) = current
            && !search.has(current, at).await?
        {
            added.push(shown.clone());
        }
        fires.push(shown);
        last = at;
    }
    // A timing that ends removes every later fire of the current one: name as many as were asked for.
    let (until, removed_max) = if fires.len() == count { (last, FIRES_MAX) } else { (i64::MAX, count) };
    let mut last = from.0;
    while let Some(current) = current
        && removed.len() < removed_max
        && let Some(at) = search.next(current, last).await?.filter(|at| *at <= until)
    {
        if !search.has(timing, at).await? {
            removed.push(fire(current, zone, at));
        }
        last = at;
    }
    let never = timing.warnings().iter().filter(|warning| matches!(warning, Warning::NeverFires));
    Ok(pb::TimingPreview {
        description: timing.describe(),
        warnings: never.chain(&timing.warnings_from(from.0)).map(ToString::to_string).collect(),
        fires,
        added,
        removed,
    })
}

/// The searches of one preview.
struct Search(Budget);

impl Search {
    async fn next(&mut self, timing: &CompiledTiming, after: i64) -> Result<Option<i64>, Spent> {
        breathe().await;
        self.0.next(timing, after)
    }

    async fn has(&mut self, timing: &CompiledTiming, at: i64) -> Result<bool, Spent> {
        Ok(self.next(timing, at.saturating_sub(1)).await? == Some(at))
    }
}

fn fire(timing: &CompiledTiming, zone: &TimeZone, at: i64) -> pb::Fire {
    let (local_time, note) = (format_clock(at, zone), note(timing, zone, at));
    pb::Fire { time: Some(encode::timestamp(UnixMillis(at))), local_time, note }
}

/// The effects of a change of the clocks and of a freeze on a fire.
fn note(timing: &CompiledTiming, zone: &TimeZone, at: i64) -> String {
    let mark = timing.mark(at).map(|mark| mark.to_string());
    let freeze = timing.freeze_at(at).map(|(calendar, end)| {
        format!("starts nothing: calendar {calendar} freezes it until {}", format_clock(end, zone))
    });
    mark.into_iter().chain(freeze).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use belfry_timing::{NeverFiring, parse_time};

    use super::*;

    fn cron(expression: &str, zone: &TimeZone) -> CompiledTiming {
        CompiledTiming::parse_cron(expression, zone, NeverFiring::Allow, &HashSeed::new("", "")).unwrap()
    }

    fn shown(fires: &[pb::Fire]) -> Vec<String> {
        fires.iter().map(|fire| format!("{} {}", fire.local_time, fire.note).trim_end().to_owned()).collect()
    }

    #[belfry_limit::test]
    async fn an_edit_adds_and_removes_fires_up_to_the_last_one_shown() {
        let zone = TimeZone::parse("Europe/Berlin").unwrap();
        let from = UnixMillis(parse_time("2026-03-28T00:00", &zone).unwrap());
        let (new, old) = (cron("30 2 * * *", &zone), cron("30 2,14 * * 6", &zone));
        let preview = preview(&new, Some(&old), &zone, from, 3).await.unwrap();
        assert_eq!(
            shown(&preview.fires),
            [
                "Sat 2026-03-28 02:30:00 CET",
                "Sun 2026-03-29 03:00:00 CEST for 2026-03-29T02:30:00, which a clock change skips",
                "Mon 2026-03-30 02:30:00 CEST"
            ]
        );
        assert_eq!(shown(&preview.added), shown(&preview.fires)[1..]);
        assert_eq!(shown(&preview.removed), ["Sat 2026-03-28 14:30:00 CET"]);
    }

    #[belfry_limit::test]
    async fn a_timing_that_ends_removes_as_many_as_were_asked_for() {
        let zone = TimeZone::utc();
        let never =
            preview(&cron("0 0 30 2 *", &zone), Some(&cron("* * * * *", &zone)), &zone, UnixMillis(0), 5)
                .await
                .unwrap();
        assert_eq!((never.fires.len(), never.added.len(), never.removed.len()), (0, 0, 5));
        assert_eq!(never.warnings.len(), 1, "{:?}", never.warnings);
        let alone = preview(&cron("* * * * *", &zone), None, &zone, UnixMillis(0), 5).await.unwrap();
        assert_eq!((alone.fires.len(), alone.added.len(), alone.removed.len()), (5, 0, 0));
    }
}
