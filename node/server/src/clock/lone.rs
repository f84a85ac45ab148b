//! A clock that is compared with no other. A jump ahead is believed once it has lasted.
//!
//! Instants that a clock skips get their rows, and the watermarks move with them and never go back. If jumps
//! were believed at once, one moment in a wrong year would stop a node that is alone until that year.

use std::time::Duration;

use tokio::time::Instant;

use super::UnixMillis;

/// The clock of a node that is alone.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct LoneClock {
    /// The time at the last look.
    believed: Option<(Instant, UnixMillis)>,
    /// The reading of the clock after its jump.
    jumped: Option<(Instant, UnixMillis)>,
}

/// The newest time that a node alone has seen, on its clock or in its log.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Newest {
    time: UnixMillis,
    /// The first look at which the clock was behind that time.
    behind_since: Option<Instant>,
    /// A date of the log that the clock has contradicted for long enough.
    dismissed: Option<UnixMillis>,
}

impl Newest {
    /// The newest time `now`, when the clock shows `shows`. A clock that stays behind it for `held_for` is believed.
    pub(super) fn look(
        &mut self,
        now: Instant,
        shows: UnixMillis,
        logged: Option<UnixMillis>,
        held_for: Duration,
    ) -> UnixMillis {
        let trusted = if logged == self.dismissed { None } else { logged };
        let newest = self.time.max(trusted.unwrap_or_default());
        let since = self.behind_since.unwrap_or(now);
        *self = if shows >= newest {
            Self { time: shows, behind_since: None, ..*self }
        } else if now.duration_since(since) >= held_for {
            Self { time: shows, behind_since: None, dismissed: logged }
        } else {
            Self { time: newest, behind_since: Some(since), ..*self }
        };
        self.time
    }
}

/// The jump ahead of a clock that is compared with no other, in milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Jump {
    /// The clock goes on as before.
    #[default]
    None,
    /// The clock has jumped, and is held back.
    Held(i64),
    /// The clock had jumped, and is believed from now on.
    Lasted(i64),
}

impl LoneClock {
    /// The time that counts `now`, when the clock shows `shows`. A clock has jumped if it is ahead of the
    /// monotonic clock by more than `bound`. It is believed once the jump has lasted for `held_for`.
    pub(super) fn look(
        &mut self,
        now: Instant,
        shows: UnixMillis,
        bound: Duration,
        held_for: Duration,
    ) -> (UnixMillis, Jump) {
        let expected = |(at, time): (Instant, UnixMillis)| time.plus(now.duration_since(at));
        let is_ahead = |of: UnixMillis| shows > of.plus(bound);
        let Some(believed) = self.believed.map(expected).filter(|believed| is_ahead(*believed)) else {
            return self.believe(now, shows, Jump::None);
        };
        let ahead_ms = shows.0 - believed.0;
        // Another jump, in either direction, has to last for a time of its own.
        let goes_on = |jump: &(Instant, UnixMillis)| {
            let expected = expected(*jump);
            !is_ahead(expected) && expected <= shows.plus(bound)
        };
        let jumped = self.jumped.filter(goes_on).unwrap_or((now, shows));
        if now.duration_since(jumped.0) >= held_for {
            return self.believe(now, shows, Jump::Lasted(ahead_ms));
        }
        *self = Self { believed: Some((now, believed)), jumped: Some(jumped) };
        (believed, Jump::Held(ahead_ms))
    }

    fn believe(&mut self, now: Instant, shows: UnixMillis, jump: Jump) -> (UnixMillis, Jump) {
        *self = Self { believed: Some((now, shows)), jumped: None };
        (shows, jump)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600_000;

    /// Looks at a clock several times: (seconds since the first look, the time shown, the expected jump).
    fn check(looks: &[(u64, i64, Jump)]) {
        let (began, mut clock) = (Instant::now(), LoneClock::default());
        for &(seconds, shows, jump) in looks {
            let now = began + Duration::from_secs(seconds);
            let looked =
                clock.look(now, UnixMillis(shows), Duration::from_millis(500), Duration::from_secs(60));
            let time = match jump {
                Jump::Held(ahead_ms) => shows - ahead_ms,
                Jump::None | Jump::Lasted(_) => shows,
            };
            assert_eq!(looked, (UnixMillis(time), jump), "{seconds} s after the first look");
        }
    }

    #[test]
    fn a_jump_ahead_is_believed_after_a_minute() {
        check(&[
            (0, 0, Jump::None),
            (1, 1_400, Jump::None),
            (2, 2_400 + HOUR, Jump::Held(HOUR)),
            (61, 61_400 + HOUR, Jump::Held(HOUR)),
            (62, 62_400 + HOUR, Jump::Lasted(HOUR)),
            (63, 63_400 + HOUR, Jump::None),
        ]);
    }

    #[test]
    fn a_jump_that_is_taken_back_leaves_nothing_behind() {
        check(&[
            (0, 0, Jump::None),
            (1, 1_000 + HOUR, Jump::Held(HOUR)),
            (30, 30_000, Jump::None),
            (90, 90_000, Jump::None),
        ]);
    }

    #[test]
    fn every_jump_has_a_minute_of_its_own() {
        check(&[
            (0, 0, Jump::None),
            (1, 1_000 + 2 * HOUR, Jump::Held(2 * HOUR)),
            (50, 50_000 + HOUR, Jump::Held(HOUR)),
            (70, 70_000 + HOUR, Jump::Held(HOUR)),
            (110, 110_000 + HOUR, Jump::Lasted(HOUR)),
        ]);
    }

    #[test]
    fn a_clock_that_is_set_back_is_believed_at_once() {
        check(&[(0, HOUR, Jump::None), (1, 1_000, Jump::None), (2, 2_000, Jump::None)]);
    }
}
