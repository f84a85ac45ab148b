"""Hourly schedules of each kind under a false clock. A test moves that clock, so it decides which hours run."""

import re
import shutil
import signal
from collections.abc import Iterable
from pathlib import Path

from harness.python.checkout import ROOT
from harness.python.cluster import TRUST_JUMPS, Cluster, Node, schedule_of
from harness.python.processes import freeze
from harness.python.times import DAY, HOUR, seconds, stamp, until
from harness.python.witness import Witness


def zone_data_day() -> int:
    found = re.search(r'const TZDATA_PUBLISHED.*"(\d{4}-\d\d-\d\d)"', (ROOT / "node/timing/src/zone.rs").read_text())
    assert found, "node/timing/src/zone.rs has no TZDATA_PUBLISHED"
    return seconds(f"{found[1]}T00:00:00Z")


# The day of all tests. Its zone data is fresh, whatever the real date is.
MIDNIGHT = zone_data_day() + 30 * DAY

SCHEDULES = {
    "tick": "--every 1h --owes latest",
    "pay": "--every 1h --owes each",
    "extract": "--every 1h --owes each",
    "load": "--after extract --owes each",
}


def hour(number: float) -> int:
    return MIDNIGHT + round(number * HOUR)


def hours(first: int, last: int) -> list[int]:
    return [hour(number) for number in range(first, last + 1)]


def manual(page: str, *commands: str) -> None:
    """Checks that a page of the manual has one line for each command, with its words in this order."""
    text = (ROOT / "docs" / page).read_text()
    for command in commands:
        pattern = ".*".join(map(re.escape, command.split()))
        assert re.search(pattern, text), f"docs/{page} does not have `{command}`"


class Clusters:
    """The clusters of one test: the fixture `clusters`."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.all: list[Cluster] = []

    def new(self, count: int, program: str | None = None) -> Cluster:
        """A cluster at 00:30 that has not started."""
        folder = self.folder / f"cluster-{len(self.all) + 1}"
        folder.mkdir()
        self.all.append(Cluster(folder, count, TRUST_JUMPS, program=program, own_hosts=True))
        self.all[-1].set_clock(hour(0.5))
        return self.all[-1]


class Shop:
    """A cluster at 00:30, with an executor and `SCHEDULES`. Those have the label `team=shop`."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.witness = cluster, Witness(cluster)
        # The schedules whose runs may stay due.
        self.paused: set[str] = set()
        cluster.found()
        self.executor = cluster.executor()
        for name, flags in SCHEDULES.items():
            self.witness.create(name, f"{flags} --label team=shop")

    def work(self, *numbers: int, also: Iterable[str] = ()) -> None:
        """Lets some hours strike. Each has its results in the log before the next one."""
        self.cluster.wait_for_executor()
        for number in numbers:
            self.cluster.set_clock(hour(number))
            for name in (*SCHEDULES, *also):
                self.witness.wait_for(name, hour(number))
            self.wait_until_idle()

    def wait_until_idle(self) -> None:
        until("all runs to end", lambda: set(map(schedule_of, self.cluster.rows("--state due,running"))) <= self.paused)

    def wait_for_rows(self, number: int) -> None:
        """Waits until the instants of an hour have their rows."""

        def has_rows() -> bool:
            rows = self.cluster.rows(f"--from {stamp(hour(number))}")
            return {"tick", "pay", "extract"} <= set(map(schedule_of, rows))

        until(f"the rows of hour {number}", has_rows)

    def copy_disks(self) -> None:
        """Copies all folders at one moment, as the snapshot of a datastore does."""
        for node in self.cluster.nodes:
            freeze(node.process)
        for node in self.cluster.nodes:
            shutil.copytree(node.data, copy_of(node))
        for node in self.cluster.nodes:
            node.process.send_signal(signal.SIGCONT)

    def set_disks_back(self) -> None:
        self.cluster.kill(self.cluster.nodes)
        for node in self.cluster.nodes:
            shutil.rmtree(node.data)
            copy_of(node).rename(node.data)

    def vouch(self, copied: int, lost: int, selection: str = "-N -") -> str:
        """Runs the hours from `lost` on, and records those from `copied` on as done. Returns the first command."""
        manual(
            "disaster-recovery.md",
            "belfry repair -N - --restored --from --reason --yes",
            "belfry repair -N - --restored --done --from --to --reason --yes",
        )
        since, at = stamp(hour(copied)), stamp(hour(lost))
        repair = f"repair {selection} --restored --from {at} --reason 'the old cluster had stopped' --yes"
        self.cluster.run(repair)
        self.cluster.run(f"repair {selection} --restored --done --from {since} --to {at} --reason 'it did this' --yes")
        return repair

    def wait_for_repairs(self) -> None:
        def has_ended() -> bool:
            return all(it["state"] == "COMPLETED" for it in self.cluster.ask("repairs list")["repairs"])

        until("the end of the repairs", has_ended)
        self.wait_until_idle()

    def check_each_hour_once(self, last: int) -> None:
        self.witness.check_nothing_twice()
        for name in ("pay", "extract", "load"):
            assert sorted(self.witness.instants(name)) == hours(1, last), name
        # One run of the default schedule may stand for several hours.
        ticks = self.witness.instants("tick")
        assert (min(ticks), max(ticks), self.witness.holes("tick")) == (hour(1), hour(last), [])
        self.witness.check_chain("extract", "load")


def copy_of(node: Node) -> Path:
    return node.data.with_suffix(".copy")
