//! The meaning of an HTTP status for the work behind it. Plain and signed requests share this table.

use std::time::{Duration, SystemTime};

use reqwest::StatusCode;
use reqwest::header::{HeaderMap, RETRY_AFTER};

/// The state of the work behind a status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Meaning {
    /// It has not begun, and the sender is to come back later.
    Throttled,
    /// It may be done, or go on, for this reason.
    Unsure(&'static str),
    /// The status is the receiver's word on it.
    OfReceiver,
}

pub(crate) fn meaning(status: StatusCode) -> Meaning {
    match status.as_u16() {
        429 => Meaning::Throttled,
        // A web application redirects after a POST that has succeeded, and PHP turns 202 with a Location into 302.
        300..=399 => Meaning::Unsure("the answer states no result"),
        // Envoy answers 408 for an idle stream. Cloudflare answers 520 for a broken connection, and 524 for a receiver that is
        // still working. Varnish adds `Retry-After` to its own timeouts, so that header proves nothing.
        408 | 502..=504 | 520 | 524 => Meaning::Unsure("a proxy may have passed the request on"),
        _ => Meaning::OfReceiver,
    }
}

/// The wait that `Retry-After` asks for, in seconds or as a date. `None` if it is missing or has another form.
pub(crate) fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    let given = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    if !given.is_empty() && given.bytes().all(|byte| byte.is_ascii_digit()) {
        return Some(Duration::from_secs(given.parse().unwrap_or(u64::MAX)));
    }
    Some(httpdate::parse_http_date(given).ok()?.duration_since(now).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_has_whole_seconds_or_a_date() {
        let now = httpdate::parse_http_date("Tue, 29 Dec 2026 09:00:00 GMT").unwrap();
        for (given, seconds) in [
            ("3600", Some(3600)),
            ("0", Some(0)),
            ("123456789012345678901234567890", Some(u64::MAX)),
            ("Tue, 29 Dec 2026 09:00:30 GMT", Some(30)),
            ("Mon, 28 Dec 2026 09:00:00 GMT", Some(0)),
            ("-3", None),
            ("+3", None),
            ("1.5", None),
            ("", None),
        ] {
            let headers = HeaderMap::from_iter([(RETRY_AFTER, given.parse().unwrap())]);
            assert_eq!(retry_after(&headers, now), seconds.map(Duration::from_secs), "{given}");
        }
    }
}
