//! Runs each kind of work under valgrind, and prints a table for each.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use belfry_counts::stages::{ByStage, STAGES, TIMERS};
use belfry_counts::valgrind;
use belfry_counts::work::{Totals, Work};
use clap::Parser;

/// Counts instructions, allocations and bytes for one run and for one created schedule, stage by stage.
#[derive(Parser)]
struct Options {
    /// The kinds of work.
    #[arg(value_enum, default_values = ["run", "batch", "call"])]
    work: Vec<Work>,
    /// Schedules of each kind of work.
    #[arg(long, default_value_t = 2000, value_parser = clap::value_parser!(u64).range(1..))]
    count: u64,
    /// The folder that gets the files of valgrind.
    #[arg(long, default_value = "target/counts")]
    folder: PathBuf,
    /// Does the work in this process, and prints its totals as JSON.
    #[arg(long, hide = true)]
    inner: bool,
}

fn main() -> anyhow::Result<()> {
    let options = Options::parse();
    fs::create_dir_all(&options.folder)?;
    for &work in &options.work {
        if options.inner {
            do_work(work, options.count, &options.folder)?;
        } else {
            count(work, &options)?;
        }
    }
    Ok(())
}

fn do_work(work: Work, count: u64, folder: &Path) -> anyhow::Result<()> {
    let data = folder.join(format!("node-{}", std::process::id()));
    fs::create_dir(&data)?;
    let totals = work.measure(count, &data, &mut tokio::runtime::Builder::new_current_thread());
    fs::remove_dir_all(&data)?;
    println!("{}", serde_json::to_string(&totals?)?);
    Ok(())
}

fn count(work: Work, options: &Options) -> anyhow::Result<()> {
    let [callgrind, dhat] =
        ["callgrind", "dhat"].map(|tool| options.folder.join(work.name()).with_extension(tool));
    let totals = std::thread::scope(|scope| {
        let beside = scope.spawn(|| run_under(valgrind::dhat(&dhat), work, options));
        run_under(valgrind::callgrind(&callgrind), work, options)?;
        beside.join().expect("it only waits for a process")
    })?;
    let instructions = valgrind::instructions(&fs::read_to_string(callgrind)?)?;
    let (allocations, bytes) = valgrind::allocations(&fs::read_to_string(dhat)?)?;
    let columns = [instructions, allocations, bytes];
    ensure!(
        !columns.contains(&ByStage::default()),
        "valgrind found no function names: do not strip this program"
    );
    print(work, options.count, &columns, totals);
    Ok(())
}

fn run_under(mut tool: Command, work: Work, options: &Options) -> anyhow::Result<Totals> {
    tool.arg(std::env::current_exe()?).args([work.name(), "--inner", "--count", &options.count.to_string()]);
    tool.arg("--folder").arg(&options.folder).stderr(Stdio::inherit());
    let output = tool.output().context("valgrind does not start (apt-get install valgrind)")?;
    ensure!(output.status.success(), "the work `{}` failed: {}", work.name(), output.status);
    Ok(serde_json::from_slice(&output.stdout)?)
}

fn print(work: Work, count: u64, columns: &[ByStage; 3], totals: Totals) {
    let each = |total: u64| total as f64 / count as f64;
    let line = |name: &str, cells: [u64; 3]| {
        let [instructions, allocations, bytes] = cells.map(each);
        if instructions >= 1.0 {
            println!("| {name:<32} | {instructions:>12.0} | {allocations:>11.2} | {bytes:>15.0} |");
        }
    };
    let title = match work {
        Work::Run => "one run",
        Work::Batch => "one schedule, created in a batch",
        Work::Call => "one schedule, created by a call",
    };
    println!("| {title:<32} | instructions | allocations | bytes allocated |\n|---|--:|--:|--:|");
    for (at, (name, _)) in STAGES.iter().enumerate().filter(|(at, _)| *at != TIMERS) {
        line(name, columns.map(|column| column[at]));
    }
    line("**sum**", columns.map(|column| column.iter().sum::<u64>() - column[TIMERS]));
    line("timers, not in the sum", columns.map(|column| column[TIMERS]));
    let [log, checkpoint, wire] = [totals.log_bytes, totals.checkpoint_bytes, totals.wire_bytes].map(each);
    println!("\nBytes: {log:.1} in the log, {checkpoint:.1} in the checkpoint, {wire:.1} on the wire.\n");
}
