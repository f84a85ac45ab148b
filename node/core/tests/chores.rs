//! The work of one command and the length of the queue of chores stay bounded.

use std::collections::BTreeSet;

use belfry_core::chores::Duty;

use crate::script::World;

#[test]
fn chore_1_reads_of_removed_items_count_against_the_batch() {
    let released_at_once = |removed: usize| {
        let mut world = World::default();
        let items: Vec<_> = (0..=removed).map(|item| item.to_string()).collect();
        world.step(&format!("0 create up next=10 each={}", items.join(",")));
        for number in 0..3 {
            world.step(&format!("0 create down{number} after=up"));
        }
        world.fire_due(10, 20);
        world.step("11 update up each=0");
        for item in &items[1..] {
            world.step(&format!("11 delete up@{item}"));
        }
        world.step("11 chores 4096");
        world.step("11 chores 8");
        world.execute(12, world.queue("up")[0], "succeeded");
        let released = world.queue("down").len();
        world.step("12 chores 4096");
        assert_eq!(world.queue("down").len(), 3, "AFTER-2");
        released
    };
    assert_eq!(released_at_once(0), 3);
    assert_eq!(released_at_once(64), 1);
}

#[test]
fn the_items_owe_one_window_before_the_next_is_queued() {
    let mut world = World::default();
    world.step("0 create up next=10 paused=upkeep");
    world.step("0 create down after=up each=a,b,c");
    // Periods of different lengths are stored apart, so one run covers several windows.
    for [now, next] in [10, 11, 13, 17, 25, 41, 100].array_windows() {
        world.fire_due(*now, *next);
    }
    world.step("50 resume up missed=coalesce");
    world.step("50 chores 1");
    world.execute(50, world.queue("up")[0], "succeeded");
    let mut seen = BTreeSet::new();
    for _ in 0..100 {
        let duties = world.state.chores().queues().flat_map(|(_, queue)| queue).map(|chore| chore.duty);
        let owed: BTreeSet<_> = duties.filter(|duty| matches!(duty, Duty::Owe(_))).collect();
        assert!(owed.len() <= 1, "{owed:?}");
        seen.extend(owed);
        world.step("50 chores 1");
    }
    assert!(seen.len() > 1 && world.state.chores().is_empty());
    for item in ["a", "b", "c"] {
        let coverage = world.step(&format!("coverage down@{item}"));
        assert!(coverage.contains("owed=6 "), "{coverage}");
    }
}

#[test]
fn only_the_last_handler_of_a_failure_wakes_the_repairs_of_the_items() {
    // The last handler ends, loses its link, or is deleted.
    for last in ["14 complete #RUN t6 succeeded", "14 update last next=90", "14 delete last"] {
        let mut world = World::default();
        world.step("0 create up next=10 each=a,b,c,d");
        world.step("0 create last after=up:failed");
        world.step("0 create first after=up:failed");
        world.fire_due(10, 20);
        for run in world.queue("up") {
            world.execute(10, run, "failed");
        }
        let handlers = ["first", "last"].map(|name| world.queue(name)[0]);
        world.step(&format!("11 begin A #{}.1 #{}.1", handlers[0], handlers[1]));
        world.step("12 repair up");
        world.step("12 chores 4096");
        world.step("12 chores 1");
        assert!(world.step(&format!("13 complete #{} t5 succeeded", handlers[0])).contains("SUCCEEDED"));
        assert!(world.state.chores().is_empty() && world.queue("up").is_empty());
        world.step(&last.replace("RUN", &handlers[1].to_string()));
        world.step("14 chores 4096");
        assert_eq!(world.queue("up").len(), 4, "{last}");
    }
}
