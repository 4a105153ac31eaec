"""The function that both Polaris and Ray run. Each sample writes a copy with another folder in `MARKS`."""

import os
import time
from pathlib import Path

MARKS = Path("FOLDER OF THE SAMPLE")
WORKERS = 3
WAIT_SECONDS = 60


def first_point(point: int) -> int:
    """Notes when it began, in epoch nanoseconds. It then keeps its slot, so that each worker gets one point."""
    began = time.time_ns()
    (MARKS / str(os.getpid())).write_text(str(began))
    deadline = time.monotonic() + WAIT_SECONDS
    while len(os.listdir(MARKS)) < WORKERS:
        if time.monotonic() > deadline:
            raise TimeoutError("a worker got no point")
        time.sleep(0.02)
    return point
