/** What `groupBy` must return, by a plain loop over all rows. */
import type { GroupAggregate, GroupsSpec } from '../../../src/data/groups/group-spec.ts';
import { ExactSum } from '../../../src/data/windows/exact-sum.ts';

export type Row = Record<string, unknown>;

export function groupInLoop({ keys = [], aggregates = [] }: GroupsSpec, rows: readonly Row[]): Row[] {
  const groups = new Map<string, Row[]>();
  for (const row of rows) {
    const key = JSON.stringify(keys.map((name) => identityOf(cellOf(row, name))));
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key)!.push(row);
  }
  return Array.from(groups.values(), (members) => {
    const firstKeys = keys.map((name) => cellOf(members[0]!, name)).map((key) => (key === 0 ? 0 : key));
    return Object.fromEntries([
      ...keys.map((name, at) => [name, firstKeys[at]]),
      ...aggregates.map((aggregate) => [aggregate.as, aggregateOf(aggregate, members)]),
    ]);
  });
}

function cellOf(row: Row, name: string): unknown {
  return Object.hasOwn(row, name) ? (row[name] ?? null) : null;
}

function identityOf(value: unknown): string {
  if (value instanceof Date) return `date ${value.getTime()}`;
  if (Buffer.isBuffer(value)) return `bytes ${value.toString('hex')}`;
  if (typeof value === 'bigint' || Number.isInteger(value)) return `integer ${BigInt(value as number)}`;
  return `${typeof value} ${value}`;
}

function aggregateOf({ fn, column }: GroupAggregate, rows: readonly Row[]): unknown {
  if (column === undefined) return rows.length;
  const cells = rows.map((row) => cellOf(row, column));
  if (fn === 'first' || fn === 'last') return cells.at(fn === 'first' ? 0 : -1);
  const values = cells.filter((cell) => cell !== null) as number[];
  if (fn === 'count' || values.length === 0) return fn === 'count' ? values.length : null;
  if (fn === 'min' || fn === 'max') {
    if (typeof values[0] === 'number') return values.reduce((one, other) => Math[fn](one, other));
    return values.reduce((held, value) => ((fn === 'min' ? value < held : value > held) ? value : held));
  }
  if (fn === 'sum' && typeof values[0] === 'bigint') return values.reduce((sum, value) => sum + value);
  const sum = new ExactSum();
  for (const value of values as (number | bigint)[]) {
    if (typeof value === 'bigint') sum.addInteger(value);
    else sum.add(value);
  }
  return sum.dividedBy(fn === 'sum' ? 1 : values.length);
}
