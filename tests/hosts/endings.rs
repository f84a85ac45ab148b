//! An ending says what happened: real executors against real HTTP servers and a real daemon of docker. The files that
//! the work leaves behind are the judge.
//!
//! Needs root, and Debian's docker.io and busybox-static.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::ensure;
use belfry_sdk::{Client, pb};
use belfry_tests::binary;
use belfry_tests::by_hand::{trigger, wait_for};
use belfry_tests::cluster::{Cluster, PATIENCE};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pb::run::{Reason, State};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, UnixStream};
use tokio::process::{Child, Command};

const ENDED: [State; 5] =
    [State::Succeeded, State::Failed, State::TimedOut, State::Unknown, State::Cancelled];

struct Site {
    cluster: Cluster,
    client: Client,
}

impl Site {
    async fn start(size: u64) -> Self {
        let cluster = Cluster::start(size, "").await.unwrap();
        cluster.wait_for_leader().await.unwrap();
        // The details of completions count from this level on.
        for id in 1..=size {
            until(async || cluster.status(id).await.filter(|status| status.feature_level >= 7)).await;
        }
        Self { client: cluster.client().unwrap(), cluster }
    }

    /// Starts `belfry executor` through another program, such as `env`.
    fn executor_by(&mut self, name: &str, through: &[&str], flags: &[&str]) {
        let (belfry, endpoints) = (binary::belfry().unwrap(), self.cluster.endpoints().join(","));
        let own = [belfry.to_str().unwrap(), "executor", "--endpoint", &endpoints, "--name", name];
        let arguments: Vec<_> =
            [&through[1..], &own, flags].concat().into_iter().map(str::to_owned).collect();
        self.cluster.start_executor_of(name, Path::new(through[0]), &arguments).unwrap();
    }

    /// Creates a schedule and triggers it. Returns the name of the run.
    async fn run(&self, name: &str, flags: &[&str]) -> String {
        let create = [&["schedule", "create", name, "--cron", "0 0 29 2 *"], flags].concat();
        let nodes: Vec<_> = (1..=self.cluster.endpoints().len() as u64).collect();
        self.cluster.cli(&nodes, &create).await.unwrap().ok().unwrap();
        let name = format!("namespaces/default/schedules/{name}");
        trigger(&self.client, &pb::Schedule { name, ..Default::default() }).await.unwrap()
    }

    /// Waits until the run is between two tries, and says this.
    async fn blocked(&self, run: &str, words: &str) {
        until(async || {
            let row = self.client.get_run(pb::GetRunRequest { name: run.to_owned() }).await.unwrap();
            assert!(!ENDED.contains(&row.state()), "{row:?}");
            (row.state() == State::Due && row.message.contains(words)).then_some(())
        })
        .await;
    }

    async fn ended(&self, run: &str) -> pb::Run {
        wait_for(&self.client, run, &ENDED).await.unwrap()
    }
}

async fn until<T>(mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(found) = look().await {
            return found;
        }
        assert!(start.elapsed() < PATIENCE, "it did not come within {PATIENCE:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

fn lines(witness: &Path) -> Vec<String> {
    std::fs::read_to_string(witness).unwrap_or_default().lines().map(str::to_owned).collect()
}

/// A service that refuses connections until it serves. It writes the key of each request to its witness file.
struct Bank {
    socket: TcpSocket,
    url: String,
    witness: PathBuf,
}

impl Bank {
    fn closed(site: &Site, name: &str) -> Self {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let url = format!("http://{}/charge", socket.local_addr().unwrap());
        Self { socket, url, witness: site.cluster.folder().join(name) }
    }

    /// Serves. The first requests are carried out and get no answer. Returns the URL and the witness file.
    fn serve(self, unanswered: usize) -> (String, PathBuf) {
        let (listener, witness) = (self.socket.listen(16).unwrap(), self.witness.clone());
        tokio::spawn(async move {
            for number in 0.. {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut request = Vec::new();
                while !request.ends_with(b"\r\n\r\n") && stream.read_buf(&mut request).await.unwrap() > 0 {}
                let request = String::from_utf8(request).unwrap();
                let key = request.lines().find_map(|line| line.strip_prefix("idempotency-key: ")).unwrap();
                let file = std::fs::OpenOptions::new().create(true).append(true).open(&witness);
                writeln!(file.unwrap(), "{key}").unwrap();
                if number >= unanswered {
                    stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await.unwrap();
                }
            }
        });
        (self.url, self.witness)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_that_was_never_sent_is_late_and_holds_no_slot() {
    let mut site = Site::start(3).await;
    site.cluster.start_executor("one", 1).unwrap();
    let (bank, gone) = (Bank::closed(&site, "bank"), Bank::closed(&site, "gone"));
    let charge = site.run("charge", &["--http-post", &bank.url]).await;
    site.blocked(&charge, "nothing was sent").await;

    let short = site.run("short", &["--http-post", &gone.url, "--attempt-timeout", "2s"]).await;
    let other = site.run("other", &["--command", "true"]).await;
    assert_eq!(site.ended(&other).await.state(), State::Succeeded, "the only slot is free");
    let failed = site.ended(&short).await;
    assert_eq!((failed.state(), failed.attempt), (State::Failed, 1));
    assert!(failed.message.starts_with("it could not begin within its attempt timeout"), "{failed:?}");

    // The wait outlasts its executor and its leader.
    site.cluster.stop_executor("one").await.unwrap();
    let leader = site.cluster.wait_for_leader().await.unwrap();
    site.cluster.stop_node(leader).await.unwrap();
    site.cluster.start_node(leader).unwrap();
    site.blocked(&charge, "nothing was sent").await;
    let digests = site.cluster.settled_digests().await.unwrap();
    assert!(digests.values().all(|digest| *digest == digests[&1]), "APPLY-1: {digests:?}");
    let (_, witness) = bank.serve(0);
    site.cluster.start_executor("two", 1).unwrap();
    let done = site.ended(&charge).await;
    assert_eq!(
        (done.state(), done.attempt, lines(&witness)),
        (State::Succeeded, 1, vec![done.idempotency_key])
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_without_an_answer_is_unknown_unless_it_only_reads_or_is_retried() {
    let mut site = Site::start(1).await;
    site.cluster.start_executor("one", 4).unwrap();
    for (name, flags, unanswered, state, requests) in [
        ("post", &[][..], 1, State::Unknown, 1),
        ("get", &["--http-method", "GET"], 1, State::Failed, 1),
        ("fail", &["--on-unknown", "fail"], 1, State::Failed, 1),
        ("held", &["--retries", "1", "--retry-backoff", "1s"], 1, State::Unknown, 1),
        (
            "retried",
            &["--retries", "1", "--retry-backoff", "1s", "--on-unknown", "retry"],
            1,
            State::Succeeded,
            2,
        ),
    ] {
        let (url, witness) = Bank::closed(&site, name).serve(unanswered);
        let run = site.run(name, &[&["--url", &url], flags].concat()).await;
        let ended = site.ended(&run).await;
        assert_eq!(ended.state(), state, "{ended:?}");
        assert_eq!(ended.reason() == Reason::ResultUnknown, state == State::Unknown, "{ended:?}");
        assert_eq!(lines(&witness), vec![ended.idempotency_key; requests], "{name}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hangup_drains_an_executor_unless_it_is_ignored() {
    let mut site = Site::start(1).await;
    for (name, through, goes_on) in
        [("plain", &["env", "--default-signal=HUP"][..], false), ("nohup", &["nohup"], true)]
    {
        site.executor_by(name, through, &["--pool", name]);
        let (witness, go) =
            (site.cluster.folder().join(name), site.cluster.folder().join(format!("{name}.go")));
        let work = format!(
            "echo began >> {0}; until [ -e {0}.go ]; do sleep 0.05; done; echo done >> {0}",
            witness.display()
        );
        let run = site.run(name, &["--pool", name, "--command", &work]).await;
        until(async || lines(&witness).pop()).await;
        let processes = site.cluster.processes();
        let pid =
            processes.iter().find_map(|(process, pid)| process.ends_with(name).then_some(*pid)).unwrap();
        let hang_up = || kill(Pid::from_raw(pid.cast_signed()), Signal::SIGHUP).unwrap();
        hang_up();
        if !goes_on {
            until(async || site.cluster.logs().contains("shutdown: draining").then_some(())).await;
            // A terminal that closes may send it twice.
            hang_up();
        }
        std::fs::write(go, "").unwrap();
        assert_eq!((site.ended(&run).await.state(), lines(&witness).len()), (State::Succeeded, 2), "{name}");
        if goes_on {
            let next = site.run("next", &["--pool", name, "--command", "true"]).await;
            assert_eq!(site.ended(&next).await.state(), State::Succeeded);
        }
    }
}

/// A daemon of docker with its own folder, socket, network, mounts and processes, and a neighbour with 20 events a second.
struct Docker {
    folder: tempfile::TempDir,
    daemon: Option<Child>,
}

impl Docker {
    /// The daemon ends with its input, also if the test is killed. A line of input restarts it.
    const DAEMON: &str = "ip link set lo up && mount -t tmpfs run /run || exit
        while :; do
            dockerd --host \"$DOCKER_HOST\" --config-file daemon.json --data-root \"$PWD/data\" --exec-root /run/docker \
                --storage-driver vfs --iptables=false --bridge=none 2>> log &
            daemon=$!
            (read -r <&3 && > again; kill $daemon) &
            wait $daemon
            rm again 2> /dev/null || exit
        done";

    fn host(&self) -> String {
        format!("unix://{}/socket", self.folder.path().display())
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.folder).env("DOCKER_HOST", self.host()).env_remove("DOCKER_CONTEXT");
        command
    }

    async fn shell(&self, text: &str) -> anyhow::Result<String> {
        let output = self.command("sh").args(["-ec", text]).output().await?;
        ensure!(output.status.success(), "{text}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Starts a daemon that has the image `box`.
    async fn for_test(config: &str) -> Self {
        Self::install(config).await.expect("it needs root, docker.io and busybox-static")
    }

    async fn install(config: &str) -> anyhow::Result<Self> {
        let mut docker = Self { folder: tempfile::tempdir()?, daemon: None };
        std::fs::write(docker.folder.path().join("daemon.json"), config)?;
        docker
            .shell("command -v dockerd && command -v docker && ! ldd /bin/busybox && [ -x /bin/busybox ]")
            .await?;
        docker.start().await?;
        let image = "mkdir -p root/bin; cp /bin/busybox root/bin; ln -s busybox root/bin/sh";
        docker.shell(&format!("{image}; tar -C root -c . | docker import - box")).await?;
        let folder = docker.folder.path().to_owned();
        tokio::spawn(async move {
            loop {
                // The daemon is away at times.
                let _ = cause_an_event(&folder).await;
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        });
        Ok(docker)
    }

    async fn start(&mut self) -> anyhow::Result<()> {
        let apart = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"];
        let script = format!("exec 3<&0; {}", Self::DAEMON);
        let mut daemon = self
            .command("unshare")
            .args(apart)
            .args(["bash", "-c", &script])
            .stdin(Stdio::piped())
            .spawn()?;
        let start = Instant::now();
        while self.shell("docker ps").await.is_err() {
            let log = std::fs::read_to_string(self.folder.path().join("log")).unwrap_or_default();
            ensure!(
                daemon.try_wait()?.is_none() && start.elapsed() < PATIENCE,
                "dockerd does not start: {log}"
            );
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        self.daemon = Some(daemon);
        Ok(())
    }

    /// Stops the daemon by SIGTERM, as systemd does.
    async fn stop(&mut self) {
        // Waiting closes its input.
        self.daemon.take().unwrap().wait().await.unwrap();
    }

    /// Restarts the daemon alone. Its namespaces stay, and so can its containers.
    async fn restart(&mut self) {
        self.daemon.as_mut().unwrap().stdin.as_mut().unwrap().write_all(b"\n").await.unwrap();
        until(async || self.shell("[ $(grep -c 'API listen on' log) = 2 ]").await.ok()).await;
    }

    /// Pushes all events out of the daemon's memory, which holds 256.
    async fn forget_events(&self) {
        for _ in 0..256 {
            cause_an_event(self.folder.path()).await.unwrap();
        }
    }

    /// Waits until the only container has written a line, and returns its id.
    async fn at_work(&self) -> String {
        until(async || {
            self.shell("id=$(docker ps -q); docker logs $id | grep -q .; printf %s $id").await.ok()
        })
        .await
    }
}

/// Tags an image at the daemon in this folder. A process of `docker` for each event would cost far more.
async fn cause_an_event(folder: &Path) -> anyhow::Result<()> {
    let mut daemon = UnixStream::connect(folder.join("socket")).await?;
    daemon.write_all(b"POST /images/box/tag?repo=noise HTTP/1.0\r\n\r\n").await?;
    let mut answer = String::new();
    daemon.read_to_string(&mut answer).await?;
    ensure!(answer.contains("201 Created"), "{answer}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn containers_of_a_real_daemon_get_the_options_that_their_executor_allows() {
    let mut docker = Docker::for_test("{}").await;
    let images = "docker tag box 127.0.0.1:1/box; docker network create shop";
    docker.shell(&format!("mkdir in out; echo order > in/file; {images}")).await.unwrap();
    let at = |name: &str| format!("{}/{name}", docker.folder.path().display());
    let mut site = Site::start(1).await;
    let host = format!("DOCKER_HOST={}", docker.host());
    let allowed = format!(
        "--container docker --allow-volume {} --allow-volume {} --allow-volume {} --allow-volume cache \
         --allow-network shop --allow-pull --container-memory-max 64MiB",
        at("in:ro"),
        at("out"),
        at("absent")
    );
    site.executor_by("one", &["env", "-u", "DOCKER_CONTEXT", &host], &Vec::from_iter(allowed.split(' ')));
    let run = async |name: &str, flags: &str, command: &str| {
        site.run(name, &Vec::from_iter(flags.split(' ').chain(["--command", command]))).await
    };

    let flags = format!(
        "--image box --volume {} --volume {} --volume cache:/cache --network shop --cpus 0.5 --workdir /new --env WORD=a='b'#c",
        at("in:/in:ro"),
        at("out:/out")
    );
    let work = "busybox cp /in/file /out; (> /in/file) || echo read-only >> /out/file; pwd >> /out/file
        echo $WORD $BELFRY_SCHEDULE >> /out/file
        echo began; until [ -e /out/go ]; do sleep 0.05; done";
    let copy = run("copy", &flags, work).await;
    let format =
        "{{.HostConfig.NetworkMode}} {{.HostConfig.Memory}} {{.HostConfig.NanoCpus}} {{len .Mounts}}";
    let look = format!("docker inspect --format '{format}' {}; > out/go", docker.at_work().await);
    assert_eq!(docker.shell(&look).await.unwrap(), "shop 67108864 500000000 3\n");
    assert_eq!(site.ended(&copy).await.state(), State::Succeeded);
    assert_eq!(lines(Path::new(&at("out/file"))), ["order", "read-only", "/new", "a='b'#c copy"]);

    let hungry =
        run("hungry", "--image box --memory 16MiB", "exec busybox dd if=/dev/zero of=/x bs=32M count=1");
    assert_eq!(site.ended(&hungry.await).await.exit_code, Some(137));
    let writes =
        run("writes", &format!("--image box --retries 1 --volume {}", at("in:/in")), "> /in/file").await;
    let refused = site.ended(&writes).await;
    assert!(refused.attempt == 1 && refused.message.contains("--allow-volume"), "{refused:?}");
    assert_eq!(lines(Path::new(&at("in/file"))), ["order"]);

    // The host has the image, but the network of the daemon has no registry.
    site.blocked(&run("pulls", "--image 127.0.0.1:1/box --pull", "true").await, "connection refused").await;
    let early = run("early", &format!("--image box --volume {}", at("absent:/x")), "> /x/file").await;
    site.blocked(&early, "does not exist").await;
    std::fs::create_dir(at("absent")).unwrap();
    assert_eq!(site.ended(&early).await.state(), State::Succeeded);
    docker.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn containers_of_a_real_daemon_end_as_what_happened() {
    let mut docker = Docker::for_test("{}").await;
    let mut site = Site::start(1).await;
    let host = format!("DOCKER_HOST={}", docker.host());
    site.executor_by("one", &["env", "-u", "DOCKER_CONTEXT", &host], &["--container", "docker"]);
    let paid = |row: &pb::Run| {
        (row.state(), row.attempt, String::from_utf8_lossy(&row.output_tail).contains("paid\n"))
    };

    // The network of the daemon has no registry.
    let pulled = site.run("pulled", &["--image", "127.0.0.1:1/box", "--command", "echo paid"]).await;
    site.blocked(&pulled, "connection refused").await;
    docker.shell("docker tag box 127.0.0.1:1/box").await.unwrap();
    assert_eq!(paid(&site.ended(&pulled).await), (State::Succeeded, 1, true));

    let hungry = "echo began; until [ -e /go ]; do sleep 0.05; done; busybox dd if=/dev/zero of=/x bs=64M count=1; echo paid";
    let hungry = site.run("hungry", &["--image", "box", "--command", hungry, "--retries", "1"]).await;
    let id = docker.at_work().await;
    let limit =
        format!("docker update --memory 16m --memory-swap 16m {id}; docker exec -d {id} sh -c '> /go'");
    docker.shell(&limit).await.unwrap();
    let ended = site.ended(&hungry).await;
    assert_eq!(paid(&ended), (State::Succeeded, 1, true), "{ended:?}");
    assert!(ended.message.contains("lack of memory"), "{ended:?}");

    let polite = "trap 'exit 0' TERM; echo began; while :; do sleep 0.05; done";
    let polite = ["--image", "box", "--command", polite, "--retries", "1"];
    let stopped = site.run("stopped", &polite).await;
    docker.shell(&format!("docker stop {}", docker.at_work().await)).await.unwrap();
    assert_eq!(paid(&site.ended(&stopped).await), (State::Unknown, 1, false));

    let cut = site.run("cut", &polite).await;
    docker.at_work().await;
    docker.stop().await;
    let waits = site.run("waits", &["--image", "box", "--command", "echo paid"]).await;
    site.blocked(&waits, "docker does not work").await;
    docker.start().await.unwrap();
    assert_eq!(paid(&site.ended(&cut).await), (State::Unknown, 1, false));
    assert_eq!(paid(&site.ended(&waits).await), (State::Succeeded, 1, true));
    assert_eq!(docker.shell("docker ps --all --quiet").await.unwrap(), "", "CONTAINER-2");
    docker.stop().await;
}

/// Containers that work until they are released, and then pay. SIGTERM and SIGUSR1 make them exit with 0 unpaid.
struct Payments {
    docker: Docker,
    site: Site,
}

impl Payments {
    const WORK: &str = "say() { echo $1 >> /out/$BELFRY_SCHEDULE; }
        trap 'say stopping; stops=1' TERM USR1; trap 'say reloaded' HUP
        busybox hostname > /out/$BELFRY_SCHEDULE.id; say began
        until [ -e /out/go ]; do sleep 0.2; done; [ $stops ] || say paid";

    async fn start(config: &str) -> Self {
        let docker = Docker::for_test(config).await;
        let image = "docker commit $(docker create --stop-signal SIGUSR1 box sh) usr1";
        docker.shell(&format!("mkdir out; {image}")).await.unwrap();
        let mut site = Site::start(1).await;
        let host = format!("DOCKER_HOST={}", docker.host());
        let volume = format!("--allow-volume={}/out", docker.folder.path().display());
        site.executor_by(
            "one",
            &["env", "-u", "DOCKER_CONTEXT", &host],
            &["--container=docker", "--slots=8", &volume],
        );
        Self { docker, site }
    }

    /// Returns the name of the run once its container is at work.
    async fn begin(&self, name: &str, flags: &[&str]) -> String {
        let volume = format!("--volume={}/out:/out", self.docker.folder.path().display());
        let run = self.site.run(name, &[&["--command", Self::WORK, &volume], flags].concat()).await;
        until(async || self.witness(name).pop()).await;
        // The process begins before the daemon has recorded its start.
        let recorded =
            format!("docker inspect --format {{{{.State.Running}}}} $(cat out/{name}.id) | grep -qx true");
        until(async || self.docker.shell(&recorded).await.ok()).await;
        run
    }

    /// Calls docker for a container, and returns when the signal has arrived.
    async fn signal(&self, name: &str, call: &str) {
        self.docker.shell(&format!("docker {call} $(cat out/{name}.id) >> log 2>&1 &")).await.unwrap();
        until(async || (self.witness(name).len() > 1).then_some(())).await;
    }

    /// Releases all containers once the daemon has forgotten their events. Returns each run's state and witness.
    async fn finish(mut self, runs: &[String]) -> Vec<String> {
        self.docker.forget_events().await;
        self.docker.shell("> out/go").await.unwrap();
        let mut endings = Vec::new();
        for run in runs {
            let state = self.site.ended(run).await.state();
            let name = run.split('/').nth(3).unwrap();
            endings.push(format!("{name} {state:?}: {}", self.witness(name).join(" ")));
        }
        let listeners = "docker info --format {{.NEventsListener}} | grep -qx 0";
        until(async || self.docker.shell(listeners).await.ok()).await;
        self.docker.stop().await;
        endings
    }

    fn witness(&self, name: &str) -> Vec<String> {
        lines(&self.docker.folder.path().join("out").join(name))
    }
}

/// CONTAINER-5.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn containers_on_a_busy_host_succeed_once_unless_they_were_stopped() {
    let payments = Payments::start("{}").await;
    let retried = ["--image=box", "--on-unknown=retry", "--retries=1", "--retry-backoff=1s"];
    let mut runs = vec![payments.begin("long", &retried).await];
    for (name, image, call) in [
        ("hup", "box", "kill --signal HUP"),
        ("term", "box", "kill --signal TERM"),
        ("drain", "box", "stop -t 600"),
        ("usr1", "usr1", "stop -t 600"),
    ] {
        runs.push(payments.begin(name, &["--image", image]).await);
        payments.signal(name, call).await;
    }
    let expected = [
        "long Succeeded: began paid",
        "hup Succeeded: began reloaded paid",
        "term Unknown: began stopping",
        "drain Unknown: began stopping",
        "usr1 Unknown: began stopping",
    ];
    assert_eq!(payments.finish(&runs).await, expected);
}

/// CONTAINER-5.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn containers_that_outlive_their_daemon_succeed_unless_they_were_stopped() {
    let mut payments = Payments::start(r#"{"live-restore": true}"#).await;
    let runs =
        [payments.begin("long", &["--image=box"]).await, payments.begin("drain", &["--image=box"]).await];
    payments.docker.restart().await;
    payments.signal("drain", "stop -t 600").await;
    assert_eq!(payments.finish(&runs).await, ["long Succeeded: began paid", "drain Unknown: began stopping"]);
}
