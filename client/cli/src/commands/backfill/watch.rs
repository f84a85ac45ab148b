//! Waits for a backfill and prints its progress.

use std::time::Duration;

use belfry_sdk::{Client, pb};
use belfry_timing::{format_duration, parse_duration};
use clap::Args;
use tokio::time::{Instant, sleep};

use super::show;
use crate::commands::Context;
use crate::exit::{Exit, Failure};
use crate::output::prose;
use crate::output::view::BackfillView;
use crate::text;

/// Interval between looks at the backfill.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Interval between lines of progress: a screen of lines covers a minute.
const SAY_EVERY: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
pub(crate) struct WatchArgs {
    /// The backfill, as SCHEDULE/NUMBER or NAMESPACE/SCHEDULE/NUMBER.
    backfill: String,
    #[command(flatten)]
    waiting: WaitArgs,
}

#[derive(Debug, Args)]
pub(crate) struct WaitArgs {
    /// Wait no longer than this, and then exit with 8.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    wait_timeout: Option<Duration>,
}

pub(super) async fn run(context: &Context, args: &WatchArgs) -> Result<(), Failure> {
    let name = context.backfill(&args.backfill)?;
    until_it_ends(context, &context.client()?, &name, &args.waiting).await
}

/// Waits for a backfill, shows its result, and fails unless all of its runs succeeded.
pub(super) async fn until_it_ends(
    context: &Context,
    client: &Client,
    name: &str,
    args: &WaitArgs,
) -> Result<(), Failure> {
    let begun_at = Instant::now();
    let mut progress = Progress::default();
    let view = loop {
        let backfill = client.get_backfill(pb::GetBackfillRequest { name: name.to_owned() }).await?;
        let view = BackfillView::from(backfill);
        if let Some(line) = progress.line(&view, begun_at.elapsed()) {
            prose(&line);
        }
        if view.has_ended() {
            break view;
        }
        if let Some(limit) = args.wait_timeout.filter(|limit| begun_at.elapsed() >= *limit) {
            let (limit, name) = (format_duration(limit), view.short_name());
            return Err(Failure::new(
                Exit::ConditionFalse,
                format!(
                    "{name} has not ended within {limit}: it is still running, see `belfry backfill get {name}`"
                ),
            ));
        }
        sleep(LOOK_EVERY).await;
    };
    show(context, &view)?;
    match view.shortcoming() {
        None => Ok(()),
        Some(why) => Err(Failure::new(Exit::ConditionFalse, format!("{} {why}", view.short_name()))),
    }
}

/// Waits for a new backfill and those downstream of it, and lists them. It stops once one has ended badly, because the
/// others may then wait for a repair.
pub(super) async fn until_all_end(
    context: &Context,
    client: &Client,
    first: BackfillView,
    args: &WaitArgs,
) -> Result<(), Failure> {
    let unsuccessful = |why: String| Err(Failure::new(Exit::ConditionFalse, why));
    if first.chain_count != 1 + first.downstream.len() as u64 {
        return unsuccessful(format!(
            "{} and the backfills downstream are running, but the node does not name them: it is too old, or they are too many",
            first.short_name()
        ));
    }
    let get = async |name: String| {
        client.get_backfill(pb::GetBackfillRequest { name }).await.map(BackfillView::from)
    };
    // Downstream, the guard skips the periods that need no run.
    let shortcoming = |view: &BackfillView| {
        let counts = view.name == first.name
            || view.unsuccessful_count > 0
            || view.state() == pb::backfill::State::Cancelled;
        if view.has_ended() && counts {
            Some(format!("{} {}", view.short_name(), view.shortcoming()?))
        } else {
            None
        }
    };
    let begun_at = Instant::now();
    let limit = args.wait_timeout.unwrap_or(Duration::MAX);
    let mut progress = Progress::default();
    let mut all = vec![first.clone()];
    for name in &first.downstream {
        all.push(get(name.clone()).await?);
    }
    let why = loop {
        if let Some(why) = all.iter().find_map(shortcoming) {
            break Some(why);
        }
        let Some(open) = all.iter().rfind(|view| !view.has_ended()) else { break None };
        if begun_at.elapsed() >= limit {
            break Some(format!(
                "{} has not ended within {}: it is still running",
                open.short_name(),
                format_duration(limit)
            ));
        }
        if let Some(line) = progress.line(open, begun_at.elapsed()) {
            prose(&format!("{}: {line}", open.short_name()));
        }
        sleep(LOOK_EVERY).await;
        for view in all.iter_mut().filter(|view| !view.has_ended()) {
            *view = get(view.name.clone()).await?;
        }
    };
    let mut listing = context.printer.listing::<BackfillView>("backfills", text::now_millis());
    listing.page(&all)?;
    listing.end()?;
    why.map_or(Ok(()), unsuccessful)
}

/// The progress that was printed so far.
#[derive(Default)]
struct Progress {
    first: Option<Look>,
    said: String,
    said_at: Duration,
}

#[derive(Clone, Copy)]
struct Look {
    after: Duration,
    done: u64,
}

impl Progress {
    /// The next line of progress, if there is news.
    fn line(&mut self, view: &BackfillView, after: Duration) -> Option<String> {
        let look = Look { after, done: view.done() };
        let first = *self.first.get_or_insert(look);
        let counts = view.progress();
        let is_early = !self.said.is_empty() && after < self.said_at + SAY_EVERY;
        if counts == self.said || (is_early && !view.has_ended()) {
            return None;
        }
        self.said.clone_from(&counts);
        self.said_at = after;
        Some(match left(first, look, view.instant_count) {
            Some(left) if view.is_running() => {
                let millis = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
                format!("{counts}; about {} left", text::rough(millis))
            }
            _ => counts,
        })
    }
}

/// Time that the rest takes at the pace so far, or `None` while there is no pace yet.
fn left(first: Look, now: Look, expected: u64) -> Option<Duration> {
    let (done, rest) = (now.done.saturating_sub(first.done), expected.saturating_sub(now.done));
    let took = now.after.saturating_sub(first.after);
    if done == 0 || rest == 0 {
        return None;
    }
    let millis = took.as_millis().checked_mul(rest.into())? / u128::from(done);
    Some(Duration::from_millis(u64::try_from(millis).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_left_follows_from_the_pace_since_the_first_look() {
        let look = |seconds, done| Look { after: Duration::from_secs(seconds), done };
        assert_eq!(left(look(0, 10), look(60, 40), 100), Some(Duration::from_secs(120)));
        assert_eq!(left(look(0, 10), look(60, 10), 100), None);
        assert_eq!(left(look(0, 10), look(60, 100), 100), None);
        assert_eq!(left(look(0, 0), look(60, 120), 100), None);
    }

    #[test]
    fn nothing_is_said_twice_nor_too_often() {
        let view = |done| {
            BackfillView::from(pb::Backfill {
                instant_count: 10,
                succeeded_count: done,
                state: pb::backfill::State::Running.into(),
                ..Default::default()
            })
        };
        let mut progress = Progress::default();
        let mut said = |done, seconds| progress.line(&view(done), Duration::from_secs(seconds));
        assert!(said(1, 0).is_some_and(|line| line.starts_with("1 of 10 done")));
        assert_eq!(said(2, 1), None);
        assert!(said(2, 2).is_some_and(|line| line.ends_with("; about 16s left")));
        assert_eq!(said(2, 9), None);
    }
}
