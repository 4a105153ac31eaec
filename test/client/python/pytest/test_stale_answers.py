"""Restarts after which an earlier answer would be wrong."""

import os
import shutil

import pytest

LOOP = "polarisd.resumable(ThreadPoolExecutor(1), parallel=1).map(work, ROWS)"
MAP = "polarisd.map(work, ROWS, processes=1, options={'maxAttempts': 1})"
ONCE = MAP.replace("'maxAttempts': 1", "'delivery': 'at-most-once'")
SCRIPT = """
ROWS = range(3)
{top}

def work(row):
    called(row)
    assert row != int(os.environ.get("bad".upper(), -1))
    return {answer}

if __name__ == "__main__":
    print(*{call})
    if os.environ.get("fails".upper()):
        raise OSError("the script is stopped")
"""
NIGHTLY = {"top": 'CONFIG = {"price": "price".upper(), "out": sys.argv[1]}', "answer": 'os.environ[CONFIG["price"]]'}


def nightly(*values):
    return pytest.param(*values, marks=pytest.mark.nightly)


def last_line(ended):
    return [line for line in ended.stderr.splitlines() if line.startswith("polaris: ")][-1]


def test_a_map_runs_anew_once_a_script_has_ended_well_with_its_answers(project):
    project.write(SCRIPT.format(call=MAP, **NIGHTLY))
    project.run("monday", PRICE="1", FAILS="1")
    restart = project.run("restart", PRICE="1")
    assert (restart.calls, last_line(restart)) == ([], "polaris: work: earlier answers had another CONFIG.out"), restart
    tuesday = project.run("restart", PRICE="2")
    assert (tuesday.stdout, tuesday.stderr) == ("2 2 2", ""), tuesday


@pytest.mark.nightly
def test_a_tolerated_row_is_retried_by_the_same_call_and_keeps_no_answers_for_the_next_night(project):
    project.write(SCRIPT.format(call=MAP.replace("options", "return_exceptions=True, options"), **NIGHTLY))
    project.run("monday", PRICE="1", BAD="2")
    assert project.run("monday", PRICE="1", BAD="2").calls == ["2"]
    tuesday = project.run("tuesday", PRICE="2")
    assert tuesday.stdout == "2 2 2" and "CONFIG.out has changed" in last_line(tuesday), tuesday


@pytest.mark.nightly
@pytest.mark.parametrize(("call", "stdout", "said"), [(ONCE, "", "run_name"), (MAP.replace("options", "run_name='prices', options"), "1 1 1", "CONFIG.out")])
def test_only_unnamed_work_without_effects_runs_again(project, call, stdout, said):
    project.write(SCRIPT.format(call=call, **NIGHTLY))
    project.run("monday", PRICE="1")
    tuesday = project.run("tuesday", PRICE="2")
    assert (tuesday.stdout, tuesday.calls) == (stdout, []) and said in tuesday.stderr, tuesday


@pytest.mark.nightly
def test_a_script_that_never_ends_gets_new_answers_for_each_night(project):
    project.write(SCRIPT.format(call=MAP, **NIGHTLY) + f"""
    CONFIG["out"], os.environ["price".upper()] = "tuesday", "2"
    print(*{MAP})
""")
    assert project.run("monday", PRICE="1").stdout == "1 1 1\n2 2 2"


@pytest.mark.parametrize("call", [nightly(LOOP), MAP])
def test_a_token_of_a_model_counts_and_a_renewed_one_is_named(project, call):
    project.write(SCRIPT.format(call=call, top="", answer='os.environ["EOS_TOKEN"] * bool(os.environ["HF_TOKEN"])'))
    project.run(EOS_TOKEN="</s>", HF_TOKEN="hf_aBcD" * 4, FAILS="1")
    renewed = project.run(EOS_TOKEN="</s>", HF_TOKEN="hf_eFgH" * 4, FAILS="1")
    assert renewed.calls == [] and "$HF_TOKEN" in last_line(renewed) and "hf_" not in renewed.stderr, renewed
    assert project.run(EOS_TOKEN="<end>", HF_TOKEN="hf_eFgH" * 4).stdout == "<end> <end> <end>"


@pytest.mark.parametrize(("call", "calls"), [(LOOP, 0), nightly(MAP, 0), nightly(ONCE, 0)])
@pytest.mark.parametrize("top", ['json.api_key = os.environ["stripe".upper()]', nightly('json.use = lambda key=os.environ["STRIPE"]: key')])
def test_a_key_that_only_a_library_has_may_not_go_from_test_to_live(project, call, calls, top):
    project.write(SCRIPT.format(call=call, top=top, answer="json.dumps(row)"))
    project.run(STRIPE="sk_test_" + "a1" * 12, BAD="2")
    live = project.run(STRIPE="sk_live_" + "b2" * 12)
    assert len(live.calls) == calls and "changed" in live.stderr and "b2b2" not in live.stderr, live


@pytest.mark.nightly
@pytest.mark.parametrize("call", [LOOP, MAP])
def test_another_key_in_a_library_is_named(project, call):
    project.write(SCRIPT.format(call=call, top='json.api_key = os.environ["stripe".upper()]', answer="json.dumps(row)"))
    project.run(STRIPE="sk_live_" + "a1" * 12, BAD="2")
    assert "json.api_key" in last_line(project.run(STRIPE="sk_live_" + "b2" * 12))


@pytest.mark.nightly
@pytest.mark.parametrize("call", [LOOP, MAP])
def test_a_variable_between_a_prefix_and_a_suffix_counts(project, call):
    project.write(SCRIPT.format(call=call, top="", answer='os.environ.get(f"EVAL_{row}_MODEL", "small")'))
    project.run(FAILS="1")
    assert project.run(EVAL_1_MODEL="large").stdout == "small large small"


def test_an_unfinished_map_whose_files_are_gone_needs_amend(project):
    call = MAP.replace("options", "amend='amend' in sys.argv, options")
    project.write(SCRIPT.format(call=call, top="", answer='open(f"{row}.json", "w").write("x")'))
    project.run(BAD="2")
    assert project.run(BAD="2").calls == ["2"]
    (project.folder / "0.json").unlink()
    refused = project.run()
    assert refused.calls == [] and "what they wrote to 0.json is gone; nothing ran. Pass amend=True" in refused.stderr, refused
    assert project.run("amend").calls == ["2"]


@pytest.mark.parametrize(
    ("name", "more", "calls"),
    [("log_returns.csv", "", []), nightly("out", "run_name='rows', ", []), ("run.log", "", ["2"]), nightly("run.log", "run_name='rows', ", ["2"])],
)
def test_an_unfinished_map_is_refused_if_its_script_has_emptied_its_table_but_not_its_log(project, name, more, calls):
    call = f'open("{name}", "w") and ' + MAP.replace("options", f"{more}options")
    project.write(SCRIPT.format(call=call, top="", answer=f'os.write(os.open("{name}", os.O_WRONLY | os.O_APPEND), b"r")'))
    project.run(BAD="2")
    second = project.run()
    assert (second.calls, second.code == 0) == (calls, bool(calls)) and f"wrote to {name} is gone" in second.stderr, second


@pytest.mark.nightly
def test_a_key_in_a_field_causes_no_warning(project):
    (project.folder / "judge.py").write_text("class Judge:\n    def __init__(self):\n        self.api_key = 'a1' * 12\n")
    project.write(SCRIPT.format(call=MAP, top="from judge import Judge\njudge = Judge()", answer="len(judge.api_key)"))
    ended = project.run()
    assert (ended.stdout, ended.stderr) == ("24 24 24", ""), ended


@pytest.mark.nightly
def test_a_map_starts_over_once_its_scratch_folder_has_lost_the_files_of_its_rows(project, tmp_path_factory):
    scratch = tmp_path_factory.mktemp("scratch") / "pbs.5150[3].server"
    project.write(SCRIPT.format(call=MAP, top="", answer='open(f"{os.environ[\'TMPDIR\']}/{row}", "w").write("x")'))
    counts = []
    for is_emptied in (True, False, True):
        if is_emptied:
            shutil.rmtree(scratch, ignore_errors=True)
            scratch.mkdir()
        counts.append(len(project.run(PBS_JOBID="5150[3].server", TMPDIR=str(scratch), FAILS="1").calls))
    assert counts == [3, 0, 3]


@pytest.mark.nightly
@pytest.mark.parametrize("answer", ["open(row).read()", "os.popen(f'cat {row}').read()"])
def test_a_map_is_kept_in_a_copy_of_its_project_and_not_with_older_files(project, answer):
    project.write(SCRIPT.format(call=MAP.replace("options", "reuse=True, options"), top='ROWS = ["data/a"]', answer=answer))
    for folder, text in ("older", "3"), ("data", "2"):
        (project.folder / folder).mkdir()
        (project.folder / folder / "a").write_text(text)
        os.utime(project.folder / folder / "a", (1, 1))
    project.run()
    project.folder = shutil.copytree(project.folder, project.folder.with_name(f"{project.folder.name}-copy"))
    assert project.run().calls == []
    shutil.copytree((project.folder / "data").rename(project.folder / "packed"), project.folder / "data")
    assert project.run().calls == []
    (project.folder / "data").rename(project.folder / "newer")
    (project.folder / "older").rename(project.folder / "data")
    assert project.run().stdout == "3"
