//! The proofs by which a cluster knows its callers.
//!
//! - Upholds SDK-8: a token goes to the nodes of its cluster alone, and never to another host in plain.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::SystemTime;

use belfry_trust::{
    BadAuthority, BadToken, ClusterKeys, Fingerprint, KeyError, Token, TrustedNodes, trusted_keys,
};
use tonic::codegen::http::HeaderValue;

/// Limit on the size of a token file.
const FILE_BYTES_MAX: u64 = 64 * 1024;

/// A token, a file with one, or the key of the cluster. Clones share it.
#[derive(Clone)]
pub struct Credentials {
    source: Source,
    /// The cluster keys to trust, for tokens that name none.
    trusted: Arc<[Fingerprint]>,
}

/// A token of Belfry, or one of an identity provider, which does not say which cluster it is for.
#[derive(Clone, PartialEq, Eq)]
enum Text {
    Own(Token),
    Jwt(Arc<str>),
}

#[derive(Clone)]
enum Source {
    Token(Text),
    /// The file is read at each connection, so that its token can be replaced.
    File(Arc<Path>),
    Keys(Arc<ClusterKeys>),
}

impl FromStr for Text {
    type Err = BadToken;

    fn from_str(text: &str) -> Result<Self, BadToken> {
        let text = text.trim();
        let is_part = |part: &str| {
            !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
        };
        if text.split('.').count() == 3 && text.split('.').all(is_part) {
            return Ok(Self::Jwt(text.into()));
        }
        text.parse().map(Self::Own)
    }
}

/// The reason why credentials cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CredentialsError {
    /// The text is no token.
    #[error("the text {0}")]
    Token(#[from] BadToken),
    /// The file has no token.
    #[error("the token file {} {cause}", path.display())]
    TokenFile {
        /// The file.
        path: PathBuf,
        /// The mistake.
        cause: String,
    },
    /// The file has no cluster key.
    #[error("the key file {} {cause}", path.display())]
    KeyFile {
        /// The file.
        path: PathBuf,
        /// The mistake.
        #[source]
        cause: KeyError,
    },
    /// The text names no cluster keys to trust.
    #[error("{text:?} {cause}")]
    Authority {
        /// The text.
        text: String,
        /// The mistake.
        #[source]
        cause: BadAuthority,
    },
    /// Nothing says which cluster a JSON Web Token is for.
    #[error(
        "a JSON Web Token does not say which cluster it is for: give the fingerprint of the cluster key (--ca, BELFRY_CA)"
    )]
    NoAuthority,
}

impl From<Source> for Credentials {
    fn from(source: Source) -> Self {
        Self { source, trusted: Arc::default() }
    }
}

impl Credentials {
    /// A token, as `belfry account token` prints it, or a JSON Web Token of an identity provider.
    pub fn token(text: &str) -> Result<Self, CredentialsError> {
        Ok(Source::Token(text.parse()?).into())
    }

    /// Trusts these cluster keys with JSON Web Tokens: fingerprints separated by commas, or a file that `belfry key ca`
    /// made. Other credentials say themselves which cluster they are for.
    pub fn trusting(self, authority: &str) -> Result<Self, CredentialsError> {
        let refuse = |cause| CredentialsError::Authority { text: authority.to_owned(), cause };
        Ok(Self { trusted: trusted_keys(authority).map_err(refuse)?.into(), ..self })
    }

    /// A file with a token. It is read again when the client connects, and when a node refuses the former token.
    pub fn token_file(path: impl Into<PathBuf>) -> Result<Self, CredentialsError> {
        let path = path.into();
        read_token(&path)?;
        Ok(Source::File(path.into()).into())
    }

    /// The key file of the cluster. Its holder may do everything.
    pub fn key_file(path: impl Into<PathBuf>) -> Result<Self, CredentialsError> {
        let path = path.into();
        match ClusterKeys::load(&path) {
            Ok(keys) => Ok(Source::Keys(Arc::new(keys)).into()),
            Err(cause) => Err(CredentialsError::KeyFile { path, cause }),
        }
    }

    /// The credentials in the file that `BELFRY_KEY_FILE` or else `BELFRY_TOKEN_FILE` names, or else in `BELFRY_TOKEN`,
    /// as `belfry` itself takes them. `None` without these variables. `BELFRY_CA` has the keys to trust, as in [`Credentials::trusting`].
    pub fn from_env() -> Result<Option<Self>, CredentialsError> {
        let of = |name| std::env::var(name).ok().filter(|value: &String| !value.is_empty());
        let credentials = if let Some(file) = of("BELFRY_KEY_FILE") {
            Self::key_file(file)?
        } else if let Some(file) = of("BELFRY_TOKEN_FILE") {
            Self::token_file(file)?
        } else if let Some(token) = of("BELFRY_TOKEN") {
            Self::token(&token)?
        } else {
            return Ok(None);
        };
        let credentials = match of("BELFRY_CA") {
            Some(authority) => credentials.trusting(&authority)?,
            None => credentials,
        };
        credentials.check()?;
        Ok(Some(credentials))
    }

    /// Checks that they can be shown: the file can be read, and something says which cluster they are for.
    pub fn check(&self) -> Result<(), CredentialsError> {
        self.current().map(drop)
    }

    /// The credentials as they are now.
    pub(crate) fn current(&self) -> Result<Proof, CredentialsError> {
        let show = |text: Text| match text {
            Text::Jwt(_) if self.trusted.is_empty() => Err(CredentialsError::NoAuthority),
            text => Ok(Show::Token(text, self.trusted.clone())),
        };
        Ok(Proof(match &self.source {
            Source::Token(token) => show(token.clone())?,
            Source::File(path) => show(read_token(path)?)?,
            Source::Keys(keys) => Show::Statement(keys.clone(), Arc::default()),
        }))
    }

    /// Returns true if a node that refuses this proof may take another one: the file has a new token.
    pub(crate) fn have_changed_since(&self, proof: &Proof) -> bool {
        match (&self.source, &proof.0) {
            (Source::File(path), Show::Token(shown, _)) => {
                read_token(path).is_ok_and(|token| token != *shown)
            }
            _other => false,
        }
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            Source::Token(Text::Own(token)) => write!(f, "Credentials({token:?})"),
            Source::Token(Text::Jwt(_)) => f.write_str("Credentials(a JSON Web Token)"),
            Source::File(path) => write!(f, "Credentials({})", path.display()),
            Source::Keys(keys) => write!(f, "Credentials({keys:?})"),
        }
    }
}

fn read_token(path: &Path) -> Result<Text, CredentialsError> {
    use std::io::Read as _;
    let refuse = |cause: String| CredentialsError::TokenFile { path: path.to_owned(), cause };
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(|error| refuse(format!("cannot be read: {error}")))?;
    let text = belfry_text::Text::decode(&bytes)
        .whole()
        .map_err(|error| refuse(format!("cannot be read: {error}")))?;
    text.parse().map_err(|bad: BadToken| refuse(bad.to_string()))
}

/// The credentials on one connection.
#[derive(Clone)]
pub(crate) struct Proof(Show);

#[derive(Clone)]
enum Show {
    /// For nodes that hold one of these keys, unless the token names another one.
    Token(Text, Arc<[Fingerprint]>),
    /// The key that the node has proved is the one to state.
    Statement(Arc<ClusterKeys>, Arc<Mutex<Option<Fingerprint>>>),
}

impl fmt::Debug for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Proof")
    }
}

impl Proof {
    /// The nodes that get to see this proof (SDK-8).
    pub(crate) fn trusted(&self) -> TrustedNodes {
        match &self.0 {
            Show::Token(Text::Own(token), _) => TrustedNodes::of(&[token.cluster()]),
            Show::Token(Text::Jwt(_), trusted) => TrustedNodes::of(trusted),
            Show::Statement(keys, _) => TrustedNodes::of(&keys.fingerprints()),
        }
    }

    /// Notes the key that the node has proved.
    pub(crate) fn met(&self, key: Fingerprint) {
        if let Show::Statement(_, met) = &self.0 {
            *met.lock().unwrap_or_else(PoisonError::into_inner) = Some(key);
        }
    }

    /// The value of `authorization`.
    pub(crate) fn header(&self) -> Option<HeaderValue> {
        let shown = match &self.0 {
            Show::Token(Text::Own(token), _) => token.reveal(),
            Show::Token(Text::Jwt(token), _) => token.to_string(),
            Show::Statement(keys, met) => {
                let met = *met.lock().unwrap_or_else(PoisonError::into_inner);
                let key = met.or(keys.fingerprints().last().copied())?;
                keys.state(key, SystemTime::now())?
            }
        };
        let mut header = HeaderValue::try_from(format!("Bearer {shown}")).ok()?;
        header.set_sensitive(true);
        Some(header)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_json_web_token_needs_to_know_its_cluster() {
        let jwt = Credentials::token("e30.e30.c2ln\n").unwrap();
        assert!(matches!(jwt.check(), Err(CredentialsError::NoAuthority)));
        let key = ClusterKeys::generate().fingerprints()[0].to_string();
        jwt.trusting(&key).unwrap().check().unwrap();
        assert!(matches!(Credentials::token("e30.e30"), Err(CredentialsError::Token(_))));
    }
}
