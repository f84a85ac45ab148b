//! The handler `http`: makes one HTTP request and judges its status.
//!
//! The payload is an encoded `HttpTarget`. Headers describe the run: `Belfry-Run`, `Belfry-Period-Key`, `Belfry-Nominal-Time`,
//! `Belfry-Scheduled-Time`, `Belfry-Attempt`, `Belfry-Max-Attempts`, `Belfry-Fencing-Token`,
//! `Belfry-Window-Start`, `Belfry-Merged-Count`, `Belfry-Deadline`, `Belfry-Trigger`, `Belfry-Backfill`, and
//! `Idempotency-Key` (unless the target sets one itself). Instants are RFC 3339. The run of an item has `Belfry-Item`.
//!
//! The status decides as soon as it arrives, whatever becomes of the body. A request that was answered with
//! 200 must not be sent again because its body has no end, or because the run was cancelled.
//!
//! Upholds STOCK-3: no redirect is followed, because a redirected POST would be a second request, perhaps as a GET.
//! A request that was sent is not sent again, because the schedule's retry policy decides that.
//!
//! For the same reason each request has a connection of its own. The server may have closed a kept one, or
//! its machine may be gone. That shows only after the request was sent, and then it may have arrived or not.

use crate::status::{self, Meaning};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use belfry_sdk::executor::{Cancellation, Handler, OUTPUT_TAIL_BYTES, Outcome, RunContext};
use belfry_sdk::pb;
use bytes::Bytes;
use prost::Message as _;
use reqwest::header::{CONTENT_LENGTH, HeaderMap, HeaderName, HeaderValue, LOCATION, TRANSFER_ENCODING};
use reqwest::{Client, ClientBuilder, Method, RequestBuilder, Response, StatusCode, Url};
use tokio::time::{sleep, timeout};
use tower::util::MapFutureLayer;

use crate::innermost;
use crate::secrets::{self, SecretError, Secrets};
use crate::signed::KeyError;

/// Limit of connecting. The attempt timeout limits the rest.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Time after which a run says that it waits for its connection.
const CONNECT_IS_SLOW: Duration = Duration::from_secs(1);
const STANDARD_METHODS: [Method; 7] =
    [Method::GET, Method::HEAD, Method::POST, Method::PUT, Method::PATCH, Method::DELETE, Method::OPTIONS];
/// The wait for the body ends this long before the attempt timeout, so that the status is reported in time.
pub(crate) const BODY_MARGIN: Duration = Duration::from_millis(100);
/// The parent of the spans that the server makes, as the W3C defines it. A header of that name in the target wins.
pub(crate) const TRACE_PARENT: &str = "traceparent";
/// The header by which payment APIs and others recognise a repeated request.
const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

/// Makes HTTP requests.
#[derive(Clone, Debug)]
pub struct HttpHandler {
    /// The client, or the reason why there is none.
    client: Result<Client, String>,
    secrets: Option<Secrets>,
}

impl HttpHandler {
    /// A handler that makes a new connection for each request. It trusts the certificates that the system
    /// trusts; without any, only `http://` works. It takes proxies from the environment: `HTTP_PROXY`,
    /// `HTTPS_PROXY`, `ALL_PROXY` and `NO_PROXY`.
    #[must_use]
    pub fn new() -> Self {
        Self::in_environment(|name| std::env::var(name).ok())
    }

    fn in_environment(variable: impl Fn(&str) -> Option<String>) -> Self {
        let client = belfry_http::client(|| client_settings(&variable));
        Self { client: client.map_err(|error| innermost(&error)), secrets: None }
    }

    /// Gives requests the secrets that they name.
    #[must_use]
    pub fn secrets(self, secrets: Secrets) -> Self {
        Self { secrets: Some(secrets), ..self }
    }

    pub(crate) fn client(&self) -> Result<&Client, HttpError> {
        self.client.as_ref().map_err(|cause| HttpError::NoClient { cause: cause.clone() })
    }

    async fn try_run(&self, run: &RunContext) -> Result<Outcome, HttpError> {
        let client = self.client()?;
        let call = Call::read(client, run, self.secrets.as_ref())?;
        let only_reads = [Method::GET, Method::HEAD].contains(&call.method);
        let dial = Dial::new(run, &call.url);
        let request = client.request(call.method, call.url).headers(call.headers).body(call.body);
        let (is_unsent, cause) = tokio::select! {
            biased;
            response = dial.send(request) => match response {
                Ok(response) => return Ok(judge(response, &call.success_codes, only_reads, run).await),
                Err(error) => (error.is_connect(), innermost(&error)),
            },
            () = run.cancelled.cancelled() => {
                let is_unsent = dial.is_unsent();
                if !is_unsent && run.cancellation() != Some(Cancellation::Draining) {
                    return Ok(Outcome::cancelled("no answer yet, the request may have been carried out"));
                }
                (is_unsent, "the executor stopped waiting".to_owned())
            }
        };
        // STOCK-4
        let host = &dial.host;
        Ok(if is_unsent {
            dial.not_started(&cause)
        } else if only_reads {
            Outcome::failed(format!("no answer from {host}: {cause}"))
        } else {
            run.unknown(format!("no answer from {host}, the request may have been carried out: {cause}"))
        })
    }
}

tokio::task_local! {
    /// The connection that the request of this task needs.
    static DIAL: Arc<Dial>;
}

/// The making of a request's connection, TLS included.
pub(crate) struct Dial {
    run: RunContext,
    pub(crate) host: String,
    /// True proves that nothing was sent yet.
    is_under_way: AtomicBool,
}

impl Dial {
    pub(crate) fn new(run: &RunContext, url: &Url) -> Arc<Self> {
        let host = url.authority().rsplit('@').next().unwrap_or_default().to_owned();
        Arc::new(Self { run: run.clone(), host, is_under_way: AtomicBool::new(false) })
    }

    pub(crate) async fn send(self: &Arc<Self>, request: RequestBuilder) -> reqwest::Result<Response> {
        DIAL.scope(Arc::clone(self), request.send()).await
    }

    pub(crate) fn is_unsent(&self) -> bool {
        self.is_under_way.load(Ordering::Acquire)
    }

    pub(crate) fn not_started(&self, cause: &str) -> Outcome {
        Outcome::NotStarted {
            message: format!("could not connect to {}, nothing was sent: {cause}", self.host),
        }
    }
}

/// Makes a connection, and keeps the [`Dial`] of the request up to date.
async fn watched<C, E>(connect: impl Future<Output = Result<C, E>>) -> Result<C, E> {
    let Ok(dial) = DIAL.try_with(Arc::clone) else { return connect.await };
    dial.is_under_way.store(true, Ordering::Release);
    let mut connect = std::pin::pin!(connect);
    let connection = match timeout(CONNECT_IS_SLOW, &mut connect).await {
        Ok(connection) => connection?,
        Err(_) => {
            dial.run.blocked(format!("could not connect to {} yet, nothing was sent", dial.host));
            let connection = connect.await?;
            dial.run.progress(format!("connected to {}", dial.host));
            connection
        }
    };
    dial.is_under_way.store(false, Ordering::Release);
    Ok(connection)
}

impl Default for HttpHandler {
    fn default() -> Self {
        Self::new()
    }
}

impl Handler for HttpHandler {
    async fn run(&self, run: RunContext) -> Outcome {
        self.try_run(&run).await.unwrap_or_else(|error| error.outcome())
    }
}

fn client_settings(variable: impl Fn(&str) -> Option<String>) -> ClientBuilder {
    belfry_http::settings(variable)
        .connect_timeout(CONNECT_TIMEOUT)
        .connector_layer(MapFutureLayer::new(watched))
        .pool_max_idle_per_host(0)
}

/// The reason why a request cannot be made.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HttpError {
    #[error("the payload is not an HTTP request: {0}")]
    Payload(#[from] prost::DecodeError),
    #[error("the address is not an http or https URL: {cause}")]
    Url { cause: String },
    #[error("{method:?} is not an HTTP method")]
    Method { method: String },
    #[error(
        "the header {name:?} cannot be sent: its name or its value has characters that HTTP does not allow"
    )]
    Header { name: String },
    #[error("the header {name:?} cannot be set: it is computed from the body, which has {body_bytes} bytes")]
    Framing { name: String, body_bytes: usize },
    #[error("success code {code} is not an HTTP status: give codes from 100 to 999")]
    SuccessCode { code: u32 },
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error(transparent)]
    SignedTarget(#[from] belfry_schedule::SignedTargetError),
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error("this executor cannot make HTTP requests: {cause}")]
    NoClient { cause: String },
}

impl HttpError {
    /// A wrong target fails for good. A failure that depends on this executor may be tried again.
    pub(crate) fn outcome(&self) -> Outcome {
        let failed = Outcome::failed(self.to_string());
        match self {
            Self::Payload(_)
            | Self::SignedTarget(_)
            | Self::Url { .. }
            | Self::Method { .. }
            | Self::Header { .. }
            | Self::Framing { .. }
            | Self::SuccessCode { .. } => failed.non_retryable(),
            Self::Secret(_) | Self::Key(_) | Self::NoClient { .. } => failed,
        }
    }
}

/// A valid target, with the headers of its run.
#[derive(Debug)]
struct Call {
    method: Method,
    url: Url,
    headers: HeaderMap,
    body: Bytes,
    success_codes: Vec<StatusCode>,
}

impl Call {
    fn read(client: &Client, run: &RunContext, secrets: Option<&Secrets>) -> Result<Self, HttpError> {
        let mut target = pb::HttpTarget::decode(run.payload.clone())?;
        secrets::hide_credentials(client, &target.url, &target.headers, run);
        let wanted = std::mem::take(&mut target.secret_headers);
        target.headers.extend(secrets::values(secrets, wanted, run)?);
        let method = if target.method.is_empty() { "POST" } else { target.method.as_str() };
        Ok(Self {
            method: read_method(method)?,
            url: read_url(&target.url)?,
            headers: headers(&target, run)?,
            success_codes: target
                .success_codes
                .iter()
                .map(|&code| read_code(code))
                .collect::<Result<_, _>>()?,
            body: target.body,
        })
    }
}

/// Writes standard methods in capitals, because servers refuse `get`. Other methods stay as they are.
fn read_method(text: &str) -> Result<Method, HttpError> {
    let bad = |_| HttpError::Method { method: text.to_owned() };
    let method: Method = text.parse().map_err(bad)?;
    let large: Method = text.to_ascii_uppercase().parse().map_err(bad)?;
    Ok(if STANDARD_METHODS.contains(&large) { large } else { method })
}

pub(crate) fn read_url(text: &str) -> Result<Url, HttpError> {
    let bad = |cause: String| HttpError::Url { cause };
    let url = Url::parse(text).map_err(|error| bad(error.to_string()))?;
    match url.scheme() {
        "http" | "https" => Ok(url),
        scheme => Err(bad(format!("its scheme is {scheme}"))),
    }
}

fn read_code(code: u32) -> Result<StatusCode, HttpError> {
    let bad = HttpError::SuccessCode { code };
    let Ok(short) = u16::try_from(code) else { return Err(bad) };
    StatusCode::from_u16(short).map_err(|_| bad)
}

/// The headers of the target and of the run. A target cannot set `Belfry-*`.
fn headers(target: &pb::HttpTarget, run: &RunContext) -> Result<HeaderMap, HttpError> {
    let mut headers = HeaderMap::new();
    for (name, value) in &target.headers {
        refuse_framing(name, value, target.body.len())?;
        set(&mut headers, name, value)?;
    }
    if !headers.contains_key(IDEMPOTENCY_KEY) {
        set(&mut headers, IDEMPOTENCY_KEY.as_str(), &run.idempotency_key)?;
    }
    if let Some(parent) = run.trace_parent()
        && !headers.contains_key(TRACE_PARENT)
    {
        set(&mut headers, TRACE_PARENT, parent)?;
    }
    set(&mut headers, "Belfry-Run", run.run.as_str())?;
    set(&mut headers, "Belfry-Period-Key", run.period_key())?;
    if let Some(item) = &run.item {
        set(&mut headers, "Belfry-Item", item)?;
    }
    set(&mut headers, "Belfry-Nominal-Time", &run.nominal_time.to_string())?;
    set(&mut headers, "Belfry-Scheduled-Time", &run.scheduled_time.to_string())?;
    set(&mut headers, "Belfry-Attempt", &run.attempt.to_string())?;
    set(&mut headers, "Belfry-Max-Attempts", &run.max_attempts.to_string())?;
    set(&mut headers, "Belfry-Fencing-Token", &run.fencing_token.to_string())?;
    set(&mut headers, "Belfry-Window-Start", &run.window_start.to_string())?;
    set(&mut headers, "Belfry-Merged-Count", &run.merged_count.to_string())?;
    set(&mut headers, "Belfry-Deadline", &run.deadline.to_string())?;
    set(&mut headers, "Belfry-Trigger", if run.manual { "manual" } else { "timer" })?;
    set(&mut headers, "Belfry-Backfill", if run.backfill { "true" } else { "false" })?;
    for (name, value) in &run.params {
        // Proxies drop headers with `_` in their names.
        set(&mut headers, &format!("Belfry-Param-{}", name.replace('_', "-")), value)?;
    }
    Ok(headers)
}

/// Refuses headers that would cut the body off, or have the server wait for more of it. The status would then
/// answer another request than the one described.
fn refuse_framing(name: &str, value: &str, body_bytes: usize) -> Result<(), HttpError> {
    let wrong_length =
        name.eq_ignore_ascii_case(CONTENT_LENGTH.as_str()) && value.trim().parse() != Ok(body_bytes);
    if wrong_length || name.eq_ignore_ascii_case(TRANSFER_ENCODING.as_str()) {
        return Err(HttpError::Framing { name: name.to_owned(), body_bytes });
    }
    Ok(())
}

pub(crate) fn set(headers: &mut HeaderMap, name: &str, value: &str) -> Result<(), HttpError> {
    let bad = || HttpError::Header { name: name.to_owned() };
    let mut value = HeaderValue::from_bytes(value.as_bytes()).map_err(|_| bad())?;
    // The value may be a secret, and libraries log headers at the level `trace`.
    value.set_sensitive(true);
    headers.insert(name.parse::<HeaderName>().map_err(|_| bad())?, value);
    Ok(())
}

/// Judges a response by its status. The start of the body becomes the output, as far as it arrives in time.
async fn judge(
    response: Response,
    success_codes: &[StatusCode],
    only_reads: bool,
    run: &RunContext,
) -> Outcome {
    let meaning = status::meaning(response.status());
    let wait = status::retry_after(response.headers(), SystemTime::now());
    let outcome = Answer::read(response, run, OUTPUT_TAIL_BYTES).await.outcome(success_codes, run);
    match (meaning, outcome) {
        (Meaning::Throttled, Outcome::Failed { message, .. }) => {
            run.retry_after(wait.unwrap_or_default());
            Outcome::NotStarted { message: format!("the server asks to try later: {message}") }
        }
        (Meaning::Unsure(_), failed @ Outcome::Failed { .. }) if !only_reads => {
            run.doubt_failure();
            failed
        }
        (_, outcome) => outcome,
    }
}

/// A response with the start of its body.
pub(crate) struct Answer {
    pub(crate) status: StatusCode,
    pub(crate) body: Vec<u8>,
    is_cut: bool,
    /// The status in words.
    pub(crate) message: String,
}

impl Answer {
    pub(crate) async fn read(mut response: Response, run: &RunContext, bytes_max: usize) -> Self {
        let status = response.status();
        let mut message = format!("status {status}");
        if status.is_redirection()
            && let Some(location) = response.headers().get(LOCATION)
        {
            message.push_str(&format!(
                ", redirects to {} (redirects are not followed)",
                String::from_utf8_lossy(location.as_bytes())
            ));
        }
        let mut body = Vec::new();
        let in_time = run.time_left().saturating_sub(BODY_MARGIN);
        let is_cut = tokio::select! {
            biased;
            ended = read_start(&mut response, &mut body, bytes_max) => {
                if let Err(error) = &ended {
                    message.push_str(&format!(", its body was cut off: {}", innermost(error)));
                }
                ended.is_err() || body.len() >= OUTPUT_TAIL_BYTES
            }
            () = sleep(in_time) => {
                message.push_str(", its body did not end in time");
                true
            }
            () = run.cancelled.cancelled() => {
                message.push_str(", its body had not ended");
                true
            }
        };
        Self { status, body, is_cut, message }
    }

    /// Makes the start of the body the output of a run.
    pub(crate) fn keep_output(&self, run: &RunContext) {
        if self.is_cut {
            run.output.write_start(whole_characters(&self.body[..self.body.len().min(OUTPUT_TAIL_BYTES)]));
        } else {
            run.output.write(&self.body);
        }
    }

    /// The outcome by the status alone.
    pub(crate) fn outcome(self, success_codes: &[StatusCode], run: &RunContext) -> Outcome {
        self.keep_output(run);
        let Self { status, message, .. } = self;
        let exit_code = i32::from(status.as_u16());
        let success =
            if success_codes.is_empty() { status.is_success() } else { success_codes.contains(&status) };
        if success {
            Outcome::SucceededWith { exit_code, message }
        } else {
            Outcome::Failed { exit_code: Some(exit_code), message }
        }
    }
}

/// Reads the body up to a limit. A body may have no end.
pub(crate) async fn read_start(
    response: &mut Response,
    body: &mut Vec<u8>,
    bytes_max: usize,
) -> Result<(), reqwest::Error> {
    while body.len() < bytes_max
        && let Some(piece) = response.chunk().await?
    {
        body.extend_from_slice(&piece[..piece.len().min(bytes_max - body.len())]);
    }
    Ok(())
}

/// The bytes without an incomplete character at their end.
fn whole_characters(body: &[u8]) -> &[u8] {
    let is_part = |bytes: &[u8]| {
        std::str::from_utf8(bytes).is_err_and(|error| error.valid_up_to() == 0 && error.error_len().is_none())
    };
    let rest = (1..=body.len().min(3)).find(|&rest| is_part(&body[body.len() - rest..]));
    &body[..body.len() - rest.unwrap_or(0)]
}

#[cfg(test)]
mod tests {
    use belfry_sdk::executor::RunName;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    fn run(target: &pb::HttpTarget) -> RunContext {
        let name = RunName::parse("namespaces/n/schedules/s/runs/r".to_owned()).unwrap();
        RunContext::for_trial(name, target.encode_to_vec())
    }

    async fn listener() -> (TcpListener, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        (listener, address)
    }

    /// Takes a request and begins to answer it. Returns the connection and the first line of the request.
    async fn answer(listener: &TcpListener, answer: &str) -> (TcpStream, String) {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut request = Vec::new();
        while !request.ends_with(b"\r\n\r\n") {
            stream.read_buf(&mut request).await.unwrap();
        }
        stream.write_all(answer.as_bytes()).await.unwrap();
        let line = String::from_utf8(request).unwrap().lines().next().unwrap().to_owned();
        (stream, line)
    }

    /// The outcome of a request whose body never ends. `end` ends the run.
    async fn endless(status: &str, end: impl FnOnce(&RunContext)) -> (Outcome, Bytes) {
        let (listener, address) = listener().await;
        let request = HttpHandler::new().client.unwrap().get(format!("http://{address}/")).send();
        let begun = format!("HTTP/1.1 {status}\r\n\r\nstep 1");
        let (response, _open) = tokio::join!(request, answer(&listener, &begun));
        let run = run(&pb::HttpTarget::default());
        end(&run);
        let outcome = judge(response.unwrap(), &[], true, &run).await;
        (outcome, run.output.bytes())
    }

    #[belfry_limit::test]
    async fn a_known_status_decides_whatever_ends_the_run() {
        let timeout = Duration::from_secs(3);
        let reason = "by ann".to_owned();
        for cancellation in [
            Cancellation::AttemptTimeout { timeout },
            Cancellation::Draining,
            Cancellation::Requested { reason, grace: timeout },
        ] {
            let end = |run: &RunContext| run.cancel_trial(cancellation.clone());
            let message = "status 200 OK, its body had not ended".to_owned();
            assert_eq!(endless("200 OK", end).await.0, Outcome::SucceededWith { exit_code: 200, message });
            let message = "status 409 Conflict, its body had not ended".to_owned();
            assert_eq!(
                endless("409 Conflict", end).await.0,
                Outcome::Failed { exit_code: Some(409), message }
            );
        }
    }

    #[belfry_limit::test]
    async fn a_body_without_end_is_no_reason_to_send_the_request_again() {
        // The paused clock jumps to the attempt timeout once there is nothing else to wait for.
        let (outcome, output) = endless("200 OK", |_| tokio::time::pause()).await;
        let message = "status 200 OK, its body did not end in time".to_owned();
        assert_eq!(outcome, Outcome::SucceededWith { exit_code: 200, message });
        assert_eq!(output, "step 1");
    }

    #[belfry_limit::test]
    async fn proxies_are_asked_for_other_machines_only() {
        let ((proxy, proxy_address), (shop, shop_address)) = (listener().await, listener().await);
        let handler =
            HttpHandler::in_environment(|name| (name == "http_proxy").then(|| proxy_address.clone()));
        let ok = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
        let port = shop_address.rsplit(':').next().unwrap();
        for (url, listener, line) in [
            ("http://shop.invalid/".to_owned(), &proxy, "GET http://shop.invalid/ HTTP/1.1"),
            (format!("http://127.0.0.1:{port}/"), &shop, "GET / HTTP/1.1"),
            (format!("http://localhost:{port}/"), &shop, "GET / HTTP/1.1"),
        ] {
            let run = run(&pb::HttpTarget { url, method: "get".to_owned(), ..Default::default() });
            let (outcome, (_open, request)) = tokio::join!(handler.run(run), answer(listener, ok));
            assert!(matches!(outcome, Outcome::SucceededWith { exit_code: 200, .. }), "{outcome:?}");
            assert_eq!(request, line);
        }
    }

    #[test]
    fn a_cut_leaves_whole_characters() {
        let text = "完了".as_bytes();
        for (end, kept) in [(6, 6), (5, 3), (4, 3), (3, 3), (2, 0), (0, 0)] {
            assert_eq!(whole_characters(&text[..end]), &text[..kept]);
        }
        assert_eq!(whole_characters(b"\xff\xfe"), b"\xff\xfe", "what is no text stays as it is");
    }
}
