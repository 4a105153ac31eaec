/** What a wait prints when its job has failed or paused itself. */
import { expect, test } from 'vitest';
import { PolarisError } from '../../src/base/errors.ts';
import { FakeClient, failedOf, ID, jobOf, run } from './fake-io.ts';

const ENDED = { state: 'failed', finishedAt: '2026-01-01T00:00:01.000Z' } as const;
const INPUT = { dataset: 'files', handle: { hash: 'a'.repeat(64), bytes: 1, rows: 100, schema: 'a'.repeat(16) } };

test('errors are grouped, the largest group first, each with its input row', async () => {
  const client = new FakeClient();
  client.jobs = [jobOf({ ...ENDED, input: INPUT, progress: { failed: 4 } })];
  const failed = [
    failedOf(2, 3, 'postgres://app:hunter2@db refuses'),
    failedOf(5, 6, 'in/f: denied'),
    failedOf(7, 9, 'in/h: denied'),
  ];
  client.failures = async (_, { range } = {}) => ({
    failed: failed.map((one) => (one.start === range?.[0] ? { ...one, inputText: `row-${one.start}` } : one)),
    uncertain: [],
  });
  const { exit, stderr } = await run(['job', 'wait', ID], { client });
  expect([exit, stderr.slice(stderr.indexOf('Errors:')).split('\n')]).toEqual([
    3,
    [
      'Errors:',
      '  3 × in/f: denied',
      '    first for row-5 (point 5)',
      '  1 × postgres://app:***@db refuses',
      '    for row-2 (point 2)',
      `To list all failures: polaris job failures ${ID}`,
      `To run the failed rows again: polaris job retry ${ID}`,
      '',
    ],
  ]);
});

test('a job that paused before any point failed shows the errors of its attempts, and no line is a command', async () => {
  const client = new FakeClient();
  client.jobs = [jobOf({ state: 'paused', reason: 'its first 20 tasks failed in a row' })];
  const retrying = [...'abcdefg'].map((error, start) => ({ start, end: start + 1, attempts: 1, error }));
  client.failureLists = { failed: [], uncertain: [], retrying };
  const { exit, stderr } = await run(['job', 'wait', ID], { client });
  expect([exit, stderr]).toEqual([7, expect.stringContaining('  1 × e\n    for point 4\n  and 2 other errors\n')]);
  expect(stderr).toContain(`polaris job cancel ${ID}`);
  expect(stderr).not.toMatch(/^\s*polaris|[|;&] *polaris/m);
});

test('the exit code stays if the errors cannot be read', async () => {
  const client = new FakeClient();
  client.jobs = [jobOf({ ...ENDED, progress: { failed: 1 } })];
  client.failures = () => Promise.reject(new PolarisError('NO_LEADER', 'an election'));
  const { exit, stderr } = await run(['job', 'wait', ID], { client });
  expect([exit, stderr]).toEqual([3, expect.stringContaining(`polaris job failures ${ID}`)]);
});

test.each([['job', 'wait', ID], ['job', 'show', ID], ['doctor']])(
  'one failed point is in the singular: %s %s',
  async (...words) => {
    const client = new FakeClient();
    const reason = '1 points failed and 1 are uncertain, more than it tolerates (1)';
    client.jobs = [jobOf({ state: 'paused', reason, progress: { failed: 1, uncertain: 1 } })];
    const { stdout, stderr } = await run(words, { client });
    expect(stdout + stderr).toContain('1 point failed and 1 is uncertain');
    expect(stdout + stderr).not.toMatch(/\b1 (points|are)|point is uncertain: they/);
  },
);
