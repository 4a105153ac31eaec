"""SIGTERM and SIGINT stop the worker, but not in the processes that the program forks: those get the former handlers."""

from __future__ import annotations

import os
import signal
import threading
from contextlib import contextmanager
from typing import Any, Callable, Iterator

STOPS = (signal.SIGTERM, signal.SIGINT)

_former: dict[signal.Signals, Any] = {}
_forking = threading.local()


@contextmanager
def handled_by(handler: Callable[..., None]) -> Iterator[None]:
    """Does nothing outside of the main thread, which alone can handle signals."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    for number in STOPS:
        _former[number] = signal.signal(number, handler)
    try:
        yield
    finally:
        _restore()


def _restore() -> None:
    while _former:
        number, handler = _former.popitem()
        # None: it was not set by Python.
        signal.signal(number, signal.SIG_DFL if handler is None else handler)


def _before_fork() -> None:
    # Otherwise a signal right after the fork would still reach the handler of the worker, and be lost.
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, STOPS) if _former else None


def _after_fork() -> None:
    mask = getattr(_forking, "mask", None)
    if mask is not None:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def _in_child() -> None:
    _restore()
    _after_fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_parent=_after_fork, after_in_child=_in_child)
