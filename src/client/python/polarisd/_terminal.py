"""The notices and the progress bar of a script, in a terminal or a notebook.

Invariant: a terminal has the bar only while the script waits for answers, so the bar never mixes with what the script prints.
"""

from __future__ import annotations

import importlib
import os
import sys
from contextlib import suppress
from typing import Any


def shell() -> Any:
    """Returns the shell of IPython, or None."""
    return getattr(sys.modules.get("IPython"), "get_ipython", lambda: None)()


def is_terminal(stream: Any) -> bool:
    with suppress(AttributeError, ValueError):
        return bool(stream.isatty())
    return False


def show(text: str, stream: Any, *, flush: bool = True) -> None:
    try:
        print(text, end="", file=stream, flush=flush)
    except UnicodeEncodeError:
        print(text.encode("ascii", "backslashreplace").decode(), end="", file=stream, flush=flush)


def say(text: str, end: str = "\n") -> None:
    """Prints a notice to stderr. A logger would lose it in a script that shows only errors."""
    with suppress(OSError, ValueError):
        show(text + end, sys.stderr)


class Bar:
    def __init__(self, progress: bool | None) -> None:
        self.has_cell = hasattr(shell(), "kernel")
        self.is_shown = (self.has_cell or is_terminal(sys.stderr)) if progress is None else progress
        self.is_waiting = False
        self._cell: Any = None
        self._drawn = ""

    def draw(self, text: str) -> None:
        if not self.is_shown:
            return
        if not self.has_cell:
            # A line that wraps cannot be redrawn.
            with suppress(OSError, ValueError, AttributeError):
                text = text[: (os.get_terminal_size(sys.stderr.fileno()).columns or 80) - 1]
            self._replace_line(text if self.is_waiting else "")
        elif self._cell is not None:
            self._cell.update({"text/plain": text}, raw=True)
        elif text:
            self._cell = importlib.import_module("IPython.display").display({"text/plain": text}, raw=True, display_id=True)

    def clear(self) -> None:
        """Frees the line of a terminal for other output."""
        self._replace_line("")

    def _replace_line(self, text: str) -> None:
        if text != self._drawn:
            say(f"\r{text.ljust(len(self._drawn))}\r", end="")
            self._drawn = text
