"""A snapshot or an export lacks the pauses and deletions that came later. Neither may start that work unsaid."""

import re
import shlex

from harness.python.shop import SCHEDULES, Clusters, Shop, hour, hours, manual
from harness.python.times import seconds, stamp, until
from harness.python.witness import COMMAND, Witness


def test_a_paused_restore_waits_for_a_person(clusters: Clusters) -> None:
    """The snapshot is of 01:00, the cluster is lost after 03:00, and it is restored at 05:30."""
    shop = Shop(clusters.new(3))
    cluster, witness = shop.cluster, shop.witness
    for name in ("invoices", "obsolete"):
        witness.create(name, "--every 1h --owes each")
    witness.create("foreign", "--every 1h --owes each --label team=other")
    shop.work(1, also=["invoices", "obsolete", "foreign"])
    cluster.run("cluster snapshot save nightly.snapshot")
    changes = ["schedule pause invoices --reason 'it sends wrong invoices'", "schedule delete obsolete --dismiss --yes"]
    for change in changes:
        cluster.run(change)
    shop.work(2, 3, also=["foreign"])
    cluster.kill(cluster.nodes)
    cluster.set_clock(hour(5.5))
    before = witness.starts()

    manual("disaster-recovery.md", "belfry cluster snapshot restore", "belfry cluster resume")
    assert "belfry cluster resume" in cluster.restore("nightly.snapshot")
    assert not cluster.wait_for_cause("CLUSTER_PAUSED")["can_wait"]
    assert "belfry cluster resume" in cluster.status()

    # Each of two leaders has an idle executor and the rows of a new hour, and starts nothing.
    def strike_in_vain(number: int) -> None:
        cluster.wait_for_executor()
        cluster.set_clock(hour(number))
        shop.wait_for_rows(number)
        until("the wait to be explained", lambda: "resume" in cluster.call("why pay").stdout)
        assert cluster.call("report").returncode == 1
        assert {row["state"] for row in cluster.rows(f"pay --from {stamp(hour(6))}")} == {"DUE"}
        assert witness.starts() == before
        # The executor tells each leader when the lost cluster stopped.
        steps = str(cluster.wait_for_cause("CLUSTER_PAUSED")["steps"])
        (seen,) = re.findall(r"last heard from the lost cluster at (\S+),", steps)
        assert hour(3) <= seconds(seen) < hour(4)

    strike_in_vain(6)
    leader = cluster.leader()
    cluster.kill([leader])
    strike_in_vain(7)
    cluster.start([leader])

    for change in changes:
        cluster.run(change)
    shop.paused.add("invoices")
    assert witness.starts() == before
    cluster.run("cluster resume")
    assert "CLUSTER_PAUSED" not in cluster.causes()
    for name in ("tick", "pay", "extract", "foreign"):
        witness.wait_for(name, hour(7))
    shop.wait_until_idle()
    # The clock may land a second after 06:00. That run is late then, and the one of 07:00 goes first.
    assert sorted(witness.instants("pay")) == hours(1, 3) + hours(6, 7)

    # The first run of the repair waits, so the second command comes while the repair is under way.
    (cluster.folder / "closed").touch()
    cluster.run(f"schedule set extract --command {shlex.quote('while test -e closed; do sleep 0.1; done; ' + COMMAND)}")
    repair = shop.vouch(1, 4, "-l team=shop")
    cluster.run(repair)
    (cluster.folder / "closed").unlink()
    shop.wait_for_repairs()
    assert not any(page["has_work"] for page in cluster.ask(repair)["pages"])
    shop.work(8, also=["foreign"])

    shop.check_each_hour_once(8)
    assert sorted(witness.instants("foreign")) == hours(1, 3) + hours(6, 8)
    assert witness.instants("invoices") == witness.instants("obsolete") == [hour(1)]
    assert cluster.call("report -l team=shop").returncode == 0
    assert cluster.call("report -l team=other").returncode == 1


def test_an_export_starts_nothing_elsewhere_that_had_been_stopped_or_says_so(clusters: Clusters) -> None:
    shop = Shop(clusters.new(1))
    old, witness = shop.cluster, shop.witness
    witness.create("post", "--every 1h --each lyon,paris")
    witness.create("used-up", "--every 1h --max-runs 2")
    witness.create("rate", "--every 1h --max-runs 3")
    witness.create("once", f"--at {stamp(hour(1))}")
    witness.create("invoices", "--every 1h")
    old.run("schedule pause post@lyon --reason closed")
    old.run("schedule pause invoices --reason wrong")
    shop.work(1, also=["post@paris", "used-up", "rate", "once"])
    shop.work(2, also=["post@paris", "used-up", "rate"])
    export = old.call("export")
    assert export.returncode == 0, export.stderr
    old.close()

    # The person who exports and the one who applies both read each remark.
    comments = " ".join(line for line in export.stdout.splitlines() if line.startswith("#"))
    for text in (comments, " ".join(export.stderr.split())):
        assert re.search(r"used-up has begun 2 of its 2 runs: on another cluster, it is created as paused", text)
        assert re.search(r"rate has begun 2 of its 3 runs: on another cluster, set max_runs to 1", text)
        assert re.search(r"post@lyon is paused", text)
    [pause] = re.findall(r"`belfry (schedule pause [^`]+)`", comments)

    new = clusters.new(1)
    new.set_clock(hour(2.5))
    new.found()
    (new.folder / "all.yaml").write_text(export.stdout)
    new.run("apply -f all.yaml")
    new.run(pause)
    new.run("schedule set rate --max-runs 1")
    new.executor()
    elsewhere = Witness(new)
    for number in (3, 4):
        new.set_clock(hour(number))
        for name in (*SCHEDULES, "post@paris"):
            elsewhere.wait_for(name, hour(number))
        until("all runs to end", lambda: not new.rows("--state due,running"))
    assert {start.schedule for start in elsewhere.starts()} == {*SCHEDULES, "post@paris", "rate"}
    assert witness.instants("rate") + elsewhere.instants("rate") == hours(1, 3)
