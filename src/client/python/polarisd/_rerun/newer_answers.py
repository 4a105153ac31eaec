"""Keeps `reuse` from going back to an older answer. This is the port of src/client/rerun/newer-answers.ts."""

from __future__ import annotations

from typing import Callable, Sequence

from .facts import Facts, PreviousJob
from .planner import common_ranges


def find_newer_answers(facts: Facts, reused: PreviousJob, digest: Callable[[PreviousJob, Sequence[Sequence[int]]], str | None]) -> PreviousJob | None:
    """Returns a later job that has other answers than `reused` for rows of the call, or may have.

    @param digest digests the answers that a job has for these rows of the call, and returns None if it cannot
    """
    kinds = {change.kind for change in reused.changes}
    if not facts.reuse or reused.comparison is None or reused.shared.done == 0:
        return None
    for later in facts.other_rows:
        if later.created_at <= reused.created_at or later.comparison is None or later.shared.done == 0:
            continue
        if any(change.kind not in (*kinds, "mixed-versions") for change in later.changes):
            continue
        if reused.shared.done_ranges is None or later.shared.done_ranges is None:
            return later
        rows = common_ranges(reused.shared.done_ranges, later.shared.done_ranges)
        if rows and ((newer := digest(later, rows)) is None or newer != digest(reused, rows)):
            return later
    return None
