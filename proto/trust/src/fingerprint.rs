//! The names of cluster keys.

use std::fmt;
use std::str::FromStr;

use ring::digest::{SHA256, digest};
use ulid::Ulid;

/// The beginning of a SubjectPublicKeyInfo (RFC 5280) with a key for P-256. Its point follows.
const P256_INFO: [u8; 26] = [
    0x30, 0x59, 0x30, 0x13, 0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01, 0x06, 0x08, 0x2a, 0x86,
    0x48, 0xce, 0x3d, 0x03, 0x01, 0x07, 0x03, 0x42, 0x00,
];

/// The name of a cluster key: 128 bits of the SHA-256 of its public half. Texts write it with 26 characters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fingerprint([u8; 16]);

/// The error for a text that is no fingerprint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("is not a cluster key fingerprint, which has 26 letters and digits")]
pub struct BadFingerprint;

impl Fingerprint {
    /// The fingerprint of an uncompressed point of P-256.
    pub(crate) fn of_point(point: &[u8]) -> Self {
        Self::of_info(&[&P256_INFO, point].concat())
    }

    /// The fingerprint of a SubjectPublicKeyInfo.
    fn of_info(info: &[u8]) -> Self {
        let hash = digest(&SHA256, info);
        Self(std::array::from_fn(|index| hash.as_ref()[index]))
    }

    /// The fingerprint of a SubjectPublicKeyInfo without its first tag and length, as trust anchors have it.
    /// `None` for keys that are not for P-256.
    pub(crate) fn of_anchor(info: &[u8]) -> Option<Self> {
        let is_p256 = info.len() == 0x59 && info.starts_with(&P256_INFO[2..]);
        is_p256.then(|| Self::of_info(&[&P256_INFO[..2], info].concat()))
    }

    /// Its bytes.
    pub fn to_bytes(self) -> [u8; 16] {
        self.0
    }

    /// The fingerprint with these bytes.
    pub fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }
}

/// Writes 128 bits with 26 letters and digits, in the alphabet of a ULID.
pub(crate) fn written(bytes: [u8; 16]) -> String {
    Ulid::from_bytes(bytes).to_string().to_lowercase()
}

/// Reads what [`written`] wrote.
pub(crate) fn read(text: &str) -> Option<[u8; 16]> {
    let bytes = Ulid::from_string(text).ok()?.to_bytes();
    // The alphabet reads `O` as 0, and capitals as small letters. There is one spelling of a secret.
    (written(bytes) == text).then_some(bytes)
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&written(self.0))
    }
}

impl fmt::Debug for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Fingerprint {
    type Err = BadFingerprint;

    fn from_str(text: &str) -> Result<Self, BadFingerprint> {
        read(text).map(Self).ok_or(BadFingerprint)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fingerprint_has_one_spelling() {
        let one = Fingerprint::of_point(&[4; 65]);
        assert_eq!(one.to_string().len(), 26);
        assert_eq!(one.to_string().parse(), Ok(one));
        for other in
            ["", "x", &one.to_string().to_uppercase(), &format!("{one}0"), "é0000000000000000000000000"]
        {
            assert_eq!(other.parse::<Fingerprint>(), Err(BadFingerprint), "{other}");
        }
    }

    #[test]
    fn keys_of_other_kinds_have_no_fingerprint() {
        let info = [&P256_INFO[..], &[4; 65]].concat();
        assert_eq!(Fingerprint::of_anchor(&info[2..]), Some(Fingerprint::of_point(&[4; 65])));
        assert_eq!(Fingerprint::of_anchor(&info[3..]), None);
        assert_eq!(Fingerprint::of_anchor(&[0; 0x59]), None);
    }
}
