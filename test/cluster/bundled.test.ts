// @module-tag process
/**
 * The bundled job types with data, on one node. Each result equals that of a simple loop.
 */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { tableFromIPC } from 'apache-arrow';
import { expect, test } from 'vitest';
import { ask, STREAM } from './dataset-clients.ts';
import { expectedTurnover, parseTurnover, TRADES_JOB } from './expected-trades.ts';
import { type ClusterFixture, type Submission, startCluster, voters } from './harness.ts';

const BASE = fileURLToPath(new URL('../../src/base/', import.meta.url));

async function put({ cluster }: ClusterFixture, name: string, csv: string): Promise<void> {
  await cluster.until(`dataset ${name}`, async () => {
    const init = { method: 'PUT', headers: { 'content-type': 'text/csv' }, body: csv };
    return (await ask(`${cluster.url('n1')}/v1/datasets/${name}`, init)).status === 200 ? true : null;
  });
}

/** Runs a job and returns its result. */
async function resultOf(fixture: ClusterFixture, submission: Submission, accept: string): Promise<Buffer> {
  const { id } = await fixture.submit(submission);
  expect(await fixture.finished(id)).toMatchObject({ state: 'done' });
  const { status, bytes } = await ask(`${fixture.cluster.url('n1')}/v1/jobs/${id}/result`, { headers: { accept } });
  expect(status).toBe(200);
  return Buffer.from(bytes);
}

async function rowsOf(fixture: ClusterFixture, submission: Submission): Promise<Record<string, unknown>[]> {
  return tableFromIPC(await resultOf(fixture, submission, STREAM))
    .toArray()
    .map((row) => ({ ...row.toJSON() }));
}

test('hash-files, csv-clean and trades return the same as a simple loop', async () => {
  const fixture = await startCluster(voters(2, ['n1']));

  const files = readdirSync(BASE)
    .filter((name) => name.endsWith('.ts'))
    .map((name) => `${BASE}${name}`);
  await put(fixture, 'manifest', ['path', ...files].join('\n'));
  const hashed = await rowsOf(fixture, { name: 'hash-files', metadata: { dataset: 'manifest' } });
  const contents = files.map((path) => ({ path, content: readFileSync(path) }));
  expect(hashed).toEqual(
    contents.map(({ path, content }) => ({
      ...{ path, bytes: BigInt(content.length), sha256: createHash('sha256').update(content).digest('hex') },
    })),
  );

  await put(fixture, 'people', 'name,email\n Ada ,ADA@X.ORG\nNobody,\n Bob,bob@y.org \n');
  const metadata = { dataset: 'people', required: ['email'], lower: ['email'] };
  expect(await rowsOf(fixture, { name: 'csv-clean', metadata })).toEqual([
    { name: 'Ada', email: 'ada@x.org' },
    { name: 'Bob', email: 'bob@y.org' },
  ]);

  // masters.test.ts has the complete range.
  const end = 12;
  const trades = await resultOf(fixture, { ...TRADES_JOB, end, options: { taskSize: 4 } }, 'text/csv');
  const [, ...lines] = trades.toString().trim().split(/\r?\n/);
  expect(parseTurnover(lines)).toEqual(expectedTurnover(end));
});
