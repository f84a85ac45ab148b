//! Calls of the API in this process: a request becomes a message, and goes the way of every other call.

use std::time::Duration;

use belfry_document::{Shape, number_in, rest_json, text_in};
use belfry_proto::{LEVEL_HEADER, RawCodec};
use belfry_schedule::Violations;
use bytes::Bytes;
use futures_util::StreamExt as _;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use serde_json::Value;
use tonic::Status;
use tonic::body::Body;
use tonic::client::Grpc;

use super::errors::{Refused, Unread, failed, item_error};
use super::headers::Conditions;
use super::rules::{BodyOf, Captured, NoRule, Rule};
use super::streams::{self, Form, Message};
use super::warnings::{self, Warnings};
use super::{Web, body, line, patch, read, response_of, spelling};
use crate::outbound::decoded;

/// Time limit of a call that asks for none. A person waits for the answer.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);

/// Headers that mean the same in both forms of the API. `belfry-consistency: stale` reads this node's own state, even
/// without a leader. `grpc-timeout: 30S` replaces [`TIMEOUT`].
const PASSED_ON: [&str; 6] =
    ["authorization", "belfry-consistency", LEVEL_HEADER, "grpc-timeout", "traceparent", "tracestate"];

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
        let allowance = match judged {
            Ok(allowance) => allowance,
            Err(refusal) => return failed(&refusal),
        };
        let message = match body::receive(body, self.body_bytes_max, &allowance).await {
            Ok((json, _place)) => {
                allowance.pace(json.len(), async { message(rule, captured, &parts, json) }).await
            }
            Err(refusal) => return *refusal,
        };
        let (message, conditions, warnings) = match message {
            Ok(read) => read,
            Err(refusal) => return refusal.response(),
        };
        let api = || Grpc::new(self.api.clone()).max_decoding_message_size(usize::MAX);
        let output = rule.method.output();
        let shape = Shape::of(&output);
        let json = move |answer: &[u8]| {
            rest_json(shape, answer, item_error).map_err(|error| Status::internal(error.to_string()))
        };
        if !rule.method.is_server_streaming() {
            let call = |message| {
                let (mut api, request) = (api(), request_of(rule, &parts, message));
                async move { Ok(api.unary(request, rule.grpc.clone(), RawCodec).await?.into_inner()) }
            };
            let answer = async {
                let answer = conditions.call(message, call).await?;
                let write = async {
                    let mut json = json(&answer)?;
                    let warned = warnings.add_to(&mut json, &output);
                    Ok::<_, Status>((json, warned))
                };
                let (json, warned) = allowance.pace(answer.len(), write).await?;
                let mut response = response_of(StatusCode::OK, allowance.hold(line(json))?);
                let etag = Some(text_in(shape, &answer, "etag")).filter(|etag| !etag.is_empty());
                let etag = etag.and_then(|etag| HeaderValue::try_from(format!("\"{etag}\"")).ok());
                response.headers_mut().extend(etag.map(|etag| (header::ETAG, etag)));
                warnings::put(&[&conditions.warnings[..], &warned].concat(), response.headers_mut());
                Ok(response)
            };
            return answer.await.unwrap_or_else(|status| conditions.failed(&status));
        }
        let form = Form::of(&parts.headers);
        match api().server_streaming(request_of(rule, &parts, message), rule.grpc.clone(), RawCodec).await {
            Ok(answer) => {
                let messages = answer.into_inner().map(move |answer| {
                    let answer = answer?;
                    Ok(Message { revision: number_in(shape, &answer, "revision"), json: json(&answer)? })
                });
                let mut response = streams::answer(messages, form);
                warnings::put(&conditions.warnings, response.headers_mut());
                response.map(|stream| allowance.pace_stream(stream))
            }
            Err(status) if form == Form::Events => streams::failed(status),
            Err(status) => failed(&status),
        }
    }
}

/// The call of the API for a request.
fn request_of(rule: &Rule, parts: &http::request::Parts, message: Bytes) -> tonic::Request<Bytes> {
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
    *call.extensions_mut() = parts.extensions.clone();
    call
}

/// Reads the message of a request from its body, its query, its path and its headers, and encodes it.
fn message(
    rule: &Rule,
    captured: Vec<Captured>,
    parts: &http::request::Parts,
    json: Vec<u8>,
) -> Result<(Bytes, Conditions, Warnings), Unread> {
    let input = rule.method.input();
    let mut object = body::fields(rule, json)?;
    let query = parts.uri.query().unwrap_or_default();
    let no_text = || Refused::new(StatusCode::BAD_REQUEST, "INVALID_QUERY", "the query is not valid UTF-8");
    let (mut pairs, mut found) = (pairs(query).ok_or_else(no_text)?, Violations::default());
    spelling::of_body(&mut object, &input, "", &mut found);
    spelling::of_query(&mut pairs, &input, &mut found);
    found.check()?;
    for (field, text) in &pairs {
        read::put(&mut object, &input, field, text)?;
    }
    let warnings = Warnings::of(rule, &object);
    for (field, text) in &captured {
        // The body may have the last part of the name. Another name is refused: the body was meant for another resource.
        if let Some((resource, name)) = field.split_once('.')
            && let Some(Value::Object(resource)) = object.get_mut(resource)
            && let Some(given) = resource.get(name).map(|given| given.as_str().unwrap_or_default())
            && (given.is_empty() || text.rsplit('/').next() == Some(given))
        {
            resource.shift_remove(name);
        }
        read::put(&mut object, &input, field, text)?;
    }
    if let BodyOf::Field(field) = &rule.body
        && rule.verb == Method::PATCH
    {
        patch::add_mask(&mut object, field, &input).map_err(|mut found| {
            // A body such as `{"state": "PAUSED"}` needs the advice of its warning.
            warnings.of_item(0, &Value::Null).iter().for_each(|warning| found.add(field, warning));
            found
        })?;
    }
    let conditions = Conditions::read(rule, &parts.headers, &mut object)?;
    // STREAM-1
    let last = parts.headers.get("last-event-id").and_then(|id| id.to_str().ok());
    if let Some(last) = last.filter(|last| !last.is_empty())
        && input.get_field_by_name("start_revision").is_some()
    {
        object.insert("start_revision".to_owned(), last.into());
    }
    Ok((read::message(object, &input)?, conditions, warnings))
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
