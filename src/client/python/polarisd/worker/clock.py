"""The clock of sessions and timeouts. All processes of a machine share it."""

from __future__ import annotations

import time

CLOCK = getattr(time, "CLOCK_BOOTTIME", getattr(time, "CLOCK_MONOTONIC", None))
"""Also counts the time in which the machine was suspended. None on Windows, where `time.monotonic` does."""


def now() -> float:
    return time.monotonic() if CLOCK is None else time.clock_gettime(CLOCK)
