/** How `polaris run` compares a command with earlier jobs, without a node. */

import { describe, expect, test } from 'vitest';
import { exec } from '../../jobs/exec/index.ts';
import { Http } from '../../jobs/http/index.ts';
import { PolarisError } from '../../src/base/errors.ts';
import { withoutPasswordFields } from '../../src/base/text/passwords.ts';
import type { Json } from '../../src/base/types.ts';
import { hostOf } from '../../src/cli/run/cli-host.ts';
import type { CliIo } from '../../src/cli/terminal/io.ts';
import { changesKeyMode, type FieldKind, type Fields, fieldDifferences } from '../../src/protocol/api/job-fields.ts';
import type { FailedJson, JobJson } from '../../src/protocol/api/jobs.ts';
import { plan } from '../../src/rerun/planner.ts';
import { amendableFields, fieldsToSet, reorderedFields, requestedChanges } from '../../src/run/model/amendments.ts';
import type { Backend } from '../../src/run/model/backend.ts';
import { keyOf } from '../../src/run/model/identity.ts';
import type { Work } from '../../src/run/model/work.ts';
import { stoppedAtCredentials } from '../../src/run/previous/changes.ts';
import { newJobText } from '../../src/run/previous/decision-text.ts';
import { factsOf, findPrevious } from '../../src/run/previous/find-previous.ts';
import { formerKeyOf } from '../../src/run/upgrade/former-keys.ts';
import { fillOptions } from '../../src/state/model/options.ts';
import { jobOf } from '../cli/fake-io.ts';

const BACKFILL = { url: 'postgres://app:old@db/shop', table: 'users', statement: 'UPDATE users SET n = 1' };
const POST = { url: 'http://crm/invoices', body: { n: 1 }, headers: { Authorization: 'Bearer 0123456789abcdefOLD' } };
const NONE = { tuning: [], access: [], tokens: [], work: [] };

test.each<[string, Fields, Fields, object]>([
  ['sql', BACKFILL, { url: 'postgres://app:n@w@db/shop' }, { access: ['url'] }],
  ['sql', BACKFILL, { url: 'postgres://app@db/shop?password=new&connect_timeout=9' }, { access: ['url'] }],
  ['sql', BACKFILL, { url: 'postgres://admin:old@db/shop' }, { work: ['url'] }],
  ['sql', { ...BACKFILL, planned: { points: 'plain' } }, { planned: null, lagMax: 3 }, { tuning: ['lagMax'] }],
  [
    'sql',
    { statement: "SET password = 'Hunter2a'" },
    { statement: "SET password = 'Hunter2b'" },
    { work: ['statement'] },
  ],
  [
    'sql',
    { http: POST },
    { http: { ...POST, timeoutMs: 50, body: 'x', headers: { Authorization: 'new' } } },
    { tuning: ['http.timeoutMs'], work: ['http.body'], tokens: ['http.headers.Authorization'] },
  ],
  ['http', POST, { expect: { ok: true }, spend: { tokens: 'n' } }, { tuning: ['expect', 'spend'] }],
  ['http', { url: 'http://crm/a' }, { headers: { 'X-Api-Key': 'new' } }, { tokens: ['headers.X-Api-Key'] }],
  ['http', { url: 'http://crm/a' }, { headers: { 'Idempotency-Key': 'b' } }, { work: ['headers.Idempotency-Key'] }],
  ['http', { url: 'http://crm/a?key=1&n=2' }, { url: 'http://crm/a?n=2&key=3' }, { tokens: ['url'] }],
  ['http', { url: 'http://crm/a?key={row.a}' }, { url: 'http://crm/a?key={row.b}' }, { work: ['url'] }],
  ['http', { url: 'http://crm/a?key=1&n=2' }, { url: 'http://crm/a?key=3&n=3' }, { work: ['url'] }],
  ['exec', { env: { PGPASSWORD: 'old' } }, { env: { PGPASSWORD: 'new' } }, { access: ['env.PGPASSWORD'] }],
  ['./score.py', { params: { model: 'a' } }, { params: { model: 'b' } }, { work: ['params.model'] }],
])('for %s with %j, the change %j is %j', (name, before, change, expected) => {
  expect(fieldChanges(name, before, { ...before, ...change })).toEqual({ ...NONE, ...expected });
});

test('a masked password counts as the same, and a masked token as another', () => {
  expect(fieldChanges('sql', withoutPasswordFields(BACKFILL), BACKFILL)).toEqual(NONE);
  expect(fieldChanges('http', withoutPasswordFields(POST), POST).tokens).toEqual(['headers.Authorization']);
});

test('a job has stopped at its credentials only if no other failure came later', async () => {
  const stopped = (...errors: readonly string[]): Promise<boolean> => {
    const failed = errors.map((error, at) => ({ error, at: new Date(at).toISOString() }) as FailedJson);
    return stoppedAtCredentials({ failures: async () => ({ failed, uncertain: [] }) }, jobOf());
  };
  const [refused, wrong] = ['crm answered 403 Forbidden', 'crm answered 422: no customer 401'];
  expect(await Promise.all([stopped(wrong, refused), stopped(refused, wrong), stopped()])).toEqual([
    true,
    false,
    false,
  ]);
});

test('--amend changes only what the job type lets change', () => {
  expect(Http.settable).toEqual(expect.arrayContaining([...amendableFields(jobOf({ name: 'http' }))]));
  expect(exec.settable).toEqual(amendableFields(jobOf({ name: 'exec' })));
});

test('a command sets what it has anew, and leaves what `job set` has changed', () => {
  const job = jobOf({ submittedMetadata: POST, metadata: { ...POST, body: 2, headers: { ...POST.headers, A: 'b' } } });
  const wishes = requestedChanges(job, { name: 'http', metadata: { ...POST, headers: { Authorization: 'new' } } });
  expect(fieldsToSet(job, wishes)).toEqual({ headers: { Authorization: 'new', A: 'b' } });
});

describe('the order of keys', () => {
  const metadata = { chunk: 2, env: { B: '1', A: '2' }, params: { rules: { long: 1, any: 2 }, model: 'a' } };
  const job = jobOf({ name: './score.js', metadata, keepsKeyOrder: true });
  const withParams = (params: Fields) => ({ name: job.name, metadata: { ...metadata, params } });
  const reordered = withParams({ rules: { any: 2, long: 1 }, model: 'a' });

  test('is a change inside a field, though the key of the run stays', () => {
    expect(keyOf(reordered, null)).toBe(keyOf(withParams(metadata.params), null));
    expect(reorderedFields(job, reordered)).toEqual(['params.rules']);
    expect(reorderedFields(job, withParams({ model: 'a', rules: metadata.params.rules }))).toEqual(['params']);
  });

  test('is no change among the fields or the variables, or for a job whose keys were sorted', () => {
    const moved = { params: metadata.params, env: { A: '2', B: '1' }, chunk: 2 };
    expect(reorderedFields(job, { name: job.name, metadata: moved })).toEqual([]);
    expect(reorderedFields(jobOf({ name: job.name, metadata }), reordered)).toEqual([]);
  });

  test.each([reordered, withParams({ first: 1, ...metadata.params })])(
    'is that of the command after --amend: case %#',
    (request) => {
      const fields = fieldsToSet(job, requestedChanges(job, request), request.metadata);
      const amended = { ...job, submittedMetadata: metadata, metadata: { ...metadata, ...fields } };
      expect(JSON.stringify(fields['params'])).toBe(JSON.stringify(request.metadata.params));
      expect(requestedChanges(amended, request)).toEqual([]);
    },
  );
});

describe('the keys that 0.1.0 (protocol 7) has made', () => {
  test('are the former keys of backfills, whose own keys have no password and no time-out', () => {
    const service = { ...BACKFILL, url: 'postgres://app@db/shop', select: 'SELECT 1', http: { url: 'http://crm/a' } };
    const patient = { ...service, http: { ...service.http, timeoutMs: 50 } };
    expect([BACKFILL, patient].map((metadata) => formerKeyOf({ name: 'sql', metadata }, null))).toEqual([
      '221f1c37-ec7b-431f-845b-a13637887497',
      '0776b0df-877a-4c9e-a84e-e31f95706474',
    ]);
    expect(keyOf({ name: 'sql', metadata: BACKFILL }, null)).toBe('d73eefd5-d894-43b8-b509-5ed29cf21478');
    expect(keyOf({ name: 'sql', metadata: patient }, null)).toBe(keyOf({ name: 'sql', metadata: service }, null));
  });

  test('are the keys of other job types', () => {
    const metadata = {
      url: 'http://crm/a',
      headers: { Authorization: 'Bearer old' },
      expect: { ok: true },
      timeoutMs: 50,
    };
    expect(keyOf({ name: 'http', metadata }, 'rows', 'team')).toBe('070997b1-4237-4517-95b5-2ba1d6a34cf5');
    const program = { name: 'exec', start: 0, end: 9, metadata: { command: ['./x'] } };
    expect(keyOf(program, null)).toBe('7b579368-d17c-420b-adf7-5d0c04d2c4ed');
  });
});

describe('a command beside earlier jobs', () => {
  /** As 0.1.0 (protocol 7) has submitted it. */
  function earlier(name: string, metadata: Fields, changes: Partial<JobJson> = {}): JobJson {
    return jobOf({ id: formerKeyOf({ name, metadata }, null), name, metadata, state: 'failed', ...changes });
  }

  async function outcomeOf(metadata: Fields, jobs: readonly JobJson[], isAmend = false): Promise<string> {
    const request = { name: jobs[0]?.name ?? '', metadata };
    const work = {
      request,
      key: keyOf(request, null),
      content: null,
      source: null,
      input: null,
      files: null,
      isAmend,
    } as Work;
    const runs: Backend['runs'] = {
      has: async (key) => jobs.some(({ id }) => id === key),
      isRemoved: () => false,
      mayRunAnew: () => false,
      name: async () => {},
      lastJob: () => null,
      candidates: async () => jobs,
      stoppedAtCredentials: async () => false,
      adopt: async () => {},
    };
    try {
      const found = await findPrevious(hostOf({} as CliIo), { runs, scope: { namespace: 'default' } } as Backend, work);
      if (found.key === jobs[0]?.id) return 'continues';
      const facts = factsOf(found, null);
      const decision = plan(facts);
      if (decision.action !== 'start-over') return decision.action;
      return newJobText(decision, facts, request) === null ? 'runs' : 'warns';
    } catch (thrown) {
      if (!(thrown instanceof PolarisError)) throw thrown;
      return `is refused: ${thrown.message}`;
    }
  }

  const once = { options: fillOptions({ delivery: 'at-most-once' }) };
  const mail = { command: ['python3', 'mail.py', '{}'] };
  const done = { state: 'done' } as const;
  test.each<[string, JobJson, Fields]>([
    ['continues', earlier('sql', BACKFILL), {}],
    ['continues', earlier('sql', BACKFILL, done), { url: 'postgres://app:new@db/shop' }],
    ['is refused', earlier('sql', BACKFILL), { statement: 'UPDATE users SET n = 2' }],
    ['runs', earlier('sql', BACKFILL), { url: 'postgres://app:old@staging/shop' }],
    ['runs', earlier('sql', BACKFILL, done), { statement: 'UPDATE users SET n = 2' }],
    ['continues', earlier('http', POST), { expect: { ok: true } }],
    ['runs', earlier('http', { url: POST.url }, done), { expect: { ok: true } }],
    ['is refused', earlier('http', POST), { url: 'http://crm/v2/invoices' }],
    ['is refused', earlier('http', POST), { headers: { Authorization: 'new' } }],
    ['runs', earlier('http', POST, done), { headers: { Authorization: 'new' } }],
    ['runs', earlier('http', POST, { state: 'cancelled' }), { body: 2 }],
    ['runs', earlier('http', POST, { id: 'not of polaris run', metadata: { url: POST.url, body: 1 } }), { body: 2 }],
    ['warns', earlier('http', POST), { url: 'http://billing/invoices' }],
    ['runs', earlier('http', POST), { url: 'http://mailer/send', body: 2 }],
    ['warns', earlier('http', { url: POST.url }), { url: 'http://crm/customers' }],
    ['warns', earlier('exec', mail), { command: ['python3', 'mail.py', '-v', '{}'] }],
    ['is refused', earlier('exec', mail, once), { command: ['python3', 'mail.py', '-v', '{}'] }],
    ['runs', earlier('exec', mail, once), { command: ['python3', 'bill.py', '{}'] }],
  ])('%s: case %#', async (expected, job, change) => {
    expect(await outcomeOf({ ...(job.metadata as Fields), ...change }, [job])).toMatch(new RegExp(`^${expected}`));
  });

  test('is refused with --amend if the columns would change, or if there is nothing to amend', async () => {
    const [job, repaired] = [earlier('http', POST), { ...POST, body: 2 }];
    expect(await outcomeOf(repaired, [job], true)).toBe('continues');
    expect(await outcomeOf({ ...repaired, result: 'body' }, [job], true)).toMatch(/cannot change result.*--again/);
    expect(await outcomeOf(repaired, [{ ...job, ...done }], true)).toMatch(/no unfinished job/);
  });

  test('is refused beside a job whose token it may not see', async () => {
    const job = earlier('http', POST, { metadata: withoutPasswordFields(POST) });
    expect(await outcomeOf({ ...POST, body: 2 }, [job], true)).toMatch(/^is refused.*role operate/);
  });

  test('is not refused for ever by a failed job that --again has left behind', async () => {
    const later = earlier('http', { ...POST, body: 2 }, { ...done, createdAt: '2026-02-01T00:00:00.000Z' });
    expect(await outcomeOf({ ...POST, body: 3 }, [earlier('http', POST), later])).toBe('warns');
  });
});

/** Returns the paths that differ, by their kind. */
function fieldChanges(name: string, before: Json, after: Json): Record<FieldKind, string[]> {
  const changes: Record<FieldKind, string[]> = { tuning: [], access: [], tokens: [], work: [] };
  for (const { kind, path } of fieldDifferences(name, before, after)) changes[kind].push(path.join('.'));
  return changes;
}

test.each([
  ['Bearer sk_test_0123456789ab', 'Bearer sk_live_0123456789ab', true],
  [`Basic ${btoa('sk_live_0123456789ab:')}`, `Basic ${btoa('sk_test_0123456789ab:')}`, true],
  ['Bearer sk_live_0123456789ab', 'Bearer sk_live_ba9876543210', false],
  ['Bearer 0123456789ab', 'Bearer sk_live_0123456789ab', false],
])('from %s to %s, the mode of the key changes: %s', (before, after, isChanged) => {
  expect(changesKeyMode({ path: ['headers', 'Authorization'], kind: 'tokens', before, after })).toBe(isChanged);
});
