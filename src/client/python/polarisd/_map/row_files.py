"""Finds changes in the data files of a local `map`, by the record of callee/_data_files.py. The paths are relative to `cwd`."""

from __future__ import annotations

import datetime
import json
import math
import os
import re
from contextlib import suppress
from typing import Any, Dict, Iterable, Iterator, Optional, Sequence

from ..callee._data_files import SUFFIX, Hasher, hash_of, line_of, stamp_of
from ..callee._left_files import LEFT_SUFFIX, LOGS_SUFFIX

OPENED_FILES_MAX = 256
"""The limit of src/worker/jobhost/function/opened-record.ts."""
NAMED_SUFFIX = ".named"
"""This file beside the record of opened files has the stamps that the named files had when the job last stopped."""
Stamps = Dict[Optional[str], Optional[str]]
"""The stamps of a file without their hashes, each with its whole form."""
_TEXT = re.compile(r'"[^"\\]*(?:\\.[^"\\]*)*":?')


def changed(record: str, cwd: str) -> list[str]:
    return [path for path, stamps in _read(record).items() if None not in stamps and not _is_same(stamps, os.path.join(cwd, path))]


def lost_outputs(opened: str, cwd: str) -> dict[str, bool]:
    """Returns the sampled files that lack what done rows have written (callee/_left_files.py), each with whether it was emptied and not removed."""
    sizes = {(path, size): _size_of(os.path.join(cwd, path)) for path, size in _lines(opened + LEFT_SUFFIX)}
    return {path: present >= 0 for (path, size), present in sorted(sizes.items()) if present < size}


def emptied_logs(opened: str, cwd: str) -> list[str]:
    """Returns the sampled logs that are smaller than after done rows had appended to them."""
    return sorted({path for path, size in _lines(opened + LOGS_SUFFIX) if 0 <= _size_of(os.path.join(cwd, path)) < size})


def inherit_outputs(source: str, opened: str, cwd: str) -> None:
    """Copies the samples to a job that keeps the answers, without the files whose loss is accepted with that."""
    for suffix, lost in (LEFT_SUFFIX, list(lost_outputs(source, cwd))), (LOGS_SUFFIX, emptied_logs(source, cwd)):
        if kept := [line for line in _lines(source + suffix) if line[0] not in lost]:
            with open(opened + suffix, "w") as file:
                file.writelines(f"\n{json.dumps(line)}" for line in kept)


def _size_of(path: str) -> int:
    """Returns -1 for a missing file."""
    with suppress(OSError):
        return os.path.getsize(path)
    return -1


def mixed(opened: str) -> set[str]:
    """Returns the files that the function has found in two states. The record of opened files compares by content, so it prevails."""
    digests: dict[str, dict[str, str]] = {}
    for line in _lines(opened):
        if line["kind"] == "read" and not line["path"].endswith("/"):
            known = digests.setdefault(line["path"], {})
            known[line["stamp"]] = line["sha256"] or known.get(line["stamp"], line["stamp"])
    data = {path for path, stamps in _read(opened + SUFFIX).items() if len(stamps) > 1 and path not in digests}
    return data | {path for path, known in digests.items() if len(set(known.values())) > 1}


def accept(record: str, cwd: str) -> None:
    """Updates the record as if the files had always had their present content. No function may be running."""
    recorded = {path: (stamps, stamp_of(os.path.join(cwd, path))) for path, stamps in _read(record).items()}
    if all(None in stamps or stamps.keys() == {stamp} for stamps, stamp in recorded.values()):
        return
    hasher = Hasher()
    with open(f"{record}.tmp", "wb") as file:
        for path, (stamps, stamp) in recorded.items():
            if stamp is not None:
                file.write(line_of(path, None if None in stamps else stamps.get(stamp) or hasher.with_hash(os.path.join(cwd, path), stamp)))
    os.replace(f"{record}.tmp", record)


def without_repairs(paths: list[str], items: Sequence[str], done: Iterable[Sequence[int]]) -> list[str]:
    """Leaves out the files that only rows without an answer name."""
    answered = {os.path.basename(text) for start, end in done for text in _texts(items[start:end])}
    repaired = set(map(os.path.basename, _texts(items))) - answered
    return [path for path in paths if os.path.basename(path) not in repaired]


def without_dropped(paths: list[str], items: Sequence[str], opened: str, cwd: str) -> list[str]:
    """Leaves out the data files that were removed together with their rows. A row selects such a file by its name, its stem or its folder."""
    # Once the record of opened files is full, files that no row selects count as data too.
    if len({line["path"] for line in _lines(opened) if line["kind"] == "read" and line["among"] is None}) >= OPENED_FILES_MAX:
        return paths
    cells = {os.path.basename(os.path.normpath(text)) for text in _texts(items)}
    cells.update(number for item in items for number in re.findall(r"-?\d+", _TEXT.sub("", item)))

    def is_dropped(path: str) -> bool:
        return not os.path.lexists(path) and cells.isdisjoint(map(os.path.basename, (path, os.path.splitext(path)[0], os.path.dirname(path))))

    return [path for path in paths if not is_dropped(os.path.normpath(os.path.join(cwd, path)))]


def named_paths(items: Sequence[str], cwd: str) -> list[str]:
    """Returns the texts in these lines of JSON that may be paths."""
    here = set(os.listdir(cwd))
    return sorted(text for text in _texts(items) if (text in here or "/" in text) and text.strip("./"))


def store_named(texts: Sequence[str], opened: str, cwd: str) -> None:
    """Records the files that rows or the code name, since no record shows what a native library reads. They may be the job's own output."""
    known, hasher = _data_inputs(opened), Hasher()
    paths = {text: path for text in texts if os.path.relpath(path := os.path.join(cwd, text), cwd) not in known}
    stamps = [(text, hasher.with_hash(path, stamp)) for text, path in paths.items() if (stamp := stamp_of(path, with_folders=True)) is not None]
    with suppress(OSError), open(opened + NAMED_SUFFIX, "wb") as file:
        file.writelines(line_of(*pair) for pair in stamps)


def forget_named(opened: str) -> None:
    with suppress(FileNotFoundError):
        os.remove(opened + NAMED_SUFFIX)


def named_and_changed(texts: Sequence[str], opened: str, cwd: str, finished_at: str | None) -> list[str]:
    """Returns the named files that differ from their stamps. Without a stamp, only a change after the job's end counts.

    @param opened the record of opened files. It has its own verdict on those that it knows, and so has that of data files
    """
    known = {line["path"] for line in _lines(opened)} | _data_inputs(opened)
    stamps = _read(opened + NAMED_SUFFIX)
    since = math.inf if finished_at is None else datetime.datetime.fromisoformat(finished_at.replace("Z", "+00:00")).timestamp()

    def has_changed(text: str, path: str) -> bool:
        return not _is_same(stamps[text], path, with_folders=True) if text in stamps else _changed_at(path, cwd) > since

    paths = {text: os.path.join(cwd, text) for text in texts}
    return [text for text, path in paths.items() if os.path.exists(path) and os.path.relpath(path, cwd) not in known and has_changed(text, path)]


def _data_inputs(opened: str) -> set[str]:
    return {path for path, stamps in _read(opened + SUFFIX).items() if None not in stamps}


def _is_same(stamps: Stamps, path: str, *, with_folders: bool = False) -> bool:
    """Compares a file with its one recorded version. A copy has another ctime, and two files may have the same size and mtime."""
    present = stamp_of(path, with_folders=with_folders)
    if present is None or len(stamps) != 1 or present in stamps:
        return present is not None and len(stamps) == 1
    (size, mtime, _, *digest), (present_size, present_mtime, _) = str(*stamps.values()).split(), present.split()
    return size == present_size and (digest == [hash_of(path)] if digest else mtime == present_mtime)


def _changed_at(path: str, cwd: str) -> float:
    """A move of the working directory changes its ctime, whereas a new entry changes its mtime too."""
    return os.path.getmtime(path) if path == cwd else os.path.getctime(path)


def _texts(items: Sequence[str]) -> set[str]:
    """Returns the texts in these lines of JSON, without the keys."""
    return {json.loads(text) if "\\" in text else text[1:-1] for item in items for text in _TEXT.findall(item) if text[-1] != ":"}


def _read(record: str) -> dict[str, Stamps]:
    found: dict[str, Stamps] = {}
    for path, stamp in _lines(record):
        stamps, bare = found.setdefault(path, {}), stamp and " ".join(stamp.split()[:3])
        if bare not in stamps or stamp != bare:
            stamps[bare] = stamp
    return found


def _lines(record: str) -> Iterator[Any]:
    with suppress(FileNotFoundError), open(record, "rb") as lines:
        for line in lines:
            with suppress(ValueError):
                yield json.loads(line)
