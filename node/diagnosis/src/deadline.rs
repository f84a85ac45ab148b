//! Deadlines in the answers of the API: those that are ahead, and those that were missed.

use std::time::Duration;

use belfry_core::command::Freeze;
use belfry_core::deadline::LateEnd;
use belfry_core::run::Ending;
use belfry_core::{Run, Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;
use belfry_timing::{TimeZone, format_clock, format_duration};
use pb::fact::Kind;

use crate::now::Outlook;
use crate::run::facts::at;
use crate::{names, wire};

/// The deadline of a schedule. `next` is its next instant that starts a run.
pub fn status(
    state: &State,
    schedule: &Schedule,
    next: Option<UnixMillis>,
    moment: (UnixMillis, Freeze),
) -> pb::DeadlineStatus {
    let open = Outlook::of_open(state, schedule, moment);
    let outlook = open.or_else(|| Outlook::of_instant(state, schedule, next?, moment.0));
    let with_items = || state.items_under(schedule).chain([schedule]);
    let last = with_items().filter_map(|it| it.late_ends().last()).max_by_key(|end| end.ended_at);
    pb::DeadlineStatus {
        due_time: outlook.map(|it| wire::timestamp(it.due_at)),
        expected_end_time: outlook.and_then(|it| it.ends_at).map(wire::timestamp),
        missed_count: with_items().map(Schedule::late_end_count).sum(),
        last_missed: last.map(missed),
    }
}

/// Converts a late end, which is work that succeeded after its deadline, to the contract.
pub fn missed(end: &LateEnd) -> pb::MissedDeadline {
    pb::MissedDeadline {
        due_time: Some(wire::timestamp(end.due_at)),
        lateness: Some(wire::duration(end.lateness())),
    }
}

/// The facts about deadlines for an explained instant: one that it missed, and the coming one of its open run or else of `next`.
pub fn facts(
    state: &State,
    schedule: &Schedule,
    instant: UnixMillis,
    run: Option<&Run>,
    next: Option<UnixMillis>,
    moment: (UnixMillis, Freeze),
) -> Vec<pb::Fact> {
    let mut facts = Vec::new();
    let late = match run {
        Some(run) if run.state.ending() == Some(Ending::Succeeded) => schedule.late_end_of(run.id),
        Some(_) | None => schedule.late_ends().iter().find(|end| end.instant == instant),
    };
    if let Some(end) = late {
        let duration = Some(wire::duration(end.lateness()));
        facts.push(pb::Fact { duration, ..at(Kind::DeadlineMissed, end.due_at) });
    }
    let (subject, outlook) = match run.filter(|run| run.state.ending().is_none()) {
        Some(open) => ("this run", Outlook::of_run(state, schedule, open, moment)),
        None => ("the next run", next.and_then(|next| Outlook::of_instant(state, schedule, next, moment.0))),
    };
    if let Some(outlook) = outlook {
        let fact = |kind, time| pb::Fact { text: subject.to_owned(), ..at(kind, time) };
        facts.extend(outlook.ends_at.map(|time| fact(Kind::ExpectedEnd, time)));
        facts.push(fact(Kind::Deadline, outlook.due_at));
    }
    facts
}

/// A lateness in whole seconds, rounded up so that none reads as zero.
pub fn in_words(lateness: Option<prost_types::Duration>) -> String {
    let exact = lateness.map(belfry_schedule::span).unwrap_or_default();
    format_duration(Duration::from_secs(exact.as_secs() + u64::from(exact.subsec_nanos() > 0)))
}

/// A late end as a clause, with the deadline in the zone of the schedule.
pub(crate) fn sentence(state: &State, schedule: &Schedule, end: &LateEnd) -> String {
    let name = names::short(&names::schedule_name(&schedule.key));
    let due = clock(state, schedule, end.due_at);
    format!("{name} was due at {due} and ended {} late", in_words(missed(end).lateness))
}

/// A time in the zone of a schedule.
pub(crate) fn clock(state: &State, schedule: &Schedule, time: UnixMillis) -> String {
    let zone = TimeZone::parse(state.zone_of(schedule));
    format_clock(time.0, &zone.unwrap_or_else(|_| TimeZone::utc()))
}
