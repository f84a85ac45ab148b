//! The port of an executor for probes and scrapes.
//!
//! `/healthz` does not depend on the cluster: to restart an executor because no node answers would lose its runs.

use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use belfry_executor::OutputFolder;
use belfry_sdk::executor::{Event, Observer};
use belfry_sdk::pb::completion::Result as RunResult;
use belfry_server::admin::serve_router;
use belfry_server::metrics::{Format, duration_histogram, encode};
use belfry_server::process::ProcessUsage;
use belfry_server::transport::Incoming;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;
use tokio_util::sync::CancellationToken;

use crate::exit::Failure;

const INDEX: &str = "\
belfry executor

/healthz   200 while the process serves
/readyz    200 while it is connected and takes runs; else 503 and why
/metrics   Prometheus text
";

/// Time before the server of the port starts again. Probes wait in the queue of the port meanwhile.
const SERVE_AGAIN: Duration = Duration::from_millis(500);

/// The results of attempts. Their series begin at 0, so that `increase()` sees the first event.
const RESULTS: [RunResult; 5] = [
    RunResult::Succeeded,
    RunResult::Failed,
    RunResult::TimedOut,
    RunResult::Cancelled,
    RunResult::NotStarted,
];

type HandlerLabel = [(&'static str, String); 1];
type ResultLabels = [(&'static str, String); 2];

/// The metrics of an executor, and whether it is ready.
#[derive(Debug)]
pub(super) struct ExecutorMetrics {
    registry: Registry,
    runs: Family<ResultLabels, Counter>,
    running: Family<HandlerLabel, Gauge>,
    duration_seconds: Family<HandlerLabel, Histogram, fn() -> Histogram>,
    connected: Gauge,
    log_bytes: Gauge,
    log_missing_bytes: Counter<u64, AtomicU64>,
    is_draining: AtomicBool,
    outputs: Option<OutputFolder>,
}

impl ExecutorMetrics {
    pub(super) fn new(handlers: &[String], slots: u32, outputs: Option<OutputFolder>) -> Self {
        let mut metrics = Self {
            registry: Registry::with_prefix("belfry"),
            runs: Family::default(),
            running: Family::default(),
            duration_seconds: Family::new_with_constructor(duration_histogram as fn() -> Histogram),
            connected: Gauge::default(),
            log_bytes: Gauge::default(),
            log_missing_bytes: Counter::default(),
            is_draining: AtomicBool::new(false),
            outputs,
        };
        for handler in handlers {
            _ = metrics.running.get_or_create(&of_handler(handler));
            _ = metrics.duration_seconds.get_or_create(&of_handler(handler));
            for result in RESULTS {
                _ = metrics.runs.get_or_create(&with_result(handler, result));
            }
        }
        metrics.register(slots);
        metrics
    }

    /// The registry adds a full stop to each help text.
    fn register(&mut self, slots: u32) {
        let Self {
            registry, runs, running, duration_seconds, connected, log_bytes, log_missing_bytes, ..
        } = self;
        let build = Info::new([("version", env!("CARGO_PKG_VERSION"))]);
        registry.register("build", "Release of this executor", build);
        let help = "Attempts that this executor has ended, by handler and result";
        registry.register("executor_runs", help, runs.clone());
        registry.register("executor_running", "Attempts running now, by handler", running.clone());
        let runs_max = Gauge::<i64>::default();
        runs_max.set(slots.into());
        registry.register("executor_running_max", "Maximum concurrent attempts (--slots)", runs_max);
        let help = "Time from the start of an attempt to its end, by handler";
        registry.register("executor_run_duration_seconds", help, duration_seconds.clone());
        registry.register("executor_connected", "1 if it is connected to a leader", connected.clone());
        if self.outputs.is_some() {
            let help = "Size of the files with whole outputs (--log-dir)";
            registry.register("executor_log_bytes", help, log_bytes.clone());
            let help = "Bytes of outputs that could not be kept in a file";
            registry.register("executor_log_missing_bytes", help, log_missing_bytes.clone());
        }
    }

    /// The reason why the executor takes no runs now.
    fn not_ready(&self) -> Option<&'static str> {
        if self.is_draining.load(Ordering::Relaxed) {
            return Some("it is draining: it takes no more runs");
        }
        (self.connected.get() == 0).then_some("it is not connected to a leader yet; its log says why")
    }

    fn text(&self, format: Format) -> String {
        if let Some(outputs) = &self.outputs {
            self.log_bytes.set(i64::try_from(outputs.bytes()).unwrap_or(i64::MAX));
            self.log_missing_bytes.inner().store(outputs.missing_bytes(), Ordering::Relaxed);
        }
        encode(&[&self.registry], ProcessUsage::read(), format)
    }
}

fn of_handler(handler: &str) -> HandlerLabel {
    // Runs with secrets or options have a handler of their own, which users never see.
    [("handler", handler.trim_end_matches("+secrets").trim_end_matches("+options").to_owned())]
}

fn with_result(handler: &str, result: RunResult) -> ResultLabels {
    let [handler] = of_handler(handler);
    [handler, ("result", result.as_str_name().to_owned())]
}

impl Observer for ExecutorMetrics {
    fn observe(&self, event: Event<'_>) {
        match event {
            Event::Connected => _ = self.connected.set(1),
            Event::Disconnected => _ = self.connected.set(0),
            Event::Draining => self.is_draining.store(true, Ordering::Relaxed),
            Event::Began { handler } => _ = self.running.get_or_create(&of_handler(handler)).inc(),
            Event::Ended { handler, result, took } => {
                self.running.get_or_create(&of_handler(handler)).dec();
                if result == RunResult::Unspecified {
                    return;
                }
                self.runs.get_or_create(&with_result(handler, result)).inc();
                self.duration_seconds.get_or_create(&of_handler(handler)).observe(took.as_secs_f64());
            }
            // Later releases of the SDK may tell more.
            _ => {}
        }
    }
}

/// Takes the port. It answers once `serve` is called.
pub(super) fn listen(address: SocketAddr) -> Result<TcpListener, Failure> {
    let listener = TcpListener::bind(address).and_then(|listener| {
        listener.set_nonblocking(true)?;
        Ok(listener)
    });
    listener.map_err(|cause| Failure::usage(format!("--metrics {address} cannot be used: {cause}")))
}

/// Answers until the process ends. Must be called within the runtime.
pub(super) fn serve(listener: TcpListener, metrics: Arc<ExecutorMetrics>) -> std::io::Result<()> {
    tracing::info!(address = %listener.local_addr()?, "serving probes and metrics");
    let router = router(metrics);
    tokio::spawn(keep_serving(listener, move |port| {
        serve_router(Incoming::tcp(port), router.clone(), CancellationToken::new())
    }));
    Ok(())
}

/// Starts the server of a port again whenever it ends. Ending the executor instead would make its runs UNKNOWN.
async fn keep_serving<F>(listener: TcpListener, mut server: impl FnMut(tokio::net::TcpListener) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    loop {
        let cause = match listener.try_clone().and_then(tokio::net::TcpListener::from_std) {
            Ok(port) => match tokio::spawn(server(port)).await {
                // The process is ending.
                Err(error) if error.is_cancelled() => return,
                Err(error) => error.to_string(),
                Ok(()) => "its server has returned".to_owned(),
            },
            Err(error) => error.to_string(),
        };
        tracing::error!(cause, "the --metrics port does not answer: restarting its server");
        tokio::time::sleep(SERVE_AGAIN).await;
    }
}

fn router(metrics: Arc<ExecutorMetrics>) -> Router {
    Router::new()
        .route("/", get(|| async { INDEX }))
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics_text))
        .with_state(metrics)
}

async fn readyz(State(metrics): State<Arc<ExecutorMetrics>>) -> Response {
    match metrics.not_ready() {
        None => "ready\n".into_response(),
        Some(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {why}\n")).into_response(),
    }
}

async fn metrics_text(State(metrics): State<Arc<ExecutorMetrics>>, headers: HeaderMap) -> Response {
    let accept: Vec<_> = headers.get_all(header::ACCEPT).iter().filter_map(|it| it.to_str().ok()).collect();
    let format = Format::of(&accept.join(","));
    ([(header::CONTENT_TYPE, format.content_type())], metrics.text(format)).into_response()
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[belfry_limit::test]
    async fn the_port_answers_again_after_its_server_has_ended() {
        let listener = listen("127.0.0.1:0".parse().unwrap()).unwrap();
        let address = listener.local_addr().unwrap();
        let mut starts = 0;
        tokio::spawn(keep_serving(listener, move |port| {
            starts += 1;
            async move {
                assert!(starts > 1, "the first server panics, and the second returns");
                if starts > 2 {
                    let router = router(Arc::new(ExecutorMetrics::new(&[], 8, None)));
                    serve_router(Incoming::tcp(port), router, CancellationToken::new()).await;
                }
            }
        }));
        let mut probe = tokio::net::TcpStream::connect(address).await.unwrap();
        probe.write_all(b"GET /healthz HTTP/1.0\r\n\r\n").await.unwrap();
        let mut answer = String::new();
        probe.read_to_string(&mut answer).await.unwrap();
        assert!(answer.starts_with("HTTP/1.0 200 OK"), "{answer}");
    }

    #[test]
    fn is_ready_while_it_is_connected_and_takes_runs() {
        let metrics = ExecutorMetrics::new(&[], 8, None);
        assert!(metrics.not_ready().is_some_and(|why| why.contains("not connected")));
        metrics.observe(Event::Connected);
        assert_eq!(metrics.not_ready(), None);
        metrics.observe(Event::Disconnected);
        assert!(metrics.not_ready().is_some());
        metrics.observe(Event::Connected);
        metrics.observe(Event::Draining);
        assert!(metrics.not_ready().is_some_and(|why| why.contains("draining")));
    }

    #[test]
    fn runs_are_counted_by_handler_and_result() {
        let metrics = ExecutorMetrics::new(&["command".to_owned()], 8, None);
        let text = metrics.text(Format::Classic);
        assert!(
            text.contains("belfry_executor_runs_total{handler=\"command\",result=\"FAILED\"} 0"),
            "{text}"
        );
        assert!(text.contains("belfry_executor_running_max 8") && !text.contains("_log_bytes"), "{text}");
        metrics.observe(Event::Began { handler: "command+secrets" });
        let running = |count| format!("belfry_executor_running{{handler=\"command\"}} {count}");
        assert!(metrics.text(Format::Classic).contains(&running(1)));
        let (result, took) = (RunResult::Failed, Duration::from_secs(2));
        metrics.observe(Event::Ended { handler: "command+secrets", result, took });
        let text = metrics.text(Format::Classic);
        assert!(text.contains(&running(0)), "{text}");
        assert!(
            text.contains("belfry_executor_runs_total{handler=\"command\",result=\"FAILED\"} 1"),
            "{text}"
        );
        assert!(text.contains("belfry_executor_run_duration_seconds_sum{handler=\"command\"} 2"), "{text}");
    }
}
