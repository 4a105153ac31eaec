// @module-tag process
/**
 * `polaris run` over scattered rows, which reuse or a retry leaves: their tasks and chunks span the done rows between
 * them.
 */

import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { PROGRAM } from '../../chaos/cluster.ts';
import { needs } from '../support/needs.ts';
import { testDirectory } from '../support/test-directory.ts';
import { casesOfTier, nightly } from '../support/tiers.ts';
import { Call, lastLine } from './calls.ts';
import { polarisIn } from './in-process.ts';

const IDS = Array.from({ length: 600 }, (_, id) => id);
const isChanged = (id: number): boolean => id % 3 === 1;
const CHANGED = IDS.filter(isChanged);
const cellOf = (id: number, version: number): number => (isChanged(id) ? version : 0);

/** What a call notes of itself: its point, its key, and the ids of its rows. */
type Noted = readonly [point: number, key: string, ids: readonly number[]];

const NOTE = `import { appendFileSync, existsSync } from 'node:fs';
  const note = ({ point, idempotencyKey }, ids) => appendFileSync('DIR/calls', JSON.stringify([point, idempotencyKey, ids]) + '\\n');`;

function folder(file: string, code: string) {
  const dir = testDirectory();
  const log = join(dir, 'calls');
  writeFileSync(join(dir, file.split(':')[0]!), code.replaceAll('DIR', dir));
  const env: Record<string, string> = {};
  const seen = (): Noted[] =>
    (existsSync(log) ? readFileSync(log, 'utf8').split('\n').slice(0, -1) : []).map((line) => JSON.parse(line));
  const prepare = (version: number | null, words: readonly string[]): readonly string[] => {
    rmSync(log, { force: true });
    const rows = IDS.map((id) => `${id},${cellOf(id, version ?? 0)}\n`);
    writeFileSync(join(dir, 'rows.csv'), `id,cell\n${rows.join('')}`);
    return ['run', `./${file}`, ...(version === null ? [] : ['--input', 'rows.csv']), ...words];
  };
  return {
    ...{ dir, seen },
    /** The variables of the next commands. A file that the function looks for would keep rows from being reused. */
    env,
    run: (version: number | null, ...words: readonly string[]) => polarisIn(dir, prepare(version, words), { env }),
    start(version: number | null, ...words: readonly string[]): Call {
      const variables = Object.entries(env).map(([name, value]) => `${name}=${value}`);
      return new Call(dir, ['env', ...variables, process.execPath, PROGRAM, ...prepare(version, words)]);
    },
  };
}

const resultOf = (version: number, rowsOf = (_id: number) => 1): string =>
  `id,cell,sum\n${IDS.map((id) => `${id},${cellOf(id, version)},${id + cellOf(id, version)}\n`.repeat(rowsOf(id))).join('')}`;
const idsIn = (calls: readonly Noted[]): number[] =>
  calls.flatMap(([, , ids]) => ids).sort((one, other) => one - other);
const keyOf = ([, key]: Noted): string => key.slice(key.indexOf('/') + 1);

const CHUNKED = `${NOTE}
  export default async (rows, context) => {
    note(context, rows.map(({ id }) => id));
    if (rows.some(({ id }) => id === 301) && process.env.HANGS) await new Promise(() => setInterval(() => {}, 1000));
    return rows.map(({ id, cell }) => ({ sum: id + cell }));
  };`;
const PYTHON = `import json
def f(given, context):
    rows = given if isinstance(given, list) else [given]
    with open("DIR/calls", "a") as log:
        log.write(json.dumps([context.point, context.idempotency_key, [row["id"] for row in rows]]) + "\\n")
    answers = [{"sum": row["id"] + row["cell"]} for row in rows]
    return answers if rows is given else answers[0]
`;

async function expectConsecutiveChunks(file: string, code: string): Promise<void> {
  const { run, seen } = folder(file, code);
  await run(0, '--chunk', '64');
  const { stdout, stderr } = await run(1, '--chunk', '64', '--reuse');
  expect(stdout).toBe(resultOf(1));
  expect(lastLine(stderr)).toMatch(/^Verified.* 200 ran, 400 reused.* none ran twice/);
  const calls = seen().sort(([one], [other]) => one - other);
  expect(calls.map((call) => [call[0], keyOf(call), call[2]])).toEqual(
    CHANGED.map((id) => [id, `${id}-${id + 1}`, [id]]),
  );
}

test('a function that takes a context gets chunks of consecutive rows', () => expectConsecutiveChunks('f.js', CHUNKED));

test('so does one of Python', nightly(needs('python3')), () => expectConsecutiveChunks('f.py:f', PYTHON));

const WITHOUT_CONTEXT = `${NOTE}
  export default (rows) => {
    note({}, rows.map(({ id }) => id));
    return rows.map(({ id, cell }) => ({ sum: id + cell }));
  };`;
const PYTHON_WITHOUT_CONTEXT = PYTHON.replace('given, context', 'given').replace(/context\.\w+/g, '0');

async function expectFullChunks(file: string, code: string): Promise<void> {
  const { run, seen } = folder(file, code);
  await run(0, '--chunk', '64');
  expect((await run(1, '--chunk', '64', '--reuse')).stdout).toBe(resultOf(1));
  const chunks = seen().map(([, , ids]) => ids);
  expect(chunks.sort((one, other) => one[0]! - other[0]!)).toEqual(
    [0, 64, 128, 192].map((at) => CHANGED.slice(at, at + 64)),
  );
}

test('a function without a context gets 64 of the changed rows in a chunk', () =>
  expectFullChunks('f.js', WITHOUT_CONTEXT));

test('so does one of Python without it', nightly(needs('python3')), () =>
  expectFullChunks('f.py:f', PYTHON_WITHOUT_CONTEXT),
);

test('a call of Python has the point and the key of its row', nightly(needs('python3')), async () => {
  const { run, seen } = folder('f.py:f', PYTHON);
  await run(0, '-j', '1');
  expect((await run(1, '-j', '1', '--reuse')).stdout).toBe(resultOf(1));
  expect(seen().map((call) => [call[0], keyOf(call), call[2]])).toEqual(CHANGED.map((id) => [id, `${id}`, [id]]));
});

test('after a kill, a chunk that was in progress comes again under its key', nightly(), async () => {
  const { env, run, start, seen } = folder('f.js', CHUNKED);
  const words = ['--chunk', '16', '-j', '2'];
  await run(0, ...words);
  env['HANGS'] = '1';
  const killed = start(1, ...words, '--reuse');
  const hanging = () => seen().find(([, , ids]) => ids.includes(301));
  await killed.until(() => hanging() !== undefined);
  await killed.signalGroup('SIGKILL');
  const before = hanging();
  delete env['HANGS'];
  const { stdout, stderr } = await run(1, ...words, '--reuse');
  expect(stdout).toBe(resultOf(1));
  expect(lastLine(stderr)).toMatch(/^Verified: 600 of 600.* 400 reused/);
  expect(hanging()).toEqual(before);
  expect(idsIn(seen()).every(isChanged)).toBe(true);
});

test('rows keep their order if calls are overtaken, fail once, or return several rows or none', nightly(), async () => {
  const { run, seen } = folder(
    'f.js',
    `${NOTE}
    export default async ({ id, cell }, context) => {
      note(context, [id]);
      if (cell === 1 && id === 10) await new Promise((resolve) => setTimeout(resolve, 1500));
      if (cell === 1 && id === 100 && context.attempts === 0) throw new Error('not yet');
      return Array.from({ length: id % 4 }, () => ({ sum: id + cell }));
    };`,
  );
  const words = ['-j', '4', '--slots', '1'];
  await run(0, ...words);
  expect((await run(1, ...words, '--reuse')).stdout).toBe(resultOf(1, (id) => id % 4));
  expect(idsIn(seen())).toEqual([...CHANGED, 100].sort((one, other) => one - other));
  expect(seen().every((call) => call[0] === call[2][0] && keyOf(call) === `${call[0]}`)).toBe(true);
});

test.each(
  casesOfTier([
    // The first hole lies before the outputs that are merged.
    ['rows to few calls', 0, [[1], CHANGED.slice(1, 50)]],
    ['points of a range to chunks without gaps', null, CHANGED.slice(0, 50).map((id) => [id])],
  ]),
)('the second command gives the failed %s', async (_, version, chunks) => {
  const { dir, run, seen } = folder(
    'f.js',
    `${NOTE}
    export default (rows) => {
      const ids = rows.map((row) => row.id ?? row);
      note({}, ids);
      const isAnswered = (id) => id % 3 !== 1 || existsSync('DIR/fixed');
      return ids.filter(isAnswered).map((id) => ({ [rows[0].id === undefined ? 'point' : 'id']: id, twice: 2 * id }));
    };`,
  );
  const words = [
    '--start',
    '0',
    '--end',
    '150',
    '--chunk',
    '64',
    `match=${version === null ? 'point' : 'id'}`,
    '--option',
    'tolerate=100%',
  ];
  expect(lastLine((await run(version, ...words)).stderr)).toContain('50 failed');
  writeFileSync(join(dir, 'fixed'), '');
  const { stdout, stderr } = await run(version, ...words);
  expect(lastLine(stderr)).toMatch(/^Verified: 150 of 150/);
  const cells = stdout
    .trim()
    .split('\n')
    .slice(1)
    .map((line) => line.split(',').map(Number));
  expect(cells.map((row) => [row[0], row.at(-1)])).toEqual(IDS.slice(0, 150).map((id) => [id, 2 * id]));
  expect(
    seen()
      .map(([, , ids]) => ids)
      .sort((one, other) => one[0]! - other[0]!),
  ).toEqual(chunks);
});
