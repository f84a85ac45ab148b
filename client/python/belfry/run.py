"""The run that a handler carries out."""

import asyncio
import concurrent.futures
import threading
import uuid
from collections.abc import Mapping
from contextvars import ContextVar
from datetime import UTC, datetime, timedelta
from typing import Any

from belfry import _command
from belfry._belfry import Attempt
from belfry._payload import encode as encode
from belfry.errors import Cancelled

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def instant(millis: int) -> datetime:
    return _EPOCH + timedelta(milliseconds=millis)


def _millis(field: str, moment: datetime) -> int:
    if moment.utcoffset() is None:
        raise ValueError(f"{field} has no time zone: give it a tzinfo")
    return (moment - _EPOCH) // timedelta(milliseconds=1)


class Run:
    """Facts about one attempt of a run, and ways to talk to the cluster.

    :meth:`check`, :meth:`progress`, :meth:`extend` and :meth:`sleep` raise :class:`Cancelled` once the run must stop.
    All instants are aware datetimes in UTC.
    """

    __slots__ = ("_attempt", "_has_secrets", "_trial_payload")

    def __init__(self, attempt: Attempt) -> None:
        self._attempt = attempt
        self._has_secrets = False
        self._trial_payload = b""

    @classmethod
    def trial(
        cls,
        payload: object = None,
        *,
        schedule: str = "trial",
        namespace: str = "default",
        nominal_time: datetime | None = None,
        window_start: datetime | None = None,
        merged_count: int = 0,
        params: Mapping[str, str] | None = None,
        item: str | None = None,
        attempt: int = 1,
        max_attempts: int | None = None,
        period_key: str | None = None,
        idempotency_key: str | None = None,
        fencing_token: int = 1,
        manual: bool = True,
        backfill: bool = False,
    ) -> Run:
        """A run without a cluster, for tests. It may take an hour.

        Unless the keywords say otherwise, it is a run by hand that is due now, with an empty window and
        keys of its own, in its last attempt.
        """
        nominal = _millis("nominal_time", nominal_time or datetime.now(UTC))
        start = nominal if window_start is None else _millis("window_start", window_start)
        if start > nominal:
            raise ValueError("window_start is after nominal_time: the window ends at the nominal time")
        max_attempts = attempt if max_attempts is None else max_attempts
        if not 1 <= attempt <= max_attempts:
            raise ValueError(f"attempt is {attempt}: it must be at least 1 and at most max_attempts")
        facts = {
            "nominal_time": nominal,
            "window_start": start,
            "merged_count": merged_count,
            "params": dict(params or {}),
            "item": item,
            "attempt": attempt,
            "max_attempts": max_attempts,
            "idempotency_key": idempotency_key or f"trial-{uuid.uuid4()}",
            "period_key": period_key or "",
            "fencing_token": fencing_token,
            "manual": manual,
            "backfill": backfill,
        }
        return cls(Attempt.trial(f"namespaces/{namespace}/schedules/{schedule}/runs/trial", encode(payload), facts))

    @property
    def name(self) -> str:
        """The resource name, which includes the namespace and the schedule."""
        return self._attempt.name

    @property
    def namespace(self) -> str:
        return self._attempt.namespace

    @property
    def schedule(self) -> str:
        """The name of the schedule, without its namespace."""
        return self._attempt.schedule

    @property
    def nominal_time(self) -> datetime:
        """The instant that the run is for, however late it is."""
        return instant(self._attempt.nominal_time)

    @property
    def scheduled_time(self) -> datetime:
        """The instant at which it was meant to begin."""
        return instant(self._attempt.scheduled_time)

    @property
    def window_start(self) -> datetime:
        """The run stands for all instants after this one, up to its nominal time."""
        return instant(self._attempt.window_start)

    @property
    def deadline(self) -> datetime:
        """The instant at which the attempt times out."""
        return datetime.now(UTC) + timedelta(seconds=self._attempt.time_left)

    @property
    def merged_count(self) -> int:
        """The number of older instants that were merged into this run."""
        return self._attempt.merged_count

    @property
    def params(self) -> dict[str, str]:
        """The values of the schedule's parameters: those that a trigger gave, and the defaults of the others."""
        return self._attempt.params

    @property
    def item(self) -> str | None:
        """The item to work on, if the schedule has ``each`` or ``each_executor``."""
        return self._attempt.item

    @property
    def attempt(self) -> int:
        """The number of this attempt, from 1."""
        return self._attempt.attempt

    @property
    def max_attempts(self) -> int:
        return self._attempt.max_attempts

    @property
    def period_key(self) -> str:
        """Names the work: equal for all attempts, repairs and backfills of one period. Guard effects with it.

        A run for several periods has the key of the newest.
        """
        return self._attempt.period_key

    @property
    def idempotency_key(self) -> str:
        """Equal to :attr:`period_key`."""
        return self._attempt.idempotency_key

    @property
    def fencing_token(self) -> int:
        """Larger for every later attempt of the schedule."""
        return self._attempt.fencing_token

    @property
    def manual(self) -> bool:
        """True if somebody triggered the run."""
        return self._attempt.manual

    @property
    def backfill(self) -> bool:
        """True if the run makes up for an instant of the past."""
        return self._attempt.backfill

    @property
    def trace_parent(self) -> str | None:
        """The parent for spans of this run, as the W3C's header ``traceparent``, if the cluster sends traces."""
        return self._attempt.trace_parent

    @property
    def payload(self) -> bytes:
        """The payload of the schedule as it was stored."""
        return self._attempt.payload or self._trial_payload

    @property
    def output(self) -> str:
        """The last 64 KiB of what the run printed and logged."""
        return self._attempt.output.decode(errors="replace")

    @property
    def cancelled(self) -> bool:
        """True once the run must stop. Only this and :attr:`cancellation` do not raise then."""
        return self._attempt.cancellation is not None

    @property
    def cancellation(self) -> str | None:
        """The reason why the run must stop: a cancel, its attempt timeout, or the end of the executor."""
        return self._attempt.cancellation

    def check(self) -> None:
        """Raises :class:`Cancelled` if the run must stop."""
        reason = self._attempt.cancellation
        if reason is not None:
            raise Cancelled(reason)

    def progress(self, note: str) -> None:
        """Notes how far the run is, for people: one line of at most 256 bytes."""
        self.check()
        self._attempt.progress(note)

    def hide(self, name: str, value: str) -> None:
        """Shows ``[secret NAME]`` instead of a value of 8 bytes or more in the output, notes and message of the run."""
        self._has_secrets = True
        self._attempt.hide(name, value)

    def extend(self) -> datetime:
        """Starts the attempt timeout again, because the run makes progress. Returns the new deadline."""
        self.check()
        return instant(self._attempt.extend())

    def sleep(self, seconds: float) -> None:
        """Waits like :func:`time.sleep`, and no longer than until the run must stop. Not for coroutines."""
        self._attempt.wait(seconds)
        self.check()

    def command(self, arguments: _command.Arguments, *, check: bool = True, **options: Any) -> int:
        """Runs a child process as part of the run, and returns its exit code. Not for coroutines.

        Its output is the run's. If the run must stop, its process group gets SIGTERM, and SIGKILL 5 seconds later.
        With ``check`` another exit code than 0 raises :class:`belfry.CommandFailed`. The ``options`` are those of
        :class:`subprocess.Popen`, such as ``cwd``, ``env`` and ``shell``.
        """
        return _command.command(self._attempt, arguments, check, options, threading.Event())

    async def command_async(self, arguments: _command.Arguments, *, check: bool = True, **options: Any) -> int:
        """:meth:`command` for coroutines. A cancel of the task ends the child, too."""
        # A thread of its own: in the loop's pool it would wait for other commands, and hold up the service.
        stop, thread = threading.Event(), concurrent.futures.ThreadPoolExecutor(1)
        child = asyncio.wrap_future(thread.submit(_command.command, self._attempt, arguments, check, options, stop))
        thread.shutdown(wait=False)
        try:
            return await asyncio.shield(child)
        except asyncio.CancelledError:
            stop.set()
            # The run is not over before the child is.
            await asyncio.gather(child, return_exceptions=True)
            raise

    def cancel_trial(self, reason: str = "by the test") -> None:
        """Tells a :meth:`trial` to end, as a cancel does with a run."""
        self._attempt.cancel_trial(reason)

    def __repr__(self) -> str:
        return f"<Run {self.name}, attempt {self.attempt}>"


current: ContextVar[Run | None] = ContextVar("belfry_run", default=None)
"""The run whose code is running."""
