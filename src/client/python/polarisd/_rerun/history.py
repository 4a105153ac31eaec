"""Finds the previous jobs of a call, and describes them for the node that makes the plan. src/rerun/map/map-history.ts explains the fields."""

from __future__ import annotations

from typing import Any, Mapping, Sequence

from .backend import JOBS_SEEN, Backend
from .call import CALL_LABEL, NAME_LABEL, WORK_LABEL, Call
from .delivered import UNREAD_LABEL

NAMED_JOBS_SEEN = 100
"""The newest job of a name comes first, unless its label was copied to other jobs. If the list misses it, the leader refuses the submit."""
UNSENT_FIELDS = ("submittedMetadata", "warnings", "input")
"""The plan does not read these fields of a job, which may be large."""


class History:
    def __init__(self, backend: Backend) -> None:
        self._backend, call = backend, backend.call
        self.newest: Mapping[str, Any] | None = None
        self.same_rows: Sequence[Mapping[str, Any]] = ()
        self._same_call: Sequence[Mapping[str, Any]] = ()
        self._same_work: Sequence[Mapping[str, Any]] = ()
        self._is_removed = False
        if call.run_name is not None:
            listed: Sequence[Mapping[str, Any]] = backend.client.list(limit=NAMED_JOBS_SEEN, labels={NAME_LABEL: call.run_name})
            jobs = (job for job in listed if "named" in job)
            self.newest = next((job for job in jobs if job["named"]["name"] == call.run_name and job["named"]["isNewest"]), None)
            self.same_rows = backend.unnamed_jobs() if self.newest is None and not call.again else ()
            return
        self.same_rows = backend.jobs_over(call.rows_key)
        if not call.again:
            self._same_call, self._same_work = backend.jobs_of(CALL_LABEL, call.key), backend.jobs_of(WORK_LABEL, call.work_key)
            self._is_removed = backend.was_removed(self.same_rows, self._same_call)

    def job(self, id: str) -> Mapping[str, Any]:
        return next(job for job in (self.newest, *self.same_rows, *self._same_call, *self._same_work) if job is not None and job["id"] == id)

    def json(self) -> dict[str, Any]:
        backend, call = self._backend, self._backend.call
        options = backend.options()
        return {
            "again": bool(call.again),
            "amend": bool(call.amend),
            "reuse": bool(call.reuse),
            "runName": call.run_name,
            "delivery": call.delivery,
            "chunk": call.fields["metadata"].get("chunk"),
            "limits": {name: options[name] for name in ("parallel", "maxConcurrency") if name in options},
            "itemCount": len(call.items),
            "itemsKey": call.rows_key,
            "callKey": call.key,
            "isRemoved": self._is_removed,
            "isLocal": backend.is_local,
            "newest": self.newest and self._found(self.newest),
            "sameItems": list(map(self._found, self.same_rows)),
            "sameCall": list(map(self._found, self._same_call[:JOBS_SEEN])),
            "sameWork": list(map(self._found, self._same_work[:JOBS_SEEN])),
        }

    def _found(self, job: Mapping[str, Any]) -> dict[str, Any]:
        call, metadata = self._backend.call, job["metadata"] or {}
        labels = {name: value for name, value in job["labels"].items() if name.startswith(("map", "polaris-"))}
        if UNREAD_LABEL in labels and self._backend.is_delivered(job):
            del labels[UNREAD_LABEL]
        sent = {name: value for name, value in job.items() if name not in UNSENT_FIELDS}
        sent.update(labels=labels, metadata={"chunk": metadata["chunk"]} if "chunk" in metadata else {})
        return {"json": sent, "hasCode": call.has_code_of(job), "isSameCall": call.is_call_of(job), "otherFields": _other_fields(call, metadata)}


def _other_fields(call: Call, former: Mapping[str, Any]) -> list[str]:
    present = call.fields["metadata"]
    names = [name for name in ("map", "params", "match", "python", "chunkAs") if json_form(former.get(name)) != json_form(present.get(name))]
    # The size of a chunk only decides how the rows run.
    return names + ["chunk"] * (("chunk" in former) != ("chunk" in present))


def json_form(value: Any) -> Any:
    """Returns a form in which values compare as their JSON does: a tuple equals a list, and True differs from 1."""
    if isinstance(value, Mapping):
        return {key: json_form(one) for key, one in value.items()}
    return list(map(json_form, value)) if isinstance(value, (list, tuple)) else (isinstance(value, bool), value)
