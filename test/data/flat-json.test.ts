/** JSON lines that are scanned into columns give the bytes, the warnings and the errors that parsed ones give. */
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { writeArrowStream } from '../../src/data/arrow/arrow-stream.ts';
import { withKeyLists } from '../../src/data/rows/key-lists.ts';
import type { Reading } from '../../src/data/text/as-written.ts';
import { scanFlatLines } from '../../src/data/text/flat-json.ts';
import { readJsonLines } from '../../src/data/text/json-reader.ts';
import { INFER_ROWS_MAX } from '../../src/data/text/row-chunks.ts';
import type { GivenTypes } from '../../src/data/text/text-cells.ts';
import { bytesOfAll, SEED } from './arbitrary.ts';

vi.mock('../../src/data/text/flat-json.ts', { spy: true });

const INTEGERS = ['0', '7', '-12', '100', '4294967296', '-123456789012345', '9007199254740993', '-9223372036854775808'];
const FLOATS = ['1.5', '-0.25', '0', '10', '0.000001', '1e-7', '0.30000000000000004', '1e+21', '9007199254740991'];
const SPELLED = ['1.50', '10.0', '-0', '-0.0', '1E3', '0.0000001', '0.10000000000000001', '3', '1e999'];
const TEXTS = ['"a"', '""', '"é😀"', '"\\u00e9\\n\\"\\\\\\/"', '"\\ud83d\\ude00 \\ud800"', '"a, b}"', '"5"', '"NaN"'];
const INVALID = [
  '01',
  '1.',
  '.5',
  '-',
  '+1',
  '1e',
  'nul',
  'truer',
  'fals',
  '"\t"',
  '"\\x"',
  '"\\',
  '"a',
  '',
  '1 2',
  '1\0',
];
const LARGE = ['9223372036854775808', '0.12345678901234567891', '123456789012345678901234567890', '"1234567890123456"'];
const KINDS = [INTEGERS, FLOATS, SPELLED, TEXTS, ['true', 'false'], ['null']];
const ANY = [...KINDS.flat(), ...INVALID, ...LARGE, 'NaN', '[1]', '{"a":1}'];
const KEYS = ['"a"', '"ab"', '"2024"', '"__proto__"', '"é\\""'];
const READINGS: readonly Reading[] = [
  {},
  { marksValues: true },
  { marksValues: true, asWritten: true },
  { marksValues: true, asWritten: true, isReadOnce: true },
  { isAppend: true },
];

async function outcomeOf(first: string, later: readonly string[], reading: Reading, types: GivenTypes = {}) {
  // The reader defers rows once it has seen the end of the first batch.
  async function* source() {
    yield Buffer.from(`${first}\n`.repeat(INFER_ROWS_MAX + 1));
    yield Buffer.from(later.join('\n'));
  }
  const notes: unknown[] = [];
  const note = (one: unknown) => notes.push(one);
  try {
    const batches = readJsonLines(
      source(),
      types,
      undefined,
      { ...reading, onMissingKeys: note, onWarnings: note },
      withKeyLists,
    );
    return { notes, bytes: Buffer.from(await bytesOfAll(writeArrowStream(batches))).toString('latin1') };
  } catch (thrown) {
    return { error: `${(thrown as Error).constructor.name} ${thrown}` };
  }
}

/** Returns whether the later lines were scanned. */
async function isScanned(...args: Parameters<typeof outcomeOf>): Promise<boolean> {
  const scan = vi.mocked(scanFlatLines);
  try {
    const outcome = await outcomeOf(...args);
    const hasScanned = scan.mock.results.some(({ value }) => value !== null);
    scan.mockReturnValue(null);
    if (hasScanned) expect(outcome, args[1].join('\n')).toEqual(await outcomeOf(...args));
    return hasScanned;
  } finally {
    scan.mockReset();
  }
}

test.each([{}, { asWritten: true }])(
  'each value in each kind of column is read as if it were parsed: %j',
  async (reading) => {
    const scanned: string[] = [];
    for (const [first] of KINDS) {
      for (const value of ANY)
        if (await isScanned(`{"a":${first}}`, [`{"a":${value}}`], reading)) scanned.push(`${first} ${value}`);
    }
    const usual = [INTEGERS, FLOATS, SPELLED, TEXTS].flatMap((kind) => kind.map((value) => `${kind[0]} ${value}`));
    expect(usual.filter((pair) => !scanned.includes(pair))).toEqual([]);
  },
);

test.each([
  ['{"a":1,"a":2}', false],
  ['{"a":1,"c":2}', false],
  ['{"a":1,}', false],
  ['{"a":1} x', false],
  ['{"a":1', false],
  ['{"a" 1}', false],
  ['[{"a":1}]', false],
  ['{"\\u0061":1}', false],
  [' { "b" : "x" ,\t"a":1 }\r', true],
  ['{"b":null}', true],
])('the line %j is scanned: %s', async (line, expected) => {
  expect(await isScanned('{"a":1,"b":"x"}', [line, ''], {})).toBe(expected);
});

test('rows with nulls, missing keys and any order are read as if they were parsed', async () => {
  const columns = fc.uniqueArray(fc.tuple(fc.constantFrom(...KEYS), fc.constantFrom(...KINDS)), {
    selector: ([key]) => key,
    minLength: 1,
  });
  const files = columns.chain((all) => {
    const fields = fc.tuple(
      ...all.map(([key, kind]) => fc.constantFrom(...kind, 'null').map((one) => `${key}: ${one}`)),
    );
    const line = fields.chain((whole) => fc.oneof(fc.constant(whole), fc.shuffledSubarray(whole, { minLength: 1 })));
    const lines = fc.array(
      fc.option(
        line.map((some) => `{${some}}`),
        { nil: '' },
      ),
      { minLength: 1 },
    );
    return fc.tuple(fc.constant(`{${all.map(([key, kind]) => `${key}:${kind[0]}`)}}`), lines);
  });
  const given = fc.constantFrom<GivenTypes>({}, {}, {}, { a: 'float64' }, { a: 'utf8' }, { ab: 'int64' });
  let count = 0;
  const property = fc.asyncProperty(
    files,
    fc.constantFrom(...READINGS),
    given,
    async ([first, later], reading, types) => {
      if (await isScanned(first, later, reading, types)) count++;
    },
  );
  await fc.assert(property, { seed: SEED, numRuns: 60 });
  expect(count).toBeGreaterThan(30);
});
