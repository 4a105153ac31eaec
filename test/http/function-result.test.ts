/** The result of a function beside its input. */
import { tableFromArrays } from 'apache-arrow';
import { expect, test } from 'vitest';
import { ReplacementSurvey } from '../../src/data/rows/replaced-column.ts';
import { writeCsv } from '../../src/data/text/csv-writer.ts';
import type { JobInput } from '../../src/http/results/job-input.ts';
import { shapeOf } from '../../src/http/results/result-shape.ts';
import { withInput } from '../../src/http/results/with-input.ts';
import type { JobSpec } from '../../src/state/model/job-types.ts';
import { bytesOfAll } from '../data/arbitrary.ts';

const batchOf = (columns: Record<string, number[]>) =>
  tableFromArrays(Object.fromEntries(Object.entries(columns).map(([name, all]) => [name, Int32Array.from(all)])))
    .batches[0]!;

test('calls in chunks with each have one result row per point', () => {
  const spec = { name: 'http', metadata: '{"chunk": 5, "each": "data", "result": {}}', input: {}, code: null };
  expect(shapeOf(spec as unknown as JobSpec, true).pairing).toEqual({ isChunked: false, hidden: ['point', 'status'] });
});

test.each([
  ['function', 'a,b,c\n20,4,7\n'],
  ['python', 'a,b,c\n20,4,7\n'],
  ['type', 'a,b,c,result_a\n2,4,7,20\n'],
])('a result column of a %s that the input also has', async (kind, csv) => {
  const { pairing } = shapeOf({ name: './f', metadata: '{}', input: {}, code: { kind } } as JobSpec, true);
  const input = { batchWith: async () => ({ start: 0, batch: batchOf({ a: [1, 2], b: [3, 4] }) }) };
  async function* rows() {
    yield { batch: batchOf({ c: [7], a: [20] }), points: [{ start: 1, end: 2 }] };
  }
  const paired = withInput(rows(), input as unknown as JobInput, pairing!, async () => new ReplacementSurvey([]));
  expect(Buffer.from(await bytesOfAll(writeCsv(paired))).toString()).toBe(csv);
});
