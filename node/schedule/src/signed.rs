//! The target of a signed HTTP request.
//!
//! It is stored as an ordinary handler target with a JSON payload, so nodes of any level accept it. An executor that cannot
//! sign does not offer the handler, so nothing goes out unsigned.

use std::collections::BTreeMap;

use belfry_proto::v1 as pb;
use serde_json::{Map, Value, json};

use crate::target::{SECRET_NAME_BYTES_MAX, check_http};
use crate::{Violations, names};

/// The handler of signed HTTP requests.
pub const SIGNED_HTTP: &str = "belfry.http";
/// The handler that follows signed work which another executor has handed on. An older executor would start it again.
pub const SIGNED_FOLLOW: &str = "belfry.http+follow";

/// An HTTP request, and the name of the key that signs it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SignedTarget {
    /// The address that starts a run.
    pub url: String,
    /// The name of a key file on the executor's host.
    pub key: String,
    /// Further headers. The signature does not cover them.
    pub headers: BTreeMap<String, String>,
    /// Further headers, with the names of the secrets that have their values.
    pub secret_headers: BTreeMap<String, String>,
    /// The text that the receiver gets as `data.body`.
    pub body: String,
}

/// The first invalid field of a signed request.
#[derive(Debug, thiserror::Error)]
#[error("the signed request is invalid: {field:.80}: {description}")]
pub struct SignedTargetError {
    field: String,
    description: String,
}

fn invalid(field: &str, description: impl ToString) -> SignedTargetError {
    SignedTargetError { field: field.to_owned(), description: description.to_string() }
}

/// The fields of a payload, unchecked.
pub(crate) fn fields(payload: &[u8]) -> Result<Map<String, Value>, SignedTargetError> {
    let refused =
        |error: &dyn std::fmt::Display| invalid("payload", format!("is not a JSON object: {error}"));
    let payload = belfry_text::Text::decode(payload).whole().map_err(|error| refused(&error))?;
    serde_json::from_str(&payload).map_err(|error| refused(&error))
}

impl SignedTarget {
    /// The signed request of a target, or `None` for a target of another kind.
    pub fn of(target: &pb::target::Target) -> Option<Result<Self, SignedTargetError>> {
        let pb::target::Target::Handler(target) = target else { return None };
        (target.handler == SIGNED_HTTP).then(|| Self::read(&target.payload))
    }

    /// Reads and checks a payload.
    pub fn read(payload: &[u8]) -> Result<Self, SignedTargetError> {
        let mut target = Self::default();
        for (name, value) in fields(payload)? {
            let no_text = |_| invalid(&name, "must be a string");
            let no_map = |_| invalid(&name, "must be an object of strings");
            match name.as_str() {
                "url" => target.url = serde_json::from_value(value).map_err(no_text)?,
                "key" => target.key = serde_json::from_value(value).map_err(no_text)?,
                "headers" => target.headers = serde_json::from_value(value).map_err(no_map)?,
                "secret_headers" => target.secret_headers = serde_json::from_value(value).map_err(no_map)?,
                "body" => target.body = serde_json::from_value(value).map_err(no_text)?,
                _ => return Err(invalid(&name, "is not one of url, key, headers, secret_headers and body")),
            }
        }
        target.check()?;
        Ok(target)
    }

    /// Signs a plain request. Its method and its success codes do not apply any more.
    pub fn from_plain(plain: pb::HttpTarget, key: String) -> Result<Self, SignedTargetError> {
        let pb::HttpTarget { url, headers, secret_headers, body, method: _, success_codes: _ } = plain;
        let body = String::from_utf8(body.to_vec())
            .map_err(|_| invalid("body", "must be UTF-8 text: encode other data as base64"))?;
        let target = Self { url, key, headers, secret_headers, body };
        target.check()?;
        Ok(target)
    }

    /// The request without its key.
    pub fn to_plain(&self) -> pb::HttpTarget {
        let Self { url, key: _, headers, secret_headers, body } = self.clone();
        pb::HttpTarget { url, headers, secret_headers, body: body.into(), ..Default::default() }
    }

    /// The stored form.
    pub fn to_handler(&self) -> pb::HandlerTarget {
        let mut payload = json!({ "url": self.url, "key": self.key });
        if !self.headers.is_empty() {
            payload["headers"] = json!(self.headers);
        }
        if !self.secret_headers.is_empty() {
            payload["secret_headers"] = json!(self.secret_headers);
        }
        if !self.body.is_empty() {
            payload["body"] = json!(self.body);
        }
        pb::HandlerTarget { handler: SIGNED_HTTP.to_owned(), payload: payload.to_string().into() }
    }

    fn check(&self) -> Result<(), SignedTargetError> {
        if self.key.is_empty() || self.key.starts_with("whsec_") {
            return Err(invalid(
                "key",
                "must name a key file of the executor, as in `jobs`; never give the key itself",
            ));
        }
        names::check_segment("key", &self.key, SECRET_NAME_BYTES_MAX)
            .map_err(|error| invalid("key", error))?;
        for name in self.headers.keys().chain(self.secret_headers.keys()) {
            if is_reserved(&name.to_ascii_lowercase()) {
                return Err(invalid("headers", format!("`{name:.80}` is reserved: remove it")));
            }
        }
        let mut found = Violations::default();
        check_http("", &self.to_plain(), &mut found);
        match found.all().first() {
            Some(first) => Err(invalid(&first.field, &first.description)),
            None => Ok(()),
        }
    }
}

/// Returns true for headers that carry the signature, would pass for facts about the run, or frame the body.
fn is_reserved(header: &str) -> bool {
    header.starts_with("webhook-")
        || header.starts_with("belfry-")
        || matches!(header, "content-length" | "transfer-encoding")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn payload(more: &str) -> String {
        format!(r#"{{"url": "https://shop.example/jobs", "key": "jobs", {more}}}"#)
    }

    #[test]
    fn an_invalid_field_is_named() {
        for (more, words) in [
            ("", "payload: is not a JSON object"),
            (r#""method": "GET""#, "method: is not one of"),
            (r#""body": {}"#, "body: must be a string"),
            (r#""url": "ftp://shop.example""#, "url: is not a URL"),
            (r#""key": "../other/jobs""#, "key: "),
            (r#""key": "whsec_c2VjcmV0""#, "never give the key itself"),
            (r#""headers": {"Webhook-Id": "1"}"#, "`Webhook-Id` is reserved"),
            (r#""headers": {"Belfry-Run": "1"}"#, "`Belfry-Run` is reserved"),
            (r#""secret_headers": {"Content-Length": "a"}"#, "`Content-Length` is reserved"),
            (r#""headers": {"a": "\n"}"#, "HTTP does not allow"),
        ] {
            let error = SignedTarget::read(payload(more).as_bytes()).unwrap_err().to_string();
            assert!(error.contains(words) && !error.contains("c2VjcmV0"), "{error}");
        }
    }

    #[test]
    fn the_value_of_a_header_may_have_any_letter() {
        assert!(SignedTarget::read(payload(r#""headers": {"X-Site": "Zürich"}"#).as_bytes()).is_ok());
    }

    #[test]
    fn it_is_described_like_a_plain_request() {
        let more = r#""headers": {"Authorization": "x"}, "secret_headers": {"X-Gate": "gate"}, "body": "ü""#;
        let signed = SignedTarget::read(payload(more).as_bytes()).unwrap();
        let stored = pb::target::Target::Handler(signed.to_handler());
        assert_eq!(SignedTarget::of(&stored).unwrap().unwrap(), signed);
        let target = pb::Target { target: Some(stored) };
        assert_eq!(crate::words::target::short(Some(&target)), "signed http https://shop.example/jobs");
        assert_eq!(
            crate::words::target::circumstances(Some(&target)),
            ["key jobs", "X-Gate from secret gate"]
        );
    }
}
