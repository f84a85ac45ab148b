//! The executor of this host, as a hand-over finds and asks it.

use std::collections::BTreeSet;
use std::time::Duration;

use belfry_sdk::{Client, ClientError, pb};
use pb::check_schedule_response::Result as CheckResult;
use tokio::time::{Instant, sleep};

use super::binding::{HOST_LABEL, MACHINE_LABEL};
use super::{LOOK_EVERY, Sources};
use crate::plan::{Plan, Rejected};
use crate::{Import, ImportError, Outcome};

/// The time that an executor has to connect after its start, or after an election.
const CONNECTS_WITHIN: Duration = Duration::from_secs(10);

/// The pool of the executor that runs the entries of this host.
pub(super) async fn pool_of_host(client: &Client, sources: &Sources) -> Result<String, ImportError> {
    let (host, namespace) = (&sources.host.name, &sources.namespace);
    let is_here = |it: &&pb::ExecutorStatus| it.labels.get(MACHINE_LABEL) == Some(&sources.host.machine);
    let end = Instant::now() + CONNECTS_WITHIN;
    let named = loop {
        let named = named_like_host(client, sources).await?;
        if named.iter().any(|it| is_here(&it)) || Instant::now() >= end {
            break named;
        }
        sleep(LOOK_EVERY).await;
    };
    refuse_namesakes(&named, host, namespace)?;
    let own = || named.iter().filter(is_here);
    let pools: BTreeSet<_> = own().filter(|it| takes(it, namespace)).map(|it| it.pool.as_str()).collect();
    Err(ImportError::HandOver(match (Vec::from_iter(pools).as_slice(), own().next()) {
        ([pool], _) => return Ok((*pool).to_owned()),
        ([], Some(other)) => {
            let namespaces = other.namespaces.join(" or -N ");
            format!("the executor of {host} does not take the namespace {namespace}: add -N {namespaces}")
        }
        ([], None) if named.iter().any(|it| takes(it, namespace)) => format!(
            "the executor called {host} is of another machine, or does not name its machine: run `systemctl restart belfry-cron` here"
        ),
        ([], None) => format!(
            "no executor that you may use has the label {HOST_LABEL}={host}{}: name the users of the jobs in /etc/belfry/cron.env, as in BELFRY_CRON_USERS=shop,backup, and run `systemctl enable --now belfry-cron`",
            if sources.args.pool.is_empty() { "" } else { " in that pool" }
        ),
        (pools, _) => {
            format!("{host} has executors in the pools {}: choose one with --pool", pools.join(" and "))
        }
    }))
}

/// The executors that have the name of this host.
pub(super) async fn named_like_host(
    client: &Client,
    sources: &Sources,
) -> Result<Vec<pb::ExecutorStatus>, ClientError> {
    let request = pb::ListExecutorsRequest { pool: sources.args.pool.clone() };
    let mut all = client.list_executors(request).await?.executors;
    all.retain(|executor| executor.labels.get(HOST_LABEL) == Some(&sources.host.name) && !executor.draining);
    Ok(all)
}

/// Refuses two executors of one name that share a pool and a namespace. The schedules of a full copy of a disk cannot be told apart.
pub(super) fn refuse_namesakes(
    named: &[pb::ExecutorStatus],
    host: &str,
    namespace: &str,
) -> Result<(), ImportError> {
    let mut pools = BTreeSet::new();
    if named.iter().filter(|it| takes(it, namespace)).all(|it| pools.insert(&it.pool)) {
        return Ok(());
    }
    Err(ImportError::HandOver(format!(
        "two executors in the namespace {namespace} are called {host}: give the newer host another name with `hostnamectl`, and restart belfry-cron there"
    )))
}

fn takes(executor: &pb::ExecutorStatus, namespace: &str) -> bool {
    executor.namespaces.is_empty() || executor.namespaces.iter().any(|taken| taken == namespace)
}

/// Leaves out the plans with another meaning, and rejects those that the executor could not start.
pub(super) async fn check(
    client: &Client,
    import: &mut Import,
    accept_changes: bool,
) -> Result<(), ImportError> {
    for mut plan in std::mem::take(&mut import.plans) {
        if !plan.is_same() && !accept_changes {
            plan.result = Some(Outcome::LeftOut);
        }
        match obstacle(client, &plan).await? {
            Some(reason) => import.rejected.push(Rejected { place: plan.place, text: plan.command, reason }),
            None => import.plans.push(plan),
        }
    }
    Ok(())
}

async fn obstacle(client: &Client, plan: &Plan) -> Result<Option<String>, ImportError> {
    let request =
        pb::CheckScheduleRequest { name: plan.name.clone(), schedule: Some((*plan.definition).clone()) };
    let end = Instant::now() + CONNECTS_WITHIN;
    let answers = loop {
        let checked = client.check_schedule(request.clone()).await;
        let answers = checked.map_err(|error| ImportError::Call(plan.place.clone(), error.into()))?.answers;
        let is_answered =
            !answers.is_empty() && answers.iter().all(|it| it.result() != CheckResult::NotChecked);
        if is_answered {
            break answers;
        }
        if Instant::now() >= end {
            let why = answers.iter().find(|it| it.result() == CheckResult::NotChecked);
            let why = why.map_or("it takes no commands, or has left", |answer| &answer.message);
            return Err(ImportError::HandOver(format!(
                "{}: the executor of this host has not checked it: {why}",
                plan.place
            )));
        }
        sleep(LOOK_EVERY).await;
    };
    let refused = answers.into_iter().find(|answer| answer.result() != CheckResult::CanStart);
    Ok(refused.map(|answer| match answer.message.split_once(" (--allow-user)") {
        Some((refusal, _)) => format!(
            "{refusal}: add the user to BELFRY_CRON_USERS in /etc/belfry/cron.env, and restart belfry-cron"
        ),
        None => answer.message,
    }))
}
