//! The cluster key of a scenario with TLS: the token that nodes ask for, and the record of the calls that they saw.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use belfry_trust::{Authority, ClusterKeys, Fingerprint, NodeTls, Token};
use tonic::Status;

/// The protection of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wire {
    Plain,
    /// TLS with the key that the token names.
    Own,
    /// TLS with the key of another cluster.
    Foreign,
}

pub(crate) struct Lock {
    own: NodeTls,
    foreign: NodeTls,
    cluster: Fingerprint,
    token_file: PathBuf,
    ca_file: PathBuf,
    state: Mutex<State>,
}

pub(crate) struct State {
    /// The only token that nodes accept.
    token: Token,
    /// True while the nodes prove the key of another cluster.
    pub(crate) is_foreign: bool,
    /// Handshakes that began while they did.
    pub(crate) foreign_handshakes: u32,
    /// True after a call with neither TLS nor a token.
    pub(crate) is_ignored: bool,
    /// The last connection that carried a token although it had not proved the cluster key.
    pub(crate) exposed_on: Option<Wire>,
    /// Calls that were refused for their token.
    pub(crate) refused: u32,
}

impl Lock {
    /// Makes a key, and writes the files of the executor into a folder.
    pub(crate) fn new(folder: &Path) -> io::Result<Self> {
        let keys = ClusterKeys::generate();
        let cluster = keys.fingerprints()[0];
        let lock = Self {
            own: NodeTls::new(&keys, &[], None),
            foreign: NodeTls::new(&ClusterKeys::generate(), &[], None),
            cluster,
            token_file: folder.join("token"),
            ca_file: folder.join("ca.pem"),
            state: Mutex::new(State {
                token: Token::draw(cluster),
                is_foreign: false,
                foreign_handshakes: 0,
                is_ignored: false,
                exposed_on: None,
                refused: 0,
            }),
        };
        std::fs::write(&lock.ca_file, Authority::of(&keys)[0].to_pem())?;
        lock.hand_out_token()?;
        Ok(lock)
    }

    /// The variables that name the files of the executor.
    pub(crate) fn variables(&self) -> [(&'static str, &Path); 2] {
        [("BELFRY_TOKEN_FILE", &self.token_file), ("BELFRY_CA", &self.ca_file)]
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes the nodes accept a new token, which the executor does not have yet.
    pub(crate) fn revoke_token(&self) {
        self.state().token = Token::draw(self.cluster);
    }

    /// Replaces the token file in one step.
    pub(crate) fn hand_out_token(&self) -> io::Result<()> {
        let next = self.token_file.with_extension("next");
        std::fs::write(&next, self.state().token.reveal() + "\n")?;
        std::fs::rename(next, &self.token_file)
    }

    /// The certificates for a handshake that begins now.
    pub(crate) fn handshake(&self) -> (&NodeTls, Wire) {
        let mut state = self.state();
        if !state.is_foreign {
            return (&self.own, Wire::Own);
        }
        state.foreign_handshakes += 1;
        (&self.foreign, Wire::Foreign)
    }

    /// Checks the `authorization` of a call. A call without TLS or of another cluster is noted and let in, so that the
    /// scenario can give its verdict.
    pub(crate) fn admit(&self, wire: Wire, shown: Option<&[u8]>) -> Result<(), Status> {
        let mut state = self.state();
        match (wire, shown) {
            (Wire::Own, _) if shown == Some(format!("Bearer {}", state.token.reveal()).as_bytes()) => {}
            (Wire::Own, _) | (Wire::Foreign, None) => {
                state.refused += 1;
                return Err(Status::unauthenticated("the token is missing, or was revoked"));
            }
            (Wire::Plain, None) => state.is_ignored = true,
            (Wire::Plain | Wire::Foreign, Some(_)) => state.exposed_on = Some(wire),
        }
        Ok(())
    }
}
