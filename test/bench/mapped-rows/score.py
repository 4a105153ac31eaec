"""The function that Polaris and its peers call for each row. score.js is the same."""

from typing import Any


def score(row: dict[str, Any]) -> dict[str, Any]:
    return {"id": row["id"], "score": len(row["name"]) + row["amount"] / 2}
