//! Identity providers whose statements this cluster takes: JSON Web Tokens (RFC 7519).
//!
//! Kubernetes, CI systems and companies sign such tokens for their users. They are short-lived, so nobody keeps a secret.
//!
//! - JWT-1: the key decides the algorithm, RS256 or ES256. A token that says another one is refused.
//! - JWT-2: a token names the issuer and the audience of the configuration, and the time of its end. It lasts no longer
//!   than the issuer's `lifetime_max`.
//! - JWT-3: the holder has the rights of all accounts whose login fits the claims.
//! - JWT-4: a provider that cannot be reached, or a file that cannot be read, leaves its former keys in force.
//! - JWT-5: a key that has left the provider's list ends everything that it signed.

mod claims;
mod keys;
mod provider;
mod sign_on;
#[cfg(test)]
pub(crate) mod tests;

use std::path::Path;
use std::time::Duration;

use arcstr::ArcStr;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use belfry_core::UnixMillis;
use belfry_timing::format_duration;
use ring::digest::{SHA256, digest};
use serde::Deserialize;
use serde_json::Value;
use tokio_util::sync::CancellationToken;

pub(crate) use self::claims::Claims;
use self::keys::KeyDigest;
pub(crate) use self::provider::Issuer;
pub(crate) use self::sign_on::Flow;
use crate::config::Issuer as Configured;

/// Limit on the length of a token. All headers of a call have 16 KiB together. Entra ID names up to 200 groups in a
/// token, which then has about 12 KiB.
const TOKEN_BYTES_MAX: usize = 14 * 1024;
/// Clocks of providers may differ from ours by this much.
const CLOCKS_DIFFER: Duration = Duration::from_secs(60);

/// The providers of the configuration.
#[derive(Debug, Default)]
pub struct Issuers(Vec<Issuer>);

/// A statement whose signature was checked. It may have expired.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Statement {
    /// The name of the provider in the configuration.
    pub(crate) issuer: ArcStr,
    /// The key that signed it.
    pub(crate) key: KeyDigest,
    pub(crate) claims: Claims,
    pub(crate) expires_at: UnixMillis,
    /// Stands for the token where others have the hash of their secret.
    pub(crate) hash: [u8; 32],
}

/// The reason why a statement is refused.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum JwtError {
    /// It is no JSON Web Token.
    #[error("it is not a JSON Web Token")]
    Malformed,
    /// It is too large.
    #[error(
        "it has {bytes} bytes, and at most {TOKEN_BYTES_MAX} are accepted: have the provider include fewer groups"
    )]
    TooLarge {
        /// Its size.
        bytes: usize,
    },
    /// No provider of the configuration has signed it.
    #[error("its issuer {issuer:?} with this audience is not one of security.issuers")]
    Issuer {
        /// The issuer that it names.
        issuer: String,
    },
    /// The provider has no such key (JWT-5).
    #[error("the key that signed it is not among the keys of {issuer}: get a new token, or log in again")]
    Key {
        /// The provider.
        issuer: ArcStr,
    },
    /// The keys of the provider were not read yet.
    #[error(
        "the node has not been able to read the keys of the issuer {issuer}: try again, or ask an administrator to look for the cause in the node's log"
    )]
    NotReady {
        /// The provider.
        issuer: ArcStr,
    },
    /// The signature is wrong, or by another algorithm (JWT-1).
    #[error("it has no valid RS256 or ES256 signature from {issuer}")]
    Signature {
        /// The provider.
        issuer: ArcStr,
    },
    /// Its time has not come, or it names no end (JWT-2).
    #[error("it is not valid at this time: get a new one from {issuer}")]
    Time {
        /// The provider.
        issuer: ArcStr,
    },
    /// It lasts too long (JWT-2).
    #[error("it lasts longer than {}: get a shorter one from {issuer}, or raise the issuer's lifetime_max", format_duration(*max))]
    Lifetime {
        /// The provider.
        issuer: ArcStr,
        /// The limit.
        max: Duration,
    },
    /// It is not the answer to the single sign-on that it is to end.
    #[error("it does not belong to this sign-on: log in again")]
    OtherSignOn,
    /// No account has a login that fits (JWT-3).
    #[error(
        "no account has a login that matches {subject:?}: an administrator can add one with `belfry account set NAME --login {issuer} --claim NAME=VALUE`; {cause}"
    )]
    NoAccount {
        /// The provider.
        issuer: ArcStr,
        /// The holder of the token.
        subject: ArcStr,
        /// The claims that came, or the change that has ended a login.
        cause: ArcStr,
    },
    /// More accounts fit than one caller may have.
    #[error(
        "more than {max} accounts have a login that matches it: an administrator must merge some of them"
    )]
    TooManyAccounts {
        /// The limit.
        max: usize,
    },
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    #[serde(default)]
    kid: String,
    /// Extensions that must be understood. There are none.
    crit: Option<Value>,
}

impl Issuers {
    /// The providers, with the keys that the data folder has kept of them.
    pub(crate) fn new(configured: &[Configured], data: &Path) -> Self {
        Self(configured.iter().map(|configured| Issuer::new(configured.clone(), data)).collect())
    }

    /// Keeps the keys of all providers up to date until `stop`.
    pub(crate) async fn follow(&self, stop: CancellationToken) {
        stop.run_until_cancelled(futures_util::future::join_all(self.0.iter().map(Issuer::follow))).await;
    }

    /// The provider of this name.
    pub(crate) fn named(&self, name: &str) -> Option<&Issuer> {
        self.0.iter().find(|issuer| issuer.configured.name == name)
    }

    /// The provider of single sign-on.
    pub(crate) fn of_sign_on(&self) -> Option<&Issuer> {
        self.0.iter().find(|issuer| issuer.configured.sso)
    }

    /// Checks that a provider still has a key (JWT-5).
    pub(crate) fn check_key(&self, issuer: &ArcStr, key: KeyDigest) -> Result<(), JwtError> {
        let found = self.named(issuer).ok_or_else(|| JwtError::Issuer { issuer: issuer.to_string() })?;
        let is_there = found.keys()?.iter().any(|known| known.digest == key);
        if is_there { Ok(()) } else { Err(JwtError::Key { issuer: issuer.clone() }) }
    }

    /// Checks a token, but not whether it has expired.
    pub(crate) fn check(&self, token: &str, now: UnixMillis) -> Result<Statement, JwtError> {
        if token.len() > TOKEN_BYTES_MAX {
            return Err(JwtError::TooLarge { bytes: token.len() });
        }
        let (signed, signature) = token.rsplit_once('.').ok_or(JwtError::Malformed)?;
        let (header, claims) = signed.split_once('.').ok_or(JwtError::Malformed)?;
        let decode = |part: &str| URL_SAFE_NO_PAD.decode(part).map_err(|_| JwtError::Malformed);
        let header: Header = serde_json::from_slice(&decode(header)?).map_err(|_| JwtError::Malformed)?;
        let claims: Claims = serde_json::from_slice(&decode(claims)?).map_err(|_| JwtError::Malformed)?;
        let named = claims.text("iss").unwrap_or_default();
        let is_meant = |issuer: &&Issuer| {
            issuer.configured.url == named && claims.has("aud", &issuer.configured.audience)
        };
        let found = self.0.iter().find(is_meant);
        let found = found.ok_or_else(|| JwtError::Issuer { issuer: named.chars().take(200).collect() })?;
        let (issuer, keys) = (ArcStr::from(&found.configured.name), found.keys()?);
        // A token without an id may be of any key.
        let mut meant = keys.iter().filter(|key| header.kid.is_empty() || key.id == header.kid).peekable();
        if meant.peek().is_none() {
            return Err(JwtError::Key { issuer });
        }
        let signature = decode(signature)?;
        let key = meant.find(|key| key.has_signed(&header.alg, signed.as_bytes(), &signature));
        let (Some(key), None) = (key, &header.crit) else {
            return Err(JwtError::Signature { issuer });
        };
        let has_begun = claims.time("nbf").unwrap_or_default() <= now.plus(CLOCKS_DIFFER);
        let expires_at = match claims.time("exp") {
            Some(at) if has_begun => at,
            _ => return Err(JwtError::Time { issuer }),
        };
        let issued_at = claims.time("iat").map_or(now, |at| at.min(now));
        let max = found.configured.lifetime_max.0;
        if expires_at > issued_at.plus(max).plus(CLOCKS_DIFFER) {
            return Err(JwtError::Lifetime { issuer, max });
        }
        Ok(Statement { issuer, key: key.digest, claims, expires_at, hash: sha_256(token.as_bytes()) })
    }
}

/// The first bytes of a SHA-256.
fn sha_256<const N: usize>(bytes: &[u8]) -> [u8; N] {
    let hash = digest(&SHA256, bytes);
    std::array::from_fn(|index| hash.as_ref()[index])
}
