"""Restarts that differ only in what cannot change an answer."""

import json

import pytest

TOKENS = "a1" * 16, "b2" * 16
IDS = "483920175", "483920176"
SCRIPT = """
CONFIG = {{"headers": {{"Authorization": "Bearer " + open("token").read()}}, "threads": os.getpid()}}
JOB = os.environ.get("SLURM_JOB_ID", "")

def export(row):
    called(row)
    print(JOB, len(CONFIG["headers"]), file=sys.stderr)
    assert row != int(os.environ.get("bad".upper(), -1))
    return {answer}

print(list({call}))
sys.exit(1)
"""
LOOP = "polarisd.resumable(ThreadPoolExecutor(1), parallel=1).map(export, range(3))"
MAP = "polarisd.map(export, range(3), processes=1, options={'maxAttempts': 1}, return_exceptions=True)"
NAMED = MAP.replace("processes", "run_name='rows', processes")
PICKLED = NAMED.replace("export", "lambda row: export(row)")


def nightly(*values):
    return pytest.param(*values, marks=pytest.mark.nightly)


def run(project, token, **variables):
    (project.folder / "token").write_text(token)
    return project.run(**variables)


@pytest.mark.parametrize("call", [LOOP, nightly(MAP), nightly(NAMED), nightly(PICKLED)])
def test_a_requeued_job_continues_with_a_new_token_and_no_other_account_gets_its_answers(project, call):
    project.write(SCRIPT.format(answer="row", call=call))
    run(project, TOKENS[0], SLURM_JOB_ID=IDS[0], BAD="2")
    second = run(project, TOKENS[1], SLURM_JOB_ID=IDS[1])
    assert (second.stdout, second.calls, "Mixed" in second.stderr) == ("[0, 1, 2]", ["2"], False), second
    assert "earlier answers had another credential" in second.stderr.split("polaris: ")[-1], second
    assert all(name in second.stderr.split("polaris: ")[-1] for name in ("CONFIG.headers", "CONFIG.threads", "JOB")), second
    other = run(project, "c3" * 16, SLURM_JOB_ID=IDS[1])
    assert len(other.calls) == 3 or (other.stdout == "" and "changed" in other.stderr), other


@pytest.mark.nightly
@pytest.mark.parametrize("call", [LOOP, MAP])
def test_a_login_to_another_account_is_no_renewal(project, call):
    project.write('USER = os.environ["CRM_USER"]' + SCRIPT.format(answer="row", call=call))
    run(project, TOKENS[0], CRM_USER="ann", BAD="2")
    other = run(project, TOKENS[1], CRM_USER="bob")
    assert other.calls == [] and "changed" in other.stderr, other


@pytest.mark.parametrize(("size", "calls"), [(1, ["2"]), nightly(2, [])])
def test_a_key_may_be_renewed_in_an_opened_file_if_the_rest_is_equal(project, size, calls):
    project.write(f"""
import json
KEY = {{"api_key": json.load(open("token"))["api_key"]}}

def export(row):
    called(row)
    assert row < 2 or KEY["api_key"][0] == "b"
    return row

if __name__ == "__main__":
    print(list({MAP}))
""")
    run(project, json.dumps({"api_key": TOKENS[0], "size": 1}))
    second = run(project, json.dumps({"api_key": TOKENS[1], "size": size}))
    assert (second.stdout, sorted(second.calls), "warning" in second.stderr) == ("[0, 1, 2]" if calls else "", calls, False), second


@pytest.mark.parametrize(("removed", "stdout"), [("c", "[1, 2]"), nightly("bc", "")])
def test_a_file_may_be_removed_together_with_its_failed_row(project, removed, stdout):
    project.write(f"""
def export(row):
    called(row)
    return int(open(row).read())

if __name__ == "__main__":
    print(list({MAP.replace("range(3)", "list(os.environ['ROWS'])")}))
""")
    for name, text in zip("abc", "12x"):
        (project.folder / name).write_text(text)
    project.run(ROWS="abc")
    for name in removed:
        (project.folder / name).unlink()
    second = project.run(ROWS="ab")
    assert (second.calls, second.stdout) == ([], stdout), second


@pytest.mark.parametrize(
    ("call", "answer", "is_kept"),
    [
        (LOOP, "int(JOB)", False),
        nightly(MAP, "int(JOB)", False),
        *(
            nightly(call, answer, is_kept)
            for call in (LOOP, MAP)
            for answer, is_kept in [
                ("bool(os.environ['TMPDIR'])", True),
                ("os.makedirs(f'out/{JOB}/{row}')", False),
                ("os.system('touch $TMPDIR/part') + bool(os.environ['TMPDIR'])", False),
            ]
        ),
    ],
)
def test_a_finished_map_is_kept_unless_it_has_used_the_id_or_the_scratch_folder(project, tmp_path_factory, call, answer, is_kept):
    project.write(SCRIPT.format(answer=answer, call=call))
    first, second = (run(project, TOKENS[0], SLURM_JOB_ID=id, TMPDIR=str(tmp_path_factory.mktemp("scratch"))) for id in IDS)
    assert len(first.calls) == 3, first
    assert (second.stdout == first.stdout and second.calls == []) == is_kept, second


MOVABLE = """
HERE, VENDOR = os.path.dirname(os.path.abspath(__file__)), "ACME"

def export(row):
    called(row)
    assert row != int(os.environ.get("bad".upper(), -1))
    return open(os.path.join(HERE, "prefix")).read() + {answer}

if __name__ == "__main__":
    print(*{call})
"""


def move(project):
    former = project.folder
    project.folder = former.rename(f"{former}-moved")
    # Otherwise pytest would give this name to the next test.
    former.mkdir()


@pytest.mark.parametrize("call", [MAP, nightly(PICKLED.replace("run_name", "name"))])
def test_a_moved_map_continues_until_a_variable_with_a_computed_name_changes(project, call):
    project.write(MOVABLE.format(answer='os.environ[f"{VENDOR}_MODEL"]', call=call))
    (project.folder / "prefix").write_text("-")
    project.run(ACME_MODEL="a", BAD="2")
    move(project)
    ends = [project.run(ACME_MODEL=model) for model in "ab"]
    assert [(one.stdout, len(one.calls)) for one in ends] == [("-a -a -a", 1), ("-b -b -b", 3)], ends


@pytest.mark.nightly
@pytest.mark.parametrize(("answer", "bad", "calls"), [("HERE", "2", 0), ("''", "-1", 3)])
def test_a_moved_map_is_refused_if_an_answer_has_its_path_and_runs_anew_if_it_was_finished(project, answer, bad, calls):
    project.write(MOVABLE.format(answer=answer, call=PICKLED.replace("run_name", "name")))
    (project.folder / "prefix").write_text("-")
    project.run(BAD=bad)
    move(project)
    moved = project.run()
    assert (len(moved.calls), moved.code == 0) == (calls, calls > 0), moved
