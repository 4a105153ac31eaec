"""A sample of the files that the function of a local `map` has written and left behind. They hold the data of done rows.

A file is sampled once it has outlived the series of calls that were in progress when it was written, so a temporary file never is.
Each line is `[path, size]`. The size is 0 unless the function appends to the file, which then only grows.
The logs that it appends to have a sample of their own, since their loss never counts.
"""

from __future__ import annotations

import json
import os
from contextlib import suppress
from typing import Iterable

from ..code._logs import is_log
from ._data_files import RUN_VARIABLE

LEFT_SUFFIX, LOGS_SUFFIX = ".left", ".logs"
SAMPLED_MAX = 10
"""Each process samples this many files. A folder is usually removed whole."""
PENDING_MAX = 1_000
"""Further writes are ignored until a series ends."""


class LeftFiles:
    """Threads share it without a lock. A race only repeats a line."""

    def __init__(self, record: str) -> None:
        self._record = record
        self._room = dict.fromkeys((LEFT_SUFFIX, LOGS_SUFFIX), SAMPLED_MAX if RUN_VARIABLE in os.environ else 0)
        """By the suffix of a sample, the number of further files that it takes."""
        self._sampled: set[str] = set()
        self._pending: dict[str, tuple[str, bool, set[object]]] = {}
        """By path, the absolute path of a written file, whether it is appended to, and the series that may still remove it."""

    def written(self, absolute: str, path: str, running: Iterable[object], *, is_appended: bool) -> None:
        if path in self._sampled or len(self._pending) >= PENDING_MAX or not any(self._room.values()):
            return
        suffix = _suffix_of(absolute)
        if self._room[suffix] > 0 and (is_appended or (suffix == LEFT_SUFFIX and not _is_scratch(absolute))):
            self._pending[path] = absolute, is_appended, set(running)

    def ended(self, series: object) -> None:
        for path, (absolute, is_appended, running) in list(self._pending.items()):
            running.discard(series)
            if running or self._pending.pop(path, None) is None:
                continue
            suffix = _suffix_of(absolute)
            if self._room[suffix] > 0 and os.path.isfile(absolute):
                self._room[suffix] -= 1
                self._sampled.add(path)
                with suppress(OSError), open(self._record + suffix, "a") as file:
                    file.write(f"\n{json.dumps([path, os.path.getsize(absolute) if is_appended else 0])}")


def _is_scratch(path: str) -> bool:
    """Whether the file is in a scratch folder. The node tells data from litter there (src/run/versions/scratch-files.ts)."""
    folders = (os.path.join(os.path.abspath(folder), "") for folder in (os.environ.get("SLURM_TMPDIR"), os.environ.get("TMPDIR") or "/tmp") if folder)
    return any(path.startswith(folder) and not os.path.join(os.getcwd(), "").startswith(folder) for folder in folders)


def _suffix_of(path: str) -> str:
    return LOGS_SUFFIX if is_log(path, "") else LEFT_SUFFIX
