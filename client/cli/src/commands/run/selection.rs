//! The periods and runs of an incident, selected together for `belfry run repeat`.
//!
//! - MATCH-2: the selection is counted and shown first. It is repeated only after a confirmation, at the terminal or by
//!   `--yes`. Work that is done or under way is left out, so that the command may be given again.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal as _};
use std::time::Duration;

use belfry_diagnosis::words::counted;
use belfry_sdk::{Client, ClientError, pb};
use clap::Args;

use super::{StateArg, read_states};
use crate::commands::common::{Selector, check_narrow, confirm};
use crate::commands::{Context, scope};
use crate::exit::Failure;
use crate::names;
use crate::output::prose;
use crate::text;

/// The reason with which a node refuses work that is done or under way.
pub(super) const NOT_OWED: &str = "NOT_OWED";

/// Runs that are named before the question.
const SHOWN: usize = 10;

#[derive(Debug, Args)]
pub(super) struct SelectionArgs {
    /// Instead of names: all runs of schedules with these labels, `team=billing,tier!=test`, after showing them.
    #[arg(short = 'l', long, value_parser = Selector::parse, conflicts_with = "runs", requires = "since")]
    selector: Option<Selector>,
    /// With --selector: runs in these states.
    #[arg(
        long = "state",
        value_name = "STATE",
        value_enum,
        ignore_case = true,
        value_delimiter = ',',
        default_value = "failed,timed_out,expired",
        requires = "selector"
    )]
    states: Vec<StateArg>,
    /// With --selector: runs whose nominal time is within this duration before now.
    #[arg(long, value_name = "DURATION", value_parser = belfry_timing::parse_duration, requires = "selector")]
    since: Option<Duration>,
    /// With --selector: repeat none if there are more than these.
    #[arg(long, value_name = "N", default_value_t = 1000, requires = "selector")]
    limit: usize,
    /// Do not ask for confirmation.
    #[arg(short, long)]
    pub(super) yes: bool,
}

impl SelectionArgs {
    pub(super) fn is_given(&self) -> bool {
        self.selector.is_some()
    }

    /// The selection, the oldest first, after the confirmation (MATCH-2).
    pub(super) async fn resolve(
        &self,
        context: &Context,
        client: &Client,
        dry_run: bool,
    ) -> Result<Vec<Again>, Failure> {
        let selector = self.selector.clone().unwrap_or_default();
        check_narrow(&selector)?;
        let since = self.since.unwrap_or_default();
        let from = text::now_millis().saturating_sub(i64::try_from(since.as_millis()).unwrap_or(i64::MAX));
        let request = pb::ListRunsRequest {
            parent: context.schedule("-")?,
            states: read_states(&self.states),
            selector: selector.to_string(),
            from_time: Some(text::timestamp(from.max(0))),
            page_size: 1000,
            ..Default::default()
        };
        let selected = Selected::read(client, request, self.limit).await?;
        let (namespace, labels) = (&context.global.namespace, selector.to_string());
        if selected.chosen.is_empty()
            && !scope::has_schedule(client, namespace, &labels).await.unwrap_or(true)
        {
            return Err(scope::no_match(context, selector));
        }
        selected.show();
        if selected.chosen.is_empty() {
            return Ok(Vec::new());
        }
        if !self.yes && !dry_run {
            let count = selected.chosen.len();
            if !io::stdin().is_terminal() {
                return Err(Failure::usage(format!(
                    "would repeat {count} run(s), but cannot ask for confirmation: add --yes"
                )));
            }
            confirm(&format!("repeat these {count} run(s)?"))?;
        }
        Ok(selected.chosen.into_values().map(|(again, _)| again).collect())
    }
}

/// One piece of work to do again.
#[derive(Debug)]
pub(super) enum Again {
    /// An owed period of a schedule, by its nominal time.
    Period { schedule: String, nominal_time: Option<prost_types::Timestamp> },
    /// A run, by its name.
    Run { name: String, unless_done: bool },
}

impl Again {
    /// The name of its schedule.
    pub(super) fn schedule(&self) -> &str {
        match self {
            Again::Period { schedule, .. } => schedule,
            Again::Run { name, .. } => name.split("/runs/").next().unwrap_or_default(),
        }
    }

    /// The name of the run, or that of the schedule with the instant.
    pub(super) fn name(&self) -> String {
        match self {
            Again::Period { schedule, nominal_time } => {
                format!(
                    "{schedule}@{}",
                    belfry_timing::format_time(nominal_time.as_ref().map_or(0, text::millis))
                )
            }
            Again::Run { name, .. } => name.clone(),
        }
    }
}

/// The work to do again.
#[derive(Debug, Default)]
struct Selected {
    /// By nominal time and schedule, each with its state in words.
    chosen: BTreeMap<(i64, String), (Again, String)>,
    /// Runs whose work is done or under way.
    left_out: usize,
}

impl Selected {
    async fn read(client: &Client, mut request: pb::ListRunsRequest, max: usize) -> Result<Self, Failure> {
        let mut selected = Self::default();
        selected.read_periods(client, &request, max).await?;
        loop {
            let page = client.list_runs(request.clone()).await?;
            for run in page.runs {
                selected.add_run(client, run).await?;
                selected.check(max)?;
            }
            if page.next_page_token.is_empty() {
                return Ok(selected);
            }
            request.page_token = page.next_page_token;
        }
    }

    /// Adds the owed periods.
    async fn read_periods(
        &mut self,
        client: &Client,
        runs: &pb::ListRunsRequest,
        max: usize,
    ) -> Result<(), Failure> {
        let pb::ListRunsRequest { parent, selector, from_time, states, page_size, .. } = runs.clone();
        let mut request = pb::ListOwedPeriodsRequest {
            parent,
            selector,
            from_time,
            states,
            page_size,
            ..Default::default()
        };
        loop {
            let page = client.list_owed_periods(request.clone()).await?;
            for pb::Period { schedule, end_time, text, .. } in page.periods {
                self.add(Again::Period { schedule, nominal_time: end_time }, end_time, text);
            }
            self.check(max)?;
            if page.next_page_token.is_empty() {
                return Ok(());
            }
            request.page_token = page.next_page_token;
        }
    }

    /// Adds a run that the owed periods do not answer for: a trigger, or a run in a state that leaves nothing owed.
    async fn add_run(&mut self, client: &Client, run: pb::Run) -> Result<(), Failure> {
        use pb::run::State::{Expired, Failed, Succeeded, TimedOut};
        let state = run.state();
        let again = Again::Run { name: run.name.clone(), unless_done: state != Succeeded };
        let has_window = run.window_start_time != run.nominal_time;
        if self.chosen.contains_key(&place_of(&again, run.nominal_time)) {
            return Ok(());
        }
        let is_left = match state {
            Failed | TimedOut | Expired if has_window => false,
            Succeeded => run.repeated_by.is_empty() && is_left(client, &run).await?,
            _ => is_left(client, &run).await?,
        };
        if is_left {
            self.add(again, run.nominal_time, state.as_str_name().to_owned());
        } else {
            self.left_out += 1;
        }
        Ok(())
    }

    fn add(&mut self, again: Again, nominal_time: Option<prost_types::Timestamp>, state: String) {
        self.chosen.insert(place_of(&again, nominal_time), (again, state));
    }

    fn check(&self, max: usize) -> Result<(), Failure> {
        match self.chosen.len() > max {
            true => Err(Failure::usage(format!(
                "more than {max} runs match: select fewer, or raise --limit if you mean all of them"
            ))),
            false => Ok(()),
        }
    }

    fn show(&self) {
        for (again, state) in self.chosen.values().take(SHOWN) {
            prose(&format!("  {} {state}", names::shown(&again.name())));
        }
        if self.chosen.len() > SHOWN {
            prose(&format!("  and {} more", self.chosen.len() - SHOWN));
        }
        if self.left_out > 0 {
            prose(&format!(
                "left out, because the work is done, may be done or is under way: {}",
                counted(self.left_out as u64, "run", "runs")
            ));
        }
        if self.chosen.is_empty() {
            prose("nothing to repeat: no matching run has work left");
        }
    }
}

fn place_of(again: &Again, nominal_time: Option<prost_types::Timestamp>) -> (i64, String) {
    (nominal_time.as_ref().map_or(0, text::millis), again.schedule().to_owned())
}

/// Asks the node whether any work of a run is left. Other refusals come again when the run is repeated.
async fn is_left(client: &Client, run: &pb::Run) -> Result<bool, ClientError> {
    let request = pb::RepeatRunRequest {
        name: run.name.clone(),
        reason: "a trial".to_owned(),
        validate_only: true,
        unless_served: run.state() != pb::run::State::Succeeded,
        ..Default::default()
    };
    match client.repeat_run(request).await {
        Err(error) if error.reason().is_none() => Err(error),
        answer => Ok(!answer.is_err_and(|error| error.reason() == Some(NOT_OWED))),
    }
}
