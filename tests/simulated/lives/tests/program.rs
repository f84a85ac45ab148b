//! The program, as `mutations/run` calls it.

use std::process::Command;

#[test]
fn a_breach_is_named_and_fails_the_program() {
    let flags = ["--level", "7", "--scripts", "0", "--until", "EXCUSE-1"];
    let output = Command::new(env!("CARGO_BIN_EXE_lives")).args(flags).output().unwrap();
    let summary = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && summary.lines().any(|line| line.starts_with("EXCUSE-1")),
        "{summary}"
    );
}
