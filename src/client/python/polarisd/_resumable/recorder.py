"""Recorder: the script's side of the protocol for one call. It opens the call, admits its rows, and reports their outcomes to the node.
src/client/loop/recorder.ts is the counterpart.

Any thread may use it, and all state is under `lock`.

Invariants: a row is announced to the node before it begins · an answer is reported only if no stop signal came before it, and after
the files that its function reaches were flushed.
"""

from __future__ import annotations

import collections
import math
import os
import sys
import threading
import time
from typing import Any, Callable, Sequence

from .._leaves import LeafSearch
from .._terminal import Bar, say
from ..errors import PolarisError
from . import link, mentions, program, terminal
from .answers import Encoded
from .mutations import Mutations
from .options import Options

UNSENT_BYTES_MAX = 4 << 20
REPORTS_PER_SECOND = 100
"""Outcomes are reported immediately up to this rate, which is also the size of a burst."""
BURST_SECONDS = 1.0
"""At most this many seconds of unused rate are made up for later."""
UNCERTAIN = -2
"""This length in a replay stands for an at-most-once row that may have run. Each step below it counts a death of its process."""


class Recorder:
    """@param changed is called after each message of the node, with the error that ends the call, if any"""

    def __init__(self, title: str, kind: str, options: Options, mutations: Mutations, changed: Callable[[BaseException | None], None]) -> None:
        self.lock = threading.Condition()
        self.bar = Bar(options.progress)
        self.permit: dict[str, Any] = {}
        self.replays: collections.deque[tuple[list[list[int]], bytearray]] = collections.deque()
        """Recorded answers that wait to be loaded. The script's own thread loads them, since unpickling may import the module that it is running."""
        self.unsent: dict[str, list[Any]] = collections.defaultdict(list)
        self.pulled = 0
        self.due_at = 0.0
        """The rate allows the next row at this time."""
        self.is_stopped = self.is_interrupted = self.is_closing = self.is_closed = False
        self._title, self._kind, self._options = title, kind, options
        self._mutations, self._changed = mutations, changed
        self._link = link.shared(kind)
        self._link.signals.watch(True)
        # After a signal a script is on its way out, but a notebook goes on with the next cell.
        self._signal_count = 0 if kind == "script" else self._link.signals.count()
        self._number = -1
        self._question: str | None = None
        self._words: list[str] = []
        """The rows that have these words may settle the question."""
        self._search = LeafSearch()
        self._unchecked: collections.deque[Callable[[], None]] = collections.deque()
        """For each report whose `answerFiles` the node has not confirmed, the function that hands over its answers."""
        self._is_unrecorded = False
        self._announced = self._answered_count = self._unsent_bytes = 0
        self._admitted_end = 0
        """No row from this number on has begun."""
        self._cancelled: set[tuple[int, int]] = set()
        self._reported_at = time.monotonic()
        self._recent_count = 0.0
        """The number of rows that have begun in about the last second."""

    def open(self, request: dict[str, Any], digests: bytes, functions: Any, rows: Callable[[], Sequence[Any]]) -> None:
        """Returns when the node has sent all replays of an eager call, or has failed. @raises PolarisError"""
        options, kind = self._options, self._kind
        request.update(type="open", script=program.command(kind), pid=os.getpid(), program=kind, trustsOrder=True, canAsk=terminal.can_ask(kind))
        request.update(name=options.name, delivery=options.delivery, rate=options.rate, progress=options.progress, hasBar=self.bar.is_shown)
        request.update(generators=self._mutations.generators)
        # This call may continue one whose pool has not reported its last rows.
        for other in list(self._link.calls.values()) if kind == "notebook" or options.name is not None else ():
            if other.is_stopped:
                other.close()
                other.wait_closed()
        rerun = program.checked_rerun(os.environ.get(program.RERUN_VARIABLE), program.RERUN_VARIABLE) or options.rerun or self._link.choice
        if rerun == "amend" or options.is_at_most_once:
            request.update(readsArguments=mentions.reads_arguments(functions))
        question = self._ask({**request, "rerun": rerun}, digests)
        if question and self._words:
            request.update(mentions=mentions.mentions_of(rows(), self._words))
            question = self._ask({**request, "rerun": rerun}, digests)
        if question:
            rerun = terminal.choose(question, kind)
            self._link.choice = rerun if kind == "script" else None
            if question := self._ask({**request, "rerun": rerun}, digests):
                raise PolarisError("WRONG_STATE", f"{question}. Nothing ran. {program.RERUN_VARIABLE}=again runs all rows")

    def admit(self, rows: range, wanted_end: int) -> bool:
        """Returns whether the rows may begin now. @param wanted_end the rows up to here would begin with them"""
        gap_ms, now = self.permit["gapMs"], time.monotonic()
        if gap_ms is None or now < self.due_at or self.is_stopped or self._unchecked:
            return False
        if rows.stop > self._announced:
            # A fast function gets a reserve, so that it needs no report for each chunk.
            is_fast = self._recent_count > REPORTS_PER_SECOND and not self._options.is_at_most_once
            self._announced = max(rows.stop, 0 if gap_ms else wanted_end) + (int(self._recent_count * link.TICK_SECONDS) if is_fast else 0)
            self._send()
        while rows.stop > self.permit["claimed"] and not self.is_stopped:
            self.lock.wait()
        self.due_at = max(self.due_at or now, now - BURST_SECONDS) + gap_ms / 1000
        self._recent_count += len(rows)
        if not self.is_stopped:
            self._admitted_end = max(self._admitted_end, rows.stop)
        return not self.is_stopped

    def cancelled(self, rows: range) -> None:
        """Records that these admitted rows have not begun, and never will."""
        with self.lock:
            self._cancelled.add((rows.start, rows.stop))

    def answered(self, start: int, encoded: Encoded) -> None:
        self.unsent["answered"].append((start, start + len(encoded.lengths)))
        self.unsent["lengths"].append(encoded.lengths.tobytes())
        self.unsent["answers"] += encoded.parts
        self._answered_count += len(encoded.lengths)
        self._unsent_bytes += sum(map(len, encoded.parts))
        if self._unsent_bytes > UNSENT_BYTES_MAX:
            self._send()

    def check_files(self, start: int, answers: Sequence[Any], publish: Callable[[], None]) -> None:
        """Calls `publish` once the node has confirmed that no file which these replayed answers name was overwritten."""
        paths = [] if self._is_unrecorded else self._search.paths(start, answers)
        if not paths:
            return publish()
        self._unchecked.append(publish)
        self.unsent["answerFiles"] += ((number, os.path.abspath(text)) for number, text in paths)
        self.report(at_once=True)

    def report(self, at_once: bool = False) -> None:
        with self.lock:
            if self.unsent and (at_once or self._recent_count <= REPORTS_PER_SECOND or time.monotonic() - self._reported_at >= link.TICK_SECONDS):
                self._send()

    def close(self, *, is_complete: bool = False) -> None:
        with self.lock:
            self.is_stopped = True
            self._send(is_last=True)
            if not self.is_closing:
                unstarted = [*self._cancelled, (self._admitted_end, self._announced)]
                self._link.send({"type": "close", "call": self._number, "isComplete": is_complete, "unstarted": unstarted})
            self.is_closing = True
            self._changed(None)
            self.lock.notify_all()

    def was_signalled(self) -> bool:
        return self.is_interrupted or self._link.signals.count() > self._signal_count

    def wait_closed(self) -> None:
        """Returns when all that was reported is durable, or the node has failed."""
        with self.lock:
            self.lock.wait_for(lambda: self.is_closed)
        self._link.signals.watch(bool(self._link.calls))

    def receive(self, message: dict[str, Any], body: bytearray) -> None:
        kind, error = message["type"], None
        with self.lock:
            if kind == "permit":
                self.permit = message
            elif kind == "replay":
                self.replays.append((message["rows"], body))
            elif kind == "checked":
                self._unchecked.popleft()()
            elif kind == "progress":
                self.bar.draw(message["text"])
            elif kind == "say":
                self.bar.clear()
                say(message["text"])
            else:
                self._link.calls.pop(self._number, None)
                self._question = message["text"] if kind == "ask" else None
                self._words = message["words"] if kind == "ask" else []
                self.bar.draw("")
                if kind == "error" and not self._goes_on(message):
                    error = PolarisError(message["code"], message["text"])
                    self._changed(error)
                    self.close()
                self.is_closed = kind != "ask"
                while self._is_unrecorded and self._unchecked:
                    self._unchecked.popleft()()
            self._changed(error)
            self.lock.notify_all()

    def _goes_on(self, error: dict[str, Any]) -> bool:
        """Whether the loop may continue without its node. It may not if a row could then run that must not."""
        options, permit = self._options, self.permit
        if permit:
            is_safe = error["code"] == "UNREACHABLE" and permit["isReplayOver"] and permit["gapMs"] is not None
        else:
            is_safe = error.get("mayGoOn") and options.name is None and options.rate is None
        if not is_safe or options.is_at_most_once:
            return False
        say(f"polaris: {self._title}: Not recorded: {error['text']}. The loop goes on")
        self.permit = {"gapMs": 0, **permit, "matched": sys.maxsize, "claimed": sys.maxsize, "isReplayOver": True}
        self._is_unrecorded = True
        return True

    def _ask(self, request: dict[str, Any], digests: bytes) -> str | None:
        self._question, self._number = None, next(self._link.numbers)
        self._link.calls[self._number] = self
        if self._link.lost is not None:
            self.receive({"type": "error", "code": "UNREACHABLE", "text": self._link.lost, "mayGoOn": True}, bytearray())
        self._link.send({**request, "call": self._number}, digests)
        with self.lock:
            self.lock.wait_for(lambda: self.permit or self._question or self.is_closed)
        return self._question

    def _send(self, *, is_last: bool = False) -> None:
        unsent, now = self.unsent, time.monotonic()
        self.unsent, self._unsent_bytes = collections.defaultdict(list), 0
        self._recent_count *= math.exp(self._reported_at - now)
        self._reported_at = now
        if self.is_closing or self.is_closed or not self.permit:
            return
        if unsent["answered"] and not self._may_record():
            unsent.update(answered=[], lengths=[], answers=[])
        report = {
            "type": "rows",
            "call": self._number,
            "pulled": self.pulled,
            "lines": "\n".join(unsent["lines"]),
            "announced": self._announced,
            "mutated": self._mutations.names(self._answered_count, is_last=is_last) if self._answered_count > 0 else [],
            "classes": dict(unsent["classes"]),
            "drawn": self._mutations.drawn,
            **{field: unsent[field] for field in ("rowFiles", "answerFiles", "answered", "failed", "died")},
        }
        self._link.send(report, *unsent["lengths"], *unsent["answers"])

    def _may_record(self) -> bool:
        for file in self._mutations.files:
            try:
                file.flush()
            # A closed file was flushed, and stdout may be any object.
            except (AttributeError, ValueError):
                pass
            except OSError:
                return False
        # An at-most-once row could not run again.
        return self._options.is_at_most_once or not self.was_signalled()
