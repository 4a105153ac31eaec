"""Keeps `reuse` from going back to an older answer. This is the port of src/client/rerun/newer-answers.ts."""

from __future__ import annotations

from typing import Callable, Iterable, Sequence

from .facts import Change, Facts, PreviousJob
from .planner import common_ranges


def find_newer_answers(facts: Facts, reused: PreviousJob, digest: Callable[[PreviousJob, Sequence[Sequence[int]]], str | None]) -> Change | None:
    """Returns the change if later jobs have other answers than `reused` for rows of the call, or may have.

    @param digest digests the answers that a job has for these rows of the call, and returns None if it cannot
    """
    kinds = {change.kind for change in reused.changes}
    if not facts.reuse or reused.comparison is None or reused.shared.done == 0:
        return None
    found: list[PreviousJob] = []
    rerun_at: list[tuple[int, int]] = []
    for later in facts.other_rows:
        if later.created_at <= reused.created_at or later.comparison is None or later.shared.done == 0:
            continue
        if any(change.kind not in (*kinds, "mixed-versions") for change in later.changes):
            continue
        if reused.shared.done_ranges is None or later.shared.done_ranges is None:
            return _change_of(later, None)
        rows = common_ranges(reused.shared.done_ranges, later.shared.done_ranges)
        if rows and ((newer := digest(later, rows)) is None or newer != digest(reused, rows)):
            found.append(later)
            rerun_at += rows
    return _change_of(found[0], None if facts.amend else _joined(rerun_at)) if found else None


def _change_of(later: PreviousJob, rerun_at: Sequence[Sequence[int]] | None) -> Change:
    return Change("newer-answers", f"job {later.id} has newer answers for some rows", rerun_at)


def _joined(ranges: Iterable[tuple[int, int]]) -> list[list[int]]:
    joined: list[list[int]] = []
    for start, end in sorted(ranges):
        if joined and start <= joined[-1][1]:
            joined[-1][1] = max(joined[-1][1], end)
        else:
            joined.append([start, end])
    return joined
