//! `belfry schedule coverage` and `dismiss`: the done, owed and excused periods of a schedule.

use belfry_diagnosis::words::counted;
use belfry_document::written;
use belfry_sdk::pb;
use clap::Args;

use super::matched::{Asks, MatchArgs};
use crate::commands::Context;
use crate::commands::common::{self, ActorArgs, CheckArgs, Failures, RequestArgs};
use crate::commands::consequences::{Flags, said};
use crate::commands::range::{RangeArgs, Selection};
use crate::exit::Failure;
use crate::names;
use crate::output::view::{Instant, enum_name};
use crate::output::{Cell, Table, Tone, prose};

#[derive(Debug, Args)]
pub(crate) struct CoverageArgs {
    /// The schedule, as NAME or NAMESPACE/NAME.
    name: String,
    #[command(flatten)]
    range: RangeArgs,
}

#[derive(Debug, Args)]
pub(crate) struct DismissArgs {
    #[command(flatten)]
    schedules: MatchArgs,
    #[command(flatten)]
    range: RangeArgs,
    /// Reason why the work is no longer needed, for the audit.
    #[arg(long, value_name = "TEXT", value_parser = common::reason)]
    reason: String,
    #[command(flatten)]
    actor: ActorArgs,
    #[command(flatten)]
    check: CheckArgs,
    #[command(flatten)]
    request: RequestArgs,
}

pub(super) async fn show(context: &Context, args: &CoverageArgs) -> Result<(), Failure> {
    let name = context.schedule(&args.name)?;
    let [from_time, to_time] =
        args.range.read(context, &Selection::of(context, std::slice::from_ref(&args.name), None)).await?;
    let request = pb::GetCoverageRequest { name: name.clone(), from_time, to_time };
    let client = context.client()?;
    let mut coverage = client.get_coverage(request).await?;
    context.printer.one(&written(&coverage), &name, |printer| {
        let rows: Vec<_> = coverage.periods.iter().map(cells).collect();
        printer.lay_out(&mut Table::new(vec!["AFTER", "UNTIL", "STATE", "PERIODS", "NOTE"]), &rows)
    })?;
    if coverage.owed_count > 0 && from_time.or(to_time).is_some() {
        // The count is that of the whole coverage.
        coverage =
            client.get_coverage(pb::GetCoverageRequest { name: name.clone(), ..Default::default() }).await?;
    }
    if coverage.owed_count > 0 {
        let (name, periods) = (names::shown(&name), counted(coverage.owed_count, "period", "periods"));
        let is_possibly_done =
            coverage.periods.iter().any(|it| it.owing && it.state() == pb::period::State::Blurred);
        let periods = if is_possibly_done {
            format!("at least {periods}: possibly done time counts as one, and may have more")
        } else {
            periods
        };
        prose(&format!("{name} owes {periods}. `belfry report {name}` says what to do."));
    }
    Ok(())
}

fn cells(period: &pb::Period) -> Vec<Cell> {
    use pb::period::State;
    let time =
        |time: &Option<_>| Instant::of(time.as_ref()).map_or("-".to_owned(), |time| time.to_string()).into();
    let tone = match period.state() {
        _ if period.owing => Tone::Bad,
        State::Served if period.cause() == pb::period::Cause::Stale => Tone::Open,
        State::Served => Tone::Good,
        State::Open | State::Unknown => Tone::Open,
        State::Owed | State::Excused | State::Blurred | State::Unspecified => Tone::Faint,
    };
    let state = match period.state() {
        State::Served => "DONE".to_owned(),
        State::Blurred => "POSSIBLY DONE".to_owned(),
        State::Owed | State::Excused | State::Open | State::Unknown | State::Unspecified => {
            enum_name(period.state, State::as_str_name).to_string()
        }
    };
    let state = Cell::new(state, tone);
    let count = if period.count == 0 { "-".to_owned() } else { period.count.to_string() };
    vec![time(&period.start_time), time(&period.end_time), state, count.into(), period.text.as_str().into()]
}

pub(super) async fn dismiss(context: &Context, args: &DismissArgs) -> Result<(), Failure> {
    args.schedules.check("", &args.request)?;
    let [from_time, to_time] = args.range.read(context, &args.schedules.selection(context)).await?;
    let (client, dry_run) = (context.client()?, args.check.dry_run);
    let verb = "dismiss the owed periods of";
    let matched = args.schedules.resolve(context, &client, verb, Asks::AboutSelections, dry_run).await?;
    let dismiss = async |name: &String, flags: Flags| {
        let request = pb::DismissDebtRequest {
            name: name.clone(),
            from_time,
            to_time,
            reason: args.reason.clone(),
            actor: args.actor.name(),
            request_id: args.request.id(),
            validate_only: flags.validate_only,
            explain: flags.explain,
        };
        client.dismiss_debt(request).await
    };
    let flags = matched.consent.obtain(&matched.names, &dismiss).await?;
    let mut failures = Failures::default();
    for name in &matched.names {
        match dismiss(name, flags).await.map(said) {
            Ok(done) => {
                context.printer.one(&written(&done).with("schedule", Some(name.clone())), name, |_| {
                    let (name, count, owed) = (names::shown(name), done.dismissed_count, done.owed_count);
                    format!("{name}: {count} period(s) dismissed, {owed} still owed\n")
                })?
            }
            Err(error) => failures.add(Failure::from(error).about(name)),
        }
    }
    args.check.remark("dismissed");
    failures.end()
}
