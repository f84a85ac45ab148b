"""The executor: takes runs for functions of Python."""

import asyncio
import contextlib
import inspect
import logging
import threading
import time
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from contextvars import copy_context
from dataclasses import dataclass
from typing import Any

from belfry import _process
from belfry._attempts import Around, End, Result, carry_out, carry_out_async
from belfry._belfry import DeclaredSet, Engine
from belfry._handlers import Handler
from belfry._output import captured
from belfry._serving import Serving
from belfry.client import _list, _to_declare
from belfry.declaration import Schedule
from belfry.errors import BelfryError
from belfry.run import Run, encode

type _Function = Callable[..., None] | Callable[..., Coroutine[Any, Any, None]]

# Seconds for which a start waits for the answer to a declaration. That outlasts an election, and is far below the 30
# seconds that gunicorn gives a worker.
_ANSWER_WAIT = 5.0
# Seconds between two looks for that answer.
_ANSWER_POLL = 0.01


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

    result: Result
    message: str
    output: str
    progress: str | None


class Executor:
    """Takes runs for its handlers.

    Without ``endpoints`` it dials the nodes in BELFRY_ENDPOINT, and without ``token`` or ``token_file`` it shows the
    token in BELFRY_TOKEN_FILE or BELFRY_TOKEN. ``ca`` is the fingerprint of the cluster key, for JSON Web Tokens.
    ``slots`` limits the runs at once, ``labels`` are for schedules that choose their executors, and ``grace`` is the
    time in seconds that runs have when the executor stops.

    It takes the runs of ``namespaces``. The default is the namespace in BELFRY_NAMESPACE, or else ``default``.

    ``around`` is called with each run, and gives a context manager that goes around its attempt. For coroutines it may
    be an asynchronous one.
    An exception in that hook fails the attempt even after a success, so catch errors of the cleanup.
    """

    def __init__(
        self,
        endpoints: str | Sequence[str] | None = None,
        *,
        slots: int = 1,
        pool: str | None = None,
        namespaces: str | Sequence[str] | None = None,
        name: str | None = None,
        labels: Mapping[str, str] | None = None,
        grace: float = 30.0,
        token: str | None = None,
        token_file: str | None = None,
        ca: str | None = None,
        around: Around | None = None,
    ) -> None:
        self._connection = {
            "endpoints": [endpoints] if isinstance(endpoints, str) else endpoints,
            "token": token,
            "token_file": token_file,
            "ca": ca,
        }
        self._slots, self._pool, self._name, self._grace = slots, pool, name, grace
        self._namespaces = [namespaces] if isinstance(namespaces, str) else list(namespaces or ())
        if namespaces is not None and not self._namespaces:
            raise ValueError("namespaces is empty: name at least one, or leave it out for the executor's own")
        self._labels = dict(labels or {})
        if inspect.isgeneratorfunction(around) or inspect.isasyncgenfunction(around):
            raise TypeError("around is a generator: add @contextlib.contextmanager or @contextlib.asynccontextmanager")
        self._around = around
        self._handlers: list[Handler] = []
        self._declared: DeclaredSet | None = None
        self._serving: Serving | None = None
        self._task: asyncio.Task[None] | None = None
        self._is_stopped = False

    def handler[Function: _Function](self, name: str, *, slots: int | None = None) -> Callable[[Function], Function]:
        """Makes a function the handler of this name. It stays callable as it is.

        It takes the run and its input, one of them, or nothing. The input is the payload of the schedule: as the
        dataclass or model that its annotation names, as ``bytes``, or as plain JSON. ``slots`` limits the runs of this
        handler at once.
        """

        def add(function: Function) -> Function:
            if any(handler.name == name for handler in self._handlers):
                raise ValueError(f"two handlers are named {name!r}: give each its own name")
            self._handlers.append(Handler(name, function, slots))
            return function

        return add

    def declare(self, owner: str, schedules: Iterable[Schedule], *, remove: str | Iterable[str] = ()) -> None:
        """Makes these the schedules of an owner, usually the service, for as long as this code runs.

        Call it once, before the start. It needs no cluster, and raises :class:`belfry.InvalidArgument` for a mistake
        that it can find without one. A new set comes into force when its first executor connects, and a schedule is
        retired once no process declares it. After a roll-back the former set returns by itself.

        ``remove`` confirms that schedules go: it is needed if the set is empty, or if a new schedule may be the
        renamed form of one that goes.
        """
        if self._declared is not None:
            raise RuntimeError("the executor has declared its schedules already: give all of them in one call")
        if self._serving is not None:
            raise RuntimeError("the executor was started already: call declare() before the start")
        described = [_to_declare(one) for one in schedules]
        self._declared = DeclaredSet(owner, described, _list(remove), self._only_namespace())

    def run(self) -> Summary:
        """Takes runs until :meth:`stop`, or in the main thread until SIGTERM or Ctrl-C, and then ends within the grace.

        A second signal ends it at once, and the runs that it still has become UNKNOWN.
        """
        serving = self._make()
        with _process.signals(serving):
            _process.begin(serving, drains_at_exit=threading.current_thread().daemon)
            _attend(serving, serving.own_loop())
        return _summary(serving)

    def start(self) -> None:
        """Takes runs in the background until :meth:`stop` or the exit of the process, which waits for running runs.

        If the program has no handler for SIGTERM, that signal waits for them, too. An executor that declares
        schedules waits up to 5 seconds for the cluster's answer, and raises a refusal.

        Call it after any fork, because an executor stays in the process that started it. Under gunicorn a draining
        worker is replaced late at ``--max-requests``, so use several workers. Under uWSGI, prefer a separate process.
        Otherwise use ``uwsgidecorators.postfork(executor.start)``, which only logs a refusal, and set
        ``hook-master-start = unix_signal:15 gracefully_kill_them_all`` and systemd's ``KillMode=mixed``. Without them,
        or after ``worker-reload-mercy``, runs can become UNKNOWN at a stop.
        """
        serving = self._make()
        _process.begin(serving, drains_at_exit=True)
        threading.Thread(target=_attend, args=(serving, serving.own_loop()), name="belfry", daemon=True).start()
        _process.drain_at_sigterm()
        if _process.is_under_uvicorn():
            serving.log(
                logging.WARNING,
                "uvicorn exits without waiting for an executor that start() has started, so runs can become UNKNOWN: "
                "use `async with executor:` in the lifespan, or give the executor a process of its own",
            )
        if _process.is_uwsgi_master():
            serving.log(
                logging.WARNING,
                "the master of uWSGI exits without waiting for an executor, so runs can become UNKNOWN: "
                "start it in a postfork hook, or give it a process of its own",
            )
        until = time.monotonic() + _ANSWER_WAIT
        try:
            while self._awaits_answer(serving, until):
                serving.ended.wait(_ANSWER_POLL)
        except BaseException:
            serving.engine.stop()
            raise

    def join(self) -> Summary:
        """Waits until the executor has ended. Raises the error that ended it, if there was one."""
        if self._serving is None:
            raise RuntimeError("the executor was not started: call start() first")
        self._serving.engine.check_process()
        self._serving.ended.wait()
        return _summary(self._serving)

    def __enter__(self) -> Executor:
        """Takes runs in the background. The end of the block waits for the running ones, within the grace."""
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        self.join()

    async def serve(self) -> Summary:
        """Takes runs until :meth:`stop` or a cancel, and runs coroutines in the event loop that awaits this."""
        serving = self._make()
        await _serve(serving)
        return _summary(serving)

    async def __aenter__(self) -> Executor:
        """Takes runs, with coroutines in this event loop. The end of the block waits for them, within the grace."""
        serving = self._make()
        self._task = asyncio.create_task(_serve(serving), name="belfry")
        _process.drain_at_sigterm()
        until = time.monotonic() + _ANSWER_WAIT
        try:
            # The task takes its first step.
            await asyncio.sleep(0)
            while self._awaits_answer(serving, until):
                await asyncio.sleep(_ANSWER_POLL)
        except BaseException:
            serving.engine.stop()
            await self._task
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        assert self._task is not None
        self.stop()
        await self._task
        self.join()

    def stop(self) -> None:
        """Takes no more runs and ends with the running ones, within the grace. Any thread may call it."""
        self._is_stopped = True
        if self._serving is not None:
            self._serving.engine.stop()

    def is_connected(self) -> bool:
        """Tells a readiness probe whether the executor takes runs: it is connected, not refused, and not stopping."""
        return self._serving is not None and self._serving.engine.is_connected()

    def trial(self, handler: str, payload: object = None, *, run: Run | None = None) -> Trial:
        """Carries a handler out without a cluster, as a run would, for tests. :meth:`Run.trial` makes a ``run``."""
        found, run = self._find(handler), _trial_run(payload, run)
        if not found.is_coroutine:
            with captured():
                return _trial(run, copy_context().run(carry_out, found, run, self._around))
        if _has_event_loop():
            raise RuntimeError(f"an event loop is running: write `await executor.trial_async({handler!r})`")
        return asyncio.run(self.trial_async(handler, run=run))

    async def trial_async(self, handler: str, payload: object = None, *, run: Run | None = None) -> Trial:
        """:meth:`trial` for a test that is a coroutine. A coroutine runs in its event loop."""
        found, run = self._find(handler), _trial_run(payload, run)
        if not found.is_coroutine:
            return await asyncio.to_thread(self.trial, handler, run=run)
        with captured():
            # The handler gets a task of its own, and a cancel of the test still ends the test.
            (end,) = await asyncio.gather(carry_out_async(found, run, self._around))
        return _trial(run, end)

    def _find(self, name: str) -> Handler:
        found = next((one for one in self._handlers if one.name == name), None)
        if found is None:
            known = ", ".join(one.name for one in self._handlers)
            raise ValueError(f"there is no handler {name!r}: the executor has {known or 'none'}")
        return found

    def _only_namespace(self) -> str | None:
        """The namespace of the declared schedules, or None if it is that of the environment."""
        return self._namespaces[0] if len(set(self._namespaces)) == 1 else None

    def _awaits_answer(self, serving: Serving, until: float) -> bool:
        """True while a start waits for the answer to its declaration. Raises the error that has ended the executor."""
        if self._declared is None:
            return False
        if serving.ended.is_set():
            if serving.failure is not None:
                raise serving.failure
            return False
        # A refusal is raised once the executor has ended, so that the program can start it again.
        return serving.failure is not None or (not serving.engine.is_connected() and time.monotonic() < until)

    def _make(self) -> Serving:
        _process.refuse_green_threads()
        before = self._serving
        if before is not None and not before.ended.is_set():
            before.engine.check_process()
            raise RuntimeError("the executor is already running: start it once, or make another one")
        functions = [handler.name for handler in self._handlers if not handler.is_coroutine]
        if functions and self._around and inspect.isasyncgenfunction(inspect.unwrap(self._around)):
            raise TypeError(f"around is asynchronous, and the handler {functions[0]!r} is not: use a plain hook")
        engine = Engine(
            self._connection,
            [(handler.name, handler.slots, handler.is_coroutine) for handler in self._handlers],
            slots=self._slots,
            pool=self._pool,
            name=self._name,
            labels=self._labels,
            grace=self._grace,
            namespaces=self._namespaces,
            declared=self._declared,
        )
        self._serving = Serving(engine, list(self._handlers), self._around)
        # A stop may come before the first start, from another thread. A later start is a new life.
        if self._is_stopped and before is None:
            engine.stop()
        return self._serving


def _attend(serving: Serving, loop: contextlib.AbstractContextManager[None]) -> None:
    """Serves an engine that has begun, until it ends."""
    try:
        with loop:
            serving.attend()
    except Exception as error:
        serving.fail(error)
    finally:
        _process.end(serving)


async def _serve(serving: Serving) -> None:
    loop, ended = asyncio.get_running_loop(), asyncio.Event()

    def attend() -> None:
        _attend(serving, contextlib.nullcontext())
        with contextlib.suppress(RuntimeError):  # The loop is closed.
            loop.call_soon_threadsafe(ended.set)

    _process.begin(serving, drains_at_exit=threading.current_thread().daemon)
    try:
        with serving.reading(loop):
            threading.Thread(target=attend, name="belfry", daemon=True).start()
            try:
                await ended.wait()
            except asyncio.CancelledError:
                serving.engine.stop()
                await ended.wait()
                raise
    finally:
        _process.end(serving)


def _summary(serving: Serving) -> Summary:
    if serving.failure is not None:
        raise serving.failure
    if not serving.totals:
        raise BelfryError("the executor was stopped before it had drained")
    return Summary(**serving.totals)


def _has_event_loop() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


def _trial_run(payload: object, run: Run | None) -> Run:
    run = run or Run.trial()
    if payload is not None:
        if run._attempt.payload not in (b"", encode(payload)):
            raise ValueError("the run has another payload: give it to Run.trial() or to executor.trial(), not to both")
        run._trial_payload = encode(payload)
    return run


def _trial(run: Run, end: End) -> Trial:
    return Trial(end.result, end.message, run.output, run._attempt.latest_progress)
