"""The executor of the conformance suite in Python: the handlers that proto/executors.md describes."""

import asyncio
import os
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import belfry

executor = belfry.Executor(slots=8, grace=10, namespaces="conformance")
if "BELFRY_CONFORMANCE_DECLARE" in os.environ:
    executor.declare("conformance", [belfry.schedule("nightly", cron="0 2 * * *", handler="succeed")])


@contextmanager
def told(run: belfry.Run, payload: bytes) -> Iterator[None]:
    """Runs the code of a handler between the two lines that the judge reads."""

    def tell(word: str) -> None:
        # One call for each line, and none of it in the output of the run.
        os.write(1, f"{word} {run.name} {run.fencing_token}\n".encode())

    tell("began")
    print(payload.decode(), end="", file=sys.stderr)
    try:
        yield
    except belfry.Cancelled:
        # A function that ignored its cancel was interrupted. Its code does not come to this end.
        raise
    except BaseException:
        tell("ended")
        raise
    tell("ended")


@executor.handler("succeed")
def succeed(run: belfry.Run, payload: bytes) -> None:
    with told(run, payload):
        pass


@executor.handler("fail")
async def fail(run: belfry.Run, payload: bytes) -> None:
    with told(run, payload):
        raise RuntimeError(payload.decode())


@executor.handler("wait")
async def wait(run: belfry.Run, payload: bytes) -> None:
    with told(run, payload):
        while not Path(payload.decode()).exists():
            await asyncio.sleep(0.01)


@executor.handler("extend")
async def extend(run: belfry.Run, payload: bytes) -> None:
    with told(run, payload):
        while not Path(payload.decode()).exists():
            run.extend()
            await asyncio.sleep(0.01)


@executor.handler("stubborn")
def stubborn(run: belfry.Run, payload: bytes) -> None:
    with told(run, payload):
        while not Path(payload.decode()).exists():
            time.sleep(0.01)


@executor.handler("compute")
def compute(run: belfry.Run, payload: bytes) -> None:
    with told(run, payload):
        end = time.monotonic() + int(payload) / 1000
        while time.monotonic() < end:
            pass


@executor.handler("blocked")
def blocked(run: belfry.Run, payload: bytes) -> None:
    if not Path(payload.decode()).exists():
        raise belfry.NotStarted("the file is missing")
    with told(run, payload):
        pass


@executor.handler("unknown")
def unknown(run: belfry.Run, payload: bytes) -> None:
    with told(run, payload):
        raise belfry.ResultUnknown(payload.decode())


@executor.handler("key")
def key(run: belfry.Run, payload: bytes) -> None:
    with told(run, payload):
        raise RuntimeError(run.period_key)


@executor.handler("unanswered")
async def unanswered(run: belfry.Run, payload: bytes) -> None:
    with told(run, payload):
        raise belfry.Unanswered(payload.decode())


ERRORS: dict[str, type[Exception]] = {
    "error": RuntimeError,
    "no-retry": belfry.NoRetry,
    "not-started": belfry.NotStarted,
    "unknown": belfry.ResultUnknown,
    "unanswered": belfry.Unanswered,
}


@executor.handler("table")
def table(run: belfry.Run, payload: bytes) -> None:
    """Acts out a case of the table in proto/executors.md."""
    with told(run, payload):
        told_by, _, case = payload.decode().rpartition(":")
        while told_by and not run.cancelled:
            time.sleep(0.01)
        mark, _, wrapping = case.rpartition("-")
        if case == "stop":
            run.check()
        elif case == "item":
            assert run.item != "b"
        elif wrapping == "cause":
            raise RuntimeError("payout 7 failed") from ERRORS[mark]()
        elif wrapping == "context":
            try:
                raise ERRORS[mark]()
            finally:
                raise ConnectionError("the clean-up failed") from None
        elif wrapping == "group":
            raise RuntimeError("payouts failed") from ExceptionGroup("payouts", [KeyError(), ERRORS[mark]()])
        elif "+" in case:
            inner, outer = case.split("+")
            raise ERRORS[outer]() from ERRORS[inner]()
        elif case != "return":
            raise ERRORS[case]()


class Observable:
    """The shape of the class in the package reactivex."""

    def pipe(self) -> None: ...


@executor.handler("lazy")
def lazy(run: belfry.Run, payload: bytes) -> Any:
    with told(run, payload):
        if payload == b"lazy:futures":
            future: Future[None] = Future()
            threading.Timer(0.01, future.set_exception, [RuntimeError("the bank refuses")]).start()
            return [future]
        return (page for page in range(3)) if payload == b"lazy:generator" else Observable()


def end_with_the_judge() -> None:
    """Ends the process when the judge is gone: stdin ends then."""
    sys.stdin.buffer.read()
    os._exit(1)


if __name__ == "__main__":
    threading.Thread(target=end_with_the_judge, daemon=True).start()
    executor.run()
