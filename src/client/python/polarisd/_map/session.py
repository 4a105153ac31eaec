"""The life of one `map`, from the start of its job until its last reader has left.

Invariant: the work stops with the last answer, at an error, when the generator is closed, and when Python exits. A generator
that is dropped stops it only if it was iterated (unread.py).
"""

from __future__ import annotations

import atexit
import sys
import threading
import time
from contextlib import nullcontext, suppress
from typing import Any, Generator, Iterator, Mapping, Sequence

from .._answers import AMEND_ADVICE, LOOK_SECONDS, is_stalled, pages
from .._rerun import delivered
from .._rerun.driver import Driver
from ..callee._differences import GLOBALS, LOST_CLASS, checksums
from ..client import PolarisClient
from ..errors import _RESUMABLE, PolarisError
from ..process_local import ProcessLocal
from . import unread
from .child import Child, close_idle
from .cluster import Cluster, _listed
from .display import Display
from .folder import Folder
from .script_call import ScriptCall

FIRST_LOOK_SECONDS = 0.04
"""Delay before the first poll. A job needs longer for its first answer, and each poll delays its start by milliseconds."""
WARNINGS_REMEMBERED = 1000
"""The set of shown warnings is cleared at this size. At worst, a warning is then repeated."""

_open: ProcessLocal[dict[str, Session]] = ProcessLocal(dict)
"""The sessions of this process, by their backend and run."""
_starting = ProcessLocal(threading.RLock)
_warned: set[str] = set()


def answers(
    call: ScriptCall, child: Child | None, url: str | Sequence[str] | None, progress: bool | None, return_exceptions: bool
) -> Generator[Any, None, None]:
    """Starts the job, and then returns the generator of its answers."""
    if not call.items:
        if child is not None:
            child.release()
        return (answer for answer in call.items)
    reader = object()
    with _starting.get():
        session = _session_of(call, child, url, progress)
        session.readers.add(reader)
    source = _read(session, reader, len(call.items), return_exceptions)
    # Only a generator that has begun cleans up when it is closed.
    next(source)
    if session.display is not None:
        unread.working.add(session)
    _exit_in_subprocess.get()
    return unread.tracked(source, session)


def _read(session: Session, reader: object, left: int, return_exceptions: bool) -> Generator[Any, None, None]:
    try:
        yield None
        source = session.pages(return_exceptions)
        while left > 0:
            with nullcontext() if session.display is None else session.display.waiting():
                page = next(source)
            left -= len(page)
            # A reader such as `zip` never asks for the end.
            if left == 0:
                session.is_complete = True
                session._backend.mixed = session._backend.mixed or session._backend.lost_files(session._id)
                session.leave(reader)
                if session._backend.mixed is not None:
                    raise session._backend.mixed
            yield from page
    finally:
        session.leave(reader)


def _session_of(call: ScriptCall, child: Child | None, url: str | Sequence[str] | None, progress: bool | None) -> Session:
    """Returns the call's session. A run has one node, so an open session is joined if its answers are valid, and is stopped otherwise."""
    key = f"{url if child is None else child.cwd} {call.run_id}"
    if (other := _open.get().get(key)) is not None:
        with suppress(PolarisError):
            if other.serves(call):
                if child is not None:
                    child.release()
                return other
        other.close(is_replaced=True)
    delivery = delivered.Delivery(call)
    backend = Cluster(call, PolarisClient(url)) if child is None else Folder(call, child)
    session = _open.get()[key] = Session(key, backend, delivery, progress)
    return session


class Session:
    def __init__(self, key: str, backend: Cluster, delivery: delivered.Delivery, progress: bool | None) -> None:
        self._key, self._call, self._backend = key, backend.call, backend
        self._delivery = delivery
        self.readers: set[object] = set()
        self.is_complete = False
        self._id = Driver(backend).start()
        self._job = backend.found
        """The job as it was last seen."""
        self.display: Display | None = None
        if self._job is None or self._job["state"] != "done":
            self.display = Display(backend, self._id, progress, self._observe)
            backend.work(self._id)
            self.display.start()

    def _observe(self, job: Mapping[str, Any], lines: list[str]) -> list[str]:
        if is_stalled(job):
            unread.working.discard(self)
        call, found = self._call, []
        for line in lines:
            if line.startswith(LOST_CLASS):
                found.append(f"{line}. {_RESUMABLE}")
            elif line.startswith(GLOBALS):
                # The log hides a checksum whose name is that of a credential.
                theirs = (word.partition("=") for word in line[len(GLOBALS) :].split() if not word.endswith("=***"))
                own = checksums(call.code.plain)
                if names := [name for name, _, checksum in theirs if own.get(name, checksum) != checksum]:
                    found.append(f"a worker has another value of {_listed(names)} than this script, since it runs the import again: pass it in params={{…}}")
        return new_warnings(call.title, found)

    def serves(self, call: ScriptCall) -> bool:
        own = self._call
        if call.again or (call.rows_key, call.fields, call.machines, call.archive.version) != (own.rows_key, own.fields, own.machines, own.archive.version):
            return False
        job = self._backend.client.show(self._id)
        return job["progress"]["failed"] == 0 and job["state"] in ("pending", "running") and not self._backend.data_changes(job)

    def pages(self, return_exceptions: bool) -> Iterator[list[Any]]:
        # A request for answers would wait for seconds before it noticed a function that cannot be imported, or that always fails.
        pause = FIRST_LOOK_SECONDS
        while True:
            self._require_open()
            job = self._backend.client._look(self._id, None)
            if is_stalled(job) or job["progress"]["done"] + job["progress"]["failed"] > 0:
                break
            self._require_workers()
            time.sleep(pause)
            pause = min(1.2 * pause, LOOK_SECONDS)
        is_stuck = job["progress"]["done"] == 0 or is_stalled(job)
        for page in pages(self._backend.client._nodes, self._id, self._call.items, return_exceptions, self._on_end, is_stuck=is_stuck):
            if not page:
                self._require_workers()
            if self._backend.answer_files is not None and (note := self._backend.answer_files.check(page)) is not None:
                self._backend.say(note)
            yield page
            self._require_open()

    def _on_end(self, job: Mapping[str, Any]) -> None:
        self._job = job

    def _require_workers(self) -> None:
        if self._backend.failure is not None and not is_stalled(self._backend.client.show(self._id)):
            raise self._backend.failure

    def _require_open(self) -> None:
        if _open.get().get(self._key) is not self:
            raise PolarisError("WRONG_STATE", "this map has been stopped, since the same call was made again, or it belongs to another process")

    def leave(self, reader: object) -> None:
        if reader in self.readers:
            self.readers.remove(reader)
            if not self.readers:
                self.close()

    def close(self, *, is_replaced: bool = False) -> None:
        # A forked process has no sessions, and leaves this one to its parent.
        if _open.get().get(self._key) is not self:
            return
        del _open.get()[self._key]
        self.readers.clear()
        unread.stopped(self)
        try:
            if self.display is not None:
                self._stop(self.display)
            if not self.is_complete and not is_replaced:
                self._fail_if_unsound()
        except KeyboardInterrupt:
            self._backend.close(at_once=True)
            raise
        finally:
            self._backend.close(at_once=False)
        # A script that exits with 0 has all the answers that it wants, even if it has left its loop early.
        is_delivered = (self.is_complete or self._delivery.waits_for_exit) and self._backend.mixed is None
        if is_delivered and self._job is not None and not self._call.is_temporary:
            self._delivery.note(self._job, self._backend.mark_store(self._id))
            code = self._call.code.normalized
            if self.is_complete and self._job["progress"]["failed"] > 0 and code is not None and not self._call.has_effects:
                self._delivery.note_tolerated(self._backend.tolerated_store(self._id, code.whole))
        self._backend.say_last_line()

    def _fail_if_unsound(self) -> None:
        """Fails the script with the error that the last answer would have raised. A reader that has left cannot get it."""
        self._backend.mixed = self._backend.mixed or self._backend.lost_files(self._id)
        if self._backend.mixed is not None:
            unread.fail(f"{self._call.title}: {self._backend.mixed}")

    def _stop(self, display: Display) -> None:
        job = None
        if not self.is_complete:
            display.stopping_since = time.monotonic()
        try:
            # The reader has raised the error of a node that is lost.
            with suppress(PolarisError):
                job = self._backend.stop(self._id, self.is_complete)
        finally:
            display.close()
        self._job = job or self._job
        if job is None or job["state"] == "done":
            return
        progress = f"{job['progress']['done']:,} of {len(self._call.items):,} rows done"
        if not self.is_complete:
            self._backend.say(f"stopped with {progress}; {self._next_call(job)}")
        elif job["progress"]["failed"] > 0 and not self._call.is_temporary:
            self._backend.say(f"ended with {progress}; {self._next_call(job)}")

    def _next_call(self, job: Mapping[str, Any]) -> str:
        call, progress = self._call, job["progress"]
        if call.is_temporary:
            return "with run_name=, such a call can be continued"
        same = "the same call without again=True" if call.again else "the same call"
        if job["state"] == "cancelled" or self._backend.has_changed_files:
            return f"{same} needs amend=True to keep them"
        if progress["done"] + progress["uncertain"] == progress["total"] and progress["uncertain"] > 0:
            return f"the others may have taken effect, so {same} does not run them"
        return f"{same} continues" + (f". {AMEND_ADVICE}" if progress["done"] > 0 and not call.amend else "")


def new_warnings(title: str, texts: list[str]) -> list[str]:
    """Returns the lines that this process has not shown yet, so that a loop of calls warns once."""
    lines = [line for text in dict.fromkeys(texts) if (line := f"polaris: {title}: warning: {text}") not in _warned]
    if len(_warned) >= WARNINGS_REMEMBERED:
        _warned.clear()
    _warned.update(lines)
    return lines


def _at_exit(_status: unread.ExitStatus) -> None:
    try:
        with suppress(KeyboardInterrupt):
            if unread.is_normal_exit():
                unread.finish(only_dropped=False)
        for session in list(_open.get().values()):
            session.close()
        if unread.has_failed():
            delivered.forget_all()
        delivered.store_all()
    finally:
        close_idle()


def _register_finalizer() -> None:
    """Registers the exit handler as a finalizer, since a child of `multiprocessing` runs finalizers but no exit handlers."""
    if "multiprocessing.util" in sys.modules and sys.modules["multiprocessing"].parent_process() is not None:
        sys.modules["multiprocessing.util"].Finalize(None, lambda: _at_exit(unread.ExitStatus()), exitpriority=0)


atexit.register(_at_exit, unread.ExitStatus())
_exit_in_subprocess = ProcessLocal(_register_finalizer)
