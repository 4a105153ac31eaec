/** The jobs of a named run in the state machine. */
import { expect, test } from 'vitest';
import { PROTOCOL } from '../../src/base/protocol.ts';
import type { NamedRun } from '../../src/state/model/named-run.ts';
import { jobId, Pen, specOf } from './fixtures.ts';

const YEAR_MS = 365 * 86_400_000;

function newPen(): Pen {
  const pen = new Pen();
  pen.apply({ kind: 'set-protocol', protocol: PROTOCOL });
  return pen;
}

/** The job has no points, so it is finished at once. */
function submit(pen: Pen, number: number, changes: Partial<NamedRun> | null = {}) {
  const run = {
    name: 'mails',
    key: jobId(99),
    rows: 'r',
    previous: null,
    isAgain: false,
    isNewest: true,
    absent: null,
  };
  const spec = {
    ...specOf({ id: jobId(number), start: 0, end: 0 }),
    ...(changes && { named: { ...run, ...changes } }),
  };
  return pen.apply({ kind: 'submit-job', stamp: null, spec });
}

test('only one job can follow the newest one', () => {
  const pen = newPen();
  submit(pen, 1);
  expect(submit(pen, 2)).toMatchObject({ code: 'SPEC_CONFLICT' });
  expect(submit(pen, 3, { previous: jobId(1) }).kind).toBe('created');
  expect(submit(pen, 4, { previous: jobId(1) })).toMatchObject({ code: 'SPEC_CONFLICT' });
  expect([1, 3].map((number) => pen.restored().job(jobId(number))?.spec.named?.isNewest)).toEqual([false, true]);
});

test('the newest job and its absent rows outlive later jobs without a name', () => {
  const pen = newPen();
  pen.apply({ kind: 'set-limits', changes: { finishedJobs: 2 } });
  const input = { hash: 'a'.repeat(64), bytes: 1, rows: 1, schema: 'b'.repeat(64) };
  submit(pen, 1, {
    absent: { tables: [{ input, files: null }], outputs: [], uncertain: [], begun: [], keys: [], stamp: 1 },
  });
  pen.at += YEAR_MS;
  for (const number of [2, 3, 4]) submit(pen, number, null);
  expect([1, 2, 3, 4].filter((number) => pen.table.job(jobId(number)))).toEqual([1, 4]);
  expect(pen.restored().isHeld(input.hash)).toBe(true);
});

test('a run that was evicted starts over only on request', () => {
  const pen = newPen();
  pen.apply({ kind: 'set-limits', changes: { finishedJobs: 1 } });
  submit(pen, 1);
  submit(pen, 2, { key: jobId(98) });
  expect(submit(pen, 3)).toMatchObject({ code: 'JOB_NOT_FOUND' });
  expect(submit(pen, 3, { isAgain: true }).kind).toBe('created');
});
