"""The driver asks a node for the plan of a call (src/rerun/map/plan-map.ts), and acts on it: it continues a job, or submits a new one."""

from __future__ import annotations

import time
import uuid
from typing import Any, Mapping, Sequence

from .. import tables
from .._answers import AWAITED_PAUSES, LOOK_SECONDS
from .._item_arrow import ItemStream
from .._item_text import as_text
from ..code import _fingerprint
from ..code.sending import with_code
from ..errors import PolarisError, _ignoring
from .backend import Backend
from .call import ADOPTER_LABEL, CALL_LABEL, MAP_IDS_MAX, NAME_LABEL, PREVIOUS_LABEL, ROWS_LABEL, WORK_LABEL, derived_id
from .delivered import UNREAD_LABEL
from .history import History, json_form

REUSE_SECONDS = 3600
"""Timeout of requests for reuse. The leader compares the rows of two jobs, and copies the answers, before it responds."""
INPUT_SECONDS = 3600
"""Lifetime of the input dataset. A job keeps its rows, so their dataset only has to outlast the submit."""
NAME_ATTEMPTS = 3
"""Maximum attempts to start a named run. A call plans again if another client has submitted under its name meanwhile."""
QUESTIONS_MAX = 1000
"""A plan needs a few comparisons for each of at most 80 jobs."""
JOB_LABELS_MAX = 16
"""A node refuses a job with more labels."""
CONTROLS = ("priority", "weight", "maxConcurrency", "parallel", "pointsPerSecond", "rate", "limits", "budget", "tolerate", "pauseAfter")
"""These options can change while a job is open."""
CALLER_CONTROLS = ("parallel", "maxConcurrency", "tolerate")
"""The controls that every call sets. It sets the other controls only after an edit, so that it does not undo what an operator has set."""
TUNED_LABEL = "map-tuned"
"""Marks a job whose controls a call has changed since the submit."""
SETTINGS = ("taskTimeoutMs", "memoryMb", "maxAttempts", "backoffMs", "backoffMaxMs", "taskSize", "commitEvery", "commitIntervalMs")
"""These options can change while a job has rows left."""


class Driver:
    def __init__(self, backend: Backend) -> None:
        self._backend, self._call, self._client = backend, backend.call, backend.client
        self._datasets: set[str] = set()
        """The rows are stored under these names, with or without the column `buffers`."""
        self._kept_options: Mapping[str, Any] = {}
        self._previous: str | None = None
        """The id of the job that a new one follows with other rows."""
        self._rerun_at: Sequence[Sequence[int]] | None = None

    def start(self) -> str:
        """Returns the id of the job that has or will have the answers. @raises PolarisError WRONG_STATE if the planner refuses"""
        call = self._call
        if call.fields["options"].get("dryRun"):
            raise PolarisError("BAD_OPTION", "map takes no dryRun, since a dry run has no answers")
        for _ in range(0 if call.run_name is None else NAME_ATTEMPTS - 1):
            with _ignoring("SPEC_CONFLICT"):
                return self._start()
        return self._start()

    def _start(self) -> str:
        history = History(self._backend)
        plan = self._plan(history)
        job = None if plan["job"] is None else history.job(plan["job"])
        self._backend.on_plan(plan["action"], job, plan["notices"])
        self._previous, self._kept_options, self._rerun_at = plan.get("previous"), plan.get("options", {}), plan.get("rerunAt")
        if job is None:
            return self._submit(history, None)
        if plan["action"] == "reuse":
            self._drain(job)
            return self._submit(history, job)
        if plan["action"] == "continue":
            self._continue(job)
        return job["id"]

    def _plan(self, history: History) -> Mapping[str, Any]:
        """Repeats the request with the comparison that the node asks for, until it has the plan (src/http/maps/map-plan.ts)."""
        backend = self._backend
        request: dict[str, Any] = {"language": "python", "call": history.json(), "changes": {}, "comparisons": {}, "digests": []}
        for _ in range(QUESTIONS_MAX):
            response = self._request_plan(request)
            if "plan" in response:
                return response["plan"]
            question = response["question"]
            job = history.job(question["job"])
            if question["field"] == "changes":
                changes = (*backend.code_changes(job), *backend.data_changes(job))
                # A file name may have bytes that are not UTF-8.
                request["changes"][job["id"]] = [{"kind": kind, "text": text.encode(errors="backslashreplace").decode()} for kind, text in changes]
            elif question["field"] == "comparisons":
                request["comparisons"][job["id"]] = self._compare(job)
            else:
                request["digests"].append(self._digest_answers(job, question["answersAt"]))
        raise PolarisError("WRONG_STATE", f"the node has no plan for this map after {QUESTIONS_MAX} comparisons; nothing ran")

    def _request_plan(self, request: Mapping[str, Any]) -> Mapping[str, Any]:
        try:
            return self._client._nodes.call("POST", "/v1/maps/plan", request).json()
        except PolarisError as error:
            if error.code != "NOT_FOUND":
                raise
            raise PolarisError("WRONG_STATE", "the node is older than this Python package, and needs an upgrade to run its map; nothing ran") from None

    def _submit(self, history: History, reused: Mapping[str, Any] | None) -> str:
        """Submits the job. Rows compare equal only in the same encoding, so it uses the encoding of the job whose answers it reuses."""
        call, id = self._call, None if reused is None else reused["id"]
        binary = None
        if reused is not None and _has_buffers(reused):
            binary = "all"
        elif self._backend.packs_values:
            binary = "all" if reused is None and call.has_long_rows else "answers"
        if call.run_name is None:
            return self._submit_unnamed(history.same_rows, id, binary)
        if history.newest is not None or id is None:
            return self._submit_named(call.run_name, history.newest, id, binary)
        try:
            # The label keeps other names from adopting the job too.
            self._backend.client_of(id).label(id, **{ADOPTER_LABEL: call.run_name})
            return self._submit_named(call.run_name, None, id, binary)
        except PolarisError as error:
            # If the token or the leader allows no adoption, rows without effects run again.
            if error.code not in ("FORBIDDEN", "BAD_LABEL", "BAD_REQUEST") or call.has_effects:
                raise
        return self._submit(history, None)

    def _has_other_labels(self, job: Mapping[str, Any]) -> bool:
        """Whether the job's rows label differs from the call's.

        The labels of a job without a name depend on its chunk size, and on whether its call has stated the default delivery.
        """
        return self._call.run_name is None and job["labels"].get(ROWS_LABEL) != self._call.rows_key

    def _dataset(self, has_buffers: bool) -> str:
        """Returns the dataset's name, storing the rows on first use. `PolarisClient.store` would inspect each row, which takes longer than a short function."""
        call, nodes = self._call, self._client._nodes
        name = call.dataset + ("-binary" if has_buffers else "")
        if name not in self._datasets:
            items = call.items if has_buffers or not call.has_long_rows else list(map(as_text, call.items))
            body = ItemStream(items, has_buffers)
            nodes.upload("PUT", f"/v1/datasets/{name}", body, body.estimated_size(), {"Content-Type": tables.ARROW}, ttlMs=INPUT_SECONDS * 1000)
            self._datasets.add(name)
        return name

    def _fields(self, binary: str | None) -> dict[str, Any]:
        """Returns the arguments of `submit`. `binary` is no part of any key, so that a call finds its job in either form."""
        fields = self._call.fields
        metadata = fields["metadata"] if binary is None else {**fields["metadata"], "binary": binary}
        return {**fields, "metadata": metadata, "options": {**self._kept_options, **fields["options"]}, "input": self._dataset(binary == "all")}

    def _compare(self, job: Mapping[str, Any]) -> Mapping[str, Any] | None:
        # Another script may have just begun to continue a local job.
        with _ignoring("ALREADY_RUNNING"):
            return self._request_comparison(job)
        return None

    def _digest_answers(self, job: Mapping[str, Any], rows: Sequence[Sequence[int]]) -> str | None:
        # The job may have emitted the answers of several rows together.
        with _ignoring("WRONG_STATE"):
            return self._request_comparison(job, answersAt=rows)["answersDigest"]
        return None

    def _request_comparison(self, job: Mapping[str, Any], **fields: object) -> Mapping[str, Any]:
        body = {"input": self._dataset(_has_buffers(job)), **fields}
        self._backend.client_of(job["id"])
        return self._client._nodes.call("POST", f"/v1/jobs/{job['id']}/compare", body, timeout=REUSE_SECONDS, long=True).json()

    def _drain(self, job: Mapping[str, Any]) -> None:
        """Waits for the job's tasks to end. After a pause or a cancel they end within seconds, or with the session of their worker."""
        client = self._backend.client_of(job["id"])
        if job["state"] in ("pending", "running"):
            with _ignoring("WRONG_STATE"):
                client.pause(job["id"])
        while client.show(job["id"])["progress"]["leased"] > 0:
            time.sleep(LOOK_SECONDS)

    def _labels(self, own: Mapping[str, str]) -> dict[str, str]:
        """Returns the job's labels. The user's labels take precedence over the optional ones if not all fit."""
        archive, labels = self._call.archive, {**self._call.fields["labels"], **own}
        if len(labels) < JOB_LABELS_MAX and self._call.run_name is None:
            labels[UNREAD_LABEL] = "true"
        if len(labels) < JOB_LABELS_MAX:
            labels[_fingerprint.LABEL] = _fingerprint.label_value(archive.version, archive.fingerprint)
        if len(labels) < JOB_LABELS_MAX and self._call.run_name is None:
            labels[WORK_LABEL] = self._call.work_key
        if len(labels) < JOB_LABELS_MAX and self._previous is not None:
            labels[PREVIOUS_LABEL] = self._previous
        for label, value in self._backend.code_labels().items():
            if len(labels) < JOB_LABELS_MAX:
                labels[label] = value
        return labels

    def _submit_unnamed(self, same_rows: Sequence[Mapping[str, Any]], reused: str | None, binary: str | None) -> str:
        call = self._call
        fields = {**self._fields(binary), "labels": self._labels({ROWS_LABEL: call.rows_key, CALL_LABEL: call.key})}
        # The id follows from that of the previous job, so that concurrent calls submit one job.
        id = derived_id(f"{fields['input']} {same_rows[0]['id'] if same_rows else ''}")
        if self._backend.has_forgotten_ids:
            # The idempotency keys of the rows follow from the id, and must differ from those of the earlier runs.
            id = str(uuid.uuid4())
        for _ in range(MAP_IDS_MAX):
            job = None
            with _ignoring("SPEC_CONFLICT"):
                job = self._client.submit(code=call.archive, id=id, reuse=reused, rerun_at=self._rerun_at, **fields)
            with _ignoring("JOB_NOT_FOUND"):
                job = job or self._client.show(id)
            if job is not None and not job.get("deleted") and call.has_code_of(job):
                return id
            # The ids that follow a removed job may be those of all later runs.
            id = str(uuid.uuid4()) if job is not None and job.get("deleted") else derived_id(f"{fields['input']} {id}")
        raise PolarisError("SPEC_CONFLICT", f"{MAP_IDS_MAX} ids of this call are taken: change its params")

    def _submit_named(self, name: str, newest: Mapping[str, Any] | None, reused: str | None, binary: str | None) -> str:
        call, nodes = self._call, self._client._nodes
        body = {key: value for key, value in self._fields(binary).items() if value is not None}
        body.update(id=str(uuid.uuid4()), name=call.archive.name, labels=self._labels({NAME_LABEL: name}))
        body["named"] = {"name": name, "rows": call.rows_key, "previous": newest and newest["id"], "again": bool(call.again), "amend": bool(call.amend)}
        if reused is not None:
            body.update(reuse=reused, options={**({} if newest is None else {"delivery": newest["options"]["delivery"]}), **body["options"]})
        replaced = newest["id"] if newest is not None and reused is None and newest["finishedAt"] is None else None
        if replaced is not None:
            with _ignoring("WRONG_STATE"):
                self._client.pause(replaced)
        job = with_code(nodes, call.archive, lambda code: nodes.call("POST", "/v1/jobs", {**body, **code}, timeout=REUSE_SECONDS, long=True).json())
        for warning in job.get("warnings", ()):
            self._backend.say(warning)
        if replaced is not None:
            with _ignoring("WRONG_STATE"):
                self._client.cancel(replaced)
        return job["id"]

    def _continue(self, job: Mapping[str, Any]) -> None:
        """Continues an existing job. Uncertain rows may have taken effect, so only a user runs them again."""
        client, id, owns_jobs = self._client, job["id"], self._backend.owns_jobs
        options = self._backend.options()
        if self._apply_settings(job) and self._has_other_labels(job):
            with _ignoring("FORBIDDEN"):
                client.label(id, **{ROWS_LABEL: self._call.rows_key, CALL_LABEL: self._call.key})
        if ignored := _ignored_options(options, job["options"]):
            self._backend.say(f"job {id} keeps its {', '.join(ignored)}")
        # The job may end meanwhile, and the same call of another process may be first.
        with _ignoring("WRONG_STATE"):
            if job["progress"]["failed"] > 0:
                job = client.retry(id)
            # The controls of a job can only change while it is open, so they follow the retry.
            job = self._apply_controls(job, options)
            if job["state"] == "paused" and (job["reason"] not in AWAITED_PAUSES or (owns_jobs and job["reason"] == "by request")):
                client.resume(id)

    def _apply_controls(self, job: Mapping[str, Any], options: Mapping[str, Any]) -> Mapping[str, Any]:
        is_edited = TUNED_LABEL in job["labels"] or any(name not in CALLER_CONTROLS for name in _differing(CONTROLS, options, job["options"]))
        controls = _differing(CONTROLS if is_edited else CALLER_CONTROLS, options, job["controls"])
        if not controls:
            return job
        if is_edited:
            with _ignoring("BAD_LABEL"):
                self._client.label(job["id"], **{TUNED_LABEL: "true"})
        return self._client.set(job["id"], **controls)

    def _apply_settings(self, job: Mapping[str, Any]) -> bool:
        """Returns whether the job has the settings and the chunk size of the call."""
        fields = self._call.fields
        settings, metadata = _differing(SETTINGS, fields["options"], job["options"]), _differing(("chunk",), fields["metadata"], job["metadata"])
        if not settings and not metadata:
            return True
        try:
            self._client.set(job["id"], metadata or None, **settings)
        except PolarisError as error:
            # The job may not allow the change, and a token may lack the right.
            if error.code not in ("BAD_OPTION", "WRONG_STATE", "FORBIDDEN"):
                raise
            self._backend.say(f"job {job['id']} keeps its {', '.join([*settings, *metadata])}: {error.detail}")
            return False
        return True


def _has_buffers(job: Mapping[str, Any]) -> bool:
    """Whether the input of the job has the column `buffers`."""
    return (job["metadata"] or {}).get("binary") == "all"


def _ignored_options(wanted: Mapping[str, Any], present: Mapping[str, Any]) -> list[str]:
    """Returns the options that differ and cannot change. The node fills in the defaults of a throttle."""
    names = []
    requires = wanted.get("requires", present["requires"]) or ()
    labels = requires.split(",") if isinstance(requires, str) else requires
    if {label.strip() for label in labels} - {""} != set(present["requires"]):
        names.append("requires")
    if "throttle" in wanted:
        throttle = wanted["throttle"] and {**(present["throttle"] or {}), **wanted["throttle"]}
        if json_form(throttle) != json_form(present["throttle"]):
            names.append("throttle")
    return names


def _differing(names: tuple[str, ...], wanted: Mapping[str, Any], present: Mapping[str, Any]) -> dict[str, Any]:
    return {name: wanted[name] for name in names if name in wanted and wanted[name] != present.get(name)}
