"""What the cluster answers, as it is in JSON. All fields of all answers are in /openapi.json of each node."""

from __future__ import annotations

from typing import Any, Dict, List, Optional, TypedDict


class Progress(TypedDict):
    """The progress of a job. All fields but the last four count points."""

    total: int
    done: int
    failed: int
    uncertain: int
    leased: int
    pending: int
    reexecuted: int
    ratePerSecond: Optional[float]
    etaSeconds: Optional[float]
    etaLowSeconds: Optional[float]
    etaHighSeconds: Optional[float]


class Job(TypedDict):
    """A job. `state` is pending, running, paused, done, failed or cancelled; `reason` says why it is paused or failed.

    A job that has ended also has `succeeded`. If it is done without success, `flaws` lists why.
    """

    id: str
    name: str
    title: Optional[str]
    labels: Dict[str, str]
    start: int
    end: int
    metadata: Dict[str, Any]
    input: Optional[Dict[str, Any]]
    options: Dict[str, Any]
    traceparent: Optional[str]
    controls: Dict[str, Any]
    state: str
    reason: Optional[str]
    progress: Progress
    run: int
    createdAt: str
    startedAt: Optional[str]
    finishedAt: Optional[str]


Rows = List[Dict[str, Any]]
