//! A reverse proxy that serves a node below a path, as `location /tools/belfry/ { proxy_pass …/; }` of nginx does.

use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// The path below which the node is seen.
pub const PREFIX: &str = "/tools/belfry/";

/// The proxy. It ends when dropped.
#[derive(Debug)]
pub struct PrefixProxy {
    address: SocketAddr,
    nodes: watch::Sender<Vec<SocketAddr>>,
    accepting: JoinHandle<()>,
}

impl PrefixProxy {
    /// Listens on a port of the system's choice, and passes requests on to the web address of a node.
    pub async fn start(node: SocketAddr) -> io::Result<Self> {
        let proxy = Self::without_nodes().await?;
        proxy.balance(vec![node]);
        Ok(proxy)
    }

    /// Listens, and closes each connection until it has nodes.
    pub async fn without_nodes() -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let (nodes, known) = watch::channel(Vec::<SocketAddr>::new());
        let accepting = tokio::spawn(async move {
            let mut turn = 0;
            while let Ok((stream, _)) = listener.accept().await {
                let nodes = known.borrow().clone();
                turn = (turn + 1) % nodes.len().max(1);
                let Some(&node) = nodes.get(turn) else { continue };
                // A browser may leave at any time.
                tokio::spawn(async move { serve(stream, node).await.ok() });
            }
        });
        Ok(Self { address, nodes, accepting })
    }

    /// Passes each request on to the next of these nodes, as a load balancer does.
    pub fn balance(&self, nodes: Vec<SocketAddr>) {
        self.nodes.send_replace(nodes);
    }

    /// The address of the dashboard behind the proxy.
    pub fn page(&self) -> String {
        format!("http://{}{PREFIX}", self.address)
    }
}

impl Drop for PrefixProxy {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

/// Passes one request on. The path loses its prefix, and the node is asked by its own address. The
/// port is left out: it is part of the name of the cookie, and equal on the nodes of real clusters.
async fn serve(browser: TcpStream, node: SocketAddr) -> io::Result<()> {
    let mut browser = BufReader::new(browser);
    let mut line = String::new();
    browser.read_line(&mut line).await?;
    let Some((method, path)) = line.split_once(' ').filter(|(_, path)| path.starts_with(PREFIX)) else {
        let none = b"HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
        return browser.write_all(none).await;
    };
    let mut head = format!("{method} /{}", &path[PREFIX.len()..]);
    loop {
        line.clear();
        browser.read_line(&mut line).await?;
        let name = line.split(':').next().unwrap_or_default().to_ascii_lowercase();
        match name.as_str() {
            "host" | "connection" => {}
            _other if line.trim().is_empty() => break,
            _other => head.push_str(&line),
        }
    }
    head += &format!("host: {}\r\nconnection: close\r\n\r\n", node.ip());
    let Ok(mut upstream) = TcpStream::connect(node).await else {
        let away = b"HTTP/1.1 502 Bad Gateway\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
        return browser.write_all(away).await;
    };
    upstream.write_all(head.as_bytes()).await?;
    copy_bidirectional(&mut browser, &mut upstream).await?;
    Ok(())
}
