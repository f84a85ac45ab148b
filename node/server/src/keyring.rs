//! The cluster keys of this node. Their file is read again when it changes.
//!
//! - KEYS-1: a file that cannot be used leaves the former keys in force.
//! - KEYS-2: a connection ends when the key that secured it has left the file, and one between nodes when any key
//!   has. The tokens that name the key are refused, too (ACCESS-5). So a stolen key is of no use after it was replaced.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use belfry_core::UnixMillis;
use belfry_trust::{CertificateError, ClusterKeys, Fingerprint, KeyError, NodeTls, OwnCertificate, Signer};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::config::{Config, Security};
use crate::issuers::Issuers;

/// Time between two looks at the file. A copy of it arrives without a signal.
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// The reason why a file of `[security]` cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum KeyFileError {
    /// The cluster key.
    #[error("the key file {} (security.key_file) {source}", path.display())]
    Keys {
        /// The file.
        path: PathBuf,
        /// The mistake.
        source: KeyError,
    },
    /// The certificate for callers.
    #[error("the certificate in security.tls_dir cannot be used: {0}")]
    Certificate(#[from] CertificateError),
}

/// The keys in force. Clones share them.
#[derive(Clone, Debug)]
pub struct Keyring {
    keys: watch::Receiver<Arc<Keys>>,
    settings: Arc<Security>,
    issuers: Arc<Issuers>,
}

/// The keys of one version of the file.
#[derive(Debug)]
pub struct Keys {
    /// The keys themselves.
    pub keys: ClusterKeys,
    /// TLS by these keys.
    pub tls: NodeTls,
    /// Signs the marks of executors.
    pub(crate) signer: Signer,
    /// The time in which the certificate of `security.tls_dir` is valid.
    pub(crate) certificate: Option<Range<UnixMillis>>,
    /// Cancelled when a key has left the file (KEYS-2).
    retired: BTreeMap<Fingerprint, CancellationToken>,
    /// Cancelled when any key has left the file: a node may have proved itself by another one than it was shown.
    any_retired: CancellationToken,
}

/// Watches the key file.
#[derive(Debug)]
pub struct KeyFile {
    path: PathBuf,
    hosts: Vec<String>,
    /// The folder with the node's own certificate for callers.
    tls_dir: Option<PathBuf>,
    own: Option<OwnCertificate>,
    issuers: Arc<Issuers>,
    keys: watch::Sender<Arc<Keys>>,
    /// The last error, which is logged once.
    said: Option<String>,
}

impl Keyring {
    /// Reads the key file of a configuration. `None` if it names none.
    pub fn open(config: &Config) -> Result<Option<(Self, KeyFile)>, KeyFileError> {
        if config.security.key_file.is_empty() {
            return Ok(None);
        }
        let path = PathBuf::from(&config.security.key_file);
        let keys =
            ClusterKeys::load(&path).map_err(|source| KeyFileError::Keys { path: path.clone(), source })?;
        warn_of_readers(&path);
        let hosts = config.hosts();
        let tls_dir = Some(&config.security.tls_dir).filter(|folder| !folder.is_empty()).map(PathBuf::from);
        let own = tls_dir.as_deref().map(OwnCertificate::load).transpose()?;
        let (sender, receiver) = watch::channel(Arc::new(Keys::new(keys, &hosts, own.clone(), None)));
        let settings = Arc::new(config.security.clone());
        let issuers = Arc::new(Issuers::new(&settings.issuers, config.node.data.as_ref()));
        let file = KeyFile { path, hosts, tls_dir, own, issuers: issuers.clone(), keys: sender, said: None };
        Ok(Some((Self { keys: receiver, settings, issuers }, file)))
    }

    /// The identity providers.
    pub(crate) fn issuers(&self) -> &Issuers {
        &self.issuers
    }

    /// The keys as they are now.
    pub fn now(&self) -> Arc<Keys> {
        self.keys.borrow().clone()
    }

    /// Returns true if others may come without TLS and without a token (`security.migrating`).
    pub fn takes_plain(&self) -> bool {
        self.settings.migrating
    }

    /// The section `[security]`.
    pub(crate) fn settings(&self) -> &Security {
        &self.settings
    }
}

impl Keys {
    fn new(keys: ClusterKeys, hosts: &[String], own: Option<OwnCertificate>, former: Option<&Self>) -> Self {
        let known = |key| former.and_then(|former| former.retired.get(&key).cloned());
        let retired: BTreeMap<_, _> =
            keys.fingerprints().into_iter().map(|key| (key, known(key).unwrap_or_default())).collect();
        let all_stay = |former: &&Self| former.retired.keys().all(|key| retired.contains_key(key));
        let any_retired =
            former.filter(all_stay).map(|former| former.any_retired.clone()).unwrap_or_default();
        let instant = |seconds: i64| UnixMillis(seconds.saturating_mul(1000));
        let certificate =
            own.as_ref().and_then(OwnCertificate::validity).map(|(start, end)| instant(start)..instant(end));
        if let Some(valid) = &certificate {
            tracing::info!(
                until = belfry_timing::format_time(valid.end.0),
                "serving the certificate in security.tls_dir"
            );
        }
        Self {
            tls: NodeTls::new(&keys, hosts, own),
            signer: Signer::new(&keys),
            certificate,
            keys,
            retired,
            any_retired,
        }
    }

    /// Returns true if this key is in the file.
    pub(crate) fn has(&self, key: Fingerprint) -> bool {
        self.retired.contains_key(&key)
    }

    /// The signal that any key has left the file.
    pub(crate) fn any_retirement(&self) -> CancellationToken {
        self.any_retired.clone()
    }

    /// The signal that a key has left the file.
    pub(crate) fn retirement_of(&self, key: Fingerprint) -> CancellationToken {
        // A key that is unknown here has left already.
        let gone = || {
            let gone = CancellationToken::new();
            gone.cancel();
            gone
        };
        self.retired.get(&key).cloned().unwrap_or_else(gone)
    }
}

impl KeyFile {
    /// Follows the files and the keys of identity providers until `stop`.
    pub async fn follow(self, stop: CancellationToken) {
        let issuers = self.issuers.clone();
        tokio::join!(self.follow_files(stop.clone()), issuers.follow(stop));
    }

    async fn follow_files(mut self, stop: CancellationToken) {
        let mut looks = tokio::time::interval(LOOK_EVERY);
        looks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        while stop.run_until_cancelled(looks.tick()).await.is_some() {
            let (path, tls_dir) = (self.path.clone(), self.tls_dir.clone());
            let read = move || (ClusterKeys::load(&path), tls_dir.as_deref().map(OwnCertificate::load));
            match tokio::task::spawn_blocking(read).await {
                Ok((keys, own)) => self.take(keys, own),
                Err(error) => tracing::error!(%error, "the key file was not read"),
            }
        }
    }

    fn take(
        &mut self,
        keys: Result<ClusterKeys, KeyError>,
        own: Option<Result<OwnCertificate, CertificateError>>,
    ) {
        let former = self.keys.borrow().clone();
        let mut errors = Vec::new();
        // Each file counts by itself: a bad certificate must not keep a removed key in force.
        let keys = keys.unwrap_or_else(|source| {
            errors.push(KeyFileError::Keys { path: self.path.clone(), source }.to_string());
            former.keys.clone()
        });
        let own = own.transpose().unwrap_or_else(|error| {
            errors.push(KeyFileError::from(error).to_string());
            self.own.clone()
        });
        let error = (!errors.is_empty()).then(|| errors.join("; "));
        if error.is_some() && self.said != error {
            tracing::error!(error, "keeping the previous keys");
        }
        self.said = error;
        if keys == former.keys && own == self.own {
            return;
        }
        self.own.clone_from(&own);
        let now = Keys::new(keys, &self.hosts, own, Some(&former));
        tracing::info!(keys = ?now.keys.fingerprints(), "the cluster keys have changed");
        let gone: Vec<_> = former.retired.iter().filter(|(key, _)| !now.retired.contains_key(key)).collect();
        self.keys.send_replace(Arc::new(now));
        if !gone.is_empty() {
            former.any_retired.cancel();
        }
        gone.into_iter().for_each(|(_, retired)| retired.cancel());
    }
}

/// Warns if other users of this host can read the key. It is no error, because some platforms set the mode.
fn warn_of_readers(path: &Path) {
    use std::os::unix::fs::PermissionsExt as _;
    let mode = std::fs::metadata(path).map(|about| about.permissions().mode());
    if mode.is_ok_and(|mode| mode & 0o007 != 0) {
        let path = path.display();
        tracing::warn!(%path, "every user of this host can read the cluster key: chmod 640 it");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn opened(keys: &ClusterKeys) -> (tempfile::TempDir, Keyring, KeyFile) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("cluster.key");
        std::fs::write(&path, keys.to_pem()).unwrap();
        let mut config = Config::default();
        config.security.key_file = path.display().to_string();
        let (keyring, file) = Keyring::open(&config).unwrap().unwrap();
        (folder, keyring, file)
    }

    #[test]
    fn keys_1_a_file_that_cannot_be_used_changes_nothing() {
        let keys = ClusterKeys::generate();
        let (folder, keyring, mut file) = opened(&keys);
        for content in ["", &keys.to_pem()[..100], "nonsense"] {
            std::fs::write(folder.path().join("cluster.key"), content).unwrap();
            file.take(ClusterKeys::load(&file.path), None);
            assert_eq!(keyring.now().keys, keys, "{content}");
        }
    }

    #[test]
    fn keys_2_connections_end_with_their_key() {
        let old = ClusterKeys::generate();
        let (_folder, keyring, mut file) = opened(&old);
        let key = old.fingerprints()[0];
        let (retired, any) = (keyring.now().retirement_of(key), keyring.now().any_retirement());
        let both = old.rotated().unwrap();
        file.take(Ok(both.clone()), None);
        assert!(!retired.is_cancelled() && !keyring.now().retirement_of(key).is_cancelled());
        assert!(!any.is_cancelled());
        file.take(Ok(both.finished()), None);
        assert!(retired.is_cancelled() && keyring.now().retirement_of(key).is_cancelled());
        assert!(any.is_cancelled() && !keyring.now().any_retirement().is_cancelled());
    }

    #[test]
    fn a_missing_file_is_named_with_its_setting() {
        let mut config = Config::default();
        config.security.key_file = "/nowhere/cluster.key".to_owned();
        let refused = Keyring::open(&config).unwrap_err().to_string();
        assert!(
            refused.starts_with("the key file /nowhere/cluster.key (security.key_file) cannot be read: ")
        );
    }
}
