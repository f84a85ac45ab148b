//! Finds the schedules of entries that have no names, such as the lines of crontabs.
//!
//! - IDENTITY-1: the identity of an entry is its command, its user and its input. It keeps its schedule when
//!   its time or the lines around it change.
//! - IDENTITY-2: a resumed schedule is never given to an entry with another command or other settings. Such
//!   an entry gets a schedule of its own.

use std::collections::{BTreeMap, BTreeSet};

use belfry_schedule::{names, text};
use belfry_sdk::{Client, ClientError, pb};
use belfry_timing::crontab;
use pb::target::Target;
use prost::Message as _;

use super::apply::{FINGERPRINT_LABEL, fingerprint, hash, is_untouched};
use super::hand_over::SOURCE_LABEL;
use super::plan::Draft;
use super::{ImportArgs, Origin};

/// The label by which an entry finds its schedule, even if a user has changed the command.
pub(super) const LABEL: &str = "imported-entry";
/// Schedules per message of a list.
const PAGE_SIZE: i32 = 500;

/// The identity of an entry.
pub(super) struct Identity {
    pub(super) key: String,
    /// A resource name that no other entry has.
    own_name: String,
}

impl Identity {
    /// The identity of the entry that becomes this schedule. Imports of several machines differ in their
    /// prefixes.
    pub(super) fn of(schedule: &pb::Schedule, prefix: &str, own_name: String) -> Self {
        Self { key: key(schedule, prefix), own_name }
    }
}

fn key(schedule: &pb::Schedule, prefix: &str) -> String {
    let command = command(schedule);
    let (user, stdin) = match target(schedule) {
        Some(target) => (target.user.as_str(), &target.stdin[..]),
        None => ("", &[][..]),
    };
    hash(&[prefix.as_bytes(), user.as_bytes(), command.as_bytes(), stdin].join(&0))
}

/// Returns true if an import with this prefix made the schedule, by its name.
fn has_prefix(schedule: &pb::Schedule, prefix: &str) -> bool {
    let name = names::last(&schedule.name).strip_prefix(prefix);
    name.is_some_and(|name| name.starts_with(&crontab::program_name(command(schedule))))
}

fn target(schedule: &pb::Schedule) -> Option<&pb::CommandTarget> {
    match schedule.target.as_ref()?.target.as_ref()? {
        Target::Command(command) => Some(command),
        Target::Http(_) | Target::Container(_) | Target::Handler(_) => None,
    }
}

/// The command line, for any shell.
fn command(schedule: &pb::Schedule) -> &str {
    let Some(target) = target(schedule) else { return "" };
    if target.shell.is_empty() { target.argv.last().map_or("", String::as_str) } else { &target.shell }
}

/// Gives drafts the names of the schedules that belong to them already.
pub(super) async fn settle(
    client: &Client,
    namespace: &str,
    origin: &Origin,
    args: &ImportArgs,
    drafts: &mut [Draft],
) -> Result<(), ClientError> {
    let mut existing = imported(client, names::last(namespace), origin).await?;
    let is_taken_over = |schedule: &mut pb::Schedule| schedule.labels.contains_key(SOURCE_LABEL);
    let taken_over: Vec<_> = existing.extract_if(.., is_taken_over).collect();
    assign(drafts, &existing, origin, &args.prefix);
    remark_on_twins(drafts, &taken_over);
    Ok(())
}

/// Remarks on a schedule that has the command of a draft already, if only one of the two belongs to a hand-over.
pub(super) fn remark_on_twins(drafts: &mut [Draft], existing: &[pb::Schedule]) {
    let mut by_key = BTreeMap::<_, Vec<_>>::new();
    existing.iter().for_each(|schedule| by_key.entry(key(schedule, "")).or_default().push(schedule));
    for draft in drafts {
        let is_taken_over = |schedule: &pb::Schedule| schedule.labels.contains_key(SOURCE_LABEL);
        let mut twins = by_key.get(&key(&draft.schedule, "")).into_iter().flatten();
        let Some(twin) = twins.find(|twin| is_taken_over(twin) != is_taken_over(&draft.schedule)) else {
            continue;
        };
        let name = names::last(&twin.name);
        if is_taken_over(twin) {
            draft.remarks.note(format!("{name} has taken over this command. If the line is back on that host, it runs twice: give --take-over there again"));
        } else if twin.pause.is_some() {
            draft.remarks.note(format!(
                "{name} was imported with this command, and is paused. If it is this line, delete it"
            ));
        } else {
            draft.remarks.change("command", format!("{name} was imported with this command, and is active. If it is this line, delete it first"));
        }
    }
}

/// The schedules of a namespace that were imported from a kind of source.
pub(super) async fn imported(
    client: &Client,
    namespace: &str,
    origin: &Origin,
) -> Result<Vec<pb::Schedule>, ClientError> {
    let mut existing = Vec::new();
    let request = pb::ListSchedulesRequest {
        parent: format!("namespaces/{namespace}"),
        page_size: PAGE_SIZE,
        ..Default::default()
    };
    let mut pages = client.stream_schedules(request);
    while let Some(page) = pages.next().await.transpose()? {
        let imported = page.schedules.into_iter();
        existing.extend(imported.filter(|schedule| {
            schedule.labels.get(belfry_schedule::ORIGIN_LABEL).is_some_and(|from| from == origin.name)
        }));
    }
    Ok(existing)
}

/// The traits by which entries and schedules are compared.
struct Traits {
    key: String,
    /// The fingerprint of the import. A schedule keeps it when a user changes the schedule.
    imported: String,
    target: String,
    environment: String,
    timing: String,
    name: String,
}

impl Traits {
    fn of(schedule: &pb::Schedule, key: String, imported: String) -> Self {
        let environment = target(schedule).map(|target| &target.environment);
        Self {
            key,
            imported,
            target: schedule.target.as_ref().map(|target| hash(&target.encode_to_vec())).unwrap_or_default(),
            environment: format!("{environment:?}"),
            timing: timing(schedule),
            name: schedule.name.clone(),
        }
    }

    /// Returns `None` if the key of the draft is not among the `keys` of the existing schedules.
    fn of_draft(draft: &Draft, origin: &Origin, keys: &BTreeSet<&str>) -> Option<Self> {
        let key = (*keys.get(draft.identity.as_ref()?.key.as_str())?).to_owned();
        let timing = Some(draft.when.proto(false));
        let schedule = pb::Schedule { name: draft.name.clone(), timing, ..(*draft.schedule).clone() };
        let imported = fingerprint(&schedule, origin);
        Some(Self::of(&schedule, key, imported))
    }
}

/// An imported schedule.
struct Existing<'a> {
    schedule: &'a pb::Schedule,
    traits: Traits,
    /// True if the schedule was resumed after its import.
    is_in_use: bool,
}

impl<'a> Existing<'a> {
    fn of(schedule: &'a pb::Schedule, prefix: &str) -> Self {
        let label = |label: &str| schedule.labels.get(label).cloned();
        let key = label(LABEL).or_else(|| has_prefix(schedule, prefix).then(|| key(schedule, prefix)));
        let imported = label(FINGERPRINT_LABEL).unwrap_or_default();
        let is_waiting = schedule.pause.as_ref().is_some_and(|pause| {
            let mut all = schedule.status.iter().flat_map(|status| &status.holds);
            let longest = all.find(|hold| hold.reason == pause.reason).unwrap_or(pause);
            matches!(longest.kind(), pb::pause::Kind::Import | pb::pause::Kind::TakeOver)
        });
        let traits = Traits::of(schedule, key.unwrap_or_default(), imported);
        Self { schedule, traits, is_in_use: !is_waiting }
    }

    fn short_name(&self) -> &str {
        names::last(&self.schedule.name)
    }

    fn runs(&self) -> String {
        text::shortened(command(self.schedule), 60)
    }
}

fn assign(drafts: &mut [Draft], existing: &[pb::Schedule], origin: &Origin, prefix: &str) {
    let mut existing: Vec<_> = existing.iter().map(|schedule| Existing::of(schedule, prefix)).collect();
    // Try paused schedules first: if several match, they are the better guess.
    existing.sort_by_key(|existing| existing.is_in_use);
    let keys: BTreeSet<&str> = existing.iter().map(|existing| existing.traits.key.as_str()).collect();
    let traits: Vec<_> = drafts.iter().map(|draft| Traits::of_draft(draft, origin, &keys)).collect();
    let pairs = pairs(&traits, &existing);

    let mut taken = BTreeSet::new();
    for (draft, pair) in drafts.iter_mut().zip(&pairs) {
        if let Some(pair) = pair {
            draft.name.clone_from(&existing[*pair].schedule.name);
            taken.insert(draft.name.clone());
        }
    }
    let by_name: BTreeMap<&str, &Existing<'_>> =
        existing.iter().map(|existing| (existing.schedule.name.as_str(), existing)).collect();
    let mut in_use = BTreeMap::<&str, Vec<&Existing<'_>>>::new();
    for existing in existing.iter().filter(|existing| existing.is_in_use) {
        in_use.entry(&existing.traits.key).or_default().push(existing);
    }
    for (draft, _) in drafts.iter_mut().zip(&pairs).filter(|(_, pair)| pair.is_none()) {
        let Some(Identity { key, own_name }) = &draft.identity else { continue };
        let of_name = by_name.get(draft.name.as_str()).copied();
        // Without the label a changed command looks like another entry. Leave such a schedule alone.
        let may_be_its_own = |other: &Existing<'_>| {
            !other.is_in_use
                || (!other.schedule.labels.contains_key(LABEL) && !is_untouched(other.schedule, origin))
        };
        if let Some(other) = of_name.filter(|other| may_be_its_own(other) && !taken.contains(&draft.name)) {
            let (short, runs) = (other.short_name(), other.runs());
            draft.remarks.note(format!("{short} was imported for `{runs}`: --update gives it this command"));
            taken.insert(draft.name.clone());
            continue;
        }
        // Warn: if this is the same line after an edit, two schedules would do its work.
        let same_command = in_use.get(key.as_str()).into_iter().flatten().copied();
        let mut former = of_name.into_iter().chain(same_command);
        if let Some(other) = former.find(|other| !taken.contains(&other.schedule.name)) {
            let (short, runs) = (other.short_name(), other.runs());
            draft.remarks.note(format!(
                "{short} runs `{runs}`: this line gets a schedule of its own. If it is the same line with a new command or new settings, delete {short} before you resume this one"
            ));
        }
        let is_free = |name: &String| !taken.contains(name) && !by_name.contains_key(name.as_str());
        if !is_free(&draft.name) {
            let numbered = (2..).map(|number| format!("{own_name}-{number}"));
            let free = [own_name.clone()].into_iter().chain(numbered).find(is_free);
            draft.name = free.expect("there are more numbers than schedules");
        }
        taken.insert(draft.name.clone());
    }
}

/// Rounds of matching, the surest first. Each returns the traits that an entry and a schedule must share
/// beside the key.
const ROUNDS: [fn(&Traits) -> [&str; 2]; 10] = [
    |traits| [&traits.imported, ""],
    |traits| [&traits.target, &traits.timing],
    |traits| [&traits.target, &traits.name],
    |traits| [&traits.target, ""],
    |traits| [&traits.environment, &traits.timing],
    |traits| [&traits.environment, &traits.name],
    |traits| [&traits.environment, ""],
    |traits| [&traits.timing, ""],
    |traits| [&traits.name, ""],
    |_| ["", ""],
];
/// Rounds that ask for equal settings. Later rounds skip schedules in use (IDENTITY-2).
const ROUNDS_OF_EQUAL_SETTINGS: usize = 7;

/// The index of the schedule for each entry. No schedule belongs to two entries.
fn pairs(drafts: &[Option<Traits>], existing: &[Existing<'_>]) -> Vec<Option<usize>> {
    let (mut pairs, mut is_taken) = (vec![None; drafts.len()], vec![false; existing.len()]);
    for (round, traits_of) in ROUNDS.iter().enumerate() {
        let may_be_in_use = round < ROUNDS_OF_EQUAL_SETTINGS;
        let mut free: BTreeMap<(&str, [&str; 2]), Vec<usize>> = BTreeMap::new();
        for (index, candidate) in existing.iter().enumerate().rev() {
            if !is_taken[index] && (may_be_in_use || !candidate.is_in_use) {
                let traits = &candidate.traits;
                free.entry((&traits.key, traits_of(traits))).or_default().push(index);
            }
        }
        for (draft, pair) in drafts.iter().zip(&mut pairs).filter(|(_, pair)| pair.is_none()) {
            let Some(traits) = draft else { continue };
            if let Some(index) = free.get_mut(&(&traits.key, traits_of(traits))).and_then(Vec::pop) {
                is_taken[index] = true;
                *pair = Some(index);
            }
        }
    }
    pairs
}

fn timing(schedule: &pb::Schedule) -> String {
    let timing = schedule.timing.as_ref();
    let rule = timing.and_then(|timing| timing.include.first()).and_then(|rule| rule.rule.as_ref());
    match rule {
        Some(pb::rule::Rule::Cron(cron)) => {
            let zone = timing.map_or("", |timing| timing.time_zone.as_str());
            format!("{} {}", cron.expression, text::zone_or_utc(zone))
        }
        Some(_) | None => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apply::labelled;
    use crate::plan::{Remarks, Rule, When};

    const ORIGIN: Origin = Origin {
        name: "crontab",
        nothing: "",
        has_names: false,
        is_of_a_host: false,
        paths: &["timing", "target"],
    };

    fn schedule(name: &str, time: &str, command: &str) -> pb::Schedule {
        let cron = pb::Cron { expression: time.to_owned(), ..Default::default() };
        let command = pb::CommandTarget { shell: command.to_owned(), ..Default::default() };
        pb::Schedule {
            name: format!("namespaces/n/schedules/{name}"),
            timing: Some(pb::Timing {
                include: vec![pb::Rule { rule: Some(pb::rule::Rule::Cron(cron)) }],
                ..Default::default()
            }),
            target: Some(pb::Target { target: Some(Target::Command(command)) }),
            ..Default::default()
        }
    }

    fn draft(name: &str, time: &str, command: &str) -> Draft {
        let schedule = schedule(name, time, command);
        Draft {
            place: String::new(),
            name: schedule.name.clone(),
            identity: Some(Identity::of(&schedule, "", format!("{}-own", schedule.name))),
            expression: time.to_owned(),
            what: command.to_owned(),
            schedule: Box::new(schedule),
            when: When {
                rule: Rule::Cron(time.to_owned()),
                time_zone: "UTC".to_owned(),
                source: None,
                start: None,
                end: None,
                spread: None,
            },
            remarks: Remarks::default(),
            pause: None,
        }
    }

    /// A schedule as an import leaves it, or resumed if `state` is `ACTIVE`.
    fn imported(name: &str, time: &str, command: &str, state: &str) -> pb::Schedule {
        let schedule = labelled(&schedule(name, time, command), &ORIGIN);
        let kind = pb::pause::Kind::Import.into();
        let pause = (state != "ACTIVE").then(|| pb::Pause { kind, ..Default::default() });
        pb::Schedule { pause, ..schedule }
    }

    fn assigned(mut drafts: Vec<Draft>, existing: &[pb::Schedule]) -> Vec<String> {
        assign(&mut drafts, existing, &ORIGIN, "");
        drafts.iter().map(|draft| names::last(&draft.name).to_owned()).collect()
    }

    /// IDENTITY-1
    #[test]
    fn entries_keep_their_schedules_when_others_go() {
        let existing = [
            imported("sync", "1 1 * * *", "/sync /a", "ACTIVE"),
            imported("sync-2", "2 2 * * *", "/sync /b", "PAUSED"),
            imported("sync-3", "3 3 * * *", "/sync /c", "PAUSED"),
        ];
        let drafts = vec![draft("sync-b", "2 2 * * *", "/sync /b"), draft("sync-c", "4 4 * * *", "/sync /c")];
        assert_eq!(assigned(drafts, &existing), ["sync-2", "sync-3"]);
        // Two entries with one command are told apart by their times, then by their pauses.
        let existing = [
            imported("sync", "1 1 * * *", "/sync /a", "ACTIVE"),
            imported("sync-2", "2 2 * * *", "/sync /a", "PAUSED"),
        ];
        assert_eq!(assigned(vec![draft("sync", "2 2 * * *", "/sync /a")], &existing), ["sync-2"]);
        assert_eq!(assigned(vec![draft("sync-x", "3 3 * * *", "/sync /a")], &existing), ["sync-2"]);
    }

    /// IDENTITY-2
    #[test]
    fn a_schedule_in_use_is_not_given_to_another_entry() {
        let entry = || vec![draft("sync", "2 2 * * *", "/sync /b")];
        assert_eq!(assigned(entry(), &[imported("sync", "1 1 * * *", "/sync /a", "ACTIVE")]), ["sync-own"]);
        assert_eq!(assigned(entry(), &[imported("sync", "1 1 * * *", "/sync /a", "PAUSED")]), ["sync"]);
        // This schedule belongs to another machine.
        assert_eq!(assigned(entry(), &[imported("web1-sync", "2 2 * * *", "/sync /b", "ACTIVE")]), ["sync"]);
    }
}
