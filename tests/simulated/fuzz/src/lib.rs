//! Targets for fuzzing: code that must not panic, loop or grow without bounds on any input. Each target takes
//! bytes and panics only if a promise is broken.
//!
//! | target | code under test | promise |
//! |---|---|---|
//! | [`cron`] | the parser of expressions, then the search for instants | no text panics or loops, instants rise (TIMING-1, TIMING-2) |
//! | [`crontab`] | the reader of crontabs | no text panics |
//! | [`calendar_rule`] | the parser of calendar rules, then the search | the text reads back, and the days are those of a plain model |
//! | [`systemd`] | the import of units | each timer is reported once (IMPORT-4), a user's unit needs `--user`, comments change nothing |
//! | [`on_calendar`] | the translation of `OnCalendar=` | in UTC the schedule fires as the model of systemd does |
//! | [`ics`] | the import of `.ics` files | no file panics, the periods fit a calendar, and a second merge changes nothing |
//! | [`requests`] | every method of a node that runs | no message panics a node or gives its "internal error" |
//! | [`stored`] | the decoders of log entries and of blocks of a checkpoint | damage is an error; decoded data is written back with the same meaning |
//! | [`log_file`] | the write-ahead log, as the content of its newest file | damage is an error that says what to do (STORE-5) |
//! | [`commands`] | the state machine, as a log | no log panics `apply`, and a restart gives the same state (APPLY-1) |
//!
//! There are two ways to run them. `cargo test -p belfry-fuzz` takes the corpus and small changes of it,
//! needs some seconds, and is part of the gate. libFuzzer runs as long as you like: see
//! `libfuzzer/README.md`.

mod calendar_rule;
mod cron;
mod ics;
mod log_file;
mod requests;
mod seeds;
mod state;
mod systemd;

pub use calendar_rule::calendar_rule;
pub use cron::{cron, crontab};
pub use ics::ics;
pub use log_file::{log_file, sound_log_file};
pub use requests::{Method, methods, requests};
pub use seeds::seeds;
pub use state::{commands, log_of, stored};
pub use systemd::{on_calendar, systemd};

/// A target.
pub type Target = fn(&[u8]);

/// All targets, by the name of their folder in the corpus.
pub const TARGETS: [(&str, Target); 10] = [
    ("cron", cron),
    ("crontab", crontab),
    ("calendar_rule", calendar_rule),
    ("systemd", systemd),
    ("on_calendar", on_calendar),
    ("ics", ics),
    ("requests", requests),
    ("stored", stored),
    ("log_file", log_file),
    ("commands", commands),
];
