//! The parameters that a schedule declares, and the values that a trigger gives.

use std::collections::BTreeMap;

use belfry_proto::v1 as pb;

use crate::{Violations, allows_never, compile};

/// Parameters of one schedule.
const NAMES_MAX: usize = 32;

/// Bytes of one name.
const NAME_BYTES_MAX: usize = 64;

/// Bytes of all names and values. They fit beside other headers into the 8 KiB that many HTTP servers accept.
const BYTES_MAX: usize = 4096;

/// Checks the parameters of a schedule whose timing is in normal form.
pub(crate) fn check(schedule: &pb::Schedule, found: &mut Violations) {
    const FIELD: &str = "schedule.params";
    let params = &schedule.params;
    let texts =
        params.iter().flat_map(|param| [&param.name, &param.default_value].into_iter().chain(&param.choices));
    if !fits(FIELD, params.len(), texts, found) {
        return;
    }
    for (index, pb::Param { name, default_value, required, choices }) in params.iter().enumerate() {
        let field = format!("{FIELD}[{index}]");
        [default_value].into_iter().chain(choices).for_each(|value| check_value(&field, name, value, found));
        let why = if !is_name(name) {
            format!(
                "must begin with a lower-case letter, and have at most {NAME_BYTES_MAX} lower-case letters, digits and `_`"
            )
        } else if params[..index].iter().any(|other| other.name == *name) {
            "is declared twice".to_owned()
        } else if *required && !default_value.is_empty() {
            "is required and has a default: give it one of the two".to_owned()
        } else if !required && !choices.is_empty() && !choices.contains(default_value) {
            format!("has the default `{default_value:.80}`, which must be one of its choices")
        } else if *required && !schedule.timing.as_ref().is_some_and(never_fires) {
            format!(
                "needs a default, because the timing fires: write --param {name}=VALUE, or let the schedule run only by \
                 triggers with --by-hand"
            )
        } else {
            continue;
        };
        found.add(field, format_args!("the parameter `{name:.80}` {why}"));
    }
}

/// Checks the size and the characters of the values of a trigger. Only the schedule knows their names.
pub fn check_values(given: &BTreeMap<String, String>, found: &mut Violations) {
    if fits("params", given.len(), given.keys().chain(given.values()), found) {
        given.iter().for_each(|(name, value)| check_value("params", name, value, found));
    }
}

fn fits<'a>(
    field: &str,
    count: usize,
    texts: impl Iterator<Item = &'a String>,
    found: &mut Violations,
) -> bool {
    // An empty text counts, too. A list of empty choices would have no limit otherwise.
    let bytes = texts.map(|text| text.len().max(1)).sum();
    found.limit(field, count, NAMES_MAX, "parameters");
    found.limit(field, bytes, BYTES_MAX, "bytes");
    count <= NAMES_MAX && bytes <= BYTES_MAX
}

fn is_name(name: &str) -> bool {
    name.len() <= NAME_BYTES_MAX
        && name.starts_with(|first: char| first.is_ascii_lowercase())
        && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_')
}

/// A value must arrive unchanged in a variable and in a header, from which HTTP strips spaces.
fn check_value(field: &str, name: &str, value: &str, found: &mut Violations) {
    if value.contains(char::is_control) || value.trim_matches(' ') != value {
        let why = "must be one line, without control characters and without a space at either end";
        found.add(field, format_args!("a value of `{name:.80}` {why}"));
    }
}

/// Returns true if a timing has no instant, not even in the past. Calendars are left out, because they may change.
fn never_fires(timing: &pb::Timing) -> bool {
    let rules = pb::Timing { calendars: Vec::new(), ..timing.clone() };
    allows_never(timing) && compile(&rules, &[]).is_ok_and(|compiled| compiled.next(i64::MIN).is_none())
}

/// The parameters in words: `region=eu (one of eu, us); customer (required)`.
pub fn words(params: &[pb::Param]) -> String {
    let one = |pb::Param { name, default_value, required, choices }: &pb::Param| {
        let value = if *required { " (required)".to_owned() } else { format!("={default_value}") };
        let choices =
            if choices.is_empty() { String::new() } else { format!(" (one of {})", choices.join(", ")) };
        format!("{name}{value}{choices}")
    };
    params.iter().map(one).collect::<Vec<_>>().join("; ")
}
