//! Pins the sizes of the hot structs and the cost of each kind of work, and checks the readers of valgrind's files.

#![cfg(test)]

use std::path::Path;

use belfry_core::command::{Begin, Completion, Fire};
use belfry_counts::stages::{ByStage, STAGES, stage_of};
use belfry_counts::valgrind;
use belfry_counts::work::Work;
use belfry_sdk::pb;
use clap::ValueEnum as _;

/// Schedules of each kind of work: enough to outweigh the cost of a log entry.
const COUNT: u64 = 500;
/// One more allocation for each schedule fails. A few more for each log entry do not.
const ALLOCATIONS_SLACK: f64 = 0.5;
/// The share by which bytes may differ.
const BYTES_SLACK: f64 = 0.03;

struct Figure {
    name: String,
    value: f64,
    slack: f64,
}

/// Compares figures with a file beside this one. A fall fails too, so that a gain cannot be lost unnoticed.
fn check(file: &str, figures: &[Figure], advice: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests").join(file);
    let line = |figure: &Figure| format!("{} = {}\n", figure.name, (figure.value * 10.0).round() / 10.0);
    if std::env::var_os("BLESS").is_some() {
        std::fs::write(&path, figures.iter().map(line).collect::<String>()).unwrap();
    }
    let text = std::fs::read_to_string(&path).unwrap();
    let mut changes = Vec::new();
    for Figure { name, value, slack } in figures {
        match text.lines().find_map(|line| line.strip_prefix(name.as_str())?.strip_prefix(" = ")) {
            Some(pinned) if (value - pinned.parse::<f64>().unwrap()).abs() <= *slack => {}
            Some(pinned) => changes.push(format!("{name}: {value:.1}, pinned at {pinned}")),
            None => changes.push(format!("{name}: {value:.1}, not pinned")),
        }
    }
    assert!(
        changes.is_empty(),
        "{}\n\nIf a figure rose: {advice}\nIf it fell, or the rise is worth its price: \
         `BLESS=1 cargo test --workspace --test pins` writes {file} anew. Say why in the commit.",
        changes.join("\n")
    );
}

#[test]
fn the_sizes_of_hot_structs_are_pinned() {
    let sizes = [
        ("Run", size_of::<belfry_core::Run>()),
        ("RunState", size_of::<belfry_core::RunState>()),
        ("Schedule", size_of::<belfry_core::Schedule>()),
        ("Definition", size_of::<belfry_core::Definition>()),
        ("Command", size_of::<belfry_core::Command>()),
        ("Applied", size_of::<belfry_core::Applied>()),
        ("Effect", size_of::<belfry_core::Effect>()),
        ("Fire", size_of::<Fire>()),
        ("Begin", size_of::<Begin>()),
        ("Completion", size_of::<Completion>()),
        ("pb::Grant", size_of::<pb::Grant>()),
        ("pb::Completion", size_of::<pb::Completion>()),
        ("pb::Schedule", size_of::<pb::Schedule>()),
        ("RunContext", size_of::<belfry_sdk::RunContext>()),
    ];
    let figures = sizes.map(|(name, size)| Figure { name: name.to_owned(), value: size as f64, slack: 0.0 });
    check(
        "sizes.txt",
        &figures,
        "every run or schedule pays for these bytes. Put a field that few of them use behind a `Box`.",
    );
}

#[test]
fn the_costs_of_runs_and_creations_are_pinned() {
    let mut figures = Vec::new();
    for work in Work::value_variants() {
        let folder = tempfile::tempdir().unwrap();
        // Paused time passes only while all tasks wait, so the speed of the machine changes nothing.
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let totals = work.measure(COUNT, folder.path(), runtime.start_paused(true)).unwrap();
        for (what, total, slack) in [
            ("allocations", totals.allocations, Some(ALLOCATIONS_SLACK)),
            ("bytes allocated", totals.allocated_bytes, None),
            ("bytes in the log", totals.log_bytes, None),
            ("bytes in the checkpoint", totals.checkpoint_bytes, None),
            ("bytes on the wire", totals.wire_bytes, None),
        ] {
            let name = format!("{}: {what}", work.name());
            println!("{name}: {total} for {COUNT}");
            let value = total as f64 / COUNT as f64;
            figures.push(Figure { name, value, slack: slack.unwrap_or(value * BYTES_SLACK) });
        }
    }
    check(
        "costs.txt",
        &figures,
        "find the stage with `counts` (tests/measure/bench/README.md), and spare plain schedules that work.",
    );
}

fn named(counts: ByStage) -> Vec<(&'static str, u64)> {
    STAGES.iter().map(|(name, _)| *name).zip(counts).filter(|(_, count)| *count > 0).collect()
}

#[test]
fn an_instruction_counts_once_for_the_innermost_stage() {
    let file = "summary: 1125
fn=(1) _ZN13belfry_server3api6create17h0123456789abcdefE
0 5
cfn=(2) CommandEncoder::encode
calls=1 0
0 1100
cfn=(3) memcpy
calls=1 0
+1 20
fn=(2)
0 60
cfn=(3)
calls=4 0
* 40
cfn=(4) __rust_alloc
calls=1 0
0 1000
fn=(3)
0 60
fn=(4)
0 1000";
    assert_eq!(
        named(valgrind::instructions(file).unwrap()),
        [("log: encode", 100), ("API: checks and answers", 25)]
    );
}

#[test]
fn a_method_counts_for_its_type_and_not_for_its_generic_arguments() {
    let file = "summary: 7
fn=(1) _RNvMNtNtNtCsifAO037luC6_11belfry_core5rules6firing8instantsNtNtNtB6_5state4step4Step4fire
0 7";
    assert_eq!(named(valgrind::instructions(file).unwrap()), [("state: fire", 7)]);
    assert_eq!(stage_of("<core::iter::Map<belfry_server::api::Page> as core::Iterator>::fold"), None);
}

#[test]
fn allocations_before_the_work_do_not_count() {
    let file = r#"{"pps": [{"tb": 64, "tbk": 2, "fs": [0, 1, 2]}, {"tb": 9, "tbk": 1, "fs": [0, 1]}],
        "ftbl": ["0x1: malloc", "0x2: CommandEncoder::encode", "0x3: belfry_counts::work::counted"]}"#;
    let (blocks, bytes) = valgrind::allocations(file).unwrap();
    assert_eq!(named(blocks), [("log: encode", 2)]);
    assert_eq!(named(bytes), [("log: encode", 64)]);
}
