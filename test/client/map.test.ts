// @module-tag process
/** `map` and the change of code, from the SDK against a real node. */

import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { builtPath, PACKAGE_DIR } from '../../src/base/system/package.ts';
import { type JobJson, type MapItemsOptions, type PolarisClient, RowFailedError } from '../../src/index.ts';
import { namespacePerTest } from '../cluster/namespaces.ts';
import { needs } from '../support/needs.ts';
import { barePython } from '../support/python-interpreter.ts';
import { nightly } from '../support/tiers.ts';
import { project } from './code-project.ts';

const cluster = namespacePerTest();
const urls = (): string[] => [cluster().url];
const connect = (): PolarisClient => cluster().client;

function runPython(cwd: string, program: string, ...args: readonly string[]): string {
  const [python, ...flags] = barePython();
  const env = { ...cluster().env, PYTHONPATH: join(PACKAGE_DIR, 'src/client/python'), PYTHONDONTWRITEBYTECODE: '1' };
  return execFileSync(python, [...flags, '-c', program, ...args], { cwd, env, encoding: 'utf8' });
}

async function collect(answers: AsyncIterable<unknown>): Promise<{ answers: unknown[]; thrown?: unknown }> {
  const all: unknown[] = [];
  try {
    for await (const answer of answers) all.push(answer);
    return { answers: all };
  } catch (thrown) {
    return { answers: all, thrown };
  }
}

test('each item has one answer, in order, also if that is nothing or a list; a call whose answers were read runs anew', async () => {
  const code = join(project({ 'same.ts': 'export default async (item: unknown) => item;' }), 'same.ts');
  const items = [1, undefined, [], [{ a: 1 }, { a: 2 }], null, { b: 2n }, 'text', { point: 7, answer: 8 }];
  const jobs: string[] = [];
  const options = { parallel: 4, onJob: ({ id }: JobJson) => void jobs.push(id) };
  // This reader leaves early, so the next one gets the answers of its job.
  await connect().map(code, items, options).next();
  for (const more of [{}, {}, { reuse: true }, { again: true }]) {
    expect(await collect(connect().map(code, items, { ...options, ...more }))).toStrictEqual({ answers: items });
  }
  expect(jobs.map((id) => jobs.indexOf(id))).toEqual([0, 0, 2, 2, 4]);
  expect(await collect(connect().map(code, []))).toEqual({ answers: [] });
  expect((await collect(connect().map(code, [1, () => 1]))).thrown).toMatchObject({
    detail: expect.stringContaining('item 1 cannot be sent'),
  });
});

test('params keep the order of their keys, and a call with another order does not get the former answers', async () => {
  const code = join(
    project({ 'first.js': 'export default (_, { params }) => Object.keys(params.rules)[0];' }),
    'first.js',
  );
  const firstOf = (rules: Record<string, number>) => collect(connect().map(code, [1], { params: { rules } }));
  expect(await firstOf({ b: 1, a: 2 })).toEqual({ answers: ['b'] });
  expect(await firstOf({ a: 2, b: 1 })).toEqual({ answers: ['a'] });
});

test('with amend, the items that are left get the new order of params', async () => {
  const source = `export default (item, { params, nonRetryable }) => {
    const [first] = Object.keys(params.rules);
    if (item === 2 && first === 'b') throw nonRetryable('no rule');
    return first;
  };`;
  const code = join(project({ 'first.js': source }), 'first.js');
  const firstOf = (rules: Record<string, number>, amend = false) =>
    collect(connect().map(code, [1, 2], { params: { rules }, amend }));
  expect((await firstOf({ b: 1, a: 2 })).thrown).toBeInstanceOf(RowFailedError);
  expect(await firstOf({ a: 2, b: 1 }, true)).toEqual({ answers: ['b', 'a'] });
});

test('a failed item throws with its input after the answers before it, and the same call runs only that item again', async () => {
  const folder = project({
    broken: '',
    'score.ts': `import { appendFileSync, existsSync } from 'node:fs';
      export default ({ id }, { params, nonRetryable }) => {
        if (id === 2 && existsSync(params.folder + '/broken')) throw nonRetryable('no such customer');
        appendFileSync(params.folder + '/calls', String(id));
        return 10 * id;
      };`,
  });
  const client = connect();
  const call = () =>
    client.map(
      join(folder, 'score.ts'),
      [0, 1, 2, 3, 4].map((id) => ({ id })),
      { params: { folder } },
    );
  const { answers, thrown } = await collect(call());
  expect(answers).toEqual([0, 10]);
  expect(thrown).toBeInstanceOf(RowFailedError);
  expect(thrown).toMatchObject({ index: 2, input: { id: 2 }, message: expect.stringContaining('no such customer') });
  rmSync(join(folder, 'broken'));
  expect(await collect(call())).toEqual({ answers: [0, 10, 20, 30, 40] });
  expect([...readFileSync(join(folder, 'calls'), 'utf8')].sort().join('')).toBe('01234');
});

test('a failed item throws while the items behind it still run', async () => {
  const source = `export default (item, { nonRetryable, signal }) => {
    if (item === 0) throw nonRetryable('bad');
    return new Promise((resolve) => signal.addEventListener('abort', resolve));
  };`;
  const client = connect();
  const { thrown } = await collect(
    client.map(join(project({ 'f.js': source }), 'f.js'), [0, 1], { options: { taskSize: 1 } }),
  );
  expect(thrown).toMatchObject({ index: 0, input: 0 });
  expect(await client.cancel((thrown as RowFailedError).job)).toMatchObject({ state: 'cancelled' });
});

test('a job that no worker can set up ends the call with the reason, and continues with other code', async () => {
  const code = join(project({ 'f.ts': "throw new Error('no model');\nexport default () => 1;" }), 'f.ts');
  const client = connect();
  const jobs: JobJson[] = [];
  const { answers, thrown } = await collect(client.map(code, [1, 2], { onJob: (job) => jobs.push(job) }));
  const id = jobs[0]?.id ?? '';
  expect(answers).toEqual([]);
  expect(thrown).toMatchObject({ code: 'WRONG_STATE', detail: expect.stringMatching(/paused: .*f\.ts:1: no model/) });
  writeFileSync(code, 'export default () => 1;');
  const resumed = await client.resume(id, { code });
  expect(await client.wait(id)).toMatchObject({ state: 'done', versions: [resumed.code?.version] });
});

test('the files that are stdout and stderr of a program are not sent with its folder, also not through a link', () => {
  const cwd = project({
    'last.txt': { link: 'out.txt' },
    'main.mjs': `import { PolarisClient } from ${JSON.stringify(builtPath('src/index.js'))};
      const job = { name: 'exec', code: '.', start: 0, end: 0, metadata: { command: ['true'] } };
      await new PolarisClient({ urls: ${JSON.stringify(urls())} }).submit(job, { onCode: ({ files }) => console.log(files) });`,
  });
  execFileSync('sh', ['-c', '"$0" main.mjs > out.txt 2> errors.txt', process.execPath], { cwd });
  expect(readFileSync(join(cwd, 'out.txt'), 'utf8')).toBe('1\n');
});

test('a job that a retry gave other code belongs to the call with that code', async () => {
  const broken =
    "export default (item, { nonRetryable }) => { if (item === 1) throw nonRetryable('no'); return item; };";
  const code = join(project({ 'f.js': broken }), 'f.js');
  const client = connect();
  const jobs: string[] = [];
  const call = () => collect(client.map(code, [0, 1], { onJob: ({ id }) => void jobs.push(id) }));
  const { job } = (await call()).thrown as RowFailedError;
  await client.wait(job);
  writeFileSync(code, 'export default (item) => item + 100;');
  await client.retry(job, { code });
  expect(await call()).toEqual({ answers: [0, 101] });
  writeFileSync(code, broken);
  expect(await call()).toMatchObject({ answers: [0], thrown: { index: 1 } });
  expect(jobs.map((id) => id === job)).toEqual([true, true, false]);
});

test('a finished at-most-once call is refused, and only one name adopts its answers', async () => {
  const code = join(project({ 'f.js': 'export default () => crypto.randomUUID();' }), 'f.js');
  const call = (more: MapItemsOptions = {}) =>
    collect(connect().map(code, [1], { ...more, options: { delivery: 'at-most-once' }, onNotice: () => {} }));
  const first = await call();
  expect(String((await call()).thrown)).toMatch(/nothing ran.*again: true.*runName/);
  expect([await call({ runName: 'monday' }), await call({ runName: 'monday' })]).toEqual([first, first]);
  const others = [await call({ runName: 'tuesday' }), await call({ again: true })];
  expect(new Set([first, ...others].flatMap(({ answers }) => answers)).size).toBe(3);
});

test('a dry run is refused', async () => {
  const { thrown } = await collect(connect().map('./f.js', [1], { options: { dryRun: true } }));
  expect(thrown).toMatchObject({ code: 'BAD_OPTION' });
});

test(
  'in Python, a call finds its job by the present code, and lifts no pause of an operator',
  nightly(needs('python3')),
  () => {
    const cwd = project({ 'f.py': 'def f(item): return item / item\n' });
    const program = `
from pathlib import Path
from polarisd import PolarisClient
from polarisd._rerun.backend import Backend, Call
from polarisd._rerun.call import CALL_LABEL, ROWS_LABEL
from polarisd._rerun.driver import Driver
from polarisd.code.archive import pack
polaris, old = PolarisClient(${JSON.stringify(urls()[0])}), pack("f.py:f")
def start(archive, again=False, **options):
    fields = {"metadata": {"map": True, "python": "absent"}, "title": None, "labels": {}, "options": options}
    return Driver(Backend(Call(archive, ["0", "1"], fields, again, False, False, None), polaris)).start()
id = start(old)
assert {ROWS_LABEL, CALL_LABEL} <= set(polaris.show(id)["labels"])
Path("f.py").write_text("def f(item): return 1")
polaris.resume(id, code="f.py:f")
assert start(pack("f.py:f")) == id != start(old, again=True)
class Paused:
    def resume(self, id): raise AssertionError("resumed")
Driver(Backend(Call(old, ["0", "1"], {"metadata": {"map": True, "python": "absent"}, "options": {}}, False, False, False, None), Paused()))._continue({**polaris.show(id), "state": "paused", "reason": "by request"})
try: start(old, dryRun=True)
except Exception as error: print(error.code)`;
    expect(runPython(cwd, program)).toBe('BAD_OPTION\n');
  },
);

test('other code repeats no item of an at-most-once call, and a job that waits does not hold up a corrected call', async () => {
  const folder = project({});
  const file = join(folder, 'mail.ts');
  const write = (word: string) => writeFileSync(file, `export default (item) => '${word}' + item;`);
  const client = connect();
  const once = { reuse: true, options: { delivery: 'at-most-once' } } as const;
  write('old');
  await collect(client.map(file, ['a'], once));
  write('new');
  await expect(client.map(file, ['a', 'b'], once).next()).rejects.toThrow(/its code has changed; nothing ran/);
  expect((await collect(client.map(file, ['a', 'b'], { ...once, amend: true }))).answers).toEqual(['olda', 'newb']);

  // No worker has the tag, so this job never ends.
  const left = new AbortController();
  let stuck = '';
  const onJob = ({ id }: { id: string }) => {
    stuck = id;
    left.abort();
  };
  await client
    .map(file, ['a', 'c'], { options: { requires: ['absent'] }, onJob, signal: left.signal })
    .next()
    .catch(() => {});
  expect((await collect(client.map(file, ['a', 'b']))).answers).toEqual(['newa', 'newb']);
  await client.cancel(stuck);
});

test('a call that continues its job gives it new options, but no other delivery', async () => {
  const source =
    "export default (item, { nonRetryable }) => { if (item === 1) throw nonRetryable('no'); return item; };";
  const code = join(project({ 'tuned.js': source }), 'tuned.js');
  const client = connect();
  const notices: string[] = [];
  const call = async (options: MapItemsOptions) =>
    (await collect(client.map(code, [0, 1], { ...options, onNotice: ({ text }) => notices.push(text) }))).thrown;
  const { job, message } = (await call({})) as RowFailedError;
  expect(message).toContain('amend: true');
  await client.wait(job);
  expect(await call({ options: { maxAttempts: 7 } })).toMatchObject({ job });
  expect((await client.wait(job)).options.maxAttempts).toBe(7);
  const options = { delivery: 'at-most-once' } as const;
  expect(String(await call({ options, amend: true }))).toContain('its delivery was at-least-once; nothing ran');
  await call({ options });
  expect(notices).toEqual([`starting over, since its delivery was at-least-once (job ${job})`]);
});

test('an unfinished job takes another chunk size, and never answers for other params', async () => {
  const folder = project({
    'scale.js': `import { appendFileSync } from 'node:fs';
      export default (items, { params, nonRetryable }) => {
        appendFileSync(params.log, items.join('') + ' ');
        if (items.includes(3) && items.length === 1) throw nonRetryable('alone');
        return items.map((item) => item * params.factor);
      };`,
  });
  const [client, log] = [connect(), join(folder, 'calls')];
  async function call(chunk: number, factor: number, options: MapItemsOptions['options'] = {}, amend = false) {
    writeFileSync(log, '');
    const notices: string[] = [];
    const given = { chunk, params: { log, factor }, amend, parallel: 1, options: { taskSize: 4, ...options } };
    const { answers, thrown } = await collect(
      client.map(join(folder, 'scale.js'), [1, 2, 3, 3], { ...given, onNotice: ({ text }) => notices.push(text) }),
    );
    if (thrown instanceof RowFailedError) await client.wait(thrown.job);
    else if (thrown !== undefined) notices.push(String(thrown));
    return [answers.join(), readFileSync(log, 'utf8').trim(), ...notices];
  }
  expect(await call(1, 1)).toEqual(['1,2', '1 2 3 3']);
  expect(await call(1, 1, { requires: ['gpu'], throttle: { kind: 'command', command: ['true'] } })).toEqual([
    '1,2',
    '3 3',
    expect.stringMatching(/keeps its requires, throttle$/),
  ]);
  expect(await call(2, 2, {}, true)).toEqual(['', '', expect.stringMatching(/differs in params; nothing ran/)]);
  expect(await call(2, 2)).toEqual(['2,4,6,6', '12 33', expect.stringContaining('differs in params')]);
  expect(await call(2, 3)).toEqual(['3,6,9,9', '12 33']);
  expect(await call(2, 1)).toEqual(['1,2,3,3', '33']);
  expect(await call(1, 1)).toEqual(['1,2', '1 2 3 3']);
});

test('a call with another chunk size joins a running job, unless it has other params', async () => {
  const code = join(project({ 'waits.js': 'export default (items) => items;' }), 'waits.js');
  const client = connect();
  const jobs: string[] = [];
  const notices: unknown[] = [];
  for (const options of [{ chunk: 2 }, { chunk: 1 }, { chunk: 3 }, { chunk: 3, params: { a: 1 } }]) {
    const left = new AbortController();
    const onJob = ({ id }: JobJson): void => {
      jobs.push(id);
      left.abort();
    };
    const waiting = { ...options, options: { requires: ['absent'] }, signal: left.signal };
    await collect(client.map(code, [1, 2], { ...waiting, onJob, onNotice: (notice) => notices.push(notice) }));
  }
  expect([jobs.map((id) => jobs.indexOf(id)), notices]).toEqual([[0, 0, 0, 3], []]);
  expect((await client.show(jobs[0]!)).metadata).toMatchObject({ chunk: 3 });
  for (const id of new Set(jobs)) await client.cancel(id);
});

test('in Python, another chunk size repeats no row of an at-most-once job', nightly(needs('python3')), () => {
  const cwd = project({
    'sizes.py': `import polarisd
def f(rows):
    if rows == [3]: raise polarisd.NonRetryable("alone")
    return [len(rows)] * len(rows)`,
  });
  const program = `
from polarisd import PolarisClient
polaris, options = PolarisClient(${JSON.stringify(urls()[0])}), {"delivery": "at-most-once", "taskSize": 4}
for chunk in 1, 2:
    answers = list(polaris.map("sizes.py:f", [1, 2, 3, 3], chunk=chunk, options=options, return_exceptions=True))
    print(*("uncertain" if "may or may not" in str(one) else one for one in answers))`;
  expect(runPython(cwd, program)).toBe('1 1 uncertain uncertain\n'.repeat(2));
});

test('an at-most-once call whose last job was deleted needs again, even after an edit of a comment', async () => {
  const folder = project({ 'half.ts': 'export default (item: number) => item / 2;' });
  const client = connect();
  const jobs: string[] = [];
  const call = (options: MapItemsOptions = {}, items = [2, 4]) =>
    collect(
      client.map(join(folder, 'half.ts'), items, {
        options: { delivery: 'at-most-once' },
        ...options,
        onJob: ({ id }) => void jobs.push(id),
      }),
    );
  const REFUSED = { answers: [], thrown: { detail: expect.stringMatching(/last job was deleted.*again: true/) } };
  await call();
  await call({ again: true });
  await client.deleteJob(jobs[1]!);
  expect(await call()).toMatchObject(REFUSED);
  expect(await call({ reuse: true }, [2, 4, 8])).toMatchObject(REFUSED);
  await client.deleteJob(jobs[0]!);
  writeFileSync(join(folder, 'half.ts'), '// Halves.\nexport default (item: number) => item / 2;');
  expect(await call()).toMatchObject(REFUSED);
  expect([await call({ again: true }), await call({}, [6])]).toEqual([{ answers: [1, 2] }, { answers: [3] }]);
  await call({ options: {} });
  await client.deleteJob(jobs.at(-1)!);
  expect(await call({ options: {} })).toEqual({ answers: [1, 2] });
});

test('in Python, a call runs all rows right after the last answer of the same call', nightly(needs('python3')), () => {
  // The last answer arrives a moment before its job ends, and about one call in five falls into that moment.
  const script = `import sys, polarisd
client = polarisd.PolarisClient(sys.argv[1])
print(len({answer for _ in range(20) for answer in client.map("./fresh.py:fresh", [1])}))`;
  const cwd = project({ 'fresh.py': 'import uuid\ndef fresh(item): return uuid.uuid4().hex\n' });
  expect(runPython(cwd, script, ...urls())).toBe('20\n');
});

test('in Python, only a script that fails keeps the answers that it has read', needs('python3'), () => {
  const script = `import sys, polarisd
print(*polarisd.PolarisClient(sys.argv[1]).map("./fresh.py:fresh", [1]), flush=True)
if sys.argv[2] == "fails": raise KeyError`;
  const cwd = project({ 'fresh.py': 'import uuid\ndef fresh(item): return uuid.uuid4().hex\n' });
  const answers = ['fails', 'ends', 'ends'].map((end) => {
    try {
      return runPython(cwd, script, ...urls(), end);
    } catch (thrown) {
      return (thrown as { stdout: string }).stdout;
    }
  });
  expect(answers.map((answer) => answers.indexOf(answer))).toEqual([0, 0, 2]);
});

test(
  'in Python, a node without the route for plans needs an upgrade, and a job in doubt raises',
  needs('python3'),
  () => {
    const script = `import sys, polarisd
client = polarisd.PolarisClient(sys.argv[1])
send = client._nodes.call
def outdated(method, path, *more, **named): return send(method, path.replace("maps/plan", "absent"), *more, **named)
def doubting(method, path, *more, **named):
    answer = send(method, path, *more, **named)
    if method != "GET" or path.count("/") != 3 or answer.json()["state"] != "done": return answer
    job = {**answer.json(), "succeeded": False, "flaws": ["a doubt"]}
    return type("Answer", (), {"json": lambda: job})
for client._nodes.call in outdated, doubting:
    try: list(client.map("./same.py:same", [1]))
    except polarisd.PolarisError as error: print(error)`;
    const output = runPython(project({ 'same.py': 'def same(item): return item\n' }), script, ...urls());
    expect(output).toMatch(/needs an upgrade.*\n.*has not succeeded: a doubt/);
  },
);

test('Python deletes jobs by a label, and its map then needs again', nightly(needs('python3')), () => {
  const script = `import sys, polarisd
client = polarisd.PolarisClient(sys.argv[1])
def call(rows=(1, 2), **more):
    try: return list(client.map("./double.py:double", rows, labels={"case": "deleted"}, options={"delivery": "at-most-once"}, **more))
    except polarisd.PolarisError as error: return error.detail
def refusal(**selection):
    try: client.act_on_jobs("delete", **selection)
    except polarisd.PolarisError as error: return error.code
assert call() == call(again=True) == [2, 4]
results = client.act_on_jobs("delete", ["ffff-", client.list(labels={"case": "deleted"})[0]["id"]])
assert results[0]["error"].code == "JOB_NOT_FOUND" and results[1]["job"]["deleted"], results
assert "again=True" in call() and "again=True" in call([1, 2, 3], reuse=True)
assert [refusal(labels={}), refusal(ids="ab"), refusal(labels={"case": "other"})] == ["BAD_REQUEST", "BAD_REQUEST", "NOT_FOUND"]
assert client.act_on_jobs("cancel", labels={"case": "deleted"}) == []
assert len(client.act_on_jobs("delete", labels={"case": "deleted"})) == 1
assert "last job was deleted" in call()
assert call(again=True) == [2, 4]
print("passed")`;
  const cwd = project({ 'double.py': 'def double(item): return 2 * item\n' });
  expect(runPython(cwd, script, ...urls())).toBe('passed\n');
});
