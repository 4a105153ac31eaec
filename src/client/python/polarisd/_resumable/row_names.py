"""RowNames: tells the node which rows a call has, by their digests and the files that they name.

Invariant: rows that differ only in objects without a pickle get digests that no later run has.
"""

from __future__ import annotations

import itertools
import os
import uuid
from contextlib import suppress
from pathlib import PurePath
from typing import Any, Sequence

from .._leaves import PATH
from ..code._reach import _is_own
from ..errors import PolarisError
from . import terminal
from .answers import type_name
from .digests import PLAIN, Digester
from .identity import PATHS_MAX, Identity, class_digests
from .options import Options, Work


class RowNames:
    """Identifies the rows of one call. @raises PolarisError BAD_DATA if the rows must be recognized and cannot be"""

    def __init__(self, work: Work, options: Options) -> None:
        self._work, self._options = work, options
        self.first = Digester()
        """The digester that has read all rows of an eager source, or the first ones of a lazy source."""
        keys = work.keys(work.source.rows)
        shared = self.first.find_clients(keys[0], keys[-1])
        # Only a second row shows whether an object without a pickle is shared.
        if shared and work.source.read(1):
            keys = work.keys(work.source.rows)
            shared = self.first.find_clients(*keys)
        self._shared = shared if len(keys) > 1 else {}
        lines = self.first.lines(keys)
        self.identity = Identity(work.function, self.first, work.setup, work.arguments(work.source.rows[:1]))
        self.first_lines = self._checked(lines, self.first).encode()
        self._entries = {"", ".", ".."}
        with suppress(OSError):
            self._entries.update(os.listdir())

    def describe(self, rows: Sequence[Any]) -> tuple[str, dict[str, str]]:
        """Returns the digests of further rows, and of the classes that no earlier row had."""
        keys = self._work.keys(rows)
        if isinstance(keys, range) and keys.step == 1 and abs(keys.start) < 1 << 52:
            return f"r{keys.start}:{len(keys)}", {}
        # The source may have changed what an earlier digester has remembered.
        digester = Digester(self.first.clients, self.first)
        lines = self._checked(digester.lines(keys), digester)
        classes = digester.classes - self.first.classes
        self.first.classes |= classes
        return lines, class_digests(classes)

    def files(self, rows: Sequence[Any], start: int) -> list[tuple[int, str]]:
        """Returns the files that the rows name. A text is a path if it begins with an entry of the working directory, or leads out of it."""
        found = []
        for number, row in enumerate(() if set(map(type, rows)) == {int} else self._work.arguments(rows), start):
            for part in _fields_of(row):
                text = part if isinstance(part, str) else os.fsdecode(part) if isinstance(part, (PurePath, os.DirEntry)) else ""
                if 0 < len(text) <= 1_000 and text.partition("/")[0] in self._entries and PATH.fullmatch(text):
                    found.append((number, os.path.abspath(text)))
        return found

    def _checked(self, lines: list[str], digester: Digester) -> str:
        if opaque := [value for key, value in digester.opaque.items() if key not in self._shared]:
            why = f"{self.identity.title}: its rows have a {type_name(opaque[0])} that cannot be pickled, so the next run would not recognize them"
            advice = "Pass key=, a function that returns what identifies a row"
            if self._options.name is not None or self._options.is_at_most_once:
                raise PolarisError("BAD_DATA", f"{why}. {advice}")
            terminal.say_once(why, f"{why}, and runs them all. {advice}")
            lines = [f"u{uuid.uuid4().hex}" for _ in lines]
        return "\n".join(lines)


def _fields_of(row: Any, depth: int = 2) -> list[Any]:
    """Returns the values in a row. A row may be a record, or a tuple of arguments that are records."""
    record = getattr(row, "__dict__", row) if _is_own(type(row).__module__) and not isinstance(row, (dict, tuple, list)) else row
    if depth == 0 or not isinstance(record, (dict, tuple, list)):
        return [row]
    fields = list(itertools.islice(record.values() if isinstance(record, dict) else record, PATHS_MAX))
    return fields if PLAIN.issuperset(map(type, fields)) else [part for field in fields for part in _fields_of(field, depth - 1)]
