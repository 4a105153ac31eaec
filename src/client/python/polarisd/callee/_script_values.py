"""Gives a local worker the values that the plain globals have in the script.

A worker runs the imports again, so `NOW = datetime.now()` would have another value in each process. The script writes its values to
a file of the run, which the node deletes when it stops. They are no part of the archive, so they do not decide which job a call continues.

A worker keeps a value that is meant for one process: its id, a temporary path, or any value of code that reads its slot.
"""

from __future__ import annotations

import inspect
import os
import pickle
import re
import sys
from contextlib import suppress
from typing import Any, Iterable

from ..code._masker import MASK, Masker
from ..code._reach import _is_own
from ._data_files import RUN_VARIABLE
from ._differences import _CONTAINERS, PlainValue, text_of
from .loader import FOLDER_PACKAGE

VALUES_FILE = "values.pickle"
TEXT_CHARACTERS_MAX = 100_000
"""A larger value is not sent, since each process would spend time on comparing it."""
_PROCESS_VARIABLES = re.compile(b"POLARIS_SLOT|OMP_NUM_THREADS")


def pack_values(values: Iterable[PlainValue]) -> bytes:
    """Returns the content of VALUES_FILE. It has no credential, and no None, which may stand for a value that only workers load."""
    masker = Masker()
    small = (one for one in values if one.value is not None and len(one.text) <= TEXT_CHARACTERS_MAX)
    return pickle.dumps([one for one in small if not _has_credential(one.names[-1], one.value, masker)])


def adopt_values(function: object, root: str) -> None:
    """Replaces the values that the import has computed differently. The script names those that remain different."""
    try:
        with open(os.path.join(os.environ[RUN_VARIABLE], VALUES_FILE), "rb") as file:
            sent: list[PlainValue] = pickle.load(file)
    # Only the workers of the script's machine have the file, and another Python may lack a class.
    except Exception:
        return
    real_root, changes = os.path.realpath(root), []
    for one in sent:
        with suppress(AttributeError, KeyError, TypeError, ValueError, RecursionError):
            owner = _module_of(one.module, function)
            for name in one.names[:-1]:
                owner = inspect.getattr_static(owner, name)
            own = text_of(inspect.getattr_static(owner, one.names[-1]), real_root)
            if own != one.text and not _is_of_process(own):
                changes.append((owner, one.names[-1], one.value))
    for change in changes if changes and not _reads_slot() else ():
        # A frozen dataclass refuses `setattr`, and a named tuple refuses this too.
        with suppress(AttributeError, TypeError):
            object.__setattr__(*change)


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
