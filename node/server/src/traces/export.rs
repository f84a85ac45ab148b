//! Sends spans to a collector: `POST {endpoint}/v1/traces`, in batches.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderMap, HeaderName, HeaderValue};
use prost::Message as _;
use reqwest::{Client, Response, StatusCode};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::otlp::{
    ExportRequest, ExportResponse, KeyValue, Resource, ResourceSpans, Scope, ScopeSpans, Span, attribute,
};
use crate::config;
use crate::metrics::Metrics;
use crate::outbound;

/// Time in which spans are gathered for one request.
const GATHER_FOR: Duration = Duration::from_secs(1);
/// Runs in one request. Their spans take about half a megabyte, and collectors take four.
const RUNS_MAX: usize = 512;
/// Longest time for the last request of a node that stops.
const LAST_TIMEOUT: Duration = Duration::from_secs(1);
/// Time for which a request is tried again, as in OpenTelemetry's own collector. The queue takes in what ends meanwhile.
const RETRY_FOR: Duration = Duration::from_secs(300);
/// Bounds of the wait between two tries, unless the collector asks for a longer one.
const WAIT_MIN: Duration = Duration::from_secs(1);
const WAIT_MAX: Duration = Duration::from_secs(15);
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
    #[error(
        "line {line} of traces.headers_file {path} is not a header: write it as `Authorization: Bearer …`"
    )]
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
    target: config::Collector,
    /// Attributes that name this node.
    resource: Vec<KeyValue>,
    metrics: Metrics,
    /// False from a request that it did not take until the next one that it takes.
    is_well: bool,
}

/// The collector's answer to one request.
#[derive(Debug, PartialEq)]
enum CollectorAnswer {
    Taken,
    /// It took the others.
    Rejected {
        count: u64,
        why: String,
    },
    TryAgain {
        why: String,
        /// The header `Retry-After`, or zero.
        after: Duration,
    },
    Refused(String),
}

impl Exporter {
    pub(super) fn new(
        mut target: config::Collector,
        headers_file: &str,
        node_id: u64,
        arriving: mpsc::Receiver<Vec<Span>>,
        metrics: Metrics,
    ) -> Result<Self, HeadersError> {
        if !headers_file.is_empty() {
            let path = || headers_file.to_owned();
            let failed = |source| HeadersError::Read { path: path(), source };
            let text = belfry_files::Text::decode(&std::fs::read(headers_file).map_err(failed)?);
            let text = text.used_by(|text| read_headers(text).ok());
            let text = text.map_err(|error| failed(std::io::Error::other(error)))?;
            target.headers = read_headers(&text).map_err(|line| HeadersError::Line { path: path(), line })?;
        }
        let resource = vec![
            attribute("service.name", "belfry"),
            attribute("service.version", env!("CARGO_PKG_VERSION")),
            attribute("service.instance.id", node_id.to_string()),
        ];
        Ok(Self { arriving, collector: Collector { target, resource, metrics, is_well: true } })
    }

    /// Sends spans until `stop`, and then once more those that wait.
    pub async fn run(self, stop: CancellationToken) {
        let Self { mut arriving, mut collector } = self;
        // Without a client the queue closes, and spans are dropped and counted.
        let Some(client) = outbound::client(collector.target.timeout) else {
            drop(arriving);
            return stop.cancelled().await;
        };
        let mut waiting = Vec::new();
        let go_on = async {
            while gather(&mut arriving, &mut waiting).await {
                collector.deliver(&client, &waiting, RETRY_FOR).await;
                waiting.clear();
            }
        };
        stop.run_until_cancelled(go_on).await;
        while let Ok(spans) = arriving.try_recv() {
            waiting.extend(spans);
        }
        if !waiting.is_empty() {
            // A collector that is away must not keep the node from stopping.
            _ = timeout(LAST_TIMEOUT, collector.deliver(&client, &waiting, Duration::ZERO)).await;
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
    /// Sends spans. Tries again for `retry_for`, and counts what became of them.
    async fn deliver(&mut self, client: &Client, spans: &[Span], retry_for: Duration) {
        let (body, all) = (self.body(spans), spans.len() as u64);
        let began_at = Instant::now();
        let (failed, why) = loop {
            match self.post(client, body.clone()).await {
                CollectorAnswer::Taken => break (0, String::new()),
                CollectorAnswer::Rejected { count, why } => break (count.min(all), why),
                CollectorAnswer::Refused(why) => break (all, why),
                CollectorAnswer::TryAgain { why, after } => {
                    let Some(wait) = next_wait(began_at.elapsed(), after, retry_for) else {
                        break (all, why);
                    };
                    self.warn_once(&why);
                    sleep(wait).await;
                }
            }
        };
        self.metrics.count_spans("delivered", all - failed);
        self.metrics.count_spans("failed", failed);
        if failed == 0 {
            self.is_well = true;
        } else {
            self.warn_once(&why);
        }
    }

    fn warn_once(&mut self, why: &str) {
        if std::mem::take(&mut self.is_well) {
            tracing::warn!(why, "the collector did not accept spans (logged once)");
        }
    }

    fn body(&self, spans: &[Span]) -> Bytes {
        let resource = Some(Resource { attributes: self.resource.clone() });
        let scope = Some(Scope { name: "belfry".to_owned(), version: env!("CARGO_PKG_VERSION").to_owned() });
        let scope_spans = vec![ScopeSpans { scope, spans: spans.to_vec() }];
        ExportRequest { resource_spans: vec![ResourceSpans { resource, scope_spans }] }.encode_to_vec().into()
    }

    async fn post(&self, client: &Client, body: Bytes) -> CollectorAnswer {
        let request = client.post(&self.target.url).headers(self.target.headers.clone());
        match request.header(CONTENT_TYPE, "application/x-protobuf").body(body).send().await {
            Ok(response) => {
                let status = response.status();
                let after = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
                let after = after.and_then(|text| outbound::read_wait(text, SystemTime::now()));
                read(status, after.unwrap_or_default(), &head_of(response).await)
            }
            Err(error) => {
                CollectorAnswer::TryAgain { why: error.without_url().to_string(), after: Duration::ZERO }
            }
        }
    }
}

/// The wait before the next try of a request, or `None` to give it up. Waits double, and are at least what was `asked`.
fn next_wait(tried_for: Duration, asked: Duration, retry_for: Duration) -> Option<Duration> {
    (tried_for < retry_for).then(|| tried_for.clamp(WAIT_MIN, WAIT_MAX).max(asked.min(retry_for)))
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
fn read(status: StatusCode, after: Duration, body: &[u8]) -> CollectorAnswer {
    if status.is_success() {
        let rejected = ExportResponse::decode(body).ok().and_then(|answer| answer.partial_success);
        return match rejected.filter(|rejected| rejected.rejected_spans > 0) {
            Some(rejected) => CollectorAnswer::Rejected {
                count: rejected.rejected_spans.unsigned_abs(),
                why: rejected.error_message,
            },
            None => CollectorAnswer::Taken,
        };
    }
    let why = format!("it answered {status}");
    match status {
        StatusCode::TOO_MANY_REQUESTS
        | StatusCode::BAD_GATEWAY
        | StatusCode::SERVICE_UNAVAILABLE
        | StatusCode::GATEWAY_TIMEOUT => CollectorAnswer::TryAgain { why, after },
        _ => CollectorAnswer::Refused(why),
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
        let mut value = HeaderValue::from_bytes(value.trim().as_bytes()).map_err(|_| number)?;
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
    fn a_request_is_tried_for_five_minutes() {
        let wait = |tried_for, asked| {
            next_wait(Duration::from_secs(tried_for), Duration::from_secs(asked), RETRY_FOR)
                .map(|wait| wait.as_secs())
        };
        let tries = std::iter::successors(Some(0), |at| Some(at + wait(*at, 0)?)).collect::<Vec<_>>();
        assert_eq!((&tries[..8], tries.last()), (&[0, 1, 2, 4, 8, 16, 31, 46][..], Some(&301)));
        assert_eq!([wait(0, 90), wait(20, 2), wait(0, u64::MAX)], [Some(90), Some(15), Some(300)]);
    }

    #[test]
    fn an_answer_may_reject_a_part() {
        assert_eq!(read(StatusCode::OK, Duration::ZERO, b""), CollectorAnswer::Taken);
        let partial = PartialSuccess { rejected_spans: 2, error_message: "too old".to_owned() };
        let body = ExportResponse { partial_success: Some(partial) }.encode_to_vec();
        assert_eq!(
            read(StatusCode::OK, Duration::ZERO, &body),
            CollectorAnswer::Rejected { count: 2, why: "too old".to_owned() }
        );
        for (status, is_final) in [(400, true), (401, true), (500, true), (429, false), (503, false)] {
            let answer = read(StatusCode::from_u16(status).unwrap(), Duration::ZERO, b"");
            assert_eq!(matches!(answer, CollectorAnswer::Refused(_)), is_final, "{status}");
        }
    }
}
