/** Clusters with wrong clocks, which are set right while they run. */

import { expect, test } from 'vitest';
import { must } from '../../../src/base/assert.ts';
import { PROTOCOL } from '../../../src/base/protocol.ts';
import { type Dataset, expiresAt } from '../../../src/state/model/dataset-registry.ts';
import { handleOf, specOf } from '../../state/fixtures.ts';
import { type Life, NodeCluster } from './node-cluster.ts';

const HOUR = 3_600_000;
const TTL_MS = 60_000;
const VOTERS = ['n1', 'n2', 'n3'];

/** Starts a cluster and waits until all nodes use the current protocol version. */
function start(ids: readonly string[], errors: Readonly<Record<string, number>> = {}): NodeCluster {
  const cluster = new NodeCluster(...ids);
  for (const [id, error] of Object.entries(errors)) cluster.wallErrors.set(id, error);
  for (const id of ids) cluster.start(id);
  cluster.awaitLeader();
  cluster.until(
    () => [...cluster.lives.values()].every((life) => life.node.api.status().protocol === PROTOCOL),
    'the protocol version is raised',
  );
  cluster.time.pass(2_000);
  return cluster;
}

function errorOf(cluster: NodeCluster, life: Life = cluster.awaitLeader()): number {
  return Math.round((life.node.api.time() - cluster.time.wall()) / 100) * 100 + 0;
}

function put(cluster: NodeCluster, name = 'words'): void {
  let isPut = false;
  const change = { kind: 'put-dataset', name, handle: handleOf(1), stamp: 1, expected: null } as const;
  cluster.awaitLeader().node.api.change({ ...change, ttlMs: TTL_MS, pinned: false }, (result) => {
    isPut = result.ok;
  });
  cluster.until(() => isPut, 'the dataset is put');
}

function dataset(life: Life, name = 'words'): Dataset {
  return must(life.node.replica?.table.dataset(name), 'the dataset exists');
}

/** The time that a dataset has left, according to the leader. */
function leftMs(cluster: NodeCluster): number {
  const leader = cluster.awaitLeader();
  return must(expiresAt(dataset(leader)), 'it has a lifetime') - leader.node.api.time();
}

function setClocks(cluster: NodeCluster, error: number, ids: readonly string[] = VOTERS): void {
  for (const id of ids) cluster.wallErrors.set(id, error);
}

for (const error of [-5 * HOUR, 5 * HOUR]) {
  test(`a dataset keeps the time that it had left when a clock that was wrong by ${error / HOUR} h is set right`, () => {
    for (const ids of [['n1'], VOTERS]) {
      const cluster = start(ids, Object.fromEntries(ids.map((id) => [id, error])));
      expect(errorOf(cluster)).toBe(error);
      put(cluster);
      cluster.time.pass(20_000);
      setClocks(cluster, 0);
      cluster.time.pass(10_000);
      expect(errorOf(cluster)).toBe(0);
      expect(Math.abs(leftMs(cluster) - 30_000)).toBeLessThan(200);
    }
  });
}

test('one voter with a wrong clock has no effect, also when it leads', () => {
  const cluster = start(VOTERS, { n1: 5 * HOUR });
  for (const id of VOTERS) {
    cluster.until(() => {
      const leader = cluster.awaitLeader();
      if (leader.node.id === id) return true;
      leader.node.api.changeMembers({ kind: 'transfer', to: id }, () => {});
      return false;
    }, `${id} leads`);
    expect(errorOf(cluster)).toBe(0);
    put(cluster, id);
    expect(Math.abs(dataset(cluster.awaitLeader(), id).putAt - cluster.time.wall())).toBeLessThan(200);
  }
  for (const life of cluster.lives.values()) expect(errorOf(cluster, life)).toBe(0);
});

test('lifetimes continue across a change of the leader, even if the clocks are set at that moment', () => {
  const cluster = start(VOTERS);
  put(cluster);
  cluster.time.pass(10_000);
  setClocks(cluster, HOUR);
  cluster.kill(cluster.awaitLeader().node.id);
  cluster.time.pass(5_000);
  expect(errorOf(cluster)).toBe(HOUR);
  expect(Math.abs(leftMs(cluster) - 45_000)).toBeLessThan(500);
});

for (const [clocks, stoppedMs] of [
  ['went on', 0],
  ['stopped', 20_000],
] as const) {
  test(`a voter that was up while the others were down, and their clocks ${clocks}, shortens no lifetimes when it leads`, () => {
    const cluster = start(VOTERS);
    let error = 0;
    cluster.until(() => {
      for (const id of ['n1', 'n2']) cluster.kill(id);
      cluster.time.pass(20_000);
      // Clocks that stopped agree with the time of the last entry, so the next leader corrects nothing.
      error -= stoppedMs;
      setClocks(cluster, error, ['n1', 'n2']);
      for (const id of ['n1', 'n2']) cluster.start(id);
      return cluster.awaitLeader().node.id !== 'n3';
    }, 'a restarted voter leads');
    cluster.time.pass(2_000);
    put(cluster);
    cluster.until(() => {
      const leader = cluster.awaitLeader();
      if (leader.node.id === 'n3') return true;
      leader.node.api.changeMembers({ kind: 'transfer', to: 'n3' }, () => {});
      return false;
    }, 'n3 leads');
    expect(Math.abs(errorOf(cluster) - error)).toBeLessThan(2_000);
    expect(leftMs(cluster)).toBeGreaterThan(TTL_MS - 3_000);
  });
}

test('after a restart of all nodes the date is right, and no dataset has expired meanwhile', () => {
  for (const ids of [['n1'], VOTERS]) {
    const cluster = start(ids);
    put(cluster);
    for (const id of ids) cluster.kill(id);
    cluster.time.stall(8 * HOUR);
    for (const id of ids) cluster.start(id);
    expect(errorOf(cluster)).toBe(0);
    expect(leftMs(cluster)).toBeGreaterThan(TTL_MS - 3_000);
    cluster.time.pass(TTL_MS + 1_000);
    expect(leftMs(cluster)).toBeLessThan(0);
  }
});

test('a job with a start time begins at that time of a clock that was set right meanwhile', () => {
  for (const [error, beginsAfterMs] of [
    [-HOUR, 20_000],
    [HOUR, HOUR + 20_000],
  ] as const) {
    const cluster = start(['n1'], { n1: error });
    const { executor } = cluster.start('w1');
    const at = cluster.time.wall() + beginsAfterMs;
    cluster.awaitLeader().node.api.submit(specOf({ options: { at } }), () => {});
    cluster.time.pass(5_000);
    setClocks(cluster, 0);
    cluster.time.pass(14_000);
    expect(executor.calls).toEqual([]);
    cluster.time.pass(2_000);
    expect(executor.calls.length > 0).toBe(beginsAfterMs < HOUR);
  }
});
