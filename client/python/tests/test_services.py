"""The services of docs/python.md, through deploys, a restart of the database and the loss of the leader.

The services know nothing of the tests. A trigger on the table that their handlers write does two things:

- It notes each insert in the table ``witness``, which has no unique key. So a second insert by one run shows, although
  the service itself ignores it.
- It waits while a test holds the table ``gate``. So runs are in the middle of a query when the disturbance comes.

Beside the runs that are held, a steady schedule starts one run a second, which passes the gate.
"""

import contextlib
import http.client
import itertools
import json
import os
import re
import signal
import socket
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, ClassVar
from urllib.parse import urlencode

import pytest
from conftest import released
from harness.python.cluster import Cluster, started
from harness.python.postgres import Postgres
from harness.python.times import PATIENCE, until

import belfry

EXAMPLES = Path(__file__).parents[1] / "examples"
NOW = datetime.now(UTC).isoformat()
REQUESTS_MAX = 30
ENDS = ("SUCCEEDED", "FAILED")

WITNESS = """
CREATE TABLE witness (key text);
CREATE TABLE gate ();
CREATE FUNCTION witness() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    IF NEW::text NOT LIKE '%steady%' THEN
        PERFORM set_config('application_name', md5(NEW.key), true);
        LOCK TABLE gate IN SHARE MODE;
    END IF;
    INSERT INTO witness VALUES (NEW.key);
    RETURN NEW;
END $$;
CREATE TRIGGER witness BEFORE INSERT ON {table} FOR EACH ROW EXECUTE FUNCTION witness();
"""

Run = dict[str, Any]


class Service:
    """An example with a database, a namespace and a token of its own."""

    name: ClassVar[str]
    table: ClassVar[str]
    source: ClassVar[Path]
    # The target of the steady schedule.
    handler: ClassVar[str]
    payload: ClassVar[object]
    # Flags of the server: two workers that SIGHUP replaces, and a limit of requests for each worker.
    reloadable: ClassVar[list[str]]
    limited: ClassVar[list[str]]

    def __init__(self, cluster: Cluster, postgres: Postgres, folder: Path) -> None:
        self.cluster, self.postgres = cluster, postgres
        self.socket, self.log = folder / "http", folder / "service.log"
        self._numbers = itertools.count(1)
        self._processes: list[subprocess.Popen[bytes]] = []
        cluster.run("account", "set", self.name, "--edit", self.name, "--execute", "default")
        token = folder / "token"
        token.write_text(cluster.run("account", "token", self.name))
        self.client = belfry.Client(cluster.endpoint, token_file=str(token), namespace=self.name, timeout=PATIENCE)
        self._variables = {
            **os.environ,
            **postgres.variables(self.name),
            "BELFRY_ENDPOINT": cluster.endpoint,
            "BELFRY_NAMESPACE": self.name,
            "BELFRY_TOKEN_FILE": str(token),
            "BUILD_NUMBER": "1",
            "SECRET_KEY": "for tests",
            # The control socket of gunicorn.
            "XDG_RUNTIME_DIR": str(folder),
        }
        postgres.sql(f"CREATE DATABASE {self.name}")
        self.deploy()
        self.sql(WITNESS.format(table=self.table))
        self.client.ensure("steady", every=1, handler=self.handler, payload=self.payload)

    def deploy(self) -> None:
        """Makes the tables and the schedules."""
        raise NotImplementedError

    def server(self) -> list[str]:
        """The arguments of Python that start the web server."""
        raise NotImplementedError

    def ask_for_runs(self, number: int) -> list[str]:
        """Causes a run of each handler, as the service's users do. Gives back the names of their schedules."""
        raise NotImplementedError

    def spawn(self, *arguments: str, **variables: str) -> subprocess.Popen[bytes]:
        with self.log.open("a") as log:
            process = subprocess.Popen(
                [sys.executable, *arguments],
                cwd=self.source,
                env=self._variables | variables,
                stdout=log,
                stderr=log,
            )
        self._processes.append(process)
        return process

    def start(self, *flags: str) -> subprocess.Popen[bytes]:
        """Starts the web server, and waits for its first answer."""
        process = self.spawn(*self.server(), *flags)
        until("the server answers", lambda: process.poll() is not None or self.answers())
        assert process.poll() is None
        return process

    def request(
        self, method: str, path: str, body: str = "", kind: str = "text/plain", timeout: float = PATIENCE
    ) -> tuple[int, bytes]:
        with contextlib.closing(http.client.HTTPConnection("localhost")) as connection:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(timeout)
            connection.sock.connect(str(self.socket))
            connection.request(method, path, body, {"Content-Type": kind})
            response = connection.getresponse()
            return response.status, response.read()

    def answers(self, timeout: float = PATIENCE) -> bool:
        with contextlib.suppress(OSError):
            return self.request("GET", "/nothing", timeout=timeout)[0] == 404
        return False

    def sql(self, statements: str) -> list[str]:
        return self.postgres.sql(statements, self.name).splitlines()

    def runs(self) -> list[Run]:
        return list(self.cluster.ask("-N", self.name, "run", "list", "--limit=0").get("runs", []))

    @contextlib.contextmanager
    def runs_under_way(self) -> Iterator[list[Run]]:
        """Holds a run of each handler in its query. After the block they go on, and must succeed."""
        # The lock of a prepared transaction outlasts a restart of the database.
        self.sql("BEGIN; LOCK TABLE gate; PREPARE TRANSACTION 'gate'")
        try:
            schedules = self.ask_for_runs(next(self._numbers))
            held = [until(f"a run of {name} is held", lambda: self._held(name)) for name in schedules]  # noqa: B023
            yield held
        finally:
            self.sql("ROLLBACK PREPARED 'gate'")
        for run in held:
            ended = self.client.wait(run["name"], PATIENCE)
            assert ended.succeeded, ended
            run["attempt"] = ended.attempt

    def _held(self, schedule: str) -> Run | None:
        for info in self.client.runs(schedule, states=["RUNNING"]):
            run: Run = self.cluster.ask("run", "get", info.name)
            waits = f"wait_event_type = 'Lock' AND application_name = md5('{run['idempotency_key']}')"
            if self.sql(f"SELECT 1 FROM pg_stat_activity WHERE {waits}"):
                return run
        return None

    def are_draining(self, runs: list[Run]) -> bool:
        return self.cluster.ready_executors().isdisjoint(run["executor"] for run in runs)

    def works(self) -> None:
        """New runs succeed at their first attempt."""
        with self.runs_under_way() as runs:
            pass
        assert_undisturbed(runs)

    def stop(self) -> None:
        processes, self._processes = self._processes, []
        for process in processes:
            process.terminate()
        for process in processes:
            process.wait(PATIENCE)

    def judge(self) -> None:
        """Holds the ledger against the witness and the log. The service has stopped."""
        runs, log = self.runs(), self.log.read_text()
        assert [run for run in runs if run["state"] in ("RUNNING", "UNKNOWN", "TIMED_OUT")] == []
        assert self.client.runs("steady", states=["SUCCEEDED"])
        witnessed = Counter(self.sql("SELECT key FROM witness"))
        assert [key for key, count in witnessed.items() if count > 1] == [], "these ran twice"
        writers = [run for run in runs if not re.search("/(set-reminders|analyze)/", run["name"])]
        keys = {state: {run["idempotency_key"] for run in writers if run["state"] == state} for state in ENDS}
        # A query may have been committed although its answer was lost.
        assert keys["SUCCEEDED"] <= set(witnessed) <= keys["SUCCEEDED"] | keys["FAILED"]
        assert set(self.sql(f"SELECT key FROM {self.table}")) == set(witnessed)
        for run in runs:
            failures = run["attempt"] - (run["state"] == "SUCCEEDED") if run["state"] in ENDS else 0
            for attempt in range(1, failures + 1):
                line = f"ERROR belfry: run {re.escape(run['name'])} failed in attempt {attempt} of "
                # The traceback comes before the time of the next line.
                assert re.search(rf"{line}.*\n((?!\d{{4}}-).*\n)*Traceback", log), line


class Django(Service):
    name, table = "django", "clinic_message"
    source = EXAMPLES / "django_service"
    handler, payload = "remind-patient", {"patient": "steady", "time": NOW}
    reloadable: ClassVar[list[str]] = ["--preload"]
    limited: ClassVar[list[str]] = ["--workers=1", f"--max-requests={REQUESTS_MAX}"]

    def deploy(self) -> None:
        self.manage("migrate", "--run-syncdb")
        self.spawn("manage.py", "run_executor")
        until("the schedules are declared", lambda: self.client.find_schedule("set-reminders"))
        self.stop()
        self.client.pause("set-reminders", "its test triggers it")

    def manage(self, *command: str) -> None:
        assert self.spawn("manage.py", *command).wait(PATIENCE) == 0, self.log.read_text()

    def server(self) -> list[str]:
        return ["-m", "gunicorn", f"--bind=unix:{self.socket}"]

    def ask_for_runs(self, number: int) -> list[str]:
        form = urlencode({"patient": "Ada", "time": NOW})
        assert self.request("POST", f"/appointments/{number}", form, "application/x-www-form-urlencoded")[0] == 204
        self.client.trigger("agenda")
        return [f"appointment-{number}", "agenda"]


class FastAPI(Service):
    name, table = "fastapi", "invoices"
    source = EXAMPLES / "fastapi_service"
    handler, payload = "invoice", {"customer": "steady", "amount": "1", "due": NOW}
    # On a busy machine uvicorn would take a worker that starts slowly for one that hangs.
    reloadable: ClassVar[list[str]] = ["--workers=2", f"--timeout-worker-healthcheck={PATIENCE}"]
    limited: ClassVar[list[str]] = [f"--limit-max-requests={REQUESTS_MAX}"]

    def deploy(self) -> None:
        self.sql((self.source / "schema.sql").read_text())

    def server(self) -> list[str]:
        return ["-m", "uvicorn", "billing:app", f"--uds={self.socket}"]

    def ask_for_runs(self, number: int) -> list[str]:
        order = json.dumps({"customer": "Ada", "amount": "19.90", "due": NOW})
        assert self.request("PUT", f"/orders/{number}", order, "application/json")[0] == 204
        return [f"order-{number}"]


class ReleasedDjango(Django):
    name = "released_django"
    source = released() / "django_service"


class ReleasedFastAPI(FastAPI):
    name = "released_fastapi"
    source = released() / "fastapi_service"


@pytest.fixture(scope="module")
def postgres() -> Iterator[Postgres]:
    with contextlib.closing(Postgres()) as server:
        yield server


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with started(tmp_path_factory.mktemp("cluster"), 3, "dispatch.roll_back_after=2s") as nodes:
        yield nodes


@pytest.fixture(scope="module")
def deployed() -> dict[type[Service], Service]:
    return {}


@pytest.fixture(params=[Django, FastAPI])
def service(
    request: pytest.FixtureRequest,
    deployed: dict[type[Service], Service],
    postgres: Postgres,
    cluster: Cluster,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[Service]:
    """A service that does not run yet. It is stopped and judged after the test."""
    kind = request.param
    if kind not in deployed:
        deployed[kind] = kind(cluster, postgres, tmp_path_factory.mktemp(kind.name))
    service = deployed[kind]
    begin = service.log.stat().st_size if service.log.exists() else 0
    yield service
    try:
        service.stop()
        service.judge()
    finally:
        print(service.log.read_bytes()[begin:].decode())


def assert_undisturbed(runs: list[Run]) -> None:
    assert [run["attempt"] for run in runs] == [1] * len(runs)


def test_sigterm_waits_for_the_runs(service: Service) -> None:
    server = service.start()
    with service.runs_under_way() as runs:
        server.terminate()
        until("the executors drain", lambda: service.are_draining(runs))
        assert server.poll() is None
    assert_undisturbed(runs)
    server.wait(PATIENCE)
    service.start()
    service.works()


def test_sighup_replaces_workers_that_have_runs(service: Service) -> None:
    server = service.start(*service.reloadable)
    until("both workers are executors", lambda: len(service.cluster.ready_executors()) == 2)
    old = service.cluster.ready_executors()
    with service.runs_under_way() as runs:
        server.send_signal(signal.SIGHUP)
        until("the executors drain", lambda: service.are_draining(runs))
    assert_undisturbed(runs)
    until("no old worker takes runs", lambda: service.cluster.ready_executors().isdisjoint(old))
    service.works()


def test_a_worker_at_its_limit_of_requests_ends_its_runs(service: Service) -> None:
    server = service.start(*service.limited)
    with service.runs_under_way() as runs:

        def has_reached_its_limit() -> bool:
            # The only worker answers no request while it drains.
            return not all(service.answers(timeout=1) for _ in range(REQUESTS_MAX)) and service.are_draining(runs)

        until("the executor drains", has_reached_its_limit)
    assert_undisturbed(runs)
    # gunicorn replaces its worker. A single uvicorn leaves that to its supervisor.
    if isinstance(service, FastAPI):
        assert server.wait(PATIENCE) == 0
        service.start()
    service.works()


def test_runs_fail_loudly_at_a_restart_of_the_database_and_succeed_after_it(service: Service) -> None:
    service.start()
    with service.runs_under_way() as runs:
        service.postgres.control("restart", "--mode=fast")
    assert all(run["attempt"] > 1 for run in runs)
    service.works()


def test_runs_outlast_their_leader(service: Service) -> None:
    cluster = service.cluster
    service.start()
    with service.runs_under_way() as runs:
        leader = cluster.leader()
        cluster.kill([leader])
        try:
            until("another node leads", lambda: cluster.leader() != leader)
            until("the executors are back", lambda: {run["executor"] for run in runs} <= cluster.ready_executors())
        finally:
            leader.start()
    assert_undisturbed(runs)
    service.works()


@pytest.mark.parametrize("service", [Django], indirect=True)
def test_under_gevent_the_executor_is_a_management_command(service: Service) -> None:
    assert service.spawn(*service.server(), "--worker-class=gevent", "--workers=1").wait(PATIENCE) != 0
    assert "run the executor in a process of its own" in service.log.read_text()

    service.start("--worker-class=gevent", "--config=/dev/null", "clinic.wsgi")
    command = service.spawn("manage.py", "run_executor")
    with service.runs_under_way() as runs:
        command.terminate()
        until("the executor drains", lambda: service.are_draining(runs))
    assert_undisturbed(runs)
    assert command.wait(PATIENCE) == 0


@pytest.mark.parametrize("service", [Django], indirect=True)
def test_a_reminder_is_sent_although_its_process_died_after_the_commit(service: Service) -> None:
    service.sql("INSERT INTO clinic_appointment (id, patient, time, needs_reminder) VALUES (0, 'Bob', now(), true)")
    service.spawn("manage.py", "run_executor")
    assert service.client.trigger("set-reminders").wait(PATIENCE).succeeded
    until("the reminder is sent", lambda: service.sql("SELECT 1 FROM clinic_message WHERE recipient = 'Bob'"))
    assert service.sql("SELECT id FROM clinic_appointment WHERE needs_reminder") == []
    until("a steady run has succeeded", lambda: service.client.runs("steady", states=["SUCCEEDED"]))


def test_a_server_whose_schedules_are_refused_does_not_start(service: Service) -> None:
    # The token may not edit this namespace.
    server = service.spawn(*service.server(), BELFRY_NAMESPACE="foreign")
    assert server.wait(PATIENCE) != 0
    assert "belfry.errors.PermissionDenied" in service.log.read_text()
    service.start()
    until("a steady run has succeeded", lambda: service.client.runs("steady", states=["SUCCEEDED"]))


@pytest.mark.parametrize("service", [Django], indirect=True)
def test_a_timing_follows_the_configuration_there_and_back(service: Service) -> None:
    def has_the_timing(cron: str) -> bool:
        agenda = service.client.find_schedule("agenda")
        return agenda is not None and agenda.settings["cron"] == cron

    service.spawn("manage.py", "run_executor", AGENDA_CRON="30 6 1 1 *")
    until("the new timing is in force", lambda: has_the_timing("30 6 1 1 *"))
    service.stop()
    service.start()
    until("the former timing is in force", lambda: has_the_timing("0 7 * * 1-5"))
    service.works()


@pytest.mark.parametrize("service", [FastAPI], indirect=True)
def test_the_probe_follows_the_executor(service: Service) -> None:
    service.start()
    service.works()
    assert service.request("GET", "/ready")[0] == 204
    analysis = service.client.trigger("analyze").wait(PATIENCE)
    assert analysis.succeeded
    assert "19.90" in json.loads(service.request("GET", "/customers/Ada/invoices")[1])
    executor = service.cluster.ask("run", "get", analysis.name)["executor"]
    until("the leader lists the executor", lambda: executor in service.cluster.ready_executors())
    service.cluster.run("executor", "drain", executor)
    until("the probe fails", lambda: service.request("GET", "/ready")[0] == 503)


@pytest.mark.parametrize("service", [ReleasedDjango, ReleasedFastAPI], indirect=True)
def test_a_released_example_runs_unchanged(service: Service) -> None:
    service.start("--workers=1")
    service.works()
    until("the steady schedule has run", lambda: service.client.runs("steady", states=["SUCCEEDED"]))
