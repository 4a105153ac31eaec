"""Decides whether a job with another version of the code has the answers that the present one would give (code/_normalized.py).

src/run/loop/normalized-call.ts has the same rules for loops.
"""

from __future__ import annotations

import json
import os
import struct
from contextlib import suppress
from functools import partial
from typing import Any, Callable, Mapping

from ..code._prepared import NormalizedCode
from ..errors import _ignoring
from ..results import _whole_or_part
from ..tables import ARROW
from ..transport import SILENCE_SECONDS, Nodes, _pieces
from .row_files import _lines

LABEL = "map-normalized"
SEVERAL = "+"
"""Ends the label of a job that has kept answers of another credential."""
ASSIGNED_SUFFIX = ".assigned"
"""This file beside the record of opened files has the assigned values with which a local job ran."""
OVERLAP_BYTES = 4096
"""No path is longer, so no value is missed between two pieces of a result."""


def label_of(version: str, code: NormalizedCode | None, has_several: bool) -> dict[str, str]:
    """The label begins with the version that it describes, since `retry` and `resume` replace the code of a job and keep its labels."""
    return {} if code is None else {LABEL: "-".join([version[:16], *code.digests]) + (SEVERAL if has_several else "")}


def has_other_credential(job: Mapping[str, Any], code: NormalizedCode | None) -> bool:
    """Whether the job has run with another credential. Its digest is salted with the code, so it can only be compared if that is equal."""
    label = job["labels"].get(LABEL, "")
    former = label.split("-")[1:]
    present = [] if code is None else _digests_like(former, code)
    return label.endswith(SEVERAL) or (code is not None and former[:1] == present[:1] and former[:2] != present[:2])


def is_equivalent(job: Mapping[str, Any], code: NormalizedCode | None, uses_assigned: Callable[[], bool]) -> bool:
    """@param uses_assigned tells whether the job's answers may depend on its assigned values"""
    version, *former = job["labels"].get(LABEL, "").rstrip(SEVERAL).split("-")
    # Other callers may wait for a running job.
    if code is None or len(former) != len(code.digests) or not job["code"]["version"].startswith(version) or job["state"] in ("pending", "running"):
        return False
    same_code, same_credentials, same_account, same_assigned = (one == other for one, other in zip(former, _digests_like(former, code)))
    is_renewal = job["state"] != "done" and same_account
    return same_code and (same_credentials or is_renewal) and (same_assigned or not uses_assigned())


def _digests_like(stored: list[str], code: NormalizedCode) -> list[str]:
    """Returns the digests of the code, with the masks that the stored ones have."""
    return code.former_digests if stored[:1] == code.former_digests[:1] else code.digests


def store_assigned(record: str, code: NormalizedCode | None, *, has_machines: bool) -> None:
    """@param has_machines whether other machines take part, whose writes are not recorded"""
    if code is not None and code.assigned:
        with suppress(FileExistsError), open(record + ASSIGNED_SUFFIX, "w" if has_machines else "x") as file:
            json.dump(None if has_machines else code.assigned, file)


def uses_assigned(nodes: Nodes, id: str, record: str, cwd: str, code: NormalizedCode | None, *, may_move: bool) -> bool:
    """Whether an answer contains a former assigned value, or the function has used a path with one. True if that is unknown.

    @param may_move whether another working directory is taken for a move of the former one
    """
    if code is None or (former := next(_lines(record + ASSIGNED_SUFFIX), None)) is None:
        return True
    if code.folder is not None and code.folder not in former and not may_move:
        return True
    values = set(former) - set(code.assigned)
    paths = [os.path.normpath(os.path.join(cwd, line["path"])) for line in _lines(record)]
    # The path of a moved folder may begin with its former one.
    if any(value in (os.path.relpath(path, cwd) if value in cwd else path) for path in paths for value in values):
        return True
    forms = [form.encode() for value in values for form in (value, json.dumps(value)[1:-1])]
    forms += [struct.pack(kind, int(value)) for value in values if value.isdecimal() and len(value) < 10 for kind in "qd"]
    with _ignoring("NO_RESULT"):
        window = b""
        fetch = partial(nodes.call, "GET", f"/v1/jobs/{id}/result", headers={"Accept": ARROW}, stream=SILENCE_SECONDS, long=True)
        for piece in _pieces(_whole_or_part(lambda **part: fetch(query=part))):
            window = window[-OVERLAP_BYTES:] + piece
            if any(form in window for form in forms):
                return True
    return False
