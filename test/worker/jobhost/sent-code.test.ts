// @module-tag process
/** Sent code in real job hosts: which code runs, where, and what a failed set-up costs. */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { transformSync } from 'esbuild';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { CodeManifest } from '../../../src/jobtype/code/manifest.ts';
import { describeExports } from '../../../src/jobtype/exported-type.ts';
import type { JobCode } from '../../../src/state/model/job-code.ts';
import type { NodeExecutor } from '../../../src/worker/jobhost/node/executor/executor.ts';
import { loadTypes } from '../../../src/worker/jobhost/node/type-loader.ts';
import { ANY_FUNCTION } from '../../../src/worker/jobhost/protocol/code-entries.ts';
import { MARK_VARIABLE } from '../../../src/worker/jobhost/protocol/started-processes.ts';
import { needs } from '../../support/needs.ts';
import { LONGER_THAN_STALL_MS } from '../../support/stalls.ts';
import { Bench, makeDataDir, shareBench } from './harness.ts';
import { MemoryTaskBlobs } from './memory-task-blobs.ts';
import { BUNDLED_DIR } from './paths.ts';
import { FILES, storeCode } from './sent-code.ts';

const blobs = new MemoryTaskBlobs();
const bench = shareBench(blobs);

const description = describeExports({
  Any: class {
    work(): void {}
  },
});

function compiled(kind: 'type' | 'function', source: string): JobCode {
  const { code } = transformSync(source, { loader: 'ts', sourcefile: 'index.ts', sourcemap: 'inline' });
  const manifest: CodeManifest = { kind, entry: 'main.mjs', label: 'x', ...(kind === 'type' && { description }) };
  return storeCode(blobs, manifest, { 'main.mjs': code });
}

const saying = (text: string): string =>
  `export class A { async work(task) { for await (const _ of task.points()) task.acknowledge(); task.log('${text}'); } }`;
const UNTOUCHED = { ending: 'release', cursor: 0, begun: 0 };

function ownBench(...parameters: ConstructorParameters<typeof Bench>): Bench {
  const own = new Bench(...parameters);
  onTestFinished(() => own.close());
  return own;
}

test('each task runs the code of its order, also when one job changes its code and changes it back', async () => {
  const [old, repaired] = ['old', 'repaired'].map((text) =>
    compiled('function', `export default () => console.log('${text}')`),
  );
  for (const code of [old!, repaired!, old!]) {
    expect(await bench().ending(bench().run('./x', { code, end: 1 }))).toMatchObject({ ending: 'complete' });
  }
  expect(bench().lines('stdout')).toEqual(['old', 'repaired', 'old']);
  expect(bench().hostStarts()).toHaveLength(2);
});

test.each([
  [undefined, '/thread/1/'],
  [200, '/thread/3/'],
])(
  'a function with memoryMb %s runs in the host that was started ahead, in %s',
  needs('/proc'),
  async (memoryMb, mark) => {
    const own = ownBench(new Map(), true, 2, blobs, { localCwd: process.cwd() });
    const children = () =>
      readFileSync(`/proc/self/task/${process.pid}/children`, 'utf8').trim().split(' ').map(Number);
    const before = children();
    (own.executor as NodeExecutor).startHost(ANY_FUNCTION);
    const ahead = children().filter((pid) => !before.includes(pid));
    const code = compiled('function', `export default () => console.log(process.env.${MARK_VARIABLE})`);
    const ending = await own.ending(own.run('./x', { code, end: 1, ...(memoryMb && { memoryMb }) }));
    expect([ending, own.lines('stdout')]).toMatchObject([{ ending: 'complete' }, [expect.stringContaining(mark)]]);
    expect(own.events.filter(({ kind }) => kind === 'host-started')).toMatchObject(ahead.map((pid) => ({ pid })));
  },
);

test('a sent type has the packages of its host, its Master plans, and its errors name the source', async () => {
  const code = compiled(
    'type',
    `import { Client } from 'polarisd';
    import { Utf8 } from 'apache-arrow';
    interface Gone {}
    export class A extends Client { async work() { throw new Error(String(new Utf8())); } }
    export class M { plan() { return { start: 3, end: 7 }; } }
    export class P { static key = 'key'; static partitions = 2; apply() {} }`,
  );
  const executor = bench().executor as NodeExecutor;
  const job = { job: 'typed', name: './x', code, metadata: '{}', memoryMb: null };
  const keyed = { ...job, id: 'typed', partitions: 2 };
  const loaded = new Promise((done) => executor.partitions.load({ job: keyed, parts: [] }, done));
  expect(await executor.planner.plan({ ...job, rows: async () => 0 })).toMatchObject({ start: 3, end: 7 });
  expect(await loaded).toEqual({ kind: 'loaded' });
  const ending = await bench().ending(bench().run('./x', { job: 'typed', code, partitions: 2 }));
  expect(ending).toMatchObject({ ending: 'fail', error: 'index.ts:4: Utf8' });
  expect(bench().lines().join('\n')).toMatch(/at A.work \(index.ts:4:\d+\)/);
  executor.partitions.close('typed');
});

test.each([
  ['throws', '\nthrow new Error("no key");', 'index.ts:2: no key', 'lasting'],
  [
    'rejects a promise',
    'Promise.reject(new Error("db")); await new Promise(() => {});',
    'uncaught error in job code: index.ts:1: db',
    'lasting',
  ],
  [
    'misses its .env',
    'import { existsSync } from "node:fs"; if (!existsSync(".env")) throw new Error("no key");',
    'index.ts:1: no key. The file .env is not sent with code: set its variables in the environment of the nodes',
    'lasting',
  ],
  ['ends its thread', 'process.exit(3);', 'job code ended its thread: process.exit(3)', 'lasting'],
  ['kills its host', 'process.kill(process.pid, "SIGKILL");', 'job host was killed by SIGKILL', 'transient'],
])('a module that %s at its import releases the task untouched', async (_, source, error, setUp) => {
  const code = compiled('function', source);
  const epoch = bench().run('./x', { code, delivery: 'at-most-once', claimed: 10 });
  expect(await bench().ending(epoch)).toEqual({ ...UNTOUCHED, epoch, error, setUp });
  expect(bench().events.filter(({ kind }) => kind === 'ready')).toEqual([]);
});

test('so does a module whose thread crashes between its import and its first task', async () => {
  const source = `import { parentPort } from 'node:worker_threads';
    parentPort.removeAllListeners('message').on('message', () => process.exit(4));`;
  const code = compiled('type', source + saying('never'));
  const ending = await bench().ending(bench().run('./x', { code }));
  expect(ending).toMatchObject({ ...UNTOUCHED, error: expect.stringContaining('exit(4)'), setUp: 'lasting' });
});

test('so does a module that hangs, and a task that waits for it is released at once', async () => {
  const own = ownBench(new Map(), true, 2, blobs, { setUpMs: 300 });
  const code = compiled('function', 'await new Promise(() => {});');
  const [waits, released] = [own.run('./x', { code }), own.run('./x', { code })];
  own.executor.release(released);
  expect(await own.ending(released)).toEqual({ ...UNTOUCHED, epoch: released, error: '' });
  const error = 'the code was not loaded after 0.3 s';
  expect(await own.ending(waits)).toMatchObject({ ...UNTOUCHED, error, setUp: 'lasting' });
});

test('the import is neither the cost of a point nor part of taskTimeoutMs, in any thread', async () => {
  const code = compiled(
    'type',
    `await new Promise((resolve) => setTimeout(resolve, ${LONGER_THAN_STALL_MS + 100}));
    export class A { async work(task) { for await (const _ of task.points()); if (task.start === 0) process.exit(1); } }`,
  );
  const run = (start: number) =>
    bench().fullEnding(bench().run('./x', { code, start, taskTimeoutMs: LONGER_THAN_STALL_MS }));
  expect(await run(0)).toMatchObject({ error: 'job code ended its thread: process.exit(1)' });
  const { ending, workedUs } = await run(5);
  expect(ending).toBe('complete');
  expect(workedUs).toBeLessThan(1_000 * LONGER_THAN_STALL_MS);
});

test('the module of a function may await at its top level', async () => {
  const code = compiled('function', 'const text = await "loaded"; export default () => console.log(text)');
  expect(await bench().ending(bench().run('./x', { code, end: 1 }))).toMatchObject({ ending: 'complete' });
  expect(bench().lines('stdout')).toEqual(['loaded']);
});

test(
  'a second Python starts during the first import, and imports after it',
  needs('python3', 'two cores', '/proc'),
  async () => {
    const log = join(bench().dataDir, 'imports');
    const source = `import glob, os, time
def note(text):
  with open(${JSON.stringify(log)}, "a") as file: file.write(text)
def pythons():
  children = " ".join(open(path).read() for path in glob.glob(f"/proc/{os.getppid()}/task/*/children")).split()
  return [pid for pid in children if "polaris-watchdog" not in open(f"/proc/{pid}/cmdline").read()]
note("(")
while len(pythons()) < 2: time.sleep(0.01)
note(")")
def f(point):
  while open(${JSON.stringify(log)}).read().count(")") < 2: time.sleep(0.01)
  print(len(pythons()))`;
    const code = storeCode(blobs, { kind: 'python', entry: 'f.py:f', label: 'f.py:f' }, { 'f.py': source });
    const metadata = { python: 'python3' };
    const epochs = [0, 1].map((start) => bench().run('./x', { code, start, end: start + 1, metadata }));
    for (const epoch of epochs) expect(await bench().ending(epoch)).toMatchObject({ ending: 'complete' });
    expect([readFileSync(log, 'utf8'), bench().lines('stdout')]).toEqual(['()()', ['2', '2']]);
  },
);

test('a claim that is committed while its task waits for a thread is not lost', async () => {
  const code = compiled('type', saying('claimed'));
  const epochs = [0, 10].map((start) => bench().run('./x', { code, start, end: start + 10, delivery: 'at-most-once' }));
  await bench().when((event) => (event.kind === 'ready' && event.epoch === epochs[1]) || null);
  for (const [at, epoch] of epochs.entries()) bench().commit(epoch, 10 * at, 10 * at + 10);
  for (const epoch of epochs) expect(await bench().ending(epoch)).toMatchObject({ ending: 'complete' });
});

test('a call that blocks its thread beyond taskTimeoutMs fails', async () => {
  const code = compiled('function', 'export default () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0);');
  const ending = await bench().ending(bench().run('./x', { code, taskTimeoutMs: 100 }));
  expect(ending).toMatchObject({ ending: 'fail', error: expect.stringContaining('a call blocked its thread') });
});

test('programs run in the sent folder, and what one writes changes the code of no other program or job', async () => {
  const script = '#!/bin/sh\necho sent $(ls); touch own; echo "echo changed" > new; chmod +x new; mv new tag.sh';
  const code = storeCode(blobs, FILES, { 'bin/tag.sh': script });
  const metadata = { command: ['./tag.sh'], cwd: 'bin', perPoint: true };
  for (const job of ['one', 'other']) await bench().ending(bench().run('exec', { job, code, metadata, end: 2 }));
  expect(bench().lines('stdout')).toEqual(['sent tag.sh', 'sent own tag.sh', 'sent tag.sh', 'sent own tag.sh']);
});

test('each program finds the sent content and the empty folders, also among many files', async () => {
  const many = Object.fromEntries(Array.from({ length: 300 }, (_, at) => [`f${at}`, '']));
  const code = storeCode(blobs, { ...FILES, emptyFolders: ['tmp/in'] }, { ...many, v: 'clean\n' });
  const metadata = { command: ['sh', '-c', 'test -d tmp/in && cat v; echo dirty > v'], perPoint: true };
  await bench().ending(bench().run('exec', { code, metadata, end: 3 }));
  expect(bench().lines('stdout')).toEqual(['clean', 'clean', 'clean']);
});

test('a relative path of a function begins in the sent folder, and a file that it leaves there is named', async () => {
  const main = `import fs from 'node:fs';
    export default () => { console.log(fs.readFileSync('package.json', 'utf8')); fs.writeFileSync('out.txt', ''); };`;
  const manifest = { kind: 'function', entry: 'main.mjs', label: 'x', cwd: 'app' } as const;
  const code = storeCode(blobs, manifest, { 'main.mjs': main, 'app/package.json': 'sent' });
  expect(await bench().ending(bench().run('./x', { code, end: 1 }))).toMatchObject({ ending: 'complete' });
  expect(bench().lines('stdout')).toEqual(['sent']);
  expect(bench().lines().join()).toContain("app/out.txt was written into the job's copy of its code");
});

test('code that cannot be fetched, or was damaged in the cache, releases its task and is fetched again', async () => {
  const code = storeCode(blobs, FILES, { 'say.sh': '#!/bin/sh\necho whole' });
  const run = (job: string) => bench().ending(bench().run('exec', { job, code, metadata: { command: ['./say.sh'] } }));
  vi.spyOn(blobs, 'readBytes').mockRejectedValueOnce(new Error('no voter answers'));
  const error = 'the code cannot be fetched: no voter answers';
  expect(await run('first')).toMatchObject({ ...UNTOUCHED, error, setUp: 'transient' });
  expect(await run('first')).toMatchObject({ ending: 'complete' });
  const cache = join(bench().dataDir, 'code');
  const [root = ''] = readdirSync(cache);
  for (const name of readdirSync(join(cache, root)).filter((one) => one.startsWith('version-'))) {
    rmSync(join(cache, root, name, 'say.sh'), { force: true });
    writeFileSync(join(cache, root, name, 'say.sh'), '#!/bin/sh\necho damaged');
  }
  expect(await run('second')).toMatchObject({ ...UNTOUCHED, setUp: 'transient' });
  expect(await run('second')).toMatchObject({ ending: 'complete' });
  expect(bench().lines('stdout')).toEqual(['whole', 'whole']);
});

test('an installed type whose code has changed since the start runs no task and no Master, until it is put back', async () => {
  const userDir = makeDataDir();
  onTestFinished(() => rmSync(userDir, { recursive: true }));
  mkdirSync(join(userDir, 'greet'));
  const write = (name: string, text: string): void => writeFileSync(join(userDir, 'greet', name), text);
  write('package.json', '{"type":"module"}');
  write('index.js', "export * from './lib.js'; export class M { plan() { return { start: 0, end: 1 }; } }");
  write('lib.js', saying('old'));
  write('cache.json', '1');
  const options = { bundledDir: BUNDLED_DIR, userDir, compiledDir: userDir };
  const own = ownBench((await loadTypes(options)).types, true, 1);
  const job = { job: 'greet-job', name: 'greet', metadata: '{}', memoryMb: null, rows: async () => 0 };
  const plan = () => (own.executor as NodeExecutor).planner.plan(job);
  write('lib.js', saying('new'));
  const error = expect.stringContaining('lib.js has changed since the node started');
  expect(await own.ending(own.run('greet', {}))).toMatchObject({ ...UNTOUCHED, error, setUp: 'transient' });
  await expect(plan()).rejects.toMatchObject({ cause: { code: 'SERVICE_UNAVAILABLE', detail: error } });
  write('lib.js', saying('old'));
  write('cache.json', '2');
  // The refusal lasts until the node's next check of the files.
  await expect.poll(() => own.ending(own.run('greet', {}))).toMatchObject({ ending: 'complete' });
  expect(await plan()).toMatchObject({ end: 1 });
  expect(own.lines().filter((line) => line.length === 3)).toEqual(['old']);
});
