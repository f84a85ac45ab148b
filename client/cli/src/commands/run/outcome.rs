//! Waits for the end of a run that a command made.

use std::time::Duration;

use belfry_sdk::{Client, pb};
use belfry_timing::parse_duration;
use clap::Args;
use pb::run::{Reason, State};
use tokio::time::{Instant, sleep, timeout};

use super::show;
use crate::commands::Context;
use crate::exit::{Exit, Failure};
use crate::output::prose;
use crate::output::view::RunView;

/// Interval between looks at a run.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Time for which the wait shows nothing. Most trials of a new schedule have ended by then.
const QUIET_FOR: Duration = Duration::from_secs(2);
/// Looks before a hint. A run usually begins within milliseconds; after three seconds the user wants to know
/// why it has not.
const LOOKS_BEFORE_A_HINT: u32 = 6;

#[derive(Debug, Args)]
pub(crate) struct WaitArgs {
    /// Wait for the run to end, and show its output. Exits with 8 when it does not succeed.
    #[arg(long, group = "waits", conflicts_with = "dry_run")]
    pub(crate) wait: bool,
    /// Wait no longer than this.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "waits")]
    wait_timeout: Option<Duration>,
}

impl WaitArgs {
    /// Waits until a run has ended, and shows it. One that did not succeed is a failure.
    pub(crate) async fn see_out(
        &self,
        context: &Context,
        client: &Client,
        run: &RunView,
    ) -> Result<(), Failure> {
        let printer = &context.printer;
        if !run.downstream.is_empty() {
            let count = run.downstream.len();
            prose(&format!(
                "--wait does not wait for the {count} run(s) downstream: they continue by themselves"
            ));
        }
        let ended = async {
            let mut ended = std::pin::pin!(ended(client, &run.name));
            // A person gets the name only of a run that is worth waiting for.
            let soon = if printer.is_brief() { timeout(QUIET_FOR, &mut ended).await.ok() } else { None };
            let result = match soon {
                Some(result) => result,
                None => {
                    prose(&format!("waiting for {}", run.short_name()));
                    ended.await
                }
            };
            result.map_err(|failure| goes_on(failure, run))
        };
        let run = match self.wait_timeout {
            Some(limit) => match timeout(limit, ended).await {
                Ok(run) => run?,
                Err(_) => return Err(Failure::new(Exit::ConditionFalse, still_open(run, limit))),
            },
            None => ended.await?,
        };
        match printer.is_table() {
            true => printer.text(&run.result(printer, crate::text::now_millis()))?,
            false => show(context, &run)?,
        }
        if run.has_succeeded() {
            return Ok(());
        }
        Err(Failure::new(
            Exit::ConditionFalse,
            format!("{} did not succeed: it is {}", run.short_name(), run.state_name()),
        ))
    }

    /// Waits for all runs of a triggered chain, and lists them. A needed one without success is a failure.
    pub(crate) async fn see_chain_out(
        &self,
        context: &Context,
        client: &Client,
        first: &RunView,
    ) -> Result<(), Failure> {
        prose(&format!(
            "waiting for {} and {} run(s) downstream",
            first.short_name(),
            first.downstream.len()
        ));
        let limit = self.wait_timeout.unwrap_or(Duration::MAX);
        let runs = chain_ended(client, first, limit).await.map_err(|failure| goes_on(failure, first))?;
        let mut listing = context.printer.listing::<RunView>("runs", crate::text::now_millis());
        listing.page(&runs)?;
        listing.end()?;
        let Some(run) = worst_of_chain(&runs) else { return Ok(()) };
        let name = run.short_name();
        let why = if run.has_ended() {
            format!("{name} did not succeed: it is {}, see `belfry why {name}`", run.state_name())
        } else {
            still_open(run, limit)
        };
        Err(Failure::new(Exit::ConditionFalse, why))
    }

    /// Lists the runs of all items that a trigger has made, with `--wait` after their ends. One without success is a failure.
    pub(crate) async fn see_items_out(
        &self,
        context: &Context,
        client: &Client,
        schedule: &str,
        first: &RunView,
    ) -> Result<(), Failure> {
        let (names, shown) = (client.triggered_with(first).await?, crate::names::shown(schedule));
        let look = format!("`belfry run list {shown}` shows them");
        prose(&format!("triggered {} item(s): {look}", names.len()));
        if !self.wait {
            return show(context, first);
        }
        let mut runs = Vec::new();
        let all = async {
            for name in &names {
                runs.push(ended(client, name).await.map_err(|failure| goes_on(failure, first))?);
            }
            Ok::<_, Failure>(())
        };
        let not_ended =
            |_| Failure::new(Exit::ConditionFalse, format!("not all runs have ended in time: {look}"));
        timeout(self.wait_timeout.unwrap_or(Duration::MAX), all).await.map_err(not_ended)??;
        let mut listing = context.printer.listing::<RunView>("runs", crate::text::now_millis());
        listing.page(&runs)?;
        listing.end()?;
        match runs.iter().filter(|run| !run.has_succeeded()).count() {
            0 => Ok(()),
            failed => Err(Failure::new(
                Exit::ConditionFalse,
                format!("{failed} of {} items did not succeed", runs.len()),
            )),
        }
    }
}

/// Adds to a failure of the wait that the run is not affected. A short-lived token may expire before the run ends.
fn goes_on(mut failure: Failure, run: &RunView) -> Failure {
    if failure.exit() != Exit::NotFound {
        let name = run.short_name();
        let hint = format!(
            "only the wait failed, and {name} continues: do not start it again; check it with `belfry run get {name}`"
        );
        failure.also(Failure::new(failure.exit(), hint));
    }
    failure
}

fn still_open(run: &RunView, limit: Duration) -> String {
    let (limit, name) = (belfry_timing::format_duration(limit), run.short_name());
    format!("{name} has not ended within {limit}: check it later with `belfry run get {name}`")
}

/// Explains why a run has not begun.
fn waits(run: &RunView) -> String {
    match run.next_attempt() {
        Some((time, attempt)) => format!("attempt {attempt} did not succeed: it will be retried at {time}"),
        None => "it has not begun yet: `belfry schedule describe` says what it waits for".to_owned(),
    }
}

/// Waits until the run has ended, and returns it.
async fn ended(client: &Client, name: &str) -> Result<RunView, Failure> {
    let mut looks = 0;
    loop {
        let run = RunView::from(client.get_run(pb::GetRunRequest { name: name.to_owned() }).await?);
        if run.has_ended() {
            return Ok(run);
        }
        looks += 1;
        if looks == LOOKS_BEFORE_A_HINT && run.is_due() {
            prose(&waits(&run));
        }
        sleep(LOOK_EVERY).await;
    }
}

/// The runs of a chain once all have ended, the time is up, or one is UNKNOWN, which holds those behind it.
async fn chain_ended(client: &Client, first: &RunView, limit: Duration) -> Result<Vec<RunView>, Failure> {
    let begun_at = Instant::now();
    let mut runs = Vec::new();
    for name in [&first.name].into_iter().chain(&first.downstream) {
        runs.push(standing_for(client, name.clone()).await?);
    }
    // Extra runs are skipped after a failure. Scheduled ones wait for its repair.
    let is_extra = first.trigger() == pb::run::Trigger::Manual;
    let has_failed =
        |run: &RunView| run.has_ended() && !run.has_succeeded() && run.reason() != Reason::NotNeeded;
    let is_stuck = |runs: &[RunView]| {
        let has = |state| runs.iter().any(|run| run.state() == state);
        has(State::Unknown) || (!is_extra && runs.iter().any(has_failed) && !has(State::Running))
    };
    while !runs.iter().all(RunView::has_ended) && !is_stuck(&runs) && begun_at.elapsed() < limit {
        sleep(LOOK_EVERY).await;
        for run in runs.iter_mut().filter(|run| !run.has_ended()) {
            *run = standing_for(client, run.name.clone()).await?;
        }
    }
    Ok(runs)
}

/// The run of a name, or the one that it was merged into. It names such a run, which may wait for more than the chain.
async fn standing_for(client: &Client, mut name: String) -> Result<RunView, Failure> {
    let mut is_merged = false;
    loop {
        let run = client.get_run(pb::GetRunRequest { name }).await?;
        if run.merged_into.is_empty() {
            let run = RunView::from(run);
            if is_merged && run.is_due() {
                let name = run.short_name();
                prose(&format!(
                    "waiting for {name}, which does the work of an extra run: `belfry why {name}` says what it waits for"
                ));
            }
            return Ok(run);
        }
        is_merged = true;
        name = run.merged_into;
    }
}

/// The run that best explains why a chain has not succeeded. A run for a failure that did not happen is not needed, and
/// neither are those that were skipped behind it.
fn worst_of_chain(runs: &[RunView]) -> Option<&RunView> {
    let has_needless = runs.iter().any(|run| run.reason() == Reason::NotNeeded);
    let is_fine = |run: &RunView| {
        run.has_succeeded()
            || (has_needless && matches!(run.reason(), Reason::NotNeeded | Reason::AfterExcused))
    };
    runs.iter()
        .filter(|run| !is_fine(run))
        .min_by_key(|run| (!run.has_ended(), run.reason() == Reason::AfterExcused))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::examples::{check_screen, clock};
    use crate::text;

    #[test]
    fn the_result_stays_as_it_is() {
        let run = RunView::from(crate::commands::samples::failed_run());
        check_screen("trigger", |printer| run.result(printer, clock().now));
    }

    #[test]
    fn a_run_between_two_attempts_is_told_from_one_that_has_not_begun() {
        let due = pb::Run { state: State::Due.into(), ..Default::default() };
        assert!(waits(&due.clone().into()).starts_with("it has not begun yet"));
        let again = pb::Run { attempt: 1, next_attempt_time: Some(text::timestamp(0)), ..due };
        let told = "attempt 1 did not succeed: it will be retried at 1970-01-01T00:00:00Z";
        assert_eq!(waits(&again.into()), told);
    }
}
