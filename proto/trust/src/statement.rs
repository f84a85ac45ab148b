//! Statements of operators: whoever can read the key of a cluster may do everything, also while no account exists.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED, KeyPair as _, UnparsedPublicKey};

use crate::{ClusterKeys, Fingerprint};

const PREFIX: &str = "belfry-key_";
/// Time for which a statement is good, and by which clocks may differ.
pub const STATEMENT_LASTS: Duration = Duration::from_secs(300);

/// The reason why a statement is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StatementError {
    /// The key is not one of this cluster, or the signature is wrong.
    #[error("the key file does not belong to this cluster")]
    OtherKey,
    /// The statement is too old, or from the future.
    #[error("this host's clock and the node's clock differ by more than 5 minutes")]
    OtherTime,
}

impl ClusterKeys {
    /// States that the caller holds the key `fingerprint`. `None` if these keys do not have it.
    pub fn state(&self, fingerprint: Fingerprint, now: SystemTime) -> Option<String> {
        let at = seconds(now);
        let signature = self.find(fingerprint)?.pair().sign(&SystemRandom::new(), &signed(fingerprint, at));
        let signature = URL_SAFE_NO_PAD.encode(signature.expect("the system gives random numbers"));
        Some(format!("{PREFIX}{fingerprint}_{at}_{signature}"))
    }

    /// Checks a statement. `None` if the text is something else.
    pub fn check_statement(
        &self,
        text: &str,
        now: SystemTime,
    ) -> Option<Result<Fingerprint, StatementError>> {
        let mut parts = text.strip_prefix(PREFIX)?.splitn(3, '_');
        let fingerprint = parts.next()?.parse().ok()?;
        let at: u64 = parts.next()?.parse().ok()?;
        let signature = URL_SAFE_NO_PAD.decode(parts.next()?).ok()?;
        let Some(key) = self.find(fingerprint) else { return Some(Err(StatementError::OtherKey)) };
        let pair = key.pair();
        let key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, pair.public_key().as_ref());
        if key.verify(&signed(fingerprint, at), &signature).is_err() {
            return Some(Err(StatementError::OtherKey));
        }
        let is_fresh = at.abs_diff(seconds(now)) <= STATEMENT_LASTS.as_secs();
        Some(if is_fresh { Ok(fingerprint) } else { Err(StatementError::OtherTime) })
    }
}

fn signed(fingerprint: Fingerprint, at: u64) -> Vec<u8> {
    format!("holder of the cluster key {fingerprint} at {at}").into_bytes()
}

fn seconds(at: SystemTime) -> u64 {
    at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_statement_is_good_for_five_minutes_and_one_cluster() {
        let keys = ClusterKeys::generate().rotated().unwrap();
        let now = SystemTime::now();
        let statement = keys.state(keys.fingerprints()[1], now).unwrap();
        let checked = |keys: &ClusterKeys, text: &str, at| keys.check_statement(text, at);
        assert_eq!(checked(&keys, &statement, now + STATEMENT_LASTS), Some(Ok(keys.fingerprints()[1])));
        for at in [now + 2 * STATEMENT_LASTS, now - 2 * STATEMENT_LASTS] {
            assert_eq!(checked(&keys, &statement, at), Some(Err(StatementError::OtherTime)));
        }
        assert_eq!(checked(&keys.clone().finished(), &statement, now), Some(Err(StatementError::OtherKey)));
        let parts: Vec<_> = statement.split('_').collect();
        let later = parts[2].parse::<u64>().unwrap() + 1;
        let bent = format!("{}_{}_{later}_{}", parts[0], parts[1], parts[3..].join("_"));
        assert_eq!(checked(&keys, &bent, now), Some(Err(StatementError::OtherKey)));
        assert_eq!(checked(&keys, "belfry_x_y", now), None);
        assert_eq!(keys.state(Fingerprint::from_bytes([0; 16]), now), None);
    }
}
