import { describe, expect, test } from 'vitest';
import { must } from '../../../src/base/assert.ts';
import { readPointFile, readPointList, shownPoints } from '../../../src/protocol/api/point-list.ts';
import { decodeRuns } from '../../../src/state/model/selection.ts';

test.each([
  ['1,5,9:98:10', '1,5,9:90:10', [1, 90]],
  ['7 5\n6,5', '5:8', [5, 8]],
  ['-3:2,0:4', '-3:4', [-3, 4]],
  ['0:10:3,3', '0,3,6,9', [0, 10]],
  ['9:12:5', '9', [9, 10]],
] as const)('%j is the list %s', (text, expected, [start, end]) => {
  const list = readPointList(text);
  expect([list.text, list.range]).toEqual([expected, { start, end }]);
  expect(shownPoints(must(decodeRuns(list.encoded), 'it is valid'))).toBe(expected);
});

test.each([
  ['', 'the list has no points'],
  ['1,x', '"x" is neither a point, nor A:B or A:B:STEP with A below B'],
  ['5:5', '"5:5" is neither'],
  ['1:9:0', '"1:9:0" is neither'],
  ['99999999999999999', '"99999999999999999" is neither'],
])('%j is refused: %s', (text, why) => expect(() => readPointList(text)).toThrow(why));

test('a long list is shown by its beginning', () => {
  const { encoded } = readPointList(Array.from({ length: 1_000 }, (_, at) => 10 * at).join());
  expect(shownPoints(must(decodeRuns(encoded), 'it is valid'))).toMatch(/^0,10,.*,… \(\d+ more\)$/);
});

describe('a file', () => {
  test.each([
    ['with a header, CRLF, a mark, quotes and empty lines', '\uFEFF"user_id"\r\n"12"\r\n\r\n\'5\'\r\n7\r\n'],
    ['with a number in its title', 'Batch 2\n5\n7\n12'],
    ['with commas, in any order, with repetitions', '12,7,5\n5,\n'],
    ['with numbers from a column that has gaps', 'id\n5.0\n12.0\n7.0'],
  ])('%s', (_, text) => expect(readPointFile(text).text).toBe('5,7,12'));

  test('names the line that is no point', () => {
    expect(() => readPointFile('id,name\n5,Anna\n')).toThrow('line 2: "Anna" is neither a point');
    expect(() => readPointFile('id\nname\n5')).toThrow('line 2: "name" is neither a point');
    expect(() => readPointFile('1 2 3\n4')).toThrow('line 1: "1 2 3" is neither a point');
    expect(() => readPointFile('9:5\n4')).toThrow('line 1: "9:5" is neither a point');
    expect(() => readPointFile('id\n')).toThrow('the list has no points');
  });

  test('with more than is allowed is refused, with what to do instead', () => {
    const text = Array.from({ length: 100_001 }, (_, at) => 2 * at).join('\n');
    expect(() => readPointFile(text)).toThrow(/100000 points or ranges; store a longer list as a dataset/);
  });
});
