// @module-tag process
/** The Python package, installed from a node, against real nodes. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { packageVersion } from '../../src/base/system/package.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import answers from '../../src/http/openapi/answers.json' with { type: 'json' };
import { Certificates } from '../base/tls/certificates.ts';
import { isMissing, needs, PANDAS_PYTHON } from '../support/needs.ts';
import { barePython } from '../support/python-interpreter.ts';
import { nightly } from '../support/tiers.ts';
import { shareCluster, voters } from './harness.ts';

const GUIDE = ['reference/sdk', 'extend/clients']
  .map((name) => readFileSync(join(import.meta.dirname, `../../docs/${name}.md`), 'utf8'))
  .join('');

/** Nodes that take connections with and without TLS. */
const certificates = new Certificates();
certificates.make('n1');
const [cert, key, ca] = ['n1.crt', 'n1.key', 'ca.crt'].map((file) => certificates.path(file)) as [
  string,
  string,
  string,
];
const TLS = ['--tls-cert', cert, '--tls-key', key, '--tls-ca', ca, '--tls-optional'];
const shared = shareCluster(voters(2).map((node) => ({ ...node, flags: TLS })));
const dir = mkdtempSync(join(tmpdir(), 'polaris-python-'));
const children: ChildProcess[] = [];

function python(file: string, hasPandas = false): ChildProcess {
  const { cluster } = shared();
  const env = {
    PATH: process.env['PATH'],
    HOME: dir,
    PYTHONPATH: join(dir, 'packages'),
    POLARIS_URL: cluster.ids.map((id) => cluster.url(id)).join(','),
  };
  // Without the packages of the machine, so that the tables are those of the standard library.
  const child = spawn(hasPandas ? PANDAS_PYTHON : 'python3', hasPandas ? [file] : ['-S', file], {
    env,
    cwd: dir,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  children.push(child);
  return child;
}

/** Python: returns when a worker offers a job type. */
const OFFERED = `
import time
def offered(name):
    for _ in range(1200):
        if any(name in one["jobTypes"] for one in polaris.request("GET", "/v1/workers")["workers"]): return
        time.sleep(0.05)
    raise SystemExit("no worker offers " + name)
`;

/** Runs a program to its end and returns what it prints. */
async function run(program: string, hasPandas = false): Promise<string> {
  const file = join(dir, 'program.py');
  writeFileSync(file, program);
  const child = python(file, hasPandas);
  const [output, errors] = await Promise.all([text(must(child.stdout, 'piped')), text(must(child.stderr, 'piped'))]);
  if (child.exitCode === null) await once(child, 'exit');
  expect(child.exitCode, `${errors}${output}`).toBe(0);
  return output;
}

/** A program of the guide, with the address of the cluster. */
function ofGuide(name: string): string {
  const [, program = ''] = must(new RegExp(`\`\`\`python file=${name}\n([^]*?)\`\`\``).exec(GUIDE), name);
  return program.replace('"http://127.0.0.1:7070"', 'None');
}

beforeAll(() => {
  if (isMissing('python3')) return;
  const url = `${shared().cluster.url('n1')}/python.tar.gz`;
  if (isMissing('pip')) {
    execFileSync('sh', ['-c', `mkdir packages && curl -sf ${url} | tar xz --strip-components 1 -C packages`], {
      cwd: dir,
    });
    return;
  }
  const pip = ['-m', 'pip', 'install', '--quiet', '--no-index', '--disable-pip-version-check'];
  execFileSync('python3', [...pip, '--target', join(dir, 'packages'), url], {
    env: { ...process.env, PIP_ROOT_USER_ACTION: 'ignore' },
    stdio: 'inherit',
  });
});

afterEach(async () => {
  for (const child of children.splice(0)) {
    if (child.exitCode !== null || child.signalCode !== null) continue;
    const ended = once(child, 'exit');
    child.kill('SIGKILL');
    await ended;
  }
});

afterAll(() => {
  certificates.remove();
  rmSync(dir, { recursive: true, force: true });
});

test('pip installs it from a node without any index, in the version of the node', needs('pip'), async () => {
  expect((await run('import polarisd; print(polarisd.__version__)')).split('+')[0]).toBe(packageVersion());
});

test('its types have only fields that the API has', needs('python3'), async () => {
  const program = `
import json
from polarisd import Job, Progress
print(json.dumps([list(Job.__annotations__), list(Progress.__annotations__)]))`;
  const [job, progress] = JSON.parse(await run(program)) as [string[], string[]];
  expect(job.filter((name) => !(name in answers.JobJson.properties))).toEqual([]);
  expect(progress.filter((name) => !(name in answers.ProgressJson.properties))).toEqual([]);
});

test('a job is submitted once, controlled, watched and verified', needs('python3'), async () => {
  await run(`
from polarisd import PolarisClient, PolarisError
polaris = PolarisClient()
ID = "0b5b8a0e-5d0c-4f2a-9b6f-2f6f2f1f8c11"
for _ in range(2):
    job = polaris.submit("exec", 0, 1000, id=ID, metadata={"command": ["sleep", "0.01"]}, labels={"team": "py"},
                         options={"taskSize": 10, "pointsPerSecond": 10})
assert job["id"] == ID
assert [one["id"] for one in polaris.list(labels={"team": "py"}, limit=5)] == [ID]
assert polaris.pause(ID)["state"] == "paused"
assert polaris.pause(ID)["state"] == "paused"
polaris.set(ID, pointsPerSecond=None)
assert polaris.label(ID, team=None, owner="x")["labels"] == {"owner": "x"}
polaris.resume(ID)
seen = list(polaris.watch(ID))
assert seen[-1]["state"] == "done" and seen[-1]["progress"]["done"] == 1000
assert polaris.wait(ID)["state"] == "done"
assert polaris.verify(ID)["covered"]
assert polaris.failures(ID) == {"failed": [], "uncertain": []}
try:
    polaris.show("ffffffff")
    raise SystemExit("an unknown job")
except PolarisError as error:
    assert (error.code, error.status, error.retryable) == ("JOB_NOT_FOUND", 404, False)
`);
});

test('the map of the guide yields its answers', nightly(needs('python3')), async () => {
  expect(await run(ofGuide('lengths.py').replace('"not"])', `"not"], python=${JSON.stringify(barePython())})`))).toBe(
    '2\n2\n2\n3\n',
  );
});

test(
  'map raises at a failed row, and the same call runs only what has no answer',
  nightly(needs('python3')),
  async () => {
    await run(`
import os, sys, time
from polarisd import PolarisClient, PolarisError, RowFailed
HERE = ${JSON.stringify(dir)}
ROWS = [None, [], {"a": 1}, "crash", 2**70, [1, 2], {"b": 2.0}]
def echo(row, table):
    assert repr(table) == "{2: 2.0, 1: None}"
    with open(HERE + "/calls", "a") as calls: print(row, file=calls)
    if row == "crash" and not os.path.exists(HERE + "/repaired"): os._exit(3)
    return row
if __name__ == "__main__":
    polaris, seen = PolarisClient(), []
    call = lambda rows=ROWS, **more: polaris.map(echo, rows, python=[sys.executable, "-S"], params={"table": {2: 2.0, 1: None}}, options={"maxAttempts": 1}, **more)
    try:
        for answer in call(): seen.append(answer)
    except RowFailed as error: failed = error
    assert (seen, failed.index, failed.input) == (ROWS[:3], 3, "crash") and "exit 3" in failed.error, (seen, failed)
    assert polaris.wait(failed.job)["state"] == "failed"
    open("repaired", "w").close()
    os.remove("calls")
    assert repr(list(call())) == repr(ROWS) and list(call(reuse=True)) == ROWS
    assert open("calls").read() == "crash\\n"
    assert list(call(ROWS[:5], chunk=2)) == ROWS[:5]
    assert len(polaris.list(name="./program.py:echo")) == 2`);
  },
);

test(
  'polarisd.map pauses its job on a cluster when it is closed, and the same call continues it',
  nightly(needs('python3')),
  async () => {
    await run(`
import sys, polarisd
def negative(n): return -n
call = lambda rows: polarisd.map(negative, rows, name="closed", python=[sys.executable, "-S"], options={"rate": "1/h"})
polaris = polarisd.PolarisClient()
call([1, 2, 3]).close()
job, = polaris.list(search="closed")
assert job["state"] == "paused", job
polaris.set(job["id"], rate=None)
assert list(call([1, 2, 3])) == [-1, -2, -3] and len(polaris.list(search="closed")) == 1`);
  },
);

test('a retry with repaired code runs only what has failed', nightly(needs('python3')), async () => {
  await run(`
import pathlib, sys
from polarisd import PolarisClient
polaris, file = PolarisClient(), pathlib.Path("inverse/f.py")
file.parent.mkdir()
file.write_text("def f(point): return 1 / point")
job = polaris.submit(code=f"{file}:f", start=0, end=2, metadata={"python": [sys.executable, "-S"]}, options={"maxAttempts": 1})
assert polaris.wait(job["id"])["state"] == "failed"
assert polaris.failures(job["id"])["failed"][0]["error"] == "f.py:1: ZeroDivisionError: division by zero"
file.write_text("def f(point): return -1")
polaris.wait(polaris.retry(job["id"], code=f"{file}:f")["id"])
assert [row["result"] for row in polaris.result(job["id"], "rows")] == [-1, 1]`);
});

test('many jobs are submitted at once, and their events followed', needs('python3'), async () => {
  await run(`
from polarisd import PolarisClient
polaris = PolarisClient()
command = {"name": "exec", "metadata": {"command": ["true"]}}
empty, two, odd = {**command, "start": 0, "end": 0}, {**command, "points": "1,5"}, {"name": "odd", "start": 0, "end": 1}
term = polaris.request("GET", "/v1/cluster")["term"]
*done, odd = polaris.submit_batch([empty] * 100 + [two, odd])
assert len(done) == 101 and all(one["error"] is None for one in done), done
# After an election the client repeats its request, which finds the jobs of the first one.
assert all(one["created"] for one in done) or polaris.request("GET", "/v1/cluster")["term"] > term
assert (odd["created"], odd["error"].code) == (False, "UNKNOWN_JOB_TYPE")
last, seen = done[-1]["id"], []
for event in polaris.events(job=last, topics=["jobs", "cluster"], since=1):
    seen.append(event["event"])
    if seen[-1] == "job-finished": break
assert (seen[0], event["job"], event["state"]) == ("connected", last, "done"), (seen, event)
assert polaris.show(last)["progress"]["done"] == 2
`);
});

test('append gives dates and decimals the types that store gives', needs('python3'), async () => {
  await run(`
from polarisd import PolarisClient, PolarisError
polaris = PolarisClient()
from datetime import date, datetime, timezone
from decimal import Decimal
row = {"day": date(2026, 1, 8), "at": datetime(2026, 1, 8, 3), "utc": datetime(2026, 1, 8, tzinfo=timezone.utc), "price": Decimal("1.10")}
polaris.store("typed_table", [row, row])
for _ in range(2): polaris.append("typed_stream", row)
priced = lambda rows: [{**one, "price": Decimal(one["price"])} for one in rows]
assert priced(one for _, one in polaris.rows("typed_stream")) == priced(polaris.load("typed_table", "rows"))
polaris.append("typed_stream", {**row, "price": Decimal("1.105")})
assert priced(one for _, one in polaris.rows("typed_stream"))[-1]["price"] == Decimal("1.105")
for name, value in ("price", Decimal("1." + "1" * 19)), ("day", row["at"]), ("at", row["utc"]):
    try: raise SystemExit(polaris.append("typed_stream", {name: value}))
    except PolarisError as error: assert name in str(error), error
polaris.append("text_stream", row, types={name: "utf8" for name in row})
polaris.append("text_stream", {**row, "price": Decimal("1.105")})
assert [one["price"] for _, one in polaris.rows("text_stream")] == ["1.10", "1.105"]`);
});

test('rows come back as they were stored, with exact integers', needs('python3'), async () => {
  await run(`
import math
from polarisd import PolarisClient
polaris = PolarisClient()
rows = [
    {"id": 2**62 + 1, "text": "9007199254740993", "part": 0.5, "no": None, "yes": True},
    {"id": -(2**53) - 1, "text": "ü\\n,\\"", "part": 1e300, "no": 1, "yes": False},
    {"id": 1, "text": "", "part": None, "no": 2, "yes": None},
]
polaris.store("rows", rows)
assert polaris.load("rows", "rows") == rows, polaris.load("rows", "rows")
polaris.store("columns", {"a": [2**60, 2**61], "b": ["x", "y"]}, ttl=60)
assert polaris.load("columns") == [{"a": 2**60, "b": "x"}, {"a": 2**61, "b": "y"}]
assert polaris.query('SELECT max(a) AS a FROM columns') == [{"a": 2**61}]
polaris.store("floats", [{"x": 1.5}, {"x": float("inf")}], types={"x": "float64"})
assert polaris.load("floats") == [{"x": 1.5}, {"x": math.inf}]
assert polaris.delete("columns")["name"] == "columns"
nested = [{**row, "in": {"ids": [None, row["id"]], "text": row["text"]}} for row in rows]
polaris.store("nested", nested)
assert polaris.load("nested") == nested, polaris.load("nested")
polaris.append("exact", nested)
assert [row for _, row in polaris.rows("exact")] == nested
plan = polaris.request("POST", "/v1/query/plan", {"sql": "SELECT id, text FROM rows"})["plan"]
del plan["kind"]
followed = list(polaris.follow(polaris.submit("query", input="rows", metadata=plan)["id"]))
assert followed == [{"id": row["id"], "text": row["text"]} for row in rows], followed
`);
});

/** Python: a client, and the text of the error that a call must raise. */
const REFUSAL = `
from polarisd import PolarisClient
polaris = PolarisClient()
def refusal(call, *arguments):
    try: call(*arguments)
    except Exception as error: return str(error)
    raise SystemExit("not refused")
`;

test('a client stores and loads in batches, and watches a job with asyncio', needs('python3'), async () => {
  const sizes = await run(`
from polarisd import PolarisClient
polaris = PolarisClient()
polaris.store("squares", ({"n": n, "square": n * n} for n in range(25_000)))
for batch in polaris.load_stream("squares"):
    print(len(batch))`);
  expect(sizes).toBe('10000\n10000\n5000\n');
  const states = await run(`
import asyncio
from polarisd import AsyncPolarisClient
async def main():
    polaris = AsyncPolarisClient()
    job = await polaris.submit("exec", 0, 10, metadata={"command": ["true"]})
    async for now in polaris.watch(job["id"]):
        print(now["state"])
asyncio.run(main())`);
  expect(states).toMatch(/done\n$/);
});

test('a table of 30 MB is stored and loaded with a third of that in memory', nightly(needs('python3')), async () => {
  await run(`${REFUSAL}
import tracemalloc
tracemalloc.start()
polaris.store("large", ({"n": n, "text": "x" * 10_000} for n in range(3000)))
assert [row["n"] for batch in polaris.load_stream("large", rows=70) for row in batch] == list(range(3000))
assert tracemalloc.get_traced_memory()[1] < 10e6, tracemalloc.get_traced_memory()`);
});

test('batches keep their values, and a source that raises stores nothing', nightly(needs('python3')), async () => {
  await run(`${REFUSAL}
def source():
    row = {"x": 1.0}
    for row["id"] in 1, 2: yield row
    yield []
    yield [{"x": 0.5, "id": 2**62}]
polaris.store("parts", source())
assert "division" in refusal(polaris.store, "parts", ({"x": 1 / n} for n in range(-500, 1)))
expected = [[{"x": 1.0, "id": 1}, {"x": 1.0, "id": 2}], [{"x": 0.5, "id": 2**62}]]
assert repr(list(polaris.load_stream("parts", rows=2))) == repr(expected)
assert list(polaris.query_stream("SELECT * FROM parts ORDER BY id", rows=2)) == expected
assert "at least 1" in refusal(list, polaris.load_stream("parts", rows=0))

polaris.store("verse", [{"line": "to be or not to be"}])
id = polaris.wait(polaris.submit("wordcount", metadata={"dataset": "verse", "column": "line"})["id"])["id"]
assert sum(polaris.result_stream(id, rows=3), []) == polaris.result(id) != []
command = ["sh", "-c", "echo $0; test $0 = 0", "{row.n}"]
polaris.store("two", {"n": [0, 1]})
id = polaris.wait(polaris.submit("exec", input="two", metadata={"command": command, "perPoint": True, "stdout": "bytes"}, options={"maxAttempts": 1})["id"])["id"]
assert "partial" in refusal(list, polaris.result_stream(id)), refusal(list, polaris.result_stream(id))
assert [len(batch) for batch in polaris.result_stream(id, partial=True)] == [1]`);
});

test('DataFrames are stored as one table unless a value would change', nightly(needs('pandas')), async () => {
  await run(
    `${REFUSAL}
import io, pandas, pyarrow
def chunks(text): return pandas.read_csv(io.StringIO(text), chunksize=2)
polaris.store("frames", chunks("n,s\\n1,a\\n2,b\\n3,\\n,"))
assert polaris.load("frames", "arrow").to_pydict() == {"n": [1, 2, 3, None], "s": ["a", "b", None, None]}
assert [list(frame.index) for frame in polaris.load_stream("frames", rows=3)] == [[0, 1, 2], [3]]
for text in "n\\n1\\n2\\n2.5", "n\\na\\nb\\n007", f"n\\n.5\\n.5\\n{2**62 + 1}":
    assert "types=" in refusal(polaris.store, "frames", chunks(text))
polaris.store("frames", chunks("n\\n1\\n2\\n2.5"), types={"n": "float64"})
assert [table["n"].to_pylist() for table in polaris.load_stream("frames", "arrow", rows=2)] == [[1, 2], [2.5]]

polaris.store("frames", [pandas.DataFrame({"kind": [kind]}, dtype="category") for kind in "ab"])
assert list(polaris.load("frames").kind) == ["a", "b"]
one = pyarrow.table({"a": [1]})
assert "columns" in refusal(polaris.store, "frames", [one, pyarrow.table({"a": [1], "b": [2]})])
assert "one form" in refusal(polaris.store, "frames", [one, [{"a": 1}]])
polaris.store("frames", pyarrow.RecordBatchReader.from_batches(one.schema, []))
assert list(polaris.load("frames").columns) == ["a"] and list(polaris.load_stream("frames")) == []`,
    true,
  );
});

test('an upload in batches is repeated whole, and a short download raises', needs('python3'), async () => {
  await run(`${REFUSAL}
import http.server, threading
bodies = []
class Proxy(http.server.BaseHTTPRequestHandler):
    def answer(self):
        bodies.append(self.rfile.read(int(self.headers["Content-Length"])))
        self.wfile.write(b"HTTP/1.0 %d -\\r\\npolaris-rows: 2\\r\\n\\r\\n{}\\n" % (503 if len(bodies) == 1 else 200))
    do_PUT = do_POST = answer
server = http.server.HTTPServer(("127.0.0.1", 0), Proxy)
threading.Thread(target=server.serve_forever, daemon=True).start()
polaris = PolarisClient(f"127.0.0.1:{server.server_port}")
polaris.store("rows", iter([{"a": 1}]))
assert bodies == [b'{"a": 1}\\n'] * 2
assert "1 of 2 rows" in refusal(list, polaris.query_stream("FROM rows"))`);
});

test('the health check names a node that is down, and the cache has its counters', needs('python3'), async () => {
  await run(`${REFUSAL}
import os, socket
closed = socket.socket()
closed.bind(("127.0.0.1", 0))
down, up = "http://%s:%d" % closed.getsockname(), os.environ["POLARIS_URL"].split(",")[0]
health = PolarisClient([down, up]).health_check()
assert health["ready"] and health["nodes"][1] == {"url": up, "ready": True, "detail": "ok"}, health
assert "refused" in health["nodes"][0]["detail"] and not PolarisClient(down).health_check()["ready"]
assert {"hits", "misses", "hitRate"} <= polaris.cache_stats().keys()`);
});

test(
  'waits and iterators of asyncio block neither other calls nor the end of the program',
  nightly(needs('python3')),
  async () => {
    await run(`
import asyncio, concurrent.futures
from polarisd import AsyncPolarisClient, PolarisError
def twice(n): return 2 * n
async def main():
    asyncio.get_running_loop().set_default_executor(concurrent.futures.ThreadPoolExecutor(1))
    polaris = AsyncPolarisClient()
    id = (await polaris.submit("exec", 0, 1, metadata={"command": ["sleep", "600"]}))["id"]
    await polaris.append("quiet", {"n": 1})
    rows = polaris.rows("quiet", follow=True)
    assert await rows.__anext__() == (0, {"n": 1})
    endless, waiting = asyncio.ensure_future(rows.__anext__()), asyncio.ensure_future(polaris.wait(id))
    await polaris.show(id)
    await polaris.cancel(id)
    assert (await waiting)["state"] == "cancelled" and not endless.done()
    assert [answer async for answer in polaris.map(twice, [1, 2])] == [2, 4]
    try: await polaris.load_stream("unknown").__anext__()
    except PolarisError as error: return error.code
if __name__ == "__main__":
    assert asyncio.run(main()) == "NOT_FOUND"`);
  },
);

test('a stream has each appended row once, and is followed until it is sealed', needs('python3'), async () => {
  const output = await run(`
import threading
from polarisd import PolarisClient
polaris = PolarisClient()
def append():
    for n in range(3): print(polaris.append("orders", [{"article": f"pen {n}", "quantity": n}])["end"], flush=True)
    polaris.seal("orders")
polaris.request("PATCH", "/v1/streams/orders", {})
job = polaris.submit("exec", input="orders", metadata={"command": ["cat"], "stdin": "jsonl"})
threading.Thread(target=append).start()
print([(number, row["article"], row["quantity"]) for number, row in polaris.rows("orders", follow=True)])
print(next(polaris.rows("orders", 2)), polaris.wait(job["id"])["progress"]["done"])
`);
  const rows = "[(0, 'pen 0', 0), (1, 'pen 1', 1), (2, 'pen 2', 2)]";
  expect(output.split('\n')).toEqual(['1', '2', '3', rows, "(2, {'article': 'pen 2', 'quantity': 2}) 3", '']);
});

test(
  'a follower of a stream gets widened text as text, outlasts a silence, and ends with its stream',
  nightly(needs('python3')),
  async () => {
    const output = await run(`
import threading
from polarisd import PolarisClient, PolarisError, streams
streams.SILENCE_SECONDS = 0.1
polaris = PolarisClient()
polaris.append("ids", {"id": 1234567890123456789})
rows = polaris.rows("ids", follow=True)
print(next(rows))
polaris.add_columns("ids", {"id": "utf8"})
polaris.append("ids", {"id": "0012345678901234567"})
print(next(rows))
lines_of, again = streams.lines_of, threading.Event()
streams.lines_of = lambda answer: again.set() or lines_of(answer)
threading.Thread(target=lambda: again.wait() and polaris.append("ids", {"id": ["pen"]})).start()
print(next(rows))
polaris.request("DELETE", "/v1/streams/ids")
polaris.append("ids", {"id": [1, 2, 3, 4]})
try: print(next(rows))
except PolarisError as error: print(error.code)
`);
    const rows = ["(0, {'id': 1234567890123456789})", "(1, {'id': '0012345678901234567'})", "(2, {'id': 'pen'})"];
    expect(output.split('\n')).toEqual([...rows, 'NOT_FOUND', '']);
  },
);

test(
  'the worker of the guide shouts each line once, across the loss of the leader',
  nightly(needs('python3')),
  async () => {
    const { cluster } = shared();
    const workers = ['one.py', 'two.py'].map((name) => {
      writeFileSync(
        join(dir, name),
        ofGuide('shout.py').replace('    return', '    import time; time.sleep(0.002)\n    return'),
      );
      const worker = python(join(dir, name));
      worker.stderr?.pipe(process.stderr);
      return worker;
    });
    const program = (rest: string) => `
from polarisd import PolarisClient
polaris = PolarisClient()
${rest}`;
    const id = (
      await run(
        program(`
${OFFERED}
polaris.store("words", [{"line": f"line {at}"} for at in range(1200)])
offered("shout")
print(polaris.submit("shout", input="words", options={"taskSize": 100})["id"])`),
      )
    ).trim();
    const leader = await cluster.leader();
    await cluster.until('a quarter of the job', async () =>
      (await shared().job(id)).progress.done >= 300 ? true : null,
    );
    await cluster.signal(leader, 'SIGKILL');
    await run(
      program(`
assert polaris.wait("${id}")["state"] == "done"
assert polaris.result("${id}") == [{"text": f"LINE {at}"} for at in range(1200)]
assert polaris.result("${id}", with_input=True) == [{"line": f"line {at}", "text": f"LINE {at}"} for at in range(1200)]
assert polaris.verify("${id}")["covered"]`),
    );
    for (const worker of workers) {
      const ended = once(worker, 'exit');
      worker.kill('SIGTERM');
      expect(await ended).toEqual([0, null]);
    }
    cluster.start(leader);
  },
);

test('a function that fails, waits or logs is seen in the job', needs('python3'), async () => {
  await run(`
import threading
from polarisd import NonRetryable, PolarisClient, RetryAfter, Worker
polaris, worker, waited = PolarisClient(), Worker(slots=2), []
${OFFERED}

@worker.task("moody")
def moody(point, task):
    if point == 3 and not waited:
        waited.append(point)
        raise RetryAfter(0.2, "crm answered 429")
    task.log(f"point {point}")
    if point == 5:
        raise ValueError("five is odd")
    if point == 7:
        raise NonRetryable("there is no customer 7")

thread = threading.Thread(target=worker.run)
thread.start()
offered("moody")
id = polaris.submit("moody", 0, 10, options={"maxAttempts": 2})["id"]
job = polaris.wait(id, timeout=120)
[failed, final] = polaris.failures(id)["failed"]
assert (failed["start"], failed["end"], failed["attempts"]) == (5, 6, 2), failed
assert failed["error"] == "ValueError: five is odd", failed
assert (final["start"], final["attempts"], final["error"]) == (7, 1, "there is no customer 7"), final
texts = [line["text"] for line in polaris.logs(id)]
assert "point 9" in texts and any("Traceback" in text for text in texts), texts
assert not any("worker/call.py" in text for text in texts), texts
worker.stop()
thread.join()
`);
});

test(
  'a worker with processes works a stream, whose tasks have the rows of several appends',
  nightly(needs('python3')),
  async () => {
    await run(`
import threading
from polarisd import PolarisClient, Worker
polaris, worker = PolarisClient(), Worker(processes=2)
${OFFERED}
worker.task("greet")(lambda point, task: f"{point} {task.row['id']}")
thread = threading.Thread(target=worker.run)
thread.start()
offered("greet")
def append(*ids): polaris.append("signups", {"id": [2**60 + id for id in ids]})
for ids in ((0, 1), (2,), (3, 4, 5)): append(*ids)
id = polaris.submit("greet", input="signups", from_=1, options={"taskSize": 4, "commitEvery": 3})["id"]
polaris.wait(id, timeout=120, row=5)
append(6)
polaris.seal("signups")
assert polaris.wait(id, timeout=120)["state"] == "done"
assert polaris.result(id) == [{"value": f"{at} {2**60 + at}"} for at in range(1, 7)], polaris.result(id)
assert [row["id"] for row in polaris.follow(id, with_input=True)] == [2**60 + at for at in range(1, 7)]
worker.stop()
thread.join()
`);
  },
);

test(
  'rows are written to fit the columns that another worker has fixed, or their point fails alone',
  needs('python3'),
  async () => {
    await run(`
import threading
from polarisd import PolarisClient, Worker
polaris = PolarisClient()
${OFFERED}
rows = [{"x": 0.5, "n": 1, "text": None}, {"n": 2.0, "x": 2}, {"n": 1.5}, {"new": 1}, {"x": 2**60 + 1}, {"text": 1},
        [{"text": "a"}, {"text": 2}]]
def work(last):
    worker = Worker()
    @worker.task("fit")
    def fit(point, task):
        if point == last: worker.stop()
        return rows[point]
    worker.run()
first = threading.Thread(target=work, args=(0,))
first.start()
offered("fit")
id = polaris.submit("fit", 0, 7, options={"taskSize": 1})["id"]
first.join()
work(6)
assert polaris.wait(id, timeout=120)["state"] == "failed"
made = [tuple(row.values()) for row in polaris.result(id, partial=True)]
assert made == [(0.5, 1, None), (2.0, 2, None), (None, None, "a"), (None, None, "2")], made
errors = [one["error"] for one in polaris.failures(id)["failed"]]
advice = [error.partition("output=")[2].partition(")")[0] for error in errors]
assert advice == ['{"n": "float64"}', '{"new": "int64"}', '{"x": "utf8"}', '{"text": "int64"}'], errors
`);
  },
);

test(
  'long values travel as Arrow, and have the columns and values of JSON lines',
  nightly(needs('python3')),
  async () => {
    await run(`
import math, threading
from polarisd import PolarisClient, Worker, tables
from polarisd.worker import reports
polaris, worker = PolarisClient(), Worker()
${OFFERED}
floats = [-0.0, 1.0, math.nan, -math.inf, 5e-324] * 10
rows = [{"id": 2**60 + at, "x": at / 2, "v": floats, "ids": [2**60] * 40, "text": "é\\n" * 3000, "ok": at > 1} for at in range(6)]
rows[1] = {**dict.fromkeys(rows[0]), "v": [], "text": "1" * 5000}
polaris.store("long-values", rows)
@worker.task("same")
def same(point, task):
    assert repr(task.row) == repr(rows[point])
    # The integers of the fifth row must become floats, and the last row is so long that it is reported alone.
    return {**task.row, "image": b"\\xff" * (7 << 20 if point == 5 else 300), **({"v": [1] * 40} if point == 4 else {})}
transfer, kinds = reports.Reports._transfer, []
def noted(self, method, what, body, query, headers):
    if "of" not in query: kinds.append((what, headers.get("Content-Type", headers.get("Accept")).startswith(tables.ARROW)))
    return transfer(self, method, what, body, query, headers)
reports.Reports._transfer = noted
thread = threading.Thread(target=worker.run, daemon=True)
thread.start()
offered("same")
def result():
    id = polaris.submit("same", input="long-values", options={"taskSize": 2})["id"]
    assert polaris.wait(id, timeout=120)["state"] == "done", polaris.failures(id)
    return repr(polaris.result(id)), tables.fetch_types(polaris._nodes, f"/v1/jobs/{id}/result", {})
as_arrow = result()
assert kinds[:2] == [("input", True), ("output", True)] and ("input", False) not in kinds and ("output", False) in kinds, kinds
reports.write_rows = lambda *_: None
assert result() == as_arrow
worker.stop()
thread.join()
`);
  },
);

// The last test: from now on the cluster requires tokens.
test(
  'client and worker of a team work over TLS, with a token and in a namespace',
  nightly(needs('python3')),
  async () => {
    const { cluster } = shared();
    const urls = cluster.ids.map((id) => cluster.url(id).replace('http:', 'https:'));
    const open = new PolarisClient({ urls, tls: { ca: certificates.text('ca.crt') } });
    const admin = await open.tokens.create({ name: 'admin', role: 'admin' });
    const { tokens } = new PolarisClient({ urls, tls: { ca: certificates.text('ca.crt') }, token: admin.secret });
    const worker = await tokens.create({ name: 'worker', role: 'worker', namespace: 'team' });
    await run(`
import os, threading
from polarisd import PolarisClient, PolarisError, Worker

def refusal(code, **access):
    try: PolarisClient(URLS, **access).list()
    except PolarisError as error:
        assert error.code == code, error
        return error.detail
    raise SystemExit("not refused: " + code)

URLS, TLS = ${JSON.stringify(urls)}, {"ca": "${ca}"}
assert "certificate" in refusal("UNREACHABLE", token="${admin.secret}")
refusal("UNAUTHORIZED", **TLS)
refusal("UNAUTHORIZED", **TLS, token="wrong")
refusal("FORBIDDEN", **TLS, token="${worker.secret}")

for odd, text in (({"ca": "absent.crt"}, "absent.crt"), ({"token": "${admin.secret}\\n"}, "line ends")):
    try: raise SystemExit(PolarisClient(URLS, **odd))
    except ValueError as error: assert text in str(error) and "${admin.secret}" not in str(error)

polaris = PolarisClient(URLS, **TLS, token="${admin.secret}", namespace="team")
os.environ.update(POLARIS_URL=",".join(URLS), POLARIS_TLS_CA=TLS["ca"], POLARIS_TOKEN="${worker.secret}", POLARIS_NAMESPACE="team")
worker = Worker()
${OFFERED}

@worker.task("double")
def double(point, task): return {"twice": 2 * task.row["number"]}

thread = threading.Thread(target=worker.run)
thread.start()
offered("double")
polaris.store("numbers", {"number": [1, 2, 3]})
id = polaris.submit("double", input="numbers")["id"]
assert polaris.wait(id, timeout=120)["state"] == "done"
assert polaris.result(id) == [{"twice": 2}, {"twice": 4}, {"twice": 6}]
assert [job["id"] for job in polaris.list()] == [id]
assert id not in [job["id"] for job in PolarisClient(token="${admin.secret}", namespace="default").list()]
worker.stop()
thread.join()
`);
  },
);
