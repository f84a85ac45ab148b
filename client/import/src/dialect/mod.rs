//! Reads expressions as other schedulers do. The code follows their behaviour and never calls Belfry's own
//! cron, so that a comparison means something.
//!
//! ```text
//! text ── field ──► sets, stars ──┬─ vixie   days, then civil times: the rule of Debian's cron for odd days
//!                                 └─ robfig  the search of Go's robfig/cron v3: Kubernetes, Dkron
//! text ── systemd ──► sets           days, then civil times
//! ```
//!
//! `field` and `robfig` are in [`belfry_timing::foreign`], because nodes read that dialect, too.
//!
//! - DIALECT-1: fires lie strictly after the instant asked about, and every search is bounded.

pub(super) mod systemd;
pub(super) mod vixie;

use belfry_timing::foreign::{field, robfig};
use jiff::tz::{TimeZone, TimeZoneDatabase};

/// The fires of an entry by the rules of its source. Instants are in milliseconds since the epoch.
#[derive(Clone, Debug)]
pub(super) enum Source {
    Vixie(vixie::Expression, TimeZone),
    Robfig(Box<robfig::Expression>, TimeZone),
    Systemd(Vec<systemd::OnCalendar>, TimeZone),
    Every {
        every_millis: i64,
        /// One of its instants.
        anchor: i64,
    },
    At(i64),
    /// The entry runs only by hand.
    Never,
}

impl Source {
    /// Returns true if the entry runs whenever the local clock shows its time, also in a repeated hour.
    pub(super) fn follows_the_wall(&self) -> bool {
        match self {
            Source::Vixie(expression, _) => expression.follows_the_wall(),
            Source::Robfig(..) => true,
            Source::Systemd(..) | Source::Every { .. } | Source::At(_) | Source::Never => false,
        }
    }

    /// The fires in `(after, until]` in their order, at most `count`.
    pub(super) fn fires(&self, after: i64, until: i64, count: usize) -> Vec<i64> {
        let (after_seconds, until_seconds) = (after.div_euclid(1000), until.div_euclid(1000));
        match self {
            Source::Vixie(expression, zone) => {
                let fires = expression.fires(after_seconds, until_seconds, zone).take(count);
                fires.map(|fire| fire * 1000).collect()
            }
            Source::Robfig(expression, zone) => {
                let fires = expression.fires(after_seconds, zone).take(count);
                fires.take_while(|fire| *fire <= until_seconds).map(|fire| fire * 1000).collect()
            }
            Source::Systemd(events, zone) => {
                let fires = events
                    .iter()
                    .flat_map(|event| event.fires(after_seconds, until_seconds, zone).take(count));
                let fires: std::collections::BTreeSet<i64> = fires.collect();
                fires.into_iter().take(count).map(|fire| fire * 1000).collect()
            }
            Source::Every { every_millis, anchor } => {
                let passed = (after - anchor).div_euclid(*every_millis);
                let first = anchor + (passed + 1) * every_millis;
                let fires = std::iter::successors(Some(first), |fire| fire.checked_add(*every_millis));
                fires.take_while(|fire| *fire <= until).take(count).collect()
            }
            Source::At(at) => (after < *at && *at <= until).then_some(*at).into_iter().collect(),
            Source::Never => Vec::new(),
        }
    }
}

/// The zone of a name, from the data compiled in.
pub(super) fn zone(name: &str) -> Option<TimeZone> {
    TimeZoneDatabase::bundled().get(name).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// DIALECT-1
        #[test]
        fn no_text_panics_and_fires_increase(
            text in "[-0-9*/?,~ a-zA-Z@]{0,30}|([*]|[0-9]{1,2}|[*]/[0-9]{1,2})( ([*]|[0-9]{1,2}|[*]/[0-9]{1,2})){4,5}",
            after in 0_i64..4_000_000_000,
            zone_name in "UTC|Europe/Berlin|Africa/Cairo|Australia/Lord_Howe|America/Havana",
        ) {
            let zone = zone(&zone_name).unwrap();
            let robfig = [robfig::Seconds::None, robfig::Seconds::First]
                .into_iter()
                .filter_map(|seconds| robfig::Expression::parse(&text, seconds).ok())
                .map(|expression| Source::Robfig(Box::new(expression), zone.clone()));
            let vixie = vixie::Expression::parse(&text, belfry_timing::crontab::Cron::Cronie).ok();
            let vixie = vixie.map(|expression| Source::Vixie(expression, zone.clone()));
            for source in robfig.chain(vixie) {
                let (after, until) = (after * 1000, (after + 400 * 86_400) * 1000);
                let fires = source.fires(after, until, 20);
                prop_assert!(fires.first().is_none_or(|first| *first > after));
                prop_assert!(fires.windows(2).all(|pair| pair[0] < pair[1]));
            }
            let _ = belfry_timing::foreign::go::duration(&text);
        }
    }
}
