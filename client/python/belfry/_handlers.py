"""Handlers: their arguments, and the result of a run from what their code did."""

from __future__ import annotations

import asyncio
import inspect
import traceback
import typing
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from typing import Any

from belfry.errors import Cancelled, NoRetry, NotStarted, ResultUnknown, Unanswered
from belfry.run import Run, current, decode

Outcome = tuple[str, "int | None", str]
"""The result, an exit code if there is one, and a message for people."""

SUCCEEDED: Outcome = ("succeeded", None, "")

# The classes that JSON has. The value for a parameter annotated so is checked.
_JSON: dict[object, tuple[type, ...]] = {
    dict: (dict,),
    list: (list,),
    str: (str,),
    bool: (bool,),
    int: (int,),
    float: (int, float),
}


@dataclass(frozen=True, slots=True)
class Handler:
    """A function with what is known of its parameters."""

    name: str
    function: Callable[..., Any]
    slots: int | None
    is_coroutine: bool
    takes_run: bool
    input: inspect.Parameter | None
    """The parameter for the payload, if it has one."""
    annotation: object

    @classmethod
    def of(cls, name: str, function: Callable[..., Any], slots: int | None) -> Handler:
        """Reads the signature. An error names the handler."""
        positional = (inspect.Parameter.POSITIONAL_ONLY, inspect.Parameter.POSITIONAL_OR_KEYWORD)
        parameters = list(inspect.signature(function).parameters.values())
        given = [parameter for parameter in parameters if parameter.kind in positional][:2]
        missing = [
            parameter.name
            for parameter in parameters
            if parameter not in given
            and parameter.default is parameter.empty
            and parameter.kind not in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD)
        ]
        if missing:
            raise TypeError(f"the handler {name!r} takes the run and its input: give {', '.join(missing)} a default")
        first = _annotation(function, given[0].name) if given else None
        if first is bytes or first in _JSON:
            raise TypeError(
                f"the handler {name!r} takes the run first and then its input: put `run` before {given[0].name!r}"
            )
        payload = given[1] if len(given) > 1 else None
        is_coroutine = inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(
            getattr(function, "__call__", None)  # noqa: B004 - an object whose call is a coroutine
        )
        annotation = _annotation(function, payload.name) if payload else None
        return cls(name, function, slots, is_coroutine, bool(given), payload, annotation)

    def call(self, run: Run) -> Any:
        """Calls the function with the run and its input."""
        if self.input is None:
            return self.function(run) if self.takes_run else self.function()
        payload = run.payload
        if self.annotation is bytes:
            return self.function(run, payload)
        if not payload:
            if self.input.default is self.input.empty:
                raise NoRetry(f"the schedule has no payload, and {self._input} has no default")
            return self.function(run)
        return self.function(run, self._value(payload))

    def _value(self, payload: bytes) -> Any:
        try:
            value = decode(payload)
        except ValueError as error:
            raise NoRetry(
                f"the payload is no JSON ({error}): correct the schedule, or annotate {self._input} with bytes"
            ) from None
        expected = _JSON.get(self.annotation)
        if expected and not isinstance(value, expected):
            raise NoRetry(
                f"the payload is of the type {type(value).__name__}, and {self._input} takes {expected[0].__name__}"
            )
        return value

    @property
    def _input(self) -> str:
        assert self.input is not None
        return f"the parameter {self.input.name!r} of the handler {self.name!r}"


def _annotation(function: Callable[..., Any], name: str) -> object:
    """The class that a parameter is annotated with: ``dict`` for ``dict[str, int]``."""
    try:
        hint = typing.get_type_hints(function).get(name)
    except Exception:  # A name that only type checkers import.
        annotations = getattr(function, "__annotations__", {})
        return bytes if annotations.get(name) == "bytes" else None
    return typing.get_origin(hint) or hint


def carry_out(handler: Handler, run: Run) -> Outcome:
    """Runs a function to its end. Call it in a context of its own."""
    current.set(run)
    try:
        result = handler.call(run)
        if inspect.iscoroutine(result):
            result.close()
            raise NoRetry(f"the handler {handler.name!r} returned a coroutine: declare it with async def")
    except BaseException as error:
        return _outcome(error, run)
    return SUCCEEDED


async def carry_out_async(handler: Handler, run: Run) -> Outcome:
    """Runs a coroutine function to its end, in a task of its own."""
    current.set(run)
    try:
        coroutine: Coroutine[Any, Any, Any] = handler.call(run)
        await coroutine
    except BaseException as error:
        return _outcome(error, run)
    return SUCCEEDED


def _outcome(error: BaseException, run: Run) -> Outcome:
    message = str(error)
    if isinstance(error, (Cancelled, asyncio.CancelledError)):
        # The cluster knows the reason. Only other words add something.
        return ("cancelled", None, "" if message == run.cancellation else message)
    if isinstance(error, NotStarted):
        return ("not started", None, message)
    if isinstance(error, SystemExit):
        if error.code is None or error.code == 0:
            return SUCCEEDED
        code = error.code if isinstance(error.code, int) else 1
        return ("failed", code, f"SystemExit: {error.code}")
    trace = error.__traceback__
    while trace is not None and trace.tb_frame.f_code.co_filename == __file__:
        trace = trace.tb_next
    lines = traceback.format_exception(type(error), error, trace)
    run._attempt.write("".join(lines))
    if isinstance(error, NoRetry):
        return ("failed for good", None, message)
    if isinstance(error, ResultUnknown):
        return ("unanswered" if isinstance(error, Unanswered) else "unknown", None, message)
    kind = type(error).__qualname__
    return ("failed", None, f"{kind}: {message}" if message else kind)
