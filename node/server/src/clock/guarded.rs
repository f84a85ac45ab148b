//! A clock that keeps to the cluster's time.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use super::lone::{Jump, LoneClock, Newest};
use super::{Clock, Comparison, SharedClock, UnixMillis};

/// Longest time for which a comparison moves the clock forward, or puts it in doubt: several rounds, and a hand-over
/// between two of them. The other clocks may have been set since.
const COMPARISON_COUNTS_FOR: Duration = Duration::from_secs(10);

/// This node's clock, corrected while it differs from the reference by more than the bound.
///
/// - Upholds CLOCK-1: after the first comparison [`Clock::now`] is never later than the reference plus the bound,
///   not even just after the machine's clock has jumped. Until the others confirm the jump, time goes on
///   from the last comparison by the monotonic clock. So nothing fires, expires or is retried early by more
///   than the bound.
/// - Upholds CLOCK-2: a clock that is behind the reference by more than the bound shows the reference, also just after a
///   jump. It shows no time before the date of the log either, unless most clocks are before that date: then the
///   log was dated by wrong clocks.
/// - Upholds CLOCK-5: a node that is alone believes its clock, but a jump ahead only once it has lasted for
///   `jump_held_for`.
/// - CLOCK-6: the time is in doubt while two clocks disagree and no third one decides, and for at most
///   `jump_held_for` while a lone clock is behind its log or its own past. Runs then follow the earlier time. No timing
///   may start, because it would make runs for instants that have passed.
#[derive(Debug)]
pub struct GuardedClock {
    inner: SharedClock,
    bound: Duration,
    jump_held_for: Duration,
    reference: Mutex<Reference>,
    standing: watch::Sender<Standing>,
}

/// The reference that holds the machine's clock back.
#[derive(Default, Debug)]
struct Reference {
    /// The reference at an instant. `None`: the machine's clock is believed as it is.
    time: Option<(Instant, UnixMillis)>,
    /// The date of the log, as far as the clocks allow it.
    floor: Option<UnixMillis>,
    witness: Witness,
}

/// The evidence by which the machine's clock may be found to be behind.
#[derive(Clone, Copy, Debug)]
enum Witness {
    /// The other clocks.
    Others { are_split: bool },
    /// The past of a clock that is alone.
    Past { lone: LoneClock, newest: Newest, newest_at: UnixMillis },
}

impl Default for Witness {
    fn default() -> Self {
        Self::Others { are_split: false }
    }
}

impl Reference {
    /// The reference by now, unless it is too old to move the clock forward.
    fn recent(&self) -> Option<UnixMillis> {
        let (at, time) = self.time?;
        Some(at.elapsed()).filter(|age| *age <= COMPARISON_COUNTS_FOR).map(|age| time.plus(age))
    }
}

/// The standing of this clock among the others.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
enum Standing {
    /// No other node has answered yet.
    #[default]
    NotCompared,
    /// There are no other nodes.
    Alone(Jump),
    /// The result of the last round.
    Compared(Comparison),
}

impl GuardedClock {
    /// Guards `inner`, which is not compared yet.
    pub fn new(inner: SharedClock, bound: Duration, jump_held_for: Duration) -> Arc<Self> {
        let (reference, standing) = (Mutex::default(), watch::Sender::default());
        Arc::new(Self { inner, bound, jump_held_for, reference, standing })
    }

    /// The longest distance from the reference that a clock may have, ahead or behind.
    pub fn bound(&self) -> Duration {
        self.bound
    }

    /// The time of the machine's clock, which is not held back.
    pub fn raw(&self) -> UnixMillis {
        self.inner.now()
    }

    /// The last comparison, or `None` while no other clock is known.
    pub fn comparison(&self) -> Option<Comparison> {
        match &*self.standing.borrow() {
            Standing::Compared(comparison) => Some(comparison.clone()),
            Standing::NotCompared | Standing::Alone(_) => None,
        }
    }

    /// The lead of this clock over the reference, in milliseconds. A clock alone is its own reference, except
    /// for jumps. `None` before the first comparison.
    pub fn ahead_ms(&self) -> Option<i64> {
        match &*self.standing.borrow() {
            Standing::Compared(comparison) => Some(comparison.own_ahead_ms),
            Standing::Alone(Jump::Held(ahead_ms)) => Some(*ahead_ms),
            Standing::Alone(Jump::None | Jump::Lasted(_)) => Some(0),
            Standing::NotCompared => None,
        }
    }

    /// Waits until the clock has been compared with others, or there are no others.
    pub async fn compared(&self) {
        let mut standing = self.standing.subscribe();
        // This cannot fail, because the sender lives as long as this clock.
        standing.wait_for(|standing| *standing != Standing::NotCompared).await.ok();
    }

    /// Returns true while the time may be earlier than the true one by more than the bound (CLOCK-6).
    pub fn is_in_doubt(&self) -> bool {
        let (shown, reference) = (self.raw(), self.reference());
        let is_behind = match reference.witness {
            Witness::Others { are_split } => are_split,
            Witness::Past { newest_at, .. } => shown.plus(self.bound) < newest_at,
        };
        is_behind && reference.recent().is_some()
    }

    /// Takes over a comparison that was made `now`. `logged` is the date of the log.
    pub fn discipline(&self, now: Instant, comparison: Comparison, logged: Option<UnixMillis>) {
        self.hold_to(Reference {
            time: Some((now, comparison.reference)),
            floor: logged.min(Some(comparison.latest)),
            witness: Witness::Others { are_split: comparison.is_split(self.bound) },
        });
        self.standing.send_replace(Standing::Compared(comparison));
    }

    /// Checks `now` the clock of a node without others (CLOCK-5). `logged` is the date of the log.
    pub fn discipline_alone(&self, now: Instant, logged: Option<UnixMillis>) -> Jump {
        let (mut lone, mut newest) = match self.reference().witness {
            Witness::Past { lone, newest, .. } => (lone, newest),
            Witness::Others { .. } => Default::default(),
        };
        let (time, jump) = lone.look(now, self.raw(), self.bound, self.jump_held_for);
        let newest_at = newest.look(now, time, logged, self.jump_held_for);
        // If jumps are not held back, they are not held back between two looks either.
        let time = (!self.jump_held_for.is_zero()).then_some((now, time));
        let (floor, witness) = (logged.min(Some(newest_at)), Witness::Past { lone, newest, newest_at });
        self.hold_to(Reference { time, floor, witness });
        self.standing.send_replace(Standing::Alone(jump));
        jump
    }

    fn reference(&self) -> MutexGuard<'_, Reference> {
        self.reference.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn hold_to(&self, reference: Reference) {
        *self.reference() = reference;
    }
}

impl Clock for GuardedClock {
    fn now(&self) -> UnixMillis {
        let (shown, reference) = (self.inner.now(), self.reference());
        let Some((at, time)) = reference.time else { return shown };
        // CLOCK-1.
        let held = shown.min(time.plus(at.elapsed()).plus(self.bound));
        // CLOCK-2.
        let Some(time) = reference.recent() else { return held };
        let is_behind = matches!(reference.witness, Witness::Others { .. }) && held.plus(self.bound) < time;
        let now = if is_behind { time } else { held };
        reference.floor.map_or(now, |floor| now.max(floor))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::{Reading, ShiftedClock};

    const HELD_FOR: Duration = Duration::from_secs(60);

    #[derive(Debug)]
    struct Monotonic(Instant);

    impl Clock for Monotonic {
        fn now(&self) -> UnixMillis {
            UnixMillis(0).plus(self.0.elapsed())
        }
    }

    fn compare(clock: &GuardedClock, others_show: UnixMillis) {
        compare_with(clock, &[others_show.0; 2], None);
    }

    fn compare_with(clock: &GuardedClock, others: &[i64], logged: Option<i64>) {
        let at = Instant::now();
        let reading = |(node, wall): (u64, &i64)| Reading {
            node,
            wall: UnixMillis(*wall),
            at,
            uncertainty: Duration::ZERO,
        };
        let comparison = Comparison::of(clock.raw(), at, (2..).zip(others).map(reading)).unwrap();
        clock.discipline(at, comparison, logged.map(UnixMillis));
    }

    /// A guarded clock, and the machine's clock behind it, which shows `shows`.
    fn showing(shows: i64) -> (Arc<GuardedClock>, Arc<ShiftedClock>) {
        let shifted = Arc::new(ShiftedClock::new(Arc::new(Monotonic(Instant::now()))));
        shifted.step_ms(shows);
        (GuardedClock::new(shifted.clone(), Duration::from_millis(500), HELD_FOR), shifted)
    }

    fn told(clock: &GuardedClock) -> (i64, bool) {
        (clock.now().0, clock.is_in_doubt())
    }

    #[belfry_limit::test(paused)]
    async fn a_jump_ahead_is_held_back_until_the_others_confirm_it() {
        let shifted = Arc::new(ShiftedClock::new(Arc::new(Monotonic(Instant::now()))));
        let clock = GuardedClock::new(shifted.clone(), Duration::from_millis(500), HELD_FOR);
        compare(&clock, UnixMillis(0));
        shifted.step_ms(3_600_000);
        assert_eq!(clock.now(), UnixMillis(500));
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(clock.now(), UnixMillis(1500), "time goes on");
        compare(&clock, UnixMillis(1000));
        assert_eq!(clock.now(), UnixMillis(1500), "the others do not confirm it");
        compare(&clock, UnixMillis(3_601_000));
        assert_eq!(clock.now(), UnixMillis(3_601_000), "all of them were moved");
    }

    #[belfry_limit::test(paused)]
    async fn clock_2_and_6_the_time_follows_the_most_clocks_and_the_log() {
        // This clock, the others and the date of the log; then the time, and whether it is in doubt.
        for (own, others, logged, expected) in [
            (0, &[60_000, 60_001][..], None, (60_000, false)),
            (59_700, &[60_000, 60_001], Some(59_000), (59_700, false)),
            (59_700, &[60_000, 60_001], Some(60_400), (60_000, false)),
            // Two clocks, of which either may be the wrong one.
            (0, &[60_000], Some(50_000), (50_000, true)),
            (60_000, &[0], Some(50_000), (50_000, true)),
            (60_000, &[900_000], Some(50_000), (60_000, true)),
            // The log was dated by clocks that are right again.
            (60_000, &[60_001], Some(900_000), (60_001, false)),
            (60_000, &[60_001, 900_000], Some(900_000), (60_001, false)),
        ] {
            let (clock, _) = showing(own);
            compare_with(&clock, others, logged);
            assert_eq!(told(&clock), expected, "{own} beside {others:?}, with a log of {logged:?}");
        }
    }

    #[belfry_limit::test(paused)]
    async fn clock_2_a_jump_back_is_not_shown_even_before_the_next_comparison() {
        let (clock, shifted) = showing(60_000);
        compare(&clock, UnixMillis(60_000));
        shifted.step_ms(-30_000);
        tokio::time::advance(Duration::from_millis(900)).await;
        assert_eq!(told(&clock), (60_900, false));
    }

    #[belfry_limit::test(paused)]
    async fn clock_6_the_doubt_ends_when_the_other_clock_is_gone() {
        let (clock, _) = showing(0);
        compare_with(&clock, &[900_000], Some(800_000));
        tokio::time::advance(COMPARISON_COUNTS_FOR + Duration::from_secs(1)).await;
        assert_eq!(told(&clock), (11_000, false));
    }

    #[belfry_limit::test(paused)]
    async fn clock_6_a_lone_clock_behind_its_log_is_believed_after_a_minute() {
        let ((clock, shifted), logged) = (showing(0), Some(UnixMillis(900_000)));
        clock.discipline_alone(Instant::now(), logged);
        assert_eq!(told(&clock), (900_000, true));
        tokio::time::advance(HELD_FOR).await;
        for _ in 0..2 {
            clock.discipline_alone(Instant::now(), logged);
            assert_eq!(told(&clock), (60_000, false));
        }
        shifted.step_ms(-2000);
        assert!(clock.is_in_doubt(), "also before the next look");
        tokio::time::advance(Duration::from_secs(2)).await;
        assert!(!clock.is_in_doubt(), "a short step back is over soon");
    }

    #[belfry_limit::test(paused)]
    async fn clock_5_a_jump_of_a_clock_alone_is_held_back_until_it_has_lasted() {
        let shifted = Arc::new(ShiftedClock::new(Arc::new(Monotonic(Instant::now()))));
        let clock = GuardedClock::new(shifted.clone(), Duration::from_millis(500), HELD_FOR);
        assert_eq!(clock.discipline_alone(Instant::now(), None), Jump::None);
        shifted.step_ms(3_600_000);
        assert_eq!(clock.now(), UnixMillis(500), "also before anybody looked");
        assert_eq!(clock.discipline_alone(Instant::now(), None), Jump::Held(3_600_000));
        assert_eq!(clock.ahead_ms(), Some(3_600_000));
        tokio::time::advance(HELD_FOR).await;
        assert_eq!(clock.now(), UnixMillis(60_500), "time goes on");
        assert_eq!(clock.discipline_alone(Instant::now(), None), Jump::Lasted(3_600_000));
        assert_eq!(clock.now(), UnixMillis(3_660_000));
    }
}
