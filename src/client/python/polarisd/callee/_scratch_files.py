"""Lets the processes of a local `map` take turns at a scratch file that each of them overwrites, as the calls of a loop do.

A process locks the path before it truncates the file, and holds the lock until its series ends. Only a path that looks like scratch
is locked, since a status file that all calls overwrite would otherwise leave one process at work.
"""

from __future__ import annotations

import fcntl
import os
import re
import sys
import threading
from contextlib import suppress

from ..code._logs import is_log
from ._data_files import RUN_VARIABLE

LOCKS_FILE = "scratch.lock"
"""Each path has one byte of this empty file, at the offset of its hash. The kernel releases the locks of a process that dies."""
SCRATCH_LOCKS_MAX = 100
"""A series locks this many paths, since the kernel searches its locks one by one. A shared file is among those of the first call."""
SCRATCH_WAIT_SECONDS = 60
"""The holder may itself wait for a lock of the waiting call, as in a database, which the kernel cannot see."""
_SCRATCH = re.compile(r"(?<![a-z])(?:te?mp|scratch)(?:file|dir)?(?![a-z])[^/]*(?:/[^/]*)?$", re.I)
"""The name of the file or of its folder says that it is temporary."""
_GENERATED = re.compile("[0-9]{3}|[0-9a-f]{6}")
_LOCK = re.compile("(?<![a-z])lock(?:file)?$", re.I)


class ScratchFiles:
    """Threads share the locks of their process."""

    def __init__(self) -> None:
        self.has_script_values = False
        """Whether this process has taken a value of the script. A name that the function builds from it is the same in all processes."""
        self._pid, self._cwd = os.getpid(), os.path.join(os.getcwd(), "")
        self._run_dir = os.environ.get(RUN_VARIABLE)
        self._descriptor: int | None = None
        self._locked: set[str] = set()
        self._has_waited = False

    def lock(self, given: str) -> None:
        """Waits until no other process uses the file. @raises OSError after a deadlock or too long a wait"""
        # A fork does not inherit the locks, and would wait for its parent.
        if self._run_dir is None or os.getpid() != self._pid or len(self._locked) >= SCRATCH_LOCKS_MAX:
            return
        path = os.path.abspath(given)
        name = path[len(self._cwd) :] if path.startswith(self._cwd) else path
        is_scratch = _SCRATCH.search(name) or (self.has_script_values and _GENERATED.search(name))
        if not is_scratch or path in self._locked or _LOCK.search(name) or is_log(name, ""):
            return
        import hashlib

        if self._descriptor is None:
            self._descriptor = os.open(os.path.join(self._run_dir, LOCKS_FILE), os.O_RDWR | os.O_CREAT, 0o600)
        offset = int.from_bytes(hashlib.sha256(os.fsencode(path)).digest()[:7], "big")
        try:
            fcntl.lockf(self._descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, offset)
        except (BlockingIOError, PermissionError):
            self._wait(self._descriptor, offset, name)
        self._locked.add(path)

    def notice_lock(self, descriptor: int) -> None:
        """Ends the locking once a call locks a file itself, since two sets of locks can deadlock."""
        if descriptor != self._descriptor:
            self._run_dir = None
            self.release()

    def release(self) -> None:
        if self._descriptor is not None:
            self._locked.clear()
            fcntl.lockf(self._descriptor, fcntl.LOCK_UN)

    def _wait(self, descriptor: int, offset: int, name: str) -> None:
        repair = "add os.getpid() to its name, or use tempfile"
        if not self._has_waited:
            self._has_waited = True
            print(f"calls wait for each other, since each overwrites {name}; to run them at once, {repair}", file=sys.stderr)
        acquired = threading.Event()

        def acquire() -> None:
            with suppress(OSError):
                fcntl.lockf(descriptor, fcntl.LOCK_EX, 1, offset)
                acquired.set()

        # `lockf` has no timeout, and a lock belongs to the whole process.
        thread = threading.Thread(target=acquire, daemon=True)
        thread.start()
        thread.join(SCRATCH_WAIT_SECONDS)
        if not acquired.is_set():
            raise OSError(f"calls in several processes overwrite {name}; {repair}")
