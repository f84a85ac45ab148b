"""The settings of a schedule, as keywords."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any, Literal, TypedDict

from belfry.run import encode

Span = timedelta | float
"""A span of time: a timedelta, or seconds."""


class ReminderSettings(TypedDict, total=False):
    """Keywords of :meth:`belfry.Client.remind`: all :class:`Settings` but those for the instants and the target."""

    tz: str
    start: datetime
    end: datetime
    spread: Span
    calendar: str | list[str]
    exclude_calendar: str | list[str]
    freeze_calendar: str | list[str]

    overlap: Literal["hold-one", "skip", "buffer-all", "allow", "cancel-running"]
    overlap_limit: int
    misfire: Literal["coalesce", "skip", "fire-all"]
    misfire_limit: int
    misfire_window: Span
    on_unknown: Literal["hold", "retry", "pause", "fail"]
    window: Literal["since-instant", "since-success"]
    owes: Literal["latest", "each"]
    """The debts that need a person: only the latest one, or each until it is served or dismissed."""
    retries: int
    """Further attempts after a failed one."""
    retry_backoff: Span
    retry_max_backoff: Span
    attempt_timeout: Span
    start_deadline: Span
    lease: Span
    cancel_grace: Span
    pause_after_failures: int
    pool: str
    labels: Mapping[str, str]
    executor_labels: Mapping[str, str]
    description: str
    priority: int
    max_runs: int
    then_delete: bool
    """Deletes the schedule when its timing has no instant left and its last run has succeeded."""
    allow_past: bool
    """Accepts one ``at`` or ``at_local`` that has passed: it runs at once."""
    reset: str | list[str]
    """Fields of the API that take their defaults again, such as ``policies.start_deadline``. Without it a setting that
    is deleted from the program stays."""


class Settings(ReminderSettings, total=False):
    """Keywords of :meth:`belfry.Client.ensure`, with the names of the flags of ``belfry schedule create``.

    A schedule without a rule runs only when it is triggered. Of several rules all instants count.
    """

    cron: str | list[str]
    quartz: str | list[str]
    """An expression in the dialect of Quartz: seconds first, Sunday as 1, an optional year."""
    every: Span
    """A fixed interval, from 1 s to 366 days."""
    at: datetime | list[datetime]
    """Single instants, with a time zone."""
    at_local: str | list[str]
    """Instants by the clocks of ``tz``: 2026-12-24T18:00."""
    calendar_rule: str | list[str]
    """Times on matching days: ``days=-1 times=09:00`` is the last day of each month at 9."""
    delay: Span
    """So long after the end of the last run."""
    exclude_cron: str | list[str]
    """A cron expression whose instants are left out."""
    exclude_quartz: str | list[str]
    """A Quartz expression whose instants are left out."""

    handler: str
    payload: object
    """The input of the handler: bytes as they are, anything else as JSON."""

    command: str | list[str]
    """A command for the shell, or a program with its arguments, on an executor of commands."""
    image: str
    """The image of the container that runs the command, or its own one."""
    env: Mapping[str, str]
    secrets: Mapping[str, str]
    """Variables with the names of secrets, whose values the executor's host has."""
    workdir: str
    user: str
    stdin: str | bytes

    http_post: str
    """A URL that gets a POST request."""
    url: str
    """A URL that gets a request by ``http_method``."""
    http_method: str
    headers: Mapping[str, str]
    secret_headers: Mapping[str, str]
    """Headers with the names of secrets."""
    body: object
    """The body of the request: text and bytes as they are, anything else as JSON."""
    success_codes: list[int]
    """Status codes that count as success, unless it is 200 to 299."""


def for_rust(settings: Mapping[str, Any]) -> dict[str, Any]:
    """The settings without those that are None, with mappings as dicts, and what is sent to the target as bytes."""
    given = {key: value for key, value in settings.items() if value is not None}
    for key in ("env", "secrets", "headers", "secret_headers", "labels", "executor_labels"):
        if isinstance(given.get(key), Mapping):
            given[key] = dict(given[key])
    if "payload" in given:
        given["payload"] = encode(given["payload"])
    for key in ("stdin", "body"):
        if isinstance(given.get(key), str):
            given[key] = given[key].encode()
        elif isinstance(given.get(key), (bytearray, memoryview)):
            given[key] = bytes(given[key])
    if not isinstance(given.get("body", b""), bytes):
        given["body"] = encode(given["body"], "body")
        headers = given.get("headers", {})
        if not any(name.lower() == "content-type" for name in headers):
            given["headers"] = {"Content-Type": "application/json", **headers}
    return given
