//! The time that an operator does not want worked. The operator does not know the exact moment at which a request takes
//! effect, so an excuse reaches from the last window that an executor had before it to the latest clock after it.

use std::time::Duration;

use belfry_core::UnixMillis;
use belfry_core::coverage::Window;

/// The excuses of one schedule.
#[derive(Default)]
pub(super) struct Excuses {
    /// Time that was cancelled or dismissed.
    windows: Vec<Window>,
    pauses: Vec<Pause>,
    /// A moment up to which no later pause has skipped any time.
    unpaused_until: UnixMillis,
}

struct Pause {
    window: Window,
    /// The time at which the operator saw that it was over.
    ended_at: Option<Duration>,
    /// True if it may have ended and begun again unseen. A resume makes up only for its last part then.
    may_be_several: bool,
    /// True if a resume has asked for its work.
    is_wanted: bool,
}

impl Excuses {
    /// Excuses a window.
    pub(super) fn add(&mut self, window: Window) {
        self.windows.push(window);
    }

    /// Notes that the schedule is paused, or is about to be.
    pub(super) fn pause(&mut self) {
        if self.open().is_none() {
            let window = Window::new(self.unpaused_until, Window::ALL.end);
            self.pauses.push(Pause { window, ended_at: None, may_be_several: false, is_wanted: false });
        }
    }

    /// Notes that the pause may end by itself.
    pub(super) fn may_end(&mut self) {
        self.open().into_iter().for_each(|pause| pause.may_be_several = true);
    }

    /// Notes that the schedule was not paused at some moment after it had handed out the time up to `horizon`.
    pub(super) fn no_pause(&mut self, horizon: UnixMillis, latest_clock: UnixMillis, now: Duration) {
        self.unpaused_until = horizon;
        self.end_pause(latest_clock, now);
    }

    /// Notes that the pause is over.
    pub(super) fn end_pause(&mut self, latest_clock: UnixMillis, now: Duration) {
        if let Some(pause) = self.open() {
            (pause.window.end, pause.ended_at) = (latest_clock, Some(now));
        }
    }

    /// Takes the excuse of the pause back, because a resume has asked for its work.
    pub(super) fn want_pause(&mut self) {
        self.open().into_iter().for_each(|pause| pause.is_wanted = !pause.may_be_several);
    }

    /// Goes back to a snapshot: the first pause that was not over then may hold again.
    pub(super) fn restore(&mut self, saved_at: Duration, horizon: UnixMillis) {
        self.unpaused_until = self.unpaused_until.min(horizon);
        if let Some(first) =
            self.pauses.iter().position(|pause| pause.ended_at.is_none_or(|at| at >= saved_at))
        {
            let window = Window::new(self.pauses[first].window.start.min(horizon), Window::ALL.end);
            self.pauses.truncate(first);
            self.pauses.push(Pause { window, ended_at: None, may_be_several: true, is_wanted: false });
        }
    }

    /// All excused time.
    pub(super) fn all(&self) -> Vec<Window> {
        let paused = self.pauses.iter().filter(|pause| !pause.is_wanted).map(|pause| pause.window);
        paused.chain(self.windows.iter().copied()).collect()
    }

    fn open(&mut self) -> Option<&mut Pause> {
        self.pauses.last_mut().filter(|pause| pause.ended_at.is_none())
    }
}
