//! `belfry import`: runs an importer of [`belfry_import`], and reports its findings.

mod hand_over;
mod report;

use belfry_import::{Found, ImportArgs, ImportError, Origin, Outcome, crontab, dkron, kubernetes, systemd};
use clap::Subcommand;

use self::report::Report;
use super::apply::repeatable;
use super::common::local_user;
use super::{Context, converse};
use crate::exit::{Exit, Failure};
use crate::output::{prose, warning};

#[derive(Debug, Subcommand)]
pub(crate) enum ImportCommand {
    /// Move crontabs to Belfry with --take-over, or copy them with --apply. Otherwise it only shows what would be created.
    Crontab(crontab::CrontabArgs),
    /// Move systemd timers to Belfry with --take-over, or copy them with --apply. Otherwise it only shows what would be created.
    Systemd(systemd::SystemdArgs),
    /// Import Kubernetes CronJobs. Shows what would be created, unless --apply is given.
    Kubernetes(kubernetes::KubernetesArgs),
    /// Import Dkron jobs. Shows what would be created, unless --apply is given.
    Dkron(dkron::DkronArgs),
}

pub(crate) fn run(context: &Context, command: ImportCommand) -> Result<(), Failure> {
    let namespace = &context.global.namespace;
    match command {
        ImportCommand::Crontab(args) if args.hand_over.take_over || args.hand_over.give_back => {
            hand_over::run(context, args.hand_over, crontab::sources(namespace, &args)?)
        }
        ImportCommand::Systemd(args) if args.hand_over.take_over || args.hand_over.give_back => {
            hand_over::run(context, args.hand_over, systemd::sources(namespace, &args)?)
        }
        ImportCommand::Crontab(args) => {
            carry_out(context, &crontab::ORIGIN, &args.import, crontab::read(namespace, &args)?)
        }
        ImportCommand::Systemd(args) => {
            carry_out(context, &systemd::ORIGIN, &args.import, systemd::read(namespace, &args)?)
        }
        ImportCommand::Kubernetes(args) => {
            carry_out(context, &kubernetes::ORIGIN, &args.import, kubernetes::read(namespace, &args)?)
        }
        ImportCommand::Dkron(args) => {
            carry_out(context, &dkron::ORIGIN, &args.import, dkron::read(namespace, &args)?)
        }
    }
}

/// Plans, compares, applies if asked to, and reports.
fn carry_out(
    context: &Context,
    origin: &'static Origin,
    args: &ImportArgs,
    mut found: Found,
) -> Result<(), Failure> {
    let now = args.now()?;
    if found.is_empty() {
        // Fail: a script that deletes the imported entries afterwards must notice.
        found.remarks.iter().for_each(|remark| prose(remark));
        return Err(Failure::usage(format!("nothing to import: {}", origin.nothing)));
    }
    if args.apply && !origin.has_names {
        converse(async {
            let client = context.client()?;
            Ok(Box::pin(found.identify(&client, &context.parent(), origin, args)).await?)
        })?;
    }
    let mut import = found.plan(origin, args, now)?;
    let (mut result, mut executors) = (Ok(()), Vec::new());
    if args.apply {
        result = converse(async {
            let client = context.client()?;
            Box::pin(import.apply(&client, args, &local_user(), prose)).await?;
            if origin.is_of_a_host {
                // They serve only a warning.
                executors = super::executor::connected(context).await.unwrap_or_default();
            }
            Ok(())
        });
        for plan in &mut import.plans {
            plan.result.get_or_insert(Outcome::Failed);
        }
    }
    // Report also the work that was done before a failure.
    let report = Report(&import);
    report.write(context, now)?;
    import.spread_over(&executors).inspect(|spread| warning(spread));
    result?;
    if !args.apply && !import.plans.is_empty() {
        let moves = if origin.is_of_a_host { "; on their host, --take-over moves them" } else { "" };
        prose(&format!("dry run: nothing was created; --apply creates these schedules, paused{moves}"));
    }
    report.verdict(args)
}

impl From<ImportError> for Failure {
    fn from(error: ImportError) -> Self {
        match error {
            ImportError::Usage(message) => Self::usage(message),
            ImportError::Batch(error) => Self::from(&*error),
            ImportError::Call(subject, error) => Self::from(&*error).about(&subject),
            ImportError::Write(place, error) => {
                let failure = repeatable(error).about(&place);
                // Exit code 2 says that nothing was changed, but other schedules may have been.
                if failure.exit() == Exit::Usage { failure.with_exit(Exit::Failed) } else { failure }
            }
            ImportError::HandOver(message) => Self::new(Exit::Failed, message),
            ImportError::Conflict(_) => Self::new(Exit::Conflict, error.to_string()),
        }
    }
}
