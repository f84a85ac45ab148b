"""Handlers that return their work before it has ended."""

import asyncio
import subprocess
import threading
import time
from collections.abc import Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from multiprocessing.pool import ThreadPool
from typing import Any

import pytest
from conftest import executor_with

import belfry


def result_of(function: Callable[[], object], *, is_async: bool = False) -> str:
    async def coroutine() -> object:
        return function()

    return executor_with(coroutine if is_async else function).trial("work").result


@pytest.mark.parametrize("kind", ["future", "future of a coroutine", "future in a future", "task"])
@pytest.mark.parametrize(
    ("errors", "expected"),
    [
        ([None], "succeeded"),
        ([RuntimeError], "failed"),
        ([belfry.NoRetry], "failed for good"),
        ([None, None], "succeeded"),
        ([RuntimeError, belfry.ResultUnknown, None], "unknown"),
        ([belfry.NotStarted, None], "failed"),
    ],
)
def test_futures_decide_the_result(kind: str, errors: list[type[Exception] | None], expected: str) -> None:
    ended = []

    def pay(error: type[Exception] | None) -> None:
        time.sleep(0.01)
        ended.append(error)
        if error:
            raise error("the bank refuses")

    def start(error: type[Exception] | None) -> object:
        if kind == "task":
            return asyncio.create_task(asyncio.to_thread(pay, error))
        return pool.submit(lambda: pool.submit(pay, error)) if kind == "future in a future" else pool.submit(pay, error)

    def work() -> object:
        futures = [start(error) for error in errors]
        return futures if len(futures) > 1 else futures[0]

    with ThreadPoolExecutor(1) as pool:
        assert result_of(work, is_async=kind in ("task", "future of a coroutine")) == expected
        assert len(ended) == len(errors)


def test_the_output_has_the_error_of_each_future() -> None:
    def pay(bank: str) -> None:
        raise RuntimeError(f"{bank} refuses")

    with ThreadPoolExecutor(1) as pool:
        trial = executor_with(lambda: [pool.submit(pay, bank) for bank in "AB"]).trial("work")
    assert "A refuses" in trial.message
    assert "RuntimeError: A refuses" in trial.output
    assert "RuntimeError: B refuses" in trial.output


def test_a_cancel_reaches_a_returned_task() -> None:
    ended = []

    async def pay(handler: asyncio.Task[Any] | None) -> None:
        assert handler is not None
        handler.cancel()
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0)
            ended.append(handler.done())

    assert result_of(lambda: asyncio.create_task(pay(asyncio.current_task())), is_async=True) == "cancelled"
    assert ended == [False]


def test_the_mark_of_a_cancelled_task_counts() -> None:
    async def pay(handler: asyncio.Task[Any] | None) -> None:
        assert handler is not None
        handler.cancel()
        try:
            await asyncio.Event().wait()
        finally:
            raise belfry.ResultUnknown("paid?")

    assert result_of(lambda: asyncio.create_task(pay(asyncio.current_task())), is_async=True) == "unknown"


def test_hidden_coroutines_are_refused() -> None:
    @Coroutine.register
    class Request:
        """A coroutine that is not native, as those of Cython and aiohttp."""

        def close(self) -> None: ...

    with ThreadPoolExecutor(1) as pool:
        assert result_of(lambda: pool.submit(lambda: asyncio.sleep(0))) == "failed for good"
    assert result_of(lambda: [asyncio.sleep(0), asyncio.sleep(0)]) == "failed for good"
    assert result_of(lambda: Request()) == "failed for good"
    assert result_of(lambda: [1, None, {"rows": []}]) == "succeeded"


@pytest.mark.parametrize("is_async", [False, True])
def test_other_work_that_goes_on_is_unknown(is_async: bool) -> None:
    def results(*values: object) -> set[str]:
        return {result_of(giving(value), is_async=is_async) for value in values}

    def giving(value: object) -> Callable[[], object]:
        return lambda: value

    release = threading.Event()
    thread = threading.Thread(target=release.wait, daemon=True)
    thread.start()
    with (
        closing(asyncio.new_event_loop()) as other_loop,
        subprocess.Popen(["cat"], stdin=subprocess.PIPE) as child,
        ThreadPool(1) as pool,
    ):
        try:
            assert results(thread, child, other_loop.create_future(), pool.apply_async(release.wait)) == {"unknown"}
        finally:
            release.set()
    thread.join()
    assert results(thread, child) == {"succeeded"}
