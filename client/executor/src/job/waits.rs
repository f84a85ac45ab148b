//! The obstacle that keeps a run from its work, and its duration, for people.

use std::fmt;
use std::time::Duration;

use tokio::time::Instant;

use super::verdict::Wait;

/// The latest wait, if there is one.
#[derive(Default)]
pub(super) struct Waits(Option<(Wait, Instant)>);

impl Waits {
    pub(super) fn note(&mut self, wait: Wait) -> String {
        let since = match &self.0 {
            Some((former, since)) if former.cause == wait.cause => *since,
            Some(_) | None => Instant::now(),
        };
        self.0 = Some((wait, since));
        self.to_string()
    }
}

impl fmt::Display for Waits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some((Wait { cause, details }, since)) = &self.0 else { return Ok(()) };
        write!(f, "{cause} since {}", in_words(since.elapsed()))?;
        if details.is_empty() { Ok(()) } else { write!(f, ": {details}") }
    }
}

/// The duration in the largest unit that it fills twice: `45 seconds`, `2 minutes`.
fn in_words(lasted: Duration) -> String {
    match lasted.as_secs() {
        seconds @ 0..120 => format!("{seconds} seconds"),
        seconds @ 120..7200 => format!("{} minutes", seconds / 60),
        seconds => format!("{} hours", seconds / 3600),
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[belfry_limit::test(paused)]
    async fn a_wait_says_since_when_it_lasts() {
        let mut waits = Waits::default();
        assert_eq!(
            waits.note(Wait::new("ImagePullBackOff", "a:1: not found")),
            "ImagePullBackOff since 0 seconds: a:1: not found"
        );
        sleep(Duration::from_secs(130)).await;
        assert_eq!(waits.note(Wait::new("ImagePullBackOff", "")), "ImagePullBackOff since 2 minutes");
        assert_eq!(waits.note(Wait::new("Unschedulable", "")), "Unschedulable since 0 seconds");
    }
}
