"""Members get other addresses, a twin, or a replacement, while two schedules fire each second."""

import shutil
import signal

from conftest import Labs
from lab import Lab, Process, end, freeze, until
from shop import manual
from witness import Witness

SCHEDULES = {"tick": "--every 1s", "pay": "--every 1s --owes each --overlap-limit 1000 --misfire-limit 1000"}


def begin(labs: Labs) -> tuple[Lab, Witness, Process]:
    lab = labs.new(3)
    lab.found()
    witness, executor = Witness(lab), lab.executor()
    for name, flags in SCHEDULES.items():
        witness.create(name, flags)
    check_goes_on(lab, witness)
    return lab, witness, executor


def check_goes_on(lab: Lab, witness: Witness) -> None:
    """Waits for the runs of a coming second, and checks that each second up to it has run once."""
    coming = lab.now() + 1
    for name in SCHEDULES:
        witness.wait_for(name, coming)
    until("each second to have run", lambda: not any(witness.holes(name) for name in SCHEDULES))
    witness.check_nothing_twice()


def test_the_cluster_comes_back_when_all_addresses_change(labs: Labs) -> None:
    lab, witness, executor = begin(labs)
    voters, cluster = lab.voters(), lab.facts()["cluster_id"]
    ids = [voters[node.peer] for node in lab.nodes]
    end(executor)
    # All end at once, so that no leader can write a new address into the log.
    lab.kill(lab.nodes)
    for node in lab.nodes:
        node.move()
    lab.start(lab.nodes)
    lab.executor()

    moved = {node.peer: id for node, id in zip(lab.nodes, ids, strict=True)}
    until("the new addresses in the membership", lambda: lab.voters() == moved)
    assert lab.facts()["cluster_id"] == cluster
    check_goes_on(lab, witness)
    lab.wait_for_clean_report()
    lab.kill([lab.leader()])
    check_goes_on(lab, witness)


def test_a_copy_of_a_running_node_takes_nothing_over(labs: Labs) -> None:
    lab, witness, _ = begin(labs)
    voters, original, twin = lab.voters(), lab.followers()[0], lab.add_node()
    lab.nodes.remove(twin)
    freeze(original.process)
    shutil.copytree(original.data, twin.data)
    original.process.send_signal(signal.SIGCONT)
    original.wait_until_ready()
    twin.start()
    until("the refusal of the copy", lambda: "is a copy of its own" in twin.log())
    assert lab.voters() == voters

    # An election is the moment at which nodes look for moved members.
    victim = next(node for node in [lab.leader(), *lab.nodes] if node is not original)
    lab.kill([victim])
    check_goes_on(lab, witness)
    lab.start([victim])
    check_goes_on(lab, witness)
    assert lab.voters() == voters
    assert not twin.is_alive() or not twin.get("/readyz")
    assert not any("answers at a new address" in node.log() for node in lab.founders)


def test_a_replaced_voter_is_named_with_the_command_that_removes_it(labs: Labs) -> None:
    lab, witness, _ = begin(labs)
    dead = lab.followers()[0]
    dead_id = lab.voters()[dead.peer]
    lab.kill([dead])

    def first_command() -> str | None:
        return lab.wait_for_cause("NODE_AWAY")["steps"][0].get("command") or None

    assert first_command() is None
    replacement = lab.add_node()
    lab.start([replacement])
    lab.wait_for_voters(4)

    command = f"belfry cluster remove {dead_id}"
    until("the command as the first step", lambda: first_command() == command)
    assert command in lab.status()
    manual("operations.md", "belfry cluster remove")
    lab.run(command.removeprefix("belfry "))
    assert set(lab.voters()) == {node.peer for node in lab.nodes if node is not dead}
    lab.wait_for_end_of("NODE_AWAY")

    # With four voters, this second loss would have stopped all runs.
    lab.kill([next(node for node in lab.founders if node is not dead)])
    check_goes_on(lab, witness)
