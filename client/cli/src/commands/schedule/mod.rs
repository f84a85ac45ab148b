//! `belfry schedule`: creates, shows and changes schedules.

mod check;
mod coverage;
pub(super) mod definition;
pub(crate) mod deletion;
mod describe;
mod edit;
mod explain;
mod forecast;
mod herd;
mod history;
mod list;
mod matched;
mod moved;
mod next;
mod offline;
mod upstream;
pub(super) mod verbs;

use belfry_sdk::pb;
use clap::{Args, Subcommand};

use super::{Context, converse};
use crate::exit::Failure;
use crate::names;
use crate::output::view::ScheduleView;
use crate::output::{Cell, Printer, Row as _, Table, Tone, warning};
use crate::text;
use crate::times::Clock;

/// Next fires shown after a change.
const NEXT_SHOWN: usize = 3;

#[derive(Debug, Subcommand)]
pub(crate) enum ScheduleCommand {
    /// Create a schedule.
    Create(Box<edit::CreateArgs>),
    /// Show one schedule.
    Get(NameArgs),
    /// List schedules in order of name.
    List(list::ListArgs),
    /// Show an overview of one schedule: state, next fires, last runs, what to do.
    Describe(NameArgs),
    /// Show the changes of a schedule: who made them, when, and the previous values.
    History(NameArgs),
    /// Show which periods of a schedule are done, owed or excused.
    Coverage(coverage::CoverageArgs),
    /// Dismiss owed periods, so that they no longer need a run.
    Dismiss(coverage::DismissArgs),
    /// Change only the given fields of a schedule.
    #[command(alias = "update")]
    Set(Box<edit::SetArgs>),
    /// Delete schedules. Their ledger stays.
    Delete(verbs::DeleteArgs),
    /// Pause schedules: their instants are skipped. `belfry pool pause --all` delays all runs instead.
    Pause(verbs::PauseArgs),
    /// Resume paused schedules.
    Resume(verbs::ResumeArgs),
    /// Run a schedule once, now, without moving its timing. Works on a paused one too.
    #[command(alias = "run")]
    Trigger(verbs::TriggerArgs),
    /// Ask executors whether they could start the commands of schedules. Runs nothing.
    Check(check::CheckArgs),
    /// Count the fires of each minute of the next hour, or the schedules that run together with one.
    Herd(herd::HerdArgs),
    /// Show when a timing fires next. Needs no cluster.
    Next(Box<next::NextArgs>),
    /// Show when a timing would have fired. Needs no cluster.
    Previous(Box<next::PreviousArgs>),
    /// Show the fires between two instants. Needs no cluster.
    Between(Box<next::BetweenArgs>),
    /// Explain a timing in words, and warn of surprises in it. Needs no cluster.
    Explain(Box<explain::ExplainArgs>),
}

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// The schedule, as NAME or NAMESPACE/NAME.
    name: String,
}

pub(crate) fn run(context: &Context, command: ScheduleCommand) -> Result<(), Failure> {
    converse(async {
        match command {
            ScheduleCommand::Create(args) => edit::create(context, &args).await,
            ScheduleCommand::Get(args) => get(context, &args).await,
            ScheduleCommand::List(args) => list::run(context, &args).await,
            ScheduleCommand::Describe(args) => describe::run(context, &args).await,
            ScheduleCommand::History(args) => history::run(context, &args).await,
            ScheduleCommand::Coverage(args) => coverage::show(context, &args).await,
            ScheduleCommand::Dismiss(args) => coverage::dismiss(context, &args).await,
            ScheduleCommand::Set(args) => Box::pin(edit::set(context, &args)).await,
            ScheduleCommand::Delete(args) => verbs::delete(context, &args).await,
            ScheduleCommand::Pause(args) => verbs::pause(context, &args).await,
            ScheduleCommand::Resume(args) => verbs::resume(context, &args).await,
            ScheduleCommand::Trigger(args) => verbs::trigger(context, &args).await,
            ScheduleCommand::Check(args) => check::run(context, &args).await,
            ScheduleCommand::Herd(args) => herd::run(context, &args).await,
            ScheduleCommand::Next(args) => next::run(context, &args),
            ScheduleCommand::Previous(args) => next::previous(context, &args),
            ScheduleCommand::Between(args) => next::between(context, &args),
            ScheduleCommand::Explain(args) => explain::run(context, &args),
        }
    })
}

async fn get(context: &Context, args: &NameArgs) -> Result<(), Failure> {
    let name = context.schedule(&args.name)?;
    let schedule = context.client()?.get_schedule(pb::GetScheduleRequest { name }).await?;
    let view = ScheduleView::from(schedule);
    context.printer.one(&view, &view.name, |printer| {
        let mut table = ScheduleView::empty_table(printer.is_wide());
        printer.lay_out(&mut table, &[view.cells(printer.is_wide(), text::now_millis())])
    })
}

/// Shows a schedule after a change, with its next fires and warnings.
fn show_changed(context: &Context, schedule: pb::Schedule) -> Result<(), Failure> {
    show_changed_with(context, schedule, |_| String::new())
}

/// Shows a schedule after a change. `after` follows the table.
fn show_changed_with(
    context: &Context,
    schedule: pb::Schedule,
    after: impl FnOnce(&Printer) -> String,
) -> Result<(), Failure> {
    let view = ScheduleView::from(schedule);
    view.status().warnings.iter().for_each(|text| warning(text));
    context.printer.one(&view, &view.name, |printer| changed_table(printer, &view) + &after(printer))
}

fn changed_table(printer: &Printer, view: &ScheduleView) -> String {
    let clock = Clock::of_schedule(view);
    let mut next =
        view.next_times().take(NEXT_SHOWN).map(|at| format!("{} ({})", clock.show(at.0), clock.away(at.0)));
    let first = next.next().map_or_else(|| Cell::new("none: only by hand", Tone::Faint), Cell::from);
    let name = names::shown(&view.name).into();
    let (timing, zone) =
        (Cell::long(&belfry_schedule::words::when(view), 40), belfry_schedule::after::zone(view));
    let mut rows: Vec<Vec<Cell>> = vec![vec![name, view.state_cell(), timing, zone.into(), first]];
    rows.extend(next.map(|time| vec!["".into(), "".into(), "".into(), "".into(), time.into()]));
    let next = if view.is_paused() { "NEXT IF RESUMED" } else { "NEXT FIRES" };
    printer.lay_out(&mut Table::new(vec!["NAME", "STATE", "TIMING", "ZONE", next]), &rows)
}
