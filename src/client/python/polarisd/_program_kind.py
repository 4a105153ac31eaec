"""What kind of program this process is."""

from __future__ import annotations

import os
import socket
import stat
import sys
import threading
from contextlib import suppress

from ._terminal import shell

_FIRST_PID = os.getpid()


def kind(*, is_at_most_once: bool, has_own_ports: bool) -> str:
    """Returns "script", "notebook" or "server". Only a script replays its finished calls.

    An at-most-once call must never be repeated, so its process counts as a script wherever it can end like one.

    @param has_own_ports the pool may listen itself, as a local cluster of Dask does
    """
    if shell() is not None or hasattr(sys, "ps1") or sys.flags.interactive:
        return "notebook"
    # A child process leaves without running exit handlers.
    if os.getpid() != _FIRST_PID or ("multiprocessing" in sys.modules and sys.modules["multiprocessing"].parent_process() is not None):
        return "server"
    # The exit code of pytest is that of all tests together, and a test expects its mocks to be called.
    if "_pytest" in sys.modules and "PYTEST_CURRENT_TEST" in os.environ:
        return "server"
    is_serving = threading.current_thread() is not threading.main_thread() or (not has_own_ports and _listens())
    return "server" if is_serving and not is_at_most_once else "script"


def _listens() -> bool:
    with suppress(OSError):
        for descriptor in map(int, os.listdir("/dev/fd")):
            with suppress(OSError):
                if stat.S_ISSOCK(os.fstat(descriptor).st_mode) and _is_tcp_server(descriptor):
                    return True
    return False


def _is_tcp_server(descriptor: int) -> bool:
    """Whether the descriptor is a listening TCP socket.

    A socket object closes its descriptor, and with a default timeout changes its blocking mode, so this uses a duplicate and restores the mode.
    """
    is_blocking = os.get_blocking(descriptor)
    with socket.socket(fileno=os.dup(descriptor)) as copy:
        os.set_blocking(descriptor, is_blocking)
        return copy.family in (socket.AF_INET, socket.AF_INET6) and bool(copy.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN))
