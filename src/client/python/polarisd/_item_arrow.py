"""The two tables of `map` as Arrow streams, without pyarrow. As JSON lines they would cost a node more than a short function takes.

The layouts are those of Message.fbs in the Arrow format.
"""

from __future__ import annotations

import base64
import struct
from itertools import accumulate
from typing import Any, Iterator, Optional, Sequence, Tuple

from ._buffers import Bytes
from ._item_text import Packed
from .tables import column_types

BATCH_ROWS, BATCH_BYTES = 8192, 1 << 20
"""A task reads whole batches, so a larger one is halved."""
_SCHEMA = base64.b64decode(
    "/////3AAAAAQAAAAAAAKAAwABgAFAAgACgAAAAABBAAMAAAACAAIAAAABAAIAAAABAAAAAEAAAAUAAAAEAAUAAgABgAHAAwAAAAQ"
    "ABAAAAAAAAEFEAAAABwAAAAEAAAAAAAAAAQAAABpdGVtAAAAAAQABAAEAAAA"
)
"""This is `pyarrow.schema([("item", pyarrow.utf8())]).serialize()`."""
_PACKED_SCHEMA = base64.b64decode(
    "/////6AAAAAQAAAAAAAKAAwABgAFAAgACgAAAAABBAAMAAAACAAIAAAABAAIAAAABAAAAAIAAABAAAAABAAAANj///8AAAEEEAAA"
    "ABgAAAAEAAAAAAAAAAcAAABidWZmZXJzAMj///8QABQACAAGAAcADAAAABAAEAAAAAAAAQUQAAAAHAAAAAQAAAAAAAAABAAAAGl0"
    "ZW0AAAAABAAEAAQAAAAAAAAA"
)
"""This is the same with the further field `("buffers", pyarrow.binary())`."""
_INT, _BINARY, _UTF8, _RECORD_BATCH, _VERSION_5 = 2, 4, 5, 3, 4
_ANSWER_COLUMNS = [("point", _INT), ("answer", _UTF8)]
Row = Tuple[int, bytes, Optional[Bytes]]
"""A point, the text of its answer, and its buffers."""


class ItemStream:
    """The body of a request, which is made while it is sent. `http.client` takes pieces of any size."""

    def __init__(self, items: Sequence[str], has_buffers: bool) -> None:
        """@param items in ASCII. Without `has_buffers`, none is `Packed`"""
        self._items, self._has_buffers = items, has_buffers
        self._rest = self._pieces()

    def estimated_size(self) -> int:
        buffers = sum(item.buffers.size for item in self._items if type(item) is Packed) if self._has_buffers else 0
        return sum(map(len, self._items)) + 8 * len(self._items) + buffers

    def seek(self, _start: int) -> None:
        """Each attempt begins at the start."""
        self._rest = self._pieces()

    def read(self, _size: int) -> bytes:
        return next(self._rest, b"")

    def _pieces(self) -> Iterator[bytes]:
        yield _PACKED_SCHEMA if self._has_buffers else _SCHEMA
        for at in range(0, len(self._items), BATCH_ROWS):
            yield from _batches(self._items[at : at + BATCH_ROWS], self._has_buffers)
        yield struct.pack("<ii", -1, 0)


def _batches(items: Sequence[str], has_buffers: bool) -> Iterator[bytes]:
    count, ends = len(items), [list(accumulate(map(len, items)))]
    if has_buffers:
        ends.append(list(accumulate(item.buffers.size if type(item) is Packed else 0 for item in items)))
    if count > 1 and sum(column[-1] for column in ends) > BATCH_BYTES:
        yield from _batches(items[: count // 2], has_buffers)
        yield from _batches(items[count // 2 :], has_buffers)
        return
    contents = [["".join(items).encode("ascii")], [part for item in items if type(item) is Packed for part in item.buffers.parts] if has_buffers else []]
    # Each column has its validity, which is empty, its offsets and its content.
    parts: list[bytes] = []
    places: list[int] = []
    size = 0
    for column, content in zip(ends, contents):
        for buffer in [], [struct.pack(f"<{count + 1}i", 0, *column)], content:
            length = sum(map(len, buffer))
            parts += [*buffer, bytes(-length % 8)]
            places += [size, length]
            size += length + -length % 8
    # Each table follows its vtable. The two vectors have the columns and their buffers.
    columns = len(ends)
    message = struct.pack("<I 6H iIqhBx", 16, *(12, 20, 16, 18, 4, 8), 12, 28, size, _VERSION_5, _RECORD_BATCH)
    batch = struct.pack("<5H2x iIqI", *(10, 20, 8, 4, 16), 12, 16, count, 12 + 16 * columns)
    vectors = struct.pack(f"<I{2 * columns}q 4xI{6 * columns}q", columns, *(count, 0) * columns, 3 * columns, *places)
    head = message + batch + vectors
    parts.insert(0, struct.pack("<ii", -1, len(head)) + head)
    # One long row is not copied, and many short ones are not written one by one.
    yield from filter(None, parts) if count == 1 else [b"".join(parts)]


def read_answers(data: bytes) -> list[Row] | None:
    """Returns None unless the stream has just the columns of a `Row`, uncompressed and with nulls only in `buffers`."""
    columns = [(name, column.kind) for name, column in column_types(data).items()] if data else _ANSWER_COLUMNS
    has_buffers = columns == [*_ANSWER_COLUMNS, ("buffers", _BINARY)]
    if columns != _ANSWER_COLUMNS and not has_buffers:
        return None

    def number(form: str, at: int) -> int:
        return struct.unpack_from(f"<{form}", data, at)[0] if at else 0

    def field(table: int, index: int) -> int:
        vtable, slot = table - number("i", table), 4 + 2 * index
        offset = number("H", vtable + slot) if slot < number("H", vtable) else 0
        return offset and table + offset

    def target(at: int) -> int:
        return at + number("I", at)

    def cells(source: Any, body: int, count: int, place: int) -> list[Any]:
        """@param place of the three buffers of a column in their vector"""
        _, _, offsets, _, content, _ = struct.unpack_from("<6q", data, place)
        ends, first = struct.unpack_from(f"<{count + 1}i", data, body + offsets), body + content
        return [source[first + start : first + end] for start, end in zip(ends, ends[1:])]

    rows: list[Row] = []
    at = 0
    while at < len(data) and (size := number("i", at + 4)) > 0:
        message, body = target(at + 8), at + 8 + size
        at = body + number("q", field(message, 3))
        if number("B", field(message, 1)) != _RECORD_BATCH:
            continue
        batch = target(field(message, 2))
        nodes = target(field(batch, 1)) + 4
        count, point_nulls, _, answer_nulls = struct.unpack_from("<4q", data, nodes)
        buffers = target(field(batch, 2))
        if field(batch, 3) or point_nulls or answer_nulls or number("I", buffers) != 3 * len(columns) - 1:
            return None
        _, _, points, points_size = struct.unpack_from("<4q", data, buffers + 4)
        if points_size < 8 * count or count == 0:
            return None
        is_packed = has_buffers and number("q", nodes + 40) < count
        packed = cells(memoryview(data), body, count, buffers + 84) if is_packed else [None] * count
        rows += zip(struct.unpack_from(f"<{count}q", data, body + points), cells(data, body, count, buffers + 36), packed)
    return rows
