"""`peer.py pool|ray ROWS`: maps all rows for each line of stdin, and prints the seconds that it took."""

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from score import score

Rows = list[dict[str, Any]]
Run = Callable[[], int]
"""Returns the number of answers."""

WORKERS = 3


@contextmanager
def pool(rows: Rows) -> Iterator[Run]:
    import multiprocessing

    def run() -> int:
        with multiprocessing.Pool(2) as processes:
            return len(processes.map(score, rows))

    yield run


@contextmanager
def ray_data(rows: Rows) -> Iterator[Run]:
    import pyarrow
    import ray

    ray.init(log_to_driver=False, _node_ip_address="127.0.0.1")
    ray.cloudpickle.register_pickle_by_value(sys.modules["score"])
    ray.data.DataContext.get_current().enable_progress_bars = False
    table = ray.data.from_arrow(pyarrow.Table.from_pylist(rows)).repartition(WORKERS).materialize()
    yield lambda: table.map(score).materialize().count()


if __name__ == "__main__":
    count = int(sys.argv[2])
    given = [{"id": at, "name": f"customer {at}", "amount": at % 1000 + 0.25} for at in range(count)]
    with {"pool": pool, "ray": ray_data}[sys.argv[1]](given) as run_once:
        for _ in sys.stdin:
            began = time.perf_counter()
            answers = run_once()
            seconds = time.perf_counter() - began
            assert answers == count, "each row has an answer"
            print(f"seconds {seconds}", flush=True)
