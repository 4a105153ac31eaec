"""Finds what counts for a function although its digests omit it: the mode of a key, a variable such as `EOS_TOKEN`, and an open file.

The digests stay as earlier releases computed them, so that their runs continue.
"""

from __future__ import annotations

import io
import os
import re
from contextlib import suppress
from types import ModuleType
from typing import Any, Iterable

from ._account import script_literals
from ._credentials import has_credential_name, is_credential, key_mode_of
from ._reach import Reach

KEY_CHARACTERS_MAX = 1_000
"""A longer text is no key."""
_LOG_WORD = re.compile(r"(?<![a-z])log(?:s|file|ger)?(?![a-z])|\.err$", re.I)
"""This is the pattern of src/run/versions/folder-search.ts."""


def omitted_variables(reach: Reach, texts: Iterable[str]) -> set[str]:
    """Returns the names that `environment_of` omits among these texts, and the variables whose values the function reaches."""
    return reach.substituted | {text for text in texts if text.isidentifier() and has_credential_name(text, "environment")}


def token_settings(names: Iterable[str]) -> dict[str, str | None]:
    """Returns the values of those omitted variables that may be no credentials. A credential is None, as an unset variable is."""
    values = {name: os.environ.get(name) for name in sorted(names) if not is_credential(name, "", "environment")}
    return {name: None if value is None or is_credential(name, value, "environment") else value for name, value in values.items()}


def key_modes(reach: Reach, names: Iterable[str], *, has_environment: bool = True) -> dict[str, str]:
    """Returns the modes of the keys in the function's libraries, as in `stripe.api_key`, and in the environment variables of its script."""
    modules = [one for one in reach._read.values() if type(one) is ModuleType]
    modes = _modes_of((f"{module.__name__}.{name}", value) for module in modules for name, value in list(vars(module).items()))
    if has_environment and (variables := _modes_of(os.environ.items())):
        named = script_literals().union(names)
        modes.update({f"${name}": mode for name, mode in variables.items() if name in named})
    return modes


def output_path(value: Any) -> str | None:
    """Returns the absolute path of a file that is open for writing, and None for any other value."""
    # A closed or detached file raises.
    with suppress(ValueError, AttributeError, OSError):
        if isinstance(value, io.IOBase) and value.writable() and value.fileno() > 2:
            name = getattr(value, "name", None)
            return os.path.abspath(os.fsdecode(name)) if isinstance(name, (str, bytes, os.PathLike)) else None
    return None


def is_log(path: str, variable: str) -> bool:
    """Whether the name of the file, of its folder or of its variable says that it is a log."""
    folder, name = os.path.split(path)
    words = re.sub("(?<=[a-z])(?=[A-Z])", " ", variable)
    return bool(_LOG_WORD.search(words) or _LOG_WORD.search(name)) or os.path.basename(folder).lower() in ("log", "logs")


def _modes_of(values: Iterable[tuple[str, Any]]) -> dict[str, str]:
    return {name: mode for name, value in values if type(value) is str and len(value) <= KEY_CHARACTERS_MAX and (mode := key_mode_of(value))}
