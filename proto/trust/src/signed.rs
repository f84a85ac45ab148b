//! Messages that a cluster gives to callers, and later takes back as its own words.
//!
//! ```text
//!   number of tags (1 byte) │ a tag for each key │ the message
//! ```
//! Each key of the file gives a tag, so any of them proves the message (TRUST-3). A cluster without a key gives no tags.

use ring::hkdf::{HKDF_SHA256, Salt};
use ring::hmac;

use crate::ClusterKeys;

const TAG_BYTES: usize = 32;

/// Signs messages and checks them. The default is that of a cluster without a key, which trusts every caller.
#[derive(Debug, Default)]
pub struct Signer(Vec<hmac::Key>);

impl Signer {
    /// The signer of these keys.
    pub fn new(keys: &ClusterKeys) -> Self {
        let derive = |der: &[u8]| {
            let secret = Salt::new(HKDF_SHA256, b"belfry").extract(der);
            secret.expand(&[b"signed messages"], hmac::HMAC_SHA256).expect("32 bytes can be derived").into()
        };
        Self(keys.all().iter().map(|key| derive(&key.der)).collect())
    }

    /// A message with its tags.
    pub fn sign(&self, message: &[u8]) -> Vec<u8> {
        let mut signed = Vec::with_capacity(1 + self.0.len() * TAG_BYTES + message.len());
        signed.push(u8::try_from(self.0.len()).expect("a file has at most KEYS_MAX keys"));
        self.0.iter().for_each(|key| signed.extend(hmac::sign(key, message).as_ref()));
        signed.extend(message);
        signed
    }

    /// The message, if one of these keys has signed it.
    pub fn check<'a>(&self, signed: &'a [u8]) -> Option<&'a [u8]> {
        let (count, rest) = signed.split_first()?;
        let (tags, message) = rest.split_at_checked(usize::from(*count) * TAG_BYTES)?;
        let has_signed = |key| tags.chunks(TAG_BYTES).any(|tag| hmac::verify(key, message, tag).is_ok());
        (self.0.is_empty() || self.0.iter().any(has_signed)).then_some(message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_key_of_the_file_proves_a_message() {
        let old = ClusterKeys::generate();
        let both = old.clone().rotated().unwrap();
        let signed = Signer::new(&both).sign(b"entry 7");
        for keys in [&old, &both, &both.clone().finished()] {
            assert_eq!(Signer::new(keys).check(&signed), Some(&b"entry 7"[..]));
        }
        let signer = Signer::new(&old);
        assert_eq!(Signer::new(&ClusterKeys::generate()).check(&signed), None);
        assert_eq!(signer.check(&[&signed[..], b"0"].concat()), None);
        assert_eq!(signer.check(&Signer::default().sign(b"entry 7")), None);
        (0..signed.len()).for_each(|end| assert_eq!(signer.check(&signed[..end]), None));
    }
}
