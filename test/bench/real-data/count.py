from typing import Any


def count(row: dict[str, Any]) -> dict[str, int]:
    return {"words": len(row["text"].split())}
