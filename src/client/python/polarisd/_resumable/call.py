"""One call of `map`: which rows may begin, and the answers of those that have ended. src/client/loop/call.ts is the counterpart.

Any thread may use it, and all state is under one lock.

Invariants: a row is announced to the node before it begins · an answer is encoded before the script sees it · the last answer is
returned only when the node has committed all of them.
"""

from __future__ import annotations

import collections
import hashlib
import heapq
import math
import os
import pickle
import threading
import time
import traceback
import uuid
from array import array
from contextlib import suppress
from itertools import repeat
from operator import is_
from typing import Any, Callable, Iterator, Mapping, NamedTuple, Sequence

from ..errors import PolarisError
from . import answers, link, program, terminal
from .digests import Digester
from .identity import Identity, row_files
from .mutations import Mutations

ATTEMPTS_MAX = 100
ANSWER_BYTES_MAX = 1 << 30
"""The length of a frame has 32 bits."""
UNSENT_BYTES_MAX = 4 << 20
ERROR_CHARACTERS_MAX = 500
REPORTS_PER_SECOND = 100
"""Each outcome is reported at once up to this rate, and in a burst of as many. A report costs the node about 0.2 ms."""
_PENDING = object()


class Options(NamedTuple):
    name: str | None
    key: Callable[..., Any] | None
    attempts: int
    rate: str | None
    delivery: str
    parallel: int | None
    return_exceptions: bool
    progress: bool | None
    rerun: str | None

    @property
    def is_exact(self) -> bool:
        """No row waits in the pool: it would exceed `parallel`, begin later than its rate allows, or be uncertain after a crash."""
        return self.parallel is not None or self.rate is not None or self.delivery == "at-most-once"

    def chunk_size(self, chosen: int | None) -> int | None:
        return 1 if self.is_exact else chosen


class Work(NamedTuple):
    function: Any
    rows: Sequence[Any]
    is_in_process: bool
    keys: Sequence[Any]
    """What identifies each row."""
    width: int
    """Rows that the pool has in progress at once."""
    setup: tuple[Any, Any] = None, None
    """The initializer of the pool, and its arguments."""
    has_own_ports: bool = False

    @property
    def live_rows(self) -> Sequence[Any] | None:
        """None if the function gets copies."""
        return self.rows if self.is_in_process else None


class Call:
    def __init__(self, work: Work, options: Options) -> None:
        """Returns when all stored answers have arrived. @raises PolarisError"""
        self.changed = threading.Condition()
        self.total = self.left = len(work.keys)
        self.failures: dict[int, BaseException] = {}
        """In the order in which they have happened."""
        self.is_stopped = self.is_closing = self.is_closed = False
        self.error: BaseException | None = None
        self.on_credit: Callable[[], None] = lambda: None
        """This is also called when the call stops."""
        self._work, self._options = work, options
        self._answers: list[Any] = [_PENDING] * self.total
        self._ended: collections.deque[range] = collections.deque()
        self._attempts: collections.Counter[int] = collections.Counter()
        self._credit: list[tuple[int, int]] = []
        self._announced: collections.deque[range] = collections.deque()
        self._unrecorded: set[int] = set()
        """These rows are done for the node, and run again because their answers are missing."""
        self._stored: list[tuple[int, bytearray]] = []
        self._reply: dict[str, Any] | None = None
        self._is_waiting = False
        self._report = _Report()
        self._reports_left, self._reported_at, self._pace = float(REPORTS_PER_SECOND), time.monotonic(), 0
        self._mutations: Mutations
        self._mutated: list[str] = []
        self._answered_count = 0
        self._bar = terminal.Bar(options.progress)
        self._kind = program.kind(is_at_most_once=self.is_at_most_once, has_own_ports=work.has_own_ports)
        self._link = link.shared(self._kind)
        self._number = -1
        try:
            self._open()
        except BaseException:
            self.close()
            raise

    @property
    def is_at_most_once(self) -> bool:
        return self._options.delivery == "at-most-once"

    @property
    def has_credit(self) -> bool:
        return not self.is_stopped and bool(self._announced or self._credit)

    # ---- the side of the pool ----

    def take(self, size: int, count: int = 1) -> list[range]:
        """Returns at most `count` chunks of rows that may begin now."""
        with self.changed:
            if count <= 0 or not self.has_credit:
                return []
            missing = size * count - sum(map(len, self._announced))
            if missing > 0 and self._credit:
                # A fast function gets a reserve, so that it needs no report for each chunk.
                self._announce(missing + (self._pace if self._reports_left < 1 and not self.is_at_most_once else 0))
            chunks: list[range] = []
            while self._announced and len(chunks) < count:
                rows = self._announced.popleft()
                chunks.append(rows[:size])
                if len(rows) > size:
                    self._announced.appendleft(rows[size:])
            for rows in chunks:
                self._mutations.begins(rows.start)
            return chunks

    def settle(self, start: int, values: list[Any], errors: Mapping[int, BaseException]) -> None:
        """@param errors by their places in `values`"""
        rows = range(start, start + len(values))
        encoded, is_restored = self._encoded(rows, values)
        with self.changed:
            if self.is_closing:
                return
            self._mutations.ended(start, is_restored=is_restored)
            if not errors and not self._unrecorded and all(map(is_, self._answers[start : rows.stop], repeat(_PENDING))):
                self._report.add(rows, encoded)
                self._publish(rows, values)
            else:
                for at, row in enumerate(rows):
                    self._settle_row(row, values[at], encoded[at], errors.get(at))
            if self.left == 0:
                self.close()
            elif self._report.bytes > UNSENT_BYTES_MAX:
                self._send()

    def report(self, at_once: bool = False) -> None:
        with self.changed:
            if at_once or self._reports_left >= 1 or time.monotonic() - self._reported_at >= link.TICK_SECONDS:
                self._send()

    def stop(self, error: BaseException | None = None) -> None:
        """No further row begins. Those in progress are still recorded, until `close`."""
        with self.changed:
            self.is_stopped, self.error = True, self.error or error
            self.on_credit()
            self.changed.notify_all()

    def close(self) -> None:
        with self.changed:
            if self.is_closing:
                return
            self._send(is_last=True)
            self.is_closing = True
            self.stop()
            ending = {"isSettled": self.left == 0, "isComplete": self.left == 0 and not self.failures, "repeated": len(self._unrecorded)}
            self._link.send({"type": "close", "call": self._number, **ending})

    def close_if_stopped(self) -> None:
        if self.is_stopped:
            self.close()
            self.wait(lambda: self.is_closed, raises=False)

    # ---- the side of the script ----

    def wait(self, is_reached: Callable[[], Any], deadline: float = math.inf, *, raises: bool = True) -> bool:
        """Returns False at the monotonic deadline. @raises the error that has stopped the call"""
        with self.changed:
            try:
                while not is_reached() or (self.left == 0 and not self.is_closed):
                    if raises and (self.error is not None or (self.is_closing and self.left > 0)):
                        raise self.error or ValueError(f"the pool was terminated before {self.title} had all its answers")
                    if (seconds := deadline - time.monotonic()) <= 0 and not is_reached():
                        return False
                    self._is_waiting = True
                    self.changed.wait(seconds if 0 < seconds < math.inf else None)
            finally:
                self._is_waiting = False
                self._bar.clear()
            if raises and self.left == 0 and self.error is not None:
                raise self.error
            return True

    def next_of(self, outputs: Iterator[Any]) -> Any:
        """Shows the bar while the script waits in the pool's own iterator. Returns None at its end."""
        self._is_waiting = True
        try:
            return next(outputs, None)
        finally:
            self._is_waiting = False

    def has_ended(self, row: int) -> bool:
        return self._answers[row] is not _PENDING

    def next_ended(self) -> int:
        """Returns each row once, in the order in which they have ended. Requires `has_next_ended`."""
        with self.changed:
            rows = self._ended.popleft()
            if len(rows) > 1:
                self._ended.appendleft(rows[1:])
            return rows[0]

    @property
    def has_next_ended(self) -> bool:
        return bool(self._ended)

    @property
    def first_error(self) -> BaseException | None:
        return next(filter(self._is_raised, self.failures.values()), None)

    def pop(self, row: int) -> Any:
        """Frees the answer. @raises the exception of the function"""
        if (error := self.failures.get(row)) is not None and self._is_raised(error):
            raise error
        answer, self._answers[row] = self._answers[row], None
        return answer

    def all_answers(self) -> list[Any]:
        self.wait(lambda: self.left == 0)
        if (error := self.first_error) is not None:
            raise error
        return self._answers

    # ---- the side of the node ----

    def receive(self, message: dict[str, Any], body: bytearray) -> None:
        kind = message["type"]
        with self.changed:
            if kind == "run":
                heapq.heappush(self._credit, tuple(message["range"]))
                self.on_credit()
            elif kind == "revoke":
                start, end = message["range"]
                parts = (part for low, high in self._credit for part in ((low, min(high, start)), (max(low, end), high)))
                self._credit = sorted((low, high) for low, high in parts if low < high)
                self._link.send({"type": "revoked", "call": self._number, "range": message["range"]})
            elif kind == "answers":
                self._stored.append((message["count"], body))
            elif kind == "progress":
                self._bar.draw(message["text"], is_waiting=self._is_waiting)
            elif kind == "say":
                self._bar.clear()
                terminal.say(message["text"])
            elif kind in ("started", "ask"):
                self._reply = message
            else:
                if kind == "error":
                    self.stop(PolarisError(message["code"], message["text"]))
                    self.close()
                self._bar.close()
                self.is_closed = True
                self._link.calls.pop(self._number, None)
            self.changed.notify_all()

    def _open(self) -> None:
        options, digester = self._options, Digester()
        lines = digester.lines(self._work.keys)
        identity = Identity(self._work.function, digester.functions.values(), self._work.setup)
        self.title = identity.title
        if digester.unrecordable:
            lines = self._unique_lines(digester.unrecordable[0])
        self._mutations = Mutations(identity, self._work.live_rows, self._work.rows[0])
        digests = "\n".join(lines).encode()
        request = {
            **identity.fields,
            **{"type": "open", "script": program.command(self._kind), "pid": os.getpid(), "program": self._kind, "trustsOrder": True},
            **{"rows": hashlib.sha256(digests).hexdigest(), "total": self.total, "width": self._work.width, "hasBar": self._bar.is_shown},
            **{"name": options.name, "delivery": options.delivery, "rate": options.rate, "progress": options.progress},
            "rowFiles": row_files(self._work.rows),
        }
        # This call may continue one whose pool has not reported its last rows.
        if self._kind == "notebook" or options.name is not None:
            for other in list(self._link.calls.values()):
                other.close_if_stopped()
        rerun = program.checked_rerun(os.environ.get(program.RERUN_VARIABLE), program.RERUN_VARIABLE) or options.rerun or self._link.choice
        if (reply := self._ask({**request, "rerun": rerun}, digests))["type"] == "ask":
            rerun = terminal.choose(reply["text"], self._kind)
            self._link.choice = rerun if self._kind == "script" else None
            if (reply := self._ask({**request, "rerun": rerun}, digests))["type"] == "ask":
                raise PolarisError("WRONG_STATE", f"{reply['text']}. Nothing ran. {program.RERUN_VARIABLE}=again runs all rows")
        self._replay(reply["uncertain"])

    def _unique_lines(self, opaque: Any) -> list[str]:
        why = f"{self.title}: its rows have a {_type_name(opaque)} that cannot be pickled, so the next run would not recognize them"
        advice = "Pass key=, a function that returns what identifies a row"
        if self._options.name is not None or self.is_at_most_once:
            raise PolarisError("BAD_DATA", f"{why}. {advice}")
        terminal.say_once(f"rows {self.title}", f"{why}, and runs them all. {advice}")
        salt = uuid.uuid4().hex
        return [f"u{salt}-{at}" for at in range(self.total)]

    def _ask(self, request: dict[str, Any], digests: bytes) -> dict[str, Any]:
        self._reply, self._number = None, next(self._link.numbers)
        self._link.calls[self._number] = self
        if self._link.lost is not None:
            raise PolarisError("UNREACHABLE", self._link.lost)
        self._link.send({**request, "call": self._number}, digests)
        self.wait(lambda: self._reply)
        reply: Any = self._reply
        if reply["type"] == "ask":
            del self._link.calls[self._number]
        return reply

    def _replay(self, uncertain: list[list[int]]) -> None:
        with self.changed:
            while self._stored:
                count, body = self._stored.pop(0)
                view, offset = memoryview(body), 8 * count
                index = view[:offset].cast("i")
                for row, length in zip(index[::2], index[1::2]):
                    self._replay_row(row, None if length < 0 else view[offset : offset + length])
                    offset += max(length, 0)
            for start, end in uncertain:
                for row in range(start, end):
                    why = f"row {row} of {self.title} may have had its effect in an earlier run, so it is not repeated"
                    self._fail(row, PolarisError("FAILED_RANGES", why))
            if self.left == 0:
                self.close()

    def _replay_row(self, row: int, encoded: memoryview | None) -> None:
        why = "was not recorded"
        try:
            if encoded is not None:
                return self._publish(range(row, row + 1), [answers.decode(encoded, None if self._work.live_rows is None else self._work.live_rows[row])])
        except Exception as error:
            why = f"cannot be loaded ({_error_text(error)})"
        if self.is_at_most_once:
            return self._fail(row, PolarisError("FAILED_RANGES", f"row {row} of {self.title} is done and is not repeated, but its answer {why}"))
        terminal.say_once(f"replay {self.title}", f"{self.title}: the answer of row {row} {why}, so such rows run again")
        self._unrecorded.add(row)
        self._announced.append(range(row, row + 1))

    def _encoded(self, rows: range, values: list[Any]) -> tuple[list[bytes | None], bool]:
        """Also returns whether the first answer restores its row."""
        given, is_restored = self._work.live_rows, False
        # The loop below costs as much as the pickles of small answers. It finds the one that fails here.
        with suppress(Exception):
            if given is None and max(map(len, pickles := list(map(pickle.dumps, values, repeat(5))))) <= ANSWER_BYTES_MAX:
                return [*pickles], False
        encoded: list[bytes | None] = []
        for row, value in zip(rows, values):
            try:
                answer, restores = answers.encode(value, None if given is None else given[row])
                if len(answer) > ANSWER_BYTES_MAX:
                    raise ValueError(f"it has more than {ANSWER_BYTES_MAX:,} bytes")
                encoded.append(answer)
                if restores and row == rows.start:
                    is_restored = True
            except Exception as error:
                why = f"the answer of row {row}, a {_type_name(value)}, cannot be recorded ({_error_text(error)})"
                terminal.say_once(f"answer {self.title}", f"{self.title}: {why}. After a crash, such answers are lost")
                encoded.append(None)
        return encoded, is_restored

    def _settle_row(self, row: int, value: Any, encoded: bytes | None, error: BaseException | None) -> None:
        is_leased = row not in self._unrecorded
        if error is None:
            if is_leased:
                self._report.add(range(row, row + 1), [encoded])
            # A row runs twice if its lease was lost.
            if not self.has_ended(row):
                self._publish(range(row, row + 1), [value])
            return
        self._attempts[row] += 1
        is_final = self._attempts[row] >= self._options.attempts or not isinstance(error, Exception)
        if is_leased:
            self._report.failed.append((row, _error_text(error), is_final))
        elif not is_final:
            self._announced.append(range(row, row + 1))
        if is_final and not self.has_ended(row):
            self._fail(row, error)

    def _fail(self, row: int, error: BaseException) -> None:
        self.failures[row] = error
        self._publish(range(row, row + 1), [error])

    def _publish(self, rows: range, values: list[Any]) -> None:
        self._answers[rows.start : rows.stop] = values
        self._ended.append(rows)
        self.left -= len(rows)
        self.changed.notify_all()

    def _is_raised(self, error: BaseException) -> bool:
        return not (self._options.return_exceptions and isinstance(error, Exception))

    def _announce(self, count: int) -> None:
        while self._credit and count > 0:
            start, end = heapq.heappop(self._credit)
            if start + count < end:
                heapq.heappush(self._credit, (start + count, end))
            rows = range(start, min(end, start + count))
            self._report.begun.append((start, rows.stop))
            is_adjacent = bool(self._announced) and self._announced[-1].stop == start and start - 1 not in self._unrecorded
            self._announced.append(range(self._announced.pop().start, rows.stop) if is_adjacent else rows)
            count -= len(rows)
        self._send()

    def _send(self, *, is_last: bool = False) -> None:
        if self.is_closing or (self._report.is_empty and not (is_last and self._answered_count > 0)):
            return
        report, self._report = self._report, _Report()
        now, count, former = time.monotonic(), len(report.index) // 2, self._mutated
        self._answered_count += count
        if self._answered_count > 0:
            self._mutated = self._mutations.names(self._answered_count, is_last=is_last)
        seconds, self._reported_at = now - self._reported_at, now
        self._reports_left = max(0, min(REPORTS_PER_SECOND, self._reports_left + seconds * REPORTS_PER_SECOND) - 1)
        self._pace = math.ceil(count * min(4, link.TICK_SECONDS / max(seconds, 1e-6)))
        message = {"type": "rows", "call": self._number, "begun": report.begun, "failed": report.failed, "count": count}
        self._link.send({**message, **({} if self._mutated == former else {"mutated": self._mutated})}, report.index.tobytes(), *report.answers)


class _Report:
    """What the node has not been told yet."""

    def __init__(self) -> None:
        self.begun: list[tuple[int, int]] = []
        self.failed: list[tuple[int, str, bool]] = []
        self.index = array("i")
        self.answers: list[bytes] = []
        self.bytes = 0

    @property
    def is_empty(self) -> bool:
        return not (self.begun or self.failed or self.index)

    def add(self, rows: range, encoded: list[bytes | None]) -> None:
        index = [0] * (2 * len(rows))
        index[::2], index[1::2] = rows, [-1 if answer is None else len(answer) for answer in encoded]
        self.index.fromlist(index)
        recorded = [answer for answer in encoded if answer is not None]
        self.answers += recorded
        self.bytes += sum(map(len, recorded))


def _type_name(value: Any) -> str:
    return f"{type(value).__module__}.{type(value).__qualname__}".replace("builtins.", "")


def _error_text(error: BaseException) -> str:
    return "".join(traceback.format_exception_only(type(error), error)).strip()[:ERROR_CHARACTERS_MAX]
