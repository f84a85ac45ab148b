//! Runs shell commands of the user, for actions that need access to the machines of the nodes.

use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;
use tokio::time::timeout;

use crate::BenchError;

/// Runs a shell command with an additional variable. Its stdout is discarded, its stderr is shown. It is
/// killed if it takes longer than `patience`.
pub(super) async fn run(
    command: &str,
    (name, value): (&str, &str),
    patience: Duration,
) -> Result<(), BenchError> {
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).env(name, value).stdin(Stdio::null()).stdout(Stdio::null());
    let failed = |why: String| BenchError::Failed(format!("`{command}` failed: {why}"));
    let ended = timeout(patience, shell.kill_on_drop(true).status()).await;
    let ended = ended.map_err(|_| failed(format!("it has not ended within {patience:?}")))?;
    let status = ended.map_err(|error| failed(error.to_string()))?;
    if status.success() { Ok(()) } else { Err(failed(status.to_string())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_command_has_its_variable_and_says_how_it_failed() {
        let test = "test \"$WHAT\" = 'two words'";
        let minute = Duration::from_secs(60);
        assert!(run(test, ("WHAT", "two words"), minute).await.is_ok());
        let failure = run(test, ("WHAT", "another"), minute).await.expect_err("the test is false");
        assert!(failure.to_string().contains("exit status: 1"), "{failure}");
        let failure = run("sleep 60", ("WHAT", ""), Duration::ZERO).await.expect_err("it takes longer");
        assert!(failure.to_string().contains("not ended within 0ns"), "{failure}");
    }
}
