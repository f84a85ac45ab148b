"""Three versions of a service are rolled out and back under load, on three nodes with a cluster key.

1. Version 1 has the schedules ``pay``, ``report`` and ``load``. Each item has a run every second.
2. Version 2 renames ``pay`` and its handler.
3. Version 3 drops the retries of ``report``, and its item ``lyon``.

Each process declares its schedules when it starts. Each run notes its period in a witness file when it begins and when
it ends. In the end the periods of each item must follow each other without a gap or an overlap.
"""

from __future__ import annotations

import contextlib
import http.client
import itertools
import json
import os
import signal
import socket
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from surroundings import PATIENCE, Cluster, until

HERE = Path(__file__).parent
COMMANDS = {
    "django": [sys.executable, "-m", "gunicorn", "--config=python:billing"],
    "nestjs": ["node", str(HERE.parents[1] / "target/hosts/billing.mjs")],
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


class Service:
    def __init__(self, command: list[str], cluster: Cluster, folder: Path) -> None:
        self.command = command
        self.cluster = cluster
        self.folder = folder
        self.processes: list[subprocess.Popen[bytes]] = []
        (folder / "witness").touch()
        cluster("account", "set", "billing", "--edit", "default", "--execute", "default")
        (folder / "token").write_text(cluster("account", "token", "billing"))

    def start(self, version: int) -> subprocess.Popen[bytes]:
        """Starts a process, and waits until it has declared its schedules and takes runs."""
        home = self.folder / f"p{len(self.processes)}"
        home.mkdir()
        variables = {
            **os.environ,
            "BELFRY_ENDPOINT": self.cluster.endpoints,
            "BELFRY_NAMESPACE": "default",
            "BELFRY_TOKEN_FILE": str(self.folder / "token"),
            "WITNESS": str(self.folder / "witness"),
            "SOCKET": str(home / "http"),
            "TENANTS": " ".join(TENANTS),
            "VERSION": str(version),
            # The control socket of gunicorn.
            "XDG_RUNTIME_DIR": str(home),
        }
        with (home / "log").open("w") as log:
            process = subprocess.Popen(
                self.command, cwd=HERE, env=variables, stdout=log, stderr=log, start_new_session=True
            )
        self.processes.append(process)
        until(f"version {version} is ready", lambda: process.poll() is not None or is_ready(home / "http"))
        assert process.poll() is None, (home / "log").read_text()
        return process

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
            for schedule in self.cluster.json("schedule", "list")["schedules"]
        }

    @contextlib.contextmanager
    def leader_killed(self) -> Iterator[None]:
        leader = self.cluster.leader()
        self.cluster.kill(leader)
        yield
        self.cluster.start(leader)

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


def stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    assert process.wait(PATIENCE) in (0, -signal.SIGTERM)


@pytest.fixture(params=COMMANDS)
def service(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    folder = tmp_path_factory.mktemp(request.param)
    print(f"\n{request.param}: the logs and the witness file are in {folder}")
    with (
        contextlib.closing(Cluster(folder)) as cluster,
        contextlib.closing(Service(COMMANDS[request.param], cluster, folder)) as service,
    ):
        yield service


def test_no_period_is_done_twice_or_lost(service: Service) -> None:
    one = service.start(1)
    service.works(ITEMS)
    first = service.stored()

    # The rename. The old process drains while there is no leader, and then it restarts.
    two = service.start(2)
    second = service.stored()
    assert set(second) == {"payments", "report", "load"}
    with service.leader_killed():
        stop(one)
        one = service.start(1)
    service.works(ITEMS)
    assert service.stored() == second
    stop(one)

    # A setting and an item are dropped, during an election.
    with service.leader_killed():
        three = service.start(3)
    dropped_at = time.time()
    third = service.stored()
    assert third["report"]["policies"] == third["load"]["policies"] != second["report"]["policies"]
    stop(two)
    two = service.start(2)
    service.works(ITEMS - {LYON})
    assert service.stored() == third
    assert service.done_until(LYON) <= dropped_at

    # The roll-back. Lyon makes up for its absence, and a restart of version 3 changes nothing.
    service.cluster("owner", "use", "billing", "2")
    with service.leader_killed():
        stop(three)
        three = service.start(3)
    service.works(ITEMS)
    assert service.stored() == second
    stop(three)

    # The rename is rolled back too. Meanwhile runs wait for a handler that no process has.
    stop(two)
    one = service.start(1)
    service.works(ITEMS - {("pay", "")})
    service.cluster("owner", "use", "billing", "1")
    service.works(ITEMS)
    assert service.stored() == first
    stop(one)
    judge(service)


def judge(service: Service) -> None:
    periods = sorted(service.periods("began"))
    assert periods == sorted(service.periods("ended")), "a run was cut off"
    assert {period[:2] for period in periods} == ITEMS
    assert {period.version for period in periods} == {1, 2, 3}
    neighbours = [(earlier, later) for earlier, later in itertools.pairwise(periods) if earlier[:2] == later[:2]]
    assert [(earlier, later) for earlier, later in neighbours if later.start < earlier.end] == [], "done twice"
    assert [(earlier, later) for earlier, later in neighbours if later.start > earlier.end] == [], "missing"

    states = Counter(run["state"] for run in service.cluster.json("run", "list", "--limit=0")["runs"])
    print(f"{len(periods)} periods, none twice and none missing; the ledger has {dict(states)}")
    assert set(states) <= {"SUCCEEDED", "MERGED", "DUE"}
