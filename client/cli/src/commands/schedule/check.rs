//! `belfry schedule check`: shows whether executors could start commands.

use belfry_sdk::pb;
use clap::Args;
use pb::check_schedule_response::Result as CheckResult;
use serde::Serialize;

use super::matched::selected;
use crate::commands::Context;
use crate::commands::common::{Failures, Selector};
use crate::exit::{Exit, Failure};
use crate::output::{Cell, Row, Tone, prose};
use crate::{names, text};

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// The schedules, as NAME or NAMESPACE/NAME.
    #[arg(value_name = "NAME", required_unless_present = "selector")]
    names: Vec<String>,
    /// All schedules with these labels: `imported-from=crontab`.
    #[arg(short = 'l', long, value_parser = Selector::parse, conflicts_with = "names")]
    selector: Option<Selector>,
}

/// The answer of one executor about one schedule.
#[derive(Serialize)]
struct Checked {
    schedule: String,
    executor: String,
    result: &'static str,
    message: String,
}

pub(super) async fn run(context: &Context, args: &CheckArgs) -> Result<(), Failure> {
    let client = context.client()?;
    let all = match &args.selector {
        Some(selector) => selected(&client, &context.parent(), selector).await?,
        None => args.names.iter().map(|name| context.schedule(name)).collect::<Result<_, _>>()?,
    };
    if all.is_empty() {
        return Err(Failure::new(
            Exit::NotFound,
            format!("no schedules with these labels in {}", context.parent()),
        ));
    }
    let (mut rows, mut failures) = (Vec::new(), Failures::default());
    for name in &all {
        let shown = names::shown(name);
        let mut fail = |why: &str| failures.add(Failure::new(Exit::Failed, format!("{shown}: {why}")));
        let request = pb::CheckScheduleRequest { name: name.clone(), schedule: None };
        let pb::CheckScheduleResponse { answers, more_count } = match client.check_schedule(request).await {
            Ok(response) => response,
            Err(error) => {
                failures.add(Failure::from(error).about(&shown));
                continue;
            }
        };
        if answers.is_empty() {
            fail("no connected executor would take its runs: see `belfry executor list`");
        } else if answers.iter().any(|answer| answer.result() == CheckResult::CannotStart) {
            fail("an executor could not start it");
        } else if answers.iter().any(|answer| answer.result() != CheckResult::CanStart) {
            fail("it was not checked on every executor");
        }
        if more_count > 0 {
            prose(&format!("{shown}: {more_count} more executors were not asked"));
        }
        rows.extend(answers.into_iter().map(|answer| Checked {
            schedule: name.clone(),
            result: answer.result().as_str_name(),
            executor: answer.executor,
            message: answer.message,
        }));
    }
    let mut listing = context.printer.listing::<Checked>("checks", text::now_millis());
    listing.page(&rows)?;
    listing.end()?;
    failures.end()
}

impl Row for Checked {
    fn headers(_: bool) -> Vec<&'static str> {
        vec!["SCHEDULE", "EXECUTOR", "RESULT", "DETAILS"]
    }

    fn cells(&self, _: bool, _: i64) -> Vec<Cell> {
        let tone = if self.result == CheckResult::CanStart.as_str_name() { Tone::Good } else { Tone::Bad };
        let result = Cell::new(self.result.to_lowercase().replace('_', " "), tone);
        vec![
            names::shown(&self.schedule).into(),
            self.executor.as_str().into(),
            result,
            self.message.as_str().into(),
        ]
    }

    fn name(&self) -> &str {
        &self.schedule
    }
}
