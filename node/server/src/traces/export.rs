//! Sends spans to a collector: `POST {endpoint}/v1/traces`, in batches.

use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, HeaderValue};
use prost::Message as _;
use reqwest::{Client, Response, StatusCode};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::otlp::{
    ExportRequest, ExportResponse, KeyValue, Resource, ResourceSpans, ScopeSpans, Span, attribute,
};
use crate::config;
use crate::metrics::Metrics;
use crate::outbound;

/// Time in which spans are gathered for one request.
const GATHER_FOR: Duration = Duration::from_secs(1);
/// Runs in one request. Their spans take about half a megabyte, and collectors take four.
const RUNS_MAX: usize = 512;
/// Longest time for one request, and for the last one of a node that stops.
const TIMEOUT: Duration = Duration::from_secs(10);
const LAST_TIMEOUT: Duration = Duration::from_secs(1);
/// Waits before a request is tried again. The queue takes in what ends meanwhile.
const TRY_AGAIN_AFTER: [Duration; 3] =
    [Duration::from_secs(1), Duration::from_secs(2), Duration::from_secs(4)];
/// Bytes read of an answer. It says how many spans were rejected, and why.
const ANSWER_BYTES_MAX: usize = 65_536;

/// A file of headers that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum HeadersError {
    /// It cannot be read.
    #[error("cannot read the headers for traces (traces.headers_file {path}): {source}")]
    Read {
        /// The file.
        path: String,
        /// The reason.
        source: std::io::Error,
    },
    /// A line is no header. The message does not repeat it, because it may be a secret.
    #[error("line {line} of traces.headers_file {path} is no header: write it as `Authorization: Bearer …`")]
    Line {
        /// The file.
        path: String,
        /// The number of the line, from 1.
        line: usize,
    },
}

/// Sends the spans that arrive in the queue.
#[derive(Debug)]
pub struct Exporter {
    arriving: mpsc::Receiver<Vec<Span>>,
    collector: Collector,
}

#[derive(Debug)]
struct Collector {
    url: String,
    headers: HeaderMap,
    /// Attributes that name this node.
    resource: Vec<KeyValue>,
    metrics: Metrics,
    /// False after spans that it did not take.
    is_well: bool,
}

/// The collector's answer to one request.
#[derive(Debug, PartialEq)]
enum Answer {
    Taken,
    /// It took the others.
    Rejected {
        count: u64,
        why: String,
    },
    TryAgain(String),
    Refused(String),
}

impl Exporter {
    pub(super) fn new(
        config: &config::Traces,
        node_id: u64,
        arriving: mpsc::Receiver<Vec<Span>>,
        metrics: Metrics,
    ) -> Result<Self, HeadersError> {
        let headers = match config.headers_file.as_str() {
            "" => HeaderMap::new(),
            path => {
                let failed = |source| HeadersError::Read { path: path.to_owned(), source };
                let text = std::fs::read_to_string(path).map_err(failed)?;
                read_headers(&text).map_err(|line| HeadersError::Line { path: path.to_owned(), line })?
            }
        };
        let resource = vec![
            attribute("service.name", "belfry"),
            attribute("service.version", env!("CARGO_PKG_VERSION")),
            attribute("service.instance.id", node_id.to_string()),
        ];
        let url = format!("{}/v1/traces", config.endpoint.trim_end_matches('/'));
        Ok(Self { arriving, collector: Collector { url, headers, resource, metrics, is_well: true } })
    }

    /// Sends spans until `stop`, and then once more those that wait.
    pub async fn run(self, stop: CancellationToken) {
        let Self { mut arriving, mut collector } = self;
        // Without a client the queue closes, and spans are dropped and counted.
        let Some(client) = outbound::client(TIMEOUT) else {
            drop(arriving);
            return stop.cancelled().await;
        };
        let mut waiting = Vec::new();
        let go_on = async {
            while gather(&mut arriving, &mut waiting).await {
                collector.deliver(&client, &waiting, &TRY_AGAIN_AFTER).await;
                waiting.clear();
            }
        };
        stop.run_until_cancelled(go_on).await;
        while let Ok(spans) = arriving.try_recv() {
            waiting.extend(spans);
        }
        if !waiting.is_empty() {
            // A collector that is away must not keep the node from stopping.
            _ = timeout(LAST_TIMEOUT, collector.deliver(&client, &waiting, &[])).await;
        }
    }
}

/// Waits for spans, and takes what comes within a moment. Returns false if no more can come.
async fn gather(arriving: &mut mpsc::Receiver<Vec<Span>>, waiting: &mut Vec<Span>) -> bool {
    let Some(spans) = arriving.recv().await else { return false };
    waiting.extend(spans);
    let until = Instant::now() + GATHER_FOR;
    for _ in 1..RUNS_MAX {
        let Ok(Some(spans)) = timeout_at(until, arriving.recv()).await else { break };
        waiting.extend(spans);
    }
    true
}

impl Collector {
    /// Sends spans. Tries again after each of the waits, and counts what became of them.
    async fn deliver(&mut self, client: &Client, spans: &[Span], waits: &[Duration]) {
        let (body, all) = (self.body(spans), spans.len() as u64);
        let mut waits = waits.iter();
        let (failed, why) = loop {
            match self.post(client, body.clone()).await {
                Answer::Taken => break (0, String::new()),
                Answer::Rejected { count, why } => break (count.min(all), why),
                Answer::Refused(why) => break (all, why),
                Answer::TryAgain(why) => match waits.next() {
                    Some(wait) => sleep(*wait).await,
                    None => break (all, why),
                },
            }
        };
        self.metrics.count_spans("delivered", all - failed);
        self.metrics.count_spans("failed", failed);
        let is_well = failed == 0;
        if self.is_well && !is_well {
            tracing::warn!(failed, why, "the collector did not take spans (said once)");
        }
        self.is_well = is_well;
    }

    fn body(&self, spans: &[Span]) -> Bytes {
        let resource = Some(Resource { attributes: self.resource.clone() });
        let scope_spans = vec![ScopeSpans { spans: spans.to_vec() }];
        ExportRequest { resource_spans: vec![ResourceSpans { resource, scope_spans }] }.encode_to_vec().into()
    }

    async fn post(&self, client: &Client, body: Bytes) -> Answer {
        let request = client.post(&self.url).headers(self.headers.clone());
        match request.header(CONTENT_TYPE, "application/x-protobuf").body(body).send().await {
            Ok(response) => {
                let status = response.status();
                read(status, &head_of(response).await)
            }
            Err(error) => Answer::TryAgain(error.without_url().to_string()),
        }
    }
}

/// The first bytes of an answer. An answer that breaks off says nothing.
async fn head_of(mut response: Response) -> Vec<u8> {
    let mut body = Vec::new();
    while let Ok(Some(part)) = response.chunk().await {
        body.extend_from_slice(&part);
        if body.len() > ANSWER_BYTES_MAX {
            return Vec::new();
        }
    }
    body
}

/// Reads an answer as OTLP defines it. Only four statuses ask for another try.
fn read(status: StatusCode, body: &[u8]) -> Answer {
    if status.is_success() {
        let rejected = ExportResponse::decode(body).ok().and_then(|answer| answer.partial_success);
        return match rejected.filter(|rejected| rejected.rejected_spans > 0) {
            Some(rejected) => Answer::Rejected {
                count: rejected.rejected_spans.unsigned_abs(),
                why: rejected.error_message,
            },
            None => Answer::Taken,
        };
    }
    let why = format!("it answered {status}");
    match status {
        StatusCode::TOO_MANY_REQUESTS
        | StatusCode::BAD_GATEWAY
        | StatusCode::SERVICE_UNAVAILABLE
        | StatusCode::GATEWAY_TIMEOUT => Answer::TryAgain(why),
        _ => Answer::Refused(why),
    }
}

/// Reads a header from each line. Empty lines and those that begin with `#` are left out. The error is the number
/// of a wrong line.
fn read_headers(text: &str) -> Result<HeaderMap, usize> {
    let mut headers = HeaderMap::new();
    for (line, number) in text.lines().map(str::trim).zip(1_usize..) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (name, value) = line.split_once(':').ok_or(number)?;
        let name: HeaderName = name.trim().parse().map_err(|_| number)?;
        let mut value = HeaderValue::from_str(value.trim()).map_err(|_| number)?;
        value.set_sensitive(true);
        headers.append(name, value);
    }
    Ok(headers)
}

#[cfg(test)]
mod tests {
    use super::super::otlp::PartialSuccess;
    use super::*;

    #[test]
    fn headers_are_lines_and_a_wrong_one_is_named() {
        let headers = read_headers("# from the vault\n\nAuthorization: Bearer a:b\nX-Scope: team\n").unwrap();
        assert_eq!((headers.len(), headers["authorization"].to_str().unwrap()), (2, "Bearer a:b"));
        assert_eq!(read_headers("X-Scope: team\nBearer secret"), Err(2));
        assert_eq!(read_headers("bad name: x"), Err(1));
    }

    #[test]
    fn an_answer_may_reject_a_part() {
        assert_eq!(read(StatusCode::OK, b""), Answer::Taken);
        let partial = PartialSuccess { rejected_spans: 2, error_message: "too old".to_owned() };
        let body = ExportResponse { partial_success: Some(partial) }.encode_to_vec();
        assert_eq!(read(StatusCode::OK, &body), Answer::Rejected { count: 2, why: "too old".to_owned() });
        for (status, is_final) in [(400, true), (401, true), (500, true), (429, false), (503, false)] {
            let answer = read(StatusCode::from_u16(status).unwrap(), b"");
            assert_eq!(matches!(answer, Answer::Refused(_)), is_final, "{status}");
        }
    }
}
