//! Tests of incidents: each plays a series of judgements, and checks the messages.

use std::ops::Range;

use super::*;
use crate::now::tests::lost;

/// A cause of a kind with its subject and its members. A long pause can wait.
fn cause(cause: Cause, subject: &str, members: Range<u64>) -> Finding {
    let concern = pb::Concern {
        cause: cause.into(),
        text: subject.to_owned(),
        schedule_count: members.end - members.start,
        schedules: members.clone().take(5).map(|member| format!("s{member}")).collect(),
        can_wait: cause == Cause::LongPause,
        ..Default::default()
    };
    Finding {
        key: format!("{} {subject}", cause.as_str_name()),
        concern,
        members: members.collect(),
        ..Finding::default()
    }
}

fn dead(members: Range<u64>) -> Finding {
    cause(Cause::NoExecutor, "pool", members)
}

fn failing(member: u64) -> Finding {
    cause(Cause::Failing, &format!("s{member}"), member..member + 1)
}

fn sees(findings: impl IntoIterator<Item = Finding>) -> Option<Findings> {
    Some(Findings::new(findings.into_iter().collect(), []))
}

fn well() -> Option<Findings> {
    sees([])
}

fn unproven(cause: Cause, member: u64) -> Option<Findings> {
    Some(Findings::new(Vec::new(), [(cause, member)]))
}

/// Judges every 2 seconds. Each phase lasts up to its second. The receiver takes each message at once.
fn sent_by(
    wishes: ChannelSettings,
    phases: impl IntoIterator<Item = (i64, Option<Findings>)>,
) -> Vec<String> {
    sent_after(Duration::ZERO, wishes, phases)
}

/// One judgement. A resolution has the words of the last message.
fn judge(
    memory: &mut ChannelMemory,
    quiet_for: Duration,
    wishes: ChannelSettings,
    seen: Option<&Findings>,
    now: UnixMillis,
) {
    decide(memory, wishes, seen, now);
    resolve_by(memory, |_, last| IncidentEnd { text: last.text.clone(), quiet_for }, now);
}

/// The messages of a channel whose incidents must be quiet for `quiet_for`.
fn sent_after(
    quiet_for: Duration,
    wishes: ChannelSettings,
    phases: impl IntoIterator<Item = (i64, Option<Findings>)>,
) -> Vec<String> {
    let (mut memory, mut second, mut sent) = (ChannelMemory::default(), 0, Vec::new());
    for (until, seen) in phases {
        while second < until {
            judge(&mut memory, quiet_for, wishes, seen.as_ref(), UnixMillis(second * 1000));
            let line = |it: Notice| format!("{second} {:?} {} {}", it.kind(), it.schedule_count, it.text);
            sent.extend(memory.outbox.drain(..).map(line));
            second += 2;
        }
    }
    sent
}

fn sent(phases: impl IntoIterator<Item = (i64, Option<Findings>)>) -> Vec<String> {
    sent_by(ChannelSettings::default(), phases)
}

#[test]
fn a_cause_opens_once_and_closes_once() {
    let phases = [(2, sees([dead(0..10)])), (100, sees([dead(0..10_000)])), (200, well())];
    assert_eq!(sent(phases), ["4 Opened 10000 pool", "110 Resolved 10000 pool"]);
}

#[test]
fn a_moment_is_no_incident_and_flapping_is_one() {
    assert_eq!(
        sent([
            (2, sees([dead(0..3)])),
            (100, unproven(Cause::NoExecutor, 0)),
            (102, sees([dead(0..3)])),
            (200, well())
        ]),
        [""; 0]
    );
    let flaps = (0..30).flat_map(|turn| [(turn * 10 + 2, sees([dead(0..3)])), (turn * 10 + 10, well())]);
    assert_eq!(sent(flaps.chain([(400, well())])), ["10 Opened 3 pool", "302 Resolved 3 pool"]);
}

#[test]
fn new_members_are_announced_once_a_minute_and_recovered_ones_are_not() {
    let phases =
        [(10, 0..1), (20, 0..2), (70, 0..3), (200, 0..4), (250, 1..4), (290, 0..4), (400, 1..4), (500, 0..4)];
    assert_eq!(
        sent(phases.map(|(until, members)| (until, sees([dead(members)])))),
        ["4 Opened 1 pool", "64 Updated 3 pool", "124 Updated 4 pool", "400 Updated 4 pool"]
    );
}

#[test]
fn a_cause_gets_reminders_while_it_lasts() {
    let wishes = ChannelSettings { remind: Some(Duration::from_secs(100)), ..ChannelSettings::default() };
    assert_eq!(
        sent_by(wishes, [(250, sees([failing(1)])), (500, well())]),
        ["4 Opened 1 s1", "104 Reminder 1 s1", "204 Reminder 1 s1", "260 Resolved 1 s1"]
    );
}

#[test]
fn incident_1_time_without_sight_closes_nothing() {
    let phases =
        [(10, sees([dead(0..3)])), (18, well()), (100, None), (106, well()), (120, sees([dead(0..3)]))];
    assert_eq!(sent(phases), ["4 Opened 3 pool"]);
}

#[test]
fn incident_2_a_repeat_that_runs_is_no_all_clear() {
    let phases = [
        (10, sees([failing(1)])),
        (500, unproven(Cause::Failing, 1)),
        (600, sees([failing(1)])),
        (700, well()),
    ];
    assert_eq!(sent(phases), ["4 Opened 1 s1", "610 Resolved 1 s1"]);
}

#[test]
fn incident_2_a_cause_that_changes_is_an_update() {
    let phases = [
        (10, sees([dead(1..3)])),
        (200, sees([failing(1), failing(2)])),
        (300, sees([failing(2)])),
        (400, well()),
    ];
    assert_eq!(
        sent(phases),
        ["4 Opened 2 pool", "70 Updated 1 s1", "76 Opened 1 s2", "210 Resolved 1 s1", "310 Resolved 1 s2"]
    );
}

#[test]
fn incident_2_a_schedule_that_failed_before_does_not_keep_a_dead_pool_open() {
    let hidden = Some(Findings::new(vec![dead(0..9)], [(Cause::Failing, 1)]));
    let phases = [(10, sees([failing(1)])), (100, hidden), (200, sees([failing(1)]))];
    assert_eq!(sent(phases), ["4 Opened 1 s1", "14 Opened 9 pool", "110 Resolved 9 pool"]);
}

#[test]
fn incident_2_a_backlog_that_drains_is_no_news() {
    let overdue = |member: u64| cause(Cause::Overdue, &format!("s{member}"), member..member + 1);
    let drain = (0..10).map(|turn| (130 + 30 * turn as i64, sees((turn * 10..100).map(overdue))));
    let phases = [(100, sees([dead(0..100)]))].into_iter().chain(drain).chain([(500, well())]);
    assert_eq!(sent(phases), ["4 Opened 100 pool", "410 Resolved 100 pool"]);
}

#[test]
fn incident_3_many_causes_of_a_kind_are_one_incident() {
    let phases = [(100, sees((0..300).map(failing))), (200, sees((0..301).map(failing))), (300, well())];
    assert_eq!(
        sent(phases),
        [
            "4 Opened 300 s0 (and 299 more causes)",
            "104 Opened 1 s300",
            "210 Resolved 300 s0 (and 299 more causes)",
            "210 Resolved 1 s300",
        ]
    );
    let one_by_one = sent((1..40).map(|count| (70 * count as i64, sees((0..count).map(failing)))));
    assert_eq!(one_by_one.iter().filter(|line| line.contains("Opened")).count(), INCIDENTS_MAX + 1);
    assert!(one_by_one.last().unwrap().contains("s20 (and 18 more causes)"), "{one_by_one:?}");
}

#[test]
fn a_cause_that_can_wait_wakes_nobody_and_hides_no_urgent_one() {
    let paused = || sees([cause(Cause::LongPause, "paused", 1..2)]);
    let phases = || [(100, paused()), (200, sees([failing(1)])), (400, paused()), (500, well())];
    let pager = ChannelSettings {
        urgent_only: true,
        remind: Some(Duration::from_secs(150)),
        ..ChannelSettings::default()
    };
    assert_eq!(sent_by(pager, phases()), ["104 Opened 1 s1", "410 Resolved 1 s1"]);
    assert_eq!(
        sent(phases()),
        [
            "4 Opened 1 paused",
            "104 Opened 1 s1",
            "110 Resolved 1 paused",
            "260 Updated 1 paused",
            "410 Resolved 1 paused"
        ]
    );
}

#[test]
fn a_receiver_that_is_away_gets_the_beginning_and_the_end() {
    let (mut memory, wishes) = (
        ChannelMemory::default(),
        ChannelSettings { remind: Some(UPDATE_EVERY), ..ChannelSettings::default() },
    );
    for second in (0..1000).step_by(2) {
        let seen = if second < 900 { sees([dead(0..second + 1)]) } else { well() };
        judge(&mut memory, Duration::ZERO, wishes, seen.as_ref(), UnixMillis(second as i64 * 1000));
    }
    let queued: Vec<_> = memory.outbox.iter().map(|it| (it.kind(), &*it.id, &*it.thread)).collect();
    assert_eq!(queued, [(Kind::Opened, "0-0-0", "0-0-0"), (Kind::Resolved, "0-0-0-1", "0-0-0")]);
}

#[test]
fn a_flapping_schedule_is_one_incident_that_hides_no_other_trouble() {
    let flaps = (0..32).flat_map(|turn| [(turn * 40 + 20, sees([failing(1)])), (turn * 40 + 40, well())]);
    assert_eq!(
        sent_after(
            Duration::from_secs(60),
            ChannelSettings::default(),
            flaps.chain([(1400, sees([dead(1..2)]))])
        ),
        ["4 Opened 1 s1", "1284 Opened 1 pool", "1320 Resolved 1 s1"]
    );
    let owing = || sees([cause(Cause::NotServed, "s1", 1..2)]);
    let flaps = (0..9).flat_map(|turn| [(turn * 200 + 100, sees([failing(1)])), (turn * 200 + 200, owing())]);
    assert_eq!(sent(flaps), ["4 Opened 1 s1"]);
}

const UNKNOWN: &str = "ops/pay may or may not have done the work: the result is unknown";

#[test]
fn incident_4_new_unknown_runs_open_an_incident_that_ends_by_itself() {
    let phases =
        [(20, lost([0])), (30, lost([0, 20])), (200, lost([0, 20, 30])), (300, lost([0])), (400, well())];
    assert_eq!(
        sent(phases),
        [
            format!("4 Opened 1 {UNKNOWN}"),
            format!("64 Opened 1 {UNKNOWN} (2 runs)"),
            format!("210 Resolved 1 {UNKNOWN} (2 runs)"),
            format!("310 Resolved 1 {UNKNOWN}"),
        ]
    );
}

#[test]
fn incident_4_a_full_channel_still_opens_one() {
    let phase = |count: u32| {
        let mut seen = lost(0..count).unwrap();
        seen.unsettled.iter_mut().for_each(|run| run.schedule_id.0 += run.run_id.0);
        seen.found.extend((0..u64::from(count)).map(failing));
        (i64::from(count) * 70, Some(seen))
    };
    let lines = sent((1..=25).map(phase));
    let count = |words: &str| lines.iter().filter(|line| line.contains(words)).count();
    assert_eq!(count("Opened 1 ops/pay"), 25);
    assert_eq!(count("Resolved 1 merged"), 25 - unknown::ANNOUNCED_MAX);
}

#[test]
fn incident_4_an_incident_of_an_older_leader_covers_only_the_runs_before_its_message() {
    let mut memory = ChannelMemory::default();
    for second in [0, 4] {
        decide(&mut memory, ChannelSettings::default(), lost([0]).as_ref(), UnixMillis(second * 1000));
    }
    memory.incidents[0].runs.clear();
    decide(&mut memory, ChannelSettings::default(), lost([0, 50]).as_ref(), UnixMillis(100_000));
    assert_eq!(memory.incidents.iter().map(|it| it.runs.clone()).collect::<Vec<_>>(), [[0], [50]]);
}

#[test]
fn new_owed_periods_are_announced_with_their_count_ever_more_rarely() {
    let owing = |count: u32| {
        let mut finding = failing(1);
        finding.work.owed_count = count.into();
        finding.work.newest_at = UnixMillis(count.into());
        sees([finding])
    };
    let minutely = (1..=45).map(|count| (i64::from(count) * 60, owing(count)));
    assert_eq!(
        sent(minutely.chain([(40_000, owing(45)), (40_100, owing(46))])),
        [
            "4 Opened 1 s1",
            "304 Updated 1 s1; 6 owed periods so far",
            "1520 Updated 1 s1; 26 owed periods so far",
            "7600 Updated 1 s1; 45 owed periods so far",
            "40000 Updated 1 s1; 46 owed periods so far",
        ]
    );
}

fn failed(times: u32) -> Finding {
    let mut finding = failing(1);
    finding.work.tolerable_failures = Some(times);
    finding.work.subjects.insert("s1".into());
    finding
}

fn deadline(kind: Cause, awaited: &str) -> Finding {
    let mut finding = cause(kind, &format!("s2 {kind:?}: {awaited}"), 2..3);
    finding.work.subjects.insert(awaited.into());
    finding
}

#[test]
fn tolerated_failures_open_nothing_and_hide_no_deadline() {
    let wishes = ChannelSettings { after_failures: 3, ..ChannelSettings::default() };
    let phases = [(100, sees([failed(2)])), (200, sees([failed(3)])), (300, well())];
    assert_eq!(sent_by(wishes, phases), ["104 Opened 1 s1", "210 Resolved 1 s1"]);
    let phases = [(100, sees([failed(1), deadline(Cause::AtRisk, "s1")]))];
    assert_eq!(sent_by(wishes, phases), ["4 Opened 1 s2 AtRisk: s1"]);
    assert_eq!(sent_by(wishes, [(100, lost([0]))]).len(), 1);
}

#[test]
fn incident_5_a_failed_head_and_its_deadline_are_one_incident_until_both_are_over() {
    let phases = [
        (100, sees([failed(1), deadline(Cause::AtRisk, "s1")])),
        (200, sees([failed(1), deadline(Cause::NotDone, "s1")])),
        (600, sees([deadline(Cause::NotDone, "its own run")])),
        (700, well()),
    ];
    assert_eq!(
        sent(phases),
        ["4 Opened 1 s1; s2 AtRisk", "100 Updated 1 s1; s2 NotDone", "610 Resolved 1 s1; s2 NotDone"]
    );
    assert_eq!(sent([(100, sees([failed(1), deadline(Cause::AtRisk, "s3")]))]).len(), 2);
}

#[test]
fn incident_5_an_incident_that_looks_over_remembers_its_deadline_and_takes_no_new_one() {
    let both = || sees([failed(1), deadline(Cause::NotDone, "s1")]);
    let mut memory = ChannelMemory::default();
    for (second, seen) in [(0, both()), (4, both()), (6, well()), (90, sees([deadline(Cause::AtRisk, "s3")]))]
    {
        decide(&mut memory, ChannelSettings::default(), seen.as_ref(), UnixMillis(second * 1000));
        assert_eq!(memory.incidents[0].late, [2]);
    }
    assert_eq!(memory.incidents.len(), 2);
}

const REST: Duration = Duration::from_secs(1000);

#[test]
fn incident_5_the_first_risk_and_the_first_miss_are_news_after_a_relapse() {
    let both = |kind| sees([failed(1), deadline(kind, "s1")]);
    let flap = |at: i64| [(at, well()), (at + 100, both(Cause::AtRisk)), (at + 200, both(Cause::NotDone))];
    let phases = [(10, sees([failed(1)]))].into_iter().chain(flap(100)).chain(flap(400));
    assert_eq!(
        sent_after(REST, ChannelSettings::default(), phases),
        ["4 Opened 1 s1", "100 Updated 1 s1; s2 AtRisk", "200 Updated 1 s1; s2 NotDone"]
    );
    let own = |kind| sees([deadline(kind, "s1")]);
    let flap = |at: i64| [(at, well()), (at + 100, own(Cause::AtRisk)), (at + 200, own(Cause::NotDone))];
    let phases = [(10, own(Cause::AtRisk))].into_iter().chain(flap(100)).chain(flap(400));
    assert_eq!(
        sent_after(REST, ChannelSettings::default(), phases),
        ["4 Opened 1 s2 AtRisk: s1", "260 Updated 1 s2 NotDone: s1"]
    );
}

#[test]
fn a_resting_incident_takes_no_other_schedule_and_no_other_cause() {
    let full = |members| cause(Cause::NoSlot, "pool", members);
    for new in [full(2..3), dead(1..2)] {
        let phases = [
            (10, sees([full(1..2)])),
            (90, well()),
            (100, unproven(Cause::NoExecutor, 1)),
            (200, sees([new])),
        ];
        assert_eq!(
            sent_after(REST, ChannelSettings::default(), phases),
            ["4 Opened 1 pool", "104 Opened 1 pool"]
        );
    }
}

#[test]
fn resting_incidents_have_a_limit_of_their_own() {
    let phases = (1..=25).map(|turn| (20 * turn as i64, sees([failing(turn)])));
    let lines = sent_after(REST, ChannelSettings::default(), phases);
    let count = |words: &str| lines.iter().filter(|line| line.contains(words)).count();
    assert_eq!((count("Opened"), count("Resolved")), (25, 24 - RESTING_MAX));
}

#[test]
fn incident_1_a_rest_outlasts_a_time_without_sight_but_does_not_end_in_it() {
    let phases = [(10, sees([failing(1)])), (900, well()), (1100, None), (1200, well())];
    assert_eq!(sent_after(REST, ChannelSettings::default(), phases), ["4 Opened 1 s1", "1108 Resolved 1 s1"]);
}

/// A memory with the opening of second 4 in its outbox.
fn opened(seen: Option<&Findings>) -> ChannelMemory {
    let mut memory = ChannelMemory::default();
    for at in [0, 4000] {
        decide(&mut memory, ChannelSettings::default(), seen, UnixMillis(at));
    }
    memory
}

#[test]
fn an_ending_is_read_rarely_and_an_unheard_incident_does_not_rest() {
    for (is_heard, resolved_at, expected_reads) in [(true, 1_010_000, 9), (false, 20_000, 1)] {
        let mut memory = opened(sees([failing(1)]).as_ref());
        if is_heard {
            memory.outbox.clear();
        }
        let reads = std::cell::Cell::new(0);
        let ending = |_: &Incident, _: &Notice| {
            reads.set(reads.get() + 1);
            IncidentEnd { text: String::new(), quiet_for: REST }
        };
        for now in (10_000..1_100_000).step_by(2000).map(UnixMillis) {
            decide(&mut memory, ChannelSettings::default(), well().as_ref(), now);
            resolve_by(&mut memory, ending, now);
        }
        let end = memory.outbox.pop().unwrap();
        assert_eq!(
            (end.unix_ms, end.ended_unix_ms, reads.get()),
            (resolved_at, Some(10_000), expected_reads)
        );
    }
}

#[test]
fn owed_work_that_an_older_leader_has_announced_is_no_news() {
    let mut finding = failing(1);
    finding.work.newest_at = UnixMillis(1);
    let seen = sees([finding]);
    let mut memory = opened(seen.as_ref());
    memory.incidents[0].newest_unix_ms = 0;
    memory.outbox.clear();
    decide(&mut memory, ChannelSettings::default(), seen.as_ref(), UnixMillis(900_000));
    assert_eq!(memory.outbox, []);
}

#[test]
fn incident_4_a_schedule_that_loses_each_run_wakes_ever_more_rarely_and_delays_no_other() {
    let mut memory = opened(lost([0]).as_ref());
    let mut minutes = Vec::new();
    for minute in 1..=150 {
        let mut seen = lost(0..=minute).unwrap();
        if minute == 150 {
            seen.unsettled[150].schedule_id.0 += 1;
        }
        for after in [0, 4000] {
            decide(
                &mut memory,
                ChannelSettings::default(),
                Some(&seen),
                UnixMillis(i64::from(minute) * 60_000 + after),
            );
        }
        minutes.extend(memory.outbox.drain(..).map(|notice| notice.unix_ms / 60_000));
    }
    assert_eq!(minutes, [0, 1, 6, 26, 86, 146, 150]);
}

#[test]
fn incident_6_an_error_that_an_older_leader_has_keyed_by_its_text_opens_no_second_incident() {
    let alike =
        |key: &str, pattern: &str| Finding { pattern: pattern.into(), ..cause(Cause::Failing, key, 1..3) };
    let phases = [(10, sees([alike("db:5432", "")])), (200, sees([alike("db:#", "db:#")]))];
    assert_eq!(sent(phases), ["4 Opened 2 db:5432"]);
}

#[test]
fn one_repair_is_advised_only_within_a_namespace() {
    let owing = |namespace| {
        let scope = crate::repairable::Scope { namespace: Some(namespace), schedule: None, selector: "" };
        Finding { repair_all: Some(scope.repair()), ..failing(1) }
    };
    let step = |other| describe(&[&owing("shop"), &owing(other)], Notice::default()).next_step;
    assert!(step("shop").contains("belfry repair -N shop "));
    assert!(step("ops").contains("`belfry report -N -`"));
}

fn failing_with(member: u64, error: u32, owes_each: bool) -> Finding {
    let (mut finding, name) = (failing(member), format!("s{member}"));
    finding.concern.text = format!("{name}: error {error}.");
    let error = Some((error, format!("error {error}.")));
    finding.work.failures.push(crate::now::Failure { member, name, owes_each, error });
    finding
}

#[test]
fn incident_6_a_failure_with_an_error_of_its_own_pages_by_name() {
    let first = |count: u32| sees((0..count).map(|it| failing_with(it.into(), it, false)));
    assert_eq!(
        sent([(12, first(1)), (24, first(2)), (100, first(3)), (200, first(4))]),
        [
            "4 Opened 1 s0: error 0.",
            "16 Opened 1 s1: error 1.",
            "28 Opened 1 s2: error 2.",
            "104 Opened 1 s3: error 3.",
        ]
    );
}

#[test]
fn incident_8_a_changed_error_is_news_and_ever_new_ones_flood_nobody() {
    let with = |error| sees([failing_with(1, error, false)]);
    assert_eq!(
        sent([(100, with(1)), (200, with(2)), (300, with(1)), (400, with(2))]),
        ["4 Opened 1 s1: error 1.", "100 Updated 1 s1: error 2."]
    );
    let hour = sent((1..360).map(|turn| (10 * i64::from(turn), with(turn))));
    assert_eq!(hour.len(), 8, "{hour:?}");
}

#[test]
fn incident_8_each_schedule_that_owes_each_period_is_named_and_again_after_its_repair() {
    let among = |count| sees((0..count).map(|member| failing_with(member, 1, member > 0)));
    let lines = sent([(1000, among(300))]);
    assert_eq!(lines.len(), 2, "{lines:?}");
    let words: BTreeSet<_> = lines.iter().flat_map(|line| line.split([' ', ','])).collect();
    assert!((1..300).all(|member| words.contains(format!("s{member}").as_str())));
    let lines = sent([(100, among(7)), (200, among(6)), (290, among(7))]);
    assert!(lines.len() == 2 && lines.iter().all(|line| line.ends_with(" s6")), "{lines:?}");
}

#[test]
fn incident_8_an_error_is_not_quoted_by_a_longer_one() {
    let exits = |member, code| {
        let mut finding = failing_with(member, code, false);
        finding.work.failures[0].error = Some((code, format!("error {code}")));
        finding
    };
    let lines =
        sent([(100, sees([exits(0, 137), exits(1, 1)].into_iter().chain((2..6).map(|it| exits(it, 137)))))]);
    assert!(lines[0].ends_with("among them s1 (error 1)"), "{lines:?}");
}

#[test]
fn incident_8_an_error_without_room_comes_in_the_next_update() {
    let lines = sent([(9000, sees((0..45).map(|it| failing_with(it.into(), it, false))))]);
    assert_eq!(lines.len(), 2, "{lines:?}");
    assert!((0..45).all(|it| lines.concat().contains(&format!("error {it}."))), "{lines:?}");
}

#[test]
fn incident_8_a_noisy_schedule_hides_neither_the_changed_error_nor_the_relapse_of_another() {
    // So many causes share an incident.
    let noisy =
        |turn| [failing_with(1, turn, false)].into_iter().chain((3..8).map(|it| failing_with(it, 1, false)));
    let both = |turn| sees(noisy(turn).chain([failing_with(2, 1000 + turn / 300, false)]));
    let changed = sent((1..370).map(|turn| (10 * i64::from(turn), both(turn)))).pop().unwrap();
    assert!(changed.starts_with("2990 ") && changed.ends_with("s2 (error 1001.)"), "{changed}");
    let again = sent([(100, both(1)), (150, sees(noisy(1))), (900, both(1))]);
    assert_eq!(again[1..], ["304 Updated 7 s1: error 1. (and 6 more causes); among them s2"]);
}

#[test]
fn incident_8_owed_work_in_an_incident_of_another_family_is_named_once() {
    let mut cancelled = failing_with(1, 1, true);
    cancelled.work.is_left_by_person = true;
    let lines = sent([(10, sees([dead(1..3)])), (900, sees([dead(2..3), cancelled]))]);
    assert_eq!(lines.len(), 2, "{lines:?}");
}
