//! Learns from another node that the cluster has gone on without a silent one.
//!
//! A machine that hangs or loses power closes no connection, and silence alone looks like slowness:
//!
//! ```text
//!   an answer is late ─► watch another node's health ─► it has a new leader ─► the late node does not serve ─► move
//! ```
//! A node's health is SERVING while it knows a leader. All releases stream it, cheaply and to any account.
//!
//! - LOOKOUT-1: a late node is left only after another node has found a leader, and only if it does not serve itself.
//! - LOOKOUT-2: all waits for one node share one stream, and its connection carries the work after a move. Nothing
//!   is dialled while answers come in time, but a quiet watch counts as late.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use belfry_proto::{LEADER_AGE_HEADER, RawCodec};
use bytes::Bytes;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::{Request, Streaming};

use crate::address::Address;
use crate::transport::{Dialer, Link};

/// An election counts for work that begins this long after it: a retry may have turned to the former leader.
pub(crate) const RECENT: Duration = Duration::from_secs(1);
/// Time after which an answer is late: far above a commit, and well below an election.
const LATE: Duration = Duration::from_millis(200);
/// Time for a late node to report its health after an election: a round trip across an ocean.
const LAST_CHANCE: Duration = Duration::from_millis(150);
/// A leader that is cut off from the other nodes notices that within this time.
const STEP_DOWN: Duration = Duration::from_secs(1);
/// Time for another node's first answer. A single address may be a load balancer that has chosen the silent node
/// again, so it gets less. The time grows with each dial of a round, for nodes that are busy or far away.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
const SINGLE_ANSWER_TIMEOUT: Duration = Duration::from_millis(250);
/// Dials before a rest. A load balancer chooses the same one of three nodes for all of them once in 243 times.
const DIALS_MAX: usize = 5;
/// The rest between rounds of dials, and the least life of a stream. A slow leader causes few connections.
const REST: Duration = Duration::from_secs(10);
/// The value of `grpc.health.v1.HealthCheckResponse.status`, which is that message's only field.
const SERVING: i32 = 1;

/// Watches other nodes on behalf of late ones.
#[derive(Debug)]
pub(crate) struct Lookout {
    dialer: Dialer,
    nodes: Vec<Address>,
    /// The news from another node, by the address of the late one.
    news: Mutex<BTreeMap<Address, Weak<News>>>,
}

type News = watch::Receiver<Option<Detour>>;

/// A node that knows a leader, and a connection to it.
#[derive(Clone, Debug)]
pub(crate) struct Detour {
    pub(crate) address: Address,
    pub(crate) connection: Link,
    leader_found_at: Instant,
}

/// The instant that lies this far back.
pub(crate) fn ago(time: Duration) -> Instant {
    let now = Instant::now();
    now.checked_sub(time).unwrap_or(now)
}

impl Lookout {
    pub(crate) fn new(dialer: Dialer, nodes: &[Address]) -> Self {
        Self { dialer, nodes: nodes.to_vec(), news: Mutex::default() }
    }

    /// Waits for `work` at a node, unless [`Self::detour`] comes first.
    pub(crate) async fn guard<T>(
        &self,
        address: &Address,
        connection: Option<&Link>,
        since: Instant,
        work: impl Future<Output = T>,
    ) -> Result<T, Box<Detour>> {
        tokio::select! {
            biased;
            done = work => Ok(done),
            detour = self.detour(address, connection, since) => Err(detour),
        }
    }

    /// Completes when another node has found a leader after `since`, and the node at `address` does not serve
    /// (LOOKOUT-1). Call it when a wait for that node begins.
    pub(crate) async fn detour(
        &self,
        address: &Address,
        connection: Option<&Link>,
        mut since: Instant,
    ) -> Box<Detour> {
        sleep(LATE).await;
        let shared = self.news_for(address);
        let mut news = News::clone(&shared);
        loop {
            let is_new = |it: &Option<Detour>| it.as_ref().is_some_and(|it| it.leader_found_at > since);
            let found = news.wait_for(is_new).await.ok().and_then(|it| it.clone().map(Box::new));
            // The news end only with the runtime that watched for them.
            let Some(detour) = found else { return std::future::pending().await };
            since = detour.leader_found_at;
            let serves = match connection {
                // Box this rare part, or every call would carry its size.
                Some(connection) => Box::pin(keeps_serving(connection)).await,
                None => false,
            };
            if !serves {
                // Behind a load balancer, this address means the watched node from here on.
                self.lock().remove(address);
                return detour;
            }
        }
    }

    /// The news for a late node. A task gathers them until they have no reader.
    fn news_for(&self, late: &Address) -> Arc<News> {
        let mut all = self.lock();
        if let Some(news) = all.get(late).and_then(Weak::upgrade) {
            return news;
        }
        let (sender, news) = watch::channel(None);
        let news = Arc::new(news);
        all.retain(|_, news| news.strong_count() > 0);
        all.insert(late.clone(), Arc::downgrade(&news));
        let (dialer, others, kept) = (self.dialer.clone(), others(&self.nodes, late), news.clone());
        let limit = if self.nodes.len() == 1 { SINGLE_ANSWER_TIMEOUT } else { ANSWER_TIMEOUT };
        tokio::spawn(async move {
            let unread = async {
                sleep(REST).await;
                while Arc::strong_count(&kept) > 1 {
                    sleep(REST).await;
                }
                drop(kept);
                sender.closed().await;
            };
            let gather = async {
                loop {
                    for (number, address) in (1_u32..).zip(&others) {
                        relay(&dialer, address, limit * number, &sender).await;
                        sender.send_replace(None);
                    }
                    sleep(REST).await;
                }
            };
            tokio::select! {
                biased;
                () = unread => {}
                _ = gather => {}
            }
        });
        news
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Address, Weak<News>>> {
        self.news.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The addresses to dial in one round: those that follow the late one, or a single address again and again.
fn others(nodes: &[Address], late: &Address) -> Vec<Address> {
    if let [single] = nodes {
        return vec![single.clone(); DIALS_MAX];
    }
    let (before, behind) = nodes.split_at(nodes.iter().position(|node| node == late).unwrap_or(0));
    behind.iter().chain(before).filter(|node| *node != late).take(DIALS_MAX).cloned().collect()
}

/// Publishes each leader that a node finds, until its stream fails.
async fn relay(dialer: &Dialer, address: &Address, limit: Duration, news: &watch::Sender<Option<Detour>>) {
    let open = async {
        let connection = dialer.connect(address, ANSWER_TIMEOUT).await.ok()?;
        Some((Health::watch(&connection).await?, connection))
    };
    let Ok(Some((mut health, connection))) = timeout(limit, open).await else { return };
    let mut is_first = true;
    while let Some(serves) = health.next().await {
        let found_at = match (serves, is_first) {
            (true, true) => health.leader_found_at,
            (true, false) => Some(Instant::now()),
            (false, _) => None,
        };
        is_first = false;
        let (address, connection) = (address.clone(), connection.clone());
        news.send_replace(found_at.map(|leader_found_at| Detour { address, connection, leader_found_at }));
    }
}

/// Returns true if a node soon says that it serves, and does not take that back.
async fn keeps_serving(connection: &Link) -> bool {
    let serving = async {
        let mut health = Health::watch(connection).await?;
        while !health.next().await? {}
        Some(health)
    };
    let Ok(Some(mut health)) = timeout(LAST_CHANCE, serving).await else { return false };
    timeout(STEP_DOWN, health.next()).await != Ok(Some(false))
}

/// The stream of a node's health.
struct Health {
    statuses: Streaming<Bytes>,
    /// The time at which the node found the leader of its first status.
    leader_found_at: Option<Instant>,
}

impl Health {
    async fn watch(connection: &Link) -> Option<Self> {
        let mut grpc = Grpc::new(connection.clone());
        grpc.ready().await.ok()?;
        let path = PathAndQuery::from_static("/grpc.health.v1.Health/Watch");
        let answer = grpc.server_streaming(Request::new(Bytes::new()), path, RawCodec).await.ok()?;
        let age_ms = answer.metadata().get(LEADER_AGE_HEADER).and_then(|age| age.to_str().ok()?.parse().ok());
        let leader_found_at = age_ms.and_then(|age| Instant::now().checked_sub(Duration::from_millis(age)));
        Some(Self { statuses: answer.into_inner(), leader_found_at })
    }

    /// Returns true if the next status is SERVING, and `None` at the end of the stream.
    async fn next(&mut self) -> Option<bool> {
        let status = self.statuses.message().await.ok()??;
        Some(belfry_proto::decode::<i32>(status).ok()? == SERVING)
    }
}
