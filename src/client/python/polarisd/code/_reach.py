"""Follows a function through the user's own functions, classes and modules to the values that it reads in this process.

Their digest belongs to the version of a `map`, since the same source may have other values, as from `date.today()` or the environment.
"""

from __future__ import annotations

import ast
import dis
import functools
import hashlib
import inspect
import json
import os
import re
import sys
from collections import defaultdict
from contextlib import suppress
from types import CodeType, FunctionType, ModuleType
from typing import Any, Dict, Iterable, Tuple

from ..errors import bad_code
from ..values import classes_of
from ._credentials import TOKEN_CHARACTERS_MIN, has_credential_name
from .functions import _is_installed, _script_of
from .script_globals import _changed_names, _changes

SCALARS = frozenset(
    {
        *(f"builtins.{name}" for name in ("NoneType", "bool", "int", "float", "complex", "str", "bytes")),
        *("datetime.date", "datetime.datetime", "datetime.timedelta", "decimal.Decimal", "fractions.Fraction", "pathlib.PosixPath", "uuid.UUID"),
    }
)
WALKED_ITEMS = 50
"""A larger container is compared as JSON if possible, since a vocabulary has millions of items."""
HASHED_CELLS = 10_000_000
"""Largest array that is hashed if the worker builds it itself. A larger one would delay each call, so its source file is compared instead."""
DEPTH = 50
"""Maximum depth of the walk. A deeper value, as in a linked list, counts as an object that cannot be compared."""
Cache = Dict[int, Tuple[Any, Iterable[Any]]]
"""By id, values with their parts. Walks that follow one another share it, so that large data is hashed once."""


def kind_of(value: Any) -> str:
    return f"{type(value).__module__.partition('.')[0]}.{type(value).__name__}"


def credentials() -> dict[str, str]:
    """Maps the values of the variables that `environment_of` omits to their names. Short values may equal a setting by chance, and are left out."""
    return {value: name for name, value in os.environ.items() if has_credential_name(name, "environment") and len(value) >= TOKEN_CHARACTERS_MIN}


def environment_of(texts: Iterable[str]) -> dict[str, str]:
    """Returns the environment variables that these texts name, without those that may hold a credential. _places.py compares those."""
    return {name: os.environ[name] for name in sorted(set(os.environ).intersection(texts)) if name != "_" and not has_credential_name(name, "environment")}


class Reach:
    """The code and values that a function reaches.

    @param is_pickled whether the objects of this process are sent. Otherwise a worker builds its own, from the same source and files
    """

    def __init__(self, function: Any, *, is_pickled: bool, cache: Cache | None = None) -> None:
        self.names: list[str] = []
        """The globals that hold data."""
        self.texts: set[str] = set()
        self.files: set[str] = set()
        self.enclosed: list[tuple[str, Any]] = []
        """The variables of closures, with their values."""
        self.objects: list[Any] = []
        """The objects of which the digest covers only the type."""
        self.substituted: set[str] = set()
        """The environment variables whose names stand for their values in the digest."""
        self._is_pickled, self._credentials = is_pickled, credentials()
        self._cache = {} if cache is None else cache
        self._digest, self._code_digest = hashlib.sha256(), hashlib.sha256()
        self._seen: dict[int, tuple[int, Any]] = {}
        self._read: dict[tuple[str, str], Any] = {}
        self._called: set[tuple[str, str]] = set()
        self._add(function, 0)
        self.digest = self._digest.hexdigest()
        self.code_digest = self._code_digest.hexdigest()
        """Covers the bytecode of the user's functions and their texts, without the values that they read."""

    def require_as_imported(self, *, also_script: bool = False) -> None:
        """Refuses a global of an imported module that differs from the literal in its file, which is what a worker would get."""
        for module in {module for module, _ in self._read} - (set() if also_script else {"__main__"}):
            script = _script_of(sys.modules.get(module))
            if script is None:
                continue
            used = script.reached(name for owner, name in [*self._read, *self._called] if owner == module) | script._used_at_import()
            # A cache, or a model that is loaded at its first use, changes on a worker as well.
            nodes = [*script._statements, *(node for name, node in script._definitions.items() if name in used)]
            changed = _changed_names(*nodes)
            for node in script._statements:
                name = next((target for target, _ in _changes(node)), "")
                if not (isinstance(node, (ast.Assign, ast.AnnAssign)) and node.value and changed.count(name) == 1 and (module, name) in self._read):
                    continue
                with suppress(ValueError, TypeError):
                    literal, value = ast.literal_eval(node.value), self._read[module, name]
                    if len(list(_changes(node))) == 1 and (type(value) is not type(literal) or value != literal) and not _is_registry(value):
                        advice = "pass the value as params={…}, or reload the module if its file was edited"
                        raise bad_code(f"{module}.{name} differs from line {node.lineno} of its file, and a worker would not see this change: {advice}")

    def assigned(self, module: str) -> set[str]:
        """Returns the globals of a module that the function changes itself, such as a cache."""
        script = _script_of(sys.modules.get(module))
        nodes = [node for name, node in (script._definitions if script else {}).items() if (module, name) in self._called]
        return set(_changed_names(*nodes))

    def _note(self, *parts: Any) -> None:
        self._digest.update(ascii(parts).encode())

    def _add(self, value: Any, depth: int) -> None:
        kind = kind_of(value)
        if kind in SCALARS or kind in ("builtins.range", "pandas.Timestamp", "pandas.Timedelta", "pandas.Period"):
            if type(value) is str and value in self._credentials:
                value = self._credentials[value]
                self.substituted.add(value)
            return self._note(hex(value) if type(value) is int else value, kind)
        # Whether equal tuples are one object differs between a source and its cached bytecode.
        if not isinstance(value, (tuple, frozenset)):
            if id(value) in self._seen:
                return self._note("again", self._seen[id(value)][0])
            self._seen[id(value)] = len(self._seen), value
        self._note(kind)
        if depth == DEPTH:
            return self.objects.append(value)
        for part in self._parts(value):
            self._add(part, depth + 1)
        self._note("end")

    def _variable(self, function: FunctionType, name: str, value: Any) -> Any:
        """Returns what stands for a global or an enclosed variable of the function."""
        return value

    def _attribute(self, name: str, value: Any) -> Any:
        """Returns what stands for a global of another module."""
        return value

    def _parts(self, value: Any) -> Iterable[Any]:
        if id(value) in self._cache:
            return self._cache[id(value)][1]
        parts = self._read_parts(value)
        # The parts of a function are a generator, and those of a frozenset must be new objects at each visit.
        if parts and not isinstance(value, (FunctionType, frozenset)):
            self._cache[id(value)] = value, parts
        return parts

    def _read_parts(self, value: Any) -> Iterable[Any]:
        classes = classes_of(value)
        if isinstance(value, (set, frozenset)):
            return [sorted(value, key=repr)]
        if isinstance(value, (list, tuple, dict)):
            factory = value.default_factory if isinstance(value, defaultdict) else None
            with suppress(TypeError, ValueError, RecursionError):
                if len(value) > WALKED_ITEMS:
                    return [json.dumps(value), factory]
            return [*(value.items() if isinstance(value, dict) else value), factory]
        if isinstance(value, FunctionType):
            return self._of_function(value)
        if isinstance(value, functools.partial):
            return value.func, value.args, value.keywords
        if inspect.ismethod(value) or isinstance(value, (staticmethod, classmethod, property)) or inspect.isbuiltin(value):
            return [getattr(value, name, None) for name in ("__name__", "__func__", "__self__", "fget")]
        if isinstance(value, ModuleType):
            return [value.__name__]
        if isinstance(value, re.Pattern):
            return value.pattern, value.flags
        if isinstance(value, type):
            own = vars(value) if _is_own(value.__module__) else {}
            members = {name: one for name, one in own.items() if callable(one) or not name.startswith(("__", "_abc"))}
            return value.__qualname__, value.__bases__, members
        if "functools._lru_cache_wrapper" in classes:
            return [value.__wrapped__]
        if _is_own(type(value).__module__) and hasattr(value, "__dict__"):
            return type(value), vars(value)
        if not classes.isdisjoint(("numpy.ndarray", "numpy.generic")) and not value.dtype.hasobject and (self._is_pickled or value.size <= HASHED_CELLS):
            return str(value.dtype), value.shape, hashlib.sha256(value.tobytes()).hexdigest()
        if not classes.isdisjoint(("pandas.DataFrame", "pandas.Series")) and (self._is_pickled or value.size <= HASHED_CELLS):
            with suppress(TypeError):
                return repr(list(getattr(value, "columns", ()))), sys.modules["pandas"].util.hash_pandas_object(value).to_numpy()
        self.objects.append(value)
        return ()

    def _of_function(self, function: FunctionType) -> Iterable[Any]:
        if not _is_own(function.__globals__.get("__name__")):
            yield from (function.__module__, function.__qualname__, getattr(function, "__wrapped__", None))
            return
        self._called.add((function.__module__, function.__qualname__.partition(".")[0]))
        codes = [function.__code__]
        for code in codes:
            codes += filter(inspect.iscode, code.co_consts)
            constants = tuple(one for one in code.co_consts if not isinstance(one, CodeType))
            self.texts.update(one for one in constants if type(one) is str)
            self.files.add(code.co_filename)
            self._code_digest.update(code.co_code + ascii([code.co_names, [one for one in constants if kind_of(one) in SCALARS]]).encode())
            if self._is_pickled:
                yield from (code.co_code, code.co_names, code.co_varnames, constants)
        yield from (function.__defaults__, function.__kwdefaults__)
        for name, cell in zip(function.__code__.co_freevars, function.__closure__ or ()):
            with suppress(ValueError):
                self.enclosed.append((name, cell.cell_contents))
                yield self._variable(function, name, cell.cell_contents)
        attributes = sorted({name for code in codes for name in code.co_names})
        loaded = sorted({one.argval for code in codes for one in dis.get_instructions(code) if one.opname in ("LOAD_GLOBAL", "LOAD_NAME")})
        wanted = [(function.__globals__, name) for name in loaded]
        entered = set()
        for at, (namespace, name) in enumerate(wanted):
            if name not in namespace or name.startswith("__"):
                continue
            value = self._read[namespace["__name__"], name] = namespace[name]
            if isinstance(value, ModuleType):
                if value not in entered and _is_own(value.__name__):
                    entered.add(value)
                    wanted += ((vars(value), attribute) for attribute in attributes)
            elif not callable(value) and name not in self.names:
                self.names.append(name)
                if isinstance(value, (str, os.PathLike)):
                    self.texts.add(str(value))
            yield self._variable(function, name, value) if at < len(loaded) else self._attribute(name, value)


def _is_registry(value: Any) -> bool:
    """Whether the value is a container of functions. Other modules fill such a registry when they are imported, on a worker too."""
    return isinstance(value, (dict, list)) and any(map(callable, value.values() if isinstance(value, dict) else value))


@functools.lru_cache(maxsize=1024)
def _is_own(module: str | None) -> bool:
    if module == "__main__":
        return True
    found = sys.modules.get(module or "")
    file = getattr(found, "__file__", None) or next(iter(getattr(found, "__path__", ())), None)
    return file is not None and not _is_installed(file) and str(module).partition(".")[0] != "polarisd"
