"""Masker: replaces the values that differ from start to start, which are credentials and the ids and folders that a scheduler assigns.

src/client/loop/masker.ts has the same rules. A name alone makes no credential, since `pad_token="<pad>"` is a setting.
"""

from __future__ import annotations

import os
import re
from typing import Any, Iterable

ASSIGNED = ("SLURM_JOB_ID", "SLURM_JOBID", "SLURM_ARRAY_JOB_ID", "SLURM_TMPDIR", "PBS_JOBID", "LSB_JOBID", "INVOCATION_ID", "TMPDIR")
"""The variables that the system or a scheduler assigns to each start."""
TEXT_CHARACTERS_MAX = 10_000
"""A longer text is data, and is not searched."""
CREDENTIALS_MAX = 100
"""Each text is searched for each credential. Further ones are data, such as the tokens of all users."""
PASSWORD_CHARACTERS_MIN, TOKEN_CHARACTERS_MIN = 8, 16
MASK = "<credential>"
_NAME = re.compile(r"(token|secret|authorization|cookie|(api|access|secret|private|subscription)[_-]?key([_-]?id)?|(?P<short>passw(or)?d))$", re.I)
_CURSOR = re.compile(r"(page|next|continuation|sync|resume)[_-]?token$", re.I)
_RANDOM = re.compile(r"(?!0x|\.*/|\w+://)(?=.*\d)(?=.*[A-Za-z])\S+")
"""Matches one word with letters and digits that is no address or path."""
_FORMS = re.compile(r"\b(?:Bearer|Basic|[Tt]oken) ([\w.~+/=-]{16,})|://[^\s:/@]*:([^\s/@]{8,})@|\b((?:sk[_-]|eyJ)[\w.-]{20,})", re.A)
_PARAMETER = re.compile(r"(?<![\w-])([\w-]+)=([^\s&;]+)", re.A)


def assigned_variables() -> list[tuple[str, str]]:
    """Returns their names and values. The longest comes first, since a folder may contain the id."""
    # PBS appends the index of an array to the id, in brackets.
    pairs = [(name, os.environ.get(name, "").partition("[")[0].rstrip("/")) for name in ASSIGNED]
    return sorted((pair for pair in pairs if pair[1]), key=lambda pair: -len(pair[1]))


class Masker:
    """@param folder is replaced at the start of paths, since it may move. @param known credentials that another masker has found"""

    def __init__(self, folder: str | None = None, known: Iterable[str] = ()) -> None:
        self.folder: str | None = None
        self.credentials: set[str] = set()
        self.assigned: dict[str, str] = {}
        """`folder`, `credentials` and `assigned` hold the values that were replaced."""
        self._known = {*known, *(one for name, value in os.environ.items() for one in _credentials_in(name, value))}
        self._folder = folder
        self._assigned = assigned_variables()

    def mask(self, text: str, name: str = "") -> str:
        """@param name the variable, field or key that holds the text"""
        if len(text) > TEXT_CHARACTERS_MAX:
            return text
        if len(text) >= PASSWORD_CHARACTERS_MIN:
            text = self._without_credentials(text, name)
        text = self._without_folder(text)
        for variable, value in self._assigned:
            if value in text and (masked := re.sub(rf"(?<![0-9]){re.escape(value)}(?![0-9])", f"<{variable}>", text)) != text:
                self.assigned[variable], text = value, masked
        return text

    def mask_json(self, value: Any, name: str = "") -> Any:
        if isinstance(value, dict):
            return {key: self.mask_json(part, key) for key, part in value.items()}
        if isinstance(value, list):
            return [self.mask_json(part, name) for part in value]
        return self.mask(value, name) if isinstance(value, str) else value

    def _without_folder(self, text: str) -> str:
        folder = self._folder
        if folder is None or not f"{text}/".startswith(f"{folder}/"):
            return text
        # A scratch folder may be within the folder.
        if any(value.startswith(folder) and text.startswith(value) for _, value in self._assigned):
            return text
        self.folder = folder
        return f"<folder>{text[len(folder) :]}"

    def _without_credentials(self, text: str, name: str) -> str:
        if len(self._known) < CREDENTIALS_MAX:
            self._known.update(one for groups in _FORMS.findall(text) for one in groups if _RANDOM.fullmatch(one))
            self._known.update(one for key, value in [(name, text), *_PARAMETER.findall(text)] for one in _credentials_in(key, value))
        for credential in sorted((one for one in self._known if one in text), key=lambda one: (-len(one), one)):
            self.credentials.add(credential)
            text = text.replace(credential, MASK)
        return text


def _credentials_in(name: str, text: str) -> list[str]:
    """Each value of a list such as `user=7; session=…` is judged alone, since the others may name the account."""
    values = [value for _, value in _PARAMETER.findall(text)] if ";" in text else []
    return [value for value in values or [text] if _is_credential(name, value)]


def _is_credential(name: str, value: str) -> bool:
    if (found := _NAME.search(name)) is None or _CURSOR.search(name):
        return False
    return len(value) >= (PASSWORD_CHARACTERS_MIN if found["short"] else TOKEN_CHARACTERS_MIN) and _RANDOM.fullmatch(value) is not None
