//! Secrets in the replicated state, which only holders of a cluster key can read.
//!
//! ```text
//!   number of copies (1 byte) │ for each key: fingerprint │ nonce │ ciphertext with its tag
//! ```
//! Each key of the file seals a copy, so any of them opens the secret (TRUST-3). A cluster without a key stores no
//! copies, and the secret itself behind the 0.
//!
//! After a restore with another key, append the old key to the key file until the leader logs that it has sealed the secrets
//! again. The old key's tokens work meanwhile.

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};
use ring::rand::SystemRandom;

use crate::keys::ClusterKey;
use crate::{ClusterKeys, Fingerprint};

/// Seals a secret. `owner` names its place: the secret opens under that name only.
pub fn seal(keys: Option<&ClusterKeys>, owner: &str, secret: &[u8]) -> Vec<u8> {
    let Some(keys) = keys else { return [&[0], secret].concat() };
    let mut sealed = vec![u8::try_from(keys.all().len()).expect("a file has at most KEYS_MAX keys")];
    for key in keys.all() {
        let nonce = ring::rand::generate(&SystemRandom::new()).expect("the system gives random numbers");
        let (nonce, mut text): ([u8; NONCE_LEN], _) = (nonce.expose(), secret.to_vec());
        cipher(key)
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(owner), &mut text)
            .expect("a secret is far below the limit of the cipher");
        sealed.extend([&key.fingerprint.to_bytes()[..], &nonce, &text].concat());
    }
    sealed
}

/// Opens a secret. `None` if none of these keys has sealed it for this owner.
pub fn unseal(keys: Option<&ClusterKeys>, owner: &str, sealed: &[u8]) -> Option<Vec<u8>> {
    if let [0, secret @ ..] = sealed {
        return Some(secret.to_vec());
    }
    copies(sealed).find_map(|(fingerprint, copy)| {
        let (nonce, text) = copy.split_first_chunk()?;
        let (cipher, mut text) = (cipher(keys?.find(fingerprint)?), text.to_vec());
        let secret = cipher.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(owner), &mut text);
        Some(secret.ok()?.to_vec())
    })
}

/// Returns true if exactly these keys have sealed a secret.
pub fn is_sealed_by(keys: &ClusterKeys, sealed: &[u8]) -> bool {
    sealing_keys(sealed).eq(keys.fingerprints())
}

/// The keys that can open a secret. A cluster without a key leaves none.
pub fn sealing_keys(sealed: &[u8]) -> impl Iterator<Item = Fingerprint> {
    copies(sealed).map(|(fingerprint, _)| fingerprint)
}

fn copies(sealed: &[u8]) -> impl Iterator<Item = (Fingerprint, &[u8])> {
    let (count, copies) =
        sealed.split_first().map_or((0, sealed), |(count, rest)| (usize::from(*count), rest));
    copies.chunks((copies.len() / count.max(1)).max(1)).take(count).filter_map(|copy| {
        let (fingerprint, rest) = copy.split_first_chunk()?;
        Some((Fingerprint::from_bytes(*fingerprint), rest))
    })
}

fn cipher(key: &ClusterKey) -> LessSafeKey {
    let derived = Salt::new(HKDF_SHA256, b"belfry").extract(&key.der);
    let derived = derived.expand(&[b"sealed secrets"], &CHACHA20_POLY1305).expect("32 bytes can be derived");
    LessSafeKey::new(UnboundKey::from(derived))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_of_the_file_opens_a_secret_and_no_other() {
        let old = ClusterKeys::generate();
        let both = old.clone().rotated().unwrap();
        let sealed = seal(Some(&both), "a", b"hunter2");
        assert!(!sealed.windows(7).any(|part| part == b"hunter2"));
        for keys in [&old, &both, &both.clone().finished()] {
            assert_eq!(unseal(Some(keys), "a", &sealed).unwrap(), b"hunter2");
            assert_eq!(is_sealed_by(keys, &sealed), *keys == both);
        }
        assert_eq!(unseal(Some(&ClusterKeys::generate()), "a", &sealed), None);
        assert_eq!(unseal(None, "a", &sealed), None);
        assert_eq!(unseal(Some(&both), "b", &sealed), None);
        (0..sealed.len())
            .for_each(|end| assert_eq!(unseal(Some(&both.clone().finished()), "b", &sealed[..end]), None));
    }

    #[test]
    fn a_secret_from_before_the_key_opens() {
        let (keys, plain) = (ClusterKeys::generate(), seal(None, "a", b"hunter2"));
        assert_eq!(unseal(Some(&keys), "a", &plain).unwrap(), b"hunter2");
        assert!(!is_sealed_by(&keys, &plain));
    }
}
