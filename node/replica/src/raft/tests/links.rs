//! The links between nodes. A test can hold the bytes of each direction back, or cut a link.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tonic::transport::{Channel, Endpoint, Uri};

use crate::raft::PeerDialer;

/// The state of the connections that one node has dialled to another.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(super) enum Link {
    #[default]
    Open,
    AnswersHeld,
    CallsHeld,
    Held,
    /// Open connections are closed, and new ones are refused.
    Cut,
}

#[derive(Clone, Default, Debug)]
pub(super) struct Links(watch::Sender<BTreeMap<(u64, u64), Link>>);

#[derive(Clone, Debug)]
struct LinkDialer {
    links: Links,
    from: u64,
    nodes: BTreeMap<String, u64>,
}

impl PeerDialer for LinkDialer {
    fn channel(&self, endpoint: &Endpoint) -> Channel {
        let Self { links, from, nodes } = self.clone();
        endpoint.connect_with_connector_lazy(tower::service_fn(move |uri: Uri| {
            let address = uri.authority().unwrap().to_string();
            links.clone().dial((from, nodes[&address]), address)
        }))
    }
}

impl Links {
    pub(super) fn set(&self, from: u64, to: u64, link: Link) {
        self.0.send_modify(|links| _ = links.insert((from, to), link));
    }

    /// The dialer of a node, among nodes with these addresses.
    pub(super) fn dialer(&self, from: u64, nodes: BTreeMap<String, u64>) -> Arc<dyn PeerDialer> {
        Arc::new(LinkDialer { links: self.clone(), from, nodes })
    }

    async fn dial(self, ends: (u64, u64), address: String) -> io::Result<TokioIo<DuplexStream>> {
        if self.0.borrow().get(&ends) == Some(&Link::Cut) {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        let far = TcpStream::connect(address).await?;
        far.set_nodelay(true)?;
        let (near, relayed) = tokio::io::duplex(1 << 20);
        let ((calls, to_near), (answers, to_far)) = (tokio::io::split(relayed), far.into_split());
        tokio::spawn(async move {
            tokio::select! {
                _ = self.pass(ends, Link::AnswersHeld, calls, to_far) => {}
                _ = self.pass(ends, Link::CallsHeld, answers, to_near) => {}
                () = self.until(ends, &[Link::Cut]) => {}
            }
        });
        Ok(TokioIo::new(near))
    }

    /// Copies bytes while the link is open, or in the state `also`.
    async fn pass(
        &self,
        ends: (u64, u64),
        also: Link,
        mut from: impl AsyncRead + Unpin,
        mut to: impl AsyncWrite + Unpin,
    ) -> io::Result<()> {
        let mut piece = vec![0; 16 << 10];
        while let count @ 1.. = from.read(&mut piece).await? {
            self.until(ends, &[Link::Open, also]).await;
            to.write_all(&piece[..count]).await?;
        }
        Ok(())
    }

    async fn until(&self, ends: (u64, u64), states: &[Link]) {
        let mut links = self.0.subscribe();
        links
            .wait_for(|links| states.contains(&links.get(&ends).copied().unwrap_or_default()))
            .await
            .unwrap();
    }
}
