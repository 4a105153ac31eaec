/** Which answer of a chunk goes to which row. */
import { isDeepStrictEqual } from 'node:util';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { type Labels, type Match, matchAnswers } from '../../../src/jobtype/calls/answer-matching.ts';

type Row = Readonly<Record<string, unknown>>;

function matched(rows: readonly Row[], answers: readonly unknown[], match?: Match, labels?: Labels) {
  const sent = {
    count: rows.length,
    columns: Object.keys(rows[0]!),
    value: (at: number, column: string) => rows[at]![column],
    isSame: (one: number, other: number) => isDeepStrictEqual(rows[one], rows[other]),
  };
  return matchAnswers(sent, { count: answers.length, value: (at) => answers[at], labels }, match);
}

const column = (name: string, ...values: unknown[]): Row[] => values.map((value) => ({ [name]: value }));
const ids = (...values: unknown[]) => column('id', ...values);
const failure = (text: string) => ({ error: expect.stringContaining(text) });

describe('with match', () => {
  test('any subset of the answers in any order goes to its own rows, and the other rows fail', () => {
    const cases = fc
      .uniqueArray(fc.bigInt(), { minLength: 1 })
      .chain((keys) => fc.tuple(fc.constant(keys), fc.shuffledSubarray(keys)));
    const property = fc.property(cases, ([keys, answered]) => {
      const expected = keys.map((key) => (answered.includes(key) ? answered.indexOf(key) : failure('no answer')));
      expect(matched(ids(...keys), ids(...answered.map(String)), 'id')).toEqual(expected);
    });
    fc.assert(property, { seed: 1 });
  });

  const EMPTY = { row: 'id', missing: 'empty' } as const;
  const differing = [
    { id: 1, text: 'a' },
    { id: 1, text: 'b' },
  ];
  test.each<[string, Row[], unknown[], Match, unknown]>([
    ['a key at a path', ids(7, 8), column('a', { b: '8' }, { b: 7n }), { row: 'id', answer: 'a.b' }, [1, 0]],
    ['a key within a column', column('p', { id: 7 }, { id: 8 }), ids(8, 7), { row: 'p.id', answer: 'id' }, [1, 0]],
    ['an index', ids(7, 7), column('at', 1, '0'), { index: 'at' }, [1, 0]],
    ['a list of rows', ids(7, 8), [ids(8, 8), ids(7)], 'id', [1, 0]],
    ['a list of the rows of two keys', ids(7, 8), [ids(7, 8)], EMPTY, Array(2).fill(failure('have no key'))],
    ['a row that may be missing', ids(7, 8), [null, { id: 8 }], EMPTY, [null, 1]],
    ['an answer without a key', ids(7, 8), ids(null, 8), EMPTY, [failure('have no key at "id"'), 1]],
    ['a row without a key', ids(null, 8), ids(null, 8), EMPTY, [failure('the row has no key'), 1]],
    ['equal rows with one answer', ids(7, 8, 7), ids(8, 7), 'id', [1, 0, 1]],
    ['different rows with one answer', differing, ids(1), 'id', Array(2).fill(failure('2 rows and 1 answer'))],
    ['different rows with equal answers', differing, ids(1, 1), 'id', [0, 1]],
    ['different rows and answers', differing, differing, 'id', Array(2).fill(failure('2 rows and 2 answers'))],
    ['two answers for a row', ids(7, 8), ids(7, 8, 7), 'id', [failure('1 row and 2 answers'), 1]],
  ])('%s', (_, rows, answers, match, expected) => {
    expect(matched(rows, answers, match)).toEqual(expected);
  });

  test.each<[string, Row[], unknown[], Match, string]>([
    ['an unknown key', ids('007', 8), ids(7, 8), 'id', 'id = 7, which is the id of no row'],
    ['an index from 1', ids(7, 8), column('at', 1, 2), { index: 'at' }, 'at = 2, which is the index of no row'],
    ['a rounded key', ids(2n ** 53n, 2n ** 53n + 1n), ids(2 ** 53), 'id', 'may be rounded'],
    ['a misspelt column', ids(7), ids(7), 'di', 'no key in "di" for "match"; it has id'],
  ])('%s fails all rows', (_, rows, answers, match, error) => {
    expect(matched(rows, answers, match)).toContain(error);
  });
});

describe('without match', () => {
  const nested = (...emails: string[]) => column('properties', ...column('email', ...emails));
  const ranked = (...ranks: number[]) => ranks.map((rank, at) => ({ id: 10 + at, rank }));

  test.each<[string, Row[], unknown[], string]>([
    ['an id', ids(7, 8), ids('8', '7'), 'match=id'],
    ['an id that repeats', ids(7, 7, 8), ids(8, 7, 7), 'match=id'],
    ['an id beside errors', ids(7, 8, 9, 10), [null, { id: 9 }, { error: 'no' }, { id: 7 }], 'match=id'],
    ['a nested id', ids(7, 8), column('index', { _id: 8 }, { _id: 7 }), 'match.row=id match.answer=index._id'],
    ['an id within a column', nested('a', 'b'), nested('b', 'a'), 'match=properties.email'],
    ['an id in lower case', column('email', 'Ann@x', 'Bo@x'), column('email', 'bo@x', 'ann@x'), 'match=email'],
    ['an id beside a rewritten one', column('sku', 'a', 'b', 'c 1'), column('sku', 'c-1', 'a', 'b'), 'match=sku'],
    ['an id of a longer name', column('user_id', 7, 8), ids(8, 7), 'match.row=user_id match.answer=id'],
    ['an id in camel case', column('user_id', 7, 8), column('userId', 8, 7), 'match.answer=userId'],
    ['different texts', column('text', ...'abcd'), column('text', ...'abdc'), 'match=text'],
    ['an id beside a column in place', ranked(1, 2), ranked(2, 1).reverse(), 'match=id'],
  ])('%s in another order fails all rows', (_, rows, answers, option) => {
    expect(matched(rows, answers)).toContain(option);
    expect(matched(rows, answers, false)).toEqual([...rows.keys()]);
  });

  test.each<[string, Row[], unknown[]]>([
    ['a new id', ids(1, 2, 3), ids(3, 2, 4)],
    ['a rewritten text', column('sku', 'a', 'b', 'c 1'), column('sku', 'a', 'b', 'c-1')],
    ['an id that many answers share', ids(1, 2, 3), ids(1, 1, 2)],
    ['a rank under another name', ids(1, 2, 3, 4), column('rank', 4, 3, 2, 1)],
    ['the id of a partner', ids(1, 2), column('partner_id', 2, 1)],
    ['a new rank beside an id in place', ranked(1, 2, 3, 4), ranked(4, 3, 2, 1)],
    ['a label', column('label', ...'abab'), column('label', ...'baba')],
    ['a plain value', ids(1, 2), [2, 1]],
  ])('%s is data', (_, rows, answers) => {
    expect(matched(rows, answers)).toEqual([...rows.keys()]);
  });
});

describe('the index of a table', () => {
  const labels = (areKeys: boolean, ...values: unknown[]) => ({ name: 'index', values, areKeys });
  const scores = column('score', 0.5, 0.25);

  test('fails all rows if it permutes their places or ids, unless an id is in place', () => {
    expect(matched(ids(7, 8), scores, undefined, labels(false, 1, 0))).toContain('match.index=index');
    expect(matched(ids(7, 8), scores, undefined, labels(false, 8, 7))).toContain('match.row=id match.answer=index');
    expect(matched(ids(7, 8), scores, undefined, labels(true, 'a', 'b'))).toContain('match.answer=index');
    expect(matched(ids(7, 8), ids(7, 8), undefined, labels(false, 1, 0))).toEqual([0, 1]);
    expect(matched(ids(1, 0), scores, undefined, labels(false, 0, 1))).toEqual([0, 1]);
  });

  test('does not outweigh permuted ids if it was reset', () => {
    expect(matched(ids(7, 8), ids(8, 7), { index: 'index' }, labels(false, 0, 1))).toContain('match=id');
    expect(matched(ids(7, 8), scores, { index: 'index' }, labels(false, 0, 1))).toEqual([0, 1]);
  });

  test('is a key only under its name', () => {
    expect(matched(ids(7, 8), scores, { index: 'index' }, labels(true, 1, 0))).toEqual([1, 0]);
    expect(matched(ids(0, 1), scores, 'id', labels(false, 0, 1))).toEqual(Array(2).fill(failure('have no key')));
  });
});
