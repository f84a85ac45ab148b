"""`belfry why` and `belfry report` name the obstacle of a run that cannot start."""

from hosts.kubernetes.installation import Installation
from hosts.kubernetes.kube import Witness, api, job, path, wait_for


def test_a_pod_that_cannot_start_is_trouble(belfry: Installation, name: str, witness: Witness) -> None:
    pod = witness.pod("say ran")
    pod["containers"][0]["envFrom"] = [{"secretRef": {"name": name}}]
    belfry.create(f"shop/{name}", job(pod), "--label", f"scenario={name}")
    belfry("schedule", "trigger", f"shop/{name}")
    cause = f'secret "{name}" not found'

    def reported() -> bool:
        report = belfry.call("report", "-N", "shop", "-l", f"scenario={name}", check=False)
        assert (report.returncode, cause in " ".join(report.stdout.split())) == (1, True), report.stdout
        return True

    def explained() -> bool:
        # A new leader knows no progress until the executor has sent it again.
        why = belfry("why", f"shop/{name}")
        assert cause in why["run"].get("progress", ""), why
        assert [concern["cause"] for concern in why["concerns"]] == ["CANNOT_START"]
        return True

    wait_for("the report of the obstacle", reported)
    wait_for("the explanation", explained)

    api("POST", path("secrets", "shop"), {"metadata": {"name": name}})
    belfry.wait_for_run(f"shop/{name}", "SUCCEEDED")
    assert belfry("why", f"shop/{name}")["concerns"] == []
    assert witness.lines() == ["ran"]


def test_a_full_quota_is_no_missing_executor(belfry: Installation, team: str, witness: Witness) -> None:
    quota = {"metadata": {"name": "none"}, "spec": {"hard": {"count/jobs.batch": "0"}}}
    api("POST", path("resourcequotas", team), quota)
    belfry.add_executors(team, f"--kube-namespace={team}")
    belfry.create(f"{team}/work", job(witness.pod("say ran"), team), "--pool", team)
    belfry("schedule", "trigger", f"{team}/work")

    wait_for("the hand-back", lambda: belfry.runs(f"{team}/work")[0].get("reason") == "CANNOT_START")
    wait_for("the cause", lambda: "exceeded quota" in belfry.call("why", f"{team}/work").stdout)

    api("DELETE", path("resourcequotas", team, "none"))
    belfry.wait_for_run(f"{team}/work", "SUCCEEDED")
    assert witness.lines() == ["ran"]
