//! `belfry dev --demo`: a small company with a few troubles. A script of ordinary commands makes it, and its runs are real.

use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::process::Command;

use super::failed;
use crate::exit::Failure;
use crate::text;

/// The script takes some seconds.
const PATIENCE: Duration = Duration::from_mins(3);

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;

/// Commands that show the troubles. The last one ends one of them.
pub(super) const TOUR: [&str; 3] =
    ["report", "why fin/post", "repair fin/post --reason 'the database is back' --wait"];

/// Ends a process group when it is dropped. The script starts an executor, which must not outlive a Ctrl-C.
struct Group(Pid);

impl Drop for Group {
    fn drop(&mut self) {
        // The group is gone if the script has ended by itself.
        let _ = killpg(self.0, Signal::SIGKILL);
    }
}

/// Adds the parts of the company that the cluster lacks.
pub(super) async fn make(endpoints: &[String]) -> Result<(), Failure> {
    let cannot = |cause: &dyn std::fmt::Display| failed(&format!("cannot create the demo: {cause}"));
    let program = std::env::current_exe().map_err(|error| cannot(&error))?;
    let now = text::now_millis();
    let script = Command::new("/bin/sh")
        .args(["-c", include_str!("company.sh"), "company"])
        .arg(program)
        .args([now - 6 * DAY_MS, now - DAY_MS, now - now % HOUR_MS, now].map(belfry_timing::format_time))
        // The user's own endpoint, namespace and login are meant for another cluster.
        .env_clear()
        .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
        .envs([("USER", "demo"), ("BELFRY_TIMEOUT", "60s"), ("BELFRY_ENDPOINT", &endpoints.join(","))])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .process_group(0)
        .spawn()
        .map_err(|error| cannot(&error))?;
    let _group = script.id().map(|id| Group(Pid::from_raw(id.cast_signed())));
    let ended = tokio::time::timeout(PATIENCE, script.wait_with_output()).await;
    let ended = ended.map_err(|error| cannot(&error))?.map_err(|error| cannot(&error))?;
    if ended.status.success() { Ok(()) } else { Err(cannot(&String::from_utf8_lossy(&ended.stderr).trim())) }
}
