"""What a stop, a dead process or a lost node leaves, and which call gets it."""

import json
import subprocess

import pytest


def test_a_row_that_returns_after_a_stop_signal_runs_again(project):
    project.write("""
        def convert(row):
            called(row)
            if row == 2 and os.environ.get("stop".upper()):
                signal.raise_signal(signal.SIGTERM)
                return "cut off"
            return row
        signal.signal(signal.SIGTERM, lambda *_: None)
        print(list(polarisd.resumable(ThreadPoolExecutor(1), parallel=1).map(convert, range(3))))
        sys.exit(1)
    """)
    first, last = project.run(STOP="yes"), project.run()
    assert (first.stdout, last.stdout, last.calls) == ("[0, 1, 'cut off']", "[0, 1, 2]", ["2"]), (first, last)


def test_what_a_done_row_has_written_to_an_open_file_survives_a_kill(project):
    project.write("""
        import csv
        with open("out.csv", "a") as out:
            writer = csv.writer(out)
            list(polarisd.resumable(ThreadPoolExecutor(1), parallel=1).map(lambda row: called(row) or writer.writerow([row]), range(5)))
    """)
    project.run(crash=3)
    assert project.run().calls == ["3", "4"]
    assert (project.folder / "out.csv").read_text().split() == list("01234")


@pytest.mark.parametrize("buffersize", [None, pytest.param(6, marks=pytest.mark.nightly)])
def test_a_row_that_crashes_its_process_is_named_and_the_others_run(project, buffersize):
    project.write(f"""
        def parse(name):
            if name == "scan-5":
                os._exit(1)
            called(name)
        with polarisd.resumable(ProcessPoolExecutor(2), return_exceptions=True, buffersize={buffersize}) as pool:
            list(pool.map(parse, [f"scan-{{at}}" for at in range(30)]))
    """)
    runs = [project.run() for _ in range(3)]
    assert "died during row 5 ('scan-5',)." in runs[1].stderr, runs
    assert len({row for run in runs for row in run.calls}) == 29, runs


@pytest.mark.parametrize("delivery", [pytest.param("at-least-once", marks=pytest.mark.nightly), "at-most-once"])
def test_only_an_at_most_once_loop_stops_when_its_node_is_lost(project, delivery):
    project.write(f"""
        def visit(row):
            called(row)
            if row == 1:
                os.kill(json.load(open(glob.glob(".polaris/runs/*/script.json")[0]))["node"]["pid"], signal.SIGKILL)
            return row
        pool = polarisd.resumable(multiprocessing.pool.ThreadPool(1), delivery={delivery!r}, progress=True)
        print(pool.map(visit, range(4)), pool.map(abs, [-1]))
    """)
    ended = project.run()
    expected = ("[0, 1, 2, 3] [1]", 4, True) if delivery == "at-least-once" else ("", 2, False)
    assert (ended.stdout, len(ended.calls), "Not recorded" in ended.stderr) == expected and "Verified" not in ended.stderr, ended


@pytest.mark.nightly
def test_another_variable_needs_amend_and_gets_no_finished_answers(project):
    project.write("""
        def ask(row):
            called(row)
            return os.environ.get("MODEL", "a")
        print("".join(polarisd.resumable(ThreadPoolExecutor(1), parallel=1).map(ask, range(4))))
        sys.exit(1)
    """)
    project.run(crash=2)
    amended, other = project.run(MODEL="b", POLARIS_RERUN="amend"), project.run(MODEL="c")
    assert amended.stdout == "aabb" and "another $MODEL" in amended.stderr, amended
    assert other.stdout == "cccc" and "another $MODEL" in other.stderr, other


@pytest.mark.nightly
def test_a_client_in_the_rows_counts_by_its_settings_and_not_by_its_state(project):
    (project.folder / "site-packages").mkdir()
    (project.folder / "site-packages/service.py").write_text(
        "import threading, time\nclass Client:\n def __init__(self, language):\n"
        "  self._language, self.lock, self.used_at = language, threading.Lock(), time.time()\n"
    )
    project.write("""
        sys.path.append("site-packages")
        import itertools, service
        def translate(row, client):
            called(f"{client._language}{row}")
            client.used_at = time.time()
            return client._language
        for language in os.environ["LANGUAGES"].split():
            print(*polarisd.resumable(ThreadPoolExecutor(1), parallel=1).map(translate, range(3), itertools.repeat(service.Client(language))))
    """)
    project.run(crash="fr2", LANGUAGES="de fr")
    last = project.run(LANGUAGES="fr")
    assert (last.stdout, last.calls, last.repeated_at_most) == ("fr fr fr", ["fr2"], 1), last


@pytest.mark.nightly
def test_lazy_calls_find_their_rows_when_the_script_skips_an_input(project):
    project.write("""
        pool = polarisd.resumable(multiprocessing.pool.ThreadPool(1), parallel=1, buffersize=2)
        for start in json.loads(os.environ["STARTS"]):
            rows = range(start, start + 6)
            print([answer for _, answer in zip(rows, pool.imap(lambda row: called(row) or -row, rows))])
    """)
    project.run(crash=14, STARTS="[0, 10]")
    last = project.run(STARTS="[10]")
    assert (last.stdout, last.calls, project.has_record) == ("[-10, -11, -12, -13, -14, -15]", ["14", "15"], False), last


@pytest.mark.nightly
def test_a_lazy_call_does_not_replay_a_row_whose_file_was_edited(project):
    project.write("""print(list(polarisd.resumable(ThreadPoolExecutor(1), name="read", buffersize=1).map(lambda path: open(path).read(), "ab")))""")
    for name in "ab":
        (project.folder / name).write_text("old")
    project.run()
    (project.folder / "b").write_text("new")
    for refused in (project.run(), project.run()):
        assert refused.code == 1 and "/b has changed since" in refused.stderr, refused


def test_the_job_of_a_loop_has_its_outcomes(project):
    project.write("polarisd.resumable(multiprocessing.pool.ThreadPool(1), parallel=1).map(lambda row: called(row) or 1 / (row - 4), range(6))")
    project.run(crash=2)
    project.run()
    listed = subprocess.run(["polaris", "job", "list", "--output", "json"], cwd=project.folder, check=True, capture_output=True).stdout
    progress = json.loads(listed)["jobs"][0]["progress"]
    assert [progress[field] for field in ("total", "done", "failed", "reexecuted")] == [6, 5, 1, 1]


@pytest.mark.parametrize("stop", ["claimed", pytest.param("queued", marks=pytest.mark.nightly)])
def test_an_at_most_once_row_that_never_started_runs_next_time(project, stop):
    project.write("""
        import threading
        from polarisd._resumable import dispatcher, recorder
        stop, receive, gate = os.environ["STOP"], recorder.Recorder.receive, threading.Event()
        def receive_late(self, message, body):
            self.is_stopped |= stop == "claimed" and message.get("claimed", 0) > 0
            receive(self, message, body)
        recorder.Recorder.receive = receive_late
        executor = ThreadPoolExecutor(1)
        if stop:
            executor.submit(gate.wait)
        pool = polarisd.resumable(executor, delivery="at-most-once", progress=True)
        answers = pool.map(called, range(3))
        for one in list(dispatcher.active) if stop else ():
            one.call.stop()
            one.thread.join()
        gate.set()
        list(answers)
    """)
    first, last = project.run(STOP=stop), project.run(STOP="")
    assert (first.calls, "0 of 3 points done, 3 left" in first.stderr) == ([], True), first
    assert (last.calls, last.repeated_at_most) == (["0", "1", "2"], 0), last


MAILS = """
def send(subject, row):
    called(row)
pool = polarisd.resumable(multiprocessing.pool.ThreadPool(1), delivery="at-most-once", return_exceptions=True, buffersize=json.loads(os.environ["SIZE"]))
for start, subject in json.loads(os.environ["LISTS"]):
    pool.map(functools.partial(send, subject), range(start, start + 3))
"""


@pytest.mark.parametrize(
    ("sizes", "subjects", "lists", "rerun", "calls"),
    [
        (("null", "2"), "aa", [[10, "a"]], "", ["12"]),
        pytest.param(("2", "null"), "aa", [[0, "a"], [10, "a"]], "amend", ["12"], marks=pytest.mark.nightly),
        pytest.param(("2", "2"), "ab", [[0, "a"], [10, "fixed"]], "", [], marks=pytest.mark.nightly),
    ],
)
def test_no_mail_is_sent_twice_when_buffersize_or_a_value_changes(project, sizes, subjects, lists, rerun, calls):
    project.write(MAILS)
    project.run(crash=11, SIZE=sizes[0], LISTS=json.dumps(list(zip([0, 10], subjects))))
    last = project.run(SIZE=sizes[1], LISTS=json.dumps(lists), POLARIS_RERUN=rerun)
    assert (last.calls, "Nothing ran" in last.stderr) == (calls, not calls), last


@pytest.mark.nightly
def test_ctrl_c_during_a_lazy_replay_lets_no_done_row_run(project):
    project.write("""
        def load(row):
            if row == 2 and os.environ.get("stop".upper()):
                raise KeyboardInterrupt
        class Receipt(int):
            __reduce__ = lambda self: (load, (int(self),))
        pool = polarisd.resumable(multiprocessing.pool.ThreadPool(1), name="mails", buffersize=9)
        try:
            list(pool.imap(lambda row: called(row) or Receipt(row), range(6)))
        finally:
            pool.close()
            pool.join()
    """)
    first, last = project.run(), project.run(STOP="yes")
    assert (len(first.calls), last.calls) == (6, []) and "KeyboardInterrupt" in last.stderr, last
