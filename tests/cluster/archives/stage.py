"""Stages half a year of a monthly payout under a false clock, and exports it.

| instant in 2026 | its story |
|---|---|
| 25 February | it succeeds |
| 25 March | it fails, and anna pays by hand in April |
| 25 April | its executor dies, and ben gives the verdict after the next export |
| 25 May | it fails, and anna edits the schedule and repairs it |
| 25 June | the node is down, and the run of July stands for it |
| 25 August | it succeeds, and the cluster is then restored from a snapshot of 20 August |

The schedule of the same name in the namespace `other` fails each month.

Each release whose files differ adds a folder to `frozen/`, and no folder there ever changes:

    tests/run tests/cluster/archives/stage.py tests/cluster/archives/frozen/level-N
"""

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.python.cluster import Cluster, temporary
from harness.python.processes import Process, end
from harness.python.times import seconds, until


class Shop:
    """One node with a key and its executor, which run only now and then."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.folder, self.node = cluster, cluster.folder, cluster.nodes[0]

    @contextmanager
    def on(self, moment: str) -> Iterator[None]:
        """Runs the node from a moment of 2026 on."""
        self.cluster.set_clock(seconds(f"2026-{moment}Z"))
        self.cluster.start([self.node])
        yield
        end(self.node.process)

    @contextmanager
    def executor(self) -> Iterator[Process]:
        executor = self.cluster.launch("executor", "executor --name=worker")
        yield executor
        end(executor)

    def wait_for_run(self, day: str, state: str, schedule: str = "billing/payout") -> None:
        def is_listed() -> bool:
            return f"/2026{day}T" in self.cluster.run("run", "list", schedule, f"--state={state}", "--output=name")

        until(f"the run of {day} to be {state}", is_listed)

    def export(self, archive: Path) -> None:
        self.cluster.run("archive", "export", str(archive), "--name=history", account="archive")


def live_a_year(shop: Shop, archive: Path) -> None:
    cluster = shop.cluster
    payout, bank = "billing/payout", shop.folder / "bank"
    monthly = ["--cron=0 6 25 * *", "--owes=each", "--misfire=coalesce", "--lease=5s"]
    with shop.on("02-10T09:00:00"):
        for name, right in [("anna", "--edit=billing"), ("ben", "--run=billing"), ("archive", "--view=*")]:
            cluster.add_account(name, right)
        cluster.run("schedule", "create", payout, *monthly, "--command=. ./bank", account="anna")
        cluster.run("schedule", "create", "other/payout", *monthly, "--command=false")
        shop.export(archive)

    bank.write_text("true")
    with shop.on("02-25T06:00:01"), shop.executor():
        shop.wait_for_run("0225", "succeeded")

    bank.write_text("false")
    with shop.on("03-25T06:00:01"), shop.executor():
        shop.wait_for_run("0325", "failed")
        shop.wait_for_run("0325", "failed", "other/payout")
        shop.export(archive)
    with shop.on("04-01T10:00:00"):
        cluster.run("repair", payout, "--done", "--reason=paid by hand", "--yes", account="anna")

    bank.write_text("touch begun; read -r line < fifo")
    os.mkfifo(shop.folder / "fifo")
    with shop.on("04-25T06:00:01"), shop.executor() as executor:
        until("the payout to begin", (shop.folder / "begun").exists)
        # The command ends with the last writer of its pipe.
        with open(shop.folder / "fifo", "r+b", buffering=0):
            executor.kill()
            shop.wait_for_run("0425", "unknown")
        shop.export(archive)
        cluster.run(
            "run", "resolve", f"{payout}/20260425T060000Z", "--did-run", "--reason=the bank has it", account="ben"
        )

    bank.write_text("false")
    with shop.on("05-25T06:00:01"), shop.executor():
        shop.wait_for_run("0525", "failed")
        cluster.run("schedule", "update", payout, "--command=true", account="anna")
        cluster.run("repair", payout, "--reason=the command is fixed", "--yes", "--wait", account="anna")

    # Only an instant that is late takes in the one before it.
    with shop.on("07-25T07:00:00"):
        # An executor that is there before the row of July would run June on its own.
        shop.wait_for_run("0625", "merged")
        with shop.executor():
            shop.wait_for_run("0725", "succeeded")
    with shop.on("08-20T02:00:00"):
        cluster.run("cluster", "snapshot", "save", "august.snapshot")
    with shop.on("08-25T06:00:01"), shop.executor():
        shop.wait_for_run("0825", "succeeded")
        shop.export(archive)

    cluster.set_clock(seconds("2026-08-26T09:00:00Z"))
    shop.node.data = shop.folder / "restored"
    addresses = [f"--api={shop.node.api}", f"--peer={shop.node.peer}"]
    cluster.run("cluster", "snapshot", "restore", "august.snapshot", "--data=restored", "--node-id=1", *addresses)
    with shop.on("08-26T09:05:00"):
        cluster.run("cluster", "resume")
        shop.wait_for_run("0825", "skipped")
        shop.export(archive)


if __name__ == "__main__":
    with temporary(1) as staged:
        live_a_year(Shop(staged), Path(sys.argv[1]).resolve())
