"""The backend of a local `polarisd.map`: a run of `.polaris/`, whose node is in a child process.

Invariant: that node works only on the job of the call.
"""

from __future__ import annotations

import json
import os
import shutil
import sys
from contextlib import suppress
from functools import cached_property, partial
from typing import Any, Callable, Mapping, Sequence, TypeVar

from .._rerun.backend import Change
from .._rerun.call import MAP_IDS_MAX, derived_id
from .._upgrade import text_keys
from ..callee._data_files import SUFFIX
from ..callee._script_values import VALUES_FILE, pack_values
from ..client import PolarisClient
from ..code._logs import is_log
from ..code._prepared import PICKLE
from ..code.files import is_within
from ..code.functions import _is_installed
from ..errors import PolarisError, _ignoring
from ..transport import Nodes
from ..types import Job
from . import credential_files, row_files, same_code
from .answer_files import OVERWRITTEN_SUFFIX, AnswerFiles
from .child import Child
from .cluster import LOST, Cluster, _has_answers, _listed, _made
from .script_call import OBJECTS_LABEL, ScriptCall

T = TypeVar("T")
COMPUTED_LABEL = "map-variables"
DELIVERED_SUFFIX = ".delivered"
"""This file beside the record of opened files says that the job's answers were delivered. Its node has ended by then, so the label stays."""
TOLERATED_SUFFIX = ".tolerated"
"""This file has the mark of TOLERATED_LABEL, for the same reason."""


class Folder(Cluster):
    packs_values = True
    is_local = True

    def __init__(self, call: ScriptCall, child: Child) -> None:
        self._child, self._opened = child, _open(call, child)
        child.is_reusable = self._opened["isReusable"]
        self._is_closed = False
        self.has_forgotten_ids = self._opened["wasRemoved"]
        if self._opened["isNew"] and (call.has_binary_keys or not call.has_long_rows or call.run_name is not None):
            text_keys.mark(os.path.join(self._opened["runsDir"], self._opened["runId"]))
        super().__init__(call, self._connect(self._opened))
        self._reused: str | None = None
        self._watched: str | None = None
        """The id of the job that the machines of `on` work on."""
        self._own = set() if self._opened["isNew"] else _pause_all(self.client)
        """The ids of the jobs of this run. Any other job is in `_latest`."""
        related = (self._opened["earlier"], *self._opened["older"], *self._opened["similar"])
        self._latest = {other["job"]["id"]: other for other in related if other}
        """The newest jobs of related runs by their ids, each with the id of its run."""
        self._others: dict[str, PolarisClient] = {}
        """The client of the other run that is open, by the id of its job."""

    def _connect(self, holder: Mapping[str, Any]) -> PolarisClient:
        client = PolarisClient(holder["url"], token=holder["token"])
        client._nodes = _ChildNode(self._require_open, holder)
        return client

    def _require_open(self) -> None:
        if self._is_closed:
            raise PolarisError("WRONG_STATE", "this map has been stopped, since the same call was made again")
        self._child.require_alive()

    def jobs_of(self, label: str, key: str) -> Sequence[Mapping[str, Any]]:
        jobs = list(super().jobs_of(label, key)) if self._own else []
        jobs += (_as_stopped(other["job"]) for other in self._latest.values() if other["job"]["labels"].get(label) == key)
        return sorted(jobs, key=lambda job: job["createdAt"], reverse=True)

    def jobs_over(self, rows_key: str) -> Sequence[Mapping[str, Any]]:
        return super().jobs_over(rows_key) if self._own else []

    def unnamed_jobs(self) -> Sequence[Mapping[str, Any]]:
        found = self._child.ask("newest", {"runId": self.call.without_name().run_id})
        self._latest.update({other["job"]["id"]: other for other in found})
        return [_as_stopped(other["job"]) for other in found]

    def was_removed(self, same_rows: Sequence[Mapping[str, Any]], same_call: Sequence[Mapping[str, Any]]) -> bool:
        """Whether the latest run of an at-most-once call was removed, although it was unfinished or the call asks for its rows."""
        removed, earlier = self._opened["removed"], self._opened["earlier"]
        if removed is None or self._own or self.call.delivery != "at-most-once":
            return False
        is_latest = earlier is None or removed["finishedAt"] > (earlier["job"]["finishedAt"] or earlier["job"]["createdAt"])
        return is_latest and (self.call.reuse or removed["state"] not in ("done", "cancelled"))

    def client_of(self, id: str) -> PolarisClient:
        if id in self._own:
            return self.client
        if id not in self._others:
            self._others.clear()
            self._others[id] = self._connect(self._child.ask("open-earlier", {"runId": self._of_run(id)["runId"]}))
            _pause_all(self._others[id])
        return self._others[id]

    def _of_run(self, id: str) -> dict[str, str]:
        return {"runId": self._latest.get(id, self._opened)["runId"], "jobId": id}

    def _record(self, id: str) -> str:
        return os.path.join(self._opened["runsDir"], self._of_run(id)["runId"], "opened", id)

    def data_changes(self, job: Mapping[str, Any]) -> list[Change]:
        id, call = job["id"], self.call
        changes = super().data_changes(job)
        if not _has_answers(job):
            return []
        if not os.path.exists(self._record(id)):
            return [Change("opened-files", f"it is not known which files job {id} has read")]
        paths = self._changed_files(job)
        if not paths and call.has_rows_of(job):
            named = self._without_repairs(job, row_files.named_and_changed(self._named_paths, self._record(id), self._child.cwd, job["finishedAt"]))
            paths = [path for path in named if not is_log(path, "")]
        changes += self._change_of(job, "opened-files", paths)
        changes += self._lost_files(job)
        if job["labels"].get(OBJECTS_LABEL) != call.code.objects and not self._is_equivalent(job):
            # In another process equal objects may have other pickles, so this proves little about a job that was only interrupted.
            is_interrupted = id in self._own and job["state"] != "done" and job["progress"]["failed"] == 0 and call.key not in _made
            changes.append(Change("objects" if is_interrupted else "code", "an object that it uses may have changed"))
            self._changed[id].append("object that it uses")
        if self._has_other_variables(job):
            changes.append(Change("code", "an environment variable whose name it computes has changed"))
        return changes

    def _lost_files(self, job: Mapping[str, Any]) -> list[Change]:
        """Finds the data that done rows have written and that is lost. Logs and the litter of a scratch folder are only named."""
        id, cwd = job["id"], self._child.cwd
        scratch = self._child.ask("scratch", {**self._of_run(id), "reused": job.get("reused")})
        outputs = row_files.lost_outputs(self._record(id), cwd)
        names = (*(f"${one['variable']}" for one in scratch), *list(outputs)[:1], *row_files.emptied_logs(self._record(id), cwd))
        self._changed[id] += [LOST + name for name in names]
        # The user has asked to keep the answers of earlier runs, whose files may have been collected.
        is_kept = (self.call.run_name is not None or self.call.reuse) and job["finishedAt"] is not None
        if is_kept and job["state"] == "done":
            return []
        lost = [path for path, is_emptied in outputs.items() if is_emptied or not is_kept]
        lost += (f"${one['variable']}" for one in scratch if one["isChange"])
        lost += row_files._lines(self._record(id) + OVERWRITTEN_SUFFIX)
        return [Change("lost-files", f"what they wrote to {_listed(lost)} is gone")] if lost else []

    @cached_property
    def _named_paths(self) -> list[str]:
        return row_files.named_paths([*self.call.items, *map(json.dumps, self.call.code.texts)], self._child.cwd)

    def is_delivered(self, job: Mapping[str, Any]) -> bool:
        return os.path.exists(self._record(job["id"]) + DELIVERED_SUFFIX) or super().is_delivered(job)

    def mark_store(self, id: str) -> Callable[[], None]:
        return partial(_write_mark, self._record(id) + DELIVERED_SUFFIX)

    def _tolerated_mark(self, job: Mapping[str, Any]) -> str | None:
        return next(row_files._lines(self._record(job["id"]) + TOLERATED_SUFFIX), None)

    def tolerated_store(self, id: str, mark: str) -> Callable[[], None]:
        return partial(_write_mark, self._record(id) + TOLERATED_SUFFIX, json.dumps(mark))

    def code_labels(self) -> dict[str, str]:
        computed = self.call.code.computed
        return {**({} if computed is None else {COMPUTED_LABEL: computed}), **super().code_labels()}

    def _has_other_variables(self, job: Mapping[str, Any]) -> bool:
        computed = self.call.code.computed
        return computed is not None and job["labels"].get(COMPUTED_LABEL, computed) != computed

    def _on_found(self, job: Mapping[str, Any]) -> None:
        super()._on_found(job)
        # A job without answers continues with other variables.
        if self._has_other_variables(job):
            self.client.label(job["id"], **{COMPUTED_LABEL: self.call.code.computed})

    def _uses_assigned(self, job: Mapping[str, Any]) -> bool:
        id, cwd = job["id"], self._child.cwd
        # A finished map may have been copied with its folder, as the template of another one.
        may_move = job["state"] != "done" and is_within(self._opened["runsDir"], cwd)
        with _ignoring("ALREADY_RUNNING"):
            return same_code.uses_assigned(self.client_of(id)._nodes, id, self._record(id), cwd, self.call.code.normalized, may_move=may_move)
        return True

    def _changed_files(self, job: Mapping[str, Any]) -> list[str]:
        id = job["id"]
        data = self._without_repairs(job, row_files.changed(self._record(id) + SUFFIX, self._child.cwd))
        # A named run keeps the answers of absent rows, which may return with other files.
        if data and self.call.run_name is None and not self.call.has_long_rows and not self.call.has_rows_of(job):
            data = row_files.without_dropped(data, self.call.items, self._record(id), self._child.cwd)
        changed = {*self._child.ask("changed", self._of_run(id)), *data}
        if changed and job["state"] != "done" and (renewed := self._renewed_files(id)) and self._is_equivalent(job):
            changed.difference_update(renewed)
        return sorted(changed)

    def _renewed_files(self, id: str) -> dict[str, str]:
        code = self.call.code.normalized
        return {} if code is None else credential_files.renewed(self._record(id), self._child.cwd, code.credential_files)

    def _without_repairs(self, job: Mapping[str, Any], paths: list[str]) -> list[str]:
        if not paths or not self.call.has_rows_of(job):
            return paths
        ranges = self.client_of(job["id"]).request("GET", f"/v1/jobs/{job['id']}/ranges")
        return paths if ranges.get("hasMoreRanges") else row_files.without_repairs(paths, self.call.items, ranges["done"])

    def on_plan(self, action: str, job: Mapping[str, Any] | None, notices: Sequence[Mapping[str, str]]) -> None:
        call = self.call
        self._reused = job["id"] if job is not None and action == "reuse" else None
        if call.is_temporary and call.key not in _made:
            self.say("it is sent by cloudpickle, so each call starts over unless it has a name= or run_name=")
        super().on_plan(action, job, notices)
        if self.found is not None and self.found["finishedAt"] is not None:
            is_accepted = call.amend or call.reuse or call.run_name is not None
            self.answer_files = AnswerFiles(self.found["finishedAt"], self._record(self.found["id"]), self._child.cwd, is_accepted=is_accepted)

    def work(self, id: str) -> None:
        self._own.add(id)
        record, call = self._record(id), self.call
        if self._reused is not None:
            earlier = self._of_run(self._reused)
            with suppress(FileNotFoundError):
                shutil.copyfile(self._record(self._reused) + SUFFIX, record + SUFFIX)
            row_files.inherit_outputs(self._record(self._reused), record, self._child.cwd)
            self._child.ask("inherit", {"from": earlier, "to": self._of_run(id), "accepted": self._child.ask("changed", earlier) if call.amend else []})
        elif self.found is not None and not _has_answers(self.found):
            # No answer came from what was read so far, as when a broken model is replaced.
            with suppress(FileNotFoundError):
                os.remove(record)
        row_files.accept(record + SUFFIX, self._child.cwd)
        row_files.forget_named(record)
        if call.code.normalized is not None:
            credential_files.accept(record, self._renewed_files(self._reused or id), call.code.normalized.credential_files)
        same_code.store_assigned(record, call.code.normalized, has_machines=bool(call.machines["on"]))
        run_dir = os.path.join(self._opened["runsDir"], self._opened["runId"])
        if call.code.dump is not None:
            with open(os.path.join(run_dir, PICKLE), "wb") as file:
                call.code.dump(file)
        with open(os.path.join(run_dir, VALUES_FILE), "wb") as file:
            file.write(pack_values(call.code.plain))
        self._watched = id if call.machines["on"] else None
        self._warn()
        self._child.ask("work", {})

    def warnings(self) -> list[str]:
        """Returns the new messages about the machines of `on`. The first call starts the machines."""
        try:
            return [] if (id := self._watched) is None else [f"polaris: {line}" for line in self._child.ask("machines", {"jobId": id})]
        except PolarisError as error:
            self.failure = error
            return []

    def _warn(self) -> None:
        for line in self.warnings():
            print(line, file=sys.stderr, flush=True)

    def stop(self, id: str, is_complete: bool) -> Job:
        self._warn()
        # The node answers no other request while it drains.
        self._watched = None
        # What Python prints while it exits is still shown.
        self._child.ask("drain", {"jobId": id})
        job = self.client.show(id)
        row_files.store_named(self._named_paths, self._record(id), self._child.cwd)
        if job["progress"]["done"] > 0 and (changed := self._changed_files(job)):
            self.has_changed_files = True
            if not self.call.amend and (mixed := sorted(row_files.mixed(self._record(id)).intersection(changed))):
                why = f"{_listed(mixed)} changed between two rows, so the answers come from two contents"
                is_redone = self.call.run_name is None and job["state"] == "done" and not self.call.has_effects
                advice = "Repeat the call" if is_redone else "Pass again=True to run all rows"
                self.mixed = PolarisError("WRONG_STATE", f"{why}. {advice}, or pass amend=True to keep them")
            self.say(f"warning: {_listed(changed)} changed during this call, so some answers came from the earlier content")
        # Cancel the run's paused jobs, which were kept in case an edit was undone. A run with an unfinished job is never cleaned up.
        for other in self.client.list(state="paused") if job["state"] == "done" and len(self._own) > 1 else ():
            self.client.cancel(other["id"])
        return job

    def lost_files(self, id: str) -> PolarisError | None:
        # While rows still run, `amend` is about another change, and the user may not have seen the loss yet.
        is_accepted = bool(self.call.amend) and self.found is not None and self.found["state"] == "done"
        # The answers are complete even if the node has just ended.
        with suppress(PolarisError):
            if (text := self._child.ask("lost-files", {"jobId": id, "isAccepted": is_accepted})) is not None:
                return PolarisError("FAILED_RANGES", text)
        return None

    def close(self, *, at_once: bool) -> None:
        self._is_closed = True
        if at_once:
            self._child.kill()
        self._child.release()


class _ChildNode(Nodes):
    """The connection to the child's node. No request is repeated once the node has ended."""

    def __init__(self, require_open: Callable[[], None], holder: Mapping[str, Any]) -> None:
        super().__init__(holder["url"], token=holder["token"], namespace="default")
        self._require_open = require_open

    def retry(self, attempt: Callable[[Any, float], T], **options: Any) -> T:
        def while_alive(node: Any, seconds: float) -> T:
            self._require_open()
            return attempt(node, seconds)

        return super().retry(while_alive, **options)


def _open(call: ScriptCall, child: Child) -> Mapping[str, Any]:
    try:
        return child.ask("open", _open_request(call, child.cwd))
    except PolarisError as error:
        if error.code != "RUN_REMOVED":
            raise
        raise PolarisError(error.code, f"{error.detail}. Pass again=True to run all rows. Only the answers of a run_name are never cleaned up") from None


def _as_stopped(job: Mapping[str, Any]) -> Mapping[str, Any]:
    """No process works on the job of another run, even if its script was killed."""
    return {**job, "state": "paused"} if job["state"] in ("pending", "running") else job


def _open_request(call: ScriptCall, cwd: str) -> dict[str, Any]:
    """Builds the request that opens the run. A script may open files anywhere, so all are watched but those of the system and of installed packages."""
    own = [path for path in dict.fromkeys(map(os.path.abspath, sys.path)) if os.path.isdir(path) and not _is_installed(os.path.join(path, ""))]
    system = ["/run", *(os.path.join(prefix, name) for prefix in (sys.prefix, sys.base_prefix, "/usr") for name in ("bin", "lib", "lib64", "share"))]
    return {
        "id": call.run_id,
        "name": call.run_name,
        "command": derived_id(call.key),
        "work": call.work_key,
        "code": call.code.paths,
        "version": call.archive.version,
        "formerVersion": call.archive.former_version,
        "fingerprint": call.archive.fingerprint,
        "processes": call.fields["options"].get("maxConcurrency"),
        "pythonPath": os.pathsep.join(filter(None, [*(path for path in own if os.path.realpath(path) != call.code.root), os.environ.get("PYTHONPATH")])),
        "folders": [*own, os.sep],
        "ignored": [path for path in system if not any(is_within(one, path) for one in (cwd, call.code.root))],
        "assigned": [] if call.code.normalized is None else call.code.normalized.variables,
        "usedEnv": call.code.variables,
        **call.machines,
        "again": call.again,
        "reuses": call.reuse or call.amend,
        "keepsAnswers": call.reuse,
        "hasEffects": call.has_effects,
        "isTemporary": call.is_temporary,
    }


def _pause_all(client: PolarisClient) -> set[str]:
    """Pauses the active jobs, since the job of a script that has exited still counts as running. Returns the ids of all jobs."""
    jobs = client.list(limit=MAP_IDS_MAX)
    for job in jobs:
        if job["state"] in ("pending", "running"):
            with _ignoring("WRONG_STATE"):
                client.pause(job["id"])
    return {job["id"] for job in jobs}


def _write_mark(path: str, text: str = "") -> None:
    # A later call of the script may have cleaned the run up.
    with suppress(FileNotFoundError), open(path, "w") as file:
        file.write(text)
