//! Tests of identity providers, and a provider for the tests of other modules.

use std::sync::Arc;

use futures_util::FutureExt as _;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::DropGuard;

use super::keys::keys_in;
use super::provider::{Discovered, pause};
use super::*;

/// A certificate authority that no other program trusts, and its certificate for 127.0.0.1 with the key.
const AUTHORITY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../client/kube/tests/data/authority.crt");
const SERVER: &[u8] = include_bytes!("../../../../client/kube/tests/data/server.pem");

/// A provider that signs by ES256.
pub(crate) struct Provider(EcdsaKeyPair);

impl Provider {
    pub(crate) fn new() -> Self {
        let random = SystemRandom::new();
        let key = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random).unwrap();
        Self(EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, key.as_ref(), &random).unwrap())
    }

    pub(crate) fn keys(&self) -> String {
        let point = self.0.public_key().as_ref();
        let part = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        let key = json!({"kty": "EC", "crv": "P-256", "kid": "1", "x": part(&point[1..33]), "y": part(&point[33..])});
        json!({ "keys": [key, {"kty": "oct", "k": "c2VjcmV0"}] }).to_string()
    }

    pub(crate) fn signed(&self, header: &Value, claims: &Value) -> String {
        let part = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let text = format!("{}.{}", part(header), part(claims));
        let signature = self.0.sign(&SystemRandom::new(), text.as_bytes()).unwrap();
        format!("{text}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}

pub(crate) fn configured(keys: String) -> Configured {
    let issuer = json!({"name": "ci", "url": "https://ci.example", "audience": "belfry", "keys": keys});
    serde_json::from_value(issuer).unwrap()
}

/// Issuers whose keys are followed until this is dropped.
struct Followed {
    issuers: Arc<Issuers>,
    _stop: DropGuard,
}

impl Followed {
    fn start(configured: Configured, data: &Path) -> Self {
        let (issuers, stop) = (Arc::new(Issuers::new(&[configured], data)), CancellationToken::new());
        let (followed, until) = (issuers.clone(), stop.clone());
        tokio::spawn(async move { followed.follow(until).await });
        Self { issuers, _stop: stop.drop_guard() }
    }

    /// Follows a file with the keys of a provider.
    async fn file_of(provider: &Provider) -> (Self, TempDir) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("jwks.json");
        std::fs::write(&path, provider.keys()).unwrap();
        let followed = Self::start(configured(path.display().to_string()), folder.path());
        followed.until(|issuers| issuers.0[0].keys().is_ok()).await;
        (followed, folder)
    }

    /// Waits for a state without asking for a fetch.
    async fn until(&self, holds: impl Fn(&Issuers) -> bool) {
        while !holds(&self.issuers) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    fn check(&self, token: &str) -> Result<Statement, JwtError> {
        self.issuers.check(token, UnixMillis(0))
    }
}

fn claims() -> Value {
    json!({"iss": "https://ci.example", "aud": ["other", "belfry"], "exp": 100, "sub": "x"})
}

#[belfry_limit::test]
async fn a_good_statement_has_its_claims() {
    let (provider, header) = (Provider::new(), json!({"alg": "ES256", "kid": "1"}));
    let (issuers, _folder) = Followed::file_of(&provider).await;
    let token = provider.signed(&header, &claims());
    let statement = issuers.check(&token).unwrap();
    assert_eq!((statement.issuer.as_str(), statement.expires_at), ("ci", UnixMillis(100_000)));
    assert_eq!(statement.claims.subject(), "x");
    assert!(matches!(Issuers::default().check(&token, UnixMillis(0)), Err(JwtError::Issuer { .. })));
    // Kubernetes extends tokens to a year.
    let mut claims = claims();
    claims["exp"] = (366 * 24 * 3600).into();
    issuers.check(&provider.signed(&header, &claims)).unwrap();
}

#[belfry_limit::test]
async fn jwt_1_and_2_everything_else_is_refused() {
    let provider = Provider::new();
    let (issuers, _folder) = Followed::file_of(&provider).await;
    let check = |token: &str| issuers.check(token).unwrap_err();
    let header = |alg: &str| json!({"alg": alg, "kid": "1"});
    let good = provider.signed(&header("ES256"), &claims());
    for alg in ["none", "HS256", "RS256", "es256"] {
        let error = check(&provider.signed(&header(alg), &claims()));
        assert_eq!(error, JwtError::Signature { issuer: "ci".into() }, "{alg}");
    }
    let unsigned = format!("{}.", good.rsplit_once('.').unwrap().0);
    assert_eq!(check(&unsigned), JwtError::Signature { issuer: "ci".into() });
    let other = Provider::new().signed(&header("ES256"), &claims());
    assert_eq!(check(&other), JwtError::Signature { issuer: "ci".into() });
    let critical = json!({"alg": "ES256", "kid": "1", "crit": ["x"]});
    assert_eq!(check(&provider.signed(&critical, &claims())), JwtError::Signature { issuer: "ci".into() });
    let with = |field: &str, value: Value| {
        let mut claims = claims();
        claims[field] = value;
        check(&provider.signed(&header("ES256"), &claims))
    };
    assert!(matches!(with("iss", json!("https://other.example")), JwtError::Issuer { .. }));
    for audience in [json!("other"), json!([]), Value::Null, json!("belfry2")] {
        assert!(matches!(with("aud", audience), JwtError::Issuer { .. }));
    }
    for end in [Value::Null, json!("100")] {
        assert!(matches!(with("exp", end), JwtError::Time { .. }));
    }
    assert!(matches!(with("nbf", json!(1000)), JwtError::Time { .. }));
    for (claim, time) in [("exp", 1e300), ("exp", 401.0 * 86_400.0), ("iat", -401.0 * 86_400.0)] {
        assert!(matches!(with(claim, json!(time)), JwtError::Lifetime { .. }), "{claim} {time}");
    }
    let too_large = with("groups", json!("x".repeat(TOKEN_BYTES_MAX))).to_string();
    assert!(too_large.contains("bytes, and at most 14336"), "{too_large}");
    let unknown = provider.signed(&json!({"alg": "ES256", "kid": "2"}), &claims());
    assert!(matches!(check(&unknown), JwtError::Key { .. }));
    for text in ["..", "a.b.c", "e30.e30.e30"] {
        assert!(matches!(check(text), JwtError::Malformed | JwtError::Issuer { .. }), "{text}");
    }
}

#[test]
fn jwt_5_a_list_without_a_useful_key_withdraws_all() {
    assert!(keys_in(b"{}").unwrap_err().contains("not a list of keys"));
    for list in [r#"{"keys":[]}"#, r#"{"keys":[{"kty":"oct","k":"x"}]}"#] {
        assert_eq!(keys_in(list.as_bytes()), Ok(Vec::new()));
    }
}

#[test]
fn a_leading_zero_is_not_part_of_a_key() {
    let read = |n: &[u8]| {
        let list = json!({"keys": [{"kty": "RSA", "n": URL_SAFE_NO_PAD.encode(n), "e": "AQAB"}]});
        keys_in(list.to_string().as_bytes()).unwrap()
    };
    assert_eq!(read(&[0, 200, 0, 1]), read(&[200, 0, 1]));
    assert_ne!(read(&[200, 0, 1]), read(&[200, 1]));
}

#[test]
fn a_key_may_be_padded_or_in_ordinary_base64() {
    let read = |n: &str| {
        keys_in(json!({"keys": [{"kty": "RSA", "n": n, "e": "AQAB"}]}).to_string().as_bytes()).unwrap()
    };
    assert_eq!(read("-_8").len(), 1);
    assert_eq!([read("-_8="), read("+/8=")], [read("-_8"), read("-_8")]);
}

#[belfry_limit::test]
async fn a_call_does_not_wait_for_keys_that_could_never_be_read() {
    let folder = tempfile::tempdir().unwrap();
    let followed =
        Followed::start(configured(folder.path().join("absent").display().to_string()), folder.path());
    let issuer = &followed.issuers.0[0];
    assert!(issuer.fetch_keys_unless(|| false).now_or_never().is_none(), "the first fetch is awaited");
    issuer.fetch_keys_unless(|| false).await;
    assert!(issuer.fetch_keys_unless(|| false).now_or_never().is_some());
}

#[test]
fn a_failed_fetch_is_tried_again_soon() {
    let pauses = [0, 1, 2, 3, 7, 1000].map(|failures| pause(failures, Duration::from_secs(60)).as_secs());
    assert_eq!(pauses, [60, 1, 2, 4, 60, 60]);
}

#[test]
fn discovery_takes_protected_addresses_of_the_named_issuer() {
    let read = |sso, field: &str, value: &str| {
        let address = "https://ci.example/x";
        let mut document = json!({
            "issuer": "https://ci.example", "jwks_uri": address, "authorization_endpoint": address, "token_endpoint": address,
        });
        document[field] = value.into();
        let configured = Configured { sso, ..configured(String::new()) };
        Discovered::read(document.to_string().as_bytes(), &configured).map(drop)
    };
    assert_eq!(read(false, "token_endpoint", ""), Ok(()));
    assert_eq!(read(true, "userinfo_endpoint", ""), Ok(()));
    assert!(read(false, "issuer", "https://ci.example/").unwrap_err().contains("write that as its url"));
    for (field, value) in [
        ("jwks_uri", "http://ci.example/keys"),
        ("jwks_uri", "http://localhost/keys"),
        ("token_endpoint", ""),
        ("userinfo_endpoint", "http://ci.example/me"),
        ("authorization_endpoint", "javascript:alert(1)"),
    ] {
        assert!(read(true, field, value).unwrap_err().contains(field), "{value}");
    }
}

/// A provider by TLS that wants a token, as the API server of Kubernetes does. It answers 503 while it has no keys.
struct Served {
    url: String,
    keys: watch::Sender<Option<String>>,
    /// The number of requests that it has answered.
    requests: watch::Receiver<usize>,
}

impl Served {
    async fn start() -> Self {
        #[allow(deprecated, reason = "ring is the only cryptography here: see Cargo.toml")]
        let config =
            rustls::ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
        let (certificate, key) =
            (CertificateDer::from_pem_slice(SERVER), PrivateKeyDer::from_pem_slice(SERVER));
        let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let config = config.with_single_cert(vec![certificate.unwrap()], key.unwrap()).unwrap();
        let (tls, listener) = (
            tokio_rustls::TlsAcceptor::from(Arc::new(config)),
            TcpListener::bind("127.0.0.1:0").await.unwrap(),
        );
        let url = format!("https://{}", listener.local_addr().unwrap());
        let discovery = json!({"issuer": url, "jwks_uri": format!("{url}/keys")}).to_string();
        let ((keys, known), (counted, requests)) = (watch::channel(None::<String>), watch::channel(0));
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let Ok(stream) = tls.accept(stream).await else { continue };
                let (mut stream, mut head) = (BufReader::new(stream), String::new());
                while stream.read_line(&mut head).await.is_ok_and(|read| read > 2) {}
                let (status, body) = match known.borrow().clone() {
                    _ if !head.contains("authorization: Bearer of-the-pod\r\n") => (401, String::new()),
                    None => (503, String::new()),
                    Some(keys) if head.starts_with("GET /keys ") => (200, keys),
                    Some(_) => (200, discovery.clone()),
                };
                let answer = format!(
                    "HTTP/1.1 {status} X\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}",
                    body.len()
                );
                let _ = (stream.write_all(answer.as_bytes()).await, stream.shutdown().await);
                counted.send_modify(|count| *count += 1);
            }
        });
        Self { url, keys, requests }
    }
}

#[belfry_limit::test]
async fn jwt_4_keys_come_by_discovery_and_outlive_a_restart_while_the_provider_is_away() {
    let (mut served, provider, data) = (Served::start().await, Provider::new(), tempfile::tempdir().unwrap());
    let token_file = data.path().join("token");
    std::fs::write(&token_file, "of-the-pod\n").unwrap();
    let (ca_file, token_file) = (AUTHORITY.to_owned(), token_file.display().to_string());
    let configured = Configured { url: served.url.clone(), ca_file, token_file, ..configured(String::new()) };
    let claims = json!({"iss": served.url, "aud": "belfry", "exp": 100});
    let token = provider.signed(&json!({"alg": "ES256", "kid": "1"}), &claims);

    // The first fetch fails, and the second one comes unasked.
    let followed = Followed::start(configured.clone(), data.path());
    served.requests.wait_for(|count| *count > 0).await.unwrap();
    assert!(matches!(followed.check(&token), Err(JwtError::NotReady { .. })));
    served.keys.send_replace(Some(provider.keys()));
    let is_known = |issuers: &Issuers| issuers.check(&token, UnixMillis(0)).is_ok();
    followed
        .until(|issuers| {
            is_known(issuers) && is_known(&Issuers::new(std::slice::from_ref(&configured), data.path()))
        })
        .await;
    drop(followed);

    served.keys.send_replace(None);
    let before = *served.requests.borrow();
    let followed = Followed::start(configured.clone(), data.path());
    served.requests.wait_for(|count| *count > before).await.unwrap();
    followed.check(&token).unwrap();

    // Many callers share one fetch. A withdrawal outlives a restart, too.
    served.keys.send_replace(Some(r#"{"keys":[]}"#.to_owned()));
    futures_util::future::join_all((0..50).map(|_| followed.issuers.0[0].fetch_unless(|| false))).await;
    assert!(*served.requests.borrow() < before + 10);
    for issuers in [&followed.issuers, &Issuers::new(&[configured], data.path())] {
        assert!(matches!(issuers.check(&token, UnixMillis(0)), Err(JwtError::Key { .. })));
    }
}
