//! Applies many schedules in few calls.
//!
//! - MANIFEST-5: a batch has the same result as one call per schedule. If another client creates or changes a
//!   schedule between the read and the write, this schedule is applied again by itself, with a new read
//!   (ETAG-1).

use std::collections::BTreeMap;
use std::sync::Arc;

use belfry_sdk::{Client, ClientError, ItemResult, pb};
use prost::Message as _;

use crate::declare::{Mode, creation, update};
use crate::document::Document;

/// Schedules per call: few enough to show progress, enough to make network latency negligible.
const ITEMS_MAX: usize = 250;
/// Bytes per call. A larger schedule gets a call of its own.
const BYTES_MAX: usize = 1024 * 1024;

/// The schedule before and after the change, or `None` if a concurrent change won and the schedule must be
/// applied by itself.
pub type Made = Result<Option<(Option<Document>, Document)>, Arc<ClientError>>;

/// Splits documents of schedules into batches of one call each. A schedule comes after those that it names.
pub fn batches(documents: Vec<Document>, mode: &Mode) -> Vec<Vec<Document>> {
    let assumed = |schedule: &pb::Schedule| -> usize {
        mode.assumed(schedule).iter().map(prost::Message::encoded_len).sum()
    };
    let bytes = |document: &Document| {
        document.schedule().map_or(0, |schedule| schedule.encoded_len() + assumed(schedule))
    };
    let rounds = belfry_schedule::after::in_rounds(documents, Document::schedule);
    rounds.into_iter().flat_map(|round| in_calls(round, bytes)).collect()
}

/// Splits items, each about one schedule, into groups that fit into one call.
pub fn in_calls<T>(items: impl IntoIterator<Item = T>, encoded_len: impl Fn(&T) -> usize) -> Vec<Vec<T>> {
    let mut calls: Vec<Vec<T>> = Vec::new();
    let mut bytes = 0;
    for item in items {
        let own = encoded_len(&item);
        match calls.last_mut() {
            Some(last) if last.len() < ITEMS_MAX && bytes + own <= BYTES_MAX => {
                bytes += own;
                last.push(item);
            }
            _ => {
                bytes = own;
                calls.push(vec![item]);
            }
        }
    }
    calls
}

/// Applies schedules in few calls and returns one answer for each, in order. A failed call fails all of its
/// schedules.
pub async fn made_together(client: &Client, schedules: &[&pb::Schedule], mode: &Mode) -> Vec<Made> {
    let names = schedules.iter().map(|schedule| schedule.name.clone()).collect();
    let before = match client.batch_get_schedules(names).await {
        Ok(before) => before,
        Err(error) => return vec![Err(Arc::new(error)); schedules.len()],
    };
    let (mut creations, mut updates) = (Vec::new(), Vec::new());
    for (index, (schedule, before)) in schedules.iter().zip(&before).enumerate() {
        let schedule = (*schedule).clone();
        match before {
            Err(ClientError::NotFound(_)) if schedule.pause.is_some() => {
                creations.push((index, creation(schedule, mode)));
            }
            Ok(_) | Err(ClientError::NotFound(_)) => updates.push((index, update(schedule, mode))),
            Err(_) => {}
        }
    }
    let mut after = write(client, creations, updates).await;
    let document = |schedule| Document::Schedule(Box::new(schedule));
    let made = before.into_iter().enumerate().map(|(index, before)| match (before, after.remove(&index)) {
        (before, Some(Ok(Some(after)))) => Ok(Some((before.ok().map(document), document(after)))),
        (_, Some(Ok(None))) => Ok(None),
        (_, Some(Err(error))) => Err(error),
        (Err(error), None) => Err(error.into()),
        (Ok(_), None) => unreachable!("what was read is updated"),
    });
    made.collect()
}

/// Creates and updates schedules, with one call for each of the two. Results are keyed by the index that came
/// with each request.
pub async fn write(
    client: &Client,
    creations: Vec<(usize, pb::CreateScheduleRequest)>,
    updates: Vec<(usize, pb::UpdateScheduleRequest)>,
) -> BTreeMap<usize, After> {
    let mut after = BTreeMap::new();
    if !creations.is_empty() {
        let (places, requests): (Vec<_>, Vec<_>) = creations.into_iter().unzip();
        let created = client.batch_create_schedules(requests).await;
        after.extend(answers(places, created));
    }
    if !updates.is_empty() {
        let (places, requests): (Vec<_>, Vec<_>) = updates.into_iter().unzip();
        let updated = client.batch_update_schedules(requests).await;
        after.extend(answers(places, updated));
    }
    complete(client, &mut after).await;
    after
}

/// The schedule after the change, or `None` if a concurrent change won.
pub type After = Result<Option<pb::Schedule>, Arc<ClientError>>;

/// The answers to the items of a call, each with its index.
fn answers(
    places: Vec<usize>,
    answered: Result<Vec<ItemResult<pb::Schedule>>, ClientError>,
) -> Vec<(usize, After)> {
    match answered {
        Ok(answers) => places.into_iter().zip(answers.into_iter().map(after)).collect(),
        Err(error) => {
            let error = Arc::new(error);
            places.into_iter().map(|place| (place, Err(Arc::clone(&error)))).collect()
        }
    }
}

fn after(answer: ItemResult<pb::Schedule>) -> After {
    match answer {
        Ok(schedule) => Ok(Some(schedule)),
        Err(ClientError::Conflict(_) | ClientError::AlreadyExists(_)) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Reads schedules again that the node shortened in its answer for lack of room.
async fn complete(client: &Client, after: &mut BTreeMap<usize, After>) {
    let shortened: Vec<(usize, String)> = after
        .iter()
        .filter_map(|(index, made)| Some((*index, made.as_ref().ok()?.as_ref()?)))
        .filter(|(_, schedule)| schedule.timing.is_none())
        .map(|(index, schedule)| (index, schedule.name.clone()))
        .collect();
    if shortened.is_empty() {
        return;
    }
    let (places, names): (Vec<_>, Vec<_>) = shortened.into_iter().unzip();
    let read = client.batch_get_schedules(names).await;
    after.extend(answers(places, read));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_are_bounded_in_items_and_bytes() {
        let document = |bytes: usize| {
            Document::Schedule(Box::new(pb::Schedule {
                description: "x".repeat(bytes),
                ..Default::default()
            }))
        };
        let sizes = |documents: Vec<Document>| {
            batches(documents, &Mode::Write).iter().map(Vec::len).collect::<Vec<_>>()
        };
        assert_eq!(sizes((0..ITEMS_MAX * 2 + 1).map(|_| document(10)).collect()), [ITEMS_MAX, ITEMS_MAX, 1]);
        let half = BYTES_MAX / 2 - 100;
        assert_eq!(sizes(vec![document(half), document(half), document(half)]), [2, 1]);
        assert_eq!(sizes(vec![document(10), document(BYTES_MAX * 2), document(10)]), [1, 1, 1]);
        assert!(sizes(Vec::new()).is_empty());
    }
}
