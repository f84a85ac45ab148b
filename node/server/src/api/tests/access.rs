//! A node with a cluster key: who gets in, and what they may do.

use std::time::SystemTime;

use belfry_proto::v1::account::Right;
use belfry_proto::v1::account_service_client::AccountServiceClient;
use belfry_proto::v1::executor_message::Message;
use belfry_proto::v1::executor_service_client::ExecutorServiceClient;
use belfry_trust::{ClusterKeys, Token, TrustedNodes};
use bytes::{BufMut as _, BytesMut};
use hyper_util::rt::TokioIo;
use prost::Message as _;
use tonic::Request;
use tonic::body::Body;
use tonic::metadata::MetadataValue;
use tonic::service::interceptor::InterceptedService;
use tower::{Service as _, ServiceExt as _};

use super::*;
use crate::api::methods::{METHODS, Needs};
use crate::issuers::tests::{Provider, configured};

/// A node with a key, and a connection to it by TLS.
pub(super) struct Guarded {
    pub(super) alone: Alone,
    pub(super) keys: ClusterKeys,
    secured: Channel,
    _folder: TempDir,
}

pub(super) type Shown =
    InterceptedService<Channel, Box<dyn FnMut(Request<()>) -> Result<Request<()>, Status> + Send>>;

impl Guarded {
    pub(super) async fn start() -> Self {
        Self::start_by(|_| {}).await
    }

    pub(super) async fn start_by(tune: impl FnOnce(&mut Config)) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("cluster.key");
        let keys = ClusterKeys::generate();
        std::fs::write(&path, keys.to_pem()).unwrap();
        let alone = Alone::start_with(|config| {
            config.security.key_file = path.display().to_string();
            tune(config);
        })
        .await;
        let secured = by_tls(alone.api, &keys);
        Self { alone, keys, secured, _folder: folder }
    }

    /// Starts the node again with other keys in its file.
    pub(super) async fn with_keys(self, keys: ClusterKeys) -> Self {
        std::fs::write(&self.alone.config.security.key_file, keys.to_pem()).unwrap();
        let alone = self.alone.be_away_for(0).await;
        Self { secured: by_tls(alone.api, &keys), alone, keys, _folder: self._folder }
    }

    /// The proof of the holder of the cluster key.
    pub(super) fn statement(&self) -> String {
        self.keys.state(self.keys.fingerprints()[0], self.alone.system_time()).unwrap()
    }

    pub(super) fn by(&self, shown: &str) -> Shown {
        let shown: MetadataValue<_> = format!("Bearer {shown}").parse().unwrap();
        let add = move |mut request: Request<()>| {
            request.metadata_mut().insert("authorization", shown.clone());
            Ok(request)
        };
        InterceptedService::new(self.secured.clone(), Box::new(add))
    }

    pub(super) fn accounts(&self) -> AccountServiceClient<Shown> {
        AccountServiceClient::new(self.by(&self.statement()))
    }

    /// Makes an account, and returns a token of it.
    pub(super) async fn account(&self, name: &str, rights: &[(&str, Right)], pools: &[&str]) -> String {
        let account = pb::Account {
            name: format!("accounts/{name}"),
            namespaces: rights.iter().map(|(name, right)| ((*name).to_owned(), (*right).into())).collect(),
            pools: pools.iter().map(|pool| (*pool).to_owned()).collect(),
            ..Default::default()
        };
        let request = pb::PutAccountRequest { account: Some(account), ..Default::default() };
        self.accounts().put_account(request).await.unwrap();
        self.token(name, None).await
    }

    pub(super) async fn token(&self, name: &str, expire_time: Option<prost_types::Timestamp>) -> String {
        let token = Token::draw(self.keys.fingerprints()[0]);
        let request = pb::AddTokenRequest {
            name: format!("accounts/{name}"),
            hash: token.hash().0.to_vec().into(),
            expire_time,
            ..Default::default()
        };
        let added = self.accounts().add_token(request).await.unwrap().into_inner();
        assert_eq!((added.id, added.cluster_key), (token.hash().id(), token.cluster().to_string()));
        token.reveal()
    }

    pub(super) fn schedules_by(&self, shown: &str) -> ScheduleServiceClient<Shown> {
        ScheduleServiceClient::new(self.by(shown))
    }

    /// Makes any call, and returns its code and reason.
    pub(super) async fn call(&self, path: &str, message: Vec<u8>, shown: Option<&str>) -> (Code, String) {
        let mut frame = BytesMut::new();
        frame.put_u8(0);
        frame.put_u32(message.len() as u32);
        frame.put_slice(&message);
        let mut request = http::Request::post(format!("http://belfry{path}"))
            .header("content-type", "application/grpc")
            .header("te", "trailers");
        if let Some(shown) = shown {
            request = request.header("authorization", format!("Bearer {shown}"));
        }
        let request = request.body(Body::new(http_body_util::Full::new(frame.freeze()))).unwrap();
        let mut channel = self.secured.clone();
        let answer = channel.ready().await.unwrap().call(request).await.unwrap();
        Status::from_header_map(answer.headers()).map_or((Code::Ok, String::new()), |status| told(&status))
    }
}

/// A channel that trusts the nodes with one of these keys.
fn by_tls(address: SocketAddr, keys: &ClusterKeys) -> Channel {
    let trusted = TrustedNodes::of(&keys.fingerprints());
    machine::endpoint(address).connect_with_connector_lazy(tower::service_fn(move |_| {
        let trusted = trusted.clone();
        async move {
            let stream = machine::connect(address).await?;
            let (secured, _) = trusted.connect(stream).await.map_err(std::io::Error::other)?;
            Ok::<_, std::io::Error>(TokioIo::new(secured))
        }
    }))
}

/// A request of each method that names the namespace, the schedule or the object `a`.
fn sample(method: &str) -> Vec<u8> {
    let (parent, schedule) = ("namespaces/a".to_owned(), "namespaces/a/schedules/a".to_owned());
    let (name, run) = (schedule.clone(), format!("{schedule}/runs/20261123T020000Z"));
    let (actor, reason) = ("me".to_owned(), "why".to_owned());
    let backfill = format!("{schedule}/backfills/1");
    let owner = format!("{parent}/owners/a");
    let calendar = pb::Calendar { name: "namespaces/a/calendars/a".into(), ..Default::default() };
    let updated = || pb::UpdateScheduleRequest {
        schedule: Some(pb::Schedule { name: schedule.clone(), ..super::schedule() }),
        ..Default::default()
    };
    let control = || pb::ControlBackfillRequest {
        name: backfill.clone(),
        actor: actor.clone(),
        reason: reason.clone(),
        ..Default::default()
    };
    let time = |seconds| Some(prost_types::Timestamp { seconds, nanos: 0 });
    match method {
        "CreateSchedule" => creation("a", "a").encode_to_vec(),
        "GetSchedule" => pb::GetScheduleRequest { name }.encode_to_vec(),
        "ListSchedules" | "StreamSchedules" => {
            pb::ListSchedulesRequest { parent, ..Default::default() }.encode_to_vec()
        }
        "UpdateSchedule" => updated().encode_to_vec(),
        "DeleteSchedule" => pb::DeleteScheduleRequest { name, ..Default::default() }.encode_to_vec(),
        "GetOverview" => pb::GetOverviewRequest { name, ..Default::default() }.encode_to_vec(),
        "DeclareSchedules" => {
            pb::DeclareSchedulesRequest { name: owner, version: 1, ..Default::default() }.encode_to_vec()
        }
        "UseOwnerVersion" => {
            pb::UseOwnerVersionRequest { name: owner, version: 1, ..Default::default() }.encode_to_vec()
        }
        "GetOwner" | "DeleteOwner" => pb::GetOwnerRequest { name: owner }.encode_to_vec(),
        "ListOwners" => pb::ListOwnersRequest { parent, ..Default::default() }.encode_to_vec(),
        "RegisterArchive" | "ReadArchive" | "ConfirmArchive" => pb::ReadArchiveRequest {
            name: format!("{parent}/archives/a"),
            folder_id: "f".repeat(16),
            ..Default::default()
        }
        .encode_to_vec(),
        "DeleteArchive" => {
            // The viewer has begun `a`, and may end it.
            pb::DeleteArchiveRequest { name: format!("{parent}/archives/b"), ..Default::default() }
                .encode_to_vec()
        }
        "ListArchives" => pb::ListArchivesRequest { parent, ..Default::default() }.encode_to_vec(),
        "GetCoverage" => pb::GetCoverageRequest { name, ..Default::default() }.encode_to_vec(),
        "ListOwedPeriods" => {
            pb::ListOwedPeriodsRequest { parent: name, ..Default::default() }.encode_to_vec()
        }
        "MakeUp" => {
            pb::MakeUpRequest { name, nominal_time: time(1), reason, ..Default::default() }.encode_to_vec()
        }
        "Repair" => pb::RepairRequest { parent, reason, ..Default::default() }.encode_to_vec(),
        "ListRepairs" => pb::ListRepairsRequest { parent, ..Default::default() }.encode_to_vec(),
        "GetRepair" => {
            pb::GetRepairRequest { name: format!("{parent}/repairs/20261123T020000Z") }.encode_to_vec()
        }
        "StopRepair" => {
            let name = format!("{parent}/repairs/20261123T020000Z");
            pb::StopRepairRequest { name, reason, ..Default::default() }.encode_to_vec()
        }
        "CheckRepair" => {
            let plan = crate::codec::repairs::write_plan(&Default::default()).into();
            pb::CheckRepairRequest { parent, plan, start_time: time(1) }.encode_to_vec()
        }
        "DismissDebt" => pb::DismissDebtRequest { name, reason, ..Default::default() }.encode_to_vec(),
        "PauseSchedule" => {
            pb::PauseScheduleRequest { name, actor, reason, ..Default::default() }.encode_to_vec()
        }
        "ResumeSchedule" => pb::ResumeScheduleRequest { name, ..Default::default() }.encode_to_vec(),
        "CheckSchedule" => pb::CheckScheduleRequest { name, schedule: None }.encode_to_vec(),
        "TriggerSchedule" => pb::TriggerScheduleRequest { name, ..Default::default() }.encode_to_vec(),
        "WatchSchedules" => {
            pb::WatchSchedulesRequest { parent: schedule, ..Default::default() }.encode_to_vec()
        }
        "PreviewTiming" => {
            let timing = Some(super::yearly());
            pb::PreviewTimingRequest { parent, timing, ..Default::default() }.encode_to_vec()
        }
        "ForecastFires" => pb::ForecastFiresRequest { parent, whole_day: false }.encode_to_vec(),
        "GetTimeline" => pb::GetTimelineRequest { parent, ..Default::default() }.encode_to_vec(),
        "GetRun" => pb::GetRunRequest { name: run }.encode_to_vec(),
        "ListRuns" => pb::ListRunsRequest { parent: schedule, ..Default::default() }.encode_to_vec(),
        "CancelRun" => {
            pb::CancelRunRequest { name: run, actor, reason, ..Default::default() }.encode_to_vec()
        }
        "ResolveRun" => pb::ResolveRunRequest { name: run, actor, reason, outcome: 1, ..Default::default() }
            .encode_to_vec(),
        "RepeatRun" => {
            pb::RepeatRunRequest { name: run, actor, reason, ..Default::default() }.encode_to_vec()
        }
        "TailRun" => pb::TailRunRequest { name: run, ..Default::default() }.encode_to_vec(),
        "ReportRuns" => pb::ReportRunsRequest { parent: schedule, ..Default::default() }.encode_to_vec(),
        "GetAttention" => pb::GetAttentionRequest { parent, ..Default::default() }.encode_to_vec(),
        "ExplainRun" => pb::ExplainRunRequest { name, ..Default::default() }.encode_to_vec(),
        "WatchRuns" => pb::WatchRunsRequest { parent: schedule, ..Default::default() }.encode_to_vec(),
        "PutCalendar" => {
            pb::PutCalendarRequest { calendar: Some(calendar), ..Default::default() }.encode_to_vec()
        }
        "GetCalendar" => pb::GetCalendarRequest { name: calendar.name }.encode_to_vec(),
        "ListCalendars" => pb::ListCalendarsRequest { parent, ..Default::default() }.encode_to_vec(),
        "DeleteCalendar" => {
            pb::DeleteCalendarRequest { name: calendar.name, ..Default::default() }.encode_to_vec()
        }
        "PutChannel" => channels::putting(channels::slack("x")).encode_to_vec(),
        "GetChannel" | "DeleteChannel" | "TestChannel" => {
            pb::GetChannelRequest { name: "namespaces/a/channels/a".into() }.encode_to_vec()
        }
        "ListChannels" => pb::ListChannelsRequest { parent, ..Default::default() }.encode_to_vec(),
        "ListChanges" => pb::ListChangesRequest { parent, ..Default::default() }.encode_to_vec(),
        "GetNamespace" => pb::GetNamespaceRequest { name: parent }.encode_to_vec(),
        "CreateBackfill" => {
            let (start_time, end_time) = (time(1), time(2));
            let backfill = pb::Backfill { start_time, end_time, reason, ..Default::default() };
            pb::CreateBackfillRequest { parent: schedule, backfill: Some(backfill), ..Default::default() }
                .encode_to_vec()
        }
        "GetBackfill" => pb::GetBackfillRequest { name: backfill }.encode_to_vec(),
        "ListBackfills" => pb::ListBackfillsRequest { parent: schedule }.encode_to_vec(),
        "PauseBackfill" | "ResumeBackfill" | "CancelBackfill" => control().encode_to_vec(),
        _of_the_cluster => Vec::new(),
    }
}

/// Methods that judge each item by itself.
fn is_batch(method: &str) -> bool {
    method.starts_with("Batch")
}

#[belfry_limit::test(paused)]
async fn a_caller_without_tls_is_refused_in_words() {
    let guarded = Guarded::start().await;
    let refused =
        guarded.alone.cluster().get_cluster_status(pb::GetClusterStatusRequest {}).await.unwrap_err();
    assert_eq!(told(&refused), (Code::Unauthenticated, "NO_TLS".into()));
    assert!(refused.message().contains("`belfry login`"), "{refused}");
    // Probes are answered.
    let mut health = tonic_health::pb::health_client::HealthClient::new(guarded.alone.channel.clone());
    health.check(tonic_health::pb::HealthCheckRequest::default()).await.unwrap();
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn without_a_token_every_method_is_refused() {
    let guarded = Guarded::start().await;
    let others =
        ["/grpc.health.v1.Health/Watch", "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"];
    for path in METHODS.iter().map(|method| method.path).chain(others) {
        let refused = guarded.call(path, Vec::new(), None).await;
        assert_eq!(refused, (Code::Unauthenticated, "NO_TOKEN".into()), "{path}");
        let unknown = Token::draw(guarded.keys.fingerprints()[0]).reveal();
        let refused = guarded.call(path, Vec::new(), Some(&unknown)).await;
        assert_eq!(refused, (Code::Unauthenticated, "TOKEN_UNKNOWN".into()), "{path}");
    }
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn each_method_needs_its_right_whether_or_not_the_object_exists() {
    let guarded = Guarded::start().await;
    let nobody = guarded.account("nobody", &[("b", Right::Edit)], &[]).await;
    let viewer = guarded.account("viewer", &[("a", Right::View)], &[]).await;
    let runner = guarded.account("runner", &[("a", Right::Run)], &[]).await;
    let editor = guarded.account("editor", &[("a", Right::Edit)], &[]).await;
    for exists in [false, true] {
        if exists {
            guarded.schedules_by(&editor).create_schedule(creation("a", "a")).await.unwrap();
        }
        for method in METHODS {
            let name = method.path.rsplit('/').next().unwrap();
            if is_batch(name) || method.needs == Needs::Execute {
                continue;
            }
            let holders = [&nobody, &viewer, &runner, &editor];
            let allowed = match method.needs {
                Needs::View => [false, true, true, true],
                Needs::Run => [false, false, true, true],
                Needs::Edit => [false, false, false, true],
                Needs::Admin => [false; 4],
                Needs::Nothing | Needs::Known | Needs::Execute => [true; 4],
            };
            for (token, allowed) in holders.into_iter().zip(allowed) {
                // Deletions and changes of those who may make them would change the next line.
                if allowed && method.needs == Needs::Edit {
                    continue;
                }
                let (code, reason) = guarded.call(method.path, sample(name), Some(token)).await;
                let is_denied = (code, reason.as_str()) == (Code::PermissionDenied, "NOT_ALLOWED");
                assert_eq!(is_denied, !allowed, "{name} by {token:.12}: {code:?} {reason}");
            }
        }
    }
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn refusals_say_what_is_missing_and_how_to_get_it() {
    let guarded = Guarded::start().await;
    let ben = guarded.account("ben", &[("shop", Right::View), ("b", Right::Edit)], &[]).await;
    let mut schedules = guarded.schedules_by(&ben);
    let refused = schedules.create_schedule(creation("shop", "a")).await.unwrap_err();
    assert_eq!(
        refused.message(),
        "ben may view namespace shop, and this call needs edit: an administrator can grant it with `belfry account set ben --edit shop`"
    );
    let all = pb::ListSchedulesRequest { parent: "namespaces/-".into(), ..Default::default() };
    let refused = schedules.list_schedules(all).await.unwrap_err();
    assert_eq!(refused.message(), "ben does not have access to all namespaces: name one of its own, b, shop");
    // Each item of a batch is judged by itself.
    let requests = vec![creation("b", "one"), creation("shop", "two")];
    let request = pb::BatchCreateSchedulesRequest { requests };
    let results = schedules.batch_create_schedules(request).await.unwrap().into_inner().results;
    let codes = results.into_iter().map(|result| match result.result {
        Some(pb::batch_schedules_response::result::Result::Error(error)) => error.code,
        _made => 0,
    });
    assert_eq!(codes.collect::<Vec<_>>(), [0, Code::PermissionDenied as i32]);
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn editors_use_the_pools_of_their_namespace_alone() {
    let guarded = Guarded::start().await;
    let ben = guarded.account("ben", &[("shop", Right::Edit)], &[]).await;
    let on = |id: &str, pool: &str| {
        let schedule = pb::Schedule { pool: pool.into(), ..schedule() };
        pb::CreateScheduleRequest { schedule: Some(schedule), ..creation("shop", id) }
    };
    let mut schedules = guarded.schedules_by(&ben);
    for (id, pool) in [("a", ""), ("b", "default"), ("c", "shop")] {
        schedules.create_schedule(on(id, pool)).await.unwrap();
    }
    let refused = schedules.create_schedule(on("d", "gpu")).await.unwrap_err();
    assert_eq!(told(&refused), (Code::PermissionDenied, "POOL_NOT_ALLOWED".into()));
    // An administrator places a schedule there. Its command is not the editor's.
    guarded.schedules_by(&guarded.statement()).create_schedule(on("d", "gpu")).await.unwrap();
    let schedule = pb::Schedule {
        name: "namespaces/shop/schedules/d".into(),
        description: "mine".into(),
        ..Default::default()
    };
    let mask = prost_types::FieldMask { paths: vec!["description".into()] };
    let update =
        pb::UpdateScheduleRequest { schedule: Some(schedule), update_mask: Some(mask), ..Default::default() };
    let refused = schedules.update_schedule(update.clone()).await.unwrap_err();
    assert_eq!(told(&refused).1, "POOL_NOT_ALLOWED");
    let namespace =
        pb::Namespace { name: "namespaces/shop".into(), pools: vec!["gpu".into()], ..Default::default() };
    let put = pb::PutNamespaceRequest { namespace: Some(namespace), ..Default::default() };
    let mut namespaces = belfry_proto::v1::namespace_service_client::NamespaceServiceClient::new(
        guarded.by(&guarded.statement()),
    );
    assert_eq!(namespaces.put_namespace(put).await.unwrap().into_inner().pools, ["gpu"]);
    schedules.update_schedule(update).await.unwrap();
    assert_eq!(told(&schedules.create_schedule(on("e", "default")).await.unwrap_err()).1, "POOL_NOT_ALLOWED");
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_token_expires_at_a_time_to_come() {
    let guarded = Guarded::start().await;
    guarded.account("ben", &[("*", Right::View)], &[]).await;
    for (seconds, why) in [(1, "has passed"), (i64::MAX, "is not a time")] {
        let request = pb::AddTokenRequest {
            name: "accounts/ben".into(),
            hash: vec![7; 32].into(),
            expire_time: Some(prost_types::Timestamp { seconds, nanos: 0 }),
            ..Default::default()
        };
        let refused = guarded.accounts().add_token(request).await.unwrap_err();
        assert_eq!(refused.code(), Code::InvalidArgument);
        assert!(refused.message().contains(why), "{refused}");
    }
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn tokens_expire_and_are_revoked_and_their_watches_end() {
    let guarded = Guarded::start().await;
    let token = guarded.account("ben", &[("*", Right::View)], &[]).await;
    let watch = |shown: &str| {
        let mut schedules = guarded.schedules_by(shown);
        let parent = "namespaces/a/schedules/-".to_owned();
        async move {
            let request = pb::WatchSchedulesRequest { parent, ..Default::default() };
            schedules.watch_schedules(request).await.unwrap().into_inner()
        }
    };
    let mut watched = watch(&token).await;
    let id = token.parse::<Token>().unwrap().hash().id();
    let revoke = |token_id: &str| pb::RevokeTokenRequest {
        name: "accounts/ben".into(),
        token_id: token_id.into(),
        ..Default::default()
    };
    let unknown = guarded.accounts().revoke_token(revoke("123456789abc")).await.unwrap_err();
    assert_eq!(told(&unknown), (Code::NotFound, "TOKEN_NOT_FOUND".into()));
    guarded.accounts().revoke_token(revoke(&id)).await.unwrap();
    let end = loop {
        if let Err(end) = watched.message().await {
            break end;
        }
    };
    assert_eq!(told(&end), (Code::Unauthenticated, "TOKEN_UNKNOWN".into()));
    let soon = guarded.alone.clock.now().plus(std::time::Duration::from_secs(60));
    let token = guarded.token("ben", Some(crate::api::encode::timestamp(soon))).await;
    watch(&token).await;
    guarded.alone.clock.step_ms(61_000);
    let who = guarded.call("/belfry.v1.AccountService/WhoAmI", Vec::new(), Some(&token)).await;
    assert_eq!(who, (Code::Unauthenticated, "TOKEN_EXPIRED".into()));
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn ckpt_5_a_watch_is_sent_to_another_node_while_a_snapshot_is_loaded() {
    let guarded = Guarded::start().await;
    let token = guarded.account("shop", &[("shop", Right::View)], &[]).await;
    let request =
        pb::WatchSchedulesRequest { parent: "namespaces/shop/schedules/-".into(), ..Default::default() };
    let mut watch = guarded.schedules_by(&token).watch_schedules(request).await.unwrap().into_inner();
    watch.message().await.unwrap();
    guarded.alone.replica().loads().during(|| Err(())).unwrap_err();
    let mut ended = None;
    for _bookmark in 0..3 {
        ended = ended.or(watch.message().await.err());
    }
    assert_eq!(told(&ended.unwrap()), (Code::Unavailable, "NODE_BEHIND".into()));
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_holder_of_the_key_is_administrator_and_of_another_key_nobody() {
    let guarded = Guarded::start().await;
    let who = guarded.accounts().who_am_i(pb::WhoAmIRequest {}).await.unwrap().into_inner();
    assert_eq!(who.kind(), pb::who_am_i_response::Kind::KeyHolder);
    let other = ClusterKeys::generate();
    let other = other.state(other.fingerprints()[0], guarded.alone.system_time()).unwrap();
    let old = guarded.keys.state(guarded.keys.fingerprints()[0], SystemTime::UNIX_EPOCH).unwrap();
    for shown in [other, old] {
        let refused = guarded.call("/belfry.v1.AccountService/WhoAmI", Vec::new(), Some(&shown)).await;
        assert_eq!(refused, (Code::Unauthenticated, "KEY_REFUSED".into()));
    }
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_request_id_belongs_to_its_account() {
    let guarded = Guarded::start().await;
    let anna = guarded.account("anna", &[("a", Right::Edit)], &[]).await;
    let ben = guarded.account("ben", &[("b", Right::Edit)], &[]).await;
    let request = |namespace: &str| pb::CreateScheduleRequest {
        request_id: "01J9ZK3V5T8QXYZ0123456789A".into(),
        ..creation(namespace, "x")
    };
    let made = guarded.schedules_by(&anna).create_schedule(request("a")).await.unwrap().into_inner();
    let other = guarded.schedules_by(&ben).create_schedule(request("b")).await.unwrap().into_inner();
    assert_ne!(made.uid, other.uid);
    let again = guarded.schedules_by(&anna).create_schedule(request("a")).await.unwrap().into_inner();
    assert_eq!(made.uid, again.uid);
    guarded.alone.stop().await;
}

/// Opens the session of an executor. Returns its first answer.
pub(super) async fn session(
    guarded: &Guarded,
    shown: &str,
    pool: &str,
) -> Result<(tokio::sync::mpsc::Sender<pb::ExecutorMessage>, tonic::Streaming<pb::ExecutorReply>), Status> {
    let (messages, sent) = tokio::sync::mpsc::channel(16);
    let hello = pb::Hello {
        executor_id: "E".into(),
        pool: pool.into(),
        handlers: vec!["bill".into()],
        slots: 4,
        ..Default::default()
    };
    messages.send(pb::ExecutorMessage { message: Some(Message::Hello(hello)) }).await.unwrap();
    let mut client = ExecutorServiceClient::new(guarded.by(shown));
    let replies = client.session(tokio_stream::wrappers::ReceiverStream::new(sent)).await?;
    Ok((messages, replies.into_inner()))
}

async fn say(messages: &tokio::sync::mpsc::Sender<pb::ExecutorMessage>, message: Message) {
    messages.send(pb::ExecutorMessage { message: Some(message) }).await.unwrap();
}

#[belfry_limit::test(paused)]
async fn an_executor_takes_the_runs_of_its_pools_alone() {
    use pb::executor_reply::Message as Reply;
    let guarded = Guarded::start().await;
    let editor = guarded.account("editor", &[("a", Right::Edit)], &[]).await;
    let executor = guarded.account("executor", &[], &["other"]).await;
    let refused = session(&guarded, &executor, "default").await.unwrap_err();
    assert_eq!(told(&refused), (Code::PermissionDenied, "NOT_ALLOWED".into()));
    let refused = session(&guarded, &editor, "default").await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied);

    let mut schedules = guarded.schedules_by(&editor);
    schedules.create_schedule(creation("a", "a")).await.unwrap();
    let trigger =
        pb::TriggerScheduleRequest { name: "namespaces/a/schedules/a".into(), ..Default::default() };
    let run = schedules.trigger_schedule(trigger).await.unwrap().into_inner();
    assert_eq!(run.actor, "editor");
    let (messages, mut replies) = session(&guarded, &executor, "other").await.unwrap();
    assert!(matches!(replies.message().await.unwrap().unwrap().message, Some(Reply::Welcome(_))));
    // Numbers of runs can be guessed.
    let begins = (1..=3).map(|run_id| pb::Begin { run_id, attempt: 1 }).collect();
    say(&messages, Message::Begins(pb::Begins { begins })).await;
    let Some(Reply::BeginReplies(answers)) = replies.message().await.unwrap().unwrap().message else {
        panic!("no answer")
    };
    assert!(answers.replies.len() == 3 && answers.replies.iter().all(|reply| reply.fencing_token == 0));
    let shown = guarded.alone.node.replica().read(|state| state.census().get("RUNNING"));
    assert_eq!(shown, 0);
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_expired_executor_reports_its_runs_and_begins_no_others() {
    let guarded = Guarded::start().await;
    guarded.account("executor", &[], &["default"]).await;
    let soon = guarded.alone.clock.now().plus(std::time::Duration::from_secs(60));
    let token = guarded.token("executor", Some(crate::api::encode::timestamp(soon))).await;
    Box::pin(reports_after_its_token_expired(guarded, &token)).await;
}

/// Lets an executor begin a run, and report its end after the token has expired. The token must last 60 s.
pub(super) async fn reports_after_its_token_expired(guarded: Guarded, token: &str) {
    use pb::executor_reply::Message as Reply;
    let admin = guarded.statement();
    let mut schedules = guarded.schedules_by(&admin);
    schedules.create_schedule(creation("a", "a")).await.unwrap();
    let trigger = pb::TriggerScheduleRequest {
        name: "namespaces/a/schedules/a".into(),
        overlap: pb::trigger_schedule_request::Overlap::Allow.into(),
        ..Default::default()
    };
    schedules.trigger_schedule(trigger.clone()).await.unwrap();
    let (messages, mut replies) = session(&guarded, token, "").await.unwrap();
    say(&messages, Message::Credits(pb::Credits { count: 4 })).await;
    let (mut fencing_token, mut run_id) = (0, 0);
    while fencing_token == 0 {
        match replies.message().await.unwrap().unwrap().message.unwrap() {
            Reply::Grants(grants) => {
                run_id = grants.grants[0].run_id;
                say(
                    &messages,
                    Message::Begins(pb::Begins { begins: vec![pb::Begin { run_id, attempt: 1 }] }),
                )
                .await;
            }
            Reply::BeginReplies(answers) => fencing_token = answers.replies[0].fencing_token,
            _other => {}
        }
    }
    guarded.alone.clock.step_ms(61_000);
    // It dials again, as after a change of the leader.
    let (messages, mut replies) = session(&guarded, token, "").await.unwrap();
    schedules.trigger_schedule(trigger).await.unwrap();
    say(&messages, Message::Credits(pb::Credits { count: 4 })).await;
    // The answer to the begin of its own run may have been lost.
    let begins = [run_id, run_id + 1].map(|run_id| pb::Begin { run_id, attempt: 1 }).to_vec();
    say(&messages, Message::Begins(pb::Begins { begins })).await;
    let result = pb::completion::Result::Succeeded.into();
    let completion = pb::Completion { run_id, fencing_token, result, ..Default::default() };
    let mut report = Some(Message::Completions(pb::Completions { completions: vec![completion] }));
    let (mut begun, mut acked) = (Vec::new(), Vec::new());
    while acked.is_empty() {
        // A report that is sent sooner may overtake the begin, which is then refused.
        if begun.len() == 2
            && let Some(report) = report.take()
        {
            say(&messages, report).await;
        }
        match replies.message().await.unwrap().unwrap().message.unwrap() {
            Reply::Grants(grants) => panic!("{grants:?}"),
            Reply::BeginReplies(answers) => begun.extend(answers.replies),
            Reply::CompletionAcks(acks) => acked.extend(acks.acks),
            _other => {}
        }
    }
    let begun: std::collections::BTreeMap<_, _> =
        begun.into_iter().map(|reply| (reply.run_id, reply.fencing_token)).collect();
    assert_eq!(begun, [(run_id, fencing_token), (run_id + 1, 0)].into());
    assert!(acked[0].accepted);
    guarded.alone.stop().await;
}

#[belfry_limit::test(threads = 2)]
async fn while_migrating_everybody_gets_in_and_those_without_a_token_are_named() {
    let guarded = Guarded::start_by(|config| config.security.migrating = true).await;
    guarded.alone.create("a", "plain").await;
    let status = guarded.alone.cluster().get_cluster_status(pb::GetClusterStatusRequest {}).await.unwrap();
    let security = status.into_inner().security.unwrap();
    assert_eq!(security.mode(), pb::security::Mode::Migrating);
    assert_eq!(security.cluster_keys, [guarded.keys.fingerprints()[0].to_string()]);
    let strangers: Vec<_> =
        security.callers_without_token.iter().map(|caller| caller.address.as_str()).collect();
    assert_eq!(strangers, ["127.0.0.1"]);
    // An account has its rights alone, also now.
    let ben = guarded.account("ben", &[], &[]).await;
    let refused = guarded.schedules_by(&ben).create_schedule(creation("a", "b")).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied);
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_identity_provider_names_callers() {
    use serde_json::json;

    let provider = Provider::new();
    let folder = tempfile::tempdir().unwrap();
    let keys = folder.path().join("jwks.json");
    std::fs::write(&keys, provider.keys()).unwrap();
    let issuers = vec![configured(keys.display().to_string())];
    let guarded = Guarded::start_by(|config| config.security.issuers = issuers).await;
    let now = guarded.alone.clock.now().0 / 1000;
    let token = |subject: &str| {
        let claims = json!({"iss": "https://ci.example", "aud": "belfry", "exp": now + 60, "sub": subject, "ref": "main"});
        provider.signed(&json!({"alg": "ES256", "kid": "1"}), &claims)
    };
    let put = async |name: &str, claims: &[(&str, &str)]| {
        let login = pb::Login {
            issuer: "ci".into(),
            claims: claims.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
        };
        let account = pb::Account {
            name: format!("accounts/{name}"),
            namespaces: [("a".to_owned(), Right::Edit.into())].into(),
            login: Some(login),
            ..Default::default()
        };
        let request = pb::PutAccountRequest { account: Some(account), ..Default::default() };
        guarded.accounts().put_account(request).await.map(|_| ())
    };
    assert!(put("all", &[]).await.unwrap_err().message().contains("every user of the issuer"));
    put("builds", &[("sub", "x"), ("ref", "main")]).await.unwrap();
    let who = async |subject: &str| {
        guarded.call("/belfry.v1.AccountService/WhoAmI", Vec::new(), Some(&token(subject))).await
    };
    assert_eq!(who("x").await, (Code::Ok, String::new()));
    assert_eq!(who("y").await, (Code::Unauthenticated, "LOGIN_REFUSED".into()));
    let made = guarded.schedules_by(&token("x")).create_schedule(creation("a", "a")).await;
    made.unwrap();
    let refused = guarded.schedules_by(&token("x")).create_schedule(creation("b", "b")).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied);
    guarded.alone.clock.step_ms(61_000);
    assert_eq!(who("x").await.0, Code::Unauthenticated);
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_executor_id_belongs_to_its_account_and_ends_with_its_token() {
    let guarded = Guarded::start().await;
    let one = guarded.account("one", &[], &["default"]).await;
    let two = guarded.account("two", &[], &["default"]).await;
    let (_messages, mut first) = session(&guarded, &one, "").await.unwrap();
    let (_others, _second) = session(&guarded, &two, "").await.unwrap();
    // Both say that they are E, and neither ends the other.
    let status = async || {
        let mut cluster =
            pb::cluster_service_client::ClusterServiceClient::new(guarded.by(&guarded.statement()));
        let status = cluster.get_cluster_status(pb::GetClusterStatusRequest {}).await.unwrap().into_inner();
        status.executors.into_iter().map(|executor| executor.executor_id).collect::<Vec<_>>()
    };
    while status().await.len() < 2 {
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    assert_eq!(status().await, ["one/E", "two/E"]);
    let id = one.parse::<Token>().unwrap().hash().id();
    let revoke = pb::RevokeTokenRequest { name: "accounts/one".into(), token_id: id, ..Default::default() };
    guarded.accounts().revoke_token(revoke).await.unwrap();
    // It says nothing more, and is cut off.
    while let Ok(Some(_)) = first.message().await {}
    while status().await != ["two/E"] {
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    guarded.alone.stop().await;
}
