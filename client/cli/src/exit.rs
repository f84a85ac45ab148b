//! The end of a command: the exit codes, and the messages on stderr after a failure.
//!
//! - EXIT-1: a failure is one line per finding on stderr, beginning with `error: ` and saying what to do. A mistake in
//!   an expression is marked below that line.
//! - EXIT-2: a reader that closes the pipe early is no failure.

use std::fmt;
use std::io;
use std::process::ExitCode;

use belfry_schedule::Violations;
use belfry_sdk::{ClientError, Refusal};

use crate::text::printable;

/// The exit codes. Scripts depend on them: they never change their meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Exit {
    /// The command succeeded.
    Ok = 0,
    /// The command failed, or it found differences.
    Failed = 1,
    /// The command line or a value in it is wrong; nothing was changed.
    Usage = 2,
    /// A named object does not exist.
    NotFound = 3,
    /// The caller is not authenticated, or not allowed.
    Auth = 4,
    /// The name is taken, or another client has changed the object meanwhile.
    Conflict = 5,
    /// No node answers, or the cluster has no leader.
    NoLeader = 6,
    /// The change may have been made. Repeating it with its request id tells.
    OutcomeUnknown = 7,
    /// The awaited condition did not come true.
    ConditionFalse = 8,
    /// The node is no member of its cluster: starting it again does not help.
    NoMember = 9,
    /// Interrupted by a signal.
    Interrupted = 130,
}

/// The table for `belfry help`.
pub(crate) const EXIT_CODES: &str = "Exit codes:
  0    ok
  1    failed, or differences found
  2    wrong usage, or a value was refused; nothing was changed
  3    not found
  4    not authenticated or not allowed
  5    conflict: the name is taken, or there was a concurrent change
  6    no leader, or no node reachable
  7    outcome unknown: repeat with the request id that is printed
  8    --wait ended without success
  9    this node is no longer a member: do not start it again
  130  interrupted

Every flag can also be given as an environment variable: --page-size as BELFRY_PAGE_SIZE.";

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        ExitCode::from(exit as u8)
    }
}

/// The reason why a command failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    exit: Exit,
    /// One message per line; empty when there is nothing to say.
    messages: Vec<String>,
    /// The wrong text with a mark under the mistake, for people at a terminal.
    picture: Option<String>,
    /// Paths of the fields that a node refused; empty for any other failure.
    refused_fields: Vec<String>,
}

impl Failure {
    /// A failure with one message.
    pub(crate) fn new(exit: Exit, message: impl Into<String>) -> Self {
        Self { exit, messages: vec![message.into()], picture: None, refused_fields: Vec::new() }
    }

    /// A wrong command line that clap cannot find by itself.
    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self::new(Exit::Usage, message)
    }

    /// A failure without a message.
    pub(crate) fn silent(exit: Exit) -> Self {
        Self { exit, messages: Vec::new(), picture: None, refused_fields: Vec::new() }
    }

    /// Adds the text that is wrong, with a caret under `column` (counted from 1). Shown on terminals only.
    pub(crate) fn with_caret(mut self, text: &str, column: usize) -> Self {
        let indent = " ".repeat(column.saturating_sub(1));
        self.picture = Some(format!("    {}\n    {indent}^", printable(text)));
        self
    }

    /// Puts `subject: ` in front of every message.
    pub(crate) fn about(mut self, subject: &str) -> Self {
        for message in &mut self.messages {
            *message = format!("{subject}: {message}");
        }
        self
    }

    /// Changes the exit code and keeps the messages.
    pub(crate) fn with_exit(self, exit: Exit) -> Self {
        Self { exit, ..self }
    }

    /// Adds the messages of another failure. The exit code stays that of the first one.
    pub(crate) fn also(&mut self, other: Failure) {
        self.messages.extend(other.messages);
    }

    /// The exit code.
    pub(crate) fn exit(&self) -> Exit {
        self.exit
    }

    /// Paths of the fields that a node refused; empty for any other failure.
    pub(crate) fn refused_fields(&self) -> &[String] {
        &self.refused_fields
    }

    /// The text for stderr.
    pub(crate) fn report(&self) -> String {
        let mut report: String =
            self.messages.iter().map(|message| format!("error: {}\n", one_line(message))).collect();
        if let Some(picture) = &self.picture {
            report.push_str(picture);
            report.push('\n');
        }
        report
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.messages.join("; "))
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            // EXIT-2
            io::ErrorKind::BrokenPipe => Self::silent(Exit::Ok),
            _other => Self::new(Exit::Failed, format!("cannot write the output: {error}")),
        }
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        Self::from(&error)
    }
}

/// The one table that maps errors of calls to exit codes and messages.
impl From<&ClientError> for Failure {
    fn from(error: &ClientError) -> Self {
        match error {
            ClientError::NotFound(_) => Self::new(Exit::NotFound, error.to_string()),
            ClientError::AlreadyExists(_) | ClientError::Conflict(_) => {
                Self::new(Exit::Conflict, error.to_string())
            }
            ClientError::InvalidArgument(refusal) => invalid(refusal),
            ClientError::Unauthenticated(_)
            | ClientError::PermissionDenied(_)
            | ClientError::OtherCluster { .. } => Self::new(Exit::Auth, error.to_string()),
            ClientError::NoLeader(_) => Self::new(Exit::NoLeader, error.to_string()),
            ClientError::Unreachable { .. } if error.reason().is_some() => {
                Self::new(Exit::NoLeader, error.to_string())
            }
            ClientError::Unreachable { endpoints, cause } => Self::new(
                Exit::NoLeader,
                format!(
                    "no node answered at {} ({cause}): check that one runs there and that the cluster has a leader (`belfry cluster status`), or name others with --endpoint or BELFRY_ENDPOINT (`belfry dev` starts a cluster to try)",
                    endpoints.join(", ")
                ),
            ),
            ClientError::OutcomeUnknown { request_id: Some(id), cause } => Self::new(
                Exit::OutcomeUnknown,
                format!(
                    "outcome unknown ({cause}): repeat the same command with --request-id {id} to find out; the change is applied only once"
                ),
            ),
            ClientError::OutcomeUnknown { request_id: None, .. } => {
                Self::new(Exit::OutcomeUnknown, error.to_string())
            }
            ClientError::BadEndpoint { .. } | ClientError::NoEndpoints => Self::usage(error.to_string()),
            // Other errors have no exit code of their own. Later releases of the SDK may add more.
            _failed => Self::new(Exit::Failed, error.to_string()),
        }
    }
}

/// Declarations that are read here are refused in the words of a node.
impl From<Violations> for Failure {
    fn from(found: Violations) -> Self {
        refused_fields(found.all().iter().map(|one| (&one.field, &one.description)))
    }
}

/// One line per field, or the message if no field is named.
fn invalid(refusal: &Refusal) -> Failure {
    if refusal.fields.is_empty() {
        return Failure::usage(format!("invalid request: {}", refusal.message));
    }
    refused_fields(refusal.fields.iter().map(|field| (&field.field, &field.description)))
}

fn refused_fields<'a>(fields: impl Iterator<Item = (&'a String, &'a String)>) -> Failure {
    let (refused_fields, messages) =
        fields.map(|(field, why)| (field.clone(), format!("{field}: {why}"))).unzip();
    Failure { exit: Exit::Usage, messages, picture: None, refused_fields }
}

fn one_line(text: &str) -> String {
    let lines = text.split(['\n', '\r']).map(str::trim).filter(|line| !line.is_empty());
    printable(&lines.collect::<Vec<_>>().join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_one_line_and_a_picture() {
        let failure = Failure::usage("column 3: `25` is\nout of range").with_caret("0 25 * * *", 3);
        assert_eq!(failure.report(), "error: column 3: `25` is out of range\n    0 25 * * *\n      ^\n");
        assert_eq!(failure.about("x").to_string(), "x: column 3: `25` is\nout of range");
    }

    #[test]
    fn a_closed_pipe_is_no_failure() {
        let failure = Failure::from(io::Error::from(io::ErrorKind::BrokenPipe));
        assert_eq!((failure.exit(), failure.report()), (Exit::Ok, String::new()));
    }

    #[test]
    fn unknown_outcomes_name_the_request_id() {
        let failure = Failure::from(ClientError::OutcomeUnknown {
            request_id: Some("R1".to_owned()),
            cause: "connection lost".to_owned(),
        });
        assert_eq!(failure.exit(), Exit::OutcomeUnknown);
        assert!(failure.to_string().contains("--request-id R1"), "{failure}");
    }

    #[test]
    fn an_unreachable_cluster_says_where_it_looked_and_how_to_look_elsewhere() {
        let failure = Failure::from(ClientError::Unreachable {
            endpoints: vec!["http://a:1".to_owned(), "http://b:1".to_owned()],
            cause: "connection refused".to_owned(),
        });
        assert_eq!(failure.exit(), Exit::NoLeader);
        let report = failure.report();
        assert!(report.contains("http://a:1, http://b:1") && report.contains("BELFRY_ENDPOINT"), "{report}");
        assert_eq!(report.lines().count(), 1);
    }
}
