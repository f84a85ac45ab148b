"""`belfry import kubernetes`: an imported CronJob does what Kubernetes would do."""

import json

from hosts.kubernetes.installation import Installation
from hosts.kubernetes.kube import Witness, job


def test_a_deadline_ends_the_job_for_good(belfry: Installation, name: str, witness: Witness) -> None:
    template = job(witness.pod('say "attempt $BELFRY_ATTEMPT"; hold'), activeDeadlineSeconds=40, backoffLimit=2)
    cronjob = {
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": {"namespace": "shop", "name": name},
        "spec": {"schedule": "@yearly", "timeZone": "UTC", "jobTemplate": {"spec": template["spec"]}},
    }
    belfry("import", "kubernetes", "-", "--apply", stdin=json.dumps(cronjob))
    belfry("schedule", "trigger", f"shop/{name}")

    # The run has ended, so no attempt follows. A slow machine may not have started the pod in time.
    assert belfry.wait_for_run(f"shop/{name}", "TIMED_OUT", "FAILED")["attempt"] == 1
    assert witness.lines() in ([], ["attempt 1"])
