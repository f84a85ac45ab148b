//! Schedules that merge the same instants store their undecided periods once.

use belfry_core::{ScheduleKey, State};

use crate::script::World;

fn share_their_list(state: &State, names: [&str; 2]) -> bool {
    let [one, other] =
        names.map(|name| state.schedule_named(&ScheduleKey::new("default", name)).expect("it exists"));
    assert!(!one.undecided().is_empty());
    std::ptr::eq(one.undecided(), other.undecided())
}

#[test]
fn overdue_schedules_share_their_list_also_after_a_restart_until_one_is_answered() {
    let mut world = World::default();
    for name in ["a", "b", "c"] {
        world.step(&format!("0 create {name} every=10 next=10"));
    }
    for at in [10, 20, 30] {
        let next = at + 10;
        world.step(&format!("{at} fire a@{at}->{next} b@{at}->{next} c@{at}->{next}"));
    }
    assert!(share_their_list(&world.state, ["a", "c"]));
    world.step("restart");
    assert!(share_their_list(&world.state, ["a", "c"]));

    world.step("31 update b every=10 owes-latest=yes");
    assert!(share_their_list(&world.state, ["a", "c"]));
    assert!(world.state.schedule_named(&ScheduleKey::new("default", "b")).unwrap().undecided().is_empty());
}
