"""Context: what a function that was sent with a job sees of its call."""

from __future__ import annotations

import os
import queue
import sys
import threading
from typing import TYPE_CHECKING, Any, Mapping

from .._buffers import Buffers
from ..errors import NonRetryable
from ..spending import Taken, Taker, Units, new_turn, stop_error
from .channel import Channel

if TYPE_CHECKING:
    from concurrent.futures import Future


def _idempotency_key(order: Mapping[str, Any], point: int, end: int | None) -> str:
    """Returns the idempotency key of a call. Rows that an earlier job has begun keep its key. A chunk does so only if all its rows do."""
    job, shift = order["job"], 0
    for kept in order.get("keptKeys", ()):
        if kept["start"] <= point and (end or point + 1) <= kept["end"]:
            job, shift = kept["job"], kept["from"] - kept["start"]
    if end is None:
        return f"{job}/{point + shift}"
    # An earlier chunk with the same edges had more rows than one that spans done rows.
    count = order["end"] - order["start"]
    return f"{job}/{point + shift}-{end + shift}" + ("" if count == end - point else f"/{count}")


_FIELDS = ("job", "attempts", "params", "point", "end", "idempotency_key", "slot", "stopped", "log", "secret")
"""The members by which a stand-in is recognised. `take` is not among them, since arrays and data frames have one."""
_TEXT = "<polarisd.Context>"
_MISTAKE = "its parameter `context`, or a second one without a default, gets the context of Polaris. Give that parameter a default other than None"


class Context(Taker):
    """Describes the current call. A function gets it as its parameter `context`, or as a second parameter without a default."""

    def __init__(self, channel: Channel, order: Mapping[str, Any], stop: threading.Event, params: dict[str, Any], point: int, end: int | None) -> None:
        points, at = order.get("points"), point - order["start"]
        if points is not None:
            # The series spans done rows, so its start and its end only count its own rows.
            point, end = points[at], None if end is None else points[-1] + 1
        self.job: str = order["job"]
        """Id of the job."""
        self.attempts: int = order["attempts"]
        """The number of earlier failed attempts at these points."""
        self.params = params
        self.point = point
        """The point of the call; the first one of a chunk."""
        self.end = point + 1 if end is None else end
        """The end of the call's range of points, exclusive."""
        self.idempotency_key: str = order["keys"][at] if "keys" in order else _idempotency_key(order, point, end)
        """A key that is the same in every attempt at these points."""
        self._channel, self._stop, self._series = channel, stop, order["id"]
        self._has_seen_stop = False
        self._was_text = False

    def __repr__(self) -> str:
        self._was_text = True
        return _TEXT

    def __format__(self, spec: str) -> str:
        """Fails the call, since the text may go into a prompt or a path, where no check of the answer would find it.

        @raises NonRetryable
        """
        raise NonRetryable(f"the function formats {_TEXT} as text: {_MISTAKE}. To log the context, format it with !r")

    def _refuse_in(self, answer: object, buffers: Buffers) -> None:
        """Refuses an answer that contains the context as text.

        @param answer in the form in which it is sent
        @raises NonRetryable
        """
        if self._was_text and _TEXT[1:-1].lower() in repr([answer, buffers.parts]).lower():
            raise NonRetryable(f"the answer of the function has {_TEXT} as text: {_MISTAKE}")

    @property
    def slot(self) -> int:
        """The number of this process among those of the job on its worker, from 0. An import finds it in POLARIS_SLOT."""
        return int(os.environ["POLARIS_SLOT"])

    @property
    def stopped(self) -> bool:
        """Whether the function should return early. Once it has read True, its call does not count as done, whatever it returns."""
        self._has_seen_stop = self._has_seen_stop or self._stop.is_set()
        return self._has_seen_stop

    def log(self, text: object) -> None:
        """Writes a line for `polaris job logs`."""
        if self._channel.is_forked:
            print(text, file=sys.stderr)
        else:
            self._channel.send({"type": "log", "text": str(text)})

    def secret(self, name: str) -> str:
        """Returns a secret from the worker's rules file, or raises LookupError. The log and errors show its value as `***`."""
        if self._channel.is_forked:
            raise LookupError(f'read the secret "{name}" before the process is forked')
        replies: queue.SimpleQueue[dict[str, Any]] = queue.SimpleQueue()
        self._channel.ask({"type": "secret", "name": str(name)}, replies.put)
        reply = replies.get()
        if "error" in reply:
            raise LookupError(reply["error"])
        return reply["value"]

    def _request(self, estimate: Units) -> Future[Taken]:
        if self._channel.is_forked:
            raise RuntimeError("take before the process is forked")
        turn = new_turn()

        def replied(reply: dict[str, Any]) -> None:
            def tell(**fields: Any) -> None:
                if not self._channel.is_forked:
                    self._channel.send({**fields, "id": self._series, "question": reply["question"]})

            if "isStopped" in reply:
                self._has_seen_stop = True
                turn.set_exception(stop_error())
            elif "error" in reply:
                turn.set_exception(ValueError(reply["error"]))
            else:
                turn.set_result(Taken(lambda cost: tell(type="settle", cost=cost), lambda seconds: tell(type="refused", seconds=seconds)))

        self._channel.ask({"type": "take", "id": self._series, "estimate": estimate}, replied)
        return turn
