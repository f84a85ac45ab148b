//! The declared fields of a document, and the differences between two documents.

use belfry_schedule::names::{last, namespace_of};
use belfry_schedule::{HIDDEN, Limits, Reader, Violations, secrets};
use belfry_sdk::pb;
use belfry_timing::HashSeed;
use serde::Serialize;
use serde_json::{Map, Value};

use crate::document::{Document, DocumentKind};

/// A field that differs. Absent values are null.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Change {
    /// Its path.
    pub field: String,
    /// The former value.
    pub before: Value,
    /// The new value.
    pub after: Value,
}

/// The fields that differ between two answers of a node. Every default is written out in them. A pause is no
/// declaration: operators pause and resume.
pub fn changes(before: Option<&Document>, after: &Document) -> Vec<Change> {
    let declared = |document: &Document| {
        let mut fields = declared(document);
        fields.shift_remove("pause");
        fields
    };
    let mut changes = Vec::new();
    compare("", &before.map(declared).unwrap_or_default(), &declared(after), &mut changes);
    // Answers show every secret in the same way.
    if let (Some(Document::Channel(before)), Document::Channel(after)) = (before, after)
        && before.secret_version != after.secret_version
    {
        let [before, after] = [before, after].map(|channel| channel.secret_version.into());
        changes.push(Change { field: "secret_version".to_owned(), before, after });
    }
    // Only a masked value can have raised the generation, because labels and the description keep it.
    if let (Some(Document::Schedule(before)), Document::Schedule(after)) = (before, after)
        && changes
            .iter()
            .all(|change| ["labels", "description"].iter().any(|it| change.field.starts_with(it)))
        && before.generation < after.generation
        && after.target.as_ref().is_some_and(secrets::has_masks)
    {
        changes.push(Change {
            field: "target".to_owned(),
            before: HIDDEN.into(),
            after: "another secret".into(),
        });
    }
    changes
}

/// The fields that differ between two definitions of a schedule.
pub fn changes_between(before: Option<&pb::Schedule>, after: &pb::Schedule) -> Vec<Change> {
    let document = |schedule: &pb::Schedule| Document::Schedule(Box::new(schedule.clone()));
    changes(before.map(document).as_ref(), &document(after))
}

/// The paths in which a declared schedule differs from the one that a node returned. If there is none, an update
/// would change nothing. A field that a node would refuse differs.
///
/// Defaults are filled in as a node does it. Only a node knows its `limits.lease_min`: where that exceeds the default
/// lease, a `lease_duration` that is left out always differs.
pub fn differences(declared: &pb::Schedule, stored: &pb::Schedule) -> Vec<String> {
    let seed = HashSeed::new(namespace_of(&stored.name), last(&stored.name));
    let mut found = Violations::default();
    let normal =
        Reader { limits: Limits::UNKNOWN, seed, now: None, stored }.schedule(declared.clone(), &mut found);
    let changes = changes_between(Some(stored), &pb::Schedule { name: stored.name.clone(), ..normal });
    let mut paths: Vec<String> = changes.into_iter().map(|change| change.field).collect();
    if paths.is_empty() {
        paths.extend(found.all().iter().map(|one| one.field.trim_start_matches("schedule.").to_owned()));
    }
    paths
}

/// The document for `belfry apply` that makes an object as it is. A pause is part of it.
pub fn exported(document: &Document) -> Map<String, Value> {
    let mut written = Map::new();
    written.insert("kind".to_owned(), document.kind().name().into());
    written.extend(declared(document));
    if let Some(Value::Object(pause)) = written.get_mut("pause") {
        // Exports lie under version control, where another order would be a change.
        let (reasons, others): (Map<_, _>, Map<_, _>) =
            std::mem::take(pause).into_iter().partition(|(name, _)| name == "reason");
        *pause = [reasons, others].into_iter().flat_map(Map::into_iter).collect();
    }
    written
}

/// The document that a person would write for an object: a short name, short values and no defaults.
pub fn by_hand(document: &Document) -> Map<String, Value> {
    let brief = match document {
        Document::Schedule(schedule) => {
            let mut schedule = schedule.clone();
            belfry_schedule::defaults::leave_out(&mut schedule);
            belfry_document::written(&*schedule)
        }
        other => other.written(),
    };
    let mut written = Map::new();
    if document.kind() != DocumentKind::Schedule {
        written.insert("kind".to_owned(), document.kind().name().into());
    }
    written.insert("name".to_owned(), last(document.name()).into());
    if document.kind().has_namespace() {
        written.insert("namespace".to_owned(), namespace_of(document.name()).into());
    }
    written.extend(fields(brief.brief()).into_iter().filter(|(field, _)| field != "name"));
    written
}

fn declared(document: &Document) -> Map<String, Value> {
    fields(document.written().declared())
}

fn fields(written: belfry_document::Written) -> Map<String, Value> {
    let fields = serde_json::to_value(written).and_then(serde_json::from_value);
    fields.expect("the document of a message is a mapping")
}

fn compare(path: &str, before: &Map<String, Value>, after: &Map<String, Value>, changes: &mut Vec<Change>) {
    let added = after.keys().filter(|key| !before.contains_key(*key));
    for key in before.keys().chain(added) {
        let field = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
        let (old, new) = (before.get(key).unwrap_or(&Value::Null), after.get(key).unwrap_or(&Value::Null));
        match (old, new) {
            (old, new) if old == new => {}
            (Value::Object(old), Value::Object(new)) => compare(&field, old, new, changes),
            (old, new) => changes.push(Change { field, before: old.clone(), after: new.clone() }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::tests::schedule as read;

    fn document(schedule: pb::Schedule) -> Document {
        Document::Schedule(Box::new(schedule))
    }

    fn schedule() -> pb::Schedule {
        let cron = pb::Cron {
            expression: "H 3 * * *".into(),
            resolved_expression: "7 3 * * *".into(),
            ..Default::default()
        };
        pb::Schedule {
            name: "namespaces/a/schedules/b".into(),
            etag: "7".into(),
            labels: [("team".to_owned(), "ops".to_owned())].into(),
            timing: Some(pb::Timing {
                include: vec![pb::Rule { rule: Some(pb::rule::Rule::Cron(cron)) }],
                ..Default::default()
            }),
            policies: Some(pb::Policies::default()),
            ..Default::default()
        }
    }

    fn changed(before: Option<pb::Schedule>, after: pb::Schedule) -> Vec<String> {
        let changes = changes(before.map(document).as_ref(), &document(after));
        changes.into_iter().map(|change| change.field).collect()
    }

    #[test]
    fn what_nodes_set_is_no_difference() {
        let mut after = pb::Schedule { etag: "9".into(), uid: "u".into(), state: 2, ..schedule() };
        after.pause = Some(pb::Pause::default());
        assert_eq!(changed(Some(schedule()), after.clone()), [""; 0]);
    }

    #[test]
    fn differences_are_named_by_their_path() {
        let mut after = schedule();
        after.labels = [("tier".to_owned(), "1".to_owned())].into();
        after.policies.as_mut().unwrap().overlap_policy = 2;
        after.timing.as_mut().unwrap().time_zone = "Europe/Berlin".into();
        after.priority = 9;
        let expected =
            ["labels.team", "labels.tier", "timing.time_zone", "policies.overlap_policy", "priority"];
        assert_eq!(changed(Some(schedule()), after.clone()), expected);
        let change = changes(Some(&document(schedule())), &document(after.clone())).remove(0);
        assert_eq!((change.before, change.after), ("ops".into(), Value::Null));
        assert!(changed(None, after).starts_with(&["name".to_owned(), "labels".to_owned()]));
    }

    #[test]
    fn an_exported_schedule_keeps_its_pause_and_nothing_of_the_nodes() {
        let pause =
            pb::Pause { reason: "disk".into(), actor: "anna".into(), skipped_count: 3, ..Default::default() };
        let exported = exported(&document(pb::Schedule { pause: Some(pause), ..schedule() }));
        let text = Value::Object(exported).to_string();
        assert!(text.starts_with(r#"{"kind":"Schedule","name":"namespaces/a/schedules/b""#), "{text}");
        assert!(text.ends_with(r#""pause":{"reason":"disk","actor":"anna"}}"#), "{text}");
        for absent in ["etag", "status", "resolved_expression", "skipped_count"] {
            assert!(!text.contains(absent), "{absent} in {text}");
        }
    }

    #[test]
    fn a_declared_schedule_differs_only_where_an_update_would_change_it() {
        let text = "
name: a
timing: {include: [{cron: {expression: H 3 * * *}}, {calendar: {weekdays: [{day: mon}], times: ['09:00:00']}}]}
target: {http: {url: 'http://a.example'}}
policies: {overlap_policy: allow, retry: {initial_backoff: 1h}}
";
        let empty = pb::Schedule::default();
        let node = Reader {
            limits: Limits::UNKNOWN,
            seed: HashSeed::new("default", "a"),
            now: None,
            stored: &empty,
        };
        let mut found = Violations::default();
        let stored = pb::Schedule {
            name: read(text).name,
            etag: "7".into(),
            pause: Some(pb::Pause::default()),
            ..node.schedule(read(text), &mut found)
        };
        assert_eq!(found.check(), Ok(()));
        for (former, new, expected) in [
            ("", "", &[][..]),
            ("name: a", "name: a\npool: default\npriority: 5", &[]),
            ("name: a", "name: a\nliveness: {owes: latest}", &["liveness.owes"]),
            ("allow,", "allow, overlap_limit: 10, attempt_timeout: 60m,", &[]),
            ("H 3", "H 4", &["timing.include"]),
            ("name: a", "name: a\nlabels: {team: shop}", &["labels.team"]),
            ("overlap_policy: allow, ", "", &["policies.overlap_policy", "policies.overlap_limit"]),
            ("1h}", "1h, max_backoff: 1s}", &["policies.retry.max_backoff"]),
        ] {
            assert_eq!(differences(&read(&text.replacen(former, new, 1)), &stored), expected, "{new}");
        }
    }

    #[test]
    fn what_is_in_use_is_no_difference_and_a_pause_of_a_pool_no_declaration() {
        let before = pb::Pool { name: "pools/p".into(), slots: 1, ..Default::default() };
        let pause = pb::Verdict { reason: "r".into(), actor: "a".into(), ..Default::default() };
        let after = pb::Pool { running_count: 1, etag: "2".into(), pause: Some(pause), ..before.clone() };
        let (before, after) = (Document::Pool(before), Document::Pool(after));
        assert_eq!(changes(Some(&before), &after), []);
        let text = Value::Object(exported(&after)).to_string();
        let expected = r#"{"kind":"Pool","name":"pools/p","description":"","slots":1,"pause":{"reason":"r","actor":"a"}}"#;
        assert_eq!(text, expected);
    }
}
