"""Reads the answers of a `map` in order, and finds out why a row has none.

Invariants: the nth value is the answer or the failure of the nth row; an iteration that ends without an error has yielded all;
the last page is yielded once the job has ended, and not if the job is in doubt.
"""

from __future__ import annotations

import base64
import functools
import json
import re
import time
from bisect import bisect_left
from contextlib import suppress
from typing import Any, Callable, Iterator, Mapping, Sequence

from ._arrow.reader import Unsupported
from ._buffers import ReadBuffer
from ._item_arrow import answer_batches
from ._item_text import decode, unpack
from .errors import PolarisError, RowFailed
from .tables import ARROW, LINES
from .tagged import from_json
from .transport import SILENCE_SECONDS, Nodes

LOOK_SECONDS = 0.25
FIRST_END_LOOK_SECONDS = 0.002
"""A job usually ends within milliseconds of its last answer."""
AMEND_ADVICE = "If you change the code, pass amend=True to keep the answers so far"
STUCK_LOOKS = 2
"""Polls that must find the job stuck. One is not enough: an answer may be committed between the request for it and the poll of the job."""
AWAITED_PAUSES = ("by request", "until its outputs are merged")
"""The reasons of a pause that an operator or the leader will end."""
FAILURE_ROWS = 1000
"""Failures and tracebacks are fetched for this many rows at once, since a node reads the whole log for each request."""
UNCERTAIN = "it may or may not have run; `job logs` has the cause, and retry(id, uncertain=True) runs it again"
_TRACE_HEAD = re.compile(r"points? (\d+)(?::(\d+))?: (.*)")


def pages(
    nodes: Nodes, id: str, items: Sequence[str], return_exceptions: bool, on_end: Callable[[Mapping[str, Any]], None], *, is_stuck: bool = False
) -> Iterator[list[Any]]:
    """Yields the answers in pages. A page is empty while the job makes no progress.

    @param on_end gets the job before the last page, which has only the last answer
    @param is_stuck if true, the first request does not wait
    @raises RowFailed, PolarisError
    """
    left = len(items)
    for page in _pages(nodes, id, items, return_exceptions, is_stuck):
        left -= len(page)
        if left == 0:
            job = _ended(nodes, id)
            yield page[:-1]
            on_end(job)
        yield page[-1:] if left == 0 else page


def _ended(nodes: Nodes, id: str) -> Mapping[str, Any]:
    """Waits for the end of a job that has all answers, since the next call would join a job that still runs."""
    pause = FIRST_END_LOOK_SECONDS
    while not is_stalled(job := nodes.call("GET", f"/v1/jobs/{id}", patient=True).json()) and job["reason"] != "by request":
        time.sleep(pause)
        pause = min(2 * pause, LOOK_SECONDS)
    # An uncertain row has been reported in its place.
    if job["state"] == "done" and job.get("succeeded") is False and job["progress"]["uncertain"] == 0:
        raise PolarisError("WRONG_STATE", f"job {id} is done, but has not succeeded: {'; '.join(job.get('flaws', ()))}. Pass again=True to run all rows")
    return job


def _pages(nodes: Nodes, id: str, items: Sequence[str], return_exceptions: bool, is_stuck: bool) -> Iterator[list[Any]]:
    failures = _Failures(nodes, id, items)
    buffer = ReadBuffer()
    index = stuck = 0
    while index < len(items):
        if (failure := failures.known(index)) is not None:
            if not return_exceptions:
                raise failure
            index, stuck = index + 1, 0
            yield [failure]
            continue
        query = {"from": index or None, "rest": is_stuck or stuck > 0 or None}
        is_stuck = False
        values = _page(nodes, id, query, index, buffer)
        index += len(values)
        yield values
        if values:
            stuck = 0
            continue
        job = nodes.call("GET", f"/v1/jobs/{id}", patient=True).json()
        failures.fetch(index)
        if failures.known(index) is not None:
            continue
        if return_exceptions and job["controls"].get("parallel") is None and re.match(r"its first \d+ tasks failed", job["reason"] or ""):
            # The caller expects failures. A job that tolerates all is exempt from this pause once it has a `parallel`.
            slots = sum(worker["slots"] for worker in nodes.call("GET", "/v1/workers").json()["workers"])
            nodes.call("PATCH", f"/v1/jobs/{id}", {"options": {"parallel": job["controls"]["maxConcurrency"] or max(1, slots)}})
            nodes.call("POST", f"/v1/jobs/{id}/resume")
            is_stuck = True
            continue
        stuck = stuck + 1 if is_stalled(job) else 0
        if stuck >= STUCK_LOOKS:
            raise failures.of_stalled(job, index)
        time.sleep(LOOK_SECONDS)


def _page(nodes: Nodes, id: str, query: Mapping[str, Any], index: int, buffer: ReadBuffer) -> list[Any]:
    """Returns the answers of consecutive rows from `index` on."""
    fetch = functools.partial(nodes.call, "GET", f"/v1/jobs/{id}/result/page", query=query, timeout=SILENCE_SECONDS, long=True, patient=True)
    with suppress(Unsupported):
        return fetch(headers={"Accept": ARROW}, parse=lambda response: _values(answer_batches(response, buffer), index)).body
    rows = map(json.loads, fetch(headers={"Accept": LINES}).body.splitlines())
    return _values(([[row["point"]], [row["answer"]], [base64.b64decode(row.get("buffers") or "")]] for row in rows), index)


def _values(batches: Iterator[list[list[Any]]], index: int) -> list[Any]:
    values: list[Any] = []
    for points, texts, buffers in batches:
        # A page passes over failed points, and may begin with rows that are known.
        start = end = bisect_left(points, index)
        while end < len(points) and points[end] == index:
            end, index = end + 1, index + 1
        if any(buffers):
            values += map(decode, texts[start:end], buffers[start:end])
        else:
            # One call for all texts is several times faster if they are short.
            values += from_json(f"[{','.join(texts[start:end])}]")
    return values


def is_stalled(job: Mapping[str, Any]) -> bool:
    """Whether the job gets no more answers unless it is changed."""
    return job["state"] in ("done", "failed", "cancelled") or (job["state"] == "paused" and job["reason"] not in AWAITED_PAUSES)


class _Failures:
    def __init__(self, nodes: Nodes, id: str, items: Sequence[str]) -> None:
        self._nodes, self._id, self._items = nodes, id, items
        self._rows = range(0)
        self._errors: dict[int, str] = {}
        self._traces: dict[int, list[str]] | None = None

    def fetch(self, index: int) -> None:
        self._rows, self._traces = range(index, min(index + FAILURE_ROWS, len(self._items))), None
        found = json.loads(self._get("failures", {}))
        self._errors = {row: one["error"] for one in found["failed"] for row in self._within(one["start"], one["end"])}
        # A later row that is uncertain may have an answer all the same.
        if any(one["start"] <= index < one["end"] for one in found["uncertain"]):
            self._errors.setdefault(index, UNCERTAIN)

    def known(self, index: int) -> RowFailed | None:
        return self._failure(index, self._errors[index]) if index in self._errors else None

    def of_stalled(self, job: Mapping[str, Any], index: int) -> PolarisError:
        reason = "" if job["reason"] is None else f": {job['reason']}"
        trace = self._failure(index, "").traceback
        return PolarisError("WRONG_STATE", f"job {self._id} is {job['state']} without an answer for row {index}{reason}\n\n{trace}".rstrip())

    def _failure(self, index: int, error: str) -> RowFailed:
        if self._traces is None:
            self._traces = {}
            # The error is worth having without its traceback, as for a token that may not read logs.
            with suppress(PolarisError):
                self._traces = self._read_traces()
        return RowFailed(self._id, index, unpack(self._items[index]), error, "\n".join(self._traces.get(index, ())))

    def _read_traces(self) -> dict[int, list[str]]:
        """Reads the tracebacks from the job's log, where each follows the points of its call. The last attempt's traceback wins."""
        traces: dict[int, list[str]] = {}
        by_epoch: dict[int, list[str]] = {}
        lines = map(json.loads, filter(None, self._get("logs", {"Accept": LINES}).splitlines()))
        for line in sorted((line for line in lines if line["stream"] == "log"), key=lambda line: line["epoch"] or 0):
            if head := _TRACE_HEAD.match(line["text"]):
                trace = by_epoch[line["epoch"]] = [head[3]]
                traces.update(dict.fromkeys(self._within(int(head[1]), int(head[2] or int(head[1]) + 1)), trace))
            else:
                by_epoch.get(line["epoch"], []).append(line["text"])
        return traces

    def _within(self, start: int, end: int) -> range:
        return range(max(start, self._rows.start), min(end, self._rows.stop))

    def _get(self, what: str, headers: Mapping[str, str]) -> bytes:
        query = {"range": f"{self._rows.start}:{self._rows.stop}"}
        return self._nodes.call("GET", f"/v1/jobs/{self._id}/{what}", query=query, headers=headers, patient=True).body
