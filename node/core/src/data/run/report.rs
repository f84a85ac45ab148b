//! The reports of executors: exit code, message and output.

use bytes::Bytes;

use crate::data::ids::UnixMillis;

/// The report of an executor about a run, beside the result.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Report {
    /// Exit code of a command, status code of an HTTP request.
    pub exit_code: Option<i32>,
    /// The failure in one line.
    pub message: String,
    /// The tail of its output.
    pub output_tail: Bytes,
    /// The output was dropped to make room. The rest stays with the row.
    pub output_dropped: bool,
    /// Size of the whole output; 0 if it is unknown, as below feature level 6.
    pub output_bytes: u64,
    /// The file with the whole output. `None` below feature level 6.
    pub output_file: Option<Box<OutputFile>>,
    /// The last attempt that began has no known result, by the word of its executor. Set by the state machine.
    pub is_unknown: bool,
    /// The path at which the next attempt follows the work of a signed request. Feature level 9.
    #[allow(clippy::box_collection, reason = "each completion has room for it, and nearly none has it")]
    pub follow_at: Option<Box<String>>,
    /// No attempt of a rerun could begin its work. Set by the state machine, from feature level 9 on.
    pub has_not_begun: bool,
    /// The wait of a run whose work could not begin. In a completion, only the next try counts: the receiver has asked for it.
    pub blocked: Option<Box<Blocked>>,
}

/// The wait of an attempt whose work could not begin.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Blocked {
    /// Begin of the first try.
    pub since: UnixMillis,
    /// Tries so far.
    pub tries: u32,
    /// End of the back-off. The leader offers the run from then on.
    pub next_try_at: UnixMillis,
}

/// A file on the machine of an executor.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OutputFile {
    /// The name of the machine.
    pub host: String,
    /// The path on it.
    pub path: String,
    /// Bytes of the output that the file lacks.
    pub missing_bytes: u64,
}

impl Blocked {
    /// The wish of a receiver for the next try, as a completion carries it. Feature level 9.
    pub fn until(next_try_at: UnixMillis) -> Box<Self> {
        Box::new(Self { since: UnixMillis::default(), tries: 0, next_try_at })
    }
}

impl Report {
    /// Reports whether there is nothing to keep.
    pub fn is_empty(&self) -> bool {
        matches!(
            self,
            Self {
                exit_code: None,
                message,
                output_tail,
                output_dropped: false,
                output_bytes: 0,
                output_file: None,
                is_unknown: false,
                follow_at: None,
                has_not_begun: false,
                blocked: None,
            } if message.is_empty() && output_tail.is_empty()
        )
    }

    /// The wait of the run, if its work could not begin.
    pub fn blocked(&self) -> Option<Blocked> {
        self.blocked.as_deref().copied()
    }

    /// Rough size in memory.
    pub fn weight_bytes(&self) -> u64 {
        let file = self.output_file.as_ref().map_or(0, |file| file.host.len() + file.path.len() + 56);
        let path = self.follow_at.as_ref().map_or(0, |path| path.len());
        (self.message.len() + self.output_tail.len() + file + path) as u64 + 32
    }

    /// Copies the output. A slice would keep the whole log entry or message in memory.
    #[must_use]
    pub fn detached(self) -> Self {
        Self { output_tail: Bytes::copy_from_slice(&self.output_tail), ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_that_is_kept_does_not_keep_what_it_came_in() {
        let entry = Bytes::from(vec![7; 1000]);
        let report = Report { output_tail: entry.slice(10..20), ..Report::default() };
        let kept = report.clone().detached();
        assert_eq!(kept, report);
        drop(report);
        assert!(entry.is_unique());
    }
}
