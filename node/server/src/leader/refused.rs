//! Executors that the leader has cut off or turned away, for people who ask why runs wait.
//!
//! - REFUSED-1: only executors of known accounts are remembered, one for each account and pool. An account displaces
//!   its own entries first.
//! - REFUSED-2: an executor that never had the right to its pool contributes no text but the name of that pool.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arcstr::ArcStr;
use belfry_core::UnixMillis;
use belfry_proto::v1 as pb;

/// Entries in all, and of one account: more than a person reads.
const ENTRIES_MAX: usize = 256;
pub(super) const OF_ACCOUNT_MAX: usize = 8;

/// Time for which a refusal is remembered. An executor that goes on dialling renews it.
const KEPT_FOR: Duration = Duration::from_secs(3600);

/// The refusals of one reign, the oldest first.
#[derive(Debug, Default)]
pub(super) struct Refused(Mutex<Vec<Refusal>>);

/// One refused executor.
#[derive(Debug)]
pub(super) struct Refusal {
    pub(super) account: ArcStr,
    /// The id of its token, by which it is recognised after a revocation.
    pub(super) token: String,
    /// False if the account has never had the right to the pool, as far as this leader knows.
    pub(super) had_right: bool,
    pub(super) executor: pb::ExecutorStatus,
    pub(super) at: UnixMillis,
}

/// The sentence about a refusal of an account's executor.
pub(super) fn in_words(account: &str, cause: &impl std::fmt::Display) -> String {
    format!("account {account}: {cause}")
}

impl Refused {
    /// Remembers a refusal. If nothing else is known of the executor, a former entry keeps what it has.
    pub(super) fn note(&self, mut refusal: Refusal) {
        let mut all = self.lock();
        let is_same =
            |one: &Refusal| one.account == refusal.account && one.executor.pool == refusal.executor.pool;
        let of_account = |one: &Refusal| one.account == refusal.account;
        if let Some(at) = all.iter().position(is_same) {
            let former = all.remove(at);
            if refusal.executor.executor_id.is_empty() {
                refusal.had_right |= former.had_right;
                refusal.executor =
                    pb::ExecutorStatus { refusal: refusal.executor.refusal, ..former.executor };
            }
        } else if all.iter().filter(|one| of_account(one)).count() >= OF_ACCOUNT_MAX
            || all.len() >= ENTRIES_MAX
        {
            let oldest = all.iter().position(of_account).unwrap_or(0);
            all.remove(oldest);
        }
        refusal.executor.draining = true;
        all.push(refusal);
    }

    /// Renews the refusals of a token that was shown again.
    pub(super) fn renew(&self, token: &str, now: UnixMillis) {
        self.lock().iter_mut().filter(|one| one.token == token).for_each(|one| one.at = now);
    }

    /// Forgets the refusal of an account that has connected to a pool.
    pub(super) fn forget(&self, account: &str, pool: &str) {
        self.lock().retain(|one| one.account != account || one.executor.pool != pool);
    }

    /// The refused executors. One that had no right is listed only for a pool that is in use (REFUSED-2).
    pub(super) fn list(&self, now: UnixMillis, is_in_use: impl Fn(&str) -> bool) -> Vec<pb::ExecutorStatus> {
        let mut all = self.lock();
        all.retain(|one| now.since(one.at) < KEPT_FOR);
        let shown = all.iter().filter(|one| one.had_right || is_in_use(&one.executor.pool));
        shown.map(|one| one.executor.clone()).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Refusal>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: UnixMillis = UnixMillis(1_000_000);

    fn refusal(account: &str, pool: &str) -> Refusal {
        let executor = pb::ExecutorStatus { pool: pool.into(), ..Default::default() };
        Refusal { account: account.into(), token: account.into(), had_right: true, executor, at: NOW }
    }

    #[test]
    fn refused_1_the_memory_is_bounded_and_an_account_displaces_only_itself() {
        let refused = Refused::default();
        refused.note(refusal("shop", "shop"));
        (0..1000).for_each(|number| refused.note(refusal("busy", &number.to_string())));
        let listed = refused.list(NOW, |_| true);
        assert_eq!((listed.len(), listed[0].pool.as_str()), (1 + OF_ACCOUNT_MAX, "shop"));
        (0..1000).for_each(|number| refused.note(refusal(&number.to_string(), "default")));
        assert_eq!(refused.list(NOW, |_| true).len(), ENTRIES_MAX);
    }

    #[test]
    fn a_refusal_is_forgotten_unless_the_executor_goes_on_dialling() {
        let refused = Refused::default();
        for account in ["dials", "gone", "back"] {
            refused.note(refusal(account, account));
        }
        refused.forget("back", "back");
        assert_eq!(refused.list(NOW, |_| true).len(), 2);
        refused.renew("dials", NOW.plus(KEPT_FOR / 2));
        let pools: Vec<_> =
            refused.list(NOW.plus(KEPT_FOR), |_| true).into_iter().map(|one| one.pool).collect();
        assert_eq!(pools, ["dials"]);
    }
}
