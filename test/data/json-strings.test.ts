/** Long strings of JSON lines are copied as bytes, and give what parsing and writing them would. */
import { Field, Schema, Utf8 } from 'apache-arrow';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { batchOf, dataOf } from '../../src/data/arrow/column-builder.ts';
import { bytesOf, sourceOf } from '../../src/data/arrow/sources.ts';
import { withShortEscapes } from '../../src/data/text/json-escapes.ts';
import { missingKeys, readJsonLines } from '../../src/data/text/json-reader.ts';
import { decodedLength, escaped, LONG_STRING_BYTES, splitLongStrings } from '../../src/data/text/json-strings.ts';
import { writeJsonLines } from '../../src/data/text/json-writer.ts';
import { INFER_ROWS_MAX } from '../../src/data/text/row-chunks.ts';
import { batchesOf, collect, inPieces, SEED, valuesOfAll } from './arbitrary.ts';

const LONG = 'x'.repeat(LONG_STRING_BYTES + 1);
const signs = fc.constantFrom('a', ' ', '"', '\\', '\n', '\0', '\x1f', '\x7f', 'u', 'é', '€', '😀', '{', ':', ']');
const longTexts = fc
  .tuple(fc.array(signs, { maxLength: 3 }), fc.nat(LONG.length), fc.array(signs, { maxLength: 3 }))
  .map(([some, at, more]) => LONG.slice(0, at) + some.join('') + LONG.slice(at) + more.join(''));
const inAscii = (json: string) =>
  json.replace(/[^\0-\x7f]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** The values of these lines, after so many rows like `first` that the columns are known. */
async function readLate(first: string, ...lines: string[]) {
  const text = `${first}\n`.repeat(INFER_ROWS_MAX + 200) + lines.join('\n');
  const batches = await collect(readJsonLines(inPieces(Buffer.from(text), 500), {}, undefined, { asWritten: true }));
  return (await valuesOfAll(batchesOf(...batches))).map((column) => column.slice(INFER_ROWS_MAX + 200));
}

test('a text is escaped and measured as its string would be', () => {
  const property = fc.property(longTexts, (text) => {
    expect(`"${Buffer.from(escaped(Buffer.from(text)))}"`).toBe(JSON.stringify(text));
    expect(decodedLength(Buffer.from(text))).toBe(text.length);
  });
  fc.assert(property, { seed: SEED, numRuns: 500 });
});

test('each byte at each place of a word is escaped as by JSON, and no result is overwritten', () => {
  const texts = Array.from({ length: 256 }, (_, byte) => String.fromCharCode(byte)).flatMap((sign) =>
    [0, 1, 2, 3].flatMap((at) => [sign, `\\${sign}`, sign + LONG].map((rest) => 'x'.repeat(at) + rest)),
  );
  const results = texts.map((text) => withShortEscapes(Buffer.from(text, 'latin1')));
  const written = texts.map((text) => JSON.stringify(text).slice(1, -1));
  expect(results.map((bytes) => bytes?.toString('latin1') ?? null)).toEqual(
    written.map((json) => (json.includes('\\u00') ? null : json)),
  );
});

test('the rest of an object and its long strings are the object', () => {
  const property = fc.property(longTexts, longTexts, fc.boolean(), (key, text, isAscii) => {
    const object = { before: [text], [key]: text, nested: { text }, kept: text, id: 1 };
    const json = JSON.stringify(object, null, 1);
    const split = splitLongStrings(Buffer.from(isAscii ? inAscii(json) : json), (name) => name !== 'kept');
    expect(JSON.parse(split!.rest)).toEqual({ ...object, [key]: '' });
    expect([...split!.strings].map(([name, value]) => [name, Buffer.from(value).toString()])).toEqual([[key, text]]);
    expect(split!.keyCount).toBe(5);
  });
  fc.assert(property, { seed: SEED, numRuns: 500 });
});

test('long texts are read and written again unchanged', async () => {
  const texts = [...fc.sample(longTexts, { seed: SEED, numRuns: 200 }), null, ''];
  const lines = texts.map((text) => JSON.stringify({ a: text, b: text }));
  expect(await readLate('{"a":"x","b":"y"}', ...lines)).toEqual([texts, texts]);
  const schema = new Schema(['a', 'b'].map((name) => new Field(name, new Utf8(), true)));
  const batch = batchOf(schema, [dataOf(new Utf8(), texts), dataOf(new Utf8(), texts)]).slice(3);
  const written = await bytesOf(writeJsonLines(sourceOf(batch), ['a']));
  expect(Buffer.from(written).toString()).toBe(`${lines.slice(3).join('\n')}\n`.replace('"a":null,', ''));
});

test('the last value of a repeated key counts', async () => {
  expect(await readLate('{"a":"x"}', `{"a":"${LONG}","\\u0061":""}`)).toEqual([['']]);
  expect(await readLate('{"a":"x"}', `{"a":"y","a":"${LONG}"}`)).toEqual([[LONG]]);
});

test.each([`"${LONG}\t"`, `"\t${LONG}"`, `"${LONG}\\x"`, `"${LONG}\\"`, `"${LONG}" 1`])(
  'a damaged long string is refused with its line: %#',
  async (value) => {
    const line = `{"a":${value}}`;
    await expect(readLate('{"a":"x"}', line)).rejects.toThrow(`Line ${INFER_ROWS_MAX + 201} is not valid JSON`);
    await expect(missingKeys(sourceOf(Buffer.from(line)))).rejects.toThrow('Line 1 is not valid JSON');
  },
);

test('a long string does not fit a column of numbers', async () => {
  await expect(readLate('{"a":1}', `{"a":"${LONG}"}`)).rejects.toThrow('column "a"');
});
