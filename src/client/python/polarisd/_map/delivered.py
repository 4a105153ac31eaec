"""Marks the jobs whose answers a script has got before it exited with 0. Their work is over, so a later call must equal them exactly.

Only an unnamed at-least-once job gets the mark, since it may run again unasked. A script that is stopped marks nothing, and its restart
may differ in what cannot change an answer (same_code.py).
"""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Callable, Mapping

from ..errors import PolarisError
from ..process_local import ProcessLocal
from .script_call import ScriptCall

LABEL = "map-delivered"
"""A cluster has the mark in this label. A local run has it in a file beside the record of opened files, since its node has ended by then."""
SUFFIX = ".delivered"
TIMEOUT_SECONDS = 5.0
"""A cluster that does not answer delays the exit of a script by this much, once."""
PENDING_MAX = 10_000
"""A process that never exits stores the oldest marks beyond this number at once."""

_pending: ProcessLocal[dict[str, tuple[str, Callable[[str], None]]]] = ProcessLocal(dict)
"""By job, the mark and the function that stores it."""


def mark_of(call: ScriptCall) -> str | None:
    """Returns None for a call that needs no mark."""
    code = call.code.normalized
    if code is None or call.run_name is not None or call.is_temporary or call.delivery not in (None, "at-least-once"):
        return None
    return f"{call.archive.version[:16]}-{code.unrenewed}"


def note(id: str, mark: str, store: Callable[[str], None]) -> None:
    """Notes that this process has got the answers of a job."""
    pending = _pending.get()
    pending[id] = mark, store
    if len(pending) > PENDING_MAX:
        with suppress(PolarisError):
            _store(next(iter(pending)))


def pending_mark(id: str) -> str | None:
    return _pending.get().get(id, (None,))[0]


def store_all() -> None:
    """Stores the marks. Without its mark, a job is only continued more readily, and the last line names the difference."""
    with suppress(PolarisError, KeyboardInterrupt):
        for id in list(_pending.get()):
            _store(id)


def allows(mark: str, job: Mapping[str, Any], call: ScriptCall) -> bool:
    """Whether the call equals the one that got the answers. To repair failed rows, it may have a new credential or folder."""
    version, _, unrenewed = mark.partition("-")
    is_renewal = unrenewed != "" and call.code.normalized is not None and call.code.normalized.unrenewed == unrenewed
    return call.archive.version.startswith(version) or (job["state"] != "done" and is_renewal)


def _store(id: str) -> None:
    mark, store = _pending.get().pop(id)
    store(mark)
