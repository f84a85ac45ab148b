//! The bytes that a namespace may store. Only proposers ask, so nodes may differ in their quotas.
//!
//! - QUOTA-1: the loads of all namespaces share a quarter of a node's memory. Each leaves half of what the others leave, but
//!   no more than [a reserve](Quota::reserve). So on a large node, one team may have nine tenths.
//!
//! The *load* of a namespace is the bytes that it stores, less [a relief](crate::data::weight::relief_of) for each reminder.

use crate::rules::State;

/// The namespaces get this part of the memory. A storm or a checkpoint takes as much again, and the rest is for history.
const MEMORY_PART: u64 = 4;

/// A namespace may always have this part of their bytes, also if administrators have taken all of them.
const LEAST_PART: u64 = 64;

/// The reserve is this part of their bytes, and at least the half of them on a node of 1 GiB.
const RESERVE_PART: u64 = 10;
const RESERVE_BYTES_MIN: u64 = 128 << 20;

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

    /// The bytes that a namespace may store now, if the others are about to store `coming` more.
    pub fn of(self, state: &State, namespace: &str, coming: u64) -> u64 {
        let relief = state.stored_bytes(namespace) - state.load_bytes(namespace);
        (self.share(state, namespace, coming) + relief).min(self.namespace_bytes_max)
    }

    fn share(self, state: &State, namespace: &str, coming: u64) -> u64 {
        self.beside(state.load_bytes_in_all() - state.load_bytes(namespace) + coming)
    }

    /// The greatest load of a namespace beside the load of the others (QUOTA-1).
    fn beside(self, of_others: u64) -> u64 {
        let in_all = self.memory_bytes / MEMORY_PART;
        let left = in_all.saturating_sub(of_others);
        (left / 2).max(left.saturating_sub(self.reserve())).max(in_all / LEAST_PART)
    }

    /// The most that one namespace must leave to the others.
    fn reserve(self) -> u64 {
        (self.memory_bytes / MEMORY_PART / RESERVE_PART).max(RESERVE_BYTES_MIN)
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::command::Retime;
    use crate::data::definition::{Declaration, Target, Timing};
    use crate::{Action, Command, Definition, LogPosition, Revision, ScheduleKey, UnixMillis};

    const SMALL: Quota = Quota { memory_bytes: 8 << 20, ..Quota::NONE };

    /// A definition of the size that a payload of 100 bytes gives.
    fn definition(is_one_off: bool) -> Definition {
        let declaration = Declaration { bytes: vec![0; 190].into(), former: None };
        let target = Target { handler: "h".into(), payload: Default::default() };
        let mut definition = Definition::new(declaration, Timing::of("at"), target);
        definition.timing.is_one_off = is_one_off;
        definition
    }

    fn has_room(state: &State, quota: Quota, action: &Action) -> bool {
        state.stored_bytes("shop") + state.demand(action).bytes <= quota.of(state, "shop", 0)
    }

    /// Creates schedules for as long as the quota has room.
    fn filled(quota: Quota, definition: &Definition) -> State {
        let mut state = State::default();
        loop {
            let name = format!("order-{:09}", state.schedule_count());
            let action = Action::CreateSchedule {
                key: ScheduleKey::new("shop", name.as_str()),
                uid: name.into(),
                definition: definition.clone().into(),
                next_fire_at: Some(UnixMillis(1)),
                calendars: Revision(0),
                pause: None,
            };
            if !has_room(&state, quota, &action) {
                return state;
            }
            let command = Command { now: UnixMillis(0), request: None, note: None, action };
            state.apply(LogPosition::default(), command).outcome.unwrap();
        }
    }

    #[test]
    fn reminders_get_more_of_the_memory_but_not_of_a_configured_limit() {
        let mut labelled = definition(true);
        labelled.labels.insert("order".into(), "1".into());
        let all = [definition(false), definition(true), labelled];
        let counts = |quota| all.each_ref().map(|definition| filled(quota, definition).schedule_count());
        assert_eq!(counts(SMALL), [1302, 3038, 1571]);
        assert_eq!(counts(Quota { namespace_bytes_max: 80_500, ..SMALL }), [100, 100, 88]);
    }

    #[test]
    fn a_reminder_with_a_deadline_or_a_parameter_counts_like_one_with_a_label() {
        let mut all = [definition(true), definition(true)];
        all[0].policies.start_deadline = Some(std::time::Duration::from_secs(60));
        all[1].params.push(crate::data::params::Param {
            name: "order".into(),
            default: None,
            choices: Vec::new(),
        });
        for definition in all {
            let state = filled(SMALL, &definition);
            let tenths = state.load_bytes("shop") * 10 / state.stored_bytes("shop");
            assert_eq!(tenths, 7);
        }
    }

    #[test]
    fn a_full_namespace_may_move_a_reminder_but_not_make_it_repeat() {
        let state = filled(Quota { namespace_bytes_max: 80_500, ..SMALL }, &definition(true));
        let edit = |is_one_off| Action::UpdateSchedule {
            key: ScheduleKey::new("shop", "order-000000000"),
            expected: None,
            definition: definition(is_one_off).into(),
            retime: Retime::Keep,
            calendars: Revision(0),
            slip: None,
        };
        assert_eq!([true, false].map(|is_one_off| state.demand(&edit(is_one_off)).bytes), [0, 460]);
    }

    fn shares<const N: usize>(memory_mib: u64, of_others_mib: [u64; N]) -> [u64; N] {
        let quota = Quota { memory_bytes: memory_mib << 20, ..Quota::NONE };
        of_others_mib.map(|mib| quota.beside(mib << 20) >> 20)
    }

    #[test]
    fn quota_1_on_a_small_node_each_namespace_may_take_half_of_what_the_others_leave() {
        assert_eq!(shares(1024, [0, 128, 192, 5000]), [128, 64, 32, 4]);
    }

    #[test]
    fn quota_1_on_a_large_node_each_namespace_leaves_a_reserve() {
        assert_eq!(shares(2048, [0, 384]), [384, 64]);
        assert_eq!(shares(40_000, [0, 5000, 9000, 9500, 20_000]), [9000, 4000, 500, 250, 156]);
    }
}
