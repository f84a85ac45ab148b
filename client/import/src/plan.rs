//! The plan for one entry of another scheduler: its schedule, and the remarks on it.

use std::collections::BTreeMap;

use belfry_schedule::holds::IMPORTED;
use belfry_schedule::{Limits, Reader, Violations, names};
use belfry_sdk::pb;
use belfry_timing::{HashSeed, NeverFiring, TimeZone, Timing};
use serde::Serialize;

use super::apply::Outcome;
use super::compare::{Difference, Fires, compare};
use super::dialect::Source;
use super::identity::Identity;

/// Fires shown per schedule in documents: enough to compare with the other scheduler's own list.
const FIRES_SHOWN: usize = 5;

/// An entry as its reader understood it.
pub(super) struct Draft {
    /// The place of the entry in the input.
    pub(super) place: String,
    /// The resource name of the schedule.
    pub(super) name: String,
    /// The identity of an entry without a name.
    pub(super) identity: Option<Identity>,
    /// The timing as the source writes it.
    pub(super) expression: String,
    /// The command, for people.
    pub(super) what: String,
    /// The schedule without its name, its timing and its origin. It is large, and drafts are moved often.
    pub(super) schedule: Box<pb::Schedule>,
    pub(super) when: When,
    pub(super) remarks: Remarks,
    /// The reason why the entry does not run at the source either, if so.
    pub(super) pause: Option<String>,
}

/// The fires of a draft, in Belfry and at the source.
pub(super) struct When {
    pub(super) rule: Rule,
    pub(super) time_zone: String,
    /// `None` if the source fires at random, so that there is nothing to compare with.
    pub(super) source: Option<Source>,
    pub(super) start: Option<i64>,
    pub(super) end: Option<i64>,
    pub(super) spread: Option<std::time::Duration>,
}

/// The rule of a draft.
pub(super) enum Rule {
    Cron(String),
    Every {
        every: std::time::Duration,
        phase: std::time::Duration,
    },
    At(i64),
    /// Rules as the contract has them.
    Declared(Vec<pb::rule::Rule>),
}

/// Remarks on an entry, from bad to good.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Remarks {
    /// Fields with another meaning in Belfry.
    pub changes: Vec<Change>,
    /// Fields that Belfry has no place for.
    pub not_carried: Vec<String>,
    /// Notes on fields that keep their meaning in another form.
    pub notes: Vec<String>,
}

/// A field with another meaning in Belfry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Change {
    /// Its name at the source.
    pub field: String,
    /// The difference, in words.
    pub meaning: String,
}

impl Remarks {
    pub(super) fn change(&mut self, field: &str, meaning: impl Into<String>) {
        self.changes.push(Change { field: field.to_owned(), meaning: meaning.into() });
    }

    pub(super) fn note(&mut self, note: impl Into<String>) {
        self.notes.push(note.into());
    }
}

/// An entry that does not become a schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Rejected {
    /// The place of the entry in the input.
    pub place: String,
    /// The entry's text or name.
    pub text: String,
    /// The reason, and the alternative.
    pub reason: String,
}

/// An entry that can become a schedule.
#[derive(Debug, Serialize)]
pub struct Plan {
    /// The place of the entry in the input.
    pub place: String,
    /// The resource name of the schedule.
    pub name: String,
    pub(super) expression: String,
    /// The rule as Belfry writes it.
    pub timing: String,
    /// The zone of the rule.
    pub time_zone: String,
    /// The command, for people.
    pub command: String,
    /// The next fires.
    pub next: Vec<Instant>,
    /// Remarks on its fields.
    #[serde(flatten)]
    pub remarks: Remarks,
    /// The fires that differ from those of the source.
    pub differences: Vec<Difference>,
    /// The result of `--apply`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<Outcome>,
    #[serde(skip)]
    pub(super) definition: Box<pb::Schedule>,
    #[serde(skip)]
    pub(super) pause_reason: String,
}

impl Plan {
    /// The timing for a table. Documents keep the expression of a schedule that runs by hand.
    pub fn shown_timing(&self) -> String {
        match &self.definition.timing {
            Some(timing) if belfry_schedule::is_by_hand(timing) => {
                belfry_schedule::words::timing::shown(timing)
            }
            Some(_) | None => self.timing.clone(),
        }
    }

    /// Computes the fires of a draft and compares them.
    pub(super) fn of(
        draft: Draft,
        origin: &str,
        now: i64,
        outlooks: &mut Outlooks,
    ) -> Result<Self, Rejected> {
        let outlook = outlooks.of(&draft, now);
        let Draft { place, name, identity: _, expression, what, schedule, when, mut remarks, pause } = draft;
        let Outlook { warnings, next, differences } = match outlook {
            Ok(outlook) => outlook,
            Err(reason) => return Err(Rejected { place, text: expression, reason }),
        };
        // A draft that runs after another one has that one's `when`, to show its next fires.
        let is_downstream = !schedule.after.is_empty();
        for warning in warnings {
            if !is_downstream && !remarks.notes.contains(&warning) {
                remarks.notes.push(warning);
            }
        }
        let mut definition = schedule;
        definition.name.clone_from(&name);
        // No source makes up for a period once a later run has succeeded.
        definition.liveness.get_or_insert_default().set_owes(pb::Owes::Latest);
        definition.timing = Some(match is_downstream {
            true => pb::Timing { time_zone: when.time_zone.clone(), ..Default::default() },
            false => when.proto(next.is_empty()),
        });
        // A dry run refuses what a node would refuse, as far as that does not depend on its configuration.
        let (seed, mut found) = (seed(&name), Violations::default());
        let reader =
            Reader { limits: Limits::UNKNOWN, seed, now: Some(now), stored: &pb::Schedule::default() };
        reader.schedule((*definition).clone(), &mut found);
        if let Err(refusal) = found.check() {
            return Err(Rejected { place, text: names::last(&name).to_owned(), reason: in_words(&refusal) });
        }
        let pause_reason = match pause {
            Some(why) => format!("{IMPORTED}{origin}; {why}"),
            None => format!("{IMPORTED}{origin}"),
        };
        Ok(Self {
            place,
            name,
            timing: if is_downstream { expression.clone() } else { when.shown() },
            expression,
            time_zone: when.time_zone,
            command: what,
            next: next.into_iter().map(Instant).collect(),
            remarks,
            differences,
            result: None,
            definition,
            pause_reason,
        })
    }

    /// Returns true if the schedule has the same meaning as its source.
    pub fn is_same(&self) -> bool {
        self.remarks.changes.is_empty() && self.remarks.not_carried.is_empty() && self.differences.is_empty()
    }
}

/// An instant in milliseconds, written as RFC 3339.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Instant(pub i64);

impl std::fmt::Display for Instant {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&belfry_timing::format_time(self.0))
    }
}

impl Serialize for Instant {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// The computed part of a plan.
#[derive(Clone)]
struct Outlook {
    warnings: Vec<String>,
    next: Vec<i64>,
    differences: Vec<Difference>,
}

/// A cache of outlooks. Large inputs repeat their expressions, and a comparison is most of the work.
#[derive(Default)]
pub(super) struct Outlooks(BTreeMap<OutlookKey, Outlook>);

/// Everything that an outlook depends on within one input: expression at the source, rule in Belfry, zone,
/// start, end, and true for a source that follows the local clock.
type OutlookKey = (String, String, String, Option<i64>, Option<i64>, Option<bool>);

impl Outlooks {
    fn of(&mut self, draft: &Draft, now: i64) -> Result<Outlook, String> {
        let when = &draft.when;
        let rule = when.shown();
        // Do not share rules with `H`: its value follows from the name.
        let is_shared = !rule.contains('H');
        let wall = when.source.as_ref().map(Source::follows_the_wall);
        let key = (draft.expression.clone(), rule, when.time_zone.clone(), when.start, when.end, wall);
        if is_shared && let Some(known) = self.0.get(&key) {
            return Ok(known.clone());
        }
        let timing = when.timing(&draft.name, now)?;
        let warnings = timing.warnings().iter().map(ToString::to_string).collect();
        let fires = Fires { timing, start: when.start, end: when.end };
        let next =
            std::iter::successors(fires.next(now), |fire| fires.next(*fire)).take(FIRES_SHOWN).collect();
        let differences = match &when.source {
            Some(source) => compare(source, &fires, &when.time_zone, now),
            None => Vec::new(),
        };
        let outlook = Outlook { warnings, next, differences };
        if is_shared {
            self.0.insert(key, outlook.clone());
        }
        Ok(outlook)
    }
}

impl When {
    /// A rule without a zone, bounds, or a source to compare it with.
    pub(super) fn in_utc(rule: Rule) -> Self {
        Self { rule, time_zone: "UTC".to_owned(), source: None, start: None, end: None, spread: None }
    }

    /// Holds an assumed zone against `seen`, a fire that the source has computed itself and names in `field`.
    pub(super) fn check_zone(&self, field: &str, seen: Option<i64>, remarks: &mut Remarks) {
        if let (Some(seen), Some(source @ Source::Robfig(..))) = (seen, &self.source)
            && source.fires(seen - 1000, seen, 1).is_empty()
        {
            let (seen, zone) = (Instant(seen), &self.time_zone);
            let meaning = format!(
                "{field} is {seen}, and the schedule does not fire then in {zone}: --assume-tz is wrong, unless the schedule was changed since"
            );
            remarks.change("zone", meaning);
        }
    }

    /// The rules as Belfry writes them.
    fn shown(&self) -> String {
        belfry_schedule::words::timing::short(&self.proto(false))
    }

    /// The timing as the contract has it.
    pub(super) fn proto(&self, never_fires: bool) -> pb::Timing {
        pb::Timing {
            include: self
                .rule
                .proto(never_fires)
                .into_iter()
                .map(|rule| pb::Rule { rule: Some(rule) })
                .collect(),
            time_zone: self.time_zone.clone(),
            start_time: self.start.map(belfry_schedule::timestamp),
            end_time: self.end.map(belfry_schedule::timestamp),
            spread: self.spread.map(belfry_schedule::duration),
            ..Default::default()
        }
    }

    pub(super) fn timing(&self, name: &str, now: i64) -> Result<Timing, String> {
        let zone = TimeZone::parse(&self.time_zone).map_err(|error| error.to_string())?;
        match &self.rule {
            Rule::Cron(expression) => Timing::parse_cron(expression, &zone, NeverFiring::Allow, &seed(name))
                .map_err(|error| error.to_string()),
            Rule::Every { every, phase } => Timing::every(*every, *phase).map_err(|error| error.to_string()),
            Rule::At(at) => Ok(Timing::at(*at)),
            Rule::Declared(rules) => match rules[..] {
                // Only the first instant is known in advance.
                [pb::rule::Rule::FixedDelay(pb::FixedDelay { delay: Some(delay) })] => {
                    Ok(Timing::at(now.saturating_add(delay.seconds.saturating_mul(1000))))
                }
                _ => belfry_schedule::compile_as_written(&self.proto(true), seed(name))
                    .map_err(|found| in_words(&found)),
            },
        }
    }
}

fn in_words(found: &Violations) -> String {
    found.all().iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
}

fn seed(name: &str) -> HashSeed {
    HashSeed::new(names::namespace_of(name), names::last(name))
}

impl Rule {
    fn proto(&self, allow_never: bool) -> Vec<pb::rule::Rule> {
        use pb::rule::Rule as RuleKind;
        match self {
            Rule::Cron(expression) => {
                vec![RuleKind::Cron(pb::Cron {
                    expression: expression.clone(),
                    allow_never,
                    ..Default::default()
                })]
            }
            Rule::Every { every, phase } => {
                let phase = (!phase.is_zero()).then(|| belfry_schedule::duration(*phase));
                vec![RuleKind::Interval(pb::Interval {
                    every: Some(belfry_schedule::duration(*every)),
                    phase,
                })]
            }
            Rule::At(at) => vec![RuleKind::AtTime(belfry_schedule::timestamp(*at))],
            Rule::Declared(rules) => rules.clone(),
        }
    }
}
