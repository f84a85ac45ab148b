//! The result of a scenario.

use std::fmt;

use crate::rules;

/// A broken rule, and the evidence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Breach {
    /// The id of the rule in `proto/executors.md`.
    pub rule: &'static str,
    /// The behaviour that the rule asks for, in this scenario.
    pub expected: String,
    /// The behaviour that was seen.
    pub happened: String,
}

impl Breach {
    pub(crate) fn new(rule: &'static str, expected: impl Into<String>, happened: impl Into<String>) -> Self {
        Self { rule, expected: expected.into(), happened: happened.into() }
    }
}

/// Fails with a breach unless `holds`.
pub(crate) fn check(
    rule: &'static str,
    holds: bool,
    expected: impl Into<String>,
    happened: impl Into<String>,
) -> Result<(), Breach> {
    if holds { Ok(()) } else { Err(Breach::new(rule, expected, happened)) }
}

/// The end of one scenario.
#[derive(Clone, Debug)]
pub struct ScenarioResult {
    /// The name of the scenario.
    pub scenario: &'static str,
    /// The behaviour that it looks for.
    pub title: &'static str,
    /// The reason why it was not played: the executor does not offer something optional.
    pub skipped: Option<String>,
    /// The broken rule, if there is one.
    pub breach: Option<Breach>,
    /// The last messages and lines before the breach, and the last lines of the executor's log.
    pub evidence: Vec<String>,
}

impl fmt::Display for ScenarioResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { scenario, title, skipped, breach, evidence } = self;
        if let Some(reason) = skipped {
            return write!(f, "skipped {scenario:34} {reason}");
        }
        let Some(Breach { rule, expected, happened }) = breach else {
            return write!(f, "ok      {scenario:34} {title}");
        };
        let text = rules::text(rule).unwrap_or_default();
        writeln!(f, "BROKEN  {scenario:34} {title}")?;
        writeln!(f, "        rule      {rule}: {text}")?;
        writeln!(f, "        expected  {expected}")?;
        write!(f, "        happened  {happened}")?;
        evidence.iter().try_for_each(|line| write!(f, "\n        | {line}"))
    }
}
