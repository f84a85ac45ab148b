//! Tokens: the secrets by which people, programs and executors show their account.

use std::fmt;
use std::str::FromStr;

use ring::digest::{SHA256, digest};
use ring::rand::{SecureRandom as _, SystemRandom};

use crate::Fingerprint;
use crate::fingerprint::{read, written};

const PREFIX: &str = "belfry_";

/// A token: `belfry_`, a secret of 128 bits, and the fingerprint of the cluster key.
#[derive(Clone, PartialEq, Eq)]
pub struct Token {
    secret: [u8; 16],
    cluster: Fingerprint,
}

/// The SHA-256 of a token's secret. The cluster stores it instead of the token. A slow hash would gain nothing,
/// because nobody guesses 128 random bits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TokenHash(pub [u8; 32]);

/// The error for a text that is no token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "is not a valid token: copy all 60 characters again, from belfry_ on, as `belfry account token` printed them"
)]
pub struct BadToken;

impl Token {
    /// Draws a new token for a cluster.
    pub fn draw(cluster: Fingerprint) -> Self {
        let mut secret = [0; 16];
        SystemRandom::new().fill(&mut secret).expect("the system gives random numbers");
        Self { secret, cluster }
    }

    /// The token with this secret for another cluster key.
    #[must_use]
    pub fn of_cluster(self, cluster: Fingerprint) -> Self {
        Self { cluster, ..self }
    }

    /// The key that nodes must prove before they see the token (TRUST-2).
    pub fn cluster(&self) -> Fingerprint {
        self.cluster
    }

    /// The hash by which the cluster knows the token.
    pub fn hash(&self) -> TokenHash {
        let hash = digest(&SHA256, &self.secret);
        TokenHash(std::array::from_fn(|index| hash.as_ref()[index]))
    }

    /// The whole text. `Debug` shows the id alone.
    pub fn reveal(&self) -> String {
        format!("{PREFIX}{}_{}", written(self.secret), self.cluster)
    }
}

impl TokenHash {
    /// The id of the token, which is no secret: 12 digits.
    pub fn id(&self) -> String {
        self.0[..6].iter().map(|byte| format!("{byte:02x}")).collect()
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Token({})", self.hash().id())
    }
}

impl fmt::Debug for TokenHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TokenHash({})", self.id())
    }
}

impl FromStr for Token {
    type Err = BadToken;

    /// Reads a token. White space around it, as files have it, does not count.
    fn from_str(text: &str) -> Result<Self, BadToken> {
        let parts = text.trim().strip_prefix(PREFIX).and_then(|rest| rest.split_once('_'));
        let (secret, cluster) = parts.ok_or(BadToken)?;
        Ok(Self { secret: read(secret).ok_or(BadToken)?, cluster: cluster.parse().map_err(|_| BadToken)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_read_as_it_was_printed() {
        let cluster = Fingerprint::from_bytes([7; 16]);
        let token = Token::draw(cluster);
        let text = token.reveal();
        assert_eq!(text.len(), 60);
        assert_eq!(format!(" {text}\r\n").parse(), Ok(token.clone()));
        assert_ne!(Token::draw(cluster).hash(), token.hash());
        assert_eq!(format!("{token:?}"), format!("Token({})", token.hash().id()));
        for other in ["", "belfry_", &text[1..], &text[..59], &text.to_uppercase(), &text.replace('_', "-")] {
            assert_eq!(other.parse::<Token>(), Err(BadToken), "{other}");
        }
    }
}
