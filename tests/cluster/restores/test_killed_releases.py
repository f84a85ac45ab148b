"""This build goes on with the folders or the snapshot of three killed nodes of each release. No run starts twice.

tests/harness/releases/record-killed.sh has the schedules, and their story up to here.
"""

import json
import shutil
import subprocess
from pathlib import Path

import pytest

from harness.python.checkout import RELEASES
from harness.python.cli import Json
from harness.python.cluster import Cluster, schedule_of
from harness.python.shop import Clusters
from harness.python.times import until
from harness.python.witness import Witness

RECORDINGS = sorted(RELEASES.glob("*-killed.tar.gz"))
assert len(RECORDINGS) >= 6, "feature levels 5 to 10 are recorded"
each_release = pytest.mark.parametrize("recording", RECORDINGS, ids=lambda path: path.name.split("-")[0])
# The seconds from the last start of the recording to the start of this build.
OUTAGE = 15


def unpack(cluster: Cluster, recording: Path) -> Witness:
    """The files replace the cluster's key, if the release had one."""
    subprocess.run(["tar", "-xzf", recording, "--no-same-owner"], cwd=cluster.folder, check=True)
    witness = Witness(cluster)
    cluster.set_clock(max(start.window_end for start in witness.starts("tick")) + OUTAGE)
    return witness


def recorded(cluster: Cluster, what: str) -> list[Json]:
    return list(json.loads((cluster.folder / what).read_text())[what])


def steady(witness: Witness) -> list[str]:
    """The schedules that give each instant a run. Chains and items are there from feature level 7 on."""
    return [name for name in witness.names() if name not in ("paused", "doomed", "yearly", "slow")]


def check_schedules(cluster: Cluster) -> None:
    """Checks the definitions against the list of the release, and that its token logs in."""
    fields = ("uid", "timing", "target", "labels", "state", "after", "each")
    found = {it["name"]: it for it in cluster.ask("schedule list -N -")["schedules"]}
    released = {it["name"]: it for it in recorded(cluster, "schedules")}
    assert found.keys() == released.keys()
    for name, schedule in released.items():
        assert [found[name].get(field) for field in fields] == [schedule.get(field) for field in fields]
    if (token := cluster.folder / "token").exists():
        cluster.tokens["ann"] = token.read_text().strip()
        assert "ann" in cluster.run("whoami", account="ann")


def check_goes_on(cluster: Cluster, witness: Witness) -> None:
    """Starts an executor, and checks that only the steady schedules run, and each period at most once."""
    names, before = steady(witness), len(witness.starts())
    assert {"tick", "failing", "orders", "added"} <= set(names)
    cluster.executor()
    now = cluster.now()
    for name in names:
        witness.wait_for(name, now)
    until("the lease of `slow` to end", lambda: [it["state"] for it in cluster.rows("slow")] == ["UNKNOWN"])
    assert {start.schedule for start in witness.starts()[before:]} == set(names)
    witness.check_nothing_twice()

    def is_raised() -> bool:
        understood = {member.get("feature_level") for member in cluster.ask("cluster members")["members"]}
        return understood == {cluster.facts()["feature_level"]}

    until("the feature level of this build", is_raised)


@each_release
def test_three_killed_nodes_go_on(clusters: Clusters, recording: Path) -> None:
    cluster = clusters.new(3)
    witness = unpack(cluster, recording)
    # The former leader comes last, so the entries that only it has are replaced.
    *majority, last = sorted(cluster.nodes, key=lambda it: int(it.data.with_suffix(".digest").read_text().split()[0]))
    cluster.start(majority)
    cluster.start([last])
    cluster.add_accounts()
    check_schedules(cluster)
    states = {row["name"]: row["state"] for row in cluster.rows("-N -")}
    ended = [row for row in recorded(cluster, "runs") if row["state"] in ("SUCCEEDED", "FAILED")]
    assert len(ended) > 30
    assert [states.get(row["name"]) for row in ended] == [row["state"] for row in ended]

    check_goes_on(cluster, witness)

    def lost() -> set[tuple[str, str, str]]:
        """The holes of the witness. A run that had begun in the log, and not yet in the executor, is UNKNOWN."""
        holes = {(name, *hole) for name in steady(witness) for hole in witness.holes(name)}
        unknown = cluster.rows("-N - --state unknown")
        return holes - {(schedule_of(it), it["window_start_time"], it["nominal_time"]) for it in unknown}

    until("each period to have run", lambda: not lost())
    witness.check_nothing_twice()


@each_release
def test_a_snapshot_goes_on(clusters: Clusters, recording: Path) -> None:
    """The witness has starts that the snapshot does not know."""
    cluster = clusters.new(1)
    witness, (node,) = unpack(cluster, recording), cluster.nodes
    shutil.rmtree(node.data)
    cluster.run(f"cluster snapshot restore snapshot --data {node.name} --node-id 1 --api {node.api} --peer {node.peer}")
    cluster.found()
    cluster.run("cluster resume")
    check_schedules(cluster)
    check_goes_on(cluster, witness)
