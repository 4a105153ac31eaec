// @module-tag process
/** `map` in whole scripts: beside p-map's contract, under kills, and at the next run. */
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, readlinkSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { expect, expectTypeOf, test } from 'vitest';
import { orNull } from '../../../src/base/failures/or-null.ts';
import { PACKAGE_DIR } from '../../../src/base/system/package.ts';
import type { map, mapSkip } from '../../../src/index.ts';
import { needs } from '../../support/needs.ts';
import { testDirectory } from '../../support/test-directory.ts';
import { casesOfTier, nightly } from '../../support/tiers.ts';

/** `called` notes a call. CRASH names a row at which the script dies, and how. */
const CALLED = `
import fs from 'node:fs';
const runFile = (name) => \`.polaris/runs/\${fs.readdirSync('.polaris/runs')[0]}/\${name}\`;
export function called(row) {
  // A variable that the mapper names would be one of its settings.
  const [at, ...how] = (process.env['crash'.toUpperCase()] ?? '').split(' ');
  fs.appendFileSync('calls', row + '\\n');
  if (at !== String(row)) return;
  const isLeased = () => fs.existsSync(runFile('node.json'));
  while (how.includes('leased') && !isLeased()) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
  if (how.includes('node')) process.kill(JSON.parse(fs.readFileSync(runFile('script.json'))).node.pid, 'SIGKILL');
  process.kill(process.pid, 'SIGKILL');
}`;
const PRELUDE = `
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { map, mapIterable, mapSkip, mapStop } from 'polarisd';
import { called } from './called.mjs';
`;

interface Ended {
  readonly code: number | string;
  readonly stdout: string;
  readonly stderr: string;
  readonly calls: readonly string[];
}

function project(script: string) {
  const cwd = testDirectory();
  const path = (name: string): string => join(cwd, name);
  mkdirSync(path('node_modules'));
  symlinkSync(PACKAGE_DIR, path('node_modules/polarisd'));
  writeFileSync(path('called.mjs'), CALLED);
  writeFileSync(path('main.mjs'), PRELUDE + script);
  return {
    /** Resolves when the node has ended too, since it has the same stderr. */
    run: (variables: Readonly<Record<string, string>> = {}) =>
      new Promise<Ended>((resolve) => {
        const before = orNull(() => readFileSync(path('calls'), 'utf8').length) ?? 0;
        execFile(
          process.execPath,
          ['main.mjs'],
          { cwd, env: { ...process.env, ...variables } },
          (error, stdout, stderr) => {
            const calls = (orNull(() => readFileSync(path('calls'), 'utf8')) ?? '')
              .slice(before)
              .split('\n')
              .slice(0, -1);
            resolve({ code: error?.signal ?? error?.code ?? 0, stdout: stdout.trim(), stderr, calls });
          },
        );
      }),
    edit: (from: string, to: string) =>
      writeFileSync(path('main.mjs'), readFileSync(path('main.mjs'), 'utf8').replace(from, to)),
    write: (name: string, text: string) => writeFileSync(path(name), text),
    hasRecord: () => existsSync(path('.polaris')),
    processes: () => readdirSync('/proc').filter((pid) => orNull(() => readlinkSync(`/proc/${pid}/cwd`)) === cwd),
  };
}

function repeatedAtMost({ stderr }: Ended): number {
  const found = /Verified: .*(?:none ran twice|up to ([\d,]+) ran again)/.exec(stderr);
  expect(found, stderr).not.toBeNull();
  return Number(found?.[1]?.replaceAll(',', '') ?? 0);
}

test('the types of the answers are inferred', () => {
  expectTypeOf<ReturnType<typeof map<number, string | typeof mapSkip>>>().resolves.toExtend<(string | Error)[]>();
  const use = (typed: typeof map) => typed([Promise.resolve(1)], async (row, index) => ({ sum: row + index }));
  expectTypeOf(use).returns.toEqualTypeOf<Promise<{ sum: number }[]>>();
});

test('map and mapIterable keep the contract of p-map', async () => {
  const { run } = project(`
    const all = async (answers) => { const found = []; for await (const one of answers) found.push(one); return found; };
    const fail = (row) => { if (row % 2) throw new RangeError(String(row)); return row; };
    async function* rows() { yield 1; yield Promise.resolve(2); }
    assert.deepEqual(await map(rows(), (row, index) => [row, index]), [[1, 0], [2, 1]]);
    assert.deepEqual(await map([], fail), []);
    assert.deepEqual(await map([1, 2, 3, 4, 5], (row) => (row === 2 ? Symbol('skip') : row === 4 ? mapStop : row), { concurrency: 1 }), [1, 3]);
    assert.deepEqual(await map([2, 3], (row) => map([row, row], (inner) => inner * 2)), [[4, 4], [6, 6]]);

    let [running, most] = [0, 0];
    const slow = async (row) => { most = Math.max(most, ++running); await sleep(row % 3); running--; return row; };
    const many = Array.from({ length: 300 }, (_, row) => row);
    assert.deepEqual([await map(many, slow, { concurrency: 7 }), most], [many, 7]);

    const live = new (class Live {})();
    assert.equal((await map([1], () => live))[0], live);
    await assert.rejects(map([0, 1, 2], (row) => (called(row), fail(row)), { concurrency: 1 }), RangeError);
    await assert.rejects(map([3, 2, 1], fail, { stopOnError: false }), ({ errors }) => errors.map((one) => one.message).join() === '3,1');
    await assert.rejects(map([Promise.reject(new URIError())], fail), URIError);
    await assert.rejects(map([1], fail, { concurrency: 0 }), TypeError);
    assert.deepEqual((await map([0, 5], fail, { returnErrors: true })).map(String), ['0', 'RangeError: 5']);
    let tries = 0;
    assert.deepEqual(await map(['a'], () => fail(++tries), { attempts: 2 }), [2]);
    const stop = new AbortController();
    await assert.rejects(map([7, 8], async () => stop.abort(new EvalError()), { signal: stop.signal, concurrency: 1 }), EvalError);

    assert.deepEqual(await all(mapIterable([1, 2, 3], (row) => (row === 2 ? mapSkip : row))), [1, 3]);
    let open;
    const gate = new Promise((resolve) => (open = resolve));
    for await (const row of mapIterable([1, 2], (row) => (row === 1 ? gate : row), { preserveOrder: false })) open(row);
    assert.equal(await gate, 2);
    let begun = 0;
    for await (const row of mapIterable(many, async (row) => (begun++, row), { concurrency: 2 })) if (row === 5) break;
    assert.ok(begun <= 8);

    const tenant = new (await import('node:async_hooks')).AsyncLocalStorage();
    function* reused() { const batch = []; for (const row of [1, 2, 3]) { batch[0] = row; yield batch; } }
    for (const buffersize of [undefined, 2]) {
      const seen = ['a', 'b'].map((name) => tenant.run(name, () => map([1, 2, 3], () => tenant.getStore(), { concurrency: 2, buffersize })));
      assert.equal(String(await Promise.all(seen)), 'a,a,a,b,b,b');
      assert.deepEqual(await map(reused(), ([row]) => row, { concurrency: 1, buffersize }), [1, 2, 3]);
      assert.deepEqual(await map([1, 2], (row) => (row === 1 ? sleep(1, mapStop) : new Promise(() => {})), { buffersize }), []);
    }
    let pulled = 0;
    function* endless() { for (;;) yield pulled++; }
    assert.equal((await map(endless(), (row) => (row < 500 ? row : mapStop), { buffersize: 4 })).length, 500);
    assert.ok(pulled <= 505);
    console.log('ok');`);
  const ended = await run();
  expect(ended, ended.stderr).toMatchObject({ code: 0, stdout: 'ok', calls: ['0', '1'] });
  expect(ended.stderr).toContain('its Live would come back as a plain object');
});

test('a script that is killed at random ends with the answers of the plain loop', needs('/proc'), async () => {
  // Only a new run begins rows before its Raft node has started.
  const crashOf = (min: number, ...moments: string[]) =>
    fc.tuple(fc.integer({ min, max: min + 99 }), fc.constantFrom('', ...moments), fc.constantFrom('', '', 'node'));
  const plainLoop = JSON.stringify(Array.from({ length: 300 }, (_, id) => [id, new Date(id)]));
  const samples = fc.sample(fc.tuple(crashOf(0, 'leased'), crashOf(200)), { numRuns: 3 });
  for (const [at, crashes] of casesOfTier(samples).entries()) {
    const { run, hasRecord, processes } = project(`
      const rows = Array.from({ length: 300 }, (_, id) => ({ id }));
      const answers = await map(rows, async ({ id }) => (called(id), await sleep(id % 7), [id, new Date(id)]), { concurrency: 8, progress: true, buffersize: ${at === 1 ? 20 : undefined} });
      assert.ok(answers.every(([, date]) => date instanceof Date));
      console.log(JSON.stringify(answers));`);
    const calls: string[] = [];
    for (const crash of crashes) {
      const killed = await run({ CRASH: crash.join(' ') });
      expect(killed.code, killed.stderr).toBe('SIGKILL');
      calls.push(...killed.calls);
      await expect.poll(processes).toEqual([]);
    }
    const last = await run();
    expect(last).toMatchObject({ code: 0, stdout: plainLoop });
    const repeated = new Set([...calls, ...last.calls].filter((row, at, all) => all.indexOf(row) !== at));
    expect(repeated.size).toBeLessThanOrEqual(repeatedAtMost(last));
    if (crashes.every(([, , how]) => how === '')) expect(repeatedAtMost(last)).toBeLessThan(150);
    expect(hasRecord()).toBe(false);
  }
});

test('an edit of the file needs a choice, and an edit of a comment does not', async () => {
  const { run, edit } = project(`
    console.log(String(await map([1, 2, 3], (row) => (called(row), 2 * row), { concurrency: 1 })));
    process.exitCode = Number(process.env.CODE ?? 0);`);
  await run({ CRASH: '3' });
  edit('2 * row', '3 * row');
  expect(await run()).toMatchObject({ code: 1, calls: [], stderr: expect.stringContaining('POLARIS_RERUN=amend') });
  expect(await run({ POLARIS_RERUN: 'amend', CODE: '1' })).toMatchObject({ stdout: '2,4,9', calls: ['3'] });
  edit('3 * row', '3 * /* thrice */ row');
  expect(await run()).toMatchObject({ code: 0, stdout: '2,4,9', calls: [] });
});

test('after an edit, the question names the changed memory, even if the script catches it', nightly(), async () => {
  const { run, edit } = project(`
    const seen = [];
    await map([1, 2, 3], (row) => (called(row), seen.push(2 * row)), { concurrency: 1 }).catch(() => {});`);
  await run({ CRASH: '3' });
  edit('2 * row', '3 * row');
  expect(await run()).toMatchObject({ calls: [], stderr: expect.stringContaining('the function changes seen') });
});

test('closures in a loop keep their own answers, and ask if only their order tells them apart', nightly(), async () => {
  const { run } = project(`
    const { SIZES, OPAQUE } = process.env;
    for (const text of SIZES.split(' ')) {
      const size = OPAQUE ? Object.create({ valueOf: () => Number(text) }) : Number(text);
      console.log(String(await map([1, 2], (row) => (called(row * size), row * size), { concurrency: 1 })));
    }`);
  await run({ SIZES: '10 100', CRASH: '200' });
  expect(await run({ SIZES: '100 10' })).toMatchObject({ stdout: '100,200\n10,20', calls: ['200'] });
  await run({ SIZES: '10 100', CRASH: '200', OPAQUE: 'yes' });
  expect(await run({ SIZES: '100 10', OPAQUE: 'yes' })).toMatchObject({
    code: 1,
    stdout: '',
    stderr: expect.stringContaining('by their order'),
  });
});

test('a requeued script continues after an edit of its token', nightly(), async () => {
  const { run, edit } = project(`
    const TOKEN = 'first-token-0123456789';
    const config = { job: process.env.SLURM_JOB_ID, worker: process.pid };
    await map([1, 2, 3], (row) => (called(row), console.log(TOKEN, config.job), row), { concurrency: 1 });`);
  await run({ CRASH: '3', SLURM_JOB_ID: '483920175' });
  edit('first-token', 'second-token');
  const ended = await run({ SLURM_JOB_ID: '483920176' });
  expect(ended).toMatchObject({ calls: ['3'], stderr: expect.stringContaining('Verified') });
});

test('a mapper that fills an array is not skipped unasked', async () => {
  const { run } = project(
    'const found = []; await map([1, 2, 3], (row) => void (called(row), found.push(row)), { concurrency: 1 });',
  );
  await run({ CRASH: '3' });
  expect(await run()).toMatchObject({
    code: 1,
    calls: [],
    stderr: expect.stringContaining('the function changes found,'),
  });
});

test('an emptied file that only an unread field names does not count', nightly(), async () => {
  const { run } = project(`
    import fs from 'node:fs';
    const config = { model: 'small', out: 'out.csv' };
    const rows = [1, 2, 3].map((out) => ({ out }));
    const ask = (row) => (called(row.out), config.model + row.out);
    fs.writeFileSync(config.out, '');
    for await (const answer of mapIterable(rows, ask, { concurrency: 1 })) fs.appendFileSync(config.out, answer);
    process.exitCode = Number(process.env.CODE ?? 0);`);
  await run({ CODE: '1' });
  expect(await run()).toMatchObject({ code: 0, calls: [], stderr: expect.stringContaining('Verified') });
});

test('rows whose output the script has emptied are not skipped unasked', nightly(), async () => {
  const { run } = project(`
    import fs from 'node:fs';
    fs.writeFileSync('out.csv', 'header');
    await map([1, 2, 3], (row) => (called(row), fs.appendFileSync('out.csv', String(row))), { concurrency: 1 });`);
  await run({ CRASH: '3' });
  expect(await run()).toMatchObject({ code: 1, calls: [], stderr: expect.stringContaining('out.csv is gone') });
});

test('an edit of a file that the mapper or a done row names needs a choice', nightly(), async () => {
  const { run, write } = project(`
    import fs from 'node:fs';
    const read = (path) => fs.readFileSync(path, 'utf8');
    const rated = ({ path }) => (called(path), read('rate') + JSON.parse(read(path)));
    console.log((await map(['a', 'b'].map((path) => ({ other: 'main.mjs', path })), rated, { concurrency: 1 })).join());`);
  for (const [name, text] of Object.entries({ rate: 'old', a: '1', b: 'bad' })) write(name, text);
  await run();
  write('b', 'worse');
  expect(await run()).toMatchObject({ code: 1, calls: ['b'] });
  write('a', '3');
  expect(await run()).toMatchObject({ code: 1, calls: [], stderr: expect.stringContaining('/a has changed since') });
  expect(await run({ POLARIS_RERUN: 'amend' })).toMatchObject({ code: 1, calls: ['b'] });
  write('rate', 'new');
  write('b', '2');
  expect(await run()).toMatchObject({ code: 1, calls: [], stderr: expect.stringContaining('/rate has changed since') });
  expect(await run({ POLARIS_RERUN: 'again' })).toMatchObject({ code: 0, stdout: 'new3,new2' });
});

test('a repaired file needs no choice, and an overwritten one does', nightly(), async () => {
  const { run, write } = project(`
    import fs from 'node:fs';
    if (fs.mkdirSync('scans', { recursive: true })) ['1', 'broken'].forEach((text, id) => fs.writeFileSync('scans/' + id, text));
    await map([0, 1], (id) => (called(id), JSON.parse(fs.readFileSync('scans/' + id)), ['part' + id]), { concurrency: 1 });`);
  await run();
  for (const name of ['scans/1', 'part0']) write(name, '2');
  expect(await run()).toMatchObject({ code: 1, calls: [], stderr: expect.stringContaining('/part0, which was over') });
  expect(await run({ POLARIS_RERUN: 'amend' })).toMatchObject({ code: 0, calls: ['1'] });
});

test.each(
  casesOfTier([
    ['map', 'await map(rows, speak, { concurrency: 1 })'],
    ['mapIterable', 'mapIterable(rows, speak, { buffersize: 1 })'],
  ]),
)('%s delivers no answer whose file was overwritten', async (_, answers) => {
  const { run, write } = project(`
    import fs from 'node:fs';
    const rows = [0, 1];
    const speak = (at) => (called(at), fs.writeFileSync('part' + at, 'a'), 'part' + at);
    for await (const name of ${answers}) process.stdout.write(fs.readFileSync(name));
    process.exitCode = 3;`);
  await run();
  expect(await run()).toMatchObject({ code: 3, calls: [], stdout: 'aa' });
  write('part0', 'b');
  expect(await run()).toMatchObject({ code: 1, stdout: '', stderr: expect.stringContaining('/part0, which was over') });
});

test('a job that is paused on its page stops the script until it is resumed', async () => {
  const { run } = project(`
    import fs from 'node:fs';
    import { PolarisClient } from 'polarisd';
    const until = async (isMet) => { while (!(await isMet().catch(() => false))) await sleep(10); };
    let client, job, last;
    const answers = map(Array.from({ length: 50 }, (_, row) => row), async (row) => {
      called(row);
      if (row === 10) await until(async () => (await client.show(job.id)).state === 'paused');
      return row;
    }, { concurrency: 1, progress: true });
    await until(async () => {
      const { url, token } = JSON.parse(fs.readFileSync('.polaris/runs/' + fs.readdirSync('.polaris/runs')[0] + '/node.json'));
      client = new PolarisClient({ urls: [url], token });
      [job] = await client.list();
      return job.progress.done === 10;
    });
    await client.pause(job.id);
    await until(async () => (last = await client.show(job.id)).progress.leased === 0);
    if (last.state === 'paused') await client.resume(job.id);
    console.log((await answers).length);`);
  const ended = await run();
  expect(ended, ended.stderr).toMatchObject({
    code: 0,
    stdout: '50',
    calls: Array.from({ length: 50 }, (_, row) => String(row)),
  });
});

test('a row that returns after a stop signal runs again, and a done one has written to its stream', async () => {
  const { run } = project(`
    import fs from 'node:fs';
    process.on('SIGINT', () => {});
    const out = fs.createWriteStream('out', { flags: 'a' });
    const convert = (row) => {
      called(row);
      if (row === 3 && process.env['stop'.toUpperCase()]) return process.kill(process.pid, 'SIGINT');
      out.write(String(row));
      return row;
    };
    console.log(String(await map([1, 2, 3], convert, { concurrency: 1 })), fs.readFileSync('out', 'utf8'));
    process.exitCode = 1;`);
  await run({ CRASH: '3' });
  expect(await run({ STOP: 'yes' })).toMatchObject({ stdout: '1,2,true 12', calls: ['3'] });
  expect(await run()).toMatchObject({ stdout: '1,2,3 123', calls: ['3'] });
});

test.for([
  ['a descriptor', '{ fd: openSync("out", flags) }', 'writeSync(out.fd, String(row))'],
  ['a FileHandle', 'await open("out", flags)', 'await out.write(String(row))'],
])('a restart may append to %s, and may not empty it', needs('/proc'), async ([, opening, writing]) => {
  const { run } = project(`
    import { openSync, writeSync } from 'node:fs';
    import { open } from 'node:fs/promises';
    const flags = process.env.FLAGS;
    const out = ${opening};
    await map([1, 2, 3], async (row) => { called(row); ${writing}; }, { concurrency: 1 });`);
  await run({ FLAGS: 'w', CRASH: '2' });
  expect(await run({ FLAGS: 'a', CRASH: '3' })).toMatchObject({ calls: ['2', '3'] });
  expect(await run({ FLAGS: 'w' })).toMatchObject({ calls: [], stderr: expect.stringContaining('out is gone') });
});

test('a script that exits with an error within its loop continues unasked', nightly(), async () => {
  const { run } = project(`
    for await (const row of mapIterable([1, 2, 3, 4], (row) => row, { buffersize: 1 })) if (row === Number(process.env.BAD)) process.exit(1);`);
  await run({ BAD: '2' });
  expect(await run()).toMatchObject({ code: 0, stderr: expect.stringContaining('Verified: 4 of 4') });
});

test('a change of one row among many is noticed', nightly(), async () => {
  const { run } = project(`
    const rows = Array.from({ length: 50_000 }, (_, id) => ({ id }));
    await map(rows, (row) => { if (row.id === 45_555) row.isBad = true; }, { concurrency: 4 });
    process.exit(1);`);
  await run();
  expect((await run()).stderr).toContain('the function changes rows');
});

test('a lazy call is refused after an edit of the class of its rows', nightly(), async () => {
  const { run, write } = project(`
    import { Row } from './row.mjs';
    await map([new Row()], (row) => row.price(), { buffersize: 2 });
    process.exit(1);`);
  write('row.mjs', 'export class Row { id = 1; price() { return 1; } }');
  await run();
  expect((await run()).stderr).toContain('Verified');
  write('row.mjs', 'export class Row { id = 1; price() { return 2; } }');
  expect((await run()).stderr).toContain('class Row has changed since');
});

test(
  'a lazy at-most-once call in a terminal stops at a row of another command line, and leaves none uncertain',
  nightly(),
  async () => {
    const { run } = project(`
    process.argv.push(process.env.ROWS);
    process.stdin.isTTY = process.stderr.isTTY = true;
    const send = async (row) => { called(row); await sleep(row === 'x' ? 200 : 0); assert.notEqual(row, '!'); };
    await map([...process.env.ROWS], send, { buffersize: 2, delivery: 'at-most-once' });`);
    await run({ ROWS: 'ab!' });
    const refused = await run({ ROWS: 'xybc' });
    expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining('another command line') });
    const amended = await run({ ROWS: 'xybc', POLARIS_RERUN: 'amend' });
    expect([...refused.calls, ...amended.calls].sort()).toEqual(['c', 'x', 'y']);
    expect(repeatedAtMost(amended)).toBe(0);
  },
);
