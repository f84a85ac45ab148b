//! Watches as server-sent events and as lines.

use http::{Method, Response, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use serde_json::Value;

use super::Site;

const WATCH: &str = "/v1/namespaces/default/schedules/tick/runs:watch";

/// The parts of a stream, each up to `end`.
struct Parts {
    stream: Response<Incoming>,
    end: &'static str,
    rest: String,
}

impl Parts {
    async fn next(&mut self) -> String {
        loop {
            if let Some((part, rest)) = self.rest.split_once(self.end) {
                let (part, rest) = (part.to_owned(), rest.to_owned());
                self.rest = rest;
                return part;
            }
            let frame = self.stream.frame().await.expect("the stream goes on").unwrap();
            self.rest.push_str(std::str::from_utf8(&frame.into_data().unwrap()).unwrap());
        }
    }

    /// The id and the run of the next event that has one.
    async fn run(&mut self) -> (u64, String) {
        loop {
            let event = self.next().await;
            let event = event.strip_prefix("id: ").and_then(|event| event.split_once("\ndata: "));
            let Some((id, data)) = event else { continue };
            let data: Value = serde_json::from_str(data).unwrap();
            assert_eq!(data["revision"].to_string(), id);
            if let Some(name) = data["runs"][0]["name"].as_str() {
                return (id.parse().unwrap(), name.to_owned());
            }
        }
    }
}

/// STREAM-1
#[belfry_limit::test(paused)]
async fn a_browser_that_lost_a_stream_goes_on_without_a_gap() {
    let site = Site::start().await;
    site.create("tick").await;
    let watch = async |last: Option<u64>| {
        let mut request = site.request(Method::GET, WATCH).header("accept", "text/event-stream");
        if let Some(last) = last {
            request = request.header("last-event-id", last);
        }
        let stream = site.open(request, "").await;
        assert_eq!(stream.status(), StatusCode::OK);
        assert_eq!(stream.headers()["content-type"], "text/event-stream");
        assert_eq!(stream.headers()["x-accel-buffering"], "no");
        Parts { stream, end: "\n\n", rest: String::new() }
    };
    let name = "namespaces/default/schedules/tick";
    let mut events = watch(None).await;
    assert_eq!(events.next().await, "retry: 1000");
    let first = site.node.trigger(name).await;
    let (seen, run) = events.run().await;
    assert_eq!(run, first.name);
    drop(events);

    let missed = site.node.trigger(name).await;
    let mut events = watch(Some(seen)).await;
    let (_, run) = events.run().await;
    assert_eq!(run, missed.name);
    site.node.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_program_gets_lines() {
    let site = Site::start().await;
    site.create("tick").await;
    let stream = site.open(site.request(Method::GET, WATCH), "").await;
    assert_eq!(stream.headers()["content-type"], "application/x-ndjson");
    let mut lines = Parts { stream, end: "\n", rest: String::new() };
    let run = site.node.trigger("namespaces/default/schedules/tick").await;
    loop {
        let line: Value = serde_json::from_str(&lines.next().await).unwrap();
        if line["runs"][0]["name"] == run.name {
            break;
        }
    }
    site.node.stop().await;
}
