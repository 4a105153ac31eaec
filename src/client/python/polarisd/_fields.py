"""Refuses metadata that would not arrive as it was given (src/client/submit/exact-metadata.ts). A tuple is a list in JSON."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

from .errors import PolarisError

DEPTH_MAX = 64
"""The cluster refuses deeper values. The bound also ends a cycle."""


def check_fields(metadata: Mapping[str, Any] | None, name: str | None = None, root: str = "metadata") -> None:
    """@raises PolarisError BAD_METADATA"""
    if not isinstance(metadata, Mapping):
        return
    for field, value in metadata.items():
        # These fields become a request, in which a plain loop would send a number as a key in quotes too.
        is_request = name == "http" or (name == "sql" and field == "http")
        _check({field: value}, [root], is_request)


def _check(value: Any, path: list[str], is_request: bool) -> None:
    if len(path) > DEPTH_MAX:
        raise _refusal(path[:4], f"nested deeper than {DEPTH_MAX} levels, or a cycle")
    if isinstance(value, dict):
        for key, item in value.items():
            if not isinstance(key, str) and not is_request:
                raise _refusal(path, f"a dictionary with the key {key!r}, but the keys of JSON are strings; use str()")
            _check(item, [*path, str(key)], is_request)
    elif isinstance(value, (list, tuple)):
        for at, item in enumerate(value):
            _check(item, [*path, str(at)], is_request)
    elif isinstance(value, float) and not math.isfinite(value):
        raise _refusal(path, f"{value}, which JSON does not have; pass it as a string")
    elif value is not None and not isinstance(value, (str, int, float)):
        raise _refusal(path, f"a value of type {type(value).__name__}, which JSON does not have; use a string, a list or a dictionary")


def _refusal(path: list[str], what: str) -> PolarisError:
    return PolarisError("BAD_METADATA", f"{'.'.join(path)} is {what}")
