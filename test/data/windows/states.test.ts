/**
 * Saved states of windows, and partial windows.
 */
import { describe, expect, test } from 'vitest';
import { buildBatch, type Cell, cellReader } from '../../../src/data/windows/window-columns.ts';
import { session, sliding, tumbling } from '../../../src/data/windows/window-spec.ts';
import { createPartialWindows, createWindows, restoreWindows } from '../../../src/data/windows/windows.ts';
import { bytesOf } from './rows.ts';
import { batchOf, cells, emittedFrom, expectRefusal, PLAIN, specOf } from './tables.ts';

describe('states', () => {
  test('saving requires that emitted windows and late rows were fetched', () => {
    const windows = createWindows(specOf({ late: 'side' }), PLAIN);
    windows.add(
      batchOf(PLAIN, [
        [5, 1],
        [15, 2],
        [5, 3],
      ]),
    );
    expectRefusal('BAD_WINDOWS', /call advance\(\) and late\(\) first/, () => windows.save());
    windows.advance();
    expectRefusal('BAD_WINDOWS', /call advance\(\) and late\(\) first/, () => windows.save());
    windows.late();
    expect(() => windows.save()).not.toThrow();
  });

  test('a state can be restored with an equivalent specification only', () => {
    const windows = createWindows(specOf({ window: tumbling(10, 3) }), PLAIN);
    windows.add(batchOf(PLAIN, [[5, 1]]));
    const state = windows.save();
    for (const window of [tumbling(10, -7), sliding(10, 10, 13)]) {
      const restored = restoreWindows(specOf({ window }), PLAIN, state);
      expect(bytesOf(restored.save())).toBe(bytesOf(state));
    }
    for (const changes of [{ window: tumbling(10) }, { allowedLatenessMs: 1 }, { late: 'side' as const }]) {
      expectRefusal('BAD_WINDOWS', /another specification/, () => restoreWindows(specOf(changes), PLAIN, state));
    }
    const aggregates = [{ fn: 'max' as const, column: 'value', as: 'sum' }];
    expectRefusal('BAD_WINDOWS', /other columns/, () => restoreWindows(specOf({ aggregates }), PLAIN, state));
  });

  test('an invalid state is refused', () => {
    const windows = createWindows(specOf(), PLAIN);
    windows.add(batchOf(PLAIN, [[5, 1]]));
    const state = windows.save();
    expectRefusal('BAD_WINDOWS', /other columns/, () => restoreWindows(specOf(), PLAIN, batchOf(PLAIN, [])));
    expectRefusal('BAD_WINDOWS', /is damaged/, () => restoreWindows(specOf(), PLAIN, state.slice(0, 0)));
    expectRefusal('BAD_WINDOWS', /is damaged/, () => restoreWindows(specOf(), PLAIN, state.slice(1, 2)));
    const header = String(cellReader(state.getChildAt(0)!)(0));
    const changed = (text: string) => buildBatch(state.schema, [[text]]);
    expectRefusal('BAD_WINDOWS', /another version/, () =>
      restoreWindows(specOf(), PLAIN, changed(header.replace('[1,', '[2,'))),
    );
    expectRefusal('BAD_WINDOWS', /is damaged/, () =>
      restoreWindows(specOf(), PLAIN, changed(header.replace(',false,', ',0,'))),
    );
    expectRefusal('BAD_WINDOWS', /is damaged/, () => restoreWindows(specOf(), PLAIN, changed('{}')));
  });

  test('partial windows emit nothing and do not support "side", and only their states can be merged', () => {
    expectRefusal('BAD_WINDOWS', /late "drop" only, not "side"/, () =>
      createPartialWindows(specOf({ late: 'side' }), PLAIN),
    );
    const partial = createPartialWindows(specOf(), PLAIN);
    expectRefusal('BAD_WINDOWS', /emit nothing/, () => partial.advance());
    expectRefusal('BAD_WINDOWS', /emit nothing/, () => partial.close());
    const complete = createWindows(specOf(), PLAIN);
    expectRefusal('BAD_WINDOWS', /only the state of partial windows/, () =>
      createWindows(specOf(), PLAIN).merge(complete.save()),
    );
    expect(bytesOf(restoreWindows(specOf(), PLAIN, partial.save()).save())).toBe(bytesOf(partial.save()));
  });

  test('a partial keeps the rows of a session separate, since some may turn out to be too late', () => {
    const spec = specOf({ window: session(10) });
    const rows: Cell[][][] = [
      [[100, 1]],
      [
        [88, 2],
        [95, 4],
      ],
    ];
    const merged = createWindows(spec, PLAIN);
    for (const part of rows) {
      const partial = createPartialWindows(spec, PLAIN);
      partial.add(batchOf(PLAIN, part));
      merged.merge(partial.save());
    }
    expect(merged.counts.late).toBe(1);
    expect(cells(merged.close())).toEqual([[95n, 110n, 5n, false]]);
    expect(emittedFrom(spec, PLAIN, rows.flat())).toEqual([[95n, 110n, 5n, false]]);
  });
});
