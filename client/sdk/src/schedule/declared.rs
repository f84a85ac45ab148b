//! A schedule as a member of its owner's set.

use belfry_schedule::is_by_hand;

use super::{Schedule, handler_of};
use crate::error::ClientError;
use crate::pb;

impl Schedule {
    /// Renames the schedule of this name, which keeps its runs and its coverage. Only for a
    /// [declared](crate::executor::ExecutorBuilder::declare) schedule.
    pub fn formerly(mut self, name: impl Into<String>) -> Self {
        self.formerly = Some(name.into());
        self
    }

    /// The message that declares this schedule for an owner in `namespace`.
    ///
    /// # Errors
    /// [`ClientError::InvalidArgument`] names the schedule, and all mistakes that can be found without a cluster.
    pub fn into_declared(mut self, namespace: &str) -> Result<pb::DeclaredSchedule, ClientError> {
        if self.namespace.as_deref().is_some_and(|own| own != namespace) {
            let why =
                format!("must be in the namespace of its owner, {namespace}: use `Client::in_namespace`");
            self.found.add("schedule.name", why);
        }
        if self.allow_past || self.again {
            self.found.add("allow_past", "a reminder has no owner: set it with `remind`");
        }
        let schedule_id = self.id.clone().or_else(|| handler_of(&self.message)).unwrap_or_default();
        let formerly = self.formerly.take().unwrap_or_default();
        // Only a declaration may have an empty list of items, so the common checks do not get it.
        let has_list = self.paths.contains("each.items");
        let empty_list =
            self.message.each.take_if(|each| has_list && each.items.is_empty() && !each.executors);
        let request = self.into_request(namespace).map_err(|error| about(&schedule_id, error))?;
        let mut schedule = request.schedule.unwrap_or_default();
        schedule.each = schedule.each.or(empty_list);
        let by_hand = schedule.timing.as_ref().is_some_and(is_by_hand);
        if by_hand {
            schedule.timing.get_or_insert_default().include.clear();
        }
        Ok(pb::DeclaredSchedule { schedule_id, schedule: Some(schedule), formerly, by_hand })
    }
}

/// Puts the name of a schedule before its mistakes.
fn about(name: &str, mut error: ClientError) -> ClientError {
    if let ClientError::InvalidArgument(refusal) = &mut error
        && !name.is_empty()
    {
        refusal.message = format!("{name}: {}", refusal.message);
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pay() -> Schedule {
        Schedule::cron("@daily").handler("pay", &())
    }

    #[test]
    fn only_an_empty_list_declares_no_items() {
        let declared = pay().each([""; 0]).each_max(2).into_declared("a").unwrap();
        assert_eq!(declared.schedule.unwrap().each.unwrap().max_running, 2);
        assert!(pay().each_max(2).into_declared("a").is_err());
    }

    #[test]
    fn no_setting_is_dropped_silently() {
        for wrong in [pay().namespace("b"), pay().allow_past()] {
            let error = wrong.into_declared("a").unwrap_err().to_string();
            assert!(error.contains("pay: "), "{error}");
        }
        assert!(pay().formerly("old").into_request("a").is_err());
    }
}
