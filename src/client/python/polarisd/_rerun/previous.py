"""Gathers the facts for the planner: the previous jobs of a call of `map`, and how the call differs from each.

src/client/map/previous-jobs.ts does the same for TypeScript.
"""

from __future__ import annotations

from typing import Any, Iterator, Mapping, Sequence

from .backend import Backend
from .call import CALL_LABEL, ROWS_LABEL, Call
from .facts import Change, Facts, PreviousJob
from .planner import is_unfinished, wants_rows


def unnamed_facts(backend: Backend, same_rows: Sequence[Mapping[str, Any]]) -> Facts:
    """@param same_rows the jobs over the rows of the call, the newest first"""
    call = backend.call
    # A job with the present code comes first, so that undoing an edit continues it.
    found = [*filter(call.has_code_of, same_rows), *(job for job in same_rows if job["labels"].get(CALL_LABEL) == call.key)]
    own = _known(found[0], _changes(backend, found[0])) if found else None
    facts = Facts(backend.front_end, call.again, call.amend, call.reuse, own=own)
    if call.again:
        return facts
    if own is None:
        return facts._replace(other_rows=_later_jobs(backend, facts), other_fields=list(_other_deliveries(backend)))
    is_usable = all(change.kind == "objects" for change in own.changes) and own.state != "cancelled" and not own.is_handed_over
    if is_usable and (not call.reuse or own.state in ("running", "paused")):
        return facts
    other_rows = _later_jobs(backend, facts)
    # An outdated job over these rows must not hide a later one that they may repair.
    may_repair = any(job.is_latest and not job.changes and is_unfinished(job) and not job.is_handed_over for job in other_rows)
    is_hidden = may_repair and not (is_usable or own.is_handed_over or own.has_effects or call.amend)
    return facts._replace(own=None if is_hidden else own, other_rows=other_rows)


def facts_under_name(backend: Backend, newest: Mapping[str, Any] | None) -> Facts:
    call = backend.call
    facts = Facts(backend.front_end, call.again, call.amend, call.reuse, is_named=True)
    if newest is None:
        return facts
    job = _known(newest, [*_field_changes(call, newest), *_changes(backend, newest)])
    return facts._replace(own=job) if call.has_rows_of(newest) else facts._replace(other_rows=[job])


def _later_jobs(backend: Backend, facts: Facts) -> list[PreviousJob]:
    """Returns the latest job of the call that is not running, and then those that were started after it."""
    own = facts.own
    running: list[PreviousJob] = []
    for json in backend.jobs_of(backend.call.key):
        # A job that was handed over still has its answers if its successor is gone.
        if own is not None and not own.is_handed_over and json["createdAt"] <= own.created_at:
            break
        job = _known(json, [])
        # Comparing the files of a job may hash a large model, so that is done only if its answers may be kept.
        if wants_rows(facts) or is_unfinished(job):
            mixed = [Change("mixed-versions", "the answers come from several versions of its code")] if len(json.get("versions") or ()) > 1 else []
            job.changes = [*_changes(backend, json), *mixed]
        if job.state != "running":
            job.is_latest = True
            return [job, *running]
        running.append(job)
    if running and own is None:
        running[0].is_latest = True
    return running


def _other_deliveries(backend: Backend) -> Iterator[PreviousJob]:
    """The labels depend on the delivery, so each other delivery needs a request."""
    call = backend.call
    for delivery in call.other_deliveries:
        jobs = backend.jobs_of(call.key_with(delivery))
        key = call.rows_key_with(delivery) if jobs else None
        job = next((one for one in jobs if one["labels"].get(ROWS_LABEL) == key), None)
        if job is None or "continuedBy" in job or job["progress"]["done"] + job["progress"]["uncertain"] == 0:
            continue
        if changes := _delivery_changes(job, call.delivery or "at-least-once"):
            yield _known(job, changes)
        elif job["state"] not in ("pending", "running"):
            # Only one of the two calls states the default, and no other caller waits for the job.
            yield _known(job, _changes(backend, job))


def _changes(backend: Backend, job: Mapping[str, Any]) -> list[Change]:
    return [*backend.code_changes(job), *([] if backend.call.again else backend.data_changes(job))]


def _delivery_changes(job: Mapping[str, Any], delivery: str | None) -> list[Change]:
    former = job["options"]["delivery"]
    return [] if delivery in (None, former) else [Change("delivery", f"its delivery was {former}")]


def _field_changes(call: Call, job: Mapping[str, Any]) -> list[Change]:
    former, present = job["metadata"], call.fields["metadata"]
    if not former.get("map"):
        return [Change("fixed-fields", "it was not submitted by map")]
    names = [name for name in ("params", "match", "python", "chunkAs") if _typed(former.get(name)) != _typed(present.get(name))]
    # The size of a chunk only decides how the rows run.
    if ("chunk" in former) != ("chunk" in present):
        names.append("chunk")
    return [*_delivery_changes(job, call.delivery), *([Change("fields", f"this call differs in {', '.join(names)}")] if names else [])]


def _typed(value: Any) -> Any:
    """Returns a form in which values compare as their JSON does: a tuple equals a list, and True differs from 1."""
    if isinstance(value, Mapping):
        return {key: _typed(one) for key, one in value.items()}
    return list(map(_typed, value)) if isinstance(value, (list, tuple)) else (isinstance(value, bool), value)


def _known(job: Mapping[str, Any], changes: Sequence[Change]) -> PreviousJob:
    progress, is_at_least_once = job["progress"], job["options"]["delivery"] == "at-least-once"
    return PreviousJob(
        id=job["id"],
        created_at=job["createdAt"],
        state="running" if job["state"] == "pending" else job["state"],
        done=progress["done"],
        failed=progress["failed"],
        uncertain=progress["uncertain"],
        is_at_least_once=is_at_least_once,
        has_effects=not is_at_least_once,
        is_handed_over="continuedBy" in job,
        changes=changes,
        absent_rows=job.get("named", {}).get("absentRows", 0),
        json=job,
    )
