"""Series: calls that came in one message, and their answers.

Invariants: answers are in the order of the calls, and each call that was begun has one; a call is counted before it begins; an
eager series begins no call before the answer of the last one is written.
"""

from __future__ import annotations

import copy
import inspect
import itertools
import os
import re
import threading
import time
import traceback
from collections.abc import Iterator as AnyIterator
from typing import TYPE_CHECKING, Any, Awaitable, Callable, Iterator, Mapping, NamedTuple

from .._buffers import ROW_VALUES_BYTES_MAX, TEXT_MIN, Buffers
from .._item_text import decode, decode_plain, encode, flat_text
from ..errors import _RESUMABLE, RETRY_AFTER_MAX, NonRetryable, RetryAfter, ServiceUnavailable, decisive
from ..tagged import SAFE_INTEGER, _exact_answer, tag, tag_cells
from ..values import Unstorable, plain
from . import _originals
from ._chunks import answers_of, formed, order_check
from ._indexed import indexed, numbered
from .channel import Channel, flush_output
from .context import Context
from .loader import Function

if TYPE_CHECKING:
    from ._differences import Reporter

_FLAT = frozenset({type(None), str, bool})
_SCALARS = _FLAT | {int, float}
_RESOLVED = _SCALARS | {dict, list}
_MAP_COLUMNS = (["item"], ["item", "buffers"])
_PACKAGE = os.path.dirname(os.path.dirname(__file__)) + os.sep
_ANSWERS_BYTES_MAX = 8 * 2**20
"""A series ends when its answers have about this size, which fills an output. They are in memory, and become one message."""
_SAMPLE_EVERY = 16
"""The JSON of only one of so many answers is measured, since that costs as much as a short function. Buffers count exactly."""


class _Reordered(Exception):
    """The function has reordered its list in place, so its answers would go to other rows."""


class _TooLarge(Exception):
    """The other calls would most likely be paid for and dropped as well, so the job pauses."""


class Setting(NamedTuple):
    """What all series of the process have in common."""

    channel: Channel
    function: Function
    root: str
    params: dict[str, Any]
    is_chunked: bool
    is_map: bool
    keeps_arrays: bool
    packs_answers: bool
    """The client of this `map` reads the column `buffers`."""
    chunk_as: str
    reporter: Reporter | None
    """Only a job of `polarisd.map` has one."""


class Series:
    def __init__(self, setting: Setting, order: Mapping[str, Any]) -> None:
        self.stop = threading.Event()
        self._setting, self._order = setting, order
        self._context: Context | None = None
        self._is_reordered: Callable[[], bool] | None = None
        self._index: Any = None
        self._values: list[Any] = []
        self._buffers = Buffers()
        self._answered_bytes = 0
        """So many bytes of the buffers belong to `_values`. The rest is of an answer that may yet be refused."""
        self._errors: dict[int, dict[str, Any]] = {}

    def run(self, wait: Callable[[Awaitable[Any]], Any]) -> None:
        """@param wait runs a coroutine to its end"""
        setting = self._setting
        call, channel = setting.function.call, setting.channel
        is_single = not (setting.is_chunked or setting.function.takes_context)
        items = decode_plain(self._order["columns"][0]) if is_single and setting.is_map and self._order["names"] in _MAP_COLUMNS else None
        is_plain, flat = is_single and (items is not None or not setting.is_map), _flat_answer if setting.is_map else _flat
        for argument in self._arguments(self._rows() if items is None else iter(items)):
            try:
                made = call(argument, None) if is_plain else self._call(argument)
                # The usual case, without the calls below, each of which costs as much as a short function.
                row = flat(made) if is_plain and type(made) is dict else None
                if row is not None and not channel.is_forked:
                    self._values.append(row)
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
        """One for each call that may begin. It sends the answers."""
        setting, order = self._setting, self._order
        start, end, is_eager = order["start"], order["end"], order["isEager"]
        ends_at = time.monotonic() + order["budgetMs"] / 1000
        counters, slot = setting.channel.counters, order["slot"]
        is_stopped, now, takes_context = self.stop.is_set, time.monotonic, setting.function.takes_context
        sample_at, size, buffers = start + _SAMPLE_EVERY, 0, self._buffers
        for point, argument in zip(range(start, end), [list(rows)] if setting.is_chunked else rows):
            # After an error the job may pause, or wait for a service.
            if self._errors or is_stopped() or (point > start and now() >= ends_at):
                break
            if point == sample_at:
                sample_at, size = point + _SAMPLE_EVERY, size + _SAMPLE_EVERY * len(repr(self._values[-1]))
            if size + buffers.size > _ANSWERS_BYTES_MAX:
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
        return map(dict, map(zip, itertools.repeat(names), cells))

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
            _end_fork(None)
        if self._context is not None and self._context._has_seen_stop:
            raise InterruptedError("the function was stopped")
        if made is not None and self._is_reordered is not None and self._is_reordered():
            raise _Reordered
        if self._index is not None:
            made = numbered(made, self._index)
        answer = self._mapped if setting.is_map else self._stored
        try:
            is_list = setting.is_chunked and (made is not None or setting.is_map)
            value = _chunk_of(made, answer, setting.is_map and setting.keeps_arrays) if is_list else answer(made)
        except Unstorable as error:
            raise NonRetryable(f"in what the function returned, {error}" + (f". {_RESUMABLE}" if setting.reporter else "")) from None
        except RecursionError:
            raise NonRetryable("what the function returned contains itself, or is nested too deeply") from None
        if (size := self._buffers.size - self._answered_bytes) > ROW_VALUES_BYTES_MAX:
            cure = "use a smaller chunk" if setting.is_chunked and self._order["end"] - self._order["start"] > 1 else "write it to a file, and return the path"
            raise _TooLarge(f"a call has returned {size:,} bytes, and {ROW_VALUES_BYTES_MAX >> 20} MiB are allowed: {cure}")
        if self._context is not None:
            self._context._refuse_in(value, self._buffers.parts)
        # Any other form of a chunk is a table or an array of answers.
        if setting.reporter is not None and type(made) not in _SCALARS and (not setting.is_chunked or isinstance(made, (list, tuple))):
            setting.reporter.answered(made if setting.is_chunked else [made])
        self._values.append(value)
        self._answered_bytes = self._buffers.size

    def _mapped(self, made: Any) -> dict[str, Any]:
        """The references of the text count from the start of its own buffers, which become one cell."""
        setting = self._setting
        own = Buffers() if setting.packs_answers else None
        text = self._buffers.add_text(encode(made, _exact_answer if setting.keeps_arrays else plain, own))
        return {"$packed": [text, self._buffers.add("bytes", *own.parts)]} if own and own.size else {"answer": text}

    def _stored(self, made: Any) -> Any:
        """As the cells of a table can have it."""
        row = _flat(made) if type(made) is dict else None
        if row is not None:
            return row
        # The items of a tuple may have different types, and those of a list column may not.
        if type(made) is tuple:
            items = plain(made)
            is_rows = all(isinstance(item, dict) for item in items)
            made = items if is_rows else {f"result_{at}": item for at, item in enumerate(items)}
        return tag_cells(made, self._buffers)

    def _threw(self, thrown: BaseException) -> None:
        if self._setting.channel.is_forked:
            _end_fork(thrown)
        error = decisive(thrown)
        fields: dict[str, Any] = {"kind": "error", **described(error, self._setting.root), "trace": trace_of(thrown)}
        if isinstance(error, RetryAfter):
            fields.update(kind="retry-after", text=_text_of(error), seconds=min(error.seconds, RETRY_AFTER_MAX) if error.seconds > 0 else 0)
        elif isinstance(error, ServiceUnavailable):
            fields.update(kind="unavailable", text=_text_of(error))
        elif isinstance(error, NonRetryable):
            fields.update(kind="final", text=_text_of(error))
        elif isinstance(error, _Reordered):
            fields.update(kind="reordered")
        elif isinstance(error, _TooLarge):
            fields.update(kind="too-large", text=_text_of(error))
        self._buffers.truncate(self._answered_bytes)
        self._errors[len(self._values)] = fields
        self._values.append(None)

    def _send(self, *, is_last: bool) -> None:
        flush_output()
        for line in self._setting.reporter.take_lines() if self._setting.reporter else ():
            self._setting.channel.send({"type": "log", "text": line})
        message = {"type": "answers", "id": self._order["id"], "values": self._values, "errors": self._errors, "isLast": is_last}
        self._setting.channel.send(message, self._buffers.parts)
        self._values, self._errors, self._answered_bytes = [], {}, 0
        self._buffers.parts, self._buffers.size = [], 0


async def _resolve(made: Any) -> Any:
    while inspect.isawaitable(made):
        made = await made
    return [_snapshot(item) async for item in made] if inspect.isasyncgen(made) else made


def _snapshot(item: Any) -> Any:
    """A generator may fill the same object again. What cannot be copied is refused when it is converted."""
    try:
        return item.copy() if type(item) is dict and _flat(item) is not None else copy.deepcopy(item)
    except Exception:
        return item


def _item_of(row: dict[str, Any]) -> Any:
    return decode(row["item"], row.get("buffers"))


def _chunk_of(made: Any, answer: Callable[[Any], Any], keeps_arrays: bool) -> Any:
    items, labels = answers_of(made, keeps_arrays)
    answers = [answer(one) for one in items]
    return answers if labels is None else {"polaris.labels": tag(labels), "answers": answers}


def _flat_answer(row: dict[Any, Any]) -> dict[str, Any] | None:
    text = flat_text(row)
    return None if text is None else {"answer": text}


def _flat(row: dict[Any, Any]) -> dict[str, Any] | None:
    """A tagged copy of a row that has only short values of JSON, or None. Most rows are so, and this takes a fifth of the time of a conversion."""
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


def described(error: BaseException, root: str) -> dict[str, str]:
    """`text`, and as `place` the last line of the sent files that led to it: `score.py:12: `."""
    places = [(frame.f_code.co_filename, line) for frame, line in traceback.walk_tb(error.__traceback__)]
    text = _text_of(error)
    if isinstance(error, SyntaxError) and error.filename and error.lineno:
        places.append((error.filename, error.lineno))
        text = error.msg
    elif isinstance(error, SystemExit):
        text = f"the code called sys.exit({'' if error.code is None else repr(error.code)})"
    elif _originals.VARIABLE not in os.environ and _lacks_file(error, text, root):
        text += "; if it was not sent, --code DIR or folder= sends all files of a folder that .gitignore does not list"
    own = [f"{file[len(root) + 1 :]}:{line}: " for file, line in places if file.startswith(root + os.sep) and "site-packages" not in file[len(root) :]]
    return {"place": own[-1] if own else "", "text": f"{type(error).__name__}: {text}" if text else type(error).__name__}


def _lacks_file(error: BaseException, text: str, root: str) -> bool:
    """Whether a file in or beside the sent folder is missing. Native libraries have errors of their own for that."""
    if isinstance(error, FileNotFoundError):
        return os.path.dirname(root) in text or not str(error.filename).startswith("/")
    return re.search(r"(?i)no.such.?file" + ("|not found|n.t exist" if root in text else ""), text) is not None


def trace_of(error: BaseException) -> str:
    """The traceback, from the first frame of the user's code on."""
    frames = error.__traceback__
    while frames is not None and frames.tb_frame.f_code.co_filename.startswith((_PACKAGE, "<frozen importlib")):
        frames = frames.tb_next
    return "".join(traceback.format_exception(type(error), error, frames)).rstrip()


def _text_of(error: BaseException) -> str:
    try:
        return str(error)
    except Exception:
        return ""


def _end_fork(error: BaseException | None) -> None:
    """A process that the function has forked must not go on to the next calls."""
    code = error.code if isinstance(error, SystemExit) else error
    if isinstance(code, BaseException):
        traceback.print_exc()
    flush_output()
    os._exit(0 if code is None else code if isinstance(code, int) else 1)
