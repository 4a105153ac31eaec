/**
 * Rows that go straight into columns give the batches that their copies give.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { RecordBatch } from 'apache-arrow';
import fc from 'fast-check';
import { afterAll, expect, test } from 'vitest';
import { BATCH_ROWS } from '../../../src/base/limits.ts';
import { MIB } from '../../../src/base/units.ts';
import { arrayOf } from '../../../src/client/whole-reads.ts';
import { readArrowBytes } from '../../../src/data/arrow/arrow-file.ts';
import { writeArrowStream } from '../../../src/data/arrow/arrow-stream.ts';
import { bytesOf, sourceOf } from '../../../src/data/arrow/sources.ts';
import { originalRows } from '../../../src/data/rows/original-rows.ts';
import { type Fidelity, PlainRows } from '../../../src/data/rows/plain-rows.ts';
import { batchesOfRows } from '../../../src/data/rows/row-batches.ts';
import { UniformRows } from '../../../src/data/rows/uniform-rows.ts';
import { RowFile } from '../../../src/worker/jobhost/thread/data/row-file.ts';
import { SEED } from '../../data/arbitrary.ts';

const folder = mkdtempSync(join(tmpdir(), 'polaris-uniform-'));
const path = join(folder, 'segment');
afterAll(() => rmSync(folder, { recursive: true }));

const NUMBERS = fc.oneof(fc.integer(), fc.double(), fc.constantFrom(-0, 2 ** 53, 0.5));
const TEXTS = fc.oneof(
  fc.string({ unit: 'grapheme' }),
  fc.string({ minLength: 35, maxLength: 45 }),
  fc.constant('\ufeffa'),
);
const OTHERS = fc.constantFrom<unknown>(undefined, 7n, '\ud800', new Date(0), [1], { a: 1 }, 1, 'a', true);
const KINDS = fc.constantFrom<fc.Arbitrary<unknown>>(fc.integer(), NUMBERS, TEXTS, fc.boolean(), fc.constant(null));
const NAMES = fc.constantFrom('a', 'b', '0', '', '__proto__', 'constructor', 'é"');

/** Points whose rows mostly have the same keys and types. */
const POINTS = fc.uniqueArray(fc.tuple(NAMES, KINDS), { selector: ([name]) => name, minLength: 1 }).chain((columns) => {
  const cells = columns.map(([name, kind]) => {
    const value = fc.oneof(
      { arbitrary: kind, weight: 100 },
      { arbitrary: fc.constant(null), weight: 15 },
      { arbitrary: OTHERS, weight: 1 },
    );
    return value.map((one): [string, unknown] => [name, one]);
  });
  const usual = fc.tuple(...cells);
  const odd = fc.oneof(
    usual.map((entries) => entries.toReversed()),
    usual.map((entries) => entries.slice(1)),
    usual.map((entries) => [...entries, ['further', 1]]),
  );
  const row = fc.oneof({ arbitrary: usual, weight: 50 }, { arbitrary: odd, weight: 1 }).map(Object.fromEntries);
  const point = fc.record({
    rows: fc.array(row, { maxLength: 3 }),
    isList: fc.boolean(),
    fails: fc.nat(5).map((n) => n === 0),
  });
  return fc.tuple(usual.map(Object.fromEntries), fc.array(point, { maxLength: 20, size: 'max' }));
});

const streamOf = (batches: Iterable<RecordBatch>) => bytesOf(writeArrowStream(sourceOf(...batches)));
const batchesIn = async (file: RowFile) => arrayOf((await readArrowBytes(file.end(0) ?? readFileSync(path))).batches());

/** Emits a row or a list as a task does. Returns whether it needed no copy. */
function emit(file: RowFile, row: object, fidelity: Fidelity, point: number): boolean {
  const work = { start: point, end: point + 1 };
  if (file.addUniform(row, fidelity, work, Number.POSITIVE_INFINITY) !== null) return true;
  file.add(new PlainRows(row, fidelity), work);
  return false;
}

test('a file has the bytes that the copies of its rows give', async () => {
  let directCount = 0;
  let directLists = 0;
  const fidelities = fc.constantFrom<Fidelity>('columns', 'result', 'originals');
  const property = fc.asyncProperty(POINTS, fidelities, async ([first, points], fidelity) => {
    const file = new RowFile(path, undefined, MIB);
    const kept = [first];
    emit(file, first, fidelity, 0);
    for (const [at, { rows, isList, fails }] of points.entries()) {
      const mark = file.mark();
      if (isList) directLists += Number(emit(file, rows, fidelity, at + 1));
      else directCount += rows.filter((row) => emit(file, row, fidelity, at + 1)).length;
      if (fails) file.rewind(mark);
      else kept.push(...rows);
    }
    const copies = new PlainRows(kept, fidelity);
    expect(file.bytes).toBe(copies.bytes);
    const batches = await batchesIn(file);
    expect(await streamOf(batches)).toEqual(await streamOf(batchesOfRows(() => [copies])));
  });
  await fc.assert(property, { seed: SEED, numRuns: 500 });
  expect(directCount).toBeGreaterThan(1_000);
  expect(directLists).toBeGreaterThan(300);
});

test.each([
  ['many rows', 2 * BATCH_ROWS + 5, 1],
  ['long rows', 200, 60_000],
])('%s are cut into the batches that their copies give', async (_name, count, length) => {
  const rows = Array.from({ length: count }, (_, id) => ({
    id,
    text: id % 7 === 0 ? null : `${id}é`.padEnd(length),
    isOdd: id > count - 3 ? null : id % 2 === 1,
  }));
  const copies = new PlainRows(rows, 'originals');
  const uniform = new UniformRows(copies.keys[0]!);
  expect(uniform.addRows(copies)).toBe(true);
  const batches = [...uniform.batches()];
  expect(batches.length).toBeGreaterThan(2);
  expect(Buffer.from(await streamOf(batches)).equals(await streamOf(batchesOfRows(() => [copies])))).toBe(true);
});

test('an output in the memory of the one before it has none of its values or types', async () => {
  const rowsOf = (cells: (id: number) => object) => Array.from({ length: 2 * BATCH_ROWS }, (_, id) => cells(id));
  const outputs = [
    rowsOf((id) => ({ a: id, b: `text ${id}`, c: true })),
    rowsOf((id) => ({ a: id < 9 ? null : `é${id}`, b: id < 5 ? null : id / 2, c: null })),
    rowsOf((id) => ({ a: id < 7 ? null : id, b: id < 3 ? null : 'x', c: id % 2 === 0 })).slice(0, 100),
  ];
  const used = new Set<UniformRows>();
  for (const rows of outputs) {
    const copies = new PlainRows(rows, 'result');
    const uniform = UniformRows.open(copies.keys[0]!);
    for (const row of rows) expect(uniform.addGiven(row, false, MIB)).not.toBeNull();
    const stream = Buffer.from(await streamOf(uniform.batches()));
    expect(stream.equals(await streamOf(batchesOfRows(() => [copies])))).toBe(true);
    used.add(uniform);
    uniform.release();
  }
  expect(used.size).toBe(1);
  expect(used.has(UniformRows.open(['a', 'b']))).toBe(false);
});

test('a row that is changed after its emit is stored as it was', async () => {
  const file = new RowFile(path, undefined, MIB);
  const row = { id: 0 };
  for (; row.id < 3; row.id++) expect(emit(file, row, 'originals', row.id)).toBe(row.id > 0);
  expect((await batchesIn(file)).flatMap(originalRows)).toEqual([{ id: 0 }, { id: 1 }, { id: 2 }]);
});

test.each([
  ['without a prototype', Object.assign(Object.create(null), { id: 1 })],
  ['with inherited keys', Object.create({ id: 1 })],
  ['with a hidden toJSON', Object.defineProperty({ id: 1 }, 'toJSON', { value: () => ({ id: 2 }) })],
])('an object %s needs a copy', (_name, row) => {
  const file = new RowFile(path, undefined, MIB);
  emit(file, { id: 0 }, 'originals', 0);
  expect(file.addUniform(row, 'originals', { start: 1, end: 2 }, MIB)).toBeNull();
});
