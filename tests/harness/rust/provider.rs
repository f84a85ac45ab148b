//! A real OpenID provider on this host: npm's `oidc-provider`, as `tests/hosts/provider` sets it up.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context as _, bail, ensure};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use crate::cluster::PATIENCE;

/// Finds the folder that the provider is installed in.
pub fn installed() -> anyhow::Result<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/provider");
    ensure!(
        folder.join("installed").exists(),
        "oidc-provider is missing: run tests/hosts/provider/install.sh"
    );
    Ok(folder)
}

/// The provider. It ends when dropped.
#[derive(Debug)]
pub struct Provider {
    /// Its address, which is the claim `iss` of its tokens.
    pub url: String,
    _process: Child,
}

impl Provider {
    /// Starts the provider. `provider.mjs` describes `setup`.
    pub async fn start(folder: &Path, setup: &Value) -> anyhow::Result<Self> {
        let mut process = Command::new("node")
            .args(["--input-type=module", "--eval", include_str!("../../hosts/provider/provider.mjs")])
            .current_dir(folder)
            .env("SETUP", setup.to_string())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .context("node does not start")?;
        let mut lines = BufReader::new(process.stdout.take().expect("it is piped")).lines();
        while let Some(line) = tokio::time::timeout(PATIENCE, lines.next_line()).await?? {
            if let Some(url) = line.strip_prefix("issuer ") {
                // The provider must not write into a closed pipe.
                tokio::spawn(async move { while let Ok(Some(_)) = lines.next_line().await {} });
                return Ok(Self { url: url.to_owned(), _process: process });
            }
        }
        bail!("the provider has ended without an address")
    }
}
