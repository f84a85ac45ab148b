//! The order in which a resume makes up for a pause: upstream first.
//!
//! `hourly` and `daily --after hourly` were paused from 12:00 to 08:00. If `daily` were resumed first, it would find half
//! of its hours excused, and run without them.

use std::collections::{BTreeMap, BTreeSet};

use belfry_schedule::after;
use belfry_schedule::each::declared;
use belfry_sdk::{Client, ClientError, pb};

use crate::commands::common::DELETED_TOGETHER;

/// Sorts resource names, so that each comes after those upstream of it, also by way of schedules that are not among them.
pub(super) async fn sort_upstream_first(client: &Client, names: &mut [String]) -> Result<(), ClientError> {
    let mut asked: BTreeSet<String> = names.iter().map(|name| declared(name).to_owned()).collect();
    let mut next: Vec<String> = asked.iter().cloned().collect();
    let mut schedules = Vec::new();
    while !next.is_empty() {
        let batch = next.split_off(next.len().saturating_sub(DELETED_TOGETHER));
        // The resume itself reports a schedule that is missing.
        for found in client.batch_get_schedules(batch).await?.into_iter().flatten() {
            next.extend(after::named(&found).filter(|name| asked.insert(name.clone())));
            schedules.push(pb::Schedule { name: found.name, after: found.after, ..Default::default() });
        }
    }
    sort(names, schedules);
    Ok(())
}

fn sort(names: &mut [String], schedules: Vec<pb::Schedule>) {
    let mut depths = BTreeMap::new();
    for (depth, round) in after::in_rounds(schedules, |it| Some(it)).into_iter().enumerate() {
        depths.extend(round.into_iter().map(|schedule| (schedule.name, depth)));
    }
    names.sort_by_key(|name| depths.get(declared(name)).copied());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_item_goes_before_a_schedule_that_is_two_links_downstream() {
        let name = |name: &str| format!("namespaces/fin/schedules/{name}");
        let schedule = |own: &str, upstream: &[&str]| pb::Schedule {
            name: name(own),
            after: upstream.iter().map(|link| after::parse(link).unwrap()).collect(),
            ..Default::default()
        };
        let mut names = ["daily", "hourly@lyon"].map(name);
        sort(
            &mut names,
            vec![schedule("daily", &["load"]), schedule("hourly", &[]), schedule("load", &["hourly"])],
        );
        assert_eq!(names, ["hourly@lyon", "daily"].map(name));
    }
}
