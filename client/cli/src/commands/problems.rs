//! The problems of `report` and `describe`: a row for each card of the node, and the steps that help.

use belfry_sdk::pb;
use pb::concern::{Card, Cause};
use pb::step::Action;

use crate::output::view::Instant;
use crate::output::{Cell, Tone};
use crate::times::{Clock, coarse};
use crate::{names, text};

/// Steps of one problem. The others are about further schedules, and `why` has them.
const STEPS_MAX: usize = 4;

/// One row.
pub(super) struct Problem {
    pub(super) title: String,
    pub(super) state: String,
    pub(super) can_wait: bool,
    pub(super) since: Option<Instant>,
    /// The lines of its last column.
    pub(super) details: Vec<String>,
    pub(super) steps: Vec<pb::Step>,
    /// True if one repair of all owed work takes it.
    pub(super) is_owed: bool,
}

impl Problem {
    /// The problems of a judgement. A deadline that its causes explain stands in their rows. `-o wide` gives it a row, too,
    /// and adds the node's whole sentence to each row.
    pub(super) fn all(attention: &pb::Attention, clock: &Clock, is_wide: bool) -> Vec<Self> {
        let is_shown = |it: &&pb::Concern| is_wide || it.card.as_ref().is_none_or(|card| !card.redundant);
        let problem = |concern: &pb::Concern| {
            let mut problem = Self::of(concern, attention.next_deadline.as_ref(), clock);
            let sentence = clock.retimed(&concern.text);
            if is_wide && !problem.details.iter().any(|known| known.contains(&sentence)) {
                problem.details.push(sentence);
            }
            problem
        };
        attention.concerns.iter().filter(is_shown).map(problem).collect()
    }

    fn of(concern: &pb::Concern, deadline: Option<&pb::NextDeadline>, clock: &Clock) -> Self {
        let card = concern.card.as_deref().cloned().unwrap_or_default();
        let title = match &concern.schedules[..] {
            _ if !card.schedule.is_empty() => names::shown(&card.schedule),
            [only] => names::shown(only),
            _other => card.title.clone(),
        };
        let cause = match concern.cause() {
            _ if card.quote.is_empty() => clock.retimed(&card.text),
            Cause::PoolPaused | Cause::LongPause => format!("by {}: {}", card.quote_label, card.quote),
            _other => card.quote.clone(),
        };
        let others = concern.schedules.len() > 1 && card.schedule.is_empty();
        let affected =
            others.then(|| format!("It affects {}.", listed(&concern.schedules, concern.schedule_count)));
        let is_owed = matches!(
            concern.cause(),
            Cause::Failing | Cause::NotServed | Cause::UnknownOutcome | Cause::PausedByFailures
        );
        let mut steps = concern.steps.clone();
        // The question shows the answers for its first schedule.
        let second = steps.iter().skip(1).position(|step| step.action() == Action::OweEach);
        steps.truncate(second.map_or(usize::MAX, |place| place + 1));
        Self {
            title,
            can_wait: concern.can_wait,
            // The age of the warning about a date would read as the age of that date.
            since: Instant::of(concern.since.as_ref())
                .filter(|_| !matches!(concern.cause(), Cause::CalendarEnding | Cause::TokenExpiring)),
            details: [cause]
                .into_iter()
                .chain(affected)
                .chain(held_up(concern, &card, deadline, clock))
                .collect(),
            steps: if is_owed { with_repair(steps, card.primary_step) } else { steps },
            state: card.state,
            is_owed,
        }
    }

    /// Its lines in a table with the columns of [`HEADERS`].
    pub(super) fn rows(&self, now: i64) -> Vec<Vec<Cell>> {
        let state = match self.can_wait {
            true => Cell::new(format!("{} (can wait)", self.state), Tone::Open),
            false => Cell::new(&self.state, Tone::Bad),
        };
        let since = self.since.map_or_else(|| "-".to_owned(), |since| coarse(now - since.0));
        let mut first = vec![self.title.as_str().into(), state, since.into()];
        let row = |detail: &String| {
            let mut cells = std::mem::replace(&mut first, vec![Cell::default(); 3]);
            cells.push(text::printable(detail).into());
            cells
        };
        self.details.iter().map(row).collect()
    }
}

pub(super) const HEADERS: [&str; 4] = ["WHERE", "PROBLEM", "SINCE", "DETAIL"];

/// The steps against some problems. `repair` takes all owed work, and stands for the repairs of single schedules.
pub(super) fn steps(problems: &[Problem], repair: Option<&pb::Step>, clock: &Clock) -> Vec<pb::Step> {
    let mut all: Vec<pb::Step> = Vec::new();
    for problem in problems {
        let is_taken =
            |step: &pb::Step| repair.is_some() && problem.is_owed && step.action() == Action::Repair;
        let title = if problems.len() > 1 { format!("{}: ", problem.title) } else { String::new() };
        for step in problem.steps.iter().filter(|step| !is_taken(step)).take(STEPS_MAX) {
            if step.command.is_empty() || all.iter().all(|known| known.command != step.command) {
                all.push(pb::Step { text: title.clone() + &clock.retimed(&step.text), ..step.clone() });
            }
        }
    }
    all.extend(repair.cloned());
    all
}

/// Narrows the steps for owed work to its repair and what that needs first. Steps without a repair all stay.
pub(super) fn with_repair(steps: Vec<pb::Step>, primary: Option<pb::Step>) -> Vec<pb::Step> {
    let is_repair = |step: &&pb::Step| step.action() == Action::Repair;
    let Some(repair) = primary.iter().chain(&steps).find(is_repair).cloned() else { return steps };
    steps
        .into_iter()
        .filter(|step| matches!(step.action(), Action::StartExecutor | Action::Resume))
        .chain([repair])
        .collect()
}

/// The sentence about the schedules that wait for a problem, and about their deadline.
fn held_up(
    concern: &pb::Concern,
    card: &Card,
    deadline: Option<&pb::NextDeadline>,
    clock: &Clock,
) -> Option<String> {
    let is_blocked = |deadline: &&pb::NextDeadline| {
        deadline.blockers.iter().any(|it| concern.schedules.contains(&it.schedule))
    };
    let due = deadline.filter(is_blocked).and_then(|deadline| Instant::of(deadline.due_time.as_ref()));
    let due = due.map(|due| format!(" (due at {})", clock.show(due.0))).unwrap_or_default();
    (!card.held_up.is_empty())
        .then(|| format!("It holds up {}{due}.", listed(&card.held_up, card.held_up_count)))
}

fn listed(schedules: &[String], count: u64) -> String {
    let names = schedules.iter().map(|name| names::shown(name)).collect::<Vec<_>>().join(", ");
    match count.saturating_sub(schedules.len() as u64) {
        0 => names,
        more => format!("{names} and {more} more"),
    }
}
