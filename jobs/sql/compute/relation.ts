/**
 * Relation: `:rows` of the statements. It is one bound JSON value, which the server expands to a table.
 *
 * It has the columns that the statements name. A selected column keeps its type. A computed one is text, unless a statement stores
 * it as it is: then it has the type of its place, since PostgreSQL assigns no text to a `vector`, and MySQL would store base64 as bytes.
 *
 * Invariant: a column that an answer lacks is never written as NULL.
 */
import { NonRetryableError } from '../../../src/base/non-retryable.ts';
import type { Session } from '../connection/session.ts';
import { quoted } from '../keys/names.ts';
import type { Table } from '../keys/table.ts';
import { reading } from '../preflight/subject.ts';
import type { Dialect } from '../syntax/dialect.ts';
import { type Reference, type RowsUse, rowsUseOf } from '../syntax/rows.ts';
import { type BoundRows, ROWS, type Statement, usesRows } from '../syntax/statement.ts';
import { isSameName } from '../syntax/syntax.ts';
import { type Column, describe, postgresTypes, textType, type ValueType } from './columns.ts';
import { type Cells, type Source, unbounded } from './source.ts';
import type { Answer } from './step.ts';
import { plainOf, textOf, Written } from './values.ts';

interface RelationColumn extends Column {
  /** Its place among the selected columns; null if only an answer has it. */
  readonly selected: number | null;
}

export interface RelationOptions {
  readonly table: Table;
  readonly source: Source;
  readonly statements: readonly Statement[];
  /** The columns of each answer: none without a step, and null if only the answers show them. */
  readonly computed: readonly string[] | null;
}

type Use = RowsUse & { readonly statement: Statement };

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
    const places =
      table.dialect === 'postgres'
        ? await asTexts.#postgresPlaces(session, uses)
        : await mysqlPlaces(session, table, uses);
    const typed = asTexts.#columns.map((column) => {
      const [type, ...others] = column.selected === null ? (places.get(column.name.toLowerCase()) ?? []) : [];
      const isAgreed = others.every(
        ({ declared, fromCell }) => declared === type?.declared && fromCell === type.fromCell,
      );
      return type !== undefined && isAgreed ? { ...type, name: column.name, selected: null } : column;
    });
    return new Relation(typed, options);
  }

  private constructor(columns: readonly RelationColumn[], options: RelationOptions) {
    this.#columns = columns;
    this.#options = options;
    this.#sql = sqlOf(columns, options.table.dialect);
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
    const fields = this.#columns.map(({ name, kind, selected }, at) => {
      const value = fieldOf(answer, name);
      if (value === undefined && selected === null) throw lacking(answer, `no field "${name}"`);
      isUsed ||= value !== undefined && !source.key.includes(selected ?? -1);
      const own = selected === null ? null : (cells[selected] ?? null);
      const isKept = value === undefined || (selected !== null && kind === 'json' && isEcho(value, own));
      return `"c${at}":${this.#jsonOf(kind, isKept ? own : textOf(value))}`;
    });
    // With a misspelt field, the statement would store what was selected.
    if (!isUsed && this.#columns.some(({ selected }) => !source.key.includes(selected ?? -1))) {
      throw lacking(answer, 'no field that the statement uses');
    }
    return `{${fields.join()}}`;
  }

  #jsonOf(kind: Column['kind'], cell: string | null): string {
    if (cell === null) return 'null';
    if (kind === 'list' && isJsonContainer(cell)) return cell;
    const isBit = kind === 'integer' && this.#options.table.dialect === 'mysql' && /^(true|false)$/.test(cell);
    return JSON.stringify(isBit ? String(Number(cell === 'true')) : cell);
  }

  /** The server infers the type of a parameter from its place, so each whole value is replaced by one. */
  async #postgresPlaces(session: Session, uses: readonly Use[]): Promise<Places> {
    const places: Places = new Map();
    const isComputed = ({ column }: Reference) =>
      this.#columns.some((one) => one.name === column && one.selected === null);
    for (const { statement, references } of uses) {
      const wholes = references.filter((reference) => reference.isWhole && isComputed(reference));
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

/** By the name of a computed column in lower case: the types of the places where it is stored. */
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

/** MySQL converts a text itself, except base64 to bytes and `true` to 1. Only the job's table is looked at. */
async function mysqlPlaces(session: Session, table: Table, uses: readonly Use[]): Promise<Places> {
  const places: Places = new Map();
  for (const { column, assigned } of uses.flatMap(({ references }) => references)) {
    if (assigned === null) continue;
    const query = { text: `SELECT ${quoted([assigned], 'mysql')} FROM ${table.name}`, values: [] };
    const [type] = await describe(session, query).catch((thrown) => {
      if (session.failureOf(thrown) === 'wrong') return [];
      throw thrown;
    });
    if (type?.kind === 'binary' || type?.kind === 'integer') addPlace(places, column, type);
  }
  return places;
}

function columnsOf(uses: readonly Use[], { table, source, computed }: RelationOptions): readonly RelationColumn[] {
  const isNamed = (name: string) => uses.some(({ names }) => names?.has(name.toLowerCase()) ?? true);
  const columns = source.columns
    .map((column, selected): RelationColumn => ({ ...column, selected }))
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

function sqlOf(columns: readonly Column[], dialect: Dialect): BoundRows['sql'] {
  const values = columns.map(
    ({ name, fromCell }, at) => `${fromCell.replace('?', `cells.c${at}`)} AS ${quoted([name], dialect)}`,
  );
  const declared = columns.map(({ declared }, at) =>
    dialect === 'postgres' ? `c${at} ${declared}` : `c${at} ${declared} PATH '$.c${at}' ERROR ON ERROR`,
  );
  const from = (parameter: string) =>
    dialect === 'postgres'
      ? `json_to_recordset(${parameter}::json) AS cells (${declared.join(', ')})`
      : `JSON_TABLE(${parameter}, '$[*]' COLUMNS (${declared.join(', ')})) AS cells`;
  return (parameter) => `(SELECT ${values.join(', ')} FROM ${from(parameter)})`;
}

/** SQL has names without letter case. */
export function fieldOf(answer: Answer, name: string): unknown {
  const key = Object.hasOwn(answer, name) ? name : Object.keys(answer).find((one) => isSameName(one, name));
  return key === undefined ? undefined : answer[key];
}

/** Taken as a new value, the JSON `null` would become NULL, and a JSON string would be parsed again. */
function isEcho(answer: unknown, json: string | null): boolean {
  return answer instanceof Written ? answer.json === json : answer === plainOf('json', json);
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
