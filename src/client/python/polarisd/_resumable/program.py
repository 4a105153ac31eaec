"""How this program was started."""

from __future__ import annotations

import json
import os
import sys

from .._program_kind import kind as kind

RERUN_VARIABLE = "POLARIS_RERUN"


def checked_rerun(choice: str | None, source: str) -> str | None:
    if choice not in (None, "", "amend", "again"):
        raise ValueError(f"{source} must be amend or again, not {choice!r}")
    return choice or None


def command(kind: str) -> str:
    """Returns the command that identifies this program across runs. The arguments of a notebook's kernel change with each start."""
    path = getattr(sys.modules["__main__"], "__file__", None)
    words = getattr(sys, "orig_argv", sys.argv)[1:] if path is None else [os.path.abspath(path), *sys.argv[1:]]
    return json.dumps([] if kind == "notebook" else words)
