//! Parses and formats resource names, such as `namespaces/{namespace}/schedules/{schedule}/runs/{run}`, and names reasons.
//! The parameter `max` of a parser is the longest segment that it accepts, in bytes.
//!
//! The id of a run is its nominal time in UTC: `20261123T020000Z` or `20261123T020000.123Z`. A run that a trigger or
//! a resume has made has `-manual` behind it, a run of the seventh backfill of the cluster `-backfill7`, and a repeat
//! `-repeat` with the number of its own row.
//!
//! - NAME-1: each resource has exactly one name: parsing a text and writing it again gives the same text.

use std::fmt;

use belfry_core::run::{Ending, Reason, Report, RunState, Series};
use belfry_core::{BackfillId, Run, RunId, Schedule, ScheduleKey, UnixMillis};
use belfry_proto::v1 as pb;
use belfry_schedule::each::check_schedule;
use belfry_schedule::names::{SegmentError, WILDCARD, check_segment};
use jiff::{Timestamp, tz::Offset};
use thiserror::Error;

const MANUAL: &str = "-manual";
const BACKFILL: &str = "-backfill";
const REPEAT: &str = "-repeat";

/// The reason why a text is not a valid name.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum NameError {
    /// It has other collection words, or another number of segments.
    #[error("`{text}` is not of the form {form}")]
    Form {
        /// The text, cut if it is long.
        text: String,
        /// The expected form.
        form: &'static str,
    },
    /// A segment is too long, or has other characters.
    #[error(transparent)]
    Segment(#[from] SegmentError),
    /// It is not the id of a run.
    #[error(
        "`{text}` is not the id of a run: write its nominal time in UTC, as in 20261123T020000Z, followed by -manual if it was triggered, -backfill7 if backfill 7 made it, or -repeat and its number if it repeats another run"
    )]
    Run {
        /// The text, cut if it is long.
        text: String,
    },
}

/// The id of a run within its schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunKey {
    /// Its nominal time.
    pub nominal_at: UnixMillis,
    /// Its origin: the timing, a trigger, a backfill or a repeat. This tells runs with the same nominal time apart.
    pub series: Series,
}

/// Reads `namespaces/{namespace}`.
pub fn parse_namespace(text: &str, max: usize) -> Result<&str, NameError> {
    let [namespace] = parts(text, ["namespaces"], "namespaces/{namespace}")?;
    check_segment("namespace", namespace, max)?;
    Ok(namespace)
}

/// Reads `namespaces/{namespace}`. The wildcard `namespaces/-` is `None`.
pub fn parse_namespaces(text: &str, max: usize) -> Result<Option<&str>, NameError> {
    let [namespace] = parts(text, ["namespaces"], "namespaces/{namespace}")?;
    segment_or_all("namespace", namespace, max)
}

/// Reads `namespaces/{namespace}/schedules/{schedule}`.
pub fn parse_schedule(text: &str, max: usize) -> Result<ScheduleKey, NameError> {
    let [namespace, name] = parts(text, ["namespaces", "schedules"], SCHEDULE_FORM)?;
    schedule_key(namespace, name, max)
}

/// Reads `namespaces/{namespace}/calendars/{calendar}`.
pub fn parse_calendar(text: &str, max: usize) -> Result<ScheduleKey, NameError> {
    let form = "namespaces/{namespace}/calendars/{calendar}";
    let [namespace, name] = parts(text, ["namespaces", "calendars"], form)?;
    check_segment("namespace", namespace, max)?;
    check_segment("calendar", name, max)?;
    Ok(ScheduleKey::new(namespace, name))
}

/// Reads `namespaces/{namespace}/channels/{channel}`.
pub fn parse_channel(text: &str, max: usize) -> Result<ScheduleKey, NameError> {
    let [namespace, name] =
        parts(text, ["namespaces", "channels"], "namespaces/{namespace}/channels/{channel}")?;
    check_segment("namespace", namespace, max)?;
    check_segment("channel", name, max)?;
    Ok(ScheduleKey::new(namespace, name))
}

/// Reads `namespaces/{namespace}/owners/{owner}`.
pub fn parse_owner(text: &str, max: usize) -> Result<ScheduleKey, NameError> {
    let [namespace, name] = parts(text, ["namespaces", "owners"], "namespaces/{namespace}/owners/{owner}")?;
    check_segment("namespace", namespace, max)?;
    check_segment("owner", name, max)?;
    Ok(ScheduleKey::new(namespace, name))
}

/// Reads `namespaces/{namespace}/archives/{archive}`. The namespace may be the wildcard.
pub fn parse_archive(text: &str, max: usize) -> Result<ScheduleKey, NameError> {
    let [namespace, name] =
        parts(text, ["namespaces", "archives"], "namespaces/{namespace}/archives/{archive}")?;
    segment_or_all("namespace", namespace, max)?;
    check_segment("archive", name, max)?;
    Ok(ScheduleKey::new(namespace, name))
}

/// Writes the name of an archive.
pub fn archive_name(key: &ScheduleKey) -> String {
    format!("namespaces/{}/archives/{}", key.namespace, key.name)
}

/// The name of an archive as commands take it. An archive of all namespaces has only its id.
pub fn short_archive(name: &str) -> String {
    if namespace_of(name) == WILDCARD { last_segment(name).to_owned() } else { short(name) }
}

/// The id of the schedule in the name of a schedule, a run or a backfill. `None` for the wildcard.
pub fn schedule_in(name: &str) -> Option<&str> {
    let mut segments = name.split('/').skip(2);
    let is_of_schedule = segments.next() == Some("schedules");
    segments.next().filter(|id| is_of_schedule && *id != WILDCARD)
}

/// Writes the name of an owner.
pub fn owner_name(key: &ScheduleKey) -> String {
    format!("namespaces/{}/owners/{}", key.namespace, key.name)
}

/// Writes the name of a channel.
pub fn channel_name(key: &ScheduleKey) -> String {
    format!("namespaces/{}/channels/{}", key.namespace, key.name)
}

/// Reads `pools/{pool}`.
pub fn parse_pool(text: &str, max: usize) -> Result<&str, NameError> {
    let [pool] = parts(text, ["pools"], "pools/{pool}")?;
    check_segment("pool", pool, max)?;
    Ok(pool)
}

/// Reads `accounts/{account}`.
pub fn parse_account(text: &str, max: usize) -> Result<&str, NameError> {
    let [account] = parts(text, ["accounts"], "accounts/{account}")?;
    check_segment("account", account, max)?;
    Ok(account)
}

/// Reads `namespaces/{namespace}/schedules/{schedule}/backfills/{number}`.
pub fn parse_backfill(text: &str, max: usize) -> Result<(ScheduleKey, BackfillId), NameError> {
    let form = "namespaces/{namespace}/schedules/{schedule}/backfills/{number}";
    let [namespace, name, number] = parts(text, ["namespaces", "schedules", "backfills"], form)?;
    let id = number.parse().ok().filter(|id: &u64| id.to_string() == number);
    let id = id.ok_or_else(|| NameError::Form { text: cut(text), form })?;
    Ok((schedule_key(namespace, name, max)?, BackfillId(id)))
}

/// Reads `namespaces/{namespace}/repairs/{time}`.
pub fn parse_repair(text: &str, max: usize) -> Result<(&str, UnixMillis), NameError> {
    let form = "namespaces/{namespace}/repairs/{time of its start, as in 20261123T080301.250Z}";
    let [namespace, id] = parts(text, ["namespaces", "repairs"], form)?;
    check_segment("namespace", namespace, max)?;
    let key = parse_run_id(id).filter(|key| key.series == Series::Timing);
    Ok((namespace, key.ok_or_else(|| NameError::Form { text: cut(text), form })?.nominal_at))
}

/// Reads `namespaces/{namespace}/schedules/{schedule}`, where `-` stands for all schedules of the namespace,
/// or of all namespaces in `namespaces/-/schedules/-`.
pub fn parse_schedules(text: &str, max: usize) -> Result<(Option<&str>, Option<&str>), NameError> {
    let [namespace, name] = parts(text, ["namespaces", "schedules"], SCHEDULE_FORM)?;
    let namespace = segment_or_all("namespace", namespace, max)?;
    let name = Some(name).filter(|name| *name != WILDCARD);
    name.map_or(Ok(()), |name| check_schedule(name, max))?;
    if namespace.is_none() && name.is_some() {
        return Err(NameError::Form { text: cut(text), form: "namespaces/-/schedules/-" });
    }
    Ok((namespace, name))
}

/// Reads `namespaces/{namespace}/schedules/{schedule}/runs/{run}`.
pub fn parse_run(text: &str, max: usize) -> Result<(ScheduleKey, RunKey), NameError> {
    let [namespace, name, run] = parts(
        text,
        ["namespaces", "schedules", "runs"],
        "namespaces/{namespace}/schedules/{schedule}/runs/{run}",
    )?;
    let run = parse_run_id(run).ok_or_else(|| NameError::Run { text: cut(run) })?;
    Ok((schedule_key(namespace, name, max)?, run))
}

/// The name of a schedule.
pub fn schedule_name(key: &ScheduleKey) -> String {
    ["namespaces/", &key.namespace, "/schedules/", &key.name].concat()
}

/// The name of a calendar.
pub fn calendar_name(key: &ScheduleKey) -> String {
    belfry_schedule::names::calendar_name(&key.namespace, &key.name)
}

/// The name of a pool.
pub fn pool_name(pool: &str) -> String {
    format!("pools/{pool}")
}

/// The name of a namespace.
pub fn namespace_name(namespace: &str) -> String {
    format!("namespaces/{namespace}")
}

/// The name of an account.
pub fn account_name(account: &str) -> String {
    format!("accounts/{account}")
}

/// The name of a backfill.
pub fn backfill_name(key: &ScheduleKey, id: BackfillId) -> String {
    format!("{}/backfills/{id}", schedule_name(key))
}

/// The name of the repair that began at `at`.
pub fn repair_name(namespace: &str, at: UnixMillis) -> String {
    format!("namespaces/{namespace}/repairs/{}", RunIdText(RunKey { nominal_at: at, series: Series::Timing }))
}

/// The name of a run.
pub fn run_name(key: &ScheduleKey, run: &Run) -> String {
    RunIds::default().name(key, run)
}

/// The last part of the name of a run.
pub(crate) fn run_id(key: RunKey) -> String {
    RunIdText(key).to_string()
}

/// The name of the run that a run repeats. The ledger may have dropped it.
pub fn repeated_name(key: &ScheduleKey, run: &Run) -> Option<String> {
    let series = run.rare.repeats.as_ref()?.series;
    let id = RunIdText(RunKey { nominal_at: run.nominal_at, series });
    Some(format!("{}/runs/{id}", schedule_name(key)))
}

/// A resource name as commands take it: `billing/backup/20261123T020000Z`.
pub fn short(name: &str) -> String {
    name.split('/').skip(1).step_by(2).collect::<Vec<_>>().join("/")
}

/// The namespace in a resource name.
pub fn namespace_of(name: &str) -> &str {
    name.split('/').nth(1).unwrap_or_default()
}

/// The id of a resource within its parent.
pub(crate) fn last_segment(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

/// A key that no other run has, in any cluster. It is also the idempotency key, unless the run has inherited that from another.
pub fn own_key(schedule: &Schedule, run: &Run) -> String {
    RunIds::default().key(schedule, run.into())
}

/// The [`own_key`] of a run of the contract.
pub fn own_key_of(run: &pb::Run) -> String {
    joined([&run.schedule_uid, "-", last_segment(&run.name)])
}

/// The key that names the work of a run (KEY-1). The failed run of 1 June and its repair have the same one.
pub fn period_key(schedule: &Schedule, run: &Run) -> String {
    RunIds::default().key(schedule, RunKey { nominal_at: run.nominal_at, series: run.keys().period })
}

/// The [`period_key`]. Only a remedy from below feature level 11 has another one.
/// The repair of a Job of Kubernetes always has a new one.
pub fn idempotency_key(schedule: &Schedule, run: &Run) -> String {
    RunIds::default().idempotency_key(schedule, run)
}

/// Converts the reason of a run to the contract. The executor's report refines two cases: RESULT_UNKNOWN if it answered without
/// knowing the result, and CANNOT_START if it took the run but could not start the work.
pub fn reason_of(run: &Run, report: Option<&Report>) -> Option<pb::run::Reason> {
    if run.state.is_unknown() && report.is_some_and(|report| report.is_unknown) {
        return Some(pb::run::Reason::ResultUnknown);
    }
    let is_blocked = report.is_some_and(|report| report.blocked().is_some());
    Some(match run.reason()? {
        Reason::NoExecutor if is_blocked => pb::run::Reason::CannotStart,
        stored => reason(stored),
    })
}

/// Converts a reason to the contract.
pub fn reason(reason: Reason) -> pb::run::Reason {
    match reason {
        Reason::Overlap => pb::run::Reason::Overlap,
        Reason::Paused => pb::run::Reason::Paused,
        Reason::CatchUp => pb::run::Reason::CatchUp,
        Reason::NoExecutor => pb::run::Reason::NoExecutor,
        Reason::LeaseLost => pb::run::Reason::LeaseLost,
        Reason::AttemptTimeout => pb::run::Reason::AttemptTimeout,
        Reason::StartDeadline => pb::run::Reason::StartDeadline,
        Reason::ScheduleDeleted => pb::run::Reason::ScheduleDeleted,
        Reason::Blackout => pb::run::Reason::Blackout,
        Reason::Misfire => pb::run::Reason::Misfire,
        Reason::BufferFull => pb::run::Reason::BufferFull,
        Reason::CancelRequested => pb::run::Reason::CancelRequested,
        Reason::Replaced => pb::run::Reason::Replaced,
        Reason::RetryBackoff => pb::run::Reason::RetryBackoff,
        Reason::MaxRuns => pb::run::Reason::MaxRuns,
        Reason::Resolved => pb::run::Reason::Resolved,
        Reason::BackfillCancelled => pb::run::Reason::BackfillCancelled,
        Reason::Restored => pb::run::Reason::Restored,
        Reason::PoolFull => pb::run::Reason::PoolFull,
        Reason::ClusterPaused => pb::run::Reason::ClusterPaused,
        Reason::Withdrawn => pb::run::Reason::Withdrawn,
        Reason::LeftOut => pb::run::Reason::LeftOut,
        Reason::PoolPaused => pb::run::Reason::PoolPaused,
        Reason::NamespaceFull => pb::run::Reason::NamespaceFull,
        Reason::After => pb::run::Reason::After,
        Reason::AfterExcused => pb::run::Reason::AfterExcused,
        Reason::NotNeeded => pb::run::Reason::NotNeeded,
    }
}

/// Converts the state of a run to the contract.
pub fn run_state(state: &RunState) -> pb::run::State {
    match state {
        RunState::Due { .. } => pb::run::State::Due,
        RunState::Running(_) => pb::run::State::Running,
        RunState::Ended { ending, .. } => match ending {
            Ending::Succeeded => pb::run::State::Succeeded,
            Ending::Failed(_) => pb::run::State::Failed,
            Ending::TimedOut => pb::run::State::TimedOut,
            Ending::Unknown(_) => pb::run::State::Unknown,
            Ending::Skipped(_) => pb::run::State::Skipped,
            Ending::Merged { .. } => pb::run::State::Merged,
            Ending::Expired => pb::run::State::Expired,
            Ending::Cancelled(_) => pb::run::State::Cancelled,
        },
    }
}

/// Returns the name of a reason in the contract.
pub fn reason_name(why: Reason) -> &'static str {
    reason(why).as_str_name()
}

impl From<&Run> for RunKey {
    fn from(run: &Run) -> Self {
        Self { nominal_at: run.nominal_at, series: run.series() }
    }
}

/// Names many runs, and caches the last id. Thousands of runs for one instant then format their time only once.
#[derive(Default)]
pub struct RunIds {
    last: Option<(RunKey, String)>,
}

impl RunIds {
    /// See [`run_name`].
    pub fn name(&mut self, key: &ScheduleKey, run: &Run) -> String {
        joined(["namespaces/", &key.namespace, "/schedules/", &key.name, "/runs/", self.of(run.into())])
    }

    /// See [`idempotency_key`].
    pub fn idempotency_key(&mut self, schedule: &Schedule, run: &Run) -> String {
        self.key(schedule, RunKey { nominal_at: run.nominal_at, series: run.keys().idempotency })
    }

    fn key(&mut self, schedule: &Schedule, run: RunKey) -> String {
        let id = self.of(run);
        schedule.uid.with_text(|uid| joined([uid, "-", id]))
    }

    fn of(&mut self, key: RunKey) -> &str {
        let last = self.last.take().filter(|(last, _)| *last == key);
        &self.last.insert(last.unwrap_or_else(|| (key, RunIdText(key).to_string()))).1
    }
}

/// Joins texts. For a few short ones, `concat` takes longer than the rest of naming a run.
fn joined<const N: usize>(parts: [&str; N]) -> String {
    let mut text = String::with_capacity(parts.iter().map(|part| part.len()).sum());
    parts.iter().for_each(|part| text.push_str(part));
    text
}

const SCHEDULE_FORM: &str = "namespaces/{namespace}/schedules/{schedule}";

/// Formats the last segment of a run name.
struct RunIdText(RunKey);

impl fmt::Display for RunIdText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(RunKey { nominal_at, series }) = self;
        let at = Timestamp::from_millisecond(nominal_at.0).map(|instant| Offset::UTC.to_datetime(instant));
        match at {
            Ok(at) if at.year() >= 0 => {
                let date = i32::from(at.year()) * 10_000 + i32::from(at.month()) * 100 + i32::from(at.day());
                let time =
                    i32::from(at.hour()) * 10_000 + i32::from(at.minute()) * 100 + i32::from(at.second());
                write!(f, "{date:08}T{time:06}")?;
                match nominal_at.0.rem_euclid(1000) {
                    0 => f.write_str("Z")?,
                    millis => write!(f, ".{millis:03}Z")?,
                }
            }
            // Timings begin in 1970 and end with the year 2100. Only a proposer with a broken clock gets
            // here.
            Ok(_) | Err(_) => write!(f, "{}ms", nominal_at.0)?,
        }
        match series {
            Series::Timing => Ok(()),
            Series::Manual => f.write_str(MANUAL),
            Series::Backfill(id) => write!(f, "{BACKFILL}{id}"),
            Series::Repeat(id) => write!(f, "{REPEAT}{id}"),
        }
    }
}

fn parse_run_id(text: &str) -> Option<RunKey> {
    let (time, series) = if let Some(time) = text.strip_suffix(MANUAL) {
        (time, Series::Manual)
    } else if let Some((time, id)) = text.split_once(BACKFILL) {
        (time, Series::Backfill(BackfillId(id.parse().ok()?)))
    } else if let Some((time, id)) = text.split_once(REPEAT) {
        (time, Series::Repeat(RunId(id.parse().ok()?)))
    } else {
        (text, Series::Timing)
    };
    let (whole, millis) = match time.strip_suffix('Z')?.split_once('.') {
        Some((whole, millis)) => (whole, millis.parse::<u16>().ok()?),
        None => (time.strip_suffix('Z')?, 0),
    };
    let instant = jiff::civil::DateTime::strptime("%Y%m%dT%H%M%S", whole).ok()?;
    let instant = Offset::UTC.to_timestamp(instant).ok()?;
    let nominal_at = UnixMillis(instant.as_second() * 1000 + i64::from(millis));
    let key = RunKey { nominal_at, series };
    // NAME-1: a text with `.000`, a sign or a leap second would be a second name of the run.
    (RunIdText(key).to_string() == text).then_some(key)
}

fn schedule_key(namespace: &str, name: &str, max: usize) -> Result<ScheduleKey, NameError> {
    check_segment("namespace", namespace, max)?;
    check_schedule(name, max)?;
    Ok(ScheduleKey::new(namespace, name))
}

fn segment_or_all<'a>(part: &'static str, text: &'a str, max: usize) -> Result<Option<&'a str>, NameError> {
    if text == WILDCARD {
        return Ok(None);
    }
    check_segment(part, text, max)?;
    Ok(Some(text))
}

/// Reads the segments between the collection words.
fn parts<'a, const N: usize>(
    text: &'a str,
    collections: [&str; N],
    form: &'static str,
) -> Result<[&'a str; N], NameError> {
    let mut rest = text.split('/');
    let mut values = [""; N];
    for (value, collection) in values.iter_mut().zip(collections) {
        match (rest.next(), rest.next()) {
            (Some(found), Some(next)) if found == collection => *value = next,
            (_, _) => return Err(NameError::Form { text: cut(text), form }),
        }
    }
    if rest.next().is_some() {
        return Err(NameError::Form { text: cut(text), form });
    }
    Ok(values)
}

/// Cuts a text for an error message.
fn cut(text: &str) -> String {
    text.chars().take(80).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX: usize = 16;

    #[test]
    fn runs_are_named_by_their_instant() {
        for (millis, series, id) in [
            (1_795_399_200_000, Series::Timing, "20261123T020000Z"),
            (1_795_399_200_123, Series::Timing, "20261123T020000.123Z"),
            (1_795_399_200_007, Series::Manual, "20261123T020000.007Z-manual"),
            (0, Series::Manual, "19700101T000000Z-manual"),
            (0, Series::Backfill(BackfillId(7)), "19700101T000000Z-backfill7"),
            (0, Series::Repeat(RunId(41)), "19700101T000000Z-repeat41"),
        ] {
            let key = RunKey { nominal_at: UnixMillis(millis), series };
            assert_eq!(RunIdText(key).to_string(), id);
            assert_eq!(parse_run_id(id), Some(key), "{id}");
        }
        let before_christ = RunKey { nominal_at: UnixMillis(-62_200_000_000_000), series: Series::Timing };
        assert_eq!(RunIdText(before_christ).to_string(), "-62200000000000ms");
        let broken = RunKey { nominal_at: UnixMillis(i64::MAX), series: Series::Timing };
        assert_eq!(RunIdText(broken).to_string(), "9223372036854775807ms");
    }

    #[test]
    fn one_of_many_has_the_name_that_it_has_alone() {
        let mut ids = RunIds::default();
        let backfill = |number| Series::Backfill(BackfillId(number));
        for (millis, series, id) in [
            (0, Series::Timing, "19700101T000000Z"),
            (0, Series::Timing, "19700101T000000Z"),
            (0, Series::Manual, "19700101T000000Z-manual"),
            (0, backfill(7), "19700101T000000Z-backfill7"),
            (0, backfill(8), "19700101T000000Z-backfill8"),
            (0, Series::Timing, "19700101T000000Z"),
            (1, Series::Timing, "19700101T000000.001Z"),
        ] {
            assert_eq!(ids.of(RunKey { nominal_at: UnixMillis(millis), series }), id);
        }
    }

    #[test]
    fn each_run_has_one_name() {
        for id in [
            "",
            "Z",
            "20261123T020000",
            "20261123T020000.000Z",
            "20261123T020000.12Z",
            "20261123T020000.+12Z",
            "20261123T020060Z",
            "20261123T020000z",
            "20261123T020000Z-manual-manual",
            "20261123T020000Z-backfill",
            "20261123T020000Z-backfill07",
            "20261123T020000Z-backfill7-manual",
            "2026-11-23T02:00:00Z",
            "+20261123T020000Z",
            "9223372036854775807ms",
        ] {
            assert_eq!(parse_run_id(id), None, "{id}");
        }
    }

    #[test]
    fn names_are_read_and_written() {
        let (key, run) = parse_run("namespaces/a.b/schedules/c-d_1/runs/20261123T020000Z", MAX).unwrap();
        assert_eq!(key, ScheduleKey::new("a.b", "c-d_1"));
        assert_eq!(run.nominal_at, UnixMillis(1_795_399_200_000));
        assert_eq!(parse_schedule(&schedule_name(&key), MAX).unwrap(), key);
        assert_eq!(parse_namespaces("namespaces/-", MAX), Ok(None));
        assert_eq!(parse_namespaces("namespaces/a", MAX), Ok(Some("a")));
        assert_eq!(parse_schedules("namespaces/a/schedules/-", MAX), Ok((Some("a"), None)));
        assert_eq!(parse_schedules("namespaces/-/schedules/-", MAX), Ok((None, None)));
    }

    #[test]
    fn refusals_say_which_part_and_what_would_do() {
        let refused = |text: &str| parse_schedule(text, MAX).unwrap_err().to_string();
        assert_eq!(
            refused("schedules/a"),
            "`schedules/a` is not of the form namespaces/{namespace}/schedules/{schedule}"
        );
        assert_eq!(
            refused("namespaces/a/schedules/12345678901234567"),
            "the schedule has 17 bytes: at most 16 are accepted"
        );
        for text in [
            "namespaces//schedules/a",
            "namespaces/-/schedules/a",
            "namespaces/.a/schedules/a",
            "namespaces/é/schedules/a",
        ] {
            assert!(refused(text).starts_with("the namespace `"), "{text}: {}", refused(text));
        }
        for text in [
            "",
            "namespaces",
            "namespaces/a",
            "namespaces/a/schedules",
            "namespaces/a/schedules/b/runs",
            "x/a/schedules/b",
        ] {
            assert!(refused(text).contains("is not of the form"), "{text}");
        }
        assert!(parse_schedules("namespaces/-/schedules/a", MAX).is_err());
        assert!(
            parse_run("namespaces/a/schedules/b/runs/now", MAX)
                .unwrap_err()
                .to_string()
                .starts_with("`now` is not the id")
        );
    }
}
