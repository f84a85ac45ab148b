//! Timings, rule by rule and together.

use std::sync::Arc;

use belfry_proto::v1 as pb;
use belfry_schedule::{Reader, Violations, calendar as calendar_of, compile, compile_as_written, timestamp};
use belfry_timing::HashSeed;
use pb::rule::Rule;

use super::{LIMITS, NOW, cron, hourly, problems, read, read_at, seconds, timing};

fn with(timing: pb::Timing) -> pb::Schedule {
    pb::Schedule { timing: Some(timing), ..hourly() }
}

fn read_timing(timing: &pb::Timing) -> pb::Timing {
    read(with(timing.clone())).expect("it is valid").timing.expect("a schedule has a timing")
}

fn problem(timing: &pb::Timing) -> String {
    problems(with(timing.clone()))
}

fn including(rules: Vec<Rule>) -> pb::Timing {
    timing(rules, "Europe/Berlin")
}

/// Remove the resolved expressions, which the reader has added.
fn as_given(mut timing: pb::Timing) -> pb::Timing {
    for rule in timing.include.iter_mut().chain(&mut timing.exclude) {
        if let Some(Rule::Cron(cron)) = &mut rule.rule {
            cron.resolved_expression.clear();
        }
    }
    timing
}

#[test]
fn timings_come_back_as_they_were_given() {
    let interval = pb::Interval { every: seconds(90), phase: seconds(5) };
    let at = prost_types::Timestamp { seconds: NOW / 1000 + 60, nanos: 250_000_000 };
    for rule in [cron("*/5 9-17 * * MON-FRI"), Rule::Interval(interval), Rule::AtTime(at)] {
        let given = including(vec![rule]);
        assert_eq!(as_given(read_timing(&given)), given);
    }
}

#[test]
fn normal_1_rules_that_say_the_same_are_written_in_one_way() {
    let rule = |day: &str, time: &str| {
        let weekdays = vec![pb::Weekday { day: day.into(), nth: 0 }];
        Rule::Calendar(pb::CalendarRule { weekdays, times: vec![time.into()], ..Default::default() })
    };
    let interval = |phase| Rule::Interval(pb::Interval { every: seconds(60), phase });
    let at = |nanos| Rule::AtTime(prost_types::Timestamp { seconds: NOW / 1000 + 60, nanos });
    for (one, other) in [
        (rule("mon", "09:00:00"), rule("MON", "09:00")),
        (interval(seconds(0)), interval(None)),
        (at(250_000_999), at(250_000_000)),
    ] {
        assert_eq!(read_timing(&including(vec![one])), including(vec![other]));
    }
}

#[test]
fn an_h_is_resolved_by_the_name_and_stays_resolved() {
    let given = timing(vec![cron("H H * * *")], "");
    let mut stored = read(with(given.clone())).unwrap();
    let resolved = |schedule: &pb::Schedule| match &schedule.timing.as_ref().unwrap().include[0].rule {
        Some(Rule::Cron(cron)) => cron.resolved_expression.clone(),
        other => panic!("{other:?}"),
    };
    assert!(!resolved(&stored).contains('H'));
    // As an older build may have resolved it.
    let Some(Rule::Cron(cron_of)) = &mut stored.timing.as_mut().unwrap().include[0].rule else {
        panic!("cron")
    };
    cron_of.resolved_expression = "59 23 * * *".into();
    assert_eq!(read_at(NOW, &stored, with(given)), Ok(stored.clone()));
    // Callers send back what they got, with another expression.
    let mut other = stored.clone();
    let Some(Rule::Cron(cron_of)) = &mut other.timing.as_mut().unwrap().include[0].rule else {
        panic!("cron")
    };
    cron_of.expression = "H 1 * * *".into();
    assert!(resolved(&read_at(NOW, &stored, other).unwrap()).ends_with(" 1 * * *"));
}

#[test]
fn an_instant_that_has_passed_may_stay_but_not_be_set() {
    let past = timing(vec![Rule::AtTime(timestamp(NOW - 1))], "");
    assert_eq!(
        problem(&past),
        "INVALID_FIELD schedule.timing.include[0].at_time: 2026-11-23T01:59:59.999Z must be in the future (it is 2026-11-23T02:00:00Z) and before the year 2101; to run a one-off of the past at once, give `schedule create` or `set` --allow-past (allow_past in the API)"
    );
    for (seconds, nanos, why) in [
        (i64::MIN, 0, "is not a time"),
        (i64::MAX, 999_999_999, "is not a time"),
        (NOW, i32::MIN, "is not a time"),
        (NOW, 1_000_000_000, "is not a time"),
        (-1, 0, "must be in the future"),
        (253_402_300_800, 0, "before the year 2101"),
        (i64::MAX / 1000, 0, "before the year 2101"),
    ] {
        let at = prost_types::Timestamp { seconds, nanos };
        let refused = problem(&timing(vec![Rule::AtTime(at)], ""));
        assert!(refused.contains(why), "{seconds} {nanos}: {refused}");
    }
    let stored = read_at(NOW - 2, &pb::Schedule::default(), with(past.clone())).unwrap();
    assert_eq!(read_at(NOW, &stored, with(past)), Ok(stored));
}

#[test]
fn timings_are_refused_with_field_and_way_out() {
    assert_eq!(
        problem(&pb::Timing::default()),
        "INVALID_FIELD schedule.timing.include: is empty: give at least one rule"
    );
    let refused = problem(&timing(vec![cron("61 * * * *")], ""));
    assert!(
        refused.starts_with("INVALID_CRON schedule.timing.include[0].cron.expression: column 1: `61`"),
        "{refused}"
    );
    let refused = problem(&timing(vec![cron("0 0 30 2 *")], ""));
    assert!(refused.contains("never fires") && refused.contains("--allow-never"), "{refused}");
    assert_eq!(
        problem(&timing(vec![cron("* * * * *")], "Europe/Berlni")),
        "INVALID_FIELD schedule.timing.time_zone: unknown time zone `Europe/Berlni`: did you mean `Europe/Berlin`?"
    );
    for (every, why) in [
        (None, "every: is required"),
        (seconds(0), "every: 0s is not between "),
        (seconds(-5), "every: must not be negative"),
        (seconds(i64::MIN), "every: must not be negative"),
        (seconds(i64::MAX), "is not between "),
        (Some(prost_types::Duration { seconds: i64::MAX, nanos: i32::MAX }), "nanos must be from 0 to"),
        (Some(prost_types::Duration { seconds: 5, nanos: i32::MIN }), "every: must not be negative"),
        (Some(prost_types::Duration { seconds: 5, nanos: 1 }), "every: must be whole milliseconds"),
    ] {
        let refused = problem(&timing(vec![Rule::Interval(pb::Interval { every, phase: None })], ""));
        assert!(refused.contains(why), "{refused}");
    }
    assert_eq!(
        problems(pb::Schedule { timing: None, ..hourly() }),
        "INVALID_FIELD schedule.timing: is required: say when the schedule fires"
    );
}

#[test]
fn a_composition_comes_back_as_it_was_given() {
    let month_end = pb::CalendarRule {
        months: vec![3, 12],
        month_days: vec![-1],
        weekdays: vec![pb::Weekday { day: "MON".into(), nth: 0 }, pb::Weekday { day: "FRI".into(), nth: -1 }],
        times: vec!["09:00".into(), "17:30:15".into()],
        ..Default::default()
    };
    let mut given = including(vec![
        cron("0 3 * * *"),
        Rule::Calendar(month_end),
        Rule::AtLocalTime("2026-12-24T18:00".into()),
    ]);
    given.exclude = vec![pb::Rule { rule: Some(cron("0 3 25 12 *")) }];
    given.calendars =
        vec![pb::CalendarUse { calendar: "holidays".into(), mode: pb::calendar_use::Mode::Freeze.into() }];
    given.start_time = Some(timestamp(NOW + 1000));
    given.end_time = Some(timestamp(NOW + 90 * 86_400_000));
    given.spread = seconds(300);
    let stored = read(with(given.clone())).unwrap();
    assert_eq!(as_given(stored.timing.clone().unwrap()), given);
    // An instant that has passed meanwhile may stay.
    let later = NOW + 365 * 86_400_000;
    assert_eq!(read_at(later, &stored, with(given)), Ok(stored));
}

#[test]
fn what_does_not_fit_together_is_said() {
    let delay = Rule::FixedDelay(pb::FixedDelay { delay: seconds(60) });
    let beside = problem(&including(vec![delay.clone(), cron("* * * * *")]));
    assert!(
        beside.contains("schedule.timing.include: a fixed delay cannot be combined with other rules"),
        "{beside}"
    );
    let alone = read_timing(&including(vec![delay]));
    assert!(compile(&alone, &[]).unwrap_err().to_string().contains("has no instants of its own"));
    let nothing = pb::Timing {
        exclude: vec![pb::Rule { rule: Some(cron("* * * * *")) }],
        ..including(vec![cron("0 * * * *")])
    };
    let over = pb::Timing { end_time: Some(timestamp(NOW - 1)), ..including(vec![cron("0 * * * *")]) };
    for timing in [nothing, over] {
        let refused = problem(&timing);
        assert!(refused.contains("schedule.timing: has no instant from now on"), "{refused}");
    }
    let twice = pb::CalendarUse { calendar: "c".into(), mode: 1 };
    let calendars = vec![twice.clone(), twice, pb::CalendarUse { calendar: "a b".into(), mode: 0 }];
    let refused = problem(&pb::Timing { calendars, ..including(vec![cron("0 * * * *")]) });
    assert_eq!(refused.lines().count(), 3, "{refused}");
    let many = problem(&including(vec![cron("0 * * * *"); 65]));
    assert!(many.contains("at most 64"), "{many}");
}

#[test]
fn calendar_rules_are_refused_with_field_and_way_out() {
    let problem = |rule: pb::CalendarRule| problem(&including(vec![Rule::Calendar(rule)]));
    let times = vec!["09:00".to_owned()];
    let none = problem(pb::CalendarRule::default());
    assert!(none.contains("include[0].calendar.times"), "{none}");
    let day = pb::Weekday { day: "Monday!".into(), nth: 0 };
    let odd = problem(pb::CalendarRule { weekdays: vec![day], times: times.clone(), ..Default::default() });
    assert!(odd.contains("calendar.weekdays: `Monday!` is not a day"), "{odd}");
    let far = problem(pb::CalendarRule { month_days: vec![32], times: times.clone(), ..Default::default() });
    assert!(far.contains("calendar.month_days"), "{far}");
    let late = problem(pb::CalendarRule { times: vec!["24:00".into()], ..Default::default() });
    assert!(late.contains("calendar.times: `24:00` is not a time of day"), "{late}");
    let never = pb::CalendarRule { months: vec![2], month_days: vec![30], times, ..Default::default() };
    assert!(problem(never).contains("never fires"));
}

#[test]
fn by_hand_is_stored_as_a_rule_that_all_releases_read() {
    let stored = pb::Schedule::default();
    let seed = HashSeed::new("n", "s");
    let reader = Reader { limits: LIMITS, seed, now: Some(NOW), stored: &stored };
    let mut found = Violations::default();
    let [short, long] = [cron("@by-hand"), belfry_schedule::by_hand()]
        .map(|rule| reader.timing(Some(timing(vec![rule], "")), &mut found).unwrap());
    assert_eq!((found.count(), &short), (0, &long));
    assert!(belfry_schedule::is_by_hand(&short));
}

#[test]
fn without_a_clock_only_allow_never_excuses_a_timing_without_instants() {
    let read = |timing: pb::Timing| {
        let (stored, mut found) = (pb::Schedule::default(), Violations::default());
        let seed = HashSeed::new("ns", "name");
        Reader { limits: LIMITS, seed, now: None, stored: &stored }.timing(Some(timing), &mut found);
        found.check().map_err(|found| found.to_string())
    };
    let once = timing(vec![Rule::AtTime(timestamp(NOW))], "");
    assert_eq!(read(once.clone()), Ok(()));
    let exclude = vec![pb::Rule { rule: Some(cron("0 2 * * *")) }];
    let nothing = "schedule.timing: has no instant: loosen its exclusions, its start or its end";
    assert_eq!(read(pb::Timing { exclude: exclude.clone(), ..once }), Err(nothing.into()));
    let by_hand = pb::Cron { expression: "0 2 1 * *".into(), allow_never: true, ..Default::default() };
    assert_eq!(read(pb::Timing { exclude, ..timing(vec![Rule::Cron(by_hand)], "") }), Ok(()));
}

#[test]
fn a_timing_as_written_warns_of_its_text_and_has_the_instants_of_its_normal_form() {
    let written = timing(vec![cron("H/7 * * * *")], "");
    let as_written = compile_as_written(&written, HashSeed::new("ns", "name")).unwrap();
    let warnings: Vec<String> = as_written.warnings().iter().map(ToString::to_string).collect();
    assert!(matches!(&warnings[..], [one] if one.contains("the step of `H/7`")), "{warnings:?}");
    assert_eq!(as_written, compile(&read_timing(&written), &[]).unwrap());
}

#[test]
fn a_mode_of_a_newer_release_is_called_unknown() {
    let used = |mode| {
        let calendars = vec![pb::CalendarUse { calendar: "holidays".into(), mode }];
        pb::Timing { calendars, ..timing(vec![cron("0 * * * *")], "") }
    };
    let calendar =
        pb::Calendar { name: "holidays".into(), days: vec!["2026-12-25".into()], ..Default::default() };
    let calendar = Arc::new(calendar_of(&calendar).unwrap());
    for (mode, why) in [
        (9, "unknown mode 9: this release supports INCLUDE, EXCLUDE and FREEZE"),
        (0, "is required: INCLUDE, EXCLUDE or FREEZE"),
    ] {
        let expected = format!("schedule.timing.calendars[0].mode: {why}");
        assert_eq!(compile(&used(mode), std::slice::from_ref(&calendar)).unwrap_err().to_string(), expected);
        assert_eq!(problem(&used(mode)), format!("INVALID_FIELD {expected}"));
    }
}

#[test]
fn a_quartz_rule_is_kept_as_written_and_refused_by_its_field() {
    let quartz = |expression: &str, allow_never| {
        including(vec![Rule::Quartz(pb::Quartz { expression: expression.into(), allow_never })])
    };
    let weekdays = quartz("0 0 9 ? * 2-6", false);
    assert_eq!(read_timing(&weekdays), weekdays);
    let ours = read_timing(&including(vec![cron("0 9 * * MON-FRI")]));
    assert_eq!(compile(&weekdays, &[]).unwrap(), compile(&ours, &[]).unwrap());
    let last = problem(&quartz("0 0 9 L * ?", false));
    assert!(
        last.starts_with("INVALID_CRON schedule.timing.include[0].quartz.expression: column 7: "),
        "{last}"
    );
    for (expression, why) in
        [("0 0 9 30 2 ?", "never fires"), ("0 0 9 * * ? 1999", "has no instant from now on")]
    {
        assert!(problem(&quartz(expression, false)).contains(why), "{expression}");
        assert_eq!(read_timing(&quartz(expression, true)), quartz(expression, true));
    }
}

#[test]
fn an_expression_of_robfig_is_stored_as_a_rule_with_its_meaning() {
    let robfig = |text: &str| {
        Rule::Cron(pb::Cron {
            expression: text.into(),
            dialect: pb::cron::Dialect::Robfig.into(),
            ..Default::default()
        })
    };
    for (text, rule, zone) in [
        ("0 3 */2 * TUE", cron("0 3 1-31/2 * TUE"), "Europe/Berlin"),
        ("CRON_TZ=Asia/Tokyo 30 0 6 * * ?", cron("30 0 6 * * *"), "Asia/Tokyo"),
        ("TZ=Local @daily", cron("@daily"), "Europe/Berlin"),
        ("@every 1m30.5s", Rule::Interval(pb::Interval { every: seconds(90), phase: None }), "Europe/Berlin"),
    ] {
        assert_eq!(as_given(read_timing(&including(vec![robfig(text)]))), timing(vec![rule], zone), "{text}");
    }
    assert!(problem(&including(vec![robfig("0 0 * * 7")])).contains("include[0].cron.expression"));
    let two_zones = including(vec![robfig("TZ=UTC @daily"), robfig("TZ=Asia/Tokyo @daily")]);
    assert!(problem(&two_zones).contains("one zone"));
}

#[test]
fn an_expression_of_spring_is_stored_as_a_rule_with_its_meaning() {
    let spring = |text: &str| {
        let dialect = pb::cron::Dialect::Spring.into();
        including(vec![Rule::Cron(pb::Cron { expression: text.into(), dialect, ..Default::default() })])
    };
    let first_monday = pb::Quartz { expression: "0 0 12 1-7 * MON".into(), allow_never: false };
    let before_last = belfry_schedule::parse_calendar_rule("days=-4 times=09:00").unwrap();
    for (text, rule) in [
        ("0 0 9 ? * 2", cron("0 0 9 * * TUE")),
        ("0 0 12 1-7 * MON", Rule::Quartz(first_monday)),
        ("0 0 9 L-3 * *", Rule::Calendar(before_last)),
    ] {
        assert_eq!(read_timing(&spring(text)), read_timing(&including(vec![rule])), "{text}");
    }
    assert!(problem(&spring("0 9 * * *")).contains("include[0].cron.expression"));
}
