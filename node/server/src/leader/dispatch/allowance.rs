//! A limit on the number of starts in a period.
//!
//! - RATE-1: no period of the rate's length has more starts than the rate allows.
//!
//! A token bucket with a burst of one period would allow twice the rate after a quiet period. A pool with
//! "100 a minute" would then break the limit of a service that counts to 100 a minute. Therefore each draw is
//! remembered, and its token comes back one period later.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// Draws closer together than this part of the period are merged, and count from the last of them. This
/// bounds the memory and costs less than a hundredth of the rate.
const GRAIN_PARTS: u32 = 128;

/// At most `count` in any period of length `per`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Rate {
    pub(crate) per: Duration,
    pub(crate) count: u32,
}

impl Rate {
    /// The budget for catch-up of a pool with this rate, unless it uses the `shared` starts a second.
    pub(super) fn own_budget(self, shared: u32) -> Option<Self> {
        let count =
            belfry_core::object::Rate { count: self.count, per: self.per }.catch_up_per_second(shared)?;
        Some(Self { per: Duration::from_secs(1), count })
    }
}

/// The unused part of a rate.
#[derive(Debug)]
pub(super) struct Allowance {
    rate: Rate,
    draws: VecDeque<Draw>,
}

#[derive(Debug)]
struct Draw {
    first_at: Instant,
    last_at: Instant,
    count: u32,
}

impl Allowance {
    pub(super) fn new(rate: Rate) -> Self {
        Self { rate, draws: VecDeque::new() }
    }

    /// Changes the rate. Earlier draws still count.
    pub(super) fn set(&mut self, rate: Rate) {
        self.rate = rate;
    }

    /// The number of draws in a whole period.
    pub(super) fn count(&self) -> u32 {
        self.rate.count
    }

    /// The number of draws allowed now.
    pub(super) fn left(&self, now: Instant) -> u32 {
        let drawn = self.counting(now).map(|draw| draw.count).sum();
        self.rate.count.saturating_sub(drawn)
    }

    /// The time at which the next token comes back, if any was taken.
    pub(super) fn next_at(&self, now: Instant) -> Option<Instant> {
        self.counting(now).next().map(|draw| draw.last_at + self.rate.per)
    }

    pub(super) fn draw(&mut self, now: Instant, count: u32) {
        let past = self.draws.partition_point(|draw| draw.last_at + self.rate.per <= now);
        self.draws.drain(..past);
        match self.draws.back_mut() {
            Some(draw) if now.saturating_duration_since(draw.first_at) < self.rate.per / GRAIN_PARTS => {
                draw.last_at = draw.last_at.max(now);
                draw.count += count;
            }
            Some(_) | None => self.draws.push_back(Draw { first_at: now, last_at: now, count }),
        }
    }

    fn counting(&self, now: Instant) -> impl Iterator<Item = &Draw> {
        self.draws.iter().filter(move |draw| draw.last_at + self.rate.per > now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: Rate = Rate { per: Duration::from_secs(1), count: 10 };

    #[test]
    fn a_token_comes_back_a_period_after_it_was_taken() {
        let start = Instant::now();
        let mut allowance = Allowance::new(RATE);
        allowance.draw(start, 4);
        let half = start + RATE.per / 2;
        allowance.draw(half, 6);
        assert_eq!((allowance.left(half), allowance.next_at(half)), (0, Some(start + RATE.per)));
        assert_eq!(allowance.left(start + RATE.per), 4);
        assert_eq!(allowance.left(half + RATE.per), 10);
        assert_eq!(allowance.next_at(half + RATE.per), None);
    }

    #[test]
    fn many_small_draws_are_remembered_in_little_room() {
        let start = Instant::now();
        let mut allowance = Allowance::new(Rate { count: u32::MAX, ..RATE });
        for micros in 0..100_000u32 {
            allowance.draw(start + Duration::from_micros(20) * micros, 1);
        }
        assert!(allowance.draws.len() <= 2 + GRAIN_PARTS as usize, "{}", allowance.draws.len());
        let now = start + Duration::from_secs(2);
        let drawn = u32::MAX - allowance.left(now);
        assert!((50_000..=50_500).contains(&drawn), "{drawn} in the last second");
    }
}
