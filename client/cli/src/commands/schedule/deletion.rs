//! The order in which schedules are deleted: each goes after those that name it in `after`.

use std::collections::BTreeMap;
use std::time::Instant;

use belfry_schedule::after;
use belfry_sdk::{Client, pb};

use crate::commands::common::DELETED_TOGETHER;
use crate::commands::consequences::{FEW_SUBJECTS, has_checked_enough, not_checked};
use crate::output::warning;
use crate::text;

/// Some schedules to delete.
pub(crate) struct Order {
    pub(super) statuses: BTreeMap<String, pb::ScheduleStatus>,
    /// Those of one round can be deleted side by side.
    rounds: Vec<Vec<String>>,
}

impl Order {
    pub(crate) async fn read(client: &Client, names: &[String]) -> Self {
        let statuses = statuses(client, names).await;
        let reversed = |name: &String| {
            let dependents = statuses.get(name).into_iter().flat_map(|status| &status.dependents);
            let after = dependents.map(|name| pb::After { schedule: name.clone(), ..Default::default() });
            pb::Schedule { name: name.clone(), after: after.collect(), ..Default::default() }
        };
        let rounds = after::in_rounds(names.iter().map(reversed).collect(), |it| Some(it));
        let rounds = rounds.into_iter().map(|round| round.into_iter().map(|it| it.name).collect()).collect();
        Self { statuses, rounds }
    }

    /// The names for one call after the other.
    pub(crate) fn batches(&self) -> impl Iterator<Item = &[String]> {
        self.rounds.iter().flat_map(|round| round.chunks(DELETED_TOGETHER))
    }

    /// The consequences of the deletions, each of which is `like` this one. The deletions themselves report all errors.
    pub(crate) async fn consequences(
        &self,
        client: &Client,
        like: &pb::DeleteScheduleRequest,
        lets_go: impl Fn(&str) -> bool,
    ) -> Vec<pb::Consequences> {
        let check = |name: &&String| pb::DeleteScheduleRequest {
            name: (*name).clone(),
            assumed_schedules: self.assumed(name, true, &lets_go),
            ..like.clone()
        };
        let mut all = Vec::new();
        let began = Instant::now();
        let mut done = 0;
        for names in self.statuses.keys().collect::<Vec<_>>().chunks(FEW_SUBJECTS) {
            if has_checked_enough(done, began) {
                all.push(not_checked(self.statuses.len() - done));
                break;
            }
            done += names.len();
            match client.explain_deletions(names.iter().map(check).collect()).await {
                Ok(more) => all.extend(more),
                Err(error) => {
                    warning(&format!("the consequences are not known: {error}"));
                    break;
                }
            }
        }
        all
    }

    /// For a check: the dependents of a schedule that would be deleted before it, or that `lets_go` of it.
    pub(crate) fn assumed(&self, name: &str, is_check: bool, lets_go: impl Fn(&str) -> bool) -> Vec<String> {
        let dependents = self.statuses.get(name).into_iter().flat_map(|it| &it.dependents);
        let goes = |dependent: &&String| {
            let dependent = format!("namespaces/{}/schedules/{dependent}", text::namespace_of(name));
            self.statuses.contains_key(&dependent) || lets_go(&dependent)
        };
        if is_check { dependents.filter(goes).cloned().collect() } else { Vec::new() }
    }
}

/// The statuses of those schedules that can be read. The change itself reports the errors of the others.
pub(super) async fn statuses(client: &Client, names: &[String]) -> BTreeMap<String, pb::ScheduleStatus> {
    let mut statuses = BTreeMap::new();
    for names in names.chunks(DELETED_TOGETHER) {
        let found = client.batch_get_schedules(names.to_vec()).await.into_iter().flatten().flatten();
        statuses.extend(found.filter_map(|schedule| Some((schedule.name, schedule.status?))));
    }
    statuses
}
