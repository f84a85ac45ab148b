//! The trials. Most of them add schedules until the namespace is full.

use std::time::Duration;

use anyhow::ensure;
use belfry_sdk::{Schedule, pb};
use clap::ValueEnum;

use super::now_ms;
use super::team::{FAILS, FALTERS, TALKS, Team, WORKS};
use crate::creation::noise;

/// Limits of the manual.
const ITEMS: usize = 10_000;
const DEPENDENTS: usize = 1000;
const DOWNSTREAM: usize = 50_000;
const LINKS: usize = 16;
const PAYLOAD_BYTES: usize = 262_000;
const TEXT_BYTES: usize = 4096;

/// A limit, or a pair of limits.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Trial {
    /// Schedules with all items fire at once, and are edited, paused and deleted at once.
    Items,
    /// Schedules with the largest payload, description and labels are edited again and again.
    Size,
    /// All items, with the largest payload.
    ItemsSize,
    /// All items fire each second without an executor.
    ItemsFrequency,
    /// Small schedules fire each second without an executor.
    Frequency,
    /// Small schedules fire each second, and some of their runs fail.
    Failures,
    /// Reminders come due at once without an executor.
    Reminders,
    /// All items write as much output as a row keeps.
    ItemsOutput,
    /// Downstream schedules with all items.
    ItemsLinks,
    /// All dependents wait for all items, of which those of one schedule fail.
    LinksItems,
    /// All items fail while all dependents wait for them, and one repair runs all of that.
    Repair,
    /// One chain.
    Depth,
    /// Layers of all dependents, with all links.
    DepthWidth,
    /// A trigger of all downstream schedules that one may take along, and of more.
    Downstream,
    /// As many triggers as an account may send in an hour.
    Triggers,
    /// Triggers with the largest values, of items and downstream.
    ParamsTriggers,
    /// All items use all calendars, which have all days and are edited.
    ItemsCalendars,
    /// All channels report every run of all items.
    ItemsChannels,
    /// All archives of a namespace wait for all items, and are read at once.
    ItemsArchives,
    /// Rosters that 500 hosts want to join.
    Rosters,
    /// The executors of all sets that may run at once declare full sets. A roll-back withdraws the runs of all items.
    RunningSets,
}

impl Trial {
    pub(super) async fn run(self, team: &mut Team) -> anyhow::Result<()> {
        if !matches!(self, Self::ItemsFrequency | Self::Frequency | Self::Reminders | Self::Rosters) {
            team.execute("one", 256)?;
        }
        match self {
            Self::Items => items(team).await,
            Self::Size => size(team).await,
            Self::ItemsSize => items_size(team).await,
            Self::ItemsFrequency => items_frequency(team).await,
            Self::Frequency => frequency(team, WORKS).await,
            Self::Failures => frequency(team, FALTERS).await,
            Self::Reminders => reminders(team).await,
            Self::ItemsOutput => items_output(team).await,
            Self::ItemsLinks => items_links(team).await,
            Self::LinksItems => links_items(team).await,
            Self::Repair => repair(team).await,
            Self::Depth => layers(team, 1).await,
            Self::DepthWidth => layers(team, team.scale.of(DEPENDENTS)).await,
            Self::Downstream => downstream(team).await,
            Self::Triggers => triggers(team).await,
            Self::ParamsTriggers => params_triggers(team).await,
            Self::ItemsCalendars => items_calendars(team).await,
            Self::ItemsChannels => items_channels(team).await,
            Self::ItemsArchives => items_archives(team).await,
            Self::Rosters => rosters(team).await,
            Self::RunningSets => running_sets(team).await,
        }
    }
}

async fn items(team: &Team) -> anyhow::Result<()> {
    let ids = team.create((0..).map(|number| group(team, number))).await?;
    fire(team, &ids).await?;
    team.until_runs(ids.len() * team.scale.of(ITEMS)).await?;
    team.read().await?;
    team.edit(&ids, "priority", pb::Schedule { priority: 9, ..Default::default() }).await?;
    for hold in 0..4 {
        team.pause(&ids, &noise(hold, TEXT_BYTES)).await?;
        team.pause(&ids, &noise(hold, 256)).await?;
    }
    team.delete(&ids).await
}

async fn running_sets(team: &mut Team) -> anyhow::Result<()> {
    let (scale, pool, second) = (team.scale, team.name.clone(), Duration::from_secs(1));
    let set = |release: u64, has_items: bool| {
        let payload = noise(release, 3_000);
        let full = (0..scale.of(249))
            .map(|number| Schedule::cron("@yearly").handler(WORKS, &payload).named(format!("s{number}")));
        let items = (0..scale.of(ITEMS)).map(|item| format!("i{item}"));
        let items = has_items.then(|| Schedule::every(second).handler("withdrawn", &()).each(items));
        full.chain(items).map(|schedule| schedule.pool(&pool)).collect()
    };
    team.step("declare");
    let mut later = Vec::new();
    for release in 1..=10 {
        later.push(team.declare(WORKS, set(release, release == 10))?);
        team.until_version(release).await?;
    }
    tokio::time::sleep(2 * second).await;
    team.step("roll back");
    later.drain(1..).for_each(|executor| executor.abort());
    team.until_version(1).await?;
    team.step("return");
    team.declare("withdrawn", set(11, true))?;
    team.until_version(11).await
}

async fn size(team: &Team) -> anyhow::Result<()> {
    let large = |number: u64| pb::Schedule {
        target: target(WORKS, noise(number, PAYLOAD_BYTES)),
        description: noise(number, TEXT_BYTES),
        labels: (0..64).map(|label| (noise(label, 256), noise(number + label, 256))).collect(),
        ..plain(number)
    };
    let ids = team.create((0..).map(large)).await?;
    for round in 0..5 {
        team.edit(&ids, "description", large(1_000_000 + round)).await?;
    }
    fire(team, &ids).await?;
    team.until_runs(ids.len()).await
}

async fn items_size(team: &Team) -> anyhow::Result<()> {
    let bytes = PAYLOAD_BYTES.min(team.scale.memory_bytes() as usize / 50);
    let large = |number| pb::Schedule { target: target(WORKS, noise(number, bytes)), ..group(team, number) };
    let ids = team.create((0..).map(large)).await?;
    team.edit(&ids, "target", large(1_000_000)).await?;
    fire(team, &ids[..1]).await?;
    team.until_runs(team.scale.of(ITEMS)).await
}

async fn items_frequency(team: &Team) -> anyhow::Result<()> {
    team.create((0..).map(|number| each_second(group(team, number)))).await?;
    let_fire(team).await;
    Ok(())
}

async fn frequency(team: &Team, handler: &str) -> anyhow::Result<()> {
    // A creation takes long beside the runs of the first schedules.
    let start = prost_types::Timestamp { seconds: now_ms() / 1000 + team.scale.of(30) as i64, nanos: 0 };
    let own = |number| {
        let mut own =
            each_second(pb::Schedule { target: target(handler, noise(number, 16)), ..plain(number) });
        own.timing.get_or_insert_default().start_time = Some(start);
        own
    };
    team.create_in_order((0..).map(own)).await?;
    until(start.seconds).await;
    let_fire(team).await;
    Ok(())
}

async fn reminders(team: &Team) -> anyhow::Result<()> {
    let due = now_ms() / 1000 + 2 + team.scale.of(30) as i64;
    let reminder = |number| pb::Schedule {
        timing: once_at(due),
        target: target(WORKS, noise(number, 100)),
        ..plain(number)
    };
    team.create_in_order((0..).map(reminder)).await?;
    until(due).await;
    let_fire(team).await;
    Ok(())
}

async fn let_fire(team: &Team) {
    team.step("fire");
    tokio::time::sleep(Duration::from_secs(team.scale.of(60) as u64)).await;
}

async fn items_output(team: &Team) -> anyhow::Result<()> {
    let talking = |number| pb::Schedule { target: target(TALKS, String::new()), ..group(team, number) };
    let ids = team.create((0..2).map(talking)).await?;
    fire(team, &ids).await?;
    team.until_runs(2 * team.scale.of(ITEMS)).await
}

async fn items_links(team: &Team) -> anyhow::Result<()> {
    let head = team.create([plain(0)]).await?;
    let ids = team.create((1..).map(|number| after([0], group(team, number)))).await?;
    fire(team, &head).await?;
    team.until_runs(1 + ids.len() * team.scale.of(ITEMS)).await
}

async fn repair(team: &Team) -> anyhow::Result<()> {
    let (items, count) = (team.scale.of(ITEMS), team.scale.of(DEPENDENTS));
    let head = team.create([pb::Schedule { target: target(FAILS, String::new()), ..group(team, 0) }]).await?;
    team.create((1..=count as u64).map(|number| after([0], plain(number)))).await?;
    fire(team, &head).await?;
    team.until_runs(items).await?;
    team.edit(&head, "target", plain(0)).await?;
    team.step("repair");
    let request = pb::RepairRequest {
        parent: team.parent(),
        reason: "fixed".into(),
        explain: true,
        ..Default::default()
    };
    // A repair starts 50 runs a second by default.
    let by_rate = Duration::from_secs((items + count) as u64 / 50);
    let end = tokio::time::Instant::now() + by_rate + 3 * crate::cluster::PATIENCE;
    // The last failures may be reported after the first plan.
    while team.runs()? < 2 * items + count {
        ensure!(tokio::time::Instant::now() < end, "only {} runs started", team.runs()?);
        for page in team.client.repair_all(request.clone()).await? {
            tokio::time::timeout_at(end, team.client.wait_for_repair(&page, |_| ())).await??;
        }
    }
    ensure!(team.runs()? == 2 * items + count, "the repair has doubled work");
    Ok(())
}

async fn links_items(team: &Team) -> anyhow::Result<()> {
    let count = team.scale.of(DEPENDENTS) as u64;
    let heads = team
        .create([group(team, 0), pb::Schedule { target: target(FAILS, String::new()), ..group(team, 1) }])
        .await?;
    team.create((2..2 + 2 * count).map(|number| after([number % 2], plain(number)))).await?;
    fire(team, &heads).await?;
    team.until_runs(2 * team.scale.of(ITEMS) + count as usize).await
}

/// The first layers run. Then the head is paused, so that its next instant is skipped all the way down.
async fn layers(team: &Team, width: usize) -> anyhow::Result<()> {
    let head = team.create([plain(0)]).await?;
    let linked = |place: usize| {
        let upstream: Vec<_> = match (place / width).checked_sub(1) {
            Some(layer) => (0..LINKS.min(width))
                .map(|link| (1 + layer * width + (place + link) % width) as u64)
                .collect(),
            None => vec![0],
        };
        after(upstream, plain(1 + place as u64))
    };
    let count = team.create_in_order((0..).map(linked)).await?;
    fire(team, &head).await?;
    team.until_runs(1 + count.min(team.scale.of(500) * width)).await?;
    team.read().await?;
    team.pause(&head, "skip").await?;
    fire(team, &head).await
}

async fn downstream(team: &Team) -> anyhow::Result<()> {
    let (head, count) = (team.create([plain(0)]).await?, team.scale.of(DOWNSTREAM));
    let linked = |number: usize| after([(number / DEPENDENTS) as u64], plain(number as u64));
    let trigger = async |id: &&String| {
        team.client
            .trigger_schedule(pb::TriggerScheduleRequest {
                name: team.schedule(id),
                downstream: true,
                ..Default::default()
            })
            .await
    };
    for numbers in [1..=count, count + 1..=count + 1] {
        team.create_in_order(numbers.map(linked)).await?;
        team.each("trigger", &head, trigger).await?;
        team.until_runs(1 + count).await?;
    }
    Ok(())
}

async fn triggers(team: &Team) -> anyhow::Result<()> {
    let ids = team.create((0..team.scale.of(ITEMS) as u64).map(plain)).await?;
    let trigger = async |id: &&String| {
        let request = pb::TriggerScheduleRequest { name: team.schedule(id), ..Default::default() };
        team.client.trigger_schedule(request).await
    };
    let count = team.each("trigger", ids.iter().cycle(), trigger).await?.len();
    team.until_runs(count).await
}

async fn params_triggers(team: &Team) -> anyhow::Result<()> {
    let params = vec![pb::Param { name: "p".into(), default_value: "none".into(), ..Default::default() }];
    let with_params = |schedule| pb::Schedule { params: params.clone(), ..schedule };
    let (width, count) = (team.scale.of(DEPENDENTS) as u64, team.scale.of(ITEMS));
    let heads = team.create([plain(0), group(team, u64::MAX)].map(with_params)).await?;
    team.create_in_order((1..count as u64).map(|number| with_params(after([number / width], plain(number)))))
        .await?;
    let trigger = async |number: &usize| {
        let params = [("p".to_owned(), noise(*number as u64, TEXT_BYTES - 1))].into();
        let (name, downstream) = (team.schedule(&heads[number % 2]), number.is_multiple_of(2));
        team.client
            .trigger_schedule(pb::TriggerScheduleRequest { name, params, downstream, ..Default::default() })
            .await
    };
    let mut triggers = 0;
    // Ended runs keep their values, so later rounds must be refused, too.
    for numbers in [0..1, 1..100, 100..200, 200..300] {
        triggers += team.each("trigger", numbers, trigger).await?.len();
        team.until_runs(triggers * count).await?;
    }
    ensure!(
        ((triggers * count * TEXT_BYTES) as u64) < team.scale.memory_bytes() / 5,
        "{triggers} triggers were accepted"
    );
    Ok(())
}

async fn items_calendars(team: &Team) -> anyhow::Result<()> {
    let put = async |number: &usize| {
        let days = (0..4096)
            .map(|day| format!("{}-{:02}-{:02}", 2060 + number + day / 336, 1 + day / 28 % 12, 1 + day % 28));
        let name = format!("{}/calendars/c{}", team.parent(), number % 16);
        let calendar = Some(pb::Calendar { name, days: days.collect(), ..Default::default() });
        team.client.put_calendar(pb::PutCalendarRequest { calendar, ..Default::default() }).await
    };
    team.each("calendars", 0..16, put).await?;
    let rule = |number: usize| {
        let cron =
            pb::Cron { expression: format!("{} {} 29 2 *", number % 60, number / 60), ..Default::default() };
        pb::Rule { rule: Some(pb::rule::Rule::Cron(cron)) }
    };
    let mode = pb::calendar_use::Mode::Exclude.into();
    let calendars = (0..16).map(|number| pb::CalendarUse { calendar: format!("c{number}"), mode }).collect();
    let timing = Some(pb::Timing { include: (0..64).map(rule).collect(), calendars, ..Default::default() });
    team.create((0..).map(|number| pb::Schedule { timing: timing.clone(), ..group(team, number) })).await?;
    team.each("calendars", 16..17, put).await?;
    tokio::time::sleep(Duration::from_secs(team.scale.of(15) as u64)).await;
    Ok(())
}

async fn items_channels(team: &Team) -> anyhow::Result<()> {
    let put = async |number: &usize| {
        let webhook = pb::channel::Webhook { url: team.hook.clone(), ..Default::default() };
        let channel = Some(pb::Channel {
            name: format!("{}/channels/c{number}", team.parent()),
            receiver: Some(pb::channel::Receiver::Webhook(webhook)),
            every_run: vec![pb::channel::EveryRun::Failed.into()],
            ..Default::default()
        });
        team.client.put_channel(pb::PutChannelRequest { channel, ..Default::default() }).await
    };
    team.each("channels", 0..team.scale.of(256), put).await?;
    let ids = team.create([pb::Schedule { target: target(FAILS, String::new()), ..group(team, 0) }]).await?;
    fire(team, &ids).await?;
    team.until_runs(team.scale.of(ITEMS)).await?;
    tokio::time::sleep(Duration::from_secs(team.scale.of(30) as u64)).await;
    Ok(())
}

async fn items_archives(team: &Team) -> anyhow::Result<()> {
    let named = |number: &usize| (format!("{}/archives/a{number}", team.parent()), "f".repeat(16));
    let register = async |number: &usize| {
        let (name, folder_id) = named(number);
        team.client
            .register_archive(pb::RegisterArchiveRequest { name, folder_id, ..Default::default() })
            .await
    };
    team.each("archives", 0..8, register).await?;
    ensure!(register(&8).await.is_err(), "a namespace has a ninth archive");
    let ids = team.create((0..).map(|number| group(team, number))).await?;
    fire(team, &ids).await?;
    let runs = ids.len() * team.scale.of(ITEMS);
    team.until_runs(runs).await?;
    team.step("export");
    let export = async |number: usize| {
        let (name, folder_id) = named(&number);
        let (mut request, mut read) = (pb::ReadArchiveRequest { name, folder_id, ..Default::default() }, 0);
        let deadline = tokio::time::Instant::now() + crate::cluster::PATIENCE * 10;
        while read < runs {
            ensure!(tokio::time::Instant::now() < deadline, "the archive has {read} of {runs} runs");
            let page = team.client.read_archive(request.clone()).await?;
            read += page.parts.iter().flat_map(|part| &part.records).filter(|it| it.run.is_some()).count();
            (request.next_run, request.next_change) = (page.next_run, page.next_change);
        }
        Ok(())
    };
    futures_util::future::try_join_all((0..8).map(export)).await.map(drop)
}

async fn rosters(team: &mut Team) -> anyhow::Result<()> {
    let each = Some(Box::new(pb::Each { executors: true, ..Default::default() }));
    let ids =
        team.create((0..5000).map(|number| pb::Schedule { each: each.clone(), ..plain(number) })).await?;
    team.step("join");
    let hosts = team.scale.of(500);
    (0..hosts).try_for_each(|host| team.execute(&format!("host-{host}"), 1))?;
    tokio::time::sleep(Duration::from_secs(30)).await;
    ensure!(
        team.create([group(team, u64::MAX)]).await?.is_empty(),
        "the rosters have not filled the namespace"
    );
    fire(team, &ids).await?;
    team.until_runs(10 * hosts).await
}

/// Gives schedules one instant, and waits for it. The former timing is no shorter, so a full namespace allows that.
async fn fire(team: &Team, ids: &[String]) -> anyhow::Result<()> {
    let seconds = now_ms() / 1000 + 2 + team.scale.of(3) as i64;
    let edited =
        team.edit(ids, "timing", pb::Schedule { timing: once_at(seconds), ..Default::default() }).await?;
    ensure!(edited == ids.len(), "a new timing was refused");
    team.step("fire");
    until(seconds).await;
    Ok(())
}

async fn until(unix_seconds: i64) {
    let left_ms = u64::try_from(unix_seconds * 1000 - now_ms()).unwrap_or(0);
    tokio::time::sleep(Duration::from_millis(left_ms)).await;
}

fn plain(number: u64) -> pb::Schedule {
    let (timing, target) = (once_at(4_000_000_000), target(WORKS, String::new()));
    pb::Schedule { name: format!("s{number}"), timing, target, ..Default::default() }
}

fn group(team: &Team, number: u64) -> pb::Schedule {
    let items = (0..team.scale.of(ITEMS)).map(|item| format!("t{item}")).collect();
    pb::Schedule { each: Some(Box::new(pb::Each { items, ..Default::default() })), ..plain(number) }
}

fn each_second(schedule: pb::Schedule) -> pb::Schedule {
    let cron = pb::Cron { expression: "* * * * * *".into(), ..Default::default() };
    pb::Schedule { timing: timing(pb::rule::Rule::Cron(cron)), ..schedule }
}

fn after(upstream: impl IntoIterator<Item = u64>, schedule: pb::Schedule) -> pb::Schedule {
    let link = |number| pb::After { schedule: format!("s{number}"), ..Default::default() };
    pb::Schedule { timing: None, after: upstream.into_iter().map(link).collect(), ..schedule }
}

fn once_at(seconds: i64) -> Option<pb::Timing> {
    timing(pb::rule::Rule::AtTime(prost_types::Timestamp { seconds, nanos: 0 }))
}

fn timing(rule: pb::rule::Rule) -> Option<pb::Timing> {
    Some(pb::Timing { include: vec![pb::Rule { rule: Some(rule) }], ..Default::default() })
}

fn target(handler: &str, payload: String) -> Option<pb::Target> {
    let handler = pb::HandlerTarget { handler: handler.into(), payload: payload.into() };
    Some(pb::Target { target: Some(pb::target::Target::Handler(handler)) })
}
