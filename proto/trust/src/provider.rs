//! The cryptography of callers: the algorithms of `ring` behind the traits of rustls.
//!
//! rustls has such a provider behind its feature `ring`. That feature would reach every user of rustls in a service: beside
//! the default feature `aws-lc-rs`, it makes `ClientConfig::builder()` panic. This provider needs no feature, and is never
//! installed for the process.
//!
//! It only connects the two crates. rustls derives keys and nonces, and `ring` computes. It has the cipher suites and the
//! groups of rustls's own provider for TLS 1.3, in the same order. It cannot sign: callers show no certificate.

use std::sync::Arc;

use ring::rand::{SecureRandom as _, SystemRandom};
use ring::{aead, agreement, digest, hmac, signature};
use rustls::crypto::cipher::{
    AeadKey, InboundOpaqueMessage, InboundPlainMessage, Iv, MessageDecrypter, MessageEncrypter, Nonce,
    OutboundOpaqueMessage, OutboundPlainMessage, PrefixedPayload, Tls13AeadAlgorithm,
    UnsupportedOperationError, make_tls13_aad,
};
use rustls::crypto::hash::HashAlgorithm;
use rustls::crypto::tls13::HkdfUsingHmac;
use rustls::crypto::{
    self, ActiveKeyExchange, CipherSuiteCommon, CryptoProvider, GetRandomFailed, SharedSecret,
    SupportedKxGroup, WebPkiSupportedAlgorithms,
};
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, SignatureVerificationAlgorithm, alg_id,
};
use rustls::sign::SigningKey;
use rustls::{
    CipherSuite, ConnectionTrafficSecrets, ContentType, Error, NamedGroup, PeerMisbehaved, ProtocolVersion,
    SignatureScheme, SupportedCipherSuite, Tls13CipherSuite,
};

/// Records after which a key of AES-GCM is replaced: the limit of rustls, below that of RFC 8446, section 5.5.
const AES_RECORDS_MAX: u64 = 1 << 24;

pub(crate) fn of_callers() -> CryptoProvider {
    CryptoProvider {
        cipher_suites: SUITES.iter().map(SupportedCipherSuite::Tls13).collect(),
        kx_groups: GROUPS.iter().map(|group| group as _).collect(),
        signature_verification_algorithms: SIGNATURES,
        secure_random: &System,
        key_provider: &System,
    }
}

static SUITES: [Tls13CipherSuite; 3] = [
    Tls13CipherSuite {
        common: CipherSuiteCommon {
            suite: CipherSuite::TLS13_AES_256_GCM_SHA384,
            hash_provider: &SHA384,
            confidentiality_limit: AES_RECORDS_MAX,
        },
        hkdf_provider: &HkdfUsingHmac(&SHA384),
        aead_alg: &Cipher(&aead::AES_256_GCM),
        quic: None,
    },
    Tls13CipherSuite {
        common: CipherSuiteCommon {
            suite: CipherSuite::TLS13_AES_128_GCM_SHA256,
            hash_provider: &SHA256,
            confidentiality_limit: AES_RECORDS_MAX,
        },
        hkdf_provider: &HkdfUsingHmac(&SHA256),
        aead_alg: &Cipher(&aead::AES_128_GCM),
        quic: None,
    },
    Tls13CipherSuite {
        common: CipherSuiteCommon {
            suite: CipherSuite::TLS13_CHACHA20_POLY1305_SHA256,
            hash_provider: &SHA256,
            confidentiality_limit: u64::MAX,
        },
        hkdf_provider: &HkdfUsingHmac(&SHA256),
        aead_alg: &Cipher(&aead::CHACHA20_POLY1305),
        quic: None,
    },
];

static SHA256: Hash = Hash(HashAlgorithm::SHA256, &hmac::HMAC_SHA256);
static SHA384: Hash = Hash(HashAlgorithm::SHA384, &hmac::HMAC_SHA384);

static GROUPS: [Group; 3] = [
    Group(NamedGroup::X25519, &agreement::X25519),
    Group(NamedGroup::secp256r1, &agreement::ECDH_P256),
    Group(NamedGroup::secp384r1, &agreement::ECDH_P384),
];

/// Cluster keys are of P-256, and so are the keys of nodes. A proxy whose certificate a cluster key has signed may have
/// any other kind.
static SIGNATURES: WebPkiSupportedAlgorithms = WebPkiSupportedAlgorithms {
    all: &[&P256, &Signature(alg_id::ECDSA_P256, alg_id::ECDSA_SHA384, &signature::ECDSA_P256_SHA384_ASN1)],
    mapping: &[
        (SignatureScheme::ECDSA_NISTP256_SHA256, &[&P256]),
        (
            SignatureScheme::ECDSA_NISTP384_SHA384,
            &[&Signature(alg_id::ECDSA_P384, alg_id::ECDSA_SHA384, &signature::ECDSA_P384_SHA384_ASN1)],
        ),
        (SignatureScheme::ED25519, &[&Signature(alg_id::ED25519, alg_id::ED25519, &signature::ED25519)]),
        // RFC 8446, section 9.1, asks every holder of an RSA key to support this scheme.
        (
            SignatureScheme::RSA_PSS_SHA256,
            &[&Signature(
                alg_id::RSA_ENCRYPTION,
                alg_id::RSA_PSS_SHA256,
                &signature::RSA_PSS_2048_8192_SHA256,
            )],
        ),
    ],
};

static P256: Signature =
    Signature(alg_id::ECDSA_P256, alg_id::ECDSA_SHA256, &signature::ECDSA_P256_SHA256_ASN1);

#[derive(Debug)]
struct System;

impl crypto::SecureRandom for System {
    fn fill(&self, bytes: &mut [u8]) -> Result<(), GetRandomFailed> {
        SystemRandom::new().fill(bytes).map_err(|_| GetRandomFailed)
    }
}

impl crypto::KeyProvider for System {
    fn load_private_key(&self, _: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        Err(Error::General("callers have no private keys".to_owned()))
    }
}

/// A hash function, and the HMAC that is made of it.
struct Hash(HashAlgorithm, &'static hmac::Algorithm);

impl crypto::hash::Hash for Hash {
    fn start(&self) -> Box<dyn crypto::hash::Context> {
        Box::new(Hashing(digest::Context::new(self.1.digest_algorithm())))
    }

    fn hash(&self, bytes: &[u8]) -> crypto::hash::Output {
        crypto::hash::Output::new(digest::digest(self.1.digest_algorithm(), bytes).as_ref())
    }

    fn output_len(&self) -> usize {
        self.1.digest_algorithm().output_len()
    }

    fn algorithm(&self) -> HashAlgorithm {
        self.0
    }
}

impl crypto::hmac::Hmac for Hash {
    fn with_key(&self, key: &[u8]) -> Box<dyn crypto::hmac::Key> {
        Box::new(HmacKey(hmac::Key::new(*self.1, key)))
    }

    fn hash_output_len(&self) -> usize {
        self.1.digest_algorithm().output_len()
    }
}

struct Hashing(digest::Context);

impl crypto::hash::Context for Hashing {
    fn fork_finish(&self) -> crypto::hash::Output {
        self.fork().finish()
    }

    fn fork(&self) -> Box<dyn crypto::hash::Context> {
        Box::new(Self(self.0.clone()))
    }

    fn finish(self: Box<Self>) -> crypto::hash::Output {
        crypto::hash::Output::new(self.0.finish().as_ref())
    }

    fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }
}

struct HmacKey(hmac::Key);

impl crypto::hmac::Key for HmacKey {
    fn sign_concat(&self, first: &[u8], middle: &[&[u8]], last: &[u8]) -> crypto::hmac::Tag {
        let mut context = hmac::Context::with_key(&self.0);
        [first].iter().chain(middle).chain(&[last]).for_each(|part| context.update(part));
        crypto::hmac::Tag::new(context.sign().as_ref())
    }

    fn tag_len(&self) -> usize {
        self.0.algorithm().digest_algorithm().output_len()
    }
}

struct Cipher(&'static aead::Algorithm);

impl Cipher {
    fn records(&self, key: &AeadKey, iv: Iv) -> Box<Records> {
        let key =
            aead::UnboundKey::new(self.0, key.as_ref()).expect("rustls derives keys of `key_len` bytes");
        Box::new(Records { key: aead::LessSafeKey::new(key), iv })
    }
}

impl Tls13AeadAlgorithm for Cipher {
    fn encrypter(&self, key: AeadKey, iv: Iv) -> Box<dyn MessageEncrypter> {
        self.records(&key, iv)
    }

    fn decrypter(&self, key: AeadKey, iv: Iv) -> Box<dyn MessageDecrypter> {
        self.records(&key, iv)
    }

    fn key_len(&self) -> usize {
        self.0.key_len()
    }

    fn extract_keys(&self, _: AeadKey, _: Iv) -> Result<ConnectionTrafficSecrets, UnsupportedOperationError> {
        Err(UnsupportedOperationError)
    }
}

/// The protection of the records of one direction: RFC 8446, section 5.2.
struct Records {
    key: aead::LessSafeKey,
    iv: Iv,
}

impl Records {
    fn nonce(&self, sequence: u64) -> aead::Nonce {
        aead::Nonce::assume_unique_for_key(Nonce::new(&self.iv, sequence).0)
    }
}

impl MessageEncrypter for Records {
    fn encrypt(
        &mut self,
        plain: OutboundPlainMessage<'_>,
        sequence: u64,
    ) -> Result<OutboundOpaqueMessage, Error> {
        let length = self.encrypted_payload_len(plain.payload.len());
        let mut payload = PrefixedPayload::with_capacity(length);
        payload.extend_from_chunks(&plain.payload);
        payload.extend_from_slice(&plain.typ.to_array());
        let header = aead::Aad::from(make_tls13_aad(length));
        let sealed = self.key.seal_in_place_append_tag(self.nonce(sequence), header, &mut payload);
        sealed.map_err(|_| Error::EncryptError)?;
        // Every record of TLS 1.3 has this type and this version on its outside.
        Ok(OutboundOpaqueMessage::new(ContentType::ApplicationData, ProtocolVersion::TLSv1_2, payload))
    }

    fn encrypted_payload_len(&self, plain: usize) -> usize {
        // One byte holds the real type.
        plain + 1 + self.key.algorithm().tag_len()
    }
}

impl MessageDecrypter for Records {
    fn decrypt<'a>(
        &mut self,
        mut record: InboundOpaqueMessage<'a>,
        sequence: u64,
    ) -> Result<InboundPlainMessage<'a>, Error> {
        let header = aead::Aad::from(make_tls13_aad(record.payload.len()));
        let opened = self.key.open_in_place(self.nonce(sequence), header, &mut record.payload);
        let length = opened.map_err(|_| Error::DecryptError)?.len();
        record.payload.truncate(length);
        record.into_tls13_unpadded_message()
    }
}

#[derive(Debug)]
struct Group(NamedGroup, &'static agreement::Algorithm);

impl SupportedKxGroup for Group {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let private = agreement::EphemeralPrivateKey::generate(self.1, &SystemRandom::new());
        let private = private.map_err(|_| GetRandomFailed)?;
        let public = private.compute_public_key().map_err(|_| GetRandomFailed)?;
        Ok(Box::new(Exchange { group: self.0, private, public }))
    }

    fn name(&self) -> NamedGroup {
        self.0
    }
}

struct Exchange {
    group: NamedGroup,
    private: agreement::EphemeralPrivateKey,
    public: agreement::PublicKey,
}

impl ActiveKeyExchange for Exchange {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        // `ring` checks the share: its length, its encoding, and that it is a usable point.
        let peer = agreement::UnparsedPublicKey::new(self.private.algorithm(), peer);
        let secret = agreement::agree_ephemeral(self.private, &peer, |secret| SharedSecret::from(secret));
        secret.map_err(|_| PeerMisbehaved::InvalidKeyShare.into())
    }

    fn pub_key(&self) -> &[u8] {
        self.public.as_ref()
    }

    fn group(&self) -> NamedGroup {
        self.group
    }
}

/// The kind of a public key, the kind of a signature, and the algorithm that checks this pair.
#[derive(Debug)]
struct Signature(AlgorithmIdentifier, AlgorithmIdentifier, &'static dyn signature::VerificationAlgorithm);

impl SignatureVerificationAlgorithm for Signature {
    fn verify_signature(&self, key: &[u8], message: &[u8], signed: &[u8]) -> Result<(), InvalidSignature> {
        signature::UnparsedPublicKey::new(self.2, key).verify(message, signed).map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.0
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.1
    }
}

/// The other side of each test is the provider of rustls itself.
#[cfg(test)]
#[cfg(feature = "node")]
#[allow(deprecated, reason = "ring is the only cryptography here: see Cargo.toml")]
mod tests {
    use rcgen::{CertificateParams, KeyPair};
    use rustls::ServerConfig;
    use rustls::crypto::ring::{ALL_KX_GROUPS, default_provider};
    use rustls::sign::{CertifiedKey, SingleCertAndKey};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};
    use tokio_rustls::TlsAcceptor;

    use super::*;
    use crate::node::authority;
    use crate::{ClusterKeys, HandshakeError, TrustedNodes};

    /// Calls a server that has a certificate for `certified` and signs with `held`. It echoes many records.
    async fn call(server: CryptoProvider, certified: &KeyPair, held: &KeyPair) -> Result<(), HandshakeError> {
        let keys = ClusterKeys::generate();
        let (issuer, above) = authority(&keys.all()[0]);
        let certificate = CertificateParams::default().signed_by(certified, &issuer).unwrap();
        let held = server.key_provider.load_private_key(held.serialize_der().try_into().unwrap()).unwrap();
        let chain = CertifiedKey::new(vec![certificate.der().clone(), above], held);
        let config = ServerConfig::builder_with_provider(Arc::new(server))
            .with_protocol_versions(&[&rustls::version::TLS13])
            .unwrap()
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(chain)));
        let (near, far) = duplex(1 << 20);
        tokio::spawn(async move {
            let (mut from, mut to) = tokio::io::split(TlsAcceptor::from(Arc::new(config)).accept(far).await?);
            tokio::io::copy(&mut from, &mut to).await
        });
        let (mut stream, _) = TrustedNodes::of(&keys.fingerprints()).connect(near).await?;
        let sent: Vec<u8> = (0..100_000_u32).map(|number| (number % 251) as u8).collect();
        for _ in 0..2 {
            let mut echo = vec![0; sent.len()];
            stream.write_all(&sent).await.unwrap();
            stream.flush().await.unwrap();
            stream.read_exact(&mut echo).await.unwrap();
            assert!(echo == sent);
            stream.get_mut().1.refresh_traffic_keys().unwrap();
        }
        Ok(())
    }

    #[tokio::test]
    async fn every_suite_and_group_of_rustls_is_spoken() {
        let key = KeyPair::generate().unwrap();
        let suites = default_provider().cipher_suites;
        let theirs: Vec<_> = suites.iter().filter_map(SupportedCipherSuite::tls13).collect();
        let facts = |suite: &Tls13CipherSuite| (suite.common.suite, suite.common.confidentiality_limit);
        assert_eq!(theirs.iter().copied().map(facts).collect::<Vec<_>>(), SUITES.each_ref().map(facts));
        for suite in theirs {
            for group in ALL_KX_GROUPS {
                let (cipher_suites, kx_groups) = (vec![SupportedCipherSuite::Tls13(suite)], vec![*group]);
                let server = CryptoProvider { cipher_suites, kx_groups, ..default_provider() };
                call(server, &key, &key).await.unwrap();
            }
        }
    }

    #[tokio::test]
    async fn trust_2_a_server_must_hold_the_key_of_its_certificate() {
        for kind in [&rcgen::PKCS_ECDSA_P256_SHA256, &rcgen::PKCS_ECDSA_P384_SHA384, &rcgen::PKCS_ED25519] {
            let [own, other] = [(); 2].map(|()| KeyPair::generate_for(kind).unwrap());
            call(default_provider(), &own, &own).await.unwrap();
            let refused = call(default_provider(), &own, &other).await;
            assert!(matches!(refused, Err(HandshakeError::OtherCluster)), "{kind:?}: {refused:?}");
        }
    }

    #[test]
    fn a_record_that_is_changed_cut_or_out_of_order_is_refused() {
        let records = || Cipher(&aead::AES_256_GCM).records(&AeadKey::from([7; 32]), Iv::from([9; 12]));
        let (typ, version) = (ContentType::ApplicationData, ProtocolVersion::TLSv1_2);
        let plain = OutboundPlainMessage { typ, version, payload: b"a token"[..].into() };
        let sealed = records().encrypt(plain, 5).unwrap().payload.as_ref().to_vec();
        let open = |mut bytes: Vec<u8>, sequence| {
            let opened = records().decrypt(InboundOpaqueMessage::new(typ, version, &mut bytes), sequence);
            opened.map(|plain| plain.payload.to_vec())
        };
        assert_eq!(open(sealed.clone(), 5).unwrap(), b"a token");
        assert_eq!(open(sealed.clone(), 6), Err(Error::DecryptError));
        for place in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[place] ^= 1;
            assert_eq!(open(changed, 5), Err(Error::DecryptError));
            assert_eq!(open(sealed[..place].to_vec(), 5), Err(Error::DecryptError));
        }
    }

    #[test]
    fn a_key_share_that_is_no_usable_point_is_refused() {
        for group in &GROUPS {
            let valid = group.start().unwrap().pub_key().to_vec();
            for share in [&[][..], &valid[1..], &vec![0; valid.len()]] {
                assert!(group.start().unwrap().complete(share).is_err(), "{group:?}: {share:?}");
            }
        }
    }
}
