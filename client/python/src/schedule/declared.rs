//! The schedules of `Client.declare`.

use belfry_schedule::{INVALID_FIELD, Violations};
use belfry_sdk::{ClientError, Schedule};
use pyo3::types::{PyDict, PyDictMethods as _};
use pyo3::{Bound, FromPyObject, PyResult};

use super::{RULES, has_timing, rules, schedule};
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
        if let Some(mistake) = timing_mistake(&settings, by_hand)? {
            let why = format!("{name} {mistake}");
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

fn timing_mistake(settings: &Bound<'_, PyDict>, by_hand: bool) -> PyResult<Option<String>> {
    if has_timing(settings)? == by_hand {
        let mistake = if by_hand {
            "has both a timing and by_hand=True: remove one of them"
        } else {
            "has no timing: give one such as `cron` or `after`, or by_hand=True"
        };
        return Ok(Some(mistake.to_owned()));
    }
    // With `cron=None` from an unset variable, a monthly closing after a daily import would run every day.
    if !by_hand && rules(settings, "")?.is_empty() {
        for keyword in RULES {
            if settings.contains(keyword)? {
                return Ok(Some(format!(
                    "has an empty `{keyword}`: give a value, or leave it out to run after each upstream run"
                )));
            }
        }
    }
    Ok(None)
}
