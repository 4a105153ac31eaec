"""Tables that are larger than memory, stored and loaded one batch at a time.

Both directions pass through a temporary file. A node closes a connection that is silent for a minute, and the caller may need longer
for one batch. The file also lets an upload be repeated, and keeps a source that raises from storing a part of its rows.
"""

from __future__ import annotations

import contextlib
import itertools
import tempfile
from typing import IO, Any, Callable, Iterable, Iterator, Mapping

from . import tables
from ._row_types import RowTypes
from .errors import PolarisError
from .transport import Answer, _pieces, _read_whole
from .values import Unstorable, classes_of

SPOOL_BYTES = 4 << 20
"""A table up to this size needs no file."""
ENCODED_ROWS = 100
"""Single rows are encoded in groups, which share the checks of a table."""


def spool() -> IO[bytes]:
    return tempfile.SpooledTemporaryFile(SPOOL_BYTES)


def is_batched(table: Any) -> bool:
    if isinstance(table, (list, tuple)):
        return bool(table) and _is_batch(table[0])
    return isinstance(table, Iterator) or "pyarrow.RecordBatchReader" in classes_of(table)


def _is_batch(item: Any) -> bool:
    # Some database drivers give rows that are subclasses of list.
    return type(item) is list or not classes_of(item).isdisjoint(tables._ARROW_TABLES)


def _encoded(source: Any, types: Mapping[str, str] | None, seen: RowTypes | None) -> Iterator[tuple[str, bytes]]:
    if "pyarrow.RecordBatchReader" in classes_of(source):
        # A reader without batches still has columns.
        yield tables.encode(source.schema.empty_table(), types)
    for is_batch, items in itertools.groupby(source, _is_batch):
        if is_batch:
            yield from (tables.encode(batch, types, seen) for batch in items)
        else:
            yield from _encoded_rows(items, types, seen)


def _encoded_rows(rows: Iterator[Any], types: Mapping[str, str] | None, seen: RowTypes | None) -> Iterator[tuple[str, bytes]]:
    # The rows are not collected first, since a generator may yield one dictionary again with other values.
    while lines := tables.encode(itertools.islice(rows, ENCODED_ROWS), types, seen)[1]:
        yield tables.LINES, lines


def write(file: IO[bytes], source: Iterable[Any], types: Mapping[str, str] | None, seen: RowTypes | None = None) -> str:
    """Writes rows or batches as one table, and returns its media type. @raises Unstorable"""
    parts = (part for part in _encoded(source, types, seen) if part[1])
    kind, first = next(parts, (tables.LINES, b""))

    def bodies() -> Iterator[bytes]:
        yield first
        for other, body in parts:
            if other != kind:
                raise Unstorable("some batches are rows and others are tables of a library: convert them to one form")
            yield body

    if kind == tables.ARROW:
        if not _write_arrow(file, (table for table in map(tables.decode_arrow, bodies()) if len(table))):
            file.write(first)
    else:
        for body in bodies():
            file.write(body)
    return kind


def _write_arrow(file: IO[bytes], batches: Iterator[Any]) -> bool:
    """The first batch fixes the columns. Returns whether there was one."""
    import pyarrow

    first = next(batches, None)
    if first is None:
        return False
    with pyarrow.ipc.new_stream(pyarrow.PythonFile(file, mode="w"), first.schema) as writer:
        writer.write_table(first)
        for batch in batches:
            if sorted(batch.column_names) != sorted(first.column_names):
                raise Unstorable(f"a batch has the columns {batch.column_names}, and the first has {first.column_names}")
            writer.write_table(pyarrow.table([_fitted(batch[field.name], field) for field in first.schema], schema=first.schema))
    return True


def _fitted(column: Any, field: Any) -> Any:
    """Casts a column to the field's type, which must change no value. pandas infers types per chunk of a file, so a null turns integers into floats."""
    import pyarrow

    if column.null_count and not field.nullable:
        raise Unstorable(f"column {field.name!r} has nulls, which the schema of the first batch forbids")
    if column.type == field.type:
        return column
    if column.null_count == len(column):
        return pyarrow.nulls(len(column), field.type)
    if all(pyarrow.types.is_integer(kind) or pyarrow.types.is_floating(kind) for kind in (column.type, field.type)):
        with contextlib.suppress(pyarrow.ArrowException):
            fitted = column.cast(field.type)
            if fitted.cast(column.type).equals(column):
                return fitted
    raise Unstorable(f"column {field.name!r} is {field.type} in the first batch and {column.type} in a later one: convert it, or use types=")


def read(fetch: Callable[[str], Answer], form: str | None, rows: int, *, is_query: bool = False) -> Iterator[Any]:
    """Yields the table that `fetch` streams in a media type, in batches of `rows`. @raises PolarisError TRANSFER_BROKEN"""
    if rows < 1:
        raise ValueError(f"rows must be at least 1, not {rows!r}")
    form = tables._chosen_form(form)
    is_arrow = tables._travels_as_arrow(form)
    count = 0
    with spool() as file:
        answer = _read_whole(lambda: _download(fetch(tables.ARROW if is_arrow else tables.LINES), file))
        size = file.tell()
        file.seek(0)
        batches = _arrow_batches(file, rows) if is_arrow else _row_batches(file, rows, fetch, is_query)
        for batch in batches if size else ():
            if form == "pandas":
                batch = tables.frame_of_arrow(batch) if is_arrow else tables.frame_of_rows(batch)
                if "pandas.RangeIndex" in classes_of(batch.index) and batch.index.name is None:
                    batch.index = range(count, count + len(batch))
            count += len(batch)
            yield batch
    expected = int(answer.headers.get("polaris-rows", count))
    if count != expected:
        raise PolarisError("TRANSFER_BROKEN", f"the answer has {count} of {expected} rows", retryable=True)


def _download(answer: Answer, file: IO[bytes]) -> Answer:
    """Replaces the content of the file with the body."""
    file.seek(0)
    file.truncate()
    for piece in _pieces(answer):
        file.write(piece)
    return answer


def _arrow_batches(file: IO[bytes], rows: int) -> Iterator[Any]:
    import pyarrow

    pieces: list[Any] = []
    count = 0
    for batch in pyarrow.ipc.open_stream(pyarrow.PythonFile(file, mode="r")):
        while count + len(batch) >= rows:
            yield pyarrow.Table.from_batches([*pieces, batch[: rows - count]])
            batch, pieces, count = batch[rows - count :], [], 0
        pieces.append(batch)
        count += len(batch)
    if count:
        yield pyarrow.Table.from_batches(pieces)


def _row_batches(file: IO[bytes], rows: int, fetch: Callable[[str], Answer], is_query: bool) -> Iterator[Any]:
    # A dataset may be replaced while the caller works, so its types are read at once. Those of a query would cost a second run.
    known = None if is_query else tables._read_types(fetch)
    decoder = tables.RowDecoder(lambda: known or tables._read_types(fetch), is_costly=is_query)
    while batch := [decoder.decode(line) for line in itertools.islice(file, rows)]:
        yield batch
