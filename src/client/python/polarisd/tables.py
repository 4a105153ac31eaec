"""Tables as Python has them: rows, pandas and pyarrow.

Without pyarrow they travel as JSON lines. Those have integers beyond 2^53 and floats such as NaN as texts, and whole floats
without a point, so the types of the columns tell what a value is.
"""

from __future__ import annotations

import http.client
import io
import json
import math
import re
import warnings
from typing import Any, Callable, Iterable, Iterator, Mapping, NamedTuple

from ._arrow.reader import read_schema, reader_of
from ._arrow.schema import DURATION, FLOAT, INT, MAP, STRUCT, Field
from ._row_types import RowTypes
from .errors import PolarisError
from .frames import arrow_of_pandas
from .transport import SILENCE_SECONDS, Answer, Nodes, _read_whole
from .types import Rows
from .values import Unstorable, arrow_of_polars, classes_of, fields_of, has, leaves, plain, plain_row, rows_of, with_index, with_nulls

ARROW = "application/vnd.apache.arrow.stream"
LINES = "application/x-ndjson"

_NUMBER_TEXT = re.compile(r"-?\d{16,20}|NaN|-?Infinity")
_QUOTED_NUMBER = re.compile(f'"(?:{_NUMBER_TEXT.pattern})"'.encode())
_INTEGER = re.compile(rb"[:,\[]-?\d+[,\]}]")
_EXACT_FLOAT_MAX = 2**53
_NESTED = (dict, list, tuple)
_ARROW_TABLES = ("pandas.DataFrame", "polars.DataFrame", "pyarrow.Table", "pyarrow.RecordBatch")


class ColumnType(NamedTuple):
    kind: int
    children: Mapping[str, ColumnType]


_UNKNOWN = ColumnType(0, {})


def encode(table: Any, types: Mapping[str, str] | None = None, seen: RowTypes | None = None) -> tuple[str, bytes]:
    """Returns the media type and bytes of rows, columns or a table of a library. `types` are applied to Arrow; a node applies them to lines.

    @param seen notes the rows that become lines
    """
    if "pandas.Series" in classes_of(table):
        table = table.to_frame("value" if table.name is None else table.name)
    elif "polars.Series" in classes_of(table):
        table = table.to_frame(table.name or "value")
    classes = classes_of(table)
    if "pandas.DataFrame" in classes:
        table = with_index(table).reset_index(drop=True)
    if classes.isdisjoint(_ARROW_TABLES) or not has("pyarrow"):
        texts = [name for name, kind in (types or {}).items() if kind == "utf8"]
        return LINES, with_finite_texts(_lines(_plain_rows(table, texts, seen)), texts)
    import pyarrow

    if "pandas.DataFrame" in classes:
        table = arrow_of_pandas(table)
    elif "polars.DataFrame" in classes:
        table = arrow_of_polars(table)
    elif "pyarrow.RecordBatch" in classes:
        table = pyarrow.Table.from_batches([table])
    for index in (table.schema.pandas_metadata or {}).get("index_columns", ()):
        if isinstance(index, dict) and index.get("name") is not None:
            warnings.warn(f"the index {index['name']!r} is no column: use from_pandas(preserve_index=True)", stacklevel=3)
    for column in table.columns:
        list(leaves(column))
    for name, kind in (types or {}).items():
        table = _with_type(table, name, _arrow_type(kind))
    sink = io.BytesIO()
    with pyarrow.ipc.new_stream(sink, table.schema) as writer:
        writer.write_table(table)
    return ARROW, sink.getvalue()


def _lines(rows: Iterable[Mapping[str, Any]]) -> bytes:
    return "".join(f"{_to_json(row)}\n" for row in rows).encode()


def with_finite_texts(lines: bytes, texts: list[str]) -> bytes:
    """Replaces non-finite floats in the text columns `texts`. NaN becomes null, as in pandas. A node would store NaN and the infinities as the word "null"."""
    if not texts or (b"NaN" not in lines and b"Infinity" not in lines):
        return lines
    return _lines(_with_finite_texts(json.loads(line), texts) for line in lines.splitlines())


def _with_finite_texts(row: dict[str, Any], texts: list[str]) -> dict[str, Any]:
    for name in texts:
        value = row.get(name)
        if isinstance(value, float) and not math.isfinite(value):
            row[name] = None if math.isnan(value) else json.dumps(value)
        elif isinstance(value, (list, dict)) and re.search("NaN|Infinity", json.dumps(value)):
            row[name] = json.dumps(value, ensure_ascii=False, separators=(",", ":"))
    return row


def _arrow_type(kind: str) -> Any:
    import pyarrow

    decimal = re.fullmatch(r"decimal\( ?(\d+) ?, ?(\d+) ?\)", kind)
    if decimal is not None:
        return pyarrow.decimal128(int(decimal[1]), int(decimal[2]))
    if kind == "decimal":
        raise Unstorable("a decimal needs its digits, such as decimal(18,2)")
    named = {"date": pyarrow.date32(), "timestamp": pyarrow.timestamp("us"), "timestamptz": pyarrow.timestamp("us", "UTC")}
    return named[kind] if kind in named else pyarrow.type_for_alias(kind)


def _with_type(table: Any, name: str, kind: Any) -> Any:
    import pyarrow

    if name not in table.column_names:
        return table.append_column(name, pyarrow.nulls(len(table), kind))
    # Drop the metadata, from which pandas would restore the former type.
    return table.set_column(table.column_names.index(name), name, table[name].cast(kind)).replace_schema_metadata()


def _plain_rows(table: Any, texts: list[str], seen: RowTypes | None) -> Iterator[dict[str, Any]]:
    """@param texts the columns that the caller wants as text, in which a dictionary becomes what `json.dumps` writes"""
    if isinstance(table, Mapping):
        indexes = [values.index for values in table.values() if "pandas.Series" in classes_of(values)]
        if not all(index.equals(indexes[0]) for index in indexes):
            raise Unstorable("the Series have different indexes: pair them by label in a DataFrame, or by place with tolist()")
        columns = {name: _column(name, values, is_text=name in texts) for name, values in table.items()}
        if len({len(values) for values in columns.values()}) > 1:
            raise ValueError("the columns have different lengths")
        if indexes:
            columns = _with_labels(columns, indexes[0])
        table = (dict(zip(columns, row)) for row in zip(*columns.values()))
    rows = rows_of(table)
    for row in table if rows is None else rows:
        fields = fields_of(row)
        if fields is None:
            raise Unstorable(f"a row must be a dictionary, not of type {type(row).__name__}")
        made = plain_row(fields)
        for name, value in fields.items():
            if isinstance(value, _NESTED) and name not in texts:
                _require_text_keys(value, str(name))
        if seen is not None:
            seen.note(made)
        yield made


def _require_text_keys(value: Any, place: str) -> None:
    """The keys of a stored dictionary are strings, so the next step would not find the key 0."""
    if isinstance(value, dict):
        for key, item in value.items():
            if not isinstance(key, str):
                raise Unstorable(f"column {place!r} has a dictionary with the key {key!r}, but stored keys are strings: use str()")
            if isinstance(item, _NESTED):
                _require_text_keys(item, f"{place}.{key}")
    elif isinstance(value, _NESTED):
        for at, item in enumerate(value):
            if isinstance(item, _NESTED):
                _require_text_keys(item, f"{place}.{at}")


def _with_labels(columns: dict[Any, list[Any]], index: Any) -> dict[Any, list[Any]]:
    """The named levels of the index become the first columns, as those of a DataFrame."""
    import pandas

    labels = {name: _column(name, values) for name, values in with_index(pandas.DataFrame(index=index)).items()}
    for name in labels.keys() & columns.keys():
        if plain(labels[name]) != plain(columns[name]):
            raise Unstorable(f"the index and a column are both called {name!r}: rename one, or use reset_index(drop=True)")
    return {**labels, **columns}


def _column(name: Any, values: Any, *, is_text: bool = False) -> list[Any]:
    if "pandas.Series" in classes_of(values):
        return list(with_nulls(values))
    # Iterating over these types would give their keys, their characters, or any order.
    if isinstance(values, (Mapping, str, bytes, bytearray, set, frozenset)) or not isinstance(values, Iterable):
        advice = 'pass one row as [row], and a DataFrame itself or its to_dict("list")'
        raise Unstorable(f"column {name!r} must be a list, not of type {type(values).__name__}: {advice}")
    if isinstance(values, Iterator):
        # Copy each value at once, since a generator may yield one dictionary again with other values.
        copies = []
        for value in values:
            copies.append(plain(value))
            if not is_text:
                _require_text_keys(value, str(name))
        return copies
    column = list(values) if isinstance(values, list) or type(values) is tuple else plain(values)
    if not isinstance(column, list):
        raise Unstorable(f"column {name!r} must be a list, not a single value")
    return column


def _refuse_bytes(_: bytes) -> None:
    raise Unstorable("bytes need a pyarrow.Table, or a column of base64 text")


_to_json = json.JSONEncoder(default=_refuse_bytes).encode


def _chosen_form(form: str | None) -> str:
    if form and form not in ("rows", "pandas", "arrow"):
        raise ValueError(f"form must be rows, pandas or arrow, not {form!r}")
    return form or ("pandas" if has("pandas") else "rows")


def _travels_as_arrow(form: str) -> bool:
    return form == "arrow" or (form == "pandas" and has("pyarrow"))


class RowDecoder:
    """Decodes JSON lines. `types` gives the types of the columns; it is called only if a value is ambiguous.

    `is_costly`: it is not called merely to tell whole floats from integers.
    """

    def __init__(self, types: Callable[[], Mapping[str, ColumnType]], *, is_costly: bool = False) -> None:
        self._ask, self._is_costly = types, is_costly
        self._types: dict[str, ColumnType] = {}
        self._with_floats: list[str] = []

    def decode(self, line: bytes) -> dict[str, Any]:
        row: dict[str, Any] = json.loads(line, parse_int=_signed_zero if b"-0," in line or b"-0}" in line or b"-0]" in line else None)
        has_text = _QUOTED_NUMBER.search(line)
        if not has_text and (self._is_costly or not _INTEGER.search(line)):
            return row
        # A stream may get further columns while it is followed.
        if not row.keys() <= self._types.keys():
            self._types = {**dict.fromkeys(row, _UNKNOWN), **self._ask()}
            self._with_floats = [name for name, column in self._types.items() if _has_floats(column)]
        for name in row if has_text else self._with_floats:
            if name in row:
                row[name] = _typed(row[name], self._types[name])
        return row


def _signed_zero(text: str) -> float:
    return -0.0 if text == "-0" else int(text)


def _has_floats(column: ColumnType) -> bool:
    return column.kind == FLOAT or any(map(_has_floats, column.children.values()))


def _typed(value: Any, column: ColumnType) -> Any:
    if isinstance(value, str) and column.kind in (INT, FLOAT, DURATION) and _NUMBER_TEXT.fullmatch(value):
        return int(value) if value[-1].isdigit() else float(value)
    if type(value) is int and column.kind == FLOAT:
        return float(value)
    if isinstance(value, dict):
        return {name: _typed(item, column.children.get(name, _UNKNOWN)) for name, item in value.items()}
    if isinstance(value, list):
        element = next(iter(column.children.values()), _UNKNOWN)
        if column.kind == MAP:
            element = ColumnType(STRUCT, dict(zip(("key", "value"), element.children.values())))
        return [_typed(item, element) for item in value]
    return value


def decode_rows(lines: bytes, types: Callable[[], Mapping[str, ColumnType]], *, is_costly: bool = False) -> Rows:
    """Decodes JSON lines into rows.

    @param types, is_costly as for `RowDecoder`
    """
    decoder = RowDecoder(types, is_costly=is_costly)
    return [decoder.decode(line) for line in lines.splitlines()]


def frame_of_rows(rows: Rows, names: Callable[[], Iterable[str]] = list) -> Any:
    """Returns a pandas.DataFrame, with integers as by `frame_of_arrow`.

    @param names a function that returns the columns of an empty table
    """
    import pandas

    frame = pandas.DataFrame(rows, columns=None if rows else list(names()))
    for name in frame.select_dtypes("float").columns:
        values = [row[name] for row in rows]
        if any(isinstance(value, int) and abs(value) > _EXACT_FLOAT_MAX for value in values):
            is_signed = all(value is None or value < 2**63 for value in values)
            frame[name] = pandas.array(values, dtype="Int64" if is_signed else "UInt64")
    return frame


def frame_of_arrow(table: Any) -> Any:
    """Returns a pandas.DataFrame. Integers beside nulls are floats, as usual in pandas, unless that would round one of them."""
    import pandas
    import pyarrow

    frame = table.to_pandas()
    rounded = [name for name, column in zip(table.column_names, table.columns) if _is_rounded(column)]
    if not all(name in frame.columns for name in rounded):
        # The metadata has made pandas rename the column, or turn it into the index.
        frame = table.to_pandas(ignore_metadata=True)
    nullable = {pyarrow.int64(): pandas.Int64Dtype(), pyarrow.uint64(): pandas.UInt64Dtype()}
    for name, column in zip(table.column_names, table.columns):
        if name in rounded:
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
    """Decodes an Arrow stream into a pyarrow.Table."""
    import pyarrow

    return pyarrow.ipc.open_stream(stream).read_all()


def column_types(stream: bytes) -> dict[str, ColumnType]:
    """Returns the types of the columns by the schema, the first message of an Arrow stream."""
    return _types_of(read_schema(reader_of(stream)))


def _types_of(fields: Iterable[Field]) -> dict[str, ColumnType]:
    return {field.name: ColumnType(field.kind, _types_of(field.children)) for field in fields}


def fetch_types(nodes: Nodes, path: str, query: Mapping[str, Any]) -> dict[str, ColumnType]:
    """Fetches the types of the columns of the table at `path`. Only its schema is read. @raises PolarisError TRANSFER_BROKEN"""
    return _read_types(lambda kind: nodes.call("GET", path, query=query, headers={"Accept": kind}, stream=SILENCE_SECONDS))


def _read_types(fetch: Callable[[str], Answer]) -> dict[str, ColumnType]:
    return _read_whole(lambda: _types_in(fetch(ARROW)))


def _types_in(answer: Answer) -> dict[str, ColumnType]:
    try:
        with answer.response as response:
            prefix = response.read(8)
            return column_types(prefix + response.read(int.from_bytes(prefix[4:], "little")))
    except (http.client.HTTPException, OSError, ValueError) as error:
        raise PolarisError("TRANSFER_BROKEN", f"the answer broke off: {error!r}", retryable=True) from error
