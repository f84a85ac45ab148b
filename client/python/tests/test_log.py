"""The lines of attempts in the log of a service."""

import asyncio
import logging
import time
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

import pytest
from conftest import Node, Start, executor_with, result_of

import belfry


def lines_of(caplog: pytest.LogCaptureFixture, run: str) -> list[logging.LogRecord]:
    return [record for record in caplog.records if getattr(record, "belfry_run", None) == run]


@pytest.mark.parametrize("kind", ["function", "coroutine"])
def test_each_attempt_has_one_line(node: Node, caplog: pytest.LogCaptureFixture, kind: str) -> None:
    def function(run: belfry.Run) -> None:
        if run.attempt == 1:
            raise ConnectionError("100% of the mail is stuck")

    async def coroutine(run: belfry.Run) -> None:
        function(run)

    caplog.set_level(logging.INFO, "belfry")
    with executor_with(function if kind == "function" else coroutine, f"logged-{kind}"):
        run = result_of(node, f"logged-{kind}", "--retries", "1", "--retry-backoff", "1s")
    failed, succeeded = lines_of(caplog, run["name"])
    assert failed.message == f"run {run['name']} failed in attempt 1 of 2: ConnectionError: 100% of the mail is stuck"
    assert (failed.levelname, failed.exc_info and failed.exc_info[0]) == ("ERROR", ConnectionError)
    assert (succeeded.levelname, succeeded.message) == ("INFO", f"run {run['name']} succeeded in attempt 2 of 2")
    assert [record for record in caplog.records if record.levelno >= logging.WARNING] == [failed]


def test_a_program_without_a_log_prints_the_traceback_once(node: Node, program: Start) -> None:
    started = program("import belfry\ne = belfry.Executor()\ne.handler('unlogged')(lambda: 1 / 0)\ne.run()")
    run = result_of(node, "unlogged")
    assert run["output_tail"].count("Traceback") == 1
    started.terminate()
    _, said = started.ends()
    assert said.startswith(
        f"run {run['name']} failed in attempt 1 of 1: ZeroDivisionError: division by zero\nTraceback"
    )
    assert said.count("Traceback") == 1


def test_a_timeout_is_an_error_and_a_cancel_is_not(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    client = belfry.Client()

    async def waits(run: belfry.Run) -> None:
        if run.schedule == "logged-cancel":
            await asyncio.to_thread(client.cancel, run.name, "wrong data")
        await asyncio.sleep(3600)

    caplog.set_level(logging.INFO, "belfry")
    client.ensure("logged-timeout", handler="logged-wait", attempt_timeout=1)
    client.ensure("logged-cancel", handler="logged-wait")
    with executor_with(waits, "logged-wait"):
        runs = [client.trigger(name).wait(60).name for name in ("logged-timeout", "logged-cancel")]
    (timeout,), (cancel,) = (lines_of(caplog, run) for run in runs)
    assert (timeout.levelname, cancel.levelname) == ("ERROR", "INFO")
    assert "timed out in attempt 1 of 1: attempt timeout of 1s passed" in timeout.message
    assert "await asyncio.sleep(3600)" in (timeout.exc_text or ""), "it shows where the handler was"


def test_a_late_success_is_a_success(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    def work(run: belfry.Run) -> None:
        while not run.cancelled:
            time.sleep(0.01)

    client, name = belfry.Client(), "logged-late-success"
    client.ensure(name, handler=name, attempt_timeout=1)
    with executor_with(work, name):
        assert client.trigger(name).wait(60).state == "SUCCEEDED"
    assert "timed out in attempt" not in caplog.text


def test_a_hidden_secret_stays_out_of_the_log(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    secret = "correct horse battery"

    def work(run: belfry.Run) -> None:
        run.hide("db", secret)
        raise RuntimeError("no login") from ValueError(f"wrong password {secret}")

    with executor_with(work, "logged-secret"):
        result_of(node, "logged-secret")
    assert "ValueError: wrong password [secret db]" in caplog.text
    assert secret not in caplog.text
    assert not any(record.exc_info for record in caplog.records), "a tracker would read the variables of its frames"


def test_lines_that_a_stuck_log_has_not_taken_are_printed_at_the_end(node: Node, program: Start) -> None:
    source = """
import belfry, logging, sys, threading
logging.getLogger("belfry").addFilter(lambda _: threading.Event().wait())
executor = belfry.Executor()
executor.handler("logged-late")(lambda: 1 / 0)
with executor:
    sys.stdin.read()
"""
    started = program(source)
    result_of(node, "logged-late")
    second = belfry.Client().trigger("logged-late").wait(60)
    started.close_input()
    assert f"run {second.name} failed in attempt 1 of 1: ZeroDivisionError" in started.ends()[1]


def test_an_executor_keeps_its_log_when_a_later_one_has_ended(node: Node, program: Start) -> None:
    source = """
import belfry, logging
logging.basicConfig(level="INFO")
first, second = belfry.Executor(grace=1), belfry.Executor(grace=2)
for executor in (first, second):
    executor.handler("logged-twice")(lambda: None)
with first, second:
    pass
"""
    assert "shutdown: draining held=0 grace=1s" in program(source).ends()[1]


def test_the_line_has_the_context_of_the_hook(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    trace, seen = ContextVar("trace", default="none"), []

    @contextmanager
    def traced(run: belfry.Run) -> Iterator[None]:
        token = trace.set(run.schedule)
        try:
            yield
        finally:
            trace.reset(token)

    class Tracker(logging.Filter):
        def filter(self, record: logging.LogRecord) -> bool:
            if record.exc_info:
                seen.append(trace.get())
            return True

    with caplog.filtering(Tracker()), executor_with(lambda: 1 / 0, "logged-trace", around=traced):
        result_of(node, "logged-trace")
    assert seen == ["logged-trace"]
