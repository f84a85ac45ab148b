"""Belfry for Python: an executor for your functions, and a client for schedules and runs."""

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
