/**
 * The specification of `groupBy`, as authors of job types write it, and its validation. It loads no Arrow.
 */
import { inspect } from 'node:util';
import { isFields } from '../../base/collections/object-kinds.ts';
import { PolarisError } from '../../base/errors.ts';
import { AGGREGATE_FUNCTIONS } from '../windows/window-spec.ts';

const GROUP_FUNCTIONS = [...AGGREGATE_FUNCTIONS, 'first', 'last'] as const;
export type GroupFunction = (typeof GROUP_FUNCTIONS)[number];

/** Maximum number of keys, and of aggregates, as for windows. The number of a key must fit into a byte. */
const GROUP_COLUMNS_MAX = 64;

/**
 * One aggregated column of the result: `{ fn: 'sum', column: 'cents', as: 'turnover' }`.
 *
 * - `count` counts the rows, or with a column its values.
 * - `sum` and `mean` take numbers and bigints. They are exact, and rounded once.
 * - `min` and `max` also take Dates, or text.
 * - `first` and `last` give the value of the group's first or last row in point order, even if that is null.
 *
 * The other functions ignore nulls, and all but `count` give null for a group without a value.
 */
export interface GroupAggregate {
  readonly fn: GroupFunction;
  /** A column of the emitted rows. Only `count` can do without. */
  readonly column?: string;
  /** Name of the column in the result. */
  readonly as: string;
}

export interface GroupsSpec {
  /**
   * The columns by which rows are grouped: text, numbers, booleans, Dates or bytes. They compare by value, and null is a
   * key of its own. Default: none, so all rows form one group.
   */
  readonly keys?: readonly string[];
  /** Default: none, so the result lists the distinct keys. */
  readonly aggregates?: readonly GroupAggregate[];
}

export interface PlannedAggregate {
  readonly fn: GroupFunction;
  readonly as: string;
  /** Its place in `GroupPlan.columns`, or null for a count of rows. */
  readonly column: number | null;
}

/** A valid specification. It is plain data, so it can be sent to a thread. */
export interface GroupPlan {
  readonly keys: readonly string[];
  /** The columns that aggregates read, each once. */
  readonly columns: readonly string[];
  readonly aggregates: readonly PlannedAggregate[];
  /** Equal for plans whose partial groups can be merged. It begins with the version of their format. */
  readonly identity: string;
}

/** @throws PolarisError BAD_OPTION with the first problem */
export function planGroups(spec: GroupsSpec): GroupPlan {
  const example = "{ keys: ['product'], aggregates: [{ fn: 'count', as: 'orders' }] }";
  check(isFields(spec as unknown), `it takes an object such as ${example}`);
  checkFields(spec, ['keys', 'aggregates'], 'it');
  const { keys = [], aggregates = [] } = spec;
  check(
    Array.isArray(keys) && [...keys].every((key) => typeof key === 'string'),
    `keys must list names of columns, such as ['product'], not ${shown(keys)}. Compute a key in work(), and emit it`,
  );
  check(Array.isArray(aggregates), `aggregates must be a list, as in ${example}`);
  check(keys.length + aggregates.length > 0, `it needs keys or aggregates, as in ${example}`);
  for (const [name, { length }] of Object.entries({ keys, aggregates }))
    check(length <= GROUP_COLUMNS_MAX, `it has ${length} ${name}; ${GROUP_COLUMNS_MAX} are allowed`);
  for (const aggregate of aggregates) checkAggregate(aggregate);
  const names = [...keys, ...aggregates.map(({ as }) => as)];
  for (const [at, name] of names.entries()) {
    check(names.indexOf(name) === at, `the result would have two columns "${name}"; rename one`);
    check(!name.startsWith('polaris.'), `names such as "${name}" are reserved; rename it`);
  }
  const columns = [...new Set<string>(aggregates.flatMap(({ column }) => column ?? []))];
  return {
    keys: [...keys],
    columns,
    aggregates: aggregates.map(({ fn, column, as }) => ({
      fn,
      as,
      column: column === undefined ? null : columns.indexOf(column),
    })),
    identity: JSON.stringify([2, keys, aggregates.map(({ fn, column }) => [fn, column ?? null])]),
  };
}

function checkAggregate(aggregate: GroupAggregate): void {
  const example = "{ fn: 'sum', column: 'cents', as: 'turnover' }";
  check(isFields(aggregate as unknown), `an aggregate is an object such as ${example}, not ${shown(aggregate)}`);
  checkFields(aggregate, ['fn', 'column', 'as'], 'an aggregate');
  const { fn, column, as } = aggregate;
  check(typeof as === 'string' && as !== '', `the aggregate ${shown(aggregate)} needs a name, as in ${example}`);
  check(
    GROUP_FUNCTIONS.includes(fn),
    `aggregate "${as}": fn must be one of ${GROUP_FUNCTIONS.join(', ')}, not ${shown(fn)}`,
  );
  check(
    typeof column === 'string' || (column === undefined && fn === 'count'),
    `aggregate "${as}": ${fn} needs the name of a column, not ${shown(column)}`,
  );
}

function checkFields(given: object, known: readonly string[], subject: string): void {
  const unknown = Object.keys(given).find((name) => !known.includes(name));
  const advice = unknown === 'reduce' ? '. For a function of your own, write a Master with collect()' : '';
  check(unknown === undefined, `${subject} has no field "${unknown}", only ${known.join(', ')}${advice}`);
}

function check(condition: boolean, detail: string): void {
  if (!condition) throw new PolarisError('BAD_OPTION', `groupBy(): ${detail}`);
}

export function shown(value: unknown): string {
  return inspect(value, { depth: 0, maxStringLength: 40, maxArrayLength: 4, breakLength: Number.POSITIVE_INFINITY });
}

export function badData(detail: string): PolarisError {
  return new PolarisError('BAD_DATA', `groupBy(): ${detail}`);
}
