"""Tries an upgrade as docs/upgrades.md says: under load with a held level, back to the release, and for good.

Each of three nodes has an executor beside it, which changes its program with it. It needs libfaketime.
"""

import argparse
import json
import signal
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import count

from harness.python.checkout import binary, released_binary
from harness.python.cli import Json
from harness.python.cluster import TRUST_JUMPS, Cluster, Node, temporary
from harness.python.processes import Process, end
from harness.python.shop import Shop, hour, manual
from harness.python.times import PATIENCE, until
from harness.python.witness import Witness

HOLD = {"BELFRY_HOLD_FEATURE_LEVEL": "true"}
# With these limits no period is merged or dropped while a slow machine catches up.
EACH = "--owes each --overlap buffer-all --overlap-limit 1000 --misfire fire-all --misfire-limit 1000"
ITEMS = [f"branch-{number}" for number in range(30)]
PLAIN = [f"tick-{number}" for number in range(11)]
CHAINS = [(f"extract-{number}", f"load-{number}", f"publish-{number}") for number in range(3)]
# Each of these runs once a second.
STEADY = [*PLAIN, *(f"post@{item}" for item in ITEMS), *(name for chain in CHAINS for name in chain)]
# Seconds of plain load between two rounds of changes.
CALM_FOR = 10
TOKEN = "hunter2"


@contextmanager
def receiver(messages: list[Json]) -> Iterator[str]:
    """Gives the address of a webhook that adds to `messages`."""

    class Hook(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            messages.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(204)
            self.end_headers()

        def log_message(self, format: str, *args: object) -> None:
            """Keeps the requests out of the output."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Hook) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


def replace(node: Node, program: str, how: signal.Signals = signal.SIGTERM) -> None:
    """Restarts a node with a program. The variable stays for the older one, as it does in `node.env`."""
    end(node.process, how)
    node.program, node.environment = program, HOLD
    node.cluster.start([node])


def levels(cluster: Cluster) -> tuple[int, int]:
    """The level in force, and the one that is held, or 0."""
    status = cluster.facts()
    return status["feature_level"], status.get("held_feature_level", 0)


class Load:
    """Fifty runs a second on a cluster of the release, and the changes that people make meanwhile."""

    def __init__(self, cluster: Cluster, hook: str, messages: list[Json]) -> None:
        self.cluster, self.witness, self.messages, self.rounds = cluster, Witness(cluster), messages, count(1)
        self.began_at = time.monotonic()
        cluster.settings = [f"notify.hosts={hook}"]
        cluster.found()
        cluster.run(f"channel set ops --cluster --webhook http://{hook}/")
        cluster.run(f"channel set team --webhook http://{hook}/")
        self.executors = {node: self.start_executor(node) for node in cluster.nodes}
        self.witness.create("post", f"--every 1s {EACH} --each {','.join(ITEMS)}")
        cluster.run(f"schedule create ping --cron @yearly --url http://{hook}/?{TOKEN}")
        for name in PLAIN:
            self.witness.create(name, "--every 1s")
        for extract, load, publish in CHAINS:
            self.witness.create(extract, f"--every 1s {EACH}")
            self.witness.create(load, f"--after {extract} {EACH}")
            self.witness.create(publish, f"--after {load} {EACH}")

    def start_executor(self, node: Node) -> Process:
        """Starts the executor of a node's host, with the program of that node."""
        others = self.cluster.ready_executors()
        executor = self.cluster.executor(f"beside-{node.name}", ["--slots=32"], node.program)
        until(f"the executor beside {node.name}", lambda: self.cluster.ready_executors() - others)
        return executor

    def restart_executor(self, node: Node) -> None:
        end(self.executors[node])
        assert self.executors[node].returncode == 0
        self.executors[node] = self.start_executor(node)

    def change(self) -> None:
        """Edits schedules, and repairs a failure that the channel has reported."""
        cluster, number = self.cluster, next(self.rounds)
        cluster.run(f"schedule set {PLAIN[number % len(PLAIN)]} --label round={number}")
        cluster.run(f"schedule set post --description 'round {number}'")
        self.witness.create(f"kept-{number}", "--cron @yearly --owes each")
        cluster.run(f"schedule trigger kept-{number} --wait")
        cluster.run(f"schedule pause kept-{number} --reason done")

        # Each round has its own schedule, because a new leader may repeat a message, or continue an incident.
        flaky = f"flaky-{number:04}"

        def has_heard(event: str) -> bool:
            return any(it["event"] == event and flaky in json.dumps(it) for it in self.messages)

        self.witness.create(flaky, f"--every 1s {EACH}", before="test ! -e down && ")
        self.witness.wait_for(flaky, cluster.now())
        (cluster.folder / "down").touch()
        until("the channel to report the failure", lambda: has_heard("incident.opened"))
        (cluster.folder / "down").unlink()
        self.witness.wait_for(flaky, cluster.now() + 1)
        assert self.witness.holes(flaky)
        cluster.run(f"repair {flaky} --reason 'round {number}' --yes --wait")
        until("the channel to report the recovery", lambda: has_heard("incident.resolved"))
        assert not self.witness.holes(flaky)
        cluster.run(f"schedule delete {flaky} --dismiss --yes")

    def check(self, step: str) -> None:
        """Checks that each second up to now has run once, and in the order of its chain."""
        now, witness = self.cluster.now(), self.witness
        for name in STEADY:
            witness.wait_for(name, now)
        until("each second to have run", lambda: not any(witness.holes(name) for name in STEADY))
        witness.check_nothing_twice()
        for extract, load, publish in CHAINS:
            witness.check_chain(extract, load)
            witness.check_chain(load, publish)
        print(f"{time.monotonic() - self.began_at:5.0f} s {len(witness.starts()):7} runs  {step}", flush=True)

    def record(self) -> tuple[str, list[Json], list[Json]]:
        """The definitions, the audit, and the runs by hand."""
        triggered = [
            row for name in self.witness.names() if name.startswith("kept-") for row in self.cluster.rows(name)
        ]
        return self.cluster.run("export"), self.cluster.ask("audit -N -")["changes"], triggered


def try_under_load(released: str, new: str, seconds: int) -> None:
    messages: list[Json] = []
    with receiver(messages) as hook, temporary(3, TRUST_JUMPS, program=released, own_hosts=True) as cluster:
        load = Load(cluster, hook, messages)
        load.change()
        old_level, _ = levels(cluster)
        load.check(f"the release works at level {old_level}")

        cluster.run("cluster snapshot save before-upgrade.snapshot")
        for node in [*cluster.followers(), cluster.leader()]:
            replace(node, new)
            load.check(f"{node.name} has the new program")
            load.restart_executor(node)
            load.check(f"the executor beside {node.name} has the new program")

        ends_at = time.monotonic() + seconds
        for number in count(1):
            # People use the CLIs of both releases.
            cluster.program = new if number % 2 else released
            load.change()
            cluster.run(f"cluster snapshot save trial-{number}.snapshot")
            cluster.program = released
            assert cluster.ask(f"cluster snapshot verify trial-{number}.snapshot")["feature_level"] == old_level
            replace(cluster.leader(), new, signal.SIGKILL)
            time.sleep(max(0, min(CALM_FOR, ends_at - time.monotonic())))
            cluster.program = new
            level, new_level = levels(cluster)
            assert level == old_level < new_level
            assert TOKEN in cluster.run("export"), "a leader of the release would store a mask"
            load.check(f"round {number}: edits, a repair, a snapshot and a killed leader, with level {new_level} held")
            if time.monotonic() >= ends_at:
                break

        cluster.program = released
        before = load.record()
        for node, how in zip(cluster.nodes, (signal.SIGKILL, signal.SIGTERM, signal.SIGKILL), strict=True):
            replace(node, released, how)
            load.check(f"{node.name} has the release again, after {how.name}")
            load.restart_executor(node)
            load.check(f"the executor beside {node.name} has the release again")
        # Only the leader answers, so each node leads once.
        for id in cluster.voters().values():
            until(f"node {id} to lead", partial(leads, cluster, id))
            definitions, audit, triggered = load.record()
            assert (definitions, triggered) == (before[0], before[2])
            assert audit[-len(before[1]) :] == before[1]
        load.change()
        cluster.wait_for_clean_report()
        load.check(f"each node has all definitions and {len(before[1])} entries of the audit")

        for node in [*cluster.followers(), cluster.leader()]:
            replace(node, new)
        cluster.program = new
        assert levels(cluster) == (old_level, new_level)
        cluster.run("cluster raise-level")
        # The status is that of the asked node, which may still be catching up.
        until("the new level", lambda: levels(cluster) == (new_level, 0))
        assert TOKEN not in cluster.run("export")
        load.change()
        load.check(f"the executors of the release work at level {new_level}")
        # The changelog's step. These jobs read their windows.
        for name in PLAIN:
            cluster.run(f"schedule set {name} --owes latest")
        for node in cluster.nodes:
            load.restart_executor(node)
        load.change()
        cluster.wait_for_clean_report()
        load.check(f"level {new_level} is in force")

        node = cluster.followers()[0]
        end(node.process)
        node.program = released
        node.start()
        assert node.process.wait(PATIENCE) > 0
        replace(node, new)
        load.check("the release has refused to start, and has damaged nothing")
        print("The channel got", dict(Counter(message["event"] for message in messages)))


def leads(cluster: Cluster, id: str) -> bool:
    cluster.call(f"cluster transfer-leader --to {id}")
    return str(cluster.facts().get("leader_id")) == id


def hold_for_a_week(released: str, new: str) -> None:
    with temporary(3, TRUST_JUMPS, program=released, own_hosts=True) as cluster:
        cluster.set_clock(hour(0.5))
        shop = Shop(cluster)
        shop.work(1)
        ids, (old_level, _) = cluster.voters(), levels(cluster)
        cluster.program = new

        def check_refused(node: Node, reason: str) -> None:
            done = cluster.call("cluster raise-level")
            assert done.returncode != 0
            assert f"node {ids[node.peer]} {reason}" in " ".join(done.stderr.split()), done.stderr
            assert levels(cluster)[0] == old_level

        first, second, last = cluster.nodes
        replace(first, new)
        replace(second, new)
        until("a new program to lead", partial(leads, cluster, ids[first.peer]))
        check_refused(last, f"understands only level {old_level}")
        end(last.process)
        check_refused(last, "does not answer")
        replace(last, new)
        until("the hold in the audit", lambda: "HoldFeatureLevel" in cluster.run("audit -N - --output json"))
        shop.work(2)

        def go_to(number: int) -> None:
            cluster.set_clock(hour(number))
            shop.witness.wait_for("tick", hour(number))

        # The hold has begun at 01:00.
        go_to(7 * 24)
        assert "LEVEL_HELD" not in cluster.causes()
        go_to(7 * 24 + 2)
        concern = cluster.wait_for_cause("LEVEL_HELD")
        assert concern["can_wait"]
        assert concern["steps"][0]["command"] == "belfry cluster raise-level"
        cluster.kill(cluster.nodes)
        cluster.start(cluster.nodes)
        assert cluster.wait_for_cause("LEVEL_HELD")["since"] == concern["since"]

        cluster.run("cluster raise-level")
        cluster.wait_for_end_of("LEVEL_HELD")
        until("the new level", lambda: levels(cluster)[0] > old_level)
        go_to(7 * 24 + 3)
        shop.witness.check_nothing_twice()
        print("raise-level waits for an old or absent node, and LEVEL_HELD comes after a week, also across a restart")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=600, help="time under load with the level held")
    arguments = parser.parse_args()
    released, new = released_binary(), binary()
    manual("upgrades.md", "BELFRY_HOLD_FEATURE_LEVEL=true", "belfry cluster raise-level")
    hold_for_a_week(released, new)
    try_under_load(released, new, arguments.seconds)
    print("PASSED")


if __name__ == "__main__":
    main()
