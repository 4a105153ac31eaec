// @module-tag process
/**
 * One program per point, and stdout as the result, in a real job host.
 */
import { mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Table, Utf8, vectorFromArray } from 'apache-arrow';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { Epoch } from '../../../src/base/types.ts';
import { batchValues } from '../../../src/data/arrow/column-values.ts';
import { fillOptions } from '../../../src/state/model/options.ts';
import { encodeRuns } from '../../../src/state/model/selection.ts';
import { PointPrograms } from '../../../src/worker/jobhost/process/point-programs.ts';
import type { AttemptEnding } from '../../../src/worker/jobhost/protocol/host-messages.ts';
import { ProgramRecords } from '../../../src/worker/jobhost/protocol/process-records.ts';
import { needs } from '../../support/needs.ts';
import { type Bench, processEnd, shareBench } from './harness.ts';
import { MemoryTaskBlobs } from './memory-task-blobs.ts';

const blobs = new MemoryTaskBlobs();
const bench = shareBench(blobs);

type Fields = Parameters<Bench['run']>[1];

/** Programs wait for each other with `after FILE`, in a folder of their own. */
function run(script: string, { metadata, ...fields }: Fields = {}): { epoch: Epoch; cwd: string } {
  const cwd = mkdtempSync(join(bench().dataDir, 'cwd-'));
  const command = `after() { until test -e "$1"; do sleep 0.01; done; }; ${script}`;
  const all = { shell: true, command, cwd, perPoint: true, stdout: 'bytes', ...metadata };
  return { epoch: bench().run('exec', { ...fields, metadata: all }), cwd };
}

async function inputOf(columns: Readonly<Record<string, readonly (string | null)[]>>) {
  const vectors = Object.entries(columns).map(([name, cells]) => [name, vectorFromArray(cells, new Utf8())]);
  return blobs.store(...new Table(Object.fromEntries(vectors)).batches);
}

async function batchesOf(epoch: Epoch) {
  await bench().ending(epoch);
  const outputs = bench().outputs(epoch);
  return (await Promise.all(outputs.map(({ handle }) => blobs.read(handle)))).flat();
}

/** The stdout of each point, in the order of the result. */
async function resultOf(epoch: Epoch): Promise<[number, string][]> {
  const texts = new Map<number, string>();
  for (const batch of await batchesOf(epoch)) {
    for (const { point, stdout } of batch) {
      texts.set(Number(point), (texts.get(Number(point)) ?? '') + Buffer.from(stdout).toString('latin1'));
    }
  }
  return [...texts];
}

const bypassed = () => bench().setbacks();

test('programs run beside each other, each in a slot, and their results are in the order of the points', async () => {
  const script = 'echo "a{}"; echo {slot} > slot-{}; test {} = 2 || after done-$(({} + 1)); echo "b{}"; touch done-{}';
  const other = run('echo {slot} >&2; after go', { end: 1 });
  await bench().line('0');
  const { epoch, cwd } = run(script, { end: 3, width: 3 });
  expect(await resultOf(epoch)).toEqual([0, 1, 2].map((point) => [point, `a${point}\nb${point}\n`]));
  expect([0, 1, 2].map((point) => readFileSync(join(cwd, `slot-${point}`), 'utf8'))).toEqual(['1\n', '2\n', '3\n']);
  writeFileSync(join(other.cwd, 'go'), '');
  expect(await bench().ending(other.epoch)).toMatchObject({ ending: 'complete' });
});

test('later rows pass a slow one as far as the window reaches, and then the task gives back its other slot and points', async () => {
  bench().holdsCommits = true;
  onTestFinished(() => void Object.assign(bench(), { holdsCommits: false }));
  const { epoch, cwd } = run('test {} != 1 || after go; echo {}; echo ran-{} >&2', { width: 2, commitEvery: 5 });
  await bench().line('ran-4');
  expect(await bench().when((event) => (event.kind === 'narrowed' ? event : null))).toMatchObject({ end: 5, width: 1 });
  expect(bench().lines('stderr')).toEqual(['ran-0', 'ran-2', 'ran-3', 'ran-4']);
  writeFileSync(join(cwd, 'go'), '');
  expect((await resultOf(epoch)).map(([, text]) => text).join('')).toBe('0\n1\n2\n3\n4\n');
});

test('a row that fails is bypassed alone, without its output, and no program runs twice', async () => {
  const input = await inputOf({ name: ['a b', 'bad', 'x\0', null, 'y'.repeat(3_000_000), 'z'] });
  const script = `echo {point} >> ran; printf '<%s>' {}; if test {} = bad; then echo no >&2; exit 3; fi`;
  const { epoch, cwd } = run(script, { input, end: 6, width: 3 });
  expect(await bench().ending(epoch)).toMatchObject({ ending: 'complete', cursor: 6 });
  expect(bypassed()).toEqual([
    { start: 1, end: 2, how: 'retry', error: 'exit 3: no' },
    { start: 2, end: 3, how: 'fail', error: expect.stringContaining('NUL'), hadNoEffect: true },
    { start: 4, end: 5, how: 'fail', error: expect.stringContaining('too long for this system'), hadNoEffect: true },
  ]);
  expect(await resultOf(epoch)).toEqual([
    [0, '<a b>'],
    [3, '<>'],
    [5, '<z>'],
  ]);
  expect(readFileSync(join(cwd, 'ran'), 'utf8').trim().split('\n').sort()).toEqual(['0', '1', '3', '5']);
});

test('taskTimeoutMs limits each program, and not the task', async () => {
  const { epoch } = run('exec sleep 60', { end: 2, width: 1, taskTimeoutMs: 100 });
  const error = expect.stringContaining('timed out');
  expect(await bench().ending(epoch)).toMatchObject({ ending: 'complete', cursor: 2 });
  expect(bypassed()).toEqual([0, 1].map((start) => ({ start, end: start + 1, how: 'retry', error })));
});

test('the error has the end of stdout if stderr is empty and stdout is text', async () => {
  const script = String.raw`case {} in 0) seq 50000;; 1) echo a; echo b >&2;; 2) printf 'a\0';; *) exit;; esac; exit 1`;
  await bench().ending(run(script, { end: 4, metadata: { stdout: 'jsonl' } }).epoch);
  const long = expect.stringMatching(/^exit 1: stdout: [\d\n]{380,400}\n50000$/);
  expect(bypassed().map(({ error }) => error)).toEqual([long, 'exit 1: b', 'exit 1']);
});

test('a point is done only when the children of its program have closed its output', async () => {
  const { epoch } = run('(while kill -0 $$ 2> /dev/null; do sleep 0.01; done; echo late {}) &', { end: 2 });
  expect(await resultOf(epoch)).toEqual([0, 1].map((point) => [point, `late ${point}\n`]));
});

test.each([
  ['an open file', '(for n in 1 2 3; do sleep 0.1; echo $n; done) > out 2>&1 &'],
  ['one line at a time', '(for n in 1 2 3; do sleep 0.1; echo $n >> out; done) > /dev/null 2>&1 &'],
])('a point is done only when a background child has written %s', async (_what, script) => {
  const { epoch, cwd } = run(script, { end: 1 });
  await bench().ending(epoch);
  expect([readFileSync(join(cwd, 'out'), 'utf8'), bypassed()]).toEqual(['1\n2\n3\n', []]);
});

test('a point fails if a background child is killed while it writes', async () => {
  const { epoch } = run('echo early; sleep 60 > out 2>&1 &', { end: 1 });
  expect(await resultOf(epoch)).toEqual([]);
  expect(bypassed()).toMatchObject([{ error: expect.stringContaining('end the script with wait') }]);
});

test('a point whose program has succeeded fails if its children must be killed', async () => {
  const { epoch } = run('echo early; sleep 60 &', { end: 1, taskTimeoutMs: 1_000 });
  expect(await resultOf(epoch)).toEqual([]);
  expect(bypassed()).toMatchObject([{ how: 'retry', error: expect.stringContaining('timed out') }]);
});

test('a program can open its stdout and stderr by path, and loses nothing that it wrote before', async () => {
  const script = 'echo a{}; echo b > /dev/stdout; echo c; echo d >&2; echo e > /dev/stderr';
  const points = Array.from({ length: 20 }, (_, point) => point);
  const { epoch } = run(script, { end: points.length });
  expect(await resultOf(epoch)).toEqual(points.map((point) => [point, `a${point}\nb\nc\n`]));
  expect(bench().lines('stderr')).toEqual(points.flatMap(() => ['d', 'e']));
});

test(
  'a service that keeps the stdout of its program cannot write into that of a later one',
  needs('setsid'),
  async () => {
    const service = `setsid sh -c 'trap "" PIPE; touch up; until test -e go; do sleep 0.01; done; echo late; echo late >&2; touch wrote' &`;
    const script = `if test {} = 0; then ${service} after up; else touch go; after wrote; fi; echo {}`;
    expect(await resultOf(run(script, { end: 2, width: 1 }).epoch)).toEqual([
      [0, '0\n'],
      [1, '1\n'],
    ]);
    expect(bench().lines('stderr')).toEqual([]);
  },
);

test('exit code 75 gives the row back and begins no other, unless the job has neither new field', async () => {
  const refused = { ending: 'release', error: 'exit 75', services: { refusal: { outcome: 'refused' } } };
  const { epoch } = run('test {} = 0 || exit 75', { width: 1 });
  expect(await bench().ending(epoch)).toMatchObject({ ...refused, cursor: 1, begun: 2 });
  const ofRange = run('exit 75', { metadata: { perPoint: undefined } });
  expect(await bench().ending(ofRange.epoch)).toMatchObject({ ...refused, cursor: 0, begun: 10 });
  const asBefore = run('exit 75', { metadata: { perPoint: undefined, stdout: undefined } });
  expect(await bench().ending(asBefore.epoch)).toMatchObject({ ending: 'fail', error: 'exit 75' });
});

test('a release lets running programs end, without a time limit in the node, and an abort kills them', async () => {
  const released = run('echo began-{} >&2; after go; echo {}', { width: 2 });
  await Promise.all([bench().line('began-0'), bench().line('began-1')]);
  vi.useFakeTimers({ toFake: ['setTimeout'] });
  bench().executor.release(released.epoch);
  vi.runAllTimers().useRealTimers();
  // Answered after the release has arrived.
  await new Promise((answered) => bench().executor.keep(released.epoch, answered));
  writeFileSync(join(released.cwd, 'go'), '');
  expect(await bench().ending(released.epoch)).toMatchObject({ ending: 'release', cursor: 2, begun: 2 });
  expect(await resultOf(released.epoch)).toHaveLength(2);

  const aborted = run('echo a; echo {} $$ >&2; exec sleep 60', { width: 2 });
  const lines = await Promise.all([bench().line(/^0 \d+$/), bench().line(/^1 \d+$/)]);
  bench().executor.abort(aborted.epoch);
  expect(await bench().ending(aborted.epoch)).toMatchObject({ ending: 'release', begun: 2 });
  expect(new Set(bypassed().map(({ how }) => how))).toEqual(new Set(['release']));
  await Promise.all(lines.map((line) => processEnd(Number(line.slice(2)))));
  expect(await resultOf(aborted.epoch)).toEqual([]);
});

test('the job host has no time limit for the programs of a released task either', async () => {
  const cwd = mkdtempSync(join(bench().dataDir, 'cwd-'));
  const command = ['sh', '-c', 'echo began; until test -e go; do sleep 0.01; done'];
  const metadata = JSON.stringify({ command, cwd, perPoint: true });
  const range = { start: 0, end: 2, cursor: 0, claimed: 0 };
  const order = { epoch: 1, job: 'job', name: 'exec', ...range, attempts: 0, metadata, input: null, checkpoint: null };
  onTestFinished(() => void vi.useRealTimers());
  const ending = await new Promise<AttemptEnding>((ended, stuck) => {
    const line = (): void => {
      vi.useFakeTimers({ toFake: ['setTimeout'] });
      attempt.release();
      vi.runAllTimers().useRealTimers();
      writeFileSync(join(cwd, 'go'), '');
    };
    const attempt = new PointPrograms({
      order: { ...order, options: fillOptions({}) },
      records: new ProgramRecords(cwd),
      slots: [0],
      mark: 'test/',
      spool: cwd,
      events: { nudge: () => {}, line, data: () => {}, narrowed: () => {}, demand: () => {}, ended, stuck },
    });
  });
  expect(ending).toMatchObject({ ending: 'release', cursor: 1, begun: 1 });
});

test('with at-most-once only claimed points begin, and a program that cannot start is not uncertain', async () => {
  const input = await inputOf({ program: ['no-such-program', 'false', 'true', 'true'] });
  const metadata = { command: ['{}'], perPoint: true };
  const epoch = bench().run('exec', { input, end: 4, claimed: 3, width: 4, delivery: 'at-most-once', metadata });
  expect(await bench().progressed(epoch, 3)).toBe(3);
  expect(bypassed().map(({ how }) => how)).toEqual(['reject', 'retry']);
  expect(bench().lines()).toEqual(['point 1 is uncertain: exit 1']);
  bench().commit(epoch, 3, 4);
  expect(await bench().ending(epoch)).toMatchObject({ ending: 'complete' });
});

test(
  'large and binary output arrives whole, also beside a service that keeps the pipe open',
  needs('setsid'),
  async () => {
    const bytes = Buffer.alloc(5_000_000, Buffer.from(Array.from({ length: 257 }, (_, at) => at % 256)));
    const path = join(bench().dataDir, 'bytes');
    writeFileSync(path, bytes);
    const service = `setsid sh -c 'touch up; echo $$ >&2; exec sleep 60' & after up`;
    const { epoch } = run(`cat ${path}; if test {} = 0; then ${service}; fi`, { end: 2, width: 2 });
    const result = await resultOf(epoch);
    process.kill(Number(await bench().line(/^\d+$/)));
    expect(result.map(([point, text]) => [point, text === bytes.toString('latin1')])).toEqual([
      [0, true],
      [1, true],
    ]);
  },
);

test('the stdout of a program for a range counts only when it has succeeded, whatever progress it reports', async () => {
  const metadata = { perPoint: undefined };
  const failed = run('head -c 100000 /dev/zero; echo 5 >&3; exit 1', { metadata });
  expect(await bench().ending(failed.epoch)).toMatchObject({ ending: 'fail', cursor: 0 });
  expect(await resultOf(failed.epoch)).toEqual([]);
  expect(await resultOf(run('echo {start} {end} {}', { start: 3, metadata }).epoch)).toEqual([[3, '3 10 {}\n']]);
});

test('JSON lines become rows with all keys and digits, and a bad line fails its point', async () => {
  const lines = ['{"a":1}\r\n\n{"a":9007199254740993,"b":"x"}', '{"a":2}\noops\n', '{"c":[true]}\n'];
  const input = await inputOf({ lines });
  const { epoch } = run('printf %s {}', { input, end: 3, width: 3, metadata: { stdout: 'jsonl' } });
  const cells = (await batchesOf(epoch)).flatMap(batchValues).flat();
  expect(
    cells
      .filter((cell) => cell !== null)
      .map(String)
      .sort(),
  ).toEqual(['1', '9007199254740993', 'true', 'x']);
  const error = 'stdout is jsonl, but line 2 is not a JSON object: oops';
  expect(bypassed()).toEqual([{ start: 1, end: 2, how: 'fail', error }]);
});

test('a task with gaps runs its own points, with their rows on stdin if that is asked', async () => {
  const input = await inputOf({ name: [...'abcdefgh'] });
  const points = encodeRuns([
    { start: 1, end: 3, step: 1 },
    { start: 4, end: 8, step: 3 },
  ]);
  const { epoch } = run('printf %s {point}{}; cat', { input, points, end: 4, width: 2, metadata: { stdin: 'text' } });
  expect((await resultOf(epoch)).join(' ')).toBe('1,1bb\n 2,2cc\n 4,4ee\n 7,7hh\n');
  expect(await resultOf(run('cat; echo {}', { input, end: 1 }).epoch)).toEqual([[0, 'a\n']]);
});

test('a dry run prints the commands of the first rows, and starts none', async () => {
  const input = await inputOf({ name: ['a b', 'c', 'd', 'e'] });
  const cwd = mkdtempSync(join(bench().dataDir, 'cwd-'));
  const metadata = { command: ['touch', '{}'], perPoint: true, cwd };
  const epoch = bench().run('exec', { input, end: 4, dryRun: true, metadata });
  expect(await bench().ending(epoch)).toMatchObject({ ending: 'complete', cursor: 4 });
  const commands = ["'a b'", 'c', 'd'].map((name) => `cd ${cwd} && touch ${name}`);
  expect(bench().lines()).toEqual(['4 commands, one for each point:', ...commands, '…']);
  expect(readdirSync(cwd)).toEqual([]);
});
