//! Collects the invalid fields of a request, so that all of them are reported at once.
//!
//! - VIOLATION-1: the kept violations have a bounded size. A message of megabytes can have an error in every
//!   byte, and the answer must fit into headers.

use std::fmt::{self, Display, Write};

/// The reason of a violation that has no reason of its own.
pub const INVALID_FIELD: &str = "INVALID_FIELD";
/// The reason of a payload above the limit.
pub const PAYLOAD_TOO_LARGE: &str = "PAYLOAD_TOO_LARGE";
/// The reason of a cron expression that is invalid or never fires.
pub const INVALID_CRON: &str = "INVALID_CRON";

/// Limit on kept violations. A person fixes the first few and tries again.
const VIOLATIONS_MAX: usize = 32;
/// Length of a kept path. It can contain the key of a label.
const FIELD_BYTES_MAX: usize = 320;
/// Length of a kept description. The longest advice on a cron expression of 256 bytes fits.
const DESCRIPTION_BYTES_MAX: usize = 800;

/// An invalid field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Path of the field, such as `schedule.timing.include[0].cron.expression`.
    pub field: String,
    /// The mistake, and the fix.
    pub description: String,
    /// In UPPER_SNAKE.
    pub reason: &'static str,
}

impl Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.field, self.description)
    }
}

/// The violations found so far (VIOLATION-1).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Violations {
    kept: Vec<Violation>,
    /// The number of violations that were not kept.
    more: usize,
}

impl Violations {
    /// Creates a list of one violation.
    pub fn one(field: impl Display, description: impl Display, reason: &'static str) -> Self {
        let mut violations = Self::default();
        violations.add_for(field, description, reason);
        violations
    }

    /// Adds a violation.
    pub fn add(&mut self, field: impl Display, description: impl Display) {
        self.add_for(field, description, INVALID_FIELD);
    }

    /// Adds a violation with a reason.
    pub fn add_for(&mut self, field: impl Display, description: impl Display, reason: &'static str) {
        if self.kept.len() == VIOLATIONS_MAX {
            self.more += 1;
            return;
        }
        let (field, description) = (cut(field, FIELD_BYTES_MAX), cut(description, DESCRIPTION_BYTES_MAX));
        self.kept.push(Violation { field, description, reason });
    }

    /// Returns the value, or adds the error as a violation.
    pub fn take<T, E: Display>(&mut self, field: impl Display, result: Result<T, E>) -> Option<T> {
        result.map_err(|error| self.add(field, error)).ok()
    }

    /// Adds a violation if a text or a collection is larger than its limit.
    pub fn limit(&mut self, field: impl Display, size: usize, max: usize, unit: &str) {
        if size > max {
            self.add(field, format_args!("has {size} {unit}: at most {max} are accepted"));
        }
    }

    /// Returns the kept violations.
    pub fn all(&self) -> &[Violation] {
        &self.kept
    }

    /// Returns the number of all violations.
    pub fn count(&self) -> usize {
        self.kept.len() + self.more
    }

    /// Returns an error if there is a violation.
    pub fn check(self) -> Result<(), Violations> {
        if self.kept.is_empty() { Ok(()) } else { Err(self) }
    }

    /// Returns the value if there is no violation.
    pub fn or<T>(self, value: Option<T>) -> Result<T, Violations> {
        match value {
            Some(value) if self.kept.is_empty() => Ok(value),
            _ => Err(self),
        }
    }
}

impl Display for Violations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kept.as_slice() {
            [only] => only.fmt(f),
            // The message travels in a header, twice. The details have the others.
            [first, second, ..] => {
                write!(
                    f,
                    "{} fields are not valid, such as {}. The first is {first}",
                    self.count(),
                    second.field
                )
            }
            [] => f.write_str("all fields are valid"),
        }
    }
}

impl std::error::Error for Violations {}

/// Formats the beginning of a text, up to `bytes_max` bytes.
fn cut(text: impl Display, bytes_max: usize) -> String {
    struct Cut {
        text: String,
        bytes_max: usize,
    }
    impl Write for Cut {
        fn write_str(&mut self, part: &str) -> fmt::Result {
            let room = self.bytes_max - self.text.len();
            let end = part.floor_char_boundary(room);
            self.text.push_str(&part[..end]);
            if end == part.len() { Ok(()) } else { Err(fmt::Error) }
        }
    }
    let mut cut = Cut { text: String::new(), bytes_max };
    match write!(cut, "{text}") {
        Ok(()) => cut.text,
        Err(fmt::Error) => cut.text + "…",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn violation_1_a_request_of_faults_is_told_of_the_first_ones() {
        let mut found = Violations::default();
        for _ in 0..100_000 {
            found.add("states", "is none");
        }
        assert_eq!((found.all().len(), found.count()), (VIOLATIONS_MAX, 100_000));
        assert_eq!(
            found.to_string(),
            "100000 fields are not valid, such as states. The first is states: is none"
        );
        assert!(found.check().is_err());
    }

    #[test]
    fn violation_1_long_texts_are_cut_between_characters() {
        let long = "é".repeat(1_000_000);
        let found = Violations::one(&long, format_args!("x{long} is wrong"), INVALID_FIELD);
        let one = &found.all()[0];
        assert_eq!(one.field, format!("{}…", "é".repeat(FIELD_BYTES_MAX / 2)));
        assert_eq!(one.description, format!("x{}…", "é".repeat((DESCRIPTION_BYTES_MAX - 1) / 2)));
        assert_eq!(cut("whole", 5), "whole");
    }
}
