//! The worst that a team can do within its rights.

use std::time::Duration;

use belfry_sdk::pb;
use belfry_sdk::pb::run_service_client::RunServiceClient;
use belfry_sdk::pb::schedule_service_client::ScheduleServiceClient;
use belfry_tests::creation::{creation, handler};
use clap::ValueEnum;
use futures_util::future::join_all;
use tonic::transport::Channel;
use tonic::{Request, Status};

use super::now_ms;

/// The namespace of this team, and its account.
pub(super) const GREEDY: &str = "greedy";
const PARENT: &str = "namespaces/greedy";

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(super) enum Vice {
    /// Previews of a thousand fires of a costly timing.
    Previews,
    /// Forecasts of 500 costly timings.
    Forecasts,
    /// All watches that it gets, half of them without a reader, and edits for them to show.
    Watches,
    /// Edits of schedules with the largest payload.
    Edits,
    /// Batches that fill a message: valid ones, and some with millions of items.
    Bodies,
    /// Paused schedules that fire every second, half of them with costly timings. They stay for the following parts.
    Rows,
}

/// A connection that shows a token.
#[derive(Clone)]
pub(super) struct Team {
    pub(super) channel: Channel,
    pub(super) token: String,
}

impl Team {
    pub(super) fn request<T>(&self, message: T) -> Request<T> {
        belfry_tests::secured::shown(message, &self.token).expect("a token is plain text")
    }

    pub(super) fn schedules(&self) -> ScheduleServiceClient<Channel> {
        ScheduleServiceClient::new(self.channel.clone()).max_decoding_message_size(usize::MAX)
    }

    /// Changes the description of a schedule.
    pub(super) async fn edit(&self, name: String, number: u64) -> Result<(), Status> {
        let schedule = Some(pb::Schedule { name, description: number.to_string(), ..Default::default() });
        let update_mask = Some(prost_types::FieldMask { paths: vec!["description".into()] });
        let request = pb::UpdateScheduleRequest { schedule, update_mask, ..Default::default() };
        self.schedules().update_schedule(self.request(request)).await.map(drop)
    }

    async fn create(&self, requests: Vec<pb::CreateScheduleRequest>) -> Result<(), Status> {
        let request = self.request(pb::BatchCreateSchedulesRequest { requests });
        self.schedules().batch_create_schedules(request).await.map(drop)
    }
}

/// A timing that fires at a minute of every fourth hour, and says so the long way.
fn costly(number: u64, at_ms: i64) -> pb::Timing {
    let but = |count: i64, is_kept: &dyn Fn(i64) -> bool| {
        (0..count)
            .filter(|value| !is_kept(*value))
            .map(|value| value.to_string())
            .collect::<Vec<_>>()
            .join(",")
    };
    let (minute, hour) = (at_ms / 60_000 % 60, at_ms / 3_600_000 % 4);
    let minutes = format!("0 {} * * * *", but(60, &|other| other == minute));
    let hours = format!("0 {minute} {} * * *", but(24, &|other| other % 4 == hour));
    timing(number, &["1-59/2 * * * * *", "2-58/2 * * * * *", &minutes, &hours])
}

/// Every second but for some. The number makes the timing differ from others.
fn timing(number: u64, exclude: &[&str]) -> pb::Timing {
    let rule = |expression: &&str| {
        let cron = pb::Cron { expression: (*expression).into(), ..Default::default() };
        pb::Rule { rule: Some(pb::rule::Rule::Cron(cron)) }
    };
    pb::Timing {
        include: vec![rule(&"* * * * * *")],
        exclude: exclude.iter().map(rule).collect(),
        end_time: Some(prost_types::Timestamp { seconds: 4_000_000_000 + number.cast_signed(), nanos: 0 }),
        ..Default::default()
    }
}

fn schedule(id: String, change: impl FnOnce(&mut pb::Schedule)) -> pb::CreateScheduleRequest {
    let mut request = creation(GREEDY, id, "@yearly", handler("nothing"));
    change(request.schedule.get_or_insert_default());
    request
}

fn large(id: String) -> pb::CreateScheduleRequest {
    let target = pb::HandlerTarget { handler: "nothing".into(), payload: vec![b'x'; 260_000].into() };
    schedule(id, |it| it.target = Some(pb::Target { target: Some(pb::target::Target::Handler(target)) }))
}

impl Vice {
    /// Indulges without an end, through all connections.
    pub(super) async fn run(self, ways: &[Team]) {
        let team = &ways[0];
        let name = |caller: usize| format!("{PARENT}/schedules/large-{}", caller % 32);
        let _ = team.create((0..32).map(|number| large(format!("large-{number}"))).collect()).await;
        match self {
            Self::Previews => {
                let (parent, timing) = (PARENT.to_owned(), Some(costly(0, 0)));
                let request = pb::PreviewTimingRequest { parent, timing, count: 1000, ..Default::default() };
                repeat(ways, 64, async |team, _, _| {
                    team.schedules().preview_timing(team.request(request.clone())).await
                })
                .await;
            }
            Self::Forecasts => {
                let at = now_ms() + 20 * 60_000;
                let hard =
                    |number| schedule(format!("hard-{number}"), |it| it.timing = Some(costly(number, at)));
                let _ = team.create((0..500).map(hard).collect()).await;
                let request = pb::ForecastFiresRequest { parent: PARENT.into(), whole_day: false };
                let forecast = async |team: &Team, _, _| {
                    RunServiceClient::new(team.channel.clone())
                        .forecast_fires(team.request(request.clone()))
                        .await
                };
                repeat(ways, 64, forecast).await;
            }
            Self::Watches => {
                let watch = async |team: &Team, caller: usize, _| {
                    let request = pb::WatchSchedulesRequest {
                        parent: format!("{PARENT}/schedules/-"),
                        ..Default::default()
                    };
                    let mut changes =
                        team.schedules().watch_schedules(team.request(request)).await?.into_inner();
                    if caller % 4 < 2 {
                        std::future::pending::<()>().await;
                    }
                    while changes.message().await?.is_some() {}
                    Ok(())
                };
                let edits =
                    repeat(ways, 4, async |team, caller, number| team.edit(name(caller), number).await);
                tokio::join!(repeat(ways, 600, watch), edits);
            }
            Self::Edits => {
                repeat(ways, 256, async |team, caller, number| team.edit(name(caller), number).await).await
            }
            Self::Bodies => {
                let send = async |team: &Team, caller: usize, number| {
                    if caller % 4 < 2 {
                        let request = pb::BatchGetSchedulesRequest {
                            names: vec![String::new(); 1 << 20],
                            ..Default::default()
                        };
                        return team.schedules().batch_get_schedules(team.request(request)).await.map(drop);
                    }
                    let item = |item| pb::CreateScheduleRequest {
                        validate_only: number > 0,
                        ..large(format!("body-{caller}-{item}"))
                    };
                    team.create((0..60).map(item).collect()).await
                };
                repeat(ways, 8, send).await;
            }
            Self::Rows => {
                let paused = |number: u64| {
                    schedule(format!("rows-{number}"), |it| {
                        it.pause = Some(pb::Pause::default());
                        let excluded = ["1-59/2 * * * * *", "2-58/2 * * * * *"];
                        it.timing =
                            Some(timing(number, if number.is_multiple_of(2) { &[] } else { &excluded }));
                    })
                };
                for first in (0..4000).step_by(1000) {
                    let _ = team.create((first..first + 1000).map(paused).collect()).await;
                }
                std::future::pending().await
            }
        }
    }
}

/// Lets callers repeat a call. It gets a connection, the number of its caller, and its own number.
async fn repeat<T>(
    ways: &[Team],
    callers: usize,
    call: impl AsyncFn(&Team, usize, u64) -> Result<T, Status>,
) {
    let caller = async |caller: usize| {
        for number in 0..u64::MAX {
            if call(&ways[caller % ways.len()], caller, number).await.is_err() {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    };
    join_all((0..callers).map(caller)).await;
}
