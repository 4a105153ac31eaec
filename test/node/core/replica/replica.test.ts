import { describe, expect, test } from 'vitest';
import { PROPOSALS_WAITING_MAX } from '../../../../src/node/core/replica/replica.ts';
import { jobId, specOf } from '../../../state/fixtures.ts';
import { MemoryDisk } from '../../../support/memory-store.ts';
import { Bench } from './replica-bench.ts';

const THREE = ['n1', 'n2', 'n3'];

describe('proposals', () => {
  test('are answered exactly once, when they are applied', () => {
    const bench = new Bench().elect();
    const answers = bench.submit(1);
    expect(answers).toEqual([]);
    bench.settle();
    expect(answers).toEqual(['created']);
    bench.tick(10);
    expect(answers).toEqual(['created']);
    bench.replica.close();
    expect(answers).toEqual(['created']);
  });

  test('need a quorum', () => {
    const bench = new Bench(THREE).elect();
    const answers = bench.submit(1);
    bench.settle();
    expect(answers).toEqual([]);
    bench.ack();
    expect(answers).toEqual(['created']);
  });

  test('are refused at once on a node that is not the leader', () => {
    expect(new Bench(THREE).submit(1)).toEqual(['NO_LEADER']);
  });

  test('have an unknown outcome when leadership is lost, whether or not the entry is committed', () => {
    const bench = new Bench(THREE).elect();
    bench.ack();
    const answers = bench.submit(1);
    bench.settle();
    const { term, lastIndex } = bench.replica.status();
    bench.step({ type: 'heartbeat', from: 'n3', to: 'n1', term: term + 1, commit: 0, match: 0, round: 1 });
    expect(answers).toEqual(['OUTCOME_UNKNOWN']);
    // The next leader has the entry, so it is committed and applied here.
    const empty = { type: 'append', from: 'n3', to: 'n1', term: term + 1, entries: [] } as const;
    bench.step({ ...empty, prevIndex: lastIndex, prevTerm: term, commit: lastIndex });
    expect(bench.replica.table.job(jobId(1))).toBeDefined();
    expect(answers).toEqual(['OUTCOME_UNKNOWN']);
  });

  test('are answered with STOPPING when the node stops', () => {
    const bench = new Bench(THREE).elect();
    const answers = [bench.submit(1), bench.read()];
    bench.replica.close();
    expect(answers).toEqual([['STOPPING'], ['STOPPING']]);
  });

  test('are refused if they cannot be encoded, without an entry', () => {
    const bench = new Bench().elect();
    const name = 'x'.repeat(10_000);
    expect(bench.propose({ kind: 'submit-job', stamp: null, at: 1, spec: specOf({ name }) })).toEqual(['BAD_REQUEST']);
    const answers = bench.submit(1);
    bench.settle();
    expect(answers).toEqual(['created']);
  });

  test('are refused beyond the limit', () => {
    const bench = new Bench(THREE).elect();
    const heard = { kind: 'worker-heard', worker: 'w', incarnation: 1 } as const;
    for (let count = 0; count < PROPOSALS_WAITING_MAX; count++) bench.replica.propose(heard, () => {});
    expect(bench.propose(heard)).toEqual(['OVERLOADED']);
  });
});

describe('reads', () => {
  test('are served when a quorum has answered a heartbeat round that was sent after them', () => {
    const bench = new Bench(THREE).elect();
    bench.ack();
    bench.beat();
    const answers = bench.read();
    bench.settle();
    expect(answers).toEqual([]);
    bench.beat(bench.replica.raft.round - 1);
    expect(answers).toEqual([]);
    bench.beat();
    expect(answers).toEqual(['ok']);
  });

  test('are not served before their index is applied', () => {
    const bench = new Bench(THREE).elect();
    bench.ack();
    bench.isAutomatic = false;
    bench.submit(1);
    bench.settle();
    // The two others have the entry, so it is committed, but it is not on the local disk, so it is not applied.
    const { lastIndex, term } = bench.replica.status();
    const reply = { type: 'append-reply', to: 'n1', term, index: lastIndex, rejected: false } as const;
    for (const from of ['n2', 'n3']) bench.step({ ...reply, from, hintIndex: 0, hintTerm: 0 });
    expect(bench.replica.status().commit).toBe(lastIndex);
    const seen: boolean[] = [];
    bench.replica.read(() => seen.push(bench.replica.table.job(jobId(1)) !== undefined));
    bench.settle();
    bench.beat();
    expect(seen).toEqual([]);
    bench.sync();
    bench.settle();
    expect(seen).toEqual([true]);
  });

  test('fail with NO_LEADER when leadership is lost, and on a node that is not the leader', () => {
    const bench = new Bench(THREE);
    expect(bench.read()).toEqual(['NO_LEADER']);
    bench.elect().ack();
    const answers = bench.read();
    bench.settle();
    const { term } = bench.replica.status();
    bench.step({ type: 'heartbeat', from: 'n3', to: 'n1', term: term + 1, commit: 0, match: 0, round: 1 });
    expect(answers).toEqual(['NO_LEADER']);
  });
});

describe('freshness', () => {
  test('lasts for the shortest election timeout after an answered round was sent', () => {
    const bench = new Bench(THREE).elect();
    expect(bench.replica.fresh()).toBe(false);
    bench.ack();
    bench.tick(5);
    bench.fakes.time.stall(300);
    bench.beat();
    expect(bench.replica.fresh()).toBe(true);
    bench.fakes.time.stall(199);
    expect(bench.replica.fresh()).toBe(true);
    bench.fakes.time.stall(1);
    expect(bench.replica.fresh()).toBe(false);
  });

  test('ends with a stall, even if answers from before it are read first', () => {
    const bench = new Bench(THREE).elect();
    bench.ack();
    bench.tick(5);
    bench.fakes.time.stall(2_000);
    bench.beat();
    expect(bench.replica.fresh()).toBe(false);
  });

  test('never ends for a single voter, and never starts for a follower', () => {
    const bench = new Bench().elect();
    bench.fakes.time.stall(60_000);
    expect(bench.replica.fresh()).toBe(true);
    expect(new Bench(THREE).replica.fresh()).toBe(false);
  });
});

describe('the disk', () => {
  test('has the state that a message reports before the message is sent', () => {
    const bench = new Bench(THREE);
    bench.isAutomatic = false;
    const status = bench.replica.status();
    const vote = { type: 'vote', from: 'n2', to: 'n1', term: status.term + 1, transfer: false } as const;
    bench.step({ ...vote, lastIndex: status.lastIndex, lastTerm: status.lastTerm, commit: 0, commitTerm: 0 });
    expect(bench.sent).toEqual([]);
    bench.sync();
    expect(bench.sent).toMatchObject([{ type: 'vote-reply', to: 'n2', granted: true }]);
  });

  test('gets one write at a time, and the next one has everything that arrived meanwhile', () => {
    const bench = new Bench().elect();
    bench.isAutomatic = false;
    const answers = [bench.submit(1)];
    bench.settle();
    answers.push(bench.submit(2), bench.submit(3));
    bench.settle();
    expect(bench.writes).toHaveLength(1);
    bench.sync();
    bench.settle();
    expect(answers).toEqual([['created'], [], []]);
    bench.sync();
    bench.settle();
    expect(answers).toEqual([['created'], ['created'], ['created']]);
  });

  test('stops the node when it fails, and nothing is sent, acknowledged or written afterwards', () => {
    const bench = new Bench(THREE).elect();
    bench.ack();
    bench.isAutomatic = false;
    const answers = bench.submit(1);
    bench.settle();
    bench.ack();
    bench.sent.length = 0;
    bench.fakes.disk.failNextWrite('kept');
    bench.sync();
    expect(bench.fakes.fatal).toMatchObject([{ code: 'DISK_FAILED' }]);
    expect(answers).toEqual([]);
    bench.replica.pump();
    expect(bench.writes).toEqual([]);
    expect(answers).toEqual([]);
  });
});

describe('snapshots', () => {
  test('are taken after a number of entries, and a restart needs one snapshot and the log after it', () => {
    const disk = new MemoryDisk();
    const bench = new Bench(['n1'], { disk, snapshotEveryEntries: 20 }).elect();
    for (let number = 1; number <= 50; number++) {
      bench.submit(number);
      bench.settle();
    }
    expect(bench.replica.status().snapshotIndex).toBeGreaterThanOrEqual(40);
    expect(bench.replica.status().lastIndex - bench.replica.status().firstIndex).toBeLessThan(30);
    disk.crash();
    const again = new Bench(['n1'], { disk, snapshotEveryEntries: 20 }).elect();
    expect([...again.replica.table.jobs()]).toHaveLength(50);
  });

  test('are taken even if the disk is never idle', () => {
    const bench = new Bench(['n1'], { snapshotEveryEntries: 20 }).elect();
    bench.isAutomatic = false;
    const { snapshotIndex } = bench.replica.status();
    for (let number = 1; number <= 100; number++) {
      bench.submit(number);
      bench.settle();
      // The next write is waiting before the last one is durable.
      bench.submit(1_000 + number);
      bench.sync();
      bench.settle();
    }
    expect(bench.replica.status().snapshotIndex).toBeGreaterThan(snapshotIndex + 20);
  });
});

describe('the log of a small disk', () => {
  function filled(bytes: { snapshotEveryBytes?: number; logTailBytes: number }): Bench {
    const bench = new Bench(['n1'], bytes).elect();
    for (let job = 1; job <= 100; job++) {
      bench.submit(job);
      bench.settle();
    }
    return bench;
  }

  test('is limited by bytes, before and after its snapshot', () => {
    const status = filled({ snapshotEveryBytes: 1_000, logTailBytes: 500 }).replica.raft.basicStatus();
    expect(status.snapshotIndex).toBeGreaterThan(20);
    expect(status.firstIndex).toBeLessThanOrEqual(status.snapshotIndex);
    expect(status.firstIndex).toBeGreaterThan(status.snapshotIndex - 20);
  });

  test('is replaced by a snapshot on request, unless that is too large', () => {
    const bench = filled({ logTailBytes: 0 });
    const entriesAfter = (bytesMax: number): number => {
      bench.replica.snapshotWithin(bytesMax);
      bench.settle();
      const { firstIndex, lastIndex } = bench.replica.raft.basicStatus();
      return lastIndex + 1 - firstIndex;
    };
    expect(entriesAfter(100)).toBeGreaterThanOrEqual(100);
    expect(entriesAfter(1_000_000)).toBe(0);
  });
});
