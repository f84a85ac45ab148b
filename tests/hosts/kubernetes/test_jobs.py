"""Runs as Jobs: the handler `job` of `belfry executor --jobs`."""

import json
from collections import Counter

import pytest

from hosts.kubernetes.installation import Installation
from hosts.kubernetes.kube import Json, Witness, api, calls, items, job, path, wait_for

# A script that works until SIGTERM, says its last words, and exits with this code.
UNTIL_TERM = 'trap "echo got TERM; sleep 1; echo cleaned up; exit {}" TERM; say began; echo working; sleep 900 & wait'
# A script that ignores SIGTERM. Its lines show whether two pods were at work together.
HOLDS = "say began; hold; say ended"


def trigger(belfry: Installation, schedule: str) -> str:
    return str(belfry("schedule", "trigger", schedule)["name"])


def reaches(belfry: Installation, run: str, state: str) -> Json:
    def reached() -> Json:
        found = belfry("run", "get", run)
        assert found["state"] == state, found
        return found

    return wait_for(f"{run} to be {state}", reached)


def says(belfry: Installation, run: str, words: str) -> None:
    """Waits until the progress or the message of a run has these words."""

    def said() -> bool:
        found = json.dumps(belfry("run", "get", run))
        assert words in found, found
        return True

    wait_for(f"{run} to say {words}", said)


def output(belfry: Installation, run: str) -> str:
    return belfry.call("run", "logs", run).stdout


def of(kind: str, schedule: str) -> list[Json]:
    namespace, name = schedule.split("/")
    return items(kind, namespace, f"belfry/schedule={name}")


def evict(pod: Json) -> None:
    namespace, name = pod["metadata"]["namespace"], pod["metadata"]["name"]
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
    api("POST", path("pods", namespace, f"{name}/eviction"), eviction)


def with_config_map(pod: Json, name: str) -> Json:
    """A pod that starts only when a ConfigMap exists."""
    pod["volumes"].append({"name": "config", "configMap": {"name": name}})
    pod["containers"][0]["volumeMounts"].append({"name": "config", "mountPath": "/config"})
    return pod


def test_a_triggered_job_succeeds(belfry: Installation, name: str, witness: Witness) -> None:
    schedule = f"shop/{name}"
    belfry.create(schedule, job(witness.pod('say "attempt $BELFRY_ATTEMPT"; echo working; hold; echo done')))
    run = trigger(belfry, schedule)
    wait_for("the log of the running pod", lambda: output(belfry, run) == "working\n")
    assert len(of("jobs", schedule)) == 1

    witness.release()
    reaches(belfry, run, "SUCCEEDED")
    assert (output(belfry, run), witness.lines()) == ("working\ndone\n", ["attempt 1"])
    wait_for("the deletion of the Job", lambda: not of("jobs", schedule))


@pytest.mark.parametrize("case", ["init", "chatty", "indexed", "restarted"])
def test_a_failure_has_its_true_cause(belfry: Installation, name: str, witness: Witness, case: str) -> None:
    fails = "echo the real cause; say failed; exit 7"
    sidecar = witness.container('trap "exit 143" TERM; echo up; sleep 900 & wait', "proxy")
    flood = witness.container(f"until [ -s /witness/{name} ]; do sleep 1; done; seq -f %080.0f 1500", "proxy")
    init = [sidecar | {"restartPolicy": "Always"}, witness.container(fails, "migrate")]
    shards: Json = {"completions": 3, "parallelism": 3, "completionMode": "Indexed", "backoffLimitPerIndex": 0}
    shard = f"if [ $JOB_COMPLETION_INDEX = 0 ]; then {fails}; fi; sleep 3; echo fine"
    manifest, message = {
        "init": (job(witness.pod("true", initContainers=init)), "container migrate: exit code 7"),
        "chatty": (job(witness.pod("", containers=[witness.container(fails), flood])), "container main: exit code 7"),
        "indexed": (job(witness.pod(shard), **shards), "exit code 7"),
        "restarted": (job(witness.pod(fails, restartPolicy="OnFailure"), backoffLimit=1), "exit code 7"),
    }[case]
    belfry.create(f"shop/{name}", manifest)
    run = reaches(belfry, trigger(belfry, f"shop/{name}"), "FAILED")
    assert (run["message"], run["exit_code"]) == (message, 7)
    assert f"\n{output(belfry, run['name'])}".endswith("\nthe real cause\n")


def test_the_newest_failed_job_is_kept(belfry: Installation, name: str, witness: Witness) -> None:
    schedule = f"shop/{name}"
    manifest = job(witness.pod('say "attempt $BELFRY_ATTEMPT"; exit 3'), ttlSecondsAfterFinished=900)
    belfry.create(schedule, manifest, "--retries=1", "--retry-backoff=1s")
    reaches(belfry, trigger(belfry, schedule), "FAILED")
    assert witness.lines() == ["attempt 1", "attempt 2"]

    def kept() -> list[tuple[str, int]]:
        jobs = of("jobs", schedule)
        return [(it["metadata"]["labels"]["belfry/attempt"], it["spec"]["ttlSecondsAfterFinished"]) for it in jobs]

    wait_for("only the second Job, with the manifest's time to live", lambda: kept() == [("2", 900)])


@pytest.mark.parametrize(
    ("action", "code", "state", "message"),
    [
        ("evict", 143, "FAILED", "evicted: its node is being drained"),
        ("evict", 0, "UNKNOWN", "evicted: its node is being drained"),
        ("pods", 0, "UNKNOWN", "was deleted; exit code 0 does not say"),
        ("jobs", 143, "UNKNOWN", "someone deleted its Job"),
    ],
    ids=["evicted", "evicted-0", "pod-deleted-0", "job-deleted"],
)
def test_an_interrupted_pod_says_why(
    belfry: Installation, name: str, witness: Witness, action: str, code: int, state: str, message: str
) -> None:
    schedule = f"shop/{name}"
    belfry.create(schedule, job(witness.pod(UNTIL_TERM.format(code), terminationGracePeriodSeconds=60)))
    run = trigger(belfry, schedule)
    wait_for("the log", lambda: output(belfry, run))
    if action == "evict":
        evict(of("pods", schedule)[0])
    else:
        target = path(action, "shop", of(action, schedule)[0]["metadata"]["name"])
        api("DELETE", target, {"propagationPolicy": "Background"})
    ended = reaches(belfry, run, state)
    assert message in ended["message"]
    assert state == "UNKNOWN" or ended["exit_code"] == code
    assert (output(belfry, run), witness.lines()) == ("working\ngot TERM\ncleaned up\n", ["began"])


def test_an_evicted_job_is_done_again_on_request(belfry: Installation, name: str, witness: Witness) -> None:
    schedule = f"shop/{name}"
    script = f"if [ $BELFRY_ATTEMPT = 1 ]; then {UNTIL_TERM.format(0)}; fi; say done"
    manifest = job(witness.pod(script, terminationGracePeriodSeconds=60))
    belfry.create(schedule, manifest, "--on-unknown=retry", "--retries=1", "--retry-backoff=1s")
    run = trigger(belfry, schedule)
    wait_for("the pod", witness.lines)
    evict(of("pods", schedule)[0])
    reaches(belfry, run, "SUCCEEDED")
    assert witness.lines() == ["began", "done"]


def test_a_pod_evicted_before_its_start_costs_no_attempt(belfry: Installation, name: str, witness: Witness) -> None:
    schedule = f"shop/{name}"
    belfry.create(schedule, job(with_config_map(witness.pod('say "attempt $BELFRY_ATTEMPT"'), name)))
    run = trigger(belfry, schedule)
    says(belfry, run, "FailedMount")
    evict(of("pods", schedule)[0])
    wait_for("the end of the first pod", lambda: not of("pods", schedule))
    api("POST", path("configmaps", "shop"), {"metadata": {"name": name}})
    reaches(belfry, run, "SUCCEEDED")
    assert witness.lines() == ["attempt 1"]


def test_a_pod_whose_node_is_gone_is_unknown(belfry: Installation, name: str, witness: Witness) -> None:
    belfry.create(f"shop/{name}", job(witness.pod("true", nodeName="lost")))
    assert "its node is gone" in reaches(belfry, trigger(belfry, f"shop/{name}"), "UNKNOWN")["message"]


def test_a_job_that_does_not_start_goes_back(belfry: Installation, team: str, witness: Witness) -> None:
    executors = belfry.add_executors(team, f"--pair-namespace={team}", "--start-timeout=8s")
    pods = {
        "FailedCreate": witness.pod('say "account $BELFRY_ATTEMPT"', serviceAccountName="late"),
        "FailedMount": with_config_map(witness.pod('say "volume $BELFRY_ATTEMPT"'), "late"),
    }
    runs = {}
    for cause, pod in pods.items():
        belfry.create(f"{team}/{cause}", job(pod, team), f"--pool={team}")
        runs[cause] = trigger(belfry, f"{team}/{cause}")
    for cause, run in runs.items():
        says(belfry, run, f"its pod never started: {cause}")
    for kind in ("serviceaccounts", "configmaps"):
        api("POST", path(kind, team), {"metadata": {"name": "late"}})
    for run in runs.values():
        reaches(belfry, run, "SUCCEEDED")
    assert sorted(witness.lines()) == ["account 1", "volume 1"]

    made = Counter((call.verb, call.resource) for call in calls(team, executors.name) if call.status == 200)
    assert [made["watch", kind] for kind in ("jobs", "pods", "events")] == [1, 1, 1]
    assert [made["list", kind] for kind in ("jobs", "events")] == [1, 1]


@pytest.mark.parametrize("end", ["TIMED_OUT", "CANCELLED"])
def test_the_next_run_waits_for_the_pod(belfry: Installation, name: str, witness: Witness, end: str) -> None:
    schedule = f"shop/{name}"
    flags = ("--attempt-timeout=45s",) if end == "TIMED_OUT" else ("--cancel-grace=2s",)
    script = f'trap "echo got TERM" TERM; {HOLDS}'
    belfry.create(schedule, job(witness.pod(script, terminationGracePeriodSeconds=600)), *flags)
    first = trigger(belfry, schedule)
    wait_for("the pod", witness.lines)
    if end == "CANCELLED":
        belfry("run", "cancel", first, "--reason=test")
    assert "its pods were not gone in time" in reaches(belfry, first, end)["message"]
    assert end == "CANCELLED" or output(belfry, first) == "got TERM\n"

    second = trigger(belfry, schedule)
    says(belfry, second, "of an earlier run has not ended")
    witness.release()
    reaches(belfry, second, "SUCCEEDED")
    assert witness.lines() == ["began", "ended", "began", "ended"]


def test_another_executor_goes_on_with_jobs(belfry: Installation, team: str, witness: Witness) -> None:
    executors = belfry.add_executors(team, f"--pair-namespace={team}")
    runs = {}
    for schedule, lease in (("held", "5m"), ("lost", "5s"), ("cancelled", "5m"), ("dropped", "30s")):
        pod = witness.pod(f"say {schedule} began; echo working; hold; say {schedule} ended")
        belfry.create(f"{team}/{schedule}", job(pod, team), f"--pool={team}", f"--lease={lease}")
        runs[schedule] = trigger(belfry, f"{team}/{schedule}")
    wait_for("four pods", lambda: len(witness.lines()) == 4)
    executors.scale(0)
    belfry("run", "cancel", runs["dropped"], "--reason=test")
    reaches(belfry, runs["lost"], "UNKNOWN")
    runs["next"] = trigger(belfry, f"{team}/lost")
    reaches(belfry, runs.pop("dropped"), "UNKNOWN")
    executors.scale(1)
    says(belfry, runs["next"], "of an earlier run has not ended")

    belfry("run", "cancel", runs["cancelled"], "--reason=test")
    assert "its Job and its pods are gone" in reaches(belfry, runs.pop("cancelled"), "CANCELLED")["message"]
    wait_for("the end of the Job that was cancelled without an executor", lambda: not of("pods", f"{team}/dropped"))
    witness.release()
    for run in runs.values():
        assert reaches(belfry, run, "SUCCEEDED")["attempt"] == 1
        assert output(belfry, run) == "working\n"
    assert [line for line in witness.lines() if "lost" in line] == ["lost began", "lost ended"] * 2
    others = sorted(line for line in witness.lines() if "lost" not in line)
    assert others == ["cancelled began", "dropped began", "held began", "held ended"]


def test_finished_jobs_leave_room_in_a_quota(belfry: Installation, team: str, witness: Witness) -> None:
    belfry.add_executors(team, f"--pair-namespace={team}")
    api("POST", path("resourcequotas", team), {"metadata": {"name": "jobs"}, "spec": {"hard": {"count/jobs.batch": 1}}})
    belfry.create(f"{team}/quick", job(witness.pod("say ran"), team, ttlSecondsAfterFinished=1), f"--pool={team}")
    belfry.create(f"{team}/failing", job(witness.pod("exit 3"), team), f"--pool={team}")
    reaches(belfry, trigger(belfry, f"{team}/failing"), "FAILED")
    for _ in range(2):
        reaches(belfry, trigger(belfry, f"{team}/quick"), "SUCCEEDED")
    assert witness.lines() == ["ran", "ran"]


def test_jobs_work_without_the_rights_to_watch_pods_and_to_patch(
    belfry: Installation, team: str, witness: Witness
) -> None:
    rules = [
        {"apiGroups": ["batch"], "resources": ["jobs"], "verbs": ["create", "get", "list", "watch", "delete"]},
        {"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "list"]},
        {"apiGroups": [""], "resources": ["pods/log"], "verbs": ["get"]},
    ]
    executors = belfry.add_executors(team, rules=rules)
    assert "the namespace of this executor" in executors.logs()
    assert "--pair-namespace keeps teams apart" in executors.logs()
    belfry.create(f"shop/{team}", job(witness.pod("say ran; echo no table; exit 3"), team), f"--pool={team}")
    run = reaches(belfry, trigger(belfry, f"shop/{team}"), "FAILED")
    assert (run["message"], output(belfry, run["name"]), witness.lines()) == ("exit code 3", "no table\n", ["ran"])
    wait_for("the deletion of the Job", lambda: not items("jobs", team))


def test_a_schedule_stays_in_its_namespace(belfry: Installation, team: str, witness: Witness) -> None:
    # The executor has the right to create Jobs in the namespace `team`, and so may the schedules of `shop` alone.
    belfry.add_executors(team, f"--pair-namespace=shop={team}", "--pair-namespace=billing")
    for namespace in ("billing", "default"):
        belfry.create(f"{namespace}/{team}", job(witness.pod("say intruded"), team), f"--pool={team}")
    refused = reaches(belfry, trigger(belfry, f"billing/{team}"), "FAILED")
    assert f'schedules of the namespace billing may not create Jobs in "{team}"' in refused["message"]
    unpaired = trigger(belfry, f"default/{team}")

    belfry.create(f"shop/{team}", job(witness.pod("say at home; hold"), ""), f"--pool={team}")
    trigger(belfry, f"shop/{team}")
    assert wait_for("the pod", witness.lines) == ["at home"]
    assert len(items("jobs", team)) == 1
    assert belfry("run", "get", unpaired)["state"] == "DUE"
    belfry("run", "cancel", unpaired, "--reason=no executor takes it")


def test_a_mistyped_manifest_does_not_run(belfry: Installation, name: str, witness: Witness) -> None:
    pod = witness.pod("say ran")
    pod["containers"][0]["arg"] = ["--dry-run"]
    belfry.create(f"shop/{name}", job(pod), "--retries=3")
    run = reaches(belfry, trigger(belfry, f"shop/{name}"), "FAILED")
    assert 'unknown field "spec.template.spec.containers[0].arg"' in run["message"]
    assert (run["attempt"], witness.lines()) == (1, [])

    for payload, warns in (("kind: Job", True), (json.dumps(job(pod)), False)):
        create = ("schedule", "create", f"shop/{name}-2", "--cron=@yearly", "--handler=job", "--dry-run")
        done = belfry.call(*create, "--payload", payload)
        assert ("not the manifest of a Job" in done.stdout + done.stderr) == warns


@pytest.mark.parametrize("selector", ["generated", "manual"])
def test_a_printed_manifest_runs(belfry: Installation, name: str, witness: Witness, selector: str) -> None:
    manifest = job(witness.pod("say ran; echo done"), suspend=True)
    manifest["metadata"]["name"] = name
    if selector == "manual":
        manifest["spec"] |= {"manualSelector": True, "selector": {"matchLabels": {"app": name}}}
        manifest["spec"]["template"]["metadata"] = {"labels": {"app": name}}
    printed = api("POST", path("jobs", "shop"), manifest)
    api("DELETE", path("jobs", "shop", name), {"propagationPolicy": "Background"})
    printed["spec"]["suspend"] = False
    printed["metadata"]["ownerReferences"] = [{"apiVersion": "batch/v1", "kind": "CronJob", "name": name, "uid": "0"}]
    printed["spec"]["template"]["metadata"]["creationTimestamp"] = None
    belfry.create(f"shop/{name}", printed)
    run = reaches(belfry, trigger(belfry, f"shop/{name}"), "SUCCEEDED")
    assert (output(belfry, run["name"]), witness.lines()) == ("done\n", ["ran"])
