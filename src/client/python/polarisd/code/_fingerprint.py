"""The fingerprint of code ignores edits that cannot change an answer: comments, layout, and the arguments of a call of `map`.

src/jobtype/code/fingerprint.ts has the same label. Invariant: a file that may be read as data counts with each of its bytes.
"""

from __future__ import annotations

import functools
import hashlib
import json
from typing import Any, Collection, Mapping

from ..source_check import _syntax_digests
from .files import File

LABEL = "polaris-code"
"""The label begins with the version that it describes, since `retry` and `resume` replace the code of a job and keep its labels."""
LABEL_DIGITS = 16
"""Version and fingerprint are shortened to this many hex digits, which rule out a collision by chance."""
_cached_digests = functools.lru_cache(maxsize=1)(_syntax_digests)
"""Caches the last result, since the calls in a loop have the same sources."""


def fingerprint_of(manifest: Mapping[str, object], files: Mapping[str, File], modules: Collection[str]) -> str:
    """@param modules the paths of the function's file and of those that it imports"""
    sources = {path: file.content for path, file in files.items() if path.endswith(".py")}
    syntax = _cached_digests(tuple(sources[path] for path in modules if path in sources), tuple(sources[path] for path in sources if path not in modules))
    normalized = {}
    for path, file in files.items():
        digest = hashlib.sha256(file.content).hexdigest()
        normalized[path] = [file.link, file.is_executable, syntax.get(digest, digest)]
    return hashlib.sha256(json.dumps([manifest, normalized], sort_keys=True).encode()).hexdigest()


def label_value(version: str, fingerprint: str) -> str:
    return f"{version[:LABEL_DIGITS]}-{fingerprint[:LABEL_DIGITS]}"


def has_code(job: Mapping[str, Any], version: str, fingerprint: str) -> bool:
    """Whether the job has this code. A stored job may have no fingerprint, and then only its version counts."""
    if "code" not in job:
        return False
    return job["code"]["version"] == version or job["labels"].get(LABEL) == label_value(job["code"]["version"], fingerprint)
