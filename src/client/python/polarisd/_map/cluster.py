"""The backend of a `polarisd.map` on a cluster.

Invariant: a call says so whenever it yields answers of an earlier one, and whenever it gives them up. Its last line names what differed.
"""

from __future__ import annotations

from functools import partial
from typing import Any, Callable, Mapping, Sequence

from .._rerun.backend import MARK_SECONDS, Backend, Change
from .._terminal import say
from ..client import PolarisClient
from ..code._named_values import CODE
from ..errors import PolarisError, _ignoring
from ..transport import Nodes
from ..types import Job
from . import differences, same_code
from .answer_files import AnswerFiles
from .script_call import OBJECTS_LABEL, ScriptCall

NAMES_SHOWN = 5
OVERLOOKED_SHOWN = 12
"""The last line is the only place that names the differences which were overlooked, so it shows more of them."""
LOST = "content of "
"""Begins the name of a file or scratch folder that has lost what done rows wrote."""
TOLERATED_LABEL = "map-tolerated"
"""Marks a job whose script has exited with 0 despite failed rows, with the `whole` digest of that script.

A later start with other unread fields or ids is then no restart, but the next run of a nightly script, and needs new answers.
"""
_made: set[str] = set()
"""The calls that this process has made. A loop over several lists is not told each time that its rows have changed."""


class Cluster(Backend):
    owns_jobs = True
    call: ScriptCall
    client: PolarisClient
    failure: PolarisError | None = None
    """This is set once no machine of `on` can work."""
    found: Mapping[str, Any] | None = None
    """The job of an earlier call that this one continues."""
    mixed: PolarisError | None = None
    """`stop` sets this if the answers do not belong together."""
    answer_files: AnswerFiles | None = None
    """This is set if a local call replays the answers of a job that had ended."""
    has_changed_files = False
    """`stop` sets this if the next call will find a change."""
    _has_other_credential = False
    _kept: Mapping[str, Any] | None = None
    """The job whose answers the call keeps."""

    def __init__(self, call: ScriptCall, client: PolarisClient) -> None:
        super().__init__(call, client)
        self._changed: dict[str, list[str]] = {}
        """By job, the names of the files and other differences that `data_changes` has found."""
        self._overlooked: list[str] = []
        """The differences from the kept job that `differences.differing_values` does not find."""

    def code_changes(self, job: Mapping[str, Any]) -> list[Change]:
        changes, names = super().code_changes(job), self.call.code.names
        is_equivalent = bool(changes) and self._is_equivalent(job)
        if not changes or (is_equivalent and not self._is_next_run(job)):
            return []
        if differing := ["its code" if name == CODE else name for name in differences.differing_values(job, self.call.code.values)]:
            text = _have_changed(differing)
        else:
            text = f"its code or a value that it reads ({_listed(names)}) has changed" if names else changes[0].text
        return [Change("fields" if is_equivalent else "code", text)]

    def _is_next_run(self, job: Mapping[str, Any]) -> bool:
        code = self.call.code.normalized
        return job["state"] != "done" and code is not None and self._tolerated_mark(job) not in (None, code.whole)

    def _tolerated_mark(self, job: Mapping[str, Any]) -> str | None:
        return job["labels"].get(TOLERATED_LABEL)

    def tolerated_store(self, id: str, mark: str) -> Callable[[], None]:
        """Returns a function that stores the mark of TOLERATED_LABEL, even after the call has ended."""
        return partial(_label_tolerated, self.client._nodes, id, mark)

    def data_changes(self, job: Mapping[str, Any]) -> list[Change]:
        self._changed[job["id"]] = []
        places = differences.changed_places(job, self.call.code.values) if _has_answers(job) else []
        return self._change_of(job, "code", places)

    def _change_of(self, job: Mapping[str, Any], kind: str, names: list[str]) -> list[Change]:
        self._changed[job["id"]] += names
        return [Change(kind, _have_changed(names))] if names else []

    def code_labels(self) -> dict[str, str]:
        normalized = same_code.label_of(self.call.archive.version, self.call.code.normalized, self._has_other_credential)
        return {**normalized, **differences.labels_of(self.call.code.values, self._kept, self._overlooked)}

    def _is_equivalent(self, job: Mapping[str, Any]) -> bool:
        return same_code.is_equivalent(job, self.call.code.normalized, lambda: self._uses_assigned(job))

    def _uses_assigned(self, job: Mapping[str, Any]) -> bool:
        """Always True, since a cluster does not know where the function has written."""
        return True

    def on_plan(self, action: str, job: Mapping[str, Any] | None, notices: Sequence[Mapping[str, str]]) -> None:
        is_repeated = self.call.key in _made
        _made.add(self.call.key)
        self._kept = kept = job if job is not None and _has_answers(job) else None
        self._has_other_credential = kept is not None and same_code.has_other_credential(kept, self.call.code.normalized)
        self._overlooked = [] if kept is None else self._other_differences(kept)
        if job is not None and action != "reuse":
            self._on_found(job)
        elif job is not None and all(notice["kind"] != "amended" for notice in notices):
            self.say(f"the rows that job {job['id']} has done keep their answers")
        for notice in notices:
            if notice["kind"] != "stored" and not (is_repeated and notice["kind"] == "other-items"):
                self.say(notice["text"])
        if self._has_other_credential:
            self.say("earlier answers had another credential. If it was that of another account, pass again=True")

    def _other_differences(self, job: Mapping[str, Any]) -> list[str]:
        names = self._changed.get(job["id"], [])
        is_unnamed = not (names or self._has_other_credential or self.call.has_code_of(job) or differences.differing_values(job, self.call.code.values))
        return list(dict.fromkeys([*names, *["value in the script"] * is_unnamed, *differences.overlooked_names(job)]))

    def lost_files(self, id: str) -> PolarisError | None:
        """Returns the error for rows whose files were not synced. Only a local run syncs them."""
        return None

    def say_last_line(self) -> None:
        values = [] if self._kept is None else differences.differing_values(self._kept, self.call.code.values)
        names = list(dict.fromkeys([*["credential"] * self._has_other_credential, *values, *self._overlooked]))
        lost = [name[len(LOST) :] for name in names if name.startswith(LOST)]
        others = [name for name in names if not name.startswith(LOST)]
        parts = [f"what earlier rows wrote to {_listed(lost)} is gone"] if lost else []
        parts += [f"earlier answers had another {_listed(others, OVERLOOKED_SHOWN)}"] if others else []
        if parts:
            self.say("; ".join(parts))

    def _on_found(self, job: Mapping[str, Any]) -> None:
        self.found, done, code = job, job["progress"]["done"], self.call.code
        # Changed objects do not count as a code change if the job has no answers yet.
        if job["labels"].get(OBJECTS_LABEL) != code.objects:
            self.client.label(job["id"], **{OBJECTS_LABEL: code.objects})
        # The remaining rows may get other objects or credentials than the label describes.
        normalized = same_code.label_of(job["code"]["version"], code.normalized, self._has_other_credential).get(same_code.LABEL, "none")
        if job["state"] != "done" and job["labels"].get(same_code.LABEL, normalized) != normalized:
            with _ignoring("FORBIDDEN"):
                self.client.label(job["id"], **{same_code.LABEL: normalized})
        labels = {label: text for label, text in differences.labels_of(code.values, self._kept, self._overlooked).items() if job["labels"].get(label) != text}
        if job["state"] != "done" and labels:
            with _ignoring("FORBIDDEN", "BAD_LABEL"):
                self.client.label(job["id"], **labels)
        caveat = "" if code.dump is None else " It was found by its name, and not all that the function uses can be compared."
        if job["state"] == "done":
            self.say(f"nothing runs: these are the stored answers of job {job['id']}.{caveat} again=True runs all rows from scratch")
        elif done > 0:
            self.say(f"continuing job {job['id']} with {done:,} of {len(self.call.items):,} rows done.{caveat}")

    def say(self, text: str) -> None:
        say(f"polaris: {self.call.title}: {text}")

    def work(self, id: str) -> None:
        """Does nothing, since a cluster starts the job without a signal."""

    def warnings(self) -> list[str]:
        """Returns the new lines about the machines of `on`."""
        return []

    def stop(self, id: str, is_complete: bool) -> Job:
        job = self.client.show(id)
        return self.client.pause(id) if not is_complete and job["state"] in ("pending", "running") else job

    def close(self, *, at_once: bool) -> None:
        """Does nothing, since a cluster outlives the call."""


def _label_tolerated(nodes: Nodes, id: str, mark: str) -> None:
    with _ignoring("FORBIDDEN", "BAD_LABEL", "JOB_NOT_FOUND"):
        nodes.call("PATCH", f"/v1/jobs/{id}", {"labels": {TOLERATED_LABEL: mark}}, timeout=MARK_SECONDS)


def _has_answers(job: Mapping[str, Any]) -> bool:
    return job["progress"]["done"] + job.get("named", {}).get("absentRows", 0) > 0


def _have_changed(names: Sequence[str]) -> str:
    return f"{_listed(names)} {'has' if len(names) == 1 else 'have'} changed"


def _listed(names: Sequence[str], shown: int = NAMES_SHOWN) -> str:
    return ", ".join(names[:shown]) + (f" and {len(names) - shown:,} more" if len(names) > shown else "")
