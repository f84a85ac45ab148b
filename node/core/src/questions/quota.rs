//! The division of a node's memory. Only proposers ask, so nodes may differ in their quotas.
//!
//! ```text
//!   1 GiB │ the pool: 256 MiB                 │ 96 MiB    │ 672 MiB                                        │
//!         │ loads of namespaces, request ids ─► ◄─ history │ log, checkpoint, requests, dispatch, allocator │
//! ```
//!
//! - QUOTA-1: the [loads](State::load_bytes) of all namespaces share the pool. Each leaves half of what the others leave, but
//!   no more than a reserve. So on a large node, one team may have nine tenths.
//! - QUOTA-2: an account gets another request id while it has fewer than there is room for.
//! - QUOTA-3: history gets the rest, and gives way when the pool fills.
//! - QUOTA-4: a namespace beyond its share still has some room for runs, so that it can repair what it owes. A very small one
//!   loses that room while others have many runs waiting.

use crate::data::ids::DrawnId;
use crate::rules::State;

/// The memory of a node, from which on the parts outside the pool no longer grow in proportion.
const SMALL_NODE_BYTES: u64 = 1 << 30;

/// The reserve is this part of the pool, and at least the second number.
const RESERVE_PART: u64 = 10;
const RESERVE_BYTES_MIN: u64 = 64 << 20;

/// A namespace may have this part of the pool even if administrators have filled it. That holds for [`LEAST_COUNT`] namespaces
/// of that size, or for more that are smaller.
const LEAST_PART: u64 = 128;
const LEAST_COUNT: u64 = 16;

/// The runs and backfills that callers ask for may always take this part of the other load of their namespace, and the
/// second number while those of all namespaces take less than this part of the pool.
const WORK_PART: u64 = 16;
const WORK_BYTES_MIN: u64 = 16 << 10;

/// Bytes of a request id with its answer.
const ID_BYTES: u64 = 100;
/// The row of a trigger stays as long as its answer, and counts as so many further ids.
const IDS_PER_ROW: u64 = 5;
/// Request ids that an account may have, whatever the others do.
const IDS_MIN: u64 = 10_000;
/// Request ids that need no room in the pool, so that a full namespace can still be paused. History gives way to them.
const IDS_BESIDE_POOL: u64 = 650_000;
/// ANSWERS-2 needs fewer than 2^32 request ids.
const IDS_MAX: u64 = 1 << 30;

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

    /// The greatest load of a namespace, if the others are about to add `coming` bytes to theirs (QUOTA-1).
    pub fn share(self, state: &State, namespace: &str, coming: u64) -> u64 {
        let share = self.beside(used(state) - state.load_bytes(namespace) + coming);
        let least = self.pool() / LEAST_PART;
        if share >= least {
            return share;
        }
        let others = state.storing().filter(|other| *other != namespace);
        let taken: u64 = others.map(|other| state.load_bytes(other).min(least)).sum();
        share.max(least.min((least * LEAST_COUNT).saturating_sub(taken) / 2))
    }

    /// Number of schedules or items that a namespace has room for, if each stores `bytes` and leaves `firing` more.
    pub(crate) fn places(self, state: &State, namespace: &str, bytes: u64, firing: u64) -> u64 {
        let free = self.share(state, namespace, 0).saturating_sub(state.load_bytes(namespace));
        (self.below_limit(state, namespace) / bytes).min(free / (bytes + firing))
    }

    /// The bytes of further runs and backfills that a namespace has room for (QUOTA-4).
    pub fn room_for_work(self, state: &State, namespace: &str) -> u64 {
        let free = self.share(state, namespace, 0).saturating_sub(state.load_bytes(namespace));
        self.below_limit(state, namespace).min(free.max(self.beyond_share(state, namespace)))
    }

    /// The part of that room which needs no share.
    pub fn beyond_share(self, state: &State, namespace: &str) -> u64 {
        let (work, in_all) = state.work_bytes(namespace);
        let least = if in_all < self.pool() / WORK_PART { WORK_BYTES_MIN } else { 0 };
        ((state.load_bytes(namespace) - work) / WORK_PART).max(least).saturating_sub(work)
    }

    fn below_limit(self, state: &State, namespace: &str) -> u64 {
        self.namespace_bytes_max.saturating_sub(state.stored_bytes(namespace))
    }

    /// The greatest number of request ids of the account that sends this one (QUOTA-2).
    pub fn request_ids(self, state: &State, id: &DrawnId) -> u64 {
        let in_all = IDS_BESIDE_POOL + self.pool().saturating_sub(state.load_bytes_in_all()) / ID_BYTES;
        let (own, rows) = (state.answers_beside(id), state.rows_beside(id) * IDS_PER_ROW);
        let half = in_all.min(IDS_MAX).saturating_sub(ids(state).saturating_sub(own + rows)) / 2;
        half.saturating_sub(rows).max(IDS_MIN)
    }

    /// The bytes that are left for ended rows, reports and changes (QUOTA-3).
    pub(crate) fn history_bytes(self, state: &State) -> u64 {
        let beside_pool = self.memory_bytes.min(SMALL_NODE_BYTES) / 32 * 3;
        let taken = state.load_bytes_in_all() + state.answer_count() * ID_BYTES + state.stretches_bytes();
        (self.pool() + beside_pool).saturating_sub(taken).max(beside_pool / 2)
    }

    /// A quarter of the first GiB, and thirteen sixteenths of the rest. `overload limits` and `overload quota` check these parts.
    fn pool(self) -> u64 {
        let first = self.memory_bytes.min(SMALL_NODE_BYTES);
        first / 4 + (self.memory_bytes - first) / 16 * 13
    }

    fn beside(self, of_others: u64) -> u64 {
        let left = self.pool().saturating_sub(of_others);
        (left / 2).max(left.saturating_sub((self.pool() / RESERVE_PART).max(RESERVE_BYTES_MIN)))
    }

    /// Reports whether a namespace is three quarters full. Retention takes some time, so it makes room from then on.
    pub(crate) fn is_crowded(self, state: &State, namespace: &str) -> bool {
        self.has_reached(state, namespace, |max| max / 4 * 3)
    }

    /// Reports whether a namespace is nine tenths full. Retention then waits for no archive.
    pub(crate) fn is_nearly_full(self, state: &State, namespace: &str) -> bool {
        self.has_reached(state, namespace, |max| max / 10 * 9)
    }

    fn has_reached(self, state: &State, namespace: &str, mark: fn(u64) -> u64) -> bool {
        state.stored_bytes(namespace) >= mark(self.namespace_bytes_max)
            || state.load_bytes(namespace) >= mark(self.share(state, namespace, 0))
    }
}

/// The bytes of the pool that are in use.
fn used(state: &State) -> u64 {
    state.load_bytes_in_all() + ids(state).saturating_sub(IDS_BESIDE_POOL) * ID_BYTES
}

/// The request ids of all accounts, with the rows that they keep.
fn ids(state: &State) -> u64 {
    state.answer_count() + state.answered_row_count() * IDS_PER_ROW
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::command::{RequestKey, TriggerOverlap};
    use crate::data::definition::{Declaration, Target, Timing};
    use crate::{Action, Command, Definition, LogPosition, Revision, ScheduleKey, UnixMillis};

    const SMALL: Quota = Quota { memory_bytes: 4 << 20, ..Quota::NONE };

    /// Creates schedules with a payload of 100 bytes for as long as a namespace has room. Gives their number.
    fn fill(state: &mut State, quota: Quota, namespace: &str) -> u64 {
        let declaration = Declaration { bytes: vec![0; 190].into(), former: None };
        let target = Target { handler: "h".into(), payload: Default::default() };
        let definition = Definition::new(declaration, Timing::of("at"), target);
        loop {
            let name = format!("order-{:09}", state.schedule_count());
            let action = Action::CreateSchedule {
                key: ScheduleKey::new(namespace, name.as_str()),
                uid: name.into(),
                definition: definition.clone().into(),
                previous: None,
                next_fire_at: Some(UnixMillis(1)),
                calendars: Revision(0),
                pause: None,
            };
            let demand = state.demand(&action);
            if quota.places(state, namespace, demand.bytes, demand.firing) == 0 {
                return state.schedules_in(namespace);
            }
            let command = Command { now: UnixMillis(0), request: None, note: None, action };
            state.apply(LogPosition::default(), command).outcome.unwrap();
        }
    }

    #[test]
    fn a_schedule_that_has_yet_to_fire_counts_toward_the_memory_but_not_toward_a_configured_limit() {
        assert_eq!(fill(&mut State::default(), SMALL, "shop"), SMALL.pool() / 2 / 3205);
        assert_eq!(fill(&mut State::default(), Quota { namespace_bytes_max: 80_500, ..SMALL }, "shop"), 100);
    }

    #[test]
    fn quota_1_no_number_of_namespaces_takes_much_more_than_the_pool() {
        let mut state = State::default();
        (0..300).for_each(|team| _ = fill(&mut state, SMALL, &format!("team-{team}")));
        assert!(state.load_bytes_in_all() <= SMALL.pool() / 8 * 9);
    }

    #[test]
    fn administrators_who_fill_the_pool_leave_a_little_to_teams_and_to_history() {
        let mut state = State::default();
        fill(&mut state, Quota { namespace_bytes_max: SMALL.memory_bytes, ..Quota::NONE }, "root");
        assert_eq!(fill(&mut state, SMALL, "shop"), SMALL.pool() / LEAST_PART / 3205);
        assert_eq!(SMALL.request_ids(&state, &"ben/1".into()), IDS_BESIDE_POOL / 2);
        assert_eq!(SMALL.history_bytes(&state), 192 << 10);
    }

    /// Triggers the schedules in turn, with a request id.
    fn trigger(state: &mut State, number: u64) {
        let name = format!("order-{:09}", number % state.schedules_in("shop"));
        let (key, params) = (ScheduleKey::new("shop", name.as_str()), Default::default());
        let request = Some(RequestKey { id: format!("anna/{number}").into(), fingerprint: 1 });
        let action = Action::TriggerSchedule {
            ignores_freeze: false,
            is_extra: false,
            key,
            actor: "anna".into(),
            params,
            overlap: TriggerOverlap::Allow,
        };
        let command = Command { now: UnixMillis(number as i64), request, note: None, action };
        state.apply(LogPosition::default(), command).outcome.unwrap();
    }

    #[test]
    fn quota_2_the_rows_of_triggers_count_and_no_account_is_left_without_ids() {
        let mut state = State::default();
        fill(&mut state, Quota { namespace_bytes_max: SMALL.memory_bytes, ..Quota::NONE }, "shop");
        trigger(&mut state, 0);
        assert_eq!(SMALL.request_ids(&state, &"ben/1".into()), (IDS_BESIDE_POOL - 6) / 2);
        assert_eq!(SMALL.request_ids(&state, &"anna/1".into()), IDS_BESIDE_POOL / 2 - 5);
        (1..110_000).for_each(|number| trigger(&mut state, number));
        assert_eq!(SMALL.request_ids(&state, &"ben/1".into()), IDS_MIN);
    }

    #[test]
    fn quota_4_a_namespace_beyond_its_share_has_a_little_room_for_runs() {
        let mut state = State::default();
        fill(&mut state, Quota { namespace_bytes_max: SMALL.memory_bytes, ..Quota::NONE }, "shop");
        let room = state.load_bytes("shop") / 16;
        trigger(&mut state, 0);
        assert_eq!(SMALL.room_for_work(&state, "shop"), room - 200);
        assert_eq!(SMALL.room_for_work(&state, "small"), WORK_BYTES_MIN);
        (1..500).for_each(|number| trigger(&mut state, number));
        assert_eq!(SMALL.beyond_share(&state, "small"), 0);
        assert_eq!(Quota { namespace_bytes_max: 1, ..SMALL }.room_for_work(&state, "shop"), 0);
    }

    #[test]
    fn quota_2_request_ids_follow_the_memory() {
        let ids = |mib: u64| {
            Quota { memory_bytes: mib << 20, ..Quota::NONE }.request_ids(&State::default(), &"ben/1".into())
        };
        assert_eq!([ids(1024), ids(8192)], [1_667_177, 32_201_710]);
    }

    fn shares<const N: usize>(memory_mib: u64, of_others_mib: [u64; N]) -> [u64; N] {
        let quota = Quota { memory_bytes: memory_mib << 20, ..Quota::NONE };
        of_others_mib.map(|mib| quota.beside(mib << 20) >> 20)
    }

    #[test]
    fn quota_1_each_namespace_leaves_a_reserve_or_half_of_what_the_others_leave() {
        assert_eq!(shares(1024, [0, 192, 224, 5000]), [192, 32, 16, 0]);
        assert_eq!(shares(19_024, [0, 5000, 12_881, 13_881]), [13_392, 8392, 1000, 500]);
    }
}
