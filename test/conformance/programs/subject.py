"""The code under test for the workers in Python. jobs/subject/index.js does the same; faults.ts has the fields."""

from __future__ import annotations

import ctypes
import os
import signal
import sys
import time
from collections.abc import Callable
from typing import Any

POLL_SECONDS = 0.05


def act(metadata: dict[str, Any], is_stopped: Callable[[], bool]) -> bool:
    """Returns False if it leaves the point unfinished."""
    action = metadata["action"]
    if action == "exit":
        sys.exit(2)
    if action == "kill":
        os.kill(os.getpid(), signal.SIGKILL)
    if action == "block":
        # PyDLL keeps the GIL.
        ctypes.PyDLL(None).usleep(1000 * metadata["blockMs"])
    time.sleep(POLL_SECONDS)
    while action == "hold" and not os.path.exists(metadata["gate"]) and not is_stopped():
        time.sleep(POLL_SECONDS)
    return not is_stopped()


def work(point: int, epoch: int, metadata: dict[str, Any], is_stopped: Callable[[], bool]) -> None:
    def record(event: str) -> None:
        with open(metadata["log"], "a") as log:
            log.write(f"{event} {point} {epoch}\n")

    record("begun")
    if point != metadata["at"] or act(metadata, is_stopped):
        record("finished")
