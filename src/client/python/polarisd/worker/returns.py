"""Turns what a function returns into rows."""

from __future__ import annotations

import base64
import dataclasses
import enum
from typing import Any, Iterable, Iterator, Mapping, NamedTuple

from .. import tables
from ..errors import NonRetryable
from .columns import Kinds, kind_of, merge

VALUE = "value"
"""The column of a value that has no name."""
POINT_BYTES_MAX = 1 << 30
"""What a node stores as one output. It also ends a generator that has no end."""


class Encoded(NamedTuple):
    """Rows as JSON lines, and the kinds of their columns."""

    lines: bytes
    kinds: Kinds


NO_ROWS = Encoded(b"", {})


def encode(made: Any, declared: Mapping[str, str]) -> Encoded:
    """@param declared the types that `output=` gives"""
    if made is None:
        return NO_ROWS
    lines = bytearray()
    kinds: Kinds = {}
    for item in _items(made):
        row = _row(_plain(item), isinstance(item, tuple))
        kinds = merge(kinds, {name: declared.get(name) or kind_of(value) for name, value in row.items()})
        if row:
            lines += tables.encode_rows([row])
        if len(lines) > POINT_BYTES_MAX:
            raise NonRetryable(f"the function returned more than {POINT_BYTES_MAX >> 20} MiB of rows for one point")
    return Encoded(bytes(lines), kinds)


def _items(made: Any) -> Iterable[Any]:
    """One item per row."""
    library = type(made).__module__.partition(".")[0]
    if library == "pandas" and hasattr(made, "columns"):
        return _frame_rows(made)
    if library == "pandas" and hasattr(made, "to_dict"):
        return [made.to_dict()]
    if library == "polars" and hasattr(made, "to_dicts"):
        return list(made.to_dicts())
    if library == "pyarrow" and hasattr(made, "to_pylist"):
        return list(made.to_pylist())
    if isinstance(made, (str, bytes, bytearray)) or _fields(made) is not None or hasattr(made, "tolist"):
        return [made]
    if isinstance(made, tuple):
        return made if all(_fields(item) is not None for item in made) else [made]
    return made if isinstance(made, Iterable) else [made]


def _frame_rows(frame: Any) -> Iterator[dict[Any, Any]]:
    if any(name is not None and name not in frame.columns for name in frame.index.names):
        frame = frame.reset_index()
    # As objects, so that integers beside floats or nulls keep their digits.
    yield from frame.astype(object).where(frame.notna(), None).to_dict("records")


def _row(value: Any, is_tuple: bool) -> dict[str, Any]:
    if isinstance(value, dict):
        return value
    # The items of a tuple may have different types, and those of a list column may not.
    return {f"{VALUE}_{at}": item for at, item in enumerate(value)} if is_tuple else {VALUE: value}


def _fields(value: Any) -> Mapping[Any, Any] | None:
    """Of a dictionary, a named tuple, a dataclass or a pydantic model."""
    if isinstance(value, Mapping):
        return value
    if isinstance(value, type):
        return None
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    for method in ("_asdict", "model_dump"):
        if hasattr(type(value), method):
            return dict(getattr(value, method)())
    return None


def _plain(value: Any) -> Any:
    """The value in the types of JSON. Dates and other objects are left to `tables`, which writes them as text."""
    if value is None or type(value) in (str, int, float, bool):
        return value
    fields = _fields(value)
    if fields is not None:
        return {_name(name): _plain(item) for name, item in fields.items()}
    if isinstance(value, (list, tuple, set, frozenset)):
        return [_plain(item) for item in value]
    if isinstance(value, (bytes, bytearray)):
        return base64.b64encode(value).decode()
    if isinstance(value, enum.Enum):
        return _plain(value.value)
    if type(value).__name__ in ("NAType", "NaTType"):
        return None
    if hasattr(value, "tolist") and not isinstance(value, type):
        listed = value.tolist()
        # numpy.longdouble returns itself.
        return float(value) if type(listed) is type(value) else _plain(listed)
    return value


def _name(key: Any) -> str:
    return str(key.value if isinstance(key, enum.Enum) else key)
