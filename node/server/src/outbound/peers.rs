//! One POST to all peers of an Alertmanager, which do not share their alerts.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use reqwest::Client;
use serde_json::Value;

use super::post::{Acceptance, Answer, Post};
use super::{Delivery, Url};

/// Time that the others have once a peer has accepted. A silent peer delays the next message by as much.
const GRACE: Duration = Duration::from_secs(2);

/// An address with the host and port of a peer.
pub(crate) fn at(url: &Url, peer: &str) -> Option<Url> {
    let (host, port) = peer.rsplit_once(':')?;
    let mut url = url.clone();
    url.set_host(Some(host)).ok()?;
    url.set_port(Some(port.parse().ok()?)).ok()?;
    Some(url)
}

/// Posts to all addresses at once. The body is delivered if one accepts it, and refused if all refuse it.
pub(crate) async fn post(client: &Client, urls: &[Url], body: &Value) -> Delivery {
    let mut pending = FuturesUnordered::new();
    for (index, url) in urls.iter().enumerate() {
        let post = Post { url: url.as_str(), body, event: None, key: None };
        pending.push(async move { (index, post.send(client).await) });
    }
    let mut answers = vec![Answer::not_now("timed out"); urls.len()];
    while let Some((index, answer)) = pending.next().await {
        answers[index] = answer;
        if answers[index].acceptance == Acceptance::Taken {
            break;
        }
    }
    let deadline = tokio::time::Instant::now() + GRACE;
    while let Ok(Some((index, answer))) = tokio::time::timeout_at(deadline, pending.next()).await {
        answers[index] = answer;
    }
    let name = |url: &Url| url.origin().ascii_serialization();
    Delivery::of_parts(urls.iter().map(name).zip(answers).collect())
}
