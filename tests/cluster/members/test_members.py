"""Members get other addresses, a twin, or a replacement, while two schedules fire each second."""

import shutil
import signal

from harness.python.cluster import Cluster
from harness.python.processes import Process, end, freeze
from harness.python.shop import Clusters, manual
from harness.python.times import until
from harness.python.witness import Witness

SCHEDULES = {
    "tick": "--every 1s --owes latest",
    "pay": "--every 1s --owes each --overlap-limit 1000 --misfire-limit 1000",
}


def begin(clusters: Clusters) -> tuple[Cluster, Witness, Process]:
    cluster = clusters.new(3)
    cluster.found()
    witness, executor = Witness(cluster), cluster.executor()
    for name, flags in SCHEDULES.items():
        witness.create(name, flags)
    check_goes_on(cluster, witness)
    return cluster, witness, executor


def check_goes_on(cluster: Cluster, witness: Witness) -> None:
    """Waits for the runs of a coming second, and checks that each second up to it has run once."""
    coming = cluster.now() + 1
    for name in SCHEDULES:
        witness.wait_for(name, coming)
    until("each second to have run", lambda: not any(witness.holes(name) for name in SCHEDULES))
    witness.check_nothing_twice()


def test_the_cluster_comes_back_when_all_addresses_change(clusters: Clusters) -> None:
    cluster, witness, executor = begin(clusters)
    voters, cluster_id = cluster.voters(), cluster.facts()["cluster_id"]
    ids = [voters[node.peer] for node in cluster.nodes]
    end(executor)
    # All end at once, so that no leader can write a new address into the log.
    cluster.kill(cluster.nodes)
    for node in cluster.nodes:
        node.move()
    cluster.start(cluster.nodes)
    cluster.executor()

    moved = {node.peer: id for node, id in zip(cluster.nodes, ids, strict=True)}
    until("the new addresses in the membership", lambda: cluster.voters() == moved)
    assert cluster.facts()["cluster_id"] == cluster_id
    check_goes_on(cluster, witness)
    cluster.wait_for_clean_report()
    cluster.kill([cluster.leader()])
    check_goes_on(cluster, witness)


def test_a_copy_of_a_running_node_takes_nothing_over(clusters: Clusters) -> None:
    cluster, witness, _ = begin(clusters)
    voters, original, twin = cluster.voters(), cluster.followers()[0], cluster.add_node()
    cluster.nodes.remove(twin)
    freeze(original.process)
    shutil.copytree(original.data, twin.data)
    original.process.send_signal(signal.SIGCONT)
    original.wait_until_ready()
    twin.start()
    until("the refusal of the copy", lambda: "is a copy of its own" in twin.log())
    assert cluster.voters() == voters

    # An election is the moment at which nodes look for moved members.
    victim = next(node for node in [cluster.leader(), *cluster.nodes] if node is not original)
    cluster.kill([victim])
    check_goes_on(cluster, witness)
    cluster.start([victim])
    check_goes_on(cluster, witness)
    assert cluster.voters() == voters
    assert not twin.is_alive() or not twin.get("/readyz")
    assert not any("answers at a new address" in node.log() for node in cluster.founders)


def test_a_replaced_voter_is_named_with_the_command_that_removes_it(clusters: Clusters) -> None:
    cluster, witness, _ = begin(clusters)
    dead = cluster.followers()[0]
    dead_id = cluster.voters()[dead.peer]
    cluster.kill([dead])

    def first_command() -> str | None:
        return cluster.wait_for_cause("NODE_AWAY")["steps"][0].get("command") or None

    assert first_command() is None
    replacement = cluster.add_node()
    cluster.start([replacement])
    cluster.wait_for_voters(4)

    command = f"belfry cluster remove {dead_id}"
    until("the command as the first step", lambda: first_command() == command)
    assert command in cluster.status()
    manual("operations.md", "belfry cluster remove")
    cluster.run(command.removeprefix("belfry "))
    assert set(cluster.voters()) == {node.peer for node in cluster.nodes if node is not dead}
    cluster.wait_for_end_of("NODE_AWAY")

    # With four voters, this second loss would have stopped all runs.
    cluster.kill([next(node for node in cluster.founders if node is not dead)])
    check_goes_on(cluster, witness)
