//! The fields of documents.

use std::collections::HashMap;
use std::sync::{LazyLock, OnceLock};

use belfry_proto::v1 as pb;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use crate::marks;

/// The suffix of a field of bytes that are given as base64.
pub const BASE64: &str = "_base64";

/// Messages with documents of a special shape. A plain document has all fields in the order of their numbers.
///
/// The fields named here come first, in this order. A sign behind a name changes the field:
/// - `?` leaves it out while it is empty.
/// - `-` marks a field that is written and never read, like those that the contract marks `output_only`.
/// - `*` puts the fields of the message in its place.
///
/// Names that the contract does not have are values that the command line computes. REST uses nothing of this
/// table.
const SHAPES: [(&str, &str); 35] = [
    (
        "Schedule",
        "name uid etag- generation labels description? timing after? target params? policies pool priority \
         executor_labels each max_runs completion_action history liveness state pause create_time update_time \
         status",
    ),
    ("Param", "name default_value required? choices?"),
    ("Liveness", "start_grace success_within disabled warn_after owes done_within?"),
    ("Pause", "reason actor pause_time until skipped_count kind?"),
    (
        "ScheduleStatus",
        "next_times ledger_complete_time due_count running_count succeeded_count unsuccessful_count \
         not_started_count begun_count consecutive_failures last_success_time last_failure_time warnings \
         freeze words? dependents? leader_time_zone? by_hand? failing? ownership?",
    ),
    ("ScheduleWords", "timing timing_phrase?"),
    ("Timing", "include time_zone exclude? calendars? workweek? on_holiday?"),
    ("Cron", "expression allow_never resolved_expression? dialect?"),
    ("CalendarRule", "years? months? month_days? weekdays? workdays? weeks? from_date? times"),
    ("Target", "command http container handler"),
    ("CommandTarget", "argv? shell? environment secrets? working_directory? user?"),
    ("HttpTarget", "url method headers secret_headers?"),
    ("ContainerTarget", "image command* volumes? network? memory? cpus? pull?"),
    (
        "Policies",
        "overlap_policy overlap_limit misfire_policy misfire_window misfire_limit unknown_outcome_policy \
         start_deadline attempt_timeout lease_duration cancel_grace retry pause_after_failures \
         window_policy",
    ),
    ("Retry", "max_attempts initial_backoff max_backoff non_retryable_codes?"),
    (
        "Calendar",
        "name etag- description? time_zone days working_days? periods complete_until? sources? update_time next-",
    ),
    (
        "Channel",
        "name etag- description? slack teams pagerduty mail alertmanager webhook selector urgent_only remind every_run \
         every_pause? cluster all_namespaces? after_failures? secret_version status update_time",
    ),
    ("Channel.Alertmanager", "url peers?"),
    ("Pool", "name etag- description slots rate pause running_count update_time"),
    (
        "Namespace",
        "name etag- description running_max schedules_max weight spread running_count schedule_count \
         update_time pools?",
    ),
    ("Account", "name etag- description admin namespaces pools login? update_time tokens"),
    (
        "Change",
        "id change_time caller subject? person? token_id? address? method resource request_id? former? warning? \
         actor reason rights_before rights_after repair_mode? work? declaration? summary?",
    ),
    ("Change.Run", "id nominal_time verdict?"),
    ("Archive", "name export_time loss_time trouble?"),
    ("ArchiveRecord", "kind sequence time provisional schedules run change gap"),
    ("Verdict", "actor reason time"),
    (
        "Run",
        "name schedule_uid schedule_generation state reason? trigger nominal_time scheduled_time \
         create_time begin_time end_time lateness window_start_time merged_count merged_into? attempt \
         executor? executor_name? fencing_token exit_code message? output_tail output_dropped? \
         output_file? idempotency_key period_key? params? actor? cancel resolution next_attempt_time backfill? progress? \
         reason_text? output_note? item? passed? downstream? schedules_left_out? item_runs?",
    ),
    (
        "Backfill",
        "name start_time end_time mode reason actor state create_time instant_count first_time last_time \
         cursor_time created_count present_count succeeded_count unsuccessful_count not_started_count \
         changed_by? change_reason? downstream? chain_count? schedules_left_out?",
    ),
    (
        "ClusterStatus",
        "cluster_id node_id leader_id term feature_level version tzdata_version cluster_tzdata_version \
         zone_change",
    ),
    ("NodeStatus", "node_id api_address peer_address voter leader role answers lag matched_index"),
    (
        "ScheduleReport",
        "schedule schedule_uid labels expected_count states missing_count beside? late_count lateness_max \
         open_count outcomes missed_deadline_count?",
    ),
    ("Discrepancy", "kind nominal_time run? state? reason? message?"),
    ("Concern", "cause subject text remedy since schedule_count schedules runs can_wait steps card?"),
    ("Step", "text action? subject? first_time time command?"),
    ("Member", "node_id role api_address peer_address incarnation lag silent_ms feature_level answers"),
];

/// A message that has documents.
pub trait Documented: prost::Message + Default {
    /// The fields of its documents.
    fn shape() -> &'static Shape;
}

macro_rules! documented {
    ($($message:ident)*) => {$(
        impl Documented for pb::$message {
            fn shape() -> &'static Shape {
                Shape::named(concat!("belfry.v1.", stringify!($message)))
            }
        }
    )*};
}

documented!(Account Backfill Calendar Change ClusterStatus Concern Discrepancy ExecutorStatus Member Namespace);
documented!(Coverage DismissDebtResponse NodeStatus Period Pool Run Schedule ScheduleReport Step Timing);
documented!(Archive ArchiveRecord Channel Declaration Owner RepairResponse RepairStatus Session);

/// The fields of a message, in the order of its documents.
#[derive(Debug)]
pub struct Shape {
    pub(crate) descriptor: MessageDescriptor,
    pub(crate) fields: Vec<Field>,
    /// The places of the fields in this order, by their numbers.
    pub(crate) places: Vec<Option<usize>>,
}

/// A field of a document.
#[derive(Debug)]
pub(crate) struct Field {
    pub(crate) name: String,
    /// The field of the contract, or `None` for a value that the command line computes.
    pub(crate) descriptor: Option<FieldDescriptor>,
    pub(crate) number: u32,
    pub(crate) form: Form,
    pub(crate) is_list: bool,
    /// An unset field is told from an empty one.
    pub(crate) has_presence: bool,
    pub(crate) is_left_out_empty: bool,
    pub(crate) is_set_by_nodes: bool,
    pub(crate) is_inlined: bool,
}

/// The form of a value.
#[derive(Debug)]
pub(crate) enum Form {
    Flag,
    /// A negative number of this kind has all its bits on the wire.
    Signed,
    /// A number with its sign in the last bit.
    Zigzag,
    Unsigned,
    Text,
    /// Text, or base64 under this name.
    Bytes {
        encoded: String,
    },
    /// The numbers and names of an enum.
    Choice(Vec<(i32, String)>),
    Time,
    Duration,
    Mask,
    /// The error of an item in a batch.
    Error,
    Message(&'static Shape),
    /// A map from texts.
    Map(Box<Form>),
}

impl Shape {
    /// The shape of a message of the contract.
    pub fn of(descriptor: &MessageDescriptor) -> &'static Self {
        Self::named(descriptor.full_name())
    }

    fn named(message: &str) -> &'static Self {
        // Each shape is made at its first use: a command needs few of them.
        static ALL: LazyLock<HashMap<String, (MessageDescriptor, OnceLock<Shape>)>> = LazyLock::new(|| {
            let all = belfry_proto::descriptors().all_messages();
            all.map(|message| (message.full_name().to_owned(), (message, OnceLock::new()))).collect()
        });
        let (descriptor, shape) = ALL.get(message).expect("a message of the contract");
        shape.get_or_init(|| Self::new(descriptor.clone()))
    }

    fn new(descriptor: MessageDescriptor) -> Self {
        let own = SHAPES
            .iter()
            .find(|(message, _)| descriptor.full_name().strip_prefix("belfry.v1.") == Some(*message));
        let named = own.iter().flat_map(|(_, fields)| fields.split_whitespace()).map(|field| {
            let name = field.trim_end_matches(['?', '-', '*']);
            (name, &field[name.len()..], descriptor.get_field_by_name(name))
        });
        let mut fields: Vec<Field> =
            named.map(|(name, signs, field)| Field::of(name, signs, field)).collect();
        for field in descriptor.fields() {
            if !fields.iter().any(|known| known.name == field.name()) {
                fields.push(Field::of(field.name(), "", Some(field.clone())));
            }
        }
        let numbers = fields.iter().map(|field| field.number as usize);
        let mut places = vec![None; numbers.clone().max().map_or(0, |last| last + 1)];
        numbers.enumerate().for_each(|(place, number)| places[number] = Some(place));
        Self { descriptor, fields, places }
    }
}

impl Field {
    /// The names under which a document may have this field.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        let encoded = if let Form::Bytes { encoded } = &self.form { Some(encoded.as_str()) } else { None };
        std::iter::once(self.name.as_str()).chain(encoded)
    }

    /// Returns true for a list or a map.
    pub(crate) fn has_items(&self) -> bool {
        self.is_list || matches!(self.form, Form::Map(_))
    }

    fn of(name: &str, signs: &str, descriptor: Option<FieldDescriptor>) -> Self {
        let field = descriptor.as_ref();
        Self {
            name: name.to_owned(),
            number: field.map_or(0, FieldDescriptor::number),
            form: field.map_or(Form::Text, Form::of),
            is_list: field.is_some_and(FieldDescriptor::is_list),
            has_presence: field.is_none_or(FieldDescriptor::supports_presence),
            is_left_out_empty: signs.contains('?'),
            is_set_by_nodes: signs.contains('-') || field.is_some_and(|field| marks(field).output_only),
            is_inlined: signs.contains('*'),
            descriptor,
        }
    }
}

impl Form {
    /// Returns true for numbers. Those of a list are encoded in one piece.
    pub(crate) fn is_number(&self) -> bool {
        matches!(self, Self::Flag | Self::Signed | Self::Zigzag | Self::Unsigned | Self::Choice(_))
    }

    fn of(field: &FieldDescriptor) -> Self {
        match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                Self::Map(Box::new(Self::of(&entry.map_entry_value_field())))
            }
            Kind::Message(message) => match message.full_name() {
                "google.protobuf.Timestamp" => Self::Time,
                "google.protobuf.Duration" => Self::Duration,
                "google.protobuf.FieldMask" => Self::Mask,
                "google.rpc.Status" => Self::Error,
                _own => Self::Message(Shape::of(&message)),
            },
            Kind::Enum(values) => {
                Self::Choice(values.values().map(|value| (value.number(), value.name().to_owned())).collect())
            }
            Kind::Bool => Self::Flag,
            Kind::String => Self::Text,
            Kind::Bytes => Self::Bytes { encoded: format!("{}{BASE64}", field.name()) },
            Kind::Int32 | Kind::Int64 => Self::Signed,
            Kind::Sint32 | Kind::Sint64 => Self::Zigzag,
            Kind::Uint32 | Kind::Uint64 => Self::Unsigned,
            Kind::Double | Kind::Float | Kind::Fixed32 | Kind::Fixed64 | Kind::Sfixed32 | Kind::Sfixed64 => {
                unreachable!("the contract has no numbers of fixed width")
            }
        }
    }
}

/// The name of a value of an enum, without the prefix that all its values have.
pub(crate) fn short_choice<'a>(name: &'a str, values: &[(i32, String)]) -> &'a str {
    let unset = values.iter().find(|(number, _)| *number == 0).map_or("", |(_, name)| name);
    name.strip_prefix(unset.trim_end_matches("UNSPECIFIED")).unwrap_or(name)
}
