"""CronJobs that Belfry adopts. The pods write down their instants, and the scenarios judge by that."""

import json
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from hosts.kubernetes.installation import Installation, rolled_out
from hosts.kubernetes.kube import (
    Json,
    Witness,
    api,
    api_server_away,
    apply,
    calls,
    get,
    helm,
    items,
    job,
    kubectl,
    path,
    wait_for,
)

NEVER = "0 0 29 2 *"


@dataclass(frozen=True)
class Line:
    """A line of a witness."""

    step: str
    cron_job: str
    minute: int
    scheduler: str
    release: str


def pod(witness: Witness, work: str = "true", release: str = "1") -> Json:
    """A pod that writes a `Line` before and after its work. The name of its Job ends with the minute of its instant."""
    words = f'${{JOB%-*}} ${{JOB##*-}} $([ -n "$BELFRY_ATTEMPT" ] && echo belfry || echo kubernetes) {release}'
    spec = witness.pod(f"say begin {words}; {work}; say end {words}")
    source = {"fieldRef": {"fieldPath": "metadata.labels['job-name']"}}
    spec["containers"][0]["env"] = [{"name": "JOB", "valueFrom": source}]
    return spec


def lines(witness: Witness, step: str = "") -> list[Line]:
    found = [Line(one[0], one[1], int(one[2]), one[3], one[4]) for one in map(str.split, witness.lines())]
    return [line for line in found if step in ("", line.step)]


def cron_job(namespace: str, name: str, spec: Json, adopt: bool, settings: str = "", **fields: Json) -> Json:
    """A CronJob of every minute with this pod, and further fields of its own spec."""
    annotations = ({"belfry/adopt": "true"} if adopt else {}) | ({"belfry/settings": settings} if settings else {})
    template = {"spec": {"backoffLimit": 0, "template": {"spec": spec}}}
    return {
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": {"namespace": namespace, "name": name, "annotations": annotations},
        "spec": {"schedule": "* * * * *", "suspend": adopt, "jobTemplate": template, **fields},
    }


def event(namespace: str, name: str, reason: str, words: str = "") -> str:
    """Waits for an event on a CronJob, and returns its message."""

    def messages() -> list[str]:
        found = items("events", namespace, fields=f"involvedObject.name={name},reason={reason}")
        return [one["message"] for one in found if words in one["message"]]

    return wait_for(f"the event {reason} with {words!r}", messages)[0]


def stored(belfry: Installation, schedule: str) -> Json:
    answer = belfry.call("-o", "json", "schedule", "get", schedule, check=False)
    return json.loads(answer.stdout) if answer.returncode == 0 else None


def pass_minute(minute: int) -> None:
    """Waits until both schedulers have had time to start the Job of a minute since 1970."""
    time.sleep(max(0, minute * 60 + 12 - time.time()))


def test_no_instant_is_lost_or_doubled_at_the_switch_or_on_the_way_back(
    belfry: Installation, name: str, team: str, witness: Witness
) -> None:
    def commit(adopt: bool, release: str) -> None:
        # Without a history no Job is left to keep its name from being used again.
        apply(cron_job(team, name, pod(witness, release=release), adopt, successfulJobsHistoryLimit=0))

    commit(adopt=False, release="1")
    executors = belfry.add_executors(team, f"--pair-namespace={team}")
    executors.scale(0)
    wait_for("a Job of Kubernetes", lambda: lines(witness, "end"))
    commit(adopt=True, release="2")
    gap = lines(witness)[-1].minute + 1
    pass_minute(gap)
    executors.scale(1)
    wait_for("the late Job", lambda: any(line.scheduler == "belfry" for line in lines(witness, "end")))
    wait_for("the removal of the Job", lambda: not items("jobs", team))

    executors.scale(0)
    commit(adopt=False, release="3")
    wait_for("the next Job of Kubernetes", lambda: lines(witness, "end")[-1].release == "3")
    wait_for("the run that waits in Belfry", lambda: belfry.runs(f"{team}/{name}")[0]["state"] == "DUE")
    executors.scale(1)
    assert "Kubernetes runs it" in event(team, name, "GivenBack")
    assert not stored(belfry, f"{team}/{name}")

    begun = lines(witness, "begin")
    assert [line.minute for line in begun] == list(range(begun[0].minute, begun[-1].minute + 1))
    assert Line("begin", name, gap, "belfry", "2") in begun
    assert begun[-1].scheduler == "kubernetes"


def test_an_instant_that_kubernetes_ran_while_belfry_was_away_does_not_run_again(
    belfry: Installation, name: str, team: str, witness: Witness
) -> None:
    def commit(adopt: bool) -> None:
        apply(cron_job(team, name, pod(witness), adopt, successfulJobsHistoryLimit=0))

    executors = belfry.add_executors(team, f"--pair-namespace={team}")
    # No instant may come before the executor is gone: the finalizer would keep its Job.
    wait_for("the start of a minute", lambda: time.time() % 60 < 25)
    commit(adopt=True)
    event(team, name, "Adopted")
    executors.scale(0)
    commit(adopt=False)
    wait_for("a Job of Kubernetes", lambda: any(line.scheduler == "kubernetes" for line in lines(witness, "end")))
    wait_for("the removal of the Job", lambda: not items("jobs", team))
    commit(adopt=True)
    executors.scale(1)
    event(team, name, "RunCancelled", "Kubernetes")
    assert max(Counter(line.minute for line in lines(witness, "begin")).values()) == 1


@pytest.mark.parametrize("adopted_first", [False, True], ids=["switch", "back"])
def test_forbid_holds_between_the_schedulers(
    belfry: Installation, name: str, witness: Witness, adopted_first: bool
) -> None:
    def commit(adopt: bool) -> None:
        apply(cron_job("shop", name, pod(witness, "hold"), adopt, concurrencyPolicy="Forbid"))

    commit(adopted_first)
    first = wait_for("the first Job", lambda: lines(witness))[0]
    commit(not adopted_first)
    pass_minute(first.minute + 1)
    assert lines(witness) == [first]

    witness.release()
    wait_for("the second Job", lambda: len(lines(witness)) >= 4)
    assert [line.step for line in lines(witness)[:4]] == ["begin", "end", "begin", "end"]
    assert {line.scheduler for line in lines(witness)} == {"belfry", "kubernetes"}


@pytest.mark.parametrize("by", ["remedy", "import"])
def test_kubernetes_does_not_repeat_an_instant_of_another_run(
    belfry: Installation, name: str, witness: Witness, by: str
) -> None:
    schedule = f"shop/{name}"
    spec = witness.pod('say "ran $BELFRY_ATTEMPT"')
    minute = (int(time.time()) + 20) // 60 + 1
    timing = f"{minute % 60} * * * *"
    if by == "remedy":
        apply(cron_job("shop", name, spec, adopt=True, schedule=timing))
        event("shop", name, "Adopted")
        belfry("schedule", "pause", schedule, "--reason=incident")
        event("shop", name, "RunSkipped")
        belfry.call("schedule", "resume", schedule, "--missed=fire-all")
        belfry.wait_for_run(schedule, "SUCCEEDED")
    else:
        manifest = cron_job("shop", name, spec, adopt=False, schedule=timing, suspend=True, timeZone="UTC")
        apply(manifest)
        belfry.call("import", "kubernetes", "-", "--apply", stdin=json.dumps(manifest))
        belfry.call("schedule", "resume", schedule)
        belfry.wait_for_run(schedule, "SUCCEEDED")
        belfry.call("schedule", "delete", schedule, "--yes")
        apply(cron_job("shop", name, spec, adopt=True, schedule=timing))
        event("shop", name, "Adopted")

    apply(cron_job("shop", name, spec, adopt=False, schedule=timing))
    event("shop", name, "GivenBack")
    time.sleep(10)
    assert witness.lines() == ["ran 1"]
    assert not items("events", "shop", fields=f"involvedObject.name={name},reason=SuccessfulCreate")


def test_a_run_that_waits_outlives_the_deletion_of_its_schedule(
    belfry: Installation, name: str, witness: Witness
) -> None:
    schedule = f"shop/{name}"
    apply(cron_job("shop", name, pod(witness, "hold"), adopt=False, concurrencyPolicy="Forbid"))
    first = wait_for("the first Job", lambda: lines(witness))[0]
    apply(cron_job("shop", name, pod(witness, "hold"), adopt=True, concurrencyPolicy="Forbid"))
    event("shop", name, "Adopted")
    waiting = belfry.wait_for_run(schedule, "RUNNING")
    belfry.call("schedule", "delete", schedule, "--yes")
    wait_for("the new schedule", lambda: stored(belfry, schedule))
    assert belfry.runs(schedule)[-1]["nominal_time"] == waiting["nominal_time"]
    witness.release()
    wait_for("the second Job", lambda: len(lines(witness, "begin")) > 1)
    assert lines(witness, "begin")[1].minute > first.minute


@pytest.mark.parametrize("by_belfry", [False, True], ids=["of-kubernetes", "of-a-former-schedule"])
def test_replace_ends_an_earlier_job(belfry: Installation, name: str, witness: Witness, by_belfry: bool) -> None:
    # The work takes three seconds to stop. The object of its pod may still exist when the next Job begins.
    spec = pod(witness, "trap 'sleep 3' TERM; hold & wait") | {"terminationGracePeriodSeconds": 60}
    apply(cron_job("shop", name, spec, adopt=by_belfry, concurrencyPolicy="Replace"))
    first = wait_for("the first Job", lambda: lines(witness))[0]
    if by_belfry:
        belfry.call("schedule", "delete", f"shop/{name}", "--yes")
    apply(cron_job("shop", name, spec, adopt=True, concurrencyPolicy="Replace"))
    wait_for("the next Job of Belfry", lambda: any(line.scheduler == "belfry" for line in lines(witness, "begin")[1:]))
    assert lines(witness)[:2] == [first, replace(first, step="end")]


def test_describe_shows_how_runs_ended(belfry: Installation, name: str, witness: Witness) -> None:
    schedule = f"shop/{name}"
    apply(cron_job("shop", name, witness.pod("echo no disk; exit 3"), adopt=True, schedule=NEVER))
    event("shop", name, "Adopted")
    belfry("schedule", "trigger", schedule)
    event("shop", name, "RunFailed", "exit code 3")

    apply(cron_job("shop", name, witness.pod("say begun; hold"), adopt=True, schedule=NEVER))
    event("shop", name, "Changed")
    belfry("schedule", "trigger", schedule)
    wait_for("the pod", witness.lines)
    [active] = wait_for("the active Job", lambda: get("cronjobs", "shop", name)["status"].get("active"))
    kubectl("-n", "shop", "delete", "job", active["name"])
    event("shop", name, "RunUnknown", "belfry why")

    run = belfry("schedule", "trigger", schedule)
    wait_for("the next pod", lambda: len(witness.lines()) == 2)
    belfry("run", "cancel", run["name"], "--reason=wrong day")
    event("shop", name, "RunCancelled", "wrong day")
    described = kubectl("-n", "shop", "describe", "cronjob", name)
    assert all(word in described for word in ("Adopted", "RunFailed", "RunUnknown", "RunCancelled")), described
    assert "UnexpectedJob" not in described
    assert "lastScheduleTime" not in get("cronjobs", "shop", name)["status"], "a trigger stands for no instant"

    kubectl("-n", "shop", "delete", "cronjob", name)
    wait_for("the end of the schedule", lambda: not stored(belfry, schedule))
    wait_for("the end of the Jobs", lambda: not items("jobs", "shop", f"belfry/schedule={name}"))


def test_the_manifest_is_the_only_source(belfry: Installation, name: str, witness: Witness) -> None:
    schedule = f"shop/{name}"

    def commit(settings: str, **fields: Json) -> None:
        apply(cron_job("shop", name, pod(witness), True, settings, schedule=NEVER, **fields))

    belfry.create(schedule, job(pod(witness)))
    commit("")
    event("shop", name, "NotApplied", "another schedule of this name")
    belfry.call("schedule", "delete", schedule, "--yes")
    event("shop", name, "Adopted")

    commit(f"timing: {{spread: 5m, calendars: [{{calendar: {name}, mode: exclude}}]}}\nliveness: {{warn_after: 1h}}")
    event("shop", name, "NotApplied", "calendar")
    belfry.call("apply", "-f", "-", stdin=f"{{kind: Calendar, name: {schedule}, days: ['*-12-25']}}")
    event("shop", name, "Changed", "timing.spread")
    good = stored(belfry, schedule)
    assert (good["timing"]["spread"], good["liveness"]["warn_after"]) == ("5m", "1h")

    for settings, words in [
        ("target: {command: {shell: id}}", "target"),
        ("pool: billing", "pool"),
        ("priorty: 9", "priority"),
        ("priority: 10", "1 to 9"),
    ]:
        commit(settings)
        event("shop", name, "NotApplied", words)
    refused = belfry.call("schedule", "set", schedule, "--priority=9", check=False)
    assert "change that CronJob" in refused.stderr
    assert stored(belfry, schedule)["etag"] == good["etag"]

    belfry("schedule", "pause", schedule, "--reason=incident")
    commit("pause: {reason: stocktaking}")
    wait_for("both holds", lambda: len(stored(belfry, schedule)["status"]["holds"]) == 2)
    commit("")
    event("shop", name, "Resumed")
    assert stored(belfry, schedule)["pause"]["reason"] == "incident"

    commit("", suspend=False)
    event("shop", name, "NotApplied", "suspend: true")
    assert not stored(belfry, schedule)


def test_a_result_outlives_the_executor_and_a_history_of_0(
    belfry: Installation, name: str, team: str, witness: Witness
) -> None:
    executors = belfry.add_executors(team, f"--pair-namespace={team}")
    spec = witness.pod("say begun; hold; echo done")
    apply(cron_job(team, name, spec, adopt=True, schedule=NEVER, successfulJobsHistoryLimit=0))
    event(team, name, "Adopted")
    belfry("schedule", "trigger", f"{team}/{name}")
    wait_for("the pod", witness.lines)
    executors.scale(0)
    witness.release()
    wait_for("the deletion by Kubernetes", lambda: "deletionTimestamp" in items("jobs", team)[0]["metadata"])

    executors.scale(1)
    run = belfry.wait_for_run(f"{team}/{name}", "SUCCEEDED")
    assert "done" in belfry.call("run", "logs", run["name"]).stdout
    wait_for("the removal of the Job", lambda: not items("jobs", team))
    assert witness.lines() == ["begun"]


def test_without_the_right_to_edit_an_executor_says_so_once_and_runs_jobs(
    belfry: Installation, name: str, team: str, witness: Witness
) -> None:
    executors = belfry.add_executors(team, f"--pair-namespace={team}")
    belfry.call("apply", "-f", "-", stdin=f"{{kind: Account, name: {team}, pools: [{team}]}}")
    apply(*(cron_job(team, f"{name}-{n}", pod(witness), adopt=True, schedule=NEVER) for n in range(2)))
    for n in range(2):
        event(team, f"{name}-{n}", "NotApplied", team)
    belfry.create(f"{team}/{name}", job(witness.pod("true"), team), f"--pool={team}")
    belfry("schedule", "trigger", f"{team}/{name}")
    belfry.wait_for_run(f"{team}/{name}", "SUCCEEDED")
    assert executors.logs().count("CronJobs are not adopted") == 1

    belfry("account", "set", team, "--edit", team)
    event(team, f"{name}-0", "Adopted")


@pytest.mark.long
def test_twenty_cron_jobs_go_back_and_forth_amid_faults(
    belfry: Installation, name: str, witness: Witness, tmp_path: Path
) -> None:
    (tmp_path / "templates").mkdir()
    (tmp_path / "Chart.yaml").write_text("{apiVersion: v2, name: team, version: 1.0.0}")
    # The first four outlast a minute now and then, so that Forbid has something to forbid.
    slow = "if [ $((${JOB##*-} % 4)) = 0 ]; then sleep 70; fi"

    def commit(adopt: bool, release: str) -> None:
        for n in range(20):
            spec = pod(witness, slow if n < 4 else "sleep 2", release)
            policy = "Allow" if n >= 16 else "Forbid"
            fields = {"concurrencyPolicy": policy, "successfulJobsHistoryLimit": n % 3}
            manifest = cron_job("shop", f"{name}-{n}", spec, adopt, "", **fields)
            (tmp_path / f"templates/{n}.yaml").write_text(json.dumps(manifest))
        helm("upgrade", "--install", name, tmp_path, "-n", "shop")

    def at(second: int) -> None:
        time.sleep((second - time.time()) % 60)

    def restart_nodes() -> None:
        kubectl("-n", "belfry", "rollout", "restart", "statefulset/belfry")

    at(30)
    commit(adopt=False, release="1")
    at(20)
    at(59)
    commit(adopt=True, release="1")
    at(58)
    belfry.executors.restart()
    restart_nodes()
    at(30)
    commit(adopt=True, release="2")
    at(45)
    with api_server_away():
        at(15)
    rolled_out("belfry", "statefulset/belfry")
    at(8)
    kubectl("-n", "belfry", "delete", "pods", "-l", "app.kubernetes.io/component=executor", "--wait=false")
    at(59)
    commit(adopt=False, release="3")
    at(20)
    at(10)
    restart_nodes()
    commit(adopt=True, release="4")
    at(5)
    belfry.executors.restart()
    rolled_out("belfry", "statefulset/belfry")
    last = int(time.time()) // 60 + 1

    def ended() -> bool:
        return len({line.cron_job for line in lines(witness, "end") if line.minute >= last}) == 20

    wait_for("the last instant", ended)
    helm("uninstall", name, "-n", "shop")
    first = lines(witness)[0].minute
    for n in range(20):
        own = [line for line in lines(witness) if line.cron_job == f"{name}-{n}" and line.minute <= last]
        begun = [line for line in own if line.step == "begin"]
        minutes = sorted(line.minute for line in begun)
        # A slow Job that starts late outlasts two instants. Under either scheduler only the newer one runs then.
        may_be_merged = {minute for minute in range(first, last) if n < 4 and minute % 4 == 1}
        expected = [minute for minute in range(first, last + 1) if minute in minutes or minute not in may_be_merged]
        assert minutes == expected, f"{n}: {begun}"
        assert {(line.scheduler, line.release) for line in begun} >= {("belfry", "2"), ("belfry", "4")}
        assert n < 4 or any(line.scheduler == "kubernetes" and line.release == "3" for line in begun)
        if n < 16:
            assert [line.step for line in own] == ["begin", "end"] * len(begun), f"{n} overlapped: {own}"
    print(f"{20 * (last + 1 - first)} instants:", Counter(line.scheduler for line in lines(witness, "begin")))


@pytest.mark.long
def test_many_objects_cost_one_watch_for_each_kind(
    belfry: Installation, name: str, team: str, witness: Witness
) -> None:
    def finished(n: int) -> None:
        # Kubernetes leaves a Job to its manager, so it needs no pod.
        manifest = job(witness.pod("true"), team, managedBy="example.com/nobody")
        manifest["metadata"] |= {"name": f"old-{n}", "labels": {"belfry/run-key": str(n), "belfry/attempt": "1"}}
        api("POST", path("jobs", team), manifest)
        then = "2026-01-01T00:00:00Z"
        conditions = [{"type": kind, "status": "True"} for kind in ("SuccessCriteriaMet", "Complete")]
        status = {"startTime": then, "completionTime": then, "succeeded": 1, "conditions": conditions}
        api("PATCH", path("jobs", team, f"old-{n}/status"), {"status": status})

    def create(n: int) -> None:
        schedule = "* * * * *" if n < 3 else NEVER
        api("POST", path("cronjobs", team), cron_job(team, f"{name}-{n}", pod(witness), True, schedule=schedule))

    with ThreadPoolExecutor(8) as threads:
        list(threads.map(finished, range(10_000)))
        list(threads.map(create, range(300)))
    executors = belfry.add_executors(team, f"--pair-namespace={team}")
    adopted = ("schedule", "list", "-N", team)
    wait_for("300 schedules", lambda: len(belfry(*adopted).get("schedules", [])) == 300)
    wait_for("the first Jobs", lambda: len(lines(witness, "end")) >= 3)

    before = calls(team, executors.name)
    runs = len(lines(witness, "end"))
    wait_for("two more minutes of Jobs", lambda: len(lines(witness, "end")) >= runs + 6)
    every = calls(team, executors.name)
    watches = Counter(call.resource for call in every if call.verb == "watch")
    assert {"cronjobs", "jobs", "pods"} <= watches.keys()
    assert set(watches.values()) == {1}
    later = Counter(f"{call.verb} {call.resource}" for call in every[len(before) :])
    assert not [call for call in later if call.startswith("list")]
    print("watches:", watches, "calls for six runs:", later)
