"""Leaves out the tests that differences/ lists. The adapter copies this file beside the conftest.py of the release."""

import json
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[4]


# The hook must see all tests of the file, before an option deselects some.
@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    files = {item.path for item in items}
    differences = json.loads((ROOT / "differences.json").read_text())
    listed = {(ROOT / one["file"], one["test"]) for one in differences if ROOT / one["file"] in files}
    unknown = listed - {(item.path, item.name) for item in items}
    if unknown:
        raise pytest.UsageError(f"An entry in differences/ names no test: {sorted(name for _, name in unknown)}")
    items[:] = [item for item in items if (item.path, item.name) not in listed]
