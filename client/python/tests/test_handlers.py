"""Handlers without a cluster."""

from __future__ import annotations

import asyncio
import logging
import os
import threading
from datetime import datetime, timedelta, timezone

import pytest

import belfry


def executor_with(function: object, name: str = "work") -> belfry.Executor:
    executor = belfry.Executor()
    executor.handler(name)(function)  # type: ignore[type-var]
    return executor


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


def test_an_input_in_the_place_of_the_run_is_a_mistake() -> None:
    def takes_its_input_alone(order: dict[str, int]) -> None: ...

    def takes_it_first(order: bytes, run: belfry.Run) -> None: ...

    for function in (takes_its_input_alone, takes_it_first):
        with pytest.raises(TypeError, match="put `run` before 'order'"):
            executor_with(function)


def test_bad_input_names_the_parameter_and_is_not_retried() -> None:
    def work(_: belfry.Run, order: dict[str, int]) -> None:
        raise AssertionError("it must not begin")

    executor = executor_with(work)
    for payload, words in [
        (b"no json", "the payload is no JSON"),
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
    now = datetime.now(timezone.utc)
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
    assert b"forked" in os.read(read, 1000)
    os.close(read)
    os.close(write)
