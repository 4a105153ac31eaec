"""Gives a local worker the values that the plain globals have in the script.

A worker runs the imports again, so `NOW = datetime.now()` would have another value in each process. The script writes its values to
a file of the run, which the node deletes when it stops. They are no part of the archive, so they do not decide which job a call continues.

Not every value may be shared. A worker keeps one that is meant for one process: its id, a temporary path, a port, or any value of code
that reads its slot. A random name is refused, since it may be the id of the whole run or the scratch file of one process.
"""

from __future__ import annotations

import datetime
import enum
import inspect
import itertools
import os
import pickle
import re
import sys
import time
from contextlib import suppress
from typing import Any, Iterable

from ..code._masker import MASK, Masker
from ..code._reach import _is_own
from ._data_files import RUN_VARIABLE
from ._differences import _CONTAINERS, PlainValue, text_of
from .loader import FOLDER_PACKAGE, Unusable

VALUES_FILE = "values.pickle"
TEXT_CHARACTERS_MAX = 100_000
"""A larger value is not sent, since each process would spend time on comparing it."""
RANDOM_CHARACTERS_MIN = 6
"""Two values count as random if they differ in this many places. Two ports differ in fewer."""
CLOCK_SECONDS_MAX = 7 * 24 * 3600
"""An integer this close to the Unix time counts as a reading of the clock."""
MINUTE_DIGITS = 4
"""Minutes and seconds. A time that differs in more of its last digits has microseconds, which may make a file's name unique."""
_PROCESS_VARIABLES = re.compile(b"POLARIS_SLOT|OMP_NUM_THREADS")
_DIGITS = re.compile("[0-9]")


class _Choice(enum.IntEnum):
    """What a worker does with a value that differs from the script's. A container gets the greatest choice of its parts."""

    ADOPT = 0
    KEEP = 1
    REFUSE = 2


def pack_values(values: Iterable[PlainValue]) -> bytes:
    """Returns the content of VALUES_FILE. It has no credential, and no None, which may stand for a value that only workers load."""
    masker = Masker()
    small = (one for one in values if one.value is not None and len(one.text) <= TEXT_CHARACTERS_MAX)
    return pickle.dumps([one for one in small if not _has_credential(one.names[-1], one.value, masker)])


def adopt_values(function: object, root: str) -> bool:
    """Replaces the values that the import has computed differently, and returns whether it has. The script names those that remain. @raises Unusable"""
    try:
        with open(os.path.join(os.environ[RUN_VARIABLE], VALUES_FILE), "rb") as file:
            sent: list[PlainValue] = pickle.load(file)
    # Only the workers of the script's machine have the file, and another Python may lack a class.
    except Exception:
        return False
    real_root, changes = os.path.realpath(root), []
    for one in sent:
        with suppress(AttributeError, KeyError, TypeError, ValueError, RecursionError):
            owner = _module_of(one.module, function)
            for name in one.names[:-1]:
                owner = inspect.getattr_static(owner, name)
            own = inspect.getattr_static(owner, one.names[-1])
            if (text := text_of(own, real_root)) != one.text and not _is_of_process(text):
                changes.append((_choice(own, one.value), owner, one))
    if not changes or _reads_slot():
        return False
    if random := [one.path for choice, _, one in changes if choice is _Choice.REFUSE]:
        raise Unusable(
            f"each worker has another random value of {', '.join(random)}, since it runs the import again. If all calls need the script's "
            "value, pass it in params={…}. If each process needs its own, return it from a function with @functools.lru_cache"
        )
    for choice, owner, one in changes:
        # A frozen dataclass refuses `setattr`, and a named tuple refuses this too.
        with suppress(AttributeError, TypeError):
            if choice is _Choice.ADOPT:
                object.__setattr__(owner, one.names[-1], one.value)
    return any(choice is _Choice.ADOPT for choice, _, _ in changes)


def _choice(own: Any, sent: Any) -> _Choice:
    """Adopts only a value that cannot be a unique name: a time, a float, bytes, or the same parts in another order, as from a set."""
    if type(own) is not type(sent):
        return _Choice.KEEP
    if own == sent or isinstance(own, (datetime.date, datetime.timedelta, float, bytes)):
        return _Choice.ADOPT
    if type(own) in (list, tuple, str) and sorted(map(repr, own)) == sorted(map(repr, sent)):
        return _Choice.ADOPT
    if type(own) is dict and own.keys() == sent.keys():
        return max(_choice(own[key], sent[key]) for key in own)
    if type(own) in (list, tuple) and len(own) == len(sent):
        return max(map(_choice, own, sent))
    # The list of a folder changes while the workers write to it.
    if type(own) in _CONTAINERS:
        return _Choice.KEEP
    if _are_times(own, sent):
        return _Choice.REFUSE if _may_name_file(str(own), str(sent)) and not isinstance(own, int) else _Choice.ADOPT
    places = sum(one != other for one, other in itertools.zip_longest(str(own), str(sent)))
    return _Choice.REFUSE if places >= RANDOM_CHARACTERS_MIN else _Choice.KEEP


def _are_times(own: object, sent: object) -> bool:
    """Whether the values are Unix times, or texts with the present year that differ only in their digits."""
    if isinstance(own, int):
        return abs(own - time.time()) < CLOCK_SECONDS_MAX
    return time.strftime("%Y") in str(own) and _DIGITS.sub("0", str(own)) == _DIGITS.sub("0", str(sent))


def _may_name_file(own: str, sent: str) -> bool:
    """Whether two times are exact enough for unique names. A text with a colon counts as no name."""
    rest = own[len(os.path.commonprefix([own, sent])) :]
    return ":" not in own and len(_DIGITS.findall(rest)) > MINUTE_DIGITS


def _module_of(name: str | None, function: object) -> Any:
    if name is not None:
        return sys.modules.get(name) or sys.modules[f"{FOLDER_PACKAGE}.{name}"]
    # A pickled function has brought the globals of the script.
    return None if function.__module__ == "__main__" else sys.modules[function.__module__]


def _has_credential(name: str, value: Any, masker: Masker) -> bool:
    if type(value) is dict:
        return any(_has_credential(str(key), part, masker) for key, part in value.items())
    if type(value) in _CONTAINERS:
        return any(_has_credential(name, part, masker) for part in value)
    return isinstance(value, str) and MASK in masker.mask(value, name)


def _is_of_process(text: str) -> bool:
    """Whether the `text_of` a value has the process id, as an integer or within a string, or a path in the temporary folder."""
    pid, folder = os.getpid(), (os.environ.get("TMPDIR") or "/tmp").rstrip("/")
    return re.search(rf"\b{pid:#x}\b|'[^']*(?<![0-9]){pid}(?![0-9])|'{re.escape(folder)}/", text) is not None


def _reads_slot() -> bool:
    """Whether a loaded file of the user names a variable that the worker sets for each process."""
    for name, module in list(sys.modules.items()):
        path = inspect.getattr_static(module, "__file__", None)
        if isinstance(path, str) and name != "__main__" and _is_own(name):
            with suppress(OSError), open(path, "rb") as file:
                if _PROCESS_VARIABLES.search(file.read()):
                    return True
    return False
