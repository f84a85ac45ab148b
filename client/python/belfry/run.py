"""The run that a handler carries out."""

from __future__ import annotations

import json
from contextvars import ContextVar
from datetime import datetime, timedelta, timezone
from typing import Any

from belfry._belfry import Attempt
from belfry.errors import Cancelled

_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)


def instant(millis: int) -> datetime:
    return _EPOCH + timedelta(milliseconds=millis)


class Run:
    """Facts about one attempt of a run, and ways to talk to the cluster.

    :meth:`check`, :meth:`progress`, :meth:`extend` and :meth:`sleep` raise :class:`Cancelled` once the run is to end.
    All instants are aware datetimes in UTC.
    """

    __slots__ = ("_attempt",)

    def __init__(self, attempt: Attempt) -> None:
        self._attempt = attempt

    @classmethod
    def trial(cls, payload: object = None, *, schedule: str = "trial") -> Run:
        """A run without a cluster, for tests: attempt 1 of a run by hand that is due now and may take an hour."""
        name = f"namespaces/default/schedules/{schedule}/runs/trial"
        return cls(Attempt.trial(name, encode(payload)))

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
        return datetime.now(timezone.utc) + timedelta(seconds=self._attempt.time_left)

    @property
    def merged_count(self) -> int:
        """The number of older instants that were merged into this run."""
        return self._attempt.merged_count

    @property
    def attempt(self) -> int:
        """The number of this attempt, from 1."""
        return self._attempt.attempt

    @property
    def max_attempts(self) -> int:
        return self._attempt.max_attempts

    @property
    def idempotency_key(self) -> str:
        """Equal for all attempts of this run, and for no other run."""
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
        return self._attempt.payload

    @property
    def output(self) -> str:
        """The last 64 KiB of what the run printed and logged."""
        return self._attempt.output.decode(errors="replace")

    @property
    def cancelled(self) -> bool:
        """True once the run is to end. Only this and :attr:`cancellation` do not raise then."""
        return self._attempt.cancellation is not None

    @property
    def cancellation(self) -> str | None:
        """The reason for which the run is to end: a cancel, its attempt timeout, or the end of the executor."""
        return self._attempt.cancellation

    def check(self) -> None:
        """Raises :class:`Cancelled` if the run is to end."""
        reason = self._attempt.cancellation
        if reason is not None:
            raise Cancelled(reason)

    def progress(self, note: str) -> None:
        """Notes how far the run is, for people: one line of at most 256 bytes."""
        self.check()
        self._attempt.progress(note)

    def hide(self, name: str, value: str) -> None:
        """Shows ``[secret NAME]`` instead of a value of 8 bytes or more in the output, notes and message of the run."""
        self._attempt.hide(name, value)

    def extend(self) -> datetime:
        """Starts the attempt timeout again, because the run makes progress. Returns the new deadline."""
        self.check()
        return instant(self._attempt.extend())

    def sleep(self, seconds: float) -> None:
        """Waits like :func:`time.sleep`, and no longer than until the run is to end. Not for coroutines."""
        self._attempt.wait(seconds)
        self.check()

    def cancel_trial(self, reason: str = "by the test") -> None:
        """Tells a :meth:`trial` to end, as a cancel does with a run."""
        self._attempt.cancel_trial(reason)

    def __repr__(self) -> str:
        return f"<Run {self.name}, attempt {self.attempt}>"


current: ContextVar[Run | None] = ContextVar("belfry_run", default=None)
"""The run whose code is running."""


def encode(payload: object, field: str = "payload") -> bytes:
    """A payload as it is stored: bytes as they are, nothing for ``None``, and JSON for anything else."""
    if payload is None:
        return b""
    if isinstance(payload, (bytes, bytearray, memoryview)):
        return bytes(payload)
    try:
        return json.dumps(payload, ensure_ascii=False, separators=(",", ":")).encode()
    except (TypeError, ValueError) as error:
        raise ValueError(f"{field}: {error}: give bytes, or a value that JSON can express") from None


def decode(payload: bytes) -> Any:
    """The value of a payload in JSON."""
    return json.loads(payload)
