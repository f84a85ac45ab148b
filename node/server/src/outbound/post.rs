//! One POST of JSON, and the meaning of its answer.
//!
//! - POST-1: the words of an answer are one short line, without the address.
//! - POST-2: they have the receiver's status and a known error code, and none of its own text. A receiver may quote the
//!   request in any encoding, so masking cannot find all secrets.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use reqwest::{Client, StatusCode};
use ring::hmac;
use serde_json::Value;

/// Bytes of an answer that are read.
const BODY_BYTES_MAX: usize = 4096;

/// Characters of an answer that people get to see.
const WORDS_CHARS_MAX: usize = 160;

/// Errors of Slack, Discord and PagerDuty that say more than their status.
const KNOWN_CODES: [&str; 13] = [
    "action_prohibited",
    "channel_is_archived",
    "channel_not_found",
    "invalid_payload",
    "invalid_token",
    "no_active_hooks",
    "no_service",
    "no_team",
    "team_disabled",
    "Invalid Webhook Token",
    "Unknown Webhook",
    "Invalid routing key",
    "Event object is invalid",
];

/// A request.
#[derive(Clone, Copy)]
pub(crate) struct Post<'a> {
    pub(crate) url: &'a str,
    pub(crate) body: &'a Value,
    /// The kind and the id of an event, for the headers of a webhook.
    pub(crate) event: Option<(&'a str, &'a str)>,
    /// The key that signs the request.
    pub(crate) key: Option<&'a hmac::Key>,
}

/// The result of one try.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Answer {
    pub(crate) acceptance: Acceptance,
    /// The answer for people, or the reason why there was none (POST-1).
    pub(crate) words: String,
}

/// The meaning of an answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Acceptance {
    Taken,
    /// Another try of this request would be refused, too.
    Refused,
    /// Worth another try, after `wait` at the earliest.
    NotNow {
        wait: Duration,
    },
    /// The receiver wants no requests at all for `wait`.
    TooMany {
        wait: Duration,
    },
}

impl Answer {
    /// An answer whose words are cut to one short line (POST-1, POST-2).
    pub(crate) fn new(acceptance: Acceptance, words: &str) -> Self {
        let words = words.split(|each: char| each.is_whitespace() || each.is_control());
        let line = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
        let line = without_quote(&line);
        Self { acceptance, words: format!("{line:.WORDS_CHARS_MAX$}") }
    }

    /// Reports whether a request may have had its effect although it failed, as after a timeout or at a gateway.
    pub(crate) fn is_unclear(&self) -> bool {
        let is_turned_down =
            ["3", "4", "503 ", "transient error"].iter().any(|status| self.words.starts_with(*status));
        let is_unsent = ["(Connect)", "Connection refused"].iter().any(|error| self.words.contains(*error));
        matches!(self.acceptance, Acceptance::NotNow { .. }) && !is_turned_down && !is_unsent
    }

    /// A failure that may pass.
    pub(crate) fn not_now(words: &str) -> Self {
        Self::new(Acceptance::NotNow { wait: Duration::ZERO }, words)
    }
}

impl Post<'_> {
    /// Sends it once. No redirect is followed.
    pub(crate) async fn send(self, client: &Client) -> Answer {
        let body = self.body.to_string();
        let mut request = client.post(self.url).header("content-type", "application/json");
        if let Some((kind, id)) = self.event {
            request = request.header("belfry-event", kind).header("belfry-event-id", id);
        }
        if let Some(key) = self.key {
            let seconds = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            request = request.header("belfry-signature", signature(key, seconds.as_secs(), &body));
        }
        let mut answer = match request.body(body).send().await {
            Ok(answer) => answer,
            Err(error) => return Answer::not_now(&super::with_causes(&error.without_url())),
        };
        let (status, mut text) = (answer.status(), Vec::new());
        let retry_after = answer.headers().get("retry-after").and_then(|value| value.to_str().ok());
        let acceptance = read(status, retry_after, SystemTime::now());
        while text.len() < BODY_BYTES_MAX
            && let Ok(Some(part)) = answer.chunk().await
        {
            text.extend_from_slice(&part);
        }
        Answer::new(
            acceptance,
            format!("{status}: {}", String::from_utf8_lossy(&text)).trim_end_matches([':', ' ', '\n']),
        )
    }
}

/// A text up to the status of a receiver in it, followed by a known code from the rest (POST-2).
///
/// A status reads `404 Not Found` for HTTP, and `permanent error (550)` for SMTP.
pub(crate) fn without_quote(text: &str) -> String {
    let is_number = |word: &str| (1..=3).contains(&word.len()) && word.bytes().all(|it| it.is_ascii_digit());
    let is_status = |part: &str| {
        let smtp = part.strip_suffix(')').and_then(|part| part.rsplit_once(" error ("));
        smtp.is_some_and(|(_, code)| is_number(code))
            || part.split_once(' ').is_some_and(|(code, _)| code.len() == 3 && is_number(code))
    };
    let mut halves = text.match_indices(": ").map(|(at, colon)| (&text[..at], &text[at + colon.len()..]));
    let Some((own, quote)) = halves.find(|(own, _)| own.rsplit(": ").next().is_some_and(is_status)) else {
        return text.to_owned();
    };
    // RFC 3463: a mail server's text begins with a code such as 5.7.1.
    let first = quote.split(' ').next().unwrap_or_default();
    let is_code = quote == "ok" || first.split('.').map(is_number).eq([true; 3]);
    let code = if is_code { Some(first) } else { KNOWN_CODES.into_iter().find(|code| quote.contains(code)) };
    code.map_or_else(|| own.to_owned(), |code| format!("{own}: {code}"))
}

/// Reads an answer. A status about the request itself is final. Others may end with a deploy or a new token, 401 and 404
/// too.
fn read(status: StatusCode, retry_after: Option<&str>, now: SystemTime) -> Acceptance {
    let wait = retry_after.and_then(|text| super::read_wait(text, now)).unwrap_or_default();
    match status {
        _ if status.is_success() => Acceptance::Taken,
        StatusCode::TOO_MANY_REQUESTS => Acceptance::TooMany { wait },
        StatusCode::BAD_REQUEST
        | StatusCode::METHOD_NOT_ALLOWED
        | StatusCode::GONE
        | StatusCode::PAYLOAD_TOO_LARGE
        | StatusCode::UNSUPPORTED_MEDIA_TYPE
        | StatusCode::UNPROCESSABLE_ENTITY => Acceptance::Refused,
        _ => Acceptance::NotNow { wait },
    }
}

/// `t=…,v1=…`: HMAC-SHA256 of the time, a dot and the body.
fn signature(key: &hmac::Key, unix_seconds: u64, body: &str) -> String {
    use std::fmt::Write as _;
    let tag = hmac::sign(key, format!("{unix_seconds}.{body}").as_bytes());
    let mut text = format!("t={unix_seconds},v1=");
    for byte in tag.as_ref() {
        write!(text, "{byte:02x}").expect("writing to a string cannot fail");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_signed_as_anybody_can_check() {
        // printf '1700000000.{"a":1}' | openssl dgst -sha256 -hmac secret
        let key = hmac::Key::new(hmac::HMAC_SHA256, b"secret");
        let expected = "t=1700000000,v1=49f24e537407743fa4a0242bb63b94b9a47ee99cbbe071ccd8a22550ae411686";
        assert_eq!(signature(&key, 1_700_000_000, r#"{"a":1}"#), expected);
    }

    #[test]
    fn what_speaks_of_the_request_itself_is_final() {
        let now = UNIX_EPOCH + Duration::from_secs(784_111_777 - 90);
        let read = |status, retry_after| read(StatusCode::from_u16(status).unwrap(), retry_after, now);
        let not_now = |seconds| Acceptance::NotNow { wait: Duration::from_secs(seconds) };
        assert_eq!(read(204, None), Acceptance::Taken);
        for status in [302, 401, 403, 404, 408, 425, 500, 503] {
            assert_eq!(read(status, None), not_now(0), "{status}");
        }
        for status in [400, 405, 410, 413, 415, 422] {
            assert_eq!(read(status, Some("5")), Acceptance::Refused, "{status}");
        }
        assert_eq!(read(503, Some("120")), not_now(120));
        assert_eq!(read(503, Some("Sun, 06 Nov 1994 08:49:37 GMT")), not_now(90));
        assert_eq!(read(503, Some("Sun, 06 Nov 1993 08:49:37 GMT")), not_now(0));
        assert_eq!(read(429, Some("7")), Acceptance::TooMany { wait: Duration::from_secs(7) });
        assert_eq!(read(503, Some("18446744073709551615")), not_now(u64::MAX));
    }

    #[test]
    fn post_1_an_answer_is_one_short_line() {
        assert_eq!(Answer::not_now("a\r\n\x1b b").words, "a b");
        assert_eq!(Answer::not_now(&"é".repeat(999)).words.chars().count(), WORDS_CHARS_MAX);
    }

    #[test]
    fn post_2_an_answer_has_no_text_of_the_receiver() {
        for (said, kept) in [
            ("401 Unauthorized: refused: Basic Ym90OnB3 /in?sig=a+b=", "401 Unauthorized"),
            ("599 <unknown status code>: hunter2", "599 <unknown status code>"),
            ("200 OK: ok", "200 OK: ok"),
            ("404 Not Found: no_service for /hunter2", "404 Not Found: no_service"),
            ("permanent error (535): 5.7.8 AGFubgBwdw== is wrong", "permanent error (535): 5.7.8"),
            ("transient error (454): AGFubgBwdw==", "transient error (454)"),
            ("no connection: refused (os error 111)", "no connection: refused (os error 111)"),
        ] {
            assert_eq!([said, kept].map(|text| Answer::not_now(text).words), [kept; 2]);
        }
    }
}
