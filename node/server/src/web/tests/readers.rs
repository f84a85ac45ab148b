//! Connections whose readers take their time.

use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

use super::super::connections_max;
use super::Site;

/// Longest wait for an expected event.
const PATIENCE: Duration = Duration::from_secs(60);
/// Answers that together are more than the kernel takes.
const ANSWERS: usize = 32;

/// SENT-1
#[belfry_limit::test(threads = 2)]
async fn an_answer_on_its_way_is_not_cut_for_another_connection() {
    let site = Site::start().await;
    let one = site.get("/openapi.json").await.text;
    let address = site.node.web.unwrap();

    let slow = TcpSocket::new_v4().unwrap();
    slow.set_recv_buffer_size(4096).unwrap();
    let mut slow = slow.connect(address).await.unwrap();
    let ask = |last: &str| format!("GET /openapi.json HTTP/1.1\r\nhost: {address}\r\n{last}\r\n");
    let all = ask("").repeat(ANSWERS - 1) + &ask("connection: close\r\n");
    slow.write_all(all.as_bytes()).await.unwrap();
    // The first answer is on its way.
    slow.readable().await.unwrap();

    // Callers that are known are closed last (CONN-2), and there is one too many of them.
    let mut others = Vec::new();
    for _ in 0..connections_max() {
        let mut other = TcpStream::connect(address).await.unwrap();
        let ask = format!("GET /v1/whoami HTTP/1.1\r\nhost: {address}\r\n\r\n");
        other.write_all(ask.as_bytes()).await.unwrap();
        timeout(PATIENCE, other.read_u8()).await.expect("it gets a place").unwrap();
        others.push(other);
    }

    let mut answers = String::new();
    timeout(PATIENCE, slow.read_to_string(&mut answers)).await.expect("the answers end").unwrap();
    assert_eq!(answers.matches(&one).count(), ANSWERS);
    drop(others);
    site.node.stop().await;
}

/// CONN-2
#[belfry_limit::test(threads = 2)]
async fn logins_that_never_finish_keep_no_visitor_out() {
    let key = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&key, belfry_trust::ClusterKeys::generate().to_pem()).unwrap();
    let site = Site::start_by(|config| config.security.key_file = key.path().display().to_string()).await;
    let address = site.node.web.unwrap();
    let mut strangers = Vec::new();
    for _ in 0..connections_max() {
        let mut stranger = TcpStream::connect(address).await.unwrap();
        let ask = format!(
            "POST /login HTTP/1.1\r\nhost: {address}\r\nexpect: 100-continue\r\ncontent-length: 99\r\n\r\n"
        );
        stranger.write_all(ask.as_bytes()).await.unwrap();
        // The node asks for the body, so the request is under way.
        stranger.read_exact(&mut [0; "HTTP/1.1 100 Continue\r\n\r\n".len()]).await.unwrap();
        strangers.push(stranger);
    }
    assert!(site.get("/").await.head.status().is_success());
    let mut told = String::new();
    strangers[0].read_to_string(&mut told).await.ok();
    assert!(!told.contains("408"), "it was closed for the visitor, not for its time: {told}");
    let waiting = strangers.last().unwrap().try_read(&mut [0]).unwrap_err();
    assert_eq!(waiting.kind(), std::io::ErrorKind::WouldBlock);
    drop(strangers);
    site.node.stop().await;
}
