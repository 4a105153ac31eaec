import { describe, expect, test } from 'vitest';
import { must } from '../../../../src/base/assert.ts';
import { replacementId } from '../../../../src/node/core/membership/member-id.ts';
import { Membership } from '../../../../src/node/core/membership/membership.ts';
import type { RosterMember } from '../../../../src/protocol/api/cluster.ts';
import type { NodeConfig } from '../../../../src/protocol/interfaces/env.ts';
import type { EnlistMessage, FormationMessage } from '../../../../src/protocol/wire/messages.ts';
import type { Formation, StoreContents } from '../../../../src/raft/store/types.ts';
import { MemoryDisk } from '../../../support/memory-store.ts';
import { createFakes, type Fakes, helloOf, peersOf } from '../fakes.ts';

const OTHER = '00000000-0000-4000-8000-00000000000d';

class Member {
  readonly fakes: Fakes;
  readonly membership: Membership;
  readonly sent: { readonly to: string; readonly message: FormationMessage | EnlistMessage }[] = [];
  roster: readonly RosterMember[] = [];
  readonly removed = new Set<string>();
  readonly formed: StoreContents[] = [];

  constructor(id: string, options: { disk?: MemoryDisk; config?: Partial<NodeConfig>; seed?: number } = {}) {
    const { disk = new MemoryDisk(), seed = 1 } = options;
    this.fakes = createFakes({ disk, seed });
    this.membership = new Membership({
      env: this.fakes.env,
      config: {
        id,
        address: `there:${id}`,
        role: 'voter',
        peers: peersOf('n1', 'n2', 'n3'),
        join: [],
        slots: 0,
        sessionTtlMs: 5_000,
        ...options.config,
      },
      contents: this.fakes.contents,
      formed: (contents) => void this.formed.push(contents),
      roster: () => this.roster,
      wasRemoved: (id) => this.removed.has(id),
      send: (to, message) => void this.sent.push({ to, message }),
    });
    this.membership.start();
  }

  get formation(): Formation {
    return must(this.membership.formation, 'it is formed');
  }

  meet(...ids: readonly string[]): void {
    for (const id of ids) this.membership.connected(helloOf({ nodeId: id }));
    this.fakes.time.settle();
  }

  take(type: FormationMessage['type']): string[] {
    const taken = this.sent.filter((one) => one.message.type === type);
    for (const one of taken) this.sent.splice(this.sent.indexOf(one), 1);
    return taken.map((one) => one.to);
  }
}

const WORKER = { role: 'worker', peers: [], join: ['there:n1'], slots: 1 } as const;

describe('formation', () => {
  test('starts when all peers are connected and empty, and the record is on disk before it is sent', () => {
    const founder = new Member('n1');
    founder.meet('n2');
    expect(founder.membership.formation).toBeNull();
    founder.membership.connected(helloOf({ nodeId: 'n3' }));
    expect(founder.sent).toEqual([]);
    expect(founder.membership.formation).toBeNull();
    expect(founder.membership.hello().empty).toBe(false);
    founder.fakes.time.settle();
    expect(founder.take('form')).toEqual(['n2', 'n3']);
    expect(founder.formed).toHaveLength(1);
    expect(founder.membership.hello().clusterId).toBe(founder.formation.clusterId);
  });

  test('does not start while a peer has data on its disk', () => {
    const founder = new Member('n1');
    founder.membership.connected(helloOf({ nodeId: 'n3', empty: false, clusterId: OTHER }));
    founder.meet('n2');
    expect(founder.membership.formation).toBeNull();
  });

  test('does not start while an empty peer is disconnected', () => {
    const founder = new Member('n1');
    founder.meet('n2');
    founder.membership.disconnected('n2');
    founder.meet('n3');
    expect(founder.membership.formation).toBeNull();
    founder.meet('n2');
    expect(founder.membership.formation).not.toBeNull();
  });

  test('is started by the voter with the first id only', () => {
    const second = new Member('n2');
    second.meet('n1', 'n3');
    expect(second.membership.formation).toBeNull();
  });

  test('logs the missing peers every 5 s until they are connected', () => {
    const second = new Member('n2');
    const logged = () => second.fakes.lines.filter((one) => one.event === 'waiting-for-peers').map((one) => one.fields);
    const start = second.fakes.time.now();
    second.membership.tick(start);
    expect(logged()).toEqual([]);
    second.membership.tick(start + 5_000);
    second.membership.tick(start + 6_000);
    expect(logged()).toEqual([{ missing: ['n1', 'n3'] }]);
    second.meet('n1');
    second.membership.tick(start + 10_000);
    expect(logged().at(-1)).toEqual({ missing: ['n3'] });
    second.meet('n3');
    second.membership.tick(start + 15_000);
    expect(logged()).toHaveLength(2);
  });

  test('of a single voter needs no peers', () => {
    const alone = new Member('n1', { config: { peers: peersOf('n1') } });
    alone.fakes.time.settle();
    expect(alone.formed).toHaveLength(1);
  });

  test('sends the record to each peer until that peer confirms it', () => {
    const founder = new Member('n1');
    founder.meet('n2', 'n3');
    founder.take('form');
    founder.membership.tick(founder.fakes.time.now());
    expect(founder.take('form')).toEqual(['n2', 'n3']);
    founder.membership.message('n2', { type: 'formed' });
    founder.membership.tick(founder.fakes.time.now());
    expect(founder.take('form')).toEqual([]);
    founder.membership.tick(founder.fakes.time.now() + 1_000);
    expect(founder.take('form')).toEqual(['n3']);
    founder.membership.message('n3', { type: 'formed' });
    founder.membership.tick(founder.fakes.time.now() + 9_000);
    expect(founder.take('form')).toEqual([]);
  });

  test('continues with the same record after a restart of the founder', () => {
    const disk = new MemoryDisk();
    const founder = new Member('n1', { disk });
    founder.meet('n2', 'n3');
    const { clusterId } = founder.formation;
    disk.crash();
    const again = new Member('n1', { disk, seed: 2 });
    expect(again.formation.clusterId).toBe(clusterId);
    again.meet('n2', 'n3');
    expect(again.formation.clusterId).toBe(clusterId);
    expect(again.take('form')).toEqual(['n2', 'n3']);
  });

  test('starts again if the founder crashed before its record was durable', () => {
    const disk = new MemoryDisk();
    const founder = new Member('n1', { disk });
    for (const nodeId of ['n2', 'n3']) founder.membership.connected(helloOf({ nodeId }));
    disk.crash('lost');
    founder.fakes.time.settle();
    expect(founder.sent).toEqual([]);
    const again = new Member('n1', { disk, seed: 2 });
    again.meet('n2', 'n3');
    expect(again.formed).toHaveLength(1);
  });

  test('is confirmed by a peer once the record is on its disk', () => {
    const second = new Member('n2');
    const { instanceId } = second.fakes.contents;
    const members = ['n1', 'n2', 'n3'].map((id) => ({
      id,
      instanceId: id === 'n2' ? instanceId : `i-${id}`,
      address: `there:${id}`,
    }));
    second.membership.message('n1', { type: 'form', formation: { clusterId: OTHER, members } });
    expect(second.formed).toEqual([]);
    second.fakes.time.settle();
    expect(second.formed).toHaveLength(1);
    expect(second.take('formed')).toContain('n1');
    // A repeated record is confirmed again.
    second.membership.message('n1', { type: 'form', formation: { clusterId: OTHER, members } });
    expect(second.take('formed')).toEqual(['n1']);
    expect(second.formed).toHaveLength(1);
  });

  test('ignores records that name another data directory, and records of a second cluster', () => {
    const second = new Member('n2');
    const members = ['n1', 'n2', 'n3'].map((id) => ({ id, instanceId: `i-${id}`, address: `there:${id}` }));
    second.membership.message('n1', { type: 'form', formation: { clusterId: OTHER, members } });
    second.fakes.time.settle();
    expect(second.membership.formation).toBeNull();

    const founder = new Member('n1');
    founder.meet('n2', 'n3');
    const { clusterId } = founder.formation;
    founder.take('formed');
    const bound = founder.formation.members;
    founder.membership.message('n2', { type: 'form', formation: { clusterId: OTHER, members: bound } });
    founder.fakes.time.settle();
    expect(founder.formation.clusterId).toBe(clusterId);
    expect(founder.take('formed')).toEqual([]);
  });

  test('sends nothing if the write of the record fails, and stops the node', () => {
    const disk = new MemoryDisk();
    const founder = new Member('n1', { disk });
    disk.failNextWrite('kept');
    founder.meet('n2', 'n3');
    expect(founder.fakes.fatal).toMatchObject([{ code: 'DISK_FAILED' }]);
    expect(founder.sent).toEqual([]);
    expect(founder.formed).toEqual([]);
  });
});

describe('a refused node', () => {
  test('stops at the first refusal if its disk was wiped', () => {
    const wiped = new Member('n2');
    wiped.membership.refused('there:n1', { code: 'INSTANCE_MISMATCH', detail: 'bound to another' });
    expect(wiped.fakes.fatal).toMatchObject([{ code: 'INSTANCE_MISMATCH' }]);
  });

  test('stops once all peers belong to another cluster, not at the first one', () => {
    const node = new Member('n2');
    node.membership.refused('there:n1', { code: 'CLUSTER_MISMATCH', detail: 'another cluster' });
    expect(node.fakes.fatal).toEqual([]);
    node.membership.refused('there:n3', { code: 'CLUSTER_MISMATCH', detail: 'another cluster' });
    expect(node.fakes.fatal).toMatchObject([{ code: 'CLUSTER_MISMATCH' }]);
  });

  test('continues after a refusal that may be temporary', () => {
    const worker = new Member('w1', { config: WORKER });
    worker.membership.refused('there:n1', { code: 'NO_LEADER', detail: 'not formed yet' });
    expect(worker.fakes.fatal).toEqual([]);
  });
});

/** `worker` gets the message of `from` that `leader` leads. */
function announce(
  { membership }: Member,
  from: string,
  leader: string | null,
  term: number,
  members: ReturnType<typeof peersOf>,
  appliedIndex = 0,
): boolean {
  return membership.leaderAnnounced(from, { type: 'leader', leader, term, members, appliedIndex });
}

describe('a worker', () => {
  const hello = (id: string, clusterId: string | null = OTHER) =>
    helloOf({ nodeId: id, clusterId, empty: false, members: peersOf('n1', 'n2', 'n3') });

  test('adopts the id of its cluster once, and keeps it across a restart', () => {
    const disk = new MemoryDisk();
    const worker = new Member('w1', { disk, config: WORKER });
    expect(worker.membership.hello().clusterId).toBeNull();
    worker.membership.connected(hello('n1', null));
    expect(worker.membership.hello().clusterId).toBeNull();
    worker.membership.connected(hello('n1'));
    worker.membership.connected(hello('n2', '00000000-0000-4000-8000-00000000000e'));
    worker.fakes.time.settle();
    expect(worker.membership.clusterId).toBe(OTHER);
    disk.crash();
    expect(new Member('w1', { disk, config: WORKER }).membership.clusterId).toBe(OTHER);
  });

  test('connects once to each voter that it learns of', () => {
    const worker = new Member('w1', { config: WORKER });
    worker.membership.connected(hello('n1'));
    worker.membership.connected(hello('n2'));
    expect(worker.fakes.network.dialled).toEqual(['there:n1', 'there:n2', 'there:n3']);
    expect(worker.membership.addressOf('n3')).toBe('there:n3');
  });

  test('connects to members that joined later, and accepts them as leaders', () => {
    const worker = new Member('w1', { config: WORKER });
    worker.membership.connected(hello('n1'));
    expect(announce(worker, 'n1', 'n4', 5, peersOf('n1', 'n4'))).toBe(true);
    expect(worker.fakes.network.dialled).toEqual(['there:n1', 'there:n2', 'there:n3', 'there:n4']);
    expect(worker.membership.addressOf('n4')).toBe('there:n4');
  });

  test('takes the members from the leader of the newest term, and forgets removed ones', () => {
    const worker = new Member('w1', { config: WORKER });
    worker.membership.connected(hello('n1'));
    const known = () => worker.membership.members().map(({ id }) => id);
    expect(known()).toEqual(['n1', 'n2', 'n3']);
    announce(worker, 'n4', 'n4', 5, peersOf('n3', 'n4'));
    expect(known()).toEqual(['n3', 'n4']);
    // A follower that has not applied the removals, and a former leader.
    announce(worker, 'n3', 'n4', 5, peersOf('n1', 'n2', 'n3', 'n4'));
    announce(worker, 'n1', 'n1', 4, peersOf('n1', 'n2', 'n3'));
    expect(known()).toEqual(['n3', 'n4']);
    // The worker stays connected to the removed members, since one of them may know the leader.
    expect(worker.fakes.network.dialled).toContain('there:n2');
    announce(worker, 'n4', 'n4', 5, peersOf('n3', 'n4', 'n5'), 9);
    expect(known()).toEqual(['n3', 'n4', 'n5']);
    // An older message of the same leader, which arrives over the previous connection.
    announce(worker, 'n4', 'n4', 5, peersOf('n2', 'n3', 'n4'), 8);
    expect(known()).toEqual(['n3', 'n4', 'n5']);
  });

  test('takes the leader from the message with the newest term', () => {
    const worker = new Member('w1', { config: WORKER });
    worker.membership.connected(hello('n1'));
    expect(worker.membership.likelyLeader).toBe('n1');
    expect(announce(worker, 'n1', 'n2', 5, [])).toBe(true);
    expect(announce(worker, 'n1', 'n3', 4, [])).toBe(false);
    expect(announce(worker, 'n1', null, 6, [])).toBe(false);
    expect(worker.membership.likelyLeader).toBe('n2');
  });

  test('tries the voters in turn when its leader does not answer or is disconnected', () => {
    const worker = new Member('w1', { config: WORKER });
    for (const id of ['n1', 'n2', 'n3']) worker.membership.connected(hello(id));
    const tried = [1, 2, 3].map(() => {
      worker.membership.tryNextVoter();
      return worker.membership.likelyLeader;
    });
    expect(tried).toEqual(['n2', 'n3', 'n1']);
    worker.membership.disconnected('n1');
    expect(worker.membership.likelyLeader).toBe('n2');
    worker.membership.disconnected('n2');
    worker.membership.disconnected('n3');
    expect(worker.membership.likelyLeader).toBeNull();
  });
});

describe('a voter is found at the address', () => {
  const addressOf = (member: Member, id: string) => [
    member.membership.addressOf(id),
    member.membership.members().find((place) => place.id === id)?.address,
  ];

  test('that it announces after a move, although flags and log name the old one', () => {
    const voter = new Member('n1');
    voter.meet('n2', 'n3');
    voter.membership.disconnected('n2');
    voter.membership.connected(helloOf({ nodeId: 'n2', address: 'moved:n2' }));
    expect(addressOf(voter, 'n2')).toEqual(['moved:n2', 'moved:n2']);
    expect(voter.fakes.network.dialled).toContain('moved:n2');
  });

  test('that another voter has for it', () => {
    const voter = new Member('n1');
    const members = [{ id: 'n2', address: 'moved:n2' }, ...peersOf('n1', 'n3')];
    voter.membership.connected(helloOf({ nodeId: 'n3', members }));
    expect(voter.fakes.network.dialled).toContain('moved:n2');
  });

  test('that the log has, although the flags name the one to which it will move', () => {
    const voter = new Member('n1', { config: { peers: [...peersOf('n1', 'n3'), { id: 'n2', address: 'new:n2' }] } });
    voter.roster = ['n1', 'n2', 'n3'].map((id) => ({
      id,
      instanceId: `i-${id}`,
      address: `there:${id}`,
      promote: false,
    }));
    voter.membership.rosterChanged();
    expect(voter.fakes.network.dialled).toEqual(['there:n3', 'new:n2', 'there:n2']);
  });

  test('at which this node reached it, although it announces one that only it can use', () => {
    const voter = new Member('n1');
    voter.membership.connected(helloOf({ nodeId: 'n2', address: 'inside:n2' }), 'there:n2');
    expect(addressOf(voter, 'n2')).toEqual(['there:n2', 'there:n2']);
    voter.membership.connected(helloOf({ nodeId: 'n3', address: '0.0.0.0:7070' }));
    expect(addressOf(voter, 'n3')).toEqual(['there:n3', 'there:n3']);
    expect(voter.fakes.network.dialled).not.toContain('0.0.0.0:7070');
  });
});

test('a replacement stays reachable when an older hello arrives after its announcement', () => {
  const leader = new Member('n1');
  leader.meet('n2', 'n3');
  leader.membership.disconnected('n3');
  const joining = helloOf({ nodeId: 'n3', instanceId: OTHER, joining: true, empty: false });
  const memberId = replacementId('n3', OTHER);
  leader.membership.connected(joining);
  expect(leader.membership.reaches(memberId)).toBe(false);
  leader.membership.peerEnlisted(memberId, leader.formation.clusterId);
  leader.membership.connected(joining, 'there:n3');
  expect(leader.membership.reaches(memberId)).toBe(true);
});
