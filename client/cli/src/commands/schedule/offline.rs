//! Evaluates timings without a cluster, by the code that the cluster uses.
//!
//! An invalid rule exits with code 2, as every invalid value does.

use belfry_schedule::{INVALID_CRON, Limits, Reader, Violations};
use belfry_sdk::pb;
use belfry_timing::{HashSeed, NeverFiring, TimeZone, Timing};
use clap::Args;

use super::definition::TimingArgs;
use crate::commands::Context;
use crate::exit::Failure;
use crate::output::prose;
use crate::output::view::{TimingView, timing};
use crate::text;
use crate::times::{Clock, Toward};

/// A timing on the command line. Options that need a cluster are hidden, and refused with a hint at the
/// alternative.
#[derive(Debug, Args)]
#[command(
    mut_arg("delay", |arg| arg.hide(true)),
    mut_arg("calendar", |arg| arg.hide(true)),
    mut_arg("exclude_calendar", |arg| arg.hide(true)),
    mut_arg("freeze_calendar", |arg| arg.hide(true))
)]
pub(super) struct SpecArgs {
    /// Cron expression, as for --cron.
    #[arg(value_name = "EXPR")]
    expression: Option<String>,
    #[command(flatten)]
    timing: TimingArgs,
    /// Name of the schedule that the timing is for. It determines the value of `H`.
    #[arg(long = "for", value_name = "NAME", default_value = "", hide_default_value = true)]
    schedule: String,
}

/// A parsed timing.
pub(super) struct Spec {
    pub(super) timing: Timing,
    pub(super) zone: TimeZone,
    /// The timing as the contract has it, with every `H` resolved.
    declared: pb::Timing,
}

impl SpecArgs {
    pub(super) fn read(&self, context: &Context) -> Result<Spec, Failure> {
        let mut declared = None;
        self.timing.clone().with_cron(self.expression.as_ref()).apply(&mut declared)?;
        let declared = declared.filter(|timing| !timing.include.is_empty());
        let declared = declared.ok_or_else(|| {
            Failure::usage(
                "say when: an expression, --cron EXPR, --quartz EXPR, --every DURATION, --at TIME, --at-local CIVIL or --calendar-rule RULE",
            )
        })?;
        if let Some(used) = declared.calendars.first() {
            return Err(Failure::usage(format!(
                "calendar {} is in the cluster: ask it with `belfry schedule create NAME … --dry-run`",
                used.calendar
            )));
        }
        if declared.include.iter().any(|rule| matches!(rule.rule, Some(pb::rule::Rule::FixedDelay(_)))) {
            return Err(Failure::usage(
                "--delay counts from the end of a run: without a run there is nothing to show",
            ));
        }
        let seed = match self.schedule.as_str() {
            "" => HashSeed::new(&context.global.namespace, ""),
            name => {
                let name = context.schedule(name)?;
                HashSeed::new(text::namespace_of(&name), text::short_name(&name))
            }
        };
        let written = belfry_schedule::without_dialects(declared)?;
        let declared = normal(&written, seed)?;
        // The warnings quote the steps of `H/7`, which the normal form has resolved.
        let timing = belfry_schedule::compile_as_written(&written, seed)?;
        let zone = TimeZone::parse(&declared.time_zone).map_err(|error| Failure::usage(error.to_string()))?;
        Ok(Spec { timing, zone, declared })
    }
}

/// Brings a timing into its normal form, or refuses it.
fn normal(written: &pb::Timing, seed: HashSeed) -> Result<pb::Timing, Failure> {
    let unknown = pb::Schedule::default();
    let reader = Reader { limits: Limits::UNKNOWN, seed, now: None, stored: &unknown };
    let mut found = Violations::default();
    let read = reader.timing(Some(written.clone()), &mut found);
    found.or(read).map_err(|found| refused(written, found, &seed))
}

/// The timing in words, one sentence each. Calendars are named but not read.
pub(super) fn in_words(declared: &pb::Timing) -> Vec<String> {
    let mut sentences = match belfry_schedule::compile(declared, &[]) {
        Ok(_) if belfry_schedule::is_by_hand(declared) => vec!["Only when it is triggered.".to_owned()],
        Ok(timing) => sentences(&timing.describe()),
        // This is a fixed delay, or a rule of a newer cluster.
        Err(_) => vec![format!("{}.", timing::short(declared))],
    };
    sentences.extend(timing::beside(declared).into_iter().map(|text| format!("{text}.")));
    sentences
}

fn sentences(text: &str) -> Vec<String> {
    text.split_inclusive(". ").map(|sentence| sentence.trim().to_owned()).collect()
}

/// Refuses a timing in the words of a cluster. A wrong cron expression is shown with a caret under the
/// mistake.
fn refused(given: &pb::Timing, found: Violations, seed: &HashSeed) -> Failure {
    let never = |is_allowed| if is_allowed { NeverFiring::Allow } else { NeverFiring::Refuse };
    let utc = TimeZone::utc();
    let wrong = given.include.iter().chain(&given.exclude).find_map(|rule| match &rule.rule {
        Some(pb::rule::Rule::Cron(pb::Cron { expression, allow_never, .. })) => {
            Some((expression, Timing::parse_cron(expression, &utc, never(*allow_never), seed).err()?))
        }
        Some(pb::rule::Rule::Quartz(pb::Quartz { expression, allow_never })) => {
            Some((expression, Timing::parse_quartz(expression, &utc, never(*allow_never)).err()?))
        }
        _other => None,
    });
    match (found.all(), wrong) {
        ([only], Some((text, error))) if only.reason == INVALID_CRON => {
            let failure = Failure::usage(format!("{error}{}", name_hint(text)));
            match error.column() {
                Some(column) => failure.with_caret(text, column),
                None => failure,
            }
        }
        (_, _) => found.into(),
    }
}

impl Spec {
    /// Parses the instant of a flag in the zone of the timing. Without the flag it is now.
    pub(super) fn instant(&self, time: Option<&String>) -> Result<i64, Failure> {
        let clock = Clock { zone: self.zone.clone(), now: text::now_millis() };
        time.map_or(Ok(clock.now), |time| clock.read(time, Toward::Future))
    }

    /// The timing as documents show it.
    pub(super) fn view(&self) -> TimingView {
        self.declared.clone().into()
    }

    /// Tells the user the value of every `H`, and that a spread delays the runs.
    pub(super) fn remark(&self, args: &SpecArgs) {
        for rule in &self.declared.include {
            let Some(pb::rule::Rule::Cron(cron)) = &rule.rule else { continue };
            let (written, resolved) = (&cron.expression, &cron.resolved_expression);
            if written.trim() != resolved.trim() {
                prose(&format!("`{written}` is `{resolved}` for the schedule {:?}", args.schedule));
            }
        }
        if let Some(spread) = self.declared.spread.as_ref().map(text::duration) {
            prose(&format!(
                "each begins up to {spread} later, by an offset that is chosen when the schedule is created"
            ));
        }
    }

    /// The timing in words, one sentence each.
    pub(super) fn words(&self) -> Vec<String> {
        sentences(&self.timing.describe())
    }

    /// Warnings about surprises in the timing, seen from an instant.
    pub(super) fn warnings(&self, from: i64) -> Vec<String> {
        let warnings = self.timing.warnings().iter().map(ToString::to_string);
        warnings.chain(self.timing.warnings_from(from).iter().map(ToString::to_string)).collect()
    }

    /// Describes the effect of a clock change on a fire, if any.
    pub(super) fn mark(&self, fire: i64) -> Option<String> {
        self.timing.mark(fire).map(|mark| mark.to_string())
    }
}

/// A hint for a user who gave the name of a schedule instead of an expression.
fn name_hint(expression: &str) -> String {
    let is_name = expression.starts_with(|first: char| first.is_ascii_alphabetic())
        && expression.chars().all(|each| each.is_ascii_alphanumeric() || "-_.".contains(each));
    if is_name {
        format!("; for the schedule of that name: `belfry schedule describe {expression}`")
    } else {
        String::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(rules: Vec<pb::rule::Rule>, more: pb::Timing) -> Vec<String> {
        let include = rules.into_iter().map(|rule| pb::Rule { rule: Some(rule) }).collect();
        in_words(&pb::Timing { include, ..more })
    }

    #[test]
    fn a_name_in_place_of_an_expression_is_noticed() {
        assert!(name_hint("backup").contains("schedule describe backup"));
        for expression in ["* * * * *", "@daily", "0 3 * * *", "5", ""] {
            assert_eq!(name_hint(expression), "", "{expression}");
        }
    }

    #[test]
    fn a_caret_stands_under_the_mistake_with_allow_never_too() {
        for allow_never in [false, true] {
            let cron = pb::Cron { expression: "0 61 * * *".into(), allow_never, ..Default::default() };
            let include = vec![pb::Rule { rule: Some(pb::rule::Rule::Cron(cron)) }];
            let timing = pb::Timing { include, ..Default::default() };
            let refused = normal(&timing, HashSeed::new("default", "")).unwrap_err().report();
            assert!(refused.ends_with("\n    0 61 * * *\n      ^\n"), "{refused}");
        }
    }

    #[test]
    fn timings_are_told_in_sentences_with_what_only_a_cluster_knows_by_name() {
        use pb::rule::Rule;
        let cron = |expression: &str, resolved: &str| {
            Rule::Cron(pb::Cron {
                expression: expression.into(),
                resolved_expression: resolved.into(),
                ..Default::default()
            })
        };
        let berlin = || pb::Timing { time_zone: "Europe/Berlin".into(), ..Default::default() };
        let fixed = words(vec![cron("H 3 * * *", "7 3 * * *")], berlin());
        assert_eq!(fixed[0], "At 03:07 every day in Europe/Berlin time.");
        assert!(fixed.len() == 2 && fixed[1].starts_with("When the clocks change, a skipped"), "{fixed:?}");
        let used = pb::CalendarUse { calendar: "holidays".into(), mode: 2 };
        let spread = Some(prost_types::Duration { seconds: 300, nanos: 0 });
        let narrowed = pb::Timing { calendars: vec![used], spread, ..Default::default() };
        let delay = prost_types::Duration { seconds: 3600, nanos: 0 };
        assert_eq!(
            words(vec![Rule::FixedDelay(pb::FixedDelay { delay: Some(delay) })], narrowed),
            [
                "1h after the last run.",
                "Not inside calendar holidays.",
                "Each begins up to 5m later, by an offset that is fixed per schedule."
            ]
        );
    }
}
