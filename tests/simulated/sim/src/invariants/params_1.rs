//! Checks PARAMS-1: each attempt and each repeat of a trigger gets the values that the trigger gave, whatever was edited since.
//! Checks PARAMS-2: a run with other values than the defaults has no window. PERIOD-2 shows that it makes up for no owed period.

use std::collections::BTreeMap;

use belfry_sdk::executor::RunContext;
use belfry_sdk::pb;

use crate::chance::Chance;
use crate::record::Record;

/// The parameter that every schedule has, and its default.
pub const NOTE: (&str, &str) = ("note", "plain");

/// Parameters of a schedule. Edits add and remove the second one, and change its default.
pub fn declared(chance: &mut Chance) -> Vec<pb::Param> {
    let region = chance.one_in(2).then(|| ("region", *chance.pick(&["eu", "us"])));
    let param = |(name, default): (&str, &str)| pb::Param {
        name: name.to_owned(),
        default_value: default.to_owned(),
        ..Default::default()
    };
    [NOTE].into_iter().chain(region).map(param).collect()
}

/// The values of a trigger. Half of them leave the defaults.
pub fn given(chance: &mut Chance) -> BTreeMap<String, String> {
    let note = chance.one_in(2).then(|| (NOTE.0.to_owned(), format!("n={}", chance.within(0..1_000_000))));
    note.into_iter().collect()
}

/// Notes the answer to a trigger.
pub fn triggered(record: &Record, run: &str, given: &BTreeMap<String, String>) {
    same(record, instant_of(run), NOTE.0, given.get(NOTE.0).map_or(NOTE.1, String::as_str));
}

/// Checks the values with which user code starts.
pub fn starts(record: &Record, run: &RunContext) {
    let note = run.params.get(NOTE.0).map_or("no value", String::as_str);
    if run.window_start < run.nominal_time {
        if note != NOTE.1 {
            record.violation("PARAMS-2", format!("{} has a window, and the value {note}", run.run));
        }
    } else if run.manual || run.backfill {
        if note != NOTE.1 {
            record.count(if run.manual { "own_values" } else { "own_values_repeated" });
        }
        same(record, instant_of(run.run.as_str()), NOTE.0, note);
        // A repair gives a repeat the parameters of the current definition, so only attempts agree on all of them. It also
        // passes an edit on to a retry that has only defaults.
        let schedule = run.run.as_str().split("/runs/").next().unwrap_or_default();
        if note != NOTE.1 || !record.lock().repaired.contains(schedule) {
            same(record, run.run.as_str(), "all", &format!("{:?}", run.params));
        }
    }
}

/// The part of its name that a trigger shares with its repeats.
fn instant_of(run: &str) -> &str {
    run.rsplit_once('-').map_or(run, |(instant, _)| instant)
}

/// Compares a value with the first one that was seen for a run or an instant.
fn same(record: &Record, run: &str, what: &'static str, value: &str) {
    let first =
        record.lock().values.entry((run.to_owned(), what)).or_insert_with(|| value.to_owned()).clone();
    if first != value {
        record.violation("PARAMS-1", format!("{run} has {value} in place of {first}"));
    }
}
