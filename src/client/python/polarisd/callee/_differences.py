"""Finds where a function of `polarisd.map` behaves differently on a worker than in its script: other globals, and values that lose their class.

A worker writes its findings to the log of the job, where the script reads them. They are no part of the code or the metadata,
since those decide which job a call continues.
"""

from __future__ import annotations

import functools
import os
import zlib
from contextlib import suppress
from typing import Any, Callable, Container, Iterable, NamedTuple

from .._item_text import pack, unpack
from ..code._object_fields import ObjectFields, is_own_object
from ..code._reach import SCALARS, Reach, kind_of
from ..code.files import is_within
from ..tagged import _exact_answer
from ..values import classes_of
from .loader import FOLDER_PACKAGE

GLOBALS, LOST_CLASS = "checksums of the globals: ", "in the answers, "
"""The lines in the log begin with these texts."""
CHECKSUM_MASK = 0xFFFF
"""Checksums have 16 bits, since a longer one would help a reader of the log to guess a password."""
_CONTAINERS = frozenset({list, tuple, set, frozenset, dict})


class PlainValue(NamedTuple):
    """A plain global or field that a function reads."""

    module: str | None
    """None for the function's own module, since the script is `__main__` in its own process, and has the name of its file on a worker."""
    names: tuple[str, ...]
    value: Any
    text: str

    @property
    def path(self) -> str:
        return ".".join(filter(None, [self.module, *self.names]))


def plain_values(function: object, reach: Reach, root: str, ignored: Callable[[str], Container[str]] = lambda _: ()) -> list[PlainValue]:
    """@param ignored gives the names to leave out for a module"""
    real_root, found, ignored = os.path.realpath(root), [], functools.lru_cache(maxsize=None)(ignored)
    fields = ObjectFields(reach) if any(map(is_own_object, reach._read.values())) else None
    for (module, name), value in reach._read.items():
        home = None if module == getattr(function, "__module__", None) else module.replace(f"{FOLDER_PACKAGE}.", "")
        for path, part in [(name, value), *(fields.of(name, value) if fields else ())]:
            with suppress(TypeError, ValueError, RecursionError):
                text = text_of(part, real_root)
                if name not in ignored(module):
                    found.append(PlainValue(home, tuple(path.split(".")), part, text))
    return found


def text_of(value: Any, real_root: str) -> str:
    """Returns equal texts for equal plain values. Paths are relative to the root, since a worker may have a copy of it. @raises TypeError"""
    if type(value) in _CONTAINERS:
        parts = (text_of(part, real_root) for part in (value.items() if type(value) is dict else value))
        return f"{type(value).__name__}({','.join(parts if type(value) in (list, tuple) else sorted(parts))})"
    if kind_of(value) not in SCALARS:
        raise TypeError("the value is not plain")
    if isinstance(value, (str, os.PathLike)):
        text = os.fspath(value)
        if os.path.isabs(text) and is_within(real := os.path.realpath(text), real_root):
            text = os.path.relpath(real, real_root)
        # Python 3.8 gives a script a relative `__file__`, whose folder is empty.
        return repr(text or os.curdir)
    return hex(value) if type(value) is int else repr(value)


def checksums(values: Iterable[PlainValue]) -> dict[str, str]:
    return {one.path: f"{zlib.crc32(one.text.encode()) & CHECKSUM_MASK:04x}" for one in values}


class ClassCheck:
    """Finds the first value that arrives with another class. It encodes only one value of each class."""

    def __init__(self) -> None:
        self.lost: str | None = None
        self._checked: set[type] = {type(None), bool, int, float, str, bytes}

    def add(self, values: Iterable[Any]) -> None:
        for value in values:
            kind = type(value)
            if self.lost is not None:
                return
            if kind in self._checked:
                continue
            if kind in _CONTAINERS:
                items = [*value, *value.values()] if kind is dict else value
                if not self._checked.issuperset(map(type, items)):
                    self.add(items)
                continue
            self._checked.add(kind)
            # A value that cannot be encoded is refused when it is sent.
            with suppress(Exception):
                # The rows of an array do not decide its class, and would be copied twice.
                sample = value[:0] if "numpy.ndarray" in classes_of(value) and value.ndim > 0 else value
                arrived = type(unpack(pack(sample, _exact_answer)))
                # A scalar of numpy becomes a number of Python only where numpy infers the same dtype from that.
                if arrived is not kind and "numpy.generic" not in classes_of(value):
                    self.lost = f"the class {kind.__name__} becomes {arrived.__name__}"


class Reporter:
    """Logs the findings of one worker process. It is created right after the import."""

    def __init__(self, function: object, root: str) -> None:
        self._classes = ClassCheck()
        self._lines: list[str] = []
        # The processes of one machine import the same files, so the first one stands for all.
        if os.environ.get("POLARIS_SLOT") == "0":
            # A script that names the function by its file has not inspected it, and any object may raise when it is inspected.
            with suppress(Exception):
                if found := checksums(plain_values(function, Reach(function, is_pickled=False), root)):
                    self._lines.append(GLOBALS + " ".join(map("=".join, found.items())))

    def answered(self, answers: Iterable[Any]) -> None:
        if self._classes.lost is None:
            self._classes.add(answers)
            if self._classes.lost is not None:
                self._lines.append(LOST_CLASS + self._classes.lost)

    def take_lines(self) -> list[str]:
        lines, self._lines = self._lines, []
        return lines
