"""Ends the run of an unnamed call once its answers are delivered, so that the same call runs anew (src/rerun/unread-result.ts).

A script has delivered them when it exits with 0, so one that is stopped or fails keeps its finished maps. Any other program has delivered
them when it has read them, and so has a script that repeats a call.
"""

from __future__ import annotations

import atexit
from contextlib import suppress
from typing import Any, Callable, Mapping, NamedTuple

from .. import _ending, _program_kind
from .._terminal import say
from ..errors import PolarisError
from ..process_local import ProcessLocal
from .call import Call

UNREAD_LABEL = "polaris-unread"
PENDING_MAX = 10_000
"""A process that never exits stores the oldest marks beyond this number at once."""


class _Mark(NamedTuple):
    job: tuple[str, str]
    store: Callable[[], None] | None
    """This is None once the mark is stored."""


_marks: ProcessLocal[dict[tuple[str, ...], _Mark]] = ProcessLocal(dict)
"""By call, the last job whose answers this script has got."""


class Delivery:
    """The delivery of the answers of one call. Create it before the previous jobs are read."""

    def __init__(self, call: Call) -> None:
        self._key = call.key, call.rows_key, call.archive.version
        self._is_needed = call.run_name is None
        is_repeated = self._is_needed and self._key in _marks.get()
        is_script = self._is_needed and _program_kind.kind(is_at_most_once=call.has_effects, has_own_ports=False) == "script"
        self.waits_for_exit = is_script and not is_repeated
        if is_repeated:
            _store(self._key)
        if self.waits_for_exit:
            _ending.watch()

    def note(self, job: Mapping[str, Any], store: Callable[[], None]) -> None:
        """Notes that the program has got the answers of the job. @param store records that the job is over"""
        if not self._is_needed or job["state"] != "done" or UNREAD_LABEL not in job["labels"]:
            return
        if not self.waits_for_exit:
            return store()
        marks = _marks.get()
        marks[self._key] = _Mark(_stamp(job), store)
        if len(marks) > PENDING_MAX:
            oldest = next(iter(marks))
            with suppress(PolarisError):
                _store(oldest)
            del marks[oldest]

    def note_tolerated(self, store: Callable[[], None]) -> None:
        """Notes that the program has got all answers of a job with failed rows. @param store is called if the script ends well"""
        if self.waits_for_exit and len(_marks.get()) < PENDING_MAX:
            _marks.get()[(*self._key, "tolerated")] = _Mark(("", ""), store)


def is_pending(job: Mapping[str, Any]) -> bool:
    """Whether this script has got the answers of the job."""
    stamp = _stamp(job)
    return any(mark.job == stamp for mark in list(_marks.get().values()))


def store_all() -> None:
    """Stores the marks if the script ends well."""
    with suppress(KeyboardInterrupt):
        for key in list(_marks.get()) if _ending.is_well() else ():
            try:
                _store(key)
            except PolarisError as error:
                return say(f"polaris: the next start will get the same answers unless it has again=True, since {error}")


def forget_all() -> None:
    _marks.get().clear()


def _stamp(job: Mapping[str, Any]) -> tuple[str, str]:
    """The same call gives its job the same id in another folder or cluster."""
    return job["id"], job["createdAt"]


def _store(key: tuple[str, ...]) -> None:
    job, store = _marks.get()[key]
    if store is not None:
        store()
        _marks.get()[key] = _Mark(job, None)


atexit.register(store_all)
