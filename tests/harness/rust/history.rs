//! Checks that a history of operations on schedules is linearizable (API-1).
//!
//! Every change of a schedule has a revision, the index of its log entry, and every answer carries the
//! revision that it saw. So the order of the changes is known, and the check is one pass over each schedule
//! instead of a search. An operation with an unknown outcome may have happened or not. An operation has not
//! happened if it was refused, or if the SDK says that it was certainly not carried out.
//!
//! - HIST-1: a revision has one content: the one that its write wrote.
//! - HIST-2: no operation sees an older state than one that ended before it began. This holds for reads of
//!   one schedule (stale reads, lost writes), and for writes and lists of all.
//! - HIST-3: a change under an etag comes directly after the change of that etag.
//! - HIST-4: a schedule is gone only after a delete that may have happened, and comes back only by a create.
//! - HIST-5: a change that was not carried out is never seen, nor a value that no operation wrote.
//! - HIST-6: a request is sent again if its first answer got lost. The second answer shows the present
//!   schedule, even if others have changed or deleted it. Such an operation counts as a write that may have
//!   happened, and as a read. The check allows this for few answers only: the operation lasted long enough to
//!   be sent twice, and the assumption explains a contradiction. An operation that was under way when a node was
//!   killed is not counted among those few, if its answer still counts as a read. So the loss of its write is found.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// An operation of a client. Values are unique over the history, so a value that is seen identifies its
/// write.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    /// Creates the schedule with this description.
    Create(String),
    /// Sets the description.
    Update(String),
    /// Pauses with this reason.
    Pause(String),
    /// Ends the pause.
    Resume,
    /// Deletes.
    Delete,
    /// Reads this schedule.
    Get,
    /// Reads all schedules.
    List,
}

/// A schedule as an answer shows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Version {
    /// Its etag.
    pub revision: u64,
    /// The uid. It differs between a schedule and a later one of the same name.
    pub uid: String,
    /// The value of the last create or update.
    pub description: String,
    /// The value of the last pause, while it lasts.
    pub pause: Option<String>,
}

/// The outcome of an operation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// The schedule after the change, or as it was read.
    Is(Version),
    /// The delete was done.
    Deleted,
    /// The read found nothing.
    Absent,
    /// All schedules by name, at this revision.
    Listed(u64, BTreeMap<String, Version>),
    /// The cluster refused it: the name is taken, or missing, or the etag is old.
    Refused,
    /// It was certainly not carried out.
    NotDone,
    /// It may have been carried out, then or later.
    Unknown,
}

/// One operation. Times are of one monotonic clock, in microseconds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Operation {
    /// Name of the schedule; empty for a list.
    pub key: String,
    /// The kind of operation.
    pub action: Action,
    /// The revision that it required.
    pub etag: Option<u64>,
    /// Its outcome.
    pub outcome: Outcome,
    /// The time at which it began.
    pub began: u64,
    /// The time at which its answer came.
    pub ended: u64,
}

impl Operation {
    /// The latest time at which it may have happened.
    fn over(&self) -> u64 {
        if self.outcome == Outcome::Unknown { u64::MAX } else { self.ended }
    }

    fn may_have_happened(&self) -> bool {
        match self.outcome {
            Outcome::Refused | Outcome::NotDone => false,
            Outcome::Is(_) | Outcome::Deleted | Outcome::Absent | Outcome::Listed(..) | Outcome::Unknown => {
                true
            }
        }
    }

    fn value(&self) -> Option<&str> {
        match &self.action {
            Action::Create(value) | Action::Update(value) | Action::Pause(value) => Some(value),
            Action::Resume | Action::Delete | Action::Get | Action::List => None,
        }
    }

    fn is_write(&self) -> bool {
        match self.action {
            Action::Create(_) | Action::Update(_) | Action::Pause(_) | Action::Resume | Action::Delete => {
                true
            }
            Action::Get | Action::List => false,
        }
    }

    /// Returns false if the answer shows a version without the value that this operation wrote.
    fn shows_what_it_wrote(&self) -> bool {
        let Outcome::Is(version) = &self.outcome else { return true };
        match &self.action {
            Action::Create(value) | Action::Update(value) => version.description == *value,
            Action::Pause(value) => version.pause.as_ref() == Some(value),
            Action::Resume => version.pause.is_none(),
            Action::Delete | Action::Get | Action::List => true,
        }
    }

    /// Returns true if the request may have been sent again and answered with a later version than its own
    /// (HIST-6).
    fn may_be_late(&self) -> bool {
        self.is_write() && matches!(self.outcome, Outcome::Is(_)) && self.ended - self.began >= SENT_TWICE_US
    }

    /// The revision that this operation wrote, or at which the list was read: its place in the log.
    fn point(&self) -> Option<u64> {
        match &self.outcome {
            Outcome::Is(version) if self.is_write() => Some(version.revision),
            Outcome::Listed(revision, _) => Some(*revision),
            Outcome::Is(_)
            | Outcome::Deleted
            | Outcome::Absent
            | Outcome::Refused
            | Outcome::NotDone
            | Outcome::Unknown => None,
        }
    }
}

/// A version that an operation saw, or an absence.
struct Sight<'a> {
    version: Option<&'a Version>,
    began: u64,
    ended: u64,
    by: &'a Operation,
}

/// One of so many writes may be answered late (HIST-6), and one in any history.
const ANSWERED_LATE_ONE_IN: usize = 1000;
/// Shortest duration of an operation that was sent twice, in microseconds.
const SENT_TWICE_US: u64 = 5_000;

/// Checks a history and returns its contradictions. Without any the history is linearizable, as far as its
/// answers tell.
pub fn check(history: &[Operation]) -> Vec<String> {
    check_across(history, &[])
}

/// Checks a history in which nodes were killed at some times.
pub fn check_across(history: &[Operation], kills: &[Range<u64>]) -> Vec<String> {
    let is_cut_off = |it: &Operation| kills.iter().any(|kill| it.began <= kill.end && kill.start <= it.ended);
    let writes = history.iter().filter(|operation| operation.is_write()).count();
    let mut history: Vec<_> = history.iter().map(Cow::Borrowed).collect();
    let mut found = Found::in_all(&history.iter().map(Cow::as_ref).collect::<Vec<_>>());
    let mut spare = 1 + writes / ANSWERED_LATE_ONE_IN;
    loop {
        let may_explain = |it: &Operation, has_read: bool| spare > 0 || (has_read && is_cut_off(it));
        // Try the operations that a problem names first. They are nearly always enough, and a few of
        // thousands.
        let explained = explain(&history, &found, Found::names, may_explain)
            .or_else(|| explain(&history, &found, Found::concerns, may_explain));
        let Some(Explained { late, unknown, read, left }) = explained else { break };
        spare -= usize::from(read.is_none() || !is_cut_off(&unknown));
        history[late] = Cow::Owned(unknown);
        history.extend(read.map(Cow::Owned));
        found = left;
    }
    found.points.into_iter().chain(found.by_key.into_values().flatten()).collect()
}

/// A late answer (HIST-6), the operations that replace it, and the contradictions that are left then.
struct Explained {
    late: usize,
    unknown: Operation,
    read: Option<Operation>,
    left: Found,
}

/// The late answer that explains most contradictions.
fn explain(
    history: &[Cow<'_, Operation>],
    found: &Found,
    is_suspect: impl Fn(&Found, &Operation) -> bool,
    may_explain: impl Fn(&Operation, bool) -> bool,
) -> Option<Explained> {
    let (mut best, mut problems) = (None, found.len());
    let is_suspect = |operation: &Operation| operation.may_be_late() && is_suspect(found, operation);
    for late in (0..history.len()).filter(|index| is_suspect(&history[*index])) {
        for read in
            apart(history, late).into_iter().filter(|read| may_explain(&history[late], read.is_some()))
        {
            let unknown = Operation { outcome: Outcome::Unknown, ..history[late].as_ref().clone() };
            let mut operations: Vec<_> = history.iter().map(Cow::as_ref).collect();
            operations[late] = &unknown;
            operations.extend(&read);
            let left = found.anew(&operations, &unknown.key);
            if left.len() < problems {
                problems = left.len();
                best = Some(Explained { late, unknown, read, left });
            }
        }
    }
    best
}

/// The reads that a late answer may stand for, beside a write of unknown outcome (HIST-6). It is a read of
/// the version that it shows. If the schedule was deleted, there may be no read, because the answer may show
/// the deleted version.
fn apart(history: &[Cow<'_, Operation>], late: usize) -> Vec<Option<Operation>> {
    let answered = history[late].as_ref();
    let read = Operation { action: Action::Get, etag: None, ..answered.clone() };
    let is_delete = |it: &Operation| it.action == Action::Delete && it.may_have_happened();
    let is_deleted =
        history.iter().any(|it| it.key == answered.key && is_delete(it) && it.began <= answered.ended);
    if is_deleted { vec![Some(read), None] } else { vec![Some(read)] }
}

/// The contradictions of a history.
#[derive(Clone)]
struct Found {
    /// Contradictions in the order over all schedules.
    points: Vec<String>,
    by_key: BTreeMap<String, Vec<String>>,
}

impl Found {
    fn in_all(history: &[&Operation]) -> Self {
        let keys: BTreeSet<_> = history.iter().map(|operation| operation.key.as_str()).collect();
        let keys = keys.into_iter().filter(|key| !key.is_empty());
        let by_key = keys.map(|key| (key.to_owned(), check_key(key, history))).collect();
        Self { points: check_points(history), by_key }
    }

    /// Checks a history again in which operations on one schedule were replaced. No list may differ, and no
    /// operation may have a new place in the log.
    fn anew(&self, history: &[&Operation], key: &str) -> Self {
        let mut anew = self.clone();
        anew.by_key.insert(key.to_owned(), check_key(key, history));
        if !self.points.is_empty() {
            anew.points = check_points(history);
        }
        anew
    }

    fn len(&self) -> usize {
        self.points.len() + self.by_key.values().map(Vec::len).sum::<usize>()
    }

    /// Returns true if a problem is about the schedule of an operation.
    fn concerns(&self, operation: &Operation) -> bool {
        self.of(&operation.key).next().is_some()
    }

    /// Returns true if a problem names an operation, or the schedule that it shows.
    fn names(&self, operation: &Operation) -> bool {
        let Outcome::Is(version) = &operation.outcome else { return false };
        let itself = format!("began: {},", operation.began);
        self.of(&operation.key).any(|problem| problem.contains(&itself) || problem.contains(&version.uid))
    }

    fn of(&self, key: &str) -> impl Iterator<Item = &String> {
        let of_order = self.points.iter().filter(move |problem| problem.contains(key));
        self.by_key.get(key).into_iter().flatten().chain(of_order)
    }
}

fn check_key(key: &str, history: &[&Operation]) -> Vec<String> {
    let of_key: Vec<_> = history.iter().copied().filter(|operation| operation.key == key).collect();
    let sights = sights(key, history);
    let mut found = Vec::new();
    let versions = check_contents(&of_key, &sights, &mut found);
    check_order(&sights, &mut found);
    check_etags(&of_key, &versions, &mut found);
    check_lives(&of_key, &sights, &mut found);
    found.into_iter().map(|problem| format!("{key}: {problem}")).collect()
}

/// Everything that operations saw of a schedule, in the order in which they began.
fn sights<'a>(key: &str, history: &[&'a Operation]) -> Vec<Sight<'a>> {
    let mut sights = Vec::new();
    for operation in history {
        let version = match &operation.outcome {
            Outcome::Is(version) if operation.key == key => Some(version),
            Outcome::Absent if operation.key == key => None,
            Outcome::Listed(_, versions) => versions.get(key),
            Outcome::Is(_)
            | Outcome::Absent
            | Outcome::Deleted
            | Outcome::Refused
            | Outcome::NotDone
            | Outcome::Unknown => continue,
        };
        sights.push(Sight { version, began: operation.began, ended: operation.ended, by: operation });
    }
    sights.sort_by_key(|sight| sight.began);
    sights
}

/// Checks HIST-2 over all schedules: writes and lists that follow each other in time do so in the log.
fn check_points(history: &[&Operation]) -> Vec<String> {
    let mut problems = Vec::new();
    let mut points: Vec<_> =
        history.iter().filter_map(|operation| Some((operation.point()?, *operation))).collect();
    points.sort_by_key(|(_, operation)| operation.began);
    let mut ends: Vec<_> = points.clone();
    ends.sort_by_key(|(_, operation)| operation.ended);
    let mut ended = ends.into_iter().peekable();
    let mut newest: Option<(u64, &Operation)> = None;
    for (point, operation) in points {
        while let Some(before) = ended.next_if(|(_, before)| before.ended < operation.began) {
            newest = newest.filter(|newest| newest.0 >= before.0).or(Some(before));
        }
        let Some((newest, by)) = newest else { continue };
        if point < newest || (point == newest && operation.is_write()) {
            problems.push(format!("HIST-2: {operation:?} is at {point}, after {by:?} at {newest} had ended"));
        }
    }
    problems
}

/// Checks HIST-1 and HIST-5, and returns all versions.
fn check_contents<'a>(
    of_key: &[&'a Operation],
    sights: &[Sight<'a>],
    problems: &mut Vec<String>,
) -> BTreeMap<u64, &'a Version> {
    let mut versions = BTreeMap::<u64, &Version>::new();
    for version in sights.iter().filter_map(|sight| sight.version) {
        let first = versions.entry(version.revision).or_insert(version);
        if *first != version {
            problems.push(format!("HIST-1: one revision, two contents: {first:?} and {version:?}"));
        }
    }
    let writers: BTreeMap<_, _> =
        of_key.iter().filter_map(|operation| Some((operation.value()?, *operation))).collect();
    for sight in sights {
        let Some(version) = sight.version else { continue };
        let values = [Some(version.description.as_str()), version.pause.as_deref()];
        for value in values.into_iter().flatten() {
            match writers.get(value) {
                None => problems.push(format!("HIST-5: nobody wrote {value:?}: {:?}", sight.by)),
                Some(writer) if !writer.may_have_happened() => {
                    problems.push(format!("HIST-5: {writer:?} was not done, and is seen by {:?}", sight.by));
                }
                Some(writer) if writer.began > sight.ended => {
                    problems.push(format!("HIST-2: {value:?} was seen before {writer:?}"));
                }
                Some(_) => {}
            }
        }
    }
    for operation in of_key.iter().filter(|operation| !operation.shows_what_it_wrote()) {
        problems.push(format!("HIST-1: not what was written: {operation:?}"));
    }
    versions
}

/// Checks HIST-2 for one schedule: an operation that begins after a version was seen sees this version or a
/// later one.
fn check_order(sights: &[Sight<'_>], problems: &mut Vec<String>) {
    let mut ends: Vec<_> = sights.iter().filter(|sight| sight.version.is_some()).collect();
    ends.sort_by_key(|sight| sight.ended);
    let mut ended = ends.into_iter().peekable();
    let mut newest: Option<(u64, &Operation)> = None;
    let revision = |sight: &Sight<'_>| sight.version.map_or(0, |version| version.revision);
    for sight in sights {
        while let Some(before) = ended.next_if(|before| before.ended < sight.began) {
            newest =
                newest.filter(|newest| newest.0 >= revision(before)).or(Some((revision(before), before.by)));
        }
        let (Some(version), Some((newest, by))) = (sight.version, newest) else { continue };
        if version.revision < newest {
            problems.push(format!("HIST-2: {:?} sees less than {by:?}, which had ended", sight.by));
        }
    }
}

/// Checks HIST-3, and the content that follows from it.
fn check_etags(of_key: &[&Operation], versions: &BTreeMap<u64, &Version>, problems: &mut Vec<String>) {
    for operation in of_key.iter().filter(|operation| operation.is_write()) {
        let (Some(etag), Outcome::Is(version)) = (operation.etag, &operation.outcome) else { continue };
        if version.revision <= etag {
            problems.push(format!("HIST-3: a change that is not after its etag: {operation:?}"));
            continue;
        }
        if let Some((between, _)) = versions.range(etag + 1..version.revision).next() {
            problems.push(format!("HIST-3: {between} came between {operation:?} and its etag"));
        }
        let Some(before) = versions.get(&etag) else { continue };
        let keeps = match operation.action {
            Action::Update(_) => before.pause == version.pause,
            Action::Pause(_) | Action::Resume => before.description == version.description,
            Action::Create(_) | Action::Delete | Action::Get | Action::List => true,
        };
        if before.uid != version.uid || !keeps {
            problems.push(format!("HIST-3: {operation:?} was made on something else than {before:?}"));
        }
    }
}

/// One life of a name, from a create to a delete.
struct Life<'a> {
    uid: &'a str,
    first: u64,
    last: u64,
    /// The schedule existed at this time at the latest.
    seen_by: u64,
    /// The schedule still existed when an operation began at this time.
    seen_until: u64,
}

/// Checks HIST-4.
fn check_lives(of_key: &[&Operation], sights: &[Sight<'_>], problems: &mut Vec<String>) {
    let lives = lives(sights);
    for pair in lives.windows(2) {
        if pair[0].last >= pair[1].first {
            problems.push(format!("HIST-4: two schedules at once: {} and {}", pair[0].uid, pair[1].uid));
        }
    }
    // The earliest time at which each life may have ended, if it may have.
    let gone: Vec<_> = lives.iter().map(|life| gone_from(life, of_key)).collect();
    for (life, gone) in lives.iter().zip(&gone).take(lives.len().saturating_sub(1)) {
        if gone.is_none() {
            problems.push(format!("HIST-4: {} was replaced, and nobody deleted it", life.uid));
        }
    }
    for deleted in of_key.iter().filter(|operation| operation.outcome == Outcome::Deleted) {
        let Some(life) = lives.iter().find(|life| deleted.etag.is_some_and(|etag| life.holds(etag))) else {
            continue;
        };
        if deleted.etag.is_some_and(|etag| etag < life.last) {
            problems
                .push(format!("HIST-3: {deleted:?} deleted a later version than its etag, {}", life.last));
        }
        if life.seen_until > deleted.ended {
            problems.push(format!("HIST-4: {} is seen after {deleted:?} had ended", life.uid));
        }
    }
    for sight in sights.iter().filter(|sight| sight.version.is_none()) {
        // It was absent before the first life, or between the end of one and the begin of the next.
        let before_first = lives.first().is_none_or(|first| sight.began <= first.seen_by);
        let after = |(index, gone): (usize, &Option<u64>)| {
            let next_seen = lives.get(index + 1).map_or(u64::MAX, |next| next.seen_by);
            gone.is_some_and(|gone| gone <= sight.ended) && sight.began <= next_seen
        };
        if !before_first && !gone.iter().enumerate().any(after) {
            problems.push(format!("HIST-4: {:?} does not see what was there", sight.by));
        }
    }
}

impl Life<'_> {
    fn holds(&self, revision: u64) -> bool {
        (self.first..=self.last).contains(&revision)
    }
}

fn lives<'a>(sights: &[Sight<'a>]) -> Vec<Life<'a>> {
    let mut lives = BTreeMap::<&str, Life<'_>>::new();
    for (version, sight) in sights.iter().filter_map(|sight| Some((sight.version?, sight))) {
        let life = lives.entry(&version.uid).or_insert(Life {
            uid: &version.uid,
            first: version.revision,
            last: version.revision,
            seen_by: sight.ended,
            seen_until: sight.began,
        });
        life.first = life.first.min(version.revision);
        life.last = life.last.max(version.revision);
        life.seen_by = life.seen_by.min(sight.ended);
        life.seen_until = life.seen_until.max(sight.began);
    }
    let mut lives: Vec<_> = lives.into_values().collect();
    lives.sort_by_key(|life| life.first);
    lives
}

/// The earliest time at which a life may have ended, or `None` if no delete may have ended it.
fn gone_from(life: &Life<'_>, of_key: &[&Operation]) -> Option<u64> {
    let deletes = of_key.iter().filter(|operation| {
        operation.action == Action::Delete
            && matches!(operation.outcome, Outcome::Deleted | Outcome::Unknown)
            && operation.etag.is_none_or(|etag| etag == life.last)
            && operation.over() >= life.seen_until
    });
    deletes.map(|delete| delete.began.max(life.seen_until)).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(revision: u64, uid: &str, description: &str, pause: Option<&str>) -> Version {
        Version {
            revision,
            uid: uid.into(),
            description: description.into(),
            pause: pause.map(str::to_owned),
        }
    }

    fn operation(at: (u64, u64), action: Action, etag: Option<u64>, outcome: Outcome) -> Operation {
        Operation { key: "k".into(), action, etag, outcome, began: at.0, ended: at.1 }
    }

    fn create(at: (u64, u64), value: &str, revision: u64, uid: &str) -> Operation {
        operation(at, Action::Create(value.into()), None, Outcome::Is(version(revision, uid, value, None)))
    }

    fn update(at: (u64, u64), value: &str, etag: u64, revision: u64) -> Operation {
        let outcome = Outcome::Is(version(revision, "u", value, None));
        operation(at, Action::Update(value.into()), Some(etag), outcome)
    }

    fn get(at: (u64, u64), value: &str, revision: u64) -> Operation {
        operation(at, Action::Get, None, Outcome::Is(version(revision, "u", value, None)))
    }

    fn absent(at: (u64, u64)) -> Operation {
        operation(at, Action::Get, None, Outcome::Absent)
    }

    fn delete(at: (u64, u64), etag: u64, outcome: Outcome) -> Operation {
        operation(at, Action::Delete, Some(etag), outcome)
    }

    fn list(at: (u64, u64), revision: u64, versions: &[Version]) -> Operation {
        let versions = versions.iter().map(|version| ("k".to_owned(), version.clone())).collect();
        let outcome = Outcome::Listed(revision, versions);
        Operation { key: String::new(), ..operation(at, Action::List, None, outcome) }
    }

    #[track_caller]
    fn passes(history: &[Operation]) {
        assert_eq!(check(history), Vec::<String>::new());
    }

    #[track_caller]
    fn fails(history: &[Operation], id: &str) {
        let problems = check(history);
        assert!(problems.iter().any(|problem| problem.contains(id)), "no {id} in {problems:?}");
    }

    #[test]
    fn a_plain_history_passes() {
        let paused = version(14, "u", "b", Some("p"));
        passes(&[
            absent((0, 1)),
            create((2, 4), "a", 10, "u"),
            get((5, 6), "a", 10),
            update((7, 9), "b", 10, 12),
            // These reads overlap with the write, so either value is right.
            get((8, 10), "a", 10),
            get((8, 11), "b", 12),
            operation((12, 13), Action::Pause("p".into()), Some(12), Outcome::Is(paused.clone())),
            list((14, 15), 14, &[paused]),
            delete((16, 18), 14, Outcome::Deleted),
            absent((17, 18)),
            list((19, 20), 16, &[]),
            create((21, 22), "c", 17, "v"),
        ]);
    }

    #[test]
    fn a_stale_read_is_found() {
        let history = [create((0, 1), "a", 10, "u"), update((2, 3), "b", 10, 11), get((4, 5), "a", 10)];
        fails(&history, "HIST-2");
    }

    #[test]
    fn a_lost_write_is_found() {
        // The second update does not see the first one, which was acknowledged.
        let history =
            [create((0, 1), "a", 10, "u"), update((2, 3), "b", 10, 11), update((4, 5), "c", 10, 12)];
        fails(&history, "HIST-3");
        // The creation was acknowledged, and the schedule is not found.
        fails(&[create((0, 1), "a", 10, "u"), absent((2, 3))], "HIST-4");
        fails(&[create((0, 1), "a", 10, "u"), list((2, 3), 12, &[])], "HIST-4");
    }

    #[test]
    fn a_log_that_went_back_is_found() {
        // Two schedules: the later write has the earlier place in the log.
        let other = Operation { key: "l".into(), ..create((2, 3), "b", 9, "v") };
        fails(&[create((0, 1), "a", 10, "u"), other], "HIST-2");
        let seen = version(10, "u", "a", None);
        fails(&[create((0, 1), "a", 10, "u"), list((2, 3), 9, &[seen])], "HIST-2");
    }

    #[test]
    fn two_contents_of_one_revision_are_found() {
        let unknown = operation((0, 9), Action::Update("b".into()), Some(10), Outcome::Unknown);
        let history = [create((0, 1), "a", 10, "u"), unknown, get((2, 3), "a", 11), get((4, 5), "b", 11)];
        fails(&history, "HIST-1");
        let wrong = Outcome::Is(version(10, "u", "b", None));
        fails(&[operation((0, 1), Action::Create("a".into()), None, wrong)], "HIST-5");
    }

    /// An update that lasts long enough to have been sent twice, and shows this version.
    fn late(began: u64, value: &str, etag: u64, shows: &str, revision: u64) -> Operation {
        let outcome = Outcome::Is(version(revision, "u", shows, None));
        let at = (began, began + SENT_TWICE_US);
        operation(at, Action::Update(value.into()), Some(etag), outcome)
    }

    #[test]
    fn hist_6_an_answer_may_come_late_but_seldom() {
        // Of two writers, one repeats its request after the other has changed the schedule.
        let first = create((0, 1), "a", 10, "u");
        let history = [first.clone(), late(2, "b", 10, "c", 12), update((4, 5), "c", 11, 12)];
        passes(&history);
        // No operation wrote the value that it shows.
        fails(&history[..2], "HIST-5");
        // It was too quick to have been sent twice.
        let quick = Operation { ended: 9, ..late(2, "b", 10, "c", 12) };
        fails(&[first.clone(), quick, update((4, 5), "c", 11, 12)], "HIST-1");
        // Only one answer may be late in such a short history.
        let (second, third) = (late(6_000, "d", 12, "e", 14), update((6_001, 6_002), "e", 13, 14));
        let history = [first, late(2, "b", 10, "c", 12), update((4, 5), "c", 11, 12), second, third];
        fails(&history, "HIST-1");
        // A kill excuses only the operation that it has met.
        assert_eq!(check_across(&history, &[7_000..7_100, 20_000..20_100]), Vec::<String>::new());
        assert_ne!(check_across(&history, &[5_500..5_600, 20_000..20_100]), Vec::<String>::new());
    }

    #[test]
    fn hist_6_a_kill_excuses_no_lost_write() {
        // Both writes are acknowledged during a kill, and gone after it.
        let history = [
            create((0, 1), "z", 5, "t"),
            delete((2, 3), 5, Outcome::Deleted),
            create((4, 5), "a", 10, "u"),
            late(10, "b", 10, "b", 11),
            get((6_000, 6_001), "a", 10),
            late(7_000, "c", 10, "c", 12),
            get((13_000, 13_001), "a", 10),
        ];
        assert_ne!(check_across(&history, &[100..200, 7_100..7_200]), Vec::<String>::new());
    }

    #[test]
    fn hist_6_a_late_answer_may_show_what_was_deleted() {
        // Written at 11, deleted under that etag, and then shown as it was deleted, at 12.
        let seen = get((3, 4), "b", 11);
        let gone = delete((5, 6), 11, Outcome::Deleted);
        let again = create((7_000, 7_001), "c", 15, "v");
        passes(&[create((0, 1), "a", 10, "u"), late(2, "b", 10, "b", 12), seen, gone, again]);
    }

    #[test]
    fn what_was_not_done_must_not_be_seen() {
        for outcome in [Outcome::Refused, Outcome::NotDone] {
            let refused = operation((2, 3), Action::Update("b".into()), Some(10), outcome);
            let history = [create((0, 1), "a", 10, "u"), refused, get((4, 5), "b", 11)];
            fails(&history, "HIST-5");
        }
        fails(&[create((0, 1), "a", 10, "u"), get((2, 3), "z", 11)], "HIST-5");
        let early = [create((0, 1), "a", 10, "u"), get((2, 3), "b", 11), update((4, 5), "b", 10, 11)];
        fails(&early, "HIST-2");
    }

    #[test]
    fn an_unknown_outcome_may_be_either() {
        let unknown = |at| operation(at, Action::Update("b".into()), Some(10), Outcome::Unknown);
        passes(&[create((0, 1), "a", 10, "u"), unknown((2, 3)), get((4, 5), "a", 10)]);
        passes(&[create((0, 1), "a", 10, "u"), unknown((2, 3)), get((4, 5), "b", 11)]);
        // It may happen long after the client gave up.
        let late = [get((4, 5), "a", 10), get((6, 7), "b", 11)];
        passes(&[&[create((0, 1), "a", 10, "u"), unknown((2, 3))][..], &late].concat());
        // But it happens once.
        let back = [get((4, 5), "b", 11), get((6, 7), "a", 10)];
        fails(&[&[create((0, 1), "a", 10, "u"), unknown((2, 3))][..], &back].concat(), "HIST-2");
    }

    #[test]
    fn an_unknown_delete_may_be_either() {
        let unknown = delete((2, 3), 10, Outcome::Unknown);
        passes(&[create((0, 1), "a", 10, "u"), unknown.clone(), get((4, 5), "a", 10)]);
        passes(&[create((0, 1), "a", 10, "u"), unknown.clone(), absent((4, 5))]);
        passes(&[create((0, 1), "a", 10, "u"), unknown.clone(), create((4, 5), "c", 14, "v")]);
        // Gone once, it does not come back by itself.
        let back = [create((0, 1), "a", 10, "u"), unknown, absent((4, 5)), get((6, 7), "a", 10)];
        fails(&back, "HIST-4");
    }

    #[test]
    fn what_was_deleted_stays_so() {
        let deleted = [create((0, 1), "a", 10, "u"), delete((2, 3), 10, Outcome::Deleted)];
        fails(&[&deleted[..], &[get((4, 5), "a", 10)]].concat(), "HIST-4");
        // Deleted on an old etag: the change in between was lost.
        let history =
            [create((0, 1), "a", 10, "u"), update((2, 3), "b", 10, 11), delete((4, 5), 10, Outcome::Deleted)];
        fails(&history, "HIST-3");
    }

    #[test]
    fn a_schedule_is_not_replaced_behind_its_back() {
        fails(&[create((0, 1), "a", 10, "u"), create((2, 3), "b", 11, "v")], "HIST-4");
        let refused = delete((2, 3), 10, Outcome::Refused);
        fails(&[create((0, 1), "a", 10, "u"), refused, create((4, 5), "b", 11, "v")], "HIST-4");
    }
}
