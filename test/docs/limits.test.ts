/**
 * docs/reference/limits.md has the values of the code.
 *
 * The comment in the second cell of a row names a source for each number of the cell, in order: a constant, or a path
 * into a constant or into TABLES. An option or a field of a schema stands for its minimum and its maximum, and `A=B`
 * for one number that two constants have. No file is named, so constants may move; among those of one name, the value
 * decides.
 */
import { readFileSync } from 'node:fs';
import { maxHeaderSize } from 'node:http';
import { resolve } from 'node:path';
import { expect, test } from 'vitest';
import { Append } from '../../jobs/append/index.ts';
import { METADATA_SCHEMA } from '../../jobs/http/metadata.ts';
import { Sql } from '../../jobs/sql/index.ts';
import { ERRORS } from '../../src/base/errors.ts';
import { GIB, KIB, MIB } from '../../src/base/units.ts';
import { NUMBER_OPTIONS } from '../../src/state/model/options.ts';
import { CONSTANTS, evaluate } from './source-constants.ts';

const PAGE = readFileSync(resolve(import.meta.dirname ?? '.', '../../docs/reference/limits.md'), 'utf8');

/** Limits that are no constants of their own. */
const TABLES: Readonly<Record<string, unknown>> = {
  options: NUMBER_OPTIONS,
  sql: Sql.metadata.properties,
  http: METADATA_SCHEMA.properties,
  append: Append.metadata.properties,
  node: { maxHeaderSize },
  Number,
};

const DAY_MS = 86_400_000;
/** In bytes or milliseconds. */
const UNITS: Readonly<Record<string, number>> = {
  KiB: KIB,
  MiB: MIB,
  GiB: GIB,
  ms: 1,
  s: 1_000,
  minute: 60_000,
  hour: 3_600_000,
  day: DAY_MS,
  '%': 0.01,
};
const QUANTITY = new RegExp(`(2\\^53−1|-?\\d+(?:[,.]\\d+)*)(?: (${Object.keys(UNITS).join('|')})s?(?!\\w))?`, 'g');

interface Quantity {
  readonly amount: number;
  readonly unit: string | undefined;
}

function quantitiesOf(text: string): Quantity[] {
  return Array.from(text.matchAll(QUANTITY), ([, digits = '', unit]) => ({
    amount: digits === '2^53−1' ? Number.MAX_SAFE_INTEGER : Number(digits.replaceAll(',', '')),
    unit,
  }));
}

/** In the unit that the name of the source has. */
function amountFor(source: string, { amount, unit }: Quantity): number {
  if (unit === undefined) return amount;
  const inBase = amount * (UNITS[unit] ?? Number.NaN);
  if (/_MB(_|$)/.test(source)) return inBase / MIB;
  if (/_SECONDS/.test(source)) return inBase / 1_000;
  return /_DAYS|Days/.test(source) ? inBase / DAY_MS : inBase;
}

const fieldOf = (value: unknown, key: string): unknown => Reflect.get(Object(value), key);

function numbersAt(root: unknown, path: readonly string[]): unknown[] {
  const value = path.reduce(fieldOf, root);
  if (typeof value !== 'object') return [value];
  return [fieldOf(value, 'min') ?? fieldOf(value, 'minimum'), fieldOf(value, 'max') ?? fieldOf(value, 'maximum')];
}

/** @returns how many of the first quantities the source accounts for; 0 if it has other values */
function match(source: string, quantities: readonly Quantity[]): number {
  const [name = '', ...path] = source.split('.');
  const agree = (numbers: readonly unknown[]): boolean =>
    numbers.every((number, at) => quantities[at] !== undefined && amountFor(source, quantities[at]) === number);
  if (Object.hasOwn(TABLES, name)) {
    const numbers = numbersAt(TABLES[name], path);
    return agree(numbers) ? numbers.length : 0;
  }
  const named = CONSTANTS.filter((constant) => constant.name === name);
  return named.some((constant) => agree(numbersAt(evaluate(constant), path))) ? 1 : 0;
}

/** What is wrong with the second cell of a row; null if nothing is. */
function faultOf(cell: string): string | null {
  const [, text = '', sources] = /^(.*) <!-- (.+) -->$/.exec(cell) ?? [];
  if (sources === undefined) return 'it names no source';
  const quantities = quantitiesOf(text);
  for (const source of sources.split(' ')) {
    const count = Math.min(...source.split('=').map((one) => match(one, quantities)));
    if (count === 0) return `${source} does not exist, or has another value`;
    quantities.splice(0, count);
  }
  return quantities.length === 0 ? null : 'a number has no source';
}

/** The cells of each row, without the heads of tables. */
const ROWS = Array.from(PAGE.slice(PAGE.indexOf('\n## ')).matchAll(/^\| (.*) \|$(?!\n\|---)/gm), ([, row = '']) =>
  row.split(' | '),
);
const FAULTS = ROWS.flatMap(([what, cell = '']) => {
  const fault = faultOf(cell);
  return fault === null ? [] : [`${what}: ${fault}`];
});

test('every number in the column of limits is that of the code', () => {
  expect(ROWS.length).toBeGreaterThan(150);
  expect(FAULTS).toEqual([]);
});

test('every option with bounds has a row', () => {
  expect(Object.keys(NUMBER_OPTIONS).filter((name) => !new RegExp(`options\\.${name}[ =]`).test(PAGE))).toEqual([]);
});

test('every error code on the page exists', () => {
  const codes = Array.from(PAGE.matchAll(/`(?!POLARIS_)([A-Z_]+)`/g), ([, code = '']) => code);
  expect(codes.filter((code) => !Object.hasOwn(ERRORS, code))).toEqual([]);
});
