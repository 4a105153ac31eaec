"""Python's values in the types of JSON. Only known types are converted: the printed form of any other would look like data."""

from __future__ import annotations

import dataclasses
import enum
import functools
import importlib.util
import inspect
import io
import json
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence, Set, ValuesView
from typing import Any

_KEPT = frozenset({type(None), str, int, float, bool, bytes})
_EXACT_TEXTS = frozenset(
    {
        *("builtins.complex", "datetime.timedelta", "fractions.Fraction", "uuid.UUID"),
        *("ipaddress._IPAddressBase", "pandas.Interval", "pandas.Period", "bson.ObjectId", "bson.Decimal128"),
        *("httpx.URL", "pydantic.AnyUrl", "pydantic_core.Url", "yarl.URL"),
    }
)
"""Classes whose `str` has the whole value. They are listed by name, so that none is imported."""
_RECORDS = frozenset({"sqlite3.Row", "asyncpg.Record", "psycopg2.DictRow"})
"""Rows of databases, which have `keys()` and iterate over their values."""
_PLAIN_EXTENSIONS = frozenset({"arrow.json", "arrow.fixed_shape_tensor", "arrow.uuid"})
"""Extension types of Arrow that are stored as what they mean: text, a list, the bytes of a UUID."""


class Unstorable(TypeError, ValueError):
    """A value that would lose something on its way into a table."""


class Moment(str):
    """A date or a time in ISO 8601. Its type is restored in the result of a function."""


class Digits(str):
    """A decimal as text. Its type is restored in the result of a function."""


class _Vector(list):
    """The numbers of a one-dimensional array. Their dtype is restored in the result of a function."""

    def __init__(self, array: Any) -> None:
        super().__init__(array.tolist())
        self.array = _stored_array(array)


def _stored_array(array: Any) -> Any:
    """Returns a copy in native byte order. float16 becomes float32, since few Parquet readers support it."""
    return array.astype("float32" if array.dtype.char == "e" else array.dtype.newbyteorder("="))


def has(module: str) -> bool:
    return importlib.util.find_spec(module) is not None


def classes_of(value: Any) -> frozenset[str]:
    """Returns the names of the value's class and its bases, such as `pandas.DataFrame`."""
    kind: type = type(value)
    return _names_of(kind)


@functools.lru_cache(maxsize=256)
def _names_of(kind: type) -> frozenset[str]:
    return frozenset(f"{base.__module__.partition('.')[0]}.{base.__name__}" for base in kind.__mro__)


def plain(value: Any) -> Any:
    """Converts a value to the types of JSON. Bytes are left to the caller. @raises Unstorable"""
    if type(value) in _KEPT:
        return value
    if type(value) is list:
        return [plain(item) for item in value]
    if type(value) is _Vector:
        return value
    if _is_series(value) and _only_counts(value.index) and not _is_tally([value.name], value.index):
        if not _is_positions(value.index):
            raise Unstorable("the index of a Series may be keys or numbers of rows: use to_dict() or tolist()")
        return [plain(item) for item in with_nulls(value)]
    fields = fields_of(value)
    if fields is not None:
        return plain_row(fields)
    if isinstance(value, enum.Enum):
        return plain(value.value)
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    classes = classes_of(value)
    if not classes.isdisjoint(("numpy.generic", "numpy.ndarray")):
        return _of_numpy(value)
    if isinstance(value, (str, int, float)):
        return value
    if not classes.isdisjoint(("pandas.NAType", "pandas.NaTType")):
        return None
    if hasattr(type(value), "isoformat"):
        return Moment(value.isoformat())
    if "decimal.Decimal" in classes:
        return Digits(value)
    if not classes.isdisjoint(_EXACT_TEXTS):
        return str(value)
    if isinstance(value, os.PathLike):
        return os.fsdecode(value)
    return _of_container(value)


def plain_row(fields: Mapping[Any, Any]) -> dict[str, Any]:
    row = {key if type(key) is str else _name(key): item if type(item) in _KEPT else plain(item) for key, item in fields.items()}
    if len(row) < len(fields):
        _require_unique(fields)
    return row


def _is_array(value: Any) -> bool:
    """Whether the value is an ndarray or a memmap. Other subclasses have more than their numbers, such as a mask or a unit."""
    return type(value).__name__ in ("ndarray", "memmap") and "numpy.ndarray" in classes_of(value)


def _has_vectors(value: Any) -> bool:
    """Whether it is an array of numbers that a float holds exactly."""
    return _is_array(value) and value.ndim > 0 and value.dtype.char in "efdbBhHiI"


def _of_numpy(value: Any) -> Any:
    if _has_vectors(value):
        return _Vector(value) if value.ndim == 1 else [_of_numpy(item) for item in value]
    # `tolist` would make integers of nanoseconds, and drop the names of fields.
    if value.ndim > 0 and (value.dtype.kind in "mM" or value.dtype.names):
        return [plain(item) for item in value]
    if value.dtype.names:
        return {name: plain(value[name]) for name in value.dtype.names}
    listed = value.tolist()
    if value.dtype.kind in "mM" and isinstance(listed, int):
        return Moment(value)
    # numpy.longdouble returns itself.
    if type(listed) is type(value):
        if value.dtype.kind != "f" or abs(float(value) - value) > 0:
            raise _unknown(value)
        return float(value)
    return plain(listed)


def _of_container(value: Any) -> Any:
    if isinstance(value, (io.BytesIO, io.StringIO)):
        return value.getvalue()
    items = rows_of(value)
    if items is not None:
        return [plain(item) for item in items]
    if isinstance(value, (Sequence, Set, ValuesView)):
        return [plain(item) for item in value]
    for method in ("tolist", "as_py"):
        if hasattr(type(value), method):
            return plain(getattr(value, method)())
    raise _unknown(value)


def _unknown(value: Any) -> Unstorable:
    kind = type(value)
    if inspect.isawaitable(value) or inspect.isasyncgen(value):
        advice = "await it, or many with asyncio.gather()"
    elif "concurrent.Future" in classes_of(value):
        advice = "take its result()"
    elif hasattr(kind, "collect"):
        advice = "collect() it"
    elif hasattr(value, "read"):
        advice = "read() it"
    elif isinstance(value, Iterator):
        advice = "make a list() of it"
    else:
        advice = "convert it to a number, a text, a list or a dictionary"
    return Unstorable(f"a value of type {kind.__name__} cannot be stored: {advice}")


def _key_names(keys: Iterable[Any]) -> list[str]:
    """Returns the strings under which the keys are stored. @raises Unstorable"""
    return list(plain_row(dict.fromkeys(keys)))


def _name(key: Any) -> str:
    name = plain(key)
    if isinstance(key, tuple) and isinstance(name, list):
        # This is how pyarrow names the columns of a DataFrame with several levels.
        return str(tuple(name))
    if isinstance(name, (bytes, list, dict)):
        raise Unstorable(f"a key of type {type(key).__name__} cannot name a column: convert it to a text")
    return str.__str__(name) if isinstance(name, str) else json.dumps(name)


def _require_unique(keys: Iterable[Any]) -> None:
    seen = set()
    for name in map(_name, keys):
        if name in seen:
            raise Unstorable(f"two columns are called {name!r}: rename one")
        seen.add(name)


def fields_of(value: Any) -> Mapping[Any, Any] | None:
    """Returns the fields of a dictionary, a named tuple, a dataclass, a pydantic model, a row of a database or a pandas.Series."""
    if type(value) is dict:
        return value
    if type(value) in _KEPT or isinstance(value, type):
        return None
    if isinstance(value, Mapping):
        return value
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    for method in ("_asdict", "model_dump"):
        if hasattr(type(value), method):
            return dict(getattr(value, method)())
    if not classes_of(value).isdisjoint(_RECORDS):
        _require_unique(value.keys())
        return dict(zip(value.keys(), value))
    # pydantic 1 has no `model_dump`.
    if "pydantic.BaseModel" in classes_of(value):
        return dict(value.dict())
    if _is_series(value):
        _require_unique(value.index)
        return dict(zip(value.index, with_nulls(value)))
    return None


def _is_series(value: Any) -> bool:
    return "pandas.Series" in classes_of(value)


def rows_of(table: Any) -> list[Any] | None:
    """Returns the rows of a table or a column of pandas, polars or pyarrow; None for other values."""
    classes = classes_of(table)
    if "pandas.DataFrame" in classes:
        table = with_index(table)
        return [dict(zip(table.columns, row)) for row in with_nulls(table).itertuples(index=False, name=None)]
    if not classes.isdisjoint(("polars.DataFrame", "polars.Series")):
        is_frame = "polars.DataFrame" in classes
        if has("pyarrow"):
            return rows_of(arrow_of_polars(table) if is_frame else arrow_of_polars(table.to_frame()).column(0))
        if re.search(r"time_unit='ns'|\bTime\b", str(table.dtypes if is_frame else table.dtype)):
            raise Unstorable("polars gives nanoseconds only through pyarrow: install it, or cast them to text")
        return table.to_dicts() if is_frame else table.to_list()
    if hasattr(type(table), "to_pylist"):
        _require_unique(getattr(getattr(table, "schema", None), "names", ()))
        for column in getattr(table, "columns", [table]) if any(name.startswith("pyarrow.") for name in classes) else ():
            _require_exact_list(column)
        return table.to_pylist()
    # Refuse an unknown table, such as one of dask, which iterates over the names of its columns.
    if hasattr(type(table), "columns") and not isinstance(table, Iterator):
        raise _unknown(table)
    return None


def arrow_of_polars(frame: Any) -> Any:
    """Converts a polars frame to a pyarrow.Table. Python objects are refused, since polars would export their addresses."""
    for name, kind in frame.schema.items():
        if re.search(r"\bObject\b(?!')", str(kind)):
            raise Unstorable(f"column {name!r} has the dtype Object: convert its values to numbers or text")
    return frame.to_arrow()


def leaves(column: Any) -> Iterator[Any]:
    """Yields the arrays without children in a column of pyarrow. @raises Unstorable for a type that is stored as other values than it means"""
    import pyarrow

    for array in getattr(column, "chunks", [column]):
        kind = array.type
        if isinstance(kind, pyarrow.BaseExtensionType) and kind.extension_name not in _PLAIN_EXTENSIONS:
            raise Unstorable(f"values of type {kind.extension_name} cannot be stored: convert them to numbers or text")
        if pyarrow.types.is_struct(kind):
            children = array.flatten()
        elif pyarrow.types.is_dictionary(kind):
            children = [array.dictionary]
        elif pyarrow.types.is_union(kind):
            children = [array.field(at) for at in range(kind.num_fields)]
        elif hasattr(array, "values"):
            children = [array.values]
        else:
            yield array
            continue
        for child in children:
            yield from leaves(child)


def _require_exact_list(column: Any) -> None:
    for array in leaves(column):
        if str(array.type) == "time64[ns]" and any((nanoseconds or 0) % 1000 for nanoseconds in array.cast("int64").to_pylist()):
            raise Unstorable("a time of day would lose its nanoseconds: cast it to text")


def with_nulls(data: Any) -> Any:
    """Returns a DataFrame or a Series as objects, so that integers beside floats or nulls keep their digits."""
    return data.astype(object).where(data.notna(), None)


def with_index(frame: Any) -> Any:
    """The named levels of the index, such as the keys of `groupby`, become the first columns. Labels without a name are refused."""
    _require_unique(frame.columns)
    for level, name in reversed(list(enumerate(frame.index.names))):
        values = frame.index.get_level_values(level)
        if name is None:
            if _only_counts(values) and not _is_tally(list(frame.columns), values):
                continue
            raise Unstorable("an index without a name is not stored: name it, or use reset_index()")
        if name not in frame.columns:
            frame = frame.copy(deep=False)
            frame.insert(0, name, values)
        elif not values.equals(frame.set_index(name).index):
            raise Unstorable(f"the index and a column are both called {name!r}: rename one, or use reset_index(drop=True)")
    return frame


def without_labels(table: Any) -> tuple[Any, dict[str, Any] | None]:
    """Separates the index from a Series, or from a DataFrame in which it would not become a column. Any other value has none."""
    is_series = _is_series(table)
    if not (is_series or "pandas.DataFrame" in classes_of(table)):
        return table, None
    index = table.index
    if index.nlevels > 1:
        unnamed = [level for level, name in enumerate(index.names) if name is None]
        if is_series or not unnamed:
            return table, None
        # `groupby(…).apply` sorts the rows by group, and leaves their numbers in the last level.
        numbers = plain(index.get_level_values(unnamed[-1]).tolist())
        return table.droplevel(unnamed[-1]), {"name": "index", "values": numbers, "areKeys": True}
    if index.name is not None and not is_series:
        return table, None
    are_keys = is_series or not _only_counts(index) or _is_tally(list(table.columns), index)
    name = "index" if index.name is None else _name(index.name)
    return table.reset_index(drop=True), {"name": name, "values": plain(index.tolist()), "areKeys": are_keys}


def _only_counts(index: Any) -> bool:
    """Whether the index only numbers the rows. Unnamed integers are usually row numbers that a filter has left."""
    return index.name is None and (index.dtype.kind in "iu" or len(index) == 0)


def _is_positions(index: Any) -> bool:
    return list(index) == list(range(len(index)))


def _is_tally(names: list[Any], index: Any) -> bool:
    """Whether these are the columns of `value_counts`, whose index has the values that were counted."""
    return names in (["count"], ["proportion"]) and len(index) > 0 and "pandas.RangeIndex" not in classes_of(index)
