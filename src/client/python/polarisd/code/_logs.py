"""Tells a log from a file that holds the data of rows."""

from __future__ import annotations

import os
import re

_LOG_WORD = re.compile(r"(?<![a-z])log(?:s|file|ger)?(?![a-z])|\.err$", re.I)
"""This is the pattern of src/run/versions/folder-search.ts."""


def is_log(path: str, variable: str) -> bool:
    """Whether the name of the file, of its folder or of its variable says that it is a log."""
    folder, name = os.path.split(path)
    words = re.sub("(?<=[a-z])(?=[A-Z])", " ", variable)
    return bool(_LOG_WORD.search(words) or _LOG_WORD.search(name)) or os.path.basename(folder).lower() in ("log", "logs")
