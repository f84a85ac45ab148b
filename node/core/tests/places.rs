//! Checks PLACE-3: a schedule runs after upstream schedules or items that take turns, because only one of them starts per instant.

use crate::script::World;

/// Number of upstream schedules or items, and so of the instants in a round.
const ROUND: usize = 4;

/// Plays ten rounds. `mishap` happens after the first instant, and all later runs succeed. Gives the number of
/// downstream starts after each instant.
fn starts(has_items: bool, batch: u32, options: &str, mishap: fn(&mut World)) -> Vec<usize> {
    let mut world = World::default();
    if has_items {
        world.step(&format!("0 create up next=10 each=a,b,c,d {options}"));
        world.step("0 create down after=up");
    } else {
        for number in 0..ROUND {
            world.step(&format!("0 create up{number} next=10 {options}"));
        }
        world.step("0 create down after=up0,up1,up2,up3");
    }
    world.step(&format!("0 chores {batch}"));
    let do_chores = |world: &mut World, now: u32| {
        while !world.state.chores().is_empty() {
            world.step(&format!("{now} chores {batch}"));
        }
    };
    let mut starts = Vec::new();
    for now in (10..).step_by(10).take(10 * ROUND) {
        world.fire_due(now, now + 10);
        do_chores(&mut world, now);
        if starts.is_empty() {
            mishap(&mut world);
        } else {
            world.execute(now, world.queue("up")[0], "succeeded");
        }
        do_chores(&mut world, now);
        let mut count = 0;
        while let Some(run) = world.queue("down").first() {
            world.execute(now, *run, "succeeded");
            count += 1;
        }
        starts.push(count);
        for (_, run) in world.state.start_deadlines().collect::<Vec<_>>() {
            world.step(&format!("{} expire #{run}", now + 6));
        }
        do_chores(&mut world, now + 6);
    }
    assert!(world.state.census().get("DUE") <= 3 * ROUND as u64, "rows pile up");
    starts
}

fn check(options: &str, mishap: fn(&mut World)) {
    for (has_items, batch) in [(true, 4096), (true, 1), (false, 4096)] {
        assert_steady(&starts(has_items, batch, options, mishap));
    }
}

fn assert_steady(starts: &[usize]) {
    assert!(starts.windows(2 * ROUND).all(|rounds| rounds.iter().any(|count| *count > 0)), "{starts:?}");
}

#[test]
fn place_3_upstream_runs_that_keep_expiring_starve_nothing() {
    check("deadline=5", |_| ());
}

#[test]
fn place_3_a_row_behind_an_owed_period_starves_no_newer_one() {
    check("owes-each=yes misfire=fire-all", |world| world.execute(10, world.queue("up")[0], "failed"));
}

#[test]
fn place_3_a_row_behind_an_unknown_run_starves_no_newer_one() {
    check("", |world| world.execute(10, world.queue("up")[0], "unknown"));
}

#[test]
fn place_3_a_row_behind_a_paused_item_starves_no_newer_one() {
    assert_steady(&starts(true, 4096, "", |world| drop(world.step("10 pause up@d reason=upkeep"))));
}
