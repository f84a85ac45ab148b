//! The witness keeps its own book of each second of each schedule and item. It never reads the state.
//!
//! It hears the commands of people, the instants of timings, and the work of executors. Second 70 stands for the time
//! from 69 to 70, so a run with the window (60, 70] works on the seconds 61 to 70.
//!
//! - Checks COVER-3: no second is worked on twice, unless a person or a policy has asked for that.
//! - Checks EXCUSE-1: in the end each second is done, or a person has excused it.

pub(crate) mod effects;
mod links;
mod repairs;
mod service;
mod words;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use belfry_core::backfill::BackfillMode;
use belfry_core::coverage::Window;
use belfry_core::definition::{Owes, UnknownOutcomePolicy, WindowPolicy};
use belfry_core::run::{Series, Trigger};
use belfry_core::{Definition, Run, RunId, UnixMillis};
pub(crate) use service::first_name;

/// A broken promise.
#[derive(Debug)]
pub(crate) struct Breach {
    /// The invariant, and the way in which it is broken. Shrinking keeps it.
    pub(crate) kind: &'static str,
    pub(crate) details: String,
}

impl Breach {
    /// Reports whether the state machine itself is broken, and not only the result of a rule.
    pub(crate) fn is_damage(&self) -> bool {
        ["panic", "APPLY-1", "FORECAST-1"].iter().any(|kind| self.kind.starts_with(kind))
    }
}

pub(crate) type Checked<T = ()> = Result<T, Breach>;

pub(crate) fn breach<T>(kind: &'static str, details: impl ToString) -> Checked<T> {
    Err(Breach { kind, details: details.to_string() })
}

/// A run as an executor or a person sees it.
pub(crate) struct Offer {
    /// The name of its schedule or item.
    pub(crate) name: String,
    pub(crate) run: Run,
    pub(crate) definition: Arc<Definition>,
    pub(crate) backfill: Option<BackfillMode>,
    pub(crate) is_repair: bool,
}

#[derive(Default)]
pub(crate) struct Witness {
    /// True while a person follows a printed step.
    pub(crate) is_advised: bool,
    /// True from feature level 11 on.
    pub(crate) has_one_state: bool,
    schedules: BTreeMap<String, Declared>,
    /// A book for each schedule and item. That of a schedule with items has only its holds.
    books: BTreeMap<String, Book>,
    /// The end of the last window of each deleted schedule. A new one of that name takes this time for possibly done.
    namesakes: BTreeMap<String, u64>,
    /// The attempts that run, or whose result is in doubt.
    attempts: BTreeMap<RunId, Attempt>,
    /// The repeats that a person has asked for by name, whether or not the work was done.
    forced: BTreeSet<RunId>,
    /// The runs that have begun with a window that may have grown.
    widened: BTreeSet<RunId>,
    /// The triggers that went downstream, by nominal time.
    by_hand: BTreeMap<UnixMillis, links::ByHand>,
    /// Number of instants, begins and ends so far. It orders the events of one second.
    events: u32,
    /// The repairs with a run that has failed for good.
    failed_repairs: BTreeSet<Trigger>,
    /// Number of repairs that people have asked for.
    repair_count: u32,
    /// The runs that a level below 10 has released. It may have overlooked upstream instants, and a raise keeps its notes.
    judged_formerly: BTreeSet<RunId>,
    /// The second of the last command of a person.
    last_word_at: u64,
    /// The runs that this command has made.
    last_made: Vec<RunId>,
}

struct Declared {
    definition: Arc<Definition>,
    /// Its creation, and its instants so far.
    instants: Vec<u64>,
    is_edited: bool,
    is_owned: bool,
    retired_at: Option<u64>,
}

#[derive(Clone, Default)]
struct Book {
    seconds: Vec<Second>,
    /// The seconds at which periods end: instants, and the borders of the windows of triggers and backfills.
    borders: BTreeSet<u64>,
    /// The second since which its work is expected. `None` for a schedule with items, and for an item that is gone.
    since: Option<u64>,
    /// True for an item that a person has removed.
    is_removed: bool,
    /// True if that has happened since its last pause, which the item may have lost then.
    was_removed: bool,
    /// The last second of the time in which it was removed.
    removed_at: u64,
    /// True for an item that an owned list has dropped.
    is_retired: bool,
    /// The last instant of such an item, until it has caught up after a return.
    behind_since: Option<u64>,
    /// The time in which it was retired and paused. A fixed delay has no instants there.
    paused_gap: Range<u64>,
    /// The holds of people: each reason with its end.
    holds: BTreeMap<String, u64>,
    paused_at: u64,
    /// True if the present pause has had the hold of an import.
    is_imported: bool,
    /// The end of its last backfill.
    backfilled_until: u64,
    /// Number of runs of the timing that have begun.
    begun: u64,
    /// The event of the last success.
    succeeded: u32,
    /// The event at which a person last changed its links, or the owed periods that count.
    linked: u32,
    /// The end of the last window that a repair has done since the last command of a person, and that repair.
    repaired_until: Option<(UnixMillis, Trigger)>,
}

#[derive(Clone, Copy, Default)]
struct Second {
    /// A rerun has failed since it was done.
    is_broken: bool,
    /// A link has refused the repair of that rerun.
    is_refused: bool,
    /// The instant that has made its work due.
    due_at: Option<u64>,
    /// The event of that instant.
    due_event: u32,
    /// The events at which the attempt that did its work began and ended.
    done: Option<(u32, u32)>,
    /// A trigger has done its first milliseconds, or the cluster cannot tell.
    is_partly_done: bool,
    /// The last attempt for its first milliseconds has failed.
    has_partly_failed: bool,
    /// The event of its first success.
    first_done: Option<u32>,
    /// The event of its last failure.
    failed: Option<u32>,
    /// A person's pause excuses it. A resume can take that back.
    is_paused: bool,
    /// Another word of a person excuses it.
    is_waived: bool,
    /// An attempt for it was lost. If a person dismisses such time, it may count as done.
    was_lost: bool,
    /// A run of another period has done it, and only a person knows that (MERGED-1).
    is_merged: bool,
    /// A pause or a freeze has skipped it, and no person has asked for it since.
    is_skipped: bool,
    /// It came due in a freeze, which goes before a pause.
    is_frozen: bool,
    /// A person has asked to reprocess it.
    may_redo: bool,
    /// The number of the first repair whose plan had it as owed.
    planned_by: Option<u32>,
    /// The plan of a repair has it as stale.
    may_refresh: bool,
    /// The end of the window that did it. `None` for a trigger and for work by hand, which wait for no input.
    done_for: Option<u64>,
}

struct Attempt {
    offer: Offer,
    begun: u32,
    is_lost: bool,
    /// Its schedule has let windows grow since it began (WINDOW-1). A row that has grown passes its window on when it is merged.
    may_be_covered: bool,
    /// It began below feature level 11.
    is_before_11: bool,
    /// A person has cancelled it. The links at its end decide if that excuses it.
    is_cancelled: bool,
}

impl Witness {
    /// Notes an instant of a timing, for its schedule and all that takes its instants from there.
    pub(crate) fn instant(&mut self, name: &str, at: u64, is_frozen: bool) {
        let Some(declared) = self.schedules.get_mut(name) else { return self.catch_up(name, at, is_frozen) };
        let former = declared.newest(u64::MAX);
        if at <= former
            || declared.retired_at.is_some()
            || declared.definition.max_runs.is_some_and(|max| self.books[name].begun >= max)
        {
            return;
        }
        declared.instants.push(at);

        // Triggers, backfills and upstream runs can take time before or after its instant has skipped it.
        let is_plain = !declared.is_edited
            && declared.definition.chain.is_none()
            && !declared.definition.has_roster()
            && declared.definition.timing.fixed_delay.is_none()
            && declared.definition.policies.window == WindowPolicy::SinceInstant;
        let event = self.next_event();
        for book in self.books_mut(name) {
            if book.is_removed {
                book.since = None;
            }
            if !book.is_retired {
                let former = book.behind_since.take().unwrap_or(former);
                book.make_due(former..at, event, is_frozen, is_plain);
            }
        }
        let removed = self.books_of(name).filter(|(_, book)| book.is_removed);
        for item in removed.map(|(item, _)| item.clone()).collect::<Vec<_>>() {
            self.remove_item(&item, false);
        }
        let downstream =
            self.schedules.iter().filter(|(_, it)| it.definition.timing_upstream() == Some(name));
        for name in downstream.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.miss_period(&name, former + 1..at + 1);
            self.instant(&name, at, is_frozen);
        }
    }

    /// Judges the begin of an attempt.
    pub(crate) fn begin(&mut self, offer: Offer) -> Checked {
        self.check_once(&offer)?;
        self.check_deployed(&offer)?;
        self.check_links(&offer)?;
        if offer.is_repair {
            self.check_repair(&offer)?;
        }
        self.note_begin(offer);
        Ok(())
    }

    fn note_begin(&mut self, offer: Offer) {
        let book = self.book_mut(&offer.name);
        book.note_borders(offer.run.window());
        book.within(seconds_of(offer.run.window())).iter_mut().for_each(|it| it.is_skipped = false);
        if offer.backfill.is_some() && !offer.is_repair {
            // A backfill by a newer timing may cut a long paused period. No resume finds an instant for the time before the cut.
            let first = seconds_of(offer.run.window()).start;
            let (due_at, paused_at) = (book.at(first).due_at, book.paused_at);
            let before = book.within(0..first.min(paused_at + 1)).iter_mut();
            before.filter(|it| it.is_paused && it.due_at == due_at).for_each(|it| it.is_waived = true);
        }
        if offer.counts_as_run() {
            self.book_mut(&offer.name).begun += 1;
            self.apply_max_runs(&offer.name);
        }
        self.widened.extend(offer.may_be_widened().then_some(offer.run.id));
        let begun = self.next_event();
        let may_be_covered = self.declared(&offer.name).widens();
        let is_before_11 = !self.has_one_state;
        let attempt =
            Attempt { offer, begun, is_lost: false, may_be_covered, is_before_11, is_cancelled: false };
        self.attempts.insert(attempt.offer.run.id, attempt);
    }

    fn check_once(&self, offer: &Offer) -> Checked {
        let Offer { name, run, .. } = offer;
        let book = &self.books[name];
        let is_uncounted = |at: u64| {
            let second = book.at(at);
            Some(at) <= book.since
                || (book.was_removed && at <= book.removed_at)
                || (second.is_merged && second.due_at != second.done_for)
        };
        let is_asked_for = |at: u64| {
            self.forced.contains(&run.id)
                // The trigger of a one-off takes its period while a rerun of that is UNKNOWN.
                || (run.trigger == Trigger::Manual && book.at(at).was_lost)
                // A person's answer to the doubt about a merged period holds if the attempt is lost.
                || (book.at(at).is_merged && run.is_remedy() && book.at(at).was_lost)
                || (offer.backfill == Some(BackfillMode::Reprocess) && book.at(at).may_redo)
                // The cluster does not count the work of a deleted namesake or for a merged period, so a failure to redo it is a failure.
                || ((offer.is_repair || offer.may_be_widened()) && book.at(at).is_broken && is_uncounted(at))
                || (offer.is_repair && book.at(at).may_refresh && book.at(at).done.is_some())
        };
        if let Some(at) =
            seconds_of(run.window()).find(|at| book.at(*at).done.is_some() && !is_asked_for(*at))
        {
            return breach("COVER-3: work is done twice", format!("#{} of {name} has second {at}", run.id));
        }
        for other in self.attempts.values().filter(|other| other.offer.name == *name) {
            let Some(at) = seconds_of(other.offer.run.window().within(run.window())).next() else { continue };
            let details = format!("#{} and #{} of {name} have second {at}", other.offer.run.id, run.id);
            if !other.is_lost {
                return breach("COVER-1: two runs work on one period", details);
            }
            // A retry keeps a window that has grown, whatever its definition is by then.
            let has_grown = offer.may_be_widened()
                || self.widened.contains(&run.id)
                || (other.may_be_covered && run.merged_count > 0);
            // WINDOW-1 lets it grow over UNKNOWN time under `Owes::Latest`, which an edit may have stated for a while.
            let declared = self.declared(name);
            let may_grow =
                other.is_before_11 || declared.is_edited || declared.definition.liveness.owes == Owes::Latest;
            if !(is_asked_for(at) || (has_grown && may_grow)) {
                return breach("REPAIR-1: UNKNOWN work runs again", details);
            }
        }
        Ok(())
    }

    /// Notes the true result of an attempt.
    pub(crate) fn end(&mut self, run: RunId, is_done: bool) {
        let Some(attempt) = self.attempts.remove(&run) else { return };
        let event = self.next_event();
        let Attempt { offer, begun, .. } = &attempt;
        self.note_forced(offer);
        let is_by_hand = offer.run.trigger == Trigger::Manual
            || offer.run.is_hastened()
            || offer.run.rare.resolution.is_some();
        let done_for = if is_by_hand { None } else { Some(second(offer.run.nominal_at)) };
        let is_waived = attempt.is_cancelled && self.cancel_excuses(&offer.name);
        if is_done {
            self.note_by_hand(offer);
        }
        if offer.is_repair {
            self.note_repair(offer, is_done);
        }
        // `max_runs` may excuse the time that a failed trigger has had before any instant.
        let is_early = offer.run.trigger == Trigger::Manual && offer.definition.max_runs.is_some();
        let owes_each = offer.definition.liveness.owes == Owes::Each
            || self.schedules.get(declared_name(&offer.name)).is_some_and(Declared::owes_each);
        // An item that has returned owes instants that its book lacks.
        let mut instants =
            self.schedules.get(declared_name(&offer.name)).into_iter().flat_map(|it| &it.instants);
        let has_inner_instant =
            instants.any(|at| second(offer.run.window_start_at) < *at && *at < second(offer.run.nominal_at));
        let has_one_state = self.has_one_state;
        let book = self.book_mut(&offer.name);
        if is_done {
            book.succeeded = event;
        }
        let window = offer.run.window();
        if !window.is_empty() && window.end.0 % 1000 != 0 {
            let next = seconds_of(window).end;
            let part = &mut book.within(next..next + 1)[0];
            part.is_partly_done |= is_done;
            part.has_partly_failed = !is_done;
        }
        let has_several = book.borders.iter().filter(|at| seconds_of(window).contains(at)).count() > 1
            || (book.was_removed && has_inner_instant);
        let is_merged = offer.run.merged_count > 0
            || (has_several
                && (offer.run.trigger == Trigger::Repeat || (has_one_state && !offer.may_be_widened())));
        for second in book.within(seconds_of(offer.run.window())) {
            if is_done {
                second.done = Some((*begun, event));
                // A verdict comes long after the work.
                second.first_done.get_or_insert(if attempt.is_lost { *begun } else { event });
                second.done_for = done_for;
                (second.is_broken, second.is_refused) = (false, false);
                second.is_merged = is_merged && (owes_each || has_one_state);
            } else if second.done.is_some() && offer.run.rare.keys.is_some() {
                // A second try that fails may have destroyed the former result.
                second.is_broken |= !attempt.is_lost;
                second.is_refused = false;
            } else if (offer.run.is_remedy() && !attempt.is_lost)
                || second.done.is_none_or(|(_, ended)| ended < *begun)
            {
                second.done = None;
                second.failed = Some(event);
                second.is_waived |= is_waived || (is_early && second.due_at.is_none());
            }
        }
    }

    /// Notes that an attempt did not start.
    pub(crate) fn hand_back(&mut self, run: RunId) {
        let Some(attempt) = self.attempts.remove(&run) else { return };
        if attempt.offer.counts_as_run() {
            self.book_mut(&attempt.offer.name).begun -= 1;
        }
        if attempt.is_cancelled {
            self.cancel_waiting(&attempt.offer);
        }
    }

    /// Notes that an executor has vanished. The policy may say to take that for a failure.
    pub(crate) fn lose(&mut self, run: RunId, is_in_doubt: bool) {
        let Some(attempt) = self.attempts.get_mut(&run) else { return };
        attempt.is_lost = true;
        let book = self.books.entry(attempt.offer.name.clone()).or_default();
        book.within(seconds_of(attempt.offer.run.window())).iter_mut().for_each(|second| {
            second.was_lost = true;
            if attempt.offer.run.rare.keys.is_none() {
                second.done.take_if(|(_, ended)| *ended < attempt.begun || attempt.offer.run.is_remedy());
            }
        });
        let policy = attempt.offer.definition.policies.unknown_outcome;
        if !is_in_doubt && matches!(policy, UnknownOutcomePolicy::Fail | UnknownOutcomePolicy::Retry) {
            self.end(run, false);
        }
    }

    /// Judges the night, once the report is clean.
    pub(crate) fn close(&self, dawn: u64) -> Checked {
        for (name, book) in &self.books {
            let is_left = |at: &u64| {
                let second = book.at(*at);
                second.is_broken && !(second.is_waived || second.is_refused || self.refuses_rerun(name, *at))
            };
            if book.since.is_some()
                && let Some(at) = (0..=dawn).find(is_left)
            {
                return breach(
                    "STALE-1: a rerun that broke off is dropped",
                    format!("second {at} of {name}"),
                );
            }
            if let Some(at) = self.first_gap(name, 0..dawn + 1) {
                let kind = if book.at(at).failed.is_some() {
                    "EXCUSE-1: failed work is dropped"
                } else {
                    "EXCUSE-1: work never runs"
                };
                return breach(kind, format!("second {at} of {name}"));
            }
            self.check_fresh(name, dawn)?;
        }
        Ok(())
    }

    fn next_event(&mut self) -> u32 {
        self.events += 1;
        self.events
    }

    fn declared(&self, name: &str) -> &Declared {
        &self.schedules[declared_name(name)]
    }

    fn book_mut(&mut self, name: &str) -> &mut Book {
        self.books.entry(name.to_owned()).or_default()
    }

    /// The books of a schedule and its items, or that of one item.
    fn books_of<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a String, &'a Book)> {
        self.books.iter().filter(move |(own, _)| is_within(own, name))
    }

    fn books_mut<'a>(&'a mut self, name: &'a str) -> impl Iterator<Item = &'a mut Book> {
        self.books.iter_mut().filter(move |(own, _)| is_within(own, name)).map(|(_, book)| book)
    }
}

impl Offer {
    /// Reports whether its begin counts against `max_runs`.
    fn counts_as_run(&self) -> bool {
        self.run.series() == Series::Timing && self.run.attempt.0 == 0
    }

    pub(crate) fn may_be_widened(&self) -> bool {
        let since_success = self.definition.policies.window == WindowPolicy::SinceSuccess;
        (since_success && !self.run.is_remedy()) || self.run.trigger == Trigger::Manual
    }
}

impl Declared {
    /// Its last instant up to a second, or else its creation.
    fn newest(&self, until: u64) -> u64 {
        self.instants.iter().rfind(|at| **at <= until).copied().unwrap_or(0)
    }

    fn widens(&self) -> bool {
        self.definition.policies.window == WindowPolicy::SinceSuccess
    }

    fn owes_each(&self) -> bool {
        self.definition.liveness.owes == Owes::Each
    }
}

impl Book {
    fn at(&self, at: u64) -> Second {
        self.seconds.get(at as usize).copied().unwrap_or_default()
    }

    fn within(&mut self, range: Range<u64>) -> &mut [Second] {
        let end = range.end as usize;
        self.seconds.resize(self.seconds.len().max(end), Second::default());
        &mut self.seconds[end.min(range.start as usize)..end]
    }

    /// Notes the instant at the end of a period. `is_plain` says that no other run can take a skipped period.
    fn make_due(&mut self, period: Range<u64>, event: u32, is_frozen: bool, is_plain: bool) {
        let Some(since) = self.since else { return };
        let at = period.end;
        self.borders.extend([since, at]);
        let is_paused = self.is_held(at);
        // A pause that ends by itself leaves its periods owed.
        let is_plain = is_plain && !self.holds.values().any(|until| (at..u64::MAX).contains(until));
        for second in self.within(period.start.max(since) + 1..at + 1) {
            second.due_at = Some(at);
            second.due_event = event;
            (second.is_paused, second.is_frozen) = (is_paused, is_frozen);
            second.is_skipped = (is_paused || is_frozen) && is_plain;
            second.is_waived |= is_frozen;
        }
    }

    fn note_borders(&mut self, window: Window) {
        if !window.is_empty() {
            self.borders.extend([window.start, window.end].map(second));
        }
    }

    fn period_at(&self, at: u64) -> Range<u64> {
        let start = self.borders.range(..at).next_back().unwrap_or(&0);
        let end = self.borders.range(at..).next().unwrap_or(&at);
        start + 1..end + 1
    }

    fn is_held(&self, at: u64) -> bool {
        self.holds.values().any(|until| at < *until)
    }
}

/// The last whole second up to an instant.
pub(crate) fn second(at: UnixMillis) -> u64 {
    at.0.max(0) as u64 / 1000
}

pub(crate) fn seconds_of(window: Window) -> Range<u64> {
    second(window.start) + 1..second(window.end) + 1
}

fn declared_name(name: &str) -> &str {
    name.split_once('@').map_or(name, |(group, _)| group)
}

fn is_within(name: &str, other: &str) -> bool {
    name.strip_prefix(other).is_some_and(|rest| rest.is_empty() || rest.starts_with('@'))
}
