"""Handlers without a cluster."""

import asyncio
import logging
import os
import threading
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest
from conftest import executor_with

import belfry


def test_input_is_json_or_bytes() -> None:
    seen: list[object] = []

    def takes_json(_: belfry.Run, order: dict[str, int]) -> None:
        seen.append(order)

    def takes_bytes(_: belfry.Run, order: bytes) -> None:
        seen.append(order)

    def takes_default(_: belfry.Run, order: int = 3) -> None:
        seen.append(order)

    def takes_run(run: belfry.Run) -> None:
        seen.append(run.payload)

    def takes_nothing() -> None:
        seen.append(None)

    assert executor_with(takes_json).trial("work", {"customer": 7}).result == "succeeded"
    assert executor_with(takes_bytes).trial("work", b"\xff").result == "succeeded"
    assert executor_with(takes_default).trial("work").result == "succeeded"
    assert executor_with(takes_run).trial("work", [1]).result == "succeeded"
    assert executor_with(takes_nothing).trial("work", 1).result == "succeeded"
    assert seen == [{"customer": 7}, b"\xff", 3, b"[1]", None]


def test_an_input_before_the_run_is_a_mistake() -> None:
    def takes_it_first(order: bytes, run: belfry.Run) -> None: ...

    with pytest.raises(TypeError, match="put `run` before 'order'"):
        executor_with(takes_it_first)


def test_bad_input_names_the_parameter_and_is_not_retried() -> None:
    def work(_: belfry.Run, order: dict[str, int]) -> None:
        raise AssertionError("it must not begin")

    executor = executor_with(work)
    for payload, words in [
        (b"no json", "the payload is not JSON"),
        (b"", "the schedule has no payload"),
        ([1], "the payload is of the type list"),
    ]:
        trial = executor.trial("work", payload)
        assert trial.result == "failed for good"
        assert words in trial.message
        assert "'order'" in trial.message


def test_exceptions_are_failures_with_type_and_message() -> None:
    def work(_: belfry.Run, kind: str) -> None:
        if kind == "exit":
            raise SystemExit(3)
        if kind == "no retry":
            raise belfry.NoRetry("there is no customer 7")
        if kind == "not started":
            raise belfry.NotStarted("the disk is full")
        if kind == "unknown":
            raise belfry.ResultUnknown("the connection broke during the commit")
        if kind == "unanswered":
            raise belfry.Unanswered("the bank did not answer")
        raise KeyError(kind)

    executor = executor_with(work)
    failed = executor.trial("work", "x")
    assert (failed.result, failed.message) == ("failed", "KeyError: 'x'")
    assert "raise KeyError(kind)" in failed.output
    assert failed.output.count("File") == 1, "it shows the code of the handler alone"
    assert executor.trial("work", "no retry").result == "failed for good"
    assert executor.trial("work", "no retry").message == "there is no customer 7"
    for result in ("not started", "unknown", "unanswered"):
        assert executor.trial("work", result).result == result
    assert executor.trial("work", "exit").message == "SystemExit: 3"


def test_what_a_run_prints_and_logs_is_its_output(capsys: pytest.CaptureFixture[str]) -> None:
    log = logging.getLogger("shop")

    async def work(run: belfry.Run, order: int) -> None:
        print("order", order)
        await asyncio.sleep(0)
        log.warning("of %s", run.schedule)
        await asyncio.to_thread(print, "done")
        run.progress("1 of 1")

    trial = executor_with(work).trial("work", 7)
    assert trial.output == "order 7\nWARNING shop: of trial\ndone\n"
    assert trial.progress == "1 of 1"
    assert "order 7" in capsys.readouterr().out, "the process prints it, too"


def test_runs_at_once_do_not_mix() -> None:
    meet = threading.Barrier(2)

    def work(_: belfry.Run, order: int) -> None:
        for _number in range(100):
            meet.wait()
            print(order)

    executor = executor_with(work)
    trials: dict[int, belfry.Trial] = {}
    threads = [
        threading.Thread(target=lambda order=order: trials.update({order: executor.trial("work", order)}))
        for order in (1, 2)
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert trials[1].output == "1\n" * 100
    assert trials[2].output == "2\n" * 100


def test_cancelled_runs_end_at_the_next_call() -> None:
    run = belfry.Run.trial()

    def work(run: belfry.Run) -> None:
        assert not run.cancelled
        threading.Timer(0, run.cancel_trial, ["wrong data"]).start()
        run.sleep(3600)

    trial = executor_with(work).trial("work", run=run)
    assert (trial.result, trial.message) == ("cancelled", "")
    assert run.cancellation == "cancelled: wrong data"
    for call in (run.check, run.extend, lambda: run.progress("x")):
        with pytest.raises(belfry.Cancelled, match="wrong data"):
            call()


def test_instants_are_aware() -> None:
    run = belfry.Run.trial()
    now = datetime.now(UTC)
    assert abs(run.nominal_time - now) < timedelta(minutes=1)
    assert timedelta(minutes=59) < run.deadline - now < timedelta(minutes=61)
    assert run.extend().utcoffset() == timedelta(0)
    assert run.idempotency_key
    assert run.fencing_token == 1


def test_a_coroutine_in_disguise_is_no_success() -> None:
    async def hidden() -> None:
        raise AssertionError("it must not begin")

    trial = executor_with(lambda: hidden()).trial("work")
    assert trial.result == "failed for good"
    assert "declare it with async def" in trial.message


def test_a_generator_is_no_handler() -> None:
    def steps() -> Iterator[int]:
        yield 1

    async def later_steps() -> AsyncIterator[int]:
        yield 1

    async def forgets_to_await() -> object:
        return asyncio.sleep(0)

    for generator in (steps, later_steps):
        with pytest.raises(TypeError, match="is a generator, so its code would not run"):
            executor_with(generator)
        assert executor_with(partial(lambda make: make(), generator)).trial("work").result == "failed for good"
    assert "await it" in executor_with(forgets_to_await).trial("work").message


def test_a_trial_has_the_time_and_the_attempt_that_the_test_gives() -> None:
    january, february = datetime(2027, 1, 1, tzinfo=UTC), datetime(2027, 2, 1, tzinfo=UTC)
    run = belfry.Run.trial(nominal_time=february, window_start=january, attempt=3, max_attempts=4, backfill=True)
    assert (run.window_start, run.nominal_time, run.scheduled_time) == (january, february, february)
    assert (run.attempt, run.max_attempts, run.backfill) == (3, 4, True)
    assert run.idempotency_key != belfry.Run.trial().idempotency_key
    assert belfry.Run.trial(idempotency_key="again").idempotency_key == "again"
    assert belfry.Run.trial(period_key="monday").period_key == "monday"
    with pytest.raises(ValueError, match="nominal_time has no time zone"):
        belfry.Run.trial(nominal_time=datetime(2027, 1, 1))
    with pytest.raises(ValueError, match="window_start is after nominal_time"):
        belfry.Run.trial(nominal_time=january, window_start=february)
    with pytest.raises(ValueError, match="attempt is 3"):
        belfry.Run.trial(attempt=3, max_attempts=2)


def test_a_trial_takes_a_payload_beside_a_run() -> None:
    executor = executor_with(lambda run, order: print(run.attempt, order, run.payload))
    assert executor.trial("work", 7, run=belfry.Run.trial(attempt=2)).output == "2 7 b'7'\n"
    assert executor.trial("work", 7, run=belfry.Run.trial(7)).output == "1 7 b'7'\n"
    with pytest.raises(ValueError, match="the run has another payload"):
        executor.trial("work", 7, run=belfry.Run.trial(8))


def test_a_test_that_is_a_coroutine_awaits_its_trials() -> None:
    async def test() -> None:
        loop = asyncio.get_running_loop()

        async def work() -> None:
            print(asyncio.get_running_loop() is loop)

        assert (await executor_with(work).trial_async("work")).output == "True\n"
        assert (await executor_with(lambda: print("plain")).trial_async("work")).output == "plain\n"
        with pytest.raises(RuntimeError, match=r"await executor.trial_async\('work'\)"):
            executor_with(work).trial("work")

    asyncio.run(test())


def test_the_hook_goes_around_functions_and_coroutines() -> None:
    @contextmanager
    def hook(run: belfry.Run) -> Iterator[None]:
        print("before", run.schedule)
        try:
            yield
        except KeyError as error:
            raise belfry.NoRetry("no such key") from error
        print("after")

    @asynccontextmanager
    async def async_hook(run: belfry.Run) -> AsyncIterator[None]:
        with hook(run):
            yield

    def function(_: belfry.Run, key: str) -> None:
        print({"a": "work"}[key])

    async def coroutine(run: belfry.Run, key: str) -> None:
        function(run, key)

    for work, around in [(function, hook), (coroutine, hook), (coroutine, async_hook)]:
        executor = executor_with(work, around=around)
        assert executor.trial("work", "a").output == "before trial\nwork\nafter\n"
        assert executor.trial("work", "b").result == "failed for good"
    with pytest.raises(TypeError, match="around is asynchronous, and the handler 'work' is not"):
        executor_with(function, around=async_hook).start()
    with pytest.raises(TypeError, match=r"add @contextlib\.contextmanager"):
        executor_with(function, around=lambda _: (yield))


def test_a_hook_cannot_hide_a_failure_and_can_cause_one() -> None:
    @contextmanager
    def commits(_: belfry.Run) -> Iterator[None]:
        yield
        raise ConnectionError("the commit failed")

    async def fails() -> None:
        raise ZeroDivisionError

    for work in (lambda: 1 / 0, fails):
        assert executor_with(work, around=lambda _: suppress(Exception)).trial("work").result == "failed"
    assert executor_with(lambda: None, around=commits).trial("work").message == "ConnectionError: the commit failed"


def test_an_exception_that_forbids_a_retry_is_not_hidden_by_another() -> None:
    @contextmanager
    def cleans_up(_: belfry.Run) -> Iterator[None]:
        try:
            yield
        finally:
            raise ConnectionError("the network is away")

    def raises(error: BaseException) -> None:
        raise error

    for error, result in [(belfry.ResultUnknown("paid?"), "unknown"), (belfry.NoRetry("paid?"), "failed for good")]:
        trial = executor_with(partial(raises, error), around=cleans_up).trial("work")
        assert (trial.result, trial.message) == (result, "paid?")
        assert "the network is away" in trial.output
    inner = ExceptionGroup("inner", [belfry.ResultUnknown()])
    errors = ExceptionGroup("tasks", [belfry.Unanswered(), KeyError(), inner])
    assert executor_with(partial(raises, errors)).trial("work").result == "unknown"


def test_mistakes_are_named() -> None:
    def three(a: belfry.Run, b: int, c: int) -> None: ...

    with pytest.raises(TypeError, match="give c a default"):
        executor_with(three)
    executor = executor_with(lambda: None)
    with pytest.raises(ValueError, match="two handlers are named 'work'"):
        executor.handler("work")(lambda: None)
    with pytest.raises(ValueError, match="the executor has work"):
        executor.trial("other")
    with pytest.raises(ValueError, match="no handler given"):
        belfry.Executor("127.0.0.1:7400").run()
    nowhere = belfry.Executor("nowhere")
    nowhere.handler("work")(lambda: None)
    with pytest.raises(ValueError, match="it has no port"):
        nowhere.run()
    with pytest.raises(ValueError, match="payload: "):
        belfry.Run.trial({1, 2})


def test_a_forked_process_is_told_that_it_has_no_run() -> None:
    run = belfry.Run.trial()
    read, write = os.pipe()
    child = os.fork()
    if child == 0:
        try:
            run.progress("1 of 2")
        except RuntimeError as error:
            os.write(write, str(error).encode())
        os._exit(0)
    os.waitpid(child, 0)
    assert b"belongs to the parent process" in os.read(read, 1000)
    os.close(read)
    os.close(write)
