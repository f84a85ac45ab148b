//! One identity provider: discovery, the fetching of its keys, and their copy in the data folder.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Map, Value};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::{Instant, sleep_until, timeout};

use super::keys::{Key, keys_in};
use super::{JwtError, sha_256};
use crate::config::Issuer as Configured;
use crate::outbound::{self, Documents};

/// Limit on the size of a list of keys, and of any other file or answer of a provider.
const DOCUMENT_BYTES_MAX: usize = 1024 * 1024;
/// Time between two looks at a file.
const LOOK_EVERY: Duration = Duration::from_secs(10);
/// Time between two fetches. A withdrawn key is taken for this long.
const FETCH_EVERY: Duration = Duration::from_secs(60);
/// Shortest time between two fetches that callers ask for. Strangers can ask, too.
const ASK_AGAIN: Duration = Duration::from_secs(2);
/// Longest wait of a call for a fetch: half of the usual time limit of a call.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// Sign-ons whose codes are redeemed at once. Strangers can send codes, too.
const REDEEMING_MAX: usize = 16;
/// The folder within the data folder that has the last keys of each provider.
const FOLDER: &str = "issuers";

/// An identity provider.
#[derive(Debug)]
pub(crate) struct Issuer {
    pub(crate) configured: Configured,
    /// The copy of the keys in the data folder. `None` for keys that are in a file anyway.
    copy: Option<PathBuf>,
    known: watch::Sender<LastAnswers>,
    /// The start of the last fetch that has ended, with or without success.
    fetched_at: watch::Sender<Option<Instant>>,
    /// Asks for a fetch.
    wanted: Notify,
    pub(super) redeeming: Semaphore,
}

/// The last answers of a provider.
#[derive(Debug)]
struct LastAnswers {
    /// `None` until they were read.
    keys: Option<Arc<[Key]>>,
    discovered: Option<(Arc<Discovered>, Documents)>,
}

/// The addresses of a provider (OpenID Connect Discovery 1.0).
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Discovered {
    issuer: String,
    jwks_uri: String,
    pub(super) authorization_endpoint: String,
    pub(super) token_endpoint: String,
    pub(super) userinfo_endpoint: String,
    pub(super) token_endpoint_auth_methods_supported: Vec<String>,
}

impl Issuer {
    pub(super) fn new(configured: Configured, data: &Path) -> Self {
        let is_fetched = configured.keys.is_empty() || configured.keys.starts_with("https://");
        // The keys of another address must not stand in after a change of the configuration.
        let source =
            u128::from_be_bytes(sha_256(format!("{} {}", configured.url, configured.keys).as_bytes()));
        let copy = is_fetched.then(|| data.join(FOLDER).join(format!("{source:032x}.json")));
        let keys = copy.as_deref().and_then(|copy| keys_in(&read(copy).ok()?).ok()).map(Arc::from);
        let known = watch::Sender::new(LastAnswers { keys, discovered: None });
        let (fetched_at, wanted) = Default::default();
        Self { configured, copy, known, fetched_at, wanted, redeeming: Semaphore::new(REDEEMING_MAX) }
    }

    pub(super) fn keys(&self) -> Result<Arc<[Key]>, JwtError> {
        let keys = self.known.borrow().keys.clone();
        keys.ok_or_else(|| JwtError::NotReady { issuer: self.configured.name.as_str().into() })
    }

    /// The addresses of the provider, with a client for them. Waits for a fetch if they are not known.
    pub(super) async fn discovered(&self) -> Result<(Arc<Discovered>, Documents), String> {
        let discovered = || self.known.borrow().discovered.clone();
        self.fetch_unless(|| discovered().is_some()).await;
        discovered().ok_or_else(|| "it does not answer; the log of the node has the cause".to_owned())
    }

    /// Asks for a fetch on behalf of a call. It does not wait if every fetch so far has failed: the call would run out of
    /// time, and its sender would not learn why.
    pub(crate) async fn fetch_keys_unless(&self, is_known: impl Fn() -> bool) {
        let has_tried = self.fetched_at.borrow().is_some();
        if has_tried && self.keys().is_err() {
            self.wanted.notify_one();
        } else {
            self.fetch_unless(is_known).await;
        }
    }

    /// Asks for a fetch, and waits until it has ended or `is_known` holds.
    pub(super) async fn fetch_unless(&self, is_known: impl Fn() -> bool) {
        let (asked_at, mut fetched_at) = (Instant::now(), self.fetched_at.subscribe());
        let wait = async {
            // A fetch that began before the question may have missed a new key.
            while !is_known() && *fetched_at.borrow() < Some(asked_at) {
                self.wanted.notify_one();
                // The sender is a field of `self`.
                let _ = fetched_at.changed().await;
            }
        };
        let _ = timeout(WAIT_MAX, wait).await;
    }

    /// Reads the keys again and again.
    pub(super) async fn follow(&self) {
        let every = if self.copy.is_some() { FETCH_EVERY } else { LOOK_EVERY };
        let (mut client, mut copied, mut failures, mut said) = (None, Vec::new(), 0, None);
        let issuer = &self.configured.name;
        loop {
            let begun_at = Instant::now();
            let read = self.read_keys(&mut client).await;
            match read.and_then(|text| Ok((keys_in(&text)?, text))) {
                Ok((keys, text)) => {
                    (failures, said) = (0, None);
                    self.take(keys);
                    if text != copied && self.keep(&text).await {
                        copied = text;
                    }
                }
                // JWT-4
                Err(error) => {
                    // A new client reads the certificate authorities again.
                    (client, failures) = (None, failures + 1);
                    if said.as_ref() != Some(&error) {
                        tracing::warn!(
                            issuer,
                            error,
                            "the keys of an issuer cannot be read: keeping the previous ones"
                        );
                    }
                    said = Some(error);
                }
            }
            self.fetched_at.send_replace(Some(begun_at));
            if timeout(pause(failures, every), self.wanted.notified()).await.is_ok() {
                sleep_until(begun_at + ASK_AGAIN).await;
            }
        }
    }

    fn take(&self, keys: Vec<Key>) {
        if self.keys().is_ok_and(|former| *former == *keys) {
            return;
        }
        let issuer = &self.configured.name;
        match keys.len() {
            0 => {
                tracing::warn!(issuer, "an issuer has no key for RS256 or ES256: all its tokens are refused")
            }
            keys => tracing::info!(issuer, keys, "the keys of an issuer were read"),
        }
        self.known.send_modify(|known| known.keys = Some(keys.into()));
    }

    async fn read_keys(&self, client: &mut Option<Documents>) -> Result<Vec<u8>, String> {
        let Configured { url, keys, ca_file, token_file, .. } = &self.configured;
        if self.copy.is_none() {
            return Ok(read_file(keys).await?.lossy().into_bytes());
        }
        let client = match client {
            Some(client) => client,
            None if ca_file.is_empty() => client.insert(Documents::new(None, DOCUMENT_BYTES_MAX)?),
            None => client.insert(Documents::new(
                Some(read_file(ca_file).await?.lossy().as_bytes()),
                DOCUMENT_BYTES_MAX,
            )?),
        };
        let token = read_secret(token_file).await?;
        if !keys.is_empty() {
            return client.get(keys, token.as_deref()).await;
        }
        let address = format!("{}/.well-known/openid-configuration", url.trim_end_matches('/'));
        let discovered =
            Arc::new(Discovered::read(&client.get(&address, token.as_deref()).await?, &self.configured)?);
        self.known.send_modify(|known| known.discovered = Some((discovered.clone(), client.clone())));
        client.get(&discovered.jwks_uri, token.as_deref()).await
    }

    /// Writes the keys into the data folder. Returns false if that has failed.
    async fn keep(&self, text: &[u8]) -> bool {
        let Some(copy) = self.copy.clone() else { return true };
        let text = text.to_vec();
        let write = move || {
            // The former copy may have a withdrawn key.
            replace(&copy, &text).inspect_err(|_| _ = fs::remove_file(&copy))
        };
        let written = tokio::task::spawn_blocking(write).await.unwrap_or_else(|error| Err(error.into()));
        let issuer = &self.configured.name;
        written
            .inspect_err(|error| tracing::warn!(issuer, %error, "the keys of an issuer were not saved"))
            .is_ok()
    }
}

impl Discovered {
    /// Reads the document of a provider, and checks the addresses that will be used.
    pub(super) fn read(text: &[u8], configured: &Configured) -> Result<Self, String> {
        let unreadable = |error: serde_json::Error| format!("its discovery document cannot be read: {error}");
        let mut fields: Map<String, Value> = serde_json::from_slice(text).map_err(unreadable)?;
        // Some providers write `null` for an endpoint that they lack.
        fields.retain(|_, value| !value.is_null());
        let read: Self = serde_json::from_value(fields.into()).map_err(unreadable)?;
        if read.issuer != configured.url {
            return Err(format!(
                "it calls itself {:?}: write that as its url",
                format!("{:.200}", read.issuer)
            ));
        }
        let mut used = vec![("jwks_uri", &read.jwks_uri)];
        if configured.sso {
            used.push(("authorization_endpoint", &read.authorization_endpoint));
            used.push(("token_endpoint", &read.token_endpoint));
            used.extend(
                Some(("userinfo_endpoint", &read.userinfo_endpoint)).filter(|(_, it)| !it.is_empty()),
            );
        }
        // Only a provider on this host may name addresses on this host without TLS.
        let is_near = configured.url.starts_with("http://");
        let is_good =
            |address: &str| outbound::is_protected(address) && (is_near || address.starts_with("https://"));
        match used.into_iter().find(|(_, address)| !is_good(address)) {
            Some((name, _)) => Err(format!("its {name} is missing, or does not begin with https://")),
            None => Ok(read),
        }
    }
}

/// The time until the next fetch: 1, 2, 4 s and so on after failures.
pub(super) fn pause(failures: u32, every: Duration) -> Duration {
    failures
        .checked_sub(1)
        .map_or(every, |before| Duration::from_secs(2_u64.saturating_pow(before)).min(every))
}

/// Reads a file with a token or a secret. `None` if the configuration names none.
pub(super) async fn read_secret(path: &str) -> Result<Option<String>, String> {
    if path.is_empty() {
        return Ok(None);
    }
    let text = read_file(path).await?.whole().map_err(|error| format!("{path}: {error}"))?;
    Ok(Some(text.trim().to_owned()))
}

async fn read_file(path: &str) -> Result<belfry_files::Text, String> {
    let own = PathBuf::from(path);
    let text =
        tokio::task::spawn_blocking(move || read(&own)).await.unwrap_or_else(|error| Err(error.into()));
    text.map(|bytes| belfry_files::Text::decode(&bytes)).map_err(|error| format!("{path}: {error}"))
}

fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    File::open(path)?.take(DOCUMENT_BYTES_MAX as u64).read_to_end(&mut text)?;
    Ok(text)
}

/// Replaces a file as a whole.
fn replace(path: &Path, text: &[u8]) -> io::Result<()> {
    let (folder, new) = (path.parent().expect("it is in the data folder"), path.with_extension("new"));
    fs::create_dir_all(folder)?;
    let mut file = File::create(&new)?;
    file.write_all(text)?;
    file.sync_all()?;
    fs::rename(new, path)?;
    File::open(folder)?.sync_all()
}
