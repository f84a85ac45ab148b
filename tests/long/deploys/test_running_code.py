"""The schedules of a service follow its running code, under load, on three nodes with a cluster key.

1. Version 4 has the schedules ``pay``, ``report``, ``load`` and ``cleanup``. REPORT_EVERY is the report's interval.
2. Version 5 renames ``pay`` and its handler, removes ``cleanup``, adds ``digest``, and changes the report's payload.

The test starts and stops processes and kills leaders. After the setup it gives Belfry no command that writes.
ROLL_BACK_AFTER replaces the default of ``dispatch.roll_back_after``, as in ``ROLL_BACK_AFTER=18s``.
"""

import contextlib
import json
import os
import signal
import threading
import time
from collections import Counter
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

import pytest

from harness.python.times import until
from long.deploys.service import COMMANDS, ITEMS, Service, deployed, stop

CLEANUP = ("cleanup", "")
DIGEST = ("digest", "")
# The schedules of each version, its items, and the payload of its report.
VERSIONS = {
    4: ({"pay", "report", "load", "cleanup"}, ITEMS | {CLEANUP}, "csv"),
    5: ({"payments", "report", "load", "digest"}, ITEMS | {DIGEST}, "pdf"),
}
# Seconds after which a switch has failed. Each new leader begins its wait of a minute anew.
SWITCH_PATIENCE = 60 + 90


@pytest.fixture(params=COMMANDS)
def service(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    settings = ['notify.hosts=["127.0.0.1"]']
    if wait := os.environ.get("ROLL_BACK_AFTER"):
        settings.append(f"dispatch.roll_back_after={wait}")
    with deployed(request.param, tmp_path_factory, *settings) as service:
        yield service


@pytest.fixture
def messages(service: Service) -> Iterator[dict[str, Any]]:
    """The messages of a webhook channel by id, because a new leader may send one again."""
    messages: dict[str, Any] = {}

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            messages[message["id"]] = message
            with (service.folder / "messages").open("a") as file:
                print(json.dumps(message), file=file)
            self.send_response(204)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    with HTTPServer(("127.0.0.1", 0), Receiver) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        service.cluster.run("channel", "set", "ops", "--webhook", f"http://127.0.0.1:{server.server_port}")
        yield messages
        server.shutdown()


def test_the_schedules_follow_the_running_code(service: Service, messages: dict[str, Any]) -> None:
    def switches() -> list[str]:
        return [message["text"] for message in list(messages.values()) if message["event"] == "owner.switched"]

    def switched(number: int, count: int) -> None:
        """Waits until the set of this number is in force, and the channel has told of ``count`` switches."""
        began = time.monotonic()
        while in_force(service) != number:
            assert time.monotonic() - began < SWITCH_PATIENCE, service.cluster.run("owner", "get", "billing")
            time.sleep(1)
        print(f"set {number} is in force after {time.monotonic() - began:.0f} s")
        until(f"the channel has told of switch {count}", lambda: len(switches()) == count)
        assert f"version {number}" in switches()[-1]

    old = service.start(4)
    serves(service, number=1, version=4)

    # The rollout. The old process drains while there is no leader, and then it restarts.
    new = service.start(5)
    assert in_force(service) == 2
    with service.leader_killed():
        stop(old)
        old = service.start(4)
    serves(service, number=2, version=5)
    stop(old)
    serves(service, number=2, version=5)

    # The deploy tool rolls back, and the leader dies during the wait.
    old = service.start(4)
    stop(new)
    with service.leader_killed():
        service.works(ITEMS - {("pay", "")})
    switched(1, count=1)
    serves(service, number=1, version=4)

    # Only the configuration changes, during an election. A process with the old one restarts.
    with service.leader_killed():
        configured = service.start(4, REPORT_EVERY="2")
    stop(old)
    old = service.start(4)
    serves(service, number=3, version=4, every=2)
    stop(old)

    # Version 5 crashes before it has connected, which changes nothing.
    with crash_loop(service, "unconnected"):
        crashes(service, 5)
        serves(service, number=3, version=4, every=2)

    # Version 5 crashes after its set has come into force. The former set returns and stays, though the crashes go on.
    with crash_loop(service, "connected"):
        until("the set of the crashing version is in force", lambda: in_force(service) == 4)
        restarted = service.start(4, REPORT_EVERY="2")
        stop(configured)
        switched(3, count=2)
        with service.leader_killed():
            crashes(service, 10)
        assert in_force(service) == 3
    serves(service, number=3, version=4, every=2)

    # The rollout again. The set is known, so it comes into force once the old processes are gone.
    new = service.start(5, REPORT_EVERY="2")
    with service.leader_killed():
        stop(restarted)
    switched(4, count=3)
    serves(service, number=4, version=5, every=2)

    # The command fails for as long as the report is not clean.
    print(service.cluster.run("report"))
    stop(new)
    audit = service.cluster.ask("audit")["changes"]
    assert len([entry for entry in audit if entry["method"] == "FollowExecutors"]) == len(switches()) == 3
    states = Counter(run["state"] for run in service.cluster.ask("run", "list", "--limit=0")["runs"])
    print(*switches(), f"the ledger has {dict(states)}", sep="\n")
    periods = service.each_period_once()
    assert {period[:2] for period in periods} == ITEMS | {CLEANUP, DIGEST}
    print(f"{len(periods)} periods, none twice and none missing")


def in_force(service: Service) -> int:
    """The number that the cluster has given to the set in force."""
    return int(service.cluster.ask("owner", "get", "billing")["version"])


def serves(service: Service, number: int, version: int, every: int = 1) -> None:
    """Asserts that a set is in force, and that the runs have its schedules, its payload and its timing."""
    names, items, payload = VERSIONS[version]
    since = time.time()
    service.works(items)
    assert in_force(service) == number
    schedules = service.cluster.ask("schedule", "list")["schedules"]
    assert {schedule["name"].split("/")[-1] for schedule in schedules if schedule["state"] == "ACTIVE"} == names
    periods = [period for period in service.periods("ended") if period.end > since]
    assert {period[:2] for period in periods} == items
    assert {(period.payload, period.end % every) for period in periods if period.work == "report"} == {(payload, 0)}


def crashes(service: Service, count: int) -> None:
    """Waits for so many further crashes."""
    file = service.folder / "witness.crashes"
    file.touch()
    goal = len(file.read_text().split()) + count
    until(f"{count} processes have crashed", lambda: len(file.read_text().split()) >= goal)


@contextlib.contextmanager
def crash_loop(service: Service, when: str) -> Iterator[None]:
    """Restarts a crashing version 5 a second after each exit. gunicorn restarts its workers by itself."""
    ended = threading.Event()

    def supervise() -> None:
        while not ended.wait(1):
            process, _ = service.launch(5, REPORT_EVERY="2", CRASH=when)
            while process.poll() is None:
                if ended.wait(0.1):
                    os.killpg(process.pid, signal.SIGKILL)
                    process.wait()

    supervisor = threading.Thread(target=supervise)
    supervisor.start()
    try:
        yield
    finally:
        ended.set()
        supervisor.join()
