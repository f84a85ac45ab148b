//! The headers `Idempotency-Key` and `If-Match`, which become the fields `request_id` and `etag`.
//!
//! - HEADER-1: a change with a precondition that it cannot check is refused. Every other header of these that has no
//!   effect gets a warning.
//! - HEADER-2: a read is never answered with 304. The etag of a schedule does not change with its status.

use std::fmt::Write as _;

use belfry_schedule::{Limits, Violations};
use bytes::Bytes;
use http::header::{IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE};
use http::{HeaderMap, Method, Response, StatusCode};
use ring::digest::{SHA256, digest};
use serde_json::{Map, Value};
use tonic::Status;
use tonic::body::Body;
use tonic_types::StatusExt as _;

use super::errors::{Refused, Unread, failed, failed_as};
use super::read;
use super::rules::Rule;
use crate::api::ANY_ETAG;

/// Etags in one `If-Match`. Each may cost a call.
const ETAGS_MAX: usize = 8;
/// Stands for etags that no node gives out. No revision reaches it, so the API answers with the current etag.
const FOREIGN: u64 = u64::MAX;

/// The effect of the headers on a call.
#[derive(Debug, Default)]
pub(super) struct Conditions {
    has_key: bool,
    /// The etags of `If-Match`, each as an encoded request that has no other field.
    etags: Vec<Bytes>,
    /// The reason of the error if the resource is missing, and only `If-Match` keeps the call from creating it.
    missing: Option<String>,
    pub(super) warnings: Vec<String>,
}

impl Conditions {
    /// Reads the headers, and puts the request id into the request.
    pub(super) fn read(
        rule: &Rule,
        headers: &HeaderMap,
        request: &mut Map<String, Value>,
    ) -> Result<Self, Unread> {
        let mut conditions = Self::default();
        if headers.contains_key("idempotency-key") {
            // An HTTP library may add a key of its own to a request that has an id.
            let has_other_id =
                has_id(request) && key(headers).ok().is_none_or(|key| request["request_id"] != key);
            conditions.has_key = rule.takes_key() && !has_other_id;
            if conditions.has_key {
                put_key(&key(headers)?, request);
            } else {
                let why = if has_other_id {
                    "has another request_id, which takes precedence"
                } else if rule.is_change {
                    "has no request_id, and is carried out each time"
                } else {
                    "changes nothing"
                };
                conditions
                    .warnings
                    .push(format!("Idempotency-Key was ignored: {} {why}", rule.method.name()));
            }
        }
        let has_match = headers.contains_key(IF_MATCH);
        // If-Match takes the place of If-Unmodified-Since (RFC 9110, 13.1.4).
        let has_date = headers.contains_key(IF_UNMODIFIED_SINCE) && !has_match;
        let field = rule.etag_field();
        for (name, is_unchecked) in [
            ("If-Match", has_match && field.is_none()),
            ("If-Unmodified-Since", has_date),
            // The whole answer is always a right one for a read (HEADER-2).
            ("If-None-Match", headers.contains_key(IF_NONE_MATCH) && rule.is_change),
        ] {
            if is_unchecked && rule.is_change {
                let fix = if field.is_some() { "use If-Match with an etag" } else { "leave it out" };
                let why = format!("{} cannot check {name}: {fix}", rule.method.name());
                return Err(Refused::new(StatusCode::BAD_REQUEST, "UNSUPPORTED_PRECONDITION", why).into());
            } else if is_unchecked {
                conditions.warnings.push(format!("{name} was ignored: only changes have preconditions"));
            }
        }
        if has_match && let Some(field) = field {
            let own =
                field.split_once('.').map_or(request.get("etag"), |(body, _)| request.get(body)?.get("etag"));
            for etag in etags(headers, own.and_then(Value::as_str).unwrap_or_default())? {
                conditions.etags.push(encoded(rule, &field, &etag)?);
            }
            let would_create = rule.verb == Method::PUT || request.get("allow_missing") == Some(&true.into());
            conditions.missing =
                would_create.then(|| format!("{}_NOT_FOUND", rule.method.output().name().to_uppercase()));
        }
        Ok(conditions)
    }

    /// Makes the call, with one etag of `If-Match` after the other until one matches.
    pub(super) async fn call<F>(&self, request: Bytes, call: impl Fn(Bytes) -> F) -> Result<Bytes, Status>
    where
        F: Future<Output = Result<Bytes, Status>>,
    {
        let Some((last, others)) = self.etags.split_last() else { return call(request).await };
        // Encoded messages are merged by putting one behind the other.
        let with = |etag: &Bytes| Bytes::from([&request[..], etag].concat());
        for etag in others {
            match call(with(etag)).await {
                // The first try of a repeated request may have matched a later etag.
                Err(error) if matches!(reason(&error).as_str(), "ETAG_MISMATCH" | "REQUEST_ID_REUSED") => {}
                answer => return answer,
            }
        }
        call(with(last)).await
    }

    /// The answer for an error. Errors about a header have the status that HTTP gives them.
    pub(super) fn failed(&self, error: &Status) -> Response<Body> {
        match reason(error).as_str() {
            "ETAG_MISMATCH" if !self.etags.is_empty() => failed_as(StatusCode::PRECONDITION_FAILED, error),
            "REQUEST_ID_REUSED" if self.has_key => failed_as(StatusCode::UNPROCESSABLE_ENTITY, error),
            reason if self.missing.as_deref() == Some(reason) => {
                failed_as(StatusCode::PRECONDITION_FAILED, error)
            }
            _other => failed(error),
        }
    }
}

fn reason(error: &Status) -> String {
    error.get_details_error_info().map(|info| info.reason).unwrap_or_default()
}

/// Reads `Idempotency-Key`: plain text, or a string in quotes (RFC 8941).
fn key(headers: &HeaderMap) -> Result<String, Refused> {
    let mut values = headers.get_all("idempotency-key").iter();
    let text = match (values.next(), values.next()) {
        (Some(only), None) => only.to_str().unwrap_or_default().trim(),
        _ => "",
    };
    // Such a string has two of JSON's escapes, and no others.
    let key =
        if text.starts_with('"') { serde_json::from_str(text).unwrap_or_default() } else { text.to_owned() };
    if key.is_empty() {
        let why = "Idempotency-Key must be given once, as ASCII text that is not empty, such as a UUID";
        return Err(Refused::new(StatusCode::BAD_REQUEST, "INVALID_IDEMPOTENCY_KEY", why));
    }
    Ok(key)
}

/// Makes a key the id of a request. In a batch, each item without an id gets one from the key and its index.
fn put_key(key: &str, request: &mut Map<String, Value>) {
    let id = request_id(key);
    if let Some(items) = request.get_mut("requests") {
        for (index, item) in items.as_array_mut().into_iter().flatten().enumerate() {
            let Some(item) = item.as_object_mut().filter(|item| !has_id(item)) else { continue };
            item.insert("request_id".to_owned(), request_id(&format!("{id}#{index}")).into());
        }
    } else {
        request.insert("request_id".to_owned(), id.into());
    }
}

fn has_id(request: &Map<String, Value>) -> bool {
    request.get("request_id").is_some_and(|id| !id.is_null() && id != "")
}

/// The key itself, or its SHA-256 in hex if it is too long for an id.
fn request_id(key: &str) -> String {
    if key.len() <= Limits::REQUEST_ID_BYTES_MAX {
        return key.to_owned();
    }
    digest(&SHA256, key.as_bytes()).as_ref().iter().fold(String::new(), |mut hex, byte| {
        write!(hex, "{byte:02x}").expect("a string takes any text");
        hex
    })
}

/// The etags to try for `If-Match`, oldest first. `own` is the field `etag`, which must match too.
fn etags(headers: &HeaderMap, own: &str) -> Result<Vec<String>, Refused> {
    let lists = headers.get_all(IF_MATCH).iter().map(|value| value.to_str().unwrap_or_default());
    let tags: Vec<_> = lists.flat_map(|list| list.split(',')).map(str::trim).take(ETAGS_MAX + 1).collect();
    if tags.len() > ETAGS_MAX {
        let why = format!("If-Match has more than {ETAGS_MAX} etags: give the newest one");
        return Err(Refused::new(StatusCode::BAD_REQUEST, "UNSUPPORTED_PRECONDITION", why));
    }
    let has_own = !own.is_empty() && own != ANY_ETAG;
    if tags.contains(&ANY_ETAG) {
        return Ok(vec![if has_own { own } else { ANY_ETAG }.to_owned()]);
    }
    // A proxy that compresses an answer makes its etag weak. It still names the same version.
    let revision = |tag: &&str| {
        let text = tag.trim_start_matches("W/").trim_matches('"');
        text.parse().ok().filter(|revision: &u64| revision.to_string() == text).unwrap_or(FOREIGN)
    };
    let revisions: std::collections::BTreeSet<u64> = tags.iter().map(revision).collect();
    let etags: Vec<_> = revisions.iter().map(u64::to_string).filter(|etag| !has_own || etag == own).collect();
    if etags.is_empty() {
        let why = "If-Match and the field `etag` name different versions: give one of the two";
        return Err(Refused::new(StatusCode::PRECONDITION_FAILED, "ETAG_MISMATCH", why));
    }
    Ok(etags)
}

/// A request that has only an etag.
fn encoded(rule: &Rule, field: &str, etag: &str) -> Result<Bytes, Violations> {
    let (mut request, input) = (Map::new(), rule.method.input());
    read::put(&mut request, &input, field, etag)?;
    read::message(request, &input)
}
