//! Prints what a change will do, and asks before one that redoes or drops work.
//!
//! At a terminal the change is checked first, and made after the answer. A script makes it at once, and gets the same
//! sentences on stderr. A node of an older release gives no sentences, and then nothing further is asked.

use std::io::{self, IsTerminal as _};

use belfry_sdk::{ClientError, pb};
use clap::Args;

use super::common::confirm;
use crate::exit::Failure;
use crate::output::prose;

/// The flag that answers the question.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct YesArgs {
    /// Do not ask before work is redone or dropped.
    #[arg(short, long)]
    yes: bool,
}

impl YesArgs {
    pub(crate) fn consent(self, dry_run: bool) -> Consent {
        Consent::new(self.yes, dry_run)
    }
}

/// The flags of one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Flags {
    pub(crate) validate_only: bool,
    pub(crate) explain: bool,
}

/// The way in which a command gets the consent of its user.
#[derive(Clone, Debug)]
pub(crate) struct Consent {
    dry_run: bool,
    may_ask: bool,
    /// A question that is asked whatever the consequences are.
    question: Option<String>,
}

impl Consent {
    pub(crate) fn new(yes: bool, dry_run: bool) -> Self {
        Self { dry_run, may_ask: !yes && !dry_run && can_ask(), question: None }
    }

    /// Adds a question that is always asked. The caller has found a terminal.
    pub(crate) fn asking(self, question: String) -> Self {
        Self { may_ask: true, question: Some(question), ..self }
    }

    pub(crate) fn may_ask(&self) -> bool {
        self.may_ask
    }

    /// At a terminal, checks the change of each subject and asks once. Returns the flags for the change itself.
    pub(crate) async fn obtain<S, A: Answer>(
        &self,
        subjects: &[S],
        call: impl AsyncFn(&S, Flags) -> Result<A, ClientError>,
    ) -> Result<Flags, Failure> {
        if self.may_ask {
            let mut all = Vec::new();
            for subject in subjects {
                match Box::pin(call(subject, Flags { validate_only: true, explain: true })).await {
                    Ok(mut answer) => all.extend(answer.take_consequences()),
                    // The change itself reports these, or finds that its request id was answered before.
                    Err(
                        ClientError::NotFound(_)
                        | ClientError::FailedPrecondition(_)
                        | ClientError::Conflict(_),
                    ) => {}
                    Err(error) => return Err(error.into()),
                }
            }
            self.agree_to(&all)?;
        }
        Ok(Flags { validate_only: self.dry_run, explain: !self.may_ask })
    }

    /// Prints consequences, and asks if that is needed.
    pub(crate) fn agree_to(&self, all: &[pb::Consequences]) -> Result<(), Failure> {
        all.iter().for_each(|consequences| say(Some(consequences)));
        self.question_about(all).map_or(Ok(()), confirm)
    }

    fn question_about(&self, all: &[pb::Consequences]) -> Option<&str> {
        let is_needed = self.may_ask && all.iter().any(|consequences| consequences.needs_confirmation);
        self.question.as_deref().or(is_needed.then_some("Continue?"))
    }
}

/// Reports whether a person sees a question and can answer. A script that reads the output is never asked, even if it was
/// started at a terminal.
pub(crate) fn can_ask() -> bool {
    io::stdin().is_terminal() && io::stdout().is_terminal() && io::stderr().is_terminal()
}

/// Prints the sentences of the node on stderr.
pub(crate) fn say(consequences: Option<&pb::Consequences>) {
    let Some(consequences) = consequences else { return };
    consequences.effects.iter().for_each(|effect| prose(&effect.text));
    consequences.notes.iter().for_each(|note| prose(note));
}

/// Prints the consequences of an answer, and takes them out of it: stdout does not have them.
pub(crate) fn said<A: Answer>(mut answer: A) -> A {
    say(answer.take_consequences().as_ref());
    answer
}

/// An answer that may have consequences.
pub(crate) trait Answer {
    fn take_consequences(&mut self) -> Option<pb::Consequences>;
}

impl Answer for pb::Run {
    fn take_consequences(&mut self) -> Option<pb::Consequences> {
        Some(*self.consequences.take()?)
    }
}

impl Answer for pb::Calendar {
    fn take_consequences(&mut self) -> Option<pb::Consequences> {
        Some(*self.consequences.take()?)
    }
}

impl Answer for pb::Backfill {
    fn take_consequences(&mut self) -> Option<pb::Consequences> {
        Some(*self.consequences.take()?)
    }
}

impl Answer for pb::DismissDebtResponse {
    fn take_consequences(&mut self) -> Option<pb::Consequences> {
        Some(*self.consequences.take()?)
    }
}

impl Answer for pb::Schedule {
    fn take_consequences(&mut self) -> Option<pb::Consequences> {
        Some(*self.status.as_mut()?.consequences.take()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_person_is_asked_and_only_once() {
        let harmless = pb::Consequences::default();
        let both = [harmless.clone(), pb::Consequences { needs_confirmation: true, ..harmless }];
        let person = Consent { dry_run: false, may_ask: true, question: None };
        assert_eq!(person.question_about(&both[..1]), None);
        assert_eq!(person.question_about(&both), Some("Continue?"));
        assert_eq!(person.asking("delete a?".into()).question_about(&both), Some("delete a?"));
        assert_eq!(Consent::new(true, false).question_about(&both), None);
        assert_eq!(Consent::new(false, true).question_about(&both), None);
    }
}
