"""All disks of a cluster go back to a copy, as after the restore of its machines.

The copy is of 02:00. The lost history runs 03:00 and 04:00, and the cluster comes back at 06:30.
"""

import signal
import time

import pytest

from conftest import Labs
from lab import end, freeze, schedule_of, seconds, stamp, until
from shop import Shop, hour, hours, manual

# Seconds for which a cluster that comes up with old work offers nothing.
EXECUTORS_DIAL_FOR = 5


def lose_two_hours(labs: Labs, count: int) -> Shop:
    """Leaves the nodes stopped with their copies. `three` has used up its runs in the lost time, and `five` has not."""
    shop = Shop(labs.new(count))
    shop.witness.create("three", "--every 1h --owes each --max-runs 3")
    shop.witness.create("five", "--every 1h --owes each --max-runs 5")
    shop.work(1, 2, also=["three", "five"])
    shop.copy_disks()
    shop.work(3, also=["three", "five"])
    shop.work(4, also=["five"])
    shop.set_disks_back()
    shop.lab.set_clock(hour(6.5))
    return shop


def recover(shop: Shop, cause: str) -> None:
    """Takes the manual's steps from the notice to a clean report, and judges the witness."""
    lab, witness = shop.lab, shop.witness
    assert not lab.wait_for_cause(cause)["can_wait"]
    shop.wait_for_rows(6)
    assert lab.call("report").returncode == 1
    assert {(row["state"], row["reason"]) for row in lab.rows(f"pay --from {stamp(hour(3))}")} == {
        ("SKIPPED", "RESTORED")
    }
    before = witness.starts()
    assert max(start.window_end for start in before) == hour(4)

    manual("disaster-recovery.md", "belfry cluster resume")
    if cause == "CLUSTER_PAUSED":
        lab.run("cluster resume")
    shop.vouch(2, 5)
    shop.wait_for_repairs()
    if cause == "WENT_BACK":
        assert cause in lab.causes()
        lab.run("cluster resume")
    shop.work(7)
    lab.wait_for_clean_report()

    shop.check_each_hour_once(7)
    assert (witness.instants("three"), witness.instants("five")) == (hours(1, 3), hours(1, 5))
    assert min(start.token for start in witness.starts()[len(before) :]) > max(start.token for start in before)


@pytest.mark.parametrize("count", [1, 3])
def test_an_executor_that_lives_on_tells_the_cluster(labs: Labs, count: int) -> None:
    shop = lose_two_hours(labs, count)
    shop.lab.start(shop.lab.nodes)
    recover(shop, "WENT_BACK")


def test_an_executor_that_dials_after_the_lost_hours_have_their_rows_tells_it_too(labs: Labs) -> None:
    shop = lose_two_hours(labs, 1)
    freeze(shop.executor)
    shop.lab.start(shop.lab.nodes)
    shop.wait_for_rows(6)
    assert "WENT_BACK" not in shop.lab.causes()
    shop.executor.send_signal(signal.SIGCONT)
    shop.lab.wait_for_cause("WENT_BACK")
    recover(shop, "WENT_BACK")


def test_a_restarted_executor_waits_for_one_with_a_mark(labs: Labs) -> None:
    shop = lose_two_hours(labs, 1)
    lab, witness = shop.lab, shop.witness
    lab.executor("restarted")
    began_at = time.monotonic()
    lab.start(lab.nodes)
    went_back = lab.wait_for_cause("WENT_BACK")
    waited_for = time.monotonic() - began_at
    lab.wait_for_executor("restarted")
    shop.work(7)

    # On a slow machine the mark may come after the wait. The cluster must then say that work has begun again.
    if witness.doubled():
        assert waited_for >= EXECUTORS_DIAL_FOR
        assert "started again" in went_back["text"]
    else:
        witness.check_nothing_twice()


def test_work_that_begins_again_before_the_mark_comes_is_named(labs: Labs) -> None:
    shop = lose_two_hours(labs, 1)
    lab, witness = shop.lab, shop.witness
    freeze(shop.executor)
    lab.executor("restarted")
    count, began_at = len(witness.starts()), time.monotonic()
    lab.start(lab.nodes)
    until("the first start", lambda: len(witness.starts()) > count)
    assert time.monotonic() - began_at >= EXECUTORS_DIAL_FOR
    for name in ("tick", "pay", "load"):
        witness.wait_for(name, hour(6))
    shop.wait_until_idle()
    doubled = {start.schedule for start in witness.doubled()}
    assert doubled == {"tick", "pay", "extract", "load", "three", "five"}

    shop.executor.send_signal(signal.SIGCONT)
    assert "started again" in lab.wait_for_cause("WENT_BACK")["text"]
    concerns = [it for it in lab.attention() if it["cause"] == "DONE_TWICE"]
    assert {name.split("/")[-1] for it in concerns for name in it["schedules"]} == doubled
    assert lab.call("report").returncode == 1

    before = witness.starts()
    shop.work(7)
    assert min(start.token for start in witness.starts()[len(before) :]) > max(start.token for start in before)


def test_the_safe_steps_double_nothing_if_the_executors_went_back_too(labs: Labs) -> None:
    shop = lose_two_hours(labs, 3)
    lab = shop.lab
    end(shop.executor, signal.SIGKILL)
    manual("disaster-recovery.md", "belfry cluster snapshot save --data", "belfry cluster snapshot restore --paused")
    # The copy of a follower may lack the last results.
    saved = {it.name: lab.ask(f"cluster snapshot save {it.name}.snapshot --data {it.name}") for it in lab.nodes}
    newest = max(saved, key=lambda name: (saved[name]["term"], saved[name]["index"]))
    lab.restore(f"{newest}.snapshot", "--paused")
    lab.executor()
    lab.wait_for_executor()
    recover(shop, "CLUSTER_PAUSED")


def test_a_set_back_among_runs_of_each_second_doubles_nothing(labs: Labs) -> None:
    """The copy and the loss come at any moment, so the witness must say which runs have done their work."""
    shop = Shop(labs.new(3))
    lab, witness = shop.lab, shop.witness
    names = {"pulse": "", "meter": "--owes each --overlap-limit 1000"}
    for name, flags in names.items():
        witness.create(name, f"--every 1s {flags}")
    witness.wait_for("meter", lab.now() + 1)
    shop.copy_disks()
    copied_at = lab.now()
    for name in names:
        witness.wait_for(name, copied_at + 3)
    shop.set_disks_back()
    lab.start(lab.nodes)
    lab.wait_for_cause("WENT_BACK")
    noticed_at = int(lab.now()) + 1
    for name in names:
        witness.wait_for(name, noticed_at)
    witness.check_nothing_twice()

    until("the runs of the copy to end", lambda: not lab.rows(f"--state due,running --to {stamp(noticed_at)}"))
    for row in lab.rows("--state unknown"):
        did_run = seconds(row["nominal_time"]) in witness.instants(schedule_of(row))
        lab.run(f"run resolve {row['name']} {'--did-run' if did_run else '--did-not-run'} --reason witness")
    for name in names:
        for start, stop in witness.holes(name):
            periods = f"--from {stamp(seconds(start) + 1)} --to {stamp(seconds(stop) + 1)}"
            lab.run(f"repair {name} --restored {periods} --reason witness --yes --wait")
    lab.run(f"repair -N - --restored --done --from {stamp(hour(0))} --to {stamp(noticed_at)} --reason witness --yes")
    shop.wait_for_repairs()
    lab.run("cluster resume")
    lab.wait_for_clean_report()
    witness.check_nothing_twice()
    assert [witness.holes(name) for name in names] == [[], []]
