//! The file with the keys of a cluster.

use std::fmt;
use std::io::{self, Read as _};
use std::path::Path;

use pem::{EncodeConfig, LineEnding, Pem};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};

use crate::Fingerprint;

/// Limit on the keys of one file. A rotation needs two.
pub const KEYS_MAX: usize = 4;
/// Limit on the size of a file. Four keys with comments have less than 2 KiB.
const FILE_BYTES_MAX: u64 = 64 * 1024;
const PRIVATE_KEY: &str = "PRIVATE KEY";

/// The keys of a cluster, newest first. There is at least one. All of them are trusted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClusterKeys(Vec<ClusterKey>);

/// One key, in PKCS#8.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct ClusterKey {
    pub(crate) der: Vec<u8>,
    pub(crate) fingerprint: Fingerprint,
}

/// The reason why a file of keys cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// The file cannot be read.
    #[error("cannot be read: {0}")]
    Unreadable(#[from] io::Error),
    /// The file is larger than any file of keys.
    #[error("is larger than 64 KiB: it is not a key file")]
    TooLarge,
    /// The file has no key.
    #[error("has no key: `belfry key new FILE` makes a file with one")]
    Empty,
    /// A block of the file is not PEM.
    #[error("is cut off or damaged: copy it again")]
    Damaged,
    /// The file has something else than keys.
    #[error("has a block {0:?} where only keys are allowed: use a file that `belfry key new` made")]
    OtherBlock(String),
    /// A key is for another curve or algorithm.
    #[error("has a key that is damaged, or not for P-256: copy the file that `belfry key new` made again")]
    OtherKind,
    /// The file has too many keys.
    #[error("has more than {KEYS_MAX} keys: `belfry key rotate FILE --finish` keeps the newest one")]
    TooMany,
}

impl ClusterKey {
    fn generate() -> Self {
        let random = SystemRandom::new();
        let der = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random);
        let der = der.expect("the system gives random numbers").as_ref().to_vec();
        Self::read(der).expect("it was just made")
    }

    fn read(der: Vec<u8>) -> Result<Self, KeyError> {
        let fingerprint = Fingerprint::of_point(pair(&der).ok_or(KeyError::OtherKind)?.public_key().as_ref());
        Ok(Self { der, fingerprint })
    }

    /// The key as it signs.
    pub(crate) fn pair(&self) -> EcdsaKeyPair {
        pair(&self.der).expect("it was read before")
    }
}

fn pair(der: &[u8]) -> Option<EcdsaKeyPair> {
    EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, der, &SystemRandom::new()).ok()
}

/// The secret half is never shown.
impl fmt::Debug for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.fingerprint, f)
    }
}

impl ClusterKeys {
    /// One new key.
    pub fn generate() -> Self {
        Self(vec![ClusterKey::generate()])
    }

    /// Reads a file of keys.
    pub fn load(path: &Path) -> Result<Self, KeyError> {
        let mut text = Vec::new();
        std::fs::File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut text)?;
        if text.len() as u64 > FILE_BYTES_MAX {
            return Err(KeyError::TooLarge);
        }
        Self::read(&text)
    }

    /// Reads the content of a file: `PRIVATE KEY` blocks in PEM, and texts between them.
    pub fn read(text: &[u8]) -> Result<Self, KeyError> {
        let text = belfry_text::Text::decode(text).lossy().into_bytes();
        let blocks = pem::parse_many(&text).map_err(|_| KeyError::Damaged)?;
        let begun = text.windows(10).filter(|part| part == b"-----BEGIN").count();
        if blocks.len() != begun {
            return Err(KeyError::Damaged);
        }
        let mut keys = Vec::new();
        for block in blocks {
            if block.tag() != PRIVATE_KEY {
                return Err(KeyError::OtherBlock(block.tag().chars().take(40).collect()));
            }
            keys.push(ClusterKey::read(block.into_contents())?);
        }
        match keys.len() {
            0 => Err(KeyError::Empty),
            1..=KEYS_MAX => Ok(Self(keys)),
            _more => Err(KeyError::TooMany),
        }
    }

    /// The content of the file.
    pub fn to_pem(&self) -> String {
        let blocks: Vec<_> = self.0.iter().map(|key| Pem::new(PRIVATE_KEY, key.der.clone())).collect();
        pem::encode_many_config(&blocks, EncodeConfig::new().set_line_ending(LineEnding::LF))
    }

    /// These keys with a new one in front.
    pub fn rotated(mut self) -> Result<Self, KeyError> {
        if self.0.len() == KEYS_MAX {
            return Err(KeyError::TooMany);
        }
        self.0.insert(0, ClusterKey::generate());
        Ok(self)
    }

    /// The newest key alone.
    #[must_use]
    pub fn finished(mut self) -> Self {
        self.0.truncate(1);
        self
    }

    /// The names of the keys, newest first.
    pub fn fingerprints(&self) -> Vec<Fingerprint> {
        self.0.iter().map(|key| key.fingerprint).collect()
    }

    #[cfg(feature = "node")]
    pub(crate) fn all(&self) -> &[ClusterKey] {
        &self.0
    }

    pub(crate) fn find(&self, fingerprint: Fingerprint) -> Option<&ClusterKey> {
        self.0.iter().find(|key| key.fingerprint == fingerprint)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_as_people_save_it() {
        let keys = ClusterKeys::generate().rotated().unwrap();
        let text = keys.to_pem();
        let windows = format!("\u{feff}# of prod\r\n{}", text.replace('\n', "\r\n"));
        for text in [text.clone(), format!("\n{text}\n\n"), windows, text.trim_end().to_owned()] {
            assert_eq!(ClusterKeys::read(text.as_bytes()).unwrap(), keys, "{text}");
        }
        let utf16: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [utf16, [b"# f\xfcr prod\n", text.as_bytes()].concat()] {
            assert_eq!(ClusterKeys::read(&bytes).unwrap(), keys);
        }
        assert_ne!(keys.fingerprints()[0], keys.fingerprints()[1]);
        assert_eq!(keys.clone().finished().fingerprints(), keys.fingerprints()[..1]);
    }

    #[test]
    fn other_files_are_refused_in_words() {
        let text = ClusterKeys::generate().to_pem();
        let refused = |text: &str| ClusterKeys::read(text.as_bytes()).unwrap_err().to_string();
        assert!(refused("").starts_with("has no key"));
        assert!(refused(&text[..text.len() / 2]).starts_with("is cut off"));
        assert!(refused(&format!("{text}{}", &text[..60])).starts_with("is cut off"));
        assert!(refused(&text.replace("PRIVATE KEY", "CERTIFICATE")).contains("a block \"CERTIFICATE\""));
        assert!(refused(&text.replacen("MIGH", "MIGI", 1)).contains("not for P-256"));
        assert!(refused(&text.repeat(5)).contains("more than 4 keys"));
        let full = ClusterKeys::read(text.repeat(4).as_bytes()).unwrap();
        assert!(matches!(full.rotated(), Err(KeyError::TooMany)));
    }

    #[test]
    fn a_key_is_never_shown() {
        let keys = ClusterKeys::generate();
        assert_eq!(format!("{keys:?}"), format!("ClusterKeys([{}])", keys.fingerprints()[0]));
    }
}
