/** Which job a command of `sql` has, by the answer of its database. */
import { expect, test } from 'vitest';
import {
  type DatabaseMark,
  type FenceAnswer,
  fieldsHash,
  type RecordedJob,
} from '../../src/protocol/api/backfill-run.ts';
import type { JobJson } from '../../src/protocol/api/jobs.ts';
import { chooseJob } from '../../src/run/backfill/database-jobs.ts';
import { jobOf } from '../cli/fake-io.ts';

const HERE = { address: 'here', server: 'one' };
const THERE = { address: 'there', server: 'two' };

/** @param database null for a job of an older release */
function job(id: string, database: DatabaseMark | null, done: number, delivery = 'exactly-once'): JobJson {
  const run = database && { job: id, database, origin: `origin of ${id}` };
  return jobOf({
    id,
    metadata: { url: 'postgres://app@db', planned: { run } },
    options: { ...jobOf().options, delivery: delivery as JobJson['options']['delivery'] },
    ...(done === 100 ? { state: 'done', finishedAt: '2026-01-01T00:00:00Z' } : { state: 'paused', finishedAt: null }),
    progress: { done },
  });
}

/** The answer of a fence that has so many points of a job. */
function has(id: string, done: number, more: Partial<RecordedJob> = {}): Partial<FenceAnswer> {
  const own = {
    job: id,
    origin: `origin of ${id}`,
    done,
    total: 100,
    isDone: done === 100,
    doneAt: null,
    obstacle: null,
    ...more,
  };
  return { held: { job: id, done }, own };
}

function choice(known: readonly JobJson[], answer: Partial<FenceAnswer>): string {
  try {
    const chosen = chooseJob(known, {
      database: HERE,
      held: null,
      own: null,
      other: null,
      planless: null,
      ownerMax: 0,
      epochMax: 0,
      ...answer,
    });
    return chosen.kind === 'known' ? `job ${chosen.job.id}` : chosen.kind;
  } catch (thrown) {
    expect(String(thrown)).toContain('--again');
    return `refused: ${thrown}`;
  }
}

test.each<[string, readonly JobJson[], Partial<FenceAnswer>, RegExp]>([
  ['another database', [job('a', THERE, 100)], {}, /^new/],
  ['an unfinished job of another database', [job('a', THERE, 40)], {}, /^new/],
  ['its own database again', [job('b', THERE, 100), job('a', HERE, 100)], has('a', 100), /^job a/],
  ['a copy with its fence', [job('b', THERE, 100), job('a', HERE, 100)], has('b', 100), /^job b/],
  ['a copy from the middle of the job', [job('a', THERE, 100)], has('a', 40), /only about 40% of.*--sink/],
  ['a fence that was cleaned up', [job('a', HERE, 100)], {}, /restored.*cleaned up/],
  ['the same under another name of the host', [job('a', { ...THERE, server: 'one' }, 100)], {}, /cleaned up/],
  ['deleted segments', [job('a', HERE, 40)], has('a', 0), /cleaned up/],
  ['a restore to before --again', [job('b', HERE, 100), job('a', HERE, 100)], has('a', 100), /job b.*restored/],
  ['a job that has not begun', [job('b', HERE, 0)], { ...has('a', 100), held: null }, /^job b/],
  ['a lost folder', [], { ...has('a', 40), held: null }, /^takeover/],
  ['a lost folder of an older release', [], { planless: 'a' }, /without its plan/],
  ['a lost folder and other code', [], { ...has('a', 40, { obstacle: 'code' }), held: null }, /other code/],
  [
    'the same id with another plan',
    [job('a', THERE, 40)],
    { ...has('a', 9, { origin: 'x' }), held: null },
    /another database/,
  ],
  ['an older job that the fence has', [job('a', null, 100)], { held: { job: 'a', done: 100 } }, /^job a/],
  ['an older job that the fence lacks', [job('a', null, 100)], {}, /does not have it/],
  ['at-least-once in another database', [job('a', THERE, 100, 'at-least-once')], {}, /^new/],
  ['at-least-once in its own database', [job('a', HERE, 100, 'at-least-once')], {}, /^job a/],
  ['an older at-least-once job', [job('a', null, 100, 'at-least-once')], {}, /to the environment/],
])('the command decides or refuses for %s', (_, known, answer, expected) => {
  expect(choice(known, answer)).toMatch(expected);
});

test('the hash of the fields follows the statement, and no credential', () => {
  const hashWith = (secret: string, statement = 'UPDATE') =>
    fieldsHash({
      url: `postgres://app:${secret}@db/shop`,
      statement,
      params: { apiKey: secret },
      http: { url: `https://api/embed?api_key=${secret}`, headers: { 'X-Auth': secret } },
    });
  expect(hashWith('Hunter2-one')).toBe(hashWith('Hunter2-two'));
  expect(hashWith('Hunter2-one')).not.toBe(hashWith('Hunter2-one', 'DELETE'));
});

test('an export is not the result of another server behind the same address', () => {
  const known = [job('a', { ...HERE, data: 'staging' }, 100, 'at-least-once')];
  const behind = (data: string | undefined) =>
    choice(known, { database: { address: 'here', server: 'two', ...(data && { data }) } });
  expect(behind('production')).toBe('new');
  expect([behind('staging'), behind(undefined)]).toEqual([choice(known, {}), choice(known, {})]);
  expect(choice(known, {})).not.toBe('new');
});
