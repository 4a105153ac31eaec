"""What the node learns about the files in rows and answers, and about a function that reads the command line."""

import pathlib
import sys

from polarisd._leaves import LeafSearch
from polarisd._resumable import mentions


def test_a_function_reads_the_command_line_through_its_helpers():
    def language():
        return [sys.argv[at] for at in [1]]

    assert mentions.reads_arguments(lambda row: language())
    assert not mentions.reads_arguments(lambda row: sys.stdout)


def test_paths_are_found_within_an_answer():
    assert LeafSearch().paths(5, [1, "no path", {"parts": [pathlib.Path("/out/a")]}]) == [(7, "/out/a")]


def test_a_repaired_file_needs_no_choice_and_an_overwritten_one_is_named(project):
    project.write("""
        def read(number):
            called(number)
            int(open(f"scans/{number}.txt").read())
            return f"part{number}", [[["deep"]]]
        list(polarisd.resumable(ThreadPoolExecutor(1), parallel=1).map(read, range(2)))
    """)
    (project.folder / "scans").mkdir()
    for number, text in enumerate(["1", "broken"]):
        (project.folder / f"scans/{number}.txt").write_text(text)
    project.run()
    for name in ("scans/1.txt", "part0"):
        (project.folder / name).write_text("2")
    last = project.run()
    assert (last.code, last.calls) == (0, ["1"]) and "/part0, which was overwritten" in last.stderr, last
    assert "not compared: files that answers name, beyond 3 levels" in last.stderr, last
