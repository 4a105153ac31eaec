"""Tells a log from a file that holds the data of rows."""

from __future__ import annotations

import os
import re

_LOG_EXTENSION = re.compile(r"\.log(?![a-z])[^a-z]*(?:gz|txt)?$|\.err$", re.I)
_LOG_NAME = re.compile(r"(?<![a-z])log(?:s|ger)?[^a-z]*(?:f|fh|fp|file|handle|out|path|stream|writer)?[^a-z]*$", re.I)
"""src/run/versions/folder-search.ts has these patterns, and explains them."""


def is_log(path: str, variable: str) -> bool:
    """Whether the name of the file, of its folder or of its variable says that it is a log."""
    folder, name = os.path.split(path)
    words = re.sub("(?<=[a-z])(?=[A-Z])", " ", variable)
    is_named = _LOG_EXTENSION.search(name) or _LOG_NAME.search(os.path.splitext(name)[0]) or _LOG_NAME.search(words)
    return bool(is_named) or os.path.basename(folder).lower() in ("log", "logs")
