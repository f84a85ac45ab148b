"""Runs as Jobs: the handler `job` of `belfry executor --jobs`."""

from harness import Witness, items, job, wait_for
from installation import Installation


def test_a_triggered_job_succeeds(belfry: Installation, name: str, witness: Witness) -> None:
    belfry.create(f"shop/{name}", job(witness.pod('say "attempt $BELFRY_ATTEMPT"; hold; echo done')))
    belfry("schedule", "trigger", f"shop/{name}")
    wait_for("the pod", witness.lines)
    assert len(items("jobs", "shop", f"belfry/schedule={name}")) == 1

    witness.release()
    run = belfry.wait_for_run(f"shop/{name}", "SUCCEEDED")
    assert "done" in belfry.call("run", "logs", run["name"]).stdout
    assert witness.lines() == ["attempt 1"]
