//! Tests of the API through connections: of a whole node, and of the edge with stand-in services. [`machine`] says what they run on.

mod access;
mod adopted;
mod attention;
mod audit;
mod batch;
mod channels;
mod clocks;
mod consequences;
mod coverage;
mod done;
mod earned;
mod edge;
mod endings;
mod executors;
mod explain;
mod flood;
mod freezes;
mod hand;
mod history;
mod holidays;
mod incidents;
mod items;
mod late_ends;
mod levels;
mod lists;
mod liveness;
mod logins;
pub(crate) mod machine;
mod metrics;
mod notify;
mod older_clients;
mod outage;
mod overview;
mod owed;
mod owners;
mod params;
mod previews;
mod recovery;
mod reminders;
mod repairs;
mod repeats;
mod report;
mod resources;
mod returns;
mod room;
mod runs;
mod schedules;
mod shares;
mod sight;
mod single_events;
mod tail;
mod tasks;
mod timeline;
mod traces;
mod views;
mod watch;
mod watcher;
mod week;
mod whole;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::SystemTime;

use belfry_core::{State, UnixMillis};
use belfry_proto::v1 as pb;
use belfry_proto::v1::cluster_service_client::ClusterServiceClient;
use belfry_proto::v1::run_service_client::RunServiceClient;
use belfry_proto::v1::schedule_service_client::ScheduleServiceClient;
use tempfile::TempDir;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

use self::machine::{Addresses, Machine, true_clock};
use crate::clock::{Clock, SharedClock, ShiftedClock};
use crate::config::{Config, Period};
use crate::node::{Handover, Node};
use crate::raft::{Leadership, Replica};

/// A single node, with clients.
pub(crate) struct Alone {
    node: Node,
    clock: Arc<ShiftedClock>,
    api: SocketAddr,
    /// The address of the web listener, if the configuration asks for one.
    pub(crate) web: Option<SocketAddr>,
    admin: SocketAddr,
    channel: Channel,
    config: Config,
    machine: Machine,
}

/// A node that does not run.
struct Stopped {
    clock: Arc<ShiftedClock>,
    config: Config,
    machine: Machine,
}

impl Stopped {
    async fn start(self) -> Alone {
        let Self { clock, config, mut machine } = self;
        let (node, Addresses { api, admin, web }) = machine.start(&config, clock.clone()).await;
        Alone { node, clock, api, web, admin, channel: machine::channel(api), config, machine }
    }

    /// Starts a node that is a cluster of its own, and waits until it leads with all features.
    async fn lead(self) -> Alone {
        let alone = self.start().await;
        let mut leadership = alone.replica().leadership();
        leadership.wait_for(|now| matches!(now, Leadership::Leader { .. })).await.unwrap();
        alone.node.upgraded().await;
        alone
    }
}

/// A clock that stands still. The [`ShiftedClock`] around it moves the time.
#[derive(Debug)]
struct StillClock(UnixMillis);

impl Clock for StillClock {
    fn now(&self) -> UnixMillis {
        self.0
    }
}

impl Alone {
    pub(crate) async fn start() -> Self {
        Self::start_with(|_| {}).await
    }

    /// Starts a node with a changed configuration.
    pub(crate) async fn start_with(tune: impl FnOnce(&mut Config)) -> Self {
        Self::start_by(true_clock(), tune).await
    }

    /// Starts a node with a clock and a changed configuration.
    async fn start_by(clock: SharedClock, tune: impl FnOnce(&mut Config)) -> Self {
        let (machine, mut config) = Machine::new(1);
        // Tests move the clock on purpose.
        config.clock.jump_held_for = Period::from_secs(0);
        tune(&mut config);
        Stopped { clock: Arc::new(ShiftedClock::new(clock)), config, machine }.lead().await
    }

    /// Stops the node, and keeps its disk.
    async fn halt(self) -> Stopped {
        self.node.stop(Handover::Skip).await;
        Stopped { clock: self.clock, config: self.config, machine: self.machine }
    }

    /// Stops the node, moves the clock on, and starts it again.
    async fn be_away_for(self, millis: i64) -> Self {
        let stopped = self.halt().await;
        stopped.clock.step_ms(millis);
        stopped.lead().await
    }

    /// Waits until `holds` is true for the state. It is checked after each applied entry.
    async fn until(&self, holds: impl Fn(&State) -> bool) {
        let mut applied = self.node.replica().applied();
        while !self.node.replica().read(|state| holds(state)) {
            applied.changed().await.unwrap();
        }
    }

    /// The concerns of a namespace, without the age of the zone data: that depends on the day of the test.
    async fn concerns(&self, namespace: &str) -> Vec<pb::Concern> {
        let request =
            pb::GetAttentionRequest { parent: format!("namespaces/{namespace}"), ..Default::default() };
        let mut concerns = self.runs().get_attention(request).await.unwrap().into_inner().concerns;
        concerns.retain(|concern| concern.cause() != pb::concern::Cause::ZoneDataOld);
        concerns
    }

    pub(crate) async fn stop(self) {
        self.node.stop(Handover::Skip).await;
    }

    /// The time of the node's clock, for tokens and statements.
    pub(crate) fn system_time(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + std::time::Duration::from_millis(self.clock.now().0.unsigned_abs())
    }

    pub(crate) fn replica(&self) -> &Replica {
        self.node.replica()
    }

    fn schedules(&self) -> ScheduleServiceClient<Channel> {
        ScheduleServiceClient::new(self.channel.clone())
    }

    /// A client that states its level, and so gets today's steps.
    fn runs(&self) -> RunServiceClient<InterceptedService<Channel, impl Interceptor + Clone + use<>>> {
        RunServiceClient::with_interceptor(self.channel.clone(), |mut request: tonic::Request<()>| {
            request.metadata_mut().insert(belfry_proto::LEVEL_HEADER, belfry_proto::LEVEL.into());
            Ok(request)
        })
    }

    fn cluster(&self) -> ClusterServiceClient<Channel> {
        ClusterServiceClient::new(self.channel.clone())
    }

    pub(crate) async fn create(&self, namespace: &str, id: &str) -> pb::Schedule {
        self.schedules().create_schedule(creation(namespace, id)).await.unwrap().into_inner()
    }

    async fn get(&self, name: &str) -> pb::Schedule {
        self.schedules()
            .get_schedule(pb::GetScheduleRequest { name: name.into() })
            .await
            .unwrap()
            .into_inner()
    }

    pub(crate) async fn trigger(&self, name: &str) -> pb::Run {
        let request =
            pb::TriggerScheduleRequest { name: name.into(), actor: "ann".into(), ..Default::default() };
        self.schedules().trigger_schedule(request).await.unwrap().into_inner()
    }

    async fn trigger_extra(&self, name: &str) -> pb::Run {
        let request = pb::TriggerScheduleRequest {
            name: name.into(),
            actor: "ann".into(),
            extra: true,
            ..Default::default()
        };
        self.schedules().trigger_schedule(request).await.unwrap().into_inner()
    }

    async fn delete(&self, name: &str) {
        let request = pb::DeleteScheduleRequest { name: name.into(), ..Default::default() };
        self.schedules().delete_schedule(request).await.unwrap();
    }
}

/// Lets time pass between two looks at something. Paused time stands still while a test asks without a rest.
async fn rest() {
    tokio::time::sleep(std::time::Duration::from_millis(20)).await;
}

/// Fires once a year, so that nothing happens by itself while a test runs.
fn yearly() -> pb::Timing {
    let cron = pb::Cron { expression: "30 4 1 1 *".into(), ..Default::default() };
    pb::Timing {
        include: vec![pb::Rule { rule: Some(pb::rule::Rule::Cron(cron)) }],
        time_zone: String::new(),
        ..Default::default()
    }
}

fn handler(name: &str) -> pb::Target {
    let handler = pb::HandlerTarget { handler: name.into(), payload: "{}".into() };
    pb::Target { target: Some(pb::target::Target::Handler(handler)) }
}

fn schedule() -> pb::Schedule {
    pb::Schedule { timing: Some(yearly()), target: Some(handler("bill")), ..Default::default() }
}

fn creation(namespace: &str, id: &str) -> pb::CreateScheduleRequest {
    pb::CreateScheduleRequest {
        parent: format!("namespaces/{namespace}"),
        schedule_id: id.into(),
        schedule: Some(schedule()),
        ..Default::default()
    }
}

/// Code and reason of a refusal.
fn told(status: &Status) -> (Code, String) {
    let details = status.get_error_details();
    let reason = details.error_info().map_or_else(String::new, |info| info.reason.clone());
    (status.code(), reason)
}

fn metadata(status: &Status) -> HashMap<String, String> {
    status.get_error_details().error_info().map(|info| info.metadata.clone()).unwrap_or_default()
}

fn fields(status: &Status) -> Vec<String> {
    let details = status.get_error_details();
    let violations =
        details.bad_request().map(|request| request.field_violations.clone()).unwrap_or_default();
    violations.into_iter().map(|violation| violation.field).collect()
}
