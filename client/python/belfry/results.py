"""Schedules and runs as the cluster has them."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Literal

from belfry import _belfry
from belfry.errors import NotEnded
from belfry.run import instant
from belfry.settings import Settings, from_rust, payload_value

RunState = Literal[
    "DUE",
    "RUNNING",
    "SUCCEEDED",
    "FAILED",
    "TIMED_OUT",
    "UNKNOWN",
    "SKIPPED",
    "MERGED",
    "EXPIRED",
    "CANCELLED",
    "STATE_UNSPECIFIED",
]
"""The states of a run. STATE_UNSPECIFIED is one that only a newer release knows."""

ScheduleState = Literal["ACTIVE", "PAUSED", "COMPLETED", "STATE_UNSPECIFIED"]

Resolution = Literal["did-run", "failed", "did-not-run"]
"""The outcome of a run that was UNKNOWN: it did its work, it began and failed, or it did nothing at all."""

RepairMode = Literal["run", "done", "stale"]
"""A repair runs the owed work, records that it was done by hand, or also runs stale work again."""


@dataclass(frozen=True, slots=True)
class RunInfo:
    """A row of the ledger. Instants are aware datetimes in UTC."""

    name: str
    """The resource name, which includes the namespace and the schedule."""
    state: RunState
    reason: str | None
    """The reason for the state, or for a late begin, such as NO_EXECUTOR."""
    message: str
    """One line that the handler, or the cluster, says about the end."""
    exit_code: int | None
    output: str
    """The last 64 KiB of the output. Lists and watches leave it out."""
    nominal_time: datetime | None
    scheduled_time: datetime | None
    begin_time: datetime | None
    end_time: datetime | None
    attempt: int
    executor_name: str
    reason_text: str = ""
    """:attr:`reason` in words. Empty without a reason."""
    progress: str = ""
    """The latest progress note of a running run. Empty if there is none."""
    params: dict[str, str] = field(default_factory=dict, hash=False)
    """The values of its parameters."""

    @property
    def schedule(self) -> str:
        """The name of the schedule, without its namespace."""
        return self.name.split("/")[3]

    @property
    def succeeded(self) -> bool:
        return self.state == "SUCCEEDED"

    @property
    def ended(self) -> bool:
        """False while the run waits or is running."""
        return self.state not in ("DUE", "RUNNING", "STATE_UNSPECIFIED")


@dataclass(frozen=True, slots=True)
class ScheduleInfo:
    """A schedule, with the changes that people made. Instants are aware datetimes in UTC."""

    name: str
    """The resource name, which includes the namespace."""
    state: ScheduleState
    pause_reason: str | None
    next_time: datetime | None
    """The next instant that can start a run."""
    last_success_time: datetime | None
    last_failure_time: datetime | None
    warnings: tuple[str, ...]
    """Surprises in its timing, such as an hour that the clocks jump over."""
    _settings: dict[str, Any] = field(default_factory=dict, repr=False, compare=False)

    @property
    def settings(self) -> Settings:
        """The keywords of :meth:`belfry.Client.ensure` that declare it, with the defaults that the cluster filled in.

        Settings that are unset or empty are left out. Each read gives a new dict. Times are cut to milliseconds.
        Compare definitions by this property, because ``==`` on a ScheduleInfo ignores it.
        """
        return from_rust(self._settings)

    @property
    def tz(self) -> str:
        """The zone of its timing, such as ``Europe/Berlin`` or ``UTC``."""
        return str(self._settings.get("tz", "UTC"))

    @property
    def labels(self) -> dict[str, str]:
        return dict(self._settings.get("labels", {}))

    @property
    def payload(self) -> Any:
        """The input of its handler: the value of its JSON, or else its bytes. None if it has none."""
        return payload_value(self._settings.get("payload", b""))


@dataclass(frozen=True, slots=True)
class RepairEntry:
    """The plan of a repair for one schedule or item."""

    schedule: str
    """The resource name, which includes the namespace."""
    period_count: int
    run_count: int
    text: str
    """The plan in words."""
    steps: list[str]
    """The work that the repair leaves for a person."""


@dataclass(frozen=True, slots=True)
class Repair:
    """The plan of a repair. Unless it is a dry run, the cluster carries it out."""

    dry_run: bool
    has_work: bool
    summary: str
    entries: list[RepairEntry]
    """Upstream schedules come first."""
    unknown_runs: list[str]
    """The names of the UNKNOWN runs that are left out, because they have no verdict."""
    _pages: _belfry.Repair = field(repr=False, compare=False)


@dataclass(frozen=True, slots=True)
class RepairResult:
    """The end of a repair: nothing more can run without a person."""

    succeeded_count: int
    unsuccessful_count: int
    left_count: int
    """The number of schedules and items whose work is not done."""
    steps: list[str]
    """The next steps for them."""
    summary: str

    @property
    def succeeded(self) -> bool:
        return self.left_count == 0


def with_instants(values: dict[str, Any]) -> dict[str, Any]:
    """The values of Rust, with datetimes in place of milliseconds."""
    times = {name: instant(value) for name, value in values.items() if name.endswith("_time") and value is not None}
    return values | times


def run_of(values: dict[str, Any]) -> RunInfo:
    return RunInfo(**with_instants(values))


def schedule_of(values: dict[str, Any]) -> ScheduleInfo:
    own: dict[str, Any] = with_instants(values) | {"warnings": tuple(values["warnings"])}
    return ScheduleInfo(_settings=own.pop("settings"), **own)


def repair_of(pages: _belfry.Repair, dry_run: bool) -> Repair:
    entries = [RepairEntry(*entry) for entry in pages.entries()]
    return Repair(dry_run, pages.has_work(), pages.summary(), entries, pages.unknown_runs(), pages)


def repair_result_of(values: dict[str, Any] | None) -> RepairResult:
    if values is None:
        raise NotEnded("the repair has not ended in time, and goes on")
    return RepairResult(**values)
