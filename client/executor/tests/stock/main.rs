//! The stock handlers, with real processes and a real, tiny HTTP server.

#![allow(clippy::unwrap_used, reason = "these are tests; clippy does not see it of their fakes")]

mod command;
mod container;
mod http;
mod job;
mod signed;

use belfry_sdk::executor::{RunContext, RunName};
use belfry_sdk::pb;

/// A run with this target.
fn run(target: &impl prost::Message) -> RunContext {
    let name = RunName::parse("namespaces/n/schedules/s/runs/r".to_owned()).unwrap();
    RunContext::for_trial(name, target.encode_to_vec())
}

fn shell(text: &str) -> pb::CommandTarget {
    pb::CommandTarget { shell: text.to_owned(), ..Default::default() }
}

/// Writes a program, in another process. A file that this process has open for writing is inherited by the children of
/// other tests for a moment, and cannot be executed meanwhile (ETXTBSY).
fn install(path: &std::path::Path, text: &str) {
    let mut shell = std::process::Command::new("sh");
    shell.args(["-c", r#"printf %s "$1" > "$0" && chmod 755 "$0""#]).arg(path).arg(text);
    assert!(shell.status().unwrap().success());
}
