//! The words of a command, and the values that they stand for.

use std::collections::BTreeMap;
use std::time::Duration;

use belfry_core::{RunId, ScheduleKey, UnixMillis};

/// Words of a command: positional ones and `key=value` ones.
pub(super) struct Words<'a> {
    pub(super) words: Vec<&'a str>,
    pub(super) options: BTreeMap<&'a str, &'a str>,
    /// The texts after each `|`.
    pub(super) parts: Vec<&'a str>,
}

impl<'a> Words<'a> {
    pub(super) fn of(line: &'a str) -> Self {
        let mut parts = line.split('|');
        let line = parts.next().unwrap();
        let (options, words): (Vec<_>, Vec<_>) = line.split_whitespace().partition(|word| word.contains('='));
        Self {
            words,
            options: options.iter().filter_map(|word| word.split_once('=')).collect(),
            parts: parts.collect(),
        }
    }

    /// The words after the first `count` ones.
    pub(super) fn from(&self, count: usize) -> Self {
        Self { words: self.words[count..].to_vec(), options: self.options.clone(), parts: self.parts.clone() }
    }

    pub(super) fn seconds(&self, option: &str) -> Option<Duration> {
        self.options.get(option).map(|value| Duration::from_secs(value.parse().unwrap()))
    }
}

pub(super) fn at(seconds: &str) -> UnixMillis {
    UnixMillis((seconds.parse::<f64>().unwrap() * 1000.0).round() as i64)
}

pub(super) fn instant(option: Option<&&str>) -> Option<UnixMillis> {
    option.filter(|value| **value != "never").map(|value| at(value))
}

pub(super) fn run_id(word: &str) -> RunId {
    RunId(word.trim_start_matches('#').parse().unwrap())
}

pub(super) fn key(name: &str) -> ScheduleKey {
    ScheduleKey::new("default", name)
}

/// An option such as `params=region:eu,customer`.
pub(super) fn pairs<'a>(
    words: &Words<'a>,
    option: &str,
) -> impl Iterator<Item = (String, Option<String>)> + use<'a> {
    let pairs = words.options.get(option).copied().unwrap_or_default().split_terminator(',');
    pairs.map(|pair| {
        pair.split_once(':').map_or((pair.into(), None), |(name, value)| (name.into(), Some(value.into())))
    })
}

pub(super) fn listed<'a>(words: &Words<'a>, option: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    words.options.get(option).copied().into_iter().flat_map(|list| list.split(','))
}
