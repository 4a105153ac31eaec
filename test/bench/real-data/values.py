"""`values.py WAY FUNCTION`: maps a function of work.py over its rows on two processes, and prints a checksum of the answers."""

import random
import sys

import numpy
import work

ROWS = {
    "image": lambda: [random.Random(at).randbytes(150_000) for at in range(2_000)],
    "array": lambda: range(20_000),
    "numbers": lambda: range(10_000),
    "text": lambda: [f"{at:07} is a line.\n" * 1_050 for at in range(20_000)],
    "large": lambda: [numpy.arange(at, at + 4_000_000, dtype=numpy.float64) for at in range(20)],
}


def answers_of(way, function, rows):
    if way == "map":
        import polarisd

        return list(polarisd.map(function, rows, parallel=2))
    import joblib

    parallel = joblib.Parallel(2)
    if way == "resumable":
        import polarisd

        parallel = polarisd.resumable(parallel)
    return parallel(joblib.delayed(function)(row) for row in rows)


if __name__ == "__main__":
    way, name = sys.argv[1:]
    answers = answers_of(way, getattr(work, name), ROWS[name]())
    print(len(answers), hash(tuple(one if name == "image" else int(one[:7]) if name == "text" else float(one[-1]) for one in answers)))
