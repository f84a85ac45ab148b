//! Owners: declarations, renames and roll-backs.

mod running;

use belfry_proto::v1::account::Right;
use pb::declaration::Action::{self, Adopted, Created, Renamed, Restored, Retired, Unchanged, Updated};
use pb::owner_service_client::OwnerServiceClient;

use super::access::Guarded;
use super::done::{Site, declared};
use super::*;

const OWNER: &str = "namespaces/team/owners/billing";

fn name(id: &str) -> String {
    format!("namespaces/team/schedules/{id}")
}

/// A schedule that fires daily at two.
fn daily(id: &str) -> pb::DeclaredSchedule {
    with(id, |_| {})
}

fn with(id: &str, change: impl FnOnce(&mut pb::Schedule)) -> pb::DeclaredSchedule {
    let mut schedule = declared(id, "0 2 * * *", &[], None);
    change(&mut schedule);
    pb::DeclaredSchedule { schedule_id: id.into(), schedule: Some(schedule), ..Default::default() }
}

fn after(id: &str, upstream: &str) -> pb::DeclaredSchedule {
    with(id, |it| *it = declared(id, "", &[upstream], None))
}

fn each(id: &str, items: &[&str]) -> pb::DeclaredSchedule {
    let items = items.iter().map(|item| (*item).to_owned()).collect();
    with(id, |it| it.each = Some(Box::new(pb::Each { items, ..Default::default() })))
}

fn formerly(old: &str, schedule: pb::DeclaredSchedule) -> pb::DeclaredSchedule {
    pb::DeclaredSchedule { formerly: old.into(), ..schedule }
}

fn set(version: u64, schedules: &[pb::DeclaredSchedule]) -> pb::DeclareSchedulesRequest {
    pb::DeclareSchedulesRequest {
        name: OWNER.into(),
        version,
        schedules: schedules.into(),
        ..Default::default()
    }
}

fn removing(id: &str, request: pb::DeclareSchedulesRequest) -> pb::DeclareSchedulesRequest {
    pb::DeclareSchedulesRequest { remove: vec![id.into()], ..request }
}

fn actions(answer: &pb::Declaration) -> Vec<Action> {
    answer.schedules.iter().map(pb::declaration::Entry::action).collect()
}

struct Service {
    site: Site,
}

impl Service {
    /// A node on which version 1 is declared.
    async fn start(schedules: &[pb::DeclaredSchedule]) -> Self {
        let service = Self { site: Site::with(Vec::new()).await };
        assert_eq!(actions(&service.declare(set(1, schedules)).await), vec![Created; schedules.len()]);
        service
    }

    fn client(&self) -> OwnerServiceClient<Channel> {
        OwnerServiceClient::new(self.site.alone.channel.clone())
    }

    async fn declare(&self, request: pb::DeclareSchedulesRequest) -> pb::Declaration {
        self.client().declare_schedules(request).await.unwrap().into_inner()
    }

    /// Checks that a request and its dry run are refused with these words, and stay out of the log.
    async fn refuses(&self, request: pb::DeclareSchedulesRequest, words: &str) {
        let before = self.owner().await;
        rest().await;
        let last_index = self.site.alone.replica().status().last_log_index;
        for validate_only in [true, false] {
            let request = pb::DeclareSchedulesRequest { validate_only, ..request.clone() };
            let refusal = self.client().declare_schedules(request).await.expect_err(words);
            assert!(refusal.message().contains(words), "{refusal}");
        }
        assert_eq!(self.owner().await, before);
        assert_eq!(self.site.alone.replica().status().last_log_index, last_index);
    }

    async fn use_version(&self, version: u64, reset: bool) -> Result<pb::Declaration, Status> {
        let request = pb::UseOwnerVersionRequest { name: OWNER.into(), version, reset, ..Default::default() };
        Ok(self.client().use_owner_version(request).await?.into_inner())
    }

    async fn owner(&self) -> pb::Owner {
        self.client().get_owner(pb::GetOwnerRequest { name: OWNER.into() }).await.unwrap().into_inner()
    }

    async fn get(&self, id: &str) -> pb::Schedule {
        self.site.alone.get(&name(id)).await
    }

    /// Returns the warnings.
    async fn ensure(&self, declared: pb::DeclaredSchedule) -> Vec<String> {
        let request = pb::UpdateScheduleRequest {
            schedule: declared.schedule,
            allow_missing: true,
            ..Default::default()
        };
        let stored = self.site.alone.schedules().update_schedule(request).await.unwrap();
        stored.into_inner().status.unwrap().warnings
    }

    /// Lets the next run succeed, and returns it.
    async fn work(&mut self) -> pb::Run {
        let grants = self.site.hand.take(1).await;
        let leases = self.site.hand.begin(&grants).await;
        self.site.hand.succeed(&leases).await;
        let request = pb::GetRunRequest { name: grants[0].run.clone() };
        self.site.alone.runs().get_run(request).await.unwrap().into_inner()
    }

    async fn stop(self) {
        self.site.alone.stop().await;
    }
}

#[belfry_limit::test(paused)]
async fn a_roll_back_to_a_timing_owes_the_instants_that_the_bad_version_left_out() {
    let paying = |cron: &str| {
        with("pay", |it| {
            *it = declared("pay", cron, &[], None);
            it.liveness = Some(pb::Liveness { owes: pb::Owes::Each.into(), ..Default::default() });
        })
    };
    let service = Service::start(&[paying("0 2 * * *")]).await;
    service.declare(set(2, &[paying("0 2 29 2 *")])).await;
    super::report::pass(&service.site.alone, std::time::Duration::from_hours(48)).await;
    service.use_version(1, false).await.unwrap();
    tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    assert_eq!(service.get("pay").await.status.unwrap().owed_count, 2);
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn only_a_new_highest_version_is_applied() {
    let urgent = [with("pay", |it| it.priority = 9)];
    let service = Service::start(&urgent).await;
    let next = set(5, &[daily("pay")]);
    let plan = service.declare(pb::DeclareSchedulesRequest { validate_only: true, ..next.clone() }).await;
    assert_eq!(plan.schedules[0].changed_fields, ["priority"]);
    assert_eq!(service.get("pay").await.priority, 9);

    // All processes of a release start at once.
    let answers = futures_util::future::join_all((0..4).map(|_| service.declare(next.clone()))).await;
    assert_eq!(answers.iter().filter(|it| it.applied).collect::<Vec<_>>(), [&plan]);
    assert!(answers.iter().all(|it| it.version == 5 && it.warnings.is_empty()), "{answers:?}");
    let stored = service.get("pay").await;
    assert_eq!(stored.priority, 5);

    for old in [set(1, &urgent), set(5, &urgent), set(3, &[]), set(2, &[with("pay", |it| it.timing = None)])]
    {
        let answer = service.declare(old).await;
        assert_eq!((answer.applied, answer.version, answer.warnings.len()), (false, 5, 1));
    }
    let last = pb::DeclareSchedulesRequest { version: 6, request_id: "r".into(), ..next };
    assert_eq!(actions(&service.declare(last.clone()).await), [Unchanged]);
    assert!(service.declare(last).await.applied, "a repeated request has its first result");
    assert_eq!(service.get("pay").await, stored);
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_rename_and_its_roll_back_keep_the_schedule() {
    let hashed = |id| with(id, |it| *it = declared(id, "H H * * *", &[], None));
    let service = Service::start(&[after("mail", "pay"), hashed("pay")]).await;
    service.ensure(after("outside", "pay")).await;
    let before = service.get("pay").await;
    let renamed = [after("mail", "payments"), formerly("pay", hashed("payments"))];
    assert_eq!(actions(&service.declare(set(2, &renamed)).await), [Updated, Renamed]);
    let now = service.get("pay").await;
    assert_eq!((&now.name, &now.uid, &now.timing), (&name("payments"), &before.uid, &before.timing));
    assert_eq!(now.status.unwrap().dependents, ["mail", "outside"]);
    assert_eq!(actions(&service.declare(set(3, &renamed)).await), [Unchanged, Unchanged]);

    assert_eq!(actions(&service.use_version(1, false).await.unwrap()), [Updated, Renamed]);
    let back = service.get("pay").await;
    assert_eq!((&back.name, &back.uid, &back.timing), (&before.name, &before.uid, &before.timing));
    assert!(!service.declare(set(3, &renamed)).await.applied);
    let owner = service.owner().await;
    assert_eq!((owner.version, owner.highest_version, owner.versions.len()), (1, 3, 3));
    assert_eq!(actions(&service.declare(set(4, &renamed)).await), [Updated, Renamed]);
    assert!(service.use_version(9, false).await.unwrap_err().message().contains("1, 2, 3, 4"));
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_waiting_run_follows_a_renamed_handler() {
    let mut service = Service::start(&[with("pay", |it| it.target = Some(handler("gone")))]).await;
    service.site.at(0, 2, 0).await;
    service.declare(set(2, &[formerly("pay", daily("payments"))])).await;
    let first = service.work().await;
    service.site.at(1, 2, 0).await;
    assert_eq!(service.work().await.window_start_time, first.nominal_time);
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_item_returns_to_a_renamed_schedule_and_is_found_by_the_old_name() {
    let mut service = Service::start(&[each("pay", &["lyon"])]).await;
    service.site.at(0, 2, 0).await;
    let first = service.work().await;
    service.declare(set(2, &[each("pay", &[])])).await;
    service.site.at(2, 3, 0).await;
    service.declare(set(3, &[formerly("pay", each("payments", &["lyon"]))])).await;
    service.site.fail().await;

    let mut runs = service.site.alone.runs();
    let request = pb::ListRunsRequest { parent: name("pay"), ..Default::default() };
    let newest = runs.list_runs(request).await.unwrap().into_inner().runs.remove(0);
    assert_eq!((newest.window_start_time, newest.merged_count), (first.nominal_time, 1));
    let request = pb::GetAttentionRequest { parent: name("pay"), ..Default::default() };
    assert_ne!(runs.get_attention(request).await.unwrap().into_inner().concerns, []);
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn mistakes_are_refused_as_a_whole() {
    let service = Service::start(&[daily("pay")]).await;
    let beside = |other| set(2, &[daily("pay"), daily("new"), other]);
    service.refuses(set(0, &[daily("pay")]), "version").await;
    service.refuses(set(2, &[]), "remove").await;
    service.refuses(set(2, &[daily("payments")]), "formerly").await;
    service.refuses(removing("pay", set(2, &[daily("pay")])), "remove").await;
    service.refuses(beside(daily("pay")), "twice").await;
    service.refuses(beside(formerly("pay", daily("x"))), "pay").await;
    service.refuses(beside(with("x", |it| it.timing = None)), "by_hand").await;
    service.refuses(beside(pb::DeclaredSchedule { by_hand: true, ..daily("x") }), "by_hand").await;
    service.refuses(beside(with("x", |it| it.priority = 10)), "schedules[x].schedule.priority").await;
    service
        .refuses(
            beside(with("x", |it| it.set_completion_action(pb::CompletionAction::Delete))),
            "completion_action",
        )
        .await;
    service.refuses(beside(after("x", "nowhere")), "nowhere").await;
    service.refuses(set(2, &[after("pay", "x"), after("x", "pay")]), "cycle").await;
    service.refuses(set(2, &[after("pay", "x"), after("x", "y"), after("y", "x")]), "cycle").await;
    service.refuses(set(2, &[formerly("pay", daily("new")), after("x", "pay")]), "write new").await;
    service.refuses(set(2, &[formerly("unknown", daily("pay")), after("x", "unknown")]), "write pay").await;
    let other =
        pb::DeclareSchedulesRequest { name: "namespaces/team/owners/shop".into(), ..set(1, &[daily("pay")]) };
    service.refuses(other, "billing").await;
    service.ensure(after("outside", "pay")).await;
    service.refuses(removing("pay", set(2, &[])), "outside").await;

    service.site.alone.delete(&name("outside")).await;
    let manual = pb::DeclaredSchedule { by_hand: true, ..with("x", |it| it.timing = None) };
    assert_eq!(actions(&service.declare(removing("pay", set(2, &[manual]))).await), [Created, Retired]);
    assert!(service.get("x").await.status.unwrap().by_hand);
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_retired_schedule_keeps_its_owed_period_and_covers_the_gap_when_it_returns() {
    let mut service = Service::start(&[daily("pay")]).await;
    service.site.at(0, 2, 0).await;
    assert_eq!(actions(&service.declare(removing("pay", set(2, &[]))).await), [Retired]);
    service.site.fail().await;
    service.ensure(with("pay", |it| it.priority = 9)).await;
    service.site.at(9, 3, 0).await;
    let status = service.get("pay").await.status.unwrap();
    assert!(status.ownership.unwrap().retire_time.is_some() && status.next_times.is_empty());
    assert_eq!((status.owed_count, status.due_count), (1, 0));

    assert_eq!(actions(&service.declare(set(3, &[daily("pay")])).await), [Restored]);
    let run = service.work().await;
    assert_eq!((run.window_start_time, run.merged_count), (status.oldest_owed_time, 8));
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn items_come_and_go_without_a_gap() {
    let mut service = Service::start(&[daily("pay"), each("idle", &[])]).await;
    service.ensure(with("idle", |it| (it.each, it.priority) = (Some(Box::default()), 9))).await;
    service.site.at(0, 2, 0).await;
    let mut last = service.work().await;
    for (day, next, id) in [(1, each("pay", &["lyon"]), "pay@lyon"), (2, daily("pay"), "pay")] {
        service.site.at(day, 1, 0).await;
        service.declare(set(day + 1, &[next, each("idle", &[])])).await;
        service.site.at(day, 2, 0).await;
        let run = service.work().await;
        assert!(run.name.starts_with(&format!("{}/", name(id))), "{run:?}");
        assert_eq!(run.window_start_time, last.nominal_time);
        last = run;
    }
    service.declare(set(4, &[each("idle", &["a"])])).await;
    service.site.at(3, 2, 0).await;
    assert!(service.work().await.name.starts_with(&name("idle@a")));
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_pause_survives_and_an_edit_lasts_until_the_code_changes_it() {
    let service = Service::start(&[daily("pay")]).await;
    let pause = pb::PauseScheduleRequest { name: name("pay"), reason: "audit".into(), ..Default::default() };
    service.site.alone.schedules().pause_schedule(pause).await.unwrap();
    service.ensure(with("pay", |it| (it.priority, it.max_runs) = (9, 7))).await;
    assert_eq!(service.owner().await.schedules[0].edited_fields, ["priority", "max_runs"]);

    let answer = service.declare(set(2, &[formerly("pay", with("payments", |it| it.priority = 2))])).await;
    assert_eq!(answer.schedules[0].edited_fields, ["max_runs"]);
    let stored = service.get("payments").await;
    assert_eq!((stored.priority, stored.max_runs), (2, 7));
    service.use_version(2, true).await.unwrap();
    let stored = service.get("payments").await;
    assert_eq!((stored.max_runs, stored.state()), (0, pb::schedule::State::Paused));

    // Items cannot have `max_runs`. The edit must not keep the service from starting.
    service.ensure(with("payments", |it| (it.priority, it.max_runs) = (2, 7))).await;
    let answer = service.declare(set(3, &[each("payments", &["a"])])).await;
    assert!(answer.warnings[0].contains("max_runs"), "{answer:?}");
    assert_eq!(service.get("payments").await.state(), pb::schedule::State::Paused);
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_owner_adopts_only_what_it_names() {
    let service = Service::start(&[daily("first")]).await;
    service.ensure(with("pay", |it| it.priority = 9)).await;
    service.ensure(daily("reminder")).await;
    service.site.alone.delete(&name("first")).await;
    assert!(service.owner().await.schedules[0].deleted);
    assert_eq!(actions(&service.declare(set(2, &[daily("first"), daily("pay")])).await), [Created, Adopted]);
    let adopted = service.get("pay").await;
    assert_eq!((adopted.priority, adopted.status.unwrap().ownership.unwrap().owner), (5, "billing".into()));
    assert_eq!(service.get("reminder").await.status.unwrap().ownership, None);

    let request = pb::ListChangesRequest {
        parent: "namespaces/team".into(),
        resource: name("pay"),
        with_former: true,
        ..Default::default()
    };
    let mut audit = pb::audit_service_client::AuditServiceClient::new(service.site.alone.channel.clone());
    let change = audit.list_changes(request).await.unwrap().into_inner().changes.remove(0);
    assert_eq!((change.method.as_str(), change.former.unwrap().priority), ("UpdateSchedule", 9));
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn the_largest_sets_are_kept_through_a_restart() {
    let largest = |version: u64, count: usize, bytes: usize| {
        let one = |index| {
            with(&format!("s{index}"), |it| {
                it.description = format!("{version}{index:0bytes$}");
            })
        };
        set(version, &(0..count).map(one).collect::<Vec<_>>())
    };
    let service = Service::start(&[daily("s0")]).await;
    service.refuses(largest(2, 251, 1), "at most 250").await;
    let mut heavy = largest(2, 250, 4090);
    heavy.schedules[0].schedule.as_mut().unwrap().labels =
        (0..64).map(|key| (key.to_string(), "x".repeat(256))).collect();
    service.refuses(heavy, "at most 1048576").await;
    for version in 2..=6 {
        service.declare(largest(version, 250, 3950)).await;
    }
    let before = service.owner().await;
    assert_eq!(before.versions.iter().map(|it| it.version).collect::<Vec<_>>(), [6, 5, 4, 3, 2]);
    drop(service.site.hand);
    let service = Service { site: Site::on(service.site.alone.be_away_for(0).await).await };
    assert_eq!(service.owner().await, before);
    assert_eq!(actions(&service.use_version(2, false).await.unwrap()), [Updated; 250]);
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn pools_and_quotas_apply_and_lists_have_pages() {
    let guarded = Guarded::start_by(|config| config.limits.namespace_bytes_max = 100_000).await;
    let namespace = pb::Namespace {
        name: "namespaces/team".into(),
        pools: vec!["default".into()],
        schedules_max: 40,
        ..Default::default()
    };
    let put = pb::PutNamespaceRequest { namespace: Some(namespace), ..Default::default() };
    let mut namespaces =
        pb::namespace_service_client::NamespaceServiceClient::new(guarded.by(&guarded.statement()));
    namespaces.put_namespace(put).await.unwrap();
    let mut ben =
        OwnerServiceClient::new(guarded.by(&guarded.account("ben", &[("team", Right::Edit)], &[]).await));
    let many = |count: usize, bytes: usize| {
        let one = |index| with(&format!("s{index}"), |it| it.description = format!("{index:0bytes$}"));
        set(1, &(0..count).map(one).collect::<Vec<_>>())
    };
    let foreign = set(1, &[with("pay", |it| it.pool = "gpu".into())]);
    for (request, words) in [(foreign, "gpu"), (many(30, 4000), "namespace_bytes_max"), (many(41, 1), "40")] {
        let refusal = ben.declare_schedules(request).await.expect_err(words);
        assert!(refusal.message().contains(words), "{refusal}");
    }
    for id in ["a", "b"] {
        let name = format!("namespaces/team/owners/{id}");
        ben.declare_schedules(pb::DeclareSchedulesRequest { name, ..set(1, &[daily(id)]) }).await.unwrap();
    }
    let mut page_token = String::new();
    for id in ["a", "b"] {
        let request = pb::ListOwnersRequest { parent: "namespaces/team".into(), page_size: 1, page_token };
        let page = ben.list_owners(request).await.unwrap().into_inner();
        assert_eq!(page.owners[0].name, format!("namespaces/team/owners/{id}"));
        page_token = page.next_page_token;
    }
    assert_eq!(page_token, "");
    guarded.alone.stop().await;
}

impl Service {
    /// The commands that `why` prints.
    async fn why(&self, id: &str) -> Vec<String> {
        let request = pb::ExplainRunRequest { name: name(id), at: String::new() };
        let answer = self.site.alone.runs().explain_run(request).await.unwrap().into_inner();
        answer.steps.into_iter().map(|step| step.command).collect()
    }
}

#[belfry_limit::test(paused)]
async fn why_names_the_way_out_when_a_handler_is_missing() {
    let charge = |id| with(id, |it| it.target = Some(handler("charge")));
    let service = Service::start(&[daily("pay")]).await;
    service.declare(set(2, &[charge("pay")])).await;
    service.site.at(0, 2, 10).await;
    // The dispatcher hears of the run a moment after the ledger.
    while !service.why("pay").await.contains(&"belfry owner use team/billing 1".into()) {
        rest().await;
    }
    service.site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_retired_schedule_needs_attention_only_for_its_owed_periods() {
    let watched = with("pay", |it| {
        let hours = |count| Some(belfry_schedule::duration(std::time::Duration::from_hours(count)));
        it.liveness =
            Some(pb::Liveness { success_within: hours(30), done_within: hours(2), ..Default::default() });
    });
    let mut service = Service::start(&[watched]).await;
    service.site.at(0, 2, 0).await;
    service.site.fail().await;
    service.declare(removing("pay", set(2, &[]))).await;
    assert!(service.why("pay").await.contains(&"belfry repair team/pay --reason …".into()));

    let parent = "namespaces/team".to_owned();
    let repair = pb::RepairRequest { parent: parent.clone(), reason: "fixed".into(), ..Default::default() };
    let channel = service.site.alone.channel.clone();
    pb::repair_service_client::RepairServiceClient::new(channel).repair(repair).await.unwrap();
    service.site.work(1, 1).await;
    service.site.at(3, 12, 0).await;
    let mut runs = service.site.alone.runs();
    let request = pb::GetAttentionRequest { parent, ..Default::default() };
    assert_eq!(runs.get_attention(request).await.unwrap().into_inner().concerns, []);
    let report =
        runs.report_runs(pb::ReportRunsRequest { parent: name("pay"), ..Default::default() }).await.unwrap();
    assert!(report.get_ref().schedules.iter().all(|it| it.discrepancy_count == 0), "{report:#?}");
    let request = pb::ExplainRunRequest { name: name("pay"), at: "2027-01-17T02:00:00Z".into() };
    let answer = runs.explain_run(request).await.unwrap().into_inner();
    assert_eq!((answer.finding(), answer.next_time), (pb::run_explanation::Finding::NotAnInstant, None));
    assert!(answer.headline.contains("retired"), "{}", answer.headline);
    service.site.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_roll_back_does_not_repeat_the_days_of_a_replacement() {
    for declared in [daily, |id: &str| each(id, &["lyon"])] {
        let mut service = Service::start(&[declared("pay")]).await;
        service.site.at(0, 2, 0).await;
        service.work().await;
        service.declare(removing("pay", set(2, &[declared("payments")]))).await;
        service.site.at(1, 2, 0).await;
        let last = service.work().await;
        let answer = service.use_version(1, false).await.unwrap();
        let request = pb::GetAttentionRequest { parent: name("pay"), ..Default::default() };
        assert_ne!(service.site.alone.runs().get_attention(request).await.unwrap().into_inner().concerns, []);
        service.site.at(2, 2, 0).await;
        assert_eq!(service.work().await.window_start_time, last.nominal_time);
        assert!(answer.warnings.iter().any(|it| it.contains("payments has replaced it")), "{answer:?}");
        service.stop().await;
    }
}

#[belfry_limit::test(paused)]
async fn a_return_with_a_new_timing_adds_no_instant_to_a_day_that_is_done() {
    let retimed = |mut schedule: pb::DeclaredSchedule| {
        schedule.schedule.as_mut().unwrap().timing = declared("pay", "0 5,9 * * *", &[], None).timing;
        schedule
    };
    let lyon = each("pay", &["lyon"]);
    let gone = removing("pay", set(2, &[]));
    for (pay, without) in
        [(daily("pay"), gone.clone()), (lyon.clone(), gone), (lyon, set(2, &[each("pay", &[])]))]
    {
        let mut service = Service::start(std::slice::from_ref(&pay)).await;
        service.site.at(0, 2, 0).await;
        let first = service.work().await;
        service.site.at(0, 8, 0).await;
        service.declare(without).await;
        service.site.at(0, 10, 0).await;
        service.declare(set(3, &[retimed(pay)])).await;
        service.site.at(1, 5, 0).await;
        let next = service.work().await;
        let hours = (next.nominal_time.unwrap().seconds - first.nominal_time.unwrap().seconds) / 3600;
        assert_eq!((hours, next.merged_count, next.window_start_time), (27, 0, first.nominal_time));
        service.stop().await;
    }
}

#[belfry_limit::test(paused)]
async fn an_empty_list_cannot_drop_the_open_window() {
    let mut service = Service::start(&[daily("pay")]).await;
    service.site.at(0, 2, 0).await;
    service.work().await;
    service.refuses(set(2, &[each("pay", &[])]), "give it an item first").await;
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn old_code_changes_nothing_by_a_former_name() {
    let old = with("pay", |it| it.target = Some(handler("gone")));
    let service = Service::start(std::slice::from_ref(&old)).await;
    service.declare(set(2, &[formerly("pay", daily("payments"))])).await;
    let before = service.get("payments").await;
    let warnings = service.ensure(old).await;
    assert!(warnings.iter().any(|it| it.contains("renamed to payments")), "{warnings:?}");
    service.ensure(with("payments", |it| it.target = Some(handler("gone")))).await;
    let request = pb::DeleteScheduleRequest { name: name("pay"), ..Default::default() };
    let refusal = service.site.alone.schedules().delete_schedule(request).await.unwrap_err();
    assert!(refusal.message().contains("renamed to payments"), "{refusal}");
    assert_eq!(service.get("payments").await, before);
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_edit_of_a_retired_schedule_says_that_nothing_runs() {
    let service = Service::start(&[daily("pay")]).await;
    service.declare(removing("pay", set(2, &[]))).await;
    let warnings = service.ensure(daily("pay")).await;
    assert!(warnings.iter().any(|it| it.contains("retired")), "{warnings:?}");
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_roll_back_creates_a_deleted_schedule_with_a_pause() {
    let service = Service::start(&[daily("purge")]).await;
    service.declare(removing("purge", set(2, &[]))).await;
    service.site.alone.delete(&name("purge")).await;
    let answer = service.use_version(1, false).await.unwrap();
    assert_eq!(service.get("purge").await.state(), pb::schedule::State::Paused);
    assert!(answer.warnings.iter().any(|it| it.contains("belfry schedule resume team/purge")), "{answer:?}");
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_item_that_the_replacement_lacked_catches_up() {
    let mut service = Service::start(&[each("pay", &["lyon"])]).await;
    service.site.at(0, 2, 0).await;
    let first = service.work().await;
    service.declare(removing("pay", set(2, &[each("payments", &["berlin"])]))).await;
    service.site.at(1, 2, 0).await;
    service.work().await;
    service.use_version(1, false).await.unwrap();
    assert_eq!(service.work().await.window_start_time, first.nominal_time);
    service.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_replacement_with_another_handler_has_a_related_name_and_is_no_sibling() {
    for (id, is_sibling, hours) in [("payments", false, 24), ("payments", true, 0), ("score", false, 0)] {
        let other = with(id, |it| it.target = Some(handler("unoffered")));
        let first: Vec<_> = [daily("pay")].into_iter().chain(is_sibling.then(|| other.clone())).collect();
        let mut service = Service::start(&first).await;
        service.site.at(0, 2, 0).await;
        let done_until = service.work().await.nominal_time.unwrap();
        service.declare(set(2, std::slice::from_ref(&other))).await;
        service.site.at(1, 3, 0).await;
        service.declare(set(3, &[daily("pay")])).await;
        service.site.at(2, 2, 0).await;
        assert_eq!(
            service.work().await.window_start_time.unwrap().seconds - done_until.seconds,
            hours * 3600
        );
        service.stop().await;
    }
}

#[belfry_limit::test(paused)]
async fn the_audit_has_the_version_the_renames_and_the_retirements_of_a_declaration() {
    let service = Service::start(&[daily("pay"), daily("mail")]).await;
    service.declare(set(2, &[formerly("pay", daily("payments"))])).await;
    let mut audit = pb::audit_service_client::AuditServiceClient::new(service.site.alone.channel.clone());
    let request = pb::ListChangesRequest { parent: "namespaces/-".into(), ..Default::default() };
    let changes = audit.list_changes(request).await.unwrap().into_inner().changes;
    let owner = OWNER.rsplit('/').next().unwrap();
    let said = ["; renamed pay to payments; retired mail", "; renamed pay to payments", "; retired mail"];
    let summaries: Vec<_> = changes.iter().take(3).map(|change| change.summary.clone()).collect();
    assert_eq!(summaries, said.map(|said| format!("version 2 of {owner}{said}")));
    let declaration = changes[0].declaration.clone().unwrap();
    assert_eq!((declaration.version, declaration.retired), (2, vec![name("mail")]));
    assert_eq!(declaration.renamed[&name("pay")], name("payments"));
    service.stop().await;
}
