//! Tells the channels of causes, runs and pauses. The leader has one task for each channel.
//!
//! ```text
//!   inquiry ──► judge ──► incidents ──┐                         ┌──► Slack, Teams, PagerDuty, Alertmanager, webhook
//!   ledger ───► cursor ─► runs ───────┴──► outbox ──► letter ───┴──► mail
//!                        └─ the memory of the channel, in the replicated state ─┘
//! ```
//! - NOTIFY-1: a channel is judged on its namespace and its selector alone. Of other schedules it learns only the
//!   causes that hold up its own runs, and those are in its namespace. Only an administrator's channel hears of other namespaces.
//! - NOTIFY-2: a channel sends only to `notify.hosts` and `mail.domains`. That is checked at each put and at each message.
//! - NOTIFY-3: no channel waits for the receiver of another one.

mod details;
mod judgement;
mod letter;
mod line;
mod outage;
mod outbox;
mod resends;
mod summary;
mod switches;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use belfry_core::UnixMillis;
use belfry_core::channel::Channel;
use belfry_diagnosis::incidents::single;
use belfry_internal::notice::Kind;
use belfry_internal::{ChannelMemory, Incident, Notice};
use belfry_proto::v1 as pb;
use belfry_proto::v1::channel::Receiver;
use belfry_schedule::Violations;
use prost::Message as _;
use ring::hmac;
use tokio_util::task::AbortOnDropHandle;

pub(crate) use self::judgement::Watch;
use self::letter::Letter;
use self::line::Line;
use crate::clock::SharedClock;
use crate::config::Config;
use crate::inquiry::Inquiry;
use crate::keyring::Keyring;
use crate::metrics::Metrics;
use crate::outbound::post::{Acceptance, Answer, Post, without_quote};
use crate::outbound::{self, Delivery, Url, peers};
use crate::raft::{Leadership, Replica};
use crate::tasks::Owner;
use crate::{channels, names};

/// Time between two looks for new channels.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Longest time for one request.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Longest time for a test. Clients wait 10 seconds for its result.
const TEST_TIMEOUT: Duration = Duration::from_secs(8);

/// The address of PagerDuty outside its EU region.
const PAGERDUTY: &str = "https://events.pagerduty.com/v2/enqueue";

/// The sender of messages. Clones share it.
#[derive(Clone)]
pub struct Notifier(Arc<NotifierState>);

impl std::fmt::Debug for Notifier {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Notifier").finish_non_exhaustive()
    }
}

struct NotifierState {
    inquiry: Inquiry,
    clock: SharedClock,
    keyring: Option<Keyring>,
    config: Config,
    metrics: Metrics,
    /// Made for the first message, because it reads the certificates of the system.
    client: OnceLock<Option<reqwest::Client>>,
    /// Channels are judged in turns.
    judging: tokio::sync::Mutex<()>,
}

impl Notifier {
    pub(crate) fn new(
        config: &Config,
        inquiry: Inquiry,
        clock: SharedClock,
        keyring: Option<Keyring>,
        metrics: Metrics,
    ) -> Self {
        let (config, client, judging) = (config.clone(), OnceLock::new(), tokio::sync::Mutex::new(()));
        Self(Arc::new(NotifierState { inquiry, clock, keyring, config, metrics, client, judging }))
    }

    /// Serves the channels whenever this node leads. It may be dropped at any time.
    pub(crate) async fn run(self) {
        let (mut leadership, owner) = (self.replica().leadership(), Owner::restarting());
        loop {
            let leads = matches!(*leadership.borrow_and_update(), Leadership::Leader { .. });
            tokio::select! {
                () = self.reign(&owner), if leads => {}
                Ok(()) = leadership.changed() => {}
                // The replica has ended, and the node ends with it.
                else => std::future::pending().await,
            }
        }
    }

    async fn reign(&self, owner: &Owner) {
        let mut lines = BTreeMap::<_, AbortOnDropHandle<()>>::new();
        let mut turns = BTreeMap::<_, Arc<tokio::sync::Mutex<()>>>::new();
        loop {
            let all: BTreeMap<_, _> = self
                .replica()
                .read(|state| state.channels().map(|(object, it)| (object.id, it.clone())).collect());
            lines.retain(|id, line| all.contains_key(id) && !line.is_finished());
            turns.retain(|_, turn| Arc::strong_count(turn) > 1);
            for (id, channel) in all {
                lines.entry(id).or_insert_with(|| {
                    let (notifier, turn) =
                        (self.clone(), turns.entry(channel.key.namespace.clone()).or_default().clone());
                    let line =
                        owner.task("channel", async move { Line::run(notifier, turn, id, &channel).await });
                    AbortOnDropHandle::new(tokio::spawn(line))
                });
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Checks that this node may send to the receiver of a channel with its secrets (NOTIFY-2).
    pub(crate) fn check(&self, opened: &pb::Channel, found: &mut Violations) {
        if let Err((field, why)) = self.addresses(opened) {
            found.add(format_args!("channel.{field}"), why);
        }
    }

    /// Sends a test message to a channel with its secrets.
    pub(crate) async fn test(&self, opened: &pb::Channel) -> pb::TestChannelResponse {
        let (now, name) = (self.now(), names::short(&opened.name));
        let id = format!("test-{}-{}", now.0, name.replace('/', "-"));
        let text = format!("This is a test of channel {name}");
        let notice = Notice { text, page: "channels".to_owned(), ..single(Kind::Test, id, now) };
        let Ok(delivery) = tokio::time::timeout(TEST_TIMEOUT, self.send(opened, &[notice], None)).await
        else {
            let answer =
                format!("timed out after {TEST_TIMEOUT:?}; a slow receiver may still get the message");
            return pb::TestChannelResponse { delivered: false, answer };
        };
        let delivered = delivery.answer.acceptance == Acceptance::Taken;
        let answer = match delivery.error() {
            Some(error) if delivered => format!("{}, but {error}", delivery.answer.words),
            Some(_) | None => delivery.answer.words,
        };
        pb::TestChannelResponse { delivered, answer }
    }

    /// Sends one message, or several to Alertmanager. `only` limits a mail to some of its addresses.
    async fn send(&self, opened: &pb::Channel, notices: &[Notice], only: Option<&[String]>) -> Delivery {
        let config = &self.0.config;
        let mut urls = match self.addresses(opened) {
            Ok(urls) => urls,
            Err((field, why)) => return Answer::new(Acceptance::Refused, &format!("{field} {why}")).into(),
        };
        let letter = |notice| Letter {
            notice,
            cluster: &config.cluster.name,
            channel: &opened.name,
            output: self.replica().read(|state| details::output(state, notice)).unwrap_or_default(),
            link: config.web.link(&notice.page),
        };
        let letters: Vec<_> = notices.iter().map(letter).collect();
        let (Some(first), Some(receiver)) = (letters.first(), &opened.receiver) else {
            return Answer::not_now("the channel has no receiver").into();
        };
        let (mut event, mut key) = (None, None);
        let body = match receiver {
            Receiver::Mail(mail) => {
                let recipients = only.unwrap_or(&mail.to).to_vec();
                return first.mail(&mail.to).send(recipients, config.mail.clone()).await;
            }
            Receiver::Slack(_) => first.slack(),
            Receiver::Teams(_) => first.teams(),
            Receiver::Pagerduty(pagerduty) => first.pagerduty(&pagerduty.routing_key),
            Receiver::Alertmanager(_) => {
                urls.iter_mut().for_each(|url| {
                    url.set_path(&format!("{}/api/v2/alerts", url.path().trim_end_matches('/')))
                });
                letters.iter().map(|letter| letter.alert(self.now())).collect()
            }
            Receiver::Webhook(webhook) => {
                let (kind, mut body) = first.webhook();
                self.replica().read(|state| {
                    body["schedule"] = details::schedule(state, first.notice).into();
                    body["result"] = details::result(state, first.notice).into();
                });
                event = Some((kind, first.notice.id.as_str()));
                key = webhook
                    .signing_secret
                    .as_ref()
                    .map(|secret| hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()));
                body
            }
        };
        let (Some(url), Some(client)) =
            (urls.first(), self.0.client.get_or_init(|| outbound::client(TIMEOUT)))
        else {
            return Answer::not_now("the node has no HTTP client: read its log").into();
        };
        if urls.len() > 1 {
            return peers::post(client, &urls, &body).await;
        }
        Post { url: url.as_str(), body: &body, event, key: key.as_ref() }.send(client).await.into()
    }

    /// The addresses of a receiver and its peers, or none for mail. The error has a field of the channel, and its fault.
    fn addresses(&self, opened: &pb::Channel) -> Result<Vec<Url>, (&'static str, String)> {
        let config = &self.0.config;
        let (field, url) = match &opened.receiver {
            Some(Receiver::Slack(slack)) => ("slack.url", slack.url.as_str()),
            Some(Receiver::Teams(teams)) => ("teams.url", teams.url.as_str()),
            Some(Receiver::Pagerduty(it)) => {
                ("pagerduty.url", if it.url.is_empty() { PAGERDUTY } else { &it.url })
            }
            Some(Receiver::Alertmanager(alertmanager)) => ("alertmanager.url", alertmanager.url.as_str()),
            Some(Receiver::Webhook(webhook)) => ("webhook.url", webhook.url.as_str()),
            Some(Receiver::Mail(_)) if config.mail.server.is_empty() => {
                return Err((
                    "mail",
                    "needs a mail server: set mail.server and mail.from on every node".to_owned(),
                ));
            }
            Some(Receiver::Mail(mail)) => {
                let Some(to) = mail.to.iter().find(|to| !may_mail(&config.mail, to)) else {
                    return Ok(Vec::new());
                };
                return Err((
                    "mail.to",
                    format!("has {to}, which is not allowed: add its domain to mail.domains on every node"),
                ));
            }
            None => return Ok(Vec::new()),
        };
        let mut urls = vec![self.allowed(field, Url::parse(url).ok())?];
        if let Some(Receiver::Alertmanager(alertmanager)) = &opened.receiver {
            for peer in &alertmanager.peers {
                urls.push(self.allowed("alertmanager.peers", peers::at(&urls[0], peer))?);
            }
        }
        Ok(urls)
    }

    fn allowed(&self, field: &'static str, url: Option<Url>) -> Result<Url, (&'static str, String)> {
        let url = url.ok_or_else(|| (field, "is not an address".to_owned()))?;
        if !self.0.config.notify.hosts.iter().any(|allowed| allows(allowed, &url)) {
            let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
            let host = url.host_str().unwrap_or_default();
            return Err((
                field,
                format!(
                    "has the host {host}{port}, which is not allowed: add it to notify.hosts on every node"
                ),
            ));
        }
        Ok(url)
    }

    fn opened(&self, channel: &Channel) -> Result<pb::Channel, channels::Unopened> {
        channels::opened(channel, self.0.keyring.as_ref().map(Keyring::now).as_deref().map(|now| &now.keys))
    }

    fn replica(&self) -> &Replica {
        &self.0.inquiry.replica
    }

    fn now(&self) -> UnixMillis {
        self.0.clock.now()
    }
}

/// The status that the memory of a channel stands for.
pub(crate) fn status(bytes: &[u8]) -> pb::ChannelStatus {
    let ChannelMemory { deliveries, incidents, outbox, ended_runs, unknown_runs, .. } = memory(bytes);
    let (deliveries, time) = (deliveries.unwrap_or_default(), belfry_schedule::timestamp);
    let shown = |incident: Incident| {
        if incident.told_count == 0 {
            return None;
        }
        let last = incident.last?;
        Some(pb::channel_status::Incident {
            key: last.thread,
            cause: pb::concern::Cause::from_str_name(&last.cause).unwrap_or_default().into(),
            text: last.text,
            open_time: Some(time(incident.opened_unix_ms)),
            delivery_time: incident.delivered_unix_ms.map(time),
        })
    };
    pb::ChannelStatus {
        last_delivery_time: deliveries.delivered_unix_ms.map(time),
        last_error: deliveries.error,
        last_error_time: deliveries.error_unix_ms.map(time),
        incidents: incidents.into_iter().filter_map(shown).collect(),
        pending_count: u32::try_from(outbox.len() + ended_runs.len() + unknown_runs.len())
            .unwrap_or(u32::MAX),
    }
}

/// Reads the memory of a channel. Without a readable one, the open causes are told anew.
fn memory(bytes: &[u8]) -> ChannelMemory {
    let mut memory = ChannelMemory::decode(bytes).unwrap_or_default();
    // Nodes of feature level 7 store the text of receivers (POST-2).
    let notices = memory.incidents.iter_mut().filter_map(|it| it.last.as_mut()).chain(&mut memory.outbox);
    let about_channels = notices.filter(|it| it.cause == pb::concern::Cause::ChannelFailing.as_str_name());
    for text in
        about_channels.map(|it| &mut it.text).chain(memory.deliveries.as_mut().map(|it| &mut it.error))
    {
        *text = without_quote(text);
    }
    memory
}

/// Reports whether an entry of `notify.hosts` allows an address.
fn allows(entry: &str, url: &Url) -> bool {
    let (entry, host) = (entry.to_ascii_lowercase(), url.host_str().unwrap_or_default());
    let port = url.port_or_known_default().map(|port| format!(":{port}")).unwrap_or_default();
    covers(entry.strip_suffix(&port).unwrap_or(&entry), host)
}

/// Reports whether `mail.domains` allows an address. Without entries it allows the domain of the sender.
fn may_mail(mail: &crate::config::Mail, address: &str) -> bool {
    let Some(domain) = outbound::mail::domain_of(address) else { return false };
    match mail.domains.as_slice() {
        [] => outbound::mail::domain_of(&mail.from) == Some(domain),
        listed => listed.iter().any(|entry| covers(&entry.to_ascii_lowercase(), &domain)),
    }
}

/// Reports whether a name, which may begin with `*.`, stands for a host.
fn covers(name: &str, host: &str) -> bool {
    name.strip_prefix('*').map_or(name == host, |domain| host.ends_with(domain))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notify_2_an_entry_allows_its_host_only() {
        for (entry, url, is_allowed) in [
            ("Chat.example.com", "https://chat.EXAMPLE.com:8443/x", true),
            ("chat.example.com", "https://chat.example.com.example.org/", false),
            ("chat.example.com", "https://chat.example.com@example.org/", false),
            ("example.com", "https://chat.example.com/", false),
            ("*.example.com", "https://a.chat.example.com/", true),
            ("*.example.com", "https://badexample.com/", false),
            ("alertmanager:9093", "http://alertmanager:9093", true),
            ("alertmanager:9093", "http://alertmanager:93", false),
            ("example.com:443", "https://example.com/", true),
            ("example.com:443", "http://example.com/", false),
            ("[::1]", "http://[0:0::1]:80/", true),
        ] {
            assert_eq!(allows(entry, &Url::parse(url).unwrap()), is_allowed, "{entry} {url}");
        }
    }

    #[test]
    fn post_2_a_stored_text_of_a_receiver_is_neither_shown_nor_sent() {
        let memory_with = |error: &str| {
            let text = format!("Channel a/b cannot deliver its messages: {error}");
            let notice = Notice { cause: "CHANNEL_FAILING".into(), text, ..Notice::default() };
            let of_run = Notice { text: "a/c FAILED: 500 rows: lost".into(), ..Notice::default() };
            let incidents = vec![Incident { last: Some(notice.clone()), ..Incident::default() }];
            let mut memory = ChannelMemory { incidents, outbox: vec![notice, of_run], ..Default::default() };
            memory.deliveries.get_or_insert_default().error = error.into();
            memory
        };
        let stored = memory_with("401 Unauthorized: Basic Ym90OnB3").encode_to_vec();
        assert_eq!(memory(&stored), memory_with("401 Unauthorized"));
    }
}
