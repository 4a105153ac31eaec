"""What a function reads through inner imports, computed names and the fields of imported objects."""

from __future__ import annotations

import decimal
import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import polarisd
import pytest
from polarisd.callee import _settings

HEAD = """
import json, os
from polarisd._resumable.digests import Digester
from polarisd._resumable.identity import Identity
from polarisd.callee._differences import checksums, plain_values
from polarisd.code._reach import Reach
settings = lambda: Identity(ask, Digester(), (None, ())).fields["settings"]
sums = lambda: checksums(plain_values(ask, Reach(ask, is_pickled=False), "."))
"""


def evaluate(folder: Path, source: str, expression: str, **variables: str) -> Any:
    environment = {**os.environ, "PYTHONPATH": str(Path(polarisd.__file__).parents[1]), **variables}
    program = f"{HEAD}{source}\nprint(json.dumps({expression}))"
    return json.loads(subprocess.check_output([sys.executable, "-B", "-c", program], cwd=folder, env=environment))


def test_an_inner_import_counts_whether_or_not_it_is_loaded(tmp_path: Path) -> None:
    (tmp_path / "app").mkdir()
    (tmp_path / "app/prompts.py").write_text("import os\nfrom .words import WORD\nMODEL = os.getenv('APP_MODEL')")
    (tmp_path / "app/words.py").write_text("WORD = 'old'")
    source = "def ask(row):\n    import csv\n    from app import prompts\n    return prompts.WORD"
    before, _, loaded = evaluate(tmp_path, source, "[settings(), ask(0), settings()]", APP_MODEL="big")
    assert before == loaded
    assert [name for name in before if name.startswith(("module", "$"))] == ["module app.prompts", "module app.words"]
    (tmp_path / "app/words.py").write_text("WORD = 'new'")
    after = evaluate(tmp_path, source, "settings()", APP_MODEL="small")
    assert [name for name in before if before[name] != after[name]] == ["module app.words", "variable APP_MODEL"]


def test_a_variable_with_a_computed_name_is_a_setting(tmp_path: Path) -> None:
    source = "VENDOR = 'acme'\ndef ask(row): return os.getenv(f'{VENDOR.upper()}_MODEL')"
    found = evaluate(tmp_path, source, "settings()", ACME_MODEL="big", OTHER_MODEL="small")
    assert (found["variable ACME_MODEL"], found["set of variables"]) == ("big", "ACME_MODEL")
    assert evaluate(tmp_path, source, "settings()")["set of variables"] == ""


def test_checksums_cover_the_configuration_of_an_object_but_no_cache_or_counter(tmp_path: Path) -> None:
    source = """
class Speller:
    lang, unread, calls, cache = "auto", 0, 0, {}
    def choose(self, lang): self.lang = self.unread = lang
    def check(self, row):
        self.calls += 1
        self.cache[row] = self.lang
speller = Speller()
def ask(row): return speller.check(row)
"""
    before, _, after = evaluate(tmp_path, source, "[sums(), speller.choose('en'), sums()]")
    assert list(before) == list(after) == ["speller.lang"]
    assert before != after


TRANSLATOR = """
class Translator:
    def __init__(self): self.lang, self.options, self.greeted = "auto", {}, False
    def set(self, lang): self.lang = lang
    def tune(self, key, value): self.options[key] = value
    def greet(self): self.greeted = True
    def run(self): return self.lang, self.options
translator = Translator()
"""
CONFIGURED = """
import importlib, sys, service
from polarisd.code._prepared import Reach, _entry_of
from service import translator
def ask(row): return translator.run()
def setup(): translator.tune("tone", "formal")
def on_worker():
    _, source = _entry_of(sys.modules[__name__], "ask", Reach(ask, is_pickled=False), True)
    importlib.reload(service)
    exec(source + b"print(*ask(0), translator.greeted, end=' ')", {})
    print(source.count(b" = "))
translator.greet()
on_worker()
translator.set("en")
setup()
on_worker()
"""


def test_a_worker_gets_the_fields_that_the_script_has_set_and_repeats_no_call(tmp_path: Path) -> None:
    (tmp_path / "service.py").write_text(TRANSLATOR)
    (tmp_path / "main.py").write_text(CONFIGURED)
    assert subprocess.check_output([sys.executable, "main.py"], cwd=tmp_path, text=True) == "auto {} False 0\nen {'tone': 'formal'} False 2\n"


def test_a_field_that_cannot_be_sent_gets_a_warning_and_no_refusal(tmp_path: Path) -> None:
    (tmp_path / "service.py").write_text(TRANSLATOR)
    (tmp_path / "main.py").write_text(CONFIGURED.replace('set("en")', 'set(__import__("hashlib").md5())'))
    ran = subprocess.run([sys.executable, "main.py"], cwd=tmp_path, text=True, capture_output=True, check=True)
    assert ran.stdout.endswith("auto {'tone': 'formal'} False 1\n")
    assert "translator.lang, which cannot be sent" in ran.stderr


def test_a_changed_default_context_is_sent_to_workers(monkeypatch: pytest.MonkeyPatch) -> None:
    assert list(_settings.of_thread()) == []
    monkeypatch.setattr(decimal.DefaultContext, "prec", 4)
    with decimal.localcontext(decimal.Context()):
        assert [arguments[0].prec for _, _, arguments, _ in _settings.of_thread()] == [4]
