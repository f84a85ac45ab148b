//! Connections that never show who they are: ten thousand of each kind, beside a caller with a token.

use std::time::{Duration, Instant};

use belfry_sdk::pb;
use belfry_tests::cluster::Setup;
use futures_util::{StreamExt as _, stream};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

const CONNECTIONS: usize = 10_000;
/// Memory that the node may take for all of them. Without them it takes some 100 MB in a debug build.
const MEMORY_MIB_MAX: u64 = 600;

/// The first bytes of a kind of stranger.
struct Stranger {
    name: &'static str,
    says: Vec<u8>,
}

fn kinds() -> [Stranger; 5] {
    // A TLS record of a handshake that announces 16 KiB, and a ClientHello of 16 MiB within.
    let hello = [&[22, 3, 1, 64, 0, 1, 255, 255, 255][..], &[7; 200]].concat();
    let large = [&hello[..], &vec![7; 40_000]].concat();
    let plain = [&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &[0, 0, 0, 4, 0, 0, 0, 0, 0]].concat();
    [
        Stranger { name: "silent", says: Vec::new() },
        Stranger { name: "half a record", says: hello[..3].to_vec() },
        Stranger { name: "half a greeting", says: hello },
        Stranger { name: "an endless greeting", says: large },
        Stranger { name: "no TLS", says: plain },
    ]
}

pub(crate) async fn strangers_take_no_room_from_callers() {
    let cluster = Setup::new(1).secured().start().await.unwrap();
    let client = cluster.client().unwrap();
    let api = cluster.endpoint(1).replace("https://", "");
    let status = format!("/proc/{}/status", cluster.pids()[0]);
    for Stranger { name, says } in kinds() {
        let connect = async || {
            let mut stream = TcpStream::connect(&api).await.ok()?;
            // The node may have closed it already.
            let _ = stream.write_all(&says).await;
            Some(stream)
        };
        let begun_at = Instant::now();
        let strangers = stream::iter(0..CONNECTIONS).map(|_| connect()).buffer_unordered(256);
        let (mut calls, mut longest) = (0, Duration::ZERO);
        let callers = async {
            while begun_at.elapsed() < Duration::from_secs(6) || calls < 20 {
                let asked_at = Instant::now();
                client
                    .list_schedules(pb::ListSchedulesRequest {
                        parent: "namespaces/a".into(),
                        ..Default::default()
                    })
                    .await
                    .unwrap();
                (calls, longest) = (calls + 1, longest.max(asked_at.elapsed()));
            }
        };
        let (strangers, ()) = tokio::join!(strangers.collect::<Vec<_>>(), callers);
        let memory = std::fs::read_to_string(&status).unwrap();
        let peak = memory.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap().trim();
        let connected = strangers.iter().flatten().count();
        println!("{connected} x {name}: {calls} calls, the longest {longest:?}, peak {peak}");
        assert!(connected > CONNECTIONS / 2, "{name}: only {connected} got through");
        let mib = peak.trim_end_matches(" kB").parse::<u64>().unwrap() / 1024;
        assert!(mib < MEMORY_MIB_MAX, "{name}: {mib} MiB");
    }
}
