//! `belfry report`: lists schedules that did not run as they should, with reasons and advice.

mod screen;
mod tables;

use std::collections::BTreeMap;
use std::time::Duration;

use belfry_diagnosis::words::counted;
use belfry_sdk::{Client, pb};
use clap::Args;
use pb::report_runs_response::Verdict;
use serde::Serialize;

use super::common::Selector;
use super::range::{RangeArgs, Selection};
use super::{Context, converse, scope};
use crate::exit::{Exit, Failure};
use crate::output::view::{ConcernView, Instant, OutcomesView, ScheduleReportView};
use crate::output::warning;
use crate::text;
use crate::times::Clock;

/// The length of a range whose start is not given.
const USUAL_RANGE_MS: i64 = 24 * 3_600_000;
/// Schedules per call.
const PAGE_SIZE: i32 = 500;
/// Longest wait for a complete answer. A new leader needs 5 seconds, and a rolling deploy has several in a row.
const COMPLETE_WITHIN: Duration = Duration::from_secs(30);
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(crate) struct ReportArgs {
    /// Schedule to report on. Default: all schedules, or those of the namespace that -N names.
    schedule: Option<String>,
    #[command(flatten)]
    range: RangeArgs,
    /// Report only on schedules with these labels: `team=billing,tier!=test,owned,!legacy`.
    #[arg(short = 'l', long, value_name = "SELECTOR", default_value = "", hide_default_value = true)]
    selector: String,
    /// Leave clean schedules and groups out of counts and documents.
    #[arg(long)]
    only_discrepancies: bool,
    /// Count pauses, freezes, open runs, late starts, missed deadlines and dropped rows as not clean, too.
    #[arg(long)]
    strict: bool,
    /// Group the totals by `namespace`, or by a label: `label=team`.
    #[arg(long, value_name = "WHAT", default_value = "schedule", value_parser = Grouping::parse)]
    by: Grouping,
}

/// The groups in which schedules are added up.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Grouping {
    Schedule,
    Namespace,
    Label(String),
}

impl Grouping {
    fn parse(text: &str) -> Result<Self, String> {
        match text.split_once('=') {
            None if text == "schedule" => Ok(Self::Schedule),
            None if text == "namespace" => Ok(Self::Namespace),
            Some(("label", key)) if !key.is_empty() => Ok(Self::Label(key.to_owned())),
            Some(_) | None => Err("write schedule, namespace or label=KEY".to_owned()),
        }
    }

    fn of(&self, report: &ScheduleReportView) -> String {
        match self {
            Self::Schedule => report.shown(),
            Self::Namespace => text::namespace_of(&report.schedule).to_owned(),
            Self::Label(key) => report.labels.get(key).cloned().unwrap_or_else(|| format!("(no {key})")),
        }
    }
}

/// The sum over several schedules.
#[derive(Clone, Debug, Default, Serialize)]
struct Sum {
    schedules: u64,
    unclean_schedules: u64,
    expected: u64,
    #[serde(flatten)]
    outcomes: OutcomesView,
    discrepancies: u64,
    late: u64,
    #[serde(skip)]
    lateness_max_ms: u64,
    /// The schedules that have bad instants.
    #[serde(skip)]
    bad_schedules: u64,
    #[serde(skip)]
    missed_deadlines: u64,
}

impl Sum {
    fn add(&mut self, report: &ScheduleReportView) {
        self.schedules += 1;
        self.unclean_schedules += u64::from(!report.is_clean());
        self.bad_schedules += u64::from(report.outcomes.bad > 0);
        self.expected += report.expected_count;
        self.outcomes.add(report.outcomes);
        self.discrepancies += report.discrepancy_count;
        self.late += report.late_count;
        self.missed_deadlines += report.missed_deadline_count;
        self.lateness_max_ms = self.lateness_max_ms.max(report.lateness_max_ms());
    }

    /// Adds clean schedules that the node has added up.
    fn add_clean(&mut self, count: u64, sum: &ScheduleReportView) {
        let schedules = self.schedules + count;
        self.add(sum);
        self.schedules = schedules;
    }
}

/// The whole report.
#[derive(Debug, Default, Serialize)]
struct Report {
    from_time: Option<Instant>,
    to_time: Option<Instant>,
    clean: bool,
    /// The things that the node could not judge, if they alone keep the report from being clean.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    incomplete: Vec<String>,
    /// The causes for which a person is needed now, if the range goes on until now.
    attention: Vec<ConcernView>,
    /// The sentence with one command for all owed work, if several schedules have some.
    #[serde(skip_serializing_if = "Option::is_none")]
    repair: Option<String>,
    summary: Sum,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    groups: BTreeMap<String, Sum>,
    schedules: Vec<ScheduleReportView>,
    /// Every paused schedule, clean or not.
    #[serde(skip)]
    paused: Vec<String>,
    #[serde(skip)]
    paused_pools: Vec<String>,
    /// Every schedule that missed a deadline, with its lateness.
    #[serde(skip)]
    ended_late: Vec<String>,
    /// The repairs that are not over. The work that they hold is no discrepancy, however long it waits.
    #[serde(skip)]
    repairs: Vec<pb::RepairStatus>,
    /// The judgement of the present as the node gave it, and the step of `repair`.
    #[serde(skip)]
    now: pb::Attention,
    #[serde(skip)]
    repair_step: Option<pb::Step>,
    /// True if the clean schedules are left out, as in the usual table.
    #[serde(skip)]
    is_shortened: bool,
    /// The latest time before which a schedule has dropped rows, listed or not.
    #[serde(skip)]
    pruned_before: Option<Instant>,
}

pub(crate) fn run(context: &Context, args: &ReportArgs) -> Result<(), Failure> {
    converse(report(context, args))
}

async fn report(context: &Context, args: &ReportArgs) -> Result<(), Failure> {
    let request = request(context, args).await?;
    let client = context.client()?;
    let is_shortened = context.printer.is_brief();
    let give_up_at = tokio::time::Instant::now() + COMPLETE_WITHIN;
    let mut report = read(&client, args, request.clone(), is_shortened).await?;
    while !report.incomplete.is_empty() && tokio::time::Instant::now() < give_up_at {
        tokio::time::sleep(ASK_AGAIN_AFTER).await;
        report = read(&client, args, request.clone(), is_shortened).await?;
    }
    if context.printer.is_table() {
        let parent = format!("namespaces/{}", text::namespace_of(&request.parent));
        let open = pb::ListRepairsRequest { parent, only_open: true, ..Default::default() };
        // This is only a remark, so its failure is not that of the report.
        report.repairs = client.list_repairs(open).await.unwrap_or_default().repairs;
    }
    if context.printer.is_table() && args.schedule.is_none() {
        // This is only a remark, so a caller who may not list the pools gets none.
        let pauses = super::pool::pauses(&client).await.unwrap_or_default();
        report.paused_pools = pauses.iter().map(|(name, _)| text::short_name(name).to_owned()).collect();
    }
    let names: Vec<_> =
        report.schedules.iter().filter(|one| !one.is_clean()).map(|one| one.schedule.as_str()).collect();
    let clock = match context.printer.is_table() {
        true => args.range.zone.clock(context, args.schedule.as_slice()).await?,
        false => Clock::utc(),
    };
    context
        .printer
        .one(&report, &names.join("\n"), |printer| screen::screen(printer, &report, args, &clock))?;
    if report.summary.schedules == 0
        && let Some(nothing) = scope::nothing_found(context, &args.selector, "report on")
    {
        // Fail: a check with a mistyped name would always pass.
        return Err(nothing);
    }
    if let Some((schedules, latest)) = report.pruned() {
        warning(&format!(
            "the ledger has dropped rows of {schedules} from before {latest}: the counts leave them out, unless they are owed"
        ));
    }
    if report.clean { Ok(()) } else { Err(Failure::silent(Exit::Failed)) }
}

async fn request(context: &Context, args: &ReportArgs) -> Result<pb::ReportRunsRequest, Failure> {
    let parent = match &args.schedule {
        Some(schedule) => context.schedule(schedule)?,
        // Look at all namespaces: an engineer who was just woken may not know the right one.
        None if !context.global.names_namespace => "namespaces/-/schedules/-".to_owned(),
        None => context.schedule("-")?,
    };
    let selector = Selector::parse(&args.selector).ok();
    let selection = Selection {
        names: args.schedule.as_slice(),
        selector: selector.as_ref(),
        parent: format!("namespaces/{}", text::namespace_of(&parent)),
    };
    let [from_time, to_time] = args.range.read(context, &selection).await?;
    let end = to_time.as_ref().map_or_else(text::now_millis, text::millis);
    Ok(pb::ReportRunsRequest {
        parent,
        selector: args.selector.clone(),
        from_time: from_time.or(Some(text::timestamp(end - USUAL_RANGE_MS))),
        to_time,
        page_size: PAGE_SIZE,
        // The summary counts clean schedules too.
        only_discrepancies: false,
        strict: args.strict,
        page_token: String::new(),
        summarize: true,
        sum_clean: args.only_discrepancies || context.printer.is_brief(),
        sum_label: match &args.by {
            Grouping::Label(key) => key.clone(),
            Grouping::Schedule | Grouping::Namespace => String::new(),
        },
    })
}

async fn read(
    client: &Client,
    args: &ReportArgs,
    mut request: pb::ReportRunsRequest,
    is_shortened: bool,
) -> Result<Report, Failure> {
    let mut report = Report { is_shortened, ..Report::default() };
    // Hold the last schedule back, because the next page may continue it.
    let mut last: Option<ScheduleReportView> = None;
    // Schedules with items come last.
    let mut groups = BTreeMap::<String, ScheduleReportView>::new();
    let mut has_restarted = false;
    let end = loop {
        let mut page = match client.report_runs(request.clone()).await {
            // During an upgrade, a leader of the other release cannot go on with the report.
            Err(error) if error.reason() == Some("INVALID_PAGE_TOKEN") && !has_restarted => {
                has_restarted = true;
                (report, last, groups, request.page_token) = Default::default();
                report.is_shortened = is_shortened;
                continue;
            }
            page => page?,
        };
        report.from_time = Instant::of(page.from_time.as_ref());
        report.to_time = Instant::of(page.to_time.as_ref());
        for next in std::mem::take(&mut page.schedules) {
            if let Some(group) = groups.get_mut(belfry_schedule::each::declared(&next.schedule)) {
                group.add(next.into());
                continue;
            }
            if !next.items_summary.is_empty() {
                groups.insert(next.schedule.clone(), next.into());
                continue;
            }
            match &mut last {
                Some(last) if last.continues(&next) => last.add(next.into()),
                _ => report.take(last.replace(next.into()), args),
            }
        }
        std::mem::take(&mut page.clean_sums).into_iter().for_each(|clean| report.take_clean(clean, args));
        if page.next_page_token.is_empty() {
            break page;
        }
        request.page_token = page.next_page_token;
    };
    report.take(last, args);
    groups.into_values().for_each(|group| report.take(Some(group), args));
    let verdict = end.verdict();
    let now = end.attention.unwrap_or_default();
    report.repair = end.repair.as_ref().map(belfry_diagnosis::words::step);
    report.clean = verdict == Verdict::Clean;
    report.attention = now.concerns.iter().cloned().map(ConcernView::from).collect();
    if verdict == Verdict::Incomplete {
        report.incomplete.clone_from(&now.unjudged);
    }
    (report.now, report.repair_step) = (now, end.repair);
    Ok(report)
}

impl Report {
    fn take_clean(&mut self, clean: pb::CleanSum, args: &ReportArgs) {
        let sum = clean.sum.unwrap_or_default().into();
        self.note_pruned(&sum);
        self.summary.add_clean(clean.schedule_count, &sum);
        if args.by != Grouping::Schedule {
            self.groups.entry(args.by.of(&sum)).or_default().add_clean(clean.schedule_count, &sum);
        }
    }

    /// The schedules with dropped rows, in words, and the latest time before which they have.
    fn pruned(&self) -> Option<(String, Instant)> {
        if self.is_shortened {
            return Some(("some schedules".to_owned(), self.pruned_before?));
        }
        let times: Vec<_> =
            self.schedules.iter().filter_map(|one| Instant::of(one.ledger_start_time.as_ref())).collect();
        Some((counted(times.len() as u64, "schedule", "schedules"), *times.iter().max()?))
    }

    fn note_pruned(&mut self, one: &ScheduleReportView) {
        self.pruned_before = self.pruned_before.max(Instant::of(one.ledger_start_time.as_ref()));
    }

    fn take(&mut self, one: Option<ScheduleReportView>, args: &ReportArgs) {
        let Some(one) = one else { return };
        self.summary.add(&one);
        self.note_pruned(&one);
        if args.by != Grouping::Schedule {
            self.groups.entry(args.by.of(&one)).or_default().add(&one);
        }
        let lateness = || belfry_diagnosis::deadline::in_words(one.deadline_lateness_max);
        match one.missed_deadline_count {
            0 => {}
            1 => self.ended_late.push(format!("{} (by {})", one.shown(), lateness())),
            count => self.ended_late.push(format!("{} ({count} runs, by up to {})", one.shown(), lateness())),
        }
        if one.paused && one.delete_time.is_none() {
            self.paused.push(one.shown());
        }
        if !(args.only_discrepancies || self.is_shortened) || !one.is_clean() {
            self.schedules.push(one);
        }
    }
}

#[cfg(test)]
mod tests {
    use pb::run::State;

    use super::*;
    use crate::commands::samples;
    use crate::output::examples::{ago, check_screen, clock};
    use crate::output::{Format, Printer};

    fn discrepancy(at: i64, state: State) -> pb::Discrepancy {
        pb::Discrepancy {
            kind: pb::discrepancy::Kind::NotSucceeded.into(),
            nominal_time: Some(text::timestamp(at)),
            run: "namespaces/default/schedules/backup/runs/r".into(),
            state: state.into(),
            message: "no space left".into(),
            ..Default::default()
        }
    }

    fn backup() -> ScheduleReportView {
        let count = |state: State, count| pb::schedule_report::StateCount { state: state.into(), count };
        let mut discrepancies =
            vec![discrepancy(7_200_000, State::Failed), discrepancy(3_600_000, State::Failed)];
        discrepancies.push(discrepancy(0, State::Expired));
        completed(pb::ScheduleReport {
            schedule: "namespaces/default/schedules/backup".into(),
            expected_count: 24,
            states: vec![count(State::Succeeded, 19), count(State::Failed, 2), count(State::Expired, 3)],
            outcomes: Some(pb::schedule_report::Outcomes { succeeded: 19, bad: 5, ..Default::default() }),
            discrepancy_count: 5,
            discrepancies,
            late_count: 1,
            lateness_max: Some(prost_types::Duration { seconds: 243, nanos: 0 }),
            ..Default::default()
        })
    }

    /// Adds the sentences and steps, as a node does.
    fn completed(mut report: pb::ScheduleReport) -> ScheduleReportView {
        belfry_diagnosis::range::complete(&mut report);
        report.into()
    }

    fn shown(format: Format, report: &Report, args: &ReportArgs) -> String {
        screen::screen(&Printer::new(format, true), report, args, &clock())
    }

    fn args(by: Grouping) -> ReportArgs {
        ReportArgs {
            schedule: None,
            range: RangeArgs::default(),
            selector: String::new(),
            only_discrepancies: true,
            strict: false,
            by,
        }
    }

    #[test]
    fn the_report_stays_as_it_is() {
        let (args, now) = (args(Grouping::Schedule), samples::attention());
        let repair =
            belfry_diagnosis::repairable::Scope { namespace: None, schedule: None, selector: "" }.repair();
        let mut report = Report {
            from_time: Instant::of(ago(86_400).as_ref()),
            to_time: Instant::of(ago(0).as_ref()),
            attention: now.concerns.iter().cloned().map(ConcernView::from).collect(),
            repair: Some(belfry_diagnosis::words::step(&repair)),
            repair_step: Some(repair),
            now,
            ..Report::default()
        };
        let mut backup = backup();
        backup.discrepancies[0] =
            pb::Discrepancy { nominal_time: ago(50_080), ..(*backup.discrepancies[0]).clone() }.into();
        report.take(Some(backup), &args);
        check_screen("report", |printer| screen::screen(printer, &report, &args, &clock()));
    }

    #[test]
    fn a_problem_of_more_schedules_than_it_names_counts_the_unclean_ones() {
        let mut report = Report { now: samples::attention(), ..Report::default() };
        report.now.concerns[0].schedule_count = 500;
        report.take(Some(backup()), &args(Grouping::Schedule));
        let screen = shown(Format::Table, &report, &args(Grouping::Schedule));
        assert!(screen.starts_with("3 problems need you.\n") && !screen.contains("backup"), "{screen}");
        assert!(screen.contains("1 more schedule is not clean: `-o wide` names them"), "{screen}");
        let wide = shown(Format::Wide, &report, &args(Grouping::Schedule));
        assert!(wide.contains("\nbackup ") && !wide.contains("-o wide"), "{wide}");
    }

    #[test]
    fn a_clean_report_names_its_missed_deadlines() {
        let args = args(Grouping::Schedule);
        let mut report = Report { clean: true, ..Report::default() };
        let load = pb::ScheduleReport {
            schedule: "namespaces/x/schedules/load".into(),
            missed_deadline_count: 2,
            deadline_lateness_max: Some(prost_types::Duration { seconds: 243, nanos: 0 }),
            ..Default::default()
        };
        report.take(Some(load.into()), &args);
        let screen = shown(Format::Table, &report, &args);
        assert!(screen.contains("Deadline missed: x/load (2 runs, by up to 4m3s)"), "{screen}");
        assert!(screen.starts_with("Clean") && screen.contains(", 2 missed deadlines.\n"), "{screen}");
    }

    #[test]
    fn a_shortened_report_tells_of_rows_that_its_clean_schedules_dropped() {
        let mut report = Report { is_shortened: true, ..Report::default() };
        assert!(report.pruned().is_none());
        let sum = pb::ScheduleReport { ledger_start_time: Some(text::timestamp(9000)), ..Default::default() };
        let clean = pb::CleanSum { schedule_count: 2000, sum: Some(sum) };
        report.take_clean(clean, &args(Grouping::Schedule));
        assert_eq!(report.pruned(), Some(("some schedules".to_owned(), Instant(9000))));
    }

    fn reported(by: Grouping) -> String {
        let args = args(by);
        let mut report =
            Report { from_time: Some(Instant(0)), to_time: Some(Instant(86_400_000)), ..Report::default() };
        report.take(Some(backup()), &args);
        let clean = pb::ScheduleReport { schedule: "namespaces/x/schedules/y".into(), ..Default::default() };
        report.take(Some(clean.into()), &args);
        shown(Format::Table, &report, &args)
    }

    #[test]
    fn what_is_deleted_is_marked_and_not_to_be_triggered() {
        let mut gone = pb::ScheduleReport {
            schedule: "namespaces/ops/schedules/gone".into(),
            delete_time: Some(text::timestamp(0)),
            discrepancy_count: 1,
            discrepancies: vec![discrepancy(0, State::Failed)],
            ..Default::default()
        };
        gone.discrepancies[0].run = "namespaces/ops/schedules/gone/runs/r".into();
        assert_eq!(ScheduleReportView::from(gone.clone()).shown(), "ops/gone (deleted)");
        assert_eq!(completed(gone.clone()).advice(), "Look at its output: `belfry run get ops/gone/r`");
        gone.discrepancies[0].state = State::Unknown.into();
        let unknown = completed(gone).advice();
        assert!(unknown.contains("run resolve ops/gone/r") && !unknown.contains("trigger"), "{unknown}");
    }

    #[test]
    fn unknown_runs_come_first_and_paused_schedules_are_all_named() {
        let args = args(Grouping::Schedule);
        let mut report = Report::default();
        let of = |name: &str, states: &[State]| pb::ScheduleReport {
            schedule: format!("namespaces/default/schedules/{name}"),
            discrepancy_count: states.len() as u64,
            discrepancies: states.iter().map(|state| discrepancy(0, *state)).collect(),
            ..Default::default()
        };
        for number in 0..screen::ROWS_MAX {
            report.take(Some(completed(of(&format!("f{number}"), &[State::Failed]))), &args);
        }
        let lost = pb::ScheduleReport { paused: true, ..of("lost", &[State::Failed, State::Unknown]) };
        report.take(Some(completed(lost)), &args);
        report.take(Some(pb::ScheduleReport { paused: true, ..of("clean", &[]) }.into()), &args);
        let text = shown(Format::Table, &report, &args);
        assert!(text.contains("DETAIL\nlost ") && text.contains("\nand 1 more\n"), "{text}");
        assert!(text.contains("\n  belfry schedule resume lost\n"), "{text}");
        assert!(text.contains("\nPaused: lost, clean\n"), "{text}");
    }

    #[test]
    fn a_failed_backfill_beside_counts_of_zero_is_explained_and_its_remedy_is_told_once() {
        let mut failed = discrepancy(0, State::Failed);
        failed.steps =
            vec![pb::Step { text: "Repeat it".into(), command: "belfry x".into(), ..Default::default() }];
        let schedule = "namespaces/default/schedules/load".to_owned();
        let concern = pb::Concern {
            steps: failed.steps.clone(),
            schedules: vec![schedule.clone()],
            ..Default::default()
        };
        let mut report = Report::default();
        report.now.concerns.push(concern);
        let load = pb::ScheduleReport {
            schedule,
            discrepancy_count: 2,
            // The concern is about the older period, at which a repair has stopped.
            discrepancies: vec![discrepancy(1, State::Failed), failed],
            outcomes: Some(Default::default()),
            ..Default::default()
        };
        let args = args(Grouping::Schedule);
        [load.into(), backup()].into_iter().for_each(|one| report.take(Some(one), &args));
        let text = shown(Format::Wide, &report, &args);
        assert!(
            text.contains("These counts leave out") && text.contains("NOT CLEAN: 2 schedules."),
            "{text}"
        );
        assert_eq!(text.matches("belfry x").count(), 1, "{text}");
    }

    #[test]
    fn schedules_are_added_up() {
        let text = reported(Grouping::Namespace);
        assert!(
            text.starts_with("NOT CLEAN: 5 instants in 1 schedule.\n")
                && text.contains("\nNAMESPACE  SCHEDULES"),
            "{text}"
        );
        assert!(text.contains("\ndefault    1 ") && !text.contains("\nx "), "{text}");
        assert!(reported(Grouping::parse("label=team").unwrap()).contains("(no team)"));
        assert!(Grouping::parse("team").is_err() && Grouping::parse("label=").is_err());
    }

    #[test]
    fn a_schedule_goes_on_on_the_next_page() {
        let mut first = backup();
        first.add(backup());
        assert_eq!(
            (first.expected_count, first.discrepancy_count, first.states[1].count, first.outcomes.bad),
            (48, 10, 4, 10)
        );
    }
}
