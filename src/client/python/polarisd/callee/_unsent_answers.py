"""Encodes what the calls of a series return, and keeps it for the next message.

Invariant: each answer is a copy, so a later call may change the object that it was made of.
"""

from __future__ import annotations

from typing import Any, Callable

from .._buffers import ROW_VALUES_BYTES_MAX, TEXT_MIN, Buffers
from .._item_text import encode, flat_text
from ..errors import _RESUMABLE, NonRetryable
from ..tagged import SAFE_INTEGER, _exact_answer, tag, tag_cells
from ..values import Unstorable, plain
from ._chunks import answers_of
from ._errors import TooLarge
from ._setup import Setting

_FLAT = frozenset({type(None), str, bool})


class UnsentAnswers:
    def __init__(self, setting: Setting) -> None:
        self._setting = setting
        self.values: list[Any] = []
        self.errors: dict[int, dict[str, Any]] = {}
        """The key of an error is the index of its call in `values`."""
        self.buffers = Buffers()
        self._answered_bytes = 0
        """This many bytes of the buffers belong to `values`. The rest belongs to an answer that may yet be refused."""

    def encode(self, made: Any, row_count: int) -> Any:
        """Encodes the return value of a call. `add` or `add_error` must follow.

        @param row_count the size of the chunk, if any
        @raises NonRetryable, TooLarge
        """
        setting = self._setting
        answer = self._mapped if setting.is_map else self._stored
        try:
            is_list = setting.is_chunked and (made is not None or setting.is_map)
            value = _chunk_of(made, answer, setting.is_map and setting.keeps_arrays) if is_list else answer(made)
        except Unstorable as error:
            raise NonRetryable(f"in what the function returned, {error}" + (f". {_RESUMABLE}" if setting.reporter else "")) from None
        except RecursionError:
            raise NonRetryable("what the function returned contains itself, or is nested too deeply") from None
        if (size := self.buffers.size - self._answered_bytes) > ROW_VALUES_BYTES_MAX:
            cure = "use a smaller chunk" if setting.is_chunked and row_count > 1 else "write it to a file, and return the path"
            raise TooLarge(f"a call has returned {size:,} bytes, and {ROW_VALUES_BYTES_MAX >> 20} MiB are allowed: {cure}")
        return value

    def add(self, value: Any) -> None:
        self.values.append(value)
        self._answered_bytes = self.buffers.size

    def add_error(self, fields: dict[str, Any]) -> None:
        self.buffers.truncate(self._answered_bytes)
        self.errors[len(self.values)] = fields
        self.values.append(None)

    def clear(self) -> None:
        self.values, self.errors, self.buffers, self._answered_bytes = [], {}, Buffers(), 0

    def _mapped(self, made: Any) -> dict[str, Any]:
        """Encodes an answer of `map`. Its references are relative to its own buffers, which become one cell."""
        setting = self._setting
        own = Buffers() if setting.packs_answers else None
        text = self.buffers.add_text(encode(made, _exact_answer if setting.keeps_arrays else plain, own))
        return {"$packed": [text, self.buffers.add("bytes", *own.parts)]} if own and own.size else {"answer": text}

    def _stored(self, made: Any) -> Any:
        """Encodes an answer as values that the cells of a table can hold."""
        row = flat_row(made) if type(made) is dict else None
        if row is not None:
            return row
        # The items of a tuple may have different types, and those of a list column may not.
        if type(made) is tuple:
            is_rows = all(isinstance(item, dict) for item in plain(made))
            made = list(made) if is_rows else {f"result_{at}": item for at, item in enumerate(made)}
        return tag_cells(made, self.buffers)


def _chunk_of(made: Any, answer: Callable[[Any], Any], keeps_arrays: bool) -> Any:
    items, labels = answers_of(made, keeps_arrays)
    answers = [answer(one) for one in items]
    return answers if labels is None else {"polaris.labels": tag(labels), "answers": answers}


def flat_answer(row: dict[Any, Any]) -> dict[str, Any] | None:
    text = flat_text(row)
    return None if text is None else {"answer": text}


def flat_row(row: dict[Any, Any]) -> dict[str, Any] | None:
    """Returns a tagged copy of a row that has only short JSON values, or None. Most rows qualify, and this takes a fifth of the time of a conversion."""
    # Only a single key can be a tag.
    is_single = len(row) == 1
    cells = row.copy()
    for key, item in row.items():
        kind = type(item)
        if type(key) is not str or (is_single and key[:1] == "$"):
            return None
        if kind is str:
            if len(item) >= TEXT_MIN:
                return None
        elif kind not in _FLAT:
            if not ((kind is int or kind is float) and abs(item) <= SAFE_INTEGER):
                return None
            if kind is float and item.is_integer():
                cells[key] = {"$float": repr(item)}
    return cells
