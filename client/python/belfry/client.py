"""The client: schedules, triggers and the ledger."""

import asyncio
import itertools
import logging
import os
import select
import selectors
import weakref
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from types import BuiltinFunctionType
from typing import Any, Unpack, cast

from belfry import _belfry
from belfry._handlers import misfit
from belfry.declaration import Declaration, DeclarationEntry, Schedule
from belfry.errors import BelfryError, NotEnded
from belfry.results import (
    Repair,
    RepairMode,
    RepairResult,
    Resolution,
    RunInfo,
    RunState,
    ScheduleInfo,
    repair_of,
    repair_result_of,
    run_of,
    schedule_of,
    with_instants,
)
from belfry.settings import ReminderSettings, Settings, for_rust

_log = logging.getLogger("belfry")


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
        self._client = self._open(connection, namespace, timeout)

    def _open(self, connection: dict[str, Any], namespace: str | None, timeout: float) -> _belfry.Client:
        return _belfry.Client(connection, namespace, timeout)


class Client(_Base):
    """A client of a cluster. Threads may share it, and a forked process connects anew.

    Without ``endpoints`` it talks to the nodes in BELFRY_ENDPOINT, and without ``token`` or ``token_file`` it shows the
    token in BELFRY_TOKEN_FILE or BELFRY_TOKEN. ``namespace`` is for names that do not include one: BELFRY_NAMESPACE, or
    ``default``. ``timeout`` limits a call, in seconds. Calls raise the exceptions of :mod:`belfry.errors`.
    """

    def declare(
        self,
        owner: str,
        schedules: Iterable[Schedule],
        *,
        version: int,
        remove: str | Iterable[str] = (),
        dry_run: bool = False,
    ) -> Declaration:
        """Makes these the schedules of an owner, all or nothing. Its other schedules are retired.

        A service with an executor uses :meth:`belfry.Executor.declare` instead, which needs no version.

        ``version`` is a number from 1 that rises with each release of the service. A repeated or lower one changes
        nothing, so every process may call this when it starts. Settings that are not named return to their defaults.
        A pause stays, and an operator's edit stays until the code changes that field.

        ``remove`` confirms that schedules go: it is needed if the set is empty, or if a new schedule has the target of
        one that goes. ``dry_run`` only returns the changes. The warnings of the answer are logged.
        """
        call = self._client.declare(owner, version, [_to_declare(one) for one in schedules], _list(remove), dry_run)
        return _declared(_wait(call))

    def ensure(self, name: str, **settings: Unpack[Settings]) -> ScheduleInfo:
        """Creates a schedule, or changes it to these settings. It keeps pauses and what is not named."""
        return _ensured(_wait(self._client.ensure(name, _to_ensure(name, settings))))

    def ensure_all(self, schedules: Iterable[tuple[str, Settings]]) -> list[ScheduleInfo | BelfryError]:
        """Ensures many schedules, in batches. Gives back a result or an error for each, in their order."""
        return _items(_wait(self._client.ensure_all(_all(schedules))))

    def remind(
        self,
        key: str,
        at: datetime,
        handler: str | Callable[..., object],
        payload: object = None,
        **settings: Unpack[ReminderSettings],
    ) -> ScheduleInfo:
        """Runs a handler once, at once if ``at`` has passed.

        A second call with its key and another instant moves the reminder, and cancels its waiting run or retry.
        """
        return self.ensure(key, **_reminder(at, handler, payload, settings))

    def forget(self, name: str) -> None:
        """Deletes a reminder or another schedule, if there is one."""
        _wait(self._client.forget(name))

    def forget_all(self, names: Iterable[str]) -> list[BelfryError | None]:
        """Deletes many schedules, in batches. Gives back an error or None for each, in their order."""
        return list(_wait(self._client.forget_all(list(names))))

    def trigger(
        self,
        name: str,
        *,
        params: Mapping[str, str] | None = None,
        request_id: str | None = None,
        downstream: bool = False,
        extra: bool = False,
        ignore_freeze: bool = False,
    ) -> Triggered:
        """Runs a schedule once, now, with these values for its parameters. The answer can be waited for.

        Triggers with the same ``request_id`` make one run, for as long as the cluster remembers the id (1 hour).
        With ``downstream`` the schedules that take their instants from it run after it.

        A period that waits or is owed goes first, and one that is running or possibly done refuses the call. With
        ``extra`` the run is an additional one. A freeze refuses the call too, unless it has ``ignore_freeze``.
        """
        choices = {"downstream": downstream, "extra": extra, "ignore_freeze": ignore_freeze}
        run = _wait(self._client.trigger(name, _request_id(request_id), dict(params or {}), choices))
        return Triggered(**with_instants(run), client=self, has_items="@" in run["name"] and "@" not in name)

    def wait(self, run: str, timeout: float | None = None, *, all_items: bool = True) -> RunInfo:
        """Waits until a run has ended, by its name. After ``timeout`` seconds it raises :class:`belfry.NotEnded`.

        The run that a trigger returns stands for all items of its schedule, unless ``all_items`` is false. The answer
        is the first of their runs that did not succeed, or else the last one.
        """
        wait = self._client.wait if all_items else self._client.wait_for_run
        return run_of(_wait(wait(run, timeout)))

    def find_schedule(self, name: str) -> ScheduleInfo | None:
        found = _wait(self._client.find_schedule(name))
        return None if found is None else schedule_of(found)

    def find_run(self, name: str) -> RunInfo | None:
        """Reads a run with its output, by its resource name or as SCHEDULE/RUN."""
        found = _wait(self._client.find_run(name))
        return None if found is None else run_of(found)

    def schedules(self, filter: str = "") -> Iterator[ScheduleInfo]:
        """The schedules of the namespace, or those that fit: ``backup``, ``team=shop``, ``state:failing``."""
        pages = self._client.schedules(filter)
        while (page := _wait(pages.next())) is not None:
            yield from map(schedule_of, page)

    def runs(self, schedule: str = "-", *, states: Sequence[RunState] = (), limit: int = 100) -> list[RunInfo]:
        """The newest runs of a schedule, or of all, at most 1000."""
        return [run_of(run) for run in _wait(self._client.runs(schedule, list(states), limit))]

    def watch(self, schedule: str = "-", *, states: Sequence[RunState] = ()) -> Iterator[RunInfo]:
        """The runs of a schedule, or of all, whenever they change. It ends only by an exception."""
        pages = self._client.watch(schedule, list(states))
        while (page := _wait(pages.next())) is not None:
            yield from map(run_of, page)

    def pause(self, name: str, reason: str) -> ScheduleInfo:
        return schedule_of(_wait(self._client.pause(name, reason)))

    def resume(self, name: str, reason: str | None = None) -> ScheduleInfo:
        """Lifts the pauses with this reason. Without one it lifts all, also those of operators."""
        return schedule_of(_wait(self._client.resume(name, _reason(reason))))

    def cancel(self, run: str, reason: str) -> RunInfo:
        """Ends a run, by its resource name or as SCHEDULE/RUN."""
        return run_of(_wait(self._client.cancel(run, reason)))

    def resolve(self, run: str, outcome: Resolution, reason: str) -> RunInfo:
        """Records the outcome of an UNKNOWN run, with the evidence for it. Nothing runs: :meth:`repeat` does that."""
        return run_of(_wait(self._client.resolve(run, outcome, reason)))

    def repeat(self, run: str, reason: str, *, force: bool = False) -> Triggered:
        """Makes a run again, for the same instant and with the same target. The answer can be waited for.

        It raises :class:`belfry.FailedPrecondition` if the work is done or may be: with the reason NOT_OWED, or
        with RUN_UNKNOWN until the run is resolved. A run that has failed by ``on_unknown="fail"`` is repeated.
        ``force`` redoes the work of a run that has succeeded.
        """
        return Triggered(**with_instants(_wait(self._client.repeat(run, reason, force))), client=self)

    def dismiss(self, name: str, reason: str, *, start: datetime | None = None, end: datetime | None = None) -> int:
        """Excuses the owed periods of a schedule, from ``start`` on and before ``end``. Gives back their number."""
        return int(_wait(self._client.dismiss(name, reason, start, end)))

    def repair(
        self,
        schedules: str | Iterable[str] | None = None,
        *,
        reason: str = "",
        selector: str = "",
        start: datetime | None = None,
        end: datetime | None = None,
        mode: RepairMode = "run",
        verdicts: Mapping[str, Resolution] | None = None,
        possibly_done: bool = False,
        restored: bool = False,
        dry_run: bool = False,
    ) -> Repair:
        """Runs the owed work of some schedules or of the namespace once, in the order of their chains.

        It takes the owed periods that need attention, or all from ``start`` on and before ``end``. An UNKNOWN run is
        left out unless ``verdicts`` has its outcome, and work that a proxy's answer left in doubt unless
        ``possibly_done`` is set. ``restored`` also takes the periods from ``start`` on that a restore has left as
        possibly done.
        The summary names all that is left out. ``dry_run`` only returns the plan, and needs no ``reason``.
        """
        given = dict(verdicts or {})
        call = self._client.repair(
            _names(schedules), reason, selector, start, end, mode, given, possibly_done, restored, dry_run
        )
        return repair_of(_wait(call), dry_run)

    def wait_for_repair(self, repair: Repair, timeout: float | None = None) -> RepairResult:
        """Waits for a repair and its downstream runs. After ``timeout`` seconds it raises :class:`belfry.NotEnded`."""
        return repair_result_of(_wait(self._client.wait_for_repair(_begun(repair), timeout)))

    def is_connected(self) -> bool:
        """True if a node answers and knows a leader: for a readiness probe."""
        return bool(_wait(self._client.is_connected()))


@dataclass(frozen=True, slots=True)
class Triggered(RunInfo):
    """A run that was triggered or repeated."""

    client: Client = field(repr=False, compare=False, kw_only=True)
    has_items: bool = field(default=False, repr=False, compare=False)
    """It is the first of the runs that the trigger has made for all items of its schedule."""

    def wait(self, timeout: float | None = None) -> RunInfo:
        """Waits until it has ended. After ``timeout`` seconds it raises :class:`belfry.NotEnded`.

        So does every other failure: another error might say that nothing was triggered. For a schedule with items it
        waits for all, and gives the first run that did not succeed, or else the last one.
        """
        try:
            return self.client.wait(self.name, timeout)
        except NotEnded:
            raise
        except BelfryError as error:
            raise NotEnded(f"{self.name} was triggered, and its result is not known: {error}") from error


class AsyncClient(_Base):
    """The calls of :class:`Client` as coroutines."""

    async def declare(
        self,
        owner: str,
        schedules: Iterable[Schedule],
        *,
        version: int,
        remove: str | Iterable[str] = (),
        dry_run: bool = False,
    ) -> Declaration:
        """Makes these the schedules of an owner, all or nothing: see :meth:`Client.declare`."""
        call = self._client.declare(owner, version, [_to_declare(one) for one in schedules], _list(remove), dry_run)
        return _declared(await _answer(call))

    async def ensure(self, name: str, **settings: Unpack[Settings]) -> ScheduleInfo:
        """Creates a schedule, or changes it to these settings. It keeps pauses and what is not named."""
        return _ensured(await _answer(self._client.ensure(name, _to_ensure(name, settings))))

    async def ensure_all(self, schedules: Iterable[tuple[str, Settings]]) -> list[ScheduleInfo | BelfryError]:
        """Ensures many schedules, in batches. Gives back a result or an error for each, in their order."""
        return _items(await _answer(self._client.ensure_all(_all(schedules))))

    async def remind(
        self,
        key: str,
        at: datetime,
        handler: str | Callable[..., object],
        payload: object = None,
        **settings: Unpack[ReminderSettings],
    ) -> ScheduleInfo:
        """Runs a handler once, at once if ``at`` has passed.

        A second call with its key and another instant moves the reminder, and cancels its waiting run or retry.
        """
        return await self.ensure(key, **_reminder(at, handler, payload, settings))

    async def forget(self, name: str) -> None:
        """Deletes a reminder or another schedule, if there is one."""
        await _answer(self._client.forget(name))

    async def forget_all(self, names: Iterable[str]) -> list[BelfryError | None]:
        """Deletes many schedules, in batches. Gives back an error or None for each, in their order."""
        return list(await _answer(self._client.forget_all(list(names))))

    async def trigger(
        self,
        name: str,
        *,
        params: Mapping[str, str] | None = None,
        request_id: str | None = None,
        downstream: bool = False,
        extra: bool = False,
        ignore_freeze: bool = False,
    ) -> RunInfo:
        """Runs a schedule once, now, and once for each ``request_id``. :meth:`wait` waits for its end."""
        choices = {"downstream": downstream, "extra": extra, "ignore_freeze": ignore_freeze}
        return run_of(await _answer(self._client.trigger(name, _request_id(request_id), dict(params or {}), choices)))

    async def wait(self, run: str, timeout: float | None = None, *, all_items: bool = True) -> RunInfo:
        """Waits until a run has ended, or the runs of all items of a trigger: see :meth:`Client.wait`."""
        wait = self._client.wait if all_items else self._client.wait_for_run
        return run_of(await _answer(wait(run, timeout)))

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

    async def resume(self, name: str, reason: str | None = None) -> ScheduleInfo:
        """Lifts the pauses with this reason. Without one it lifts all, also those of operators."""
        return schedule_of(await _answer(self._client.resume(name, _reason(reason))))

    async def cancel(self, run: str, reason: str) -> RunInfo:
        """Ends a run, by its resource name or as SCHEDULE/RUN."""
        return run_of(await _answer(self._client.cancel(run, reason)))

    async def resolve(self, run: str, outcome: Resolution, reason: str) -> RunInfo:
        """Records the outcome of an UNKNOWN run, with the evidence for it. Nothing runs: :meth:`repeat` does that."""
        return run_of(await _answer(self._client.resolve(run, outcome, reason)))

    async def repeat(self, run: str, reason: str, *, force: bool = False) -> RunInfo:
        """Makes a run again, unless its work is done or may be: see :meth:`Client.repeat`."""
        return run_of(await _answer(self._client.repeat(run, reason, force)))

    async def dismiss(
        self, name: str, reason: str, *, start: datetime | None = None, end: datetime | None = None
    ) -> int:
        """Excuses the owed periods of a schedule, from ``start`` on and before ``end``. Gives back their number."""
        return int(await _answer(self._client.dismiss(name, reason, start, end)))

    async def repair(
        self,
        schedules: str | Iterable[str] | None = None,
        *,
        reason: str = "",
        selector: str = "",
        start: datetime | None = None,
        end: datetime | None = None,
        mode: RepairMode = "run",
        verdicts: Mapping[str, Resolution] | None = None,
        possibly_done: bool = False,
        restored: bool = False,
        dry_run: bool = False,
    ) -> Repair:
        """Runs owed work once, in the order of its chains: see :meth:`Client.repair`."""
        given = dict(verdicts or {})
        call = self._client.repair(
            _names(schedules), reason, selector, start, end, mode, given, possibly_done, restored, dry_run
        )
        return repair_of(await _answer(call), dry_run)

    async def wait_for_repair(self, repair: Repair, timeout: float | None = None) -> RepairResult:
        """Waits for a repair and its downstream runs. After ``timeout`` seconds it raises :class:`belfry.NotEnded`."""
        return repair_result_of(await _answer(self._client.wait_for_repair(_begun(repair), timeout)))

    async def is_connected(self) -> bool:
        """True if a node answers and knows a leader: for a readiness probe."""
        return bool(await _answer(self._client.is_connected()))


def _wait(call: _belfry.Call) -> Any:
    """Makes a call and waits for it. Where gevent has patched ``select``, the other greenlets go on meanwhile."""
    if isinstance(select.select, BuiltinFunctionType):
        return call.wait()
    inbox = _belfry.Inbox()
    with selectors.DefaultSelector() as selector:
        selector.register(inbox.fileno(), selectors.EVENT_READ)
        try:
            call.start(inbox, 0)
            while not (answers := inbox.answers()):
                selector.select()
        finally:
            call.abort()
    _, answer, error = answers[0]
    if error is not None:
        raise error
    return answer


async def _answer(call: _belfry.Call) -> Any:
    """Makes a call without a thread that waits for it."""
    loop = asyncio.get_running_loop()
    answers = _answers.get(loop)
    # A loop that is used before and after a fork must not share its inbox with other processes.
    if answers is None or answers.process != os.getpid():
        answers = _answers[loop] = _Answers()
    return await answers.of(call)


class _Answers:
    """Answers for one event loop, which reads them while calls are under way."""

    def __init__(self) -> None:
        self.process = os.getpid()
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


def _request_id(given: str | None) -> str:
    if given == "":
        raise ValueError("request_id is empty, so it would not keep a second run from starting: give one, or None")
    return "" if given is None else given


def _reason(given: str | None) -> str:
    if given == "":
        raise ValueError("reason is empty: give that of the pause, or None to lift all pauses")
    return "" if given is None else given


def _names(schedules: str | Iterable[str] | None) -> list[str]:
    if schedules is None:
        return []
    names = _list(schedules)
    if not names:
        raise ValueError("schedules is empty: name one, or give None to repair the whole namespace")
    return names


def _list(names: str | Iterable[str]) -> list[str]:
    return [names] if isinstance(names, str) else list(names)


def _begun(repair: Repair) -> _belfry.Repair:
    if repair.dry_run:
        raise ValueError("a dry run starts nothing to wait for")
    return repair._pages


def _reminder(at: datetime, handler: object, payload: object, settings: ReminderSettings) -> Settings:
    reminder = {"then_delete": True, "allow_past": True, **settings, "at": at, "handler": handler, "payload": payload}
    return cast(Settings, reminder)


def _to_declare(one: Schedule) -> dict[str, Any]:
    settings = _prepared(one.name, one.settings)
    return {"name": one.name, "settings": settings, "formerly": one.formerly, "by_hand": one.by_hand}


def _declared(values: dict[str, Any]) -> Declaration:
    for warning in values["warnings"]:
        _log.warning("%s", warning)
    entries = [DeclarationEntry(*entry) for entry in values["schedules"]]
    return Declaration(values["applied"], values["version"], entries, values["warnings"])


def _to_ensure(name: str, settings: Settings) -> dict[str, Any]:
    given = _prepared(name, settings)
    if given.get("each") in ([], ()) and not given.get("each_executor"):
        _log.warning("%s: `each` is empty, so the schedule runs without items; with `declare` it runs nothing", name)
    return given


def _prepared(name: str, settings: Settings) -> dict[str, Any]:
    given = for_rust(settings)
    handler = settings.get("handler")
    # Only a warning: a validator may accept later what it refuses now, such as a date that must have passed.
    if callable(handler) and (error := misfit(handler, given.get("payload", b""))) is not None:
        _log.warning("%s: the handler %r cannot read this payload: %s", name, given["handler"], error)
    return given


def _ensured(values: dict[str, Any]) -> ScheduleInfo:
    stored = schedule_of(values)
    for warning in stored.warnings:
        if warning.startswith("this call runs nothing: "):
            _log.warning("%s: %s", stored.name, warning)
    return stored


def _all(schedules: Iterable[tuple[str, Settings]]) -> list[tuple[str, dict[str, Any]]]:
    return [(name, _to_ensure(name, settings)) for name, settings in schedules]


def _items(answers: list[Any]) -> list[ScheduleInfo | BelfryError]:
    return [answer if isinstance(answer, BelfryError) else _ensured(answer) for answer in answers]
