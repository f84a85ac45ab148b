use clap::Parser;
use serde_json::{Value, json};

use super::*;
use crate::commands::schedule::definition::DefinitionArgs;

const HOUR: i64 = 3_600_000;
/// 2026-11-23T02:00:00Z.
const FROM: i64 = 1_795_399_200_000;

fn parse<T: Args>(flags: &str) -> T {
    #[derive(Parser)]
    struct Line<T: Args> {
        #[command(flatten)]
        args: T,
    }
    Line::try_parse_from(["belfry"].into_iter().chain(flags.split_whitespace())).unwrap().args
}

fn schedule(name: &str, flags: &str) -> pb::Schedule {
    let args: DefinitionArgs = parse(&format!("--handler h --label name={name} {flags}"));
    let name = format!("namespaces/n/schedules/{name}");
    pb::Schedule { name, uid: "01J9ZK3V5T".into(), ..args.new_schedule().unwrap() }
}

fn paused(schedule: pb::Schedule, until: Option<i64>) -> pb::Schedule {
    pb::Schedule {
        pause: Some(pb::Pause { until: until.map(text::timestamp), ..Default::default() }),
        ..schedule
    }
}

/// A roster `hosts` with its items.
fn hosts(count: usize, flags: &str) -> Vec<pb::Schedule> {
    let group = schedule("hosts", &format!("--each-executor {flags}"));
    let item = |number| pb::Schedule { name: format!("{}@{number}", group.name), ..group.clone() };
    (0..count).map(item).chain([group.clone()]).collect()
}

/// Simulates an outage from 02:00. The calendar `freeze` covers 03:00 to 05:00.
fn report(schedules: Vec<pb::Schedule>, flags: &str) -> Result<Value, Failure> {
    let name = "namespaces/n/calendars/freeze".to_owned();
    let periods =
        vec![pb::calendar::Period { start: "2026-11-23T03:00Z".into(), end: "2026-11-23T05:00Z".into() }];
    let calendar = crate::commands::calendar::compile(&pb::Calendar {
        name: name.clone(),
        periods,
        ..Default::default()
    })?;
    let mut timings = Timings::with([(name, calendar.into())].into(), BTreeMap::new());
    let args = parse(&format!("--at 2026-11-23T02:00:00Z {flags}"));
    Ok(json!(simulate(schedules, &mut timings, Downtime::read(&args, &crate::times::Clock::utc())?, &args)?))
}

/// The totals of 13 hours that are not 0, and the last start of the recovery.
fn totals(schedules: Vec<pb::Schedule>, flags: &str) -> String {
    let report = report(schedules, &format!("--outage 13h {flags}")).unwrap();
    let counts = report["total"].as_object().unwrap().iter().skip(1).filter(|(_, count)| **count != 0);
    let last = report["recovery"]["last_start_after"].as_str().map(str::to_owned);
    counts.map(|(name, count)| format!("{count} {name}")).chain(last).collect::<Vec<_>>().join(", ")
}

#[test]
fn policies_decide_about_missed_instants() {
    for (flags, expected) in [
        ("--every 1d", ""),
        ("--every 1h", "13 missed, 1 run, 12 merged, 0s"),
        ("--every 1s", "46800 missed, 1 run, 1 on_time, 46799 merged"),
        ("--every 1h --misfire skip", "13 missed, 13 skipped"),
        ("--every 1h --misfire skip --misfire-window 3h", "13 missed, 1 run, 2 merged, 10 skipped, 0s"),
        // The offset of this uid is 30m39s.
        ("--every 1h --misfire skip --misfire-window 30m --spread 1h", "13 missed, 1 run, 12 skipped, 0s"),
        ("--every 1m --misfire fire-all", "780 missed, 100 run, 680 skipped, 16m30s"),
        ("--every 1h --misfire fire-all --start-deadline 179m", "13 missed, 2 run, 11 expired, 10s"),
        // No run covers the time on both sides of a freeze.
        ("--every 1h --freeze-calendar freeze", "13 missed, 2 run, 9 merged, 2 skipped, 10s"),
    ] {
        assert_eq!(totals(vec![schedule("s", flags)], ""), expected, "{flags}");
    }
}

#[test]
fn the_present_state_of_a_schedule_counts() {
    let hourly = schedule("s", "--every 1h");
    let resumed = paused(hourly.clone(), Some(FROM + 4 * HOUR));
    assert_eq!(totals(vec![resumed], ""), "13 missed, 1 run, 8 merged, 4 skipped, 0s");
    assert_eq!(totals(vec![pb::Schedule { state: pb::schedule::State::Completed.into(), ..hourly }], ""), "");
    let mut limited = schedule("s", "--every 1h --misfire fire-all --max-runs 5");
    limited.status.get_or_insert_default().begun_count = 3;
    assert_eq!(totals(vec![limited], ""), "13 missed, 2 run, 11 skipped, 10s");
    let mut delayed = schedule("s", "--delay 1m");
    delayed.status.get_or_insert_default().next_times = vec![text::timestamp(FROM + HOUR)];
    assert_eq!(totals(vec![delayed], ""), "1 missed, 1 run, 0s");
}

#[test]
fn sim_3_each_item_runs_within_the_budget_and_its_own_limit() {
    assert_eq!(totals(hosts(200, "--every 1h"), ""), "2600 missed, 200 run, 2400 merged, 3s");
    assert_eq!(totals(hosts(6, "--every 1h --each-max 2"), ""), "78 missed, 6 run, 72 merged, 20s");
    let hurried = hosts(6, "--every 1h --start-deadline 1h3s");
    assert_eq!(totals(hurried, "--budget 1"), "78 missed, 4 run, 72 merged, 2 expired, 3s");
    assert_eq!(totals(hosts(0, "--every 1h"), ""), "13 missed, 13 skipped");
    let mut two = hosts(2, "--every 1h");
    two[0] = paused(two[0].clone(), None);
    assert_eq!(totals(two, ""), "26 missed, 1 run, 12 merged, 13 skipped, 0s");
}

#[test]
fn a_chain_recovers_link_by_link() {
    for (upstream, downstream, expected) in [
        ("--every 1h", "--after hosts", "13 missed, 1 run, 12 merged, 10s"),
        ("--every 1h --each-max 1", "--after hosts", "13 missed, 1 run, 12 merged, 30s"),
        ("--every 1d", "--after hosts --every 1h", "13 missed, 1 run, 12 merged, 0s"),
        ("--every 1h --misfire skip", "--after hosts", "13 missed, 11 merged, 2 waiting"),
        ("--every 1h --misfire skip", "--after hosts --start-deadline 1d", "13 missed, 11 merged, 2 expired"),
    ] {
        let chain = [vec![schedule("load", downstream)], hosts(3, upstream)].concat();
        assert_eq!(totals(chain, "-l name=load"), expected, "{upstream}, {downstream}");
    }
}

#[test]
fn sim_2_bundles_change_no_count() {
    // A schedule that another one names gets no bundles.
    let idle = schedule("idle", "--every 1d --after s");
    for misfire in [
        "coalesce",
        "skip --misfire-window 45m",
        "fire-all --misfire-limit 4",
        "fire-all --misfire-window 1h",
    ] {
        for overlap in ["hold-one", "skip", "buffer-all --overlap-limit 2", "allow", "cancel-running"] {
            for more in [
                "",
                "--spread 10m",
                "--freeze-calendar freeze --spread 10m",
                "--freeze-calendar freeze --max-runs 1",
            ] {
                let flags = format!("--every 10m --misfire {misfire} --overlap {overlap} {more}");
                let plain = schedule("s", &flags);
                for (outage, pause_ms) in [("2h", 0), ("3h10m1s", HOUR / 2), ("6h2s", 4 * HOUR), ("6h", 0)] {
                    let one = paused(plain.clone(), Some(FROM + pause_ms));
                    let outage = format!("--outage {outage} -l name=s");
                    let single = report(vec![one.clone(), idle.clone()], &outage).unwrap();
                    assert_eq!(report(vec![one], &outage).unwrap(), single, "{flags} {outage}");
                }
            }
        }
    }
}

#[test]
fn many_instants_are_counted_and_too_many_rows_are_refused() {
    let mut fast = hosts(200, "--every 1s");
    assert!(totals(fast.clone(), "").starts_with("9360000 missed, 200 run"));
    fast.push(schedule("load", "--after hosts"));
    assert!(report(fast, "--outage 13h").unwrap_err().to_string().contains("a shorter --outage"));
    let slow = report(hosts(20, "--every 1h --each-max 1"), "--outage 1h --run-time 300d");
    assert!(slow.unwrap_err().to_string().contains("a shorter --run-time"));
}
