"""What cannot change the answer of a function. It needs only the standard library, since each Python has other bytecode."""

import argparse
import base64
import functools
import http.client
import json
import os
import pathlib
import sqlite3
import sys
import tempfile
import threading
import time
import types
import urllib.request
from unittest import mock

from polarisd._resumable.digests import Digester
from polarisd._resumable.identity import Identity
from polarisd._resumable.mutations import Mutations
from polarisd.code import _normalized, _setup
from polarisd.code._credentials import is_credential, is_other_mode, key_mode_of
from polarisd.code._logs import is_log
from polarisd.code._masker import Masker


class Reader:
    def __init__(self, size):
        self.lang, self.size, self.found, self.client = "de", size, [], None

    def __call__(self, row):
        return [self.fetch(row) for _ in self.lang]

    def fetch(self, row):
        return self.fetch(row - 1) if row else self.lang.upper()

    def keep(self, row):
        self.found.append(row)

    def connect(self, row):
        self.client = self.client or http.client.HTTPConnection("crm")

    @property
    def double(self):
        return 2 * self.size


class Derived(Reader):
    def fetch(self, row):
        return self.lang, super().double


class Dynamic(Reader):
    def __getattr__(self, name):
        return self.size if name == "length" else object.__getattribute__(self, name)


class Client:
    """Stands for the client of a library."""

    __module__ = "http.client"

    def __init__(self, host="crm", hook=None):
        self.host, self.hook, self.lock, self.pool = host, hook, threading.Lock(), []


def using(value, make):
    return make(value)


def config_of(size):
    return {"lang": "de", "size": size}


def normalized_of(function):
    return Identity(function, Digester(), (None, None)).fields["normalized"]


def changed_by(function, collect=bool, rows=(0, 1)):
    digester = Digester()
    digester.find_clients(*rows)
    mutations = Mutations(Identity(function, digester, (None, None), rows[:1]), digester.clients, rows[0], is_in_process=True)
    for at, row in enumerate(rows):
        mutations.begins(at, [row])
        answer = function(row)
        mutations.ended(at, [row], set())
        collect(answer)
    return mutations.names(len(rows), is_last=True)


UNREAD = [
    lambda size: Reader(size),
    lambda size: Reader(size).fetch,
    lambda size: functools.partial(lambda reader, row: reader.lang, Reader(size)),
    lambda size: functools.partial(lambda row, args: (row, args.lang), args=argparse.Namespace(**config_of(size))),
    lambda size: using({"inner": config_of(size)}, lambda outer: lambda row: outer["inner"]["lang"]),
    lambda size: using(config_of(size), lambda config: lambda row: (config.get("lang"), config.get("rate", 1))),
    lambda size: using(Reader(size), lambda reader: using(Client(), lambda client: lambda row: (reader.lang, client))),
]
READ = [
    lambda size: using(("API_KEY", f"large-model-2024-0{size}"), lambda pair: lambda row: pair),
    lambda size: Derived(size).fetch,
    lambda size: functools.partial(lambda reader, row: (reader, row, reader.lang), Reader(size)),
    lambda size: functools.partial(lambda *args: args[0].size, Reader(size)),
    lambda size: using(argparse.Namespace(size=size), lambda args: lambda row: args.size),
    lambda size: using(Dynamic(size), lambda reader: lambda row: reader.length),
    lambda size: using(Reader(size), lambda reader: lambda row: reader.double),
    lambda size: using(Reader(size), lambda reader: lambda row: (reader.lang, getattr(reader, row))),
    lambda size: using(Reader(size), lambda reader: lambda row: reader.__dict__[row]),
    lambda size: using(Reader(size), lambda reader: lambda row: (reader.lang, eval(row))),
    lambda size: using(Reader(size), lambda reader: lambda row: (reader.lang, row.query("n > @reader.size"))),
    lambda size: using(Reader(size), lambda reader: lambda row: (reader.lang, [reader.size for _ in row])),
    lambda size: using(config_of(size), lambda config: lambda row: (config["lang"], config[row])),
    lambda size: using(config_of(size), lambda config: lambda row: config.get("si" + row)),
    lambda size: using(config_of(size), lambda config: lambda row: config["lang" if row else "size"]),
    lambda size: using(config_of(size), lambda config: using([config], lambda every: lambda row: (config["lang"], every))),
    lambda size: using(Reader(size), lambda reader: using(Client(hook=lambda: reader.size), lambda client: lambda row: (reader.lang, client))),
    lambda size: using(Reader(size), lambda reader: using(sqlite3.connect(""), lambda database: lambda row: (reader.lang, database))),
]


def check_fields():
    for make in UNREAD + READ:
        counts = normalized_of(make(1))["code"] != normalized_of(make(2))["code"]
        assert counts == (make in READ), f"line {make.__code__.co_firstlineno}"


SCRIPT = """
import argparse, polarisd
args = argparse.Namespace(**GIVEN)
config = dict(GIVEN)
def work(row): return args.lang, config["lang"]
"""
SETS_UP = [
    "lib.context.prec = config['size']\nMAP",
    "lib.seed(args.size)\nMAP",
    "seed = int(config.get('size', 0)) + 1\nlib.seed(seed)\nMAP",
    "old = lib.seed(args.size)\nprint(old)\nMAP",
    "def setup(options): lib.seed(options.size)\nsetup(args)\nMAP",
    "def seed(number): lib.seed(number)\nseed(number=args.size)\nMAP",
    "def load(number):\n lib.seed(number)\n return []\nrows = load(args.size)\nMAP",
    "def load():\n found = dict(GIVEN)\n lib.update(found)\n return found\nconfig = load()\nMAP",
    "def load(*numbers): lib.seed(*numbers)\nrows = load(args.size)\nMAP",
    "lib.configure(**vars(args))\nMAP",
    "lib.hook(lambda: args.size)\nMAP",
    "for key, value in config.items(): setattr(lib, key, value)\nMAP",
    "if args.size > 1: lib.enable()\nMAP",
    "with lib.context(args.size) as context: MAP",
    "options = {'digits': args.size}\nlib.prec = options['digits']\nMAP",
    "options = {'digits': args.size}\nlib.update(options)\nMAP",
    "for _ in 'ab':\n MAP\n lib.seed(args.size)",
    "def main():\n MAP\n lib.seed(args.size)\nmain()\nmain()",
    "class Job:\n def __init__(self, n):\n  self.lang, self.n = 'de', n\n  lib.seed(n)\n def work(self, row): self.lang\nwork = Job(SIZE).work\nMAP",
    "exec('lib.seed(args.size)')\nMAP",
]
SETS_UP_NOTHING = [
    "print(args, args.size)\nlib.seed(args.lang)\nMAP",
    "def setup(options): lib.seed(options.lang)\nsetup(args)\nMAP",
    "with lib.Pool(args.size or lib.cpu_count()) as inner, polarisd.resumable(inner) as pool:\n pool.map(abs, rows)\n MAP",
    "def run(workers): polarisd.map(work, rows, processes=workers)\nrun(config['size'])",
    "rows = lib.read_csv(args.size)\nlib.info(len(rows))\nMAP",
    "with open(f'{args.size}.csv', 'w') as out:\n lib.writer(out)\n MAP",
    "def save(): lib.dump(args)\ndef main():\n for answer in MAP:\n  lib.write(args.size)\n save()\nmain()",
]


def code_in_script(path, size):
    """Runs the script as `__main__`, with mocks of Polaris and of a library."""
    codes, script, lib = [], types.ModuleType("__main__"), types.ModuleType("lib")
    lib.__getattr__ = functools.partial(getattr, mock.MagicMock())
    vars(script).update(__file__=path, GIVEN={"lang": "de", "size": size}, SIZE=size, lib=lib, rows=[])
    polarisd = mock.MagicMock(map=lambda function, *_, **__: codes.append(normalized_of(function)["code"]) or [])
    _setup._own_modules.cache_clear()
    with mock.patch.dict(sys.modules, __main__=script, __mp_main__=script, polarisd=polarisd), mock.patch.dict(globals(), __name__="cases"):
        exec(compile(pathlib.Path(path).read_text(), path, "exec"), vars(script))
    return codes[-1]


def check_setups():
    for at, text in enumerate(SETS_UP + SETS_UP_NOTHING):
        pathlib.Path(f"{at}.py").write_text(SCRIPT + text.replace("MAP", "polarisd.map(work, rows)"))
        assert (code_in_script(f"{at}.py", 1) != code_in_script(f"{at}.py", 2)) == (text in SETS_UP), text


def check_credentials():
    for hold in (dict, lambda headers: urllib.request.Request("http://crm", headers=headers)):
        one, other = (normalized_of(using(hold({"X-Api-Key": pair * 8}), lambda held: lambda row: held)) for pair in ("a1", "b2"))
        assert other == {**one, "credentials": ["b2" * 8]}, (one, other)


def account_of(login, variable="ann", environment="ann", file="ann", sub="ann"):
    token = f"eyJ0.{base64.urlsafe_b64encode(json.dumps({'sub': sub, 'login': login}).encode()).decode().rstrip('=')}.signature"
    globals().update(PROFILE={"user": variable}, STARTED=f"run-20240501_10000{login}.log {time.time() + login}")
    os.environ["CRM_USER"] = environment
    pathlib.Path("crm.ini").write_text(f"user = {file}\npassword = hunter2{login}\n")
    return normalized_of(lambda row: token)["account"]


def check_accounts():
    assert account_of(1) == account_of(2)
    for place in ("variable", "environment", "file", "sub"):
        assert account_of(1) != account_of(2, **{place: "bob"}), place


def check_folders():
    one = normalized_of(using(pathlib.Path.cwd() / "out", lambda out: lambda row: out))
    os.mkdir("moved")
    os.chdir("moved")
    other = normalized_of(using(pathlib.Path.cwd() / "out", lambda out: lambda row: out))
    assert other == {**one, "folder": os.getcwd()}, (one, other)


def check_mutations():
    reader, client, clients = Reader(1), Client(), {}
    assert changed_by(reader.fetch, reader.keep) == changed_by(lambda row: reader.fetch(row), reader.keep) == []
    assert changed_by(reader.keep) == ["self.found"]
    assert changed_by(lambda row: len(reader.found), reader.keep) == ["reader"]
    app = {"reader": reader}
    assert changed_by(lambda row: app["reader"].connect(row)) == []
    assert changed_by(lambda row: client.pool.append(Client())) == []
    assert changed_by(lambda row: clients.setdefault(threading.get_ident(), Client())) == []
    assert changed_by(lambda row: row.size.pool.append(Client()), rows=(Reader(client), Reader(client))) == []
    assert changed_by(lambda row: clients.setdefault(row, Client())) == ["clients"]
    assert changed_by(lambda row: client.pool.append(row)) == ["client"]


def check_shared_cases(texts, variables, modes, mode_changes, logs):
    for name, text, *masked in texts:
        assert [Masker().mask(text, name)] == (masked or [text]), text
    for name, value, expected in variables:
        assert is_credential(name, value, "environment") == expected, value
    for text, mode in modes:
        assert key_mode_of(text) == mode, text
    for former, present, expected in mode_changes:
        assert is_other_mode(former, present) == expected, (former, present)
    for path, variable, expected in logs:
        assert is_log(path, variable) == expected, path


def check_named_fields():
    def fields_with(size, client):
        reader, args = Reader(size), argparse.Namespace(out=size, tokens={"a1" * 12: size})
        reader.client = client
        return Identity(lambda row: (reader.lang, args.out), Digester(), (None, None)).fields["fields"]

    one, other = fields_with(1, None), fields_with(2, Client())
    assert sorted(name for name in {*one, *other} if one.get(name) != other.get(name)) == ["args.out", "args.tokens", "reader.size"], other


if __name__ == "__main__":
    check_shared_cases(*json.loads(sys.argv[1]))
    check_named_fields()
    # This file uses `eval`, so all fields would count as its setup.
    with mock.patch.object(_normalized, "with_setup", lambda reads: reads):
        check_fields()
    check_credentials()
    check_mutations()
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        check_setups()
        check_accounts()
        check_folders()
