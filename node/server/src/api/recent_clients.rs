//! The feature levels of the clients that have called this node of late, so that an operator can find the old ones.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use arcstr::ArcStr;
use belfry_core::UnixMillis;
use belfry_proto::v1 as pb;
use tokio::time::Instant;

use super::encode::timestamp;
use crate::access::Caller;

/// Clients that are remembered: more than a person reads.
const REMEMBERED_MAX: usize = 100;
/// Time after which a silent client is forgotten. It covers a weekly pipeline.
const REMEMBERED_FOR: Duration = Duration::from_secs(7 * 24 * 3600);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Client {
    /// 0 if it states none.
    pub(super) level: u32,
    pub(super) caller: ArcStr,
    pub(super) address: Option<IpAddr>,
}

/// The last call of each client. Clones share them.
#[derive(Clone, Default, Debug)]
pub(super) struct RecentClients(Arc<Mutex<BTreeMap<Client, Instant>>>);

impl RecentClients {
    /// Notes a call. Beyond the limit, up-to-date clients are forgotten before old ones, and silent ones first.
    pub(super) fn note(&self, client: Client) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        known.insert(client, now);
        if known.len() > REMEMBERED_MAX
            && let Some((least, _)) = known
                .iter()
                .min_by_key(|(it, at)| (now - **at < REMEMBERED_FOR, it.level < belfry_proto::LEVEL, **at))
        {
            let least = least.clone();
            known.remove(&least);
        }
    }

    /// The clients that a reader may know of.
    pub(super) fn list(&self, reader: &Caller, now: UnixMillis) -> Vec<pb::RecentClient> {
        let sees_all = reader.administers().is_ok();
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let shown = known
            .iter()
            .filter(|(it, at)| at.elapsed() < REMEMBERED_FOR && (sees_all || it.caller == reader.name()));
        let encode = |(client, at): (&Client, &Instant)| pb::RecentClient {
            level: client.level,
            caller: client.caller.to_string(),
            address: client.address.map(|address| address.to_string()).unwrap_or_default(),
            last_time: Some(timestamp(now.minus(at.elapsed()))),
        };
        shown.map(encode).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn new_clients_do_not_push_an_old_one_out() {
        let clients = RecentClients::default();
        for host in 0..200 {
            let level = if host == 0 { 0 } else { belfry_proto::LEVEL };
            clients.note(Client { level, caller: "ci".into(), address: Some([10, 0, 0, host].into()) });
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        let list = || clients.list(&Caller::anybody(), UnixMillis(1_000_000));
        assert_eq!((list().len(), list()[0].level), (REMEMBERED_MAX, 0));
        tokio::time::advance(REMEMBERED_FOR).await;
        assert_eq!(list(), []);
    }
}
