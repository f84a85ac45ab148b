//! Builds the programs under test, so that no test runs the program from before an edit.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, ensure};
use serde_json::Value;

use crate::deadline;

/// The `belfry` of this checkout, or the one that `BELFRY_BINARY` names.
pub fn belfry() -> anyhow::Result<PathBuf> {
    let program = match std::env::var_os("BELFRY_BINARY") {
        Some(path) => path.into(),
        None => built("--bin", "belfry")?,
    };
    deadline::watch_this_test();
    Ok(program)
}

/// An example of one of this checkout's crates.
pub fn example(name: &str) -> anyhow::Result<PathBuf> {
    let program = built("--example", name)?;
    deadline::watch_this_test();
    Ok(program)
}

/// Builds a program once in this process.
fn built(kind: &str, name: &str) -> anyhow::Result<PathBuf> {
    static BUILT: Mutex<BTreeMap<String, PathBuf>> = Mutex::new(BTreeMap::new());
    let mut built = BUILT.lock().unwrap_or_else(PoisonError::into_inner);
    if !built.contains_key(name) {
        built.insert(name.to_owned(), build(kind, name)?);
    }
    Ok(built[name].clone())
}

/// Builds a program with the profile and the build folder of the running one.
fn build(kind: &str, name: &str) -> anyhow::Result<PathBuf> {
    let running = std::env::current_exe()?;
    // A test lies below target/PROFILE/build, and a program in target/PROFILE.
    let folder = running.ancestors().find(|folder| folder.join("build").is_dir());
    let folder = folder.context("this program lies in no build folder")?;
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["build", "--quiet", "--locked", "--message-format=json-render-diagnostics", kind, name]);
    cargo.arg("--target-dir").args(folder.parent());
    if folder.ends_with("debug") {
        cargo.args(["--profile=test", "--workspace"]);
    } else {
        // Without `--workspace`, a measured program has the features that it ships with.
        cargo.arg("--profile").args(folder.file_name());
    }
    // Cargo sets these for a test. Build scripts watch them, so their crates would be compiled again.
    for (variable, _) in std::env::vars_os() {
        if ["CARGO_PKG_", "CARGO_MANIFEST_"].iter().any(|start| variable.to_string_lossy().starts_with(start))
        {
            cargo.env_remove(variable);
        }
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let ended = cargo.current_dir(root).stdin(Stdio::null()).output().context("cargo does not start")?;
    ensure!(ended.status.success(), "{name} does not build:\n{}", String::from_utf8_lossy(&ended.stderr));
    let messages = serde_json::Deserializer::from_slice(&ended.stdout).into_iter::<Value>();
    let mut programs =
        messages.flatten().filter_map(|message| message["executable"].as_str().map(PathBuf::from));
    programs.find(|program| program.ends_with(name)).with_context(|| format!("cargo has built no {name}"))
}
