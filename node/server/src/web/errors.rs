//! Errors as JSON.

use std::collections::BTreeMap;

use belfry_schedule::Violations;
use http::{HeaderValue, Response, StatusCode, header};
use prost::Message as _;
use serde_json::{Value, json};
use tonic::body::Body;
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

use super::json_response;
use crate::errors::{ApiError, code_name};

/// The reason why a request does not reach the API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Refused {
    pub(super) status: StatusCode,
    pub(super) reason: &'static str,
    pub(super) message: String,
}

impl Refused {
    pub(super) fn new(status: StatusCode, reason: &'static str, message: impl Into<String>) -> Self {
        Self { status, reason, message: message.into() }
    }

    pub(super) fn response(&self) -> Response<Body> {
        let Self { status, reason, message } = self;
        let body = json!({ "error": { "code": status.as_u16(), "reason": reason, "message": message } });
        json_response(*status, body.to_string().into_bytes())
    }
}

/// The reason why a request cannot be read as a message.
#[derive(Debug)]
pub(super) enum Unread {
    Refused(Refused),
    Invalid(Violations),
}

impl From<Refused> for Unread {
    fn from(refused: Refused) -> Self {
        Self::Refused(refused)
    }
}

impl From<Violations> for Unread {
    fn from(found: Violations) -> Self {
        Self::Invalid(found)
    }
}

impl Unread {
    pub(super) fn response(self) -> Response<Body> {
        match self {
            Self::Refused(refused) => refused.response(),
            Self::Invalid(found) => failed(&ApiError::Invalid(found).status()),
        }
    }
}

/// The answer for an error of the API.
pub(super) fn failed(status: &Status) -> Response<Body> {
    failed_as(http_status(status.code()), status)
}

/// The answer for an error of the API, with this status of HTTP.
pub(super) fn failed_as(http: StatusCode, status: &Status) -> Response<Body> {
    let mut body = json!({ "error": error_object(status) });
    body["error"]["code"] = http.as_u16().into();
    let mut response = json_response(http, body.to_string().into_bytes());
    if let Some(after) = retry_after(status) {
        let seconds = u64::try_from(after.as_millis().div_ceil(1000)).unwrap_or(u64::MAX).max(1);
        response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from(seconds));
    }
    response
}

/// The time after which the same call may succeed. `None` if it will not.
pub(super) fn retry_after(status: &Status) -> Option<std::time::Duration> {
    status.get_details_retry_info().and_then(|info| info.retry_delay)
}

/// An error of the API as JSON: its codes, a reason for programs, a message for people, and the fields that are wrong.
pub(super) fn error_object(status: &Status) -> Value {
    let mut error = json!({
        "code": http_status(status.code()).as_u16(),
        "status": code_name(status.code()),
    });
    let info = status.get_details_error_info();
    if let Some(info) = &info {
        error["reason"] = info.reason.as_str().into();
    }
    error["message"] = status.message().into();
    if let Some(info) = info.filter(|info| !info.metadata.is_empty()) {
        error["metadata"] = json!(info.metadata.into_iter().collect::<BTreeMap<_, _>>());
    }
    if let Some(bad) = status.get_details_bad_request() {
        let fields = bad.field_violations.iter();
        error["fields"] =
            fields.map(|one| json!({ "field": one.field, "message": one.description })).collect();
    }
    error
}

/// The error of an item in a batch, which is an encoded `google.rpc.Status`, as JSON.
pub(super) fn item_error(encoded: &[u8]) -> Value {
    let status = tonic_types::pb::Status::decode(encoded).unwrap_or_default();
    error_object(&Status::with_details(status.code.into(), status.message, encoded.to_vec().into()))
}

/// The table of google.rpc.Code.
fn http_status(code: Code) -> StatusCode {
    match code {
        Code::Ok => StatusCode::OK,
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => StatusCode::BAD_REQUEST,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::Cancelled | Code::Unknown | Code::Internal | Code::DataLoss => {
            StatusCode::INTERNAL_SERVER_ERROR
        }
    }
}
