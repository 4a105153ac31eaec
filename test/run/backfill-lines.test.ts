/** What a backfill prints about the rows that were added after its start, and how often it prints a warning. */
import { expect, test } from 'vitest';
import { ROWS_DONE } from '../../src/base/services/spending.ts';
import { hostOf } from '../../src/cli/run/cli-host.ts';
import { proofLine } from '../../src/cli/run/proof.ts';
import { RepeatFilter } from '../../src/cli/run/repeat-filter.ts';
import type { CliIo } from '../../src/cli/terminal/io.ts';
import { rowsOf } from '../../src/http/jobs/job-rows.ts';
import type { JobJson, VerifyJson } from '../../src/protocol/api/jobs.ts';
import type { OutputLineJson } from '../../src/protocol/api/output-lines.ts';
import { jobOf } from '../cli/fake-io.ts';
import { Pen } from '../state/fixtures.ts';

const ROWS = 9_000_000;

/** A finished backfill of a table that is too large for a census. */
function largeJob(points: number, delivery = 'exactly-once'): JobJson {
  const planned = { key: [{ name: 'id', order: 'number' }], rows: { isExact: false, isUnique: true, points } };
  const job = jobOf({ name: 'sql', metadata: { statement: 'DELETE FROM t', planned } });
  const rows = { total: ROWS, done: ROWS, isTotalExact: false };
  return { ...job, rows, options: { ...job.options, delivery } } as JobJson;
}

test.each([
  [largeJob(ROWS), { beyond: { rows: 0 } }, /^Verified: all of about 9,000,000 rows done[^;]*$/],
  [largeJob(ROWS + 1), { beyond: { rows: 0 } }, /^Verified: all of about 9,000,000 rows done[^;]*$/],
  [largeJob(ROWS, 'at-least-once'), undefined, /^Verified: all of about 9,000,000 rows done[^;]*$/],
  [
    largeJob(ROWS + 1),
    { gained: 2 },
    /^Verified: [^;]*; at least 2 rows inserted between the planned keys after the start \(/,
  ],
])('the last line names new rows only if they were counted (%#)', (job, details, line) => {
  const verified = { covered: true, failed: [], uncertain: [], sink: details && { details } } as object as VerifyJson;
  expect(proofLine(job, verified)).toMatch(line);
});

test('a warning that several rounds or several tasks give is printed once', () => {
  const lines: string[] = [];
  const io = { stderr: { write: (line: string) => lines.push(line) } } as object as CliIo;
  const [warned, filter] = [new Set<string>(), new RepeatFilter(largeJob(ROWS))];
  for (const start of [1, 2]) {
    hostOf(io, warned).forwardWarnings({ warnings: ['t is UNLOGGED'] });
    lines.push(...filter.pass([{ start, epoch: start, stream: 'log', text: 'batches do not grow' } as OutputLineJson]));
  }
  expect(lines).toEqual(['polaris: warning: t is UNLOGGED\n', 'batches do not grow']);
});

test('rows that the application has deleted are not counted as failed', () => {
  const pen = new Pen();
  const planned = { rows: { count: 100, isExact: true, isUnique: true } };
  pen.submit({ name: 'sql', end: 3_200, metadata: JSON.stringify({ planned }), options: { maxAttempts: 1 } });
  pen.join('w1', ['sql']);
  pen.fail(pen.grant(3_200), 3_199, 3_200);
  const counted = new Proxy(pen.job(), {
    get: (job, name) => (name === 'spent' ? { [ROWS_DONE]: 70 } : Reflect.get(job, name)),
  });
  expect(rowsOf(counted, null).rows).toMatchObject({ total: 100, done: 99, failed: 1, isExact: false });
});
