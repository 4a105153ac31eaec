"""Gathers the facts for the planner: the previous jobs of a call of `map`, and how the call differs from each.

src/client/map/previous-jobs.ts does the same for TypeScript.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any, Iterator, Mapping, Sequence

from .backend import Backend
from .call import CALL_LABEL, WORK_LABEL, Call
from .facts import Change, Facts, PreviousJob
from .planner import is_unfinished, wants_rows
from .set_aside import ASIDE_JOBS_MAX, before_interrupted, unfinished_aside


def unnamed_facts(backend: Backend, same_rows: Sequence[Mapping[str, Any]]) -> Facts:
    """@param same_rows the jobs over the rows of the call, the newest first"""
    call = backend.call
    # A job with the present code comes first, so that undoing an edit continues it.
    found = [*filter(call.has_code_of, same_rows), *(job for job in same_rows if job["labels"].get(CALL_LABEL) == call.key)]
    own = _known(found[0], _changes(backend, found[0])) if found else None
    facts = Facts(backend.front_end, call.again, call.amend, call.reuse, own=own)
    if call.again:
        return facts
    if backend.was_deleted(next(filter(call.has_code_of, same_rows), None)):
        return facts._replace(is_latest_removed=True)
    is_usable = own is not None and all(change.kind == "objects" for change in own.changes) and own.state != "cancelled" and not own.is_handed_over
    if own is not None and is_usable and (not call.reuse or own.state == "running"):
        return facts
    if own is not None and is_usable and own.state == "paused":
        aside = [_aside(backend, job) for job in before_interrupted(_jobs_of_call(backend), own)]
        return facts._replace(other_rows=[replace(own, is_latest=True), *aside]) if aside else facts
    other_rows = _later_jobs(backend, facts)
    similar = [] if is_usable else backend.jobs_of(WORK_LABEL, call.work_key)
    same_call = [job for job in similar if "continuedBy" not in job and call.is_call_of(job)]
    resized = next((job for job in same_call if job["options"]["delivery"] == (call.delivery or "at-least-once")), None)
    if resized is not None and _replaces_own(_known(resized, []), own, other_rows):
        return facts._replace(own=_known(resized, _changes(backend, resized)))
    if own is None:
        other_call = _other_call(call, similar[0]) if similar else None
        return facts._replace(other_rows=other_rows, other_fields=list(_other_options(call, same_call)), other_call=other_call)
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
    """Returns the latest job of the call that is not running, those that were started after it, and those set aside."""
    own = facts.own
    running: list[PreviousJob] = []
    jobs = _jobs_of_call(backend)
    for job in jobs:
        # A job that was handed over still has its answers if its successor is gone.
        if own is not None and not own.is_handed_over and job.created_at <= own.created_at:
            break
        # Comparing the files of a job may hash a large model, so that is done only if its answers may be kept.
        if wants_rows(facts) or is_unfinished(job):
            job.changes = _changes_of_answers(backend, job.json)
        if job.state != "running":
            job.is_latest = True
            return [job, *running, *_aside_jobs(backend, facts, jobs, job)]
        running.append(job)
    if running and own is None:
        running[0].is_latest = True
    return running


def _jobs_of_call(backend: Backend) -> list[PreviousJob]:
    return [_known(job, []) for job in backend.jobs_of(CALL_LABEL, backend.call.key)]


def _aside_jobs(backend: Backend, facts: Facts, jobs: Sequence[PreviousJob], latest: PreviousJob) -> list[PreviousJob]:
    if facts.own is not None and not wants_rows(facts):
        return []
    unfinished = [job for job in unfinished_aside(jobs, facts.amend) if job is not latest and job.state != "running" and job.done <= len(backend.call.items)]
    repeated = before_interrupted(jobs, latest) if facts.reuse else []
    found = list(dict.fromkeys([*repeated, *unfinished]))
    return [_aside(backend, job) for job in found[: max(ASIDE_JOBS_MAX, len(repeated))]]


def _aside(backend: Backend, job: PreviousJob) -> PreviousJob:
    return replace(job, changes=_changes_of_answers(backend, job.json), is_aside=True, is_read_only=job.is_handed_over and backend.hands_over_once)


def _changes_of_answers(backend: Backend, job: Mapping[str, Any]) -> list[Change]:
    mixed = [Change("mixed-versions", "the answers come from several versions of its code")] if len(job.get("versions") or ()) > 1 else []
    return [*_changes(backend, job), *mixed]


def _replaces_own(job: PreviousJob, own: PreviousJob | None, other_rows: Sequence[PreviousJob]) -> bool:
    """Whether the job replaces the call's own job, whatever its chunk size. It must be the latest, and have rows left or have taken over that job's rows."""
    is_latest = all(other is None or other.created_at < job.created_at for other in (own, *other_rows))
    return is_latest and (is_unfinished(job) or (own is not None and own.is_handed_over))


def _other_options(call: Call, same_call: Sequence[Mapping[str, Any]]) -> Iterator[PreviousJob]:
    """Yields the newest job of each delivery, if it has answers that the call cannot continue."""
    for json in {json["options"]["delivery"]: json for json in reversed(same_call)}.values():
        job = _known(json, _delivery_changes(json, call.delivery or "at-least-once"))
        if job.done + job.uncertain > 0 and (job.changes or not is_unfinished(job)):
            yield job


def _other_call(call: Call, latest: Mapping[str, Any]) -> PreviousJob | None:
    if latest["state"] not in ("failed", "paused") or "continuedBy" in latest or call.is_call_of(latest):
        return None
    job = _known(latest, _field_changes(call, latest))
    return job if job.changes and job.done > 0 else None


def _changes(backend: Backend, job: Mapping[str, Any]) -> list[Change]:
    return [*backend.code_changes(job), *([] if backend.call.again else backend.data_changes(job))]


def _delivery_changes(job: Mapping[str, Any], delivery: str | None) -> list[Change]:
    former = job["options"]["delivery"]
    return [] if delivery in (None, former) else [Change("delivery", f"its delivery was {former}")]


def _field_changes(call: Call, job: Mapping[str, Any]) -> list[Change]:
    former, present = job["metadata"], call.fields["metadata"]
    if not former.get("map"):
        return [Change("fixed-fields", "it was not submitted by map")]
    names = [name for name in ("params", "match", "python", "chunkAs") if json_form(former.get(name)) != json_form(present.get(name))]
    # The size of a chunk only decides how the rows run.
    if ("chunk" in former) != ("chunk" in present):
        names.append("chunk")
    return [*_delivery_changes(job, call.delivery), *([Change("fields", f"this call differs in {', '.join(names)}")] if names else [])]


def json_form(value: Any) -> Any:
    """Returns a form in which values compare as their JSON does: a tuple equals a list, and True differs from 1."""
    if isinstance(value, Mapping):
        return {key: json_form(one) for key, one in value.items()}
    return list(map(json_form, value)) if isinstance(value, (list, tuple)) else (isinstance(value, bool), value)


def _known(job: Mapping[str, Any], changes: Sequence[Change]) -> PreviousJob:
    progress = job["progress"]
    return PreviousJob(
        id=job["id"],
        created_at=job["createdAt"],
        state="running" if job["state"] == "pending" else job["state"],
        done=progress["done"],
        failed=progress["failed"],
        uncertain=progress["uncertain"],
        has_effects=job["options"]["delivery"] != "at-least-once",
        is_handed_over="continuedBy" in job,
        changes=changes,
        absent_rows=job.get("named", {}).get("absentRows", 0),
        is_ending=job["state"] == "running" and progress["leased"] + progress["pending"] == 0,
        json=job,
    )
