"""Where the jobs of a call are. This class is a cluster as `PolarisClient.map` sees it; _map/ has those of `polarisd.map`."""

from __future__ import annotations

import logging
from functools import partial
from typing import Any, Callable, Mapping, NamedTuple, Sequence

from .._job_client import JobClient
from ..code._fingerprint import LABEL_DIGITS
from ..errors import _ignoring
from ..transport import Nodes
from . import delivered
from .call import CALL_LABEL, ROWS_LABEL, Call, derived_id

JOBS_SEEN = 20
"""This many jobs are listed for one label, as in src/rerun/map/map-history.ts."""
MARK_SECONDS = 30.0
"""A cluster that does not answer delays the exit of a script by this much, once. That outlasts the election of a leader."""
LOG = logging.getLogger("polarisd")


class Change(NamedTuple):
    kind: str
    """A `ChangeKind` of src/rerun/facts.ts."""
    text: str
    """Messages name the change with this clause."""


class Backend:
    owns_jobs = False
    """Whether a call pauses its job when it stops. The next one then resumes or replaces that job."""
    is_local = False
    has_forgotten_ids = False
    """Whether the call has had jobs whose ids are free again."""
    packs_values = False
    """Whether a new job stores long values as raw bytes. Other programs may read the results of a cluster's jobs, and expect JSON."""

    def __init__(self, call: Call, client: JobClient) -> None:
        self.call, self.client = call, client

    def options(self) -> dict[str, Any]:
        """Returns the options for a job that is continued or reused. A call that owns its jobs lifts the limits which it leaves out."""
        return {**({"parallel": None, "maxConcurrency": None} if self.owns_jobs else {}), **self.call.fields["options"]}

    def jobs_of(self, label: str, key: str) -> Sequence[Mapping[str, Any]]:
        """Returns the jobs that have this key as their label, the newest first."""
        return self.client.list(limit=JOBS_SEEN, labels={label: key})

    def jobs_over(self, rows_key: str) -> Sequence[Mapping[str, Any]]:
        """Other functions over the same rows have the same key, so their jobs may fill the list."""
        jobs = self.client.list(limit=JOBS_SEEN, labels={ROWS_LABEL: rows_key})
        if len(jobs) < JOBS_SEEN or any(job["labels"].get(CALL_LABEL) == self.call.key for job in jobs):
            return jobs
        return [*jobs, *self.client.list(limit=JOBS_SEEN, labels={ROWS_LABEL: rows_key, CALL_LABEL: self.call.key})]

    def unnamed_jobs(self) -> Sequence[Mapping[str, Any]]:
        """Returns the jobs of the same call without its name."""
        return self.jobs_over(self.call.without_name().rows_key)

    def was_removed(self, same_rows: Sequence[Mapping[str, Any]], same_call: Sequence[Mapping[str, Any]]) -> bool:
        """Whether the last job of the call was deleted, or had effects and was evicted. src/protocol/api/deletion-marks.ts explains the marks."""
        call = self.call
        if call.reuse and self._is_deleted(f"deleted series\0{same_call[0]['id'] if same_call else call.key}"):
            return True
        if (found := next(filter(call.has_code_of, same_rows), None)) is not None:
            return self._is_deleted(f"deleted successor\0{found['id']}")
        # A cluster remembers the id of an evicted job.
        if call.has_effects and not same_rows and self._is_deleted(f"{call.dataset} "):
            return True
        digests = (call.archive.version, call.archive.fingerprint)
        return any(self._is_deleted(f"deleted command\0{call.rows_key} {digest[:LABEL_DIGITS]}") for digest in digests)

    def _is_deleted(self, source: str) -> bool:
        with _ignoring("JOB_NOT_FOUND"):
            return bool(self.client.show(derived_id(source)).get("deleted"))
        return False

    def is_delivered(self, job: Mapping[str, Any]) -> bool:
        """Whether the answers of the job were delivered, although its label says otherwise."""
        return delivered.is_pending(job)

    def mark_store(self, id: str) -> Callable[[], None]:
        """Returns a function that records the delivery of the job's answers, even after the call has ended."""
        return partial(_remove_unread_label, self.client._nodes, id)

    def client_of(self, id: str) -> JobClient:
        """Returns the client that has the job. From then on, `client` can compare and reuse its rows."""
        return self.client

    def code_changes(self, job: Mapping[str, Any]) -> list[Change]:
        return [] if self.call.has_code_of(job) else [Change("code", "its code has changed")]

    def code_labels(self) -> dict[str, str]:
        """Returns the optional labels that `code_changes` reads."""
        return {}

    def data_changes(self, job: Mapping[str, Any]) -> list[Change]:
        """Compares the files and objects that the function has used. A cluster does not know them."""
        return []

    def on_plan(self, action: str, job: Mapping[str, Any] | None, notices: Sequence[Mapping[str, str]]) -> None:
        """Called before the driver acts on a plan (src/rerun/map/plan-map.ts). @param job the one whose answers the call keeps"""
        for notice in notices:
            if notice["kind"] != "other-items":
                self.say(notice["text"])

    def say(self, text: str) -> None:
        LOG.warning("polaris: %s", text)


def _remove_unread_label(nodes: Nodes, id: str) -> None:
    # The job has the label if it was submitted with another token, or to a leader that is not upgraded yet.
    with _ignoring("FORBIDDEN", "JOB_NOT_FOUND"):
        nodes.call("PATCH", f"/v1/jobs/{id}", {"labels": {delivered.UNREAD_LABEL: None}}, timeout=MARK_SECONDS)
