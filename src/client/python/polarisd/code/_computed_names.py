"""Finds the environment variables whose names a function may compute, as in `f"{PROVIDER}_MODEL"`."""

from __future__ import annotations

import os
import re
from typing import Any

from ._reach import WALKED_ITEMS, environment_of
from ._reads import fields_of, is_namespace

STEM_MAX = 100
"""A longer text is data, and no part of a name."""
_AFFIX = re.compile(r"(?:\{\w*\}|%s)?(_[A-Z][A-Z0-9_]*|[A-Z][A-Z0-9_]*_)(?:\{\w*\}|%s)?")
"""Matches the constant part of a computed name, as in `_MODEL`, `{}_MODEL` or `MODEL_%s`."""


def variable_families(texts: set[str]) -> dict[str, str]:
    """Returns the variables between a prefix and a suffix in the code, as in `f"EVAL_{role}_MODEL"`, as one text for each such pattern."""
    affixes = sorted({match[1] for match in map(_AFFIX.fullmatch, texts) if match})
    pairs = [(prefix, suffix) for prefix in affixes for suffix in affixes if prefix[0] != "_" and suffix[0] == "_"]
    names = {f"${prefix}*{suffix}": [name for name in os.environ if name.startswith(prefix) and name.endswith(suffix)] for prefix, suffix in pairs}
    return {pattern: ascii(environment_of(found)) for pattern, found in names.items()}


def computed_names(texts: set[str], values: list[Any]) -> set[str]:
    """Returns the names that consist of a prefix or suffix in the code and a text that the function reaches."""
    affixes = {match[1] for match in map(_AFFIX.fullmatch, texts) if match}
    if not affixes:
        return set()
    records = [fields_of(one) for one in values if type(one) is dict or is_namespace(one)]
    fields = [field for one in records if len(one) <= WALKED_ITEMS for field in list(one.values())]
    stems = {one.upper() for one in [*texts, *values, *fields, *environment_of(texts).values()] if type(one) is str and len(one) <= STEM_MAX}
    return {stem + affix if affix[0] == "_" else affix + stem for affix in affixes for stem in stems}
