"""Real nodes with a key, each on a loopback address of its own, and the processes that talk to them."""

import http.client
import json
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Sequence
from datetime import datetime, timezone
from itertools import cycle
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")
Json = dict[str, Any]
Process = subprocess.Popen[bytes]

ROOT = Path(__file__).resolve().parents[2]
# Seconds that only a hang reaches.
PATIENCE = 120
HOUR = 3600
DAY = 24 * HOUR
HOSTS = cycle(f"127.0.1.{number}" for number in range(2, 255))


def until(what: str, look: Callable[[], T | None]) -> T:
    """Waits until `look` gives a true value, and returns that value."""
    end = time.monotonic() + PATIENCE
    while not (found := look()):
        assert time.monotonic() < end, f"waited {PATIENCE} s for {what}"
        time.sleep(0.1)
    return found


def seconds(text: str) -> int:
    return int(datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp())


def stamp(at: float) -> str:
    return datetime.fromtimestamp(at, timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")


def schedule_of(row: Json) -> str:
    return str(row["name"].split("/")[3])


def freeze(process: Process) -> None:
    """Stops a process with SIGSTOP, and returns once all its threads stand still."""
    process.send_signal(signal.SIGSTOP)
    assert os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
    assert process.poll() is None, f"{process.args!r} has ended"


def end(process: Process, how: signal.Signals = signal.SIGTERM) -> None:
    if process.poll() is not None:
        return
    process.send_signal(how)
    process.wait(PATIENCE)
    # libfaketime leaves these behind in a process that is killed.
    for name in ("faketime_shm", "sem.faketime_sem"):
        Path(f"/dev/shm/{name}_{process.pid}").unlink(missing_ok=True)


def reserve_port(host: str) -> int:
    """Reserves a port for a server until this process ends: see tests/harness/rust/port.rs."""
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind((host, 0))
        port: int = holder.getsockname()[1]
        holder.detach()
    return port


class Node:
    def __init__(self, lab: "Lab") -> None:
        self.lab, self.name = lab, f"node-{len(lab.nodes) + 1}"
        self.data, self.program = lab.folder / self.name, lab.program
        self.environment: dict[str, str] = {}
        self.process: Process
        self.move()

    def move(self) -> None:
        """Chooses new addresses for the next start."""
        self.host = next(HOSTS)
        self.api, self.peer, self.admin, self.web = (f"{self.host}:{reserve_port(self.host)}" for _ in range(4))

    def start(self) -> None:
        settings = [f"listen.{port}={getattr(self, port)}" for port in ("api", "peer", "admin", "web")]
        settings += ["security.key_file=cluster.key", *self.lab.settings]
        if len(self.lab.founders) > 1:
            peers = ",".join(node.peer for node in self.lab.founders)
            settings += [f"node.host={self.host}", "cluster.bootstrap=true", f"cluster.join={peers}"]
        words = [self.program, "node", "--data", self.name, *(f"--set={one}" for one in settings)]
        self.process = self.lab.spawn(self.name, words, self.environment)

    def is_alive(self) -> bool:
        return self.process.poll() is None

    def log(self) -> str:
        return (self.lab.folder / f"{self.name}.log").read_text()

    def get(self, path: str) -> str:
        """Reads a page of the admin port. The text is empty unless the status is 200."""
        assert self.is_alive(), f"{self.name} has ended with {self.process.returncode}"
        connection = http.client.HTTPConnection(self.admin, timeout=10)
        try:
            connection.request("GET", path)
            answer = connection.getresponse()
            return answer.read().decode() if answer.status == 200 else ""
        except (OSError, http.client.HTTPException):
            return ""
        finally:
            connection.close()

    def wait_until_ready(self) -> None:
        until(f"{self.name} to be ready", lambda: self.get("/readyz"))

    def metric(self, name: str) -> float | None:
        text = until(f"the metrics of {self.name}", lambda: self.get("/metrics"))
        found = re.search(rf"^{name}(?:{{.*}})? (\S+)$", text, re.MULTILINE)
        return float(found[1]) if found else None


class Lab:
    """One cluster. Each process works in `folder`, and has its log there.

    With `begins_at`, all processes share a false wall clock. It runs at the usual pace, and `set_clock` moves it.
    """

    def __init__(self, program: str, folder: Path, count: int, begins_at: int | None = None) -> None:
        self.program, self.folder = program, folder
        # A single node would distrust each jump of the false clock for a minute.
        self.settings = ["clock.jump_held_for=0s"]
        self.children: list[Process] = []
        self.nodes: list[Node] = []
        # The nodes that `cluster.join` names.
        self.founders = [self.add_node() for _ in range(count)]
        # The caller's variables and login may name a real cluster.
        self.environment = {"PATH": os.defpath, "HOME": str(folder), "TZ": "UTC", "NO_COLOR": "1"}
        self.offset = 0
        if begins_at is not None:
            self.set_clock(begins_at)
        self.token = self.last_answer = ""
        self.run("key new cluster.key")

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
        # The key needs equal clocks in client and node, which a jump breaks for a moment. A token does not.
        self.run("account set admin --admin")
        self.token = self.run("account token admin --expires never").strip()
        self.run("account set executors --execute default")
        (self.folder / "executor.token").touch(0o600)
        (self.folder / "executor.token").write_text(self.run("account token executors --expires never"))
        self.wait_for_voters(len(self.nodes))

    def start(self, nodes: Sequence[Node]) -> None:
        for node in nodes:
            node.start()
        for node in nodes:
            node.wait_until_ready()

    def kill(self, nodes: Sequence[Node]) -> None:
        for node in nodes:
            end(node.process, signal.SIGKILL)

    def restore(self, snapshot: str, flags: str) -> str:
        """Empties all folders, and starts a cluster from a snapshot. Returns the words of `restore`."""
        for node in self.nodes:
            assert not node.is_alive()
            shutil.rmtree(node.data)
        first, *others = self.nodes
        place = f"--data {first.name} --node-id 1 --api {first.api} --peer {first.peer}"
        done = self.call(f"cluster snapshot restore {snapshot} {place} {flags}")
        assert done.returncode == 0, done.stderr
        self.start([first])
        self.start(others)
        self.wait_for_voters(len(self.nodes))
        return done.stdout + done.stderr

    def executor(self, name: str = "executor", flags: Sequence[str] = ()) -> Process:
        words = [self.program, "executor", f"--name={name}", "--token-file=executor.token", *flags]
        return self.spawn(name, words, {"BELFRY_ENDPOINT": self.endpoint()})

    def wait_for_executor(self, name: str = "executor") -> None:
        until(f"{name} to connect", lambda: name in self.run("executor list").split())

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

    def ask(self, line: str) -> Json:
        answer: Json = json.loads(self.run(f"{line} --output json"))
        return answer

    def run(self, line: str) -> str:
        """Runs a command of `belfry` that must succeed, and returns its output."""
        done = self.call(line)
        assert done.returncode == 0, f"`belfry {line}` has ended with {done.returncode}:\n{done.stdout}{done.stderr}"
        return done.stdout

    def call(self, line: str) -> subprocess.CompletedProcess[str]:
        done = subprocess.run(
            [self.program, *shlex.split(line)],
            env=self.environment | self.login(),
            cwd=self.folder,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=PATIENCE,
        )
        self.last_answer = f"$ belfry {line}\n{done.stdout[:4000]}{done.stderr}"
        return done

    def login(self) -> dict[str, str]:
        secret = {"BELFRY_TOKEN": self.token} if self.token else {"BELFRY_KEY_FILE": "cluster.key"}
        return secret | {"BELFRY_ENDPOINT": self.endpoint(), "BELFRY_TIMEOUT": "60s"}

    def endpoint(self) -> str:
        return ",".join(node.api for node in self.founders)

    def spawn(self, name: str, words: Sequence[str], environment: dict[str, str]) -> Process:
        with (self.folder / f"{name}.log").open("ab") as log:
            environment = self.environment | environment
            child = subprocess.Popen(
                words, env=environment, cwd=self.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )
        self.children.append(child)
        return child

    def last_words(self) -> str:
        """The last command with its output, and the end of each log."""
        logs = (f"{log}:\n" + "\n".join(log.read_text().splitlines()[-8:]) for log in sorted(self.folder.glob("*.log")))
        return "\n\n".join([self.last_answer, *logs])

    def close(self) -> None:
        for child in self.children:
            end(child, signal.SIGKILL)
