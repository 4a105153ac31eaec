"""`project` is a folder with a script, which a test runs as a user would."""

import os
import re
import signal
import subprocess
import sys
import textwrap
import time
from contextlib import suppress

import pytest

PRELUDE = """
import collections, functools, glob, json, multiprocessing, multiprocessing.pool, os, signal, sys, threading, time
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
import polarisd

def called(row):
    "Notes the call. CRASH names a row at which the script dies, and how."
    with open("calls", "a") as calls:
        calls.write(f"{row}\\n")
    # A variable that the function names would be one of its settings.
    at, *how = os.environ.get("crash".upper(), "").split(" ")
    if at != str(row):
        return
    while "leased" in how and not glob.glob(".polaris/runs/*/node.json"):
        time.sleep(0.01)
    if "node" in how:
        os.kill(json.load(open(glob.glob(".polaris/runs/*/script.json")[0]))["node"]["pid"], signal.SIGKILL)
    os.killpg(0, signal.SIGKILL)
"""


class Ended:
    def __init__(self, code, stdout, stderr, calls):
        self.code, self.stdout, self.stderr, self.calls = code, stdout.strip(), stderr, calls

    @property
    def repeated_at_most(self):
        found = re.search(r"Verified: .*(?:none ran twice|up to ([\d,]+) ran again)", self.stderr)
        assert found, self.stderr
        return int((found[1] or "0").replace(",", ""))

    def __repr__(self):
        return f"exit {self.code}, calls {self.calls}\n{self.stdout}\n{self.stderr}"


class Project:
    def __init__(self, folder):
        self.folder = folder

    def write(self, text):
        (self.folder / "main.py").write_text(PRELUDE + textwrap.dedent(text))

    def edit(self, old, new):
        text = (self.folder / "main.py").read_text()
        assert old in text
        (self.folder / "main.py").write_text(text.replace(old, new))

    def start(self, *args, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, **variables):
        words, environment = [sys.executable, "main.py", *args], {**os.environ, **variables}
        return subprocess.Popen(words, cwd=self.folder, env=environment, stdin=stdin, stdout=subprocess.PIPE, stderr=stderr, text=True, start_new_session=True)

    def run(self, *args, crash=None, **variables):
        """Returns when the node has ended too, since it has the same stderr."""
        calls = self.folder / "calls"
        calls.touch()
        before = len(calls.read_text())
        if crash is not None:
            variables["CRASH"] = str(crash)
        process = self.start(*args, **variables)
        try:
            stdout, stderr = process.communicate(timeout=300)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
        return Ended(process.returncode, stdout, stderr, calls.read_text()[before:].split())

    @property
    def has_record(self):
        return (self.folder / ".polaris").exists()

    def nodes(self):
        if not os.path.exists(f"/proc/{os.getppid()}"):
            pytest.skip("/proc")
        found = []
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with suppress(OSError):
                if os.readlink(f"/proc/{pid}/cwd") == str(self.folder) and b"--node-of-loops" in open(f"/proc/{pid}/cmdline", "rb").read():
                    found.append(pid)
        return found

    def until(self, is_met):
        deadline = time.monotonic() + 120
        while not is_met():
            assert time.monotonic() < deadline
            time.sleep(0.02)


def pytest_configure(config):
    config.addinivalue_line("markers", "nightly: repeats what a test of the gate checks")


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path.resolve())
