//! A schedule as its user declared it, and the rules that follow from the declaration.
//!
//! Reminders differ in their instants and payloads, and seldom in more. So [`Settings`] and [`TimingRules`] lie behind
//! pointers, and the state keeps equal ones once. Both read as fields of their owners. A write makes a copy if it must.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::num::NonZeroU64;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::data::chain::{Chain, Link};
use crate::data::digest::Canonical;
use crate::data::each::Each;
use crate::data::ids::UnixMillis;
use crate::data::params::Param;

/// The definition of a schedule: its declaration, and the rules by which the cluster decides. All rules follow
/// from the declaration.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Definition {
    /// The schedule as the contract writes it.
    pub declaration: Declaration,
    /// The instants at which it fires.
    pub timing: Timing,
    /// The work.
    pub target: Target,
    /// All other rules.
    pub settings: Arc<Settings>,
}

/// The rules of a definition besides its timing and its target.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Settings {
    /// The schedules that its runs wait for. Waiting runs follow the present definition, not their own.
    pub chain: Option<Box<Chain>>,
    /// The values that a trigger may give.
    pub params: Vec<Param>,
    /// The rules for its runs.
    pub policies: Policies,
    /// Name of the pool whose executors run it.
    pub pool: String,
    /// Labels that an executor must have.
    pub executor_labels: BTreeMap<String, String>,
    /// Its items, or its part as one of them.
    pub each: Option<Box<Each>>,
    /// Rank of its runs among waiting runs.
    pub priority: Priority,
    /// Number of runs of the timing that may begin. `None` means no limit.
    pub max_runs: Option<u64>,
    /// The fate of the schedule after its last run.
    pub completion: CompletionAction,
    /// Limits of its ledger.
    pub history: History,
    /// Conditions under which it counts as overdue.
    pub liveness: Liveness,
    /// For selecting and grouping.
    pub labels: BTreeMap<String, String>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            chain: None,
            params: Vec::new(),
            policies: Policies::default(),
            pool: "default".to_owned(),
            executor_labels: BTreeMap::new(),
            each: None,
            priority: Priority::default(),
            max_runs: None,
            completion: CompletionAction::default(),
            history: History::default(),
            liveness: Liveness::default(),
            labels: BTreeMap::new(),
        }
    }
}

impl Deref for Definition {
    type Target = Settings;

    #[inline]
    fn deref(&self) -> &Settings {
        &self.settings
    }
}

impl DerefMut for Definition {
    fn deref_mut(&mut self) -> &mut Settings {
        Arc::make_mut(&mut self.settings)
    }
}

impl Definition {
    /// A definition with the default of every rule that has one.
    pub fn new(declaration: Declaration, timing: Timing, target: Target) -> Self {
        Self { declaration, timing, target, settings: Arc::default() }
    }

    /// The definition that all reminders share once they have let go of their own (REMIND-2). It declares nothing.
    pub fn none() -> Arc<Self> {
        static NONE: LazyLock<Arc<Definition>> = LazyLock::new(|| {
            let target = Target { handler: String::new(), payload: Bytes::new() };
            let mut none = Definition::new(Declaration::default(), Timing::of(Bytes::new()), target);
            (none.timing.is_one_off, none.completion) = (true, CompletionAction::Delete);
            Arc::new(none)
        });
        NONE.clone()
    }

    /// The schedules that its runs wait for.
    pub fn links(&self) -> &[Link] {
        self.chain.as_ref().map_or(&[], |chain| &chain.links)
    }

    /// The name of the upstream schedule that it takes its instants from, if it has no timing of its own.
    pub fn timing_upstream(&self) -> Option<&str> {
        Some(&self.chain.as_ref().filter(|chain| chain.follows)?.links.first()?.schedule)
    }

    /// Reports whether `other` makes equal runs. An edit needs no new generation then.
    pub fn runs_like(&self, other: &Definition) -> bool {
        self.timing == other.timing && self.max_runs == other.max_runs && self.works_like(other)
    }

    /// Reports whether `other` does the same with a run that exists.
    pub fn works_like(&self, other: &Definition) -> bool {
        self.target == other.target
            && self.params == other.params
            && self.policies == other.policies
            && self.pool == other.pool
            && self.executor_labels == other.executor_labels
            && self.priority == other.priority
    }

    /// Reports whether all executors that fit `other` fit this definition, too.
    pub fn fits_executors_of(&self, other: &Definition) -> bool {
        let has = |(key, value): (&String, &String)| other.executor_labels.get(key) == Some(value);
        self.pool == other.pool
            && self.target.handler == other.target.handler
            && (self.params.is_empty() || !other.params.is_empty())
            && self.executor_labels.iter().all(has)
    }
}

/// A schedule of the contract in normal form, encoded. The core stores and compares the bytes, and cannot read
/// them.
#[derive(Clone, Default)]
pub struct Declaration {
    /// Equal declarations have equal bytes.
    pub bytes: Bytes,
    /// Set if the declaration came in the form of an older feature level. It keeps that form until the
    /// schedule is declared anew.
    pub former: Option<FormerForm>,
}

/// Writes the bytes of a declaration as replicas of an older feature level compare them.
pub type FormerForm = fn(&Bytes) -> Vec<u8>;

impl Declaration {
    /// The bytes that digests are made of (APPLY-1).
    pub(crate) fn canonical(&self) -> Cow<'_, [u8]> {
        match self.former {
            Some(write) => write(&self.bytes).into(),
            None => Canonical::default().bytes(&self.bytes).into_bytes().into(),
        }
    }
}

impl PartialEq for Declaration {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

impl Eq for Declaration {}

impl Hash for Declaration {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.bytes.hash(hasher);
    }
}

impl fmt::Debug for Declaration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.bytes.len())
    }
}

/// The instants at which a schedule fires. Proposers alone evaluate it, because time-zone tables differ between
/// builds.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Timing {
    /// The part of the declaration that says when. Equal timings have equal bytes.
    pub declared: Bytes,
    /// The rules that follow from it.
    pub rules: Arc<TimingRules>,
}

/// The part of a timing that the state machine reads.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct TimingRules {
    /// Names of the calendars that restrict it.
    pub calendars: Vec<String>,
    /// One of the calendars is a freeze calendar.
    pub can_freeze: bool,
    /// A change of the working days can move its instants. The schedule is then outdated after each row and each new
    /// timing, so that the leader notes its [occurrences](crate::schedule::Rare::occurrences) before a calendar changes.
    pub moves: bool,
    /// It may have no instant on purpose: the schedule then runs by hand.
    pub allows_never: bool,
    /// It has one instant, as a reminder does.
    pub is_one_off: bool,
    /// IANA name; `UTC` when the user gave none.
    pub time_zone: String,
    /// The earliest instant.
    pub start_at: Option<UnixMillis>,
    /// The end. All instants lie before it.
    pub end_at: Option<UnixMillis>,
    /// Longest time from the nominal instant of a run to its scheduled one. `None` leaves it to the
    /// namespace.
    pub spread: Option<Duration>,
    /// The delay after the end of the last run, if the timing counts from there.
    pub fixed_delay: Option<Duration>,
}

impl Timing {
    /// A timing in UTC without bounds.
    pub fn of(declared: impl Into<Bytes>) -> Self {
        Self { declared: declared.into(), rules: Arc::default() }
    }
}

impl Deref for Timing {
    type Target = TimingRules;

    #[inline]
    fn deref(&self) -> &TimingRules {
        &self.rules
    }
}

impl DerefMut for Timing {
    fn deref_mut(&mut self) -> &mut TimingRules {
        Arc::make_mut(&mut self.rules)
    }
}

impl Default for TimingRules {
    fn default() -> Self {
        Self {
            calendars: Vec::new(),
            can_freeze: false,
            moves: false,
            allows_never: false,
            is_one_off: false,
            time_zone: "UTC".to_owned(),
            start_at: None,
            end_at: None,
            spread: None,
            fixed_delay: None,
        }
    }
}

/// The work of a run: a handler and its payload.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Target {
    /// Name of the handler. An executor must offer it.
    pub handler: String,
    /// Payload for the handler: the part of the declaration that it reads.
    pub payload: Bytes,
}

impl Target {
    /// A hash of the handler and the payload. It is stored, so it must never change.
    pub fn digest(&self) -> NonZeroU64 {
        let hash = xxh3_64_with_seed(&self.payload, xxh3_64(self.handler.as_bytes()));
        NonZeroU64::new(hash).unwrap_or(NonZeroU64::MIN)
    }
}

/// Rank of a run among waiting runs: 1 to 9, the greatest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Priority(u8);

impl Priority {
    /// A priority of 1 to 9.
    pub fn new(value: u32) -> Option<Self> {
        u8::try_from(value).ok().filter(|value| (1..=9).contains(value)).map(Self)
    }

    /// Its number.
    pub fn get(self) -> u8 {
        self.0
    }
}

impl Default for Priority {
    fn default() -> Self {
        Self(5)
    }
}

/// The fate of a schedule after its last run. The numbers are those of the wire.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub enum CompletionAction {
    /// It stays as COMPLETED.
    #[default]
    Keep = 1,
    /// It is deleted, and its rows stay.
    Delete = 2,
}

/// Limits of one schedule's ledger, in place of the cluster's retention.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct History {
    /// Greatest age of ended rows.
    pub keep_for: Option<Duration>,
    /// Greatest number of ended rows.
    pub keep_count: Option<u32>,
}

/// Conditions under which a schedule counts as overdue.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Liveness {
    /// Longest wait for a begin after the scheduled time. `None` means 5 minutes.
    pub start_grace: Option<Duration>,
    /// Longest time between two successes. `None` derives it from the timing.
    pub success_within: Option<Duration>,
    /// The schedule has no faults, whatever happens.
    pub disabled: bool,
    /// Time after which an attempt counts as slow. `None`: none does.
    pub warn_after: Option<Duration>,
    /// Time from an instant to the latest end of its run. `None`: there is no limit.
    pub done_within: Option<Duration>,
    /// Decides which owed periods need a person.
    pub owes: Owes,
}

/// The rule for which owed periods need a person.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub enum Owes {
    /// Runs start as under `Latest`, and the report asks about the periods that this would give up (UNDECIDED-1).
    #[default]
    Unstated,
    /// An owed period needs a person until a later run succeeds.
    Latest,
    /// An owed period needs a person until it is done or dismissed.
    Each,
}

/// The rules for the runs of a schedule. Higher feature levels may add variants.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Policies {
    /// The fate of an instant that comes while the previous run is running.
    pub overlap: OverlapPolicy,
    /// The fate of instants that passed while Belfry was away.
    pub misfire: MisfirePolicy,
    /// The fate of a run whose executor vanished.
    pub unknown_outcome: UnknownOutcomePolicy,
    /// Latest begin after the scheduled time.
    pub start_deadline: Option<Duration>,
    /// Longest time for one attempt.
    pub attempt_timeout: Duration,
    /// Longest silence of an executor before its leases are lost.
    pub lease_duration: Duration,
    /// The attempts after one that failed.
    pub retry: Retry,
    /// Number of unsuccessful runs in a row that pauses the schedule.
    pub pause_after_failures: Option<u32>,
    /// Time between the request to end a cancelled run and its kill.
    pub cancel_grace: Duration,
    /// The window of a run.
    pub window: WindowPolicy,
}

impl Default for Policies {
    fn default() -> Self {
        Self {
            overlap: OverlapPolicy::HoldOne,
            misfire: MisfirePolicy::Coalesce,
            unknown_outcome: UnknownOutcomePolicy::Hold,
            start_deadline: None,
            attempt_timeout: Duration::from_secs(3600),
            lease_duration: Duration::from_secs(30),
            retry: Retry::default(),
            pause_after_failures: None,
            cancel_grace: Duration::from_secs(10),
            window: WindowPolicy::default(),
        }
    }
}

/// The window of a run: the time that it stands for. The numbers are those of the wire.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub enum WindowPolicy {
    /// The time since the instant before its own.
    #[default]
    SinceInstant = 1,
    /// The time since the last run that succeeded.
    SinceSuccess = 2,
}

/// The fate of an instant that comes while the previous run is running.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum OverlapPolicy {
    /// The newest instant waits, and older ones are merged into it.
    HoldOne,
    /// The new instant is skipped.
    Skip,
    /// All instants wait, and run one after the other.
    BufferAll {
        /// Number of runs that may wait.
        waiting_max: u32,
    },
    /// Several runs run at once. Beyond the limit, the newest instant waits as under
    /// [`OverlapPolicy::HoldOne`].
    Allow {
        /// Number of runs that may run.
        running_max: u32,
    },
    /// The previous run is cancelled.
    CancelRunning,
}

impl OverlapPolicy {
    /// Number of runs of the timing that may wait, if their windows adjoin.
    pub fn waiting_max(self) -> usize {
        match self {
            OverlapPolicy::HoldOne | OverlapPolicy::Skip | OverlapPolicy::CancelRunning => 1,
            // A run that was handed back keeps its place before newer ones, even if they fill the buffer.
            OverlapPolicy::BufferAll { waiting_max } => waiting_max.max(1) as usize + 1,
            OverlapPolicy::Allow { running_max } => running_max as usize + 1,
        }
    }

    /// Number of runs of the timing that may run at once.
    pub fn running_max(self) -> usize {
        match self {
            OverlapPolicy::HoldOne
            | OverlapPolicy::Skip
            | OverlapPolicy::BufferAll { .. }
            | OverlapPolicy::CancelRunning => 1,
            OverlapPolicy::Allow { running_max } => running_max as usize,
        }
    }
}

/// The fate of instants that passed while Belfry was away.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum MisfirePolicy {
    /// The newest one runs, and the others are merged into it.
    Coalesce,
    /// Instants outside the window are skipped, and the others run.
    Skip {
        /// Lateness that is still accepted.
        window: Duration,
    },
    /// All of them run, one at a time, after runs that are on time.
    FireAll {
        /// Lateness that is still accepted. Older instants are skipped.
        window: Duration,
        /// Greatest number of instants. The oldest ones beyond it are skipped.
        count_max: u32,
    },
}

/// The fate of a run whose executor vanished. The numbers are those of the wire.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum UnknownOutcomePolicy {
    /// The run stays UNKNOWN and is never started again.
    Hold = 1,
    /// The run is tried again as after a failure: it may run twice.
    Retry = 2,
    /// The run stays UNKNOWN, and the schedule is paused.
    Pause = 3,
    /// The run is FAILED.
    Fail = 4,
}

/// The attempts after one that failed.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Retry {
    /// Number of all attempts, at least 1.
    pub max_attempts: u32,
    /// Wait before the second attempt. Each further wait is twice as long.
    pub initial_backoff: Duration,
    /// Longest wait.
    pub max_backoff: Duration,
    /// Exit codes after which another attempt is useless.
    pub non_retryable_codes: Vec<i32>,
}

impl Default for Retry {
    fn default() -> Self {
        Self {
            max_attempts: 1,
            initial_backoff: Duration::from_secs(10),
            max_backoff: Duration::from_secs(3600),
            non_retryable_codes: Vec::new(),
        }
    }
}

impl Retry {
    /// The wait after `attempt` failed. It grows exponentially, with up to a quarter of jitter, which follows
    /// from `seed` so that every replica computes the same wait.
    pub fn backoff_after(&self, attempt: u32, seed: u64) -> Duration {
        let doublings = attempt.saturating_sub(1).min(31);
        let base = self.initial_backoff.saturating_mul(1 << doublings).min(self.max_backoff);
        let millis = u64::try_from(base.as_millis()).unwrap_or(u64::MAX);
        let mut bytes = seed.to_le_bytes().to_vec();
        bytes.extend(attempt.to_le_bytes());
        let jitter = xxh3_64(&bytes) % (millis / 4 + 1);
        Duration::from_millis(millis.saturating_add(jitter))
    }
}
