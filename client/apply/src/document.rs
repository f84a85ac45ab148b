//! The documents that `belfry apply` takes.
//!
//! - KIND-1: `kind` names the kind of a document. Without it the kind follows from a whole name, `pools/POOL`,
//!   from the list that the document stands in, such as `calendars:`, or from the command.
//! - ROUND-1: a document that a command wrote reads back as the same message, without the fields that only
//!   nodes set.

use belfry_document::{Dialect, Documented, Reader, Written, written};
use belfry_files::Shape;
use belfry_schedule::names::{Noun, last, namespace_of};
use belfry_schedule::{Violation, Violations, defaults};
use belfry_sdk::pb;
use belfry_timing::TimeZone;
use serde::Serialize;
use serde_yaml_ng::Value;

use crate::secrets::{Secrets, resolved};

/// The kinds of documents, in the order in which they are applied. A pool comes before the schedules that use it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[expect(missing_docs, reason = "the names of the variants say all")]
pub enum DocumentKind {
    Namespace,
    Pool,
    Account,
    Calendar,
    Channel,
    Schedule,
}

impl DocumentKind {
    const ALL: [Self; 6] =
        [Self::Namespace, Self::Pool, Self::Account, Self::Calendar, Self::Channel, Self::Schedule];

    /// As documents have it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Namespace => "Namespace",
            Self::Pool => "Pool",
            Self::Account => "Account",
            Self::Calendar => "Calendar",
            Self::Channel => "Channel",
            Self::Schedule => "Schedule",
        }
    }

    /// The name of a list of such documents.
    fn list(self) -> &'static str {
        match self {
            Self::Namespace => "namespaces",
            Self::Pool => "pools",
            Self::Account => "accounts",
            Self::Calendar => "calendars",
            Self::Channel => "channels",
            Self::Schedule => "schedules",
        }
    }

    pub(crate) fn has_namespace(self) -> bool {
        matches!(self, Self::Calendar | Self::Channel | Self::Schedule)
    }

    fn noun(self) -> Noun {
        match self {
            Self::Namespace => Noun::Namespace,
            Self::Pool => Noun::Pool,
            Self::Account => Noun::Account,
            Self::Calendar => Noun::Calendar,
            Self::Channel => Noun::Channel,
            Self::Schedule => Noun::Schedule,
        }
    }

    /// Reads the name of a kind, in any case.
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(text))
    }

    /// The kind that a whole name tells, or `None` for a short name.
    fn of_name(name: &str) -> Option<Self> {
        match name.split('/').collect::<Vec<_>>().as_slice() {
            ["namespaces", _] => Some(Self::Namespace),
            ["pools", _] => Some(Self::Pool),
            ["accounts", _] => Some(Self::Account),
            ["namespaces", _, "calendars", _] => Some(Self::Calendar),
            ["namespaces", _, "channels", _] => Some(Self::Channel),
            ["namespaces", _, "schedules", _] => Some(Self::Schedule),
            _other => None,
        }
    }
}

/// The message of a document, or the one that a cluster has in its place.
#[derive(Clone, Debug, PartialEq)]
#[expect(missing_docs, reason = "the names of the variants say all")]
pub enum Document {
    Namespace(pb::Namespace),
    Pool(pb::Pool),
    Account(pb::Account),
    Calendar(pb::Calendar),
    Channel(Box<pb::Channel>),
    Schedule(Box<pb::Schedule>),
}

impl Document {
    /// Its kind.
    pub fn kind(&self) -> DocumentKind {
        match self {
            Self::Namespace(_) => DocumentKind::Namespace,
            Self::Pool(_) => DocumentKind::Pool,
            Self::Account(_) => DocumentKind::Account,
            Self::Calendar(_) => DocumentKind::Calendar,
            Self::Channel(_) => DocumentKind::Channel,
            Self::Schedule(_) => DocumentKind::Schedule,
        }
    }

    /// The resource name.
    pub fn name(&self) -> &str {
        match self {
            Self::Namespace(namespace) => &namespace.name,
            Self::Pool(pool) => &pool.name,
            Self::Account(account) => &account.name,
            Self::Calendar(calendar) => &calendar.name,
            Self::Channel(channel) => &channel.name,
            Self::Schedule(schedule) => &schedule.name,
        }
    }

    /// The document, with the defaults written out.
    pub fn written(&self) -> Written {
        match self {
            Self::Namespace(namespace) => written(namespace),
            Self::Pool(pool) => written(pool),
            Self::Account(account) => written(account),
            Self::Calendar(calendar) => written(calendar),
            Self::Channel(channel) => written(&**channel),
            Self::Schedule(schedule) => {
                let mut schedule = schedule.clone();
                defaults::write_out(&mut schedule);
                written(&*schedule)
            }
        }
    }

    /// The schedule, if it is one.
    pub fn schedule(&self) -> Option<&pb::Schedule> {
        match self {
            Self::Schedule(schedule) => Some(schedule),
            Self::Namespace(_) | Self::Pool(_) | Self::Account(_) | Self::Calendar(_) | Self::Channel(_) => {
                None
            }
        }
    }
}

/// A document that has mistakes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unread {
    /// The last part of its name, if it has one.
    pub title: Option<String>,
    /// One line for each mistake.
    pub mistakes: Vec<String>,
}

/// Reads the documents of a text in YAML or JSON, or returns `None` if it has none. A list stands for its items.
/// `namespace` is for names without a namespace, and `usual` for documents without a kind (KIND-1). `secrets` reads
/// the files and variables that channels name (SOURCE-1).
pub fn documents(
    text: &str,
    shape: &mut Shape,
    namespace: &str,
    usual: DocumentKind,
    secrets: Secrets<'_>,
) -> Result<Option<Vec<Result<Document, Unread>>>, String> {
    let mut values: Vec<Value> = shape.documents(text).map_err(|error| error.to_string())?;
    values.retain(|value| !value.is_null());
    let mut all = Vec::with_capacity(values.len());
    for value in &values {
        // Namespaces and accounts name pools, too, but no list has a name of its own.
        let is_named = value.get("name").is_some();
        let list = DocumentKind::ALL.into_iter().find_map(|kind| Some((kind, value.get(kind.list())?)));
        let (kind, items) = match (value, if is_named { None } else { list }) {
            (Value::Sequence(items), _) => (usual, items.as_slice()),
            (_, Some((kind, Value::Sequence(items)))) => (kind, items.as_slice()),
            (_, Some((kind, _))) => return Err(format!("`{}` must be a list", kind.list())),
            (_, None) => (usual, std::slice::from_ref(value)),
        };
        all.extend(items.iter().map(|item| {
            let title = || item.get("name")?.as_str().map(|name| last(name).to_owned());
            read(item, namespace, kind, secrets)
                .map_err(|found| Unread { title: title(), mistakes: lines(&found) })
        }));
    }
    Ok((!values.is_empty()).then_some(all))
}

/// One line for each mistake.
pub(crate) fn lines(found: &Violations) -> Vec<String> {
    let line = |one: &Violation| if one.field.is_empty() { one.description.clone() } else { one.to_string() };
    let more = found.count() - found.all().len();
    found
        .all()
        .iter()
        .map(line)
        .chain((more > 0).then(|| format!("{more} more error(s) not shown")))
        .collect()
}

fn read(
    document: &Value,
    namespace: &str,
    usual: DocumentKind,
    secrets: Secrets<'_>,
) -> Result<Document, Violations> {
    // The fields of another kind would all be unknown.
    let kind = kind_of(document, usual)?;
    let mut reader = Reader::new(Dialect::File);
    let name =
        if document.is_mapping() { name(document, kind, namespace, &mut reader) } else { String::new() };
    let read = match kind {
        DocumentKind::Namespace => {
            Document::Namespace(pb::Namespace { name, ..message(document, kind, &mut reader) })
        }
        DocumentKind::Pool => Document::Pool(pb::Pool { name, ..message(document, kind, &mut reader) }),
        DocumentKind::Account => {
            Document::Account(pb::Account { name, ..message(document, kind, &mut reader) })
        }
        DocumentKind::Calendar => {
            let calendar = pb::Calendar { name, ..message(document, kind, &mut reader) };
            // Check days and periods here, so that either all documents are applied or none. The error names the entry.
            if reader.found.count() == 0 {
                reader.found.take("", belfry_schedule::calendar(&calendar));
            }
            Document::Calendar(calendar)
        }
        DocumentKind::Channel => {
            let document = resolved(document, secrets, &mut reader.found);
            Document::Channel(Box::new(pb::Channel { name, ..message(&document, kind, &mut reader) }))
        }
        DocumentKind::Schedule => {
            let mut schedule = pb::Schedule { name, ..message(document, kind, &mut reader) };
            schedule.timing.iter_mut().for_each(leave_out_zero_phases);
            Document::Schedule(Box::new(schedule))
        }
    };
    reader.found.or(Some(read))
}

fn message<T: Documented>(document: &Value, kind: DocumentKind, reader: &mut Reader) -> T {
    let own: &[&str] = if kind.has_namespace() { &["kind", "name", "namespace"] } else { &["kind", "name"] };
    reader.message(document, &TimeZone::utc(), own)
}

fn kind_of(document: &Value, usual: DocumentKind) -> Result<DocumentKind, Violations> {
    let text = |field: &str| document.get(field).and_then(Value::as_str);
    if document.get("kind").is_none_or(Value::is_null) {
        return Ok(text("name").and_then(DocumentKind::of_name).unwrap_or(usual));
    }
    text("kind").and_then(DocumentKind::parse).ok_or_else(|| {
        let import = match text("kind") {
            Some("CronJob" | "List") => ": `belfry import kubernetes` reads CronJobs",
            Some(_) | None => "",
        };
        let kinds = DocumentKind::ALL.map(DocumentKind::name).join(", ");
        Violations::one(
            "kind",
            format_args!("must be one of {kinds}{import}"),
            belfry_schedule::INVALID_FIELD,
        )
    })
}

/// Reads the resource name. A short name is in `namespace:`, or in the namespace of the command line.
fn name(document: &Value, kind: DocumentKind, namespace: &str, reader: &mut Reader) -> String {
    let written = reader.text_of(document, "name");
    let own = if kind.has_namespace() { reader.text_of(document, "namespace") } else { String::new() };
    if written.is_empty() {
        let kind = kind.name().to_lowercase();
        // A name that is not a string has been reported.
        if reader.found.count() == 0 {
            reader.found.add("name", format_args!("is required: say which {kind} this is"));
        }
        return written;
    }
    let namespace = if own.is_empty() { namespace } else { &own };
    let Some(name) = reader.found.take("name", kind.noun().resource_name(namespace, &written)) else {
        return written;
    };
    if !own.is_empty() && namespace_of(&name) != own {
        reader.found.add("namespace", format_args!("`{own}` is not the namespace of {name}: leave it out"));
    }
    name
}

/// Leaves out the phase of an interval that is not shifted, as nodes do. Documents have it as `0s`.
fn leave_out_zero_phases(timing: &mut pb::Timing) {
    for rule in timing.include.iter_mut().chain(&mut timing.exclude) {
        if let Some(pb::rule::Rule::Interval(interval)) = &mut rule.rule {
            interval.phase = interval.phase.filter(|phase| *phase != prost_types::Duration::default());
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Document, Vec<String>> {
        read(&serde_yaml_ng::from_str(text).unwrap(), "default", DocumentKind::Schedule, &|source| {
            Ok(format!("{source:?}"))
        })
        .map_err(|found| lines(&found))
    }

    pub(crate) fn schedule(text: &str) -> pb::Schedule {
        parse(text).unwrap().schedule().unwrap().clone()
    }

    #[test]
    fn a_kind_is_said_or_follows_from_the_name() {
        let kind = |text: &str| parse(text).map(|document| document.kind());
        assert_eq!(kind("{kind: Pool, name: gpu}"), Ok(DocumentKind::Pool));
        assert_eq!(kind("{kind: namespace, name: ops}"), Ok(DocumentKind::Namespace));
        assert_eq!(kind("{kind: Calendar, name: c, namespace: ops}"), Ok(DocumentKind::Calendar));
        assert_eq!(kind("{name: namespaces/ops}"), Ok(DocumentKind::Namespace));
        let refused = kind("{kind: Pond, name: a}").unwrap_err();
        assert_eq!(refused[0], "kind: must be one of Namespace, Pool, Account, Calendar, Channel, Schedule");
        let foreign = kind("{kind: CronJob, spec: {}}").unwrap_err();
        assert!(foreign.len() == 1 && foreign[0].ends_with("`belfry import kubernetes` reads CronJobs"));
        let other = kind("{kind: Pool, name: namespaces/ops}").unwrap_err();
        assert!(other[0].starts_with("name: \"namespaces/ops\" is not the name of a pool"), "{other:?}");
        assert_eq!(kind("{kind: Pool}").unwrap_err(), ["name: is required: say which pool this is"]);
    }

    #[test]
    fn what_is_wrong_is_said_with_its_field() {
        for (text, expected) in [
            ("{kind: Pool, name: a, slot: 1}", "unknown field `slot`: did you mean `slots`?"),
            ("{kind: Pool, name: a, rate: {count: -1}}", "rate.count: must be from 0 to 4294967295"),
            ("{kind: Namespace, name: a, spread: soon}", "spread: `soon` is not a duration"),
            ("{kind: Calendar, name: a, time_zone: Mars}", "time_zone: "),
            ("{kind: Calendar, name: a, days: ['2026-13-01']}", "days[0]: `2026-13-01` "),
            ("{kind: Calendar, name: a, periods: [{start: x}]}", "periods[0]"),
            ("{kind: Calendar, name: a, days: [1.5]}", "days[0]: must be a string: put it in quotes"),
        ] {
            let problems = parse(text).unwrap_err();
            assert!(problems[0].starts_with(expected), "{problems:?} instead of {expected}");
        }
    }

    #[test]
    fn source_1_only_the_secrets_of_channels_are_asked_for() {
        let text = "{kind: Channel, name: a, webhook: {url: {file: u}, signing_secret: {env: S}}, every_run: [output]}";
        let Ok(Document::Channel(channel)) = parse(text) else { panic!("{:?}", parse(text)) };
        let webhook =
            pb::channel::Webhook { url: r#"File("u")"#.into(), signing_secret: Some(r#"Env("S")"#.into()) };
        assert_eq!(channel.receiver, Some(pb::channel::Receiver::Webhook(webhook)));
        for (text, expected) in [
            (
                "{kind: Channel, name: a, slack: {url: {file: u, env: S}}}",
                "slack.url: must be a string, {file: ",
            ),
            (
                "{kind: Channel, name: a, mail: {to: [a]}, description: {file: u}}",
                "description: must be a string, not",
            ),
            ("{name: a, target: {http: {url: {file: u}}}}", "target.http.url: must be a string, not"),
        ] {
            let problems = parse(text).unwrap_err();
            assert!(problems[0].starts_with(expected), "{problems:?} instead of {expected}");
        }
    }

    #[test]
    fn people_may_write_less() {
        let schedule = parse(
            "name: backup\nnamespace: ops\ntiming:\n  include:\n  - cron: {expression: 0 3 * * *}\n  - calendar: {weekdays: [mon#1, FRI], times: ['09:00']}\n\
             target: {command: {shell: backup}}\npolicies: {overlap_policy: hold-one, lease_duration: 90, misfire_policy: }\n",
        )
        .unwrap();
        let Document::Schedule(schedule) = schedule else { panic!("{schedule:?}") };
        assert_eq!(schedule.name, "namespaces/ops/schedules/backup");
        let policies = schedule.policies.unwrap();
        assert_eq!((policies.overlap_policy, policies.misfire_policy), (1, 0));
        assert_eq!(policies.lease_duration, Some(prost_types::Duration { seconds: 90, nanos: 0 }));
        assert_eq!(schedule.timing.unwrap().include.len(), 2);
    }

    #[test]
    fn an_interval_that_is_not_shifted_has_no_phase() {
        let text = "{name: a, timing: {include: [{interval: {every: 1h, phase: 0s}}]}, target: {command: {shell: x}}}";
        let Document::Schedule(schedule) = parse(text).unwrap() else { panic!("no schedule") };
        let every = Some(prost_types::Duration { seconds: 3600, nanos: 0 });
        let rule = pb::rule::Rule::Interval(pb::Interval { every, phase: None });
        assert_eq!(schedule.timing.unwrap().include, [pb::Rule { rule: Some(rule) }]);
    }

    #[test]
    fn an_empty_time_is_none() {
        let rule = |rule: &str| {
            parse(&format!("{{name: a, timing: {{include: [{rule}]}}, target: {{command: {{shell: x}}}}}}"))
        };
        assert!(rule("{cron: {expression: '0 3 * * *'}, at_time: ''}").is_ok());
        let problems = rule("{at_time: ''}").unwrap_err();
        assert!(problems[0].starts_with("timing.include[0]: must have one of cron, "), "{problems:?}");
    }

    #[test]
    fn what_is_wrong_is_said_with_its_path_all_at_once() {
        let problems = parse(
            "name: namespaces/a/schedules/b\nnamespace: c\nlabels: {tier: 1}\ncolour: red\n\
             timing: {include: [{cron: {expresion: '* * * * *'}, interval: {every: 1h}}, {at_time: soon}], time_zone: Mars}\n\
             target: []\npolicies: {overlap_polcy: SKIP, misfire_policy: FORBID, retry: {max_attempts: -1, initial_backoff: soon}}\n\
             liveness: {disabled: 'no'}\n",
        )
        .unwrap_err();
        let expected = [
            "namespace: `c` is not the namespace of namespaces/a/schedules/b",
            "labels.tier: must be a string: put it in quotes",
            "unknown field `colour`: the fields are kind, name, namespace, labels, ",
            "timing.time_zone: ",
            "timing.include[0].cron: unknown field `expresion`: did you mean `expression`?",
            "timing.include[0].interval: cannot be combined with cron",
            "timing.include[1].at_time: `soon` is not a time",
            "target: must be a mapping, not a list",
            "policies: unknown field `overlap_polcy`: did you mean `overlap_policy`?",
            "policies.misfire_policy: must be one of COALESCE, SKIP, FIRE_ALL, not `FORBID`",
            "policies.retry.max_attempts: must be from 0 to 4294967295",
            "policies.retry.initial_backoff: `soon` is not a duration",
            "liveness.disabled: must be true or false, not a string",
        ];
        assert_eq!(problems.len(), expected.len(), "{problems:#?}");
        for (problem, expected) in problems.iter().zip(expected) {
            assert!(problem.starts_with(expected), "{problem} instead of {expected}");
        }
    }

    #[test]
    fn a_document_is_a_mapping_with_a_name() {
        assert_eq!(parse("- 1").unwrap_err()[0], "must be a mapping, not a list");
        assert_eq!(parse("{}").unwrap_err(), ["name: is required: say which schedule this is"]);
    }
}
