"""Clients and executors under uWSGI, which forks its workers in C and calls none of Python's hooks. Checks FORK-2."""

import contextlib
import http.client
import os
import shutil
import signal
import socket
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from conftest import Node
from harness.python.times import PATIENCE, until

import belfry

_APPLICATION = """
import asyncio, belfry, datetime, logging, os, sys, time, uwsgidecorators

client, async_client, loop = belfry.Client(), belfry.AsyncClient(), asyncio.new_event_loop()
executor = belfry.Executor(grace=60)
tomorrow = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1)

@executor.handler("work")
def work():
    open("begun", "w").close()
    while executor.is_connected():
        time.sleep(0.01)
    print("paid")

def application(environ, start_response):
    try:
        answer = str(eval(environ["wsgi.input"].read()))
    except Exception as error:
        answer = repr(error)
    start_response("200 OK", [])
    return [answer.encode()]
"""


class Uwsgi:
    """A master that loads the application and then forks one worker. The application evaluates each request."""

    def __init__(self, folder: Path, at_load: str, flags: tuple[str, ...]) -> None:
        program = shutil.which(os.environ.get("UWSGI", "uwsgi"))
        if program is None:
            pytest.fail("this test needs uWSGI: put it on the PATH, or name it in UWSGI")
        self._socket, self.log = folder / "http", folder / "uwsgi.log"
        (folder / "shop.py").write_text(_APPLICATION + at_load)
        # UWSGI may name a program that does not see this environment.
        (folder / "belfry").symlink_to(Path(belfry.__file__).parent)
        command = [program, "--master", f"--http-socket={self._socket}", "--module=shop", *flags]
        with self.log.open("w") as log:
            self.master = subprocess.Popen(command, cwd=folder, stdout=log, stderr=log, start_new_session=True)

    def ask(self, expression: str) -> str:
        with contextlib.closing(http.client.HTTPConnection("localhost")) as connection:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(PATIENCE)
            until("uWSGI accepts", lambda: connection.sock.connect_ex(str(self._socket)) == 0)
            connection.request("POST", "/", expression)
            return connection.getresponse().read().decode()

    def close(self) -> None:
        # A worker that hangs would outlive its master.
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.master.pid, signal.SIGKILL)
        self.master.wait()
        print(self.log.read_text())


Start = Callable[..., Uwsgi]


@pytest.fixture
def uwsgi(node: Node, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Start]:
    monkeypatch.setenv("BELFRY_NAMESPACE", tmp_path.name.replace("_", "-"))
    with contextlib.ExitStack() as servers:
        yield lambda at_load, *flags: servers.enter_context(contextlib.closing(Uwsgi(tmp_path, at_load, flags)))


def test_clients_that_the_master_has_used_work_in_a_worker(uwsgi: Start) -> None:
    server = uwsgi("client.is_connected(); loop.run_until_complete(async_client.is_connected())")
    calls = {
        "old": "client.remind('old', tomorrow, 'work')",
        "new": "belfry.Client().remind('new', tomorrow, 'work')",
        "async": "loop.run_until_complete(async_client.remind('async', tomorrow, 'work'))",
    }
    for name, call in calls.items():
        assert server.ask(f"{call}.state") == "ACTIVE"
        assert belfry.Client().find_schedule(name) is not None


def test_a_stream_of_the_master_raises_in_a_worker(uwsgi: Start) -> None:
    server = uwsgi("client.ensure('one', handler='work'); schedules = client.schedules(); next(schedules)")
    assert "belongs to the parent process" in server.ask("next(schedules)")


# A thread that runs Python at the fork would take the interpreter lock with it.
_STARTED_IN_THE_MASTER = """
warned = []
logging.getLogger("belfry").addFilter(lambda record: not warned.append(record))
executor.start()
while not (warned and executor.is_connected()) or any(
    frame.f_code.co_name not in ("<module>", "<genexpr>", "_arriving") for frame in sys._current_frames().values()
):
    time.sleep(0.01)
time.sleep(0.2)
"""


def test_a_worker_does_not_take_the_executor_of_the_master_for_its_own(uwsgi: Start) -> None:
    server = uwsgi(_STARTED_IN_THE_MASTER, "--die-on-term")
    assert server.ask("executor.is_connected()") == "False"
    assert "start executors after the fork" in server.ask("executor.start()")
    server.master.terminate()
    assert server.master.wait(PATIENCE) == 0
    log = server.log.read_text()
    assert "start it in a postfork hook" in log
    assert "Traceback" not in log
    assert "NO MERCY" not in log


def test_a_busy_worker_drains_its_executor_at_a_graceful_stop(uwsgi: Start, tmp_path: Path) -> None:
    graceful = "--hook-master-start=unix_signal:15 gracefully_kill_them_all"
    server = uwsgi("uwsgidecorators.postfork(executor.start)", graceful)
    client = belfry.Client()
    client.ensure("work", handler="work")
    run = client.trigger("work")
    until("the run has begun", (tmp_path / "begun").exists)
    with ThreadPoolExecutor() as pool:
        answer = pool.submit(server.ask, "open('asked', 'w').close() or time.sleep(1)")
        until("the worker is busy", (tmp_path / "asked").exists)
        server.master.terminate()
        assert answer.result() == "None"
    assert run.wait(PATIENCE).output == "paid\n"
    assert server.master.wait(PATIENCE) == 0
