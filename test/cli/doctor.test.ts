/**
 * polaris doctor: each problem is a sentence with its next step.
 */

import { expect, test } from 'vitest';
import { PolarisError } from '../../src/base/errors.ts';
import { PROTOCOL } from '../../src/base/protocol.ts';
import { GIB } from '../../src/base/units.ts';
import type { ClusterStatus, MemberStatus } from '../../src/protocol/api/cluster.ts';
import { clusterFindings, workerFindings } from '../../src/protocol/api/findings.ts';
import { jobFindings } from '../../src/protocol/api/job-findings.ts';
import { fillOptions } from '../../src/state/model/options.ts';
import { REASONS } from '../../src/state/model/reasons.ts';
import { FakeClient, ID, jobOf, NOW, run, scheduleOf, workerOf } from './fake-io.ts';

const unreachableSince = '2026-01-01T11:00:00.000Z';

function memberOf(id: string, changes: Partial<MemberStatus> = {}): MemberStatus {
  return { id, address: `10.0.0.1:${id}`, role: 'follower', matchIndex: 9, ...changes };
}

function statusOf(changes: Partial<ClusterStatus> = {}): ClusterStatus {
  const members = ['n1', 'n2', 'n3'].map((id) => memberOf(id));
  return { ...new FakeClient().status, protocol: PROTOCOL, members, ...changes };
}

test('without a problem it says so and exits with 0', async () => {
  const client = new FakeClient();
  client.status = statusOf();
  expect(await run(['doctor'], { client })).toMatchObject({ exit: 0, stdout: 'Nothing is wrong.\n' });
});

test('it exits with 1 if there is a problem, and with 5 without a leader, when it asks for nothing else', async () => {
  const client = new FakeClient();
  client.status = statusOf();
  client.crew = [workerOf({ draining: true })];
  const stdout = 'w1 is drained and gets no tasks.\n  next: polaris worker drain --undo w1\n';
  expect(await run(['doctor'], { client })).toMatchObject({ exit: 1, stdout });
  client.status = statusOf({ leader: null });
  client.calls.length = 0;
  expect((await run(['doctor', '-o', 'json'], { client })).exit).toBe(5);
  expect(client.calls).toEqual([['cluster']]);
});

test.each([
  [
    'a learner that is down is named, with the reason',
    { unreachableSince },
    `has not answered since ${unreachableSince}.\n  next: start it again`,
  ],
  [
    'a learner that is stuck is named, with the reason',
    { promotionBlocker: 'it lacks 2 blobs' },
    'is not a voter yet: it lacks 2 blobs.\n  next: start the members',
  ],
])('%s', async (_, changes, text) => {
  const client = new FakeClient();
  const learners = [memberOf('n4', { role: 'learner', ...changes }), memberOf('n5', { role: 'learner' })];
  client.status = statusOf({ members: [...statusOf().members, ...learners] });
  client.node = () => Promise.reject(new PolarisError('UNREACHABLE'));
  const { exit, stdout } = await run(['doctor'], { client });
  expect(exit).toBe(1);
  expect(stdout).toContain(`The learner n4 (10.0.0.1:n4) ${text}`);
  expect(stdout).not.toContain('n5');
});

test('a worker of another cluster is named with the remedy', async () => {
  const client = new FakeClient();
  client.status = statusOf({ foreignNodes: [{ id: 'w9', address: 'h:9', role: 'worker', cluster: 'old' }] });
  const stdout = expect.stringMatching(/^The worker w9 .* cluster old.*\n.*an empty data directory/);
  expect(await run(['doctor'], { client })).toMatchObject({ exit: 1, stdout });
});

test('a member whose address answers for another cluster is not to be started again', async () => {
  const client = new FakeClient();
  const status = statusOf({ members: [memberOf('n1', { unreachableSince }), memberOf('n2'), memberOf('n3')] });
  const answers = [status];
  client.cluster = async () => answers.shift() ?? { ...status, id: 'new' };
  client.node = async () => ({ id: 'n1', instanceId: 'i', address: '10.0.0.1:n1' });
  const { stdout } = await run(['doctor'], { client });
  expect(stdout).toMatch(/^The voter n1 .* cluster new.*\n {2}next: stop all nodes of the old cluster.*\n$/);
});

test('a node that is only cut off from the leader is named as such, even if it is the one that is asked', async () => {
  const client = new FakeClient();
  const without = (id: string) =>
    ['n1', 'n2', 'n3'].map((one) => memberOf(one, one === id ? { unreachableSince } : {}));
  const answers = [statusOf({ leader: null, members: without('n1') })];
  const ids = ['n1', 'n2'];
  client.cluster = async () => answers.shift() ?? statusOf({ leader: 'n1', members: without('n2') });
  client.node = async () => ({ id: ids.shift()!, instanceId: 'i', address: '' });
  const stdout = expect.stringMatching(/^n2 .* runs, but a voter has had no connection with it .*\n.*firewall.*\n$/);
  expect(await run(['doctor'], { client })).toMatchObject({ exit: 1, stdout });
});

test('a leader whose answers time out is named, with another voter that could lead', async () => {
  const client = new FakeClient();
  client.status = statusOf({ leader: 'n1', members: statusOf().members.with(0, memberOf('n1', { role: 'leader' })) });
  client.workers = () => Promise.reject(new PolarisError('TIMED_OUT'));
  const stdout = expect.stringMatching(/^The leader n1 .* time out.\n.*MTU.*polaris cluster transfer n2\n$/);
  expect(await run(['doctor'], { client })).toMatchObject({ exit: 6, stdout });
});

test('a done job that was restored without its data is named with the remedies', async () => {
  const client = new FakeClient();
  client.status = statusOf();
  const restored = { points: 0, lacksData: true };
  const job = jobOf({ state: 'done', finishedAt: new Date(NOW).toISOString(), restored });
  client.list = async (options) => (options?.state === 'done' ? [job] : []);
  const stdout = expect.stringMatching(/lacks its data.\n.*a backup that has its data.*--take-blobs.*--again/);
  expect(await run(['doctor'], { client })).toMatchObject({ exit: 1, stdout });
});

test('a notice that is not accepted shows here and in job show', async () => {
  const client = new FakeClient();
  client.status = statusOf();
  const failure = { error: 'it answered 404', attempts: 5, nextAttemptAt: '2026-01-01T03:00:00.000Z' };
  const job = jobOf({ state: 'done', undelivered: { to: 'webhook', run: 1, state: 'done', ...failure } });
  client.list = async (options) => (options?.notices === 'undelivered' ? [job] : []);
  client.show = async () => job;
  const stdout = expect.stringContaining('the end of run 1 was not delivered to onDone in 5 attempts: it answered 404');
  expect(await run(['doctor'], { client })).toMatchObject({ exit: 1, stdout });
  expect(await run(['job', 'show', ID], { client })).toMatchObject({ exit: 0, stdout });
});

test('a disk with little room is named', async () => {
  const client = new FakeClient();
  client.status = statusOf();
  const diskOf = (node: string, roomBytes: number) => {
    return { node, totalBytes: 100 * GIB, freeBytes: roomBytes + GIB / 2, reserveBytes: GIB / 2, roomBytes };
  };
  client.disks = async () => [diskOf('n1', 10 * GIB), diskOf('n2', 9 * GIB), diskOf('n3', 0)];
  const { exit, stdout } = await run(['doctor'], { client });
  expect([exit, ...(stdout.match(/^The .*/gm) ?? [])]).toEqual([
    1,
    'The disk of n2 has room for 9216 MiB of data, of 102400 MiB. Then data is refused there.',
    'The disk of n3 has room for 0 MiB of data, of 102400 MiB. Appends, uploads and outputs are refused there.',
  ]);
});

test('a schedule whose submit was refused is named', async () => {
  const client = new FakeClient();
  client.status = statusOf();
  client.plans = [scheduleOf({ lastError: { at: '2026-01-01T03:00:00.000Z', text: 'the quota is used up' } })];
  expect(await run(['doctor'], { client })).toMatchObject({
    exit: 1,
    stdout: expect.stringContaining('nightly submitted no job at 2026-01-01T03:00:00.000Z: the quota is used up\n'),
  });
});

test.each<[string, Partial<ClusterStatus>, string]>([
  ['not formed', { id: null, leader: null }, 'start all of them, each with the same --peers: n1 (10.0.0.1:n1)'],
  ['an election', { leader: null }, 'run this command again'],
  [
    'no quorum',
    { leader: null, members: [memberOf('n1'), ...['n2', 'n3'].map((id) => memberOf(id, { unreachableSince }))] },
    'start them: n2 (10.0.0.1:n2), n3 (10.0.0.1:n3)',
  ],
  [
    'a lost voter',
    { members: [memberOf('n1'), memberOf('n2'), memberOf('n3', { unreachableSince })] },
    'polaris cluster remove n3',
  ],
  [
    'a slow member',
    {
      commitIndex: 50_000,
      members: [memberOf('n1', { matchIndex: 50_000 }), memberOf('n2'), memberOf('n3', { matchIndex: null })],
    },
    'it catches up on its own',
  ],
  [
    'a peer that has never joined',
    { peersMismatch: { node: 'n1', strangers: ['n4'], removed: [], omitted: [] } },
    'start n4 with empty data directories, and with --join 10.0.0.1:n1',
  ],
  ['two voters', { members: [memberOf('n1'), memberOf('n2')] }, '--join'],
  ['an older build', { protocol: PROTOCOL - 1 }, 'upgrade the other nodes'],
])('%s', (_, changes, next) => {
  const findings = clusterFindings(statusOf(changes));
  expect(findings.map((finding) => finding.next)).toEqual([expect.stringContaining(next)]);
});

test('--peers that a change of the members has outdated is no finding', () => {
  const peersMismatch = { node: 'n1', strangers: [], removed: ['n0'], omitted: ['n3'] };
  expect(clusterFindings(statusOf({ peersMismatch }))).toEqual([]);
});

test('a learner may be missing without a vote, and is no voter', () => {
  const members = [...statusOf().members, memberOf('n4', { role: 'learner', matchIndex: 9 })];
  expect(clusterFindings(statusOf({ members }))).toEqual([]);
});

test('workers: none, and one that cannot load a job type', () => {
  expect(workerFindings([workerOf({ slots: 0 })])).toHaveLength(1);
  const [finding] = workerFindings([workerOf({ brokenTypes: [{ name: 'mail', reason: 'no export' }] })]);
  expect(finding?.problem).toBe('w1 cannot load the job type mail: no export');
});

test('jobs: what needs a person, and nothing that is as planned', () => {
  const after = fillOptions({ after: ID });
  const later = fillOptions({ at: NOW + 1_000 });
  const planned = [
    jobOf({ state: 'running' }),
    jobOf({ state: 'paused', reason: REASONS.request }),
    jobOf({ options: after, reason: `waits for job ${ID}` }),
    jobOf({ options: later, reason: 'starts at noon' }),
    jobOf({ state: 'running', reason: 'waits for rows' }),
    jobOf({ reason: 'it is being planned' }),
    jobOf({ state: 'failed', options: { ...later, dryRun: true }, progress: { failed: 2 } }),
    jobOf({ state: 'failed', progress: { failed: 2 }, acknowledgedAt: unreachableSince }),
  ];
  expect(jobFindings(planned, NOW)).toEqual([]);
  const troubled = [
    jobOf({ reason: 'no worker offers "mail"' }),
    jobOf({ state: 'paused', reason: 'more than 5% failed', progress: { failed: 9 } }),
    jobOf({ state: 'failed', title: 'News', reason: '2 points failed', progress: { failed: 2 } }),
  ];
  expect(jobFindings(troubled, NOW)).toMatchObject([
    { problem: `Job ${ID} (mail) is pending. no worker offers "mail"`, next: `polaris job show ${ID}` },
    {
      problem: `Job ${ID} (mail) is paused. 9 points have failed. more than 5% failed`,
      next: `polaris job failures ${ID}`,
      remedy: `polaris job resume ${ID}`,
    },
    {
      problem: `Job ${ID} (News) is failed. 2 points failed`,
      next: `polaris job failures ${ID}`,
      remedy: `polaris job retry ${ID}`,
    },
  ]);
});

test('a failed job whose notice is not delivered is one finding', async () => {
  const notice = { to: 'webhook', run: 1, state: 'failed', error: 'status 500', attempts: 2 } as const;
  const undelivered = { ...notice, nextAttemptAt: unreachableSince };
  const client = new FakeClient();
  client.status = statusOf();
  client.crew = [workerOf()];
  client.list = async () => [jobOf({ state: 'failed', progress: { failed: 2 }, undelivered })];
  const { findings } = JSON.parse((await run(['doctor', '-o', 'json'], { client })).stdout);
  expect(findings).toMatchObject([{ problem: expect.stringMatching(/2 points have failed.*status 500/) }]);
});

test('for all namespaces, each command names that of its job, schedule or worker', async () => {
  const client = new FakeClient();
  client.status = statusOf();
  client.crew = [workerOf({ draining: true })];
  const job = jobOf({ state: 'paused', namespace: 'a', reason: `try: polaris job set ${ID} x=1` });
  client.list = async (options) => (options?.state === 'paused' ? [job] : []);
  client.schedules = async () => [scheduleOf({ key: 'b/nightly', lastError: { at: unreachableSince, text: 'no' } })];
  const { stdout } = await run(['doctor', '--namespace', '*'], { client });
  expect(stdout.match(/(?<=polaris )\w+ \w+ --namespace \S+/g)).toEqual([
    'worker drain --namespace default',
    'job set --namespace a',
    'job show --namespace a',
    'job resume --namespace a',
    'schedule rm --namespace b',
    'job acknowledge --namespace a',
  ]);
  expect(stdout).toContain('--namespace b nightly\n');
  client.show = async () => job;
  const shown = await run(['job', 'show', ID, '--namespace', '*'], { client });
  expect(shown.stdout).toContain(`polaris job set --namespace a ${ID}`);
});

test('it names lost data, and a clone of the leader that only a follower has met', async () => {
  const client = new FakeClient();
  const status = statusOf({ lostData: [{ kind: 'dataset', name: 'orders', blobs: 1 }] });
  const answers = [status, statusOf({ clonedNodes: [{ id: 'n1', role: 'voter', addresses: ['a:1', 'b:1'] }] })];
  client.cluster = async () => answers.shift()!;
  const { stdout } = await run(['doctor'], { client });
  expect(stdout).toMatch(/The voter n1 runs twice.* a:1 and b:1/);
  expect(stdout).toMatch(/The dataset orders has lost data.*\n.*polaris dataset rm orders/);
});

test('a worker that cannot store is named with its error, as text, and with the remedy', async () => {
  const client = new FakeClient();
  client.status = statusOf();
  client.crew = [workerOf({ stuckTransfer: { kind: 'store outputs', error: 'no\u001bdata' } })];
  const stdout = expect.stringMatching(/^w1 cannot store outputs, and keeps trying: no data\n.*worker drain w1\n$/);
  expect(await run(['doctor'], { client })).toMatchObject({ exit: 1, stdout });
});

const STRANDED = { id: 'w1', address: 'h:4', leader: 'n1', leaderAddress: 'h:1', via: 'n2' };

test('a worker that cannot reach the leader is named in place of the advice to start one', async () => {
  const client = new FakeClient();
  client.status = statusOf({ strandedWorkers: [STRANDED] });
  client.crew = [];
  const stdout = expect.stringMatching(
    /^The worker w1 \(h:4\) reaches n2, but not the leader n1 \(h:1\).*\n.*transfer n2\n$/,
  );
  expect(await run(['doctor'], { client })).toMatchObject({ exit: 1, stdout });
});

test('a learner is not proposed as the leader for a stranded worker', () => {
  const members = [...statusOf().members, memberOf('n4', { role: 'learner' })];
  const [finding] = clusterFindings(statusOf({ members, strandedWorkers: [{ ...STRANDED, via: 'n4' }] }));
  expect(finding?.next).toMatch(/--advertise of n1\)$/);
});

test('the transfer that doctor advises prints the new roles', async () => {
  const client = new FakeClient();
  const led = (leader: string) =>
    statusOf({ leader, members: ['n1', 'n2'].map((id) => memberOf(id, id === leader ? { role: 'leader' } : {})) });
  client.transfer = async () => led('n1');
  client.status = led('n2');
  expect(await run(['cluster', 'transfer', 'n2'], { client })).toMatchObject({ stdout: 'n1 follower, n2 leader\n' });
});
