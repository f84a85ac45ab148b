"""One start of an executor: its engine, and the threads and tasks that carry its attempts out.

- LOGGED-1: each attempt that began gets one line in the log, also if the process ends before it does.
"""

import asyncio
import contextlib
import ctypes
import logging
import os
import select
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextvars import Context, copy_context
from dataclasses import dataclass, field
from typing import cast

from belfry import _attempts, _django
from belfry._attempts import Around, End
from belfry._belfry import Attempt, Engine, Seat
from belfry._handlers import Handler
from belfry._output import captured
from belfry.errors import BelfryError, Cancelled
from belfry.run import Run, current

_log = logging.getLogger("belfry")

# Seconds for threads to notice the end of their executor.
_LAST_WORDS = 1.0
# Seconds for the last lines of the log, whose handlers may send mail.
_LAST_LINES = 3.0
# A signal does not wake the main thread if it comes just before a wait, or goes to another thread.
_SIGNAL_POLL_MS = 250

_interrupt = ctypes.pythonapi.PyThreadState_SetAsyncExc
_interrupt.argtypes = (ctypes.c_ulong, ctypes.py_object)


@dataclass(slots=True)
class _Line:
    """A line that waits for the thread of the log, which calls it."""

    level: int
    template: str
    arguments: tuple[object, ...]
    error: BaseException | None = None
    extra: dict[str, object] | None = None
    context: Context = field(default_factory=Context)

    def __call__(self) -> None:
        # The line is no output of the run, which has the traceback already.
        self.context.run(current.set, None)
        self.context.run(_log.log, self.level, self.template, *self.arguments, exc_info=self.error, extra=self.extra)

    def __str__(self) -> str:
        return self.template % self.arguments


class Serving:
    """Carries out the attempts of one engine, from :meth:`begin` to :meth:`end`."""

    def __init__(self, engine: Engine, handlers: Sequence[Handler], around: Around | None) -> None:
        self.engine, self._handlers, self._around = engine, handlers, around
        self.ended = threading.Event()
        self.totals: dict[str, int] = {}
        self.failure: BaseException | None = None
        self._runs: dict[int, Run] = {}
        self._threads: set[threading.Thread] = set()
        self._tasks: dict[int, asyncio.Task[None]] = {}
        self._log = threading.Thread(target=self._pass_log_on, name="belfry-log", daemon=True)
        self._lines: deque[tuple[int, str | Callable[[], object]] | None] = deque()
        self._capture = contextlib.ExitStack()
        self._ending = threading.Lock()

    def begin(self) -> None:
        """Dials the cluster."""
        self._log.start()
        self._capture.enter_context(captured())
        self.engine.start(min(_log.getEffectiveLevel(), logging.CRITICAL))

    def abandon(self, why: str = "the process ends without a drain, so the run becomes UNKNOWN") -> None:
        """Ends at once, and names the runs that are given up (LOGGED-1)."""
        for key in list(self._runs):
            if (run := self._runs.pop(key, None)) is not None:
                self._log_end(run, logging.ERROR, "was given up", why)
        self.engine.abandon()

    def end(self) -> None:
        """Ends the threads that have no run. A function that does not end keeps its thread, but not the process."""
        if not self._ending.acquire(blocking=False):
            self.ended.wait()
            return
        try:
            if self.totals:
                self.abandon("its code did not end after the grace period")
            else:
                self.abandon()
            self.engine.close()
            until = time.monotonic() + _LAST_WORDS
            for thread in list(self._threads):
                thread.join(max(0.0, until - time.monotonic()))
            if self._log.is_alive():
                self._log.join(_LAST_LINES)
            if self._log.is_alive():
                self._print_the_rest()
        finally:
            self._capture.close()
            self.ended.set()

    def attend(self) -> None:
        """Serves the events of the engine until it ends."""
        for event in _arriving(self.engine.events_fileno(), self.engine.events, deque()):
            if isinstance(event, Seat):
                self._add_thread(event)
            elif event.interrupt(_interrupt, Cancelled):
                self.log(logging.ERROR, "a function ignores the cancellation of its run: interrupting it")
            # The seat of a thread that has ended must be free for the next one.
            del event
        self.totals = self.engine.summary()

    def fail(self, error: Exception) -> None:
        """Notes the error that ends the executor. A service may not ask for it until it shuts down."""
        self.failure = error
        self.log(logging.ERROR, f"the executor has ended and takes no more runs: {error}")

    def log(self, level: int, line: str) -> None:
        """Logs without waiting."""
        self.engine.log(level, _Line(level, "%s", (line,)))

    def _add_thread(self, seat: Seat) -> None:
        thread = threading.Thread(target=self._work, args=(seat,), name="belfry-run", daemon=True)
        try:
            thread.start()
        except RuntimeError as error:
            self.log(logging.ERROR, f"no thread for another run: {error}")
            # The seat asks for another thread when it is dropped.
            time.sleep(1)

    def _work(self, seat: Seat) -> None:
        """Carries out functions until there are none for a while."""
        self._threads.add(threading.current_thread())
        try:
            # After a run that was given up the thread may have been interrupted: the next run gets another one.
            while self._work_once(seat):
                pass
        except Cancelled:
            # The interrupt came when the function had ended.
            pass
        except Exception as error:
            # A hook for exceptions could keep the traceback, and with it the run and the seat.
            self.log(logging.ERROR, f"a thread for runs has failed, and another takes its place: {error!a}")
        finally:
            self._threads.discard(threading.current_thread())

    def _work_once(self, seat: Seat) -> bool:
        attempt = seat.next(threading.get_ident())
        if attempt is None:
            return False
        run, end = Run(attempt), None
        self._runs[attempt.key] = run
        try:
            end = copy_context().run(_attempts.carry_out, self._handlers[attempt.handler], run, self._around)
            if _django.is_loaded():
                _django.close_connections()
        except BaseException as error:
            end = end or End("failed", f"the result of the handler cannot be reported: {error!a}")
        return self._finish(run, end)

    def _finish(self, run: Run, end: End) -> bool:
        """Logs and reports an end. Returns false if the run had been given up."""
        try:
            if self._runs.pop(run._attempt.key, None) is not None:
                level, verb = _attempts.verdict(run, end)
                if _log.isEnabledFor(level):
                    why, error = ("", None) if verb == "succeeded" else _attempts.cause(run, end)
                    self._log_end(run, level, verb, why, error if level >= logging.ERROR else None, end.context)
        finally:
            is_heard = run._attempt.finish(end.result, end.exit_code, end.message)
        return is_heard

    def _log_end(
        self,
        run: Run,
        level: int,
        verb: str,
        why: str,
        error: BaseException | None = None,
        context: Context | None = None,
    ) -> None:
        line = f"run %s {verb} in attempt %d of %d{': %s' if why else '%s'}"
        extra = {"belfry_run": run.name, "belfry_schedule": run.schedule, "belfry_attempt": run.attempt}
        arguments = (run.name, run.attempt, run.max_attempts, why)
        self.engine.log(level, _Line(level, line, arguments, error, extra, context or Context()))

    def _print_the_rest(self) -> None:
        """Writes the lines for which a slow log has no time left to standard error, which may be stuck, too."""
        rest = [f"{entry[1]}\n" for entry in [*self._lines.copy(), *self.engine.lines()] if entry is not None]
        self._lines.clear()
        self.engine.close()

        def write() -> None:
            with contextlib.suppress(OSError):
                for line in rest:
                    os.write(2, line.encode(errors="backslashreplace"))

        with contextlib.suppress(RuntimeError):
            (writer := threading.Thread(target=write, name="belfry-log", daemon=True)).start()
            writer.join(_LAST_WORDS)

    def _pass_log_on(self) -> None:
        """Gives the lines of the engine to ``logging`` until the log ends."""
        for level, line in _arriving(self.engine.lines_fileno(), self.engine.lines, self._lines):
            # A handler or a filter of the log that fails costs this line only.
            with contextlib.suppress(BaseException):
                _log.log(level, line) if isinstance(line, str) else line()
            # A line holds a traceback with all its variables.
            del line

    @contextlib.contextmanager
    def reading(self, loop: asyncio.AbstractEventLoop) -> Iterator[None]:
        """Carries out coroutines in this loop."""
        thread = threading.get_ident()

        def read() -> None:
            for message in self.engine.messages(thread):
                if isinstance(message, Attempt):
                    self._begin(loop, message)
                elif message in self._tasks:
                    self._tasks[message].cancel()

        loop.add_reader(self.engine.messages_fileno(), read)
        try:
            yield
        finally:
            loop.remove_reader(self.engine.messages_fileno())

    def _begin(self, loop: asyncio.AbstractEventLoop, attempt: Attempt) -> None:
        handler, run = self._handlers[attempt.handler], Run(attempt)
        end: End | None = None

        async def carried_out() -> None:
            nonlocal end
            async with _django.own_thread() if _django.is_loaded() else contextlib.nullcontext():
                end = await _attempts.carry_out_async(handler, run, self._around)

        def ended(task: asyncio.Task[None]) -> None:
            del self._tasks[attempt.key]
            # The task may have been cancelled before its first step, or after the end of the handler.
            error = asyncio.CancelledError() if task.cancelled() else task.exception()
            self._finish(run, end or _attempts.end_of(run, error))
            if (
                end
                and isinstance(end.error, KeyboardInterrupt)
                and threading.current_thread() is threading.main_thread()
            ):
                # Ctrl-C has hit the handler, and was meant for the program.
                raise end.error

        self._runs[attempt.key] = run
        # The loop itself forgets tasks that nothing else refers to.
        self._tasks[attempt.key] = task = loop.create_task(carried_out())
        task.add_done_callback(ended)

    @contextlib.contextmanager
    def own_loop(self) -> Iterator[None]:
        """An event loop in a thread of its own, if there are coroutines: one that blocks cannot hold up the end."""
        if not any(handler.is_coroutine for handler in self._handlers):
            yield
            return
        loop, ended = asyncio.new_event_loop(), asyncio.Event()

        async def serve() -> None:
            with self.reading(loop):
                await ended.wait()
            # Their runs were given up. A coroutine that does not end does not keep the process.
            for coroutine in (left := list(self._tasks.values())):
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
                    self.log(logging.ERROR, f"the event loop was interrupted: {error!a}")
            # Without the loop no coroutine can run, so the executor ends.
            self.engine.stop()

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
            why = cause or "its task was cancelled"
            raise BelfryError(f"the event loop of the coroutines has ended: {why}") from cause


def _arriving[Item](
    descriptor: int, take: Callable[[], Sequence[Item | None]], items: deque[Item | None]
) -> Iterator[Item]:
    """The items of a mailbox of the engine, until it has ``None``. ``items`` holds those that still wait."""
    poll = select.poll()
    poll.register(descriptor, select.POLLIN)
    timeout = _SIGNAL_POLL_MS if threading.current_thread() is threading.main_thread() else None
    while True:
        if not poll.poll(timeout):
            continue
        items.extend(take())
        with contextlib.suppress(IndexError):
            while items[0] is not None:
                yield cast(Item, items.popleft())
            return
