//! Finds out whether docker has told a container to stop (CONTAINER-5). The container's state does not show that.
//!
//! The daemon keeps only the last 256 events of its whole host, and forgets them when it restarts. So the events of a
//! container are followed from before its creation until its end.
//!
//! ```text
//!  its own end:  create  start              die
//!  docker kill:  create  start  kill SIGNAL die
//!  docker stop:  create  start  kill SIGNAL die  stop      SIGNAL is the image's choice
//!  a crash:      create  start  (the stream breaks)
//! ```

use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Child;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::TRY_AGAIN;
use super::engine::{Engine, EngineError, Phase, SILENT_MAX};

/// Time for a new stream to show the events that the daemon keeps. It takes some 50 ms on an idle host.
const OPEN_WITHIN: Duration = Duration::from_secs(5);
/// Time for `stop` to follow `die`. The daemon sends both when the container ends.
const STOP_WITHIN: Duration = Duration::from_secs(2);
/// Streams that may break without any event before the daemon is taken to refuse them.
const QUICK_TRIES: u64 = 5;

/// The events of one container. They are followed until this is dropped.
pub(super) struct Stops {
    heard: watch::Receiver<Heard>,
    /// True if the container outlives a restart of the daemon (`live-restore`).
    outlives_daemon: bool,
    _listener: JoinSet<()>,
}

/// The summary of a container's events.
#[derive(Clone, Copy, Debug, Default)]
struct Heard {
    /// False for podman, and behind a proxy that refuses events.
    has_events: bool,
    has_died: bool,
    /// True if the stream broke, and the container may have ended with its daemon.
    has_gap: bool,
    stop: StopEvidence,
}

/// The evidence of a stop, weakest first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum StopEvidence {
    #[default]
    None,
    /// Only a `stop` event after the container's end can tell.
    Possible,
    Certain,
}

impl Stops {
    /// Starts to follow the events of a container that does not exist yet.
    pub(super) async fn follow(engine: &Engine, name: &str) -> Result<Self, EngineError> {
        let (tell, heard) = watch::channel(Heard::default());
        let mut listener = JoinSet::new();
        let live_restore = engine.live_restore().await?;
        if live_restore.is_some() {
            listener.spawn(listen(engine.clone(), name.to_owned(), engine.events(name)?, tell));
        }
        Ok(Self { heard, outlives_daemon: live_restore == Some(true), _listener: listener })
    }

    /// Waits until the stream has shown the container's creation. It then misses no later event.
    pub(super) async fn until_open(&self) {
        self.wait(OPEN_WITHIN, |heard| heard.has_events || heard.has_gap).await;
    }

    /// Returns true if a container that has ended was told to stop, or may have ended with its daemon.
    pub(super) async fn was_stopped(&self, daemon_was_away: bool) -> bool {
        let heard = *self.heard.borrow();
        if !heard.has_events {
            return daemon_was_away && !self.outlives_daemon;
        }
        // A new daemon has no event for an end that it has missed.
        let limit = if heard.has_gap { OPEN_WITHIN } else { SILENT_MAX };
        self.wait(limit, |heard| heard.has_died || heard.stop == StopEvidence::Certain).await;
        let heard = self.wait(STOP_WITHIN, |heard| heard.stop != StopEvidence::Possible).await;
        heard.was_stopped(self.outlives_daemon)
    }

    /// Waits until the condition holds or the limit passes.
    async fn wait(&self, limit: Duration, holds: impl FnMut(&Heard) -> bool) -> Heard {
        let _ = timeout(limit, self.heard.clone().wait_for(holds)).await;
        *self.heard.borrow()
    }
}

impl Heard {
    /// Takes a line of [`Engine::events`].
    fn note(&mut self, name: &str, line: &str) {
        let mut words = line.split(' ');
        // The daemon's filter also passes names that only begin with this one.
        if words.next() != Some(name) {
            return;
        }
        self.has_events = true;
        match (words.next(), words.next()) {
            // A daemon that still has the start has all later events, too.
            (Some("start"), _) => self.has_gap = false,
            // SIGHUP, SIGUSR1 and SIGUSR2 ask most programs to reload or to report.
            (Some("kill"), Some("1" | "10" | "12")) => self.stop = self.stop.max(StopEvidence::Possible),
            (Some("kill" | "stop"), _) => self.stop = StopEvidence::Certain,
            (Some("die"), _) => self.has_died = true,
            _ => {}
        }
    }

    fn note_break(&mut self) {
        if !self.has_died || self.stop == StopEvidence::Possible {
            self.has_gap = true;
            self.stop = self.stop.max(StopEvidence::Possible);
        }
    }

    fn was_stopped(self, outlives_daemon: bool) -> bool {
        let has_seen_the_end = self.has_died && !self.has_gap;
        self.stop == StopEvidence::Certain || !(has_seen_the_end || outlives_daemon)
    }
}

/// Reads events, and opens another stream when one breaks.
async fn listen(engine: Engine, name: String, first: Child, heard: watch::Sender<Heard>) {
    read(first, &name, &heard).await;
    for tries in 0..u64::MAX {
        let has_events = heard.borrow().has_events;
        sleep(if has_events || tries < QUICK_TRIES { TRY_AGAIN } else { SILENT_MAX }).await;
        let Ok(stream) = engine.events(&name) else { continue };
        if engine.state(&name).await.is_ok_and(|state| state.phase == Phase::Running) {
            // The container has outlived the cause of the break.
            heard.send_modify(|heard| heard.has_gap = false);
        }
        read(stream, &name, &heard).await;
    }
}

/// Reads one stream until it breaks.
async fn read(mut stream: Child, name: &str, heard: &watch::Sender<Heard>) {
    let mut lines = BufReader::new(stream.stdout.take().expect("its output is piped")).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        heard.send_modify(|heard| heard.note(name, &line));
    }
    heard.send_modify(Heard::note_break);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[belfry_limit::test]
    async fn streams_without_events_are_opened_again_soon_and_later_seldom() {
        // The test takes longer than the hour that `paused` allows.
        tokio::time::pause();
        let engine = Engine::new("false".to_owned());
        let first = engine.events("c").unwrap();
        let (tell, mut breaks) = watch::channel(Heard::default());
        tokio::spawn(listen(engine, "c".to_owned(), first, tell));
        breaks.changed().await.unwrap();
        let mut is_soon = Vec::new();
        for _ in 0..6 {
            let broke_at = tokio::time::Instant::now();
            breaks.changed().await.unwrap();
            is_soon.push(broke_at.elapsed() < SILENT_MAX);
        }
        assert_eq!(is_soon, [true, true, true, true, true, false]);
    }

    #[test]
    fn container_5_only_an_end_that_was_seen_without_a_stop_is_the_containers_own() {
        // The verdicts are those without and with `live-restore`.
        for (events, verdicts) in [
            ("c start, c die", [false, false]),
            ("c start, c kill 1, c2 kill 15, c die", [false, false]),
            ("c start, c kill 15, c kill 1, c die", [true, true]),
            ("c start, c kill 10, c die, c stop", [true, true]),
            ("c start, c kill 10, c die, break", [true, false]),
            ("c start, c kill 15, break", [true, true]),
            ("c start, c die, break", [false, false]),
            ("c start, break", [true, false]),
            ("c start, break, c die", [true, false]),
            ("c start, break, c start, c die", [false, false]),
        ] {
            let mut heard = Heard::default();
            for line in events.split(", ") {
                match line {
                    "break" => heard.note_break(),
                    line => heard.note("c", line),
                }
            }
            assert_eq!([false, true].map(|outlives| heard.was_stopped(outlives)), verdicts, "{events}");
        }
    }
}
