//! Reasons to refuse a composition.

use super::{COMPOSITION_CALENDARS_MAX, COMPOSITION_RULES_MAX};
use crate::format_time;

/// The reason to refuse a composition.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CompositionError {
    /// No rule to include.
    #[error("a timing needs at least one rule to include: add a cron expression, an interval or a time")]
    NoInclude,
    /// More rules than [`COMPOSITION_RULES_MAX`].
    #[error(
        "the timing has {found} rules: at most {max} are accepted, use several schedules instead",
        max = COMPOSITION_RULES_MAX
    )]
    TooManyRules {
        /// Number of rules.
        found: usize,
    },
    /// More calendars than [`COMPOSITION_CALENDARS_MAX`].
    #[error(
        "the timing uses {found} calendars: at most {max} are accepted, join some of them",
        max = COMPOSITION_CALENDARS_MAX
    )]
    TooManyCalendars {
        /// Number of calendars.
        found: usize,
    },
    /// A composition inside a composition.
    #[error("a rule of a composition cannot be a composition itself: list its rules instead")]
    Nested,
    /// A workweek that nothing uses.
    #[error(
        "the workweek has no effect: add --on-holiday or a calendar rule with workdays=, or remove the workweek"
    )]
    WorkweekUnused,
    /// An interval or a single instant beside `on_holiday`.
    #[error(
        "--on-holiday needs rules that name days: replace intervals and single times with a cron expression or a calendar rule"
    )]
    NoDays,
    /// A rhythm that is meant to move.
    #[error(
        "--on-holiday cannot move an expression whose minute or hour begins with `*`: name its times, or use --on-holiday skip"
    )]
    RhythmMoved,
    /// The start and the end leave no instant.
    #[error(
        "the end {} is not after the start {}: give a later end",
        format_time(*end_at),
        format_time(*start_at)
    )]
    EndBeforeStart {
        /// The first instant that may fire.
        start_at: i64,
        /// The first instant after that which may not.
        end_at: i64,
    },
    /// No instant is left within reach of the search.
    #[error(
        "the timing never fires: its exclusions, calendars, start and end leave no instant; loosen one of them, or pass --allow-never if it is meant to run only by hand"
    )]
    NeverFires,
}
