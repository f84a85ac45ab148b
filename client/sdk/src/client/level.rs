//! Keeps requests from a cluster that is too old for them.
//!
//! A node drops the fields that it does not know, and carries out the rest: a rule without its `workdays` fires every
//! day. A new leader refuses such requests by itself, but during an upgrade the leader may be an old node.

use std::any::Any;
use std::sync::atomic::Ordering;

use belfry_schedule::part_of_level_7;

use super::Client;
use crate::error::ClientError;
use crate::pb;

/// Names a part of a request that nodes below feature level 7 would drop, if it has one.
pub(super) fn new_part(request: &dyn Any) -> Option<&'static str> {
    if let Some(pb::CreateScheduleRequest { schedule, after_time, .. }) = request.downcast_ref() {
        after_time.map(|_| "after_time").or_else(|| part_of_level_7(schedule.as_ref()?))
    } else if let Some(pb::UpdateScheduleRequest { schedule, .. }) = request.downcast_ref() {
        part_of_level_7(schedule.as_ref()?)
    } else if let Some(pb::ResumeScheduleRequest { reason, .. }) = request.downcast_ref() {
        (!reason.is_empty()).then_some("a resume by reason")
    } else if let Some(pb::TriggerScheduleRequest { params, downstream, .. }) = request.downcast_ref() {
        (!params.is_empty()).then_some("a parameter").or(downstream.then_some("downstream"))
    } else if let Some(pb::CreateBackfillRequest { backfill, downstream, .. }) = request.downcast_ref() {
        let is_wider = backfill.as_ref().is_some_and(|it| it.include_failed || it.include_partial);
        is_wider.then_some("a backfill of failed or partial periods").or(downstream.then_some("downstream"))
    } else if let Some(pb::PutCalendarRequest { calendar: Some(calendar), .. }) = request.downcast_ref() {
        (!calendar.complete_until.is_empty()).then_some("a calendar that ends")
    } else {
        None
    }
}

/// The level in force. A cluster below level 5 is just forming, and will have that of its oldest member.
fn level_of(cluster: &pb::ListMembersResponse) -> u32 {
    let oldest = cluster.members.iter().filter_map(|member| member.feature_level).min();
    oldest.filter(|_| cluster.feature_level < 5).unwrap_or(cluster.feature_level)
}

fn refusal(what: &str, level: u32, or_else: &str) -> ClientError {
    let why =
        format!("{what} needs feature level 7, and the cluster has {level}: upgrade all nodes{or_else}");
    ClientError::precondition("FEATURE_LEVEL", why)
}

impl Client {
    /// Refuses `what` unless the cluster has feature level 7. `or_else` is appended to the advice.
    pub(super) async fn needs_level_7(&self, what: &str, or_else: &str) -> Result<(), ClientError> {
        self.level_below_7().await?.map_or(Ok(()), |level| Err(refusal(what, level, or_else)))
    }

    /// Takes the items out of a batch that the cluster is too old for. Returns their places and refusals, in order.
    pub(super) async fn take_too_new<R: Any>(
        &self,
        items: &mut Vec<R>,
    ) -> Result<Vec<(usize, ClientError)>, ClientError> {
        let parts: Vec<_> =
            items.iter().enumerate().filter_map(|(place, item)| Some((place, new_part(item)?))).collect();
        let level = if parts.is_empty() { None } else { self.level_below_7().await? };
        let Some(level) = level else { return Ok(Vec::new()) };
        items.retain(|item| new_part(item).is_none());
        Ok(parts.into_iter().map(|(place, what)| (place, refusal(what, level, ""))).collect())
    }

    /// A level never falls, so a client that has seen level 7 asks no more.
    async fn level_below_7(&self) -> Result<Option<u32>, ClientError> {
        let is_known = self.shared.has_level_7.load(Ordering::Relaxed);
        if is_known
            || self.get_cluster_status(pb::GetClusterStatusRequest::default()).await?.feature_level >= 7
        {
            self.shared.has_level_7.store(true, Ordering::Relaxed);
            return Ok(None);
        }
        // That node may lag, or may not have joined yet. The leader answers this call.
        let level = level_of(&self.list_members(pb::ListMembersRequest::default()).await?);
        Ok((level < 7).then_some(level))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_forming_cluster_is_judged_by_its_members() {
        let level = |feature_level, known: [Option<u32>; 2]| {
            let members =
                known.map(|feature_level| pb::Member { feature_level, ..Default::default() }).into();
            level_of(&pb::ListMembersResponse { members, feature_level })
        };
        assert_eq!(level(1, [Some(7), None]), 7);
        assert_eq!(level(1, [Some(7), Some(6)]), 6);
        assert_eq!(level(6, [Some(7), None]), 6);
    }
}
