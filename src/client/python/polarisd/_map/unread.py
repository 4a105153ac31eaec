"""Finishes the calls whose answers are not read, since a script may call `map` for its effects alone, as with `Pool.map`.

Invariant: if a script exits with 0, each call that it has neither iterated nor closed has finished all its rows.
"""

from __future__ import annotations

import os
import sys
import threading
import weakref
from typing import Any, Generator

from .. import _ending
from ..errors import PolarisError
from ..process_local import ProcessLocal

Answers = Generator[Any, None, None]

_unread: ProcessLocal[dict[Answers, tuple[weakref.ref[Answers], object]]] = ProcessLocal(dict)
"""Maps the answers of each unread call to the generator that the script got, and to the key of its job."""
_failed = ProcessLocal(threading.Event)
working: set[object] = set()
"""The keys of the jobs that have not ended and whose answers are unread."""


def tracked(answers: Answers, key: object) -> Answers:
    """Returns a generator of the same answers. If that is dropped before its first step, the call goes on."""

    def read() -> Answers:
        try:
            yield None
        except BaseException:
            # Python clears the weak references to a dropped generator before it closes it.
            if reference() is not None:
                forget()
                answers.close()
            raise
        if not forget():
            raise PolarisError("WRONG_STATE", "this map has been stopped by the same call or by the end of the script, or it belongs to another process")
        yield from answers

    def forget() -> bool:
        working.discard(key)
        return _unread.get().pop(answers, None) is not None

    reader = read()
    next(reader)
    reference = weakref.ref(reader)
    _unread.get()[answers] = reference, key
    if working and not is_interactive():
        _ending.watch(traces_while=lambda: working)
    return reader


def stopped(key: object) -> None:
    """Forgets the unread calls of a job that was stopped, for example by the same call with `again=True`."""
    working.discard(key)
    for answers, (_reader, own) in list(_unread.get().items()):
        if own is key:
            _unread.get().pop(answers, None)


def finish(*, only_dropped: bool) -> None:
    """Waits for the unread calls. No caller expects their errors, so those are printed, and `ExitStatus` makes the script fail."""
    for answers, (reader, _key) in list(_unread.get().items()):
        if (reader() is None or not only_dropped) and _unread.get().pop(answers, None) is not None:
            try:
                for _ in answers:
                    pass
            except Exception as error:
                fail(f"a map whose answers were not read has failed: {error}")
            except KeyboardInterrupt:
                _failed.get().set()
                raise


def fail(text: str) -> None:
    """Prints an error that no caller can get, and makes the script fail at its exit."""
    _failed.get().set()
    print(f"polaris: {text}", file=sys.stderr)


def has_failed() -> bool:
    return _failed.get().is_set()


def is_normal_exit() -> bool:
    return not is_interactive() and _ending.is_well()


class ExitStatus:
    """Sets a failing exit status when this object is released.

    An exit handler can only change the status by ending the process. Python releases the arguments of all handlers after the last one.
    """

    def __del__(self) -> None:
        if has_failed() and is_normal_exit():
            from ..callee.serve import _flush_files

            _flush_files()
            os._exit(1)


def is_interactive() -> bool:
    """Whether the session is interactive. A user who leaves a prompt or restarts a kernel does not expect to wait."""
    return hasattr(sys, "ps1")
