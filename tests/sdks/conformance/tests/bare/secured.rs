//! Connections to a cluster with a key.

use std::error::Error;
use std::sync::OnceLock;

use belfry_trust::{TrustedNodes, trusted_keys};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tonic::transport::{Channel, Endpoint};

type AnyError = Box<dyn Error + Send + Sync>;

/// Connects to a node. Returns the token to show, if the executor has one.
pub(crate) async fn connect(node: &str, broken: &str) -> Result<(Channel, Option<String>), AnyError> {
    static FIRST: OnceLock<String> = OnceLock::new();
    let endpoint = Endpoint::from_shared(format!("http://{node}"))?;
    let Ok(file) = std::env::var("BELFRY_TOKEN_FILE") else { return Ok((endpoint.connect().await?, None)) };
    let token = std::fs::read_to_string(file)?.trim().to_owned();
    let token = if broken == "TOKEN-3" { FIRST.get_or_init(|| token).clone() } else { token };
    let (trusted, node) = (TrustedNodes::of(&trusted_keys(&std::env::var("BELFRY_CA")?)?), node.to_owned());
    let secure = tower::service_fn(move |_| {
        let (trusted, node) = (trusted.clone(), node.clone());
        async move { Ok::<_, AnyError>(TokioIo::new(trusted.connect(TcpStream::connect(node).await?).await?.0)) }
    });
    let channel = match endpoint.connect_with_connector(secure).await {
        Ok(_) if broken == "TOKEN-1" => endpoint.connect().await?,
        Err(_) if broken == "TOKEN-2" => endpoint.connect().await?,
        secured => secured?,
    };
    Ok((channel, Some(token)))
}
