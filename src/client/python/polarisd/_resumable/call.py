"""Call: the rows of one `map`, from their source to the script. A row is pulled, matched by the node, and then replayed or taken by
the pool. Its outcome is kept until the script reads it.

The script's thread pulls and reads, and any thread may take and settle. The state that they share is under the recorder's lock.

Invariants: an answer is encoded before the script sees it · the last answer is read only when all of them are durable · a lazy call
has at most `buffersize` rows that were pulled and not read, and one chunk more.
"""

from __future__ import annotations

import collections
import hashlib
import heapq
import math
import threading
import time
from contextlib import suppress
from itertools import repeat
from multiprocessing.reduction import ForkingPickler
from typing import Any, Callable, Iterator, Mapping, NamedTuple, Sequence

from .._pool_chunks import Chunk, pop_chunk
from .._terminal import say
from ..errors import PolarisError
from . import answers, program, terminal
from .digests import PLAIN
from .mutations import Mutations
from .options import Options, Work
from .recorder import UNCERTAIN, Recorder
from .row_names import RowNames

PULL_SECONDS = 0.05
"""A pull that takes longer marks the source as slow. The available answers are then read before the next pull."""
BACKOFF_SECONDS = 0.5
"""The delay before the second attempt. It doubles with each further one, as that of a job does."""
NOTED_FILES_MAX = 200_000
"""This has the same meaning as in the protocol."""
GOES_ON = "With return_exceptions=True the loop goes on"
PICKLED_BYTES = 64 << 20
"""Each pickle of a chunk has what its rows share, so a lazy call keeps fewer rows if their pickles exceed this size."""


class Outcome(NamedTuple):
    """The answers of consecutive rows, or the error that one row raises."""

    start: int
    values: list[Any]
    error: BaseException | None

    def result(self) -> list[Any]:
        if self.error is not None:
            raise self.error
        return self.values


class Call:
    """The state of one `map`, shared by the script and the pool. @raises PolarisError"""

    def __init__(self, work: Work, options: Options) -> None:
        self.work, self.options = work, options
        self.read_count = 0
        self.wake_pool = threading.Event()
        self._wake_script = threading.Event()
        self._error: BaseException | None = None
        self._pulled: collections.deque[Chunk] = collections.deque()
        self._ready: collections.deque[Chunk] = collections.deque()
        self._suspects: list[tuple[int, int, Chunk]] = []
        """A heap of the rows that were in progress when processes of earlier runs died, ordered by the number of deaths."""
        self._outcomes: collections.OrderedDict[int, Outcome] = collections.OrderedDict()
        self._retries: list[tuple[float, int, Chunk]] = []
        """A heap of the rows that wait for their next attempt, ordered by due time."""
        self._ended_count = self._running_count = 0
        self._has_failed = self._is_alone = self._is_slow = False
        self._limit = work.source.buffersize or 0
        self._is_exhausted = self._limit == 0
        self._names = names = RowNames(work, options)
        self.title = names.identity.title
        self._mutations = Mutations(names.identity, names.first.clients, work.arguments(work.source.rows[:1])[0], is_in_process=work.is_in_process)
        kind = program.kind(is_at_most_once=options.is_at_most_once, has_own_ports=work.has_own_ports)
        self.recorder = Recorder(self.title, kind, options, self._mutations, self._changed)
        self._open()

    @property
    def left(self) -> int:
        """The number of rows that were pulled and have not ended."""
        return self.recorder.pulled - self._ended_count

    @property
    def _may_be_last(self) -> bool:
        return self.left == 0 and len(self._outcomes) == 1 and not (self._is_exhausted or self.recorder.is_stopped)

    # ---- the side of the pool ----

    def take(self, count: int = 1) -> list[Chunk]:
        """Returns at most `count` chunks that may begin now."""
        recorder, ready = self.recorder, self._ready
        chunks: list[Chunk] = []
        with recorder.lock:
            if not recorder.replays:
                self._make_ready(recorder.permit["matched"])
            while self._retries and self._retries[0][0] <= time.monotonic():
                ready.appendleft(heapq.heappop(self._retries)[2])
            if self._suspects and self.left == len(self._suspects):
                self._free_suspect()
            size = self.work.sizer.size(self.left)
            while ready and len(chunks) < count and not (self._is_alone and self._running_count > 0):
                rows = ready[0].rows[:size]
                if not recorder.admit(rows, min(rows.start + size * (count - len(chunks)), ready[-1].rows.stop)):
                    break
                chunks.append(pop_chunk(ready, size))
                self._running_count += 1
                if self._mutations.wants_sample:
                    self._mutations.begins(rows.start, self.work.arguments(chunks[-1].items))
        return chunks

    def settle(self, chunk: Chunk, values: list[Any], errors: Mapping[int, BaseException]) -> None:
        """Records the outcome of a chunk.

        @param errors keyed by index in `values`
        """
        start, given = chunk.rows.start, self._live_rows(chunk)
        with self.recorder.lock:
            self._running_count -= 1
            self._is_alone = False
            first = 0
            for at in [*errors, len(values)]:
                if at > first:
                    encoded = answers.encode(self.title, start + first, values[first:at], given and given[first:at])
                    self._mutations.ended(start + first, given[first:at] if given else (), encoded.restored)
                    self.recorder.answered(start + first, encoded)
                    self._publish(start + first, values[first:at])
                if at in errors:
                    self._attempt_failed(chunk.part(at, at + 1), errors[at])
                first = at + 1

    def died(self, chunks: list[Chunk]) -> None:
        """Records that a process of the pool has died while these chunks were in progress."""
        if not chunks or self.recorder.was_signalled():
            return
        with self.recorder.lock:
            self.recorder.unsent["died"] += [(chunk.rows.start, chunk.rows.stop) for chunk in chunks]
        shown = ", ".join(chunk.name for chunk in chunks[: 2 * self.work.sizer.width])
        say(f"polaris: {self.title}: a process of the pool has died during {shown}. The next run does the other rows first")

    def stop(self, error: BaseException | None = None) -> None:
        """Prevents further rows from starting. Rows in progress are still recorded until the recorder is closed."""
        with self.recorder.lock:
            self.recorder.is_stopped = True
            self._changed(error)
            self.recorder.lock.notify_all()

    def wait(self, event: threading.Event, seconds: float) -> None:
        """Waits for the event or the timeout. Returns early when the rate allows the next row, or a retry may be due."""
        if self._retries:
            seconds = min(seconds, BACKOFF_SECONDS / 10)
        if self._ready and self.recorder.permit["gapMs"]:
            seconds = min(seconds, max(0.005, self.recorder.due_at - time.monotonic()))
        event.wait(seconds)
        event.clear()

    # ---- the side of the script ----

    def read(self, is_ordered: bool, deadline: float = math.inf, rounds: Iterator[bool] | None = None) -> Outcome | None:
        """Returns the next outcome, or None after the last row.

        @param rounds does a step of the pool's work in this thread, and yields whether there was any
        @raises Late, the error of the source, or the error that stopped the call
        """
        recorder, outcomes = self.recorder, self._outcomes

        def is_there() -> bool:
            return self.read_count in outcomes if is_ordered else bool(outcomes)

        try:
            while True:
                self.pull(self.read_count, is_there)
                with recorder.lock:
                    # A script may never ask for what follows the last answer, as with `zip`, so the end is looked for first.
                    if self._may_be_last:
                        continue
                    is_settled = self._is_exhausted and self.left == 0
                    if is_settled and len(outcomes) <= 1:
                        recorder.wait_closed()
                        # The node reports lost files when the call closes.
                        if isinstance(self._error, PolarisError) and self._error.code == "FAILED_RANGES":
                            raise self._error
                    if is_there():
                        outcome = outcomes.pop(self.read_count) if is_ordered else outcomes.popitem(last=False)[1]
                        self.read_count += len(outcome.values)
                        return outcome
                    if is_settled:
                        self.work.source.raise_error()
                        return None
                    if self._error is not None or recorder.is_closing:
                        raise self._error or ValueError(f"the pool was terminated before {self.title} had all its answers")
                if (seconds := deadline - time.monotonic()) <= 0:
                    raise Late
                recorder.bar.is_waiting = True
                if rounds is None or not next(rounds, True):
                    self.wait(self._wake_script, min(seconds, 60))
        except KeyboardInterrupt:
            recorder.is_interrupted = True
            raise
        finally:
            recorder.bar.is_waiting = False
            recorder.bar.clear()

    def read_all(self, *, stops_at_error: bool, rounds: Iterator[bool] | None = None) -> list[Any]:
        """Returns all answers in order. @raises the error that happened first"""
        outcomes = []
        while outcome := self.read(False, rounds=rounds):
            if stops_at_error:
                outcome.result()
            outcomes.append(outcome)
        for outcome in outcomes:
            outcome.result()
        return [value for outcome in sorted(outcomes) for value in outcome.values]

    def finish(self, *, pulls: bool) -> None:
        """Waits for the rows without reading their answers.

        @param pulls whether to pull the remaining rows of a lazy source too
        """
        while not self.recorder.is_closing and (pulls or self.left > 0):
            self.pull(self._ended_count if pulls else -self._limit)
            self.wait(self._wake_script, PULL_SECONDS)
        if self.recorder.is_closing:
            self.recorder.wait_closed()

    def pull(self, passed: int, has_answer: Callable[[], bool] = bool) -> None:
        """Fills the buffer with the rows after the first `passed`, and loads the replays."""
        recorder, began = self.recorder, time.monotonic()
        try:
            while not (self._is_exhausted or recorder.is_stopped):
                held = recorder.pulled - passed
                is_full = held > 0 and held + self.work.sizer.size(self._limit) > self._limit
                if (is_full or (self._is_slow and has_answer())) and not self._may_be_last:
                    break
                self._pull_chunk()
                self._load_replays()
                self._is_slow = time.monotonic() - began > PULL_SECONDS
            self._load_replays()
        except BaseException as error:
            # Rows are lost, or Ctrl-C has ended their generator. The call must not go on and count as complete.
            self.stop(error)
            recorder.replays.clear()
            raise
        if recorder.pulled > recorder.permit["matched"] and not has_answer():
            recorder.report(at_once=True)

    def _open(self) -> None:
        names, rows = self._names, self.work.source.rows
        request = {**names.identity.fields, "width": self.work.sizer.width, "rows": "", "total": None, "rowFiles": names.files(rows, 0)}
        request["outputs"] = self._mutations.outputs
        if self._is_exhausted:
            request.update(rows=hashlib.sha256(names.first_lines).hexdigest(), total=len(rows))
            self._pulled.append(Chunk(range(len(rows)), rows, 0))
            self.recorder.pulled = len(rows)
        try:
            functions = [self.work.function, self.work.setup, *names.first.functions.values()]
            self.recorder.open(request, names.first_lines, functions, lambda: self.work.arguments(rows))
            if self._error is not None:
                raise self._error
            self._load_replays()
        except BaseException:
            self.recorder.close()
            raise

    def _pull_chunk(self) -> None:
        work, recorder, start = self.work, self.recorder, self.recorder.pulled
        rows = block = work.source.pull(start, work.sizer.size(self._limit))
        lines, classes = self._names.describe(rows)
        paths = [] if recorder.permit["isReplayOver"] and start >= NOTED_FILES_MAX else self._names.files(rows, start)
        # The pool reports a row that has no pickle.
        with suppress(Exception):
            if work.pickles and type(rows) is list and not PLAIN.issuperset(map(type, rows)):
                block = bytes(ForkingPickler.dumps(rows))
                self._limit = min(work.source.buffersize or 0, len(rows) * max(4 * work.sizer.width, PICKLED_BYTES // len(block)))
        with recorder.lock:
            if not rows:
                self._is_exhausted = True
                return self._close_if_settled()
            recorder.pulled += len(rows)
            recorder.unsent["lines"].append(lines)
            recorder.unsent["rowFiles"] += paths
            recorder.unsent["classes"] += classes.items()
            self._pulled.append(Chunk(range(start, recorder.pulled), block, start))
            if not self._ready:
                self.wake_pool.set()

    def _load_replays(self) -> None:
        while self.recorder.replays:
            with self.recorder.lock:
                ranges, body = self.recorder.replays[0]
                recorded = _split(memoryview(body), sum(end - start for start, end in ranges))
                for start, end in ranges:
                    self._make_ready(start)
                    while self._pulled and (count := end - self._pulled[0].rows.start) > 0:
                        self._replay(pop_chunk(self._pulled, count), recorded)
                # No row begins while a replay is queued, so one that is interrupted lets no done row run.
                self.recorder.replays.popleft()
            self.wake_pool.set()

    def _replay(self, chunk: Chunk, recorded: Iterator[Any]) -> None:
        values: list[Any] = []
        for number, row, encoded in zip(chunk.rows, self._live_rows(chunk) or repeat(None), recorded):
            why = "was not recorded"
            try:
                if type(encoded) is not int:
                    values.append(answers.decode(encoded, row))
                    continue
            except Exception as error:
                why, encoded = f"cannot be loaded ({answers.error_text(error)})", 0
            self._publish_replayed(number - len(values), values)
            values, single = [], chunk._replace(rows=range(number, number + 1))
            if encoded < UNCERTAIN:
                heapq.heappush(self._suspects, (UNCERTAIN - encoded, number, single))
            elif self.options.is_at_most_once:
                state = "may have had its effect in an earlier run" if encoded == UNCERTAIN else f"is done (though its answer {why})"
                self._fail(number, PolarisError("FAILED_RANGES", f"row {number} of {self.title} {state}, so it is not repeated. {GOES_ON}"))
            else:
                terminal.say_once(f"replay {self.title}", f"{self.title}: the answer of row {number} {why}, so such rows run again")
                self._ready.append(single)
        self._publish_replayed(chunk.rows.stop - len(values), values)

    def _publish_replayed(self, start: int, values: list[Any]) -> None:
        self.recorder.report_files(start, values)
        self._publish(start, values)

    def _make_ready(self, end: int) -> None:
        while self._pulled and (count := end - self._pulled[0].rows.start) > 0:
            self._ready.append(pop_chunk(self._pulled, count))

    def _free_suspect(self) -> None:
        """Releases a row that may have killed its process, to run alone. It could block a lazy call's further rows, so every second run skips it there."""
        deaths, number, chunk = heapq.heappop(self._suspects)
        if self._is_exhausted or deaths % 2 == 1:
            self._is_alone = True
            return self._ready.append(chunk)
        why = f"{chunk.name} of {self.title} has crashed its process, so this run skips it. {GOES_ON}"
        self.recorder.unsent["died"].append((number, number + 1))
        self.recorder.unsent["failed"].append((number, "it has crashed its process", True))
        self._fail(number, PolarisError("FAILED_RANGES", why))
        self.wake_pool.set()

    def _live_rows(self, chunk: Chunk) -> Sequence[Any] | None:
        return self.work.arguments(chunk.items) if self.work.is_in_process else None

    def _attempt_failed(self, chunk: Chunk, error: BaseException) -> None:
        number = chunk.rows.start
        self._mutations.failed(number)
        is_final = chunk.attempt >= self.options.attempts or not isinstance(error, Exception)
        self.recorder.unsent["failed"].append((number, answers.error_text(error), is_final))
        if is_final:
            self._fail(number, error)
        else:
            delay = min(BACKOFF_SECONDS * 2 ** (chunk.attempt - 1), 60 * BACKOFF_SECONDS)
            heapq.heappush(self._retries, (time.monotonic() + delay, number, chunk._replace(attempt=chunk.attempt + 1)))

    def _fail(self, number: int, error: BaseException) -> None:
        self._has_failed = True
        self._publish(number, [error], None if self.options.return_exceptions and isinstance(error, Exception) else error)

    def _publish(self, start: int, values: list[Any], error: BaseException | None = None) -> None:
        if values:
            self._outcomes[start] = Outcome(start, values, error)
            self._ended_count += len(values)
            self._close_if_settled()
            self._wake_script.set()

    def _close_if_settled(self) -> None:
        if self._is_exhausted and self.left == 0:
            self.recorder.close(is_complete=not self._has_failed and self.work.source.error is None)

    def _changed(self, error: BaseException | None) -> None:
        self._error = self._error or error
        self.wake_pool.set()
        self._wake_script.set()


class Late(Exception):
    """No answer came before the deadline. Each pool has its own error for that."""


def _split(body: memoryview, count: int) -> Iterator[memoryview | int]:
    """Yields each answer of a replay, or its negative length."""
    offset = 4 * count
    for length in body[:offset].cast("i"):
        yield length if length < 0 else body[offset : offset + length]
        offset += max(length, 0)
