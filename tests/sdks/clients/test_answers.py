"""The CLI, REST and each SDK get the same dangerous questions, and must answer alike.

A client takes a question and a name, and answers with one word:

    repeat RUN         repeats it unless its work may be done: the reason of the refusal, or REPEATED
    trigger SCHEDULE   triggers it and waits for all items: SUCCEEDED or FAILED
    extra SCHEDULE     asks for an extra run inside a freeze, and gives the run's origin: MANUAL
    report SCHEDULE    its discrepancies and the verdict, once that is complete: 1,NOT_CLEAN

The SDKs for Go and Java repeat, wait and report through their generated calls.
It needs Go, Maven, and a `check.sh build` in client/python and in client/typescript.
"""

import json
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

import pytest

import belfry
from harness.python.checkout import binary
from harness.python.dev import DevCluster
from harness.python.times import PATIENCE, until
from sdks.clients import programs


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DevCluster]:
    # A build beside the nodes would starve them.
    programs.askers()
    with closing(DevCluster(tmp_path_factory.mktemp("cluster"), 3)) as cluster:
        yield cluster


def by_cli(cluster: DevCluster, question: str, name: str) -> str:
    if question == "repeat":
        done = cluster.call("run", "repeat", name, "--unless-served", "--reason", "check")
        if done.returncode == 0:
            return "REPEATED"
        reasons = {"is UNKNOWN": "RUN_UNKNOWN", "has done this work already": "NOT_OWED"}
        return next((reason for words, reason in reasons.items() if words in done.stderr), done.stderr)
    if question == "trigger":
        return {0: "SUCCEEDED", 8: "FAILED"}[cluster.call("schedule", "trigger", name, "--wait").returncode]
    if question == "extra":
        return str(cluster.ask("schedule", "trigger", name, "--extra", "--ignore-freeze")["trigger"])
    done = cluster.call("-o", "json", "report", name)
    report = json.loads(done.stdout)
    assert "incomplete" not in report
    return f"{report['schedules'][0]['discrepancy_count']},{['CLEAN', 'NOT_CLEAN'][done.returncode]}"


def by_rest(cluster: DevCluster, question: str, name: str) -> str:

    def call(path: str, body: object = None, tries: int = 100) -> Any:
        data = None if body is None else json.dumps(body).encode()
        headers = {"content-type": "application/json"}
        request = urllib.request.Request(f"http://{cluster.web}/v1/{path}", data, headers)
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=PATIENCE) as answer:
                return json.load(answer)
        except urllib.error.HTTPError as refusal:
            if refusal.code not in (503, 504) or tries == 1:
                return json.load(refusal)
        # A busy machine has an election now and then. The SDKs try again, too.
        time.sleep(0.2)
        return call(path, body, tries - 1)

    if question == "repeat":
        answer = call(f"{name}:repeat", {"reason": "check", "unless_served": True, "unless_unknown": True})
        return str(answer["error"]["reason"]) if "error" in answer else "REPEATED"
    if question == "extra":
        return str(call(f"{name}:trigger", {"extra": True, "ignore_freeze": True})["trigger"])
    if question == "trigger":
        runs = call(f"{name}:trigger", {})["item_runs"]
        until("the end of all items", lambda: all(call(run)["state"] not in ("DUE", "RUNNING") for run in runs))
        return "SUCCEEDED" if all(call(run)["state"] == "SUCCEEDED" for run in runs) else "FAILED"

    def complete() -> Any:
        report = call(f"{name}:report?summarize=true")
        return None if report.get("verdict") in (None, "INCOMPLETE") else report

    report = until("a complete report", complete)
    return f"{report['schedules'][0].get('discrepancy_count', 0)},{report['verdict']}"


def by_python(cluster: DevCluster, question: str, name: str) -> str:
    client = belfry.Client(cluster.endpoint)
    if question == "trigger":
        return str(client.trigger(name).wait(PATIENCE).state)
    if question == "extra":
        return client.trigger(name, extra=True, ignore_freeze=True).name.rpartition("-")[2].upper()
    try:
        client.repeat(name, reason="check")
    except belfry.FailedPrecondition as refusal:
        return str(refusal.reason)
    return "REPEATED"


def by_program(command: list[str], cluster: DevCluster, question: str, name: str) -> str:
    return subprocess.check_output([*command, cluster.endpoint, question, name], text=True, timeout=PATIENCE).strip()


def check(cluster: DevCluster, question: str, name: str, expected: str) -> None:
    """Asks all clients at once. The Python SDK has no report."""
    clients: dict[str, Callable[[DevCluster, str, str], str]] = {"CLI": by_cli, "REST": by_rest}
    clients |= {language: partial(by_program, command) for language, command in programs.askers().items()}
    if question != "report":
        clients["Python"] = by_python
    with ThreadPoolExecutor(len(clients)) as pool:
        answers = dict(pool.map(lambda client: (client, clients[client](cluster, question, name)), clients))
    assert answers == dict.fromkeys(answers, expected)


def create(cluster: DevCluster, name: str, *flags: str) -> str:
    return str(cluster.ask("schedule", "create", name, "--at", "2099-01-01T00:00:00Z", *flags)["name"])


def test_no_client_pays_twice(cluster: DevCluster, tmp_path: Path) -> None:
    witness = tmp_path / "paid"
    executor = [binary(), "--endpoint", cluster.endpoint, "executor", "--pool", "bank"]
    with subprocess.Popen(executor) as first:
        try:
            # The payment is made, and its executor dies before it can report that.
            command = f"echo paid >> {witness}; kill -9 {first.pid}"
            flags = ["--at", "2020-01-01T00:00:00Z", "--allow-past", "--pool", "bank", "--lease", "5s"]
            cluster.ask("schedule", "create", "pay", *flags, "--command", command)
            until("the UNKNOWN run", lambda: cluster.ask("run", "list", "pay", "--state", "unknown")["runs"])
        finally:
            first.kill()
    [run] = cluster.ask("run", "list", "pay")["runs"]
    check(cluster, "repeat", run["name"], "RUN_UNKNOWN")
    # One UNKNOWN run among several stops the whole command.
    other = belfry.Client(cluster.endpoint).trigger(create(cluster, "other", "--command", "false")).wait(PATIENCE)
    assert cluster.call("run", "repeat", other.name, run["name"], "--unless-served", "--reason", "both").returncode == 1
    assert len(cluster.ask("run", "list", "other")["runs"]) == 1
    belfry.Client(cluster.endpoint).resolve(run["name"], "did-run", reason="the bank has it")
    check(cluster, "repeat", run["name"], "NOT_OWED")
    assert len(cluster.ask("run", "list", "pay")["runs"]) == 1
    assert witness.read_text() == "paid\n"


def test_no_client_overlooks_an_item(cluster: DevCluster) -> None:
    flags = ["--each", "a,b,c", "--command", '[ "$BELFRY_ITEM" != b ]']
    check(cluster, "trigger", create(cluster, "shards", *flags), "FAILED")
    name = cluster.ask("schedule", "create", "once", "--at", "2020-01-01T00:00:00Z", "--allow-past", *flags)["name"]
    until(
        "the results of all items",
        lambda: (
            sorted(run["state"] for run in cluster.ask("run", "list", name)["runs"])
            == ["FAILED", "SUCCEEDED", "SUCCEEDED"]
        ),
    )
    check(cluster, "report", name, "1,NOT_CLEAN")


def test_each_client_passes_a_waiting_run_and_a_freeze_if_asked(cluster: DevCluster) -> None:
    cluster.ask("calendar", "set", "ice", "--period", "2099-01-01T00:00/2099-01-02T00:00")
    flags = ["--every", "1s", "--freeze-calendar", "ice", "--pool", "nobody", "--command", "true"]
    name = cluster.ask("schedule", "create", "frozen", *flags)["name"]
    until("a run that waits", lambda: cluster.ask("run", "list", name)["runs"])
    cluster.ask("calendar", "set", "ice", "--period", "2020-01-01T00:00/2099-01-02T00:00")
    check(cluster, "extra", name, "MANUAL")
    cluster.run("schedule delete", name)


def test_no_client_calls_the_incomplete_answer_of_a_new_leader_clean(cluster: DevCluster) -> None:
    name = create(cluster, "payout", "--pool", "nobody", "--start-grace", "1h", "--command", "true")
    check(cluster, "report", name, "0,CLEAN")
    cluster.ask("schedule", "trigger", name)
    until("a report that is not clean", lambda: cluster.call("report", name).returncode == 1)
    until("a new leader", lambda: cluster.call("cluster", "transfer-leader").returncode == 0)
    check(cluster, "report", name, "0,NOT_CLEAN")
