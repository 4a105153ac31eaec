/**
 * fencedPoints: the remaining points of a task.
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { MemorySink } from '../../../src/jobtype/sinks/memory.ts';
import { fencedPoints } from '../../../src/jobtype/sinks/task.ts';

const POINTS = 20;

test('yields the points that the sink does not have, and acknowledges all of them', async () => {
  const ranges = fc.uniqueArray(fc.nat({ max: POINTS - 1 }));
  await fc.assert(
    fc.asyncProperty(ranges, async (before) => {
      const sink = new MemorySink<number>();
      for (const [at, point] of before.entries()) {
        await (await sink.open({ start: point, end: point + 1 }, at + 1)).push(point, point);
      }
      const requested: number[] = [];
      async function* points(): AsyncGenerator<number> {
        for (let point = 0; point < POINTS; point++) {
          requested.push(point);
          yield point;
        }
      }
      const fenced = await sink.open({ start: 0, end: POINTS }, before.length + 1);
      for await (const point of fencedPoints({ points }, fenced)) {
        expect(await fenced.push(point, point)).toBe('pushed');
      }
      expect(requested).toEqual(Array.from({ length: POINTS }, (_, point) => point));
      expect(sink.effects.map(({ point }) => point).sort((ended, right) => ended - right)).toEqual(requested);
    }),
  );
});

test('leaving the loop early does not acknowledge the last point', async () => {
  let ended = false;
  async function* points(): AsyncGenerator<number> {
    try {
      yield 0;
      yield 1;
    } finally {
      ended = true;
    }
  }
  const fenced = await new MemorySink<number>().open({ start: 0, end: 2 }, 1);
  for await (const point of fencedPoints({ points }, fenced)) {
    expect(point).toBe(0);
    break;
  }
  expect(ended).toBe(true);
});
