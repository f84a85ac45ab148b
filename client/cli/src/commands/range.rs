//! The flags for a range of instants, and the zone in which a command reads and shows times.
//!
//! - TYPED-1: a time without an offset is in the zone of `--tz`, or else in the zone that the selected schedules share. If they share
//!   none, the command is refused.

use std::collections::BTreeSet;
use std::time::Duration;

use belfry_sdk::{Client, ClientError, pb};
use belfry_timing::{DurationError, TimeZone, parse_duration, parse_time};
use clap::Args;

use super::Context;
use super::common::{Selector, schedules};
use crate::exit::{Exit, Failure};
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
    #[command(flatten)]
    pub(super) zone: ZoneArgs,
}

#[derive(Debug, Default, Args)]
pub(crate) struct ZoneArgs {
    /// Zone of the times that have no offset. Default: the zone that the selected schedules share.
    #[arg(long, value_name = "ZONE")]
    tz: Option<String>,
}

/// The schedules that a command is about: those with these names, or else those of `parent` with these labels.
pub(crate) struct Selection<'a> {
    pub(crate) names: &'a [String],
    pub(crate) selector: Option<&'a Selector>,
    pub(crate) parent: String,
}

impl<'a> Selection<'a> {
    /// A selection in the command's namespace.
    pub(crate) fn of(context: &Context, names: &'a [String], selector: Option<&'a Selector>) -> Self {
        Self { names, selector, parent: context.parent() }
    }

    /// Their zones. It stops at the second.
    async fn zones(&self, context: &Context) -> Result<BTreeSet<String>, Failure> {
        let (client, mut zones) = (context.client()?, BTreeSet::new());
        let zone =
            |schedule: &pb::Schedule| text::zone_or_utc(belfry_schedule::after::zone(schedule)).to_owned();
        for name in self.names {
            match client.get_schedule(pb::GetScheduleRequest { name: context.schedule(name)? }).await {
                Err(ClientError::NotFound(_)) => {
                    let why = format!(
                        "there is no schedule {name}, so its zone is not known: check the name, or write a whole time with its offset"
                    );
                    return Err(Failure::new(Exit::NotFound, why));
                }
                read => zones.insert(zone(&read?)),
            };
        }
        let parents = if self.names.is_empty() { viewable(&client, &self.parent).await? } else { Vec::new() };
        for parent in parents {
            let mut pages = schedules(&client, &parent);
            while zones.len() < 2
                && let Some(page) = pages.next().await?
            {
                zones.extend(
                    page.iter().filter(|it| self.selector.is_none_or(|all| all.fits(&it.labels))).map(zone),
                );
            }
        }
        Ok(zones)
    }
}

/// The parents whose lists make up that of `parent`. An account that may view only some namespaces cannot list all at once.
async fn viewable(client: &Client, parent: &str) -> Result<Vec<String>, Failure> {
    if parent == "namespaces/-"
        && let Some(account) = client.who_am_i(pb::WhoAmIRequest {}).await?.account
        && !account.admin
        && !account.namespaces.contains_key("*")
    {
        return Ok(account.namespaces.keys().map(|name| format!("namespaces/{name}")).collect());
    }
    Ok(vec![parent.to_owned()])
}

impl ZoneArgs {
    /// The clock by which some times are read (TYPED-1).
    pub(crate) async fn clock_for(
        &self,
        context: &Context,
        selection: &Selection<'_>,
        typed: &[Option<&str>],
    ) -> Result<Clock, Failure> {
        let local = typed.iter().flatten().find(|typed| Clock::needs_zone(typed));
        let (None, Some(local)) = (&self.tz, local) else {
            return Clock::of(self.tz.as_deref().unwrap_or_default());
        };
        match &Vec::from_iter(selection.zones(context).await?)[..] {
            [] => Ok(Clock::utc()),
            [shared] => Clock::of(shared),
            [one, other, ..] => Err(Failure::usage(format!(
                "`{local}` needs a zone, because the schedules have several, such as {one} and {other}: add --tz {one}"
            ))),
        }
    }

    /// The clock by which times are shown: that of `--tz`, that which the named schedules share, or UTC.
    pub(crate) async fn clock(&self, context: &Context, names: &[String]) -> Result<Clock, Failure> {
        if self.tz.is_some() || names.is_empty() {
            return Clock::of(self.tz.as_deref().unwrap_or_default());
        }
        let zones = Selection::of(context, names, None).zones(context).await.unwrap_or_default();
        if let [shared] = &Vec::from_iter(zones)[..] { Clock::of(shared) } else { Ok(Clock::utc()) }
    }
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
    /// Reads the start and the end.
    pub(crate) async fn read(
        &self,
        context: &Context,
        selection: &Selection<'_>,
    ) -> Result<[Option<prost_types::Timestamp>; 2], Failure> {
        let (from, back) = match &self.since {
            Some(Since::From(typed)) => (Some(typed.as_str()), None),
            Some(Since::Back(length)) => (None, Some(*length)),
            None => (self.from.as_deref(), None),
        };
        let typed = [from, self.to.as_deref()];
        let [from, to] = self.zone.clock_for(context, selection, &typed).await?.read_range(typed)?;
        let ago = |length: Duration| {
            to.unwrap_or_else(text::now_millis)
                .saturating_sub(i64::try_from(length.as_millis()).unwrap_or(i64::MAX))
        };
        Ok([from.or(back.map(ago)), to].map(|at| at.map(text::timestamp)))
    }
}
