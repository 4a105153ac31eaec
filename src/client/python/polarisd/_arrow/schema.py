"""The columns of a stream, as its first message describes them."""

from __future__ import annotations

import struct
from typing import Any, NamedTuple, Sequence

from .flatbuffer import Table

INT, FLOAT, BINARY, UTF8, BOOL, LIST, STRUCT, FIXED_LIST, MAP, DURATION = 2, 3, 4, 5, 6, 12, 13, 16, 17, 18
"""These are members of the union `Type`."""
SCHEMA, RECORD_BATCH = 1, 3
"""These are members of the union `MessageHeader`."""
_DOUBLE = 2
_INTEGERS = {8: "b", 16: "h", 32: "i", 64: "q"}
_DETAILS = {"": (), "q": (struct.pack("<i", 64), b"\1"), "d": (struct.pack("<h", _DOUBLE),)}
"""The parameters of the types that can be written, by their `form`."""


class Field(NamedTuple):
    name: str
    kind: int
    form: str = ""
    """The format of an integer or a float64, as `struct` names it."""
    children: Sequence[Field] = ()
    size: int = 0
    """The number of items in each list, if that is fixed."""
    marks: frozenset[str] = frozenset()
    """The keys of the column's metadata."""
    is_dictionary: bool = False


def read_field(table: Table) -> Field:
    kind, details, form = table.number(2, "B"), table.table(3), ""
    if kind == INT:
        signed = _INTEGERS.get(details.number(0, "i"), "")
        form = signed if details.number(1, "B") else signed.upper()
    elif kind == FLOAT and details.number(0, "h") == _DOUBLE:
        form = "d"
    children = list(map(read_field, table.tables(5)))
    size = details.number(0, "i") if kind == FIXED_LIST else 0
    marks = frozenset(pair.text(0) for pair in table.tables(6))
    return Field(table.text(0), kind, form, children, size, marks, table.place(4) > 0)


def field_table(field: Field) -> tuple[Any, ...]:
    """Returns the table of a nullable column, for `flatbuffer.build`."""
    return field.name, b"\1", bytes([field.kind]), _DETAILS[field.form], None, list(map(field_table, field.children))
