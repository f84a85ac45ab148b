//! `apply --owner` and `diff --owner`: the documents are one version of an owner's set, and the leader compares them.
//!
//! Only schedules are accepted. Other resources have no versions, so an old pipeline would set them back.

use belfry_sdk::pb;
use clap::Args;
use pb::declaration::Action;

use super::files::{self, Accepted};
use super::{FilesArgs, repeatable};
use crate::commands::common::CheckArgs;
use crate::commands::{Context, owner};
use crate::exit::{Exit, Failure};
use crate::names::Noun;
use crate::output::prose;
use crate::text::{self, Pair};

#[derive(Debug, Args)]
pub(super) struct OwnerArgs {
    /// Declare the files as all schedules of this owner, all or nothing. Its other schedules are retired.
    #[arg(long, value_name = "NAME", requires = "owner_version", conflicts_with = "prune")]
    owner: Option<String>,
    /// A number that rises with each change, such as the build number. A repeated or lower one changes nothing.
    #[arg(long, value_name = "N", requires = "owner")]
    owner_version: Option<u64>,
    /// Rename a schedule of the owner, keeping its runs and coverage; repeatable.
    #[arg(long, value_name = "NEW=OLD", value_parser = Pair::parse_equals, requires = "owner")]
    formerly: Vec<Pair>,
    /// Confirm that the files lack this schedule of the owner on purpose; repeatable.
    #[arg(long, value_name = "NAME", requires = "owner")]
    remove: Vec<String>,
}

impl OwnerArgs {
    /// Reads the files as a declaration. `None` without `--owner`.
    pub(super) fn request(
        &self,
        context: &Context,
        files: &FilesArgs,
    ) -> Result<Option<pb::DeclareSchedulesRequest>, Failure> {
        let (Some(owner), Some(version)) = (&self.owner, self.owner_version) else { return Ok(None) };
        let name = context.named(Noun::Owner, owner)?;
        let namespace = text::namespace_of(&name);
        let (documents, origins) = files::documents(files, namespace, Accepted::All)?;
        let mut former_names = Pair::map(&self.formerly);
        let mut schedules = Vec::new();
        for document in &documents {
            let refuse = |why: &str| Failure::usage(why).about(&origins.subject(document.name()));
            let Some(schedule) = document.schedule() else {
                return Err(refuse("an owner has only schedules: apply this first, without --owner"));
            };
            if text::namespace_of(&schedule.name) != namespace {
                return Err(refuse("its owner is in another namespace: write --owner NAMESPACE/NAME"));
            }
            let id = belfry_schedule::names::last(&schedule.name);
            schedules.push(pb::DeclaredSchedule {
                schedule_id: id.to_owned(),
                schedule: Some(schedule.clone()),
                formerly: former_names.remove(id).unwrap_or_default(),
                by_hand: false,
            });
        }
        if let Some(unused) = former_names.keys().next() {
            return Err(Failure::usage(format!("--formerly: no document defines {unused}; write NEW=OLD")));
        }
        let remove = self.remove.clone();
        Ok(Some(pb::DeclareSchedulesRequest {
            name,
            version,
            schedules,
            remove,
            explain: true,
            ..Default::default()
        }))
    }
}

pub(super) async fn apply(
    context: &Context,
    request: pb::DeclareSchedulesRequest,
    check: CheckArgs,
) -> Result<(), Failure> {
    let name = request.name.clone();
    let request = pb::DeclareSchedulesRequest { validate_only: check.dry_run, ..request };
    owner::show(context, &name, send(context, request).await?)?;
    check.remark("changed");
    Ok(())
}

pub(super) async fn diff(context: &Context, request: pb::DeclareSchedulesRequest) -> Result<(), Failure> {
    let name = request.name.clone();
    let request = pb::DeclareSchedulesRequest { validate_only: true, ..request };
    let mut plan = send(context, request).await.map_err(super::diff::as_error)?;
    plan.schedules.retain(|entry| entry.action() != Action::Unchanged);
    let has_changes = !plan.schedules.is_empty();
    owner::show(context, &name, plan)?;
    if has_changes {
        return Err(Failure::silent(Exit::Failed));
    }
    prose("no schedule would change");
    Ok(())
}

async fn send(context: &Context, request: pb::DeclareSchedulesRequest) -> Result<pb::Declaration, Failure> {
    context.client()?.declare_schedules(request).await.map_err(repeatable)
}
