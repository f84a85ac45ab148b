//! The schedules that an executor declares in each Hello. The leader decides which set is in force.

use std::collections::BTreeSet;

use bytes::Bytes;
use prost::Message as _;
use tonic::Status;

use super::error::ExecutorError;
use crate::pb;
use crate::schedule::Schedule;

pub(super) const TOO_OLD: &str =
    "the cluster is too old to take schedules from an executor: upgrade it, or declare them with a version";

/// The calls of a builder that concern its declaration.
#[derive(Default)]
pub(super) struct Declaration {
    pub(super) sets: Vec<(String, Vec<Schedule>)>,
    pub(super) removed: Vec<String>,
}

impl Declaration {
    /// The bytes for Hello, or none without a set.
    pub(super) fn encode(mut self, namespaces: &BTreeSet<String>) -> Result<Bytes, ExecutorError> {
        let refuse = |cause: String| Err(ExecutorError::Declaration { cause });
        let Some((owner, schedules)) = self.sets.pop() else {
            return match self.removed.first() {
                Some(name) => refuse(format!("`{name}` is removed from no set: call `declare`, too")),
                None => Ok(Bytes::new()),
            };
        };
        if !self.sets.is_empty() {
            return refuse("an executor declares one set: give all schedules in one call".to_owned());
        }
        let namespace = match namespaces.first() {
            Some(only) if namespaces.len() == 1 => only.clone(),
            Some(_) | None => crate::client::namespace_from_env(),
        };
        if !namespaces.contains(&namespace) {
            return refuse(format!(
                "the executor takes no runs of {namespace}: set BELFRY_NAMESPACE to the namespace of its schedules"
            ));
        }
        let schedules = schedules.into_iter().map(|schedule| schedule.into_declared(&namespace));
        let request = pb::DeclareSchedulesRequest {
            name: format!("namespaces/{namespace}/owners/{owner}"),
            schedules: match schedules.collect() {
                Ok(schedules) => schedules,
                Err(error) => return refuse(error.to_string()),
            },
            remove: self.removed,
            ..Default::default()
        };
        crate::note_owner(&namespace, &owner);
        Ok(request.encode_to_vec().into())
    }
}

/// The last answer of a leader to the declaration.
#[derive(Default)]
pub(super) struct Answer(Option<pb::Declared>);

impl Answer {
    pub(super) fn is_given(&self) -> bool {
        self.0.is_some()
    }

    /// Logs the sentences of a Welcome that the former one lacked. Fails if no leader has ever answered (SET-2).
    pub(super) fn take(&mut self, declared: Option<pb::Declared>) -> Result<(), Status> {
        let Some(new) = declared else {
            return if self.is_given() { Ok(()) } else { Err(Status::invalid_argument(TOO_OLD)) };
        };
        let former = self.0.take().unwrap_or_default();
        for note in new.notes.iter().filter(|note| !former.notes.contains(note)) {
            tracing::info!("{note}");
        }
        for warning in new.warnings.iter().filter(|warning| !former.warnings.contains(warning)) {
            tracing::warn!("{warning}");
        }
        self.0 = Some(new);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(schedule: Schedule, namespaces: &[&str]) -> Result<String, String> {
        let namespaces = namespaces.iter().map(ToString::to_string).collect();
        let declaration =
            Declaration { sets: vec![("shop".to_owned(), vec![schedule])], removed: Vec::new() };
        let bytes = declaration.encode(&namespaces).map_err(|error| error.to_string())?;
        Ok(pb::DeclareSchedulesRequest::decode(bytes).unwrap().name)
    }

    #[test]
    fn a_set_belongs_to_the_namespace_whose_runs_the_executor_takes() {
        let pay = || Schedule::cron("@daily").handler("pay", &());
        let own = crate::client::namespace_from_env();
        assert_eq!(encoded(pay(), &["a", &own]), Ok(format!("namespaces/{own}/owners/shop")));
        assert_eq!(encoded(pay(), &["a"]).unwrap(), "namespaces/a/owners/shop");
        assert!(encoded(pay(), &["a", "b"]).unwrap_err().contains("set BELFRY_NAMESPACE"));
    }

    #[test]
    fn a_mistake_names_its_schedule() {
        let error = encoded(Schedule::cron("61 * * * *").handler("pay", &()), &["a"]).unwrap_err();
        assert!(error.contains("pay: "), "{error}");
    }
}
