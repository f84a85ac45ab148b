//! A calendar that changes pays nobody twice, on real nodes. The runs write a witness file.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::time::{Duration, Instant};

use belfry_tests::cluster::{Cluster, Setup};
use belfry_tests::scenario::now_ms;
use belfry_timing::format_time;

const HOUR: i64 = 3_600_000;
const DAY: i64 = 24 * HOUR;

async fn cli(cluster: &Cluster, line: &str, more: &[&str]) -> String {
    let arguments: Vec<_> = line.split(' ').chain(more.iter().copied()).collect();
    cluster.cli(&[1, 2, 3], &arguments).await.unwrap().ok().unwrap()
}

async fn until(what: &str, is_so: impl AsyncFn() -> bool) {
    let begun_at = Instant::now();
    while !is_so().await {
        assert!(begun_at.elapsed() < Duration::from_secs(120), "{what}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Today becomes a holiday, so today's instants move to yesterday and run at once. Then all nodes restart, and the holiday
/// is removed. If a slow machine lets the instants pass first, the result is the same.
#[tokio::test(flavor = "multi_thread")]
async fn a_calendar_that_changes_pays_nobody_twice() {
    let mut cluster = Setup::new(3).secured().start().await.unwrap();
    cluster.wait_for_leader().await.unwrap();
    cluster.wait_for_level().await.unwrap();
    cluster.start_executor("one", 4).unwrap();
    let witness = cluster.folder().join("paid");
    let paid = || {
        let text = std::fs::read_to_string(&witness).unwrap_or_default();
        let mut lines: Vec<_> = text.lines().map(str::to_owned).collect();
        lines.sort();
        lines
    };

    // In this zone it is about noon.
    let ahead = 12 - now_ms() % DAY / HOUR;
    let (zone, due) = (format!("Etc/GMT{:+}", -ahead), (now_ms() / 1000 + 12) * 1000);
    let wall = |days: i64| format_time(due + ahead * HOUR + days * DAY);
    let (today, time) = (wall(0)[..10].to_owned(), wall(0)[11..19].to_owned());
    let days_left = (1..).find(|days| wall(*days)[5..7] != today[5..7]).unwrap();
    let by_day = format!("days={} times={time}", &today[8..]);
    // The first of a month has no working day before it.
    let by_number =
        if today.ends_with("-01") { by_day.clone() } else { format!("workdays=-{days_left} times={time}") };

    cli(&cluster, "calendar set holidays --day none --until", &[&today]).await;
    for (name, rule) in [("edited", &by_day), ("moved", &by_day), ("numbered", &by_number)] {
        let create = format!(
            "schedule create {name} --tz {zone} --workweek MON-SUN --exclude-calendar holidays --on-holiday previous"
        );
        let command = format!("echo {name} >> {}", witness.display());
        cli(&cluster, &create, &["--calendar-rule", rule, "--command", &command]).await;
    }
    cli(&cluster, "calendar set holidays --day", &[&today]).await;
    until("each has run at once", async || paid() == ["edited", "moved", "numbered"]).await;
    let why = cli(&cluster, "why moved", &[]).await;
    assert!(why.contains("moved into the past") || now_ms() >= due, "{why}");

    for node in 1..=3 {
        // One starts from a checkpoint, and the others from their logs.
        if node == 1 { cluster.stop_node(node).await } else { cluster.kill_node(node).await }.unwrap();
    }
    (1..=3).for_each(|node| cluster.start_node(node).unwrap());
    cluster.wait_for_leader().await.unwrap();
    cluster.lead(1).await.unwrap();
    cli(&cluster, "calendar set holidays --day none", &[]).await;
    cli(&cluster, "schedule set edited --on-holiday none --workweek none", &[]).await;
    let described = cli(&cluster, "schedule describe moved", &[]).await;
    assert!(described.contains("already fired at another time") || now_ms() >= due, "{described}");
    let report = cluster.cli(&[1], &["report"]).await.unwrap().stdout;
    assert!(report.contains("Calendar default/holidays end") && report.contains(&today), "{report}");

    let last = format!("schedule create last --allow-past --at {}", format_time(due + 1000));
    cli(&cluster, &last, &["--command", &format!("echo last >> {}", witness.display())]).await;
    until("the unmoved instant has passed", async || paid().contains(&"last".to_owned())).await;
    assert_eq!(paid(), ["edited", "last", "moved", "numbered"]);
    for name in ["edited", "moved", "numbered"] {
        assert_eq!(cli(&cluster, "run list -o name", &[name]).await.lines().count(), 1, "{name}");
    }
    let digests: std::collections::BTreeSet<_> =
        cluster.settled_digests().await.unwrap().into_values().collect();
    assert_eq!(digests.len(), 1);
}
