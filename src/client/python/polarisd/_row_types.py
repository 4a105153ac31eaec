"""Finds the column types that JSON lines do not show, so that a stored date or decimal arrives as one."""

from __future__ import annotations

import decimal
import re
from typing import Any, Mapping

from .values import Digits, Moment

DECIMAL_DIGITS = 38
"""The most that a decimal column has."""
STREAM_PLACES = 18
"""The places of a stream's decimal column. Later rows may have more than the first ones, and the column cannot be widened."""
_MOMENT = re.compile(r"\d{4}-\d\d-\d\d(T\d\d:\d\d:\d\d(?:\.\d{6})?([+-]\d\d:\d\d)?)?")


class RowTypes:
    """A column gets a type only if that holds all its values exactly. Others, such as those with nanoseconds, stay text."""

    def __init__(self) -> None:
        self._kinds: dict[str, str | None] = {}
        self._digits: dict[str, tuple[int, int]] = {}
        """The most digits before and after the point."""

    def note(self, row: Mapping[str, Any]) -> None:
        """@param row the result of `plain_row`"""
        for name, value in row.items():
            if value is None or self._kinds.get(name, "") is None:
                continue
            kind = _moment_kind(value) if type(value) is Moment else self._decimal_kind(name, value) if type(value) is Digits else None
            if self._kinds.setdefault(name, kind) != kind:
                self._kinds[name] = None

    def found(self, places_min: int = 0) -> dict[str, str]:
        """@param places_min a decimal column gets this many places, as far as its values leave room for them"""

        def decimal_type(before: int, after: int) -> str:
            return f"decimal({DECIMAL_DIGITS},{max(after, min(places_min, DECIMAL_DIGITS - before))})"

        return {name: decimal_type(*self._digits[name]) if kind == "decimal" else kind for name, kind in self._kinds.items() if kind}

    def _decimal_kind(self, name: str, text: str) -> str | None:
        _, digits, exponent = decimal.Decimal(text).as_tuple()
        if not isinstance(exponent, int):
            return None
        before, after = self._digits.get(name, (0, 0))
        self._digits[name] = max(before, len(digits) + exponent), max(after, -exponent)
        return "decimal" if sum(self._digits[name]) <= DECIMAL_DIGITS else None


def _moment_kind(text: str) -> str | None:
    parts = _MOMENT.fullmatch(text)
    if parts is None:
        return None
    return "timestamptz" if parts[2] else "timestamp" if parts[1] else "date"
