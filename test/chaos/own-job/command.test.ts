// @module-tag process
/**
 * `polaris chaos NAME` as a user starts it: right job types pass, and common mistakes fail with every seed.
 */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { tableFromArrays } from 'apache-arrow';
import { afterAll, describe, expect, test } from 'vitest';
import { LocalCluster, PROGRAM } from '../../../chaos/cluster.ts';
import type { JobChaosReport } from '../../../chaos/own-job/verdict.ts';
import { PACKAGE_DIR } from '../../../src/base/system/package.ts';
import { PolarisClient } from '../../../src/client/polaris-client.ts';
import { nightly } from '../../support/tiers.ts';

const root = mkdtempSync(join(tmpdir(), 'polaris-own-job-'));
afterAll(() => rmSync(root, { recursive: true, force: true, maxRetries: 5 }));

/** So long that a busy machine ends no session, which would repeat points without a strike. */
const SESSION_TTL_MS = '60000';
const OWN = './job --start 0 --end 200';
const ALL_HITS = ['kill', 'leader', 'kill', 'leader'].map((fault) => ({ fault }));

/** Runs the command in a new folder, in which `job/index.js` has the source. */
async function chaos(line: string, source = '', seed = 1) {
  const cwd = mkdtempSync(join(root, 'run-'));
  mkdirSync(join(cwd, 'job'));
  writeFileSync(join(cwd, 'job/index.js'), source);
  writeFileSync(join(cwd, 'rows.csv'), ['n', ...Array(300).keys()].join('\n'));
  const args = [PROGRAM, 'chaos', ...line.split(' '), '--seed', String(seed), '--json', 'report.json'];
  const env = { ...process.env, TMPDIR: cwd, POLARIS_SESSION_TTL_MS: SESSION_TTL_MS };
  const ran = await new Promise<{ exit: number; stdout: string; stderr: string }>((resolve) => {
    execFile(process.execPath, args, { cwd, env }, (error, stdout, stderr) => {
      resolve({ exit: error === null ? 0 : Number(error.code), stdout, stderr });
    });
  });
  const files = readdirSync(cwd);
  expect(files, ran.stderr).toContain('report.json');
  const report: JobChaosReport = JSON.parse(readFileSync(join(cwd, 'report.json'), 'utf8'));
  return { ...ran, ...report, isKept: files.some((name) => name.startsWith('polaris-chaos-')) };
}

async function expectPass(line: string, source = '', row: object = { hits: ALL_HITS }) {
  const ran = await chaos(line, source);
  const rows = [{ missing: 0, result: 'equal', broken: [], ...row }];
  expect(ran, ran.stdout + ran.stderr).toMatchObject({ exit: 0, isKept: false, isDeterministic: null, rows });
  return ran;
}

const client = (body: string): string => `export class Client {
  rows = [];
  async work(task) { for await (const point of task.points()) { ${body} } }
}`;
const EMITTING = client('await task.emit({ value: point });');

const withMaster = (state: string, restore: string): string => `${EMITTING}
export class Master {
  sum = 0;
  count = 0;
  collect(batch) { for (const { value } of batch) { this.sum += value; this.count++; } }
  state() { return ${state}; }
  restore(row) { ${restore} }
  finish() { return { sum: this.sum, count: this.count }; }
}`;

const OMITTING = withMaster('{ sum: this.sum }', 'this.sum = row.sum;');
/** Only the last `collect` sets the field that the state omits, so no strike on a task can show the mistake. */
const FORGETTING_HIT = `${EMITTING}
export class Master {
  ordered = true;
  count = 0;
  collect(batch, task) {
    for (const { value } of batch) if (++this.count === 40) { this.hit = value; return task.endJob(); }
  }
  state() { return { count: this.count }; }
  restore({ count }) { this.count = count; }
  finish() { return { hit: this.hit ?? -1 }; }
}`;
const MISTAKES = [
  { mistake: 'a state that omits a field', source: OMITTING, rule: 'state() returns every field' },
  {
    mistake: 'a Client that keeps rows across acknowledged points',
    source: client(`this.rows.push({ point });
      if (this.rows.length === 10 || point === task.end - 1) await task.emit(this.rows.splice(0));
      task.acknowledge();`),
    rule: 'rows that it keeps are lost',
  },
];

test('a leader that dies after a saved state shows the field that the state omits', async () => {
  const ran = await chaos('./job --start 0 --end 40 --workers 1 --nemesis leader', OMITTING);
  const rows = [{ hits: [{ fault: 'leader' }], leaderKills: 1, missing: 0, result: 'different' }];
  expect(ran, ran.stderr).toMatchObject({ exit: 1, isKept: true, isDeterministic: true, rows });
  expect(ran.stderr).toMatch(/^The effects of this job are real, and happen several times/);
  expect(ran.stdout).toContain('Only in the calm run, 1 row:\n  { sum: 780, count: 40 }\n');
  expect(ran.stderr).toContain('state() returns every field');
});

test('a search whose state omits its hit fails', nightly(), async () => {
  const ran = await chaos('./job --start 0 --end 40 --workers 1 --nemesis leader', FORGETTING_HIT);
  expect(ran, ran.stderr).toMatchObject({ exit: 1, isDeterministic: true, rows: [{ result: 'different' }] });
  expect(ran.stdout).toContain('Only in the chaos run, 1 row:\n  { hit: -1 }\n');
  expect(ran.stdout).toContain('The Master ended the job early.');
  expect(ran.stderr).toContain('state() returns every field');
});

test('a restore that counts twice pauses the job, which fails the test', nightly(), async () => {
  const ran = await chaos(
    OWN,
    withMaster(
      '{ value: this.sum, count: this.count }',
      'this.sum = row.value; this.collect([row]); this.count = row.count;',
    ),
  );
  expect(ran, ran.stderr).toMatchObject({ exit: 1, rows: [{ missing: 0, result: 'not compared' }] });
  expect(ran.stderr).toContain('its Master did not get its state back');
});

describe.concurrent.each(MISTAKES)('$mistake', ({ source, rule }) => {
  test.each([1, 2, 3, 4, 5, 6, 7, 8, 9, 10])('fails with seed %i', nightly(), async (seed) => {
    const ran = await chaos(OWN, source, seed);
    expect(ran, ran.stderr).toMatchObject({ exit: 1, rows: [{ hits: ALL_HITS, missing: 0, result: 'different' }] });
    expect(ran.stderr).toMatch(rule);
  });
});

describe.concurrent('a right job passes:', nightly(), () => {
  test('the job type of the README', async () => {
    const readme = readFileSync(join(PACKAGE_DIR, 'README.md'), 'utf8');
    await expectPass('./job --start 0 --end 1000', /file=jobs\/squares\/index.js\n(.*?)```/s.exec(readme)?.[1]);
  });

  test('wordcount, with a dataset from the cluster of the user', async () => {
    const cluster = await LocalCluster.create({ dir: root, nodes: [{ id: 'n1', role: 'voter', slots: 0 }] });
    try {
      cluster.start();
      const url = cluster.url(await cluster.leader());
      const line = Array.from({ length: 500 }, (_, at) => `to be or not ${'o'.repeat(at % 17)}`);
      await new PolarisClient({ urls: [url] }).store('book', tableFromArrays({ line }));
      await expectPass(`wordcount dataset=book column=line --url ${url}`);
    } finally {
      await cluster.stop();
    }
  });

  test('a job whose input and tables are a result, a dataset and a stream of the cluster of the user', async () => {
    const dir = mkdtempSync(join(root, 'cluster-'));
    const cluster = await LocalCluster.create({ dir, nodes: [{ id: 'n1', role: 'voter', slots: 1 }] });
    try {
      cluster.start();
      const url = cluster.url(await cluster.leader());
      const user = new PolarisClient({ urls: [url] });
      const book = tableFromArrays({ line: Array.from({ length: 200 }, (_, at) => 'o'.repeat(at + 1)) });
      await user.store('book', book);
      await user.streams.append('news', book);
      const { id } = await user.submit({ name: 'wordcount', metadata: { dataset: 'book', column: 'line' } });
      await user.wait(id);
      const source = `${client("await task.emit({ rows: (await task.table('counts')).length });")}
export class Master { broadcastTables() { return { counts: '${id.slice(0, 8)}.result', book: 'book', news: 'news' }; } }`;
      await expectPass(`./job --input ${id}.result --option after=${id} --url ${url}`, source);
    } finally {
      await cluster.stop();
    }
  });

  test('trades', () => expectPass('trades --start 0 --end 180 seed=42'));

  test('a function over a file, whose worker is killed and whose task throws', async () => {
    const hits = ['kill', 'soft', 'soft'].map((fault) => ({ fault }));
    const source = 'export default ({ n }) => ({ half: Number(n) / 2 });';
    await expectPass('./job/index.js --input rows.csv --mode soft --nemesis kill', source, { hits });
  });

  test('selected points under nemeses, with as many duplicates as the effects show', async () => {
    const file = join(root, 'effects');
    const append = `appendFileSync(task.metadata.file, task.job + ' ' + point + '\\n');`;
    const source = `import { appendFileSync } from 'node:fs'; ${client(append)}`;
    const hits = ['kill', 'slow-links', 'flaky-worker', 'all'].map((fault) => ({ fault }));
    const nemeses = hits.map(({ fault }) => fault).join();
    const { rows } = await expectPass(`./job --points 0:90:3,200:230 file=${file} --nemesis ${nemeses}`, source, {
      hits,
    });
    const lines = readFileSync(file, 'utf8').split('\n');
    const repeated = new Set(lines.filter((line, at) => lines.indexOf(line) < at));
    expect(repeated.size).toBeGreaterThan(0);
    expect(rows[0]?.duplicates).toBe(repeated.size);
  });

  test('at-most-once, whose uncertain points are not missing', () =>
    expectPass(`${OWN} --delivery at-most-once --mode kill`, EMITTING, { duplicates: 0, result: 'not compared' }));
});

describe.concurrent('a test does not pass if', nightly(), () => {
  test.each([
    ['no strike hit a running task', 'none', EMITTING],
    ['the job is not deterministic', 'soft', client('await task.emit({ job: task.job });')],
    ['even without a crash, the job has failed', 'kill', client(`if (point === 7) throw task.nonRetryable('no');`)],
  ])('%s', async (reason, mode, source) => {
    const ran = await chaos(`${OWN} --workers 1 --mode ${mode}`, source);
    expect(ran).toMatchObject({ exit: 1, stderr: expect.stringContaining(`polaris: ${reason}`) });
  });
});
