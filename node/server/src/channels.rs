//! The secrets of channels: taken out of a request, sealed, and put back for a delivery.
//!
//! ```text
//!   request ──► declare ──► declaration with *** ──► shown ──► answers
//!                  └──────► sealed secrets ─────────► opened ──► deliveries
//! ```
//! - SECRET-1: a secret leaves the node only towards its receiver. No error quotes an address or a key.
//! - SECRET-2: a request keeps a stored secret only while the kind of receiver and its shown address stay the same, and
//!   it adds no peer.

use belfry_core::ScheduleKey;
use belfry_core::channel::{Channel, Secrets};
use belfry_internal::ChannelSecrets;
use belfry_proto::v1 as pb;
use belfry_proto::v1::channel::Receiver;
use belfry_schedule::{HIDDEN, Violations};
use belfry_trust::ClusterKeys;
use prost::Message as _;

use crate::names::channel_name;
use crate::outbound::Url;

/// Longest address. Those of Teams and Power Automate have some 300 bytes.
const URL_BYTES_MAX: usize = 2048;
/// Longest key. A routing key has 32 bytes, and a signing secret up to 94.
const KEY_BYTES_MAX: usize = 256;

/// The error for secrets that this node cannot open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the secrets of the channel are sealed with a cluster key that this node does not have: give them again with \
     `belfry channel set`, or add that key to security.key_file"
)]
pub(crate) struct Unopened;

/// The declaration of a channel, with `***` in place of its secrets.
pub(crate) fn shown(channel: &Channel) -> pb::Channel {
    let mut shown = declared(channel);
    // Up to 0.4.0, the declaration had the path of a webhook.
    if let Some(Receiver::Webhook(webhook)) = &mut shown.receiver {
        webhook.url = Url::parse(&webhook.url).map(|url| shown_url(WEBHOOK, &url)).unwrap_or_default();
    }
    pb::Channel { name: channel_name(&channel.key), secret_version: channel.secrets.version, ..shown }
}

fn declared(channel: &Channel) -> pb::Channel {
    // Damaged bytes give a channel without a receiver, which a user can replace or delete.
    pb::Channel::decode(channel.declared.clone()).unwrap_or_default()
}

/// Reports whether a channel hears of more than its namespace, and so belongs to administrators.
pub(crate) fn covers_cluster(channel: &pb::Channel) -> bool {
    channel.cluster || channel.all_namespaces
}

/// The declaration of a channel with its secrets, for a delivery. It must not be logged (SECRET-1).
pub(crate) fn opened(channel: &Channel, keys: Option<&ClusterKeys>) -> Result<pb::Channel, Unopened> {
    let (mut opened, secrets) = (shown(channel), unseal(channel, keys)?);
    let SecretFields { url, key, .. } = SecretFields::of(&mut opened.receiver);
    for (field, secret) in [(url, secrets.url), (key, secrets.key)] {
        if let Some(field) = field
            && !secret.is_empty()
        {
            *field = secret;
        }
    }
    Ok(opened)
}

/// The secrets of a channel, sealed with these keys. `None` if they are already, or if they cannot be opened.
pub(crate) fn resealed(channel: &Channel, keys: &ClusterKeys) -> Option<Secrets> {
    let Secrets { version, sealed } = &channel.secrets;
    if sealed.is_empty() || belfry_trust::is_sealed_by(keys, sealed) {
        return None;
    }
    Some(seal(&channel.key, *version, &unseal(channel, Some(keys)).ok()?, Some(keys)))
}

/// Turns a request in normal form into the channel to store. `stored` has the secrets that it may keep (SECRET-2).
pub(crate) fn declare(
    key: ScheduleKey,
    mut given: pb::Channel,
    stored: Option<&Channel>,
    keys: Option<&ClusterKeys>,
) -> Result<Channel, Violations> {
    let former = stored.map_or(Ok(ChannelSecrets::default()), |stored| unseal(stored, keys));
    let secrets = take_secrets(&mut given.receiver, stored.and_then(|it| shown(it).receiver), &former)?;
    let version = stored.map_or(0, |it| it.secrets.version) + u64::from(former.as_ref() != Ok(&secrets));
    let secrets = seal(&key, version, &secrets, keys);
    Ok(Channel { key, declared: given.encode_to_vec().into(), secrets, memory: bytes::Bytes::new() })
}

/// Leaves only the shown form of a request's secrets in it. The fingerprint of a request is stored unsealed, and would
/// let a reader of the disk test guesses.
pub(crate) fn hide(given: &mut pb::Channel) {
    let SecretFields { kind, url, key } = SecretFields::of(&mut given.receiver);
    if let Some(url) = url {
        *url = read_url(url).map(|url| shown_url(kind, &url)).unwrap_or_default();
    }
    key.into_iter().filter(|key| !key.is_empty()).for_each(|key| HIDDEN.clone_into(key));
}

const SLACK: &str = "slack";
const TEAMS: &str = "teams";
const PAGERDUTY: &str = "pagerduty";
const WEBHOOK: &str = "webhook";

/// The fields of a receiver that may hold secrets.
struct SecretFields<'a> {
    /// The field of the receiver in the contract.
    kind: &'static str,
    url: Option<&'a mut String>,
    /// The routing key, or the signing secret if it is set.
    key: Option<&'a mut String>,
}

impl<'a> SecretFields<'a> {
    fn of(receiver: &'a mut Option<Receiver>) -> Self {
        let (kind, url, key) = match receiver {
            Some(Receiver::Slack(it)) => (SLACK, Some(&mut it.url), None),
            Some(Receiver::Teams(it)) => (TEAMS, Some(&mut it.url), None),
            Some(Receiver::Pagerduty(it)) => (PAGERDUTY, Some(&mut it.url), Some(&mut it.routing_key)),
            Some(Receiver::Alertmanager(it)) => ("alertmanager", Some(&mut it.url), None),
            Some(Receiver::Webhook(it)) => (WEBHOOK, Some(&mut it.url), it.signing_secret.as_mut()),
            Some(Receiver::Mail(_)) | None => ("mail", None, None),
        };
        Self { kind, url, key }
    }
}

/// Replaces the secrets of a receiver by their shown form, and returns them together with those that it keeps.
fn take_secrets(
    given: &mut Option<Receiver>,
    mut stored: Option<Receiver>,
    former: &Result<ChannelSecrets, Unopened>,
) -> Result<ChannelSecrets, Violations> {
    let adds_peer = match (&*given, &stored) {
        (Some(Receiver::Alertmanager(given)), Some(Receiver::Alertmanager(stored))) => {
            given.peers.iter().any(|peer| !stored.peers.contains(peer))
        }
        _others => false,
    };
    let stored =
        Some(SecretFields::of(&mut stored)).filter(|stored| stored.kind == SecretFields::of(given).kind);
    let (stored_url, has_key) = stored.map_or((None, false), |it| (it.url.cloned(), it.key.is_some()));
    if let Some(Receiver::Webhook(webhook)) = given {
        let key = webhook.signing_secret.take().or_else(|| has_key.then(|| HIDDEN.to_owned()));
        webhook.signing_secret = key.filter(|key| !key.is_empty());
    }
    let SecretFields { kind, url: Some(url), key } = SecretFields::of(given) else {
        return Ok(ChannelSecrets::default());
    };
    let kept = |part: fn(&ChannelSecrets) -> &String| match former {
        Ok(former) => Ok(part(former).clone()),
        Err(unopened) => Err(unopened.to_string()),
    };
    let mut found = Violations::default();
    if url.is_empty() && kind != PAGERDUTY {
        *url = stored_url.clone().unwrap_or_default();
    }
    let whole_url = if url.is_empty() {
        if kind == PAGERDUTY { Ok(String::new()) } else { Err("is required".to_owned()) }
    } else if !url.contains(HIDDEN) {
        read_url(url).map(|whole| {
            *url = shown_url(kind, &whole);
            if url.contains(HIDDEN) { whole.into() } else { String::new() }
        })
    } else if adds_peer {
        Err("has a secret that a new peer would get: give the whole address again".to_owned())
    } else if stored_url.as_ref() == Some(url) {
        kept(|former| &former.url)
    } else {
        Err(format!(
            "has {HIDDEN} in place of a secret, and is not the stored address: give the whole address"
        ))
    };
    let whole_key = key.map_or(Ok(String::new()), |key| match std::mem::replace(key, HIDDEN.to_owned()) {
        key if !key.is_empty() && key != HIDDEN => read_key(key),
        _ if !has_key => Err("is required: the channel has no stored one to keep".to_owned()),
        _ if stored_url.as_ref() == Some(url) => kept(|former| &former.key),
        _ => Err("is not kept when the address changes: give it again".to_owned()),
    });
    let key_field = if kind == WEBHOOK { "signing_secret" } else { "routing_key" };
    let url = found.take(format_args!("channel.{kind}.url"), whole_url);
    let key = found.take(format_args!("channel.{kind}.{key_field}"), whole_key);
    found.or(url.zip(key).map(|(url, key)| ChannelSecrets { url, key }))
}

/// Reads an address with the parser of the HTTP client, so that the shown host is the one that gets the messages.
fn read_url(text: &str) -> Result<Url, String> {
    // The parser would drop line breaks, and so join the lines of a wrong file.
    if text.len() > URL_BYTES_MAX || text.contains(|it: char| it.is_whitespace() || it.is_control()) {
        return Err(format!("must be one address of at most {URL_BYTES_MAX} bytes, without spaces"));
    }
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    // An unescaped `/`, `?` or `#` ends a password early, and the rest of it would be shown.
    let url = url.filter(|url| url.fragment().is_none() && !url.path().contains('@'));
    url.ok_or_else(|| {
        "must be an address such as https://example.org/path, with `#`, and `@` in its path, percent-encoded"
            .into()
    })
}

fn read_key(key: String) -> Result<String, String> {
    let is_valid = key.len() <= KEY_BYTES_MAX && key.bytes().all(|byte| byte.is_ascii_graphic());
    is_valid
        .then_some(key)
        .ok_or_else(|| format!("must be at most {KEY_BYTES_MAX} ASCII characters, without spaces"))
}

fn shown_url(kind: &str, url: &Url) -> String {
    let origin = url.origin().ascii_serialization();
    if kind == SLACK || kind == TEAMS {
        return format!("{origin}/{HIDDEN}");
    }
    let has_user = !url.username().is_empty() || url.password().is_some();
    let origin = if has_user { origin.replacen("://", &format!("://{HIDDEN}@"), 1) } else { origin };
    // Many receivers of webhooks have their token in the path.
    let path = if kind == WEBHOOK && url.path() != "/" { &format!("/{HIDDEN}") } else { url.path() };
    format!("{origin}{path}{}", url.query().map_or_else(String::new, |_| format!("?{HIDDEN}")))
}

fn seal(key: &ScheduleKey, version: u64, secrets: &ChannelSecrets, keys: Option<&ClusterKeys>) -> Secrets {
    let plain = secrets.encode_to_vec();
    let sealed = if plain.is_empty() { plain } else { belfry_trust::seal(keys, &channel_name(key), &plain) };
    Secrets { version, sealed: sealed.into() }
}

fn unseal(channel: &Channel, keys: Option<&ClusterKeys>) -> Result<ChannelSecrets, Unopened> {
    if channel.secrets.sealed.is_empty() {
        return Ok(with_former_path(channel, ChannelSecrets::default()));
    }
    let plain = belfry_trust::unseal(keys, &channel_name(&channel.key), &channel.secrets.sealed);
    let secrets = plain.and_then(|plain| ChannelSecrets::decode(&*plain).ok()).ok_or(Unopened)?;
    Ok(with_former_path(channel, secrets))
}

/// Adds the address of a webhook that 0.4.0 has not sealed, because only its path is secret.
fn with_former_path(channel: &Channel, secrets: ChannelSecrets) -> ChannelSecrets {
    match declared(channel).receiver {
        Some(Receiver::Webhook(webhook))
            if secrets.url.is_empty() && declared(channel).receiver != shown(channel).receiver =>
        {
            ChannelSecrets { url: webhook.url, ..secrets }
        }
        _others => secrets,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn webhook(url: &str) -> pb::Channel {
        let webhook = pb::channel::Webhook { url: url.to_owned(), signing_secret: None };
        pb::Channel { receiver: Some(Receiver::Webhook(webhook)), ..Default::default() }
    }

    #[test]
    fn the_path_that_0_4_0_has_stored_is_hidden_and_kept() {
        let (whole, key) = (webhook("https://a.example/hunter2"), ScheduleKey::new("a", "ops"));
        let (declared, secrets) =
            (whole.encode_to_vec().into(), seal(&key, 0, &ChannelSecrets::default(), None));
        let former = Channel { key: key.clone(), declared, secrets, memory: bytes::Bytes::new() };
        let hidden = webhook("https://a.example/***");
        let written = declare(key, hidden.clone(), Some(&former), None).unwrap();
        assert_eq!((&written.declared[..], written.secrets.version), (&hidden.encode_to_vec()[..], 0));
        for channel in [former, written] {
            assert_eq!(shown(&channel).receiver, hidden.receiver);
            assert_eq!(opened(&channel, None).unwrap().receiver, whole.receiver);
        }
    }
}
