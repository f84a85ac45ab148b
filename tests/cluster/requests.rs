//! Requests whose lists fill a whole message. The descriptors name the lists, so a new one is tried without a change here.
//!
//! Needs `prlimit`.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::time::{Duration, Instant};

use belfry_proto::RawCodec;
use belfry_tests::cluster::{Cluster, Setup};
use bytes::Bytes;
use prost::encoding::{WireType, encode_key, encode_varint};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tonic::transport::Endpoint;
use tonic::{Code, Request};

/// `limits.message_bytes_max`, less some room for the fields around a list.
const BYTES: usize = (16 << 20) - 256;
/// The node ends if it asks for more address space. Its allocator and its threads reserve half of it at the start.
const ADDRESS_SPACE: u64 = 4 << 30;

/// Finds the ways from a message to each list or map within it.
fn lists(message: &MessageDescriptor) -> Vec<Vec<FieldDescriptor>> {
    let mut found = Vec::new();
    for field in message.fields() {
        if field.is_list() || field.is_map() {
            found.push(vec![field.clone()]);
        }
        let inner = field.kind().as_message().map(lists).unwrap_or_default();
        found.extend(inner.into_iter().map(|way| [vec![field.clone()], way].concat()));
    }
    found
}

fn with_length(field: &FieldDescriptor, content: &[u8]) -> Vec<u8> {
    let mut encoded = Vec::new();
    encode_key(field.number(), WireType::LengthDelimited, &mut encoded);
    encode_varint(content.len() as u64, &mut encoded);
    encoded.extend_from_slice(content);
    encoded
}

/// Encodes a request in which the list at the end of a way has as many items as fit.
fn filled(way: &[FieldDescriptor]) -> Bytes {
    let (list, around) = way.split_last().unwrap();
    let items = match list.kind() {
        Kind::Message(_) | Kind::String | Kind::Bytes => {
            let item = with_length(list, &[]);
            item.repeat(BYTES / item.len())
        }
        _number => with_length(list, &vec![1; BYTES]),
    };
    around.iter().rev().fold(items, |inner, field| with_length(field, &inner)).into()
}

/// A node under a cap on its memory.
struct Capped {
    cluster: Cluster,
    longest: Duration,
    most_kib: usize,
}

impl Capped {
    async fn start() -> Self {
        let cluster = Setup::new(1).config("web = \"127.0.0.1:0\"").start().await.unwrap();
        cluster.wait_for_leader().await.unwrap();
        let (pid, cap) = (format!("--pid={}", cluster.pids()[0]), format!("--as={ADDRESS_SPACE}"));
        assert!(std::process::Command::new("prlimit").args([pid, cap]).status().unwrap().success());
        Self { cluster, longest: Duration::ZERO, most_kib: 0 }
    }

    fn peak_kib(&self) -> usize {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.cluster.pids()[0])).unwrap();
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
        peak.trim().trim_end_matches(" kB").parse().unwrap()
    }

    /// Sends a request, and checks that the node has never taken more than ten times its size.
    async fn measure<T>(&mut self, name: &str, before_kib: usize, send: impl Future<Output = T>) -> T {
        let begun_at = Instant::now();
        let answer = send.await;
        self.longest = self.longest.max(begun_at.elapsed());
        self.most_kib = self.peak_kib() - before_kib;
        assert!(self.most_kib <= 10 * BYTES / 1024, "{name}: {} KiB", self.most_kib);
        answer
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_list_of_every_request_is_counted_before_it_is_decoded() {
    let mut node = Capped::start().await;
    let channel = Endpoint::from_shared(node.cluster.endpoint(1)).unwrap().connect().await.unwrap();
    let (before_kib, mut tried) = (node.peak_kib(), 0);
    let services = belfry_proto::descriptors().services().filter(|it| it.package_name() == "belfry.v1");
    for method in services.flat_map(|service| service.methods().collect::<Vec<_>>()) {
        let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
        for way in lists(&method.input()) {
            let field = way.iter().map(FieldDescriptor::name).collect::<Vec<_>>().join(".");
            let (request, mut grpc) = (Request::new(filled(&way)), tonic::client::Grpc::new(channel.clone()));
            grpc.ready().await.unwrap();
            let call = grpc.unary(request, path.parse().unwrap(), RawCodec);
            let refused = node.measure(&field, before_kib, call).await.expect_err(&field);
            assert_eq!(refused.code(), Code::InvalidArgument, "{path} {field}: {refused}");
            assert!(refused.message().contains(&format!("{field}: has more")), "{path} {field}: {refused}");
            tried += 1;
        }
    }
    // A text that is parsed into a list.
    let request = belfry_sdk::pb::ListRunsRequest { selector: "a,".repeat(BYTES / 2), ..Default::default() };
    let mut runs = belfry_sdk::pb::run_service_client::RunServiceClient::new(channel);
    let refused = node.measure("selector", before_kib, runs.list_runs(request)).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument);
    assert!(tried > 100, "the descriptors name only {tried} lists");
    println!("{tried} lists: the longest refusal took {:?}, the node {} KiB", node.longest, node.most_kib);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_values_of_json_are_counted_before_they_are_parsed() {
    let mut node = Capped::start().await;
    let (web, before_kib) = (node.cluster.web(1).await.unwrap(), node.peak_kib());
    for (start, item, end, status) in [
        (r#"{"requests":["#, "{},", "{}]}", 413),
        (r#"{"requests":[{"schedule":{"timing":{"include":["#, r#"{"cron":{}},"#, "{}]}}}]}", 413),
        (r#"{"requests":[{"schedule":{"labels":{"#, r#""a":"","#, r#""b":""}}}]}"#, 413),
        (r#"{"requests":[{"assumed_calendars":[{"days":["#, r#""","#, r#"""]}]}]}"#, 413),
        (r#"{"unknown":"#, "[", "", 413),
        (r#"{"requests":[{"update_mask":""#, "a,", r#""}]}"#, 400),
    ] {
        let body = [start, &item.repeat(BYTES / item.len()), end].concat();
        let head = format!(
            "POST /v1/schedules:batchUpdate HTTP/1.1\r\nhost: {web}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
            body.len()
        );
        let send = async {
            let mut stream = tokio::net::TcpStream::connect(web).await.unwrap();
            stream.write_all([head, body].concat().as_bytes()).await.unwrap();
            let mut answer = String::new();
            stream.read_to_string(&mut answer).await.unwrap();
            answer
        };
        let answer = node.measure(start, before_kib, send).await;
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{start}: {answer}");
    }
    println!("the longest refusal took {:?}, the node {} KiB", node.longest, node.most_kib);
}
