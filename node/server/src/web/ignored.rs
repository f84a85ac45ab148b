//! Finds the fields of a request that its call ignores, by their marks in the contract and by the update mask.
//!
//! - IGNORED-1: an ignored field gets a warning, unless the answer has the same value in it.
//! - IGNORED-2: a change with an `etag` in its resource sends back what it read. Its output-only fields, such as
//!   `update_time`, get no warning, unless another call can change them, as `:pause` changes `state`.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use belfry_document::{BASE64, marks, mask_paths};
use belfry_schedule::Mask;
use prost_reflect::MessageDescriptor;
use serde_json::{Map, Value};

use super::spelling::message_in;

/// Values that are remembered for one request, or for one item of a batch: twice those of a whole schedule.
const VALUES_MAX: usize = 128;
/// Fields that one warning names. The others are counted.
const NAMED_MAX: usize = 8;

/// The ignored values of a request, or of an item of a batch.
#[derive(Debug, Default)]
pub(super) struct Ignored {
    values: Vec<Given>,
    /// True if the call may create its resource, and then ignores less.
    may_create: bool,
}

#[derive(Debug)]
struct Given {
    /// The field that the warning names.
    field: String,
    why: IgnoreReason,
    /// The place of the value in the answer, as a JSON pointer.
    pointer: String,
    /// A hash, because the value may be large and the call may wait.
    hash: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum IgnoreReason {
    Name,
    /// With the way to change it, which may be empty.
    OutputOnly(&'static str),
    CreateOnly(&'static str),
    OutsideMask,
    UnknownNull,
}

/// A walk through one request.
struct Walk {
    is_creation: bool,
    /// IGNORED-2
    is_copy: bool,
    /// The paths of the update mask. Empty: all fields.
    mask: Vec<String>,
    values: Vec<Given>,
}

impl Ignored {
    /// Looks through a request, whose field `resource` comes back as the answer.
    pub(super) fn of(request: &Map<String, Value>, of: &MessageDescriptor, resource: &str) -> Self {
        let is_creation = of.name().starts_with("Create");
        let has_etag = request.get(resource).is_some_and(|resource| resource["etag"].is_string());
        let mut walk =
            Walk { is_creation, is_copy: has_etag && !is_creation, mask: Vec::new(), values: Vec::new() };
        for (name, value) in request.iter().filter(|(name, _)| *name != resource) {
            walk.field(of, "", name, value);
        }
        let inner = of.get_field_by_name(resource).as_ref().and_then(message_in);
        if let Some((Value::Object(fields), inner)) = request.get(resource).zip(inner) {
            walk.mask = request.get("update_mask").and_then(mask_paths).unwrap_or_default();
            walk.mask.sort_unstable();
            walk.mask.dedup();
            // The API refuses other paths, and `*` means all fields.
            walk.mask.retain(|path| Mask::takes(path));
            for (name, value) in fields {
                match name.as_str() {
                    "name"
                        if inner.get_field_by_name(name).is_some_and(|field| !marks(&field).output_only) =>
                    {
                        walk.remember(name, IgnoreReason::Name, name, value);
                    }
                    "etag" if is_creation => walk.remember(name, IgnoreReason::OutputOnly(""), name, value),
                    _ => walk.field(&inner, "", name, value),
                }
            }
        }
        Self { values: walk.values, may_create: request.get("allow_missing") == Some(&true.into()) }
    }

    /// Forgets the name: an item of a batch has no path that could name another resource.
    pub(super) fn without_name(mut self) -> Self {
        self.values.retain(|given| given.why != IgnoreReason::Name);
        self
    }

    pub(super) fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// One warning for each reason (IGNORED-1).
    pub(super) fn warnings(&self, answer: &Value) -> Vec<String> {
        let mut groups: Vec<(IgnoreReason, Vec<&str>)> = Vec::new();
        for given in self.values.iter().filter(|given| !given.is_in(answer)) {
            match groups.iter_mut().find(|(why, _)| *why == given.why) {
                Some((_, fields)) if fields.last() == Some(&given.field.as_str()) => {}
                Some((_, fields)) => fields.push(&given.field),
                None => groups.push((given.why, vec![&given.field])),
            }
        }
        groups.iter().map(|(why, fields)| self.warning(*why, fields)).collect()
    }

    fn warning(&self, why: IgnoreReason, fields: &[&str]) -> String {
        let mut names =
            fields.iter().take(NAMED_MAX).map(|field| format!("`{field}`")).collect::<Vec<_>>().join(", ");
        if fields.len() > NAMED_MAX {
            names += &format!(" and {} more", fields.len() - NAMED_MAX);
        }
        let is_used_if_new =
            self.may_create && matches!(why, IgnoreReason::CreateOnly(_) | IgnoreReason::OutsideMask);
        let unless = if is_used_if_new { ", unless this call created the schedule" } else { "" };
        let (reason, fix) = match why {
            IgnoreReason::Name => ("differs from schedule_id", "leave it out"),
            IgnoreReason::OutputOnly("") => ("output only", "leave such fields out"),
            IgnoreReason::OutputOnly(instead) => ("output only", instead),
            IgnoreReason::CreateOnly(instead) => ("used only at the creation", instead),
            IgnoreReason::OutsideMask => ("not in update_mask", "extend the mask, or leave it out"),
            IgnoreReason::UnknownNull => ("unknown, and null", "check the spelling"),
        };
        format!("ignored {names} ({reason}){unless}: {fix}")
    }
}

impl Given {
    fn is_in(&self, answer: &Value) -> bool {
        let value = answer.pointer(&self.pointer).unwrap_or(&Value::Null);
        match self.why {
            IgnoreReason::UnknownNull => false,
            // The last part of the name is as good as the whole.
            IgnoreReason::Name => value.as_str().is_none_or(|name| {
                let id = name.rsplit('/').next().unwrap_or(name);
                [name, id, ""].into_iter().any(|name| hash(&name.into()) == self.hash)
            }),
            IgnoreReason::OutputOnly(_) | IgnoreReason::CreateOnly(_) | IgnoreReason::OutsideMask => {
                hash(value) == self.hash
            }
        }
    }
}

impl Walk {
    /// Looks at one field of a message. `within` is empty or ends with a dot.
    fn field(&mut self, of: &MessageDescriptor, within: &str, name: &str, value: &Value) {
        let Some(field) = of.get_field_by_name(name.strip_suffix(BASE64).unwrap_or(name)) else {
            // The reader refuses an unknown field with any other value.
            if value.is_null() {
                self.remember(&format!("{within}{name:.40}"), IgnoreReason::UnknownNull, "", value);
            }
            return;
        };
        let (path, marks) = (format!("{within}{name}"), marks(&field));
        let why = if marks.output_only && self.is_copy && marks.instead.is_empty() {
            return;
        } else if marks.output_only {
            IgnoreReason::OutputOnly(&marks.instead)
        } else if marks.create_only && !self.is_creation {
            IgnoreReason::CreateOnly(&marks.instead)
        } else if self.is_outside_mask(&path) {
            IgnoreReason::OutsideMask
        } else {
            let Some(inner) = message_in(&field) else { return };
            let mut descend = |within: String, value: &Value| {
                for (name, value) in value.as_object().into_iter().flatten() {
                    self.field(&inner, &within, name, value);
                }
            };
            match value {
                Value::Array(items) => {
                    items
                        .iter()
                        .enumerate()
                        .for_each(|(index, item)| descend(format!("{path}[{index}]."), item));
                }
                one => descend(format!("{path}."), one),
            }
            return;
        };
        match (value, message_in(&field)) {
            // The answer may have more in a message than the request, and its counters move.
            (Value::Object(fields), Some(inner)) if !marks.output_only => {
                let is_input = |name: &str| {
                    !inner.get_field_by_name(name).is_some_and(|field| self::marks(&field).output_only)
                };
                for (name, value) in fields.iter().filter(|(name, _)| is_input(name)) {
                    self.remember(&path, why, &format!("{path}.{name}"), value);
                }
            }
            _whole => self.remember(&path, why, &path, value),
        }
    }

    fn is_outside_mask(&self, path: &str) -> bool {
        let contains = |outer: &str, inner: &str| {
            inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        !self.mask.is_empty()
            && Mask::takes(path)
            && !self.mask.iter().any(|masked| contains(masked, path) || contains(path, masked))
    }

    fn remember(&mut self, field: &str, why: IgnoreReason, path: &str, value: &Value) {
        if self.values.len() < VALUES_MAX {
            let pointer = format!("/{}", path.replace(['.', '['], "/").replace(']', ""));
            self.values.push(Given { field: field.to_owned(), why, pointer, hash: hash(value) });
        }
    }
}

/// Answers leave empty values out, so all of them hash as null does.
fn hash(value: &Value) -> u64 {
    let is_empty = match value {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Number(number) => number.as_u64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    };
    let mut hasher = DefaultHasher::new();
    if is_empty { &Value::Null } else { value }.hash(&mut hasher);
    hasher.finish()
}
