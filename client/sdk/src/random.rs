//! The one source of randomness, for ids and for waits that differ between clients. Each thread has its own.
//! A thread without a seed asks the operating system.

use std::cell::Cell;
use std::hash::{BuildHasher as _, RandomState};
use std::time::UNIX_EPOCH;

use ring::rand::{SecureRandom as _, SystemRandom};
use ulid::Ulid;

thread_local! {
    static SEED: Cell<Option<u64>> = const { Cell::new(None) };
}

/// Makes the randomness of this thread repeatable. Simulations need it: they run many clients on one thread.
pub fn seed_this_thread(seed: u64) {
    SEED.set(Some(seed));
}

/// A number in 0..1.
pub(crate) fn fraction() -> f64 {
    (number() >> 11) as f64 / (1_u64 << 53) as f64
}

/// A new unique id. Its timestamp is random on a seeded thread.
pub(crate) fn ulid() -> Ulid {
    ulids(1)[0]
}

/// Many ids for one system call. None is kept for later, because a forked process would use it again.
pub(crate) fn ulids(count: usize) -> Vec<Ulid> {
    if SEED.get().is_some() {
        return (0..count).map(|_| Ulid(u128::from(number()) << 64 | u128::from(number()))).collect();
    }
    let mut random = vec![[0; 16]; count];
    SystemRandom::new().fill(random.as_flattened_mut()).expect("the system gives random numbers");
    let millis = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
    random.into_iter().map(|random| Ulid::from_parts(millis, u128::from_le_bytes(random))).collect()
}

fn number() -> u64 {
    match SEED.get() {
        Some(seed) => {
            SEED.set(Some(seed.wrapping_add(0x9E37_79B9_7F4A_7C15)));
            mixed(seed)
        }
        // The keys of the standard hasher are random enough here, and need no other crate.
        None => RandomState::new().hash_one(0_u8),
    }
}

/// SplitMix64's finalizer spreads neighbouring numbers.
fn mixed(seed: u64) -> u64 {
    let mixed = (seed ^ (seed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    mixed ^ (mixed >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_differ_and_begin_with_the_time() {
        let ids: std::collections::BTreeSet<_> = (0..500).map(|_| ulid()).chain(ulids(500)).collect();
        assert_eq!(ids.len(), 1000);
        let in_2025 = 1_750_000_000_000;
        assert!(ids.iter().all(|id| (in_2025..2 * in_2025).contains(&id.timestamp_ms())));
    }

    #[test]
    fn a_seeded_thread_repeats_itself() {
        let drawn = |seed| {
            let draw = move || {
                seed_this_thread(seed);
                (fraction(), ulid())
            };
            std::thread::spawn(draw).join().unwrap()
        };
        assert_eq!(drawn(7), drawn(7));
        assert_ne!(drawn(7), drawn(8));
        assert!((0.0..1.0).contains(&drawn(7).0));
    }
}
