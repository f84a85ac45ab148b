//! `CheckSchedule`: asks executors whether they could start the command of a schedule.
//!
//! - PROBE-1: a check needs the rights of a run. Only the executors that would take that run are asked.

use std::sync::Arc;
use std::time::Duration;

use belfry_core::account::Right;
use belfry_core::{Rejection, Schedule, ScheduleKey};
use belfry_diagnosis::now::takes_runs_of;
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;
use futures_util::future::join_all;
use pb::check_schedule_response::{Answer, Result as CheckResult};
use tokio::time::timeout;

use super::creation::{Past, preview};
use super::{Api, Freshness};
use crate::access::Caller;
use crate::errors::ApiError;
use crate::leader::{NotAsked, Questions};
use crate::names;

/// Executors that one call asks. The contract names the number.
const EXECUTORS_MAX: usize = 64;
/// Limit of an answer, which an executor could exceed.
const MESSAGE_CHARS_MAX: usize = 1024;
/// The time that an executor has to look at a few files, which may lie on a server.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

impl Api {
    pub(super) async fn check_start(
        &self,
        caller: &Caller,
        request: pb::CheckScheduleRequest,
    ) -> Result<pb::CheckScheduleResponse, ApiError> {
        let mut found = Violations::default();
        let key = found.take("name", names::parse_schedule(&request.name, self.name_max()));
        let key = found.or(key)?;
        let permit = caller.may(Right::Run, &key.namespace)?;
        self.barrier(&permit, Freshness::Linearizable).await?;
        let schedule = match request.schedule {
            Some(given) => {
                let schedule = self.unsaved(caller, key, given)?;
                self.check_pool(&permit, &schedule.key, &schedule.definition)?;
                schedule
            }
            None => {
                let stored = self.0.replica.read(|state| state.schedule_named(&key).cloned());
                stored.ok_or(Rejection::ScheduleNotFound { key })?
            }
        };
        let mut executors = self.0.leader.all_executors().executors;
        executors.retain(|executor| takes_runs_of(executor, &schedule));
        let questions = self.0.leader.questions();
        let asked = executors.iter().take(EXECUTORS_MAX).map(async |executor| {
            let (result, message) = ask(questions.as_ref(), &executor.executor_id, &schedule).await;
            Answer { executor: executor.display_name.clone(), result: result.into(), message }
        });
        let more_count = u32::try_from(executors.len().saturating_sub(EXECUTORS_MAX)).unwrap_or(u32::MAX);
        Ok(pb::CheckScheduleResponse { answers: join_all(asked).await, more_count })
    }

    /// Reads a schedule that the caller could create.
    fn unsaved(&self, caller: &Caller, key: ScheduleKey, given: pb::Schedule) -> Result<Schedule, ApiError> {
        caller.may(Right::Edit, &key.namespace)?;
        let mut found = Violations::default();
        let (schedule, _) = self.read_new(&key, given, Past::Refused, &mut found);
        found.check()?;
        Ok(preview(key, self.define(schedule)?, None, None, self.0.clock.now()))
    }
}

async fn ask(
    questions: Option<&Arc<Questions>>,
    executor: &str,
    schedule: &Schedule,
) -> (CheckResult, String) {
    let (target, namespace) = (&schedule.definition.target, schedule.key.namespace.to_string());
    let unchecked = |why: &str| (CheckResult::NotChecked, why.to_owned());
    if !matches!(target.handler.as_str(), "command" | "command+secrets") {
        return unchecked("it is connected and offers the handler; only commands are checked further");
    }
    let check =
        pb::Check { id: 0, handler: target.handler.clone(), payload: target.payload.clone(), namespace };
    let mut question = match questions.ok_or(NotAsked::Away).and_then(|all| all.check(executor, check)) {
        Ok(question) => question,
        Err(NotAsked::Away) => return unchecked("it is busy, or has just left: try again"),
        Err(NotAsked::TooOld) => return unchecked("its release cannot check: upgrade it"),
    };
    match timeout(ANSWER_WITHIN, question.answer()).await {
        Ok(Some(pb::Checked { can_start, message, .. })) => (
            if can_start { CheckResult::CanStart } else { CheckResult::CannotStart },
            belfry_schedule::text::shortened(&message, MESSAGE_CHARS_MAX),
        ),
        Ok(None) | Err(_) => unchecked("it has not answered: a disk or the directory of users may hang"),
    }
}
