"""The digests of a function's variables and of their fields, read or not, so that a message can name those that differ between two starts.

`Reach.fieldDigests` in src/client/loop/reach.ts is the counterpart. Invariant: a name is never a value, which may be a secret.
"""

from __future__ import annotations

import hashlib
import inspect
import os
import re
from typing import Any, Callable, Iterable, Mapping

from ._clients import is_connection
from ._normalized import Pruned
from ._reach import SCALARS, Cache, _is_own, kind_of
from ._reads import Reads, fields_of, is_namespace

DEPTH_MAX, FIELDS_MAX = 2, 300
"""The digests of fields stop at this depth and number. A message then names the object that contains the field."""
_NAME = re.compile(r"(?!.*[A-Za-z0-9]{20})[A-Za-z_][\w-]{0,63}")
"""Matches a key that a message may show. Any other key is data."""


def field_digests(variables: Mapping[str, Any], cache: Cache, *, is_pickled: bool, describe: Callable[[Any], str]) -> dict[str, str]:
    """The digest of a connection is empty, like that of None, since it may be opened on demand.

    @param describe returns the digest of a library's object
    """
    digests = {}
    pending = [(name, value, 0) for name, value in variables.items()]
    for name, value, depth in pending:
        if inspect.isroutine(value) or inspect.ismodule(value) or inspect.isclass(value):
            continue
        fields = _fields_to_name(value) if depth < DEPTH_MAX else {}
        if fields and len(pending) + len(fields) <= FIELDS_MAX:
            pending += ((f"{name}.{key}", field, depth + 1) for key, field in fields.items())
        elif value is None or _is_connection(value):
            digests[name] = ""
        else:
            found = _WithoutConnections(value, Reads(), cache, is_pickled=is_pickled)
            digests[name] = _digest([found.digest, *map(describe, found.objects)])
    return digests


def variable_digests(names: Iterable[str]) -> dict[str, str]:
    """Returns the digests of those environment variables that are set."""
    return text_digests({f"${name}": os.environ[name] for name in sorted(names) if name in os.environ})


def text_digests(texts: Mapping[str, str]) -> dict[str, str]:
    return {name: _digest([text]) for name, text in texts.items()}


class _WithoutConnections(Pruned):
    def _add(self, value: Any, depth: int) -> None:
        super()._add(None if _is_connection(value) else value, depth)

    def _parts(self, value: Any) -> Iterable[Any]:
        return [vars(value)] if is_namespace(value) else super()._parts(value)


def _is_connection(value: Any) -> bool:
    return kind_of(value) not in SCALARS and not (is_namespace(value) or callable(value) or inspect.ismodule(value)) and is_connection(value)


def _fields_to_name(value: Any) -> dict[str, Any]:
    is_record = type(value) is dict or is_namespace(value) or (_is_own(type(value).__module__) and hasattr(value, "__dict__"))
    if not is_record or len(fields_of(value)) > FIELDS_MAX or (type(value) is not dict and isinstance(value, (dict, list, set, tuple))):
        return {}
    fields = dict(fields_of(value))
    return fields if all(type(key) is str and _NAME.fullmatch(key) for key in fields) else {}


def _digest(parts: list[str]) -> str:
    return hashlib.sha256(ascii(parts).encode()).hexdigest()
