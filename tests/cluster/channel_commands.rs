//! `belfry channel`, documents of channels and the import of MAILTO, against real nodes.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use belfry_tests::cluster::{Cluster, Ended, Setup};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

/// Runs a command line. `~` stands for the folder of the cluster.
async fn run(cluster: &Cluster, node: u64, line: &str) -> Ended {
    let line = line.replace('~', &cluster.folder().display().to_string());
    let ended = cluster.cli(&[node], &line.split(' ').collect::<Vec<_>>()).await.unwrap();
    assert!(!format!("{ended:?}").contains("hunter"), "{line} shows a secret: {ended:?}");
    ended
}

async fn json(cluster: &Cluster, node: u64, line: &str) -> Value {
    serde_json::from_str(&run(cluster, node, &format!("{line} -o json")).await.ok().unwrap()).unwrap()
}

async fn start(setup: Setup) -> (Cluster, u64) {
    let cluster = setup.start().await.unwrap();
    let leader = cluster.wait_for_leader().await.unwrap();
    cluster.wait_for_level().await.unwrap();
    (cluster, leader)
}

/// Refuses one request with an answer that quotes its path, and returns the path.
async fn refuse_one(receiver: &TcpListener) -> String {
    let mut stream = BufReader::new(receiver.accept().await.unwrap().0);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        assert_ne!(stream.read_line(&mut head).await.unwrap(), 0);
    }
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).unwrap();
    stream.read_exact(&mut vec![0; length.parse().unwrap()]).await.unwrap();
    let path = head.split(' ').nth(1).unwrap().to_owned();
    let answer = format!(
        "HTTP/1.1 404 Not Found\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{path}",
        path.len()
    );
    stream.write_all(answer.as_bytes()).await.unwrap();
    path
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_secret_reaches_its_receiver_through_files_exports_and_a_change_of_leader() {
    let receiver = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = receiver.local_addr().unwrap();
    let (cluster, leader) =
        start(Setup::new(3).secured().config(&format!("[notify]\nhosts = ['{address}']\n"))).await;
    let follower = leader % 3 + 1;
    let write = |name: &str, text: &str| std::fs::write(cluster.folder().join(name), text).unwrap();
    let tested_path = async || {
        let (ended, path) = tokio::join!(run(&cluster, follower, "channel test team"), refuse_one(&receiver));
        assert!(ended.code == Some(1) && ended.stdout.starts_with("not delivered: "), "{ended:?}");
        path
    };
    let applied = async |file: &str| {
        json(&cluster, follower, &format!("apply -f ~/{file}")).await["documents"][0].clone()
    };

    let set_central = format!("channel set central --alertmanager http://{address}");
    json(&cluster, follower, &format!("{set_central} --alertmanager-peer {address}")).await;
    assert!(run(&cluster, follower, &set_central).await.stderr.contains("--alertmanager-peer none"));
    run(&cluster, follower, "channel delete central").await.ok().unwrap();

    write("hook.url", "\n");
    assert!(
        run(&cluster, follower, "channel set team --slack @~/hook.url")
            .await
            .stderr
            .contains("hook.url is empty")
    );
    write("hook.url", &format!("\u{feff}http://{address}/hunter2\r\n"));
    json(&cluster, follower, "channel set team --slack @~/hook.url -l team=a --every-run failed").await;
    let set = json(&cluster, follower, "channel set team --urgent-only --remind 4h --after-failures 3").await;
    assert_eq!(set.get("all_namespaces"), None, "released programs refuse a file with a newer field");
    assert_eq!(set["slack"]["url"], format!("http://{address}/***"));
    assert_eq!(tested_path().await, "/hunter2");

    write(
        "team.yaml",
        "{kind: Channel, name: team, slack: {url: {file: hook.url}}, selector: team=a, every_run: [failed], urgent_only: true, remind: 4h, after_failures: 3}",
    );
    write("exported.yaml", &run(&cluster, follower, "export").await.ok().unwrap());
    for file in ["team.yaml", "exported.yaml"] {
        assert_eq!(applied(file).await["result"], "unchanged");
    }
    assert_eq!(json(&cluster, follower, "channel get team").await["etag"], set["etag"]);

    std::fs::create_dir(cluster.folder().join("pulled")).unwrap();
    std::os::unix::fs::symlink("../hook.url", cluster.folder().join("pulled/link")).unwrap();
    let whole_path = format!("{{file: {}}}", cluster.folder().join("hook.url").display());
    for (source, refusal) in [
        ("{file: ../hook.url}", "no file in the folder of the document"),
        ("{file: link}", "no file in the folder of the document"),
        (&whole_path, "no file in the folder of the document"),
        ("{env: PATH}", "add --allow-env PATH"),
    ] {
        write("pulled/a.yaml", &format!("{{kind: Channel, name: team, slack: {{url: {source}}}}}"));
        for line in ["diff -f ~/pulled", "apply -f ~/pulled --allow-env HOME"] {
            let refused = run(&cluster, follower, line).await;
            assert!(refused.code == Some(2) && refused.stderr.contains(refusal), "{source}: {refused:?}");
        }
    }

    std::os::unix::fs::symlink("../team.yaml", cluster.folder().join("pulled/linked.yaml")).unwrap();
    write("pulled/hook.url", &format!("http://{address}/hunter2"));
    assert_eq!(applied("pulled/linked.yaml").await["result"], "unchanged");

    write("hook.url", &format!("http://{address}/hunter3\n"));
    let differences = run(&cluster, follower, "diff -f ~/team.yaml").await;
    assert!(differences.code == Some(1) && differences.stdout.contains("secret_version"), "{differences:?}");
    assert_eq!(applied("team.yaml").await["changed_fields"][0], "secret_version");
    write("edited.yaml", &run(&cluster, follower, "export").await.stdout.replace("team=a", "team=b"));
    assert_eq!(applied("edited.yaml").await["changed_fields"], serde_json::json!(["selector"]));
    cluster.lead(follower).await.unwrap();
    assert_eq!(tested_path().await, "/hunter3");

    for line in ["channel list", "channel get team", "cluster snapshot save ~/saved", "channel delete team"] {
        run(&cluster, leader, line).await.ok().unwrap();
    }
    let audit = run(&cluster, leader, "audit").await.ok().unwrap();
    assert!(
        ["PutChannel", "TestChannel", "DeleteChannel"].iter().all(|call| audit.contains(call)),
        "{audit}"
    );
    assert!((1..=3).all(|node| !cluster.log(node).unwrap().contains("hunter")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mailto_becomes_a_channel_once_the_nodes_have_a_mail_server() {
    let (mut cluster, node) = start(Setup::new(1)).await;
    let crontab = "0 1 * * * /first\nMAILTO=ops@example.org\n0 2 * * * /second\nMAILTO=\n0 3 * * * /third\n";
    std::fs::write(cluster.folder().join("crontab"), crontab).unwrap();
    let import = "import crontab ~/crontab --tz UTC --apply";
    let refused = run(&cluster, node, import).await;
    assert!(refused.code == Some(0) && refused.stderr.contains("no mail is sent"), "{refused:?}");
    assert!(refused.stderr.contains("mail.server"), "{refused:?}");

    // The schedules are paused, so the server gets no mail.
    let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mail =
        format!("\n[mail]\nserver = '{}'\nfrom = 'belfry@example.org'\n", server.local_addr().unwrap());
    cluster.stop_node(node).await.unwrap();
    let config = cluster.config_path(node);
    std::fs::write(&config, std::fs::read_to_string(&config).unwrap() + &mail).unwrap();
    cluster.start_node(node).unwrap();
    cluster.wait_for_leader().await.unwrap();
    for result in ["created", "exists"] {
        assert_eq!(json(&cluster, node, import).await["channels"][0]["result"], result);
    }
    let channel = json(&cluster, node, "channel list").await["channels"][0].clone();
    assert_eq!(
        (&channel["mail"]["to"][0], &channel["every_run"][0]),
        (&"ops@example.org".into(), &"OUTPUT".into())
    );
    let selected = format!("schedule list -o name -l {}", channel["selector"].as_str().unwrap());
    assert_eq!(run(&cluster, node, &selected).await.stdout, "namespaces/default/schedules/second\n");

    std::fs::write(cluster.folder().join("crontab"), crontab.replace("ops@example.org", "root")).unwrap();
    let updated = run(&cluster, node, &format!("{import} --update")).await;
    assert!(updated.stderr.contains("no mail is sent to root"), "{updated:?}");
    assert_eq!(run(&cluster, node, &selected).await.stdout, "");
}
