//! The limits of forecasts.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use belfry_core::{Action, UnixMillis};

use crate::script::World;

#[test]
fn a_play_ends_at_its_limit_and_says_so() {
    let mut world = World::default();
    world.step("9000000 create a next=9000010");
    let told = world.step("forecast 9000001 backfill a from=10 until=9000000");
    assert_eq!(told, "  Starts a 10..125000 count=12500\n  incomplete\n  asks\n");
}

#[test]
fn an_excerpt_leaves_out_other_schedules_and_old_rows() {
    let mut world = World::default();
    for line in ["0 create a next=10", "0 create b next=10", "500 fire a@10..500/10 b@10..500/10"] {
        world.step(line);
    }
    let now = UnixMillis(501_000);
    let actions = [Action::CancelRun { run: world.queue("a")[0], actor: "ops".into(), reason: "why".into() }];
    let copy = world.state.excerpt(now, &actions).check(now, &actions).unwrap().state;
    assert_eq!((copy.schedule_count(), copy.run_count()), (1, 1));
}
