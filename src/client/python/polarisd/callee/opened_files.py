"""Records which files the function of a local run opens beside its code, such as a model or its settings.

The rules and their bounds are those of src/worker/jobhost/function/file-watcher.ts, and the record is that of opened-record.ts.

An audit hook sees what Python opens, but not what a native library opens. So a database of `sqlite3` is recorded when it is connected,
and a model file when a text in the code or in the parameters names it. No event tells that code asks whether a file exists, so the
functions of `os.path` and `pathlib` that answer this are wrapped. Code that asks for its own place is watched more closely (_named_paths.py).
"""

from __future__ import annotations

import functools
import json
import os
import pathlib
import re
import stat
import sys
import threading
import time
from collections import deque
from contextlib import suppress
from os.path import exists
from types import CodeType
from typing import TYPE_CHECKING, Any, Iterator, Mapping

from ..code._masker import assigned_variables
from ._data_files import RUN_VARIABLE, DataFiles
from ._left_files import LeftFiles
from ._originals import moved
from ._scratch_files import ScratchFiles

if TYPE_CHECKING:
    from ._named_paths import NamedPaths

VARIABLE = "_POLARIS_WATCH"

_STARTS = frozenset({"subprocess.Popen", "os.system"})
_LOCKS = frozenset({"fcntl.flock", "fcntl.lockf"})
_EVENTS = _STARTS | _LOCKS | {"open", "os.listdir", "os.scandir", "os.rename", "os.remove", "os.mkdir", "sqlite3.connect", "exec", "import", "ctypes.dlopen"}
_NATIVE_MODELS = (".onnx", ".ort", ".safetensors", ".gguf", ".tflite", ".h5", ".keras", ".pb", ".pt", ".bin", ".ftz", ".ubj", ".cbm", ".model", ".faiss")
"""These endings are those of models that native libraries read. A text that names any other file may name an output."""
_COMPILED = re.compile(r"__pycache__/([^/.]+)\.[^/]+\.pyc$")
_OUTER_PARTS = re.compile(r"^(?:\.{0,2}/)+")
_STARTED_NS = time.time_ns() - 10_000_000
"""The start time of this process, less the 10 ms by which the clock of the file system may lag."""
_READ_BYTES = 1 << 20
_ASKS_FOR_PLACE = re.compile(rb"__file__|__path__|importlib.*resources|argv\[0\]")
_OUTER_LEVELS = 3
"""Parent folders watched for code that asks for its own path, and may go from src/scripts/ to models/. Higher folders belong to other projects."""
_OUTER_TOOLS = re.compile(r"/\.|\.(?:py|so)$")
"""Caches, credentials and other checkouts in those folders are not the data of the function."""


def watch_files(setup: Mapping[str, Any], params: Mapping[str, Any]) -> FileWatcher | None:
    """Starts recording opened files. Call it in the working directory of the function, before the import. Returns None on a cluster."""
    text = os.environ.pop(VARIABLE, None)
    if text is None:
        return None
    watcher = FileWatcher(json.loads(text), setup, params)
    watcher.notice_models(params)
    sys.addaudithook(watcher.hook)
    for owner, names in (os.path, ("exists", "lexists", "isfile", "isdir")), (pathlib.Path, ("exists", "is_file", "is_dir")):
        for name in names:
            watcher.intercept_test(owner, name)
    return watcher


class FileWatcher:
    """Records opened files. Threads share it without a lock, which a fork could inherit while it is held. A race only repeats a line of the record."""

    def __init__(self, watch: Mapping[str, Any], setup: Mapping[str, Any], params: Mapping[str, Any]) -> None:
        self._watch, self._setup, self._root, self._params = watch, setup, setup["root"], params
        self.original: str | None = watch.get("original")
        """The folder of which the code is a snapshot, if its modules have their paths there."""
        self._named: NamedPaths | None = None
        self._outer: list[str] = []
        """The folders above `original` that are watched."""
        self._modules: list[str] = []
        """The files of the snapshot that have run."""
        own = [os.path.dirname(os.__file__), os.path.dirname(os.path.dirname(__file__))]
        self._ignored = tuple(os.path.join(path, "") for path in [*watch["ignored"], *own])
        self._folders = tuple(os.path.join(path, "") for path in watch["folders"])
        self._base = os.path.join(watch["base"], "")
        self._of_tools = re.compile(watch["ofTools"])
        self._local = threading.local()
        self._orders: dict[object, Mapping[str, Any]] = {}
        self._cells: dict[object, set[str]] = {}
        self._written: set[str] = set()
        self._recent_writes: set[str] = set()
        self._selected: dict[str, str] = {}
        self._data_folders: set[str] = set()
        self._readings: dict[str, dict[str, str | None]] = {}
        """The digests of the files that were read, by path and stamp."""
        self._stamps: dict[str, str] = {}
        """By path, the stamp of the last open, which spares a touched file from being hashed at each call."""
        self._databases: dict[str, tuple[int, ...]] = {}
        """By path, the state of a database when it was first connected."""
        self._commands: deque[str] = deque(maxlen=watch["commands"])
        self._assigned = {value: _state_of(value) for _, value in assigned_variables() if RUN_VARIABLE in os.environ}
        """The ids and scratch folders of this start that the function of a `map` has not written to, with the state of each folder."""
        self._hashed_bytes = 0
        self.scratch = ScratchFiles()
        self._data, self._left = DataFiles(watch["record"]), LeftFiles(watch["record"])
        with open(watch["record"], encoding="utf-8", errors="replace") as lines:
            for line in lines:
                with suppress(ValueError, KeyError, TypeError):
                    self._take(json.loads(line))

    def begin(self, series: object, order: Mapping[str, Any]) -> None:
        self._orders[series] = order

    def end(self, series: object) -> None:
        del self._orders[series]
        self._cells.pop(series, None)
        self.scratch.release()
        self._left.ended(series)
        # No event tells that a database is written, so one that changes in place during the calls counts as the function's own.
        for path, before in list(self._databases.items()):
            now = _state_of(path)
            if now != before and now[:1] == before[:1]:
                self._notice(path, is_write=True)
                self._databases.pop(path, None)
        # Native code and child processes write without an event too.
        for value, before in list(self._assigned.items()):
            if _state_of(value) != before:
                self._notice_assigned(value)

    def hook(self, event: str, args: tuple[Any, ...]) -> None:
        if event not in _EVENTS:
            return
        if event == "open":
            if args[2] & os.O_TRUNC and self._orders and not isinstance(args[0], int):
                self.scratch.lock(os.fsdecode(args[0]))
            self._notice(args[0], is_write=bool(args[2] & (os.O_WRONLY | os.O_RDWR)), is_appended=bool(args[2] & os.O_APPEND))
        elif event in ("os.listdir", "os.scandir"):
            # An import lists each folder of the path, and opens the module that counts.
            if not sys._getframe(1).f_code.co_filename.startswith("<frozen importlib"):
                self._notice(args[0], is_write=False, is_listed=True)
        elif event in _LOCKS:
            if self._orders:
                self.scratch.notice_lock(args[0])
        elif event in _STARTS:
            self._commands.append(os.fsdecode(args[0]) if event == "os.system" else str(args[1]))
            self._notice_assigned(str(args[:2]))
        elif event == "exec":
            if isinstance(args[0], CodeType) and args[0].co_filename.startswith(self._root):
                self.notice_models(args[0])
                self._begin_module(args[0].co_filename)
        elif event == "import":
            # Only a native module has its file here.
            self._notice(args[1], is_write=False)
            if args[0].endswith("popen_loky_posix"):
                self._record_modules()
        elif event == "ctypes.dlopen":
            if "/" in str(args[0]):
                self._notice(args[0], is_write=False)
        elif event == "sqlite3.connect":
            self._connect(args[0])
        elif args[-1] in (-1, None) and not (event == "os.mkdir" and exists(args[0])):
            # With the descriptor of a folder as the last argument, the paths would begin there.
            for path in args[: len(args) // 2]:
                self._notice(path, is_write=True)

    def intercept_test(self, owner: Any, name: str) -> None:
        test = getattr(owner, name)

        @functools.wraps(test)
        def noticing(*args: Any, **options: Any) -> Any:
            answer = test(*args, **options)
            if not answer and args and not exists(args[0]):
                self._notice(args[0], is_write=False)
            return answer

        # A process pool pickles a function by its module and its name, under which it must find the same object.
        noticing.__module__, noticing.__qualname__ = (owner.__name__, name) if owner is os.path else (owner.__module__, f"Path.{name}")
        setattr(owner, name, noticing)

    def notice_models(self, value: object) -> None:
        for text in _texts_in(value):
            if text.endswith(_NATIVE_MODELS):
                self._notice(text, is_write=False)

    def _begin_module(self, file: str) -> None:
        if self.original is None or file in self._modules or not exists(file) or self._of_tools.search(file, len(self._root)):
            return
        self._modules.append(file)
        with open(file, "rb") as opened:
            asks = _ASKS_FOR_PLACE.search(opened.read()) is not None
        unscanned = [file]
        if self._named is None:
            if not asks:
                return
            from ._named_paths import NamedPaths

            above = map(str, list(pathlib.Path(self.original).parents)[:_OUTER_LEVELS])
            self._outer = [folder for folder in above if folder not in ("/", "/tmp", os.environ.get("TMPDIR"))]
            # The modules that are being imported may get their folder from this one.
            self._named, unscanned = NamedPaths(self._root, self._notice_named), list(self._modules)
        for module in unscanned:
            folder = os.path.dirname(moved(module, self._root, self.original))
            function = self._setup["name"] if module == os.path.join(self._root, self._setup["file"]) else None
            self._named.scan(module, pathlib.Path(module).read_bytes(), function, {folder, self.original, *self._outer})
            for text in _texts_in(self._params):
                self._notice_named(f"{folder}/{text}")

    def _notice_named(self, path: str) -> None:
        """Records a path that the code names. A small folder stands for the models in it, as for `from_pretrained`."""
        if getattr(self._local, "is_noticing", False) or not exists(path) or self._watched(path) is None:
            return
        if not os.path.isdir(path):
            return self._notice(path, is_write=False)
        if f"{self.original}/".startswith(f"{os.path.abspath(path)}/") or not os.access(path, os.R_OK):
            return
        self._local.is_noticing = True
        try:
            names = os.listdir(path)
        finally:
            self._local.is_noticing = False
        if len(names) <= self._watch["selected"]:
            self.notice_models([f"{path}/{name}" for name in names])

    def _record_modules(self) -> None:
        """Records the original files of the modules. The processes of joblib import the originals, so those must keep the content of the snapshot."""
        for file in self._modules:
            original = moved(file, self._root, self.original or "")
            if exists(original) and (path := self._relative(original)) not in self._readings:
                self._append({"kind": "read", "path": path, "among": None, "stamp": "sent", "sha256": self._hash(file, os.path.getsize(file))})

    def _connect(self, database: Any) -> None:
        if not isinstance(database, (str, bytes, os.PathLike)):
            return
        path = os.path.abspath(re.sub(r"^file:(?://)?([^?]*).*", r"\1", os.fsdecode(database)))
        self._notice(path, is_write=not exists(path))
        if self._relative(path) in self._readings:
            self._databases.setdefault(path, _state_of(path))

    def _notice(self, given: Any, *, is_write: bool, is_listed: bool = False, is_appended: bool = False) -> None:
        """Records an access to a path. If the record cannot be written, the error fails the call, whose answer could not be told from a stale one."""
        # The watcher opens files itself.
        if getattr(self._local, "is_noticing", False) or not isinstance(given, (str, bytes, os.PathLike)):
            return
        self._local.is_noticing = True
        try:
            if is_write:
                self._notice_assigned(os.fsdecode(given), is_path=True)
            # The source of an imported module is not opened while its bytecode is up to date.
            absolute = self._watched(os.fsdecode(given) if is_write else _COMPILED.sub(r"\1.py", os.fsdecode(given)))
            if absolute is None:
                return
            path = self._relative(absolute)
            if is_write and self._orders:
                self._left.written(absolute, path, list(self._orders), is_appended=is_appended)
            if path in self._written or path in self._recent_writes:
                return
            if is_listed:
                # The folders of the command and of the code get outputs, too.
                if not any(top.startswith(f"{absolute}/") for top in self._folders):
                    self._mark(absolute, f"{path}/")
            elif not is_write and not exists(absolute):
                self._mark(absolute, path)
            elif not is_write:
                self._read(absolute, path)
            elif path in self._readings or len(self._written) < self._watch["files"]:
                self._append({"kind": "written", "path": path})
            else:
                if len(self._recent_writes) >= self._watch["recentWrites"]:
                    self._recent_writes.clear()
                self._recent_writes.add(path)
            if not is_listed and (is_write or path not in self._readings or path in self._selected):
                self._data.notice(absolute, path, is_write=is_write)
        finally:
            self._local.is_noticing = False

    def _notice_assigned(self, text: str, *, is_path: bool = False) -> None:
        """Records the assigned values in a command or a written path, since the next start has others (_map/same_code.py)."""
        if is_path and ("__pycache__" in text or text.startswith(self._ignored)):
            return
        for value in [one for one in list(self._assigned) if one in text]:
            self._assigned.pop(value, None)
            self._append({"kind": "written", "path": value})

    def _watched(self, given: str) -> str | None:
        """Returns the path in its form below a watched folder, which it may reach through links. Returns None for any other file."""
        try:
            path = os.path.abspath(given)
            if not path.startswith(self._folders + self._ignored) and not self._of_tools.search(path):
                path = os.path.join(os.path.realpath(os.path.dirname(path)), os.path.basename(path))
        except (OSError, ValueError):
            return None
        if f"{path}/".startswith(self._ignored):
            return None
        if any(path.startswith(top) and not self._of_tools.search(path, len(top) - 1) for top in self._folders):
            return path
        outer = next((len(top) for top in self._outer if path.startswith(f"{top}/")), None)
        is_data = outer is not None and not (self._of_tools.search(path, outer) or _OUTER_TOOLS.search(path, outer) or path.startswith(f"{sys.prefix}/lib"))
        return path if is_data else None

    def _relative(self, path: str) -> str:
        return path[len(self._base) :] if path.startswith(self._base) else os.path.relpath(path, self._base)

    def _mark(self, absolute: str, path: str) -> None:
        """Records a missing file or a listed folder. Such entries leave half of the record free for files that are read."""
        if path in self._readings or len(self._readings) >= self._watch["files"] / 2:
            return
        is_recorded, among = self._classify(absolute, path)
        if is_recorded and (mark := _mark_of(absolute)) is not None:
            self._append({"kind": "read", "path": path, "among": among, "stamp": mark, "sha256": mark})

    def _read(self, absolute: str, path: str) -> None:
        is_code = path in self._readings and path not in self._selected
        is_recorded, among = (True, None) if is_code else self._classify(absolute, path)
        if not is_recorded:
            return
        try:
            found = os.stat(absolute)
        except (OSError, ValueError):
            return
        stamp, is_same_kind = f"{found.st_size} {found.st_mtime_ns} {found.st_ctime_ns} {found.st_ino}", is_code or among is not None
        if not stat.S_ISREG(found.st_mode) or (is_same_kind and self._stamps.get(path) == stamp):
            return
        readings = dict(self._readings.get(path, {}))
        versions = {digest or known for known, digest in readings.items()}
        # A third version would tell nothing new.
        if not is_same_kind or (len(versions) < 2 and stamp not in readings):
            sha256 = self._hash(absolute, found.st_size)
            if not is_same_kind or sha256 not in versions:
                is_output = is_same_kind and self._is_output_of_child(path, list(readings))
                reading = {"kind": "read", "path": path, "among": among, "stamp": stamp, "sha256": sha256}
                self._append({"kind": "written", "path": path} if is_output else reading)
        self._stamps[path] = stamp

    def _is_output_of_child(self, path: str, stamps: list[str]) -> bool:
        are_new = all(stamp == "absent" or (" " in stamp and int(stamp.split()[2]) > _STARTED_NS) for stamp in stamps)
        return bool(stamps) and are_new and any(os.path.basename(path) in command for command in list(self._commands))

    def _classify(self, absolute: str, path: str) -> tuple[bool, str | None]:
        """Whether the file is recorded, and the folder in which a cell has selected it or its parent."""
        if self._is_cell(absolute):
            return False, None
        is_by_name = self._is_cell(os.path.splitext(absolute)[0])
        if not is_by_name and not self._is_cell(os.path.dirname(absolute)):
            return len(self._readings) - len(self._selected) < self._watch["files"], None
        among = os.path.dirname(path if is_by_name else os.path.dirname(path)) or "."
        has_room = path in self._selected or len(self._selected) < self._watch["files"]
        return has_room and among not in self._data_folders, among

    def _is_cell(self, path: str) -> bool:
        """Whether a cell of a row in progress is the path, or its last parts."""
        parts = path.split("/")
        tails = ["/".join(parts[at:]) for at in range(1, len(parts))]
        for series, order in list(self._orders.items()):
            cells = self._cells.get(series)
            if cells is None:
                columns = list(map(json.loads, order["columns"][0])) if self._setup["isMap"] else order["columns"]
                texts = _texts_in(columns or list(range(order["start"], order["end"])))
                cells = self._cells[series] = {_OUTER_PARTS.sub("", os.path.normpath(text)) if "/" in text else text for text in texts}
                # The series may have ended in another thread meanwhile.
                if series not in self._orders:
                    self._cells.pop(series, None)
            if not cells.isdisjoint(tails):
                return True
        return False

    def _hash(self, path: str, size: int) -> str | None:
        if self._hashed_bytes + size > self._watch["bytes"]:
            return None
        self._hashed_bytes += size
        try:
            import hashlib

            digest = hashlib.sha256()
            with open(path, "rb", buffering=0) as file:
                while size > 0 and (chunk := file.read(min(size, _READ_BYTES))):
                    digest.update(chunk)
                    size -= len(chunk)
        except OSError:
            return None
        return digest.hexdigest()

    def _append(self, opening: Mapping[str, Any]) -> None:
        with open(self._watch["record"], "ab") as file:
            file.write(f"\n{json.dumps(opening)}".encode())
            file.flush()
            if opening["kind"] != "written":
                os.fsync(file.fileno())
        self._take(opening)

    def _take(self, opening: Mapping[str, Any]) -> None:
        kind, path = opening["kind"], opening["path"]
        if kind == "written":
            self._written.add(path)
            return
        among = opening["among"]
        if among is None:
            self._selected.pop(path, None)
        elif path not in self._readings:
            self._selected[path] = among
            if list(self._selected.values()).count(among) > self._watch["selected"]:
                self._data_folders.add(among)
        readings = self._readings.setdefault(path, {})
        readings[opening["stamp"]] = opening["sha256"] or readings.get(opening["stamp"])


def _texts_in(value: object) -> Iterator[str]:
    """Yields the texts and integers in cells, parameters, or the constants of code."""
    if isinstance(value, (str, int)):
        yield str(value)
    elif isinstance(value, CodeType):
        yield from _texts_in(value.co_consts)
    elif isinstance(value, (list, tuple, dict)):
        for item in list(value.values() if isinstance(value, dict) else value):
            yield from _texts_in(item)


def _mark_of(path: str) -> str | None:
    """The counterpart of `markOf` in opened-record.ts. Returns None if the folder cannot be listed."""
    if not exists(path):
        return "absent"
    import hashlib

    try:
        names = [name for name in os.listdir(path) if not name.startswith(".") and name != "__pycache__"]
    except OSError:
        return None
    return hashlib.sha256("/".join(sorted(os.fsencode(name).hex() for name in names)).encode()).hexdigest()


def _state_of(database: str) -> tuple[int, ...]:
    """Returns the inode, the time of the last write, and the size of the write-ahead log."""
    try:
        found = os.stat(database)
        return found.st_ino, found.st_mtime_ns, os.path.getsize(f"{database}-wal") if exists(f"{database}-wal") else 0
    except OSError:
        return ()
