"""Finds the texts that may name the account of a credential. A new credential is a renewal only if none of them has changed.

A script logs in before its map, so its function need not reach the account's name. src/client/loop/account.ts is the counterpart.
"""

from __future__ import annotations

import base64
import functools
import hashlib
import itertools
import json
import linecache
import os
import re
import sys
import time
from contextlib import suppress
from pathlib import PurePath
from types import FunctionType, ModuleType
from typing import Any, Iterable, Iterator

from ._masker import MASK, TEXT_CHARACTERS_MAX, Masker
from ._reach import WALKED_ITEMS, _is_own
from ._reads import is_namespace

SEARCH_DEPTH = 3
"""Enough for `config["profiles"]["default"]["user"]`."""
TEXTS_MAX = 2_000
"""Maximum texts of modules, since each call masks them all."""
RECENT_SECONDS = 86_400
"""A number this close to the clock is a timestamp. Any other may be the id of an account."""
_LITERAL = re.compile(r"""["']([\w.~/-]+)(?=["'])""")
_CONFIG_FILE = re.compile(r"\.(cfg|conf|env|ini|json|toml|ya?ml)$")
_ENTRY = re.compile(r"""^[ \t]*(?:export )?([\w.-]+)[ \t]*[=:][ \t]*["']?([^"'\r\n]*)""", re.M)
_TIME = re.compile(r"(?<!\d)(20\d\d[-/._]?[01]\d[-/._]?[0-3]\d([T _-]?\d\d([-:._]?\d\d){1,2})?|\d\d:\d\d:\d\d)([.,]\d+)?(?!\d)")
_EPOCH = re.compile(r"(?<!\d)(\d{10})\d*(\.\d+)?")


class Account:
    """@param found has masked the function's values. @param unread the names and values of the fields that the function does not read"""

    def __init__(self, found: Masker, unread: Iterable[tuple[Any, Any]]) -> None:
        self._credentials, self._is_former = set(found.credentials), found.is_former
        modules = _script_modules()
        sources = [module["__file__"] for module in modules if module.get("__file__")]
        literals = script_literals()
        variables = [(name, value) for module in modules for name, value in list(module.items()) if not name.startswith("_")]
        self._texts = [
            *_texts_in(unread, 0),
            *itertools.islice(_texts_in(variables, SEARCH_DEPTH), TEXTS_MAX),
            *((name, os.environ[name]) for name in sorted(literals.intersection(os.environ)) if name != "_"),
            # The arguments of a notebook are those of its kernel.
            *(zip(["", *sys.argv[1:]], sys.argv[1:]) if "__file__" in modules[0] else ()),
        ]
        self._names = {".env", *literals, *(text for _, text in self._texts if "\0" not in text)}
        self._folders = {os.getcwd(), *map(os.path.dirname, sources)}

    def digest(self) -> str:
        entries = [entry for content in self._contents(filter(_CONFIG_FILE.search, self._names)) for entry in _entries_of(content)]
        texts = [*self._texts, *entries]
        masker = Masker(os.getcwd(), self._credentials, is_former=self._is_former)
        # A text may contain a credential that only a later name reveals.
        for name, text in texts:
            masker.mask(text, name)
        kept = sorted({_without_times(f"{masker.mask(name)}={masked}") for name, text in texts if (masked := masker.mask(text)) != MASK})
        return hashlib.sha256(ascii([kept, sorted(set(map(_subject_of, self._credentials)))]).encode()).hexdigest()

    def credential_files(self) -> dict[str, str]:
        """Maps the digest of each named file that has a credential to its digest without that credential."""
        pattern = re.compile(b"|".join(re.escape(os.fsencode(one)) for one in sorted(self._credentials, key=len, reverse=True)))
        contents = filter(pattern.search, self._contents(self._names))
        return {hashlib.sha256(one).hexdigest(): hashlib.sha256(pattern.sub(MASK.encode(), one)).hexdigest() for one in contents}

    def _contents(self, names: Iterable[str]) -> Iterator[bytes]:
        for path in sorted({os.path.join(folder, os.path.expanduser(name)) for name in names for folder in self._folders}):
            with suppress(OSError):
                if os.path.isfile(path) and 0 < os.path.getsize(path) <= TEXT_CHARACTERS_MAX:
                    with open(path, "rb") as file:
                        yield file.read()


def script_literals() -> set[str]:
    """Returns the quoted words in the script and in the user's modules that it imports."""
    return {text for module in _script_modules() if module.get("__file__") for text in _literals_of(module["__file__"])}


def _script_modules() -> list[dict[str, Any]]:
    """Returns the globals of the script, and those of the user's modules that it imports."""
    names = ["__main__"]
    for name in names:
        for value in list(vars(sys.modules[name]).values()):
            home = value.__name__ if type(value) is ModuleType else value.__module__ if type(value) in (FunctionType, type) else ""
            if home in sys.modules and home not in names and _is_own(home):
                names.append(home)
    return [vars(sys.modules[name]) for name in names]


@functools.lru_cache(maxsize=256)
def _literals_of(source: str) -> list[str]:
    return _LITERAL.findall("".join(linecache.getlines(source)))


def _texts_in(fields: Iterable[tuple[Any, Any]], depth: int) -> Iterator[tuple[str, str]]:
    """Yields texts with their names. Lists and large dictionaries are data, such as the rows."""
    for name, value in fields:
        kind = type(value)
        if kind is str or issubclass(kind, PurePath):
            if type(name) is str and len(str(value)) <= TEXT_CHARACTERS_MAX:
                yield name, str(value)
        elif depth > 0:
            inner = getattr(value, "__dict__", None) if _is_own(kind.__module__) or is_namespace(value) else value
            if type(inner) is dict and len(inner) <= WALKED_ITEMS:
                yield from _texts_in(list(inner.items()), depth - 1)


def _entries_of(content: bytes) -> list[tuple[str, str]]:
    with suppress(ValueError):
        return list(_texts_in([("", json.loads(content))], SEARCH_DEPTH))
    return _ENTRY.findall(content.decode(errors="replace"))


def _without_times(text: str) -> str:
    return _EPOCH.sub(lambda found: "" if abs(int(found[1]) - time.time()) < RECENT_SECONDS else found[0], _TIME.sub("", text))


def _subject_of(credential: str) -> str:
    """Returns the issuer and the subject of a JSON Web Token, and an empty text for any other credential."""
    with suppress(ValueError, IndexError, AttributeError):
        claims = json.loads(base64.urlsafe_b64decode(credential.split(".")[1] + "=="))
        return ascii([claims.get("iss"), claims.get("sub")])
    return ""
