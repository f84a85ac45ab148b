//! Access to the API server of Kubernetes: its address and the credentials for it.
//!
//! - In a pod the address is in the environment. The service account's token, certificate authority and
//!   namespace are files. Kubernetes replaces the token file about once an hour, so it is read for each call.
//! - Elsewhere a kubeconfig file has all of that, or `kubectl proxy` gives an address that needs
//!   no credentials.

mod kubeconfig;

use std::path::{Path, PathBuf};

use belfry_files::{Text, TextError};
use reqwest::{Certificate, Client, ClientBuilder, Url};

use crate::innermost;

/// The folder in which Kubernetes puts the credentials of a pod.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// The source of the address and the credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterAccess {
    /// The pod that this process runs in.
    Pod,
    /// The current context of a kubeconfig file.
    Kubeconfig(PathBuf),
    /// An address that needs no credentials: that of `kubectl proxy`.
    Address(String),
}

/// The reason why there is no access to an API server.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    /// The process has no service account.
    #[error(
        "this process is not in a pod with a service account ({cause}): name --kubeconfig FILE, or --kube-server URL with the address that `kubectl proxy` prints"
    )]
    NoPod {
        /// The part that is missing.
        cause: String,
    },
    /// A file cannot be read.
    #[error("cannot read {path:?}: {cause}")]
    File {
        /// The file.
        path: PathBuf,
        /// The error of the system.
        cause: std::io::Error,
    },
    /// The kubeconfig file cannot be read, or uses a setting that is not supported.
    #[error("{path:?}: {why}")]
    Kubeconfig {
        /// The file.
        path: PathBuf,
        /// The mistake, with its field.
        why: String,
    },
    /// The address is malformed.
    #[error("{text:?} is not the address of an API server: write http://127.0.0.1:8001 or https://HOST:PORT")]
    Address {
        /// The address as given.
        text: String,
    },
    /// No namespace is known.
    #[error("there is no Kubernetes namespace to create Jobs in: give --kube-namespace NS")]
    NoNamespace,
    /// The name cannot be that of a namespace.
    #[error(
        "{name:?} cannot be the name of a Kubernetes namespace: use 1 to 63 characters from a-z, 0-9 and -"
    )]
    Namespace {
        /// The name as given.
        name: String,
    },
    /// The client cannot be made.
    #[error("no connection to the API server can be made: {cause}")]
    Client {
        /// The TLS library's message.
        cause: String,
    },
}

/// The credentials of a call.
#[derive(Clone, Debug)]
pub enum Token {
    /// No token: there is a client certificate, or nothing at all.
    None,
    Text(String),
    /// A file with a token. It is replaced before the token expires.
    File(PathBuf),
}

/// An API server that can be called.
#[derive(Clone, Debug)]
pub struct Access {
    pub client: Client,
    pub server: Url,
    pub token: Token,
    /// The pod's own namespace, or that of the context.
    pub namespace: Option<String>,
}

impl Access {
    pub fn of(access: &ClusterAccess) -> Result<Self, AccessError> {
        match access {
            ClusterAccess::Pod => Self::in_pod(Path::new(SERVICE_ACCOUNT), |name| std::env::var(name).ok()),
            ClusterAccess::Kubeconfig(path) => kubeconfig::read(path),
            ClusterAccess::Address(text) => {
                let server = address(text)?;
                // `kubectl proxy` speaks plain HTTP, which needs no certificate authorities. Some
                // machines have none.
                let is_plain = server.scheme() == "http";
                let settings = if is_plain { settings().tls_certs_only([]) } else { settings() };
                Ok(Self { client: client(settings)?, server, token: Token::None, namespace: None })
            }
        }
    }

    pub fn in_pod(folder: &Path, variable: impl Fn(&str) -> Option<String>) -> Result<Self, AccessError> {
        let read = |name: &str| {
            variable(name)
                .filter(|value| !value.is_empty())
                .ok_or_else(|| AccessError::NoPod { cause: format!("{name} is not set") })
        };
        let (host, port) = (read("KUBERNETES_SERVICE_HOST")?, read("KUBERNETES_SERVICE_PORT")?);
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let token = folder.join("token");
        if !token.exists() {
            return Err(AccessError::NoPod { cause: format!("there is no {}", token.display()) });
        }
        let authorities = certificates(read_file(&folder.join("ca.crt"))?.as_bytes())?;
        let namespace = read_file(&folder.join("namespace")).ok();
        let namespace = namespace.map(|text| text.trim().to_owned());
        Ok(Self {
            client: client(settings().tls_certs_only(authorities))?,
            server: address(&format!("https://{host}:{port}"))?,
            token: Token::File(token),
            namespace,
        })
    }
}

/// Redirects are not followed: an API server sends none, and a POST would be sent twice.
fn settings() -> ClientBuilder {
    // An error means that the process has chosen a provider already.
    #[allow(deprecated, reason = "ring is the only cryptography here: see Cargo.toml")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    Client::builder()
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .retry(reqwest::retry::never())
        .connect_timeout(super::api::CONNECT_TIMEOUT)
        .user_agent(concat!("belfry/", env!("CARGO_PKG_VERSION")))
}

fn client(settings: ClientBuilder) -> Result<Client, AccessError> {
    settings.build().map_err(|error| AccessError::Client { cause: innermost(&error) })
}

fn certificates(pem: &[u8]) -> Result<Vec<Certificate>, AccessError> {
    Certificate::from_pem_bundle(pem).map_err(|error| AccessError::Client { cause: innermost(&error) })
}

fn address(text: &str) -> Result<Url, AccessError> {
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https") && url.has_host());
    let mut url = url.ok_or_else(|| AccessError::Address { text: text.to_owned() })?;
    // Paths are appended to the address.
    let path = url.path().trim_end_matches('/').to_owned();
    url.set_path(&path);
    url.set_query(None);
    Ok(url)
}

/// Reads a file of PEM, or one with a name.
fn read_file(path: &Path) -> Result<String, AccessError> {
    belfry_files::read_text(path).map(Text::lossy).map_err(|error| unreadable(path, error))
}

fn unreadable(path: &Path, error: TextError) -> AccessError {
    let cause = match error {
        TextError::Unreadable { source, .. } => source,
        TextError::Undecodable { cause, .. } => std::io::Error::other(cause),
        too_large @ TextError::TooLarge { .. } => std::io::Error::other(too_large),
    };
    AccessError::File { path: path.to_owned(), cause }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_outside_of_any_pod_is_told_what_to_name() {
        let folder = tempfile::tempdir().unwrap();
        let in_pod = |host: Option<&str>| {
            let variable = |_: &str| host.map(str::to_owned);
            Access::in_pod(folder.path(), variable).map(|_| ()).unwrap_err().to_string()
        };
        assert!(in_pod(None).contains("KUBERNETES_SERVICE_HOST is not set"), "{}", in_pod(None));
        let error = in_pod(Some("127.0.0.1"));
        assert!(error.contains("/token") && error.contains("--kube-server URL"), "{error}");
    }
}
