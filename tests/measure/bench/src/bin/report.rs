//! Measures everything on this machine and writes the table of all figures.
//!
//! ```text
//! cargo run --profile dist -p belfry-bench -F measure --bin report -- --quick --page /tmp/performance.md
//! ```

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::ensure;
use belfry_bench::chart::bars;
use belfry_bench::machine::{Machine, said_by};
use belfry_bench::page::{Asked, Report, Row, figures, median};
use belfry_bench::postgres::{Server, Storm};
use belfry_bench::scenarios::{
    Bench, ColdStart, Failure, Figures, Interval, Kill, Sizes, Thing, cold_start, kill_the_leader, restart,
    storm_beside_others,
};
use belfry_tests::binary;
use belfry_tests::cluster::{Cluster, Setup};
use belfry_tests::netns::Network;
use clap::{Parser, ValueEnum};

/// Nodes of a cluster: as many as most have.
const NODES: u64 = 3;
/// Moments at which the leader is killed, in milliseconds after the instant.
const KILLS_MS: [i64; 4] = [-300, 0, 20, 100];
/// The moment at which the leader falls silent: early enough for the rules of the firewall to be in place.
const SILENCE_MS: i64 = -100;
/// Days of history beside a storm; rows are kept for thirty.
const DAYS: [u64; 3] = [1, 10, 30];
/// Repetitions of storms and small changes whose costs are compared. Some of them coincide with the writing
/// of a checkpoint.
const REPEATS: usize = 3;
/// Pause after a large storm. In it the nodes write a checkpoint of all changes, which begins within 36
/// seconds, and return memory to the kernel. So the storms after it do not bear these costs.
const AFTERMATH: Duration = Duration::from_secs(45);
/// Time that answers to request ids are kept. An hour is usual, but creating a million schedules takes less
/// than two minutes.
const ANSWERS_FOR: Duration = Duration::from_secs(120);
/// Time after which all these answers are gone: one period until the first may go, another one in which a
/// million go, and the checkpoint of that.
const FORGOTTEN: Duration = Duration::from_secs(2 * ANSWERS_FOR.as_secs() + 60);
/// The factor by which ten times as many things may cost more.
const TENFOLD_MAX: f64 = 11.0;
/// That factor for chains and items, which look each other up by name in ordered indexes.
const CHAINED_TENFOLD_MAX: f64 = 12.0;
/// At the default pace, the repair of 10 000 items takes minutes in which the nodes mostly wait.
const UNPACED: &str = "[dispatch]\ncatch_up_starts_per_second = 10000\n";
/// The factor by which a run may cost more beside many sleeping schedules or rows than beside few.
const BESIDE_MAX: f64 = 1.5;
/// Path of the cost per item in the figures of a benchmark.
const COST: &str = "/cost/cpu_us_per_item";
/// Connections of the baseline: more do not make it faster on two cores.
const BATCH_WORKERS: u32 = 4;
const SINGLE_WORKERS: u32 = 32;
/// Runs that a worker claims at once, if it claims in batches.
const BATCH: u32 = 1000;

/// Measures everything on this machine and writes the table of all figures.
#[derive(Parser)]
struct Options {
    /// Small sizes: some minutes.
    #[arg(long)]
    quick: bool,
    /// The file that gets the figures. The chart gets the same name with `.svg`.
    #[arg(long, value_name = "FILE", default_value = "target/performance.md")]
    page: PathBuf,
    /// Only these groups; separate several by commas.
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Group>,
    /// In the group `tenfold`, only the things whose names begin with these words: `links,items`.
    #[arg(long, value_delimiter = ',')]
    things: Vec<String>,
    /// Rounds of the groups `beside` and `tenfold`.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: Option<u32>,
}

/// The measurements that share a cluster, in the order of the page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Group {
    Storm,
    Tenants,
    Beside,
    Steady,
    Crud,
    Failover,
    Change,
    Growth,
    History,
    Tenfold,
    Idle,
    ColdStart,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let options = Options::parse();
    let mut sizes = if options.quick { Sizes::quick() } else { Sizes::full() };
    sizes.rounds = options.rounds.unwrap_or(sizes.rounds);
    if !options.things.is_empty() {
        sizes.tenfold.retain(|(thing, _)| options.things.iter().any(|word| thing.plural().starts_with(word)));
        ensure!(!sizes.tenfold.is_empty(), "--things names nothing that the group `tenfold` measures");
    }
    // Look at the machine before anything is started: its load then comes from other programs.
    let machine = Machine::here(&binary::belfry()?, &std::env::temp_dir());
    let mut report = Report {
        machine,
        date: said_by(Command::new("date").args(["--utc", "+%Y-%m-%d %H:%M"])),
        sizes: if options.quick { "quick".into() } else { "full".into() },
        ..Report::default()
    };
    let chart = options.page.with_extension("svg");
    use Group::{
        Beside, Change, ColdStart, Crud, Failover, Growth, History, Idle, Steady, Storm, Tenants, Tenfold,
    };
    for &group in Group::value_variants() {
        if !options.only.is_empty() && !options.only.contains(&group) {
            continue;
        }
        eprintln!("== {group:?}");
        let retention = format!("[retention]\nanswers_for = \"{}s\"\n", ANSWERS_FOR.as_secs());
        let mut cluster = start(if group == ColdStart { &retention } else { "" }).await?;
        let rows = &mut report.rows;
        match group {
            Storm => storms(&cluster, &sizes, rows).await?,
            Tenants => tenants(&cluster, &sizes, rows).await?,
            Beside => report.baseline = beside(&cluster, &sizes, &chart, rows).await?,
            Steady => steady(&cluster, &sizes, rows).await?,
            Crud => crud(&cluster, &sizes, rows).await?,
            Failover => failover(&mut cluster, &sizes, rows).await?,
            Change => changes(&cluster, &sizes, rows).await?,
            Growth => growth(&cluster, &sizes, rows).await?,
            History => history(&cluster, &sizes, rows).await?,
            Tenfold => tenfold(&mut cluster, &sizes, rows).await?,
            Idle => idle(&cluster, &sizes, rows).await?,
            ColdStart => cold(&mut cluster, &sizes, rows).await?,
        }
        // Write the page after each group, so that a later failure loses no figures.
        std::fs::write(&options.page, figures(&report))?;
    }
    eprintln!("written to {}", options.page.display());
    let failed = report.rows.iter().filter(|row| row.problem.is_some()).count();
    ensure!(failed == 0, "{failed} figures are of scenarios that failed: see the page");
    Ok(())
}

/// A figure of a benchmark.
fn row(
    scenario: &str,
    figure: &'static str,
    (unit, asked): (&'static str, Asked),
    (figures, path): (&Figures, &str),
) -> Row {
    let seen = figures.number(path);
    Row { scenario: scenario.to_owned(), figure, unit, asked, seen, problem: figures.problem.clone() }
}

/// A figure that was computed from those of a benchmark, with the problem of that benchmark, if it had one.
fn computed(
    scenario: &str,
    figure: &'static str,
    (unit, asked): (&'static str, Asked),
    (seen, problem): (Option<f64>, &Option<String>),
) -> Row {
    Row { scenario: scenario.to_owned(), figure, unit, asked, seen, problem: problem.clone() }
}

/// Starts a cluster and waits until all features of this release are in force, which is a moment after the
/// election.
async fn start(settings: &str) -> anyhow::Result<Cluster> {
    let cluster = Cluster::start(NODES, settings).await?;
    let client = cluster.client()?;
    let is_over = tokio::time::Instant::now() + belfry_tests::cluster::PATIENCE;
    while client.get_cluster_status(Default::default()).await?.feature_level < belfry_core::FEATURE_LEVEL {
        anyhow::ensure!(tokio::time::Instant::now() < is_over, "the feature level does not rise");
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    Ok(cluster)
}

async fn storms(cluster: &Cluster, sizes: &Sizes, rows: &mut Vec<Row>) -> anyhow::Result<()> {
    let bench = Bench::of(cluster, NODES)?;
    for due in &sizes.storms {
        let figures = bench.run(&["storm", "--due", &due.to_string()]).await?;
        let name = format!("storm of {due}");
        let p99 = match due {
            ..=1_000 => Asked::AtMost(50.0),
            ..=10_000 => Asked::AtMost(200.0),
            _ => Asked::Nothing,
        };
        let last_begin = match due {
            ..=10_000 => Asked::Nothing,
            ..=100_000 => Asked::AtMost(700.0),
            _ => Asked::AtMost(15_000.0),
        };
        let is_large = *due == 100_000;
        let of_large = |asked| if is_large { asked } else { Asked::Nothing };
        rows.extend([
            row(&name, "lag p50", ("ms", Asked::Nothing), (&figures, "/lag/p50_ms")),
            row(&name, "lag p99", ("ms", p99), (&figures, "/lag/p99_ms")),
            row(&name, "last begin", ("ms", last_begin), (&figures, "/last_begin_ms")),
            row(&name, "last completion", ("ms", Asked::Nothing), (&figures, "/last_completion_ms")),
            row(&name, "runs", ("/s", of_large(Asked::AtLeast(140_000.0))), (&figures, "/runs_per_second")),
            row(&name, "CPU of all", ("us per run", of_large(Asked::AtMost(12.0))), (&figures, COST)),
            row(&name, "log", ("B per run", Asked::AtMost(150.0)), (&figures, "/cost/log_bytes_per_item")),
        ]);
    }
    let figures = bench.run(&["storm", "--due", "1000", "--handler", "command"]).await?;
    let name = "storm of 1000 processes";
    rows.push(row(name, "last completion", ("ms", Asked::Nothing), (&figures, "/last_completion_ms")));
    Ok(())
}

/// Measures the effect of the largest storm on other tenants.
async fn tenants(cluster: &Cluster, sizes: &Sizes, rows: &mut Vec<Row>) -> anyhow::Result<()> {
    // Take enough schedules to estimate the time for all: a thousand are created before the speed settles.
    let probed = (sizes.tenants / 20).max(1_000).to_string();
    let probe = Bench::of(cluster, NODES)?.run(&["storm", "--due", &probed]).await?;
    let created = probe.number("/created_per_second").unwrap_or_default();
    let found = storm_beside_others(cluster, NODES, sizes.tenants, created).await?;
    let name = format!("on-time runs of others beside a storm of {}", sizes.tenants);
    rows.extend([
        computed(
            &name,
            "lag p99, worst part of the storm",
            ("ms", Asked::AtMost(1_000.0)),
            (found.worst_p99_ms(), &found.others.problem),
        ),
        row(&name, "last begin of the storm", ("ms", Asked::Nothing), (&found.storm, "/last_begin_ms")),
    ]);
    Ok(())
}

/// Measures Belfry and PostgreSQL in turn, draws the chart, and returns a description of the baseline.
async fn beside(
    cluster: &Cluster,
    sizes: &Sizes,
    chart: &Path,
    rows: &mut Vec<Row>,
) -> anyhow::Result<String> {
    let Some(server) = Server::start().await? else {
        return Ok("none: PostgreSQL is not installed here (apt-get install postgresql)".to_owned());
    };
    let bench = Bench::of(cluster, NODES)?;
    let due = u32::try_from(sizes.beside)?;
    let one_by_one = u32::try_from(sizes.one_by_one)?;
    let batched = Storm { due, asleep: due, workers: BATCH_WORKERS, batch: BATCH };
    let single = Storm { due: one_by_one, asleep: due, workers: SINGLE_WORKERS, batch: 1 };
    let (mut ours, mut theirs, mut theirs_single, mut cpu) = (vec![], vec![], vec![], vec![]);
    let mut problem = None;
    for round in 1..=sizes.rounds {
        let figures = bench.run(&["storm", "--due", &due.to_string()]).await?;
        ours.extend(figures.number("/runs_per_second"));
        problem = problem.or(figures.problem);
        let measured = batched.measure(&server).await?;
        let measured_single = single.measure(&server).await?;
        eprintln!("   round {round}: {measured:?}, {measured_single:?}");
        theirs.push(measured.per_second());
        cpu.push(measured.cpu_us_per_run);
        theirs_single.push(measured_single.per_second());
    }
    let version = server.version().to_owned();
    server.stop().await?;
    let rates: [(&str, &[f64]); 3] = [
        ("Belfry, 3 nodes", &ours),
        ("PostgreSQL in batches", &theirs),
        ("PostgreSQL one by one", &theirs_single),
    ];
    // FIGURES-1.
    if problem.is_none()
        && let Some(svg) = bars("Runs completed per second, when all are due at once", &rates)
    {
        std::fs::write(chart, svg)?;
        eprintln!("   chart written to {}", chart.display());
    }
    let name = format!("storm of {due}, median of {} rounds", sizes.rounds);
    let ratio = |of: &[f64], to: &[f64]| Some(median(of)? / median(to)?);
    rows.extend([
        computed(&name, "Belfry, 3 nodes", ("runs/s", Asked::Nothing), (median(&ours), &problem)),
        computed(&name, "PostgreSQL in batches", ("runs/s", Asked::Nothing), (median(&theirs), &problem)),
        computed(
            &name,
            "PostgreSQL in batches, CPU of the server",
            ("us per run", Asked::Nothing),
            (median(&cpu), &problem),
        ),
        computed(
            &name,
            "PostgreSQL one by one",
            ("runs/s", Asked::Nothing),
            (median(&theirs_single), &problem),
        ),
        computed(
            &name,
            "Belfry by PostgreSQL in batches",
            ("x", Asked::AtLeast(1.5)),
            (ratio(&ours, &theirs), &problem),
        ),
        computed(
            &name,
            "Belfry by PostgreSQL one by one",
            ("x", Asked::AtLeast(10.0)),
            (ratio(&ours, &theirs_single), &problem),
        ),
    ]);
    Ok(format!(
        "{version}; batches of {BATCH} on {BATCH_WORKERS} connections, one by one on {SINGLE_WORKERS}"
    ))
}

async fn steady(cluster: &Cluster, sizes: &Sizes, rows: &mut Vec<Row>) -> anyhow::Result<()> {
    let (rate, seconds) = sizes.steady;
    let bench = Bench::of(cluster, NODES)?;
    let figures =
        bench.run(&["steady", "--rate", &rate.to_string(), "--for", &format!("{seconds}s")]).await?;
    let name = format!("{rate} runs/s for {seconds} s");
    let intervals = figures.intervals();
    let p99_of = |interval: Option<&Interval>| interval.map(|interval| interval.p99_ms);
    let cores = figures.number(COST).map(|us| us * rate as f64 / 1e6);
    rows.extend([
        row(&name, "lag p50", ("ms", Asked::Nothing), (&figures, "/lag/p50_ms")),
        row(&name, "lag p99", ("ms", Asked::AtMost(30.0)), (&figures, "/lag/p99_ms")),
        computed(
            &name,
            "lag p99 of the first tenth",
            ("ms", Asked::Nothing),
            (p99_of(intervals.first()), &figures.problem),
        ),
        computed(
            &name,
            "lag p99 of the last tenth",
            ("ms", Asked::AtMost(30.0)),
            (p99_of(intervals.last()), &figures.problem),
        ),
        // The target for the CPU of a run applies to storms, where many runs share an entry of the log. Here
        // few do.
        row(&name, "CPU of all", ("us per run", Asked::Nothing), (&figures, COST)),
        computed(&name, "CPU of all", ("cores", Asked::AtMost(0.7)), (cores, &figures.problem)),
    ]);
    let figures = bench.run(&["steady", "--rate", "1", "--for", &format!("{}s", sizes.alone)]).await?;
    rows.extend([
        row("a run that is due alone", "lag p50", ("ms", Asked::AtMost(5.0)), (&figures, "/lag/p50_ms")),
        row("a run that is due alone", "lag p99", ("ms", Asked::AtMost(10.0)), (&figures, "/lag/p99_ms")),
    ]);
    Ok(())
}

async fn crud(cluster: &Cluster, sizes: &Sizes, rows: &mut Vec<Row>) -> anyhow::Result<()> {
    let (count, bulk) = (sizes.crud.to_string(), sizes.bulk.to_string());
    let figures = Bench::of(cluster, NODES)?.run(&["crud", "--count", &count, "--bulk", &bulk]).await?;
    for (in_flight, create, get) in [(1, 700.0, 2_000.0), (64, 10_000.0, 20_000.0)] {
        let name = format!("{} schedules, {in_flight} calls at once", sizes.crud);
        for (operation, asked) in [
            ("create", Asked::AtLeast(create)),
            ("get", Asked::AtLeast(get)),
            ("update", Asked::Nothing),
            ("list", Asked::Nothing),
            ("delete", Asked::Nothing),
        ] {
            let seen = figures.operation(operation, in_flight);
            rows.push(computed(&name, operation, ("calls/s", asked), (seen, &figures.problem)));
        }
    }
    let name = format!("{} schedules in batches of 1000", sizes.bulk);
    for (operation, asked) in [
        ("create", Asked::AtLeast(60_000.0)),
        ("get", Asked::Nothing),
        ("update", Asked::Nothing),
        ("list", Asked::Nothing),
        ("delete", Asked::Nothing),
    ] {
        let seen = figures.bulk(operation);
        rows.push(computed(&name, operation, ("schedules/s", asked), (seen, &figures.problem)));
    }
    Ok(())
}

async fn failover(cluster: &mut Cluster, sizes: &Sizes, rows: &mut Vec<Row>) -> anyhow::Result<()> {
    let (due, repeats) = sizes.failover;
    let bench = Bench::of(cluster, NODES)?;
    let figures = bench.run(&["failover", "--due", &due.to_string(), "--offset-ms", "20"]).await?;
    let created = figures.number("/created_per_second").unwrap_or_default();
    let name = format!("{due} due, leadership handed over 20 ms after");
    rows.extend([
        row(&name, "first begin", ("ms", Asked::Nothing), (&figures, "/first_begin_ms")),
        row(&name, "last begin", ("ms", Asked::Nothing), (&figures, "/last_begin_ms")),
    ]);
    for offset_ms in KILLS_MS {
        // Take more schedules for a late kill, so that some runs are left.
        let due = if offset_ms >= 100 { 3 * due } else { due };
        let name = format!("{due} due, leader killed at T{offset_ms:+} ms, {repeats} times");
        let (mut first, mut last, mut problem) = (Vec::new(), Vec::new(), None);
        for repeat in 1..=repeats {
            eprintln!("   SIGKILL at {offset_ms} ms, {repeat} of {repeats}");
            let Kill { figures, .. } =
                kill_the_leader(cluster, NODES, Failure::Killed, due, offset_ms, created).await?;
            first.extend(figures.number("/first_begin_ms"));
            last.extend(figures.number("/last_begin_ms"));
            problem = problem.or(figures.problem);
        }
        rows.extend([
            computed(&name, "first begin, worst", ("ms", Asked::AtMost(1500.0)), (worst(first), &problem)),
            computed(&name, "last begin, worst", ("ms", Asked::AtMost(2500.0)), (worst(last), &problem)),
        ]);
    }
    rows.extend(silence(cluster, sizes, (Failure::Hangs, "hangs"), created).await?);
    match Network::create() {
        Ok(network) => {
            let mut cluster = Setup::new(NODES).network(network).start().await?;
            cluster.wait_for_level().await?;
            rows.extend(silence(&mut cluster, sizes, (Failure::CutOff, "cut off"), created).await?);
        }
        Err(error) => eprintln!("   no leader is cut off: {error:#}"),
    }
    Ok(())
}

/// Storms whose leader falls silent just before their instant.
async fn silence(
    cluster: &mut Cluster,
    sizes: &Sizes,
    (failure, words): (Failure, &str),
    created_per_second: f64,
) -> anyhow::Result<[Row; 2]> {
    let (due, repeats) = sizes.failover;
    let name = format!("{due} due, leader {words} at T{SILENCE_MS:+} ms, {repeats} times");
    let (mut first, mut last, mut problem) = (Vec::new(), Vec::new(), None);
    for repeat in 1..=repeats {
        eprintln!("   leader {words}, {repeat} of {repeats}");
        // Clients turn to the first node, and notice a failure latest if they talk to the leader directly.
        cluster.lead(1).await?;
        let Kill { figures, .. } =
            kill_the_leader(cluster, NODES, failure, due, SILENCE_MS, created_per_second).await?;
        first.extend(figures.number("/first_begin_ms"));
        last.extend(figures.number("/last_begin_ms"));
        problem = problem.or(figures.problem);
    }
    Ok([
        computed(&name, "first begin, worst", ("ms", Asked::AtMost(1500.0)), (worst(first), &problem)),
        computed(&name, "last begin, worst", ("ms", Asked::AtMost(2500.0)), (worst(last), &problem)),
    ])
}

async fn changes(cluster: &Cluster, sizes: &Sizes, rows: &mut Vec<Row>) -> anyhow::Result<()> {
    let bench = Bench::of(cluster, NODES)?;
    for change in ["remove", "reschedule"] {
        let mut growth = Growth::default();
        let [few, many] = sizes.change;
        // Repeat the small change, because a single one is over too soon to say much.
        for (schedules, repeats) in [(few, REPEATS), (many, 1)] {
            let number = schedules.to_string();
            let (figures, cost) = repeated(&bench, &[change, "--schedules", &number], repeats).await?;
            let name = format!("{change} {schedules} of {schedules}");
            let per_second = "/schedules_per_second";
            rows.push(row(&name, "schedules", ("/s", Asked::Nothing), (&figures, per_second)));
            rows.push(computed(&name, "CPU of all", ("us each", Asked::Nothing), (cost, &figures.problem)));
            growth.add(cost, figures.problem);
        }
        let tenfolds = (many as f64 / few as f64).log10();
        rows.push(growth.row(&format!("{change} {many} by {few}"), (TENFOLD_MAX / 10.0).powf(tenfolds)));
    }
    Ok(())
}

/// The cost per item, from few items to many.
#[derive(Default)]
struct Growth {
    costs: Vec<Option<f64>>,
    problem: Option<String>,
}

impl Growth {
    fn add(&mut self, cost: Option<f64>, problem: Option<String>) {
        self.costs.push(cost);
        self.problem = self.problem.take().or(problem);
    }

    /// The cost per item in the last case, divided by that in the first.
    fn row(&self, name: &str, max: f64) -> Row {
        let ratio = || Some(self.costs.last().copied()?? / self.costs.first().copied()??);
        computed(name, "CPU of each", ("x", Asked::AtMost(max)), (ratio(), &self.problem))
    }
}

/// The median cost of a run, over some storms of the same size.
async fn cost_of_storms(bench: &Bench, arguments: &[&str]) -> anyhow::Result<(Option<f64>, Option<String>)> {
    let (figures, cost) = repeated(bench, &[&["storm"], arguments].concat(), REPEATS).await?;
    Ok((cost, figures.problem))
}

/// Runs a benchmark several times. Returns the last figures with the first problem of all runs, and the
/// median of the cost per item.
async fn repeated(
    bench: &Bench,
    arguments: &[&str],
    repeats: usize,
) -> anyhow::Result<(Figures, Option<f64>)> {
    let (mut last, mut costs) = (Figures::default(), Vec::new());
    for _ in 0..repeats {
        let figures = bench.run(arguments).await?;
        costs.extend(figures.number(COST));
        let former_problem = last.problem.take();
        last = figures;
        last.problem = former_problem.or(last.problem);
    }
    Ok((last, median(&costs)))
}

/// Measures storms beside more and more schedules that sleep.
async fn growth(cluster: &Cluster, sizes: &Sizes, rows: &mut Vec<Row>) -> anyhow::Result<()> {
    let bench = Bench::of(cluster, NODES)?;
    let due = sizes.growth_storm;
    let mut growth = Growth::default();
    for asleep in &sizes.growth {
        let arguments = ["--due", &due.to_string(), "--asleep", &asleep.to_string()];
        let (cost, problem) = cost_of_storms(&bench, &arguments).await?;
        let name = format!("storm of {due} beside {asleep} that sleep");
        rows.push(computed(&name, "CPU of all", ("us per run", Asked::Nothing), (cost, &problem)));
        growth.add(cost, problem);
    }
    if let [few, .., many] = sizes.growth[..] {
        rows.push(growth.row(&format!("storm of {due} beside {many} by {few}"), BESIDE_MAX));
    }
    Ok(())
}

/// Measures storms beside more and more rows of the ledger. The rows are those of earlier storms, whose
/// schedules are deleted.
async fn history(cluster: &Cluster, sizes: &Sizes, rows: &mut Vec<Row>) -> anyhow::Result<()> {
    let bench = Bench::of(cluster, NODES)?;
    let due = sizes.growth_storm;
    let (mut growth, mut ended) = (Growth::default(), 0);
    for days in DAYS {
        let wanted = days * sizes.history_day;
        // Aim at the second of the three storms: its cost is the median, so it should have the wanted number
        // of rows before it.
        let more = wanted.saturating_sub(ended + due).max(1);
        let earlier = bench.run(&["storm", "--due", &more.to_string()]).await?;
        tokio::time::sleep(AFTERMATH).await;
        let (cost, problem) = cost_of_storms(&bench, &["--due", &due.to_string()]).await?;
        let problem = problem.or(earlier.problem);
        ended += more + due * REPEATS as u64;
        let name = format!("storm of {due} beside {days} × {} rows of history", sizes.history_day);
        rows.push(computed(&name, "CPU of all", ("us per run", Asked::Nothing), (cost, &problem)));
        growth.add(cost, problem);
    }
    let [first, .., last] = DAYS;
    rows.push(growth.row(&format!("storm of {due} beside {last} days of history by {first}"), BESIDE_MAX));
    Ok(())
}

/// Compares the cost of some things with that of ten times as many, in turn, each time on a new cluster.
async fn tenfold(cluster: &mut Cluster, sizes: &Sizes, rows: &mut Vec<Row>) -> anyhow::Result<()> {
    for id in 1..=NODES {
        cluster.stop_node(id).await?;
    }
    for &(thing, few) in &sizes.tenfold {
        let (mut costs, mut problem) = ([1, few, 10 * few].map(|count| (count, Vec::new())), None);
        for _ in 0..sizes.rounds {
            for (count, costs) in &mut costs {
                match thing.cost(*count, start(UNPACED).await?, NODES).await {
                    Ok(cost) => costs.push(cost),
                    Err(error) => problem = Some(format!("{error:#}")),
                }
            }
        }
        // The cost of a single one is that of starting and stopping, which would make the ratio look better.
        let [one, of_few, of_many] = costs.map(|(_, costs)| median(&costs));
        let ratio = || Some((of_many? - one?) / (of_few? - one?));
        let name = format!("{} {} by {few}", 10 * few, thing.plural());
        let is_chained = matches!(thing, Thing::Link | Thing::Item | Thing::Repair | Thing::Declared);
        let max = if is_chained { CHAINED_TENFOLD_MAX } else { TENFOLD_MAX };
        rows.push(computed(&name, "CPU of all", ("x", Asked::AtMost(max)), (ratio(), &problem)));
    }
    Ok(())
}

async fn idle(cluster: &Cluster, sizes: &Sizes, rows: &mut Vec<Row>) -> anyhow::Result<()> {
    let schedules = sizes.asleep.to_string();
    let figures =
        Bench::of(cluster, NODES)?.run(&["idle", "--schedules", &schedules, "--for", "20s"]).await?;
    let name = format!("{schedules} schedules that sleep");
    let more = figures.number("/cpu_percent").zip(figures.number("/empty_cpu_percent"));
    rows.extend([
        row(
            "empty cluster",
            "CPU of a node",
            ("% of a core", Asked::AtMost(0.7)),
            (&figures, "/empty_cpu_percent"),
        ),
        row(&name, "CPU of a node", ("% of a core", Asked::Nothing), (&figures, "/cpu_percent")),
        computed(
            &name,
            "CPU of a node above the empty cluster",
            ("% of a core", Asked::AtMost(1.0)),
            (more.map(|(with, without)| with - without), &figures.problem),
        ),
        row(
            &name,
            "memory of a node",
            ("B each", Asked::AtMost(600.0)),
            (&figures, "/memory_bytes_per_schedule"),
        ),
    ]);
    Ok(())
}

async fn cold(cluster: &mut Cluster, sizes: &Sizes, rows: &mut Vec<Row>) -> anyhow::Result<()> {
    let ColdStart { taken, created_per_second } = cold_start(cluster, NODES, sizes.asleep).await?;
    let mut row = |when: &str, taken: Duration, problem: Option<String>| {
        let name = format!("cold start with {} schedules, {when}", sizes.asleep);
        let seen = Some(taken.as_secs_f64());
        rows.push(computed(&name, "all nodes ready", ("s", Asked::AtMost(4.0)), (seen, &problem)));
    };
    // The store also has an answer to the creation of each schedule, which a start reads like any other
    // record.
    let creation_s = sizes.asleep as f64 / created_per_second;
    let forgotten =
        format!("creation took {creation_s:.0} s: its first answers were forgotten before its end");
    row("just created", taken, (creation_s > ANSWERS_FOR.as_secs_f64()).then_some(forgotten));
    eprintln!("   {} s until what was answered is forgotten", FORGOTTEN.as_secs());
    tokio::time::sleep(FORGOTTEN).await;
    row("answers to its creation forgotten", restart(cluster, NODES).await?, None);

    // The schedules still exist. The instant comes while there is no leader, so that the new leader starts
    // the first runs.
    let [offset_ms, ..] = KILLS_MS;
    let due = sizes.failover.0;
    let (mut idle, mut problem) = (Vec::new(), None);
    for repeat in 1..=REPEATS {
        eprintln!("   SIGKILL at {offset_ms} ms, {repeat} of {REPEATS}");
        let kill =
            kill_the_leader(cluster, NODES, Failure::Killed, due, offset_ms, created_per_second).await?;
        idle.extend(kill.idle_leader_ms);
        problem = problem.or(kill.figures.problem);
    }
    let name = format!("{due} due beside {} that sleep, leader killed at T{offset_ms} ms", sizes.asleep);
    let what = "first begin after the next one led, worst";
    rows.push(computed(&name, what, ("ms", Asked::AtMost(1000.0)), (worst(idle), &problem)));
    Ok(())
}

fn worst(values: Vec<f64>) -> Option<f64> {
    values.into_iter().max_by(f64::total_cmp)
}
