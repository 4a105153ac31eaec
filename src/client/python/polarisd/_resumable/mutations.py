"""Finds out whether a function changes the memory of its script, which a row that is replayed would not do.

Any change of the user's own data counts, except in a field that the function never names. Neither does the first value of a variable
that was None count, or a connection that the function opens on demand.
Clients of libraries change all the time, so such an object counts only while one of its containers grows with the rows, as those of a
workbook do. A function in another process can only change shared memory, such as a mapped file.
"""

from __future__ import annotations

import collections
import ctypes
import gc
import inspect
import io
import math
import mmap
import os
import queue
import stat
import sys
import threading
import time
import zlib
from contextlib import suppress
from typing import Any, Iterable, Sequence

from ..code._clients import is_client, is_connection, thread_connections
from ..code._places import output_path
from ..code._reach import SCALARS, _is_own, kind_of
from ..code._reads import field_of, is_namespace
from . import terminal
from .digests import PLAIN, Digester
from .identity import Identity

WATCHED_MAX = 1_000
"""Maximum objects whose sizes are read at each report."""
WATCHED_DEPTH_MAX = 4
COMPARING_SHARE = 0.02
"""A full comparison takes at most this part of the time."""
CHEAP_ROW_SECONDS = 0.001
"""The rows outside of the sample are compared too, unless their digests take longer than this."""
SAMPLING_BURST_SECONDS = 1.0
"""Sampling rows gets the same share of the time as comparing. This much unused time may be saved up for rows that start together."""
SMALL_BYTES = 64 << 10
"""Shared memory up to this size, such as a counter, is compared at each report."""
CHECKED_BYTES = 256 << 20
"""Larger shared memory counts as changed if it is writable, since reading it would take too long."""
_CONTAINERS = (list, tuple, dict, set, collections.deque)
_MEMORY = (ctypes._SimpleCData, ctypes.Array, ctypes.Structure, mmap.mmap)


class Mutations:
    """Watches the memory that a function can reach.

    @param clients as in `Digester`
    @param first_row may have an output that all rows share
    """

    def __init__(self, identity: Identity, clients: dict[int, tuple[str, Any]], first_row: Any, *, is_in_process: bool) -> None:
        self._identity, self._is_in_process = identity, is_in_process
        self._clients = {key: client for key, client in {**identity.nested_clients, **clients}.items() if not _is_own(type(client[1]).__module__)}
        self.files: list[Any] = [sys.stdout] if is_in_process else []
        """The open files that the function may write to."""
        self.outputs: list[tuple[str, str]] = []
        """This has the same meaning as in the protocol."""
        self._found: dict[str, None] = {}
        self._containers: list[tuple[str, Any, int, bool]] = []
        self._of_clients: set[int] = set()
        """The ids of the objects within clients."""
        self._shared: list[tuple[str, Any, int, int | None]] = []
        self._samples: dict[int, str] = {}
        """The digests that the rows in progress had before their calls."""
        self._are_rows_cheap = True
        self._connections: list[tuple[str, Any]] = []
        self._generators = {**identity.variables, **{name: sys.modules.get(name) for name in ("random", "numpy.random")}} if is_in_process else {}
        self.generators = _states_of(self._generators)
        self.drawn: list[str] = []
        """These two have the same meaning as in the protocol."""
        self._compare_at = self._sample_at = -math.inf
        self._collect([*identity.variables.items(), *(("rows", client) for _, client in self._clients.values())], watches_sizes=is_in_process)
        self._collect([("rows", first_row)], watches_sizes=False)

    @property
    def wants_sample(self) -> bool:
        return self._is_in_process and not self._found and (self._are_rows_cheap or time.monotonic() >= self._sample_at)

    def begins(self, start: int, rows: Sequence[Any]) -> None:
        if PLAIN.issuperset(map(type, rows)):
            return
        began = time.thread_time()
        self._samples.update(enumerate(Digester(self._clients).lines(rows), start))
        seconds = (time.thread_time() - began) / len(rows)
        self._are_rows_cheap = seconds < CHEAP_ROW_SECONDS
        if time.monotonic() >= self._sample_at:
            self._sample_at = max(self._sample_at, time.monotonic() - SAMPLING_BURST_SECONDS) + seconds / COMPARING_SHARE

    def ended(self, start: int, rows: Sequence[Any], restored: set[int]) -> None:
        """Checks whether the function has changed these rows. The script has not seen the answers yet, so it has not changed the rows itself.

        @param restored as in `Encoded`
        """
        for number, line in enumerate(Digester(self._clients).lines(rows) if start in self._samples else (), start):
            if self._samples.pop(number, line) != line and number not in restored:
                self._found["rows"] = None

    def failed(self, number: int) -> None:
        self._samples.pop(number, None)

    def names(self, answered_count: int, *, is_last: bool) -> list[str]:
        """Returns the changed variables.

        @param is_last forces a full comparison, whatever it costs
        """
        if not self._found and (is_last or time.monotonic() >= self._compare_at):
            self._compare()
        elif not self._found:
            self._compare_shared(SMALL_BYTES)
        # A crash rolls back what the done rows have written in an open transaction.
        growing = {name: None for name, connection in self._connections if _is_uncommitted(connection)}
        for name, value, size, is_own in () if self._found else self._containers:
            growth = _size(value) - size
            if (growth != 0 if is_own else 2 * growth >= answered_count) and not self._has_only_connections(value):
                (self._found if is_own else growing)[name] = None
        if self._found and not is_last:
            change = f"the function changes {next(iter(self._found))}, which a skipped row would not do"
            terminal.say_once(change, f"{change}, so a restart will ask whether to keep the answers. Return the data instead")
        return list({**self._found, **growing})

    def _has_only_connections(self, container: Any) -> bool:
        """Whether the container is the pool of a client, or has a connection for each thread."""
        if not isinstance(container, _CONTAINERS) or not 0 < len(container) <= WATCHED_MAX:
            return False
        copy = dict(container) if isinstance(container, dict) else dict(enumerate(list(container)))
        return all(map(is_client, copy.values())) if id(container) in self._of_clients else len(thread_connections(copy)) == len(copy)

    def _compare(self) -> None:
        began, before = time.monotonic(), self._identity
        # Another thread may change a container while it is read, which its size then shows.
        with suppress(RuntimeError):
            now = before.present_digests() if self._is_in_process else {}
            for name, digest in before.digests.items():
                if before.variables[name] is not None and now.get(name, digest) != digest:
                    self._found[name] = None
        self._compare_shared(math.inf)
        self.drawn = sorted(set(self.generators) - set(_states_of(self._generators)))
        self._compare_at = time.monotonic() + (time.monotonic() - began) / COMPARING_SHARE

    def _compare_shared(self, bytes_max: float) -> None:
        for name, memory, size, checksum in self._shared:
            if size <= bytes_max and (checksum is None or _checksum(memory) != checksum):
                self._found[name] = None

    def _collect(self, variables: list[tuple[str, Any]], *, watches_sizes: bool) -> None:
        """Collects the objects to watch, breadth first, so that the limit leaves out the deepest objects."""
        pending = [(name, value, True, 0) for name, value in variables]
        seen: set[int] = set()
        for name, value, is_own, depth in pending:
            if id(value) in seen or len(seen) == WATCHED_MAX or not _has_state(value):
                continue
            seen.add(id(value))
            if type(value) in (io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom, io.FileIO):
                if self._is_in_process:
                    self.files.append(value)
                if (path := output_path(value) or _descriptor_path(value)) is not None:
                    self.outputs.append((name, path))
                if _is_overwritten(value):
                    self._found[name] = None
            if isinstance(value, _MEMORY):
                if size := _writable_bytes(value):
                    self._shared.append((name, value, size, _checksum(value)))
                continue
            if kind_of(value) == "sqlite3.Connection":
                self._connections.append((name, value))
                continue
            if (partly_read := self._identity.reads.fields.get(id(value))) is not None:
                pending += [(name, field_of(value, key), is_own and not is_namespace(value), depth + 1) for key in partly_read[1]]
                continue
            is_container = isinstance(value, (*_CONTAINERS, queue.Queue, queue.SimpleQueue))
            if is_container and watches_sizes:
                self._containers.append((name, value, _size(value), is_own))
            if depth < WATCHED_DEPTH_MAX and not (is_container and _size(value) > WATCHED_MAX):
                has_own_parts = is_own and (isinstance(value, _CONTAINERS) or _is_own(type(value).__module__))
                parts = _parts(value)
                pending += [(name, part, has_own_parts, depth + 1) for part in parts]
                if id(value) in self._of_clients or (not is_namespace(value) and is_connection(value)):
                    self._of_clients.update(map(id, parts))


def _states_of(values: dict[str, Any]) -> list[str]:
    """Returns the states of those values that are random generators of the standard library or of numpy, or their modules."""
    states = []
    for name, value in values.items():
        if inspect.ismodule(value) or kind_of(value) in ("random.Random", "numpy.RandomState", "numpy.Generator"):
            state = (getattr(value, "getstate", None) or value.get_state)() if inspect.ismodule(value) else value
            states.append(f"{name}#{Digester().line(state)}")
    return states


def _is_uncommitted(connection: Any) -> bool:
    # A closed connection raises.
    with suppress(Exception):
        return connection.in_transaction and connection.total_changes > 0
    return False


def _has_state(value: Any) -> bool:
    return kind_of(value) not in SCALARS and not (isinstance(value, type) or inspect.isfunction(value) or inspect.ismodule(value))


def _parts(value: Any) -> Iterable[Any]:
    """Returns the objects that a value refers to. Its `__dict__` does not count as a container, since that grows when an attribute is cached."""
    attributes = None
    with suppress(AttributeError):
        attributes = object.__getattribute__(value, "__dict__")
    # The script cannot see what other threads keep there.
    if isinstance(value, threading.local):
        return list(vars(value).values())
    # An array does not show the owner of its memory to the garbage collector.
    owners = [getattr(value, "base", None)] if hasattr(type(value), "__array_interface__") else []
    return [*owners, *(part for part in gc.get_referents(value) if part is not attributes), *list((attributes or {}).values())]


def _size(value: Any) -> int:
    return len(value) if isinstance(value, _CONTAINERS) else value.qsize()


def _writable_bytes(memory: Any) -> int:
    # A closed map raises.
    with suppress(ValueError), memoryview(memory) as view:
        return 0 if view.readonly else view.nbytes
    return 0


def _checksum(memory: Any) -> int | None:
    with suppress(ValueError), memoryview(memory) as view:
        return zlib.crc32(view) if view.nbytes <= CHECKED_BYTES else None
    return None


def _descriptor_path(file: Any) -> str | None:
    """Returns the path of a regular file that was opened for writing by its descriptor. Only Linux has it."""
    # A closed or detached file raises.
    with suppress(ValueError, OSError):
        status = os.fstat(file.fileno())
        if file.writable() and file.fileno() > 2 and stat.S_ISREG(status.st_mode) and status.st_nlink > 0:
            return os.readlink(f"/proc/self/fd/{file.fileno()}")
    return None


def _is_overwritten(value: Any) -> bool:
    """Whether the value is a file opened with mode "w", which the next run truncates again."""
    # A closed or detached file raises.
    with suppress(ValueError, AttributeError):
        return value.mode.startswith("w") and isinstance(value.name, (str, os.PathLike)) and value.fileno() > 2
    return False
