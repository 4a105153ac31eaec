/** A decimal that loses digits as a float is refused where no decimal column can keep it. */

import { expect, test } from 'vitest';
import { arrayOf, sourceOf } from '../../src/data/arrow/sources.ts';
import { readBody } from '../../src/data/conversion/read-body.ts';
import { formatNamed } from '../../src/data/formats.ts';
import { ANY_TABLE } from '../../src/data/table-limits.ts';
import { readJsonLines } from '../../src/data/text/json-reader.ts';
import type { GivenTypes } from '../../src/data/text/text-cells.ts';
import { testDirectory } from '../support/test-directory.ts';

async function warningOf(name: string, text: string, asWritten: boolean, types: GivenTypes = {}): Promise<string> {
  const options = { format: formatNamed(name)!, types, asWritten, limits: ANY_TABLE, spoolDir: testDirectory() };
  const { warnings = [] } = await readBody({}, sourceOf(Buffer.from(text)), options, arrayOf);
  return warnings.join();
}

const tablesOf = (text: string): [string, string][] => [
  ['csv', `d\n${text}\n`],
  ['jsonl', `{"d": ${text}}\n`],
  ['jsonl', `{"d":{"e":[${text}]}}\n`],
];

test.each(['1.000000000000000001', '0.123456789012345678', '-99999999999999.99'])(
  '%s is refused only within a list or an object, unless it is kept as written',
  async (text) => {
    await expect(warningOf(...tablesOf(text)[2]!, false)).rejects.toThrow(`"${text}" as ${Number(text)} (line`);
    for (const [format, table] of tablesOf(text)) expect(await warningOf(format, table, true)).toBe('');
    for (const [format, table] of tablesOf(text).slice(0, 2)) expect(await warningOf(format, table, false)).toBe('');
    for (const [format, table] of tablesOf(text).slice(0, 2))
      for (const d of ['float64', 'decimal(38,18)'] as const)
        expect(await warningOf(format, table, false, { d })).toBe('');
  },
);

test.each([
  '0.30000000000000004',
  '0.10000000000000001',
  '1.50000000000000000000',
  '1.000000000000000056e-01',
  '0.10000000000000000555',
  '123456789012345.12',
  '1234567890123456.2',
])('the printed float %s is stored', async (text) => {
  for (const [format, table] of tablesOf(text)) expect(await warningOf(format, table, false)).toBe('');
});

test('digits in a text are no loss, even if the text begins after many rows', async () => {
  expect(await warningOf('jsonl', '{"note":"a: 1.000000000000000001"}\n', false)).toBe('');
  expect(await warningOf('csv', `d\n${'1.000000000000000001\n'.repeat(70_000)}none\n`, false)).toBe('');
});

test.each([true, false])('the advised type keeps the digits, with asWritten %s', async (asWritten) => {
  const text = '{"d":1.000000000000000001}\n';
  const [batch] = await arrayOf(readJsonLines(sourceOf(Buffer.from(text)), { d: 'utf8' }, undefined, { asWritten }));
  expect(batch?.get(0)?.['d']).toBe('1.000000000000000001');
  expect(await warningOf('jsonl', text, asWritten, { d: 'utf8' })).toBe('');
});
