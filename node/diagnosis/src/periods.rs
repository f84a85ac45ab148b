//! Converts the coverage of a schedule to the periods of the contract, each with its state in words.

use belfry_core::coverage::{PeriodKind, Stretch, Window};
use belfry_core::{Run, Schedule, State};
use belfry_proto::v1 as pb;
use pb::period::{Cause, State as Wire};

use crate::names;
use crate::wire::timestamp;

/// Converts a stretch to one entry, with the number of its periods.
pub fn stretch(stretch: &Stretch) -> pb::Period {
    let count = if stretch.kind.has_periods() { stretch.count.into() } else { 0 };
    pb::Period { count, ..period(stretch.window(), stretch.kind) }
}

/// The coverage of a schedule within a window. An entry says if some of its work is in doubt.
pub fn coverage(state: &State, schedule: &Schedule, within: Window) -> pb::Coverage {
    let (periods, undecided) = (state.periods_shown(schedule.id), state.undecided(schedule.id));
    let entries = |span: Stretch| {
        let is_doubted = schedule.coverage().is_some_and(|it| it.open_doubts(span.window()).next().is_some());
        let is_undecided = undecided.iter().any(|(merged, _)| merged.window().shares_work(span.window()));
        let text = match span.kind {
            PeriodKind::Failed | PeriodKind::Missed if is_doubted => {
                Some("owed, but some of it may be done: check the work first")
            }
            PeriodKind::Done if is_undecided => {
                Some("done only if the job reads its window: one run covered several periods")
            }
            _certain => None,
        };
        with_stale(&span, schedule.stale_windows()).into_iter().map(move |entry| match text {
            Some(text) if entry.cause() != Cause::Stale => pb::Period { text: text.to_owned(), ..entry },
            Some(_) | None => entry,
        })
    };
    pb::Coverage {
        periods: periods.spans(within).flat_map(entries).collect(),
        handed_until_time: Some(timestamp(periods.handed_until())),
        owed_count: periods.owed().all.map_or(0, |owed| owed.count),
    }
}

/// Converts a stretch. If it is done, each of the `stale` windows in it becomes an entry of its own.
fn with_stale(span: &Stretch, stale: &[Window]) -> Vec<pb::Period> {
    if span.kind != PeriodKind::Done {
        return vec![stretch(span)];
    }
    let mut all = Vec::new();
    let mut reached = span.start;
    for window in stale.iter().map(|it| it.within(span.window())).filter(|it| !it.is_empty()) {
        if reached < window.start {
            all.push(period(Window::new(reached, window.start), PeriodKind::Done));
        }
        all.push(as_stale(period(window, PeriodKind::Done)));
        reached = window.end;
    }
    if reached < span.end {
        all.push(period(Window::new(reached, span.end), PeriodKind::Done));
    }
    all
}

fn as_stale(done: pb::Period) -> pb::Period {
    let text = format!(
        "{}, but stale: upstream work succeeded after the run began, or a rerun broke off",
        done.text
    );
    pb::Period { cause: Cause::Stale.into(), text, ..done }
}

/// Converts one period.
pub fn period(window: Window, kind: PeriodKind) -> pb::Period {
    let (state, cause, text) = in_contract(kind);
    pb::Period {
        start_time: (window.start > Window::ALL.start).then(|| timestamp(window.start)),
        end_time: Some(timestamp(window.end)),
        state: state.into(),
        cause: cause.into(),
        count: kind.has_periods().into(),
        owing: kind.is_owed(),
        text: text.to_owned(),
        ..Default::default()
    }
}

/// Adds the name, the actor and the time of a run to a period.
pub fn with_run(period: pb::Period, state: &State, run: Option<&Run>) -> pb::Period {
    let Some((run, schedule)) = run.and_then(|run| Some((run, state.schedule(run.schedule)?))) else {
        return period;
    };
    pb::Period {
        run: names::run_name(&schedule.key, run),
        actor: run.rare.actor.to_string(),
        recorded: run.attempt.0 == 0 && run.state.ending() == Some(belfry_core::run::Ending::Succeeded),
        run_time: Some(timestamp(run.state.ended_at().unwrap_or(run.created_at))),
        ..period
    }
}

/// The window of a run as a period, with the run that has done it or is open for it. `None` for a trigger that has done nothing.
pub fn of_run(state: &State, run: &Run) -> Option<pb::Period> {
    let kind = state.shown_state_of_window(run)?;
    let other = match kind {
        PeriodKind::Done => state.done_by(run),
        PeriodKind::Open => state.held_by(run),
        _not_done => None,
    };
    let mut found = with_run(period(run.window(), kind), state, other);
    if other.is_some_and(|other| other.id != run.id) {
        let verb = if kind == PeriodKind::Done { "done by" } else { "held by" };
        let id = found.run.rsplit('/').next().unwrap_or_default();
        let asked =
            if found.actor.is_empty() { String::new() } else { format!(", which {} asked for", found.actor) };
        found.text = format!("{verb} the run {id}{asked}");
    }
    let stale = state.schedule(run.schedule)?.stale_windows();
    if kind == PeriodKind::Done && stale.iter().any(|window| !window.within(run.window()).is_empty()) {
        found = as_stale(found);
    }
    Some(found)
}

/// The refusal of a repeat whose period has a `kind`, if no repair runs that work and another command does.
pub fn way_to_redo(kind: PeriodKind, period: &pb::Period) -> Option<String> {
    match kind {
        PeriodKind::Done if !period.run.is_empty() => {
            let run = names::short(&period.run);
            Some(format!("has done this work already. To redo it: `belfry run repeat {run} --reason …`"))
        }
        // Under `Owes::Latest`, a success has dismissed it.
        PeriodKind::PossiblyDoneAndOwed if period.state() == Wire::Excused => Some(
            "may have done this period already, and has given it up: `belfry backfill create --reprocess` runs it"
                .to_owned(),
        ),
        _other => None,
    }
}

fn in_contract(kind: PeriodKind) -> (Wire, Cause, &'static str) {
    match kind {
        PeriodKind::Done => (Wire::Served, Cause::Unspecified, "done"),
        PeriodKind::Open => (Wire::Open, Cause::Unspecified, "its run is not over"),
        PeriodKind::Unknown => {
            (Wire::Unknown, Cause::Unspecified, "its run is UNKNOWN, and may have done the work")
        }
        PeriodKind::Failed => (Wire::Owed, Cause::Failed, "owed: its run did not succeed"),
        PeriodKind::Missed => (Wire::Owed, Cause::Missed, "owed: no run began"),
        PeriodKind::Paused => (Wire::Excused, Cause::Paused, "excused by a pause"),
        PeriodKind::Frozen => (Wire::Excused, Cause::Frozen, "excused by a freeze"),
        PeriodKind::Cancelled => {
            (Wire::Excused, Cause::Cancelled, "excused: its run was not needed, or was cancelled")
        }
        PeriodKind::Dismissed => (Wire::Excused, Cause::Dismissed, "excused: it was dismissed"),
        PeriodKind::Upstream => (Wire::Excused, Cause::Upstream, "excused, like the work that it runs after"),
        PeriodKind::Before => (Wire::Excused, Cause::Before, "excused: before Belfry tracked this schedule"),
        PeriodKind::PossiblyDone => (
            Wire::Blurred,
            Cause::Unspecified,
            "possibly done: its details are lost, or another scheduler had it",
        ),
        PeriodKind::PossiblyDoneAndOwed => {
            (Wire::Blurred, Cause::Unspecified, "no details: some of it may be owed")
        }
    }
}
