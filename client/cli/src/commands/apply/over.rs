//! Schedules of single instants that have passed (MANIFEST-6).

use std::collections::BTreeMap;

use belfry_apply::Document;
use belfry_sdk::pb::rule::Rule;
use belfry_sdk::{Client, ClientError, pb};

use super::Fate;
use crate::commands::timings::Timings;
use crate::exit::Failure;
use crate::names;
use crate::output::warning;
use crate::text;

/// The result of applying a document. It is a success if a schedule was refused only because its time has
/// passed.
pub(super) async fn or(
    client: &Client,
    document: &Document,
    result: Result<(Fate, Vec<String>), Failure>,
) -> Result<(Fate, Vec<String>), Failure> {
    match result {
        Err(failure) if is_over(client, document, &failure).await => {
            if !was_there(client, document.name()).await {
                warning(&format!(
                    "{}: its time has passed, and the ledger has no schedule of this name: if it never ran, give it a later time",
                    names::shown(document.name())
                ));
            }
            Ok((Fate::Over, Vec::new()))
        }
        result => result,
    }
}

/// Returns true if a schedule could not be created for one reason only: all of its instants have passed.
pub(super) async fn is_over(client: &Client, document: &Document, failure: &Failure) -> bool {
    let Some(schedule) = document.schedule().filter(|schedule| has_passed(schedule, text::now_millis()))
    else {
        return false;
    };
    if !is_about_instants(failure.refused_fields()) {
        return false;
    }
    let request = pb::GetScheduleRequest { name: schedule.name.clone() };
    matches!(client.get_schedule(request).await, Err(ClientError::NotFound(_)))
}

/// Returns true if every refused field is a single instant, and there is at least one.
fn is_about_instants(refused: &[String]) -> bool {
    let names_instant = |field: &String| field.ends_with(".at_time") || field.ends_with(".at_local_time");
    !refused.is_empty() && refused.iter().all(names_instant)
}

/// Tells a deleted schedule from one that never existed: the ledger keeps the runs of the former. If the
/// cluster does not answer, the schedule counts as deleted.
async fn was_there(client: &Client, name: &str) -> bool {
    let request = pb::ReportRunsRequest { parent: name.to_owned(), ..Default::default() };
    !matches!(client.report_runs(request).await, Err(ClientError::NotFound(_)))
}

/// Returns true if the schedule has only single instants and all of them lie before `now`.
fn has_passed(schedule: &pb::Schedule, now: i64) -> bool {
    let Some(timing) = schedule.timing.as_ref().filter(|timing| timing.calendars.is_empty()) else {
        return false;
    };
    let is_single = |rule: &pb::Rule| matches!(rule.rule, Some(Rule::AtTime(_) | Rule::AtLocalTime(_)));
    let compiled = || Timings::with(BTreeMap::new(), BTreeMap::new()).compile(schedule);
    !timing.include.is_empty()
        && timing.include.iter().all(is_single)
        && compiled().is_ok_and(|compiled| compiled.next(now).is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_single_instants_pass_for_good() {
        let schedule = |rules: Vec<Rule>| pb::Schedule {
            timing: Some(pb::Timing {
                include: rules.into_iter().map(|rule| pb::Rule { rule: Some(rule) }).collect(),
                time_zone: "Europe/Berlin".into(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let at = |seconds| Rule::AtTime(prost_types::Timestamp { seconds, nanos: 0 });
        let now = 1_700_000_000_000;
        let local = Rule::AtLocalTime("2023-11-14T23:00".into());
        assert!(has_passed(&schedule(vec![at(1_600_000_000), local]), now));
        assert!(!has_passed(&schedule(vec![at(1_600_000_000), at(1_800_000_000)]), now));
        assert!(!has_passed(
            &schedule(vec![Rule::Cron(pb::Cron { expression: "@daily".into(), ..Default::default() })]),
            now
        ));
        assert!(!has_passed(&schedule(vec![]), now));
    }
}
