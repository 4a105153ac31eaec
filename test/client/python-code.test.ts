/** What the Python client sends as code, and what it refuses. */
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { PACKAGE_DIR } from '../../src/base/system/package.ts';
import { archiveCode } from '../../src/client/code/archive-code.ts';
import type { CodePaths } from '../../src/client/code/code-source.ts';
import { needs } from '../support/needs.ts';
import { barePython } from '../support/python-interpreter.ts';
import { named, pathsOf, project } from './code-project.ts';

const FUNCTION = 'def f(row): return row\n';
const ENV = { PYTHONPATH: join(PACKAGE_DIR, 'src/client/python'), PYTHONDONTWRITEBYTECODE: '1' };

function run(cwd: string, ...args: readonly string[]): string[] {
  const [python, ...flags] = barePython();
  return execFileSync(python, [...flags, ...args], { cwd, env: ENV, encoding: 'utf8' })
    .trimEnd()
    .split('\n');
}

/** For each source, its version or its error. */
function packed(cwd: string, sources: readonly CodePaths[]): string[] {
  const program = `
import json, sys
from polarisd import PolarisError
from polarisd.code.archive import pack
for source in json.loads(sys.argv[1]):
    try: print((pack(source["entry"], source.get("folder")) if "entry" in source else pack(source["folder"])).version)
    except PolarisError as error: print(error)`;
  return run(cwd, '-c', program, JSON.stringify(sources));
}

test('both clients send the same files, and so compute the same version', needs('python3'), async () => {
  const long = `${'😀'.repeat(30)}.py`;
  const cwd = project({
    '.git/info/exclude': 'excluded.py\n',
    '.gitignore': Buffer.from(
      '\ufeff*.log\r\n/app/top.py\r\nbuild/\r\nscratch\r\ngen_[0-9].py  \r\n\\#*\r\n',
      'utf16le',
    ),
    'app/.gitignore': '\ufeff!keep.log\ndata/**\n!data/small.csv\n**/old/*.py\n!build/\n# note.py\n',
    'app/score.py': `import lib.words\n${FUNCTION}`,
    'app/pkg/sub/deep.py': `from .. import util\n${FUNCTION}`,
    [`app/${long}`]: FUNCTION,
    'scratch/try.py': FUNCTION,
    ...named('app/pkg/__init__.py', 'app/pkg/sub/__init__.py', 'app/pkg/util.py', 'app/lib/words.py', 'app/lib/top.py'),
    ...named('app/top.py', 'app/excluded.py', 'app/gen_1.py', 'app/gen_x.py', 'app/#x.py', 'app/note.py', 'app/A.LOG'),
    ...named(
      'app/a.log',
      'app/keep.log',
      'app/data/big.py',
      'app/data/small.csv',
      'app/lib/old/a.py',
      'app/build/b.py',
    ),
    ...named('app/.env', 'app/.ENV.local', 'app/__pycache__/a.py', 'app/.polaris/a.py', 'app/env/pyvenv.cfg'),
    ...named('app/env/a.py', 'app/node_modules/a.py', 'app/pyproject.toml', 'app/README.md', 'app/lib/README.md'),
    ...named('app/uv.lock', 'app/requirements-dev.txt', 'app/tag.sh', 'app/ｚ.py', 'app/lib-x.py', 'shared/s.py'),
    ...named('app/.aws/a.py', 'app/lib/.NPMRC', 'app/.docker/config.json', 'app/.docker/Dockerfile'),
    'app/keys.py': { link: '.aws/a.py' },
    ...named('app/n1/log/CURRENT', 'app/n1/mark', 'app/n1/code/other.py'),
    'app/alias.py': { link: 'score.py' },
    'app/words': { link: 'lib' },
    'app/secret.py': { link: '.env' },
    'app/hidden.py': { link: 'top.py' },
    'app/nowhere.py': { link: 'absent' },
    'scratch/shared': { link: '../shared' },
    'scratch/twice': { link: '../shared' },
    'shared/self': { link: '.' },
    'scratch/gen_2.py': '',
  });
  chmodSync(join(cwd, 'app/tag.sh'), 0o755);
  mkdirSync(join(cwd, 'app/tmp/in'), { recursive: true });
  const sources: readonly CodePaths[] = [
    { entry: 'app/score.py:f' },
    { entry: 'app/pkg/sub/deep.py:f' },
    { entry: `app/${long}:f` },
    { entry: 'app/alias.py:f', folder: 'app' },
    { entry: 'scratch/try.py:f' },
    { folder: 'app' },
  ];
  const archives = await Promise.all(sources.map((source) => archiveCode(source, { cwd, python: barePython()[0] })));
  expect(packed(cwd, sources)).toEqual(archives.map(({ version }) => version));
  expect(pathsOf(archives[0]!).join(' ')).toBe(
    'README.md alias.py build/b.py gen_x.py lib-x.py lib/top.py lib/words.py note.py pkg/__init__.py pkg/sub/__init__.py ' +
      `pkg/sub/deep.py pkg/util.py pyproject.toml requirements-dev.txt score.py uv.lock words -> lib ｚ.py ${long}`,
  );
});

test('code that could not run is refused with file and line', needs('python3'), () => {
  const cwd = project({
    '.gitignore': 'local.py\n',
    'syntax.py': `import lib\n${FUNCTION}`,
    'lib/__init__.py': '\nfrom . import broken\n',
    'lib/broken.py': '\n\nreturn 1\n',
    'needs.py': `\nimport local\n${FUNCTION}`,
    'optional.py': `try: import local\nexcept ImportError: pass\nif __name__ == "__main__": import lib\n${FUNCTION}`,
    'later.py': '# /// script\n# requires-python = ">=3.99"\n# ///\ndef f(row) => row\n',
    'local.py': FUNCTION,
    'score.ts': '',
    'linked/out': { link: '../score.ts' },
  });
  const entries = [
    'syntax.py:f',
    'needs.py:f',
    'local.py:f',
    'optional.py:g',
    'needs.py',
    'optional.py:f',
    'later.py:f',
  ];
  expect(packed(cwd, [...entries.map((entry) => ({ entry })), { folder: 'linked' }])).toEqual([
    "BAD_CODE: lib/broken.py:3: 'return' outside function",
    'BAD_CODE: needs.py:2: imports local.py, which is not sent: a .gitignore excludes it',
    'BAD_CODE: local.py is not sent: a .gitignore excludes it',
    'BAD_CODE: optional.py has no function g; it has f',
    expect.stringContaining('name the function, as in score.py:score'),
    expect.stringMatching(/^[\da-f]{64}$/),
    expect.stringMatching(/^[\da-f]{64}$/),
    expect.stringContaining('the link out leaves the folder'),
  ]);
});

test('map refuses what a worker could not import, before any request', needs('python3'), () => {
  const cwd = project({
    'script.py': `import functools, json, sys
from polarisd import PolarisClient
from own import f as imported, Model, outer
def f(row): pass
cell = sys.modules["__main__"]
def refused(function, rows=[1]):
    try: PolarisClient("http://127.0.0.1:1").map(function, rows)
    except Exception as error: print(error)
for one in (lambda row: row, outer(), functools.partial(imported), Model().f, json.dumps, f): refused(one)
refused(imported, [1, {"model": Model()}])
del cell.__file__
refused(f)`,
    'own.py': `${FUNCTION}class Model:\n    def f(self, row): pass\ndef outer():\n    def inner(row): pass\n    return inner\n`,
  });
  expect(run(cwd, 'script.py')).toEqual(
    [
      'a lambda cannot be sent: define it with `def`',
      'outer.<locals>.inner is defined inside another function',
      'give the function itself, and pass the values that it needs as params',
      'Model.f cannot be imported by its name',
      'dumps belongs to an installed package',
      'script.py:9: workers import this file, and each would submit a job again',
      'in row 1, a value of type Model cannot be sent',
      'f is defined in a notebook',
    ].map((text) => expect.stringContaining(text)),
  );
});

test('the values of map come back as they were, and equal ones have one text', needs('python3'), () => {
  const program = `
import datetime as d, decimal, fractions, json, pathlib, uuid
from polarisd.mapping import items_of
from polarisd.tagged import from_json, pack_params, tag, to_json, unpack_params
values = [None, True, 2.0, -0.0, float("nan"), -2**53, b"\\xff", "\\ud800é", (1, [2]), {1: "a", (1, 2): None}, {"$int": "1"}, {}, {3}, frozenset(),
    decimal.Decimal("1.50"), d.date.min, d.time(1, 2, 3, 4), d.timedelta(-1, 2, 3), d.datetime(2024, 1, 2, tzinfo=d.timezone.utc),
    uuid.UUID(int=1), pathlib.Path("a/b"), fractions.Fraction(1, 3), 1j]
try:
    import zoneinfo
    values.append(d.datetime(2024, 10, 27, 2, 30, fold=1, tzinfo=zoneinfo.ZoneInfo("Europe/Berlin")))
except (ImportError, KeyError): pass
class Local(d.tzinfo):
    def utcoffset(self, at): return at and d.timedelta(hours=1)
try: assert not tag(d.datetime(2024, 1, 1, tzinfo=Local()))
except TypeError as error: assert "would lose its zone" in str(error)
row = {}
assert items_of(row.update(n=n) or row for n in range(2)) == ['{"n":0}', '{"n":1}']
assert pack_params({"model": "small", "cuts": [1, 0.5]}) == {"model": "small", "cuts": [1, 0.5]}
for value in values: assert repr(unpack_params(json.loads(json.dumps(pack_params({"one": value}), sort_keys=True)))["one"]) == repr(value)
text = to_json(tag(values))
json.loads(text, parse_constant=lambda name: 1 / 0)
print(repr(from_json(text)) == repr(values), text.isascii(), to_json(tag({8, 0})) == to_json(tag({0, 8})))`;
  expect(run(PACKAGE_DIR, '-c', program)).toEqual(['True True True']);
});

test('a function that reads a global which its script changes is refused', needs('python3'), () => {
  const cwd = project({
    'work.py': 'K, TABLE = 1, {}\ndef scaled(x): return x * K\ndef looked_up(x): return TABLE[x]\n',
    'script.py': `import sys, work
from polarisd.code.functions import entry_of
from work import TABLE
K, CONFIG, LIMIT, MODEL = 1, {}, 1, None
class Scaler:
    def scale(self, x): return x * K
scaler = Scaler()
def indirect(x): return scaler.scale(x)
def configured(x): return CONFIG["k"]
def limited(x): return LIMIT
def through_module(x): return work.K
def lazy(row):
    global MODEL
    MODEL = MODEL or [K for K in sys.path]
    return row
def main():
    global LIMIT
    LIMIT = 5
if __name__ == "__main__":
    K = row = 10
    CONFIG.update(k=2)
    work.K = 3
    TABLE[1] = 2
    sys.path.append("lib")
    main()
    for one in (indirect, configured, limited, through_module, work.scaled, work.looked_up, lazy):
        try: print(entry_of(one).rpartition(":")[2])
        except Exception as error: print(error.detail.partition(",")[0])
    lazy = None`,
  });
  expect(run(cwd, 'script.py')).toEqual([
    'script.py:20: indirect reads K',
    'script.py:21: configured reads CONFIG',
    'script.py:18: limited reads LIMIT',
    'script.py:22: through_module reads work.K',
    'script.py:22: scaled reads work.K',
    'script.py:23: looked_up reads TABLE',
    'lazy',
  ]);
});

test('a function that reads an environment variable which its script sets is refused', needs('python3'), () => {
  const cwd = project({
    'script.py': `import os
from polarisd.code.functions import entry_of
def mode(x): return os.environ.get("MODE", "slow")
def level(x): return os.getenv("LEVEL")
def other(x): return os.environ["KEY"]
def main(): os.environ.update(LEVEL="2")
if __name__ == "__main__":
    os.environ["MODE"] = "fast"
    main()
    for one in (mode, level, other):
        try: print(entry_of(one).rpartition(":")[2])
        except Exception as error: print(error.detail.partition(",")[0])`,
  });
  expect(run(cwd, 'script.py')).toEqual([
    'script.py:8: mode reads the environment variable MODE',
    'script.py:6: level reads the environment variable LEVEL',
    'other',
  ]);
});
