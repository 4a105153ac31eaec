/**
 * Relation: `:rows` of the statements. It is one bound JSON value, which the server expands to a table.
 *
 * It has the columns that the statements name. A selected column keeps its type. A computed one is text, unless a statement stores
 * it as it is: then it has the type of its place, since PostgreSQL assigns no text to a `vector`, and MySQL would store base64 as bytes.
 * Code may replace a selected column in some rows only, so such a column has a second cell for the answer.
 *
 * Invariants: a column that an answer lacks is never written as NULL · no answer is stored through a narrower type than its place.
 */
import { abridged } from '../../../src/base/cut-text.ts';
import { NonRetryableError } from '../../../src/base/non-retryable.ts';
import type { Session } from '../connection/session.ts';
import { quoted } from '../keys/names.ts';
import type { Table } from '../keys/table.ts';
import { reading } from '../preflight/subject.ts';
import type { Dialect } from '../syntax/dialect.ts';
import { type Reference, type RowsUse, rowsUseOf } from '../syntax/rows.ts';
import { type BoundRows, ROWS, type Statement, usesRows } from '../syntax/statement.ts';
import { isSameName } from '../syntax/syntax.ts';
import { type Column, describe, mysqlCarrier, postgresTypes, textType, type ValueType } from './columns.ts';
import { type Cells, type Source, unbounded } from './source.ts';
import type { Answer } from './step.ts';
import { isEcho, jsonTextOf, literalOf, textOf } from './values.ts';

interface RelationColumn extends Column {
  /** Its place among the selected columns; null if only an answer has it. */
  readonly selected: number | null;
  /** Of a selected column: the type of an answer that replaces it, if that is not its own. `none`: no type fits all its uses. */
  readonly replacement?: ValueType | 'none';
}

export interface RelationOptions {
  readonly table: Table;
  readonly source: Source;
  readonly statements: readonly Statement[];
  /** The columns of each answer: none without a step, and null if only the answers show them. */
  readonly computed: readonly string[] | null;
}

type Use = RowsUse & { readonly statement: Statement };

const SHOWN_LENGTH = 60;

export class Relation {
  readonly #columns: readonly RelationColumn[];
  readonly #options: RelationOptions;
  readonly #sql: BoundRows['sql'];

  /** Outside of a transaction. @throws Error if a statement names a column that nothing gives */
  static async open(session: Session, options: RelationOptions): Promise<Relation> {
    const { table, statements } = options;
    const uses = statements
      .filter(usesRows)
      .map((statement) => ({ ...rowsUseOf(statement, table.dialect), statement }));
    const asTexts = new Relation(columnsOf(uses, options), options);
    const placesOf = (relation: Relation, isWanted: (reference: Reference) => boolean) =>
      table.dialect === 'postgres'
        ? relation.#postgresPlaces(session, uses, isWanted)
        : mysqlPlaces(session, table, uses, isWanted);
    const computed = asTexts.#columns.filter(({ selected }) => selected === null);
    const places = await placesOf(asTexts, ({ column }) => computed.some(({ name }) => isSameName(name, column)));
    const columns = asTexts.#columns.map((column): RelationColumn => {
      const type = agreed(
        (places.get(column.name.toLowerCase()) ?? []).map((place) => carrierOf(place, table.dialect)),
      );
      return type === null ? column : { ...type, name: column.name, selected: null };
    });
    const typed = new Relation(columns, options);
    if (options.computed !== null) return typed;
    const replaceable: RelationColumn[] = [];
    for (const column of columns) {
      const { name, selected } = column;
      const isStore = (reference: Reference) => reference.isStored && isSameName(reference.column, name);
      const isFixed = selected === null || options.source.key.includes(selected);
      const stores = isFixed ? [] : ((await placesOf(typed, isStore)).get(name.toLowerCase()) ?? []);
      replaceable.push(isFixed ? column : withReplacement(column, stores, uses, table.dialect));
    }
    return new Relation(replaceable, options);
  }

  private constructor(columns: readonly RelationColumn[], options: RelationOptions) {
    this.#columns = columns;
    this.#options = options;
    this.#sql = sqlOf(columns, options.table.dialect);
  }

  get table(): Table {
    return this.#options.table;
  }

  /** The statements, with these rows of `rowOf`. */
  statements(rows: readonly string[]): readonly Statement[] {
    const bound = { sql: this.#sql, json: `[${rows.join()}]` };
    return this.#options.statements.map((statement) => ({ ...statement, rows: bound }));
  }

  /**
   * One row as JSON. A column of the answer replaces the selected one of its name.
   *
   * @throws NonRetryableError, PolarisError BAD_DATA
   */
  rowOf(cells: Cells, answer: Answer): string {
    const { source, computed } = this.#options;
    let isUsed = computed !== null;
    const fields = this.#columns.map((column, at) => {
      const { name, kind, selected, replacement } = column;
      const value = fieldOf(answer, name);
      if (value === undefined && selected === null) throw lacking(answer, `no field "${name}"`);
      isUsed ||= value !== undefined && !source.key.includes(selected ?? -1);
      const own = selected === null ? null : (cells[selected] ?? null);
      if (value === undefined || (selected !== null && isEcho(value, kind, own)))
        return `"c${at}":${JSON.stringify(own === null ? null : literalOf(kind, own))}`;
      if (replacement === 'none')
        throw new NonRetryableError(
          `"${name}" would be stored through the type of the selected column; give the field another name`,
        );
      return `"${replacement === undefined ? 'c' : 'a'}${at}":${this.#jsonOf(name, replacement ?? column, value)}`;
    });
    // With a misspelt field, the statement would store what was selected.
    if (!isUsed && this.#columns.some(({ selected }) => !source.key.includes(selected ?? -1))) {
      throw lacking(answer, 'no field that the statement uses');
    }
    return `{${fields.join()}}`;
  }

  /** @throws NonRetryableError if the server would change the value without an error */
  #jsonOf(name: string, { kind, takesUtc, misfit }: ValueType, value: unknown): string {
    const { table, computed } = this.#options;
    // The fields of a service are all texts.
    let cell = kind === 'json' && computed === null ? jsonTextOf(value) : textOf(value);
    if (cell === null) return 'null';
    if (kind === 'integer' && table.dialect === 'mysql' && /^(true|false)$/.test(cell))
      cell = cell === 'true' ? '1' : '0';
    if (takesUtc && value instanceof Date) cell = cell.replace(/Z$/, '');
    const wanted = misfit?.(cell) ?? null;
    if (wanted === null) return kind === 'list' && isJsonContainer(cell) ? cell : JSON.stringify(cell);
    throw new NonRetryableError(`"${name}" is ${abridged(cell, SHOWN_LENGTH)}, which is not ${wanted}`);
  }

  /** The server infers the type of a parameter from its place, so each whole value is replaced by one. */
  async #postgresPlaces(
    session: Session,
    uses: readonly Use[],
    isWanted: (reference: Reference) => boolean,
  ): Promise<Places> {
    const places: Places = new Map();
    for (const { statement, references } of uses) {
      const wholes = references.filter((reference) => reference.isWhole && isWanted(reference));
      if (wholes.length === 0) continue;
      const prepared = (first: number) => {
        const tokens = statement.tokens.map((token, at) => {
          const index = wholes.findIndex(({ from, to }) => from <= at && at < to);
          return index < 0 ? token : at === wholes[index]?.from ? `$${first + index}` : '';
        });
        return unbounded({ ...statement, tokens, rows: { sql: this.#sql, json: '[]' } }, this.#options.table);
      };
      const own = prepared(0).values.length;
      const oids = await parameterTypes(session, prepared(own + 1).text);
      const types = await postgresTypes(session, oids.slice(own));
      for (const [at, type] of types.entries()) addPlace(places, wholes[at]!.column, type);
    }
    return places;
  }
}

function isSameType(one: ValueType, other: ValueType): boolean {
  return one.declared === other.declared && one.fromCell === other.fromCell;
}

/** Null unless there is exactly one type. */
function agreed([type, ...others]: readonly ValueType[]): ValueType | null {
  if (type === undefined || !others.every((other) => isSameType(type, other))) return null;
  return { ...type, takesUtc: [type, ...others].every(({ takesUtc }) => takesUtc === true) };
}

function carrierOf(place: ValueType, dialect: Dialect): ValueType {
  return dialect === 'postgres' ? place : mysqlCarrier(place);
}

/**
 * A selected column that is only stored gets the type of its place. Its other uses need the selected type.
 *
 * @param stores the types of the places where it is stored, as far as they are known
 */
function withReplacement(
  column: RelationColumn,
  stores: readonly ValueType[],
  uses: readonly Use[],
  dialect: Dialect,
): RelationColumn {
  const own = uses.flatMap(({ references }) => references).filter((one) => isSameName(one.column, column.name));
  const isOnlyStored =
    own.length > 0 && own.every(({ isStored }) => isStored) && uses.every(({ names }) => names !== null);
  const isMysql = dialect === 'mysql';
  const mayRound = /^(time|float)$/.test(column.kind) || (isMysql && column.kind === 'decimal');
  const isUnknown = isMysql && stores.length === 0 && (mayRound || column.kind === 'text');
  const type = isUnknown ? textType({ dialect }) : agreed(stores.map((place) => carrierOf(place, dialect)));
  // Bytes have no text.
  const isBytesAsText = isMysql && column.kind === 'binary' && type?.fromCell === '?';
  if (isOnlyStored && type !== null && !isBytesAsText)
    return isSameType(type, column) ? column : { ...column, replacement: type };
  const isOtherPlace = stores.some((place) => !isSameType(place, column));
  return mayRound && (isOtherPlace || (isUnknown && own.some(({ isStored }) => isStored)))
    ? { ...column, replacement: 'none' }
    : column;
}

/** By the name of a column in lower case: the types of the places where it is stored. */
type Places = Map<string, readonly ValueType[]>;

function addPlace(places: Places, column: string, type: ValueType): void {
  places.set(column.toLowerCase(), [...(places.get(column.toLowerCase()) ?? []), type]);
}

/** None if the server cannot tell; the statement itself then shows what is wrong. */
async function parameterTypes(session: Session, text: string): Promise<readonly number[]> {
  const find = async () => {
    await session.query(`PREPARE polaris_places AS ${text}`);
    const { rows } = await session.query(
      "SELECT unnest(parameter_types)::oid AS oid FROM pg_prepared_statements WHERE name = 'polaris_places'",
    );
    await session.query('DEALLOCATE polaris_places');
    return rows.map((row) => Number(row['oid']));
  };
  return reading(session, find).catch((thrown) => {
    if (/^(wrong|rows)$/.test(session.failureOf(thrown))) return [];
    throw thrown;
  });
}

/** Only the job's table is looked at. */
async function mysqlPlaces(
  session: Session,
  table: Table,
  uses: readonly Use[],
  isWanted: (reference: Reference) => boolean,
): Promise<Places> {
  const places: Places = new Map();
  for (const { column, assigned } of uses.flatMap(({ references }) => references).filter(isWanted)) {
    if (assigned === null) continue;
    const query = { text: `SELECT ${quoted([assigned], 'mysql')} FROM ${table.name}`, values: [] };
    const [type] = await describe(session, query).catch((thrown) => {
      if (session.failureOf(thrown) === 'wrong') return [];
      throw thrown;
    });
    if (type !== undefined) addPlace(places, column, type);
  }
  return places;
}

function columnsOf(uses: readonly Use[], { table, source, computed }: RelationOptions): readonly RelationColumn[] {
  const isNamed = (name: string) => uses.some(({ names }) => names?.has(name.toLowerCase()) ?? true);
  const columns = source.columns
    .map((column, selected): RelationColumn => {
      const isReplaced = computed?.some((name) => isSameName(name, column.name)) && !source.key.includes(selected);
      return isReplaced ? { ...textType(table), name: column.name, selected: null } : { ...column, selected };
    })
    .filter(({ name }) => isNamed(name));
  const referenced = uses.flatMap(({ references }) => references.map(({ column }) => column));
  const declared = (computed ?? []).filter(isNamed).map((name) => name.toLowerCase());
  for (const name of [...referenced, ...declared]) {
    if (columns.some((column) => isSameName(column.name, name))) continue;
    if (computed !== null && !computed.some((one) => isSameName(one, name))) {
      const known = [...source.columns.map((column) => column.name), ...computed].join(', ');
      throw new Error(`${ROWS} has no column "${name}"; there are ${known}`);
    }
    columns.push({ ...textType(table), name, selected: null });
  }
  if (columns.length > 0) return columns;
  throw new Error(`the statement uses no column of ${ROWS}; write them with its name, as in r.id`);
}

function sqlOf(columns: readonly RelationColumn[], dialect: Dialect): BoundRows['sql'] {
  const declared: string[] = [];
  const read = (cell: string, type: ValueType): string => {
    const path = dialect === 'postgres' ? '' : ` PATH '$.${cell}' ERROR ON ERROR`;
    declared.push(`${cell} ${type.declared}${path}`);
    return type.fromCell.replace('?', `cells.${cell}`);
  };
  const values = columns.map((column, at) => {
    const { replacement: type = 'none' } = column;
    const own = read(`c${at}`, column);
    const value = type === 'none' ? own : `coalesce(${read(`a${at}`, type)}, ${converted(own, type, dialect)})`;
    return `${value} AS ${quoted([column.name], dialect)}`;
  });
  const from = (parameter: string) =>
    dialect === 'postgres'
      ? `json_to_recordset(${parameter}::json) AS cells (${declared.join(', ')})`
      : `JSON_TABLE(${parameter}, '$[*]' COLUMNS (${declared.join(', ')})) AS cells`;
  return (parameter) => `(SELECT ${values.join(', ')} FROM ${from(parameter)})`;
}

/** A selected value, as the assignment to a place of this type would convert it. */
function converted(value: string, type: ValueType, dialect: Dialect): string {
  if (dialect === 'postgres') return `CAST(${value} AS ${type.castTo ?? type.declared})`;
  return type.fromCell === '?' ? type.asCell.replace('?', () => value) : value;
}

/** SQL has names without letter case. */
export function fieldOf(answer: Answer, name: string): unknown {
  const key = Object.hasOwn(answer, name) ? name : Object.keys(answer).find((one) => isSameName(one, name));
  return key === undefined ? undefined : answer[key];
}

function lacking(answer: Answer, what: string): Error {
  const names = Object.keys(answer).filter((name) => answer[name] !== undefined);
  return new NonRetryableError(`the answer has ${what}; it has ${names.join(', ') || 'none'}. For NULL, answer null`);
}

/** A vector. It cannot end the value around it, and the server refuses a malformed one. */
const NUMBERS = /^\[[\d.,e+-]*\]$/;

/** Another text may be a literal of PostgreSQL, such as `{1,2}`. */
function isJsonContainer(text: string): boolean {
  if (NUMBERS.test(text)) return true;
  try {
    return /^\s*(\[|\{\s*")/.test(text) && JSON.parse(text) !== null;
  } catch {
    return false;
  }
}
