"""Handlers: what their signatures say, and the arguments of a call."""

import annotationlib
import contextlib
import functools
import inspect
import json
import logging
import types
import typing
import weakref
from collections.abc import Callable
from typing import Any

from belfry import _payload
from belfry.errors import NoRetry
from belfry.run import Run

_log = logging.getLogger("belfry")

# The names under which functions are handlers, in any executor of the process.
_names: weakref.WeakKeyDictionary[Callable[..., Any], set[str]] = weakref.WeakKeyDictionary()

# An annotation that names something that is not there, such as a class that only type checkers import.
_UNRESOLVED = object()


def name_of(function: Callable[..., Any]) -> str | None:
    """The name under which a function is a handler. ``None`` if it has none, or several."""
    with contextlib.suppress(TypeError):  # Some callables cannot be hashed, or have no weak references.
        if len(names := _names.get(function, set())) == 1:
            return next(iter(names))
    return None


def misfit(function: Callable[..., Any], payload: bytes) -> Exception | None:
    """The error that a handler would get from reading this payload, if there is one."""
    given = _positional("", function)
    if not given or not payload:
        return None
    kind = _annotation(function, given[-1])
    if kind is bytes or (len(given) == 1 and not _payload.is_input(kind)):
        return None
    try:
        _payload.reader(kind)(payload)
    except Exception as error:
        return error
    return None


class Handler:
    """A function with what is known of its parameters."""

    def __init__(self, name: str, function: Callable[..., Any], slots: int | None) -> None:
        """Reads the signature. An error names the handler."""
        self.name, self.function, self.slots = name, function, slots
        # An object runs the code of its ``__call__``.
        forms = (function, type(function).__call__)
        self.is_coroutine = any(map(inspect.iscoroutinefunction, forms))
        if any(inspect.isgeneratorfunction(form) or inspect.isasyncgenfunction(form) for form in forms):
            raise TypeError(self.is_a_generator)
        self._given = given = _positional(name, function)
        if len(given) > 1 and _payload.is_input(_annotation(function, given[0])):
            raise TypeError(
                f"the handler {name!r} takes the run first and then its input: put `run` before {given[0].name!r}"
            )
        with contextlib.suppress(TypeError):
            _names.setdefault(function, set()).add(name)

    @property
    def is_a_generator(self) -> str:
        """The error for a handler whose call runs none of its code."""
        return f"the handler {self.name!r} is a generator, so its code would not run: use run.progress() for `yield`"

    def call(self, run: Run) -> Any:
        """Calls the function with the run and its input."""
        first = (run,) if len(self._given) > (self._input is not None) else ()
        if self._input is None:
            return self.function(*first)
        payload, read = run.payload, self._reader
        if read is None:
            return self.function(*first, payload)
        if not payload:
            if self._input.default is self._input.empty:
                raise NoRetry(f"the schedule has no payload, and {self._parameter} has no default")
            return self.function(*first)
        try:
            value = read(payload)
        except (json.JSONDecodeError, UnicodeDecodeError) as error:
            raise NoRetry(
                f"the payload is not JSON ({error}): correct the schedule, or annotate {self._parameter} with bytes"
            ) from None
        except ValueError as error:
            raise NoRetry(f"{error}: correct the schedule, or {self._parameter}") from None
        return self.function(*first, value)

    @functools.cached_property
    def _input(self) -> inspect.Parameter | None:
        """The parameter for the payload. It is found at the first call, because its class may follow the handler."""
        if len(self._given) != 1:
            return self._given[1] if self._given else None
        only = self._given[0]
        kind = _annotation(self.function, only)
        if kind is _UNRESOLVED and "Run" not in str(only.annotation):
            _log.warning("the handler %r gets the run: to get its input, import that type at run time", self.name)
        return only if _payload.is_input(kind) else None

    @functools.cached_property
    def _reader(self) -> Callable[[bytes], Any] | None:
        """Makes the input of the payload. ``None`` for bytes."""
        assert self._input is not None
        kind = _annotation(self.function, self._input)
        if kind is bytes:
            return None
        if kind is _UNRESOLVED:
            _log.warning("%s gets plain JSON: to have it converted, import its type at run time", self._parameter)
        elif _payload.is_unsupported(kind):
            _log.warning("%s gets plain JSON: to have it converted, use a dataclass or a model", self._parameter)
        return _payload.reader(kind)

    @property
    def _parameter(self) -> str:
        assert self._input is not None
        return f"the parameter {self._input.name!r} of the handler {self.name!r}"


def _positional(name: str, function: Callable[..., Any]) -> list[inspect.Parameter]:
    """The parameters that a call fills: at most two."""
    signature = inspect.signature(function, annotation_format=annotationlib.Format.FORWARDREF)
    parameters = list(signature.parameters.values())
    given = [one for one in parameters if one.kind in (one.POSITIONAL_ONLY, one.POSITIONAL_OR_KEYWORD)][:2]
    missing = [
        one.name
        for one in parameters[len(given) :]
        if one.default is one.empty and one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD)
    ]
    if missing:
        raise TypeError(f"the handler {name!r} takes the run and its input: give {', '.join(missing)} a default")
    return given


def _annotation(function: Callable[..., Any], parameter: inspect.Parameter) -> object:
    """The type of one parameter. Those of the others need not exist at run time."""
    if parameter.annotation is parameter.empty:
        return Any
    code = inspect.unwrap(function)
    while isinstance(code, functools.partial):
        code = inspect.unwrap(code.func)
    names = getattr(code, "__globals__", None) or getattr(type(code).__call__, "__globals__", {})
    alone = types.SimpleNamespace(__annotations__={"it": parameter.annotation})
    try:
        return typing.get_type_hints(alone, names)["it"]
    except Exception:
        return _UNRESOLVED
