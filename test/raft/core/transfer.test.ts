/**
 * Leadership transfer (thesis §3.10) and its failures (row 32 of the classic bugs).
 */
import { expect, test } from 'vitest';
import type { NodeId } from '../../../src/base/types.ts';
import { configurationOf } from '../../../src/raft/core/configuration.ts';
import { CLAIM, Cluster, ELECTION_TICKS_MAX, ELECTION_TICKS_MIN, HEARTBEAT_TICKS } from './network.ts';

function led(): Cluster {
  const cluster = new Cluster();
  cluster.elect('a');
  return cluster;
}

function roleOf(cluster: Cluster, id: NodeId): string {
  return cluster.raft(id).status().role;
}

test('the target takes over at once, without a pre-vote and despite an active leader', () => {
  const cluster = led();
  expect(cluster.raft('a').transferLeadership('b')).toEqual({ ok: true });
  cluster.pump('a');
  expect(cluster.sent('timeout-now', 'b')).toHaveLength(1);
  const seen: string[] = [];
  cluster.filter = ({ type }) => seen.push(type) > 0;
  cluster.settle();
  expect(cluster.raft('b').status()).toMatchObject({ role: 'leader', term: 3, committedInTerm: true });
  expect(cluster.raft('a').status()).toMatchObject({ role: 'follower', leader: 'b', transferee: null });
  expect(seen).not.toContain('pre-vote');
});

test('a target that lags behind is brought up to date before it takes over', () => {
  const cluster = led();
  cluster.isolated.add('b');
  for (const text of ['1', '2', '3']) cluster.propose('a', text);
  cluster.settle();
  cluster.raft('a').transferLeadership('b');
  cluster.settle();
  expect(roleOf(cluster, 'a')).toBe('leader');
  cluster.isolated.clear();
  cluster.run(3 * HEARTBEAT_TICKS);
  expect(roleOf(cluster, 'b')).toBe('leader');
  expect(cluster.node('b').applied).toEqual(['1', '2', '3']);
});

test('row 32: a target without the complete log on disk gets no timeout-now', () => {
  const cluster = led();
  cluster.propose('a', 'x');
  cluster.raft('a').transferLeadership('b');
  cluster.pump('a');
  // b has the entry, but has not synced it.
  while (cluster.sent('append').length > 0) cluster.deliver();
  expect(cluster.node('b').writing?.entries).toHaveLength(1);
  expect(cluster.sent('timeout-now')).toEqual([]);
  cluster.sync('b');
  while (cluster.sent('append-reply').length > 0) cluster.deliver();
  expect(cluster.sent('timeout-now', 'b')).toHaveLength(1);
});

test('row 32: proposals are rejected during a transfer, so that the target can catch up', () => {
  const cluster = led();
  cluster.isolated.add('b');
  cluster.raft('a').transferLeadership('b');
  const refused = { ok: false, reason: 'transferring' };
  expect(cluster.raft('a').propose(Buffer.from('x'))).toEqual(refused);
  expect(cluster.change('a', ['remove c'])).toEqual(refused);
  expect(cluster.raft('a').status().transferee).toBe('b');
});

test('row 32: a transfer to an unreachable target is aborted after one election timeout, and the leader continues', () => {
  const cluster = led();
  cluster.isolated.add('b');
  cluster.propose('a', 'x');
  cluster.settle();
  cluster.raft('a').transferLeadership('b');
  cluster.run(ELECTION_TICKS_MIN - 1);
  expect(cluster.raft('a').status().transferee).toBe('b');
  cluster.run(1);
  expect(cluster.raft('a').status()).toMatchObject({ role: 'leader', transferee: null, timeoutNowSent: false });
  expect(cluster.raft('a').propose(Buffer.from('y')).ok).toBe(true);
});

test('a transfer to a learner, a non-member or the leader itself is rejected, and so is a request to a follower', () => {
  const cluster = new Cluster({ configuration: configurationOf(['a', 'b'], ['c']) });
  cluster.elect('a');
  expect(cluster.raft('a').transferLeadership('c')).toEqual({ ok: false, reason: 'not-a-voter' });
  expect(cluster.raft('a').transferLeadership('z')).toEqual({ ok: false, reason: 'not-a-voter' });
  expect(cluster.raft('a').transferLeadership('a')).toEqual({ ok: false, reason: 'leads-already' });
  expect(cluster.raft('b').transferLeadership('a')).toEqual({ ok: false, reason: 'not-leader' });
});

test('the target can be changed until the timeout-now is sent', () => {
  const cluster = led();
  cluster.isolated.add('b');
  cluster.propose('a', 'x');
  cluster.settle();
  expect(cluster.raft('a').transferLeadership('b')).toEqual({ ok: true });
  expect(cluster.raft('a').transferLeadership('c')).toEqual({ ok: true });
  cluster.pump('a');
  expect(cluster.raft('a').transferLeadership('b')).toEqual({ ok: false, reason: 'transferring' });
  cluster.settle();
  expect(roleOf(cluster, 'c')).toBe('leader');
});

test('after the timeout-now, heartbeat replies prove nothing until the target has answered a later round', () => {
  const cluster = led();
  cluster.filter = ({ type }) => type !== 'timeout-now';
  cluster.raft('a').transferLeadership('b');
  expect(cluster.raft('a').status().timeoutNowSent).toBe(false);
  cluster.settle();
  expect(cluster.raft('a').status().timeoutNowSent).toBe(true);
  cluster.filter = ({ type }) => type !== 'heartbeat-reply';
  cluster.run(HEARTBEAT_TICKS);
  expect(cluster.raft('a').status().timeoutNowSent).toBe(true);
  // The reply to a later round shows that the timeout-now was lost, so it is sent again.
  cluster.filter = () => true;
  cluster.run(HEARTBEAT_TICKS);
  expect(roleOf(cluster, 'b')).toBe('leader');
});

test('a leader steps down if the target received the timeout-now and no longer replies', () => {
  const cluster = led();
  cluster.raft('a').transferLeadership('b');
  cluster.pump('a');
  cluster.isolated.add('b');
  cluster.run(ELECTION_TICKS_MIN);
  expect(cluster.raft('a').status()).toMatchObject({ role: 'follower', term: 2, timeoutNowSent: false });
});

test('a timeout-now is ignored after a later round, in an old term, and from a node other than the leader', () => {
  const cluster = led();
  cluster.settle();
  const { round } = cluster.raft('a');
  const timeoutNow = { type: 'timeout-now', to: 'b', term: 2, round } as const;
  cluster.inject({ ...timeoutNow, from: 'c' });
  cluster.inject({ ...timeoutNow, from: 'a', term: 1 });
  cluster.inject({ ...timeoutNow, from: 'a', round: round - 1 });
  expect(roleOf(cluster, 'b')).toBe('follower');
  cluster.inject({ ...timeoutNow, from: 'a' });
  expect(roleOf(cluster, 'b')).toBe('candidate');
});

test('a target with a slow state machine campaigns when it has caught up, unless a later round arrived', () => {
  for (const isLate of [false, true]) {
    const cluster = led();
    cluster.node('b').sluggish = true;
    cluster.propose('a', 'x');
    cluster.settle();
    cluster.run(HEARTBEAT_TICKS);
    expect(cluster.raft('b').status().applied).toBeLessThan(cluster.raft('b').status().commit);
    const { round } = cluster.raft('a');
    cluster.inject({ type: 'timeout-now', from: 'a', to: 'b', term: 2, round });
    expect(roleOf(cluster, 'b')).toBe('follower');
    if (isLate) {
      cluster.inject({ type: 'heartbeat', from: 'a', to: 'b', term: 2, commit: 3, match: 3, round: round + 1 });
    }
    cluster.node('b').sluggish = false;
    cluster.pump('b');
    expect(roleOf(cluster, 'b')).toBe(isLate ? 'follower' : 'candidate');
  }
});

test('only a vote request of a transfer overrides stickiness', () => {
  const cluster = led();
  const vote = { type: 'vote', from: 'b', to: 'c', term: 3, lastTerm: 2, lastIndex: 2, ...CLAIM } as const;
  cluster.inject({ ...vote, transfer: false });
  expect(cluster.raft('c').status().term).toBe(2);
  cluster.inject({ ...vote, transfer: true });
  expect(cluster.raft('c').status()).toMatchObject({ term: 3, vote: 'b' });
});

test('reads at the old leader fail or are correct, and all are answered', () => {
  const cluster = led();
  cluster.raft('a').transferLeadership('b');
  const read = cluster.read('a');
  cluster.run(2 * ELECTION_TICKS_MAX);
  const answered = [...cluster.node('a').reads.map(({ id }) => id), ...cluster.node('a').failedReads];
  expect(answered).toEqual([read]);
});
