"""All disks of a cluster go back to a copy, as after the restore of its machines.

The copy is of 02:00. The lost history runs 03:00 and 04:00, and the cluster comes back at 06:30.
"""

import signal
import time

import pytest

from harness.python.cluster import Cluster, schedule_of
from harness.python.processes import end, freeze
from harness.python.shop import Clusters, Shop, copy_of, hour, hours, manual
from harness.python.times import seconds, stamp, until

# Seconds for which a cluster that comes up with old work offers nothing.
EXECUTORS_DIAL_FOR = 5


def lose_two_hours(clusters: Clusters, count: int) -> Shop:
    """Leaves the nodes stopped with their copies. `three` has used up its runs in the lost time, and `five` has not."""
    shop = Shop(clusters.new(count))
    shop.witness.create("three", "--every 1h --owes each --max-runs 3")
    shop.witness.create("five", "--every 1h --owes each --max-runs 5")
    shop.work(1, 2, also=["three", "five"])
    shop.copy_disks()
    shop.work(3, also=["three", "five"])
    shop.work(4, also=["five"])
    shop.set_disks_back()
    shop.cluster.set_clock(hour(6.5))
    return shop


def recover(shop: Shop, cause: str) -> None:
    """Takes the manual's steps from the notice to a clean report, and judges the witness."""
    cluster, witness = shop.cluster, shop.witness
    assert not cluster.wait_for_cause(cause)["can_wait"]
    shop.wait_for_rows(6)
    assert cluster.call("report").returncode == 1
    assert {(row["state"], row["reason"]) for row in cluster.rows(f"pay --from {stamp(hour(3))}")} == {
        ("SKIPPED", "RESTORED")
    }
    before = witness.starts()
    assert max(start.window_end for start in before) == hour(4)

    manual("disaster-recovery.md", "belfry cluster resume")
    if cause == "CLUSTER_PAUSED":
        cluster.run("cluster resume")
    shop.vouch(2, 5)
    shop.wait_for_repairs()
    if cause == "WENT_BACK":
        assert cause in cluster.causes()
        cluster.run("cluster resume")
    shop.work(7)
    cluster.wait_for_clean_report()

    shop.check_each_hour_once(7)
    assert (witness.instants("three"), witness.instants("five")) == (hours(1, 3), hours(1, 5))
    assert min(start.token for start in witness.starts()[len(before) :]) > max(start.token for start in before)


@pytest.mark.parametrize("count", [1, 3])
def test_an_executor_that_lives_on_tells_the_cluster(clusters: Clusters, count: int) -> None:
    shop = lose_two_hours(clusters, count)
    shop.cluster.start(shop.cluster.nodes)
    recover(shop, "WENT_BACK")


def test_an_executor_that_dials_after_the_lost_hours_have_their_rows_tells_it_too(clusters: Clusters) -> None:
    shop = lose_two_hours(clusters, 1)
    freeze(shop.executor)
    shop.cluster.start(shop.cluster.nodes)
    shop.wait_for_rows(6)
    assert "WENT_BACK" not in shop.cluster.causes()
    shop.executor.send_signal(signal.SIGCONT)
    shop.cluster.wait_for_cause("WENT_BACK")
    recover(shop, "WENT_BACK")


def test_a_proof_counts_after_further_restarts_and_names_the_lost_time(clusters: Clusters) -> None:
    shop = lose_two_hours(clusters, 1)
    cluster = shop.cluster
    freeze(shop.executor)
    cluster.start(cluster.nodes)
    shop.wait_for_rows(6)
    cluster.kill(cluster.nodes)
    cluster.start(cluster.nodes)
    shop.executor.send_signal(signal.SIGCONT)
    text = cluster.wait_for_cause("WENT_BACK")["text"]
    assert f"a copy of {stamp(hour(2))[:15]}" in text
    assert f"at least until {stamp(hour(4))[:15]}" in text
    recover(shop, "WENT_BACK")


def test_the_alert_has_the_time_of_the_newest_mark(clusters: Clusters) -> None:
    shop = Shop(clusters.new(1))
    cluster, early = shop.cluster, shop.executor
    shop.work(1)
    shop.copy_disks()
    shop.work(2)
    freeze(early)
    cluster.kill(cluster.nodes)
    cluster.start(cluster.nodes)
    late = cluster.executor()
    shop.work(3)
    freeze(late)
    shop.set_disks_back()
    cluster.set_clock(hour(4.5))
    cluster.start(cluster.nodes)
    early.send_signal(signal.SIGCONT)
    assert f"at least until {stamp(hour(2))[:15]}" in cluster.wait_for_cause("WENT_BACK")["text"]
    late.send_signal(signal.SIGCONT)
    until("the later time", lambda: f"until {stamp(hour(3))[:15]}" in cluster.wait_for_cause("WENT_BACK")["text"])


def test_an_executor_that_comes_from_a_copy_is_refused_and_harms_nobody(clusters: Clusters) -> None:
    shop = Shop(clusters.new(1))
    cluster, [real] = shop.cluster, shop.cluster.nodes
    shop.work(1)
    shop.witness.create("nightly", "--by-hand --executor-label host=away")
    shop.copy_disks()
    copy = cluster.add_node()
    copy_of(real).rename(copy.data)
    cluster.start([copy])
    cluster.run("schedule trigger nightly")
    visitor = cluster.executor("visitor", [f"--endpoint={copy.api},{real.api}"])
    until("the visit", lambda: "visitor" in cluster.run(f"executor list --endpoint {copy.api}"))
    cluster.kill([copy])

    def is_refused() -> bool:
        done = cluster.call("executor list")
        return "visitor has worked for a second cluster" in done.stdout + done.stderr

    until("the refusal", is_refused)
    cluster.kill([real])
    cluster.start([real])
    until("the refusal after a restart", is_refused)
    assert "executors/visitor" in cluster.run("audit -N - -o json")
    end(visitor)
    cluster.executor("visitor", ["--label=host=away"])
    until("the trigger", lambda: shop.witness.starts("nightly"))
    shop.work(2)
    cluster.wait_for_clean_report()
    shop.check_each_hour_once(2)


def wait_for_sign_of_life(cluster: Cluster) -> None:
    """Waits until an idle cluster writes a log entry."""
    before = cluster.ask("cluster status")["applied_index"]
    until("a sign of life", lambda: cluster.ask("cluster status")["applied_index"] > before)


def test_an_idle_cluster_that_restarts_refuses_a_visitor(clusters: Clusters) -> None:
    shop = Shop(clusters.new(1))
    cluster, [real] = shop.cluster, shop.cluster.nodes
    shop.witness.create("nightly", "--by-hand --executor-label host=away")
    cluster.run("schedule trigger nightly")
    shop.copy_disks()
    copy = cluster.add_node()
    copy_of(real).rename(copy.data)
    cluster.start([copy])
    for _ in range(3):
        cluster.run(f"schedule trigger nightly --endpoint {copy.api}")
    visitor = cluster.executor("visitor", [f"--endpoint={copy.api},{real.api}"])
    until("the visit", lambda: "visitor" in cluster.run(f"executor list --endpoint {copy.api}"))
    freeze(visitor)
    cluster.kill([copy])
    wait_for_sign_of_life(cluster)
    cluster.kill([real])
    cluster.start([real])
    visitor.send_signal(signal.SIGCONT)

    until("the refusal", lambda: "executors/visitor" in cluster.run("audit -N - -o json"))
    assert "WENT_BACK" not in cluster.causes()
    cluster.executor("away", ["--label=host=away"])
    until("the trigger", lambda: shop.witness.starts("nightly"))


def test_a_proof_counts_in_an_idle_cluster_after_a_cold_copy_and_two_starts(clusters: Clusters) -> None:
    shop = Shop(clusters.new(1))
    cluster, witness = shop.cluster, shop.witness
    end(shop.executor)
    witness.create("nightly", "--by-hand")
    cluster.run("schedule trigger nightly")
    shop.copy_disks()
    cluster.kill(cluster.nodes)
    cluster.start(cluster.nodes)
    executor = cluster.executor()
    until("the trigger", lambda: witness.starts("nightly"))
    shop.wait_until_idle()
    freeze(executor)
    shop.set_disks_back()
    cluster.set_clock(hour(0.75))
    cluster.start(cluster.nodes)
    witness.create("later", "--by-hand")
    cluster.kill(cluster.nodes)
    cluster.start(cluster.nodes)
    executor.send_signal(signal.SIGCONT)

    cluster.wait_for_cause("WENT_BACK")
    shop.work(1)
    assert len(witness.starts("nightly")) == 1


def test_a_restarted_executor_waits_for_one_with_a_mark(clusters: Clusters) -> None:
    shop = lose_two_hours(clusters, 1)
    cluster, witness = shop.cluster, shop.witness
    cluster.executor("restarted")
    began_at = time.monotonic()
    cluster.start(cluster.nodes)
    went_back = cluster.wait_for_cause("WENT_BACK")
    waited_for = time.monotonic() - began_at
    cluster.wait_for_executor("restarted")
    shop.work(7)

    # On a slow machine the mark may come after the wait. The cluster must then say that work has begun again.
    if witness.doubled():
        assert waited_for >= EXECUTORS_DIAL_FOR
        assert "started again" in went_back["text"]
    else:
        witness.check_nothing_twice()


def test_a_second_start_waits_for_a_mark_too(clusters: Clusters) -> None:
    shop = Shop(clusters.new(1))
    cluster, witness = shop.cluster, shop.witness
    end(shop.executor)
    witness.create("nightly", "--by-hand")
    cluster.run("schedule trigger nightly")
    cluster.kill(cluster.nodes)
    cluster.set_clock(hour(0.75))
    cluster.start(cluster.nodes)
    witness.create("later", "--by-hand")
    cluster.kill(cluster.nodes)
    cluster.set_clock(int(cluster.now()) + 10)
    began_at = time.monotonic()
    cluster.start(cluster.nodes)
    cluster.executor()
    until("the trigger", lambda: witness.starts("nightly"))
    assert time.monotonic() - began_at >= EXECUTORS_DIAL_FOR


def test_work_that_begins_again_before_the_mark_comes_is_named(clusters: Clusters) -> None:
    shop = lose_two_hours(clusters, 1)
    cluster, witness = shop.cluster, shop.witness
    freeze(shop.executor)
    cluster.executor("restarted")
    count, began_at = len(witness.starts()), time.monotonic()
    cluster.start(cluster.nodes)
    until("the first start", lambda: len(witness.starts()) > count)
    assert time.monotonic() - began_at >= EXECUTORS_DIAL_FOR
    for name in ("tick", "pay", "load"):
        witness.wait_for(name, hour(6))
    shop.wait_until_idle()
    doubled = {start.schedule for start in witness.doubled()}
    assert doubled == {"tick", "pay", "extract", "load", "three", "five"}

    shop.executor.send_signal(signal.SIGCONT)
    assert "started again" in cluster.wait_for_cause("WENT_BACK")["text"]
    concerns = [it for it in cluster.attention() if it["cause"] == "DONE_TWICE"]
    assert {name.split("/")[-1] for it in concerns for name in it["schedules"]} == doubled
    assert cluster.call("report").returncode == 1

    before = witness.starts()
    shop.work(7)
    assert min(start.token for start in witness.starts()[len(before) :]) > max(start.token for start in before)


def test_the_safe_steps_double_nothing_if_the_executors_went_back_too(clusters: Clusters) -> None:
    shop = lose_two_hours(clusters, 3)
    cluster = shop.cluster
    end(shop.executor, signal.SIGKILL)
    manual("disaster-recovery.md", "belfry cluster snapshot save --data", "belfry cluster snapshot restore")
    # The copy of a follower may lack the last results.
    saved = {it.name: cluster.ask(f"cluster snapshot save {it.name}.snapshot --data {it.name}") for it in cluster.nodes}
    newest = max(saved, key=lambda name: (saved[name]["term"], saved[name]["index"]))
    cluster.restore(f"{newest}.snapshot")
    cluster.executor()
    cluster.wait_for_executor()
    recover(shop, "CLUSTER_PAUSED")


def test_a_set_back_among_runs_of_each_second_doubles_nothing(clusters: Clusters) -> None:
    """The copy and the loss come at any moment, so the witness must say which runs have done their work."""
    shop = Shop(clusters.new(3))
    cluster, witness = shop.cluster, shop.witness
    names = {"pulse": "--owes latest", "meter": "--owes each --overlap-limit 1000"}
    for name, flags in names.items():
        witness.create(name, f"--every 1s {flags}")
    witness.wait_for("meter", cluster.now() + 1)
    shop.copy_disks()
    copied_at = cluster.now()
    for name in names:
        witness.wait_for(name, copied_at + 3)
    shop.set_disks_back()
    cluster.start(cluster.nodes)
    cluster.wait_for_cause("WENT_BACK")
    noticed_at = int(cluster.now()) + 1
    for name in names:
        witness.wait_for(name, noticed_at)
    witness.check_nothing_twice()

    until("the runs of the copy to end", lambda: not cluster.rows(f"--state due,running --to {stamp(noticed_at)}"))
    for row in cluster.rows("--state unknown"):
        did_run = seconds(row["nominal_time"]) in witness.instants(schedule_of(row))
        cluster.run(f"run resolve {row['name']} {'--did-run' if did_run else '--did-not-run'} --reason witness")
    for name in names:
        for start, stop in witness.holes(name):
            periods = f"--from {stamp(seconds(start) + 1)} --to {stamp(seconds(stop) + 1)}"
            cluster.run(f"repair {name} --restored {periods} --reason witness --yes --wait")
    cluster.run(
        f"repair -N - --restored --done --from {stamp(hour(0))} --to {stamp(noticed_at)} --reason witness --yes"
    )
    shop.wait_for_repairs()
    cluster.run("cluster resume")
    cluster.wait_for_clean_report()
    witness.check_nothing_twice()
    assert [witness.holes(name) for name in names] == [[], []]
