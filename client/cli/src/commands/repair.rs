//! `belfry repair`: shows the node's plan, asks for verdicts and consent, starts the repair, and follows it.

use belfry_sdk::pb::repair_response::left_out::Kind;
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use belfry_document::written;
use belfry_sdk::{Client, Resolution, pb};
use clap::Args;
use pb::consequence::Kind as Effect;
use pb::repair_request::{Mode, Verdict};

use super::common::{self, ActorArgs, CheckArgs, Selector, ask};
use super::range::{RangeArgs, Selection};
use super::{Context, consequences, converse, scope};
use crate::exit::{Exit, Failure};
use crate::output::view::Instant;
use crate::output::{Cell, Printer, Table, Tone, prose};
use crate::times::Clock;
use crate::{names, text};

/// Entries and steps that a table shows: as many as a person reads. `-o wide` shows all.
const SHOWN_MAX: usize = 100;

/// Shortest time between two lines of progress at a terminal.
const TELL_EVERY: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("vouched").args(["names", "restored"]).multiple(true))]
#[command(
    after_help = "Without a range, it takes the owed periods that need attention. With one, it takes all owed periods in that time.
Each owed window runs once, with the current definition. Giving the command twice doubles nothing."
)]
pub(crate) struct RepairArgs {
    /// Schedules or items, as NAME or NAMESPACE/NAME. Default: all of the namespace, or of all namespaces with `-N -`.
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Only schedules with these labels: `team=billing,tier!=test`. Their downstream schedules follow.
    #[arg(short = 'l', long, value_name = "SELECTOR", value_parser = Selector::parse, conflicts_with = "names")]
    selector: Option<Selector>,
    #[command(flatten)]
    range: RangeArgs,
    /// Record that the work of the named schedules was done by hand. Downstream runs continue.
    #[arg(long, requires = "vouched", conflicts_with = "stale")]
    done: bool,
    /// Also run work again that went ahead without its input or whose rerun broke off, and the work downstream of it.
    #[arg(long)]
    stale: bool,
    /// Also run work that may be done already, as after a 504, a kill or a trigger. Check that first.
    #[arg(long, conflicts_with = "done")]
    possibly_done: bool,
    /// Give the work new keys, for a receiver that repeats a stored refusal. It then cannot recognise work that it has done.
    #[arg(long, requires = "names", conflicts_with = "done")]
    new_key: bool,
    /// After a restore: also run the possibly done periods of the selected schedules from --from on. With --done: record those from --from to --to as done.
    #[arg(long)]
    restored: bool,
    /// Reason for the audit. A terminal asks for it.
    #[arg(long, value_name = "TEXT", value_parser = common::reason)]
    reason: Option<String>,
    /// Do not ask. UNKNOWN runs, and all that the plan leaves out, are left as they are.
    #[arg(short, long)]
    yes: bool,
    /// Show the progress until the end. Exits with 8 if some work needs a person.
    #[arg(long)]
    wait: bool,
    /// Stop waiting after this time, with exit code 8. The repair goes on.
    #[arg(long, value_name = "DURATION", value_parser = belfry_timing::parse_duration, requires = "wait")]
    wait_timeout: Option<Duration>,
    #[command(flatten)]
    check: CheckArgs,
    #[command(flatten)]
    actor: ActorArgs,
}

pub(crate) fn run(context: &Context, args: &RepairArgs) -> Result<(), Failure> {
    converse(async {
        let requests = requests(context, args).await?;
        let client = context.client()?;
        let is_typed = consequences::Consent::new(args.yes, args.check.dry_run).may_ask();
        let asks = is_typed || (!args.yes && !args.check.dry_run && args.reason.is_some());
        let mut pages = Vec::new();
        for request in requests {
            pages.extend(plan(&client, request, asks && consequences::can_ask()).await?);
        }
        check_scope(context, &client, args, &pages).await?;
        show(context, &args.range.zone.clock(context, shown_for(context, args)).await?, &pages)?;
        if args.names.is_empty() && args.selector.is_none() {
            scope::mention_other_repairs(context, &client).await;
        }
        args.check.remark("repaired");
        if args.check.dry_run {
            return Ok(());
        }
        let has_work = pages.iter().any(|page| page.has_work);
        let reason = &match &args.reason {
            Some(reason) => reason.clone(),
            None if is_typed && !has_work => return Ok(()),
            None if is_typed => ask_for_reason()?,
            None => return Err(Failure::usage("nothing was repaired: a repair needs --reason TEXT")),
        };
        if asks && has_work && args.reason.is_some() {
            if !consequences::can_ask() {
                return Err(Failure::usage("cannot ask for confirmation of this plan: add --yes"));
            }
            common::confirm("Continue?")?;
        }
        for (place, page) in pages.iter_mut().enumerate() {
            let started = client.start_repair(page, reason, &args.actor.name()).await;
            if started.is_err() && place > 0 {
                prose("A part of the repair has started. Give the command again for the rest.");
            }
            started?;
        }
        // A person who waits is following the repair already.
        if !(args.wait && context.printer.is_brief()) {
            pages.iter().for_each(name_repairs);
        }
        if args.wait {
            let waited = tokio::time::timeout(
                args.wait_timeout.unwrap_or(Duration::MAX),
                wait(context, &client, &pages),
            )
            .await;
            return waited.map_err(|_| {
                Failure::new(
                    Exit::ConditionFalse,
                    "the repair has not ended within --wait-timeout, and goes on",
                )
            })?;
        }
        if has_work && pages.iter().all(|page| page.repairs.is_empty()) {
            prose(if args.done {
                "Recorded."
            } else {
                "The repair has started. `belfry report` shows what is left."
            });
        }
        Ok(())
    })
}

/// The schedules in whose zone the plan is shown. Documents have UTC.
fn shown_for<'a>(context: &Context, args: &'a RepairArgs) -> &'a [String] {
    if context.printer.is_table() { &args.names } else { &[] }
}

/// Asks for the consent to the plan, and then for its reason.
fn ask_for_reason() -> Result<String, Failure> {
    let agrees = matches!(ask("Start this plan? [y/N]")?.to_lowercase().as_str(), "y" | "yes");
    agrees.then(common::reason_from_person).flatten().ok_or_else(|| Failure::usage("nothing was repaired"))
}

/// Refuses a namespace or labels that no schedule has (SCOPE-1).
async fn check_scope(
    context: &Context,
    client: &Client,
    args: &RepairArgs,
    pages: &[pb::RepairResponse],
) -> Result<(), Failure> {
    let selector = args.selector.as_ref().map(Selector::to_string).unwrap_or_default();
    let namespace = &context.global.namespace;
    let is_everything = namespace == "-" && selector.is_empty();
    if !args.names.is_empty()
        || is_everything
        || pages.iter().any(|page| page.has_work || !page.entries.is_empty())
    {
        return Ok(());
    }
    let declared = pb::GetNamespaceRequest { name: context.parent() };
    if selector.is_empty() && (namespace == "default" || client.get_namespace(declared).await.is_ok()) {
        return Ok(());
    }
    match scope::nothing_found(context, &selector, "repair") {
        Some(nothing) if !scope::has_schedule(client, namespace, &selector).await? => Err(nothing),
        _other => Ok(()),
    }
}

/// Says which repairs have the work of a started page.
fn name_repairs(page: &pb::RepairResponse) {
    let started_at = Instant::of(page.start_time.as_ref()).map(|at| belfry_core::UnixMillis(at.0));
    let own = started_at.map(|at| belfry_diagnosis::names::repair_name(text::namespace_of(&page.parent), at));
    for name in &page.repairs {
        let said = if Some(name) == own.as_ref() {
            "The repair has started"
        } else {
            "An earlier repair has taken some of the work"
        };
        prose(&format!("{said}. Follow it: `belfry repairs follow {}`", names::shown(name)));
    }
}

/// One request for each namespace of the names.
async fn requests(context: &Context, args: &RepairArgs) -> Result<Vec<pb::RepairRequest>, Failure> {
    args.selector.iter().try_for_each(common::check_narrow)?;
    let [from_time, to_time] =
        args.range.read(context, &Selection::of(context, &args.names, args.selector.as_ref())).await?;
    if args.restored && args.done && from_time.and(to_time).is_none() {
        return Err(Failure::usage(
            "--restored --done needs --from and --to: the time in which all work was done",
        ));
    }
    if args.restored && from_time.is_none() {
        return Err(Failure::usage("--restored needs --from: the time from which on no work was done"));
    }
    let mut named = BTreeMap::<String, Vec<String>>::new();
    for name in &args.names {
        let name = context.schedule(name)?;
        let (parent, own) = name.rsplit_once("/schedules/").expect("it is the resource name of a schedule");
        named.entry(parent.to_owned()).or_default().push(own.to_owned());
    }
    if named.is_empty() {
        named.insert(context.parent(), Vec::new());
    }
    let mode = if args.done {
        Mode::Done
    } else if args.stale {
        Mode::Stale
    } else {
        Mode::Run
    };
    let request = |(parent, schedules)| pb::RepairRequest {
        parent,
        schedules,
        selector: args.selector.as_ref().map(Selector::to_string).unwrap_or_default(),
        from_time,
        to_time,
        mode: mode.into(),
        possibly_done: args.possibly_done,
        restored: args.restored,
        new_key: args.new_key,
        validate_only: true,
        explain: true,
        ..Default::default()
    };
    Ok(named.into_iter().map(request).collect())
}

/// Plans, and plans again after each answer. That may bring further questions.
async fn plan(
    client: &Client,
    mut request: pb::RepairRequest,
    asks: bool,
) -> Result<Vec<pb::RepairResponse>, Failure> {
    let (mut left, mut offered, mut done) = (Vec::new(), Vec::new(), Vec::new());
    loop {
        let mut pages = client.repair_all(request.clone()).await?;
        let given = request.verdicts.len();
        for (run, page) in pages.iter().flat_map(|page| page.unknown_runs.iter().map(move |run| (run, page)))
        {
            if !asks || left.contains(run) {
                continue;
            }
            page.unknown_notes.get(run).into_iter().for_each(|note| prose(note));
            match ask_for_verdict(run)? {
                Some(outcome) => request.verdicts.push(Verdict { run: run.clone(), outcome: outcome.into() }),
                None => left.push(run.clone()),
            }
        }
        if request.verdicts.len() == given && !(asks && widen(&mut request, &pages, &mut offered, &mut done)?)
        {
            if !done.is_empty() && request.verdicts.is_empty() {
                // These pages would only say that they leave out the work which is about to be recorded.
                pages.retain(|page| page.has_work);
            }
            for request in done.into_iter().rev() {
                pages.splice(..0, client.repair_all(request).await?);
            }
            return Ok(pages);
        }
    }
}

/// The answer to the offer of work that a plan leaves out.
enum Answer {
    Run,
    Done,
    Leave,
}

/// Names the signs that work may be done, and asks whether it is.
fn ask_about_doubts(records: &[&pb::Step]) -> io::Result<Answer> {
    records.iter().for_each(|step| prose(&format!("{}.", step.text)));
    loop {
        match ask("Is all of this work done, or should it run? [done/run/leave]")?.as_str() {
            "done" => return Ok(Answer::Done),
            "run" => return Ok(Answer::Run),
            "leave" | "" => return Ok(Answer::Leave),
            _other => prose(
                "Type one of the three answers. If only a part is done, leave it: the plan has the commands.",
            ),
        }
    }
}

/// The request that carries out a step which records work as done.
fn record_done(step: &pb::Step) -> Option<pb::RepairRequest> {
    let (parent, own) = step.subject.rsplit_once("/schedules/")?;
    let last = step.time?;
    let after_last = prost_types::Timestamp { nanos: last.nanos + 1_000_000, ..last }.normalized();
    Some(pb::RepairRequest {
        parent: parent.to_owned(),
        schedules: vec![own.to_owned()],
        from_time: step.first_time,
        to_time: Some(after_last),
        mode: Mode::Done.into(),
        validate_only: true,
        explain: true,
        ..Default::default()
    })
}

/// Offers the work that a plan leaves out, each kind once. Returns true as soon as the request takes more. `done` gets the
/// requests for work that the person calls done.
fn widen(
    request: &mut pb::RepairRequest,
    pages: &[pb::RepairResponse],
    offered: &mut Vec<Kind>,
    done: &mut Vec<pb::RepairRequest>,
) -> io::Result<bool> {
    for kind in [Kind::Overtaken, Kind::PossiblyDone, Kind::Stale] {
        let all: Vec<_> =
            pages.iter().flat_map(|page| &page.left_out).filter(|it| it.kind() == kind).collect();
        let Some(first) = all.first() else { continue };
        if offered.contains(&kind) {
            continue;
        }
        offered.push(kind);
        all.iter()
            .filter_map(|it| it.step.as_ref())
            .for_each(|step| prose(&format!("The plan leaves out {}.", step.text)));
        let steps = pages.iter().flat_map(|page| &page.entries).flat_map(|entry| &entry.steps);
        let records: Vec<_> = steps.filter(|step| step.action() == pb::step::Action::RecordDone).collect();
        let answer = if kind == Kind::PossiblyDone && !records.is_empty() {
            ask_about_doubts(&records)?
        } else if matches!(ask(&format!("{} [y/N]", first.question))?.to_lowercase().as_str(), "y" | "yes") {
            Answer::Run
        } else {
            Answer::Leave
        };
        match answer {
            Answer::Run => {}
            Answer::Done => {
                done.extend(records.into_iter().filter_map(record_done));
                continue;
            }
            Answer::Leave => continue,
        }
        match kind {
            Kind::Overtaken => {
                // A range must also hold the owed periods that other pages have taken without one.
                let planned =
                    pages.iter().flat_map(|page| &page.entries).filter_map(|entry| entry.first_time);
                let times = all.iter().filter_map(|it| it.first_time).chain(planned);
                request.from_time = times.min_by_key(|at| (at.seconds, at.nanos));
            }
            Kind::PossiblyDone => request.possibly_done = true,
            _stale => request.mode = Mode::Stale.into(),
        }
        return Ok(true);
    }
    Ok(false)
}

fn ask_for_verdict(run: &str) -> io::Result<Option<Resolution>> {
    loop {
        let run = text::printable(&names::shown(run));
        match ask(&format!("{run} is UNKNOWN. Was its work done? [done/partly/not-at-all/leave]"))?.as_str() {
            "done" => return Ok(Some(Resolution::Succeeded)),
            "partly" => return Ok(Some(Resolution::Failed)),
            "not-at-all" => return Ok(Some(Resolution::DidNotRun)),
            "leave" | "" => return Ok(None),
            _other => prose("Check whether its work was done, then type one of the four answers."),
        }
    }
}

fn show(context: &Context, clock: &Clock, pages: &[pb::RepairResponse]) -> Result<(), Failure> {
    let entries: Vec<_> = pages.iter().flat_map(|page| &page.entries).collect();
    let listed: Vec<_> = entries.iter().map(|entry| entry.schedule.as_str()).collect();
    let documents: Vec<_> =
        if context.printer.is_document() { pages.iter().map(written).collect() } else { Vec::new() };
    context.printer.one(&BTreeMap::from([("pages", documents)]), &listed.join("\n"), |printer| {
        screen(printer, clock, &entries)
    })?;
    for page in pages {
        prose(&about(pages, page, &page.summary));
        let mut forecast = page.consequences.clone().unwrap_or_default();
        if context.printer.is_brief() {
            // The table has these runs.
            forecast.effects.retain(|it| !matches!(it.kind(), Effect::Starts | Effect::Releases));
        }
        consequences::say(Some(&forecast));
    }
    Ok(())
}

fn screen(printer: &Printer, clock: &Clock, entries: &[&pb::repair_response::Entry]) -> String {
    if entries.is_empty() {
        return String::new();
    }
    let max = if printer.is_wide() { usize::MAX } else { SHOWN_MAX };
    let rows: Vec<_> = entries.iter().take(max).map(|entry| cells(entry, clock)).collect();
    let table = printer.lay_out(&mut Table::new(vec!["SCHEDULE", "TIME", "PLAN"]), &rows);
    let more = match entries.len() - rows.len() {
        0 => String::new(),
        more => format!("and {more} more: -o wide shows all\n"),
    };
    let mut steps: Vec<_> = entries.iter().flat_map(|entry| &entry.steps).take(max).cloned().collect();
    steps.dedup_by_key(|step| names::step(step));
    let left = if steps.is_empty() { String::new() } else { format!("\n{}", printer.steps(&steps)) };
    format!("{table}{more}{left}\n")
}

fn cells(entry: &pb::repair_response::Entry, clock: &Clock) -> Vec<Cell> {
    let ends = [entry.first_time, entry.last_time];
    let mut times: Vec<_> =
        ends.iter().filter_map(|at| Instant::of(at.as_ref()).map(|at| clock.show(at.0))).collect();
    times.dedup();
    let tone = if entry.steps.is_empty() { Tone::Plain } else { Tone::Bad };
    vec![names::shown(&entry.schedule).into(), times.join(" to ").into(), Cell::new(&entry.text, tone)]
}

/// Waits for the pages in their order, which is that of the chains.
async fn wait(context: &Context, client: &Client, pages: &[pb::RepairResponse]) -> Result<(), Failure> {
    let mut left_out = pages.iter().flat_map(|page| &page.left_out);
    let mut is_complete = !left_out.any(|it| it.kind() == Kind::NotPermitted);
    for page in
        pages.iter().filter(|page| !page.entries.is_empty() || page.has_work || page.left_out.is_empty())
    {
        let mut told_at = std::time::Instant::now();
        let tell = |progress: &pb::RepairProgress| {
            if progress.is_over || !context.printer.is_brief() || told_at.elapsed() >= TELL_EVERY {
                told_at = std::time::Instant::now();
                prose(&about(pages, page, &progress.summary));
            }
        };
        let end = client.wait_for_repair(page, tell).await?;
        end.steps.iter().for_each(|step| prose(&format!("  {}", names::step(step))));
        is_complete &= end.left_count == 0;
    }
    if is_complete { Ok(()) } else { Err(Failure::silent(Exit::ConditionFalse)) }
}

/// A sentence about a page, with its namespace if there are several pages.
fn about(pages: &[pb::RepairResponse], page: &pb::RepairResponse, sentence: &str) -> String {
    if pages.len() == 1 {
        return sentence.to_owned();
    }
    format!("{}: {sentence}", text::namespace_of(&page.parent))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::examples::{ago, check_screen, clock, step};

    #[test]
    fn the_plan_stays_as_it_is() {
        let entry = |name: &str, text: &str, steps| pb::repair_response::Entry {
            schedule: format!("namespaces/fin/schedules/{name}"),
            first_time: ago(3_280),
            last_time: ago(3_280),
            text: text.into(),
            steps,
            ..Default::default()
        };
        let resume = step(
            pb::step::Action::Resume,
            "Resume it once the reason is gone",
            "belfry schedule resume fin/mail",
        );
        let entries = [
            entry("post@lyon", "1 run", Vec::new()),
            entry("close", "runs after post@lyon", Vec::new()),
            entry("mail", "1 run; held by a pause", vec![resume]),
        ];
        check_screen("repair", |printer| screen(printer, &clock(), &entries.each_ref()));
    }
}
