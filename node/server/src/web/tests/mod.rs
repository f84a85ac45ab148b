//! Tests of the web listener of a whole node, as browsers and programs use it.

mod calls;
mod fields;
mod guards;
mod headers;
mod login;
mod openapi;
mod readers;
mod streams;

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};

use crate::api::tests::{Alone, machine};
use crate::config::Config;

/// A node with a web listener.
struct Site {
    node: Alone,
}

/// An answer that has arrived.
#[derive(Debug)]
struct Answer {
    head: Response<()>,
    text: String,
}

impl Site {
    async fn start() -> Self {
        Self::start_by(|_| {}).await
    }

    async fn start_by(tune: impl FnOnce(&mut Config)) -> Self {
        let tune = |config: &mut Config| {
            config.listen.web = "127.0.0.1:0".to_owned();
            tune(config);
        };
        Self { node: Alone::start_with(tune).await }
    }

    /// A request to this node. The path may have a query.
    fn request(&self, method: Method, path: &str) -> http::request::Builder {
        Request::builder().method(method).uri(path)
    }

    async fn open(&self, request: http::request::Builder, body: impl Into<Bytes>) -> Response<Incoming> {
        let address = self.node.web.expect("it has a web listener");
        let mut request = request.body(Full::<Bytes>::new(body.into())).unwrap();
        request.headers_mut().entry("host").or_insert(address.to_string().parse().unwrap());
        let stream = TokioIo::new(machine::connect(address).await.unwrap());
        let (mut client, connection) = hyper::client::conn::http1::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        client.send_request(request).await.unwrap()
    }

    async fn send(&self, request: http::request::Builder, body: impl Into<Bytes>) -> Answer {
        let (head, body) = self.open(request, body).await.into_parts();
        let bytes = body.collect().await.unwrap().to_bytes();
        Answer { head: Response::from_parts(head, ()), text: String::from_utf8(bytes.into()).unwrap() }
    }

    async fn get(&self, path: &str) -> Answer {
        self.send(self.request(Method::GET, path), "").await
    }

    async fn post(&self, path: &str, body: Value) -> Answer {
        self.send(self.request(Method::POST, path), body.to_string()).await
    }

    /// Sends a request with these headers. A null body is left out.
    async fn ask(&self, method: Method, path: &str, headers: &[(&str, &str)], body: Value) -> Answer {
        let request = self.request(method, path);
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        self.send(request, if body.is_null() { String::new() } else { body.to_string() }).await
    }

    /// Creates a schedule that fires once a year.
    async fn create(&self, id: &str) -> Value {
        let path = format!("/v1/namespaces/default/schedules?schedule_id={id}");
        self.post(&path, yearly()).await.json(StatusCode::OK)
    }
}

impl Answer {
    /// The JSON of an answer that must have this status.
    fn json(&self, status: StatusCode) -> Value {
        assert_eq!(self.head.status(), status, "{}", self.text);
        serde_json::from_str(&self.text).unwrap()
    }

    /// The error of an answer that must have this status.
    fn error(&self, status: StatusCode) -> Value {
        self.json(status)["error"].clone()
    }

    /// The warnings of an answer that must have succeeded.
    fn warnings(&self) -> Vec<&str> {
        self.json(StatusCode::OK);
        self.head.headers().get_all("belfry-warning").iter().map(|value| value.to_str().unwrap()).collect()
    }

    fn header(&self, name: &str) -> &str {
        self.head.headers().get(name).map_or("", |value| value.to_str().unwrap())
    }
}

fn yearly() -> Value {
    json!({
        "timing": { "include": [{ "cron": { "expression": "30 4 1 1 *" } }] },
        "target": { "handler": { "handler": "bill" } },
    })
}
