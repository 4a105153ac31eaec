// @module-tag process
/** Parts of the Python package that need no cluster. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { PACKAGE_DIR, packageVersion } from '../../src/base/system/package.ts';
import { needs } from '../support/needs.ts';

function run(program: string): string {
  const env = {
    PATH: process.env['PATH'],
    PYTHONPATH: join(PACKAGE_DIR, 'src/client/python'),
    PYTHONDONTWRITEBYTECODE: '1',
  };
  return execFileSync('python3', ['-S', '-c', program], { env, encoding: 'utf8' });
}

test('it works where Python has no clock_gettime, as on Windows', needs('python3'), () => {
  const program = `
import time
for name in ("clock_gettime", "CLOCK_MONOTONIC", "CLOCK_BOOTTIME"):
    if hasattr(time, name): delattr(time, name)
from polarisd import worker
print(worker.now() <= worker.now())`;
  expect(run(program)).toBe('True\n');
});

/**
 * Python: a node where each change is made at once, so that a repeated one is refused. `lost`: it answers no first
 * request.
 */
const CHANGED = `
import http.server, json, threading
from polarisd import PolarisClient, PolarisError
lost, seen = True, set()

class Node(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def log_message(self, *_): pass
    def answer(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        request = (self.command, self.path)
        if self.command == "GET": return self.send(200, {"state": self.path.split("/")[-1]})
        if lost and request not in seen:
            seen.add(request)
            self.close_connection = True
            return
        code = "NOT_FOUND" if self.command == "DELETE" else "WRONG_STATE"
        self.send(409, {"code": code, "detail": "", "retryable": False})
    def send(self, status, body):
        data = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)
    do_GET = do_POST = do_DELETE = answer

server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Node)
threading.Thread(target=server.serve_forever, daemon=True).start()
polaris = PolarisClient(f"http://127.0.0.1:{server.server_port}")
`;

test('a change whose answer was lost succeeds when it is repeated', needs('python3'), () => {
  const program = `${CHANGED}
changes = [lambda: polaris.retry("failed"), lambda: polaris.cancel("cancelled"), lambda: polaris.approve("running"), lambda: polaris.delete("rows")]
print([change() for change in changes])
for lost, change in [(False, change) for change in changes] + [(True, lambda: polaris.cancel("done"))]:
    try: print(change())
    except PolarisError as error: print(error.code)`;
  const results = "[{'state': 'failed'}, {'state': 'cancelled'}, {'state': 'running'}, {'name': 'rows'}]";
  const refusals = ['WRONG_STATE', 'WRONG_STATE', 'WRONG_STATE', 'NOT_FOUND', 'WRONG_STATE'];
  expect(run(program)).toBe(`${[results, ...refusals].join('\n')}\n`);
});

test('events go on after a lost connection, from the last one that was complete', needs('python3'), () => {
  const program = `${CHANGED}
parts = [b'id: 7\\ndata: {"at": 7}\\n\\nid: 8\\ndata: {"a', b'data: {"at": 8}\\n\\n']
def events(self):
    print(self.path)
    self.send_response(200)
    self.send_header("Content-Type", "text/event-stream")
    self.send_header("Connection", "close")
    self.end_headers()
    self.wfile.write(parts.pop(0))
Node.do_GET = events
stream = polaris.events(topics=["jobs", "workers"], since=5)
print(next(stream), next(stream))`;
  const paths = [5, 7].map((since) => `/v1/events?topic=jobs%2Cworkers&since=${since}\n`);
  expect(run(program)).toBe(`${paths.join('')}{'at': 7} {'at': 8}\n`);
});

test('events continue at the next node when one ends its stream, as a cut-off node does', needs('python3'), () => {
  const program = `${CHANGED}
def events(self):
    self.send_response(200)
    self.send_header("Content-Type", "text/event-stream")
    self.send_header("Connection", "close")
    self.end_headers()
    self.wfile.write(b'data: {"port": %d}\\n\\n' % self.server.server_port)
Node.do_GET = events
second = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Node)
threading.Thread(target=second.serve_forever, daemon=True).start()
ports = [server.server_port, second.server_port]
stream = PolarisClient([f"http://127.0.0.1:{port}" for port in ports]).events()
print([next(stream)["port"], next(stream)["port"]] == ports)`;
  expect(run(program)).toBe('True\n');
});

test(
  'a worker follows the extension of its session, and keeps what an earlier answer has granted',
  needs('python3'),
  () => {
    const program = `
from types import SimpleNamespace as Stub
from polarisd.worker import session as module
time, told, answer = 0, [], {"session": 1, "sessionTtlMs": 5000}
module.now = lambda: time
session = module.Session(Stub(once=lambda *_, **__: Stub(json=lambda: answer)), Stub(tell=lambda **state: told.append(state["ttl"])), "w")
session.join({})
for time, extension in ((1, {"extension": {"ttlMs": 30000, "paceMs": 3000}}), (2, {})):
    answer = {"session": 1, "sessionTtlMs": 5000, **extension}
    session.ask("claim", {}, timeout=1)
for time in (20, 22): print(session.may_begin())
print(told)`;
    expect(run(program)).toBe('True\nFalse\n[5.0, 30.0, 5.0]\n');
  },
);

test('errors can be pickled with all their fields', needs('python3'), () => {
  const program = `
import pickle
from polarisd import NonRetryable, PolarisError, RetryAfter, ServiceUnavailable
lost = PolarisError("NO_LEADER", "wait", status=503, retryable=True)
lost.unsure = True
for error in (lost, RetryAfter(30), RetryAfter(2, "busy"), NonRetryable("no"), ServiceUnavailable("crm")):
    copy = pickle.loads(pickle.dumps(error))
    print((type(copy), str(copy), vars(copy)) == (type(error), str(error), vars(error)))`;
  expect(run(program)).toBe('True\n'.repeat(5));
});

test('the version of the wheel changes with any file of the package', needs('python3'), () => {
  const program = `
import os, shutil, tempfile, runpy, polarisd
with tempfile.TemporaryDirectory() as folder:
    shutil.copytree(os.environ["PYTHONPATH"], folder + "/copy")
    build = runpy.run_path(folder + "/copy/build_package.py")["build_wheel"]
    print(polarisd.__version__, build(folder).split("-")[1])
    with open(folder + "/copy/polarisd/worker/lease.py", "a") as file: file.write("#")
    print(build(folder).split("-")[1])`;
  const [installed, same, changed] = run(program).split(/\s/);
  expect(same).toBe(installed);
  expect(changed).not.toBe(installed);
  expect(changed?.split('+')[0]).toBe(packageVersion());
});

test('whatever a function returns becomes rows', needs('python3'), () => {
  const program = `
import collections, dataclasses, datetime, enum
from polarisd.worker.returns import encode
Pair, Colour = collections.namedtuple("Pair", "a b"), enum.Enum("Colour", {"RED": "red"})
Item = dataclasses.make_dataclass("Item", ["id", "pair"])
for made in (0, False, "", 2**63 - 1, b"\\xff", Colour.RED, datetime.date(2030, 1, 2), (1, "a"), Pair(1, 2), Item(1, Pair(2, 3)),
             [1, 2], ({"a": 1}, {"a": 2}), ({"a": n} for n in (1, 2)), {1: {2}}, None, [], {}):
    print(encode(made, {}).lines.decode().replace("\\n", "").replace(" ", ""))`;
  expect(run(program).split('\n')).toEqual([
    ...['0', 'false', '""', '9223372036854775807', '"/w=="', '"red"', '"2030-01-02"'].map((one) => `{"value":${one}}`),
    ...['{"value_0":1,"value_1":"a"}', '{"a":1,"b":2}', '{"id":1,"pair":{"a":2,"b":3}}', '{"value":1}{"value":2}'],
    ...['{"a":1}{"a":2}', '{"a":1}{"a":2}', '{"1":[2]}', '', '', '', ''],
  ]);
});

test('a value that would lose something fails its point, and store refuses it', needs('python3'), () => {
  const program = `
import concurrent.futures, decimal, pathlib, uuid
from polarisd import NonRetryable, tables
from polarisd.worker import columns
from polarisd.worker.returns import encode
async def send(): pass
sending = send()
sending.close()
def refusal(kind, convert, *arguments):
    try: return "stored " + str(convert(*arguments))
    except kind as error: return str(error)
for made, words in (([sending], "await it"), (concurrent.futures.Future(), "result()"), ({"v": map(str, [1])}, "list()"),
                    (object(), "type object"), ({object(): 1}, "type object"), ({1: 1, "1": 2}, "two columns"),
                    ([0, "007"], "has text"), ([True, 1], "have booleans")):
    assert words in refusal(NonRetryable, encode, made, {}), words
assert "has text" in refusal(NonRetryable, columns.fit, {"v": "int64"}, {"v": "utf8"})
for table in {"a": {0: 10}}, {"a": "xyz"}, {"a": 1}, [1], [{"a": object()}], [{"a": b""}]:
    assert not refusal(TypeError, tables.encode, table).startswith("stored"), table
print(tables.encode({"a": [decimal.Decimal("1.10"), uuid.UUID(int=0), pathlib.PurePosixPath("a/b")]})[1].decode(), end="")
print(columns.written_for(b'{"text": NaN, "x": NaN}', {"text": "utf8", "x": "float64"}).decode(), end="")`;
  const texts = ['1.10', '00000000-0000-0000-0000-000000000000', 'a/b'].map((text) => `{"a": "${text}"}\n`);
  expect(run(program)).toBe(`${texts.join('')}{"text": null, "x": NaN}\n`);
});

test('a table refuses a nested key that would arrive as a string, and names its place', needs('python3'), () => {
  const program = `
from polarisd import tables
def show(table, **types):
    try: print(tables.encode(table, types)[1].decode(), end="")
    except ValueError as error: print(str(error).split(",")[0])
for cell in {"by": [{0: "a"}]}, {"by": [{"0": "a"}]}:
    show([{"m": cell}]), show({"m": (cell,)}), show({"m": iter([cell])})
show({"m": iter([{0: "a"}])}, m="utf8"), show([{0: "a"}])`;
  expect(run(program).split('\n')).toEqual([
    ...Array(3).fill("column 'm.by.0' has a dictionary with the key 0"),
    ...Array(3).fill('{"m": {"by": [{"0": "a"}]}}'),
    ...['{"m": {"0": "a"}}', '{"0": "a"}', ''],
  ]);
});

test('buffers and rows of databases are whole, and a row that is too long fails its point', needs('python3'), () => {
  const program = `
import io, os, sqlite3
from polarisd import NonRetryable
from polarisd.worker.returns import encode
buffer, database = io.BytesIO(), sqlite3.connect(":memory:")
buffer.write(b"a\\nb")
database.row_factory = sqlite3.Row
rows = database.execute("select 1 as id, 20 as age").fetchall()
with open(os.devnull) as file:
    for made in buffer, io.StringIO("a"), rows[0], rows, file, "x" * (256 << 20):
        try: print(encode(made, {}).lines.decode(), end="")
        except NonRetryable as error: print(str(error).split(": ")[1])
database.close()`;
  expect(run(program).split('\n')).toEqual([
    ...['{"value": "YQpi"}', '{"value": "a"}', '{"id": 1, "age": 20}', '{"id": 1, "age": 20}'],
    ...['read() it', 'split it, or return the path of a file', ''],
  ]);
});

test('NaN among text is null, and an append refuses a text that would change as a number', needs('python3'), () => {
  const program = `
from polarisd import streams, tables
producer = streams.Producer(None, "orders")
producer._kinds = lambda: print("asked") or {"text": 5, "n": 3}
def append(row, **types):
    try: print(producer.fitted(tables.encode([row])[1], types).decode(), end="")
    except ValueError: print("refused")
append({"n": "7"}), append({"n": "007"}), append({"n": "1.10"}), append({"n": "1.10"}, n="float64")
append({"text": "007"}), append({"text": float("nan"), "n": float("nan")})
print(tables.encode({"a": [float("nan"), float("inf")]}, {"a": "utf8"})[1].decode(), end="")`;
  expect(run(program).split('\n')).toEqual([
    ...['{"n": "7"}', 'asked', 'refused', 'asked', 'refused', '{"n": "1.10"}', '{"text": "007"}'],
    ...['asked', '{"text": null, "n": NaN}', '{"a": null}', '{"a": "Infinity"}', ''],
  ]);
});

test('threads that a fork would lack are noticed', needs('python3'), () => {
  const program = `
from concurrent.futures import ThreadPoolExecutor
from polarisd.worker.launcher import _other_threads
print(_other_threads())
with ThreadPoolExecutor(1, "pool") as pool:
    pool.submit(int).result()
    print(_other_threads() == ["pool_0"] or __import__("sys").version_info < (3, 9))`;
  expect(run(program)).toBe('[]\nTrue\n');
});

test('whole floats are read as floats', needs('python3'), () => {
  const program = `
from polarisd.tables import ColumnType, decode_rows
types = {"n": ColumnType(2, {}), "x": ColumnType(3, {}), "list": ColumnType(12, {"item": ColumnType(3, {})})}
print(decode_rows(b'{"n":1,"x":1,"list":[2,-0]}', lambda: types))`;
  expect(run(program)).toBe("[{'n': 1, 'x': 1.0, 'list': [2.0, -0.0]}]\n");
});

test('the warnings of a node are printed, once for a batch, and never raised', needs('python3'), () => {
  const program = `${CHANGED}
import sys, warnings
sys.stderr = sys.stdout
warnings.simplefilter("error")
def warn(self):
    self.rfile.read(int(self.headers["Content-Length"]))
    job = {"warnings": [self.path], "problem": None}
    self.send(200, {**job, "results": [job, job]})
Node.do_POST = Node.do_PATCH = warn
polaris.submit("mail", 0, 1)
polaris.submit_batch([{"name": "mail"}] * 2)
polaris.set("a", {"url": ""})`;
  expect(run(program)).toBe('polaris: /v1/jobs\npolaris: /v1/jobs/batch\npolaris: /v1/jobs/a\n');
});
