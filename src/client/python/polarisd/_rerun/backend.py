"""Where the jobs of a call are. This class is a cluster as `PolarisClient.map` sees it; _map/ has those of `polarisd.map`."""

from __future__ import annotations

import logging
from typing import Any, Mapping, Sequence

from .._job_client import JobClient
from ..code._fingerprint import LABEL_DIGITS
from ..errors import _ignoring
from . import decision_text
from .call import CALL_LABEL, Call, derived_id
from .facts import Change, Decision, Facts

CALLS_SEEN = 20
"""This many jobs of a call are listed. Beside the latest one, only those that run or are set aside count."""
LOG = logging.getLogger("polarisd")


class Backend:
    front_end = "client"
    owns_jobs = False
    """Whether a call pauses its job when it stops. The next one then resumes or replaces that job."""
    hands_over_once = True
    """Whether a job whose rows a later one has taken over can no longer be reused."""
    packs_values = False
    """Whether a new job stores long values as raw bytes. Other programs may read the results of a cluster's jobs, and expect JSON."""

    def __init__(self, call: Call, client: JobClient) -> None:
        self.call, self.client = call, client

    def jobs_of(self, label: str, key: str) -> Sequence[Mapping[str, Any]]:
        """Returns the jobs that have this key as their label, the newest first."""
        return self.client.list(limit=CALLS_SEEN, labels={label: key})

    def was_deleted(self, found: Mapping[str, Any] | None) -> bool:
        """Whether the last job of the call was deleted. src/protocol/api/deletion-marks.ts explains the marks.

        @param found the newest job that is left with the rows and the code of the call
        """
        if self.call.reuse:
            latest = self.client.list(limit=1, labels={CALL_LABEL: self.call.key})
            if self._has_mark("deleted series", latest[0]["id"] if latest else self.call.key):
                return True
        if found is not None:
            return self._has_mark("deleted successor", found["id"])
        digests = (self.call.archive.version, self.call.archive.fingerprint)
        return any(self._has_mark("deleted command", f"{self.call.rows_key} {digest[:LABEL_DIGITS]}") for digest in digests)

    def _has_mark(self, purpose: str, text: str) -> bool:
        with _ignoring("JOB_NOT_FOUND"):
            return bool(self.client.show(derived_id(f"{purpose}\0{text}")).get("deleted"))
        return False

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

    def on_decision(self, decision: Decision, facts: Facts) -> None:
        """Called before the driver acts on a decision. Warns only if answers are dropped or may be stale."""
        job = decision.job
        if job is None:
            return
        if decision.action == "print":
            self.say(decision_text.stored(job))
        elif decision.action == "reuse" and job.changes and job.done + job.absent_rows > 0:
            self.say(decision_text.reused(job))
        elif decision.action == "start-over" and job.done > 0 and not decision_text.is_unrelated(job, facts):
            self.say(decision_text.started_over(decision, facts))

    def say(self, text: str) -> None:
        LOG.warning("polaris: %s", text)
