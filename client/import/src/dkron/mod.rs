//! `belfry import dkron`: reads jobs of Dkron as drafts, as `/v1/jobs` of its API prints them.

mod syntax;
mod target;

use std::collections::BTreeMap;
use std::path::Path;

use belfry_files::Shape;
use belfry_schedule::names;
use belfry_sdk::pb;
use belfry_timing::TimeZone;
use belfry_timing::foreign::robfig::{Seconds, split_zone};
use clap::Args;
use serde_json::Value;

use super::dialect::Source;
use super::document::Node;
use super::go_schedule::{GoSchedule, Zone};
use super::plan::{Draft, Rejected, Remarks, Rule, When};
use super::{Found, ImportArgs, Origin, zone};
use crate::ImportError;

/// The origin of imported jobs.
pub const ORIGIN: Origin = Origin {
    name: "dkron",
    nothing: "the input has no job: /v1/jobs of Dkron's API prints them",
    has_names: true,
    is_of_a_host: false,
    paths: &[
        "timing",
        "target",
        "description",
        "policies.overlap_policy",
        "policies.attempt_timeout",
        "policies.retry",
        "max_runs",
        "completion_action",
        "executor_labels",
        "after",
        "each",
    ],
};

/// Most concurrent runs that a schedule may have in Belfry.
const RUNNING_MAX: u32 = 100;
/// The most attempts that a node accepts.
const ATTEMPTS_MAX: u64 = 100;
/// The most jobs that may stand before a dependent job. A circle passes any limit.
const PARENTS_MAX: usize = 100;
/// Delay before a retry. Dkron tries again at once; a second is close enough.
const BACKOFF: std::time::Duration = std::time::Duration::from_secs(1);

/// The options of [`read`].
#[derive(Debug, Args)]
pub struct DkronArgs {
    /// Jobs in JSON, as /v1/jobs of Dkron's API prints them, or a single one; `-` for stdin.
    file: String,
    /// Handler of yours for executors other than shell and http: `handler=NAME`. Its payload is the
    /// executor's configuration.
    #[arg(long, value_name = "TARGET", value_parser = handler)]
    target: Option<String>,
    /// Zone of jobs without timezone: that of the Dkron servers.
    #[arg(long, visible_alias = "tz", value_name = "ZONE")]
    assume_tz: Option<String>,
    /// The options of every import.
    #[command(flatten)]
    pub import: ImportArgs,
}

fn handler(text: &str) -> Result<String, String> {
    let name = text.strip_prefix("handler=").filter(|name| !name.is_empty());
    name.map(str::to_owned).ok_or_else(|| "write handler=NAME".to_owned())
}

/// Reads the jobs that the options name.
pub fn read(namespace: &str, args: &DkronArgs) -> Result<Found, ImportError> {
    let assumed = zone(args.assume_tz.as_deref())?;
    let reader =
        Reader { args, namespace, assumed: assumed.as_ref().map(TimeZone::name), now: args.import.now()? };
    let text = belfry_files::read(Path::new(&args.file))?;
    let jobs = parse(&text).map_err(|error| ImportError::usage(format!("{}: {error}", args.file)))?;
    Ok(reader.read(&jobs))
}

/// Reads jobs and lists of jobs that follow one another.
fn parse(text: &str) -> Result<Vec<Value>, String> {
    Shape::json(text).map_err(|excess| excess.to_string())?;
    let mut jobs = Vec::new();
    for document in serde_json::Deserializer::from_str(text).into_iter() {
        match document.map_err(|error| format!("is not valid JSON: {error}"))? {
            Value::Array(list) => jobs.extend(list),
            job @ Value::Object(_) => jobs.push(job),
            _other => return Err("has something that is neither a job nor a list of jobs".to_owned()),
        }
    }
    Ok(jobs)
}

struct Reader<'a> {
    args: &'a DkronArgs,
    namespace: &'a str,
    /// The servers' zone, if it was given.
    assumed: Option<&'a str>,
    now: i64,
}

/// The jobs of the input by their names.
type Jobs<'a> = BTreeMap<&'a str, &'a Value>;

impl Reader<'_> {
    fn read(&self, jobs: &[Value]) -> Found {
        let mut found = Found::default();
        let all: Jobs<'_> =
            jobs.iter().rev().filter_map(|job| Some((job.get("name")?.as_str()?, job))).collect();
        for (index, job) in jobs.iter().enumerate() {
            let place = format!("job {}", index + 1);
            match self.parent(job, &all).and_then(|parent| self.draft(&Node::root(job), &place, parent, &all))
            {
                Ok(draft) => found.drafts.push(draft),
                Err(reason) => {
                    let name = job.get("name").and_then(Value::as_str);
                    let text = name.unwrap_or("a job without a name").to_owned();
                    found.rejected.push(Rejected { place, text, reason });
                }
            }
        }
        found
    }

    /// The draft of the job that a job runs after. All jobs before it must be importable.
    fn parent<'a>(&self, job: &'a Value, all: &Jobs<'a>) -> Result<Option<Draft>, String> {
        let mut line = vec![Node::root(job)];
        while let Some(name) = line[line.len() - 1].non_empty("parent_job")? {
            let missing = || {
                format!("parent_job: `{name}` is not in the input: give both jobs, and choose with --only")
            };
            line.push(Node::root(all.get(name).copied().ok_or_else(missing)?));
            if line.len() > PARENTS_MAX {
                return Err(format!(
                    "parent_job: forms a cycle, or a chain of {PARENTS_MAX} jobs: give one of them a schedule"
                ));
            }
        }
        line[1..].iter().rev().try_fold(None, |parent, job| {
            let name = job.non_empty("name")?.unwrap_or_default();
            match self.draft(job, "", parent, all) {
                Ok(draft) => Ok(Some(draft)),
                Err(_its_own_reason) => {
                    Err(format!("parent_job: `{name}` is not imported: fix that job first"))
                }
            }
        })
    }

    fn draft(
        &self,
        job: &Node<'_>,
        place: &str,
        parent: Option<Draft>,
        all: &Jobs<'_>,
    ) -> Result<Draft, String> {
        let short = job.non_empty("name")?.ok_or("name: is missing")?;
        let name = self.args.import.name(self.namespace, short)?;
        let (mut remarks, mut after) = (Remarks::default(), Vec::new());
        let follows_fan_out = parent.as_ref().is_some_and(|parent| parent.schedule.each.is_some());
        let (start, end) = (instant(job, "starts_at")?, instant(job, "expires_at")?);
        // `expires_at` includes the last instant in Dkron; the end excludes it in Belfry.
        let end = end.map(|end| end.saturating_add(1));
        if end.is_some_and(|end| end <= self.now) {
            return Err("expires_at: has passed".to_owned());
        }
        // Dkron ignores the schedule of a dependent job.
        let (expression, when) = if let Some(parent) = parent {
            let schedule = names::last(&parent.name).to_owned();
            remarks.note(format!("a plain trigger of {schedule} does not start it"));
            if follows_fan_out {
                remarks.change(
                    "parent_job",
                    format!("here it waits for {schedule} on all hosts, also on one that is away"),
                );
            }
            let bounds = [("starts_at", start.filter(|start| *start > self.now)), ("expires_at", end)];
            remarks.not_carried.extend(bounds.iter().filter(|it| it.1.is_some()).map(|it| it.0.to_owned()));
            let expression = format!("after {schedule}");
            after.push(pb::After { schedule, when: pb::after::When::Succeeded.into() });
            (expression, When { source: None, ..parent.when })
        } else {
            let expression = job.non_empty("schedule")?.ok_or("schedule: is missing")?;
            (expression.to_owned(), When { start, end, ..self.when(job, short, expression, &mut remarks)? })
        };
        let (target, what) = target::read(job, self.args.target.as_deref(), &mut remarks)?;
        let (max_runs, completion_action) = completion(job, &when, &mut remarks)?;
        let mut children = job.texts("dependent_jobs")?;
        children.retain(|child| !all.contains_key(&**child));
        if !children.is_empty() {
            remarks
                .not_carried
                .push(format!("dependent_jobs that are not in the input ({})", children.join(", ")));
        }
        for processor in job.keys("processors")? {
            remarks.note(format!(
                "processor `{processor}`: the tail of the output is in the ledger, `belfry run get`"
            ));
        }
        let (executor_labels, is_fan_out) = executor_labels(job, follows_fan_out, &mut remarks)?;
        let attempt_timeout = target::attempt_timeout(job, self.args.import.attempt_timeout, &mut remarks)?;
        let pause = job.flag("disabled")?.then(|| "disabled in Dkron".to_owned());
        remarks.not_carried.extend(job.besides(&KNOWN));
        let mut policies = pb::Policies {
            attempt_timeout: Some(belfry_schedule::duration(attempt_timeout)),
            ..Default::default()
        };
        overlap(job, &mut policies, &mut remarks)?;
        policies.retry = retry(job, is_fan_out, &mut remarks)?;
        Ok(Draft {
            place: place.to_owned(),
            name,
            identity: None,
            expression,
            what,
            schedule: Box::new(pb::Schedule {
                labels: labels(job)?,
                description: job.text("displayname")?.unwrap_or_default().to_owned(),
                target: Some(pb::Target { target: Some(target) }),
                policies: Some(policies),
                pool: self.args.import.pool.clone(),
                executor_labels,
                after,
                each: is_fan_out.then(|| Box::new(pb::Each { executors: true, ..Default::default() })),
                max_runs,
                completion_action: completion_action.into(),
                ..Default::default()
            }),
            when,
            remarks,
            pause,
        })
    }

    fn when(&self, job: &Node<'_>, name: &str, text: &str, remarks: &mut Remarks) -> Result<When, String> {
        let plain = |rule: Rule, source: Source| When { source: Some(source), ..When::in_utc(rule) };
        if text == "@manually" {
            remarks.note("@manually: runs only by hand, `belfry schedule trigger`");
            return Ok(plain(Rule::Cron("0 0 31 2 *".to_owned()), Source::Never));
        }
        if let Some(at) = text.strip_prefix("@at ") {
            let at = belfry_timing::parse_time(at, &TimeZone::utc())
                .map_err(|error| format!("schedule: {error}"))?;
            if at <= self.now {
                return Err(format!("schedule: `{text}` has passed"));
            }
            return Ok(plain(Rule::At(at), Source::At(at)));
        }
        let (in_text, rest) = split_zone(text);
        let given = job.non_empty("timezone")?;
        let is_word = text.starts_with('@');
        let ignores_zone = is_word && !text.starts_with("@every ");
        if ignores_zone && let Some(zone) = given {
            remarks.note(format!(
                "Dkron does not apply timezone {zone} to `{text}`, which follows its servers' clocks"
            ));
        }
        let named = if is_word { in_text } else { in_text.or(given) };
        let zone = named.or(self.assumed).map_or(Zone::Machine, Zone::Known);
        let unknown = "without timezone, Dkron uses its servers' zone: assuming UTC; set it with --assume-tz";
        let resolved = syntax::resolved(rest, name);
        if resolved != rest {
            remarks.note(format!("`~` stands for the same value as in Dkron: `{rest}` is `{resolved}`"));
        }
        let (resolved, seconds) = match resolved.as_str() {
            "@minutely" => ("* * * * *".to_owned(), Seconds::None),
            _other => (resolved, Seconds::First),
        };
        let schedule =
            GoSchedule { field: "schedule", text: &resolved, seconds, anchor: instant(job, "next")? };
        let when = schedule.when(&zone, unknown, remarks)?;
        let is_assumed = named.is_none() && self.assumed.is_some();
        when.check_zone("next", if is_assumed { schedule.anchor } else { None }, remarks);
        Ok(when)
    }
}

/// Fields that need no remark: they are carried, handled separately, or computed by Dkron.
const KNOWN: [&str; 27] = [
    "id",
    "name",
    "displayname",
    "timezone",
    "schedule",
    "owner",
    "owner_email",
    "success_count",
    "error_count",
    "last_success",
    "last_error",
    "disabled",
    "tags",
    "metadata",
    "retries",
    "dependent_jobs",
    "parent_job",
    "processors",
    "concurrency",
    "executor",
    "executor_config",
    "status",
    "next",
    "ephemeral",
    "starts_at",
    "expires_at",
    "version",
];

/// Reads a time of the API. Dkron writes the year 1 if there is none.
fn instant(job: &Node<'_>, key: &str) -> Result<Option<i64>, String> {
    let text = job.non_empty(key)?.filter(|text| !text.starts_with("0001-"));
    let time = text.map(|text| belfry_timing::parse_time(text, &TimeZone::utc()));
    time.transpose().map_err(|error| format!("{key}: {error}"))
}

fn overlap(job: &Node<'_>, policies: &mut pb::Policies, remarks: &mut Remarks) -> Result<(), String> {
    match job.text("concurrency")?.unwrap_or_default() {
        "allow" | "" => {
            policies.set_overlap_policy(pb::OverlapPolicy::Allow);
            policies.overlap_limit = RUNNING_MAX;
            remarks.note(format!("concurrency allow: at most {RUNNING_MAX} runs at once here"));
        }
        // SKIP would judge at the instant of the parent, long before the job's turn.
        "forbid" if job.non_empty("parent_job")?.is_some() => {
            remarks.change(
                "concurrency",
                "if it still runs when its parent ends, the next run is dropped there; here it waits",
            );
        }
        "forbid" => {
            policies.set_overlap_policy(pb::OverlapPolicy::Skip);
            remarks.note("concurrency forbid drops an instant while a run is running, and so does SKIP; Belfry's own HOLD_ONE would let it wait");
        }
        other => return Err(format!("concurrency: `{other}` is neither allow nor forbid")),
    }
    Ok(())
}

fn retry(job: &Node<'_>, is_fan_out: bool, remarks: &mut Remarks) -> Result<Option<pb::Retry>, String> {
    let retries = job.whole("retries")?.unwrap_or(0);
    if retries == 0 {
        return Ok(None);
    }
    let attempts = retries.saturating_add(1);
    if attempts > ATTEMPTS_MAX {
        remarks.change("retries", format!("at most {ATTEMPTS_MAX} attempts are possible here"));
    }
    let executor = if is_fan_out { "the same" } else { "any" };
    remarks.note(format!(
        "retries: Dkron tries again at once and on the same node; here after a second, on {executor} executor"
    ));
    Ok(Some(pb::Retry {
        max_attempts: u32::try_from(attempts.min(ATTEMPTS_MAX)).unwrap_or(u32::MAX),
        initial_backoff: Some(belfry_schedule::duration(BACKOFF)),
        max_backoff: Some(belfry_schedule::duration(BACKOFF)),
        non_retryable_codes: Vec::new(),
    }))
}

/// Translates `ephemeral`: Dkron deletes such a job after its first success.
fn completion(
    job: &Node<'_>,
    when: &When,
    remarks: &mut Remarks,
) -> Result<(u64, pb::CompletionAction), String> {
    if !job.flag("ephemeral")? {
        return Ok((0, pb::CompletionAction::Keep));
    }
    match when.rule {
        Rule::At(_) => {
            remarks.note("ephemeral: deleted after its run; its row stays");
            Ok((0, pb::CompletionAction::Delete))
        }
        Rule::Cron(_) | Rule::Every { .. } | Rule::Declared(_) => {
            remarks.change(
                "ephemeral",
                "there it runs until a run succeeds and is then deleted; here it is deleted after its first run, however that ends",
            );
            Ok((1, pb::CompletionAction::Delete))
        }
    }
}

/// Translates tags. In Dkron they choose nodes, and the number of nodes that run the job at once. Also returns true
/// if the job is to run on each of them.
fn executor_labels(
    job: &Node<'_>,
    follows_fan_out: bool,
    remarks: &mut Remarks,
) -> Result<(BTreeMap<String, String>, bool), String> {
    let mut labels = BTreeMap::new();
    let mut count: Option<u64> = None;
    for (tag, value) in job.pairs("tags")? {
        let (value, number) = match value.split_once(':') {
            Some((value, number)) => {
                let number = number
                    .parse()
                    .map_err(|_not_a_number| format!("tags.{tag}: `{value}:{number}` has no count"))?;
                (value.to_owned(), Some(number))
            }
            None => (value, None),
        };
        labels.insert(tag, value);
        count = [count, number].into_iter().flatten().min();
    }
    // A schedule with items can neither delete itself nor run after another one with items.
    let is_fan_out = count.is_none() && !job.flag("ephemeral")? && !follows_fan_out;
    match count {
        Some(1) => {}
        Some(count) => {
            remarks.change("tags", format!("there {count} nodes run it at once; here one executor does"))
        }
        None if !is_fan_out => {
            remarks.change("tags", "there every matching node runs it; here one executor does, because it is ephemeral or its parent runs on every host");
        }
        None if labels.is_empty() => remarks.change(
            "tags",
            "without any, every node runs it there, servers too; here every executor of the pool that has a --name does",
        ),
        None => remarks.note(
            "tags without a count: every matching executor that has a --name runs it; one that is away does when it is back",
        ),
    }
    if !labels.is_empty() {
        let shown: Vec<String> = labels.iter().map(|(tag, value)| format!("{tag}={value}")).collect();
        remarks.note(format!("runs on executors with the label {}", shown.join(", ")));
    }
    Ok((labels, is_fan_out))
}

fn labels(job: &Node<'_>) -> Result<BTreeMap<String, String>, String> {
    let mut labels: BTreeMap<_, _> = job.pairs("metadata")?.into_iter().collect();
    for key in ["owner", "owner_email"] {
        if let Some(value) = job.non_empty(key)? {
            labels.entry(key.to_owned()).or_insert_with(|| value.to_owned());
        }
    }
    Ok(labels)
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use proptest::prelude::*;

    use super::*;

    const JOBS: &str = include_str!("../../../cli/tests/data/import/dkron.json");
    /// 2026-11-25.
    const NOW: i64 = 1_795_564_800_000;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: DkronArgs,
    }

    fn read(text: &str, flags: &[&str]) -> Result<Found, String> {
        let line = Line::parse_from([&["belfry", "-"], flags].concat());
        let reader = Reader { args: &line.args, namespace: "n", assumed: Some("UTC"), now: NOW };
        Ok(reader.read(&parse(text)?))
    }

    fn draft(name: &str) -> Draft {
        let drafts = read(JOBS, &["--target", "handler=other"]).unwrap().drafts;
        drafts.into_iter().find(|draft| draft.name.ends_with(&format!("/{name}"))).unwrap()
    }

    fn target(draft: &Draft) -> pb::target::Target {
        draft.schedule.target.clone().unwrap().target.unwrap()
    }

    #[test]
    fn a_command_keeps_what_surrounds_it() {
        let draft = draft("backup");
        let pb::target::Target::Command(command) = target(&draft) else { panic!("not a command") };
        assert_eq!(
            (command.shell.as_str(), command.working_directory.as_str()),
            ("backup | gzip > /b.gz", "/srv")
        );
        assert_eq!(command.environment["B"], "x=y");
        let policies = draft.schedule.policies.unwrap();
        assert_eq!(policies.overlap_policy(), pb::OverlapPolicy::Skip);
        assert_eq!(policies.attempt_timeout.unwrap().seconds, 5400);
        assert_eq!(policies.retry.unwrap().max_attempts, 3);
        assert_eq!(draft.schedule.executor_labels["role"], "db");
        assert_eq!(draft.schedule.labels["owner_email"], "anna@example.org");
        assert_eq!(draft.schedule.description, "Nightly backup");
    }

    #[test]
    fn a_request_keeps_its_limit_and_codes() {
        let draft = draft("ping");
        let pb::target::Target::Http(http) = target(&draft) else { panic!("not a request") };
        assert_eq!((http.method.as_str(), &http.success_codes[..]), ("GET", &[200, 204][..]));
        assert_eq!(http.headers["Accept"], "text/plain");
        assert_eq!(draft.schedule.policies.unwrap().attempt_timeout.unwrap().seconds, 30);
    }

    #[test]
    fn what_ends_or_runs_once_does_so_here() {
        let once = draft("once");
        assert_eq!(once.schedule.completion_action(), pb::CompletionAction::Delete);
        assert!(matches!(once.when.rule, Rule::At(at) if at == 1_893_452_400_000));
        let campaign = draft("campaign");
        let end = belfry_timing::format_time(campaign.when.end.unwrap());
        assert_eq!(end, "2026-12-24T09:00:00.001Z");
        assert_eq!(draft("hook").pause.as_deref(), Some("disabled in Dkron"));
    }

    #[test]
    fn other_executors_are_handed_over() {
        let pb::target::Target::Handler(handler) = target(&draft("stream")) else { panic!("not a handler") };
        assert_eq!(&handler.payload[..], br#"{"executor":"kafka","executor_config":{"topic":"ticks"}}"#);
    }

    #[test]
    fn chains_and_fan_outs_are_the_same_only_where_they_are() {
        let job = |name: &str, more: &str| {
            let tags = if more.contains("tags") { "" } else { r#""tags": {"dc": "ams:1"},"# };
            format!(
                r#"{{"name": "{name}", {tags} {more}, "executor": "shell", "executor_config": {{"command": "a"}}}}"#
            )
        };
        let before = [
            job("head", r#""schedule": "@daily""#),
            job("link", r#""parent_job": "head""#),
            job("hosts", r#""schedule": "@daily", "tags": {"role": "web"}"#),
            job("manual", r#""schedule": "@manually""#),
            job("broken", r#""schedule": "soon""#),
        ];
        for (more, expected) in [
            (r#""parent_job": "link", "schedule": "@hourly""#, "after x-link, one: "),
            (r#""parent_job": "head", "tags": {"role": "web"}"#, "after x-head, each: "),
            (r#""parent_job": "hosts""#, "after x-hosts, one: parent_job"),
            (r#""parent_job": "hosts", "tags": {"a": "b"}"#, "after x-hosts, one: parent_job tags"),
            (r#""parent_job": "head", "concurrency": "forbid""#, "after x-head, one: concurrency"),
            (
                r#""parent_job": "head", "expires_at": "2030-01-01T00:00:00Z""#,
                "after x-head, one: expires_at",
            ),
            (r#""schedule": "@daily", "tags": {}"#, "@daily, each: tags"),
            (r#""schedule": "@daily", "tags": {"a": "b", "c": "d:1"}"#, "@daily, one: "),
            (r#""schedule": "@daily", "tags": {"a": "b"}, "ephemeral": true"#, "@daily, one: ephemeral tags"),
            (r#""parent_job": "manual""#, "after x-manual, one: "),
            (r#""parent_job": "broken""#, "parent_job: `broken` is not imported"),
            (r#""parent_job": "gone""#, "parent_job: `gone` is not in the input"),
            (r#""parent_job": "it""#, "parent_job: forms a cycle"),
        ] {
            let mut found = read(&(before.concat() + &job("it", more)), &["--prefix", "x-"]).unwrap();
            let Some(draft) = found.drafts.pop().filter(|draft| draft.name.ends_with("/x-it")) else {
                assert!(found.rejected[1].reason.starts_with(expected), "{:?}", found.rejected);
                continue;
            };
            let plan = crate::plan::Plan::of(draft, "dkron", NOW, &mut Default::default()).unwrap();
            let fields = plan
                .remarks
                .changes
                .iter()
                .map(|it| it.field.clone())
                .chain(plan.remarks.not_carried.clone());
            let each = if plan.definition.each.is_some() { "each" } else { "one" };
            assert_eq!(
                format!("{}, {each}: {}", plan.timing, fields.collect::<Vec<_>>().join(" ")),
                expected
            );
            let next = if more.contains("manual") { None } else { Some(NOW + 86_400_000) };
            assert_eq!(plan.next.first().map(|it| it.0), next);
        }
    }

    #[test]
    fn jobs_may_stand_one_behind_the_other() {
        let names = |text: &str| -> Vec<String> {
            parse(text).unwrap().iter().map(|job| job["name"].as_str().unwrap().to_owned()).collect()
        };
        assert_eq!(names("{\"name\":\"a\"}\n{\"name\":\"b\"} [{\"name\":\"c\"}]\n"), ["a", "b", "c"]);
        assert!(parse("{} 7").is_err() && parse("{} {").is_err());
    }

    #[test]
    fn jobs_of_old_releases_are_explained() {
        let job = r#"{"name": "a", "schedule": "@daily", "command": "date"}"#;
        let reason = &read(job, &[]).unwrap().rejected[0].reason;
        assert!(reason.contains("executor_config"), "{reason}");
    }

    proptest! {
        #[test]
        fn no_input_panics(text in ".{0,100}", at in 0..JOBS.len(), length in 0..40_usize) {
            let _ = read(&text, &[]);
            let (start, end) = (JOBS.floor_char_boundary(at), JOBS.floor_char_boundary(at + length));
            let _ = read(&format!("{}{text}{}", &JOBS[..start], &JOBS[end..]), &[]);
        }

        #[test]
        fn no_value_panics(schedule in "(@every |@at |TZ=|@|)?[-0-9*/?,LWhms. A-Z~+:]{0,30}", env in ".{0,20}", tag in ".{0,9}", zone in "|UTC|Asia/Tokyo") {
            let job = serde_json::json!({
                "name": "a", "schedule": schedule, "timezone": zone, "tags": {"t": tag}, "executor": "shell",
                "executor_config": {"command": env, "env": env, "payload": tag, "timeout": tag},
            });
            let found = read(&job.to_string(), &[]).unwrap();
            prop_assert_eq!(found.drafts.len() + found.rejected.len(), 1);
            for draft in found.drafts {
                let _ = crate::plan::Plan::of(draft, "dkron", NOW, &mut Default::default());
            }
        }
    }
}
