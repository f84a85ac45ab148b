//! Definitions of schedules: declared in the contract's words, stored in one of two forms.
//!
//! A declaration is a `belfry.v1.Schedule` in normal form (`belfry_schedule`). It is stored as it is, so a new
//! field needs no stored form of its own. [`level_5`] reads and writes those that were stored below feature level 6.
//!
//! The rules that follow from a declaration lie beside it in memory, so the state machine knows neither protobuf nor
//! time zones. Calendars, pools and namespaces are stored field by field, because nearly every field of theirs is a
//! rule.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::thread::LocalKey;

use belfry_core::FEATURE_LEVEL;
use belfry_core::chain::{Chain, Link, When};
use belfry_core::definition::{
    CompletionAction, Declaration, Definition, History, Liveness, MisfirePolicy, OverlapPolicy, Owes,
    Policies, Priority, Retry, Settings, Target, Timing, TimingRules, UnknownOutcomePolicy, WindowPolicy,
};
use belfry_core::each::Each;
use belfry_core::params::Param;
use belfry_proto::v1 as pb;
use belfry_schedule::{COMMAND, CONTAINER, HTTP, ORIGIN_LABEL, container, handler_with_secrets, span};
use bytes::Bytes;
use pb::target::Target as TargetKind;
use prost::Message as _;

use super::fields::Fields;
use super::normal::instant;
use super::{CodecError, level_5, required};

/// Limit on the bytes of cached definitions: some thousands of small ones, or a few large ones.
const REMEMBERED_BYTES_MAX: usize = 256 << 10;

/// Fields of the contract whose bytes are used as they are.
const TIMING: u32 = 7;
const TARGET: u32 = 8;
const PAYLOAD: u32 = 2;

/// A part of a schedule that some member of the cluster does not know yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooNew {
    /// The part, in words.
    pub what: &'static str,
    /// The feature level that it needs.
    pub needed: u32,
}

/// Defines a schedule by its normal form. Refuses a field that members at this feature level do not know.
pub fn define(schedule: pb::Schedule, level: u32) -> Result<Arc<Definition>, TooNew> {
    let bytes = schedule.encode_to_vec();
    if level < FEATURE_LEVEL
        && let Some(part) = belfry_schedule::level::newest("Schedule", &bytes)
        && part.needed > level
    {
        return Err(TooNew { what: part.name, needed: part.needed });
    }
    let is_alike = |last: &Arc<Definition>| last.declaration.bytes == bytes;
    if let Some(alike) = DEFINED.with_borrow(|last| last.clone().filter(is_alike)) {
        return Ok(alike);
    }
    let is_small = bytes.len() <= SMALL_BYTES_MAX;
    let declaration = Declaration { bytes: bytes.into(), former: None };
    let defined = Arc::new(rules(schedule, declaration).expect("this release knows its own normal form"));
    DEFINED.set(is_small.then(|| defined.clone()));
    Ok(defined)
}

/// Limit on the declarations that threads keep.
const SMALL_BYTES_MAX: usize = 4 << 10;

thread_local! {
    /// The last definition that this thread has made. Neighbours in a batch are often alike.
    static DEFINED: RefCell<Option<Arc<Definition>>> = const { RefCell::new(None) };
    /// The last declaration that this thread has decoded. Neighbours in a list often share one, and the message is
    /// kept from the second one on.
    static DECLARED: RefCell<(Bytes, Option<pb::Schedule>)> = const { RefCell::new((Bytes::new(), None)) };
    static SETTINGS: RefCell<Weak<Settings>> = const { RefCell::new(Weak::new()) };
    static TIMING_RULES: RefCell<Weak<TimingRules>> = const { RefCell::new(Weak::new()) };
}

/// Reads a declaration.
pub(super) fn read(declaration: Declaration) -> Result<Definition, CodecError> {
    rules(pb::Schedule::decode(declaration.bytes.clone())?, declaration)
}

/// Reads the declaration of a timing.
pub(super) fn read_timing(declared: Bytes) -> Result<Timing, CodecError> {
    Ok(timing_of(pb::Timing::decode(declared.clone())?, declared))
}

/// The schedule as it was declared: without the fields that a cluster fills in.
pub fn declared(definition: &Definition) -> pb::Schedule {
    let bytes = &definition.declaration.bytes;
    let decoded = || pb::Schedule::decode(bytes.clone()).expect(READ);
    if bytes.len() > SMALL_BYTES_MAX {
        return decoded();
    }
    DECLARED.with_borrow_mut(|(last, kept)| {
        if (last.as_ptr(), last.len()) == (bytes.as_ptr(), bytes.len()) {
            return kept.get_or_insert_with(decoded).clone();
        }
        (*last, *kept) = (bytes.clone(), None);
        decoded()
    })
}

/// The timing as it was declared.
pub fn declared_timing(timing: &Timing) -> pb::Timing {
    pb::Timing::decode(timing.declared.clone()).expect(READ)
}

/// The target as it was declared.
pub fn declared_target(definition: &Definition) -> pb::Target {
    pb::Target::decode(part(&definition.declaration.bytes, TARGET)).expect(READ)
}

const READ: &str = "it was read when the definition was made";

/// Finds the rules of a schedule by which the cluster decides.
fn rules(mut schedule: pb::Schedule, declaration: Declaration) -> Result<Definition, CodecError> {
    let (chain, warn_after) = (chain_of(&schedule)?, belfry_schedule::defaults::warn_after(&schedule));
    let each = each_of(&mut schedule, &declaration)?;
    let timing = required(schedule.timing, "Schedule", "timing")?;
    let timing = timing_of(timing, part(&declaration.bytes, TIMING));
    let target = required(schedule.target.and_then(|target| target.target), "Schedule", "target")?;
    let target = target_of(target, &part(&declaration.bytes, TARGET));
    let (history, liveness) = (schedule.history.unwrap_or_default(), schedule.liveness.unwrap_or_default());
    let priority = CodecError::Unknown { field: "priority", value: schedule.priority.into() };
    let settings = Settings {
        params: schedule.params.into_iter().map(param_of).collect(),
        policies: policies_of(&schedule.policies.unwrap_or_default())?,
        chain,
        pool: schedule.pool,
        executor_labels: schedule.executor_labels,
        each,
        priority: Priority::new(schedule.priority).ok_or(priority)?,
        max_runs: (schedule.max_runs > 0).then_some(schedule.max_runs),
        completion: match known("completion_action", schedule.completion_action)? {
            pb::CompletionAction::Unspecified | pb::CompletionAction::Keep => CompletionAction::Keep,
            pb::CompletionAction::Delete => CompletionAction::Delete,
        },
        history: History {
            keep_for: history.keep_for.map(span),
            keep_count: (history.keep_count > 0).then_some(history.keep_count),
        },
        liveness: Liveness {
            start_grace: liveness.start_grace.map(span),
            success_within: liveness.success_within.map(span),
            disabled: liveness.disabled,
            warn_after,
            done_within: liveness.done_within.map(span),
            owes: match known("owes", liveness.owes)? {
                // The imports of feature level 10 could not state the meaning of their sources.
                pb::Owes::Unspecified if schedule.labels.contains_key(ORIGIN_LABEL) => Owes::Latest,
                pb::Owes::Unspecified => Owes::Unstated,
                pb::Owes::Latest => Owes::Latest,
                pb::Owes::Each => Owes::Each,
            },
        },
        labels: schedule.labels,
    };
    Ok(Definition { declaration, timing, target, settings: as_before(&SETTINGS, settings) })
}

/// Gives the value that this thread has made last, if it is equal. The state then has no copy to replace.
fn as_before<T: PartialEq>(last: &'static LocalKey<RefCell<Weak<T>>>, value: T) -> Arc<T> {
    last.with_borrow_mut(|last| {
        let shared = last.upgrade().filter(|last| **last == value).unwrap_or_else(|| Arc::new(value));
        *last = Arc::downgrade(&shared);
        shared
    })
}

fn chain_of(schedule: &pb::Schedule) -> Result<Option<Box<Chain>>, CodecError> {
    let mut links = Vec::new();
    for after in &schedule.after {
        let when = match known("after.when", after.when)? {
            pb::after::When::Unspecified | pb::after::When::Succeeded => When::Succeeded,
            pb::after::When::Ended => When::Ended,
            pb::after::When::Failed => When::Failed,
        };
        links.push(Link { schedule: after.schedule.clone(), when });
    }
    let follows = belfry_schedule::after::timing_upstream(schedule).is_some();
    Ok((!links.is_empty()).then(|| Box::new(Chain { links, follows })))
}

/// Takes the items out of a schedule. Their definition is the schedule's own without the list.
fn each_of(schedule: &mut pb::Schedule, declaration: &Declaration) -> Result<Option<Box<Each>>, CodecError> {
    let Some(mut each) = schedule.each.take() else { return Ok(None) };
    let mut rule = Each {
        items: std::mem::take(&mut each.items).into_iter().map(Into::into).collect(),
        is_roster: each.executors,
        forget_after: each.forget_after.map(span),
        running_max: (each.max_running > 0).then_some(each.max_running),
        of_items: None,
        stand_in: None,
    };
    if !std::mem::replace(&mut each.is_item, true) {
        let item = pb::Schedule { each: Some(each), ..schedule.clone() };
        let declaration = Declaration { bytes: item.encode_to_vec().into(), former: None };
        rule.of_items = Some(Arc::new(rules(item, declaration)?));
    } else if !is_stand_in(schedule) {
        rule.stand_in = Some(Arc::new(stand_in_for(declaration)?));
    }
    Ok(Some(Box::new(rule)))
}

/// The stand-in for the declaration of an item (EACH-6): its handler has no name, and its payload is a hash of the
/// declaration. Records are stored with these bytes, so they must never change.
fn stand_in_for(declaration: &Declaration) -> Result<Definition, CodecError> {
    let hash = xxhash_rust::xxh3::xxh3_128(&declaration.bytes).to_le_bytes();
    let handler = pb::HandlerTarget { handler: String::new(), payload: Bytes::copy_from_slice(&hash) };
    let schedule = pb::Schedule {
        timing: Some(pb::Timing::default()),
        target: Some(pb::Target { target: Some(TargetKind::Handler(handler)) }),
        priority: 1,
        each: Some(Box::new(pb::Each { is_item: true, ..Default::default() })),
        ..Default::default()
    };
    let declaration = Declaration { bytes: schedule.encode_to_vec().into(), former: None };
    rules(schedule, declaration)
}

fn is_stand_in(schedule: &pb::Schedule) -> bool {
    let target = schedule.target.as_ref().and_then(|target| target.target.as_ref());
    matches!(target, Some(TargetKind::Handler(own)) if own.handler.is_empty())
}

/// The bytes of a field that is a message, within those of a message.
fn part(message: &Bytes, number: u32) -> Bytes {
    let mut fields = Fields::of("Schedule", message);
    while let Ok(Some(field)) = fields.next() {
        if field.number == number
            && let Ok(bytes) = field.bytes()
        {
            return message.slice_ref(bytes);
        }
    }
    Bytes::new()
}

fn timing_of(timing: pb::Timing, declared: Bytes) -> Timing {
    use pb::rule::Rule;
    let fixed_delay = match timing.include.as_slice() {
        [pb::Rule { rule: Some(Rule::FixedDelay(fixed)) }] => fixed.delay.map(span),
        _ => None,
    };
    let rules = TimingRules {
        allows_never: belfry_schedule::allows_never(&timing),
        is_one_off: belfry_schedule::is_one_off(&timing),
        moves: belfry_schedule::moves(&timing),
        can_freeze: timing.calendars.iter().any(|used| used.mode() == pb::calendar_use::Mode::Freeze),
        calendars: timing.calendars.into_iter().map(|used| used.calendar).collect(),
        time_zone: timing.time_zone,
        start_at: timing.start_time.as_ref().and_then(instant),
        end_at: timing.end_time.as_ref().and_then(instant),
        spread: timing.spread.map(span),
        fixed_delay,
    };
    Timing { declared, rules: as_before(&TIMING_RULES, rules) }
}

/// The handler of a target and its payload. The payload of a stock handler is the message that declares it.
fn target_of(target: TargetKind, declared: &Bytes) -> Target {
    let stock =
        |handler: &str, number| Target { handler: handler.to_owned(), payload: part(declared, number) };
    let secret = handler_with_secrets(&target);
    match target {
        TargetKind::Command(_) => stock(secret.unwrap_or(COMMAND), 1),
        TargetKind::Http(_) => stock(secret.unwrap_or(HTTP), 2),
        TargetKind::Container(target) if container::has_options(&target) => stock(container::WITH_OPTIONS, 4),
        TargetKind::Container(_) => stock(CONTAINER, 4),
        TargetKind::Handler(own) => {
            Target { handler: own.handler, payload: part(&part(declared, 3), PAYLOAD) }
        }
    }
}

fn param_of(pb::Param { name, default_value, required, choices }: pb::Param) -> Param {
    Param { name, default: (!required).then_some(default_value), choices }
}

/// Reads a choice. A newer release may have written one that this release does not know (CODEC-3).
fn known<T: TryFrom<i32>>(field: &'static str, value: i32) -> Result<T, CodecError> {
    T::try_from(value).map_err(|_| CodecError::Unknown { field, value: value.cast_unsigned().into() })
}

fn policies_of(policies: &pb::Policies) -> Result<Policies, CodecError> {
    let default = Policies::default();
    let or = |value: Option<prost_types::Duration>, default| value.map_or(default, span);
    let window = || required(policies.misfire_window, "Policies", "misfire_window").map(span);
    Ok(Policies {
        overlap: match known("overlap_policy", policies.overlap_policy)? {
            pb::OverlapPolicy::Unspecified | pb::OverlapPolicy::HoldOne => OverlapPolicy::HoldOne,
            pb::OverlapPolicy::Skip => OverlapPolicy::Skip,
            pb::OverlapPolicy::BufferAll => OverlapPolicy::BufferAll { waiting_max: policies.overlap_limit },
            pb::OverlapPolicy::Allow => OverlapPolicy::Allow { running_max: policies.overlap_limit },
            pb::OverlapPolicy::CancelRunning => OverlapPolicy::CancelRunning,
        },
        misfire: match known("misfire_policy", policies.misfire_policy)? {
            pb::MisfirePolicy::Unspecified | pb::MisfirePolicy::Coalesce => MisfirePolicy::Coalesce,
            pb::MisfirePolicy::Skip => MisfirePolicy::Skip { window: window()? },
            pb::MisfirePolicy::FireAll => {
                MisfirePolicy::FireAll { window: window()?, count_max: policies.misfire_limit }
            }
        },
        unknown_outcome: match known("unknown_outcome_policy", policies.unknown_outcome_policy)? {
            pb::UnknownOutcomePolicy::Unspecified | pb::UnknownOutcomePolicy::Hold => {
                UnknownOutcomePolicy::Hold
            }
            pb::UnknownOutcomePolicy::Retry => UnknownOutcomePolicy::Retry,
            pb::UnknownOutcomePolicy::Pause => UnknownOutcomePolicy::Pause,
            pb::UnknownOutcomePolicy::Fail => UnknownOutcomePolicy::Fail,
        },
        window: match known("window_policy", policies.window_policy)? {
            pb::WindowPolicy::Unspecified | pb::WindowPolicy::SinceInstant => WindowPolicy::SinceInstant,
            pb::WindowPolicy::SinceSuccess => WindowPolicy::SinceSuccess,
        },
        start_deadline: policies.start_deadline.map(span),
        attempt_timeout: or(policies.attempt_timeout, default.attempt_timeout),
        lease_duration: or(policies.lease_duration, default.lease_duration),
        retry: policies.retry.as_ref().map_or(default.retry, retry_of),
        pause_after_failures: (policies.pause_after_failures > 0).then_some(policies.pause_after_failures),
        cancel_grace: or(policies.cancel_grace, default.cancel_grace),
    })
}

fn retry_of(retry: &pb::Retry) -> Retry {
    let default = Retry::default();
    Retry {
        max_attempts: retry.max_attempts,
        initial_backoff: retry.initial_backoff.map_or(default.initial_backoff, span),
        max_backoff: retry.max_backoff.map_or(default.max_backoff, span),
        non_retryable_codes: retry.non_retryable_codes.clone(),
    }
}

/// A stored definition, in one of the two forms.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Stored<T> {
    /// The declaration.
    Declared(T),
    /// An encoded `belfry.internal.v1.Definition`.
    Level5(T),
}

impl Stored<Bytes> {
    /// The two fields in which a message keeps it: `definition` and `declared`. One of them is empty.
    pub(super) fn fields(self) -> (Bytes, Bytes) {
        match self {
            Self::Declared(bytes) => (Bytes::new(), bytes),
            Self::Level5(bytes) => (bytes, Bytes::new()),
        }
    }
}

impl<'a> Stored<&'a [u8]> {
    /// Reads the two fields `definition` and `declared`.
    pub(super) fn of(definition: &'a [u8], declared: &'a [u8]) -> Self {
        if declared.is_empty() { Self::Level5(definition) } else { Self::Declared(declared) }
    }
}

/// Encodes a sequence of definitions. Neighbours often have the same one.
#[derive(Default)]
pub(super) struct DefinitionEncoder {
    last: Option<(Arc<Definition>, Bytes)>,
}

impl DefinitionEncoder {
    pub(super) fn encode(&mut self, definition: &Arc<Definition>) -> Stored<Bytes> {
        let Declaration { bytes, former } = &definition.declaration;
        if former.is_none() {
            return Stored::Declared(bytes.clone());
        }
        if let Some((last, bytes)) = &self.last
            && Arc::ptr_eq(last, definition)
        {
            return Stored::Level5(bytes.clone());
        }
        let bytes = Bytes::from(level_5::encode(&declared(definition)).encode_to_vec());
        self.last = Some((definition.clone(), bytes.clone()));
        Stored::Level5(bytes)
    }
}

/// Decodes a sequence of definitions. Equal bytes give one shared definition.
#[derive(Default)]
pub(super) struct DefinitionDecoder {
    declared: Known,
    level_5: Known,
}

/// Definitions by the bytes that they were decoded from.
#[derive(Default)]
struct Known {
    /// Keys are hashed whole, with payloads of up to a megabyte.
    by_bytes: HashMap<Bytes, Arc<Definition>, foldhash::fast::RandomState>,
    /// The bytes of all keys.
    size: usize,
}

impl DefinitionDecoder {
    pub(super) fn decode(&mut self, stored: &Stored<&[u8]>) -> Result<Arc<Definition>, CodecError> {
        match stored {
            Stored::Declared(bytes) => {
                self.declared.get_or_read(bytes, |bytes| read(Declaration { bytes, former: None }))
            }
            Stored::Level5(bytes) => self.level_5.get_or_read(bytes, level_5::read),
        }
    }
}

impl Known {
    fn get_or_read(
        &mut self,
        bytes: &[u8],
        read: impl FnOnce(Bytes) -> Result<Definition, CodecError>,
    ) -> Result<Arc<Definition>, CodecError> {
        if let Some(definition) = self.by_bytes.get(bytes) {
            return Ok(definition.clone());
        }
        // Copy the bytes. A slice would keep the whole log entry or block in memory.
        let bytes = Bytes::copy_from_slice(bytes);
        let definition = Arc::new(read(bytes.clone())?);
        self.size += bytes.len();
        if self.size > REMEMBERED_BYTES_MAX {
            self.by_bytes.clear();
            self.size = bytes.len();
        }
        self.by_bytes.insert(bytes, definition.clone());
        Ok(definition)
    }
}

#[cfg(test)]
mod tests {

    use belfry_core::command::{Action, Command, Outcome, Retime};
    use belfry_core::{FEATURE_LEVEL, LogPosition, Revision, ScheduleKey, State, UnixMillis};
    use belfry_schedule::{Limits, Reader, Violations, defaults};
    use belfry_timing::HashSeed;

    use super::*;
    use crate::codec::testing::{at, definition, full_schedule, of_level_5, schedule};

    #[test]
    fn the_defaults_of_the_core_are_those_of_the_table() {
        let plain = definition(vec![at(1)]);
        let Definition { declaration, timing, target, .. } = Definition::clone(&plain);
        assert_eq!(*plain, Definition::new(declaration, timing, target));
        let start_grace = belfry_schedule::duration(belfry_core::liveness::START_GRACE);
        assert_eq!(Some(start_grace), defaults::START_GRACE);
    }

    /// Reads a schedule as the API does.
    fn normal(given: pb::Schedule) -> pb::Schedule {
        let (stored, mut found) = (pb::Schedule::default(), Violations::default());
        let reader =
            Reader { limits: Limits::UNKNOWN, seed: HashSeed::new("n", "s"), now: None, stored: &stored };
        let read = reader.schedule(given, &mut found);
        assert!(found.all().is_empty(), "{:?}", found.all());
        read
    }

    #[test]
    fn the_form_of_level_5_has_the_same_rules() {
        let full = full_schedule();
        assert_eq!(normal(full.clone()), full, "the sample is in normal form");
        for known in [full, normal(schedule(vec![at(1)]))] {
            let (former, current) = (of_level_5(&known), define(known.clone(), FEATURE_LEVEL).unwrap());
            assert!(former.declaration.former.is_some() && current.declaration.former.is_none());
            // The rules are the same ones.
            assert_eq!(former, current);
            assert_eq!(declared(&former), known);
        }
    }

    #[test]
    fn a_handler_gets_the_message_that_declares_its_target() {
        let command = pb::CommandTarget {
            argv: vec!["/bin/true".into(), "-x".into()],
            environment: [("A".into(), "b".into())].into(),
            stdin: Bytes::from_static(b"in"),
            ..Default::default()
        };
        let http = pb::HttpTarget { url: "https://example.com/x?y=1".into(), ..Default::default() };
        let container = pb::ContainerTarget {
            image: "backup:3".into(),
            command: Some(command.clone()),
            ..Default::default()
        };
        let own = pb::HandlerTarget { handler: "bill".into(), payload: Bytes::from_static(b"{}") };
        let payloads = [command.encode_to_vec(), http.encode_to_vec(), container.encode_to_vec()];
        let [command_bytes, http_bytes, container_bytes] = payloads;
        for (target, handler, payload) in [
            (TargetKind::Command(command), "command", command_bytes),
            (TargetKind::Http(http), "http", http_bytes),
            (TargetKind::Container(container), "container", container_bytes),
            (TargetKind::Handler(own.clone()), "bill", b"{}".to_vec()),
            // A user's own handler may have the name.
            (
                TargetKind::Handler(pb::HandlerTarget { handler: "container".into(), ..own }),
                "container",
                b"{}".to_vec(),
            ),
        ] {
            let target = Some(pb::Target { target: Some(target) });
            let declared_as = pb::Schedule { target, ..schedule(vec![at(1)]) };
            for definition in [of_level_5(&declared_as), define(declared_as.clone(), FEATURE_LEVEL).unwrap()]
            {
                assert_eq!((&*definition.target.handler, &*definition.target.payload), (handler, &*payload));
                assert_eq!(declared(&definition), declared_as);
            }
        }
    }

    #[test]
    fn an_equal_declaration_renews_the_form_and_is_no_edit() {
        let mut state = State::default();
        let key = ScheduleKey::new("n", "s");
        let mut apply = |index, action| {
            let command = Command { now: UnixMillis(0), request: None, note: None, action };
            match state.apply(LogPosition { term: 1, index }, command).outcome.unwrap() {
                Outcome::Schedule(schedule) => schedule,
                other => panic!("{other:?}"),
            }
        };
        let declared = schedule(vec![at(1)]);
        let created = apply(
            1,
            Action::CreateSchedule {
                key: key.clone(),
                uid: "u".into(),
                definition: of_level_5(&declared),
                previous: None,
                next_fire_at: Some(UnixMillis(1)),
                calendars: Revision::default(),
                pause: None,
            },
        );
        assert!(created.definition.declaration.former.is_some());
        for (index, definition) in
            [(2, define(declared.clone(), FEATURE_LEVEL).unwrap()), (3, of_level_5(&declared))]
        {
            let (expected, calendars) = (None, Revision::default());
            let key = key.clone();
            let update = Action::UpdateSchedule {
                key,
                expected,
                definition,
                retime: Retime::Keep,
                calendars,
                slip: None,
            };
            let updated = apply(index, update);
            assert!(updated.definition.declaration.former.is_none());
            assert_eq!((updated.revision, updated.generation), (created.revision, created.generation));
        }
    }

    #[test]
    fn the_contract_and_the_state_machine_have_the_same_levels() {
        assert_eq!(belfry_proto::LEVEL, FEATURE_LEVEL);
    }

    #[test]
    fn the_options_of_a_container_need_a_handler_that_older_executors_lack() {
        let container = pb::ContainerTarget { image: "backup:3".into(), pull: true, ..Default::default() };
        let target = Some(pb::Target { target: Some(TargetKind::Container(container)) });
        let pulling = pb::Schedule { target, ..schedule(vec![at(1)]) };
        assert_eq!(define(pulling, FEATURE_LEVEL).unwrap().target.handler, "container+options");
    }

    #[test]
    fn a_timing_knows_whether_business_days_move_it() {
        let rule = |text| pb::rule::Rule::Calendar(belfry_schedule::parse_calendar_rule(text).unwrap());
        let mut moved = schedule(vec![rule("days=25 times=09:00")]);
        moved.timing.as_mut().unwrap().set_on_holiday(pb::OnHoliday::Previous);
        let numbered = schedule(vec![rule("workdays=-1 times=09:00")]);
        let weeks = schedule(vec![rule("weekdays=FRI weeks=2 from=2027-01-08 times=09:00")]);
        for (declared_as, moves) in [(moved, true), (numbered, true), (weeks, false)] {
            assert_eq!(define(declared_as, FEATURE_LEVEL).unwrap().timing.moves, moves);
        }
    }

    #[test]
    fn a_definition_does_not_keep_what_it_came_in() {
        for definition in [of_level_5(&full_schedule()), define(full_schedule(), FEATURE_LEVEL).unwrap()] {
            let is_former = definition.declaration.former.is_some();
            let (definition, declared) = DefinitionEncoder::default().encode(&definition).fields();
            let entry = Bytes::from([&definition[..], &declared[..], &[0; 1000]].concat());
            let (definition, declared) = entry[..entry.len() - 1000].split_at(definition.len());
            let decoded = DefinitionDecoder::default().decode(&Stored::of(definition, declared)).unwrap();
            assert_eq!(decoded.declaration.former.is_some(), is_former);
            assert!(entry.is_unique());
        }
    }

    #[test]
    fn codec_3_a_choice_of_a_newer_release_is_an_error() {
        let mut newer = full_schedule();
        newer.policies.as_mut().unwrap().overlap_policy = 77;
        let declaration = Declaration { bytes: newer.encode_to_vec().into(), former: None };
        let error = read(declaration).unwrap_err();
        assert!(matches!(error, CodecError::Unknown { field: "overlap_policy", value: 77 }), "{error}");
    }
}
