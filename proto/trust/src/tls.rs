//! The calling side of TLS: trusts nodes that prove a cluster key, whatever their addresses are.

use std::io;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::version::TLS13;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::{Ahead, Fingerprint, provider};

/// Ends the name that a caller asks for. The fingerprint of a key stands before it.
const DOMAIN: &str = ".belfry.internal";
/// Bytes that wait below TLS for the system to take them: as many as it takes at once without TLS.
pub(crate) const WRITTEN_BYTES_MAX: usize = 512 * 1024;
/// The protocol above TLS, as ALPN names it.
pub(crate) const HTTP_2: &[u8] = b"h2";

/// The nodes that hold one of some cluster keys.
#[derive(Clone, Debug)]
pub struct TrustedNodes {
    config: Arc<ClientConfig>,
    name: ServerName<'static>,
}

/// The reason why there is no secure connection.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The node proves no key that this side trusts.
    #[error("that node belongs to a different cluster than this caller's token or key")]
    OtherCluster,
    /// The other side does not speak TLS.
    #[error("that node does not use TLS: it has no cluster key, or this is not the port of its API")]
    Plain,
    /// The connection broke, or the other side refused.
    #[error(transparent)]
    Broken(io::Error),
}

/// The error for a text that names no cluster keys.
#[derive(Debug, thiserror::Error)]
pub enum BadAuthority {
    /// It is neither a fingerprint nor a file that can be read.
    #[error("is neither a fingerprint, as `belfry key show` prints it, nor a file that can be read: {0}")]
    Unreadable(io::Error),
    /// The file has no certificate of a cluster key.
    #[error("has no certificate of a cluster key: `belfry key ca` prints them")]
    Empty,
}

/// Reads the cluster keys to trust: fingerprints separated by commas, or a file that `belfry key ca` made.
pub fn trusted_keys(text: &str) -> Result<Vec<Fingerprint>, BadAuthority> {
    if let Ok(keys) = text.split(',').map(|key| key.trim().parse()).collect() {
        return Ok(keys);
    }
    let file = std::fs::read(text).map_err(BadAuthority::Unreadable)?;
    let file = belfry_text::Text::decode(&file).lossy();
    let certificates = CertificateDer::pem_slice_iter(file.as_bytes()).flatten();
    let keys: Vec<_> = certificates.filter_map(|certificate| fingerprint_of(&certificate)).collect();
    if keys.is_empty() { Err(BadAuthority::Empty) } else { Ok(keys) }
}

impl TrustedNodes {
    /// The nodes that hold one of these keys, newest first. There must be at least one.
    pub fn of(keys: &[Fingerprint]) -> Self {
        Self::with(keys, Arc::new(provider::of_callers()), |config| config.with_no_client_auth())
    }

    pub(crate) fn with(
        keys: &[Fingerprint],
        provider: Arc<CryptoProvider>,
        prove: impl FnOnce(rustls::ConfigBuilder<ClientConfig, rustls::client::WantsClientCert>) -> ClientConfig,
    ) -> Self {
        let verifier = Verifier { trusted: keys.to_vec(), provider: provider.clone() };
        let config = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])
            .expect("ring has suites for TLS 1.3")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = prove(config);
        config.alpn_protocols = vec![HTTP_2.to_vec()];
        // A resumed session would outlive a change of keys.
        config.resumption = Resumption::disabled();
        // Ask for the oldest key. A node without it answers with its own oldest one (TRUST-3).
        let oldest = keys.last().expect("there is a key to trust");
        Self { config: Arc::new(config), name: name_of(*oldest) }
    }

    /// Secures a connection. Returns it with the key that the node proved.
    pub async fn connect<S>(&self, stream: S) -> Result<(TlsStream<Ahead<S>>, Fingerprint), HandshakeError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let connector = TlsConnector::from(self.config.clone());
        let connected = connector.connect(self.name.clone(), Ahead::new(stream)).await;
        let mut stream = connected.map_err(explained)?;
        stream.get_mut().1.set_buffer_limit(Some(WRITTEN_BYTES_MAX));
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let proven = chain.iter().skip(1).find_map(fingerprint_of);
        Ok((stream, proven.ok_or(HandshakeError::OtherCluster)?))
    }
}

fn explained(error: io::Error) -> HandshakeError {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
        Some(rustls::Error::InvalidCertificate(_)) => HandshakeError::OtherCluster,
        Some(rustls::Error::InvalidMessage(_) | rustls::Error::InappropriateMessage { .. }) => {
            HandshakeError::Plain
        }
        Some(_) | None => HandshakeError::Broken(error),
    }
}

/// The name by which a caller asks for the certificate of a key.
fn name_of(key: Fingerprint) -> ServerName<'static> {
    ServerName::try_from(format!("{key}{DOMAIN}")).expect("26 letters and digits are a name")
}

/// Reads the key out of the name that a caller asks for.
#[cfg(feature = "node")]
pub(crate) fn key_in(name: &str) -> Option<Fingerprint> {
    name.strip_suffix(DOMAIN)?.parse().ok()
}

/// The key that a certificate is about.
fn fingerprint_of(certificate: &CertificateDer<'_>) -> Option<Fingerprint> {
    let roots = root_of(certificate)?;
    Fingerprint::of_anchor(&roots.roots.first()?.subject_public_key_info)
}

fn root_of(certificate: &CertificateDer<'_>) -> Option<RootCertStore> {
    let mut roots = RootCertStore::empty();
    roots.add(certificate.clone()).ok()?;
    Some(roots)
}

/// Accepts a certificate that one of the trusted keys has signed.
#[derive(Debug)]
struct Verifier {
    trusted: Vec<Fingerprint>,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        above: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let is_trusted =
            |one: &&CertificateDer<'_>| fingerprint_of(one).is_some_and(|key| self.trusted.contains(&key));
        // The name needs no check: whoever has a certificate is a node (TRUST-1).
        let authority = above.iter().find(is_trusted).and_then(root_of);
        let authority =
            authority.ok_or(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer))?;
        let algorithms = self.provider.signature_verification_algorithms.all;
        let certificate = ParsedCertificate::try_from(certificate)?;
        verify_server_cert_signed_by_trust_anchor(&certificate, &authority, &[], now, algorithms)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signed, &self.provider.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signed, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
