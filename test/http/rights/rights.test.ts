/**
 * Every route, field of a job, option and bundled job type against the rights of tokens: role, namespace and job types.
 * A new one fails here until ways.ts says what it gives access to.
 */
import { readdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { submissionSchema } from '../../../src/http/request/request-schema.ts';
import type { RouteName } from '../../../src/http/route/route.ts';
import { ROUTES } from '../../../src/http/routes.ts';
import type { NodeApi } from '../../../src/protocol/interfaces/node-api.ts';
import { ROLES, type Role } from '../../../src/state/access/token.ts';
import { throttleSchema } from '../../../src/state/model/hooks.ts';
import { CODE_OFFER } from '../../../src/state/model/job-code.ts';
import { fillOptions } from '../../../src/state/model/options.ts';
import { MAIL } from '../../state/fixtures.ts';
import { putToken } from '../access/fixtures.ts';
import { FullCluster, PLACES, type Place } from '../access/full-cluster.ts';
import { filesCode } from '../code/fixtures.ts';
import { ask, CODE, CODE_JOB, inNamespace, NAMES, type Question, Team, UPLOAD } from './team.ts';
import {
  BUNDLED_WAYS,
  type Effect,
  FIELD_WAYS,
  JOB,
  LAST_EVENT,
  questionOf,
  type Reach,
  ROUTE_WAYS,
  SUBMITS,
  type Way,
} from './ways.ts';

/** The roles that may do what a role may. */
const ALLOWED: Readonly<Record<Role, readonly Role[]>> = {
  read: ['read', 'submit', 'operate', 'admin'],
  submit: ['submit', 'operate', 'admin'],
  operate: ['operate', 'admin'],
  admin: ['admin'],
  worker: ['worker', 'admin'],
};

/** What the leader gives a reader of each job, if that has the right to the answers of hooks. */
const HOOK_ANSWER = 'the answer of a hook';

let cluster: FullCluster;
/** No request changes it. */
let team: Team;
beforeAll(async () => {
  cluster = await FullCluster.open();
  const { pen } = cluster.data;
  pen.checkEvery = 100;
  team = await new Team(cluster).fill();
  pen.join(LAST_EVENT);
  cluster.publishEvents(pen.events.length - pen.last.length);
  for (const role of ROLES) putToken(pen, role, { role });
  const causeFor = (rights: readonly string[] = []) => (rights.length > 0 ? HOOK_ANSWER : 'hidden');
  const failure = { to: 'webhook', run: 1, state: 'done', attempts: 1, waitMs: 0 } as const;
  const status = cluster.leader.status.bind(cluster.leader);
  Object.assign(cluster.leader, {
    status: () => ({ ...status(), workers: [...pen.table.workers()].map(({ id, slots }) => ({ id, slots, busy: 0 })) }),
    blockedReason: (_id, rights) => causeFor(rights),
    noticeFailure: (_id, rights) => ({ ...failure, error: causeFor(rights) }),
    types: cluster.leader.types.map((type) => ({ ...type, settable: ['size'] })),
  } satisfies Partial<NodeApi>);
  const nothing = { task: null, orders: [], stop: [], release: [], shrink: [], drain: false };
  cluster.leader.answerRunner = ({ worker }, done) =>
    done({ ok: true, value: { worker, session: 1, sessionTtlMs: 5_000, ...nothing } });
});
afterAll(() => cluster.close());

const outcomeOf = async (...given: [token: string | null, question: Question]) =>
  (await ask(cluster, ...given)).outcome;

/** What runners have asked the leader since the last call. */
function takeQuestions() {
  return [...cluster.leader.questions.splice(0), ...cluster.leader.demands.splice(0)];
}

describe('routes', () => {
  const ways = Object.entries(ROUTE_WAYS) as [RouteName, Way][];
  const reaching = (...reaches: readonly Reach[]) => ways.filter(([, { reach }]) => reaches.includes(reach));

  test('all are classified', () => {
    expect(Object.keys(ROUTE_WAYS).sort()).toEqual(ROUTES.map(({ method, url }) => `${method} ${url}`).sort());
  });

  // The files of the page are in dist/.
  test.each(reaching('public'))('%s tells nothing of a team', { tags: 'process' }, async (route, way) => {
    const question = questionOf(route, way, team);
    expect(team.tracesIn(await ask(cluster, null, question), question)).toEqual([]);
  });

  test.each(reaching('nodes'))('%s serves no token', async (route, way) => {
    for (const token of [null, 'admin']) {
      expect(await outcomeOf(token, questionOf(route, way, team))).toBe('CLUSTER_MISMATCH');
    }
  });

  test.each(ways.filter(([, { role }]) => role !== null))('%s needs a token with its role', async (route, way) => {
    const question = questionOf(route, way, team);
    const { appliedIndex } = cluster.data.pen.table;
    expect(await outcomeOf(null, question)).toBe('UNAUTHORIZED');
    for (const role of ROLES.filter((one) => !ALLOWED[way.role!].includes(one))) {
      expect([role, await outcomeOf(role, question)]).toEqual([role, 'FORBIDDEN']);
    }
    expect(cluster.data.pen.table.appliedIndex).toBe(appliedIndex);
  });

  test.each(reaching('cluster'))('%s is not for a team', async (route, way) => {
    const question = questionOf(route, way, team);
    expect(await outcomeOf(team.token('operate'), question)).toBe('FORBIDDEN');
    expect(['UNAUTHORIZED', 'FORBIDDEN', 'INTERNAL']).not.toContain(await outcomeOf(way.role, question));
  });

  test.each(reaching('facts', 'list', 'object', 'name', 'session'))(
    '%s serves a team, and neither shows nor changes what another one has, through any node',
    async (route, way) => {
      const isRead = way.role === 'read' || route.startsWith('GET');
      const owner = isRead ? team : await new Team(cluster).fill();
      const question = questionOf(route, way, owner);
      const before = isRead ? null : await owner.contents();
      const other = new Team(cluster);
      const jobTypes = way.needs === undefined ? undefined : ['*', way.needs];
      const stranger = other.token(way.role === 'worker' ? 'worker' : 'operate', jobTypes);
      expect(await outcomeOf(stranger, inNamespace(owner.namespace, question))).toBe('FORBIDDEN');
      for (const place of PLACES) {
        const answer = await ask(cluster, stranger, question, place);
        const outcome = expect.stringMatching(way.reach === 'object' ? /NOT_FOUND$|^STALE_EPOCH$/ : /^ok$/);
        expect([place, answer, owner.tracesIn(answer, question)]).toMatchObject([place, { outcome }, []]);
      }
      const senders = takeQuestions().map(({ worker }) => worker);
      expect(senders).toEqual(way.reach === 'session' ? PLACES.map(() => `@${other.namespace}/${NAMES.runner}`) : []);
      if (!isRead) expect(await owner.contents()).toEqual(before);

      const answer = await ask(cluster, owner.token(way.role!, jobTypes), question);
      takeQuestions();
      expect(answer).toMatchObject({ outcome: way.owner ?? 'ok' });
      expect(answer.text).not.toContain(HOOK_ANSWER);
      if (way.reach === 'list') expect(owner.tracesIn(answer, question)).not.toEqual([]);
    },
  );

  test.each(reaching('object').filter(([, { role }]) => role === 'worker'))(
    '%s needs the job type of the task',
    async (route, way) => {
      expect(await outcomeOf(team.token('worker', ['other']), questionOf(route, way, team))).toBe('FORBIDDEN');
    },
  );

  test.each(reaching('session'))(
    '%s gives the job types of its token to the leader, which has the sessions',
    async (route, way) => {
      await ask(cluster, team.token('worker', ['other']), questionOf(route, way, team), 'worker node');
      expect(takeQuestions()).toMatchObject([{ token: { jobTypes: ['other'] } }]);
    },
  );
});

const submitRoutes = Object.keys(SUBMITS) as RouteName[];

/** By each route that takes a job. A batch has a problem for each job, and a schedule gets a key of its own. */
async function submit(token: string, job: object, place: Place = 'leader'): Promise<readonly string[]> {
  const outcomes = submitRoutes.map(async (route) => {
    const [method = '', url = ''] = route.split(' ');
    const question = { method, path: url.replace(':key', 'another'), body: SUBMITS[route]?.(job) };
    const { outcome, text } = await ask(cluster, token, question, place);
    return /"problem":\{.*?"code":"(\w+)"/.exec(text)?.[1] ?? outcome;
  });
  return Promise.all(outcomes);
}

const REFUSED = submitRoutes.map(() => 'FORBIDDEN');

describe('job types', () => {
  test('all routes that take a job are classified, and all bundled job types', () => {
    const takesJob = ROUTES.filter(({ access, operation }) => {
      return access.submits === true || JSON.stringify(operation?.body?.media() ?? {}).includes('SubmitOptions');
    });
    expect(takesJob.map(({ method, url }) => `${method} ${url}`)).toEqual(submitRoutes);
    expect(Object.keys(BUNDLED_WAYS)).toEqual(readdirSync(resolve(import.meta.dirname ?? '.', '../../../jobs')).sort());
  });

  test.each(PLACES)('a token submits only its own, at the %s', async (place) => {
    const owner = new Team(cluster);
    expect(await submit(owner.token('operate', ['other']), JOB, place)).toEqual(REFUSED);
    expect(await submit(owner.token('operate', [MAIL]), JOB, place)).toEqual(submitRoutes.map(() => 'ok'));
  });

  test('a token changes the metadata only of its own', async () => {
    const owner = await new Team(cluster).fill();
    const change = { method: 'PATCH', path: `/v1/jobs/${owner.job}`, body: { metadata: { size: 2 } } };
    expect(await outcomeOf(owner.token('operate', ['other']), change)).toBe('FORBIDDEN');
    expect(await outcomeOf(owner.token('operate', [MAIL]), change)).toBe('ok');
  });

  test.each(Object.entries(BUNDLED_WAYS))(
    'the bundled %s is for %s tokens, whatever a runner offers',
    async (name, way) => {
      const owner = new Team(cluster);
      const { pen } = cluster.data;
      const worker = `@${owner.namespace}/${NAMES.runner}`;
      pen.join(worker, [name]);
      const withAny = await submit(owner.token('operate'), { ...JOB, name });
      if (way === 'named') expect(withAny).toEqual(REFUSED);
      else expect(withAny).not.toContain('FORBIDDEN');
      expect(await submit(owner.token('operate', [name]), { ...JOB, name })).not.toContain('FORBIDDEN');
      // A runner sees the metadata of a task, so it must name every bundled type.
      pen.submit({ id: owner.job, name, namespace: owner.namespace });
      const task = { method: 'GET', path: `/v1/tasks/${pen.grant(1, { worker, job: owner.job })}` };
      expect(await outcomeOf(owner.token('worker'), task)).toBe('FORBIDDEN');
      expect(await outcomeOf(owner.token('worker', [name]), task)).toBe('ok');
    },
  );
});

describe('sent code', () => {
  const ACCEPTED = submitRoutes.map(() => 'ok');
  const upload = { method: 'PUT', path: `/v1/code/${CODE.version}`, ...UPLOAD };

  test.each(PLACES)('needs a token that names code, and is found only in its namespace, at the %s', async (place) => {
    const owner = await new Team(cluster).fill();
    const unnamed = owner.token('operate', ['*', 'exec', CODE_JOB.name]);
    expect((await ask(cluster, unnamed, upload, place)).outcome).toBe('FORBIDDEN');
    expect(await submit(unnamed, CODE_JOB, place)).toEqual(REFUSED);
    const stranger = new Team(cluster).token('operate', ['code']);
    expect(await submit(stranger, CODE_JOB, place)).toEqual(submitRoutes.map(() => 'CODE_MISSING'));
    expect(await submit(owner.token('operate', ['code']), CODE_JOB, place)).toEqual(ACCEPTED);
  });

  test.each(['resume', 'retry'])(
    'the files of exec need both names, also for a %s that changes them',
    async (action) => {
      const owner = new Team(cluster);
      const { version, bytes } = filesCode();
      const both = owner.token('operate', ['code', 'exec']);
      const stored = await ask(cluster, both, {
        ...upload,
        path: `/v1/code/${version}`,
        body: Buffer.from(bytes).toString(),
      });
      const job = { ...JOB, name: 'exec', code: JSON.parse(stored.text) };
      const { pen } = cluster.data;
      pen.join(`exec-${action}`, ['exec', CODE_OFFER.name]);
      const options = { maxAttempts: 1, tolerate: 0 };
      await ask(cluster, both, { method: 'POST', path: '/v1/jobs', body: { ...job, id: owner.job, options } });
      pen.fail(pen.grant(1, { worker: `exec-${action}`, job: owner.job }), 0, 1);
      const change = { method: 'POST', path: `/v1/jobs/${owner.job}/${action}`, body: { code: job.code } };
      for (const one of ['code', 'exec']) {
        const token = owner.token('operate', ['*', one]);
        expect([await submit(token, job), await outcomeOf(token, change)]).toEqual([REFUSED, 'FORBIDDEN']);
      }
      expect(await outcomeOf(both, change)).toBe('ok');
    },
  );

  test('is not for a token that names an installed job type "code"', async () => {
    const { leader } = cluster;
    const { types } = leader;
    leader.types = types.map((type) => ({ ...type, name: 'code' }));
    const outcome = await outcomeOf(team.token('submit', ['code']), upload);
    leader.types = types;
    expect(outcome).toBe('FORBIDDEN');
  });
});

describe('fields and options of a job', () => {
  const having = (...effects: readonly Effect[]) =>
    Object.entries(FIELD_WAYS).filter(([, { effect }]) => effects.includes(effect));

  test('all are classified', () => {
    const fields = Object.keys(submissionSchema.shape).filter((name) => name !== 'options');
    const options = Object.keys(fillOptions({})).filter((name) => name !== 'throttle');
    const throttles = throttleSchema.options.map(({ shape: { kind, ...others } }) => {
      return `throttle ${kind.value}: ${Object.keys(others).sort().join(', ')}`;
    });
    const all = [...fields, ...[...options, ...throttles].map((name) => `options.${name}`)];
    expect(Object.keys(FIELD_WAYS).sort()).toEqual(all.sort());
  });

  test.each(having('none', 'calls'))('%s needs only the job type', async (_name, { job }) => {
    const question = { method: 'POST', path: '/v1/jobs', body: job(team) };
    expect(await ask(cluster, new Team(cluster).token('submit', [MAIL]), question)).toMatchObject({ outcome: 'ok' });
  });

  test.each(having('runs'))('%s needs throttle:command', async (_name, { job }) => {
    const owner = new Team(cluster);
    for (const place of PLACES)
      expect(await submit(owner.token('operate', ['*', 'exec']), job(team), place)).toEqual(REFUSED);
    const named = owner.token('operate', [MAIL, 'throttle:command']);
    expect(await submit(named, job(team))).toEqual(submitRoutes.map(() => 'ok'));
  });

  test.each(having('refers'))('%s finds only what the namespace has', async (_name, { job }) => {
    const owner = await new Team(cluster).fill();
    const stranger = new Team(cluster).token('operate');
    for (const place of PLACES) expect(await submit(stranger, job(owner), place)).not.toContain('ok');
    const question = { method: 'POST', path: '/v1/jobs', body: job(owner) };
    expect(owner.tracesIn(await ask(cluster, stranger, question), question)).toEqual([]);
    expect(await ask(cluster, owner.token('submit'), question)).toMatchObject({ outcome: 'ok' });
  });

  test('reuse finds no job of another namespace, and takes rows that are left only with the role operate', async () => {
    const [owner, other] = [await new Team(cluster).fill(), await new Team(cluster).fill()];
    const body = { name: MAIL, input: NAMES.dataset, reuse: owner.job };
    const question = { method: 'POST', path: '/v1/jobs', body };
    expect(await outcomeOf(other.token('operate'), question)).toBe('JOB_NOT_FOUND');
    expect(await outcomeOf(owner.token('submit'), question)).toBe('FORBIDDEN');
    expect(await outcomeOf(owner.token('operate'), question)).toBe('WRONG_STATE');
  });

  // Limits are a control, and a name finds only those of the job's namespace.
  const isFixed = (name: string) => name.startsWith('options.') && name !== 'options.limits';
  const unchangeable = having('runs', 'calls', 'refers').filter(([name]) => isFixed(name));
  test.each(unchangeable)('%s cannot be added after the submit', async (_name, { job }) => {
    const { options } = job(team) as { readonly options: object };
    expect(
      await outcomeOf(team.token('operate'), { method: 'PATCH', path: `/v1/jobs/${team.job}`, body: { options } }),
    ).toBe('BAD_OPTION');
  });

  test('the answer of a hook is only for a token that names http, also right after one has read it', async () => {
    for (const path of ['/v1/jobs', `/v1/jobs/${team.job}`, '/v1/overview']) {
      const read = async (token: string) => (await ask(cluster, token, { method: 'GET', path }, 'follower')).text;
      const [named, other] = [team.token('submit', ['http']), team.token('operate')];
      expect([path, await read(named)]).toEqual([path, expect.stringContaining(HOOK_ANSWER)]);
      expect(await read(other)).not.toContain(HOOK_ANSWER);
    }
  });
});
