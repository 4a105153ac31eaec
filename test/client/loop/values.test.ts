/** What a loop makes of values: the digests of rows, the bytes of answers, and the identity of a mapper. */
import { EventEmitter } from 'node:events';
import fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { decodeAnswer, encodeAnswer, mapSkip } from '../../../src/client/loop/answer-codec.ts';
import { Digester } from '../../../src/client/loop/digests.ts';
import { identityOf } from '../../../src/client/loop/identity.ts';
import { leavesOf } from '../../../src/client/loop/mentions.ts';
import { Mutations } from '../../../src/client/loop/mutations.ts';
import { Reach } from '../../../src/client/loop/reach.ts';
import { nightly } from '../../support/tiers.ts';

const VALUES = fc.anything({ withBigInt: true, withDate: true, withMap: true, withSet: true, withTypedArray: true });
const lineOf = (value: unknown): string => new Digester().line(value);

test('a copy of a row has its digest, and other rows have other ones', () => {
  fc.assert(fc.property(fc.clone(VALUES, 2), ([one, copy]) => lineOf(one) === lineOf(copy)));
  const distinct = [
    1,
    '1',
    1n,
    [1],
    [[1]],
    new Set([1]),
    { 0: 1 },
    null,
    undefined,
    ['a,b'],
    ['a', 'b'],
    Uint8Array.of(1),
    Uint8Array.of(2),
    new URL('http://a'),
    new URL('http://b'),
    [null],
    [undefined],
    [Number.NaN],
    {},
    { a: undefined },
  ];
  expect(new Set(distinct.map(lineOf)).size).toBe(distinct.length);
});

test('a cycle has a digest, and what cannot be read is reported', () => {
  const [digester, cycle] = [new Digester(), { self: {} }];
  cycle.self = cycle;
  const hidden = new (class {
    #id = 1;
    id = () => this.#id;
  })();
  digester.line(cycle);
  expect(digester.opaque.size).toBe(0);
  digester.line([hidden]);
  expect([...digester.opaque]).toEqual([hidden.id]);
});

test('an answer comes back as it was, or is not encoded', () => {
  fc.assert(fc.property(VALUES, (value) => void expect(decodeAnswer(encodeAnswer(value))).toStrictEqual(value)));
  for (const value of [mapSkip, 'skip', '\ud800', -0, Buffer.from('a')])
    expect(decodeAnswer(encodeAnswer(value))).toStrictEqual(value);
  const shared = { id: 1 };
  const [one, other] = decodeAnswer(encodeAnswer([shared, shared])) as object[];
  expect(one).toBe(other);
  class Score {}
  expect(() => encodeAnswer({ all: new Map([[1, [new Score()]]]) })).toThrow('its Score');
  expect(() => encodeAnswer({ call() {} })).toThrow('could not be cloned');
});

test('an answer that has its row is replayed with the live one, and a plain row gets its fields back', () => {
  class User {
    id = 1;
  }
  const [filled, live] = [{ id: 1, score: 5 }, { id: 1 }];
  expect(decodeAnswer(encodeAnswer(filled, filled), live)).toBe(live);
  expect(live).toEqual(filled);
  const cells = [1, 'found'];
  expect(decodeAnswer(encodeAnswer(cells, cells), [1, '', 'more'])).toEqual(cells);
  const [user, liveUser] = [new User(), new User()];
  expect((decodeAnswer(encodeAnswer({ of: [user] }, user), liveUser) as { of: User[] }).of[0]).toBe(liveUser);
});

test('the state of a client that the rows share is no part of their digests', () => {
  const [first, second] = [1, 2].map((startedAt) => {
    const [digester, client] = [new Digester(), Object.assign(new EventEmitter(), { startedAt, send() {} })];
    digester.ignoreClients({ client, id: 1 }, { client, id: 2 });
    return digester.line({ client, id: 1 });
  });
  expect(first).toBe(second);
});

test('the identity of a mapper has the values and the helpers that it has captured', () => {
  const withValues = (factor: number, table: readonly number[]) => {
    const helper = (row: number) => table[row]!;
    const mapper = (row: number) => factor * helper(row);
    return identityOf(mapper, new Reach(mapper), null);
  };
  expect(withValues(2, [1])).toEqual(withValues(2, [1]));
  expect(withValues(3, [1]).values).not.toBe(withValues(2, [1]).values);
  expect(withValues(2, [5]).values).toBe(withValues(2, [1]).values);
  expect(withValues(2, [5]).code).not.toBe(withValues(2, [1]).code);
});

/** Returns what the mapper has changed after these rows. */
function changedBy<Row>(mapper: (row: Row) => unknown, rows: readonly Row[]): string[] {
  const mutations = new Mutations(mapper, new Reach(mapper));
  for (const [at, row] of rows.entries()) {
    mutations.around(at, row, () => mapper(row));
    mutations.ended(at, row, false);
  }
  return mutations.names(true);
}

test('the variables and rows that a mapper changes are found, but not a client that it creates', () => {
  const [stats, found, table] = [{ sum: 0 }, new Set<number>(), [0]];
  let [count, client] = [0, null as object | null];
  expect(changedBy((row: number) => [found.add(row), stats.sum++, count++, table[row]], [1])).toEqual([
    'found',
    'stats',
    'count',
  ]);
  expect(changedBy((row: object) => Object.assign(row, { seen: true }), [{}])).toEqual(['rows']);
  const connect = (): void => {
    client ??= new EventEmitter();
  };
  expect(changedBy(connect, [1])).toEqual([]);
  expect(client).not.toBeNull();
});

test('a change by a listener is found, and so is one of the exit code', () => {
  const [events, seen] = [new EventEmitter(), new Set<number>()];
  events.on('row', (row) => seen.add(row));
  expect(changedBy((row: number) => events.emit('row', row), [1])).toEqual(['seen']);
  const { exitCode } = process;
  onTestFinished(() => void Object.assign(process, { exitCode }));
  expect(changedBy(() => Object.assign(process, { exitCode: 3 }), [1])).toEqual(['process.exitCode']);
});

test('a change of `this` is found, even in a private field or through a bound method', nightly(), () => {
  class Suite {
    readonly #errors: number[] = [];
    readonly mapper = (row: number) => [this.run(row)];
    run(row: number): void {
      if (row === 3) this.#errors.push(row);
    }
  }
  const suite = new Suite();
  expect(changedBy(suite.mapper, [1, 2])).toEqual([]);
  expect(changedBy(suite.mapper, [1, 2, 3])).toEqual(['this']);
  expect(changedBy(suite.run.bind(suite), [3])).toEqual(['this']);
});

test('an object of a library counts as changed while it grows with the rows', () => {
  const rows = Array.from({ length: 8 }, (_, row) => String(row));
  const [archive, pool] = [new EventEmitter(), new EventEmitter()];
  expect(changedBy((row: string) => archive.on(row, String), rows)).toEqual(['archive']);
  expect(changedBy((row: string) => row < '2' && pool.on(row, String), rows)).toEqual([]);
});

test('an answer keeps its hidden fields, or is not encoded', () => {
  const answer = [Object.defineProperty({ text: 'a' }, 'requestId', { value: 7 })];
  const [copy] = decodeAnswer(encodeAnswer(answer)) as object[];
  expect(Object.getOwnPropertyDescriptors(copy)).toEqual(Object.getOwnPropertyDescriptors(answer[0]));
  expect(() => encodeAnswer({ [Symbol('id')]: 7 })).toThrow('could not be cloned');
});

test('the settings of a mapper are the variables that it names and the texts of its clients', () => {
  const client = Object.assign(new EventEmitter(), { defaults: { language: 'fr' }, sentCount: 3 });
  const mapper = () => client.emit(String(process.env['PATH']));
  expect(identityOf(mapper, new Reach(mapper), null).settings).toEqual({
    $PATH: process.env['PATH'],
    'client.defaults': { language: 'fr' },
  });
});

test('the search of an answer has a depth and a width', () => {
  expect(leavesOf([[{ a: 'a', b: [1] }], 0.5, 2])).toEqual(['a', 2]);
  expect(leavesOf(Array(201).fill('a'))).toHaveLength(200);
});

/** Returns the code of a mapper that has captured the value, directly and in a field. */
function codesWith(value: object): string[] {
  const config = { value };
  return [() => [value], () => [config.value]].map((mapper) => identityOf(mapper, new Reach(mapper), null).code);
}

/** An object of a library, whose methods are these. */
const instanceWith = (methods: object, fields = {}): object => Object.assign(Object.create({ ...methods }), fields);

test.each<[string, (text: string) => object]>([
  ['toJSON', (text) => instanceWith({ toJSON: () => text }, { cache: {} })],
  ['toString', (text) => new URLSearchParams({ text })],
  ['a field beside its text', (locale) => instanceWith({ toJSON: () => 'day' }, { locale })],
  ['toString and such fields', (text) => instanceWith({ toString: () => text }, { start: new Date(0) })],
])('the content of a captured value of a library counts, by %s', (_, make) => {
  expect(codesWith(make('a'))).toEqual(codesWith(make('a')));
  expect(new Set([...codesWith(make('a')), ...codesWith(make('b'))]).size).toBe(4);
});

test.each<[string, (count: number) => object]>([
  ['no text', (count) => Object.assign(new EventEmitter(), { count })],
  ['a description', (count) => instanceWith({ toJSON: () => ({ count }) })],
  ['a text and a pool', (count) => instanceWith({ toString: () => `${count} sent` }, { pool: [] })],
])('the state of a client with %s does not count', (_, make) => {
  expect(codesWith(make(1))).toEqual(codesWith(make(2)));
});
