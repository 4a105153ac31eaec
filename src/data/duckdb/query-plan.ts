/**
 * Splits a query into one over ranges of rows and one over their results, so that a job can run it.
 *
 * `partial` runs over each range, `final` over all partial results in the order of the rows. This works for queries
 * that select and transform single rows, and for aggregates that can be computed from partial ones. Any other query
 * gets a reason. When in doubt a query is not split: that only costs time, a wrong split would return a wrong result.
 *
 * DuckDB decides what depends on one row alone: it is what a WHERE may contain.
 *
 * Invariant: for every split of the rows into ranges, `final` over the results of `partial` equals the result of the
 * query, except for an unspecified order of rows and the rounding of float sums.
 */

import { Field, Schema } from 'apache-arrow';
import type { PlanJson } from '../../protocol/api/datasets.ts';
import { flatTypeOf } from '../arrow/column-casts.ts';
import { typeText } from '../arrow/column-type.ts';
import { sourceOf } from '../arrow/sources.ts';
import type { AnswerColumn } from './answer.ts';
import { type Bound, type Engine, queryError } from './engine.ts';
import type { LoadedTable } from './loaded-tables.ts';
import { unmarked } from './syntax/column-names.ts';
import { MARKERS, PLAN_TABLES } from './syntax/plan-names.ts';
import type { Statement } from './syntax/statement.ts';
import {
  argumentsOf,
  call,
  childrenOf,
  column,
  constant,
  identityOf,
  type Node,
  nameOf,
  nodesOf,
  orderKeys,
  receiverOf,
  replace,
  select,
} from './syntax/tree.ts';

class NotSplittable extends Error {}

const AGGREGATES = /^(count_star|count|sum|min|max|avg)$/;
/** Functions that prevent splitting, because each task would compute a different value. */
const CHANGING =
  /^(now|today|ago|age|(get_)?current_.*|local(time|timestamp)|transaction_timestamp|random|.*uuid(v\d)?)$/;

interface Split {
  readonly kind: 'rows' | 'groups';
  readonly partial: Node;
  /** Builds the final query from the SQL expressions that read the columns of the partial results. */
  final(inputs: readonly string[]): Promise<Node>;
}

/** @throws Error if DuckDB refuses the query */
export async function planQuery(
  engine: Engine,
  statement: Statement,
  schema: Schema,
): Promise<Omit<PlanJson, 'datasets'>> {
  const [dataset = ''] = statement.datasets;
  const planner = new Planner(engine, dataset, schema);
  try {
    return { plan: { dataset, ...(await planner.plan(statement)) }, reason: null };
  } catch (thrown) {
    if (thrown instanceof NotSplittable) return { plan: null, reason: thrown.message };
    throw thrown;
  } finally {
    for (const key of Object.values(PLAN_TABLES)) await engine.tables.drop(key);
  }
}

class Planner {
  readonly #engine: Engine;
  readonly #dataset: string;
  readonly #schema: Schema;
  readonly #names: ReadonlySet<string>;
  /** Empty tables, used only to bind queries. */
  readonly #tables = new Map<string, LoadedTable>();

  constructor(engine: Engine, dataset: string, schema: Schema) {
    this.#engine = engine;
    this.#dataset = dataset;
    this.#schema = schema;
    this.#names = new Set(schema.fields.map(({ name }) => name.toLowerCase()));
  }

  async plan(statement: Statement) {
    const { database } = this.#engine;
    const rows = await this.#engine.load(statement, PLAN_TABLES.rows, this.#dataset, {
      schema: this.#schema,
      batches: () => sourceOf(),
    });
    this.#tables.set(this.#dataset, rows).set(PLAN_TABLES.rows, rows);
    const { tree, columns, zone } = described(await this.#engine.bind(statement, this.#tables));
    this.#checkShape(tree);
    // SQL has no empty alias.
    if (columns.some(({ name }) => name === '')) throw new NotSplittable('a column of its result has no name');
    tree.from_table!.qualified_name = { path: [PLAN_TABLES.rows] };
    const isGrouped = tree.group_sets?.length || tree.having || nodesOf(tree).some(isAggregate);
    try {
      const split = isGrouped ? this.#splitGroups(tree) : await this.#splitRows(tree, columns);
      const partial = await database.sqlOf(split.partial);
      const between = (await this.#describe((await database.parse(partial)).tree)).columns;
      const schema = new Schema(between.map(({ name, wanted }) => new Field(name, wanted, true)));
      const answers = await this.#engine.tables.load(
        PLAN_TABLES.answers,
        this.#dataset,
        { schema, batches: () => sourceOf() },
        schema.fields,
      );
      this.#tables.set(PLAN_TABLES.answers, answers);
      const query = await split.final(between.map(inputOf));
      query.select_list = query.select_list!.map((item, at) => marked(item, columns[at]!));
      if (zone !== 'UTC' || schema.fields.some(({ type }) => /timestamp\(\w+,/.test(typeText(type))))
        inZone(query, zone);
      const final = await database.sqlOf(query);
      const found = (await this.#describe((await database.parse(final)).tree)).columns;
      const other = columns.find(({ source }, at) => String(source) !== String(found[at]?.source));
      if (other !== undefined) throw new NotSplittable(`"${other.name}" would have another type`);
      return { kind: split.kind, partial, final };
    } catch (thrown) {
      if (thrown instanceof NotSplittable) throw thrown;
      throw new NotSplittable(`its parts are not valid alone (${queryError(thrown, new Map()).detail})`);
    }
  }

  async #describe(query: Node) {
    return described(await this.#engine.bindPlan(query, this.#tables));
  }

  #checkShape(tree: Node): void {
    const nodes = nodesOf(tree);
    const from = tree.from_table;
    const changing = nodes
      .map((node) => (node.arguments ? nameOf(node) : (node.column_names?.join('.').toLowerCase() ?? '')))
      .find((name) => CHANGING.test(name) && (!this.#names.has(name) || nodes.some((node) => nameOf(node) === name)));
    const reasons: readonly (readonly [unknown, string])[] = [
      [tree.cte_map?.map.length, 'it uses WITH'],
      [tree.setop_type, `it uses ${tree.setop_type}`],
      [from?.type === 'JOIN', 'it reads more than one dataset, or one twice'],
      [from?.type !== 'BASE_TABLE' || nodes.some(({ subquery }) => subquery), 'it contains another query'],
      [tree.sample || from?.sample || from?.column_name_alias?.length, 'it samples or renames its dataset'],
      [nodes.some((node) => receiverOf(node).length > 0), 'it has a dot before a function'],
      [tree.qualify, 'it uses QUALIFY'],
      [nodes.some((node) => node.class === 'WINDOW'), 'it depends on more than one row at a time (OVER)'],
      [nodes.some((node) => node.class === 'COLLATE'), 'it uses COLLATE'],
      [nodes.some((node) => node.distinct_on_targets?.length), 'it uses DISTINCT ON'],
      [tree.aggregate_handling !== 'STANDARD_HANDLING', 'it uses GROUP BY ALL; list the columns'],
      [(tree.group_sets?.length ?? 0) > 1, 'it has several sets of groups'],
      [changing, `${changing} would differ between the ranges`],
    ];
    const found = reasons.find(([applies]) => applies);
    if (found !== undefined) throw new NotSplittable(found[1]);
  }

  async #splitRows(tree: Node, columns: readonly AnswerColumn[]): Promise<Split> {
    await this.#requireRowWise(tree);
    const items = this.#withoutStar(tree.select_list!, columns);
    const placeOf = (key: Node): Node => {
      if (key.class === 'CONSTANT' || key.class === 'STAR') return key;
      const byAlias = items.findLastIndex((item) => isNamed(key, item.alias));
      const byText = items.findIndex((item) => this.#identity(item, tree) === this.#identity(key, tree));
      const at = byAlias >= 0 ? byAlias : byText;
      if (items.length === 0) throw new NotSplittable('it is ordered, and has a star; list its columns');
      if (at < 0) throw new NotSplittable('it is not ordered by columns of its result');
      return constant(at + 1);
    };
    // Each range needs at most LIMIT + OFFSET rows.
    const first = ({ limit, offset, limit_type }: Node): Node[] => {
      const [count, skipped] = [limit, offset ?? constant(0)].map((node) => node && countOf(node));
      if (limit_type !== 'ROW_COUNT') throw new NotSplittable('its LIMIT is a percentage');
      if (!Number.isSafeInteger((count ?? 0) + skipped!))
        throw new NotSplittable('its LIMIT and OFFSET are not small integers');
      return limit ? [{ type: 'LIMIT_MODIFIER', limit_type, limit: constant(count! + skipped!) }] : [];
    };
    const modifiers = withKeys(tree.modifiers!, placeOf);
    const partial = {
      ...tree,
      modifiers: modifiers.flatMap((one) => (one.type === 'LIMIT_MODIFIER' ? first(one) : one)),
    };
    const final = async (inputs: readonly string[]) => ({ ...(await this.#overAnswers(inputs, '')), modifiers });
    return { kind: 'rows', partial, final };
  }

  /**
   * Expands `*` to one item per result column. Returns no items if the star modifies columns or an alias shadows one.
   */
  #withoutStar(items: readonly Node[], columns: readonly AnswerColumn[]): readonly Node[] {
    const [star, other] = items.flatMap((item) => nodesOf(item)).filter((node) => node.class === 'STAR');
    if (star === undefined) return items;
    const at = items.indexOf(star);
    if (other || at < 0 || star.alias || star.replace_list?.length || star.rename_list?.length) return [];
    if (items.some(({ alias }) => alias && this.#isColumn(column(alias)))) return [];
    const own = columns.slice(at, at + columns.length - items.length + 1);
    return items.toSpliced(at, 1, ...own.map(({ name }) => column(name)));
  }

  #splitGroups(tree: Node): Split {
    const items = tree.select_list!;
    const itemOf = (key: Node): Node | undefined => {
      if (key.class === 'CONSTANT') return items[countOf(key) - 1];
      return this.#isColumn(key) ? undefined : items.findLast((item) => isNamed(key, item.alias));
    };
    const keys = tree.group_expressions!.map((key): Node => ({ ...(itemOf(key) ?? key), alias: '' }));
    /** The columns of the partial results, and how the answer's keys and aggregates follow from them. */
    const parts = [...keys];
    const combined = keys.map((_, at) => (inputs: readonly string[]) => inputs[at]!);
    const known = new Map(keys.map((key, at) => [this.#identity(key, tree), at]));
    const rewrite = (node: Node): Node => {
      if (node.class === 'CONSTANT' || node.class === 'TYPE') return node;
      const identity = this.#identity(node, tree);
      if (!known.has(identity) && isAggregate(node))
        known.set(identity, combined.push(splitAggregate(node, parts)) - 1);
      if (known.has(identity)) replace(node, () => column(`c ${known.get(identity)}`));
      else if (this.#isColumn(node) || /^(STAR|POSITIONAL_REFERENCE)$/.test(node.type)) {
        const isAlias = items.some((item) => isNamed(node, item.alias) && nodesOf(item).some(isAggregate));
        throw new NotSplittable(
          isAlias
            ? `"${unmarked(node.column_names![0]!)}" is both a column and an alias; rename the alias`
            : 'it needs all rows of a group at once, for other aggregates than count, sum, min, max and avg',
        );
      } else childrenOf(node).forEach(rewrite);
      return node;
    };
    const copy = structuredClone(tree);
    const orderKey = (key: Node): Node => {
      const at = items.findLastIndex((item) => isNamed(key, item.alias));
      return at >= 0 ? constant(at + 1) : key.class === 'STAR' ? key : rewrite(key);
    };
    const outer = {
      select_list: copy.select_list!.map(rewrite),
      where_clause: copy.having ? rewrite(copy.having) : null,
    };
    const modifiers = withKeys(copy.modifiers!, orderKey);
    const places = keys.map((_, at) => at + 1);
    const grouped = {
      ...tree,
      group_expressions: places.map(constant),
      group_sets: keys.length > 0 ? [[...places.keys()]] : [],
    };
    const final = async (inputs: readonly string[]): Promise<Node> => {
      const columns = combined.map((combine) => combine(inputs));
      const node = await this.#overAnswers(columns, keys.length > 0 ? `GROUP BY ${places.join(', ')}` : '');
      const query = { ...select([], { type: 'SUBQUERY', subquery: { node } }), ...outer, modifiers };
      await this.#requireRowWise(query);
      await this.#requirePlainIntervals(query, node);
      return query;
    };
    const select_list = parts.map((part, at) => ({
      ...part,
      alias: at < keys.length ? `k${at}` : `f${at - keys.length}`,
    }));
    return { kind: 'groups', partial: { ...grouped, select_list, having: null, modifiers: [] }, final };
  }

  async #overAnswers(items: readonly string[], rest: string): Promise<Node> {
    const list = items.map((item, at) => `${item} AS "c ${at}"`).join(', ');
    return (await this.#engine.database.parse(`SELECT ${list} FROM ${PLAN_TABLES.answers} ${rest}`)).tree;
  }

  /**
   * Requires every selected expression and sort key to depend on one row only.
   * @throws NotSplittable
   */
  async #requireRowWise(query: Node): Promise<void> {
    const values = [...query.select_list!, ...orderKeys(query)].flatMap((item) =>
      item.class === 'STAR' ? childrenOf(item) : item,
    );
    for (const value of values.filter((one) => nodesOf(one).some((node) => node.class === 'FUNCTION'))) {
      const where_clause = { class: 'OPERATOR', type: 'OPERATOR_IS_NULL', children: [{ ...value, alias: '' }] };
      await this.#describe({ ...query, modifiers: [], where_clause }).catch(async () => {
        const text = await this.#engine.database.expressionOf({ ...value, alias: '' });
        throw new NotSplittable(`${text} does not give one value for each row`);
      });
    }
  }

  /**
   * Rejects computations on the intervals of a group. A partial result folds an interval's days into microseconds, and
   * only comparisons are unaffected by that.
   * @throws NotSplittable
   */
  async #requirePlainIntervals(query: Node, inner: Node): Promise<void> {
    const { columns } = await this.#describe(inner);
    const intervals = columns.filter(({ source }) => String(source).includes('INTERVAL')).map(({ name }) => name);
    const computed = nodesOf({ ...query, from_table: { type: 'EMPTY' } }).filter((node) =>
      /^(FUNCTION|CAST)$/.test(node.class ?? ''),
    );
    const operands = computed.flatMap((node) => nodesOf(node));
    if (operands.some(({ column_names: [name = ''] = [] }) => intervals.includes(name))) {
      throw new NotSplittable('it computes with an interval of a group');
    }
  }

  #isColumn({ column_names: path = [] }: Node): boolean {
    return path.length > 1 || path.some((name) => this.#names.has(unmarked(name).toLowerCase()));
  }

  #identity(node: Node, { from_table }: Node): string {
    return identityOf(node, (written) => {
      const path = written.map((name) => name.toLowerCase());
      return path.length > 1 && path[0] === from_table?.alias?.toLowerCase() ? path.slice(1) : path;
    });
  }
}

/** Returns what a plan needs of a bound query, and frees its prepared statement. */
function described({ tree, zone, answer }: Bound) {
  using prepared = answer;
  return { tree, zone, columns: prepared.columns };
}

/** Gives the final query the time zone of the original query, whatever columns the partial results have. */
function inZone(query: Node, zone: string): void {
  const children = [call(MARKERS.zone, constant(zone)), ...(query.where_clause ? [query.where_clause] : [])];
  query.where_clause =
    children.length === 1 ? children[0]! : { class: 'CONJUNCTION', type: 'CONJUNCTION_AND', children };
}

function isAggregate(node: Node): boolean {
  return node.class === 'FUNCTION' && AGGREGATES.test(nameOf(node));
}

function isNamed({ column_names: [name, more] = [] }: Node, alias = ''): boolean {
  return more === undefined && name?.toLowerCase() === alias.toLowerCase();
}

function countOf({ literal }: Node): number {
  return literal?.kind === 'INTEGER' ? Number(literal.text) : Number.NaN;
}

function withKeys(modifiers: readonly Node[], change: (key: Node) => Node): Node[] {
  return modifiers.map(({ orders, ...rest }) => ({
    ...rest,
    ...(orders && { orders: orders.map((order) => ({ ...order, expression: change(order.expression) })) }),
  }));
}

/** Adds the aggregates of a range to `parts`, and returns how they are combined. @throws NotSplittable */
function splitAggregate(node: Node, parts: Node[]): (inputs: readonly string[]) => string {
  const name = nameOf(node);
  if (node.distinct || node.order_bys?.orders?.length || argumentsOf(node).length > 1) {
    throw new NotSplittable(`${name}(…) with DISTINCT, ORDER BY or a count needs all rows of a group at once`);
  }
  const at = parts.length;
  const names = name === 'avg' ? ['sum', 'count'] : [name];
  parts.push(...names.map((one) => ({ ...structuredClone(node), alias: '', qualified_name: { path: [one] } })));
  if (name === 'avg') return (inputs) => `CAST(sum(${inputs[at]}) AS DOUBLE) / sum(${inputs[at + 1]})`;
  if (name.startsWith('count')) return (inputs) => `CAST(coalesce(sum(${inputs[at]}), 0) AS BIGINT)`;
  return (inputs) => `${name}(${inputs[at]})`;
}

/** Returns SQL that casts a partial result's column back to its DuckDB type. Times keep their nanoseconds. */
function inputOf({ source, natural, wanted }: AnswerColumn, at: number): string {
  const type = String(source).replace(/(?<!")\bFLOAT\b/g, 'FLOAT4');
  return wanted === natural ? `CAST(#${at + 1} AS ${type})` : `#${at + 1}`;
}

/** Gives a select item the name and type that its column would have if a node ran the whole query. */
function marked(item: Node, { name, wanted, natural }: AnswerColumn): Node {
  const isNumberOrTime = flatTypeOf(typeText(wanted)) !== null;
  const value = { ...item, alias: '' };
  const needsType = isNumberOrTime && (typeText(wanted) !== typeText(natural) || typeText(wanted).startsWith('time'));
  return { ...(needsType ? call(MARKERS.type, value, constant(typeText(wanted))) : value), alias: name };
}
