//! The calls of a hand-over.

use belfry_schedule::{by_hand, names, timestamp};
use belfry_sdk::{Client, ClientError, pb};
use tokio::time::{Instant, sleep};

use super::binding;
use super::pairs::{Home, Pairs, Stage, held_at, other_hold, own_hold, pair};
use super::{LOOK_EVERY, Side, Source, Sources, WAIT_MAX};
use crate::apply::hash;

/// The label by which a crontab or a timer finds its schedules. Its value stands for the host and the place.
pub(crate) const SOURCE_LABEL: &str = "imported-source";

pub(super) fn source_label(sources: &Sources, source: &dyn Source) -> String {
    hash(format!("{}\0{}", sources.host.name, source.place()).as_bytes())
}

/// Reads the schedules of each source.
pub(super) async fn pairs_of(client: &Client, sources: &Sources) -> Result<Vec<Pairs>, ClientError> {
    let mut all = Vec::new();
    for source in &sources.all {
        let label = source_label(sources, &**source);
        let filter = format!("{SOURCE_LABEL}={label}");
        // An earlier command may have had another namespace.
        let mut names = match listed(client, "-", &filter).await {
            Err(ClientError::PermissionDenied(_)) => listed(client, &sources.namespace, &filter).await?,
            other => other?,
        };
        for entry in source.entries() {
            if let Side::Marked(name) = &entry.side
                && !names.contains(name)
            {
                names.push(name.clone());
            }
        }
        let (host, namespace) = (&sources.host, &sources.namespace);
        let home = Home { host: &host.name, machine: &host.machine, namespace, source: &label };
        all.push(pair(source.entries(), existing(client, names).await?, &home));
    }
    Ok(all)
}

async fn listed(client: &Client, namespace: &str, filter: &str) -> Result<Vec<String>, ClientError> {
    let (parent, filter) = (format!("namespaces/{namespace}"), filter.to_owned());
    let mut pages =
        client.stream_schedules(pb::ListSchedulesRequest { parent, filter, ..Default::default() });
    let mut names = Vec::new();
    while let Some(page) = pages.next().await.transpose()? {
        names.extend(page.schedules.into_iter().map(|schedule| schedule.name));
    }
    Ok(names)
}

/// The schedules of these names that exist.
pub(super) async fn existing(client: &Client, names: Vec<String>) -> Result<Vec<pb::Schedule>, ClientError> {
    let mut all = Vec::new();
    for name in names {
        match client.get_schedule(pb::GetScheduleRequest { name }).await {
            Err(ClientError::NotFound(_)) => {}
            other => all.push(other?),
        }
    }
    Ok(all)
}

/// Sets the hold of a give-back.
pub(super) async fn hold(
    client: &Client,
    name: &str,
    reason: &str,
    actor: &str,
) -> Result<pb::Schedule, ClientError> {
    let (name, reason, actor) = (name.to_owned(), reason.to_owned(), actor.to_owned());
    let kind = pb::pause::Kind::GiveBack.into();
    client.pause_schedule(pb::PauseScheduleRequest { name, reason, actor, kind, ..Default::default() }).await
}

/// Lifts the hold of a hand-over, and makes up for its time. `marked` is the time at which the scheduler has let go.
pub(super) async fn claim(
    client: &Client,
    schedule: &pb::Schedule,
    marked: i64,
    actor: &str,
) -> Result<pb::Schedule, ClientError> {
    let Some(mut request) = lifting(schedule, actor) else { return Ok(schedule.clone()) };
    match Stage::of(schedule) {
        Stage::Coming => request.missed_since = Some(timestamp(marked)),
        // Another hold excuses that time.
        _ if other_hold(schedule).is_some() => {}
        _ => request.missed_since = held_at(schedule).map(timestamp),
    }
    let end = Instant::now() + WAIT_MAX;
    loop {
        match client.resume_schedule(request.clone()).await {
            // The cluster's clock has not reached the marked time (HANDS-4).
            Err(ClientError::InvalidArgument(_)) if Instant::now() < end => sleep(4 * LOOK_EVERY).await,
            other => return other,
        }
    }
}

fn lifting(schedule: &pb::Schedule, actor: &str) -> Option<pb::ResumeScheduleRequest> {
    let (name, reason) = (schedule.name.clone(), own_hold(schedule)?.reason.clone());
    Some(pb::ResumeScheduleRequest { name, reason, actor: actor.to_owned(), ..Default::default() })
}

/// Lets a schedule run without its entry.
pub(super) async fn untie(client: &Client, mut schedule: pb::Schedule) -> Result<(), ClientError> {
    binding::untie(&mut schedule);
    let pb::Schedule { name, etag, target, .. } = schedule;
    let schedule = Some(pb::Schedule { name, etag, target, ..Default::default() });
    let update_mask = Some(prost_types::FieldMask { paths: vec!["target".to_owned()] });
    client
        .update_schedule(pb::UpdateScheduleRequest { schedule, update_mask, ..Default::default() })
        .await
        .map(drop)
}

/// Reports whether the caller sees a channel for all schedules of a namespace.
pub(super) async fn has_channel(client: &Client, namespace: &str) -> Result<bool, ClientError> {
    let mut request = pb::ListChannelsRequest { parent: "namespaces/-".to_owned(), ..Default::default() };
    let covers = |it: &pb::Channel| {
        it.selector.is_empty() && (it.all_namespaces || names::namespace_of(&it.name) == namespace)
    };
    loop {
        match client.list_channels(request.clone()).await {
            Err(ClientError::PermissionDenied(_)) if request.parent.ends_with("/-") => {
                request.parent = format!("namespaces/{namespace}");
            }
            Err(error) => return Err(error),
            Ok(page) if page.channels.iter().any(covers) => return Ok(true),
            Ok(page) if page.next_page_token.is_empty() => return Ok(false),
            Ok(page) => request.page_token = page.next_page_token,
        }
    }
}

/// Reports whether a schedule has work that a deletion would drop, or whose end it would hide.
pub(super) fn has_open_work(schedule: &pb::Schedule) -> bool {
    let status = schedule.status.as_ref();
    status.is_some_and(|status| status.due_count + status.running_count > 0 || status.owed_count > 0)
}

/// Ends a schedule whose entry its scheduler runs. Returns false if it stays for open work from before its give-back.
pub(super) async fn retire(
    client: &Client,
    schedule: &pb::Schedule,
    actor: &str,
) -> Result<bool, ClientError> {
    let (name, stage) = (schedule.name.clone(), Stage::of(schedule));
    // The waiting runs of an active schedule are for instants that the scheduler has, too.
    if matches!(stage, Stage::Coming | Stage::Active) || !has_open_work(schedule) {
        return match client
            .delete_schedule(pb::DeleteScheduleRequest { name, dismiss: true, ..Default::default() })
            .await
        {
            Ok(_) | Err(ClientError::NotFound(_)) => Ok(true),
            Err(error) => Err(error),
        };
    }
    if stage == Stage::Leaving {
        let timing = pb::Timing { include: vec![pb::Rule { rule: Some(by_hand()) }], ..Default::default() };
        let ended = pb::Schedule {
            name,
            timing: Some(timing),
            completion_action: pb::CompletionAction::Delete.into(),
            ..Default::default()
        };
        let paths = ["timing", "completion_action"].map(str::to_owned).into();
        let update_mask = Some(prost_types::FieldMask { paths });
        client
            .update_schedule(pb::UpdateScheduleRequest {
                schedule: Some(ended),
                update_mask,
                ..Default::default()
            })
            .await?;
    }
    if let Some(request) = lifting(schedule, actor) {
        client.resume_schedule(request).await?;
    }
    Ok(false)
}
