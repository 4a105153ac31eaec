"""The settings that a function reads indirectly: modules that it imports, their environment variables, and variables with computed names.

Invariant: no name of these settings begins with `$`, so a record that lacks one still matches (src/run/loop/settings.ts).
"""

from __future__ import annotations

import functools
import os
from typing import Any, Iterable, Sequence

from ..code._computed_names import computed_names, variable_families
from ..code._inner_imports import inner_imports
from ..code._places import omitted_variables, token_settings
from ..code._reach import Reach, environment_of
from ..code._reads import _is_own_function


def indirect_settings(reaches: Sequence[Reach], variables: Iterable[Any], named: set[str]) -> tuple[dict[str, str | None], set[str]]:
    """Also returns the variables that may hold credentials. @param named the texts of the functions, whose other variables are settings already"""
    initial = _initial_names()
    values = [*variables, *(value for reach in reaches for _, value in reach._seen.values())]
    modules = inner_imports(filter(_is_own_function, values))
    settings: dict[str, str | None] = {f"module {name}": source.digest for name, source in modules.items()}
    texts = named.union(*(source.texts for source in modules.values()))
    computed = computed_names(texts, values)
    if names := (texts | computed) - named:
        found = environment_of(names)
        settings.update({f"variable {name}": value for name, value in found.items()})
        settings["set of variables"] = " ".join(name for name in found if name in initial)
    omitted = {name for reach in reaches for name in omitted_variables(reach, texts | computed.intersection(os.environ))}
    settings.update({f"variable {name}": value for name, value in token_settings(omitted).items()})
    settings.update({f"variable {pattern[1:]}": values for pattern, values in variable_families(texts).items()})
    return settings, omitted


@functools.lru_cache(maxsize=1)
def _initial_names() -> frozenset[str]:
    """Returns the variables that were set at the first call. Rows may set more, as by `load_dotenv`, but not when they are replayed."""
    return frozenset(os.environ)
