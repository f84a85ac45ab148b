//! A schedule as the state machine keeps it.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use arcstr::ArcStr;

use crate::data::chain::Judgement;
use crate::data::coverage::{Coverage, PeriodKind, Stretch, Window};
use crate::data::deadline::LateEnds;
use crate::data::definition::{Definition, Target};
use crate::data::ids::{DrawnId, Generation, Revision, RunId, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::owner::Ownership;

/// A schedule and its place in time.
///
/// The watermark makes a deploy at the hour mark harmless. Due instants follow from "handled up to", never
/// from "the next time after now".
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Schedule {
    /// Handle.
    pub id: ScheduleId,
    /// Public identity, never reused. The proposer of its creation drew it.
    pub uid: DrawnId,
    /// Its name.
    pub key: ScheduleKey,
    /// Version of the definition.
    pub generation: Generation,
    /// Version of the whole schedule: the log index of its last change by a user.
    pub revision: Revision,
    /// The user's declaration.
    pub definition: Arc<Definition>,
    /// The first instant that has no row yet, or `None` if there is none left.
    pub next_fire_at: Option<UnixMillis>,
    /// Every instant after the creation and up to this one has its row (LEDGER-1). Only SLIP-1 takes it back.
    pub watermark: UnixMillis,
    /// The end of the last window, where the next one begins. No edit moves it. Below feature level 7 it is the watermark.
    pub handed_until: UnixMillis,
    /// Some instants have passed and have no rows yet. No run is offered until they have, so that they
    /// coalesce.
    pub catching_up: bool,
    /// The pause, while there is one.
    pub pause: Option<Box<Pause>>,
    /// Instant of its creation.
    pub created_at: UnixMillis,
    /// The start of its first window: the due time before its creation, or else that creation. Earlier time is not its work.
    pub first_window_at: UnixMillis,
    /// Instant of the last change by a user.
    pub updated_at: UnixMillis,
    /// The newest revision of the calendars that its next instant was computed with.
    pub timed_with: Revision,
    /// Counts of the endings of its runs.
    pub counters: CountersBox,
    /// Its deletion. It stays for the rows and answers that name it.
    pub deletion: Option<Box<Deletion>>,
    /// Rare data, without memory for schedules that have none (see [`Schedule::rare`]).
    rare: Option<Arc<Rare>>,
}

/// The deletion of a schedule. It is no [rare data](Rare), because every reminder ends so.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Deletion {
    /// Its instant.
    pub at: UnixMillis,
    /// The [digest](Target::digest) of its target, if it has let go of its definition (REMIND-2). Feature level 10.
    pub target: Option<NonZeroU64>,
}

/// Data that few schedules have. It does not lie in the schedule, so that those that sleep are small.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Rare {
    /// Older definitions, from which open or waiting runs were made.
    pub retired: BTreeMap<Generation, Arc<Definition>>,
    /// The occurrences that have passed, if its timing [moves](crate::definition::Timing::moves). Proposers alone read them.
    pub occurrences: Vec<u8>,
    /// The coverage, if it has anything stored.
    pub coverage: Option<Arc<Coverage>>,
    /// The decisions about the rows of a chain, in order of row.
    pub judgements: Vec<(RunId, Judgement)>,
    /// The durations of the last successes in milliseconds, oldest first. See [`State::usual_duration`](crate::State::usual_duration).
    pub took_ms: Vec<u32>,
    /// The runs that succeeded after their deadline, if there were any.
    pub late_ends: Option<Arc<LateEnds>>,
    /// Below feature level 7: the newest instant of the timing whose row was dropped.
    pub pruned_until: Option<UnixMillis>,
    /// The time that an expired or pushed-out run had waited in the queue. The next run counts it as its own.
    pub kept_wait_ms: i64,
    /// The item is off its list or roster, and is kept for its unfinished periods (EACH-7).
    pub is_removed: bool,
    /// The items that have left a group lately, each with the end of its last window (EACH-8, EACH-9).
    pub departed: BTreeMap<ArcStr, UnixMillis>,
    /// The periods of a group since the first of those items left (EACH-9), or those that a retired schedule has missed (OWNER-10).
    /// Feature level 10.
    pub absences: Vec<Stretch>,
    /// Its owner. An item has this only while it is retired.
    pub ownership: Option<Arc<Ownership>>,
    /// The triggers up to this time were trials (TRIED-1, SIGN-2).
    pub trials_until: Option<UnixMillis>,
    /// A repair has given the runs up to this time the current definition. Feature level 10, like the next two fields.
    pub redefined_at: Option<UnixMillis>,
    /// The instants up to this time were left out by an edit, and have yet to get their rows (SLIP-1).
    pub left_out_until: Option<UnixMillis>,
    /// An edit has moved the next instant into a period that has had its run (SLIP-2).
    pub doubles_next: bool,
    /// An edit has moved this instant into a period that has had its run, so it does not fire (SLIP-5). Feature level 11.
    pub second_instant: Option<UnixMillis>,
    /// Below feature level 7: the end of the time that successful runs stand for, under
    /// [`WindowPolicy::SinceSuccess`](crate::definition::WindowPolicy).
    pub covered_until: Option<UnixMillis>,
}

impl Rare {
    /// Reports whether it equals the default. It is many times faster than that comparison.
    pub fn is_empty(&self) -> bool {
        matches!(self, Rare {
            retired,
            occurrences,
            coverage: None,
            judgements,
            took_ms,
            late_ends: None,
            pruned_until: None,
            kept_wait_ms: 0,
            is_removed: false,
            departed,
            absences,
            ownership: None,
            trials_until: None,
            redefined_at: None,
            left_out_until: None,
            doubles_next: false,
            second_instant: None,
            covered_until: None,
        } if retired.is_empty()
            && occurrences.is_empty()
            && judgements.is_empty()
            && took_ms.is_empty()
            && departed.is_empty()
            && absences.is_empty())
    }
}

impl Schedule {
    /// The value of [`Schedule::timed_with`] if the next instant is unknown. No calendar has this revision.
    pub const UNTIMED: Revision = Revision(u64::MAX);

    /// A new schedule that begins at `now`, in its first generation.
    pub fn new(
        id: ScheduleId,
        uid: DrawnId,
        key: ScheduleKey,
        definition: Arc<Definition>,
        now: UnixMillis,
    ) -> Self {
        Self {
            id,
            uid,
            key,
            generation: Generation(1),
            revision: Revision::default(),
            definition,
            next_fire_at: None,
            watermark: now,
            handed_until: now,
            catching_up: false,
            pause: None,
            created_at: now,
            first_window_at: now,
            updated_at: now,
            timed_with: Revision::default(),
            counters: CountersBox::default(),
            deletion: None,
            rare: None,
        }
    }

    /// The data that few schedules have.
    pub fn rare(&self) -> &Rare {
        const NOTHING: &Rare = &Rare {
            retired: BTreeMap::new(),
            occurrences: Vec::new(),
            coverage: None,
            judgements: Vec::new(),
            took_ms: Vec::new(),
            late_ends: None,
            pruned_until: None,
            kept_wait_ms: 0,
            is_removed: false,
            departed: BTreeMap::new(),
            absences: Vec::new(),
            ownership: None,
            trials_until: None,
            redefined_at: None,
            left_out_until: None,
            doubles_next: false,
            second_instant: None,
            covered_until: None,
        };
        self.rare.as_deref().unwrap_or(NOTHING)
    }

    /// The time after which its present timing has its next instant (SLIP-5).
    pub fn timed_after(&self) -> UnixMillis {
        self.rare().second_instant.map_or(self.watermark, |second| second.max(self.watermark))
    }

    /// Reports whether it has any [rare data](Self::rare).
    pub(crate) fn has_rare(&self) -> bool {
        self.rare.is_some()
    }

    /// Changes the data that few schedules have.
    pub fn change_rare(&mut self, change: impl FnOnce(&mut Rare)) {
        let mut rare = self.rare.take().unwrap_or_default();
        change(Arc::make_mut(&mut rare));
        self.rare = Some(rare).filter(|rare| !rare.is_empty());
    }

    /// Keeps its rare data, or else its coverage, only once if `last` is equal, and then becomes `last`.
    ///
    /// Without executors, a million schedules merge the same instants, and would each keep the same list.
    pub(crate) fn share_rare(&mut self, last: &mut Option<Arc<Rare>>) {
        if self.rare == *last {
            return self.rare.clone_from(last);
        }
        let coverage = last.as_ref().and_then(|it| it.coverage.as_ref());
        if let Some(equal) = coverage.filter(|it| Some(&***it) == self.coverage()) {
            self.change_rare(|rare| rare.coverage = Some(equal.clone()));
        }
        last.clone_from(&self.rare);
    }

    /// Its [occurrences](Rare::occurrences), if it has had rows and now gets a timing that moves. They are the line
    /// `~LAST NEXT ZONE`, from which the leader tells whether the day of the last row is done with, and the former ones.
    pub fn unmoved_rows(&self, new: &crate::data::definition::Timing) -> Option<Vec<u8>> {
        let former = &self.definition.timing;
        let begins_to_move = new.moves && !former.moves;
        (begins_to_move && self.handed_until > self.first_window_at).then(|| {
            let next = self.next_fire_at.map_or(String::new(), |next| next.0.to_string());
            let line = format!("~{} {next} {}\n", self.handed_until.0, former.time_zone);
            [line.as_bytes(), &self.rare().occurrences].concat()
        })
    }

    /// The stored part of its coverage. A healthy schedule has none.
    #[inline]
    pub fn coverage(&self) -> Option<&Coverage> {
        self.rare.as_ref()?.coverage.as_deref()
    }

    /// The windows of its runs that began before their upstream work was done, oldest first.
    pub fn stale_windows(&self) -> &[Window] {
        self.coverage().map_or(&[], |coverage| &coverage.stale)
    }

    /// Its list of [undecided periods](Coverage::undecided).
    pub fn undecided(&self) -> &[Stretch] {
        self.coverage().map_or(&[], |coverage| &coverage.undecided)
    }

    /// Reports whether it has doubled work, or exists and has stale work.
    pub fn has_marks(&self) -> bool {
        self.coverage()
            .is_some_and(|it| !it.doubled.is_empty() || (!it.stale.is_empty() && !self.is_deleted()))
    }

    /// The nominal times whose work may have been done twice, oldest first.
    pub fn doubled(&self) -> impl DoubleEndedIterator<Item = UnixMillis> {
        self.coverage().into_iter().flat_map(|coverage| coverage.doubled.iter().copied())
    }

    /// Reports whether some work of a window may be done, and no person has agreed to run it again.
    pub fn has_open_doubt(&self, window: Window) -> bool {
        self.coverage().is_some_and(|coverage| coverage.open_doubts(window).next().is_some())
    }

    /// The instant of another schedule that one of its runs waits for, if that is noted.
    pub(crate) fn awaited(&self, run: RunId, other: ScheduleId) -> Option<UnixMillis> {
        self.coverage()?.awaited.get(&(run, other)).copied()
    }

    /// The stored decisions about one of its rows.
    pub(crate) fn judgements_of(&self, run: RunId) -> impl Iterator<Item = Judgement> {
        let all = &self.rare().judgements;
        let from = all.partition_point(|(of, _)| *of < run);
        all[from..].iter().take_while(move |(of, _)| *of == run).map(|(_, judgement)| *judgement)
    }

    /// The time since which its guard lets a row begin.
    pub(crate) fn released_since(&self, run: RunId) -> Option<UnixMillis> {
        self.judgements_of(run).find_map(|judgement| match judgement {
            Judgement::Released(at) => Some(at),
            Judgement::Behind(_) => None,
        })
    }

    pub(crate) fn change_coverage(&mut self, change: impl FnOnce(&mut Coverage)) {
        self.change_rare(|rare| {
            let mut coverage = rare.coverage.take().unwrap_or_default();
            change(Arc::make_mut(&mut coverage));
            rare.coverage = Some(coverage).filter(|coverage| **coverage != Coverage::default());
        });
    }

    /// Hands out the time up to an instant, and gives the start of that window.
    pub(crate) fn hand_out(&mut self, until: UnixMillis) -> UnixMillis {
        let start = self.handed_until.min(until);
        self.handed_until = self.handed_until.max(until);
        start
    }

    /// Reports whether it is deleted, and kept only for the rows and answers that name it.
    pub fn is_deleted(&self) -> bool {
        self.deletion.is_some()
    }

    /// The instant of its deletion.
    pub fn deleted_at(&self) -> Option<UnixMillis> {
        Some(self.deletion.as_ref()?.at)
    }

    /// The digest of its target, if that is all that it keeps of its definition (REMIND-2).
    pub fn former_target(&self) -> Option<NonZeroU64> {
        self.deletion.as_ref()?.target
    }

    /// Reports whether it has this target, or had it until it let go of its definition.
    pub fn has_target(&self, target: &Target) -> bool {
        self.former_target()
            .map_or_else(|| self.definition.target == *target, |digest| digest == target.digest())
    }

    /// Gives an answer the definition of its request, if the schedule has let go of its own.
    pub fn or_defined_as(mut self, definition: &Arc<Definition>) -> Self {
        if self.former_target().is_some() {
            self.definition = definition.clone();
        }
        self
    }

    /// The definition that runs of `generation` were made from. A row that is over may have outlived its
    /// definition, and gets the current one.
    #[inline]
    pub fn definition_of(&self, generation: Generation) -> &Arc<Definition> {
        let retired = self.rare.as_ref().and_then(|rare| rare.retired.get(&generation));
        retired.unwrap_or(&self.definition)
    }

    /// Its present definition, and the older ones that its runs use.
    pub(crate) fn definitions(&self) -> impl Iterator<Item = &Arc<Definition>> {
        [&self.definition].into_iter().chain(self.rare().retired.values())
    }

    /// Replaces each of its [definitions](Self::definitions).
    pub(crate) fn map_definitions(&mut self, mut map: impl FnMut(&Arc<Definition>) -> Arc<Definition>) {
        self.definition = map(&self.definition);
        if !self.rare().retired.is_empty() {
            self.change_rare(|rare| rare.retired.values_mut().for_each(|retired| *retired = map(retired)));
        }
    }

    /// The number of runs that `max_runs` still allows.
    pub fn runs_left(&self) -> Option<usize> {
        let left = self.definition.max_runs?.saturating_sub(self.counters.begun);
        Some(usize::try_from(left).unwrap_or(usize::MAX))
    }

    /// Reports whether the last run that `max_runs` allows has begun.
    pub fn is_exhausted(&self) -> bool {
        self.definition.max_runs.is_some_and(|max| self.counters.begun >= max)
    }
}

/// The actor recorded for automatic changes.
pub const BELFRY: &str = "belfry";

/// Number of holds that callers may put on one schedule.
pub const HOLDS_MAX: usize = 8;

/// The purpose of a hold. The numbers are stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HoldKind {
    /// A person or the cluster wants no runs.
    Plain = 1,
    /// Another scheduler does the work of an imported schedule.
    Import = 2,
    /// A command is taking the work over from that scheduler.
    TakeOver = 3,
    /// A command is giving the work back to that scheduler.
    GiveBack = 4,
}

impl HoldKind {
    /// The kind of a stored number.
    pub fn from_number(number: u32) -> Option<Self> {
        [Self::Plain, Self::Import, Self::TakeOver, Self::GiveBack]
            .into_iter()
            .find(|kind| *kind as u32 == number)
    }

    /// The kind of a hold of feature level 9 or lower, which had only the words that an import wrote.
    pub fn by_words(reason: &str) -> Self {
        match (reason.starts_with("imported from "), reason.contains("; the hand-over is open: ")) {
            (false, false) => Self::Plain,
            (true, false) => Self::Import,
            (true, true) => Self::TakeOver,
            (false, true) => Self::GiveBack,
        }
    }

    /// Reports whether a command is moving the work from one scheduler to the other.
    pub fn is_hand_over(self) -> bool {
        matches!(self, Self::TakeOver | Self::GiveBack)
    }
}

/// One reason for which a schedule is paused.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Hold {
    /// Reason, in the actor's words.
    pub reason: String,
    /// The one who set it.
    pub actor: String,
    /// The instant at which it was set.
    pub since: UnixMillis,
    /// Its end, if it ends by itself.
    pub until: Option<UnixMillis>,
    /// Its purpose, if it was set at feature level 10 or later. Read it by [`Hold::purpose`].
    pub kind: Option<HoldKind>,
}

/// The pause of a schedule: the time in which any hold lasts. It has the words and the end of the longest hold.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Pause {
    /// Reason, in the actor's words.
    pub reason: String,
    /// The one who paused it.
    pub actor: String,
    /// Begin of the pause. Instants after it become SKIPPED.
    pub paused_at: UnixMillis,
    /// End of the pause, if it ends by itself. Instants from it on are not skipped.
    pub until: Option<UnixMillis>,
    /// The kind of the longest hold.
    pub kind: Option<HoldKind>,
    /// Number of instants that it has skipped so far.
    pub skipped: u64,
    /// All holds, oldest first. Empty if the fields above describe the only one, as always below feature level 7.
    pub several: Vec<Hold>,
}

impl From<Hold> for Pause {
    fn from(Hold { reason, actor, since, until, kind }: Hold) -> Self {
        Self { reason, actor, paused_at: since, until, kind, skipped: 0, several: Vec::new() }
    }
}

impl Pause {
    /// The holds whose time is not up, oldest first.
    pub fn holds_at(&self, now: UnixMillis) -> Vec<Hold> {
        let (reason, actor) = (self.reason.clone(), self.actor.clone());
        let only = self.several.is_empty().then_some(Hold {
            reason,
            actor,
            since: self.paused_at,
            until: self.until,
            kind: self.kind,
        });
        let holds = self.several.iter().cloned().chain(only);
        holds.filter(|hold| hold.until.is_none_or(|until| now < until)).collect()
    }

    /// This pause with other holds, or `None` without any.
    pub(crate) fn of_holds(&self, holds: Vec<Hold>) -> Option<Pause> {
        let longest =
            holds.iter().rev().max_by_key(|hold| hold.until.unwrap_or(UnixMillis(i64::MAX)))?.clone();
        let several = if holds.len() == 1 && longest.since == self.paused_at { Vec::new() } else { holds };
        Some(Pause { paused_at: self.paused_at, skipped: self.skipped, several, ..longest.into() })
    }

    /// Reports whether an instant lies inside.
    pub fn covers(&self, nominal_at: UnixMillis) -> bool {
        nominal_at > self.paused_at && self.until.is_none_or(|until| nominal_at < until)
    }

    /// Reports whether it still keeps runs from beginning.
    pub fn holds(&self, now: UnixMillis) -> bool {
        self.until.is_none_or(|until| now < until)
    }

    /// The pause that people have set, if any. Holds whose time is up stay until the leader ends the pause.
    pub(crate) fn without_automatic_holds(&self) -> Option<Pause> {
        let mut holds = self.holds_at(self.paused_at);
        holds.retain(|hold| !hold.is_automatic());
        self.of_holds(holds)
    }

    /// The part of this pause that Belfry has set itself, if any.
    pub(crate) fn with_only_automatic_holds(&self) -> Option<Pause> {
        self.of_holds(self.holds_at(self.paused_at).into_iter().filter(Hold::is_automatic).collect())
    }

    /// The instant at which the last hold of a person runs out. Belfry's own hold may outlast it.
    pub(crate) fn runs_out_at(&self) -> Option<UnixMillis> {
        self.until.or_else(|| self.without_automatic_holds()?.until)
    }

    /// Reports whether the cluster paused the schedule by itself, after failures.
    pub fn is_automatic(&self) -> bool {
        self.actor == BELFRY || self.several.iter().any(Hold::is_automatic)
    }

    /// Reports whether it has the hold of an import.
    pub fn is_of_import(&self) -> bool {
        let holds = self.holds_at(UnixMillis(i64::MIN));
        holds.iter().any(|hold| matches!(hold.purpose(), HoldKind::Import | HoldKind::TakeOver))
    }

    /// Reports whether no other scheduler has a part in it.
    pub fn is_plain(&self) -> bool {
        self.holds_at(UnixMillis(i64::MIN)).iter().all(|hold| hold.purpose() == HoldKind::Plain)
    }

    /// Its time before the first hold that leaves the work to another scheduler.
    pub(crate) fn own_time(&self) -> Window {
        let theirs =
            self.holds_at(UnixMillis(i64::MIN)).into_iter().filter(|it| it.purpose() != HoldKind::Plain);
        let end = theirs.map(|hold| hold.since).min().unwrap_or(Window::ALL.end);
        Window::new(self.paused_at, end.max(self.paused_at))
    }

    /// The periods of a span that it has skipped in its own time. A restore has made them possibly done.
    pub(crate) fn skipped_in(&self, span: Stretch) -> Option<Stretch> {
        let is_skipped = matches!(span.kind, PeriodKind::Paused | PeriodKind::PossiblyDone);
        is_skipped.then(|| span.ending_in(self.own_time()))?
    }

    /// Reports whether the hold of a person covers an instant.
    pub fn is_by_person_at(&self, at: UnixMillis) -> bool {
        self.holds_at(at).iter().any(|hold| !hold.is_automatic() && hold.since < at)
    }
}

/// Counts of the endings of a schedule's runs since its creation. They stay when rows go.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Counters {
    /// SUCCEEDED. This counter and the next two stop at 4 294 967 295: one a second for 136 years.
    pub succeeded: u32,
    /// FAILED, TIMED_OUT, UNKNOWN.
    pub unsuccessful: u32,
    /// SKIPPED, MERGED, EXPIRED, CANCELLED.
    pub not_started: u32,
    /// Number of FAILED, TIMED_OUT or UNKNOWN runs in a row, up to the last run.
    pub consecutive_failures: u32,
    /// The last success. Retention keeps its row.
    pub last_success: LastRun,
    /// The last failure. Retention keeps its row.
    pub last_failure: LastRun,
    /// Number of runs of the timing that have begun.
    pub begun: u64,
}

impl Counters {
    /// Reports whether any run has ended without a success.
    pub fn has_trouble(&self) -> bool {
        self.unsuccessful > 0 || self.not_started > 0
    }

    /// Number of rows that have ended.
    pub fn ended(&self) -> u64 {
        [self.succeeded, self.unsuccessful, self.not_started].into_iter().map(u64::from).sum()
    }
}

/// [`Counters`] that take no memory before their first change: a reminder sleeps until its only run.
#[derive(Clone, Eq, Default)]
pub struct CountersBox(Option<Box<Counters>>);

impl Deref for CountersBox {
    type Target = Counters;

    #[inline]
    fn deref(&self) -> &Counters {
        const NO_RUN: LastRun = LastRun { run: RunId(0), ended_at: UnixMillis(0) };
        self.0.as_deref().unwrap_or(&Counters {
            succeeded: 0,
            unsuccessful: 0,
            not_started: 0,
            consecutive_failures: 0,
            last_success: NO_RUN,
            last_failure: NO_RUN,
            begun: 0,
        })
    }
}

impl DerefMut for CountersBox {
    #[inline]
    fn deref_mut(&mut self) -> &mut Counters {
        self.0.get_or_insert_default()
    }
}

impl From<Counters> for CountersBox {
    fn from(counters: Counters) -> Self {
        Self((counters != Counters::default()).then(|| Box::new(counters)))
    }
}

impl PartialEq for CountersBox {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl std::fmt::Debug for CountersBox {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        (**self).fmt(f)
    }
}

/// The last run of a kind and its end, or no run. It needs no room for the difference, because no run has the
/// number 0.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LastRun {
    run: RunId,
    ended_at: UnixMillis,
}

impl LastRun {
    /// The run and its end.
    pub fn get(self) -> Option<(RunId, UnixMillis)> {
        (self.run != RunId::default()).then_some((self.run, self.ended_at))
    }
}

impl From<(RunId, UnixMillis)> for LastRun {
    fn from((run, ended_at): (RunId, UnixMillis)) -> Self {
        debug_assert!(run != RunId::default(), "runs are counted from 1");
        Self { run, ended_at }
    }
}

impl From<Option<(RunId, UnixMillis)>> for LastRun {
    fn from(last: Option<(RunId, UnixMillis)>) -> Self {
        last.map_or_else(Self::default, Self::from)
    }
}

impl Hold {
    /// Its kind, also if an older release has set it.
    pub fn purpose(&self) -> HoldKind {
        self.kind.unwrap_or_else(|| HoldKind::by_words(&self.reason))
    }

    /// Reports whether the cluster set it by itself, after failures.
    pub fn is_automatic(&self) -> bool {
        self.actor == BELFRY
    }
}
