//! Tests of the timing language through its public surface, in one binary.

// Clippy does not take the functions that tests share for tests.
#![allow(clippy::unwrap_used)]

mod business_days;
mod calendar_rules;
mod calendars;
mod compositions;
mod cron_text;
mod crontab;
mod daylight_saving;
mod ends_of_time;
mod marks;
mod model;
mod oracle;
mod properties;
mod quartz;
mod scenarios;
mod second_by_second;
mod warnings;
mod words;
