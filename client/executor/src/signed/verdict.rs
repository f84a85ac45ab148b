//! The meaning of a receiver's answers, as pure functions. docs/http.md has the common ones.

use crate::status::{self, Meaning};
use std::time::{Duration, SystemTime};

use belfry_sdk::executor::Outcome;
use reqwest::header::{HeaderMap, LOCATION};
use reqwest::{StatusCode, Url};
use serde_json::Value;

/// The wait between two polls without `Retry-After`, and its bounds with one.
pub(super) const PAUSE: Duration = Duration::from_secs(5);
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The time for which a receiver may deny knowing a run. An ingress answers 404 while a deploy replaces its routes.
const MISSING_FOR_MAX: Duration = Duration::from_secs(60);

/// The meaning of the answer to a start.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum StartAnswer {
    /// The receiver has done nothing, and wants the request later.
    Deferred,
    /// The work goes on, and this address has its result.
    Accepted(Url),
    /// The work may have begun, and cannot be followed for this reason.
    Unknown(&'static str),
    /// The body has the result, or says that it is not known.
    Stated(Poll),
    /// The status is the result, as for a plain request.
    Ended,
}

/// The meaning of the answer to a poll or a cancel.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Poll {
    /// The work goes on.
    Running,
    /// The answer says nothing about the work.
    Unclear,
    /// The receiver has lost the run.
    Lost,
    /// The receiver says that it does not know the result. If that is final, a retry would only get the same answer.
    Unknown { message: String, output: String, is_final: bool },
    /// The receiver gives the result.
    Ended { outcome: Outcome, output: String },
}

/// The reason why the receiver is asked to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    Cancel,
    Timeout,
}

/// Judges the answer to a start that was sent to `url`. A `state` in the body goes before the status.
pub(super) fn of_start(url: &Url, status: StatusCode, headers: &HeaderMap, body: &[u8]) -> StartAnswer {
    let accepted = || location(url, headers).map_or_else(StartAnswer::Unknown, StartAnswer::Accepted);
    let report = read_report(body);
    if state_of(&report) == "deferred" {
        return StartAnswer::Deferred;
    }
    match (of_report(&report, None), status::meaning(status)) {
        (Poll::Running, _) => accepted(),
        (stated @ (Poll::Ended { .. } | Poll::Unknown { .. }), _) => StartAnswer::Stated(stated),
        (_, Meaning::Throttled) => StartAnswer::Deferred,
        (_, Meaning::Unsure(why)) => StartAnswer::Unknown(why),
        _ if status == StatusCode::ACCEPTED => accepted(),
        // Azure writes 500 for a receiver that is still working.
        _ if status == StatusCode::INTERNAL_SERVER_ERROR => {
            StartAnswer::Unknown("the answer states no result")
        }
        _ => StartAnswer::Ended,
    }
}

/// The address to poll (SIGNED-2).
fn location(url: &Url, headers: &HeaderMap) -> Result<Url, &'static str> {
    let given = headers.get(LOCATION).ok_or("it has no Location to poll")?;
    at_path(url, &String::from_utf8_lossy(given.as_bytes()))
}

/// The path and the query of an address to poll. It leaves the password out, because the cluster stores it.
pub(super) fn path_of(location: &Url) -> String {
    // The dot keeps a path that begins with two slashes from naming a host.
    format!("/.{}{}", location.path(), location.query().map(|query| format!("?{query}")).unwrap_or_default())
}

/// The address to poll for a `Location`, or for the path that another executor has handed on.
pub(super) fn at_path(url: &Url, given: &str) -> Result<Url, &'static str> {
    let mut location = url.join(given).map_err(|_| "its Location is not a URL")?;
    if location.origin() != url.origin() {
        return Err("its Location has another scheme, host or port; answer with a path alone");
    }
    // Many routers ignore a slash at the end.
    if location.path().trim_end_matches('/') == url.path().trim_end_matches('/') {
        return Err("its Location must have another path than the start");
    }
    // These calls fail only for a URL without a host.
    let _ = location.set_username(url.username());
    let _ = location.set_password(url.password());
    Ok(location)
}

/// Returns true if a status denies that the run exists.
pub(super) fn is_missing(status: StatusCode) -> bool {
    matches!(status.as_u16(), 404 | 410)
}

/// Judges the answer to a poll or a cancel (SIGNED-1). `missing_for` is the time for which all answers have denied the run.
pub(super) fn of_poll(status: StatusCode, body: &[u8], missing_for: Duration, asked: Option<Cause>) -> Poll {
    match status.as_u16() {
        200 => of_report(&read_report(body), asked),
        202 => Poll::Running,
        _ if is_missing(status) && missing_for >= MISSING_FOR_MAX => Poll::Lost,
        _ => Poll::Unclear,
    }
}

fn read_report(body: &[u8]) -> Value {
    // PHP sends the byte-order mark of its source file.
    serde_json::from_str(&belfry_files::Text::decode(body).lossy()).unwrap_or_default()
}

fn state_of(report: &Value) -> String {
    report["state"].as_str().unwrap_or_default().to_ascii_lowercase()
}

/// Only `state` must be right. A malformed message is no reason to lose a result.
fn of_report(report: &Value, asked: Option<Cause>) -> Poll {
    let state = state_of(report);
    let output = text(&report["output"]);
    let mut message = text(&report["message"]);
    if message.is_empty() {
        message = format!("the receiver reports: {state}");
    }
    let is_final = report["retry"].as_bool() == Some(false);
    let mut outcome = match (state.as_str(), asked) {
        ("running", _) => return Poll::Running,
        ("unknown", _) => return Poll::Unknown { message, output, is_final },
        ("succeeded", _) => Outcome::SucceededWith { exit_code: 200, message },
        ("failed", _) | ("cancelled" | "canceled", None) => Outcome::failed(message),
        ("cancelled" | "canceled", Some(Cause::Cancel)) => Outcome::cancelled(message),
        ("cancelled" | "canceled", Some(Cause::Timeout)) => {
            Outcome::TimedOut { message: format!("stopped for the attempt timeout: {message}") }
        }
        _ => return Poll::Unclear,
    };
    if is_final {
        outcome = outcome.non_retryable();
    }
    Poll::Ended { outcome, output }
}

fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// The wait before the next poll.
pub(super) fn pause(headers: &HeaderMap, now: SystemTime) -> Duration {
    status::retry_after(headers, now).unwrap_or(PAUSE).clamp(PAUSE_MIN, PAUSE_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(line: &str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        if let Some((name, value)) = line.split_once(": ") {
            crate::http::set(&mut headers, name, value).unwrap();
        }
        headers
    }

    #[test]
    fn the_table_of_starts() {
        for (status, header, expected) in [
            (200, "", "ended"),
            (201, "location: /jobs/1", "ended"),
            (400, "", "ended"),
            (302, "location: /jobs/1", "unknown"),
            (500, "retry-after: 1", "unknown"),
            (429, "", "deferred"),
            (429, "retry-after: 1", "deferred"),
            (503, "retry-after: 1", "unknown"),
            (502, "retry-after: 1", "unknown"),
            (503, "", "unknown"),
            (504, "", "unknown"),
            (520, "", "unknown"),
            (524, "", "unknown"),
            (202, "location: /jobs/1?a=b", "https://ann:pw@shop.example/jobs/1?a=b"),
            (202, "location: https://SHOP.example:443/status", "https://ann:pw@shop.example/status"),
            (202, "", "unknown"),
            (202, "location: ?id=1", "unknown"),
            (202, "location: /jobs/", "unknown"),
            (202, "location: https://", "unknown"),
            (202, "location: http://shop.example/status", "unknown"),
            (202, "location: https://shop.example:8443/status", "unknown"),
            (202, "location: //other.example/status", "unknown"),
        ] {
            assert_eq!(start(status, header, ""), expected, "{status} {header}");
        }
    }

    #[test]
    fn the_state_in_the_body_of_a_start_goes_before_its_status() {
        for (status, header, state, expected) in [
            (200, "", "failed", "failed"),
            (500, "", "failed", "failed"),
            (200, "", "succeeded", "succeeded"),
            (200, "", "unknown", "unknown"),
            (503, "", "deferred", "deferred"),
            (201, "location: /jobs/1", "running", "https://ann:pw@shop.example/jobs/1"),
            (200, "", "running", "unknown"),
            (200, "", "CA", "ended"),
        ] {
            assert_eq!(
                start(status, header, &format!(r#"{{"state": "{state}"}}"#)),
                expected,
                "{status} {state}"
            );
        }
    }

    #[test]
    fn an_address_survives_being_handed_on() {
        let url = Url::parse("https://ann:pw@shop.example/jobs").unwrap();
        for given in ["/jobs/1?a=b%20c", "https://shop.example//status/1", "status"] {
            let location = at_path(&url, given).unwrap();
            assert!(!path_of(&location).contains("pw"));
            assert_eq!(at_path(&url, &path_of(&location)), Ok(location));
        }
    }

    fn start(status: u16, header: &str, body: &str) -> String {
        let url = Url::parse("https://ann:pw@shop.example/jobs").unwrap();
        match of_start(&url, StatusCode::from_u16(status).unwrap(), &headers(header), body.as_bytes()) {
            StartAnswer::Deferred => "deferred".into(),
            StartAnswer::Accepted(location) => location.into(),
            StartAnswer::Stated(Poll::Ended { outcome: Outcome::SucceededWith { .. }, .. }) => {
                "succeeded".into()
            }
            StartAnswer::Stated(Poll::Ended { .. }) => "failed".into(),
            StartAnswer::Unknown(_) | StartAnswer::Stated(_) => "unknown".into(),
            StartAnswer::Ended => "ended".into(),
        }
    }

    #[test]
    fn the_table_of_states() {
        let ended = |outcome| Poll::Ended { outcome, output: "[1]".to_owned() };
        let succeeded = || ended(Outcome::SucceededWith { exit_code: 200, message: "m".to_owned() });
        let unknown =
            |is_final| Poll::Unknown { message: "m".to_owned(), output: "[1]".to_owned(), is_final };
        let timed_out = Outcome::TimedOut { message: "stopped for the attempt timeout: m".to_owned() };
        for (state, retry, asked, expected) in [
            ("succeeded", true, None, succeeded()),
            ("SUCCEEDED", false, Some(Cause::Cancel), succeeded()),
            ("succeeded", true, Some(Cause::Timeout), succeeded()),
            ("failed", true, Some(Cause::Cancel), ended(Outcome::failed("m"))),
            ("failed", false, None, ended(Outcome::failed("m").non_retryable())),
            ("cancelled", true, None, ended(Outcome::failed("m"))),
            ("canceled", true, Some(Cause::Cancel), ended(Outcome::cancelled("m"))),
            ("cancelled", true, Some(Cause::Timeout), ended(timed_out)),
            ("unknown", true, None, unknown(false)),
            ("unknown", false, None, unknown(true)),
            ("running", true, None, Poll::Running),
            ("done", true, None, Poll::Unclear),
        ] {
            let report = serde_json::json!({ "state": state, "retry": retry, "message": "m", "output": [1] });
            let body = format!("\u{feff}{report}");
            assert_eq!(of_poll(StatusCode::OK, body.as_bytes(), Duration::ZERO, asked), expected, "{report}");
        }
    }

    #[test]
    fn no_other_answer_is_a_result() {
        for (status, body, missing_seconds, expected) in [
            (200, "<h1>Back soon</h1>", 0, Poll::Unclear),
            (200, "[]", 0, Poll::Unclear),
            (202, r#"{"state": "succeeded"}"#, 0, Poll::Running),
            (500, r#"{"state": "failed"}"#, 0, Poll::Unclear),
            (401, "", 0, Poll::Unclear),
            (502, "", 60, Poll::Unclear),
            (404, "", 59, Poll::Unclear),
            (404, "", 60, Poll::Lost),
            (410, "", 60, Poll::Lost),
        ] {
            let status = StatusCode::from_u16(status).unwrap();
            let found = of_poll(status, body.as_bytes(), Duration::from_secs(missing_seconds), None);
            assert_eq!(found, expected, "{status} {body}");
        }
    }

    #[test]
    fn the_receiver_sets_the_pace_within_bounds() {
        for (value, seconds) in
            [("0", 1), ("7", 7), ("3600", 60), ("soon", 5), ("Thu, 01 Jan 1970 00:00:20 GMT", 20)]
        {
            let found = pause(&headers(&format!("retry-after: {value}")), SystemTime::UNIX_EPOCH);
            assert_eq!(found, Duration::from_secs(seconds), "{value}");
        }
    }
}
