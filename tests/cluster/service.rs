//! Services that are written with the SDK, against a real node.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::process::Stdio;
use std::time::{Duration, SystemTime};

use anyhow::Context as _;
use belfry_sdk::executor::{ExecutorError, Probe, Summary};
use belfry_sdk::{
    Client, ClientError, Executor, NonRetryable, Rule, RunContext, RunState, Schedule, ScheduleState, pb,
};
use belfry_tests::cluster::{Cluster, PATIENCE};
use belfry_tests::examples::{example, offered};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

#[derive(Serialize, Deserialize)]
struct Order {
    customer: u64,
}

async fn invoice(run: RunContext, order: Order) -> anyhow::Result<()> {
    if order.customer == 0 {
        return Err(NonRetryable::new("there is no customer 0")).context("no invoice");
    }
    run.output.line(&format!("invoice for {}", order.customer));
    Ok(())
}

/// An executor with these handlers, and the end of its life.
struct Service {
    probe: Probe,
    stop: oneshot::Sender<()>,
    ended: JoinHandle<Result<Summary, ExecutorError>>,
}

impl Service {
    fn start(cluster: &Cluster) -> Self {
        let executor = Executor::at(cluster.endpoints()).slots(4).handler("invoice", invoice);
        let executor = executor
            .handler("wait", async |run: RunContext| run.cancelled.cancelled().await)
            .build()
            .unwrap();
        let probe = executor.probe();
        let (stop, stopped) = oneshot::channel();
        let ended = tokio::spawn(executor.run(async { stopped.await.unwrap_or_default() }));
        Self { probe, stop, ended }
    }

    async fn stop(self) -> Summary {
        assert!(self.probe.is_connected());
        self.stop.send(()).unwrap();
        let summary = self.ended.await.unwrap().unwrap();
        assert!(!self.probe.is_connected());
        summary
    }
}

fn weekdays(customer: u64) -> Schedule {
    Schedule::cron("0 9 * * 1-5").tz("Europe/Berlin").handler("invoice", &Order { customer }).retries(3)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_service_declares_its_schedules_and_waits_for_their_runs() {
    let cluster = Cluster::start(1, "").await.unwrap();
    let client = cluster.client().unwrap();
    let service = Service::start(&cluster);
    assert!(client.is_connected().await);

    let stored = client.ensure(weekdays(7)).await.unwrap();
    assert_eq!(stored.name(), "namespaces/default/schedules/invoice");
    assert_eq!(stored.state(), ScheduleState::Active);
    assert!(stored.next_time().unwrap() > SystemTime::now().into());
    let run = client.trigger("invoice").wait(PATIENCE).await.unwrap();
    assert!(run.has_succeeded(), "{run}");
    assert_eq!(run.output(), "invoice for 7\n");
    let again = client.wait(run.name(), PATIENCE).await.unwrap();
    assert_eq!(again.end_time(), run.end_time(), "it may have ended before");

    client.ensure(weekdays(0)).await.unwrap();
    let run = client.trigger(stored.name()).wait(PATIENCE).await.unwrap();
    assert_eq!((run.state(), run.attempt()), (RunState::Failed, 1), "{run}");
    assert_eq!(run.message(), "no invoice: there is no customer 0");

    client.ensure(Schedule::by_hand().handler("wait", &())).await.unwrap();
    let error = client.trigger("wait").wait(Duration::from_millis(1)).await.unwrap_err();
    let ClientError::NotEnded { run, .. } = error else { panic!("{error}") };
    let (name, reason) = (run.name().to_owned(), "enough".to_owned());
    client.cancel_run(pb::CancelRunRequest { name, reason, ..Default::default() }).await.unwrap();
    assert!(client.wait(run.name(), PATIENCE).await.unwrap().has_ended());
    assert_eq!(service.stop().await.undelivered, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quartz_rule_fires_and_is_kept_by_edits_documents_and_restarts() {
    let mut cluster = Cluster::start(1, "").await.unwrap();
    let client = cluster.client().unwrap();
    let declared = |quartz: &str| Schedule::quartz(quartz).handler("invoice", &Order { customer: 7 });
    let refused = client.ensure(declared("0 0 9 L * ?")).await.unwrap_err();
    assert!(refused.to_string().contains("write --cron '0 9 L * *'"), "{refused}");
    // The cron dialect refuses the year, and reads no Sunday in the 1.
    let (each_second, sundays) = ("* * * ? * 1-7 2020-2100", "0 0 9 ? * 1 2099");
    client.ensure(declared(sundays)).await.unwrap();

    let cli = async |words: &[&str]| cluster.cli(&[1], words).await.unwrap().ok().unwrap();
    cli(&["schedule", "set", "invoice", "--tz", "Asia/Tokyo", "--allow-never"]).await;
    let file = cluster.folder().join("exported.yaml");
    std::fs::write(&file, cli(&["export"]).await).unwrap();
    cli(&["schedule", "delete", "invoice"]).await;
    cli(&["apply", "-f", file.to_str().unwrap()]).await;
    let listed = cli(&["schedule", "list", "-o", "wide"]).await;
    assert!(
        listed.contains(&format!("quartz {sundays}")) && listed.contains("2099-01-04T00:00:00Z"),
        "{listed}"
    );

    cli(&["schedule", "set", "invoice", "--quartz", each_second]).await;
    cluster.kill_node(1).await.unwrap();
    cluster.start_node(1).unwrap();
    cluster.wait_for_leader().await.unwrap();
    let restarted_at = SystemTime::now();
    let (fired, mut fires) = tokio::sync::mpsc::channel(1);
    let witness = move |run: RunContext| {
        _ = fired.try_send(run.nominal_time);
        async {}
    };
    let executor = Executor::at(cluster.endpoints()).handler("invoice", witness).build().unwrap();
    let later = async move { while SystemTime::from(fires.recv().await.unwrap()) <= restarted_at {} };
    tokio::time::timeout(PATIENCE, executor.run(later)).await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wait_needs_no_room_for_a_watch() {
    let cluster = Cluster::start(1, "[limits]\nwatchers_max = 0\n").await.unwrap();
    let mut options = cluster.options(cluster.endpoints()).unwrap();
    // The client looks for room as long as a call may take, and then reads the run again.
    options.timeout = Duration::from_secs(2);
    let client = Client::connect(options).unwrap();
    client.ensure(weekdays(7)).await.unwrap();
    let run = client.trigger("invoice").await.unwrap();
    // The run is read at the end of the limit, too. So only a wait without a limit shows that it is read before.
    let (ended, service) =
        tokio::join!(client.wait(run.name(), Duration::MAX), async { Service::start(&cluster) });
    assert!(ended.unwrap().has_succeeded());
    service.stop().await;
}

/// DECLARE-1.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_start_of_the_service_keeps_what_people_changed() {
    let cluster = Cluster::start(1, "").await.unwrap();
    let client = cluster.client().unwrap();
    let noon = Rule::cron("* 12 * * *");
    client.ensure(weekdays(7).exclude(noon).executor_label("zone", "eu-1")).await.unwrap();
    let by_hand: [&[&str]; 2] = [
        &["schedule", "set", "invoice", "--spread", "5m", "--retry-backoff", "1m", "--label", "team=billing"],
        &["schedule", "pause", "invoice", "--reason", "the bank is closed"],
    ];
    for command in by_hand {
        cluster.cli(&[1], command).await.unwrap().ok().unwrap();
    }

    let stored = client.ensure(weekdays(8).retries(5).reset("executor_labels")).await.unwrap();
    assert_eq!(stored.pause_reason(), Some("the bank is closed"));
    let stored = pb::Schedule::from(stored);
    let retry = stored.policies.unwrap().retry.unwrap();
    assert_eq!((retry.max_attempts, retry.initial_backoff.unwrap().seconds), (6, 60));
    assert_eq!(stored.labels["team"], "billing");
    let timing = stored.timing.unwrap();
    assert!(timing.exclude.is_empty(), "the rules are those of the program");
    assert_eq!(timing.spread.unwrap().seconds, 300);
    assert!(stored.executor_labels.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reminders_are_moved_and_forgotten_also_by_the_thousand() {
    let cluster = Cluster::start(1, "").await.unwrap();
    let mut options = cluster.options(cluster.endpoints()).unwrap();
    // A busy machine needs more than the default limit for a full batch.
    options.timeout = PATIENCE;
    let client = Client::connect(options).unwrap();
    let hours = |count: u64| SystemTime::now() + Duration::from_secs(3600 * count);
    let order = Order { customer: 7 };
    let first = client.remind("order-7", hours(1), "invoice", &order).await.unwrap();
    let moved = client.remind("order-7", hours(2), "invoice", &order).await.unwrap();
    assert!(moved.next_time() > first.next_time());

    let service = Service::start(&cluster);
    let ago = |hours: u64| SystemTime::now() - Duration::from_secs(3600 * hours);
    let mut changes = client.watch_runs(pb::WatchRunsRequest {
        parent: "namespaces/default/schedules/-".to_owned(),
        states: vec![RunState::Succeeded.into(), RunState::Expired.into()],
        start_revision: 1,
        ..Default::default()
    });
    // A watch can send an ended run twice. A second run of the reminder would have another uid.
    let mut seen = std::collections::BTreeSet::new();
    let mut next_end = async || loop {
        if let Some(run) = changes.next().await.unwrap().unwrap().runs.pop()
            && seen.insert((run.schedule_uid.clone(), run.name.clone()))
        {
            return run.state();
        }
    };
    let passed = ago(5);
    client.remind("order-7", passed, "invoice", &order).await.unwrap();
    assert_eq!(next_end().await, RunState::Succeeded, "moved into the past, it runs at once");
    client.remind("order-7", passed, "invoice", &order).await.unwrap();
    assert!(client.find_schedule("order-7").await.unwrap().is_none(), "it has run, and is not made again");
    let in_time = |reminder: Schedule| reminder.start_deadline(Duration::from_secs(60));
    client.remind_with("order-8", ago(1), "invoice", &order, in_time).await.unwrap();
    assert_eq!(next_end().await, RunState::Expired);
    client.forget("order-8").await.unwrap();
    service.stop().await;

    let keys: Vec<_> = (0..1500).map(|number| format!("many-{number}")).collect();
    let reminders = keys.iter().map(|key| Schedule::reminder(key, hours(1), "invoice", &order));
    let wrong = Schedule::reminder("other/team", hours(1), "invoice", &order);
    let answers = client.ensure_all(reminders.chain([wrong])).await.unwrap();
    assert_eq!(answers.len(), 1501);
    assert!(answers[..1500].iter().all(Result::is_ok));
    assert!(matches!(answers[1500], Err(ClientError::InvalidArgument(_))));
    assert!(client.find_schedule("many-1499").await.unwrap().is_some());
    client.forget("many-1499").await.unwrap();
    let answers = client.forget_all(&keys).await.unwrap();
    assert!(answers.len() == 1500 && answers.iter().all(Result::is_ok), "one is gone already");
    assert!(client.find_schedule("many-0").await.unwrap().is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_example_runs_and_stops_as_the_manual_says() {
    let cluster = Cluster::start(1, "").await.unwrap();
    cluster.wait_for_level().await.unwrap();
    let mut service = example(&cluster, "service").unwrap().stdout(Stdio::null()).spawn().unwrap();
    offered(&cluster.client().unwrap(), "report").await.unwrap();
    let now = example(&cluster, "service").unwrap().arg("now").output().await.unwrap();
    let printed = String::from_utf8(now.stdout).unwrap();
    assert!(now.status.success() && printed.starts_with("the report of team sales for 20"), "{printed}");
    kill(Pid::from_raw(service.id().unwrap() as i32), Signal::SIGTERM).unwrap();
    assert!(service.wait().await.unwrap().success());
}
