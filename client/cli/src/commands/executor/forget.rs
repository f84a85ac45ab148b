//! `belfry executor forget`: takes executors off the rosters of schedules with `--each-executor`.

use belfry_schedule::each::{SEPARATOR, check_item};
use belfry_sdk::pb;
use clap::Args;

use crate::commands::Context;
use crate::commands::common::{CheckArgs, Failures};
use crate::exit::{Exit, Failure};
use crate::names;
use crate::output::prose;

#[derive(Debug, Args)]
pub(crate) struct ForgetArgs {
    /// The executors, by their --name. They leave the rosters of all namespaces, or of the one that -N names.
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    #[command(flatten)]
    check: CheckArgs,
}

pub(super) async fn run(context: &Context, args: &ForgetArgs) -> Result<(), Failure> {
    let (connected, mut failures) = (super::connected(context).await?, Failures::default());
    for name in &args.names {
        if let Err(failure) = forget(context, name, &connected, args.check.dry_run).await {
            failures.add(failure.about(name));
        }
    }
    failures.end()
}

async fn forget(
    context: &Context,
    name: &str,
    connected: &[pb::ExecutorStatus],
    dry_run: bool,
) -> Result<(), Failure> {
    check_item(name).map_err(|error| Failure::usage(error.to_string()))?;
    let (client, end) = (context.client()?, format!("{SEPARATOR}{name}"));
    let namespace = if context.global.names_namespace { context.global.namespace.as_str() } else { "-" };
    let mut items = crate::commands::common::items(&client, &format!("namespaces/{namespace}"), &end).await?;
    items.retain(|item| item.name.ends_with(&end) && item.each.as_ref().is_some_and(|each| each.executors));
    if items.is_empty() {
        return Err(Failure::new(
            Exit::NotFound,
            "it is on no roster: `belfry schedule list @` shows all items",
        ));
    }
    // A connected executor would join again at once, and lose its owed periods on the way.
    let is_back =
        |item: &pb::Schedule| connected.iter().any(|one| one.display_name == name && one.pool == item.pool);
    if items.iter().all(is_back) {
        return Err(Failure::new(
            Exit::Failed,
            "it is connected, and would join again at once: stop it first",
        ));
    }
    for item in items.into_iter().filter(|item| !is_back(item)) {
        let shown = names::shown(&item.name);
        let request = pb::DeleteScheduleRequest {
            name: item.name,
            dismiss: true,
            validate_only: dry_run,
            ..Default::default()
        };
        client.delete_schedule(request).await?;
        prose(&format!("{} {shown}", if dry_run { "would forget" } else { "forgot" }));
    }
    Ok(())
}
