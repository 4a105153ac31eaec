"""`polarisd.map` in whole scripts: calls that are not read, what differs on a worker, and the process that serves all calls."""

from __future__ import annotations

import os
import subprocess
import sys
import textwrap
from collections import Counter, namedtuple
from datetime import date
from pathlib import Path
from typing import Callable

import polarisd
import pytest
from polarisd.callee import _scratch_files
from polarisd.callee._differences import ClassCheck
from polarisd.callee._script_values import _choice
from polarisd.callee.loader import _bound

PACKAGE_PATH = str(Path(polarisd.__file__).parents[1])
Script = Callable[..., "subprocess.CompletedProcess[str]"]


@pytest.fixture
def script(tmp_path: Path) -> Script:
    def run(text: str, **files: str) -> subprocess.CompletedProcess[str]:
        for name, source in {"main": text, **files}.items():
            (tmp_path / f"{name}.py").write_text(textwrap.dedent(source))
        environment = {**os.environ, "PYTHONPATH": PACKAGE_PATH, "POLARIS_URL": ""}
        return subprocess.run([sys.executable, "main.py"], cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=300)

    return run


def processes_in(folder: Path) -> list[str]:
    if not os.path.exists(f"/proc/{os.getppid()}"):
        pytest.skip("/proc")

    def is_there(pid: str) -> bool:
        try:
            return os.readlink(f"/proc/{pid}/cwd").startswith(str(folder))
        except OSError:
            return False

    return list(filter(is_there, filter(str.isdigit, os.listdir("/proc"))))


UNREAD = """
import sys
from polarisd._map import session, unread
def rows():
    try:
        yield
        print("finished")
    finally:
        unread.working.clear()
def call():
    answers = rows()
    next(answers)
    unread.working.add(answers)
    return unread.tracked(answers, answers)
def main(status):
    call()
    return status
"""


@pytest.mark.parametrize(
    ("ending", "is_finished"),
    [
        ("call()", True),
        ("kept = call()", True),
        ("sys.exit(main(0))", True),
        ("try: sys.exit(main(1))\nexcept SystemExit: pass", True),
        ("import multiprocessing\nmultiprocessing.get_context('fork').Process(target=lambda: session._exit_in_subprocess.get() or call()).start()", True),
        ("kept = call()\nunread.finish(only_dropped=True)\n1 / 0", False),
        ("call()\nunread.finish(only_dropped=True)\n1 / 0", True),
        ("kept = call()\nunread.stopped(*unread.working)", False),
        ("call().close()", False),
        ("sys.exit(main(1))", False),
        ("call()\ntry: raise SystemExit('no')\nfinally: len('')", False),
        ("call()\nraise KeyboardInterrupt", False),
        ("call()\n1 / 0", False),
        ("call()\nimport os\nos.wait() if os.fork() else sys.exit(0)\nsys.exit(2)", False),
    ],
)
def test_only_a_normal_exit_finishes_an_unread_call(script: Script, ending: str, is_finished: bool) -> None:
    assert script(UNREAD + ending).stdout == ("finished\n" if is_finished else "")


def test_calls_for_their_effects_run_in_order_and_a_failed_row_fails_the_script(script: Script, tmp_path: Path) -> None:
    ended = script("""
        import atexit, polarisd
        def write(n):
            with open("done", "a") as file: file.write(str(n))
            return 1 / n
        if __name__ == "__main__":
            atexit.register(print, "handler")
            polarisd.map(write, [1, 2], processes=1)
            polarisd.map(write, [3, 0], processes=1, options={"maxAttempts": 1})
    """)
    assert (tmp_path / "done").read_text() == "1230"
    assert (ended.returncode, ended.stdout) == (1, "handler\n")
    assert "ZeroDivisionError" in ended.stderr
    assert processes_in(tmp_path) == []


def test_a_local_worker_has_the_values_that_the_import_of_the_script_has_computed(script: Script, tmp_path: Path) -> None:
    ended = script(
        """
        import dataclasses, datetime, glob, os, polarisd, settings
        @dataclasses.dataclass(frozen=True)
        class Run:
            salt: bytes
        NOW, ORDER, RUN = datetime.datetime.now(), list({str(number) for number in range(100)}), Run(os.urandom(8))
        HEADERS = {"Authorization": "Bearer " + "k3y".upper() * 8}
        def stamp(row):
            with open(f"{settings.OUT}/{row}", "w"): return NOW, ORDER[row], RUN.salt, len(HEADERS)
        if __name__ == "__main__":
            answers = polarisd.map(stamp, range(4), processes=2, options={"taskSize": 1})
            [sent] = glob.glob(".polaris/runs/*/values.pickle")
            assert b"K3Y" not in open(sent, "rb").read()
            answers = list(answers)
            assert sorted(os.listdir(settings.OUT)) == list("0123")
            assert answers == list(map(stamp, range(4)))
        """,
        settings="import datetime, os\nOUT = f'out/{datetime.datetime.now().isoformat()}'\nos.makedirs(OUT)",
    )
    assert (ended.returncode, "warning" in ended.stderr) == (0, False), ended.stderr
    assert list(tmp_path.glob(".polaris/runs/*/values.pickle")) == []


@pytest.mark.parametrize("own", ["tempfile.mkdtemp()", pytest.param("os.environ.get('POLARIS_SLOT', 'none')", marks=pytest.mark.nightly)])
def test_a_worker_keeps_a_value_that_is_meant_for_one_process(script: Script, tmp_path_factory: pytest.TempPathFactory, own: str) -> None:
    ended = script(
        f"""
        import os
        os.environ["TMPDIR"] = {str(tmp_path_factory.mktemp("scratch"))!r}
        import polarisd
        from place import OWN
        def read(row): return OWN
        if __name__ == "__main__":
            print(OWN in polarisd.map(read, [1], processes=1))
        """,
        place=f"import os, tempfile\nOWN = {own}",
    )
    assert ended.stdout == "False\n", ended.stderr


@pytest.mark.parametrize("name", ["{STAMP}.txt", "tmp.txt"])
def test_processes_take_turns_at_a_scratch_file(script: Script, name: str) -> None:
    if not os.path.exists("/proc/locks"):
        pytest.skip("/proc")
    ended = script(
        f"""
        import glob, os, time, polarisd
        STAMP = time.time()
        def has_met():
            waiting = [line.split()[5] for line in open("/proc/locks") if "->" in line]
            return len(glob.glob("wrote-*")) > 1 or any(os.path.exists("began-" + pid) for pid in waiting)
        def echo(row):
            open("began-%d" % os.getpid(), "a").close()
            with open(f"{name}", "w") as file:
                file.write(str(row))
            open("wrote-%d" % os.getpid(), "a").close()
            while not has_met():
                time.sleep(0.01)
            return open(f"{name}").read()
        if __name__ == "__main__":
            print(*polarisd.map(echo, range(8), slots=2, options={{"taskSize": 4}}))
        """
    )
    assert (ended.returncode, ended.stdout) == (0, "0 1 2 3 4 5 6 7\n"), ended.stderr
    assert "calls wait for each other, since each overwrites" in ended.stderr


def test_a_function_that_locks_its_scratch_file_does_not_wait_twice(script: Script) -> None:
    ended = script(
        """
        import fcntl, glob, os, time, polarisd
        def echo(row):
            with open("guard", "a") as guard:
                fcntl.flock(guard, fcntl.LOCK_EX)
                with open("tmp.txt", "w") as file:
                    file.write(str(row))
                answer = open("tmp.txt").read()
            open("wrote-%d" % os.getpid(), "a").close()
            while len(glob.glob("wrote-*")) < 2:
                time.sleep(0.01)
            return answer
        if __name__ == "__main__":
            print(*polarisd.map(echo, range(8), slots=2, options={"taskSize": 4}))
        """
    )
    assert (ended.returncode, ended.stdout, "wait for each other" in ended.stderr) == (0, "0 1 2 3 4 5 6 7\n", False), ended.stderr


def test_a_wait_for_a_scratch_file_ends_with_its_name(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv(_scratch_files.RUN_VARIABLE, str(tmp_path))
    monkeypatch.setenv("PYTHONPATH", PACKAGE_PATH)
    monkeypatch.setattr(_scratch_files, "SCRATCH_WAIT_SECONDS", 0)
    hold = f"import sys, {_scratch_files.__name__} as m; m.ScratchFiles().lock('tmp.txt'); print(flush=True); sys.stdin.read()"
    with subprocess.Popen([sys.executable, "-c", hold], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout.readline() == b"\n"
        with pytest.raises(OSError, match="several processes overwrite tmp.txt; add os.getpid"):
            _scratch_files.ScratchFiles().lock("tmp.txt")


def test_a_random_name_is_refused_before_any_call_and_both_repairs_work(script: Script) -> None:
    ended = script(
        """
        import functools, os, uuid, polarisd
        NAME = uuid.uuid4().hex
        @functools.lru_cache
        def scratch(): return uuid.uuid4().hex
        def ambiguous(row): return open("called", "w").write(NAME)
        def shared(row, name): return name
        def own(row): return os.getpid(), scratch()
        if __name__ == "__main__":
            try: list(polarisd.map(ambiguous, range(4), processes=2))
            except polarisd.PolarisError as error: print(error)
            assert not os.path.exists("called")
            assert set(polarisd.map(shared, range(4), processes=2, params={"name": NAME})) == {NAME}
            answers = set(polarisd.map(own, range(4), processes=2))
            assert len(answers) == len(dict(answers)) == len({name for _, name in answers})
        """
    )
    assert (ended.returncode, "another random value of NAME," in ended.stdout) == (0, True), ended


@pytest.mark.parametrize(
    ("own", "sent", "choice"),
    [
        ("b|c|a", "a|b|c", "ADOPT"),
        ({"at": 1.5, "name": "a"}, {"at": 0.5, "name": "a"}, "ADOPT"),
        (f"out/{date.today():%Y%m%d}-120100", f"out/{date.today():%Y%m%d}-120059", "ADOPT"),
        (f"tmp/{date.today():%Y%m%d}120001734512", f"tmp/{date.today():%Y%m%d}120001204518", "REFUSE"),
        (41873, 36104, "KEEP"),
        ("cuda:1", "cuda:0", "KEEP"),
        (["a.txt", "b.txt"], ["a.txt"], "KEEP"),
        (918_273_645, 102_938_476, "REFUSE"),
        ({"at": 1.5, "name": "work/x8k2m1qz"}, {"at": 0.5, "name": "work/p0w7c5rt"}, "REFUSE"),
    ],
)
def test_a_worker_adopts_only_a_value_that_cannot_be_a_unique_name(own: object, sent: object, choice: str) -> None:
    assert _choice(own, sent).name == choice


def test_differences_on_a_worker_are_named_once(script: Script) -> None:
    ended = script(
        """
        import collections, os, pathlib, polarisd, settings
        PID, HERE, WORDS, CACHE = os.getpid(), pathlib.Path(__file__).parent, {"a", "b", "c"}, {}
        def count(text):
            CACHE[text] = PID, HERE, WORDS, settings.OWNER
            return [collections.Counter(text)]
        def greet(name, greeting): return f"{greeting} {name}"
        def logs(name, context): return context.log(f"{context!r}") or name
        if __name__ == "__main__":
            count("warm")
            for text in "ab": assert list(polarisd.map(count, [text], processes=1)) == [[{text: 1}]]
            assert list(polarisd.map(logs, ["Ada"], processes=1)) == ["Ada"]
            print(*polarisd.map(greet, ["Ada"], processes=1, return_exceptions=True))
            for function, rows in (greet, [object()]), (lambda row: row, [1]):
                try: polarisd.map(function, rows, url="http://127.0.0.1:9")
                except Exception as error: print(str(error).count("polarisd.resumable"))
        """,
        settings="import os\nOWNER = [os.getpid()]",
    )
    assert ended.stderr.count("another value") == ended.stderr.count("another value of PID, settings.OWNER than") == 1, ended.stderr
    assert ended.stderr.count("resumable") == ended.stderr.count("the class Counter becomes dict") == 1
    assert "formats <polarisd.Context> as text" in ended.stdout
    assert ended.stdout.split()[-2:] == ["1", "1"]


def test_one_node_serves_all_calls_and_each_has_fresh_workers(script: Script, tmp_path: Path) -> None:
    ended = script(
        """
        import os, pathlib, polarisd
        def call(row): return list(polarisd.map("work.py:f", [row, 0], processes=2, options={"taskSize": 1}))[0]
        first = call(1)
        work = pathlib.Path("work.py")
        work.write_text(work.read_text().replace("old", "new"))
        second = call(2)
        assert (first[0], second[0], second[2]) == ("old", "new", None) and 1 not in second[1], (first, second)
        assert first[3] == second[3], "the job host is the same"
        os.environ["COLOUR"] = "red"
        assert call(3)[2] == "red"
        """,
        work="""
        import os, signal
        # The second process is still importing when its job ends.
        if os.environ["POLARIS_SLOT"] == "1": signal.pause()
        SEEN = []
        def f(row):
            SEEN.append(row)
            return ["old", SEEN, os.getenv("COLOUR"), os.getppid()]
        """,
    )
    assert ended.returncode == 0, ended.stderr
    assert processes_in(tmp_path) == []


@pytest.mark.parametrize(
    ("function", "params", "expected"),
    [
        (lambda row, ctx: ctx, {}, "ours"),
        (lambda row, context=None: context, {}, "ours"),
        (lambda row, context="none given": context, {}, "none given"),
        (lambda row, *, context=3: context, {"context": 5}, 5),
        (lambda row, ctx, context="": (ctx, context), {}, ("ours", "")),
    ],
)
def test_the_context_replaces_no_default_but_none(function: Callable[..., object], params: dict[str, object], expected: object) -> None:
    assert _bound(function, "f", params).call("row", "ours") == expected


@pytest.mark.parametrize(
    ("value", "lost"),
    [
        ({"a": [(1, b"", {2.0}), Path("x")]}, None),
        ({"a": [1, Counter()]}, "the class Counter becomes dict"),
        (namedtuple("Point", "x")(1), "the class Point becomes dict"),
    ],
)
def test_a_lost_class_is_found_at_any_depth(value: object, lost: str | None) -> None:
    check = ClassCheck()
    check.add([value])
    assert check.lost == lost
