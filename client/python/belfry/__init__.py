"""Belfry for Python: an executor for your functions, and a client for schedules and runs.

Each attempt ends with one record on the logger ``belfry``: INFO for a success or a cancel, and otherwise ERROR.
Formatters can use its ``belfry_run``, ``belfry_schedule`` and ``belfry_attempt``. Configure logging before an executor
starts. Other threads write to the output of a run only if they get its context, as with :func:`asyncio.to_thread`.
"""

from belfry._command import CommandFailed
from belfry.client import AsyncClient, Client, Triggered
from belfry.declaration import Declaration, DeclarationEntry, Schedule
from belfry.declaration import schedule as schedule
from belfry.errors import (
    AlreadyExists,
    BelfryError,
    Cancelled,
    Conflict,
    FailedPrecondition,
    InvalidArgument,
    NoLeader,
    NoRetry,
    NotEnded,
    NotFound,
    NotStarted,
    OtherCluster,
    OutcomeUnknown,
    PermissionDenied,
    ResourceExhausted,
    ResultUnknown,
    Unanswered,
    Unauthenticated,
    Unreachable,
)
from belfry.executor import Executor, Summary, Trial
from belfry.results import (
    Repair,
    RepairEntry,
    RepairMode,
    RepairResult,
    Resolution,
    RunInfo,
    RunState,
    ScheduleInfo,
    ScheduleState,
)
from belfry.run import Run
from belfry.run import current as current
from belfry.settings import ReminderSettings, Settings

__all__ = [
    "AlreadyExists",
    "AsyncClient",
    "BelfryError",
    "Cancelled",
    "Client",
    "CommandFailed",
    "Conflict",
    "Declaration",
    "DeclarationEntry",
    "Executor",
    "FailedPrecondition",
    "InvalidArgument",
    "NoLeader",
    "NoRetry",
    "NotEnded",
    "NotFound",
    "NotStarted",
    "OtherCluster",
    "OutcomeUnknown",
    "PermissionDenied",
    "ReminderSettings",
    "Repair",
    "RepairEntry",
    "RepairMode",
    "RepairResult",
    "Resolution",
    "ResourceExhausted",
    "ResultUnknown",
    "Run",
    "RunInfo",
    "RunState",
    "Schedule",
    "ScheduleInfo",
    "ScheduleState",
    "Settings",
    "Summary",
    "Trial",
    "Triggered",
    "Unanswered",
    "Unauthenticated",
    "Unreachable",
]
