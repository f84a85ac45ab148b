//! The policy as tables. A case has an ending, some words about the run and its schedule, and the booking that follows.
//!
//! The run has the window from 10 to 20.

use super::Booking::{Done, Nothing, Owed, Period, PeriodAndOwed};
use super::{Booking, Circumstances, booking_of};
use crate::data::chain::Chain;
use crate::data::coverage::{PeriodKind, Window};
use crate::data::definition::{Declaration, Definition, Owes, Target, Timing};
use crate::data::ids::{AttemptNo, RunId, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::run::Ending::{Cancelled, Expired, Failed, Merged, Skipped, Succeeded, TimedOut, Unknown};
use crate::data::run::{Ending, Reason, Run, RunState, Trigger};
use crate::data::schedule::{BELFRY, Pause, Schedule};

#[test]
fn work_that_is_left_is_owed() {
    check(&[
        (Failed(None), "begun", Period(PeriodKind::Failed)),
        (TimedOut, "begun", Period(PeriodKind::Failed)),
        (Unknown(Reason::LeaseLost), "begun", Period(PeriodKind::Failed)),
        (Expired, "", Period(PeriodKind::Missed)),
        (Skipped(Reason::Overlap), "", Period(PeriodKind::Missed)),
        (Skipped(Reason::Misfire), "", Period(PeriodKind::Missed)),
        (Skipped(Reason::Paused), "own-pause", Period(PeriodKind::Missed)),
        (Cancelled(Reason::Replaced), "", Period(PeriodKind::Missed)),
        (Cancelled(Reason::Replaced), "begun", Period(PeriodKind::Failed)),
        (Cancelled(Reason::CancelRequested), "begun cut-short", Period(PeriodKind::Failed)),
        (Merged { into: RunId(2), reason: Reason::Overlap }, "", Nothing),
    ]);
}

#[test]
fn excuse_1_only_a_command_or_a_setting_excuses_time() {
    check(&[
        (Skipped(Reason::Paused), "paused", Period(PeriodKind::Paused)),
        (Skipped(Reason::Blackout), "", Period(PeriodKind::Frozen)),
        (Skipped(Reason::MaxRuns), "", Period(PeriodKind::Cancelled)),
        (Skipped(Reason::AfterExcused), "chain", Period(PeriodKind::Upstream)),
        (Skipped(Reason::NotNeeded), "chain", Period(PeriodKind::Cancelled)),
        (Cancelled(Reason::NotNeeded), "begun chain", PeriodAndOwed(PeriodKind::Cancelled)),
        (Cancelled(Reason::CancelRequested), "each", Period(PeriodKind::Cancelled)),
        (Cancelled(Reason::CancelRequested), "begun", Period(PeriodKind::Cancelled)),
        (Failed(None), "begun deleted", Period(PeriodKind::Dismissed)),
    ]);
}

#[test]
fn doubt_is_kept() {
    check(&[
        (Skipped(Reason::Restored), "", Period(PeriodKind::PossiblyDoneAndOwed)),
        (Skipped(Reason::Restored), "remedy", Period(PeriodKind::PossiblyDoneAndOwed)),
        (Cancelled(Reason::CancelRequested), "begun doubt", Period(PeriodKind::PossiblyDoneAndOwed)),
        (Cancelled(Reason::ScheduleDeleted), "begun doubt deleted", Period(PeriodKind::PossiblyDone)),
    ]);
}

#[test]
fn a_remedy_clears_owed_time_only_by_success_or_by_its_guard() {
    check(&[
        (Cancelled(Reason::CancelRequested), "remedy", Nothing),
        (Cancelled(Reason::CancelRequested), "remedy begun", Period(PeriodKind::Failed)),
        (Failed(None), "remedy begun", Period(PeriodKind::Failed)),
        (Skipped(Reason::NotNeeded), "remedy chain", Owed(PeriodKind::Cancelled)),
        (Cancelled(Reason::AfterExcused), "remedy begun chain", Owed(PeriodKind::Upstream)),
    ]);
}

#[test]
fn a_success_overtakes_only_older_owed_periods() {
    let (all, own) = (Some(Window::ALL.end), Some(UnixMillis(20)));
    check(&[
        (Succeeded, "begun", Done { overtakes_until: all }),
        (Succeeded, "begun was-unknown", Done { overtakes_until: own }),
        (Succeeded, "begun failed-after", Done { overtakes_until: all }),
        (Succeeded, "begun failed-after chain", Done { overtakes_until: own }),
        (Succeeded, "remedy begun failed-before", Done { overtakes_until: all }),
        (Succeeded, "remedy begun failed-after", Done { overtakes_until: None }),
    ]);
}

fn check(cases: &[(Ending, &str, Booking)]) {
    for (ending, words, expected) in cases {
        let (run, schedule, facts) = read(*ending, words);
        assert_eq!(booking_of(&run, *ending, &schedule, facts), *expected, "{ending:?} | {words}");
    }
}

fn read(ending: Ending, words: &str) -> (Run, Schedule, Circumstances) {
    let target = Target { handler: "command".into(), payload: Default::default() };
    let mut definition = Definition::new(Declaration::default(), Timing::of("10"), target);
    let (zero, at) = (UnixMillis(0), UnixMillis(20));
    let mut schedule = Schedule::new(
        ScheduleId(1),
        "uid".into(),
        ScheduleKey::new("a", "b"),
        definition.clone().into(),
        zero,
    );
    let state = RunState::Ended { ending, at, lease: None };
    let mut run = Run {
        window_start_at: UnixMillis(10),
        state,
        ..Run::due(RunId(1), &schedule, at, Trigger::Timer, at)
    };
    let mut facts = Circumstances { is_cut_short: false, is_in_doubt: false, follows_until: Window::ALL.end };
    let fail = |schedule: &mut Schedule, start: i64| {
        let window = Window::new(UnixMillis(start), UnixMillis(start + 10));
        schedule.change_coverage(|coverage| coverage.book(zero, window, PeriodKind::Failed, window.end));
    };
    for word in words.split_whitespace() {
        match word {
            "begun" => run.attempt = AttemptNo(1),
            "remedy" => run.trigger = Trigger::Repeat,
            "each" => definition.liveness.owes = Owes::Each,
            "chain" => definition.chain = Some(Box::new(Chain { links: Vec::new(), follows: true })),
            "paused" => schedule.pause = Some(Box::default()),
            "own-pause" => {
                schedule.pause = Some(Box::new(Pause { actor: BELFRY.into(), ..Pause::default() }))
            }
            "deleted" => schedule.deletion = Some(Box::new(crate::schedule::Deletion { at, target: None })),
            "failed-before" => fail(&mut schedule, 0),
            "failed-after" => fail(&mut schedule, 20),
            "cut-short" => facts.is_cut_short = true,
            "doubt" => facts.is_in_doubt = true,
            "was-unknown" => facts.follows_until = at,
            other => panic!("{other} is no word of a case"),
        }
    }
    schedule.definition = definition.into();
    (run, schedule, facts)
}
