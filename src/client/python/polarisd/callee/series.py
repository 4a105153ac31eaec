"""Series: makes the calls that came in one message, and sends their answers.

Invariants: answers are in the order of the calls, and each call that was begun has one; a call is counted before it begins; an
eager series begins no call before the answer of the last one is written.
"""

from __future__ import annotations

import copy
import functools
import inspect
import itertools
import json
import operator
import threading
import time
from collections.abc import Iterator as AnyIterator
from typing import Any, Awaitable, Callable, Iterator, Mapping

from .._causes import causes_of
from .._forks import end_fork, flush_output
from .._item_text import decode, decode_plain
from ..errors import decisive
from ..tagged import from_json
from ._chunks import formed, order_check
from ._errors import Reordered, classified, described, trace_of
from ._indexed import indexed, numbered
from ._setup import Setting
from ._unsent_answers import UnsentAnswers, flat_answer, flat_row
from .context import Context

_SCALARS = frozenset({type(None), str, bool, int, float})
_RESOLVED = _SCALARS | {dict, list}
_MAP_COLUMNS = (["item"], ["item", "buffers"])
_ANSWERS_BYTES_MAX = 8 * 2**20
"""A series ends when its answers have about this size, which fills an output. They are in memory, and become one message."""
_SAMPLE_EVERY = 16
"""The JSON of only one in this many answers is measured, since that costs as much as a short function. Buffers count exactly."""


class Series:
    def __init__(self, setting: Setting, order: Mapping[str, Any]) -> None:
        self.stop = threading.Event()
        self._setting, self._order = setting, order
        self._context: Context | None = None
        self._is_reordered: Callable[[], bool] | None = None
        self._index: Any = None
        self._answers = UnsentAnswers(setting)

    def run(self, wait: Callable[[Awaitable[Any]], Any]) -> None:
        """Makes the calls in this thread.

        @param wait runs a coroutine to its end
        """
        setting = self._setting
        call, channel, answers = setting.function.call, setting.channel, self._answers
        is_single = not (setting.is_chunked or setting.function.takes_context)
        items = decode_plain(self._order["columns"][0]) if is_single and setting.is_map and self._order["names"] in _MAP_COLUMNS else None
        is_plain, flat = is_single and (items is not None or not setting.is_map), flat_answer if setting.is_map else flat_row
        for argument in self._arguments(self._rows() if items is None else iter(items)):
            try:
                made = call(argument, None) if is_plain else self._call(argument)
                # The usual case, without the calls below, each of which costs as much as a short function.
                row = flat(made) if is_plain and type(made) is dict else None
                if row is not None and not channel.is_forked:
                    answers.values.append(row)
                    continue
                if type(made) not in _RESOLVED and (inspect.isawaitable(made) or inspect.isasyncgen(made)):
                    made = wait(_resolve(made))
                self._returned(made)
            except BaseException as error:
                self._threw(error)

    async def run_async(self) -> None:
        for argument in self._arguments(self._rows()):
            try:
                self._returned(await _resolve(self._call(argument)))
            except BaseException as error:
                self._threw(error)

    def _arguments(self, rows: Iterator[Any]) -> Iterator[Any]:
        """Yields the argument of each call that may start, and sends the answers."""
        setting, order = self._setting, self._order
        start, end, is_eager = order["start"], order["end"], order["isEager"]
        ends_at = time.monotonic() + order["budgetMs"] / 1000
        counters, slot = setting.channel.counters, order["slot"]
        is_stopped, now, takes_context = self.stop.is_set, time.monotonic, setting.function.takes_context
        sample_at, size, answers = start + _SAMPLE_EVERY, 0, self._answers
        for point, argument in zip(range(start, end), [list(rows)] if setting.is_chunked else rows):
            # After an error the job may pause, or wait for a service.
            if answers.errors or is_stopped() or (point > start and now() >= ends_at):
                break
            if point == sample_at:
                sample_at, size = point + _SAMPLE_EVERY, size + _SAMPLE_EVERY * len(repr(answers.values[-1]))
            if size + answers.buffers.size > _ANSWERS_BYTES_MAX:
                break
            if is_eager and point > start:
                self._send(is_last=False)
            if takes_context:
                self._context = Context(setting.channel, order, self.stop, setting.params, point, end if setting.is_chunked else None)
            counters[slot] = point - start + 1
            yield argument
        self._send(is_last=True)

    def _rows(self) -> Iterator[Any]:
        order = self._order
        names, columns = order["names"], order["columns"]
        if names is None:
            return iter(order.get("points") or range(order["start"], order["end"]))
        cells = zip(*columns) if columns else itertools.repeat((), order["end"] - order["start"])
        # A DataFrame or an array has every column in each row.
        optional = set(order.get("optional", ()))
        has_dicts = not self._setting.is_chunked or self._setting.chunk_as == "list"
        if optional and has_dicts and "exact" not in order:
            return ({name: cell for name, cell in zip(names, row) if cell is not None or name not in optional} for row in cells)
        rows = map(dict, map(zip, itertools.repeat(names), cells))
        if "exact" not in order:
            return rows
        pairs = zip(order["exact"], rows)
        return (row if exact is None else _exact_row(exact, row) if has_dicts else {**row, **_exact_row(exact, row)} for exact, row in pairs)

    def _call(self, argument: Any) -> Any:
        setting = self._setting
        if setting.is_map and "index" in self._order.get("dtypes", ()):
            argument = indexed([row["item"] for row in argument], self._order["dtypes"], [row.get("buffers") for row in argument])
            self._index = argument.index
        elif setting.is_map:
            argument = list(map(_item_of, argument)) if setting.is_chunked else _item_of(argument)
        if setting.is_chunked:
            if setting.chunk_as != "list" and self._index is None:
                argument = formed(argument, setting.chunk_as, self._order.get("dtypes", {}), setting.is_map)
            if self._order["needsOrder"]:
                self._is_reordered = order_check(argument, setting.chunk_as)
        return setting.function.call(argument, self._context)

    def _returned(self, made: Any) -> None:
        setting = self._setting
        if type(made) not in _RESOLVED and isinstance(made, AnyIterator) and not hasattr(made, "read"):
            made = list(map(_snapshot, made))
        if setting.channel.is_forked:
            end_fork(None)
        if self._context is not None and self._context._has_seen_stop:
            raise InterruptedError("the function was stopped")
        if made is not None and self._is_reordered is not None and self._is_reordered():
            raise Reordered
        if self._index is not None:
            made = numbered(made, self._index)
        value = self._answers.encode(made, self._order["end"] - self._order["start"])
        if self._context is not None:
            self._context._refuse_in(value, self._answers.buffers)
        # Any other form of a chunk is a table or an array of answers.
        if setting.reporter is not None and type(made) not in _SCALARS and (not setting.is_chunked or isinstance(made, (list, tuple))):
            setting.reporter.answered(made if setting.is_chunked else [made])
        self._answers.add(value)

    def _threw(self, thrown: BaseException) -> None:
        if self._setting.channel.is_forked:
            end_fork(thrown)
        error = decisive(thrown)
        fields = {**described(error, self._setting.root), **classified(error)}
        # The job host masks the causes, and only then cuts them.
        self._answers.add_error({**fields, "trace": trace_of(thrown), "causes": causes_of(error, fields["text"])})

    def _send(self, *, is_last: bool) -> None:
        channel, reporter, answers = self._setting.channel, self._setting.reporter, self._answers
        flush_output()
        for line in reporter.take_lines() if reporter else ():
            channel.send({"type": "log", "text": line})
        message = {"type": "answers", "id": self._order["id"], "values": answers.values, "errors": answers.errors, "isLast": is_last}
        channel.send(message, answers.buffers.parts, self._order.get("spool") if is_last else None)
        answers.clear()


async def _resolve(made: Any) -> Any:
    while inspect.isawaitable(made):
        made = await made
    return [_snapshot(item) async for item in made] if inspect.isasyncgen(made) else made


def _snapshot(item: Any) -> Any:
    """Copies a yielded item, since a generator may refill the same object. An item that cannot be copied is refused when it is converted."""
    try:
        return item.copy() if type(item) is dict and flat_row(item) is not None else copy.deepcopy(item)
    except Exception:
        return item


def _item_of(row: dict[str, Any]) -> Any:
    return decode(row["item"], row.get("buffers"))


def _exact_row(exact: dict[str, Any], read: dict[str, Any]) -> dict[str, Any]:
    """Resolves a row, and restores the keys that were no strings and the decimals of mixed columns (src/data/rows/python-keys.ts)."""
    row: dict[str, Any] = _resolved(exact, read)
    for path, text in json.loads(row.pop("polaris.exact", "[]")):
        *outer, last = path
        owner: Any = functools.reduce(operator.getitem, outer, row)
        kept = from_json(text)
        owner[last] = {key: owner[last][name] for name, key in kept} if type(kept) is list else kept
    return row


def _resolved(exact: Any, read: Any) -> Any:
    """Replaces each empty tuple of `exact` by that part of the value that the columns give (src/data/rows/exact-rows.ts)."""
    if type(exact) is dict and type(read) is dict:
        return {key: _resolved(part, read.get(key)) for key, part in exact.items()}
    if type(exact) is list and type(read) is list:
        return list(map(_resolved, exact, read))
    return read if type(exact) is tuple else exact
