"""Restarts that continue although a file differs."""

import shutil

import pytest
from test_stale_answers import LOOP, MAP, ONCE, SCRIPT, last_line, nightly

ARGS = 'import argparse\nargs = argparse.Namespace(model="small", out=sys.argv[1])'


def test_the_output_that_the_loop_writes_is_no_file_of_the_function(project):
    project.write(f"""
{ARGS}

def ask(row):
    called(row)
    return f"{{args.model}} {{row}}"

with open(args.out, "w") as out, polarisd.resumable(ThreadPoolExecutor(1), parallel=1) as executor:
    for answer in executor.map(ask, range(3)):
        print(answer, file=out, flush=True)
    assert "fails".upper() not in os.environ
""")
    project.run("answers.txt", FAILS="1")
    second = project.run("answers.txt")
    assert (second.code, second.calls) == (0, []) and "Verified" in last_line(second), second
    assert (project.folder / "answers.txt").read_text() == "small 0\nsmall 1\nsmall 2\n"


@pytest.mark.nightly
def test_the_outputs_of_a_killed_container_are_no_edits(project):
    project.write("""
from pathlib import Path
DATA = Path("data")

def is_stored(path):
    seen = [json.load(open(one)) for one in glob.glob(".polaris/runs/*/seen.json")]
    return any(one["active"]["time"][1] > path.stat().st_ctime * 1000 + 1 for one in seen if "active" in one)

def clean(row):
    while row == 2 and not is_stored(DATA / "clean" / "1"):
        time.sleep(0.02)
    called(row)
    (DATA / "clean" / str(row)).write_text((DATA / "raw").read_text())

list(polarisd.resumable(ThreadPoolExecutor(1), parallel=1).map(clean, range(4)))
""")
    (project.folder / "data/clean").mkdir(parents=True)
    (project.folder / "data/raw").write_text("text")
    project.run(crash="2 leased node")
    second = project.run()
    assert (second.code, second.calls) == (0, ["2", "3"]) and "data/" not in second.stderr, second


@pytest.mark.nightly
@pytest.mark.parametrize("path", ['"data/rates.txt"', 'os.path.join("data", "rates.txt")'])
def test_an_input_that_is_edited_right_after_such_a_kill_still_counts(project, path):
    call = LOOP.replace("work,", "slow,")
    top = """
def slow(row):
    while row == 2 and not glob.glob(".polaris/runs/*/seen.json"):
        time.sleep(0.02)
    return work(row)
"""
    project.write(SCRIPT.format(call=call, top=top, answer=f"open({path}).read()"))
    (project.folder / "data").mkdir()
    (project.folder / "data/rates.txt").write_text("old")
    project.run(crash="2 leased node")
    (project.folder / "data/rates.txt").write_text("newer")
    second = project.run()
    assert (second.code, second.calls) == (1, []) and "rates.txt has changed" in second.stderr, second


@pytest.mark.nightly
def test_the_temporary_files_of_a_tool_do_not_restart_a_requeued_map(project, tmp_path_factory):
    project.write(SCRIPT.format(call=MAP, top="", answer='os.system("mktemp > /dev/null")'))
    for id, calls in ("700101", 3), ("700102", 0):
        scratch = tmp_path_factory.mktemp(id)
        ended = project.run(SLURM_JOB_ID=id, TMPDIR=str(scratch), FAILS="1")
        assert len(ended.calls) == calls, ended
        shutil.rmtree(scratch)
    assert "$TMPDIR" in last_line(ended), ended


@pytest.mark.nightly
def test_a_named_map_continues_after_its_files_were_collected(project):
    call = MAP.replace("options", "run_name='rows', options")
    project.write(SCRIPT.format(call=call, top=ARGS + "\nROWS = range(len(args.out))", answer='open(f"{row}.txt", "w").write(args.model)'))
    project.run("ab")
    for name in "0.txt", "1.txt":
        (project.folder / name).unlink()
    second = project.run("abc")
    assert (second.code, second.calls) == (0, ["2"]) and "args.out" in last_line(second), second


@pytest.mark.parametrize("call", [MAP])
def test_an_emptied_log_is_named_and_never_counts(project, call):
    project.write(SCRIPT.format(call=f'open("returns.log", "w") and {call}', top="", answer='open("returns.log", "a").write("r")'))
    project.run(FAILS="1")
    second = project.run()
    assert second.calls == [] and "what earlier rows wrote to" in last_line(second) and "returns.log" in last_line(second), second


@pytest.mark.parametrize(("call", "calls"), [nightly(LOOP, 0), nightly(MAP, 0), nightly(ONCE, 0)])
def test_a_key_that_was_a_test_key_in_capitals_is_no_renewal(project, call, calls):
    project.write(SCRIPT.format(call=call, top='API_KEY = os.environ["PAY_API_KEY"]', answer="len(API_KEY)"))
    project.run(PAY_API_KEY="PAYSECK_TEST-" + "0a" * 16, BAD="2")
    live = project.run(PAY_API_KEY="PAYSECK-" + "1b" * 16)
    assert len(live.calls) == calls and "changed" in live.stderr, live
