"""Three nodes with a key, the hosts around them, and the witness of their jobs."""

import http.client
import json
import os
import sys
import time
import traceback
from collections import Counter
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from harness.python.cli import Json
from harness.python.cluster import ADMIN, TRUST_JUMPS, Cluster
from harness.python.times import PATIENCE, seconds, stamp, until
from hosts.cron.hosts import Host

IS_LONG = bool(os.environ.get("HAND_OVER_LONG"))
TAKE = "--take-over"
GIVE = "--give-back"


def note(text: str) -> None:
    """Adds a line to the story of a test. pytest shows it after a failure, or with -s."""
    sys.stdout.write(f"{stamp(time.time())} {text}\n")


def sleep_until(at: float) -> None:
    time.sleep(max(0, at - time.time()))


def next_instant(period: int) -> int:
    return (int(time.time()) // period + 1) * period


def side_by_side(stories: Mapping[str, Callable[[], None]]) -> None:
    """Runs each function in a thread, and reports all that fail."""
    with ThreadPoolExecutor(len(stories)) as threads:
        ends = {name: threads.submit(story) for name, story in stories.items()}
    errors = {name: error for name, end in ends.items() if (error := end.exception())}
    assert not errors, "\n".join(f"{name}: {''.join(traceback.format_exception(it))}" for name, it in errors.items())


class Start(NamedTuple):
    """A line of witness.sh."""

    job: str
    host: str
    user: str
    # Only Belfry gives a window.
    window_start: str
    time: str
    # The folder, the variable GREETING and the input.
    surroundings: str

    def instants(self, period: int) -> range:
        if self.window_start:
            return range((seconds(self.window_start) // period + 1) * period, seconds(self.time) + 1, period)
        instant = int(self.time) // period * period
        return range(instant, instant + 1)


class Job(NamedTuple):
    """A line or a timer that calls `witness NAME` in each period of so many seconds."""

    host: Host
    name: str
    user: str
    period: int = 60

    def starts(self) -> list[Start]:
        lines = self.host.path("/var/lib/witness/starts").read_text().split("\n")[:-1]
        return [Start(*line.split("|")) for line in lines if line.startswith(f"{self.name}|")]

    def instants(self) -> list[int]:
        return sorted(instant for start in self.starts() for instant in start.instants(self.period))

    def open_starts(self) -> int:
        ends = self.host.path("/var/lib/witness/ends").read_text().split().count(self.name)
        return len(self.starts()) - ends

    def wait_for(self, instant: int, by_belfry: bool) -> None:
        def look() -> list[Start]:
            return [start for start in self.starts() if instant in start.instants(self.period)]

        sleep_until(instant)
        for start in until(f"{self.name} to run for {stamp(instant)}", look):
            assert bool(start.window_start) == by_belfry, f"the wrong scheduler has started {start}"

    def check(self, first: int, last: int, may_lack: range = range(0)) -> None:
        """Checks that each instant has run once and to its end, on its host, as its user, and always alike."""
        until(f"{self.name} to reach {stamp(last)}", lambda: max(self.instants(), default=0) >= last)
        until(f"the end of all starts of {self.name}", lambda: self.open_starts() == 0)
        starts, counts = self.starts(), Counter(self.instants())
        story = "\n".join(map(str, starts))
        doubled = [stamp(instant) for instant, count in counts.items() if count > 1]
        assert not doubled, f"{self.name} has run twice for {doubled}:\n{story}"
        lost = [stamp(it) for it in range(first, last + 1, self.period) if it not in counts and it not in may_lack]
        assert not lost, f"{self.name} has not run for {lost}:\n{story}"
        assert {(start.host, start.user) for start in starts} == {(self.host.name, self.user)}, story
        assert len({start.surroundings for start in starts}) == 1, story


class Company:
    def __init__(self, folder: Path) -> None:
        self.cluster = Cluster(folder, 3, TRUST_JUMPS, own_hosts=True)
        # All jobs start at the full minute. On a busy machine, that must not look like a lost leader.
        self.cluster.settings += ["raft.heartbeat_ms=500", "raft.election_min_ms=4000", "raft.election_max_ms=6000"]
        self.hosts: list[Host] = []

    def add_host(self, name: str, machine: str = "") -> Host:
        self.hosts.append(Host(self.cluster, name, machine or name))
        return self.hosts[-1]

    def found(self) -> None:
        """Starts the cluster. Root on each host logs in with an account that may only edit the namespace cron."""
        self.cluster.found()
        token = self.add_account("operations", "cron")
        for host in self.hosts:
            host.log_in(token)

    def add_account(self, name: str, namespace: str) -> str:
        self.cluster.run(f"account set {name} --edit {namespace}")
        return self.cluster.run(f"account token {name}").strip()

    def wait_for_executors(self, count: int) -> None:
        until(f"{count} executors", lambda: len(self.cluster.call("executor list -o name").stdout.split()) == count)

    def schedules(self, word: str = "") -> list[Json]:
        """The schedules in the namespace cron with this word in their names. It asks by REST, which is cheap."""

        def look() -> Json | None:
            for node in self.cluster.nodes:
                connection = http.client.HTTPConnection(node.web, timeout=PATIENCE)
                try:
                    path = f"/v1/namespaces/cron/schedules?page_size=1000&filter={word}"
                    connection.request("GET", path, headers={"authorization": f"Bearer {self.cluster.tokens[ADMIN]}"})
                    answer = connection.getresponse()
                    assert answer.status not in range(400, 500), answer.read()
                    if answer.status == 200:
                        return {"schedules": [], **json.load(answer)}
                except OSError, http.client.HTTPException:
                    pass
                finally:
                    connection.close()
            return None

        return list(until("a list of the schedules", look)["schedules"])

    def close(self) -> None:
        for host in self.hosts:
            host.close()
        self.cluster.close()
