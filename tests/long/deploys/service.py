"""A service on three nodes with a cluster key: its processes, and the witness file that its runs write."""

import contextlib
import http.client
import itertools
import json
import os
import random
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from harness.python.checkout import ROOT
from harness.python.cluster import Cluster, started
from harness.python.processes import Process
from harness.python.times import PATIENCE, until

HERE = Path(__file__).parent
COMMANDS = {
    "django": [sys.executable, "-m", "gunicorn", "--config=python:billing"],
    "nestjs": ["node", str(ROOT / "target/hosts/billing.mjs")],
}
TENANTS = [f"tenant-{number}" for number in range(20)]
LYON = ("report", "lyon")
ITEMS = {("pay", ""), ("report", "berlin"), LYON, *(("load", tenant) for tenant in TENANTS)}


class Period(NamedTuple):
    work: str
    item: str
    start: float
    end: float
    version: int
    payload: str = ""


class Service:
    def __init__(self, command: list[str], cluster: Cluster, folder: Path) -> None:
        self.command = command
        self.cluster = cluster
        self.folder = folder
        self.processes: list[Process] = []
        self._numbers = itertools.count()
        self._seeds = random.Random(int(os.environ.get("BELFRY_TEST_SEED", "1")))
        (folder / "witness").touch()
        cluster.run("account", "set", "billing", "--edit", "default", "--execute", "default")
        (folder / "token").write_text(cluster.run("account", "token", "billing"))

    def start(self, version: int, **configuration: str) -> Process:
        """Starts a process, and waits until it has declared its schedules and takes runs."""
        process, home = self.launch(version, **configuration)
        until(f"version {version} is ready", lambda: process.poll() is not None or is_ready(home / "http"))
        assert process.poll() is None, (home / "log").read_text()
        return process

    def launch(self, version: int, **configuration: str) -> tuple[Process, Path]:
        """Starts a process. Gives it back at once, with the folder of its log."""
        home = self.folder / f"p{next(self._numbers)}"
        home.mkdir()
        variables = {
            **os.environ,
            "BELFRY_ENDPOINT": self.cluster.endpoint,
            "BELFRY_NAMESPACE": "default",
            "BELFRY_TOKEN_FILE": str(self.folder / "token"),
            # Each process draws other delays.
            "BELFRY_TEST_SEED": str(self._seeds.getrandbits(32)),
            "WITNESS": str(self.folder / "witness"),
            "SOCKET": str(home / "http"),
            "TENANTS": " ".join(TENANTS),
            "VERSION": str(version),
            # The control socket of gunicorn.
            "XDG_RUNTIME_DIR": str(home),
            **configuration,
        }
        with (home / "log").open("w") as log:
            process = subprocess.Popen(
                self.command, cwd=HERE, env=variables, stdout=log, stderr=log, start_new_session=True
            )
        self.processes.append(process)
        return process, home

    def periods(self, event: str) -> list[Period]:
        # The last line may be half written.
        lines = map(json.loads, (self.folder / "witness").read_text().split("\n")[:-1])
        return [Period(*line[1:]) for line in lines if line[0] == event]

    def works(self, items: set[tuple[str, str]]) -> None:
        """Waits until each of these items has done the next three seconds."""
        goal = time.time() + 3
        for item in items:
            until(f"{item} is up to date", lambda: self.done_until(item) > goal)  # noqa: B023

    def done_until(self, item: tuple[str, str]) -> float:
        return max((period.end for period in self.periods("ended") if period[:2] == item), default=0)

    def stored(self) -> dict[str, Any]:
        """The parts of the schedules in which the versions differ, by name."""
        return {
            schedule["name"].split("/")[-1]: {part: schedule.get(part) for part in ("target", "policies", "each")}
            for schedule in self.cluster.ask("schedule", "list")["schedules"]
        }

    def each_period_once(self) -> list[Period]:
        """Asserts that the periods of each item follow each other without a gap or an overlap, and gives them back."""
        periods = sorted(self.periods("began"))
        assert periods == sorted(self.periods("ended")), "a run was cut off"
        pairs = [(earlier, later) for earlier, later in itertools.pairwise(periods) if earlier[:2] == later[:2]]
        assert [(earlier, later) for earlier, later in pairs if later.start < earlier.end] == [], "done twice"
        assert [(earlier, later) for earlier, later in pairs if later.start > earlier.end] == [], "missing"
        return periods

    @contextlib.contextmanager
    def leader_killed(self) -> Iterator[None]:
        leader = self.cluster.leader()
        self.cluster.kill([leader])
        yield
        leader.start()

    def close(self) -> None:
        for process in self.processes:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()


def is_ready(path: Path) -> bool:
    with contextlib.suppress(OSError), contextlib.closing(http.client.HTTPConnection("localhost")) as connection:
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.settimeout(PATIENCE)
        connection.sock.connect(str(path))
        connection.request("GET", "/ready")
        return connection.getresponse().status == 204
    return False


def stop(process: Process) -> None:
    process.terminate()
    assert process.wait(PATIENCE) in (0, -signal.SIGTERM)


@contextlib.contextmanager
def deployed(host: str, folders: pytest.TempPathFactory, *settings: str) -> Iterator[Service]:
    """A service of one of ``COMMANDS``, still without processes. ``settings`` are those of the nodes."""
    folder = folders.mktemp(host)
    print(f"\n{host}: the logs and the witness file are in {folder}")
    with (
        started(folder, 3, *settings) as cluster,
        contextlib.closing(Service(COMMANDS[host], cluster, folder)) as service,
    ):
        yield service
