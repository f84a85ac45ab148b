//! The timing and the links of a schedule in one English phrase, for lists and headings.

use belfry_proto::v1 as pb;
use belfry_timing::{HashSeed, NeverFiring, TimeZone};
use pb::after::When;
use pb::calendar_use::Mode;

use super::timing::{rule_in_short, working_days};
use crate::Violations;
use crate::compile::Rules;

/// Rules or links that a phrase names: as many as fit a row of a list. More are counted.
const NAMED_MAX: usize = 3;

/// The phrase of a stored schedule: `at 02:30 every day, after load`. It names no zone, start or end.
pub fn of(schedule: &pb::Schedule) -> String {
    let mut parts = schedule.timing.as_ref().map(timing).unwrap_or_default();
    if !schedule.after.is_empty() {
        parts.push(format!("after {}", listed(&schedule.after, link)));
    }
    parts.join(", ")
}

fn timing(timing: &pb::Timing) -> Vec<String> {
    if crate::is_by_hand(timing) {
        return vec!["by hand".to_owned()];
    }
    let mut parts = Vec::new();
    if !timing.include.is_empty() {
        parts.push(listed(&timing.include, rule) + &working_days(timing));
    }
    if !timing.exclude.is_empty() {
        parts.push(format!("except {}", listed(&timing.exclude, rule)));
    }
    for used in &timing.calendars {
        match used.mode() {
            Mode::Include => parts.push(format!("only in calendar {}", used.calendar)),
            Mode::Exclude => parts.push(format!("not in calendar {}", used.calendar)),
            Mode::Freeze | Mode::Unspecified => {}
        }
    }
    parts
}

fn rule(rule: &pb::Rule) -> String {
    // The words do not depend on the zone, and every `H` of a stored rule is resolved.
    let rules = Rules { zone: &TimeZone::utc(), seed: HashSeed::new("", ""), never: NeverFiring::Allow };
    match rules.compile(format_args!(""), rule, &mut Violations::default()) {
        Some(compiled) => compiled.phrase(),
        // A fixed delay, or a rule of a newer release.
        None => rule_in_short(rule),
    }
}

fn link(after: &pb::After) -> String {
    match after.when() {
        When::Unspecified | When::Succeeded => after.schedule.clone(),
        When::Ended => format!("any end of {}", after.schedule),
        When::Failed => format!("a failure of {}", after.schedule),
    }
}

fn listed<T>(all: &[T], words: fn(&T) -> String) -> String {
    let mut named: Vec<String> = all.iter().take(NAMED_MAX).map(words).collect();
    if all.len() > NAMED_MAX {
        named.push(format!("{} more", all.len() - NAMED_MAX));
    }
    let last = named.pop().unwrap_or_default();
    if named.is_empty() { last } else { format!("{} and {last}", named.join(", ")) }
}

#[cfg(test)]
mod tests {
    use pb::rule::Rule;

    use super::*;

    fn phrase(rule: Option<Rule>, links: &[(&str, When)]) -> String {
        let include = rule.into_iter().map(|rule| pb::Rule { rule: Some(rule) }).collect();
        let link =
            |(name, when): &(&str, When)| pb::After { schedule: (*name).to_owned(), when: (*when).into() };
        of(&pb::Schedule {
            timing: Some(pb::Timing { include, ..Default::default() }),
            after: links.iter().map(link).collect(),
            ..Default::default()
        })
    }

    fn cron(expression: &str) -> Rule {
        Rule::Cron(pb::Cron { expression: expression.into(), ..Default::default() })
    }

    #[test]
    fn rules_read_as_english() {
        let minute = Some(prost_types::Duration { seconds: 60, nanos: 0 });
        let month_end = crate::compile::parse_calendar_rule("workdays=-1 times=18:00").unwrap();
        for (rule, expected) in [
            (cron("0 9 * * 1-5"), "at 09:00 on Monday to Friday"),
            (Rule::Calendar(month_end), "at 18:00 on the last working day of the month"),
            (Rule::Interval(pb::Interval { every: minute, phase: None }), "every 1m"),
            (Rule::FixedDelay(pb::FixedDelay { delay: minute }), "1m after the last run"),
            (crate::by_hand(), "by hand"),
        ] {
            assert_eq!(phrase(Some(rule), &[]), expected);
        }
    }

    #[test]
    fn links_follow_the_rules_and_many_are_counted() {
        let links = ["a", "b", "c", "d", "e"].map(|name| (name, When::Succeeded));
        assert_eq!(phrase(Some(cron("30 2 * * *")), &links[..2]), "at 02:30 every day, after a and b");
        assert_eq!(phrase(None, &links), "after a, b, c and 2 more");
        assert_eq!(phrase(None, &[("post", When::Failed)]), "after a failure of post");
    }
}
