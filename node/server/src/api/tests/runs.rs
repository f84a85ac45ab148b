//! Runs: named, listed, and kept beyond their schedule.

use futures_util::StreamExt as _;

use super::*;
use crate::api::pages::{self, Place};

const NAME: &str = "namespaces/team/schedules/invoices";

async fn list(alone: &Alone, request: pb::ListRunsRequest) -> Result<pb::ListRunsResponse, Status> {
    alone.runs().list_runs(request).await.map(|answer| answer.into_inner())
}

fn of(parent: &str) -> pb::ListRunsRequest {
    pb::ListRunsRequest { parent: parent.into(), ..Default::default() }
}

#[belfry_limit::test(paused)]
async fn a_triggered_run_is_found_by_its_name() {
    let alone = Alone::start().await;
    let schedule = alone.create("team", "invoices").await;
    let run = alone.trigger(NAME).await;
    assert!(
        run.name.starts_with(&format!("{NAME}/runs/2")) && run.name.ends_with("Z-manual"),
        "{}",
        run.name
    );
    assert_eq!((run.state(), run.trigger()), (pb::run::State::Due, pb::run::Trigger::Manual));
    assert_eq!((run.schedule_uid.as_str(), run.actor.as_str()), (schedule.uid.as_str(), "ann"));
    let id = run.name.rsplit('/').next().unwrap();
    assert_eq!(run.idempotency_key, format!("{}-{id}", schedule.uid));
    let read = alone.runs().get_run(pb::GetRunRequest { name: run.name.clone() }).await.unwrap().into_inner();
    assert_eq!(pb::Run { period: None, ..read }, run);
    assert_eq!(alone.get(NAME).await.status.unwrap().due_count, 1);

    let missing = format!("{NAME}/runs/20200101T000000Z");
    let refused = alone.runs().get_run(pb::GetRunRequest { name: missing }).await.unwrap_err();
    assert_eq!(told(&refused), (Code::NotFound, "RUN_NOT_FOUND".into()));
    let refused =
        alone.runs().get_run(pb::GetRunRequest { name: format!("{NAME}/runs/now") }).await.unwrap_err();
    assert_eq!(fields(&refused), ["name"]);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_run_outlives_its_schedule_and_its_schedules_name() {
    let alone = Alone::start().await;
    alone.create("team", "invoices").await;
    let run = alone.trigger(NAME).await;
    alone.delete(NAME).await;
    let read = || async {
        alone.runs().get_run(pb::GetRunRequest { name: run.name.clone() }).await.unwrap().into_inner()
    };
    let cancelled = read().await;
    assert_eq!(
        (cancelled.state(), cancelled.reason()),
        (pb::run::State::Cancelled, pb::run::Reason::ScheduleDeleted)
    );
    let listed = list(&alone, of(NAME)).await.unwrap();
    assert_eq!(listed.runs.len(), 1);
    // The name is given to another schedule: the old run keeps its own.
    let again = alone.create("team", "invoices").await;
    assert_ne!(again.uid, run.schedule_uid);
    assert_eq!(read().await.schedule_uid, run.schedule_uid);
    assert_eq!(list(&alone, of(NAME)).await.unwrap().runs.len(), 0);
    let refused = list(&alone, of("namespaces/team/schedules/never")).await.unwrap_err();
    assert_eq!(told(&refused), (Code::NotFound, "SCHEDULE_NOT_FOUND".into()));
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn runs_are_listed_newest_first_page_by_page() {
    let alone = Alone::start().await;
    let mut made = Vec::new();
    for (namespace, id) in [("a", "x"), ("b", "x"), ("a", "y")] {
        alone.create(namespace, id).await;
    }
    for (namespace, id) in [("a", "x"), ("a", "y"), ("b", "x"), ("a", "x"), ("a", "x")] {
        made.push(alone.trigger(&format!("namespaces/{namespace}/schedules/{id}")).await.name);
    }
    made.reverse();
    let all = |parent: &str, states: Vec<i32>| {
        let mut request = pb::ListRunsRequest { page_size: 2, states, ..of(parent) };
        let alone = &alone;
        async move {
            let mut names = Vec::new();
            loop {
                let page = list(alone, request.clone()).await.unwrap();
                assert!(page.runs.len() <= 2);
                names.extend(page.runs.into_iter().map(|run| run.name));
                if page.next_page_token.is_empty() {
                    return names;
                }
                request.page_token = page.next_page_token;
            }
        }
    };
    let within = |part: &str| made.iter().filter(|name| name.starts_with(part)).cloned().collect::<Vec<_>>();
    assert_eq!(all("namespaces/-/schedules/-", vec![]).await, made);
    assert_eq!(all("namespaces/a/schedules/-", vec![]).await, within("namespaces/a/"));
    assert_eq!(all("namespaces/a/schedules/x", vec![]).await, within("namespaces/a/schedules/x/"));
    let due = pb::run::State::Due.into();
    assert_eq!(all("namespaces/a/schedules/-", vec![due]).await.len(), 4);
    assert_eq!(all("namespaces/a/schedules/x", vec![pb::run::State::Failed.into()]).await.len(), 0);
    let refused =
        list(&alone, pb::ListRunsRequest { states: vec![0, 99], ..of("namespaces/a/schedules/x") }).await;
    assert_eq!(fields(&refused.unwrap_err()), ["states", "states"]);
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_made_up_token_leads_to_no_rows_of_another_schedule() {
    let alone = Alone::start().await;
    for (namespace, id) in [("a", "x"), ("b", "secret")] {
        alone.create(namespace, id).await;
        alone.trigger(&format!("namespaces/{namespace}/schedules/{id}")).await;
    }
    let key = belfry_core::ScheduleKey::new("b", "secret");
    let other = alone.node.replica().read(|state| state.schedule_named(&key).unwrap().id);
    let place = Place::Row(other, belfry_core::UnixMillis(i64::MAX), belfry_core::run::Series::LAST);
    let parent = "namespaces/a/schedules/x";
    let page_token = pages::token(&format!("ListRuns {parent} {{}}"), &place);
    let refused = list(&alone, pb::ListRunsRequest { page_token, ..of(parent) }).await.unwrap_err();
    assert_eq!((refused.code(), fields(&refused)), (Code::InvalidArgument, vec!["page_token".to_owned()]));
    alone.stop().await;
}

/// A page looks at several slices of the ledger.
#[belfry_limit::test(paused)]
async fn a_run_is_listed_that_lies_behind_thousands_of_others() {
    let alone = Alone::start().await;
    alone.create("a", "x").await;
    let wanted = alone.trigger("namespaces/a/schedules/x").await.name;
    // As many of each as may wait.
    let schedules: Vec<_> = (0..21).map(|number| format!("s{number}")).collect();
    for id in &schedules {
        alone.create("b", id).await;
    }
    let names = schedules.iter().cycle().take(2100).map(|id| format!("namespaces/b/schedules/{id}"));
    let others = futures_util::stream::iter(names).map(async |name| alone.trigger(&name).await);
    others.buffer_unordered(64).for_each(async |_| {}).await;
    let page = list(&alone, of("namespaces/a/schedules/-")).await.unwrap();
    let names: Vec<_> = page.runs.into_iter().map(|run| run.name).collect();
    assert_eq!((names, page.next_page_token), (vec![wanted], String::new()));
    alone.stop().await;
}
