//! Searches that are paid from a budget. One search takes from one question to [`SEARCH_QUESTIONS_MAX`], so a count of
//! instants does not bound the work of a loop over them.

use crate::{SEARCH_QUESTIONS_MAX, Timing, rule::RuleKind, wall::Direction};

/// The questions that searches may still ask their rules and calendars. One takes some tenths of a microsecond.
#[derive(Clone, Debug)]
pub struct Budget {
    questions_left: u32,
}

/// The budget ran out before the search had an answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the search for instants has used up its budget")]
pub struct Spent;

impl Budget {
    /// Creates a budget.
    pub fn new(questions: u32) -> Self {
        Self { questions_left: questions }
    }

    /// Finds the fire that [`Timing::next`] finds.
    pub fn next(&mut self, timing: &Timing, after: i64) -> Result<Option<i64>, Spent> {
        self.search(timing, Direction::Forward, after)
    }

    /// Finds the fire that [`Timing::previous`] finds.
    pub fn previous(&mut self, timing: &Timing, before: i64) -> Result<Option<i64>, Spent> {
        self.search(timing, Direction::Backward, before)
    }

    /// Pays for other work, counted in questions.
    pub fn pay(&mut self, questions: usize) -> Result<(), Spent> {
        let left = u32::try_from(questions).ok().and_then(|asked| self.questions_left.checked_sub(asked));
        self.questions_left = left.unwrap_or(0);
        left.map(drop).ok_or(Spent)
    }

    fn search(&mut self, timing: &Timing, direction: Direction, from: i64) -> Result<Option<i64>, Spent> {
        let rule = timing.rule();
        let RuleKind::Composed(composed) = &rule.kind else {
            return self.pay(1).map(|()| rule.neighbour(direction, from));
        };
        self.pay(composed.include.len())?;
        let granted = self.questions_left.min(SEARCH_QUESTIONS_MAX);
        let (fire, left) = composed.search(direction, from, granted);
        self.questions_left -= granted - left;
        // A search that ends at its own limit has an answer: there is no fire (TIMING-5).
        let was_cut = fire.is_none() && left == 0 && granted < SEARCH_QUESTIONS_MAX;
        if was_cut { Err(Spent) } else { Ok(fire) }
    }
}
