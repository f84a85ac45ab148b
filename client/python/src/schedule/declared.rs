//! The schedules of `Client.declare`.

use belfry_schedule::{INVALID_FIELD, Violations};
use belfry_sdk::{ClientError, Schedule};
use pyo3::types::PyDict;
use pyo3::{Bound, FromPyObject, PyResult};

use super::{has_timing, schedule};
use crate::errors;

/// A `belfry.Schedule`, with its settings prepared for Rust.
#[derive(FromPyObject)]
#[pyo3(from_item_all)]
pub(crate) struct Declared<'py> {
    name: String,
    settings: Bound<'py, PyDict>,
    formerly: Option<String>,
    by_hand: bool,
}

impl Declared<'_> {
    pub(crate) fn read(self) -> PyResult<Schedule> {
        let Self { name, settings, formerly, by_hand } = self;
        if has_timing(&settings)? == by_hand {
            let why = if by_hand {
                format!("{name} has both a timing and by_hand=True: remove one of them")
            } else {
                format!("{name} has no timing: give one such as `cron` or `after`, or by_hand=True")
            };
            let error = ClientError::invalid(Violations::one("schedule.timing", why, INVALID_FIELD));
            return Err(errors::of_client(settings.py(), &error));
        }
        let schedule = schedule(&name, &settings)?;
        Ok(match formerly {
            Some(formerly) => schedule.formerly(formerly),
            None => schedule,
        })
    }
}
