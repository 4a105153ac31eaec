"""Appends one row for each argument after the third, and prints those that were acknowledged.

python3 appender.py URL STREAM COPY ROW...: all rows but the first and the last are appended by a copy of the client.
"""

from __future__ import annotations

import contextlib
import copy
import os
import pickle
import sys
import threading

from polarisd import PolarisClient, PolarisError

url, stream, how, first, *rows, last = sys.argv[1:]
polaris = PolarisClient(url, timeout=float(os.environ["TIMEOUT_SECONDS"]))


def append(client: PolarisClient, row: str) -> None:
    with contextlib.suppress(PolarisError, KeyboardInterrupt):
        client.append(stream, [{"text": row}])
        os.write(1, f"{row}\n".encode())


def in_child(row: str) -> int:
    child = os.fork()
    if child == 0:
        append(polaris, row)
        os._exit(0)
    return child


append(polaris, first)
if how == "fork":
    for child in [in_child(row) for row in rows]:
        os.waitpid(child, 0)
elif how == "fork during an append":
    # The test answers the first row only after the second one.
    thread = threading.Thread(target=append, args=(polaris, rows[0]))
    thread.start()
    sys.stdin.readline()
    os.waitpid(in_child(rows[1]), 0)
    thread.join()
elif how == "threads":
    threads = [threading.Thread(target=append, args=(polaris, row)) for row in rows]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
else:
    copies = {"none": lambda one: one, "deepcopy": copy.deepcopy, "pickle": lambda one: pickle.loads(pickle.dumps(one))}
    for row in rows:
        append(copies[how](polaris), row)
append(polaris, last)
