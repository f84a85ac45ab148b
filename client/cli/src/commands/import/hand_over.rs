//! `--take-over` and `--give-back`: shows the plan, asks, and carries it out.

use belfry_import::{GiveBack, HandOverArgs, Outcome, Sources, TakeOver};
use serde::Serialize;

use super::report::Report;
use crate::commands::common::{Failures, confirm, local_user};
use crate::commands::consequences::can_ask;
use crate::commands::{Context, converse};
use crate::exit::{Exit, Failure};
use crate::output::prose;
use crate::text;

pub(super) fn run(context: &Context, args: HandOverArgs, sources: Sources) -> Result<(), Failure> {
    if args.take_over {
        converse(Box::pin(take_over(context, args, sources)))
    } else {
        converse(Box::pin(give_back(context, args, sources)))
    }
}

async fn take_over(context: &Context, args: HandOverArgs, sources: Sources) -> Result<(), Failure> {
    let client = context.client()?;
    let mut plan = Box::pin(TakeOver::plan(&client, sources)).await?;
    let write = |plan: &TakeOver| Report(&plan.import).write(context, text::now_millis());
    // A person reads the table before the question. A document has the results.
    let is_document = context.printer.is_document();
    let has_entries = !plan.import.plans.is_empty() || !plan.import.rejected.is_empty();
    if has_entries && !is_document {
        write(&plan)?;
    }
    plan.sentences.iter().for_each(|sentence| prose(sentence));
    let mut result = Ok(());
    if plan.has_work() {
        result = agree(args, "Take over?");
        if result.is_ok() {
            result = Box::pin(plan.carry_out(&client, &local_user(), prose)).await.map_err(Failure::from);
        }
    } else {
        prose("nothing to take over");
    }
    if is_document {
        write(&plan)?;
    } else {
        Report(&plan.import).say_results_of_channels();
    }
    let mut failures = Failures::default();
    if let Err(failure) = result {
        failures.add(failure);
    }
    let changed = plan.import.plans.iter().filter(|plan| plan.result == Some(Outcome::LeftOut)).count();
    let left = changed + plan.import.rejected.len();
    if left > 0 {
        let remedy = match changed {
            0 => String::new(),
            _ => format!(". {changed} of them would behave differently: --accept-changes takes those"),
        };
        failures
            .add(Failure::new(Exit::Failed, format!("{left} job(s) stay where they are, see above{remedy}")));
    }
    plan.troubles.iter().for_each(|trouble| failures.add(Failure::new(Exit::Failed, trouble)));
    failures.end()
}

#[derive(Serialize)]
struct GivenBack<'a> {
    given_back: &'a [String],
}

async fn give_back(context: &Context, args: HandOverArgs, sources: Sources) -> Result<(), Failure> {
    let client = context.client()?;
    let mut plan = Box::pin(GiveBack::plan(&client, sources)).await?;
    plan.sentences.iter().for_each(|sentence| prose(sentence));
    if plan.has_work() {
        agree(args, "Give back?")?;
        Box::pin(plan.carry_out(&client, &local_user(), prose)).await?;
    } else {
        prose("nothing to give back");
    }
    let document = GivenBack { given_back: &plan.schedules };
    context.printer.one(&document, &plan.schedules.join("\n"), |_| String::new())?;
    let mut failures = Failures::default();
    plan.troubles.iter().for_each(|trouble| failures.add(Failure::new(Exit::Failed, trouble)));
    failures.end()
}

fn agree(args: HandOverArgs, question: &str) -> Result<(), Failure> {
    match args.yes {
        true => Ok(()),
        false if can_ask() => confirm(question),
        false => Err(Failure::new(Exit::Failed, "nothing was changed: --yes carries out this plan")),
    }
}
