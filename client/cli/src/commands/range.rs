//! The flags for a range of instants, and the zone in which a command reads and shows times.

use std::time::Duration;

use belfry_sdk::{ClientError, pb};
use belfry_timing::{DurationError, TimeZone, format_time, parse_duration, parse_time};
use clap::Args;

use super::Context;
use crate::exit::Failure;
use crate::text;
use crate::times::Clock;

#[derive(Debug, Default, Args)]
pub(crate) struct RangeArgs {
    /// Only the last hours or days: `12h`.
    #[arg(long, value_name = "DURATION", value_parser = Since::parse, conflicts_with = "from")]
    pub(super) since: Option<Since>,
    /// Instants from this one on: `yesterday`, `2026-11-23`, `09:00` or `2026-11-23T02:00:00Z`.
    #[arg(long, value_name = "TIME")]
    pub(super) from: Option<String>,
    /// Instants before this one. Default: up to now.
    #[arg(long, alias = "until", value_name = "TIME")]
    pub(super) to: Option<String>,
    /// Zone of the times. Default: UTC, but `yesterday`, `2026-11-23` and `09:00` are in the zone of a named schedule.
    #[arg(long, value_name = "ZONE")]
    pub(super) tz: Option<String>,
}

/// The value of `--since`. People write a time there, too.
#[derive(Clone, Debug)]
pub(super) enum Since {
    Back(Duration),
    From(String),
}

impl Since {
    fn parse(typed: &str) -> Result<Self, DurationError> {
        let is_time = || Clock::utc().is_short(typed) || parse_time(typed, &TimeZone::utc()).is_ok();
        match parse_duration(typed) {
            Err(_) if is_time() => Ok(Self::From(typed.to_owned())),
            length => length.map(Self::Back),
        }
    }
}

impl RangeArgs {
    /// Reads the start and the end. `schedules` are the names that the user gave.
    pub(crate) async fn read(
        &self,
        context: &Context,
        schedules: &[String],
    ) -> Result<[Option<prost_types::Timestamp>; 2], Failure> {
        let (from, back) = match &self.since {
            Some(Since::From(typed)) => (Some(typed.as_str()), None),
            Some(Since::Back(length)) => (None, Some(*length)),
            None => (self.from.as_deref(), None),
        };
        let typed = [from, self.to.as_deref()];
        let is_short = |typed: &str| Clock::utc().is_short(typed);
        let has_short = typed.into_iter().flatten().any(is_short);
        let clock = self.clock(context, if has_short { schedules } else { &[] }).await?;
        // A whole time keeps its meaning, whatever the other end is.
        let in_utc = |typed: &str| {
            let at =
                parse_time(typed, &TimeZone::utc()).ok().filter(|_| self.tz.is_none() && !is_short(typed));
            at.map_or_else(|| typed.to_owned(), format_time)
        };
        let typed = typed.map(|typed| typed.map(in_utc));
        let [from, to] = clock.read_range(typed.each_ref().map(Option::as_deref))?;
        let ago = |length: Duration| {
            to.unwrap_or(clock.now).saturating_sub(i64::try_from(length.as_millis()).unwrap_or(i64::MAX))
        };
        Ok([from.or(back.map(ago)), to].map(|at| at.map(text::timestamp)))
    }

    /// The clock of `--tz`, or else that of the schedules.
    pub(crate) async fn clock(&self, context: &Context, schedules: &[String]) -> Result<Clock, Failure> {
        match &self.tz {
            Some(zone) => Clock::of(zone),
            None => clock_of(context, schedules).await,
        }
    }
}

/// The clock of the only schedule that the user has named. Several, none or a deleted one have UTC.
pub(crate) async fn clock_of(context: &Context, schedules: &[String]) -> Result<Clock, Failure> {
    let [name] = schedules else { return Ok(Clock::utc()) };
    match context.client()?.get_schedule(pb::GetScheduleRequest { name: context.schedule(name)? }).await {
        Ok(schedule) => Clock::of(belfry_schedule::after::zone(&schedule)),
        Err(ClientError::NotFound(_) | ClientError::InvalidArgument(_)) => Ok(Clock::utc()),
        Err(error) => Err(error.into()),
    }
}
