"""The report names a pool, labels, a channel or a right that matches nothing, until it does."""

from harness.python.shop import Clusters

HOOK = "--slack https://hooks.slack.com/services/T/B/secret"


def test_a_name_that_matches_nothing_keeps_the_report_from_being_clean(clusters: Clusters) -> None:
    cluster = clusters.new(1)
    cluster.found()
    cluster.executor()
    cluster.wait_for_executor()
    cluster.run("schedule create pay --cron @yearly --command true --label team=shop")
    cluster.wait_for_clean_report()
    assert "No channel watches default/pay" in cluster.run("report")

    cluster.run("schedule set pay --pool defualt")
    assert "Pool defualt has no executor, so the runs of default/pay" in cluster.wait_for_cause("NO_MATCH")["text"]
    cluster.run("schedule set pay --pool default")

    for typo, text, fix in [
        ("schedule set pay --executor-label gpu=yes", "the labels gpu=yes", "schedule set pay --executor-label gpu-"),
        ("schedule create post --after pay --pool typo --command true", "Pool typo", "schedule delete post --yes"),
        (f"channel set shpo/team {HOOK}", "watches only the namespace shpo", "channel delete shpo/team"),
        (f"channel set team {HOOK} --selector team=shpo", "labels team=shpo", "channel set team --selector team=shop"),
        ("account set ann --view shpo", "a right in the namespace shpo", "account set ann --no-access shpo"),
    ]:
        cluster.run(typo)
        report = cluster.call("report -N -")
        assert report.returncode == 1, report
        assert text in " ".join(report.stdout.split())
        cluster.run(fix)
        cluster.run("report -N -")
    assert "No channel watches" not in cluster.run("report")
