//! The cluster key of a test, for nodes, executors and clients.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, ensure};
use belfry_sdk::{ClientOptions, Credentials};
use belfry_trust::{ClusterKeys, Fingerprint, TrustedNodes};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tonic::Request;
use tonic::transport::{Channel, Endpoint};

use crate::cluster::{Cluster, PATIENCE, Setup};

/// The variable that clients and executors read.
const OF_CALLERS: &str = "BELFRY_KEY_FILE";
/// The variable that nodes read.
const OF_NODES: &str = "BELFRY_SECURITY__KEY_FILE";

const MIGRATING: &str = "BELFRY_SECURITY__MIGRATING";

/// A cluster key in a file.
pub struct Key {
    keys: ClusterKeys,
    path: PathBuf,
    is_migrating: bool,
}

impl Key {
    /// Writes a new key into a folder.
    pub fn new(folder: &Path) -> anyhow::Result<Self> {
        let (keys, path) = (ClusterKeys::generate(), folder.join("cluster.key"));
        std::fs::write(&path, keys.to_pem())?;
        Ok(Self { keys, path, is_migrating: false })
    }

    /// The environment of a node, a client or an executor.
    pub fn environment(&self) -> [(&'static str, &OsStr); 3] {
        let migrating = if self.is_migrating { "true" } else { "false" };
        [
            (OF_NODES, self.path.as_os_str()),
            (OF_CALLERS, self.path.as_os_str()),
            (MIGRATING, migrating.as_ref()),
        ]
    }

    /// The key for nodes that also take callers without it, or that refuse them.
    #[must_use]
    pub fn migrating(self, is_migrating: bool) -> Self {
        Self { is_migrating, ..self }
    }

    /// Adds the key to the options of a client.
    pub fn show(&self, options: ClientOptions) -> anyhow::Result<ClientOptions> {
        Ok(options.credentials(self.credentials()?))
    }

    /// The key as a client or an executor shows it.
    pub fn credentials(&self) -> anyhow::Result<Credentials> {
        Ok(Credentials::key_file(&self.path)?)
    }

    /// A connection to a node, for requests with headers of their own.
    pub async fn channel(&self, endpoint: &str) -> anyhow::Result<Channel> {
        let address = endpoint.trim_start_matches("https://").to_owned();
        let trusted = TrustedNodes::of(&self.keys.fingerprints());
        let connect = tower::service_fn(move |_| {
            let (trusted, address) = (trusted.clone(), address.clone());
            async move {
                let stream = TcpStream::connect(address).await?;
                stream.set_nodelay(true)?;
                let (secured, _) = trusted.connect(stream).await.map_err(std::io::Error::other)?;
                Ok::<_, std::io::Error>(TokioIo::new(secured))
            }
        });
        Ok(Endpoint::from_static("http://node").connect_with_connector(connect).await?)
    }

    /// The proof that the caller holds the key, for the header `authorization`.
    pub fn proof(&self) -> anyhow::Result<String> {
        self.keys.state(self.fingerprint(), SystemTime::now()).context("the key is there")
    }

    /// The name of the key.
    pub fn fingerprint(&self) -> Fingerprint {
        self.keys.fingerprints()[0]
    }

    /// Writes another content into the file of the key.
    pub fn spoil(&self, content: &str) -> anyhow::Result<()> {
        Ok(std::fs::write(&self.path, content)?)
    }
}

/// Starts three nodes with a key, and waits until they take accounts. Returns the leader and a follower.
pub async fn cluster() -> anyhow::Result<(Cluster, [u64; 2])> {
    let cluster = Setup::new(3).secured().start().await?;
    let leader = cluster.wait_for_leader().await?;
    takes_accounts(&cluster).await?;
    Ok((cluster, [leader, leader % 3 + 1]))
}

/// Waits until a cluster takes accounts: they need the feature level that all nodes have.
pub async fn takes_accounts(cluster: &Cluster) -> anyhow::Result<()> {
    let start = Instant::now();
    while cluster.cli(&[1], &["account", "set", "first"]).await?.code != Some(0) {
        ensure!(start.elapsed() < PATIENCE, "no account is taken\n{}", cluster.logs());
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

/// A request that shows a token or a proof.
pub fn shown<T>(message: T, shown: &str) -> anyhow::Result<Request<T>> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("authorization", format!("Bearer {shown}").parse()?);
    Ok(request)
}
