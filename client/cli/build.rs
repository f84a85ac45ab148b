//! Finds the commit of this build: in `BELFRY_COMMIT`, in an archive of git, or in the checkout. It may be unknown.
//!
//! Only this crate is compiled with it, so a new commit builds no other one again.

use std::path::Path;
use std::process::Command;

/// `git archive` puts the commit here (.gitattributes).
const ARCHIVED: &str = "$Format:%H$";
/// Digits that are shown. The number is fixed, so that all clones build the same program.
const DIGITS: usize = 8;

fn main() {
    println!("cargo::rerun-if-env-changed=BELFRY_COMMIT");
    let commit = match std::env::var("BELFRY_COMMIT") {
        Ok(given) if !given.is_empty() => given,
        Ok(_) | Err(_) if is_hash(ARCHIVED) => ARCHIVED.to_owned(),
        Ok(_) | Err(_) => checked_out().unwrap_or_default(),
    };
    if is_hash(&commit) {
        println!("cargo::rustc-env=BELFRY_BUILT_FROM={commit:.DIGITS$}");
    } else {
        println!("cargo::error=BELFRY_COMMIT must be the hash of a commit, and is {commit:?}");
    }
}

fn is_hash(text: &str) -> bool {
    text.bytes().all(|digit| digit.is_ascii_hexdigit())
}

fn checked_out() -> Option<String> {
    // Sources without a repository may lie within that of another project.
    if !Path::new("../../.git").exists() {
        return None;
    }
    let branch = git(&["rev-parse", "--symbolic-full-name", "HEAD"])?;
    // A packed branch has no file, but its next commit changes the log of HEAD.
    for name in ["HEAD", "logs/HEAD", "reftable", &branch] {
        let path = git(&["rev-parse", "--git-path", name])?;
        // Cargo would build again each time for a file that is missing.
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "HEAD"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
