/** Which worker gets which partition, and how few of them move. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { type Candidate, type Placed, planMoves } from '../../../src/leader/partitions/placement.ts';

type Owners = readonly (string | null)[];

function worker(number: number, changes: Partial<Candidate> = {}): Candidate {
  return { id: `w${number}`, slots: 1, availability: 'ready', load: 0, room: 1, ...changes };
}

const workers = (count: number) => Array.from({ length: count }, (_, at) => worker(at));
const placed = (owners: Owners): Placed[] => owners.map((owner) => ({ worker: owner, isMoving: false }));
const countOf = (owners: Owners, id: string) => owners.filter((owner) => owner === id).length;
const spread = (candidates: readonly Candidate[]) => settled(Array(27).fill(null), candidates).owners;

/** Makes the planned moves until there are none. */
function settled(before: Owners, candidates: readonly Candidate[]) {
  const owners = [...before];
  const moved: number[] = [];
  for (let round = 0; round <= owners.length; round++) {
    const loaded = candidates.map((one) => ({ ...one, load: one.load + countOf(owners, one.id) }));
    const moves = planMoves(placed(owners), loaded);
    if (moves.length === 0) return { owners, moved };
    for (const { partition, to } of moves) {
      owners[partition] = to;
      moved.push(partition);
    }
  }
  throw new Error('the placement does not converge');
}

test.each([
  [1, 13],
  [2, 9],
  [3, 6],
  [7, 3],
])('a worker that joins %i others gets %i of 27 partitions, and no other one moves', (count, moves) => {
  const { owners, moved } = settled(spread(workers(count)), workers(count + 1));
  expect(moved.map((partition) => owners[partition])).toEqual(Array(moves).fill(`w${count}`));
});

test('shares are in proportion to slots', () => {
  expect(countOf(spread([worker(0), worker(1, { slots: 8 })]), 'w0')).toBe(3);
});

test('among equals, the worker with the fewest partitions of all jobs gets the next', () => {
  expect(planMoves(placed([null]), [worker(0, { load: 5 }), worker(1, { load: 4 })])).toEqual([
    { partition: 0, to: 'w1' },
  ]);
});

test('the partitions of a lost worker move at once, and no others', () => {
  const before = spread(workers(3));
  expect(planMoves(placed(before), workers(2)).map(({ partition }) => before[partition])).toEqual(Array(9).fill('w2'));
});

test('a leaving worker gives all its partitions away, one at a time per receiver', () => {
  const before = spread(workers(3));
  const candidates = [...workers(2), worker(2, { availability: 'leaving' })];
  expect(planMoves(placed(before), candidates).map(({ to }) => to)).toEqual(['w0', 'w1']);
  expect(settled(before, candidates).moved.map((partition) => before[partition])).toEqual(Array(9).fill('w2'));
});

test('the last worker leaves its partitions without an owner, unless a silent one may return', () => {
  const leaving = worker(0, { availability: 'leaving' });
  expect(planMoves(placed(['w0', null]), [leaving])).toEqual([{ partition: 0, to: null }]);
  expect(planMoves(placed(['w0', null]), [leaving, worker(1, { availability: 'silent' })])).toEqual([]);
});

test('a silent worker keeps its partitions, and gets no further ones', () => {
  const candidates = [worker(0), worker(1, { availability: 'silent' })];
  expect(planMoves(placed(Array(4).fill('w1')), candidates)).toEqual([]);
  expect(countOf(spread(candidates), 'w1')).toBe(0);
});

test('a partition that is moving counts for its receiver, and is not moved again', () => {
  const moving = { worker: 'w1', isMoving: true };
  expect(planMoves([...placed(['w0', 'w0']), moving], workers(2))).toEqual([]);
  expect(planMoves([moving, moving, moving], workers(2))).toEqual([]);
});

test('from any placement, each partition moves at most once, and owners end within one of their shares', () => {
  const traits = fc.record({
    slots: fc.integer({ min: 1, max: 16 }),
    availability: fc.constantFrom('ready', 'ready', 'leaving'),
    load: fc.nat(5),
    room: fc.integer({ min: 1, max: 3 }),
  });
  const anyOwners = fc.array(fc.option(fc.nat(8).map((at) => `w${at}`)), { minLength: 1, maxLength: 64, size: 'max' });
  fc.assert(
    fc.property(anyOwners, fc.array(traits, { maxLength: 7 }), (before, others) => {
      const candidates = [{}, ...others].map((changes, at) => worker(at, changes));
      const { owners, moved } = settled(before, candidates);
      const ready = candidates.filter(({ availability }) => availability === 'ready');
      const allSlots = ready.reduce((sum, { slots }) => sum + slots, 0);
      expect(owners.every((owner) => ready.some(({ id }) => id === owner))).toBe(true);
      for (const { id, slots } of ready) {
        expect(Math.abs(countOf(owners, id) - (owners.length * slots) / allSlots)).toBeLessThan(1);
      }
      expect(new Set(moved).size).toBe(moved.length);
    }),
    { numRuns: 200, seed: 6 },
  );
});
