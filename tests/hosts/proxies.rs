//! A payment behind a real nginx that stops waiting. The file of the bank is the judge.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::time::Duration;

use belfry_tests::cluster::Cluster;
use belfry_tests::commands::{lines, until_at};
use belfry_tests::port::Port;
use belfry_tests::receivers::listens;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

/// Notes the keys of each request. The first one with a period key takes longer than nginx waits.
async fn serve(listener: TcpListener, witness: std::path::PathBuf) {
    let mut paid = BTreeSet::new();
    loop {
        let (stream, _) = listener.accept().await.unwrap();
        let (mut request, mut keys) = (BufReader::new(stream).lines(), Vec::new());
        while let Some(line) = request.next_line().await.unwrap().filter(|line| !line.is_empty()) {
            keys.extend(line.to_lowercase().contains("-key: ").then_some(line));
        }
        keys.sort();
        let file = std::fs::OpenOptions::new().create(true).append(true).open(&witness);
        writeln!(file.unwrap(), "{}", keys.join(" ")).unwrap();
        let takes = Duration::from_secs(if paid.insert(keys) { 60 } else { 0 });
        tokio::spawn(async move {
            tokio::time::sleep(takes).await;
            let _ = request.into_inner().write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await;
        });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_504_of_nginx_is_repaired_only_on_request_and_with_the_same_keys() {
    let mut cluster = Cluster::start(1, "").await.unwrap();
    cluster.wait_for_level().await.unwrap();
    cluster.start_executor("one", 1).unwrap();
    let (folder, bank) = (cluster.folder().to_owned(), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let port = Port::reserve_on(Ipv4Addr::LOCALHOST).unwrap();
    let front = port.address();
    let temporary =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|it| format!("{it}_temp_path {it};"));
    let config = format!(
        "daemon off; master_process off; pid nginx.pid; error_log nginx.log; events {{}} http {{ access_log off; {} \
         server {{ listen {front}; location / {{ proxy_pass http://{}; proxy_read_timeout 3s; }} }} }}",
        temporary.join(" "),
        bank.local_addr().unwrap()
    );
    std::fs::write(folder.join("nginx.conf"), config).unwrap();
    let mut nginx = tokio::process::Command::new("/usr/sbin/nginx");
    nginx.arg("-p").arg(&folder).args(["-c", "nginx.conf"]).kill_on_drop(true);
    let _nginx = nginx.spawn().expect("this test needs nginx");
    listens(front).await.unwrap();
    tokio::spawn(serve(bank, folder.join("bank")));

    let cli = async |line: &str| cluster.cli(&[1], &line.split(' ').collect::<Vec<_>>()).await.unwrap();
    cli(&format!("schedule create pay --every 1s --max-runs 1 --url http://{front}/pay")).await.ok().unwrap();
    until_at(&cluster, &[1], "run list pay", "FAILED").await;
    let plain = cli("repair --reason failed --yes --wait").await;
    assert!(plain.code == Some(8) && plain.stderr.contains("may already be done"), "{plain:?}");
    assert_eq!(Vec::from_iter(lines(&folder.join("bank")).into_values()), [1]);

    cli("repair --possibly-done --reason checked --yes --wait").await.ok().unwrap();
    assert_eq!(
        Vec::from_iter(lines(&folder.join("bank")).into_values()),
        [2],
        "both requests have the same keys"
    );
}
