//! Takes in the JSON body of a request, within the caller's share of bytes.
//!
//! - BODY-1: values are counted before they are parsed. A parsed object takes a kilobyte, however short its text is.

use std::time::Duration;

use http::{Response, StatusCode};
use http_body_util::BodyExt as _;
use serde_json::{Map, Value};
use tokio::time::timeout;
use tonic::body::Body;

use super::errors::{Refused, failed};
use super::rules::{BodyOf, Rule};
use crate::api::Allowance;
use crate::shares::Place;

/// Longest time until the body of a request has arrived.
pub(super) const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// Objects and values of one body: a full batch of schedules with a dozen rules, or with the most labels. Together they
/// take some 100 MB once they are parsed.
const OBJECTS_MAX: usize = 32_000;
const VALUES_MAX: usize = 200_000;

/// Reads a body. Its place grows as it arrives, so a slow body holds little.
pub(super) async fn receive(
    mut body: Body,
    bytes_max: usize,
    allowance: &Allowance,
) -> Result<(Vec<u8>, Vec<Place>), Box<Response<Body>>> {
    let refuse = |status, reason, why: String| Box::new(Refused::new(status, reason, why).response());
    let read = async {
        let (mut json, mut places, mut taken) = (Vec::new(), Vec::new(), 0);
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| {
                refuse(StatusCode::BAD_REQUEST, "BODY_BROKEN", error.message().to_owned())
            })?;
            let bytes = frame.into_data().unwrap_or_default();
            let size = json.len() + bytes.len();
            if size > bytes_max {
                let why = format!("the body has more than {bytes_max} bytes (limits.message_bytes_max)");
                return Err(refuse(StatusCode::PAYLOAD_TOO_LARGE, "BODY_TOO_LARGE", why));
            }
            if size > taken {
                let more = size.next_power_of_two().min(bytes_max) - taken;
                places.push(allowance.take_bytes(more).map_err(|refusal| failed(&refusal))?);
                taken += more;
                json.reserve_exact(taken - json.len());
            }
            json.extend_from_slice(&bytes);
        }
        Ok((json, places))
    };
    timeout(BODY_TIMEOUT, read).await.map_err(|_| {
        let why = format!("the body did not arrive within {} s", BODY_TIMEOUT.as_secs());
        refuse(StatusCode::REQUEST_TIMEOUT, "BODY_TOO_SLOW", why)
    })?
}

/// Parses a body as the fields of its request.
pub(super) fn fields(rule: &Rule, json: Vec<u8>) -> Result<Map<String, Value>, Refused> {
    if json.is_empty() {
        return Ok(Map::new());
    }
    if has_too_many(&json) {
        let why = format!(
            "the body has more than {OBJECTS_MAX} objects or {VALUES_MAX} values: send fewer at a time"
        );
        return Err(Refused::new(StatusCode::PAYLOAD_TOO_LARGE, "BODY_TOO_LARGE", why));
    }
    let invalid = |why: &str| Refused::new(StatusCode::BAD_REQUEST, "INVALID_JSON", why);
    let value = serde_json::from_slice(&json);
    let value = value.map_err(|error| invalid(&format!("the body is not valid JSON: {error}")))?;
    match (&rule.body, value) {
        (BodyOf::Request, Value::Object(fields)) => Ok(fields),
        (BodyOf::Field(field), value @ Value::Object(_)) => Ok(Map::from_iter([(field.clone(), value)])),
        (BodyOf::Nothing, _) => Err(invalid("this path takes no body: write the fields into the query")),
        (_, _) => Err(invalid("the body must be an object")),
    }
}

/// Counts objects and values by the punctuation outside of strings (BODY-1).
fn has_too_many(json: &[u8]) -> bool {
    let (mut objects, mut values, mut is_in_string, mut at) = (0, 0, false, 0);
    while at < json.len() && objects <= OBJECTS_MAX && values <= VALUES_MAX {
        match (json[at], is_in_string) {
            (b'"', _) => is_in_string = !is_in_string,
            (b'\\', true) => at += 1,
            (b'{', false) => objects += 1,
            (b',' | b'[', false) => values += 1,
            _other => {}
        }
        at += 1;
    }
    objects > OBJECTS_MAX || values > VALUES_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_1_punctuation_counts_outside_of_strings_only() {
        let many = "{},".repeat(OBJECTS_MAX + 1);
        assert!(has_too_many(format!(r#"["a\\",{many}0]"#).as_bytes()));
        assert!(!has_too_many(format!(r#"["a\",{many}"]"#).as_bytes()));
        assert!(has_too_many(format!("[{}0]", "0,".repeat(VALUES_MAX)).as_bytes()));
    }
}
