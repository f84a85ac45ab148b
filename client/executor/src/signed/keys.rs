//! Signing keys, and the signature of Standard Webhooks.
//!
//! The key `jobs` of namespace `billing` is the file `billing/jobs` in the executor's folder. Each of its lines gives one
//! signature, so receivers can move to a new key one at a time. Errors never quote a line: they go into the ledger.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use belfry_files::TextError;
use belfry_sdk::executor::OutputTail;
use ring::hmac;

use crate::secrets;

/// The shortest key that Standard Webhooks allows.
const KEY_BYTES_MIN: usize = 24;
/// A rotation needs two keys. Each further one makes the header longer.
const KEYS_MAX: usize = 8;

/// The keys of one file: at least one.
#[derive(PartialEq, Eq)]
pub(super) struct Keys(Vec<Vec<u8>>);

/// The reason why a run does not get its keys.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KeyError {
    #[error("{0:?} is not the name of a signing key")]
    Name(String),
    #[error("no signing key: {0}")]
    File(#[from] TextError),
    #[error("no signing key in {}: {fault}", path.display())]
    Content { path: PathBuf, fault: Fault },
}

/// The mistake in a key file. Lines count from 1.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Fault {
    #[error("line {0} must be whsec_ followed by base64, with the whole key on one line")]
    Form(usize),
    #[error(
        "the key in line {0} has fewer than {KEY_BYTES_MIN} bytes: make one with `openssl rand -base64 32`"
    )]
    Short(usize),
    #[error("the file has {0} keys, and must have 1 to {KEYS_MAX}")]
    Count(usize),
}

impl Keys {
    pub(super) fn read(folder: &Path, namespace: &str, name: &str) -> Result<Self, KeyError> {
        let path = secrets::file(folder, namespace, name).ok_or_else(|| KeyError::Name(name.to_owned()))?;
        let text = belfry_files::read_text(&path)?.lossy();
        Self::parse(&text).map_err(|fault| KeyError::Content { path, fault })
    }

    fn parse(text: &str) -> Result<Self, Fault> {
        let mut keys = Vec::new();
        for (number, line) in (1..).zip(text.lines()) {
            let line = line.split('#').next().unwrap_or_default().trim();
            if line.is_empty() {
                continue;
            }
            // The `echo` of Windows writes its quotes into the file.
            let encoded = line.trim_matches(['"', '\'']).strip_prefix("whsec_").ok_or(Fault::Form(number))?;
            let key =
                STANDARD_NO_PAD.decode(encoded.trim_end_matches('=')).map_err(|_| Fault::Form(number))?;
            if key.len() < KEY_BYTES_MIN {
                return Err(Fault::Short(number));
            }
            keys.push(key);
        }
        if keys.is_empty() || keys.len() > KEYS_MAX {
            return Err(Fault::Count(keys.len()));
        }
        Ok(Self(keys))
    }

    /// The value of the header `webhook-signature`.
    pub(super) fn sign(&self, id: &str, unix_seconds: i64, body: &str) -> String {
        let content = format!("{id}.{unix_seconds}.{body}");
        let sign = |key: &Vec<u8>| {
            let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), content.as_bytes());
            format!("v1,{}", STANDARD.encode(tag))
        };
        self.0.iter().map(sign).collect::<Vec<_>>().join(" ")
    }

    /// Masks the keys in the texts of a run. A receiver's error page may list its environment.
    pub(super) fn hide(&self, name: &str, output: &OutputTail) {
        let encoded: Vec<String> = self.0.iter().map(|key| STANDARD_NO_PAD.encode(key)).collect();
        output.hide(encoded.iter().map(|key| (name, key.as_str())));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";
    /// `printf 'id.1700000000.{}' | openssl dgst -sha256 -hmac 0123456789abcdef0123456789abcdef -binary | base64`
    const SIGNATURE: &str = "v1,4yohBEe5IxbrCCL3ikUeLNqLPNF4YK8wMyOr41lQC+Q=";

    fn signature(content: &[u8]) -> String {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("shop")).unwrap();
        std::fs::write(folder.path().join("shop/jobs"), content).unwrap();
        Keys::read(folder.path(), "shop", "jobs").unwrap().sign("id", 1_700_000_000, "{}")
    }

    #[test]
    fn a_key_signs_alike_however_it_was_saved() {
        for text in [
            KEY.to_owned(),
            KEY.replace('=', ""),
            format!("\u{feff}{KEY}\r\n\r\n"),
            format!("\"{KEY}\" \r\n"),
            format!("# billing\n\t{KEY}\u{a0} # since May\n"),
        ] {
            assert_eq!(signature(text.as_bytes()), SIGNATURE, "{text:?}");
        }
        let utf16: Vec<u8> = format!("\u{feff}{KEY}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(signature(&utf16), SIGNATURE);
        assert_eq!(signature(&[b"# f\xfcr den Shop\n", KEY.as_bytes()].concat()), SIGNATURE);
    }

    #[test]
    fn each_line_gives_a_signature() {
        assert_eq!(signature(format!("{KEY}\n{KEY}\n").as_bytes()), format!("{SIGNATURE} {SIGNATURE}"));
    }

    #[test]
    fn a_doubtful_file_signs_nothing() {
        for (text, fault) in [
            ("# none yet\n".to_owned(), Fault::Count(0)),
            (format!("{KEY}\n").repeat(9), Fault::Count(9)),
            ("whsec_\n".to_owned(), Fault::Short(1)),
            (format!("{KEY}{KEY}"), Fault::Form(1)),
            (format!("{}\n{}", &KEY[..42], &KEY[42..]), Fault::Form(2)),
        ] {
            assert_eq!(Keys::parse(&text).err(), Some(fault), "{text:?}");
        }
    }
}
