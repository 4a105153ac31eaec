// @module-tag process
/** `polaris run` of programs and requests over scattered rows: one task spans the done rows between them. */

import { once } from 'node:events';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { testDirectory } from '../support/test-directory.ts';
import { nightly } from '../support/tiers.ts';
import { lastLine } from './calls.ts';
import { polarisIn } from './in-process.ts';

const IDS = Array.from({ length: 120 }, (_, id) => id);
const isChanged = (id: number): boolean => id % 3 === 1;
const CHANGED = IDS.filter(isChanged);
const valueIn = (version: number, id: number): number => id + (isChanged(id) ? 1_000 * version : 0);
const linesOf = (lines: readonly unknown[]): string => lines.map((line) => `${line}\n`).join('');
const ascending = (numbers: readonly number[]): number[] => numbers.toSorted((one, other) => one - other);

async function run(dir: string, version: number, ...words: readonly string[]) {
  writeFileSync(join(dir, 'rows.csv'), linesOf(['value', ...IDS.map((id) => valueIn(version, id))]));
  return polarisIn(dir, ['run', '--input', 'rows.csv', ...words]);
}

/** The service echoes each request, and refuses the changed rows while it is broken. */
async function service() {
  const state = { isBroken: false, calls: [] as { key: string; epoch: string; path: string; body: string }[] };
  const server = createServer(async (request, response) => {
    const [path, body] = [request.url!.slice(1), await text(request)];
    const key = String(request.headers['idempotency-key']);
    state.calls.push({
      key: key.slice(key.indexOf('/') + 1),
      epoch: `${request.headers['polaris-epoch']}`,
      path,
      body,
    });
    response.writeHead(state.isBroken && isChanged(Number(path)) ? 422 : 200).end(body || path);
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return Object.assign(state, { url: `url=http://127.0.0.1:${(server.address() as AddressInfo).port}` });
}

test('the programs of changed rows share tasks, and their stdout is in the order of the rows', async () => {
  const dir = testDirectory();
  const script = ['--', 'sh', '-c', 'echo $0 $POLARIS_EPOCH >> calls; echo $0', '{}'];
  await run(dir, 0, '-j', '4', ...script);
  rmSync(join(dir, 'calls'));
  const { stdout, stderr } = await run(dir, 1, '-j', '4', '--reuse', ...script);
  expect(stdout, stderr).toBe(linesOf(IDS.map((id) => valueIn(1, id))));
  const calls = readFileSync(join(dir, 'calls'), 'utf8').trim().split('\n');
  expect(ascending(calls.map((call) => Number.parseInt(call, 10)))).toEqual(CHANGED.map((id) => valueIn(1, id)));
  expect(new Set(calls.map((call) => call.split(' ')[1])).size).toBeLessThan(CHANGED.length);
});

test('retried requests share tasks, and have the points and the keys of their rows', async () => {
  const [dir, crm] = [testDirectory(), await service()];
  const words = ['http', `${crm.url}/{point}`, 'result=body', '--option', 'tolerate=100%', '-o', 'jsonl'];
  const runRange = () => polarisIn(dir, ['run', '--start', '0', '--end', '120', ...words]);
  crm.isBroken = true;
  expect(lastLine((await runRange()).stderr)).toContain('40 failed');
  [crm.isBroken, crm.calls] = [false, []];
  const { stdout, stderr } = await runRange();
  const rows = stdout.trim().split('\n');
  expect(
    rows.map((row) => JSON.parse(row)),
    stderr,
  ).toMatchObject(IDS.map((id) => ({ point: id, body: `${id}` })));
  expect(ascending(crm.calls.map(({ path }) => Number(path)))).toEqual(CHANGED);
  expect(crm.calls.every(({ key, path }) => key === `point/${path}`)).toBe(true);
  expect(new Set(crm.calls.map(({ epoch }) => epoch)).size).toBeLessThan(CHANGED.length);
});

test('no chunk of requests spans a done row, since its key names its edges', nightly(), async () => {
  const [dir, crm] = [testDirectory(), await service()];
  const words = ['http', crm.url, 'chunk=16', 'body={rows.value}', 'each=.', 'result=body', '-o', 'jsonl'];
  await run(dir, 0, ...words);
  crm.calls = [];
  const { stdout, stderr } = await run(dir, 1, ...words, '--reuse');
  const rows = stdout.trim().split('\n');
  const expected = IDS.map((id) => ({ body: `${valueIn(1, id)}` }));
  expect(
    rows.map((row) => JSON.parse(row)),
    stderr,
  ).toMatchObject(expected);
  expect(crm.calls.map(({ key }) => key).toSorted()).toEqual(CHANGED.map((id) => `points/${id}-${id + 1}`).toSorted());
});

test('an own type under the name of a bundled one gets its points and rows, without the done ones', async () => {
  const dir = testDirectory();
  mkdirSync(join(dir, 'jobs/http'), { recursive: true });
  writeFileSync(join(dir, 'jobs/package.json'), '{"type":"module"}');
  writeFileSync(
    join(dir, 'jobs/http/index.js'),
    `import { existsSync } from 'node:fs';
    export class Own {
      async work(task) {
        const isFixed = existsSync(${JSON.stringify(join(dir, 'fixed'))});
        for await (const { point, row } of task.rows()) {
          if (point % 3 === 1 && !isFixed) throw task.nonRetryable('not yet');
          await task.emit({ at: point, seen: Number(row.value), alone: !isFixed || task.end - task.start === 1 });
        }
      }
    }`,
  );
  const words = ['http', '--jobs', 'jobs', '--option', 'tolerate=100%', '-o', 'jsonl'];
  expect(lastLine((await run(dir, 0, ...words)).stderr)).toContain('40 failed');
  writeFileSync(join(dir, 'fixed'), '');
  const { stdout, stderr } = await run(dir, 0, ...words);
  const rows = stdout.trim().split('\n');
  expect(
    rows.map((row) => JSON.parse(row)),
    stderr,
  ).toMatchObject(IDS.map((id) => ({ at: id, seen: id, alone: true })));
});
