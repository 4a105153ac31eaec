"""`map`: a function over a list of values, as a job whose answers are yielded in order.

A table would change values: it fills missing keys, and makes rows of a list. So each value travels as one text of tagged JSON,
in the column `item`, and comes back in `answer`.

Invariants: the nth answer is that of the nth value; an iteration that ends without an error has yielded all. The values
decide the label of the job. The same call finds it by that label and by the code that it has now, which a retry may have changed.
A call with other values finds the last job of its function by a second label, and takes over its answers after a repair or on request.
"""

from __future__ import annotations

import hashlib
import json
import logging
import time
import uuid
from typing import TYPE_CHECKING, Any, Iterable, Iterator, Mapping, Sequence

from . import tables
from .code.archive import Archive
from .errors import PolarisError, RowFailed
from .tagged import from_json, only_scalars, tag, to_json
from .transport import SILENCE_SECONDS, Nodes
from .types import Job
from .values import Unstorable, rows_of

if TYPE_CHECKING:
    from .client import PolarisClient

LABEL = "map"
CALL_LABEL = "map-call"
"""Equal for calls that differ only in their values."""
REUSE_SECONDS = 3600
"""The leader compares the rows of two jobs, and copies the answers, before it responds."""
INPUT_SECONDS = 3600
"""Of the dataset with the values. It only has to outlast the submit, since a job keeps its rows."""
MAP_IDS_MAX = 1000
"""Ids that are tried. One is taken by each job of this call that was deleted or got other code, and by each other namespace that made it."""
CALLS_SEEN = 20
"""Jobs of a call that are looked at. All but the last of them are running at the same time."""
LOOK_SECONDS = 0.25
STUCK_LOOKS = 2
"""An answer may be committed between the request for it and the look at the job."""
AWAITED_PAUSES = ("by request", "until its outputs are merged")
"""The reasons of a pause that an operator or the leader will end."""
LOG = logging.getLogger("polarisd")


def items_of(rows: Iterable[Any]) -> list[str]:
    """Each is encoded as it is read, since a generator may fill the same object again. A table gives its rows, not its columns."""
    found = rows_of(rows)
    return [_item(at, row) for at, row in enumerate(rows if found is None else found)]


def start(
    client: PolarisClient, nodes: Nodes, archive: Archive, items: Sequence[str], fields: Mapping[str, Any], *, again: bool, reuse: bool, amend: bool
) -> str:
    """The id of the job that has or will have the answers. @param fields for `submit`"""
    options = fields["options"]
    if options.get("dryRun"):
        raise PolarisError("BAD_OPTION", "map takes no dryRun, since a dry run has no answers")
    if again and reuse:
        raise PolarisError("BAD_OPTION", "again runs all rows, and reuse does not")
    digest = hashlib.sha256(json.dumps([fields["metadata"], options.get("delivery")], sort_keys=True).encode())
    call = hashlib.sha256(json.dumps([digest.hexdigest(), archive.name, fields["title"]]).encode()).hexdigest()[:32]
    for item in items:
        digest.update(f"\n{item}".encode())
    key = digest.hexdigest()[:32]
    labels = {**fields["labels"], LABEL: key, CALL_LABEL: call}
    last = _newest(client, key, archive)
    is_handed_over = last is not None and "continuedBy" in last
    if last is not None and last["state"] != "cancelled" and not is_handed_over:
        # With `reuse`, a row that a later call has dropped or changed runs again.
        is_outdated = reuse and any(job["createdAt"] > last["createdAt"] for job in client.list(limit=1, labels={CALL_LABEL: call}))
        if not ((again or is_outdated) and last["state"] in ("done", "failed")):
            return _continue(client, last, options)
    dataset = f"map-{key}-{archive.version[:16]}"
    client.store(dataset, ({"item": item} for item in items), ttl=INPUT_SECONDS, types={"item": "utf8"})
    earlier = None if again else _earlier_job(client, nodes, archive, labels, dataset, reuse or is_handed_over, amend)
    # The id follows from that of the job before, so calls that run at the same time submit one job.
    id = "" if last is None else last["id"]
    for _ in range(MAP_IDS_MAX):
        id = str(uuid.UUID(bytes=hashlib.sha256(f"{dataset} {id}".encode()).digest()[:16], version=4))
        try:
            job = client.submit(code=archive, input=dataset, id=id, reuse=earlier, **{**fields, "labels": labels})
            if not job.get("deleted") and _has_code(job, archive):
                return id
        except PolarisError as error:
            if error.code != "SPEC_CONFLICT":
                raise
            if (other := _newest(client, key, archive)) is not None and other["id"] == id:
                return id
    raise PolarisError("SPEC_CONFLICT", f"{MAP_IDS_MAX} ids of this call are taken: change its params")


def _earlier_job(client: PolarisClient, nodes: Nodes, archive: Archive, labels: Mapping[str, str], dataset: str, reuse: bool, amend: bool) -> str | None:
    """The id of the last job of the call if its answers are taken over: on request, or because the values repair it."""
    for job in client.list(limit=CALLS_SEEN, labels={CALL_LABEL: labels[CALL_LABEL]}):
        id, state, uncertain, versions = job["id"], job["state"], job["progress"]["uncertain"], job.get("versions")
        has_effects = job["options"]["delivery"] != "at-least-once"
        is_unfinished = "continuedBy" in job or state not in ("done", "cancelled") or (state == "done" and uncertain > 0)
        # Another call may be reading its answers, so it goes on.
        is_worked = state in ("pending", "running")
        # A retry with other code has left answers of the former one.
        is_mixed = not is_unfinished and not has_effects and isinstance(versions, list) and len(versions) > 1
        has_other_code = not amend and (not _has_code(job, archive) or is_mixed)
        if is_worked and not has_effects:
            continue
        if (not reuse and not is_unfinished) or (has_other_code and not has_effects):
            return None
        if not reuse or is_worked or has_other_code:
            compared = _compare(nodes, id, dataset)
            is_wanted = reuse or compared["isRepair"]
            if is_wanted and (is_worked or has_other_code) and compared["done"] + uncertain > 0:
                raise _repeat_error(id, is_worked)
            if is_worked:
                continue
            if not is_wanted or has_other_code:
                return None
        # The tasks of a job that was paused or cancelled end within seconds, or with the session of their worker.
        while client.show(id)["progress"]["leased"] > 0:
            time.sleep(LOOK_SECONDS)
        return id
    return None


def _compare(nodes: Nodes, id: str, dataset: str) -> Mapping[str, Any]:
    try:
        return dict(nodes.call("POST", f"/v1/jobs/{id}/compare", {"input": dataset}, timeout=REUSE_SECONDS, long=True).json())
    except PolarisError as error:
        # An older cluster compares no rows.
        if error.code not in ("NOT_UNDERSTOOD", "NOT_FOUND"):
            raise
        return {"isRepair": False, "done": 0}


def _repeat_error(id: str, is_worked: bool) -> PolarisError:
    why = "is still running" if is_worked else "has other code"
    way = f"Wait for its end, or stop it with: polaris job pause {id}" if is_worked else "Pass amend=True to keep its answers"
    return PolarisError("WRONG_STATE", f"job {id}, which has done some of these rows, {why}; nothing ran. {way}. Or pass again=True to run all rows")


def _item(at: int, row: Any) -> str:
    try:
        return to_json(tag(row, only_scalars))
    except Unstorable as error:
        raise Unstorable(f"in row {at}, {error}") from None


def _newest(client: PolarisClient, key: str, archive: Archive) -> Job | None:
    return next((job for job in client.list(limit=MAP_IDS_MAX, labels={LABEL: key}) if _has_code(job, archive)), None)


def _has_code(job: Mapping[str, Any], archive: Archive) -> bool:
    return "code" in job and job["code"]["version"] == archive.version


def _continue(client: PolarisClient, job: Job, options: Mapping[str, Any]) -> str:
    id = job["id"]
    if job["state"] == "done":
        LOG.warning("polaris: job %s has run this code over these rows, so these are its answers; again=True runs it anew", id)
        return id
    try:
        if job["progress"]["failed"] > 0:
            job = client.retry(id)
        if job["state"] == "paused" and job["reason"] not in AWAITED_PAUSES:
            job = client.resume(id)
        if "parallel" in options:
            client.set(id, parallel=options["parallel"])
    except PolarisError as error:
        # The job has ended meanwhile, or the same call of another process was first.
        if error.code != "WRONG_STATE":
            raise
    return id


def answers(nodes: Nodes, id: str, items: Sequence[str]) -> Iterator[Any]:
    """@raises RowFailed, PolarisError"""
    index = stuck = 0
    while index < len(items):
        before = index
        query = {"from": index or None, "rest": stuck > 0 or None}
        page = nodes.call("GET", f"/v1/jobs/{id}/result/page", query=query, headers={"Accept": tables.LINES}, timeout=SILENCE_SECONDS, long=True, patient=True)
        # A page passes over failed points, and may begin with rows that are known.
        for row in map(json.loads, page.body.splitlines()):
            if row["point"] == index:
                index += 1
                yield from_json(row["answer"])
        if index > before:
            stuck = 0
            continue
        obstacle = _obstacle(nodes, id, index, from_json(items[index]))
        stuck = 0 if obstacle is None else stuck + 1
        if obstacle is not None and (stuck >= STUCK_LOOKS or isinstance(obstacle, RowFailed)):
            raise obstacle
        time.sleep(LOOK_SECONDS)


def _obstacle(nodes: Nodes, id: str, index: int, row: Any) -> PolarisError | None:
    """Why this row will get no answer unless the job is changed."""
    job = nodes.call("GET", f"/v1/jobs/{id}", patient=True).json()
    failures = nodes.call("GET", f"/v1/jobs/{id}/failures", query={"range": f"{index}:{index + 1}"}, patient=True).json()
    for failure in failures["failed"]:
        return RowFailed(id, index, row, failure["error"])
    if failures["uncertain"]:
        return RowFailed(id, index, row, "it may or may not have run; `job logs` has the cause, and retry(id, uncertain=True) runs it again")
    if job["state"] in ("done", "failed", "cancelled") or (job["state"] == "paused" and job["reason"] not in AWAITED_PAUSES):
        reason = "" if job["reason"] is None else f": {job['reason']}"
        return PolarisError("WRONG_STATE", f"job {id} is {job['state']} without an answer for row {index}{reason}")
    return None
