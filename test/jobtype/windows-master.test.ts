/**
 * The Master of `windows`: its result has each window once, with rows or partial windows as outputs, and with a new
 * Master after every output.
 */
import { inspect } from 'node:util';
import { tableFromArrays } from 'apache-arrow';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { droppedRowsOf, hasLostRows, markStreamReader } from '../../src/base/tables/dropped-rows.ts';
import { cellReader } from '../../src/data/windows/window-columns.ts';
import { tumbling, type WindowsSpec } from '../../src/data/windows/window-spec.ts';
import { exportedType } from '../../src/jobtype/exported-type.ts';
import { windows } from '../../src/jobtype/windows-master.ts';
import { expectedResult, type WindowCells } from '../data/windows/oracle.ts';
import {
  AGGREGATES,
  arbitraryRows,
  arbitrarySpec,
  batchOf,
  bytesOf,
  roundTrip,
  SCHEMA,
  splitAt,
  type TestRow,
} from '../data/windows/rows.ts';
import { runsOfTier } from '../support/tiers.ts';

const SPEC: WindowsSpec = { time: 'at', keys: ['product'], window: tumbling(10), aggregates: AGGREGATES };

/** The result of collecting these pieces, each with a new Master. */
async function resultOf(
  spec: WindowsSpec,
  pieces: readonly TestRow[][],
  areEncoded: boolean,
  readsStream = false,
): Promise<WindowCells[]> {
  const { Master, partial } = windows(spec);
  const create = () => {
    const created = new Master();
    if (readsStream) markStreamReader(created);
    return created;
  };
  let master = create();
  for (const piece of pieces) {
    const rows = batchOf(piece);
    await master.collect(roundTrip(areEncoded ? await partial(rows) : rows));
    const successor = create();
    await successor.restore((await master.state()).map(roundTrip));
    master = successor;
  }
  return (await master.finish()).flatMap((batch) => {
    const read = batch.schema.fields.map(({ name }, at) => ({ name, cell: cellReader(batch.getChildAt(at)!) }));
    return Array.from({ length: batch.numRows }, (_, row) =>
      Object.fromEntries(read.map(({ name, cell }) => [name, cell(row)])),
    );
  });
}

/** The windows after each update has replaced the earlier version of its window. */
function lastUpdates(spec: WindowsSpec, emitted: readonly WindowCells[]): WindowCells[] {
  const places = new Map<string, WindowCells>();
  for (const [number, window] of emitted.entries()) {
    const names = ['window_start', 'window_end', ...(spec.keys ?? [])];
    const place = names.map((name) => `${typeof window[name]} ${window[name]}`).join('\n');
    places.set(window['alone'] === true ? `alone ${number}` : place, window);
  }
  return [...places.values()];
}

/** The window of a result row that has no late row. */
function windowIn(row: WindowCells): WindowCells {
  const { aside, ...rest } = row;
  const columns = Object.entries(rest).filter(([name]) => !name.startsWith('row.'));
  if (aside !== undefined) expect(columns.length + 1 + SCHEMA.fields.length).toBe(Object.keys(row).length);
  for (const { name } of SCHEMA.fields) expect(row[`row.${name}`] ?? null).toBe(null);
  return Object.fromEntries(columns);
}

/** The late row of a result row that has no window. */
function lateRowIn(result: WindowCells): object {
  for (const [name, cell] of Object.entries(result)) {
    if (name !== 'aside' && !name.startsWith('row.')) expect(cell).toBe(null);
  }
  const row = Object.fromEntries(SCHEMA.fields.map(({ name }) => [name, result[`row.${name}`]]));
  return { ...row, at: typeof row['at'] === 'bigint' ? Number(row['at']) : null };
}

describe('windows of a job', () => {
  const places = fc.array(fc.nat({ max: 1_000 }), { maxLength: 6 });
  test('over a stream equal those of one loop, however the rows are split and whichever Master collects them', async () => {
    await fc.assert(
      fc.asyncProperty(arbitrarySpec, arbitraryRows, places, fc.boolean(), async (spec, rows, at, encodes) => {
        const { late, ...byDefault } = spec;
        const found = await resultOf(
          late === 'drop' ? byDefault : spec,
          splitAt(rows, at),
          encodes && late === 'drop',
          true,
        );
        const { emitted, lateRows } = expectedResult(spec, rows);
        expect(found.filter((row) => row['aside'] !== true).map(windowIn)).toEqual(lastUpdates(spec, emitted));
        expect(found.filter((row) => row['aside'] === true).map(lateRowIn)).toEqual(lateRows);
      }),
      { seed: 20_261_121, numRuns: runsOfTier(60) },
    );
  });

  test('over a fixed input have every row, as if no lateness were too much', async () => {
    const sorted = (found: readonly WindowCells[]) => found.map((window) => inspect(window)).sort();
    await fc.assert(
      fc.asyncProperty(
        arbitrarySpec,
        arbitraryRows,
        places,
        fc.boolean(),
        async ({ late: _, ...spec }, all, at, encodes) => {
          const rows = all.filter((row) => row.at !== null);
          const { emitted } = expectedResult({ ...spec, late: 'drop', allowedLatenessMs: 1e17 }, rows);
          expect(sorted(await resultOf(spec, splitAt(rows, at), encodes))).toEqual(sorted(lastUpdates(spec, emitted)));
        },
      ),
      { seed: 20_270_105, numRuns: runsOfTier(60) },
    );
  });

  const COUNTS: WindowsSpec = { ...SPEC, aggregates: [{ fn: 'count', as: 'rows' }] };
  const rowsAt = (...times: (number | null)[]) =>
    times.map((at): TestRow => ({ at, product: 'tea', shop: 0, amount: 1n, price: null }));
  const countsOf = async (spec: WindowsSpec, ...times: (number | null)[]) => {
    const pieces = times.map((at) => rowsAt(at));
    return (await resultOf(spec, pieces, false)).map((window) => Number(window['rows']));
  };

  test('over a fixed input drop a late row only if `late` says so', async () => {
    expect(await countsOf(COUNTS, 1, 25, 2)).toEqual([2, 1]);
    expect(await countsOf({ ...COUNTS, late: 'drop' }, 1, 25, 2)).toEqual([1, 1]);
  });

  test('close the oldest at the limit, and refuse only a row for a closed one', async () => {
    const spec = { ...COUNTS, openMax: 3 };
    expect(await countsOf(spec, 1, 11, 21, 2, 31, 41, 22)).toEqual([2, 1, 2, 1, 1]);
    await expect(countsOf(spec, 1, 11, 21, 31, 2)).rejects.toMatchObject({
      code: 'TOO_MANY_WINDOWS',
      message: expect.stringContaining('sort the rows by time'),
    });
  });

  test('never start a window again that a state has closed by its watermark', async () => {
    const [first, second] = [new (windows({ ...COUNTS, late: 'drop' }).Master)(), new (windows(COUNTS).Master)()];
    await first.collect(batchOf(rowsAt(1, 25)));
    await second.restore(await first.state());
    await second.collect(batchOf(rowsAt(35, 26)));
    await expect(second.collect(batchOf(rowsAt(2)))).rejects.toMatchObject({ code: 'TOO_MANY_WINDOWS' });
  });

  test('over a fixed input refuse a row without a time, unless it is kept aside', async () => {
    for (const late of [{}, { late: 'drop' }, { late: 'fire' }] as const)
      await expect(countsOf({ ...COUNTS, ...late }, 1, null)).rejects.toThrow('no valid time in the column "at"');
    expect(await resultOf({ ...COUNTS, late: 'side' }, [rowsAt(1, null)], false)).toMatchObject([
      { aside: false },
      { aside: true },
    ]);
  });

  test('over a stream have lost a row without a time, but not a late one', async () => {
    const master = new (windows(COUNTS).Master)();
    markStreamReader(master);
    await master.collect(batchOf(rowsAt(25, 1)));
    expect(droppedRowsOf(master)).toEqual({ late: 1, untimed: 0 });
    expect(hasLostRows(droppedRowsOf(master))).toBe(false);
    await master.collect(batchOf(rowsAt(null)));
    expect(hasLostRows(droppedRowsOf(master))).toBe(true);
  });

  test('of a job without outputs have no result and no state', async () => {
    const master = new (windows(SPEC).Master)();
    expect(await master.state()).toEqual([]);
    expect(await master.finish()).toEqual([]);
  });

  test('continue from a state of many batches', async () => {
    const { Master } = windows({
      ...SPEC,
      aggregates: [{ fn: 'count', as: 'rows' }],
      allowedLatenessMs: 90_000,
      late: 'drop',
    });
    // Each row opens a window, so both the open and the closed windows need more than one batch.
    const rows = Array.from({ length: 9_500 }, (_, row): TestRow => {
      return { at: row * 10, product: 'tea', shop: 0, amount: BigInt(row), price: null };
    });
    const [first, second] = [new Master(), new Master()];
    await first.collect(batchOf(rows));
    const state = await first.state();
    expect(state.length).toBeGreaterThan(4);
    await second.restore(state.map(roundTrip));
    for (const master of [first, second]) await master.collect(batchOf([{ ...rows[0]!, at: 95_000 }]));
    const [original, restored] = [await first.finish(), await second.finish()];
    expect(restored.map(bytesOf)).toEqual(original.map(bytesOf));
    expect(restored.reduce((count, batch) => count + batch.numRows, 0)).toBe(9_501);
  });

  test('are collected in order, by a class that is recognized as a Master', () => {
    const { Master } = windows(SPEC);
    const client = class {
      async work(): Promise<void> {}
    };
    const { master } = exportedType({ Client: client, Turnover: Master });
    expect(master).toBe(Master);
    expect(new Master().ordered).toBe(true);
  });

  test('reject a specification with two columns of the same name at the first batch', async () => {
    const aggregates = [{ fn: 'count', as: 'row.shop' }] as const;
    const { Master } = windows({ ...SPEC, aggregates, late: 'side' });
    const refusal = { code: 'BAD_WINDOWS', message: expect.stringContaining('two columns "row.shop"') };
    await expect(new Master().collect(batchOf([]))).rejects.toMatchObject(refusal);
  });

  test('reject a state or partial windows of another specification', async () => {
    const [batch] = tableFromArrays({ polaris_part: ['open'], other: ['?'] }).batches;
    await expect(new (windows(SPEC).Master)().restore([batch!])).rejects.toMatchObject({ code: 'BAD_WINDOWS' });
    const other = windows({ ...SPEC, window: tumbling(11) });
    const encoded = await other.partial(batchOf([]));
    await expect(new (windows(SPEC).Master)().collect(encoded)).rejects.toMatchObject({ code: 'BAD_WINDOWS' });
  });
});
