"""Finds an object that a function reads, and that its script may have changed in place, as by `model.train(rows)` or `train(model)`.

A worker that makes this object by an import would miss the change. A call whose result is dropped is taken for a change.
"""

from __future__ import annotations

import ast
import inspect
import sys
from typing import Any, Iterator

from ..values import classes_of
from ._reach import Reach
from .script_globals import Script, _find, _last_name

_HARMLESS = frozenset({"print", "pprint", "close", "flush", "dump", "save", "to_csv", "to_parquet", "info", "debug", "warning", "error"})


def touched(nodes: list[ast.stmt], script: Script, reach: Reach) -> Iterator[tuple[Any, int]]:
    """Yields each such object with its line. @param nodes the statements and definitions of the script that no worker runs"""
    for node in nodes:
        dropped = [one.value for one in _find(ast.Expr, node)]
        for call in (one for one in _find(ast.Call, node) if _last_name(one.func) not in _HARMLESS):
            if call in dropped or getattr(call.func, "id", None) in script._definitions:
                for value in map(_value_of, [getattr(call.func, "value", None), *call.args, *(one.value for one in call.keywords)]):
                    is_code = inspect.ismodule(value) or inspect.isroutine(value) or inspect.isclass(value)
                    if id(value) in reach._seen and not is_code and classes_of(value).isdisjoint(("logging.Logger", "re.Pattern")):
                        yield value, call.lineno


def _value_of(node: ast.AST | None) -> Any:
    if isinstance(node, ast.Attribute):
        return inspect.getattr_static(_value_of(node.value), node.attr, None)
    return vars(sys.modules["__main__"]).get(node.id) if isinstance(node, ast.Name) else None
