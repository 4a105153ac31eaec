"""Stamps of the files that the function of a local `map` reads and that opened_files.py takes for data, such as one photo per row.

There may be millions, so only the first ones are hashed, and none is synced. Each line is `[path, stamp]`, with null once the function
has written the file. A stamp is the size, the mtime and the ctime, and then the hash if there is one.
"""

from __future__ import annotations

import json
import os
import stat

RUN_VARIABLE = "_POLARIS_MAP"
"""The node of a `map` sets this to the directory of its run."""
SUFFIX = ".data"
REMEMBERED = 100_000
"""The remembered paths are cleared at this number. At worst, lines are then repeated."""
HASHED_FILES_MAX, HASHED_BYTES_MAX = 5_000, 64 << 20
"""Each process hashes this much, which takes a fraction of a second, as in src/run/versions/compare-sources.ts."""
_READ_BYTES = 1 << 20


class Hasher:
    def __init__(self) -> None:
        self._files_left, self._bytes_left = HASHED_FILES_MAX, HASHED_BYTES_MAX

    def with_hash(self, path: str, stamp: str) -> str:
        """Appends the hash to the stamp of a file, unless that exceeds the bounds."""
        size = int(stamp.partition(" ")[0])
        if self._files_left == 0 or size > self._bytes_left:
            return stamp
        self._files_left, self._bytes_left = self._files_left - 1, self._bytes_left - size
        return f"{stamp} {hash_of(path)}".rstrip()


class DataFiles:
    def __init__(self, record: str) -> None:
        self._record = record + SUFFIX if RUN_VARIABLE in os.environ else None
        self._stamps: dict[str, str | None] = {}
        self._hasher = Hasher()

    def notice(self, absolute: str, path: str, *, is_write: bool) -> None:
        if self._record is None:
            return
        stamp = None if is_write else stamp_of(absolute)
        if stamp == self._stamps.get(path) or (stamp is None and not is_write):
            return
        if len(self._stamps) >= REMEMBERED:
            self._stamps.clear()
        line = line_of(path, stamp and self._hasher.with_hash(absolute, stamp))
        with open(self._record, "ab") as file:
            file.write(line)
        self._stamps[path] = stamp


def line_of(path: str, stamp: str | None) -> bytes:
    """Encodes one line. The line break comes first, so that a line which a full disk has cut does not spoil the next one."""
    return f"\n{json.dumps([path, stamp])}".encode()


def stamp_of(path: str, *, with_folders: bool = False) -> str | None:
    """Returns the stamp of a file without a hash, or None for anything else. A folder has the size 0."""
    try:
        found = os.stat(path)
    except (OSError, ValueError):
        return None
    is_file = stat.S_ISREG(found.st_mode)
    is_wanted = is_file or (with_folders and stat.S_ISDIR(found.st_mode))
    return f"{found.st_size if is_file else 0} {found.st_mtime_ns} {found.st_ctime_ns}" if is_wanted else None


def hash_of(path: str) -> str:
    """Returns an empty text for a folder, and for a file that cannot be read."""
    import hashlib

    digest = hashlib.sha256()
    try:
        with open(path, "rb", buffering=0) as file:
            while chunk := file.read(_READ_BYTES):
                digest.update(chunk)
    except OSError:
        return ""
    return digest.hexdigest()[:16]
