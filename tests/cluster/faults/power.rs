//! Two power cuts. The script makes any number of them.
//!
//! Needs root, `mkfs.ext4` and loop devices.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use belfry_tests::binary;

/// Runs the program until it reports durable data in both stores.
fn write_some(program: &Path, store: &Path) {
    let mut writer = Command::new(program);
    let mut writer = writer.arg("write").arg(store).arg("both").stdout(Stdio::piped()).spawn().unwrap();
    let mut missing = vec!["log ", "state "];
    for line in BufReader::new(writer.stdout.take().unwrap()).lines() {
        let line = line.unwrap();
        missing.retain(|what| !line.starts_with(what));
        if missing.is_empty() {
            break;
        }
    }
    writer.kill().unwrap();
    writer.wait().unwrap();
    assert!(missing.is_empty(), "it ended");
}

fn checks(program: &Path, folder: &Path, index: u64, number: u64) -> bool {
    let arguments = [index, number].map(|number| number.to_string());
    let status = Command::new(program).arg("check").arg(folder).args(arguments).status();
    status.unwrap().success()
}

#[test]
fn a_power_cut_loses_nothing_that_was_acknowledged() {
    let program = binary::example("powercut").unwrap();
    // Make sure that the check finds a store without acknowledged data.
    let folder = tempfile::tempdir().unwrap();
    let store = folder.path().join("node");
    write_some(&program, &store);
    assert!(checks(&program, &store, 1, 1), "it writes");
    assert!(!checks(&program, &store, u64::MAX, 1), "an entry is missing");
    assert!(!checks(&program, &store, 1, u64::MAX), "a checkpoint is missing");

    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("cluster/faults/powercut.sh");
    let output =
        Command::new("bash").arg(script).arg("2").env("POWERCUT_PROGRAM", &program).output().unwrap();
    let said = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    println!("{}", said[0]);
    assert!(output.status.success(), "{said:?}");
}
