"""The client: schedules, triggers and the ledger."""

from __future__ import annotations

import asyncio
import itertools
import weakref
from collections.abc import AsyncIterator, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, fields
from datetime import datetime
from typing import TYPE_CHECKING, Any, cast

from belfry import _belfry
from belfry.errors import BelfryError, NotEnded
from belfry.results import RunInfo, RunState, ScheduleInfo, run_of, schedule_of
from belfry.settings import ReminderSettings, Settings, for_rust

if TYPE_CHECKING:
    from typing_extensions import Unpack


class _Base:
    def __init__(
        self,
        endpoints: str | Sequence[str] | None = None,
        *,
        namespace: str | None = None,
        timeout: float = 10.0,
        token: str | None = None,
        token_file: str | None = None,
        ca: str | None = None,
    ) -> None:
        connection = {
            "endpoints": [endpoints] if isinstance(endpoints, str) else endpoints,
            "token": token,
            "token_file": token_file,
            "ca": ca,
        }
        self._client = _belfry.Client(connection, namespace, timeout)


class Client(_Base):
    """A client of a cluster. Threads may share it, and a forked process connects anew.

    Without ``endpoints`` it talks to the nodes in BELFRY_ENDPOINT, and without ``token`` or ``token_file`` it shows the
    token in BELFRY_TOKEN_FILE or BELFRY_TOKEN. ``namespace`` is for names that do not include one: BELFRY_NAMESPACE, or
    ``default``. ``timeout`` limits a call, in seconds. Calls raise the exceptions of :mod:`belfry.errors`.
    """

    def ensure(self, name: str, **settings: Unpack[Settings]) -> ScheduleInfo:
        """Creates a schedule, or changes it to these settings. It keeps pauses and what is not named."""
        return schedule_of(self._client.ensure(name, for_rust(settings)).wait())

    def ensure_all(self, schedules: Iterable[tuple[str, Settings]]) -> list[ScheduleInfo | BelfryError]:
        """Ensures many schedules, in batches. Gives back a result or an error for each, in their order."""
        return _items(self._client.ensure_all(_all(schedules)).wait())

    def remind(
        self, key: str, at: datetime, handler: str, payload: object = None, **settings: Unpack[ReminderSettings]
    ) -> ScheduleInfo:
        """Runs a handler once, at once if ``at`` has passed. A second call with its key moves the reminder."""
        return self.ensure(key, **_reminder(at, handler, payload, settings))

    def forget(self, name: str) -> None:
        """Deletes a reminder or another schedule, if there is one."""
        self._client.forget(name).wait()

    def forget_all(self, names: Iterable[str]) -> list[BelfryError | None]:
        """Deletes many schedules, in batches. Gives back an error or None for each, in their order."""
        return list(self._client.forget_all(list(names)).wait())

    def trigger(self, name: str) -> Triggered:
        """Runs a schedule once, now. The answer can be waited for."""
        run = run_of(self._client.trigger(name).wait())
        return Triggered(**{one.name: getattr(run, one.name) for one in fields(run)}, client=self)

    def wait(self, run: str, timeout: float | None = None) -> RunInfo:
        """Waits until a run has ended, by its name. After ``timeout`` seconds it raises :class:`belfry.NotEnded`."""
        return run_of(self._client.wait(run, timeout).wait())

    def find_schedule(self, name: str) -> ScheduleInfo | None:
        found = self._client.find_schedule(name).wait()
        return None if found is None else schedule_of(found)

    def find_run(self, name: str) -> RunInfo | None:
        """Reads a run with its output, by its resource name or as SCHEDULE/RUN."""
        found = self._client.find_run(name).wait()
        return None if found is None else run_of(found)

    def schedules(self, filter: str = "") -> Iterator[ScheduleInfo]:
        """The schedules of the namespace, or those that fit: ``backup``, ``team=shop``, ``state:failing``."""
        pages = self._client.schedules(filter)
        while (page := pages.next().wait()) is not None:
            yield from map(schedule_of, page)

    def runs(self, schedule: str = "-", *, states: Sequence[RunState] = (), limit: int = 100) -> list[RunInfo]:
        """The newest runs of a schedule, or of all, at most 1000."""
        return [run_of(run) for run in self._client.runs(schedule, list(states), limit).wait()]

    def watch(self, schedule: str = "-", *, states: Sequence[RunState] = ()) -> Iterator[RunInfo]:
        """The runs of a schedule, or of all, whenever they change. It ends only by an exception."""
        pages = self._client.watch(schedule, list(states))
        while (page := pages.next().wait()) is not None:
            yield from map(run_of, page)

    def pause(self, name: str, reason: str) -> ScheduleInfo:
        return schedule_of(self._client.pause(name, reason).wait())

    def resume(self, name: str) -> ScheduleInfo:
        return schedule_of(self._client.resume(name).wait())

    def cancel(self, run: str, reason: str) -> RunInfo:
        """Ends a run, by its resource name or as SCHEDULE/RUN."""
        return run_of(self._client.cancel(run, reason).wait())

    def is_connected(self) -> bool:
        """True if a node answers and knows a leader: for a readiness probe."""
        return bool(self._client.is_connected().wait())


@dataclass(frozen=True, slots=True)
class Triggered(RunInfo):
    """A run that was triggered."""

    client: Client = field(repr=False, compare=False)

    def wait(self, timeout: float | None = None) -> RunInfo:
        """Waits until it has ended. After ``timeout`` seconds it raises :class:`belfry.NotEnded`.

        So does every other failure: another error might say that nothing was triggered.
        """
        try:
            return self.client.wait(self.name, timeout)
        except NotEnded:
            raise
        except BelfryError as error:
            raise NotEnded(f"{self.name} was triggered, and its end is not known: {error}") from error


class AsyncClient(_Base):
    """The calls of :class:`Client` as coroutines."""

    async def ensure(self, name: str, **settings: Unpack[Settings]) -> ScheduleInfo:
        """Creates a schedule, or changes it to these settings. It keeps pauses and what is not named."""
        return schedule_of(await _answer(self._client.ensure(name, for_rust(settings))))

    async def ensure_all(self, schedules: Iterable[tuple[str, Settings]]) -> list[ScheduleInfo | BelfryError]:
        """Ensures many schedules, in batches. Gives back a result or an error for each, in their order."""
        return _items(await _answer(self._client.ensure_all(_all(schedules))))

    async def remind(
        self, key: str, at: datetime, handler: str, payload: object = None, **settings: Unpack[ReminderSettings]
    ) -> ScheduleInfo:
        """Runs a handler once, at once if ``at`` has passed. A second call with its key moves the reminder."""
        return await self.ensure(key, **_reminder(at, handler, payload, settings))

    async def forget(self, name: str) -> None:
        """Deletes a reminder or another schedule, if there is one."""
        await _answer(self._client.forget(name))

    async def forget_all(self, names: Iterable[str]) -> list[BelfryError | None]:
        """Deletes many schedules, in batches. Gives back an error or None for each, in their order."""
        return list(await _answer(self._client.forget_all(list(names))))

    async def trigger(self, name: str) -> RunInfo:
        """Runs a schedule once, now. :meth:`wait` waits for its end."""
        return run_of(await _answer(self._client.trigger(name)))

    async def wait(self, run: str, timeout: float | None = None) -> RunInfo:
        """Waits until a run has ended, by its name. After ``timeout`` seconds it raises :class:`belfry.NotEnded`."""
        return run_of(await _answer(self._client.wait(run, timeout)))

    async def find_schedule(self, name: str) -> ScheduleInfo | None:
        found = await _answer(self._client.find_schedule(name))
        return None if found is None else schedule_of(found)

    async def find_run(self, name: str) -> RunInfo | None:
        """Reads a run with its output, by its resource name or as SCHEDULE/RUN."""
        found = await _answer(self._client.find_run(name))
        return None if found is None else run_of(found)

    async def schedules(self, filter: str = "") -> AsyncIterator[ScheduleInfo]:
        """The schedules of the namespace, or those that fit: ``backup``, ``team=shop``, ``state:failing``."""
        pages = self._client.schedules(filter)
        while (page := await _answer(pages.next())) is not None:
            for schedule in page:
                yield schedule_of(schedule)

    async def runs(self, schedule: str = "-", *, states: Sequence[RunState] = (), limit: int = 100) -> list[RunInfo]:
        """The newest runs of a schedule, or of all, at most 1000."""
        return [run_of(run) for run in await _answer(self._client.runs(schedule, list(states), limit))]

    async def watch(self, schedule: str = "-", *, states: Sequence[RunState] = ()) -> AsyncIterator[RunInfo]:
        """The runs of a schedule, or of all, whenever they change. It ends only by an exception."""
        pages = self._client.watch(schedule, list(states))
        while (page := await _answer(pages.next())) is not None:
            for run in page:
                yield run_of(run)

    async def pause(self, name: str, reason: str) -> ScheduleInfo:
        return schedule_of(await _answer(self._client.pause(name, reason)))

    async def resume(self, name: str) -> ScheduleInfo:
        return schedule_of(await _answer(self._client.resume(name)))

    async def cancel(self, run: str, reason: str) -> RunInfo:
        """Ends a run, by its resource name or as SCHEDULE/RUN."""
        return run_of(await _answer(self._client.cancel(run, reason)))

    async def is_connected(self) -> bool:
        """True if a node answers and knows a leader: for a readiness probe."""
        return bool(await _answer(self._client.is_connected()))


async def _answer(call: _belfry.Call) -> Any:
    """Makes a call without a thread that waits for it."""
    loop = asyncio.get_running_loop()
    answers = _answers.get(loop)
    if answers is None:
        answers = _answers[loop] = _Answers()
    return await answers.of(call)


class _Answers:
    """Answers for one event loop, which reads them while calls are under way."""

    def __init__(self) -> None:
        self._inbox = _belfry.Inbox()
        self._waiting: dict[int, asyncio.Future[Any]] = {}
        self._keys = itertools.count()

    async def of(self, call: _belfry.Call) -> Any:
        loop, key = asyncio.get_running_loop(), next(self._keys)
        if not self._waiting:
            loop.add_reader(self._inbox.fileno(), self._read)
        self._waiting[key] = future = loop.create_future()
        try:
            call.start(self._inbox, key)
            return await future
        finally:
            call.abort()
            del self._waiting[key]
            if not self._waiting:
                loop.remove_reader(self._inbox.fileno())

    def _read(self) -> None:
        for key, answer, error in self._inbox.answers():
            future = self._waiting.get(key)
            # A call that was given up may have been answered all the same.
            if future is None or future.done():
                continue
            if error is None:
                future.set_result(answer)
            else:
                future.set_exception(error)


_answers: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, _Answers] = weakref.WeakKeyDictionary()


def _reminder(at: datetime, handler: str, payload: object, settings: ReminderSettings) -> Settings:
    reminder = {"then_delete": True, "allow_past": True, **settings, "at": at, "handler": handler, "payload": payload}
    return cast(Settings, reminder)


def _all(schedules: Iterable[tuple[str, Settings]]) -> list[tuple[str, dict[str, Any]]]:
    return [(name, for_rust(settings)) for name, settings in schedules]


def _items(answers: list[Any]) -> list[ScheduleInfo | BelfryError]:
    return [answer if isinstance(answer, BelfryError) else schedule_of(answer) for answer in answers]
