"""What the node learns about the files in rows and answers, and about a function that reads the command line."""

import pathlib
import sys

import pytest
from polarisd._leaves import LeafSearch
from polarisd._resumable import mentions


def test_a_function_reads_the_command_line_through_its_helpers():
    def language():
        return [sys.argv[at] for at in [1]]

    assert mentions.reads_arguments(lambda row: language())
    assert not mentions.reads_arguments(lambda row: sys.stdout)


def test_paths_are_found_within_an_answer():
    assert LeafSearch().paths(5, [1, "no path", {"parts": [pathlib.Path("/out/a")]}]) == [(7, "/out/a")]


def test_a_repaired_file_needs_no_choice_and_an_overwritten_one_does(project):
    project.write("""
        def read(number):
            called(number)
            int(open(f"scans/{number}.txt").read())
            return f"part{number}"
        list(polarisd.resumable(ThreadPoolExecutor(1), parallel=1).map(read, range(2)))
    """)
    (project.folder / "scans").mkdir()
    for number, text in enumerate(["1", "broken"]):
        (project.folder / f"scans/{number}.txt").write_text(text)
    project.run()
    for name in ("scans/1.txt", "part0"):
        (project.folder / name).write_text("2")
    refused = project.run()
    assert (refused.code, refused.calls) == (1, []) and "/part0, which was overwritten" in refused.stderr, refused
    last = project.run(POLARIS_RERUN="amend")
    assert (last.code, last.calls) == (0, ["1"]), last


@pytest.mark.parametrize("buffersize", [None, 1])
def test_no_answer_is_delivered_whose_file_was_overwritten(project, buffersize):
    project.write(f"""
        def speak(at):
            with open(f"part{{at}}", "w") as part:
                part.write("a")
            return part.name
        for name in polarisd.resumable(ThreadPoolExecutor(1), buffersize={buffersize}).map(speak, range(2)):
            print(open(name).read(), end="")
        sys.exit(3)
    """)
    project.run()
    replayed = project.run()
    assert (replayed.code, replayed.stdout) == (3, "aa"), replayed
    (project.folder / "part0").write_text("b")
    refused = project.run()
    assert (refused.code, refused.stdout) == (1, "") and "/part0, which was overwritten" in refused.stderr, refused
