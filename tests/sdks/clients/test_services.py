"""With each SDK, a schedule goes on while its code runs, stays in its own service, and succeeds only at its end.

Each SDK has the same small service, whose stdout is its witness file. It declares for the owner in OWNER:

    OWNER-order   by hand, with the handler `order`
    OWNER-mail    each second and with retries, with the handler `mail`; only if ROLE is `worker`

Every role has all handlers:

    mail      prints its run and its attempt, and fails while the file `broken` exists
    order     sets `reminder` for now and with retries, with the handler `mail`
    hand-on   returns at once; its work prints `began`, waits for the file `finish`, and prints `ended`
    endless   prints `began`, and works until a shutdown cuts it off

The needs are those of test_answers.py.
"""

import os
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

import pytest

from harness.python.cluster import Cluster
from harness.python.processes import Process, end
from harness.python.times import until
from sdks.clients import programs

SDKS = ["Rust", "Python", "TypeScript", "Go", "Java"]
Scenario = Callable[[Cluster, str], None]


class Service(NamedTuple):
    """One process of a service."""

    process: Process
    witness: Path

    def lines(self) -> list[str]:
        return self.witness.read_text().splitlines()

    def attempts(self, schedule: str) -> list[str]:
        return [line for line in self.lines() if f"/schedules/{schedule}/" in line]


def a_second_role_neither_stops_a_schedule_nor_gets_its_runs(cluster: Cluster, sdk: str) -> None:
    worker = start(cluster, sdk, "billing", "worker")
    web = start(cluster, sdk, "billing", "web")
    # Three runs outlast `roll_back_after`.
    goal = len(worker.lines()) + 3

    def state() -> str:
        return str(cluster.ask("schedule get billing-mail")["state"])

    until("three further runs", lambda: len(worker.lines()) >= goal or web.lines() or state() != "ACTIVE", pause=0.5)
    assert state() == "ACTIVE"

    # Until the retirement, only the web role has the handler for the runs that come due.
    end(worker.process)
    until("the retirement", lambda: state() != "ACTIVE", pause=0.5)
    assert web.lines() == []
    assert len(set(worker.lines())) == len(worker.lines()) >= goal


def another_service_gets_no_run_no_retry_and_no_reminder(cluster: Cluster, sdk: str) -> None:
    (cluster.folder / "broken").touch()
    shop = start(cluster, sdk, "shop", "web")
    billing = start(cluster, sdk, "billing", "worker")
    assert cluster.call("schedule trigger billing-order --wait").returncode == 0
    names = ["billing-mail", "reminder"]
    until("a retry of both", lambda: shop.lines() or all(len(billing.attempts(name)) >= 2 for name in names))
    assert shop.lines() == []

    # Only the shop has the handler now. Its own retry comes due after those of billing, which wait a second at most.
    end(billing.process)
    once(cluster, "newsletter", "mail", "--retries 1 --retry-backoff 1500ms")
    until("the retry of the newsletter", lambda: len(shop.attempts("newsletter")) == 2)
    assert shop.lines() == shop.attempts("newsletter")
    assert states(cluster, "reminder") == ["DUE"]


def work_that_is_handed_on_succeeds_only_at_its_end(cluster: Cluster, sdk: str) -> None:
    service = start(cluster, sdk, "billing", "web")
    once(cluster, "export", "hand-on")
    until("the start of the work", service.lines)
    # An early result would arrive before that of a later run.
    once(cluster, "later", "mail")
    assert result(cluster, "later") == "SUCCEEDED"
    assert states(cluster, "export") == ["RUNNING"]
    (cluster.folder / "finish").touch()
    assert result(cluster, "export") == "SUCCEEDED"
    assert service.lines()[-1] == "ended"


def work_that_a_shutdown_cuts_off_is_no_success(cluster: Cluster, sdk: str) -> None:
    service = start(cluster, sdk, "billing", "web")
    once(cluster, "import", "endless")
    until("the start of the work", service.lines)
    end(service.process)
    assert result(cluster, "import") == "FAILED"
    assert service.lines() == ["began"]


SCENARIOS: dict[Scenario, list[str]] = {
    a_second_role_neither_stops_a_schedule_nor_gets_its_runs: SDKS,
    another_service_gets_no_run_no_retry_and_no_reminder: SDKS,
    # A handler of Go returns only an error, and one of Java nothing. Rust refuses a returned task, and has `at_work`.
    work_that_is_handed_on_succeeds_only_at_its_end: ["Rust", "Python", "TypeScript"],
    work_that_a_shutdown_cuts_off_is_no_success: SDKS,
}
CASES = {f"{scenario.__name__}-{sdk}": (scenario, sdk) for scenario, sdks in SCENARIOS.items() for sdk in sdks}


@pytest.mark.parametrize("case", CASES)
def test_service(played: dict[str, Future[None]], case: str) -> None:
    played[case].result()


@pytest.fixture(scope="module")
def played(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> dict[str, Future[None]]:
    """Plays the selected cases side by side, because they mostly wait."""
    # A build beside the nodes would starve them.
    programs.services()
    selected = [case for case in CASES if any(item.name.endswith(f"[{case}]") for item in request.session.items)]
    with ThreadPoolExecutor(4) as pool:
        return {case: pool.submit(play, *CASES[case], tmp_path_factory.mktemp("service")) for case in selected}


def play(scenario: Scenario, sdk: str, folder: Path) -> None:
    with closing(Cluster(folder, 1, "dispatch.roll_back_after=1s")) as cluster:
        try:
            cluster.start(cluster.nodes)
            cluster.add_account("services", "--edit default --execute default")
            scenario(cluster, sdk)
        except AssertionError as failure:
            raise AssertionError(f"{failure}\n\n{cluster.last_words()}") from failure


def start(cluster: Cluster, sdk: str, owner: str, role: str) -> Service:
    """Starts a process, and waits until it takes runs."""

    def connections() -> int:
        # The log costs less CPU than a command for each look.
        return cluster.nodes[0].log().count("executor connected")

    name, others = f"{owner}-{role}", connections()
    variables = {key: os.environ[key] for key in ("PATH", "PYTHONPATH")} | {"OWNER": owner, "ROLE": role}
    process = cluster.spawn(name, programs.services()[sdk], variables | cluster.login("services"), stdout="witness")
    until(f"{name} to connect", lambda: process.poll() is not None or connections() > others)
    assert process.poll() is None
    until(f"the schedules of {owner}", lambda: cluster.call(f"owner get {owner}").returncode == 0)
    return Service(process, cluster.folder / f"{name}.witness")


def once(cluster: Cluster, name: str, handler: str, flags: str = "") -> None:
    """Makes one run, of a schedule without an owner."""
    cluster.run(f"schedule create {name} --at 2020-01-01T00:00:00Z --allow-past --handler {handler} {flags}")


def states(cluster: Cluster, schedule: str) -> list[str]:
    return [run["state"] for run in cluster.rows(schedule)]


def result(cluster: Cluster, schedule: str) -> str:
    [state] = until(f"the result of {schedule}", lambda: set(states(cluster, schedule)) - {"DUE", "RUNNING"})
    return state
