"""The loops that the last release has recorded continue, and repeat no done row."""

import os
import re
import subprocess

import pytest

pytestmark = pytest.mark.skipif("RELEASE" not in os.environ, reason="release")

SCRIPT = """
def make(row):
    called(row)
    if row == 3 and os.environ.get("down".upper()):
        raise OSError("down")
    return bytes([row]) * (9_000_000 if row == 1 else row)

pool = polarisd.resumable(multiprocessing.pool.ThreadPool(1), parallel=1, return_exceptions=True, **json.loads(os.environ["OPTIONS"]))
print([sum(answer) if type(answer) is bytes else None for answer in pool.map(make, json.loads(os.environ.get("ROWS", "[0, 1, 2, 3, 4]")))])
"""
ANSWERS = "[0, 9000000, 4, 9, 16]"


@pytest.fixture
def release(project, tmp_path_factory):
    """The variables that make a script use the last release."""
    folder, checkout = tmp_path_factory.mktemp("release"), os.environ["RELEASE"]
    (folder / "polaris").write_text(f'#!/bin/sh\nexec node "{checkout}/dist/bin/polaris.js" "$@"\n')
    (folder / "polaris").chmod(0o755)
    project.write(SCRIPT)
    return {"PATH": f"{folder}:{os.environ['PATH']}", "PYTHONPATH": f"{checkout}/src/client/python"}


@pytest.mark.parametrize("options", ["{}", pytest.param('{"buffersize": 2}', marks=pytest.mark.nightly)])
def test_a_killed_loop_continues(project, release, options):
    project.run(crash=3, OPTIONS="{}", **release)
    last = project.run(OPTIONS=options)
    assert (last.stdout, last.calls, last.repeated_at_most, project.has_record) == (ANSWERS, ["3", "4"], 1, False), last


@pytest.mark.nightly
def test_a_name_keeps_the_rows_of_all_its_inputs(project, release):
    project.run(OPTIONS='{"name": "made"}', ROWS="[1, 2, 3]", DOWN="yes", **release)
    project.run(OPTIONS='{"name": "made"}', ROWS="[4]", **release)
    for calls in (["0", "3"], []):
        last = project.run(OPTIONS='{"name": "made", "buffersize": 2}')
        assert (last.stdout, last.calls) == (ANSWERS, calls), last


@pytest.mark.nightly
def test_an_uncertain_row_stays_so_until_it_is_retried(project, release):
    options = '{"delivery": "at-most-once"}'
    project.run(crash=3, OPTIONS=options, **release)
    second = project.run(OPTIONS=options)
    assert (second.stdout, second.calls) == (ANSWERS.replace(" 9,", " None,"), ["4"]), second
    subprocess.run(["polaris", "job", "retry", re.search(r"job (\S+)\)", second.stderr)[1], "--uncertain"], cwd=project.folder, check=True)
    last = project.run(OPTIONS=options)
    assert (last.stdout, last.calls, last.repeated_at_most) == (ANSWERS, ["3"], 1), last
