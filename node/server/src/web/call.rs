//! Calls of the API in this process: a request becomes a message, and goes the way of every other call.

use std::time::Duration;

use http::{HeaderMap, Method, Request, Response, StatusCode, header};
use http_body::Body as _;
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use prost::Message as _;
use prost_reflect::{DynamicMessage, MessageDescriptor};
use serde_json::{Map, Value};
use tokio::sync::SemaphorePermit;
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

use super::errors::{Refused, Unread, failed};
use super::rules::{BodyOf, Captured, NoRule, Rule, decoded};
use super::streams::{self, Form};
use super::{Web, json_response, patch, read, write};

/// Time limit of a call that asks for none. A person waits for the answer.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);
/// Longest time until the body of a request has arrived.
pub(super) const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// Largest body that is read beside any number of others.
const SMALL_BODY_BYTES: u64 = 64 * 1024;

/// Headers that mean the same in both forms of the API.
const PASSED_ON: [&str; 5] =
    ["authorization", "belfry-consistency", "grpc-timeout", "traceparent", "tracestate"];

impl Web {
    /// Answers a request whose path is none of a file.
    pub(super) async fn call(&self, request: Request<Body>) -> Response<Body> {
        let verb = if request.method() == Method::HEAD { &Method::GET } else { request.method() };
        let (rule, captured) = match self.rules.find(verb, request.uri().path()) {
            Ok(found) => found,
            Err(none) => return no_rule(&none),
        };
        let (parts, body) = request.into_parts();
        // The body of a stranger is not read: JSON takes many times its size in memory.
        let judged = self.api.check_caller(rule.grpc.path(), &parts.headers, parts.extensions.get()).await;
        if let Err(refusal) = judged {
            return failed(&refusal);
        }
        let message = match self.message(rule, captured, &parts, body).await {
            Ok(message) => message,
            Err(refusal) => return refusal.response(),
        };
        let mut call = tonic::Request::new(message);
        let headers: &mut HeaderMap = call.metadata_mut().as_mut();
        for name in PASSED_ON {
            if let Some(value) = parts.headers.get(name) {
                headers.insert(name, value.clone());
            }
        }
        let is_timed = headers.contains_key("grpc-timeout");
        if !is_timed && !rule.method.is_server_streaming() {
            call.set_timeout(TIMEOUT);
        }
        *call.extensions_mut() = parts.extensions;
        let mut api = Grpc::new(self.api.clone()).max_decoding_message_size(usize::MAX);
        let codec = Dynamic(rule.method.output());
        let path = rule.grpc.clone();
        if !rule.method.is_server_streaming() {
            return match api.unary(call, path, codec).await {
                Ok(answer) => json_response(StatusCode::OK, write::json(answer.get_ref())),
                Err(status) => failed(&status),
            };
        }
        let form = Form::of(&parts.headers);
        match api.server_streaming(call, path, codec).await {
            Ok(answer) => streams::answer(answer.into_inner(), form),
            Err(status) if form == Form::Events => streams::failed(status),
            Err(status) => failed(&status),
        }
    }

    /// Reads the message of a request from its body, its query and its path.
    async fn message(
        &self,
        rule: &Rule,
        captured: Vec<Captured>,
        parts: &http::request::Parts,
        body: Body,
    ) -> Result<DynamicMessage, Unread> {
        let input = rule.method.input();
        let size = body.size_hint().upper();
        let _place = self.place_for(size).await?;
        let mut object = self.body(rule, body).await?;
        let query = parts.uri.query().unwrap_or_default();
        let no_text = || Refused::new(StatusCode::BAD_REQUEST, "INVALID_QUERY", "the query is no UTF-8");
        let pairs = pairs(query).ok_or_else(no_text)?;
        for (field, text) in pairs.iter().chain(&captured) {
            read::put(&mut object, &input, field, text)?;
        }
        if let BodyOf::Field(field) = &rule.body
            && rule.verb == Method::PATCH
        {
            patch::add_mask(&mut object, field, &input)?;
        }
        // STREAM-1
        let last = parts.headers.get("last-event-id").and_then(|id| id.to_str().ok());
        if let Some(last) = last.filter(|last| !last.is_empty())
            && input.get_field_by_name("start_revision").is_some()
        {
            object.insert("start_revision".to_owned(), last.into());
        }
        Ok(read::message(&object, &input)?)
    }

    /// Waits until a large body may be read. Small ones need no place.
    async fn place_for(&self, size: Option<u64>) -> Result<Option<SemaphorePermit<'_>>, Refused> {
        if size.is_some_and(|size| size <= SMALL_BODY_BYTES) {
            return Ok(None);
        }
        match timeout(BODY_TIMEOUT, self.large_bodies.acquire()).await {
            Ok(place) => Ok(Some(place.expect("the semaphore is never closed"))),
            Err(_) => {
                let why = "the node reads other large bodies: try again";
                Err(Refused::new(StatusCode::SERVICE_UNAVAILABLE, "OVERLOADED", why))
            }
        }
    }

    /// Reads the body as the fields of the request.
    async fn body(&self, rule: &Rule, body: Body) -> Result<Map<String, Value>, Refused> {
        let read = timeout(BODY_TIMEOUT, Limited::new(body, self.body_bytes_max).collect()).await;
        let bytes = match read {
            Ok(Ok(body)) => body.to_bytes(),
            Ok(Err(error)) if error.is::<LengthLimitError>() => {
                let why = format!(
                    "the body has more than {} bytes (limits.message_bytes_max)",
                    self.body_bytes_max
                );
                return Err(Refused::new(StatusCode::PAYLOAD_TOO_LARGE, "BODY_TOO_LARGE", why));
            }
            Ok(Err(error)) => {
                return Err(Refused::new(StatusCode::BAD_REQUEST, "BODY_BROKEN", error.to_string()));
            }
            Err(_) => {
                let why = format!("the body did not arrive within {} s", BODY_TIMEOUT.as_secs());
                return Err(Refused::new(StatusCode::REQUEST_TIMEOUT, "BODY_TOO_SLOW", why));
            }
        };
        if bytes.is_empty() {
            return Ok(Map::new());
        }
        let invalid = |why: &str| Refused::new(StatusCode::BAD_REQUEST, "INVALID_JSON", why);
        let value = serde_json::from_slice(&bytes);
        let value = value.map_err(|error| invalid(&format!("the body is no JSON: {error}")))?;
        match (&rule.body, value) {
            (BodyOf::Request, Value::Object(fields)) => Ok(fields),
            (BodyOf::Field(field), value @ Value::Object(_)) => Ok(Map::from_iter([(field.clone(), value)])),
            (BodyOf::Nothing, _) => Err(invalid("this path takes no body: write the fields into the query")),
            (_, _) => Err(invalid("the body must be an object")),
        }
    }
}

fn no_rule(none: &NoRule) -> Response<Body> {
    match none {
        NoRule::Path => {
            let why = "no method of the API has this path: /openapi.json lists them";
            Refused::new(StatusCode::NOT_FOUND, "NO_SUCH_PATH", why).response()
        }
        NoRule::Verb(verbs) => {
            let verbs = verbs.iter().map(Method::as_str).collect::<Vec<_>>().join(", ");
            let why = format!("this path takes {verbs}");
            let mut response = Refused::new(StatusCode::METHOD_NOT_ALLOWED, "NO_SUCH_METHOD", why).response();
            let allow = verbs.parse().expect("the names of verbs are plain");
            response.headers_mut().insert(header::ALLOW, allow);
            response
        }
    }
}

/// The pairs of a query. `None` if it is no UTF-8.
fn pairs(query: &str) -> Option<Vec<(String, String)>> {
    let pairs = query.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        Some((decoded(&name.replace('+', " "))?, decoded(&value.replace('+', " "))?))
    });
    pairs.collect()
}

/// Writes and reads messages that are known by their descriptors only. The answers are of this kind.
struct Dynamic(MessageDescriptor);

impl Codec for Dynamic {
    type Encode = DynamicMessage;
    type Decode = DynamicMessage;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self(self.0.clone())
    }

    fn decoder(&mut self) -> Self {
        Self(self.0.clone())
    }
}

impl Encoder for Dynamic {
    type Item = DynamicMessage;
    type Error = Status;

    fn encode(&mut self, message: DynamicMessage, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        message.encode(out).map_err(|error| Status::internal(error.to_string()))
    }
}

impl Decoder for Dynamic {
    type Item = DynamicMessage;
    type Error = Status;

    fn decode(&mut self, received: &mut DecodeBuf<'_>) -> Result<Option<DynamicMessage>, Status> {
        let message = DynamicMessage::decode(self.0.clone(), received);
        message.map(Some).map_err(|error| Status::internal(error.to_string()))
    }
}
