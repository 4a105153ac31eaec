"""Tables as Python has them: rows, pandas and pyarrow.

Without pyarrow they travel as JSON lines. Those have integers beyond 2^53 and floats such as NaN as texts, so the types of
the columns tell which texts are numbers.
"""

from __future__ import annotations

import http.client
import importlib.util
import io
import json
import re
import struct
import warnings
from typing import Any, Callable, Iterable, Mapping, NamedTuple

from .errors import PolarisError
from .transport import SILENCE_SECONDS, Nodes
from .types import Rows

ARROW = "application/vnd.apache.arrow.stream"
LINES = "application/x-ndjson"

_INT, _FLOAT, _STRUCT, _MAP, _DURATION = 2, 3, 13, 17, 18
"""Of the union `Type` in the Arrow format (Schema.fbs)."""
_NUMBER_TEXT = re.compile(r"-?\d{16,20}|NaN|-?Infinity")
_QUOTED_NUMBER = re.compile(f'"(?:{_NUMBER_TEXT.pattern})"'.encode())
_EXACT_FLOAT_MAX = 2**53


class ColumnType(NamedTuple):
    kind: int
    children: Mapping[str, ColumnType]


_UNKNOWN = ColumnType(0, {})


def has(module: str) -> bool:
    return importlib.util.find_spec(module) is not None


def encode(table: Any) -> tuple[str, bytes]:
    """Media type and bytes of rows, columns, a DataFrame or a pyarrow.Table."""
    module = type(table).__module__.split(".")[0]
    if module == "pandas":
        table = _with_index(table)
    if module in ("pandas", "pyarrow") and has("pyarrow"):
        import pyarrow

        arrow = pyarrow.Table.from_pandas(table, preserve_index=False) if module == "pandas" else table
        sink = io.BytesIO()
        with pyarrow.ipc.new_stream(sink, arrow.schema) as writer:
            writer.write_table(arrow)
        return ARROW, sink.getvalue()
    if module == "pandas":
        table = table.astype(object).where(table.notna(), None).to_dict("records")
    elif isinstance(table, Mapping):
        columns = {name: list(values) for name, values in table.items()}
        if len({len(values) for values in columns.values()}) > 1:
            raise ValueError("the columns have different lengths")
        table = (dict(zip(columns, row)) for row in zip(*columns.values()))
    return LINES, encode_rows(table)


def _with_index(frame: Any) -> Any:
    """The named levels of the index, such as the keys of `groupby`, become the first columns."""
    for level, name in reversed(list(enumerate(frame.index.names))):
        values = frame.index.get_level_values(level)
        if name is None:
            # Integers are usually the numbers of rows, which a filter has left.
            if values.dtype.kind not in "iu" and len(values) > 0:
                warnings.warn("an index without a name is not stored: name it, or use reset_index()", stacklevel=4)
        elif name not in frame.columns:
            frame = frame.copy(deep=False)
            frame.insert(0, name, values)
        elif not values.equals(frame.set_index(name).index):
            raise ValueError(f"the index and a column are both called {name!r}: rename one, or use reset_index(drop=True)")
    return frame


def encode_rows(rows: Iterable[Mapping[str, Any]]) -> bytes:
    return "".join(f"{json.dumps(row, default=_plain)}\n" for row in rows).encode()


def _plain(value: Any) -> Any:
    if hasattr(value, "isoformat"):
        return value.isoformat()
    # Numbers of numpy.
    if hasattr(value, "item"):
        return value.item()
    if isinstance(value, (bytes, bytearray)):
        raise TypeError("bytes need pyarrow, or a column of base64 text")
    return str(value)


class RowDecoder:
    """Decodes JSON lines. `types` gives the types of the columns; it is called only if a text may be a number."""

    def __init__(self, types: Callable[[], Mapping[str, ColumnType]]) -> None:
        self._ask = types
        self._types: dict[str, ColumnType] = {}

    def decode(self, line: bytes) -> dict[str, Any]:
        row: dict[str, Any] = json.loads(line)
        if not _QUOTED_NUMBER.search(line):
            return row
        # A stream may get further columns while it is followed.
        if not row.keys() <= self._types.keys():
            self._types = {**dict.fromkeys(row, _UNKNOWN), **self._ask()}
        return {name: _typed(value, self._types[name]) for name, value in row.items()}


def _typed(value: Any, column: ColumnType) -> Any:
    if isinstance(value, str) and column.kind in (_INT, _FLOAT, _DURATION) and _NUMBER_TEXT.fullmatch(value):
        return int(value) if value[-1].isdigit() else float(value)
    if isinstance(value, dict):
        return {name: _typed(item, column.children.get(name, _UNKNOWN)) for name, item in value.items()}
    if isinstance(value, list):
        element = next(iter(column.children.values()), _UNKNOWN)
        if column.kind == _MAP:
            element = ColumnType(_STRUCT, dict(zip(("key", "value"), element.children.values())))
        return [_typed(item, element) for item in value]
    return value


def decode_rows(lines: bytes, types: Callable[[], Mapping[str, ColumnType]]) -> Rows:
    """@param types as for `RowDecoder`"""
    decoder = RowDecoder(types)
    return [decoder.decode(line) for line in lines.splitlines()]


def frame_of_rows(rows: Rows) -> Any:
    """A pandas.DataFrame, with integers as by `frame_of_arrow`."""
    import pandas

    frame = pandas.DataFrame(rows)
    for name in frame.select_dtypes("float").columns:
        values = [row[name] for row in rows]
        if any(isinstance(value, int) and abs(value) > _EXACT_FLOAT_MAX for value in values):
            is_signed = all(value is None or value < 2**63 for value in values)
            frame[name] = pandas.array(values, dtype="Int64" if is_signed else "UInt64")
    return frame


def frame_of_arrow(table: Any) -> Any:
    """A pandas.DataFrame. Integers beside nulls are floats, as usual in pandas, unless that would round one of them."""
    import pandas
    import pyarrow

    frame = table.to_pandas()
    nullable = {pyarrow.int64(): pandas.Int64Dtype(), pyarrow.uint64(): pandas.UInt64Dtype()}
    for name, column in zip(table.column_names, table.columns):
        if name in frame.columns and _is_rounded(column):
            frame[name] = column.to_pandas(types_mapper=nullable.get, integer_object_nulls=True).array
    return frame


def _is_rounded(column: Any, has_nulls: bool = False) -> bool:
    """Whether a pyarrow.ChunkedArray has, at any depth, long integers beside nulls."""
    import pyarrow.compute

    types, kind = pyarrow.types, column.type
    has_nulls = has_nulls or column.null_count > 0
    if types.is_struct(kind):
        return any(_is_rounded(child, has_nulls) for child in column.flatten())
    if types.is_map(kind):
        return _is_rounded(column.cast(pyarrow.list_(pyarrow.struct([kind.key_field, kind.item_field]))), has_nulls)
    if types.is_nested(kind):
        return _is_rounded(pyarrow.compute.list_flatten(column), has_nulls)
    if not (has_nulls and types.is_integer(kind)):
        return False
    return any(abs(end or 0) > _EXACT_FLOAT_MAX for end in pyarrow.compute.min_max(column).as_py().values())


def decode_arrow(stream: bytes) -> Any:
    """A pyarrow.Table."""
    import pyarrow

    return pyarrow.ipc.open_stream(stream).read_all()


def column_types(stream: bytes) -> dict[str, ColumnType]:
    """Types of the columns by the schema, the first message of an Arrow stream: a FlatBuffer after 8 bytes."""
    buffer = memoryview(stream)[8:]

    def number(place: int, form: str = "<I") -> int:
        return int(struct.unpack_from(form, buffer, place)[0])

    def field(table: int, at: int) -> int | None:
        vtable = table - number(table, "<i")
        offset = number(vtable + 4 + 2 * at, "<H") if 4 + 2 * at < number(vtable, "<H") else 0
        return table + offset if offset else None

    def target(place: int | None) -> int:
        assert place is not None, "a schema has all of these"
        return place + number(place)

    def columns(vector: int | None) -> dict[str, ColumnType]:
        types: dict[str, ColumnType] = {}
        for at in range(0 if vector is None else number(target(vector))):
            column = target(target(vector) + 4 + 4 * at)
            name, kind = field(column, 0), field(column, 2)
            text = b"" if name is None else buffer[target(name) + 4 :][: number(target(name))]
            types[bytes(text).decode()] = ColumnType(0 if kind is None else buffer[kind], columns(field(column, 5)))
        return types

    return columns(field(target(field(target(0), 2)), 1))


def fetch_types(nodes: Nodes, path: str, query: Mapping[str, Any]) -> dict[str, ColumnType]:
    """Types of the columns of the table at `path`. Only its schema is read. @raises PolarisError TRANSFER_BROKEN"""
    answer = nodes.call("GET", path, query=query, headers={"Accept": ARROW}, stream=SILENCE_SECONDS)
    try:
        with answer.response as response:
            prefix = response.read(8)
            return column_types(prefix + response.read(int.from_bytes(prefix[4:], "little")))
    except (http.client.HTTPException, OSError, struct.error) as error:
        raise PolarisError("TRANSFER_BROKEN", f"the answer broke off: {error!r}", retryable=True) from error
