import { expect, test } from 'vitest';
import { type CallContext, CallPlan } from '../../../jobs/http/calls.ts';
import { contentOf } from '../../../jobs/http/fields.ts';
import { itemsOf } from '../../../jobs/http/items.ts';
import type { HttpMetadata } from '../../../jobs/http/metadata.ts';
import type { Json } from '../../../src/base/types.ts';

const planOf = (body: Json) =>
  new CallPlan({ url: 'http://models/', chunk: 2, body }, { job: 'j', headers: {} } as CallContext);

test('a chunk repeats the outermost item that names a row', () => {
  const plan = planOf({ requests: [{ at: '{point}', parts: [{ text: '{row.text}' }] }] });
  const rows = ['a', 'b"'].map((text) => ({
    value: () => JSON.stringify(text),
    object: () => JSON.stringify({ text }),
  }));
  expect(JSON.parse(String(plan.call({ start: 4, end: 6 }, rows, () => '').body))).toEqual({
    requests: [
      { at: 4, parts: [{ text: 'a' }] },
      { at: 5, parts: [{ text: 'b"' }] },
    ],
  });
});

test.each<[Json, string]>([
  ['{rows}', '{"id":7}\n{"id":8}\n'],
  [[[{ put: '{row.id}' }, { at: '{point}' }]], '{"put":7}\n{"at":0}\n{"put":8}\n{"at":1}\n'],
  [[['{row.id}', 'a']], '[7,"a"]\n[8,"a"]\n'],
])('the list %j is sent as JSON lines if its type says so', (body, lines) => {
  const metadata = { url: 'http://search/', chunk: 2, body, headers: { 'Content-Type': 'application/x-ndjson' } };
  const plan = new CallPlan(metadata, { job: 'j', headers: {} } as CallContext);
  const rows = [7, 8].map((id) => ({ value: () => `${id}`, object: () => `{"id":${id}}` }));
  expect(String(plan.call({ start: 0, end: 2 }, rows, () => '').body)).toBe(lines);
});

test('a chunk refuses a column outside such an item', () => {
  expect(() => planOf({ texts: ['{row.text}', 'x'] })).toThrow('has no value in a chunk');
});

test.each<[Json, readonly Json[], NonNullable<HttpMetadata['match']>]>([
  [{ custom_id: 'r-{row.id}' }, [{ custom_id: 'r-8' }, { custom_id: 'r-7' }], 'custom_id'],
  [{ id: '{point}', text: '{row.text}' }, [{ id: 1 }, { id: 0 }], { row: 'point', answer: 'id' }],
  [{ id: '{row.text}', ref_id: '{row.id}' }, [{ ref_id: 8 }, { ref_id: 7 }], { row: 'id', answer: 'ref_id' }],
])('answers to the items %j in another order fail, or find their rows with match', (item, answers, match) => {
  const rows = [7, 8].map((id) => {
    const row: Record<string, Json> = { id, text: `text ${id}` };
    return { value: (column: string) => JSON.stringify(row[column]), object: () => JSON.stringify(row) };
  });
  const read = (fields: Pick<HttpMetadata, 'match'>) => {
    const metadata = { url: 'http://crm/', chunk: 2, body: [item], each: '.', result: 'body', ...fields } as const;
    const plan = new CallPlan(metadata, { job: 'j', headers: {} } as CallContext);
    const reading = { each: '.', metadata, plan, mask: String, isMultiStatus: false };
    return itemsOf(contentOf(JSON.stringify(answers)), { start: 0, end: 2 }, rows, reading);
  };
  expect(read({})).toContain('in another order');
  expect(read({ match })).toMatchObject(answers.toReversed().map((answer) => ({ text: JSON.stringify(answer) })));
});

test('a form in brackets nests its template, and never a cell', () => {
  const send = (body: Json, cell: Json) =>
    new CallPlan({ url: 'http://pay/', form: 'brackets', body }, { job: 'j', headers: {} } as CallContext).call(
      { start: 0, end: 1 },
      [{ value: () => JSON.stringify(cell), object: () => '{}' }],
      () => '',
    );
  const { headers, body } = send({ items: [{ price: 7, note: '{row.x}' }] }, { a: '&b=' });
  expect(headers['content-type']).toBe('application/x-www-form-urlencoded');
  expect([...new URLSearchParams(String(body))]).toEqual([
    ['items[0][price]', '7'],
    ['items[0][note]', '{"a":"&b="}'],
  ]);
  expect(() => send({ metadata: { '{row.x}': 1 } }, 'a][b')).toThrow('has a bracket');
});
