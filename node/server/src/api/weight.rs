//! Weighs an encoded request before it is decoded. Two bytes on the wire can be an item of a kilobyte in memory.
//!
//! The limits here are coarse, and the same for all fields. Handlers check the exact limit of each field afterwards.
//!
//! The tables follow from the descriptors, so a new list is covered without a limit of its own.
//!
//! - WEIGHT-1: a request that passes takes at most [`FREE_BYTES`] and [`TIMES`] its size once it is decoded, by the
//!   estimates below.
//! - WEIGHT-2: malformed bytes do not pass. The decoder would read on where the weighing has stopped.

use std::collections::HashMap;
use std::sync::LazyLock;

use belfry_schedule::{INVALID_FIELD, Violations};
use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

/// Items of one list or map: the arguments of a command that fills the default limit of a payload.
const ITEMS_MAX: usize = 1 << 17;
/// Memory that any request may take: a full batch of schedules with the most rules.
const FREE_BYTES: usize = 24 << 20;
/// Further memory for each byte of a request.
const TIMES: usize = 3;
/// Estimates: a field in its struct, and the allocation or the tree node of an item.
const FIELD_BYTES: usize = 24;
const ITEM_BYTES: usize = 32;
/// Deeper than any request of the contract.
const DEPTH_MAX: usize = 32;

/// The shapes of all requests. The descriptors themselves are too slow for the messages of a storm.
struct Shapes {
    all: Vec<Shape>,
    by_name: HashMap<String, usize>,
    by_method: HashMap<String, usize>,
}

/// The fields of a message that lead to more than one value.
#[derive(Default)]
struct Shape(Vec<Field>);

struct Field {
    number: u32,
    name: String,
    holds: Holds,
    /// The memory of one item. `None` for a single message.
    item_bytes: Option<usize>,
}

#[derive(Clone, Copy)]
enum Holds {
    Message(usize),
    Text,
    /// Several may be packed into one field.
    Numbers,
}

static SHAPES: LazyLock<Shapes> = LazyLock::new(|| {
    let mut shapes = Shapes { all: Vec::new(), by_name: HashMap::new(), by_method: HashMap::new() };
    for service in belfry_proto::descriptors().services().filter(|it| it.package_name() == "belfry.v1") {
        for method in service.methods() {
            let shape = shapes.add(&method.input());
            shapes.by_method.insert(format!("/{}/{}", service.full_name(), method.name()), shape);
        }
    }
    shapes
});

/// Checks a request of a method, and gives its weight. The requests of standard protocols have no lists, and pass.
pub(super) fn check(path: &str, message: &[u8]) -> Result<usize, Violations> {
    let Some(shape) = SHAPES.by_method.get(path) else { return Ok(0) };
    let bytes_max = FREE_BYTES + TIMES * message.len();
    let mut bytes_left = bytes_max;
    SHAPES.weigh(*shape, message, 0, &mut bytes_left).map_err(|Refusal { mut within, why }| {
        within.reverse();
        let field = if within.is_empty() { "request".to_owned() } else { within.join(".") };
        let why = match why {
            RefusalReason::Items => format!("has more than {ITEMS_MAX} items: send fewer"),
            RefusalReason::Weight => {
                "has more items than one request may have: send fewer at a time".to_owned()
            }
            RefusalReason::Malformed => "is not valid protobuf".to_owned(),
        };
        Violations::one(field, why, INVALID_FIELD)
    })?;
    Ok(bytes_max - bytes_left)
}

struct Refusal {
    /// The path of the field, innermost part first.
    within: Vec<&'static str>,
    why: RefusalReason,
}

enum RefusalReason {
    Items,
    Weight,
    Malformed,
}

impl From<RefusalReason> for Refusal {
    fn from(why: RefusalReason) -> Self {
        Self { within: Vec::new(), why }
    }
}

impl Shapes {
    fn add(&mut self, message: &MessageDescriptor) -> usize {
        if let Some(known) = self.by_name.get(message.full_name()) {
            return *known;
        }
        let place = self.all.len();
        self.all.push(Shape::default());
        self.by_name.insert(message.full_name().to_owned(), place);
        for field in message.fields() {
            let is_many = field.is_list() || field.is_map();
            let holds = match field.kind() {
                Kind::Message(inner) => Holds::Message(self.add(&inner)),
                _single if !is_many => continue,
                Kind::String | Kind::Bytes => Holds::Text,
                _number => Holds::Numbers,
            };
            let item_bytes = is_many.then(|| ITEM_BYTES + size_of_kind(&field.kind()));
            let (number, name) = (field.number(), field.name().to_owned());
            self.all[place].0.push(Field { number, name, holds, item_bytes });
        }
        place
    }

    fn weigh(
        &'static self,
        shape: usize,
        mut rest: &[u8],
        depth: usize,
        left: &mut usize,
    ) -> Result<(), Refusal> {
        if depth > DEPTH_MAX {
            return Err(RefusalReason::Malformed.into());
        }
        let fields = &self.all[shape].0;
        // The counts of lists. Most messages have none, and need no allocation.
        let mut counts = Vec::new();
        while !rest.is_empty() {
            let (number, content) = next_field(&mut rest).ok_or(RefusalReason::Malformed)?;
            let place = fields.iter().position(|field| field.number == number);
            // Every field counts, so that a number that is given a million times ends, too.
            *left = left.checked_sub(FIELD_BYTES).ok_or_else(|| Refusal {
                within: place.map(|place| fields[place].name.as_str()).into_iter().collect(),
                why: RefusalReason::Weight,
            })?;
            let Some(place) = place else { continue };
            let field = &fields[place];
            let mut weigh_field = || {
                if let Some(item_bytes) = field.item_bytes {
                    let items = match (field.holds, content) {
                        (Holds::Numbers, Wire::Content(packed)) => {
                            packed.iter().filter(|byte| **byte < 0x80).take(ITEMS_MAX + 1).count()
                        }
                        _one => 1,
                    };
                    counts.resize(fields.len(), 0);
                    counts[place] += items;
                    if counts[place] > ITEMS_MAX {
                        return Err(RefusalReason::Items.into());
                    }
                    *left = left.checked_sub(items * item_bytes).ok_or(RefusalReason::Weight)?;
                }
                match (field.holds, content) {
                    (Holds::Message(inner), Wire::Content(content)) => {
                        self.weigh(inner, content, depth + 1, left)
                    }
                    _plain => Ok(()),
                }
            };
            weigh_field().map_err(|mut refusal: Refusal| {
                refusal.within.push(&field.name);
                refusal
            })?;
        }
        Ok(())
    }
}

/// The value of an encoded field.
#[derive(Clone, Copy)]
pub(super) enum Wire<'a> {
    Number(u64),
    /// A text, a message or a packed list.
    Content(&'a [u8]),
    /// A value of a fixed size, or the edge of a group.
    Other,
}

/// Reads the number and the value of a field.
pub(super) fn next_field<'a>(rest: &mut &'a [u8]) -> Option<(u32, Wire<'a>)> {
    let (number, wire_type) = decode_key(rest).ok()?;
    let value = match wire_type {
        WireType::Varint => Wire::Number(decode_varint(rest).ok()?),
        // The fields of a group are weighed as if they stood outside of it.
        WireType::StartGroup | WireType::EndGroup => Wire::Other,
        WireType::ThirtyTwoBit => rest.split_off(..4).map(|_| Wire::Other)?,
        WireType::SixtyFourBit => rest.split_off(..8).map(|_| Wire::Other)?,
        WireType::LengthDelimited => {
            let length = usize::try_from(decode_varint(rest).ok()?).ok()?;
            Wire::Content(rest.split_off(..length)?)
        }
    };
    Some((number, value))
}

/// Estimates the size of a decoded value. Single messages lie inside their parent, and a choice is as large as its
/// largest member.
fn size_of_kind(kind: &Kind) -> usize {
    let Kind::Message(message) = kind else { return FIELD_BYTES };
    let of_field = |field: FieldDescriptor| match field.is_list() || field.is_map() {
        true => FIELD_BYTES,
        false => size_of_kind(&field.kind()),
    };
    let plain = message.fields().filter(|field| field.containing_oneof().is_none()).map(of_field);
    let choices = message.oneofs().filter_map(|choice| choice.fields().map(of_field).max());
    plain.chain(choices).sum()
}

#[cfg(test)]
mod tests {
    use belfry_proto::v1 as pb;
    use prost::Message as _;

    use super::*;

    const BATCH: &str = "/belfry.v1.ScheduleService/BatchCreateSchedules";

    fn refusal(message: &[u8]) -> Option<String> {
        let found = check(BATCH, message).err()?;
        found.all().first().map(|one| format!("{}: {}", one.field, one.description))
    }

    #[test]
    fn weight_1_the_estimates_are_not_below_the_real_sizes() {
        let estimate = |name: &str| {
            size_of_kind(&Kind::Message(belfry_proto::descriptors().get_message_by_name(name).unwrap()))
        };
        assert!(estimate("belfry.v1.UpdateScheduleRequest") >= size_of::<pb::UpdateScheduleRequest>());
        assert!(estimate("belfry.v1.Rule") >= size_of::<pb::Rule>());
        assert!(estimate("belfry.v1.Completion") >= size_of::<pb::Completion>());
    }

    #[test]
    fn a_full_batch_of_schedules_with_many_rules_and_labels_passes() {
        let cron = pb::Cron { expression: "0 6 * * *".into(), ..Default::default() };
        let include = vec![pb::Rule { rule: Some(pb::rule::Rule::Cron(cron)) }; 32];
        let schedule = pb::Schedule {
            timing: Some(pb::Timing { include, ..Default::default() }),
            labels: (0..64).map(|number| (number.to_string(), "x".to_owned())).collect(),
            ..Default::default()
        };
        let item = pb::CreateScheduleRequest { schedule: Some(schedule), ..Default::default() };
        assert_eq!(
            refusal(&pb::BatchCreateSchedulesRequest { requests: vec![item; 1000] }.encode_to_vec()),
            None
        );
    }

    #[test]
    fn many_short_lists_are_weighed_together() {
        let timing = pb::Timing { exclude: vec![pb::Rule::default(); 1000], ..Default::default() };
        let schedule = Some(pb::Schedule { timing: Some(timing), ..Default::default() });
        let item = pb::BatchCreateSchedulesRequest {
            requests: vec![pb::CreateScheduleRequest { schedule, ..Default::default() }],
        };
        // The field at which the limit is reached depends on the number of fields in the contract.
        let refusal = refusal(&item.encode_to_vec().repeat(1000)).unwrap();
        let why = ": has more items than one request may have: send fewer at a time";
        assert!(refusal.starts_with("requests") && refusal.ends_with(why), "{refusal}");
    }

    #[test]
    fn weight_2_a_field_that_is_longer_than_its_message_does_not_pass() {
        // An item of two bytes, whose schedule claims the four bytes behind it.
        assert_eq!(
            refusal(&[0x0a, 2, 0x1a, 4, 0x0a, 0, 0x0a, 0]).unwrap(),
            "requests: is not valid protobuf"
        );
    }
}
