//! One run for each item on real nodes, judged by a witness file.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use belfry_tests::cluster::Cluster;
use belfry_tests::commands::{PATIENCE, cli, lines, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_get_their_items_and_documents_keep_one_schedule() {
    let mut cluster = Cluster::start(3, "").await.unwrap();
    cluster.wait_for_level().await.unwrap();
    cluster.start_executor("host", 4).unwrap();
    let (witness, file) = (cluster.folder().join("witness"), cluster.folder().join("vacuum.yaml"));
    let command = format!("echo $BELFRY_ITEM >> {}; test $BELFRY_ITEM != b", witness.display());
    let create = "schedule create vacuum --cron @yearly --each a,b,c --each-max 1 --label team=db --command";
    cluster.cli(&[1], &create.split(' ').chain([&*command]).collect::<Vec<_>>()).await.unwrap().ok().unwrap();
    let ended = cli(&cluster, "schedule trigger vacuum --wait").await;
    assert!(ended.stderr.contains("1 of 3 items did not succeed"), "{ended:?}");
    assert_eq!(std::fs::read_to_string(&witness).unwrap(), "a\nb\nc\n");

    let exported = cli(&cluster, "export").await.ok().unwrap();
    assert!(!exported.contains("vacuum@"), "{exported}");
    std::fs::write(&file, &exported).unwrap();
    cli(&cluster, "schedule set vacuum --each none,a,c").await.ok().unwrap();
    let client = cluster.client().unwrap();
    let run = client.trigger("vacuum").wait(PATIENCE).await.unwrap();
    assert_eq!((run.has_succeeded(), run.item()), (true, Some("c")));
    cli(&cluster, &format!("apply -f {} --prune -l team=db --yes", file.display())).await.ok().unwrap();
    until(&cluster, "schedule list vacuum@", "vacuum@b").await;
    cli(&cluster, "schedule set vacuum --each none,a,c").await.ok().unwrap();
    assert!(!cli(&cluster, "schedule list vacuum@").await.ok().unwrap().contains("vacuum@b"));

    let range = "--from 2020-06-01T00:00:00Z --to 2021-06-01T00:00:00Z";
    cli(&cluster, &format!("backfill create vacuum {range} --reason history --wait")).await.ok().unwrap();
    assert_eq!(lines(&witness), [("a".into(), 3), ("b".into(), 1), ("c".into(), 3)].into());
    cli(&cluster, "schedule delete vacuum").await.ok().unwrap();
    assert!(!cli(&cluster, "schedule list @").await.ok().unwrap().contains("vacuum"));
    until(&cluster, "run list vacuum", "vacuum@c").await;
}
