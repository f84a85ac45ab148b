"""Real nodes with a key on loopback, and the files of an archive."""

import http.client
import json
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import datetime, timezone
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")
Json = dict[str, Any]
Process = subprocess.Popen[bytes]

MIB = 1 << 20
# Seconds that only a hang reaches.
LIMIT = 180
# The audit's name for the holder of the key, and the account that `Cluster.start` creates.
KEY = "cluster key"
ADMIN = "admin"


class Failure(Exception):
    """A step did not go as it must, so the test cannot continue."""


def until(what: str, look: Callable[[], T | None], pause: float = 0.05) -> T:
    """Waits until `look` gives a true value, and returns that value."""
    end = time.monotonic() + LIMIT
    while not (found := look()):
        if time.monotonic() > end:
            raise Failure(f"waited {LIMIT} s for {what}")
        time.sleep(pause)
    return found


def seconds(text: str) -> float:
    return datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp()


def stamp(at: float) -> str:
    return datetime.fromtimestamp(at, timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")


def memory_mib(process: Process, field: str) -> float:
    """Reads `VmRSS`, the resident memory, or `VmHWM`, its peak."""
    found = re.search(rf"{field}:\s+(\d+) kB", Path(f"/proc/{process.pid}/status").read_text())
    if not found:
        raise Failure(f"{process.args!r} has ended with {process.wait()}")
    return int(found[1]) / 1024


def files(archive: Path, track: str) -> list[Path]:
    """Lists the files of `runs` or `audit`, oldest first."""
    return sorted((archive / track).glob("*.jsonl"))


def records(archive: Path, track: str) -> Iterator[tuple[Json, int]]:
    """Yields each record of a track with the bytes of the track up to its end. Fails on a gap or a repeated line."""
    sequence, offset = -1, 0
    for file in files(archive, track):
        with file.open("rb") as lines:
            for line in lines:
                if not line.endswith(b"\n"):
                    raise Failure(f"{file} ends within a line")
                record = json.loads(line)
                if record["kind"] == "GAP":
                    raise Failure(f"{file} has a gap: {record}")
                if record["sequence"] <= sequence:
                    raise Failure(f"{file} has the sequence {record['sequence']} after {sequence}")
                sequence, offset = record["sequence"], offset + len(line)
                yield record, offset


def size(archive: Path, track: str) -> int:
    return sum(file.stat().st_size for file in files(archive, track))


def reserve_port(host: str) -> int:
    """Reserves a port for a server until this process ends: see tests/harness/rust/port.rs."""
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind((host, 0))
        port: int = holder.getsockname()[1]
        holder.detach()
    return port


class Node:
    def __init__(self, cluster: "Cluster", name: str, ports: Sequence[int]) -> None:
        self.cluster, self.name = cluster, name
        self.api, self.peer, self.admin, self.web = (f"{cluster.host}:{port}" for port in ports)
        self.process: Process

    def start(self) -> None:
        settings = [f"listen.{port}={getattr(self, port)}" for port in ("api", "peer", "admin", "web")]
        settings += ["security.key_file=cluster.key", *self.cluster.settings]
        if len(self.cluster.nodes) > 1:
            peers = ",".join(node.peer for node in self.cluster.nodes)
            settings += [f"node.host={self.cluster.host}", "cluster.bootstrap=true", f"cluster.join={peers}"]
        flags = " ".join(f"--set {setting}" for setting in settings)
        self.process = self.cluster.spawn(self.name, f"node --data {self.name} {flags}", account=None)

    def get(self, path: str) -> str:
        """Reads a page of the admin port. The text is empty unless the status is 200."""
        if self.process.poll() is not None:
            raise Failure(f"{self.name} has ended with {self.process.returncode}")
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

    def metric(self, name: str) -> float:
        """Adds up all series of a metric."""
        text = until(f"the metrics of {self.name}", lambda: self.get("/metrics"))
        return sum(map(float, re.findall(rf"^{name}(?:{{.*}})? (\S+)$", text, re.MULTILINE)))


class Cluster:
    """The nodes, and all processes that talk to them. Each process works in `folder`, and has its log there."""

    def __init__(self, binary: str, folder: Path, count: int, settings: Sequence[str]) -> None:
        self.binary, self.folder, self.settings = binary, folder, settings
        self.host = "127.0.0.1"
        ports = [reserve_port(self.host) for _ in range(4 * count)]
        self.nodes = [Node(self, f"node-{n + 1}", ports[4 * n : 4 * n + 4]) for n in range(count)]
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(folder), "TZ": "UTC", "NO_COLOR": "1"}
        self.tokens: dict[str, str] = {}
        self.children: list[Process] = []

    def start(self) -> None:
        self.run("key new cluster.key", account=None)
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait_until_ready()
        # The key needs equal clocks in client and node, which a jump breaks for a moment. A token does not.
        self.run(f"account set {ADMIN} --admin", KEY)
        self.tokens[ADMIN] = self.run(f"account token {ADMIN} --expires never", KEY)

    def leader(self) -> Node:
        return until("a leader", lambda: next((it for it in self.nodes if it.metric("belfry_raft_is_leader")), None))

    def run(self, line: str, account: str | None = ADMIN) -> str:
        """Runs a command of `belfry` that must succeed, and returns its output."""
        done = subprocess.run(
            [self.binary, *shlex.split(line)],
            env=self._environment_of(account),
            cwd=self.folder,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=LIMIT,
        )
        if done.returncode:
            raise Failure(f"`belfry {line}` has ended with {done.returncode}: {done.stdout}{done.stderr}")
        return done.stdout.strip()

    def spawn(self, name: str, line: str, account: str | None = ADMIN) -> Process:
        """Starts a command of `belfry`. Its output is added to NAME.out and NAME.log."""
        with (self.folder / f"{name}.out").open("ab") as out, (self.folder / f"{name}.log").open("ab") as log:
            child = subprocess.Popen(
                [self.binary, *shlex.split(line)],
                env=self._environment_of(account),
                cwd=self.folder,
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=log,
            )
        self.children = [other for other in self.children if other.poll() is None] + [child]
        return child

    def _environment_of(self, account: str | None) -> Mapping[str, str]:
        if account is None:
            return self.environment
        secret = {"BELFRY_KEY_FILE": "cluster.key"} if account == KEY else {"BELFRY_TOKEN": self.tokens[account]}
        endpoints = ",".join(node.api for node in self.nodes)
        return self.environment | secret | {"BELFRY_ENDPOINT": endpoints, "BELFRY_TIMEOUT": "60s"}


@contextmanager
def new_cluster(binary: str, count: int, settings: Sequence[str] = ()) -> Iterator[Cluster]:
    """Gives a cluster that has not started, and ends its processes afterwards. A failure leaves its folder."""
    cluster = Cluster(binary, Path(tempfile.mkdtemp(prefix="belfry-years-")), count, settings)
    try:
        yield cluster
    except BaseException:
        print(f"The logs and the archive are in {cluster.folder}.", file=sys.stderr)
        raise
    finally:
        for child in cluster.children:
            child.kill()
            child.wait()
    shutil.rmtree(cluster.folder)


def main(test: Callable[[str], None]) -> None:
    """Runs a test with the program that `tests/harness/belfry.sh` names. Exits with 1 on a failure."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    binary = subprocess.check_output([Path(__file__).resolve().parent.parent / "belfry.sh"], text=True).strip()
    try:
        test(binary)
    except Failure as failure:
        sys.exit(f"FAILED: {failure}")
    print("PASSED")
