"""Bounds the requests that the threads of a client have in progress. It fails queued calls as src/client/transport/call-queue.ts does."""

from __future__ import annotations

import threading
from typing import Callable, TypeVar

from .errors import PolarisError

T = TypeVar("T")

RUNNING_MAX = 64
"""Enough requests to fill the leader's commits, and a small part of the connections that a node accepts."""
_OUTAGE = ("UNREACHABLE", "TIMED_OUT", "NO_LEADER", "OUTCOME_UNKNOWN", "STOPPING")
"""A call that ends with one of these errors has found no working cluster."""


class CallQueue:
    """Further calls wait for their turn. A call that the queue rejects was never sent."""

    def __init__(self) -> None:
        self._turns = threading.Semaphore(RUNNING_MAX)
        self._last_answer = object()
        """Replaced at each answer. Unlike a counter, it needs no lock."""
        self.outage: PolarisError | None = None
        """The error of the last call that found no working cluster, while no other call had an answer."""

    def run(self, call: Callable[[], T], hasty_seconds: float | None = None) -> T:
        """`hasty_seconds` is a time limit below the usual one. It also limits the wait, and such a call's failure says nothing about the others."""
        outage = self.outage
        if not self._turns.acquire(timeout=hasty_seconds):
            raise PolarisError("TIMED_OUT", "earlier requests took all the time", retryable=True)
        try:
            self.require_no_outage_since(outage)
            return self._observed(call, hasty_seconds is not None)
        finally:
            self._turns.release()

    def require_no_outage_since(self, before: PolarisError | None) -> None:
        """Fails a call that was queued when `outage` was `before`. Otherwise each would use up its own time limit, one group after the other."""
        outage = self.outage
        if outage is None or outage is before:
            return
        code = "NO_LEADER" if outage.code == "OUTCOME_UNKNOWN" else outage.code
        raise PolarisError(code, f"the request was not sent, because an earlier one has failed with {outage.code}", retryable=True) from outage

    def _observed(self, call: Callable[[], T], is_hasty: bool) -> T:
        answer_before, outage_before = self._last_answer, self.outage
        try:
            result = call()
        except PolarisError as error:
            if error.code not in _OUTAGE:
                self._last_answer = object()
            elif self._last_answer is answer_before and self.outage is outage_before and not is_hasty:
                self.outage = error
            raise
        self._last_answer = object()
        return result
