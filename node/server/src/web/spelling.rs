//! Field names in camelCase, as protobuf's JSON has them. They become the names of the contract before anything else
//! looks at a request.
//!
//! Only REST takes camelCase. Files and annotations have one name for each field, so another spelling cannot bypass a
//! list of forbidden fields.
//!
//! - SPELLING-1: keys of maps stay as they are, and so do unknown names, which the reader reports.
//! - SPELLING-2: a field in both spellings is an error.

use belfry_document::BASE64;
use belfry_schedule::Violations;
use prost_reflect::{FieldDescriptor, MessageDescriptor};
use serde_json::{Map, Value};

/// Renames the fields of a body. `path` is empty or ends with a dot.
pub(super) fn of_body(
    object: &mut Map<String, Value>,
    of: &MessageDescriptor,
    path: &str,
    found: &mut Violations,
) {
    let renamed: Vec<_> = object.keys().filter_map(|key| Some((key.clone(), own_name(of, key)?))).collect();
    for (key, name) in renamed {
        let value = object.shift_remove(&key).unwrap_or_default();
        if !object.contains_key(&name) {
            object.insert(name, value);
        } else if !value.is_null() {
            found.add(format_args!("{path}{name}"), twice(&name, &key));
        }
    }
    for (name, value) in object {
        let Some(inner) = of.get_field_by_name(name).as_ref().and_then(message_in) else { continue };
        match value {
            Value::Object(fields) => of_body(fields, &inner, &format!("{path}{name}."), found),
            Value::Array(items) => {
                for (index, item) in items.iter_mut().enumerate() {
                    let Value::Object(fields) = item else { continue };
                    of_body(fields, &inner, &format!("{path}{name}[{index}]."), found);
                }
            }
            _plain => {}
        }
    }
}

/// Renames the parameters of a query.
pub(super) fn of_query(pairs: &mut [(String, String)], of: &MessageDescriptor, found: &mut Violations) {
    let mut spellings = std::collections::HashMap::new();
    for (given, _) in pairs {
        let mut within = Some(of.clone());
        let names = given.split('.').map(|name| {
            let of = within.take();
            let name = of.as_ref().and_then(|of| own_name(of, name)).unwrap_or_else(|| name.to_owned());
            within = of.and_then(|of| message_in(&of.get_field_by_name(&name)?));
            name
        });
        let path = names.collect::<Vec<_>>().join(".");
        let given = std::mem::replace(given, path.clone());
        if let Some(former) = spellings.insert(path.clone(), given.clone()).filter(|former| *former != given)
        {
            found.add(path, twice(&former, &given));
        }
    }
}

/// The message of a field, or of the items of a list. `None` for maps, whose keys are not fields.
pub(super) fn message_in(field: &FieldDescriptor) -> Option<MessageDescriptor> {
    let kind = field.kind();
    kind.as_message().filter(|inner| !field.is_map() && inner.package_name() == "belfry.v1").cloned()
}

/// The contract's name for a name in camelCase. `None` for every other name.
fn own_name(of: &MessageDescriptor, name: &str) -> Option<String> {
    let (stem, suffix) = name.strip_suffix("Base64").map_or((name, ""), |stem| (stem, BASE64));
    let field = of.get_field_by_json_name(stem).filter(|field| field.name() != name)?;
    Some(format!("{}{suffix}", field.name()))
}

fn twice(one: &str, other: &str) -> String {
    format!("is given as `{one}` and as `{other}`: give one of the two")
}
