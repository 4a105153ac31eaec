"""Values as JSON that loses nothing. What JSON lacks is an object with one key, its tag: `{"$decimal": "1.50"}`.
Long values may stand beside the JSON as raw bytes (_buffers.py).

Invariants: the text is standard JSON in ASCII, whose numbers a float holds; equal values have equal text in every process;
decoding builds only the types that are listed here, and runs no code of the sender.
"""

from __future__ import annotations

import base64
import datetime
import decimal
import importlib
import json
import math
from collections.abc import Mapping
from typing import Any, Callable

from ._buffers import BYTES_MIN, Buffers, Bytes, referenced
from .values import Digits, Moment, Unstorable, _has_vectors, _is_array, _is_series, _key_names, _stored_array, _Vector, classes_of, fields_of, plain

SAFE_INTEGER = 2**53 - 1
_PARAMS = "$params"
_AS_THEY_ARE = frozenset({type(None), str, bool})
_TEXTS = {"builtins.complex": "$complex", "fractions.Fraction": "$fraction", "uuid.UUID": "$uuid", "pathlib.Path": "$path"}
"""The tags of the classes that are stored as text. The keys are names, so that no class is imported needlessly."""
_ITEM_TYPES = {"f": "float32", "d": "float64", "b": "int8", "h": "int16", "i": "int32", "B": "uint8", "H": "uint16", "I": "uint32"}
"""Type names by dtype character, since numpy recomputes a dtype's name at each access."""

to_json = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode


class _Tagged:
    """A `convert` returns this for a value whose tag it knows. The content is not tagged yet."""

    def __init__(self, name: str, content: list[Any]) -> None:
        self.name, self.content = name, content


class _Cells:
    """The bytes of an array. The reader copies them into its own array, so it needs only a view."""

    def __init__(self, data: bytes) -> None:
        self.data = data


def tag(value: Any, convert: Callable[[Any], Any] = plain, buffers: Buffers | None = None) -> Any:
    """Returns a tagged copy for `to_json`.

    @param convert gives a value of a known type for any other
    @param buffers takes long values
    @raises Unstorable
    """
    kind = type(value)
    if kind in _AS_THEY_ARE:
        return buffers.add_text(value) if kind is str and buffers is not None else value
    if kind is int:
        # Python refuses to write more than 4,300 decimal digits.
        return value if -SAFE_INTEGER <= value <= SAFE_INTEGER else {"$int": f"{value:x}"}
    if kind is float:
        return value if math.isfinite(value) else {"$float": json.dumps(value)}
    if kind is list or kind is _Vector:
        return (buffers and buffers.add_floats(value)) or [tag(item, convert, buffers) for item in value]
    if kind is dict or isinstance(value, Mapping):
        if all(type(key) is str for key in value) and not _looks_tagged(value):
            return {key: tag(item, convert, buffers) for key, item in value.items()}
        return {"$dict": [[tag(key, convert), tag(item, convert, buffers)] for key, item in value.items()]}
    if kind is tuple:
        return {"$tuple": [tag(item, convert, buffers) for item in value]}
    if kind in (set, frozenset):
        # The items are sorted by their text, so none may be a reference.
        return {f"${kind.__name__}": sorted((tag(item, convert) for item in value), key=to_json)}
    if kind is bytes or kind is _Cells:
        data = value if kind is bytes else value.data
        if buffers is None or len(data) < BYTES_MIN:
            return {"$bytes": base64.b64encode(data).decode()}
        return buffers.add("bytes" if kind is bytes else "view", data)
    if kind is _Tagged:
        return {value.name: tag(value.content, convert, buffers)}
    if kind.__name__ == "Timestamp" and convert in (_exact_argument, _exact_answer) and (tagged := _tag_timestamp(value)):
        return tagged
    return _tag_scalar(value) or tag(_as_builtin(convert(value)), convert, buffers)


def tag_cells(value: Any, buffers: Buffers) -> Any:
    """Tags `plain(value)` for a table. JavaScript would take a whole float for an integer, and a date for a text. @raises Unstorable"""
    kind = type(value)
    if kind in _AS_THEY_ARE:
        return buffers.add_text(value) if kind is str else value
    if kind is float:
        return {"$float": repr(value)} if value.is_integer() else tag(value)
    if kind is int:
        return tag(value)
    if kind is bytes:
        return buffers.add("bytes", value)
    if kind is list:
        return buffers.add_floats(value) or [tag_cells(item, buffers) for item in value]
    if kind is dict and all(type(key) is str for key in value):
        cells = {key: tag_cells(item, buffers) for key, item in value.items()}
        return {"$dict": list(cells.items())} if _looks_tagged(value) else cells
    if kind is Moment or kind is Digits:
        return {"$moment" if kind is Moment else "$decimal": value}
    if kind is _Vector:
        return buffers.add(_ITEM_TYPES[value.array.dtype.char], value.array.tobytes())
    if _has_vectors(value):
        # `plain` would make a Python object of each number.
        if value.ndim > 1:
            return [tag_cells(row, buffers) for row in value]
        array = _stored_array(value)
        return buffers.add(_ITEM_TYPES[array.dtype.char], array.tobytes())
    if kind is tuple:
        return tag_cells(list(value), buffers)
    if not _is_series(value) and (fields := fields_of(value)) is not None:
        names = _key_names(fields)
        named = tag_cells(dict(zip(names, fields.values())), buffers)
        if all(isinstance(key, str) for key in fields):
            return named
        # A Python function of the next job gets the keys back (src/data/rows/python-keys.ts).
        return {"$keyed": [named, to_json([[name, tag(key)] for name, key in zip(names, fields)])]}
    made = plain(value)
    return tag_cells(made if type(made) in (Moment, Digits) else _as_builtin(made), buffers)


def _tag_scalar(value: Any) -> dict[str, Any] | None:
    if isinstance(value, decimal.Decimal):
        return {"$decimal": str(value)}
    classes = classes_of(value)
    if "pandas.NaTType" in classes or ("pandas.Timestamp" in classes and value.nanosecond) or ("pandas.Timedelta" in classes and value.nanoseconds):
        return None
    if isinstance(value, datetime.timedelta):
        return {"$timedelta": [value.days, value.seconds, value.microseconds]}
    # A subclass stands before its base.
    for kind in (datetime.datetime, datetime.date, datetime.time):
        if isinstance(value, kind):
            tagged = {f"${kind.__name__}": value.isoformat()}
            key, fold = _zone_key(value), getattr(value, "fold", 0)
            return tagged if key is None and not fold else {"$zoned": [tagged, key, fold]}
    return next(({name: str(value)} for base, name in _TEXTS.items() if base in classes), None)


def _tag_timestamp(value: Any) -> dict[str, Any] | None:
    """Tags a pandas.Timestamp. A datetime would lack the nanoseconds, and calculate differently across a change of the clocks. pytz calls the key `zone`."""
    if "pandas.Timestamp" not in classes_of(value):
        return None
    zone = str(value.tz) if value.tz is datetime.timezone.utc else getattr(value.tz, "key", None) or getattr(value.tz, "zone", None)
    text = (value.tz_convert("UTC") if zone else value).isoformat()
    return {"$timestamp": [text, zone, getattr(value, "unit", None)]} if zone or value.tz is None else None


def _timestamp(parts: list[Any]) -> Any:
    """Decodes a pandas.Timestamp. pandas 1 has no units."""
    text, zone, unit = parts
    value = importlib.import_module("pandas").Timestamp(text)
    value = value.as_unit(unit) if unit and hasattr(value, "as_unit") else value
    return value if zone is None else value.tz_convert(zone)


def _zone_key(value: Any) -> str | None:
    """Returns the name of the time zone, or None if the offset suffices. Other zone classes than these two calculate differently across a clock change."""
    zone = getattr(value, "tzinfo", None)
    if zone is None:
        return None
    if "zoneinfo.ZoneInfo" in classes_of(zone) and zone.key is not None and type(value) in (datetime.datetime, datetime.time):
        return zone.key
    if zone.utcoffset(None) is not None:
        return None
    raise Unstorable(f"a {type(value).__name__} would lose its zone {zone}: convert it to UTC, or to a datetime with a zoneinfo.ZoneInfo")


def _zoned(parts: list[Any]) -> Any:
    value, key, fold = parts
    return value.replace(fold=fold, tzinfo=value.tzinfo if key is None else importlib.import_module("zoneinfo").ZoneInfo(key))


def _as_builtin(value: Any) -> Any:
    """Converts an instance of a subclass, which `plain` keeps, to its built-in type."""
    if isinstance(value, str):
        return str.__str__(value)
    return next((kind(value) for kind in (bool, int, float) if isinstance(value, kind)), value)


def _looks_tagged(fields: Mapping[str, Any]) -> bool:
    return len(fields) == 1 and next(iter(fields)).startswith("$")


def only_scalars(value: Any) -> Any:
    """A `convert` for arguments. It converts only scalars, since the function would otherwise get a type that it was not written for."""
    if not classes_of(value).isdisjoint(("numpy.number", "numpy.bool", "numpy.bool_", "numpy.str_", "pandas.NAType", "pandas.NaTType")):
        return plain(value)
    raise Unstorable(f"a value of type {type(value).__name__} cannot be sent: convert it to a number, a text, a list or a dictionary")


def _exact_argument(value: Any) -> Any:
    """This `convert` is `only_scalars` for a job with `arrays`."""
    return _tag_numpy(value) or only_scalars(value)


def _exact_answer(value: Any) -> Any:
    """This `convert` is `plain` for a job with `arrays`. A dataclass keeps the arrays in its fields."""
    return _tag_numpy(value) or (not _is_series(value) and fields_of(value)) or plain(value)


def _tag_numpy(value: Any) -> _Tagged | None:
    """Tags a numpy value. Scalars such as int64 and float64 are left to become the numbers of Python, from which numpy infers the same dtype."""
    if "numpy.number" in classes_of(value) and (value.itemsize < 8 or value.dtype.name in ("uint64", "complex64")):
        return _Tagged("$numpy", [value.dtype.name, value.item()])
    if not _is_array(value) or (value.dtype.hasobject and value.dtype.kind != "O"):
        return None
    from numpy.lib.format import dtype_to_descr

    content = list(value.flat) if value.dtype.hasobject else _Cells(value.tobytes())
    return _Tagged("$ndarray", [dtype_to_descr(value.dtype), list(value.shape), content])


def _ndarray(parts: list[Any]) -> Any:
    import numpy
    from numpy.lib.format import descr_to_dtype

    dtype, shape, content = parts
    if type(content) is not list:
        # `frombuffer` refuses a dtype with objects, whose bytes would be addresses.
        return numpy.frombuffer(content, descr_to_dtype(dtype)).reshape(shape).copy()
    array = numpy.empty(len(content), object)
    for at, item in enumerate(content):
        array[at] = item
    return array.reshape(shape)


def _built_by(module: str, name: str) -> Callable[[Any], Any]:
    return lambda text: getattr(importlib.import_module(module), name)(text)


def _of_json(text: str) -> Any:
    """Parses a cell that holds raw JSON. The cell stays text if Python cannot parse it."""
    try:
        return json.loads(text)
    except (ValueError, RecursionError):
        return text


_BUILDERS: dict[str, Callable[[Any], Any]] = {
    "$int": lambda digits: int(digits, 16),
    "$float": float,
    "$dict": dict,
    "$tuple": tuple,
    "$set": set,
    "$frozenset": frozenset,
    "$bytes": base64.b64decode,
    "$decimal": decimal.Decimal,
    "$timedelta": lambda parts: datetime.timedelta(*parts),
    "$datetime": datetime.datetime.fromisoformat,
    "$date": datetime.date.fromisoformat,
    "$time": datetime.time.fromisoformat,
    "$zoned": _zoned,
    "$complex": complex,
    "$fraction": _built_by("fractions", "Fraction"),
    "$uuid": _built_by("uuid", "UUID"),
    "$path": _built_by("pathlib", "Path"),
    "$json": _of_json,
    "$timestamp": _timestamp,
    "$labelled": lambda parts: parts[0],
    "$ndarray": _ndarray,
    "$numpy": lambda parts: importlib.import_module("numpy").dtype(parts[0]).type(parts[1]),
    # These tags come from JavaScript.
    "$undefined": lambda _: None,
    "$map": dict,
}


def _untag(fields: dict[str, Any]) -> Any:
    if len(fields) != 1:
        return fields
    ((name, content),) = fields.items()
    return _BUILDERS[name](content) if name in _BUILDERS else fields


_from_tagged = json.JSONDecoder(object_hook=_untag).decode


def from_json(text: str, buffers: Bytes | None = None) -> Any:
    """Decodes tagged JSON.

    @param buffers the bytes that the references of the text point into
    """
    if '{"$' not in text:
        return json.loads(text)
    if buffers is None:
        return _from_tagged(text)

    def untag(fields: dict[str, Any]) -> Any:
        return referenced(fields["$bytes"], buffers) if len(fields) == 1 and type(fields.get("$bytes")) is dict else _untag(fields)

    return json.loads(text, object_hook=untag)


def pack_params(params: Mapping[str, Any]) -> Mapping[str, Any]:
    """Encodes params so that they survive in metadata, whose JSON turns 2.0 into 2. As keyword arguments, they are sorted. @raises Unstorable"""
    if list(params) == [_PARAMS]:
        return params
    if not all(type(name) is str for name in params):
        raise Unstorable("the names of params must be texts")
    try:
        tagged = tag(dict(sorted(params.items())), only_scalars)
    except Unstorable as error:
        raise Unstorable(f"in params, {error}") from None
    return tagged if all(map(_is_canonical, tagged.values())) and not _looks_tagged(params) else {_PARAMS: to_json(tagged)}


def unpack_params(params: dict[str, Any]) -> dict[str, Any]:
    return from_json(params[_PARAMS]) if list(params) == [_PARAMS] else params


def _is_canonical(tagged: Any) -> bool:
    if type(tagged) is list:
        return all(map(_is_canonical, tagged))
    if type(tagged) is str:
        return not any("\ud800" <= character <= "\udfff" for character in tagged)
    return type(tagged) is not dict and not (type(tagged) is float and tagged.is_integer())
