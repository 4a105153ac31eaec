"""Finds the file and the name by which a worker can import a function. Its object is never sent, so one without them is refused."""

from __future__ import annotations

import functools
import inspect
import os
import sys
from typing import Any, Callable

from ..callee.guard import unguarded
from ..errors import bad_code

_AT_TOP = "define it with `def` at the top level of a file"
_PARAMS = "pass the values that it needs as params={…}"


def entry_of(function: Callable[..., Any]) -> str:
    """`FILE.py:NAME`. @raises PolarisError BAD_CODE"""
    if isinstance(function, functools.partial):
        raise bad_code(f"a functools.partial cannot be sent: give the function itself, and {_PARAMS}")
    name = getattr(function, "__qualname__", f"an object of {type(function).__name__}")
    if name.endswith("<lambda>"):
        raise bad_code(f"a lambda cannot be sent: {_AT_TOP}")
    if "<locals>" in name:
        raise bad_code(f"{name} is defined inside another function: {_AT_TOP}, and {_PARAMS}. A decorator needs functools.wraps")
    module = sys.modules.get(getattr(function, "__module__", None) or "")
    file = getattr(module, "__file__", None) or ""
    is_of_script = module is not None and module.__name__ == "__main__"
    if is_of_script and not (file.endswith(".py") and os.path.isfile(file)):
        raise bad_code(f"{name} is defined in a notebook, at a prompt or in no .py file: save it in one (in a cell: %%writefile score.py), and import it")
    if getattr(module, name, None) is not function:
        raise bad_code(f"{name} cannot be imported by its name: {_AT_TOP}")
    if not file.endswith(".py") or _is_installed(file):
        raise bad_code(f"{name} belongs to an installed package: call it from a function in a file of your own")
    _require_guard(vars(module), file)
    return f"{os.path.abspath(file)}:{name}"


def _is_installed(file: str) -> bool:
    folders = os.path.realpath(file).split(os.sep)
    standard = os.path.join(os.path.dirname(os.__file__), "")
    return "site-packages" in folders or "dist-packages" in folders or file.startswith(standard)


def _require_guard(namespace: dict[str, Any], file: str) -> None:
    """Finds the usual mistake before a job exists. Where the file has a guard in another place, the worker refuses the call."""
    frame = inspect.currentframe()
    while frame is not None and not (frame.f_globals is namespace and frame.f_code.co_name == "<module>"):
        frame = frame.f_back
    if frame is not None and "__name__" not in frame.f_code.co_names:
        raise unguarded(f"{os.path.basename(file)}:{frame.f_lineno}: ")
