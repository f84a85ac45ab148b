"""The work that train.py and compare.py give to a cluster."""

import json
import sys
import time
from collections.abc import Callable

from cluster import CallFailure, Cluster

# Each try of a benchmark divides its size by the next of these, until the machine keeps up.
DIVISORS = (1, 3, 9, 27)


def storm(cluster: Cluster, due: int) -> None:
    """Runs many schedules at one instant, which leaves time to create 2500 a second."""

    def words(divisor: int) -> list[str]:
        at = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 2 + divisor + due / 2500))
        return ["storm", f"--due={due // divisor}", "--executors=2", f"--at={at}", "--patience=2m"]

    bench(cluster, words)


def crud(cluster: Cluster, count: int) -> None:
    """Creates, reads, changes and deletes schedules: `count` by 64 callers, and five times as many in batches."""

    def words(divisor: int) -> list[str]:
        return ["crud", f"--count={count // divisor}", "--concurrency=64", f"--bulk={5 * count // divisor}"]

    bench(cluster, words)


def everyday(cluster: Cluster, namespace: str, count: int) -> None:
    """Uses features that the benchmarks leave out: cron, time zones, commands, items, links, failures and repair.

    The schedules and their rows stay.
    """

    def call(*words: str) -> str:
        return cluster.call(*words, f"--namespace={namespace}")

    schedules = [
        {
            "name": f"report-{n}",
            "labels": {"team": f"team-{n % 7}"},
            "timing": {"include": [{"cron": {"expression": f"{n % 60} {n % 24} * * 1-5"}}], "time_zone": "Europe/Rome"},
            "target": {"command": {"shell": f"echo {n}"}},
        }
        for n in range(count)
    ]
    (cluster.folder / "schedules.json").write_text(json.dumps(schedules))
    call("apply", "-f", "schedules.json")

    def lyon_has(states: str) -> bool:
        return bool(call("run", "list", "post@lyon", f"--state={states}", "--output=name"))

    # Lyon fails until it is repaired.
    command = '[ "$BELFRY_ITEM" = berlin ] || [ "$BELFRY_BACKFILL" = true ]'
    yearly = "--cron=0 0 1 1 *"
    call("schedule", "create", "post", yearly, "--each=berlin,lyon", "--owes=each", "--command", command)
    call("schedule", "create", "close", "--after=post", "--owes=each", "--command=echo closed")
    call("schedule", "set", "post", "--every=1s")
    cluster.wait_until("a run fails", lambda: lyon_has("failed"))
    call("schedule", "set", "post", yearly)
    cluster.wait_until("the runs have ended", lambda: not lyon_has("due,running"))
    call("repair", "post", "--reason=the database is back", "--yes", "--wait")


def bench(cluster: Cluster, words: Callable[[int], list[str]]) -> None:
    """Repeats a benchmark that ends before its figures. One that prints them and fails has missed or doubled runs."""
    for divisor in DIVISORS:
        try:
            cluster.call("bench", "--yes", *words(divisor))
            return
        except CallFailure as failure:
            if failure.output or divisor == DIVISORS[-1]:
                raise
            print(f"trying again: {failure}", file=sys.stderr)
