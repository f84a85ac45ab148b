//! The certificates of a node, and its side of TLS.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    PKCS_ECDSA_P256_SHA256, date_time_ymd,
};
use rustls::client::ResolvesClientCert;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{RootCertStore, ServerConfig, SignatureScheme};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use crate::keys::ClusterKey;
use crate::tls::{HTTP_2, WRITTEN_BYTES_MAX, key_in};
use crate::{Ahead, ClusterKeys, Fingerprint, TrustedNodes};

/// Names of every node, for callers that check names.
const EVERY_NODE: [&str; 4] = ["node.belfry.internal", "localhost", "127.0.0.1", "::1"];

/// HTTP/1.1, as TLS names it.
const HTTP_1: &[u8] = b"http/1.1";

/// A certificate of somebody else's authority, for callers that check names.
#[derive(Clone, Debug)]
pub struct OwnCertificate(Arc<CertifiedKey>);

/// The reason why a certificate cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// A file cannot be read, or is no PEM.
    #[error("{file} cannot be read: {cause}")]
    File {
        /// The file.
        file: PathBuf,
        /// The mistake.
        cause: String,
    },
    /// The two files do not belong together.
    #[error("tls.crt and tls.key do not match: {0}")]
    Pair(rustls::Error),
}

impl OwnCertificate {
    /// Reads `tls.crt`, the certificate with those above it, and `tls.key`.
    pub fn load(folder: &Path) -> Result<Self, CertificateError> {
        let refuse = |name: &str| {
            let file = folder.join(name);
            move |error: rustls::pki_types::pem::Error| CertificateError::File {
                file,
                cause: error.to_string(),
            }
        };
        let chain = CertificateDer::pem_file_iter(folder.join("tls.crt")).map_err(refuse("tls.crt"))?;
        let chain = chain.collect::<Result<Vec<_>, _>>().map_err(refuse("tls.crt"))?;
        let key = PrivateKeyDer::from_pem_file(folder.join("tls.key")).map_err(refuse("tls.key"))?;
        let certified = CertifiedKey::from_der(chain, key, &provider()).map_err(CertificateError::Pair)?;
        Ok(Self(Arc::new(certified)))
    }

    /// The first and the last valid second of the certificate that ends first, counted from 1970.
    pub fn validity(&self) -> Option<(i64, i64)> {
        let read = self.0.cert.iter().filter_map(|der| x509_parser::parse_x509_certificate(der).ok());
        let times =
            read.map(|(_, it)| (it.validity().not_before.timestamp(), it.validity().not_after.timestamp()));
        times.min_by_key(|(_, end)| *end)
    }
}

impl PartialEq for OwnCertificate {
    fn eq(&self, other: &Self) -> bool {
        self.0.cert == other.0.cert
    }
}

/// TLS of a node with the keys of its cluster.
#[derive(Clone, Debug)]
pub struct NodeTls {
    api: Arc<ServerConfig>,
    web: Arc<ServerConfig>,
    peer: Arc<ServerConfig>,
    chains: Arc<Chains>,
    others: TrustedNodes,
}

/// A connection that was secured.
#[derive(Debug)]
pub struct Accepted<S> {
    /// The connection.
    pub stream: TlsStream<Ahead<S>>,
    /// The key that this node proved.
    pub key: Fingerprint,
    /// True if the other side proved to be a node.
    pub is_node: bool,
}

/// The certificate of a cluster key, for programs that check certificates by a file.
#[derive(Clone, Debug)]
pub struct Authority(CertificateDer<'static>);

impl Authority {
    /// The certificates of all keys.
    pub fn of(keys: &ClusterKeys) -> Vec<Self> {
        keys.all().iter().map(|key| Self(authority(key).1)).collect()
    }

    /// The certificate in PEM.
    pub fn to_pem(&self) -> String {
        let block = pem::Pem::new("CERTIFICATE", self.0.to_vec());
        pem::encode_config(&block, pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF))
    }
}

impl NodeTls {
    /// Makes the certificates of a node. `hosts` are the names and addresses by which others reach it; those that
    /// no certificate can have are left out. `own` is for callers that ask for any other name than those of keys.
    pub fn new(keys: &ClusterKeys, hosts: &[String], own: Option<OwnCertificate>) -> Self {
        let of_keys = keys.all().iter().map(|key| Chain::new(key, hosts)).collect();
        let chains = Arc::new(Chains { of_keys, own });
        let mut roots = RootCertStore::empty();
        for chain in &chains.of_keys {
            roots.add(chain.certified.cert[1].clone()).expect("the certificate was just made");
        }
        let others = TrustedNodes::with(&keys.fingerprints(), provider(), |config| {
            config.with_client_cert_resolver(chains.clone())
        });
        let roots = Arc::new(roots);
        let server = |verifier: Arc<dyn ClientCertVerifier>, protocols: &[&[u8]]| {
            let mut config = ServerConfig::builder_with_provider(provider())
                .with_protocol_versions(&[&TLS13])
                .expect("ring has suites for TLS 1.3")
                .with_client_cert_verifier(verifier)
                .with_cert_resolver(chains.clone());
            config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
            // A resumed session would outlive a change of keys.
            config.send_tls13_tickets = 0;
            config.session_storage = Arc::new(NoServerSessionStorage {});
            Arc::new(config)
        };
        let nodes = || WebPkiClientVerifier::builder_with_provider(roots.clone(), provider());
        let has_key = "there is a key";
        let api = server(nodes().allow_unauthenticated().build().expect(has_key), &[HTTP_2]);
        let peer = server(nodes().build().expect(has_key), &[HTTP_2]);
        // Ask browsers for no certificate: some would ask their users.
        let web = server(WebPkiClientVerifier::no_client_auth(), &[HTTP_2, HTTP_1]);
        Self { api, web, peer, others, chains: chains.clone() }
    }

    /// Secures a connection of a client, an executor or another node.
    pub async fn accept<S>(&self, stream: S) -> io::Result<Accepted<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        self.accept_by(&self.api, stream).await
    }

    /// Secures a connection of a browser, or of a program that speaks HTTP.
    pub async fn accept_web<S>(&self, stream: S) -> io::Result<Accepted<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        self.accept_by(&self.web, stream).await
    }

    /// Secures a connection of another node. Refuses everything else.
    pub async fn accept_node<S>(&self, stream: S) -> io::Result<Accepted<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        self.accept_by(&self.peer, stream).await
    }

    async fn accept_by<S>(&self, config: &Arc<ServerConfig>, stream: S) -> io::Result<Accepted<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let mut stream = TlsAcceptor::from(config.clone()).accept(Ahead::new(stream)).await?;
        stream.get_mut().1.set_buffer_limit(Some(WRITTEN_BYTES_MAX));
        let connection = stream.get_ref().1;
        let key = self.chains.asked_for(connection.server_name()).key;
        let is_node = connection.peer_certificates().is_some();
        Ok(Accepted { stream, key, is_node })
    }

    /// The other nodes. Connections to them prove that this side is a node, too.
    pub fn others(&self) -> &TrustedNodes {
        &self.others
    }
}

/// The certificates of one node.
#[derive(Debug)]
struct Chains {
    /// Newest key first.
    of_keys: Vec<Chain>,
    own: Option<OwnCertificate>,
}

/// The certificate of a node, and above it that of the cluster key.
#[derive(Debug)]
struct Chain {
    key: Fingerprint,
    certified: Arc<CertifiedKey>,
    /// The name of the cluster key as servers send it, to say which certificates they take.
    subject: Vec<u8>,
}

impl Chain {
    fn new(key: &ClusterKey, hosts: &[String]) -> Self {
        let (issuer, authority) = authority(key);
        let own = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("the system gives random numbers");
        let names = EVERY_NODE.iter().map(|name| (*name).to_owned()).chain(hosts.iter().cloned());
        // One by one, because one bad name would spoil the others.
        let names = names.filter_map(|name| CertificateParams::new([name]).ok()?.subject_alt_names.pop());
        let mut parameters = parameters("a node of Belfry");
        parameters.subject_alt_names = names.collect();
        // Strict clients, such as Python's, refuse a certificate without it.
        parameters.use_authority_key_identifier_extension = true;
        let certificate = parameters.signed_by(&own, &issuer).expect("the parameters are complete");
        let own = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(own.serialize_der()));
        let own = provider().key_provider.load_private_key(own).expect("the key was just made");
        let mut roots = RootCertStore::empty();
        roots.add(authority.clone()).expect("the certificate was just made");
        let subject = roots.subjects().first().map(|subject| subject.as_ref().to_vec()).unwrap_or_default();
        let certified = CertifiedKey::new(vec![certificate.der().clone(), authority], own);
        Self { key: key.fingerprint, certified: Arc::new(certified), subject }
    }
}

impl Chains {
    /// The chain that a caller asks for by name, or else the oldest one (TRUST-3).
    fn asked_for(&self, name: Option<&str>) -> &Chain {
        let asked = name.and_then(key_in);
        let found = self.of_keys.iter().find(|chain| Some(chain.key) == asked);
        found.or(self.of_keys.last()).expect("a node has a key")
    }
}

impl ResolvesServerCert for Chains {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let is_of_cluster = |name: &str| name == EVERY_NODE[0] || key_in(name).is_some();
        match &self.own {
            Some(OwnCertificate(own)) if !hello.server_name().is_some_and(is_of_cluster) => Some(own.clone()),
            Some(_) | None => Some(self.asked_for(hello.server_name()).certified.clone()),
        }
    }
}

impl ResolvesClientCert for Chains {
    fn resolve(&self, taken: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let chain = self.of_keys.iter().find(|chain| taken.contains(&chain.subject.as_slice()));
        chain.map(|chain| chain.certified.clone())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// The cryptography of nodes: that of rustls itself, which can also sign.
#[allow(deprecated, reason = "ring is the only cryptography here: see Cargo.toml")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// The certificate of a cluster key itself. It is equal on all nodes but for its signature.
pub(crate) fn authority(key: &ClusterKey) -> (Issuer<'static, KeyPair>, CertificateDer<'static>) {
    let der = PrivatePkcs8KeyDer::from(key.der.clone());
    let pair =
        KeyPair::from_pkcs8_der_and_sign_algo(&der, &PKCS_ECDSA_P256_SHA256).expect("it was read before");
    let mut parameters = parameters(&format!("Belfry cluster key {}", key.fingerprint));
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let certificate = parameters.self_signed(&pair).expect("the parameters are complete");
    (Issuer::new(parameters, pair), certificate.der().clone())
}

fn parameters(name: &str) -> CertificateParams {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::CommonName, name);
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name = subject;
    // TRUST-4.
    (parameters.not_before, parameters.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(9999, 12, 31));
    parameters
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::*;
    use crate::HandshakeError;

    /// Connects two nodes. Returns the key that the called one proved, if both believe each other.
    async fn met(caller: &ClusterKeys, called: &ClusterKeys) -> Option<Fingerprint> {
        let (caller, called) =
            (NodeTls::new(caller, &[], None), NodeTls::new(called, &["10.0.0.1".into()], None));
        let (near, far) = duplex(64 * 1024);
        let accepted = tokio::spawn(async move {
            let mut accepted = called.accept_node(far).await.ok()?;
            accepted.stream.write_all(b"x").await.ok()?;
            assert!(accepted.is_node);
            Some(accepted.key)
        });
        let proven = match caller.others().connect(near).await {
            // A refusal of the other side arrives with the first bytes.
            Ok((mut stream, proven)) => stream.read_u8().await.ok().map(|_| proven),
            Err(_) => None,
        };
        let accepted = accepted.await.unwrap();
        assert_eq!(accepted, proven);
        proven
    }

    #[tokio::test]
    async fn the_name_of_all_nodes_gets_the_certificate_of_the_cluster_beside_an_own_one() {
        let own = rcgen::generate_simple_self_signed(["belfry.example".to_owned()]).unwrap();
        let key = PrivatePkcs8KeyDer::from(own.signing_key.serialize_der()).into();
        let certified = CertifiedKey::from_der(vec![own.cert.der().clone()], key, &provider()).unwrap();
        let keys = ClusterKeys::generate();
        let node = NodeTls::new(&keys, &[], Some(OwnCertificate(Arc::new(certified))));
        let of_cluster = authority(&keys.all()[0]).1;
        for (name, trusted) in [(EVERY_NODE[0], of_cluster), ("belfry.example", own.cert.der().clone())] {
            let mut roots = rustls::RootCertStore::empty();
            roots.add(trusted).unwrap();
            let config =
                rustls::ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
            let config = config.unwrap().with_root_certificates(roots).with_no_client_auth();
            let (near, far) = duplex(64 * 1024);
            let connected =
                tokio_rustls::TlsConnector::from(Arc::new(config)).connect(name.try_into().unwrap(), near);
            let (connected, _) = tokio::join!(connected, node.accept(far));
            assert!(connected.is_ok(), "{name}: {connected:?}");
        }
    }

    #[tokio::test]
    async fn trust_3_two_sides_meet_if_they_have_a_key_in_common() {
        let old = ClusterKeys::generate();
        let both = old.clone().rotated().unwrap();
        let new = both.clone().finished();
        let three = both.clone().rotated().unwrap();
        let stages = [&old, &both, &new, &three];
        for caller in stages {
            for called in stages {
                let in_common = caller.fingerprints().iter().any(|key| called.fingerprints().contains(key));
                let met = met(caller, called).await;
                assert_eq!(met.is_some(), in_common, "{caller:?} calls {called:?}");
                assert!(met.is_none_or(|key| caller.fingerprints().contains(&key)));
            }
        }
    }

    async fn called(trusted: &TrustedNodes, node: &NodeTls) -> Result<Fingerprint, HandshakeError> {
        let (near, far) = duplex(64 * 1024);
        let (connected, accepted) = tokio::join!(trusted.connect(near), node.accept(far));
        let (_, key) = connected?;
        assert!(!accepted.unwrap().is_node);
        Ok(key)
    }

    #[tokio::test]
    async fn trust_2_a_caller_meets_the_nodes_of_its_cluster_alone() {
        let keys = ClusterKeys::generate().rotated().unwrap();
        let node = NodeTls::new(&keys, &[], None);
        for key in keys.fingerprints() {
            assert_eq!(called(&TrustedNodes::of(&[key]), &node).await.unwrap(), key);
        }
        let other = TrustedNodes::of(&ClusterKeys::generate().fingerprints());
        assert!(matches!(called(&other, &node).await, Err(HandshakeError::OtherCluster)));
    }

    #[tokio::test]
    async fn callers_without_a_certificate_are_no_nodes() {
        let keys = ClusterKeys::generate();
        let node = NodeTls::new(&keys, &[], None);
        let (near, far) = duplex(64 * 1024);
        let trusted = TrustedNodes::of(&keys.fingerprints());
        let (_, accepted) = tokio::join!(trusted.connect(near), node.accept_node(far));
        assert!(accepted.is_err());
    }

    #[tokio::test]
    async fn a_side_that_speaks_no_tls_is_named() {
        let (near, mut far) = duplex(1024);
        // The beginning of HTTP/2.
        far.write_all(&[0, 0, 0, 4, 0, 0, 0, 0, 0]).await.unwrap();
        let trusted = TrustedNodes::of(&[Fingerprint::from_bytes([1; 16])]);
        assert!(matches!(trusted.connect(near).await, Err(HandshakeError::Plain)));
    }
}
