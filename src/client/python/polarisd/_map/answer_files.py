"""Refuses replayed answers that name a file which was overwritten after their job had ended, such as a scratch file."""

from __future__ import annotations

import json
import os
import time
from contextlib import suppress
from datetime import datetime
from typing import Any, Sequence

from .._leaves import LeafSearch
from ..errors import PolarisError

OVERWRITTEN_SUFFIX = ".overwritten"
"""This file beside the record of opened files has the name that was found. The next call needs it, since a retry moves the job's end."""
SEARCHED_ANSWERS_MAX = 1000
"""The first answers are searched for paths, up to this many. Each path costs a system call."""


class AnswerFiles:
    def __init__(self, finished_at: str, record: str, cwd: str, *, is_accepted: bool) -> None:
        """@param is_accepted the user has asked to keep the answers, so such a file is only named"""
        self._record, self._is_accepted = record, is_accepted
        # The time of the job is rounded down to milliseconds.
        self._ended = datetime.fromisoformat(finished_at.replace("Z", "+00:00")).timestamp() + 0.001
        self._began = time.time()
        """Later writes are those of the rows that run now."""
        self._cwd = cwd
        self._search = LeafSearch(cwd)
        self._answers_left = SEARCHED_ANSWERS_MAX

    def check(self, answers: Sequence[Any]) -> str | None:
        """Examines the next answers. Returns a note for the user, at most once. @raises PolarisError"""
        searched = answers[: self._answers_left]
        self._answers_left -= len(searched)
        name = next((name for _, name in self._search.paths(0, searched) if self._is_overwritten(os.path.join(self._cwd, name))), None)
        if name is None:
            return None
        self._answers_left = 0
        text = f"a replayed answer names {name!r}, which was overwritten since"
        if not self._is_accepted:
            with open(self._record + OVERWRITTEN_SUFFIX, "w") as file:
                json.dump(name, file)
            raise PolarisError("WRONG_STATE", f"{text}. Pass amend=True to keep the answers, or again=True to run all rows")
        return text

    def _is_overwritten(self, path: str) -> bool:
        with suppress(OSError):
            return os.path.isfile(path) and self._ended < os.path.getmtime(path) < self._began
        return False
