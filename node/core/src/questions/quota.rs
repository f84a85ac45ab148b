//! The bytes that a namespace may store. Only proposers ask, so nodes may differ in their quotas.
//!
//! - QUOTA-1: the namespaces share a quarter of a node's memory, and each may hold as much of it as stays free. So the
//!   first can take half, the next half of the rest, and so on.

use crate::rules::State;

/// The namespaces get this part of the memory. A storm or a checkpoint takes as much again, and the rest is for history.
const MEMORY_PART: u64 = 4;

/// A namespace may always have this part of their bytes, also if administrators have taken all of them.
const LEAST_PART: u64 = 64;

/// The limits on the bytes of a namespace.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Quota {
    /// The configured limit.
    pub namespace_bytes_max: u64,
    /// The memory of a node.
    pub memory_bytes: u64,
}

impl Quota {
    /// No limit, for a cluster that does not know its callers.
    pub const NONE: Quota = Quota { namespace_bytes_max: u64::MAX, memory_bytes: u64::MAX };

    /// The bytes that a namespace may store while the others store `of_others` (QUOTA-1).
    pub fn beside(self, of_others: u64) -> u64 {
        let in_all = self.memory_bytes / MEMORY_PART;
        (in_all.saturating_sub(of_others) / 2).max(in_all / LEAST_PART).min(self.namespace_bytes_max)
    }

    /// The bytes that a namespace may store now.
    pub fn of(self, state: &State, namespace: &str) -> u64 {
        self.beside(state.stored_bytes_in_all() - state.stored_bytes(namespace))
    }

    /// Reports whether a namespace is three quarters full. Retention takes some time, so it makes room from then on.
    pub(crate) fn is_crowded(self, state: &State, namespace: &str) -> bool {
        state.stored_bytes(namespace) >= self.of(state, namespace) / 4 * 3
    }

    /// Reports whether a namespace is nine tenths full. Retention then waits for no archive.
    pub(crate) fn is_nearly_full(self, state: &State, namespace: &str) -> bool {
        state.stored_bytes(namespace) >= self.of(state, namespace) / 10 * 9
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quota_1_each_namespace_may_take_half_of_what_the_others_leave() {
        let quota = Quota { namespace_bytes_max: 1 << 30, memory_bytes: 1 << 30 };
        assert_eq!([0, 128, 192, 5000].map(|mib| quota.beside(mib << 20) >> 20), [128, 64, 32, 4]);
        assert_eq!(Quota { memory_bytes: 64 << 30, ..quota }.beside(0), 1 << 30);
    }
}
