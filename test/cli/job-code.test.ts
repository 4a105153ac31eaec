// @module-tag process
/** The code that a command line names, and what the commands show of code. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { testDirectory } from '../support/test-directory.ts';
import { FakeClient, ID, jobOf, run, workerOf } from './fake-io.ts';

const [OLD, NEW] = ['3fa1c2', '77be01'].map((digits) => digits.padEnd(64, '0')) as [string, string];

function folderWith(files: Record<string, string>): string {
  const dir = join(testDirectory(), 'resize');
  mkdirSync(dir);
  for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, name), text, { mode: 0o755 });
  return dir;
}

async function requestOf(...words: readonly string[]): Promise<unknown> {
  const client = new FakeClient();
  const { stderr } = await run(['job', 'submit', '--start', '0', '--end', '9', ...words], { client });
  return client.calls[0]?.[1] ?? stderr;
}

test('a function is named after its file, and has a chunk and values of its own', async () => {
  const score = join(folderWith({ 'score.ts': 'export default (n: number) => n;' }), 'score.ts');
  expect(await requestOf(score, '--chunk', '1e3', 'params.model=small')).toMatchObject({
    name: './score.ts',
    metadata: { chunk: 1_000, params: { model: 'small' } },
    code: { manifest: { kind: 'function' } },
  });
  expect(await requestOf(score, '--', 'x')).toContain('params.NAME=VALUE');
  const { stdout } = await run(['run', score, '--help']);
  expect(stdout).toContain(`polaris run ${score} --input rows.csv chunk=100`);
  expect(stdout).not.toMatch(/^ +(map|python) /m);
});

test('code that does not compile is refused with file and line before any request', async () => {
  const dir = folderWith({ 'score.ts': '\nexport default (n => n;' });
  expect(await requestOf(join(dir, 'score.ts'))).toMatch(/^polaris: BAD_CODE: .*score\.ts:2/);
});

test('a job type in a folder describes its fields without a node', async () => {
  const schema = { properties: { width: { type: 'integer', description: 'Of the result' } }, required: ['width'] };
  const dir = folderWith({ 'index.js': `export class R { static metadata = ${JSON.stringify(schema)}; work() {} }` });
  const { stdout, urls } = await run(['job', 'submit', dir, '--help']);
  expect([urls, stdout]).toEqual([[], expect.stringMatching(/width +Of the result \[integer, required\]/)]);
  expect(stdout).toContain(`polaris job submit ${dir} --start 0 --end 1000 width=1`);
});

test('a program with code runs once per row if it names the row', async () => {
  const dir = folderWith({ tag: '' });
  const metadataOf = async (word: string) =>
    ((await requestOf('exec', '--code', dir, '--', './tag', word)) as { metadata: unknown }).metadata;
  expect(await metadataOf('{row.path}')).toEqual({ command: ['./tag', '{row.path}'], perPoint: true });
  expect(await metadataOf('{start}')).toEqual({ command: ['./tag', '{start}'] });
});

test('the name of an installed type may look like a file, and takes no code', async () => {
  for (const name of ['report.js', 'team/mail']) expect(await requestOf(name)).toMatchObject({ name });
  expect(await requestOf('mail', '--code', '.')).toContain('to send a job type, write ./mail');
  expect((await run(['job', 'retry', ID, '--code', '.'])).stderr).toContain(`job ${ID} has none`);
});

test('the versions of an installed type are shown for workers, jobs and ranges', async () => {
  const client = new FakeClient();
  client.crew = [workerOf({ versions: { mail: OLD }, takesCode: false })];
  client.jobs = [jobOf({ versions: [OLD, NEW] })];
  const versions = [OLD, NEW].map((version, at) => ({ start: at * 9, end: 9 + at, versions: [version] }));
  client.verified = { ...client.verified, versions };
  const printed = async (...words: readonly string[]) => (await run(words, { client })).stdout;
  expect(await printed('worker', 'list')).toMatch(/SENT CODE\n.*exec,mail@3fa1c2 +no$/m);
  expect(await printed('job', 'show', ID)).toMatch(/^ran +by code 3fa1c2, 77be01; job verify/m);
  expect(await printed('job', 'verify', ID)).toMatch(/^ran +0:9 by code 3fa1c2, 9:10 by 77be01$/m);
});

test('a wait ends with the cause of a failed set-up, and with the command that changes the code', async () => {
  const client = new FakeClient();
  const reason = "no worker can set up its code; w1: No module named 'pandas'";
  client.jobs = [jobOf({ state: 'paused', reason, code: { version: OLD, kind: 'python', label: 'score.py:score' } })];
  const { exit, stderr } = await run(['job', 'wait', ID], { client });
  expect([exit, stderr]).toEqual([7, expect.stringContaining(`The job is paused: ${reason}\n`)]);
  expect(stderr).toContain(`To go on with repaired code: polaris job resume ${ID} --code ./score.py:score\n`);
});
