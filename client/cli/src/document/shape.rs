//! The fields of documents.

use std::sync::LazyLock;

use belfry_sdk::pb;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

/// Messages with documents of a special shape. A plain document has all fields in the order of their numbers.
///
/// The fields named here come first, in this order. A sign behind a name changes the field:
/// - `?` leaves it out while it is empty.
/// - `-` marks a field that only nodes set. It is written and never read.
/// - `*` puts the fields of the message in its place.
///
/// Names that the contract does not have are values that the command line computes.
const SHAPES: [(&str, &str); 26] = [
    (
        "Schedule",
        "name uid- etag- generation- labels description? timing target policies pool priority \
         executor_labels max_runs completion_action history liveness state- pause create_time- update_time- \
         status-",
    ),
    ("Pause", "reason actor pause_time- until skipped_count-"),
    (
        "ScheduleStatus",
        "next_times ledger_complete_time due_count running_count succeeded_count unsuccessful_count \
         not_started_count begun_count consecutive_failures last_success_time last_failure_time warnings \
         freeze words?",
    ),
    ("Timing", "include time_zone exclude? calendars?"),
    ("Cron", "expression allow_never resolved_expression?-"),
    ("CalendarRule", "years? months? month_days? weekdays? times"),
    ("Target", "command http container handler"),
    ("CommandTarget", "argv? shell? environment secrets? working_directory? user?"),
    ("HttpTarget", "url method headers secret_headers?"),
    ("ContainerTarget", "image command*"),
    (
        "Policies",
        "overlap_policy overlap_limit misfire_policy misfire_window misfire_limit unknown_outcome_policy \
         start_deadline attempt_timeout lease_duration cancel_grace retry pause_after_failures \
         window_policy",
    ),
    ("Retry", "max_attempts initial_backoff max_backoff non_retryable_codes?"),
    ("Calendar", "name etag- description? time_zone days periods update_time- next-"),
    ("Pool", "name etag- description slots rate pause running_count- update_time-"),
    (
        "Namespace",
        "name etag- description running_max schedules_max weight spread running_count- schedule_count- \
         update_time- pools?",
    ),
    ("Account", "name etag- description admin namespaces pools login? update_time- tokens-"),
    (
        "Change",
        "id change_time caller subject? person? token_id? address? method resource request_id? former?",
    ),
    ("Verdict", "actor reason time-"),
    (
        "Run",
        "name schedule_uid schedule_generation state reason? trigger nominal_time scheduled_time \
         create_time begin_time end_time lateness window_start_time merged_count merged_into? attempt \
         executor? executor_name? fencing_token exit_code message? output_tail output_dropped? \
         output_file? idempotency_key actor? cancel resolution next_attempt_time backfill? progress? \
         reason_text? output_note?",
    ),
    (
        "Backfill",
        "name start_time end_time mode reason actor state create_time instant_count first_time last_time \
         cursor_time created_count present_count succeeded_count unsuccessful_count not_started_count \
         changed_by? change_reason?",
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
         open_count outcomes",
    ),
    ("Discrepancy", "kind nominal_time run? state? reason? message?"),
    ("Step", "text action? subject? first_time time command?"),
    ("Member", "node_id role api_address peer_address incarnation lag silent_ms feature_level answers"),
];

/// A message that has documents.
pub(crate) trait Documented: prost::Message + Default {
    /// The fields of its documents.
    fn shape() -> &'static Shape;
}

macro_rules! documented {
    ($($message:ident)*) => {$(
        impl Documented for pb::$message {
            fn shape() -> &'static Shape {
                static SHAPE: LazyLock<Shape> = LazyLock::new(|| Shape::named(stringify!($message)));
                &SHAPE
            }
        }
    )*};
}

documented!(Account Backfill Calendar Change ClusterStatus Concern Discrepancy ExecutorStatus Member Namespace);
documented!(Coverage DismissDebtResponse NodeStatus Period Pool Run Schedule ScheduleReport Step Timing);
documented!(Session);

/// The fields of a message, in the order of its documents.
#[derive(Debug)]
pub(crate) struct Shape {
    pub(super) descriptor: MessageDescriptor,
    pub(super) fields: Vec<Field>,
    /// The places of the fields in this order, by their numbers.
    pub(super) places: Vec<usize>,
}

/// A field of a document.
#[derive(Debug)]
pub(super) struct Field {
    pub(super) name: String,
    /// The field of the contract, or `None` for a value that the command line computes.
    pub(super) descriptor: Option<FieldDescriptor>,
    pub(super) number: u32,
    pub(super) form: Form,
    pub(super) is_list: bool,
    /// An unset field is told from an empty one.
    pub(super) has_presence: bool,
    pub(super) is_left_out_empty: bool,
    pub(super) is_set_by_nodes: bool,
    pub(super) is_inlined: bool,
}

/// The form of a value.
#[derive(Debug)]
pub(super) enum Form {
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
    Message(Shape),
    /// A map from texts.
    Map(Box<Form>),
}

impl Shape {
    fn named(message: &str) -> Self {
        let descriptor = belfry_proto::descriptors().get_message_by_name(&format!("belfry.v1.{message}"));
        Self::of(descriptor.expect("a message of the contract"))
    }

    fn of(descriptor: MessageDescriptor) -> Self {
        let own = SHAPES
            .iter()
            .find(|(message, _)| *message == descriptor.name() && descriptor.parent_message().is_none());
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
        let mut places = vec![0; numbers.clone().max().map_or(0, |last| last + 1)];
        numbers.enumerate().for_each(|(place, number)| places[number] = place);
        Self { descriptor, fields, places }
    }
}

impl Field {
    /// Returns true for a list or a map.
    pub(super) fn has_items(&self) -> bool {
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
            is_set_by_nodes: signs.contains('-'),
            is_inlined: signs.contains('*'),
            descriptor,
        }
    }
}

impl Form {
    /// Returns true for numbers. Those of a list are encoded in one piece.
    pub(super) fn is_number(&self) -> bool {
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
                _own => Self::Message(Shape::of(message)),
            },
            Kind::Enum(values) => {
                Self::Choice(values.values().map(|value| (value.number(), value.name().to_owned())).collect())
            }
            Kind::Bool => Self::Flag,
            Kind::String => Self::Text,
            Kind::Bytes => Self::Bytes { encoded: format!("{}_base64", field.name()) },
            Kind::Int32 | Kind::Int64 => Self::Signed,
            Kind::Sint32 | Kind::Sint64 => Self::Zigzag,
            Kind::Uint32 | Kind::Uint64 => Self::Unsigned,
            Kind::Double | Kind::Float | Kind::Fixed32 | Kind::Fixed64 | Kind::Sfixed32 | Kind::Sfixed64 => {
                unreachable!("the contract has no numbers of fixed width")
            }
        }
    }
}
