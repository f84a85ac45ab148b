//! Describes the consequences of a call: the work that it starts, redoes or drops, and notes about effects that are easy to miss.

use std::time::Duration;

use crate::steps;
use belfry_core::Definition;
use belfry_core::backfill::BackfillMode;
use belfry_core::command::{Outcome, ResumeMissed};
use belfry_core::consequences::{Consequences, Fate, Work};
use belfry_core::coverage::{self, Window};
use belfry_core::owner::Origin;
use belfry_core::repair::{Mode, Plan, Tally, Target, joined};
use belfry_core::run::{Ending, Run, RunState, Trigger};
use belfry_core::{Action, Feature, Schedule, ScheduleId, ScheduleKey, State, UnixMillis};
use belfry_proto::v1 as pb;
use pb::consequence::Kind;

use crate::names;
use crate::owed::owes_each;
use crate::wire::timestamp;
use crate::words::{counted, time};

/// The most schedules that one consequence lists, and the most that its sentence names.
const LISTED_MAX: usize = 100;
const NAMED_MAX: usize = 5;

/// Converts the core's forecast of a call to the contract, with a sentence for each kind of effect.
pub fn describe(consequences: &Consequences) -> pb::Consequences {
    let all: Vec<_> = consequences.work.iter().map(|((fate, key), work)| (*fate, key, *work)).collect();
    let mut notes = Vec::new();
    if consequences.is_incomplete {
        notes.push("The forecast is incomplete: this may start, redo or drop more work.".to_owned());
    }
    pb::Consequences {
        effects: all.chunk_by(|one, next| one.0 == next.0).map(effect).collect(),
        notes,
        needs_confirmation: consequences.needs_confirmation(),
        incomplete: consequences.is_incomplete,
    }
}

/// The note about the instants that a pause will skip. The forecast misses them, because it fires no future instants.
pub fn of_pause(state: &State, schedule: &Schedule) -> Option<String> {
    let pause = schedule.pause.as_ref()?;
    let next = state.next_instant(schedule).filter(|next| pause.covers(*next))?;
    let until = pause.until.map_or_else(|| "it is resumed".to_owned(), time);
    let mut note = format!("Skips the instants of {} from {} until {until}.", schedule.key.name, time(next));
    let downstream = state.downstream(schedule.id).len() as u64;
    if downstream > 0 {
        note += &format!(
            " That also affects {}.",
            counted(downstream, "downstream schedule", "downstream schedules")
        );
    }
    Some(note)
}

/// The start of each pause of a schedule or its items, for [`of_resume`]. Empty unless the schedule owes each period.
pub fn pauses_of(state: &State, key: &ScheduleKey) -> Vec<(ScheduleId, UnixMillis)> {
    let schedule = state.schedule_named(key).filter(|it| owes_each(it));
    let all = schedule.into_iter().flat_map(|it| state.items_under(it).chain([it]));
    let pauses = all.filter(|it| !it.is_group()).filter_map(|it| Some((it.id, it.pause.as_ref()?)));
    pauses.filter(|(_, pause)| !pause.is_of_import()).map(|(id, pause)| (id, pause.paused_at)).collect()
}

/// The command that finishes a hand-over, with its host. `None` for any other hold.
pub(crate) fn hand_over_command(hold: &belfry_core::schedule::Hold) -> Option<String> {
    let command = || crate::words::clipped(belfry_schedule::holds::command_in(&hold.reason));
    hold.purpose().is_hand_over().then(command)
}

/// The note that resuming an imported schedule may double or drop work. Belfry does not know when the other scheduler stopped.
pub fn of_hand_over(state: &State, action: &Action) -> Option<String> {
    let Action::ResumeSchedule { key, reason, missed, since: None, .. } = action else { return None };
    let pause = state.schedule_named(key)?.pause.as_ref()?;
    let mut holds = pause.holds_at(pause.paused_at);
    holds.retain(|hold| reason.as_ref().is_none_or(|reason| *reason == hold.reason));
    if let Some(command) = holds.iter().find_map(hand_over_command) {
        return Some(format!(
            "{key} is in a hand-over, so a resume can double or drop its work. {command} finishes it."
        ));
    }
    (pause.is_of_import() && pause.skipped > 0 && missed.makes_up()).then(|| {
        format!(
            "{key} was imported, and the other scheduler may have run the instants of its pause. `--missed-since TIME` leaves those out."
        )
    })
}

/// The note about the periods that a resume leaves without a run, with the command that runs them. `pauses` is from [`pauses_of`].
pub fn of_resume(
    pauses: &[(ScheduleId, UnixMillis)],
    after: &State,
    key: &ScheduleKey,
    action: &Action,
) -> Option<String> {
    let tally_of = |kind: coverage::PeriodKind| {
        let ended = pauses.iter().filter(|(id, _)| after.schedule(*id).is_some_and(|it| it.pause.is_none()));
        let spans = ended.flat_map(|&(id, since)| {
            let periods = after.periods_alone(id);
            let spans = periods.ending_in(Window::new(since, Window::ALL.end));
            spans.filter(|span| span.kind == kind).collect::<Vec<_>>()
        });
        spans
            .map(|span| Tally { count: span.count.into(), first: span.first, last: span.end })
            .reduce(Tally::and)
    };
    let owes = matches!(action, Action::ResumeSchedule { missed: ResumeMissed::Owe, .. });
    let (tally, step) = if owes && let Some(owed) = tally_of(coverage::PeriodKind::Missed) {
        (owed, steps::repair_within(&names::schedule_name(key), (owed.first, owed.last), ""))
    } else {
        let excused = tally_of(coverage::PeriodKind::Paused)?;
        (excused, steps::make_up_excused(after, key, (excused.first, excused.last)))
    };
    let periods = counted(tally.count, "period of its pause stays", "periods of its pause stay");
    Some(format!(
        "{key} owes each period, and {periods} without a run. To make up for that: `{}`.",
        step.command
    ))
}

/// The note about the periods that a backfill or a resume leaves out, because their work may be done (DOUBT-3).
pub fn of_left_out(after: &State, action: &Action) -> Option<String> {
    let (key, range) = match action {
        Action::Downstream(inner) => return of_left_out(after, inner),
        Action::CreateBackfill { key, request } if request.mode == BackfillMode::Missing => {
            (key, Window::of_range(request.from_at, request.until_at))
        }
        Action::ResumeSchedule { key, missed, .. } if missed.makes_up() => (key, Window::ALL),
        _other => return None,
    };
    let named = after.schedule_named(key)?;
    let count_in = |schedule: &Schedule| -> u64 {
        let periods = after.periods_alone(schedule.id);
        let doubted = joined(after.barred(schedule).into_iter().map(|it| it.within(range)));
        let spans = doubted.into_iter().flat_map(|it| periods.ending_in(it));
        spans.filter(|span| span.kind.is_failed_or_missed()).map(|span| u64::from(span.count)).sum()
    };
    let count: u64 = after.items_under(named).chain([named]).map(count_in).sum();
    (count > 0).then(|| {
        format!(
            "Leaves out {} whose work may be done. To decide: `{}`.",
            counted(count, "owed period", "owed periods"),
            steps::repair(&names::schedule_name(key), "").command
        )
    })
}

/// The age from which a plan does not count on a receiver's memory of a key. Stripe and others keep one for a day, and a repair takes time.
const KEY_KEPT_FOR: Duration = Duration::from_secs(12 * 3600);

/// The note about the failed runs that a repair does again, and about their keys.
pub fn of_repair(state: &State, plan: &Plan, now: UnixMillis) -> Option<String> {
    let targets = plan.targets.iter().filter(|target| state.schedule(target.schedule).is_some());
    let failed: Vec<_> =
        targets.flat_map(|target| failures(state, target).into_iter().map(move |at| (target, at))).collect();
    let oldest = failed.iter().map(|(_, at)| *at).min().filter(|_| plan.request.mode != Mode::Done)?;
    // One run of a resume has failed for several periods, and a repeat has divided them since.
    let is_divided = |(target, at): &(&Target, UnixMillis)| {
        state.left_owed_by(target.schedule, *at).is_some_and(|run| run.attempt.0 == 0)
    };
    let has_other_run = |(target, _): &(&Target, UnixMillis)| {
        let mut signs = state.schedule(target.schedule).into_iter().flat_map(|it| it.signs_of_other_runs());
        signs.any(|doubted| target.windows.owed.iter().any(|owed| !owed.within(doubted).is_empty()))
    };
    // A rerun from below feature level 11 has had two keys.
    let had_two_keys = |(target, at): &(&Target, UnixMillis)| {
        state
            .left_owed_by(target.schedule, *at)
            .is_some_and(|run| run.keys().period != run.keys().idempotency)
    };
    let key = if plan.request.renews_keys {
        "The named schedules get new keys, so no receiver can recognise that work.".to_owned()
    } else if !state.has(Feature::Periods) || failed.iter().any(had_two_keys) {
        "Its rerun may have another idempotency key.".to_owned()
    } else if failed.iter().any(has_other_run) {
        "Another run may have done the rest under another key.".to_owned()
    } else if failed.iter().any(is_divided) {
        "It covered several periods, so its rerun has another key.".to_owned()
    } else if now.since(oldest) >= KEY_KEPT_FOR {
        let hours = now.since(oldest).as_secs() / 3600;
        let age = if hours < 48 { format!("{hours} hours") } else { format!("{} days", hours / 24) };
        format!(
            "Its rerun has the same key, but its period is {age} old, and many receivers forget a key after a day. Look that work up first."
        )
    } else {
        "Its rerun has the same key.".to_owned()
    };
    let is_refused = !plan.request.renews_keys
        && failed.iter().any(|(target, at)| was_refused_alike(state, target.schedule, *at));
    let refusal = if is_refused {
        " A rerun has failed with the same answer. If the receiver has stored that answer for the key, and has not done the work, add `--new-key`."
    } else {
        ""
    };
    Some(format!("A run that failed may have done a part of its work. {key}{refusal}"))
}

/// The nominal times of the failed triggers of a target, and the first one of each stretch of its failed periods.
fn failures(state: &State, target: &Target) -> Vec<UnixMillis> {
    let periods = state.periods_alone(target.schedule);
    let spans = target.windows.owed.iter().flat_map(|window| periods.spans(*window));
    let of_periods = spans.filter(|span| span.kind == coverage::PeriodKind::Failed).map(|span| span.first);
    of_periods.chain(target.triggers.iter().filter_map(|run| Some(state.run(*run)?.nominal_at))).collect()
}

/// Reports whether the last two runs for a nominal time were refused with the same key, HTTP status and body.
fn was_refused_alike(state: &State, schedule: ScheduleId, at: UnixMillis) -> bool {
    let rows = state.rows_from(schedule, at).take_while(|run| run.nominal_at == at);
    let mut begun: Vec<_> = rows.filter(|run| run.attempt.0 > 0).collect();
    begun.sort_unstable_by_key(|run| run.id);
    let answer = |run: &Run| {
        let report =
            state.report(run.id).filter(|_| matches!(run.state.ending(), Some(Ending::Failed(_))))?;
        let status = report.exit_code.filter(|code| (400..600).contains(code))?;
        Some((run.keys().idempotency, status, &report.output_tail))
    };
    matches!(begun[..], [.., former, last] if answer(last).is_some() && answer(former) == answer(last))
}

/// The note about a schedule whose stored policies [merge periods by accident](Definition::merges_by_accident).
pub fn of_merging(schedule: &Schedule) -> Option<String> {
    (schedule.definition.merges_by_accident() && schedule.item().is_none() && !schedule.is_deleted()).then(|| {
        let step = steps::stop_merging(&schedule.key.to_string());
        format!(
            "{} owes each period, and still merges periods. Each merged one will need a person. {}: `{}`.",
            schedule.key, step.text, step.command
        )
    })
}

/// The note about the policies that follow a change of `owes`.
pub fn of_owes(key: &ScheduleKey, before: &Definition, after: &Definition) -> Option<String> {
    let waiting = |it: &Definition| (it.policies.overlap, it.policies.misfire);
    if before.liveness.owes == after.liveness.owes || waiting(before) == waiting(after) {
        return None;
    }
    let now = if after.merges_periods() {
        "periods that wait or were missed share one run"
    } else {
        "each period gets a run of its own"
    };
    Some(format!("The policies of {key} for overlap and misfire change too: {now}."))
}

/// The note that a trigger does outstanding work, and starts no extra run. `after` is the state right after it.
pub fn of_trigger(after: &State, action: &Action, outcome: &Outcome) -> Option<String> {
    let (key, run) = match (action, outcome) {
        (Action::Downstream(inner), _) => return of_trigger(after, inner, outcome),
        (Action::TriggerSchedule { key, .. }, Outcome::Run(run)) if run.is_hastened() => (key, run),
        _other => return None,
    };
    let (name, at) = (&key.name, time(run.nominal_at));
    let work = if after.schedule_named(key)?.is_group() {
        let items = counted(after.hastened_with(run).count() as u64, "item", "items");
        format!("{name} has work left for {items}. The trigger runs only that work, under its own keys")
    } else if run.trigger == Trigger::Repeat && run.rare.hastened_at == Some(run.created_at) {
        format!("{name} owes its period of {at}. The trigger runs that period, with its window and key")
    } else {
        format!("The run of {name} for {at} waits already. The trigger starts that run, and no second one")
    };
    Some(format!("{work}. For an additional run, add `--extra`."))
}

/// The note that a trigger starts a run which waits for its upstream. `before` is the state before the trigger.
pub fn of_lacking_input(before: &State, outcome: &Outcome) -> Option<String> {
    let Outcome::Run(run) = outcome else { return None };
    let waiting = before.run(run.id).filter(|it| it.rare.hastened_at != run.rare.hastened_at)?;
    let upstream = &before.schedule(before.waits_of(waiting).first()?.schedule)?.key.name;
    Some(format!("That run waits for {upstream}. The trigger does its period without that input."))
}

/// The notes about the open runs that keep a former target after an edit or a declaration. `after` is the state right after it.
///
/// After a roll-back they also name the runs of the schedules that it retires.
pub fn of_former_targets(after: &State, action: &Action) -> Vec<String> {
    let (edited, is_roll_back): (Vec<_>, _) = match action {
        Action::UpdateSchedule { key, .. } => (after.schedule_named(key).into_iter().collect(), false),
        Action::Declare(declare) => {
            (after.owned_by(&declare.owner).collect(), declare.terms.origin == Origin::Person)
        }
        _other => return Vec::new(),
    };
    let note = |declared: &Schedule| {
        let is_withdrawn = is_roll_back && declared.is_retired();
        let all = after.items_under(declared).chain([declared]);
        let mut runs =
            all.flat_map(|it| after.active_runs(it.id).map(move |run| (it, run))).filter(|(it, run)| {
                let waits = matches!(run.state, RunState::Due { .. });
                waits && (is_withdrawn || it.definition_of(run.generation).target != it.definition.target)
            });
        let (schedule, first) = runs.next()?;
        let count = counted(1 + runs.count() as u64, "waiting run", "waiting runs");
        let name = &declared.key.name;
        if is_withdrawn || after.has_moved_away(first) {
            let cancel = steps::cancel(&names::run_name(&schedule.key, first), "").command;
            let fate = if is_withdrawn { "is retired" } else { "has moved" };
            return Some(format!("{name} {fate}, and still has {count}. To stop that: `{cancel}`."));
        }
        let repair = steps::repair(&names::schedule_name(&declared.key), "").command;
        let can_pass_on = after.lacks_edit(first) || after.is_stranded(first);
        let advice = if can_pass_on { format!(" To pass the edit on: `{repair}`.") } else { String::new() };
        Some(format!("{name} keeps its former target for {count}.{advice}"))
    };
    edited.into_iter().filter_map(note).take(NAMED_MAX).collect()
}

/// Sums up the work with one kind of effect. `all` must not be empty.
fn effect(all: &[(Fate, &ScheduleKey, Work)]) -> pb::Consequence {
    let count = all.iter().map(|(_, _, work)| work.count).sum();
    let runs = counted(count, "run", "runs");
    let periods = counted(count, "period", "periods");
    let (kind, what) = match all[0].0 {
        Fate::Starts => (Kind::Starts, format!("Starts {runs}")),
        Fate::Redoes => (Kind::Redoes, format!("Starts {runs} for work that may already be done")),
        Fate::Releases => (Kind::Releases, format!("Releases {runs}")),
        Fate::Skips => (Kind::Skips, format!("Cancels or skips {runs}")),
        Fate::Excuses => (Kind::Excuses, format!("Gives up the work of {periods}")),
        Fate::Owes => (Kind::Owes, format!("Leaves {periods} owed")),
        Fate::MakesStale => (Kind::MakesStale, format!("Makes {runs} stale")),
        Fate::Waits => (Kind::Waits, format!("Leaves {runs} waiting")),
        Fate::NotNeeded => (Kind::NotNeeded, format!("Ends {runs} as not needed")),
    };
    let named: Vec<_> = all.iter().take(NAMED_MAX).map(|(_, key, work)| named(key, work)).collect();
    let more = match all.len() - named.len() {
        0 => String::new(),
        more => format!(" and {}", counted(more as u64, "more schedule", "more schedules")),
    };
    let listed = all.iter().take(LISTED_MAX).map(|(_, key, work)| pb::consequence::Work {
        schedule: names::schedule_name(key),
        first_time: Some(timestamp(work.first_at)),
        last_time: Some(timestamp(work.last_at)),
        count: work.count,
    });
    pb::Consequence {
        kind: kind.into(),
        count,
        work: listed.collect(),
        text: format!("{what}: {}{more}.", named.join(", ")),
    }
}

fn named(key: &ScheduleKey, work: &Work) -> String {
    if work.first_at == work.last_at {
        format!("{} ({})", key.name, time(work.first_at))
    } else {
        format!("{} ({} to {})", key.name, time(work.first_at), time(work.last_at))
    }
}

#[cfg(test)]
mod tests {
    use belfry_core::UnixMillis;

    use super::*;

    #[test]
    fn a_consequence_counts_all_work_and_names_some() {
        let work = Work { first_at: UnixMillis(0), last_at: UnixMillis(0), count: 2 };
        let item = |number| ((Fate::Excuses, ScheduleKey::new("fin", format!("post@{number:03}"))), work);
        let told = describe(&Consequences { work: (0..150).map(item).collect(), is_incomplete: false });
        let [effect] = &told.effects[..] else { panic!("{told:?}") };
        assert_eq!((effect.count, effect.work.len(), told.needs_confirmation), (300, LISTED_MAX, true));
        assert!(
            effect.text.starts_with("Gives up the work of 300 periods: post@000 (1970-"),
            "{}",
            effect.text
        );
        assert!(effect.text.ends_with(") and 145 more schedules."), "{}", effect.text);
    }
}
