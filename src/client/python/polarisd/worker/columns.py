"""The columns of a job's result. The first rows that are committed fix them, and later rows are written to fit."""

from __future__ import annotations

import json
from typing import Any, Dict, Optional

from .. import tables
from ..errors import NonRetryable

Kinds = Dict[str, Optional[str]]
"""By column, in order: a type that a node can be given, or one of the two below. None: it has had only None."""
WIDE = "wide"
"""An int64 with more digits than a float keeps."""
OTHER = "other"
"""Lists, dictionaries and larger integers, whose types the node infers."""

_MERGED = {frozenset(("int64", "float64")): "float64", frozenset(("int64", WIDE)): WIDE}
_WORDS = {"int64": "integers", WIDE: "integers beyond 2^53", "float64": "floats", "bool": "booleans", "utf8": "text"}


def kind_of(value: Any) -> str | None:
    if value is None:
        return None
    if isinstance(value, bool):
        return "bool"
    if isinstance(value, int):
        return "int64" if abs(value) <= 1 << 53 else WIDE if -(1 << 63) <= value < 1 << 63 else OTHER
    if isinstance(value, float):
        return "float64"
    return OTHER if isinstance(value, (list, dict)) else "utf8"


def merge(earlier: Kinds, later: Kinds) -> Kinds:
    """The kinds that fit the rows of both. @raises NonRetryable"""
    if earlier == later:
        return earlier
    merged = dict(earlier)
    for name, kind in later.items():
        before = merged.get(name)
        if before is None or kind is None or kind == before:
            merged[name] = before or kind
        elif OTHER in (before, kind):
            merged[name] = OTHER
        elif frozenset((before, kind)) in _MERGED:
            merged[name] = _MERGED[frozenset((before, kind))]
        else:
            raise _misfit(name, before, kind)
    return merged


def check(fixed: Kinds, kinds: Kinds) -> None:
    """@raises NonRetryable if rows of these kinds do not fit the columns of the job"""
    for name, kind in kinds.items():
        if name not in fixed:
            advice = _declare(name, kind if kind in ("int64", "float64", "bool") else "utf8")
            raise NonRetryable(f"the earlier rows of the job have no column {name!r}: {advice}")
        before = fixed[name]
        fits = kind in (None, before, OTHER) or before == OTHER or (before, kind) in (("float64", "int64"), ("int64", WIDE))
        if not fits:
            raise _misfit(name, str(before), str(kind))


def fix(kinds: Kinds) -> Kinds:
    """The columns that a node makes of such rows."""
    return {name: "int64" if kind == WIDE else kind or "utf8" for name, kind in kinds.items()}


def of_schema(stream: bytes) -> Kinds:
    """The columns of an Arrow stream."""
    # Of the union `Type` in the Arrow format (Schema.fbs).
    types = {2: "int64", 3: "float64", 5: "utf8", 6: "bool"}
    return {name: types.get(column.kind, OTHER) for name, column in tables.column_types(stream).items()}


def types_text(fixed: Kinds) -> str | None:
    """For the query `types`."""
    types = {name: kind for name, kind in fixed.items() if kind != OTHER}
    return json.dumps(types) if types else None


def in_order(lines: bytes, fixed: Kinds) -> bytes:
    """Gives the first row all columns, since a node orders them as they first occur."""
    first, _, rest = lines.partition(b"\n")
    return tables.encode_rows([{**dict.fromkeys(fixed), **json.loads(first)}]) + rest


def _misfit(name: str, before: str, kind: str) -> NonRetryable:
    problem = f"column {name!r} has {_WORDS.get(kind, kind)}, but earlier rows have {_WORDS.get(before, before)}"
    if before == "utf8":
        return NonRetryable(f"{problem} or only None: {_declare(name, 'int64' if kind == WIDE else kind)}")
    return NonRetryable(f"{problem}: {_declare(name, _MERGED.get(frozenset((before, kind)), 'utf8'))}")


def _declare(name: str, kind: str) -> str:
    return f"declare it with @worker.task(…, output={json.dumps({name: kind}, ensure_ascii=False)})"
