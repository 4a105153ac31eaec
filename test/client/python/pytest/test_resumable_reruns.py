"""What the next run of a script does."""

import os
import pty
import sys

import pytest

SIX = [str(row) for row in range(6)]
SCRIPT = """
def double(row):
    called(row)
    if row == int(os.environ.get("bad".upper(), -1)):
        raise ValueError("bad row")
    return 2 * row

def main():
    with polarisd.resumable(multiprocessing.pool.ThreadPool(1){options}) as pool:
        print(pool.map(double, json.loads(os.environ.get("ROWS", "[0, 1, 2, 3, 4, 5]"))))
    return int(os.environ.get("CODE", 0))

{ending}
"""


def script(options="", ending="main()"):
    return SCRIPT.format(options=options, ending=ending)


@pytest.mark.parametrize("ending", ["code = main(); sys.exit(code)", *(["raise SystemExit(main())"] if sys.version_info >= (3, 12) else [])])
def test_only_a_script_that_ends_well_runs_everything_again(project, ending):
    project.write(script(ending=ending))
    assert project.run(CODE="1").calls == SIX
    continued = project.run()
    assert (continued.calls, continued.stdout, project.has_record) == ([], "[0, 2, 4, 6, 8, 10]", False), continued
    assert "continuing with 6 of 6 rows done" in continued.stderr and " ago;" in continued.stderr


@pytest.mark.nightly
def test_an_error_that_the_script_catches_is_continued_and_other_arguments_run_beside_it(project):
    project.write(script(ending="try: main()\nexcept ValueError: pass"))
    assert "1 failed" in project.run("a", BAD="4").stderr
    other = project.run("b")
    assert other.calls == SIX and "had other arguments" in other.stderr
    repaired = project.run("a", ROWS="[0, 1, 2, 3, 44, 5]")
    assert (repaired.calls, repaired.stdout, project.has_record) == (["44"], "[0, 2, 4, 6, 88, 10]", False), repaired


def test_changed_code_and_partly_other_rows_need_a_choice(project):
    project.write(script())
    project.run(BAD="4")
    partly = project.run(ROWS="[1, 2, 9]")
    assert (partly.code, partly.calls) == (1, []) and "only partly the same" in partly.stderr
    project.edit("return 2 * row", "return 3 * row")
    refused = project.run()
    assert (refused.code, refused.calls) == (1, []) and "POLARIS_RERUN=amend" in refused.stderr
    project.edit("def main():", "# A comment is no change.\ndef main():")
    assert project.run(POLARIS_RERUN="amend", CODE="0", BAD="4").calls == ["4"]
    project.edit("# A comment is no change.\n", "")
    assert project.run().stdout == "[0, 2, 4, 6, 12, 10]"


@pytest.mark.parametrize("options", ["", pytest.param(", name='answers'", marks=pytest.mark.nightly)])
def test_another_variable_stops_an_unfinished_loop(project, options):
    project.write(script(options).replace("return 2 * row", 'return os.environ["MODEL"]'))
    project.run(BAD="4", MODEL="small")
    refused = project.run(MODEL="large")
    assert (refused.code, refused.calls) == (1, []), refused
    assert "$MODEL has changed since. Set POLARIS_RERUN=amend or POLARIS_RERUN=again" in refused.stderr
    assert project.run(MODEL="small").calls == ["4"]


def test_a_terminal_is_asked(project):
    project.write(script())
    project.run(BAD="4")
    project.edit("return 2 * row", "return 3 * row")
    user, terminal = pty.openpty()
    process = project.start(stdin=terminal, stderr=terminal)
    os.write(user, b"again\n")
    assert process.communicate()[0] == "[0, 3, 6, 9, 12, 15]\n"
    assert b"amend or again?" in os.read(user, 1 << 16)


def test_a_row_that_is_done_under_a_name_does_not_run_again(project):
    project.write(script(options=", name='doubles'"))
    assert project.run().calls == SIX
    assert project.run("trial", ROWS="[5, 7]").calls == ["7"]
    last = project.run(ROWS="[7, 0, 0, 1]")
    assert (last.calls, last.stdout) == (["0"], "[14, 0, 0, 2]")


SWEEP = """
def scaled(row, factor):
    called(f"{factor}*{row}")
    return row * float(factor)

with polarisd.resumable(ThreadPoolExecutor(1), parallel=1) as pool:
    factors = os.environ["FACTORS"].split()
    print({factor: list(pool.map(functools.partial(scaled, factor=factor), [1, 2])) for factor in factors})
"""


def test_calls_with_other_values_never_get_each_others_answers(project):
    project.write(SWEEP)
    project.run(FACTORS="2 3 4", crash="3*2")
    last = project.run(FACTORS="5 3 2", POLARIS_RERUN="amend")
    assert (last.stdout, last.calls) == ("{'5': [5.0, 10.0], '3': [3.0, 6.0], '2': [2.0, 4.0]}", ["5*1", "5*2", "3*2"]), last


@pytest.mark.nightly
def test_one_name_for_two_models_is_refused(project):
    project.write("""
        import argparse
        for factor in (2, 3):
            with polarisd.resumable(ThreadPoolExecutor(1), name="scores") as pool:
                print(list(pool.map(functools.partial(lambda model, row: model.factor * row, argparse.Namespace(factor=factor)), [1])))
    """)
    ended = project.run()
    assert (ended.code, ended.stdout) == (1, "[2]") and "its own name" in ended.stderr


@pytest.mark.parametrize(
    ("effect", "name"),
    [("found.append(row)", "found"), pytest.param("writer.writerow(row)", "writer", marks=pytest.mark.nightly), ("row['seen'] = True", "rows")],
)
def test_a_function_that_changes_the_memory_of_the_script_is_not_skipped_unasked(project, effect, name):
    project.write(f"""
        import csv
        found, writer = [], csv.DictWriter(open("out.csv", "w"), ["id"])
        def visit(row):
            called(row["id"])
            {effect}
        list(polarisd.resumable(ThreadPoolExecutor(1), parallel=1).map(visit, [{{"id": id}} for id in range(6)]))
    """)
    assert f"the function changes {name}," in project.run(crash=3).stderr
    refused = project.run()
    assert (refused.code, refused.calls) == (1, []) and ("out.csv is gone" if name == "writer" else f"the function changes {name},") in refused.stderr


@pytest.mark.parametrize(
    "opening",
    [
        'open(path, "wb", buffering=0)',
        pytest.param('open(path, "ab", buffering=0)', marks=pytest.mark.nightly),
        pytest.param('os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC), "wb")', marks=pytest.mark.nightly),
    ],
)
def test_an_output_without_a_buffer_or_a_name_may_not_lose_the_done_rows(project, opening):
    if "fdopen" in opening and not os.path.exists("/proc/self/fd"):
        pytest.skip("/proc")
    project.write(f"""
        config = dict(out=os.environ["OUT"], rows=6)
        path = config["out"]
        sink = {opening}
        def visit(row):
            called(row)
            sink.write(b"%d" % (row + config["rows"]))
        list(polarisd.resumable(ThreadPoolExecutor(1), parallel=1).map(visit, range(6)))
    """)
    project.run(crash=3, OUT="a.txt")
    refused = project.run(OUT="b.txt" if '"ab"' in opening else "a.txt")
    assert (refused.code, refused.calls) == (1, []) and ("a.txt is gone" in refused.stderr or "another file than" in refused.stderr), refused


@pytest.mark.nightly
def test_a_returned_row_is_replayed_as_the_live_one(project):
    project.write("""
        class User:
            pass
        def visit(user, row):
            called(row["id"])
            row["seen"] = True
            return user, row
        users, rows = [User() for _ in range(4)], [{"id": id} for id in range(4)]
        for user, row in polarisd.resumable(ThreadPoolExecutor(1), parallel=1).map(visit, users, rows):
            user.id = row["id"]
        print([user.id for user in users], all(row["seen"] for row in rows))
    """)
    project.run(crash=3)
    last = project.run()
    assert (last.stdout, last.calls) == ("[0, 1, 2, 3] True", ["3"]), last


@pytest.mark.parametrize(
    ("setup", "effect", "said"),
    [
        ("os.environ['N']", "pass", "initargs has changed"),
        pytest.param("multiprocessing.Value('i')", "shared.value += row", "the function changes initargs", marks=pytest.mark.nightly),
        pytest.param("open('out.csv', 'w').write('header')", "open('out.csv', 'a').write('row')", "out.csv is gone", marks=pytest.mark.nightly),
    ],
)
def test_what_a_pool_of_processes_depends_on_or_changes_needs_a_choice(project, setup, effect, said):
    project.write(f"""
        def keep(value):
            global shared
            shared = value
        def visit(row):
            called(row)
            {effect}
        polarisd.resumable(multiprocessing.Pool(1, keep, [{setup}]), parallel=1).map(visit, range(6))
    """)
    project.run(crash=3, N="1")
    refused = project.run(N="2")
    assert (refused.code, refused.calls) == (1, []) and said in refused.stderr, refused


FILES = """
import argparse, pathlib
settings = argparse.Namespace(rate="rate.txt", result="result.txt")
def rated(path):
    called(path)
    with open("log.txt", "a") as log:
        log.write(path)
    return open(settings.rate).read() + open(f"units/{path}").read() + str(int(open(path).read()))
with open("log.txt", "a") as log:
    log.write("begun")
answers = polarisd.resumable(multiprocessing.Pool(1), parallel=1, return_exceptions=True).map(rated, ["a", "b", "c"])
pathlib.Path(settings.result).write_text(f"{answers} {os.getpid()}")
print(answers)
"""


@pytest.mark.parametrize("crash", [pytest.param(None, marks=pytest.mark.nightly), "c"])
@pytest.mark.parametrize(
    "edited, text, is_asked",
    [
        ("units/a", "g", True),
        pytest.param("c", "4", False, marks=pytest.mark.nightly),
        *(pytest.param(*edit, marks=pytest.mark.nightly) for edit in [("rate.txt", "new", True), ("a", "7", True), ("rate.txt", "old", False)]),
    ],
)
def test_only_the_edit_of_a_file_that_a_done_row_may_have_read_needs_a_choice(project, crash, edited, text, is_asked):
    project.write(FILES)
    (project.folder / "units").mkdir()
    for name, content in {"rate.txt": "old", "a": "1", "b": "2", "c": "bad", **{f"units/{row}": "kg" for row in "abc"}}.items():
        (project.folder / name).write_text(content)
    project.run(crash=crash)
    (project.folder / "c").write_text("3")
    (project.folder / edited).write_text(text)
    last = project.run()
    assert (last.code, last.calls, f"/{edited} has changed since" in last.stderr) == ((1, [], True) if is_asked else (0, ["c"], False)), last


@pytest.mark.parametrize("is_written", [True, False])
@pytest.mark.nightly
def test_a_mapped_file_in_the_rows_needs_a_choice_only_if_the_function_writes_it(project, is_written):
    project.write(f"""
        import joblib, numpy
        def visit(cells, row):
            if row == 3 and os.environ.get("down".upper()):
                raise OSError("down")
            cells[row] += {is_written}
        cells = numpy.memmap("cells.bin", dtype="f8", shape=6, mode="w+")
        polarisd.resumable(joblib.Parallel(2), parallel=1)(joblib.delayed(visit)(cells[:], row) for row in range(6))
    """)
    assert "OSError: down" in project.run(DOWN="yes").stderr
    last = project.run()
    assert (last.code, "the function changes rows" in last.stderr) == (int(is_written), is_written), last


@pytest.mark.nightly
def test_answers_of_any_size_come_back_and_those_without_a_pickle_are_computed_again(project):
    project.write("""
        def make(row):
            called(row)
            return threading.Lock() if row == 1 else bytes([row]) * (9_000_000 if row == 2 else 1)
        answers = list(polarisd.resumable(ThreadPoolExecutor(1), parallel=1).map(make, range(5)))
        print(type(answers[1]).__name__, answers[2] == b"\\2" * 9_000_000, answers[3])
    """)
    project.run(crash=4)
    last = project.run()
    assert (last.stdout, last.calls, last.repeated_at_most) == ("lock True b'\\x03'", ["1", "4"], 2), last


def test_a_notebook_continues_a_failed_call_and_replays_no_finished_one(project):
    project.write(script(ending="""
sys.ps1 = ">>> "
for bad in ("4", "-1", "-1"):
    os.environ["BAD"] = bad
    try: main()
    except ValueError: pass
"""))
    assert project.run().calls == [*SIX, "4", *SIX]
    assert not project.has_record


@pytest.mark.nightly
def test_a_server_replays_no_finished_call(project):
    project.write(script(ending="import socket\nserver = socket.create_server(('127.0.0.1', 0))\nmain()\nos.kill(os.getpid(), 9)"))
    assert project.run().calls == project.run().calls == SIX


@pytest.mark.parametrize(
    ("setup", "effect", "rows", "said"),
    [
        ("import random; random.seed(0)", "random.random()", "range(4)", "the same numbers from the seeded random"),
        ("import random, sqlite3; db = sqlite3.connect('db')", "db.execute('select ?', [random.random()])", "range(4)", "Verified"),
        pytest.param(
            "import sqlite3; db = sqlite3.connect(''); db.execute('create table t(i)')",
            "db.execute('insert into t values(1)')",
            "range(4)",
            "changes db",
            marks=pytest.mark.nightly,
        ),
        pytest.param("class Task: run = lambda self: 'old'", "row.run()", "[Task() for _ in range(4)]", "class Task has changed", marks=pytest.mark.nightly),
        pytest.param("os.system('rm -rf out; mkdir out')", "open(row, 'w')", "[f'out/{at}' for at in range(4)]", "/out is gone", marks=pytest.mark.nightly),
        pytest.param("open('part', 'w').write(str(os.getpid()))", "open(row['path'])", "[{'path': 'part'}] * 4", "part has changed", marks=pytest.mark.nightly),
        pytest.param(
            "CONFIG = {'prompt': 'text'}; open('text', 'w').write('old')", "open(CONFIG['prompt'])", "range(4)", "/text has changed", marks=pytest.mark.nightly
        ),
    ],
)
def test_only_a_result_that_equals_the_plain_one_is_verified(project, setup, effect, rows, said):
    project.write(f"""
        import joblib
        {setup}
        def visit(at, row):
            called(at)
            {effect}
        polarisd.resumable(joblib.Parallel(1), parallel=1)(joblib.delayed(visit)(*pair) for pair in enumerate({rows}))
    """)
    project.run(crash=2)
    if "'old'" in setup:
        project.edit("'old'", "'new'")
    last = project.run()
    assert said in last.stderr and ("Verified" in last.stderr) == (said == "Verified"), last


LAZY = """
class Late:
    def __mul__(self, factor): return 10 * factor

def double(row):
    return row * 2

with polarisd.resumable(multiprocessing.pool.ThreadPool(1), buffersize=1) as pool:
    print(pool.map(double, [int(os.environ.get("FIRST", 0)), 1, 2, Late()]))
sys.exit(1)
"""


@pytest.mark.nightly
def test_a_lazy_call_stops_at_a_changed_class_of_a_later_row_and_names_a_new_first_row(project):
    project.write(LAZY)
    project.run()
    same = project.run().stderr
    assert "Verified" in same and "first row" not in same
    project.edit("10 * factor", "20 * factor")
    assert "class Late has changed" in project.run().stderr
    assert "did not have the first row" in project.run(FIRST="7").stderr


@pytest.mark.nightly
def test_a_change_of_one_row_among_many_is_noticed(project):
    project.write("""
def check(row):
    if row["id"] == 15_555:
        row["is_bad"] = True

with polarisd.resumable(multiprocessing.pool.ThreadPool(2)) as pool:
    pool.map(check, [{"id": id} for id in range(20_000)], 100)
sys.exit(1)
""")
    project.run()
    assert "the function changes rows" in project.run().stderr
