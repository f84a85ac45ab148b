//! Streams of messages: server-sent events for browsers, and a line of JSON for each message for other programs.
//!
//! ```text
//!   id: 4711                       a revision; a browser that lost the stream sends it as Last-Event-ID
//!   data: {"run":{…},"revision":4711}
//!
//!   event: interrupted             the node stops, or is busy; the browser dials again by itself
//!   event: failed                  another try would end in the same way
//!   event: end                     the stream has ended, and there is no more to come
//! ```
//! - STREAM-1: a browser goes on without a gap, also at another node. Revisions are the same everywhere.

use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use http::{HeaderMap, HeaderName, HeaderValue, Response, header};
use http_body::Frame;
use http_body_util::StreamBody;
use serde_json::json;
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;

use super::errors::{error_object, retry_after};

/// Silence after which a stream of events shows that it lives. Proxies close silent connections after a minute or less.
const SIGN_OF_LIFE: Duration = Duration::from_secs(5);
/// Time after which a browser dials again. A change of the leader, and a restart of a node, take about a second.
const DIAL_AGAIN: Duration = Duration::from_secs(1);
/// Time after which a browser dials again whose page did not close a stream that is over.
const DIAL_IN_VAIN: Duration = Duration::from_secs(60);

/// A message of a stream.
pub(super) struct Message {
    /// 0 if it has none.
    pub(super) revision: u64,
    pub(super) json: Vec<u8>,
}

/// The form of a stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Form {
    Events,
    Lines,
}

impl Form {
    /// The form that a request asks for.
    pub(super) fn of(headers: &HeaderMap) -> Self {
        let accepts = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
        let events = |accept: &str| accept.to_ascii_lowercase().contains("text/event-stream");
        if accepts.into_iter().any(events) { Self::Events } else { Self::Lines }
    }
}

/// The answer for messages that go on.
pub(super) fn answer<S>(messages: S, form: Form) -> Response<Body>
where
    S: Stream<Item = Result<Message, Status>> + Send + 'static,
{
    let parts = match form {
        Form::Lines => messages.map(line).boxed(),
        Form::Events => {
            let begin = format!("retry: {}\n\n", DIAL_AGAIN.as_millis());
            stream::once(async { begin.into_bytes() }).chain(events(messages)).boxed()
        }
    };
    let frames = parts.map(|part| Ok::<_, Status>(Frame::data(Bytes::from(part))));
    let mut response = Response::new(Body::new(StreamBody::new(frames)));
    let of = match form {
        Form::Events => "text/event-stream",
        Form::Lines => "application/x-ndjson",
    };
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(of));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    // nginx would hold the messages back.
    headers.insert(HeaderName::from_static("x-accel-buffering"), HeaderValue::from_static("no"));
    response
}

/// The answer for a stream of events that failed before it began. A page learns nothing of any answer but a stream.
pub(super) fn failed(status: Status) -> Response<Body> {
    answer(stream::once(async { Err(status) }), Form::Events)
}

fn line(message: Result<Message, Status>) -> Vec<u8> {
    let mut line = match message {
        Ok(message) => message.json,
        Err(status) => json!({ "error": error_object(&status) }).to_string().into_bytes(),
    };
    line.push(b'\n');
    line
}

/// The events for messages. Each waits at most [`SIGN_OF_LIFE`] for the next one.
fn events<S>(messages: S) -> impl Stream<Item = Vec<u8>> + Send
where
    S: Stream<Item = Result<Message, Status>> + Send + 'static,
{
    stream::unfold(Some(messages.boxed()), |messages| async {
        let mut messages = messages?;
        match timeout(SIGN_OF_LIFE, messages.next()).await {
            Err(_silence) => Some((b":\n\n".to_vec(), Some(messages))),
            Ok(Some(Ok(message))) => Some((event(&message), Some(messages))),
            Ok(Some(Err(status))) => Some((error_event(&status), None)),
            Ok(None) => Some((last_event("end", "{}"), None)),
        }
    })
}

fn error_event(status: &Status) -> Vec<u8> {
    let error = json!({ "error": error_object(status) }).to_string();
    if retry_after(status).is_some() {
        return format!("event: interrupted\ndata: {error}\n\n").into_bytes();
    }
    last_event("failed", &error)
}

/// An event after which the page should close the stream.
fn last_event(name: &str, data: &str) -> Vec<u8> {
    format!("retry: {}\nevent: {name}\ndata: {data}\n\n", DIAL_IN_VAIN.as_millis()).into_bytes()
}

fn event(message: &Message) -> Vec<u8> {
    let mut event = Vec::with_capacity(1024);
    if message.revision > 0 {
        event.extend_from_slice(format!("id: {}\n", message.revision).as_bytes());
    }
    // JSON has no line breaks of its own.
    event.extend_from_slice(b"data: ");
    event.extend_from_slice(&message.json);
    event.extend_from_slice(b"\n\n");
    event
}

#[cfg(test)]
mod tests {
    use tonic_types::StatusExt as _;

    use super::*;

    #[belfry_limit::test(paused)]
    async fn a_silent_stream_shows_that_it_lives() {
        let mut silent = std::pin::pin!(events(stream::pending()));
        let begun_at = tokio::time::Instant::now();
        assert_eq!(silent.next().await.unwrap(), b":\n\n");
        assert_eq!(silent.next().await.unwrap(), b":\n\n");
        assert_eq!(begun_at.elapsed(), 2 * SIGN_OF_LIFE);
    }

    #[belfry_limit::test]
    async fn the_last_event_says_how_the_stream_ended() {
        let last = async |messages: Vec<Result<Message, Status>>| {
            let events: Vec<_> = events(stream::iter(messages)).collect().await;
            assert_eq!(events.len(), 1);
            String::from_utf8(events[0].clone()).unwrap()
        };
        assert_eq!(last(Vec::new()).await, "retry: 60000\nevent: end\ndata: {}\n\n");
        let failed = last(vec![Err(Status::not_found("gone"))]).await;
        assert!(failed.contains("event: failed\ndata: {\"error\":{\"code\":404,"), "{failed}");
        let details = tonic_types::ErrorDetails::with_retry_info(Some(Duration::from_millis(200)));
        let busy = Status::with_error_details(tonic::Code::Unavailable, "no leader", details);
        assert!(last(vec![Err(busy)]).await.starts_with("event: interrupted\n"));
    }
}
