"""Real nodes with a key, on loopback."""

import http.client
import json
import re
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from itertools import cycle
from pathlib import Path

from harness.python.cli import Cli, Json
from harness.python.processes import Process, end, reserve_port
from harness.python.times import until

# The audit's name for the holder of the key, the account that `Cluster.found` creates, and no login at all.
KEY, ADMIN, NOBODY = "cluster key", "admin", "no login"
# Without this setting, a single node distrusts each jump of a false clock for a minute.
TRUST_JUMPS = "clock.jump_held_for=0s"
HOSTS = cycle(f"127.0.1.{number}" for number in range(2, 255))


def schedule_of(row: Json) -> str:
    return str(row["name"].split("/")[3])


class Node:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.name = cluster, f"node-{len(cluster.nodes) + 1}"
        self.data, self.program = cluster.folder / self.name, cluster.program
        self.environment: dict[str, str] = {}
        self.process: Process
        self.move()

    def move(self) -> None:
        """Chooses new addresses for the next start."""
        self.host = next(HOSTS) if self.cluster.own_hosts else "127.0.0.1"
        self.api, self.peer, self.admin, self.web = (f"{self.host}:{reserve_port(self.host)}" for _ in range(4))

    def start(self) -> None:
        settings = [f"listen.{port}={getattr(self, port)}" for port in ("api", "peer", "admin", "web")]
        settings += ["security.key_file=cluster.key", *self.cluster.settings]
        if len(self.cluster.founders) > 1:
            peers = ",".join(node.peer for node in self.cluster.founders)
            settings += [f"node.host={self.host}", "cluster.bootstrap=true", f"cluster.join={peers}"]
        words = [self.program, "node", "--data", self.data.name, *(f"--set={one}" for one in settings)]
        self.process = self.cluster.spawn(self.name, words, self.environment)

    def is_alive(self) -> bool:
        return self.process.poll() is None

    def log(self) -> str:
        return (self.cluster.folder / f"{self.name}.log").read_text()

    def get(self, path: str) -> str:
        """Reads a page of the admin port. The text is empty unless the status is 200."""
        assert self.is_alive(), f"{self.name} has ended with {self.process.returncode}"
        connection = http.client.HTTPConnection(self.admin, timeout=10)
        try:
            connection.request("GET", path)
            answer = connection.getresponse()
            return answer.read().decode() if answer.status == 200 else ""
        except OSError, http.client.HTTPException:
            return ""
        finally:
            connection.close()

    def wait_until_ready(self) -> None:
        until(f"{self.name} to be ready", lambda: self.get("/readyz"))

    def series(self, name: str) -> list[float]:
        """The values of all series of a metric."""
        text = until(f"the metrics of {self.name}", lambda: self.get("/metrics"))
        return [float(value) for value in re.findall(rf"^{name}(?:{{.*}})? (\S+)$", text, re.MULTILINE)]

    def metric(self, name: str) -> float | None:
        return next(iter(self.series(name)), None)


class Cluster(Cli):
    """Nodes that have not started yet. `settings` are those of `--set`.

    With `own_hosts`, each node has a loopback address of its own. After `set_clock`, all processes share a false wall
    clock, which runs at the usual pace.
    """

    def __init__(
        self, folder: Path, count: int, *settings: str, program: str | None = None, own_hosts: bool = False
    ) -> None:
        super().__init__(folder, program)
        self.settings, self.own_hosts = list(settings), own_hosts
        self.nodes: list[Node] = []
        # The nodes that `cluster.join` names.
        self.founders = [self.add_node() for _ in range(count)]
        self.tokens: dict[str, str] = {}
        self.offset = 0
        self.run("key new cluster.key", account=NOBODY)

    def add_node(self) -> Node:
        self.nodes.append(Node(self))
        return self.nodes[-1]

    def now(self) -> float:
        return time.time() + self.offset

    def set_clock(self, at: int) -> None:
        """Moves the clock to a time, or up to a second past it. A process from before the first call keeps its own."""
        libraries = list(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
        assert libraries, "libfaketime is missing: run .ci/needs"
        self.offset = at - int(time.time())
        (self.folder / "clock.new").write_text(f"{self.offset:+}")
        (self.folder / "clock.new").replace(self.folder / "clock")
        self.environment |= {
            "LD_PRELOAD": str(libraries[0]),
            "FAKETIME_TIMESTAMP_FILE": str(self.folder / "clock"),
            "FAKETIME_NO_CACHE": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        }

    def found(self) -> None:
        """Starts the new cluster, and creates the accounts of an administrator and of the executors."""
        self.start(self.nodes)
        self.add_accounts()
        self.wait_for_voters(len(self.nodes))

    def add_accounts(self) -> None:
        # The key needs equal clocks in client and node, which a jump breaks for a moment. A token does not.
        self.add_account(ADMIN, "--admin")
        (self.folder / "executor.token").touch(0o600)
        (self.folder / "executor.token").write_text(self.add_account("executors", "--execute default"))

    def add_account(self, name: str, rights: str) -> str:
        """Creates an account, and returns its token."""
        self.run(f"account set {name} {rights}")
        self.tokens[name] = self.run(f"account token {name} --expires never").strip()
        return self.tokens[name]

    def start(self, nodes: Sequence[Node]) -> None:
        for node in nodes:
            node.start()
        for node in nodes:
            node.wait_until_ready()

    def kill(self, nodes: Sequence[Node]) -> None:
        for node in nodes:
            end(node.process, signal.SIGKILL)

    def restore(self, snapshot: str) -> str:
        """Empties all folders, and starts a cluster from a snapshot. Returns the words of `restore`."""
        for node in self.nodes:
            assert not node.is_alive()
            shutil.rmtree(node.data)
        first, *others = self.nodes
        place = f"--data {first.name} --node-id 1 --api {first.api} --peer {first.peer}"
        done = self.call(f"cluster snapshot restore {snapshot} {place}")
        assert done.returncode == 0, done.stderr
        self.start([first])
        # The former token is suspended.
        del self.tokens[ADMIN]
        self.add_account(ADMIN, "--admin")
        self.start(others)
        self.wait_for_voters(len(self.nodes))
        return done.stdout + done.stderr

    def executor(self, name: str = "executor", flags: Sequence[str] = (), program: str | None = None) -> Process:
        words = [program or self.program, "executor", f"--name={name}", "--token-file=executor.token", *flags]
        return self.spawn(name, words, {"BELFRY_ENDPOINT": self.endpoint})

    def wait_for_executor(self, name: str = "executor") -> None:
        until(f"{name} to connect", lambda: name in self.run("executor list").split())

    def ready_executors(self) -> set[str]:
        """The ids of the executors that take runs."""
        executors = self.ask("executor list").get("executors", [])
        return {executor["executor_id"] for executor in executors if not executor["draining"]}

    def leader(self) -> Node:
        def look() -> Node | None:
            return next((it for it in self.nodes if it.is_alive() and it.metric("belfry_raft_is_leader")), None)

        return until("a leader", look)

    def followers(self) -> list[Node]:
        leader = self.leader()
        return [node for node in self.nodes if node.is_alive() and node is not leader]

    def status(self, flags: str = "") -> str:
        """The output of `cluster status`, which fails during an election."""

        def look() -> str | None:
            done = self.call(f"cluster status {flags}")
            return done.stdout if done.returncode == 0 else None

        return until("a status with a leader", look)

    def facts(self) -> Json:
        """That status, as JSON."""
        return dict(json.loads(self.status("--output json")))

    def voters(self) -> dict[str, str]:
        """The id of the voter at each peer address."""
        members = self.ask("cluster members")["members"]
        return {it["peer_address"]: str(it["node_id"]) for it in members if it["role"] != "LEARNER"}

    def wait_for_voters(self, count: int) -> None:
        until(f"{count} voters", lambda: len(self.voters()) == count)

    def attention(self) -> list[Json]:
        """The concerns of the report."""
        done = self.call("report --output json")
        assert done.stdout, done.stderr
        return list(json.loads(done.stdout)["attention"])

    def causes(self) -> dict[str, Json]:
        """The first concern of each cause."""
        return {concern["cause"]: concern for concern in reversed(self.attention())}

    def wait_for_cause(self, cause: str) -> Json:
        return until(f"the cause {cause}", lambda: self.causes().get(cause))

    def wait_for_end_of(self, cause: str) -> None:
        until(f"the end of {cause}", lambda: cause not in self.causes())

    def wait_for_clean_report(self) -> None:
        until("a clean report", lambda: self.call("report").returncode == 0)

    def rows(self, selection: str = "") -> list[Json]:
        rows: list[Json] = self.ask(f"run list {selection} --limit 0")["runs"]
        return rows

    def login(self, account: str | None = None) -> dict[str, str]:
        """Logs in as `KEY`, `NOBODY` or an account of `tokens`. The default is `ADMIN` once it exists, else `KEY`."""
        account = account or (ADMIN if ADMIN in self.tokens else KEY)
        if account == NOBODY:
            return {}
        secret = {"BELFRY_KEY_FILE": "cluster.key"} if account == KEY else {"BELFRY_TOKEN": self.tokens[account]}
        return secret | {"BELFRY_ENDPOINT": self.endpoint, "BELFRY_TIMEOUT": "60s"}

    @property
    def endpoint(self) -> str:
        return ",".join(node.api for node in self.founders)


@contextmanager
def started(folder: Path, count: int, *settings: str) -> Iterator[Cluster]:
    """Gives a running cluster for the test of a service. Its commands use the key, and are repeated if they fail."""
    with closing(Cluster(folder, count, *settings)) as cluster:
        cluster.retries = True
        cluster.start(cluster.nodes)
        cluster.wait_for_voters(count)
        try:
            yield cluster
        finally:
            print(cluster.last_words(), file=sys.stderr)


@contextmanager
def temporary(count: int, *settings: str, program: str | None = None, own_hosts: bool = False) -> Iterator[Cluster]:
    """Gives a cluster that has not started, in a new folder. An exception leaves that folder."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    folder = Path(tempfile.mkdtemp(prefix="belfry-test-"))
    with closing(Cluster(folder, count, *settings, program=program, own_hosts=own_hosts)) as cluster:
        try:
            yield cluster
        except BaseException:
            print(cluster.last_words(), file=sys.stderr)
            raise
    shutil.rmtree(folder)
