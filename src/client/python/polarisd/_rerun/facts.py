"""The input and the output of the planner. src/client/rerun/facts.ts describes each field."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, Mapping, NamedTuple, Sequence


class Change(NamedTuple):
    kind: str
    text: str = ""
    """Messages name the change with this clause."""
    rerun_at: Sequence[Sequence[int]] | None = None


class Comparison(NamedTuple):
    done: int
    begun: int
    is_repair: bool
    rows: int
    done_ranges: Sequence[Sequence[int]] | None
    begun_ranges: Sequence[Sequence[int]] = ()


@dataclass(eq=False)
class PreviousJob:
    id: str
    created_at: str
    state: str
    done: int
    failed: int
    uncertain: int
    has_effects: bool
    is_handed_over: bool
    changes: Sequence[Change]
    absent_rows: int = 0
    is_ending: bool = False
    is_latest: bool = False
    is_aside: bool = False
    is_read_only: bool = False
    is_compared: bool = False
    comparison: Comparison | None = None
    """This is None until the rows were compared, and if they cannot be."""
    json: Mapping[str, Any] = field(default_factory=dict)
    """The front end acts on the whole job. The planner does not read it."""

    @property
    def rerun_at(self) -> Sequence[Sequence[int]] | None:
        """The done rows that run again if the job is reused. Rows with effects never do."""
        if self.has_effects:
            return None
        return next((change.rerun_at for change in self.changes if change.kind == "newer-answers"), None)

    @property
    def shared(self) -> Comparison:
        assert self.comparison is not None, "the rows of the job were compared"
        return self.comparison


class Facts(NamedTuple):
    front_end: str
    again: bool
    amend: bool
    reuse: bool
    is_named: bool = False
    own: PreviousJob | None = None
    other_fields: Sequence[PreviousJob] = ()
    other_rows: Sequence[PreviousJob] = ()
    is_latest_removed: bool = False
    other_call: PreviousJob | None = None
    """The planner does not read this. `MapFacts` in src/client/map/previous-jobs.ts describes it."""


class Repetition(NamedTuple):
    job: PreviousJob
    rows: int


class Decision(NamedTuple):
    action: str
    """One of compare, refuse, print, continue, reuse and start-over."""
    reason: str = ""
    job: PreviousJob | None = None
    change: Change | None = None
    jobs: Sequence[PreviousJob] = ()
    """The jobs whose rows the action `compare` asks to compare."""
    repeated: Repetition | None = None
