"""The schedules that a service declares, and the result of declaring them."""

from dataclasses import dataclass
from typing import Literal, Unpack

from belfry.settings import Settings


@dataclass(frozen=True, slots=True)
class Schedule:
    """One schedule for :meth:`belfry.Executor.declare` or :meth:`belfry.Client.declare`.

    :func:`belfry.schedule` makes it.
    """

    name: str
    settings: Settings
    formerly: str | None = None
    by_hand: bool = False


def schedule(
    name: str, *, formerly: str | None = None, by_hand: bool = False, **settings: Unpack[Settings]
) -> Schedule:
    """Describes a schedule for :meth:`belfry.Executor.declare`. It needs a rule, ``after`` or ``by_hand=True``.

    ``formerly`` renames the schedule of that name, which keeps its runs and its coverage. ``each=[]`` runs nothing.
    """
    return Schedule(name, settings, formerly, by_hand)


@dataclass(frozen=True, slots=True)
class DeclarationEntry:
    """The effect of a declaration on one schedule."""

    name: str
    action: Literal[
        "UNCHANGED", "CREATED", "UPDATED", "RENAMED", "ADOPTED", "RETIRED", "RESTORED", "ACTION_UNSPECIFIED"
    ]
    changed_fields: list[str]
    """Fields of the API, such as ``timing.include``."""
    edited_fields: list[str]
    """The fields that keep an operator's edit."""


@dataclass(frozen=True, slots=True)
class Declaration:
    """The result of a declaration, or after a dry run its plan."""

    applied: bool
    """False if the version was not new."""
    version: int
    """The version that is in force."""
    schedules: list[DeclarationEntry]
    warnings: list[str]
