/** What `polaris run` decides without a node. */

import { describe, expect, test } from 'vitest';
import { Http } from '../../jobs/http/index.ts';
import { Sql } from '../../jobs/sql/index.ts';
import { withNumbers, withProgramDefaults } from '../../src/cli/job/program-defaults.ts';
import { proofLine } from '../../src/cli/run/proof.ts';
import type { SubmitRequest } from '../../src/client/polaris-client.ts';
import { type Archive, writeArchive } from '../../src/jobtype/code/archive.ts';
import { defaultOptions } from '../../src/protocol/api/default-options.ts';
import type { JobJson, VerifyJson } from '../../src/protocol/api/jobs.ts';
import { isProven } from '../../src/protocol/api/proven.ts';
import { mayBeUnchanged, refuseUnfinished, tableOf } from '../../src/run/backfill/backfills.ts';
import { keyOf, tuningOf } from '../../src/run/model/identity.ts';
import { adjustmentsOf } from '../../src/run/start/adjustments.ts';
import { ID, jobOf } from '../cli/fake-io.ts';

const FIELDS = { url: 'postgres://app@db/shop', table: 'users', statement: 'UPDATE users SET n = 1' };
const BACKFILL: SubmitRequest = { name: 'sql', metadata: FIELDS };

function codeOf(text: string): Archive {
  const files = [{ path: 'tag', content: Buffer.from(text), executable: true }];
  return writeArchive({ manifest: { kind: 'files', entry: '', label: 'files' }, files });
}

describe('the key of a run', () => {
  test('is that of earlier releases', () => {
    expect(keyOf(BACKFILL, null)).toBe('d73eefd5-d894-43b8-b509-5ed29cf21478');
  });

  test('is the same at any speed, and under any title', () => {
    const options = { parallel: 9, pointsPerSecond: 5, commitEvery: 3, at: 7 };
    const tuned = { name: 'sql', title: 'x', options, metadata: { lagMax: 2, batchRows: 10, ...FIELDS } };
    expect(keyOf(tuned, null, 'default')).toBe(keyOf(BACKFILL, null));
  });

  test('differs with the type, the metadata, the points, the input and the namespace', () => {
    const changes = [
      {},
      { name: 'x' },
      { metadata: { ...FIELDS, key: 'id' } },
      { start: 0, end: 1 },
      { start: 0, end: 2 },
      { points: '0' },
      { from: 1 },
    ];
    const keys = changes.map((change) => keyOf({ ...BACKFILL, ...change }, null));
    keys.push(keyOf(BACKFILL, 'a'), keyOf(BACKFILL, 'b'), keyOf(BACKFILL, null, 'team'));
    expect(new Set(keys).size).toBe(keys.length);
  });

  test('tells a program with code from one without, and not the versions', () => {
    const [first, second] = [codeOf('a'), codeOf('b')].map((code) => keyOf({ name: 'exec', code }, null));
    expect(first).toBe(second);
    expect(first).not.toBe(keyOf({ name: 'exec' }, null));
  });

  test('leaves out as settable only what the job type lets change', () => {
    expect(Sql.settable).toEqual(expect.arrayContaining([...tuningOf('sql').settable]));
    expect(Http.settable).toEqual(expect.arrayContaining([...tuningOf('http').settable]));
  });
});

describe('a repeated command', () => {
  const job = jobOf({ metadata: { ...FIELDS, batchRows: 5, lagMax: 1 } });

  test('lifts a trial that has ended, unless it still has its pauseAfter', () => {
    const trial = { unit: 'points', worked: 5, rest: 5, seconds: 1, restSeconds: 1 } as const;
    const tried = { ...job, trial, controls: { ...job.controls, pauseAfter: 5 } };
    const controlsWith = (options: object) => adjustmentsOf({ name: 'sql', options }, tried).controls;
    expect([controlsWith({}), controlsWith({ pauseAfter: 5 })]).toEqual([{ pauseAfter: null }, {}]);
  });

  test('changes what differs, names what cannot change, and leaves what it does not give', () => {
    const options = { parallel: 3, priority: 0, commitEvery: 7, requires: ['gpu'], at: 99 };
    const request = { name: 'sql', options, metadata: { ...FIELDS, batchRows: 9 } };
    expect(adjustmentsOf(request, job)).toEqual({
      controls: { parallel: 3 },
      metadata: { batchRows: 9 },
      optionalMetadata: {},
      kept: { requires: [] },
    });
  });
});

describe('a program', () => {
  const perPoint = { perPoint: true, stdout: 'bytes' };
  test.each([
    [{ command: ['gzip'] }, true, { command: ['gzip', '{}'], ...perPoint }],
    [{ command: ['echo', '{slot}'] }, true, { command: ['echo', '{slot}', '{}'], ...perPoint }],
    [{ command: ['cp', '{}', '{.}.bak'] }, true, perPoint],
    [{ command: ['sort | uniq'] }, true, { command: ['sort | uniq {}'], shell: true, ...perPoint }],
    [{ command: ['./my script'] }, true, { command: ['./my script', '{}'], ...perPoint }],
    [{ command: ['x', '{point}'], stdout: 'jsonl' }, false, { perPoint: true }],
    [{ command: ['x', '{start}'] }, true, { stdout: 'bytes' }],
    [{ command: ['x'] }, false, { stdout: 'bytes' }],
    [{ command: ['x'], env: { ID: '{point}' } }, false, perPoint],
    [{ command: ['x'], env: { OPTIONS: '{}' } }, false, { stdout: 'bytes' }],
    [{ command: ['x'], env: { FROM: '{start}', PATTERN: '{point}.txt' } }, false, { stdout: 'bytes' }],
    [{ command: ['x'], env: { PATTERN: '{point}.txt' }, perPoint: false }, false, { stdout: 'bytes' }],
    [{ command: ['wc'], stdin: 'text' }, true, { stdout: 'bytes' }],
    [{ command: ['x'], stays: true }, true, {}],
  ])('%j, with rows: %s, gets %j', (metadata, hasRows, added) => {
    const request = withNumbers({ name: 'exec', metadata }, hasRows);
    expect(withProgramDefaults(request, hasRows).metadata).toEqual({ ...metadata, ...added });
  });

  test('per point runs once, on each core, and claims little with at-most-once', () => {
    const request = { name: 'exec', metadata: { perPoint: true } };
    expect(defaultOptions(request, 4)).toEqual({ maxAttempts: 1, parallel: 4 });
    const options = { delivery: 'at-most-once', parallel: 3 } as const;
    expect(defaultOptions({ ...request, options }, null)).toEqual({ maxAttempts: 1, commitEvery: 6 });
  });
});

describe('backfills', () => {
  const of = (url: string, table: string) => tableOf({ name: 'sql', metadata: { ...FIELDS, url, table } });

  test('have one table in any spelling, and keep no password in its name', () => {
    const spellings = [
      of('postgres://app@localhost/shop', 'users'),
      of('postgresql+psycopg://app@localhost/shop', 'users'),
      of('postgresql://admin:p@ss@127.0.0.1:5432/shop?sslmode=require&password=x', 'public."Users"'),
    ];
    expect(spellings).toEqual(Array(3).fill('localhost/shop/users'));
  });

  test('of another server, database or schema have another table', () => {
    const urls = ['db/shop', 'db2/shop', 'db:5433/shop', 'db/test', '/shop?host=/a', '/shop?host=/b'];
    const tables = [...urls.map((url) => of(`postgres://${url}`, 'users')), of('postgres://db/shop', 'old.users')];
    expect(new Set(tables).size).toBe(tables.length);
  });

  test.each<[JobJson['state'][], boolean]>([
    [['failed'], true],
    [['done', 'paused'], true],
    [['running', 'done'], true],
    [['failed', 'done'], false],
    [['cancelled'], false],
  ])('that are %j, oldest first, are in the way: %s', (states, isInTheWay) => {
    const jobs = states.map((state, at) => jobOf({ name: 'sql', metadata: FIELDS, state, createdAt: `202${at}` }));
    const check = expect(() => refuseUnfinished('db/shop/users', jobs));
    (isInTheWay ? check : check.not).toThrow(/unfinished backfill of users.*SET n = 1.*--again/);
    refuseUnfinished('db/shop/orders', jobs);
  });

  test('may be unchanged only if no earlier round and no trigger can have changed rows', () => {
    const failed = (fields: object) => {
      const job = jobOf({ name: 'sql', metadata: { ...FIELDS, ...fields }, state: 'failed', progress: { done: 5 } });
      return { ...job, options: { ...job.options, delivery: 'exactly-once' as const } };
    };
    const round = { planned: { run: { job: ID, after: { edge: '', key: [] } } } };
    const jobs = [{}, round, { statement: 'DELETE FROM users' }].map(failed);
    expect(jobs.map(mayBeUnchanged)).toEqual([true, false, false]);
  });
});

describe('the proof', () => {
  const covered: VerifyJson = { covered: true, missing: [], failed: [], uncertain: [], reexecuted: [], claim: '' };
  const done = jobOf({ state: 'done', progress: { done: 100, reexecuted: 2 } });

  test('names what may have run again', () => {
    expect(proofLine(done, covered)).toBe(`Verified: 100 of 100 points done, up to 2 ran again (job ${ID})`);
  });

  test('follows the verification, and not the state', () => {
    expect(proofLine(done, { ...covered, covered: false })).toMatch(/^Incomplete: /);
    expect(isProven({ ...covered, uncertain: [[3, 4]] })).toBe(false);
  });
});
