//! The policies as tables. A case has the settings, the rows, an occasion, and the fates that follow.
//!
//! Row N has the window that ends at second 10 N. The rows are written as `N:LANE` with further words behind commas.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{APART_MAX, Fates, Occasion, Order, Room, Row, RowKind, decide};
use crate::data::chain::{Chain, Judgement};
use crate::data::coverage::Window;
use crate::data::definition::{Declaration, Definition, MisfirePolicy, OverlapPolicy, Target, Timing};
use crate::data::ids::{RunId, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::schedule::Schedule;
use crate::data::tables::Lanes;

#[test]
fn a_new_instant() {
    check(&[
        ("hold-one", "", "instant 1", ""),
        ("hold-one", "1:running", "instant 2", ""),
        ("hold-one", "1:running 2:waiting", "instant 3", "2 merges into 3"),
        ("hold-one", "1:waiting,ready", "instant 2", "1 merges into 2"),
        // Instant 2 was skipped, and a merge would cover its window.
        ("hold-one", "1:waiting", "instant 3", ""),
        ("hold-one chain", "1:waiting", "instant 2", ""),
        ("skip", "1:running", "instant 2", "the instant is skipped: Overlap"),
        ("skip", "1:retrying", "instant 2", "the instant is skipped: Overlap"),
        ("skip", "1:running,beside", "instant 2", ""),
        ("skip", "1:running,repair", "instant 2", ""),
        ("skip", "1:waiting", "instant 2", "1 merges into 2"),
        ("skip own-runs", "1:waiting", "instant 2", ""),
        ("skip scarce", "1:waiting 2:waiting 3:waiting", "instant 4", "1 is skipped: BufferFull"),
        ("buffer-9 own-runs", "1:running 2:waiting 3:waiting", "instant 4", ""),
        (
            "buffer-9 scarce",
            "1:running 2:waiting 3:waiting",
            "instant 4",
            "the instant is skipped: BufferFull",
        ),
        ("buffer-2", "1:running 2:waiting", "instant 3", ""),
        ("buffer-2", "1:waiting 2:waiting", "instant 3", "the instant is skipped: BufferFull"),
        ("allow-2", "1:waiting,ready", "instant 2", ""),
        ("allow-2", "1:running 2:running 3:waiting", "instant 4", "3 merges into 4"),
        ("cancel", "1:running 2:running,asked", "instant 3", "1 is cancelled"),
        ("cancel", "1:running 2:waiting", "instant 3", "1 is cancelled, 2 merges into 3"),
    ]);
}

#[test]
fn a_missed_instant() {
    check(&[
        ("hold-one", "1:waiting,late", "instant 2 3600", "1 merges into 2"),
        ("buffer-2", "1:waiting 2:waiting,late", "instant 3 5", "2 merges into 3"),
        ("buffer-2", "1:waiting", "instant 2 5", ""),
        ("allow-2", "1:waiting,late,ready", "instant 2 5", "1 merges into 2"),
        // The running run may have been over at that instant.
        ("skip", "1:running", "instant 2 5", ""),
        ("misfire-skip", "", "instant 1 60", ""),
        ("misfire-skip", "", "instant 1 61", "the instant is skipped: Misfire"),
        ("misfire-skip buffer-2", "1:waiting,late", "instant 2 5", ""),
        ("fire-all-2", "", "instant 1 61", "the instant is skipped: Misfire"),
        ("fire-all-2", "1:backlog", "instant 2 5", ""),
        (
            "fire-all-2",
            "1:backlog 2:backlog 3:backlog",
            "instant 4 5",
            "1 is skipped: Misfire, 2 is skipped: Misfire",
        ),
        ("fire-all-2 cancel", "1:running 2:waiting", "instant 3 5", ""),
    ]);
}

#[test]
fn rows_that_cannot_merge_have_a_limit() {
    let apart = |count: usize| (1..=count).map(|row| format!("{}:waiting ", 2 * row)).collect::<String>();
    check(&[
        ("hold-one", &apart(APART_MAX), "instant 1000", ""),
        ("hold-one", &apart(APART_MAX + 1), "instant 1000", "2 is skipped: BufferFull"),
    ]);
}

#[test]
fn a_run_that_was_handed_back() {
    check(&[
        ("hold-one", "1:waiting", "handed-back 1", ""),
        ("hold-one", "1:waiting 2:waiting", "handed-back 1", "1 merges into 2"),
        ("hold-one", "1:waiting 3:waiting", "handed-back 1", ""),
        ("hold-one", "1:retrying 2:waiting", "handed-back 1", ""),
        ("hold-one chain", "1:waiting 2:waiting", "handed-back 1", ""),
        ("buffer-2", "1:waiting 2:waiting", "handed-back 1", ""),
        ("allow-2", "1:waiting 2:waiting,ready", "handed-back 1", ""),
        ("allow-2", "1:waiting 2:waiting", "handed-back 1", "1 merges into 2"),
    ]);
}

#[test]
fn the_end_of_a_run_that_late_rows_have_waited_for() {
    check(&[
        ("skip", "1:ended 2:backlog 3:waiting,late", "open 1 10 25", "2 is skipped: Overlap"),
        ("skip", "1:ended 2:waiting,late", "open 1 20 30", ""),
        ("skip", "1:ended 2:waiting", "open 1 10 25", ""),
        ("skip", "1:ended,repair 2:waiting,late", "open 1 10 25", ""),
        ("hold-one", "1:ended 2:waiting,late", "open 1 10 25", ""),
    ]);
}

#[test]
fn a_turn() {
    check(&[
        ("hold-one", "1:waiting", "turn", "1 starts"),
        ("hold-one", "1:running 2:waiting", "turn", "2 waits: Overlap"),
        ("allow-2", "1:running 2:waiting 3:waiting", "turn", "2 starts, 3 waits: Overlap"),
        ("behind", "1:waiting", "turn", "1 waits: CatchUp"),
        ("chain released-2", "1:waiting 2:waiting", "turn", "2 starts"),
        // Triggers.
        ("hold-one", "1:waiting 2:manual", "turn", "2 starts, 1 waits: Overlap"),
        ("paused", "1:waiting 2:manual,beside", "turn", "2 starts, 1 waits: Paused"),
        ("hold-one", "1:running 2:manual 3:manual,beside", "turn", "3 starts"),
        ("hold-one", "1:waiting 2:manual,stranded", "turn", "2 starts, 1 starts"),
        // Next attempts.
        ("hold-one", "1:retrying 2:manual", "turn", "1 starts"),
        ("paused", "1:retrying 2:manual", "turn", "2 starts"),
        ("hold-one", "1:retrying 2:running,asked", "turn", ""),
        ("chain released-2", "1:retrying 2:waiting", "turn", "2 starts"),
        // Runs for the past.
        ("fire-all-2", "1:backlog 2:backlog 3:backfill", "turn", "1 starts"),
        ("fire-all-2", "1:backlog 2:waiting", "turn", "2 starts"),
        ("allow-2", "1:running,backfill 2:backlog", "turn", ""),
        ("hold-one", "1:backfill 2:waiting", "turn", "2 starts"),
        ("just-ended", "1:backfill 2:waiting", "turn", "1 starts, 2 waits: Overlap"),
        ("hold-one", "1:backfill,repair 2:backfill", "turn", "1 starts"),
        ("paused", "1:backfill,repair 2:backfill", "turn", "2 starts"),
    ]);
}

fn check(cases: &[(&str, &str, &str, &str)]) {
    for (settings, rows, occasion, expected) in cases {
        let (lanes, facts) = read_rows(rows);
        let schedule = schedule(settings);
        let rooms = [("own-runs", Room::Own), ("scarce", Room::Scarce)];
        let room = rooms
            .into_iter()
            .find(|(word, _)| settings.contains(word))
            .map_or(Room::Shared, |(_, room)| room);
        let fates = decide(&schedule, room, &lanes, |id| facts[&id], read_occasion(occasion));
        assert_eq!(in_words(&fates), *expected, "{settings} | {rows} | {occasion}");
    }
}

fn second(number: u64) -> UnixMillis {
    UnixMillis::default().plus(Duration::from_secs(number))
}

fn window_of(row: u64) -> Window {
    Window::new(second(10 * (row - 1)), second(10 * row))
}

fn schedule(settings: &str) -> Schedule {
    let target = Target { handler: "command".into(), payload: Default::default() };
    let mut definition = Definition::new(Declaration::default(), Timing::of("10"), target);
    let mut schedule = Schedule::new(
        ScheduleId(1),
        "uid".into(),
        ScheduleKey::new("a", "b"),
        definition.clone().into(),
        second(0),
    );
    let window = Duration::from_secs(60);
    for setting in settings.split(' ') {
        let policies = &mut definition.policies;
        match setting {
            "hold-one" => policies.overlap = OverlapPolicy::HoldOne,
            "skip" => policies.overlap = OverlapPolicy::Skip,
            "buffer-2" => policies.overlap = OverlapPolicy::BufferAll { waiting_max: 2 },
            "allow-2" => policies.overlap = OverlapPolicy::Allow { running_max: 2 },
            "cancel" => policies.overlap = OverlapPolicy::CancelRunning,
            "misfire-skip" => policies.misfire = MisfirePolicy::Skip { window },
            "fire-all-2" => policies.misfire = MisfirePolicy::FireAll { window, count_max: 2 },
            "chain" => definition.chain = Some(Box::new(Chain { links: Vec::new(), follows: true })),
            "released-2" => {
                schedule.change_rare(|rare| rare.judgements.push((RunId(2), Judgement::Released(second(0)))))
            }
            "own-runs" | "scarce" => {}
            "buffer-9" => policies.overlap = OverlapPolicy::BufferAll { waiting_max: 9 },
            "paused" => schedule.pause = Some(Box::default()),
            "behind" => schedule.catching_up = true,
            "just-ended" => schedule.counters.last_success = (RunId(9), second(99)).into(),
            other => panic!("{other} is no setting"),
        }
    }
    schedule.definition = definition.into();
    schedule
}

fn read_rows(rows: &str) -> (Lanes, BTreeMap<RunId, Row>) {
    let (mut lanes, mut facts) = (Lanes::default(), BTreeMap::new());
    for (number, words) in rows.split_whitespace().map(|row| row.split_once(':').unwrap()) {
        let id = RunId(number.parse().unwrap());
        let window = window_of(id.0);
        let mut row = Row {
            kind: RowKind::OnTime,
            window,
            scheduled_at: window.end,
            created_at: window.end,
            is_running: false,
            ignores_freeze: false,
            hastened_at: None,
        };
        for word in words.split(',') {
            row.is_running |= word == "running";
            row.kind = match word {
                "late" | "backlog" => RowKind::Late,
                "asked" | "manual" => RowKind::Asked,
                "stranded" => RowKind::Stranded,
                "beside" => RowKind::Beside,
                "backfill" => RowKind::Backfill,
                "repair" => RowKind::Repair,
                "running" | "retrying" | "waiting" | "ready" | "ended" => row.kind,
                other => panic!("{other} is no word of a row"),
            };
            match word {
                "running" | "retrying" => lanes.open.insert(id),
                "backfill" | "repair" if lanes.open.contains(&id) => lanes.recovering = Some(id),
                "waiting" => lanes.waiting.insert(id),
                "backlog" => lanes.backlog.insert(id),
                "backfill" => lanes.backfill.insert(id),
                "manual" => lanes.manual.insert(id),
                "ready" => lanes.ready.push(id),
                _no_lane => {}
            }
        }
        facts.insert(id, row);
    }
    (lanes, facts)
}

/// `instant ROW [SECONDS_LATE]`, `handed-back ROW`, `open ROW FROM UNTIL` or `turn`.
fn read_occasion(occasion: &str) -> Occasion {
    let words: Vec<_> = occasion.split(' ').collect();
    let number = |place: usize| words.get(place).map_or(0, |word| word.parse().unwrap());
    let row = RunId(number(1));
    match words[0] {
        "instant" => {
            Occasion::Instant { row, window: window_of(row.0), lateness: Duration::from_secs(number(2)) }
        }
        "handed-back" => Occasion::HandedBack(row),
        "open" => Occasion::WasOpen(row, (second(number(2)), second(number(3)))),
        "turn" => Occasion::Turn { order: Order::PunctualFirst, taken: 0 },
        other => panic!("{other} is no occasion"),
    }
}

fn in_words(fates: &Fates) -> String {
    let mut words =
        Vec::from_iter(fates.skips_instant.map(|reason| format!("the instant is skipped: {reason:?}")));
    words.extend(fates.cancels.iter().map(|id| format!("{id} is cancelled")));
    words.extend(fates.merges.map(|(older, newer)| format!("{older} merges into {newer}")));
    words.extend(fates.skips.iter().map(|(id, reason)| format!("{id} is skipped: {reason:?}")));
    words.extend(fates.starts.iter().map(|id| format!("{id} starts")));
    words.extend(fates.waits.iter().map(|(id, reason)| format!("{id} waits: {reason:?}")));
    words.join(", ")
}
