"""The patterns of `.gitignore`, as in gitignore(5)."""

from __future__ import annotations

import re
from typing import NamedTuple

_CLASSES = {
    "alnum": "a-zA-Z0-9",
    "alpha": "a-zA-Z",
    "blank": r" \t",
    "cntrl": r"\x00-\x1f\x7f",
    "digit": "0-9",
    "graph": "!-~",
    "lower": "a-z",
    "print": " -~",
    "punct": r"!-/:-@\[-`{-~",
    "space": r" \t\n\r",
    "upper": "A-Z",
    "xdigit": "0-9a-fA-F",
}
_TOKEN = re.compile(r"(?<=/)\*{2,}(?:/|\Z)|\*|\\.|\[[!^]?\]?(?:\[:[a-z]+:\]|\\.|[^\]\\])*\]|.", re.DOTALL)
_IN_BRACKETS = re.compile(r"\[:([a-z]+):\]|\\?(.)(?:-\\?(.))?", re.DOTALL)
_NOTHING = "(?!)"


class Rule(NamedTuple):
    pattern: re.Pattern[str]
    is_negated: bool
    needs_folder: bool


def parse(text: str) -> list[Rule]:
    rules = []
    for line in re.split(r"\r?\n", text):
        # Spaces at the end count only if they are escaped.
        pattern = "".join(re.findall(r"\\.|[^ ]| +(?=[^ ])", line))
        is_negated, needs_folder = pattern.startswith("!"), pattern.endswith("/")
        pattern = pattern[is_negated : len(pattern) - needs_folder]
        if pattern and not line.startswith("#"):
            anchored = pattern if pattern.startswith("/") else f"/{pattern}" if "/" in pattern else f"/**/{pattern}"
            regex = "".join(map(_regex_of, _TOKEN.findall(anchored)))
            rules.append(Rule(re.compile(regex, re.DOTALL), is_negated, needs_folder))
    return rules


def verdict(rules: list[Rule], path: str, is_folder: bool) -> bool | None:
    """Whether a path, relative to the folder of the rules, is ignored. None if no rule is about it."""
    for rule in reversed(rules):
        if (is_folder or not rule.needs_folder) and rule.pattern.fullmatch(f"/{path}"):
            return not rule.is_negated
    return None


def _regex_of(token: str) -> str:
    if token.endswith("*/"):
        return "(?:.*/)?"
    if token.startswith("*"):
        return "[^/]*" if token == "*" else ".+"
    if token in ("[", "\\"):
        # Git matches nothing with an open bracket, or an escape at the end.
        return _NOTHING
    if token.startswith("["):
        is_negated = token[1] in "!^"
        members = "".join(map(_members_of, _IN_BRACKETS.findall(token[1 + is_negated : -1])))
        return f"(?!/)[{'^' * is_negated}{members}]" if members else _NOTHING
    return "[^/]" if token == "?" else re.escape(token[-1])


def _members_of(found: tuple[str, str, str]) -> str:
    name, first, last = found
    if name:
        return _CLASSES.get(name, "")
    return f"{re.escape(first)}-{re.escape(last)}" if last > first else re.escape(first)
