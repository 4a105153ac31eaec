// @module-tag process
/** `polarisd.map` in whole scripts, each with the node that it starts. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, existsSync, readdirSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { builtPath, PACKAGE_DIR } from '../../src/base/system/package.ts';
import { needs, PANDAS_PYTHON } from '../support/needs.ts';
import { NO_CLOUD } from '../support/no-cloud.ts';
import { NO_CLUSTER } from '../support/no-cluster.ts';
import { barePython } from '../support/python-interpreter.ts';
import { casesOfTier, nightly } from '../support/tiers.ts';
import { project } from './code-project.ts';

/** `run` returns the answers of a call, the rows that have printed themselves, and its notices. */
const TOOLS = `import contextlib, io, pathlib, polarisd
def write(path, text): pathlib.Path(path).write_text(text)
def run(function, rows, **more):
    with contextlib.redirect_stdout(io.StringIO()) as out, contextlib.redirect_stderr(io.StringIO()) as err:
        answers = list(polarisd.map(function, rows, **{"processes": 1, "options": {"maxAttempts": 1}, **more}))
    return answers, sorted(out.getvalue().split()), err.getvalue()
def check(got, answers, ran, notice): assert got[:2] == (answers, ran) and notice in got[2], got
def refusal(call):
    try: call()
    except polarisd.PolarisError as error: return str(error)
`;

function folderWith(files: Record<string, string>): string {
  const program = `#!/bin/sh\nexec '${process.execPath}' '${builtPath('bin/polaris.js')}' "$@"\n`;
  const cwd = project({ ...files, 'tools.py': TOOLS, 'bin/polaris': program });
  chmodSync(join(cwd, 'bin/polaris'), 0o755);
  return cwd;
}

function start(cwd: string, [python = '', ...args]: readonly string[] = [...barePython(), 'main.py']) {
  const own = { PATH: `${cwd}/bin:${process.env['PATH']}`, PYTHONPATH: join(PACKAGE_DIR, 'src/client/python') };
  const child = spawn(python, args, { cwd, env: { ...process.env, ...NO_CLOUD, ...NO_CLUSTER, ...own } });
  onTestFinished(() => void child.kill('SIGKILL'));
  const printed = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const) {
    child[name].on('data', (chunk: Buffer) => {
      printed[name] += chunk;
    });
  }
  return { child, printed, ended: once(child, 'close').then(([code]) => ({ code, ...printed })) };
}

async function passes(files: Record<string, string>, command?: readonly string[]): Promise<void> {
  const { code, stderr } = await start(folderWith(files), command).ended;
  expect(code, stderr).toBe(0);
}

function processesIn(cwd: string): string[] {
  return readdirSync('/proc').filter((pid) => {
    try {
      return readlinkSync(`/proc/${pid}/cwd`).startsWith(cwd);
    } catch {
      return false;
    }
  });
}

describe('a script', needs('python3', '/proc'), () => {
  test.each(casesOfTier(['SIGKILL', 'SIGINT'] as const))(
    'leaves no process after %s, and continues',
    async (signal) => {
      const cwd = folderWith({
        'main.py': `import faulthandler, os, time, polarisd
faulthandler.dump_traceback_later(300, exit=True)
with open("starts", "a") as file: file.write("x")
FACTOR = 2
def double(n):
    if n == 2:
        open("begun", "w").close()
        while not os.access("gate", os.F_OK): time.sleep(0.01)
    print("ran", n)
    return FACTOR * n
for answer in polarisd.map(double, range(4), processes=1, options={"taskSize": 1}): print("got", answer, flush=True)`,
      });
      const first = start(cwd);
      await expect.poll(() => first.printed.stdout.includes('got 2') && existsSync(join(cwd, 'begun'))).toBe(true);
      first.child.kill(signal);
      if (signal === 'SIGINT') {
        await expect.poll(() => first.printed.stderr).toContain('Ctrl-C stops at once');
        first.child.kill(signal);
      }
      expect((await first.ended).stderr).not.toContain('Timeout');
      await expect.poll(() => processesIn(cwd)).toEqual([]);
      writeFileSync(join(cwd, 'gate'), '');
      const second = await start(cwd).ended;
      expect(second.code, second.stderr).toBe(0);
      expect(second.stderr).toContain('with 2 of 4 rows done');
      expect(second.stdout.match(/got \d/g)).toEqual(['got 0', 'got 2', 'got 4', 'got 6']);
      expect(second.stdout.match(/ran \d/g)).toEqual(['ran 2', 'ran 3']);
      // The script has no guard, and no worker has run it.
      expect(readFileSync(join(cwd, 'starts'), 'utf8')).toBe('xx');
    },
  );

  test('exits after a Ctrl-C that arrives while subprocess holds its lock', () =>
    passes({
      'main.py': `import faulthandler, sys, polarisd
faulthandler.dump_traceback_later(300, exit=True)
def interrupt(frame, event, called):
    if event == "c_return" and frame.f_code.co_name == "_internal_poll" and called.__name__ == "acquire": raise KeyboardInterrupt
def double(n): return 2 * n
answers = polarisd.map(double, range(4))
sys.setprofile(interrupt)
try: assert list(answers) == [0, 2, 4, 6]
except KeyboardInterrupt: pass
sys.setprofile(None)`,
    }));

  test('with reuse starts over, and says why, after a change of anything that the function has used', () =>
    passes({
      'app/work.py': `import importlib, os
def f(name):
    print(name)
    return importlib.import_module("late").A + open("../model").read() + open(os.path.join("in", name)).read()`,
      ...{ 'app/late.py': 'A = "a"', model: 'b', 'app/in/one': 'c' },
      'main.py': `import os
from tools import *
os.chdir("app")
call = lambda: run("work.py:f", ["one"], reuse=True)
check(call(), ["abc"], ["one"], "")
write("stranger.py", "1")
check(call(), ["abc"], [], "stored answers")
for path, text in ("late.py", "A = 'AA'"), ("../model", "B"), ("in/one", "C"): write(path, text)
check(call(), ["AABC"], ["one"], "starting over, since ../model, in/one, late.py have changed")
write("work.py", "def f(name): return 1")
check(call(), [1], [], "starting over, since its code has changed")`,
    }));

  test(
    'gets new answers and idempotency keys each time that it repeats a map, and its run does not grow',
    nightly(),
    () =>
      passes({
        'work.py': 'def f(n, context): return context.idempotency_key',
        'main.py': `import glob
from tools import *
calls = [run("work.py:f", [1]) for _ in range(12)]
assert len({answer for [answer], _, _ in calls}) == 12 and {said for _, _, said in calls} == {""}, calls
assert len(glob.glob(".polaris/runs/*/opened/*.delivered")) < 10`,
      }),
  );

  test('is refused a finished at-most-once map, whose answers only one name adopts', () =>
    passes({
      'work.py': 'def f(n): return print(n) or n',
      'main.py': `import subprocess
from tools import *
call = lambda **more: run("work.py:f", [1], options={"delivery": "at-most-once"}, **more)
check(call(), [1], ["1"], "")
assert "Pass again=True to run all rows, or a run_name" in refusal(call)
check(call(run_name="monday"), [1], [], "keep their answers")
check(call(run_name="tuesday"), [1], ["1"], "")
subprocess.run(["polaris", "runs", "remove", "--all"], check=True)
assert "again=True" in refusal(call)`,
    }));

  test('gets failed rows with their tracebacks, and runs only what was repaired or added', () =>
    passes({
      ...{ a: '1', b: 'x', c: '3', d: '4', e: '5' },
      'work.py': 'def f(path):\n    print(path)\n    return int(open(path).read())\n',
      'main.py': `from tools import *
from work import f
(one, bad, three, missing), _, _ = run(f, "abcz", return_exceptions=True)
assert (one, three, bad.index, bad.input, missing.index) == (1, 3, 1, "b", 3)
assert "return int(open(path).read())" in bad.traceback and bad.traceback.endswith("'x'"), bad.traceback
write("b", "2")
assert "Traceback" in refusal(lambda: run(f, "abcz"))
check(run(f, "abcd"), [1, 2, 3, 4], ["d"], "keep their answers")
check(run(f, "eab", reuse=True, progress=True), [5, 1, 2], ["e"], "#] 3/3")`,
    }));

  test('keeps its rows and options in a moved folder, and reuses the job before an interrupted one', nightly(), () =>
    passes({
      'old/work.py': 'def f(n): return print(n) or 6 // n',
      'main.py': `import os, subprocess
from tools import *
os.chdir("old")
call = lambda rows, **more: run("work.py:f", rows, return_exceptions=True, **more)
call([1, 0])
os.rename("../old", "../new")
assert call([1, "x"], options={})[1] == ["x"]
check(call([1, 2]), [6, 3], ["2"], "keep their answers")
assert refusal(lambda: call([1, 2, 3], options={"pauseAfter": 1}))
check(call([1, 2, 3], reuse=True), [6, 3, 2], ["3"], "keep their answers")
once = {"delivery": "at-most-once"}
call([1, 0], options=once)
subprocess.run(["polaris", "runs", "remove", "--all"], check=True)
assert "again=True" in refusal(lambda: call([1, 2], options=once, reuse=True))
check(call([1, 2], options=once), [6, 3], ["1", "2"], "")`,
    }),
  );

  test('raises if a file of a replayed answer was overwritten, unless it has asked for the answers', nightly(), () =>
    passes({
      'work.py':
        'def f(text):\n    text += ""\n    with open("part", "w") as file: file.write(text)\n    return "part"',
      'main.py': `from tools import *
call = lambda **more: run("work.py:f", ["a", 1], return_exceptions=True, **more)
call()
assert "overwritten" not in call()[2]
write("part", "b")
assert "'part', which was overwritten since. Pass amend=True" in refusal(call)
assert "wrote to part is gone; nothing ran" in refusal(call)
assert "although what they wrote to part is gone" in call(amend=True)[2]`,
    }),
  );

  test('continues with another chunk size, and never gets the answers for other params', nightly(), () =>
    passes({
      'work.py': `def f(rows, factor):
    print(*rows, sep="")
    assert rows != [3]
    return [row * factor for row in rows]`,
      'main.py': `from tools import *
def call(chunk, factor, amend=False, **more):
    options = {"maxAttempts": 1, "taskSize": 4, **more}
    return run("work.py:f", [1, 2, 3, 3], chunk=chunk, params={"factor": factor}, options=options, amend=amend, return_exceptions=True)
call(1, 1)
assert "keeps its requires, throttle\\n" in call(1, 1, requires=["gpu"], throttle={"kind": "command", "command": ["true"]})[2]
assert "differs in params; nothing ran" in refusal(lambda: call(2, 2, amend=True))
check(call(2, 2), [2, 4, 6, 6], ["12", "33"], "differs in params")
check(call(2, 1), [1, 2, 3, 3], ["33"], "keep their answers")
assert call(1, 1)[1] == ["1", "2", "3", "3"]`,
    }),
  );

  test('raises if its answers come from two contents of a file, unless amend=True keeps them', nightly(), () =>
    passes({
      model: 'one',
      'work.py': 'import os\ndef f(n): return [open("model").read(), os.system("printf second > model")][0]',
      'main.py': `from tools import *
assert "model changed between two rows" in refusal(lambda: run("work.py:f", [0, 1]))
check(run("work.py:f", [0, 1], reuse=True, amend=True), ["one", "second"], [], "keep their answers")`,
    }),
  );

  test('keeps the rows of a name across other rows, and asks after a change of a file', nightly(), () =>
    passes({
      model: 'a',
      'work.py': 'def f(n): return print(n) or open("model").read()',
      'main.py': `from tools import *
call = lambda rows, **more: run("work.py:f", rows, run_name="daily", **more)
check(call([1, 2]), ["a", "a"], ["1", "2"], "")
write("model", "bb")
assert "model has changed; nothing ran. Pass amend=True" in refusal(lambda: call([3]))
check(call([3], amend=True), ["bb"], ["3"], "although model has changed")
check(call([2, 3]), ["a", "bb"], [], "keep their answers")`,
    }),
  );

  test('keeps its rows after an edit of the call, which may not change the delivery', nightly(), async () => {
    const cwd = folderWith({});
    const runWith = (more: string) => {
      const call = `if __name__ == "__main__": list(polarisd.map(f, [1, 0], processes=1, ${more}))`;
      writeFileSync(
        join(cwd, 'main.py'),
        `import polarisd\ndef f(n): return open("calls", "a").write(str(n)) / n\n${call}`,
      );
      return start(cwd).ended;
    };
    expect((await runWith('options={"maxAttempts": 1}')).stderr).toContain('pass amend=True');
    const twice = await runWith('return_exceptions=True, options={"maxAttempts": 2, "backoffMs": 10}');
    expect(readFileSync(join(cwd, 'calls'), 'utf8'), twice.stderr).toBe('1000');
    const refused = await runWith('amend=True, options={"delivery": "at-most-once"}');
    expect(refused.stderr).toContain('its delivery was at-least-once; nothing ran');
  });

  test(
    'has several maps at once, and one that is closed, abandoned or left open ends its node',
    nightly(),
    async () => {
      const cwd = folderWith({
        'work.py': 'def f(n): return -n\n',
        'main.py': `import glob, os, polarisd
from work import f
call = lambda rows: polarisd.map(f, rows, processes=1)
assert list(zip(call([1, 2]), call([1, 2]), call([3, 4]))) == [(-1, -1, -3), (-2, -2, -4)]
assert list(call([])) == []
call([5]).close()
next(call([7, 8]))
assert glob.glob(".polaris/runs/*/node.json") == []
left = call([6])`,
      });
      const { code, stderr } = await start(cwd).ended;
      expect(code, stderr).toBe(0);
      await expect.poll(() => processesIn(cwd)).toEqual([]);
    },
  );

  test('has the values that its function reads in the version, and is refused where a worker would miss them', () =>
    passes({
      'work.py': 'import os, helper\nK = 1\ndef f(n): return K * n * os.getenv("SCALE") * os.getenv("MY_TOKEN")\n',
      'helper.py': '',
      'main.py': `import os, sys, threading, work
from tools import *
from polarisd.code._prepared import prepare
def version(function, is_local=True): return prepare(function, None, is_local=is_local, is_named=False, has_own_python=False).archive.version
TABLE, LOCK = {}, threading.Lock()
def looked_up(n): return TABLE[n]
def locked(n): return LOCK
def argued(n): return sys.argv
def changes(function, change, is_local=True):
    before = version(function, is_local)
    change()
    return version(function, is_local) != before
assert changes(looked_up, lambda: TABLE.update(a=1))
for is_local in True, False:
    assert changes(work.f, lambda: write("helper.py", f"A = {is_local}"), is_local)
    assert not changes(work.f, lambda: write("stranger.py", f"A = {is_local}"), is_local)
assert changes(work.f, lambda: os.environ.update(SCALE="2"))
assert not changes(work.f, lambda: os.environ.update(MY_TOKEN="2"))
assert "locked needs LOCK" in refusal(lambda: version(locked))
assert "reads the command line" in refusal(lambda: version(argued))
assert "install cloudpickle" in refusal(lambda: version(lambda n: n))
work.K = 2
assert "work.K differs from line 2" in refusal(lambda: version(work.f))`,
    }));

  test('encodes plain rows to the same text as all others', () =>
    passes({
      'main.py': `from polarisd._item_text import decode, decode_plain, encode
from polarisd.tagged import only_scalars, tag, to_json
for one in None, True, "é", 2.0, 1e300, float("nan"), 2**53, (1,), {}, {1: 2}, {"$int": "1"}:
    for value in one, {"a": one}:
        text = encode(value, only_scalars)
        assert text == to_json(tag(value)) and repr(decode(text)) == repr(value), value
        assert repr(decode_plain(["1", text])) == repr(None if "$" in text else [1, value]), value`,
    }));

  test('sends the settings of libraries, and no file that would miss a change in place', () =>
    passes({
      'main.py': `import decimal
from tools import *
from polarisd.code._prepared import prepare
class Model:
    def train(self): self.k = 5
MODEL, TABLE = Model(), dict()
decimal.getcontext().prec = 3
def fill(table): table["k"] = 12345 + 1
def modelled(n): return MODEL.k
def looked_up(n): return TABLE["k"]
def sent(function): return prepare(function, None, is_local=True, is_named=False, has_own_python=False).archive.data
if __name__ == "__main__":
    MODEL.train()
    fill(TABLE)
    assert "modelled needs MODEL" in refusal(lambda: sent(modelled))
    assert b"12346" in sent(looked_up) and b"prec = 3" in sent(looked_up) and b"train" not in sent(looked_up)`,
    }));

  test('keeps its seed, may have a logger and an ASCII stream, and is refused once it is edited', nightly(), () =>
    passes({
      'main.py': `import logging, random
from tools import *
LOG = logging.getLogger("mine")
def f(n): return print("é") or LOG.name
random.seed(1)
with open("out", "w", encoding="ascii") as out, contextlib.redirect_stdout(out):
    assert list(polarisd.map(f, [1], processes=1)) == ["mine"]
assert "xe9" in open("out").read() and random.random() == random.Random(1).random()
write(__file__, open(__file__).read().replace("LOG.name", "3"))
assert "was edited" in refusal(lambda: run(f, [1]))`,
    }),
  );

  test('of PolarisClient may fit a model unless the function would miss that', () =>
    passes({
      'main.py': `from tools import *
from polarisd.code.functions import entry_of
class Model:
    def fit(self): pass
MODEL = Model()
def predicts(n): return MODEL.k
def fits(n): return MODEL.fit()
if __name__ == "__main__":
    entry_of(predicts)
    MODEL.fit()
    entry_of(fits)
    assert "would not see" in refusal(lambda: entry_of(predicts))`,
    }));
});

describe('a cell', needs('pandas'), () => {
  const cell = (text: string) => passes({}, [PANDAS_PYTHON, '-c', `from tools import *\n${text}`]);

  test('continues only under a name, and not after a change that can be seen', nightly(), () =>
    cell(`import os
K = 2
f = lambda n: print(n) or K * n
check(run(f, [1]), [2], ["1"], "unless it has a name=")
assert os.listdir(".polaris/runs") == []
check(run(f, [1], name="n"), [2], ["1"], "")
check(run(f, [1], name="n", reuse=True), [2], [], "found by its name")
K = 3
check(run(f, [1], name="n", reuse=True), [3], ["1"], "since K has changed")`),
  );

  // The gate replaces a model in run/opened-files.test.ts.
  test('continues an interrupted job with another model only by amend=True', nightly(), () =>
    cell(`import types
from polarisd._map import cluster
model = types.SimpleNamespace(k=2)
call = lambda **more: run(lambda n: model.k, [1, 2], name="n", options={"pauseAfter": 1}, **more)
refusal(call)
cluster._made.clear()
model.k = 3
assert "amend=True" in refusal(call)
assert "amend=True" not in str(refusal(lambda: call(amend=True)))`),
  );

  test('sends the settings of libraries, and no copy of a random generator', nightly(), () =>
    cell(`import decimal, numpy, pandas
from random import random
from numpy.random import rand
decimal.getcontext().prec = 3
numpy.seterr(divide="raise")
pandas.set_option("compute.use_numexpr", False)
[got] = run(lambda n: [random(), rand(), str(decimal.Decimal(1) / n), numpy.geterr()["divide"], pandas.options.compute.use_numexpr], [3])[0]
assert got[0] != random() and got[1] != rand() and got[2:] == ["0.333", "raise", False], got
drawing = lambda rng: lambda n: rng.random()
assert "the same numbers" in refusal(lambda: run(drawing(numpy.random.default_rng()), [1]))`),
  );

  test('gets each chunk with the dtypes, categories and zones of the whole', nightly(), () =>
    cell(`import numpy, pandas
from polarisd._map.shapes import items_and_form
assert list(items_and_form(pandas.DataFrame(numpy.ones((1, 5000))), 1, None, {})[1]["dtypes"]) == ["0", "index"]
frame = pandas.DataFrame(numpy.ones((2, 3), "uint8")).assign(
    level=pandas.Categorical(["high", None], ["low", "high"], ordered=True), text=["a", None], mixed=numpy.array([1, 2.5], object),
    time=pandas.to_datetime(["2024-10-27 01:30:00.000000001Z", None]).tz_convert("Europe/Berlin"))
want = [frame[at:at + 1] for at in (0, 1)]
got = run(lambda part: [[[part.equals(one) for one in want], part.time.iloc[0]]], frame, chunk=1)[0]
assert repr(got) == repr([[[True, False], frame.time[0]], [[False, True], None]]), got`),
  );

  test('gets chunks of a DataFrame or a Series with their index, by which the answers find their rows', nightly(), () =>
    cell(`import pandas
from polarisd._map.shapes import items_and_form
from polarisd.callee._indexed import indexed, numbered
frame = pandas.DataFrame({"n": [3, 1, 2]}, index=[2, 7, 0])
other = pandas.Series(range(0, 80, 10), name="m")
assert run(lambda part: part.join(other).sort_values("n").sum(axis=1), frame, chunk=2)[0] == [23, 71, 2]
assert run(lambda part: part * 2, frame.n, chunk=2)[0] == [6, 2, 4]
days = pandas.date_range("2024-10-26", periods=3, tz="Europe/Berlin", name="day")
for index in days, ["b", None, "a"], pandas.CategoricalIndex(list("cab")), pandas.MultiIndex.from_arrays([list("aab"), days]):
    for whole in frame.n.set_axis(index), frame.set_axis(index):
        items, form = items_and_form(whole, 3, None, {})
        part = indexed(items, form["dtypes"])
        assert part.equals(whole) and (part.index.names, part.index.dtype) == (whole.index.names, whole.index.dtype), part
        assert numbered(part[::-1], part.index).equals(whole.reset_index(drop=True)), part
    assert list(numbered(part.groupby("n")[["n"]].apply(lambda group: group), part.index).n) == [3, 1, 2]
for index in [5, 5, 6], [2, 0, 1]:
    with contextlib.suppress(polarisd.NonRetryable): assert 0, numbered(frame.set_axis(index)[::-1], pandas.Index(index))
assert "set_index" in refusal(lambda: items_and_form(frame, 2, None, {"delivery": "at-most-once"}))`),
  );

  test('gets the answers for a DataFrame with its index, and arrays with their dtype and shape', () =>
    cell(`import numpy, pandas
frame = pandas.DataFrame({"n": numpy.array([3, 1, 2], "int16")}, index=pandas.Index(["z", "a", "z"], name="id"))
got = polarisd.map(lambda part: part.sum(axis=1) * part["n"].dtype.itemsize, frame, chunk=2, processes=1)
assert list(got.items()) == [("z", 6), ("a", 2), ("z", 4)], got
images = numpy.arange(12, dtype=">f4").reshape(3, 2, 2)
back = run(lambda some: (some / 2).astype(some.dtype), images, chunk=2)[0]
assert back[0].dtype == ">f4" and (back == images / 2).all()`));
});
