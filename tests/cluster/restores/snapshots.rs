//! Lost clusters that begin anew, by the command line. The commands of the former cluster and of the new one
//! write to one file, and no run may be in it twice.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::collections::BTreeSet;
use std::time::{Duration, Instant, SystemTime};

use belfry_sdk::{Executor, RunContext, Schedule, pb};
use belfry_tests::cluster::{Cluster, PATIENCE, Setup};
use belfry_tests::commands::until_at;
use belfry_tests::journal::{Entry, Journal};
use belfry_tests::ledger::{self, millis};

const SCHEDULES: usize = 5;

async fn create_schedules(cluster: &Cluster, nodes: &[u64], journal: &Journal) {
    let command = journal.command();
    for number in 0..SCHEDULES {
        let name = format!("s{number}");
        let create =
            ["schedule", "create", &name, "--cron", "* * * * * *", "--lease", "2s", "--command", &command];
        cluster.cli(nodes, &create).await.unwrap().ok().unwrap();
    }
    // This run is running when everything ends, so its outcome stays unknown.
    let folder = cluster.folder().display();
    let command = format!("{}; while [ -e {folder} ]; do sleep 0.2; done", journal.command());
    let create =
        ["schedule", "create", "endless", "--cron", "0 3 29 2 *", "--lease", "2s", "--command", &command];
    cluster.cli(nodes, &create).await.unwrap().ok().unwrap();
    cluster.cli(nodes, &["schedule", "trigger", "endless"]).await.unwrap().ok().unwrap();
}

/// Waits until the entries of the journal meet a condition.
async fn until(journal: &Journal, what: &str, holds: impl Fn(&[Entry]) -> bool) -> Vec<Entry> {
    let start = Instant::now();
    while start.elapsed() < PATIENCE {
        // The first run makes the journal.
        let entries = journal.entries().unwrap_or_default();
        if holds(&entries) {
            return entries;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("{what}: not within {PATIENCE:?}");
}

fn of_all_schedules(entries: &[Entry], at_least: usize) -> bool {
    let count = |name: String| entries.iter().filter(|entry| entry.schedule.ends_with(&name)).count();
    (0..SCHEDULES).all(|number| count(format!("s{number}")) >= at_least) && count("endless".into()) > 0
}

async fn restore(cluster: &mut Cluster, file: &str, id: u64) -> String {
    cluster.prepare_node(id, "").unwrap();
    let data = cluster.data(id).to_string_lossy().into_owned();
    let (api, peer) = (cluster.endpoint(id).replace("http://", ""), cluster.peer(id));
    let id = id.to_string();
    let restore = [
        "cluster",
        "snapshot",
        "restore",
        file,
        "--data",
        &data,
        "--node-id",
        &id,
        "--api",
        &api,
        "--peer",
        &peer,
    ];
    let restored = cluster.cli(&[], &restore).await.unwrap().ok().unwrap();
    let again = cluster.cli(&[], &restore).await.unwrap();
    assert!(again.code == Some(1) && again.stderr.contains("is already in use"), "{again:?}");
    restored
}

async fn resume(cluster: &Cluster, node: u64) {
    cluster.cli(&[node], &["--timeout", "60s", "cluster", "resume"]).await.unwrap().ok().unwrap();
}

async fn cluster_id(cluster: &Cluster) -> String {
    let asked = cluster.client().unwrap().get_cluster_status(pb::GetClusterStatusRequest {}).await;
    asked.unwrap().cluster_id
}

/// Checks that no run began twice, that tokens only rise from one cluster to the next, that every second of
/// every schedule has its row, and that runs of the former cluster are marked. Returns the number of rows
/// that are RESTORED.
async fn judge(cluster: &Cluster, journal: &Journal, former: &[Entry]) -> usize {
    let client = cluster.client().unwrap();
    ledger::wait_until_ended(&client).await.unwrap();
    let begins = journal.begins().unwrap();
    assert!(begins.values().all(|count| *count == 1), "RUN-2: {begins:?}");
    let entries = journal.entries().unwrap();
    let highest = former.iter().map(|entry| entry.fencing_token).max().unwrap();
    let newer = entries.iter().filter(|entry| !former.contains(entry));
    assert!(newer.clone().count() > 0, "the new cluster ran nothing");
    assert!(newer.clone().all(|entry| entry.fencing_token > highest + 1_000_000_000), "RUN-3");

    let mut restored = 0;
    for number in 0..SCHEDULES {
        let rows = ledger::rows(&client, &format!("s{number}")).await.unwrap();
        let nominal: Vec<i64> = rows.iter().map(|row| millis(row.nominal_time.as_ref()).unwrap()).collect();
        let missing = nominal.windows(2).filter(|pair| pair[1] - pair[0] != 1000).count();
        assert_eq!(missing, 0, "LEDGER-1: {nominal:?}");
        restored += rows.iter().filter(|row| row.reason() == pb::run::Reason::Restored).count();
    }
    let endless = ledger::rows(&client, "endless").await.unwrap();
    let states: Vec<_> = endless.iter().map(|row| row.state()).collect();
    assert_eq!(states, [pb::run::State::Unknown], "RESTORE-2");
    restored
}

async fn pause_all(cluster: &Cluster, nodes: &[u64]) {
    for number in 0..SCHEDULES {
        let pause = ["schedule", "pause", &format!("s{number}"), "--reason", "the test is over"];
        cluster.cli(nodes, &pause).await.unwrap().ok().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_majority_is_recovered_from_one_survivor() {
    let mut cluster = Cluster::start(3, "").await.unwrap();
    let journal = Journal::new(cluster.folder());
    cluster.start_executor("one", 16).unwrap();
    create_schedules(&cluster, &[1, 2, 3], &journal).await;
    until(&journal, "runs", |entries| of_all_schedules(entries, 3)).await;

    let former_id = cluster_id(&cluster).await;
    // Two nodes die for good, the leader among them.
    let leader = cluster.wait_for_leader().await.unwrap();
    let survivor = if leader == 3 { 2 } else { 3 };
    for id in (1..=3).filter(|id| *id != survivor) {
        cluster.kill_node(id).await.unwrap();
    }
    let data = cluster.data(survivor).to_string_lossy().into_owned();
    let file = cluster.folder().join("survivor.snapshot").to_string_lossy().into_owned();
    let save = ["cluster", "snapshot", "save", &file, "--data", &data];
    let in_use = cluster.cli(&[], &save).await.unwrap();
    assert!(in_use.code == Some(1) && in_use.stderr.contains("is in use by"), "{in_use:?}");
    cluster.kill_node(survivor).await.unwrap();
    cluster.kill_executor("one").await.unwrap();
    cluster.cli(&[], &save).await.unwrap().ok().unwrap();
    let again = cluster.cli(&[], &save).await.unwrap();
    assert_eq!(again.code, Some(5), "SAVE-2: {again:?}");
    let former = journal.entries().unwrap();
    (1..=3).for_each(|id| cluster.forget_node(id));
    // Let instants pass without a leader.
    let died = SystemTime::now();
    while died.elapsed().unwrap() < Duration::from_secs(2) {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }

    let restored = restore(&mut cluster, &file, 10).await;
    assert!(restored.contains("instants up to"), "{restored}");
    cluster.start_node(10).unwrap();
    resume(&cluster, 10).await;
    for id in [11, 12] {
        cluster.prepare_node(id, "").unwrap();
        cluster.start_node(id).unwrap();
        cluster.wait_for_log(id, "belfry cluster add").await.unwrap();
        cluster.cli(&[10], &["cluster", "add", &cluster.peer(id)]).await.unwrap().ok().unwrap();
    }
    cluster.start_executor("two", 16).unwrap();
    let count = former.len();
    until(&journal, "runs of the new cluster", |entries| {
        let newer: BTreeSet<_> = entries[count..].iter().map(|entry| entry.schedule.clone()).collect();
        newer.len() >= SCHEDULES && entries.len() > count + 3 * SCHEDULES
    })
    .await;
    assert_ne!(
        cluster_id(&cluster).await,
        former_id,
        "nodes of the former cluster must not take it for theirs"
    );
    pause_all(&cluster, &[10, 11, 12]).await;
    let restored = judge(&cluster, &journal, &former).await;
    assert!(restored > 0, "the survivor was dead for seconds");
    let digests = cluster.settled_digests().await.unwrap();
    assert!(digests.len() == 3 && digests.values().all(|digest| *digest == digests[&10]), "{digests:?}");
    eprintln!(
        "{} runs before, {} after, none twice; {restored} rows RESTORED",
        count,
        journal.entries().unwrap().len() - count
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_of_a_cluster_that_went_on_starts_nothing_again() {
    let mut cluster = Cluster::start(3, "").await.unwrap();
    let journal = Journal::new(cluster.folder());
    cluster.start_executor("one", 16).unwrap();
    create_schedules(&cluster, &[1, 2, 3], &journal).await;
    until(&journal, "runs", |entries| of_all_schedules(entries, 2)).await;

    // Save the snapshot through a follower.
    let leader = cluster.wait_for_leader().await.unwrap();
    let follower = leader % 3 + 1;
    let file = cluster.folder().join("online.snapshot").to_string_lossy().into_owned();
    let saved = cluster
        .cli(&[follower], &["cluster", "snapshot", "save", &file, "-o", "json"])
        .await
        .unwrap()
        .ok()
        .unwrap();
    let verified = cluster
        .cli(&[], &["cluster", "snapshot", "verify", &file, "-o", "json"])
        .await
        .unwrap()
        .ok()
        .unwrap();
    assert_eq!(saved, verified);
    assert!(saved.contains("\"schedule_count\":6"), "{saved}");
    let whole = std::fs::read(&file).unwrap();
    let damaged = cluster.folder().join("damaged.snapshot");
    for at in (0..whole.len()).step_by(whole.len() / 8) {
        let mut bytes = whole.clone();
        bytes[at] ^= 1;
        std::fs::write(&damaged, bytes).unwrap();
        let refused =
            cluster.cli(&[], &["cluster", "snapshot", "verify", &damaged.to_string_lossy()]).await.unwrap();
        assert!(refused.code == Some(1) && refused.stderr.contains("cannot be used"), "{at}: {refused:?}");
    }

    // The cluster goes on. Its runs from now on are in no snapshot.
    let at_snapshot = journal.entries().unwrap().len();
    until(&journal, "runs after the snapshot", |entries| entries.len() > at_snapshot + 4 * SCHEDULES).await;
    for id in 1..=3 {
        cluster.kill_node(id).await.unwrap();
    }
    cluster.kill_executor("one").await.unwrap();
    let former = journal.entries().unwrap();
    (1..=3).for_each(|id| cluster.forget_node(id));

    restore(&mut cluster, &file, 7).await;
    cluster.start_node(7).unwrap();
    resume(&cluster, 7).await;
    cluster.start_executor("two", 16).unwrap();
    let count = former.len();
    until(&journal, "runs of the new cluster", |entries| entries.len() > count + 3 * SCHEDULES).await;
    pause_all(&cluster, &[7]).await;
    let restored = judge(&cluster, &journal, &former).await;
    assert!(
        restored >= former.len() - at_snapshot - SCHEDULES,
        "what ran after the snapshot is RESTORED: {restored}"
    );
    eprintln!(
        "{} runs before the snapshot, {} after it, {restored} rows RESTORED, none twice",
        at_snapshot,
        count - at_snapshot
    );
}

/// Restores a snapshot in the place of the stopped node 1.
async fn restore_in_place(cluster: &Cluster, file: &str, flags: &[&str]) -> belfry_tests::cluster::Ended {
    std::fs::remove_dir_all(cluster.data(1)).unwrap();
    let (data, endpoint, peer) = (cluster.data(1), cluster.endpoint(1), cluster.peer(1));
    let api = endpoint.rsplit('/').next().unwrap();
    let place = ["--data", data.to_str().unwrap(), "--node-id", "1", "--api", api, "--peer", &peer];
    let restored =
        cluster.cli(&[], &[&["cluster", "snapshot", "restore", file], &place[..], flags].concat()).await;
    let restored = restored.unwrap();
    assert_eq!(restored.code, Some(0), "{restored:?}");
    restored
}

/// Rewrites the configurations of the three nodes for `cluster.join`.
fn configure_join(cluster: &Cluster) {
    let peers = [1, 2, 3].map(|id| cluster.peer(id));
    for (id, peer) in (1..).zip(&peers) {
        let members = std::fs::read_to_string(cluster.config_path(id)).unwrap();
        let (data, listen) = (cluster.data(id), members.split_once("[listen]").unwrap().1);
        let host = peer.split(':').next().unwrap();
        let text = format!(
            "[node]\ndata = {data:?}\nhost = {host:?}\n[cluster]\njoin = {peers:?}\n[listen]{listen}"
        );
        std::fs::write(cluster.config_path(id), text).unwrap();
    }
}

/// A cluster of three nodes that have `cluster.join`.
async fn joined() -> Cluster {
    let mut cluster = Cluster::start(3, "").await.unwrap();
    for id in 1..=3 {
        cluster.kill_node(id).await.unwrap();
    }
    configure_join(&cluster);
    (1..=3).for_each(|id| cluster.start_node(id).unwrap());
    cluster.wait_until_ready(1).await.unwrap();
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_wait_after_the_loss_of_most_disks_say_so() {
    let mut cluster = joined().await;
    for id in [2, 3] {
        cluster.kill_node(id).await.unwrap();
        std::fs::remove_dir_all(cluster.data(id)).unwrap();
    }
    [2, 3].into_iter().for_each(|id| cluster.start_node(id).unwrap());
    cluster.wait_for_log(2, "2 of 3 voters came back without their data").await.unwrap();
    cluster.wait_for_log(1, "has lost its data folder").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_wait_because_of_keys_say_so() {
    let mut cluster = joined().await;
    // Each node gets a key of its own, except the last one.
    for id in [1, 2] {
        let key = cluster.folder().join(format!("{id}.key")).to_string_lossy().into_owned();
        cluster.cli(&[], &["key", "new", &key]).await.unwrap().ok().unwrap();
        let config = std::fs::read_to_string(cluster.config_path(id)).unwrap();
        std::fs::write(cluster.config_path(id), format!("{config}[security]\nkey_file = {key:?}\n")).unwrap();
    }
    for id in 1..=3 {
        cluster.kill_node(id).await.unwrap();
    }
    [1, 3].into_iter().for_each(|id| cluster.start_node(id).unwrap());
    let says = |other, words: &str| format!("the node at {} {words}", cluster.peer(other));
    let (none_there, none_here) =
        (says(3, "has no cluster key"), says(1, "has a cluster key, and this one has none"));
    let other_key = says(2, "has none of the cluster keys");
    cluster.wait_for_log(1, &none_there).await.unwrap();
    cluster.wait_for_log(3, &none_here).await.unwrap();
    cluster.start_node(2).unwrap();
    cluster.wait_for_log(1, &other_key).await.unwrap();
}

/// Host 1 is restored, and the other two start with their old folders.
async fn check_old_nodes_beside_a_restored_one(configure: impl Fn(&Cluster)) {
    let mut cluster = Cluster::start(3, "").await.unwrap();
    let journal = Journal::new(cluster.folder());
    cluster.start_executor("one", 16).unwrap();
    let create = ["schedule", "create", "s", "--every", "1s", "--command", &journal.command()];
    cluster.cli(&[1, 2, 3], &create).await.unwrap().ok().unwrap();
    let file = cluster.folder().join("monday.snapshot").to_string_lossy().into_owned();
    cluster.cli(&[1, 2, 3], &["cluster", "snapshot", "save", &file]).await.unwrap().ok().unwrap();
    for id in 1..=3 {
        cluster.kill_node(id).await.unwrap();
    }
    configure(&cluster);
    restore_in_place(&cluster, &file, &[]).await;
    cluster.start_node(1).unwrap();
    resume(&cluster, 1).await;
    let is_new = |entry: &Entry| entry.fencing_token > 1_000_000_000;
    until(&journal, "a run of the restored cluster", |entries| entries.iter().any(is_new)).await;

    [2, 3].into_iter().for_each(|id| cluster.start_node(id).unwrap());
    for id in [2, 3] {
        cluster.wait_for_log(id, "this node stands down").await.unwrap();
    }
    // RIVAL-2: the old nodes go on refusing while the restored one is away, and do not hold it up.
    cluster.stop_node(1).await.unwrap();
    let refused = cluster.cli(&[2, 3], &["--timeout", "2s", "schedule", "trigger", "s"]).await.unwrap();
    assert!(
        refused.code != Some(0) && refused.stderr.contains("replaces this node's cluster"),
        "{refused:?}"
    );
    for id in [2, 3] {
        let log = cluster.log(id).unwrap();
        let since = log.split_once("this node stands down").unwrap().1;
        assert!(!since.contains("schedules fire from here"), "RIVAL-1: {log}");
    }
    cluster.start_node(1).unwrap();
    cluster.wait_until_ready(1).await.unwrap();

    // The restore is given up. The old cluster goes on after a restart, but not with this executor.
    for id in 1..=3 {
        cluster.kill_node(id).await.unwrap();
    }
    [2, 3].into_iter().for_each(|id| cluster.start_node(id).unwrap());
    cluster.wait_until_ready(2).await.unwrap();
    let log = cluster.folder().join("executor-one.log");
    let refuses =
        |_: &[Entry]| std::fs::read_to_string(&log).unwrap().contains("that a restore has replaced");
    let entries = until(&journal, "the refusal of the executor", refuses).await;
    assert!(entries.iter().skip_while(|entry| !is_new(entry)).all(is_new), "RUN-3: {entries:?}");
    assert!(journal.begins().unwrap().values().all(|count| *count == 1), "RUN-2: {entries:?}");
}

/// RESTORE-2. The executor stays connected, so its lease never runs out.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_that_ended_after_the_snapshot_does_not_hold_up_its_schedule() {
    let mut cluster = Cluster::start(1, "").await.unwrap();
    let (journal, file) = (Journal::new(cluster.folder()), cluster.folder().join("monday.snapshot"));
    cluster.start_executor("one", 4).unwrap();
    let (folder, file) = (cluster.folder().display().to_string(), file.to_str().unwrap());
    let command = format!("{}; while [ -e {folder} -a ! -e {file} ]; do sleep 0.1; done", journal.command());
    let create = ["schedule", "create", "s", "--cron", "0 3 29 2 *", "--command", &command];
    let trigger = ["--timeout", "60s", "schedule", "trigger", "s", "--wait"];
    cluster.cli(&[1], &create).await.unwrap().ok().unwrap();
    cluster.cli(&[1], &trigger[..5]).await.unwrap().ok().unwrap();
    until(&journal, "the first run", |entries| !entries.is_empty()).await;
    cluster.cli(&[1], &["cluster", "snapshot", "save", file]).await.unwrap().ok().unwrap();
    // The second run waits for the first, whose end the cluster has acknowledged by then.
    cluster.cli(&[1], &trigger).await.unwrap().ok().unwrap();
    cluster.kill_node(1).await.unwrap();
    restore_in_place(&cluster, file, &[]).await;
    cluster.start_node(1).unwrap();
    resume(&cluster, 1).await;
    cluster.cli(&[1], &trigger[..5]).await.unwrap().ok().unwrap();
    until(&journal, "a run of the restored cluster", |entries| entries.len() == 3).await;
    let unknown = cluster.cli(&[1], &["run", "list", "s", "--state", "unknown", "-o", "name"]).await.unwrap();
    assert_eq!(unknown.ok().unwrap().lines().count(), 1);
    assert!(journal.begins().unwrap().values().all(|count| *count == 1), "RUN-2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_members_stand_down_beside_a_restored_node() {
    check_old_nodes_beside_a_restored_one(|_| ()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_nodes_that_join_stand_down_beside_a_restored_node() {
    check_old_nodes_beside_a_restored_one(configure_join).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_revives_no_token_before_the_resume_and_can_drop_them() {
    let mut cluster = Setup::new(1).secured().start().await.unwrap();
    let file = cluster.folder().join("monday.snapshot").to_string_lossy().into_owned();
    let run = async |arguments: &[&str]| cluster.cli(&[1], arguments).await.unwrap().ok().unwrap();
    run(&["account", "set", "ben", "--admin"]).await;
    let token = run(&["account", "token", "ben"]).await;
    run(&["cluster", "snapshot", "save", &file]).await;
    for (flags, named, is_valid) in [
        (&[][..], "ben (administrator): token ", true),
        (&["--drop-tokens"], "ben (administrator): no token", false),
    ] {
        cluster.stop_node(1).await.unwrap();
        let restored = restore_in_place(&cluster, &file, flags).await;
        assert!(restored.stdout.contains(named) && restored.stderr.contains("warning: "), "{restored:?}");
        assert!(restored.stderr.contains("With cluster.join they join by themselves"), "{restored:?}");
        cluster.start_node(1).unwrap();
        cluster.wait_for_leader().await.unwrap();
        let options = belfry_sdk::ClientOptions::new([cluster.endpoint(1)]);
        let ben = belfry_sdk::Client::connect(
            options.credentials(belfry_sdk::Credentials::token(token.trim()).unwrap()),
        );
        let ben = ben.unwrap();
        let refusal = ben.resume_cluster(pb::ResumeClusterRequest::default()).await.unwrap_err().to_string();
        assert_eq!(refusal.contains("suspended until `belfry cluster resume`"), is_valid, "{refusal}");
        assert!(ben.list_members(pb::ListMembersRequest {}).await.is_err());
        resume(&cluster, 1).await;
        let asked = ben.list_members(pb::ListMembersRequest {}).await;
        let is_refused = matches!(asked, Err(belfry_sdk::ClientError::Unauthenticated(_)));
        assert_eq!((asked.is_ok(), is_refused), (is_valid, !is_valid), "{asked:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_executor_ends_no_hold_of_its_owner_before_the_resume() {
    let mut cluster = Cluster::start(1, "[dispatch]\nroll_back_after = \"1s\"").await.unwrap();
    let (endpoints, file) = (cluster.endpoints(), cluster.folder().join("monday.snapshot"));
    let file = file.to_str().unwrap();
    let release = |cron: &str| {
        let pay = Schedule::cron(cron).handler("pay", &());
        let service = Executor::at(endpoints.clone()).handler("pay", async |_: RunContext| ());
        tokio::spawn(service.declare("shop", [pay]).build().unwrap().run(std::future::pending::<()>()))
    };
    for cron in ["0 1 1 1 *", "0 2 1 1 *"] {
        let service = release(cron);
        until_at(&cluster, &[1], "schedule list -o json", cron).await;
        service.abort();
    }
    cluster.cli(&[1], &["owner", "use", "shop", "1"]).await.unwrap().ok().unwrap();
    cluster.cli(&[1], &["cluster", "snapshot", "save", file]).await.unwrap().ok().unwrap();
    cluster.stop_node(1).await.unwrap();
    restore_in_place(&cluster, file, &[]).await;
    cluster.start_node(1).unwrap();
    cluster.wait_for_leader().await.unwrap();

    let service = release("0 1 1 1 *");
    let (owner, follows) = ("owner get shop -o json", r#""follows_executors":true"#);
    until_at(&cluster, &[1], owner, r#""executor_count":1"#).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(!until_at(&cluster, &[1], owner, "shop").await.contains(follows));
    resume(&cluster, 1).await;
    until_at(&cluster, &[1], owner, follows).await;
    service.abort();
}
