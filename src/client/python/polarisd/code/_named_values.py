"""The values of a function of `polarisd.map` by name, for the messages and comparisons that its version cannot serve (_map/differences.py)."""

from __future__ import annotations

import os
from typing import Any, Iterable, Mapping, NamedTuple

from ._computed_names import variable_families
from ._fields import field_digests, text_digests, variable_digests
from ._logs import is_log
from ._places import hidden_keys, key_modes, omitted_variables, output_path, token_settings
from ._reach import Cache, Reach

CODE = "version of the code"
"""This name stands for the source, beside those of the values."""
MODE_OF = "the mode (test or live) of "
"""Begins the name of a place that has the mode of a key."""


class NamedValues(NamedTuple):
    fields: Mapping[str, str] = {}
    """The digests of all that may differ, whether it counts or not. An object is described by its fields."""
    variables: Mapping[str, str] = {}
    """The same with one digest for each object."""
    places: Mapping[str, str | None] = {}
    """What counts although the version omits it (_places.py)."""


def named_values(reach: Reach, cache: Cache, source: str, credentials: Iterable[str], texts: set[str] | None, *, is_pickled: bool) -> NamedValues:
    """@param source the digest of the code without its values. @param texts may name environment variables, unless workers have their own"""
    values: dict[str, Any] = {name if module == "__main__" else f"{module}.{name}": value for (module, name), value in reach._read.items()}
    values.update(reach.enclosed)
    omitted = set() if texts is None else omitted_variables(reach, texts)
    keys = hidden_keys(reach, omitted, has_environment=texts is not None)
    others = {CODE: source, **text_digests(keys), **variable_digests(omitted.union(texts or ()) - {"_"})}
    described = {name: field_digests({name: value}, cache, is_pickled=is_pickled, describe=_path_of) for name, value in values.items()}
    fields = {name: digest for digests in described.values() for name, digest in digests.items()}
    variables = {name: ascii(digests) for name, digests in described.items() if digests}
    unplaced = " ".join(one for one in credentials if one not in keys.values())
    modes = key_modes({**keys, "a key": unplaced} if unplaced else keys)
    places = {f"${name}": value for name, value in token_settings(omitted).items()}
    places.update({} if texts is None else variable_families(reach.texts))
    places.update({MODE_OF + name: mode for name, mode in modes.items()})
    return NamedValues({**others, **fields}, {**others, **variables}, places)


def data_outputs(reach: Reach) -> list[str]:
    """Returns the paths of the open files that the function may write to, except logs."""
    names = {id(value): name for (_, name), value in reach._read.items()}
    return [_path_of(one) for one in reach.objects if (path := output_path(one)) is not None and not is_log(path, names.get(id(one), ""))]


def _path_of(value: Any) -> str:
    return "" if (path := output_path(value)) is None else os.path.relpath(path)
