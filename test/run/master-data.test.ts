// @module-tag process
/** The names that a Master's `plan` and `broadcastTables` may give, and what a repeated command does about them. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { tableFromArrays } from 'apache-arrow';
import { beforeEach, expect, test } from 'vitest';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { namespacePerTest } from '../cluster/namespaces.ts';
import { testDirectory } from '../support/test-directory.ts';
import { nightly } from '../support/tiers.ts';
import { polarisIn } from './in-process.ts';

/** Adds up the column `n` of its input or its points, each times the sum of that column in its table. */
const SUM = `import { readFileSync } from 'node:fs';
export class Client {
  async work(task) {
    if (task.metadata.needs) readFileSync(task.metadata.needs);
    const table = task.metadata.table ? await task.table('factors') : [{ n: 1 }];
    const factor = table.reduce((sum, { n }) => sum + Number(n), 0);
    if (task.metadata.rows) for await (const { row } of task.rows()) await task.emit({ n: Number(row.n) * factor });
    else for await (const point of task.points()) await task.emit({ n: point * factor });
  }
}
export class Master {
  sum = 0;
  async plan({ metadata: { rows, counted }, datasets }) {
    return rows ? { input: rows } : { start: 0, end: counted ? await datasets.rows(counted) : 3 };
  }
  broadcastTables({ metadata: { table } }) { return table ? { factors: table } : {}; }
  collect(rows) { for (const { n } of rows) this.sum += n; }
  state() { return { n: this.sum }; }
  restore({ n }) { this.sum = n; }
  finish() { return { n: this.sum }; }
}`;
const POINTS =
  'export class Client { async work(task) { for await (const n of task.points()) await task.emit({ n }); } }';

const current = namespacePerTest();
let dir: string;
beforeEach(() => {
  dir = testDirectory();
  for (const [name, source] of Object.entries({ sum: SUM, points: POINTS })) {
    mkdirSync(join(dir, name));
    writeFileSync(join(dir, name, 'index.js'), source);
  }
});

const polaris = (line: string, env: Record<string, string> = current().env) => polarisIn(dir, line.split(' '), { env });
const store = (name: string, ...n: number[]) => current().client.store(name, tableFromArrays({ n }));
const printed = (sum: number, stderr: RegExp) => ({
  exit: 0,
  stdout: `n\n${sum}\n`,
  stderr: expect.stringMatching(stderr),
});

async function submit(line: string): Promise<string> {
  const { stdout, stderr } = await polaris(`job submit ${line} -o json`);
  expect(stdout, stderr).not.toBe('');
  return JSON.parse(stdout).id;
}

async function sumOf(id: string): Promise<number> {
  const { client } = current();
  expect(await client.wait(id)).toMatchObject({ state: 'done' });
  return Number((await client.results.load(id)).get(0)?.['n']);
}

async function pauseReason(id: string): Promise<string | null> {
  const { client } = current();
  await expect.poll(async () => (await client.show(id)).state).toBe('paused');
  return (await client.show(id)).reason;
}

test('a result is a planned input and a table, at the submit and after a wait, and outlives its job', async () => {
  const { client } = current();
  const first = await submit('./points --start 0 --end 5 --option taskSize=1 --option pauseAfter=2');
  const result = `${first.slice(0, 8)}.result`;
  const waiting = await submit(`./sum rows=${result} table=${result} --option after=${first}`);
  expect((await polaris(`job submit ./sum rows=${result}`)).stderr).toContain('needs a job that is done');
  await pauseReason(first);
  await client.resume(first);
  expect(await sumOf(waiting)).toBe(100);

  const paused = await submit(`./sum counted=${result} table=${waiting}.result --option pauseAfter=1`);
  await pauseReason(paused);
  await client.deleteJob(waiting);
  for (const { name } of await client.datasets.list()) await client.datasets.drop(name);
  await client.resume(paused);
  expect(await sumOf(paused)).toBe(1_000);
});

test('a stream is a table with its present rows, and a planned input unless the job starts later', async () => {
  const { client } = current();
  await client.streams.append('events', tableFromArrays({ n: [1, 2] }));
  await client.streams.append('events', tableFromArrays({ n: [4] }));
  const counted = await submit('./sum counted=events table=events');
  expect(await sumOf(counted)).toBe(21);
  const following = await submit('./sum rows=events');
  await client.streams.append('events', tableFromArrays({ n: [8] }));
  await client.streams.seal('events');
  expect(await sumOf(following)).toBe(15);
  expect(await pauseReason(await submit(`./sum rows=events --option after=${counted}`))).toContain('--input');
});

test('a Master reads no result and no dataset of another namespace', async () => {
  const { url, namespace } = current();
  await store('secret', 1);
  const first = await submit('./sum');
  await sumOf(first);
  const other = new PolarisClient({ urls: [url], onWarning() {} });
  const reasonOf = async (field: string) => {
    const words = `job submit ./sum ${field} --option at=${new Date(0).toISOString()} -o json`;
    const { stdout, stderr } = await polaris(words, { POLARIS_URL: url });
    if (stdout === '') return stderr;
    const { id } = JSON.parse(stdout);
    await expect.poll(async () => (await other.show(id)).state).toBe('paused');
    const { reason } = await other.show(id);
    await other.cancel(id);
    return reason;
  };
  expect(await reasonOf(`table=${first}.result`)).toContain(`there is no job "${first}"`);
  expect(await reasonOf(`counted=${namespace}/secret`)).toContain('there is no dataset');
});

test('a replaced planned dataset stops an unfinished job until --amend, and a dropped one does not', async () => {
  const run = (flags = '') => polaris(`run ./sum rows=sales -o csv${flags}`);
  await store('sales', 1, 2);
  await run(' --option pauseAfter=1');
  await store('sales', 10, 20);
  expect(await run()).toMatchObject({
    exit: 1,
    stderr: expect.stringMatching(/"sales" has changed.*--amend.*--again/),
  });
  expect(await run(' --amend')).toMatchObject(printed(3, /Verified: .*a change of the dataset "sales".*\n$/));
  await run(' --option pauseAfter=1');
  await current().client.datasets.drop('sales');
  expect(await run()).toMatchObject(printed(30, /Continuing(?!.*"sales")/s));
});

test('a replaced planned dataset starts a job over that has done no row', async () => {
  const needed = join(dir, 'needed');
  const run = () => polaris(`run ./sum rows=sales needs=${needed} -o csv --option maxAttempts=1`);
  await store('sales', 1, 2);
  expect((await run()).stderr).toContain('0 of 2');
  writeFileSync(needed, '');
  await store('sales', 10, 20);
  expect(await run()).toMatchObject(printed(30, /the dataset "sales" has changed since job/));
});

test('a local run takes the result of another run of its folder', nightly(), async () => {
  const run = (fields: string) => polaris(`run ./sum -o csv${fields}`, {});
  const [, id] = /\(job (\S+)\)\n$/.exec((await run('')).stderr) ?? [];
  const fields = ` rows=${id}.result table=${id}.result`;
  expect(await run(fields)).toMatchObject(printed(9, /Verified/));
  expect(await run(`${fields} --run-name sum`)).toMatchObject(printed(9, /NOTHING RAN/));
});
