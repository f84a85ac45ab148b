//! Estimates the least time that the runs of a plan need, from the rates that limit their starts.

use std::collections::BTreeMap;
use std::time::Duration;

use belfry_core::State;
use belfry_core::object::Rate;

/// A shorter time is not mentioned.
const MENTIONED_MIN: Duration = Duration::from_secs(10);

/// The number of runs that a plan starts, by pool.
#[derive(Debug, Default)]
pub struct Starts {
    /// The starts in pools without a rate.
    unrated: u64,
    by_pool: BTreeMap<String, (Rate, u64)>,
}

impl Starts {
    /// Adds starts in a pool.
    pub fn add(&mut self, state: &State, pool: &str, count: u64) {
        match state.pool(pool).and_then(|pool| pool.rate) {
            Some(rate) => self.by_pool.entry(pool.to_owned()).or_insert((rate, 0)).1 += count,
            None => self.unrated += count,
        }
    }

    /// A sentence about the rate that delays the plan most (CATCH-1), with a leading space. Empty if the delay is short.
    pub fn sentence(&self, shared_per_second: u32) -> String {
        let each_second = |count| Rate { count, per: Duration::from_secs(1) };
        let own = |rate: &Rate| rate.catch_up_per_second(shared_per_second).map(each_second);
        let sharing = self.by_pool.values().filter(|(rate, _)| own(rate).is_none()).map(|(_, starts)| starts);
        let shared = (each_second(shared_per_second), self.unrated + sharing.sum::<u64>());
        let pools = self
            .by_pool
            .iter()
            .map(|(pool, (rate, starts))| (time_needed((own(rate).unwrap_or(*rate), *starts)), Some(pool)));
        let (time, pool) = pools.fold((time_needed(shared), None), Ord::max);
        if time < MENTIONED_MIN {
            return String::new();
        }
        let time = belfry_timing::format_duration(time);
        match pool {
            Some(pool) => {
                format!(" The rate of the pool {pool} lets the last run start after {time} at the earliest.")
            }
            None => format!(
                " At {shared_per_second} catch-up starts a second, the last run starts after {time} at the earliest. \
                 A pool catches up at half of its `--rate`, if that is more."
            ),
        }
    }
}

/// The time from the first start to the last. At 30 a minute, 30 starts need no time, and 31 need a minute.
fn time_needed((rate, starts): (Rate, u64)) -> Duration {
    let periods = starts.saturating_sub(1) / u64::from(rate.count.max(1));
    rate.per.saturating_mul(u32::try_from(periods).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slowest_rate_is_named() {
        let mut starts = Starts { unrated: 500, ..Starts::default() };
        assert_eq!(starts.sentence(50), "");
        starts.unrated = 10_000;
        assert!(
            starts.sentence(50).contains("At 50 catch-up starts a second, the last run starts after 3m19s")
        );
        starts.by_pool.insert("mail".into(), (Rate { count: 30, per: Duration::from_secs(60) }, 121));
        assert!(starts.sentence(50).contains("pool mail lets the last run start after 4m "));
        starts.by_pool.insert("shop".into(), (Rate { count: 200, per: Duration::from_secs(1) }, 30_001));
        assert!(starts.sentence(50).contains("pool shop lets the last run start after 5m "));
    }
}
