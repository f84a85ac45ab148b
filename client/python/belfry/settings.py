"""The settings of a schedule, as keywords."""

import copy
import json
from collections.abc import Callable, Mapping
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Any, Literal, TypedDict, cast

from belfry._handlers import name_of
from belfry._payload import encode
from belfry.run import instant

Span = timedelta | float
"""A span of time: a timedelta, or seconds."""


class ReminderSettings(TypedDict, total=False):
    """Keywords of :meth:`belfry.Client.remind`: all :class:`Settings` but those for the instants and the target."""

    tz: str | tzinfo
    """An IANA name such as ``Europe/Berlin``, or its ``ZoneInfo``."""
    start: datetime
    end: datetime
    spread: Span
    calendar: str | list[str]
    exclude_calendar: str | list[str]
    freeze_calendar: str | list[str]
    on_holiday: Literal["skip", "next", "previous"]
    """The fate of an instant on a weekend, or on a day of an excluded calendar."""
    workweek: str
    """The days of the week that can be working days: ``SUN-THU``. Monday to Friday unless given."""

    overlap: Literal["hold-one", "skip", "buffer-all", "allow", "cancel-running"]
    overlap_limit: int
    misfire: Literal["coalesce", "skip", "fire-all"]
    misfire_limit: int
    misfire_window: Span
    on_unknown: Literal["hold", "retry", "pause", "fail"]
    window: Literal["since-instant", "since-success"]
    owes: Literal["latest", "each"]
    """The owed periods that need a person: only the latest one, or each until it is done or dismissed."""
    retries: int
    """Further attempts after a failed one."""
    retry_backoff: Span
    retry_max_backoff: Span
    no_retry_codes: list[int]
    """Exit codes or HTTP status codes after which a retry is useless."""
    attempt_timeout: Span
    start_deadline: Span
    lease: Span
    cancel_grace: Span
    pause_after_failures: int
    keep_for: Span
    """The time for which the ledger keeps ended runs."""
    keep_count: int
    """The number of ended runs that the ledger keeps."""
    start_grace: Span
    """The delay after which a run that has not begun is overdue."""
    success_within: Span
    """The longest time between two successes."""
    warn_after: Span
    """Raises an alert when an attempt takes longer."""
    done_within: Span
    """Raises an alert when a run is not done this long after its instant, or is not expected to be."""
    no_liveness: bool
    """Raises no alert about missed, late or slow runs."""
    params: Mapping[str, str | None]
    """Parameters that a trigger may set, with their defaults. With None each trigger must set it."""
    param_choices: Mapping[str, list[str]]
    """The allowed values of parameters."""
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
    again: bool
    """Runs a corrected reminder once more if its run failed, timed out or was missed. Never after a success."""
    reset: str | list[str]
    """Fields of the API that take their defaults again, such as ``policies.start_deadline``. Without it a setting that
    is deleted from the program stays."""


class Settings(ReminderSettings, total=False):
    """Keywords of :func:`belfry.schedule` and :meth:`belfry.Client.ensure`: the flags of ``belfry schedule create``.

    With ``ensure``, a schedule without a rule or ``after`` runs only when it is triggered. Several rules add up.
    """

    cron: str | list[str]
    quartz: str | list[str]
    """An expression in the dialect of Quartz: seconds first, Sunday as 1, an optional year."""
    allow_never: bool
    """Accepts a ``cron`` or ``quartz`` that never fires."""
    every: Span | list[Span]
    """A fixed interval, from 1 s to 366 days."""
    phase: Span | list[Span]
    """The shift of each interval: an hour with a phase of 5 minutes fires at 5 past."""
    at: datetime | list[datetime]
    """Single instants, with a time zone."""
    at_local: str | list[str]
    """Local times in ``tz``: 2026-12-24T18:00."""
    calendar_rule: str | list[str]
    """Times on matching days: ``days=-1 times=09:00`` is the last day of each month at 9."""
    delay: Span
    """So long after the end of the last run."""
    after: str | list[str]
    """Schedules whose success each run waits for; ``NAME:ended`` takes any result, and ``NAME:failed`` a failure.
    Without a rule, the schedule has the instants of the first one."""
    exclude_cron: str | list[str]
    """A cron expression whose instants are left out."""
    exclude_quartz: str | list[str]
    """A Quartz expression whose instants are left out."""
    exclude_every: Span | list[Span]
    exclude_phase: Span | list[Span]
    exclude_at: datetime | list[datetime]
    exclude_at_local: str | list[str]
    exclude_calendar_rule: str | list[str]

    each: list[str]
    """Runs once for each of these items at every instant. The handler finds its item in ``run.item``."""
    each_executor: bool
    """Runs once on each executor that fits and has a ``name``. One that is away runs when it is back."""
    each_forget_after: Span
    """Takes an executor off the roster once it has missed runs for this long."""
    each_max: int
    """The most items that run at once."""

    handler: str | Callable[..., object]
    """The name of a handler, or the function that :meth:`belfry.Executor.handler` has decorated."""
    payload: object
    """The input of the handler: bytes as they are, anything else as JSON."""

    command: str | list[str]
    """A command for the shell, or a program with its arguments, on an executor of commands."""
    image: str
    """The image of the container that runs the command, or its own one."""
    volumes: list[str]
    """Volumes of the container, each ``SOURCE:TARGET`` or ``SOURCE:TARGET:ro``. The executor must allow them."""
    network: str
    memory: str
    """The most memory of the container, as in ``512MiB``."""
    cpus: float
    pull: bool
    """Pull the image anew for each attempt."""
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


# These keywords reach Rust even if they are None: an empty timing differs from one that is left out.
_TIMING = ("cron", "quartz", "every", "at", "at_local", "calendar_rule", "delay", "after")


def for_rust(settings: Mapping[str, Any]) -> dict[str, Any]:
    """The settings without those that are None, with mappings as dicts, and what is sent to the target as bytes."""
    given = {key: value for key, value in settings.items() if value is not None or key in _TIMING}
    for key in ("env", "secrets", "headers", "secret_headers", "labels", "executor_labels", "params", "param_choices"):
        if isinstance(given.get(key), Mapping):
            given[key] = dict(given[key])
    if isinstance(given.get("tz"), tzinfo):
        given["tz"] = _zone_name(given["tz"])
    if callable(given.get("handler")):
        given["handler"] = _handler_name(given["handler"])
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


def from_rust(stored: dict[str, Any]) -> Settings:
    """The settings of a stored schedule, with datetimes in place of milliseconds, and the value of its payload."""
    settings = copy.deepcopy(stored)
    for key in settings.keys() & {"at", "exclude_at", "start", "end"}:
        millis = settings[key]
        settings[key] = [instant(one) for one in millis] if isinstance(millis, list) else instant(millis)
    if "payload" in settings:
        value = payload_value(settings["payload"])
        # Other JSON stays bytes, so that `ensure` does not change it.
        if encode(value) == settings["payload"]:
            settings["payload"] = value
    return cast(Settings, settings)


def payload_value(payload: bytes) -> Any:
    """The value of a payload in JSON, None for an empty one, and else its bytes."""
    try:
        value = json.loads(payload) if payload else None
        encode(value)  # JSON can escape half of a character, which UTF-8 cannot express.
    except ValueError, RecursionError:
        return payload
    return value


def _zone_name(zone: tzinfo) -> str:
    # ZoneInfo has `key`, and the zones of pytz have `zone`.
    name = "UTC" if zone == UTC else getattr(zone, "key", None) or getattr(zone, "zone", None)
    if not isinstance(name, str):
        raise ValueError(f'tz: {zone!r} has no IANA name: give one, or a zone such as ZoneInfo("Europe/Berlin")')
    return name


def _handler_name(function: Callable[..., object]) -> str:
    name = name_of(function)
    if name is None:
        shown = getattr(function, "__qualname__", function)
        raise ValueError(
            f"handler: {shown} is not a handler, or has several names: give the name as text, or a function with one "
            '@executor.handler("…")'
        )
    return name
