"""Payloads: values as JSON, and JSON as the types that a handler names."""

from __future__ import annotations

import dataclasses
import enum
import functools
import inspect
import json
import types
import typing
from collections import abc
from collections.abc import Callable
from datetime import date, datetime, time
from decimal import Decimal
from typing import Any
from uuid import UUID

# The classes that JSON has, each with the classes of the values that fit it.
_JSON: dict[object, tuple[type, ...]] = {
    dict: (dict,),
    list: (list,),
    str: (str,),
    bool: (bool,),
    int: (int,),
    float: (int, float),
}

# The classes that travel as text. Python 3.10 does not read the Z of UTC.
_TEXTS: dict[object, Callable[[str], object]] = {
    datetime: lambda text: datetime.fromisoformat(text.replace("Z", "+00:00")),
    date: date.fromisoformat,
    time: time.fromisoformat,
    UUID: UUID,
    Decimal: Decimal,
}

_UNIONS = (typing.Union, types.UnionType)


def encode(payload: object, field: str = "payload") -> bytes:
    """A payload as it is stored: bytes as they are, nothing for ``None``, and JSON for anything else."""
    if payload is None:
        return b""
    if isinstance(payload, (bytes, bytearray, memoryview)):
        return bytes(payload)
    try:
        return json.dumps(payload, ensure_ascii=False, separators=(",", ":"), default=_plain).encode()
    except (TypeError, ValueError) as error:
        raise ValueError(f"{field}: {error}: give bytes, a dataclass, a model, or a value that JSON has") from None


def _plain(value: Any) -> object:
    """A value that JSON lacks, as one that it has."""
    if _is_model(type(value)):
        return value.model_dump(mode="json", by_alias=True, round_trip=True)
    if dataclasses.is_dataclass(type(value)):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value) if field.init}
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, (date, time)):
        return value.isoformat()
    if isinstance(value, (UUID, Decimal)):
        return str(value)
    raise TypeError(f"a {type(value).__name__} cannot be written as JSON")


def is_input(kind: object) -> bool:
    """True for an annotation that only a payload can fit."""
    return kind is bytes or _class(kind) in _JSON or _is_converted(kind)


def is_unsupported(kind: object) -> bool:
    """True for a class that no payload is or becomes."""
    found = _class(kind)
    if not isinstance(found, type) or found in (Any, object) or is_input(kind) or typing.is_typeddict(found):
        return False
    return found not in _UNIONS and not inspect.isabstract(found) and not getattr(found, "_is_protocol", False)


def reader(kind: object) -> Callable[[Any], Any]:
    """A function that makes this type of decoded JSON, or raises a ValueError that names the field."""
    if _is_converted(kind):
        return lambda value: _convert(kind, value, "the payload")
    # Plain JSON is passed on as it is, after a look at its outermost type.
    return lambda value: _checked(_class(kind), value, "the payload")


def _is_converted(kind: object, depth: int = 0) -> bool:
    """True if the annotation names a class that JSON lacks. The depth ends the walk through a recursive alias."""
    found = _class(kind)
    if isinstance(found, type) and (
        found in _TEXTS or dataclasses.is_dataclass(found) or _is_model(found) or issubclass(found, enum.Enum)
    ):
        return True
    inner = () if found is typing.Literal or depth > 4 else typing.get_args(_bare(kind))
    return any(_is_converted(one, depth + 1) for one in inner)


def _convert(kind: object, value: Any, path: str) -> Any:
    found, inner = _class(kind), typing.get_args(_bare(kind))
    if found in _UNIONS:
        return _one_of(inner, value, path)
    if found is typing.Literal:
        for choice in inner:
            if value == getattr(choice, "value", choice):
                return choice
        raise ValueError(f"{path} must be one of {', '.join(map(repr, inner))}")
    if not isinstance(found, type):
        return value
    if _is_model(found):
        # The model reads JSON itself: in strict mode it takes a time as text only there.
        return _made(path, found, typing.cast(Any, found).model_validate_json, json.dumps(value))
    if dataclasses.is_dataclass(found):
        return _dataclass(found, _checked(dict, value, path), path)
    if issubclass(found, enum.Enum):
        return _made(path, found, found, value)
    if found in _TEXTS:
        return _made(path, found, _TEXTS[found], str(value))
    if found in (dict, abc.Mapping) and inner:
        items = _checked(dict, value, path).items()
        return {_key(inner[0], key, path): _convert(inner[1], item, f"{path}[{key!r}]") for key, item in items}
    if found in (list, tuple, set, frozenset, abc.Sequence):
        return _items(found, inner, _checked(list, value, path), path)
    return _checked(found, value, path)


def _one_of(kinds: tuple[object, ...], value: Any, path: str) -> Any:
    if value is None and type(None) in kinds:
        return None
    mistakes = []
    for kind in kinds:
        try:
            if kind is not type(None):
                return _convert(kind, value, path)
        except ValueError as error:
            mistakes.append(str(error))
    raise ValueError("; ".join(mistakes))


def _dataclass(kind: type, value: dict[str, Any], path: str) -> object:
    """Unknown fields are left out: during a deploy, new code writes payloads that old code reads."""
    given = {}
    for field, hint in _fields(kind):
        if field.name in value:
            given[field.name] = _convert(hint, value[field.name], f"{path}.{field.name}")
        elif field.default is dataclasses.MISSING and field.default_factory is dataclasses.MISSING:
            raise ValueError(f"{path} lacks the field {field.name!r}")
    return _made(path, kind, lambda fields: kind(**fields), given)


@functools.lru_cache(maxsize=1024)
def _fields(kind: type) -> list[tuple[dataclasses.Field[Any], object]]:
    hints = typing.get_type_hints(kind)
    return [(field, hints[field.name]) for field in dataclasses.fields(kind) if field.init]


def _key(kind: object, key: str, path: str) -> object:
    """The keys of JSON are text, also those that were numbers."""
    path = f"the key {key!r} of {path}"
    return _made(path, int, int, key) if kind is int else _convert(kind, key, path)


def _items(found: type, inner: tuple[object, ...], value: list[Any], path: str) -> object:
    is_fixed = found is tuple and bool(inner) and ... not in inner
    kinds = inner if is_fixed else (inner or (Any,))[:1] * len(value)
    if len(kinds) != len(value):
        raise ValueError(f"{path} must have {len(kinds)} items, not {len(value)}")
    items = [_convert(kinds[index], item, f"{path}[{index}]") for index, item in enumerate(value)]
    return items if inspect.isabstract(found) else found(items)


def _made(path: str, kind: type, make: Callable[[Any], object], value: object) -> object:
    try:
        return make(value)
    except (TypeError, ValueError, ArithmeticError) as error:
        # A model of pydantic knows its wrong fields.
        fields = error.errors() if callable(getattr(error, "errors", None)) else ()  # type: ignore[union-attr]
        why = "; ".join(".".join(map(str, one["loc"])) + ": " * bool(one["loc"]) + one["msg"] for one in fields)
        raise ValueError(f"{path} is not a valid {kind.__name__} ({why or error})") from None


def _checked(kind: object, value: Any, path: str) -> Any:
    expected = _JSON.get(kind)
    if expected and not isinstance(value, expected):
        raise ValueError(f"{path} is of the type {type(value).__name__}, not {expected[-1].__name__}")
    return value


def _is_model(kind: type) -> bool:
    """True for a model of pydantic 2, which this package does not import."""
    return hasattr(kind, "model_validate_json")


def _bare(kind: object) -> object:
    """The type behind ``Annotated``, ``NewType`` and ``type X = …``."""
    if typing.get_origin(kind) is typing.Annotated:
        return _bare(typing.get_args(kind)[0])
    behind = None if isinstance(kind, type) else getattr(kind, "__supertype__", getattr(kind, "__value__", None))
    return kind if behind is None else _bare(behind)


def _class(kind: object) -> object:
    """``dict`` for ``dict[str, int]``."""
    kind = _bare(kind)
    return typing.get_origin(kind) or kind
