//! The simulations of `cargo test`. The gate adds many more seeds. A failure prints the command that replays it.

use std::process::Command;

fn sim(args: &[&str]) {
    let status =
        Command::new(env!("CARGO_BIN_EXE_sim")).args(args).status().expect("the binary of this crate runs");
    assert!(status.success(), "sim {}: see above", args.join(" "));
}

#[test]
fn no_invariant_is_violated_in_a_seed_of_each_workload() {
    for workload in ["requests", "periods", "service"] {
        sim(&["--only", workload, "--from", "2", "--seeds", "1", "--seconds", "20"]);
    }
}

#[test]
fn a_seed_leaves_the_same_trace_in_every_process() {
    sim(&["--seed", "1", "--seconds", "8", "--twice"]);
}

#[test]
fn a_follower_whose_disk_hangs_holds_no_log_back() {
    sim(&["--slow", "--seed", "12"]);
}
