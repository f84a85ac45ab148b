//! Commands about a schedule with items.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::sync::Arc;

use belfry_core::command::Retime;
use belfry_core::{Action, Command, Definition, LogPosition, Rejection, Revision, ScheduleKey, UnixMillis};

use crate::script::World;

#[test]
fn one_item_refuses_for_its_group_as_it_does_alone() {
    let cases: [(&[&str], &str); 5] = [
        (&["1 trigger g@b"], "2 trigger NAME beside=refuse"),
        (&["1 pause g@b reason=x until=15"], "20 pause NAME reason=y"),
        (&["1 pause g@b reason=x"], "20 resume NAME"),
        (&["1 pause g@b reason=x", "1 pause g reason=y"], "2 resume NAME reason=y missed=coalesce"),
        (&["10 fire g@10->20 g@a@10->20"], "11 delete NAME"),
    ];
    for (before, command) in cases {
        let mut world = World::default();
        for line in ["0 create g next=10 each=a,b"].iter().chain(before) {
            world.step(line);
        }
        let digest = world.state.digest();
        let alone = world.step(&command.replace("NAME", "g@b"));
        assert!(alone.contains("rejected: default/g@b"), "{command}: {alone}");
        assert_eq!(world.step(&command.replace("NAME", "g")), alone);
        assert_eq!(world.state.digest(), digest, "{command}");
    }
}

#[test]
fn an_item_that_refuses_after_its_group_has_changed_is_reported() {
    // The first list keeps its item, and the second one gets a new one.
    for item in ["a", "b"] {
        let mut world = World::default();
        world.step("0 create g next=10 each=a");
        let key = ScheduleKey::new("default", "g");
        // No node makes such a definition: only its items name a calendar, which does not exist.
        let mut definition = Definition::clone(&world.state.schedule_named(&key).unwrap().definition);
        definition.pool = "other".into();
        let each = definition.each.as_mut().unwrap();
        each.items = vec![item.into()];
        Arc::make_mut(each.of_items.as_mut().unwrap()).timing.calendars = ["missing".to_owned()].into();
        let action = Action::UpdateSchedule {
            key,
            expected: None,
            definition: definition.into(),
            retime: Retime::Keep,
            calendars: Revision(0),
            slip: None,
        };
        let command = Command { now: UnixMillis(1), request: None, note: None, action };
        let outcome = world.state.apply(LogPosition { term: 1, index: 3 }, command).outcome;
        assert!(
            matches!(&outcome, Err(Rejection::Items { key, .. }) if key.item() == Some(item)),
            "{outcome:?}"
        );
    }
}

#[test]
fn downstream_items_keep_the_freezes_of_the_schedule_that_times_them() {
    let mut world = World::default();
    for line in [
        "0 calendar release",
        "0 create build next=10 freeze=release calendars=2",
        "0 create test after=build",
        "0 create deploy after=test each=a",
        "0 create summary after=build every=10 next=10",
        "10 fire build@10->20 summary@10->20",
        "11 trigger test extra=",
        "12 trigger test extra= ignore-freeze=",
    ] {
        world.step(line);
    }
    let state = &world.state;
    let freezers = |name: &str| {
        let schedule = state.schedule_named(&ScheduleKey::new("default", name)).unwrap();
        state.rows(schedule.id).map(|run| Some(&*state.freezer_of(run)?.key.name)).collect::<Vec<_>>()
    };
    assert_eq!(freezers("deploy@a"), [Some("build")]);
    assert_eq!(freezers("test"), [Some("build"), Some("build"), None], "only the override passes");
    assert_eq!(freezers("summary"), [None], "it has its own timing");
}
