import { expect, test } from 'vitest';
import { ACCEPTING_TURNS, RUNNERS_PER_TURN, RunnerQueue } from '../../src/leader/runner-queue.ts';
import type { RunnerClaim, RunnerRequest } from '../../src/protocol/api/runner-api.ts';

const TTL = 5_000;
const WAIT_MS = 3_000;

function idle(worker: string): RunnerClaim {
  const identity = { worker, instanceId: 'i', session: 1, draining: false };
  return { kind: 'claim', ...identity, epochs: [], tasksMax: 1, waitMs: WAIT_MS };
}

const busy = (worker: string): RunnerClaim => ({ ...idle(worker), epochs: [7], tasksMax: 0, waitMs: 0 });
const named = (prefix: string, count: number) => Array.from({ length: count }, (_, at) => `${prefix}${at}`);

/** A queue whose first turn has no room left. */
function fullQueue() {
  const served: RunnerRequest[] = [];
  const withdrawn: string[] = [];
  const node = { now: 0, acceptedCount: 0, isFresh: true };
  const soon: (() => void)[] = [];
  const queue = new RunnerQueue({
    clock: { now: () => node.now, wall: () => 0 },
    timers: { soon: (run) => void soon.push(run) },
    ttlMs: () => TTL,
    acceptedCount: () => node.acceptedCount,
    fresh: () => node.isFresh,
    wake: () => {},
    serve(request) {
      served.push(request);
      return () => withdrawn.push(request.worker);
    },
  });
  const add = (request: RunnerRequest, now = node.now) => {
    node.now = now;
    return queue.add(request, () => {});
  };
  /** A turn of the event loop may have several flushes. */
  const turn = (now = node.now): string[] => {
    node.now = now;
    served.length = 0;
    queue.flush();
    queue.flush();
    for (const run of soon.splice(0)) run();
    return served.map(({ worker }) => worker);
  };
  for (const worker of named('first', RUNNERS_PER_TURN)) add(busy(worker));
  return { queue, node, add, turn, served, withdrawn };
}

test('a turn serves a few runners at once, each with all its requests, and later turns serve the others in order', () => {
  const { add, turn, served } = fullQueue();
  add(busy('first0'));
  const later = named('later', RUNNERS_PER_TURN + 1);
  for (const worker of [...later, 'later0']) add(busy(worker));
  expect(served).toHaveLength(RUNNERS_PER_TURN + 1);
  expect([turn(), turn(), turn(), turn()]).toEqual([[], ['later0', ...later.slice(0, -1)], later.slice(-1), []]);
});

test('idle runners wait for the busy ones, except for one in a while, and the newest claim comes first', () => {
  const { add, turn } = fullQueue();
  for (const request of [...named('idle', 4).map(idle), ...named('busy', 2).map(busy)]) add(request);
  turn();
  expect(turn()).toEqual(['idle3', 'busy0', 'busy1', 'idle2', 'idle1', 'idle0']);
});

test('the time in the queue is part of the wait, and an old claim is granted nothing', () => {
  const { add, turn, served } = fullQueue();
  add(idle('old'), 0);
  add(idle('new'), 900);
  turn(1_000);
  turn(1_000);
  expect(served).toMatchObject([
    { worker: 'new', tasksMax: 1, waitMs: WAIT_MS - 100 },
    { worker: 'old', tasksMax: 0, waitMs: 0 },
  ]);
});

test('a claim whose wait is over is answered before newer ones', () => {
  const { queue, add, turn } = fullQueue();
  add(idle('due'), 0);
  for (const worker of named('new', 2 * RUNNERS_PER_TURN)) add(idle(worker), WAIT_MS);
  turn(WAIT_MS);
  queue.tick();
  expect(turn(WAIT_MS)).toContain('due');
});

test('a request can be withdrawn while it waits, and after it was served', () => {
  const { add, turn, withdrawn } = fullQueue();
  const [early, late] = [add(busy('early')), add(busy('late'))];
  early();
  turn();
  expect(turn()).toEqual(['late']);
  late();
  expect(withdrawn).toEqual(['late']);
});

test('while connections arrive, only one of many turns serves runners, however long they take', () => {
  const { node, add, turn } = fullQueue();
  add(busy('waiting'));
  const accepting = (now: number): string[] => {
    node.acceptedCount += 1;
    return turn(now);
  };
  turn();
  const turns = Array.from({ length: ACCEPTING_TURNS + 1 }, (_, at) => accepting(1_000 * at));
  expect(turns.findIndex((served) => served.length > 0)).toBe(ACCEPTING_TURNS);
});

test('requests stay in the queue while the leader has no quorum', () => {
  const { node, add, turn } = fullQueue();
  add(busy('waiting'));
  node.isFresh = false;
  expect([turn(), turn()]).toEqual([[], []]);
  node.isFresh = true;
  expect(turn()).toEqual(['waiting']);
});
