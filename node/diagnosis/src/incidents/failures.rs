//! Tells the failures that share an incident, so that none hides behind the one in its sentence.
//!
//! - INCIDENT-8: a message names each failing schedule that owes each period. A new error of a schedule is news.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64;

use super::{OWED_UPDATE_EVERY, OpenIncident, PRUNE_EVERY, SINGLES_MAX, UPDATE_EVERY, pack, unpack};
use crate::now::{Failure, Findings};

/// Length of the list in one message, which leaves a chat room for the rest. The next update goes on with it.
const LIST_BYTES_MAX: usize = 900;

/// The part of that list in which a quote may begin.
const QUOTES_BYTES_MAX: usize = 600;

/// The most errors of one judgement that are compared, and as many again that are unlike those. An incident remembers twice that.
const ERRORS_MAX: usize = 256;

/// Number of the errors of a schedule that are told within a minute. The wait then doubles, because some jobs never print one twice.
const PROMPT_ERRORS_MAX: usize = 4;

/// The error of a schedule.
struct Error<'a> {
    name: &'a str,
    message: &'a str,
    pattern: u32,
    /// Its stored form.
    key: u64,
    /// The time from the last message to an update about it. `None` if it is no news.
    wait: Option<Duration>,
    /// True if the incident has told another error of its schedule.
    has_changed: bool,
}

/// The failures of an incident, first those that owe each period.
fn failures<'a>(open: &OpenIncident<'a>) -> Vec<&'a Failure> {
    let mut all: Vec<_> = open.findings.iter().flat_map(|finding| &finding.work.failures).collect();
    all.sort_by_key(|failure| (!failure.owes_each, failure.member));
    all
}

/// Compares the errors of some failures with those that were told.
fn errors<'a>(failures: &[&'a Failure], told: &[u64]) -> Vec<Error<'a>> {
    let told_patterns: BTreeSet<_> = told.iter().map(|key| *key as u32).collect();
    let mut counts = BTreeMap::<u64, usize>::new();
    told.iter().for_each(|key| *counts.entry(key >> 32).or_default() += 1);
    let (mut all, mut keys, mut patterns) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
    for Failure { name, error, .. } in failures {
        let Some((pattern, message)) = error else { continue };
        let key = xxh3_64(name.as_bytes()) << 32 | u64::from(*pattern);
        let room = if patterns.insert(*pattern) { 2 * ERRORS_MAX } else { ERRORS_MAX };
        if all.len() >= room || !keys.insert(key) {
            continue;
        }
        let count = counts.get(&(key >> 32)).copied();
        let is_news = if count.is_some() { !told.contains(&key) } else { !told_patterns.contains(pattern) };
        // The first errors of hundreds of schedules slow down, too.
        let wait = is_news.then(|| wait_after(count.unwrap_or(told_patterns.len() / SINGLES_MAX)));
        all.push(Error { name, message, pattern: *pattern, key, wait, has_changed: count.is_some() });
    }
    all
}

/// The wait for an error that follows so many others.
fn wait_after(count: usize) -> Duration {
    let doublings = (count + 1).saturating_sub(PROMPT_ERRORS_MAX) as u32;
    UPDATE_EVERY.saturating_mul(2_u32.saturating_pow(doublings)).min(OWED_UPDATE_EVERY.1)
}

/// Forgets the members that have recovered, so that their next failure is named again.
pub(super) fn forget_recovered(open: &mut OpenIncident<'_>, judgement: &Findings) {
    // The incident may be about a cause of another family.
    let failing: BTreeSet<_> = failures(open).iter().map(|failure| failure.member).collect();
    let incident = &mut open.incident;
    let unwell = unpack(&incident.named)
        .filter(|member| failing.contains(member) || judgement.may_have_cause(&incident.key, *member));
    incident.named = pack(&unwell.collect::<Vec<_>>());
}

/// The time from the last message to an update about its failures. `None` if they have no news.
pub(super) fn update_after(open: &OpenIncident<'_>) -> Option<Duration> {
    let failures = failures(open);
    let named: BTreeSet<_> = unpack(&open.incident.named).collect();
    let unnamed = failures.iter().find(|failure| !named.contains(&failure.member));
    let for_name = unnamed.map(|failure| if failure.owes_each { UPDATE_EVERY } else { PRUNE_EVERY });
    errors(&failures, &open.incident.errors).iter().filter_map(|error| error.wait).chain(for_name).min()
}

/// Adds the untold failures to the text of a message, and remembers them: `; among them shop/pay (status 500), shop/mail`.
pub(super) fn announce(open: &mut OpenIncident<'_>, text: &mut String) {
    let failures = failures(open);
    let words = text.split([' ', '@']).map(|word| word.trim_end_matches([':', ',', ';', '.']));
    let mut list = List { text: String::new(), names: words.collect() };
    quote_errors(&failures, &mut open.incident.errors, text, &mut list);

    let mut named: BTreeSet<_> = unpack(&open.incident.named).collect();
    // The first message lists its first schedules anyway.
    let mut others_left = if open.is_announced() { SINGLES_MAX } else { 0 };
    for Failure { member, name, owes_each, .. } in failures {
        let is_missing = !named.contains(member) && !list.names.contains(name.as_str());
        if is_missing && list.text.len() < LIST_BYTES_MAX && (*owes_each || others_left > 0) {
            list.add(name, "");
            others_left -= usize::from(!owes_each);
        }
        if !owes_each || list.names.contains(name.as_str()) {
            named.insert(*member);
        }
    }
    open.incident.named = pack(&named);
    let list = list.text;
    *text += &list;
}

/// Quotes the new errors that a `sentence` lacks, as far as there is room. Only those in the message count as `told`.
fn quote_errors<'a>(failures: &[&'a Failure], told: &mut Vec<u64>, sentence: &str, list: &mut List<'a>) {
    let mut errors = errors(failures, told);
    errors.sort_by_key(|error| (error.wait, !error.has_changed));
    let mut quoted: BTreeSet<_> =
        errors.iter().filter(|it| quotes(sentence, it.message)).map(|it| it.pattern).collect();
    for error in errors.iter().filter(|error| error.wait.is_some()) {
        if list.text.len() < QUOTES_BYTES_MAX && quoted.insert(error.pattern) {
            list.add(error.name, &format!(" ({})", error.message));
        }
    }
    let current: Vec<_> = errors
        .iter()
        .filter(|it| it.wait.is_none() || quoted.contains(&it.pattern))
        .map(|it| it.key)
        .collect();
    told.retain(|key| !current.contains(key));
    told.splice(..0, current);
    told.truncate(4 * ERRORS_MAX);
}

/// Reports whether a sentence has a whole error: `exit code 137` does not quote `exit code 1`.
fn quotes(sentence: &str, error: &str) -> bool {
    sentence
        .match_indices(error)
        .any(|(at, _)| !sentence[at + error.len()..].starts_with(char::is_alphanumeric))
}

/// The list at the end of a message.
struct List<'a> {
    text: String,
    /// The names in it, and the words before it.
    names: BTreeSet<&'a str>,
}

impl<'a> List<'a> {
    fn add(&mut self, name: &'a str, remark: &str) {
        let joint = if self.text.is_empty() { "; among them" } else { "," };
        self.text += &format!("{joint} {name}{remark}");
        self.names.insert(name);
    }
}
