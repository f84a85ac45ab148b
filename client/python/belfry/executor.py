"""The executor: takes runs for functions of Python."""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import ctypes
import logging
import select
import signal
import threading
import time
import weakref
from collections.abc import Callable, Coroutine, Iterator, Mapping, Sequence
from contextvars import copy_context
from dataclasses import dataclass
from types import FrameType
from typing import Any, TypeVar

from belfry._belfry import Attempt, Engine, Seat
from belfry._handlers import Handler, carry_out, carry_out_async
from belfry._output import captured
from belfry.errors import BelfryError, Cancelled
from belfry.run import Run

Function = TypeVar("Function", bound="Callable[..., None] | Callable[..., Coroutine[Any, Any, None]]")

_log = logging.getLogger("belfry")

# Seconds for threads to notice the end of their executor.
_LAST_WORDS = 1.0


@dataclass(frozen=True, slots=True)
class Summary:
    """The totals of an executor."""

    started: int
    succeeded: int
    failed: int
    timed_out: int
    cancelled: int
    not_started: int
    undelivered: int
    """Runs of which the cluster has not heard how they ended. They are UNKNOWN."""


@dataclass(frozen=True, slots=True)
class Trial:
    """The result of :meth:`Executor.trial`."""

    result: str
    """``succeeded``, ``failed``, ``failed for good``, ``cancelled``, ``not started``, ``unknown`` or ``unanswered``."""
    message: str
    output: str
    progress: str | None


class Executor:
    """Takes runs for its handlers.

    Without ``endpoints`` it dials the nodes in BELFRY_ENDPOINT, and without ``token`` or ``token_file`` it shows the
    token in BELFRY_TOKEN_FILE or BELFRY_TOKEN. ``ca`` is the fingerprint of the cluster key, for JSON Web Tokens.
    ``slots`` limits the runs at once, ``labels`` are for schedules that choose their executors, and ``grace`` is the
    time in seconds that runs have when the executor stops.

    With ``own_namespace`` it takes only the runs of the namespace in BELFRY_NAMESPACE, or else of ``default``, and with
    ``namespaces`` those of the named ones. Without either it takes the runs of every namespace that uses its pool.
    """

    def __init__(
        self,
        endpoints: str | Sequence[str] | None = None,
        *,
        slots: int = 1,
        pool: str | None = None,
        own_namespace: bool = False,
        namespaces: str | Sequence[str] | None = None,
        name: str | None = None,
        labels: Mapping[str, str] | None = None,
        grace: float = 30.0,
        token: str | None = None,
        token_file: str | None = None,
        ca: str | None = None,
    ) -> None:
        self._connection = {
            "endpoints": [endpoints] if isinstance(endpoints, str) else endpoints,
            "token": token,
            "token_file": token_file,
            "ca": ca,
        }
        self._slots, self._pool, self._name, self._grace = slots, pool, name, grace
        self._own_namespace = own_namespace
        self._namespaces = [namespaces] if isinstance(namespaces, str) else list(namespaces or ())
        if namespaces is not None and not self._namespaces:
            raise ValueError("namespaces is empty: name at least one, or leave it out to take the runs of all")
        self._labels = dict(labels or {})
        self._handlers: list[Handler] = []
        self._engine: Engine | None = None
        self._is_stopped = False
        self._threads: set[threading.Thread] = set()
        self._tasks: dict[int, asyncio.Task[None]] = {}

    def handler(self, name: str, *, slots: int | None = None) -> Callable[[Function], Function]:
        """Makes a function the handler of this name. It stays callable as it is.

        It takes the run and its input, or only the run, or nothing. The input is the payload of the schedule as JSON,
        or as it is where the annotation says ``bytes``. ``slots`` limits the runs of this handler at once.
        """

        def add(function: Function) -> Function:
            if any(handler.name == name for handler in self._handlers):
                raise ValueError(f"two handlers are named {name!r}: give each its own name")
            self._handlers.append(Handler.of(name, function, slots))
            return function

        return add

    def run(self) -> Summary:
        """Takes runs until :meth:`stop`, or in the main thread until SIGTERM or Ctrl-C, and then ends within the grace.

        A second signal ends it at once, and the runs that it still has become UNKNOWN.
        """
        engine = self._make()
        with _signals(engine), self._serving(engine), _loop(self, engine):
            self._attend(engine)
        return Summary(**engine.summary())

    async def serve(self) -> Summary:
        """Takes runs until :meth:`stop` or a cancel, and runs coroutines in the event loop that awaits this."""
        engine = self._make()
        loop, ended = asyncio.get_running_loop(), asyncio.Event()
        failures: list[BaseException] = []

        def attend() -> None:
            try:
                self._attend(engine)
            except BaseException as error:
                failures.append(error)
            finally:
                loop.call_soon_threadsafe(ended.set)

        with self._serving(engine), self._reading(engine, loop):
            threading.Thread(target=attend, name="belfry-attend", daemon=True).start()
            try:
                await ended.wait()
            except asyncio.CancelledError:
                engine.stop()
                await ended.wait()
                raise
        if failures:
            raise failures[0]
        return Summary(**engine.summary())

    def stop(self) -> None:
        """Takes no more runs and ends with the running ones, within the grace. Any thread may call it."""
        self._is_stopped = True
        if self._engine is not None:
            self._engine.stop()

    def is_connected(self) -> bool:
        """Tells a readiness probe whether the executor takes runs: it is connected, not refused, and not stopping."""
        return self._engine is not None and self._engine.is_connected()

    def trial(self, handler: str, payload: object = None, *, run: Run | None = None) -> Trial:
        """Carries a handler out without a cluster, as a run would, for tests."""
        found = next((one for one in self._handlers if one.name == handler), None)
        if found is None:
            known = ", ".join(one.name for one in self._handlers)
            raise ValueError(f"there is no handler {handler!r}: the executor has {known or 'none'}")
        run = run or Run.trial(payload)
        with captured():
            if found.is_coroutine:
                result, _, message = asyncio.run(carry_out_async(found, run))
            else:
                result, _, message = copy_context().run(carry_out, found, run)
        return Trial(result, message, run.output, run._attempt.latest_progress)

    def _make(self) -> Engine:
        if self._engine is not None:
            raise RuntimeError("the executor was started before: make another one")
        self._engine = Engine(
            self._connection,
            [(handler.name, handler.slots, handler.is_coroutine) for handler in self._handlers],
            slots=self._slots,
            pool=self._pool,
            name=self._name,
            labels=self._labels,
            grace=self._grace,
            own_namespace=self._own_namespace,
            namespaces=self._namespaces,
        )
        if self._is_stopped:
            self._engine.stop()
        return self._engine

    @contextlib.contextmanager
    def _serving(self, engine: Engine) -> Iterator[None]:
        with captured():
            log = threading.Thread(target=_pass_log_on, args=(engine,), name="belfry-log", daemon=True)
            log.start()
            self._threads.add(log)
            _running.add(self)
            try:
                engine.start(min(_log.getEffectiveLevel(), logging.CRITICAL))
                yield
            finally:
                self._end()

    def _end(self) -> None:
        """Ends the threads that have no run. A function that does not end keeps its thread, but not the process."""
        _running.discard(self)
        if self._engine is not None:
            self._engine.abandon()
            self._engine.close()
        until = time.monotonic() + _LAST_WORDS
        for thread in list(self._threads):
            thread.join(max(0.0, until - time.monotonic()))

    def _attend(self, engine: Engine) -> None:
        """Serves the events of the engine until it ends."""
        poll = select.poll()
        poll.register(engine.events_fileno(), select.POLLIN)
        while True:
            poll.poll()
            for event in engine.events():
                if event is None:
                    return
                if isinstance(event, Seat):
                    self._add_thread(engine, event)
                elif event.interrupt(_interrupt, Cancelled):
                    engine.log(logging.ERROR, "a function goes on although its run was told to end: it is interrupted")

    def _add_thread(self, engine: Engine, seat: Seat) -> None:
        thread = threading.Thread(target=self._work, args=(engine, seat), name="belfry-run", daemon=True)
        self._threads.add(thread)
        try:
            thread.start()
        except RuntimeError as error:
            self._threads.discard(thread)
            engine.log(logging.ERROR, f"no thread for another run: {error}")
            # The seat asks for another thread when it is dropped.
            time.sleep(1)

    def _work(self, engine: Engine, seat: Seat) -> None:
        """Carries out functions until there are none for a while."""
        thread = threading.get_ident()
        try:
            while (attempt := seat.next(thread)) is not None:
                handler = self._handlers[attempt.handler]
                if not attempt.finish(*copy_context().run(carry_out, handler, Run(attempt))):
                    # The run was given up, so the thread may have been interrupted: the next run gets another one.
                    break
                del attempt
        except Cancelled:
            # The interrupt came when the function had ended.
            pass
        except Exception as error:
            # A hook for exceptions could keep the traceback, and with it the run and the seat.
            engine.log(logging.ERROR, f"a thread for runs has failed, and another takes its place: {error!a}")
        finally:
            self._threads.discard(threading.current_thread())

    @contextlib.contextmanager
    def _reading(self, engine: Engine, loop: asyncio.AbstractEventLoop) -> Iterator[None]:
        """Carries out coroutines in this loop."""
        thread = threading.get_ident()

        def read() -> None:
            for message in engine.messages(thread):
                if isinstance(message, Attempt):
                    self._begin(loop, message)
                elif message in self._tasks:
                    self._tasks[message].cancel()

        loop.add_reader(engine.messages_fileno(), read)
        try:
            yield
        finally:
            loop.remove_reader(engine.messages_fileno())

    def _begin(self, loop: asyncio.AbstractEventLoop, attempt: Attempt) -> None:
        handler, key = self._handlers[attempt.handler], attempt.key

        async def carried_out() -> None:
            attempt.finish(*await carry_out_async(handler, Run(attempt)))

        def ended(task: asyncio.Task[None]) -> None:
            del self._tasks[key]
            if task.cancelled():
                # Before its first step.
                attempt.finish("cancelled", None, "")
            elif error := task.exception():
                attempt.finish("failed", None, f"the result of the handler cannot be reported: {error!a}")

        # The loop itself forgets tasks that nothing else refers to.
        self._tasks[key] = task = loop.create_task(carried_out())
        task.add_done_callback(ended)


@contextlib.contextmanager
def _loop(executor: Executor, engine: Engine) -> Iterator[None]:
    """An event loop in a thread of its own, if there are coroutines: blocking code in one cannot hold up the end."""
    if not any(handler.is_coroutine for handler in executor._handlers):
        yield
        return
    loop, ended = asyncio.new_event_loop(), asyncio.Event()

    async def serve() -> None:
        with executor._reading(engine, loop):
            await ended.wait()
        # Their runs were given up. A coroutine that does not end does not keep the process.
        for coroutine in (left := list(executor._tasks.values())):
            coroutine.cancel()
        if left:
            await asyncio.wait(left, timeout=_LAST_WORDS)

    serving = loop.create_task(serve())

    def run() -> None:
        asyncio.set_event_loop(loop)
        while not serving.done():
            try:
                loop.run_until_complete(serving)
            except BaseException as error:
                # A task or callback that a handler has started may raise SystemExit, or stop the loop.
                engine.log(logging.ERROR, f"the event loop was interrupted: {error!a}")
        # Without the loop no coroutine can run, so the executor ends.
        engine.stop()

    thread = threading.Thread(target=run, name="belfry-loop", daemon=True)
    thread.start()
    try:
        yield
    finally:
        loop.call_soon_threadsafe(ended.set)
        thread.join(_LAST_WORDS)
        if not thread.is_alive():
            loop.close()
    if serving.done() and (serving.cancelled() or serving.exception()):
        cause = None if serving.cancelled() else serving.exception()
        raise BelfryError(f"the event loop of the coroutines has ended: {cause or 'its task was cancelled'}") from cause


def _pass_log_on(engine: Engine) -> None:
    """Gives the lines of the engine to ``logging`` until the log ends."""
    poll = select.poll()
    poll.register(engine.lines_fileno(), select.POLLIN)
    while True:
        poll.poll()
        for line in engine.lines():
            if line is None:
                return
            # A handler or a filter of the log that fails costs this line only.
            with contextlib.suppress(BaseException):
                _log.log(*line)


@contextlib.contextmanager
def _signals(engine: Engine) -> Iterator[None]:
    """Stops the engine at SIGTERM and Ctrl-C. Only the main thread hears signals."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    is_stopping = False

    def hear(number: int, _: FrameType | None) -> None:
        nonlocal is_stopping
        if is_stopping:
            engine.abandon()
            raise KeyboardInterrupt if number == signal.SIGINT else SystemExit(128 + number)
        is_stopping = True
        engine.stop()

    before = {number: signal.signal(number, hear) for number in (signal.SIGTERM, signal.SIGINT)}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler if handler is not None else signal.SIG_DFL)


_interrupt = ctypes.pythonapi.PyThreadState_SetAsyncExc
_interrupt.argtypes = (ctypes.c_ulong, ctypes.py_object)

_running: weakref.WeakSet[Executor] = weakref.WeakSet()


@atexit.register
def _end_all() -> None:
    """Ends executors whose process ends without them: no thread may wait in Rust when the interpreter goes away."""
    for executor in list(_running):
        executor._end()
