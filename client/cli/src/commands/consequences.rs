//! Prints what a change will do, and asks before one that redoes or drops work.
//!
//! At a terminal the change is checked first, and made after the answer. A script makes it at once, and gets the same
//! sentences on stderr.

use std::io::{self, IsTerminal as _};
use std::time::{Duration, Instant};

use belfry_sdk::{ClientError, pb};
use clap::Args;
use nix::unistd::{getpid, tcgetpgrp};

use super::common::confirm;
use crate::exit::Failure;
use crate::output::prose;

/// Subjects that get forecasts however long those take. Each forecast may copy a whole chain with all its items.
pub(crate) const FEW_SUBJECTS: usize = 10;
/// A command asks for no further forecast after this many subjects, or this time.
const CHECKED_MAX: usize = 100;
const CHECKING_MAX: Duration = Duration::from_secs(5);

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
    /// True if the command shows the runs that it starts, so a harmless forecast would say it twice.
    is_quiet: bool,
}

impl Consent {
    pub(crate) fn new(yes: bool, dry_run: bool) -> Self {
        Self {
            dry_run,
            may_ask: !yes && !dry_run && can_ask() && is_typed(),
            question: None,
            is_quiet: false,
        }
    }

    /// Adds a question that is always asked. The caller has found a terminal.
    pub(crate) fn asking(self, question: String) -> Self {
        Self { may_ask: true, question: Some(question), ..self }
    }

    /// Leaves out the effects of a harmless change for a person who is asked first.
    pub(crate) fn quiet(self, is_quiet: bool) -> Self {
        Self { is_quiet, ..self }
    }

    pub(crate) fn may_ask(&self) -> bool {
        self.may_ask
    }

    /// Checks the changes first if a person may be asked, or if only some can get a forecast. Returns the flags for the
    /// changes themselves.
    pub(crate) async fn obtain<S, A: Answer>(
        &self,
        subjects: &[S],
        call: impl AsyncFn(&S, Flags) -> Result<A, ClientError>,
    ) -> Result<Flags, Failure> {
        let checks_first = self.may_ask || subjects.len() > FEW_SUBJECTS;
        if checks_first {
            self.agree_to(&check(subjects, call).await?)?;
        }
        Ok(Flags { validate_only: self.dry_run, explain: !checks_first })
    }

    /// Prints consequences, and asks if that is needed.
    pub(crate) fn agree_to(&self, all: &[pb::Consequences]) -> Result<(), Failure> {
        for consequences in all {
            match self.is_quiet && !consequences.needs_confirmation {
                true => consequences.notes.iter().for_each(|note| prose(note)),
                false => say(Some(consequences)),
            }
        }
        self.question_about(all).map_or(Ok(()), confirm)
    }

    fn question_about(&self, all: &[pb::Consequences]) -> Option<&str> {
        let is_needed = self.may_ask && all.iter().any(|consequences| consequences.needs_confirmation);
        self.question.as_deref().or(is_needed.then_some("Continue?"))
    }
}

/// The forecasts of the first subjects, and a note about the others.
async fn check<S, A: Answer>(
    subjects: &[S],
    call: impl AsyncFn(&S, Flags) -> Result<A, ClientError>,
) -> Result<Vec<pb::Consequences>, ClientError> {
    let began = Instant::now();
    let mut all = Vec::new();
    let mut left = 0;
    for (done, subject) in subjects.iter().enumerate() {
        if has_checked_enough(done, began) {
            left += subjects.len() - done;
            break;
        }
        match Box::pin(call(subject, Flags { validate_only: true, explain: true })).await {
            Ok(mut answer) => all.extend(answer.take_consequences()),
            // The limit may admit the change a moment later.
            Err(ClientError::ResourceExhausted(_)) => left += 1,
            // The change itself reports a refusal, or finds that its request id was answered before.
            Err(error) if error.refusal().is_some() && !matches!(error, ClientError::NoLeader(_)) => {}
            Err(error) => return Err(error),
        }
    }
    if left > 0 {
        all.push(not_checked(left));
    }
    Ok(all)
}

/// Reports whether a command has used up its forecasts.
pub(crate) fn has_checked_enough(done: usize, began: Instant) -> bool {
    done >= CHECKED_MAX || (done >= FEW_SUBJECTS && began.elapsed() >= CHECKING_MAX)
}

/// Stands in for the forecasts that were not made.
pub(crate) fn not_checked(count: usize) -> pb::Consequences {
    pb::Consequences {
        effects: Vec::new(),
        notes: vec![format!("{count} change(s) were not checked: they may start, redo or drop work.")],
        needs_confirmation: true,
        incomplete: true,
    }
}

/// Reports whether this process leads the terminal's foreground job, as a command typed into a shell does. A command in
/// `./deploy.sh` inherits the terminal, but the script leads the job.
fn is_typed() -> bool {
    tcgetpgrp(io::stdin()) == Ok(getpid())
}

/// Reports whether a person sees a question and can answer.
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

    #[belfry_limit::test]
    async fn a_bulk_check_passes_refusals_and_stops_at_its_limit() {
        let calls = std::cell::Cell::new(0);
        let refuse = async |(): &(), _: Flags| {
            calls.set(calls.get() + 1);
            Err::<pb::Run, _>(ClientError::PermissionDenied(Box::default()))
        };
        let all = check(&[(); 1000], refuse).await.unwrap();
        assert!((FEW_SUBJECTS..=CHECKED_MAX).contains(&calls.get()));
        assert_eq!(all, [not_checked(1000 - calls.get())]);
    }

    #[test]
    fn only_a_person_is_asked_and_only_once() {
        let harmless = pb::Consequences::default();
        let both = [harmless.clone(), pb::Consequences { needs_confirmation: true, ..harmless }];
        let person = Consent { dry_run: false, may_ask: true, question: None, is_quiet: false };
        assert_eq!(person.question_about(&both[..1]), None);
        assert_eq!(person.question_about(&both), Some("Continue?"));
        assert_eq!(person.asking("delete a?".into()).question_about(&both), Some("delete a?"));
        assert_eq!(Consent::new(true, false).question_about(&both), None);
        assert_eq!(Consent::new(false, true).question_about(&both), None);
    }
}
