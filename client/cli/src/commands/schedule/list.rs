//! `belfry schedule list`.

use belfry_schedule::filter::Filter;
use belfry_sdk::pb;
use clap::Args;

use crate::commands::common::{Selector, pages_of};
use crate::commands::{Context, scope, watch};
use crate::exit::Failure;
use crate::output::prose;
use crate::output::view::ListedSchedule;
use crate::text;

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// List only schedules that match all of these words: a part of the name, a label such as `team=billing`, or
    /// `state:` with active, paused, completed or failing. A word with `@` lists items: `vacuum@`.
    #[arg(value_name = "WORD", conflicts_with = "watch")]
    words: Vec<String>,
    /// List only schedules with these labels: `team=billing,tier!=test,owned,!legacy`.
    #[arg(short = 'l', long, default_value = "", value_parser = Selector::parse, hide_default_value = true)]
    selector: Selector,
    /// Schedules per message from the cluster.
    #[arg(long, value_name = "N", default_value_t = 500, value_parser = clap::value_parser!(i32).range(1..=1000))]
    page_size: i32,
    /// Follow schedules as they are created, changed and deleted, until interrupted.
    #[arg(short = 'w', long)]
    watch: bool,
}

pub(crate) async fn run(context: &Context, args: &ListArgs) -> Result<(), Failure> {
    let filter = Filter::parse(&args.words.join(" ")).map_err(Failure::usage)?;
    let client = context.client()?;
    let mut listing = context.printer.listing::<ListedSchedule>("schedules", text::now_millis());
    let request = pb::ListSchedulesRequest {
        parent: context.parent(),
        page_size: args.page_size,
        filter: args.filter(),
        with_words: context.printer.is_table(),
        ..Default::default()
    };
    let mut pages = pages_of(&client, request);
    while let Some(page) = pages.next().await? {
        let fitting = page.into_iter().filter(|schedule| args.selector.fits(&schedule.labels));
        listing.page(&fitting.map(ListedSchedule::from).collect::<Vec<_>>())?;
    }
    let count = listing.end()?;
    if args.watch {
        let parent = context.schedule("-")?;
        let selector = args.selector.to_string();
        let request = pb::WatchSchedulesRequest { parent, selector, start_revision: pages.revision };
        return watch::schedules(context, &client, request).await;
    }
    if count == 0 {
        let fitting = match (filter.is_empty(), args.selector.is_empty()) {
            (true, true) => "",
            (true, false) => " with these labels",
            (false, _) => " that fit",
        };
        prose(&format!("no schedules{fitting} in {}", context.parent()));
    }
    if context.printer.is_table() {
        scope::mention_other_schedules(context, &client, "schedule list").await;
    }
    Ok(())
}

impl ListArgs {
    /// The filter for the cluster. A selector with spaces is no word, and is only applied here.
    fn filter(&self) -> String {
        let mut words = self.words.clone();
        let selector = self.selector.to_string();
        if !selector.is_empty() && !selector.contains(char::is_whitespace) {
            // The comma tells a label from a part of the name.
            words.push(format!("{selector},"));
        }
        words.join(" ")
    }
}

#[cfg(test)]
mod tests {
    use pb::schedule_words::health::Tone;

    use super::*;
    use crate::commands::samples::{MAIL, schedule};
    use crate::output::Row as _;
    use crate::output::examples::{check_screen, clock};

    #[test]
    fn the_list_stays_as_it_is() {
        let all = [
            schedule(MAIL, "*/30 * * * * *", ("Failed 3 times", Tone::Bad)),
            schedule("namespaces/data/schedules/load-orders", "0 * * * *", ("2 owed", Tone::Bad)),
            schedule("namespaces/default/schedules/morning", "0 9 * * 1-5", ("OK", Tone::Good)),
        ];
        let all = all.map(ListedSchedule::from);
        check_screen("list", |printer| {
            let rows = all.each_ref().map(|it| it.cells(printer.is_wide(), clock().now));
            printer.lay_out(&mut ListedSchedule::empty_table(printer.is_wide()), &rows)
        });
    }
}
