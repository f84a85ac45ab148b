//! Traces, as a collector gets them.

use prost::Message as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::hand::Hand;
use super::*;
use crate::traces::otlp::{ExportRequest, Span};

/// Takes the next request and answers it. Gives its head in small letters, and its body.
async fn take(listener: &TcpListener, answer: &str) -> (String, ExportRequest) {
    let (mut stream, _) = listener.accept().await.unwrap();
    let mut bytes = Vec::new();
    loop {
        stream.read_buf(&mut bytes).await.unwrap();
        let Some(end) = bytes.windows(4).position(|part| part == b"\r\n\r\n") else { continue };
        let head = String::from_utf8_lossy(&bytes[..end]).to_lowercase();
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).unwrap();
        let body = &bytes[end + 4..];
        if body.len() == length.parse::<usize>().unwrap() {
            let answer = format!("HTTP/1.1 {answer}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
            stream.write_all(answer.as_bytes()).await.unwrap();
            return (head, ExportRequest::decode(body).unwrap());
        }
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A collector with the spans that have come.
struct Collector {
    listener: TcpListener,
    spans: Vec<Span>,
    /// The head of the last request, in small letters.
    head: String,
}

impl Collector {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        Self { listener, spans: Vec::new(), head: String::new() }
    }

    /// Waits for the span with this name.
    async fn span(&mut self, name: &str) -> Span {
        loop {
            if let Some(span) = self.spans.iter().find(|span| span.name == name) {
                return span.clone();
            }
            let (head, request) = take(&self.listener, "200 OK").await;
            self.head = head;
            let scopes = request.resource_spans.into_iter().flat_map(|of_node| of_node.scope_spans);
            self.spans.extend(scopes.flat_map(|scope| scope.spans));
        }
    }
}

#[belfry_limit::test(threads = 2)]
async fn a_person_follows_a_call_to_its_run_and_to_the_code_of_the_run() {
    let mut collector = Collector::start().await;
    let endpoint = format!("http://{}/", collector.listener.local_addr().unwrap());
    let folder = tempfile::tempdir().unwrap();
    let headers_file = folder.path().join("headers").display().to_string();
    std::fs::write(&headers_file, "X-Scope: team\n").unwrap();
    let alone = Alone::start_with(|config| {
        config.traces = crate::config::Traces { endpoint, headers_file, sample: 1.0 };
        config.listen.web = "127.0.0.1:0".to_owned();
    })
    .await;
    let schedule = alone.create("team", "invoices").await;
    let (trace, parent) = ("4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7");
    let url = format!("http://{}/v1/{}", alone.web.unwrap(), schedule.name);
    let client = crate::outbound::client(std::time::Duration::from_secs(30)).unwrap();
    client.get(&url).send().await.unwrap().error_for_status().unwrap();
    let trigger =
        client.post(format!("{url}:trigger")).header("traceparent", format!("00-{trace}-{parent}-01"));
    trigger.body("{}").send().await.unwrap().error_for_status().unwrap();
    let mut hand = Hand::dial(&alone, "bill", 1).await;
    let grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    hand.succeed(&leases).await;

    let call = collector.span("belfry.v1.ScheduleService/TriggerSchedule").await;
    assert_eq!((hex(&call.trace_id).as_str(), hex(&call.parent_span_id).as_str()), (trace, parent));
    let root = collector.span("run invoices").await;
    assert!(collector.head.starts_with("post /v1/traces "), "{}", collector.head);
    assert!(collector.head.contains("x-scope: team"), "{}", collector.head);
    assert_eq!((&call.links[0].trace_id, &call.links[0].span_id), (&root.trace_id, &root.span_id));
    assert!(root.parent_span_id.is_empty() && root.status.is_none());
    let (wait, attempt) = (collector.span("wait").await, collector.span("attempt 1").await);
    assert!([&wait, &attempt].iter().all(|span| span.parent_span_id == root.span_id));
    assert!([&wait, &attempt].iter().all(|span| span.trace_id == root.trace_id));
    assert!(collector.spans.iter().all(|span| span.start_time_unix_nano <= span.end_time_unix_nano));
    assert_eq!(collector.spans.len(), 5, "the creation is sampled, and the read has no caller who traces");
    let trace = hex(&root.trace_id);
    assert_eq!(grants[0].trace_parent, format!("00-{trace}-{}-01", hex(&attempt.span_id)));

    let scrape = client.get(format!("http://{}/metrics", alone.admin));
    let scrape = scrape.header("accept", "application/openmetrics-text").send().await.unwrap();
    assert!(scrape.text().await.unwrap().contains(&format!("# {{trace_id=\"{trace}\"}}")));

    let explain = pb::ExplainRunRequest { name: grants[0].run.clone(), ..Default::default() };
    assert_eq!(alone.runs().explain_run(explain).await.unwrap().into_inner().trace_id, trace);
    alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn triggers_and_repeats_are_sent_whatever_the_sampling() {
    let mut collector = Collector::start().await;
    let endpoint = format!("http://{}", collector.listener.local_addr().unwrap());
    let alone = Alone::start_with(|config| {
        (config.traces.endpoint, config.traces.sample) = (endpoint, 0.0);
    })
    .await;
    let run = alone.trigger(&alone.create("team", "invoices").await.name).await;
    let mut hand = Hand::dial(&alone, "bill", 1).await;
    for is_repeat in [false, true] {
        if is_repeat {
            let repeat =
                pb::RepeatRunRequest { name: run.name.clone(), reason: "again".into(), ..Default::default() };
            alone.runs().repeat_run(repeat).await.unwrap();
        }
        let grants = hand.take(1).await;
        assert!(grants[0].trace_parent.ends_with("-01"), "the spans of the run's code are sent, too");
        let leases = hand.begin(&grants).await;
        hand.succeed(&leases).await;
        assert!(grants[0].trace_parent.contains(&hex(&collector.span("run invoices").await.trace_id)));
        collector.spans.clear();
    }
    alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn a_collector_of_the_environment_gets_its_spans_after_the_wait_that_it_asks_for() {
    let listener = Collector::start().await.listener;
    let environment = [
        ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", format!("http://{}/in", listener.local_addr().unwrap())),
        ("OTEL_EXPORTER_OTLP_HEADERS", "x-scope=a%20team".to_owned()),
    ];
    let environment = environment.map(|(name, value)| (name.to_owned(), value)).into();
    let (loaded, _) = Config::load(crate::config::LoadOptions { environment, ..Default::default() }).unwrap();
    let alone = Alone::start_with(|config| config.otel = loaded.otel).await;
    alone.create("team", "invoices").await;
    let began_at = std::time::Instant::now();
    let (head, refused) = take(&listener, "429 Too Many Requests\r\nretry-after: 3").await;
    assert!(head.starts_with("post /in ") && head.contains("x-scope: a team"), "{head}");
    let (_, taken) = take(&listener, "200 OK").await;
    // A busy machine can only make it longer.
    assert!(began_at.elapsed().as_secs() >= 3);
    assert_eq!(taken, refused);
    let scope = taken.resource_spans[0].scope_spans[0].scope.as_ref().unwrap();
    assert_eq!((scope.name.as_str(), scope.version.as_str()), ("belfry", env!("CARGO_PKG_VERSION")));
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn without_a_collector_there_are_no_traces() {
    let alone = Alone::start().await;
    let schedule = alone.create("team", "invoices").await;
    let run = alone.trigger(&schedule.name).await;
    let mut hand = Hand::dial(&alone, "bill", 1).await;
    assert_eq!(hand.take(1).await[0].trace_parent, "");
    let explain = pb::ExplainRunRequest { name: run.name, ..Default::default() };
    assert_eq!(alone.runs().explain_run(explain).await.unwrap().into_inner().trace_id, "");
    alone.stop().await;
}
