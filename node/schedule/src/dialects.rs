//! Rewrites the cron expressions of other dialects. No dialect is stored, so every client can read the result.

use belfry_proto::v1 as pb;
use belfry_timing::foreign::robfig::{Schedule, Seconds, split_zone};
use belfry_timing::foreign::spring;
use pb::cron::Dialect;
use pb::rule::Rule as RuleKind;

use crate::{Violations, duration, parse_calendar_rule};

/// The timing with each rule in Belfry's own form, and otherwise as it was written.
pub fn without_dialects(mut timing: pb::Timing) -> Result<pb::Timing, Violations> {
    let mut found = Violations::default();
    let is_read = rewrite(crate::timing::FIELD, &mut timing, &mut found);
    found.or(is_read.then_some(timing))
}

/// Gives each rule of another dialect Belfry's form, and the timing the zone that such a rule names. Returns false after
/// a mistake.
pub(crate) fn rewrite(field: &str, timing: &mut pb::Timing, found: &mut Violations) -> bool {
    let (before, mut named) = (found.count(), None);
    for (list, rules) in [("include", &mut timing.include), ("exclude", &mut timing.exclude)] {
        for (index, rule) in rules.iter_mut().enumerate() {
            let Some(RuleKind::Cron(cron)) = &rule.rule else { continue };
            let read = match Dialect::try_from(cron.dialect) {
                Ok(Dialect::Unspecified) => continue,
                Ok(_) if cron.expression.len() > EXPRESSION_BYTES_MAX => {
                    Err(format!("is longer than {EXPRESSION_BYTES_MAX} bytes"))
                }
                Ok(Dialect::Robfig) => robfig(cron),
                Ok(Dialect::Spring) => spring(cron).map(|kind| (None, kind)),
                Err(_) => Err("has a dialect that this release does not know".to_owned()),
            };
            let field = format_args!("{field}.{list}[{index}].cron.expression");
            match read {
                Ok((Some(zone), _)) if named.as_ref().is_some_and(|named| *named != zone) => {
                    found.add(field, "names another zone than a rule before it: a timing has one zone");
                }
                Ok((zone, kind)) => (named, rule.rule) = (zone.or(named.take()), Some(kind)),
                Err(why) => found.add(field, why),
            }
        }
    }
    if let Some(zone) = named {
        timing.time_zone = zone;
    }
    found.count() == before
}

/// The zone and the rule of an expression of robfig/cron. The number of its fields says whether it has seconds.
fn robfig(cron: &pb::Cron) -> Result<(Option<String>, RuleKind), String> {
    let (zone, text) = split_zone(&cron.expression);
    let seconds = if text.split_whitespace().count() > 5 { Seconds::First } else { Seconds::None };
    let kind = match Schedule::parse(text, seconds).map_err(|why| format!("robfig/cron refuses it: {why}"))? {
        Schedule::Every(every) => {
            RuleKind::Interval(pb::Interval { every: Some(duration(every)), phase: None })
        }
        Schedule::Cron(_, expression) => {
            RuleKind::Cron(pb::Cron { expression, allow_never: cron.allow_never, ..Default::default() })
        }
    };
    // Go calls the zone of the process `Local`, and the SDK has put that into the timing.
    Ok((zone.filter(|zone| *zone != "Local").map(str::to_owned), kind))
}

fn spring(cron: &pb::Cron) -> Result<RuleKind, String> {
    let allow_never = cron.allow_never;
    Ok(match spring::rule(&cron.expression)? {
        spring::Rule::Cron(expression) => {
            RuleKind::Cron(pb::Cron { expression, allow_never, ..Default::default() })
        }
        spring::Rule::Quartz(expression) => RuleKind::Quartz(pb::Quartz { expression, allow_never }),
        spring::Rule::Calendar(text) => {
            RuleKind::Calendar(parse_calendar_rule(&text).map_err(|why| why.to_string())?)
        }
    })
}

/// Limit of a foreign expression. A list of all values of each field is shorter.
const EXPRESSION_BYTES_MAX: usize = 1024;
