//! Lists, shows and stops the repairs that have started.

use belfry_core::account::Right;
use belfry_core::backfill::BackfillVerb;
use belfry_core::{Action, State, UnixMillis};
use belfry_diagnosis::repair_status::{Draft, Waiting};
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;

use crate::access::Caller;
use crate::api::pages::{self, Place};
use crate::api::propose::request_key;
use crate::api::{Api, Freshness, report};
use crate::errors::ApiError;
use crate::names;
use crate::shares::pace::breathe;

/// Number of the parts that one repair shows, alone and in a list. Each one that waits is a question to the dispatcher.
const PARTS_MAX: usize = 100;
const LISTED_PARTS_MAX: usize = 3;

/// Number of the repairs on a page.
const PAGE_SIZE_MAX: usize = 100;

impl Api {
    pub(super) async fn find_repairs(
        &self,
        caller: &Caller,
        request: pb::ListRepairsRequest,
    ) -> Result<pb::ListRepairsResponse, ApiError> {
        let mut found = Violations::default();
        let only = found.take("parent", names::parse_namespaces(&request.parent, self.name_max()));
        let size = pages::size(request.page_size, PAGE_SIZE_MAX, &mut found);
        let list = format!("ListRepairs {} {}", request.parent, request.only_open);
        let from = match pages::place(&list, &request.page_token, &mut found) {
            Some(Place::Started(at, namespace)) => Some((at, namespace)),
            Some(_) | None => None,
        };
        let only = found.or(only)?;
        let (permit, _) = report::permit(caller, only)?;
        self.barrier(&permit, Freshness::Linearizable).await?;
        let is_wanted = |(at, namespace): &(UnixMillis, &str)| {
            only.map_or_else(|| caller.sees(namespace), |only| only == *namespace)
                && from.as_ref().is_none_or(|from| (*at, *namespace) <= (from.0, &from.1))
        };
        let owned = |(at, namespace): (UnixMillis, &str)| (at, namespace.to_owned());
        let mut keys = Vec::new();
        let mut until = from.as_ref().map_or(UnixMillis(i64::MAX), |from| from.0);
        self.take_steps(|state, read| {
            if request.only_open {
                keys.extend(
                    state.open_repairs().into_iter().rev().filter(is_wanted).take(size + 1).map(owned),
                );
                return false;
            }
            let Some((at, namespaces)) = state.last_repairs(until, read) else { return false };
            keys.extend(namespaces.into_iter().rev().map(|it| (at, it)).filter(is_wanted).map(owned));
            until = UnixMillis(at.0 - 1);
            keys.len() <= size
        })
        .await;
        let mut page = pb::ListRepairsResponse::default();
        if let Some((at, namespace)) = keys.split_off(size.min(keys.len())).into_iter().next() {
            page.next_page_token = pages::token(&list, &Place::Started(at, namespace));
        }
        for (at, namespace) in keys {
            page.repairs.extend(self.status_of(caller, (at, &namespace), LISTED_PARTS_MAX).await);
            breathe().await;
        }
        Ok(page)
    }

    pub(super) async fn show_repair(
        &self,
        caller: &Caller,
        request: pb::GetRepairRequest,
    ) -> Result<pb::RepairStatus, ApiError> {
        let mut found = Violations::default();
        let name = found.take("name", names::parse_repair(&request.name, self.name_max()));
        let (namespace, at) = found.or(name)?;
        let permit = caller.may(Right::View, namespace)?;
        self.barrier(&permit, Freshness::Linearizable).await?;
        let status = self.status_of(caller, (at, namespace), PARTS_MAX).await;
        status.ok_or(ApiError::RepairNotFound { name: request.name })
    }

    pub(super) async fn end_repair(
        &self,
        caller: &Caller,
        mut request: pb::StopRepairRequest,
    ) -> Result<pb::RepairStatus, ApiError> {
        let mut found = Violations::default();
        let request_key = request_key(&mut request, caller, &mut found);
        self.check_words("", &request.reason, &request.actor, &mut found);
        let name = found.take("name", names::parse_repair(&request.name, self.name_max()));
        let (namespace, at) = found.or(name)?;
        let permit = caller.may(Right::Run, namespace)?;
        self.barrier(&permit, Freshness::Linearizable).await?;
        let missing = || ApiError::RepairNotFound { name: request.name.clone() };
        let first = |state: &State| Some(state.parts_of_repair(namespace, at).first()?.backfill.id);
        let backfill = self.0.replica.read(first).ok_or_else(missing)?;
        if !request.validate_only {
            let (actor, reason) = (caller.signed(&request.actor).into(), request.reason.as_str().into());
            let action = Action::ControlBackfill { backfill, verb: BackfillVerb::StopRepair, actor, reason };
            self.propose(&permit, self.0.clock.now(), request_key, action).await?;
        }
        self.status_of(caller, (at, namespace), PARTS_MAX).await.ok_or_else(missing)
    }

    async fn status_of(
        &self,
        caller: &Caller,
        key: (UnixMillis, &str),
        parts_max: usize,
    ) -> Option<pb::RepairStatus> {
        let now = self.0.clock.now();
        let mut draft = self.0.replica.read(|state| Draft::read(state, key, parts_max, now))?;
        for waiting in draft.waiting() {
            self.complete_wait(caller, waiting).await;
        }
        Some(draft.finish())
    }

    /// Adds the facts that only the dispatcher has.
    pub(super) async fn complete_wait(&self, caller: &Caller, waiting: &mut Waiting) {
        let told = self.waits_for(caller, &waiting.run, &waiting.facts).await;
        waiting.facts.extend(told);
    }
}
