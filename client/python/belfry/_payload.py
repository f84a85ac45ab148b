"""Payloads: values as JSON, and JSON as the types that a handler names."""

import dataclasses
import enum
import functools
import inspect
import json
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

# The classes that travel as text.
_TEXTS: dict[object, Callable[[str], object]] = {
    datetime: datetime.fromisoformat,
    date: date.fromisoformat,
    time: time.fromisoformat,
    UUID: UUID,
    Decimal: Decimal,
}

_COLLECTIONS = (abc.Mapping, abc.MutableMapping, abc.Sequence, abc.MutableSequence, abc.Iterable, abc.Collection)


class _Number(float):
    """A number of JSON with its text, from which a Decimal gets all digits."""

    def __init__(self, text: str) -> None:
        self.text = text


def encode(payload: object, field: str = "payload") -> bytes:
    """A payload as it is stored: bytes as they are, nothing for ``None``, and JSON for anything else."""
    if payload is None:
        return b""
    if isinstance(payload, (bytes, bytearray, memoryview)):
        return bytes(payload)
    try:
        return json.dumps(payload, ensure_ascii=False, separators=(",", ":"), default=_plain).encode()
    except (TypeError, ValueError) as error:
        raise ValueError(f"{field}: {error}: give bytes, a dataclass, a model, or a JSON-serializable value") from None


def _plain(value: Any) -> object:
    """A value that JSON lacks, as one that it has."""
    if _is_model(type(value)):
        return _dumped(value)
    if dataclasses.is_dataclass(type(value)):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value) if field.init}
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, (date, time)):
        return value.isoformat()
    if isinstance(value, (UUID, Decimal)):
        return str(value)
    raise TypeError(f"a {type(value).__name__} cannot be written as JSON")


def _dumped(model: Any) -> object:
    """The JSON of a model, if the handler will get the same values from it."""
    dumped = model.model_dump(mode="json", by_alias=True, round_trip=True)
    sent, received = model.model_dump(), type(model).model_validate_json(json.dumps(dumped)).model_dump()
    if changed := [name for name in sent if sent[name] != received.get(name)]:
        raise ValueError(f"{type(model).__name__}.{changed[0]} changes when converted to JSON, as a SecretStr does")
    return dumped


def is_input(kind: object) -> bool:
    """True for an annotation that only a payload can fit."""
    found = _class(kind)
    if found is typing.Union:
        return all(one is type(None) or is_input(one) for one in typing.get_args(_bare(kind)))
    return found in (*_JSON, bytes, typing.Literal, *_COLLECTIONS) or typing.is_typeddict(found) or _is_converted(kind)


def is_unsupported(kind: object) -> bool:
    """True for a class that no payload is or becomes."""
    found = _class(kind)
    if found in (Any, object, typing.Union) or not isinstance(found, type) or is_input(kind):
        return False
    return not inspect.isabstract(found) and not getattr(found, "_is_protocol", False)


def reader(kind: object) -> Callable[[bytes], Any]:
    """A function that makes this type of a payload, or raises a ValueError that names the field."""
    if _is_converted(kind):
        return lambda payload: _convert(kind, json.loads(payload, parse_float=_Number), "the payload")
    # Plain JSON is passed on as it is, after a look at its outermost type.
    outermost = _class(kind)
    return lambda payload: _checked(outermost, json.loads(payload), "the payload")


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
    if found is typing.Union:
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
        return _dataclass(found, inner, _checked(dict, value, path), path)
    if issubclass(found, enum.Enum):
        return _made(path, found, found, value)
    if found in _TEXTS:
        return _made(path, found, _TEXTS[found], getattr(value, "text", str(value)))
    if found in (dict, abc.Mapping) and inner:
        items = _checked(dict, value, path).items()
        return {_key(inner[0], key, path): _convert(inner[1], item, f"{path}[{key!r}]") for key, item in items}
    if found in (list, tuple, set, frozenset, abc.Sequence):
        return _items(found, inner, _checked(list, value, path), path)
    return _checked(found, float(value) if isinstance(value, _Number) else value, path)


def _one_of(kinds: tuple[object, ...], value: Any, path: str) -> Any:
    if value is None and type(None) in kinds:
        return None
    mistakes, fits = [], []
    for kind in kinds:
        try:
            if kind is not type(None):
                fits.append(_convert(kind, value, path))
        except ValueError as error:
            mistakes.append(str(error))
    if not fits:
        raise ValueError("; ".join(mistakes))
    # Unknown fields are ignored, so a refund can fit the class of a charge. The class with the same fields is meant.
    records = sorted(((_misfit(one, value), one) for one in fits if _field_names(one)), key=lambda pair: pair[0])
    if len(records) > 1 and records[0][0] == records[1][0]:
        names = " and ".join(type(one).__name__ for _, one in records[:2])
        raise ValueError(f"{path} fits {names} alike (a Literal field would tell them apart)")
    return records[0][1] if records else fits[0]


def _misfit(record: object, value: Any) -> tuple[int, int]:
    """The numbers of fields that a record has ignored, and that it has filled with defaults."""
    names, given = _field_names(record), set(value) if isinstance(value, dict) else set()
    return len(given - names), len(names - given)


def _field_names(record: Any) -> set[str]:
    if _is_model(type(record)):
        return {field.alias or name for name, field in type(record).model_fields.items()}
    fields = dataclasses.fields(record) if dataclasses.is_dataclass(record) else ()
    return {field.name for field in fields if field.init}


def _dataclass(kind: type, inner: tuple[object, ...], value: dict[str, Any], path: str) -> object:
    """Unknown fields are left out: during a deploy, new code writes payloads that old code reads."""
    variables = dict(zip(getattr(kind, "__parameters__", ()), inner, strict=False))
    given = {}
    for field, hint in _fields(kind):
        if field.name in value:
            given[field.name] = _convert(_filled(hint, variables), value[field.name], f"{path}.{field.name}")
        elif field.default is dataclasses.MISSING and field.default_factory is dataclasses.MISSING:
            raise ValueError(f"{path} lacks the field {field.name!r}")
    return _made(path, kind, lambda fields: kind(**fields), given)


def _filled(hint: Any, variables: dict[object, object]) -> object:
    """The type of a field of a generic class, with the types for which its variables stand."""
    if isinstance(hint, typing.TypeVar):
        return variables.get(hint, Any)
    inside = getattr(hint, "__parameters__", ()) if variables and typing.get_origin(hint) else ()
    return hint[tuple(variables.get(one, Any) for one in inside)] if inside else hint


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
