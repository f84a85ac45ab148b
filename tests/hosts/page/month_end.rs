//! A month-end closing, repaired from the dashboard. A file that the runs write is the judge.

use super::*;

/// The closings of September to December 2024. Each pair of neighbours is a period.
const CLOSINGS: [&str; 4] =
    ["2024-09-30T16:00:00Z", "2024-10-31T17:00:00Z", "2024-11-29T17:00:00Z", "2024-12-30T17:00:00Z"];

/// Lyon fails until the file `mended` exists. Its November then lasts until the file `killed` exists.
const WORK: &str = r#"
    [ "$BELFRY_ITEM" != lyon ] || [ -e mended ] || exit 1
    echo "$BELFRY_WINDOW_START $BELFRY_NOMINAL_TIME ${BELFRY_ITEM:-$BELFRY_SCHEDULE}" >> witness
    case $BELFRY_ITEM/$BELFRY_NOMINAL_TIME in lyon/2024-11-*)
        while [ -e mended ] && [ ! -e killed ]; do sleep 0.1; done
    esac"#;

/// Records the id of each request that starts a repair. The first answer is held back, and `loseAnswer()` drops it.
const HOLD_ANSWER: &str = "
    const real = fetch;
    const lost = new Promise((_, reject) => { window.loseAnswer = () => reject(new TypeError('lost')); });
    lost.catch(() => {});
    window.sent = [];
    window.fetch = (path, options) => {
        const body = path.endsWith(':repair') ? JSON.parse(options.body) : {};
        const answer = real(path, options);
        if (!body.request_id || body.validate_only) return answer;
        sent.push(body.request_id);
        return sent.length === 1 ? answer.then((first) => (first.ok ? lost : first)) : answer;
    }";

/// Checks PLAN-1: the leader dies in the second of three months, and the page never gets its answer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_double_click_and_a_killed_leader_repair_each_period_once() {
    let mut site = Site::start(3).await;
    site.cluster.wait_for_level().await.unwrap();
    create_example(&site).await;
    fail_lyon(&site).await;
    site.mend();

    // Node 1 serves the page, and must survive.
    site.cluster.lead(2).await.unwrap();
    site.open(1, "#/").await;
    site.press("Repair…").await;
    site.see_in("dialog", "Repair with 9 runs").await;
    site.fill("reason", "the ledger of Lyon is back").await;
    site.run(HOLD_ANSWER).await;
    site.browser.double_click("dialog footer button.solid:enabled").await.unwrap();
    await_work(&site, &line(&CLOSINGS[1..3], "lyon")).await;

    // A busy machine may have had an election since.
    site.cluster.lead(2).await.unwrap();
    site.cluster.kill_node(2).await.unwrap();
    std::fs::write(site.cluster.folder().join("killed"), "").unwrap();
    site.run("loseAnswer()").await;
    site.see_in("h1 .badge", "Completed").await;
    assert_eq!(site.run("return [sent.length > 1, new Set(sent).size]").await, json!([true, 1]));

    // No run is left that could still write to the file.
    for schedule in ["post@lyon", "close", "statements"] {
        await_backfills(&site, schedule).await;
    }
    check_witness(&witness(&site));
    site.press("Belfry").await;
    site.see("Last 12 hours").await;
    site.hurry().await;
    site.browser.wait("!document.querySelector('.concern a[href*=schedules]')").await.unwrap();
    site.has_no_complaints().await;
}

/// Creates the calendar and the schedules of the closing.
async fn create_example(site: &Site) {
    let commands = include_str!("month_end.sh");
    let ended = tokio::process::Command::new("/bin/sh")
        .args(["-ec", &format!("belfry() {{ \"$0\" --timeout 60s \"$@\"; }}\n{commands}")])
        .arg(belfry_tests::binary::belfry().unwrap())
        .env("BELFRY_ENDPOINT", site.cluster.endpoints().join(","))
        .output()
        .await
        .unwrap();
    assert!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
}

/// Runs the three months. Lyon fails in each, so `close` and `statements` wait.
async fn fail_lyon(site: &Site) {
    let folder = site.cluster.folder().to_str().unwrap();
    let months = ["--from", "2024-10-01T00:00:00Z", "--to", "2025-01-01T00:00:00Z", "--reason", "test"];
    for schedule in ["post", "close", "statements"] {
        site.cli(&["schedule", "set", schedule, "--workdir", folder, "--command", WORK]).await.ok().unwrap();
        site.cli(&[&["backfill", "create", schedule], &months[..]].concat()).await.ok().unwrap();
    }
    for item in ["post@berlin", "post@lyon", "post@porto"] {
        await_backfills(site, item).await;
    }
    site.run_in("statements", "due").await;
    assert_eq!(witness(site).len(), 6, "only Berlin and Porto have worked");
}

/// Checks that each period is there once for each part of the chain, and in the order of the chain.
fn check_witness(done: &[String]) {
    let parts = ["berlin", "porto", "lyon", "close", "statements"];
    for period in CLOSINGS.windows(2) {
        let [berlin, porto, lyon, close, statements] = parts.map(|part| {
            let wanted = line(period, part);
            assert_eq!(done.iter().filter(|line| **line == wanted).count(), 1, "{wanted}: {done:#?}");
            done.iter().position(|line| *line == wanted)
        });
        assert!(berlin.max(porto).max(lyon) < close && close < statements, "{done:#?}");
    }
    assert_eq!(done.len(), 3 * parts.len(), "{done:#?}");
}

fn line(period: &[&str], part: &str) -> String {
    format!("{} {part}", period.join(" "))
}

/// The work that was done, in order. A real month that ends during the test is left out.
fn witness(site: &Site) -> Vec<String> {
    let text = std::fs::read_to_string(site.cluster.folder().join("witness")).unwrap_or_default();
    text.lines().filter(|line| line.starts_with("2024-")).map(str::to_owned).collect()
}

async fn await_work(site: &Site, line: &str) {
    eventually(line, async || witness(site).iter().any(|done| done == line)).await;
}

/// Waits until all backfills of a schedule have ended, its repairs included.
async fn await_backfills(site: &Site, schedule: &str) {
    eventually(schedule, async || {
        let table = site.cli(&["backfill", "list", schedule]).await.ok().unwrap();
        table.lines().skip(1).all(|row| row.contains("COMPLETED"))
    })
    .await;
}

async fn eventually(subject: &str, is_done: impl AsyncFn() -> bool) {
    let done = async {
        while !is_done().await {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(PATIENCE, done).await.unwrap_or_else(|_| panic!("never done: {subject}"));
}
