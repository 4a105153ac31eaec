/**
 * Tracks number and date formats across the parts of a table: the files of a put, or the groups of a pipe.
 *
 * Parts may use different formats as long as their own cells are unambiguous. An ambiguous cell such as `1,200` or
 * `01/02/2026` follows the other parts, if they agree and use the same CSV separator.
 *
 * Invariant: no accepted part has a value that depends on a convention which another part rules out.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { PolarisError } from '../../base/errors.ts';
import { COLUMNS_MAX } from '../../base/limits.ts';
import { MIB } from '../../base/units.ts';
import { DATE_ORDERS, DECIMAL_MARKS } from '../../protocol/api/table-reading.ts';
import type { Fact, PlacedCell } from './spelled/conventions.ts';
import { excerpt, typesHint } from './text-cells.ts';
import { areThousands } from './thousands-points.ts';

export interface ColumnSpelling {
  readonly column: string;
  readonly facts: readonly Fact[];
  /** The first cell that its own part leaves ambiguous. */
  readonly doubt: PlacedCell | undefined;
}

/** What the reader of one part exchanges with the others. Spellings are by position. */
export interface PartSpellings {
  /** Records the facts from this part's cells, before they are converted. */
  note(spellings: readonly ColumnSpelling[], separator: string): void;
  /** Returns the facts known about a column from the parts so far. */
  shown(column: string, at: number, separator: string): readonly Fact[];
  hasDecimalCommas(): boolean;
  /**
   * Must be called after the part's last row.
   * @throws PolarisError BAD_DATA if the part contradicts another
   */
  accept(spellings: readonly ColumnSpelling[], separator: string): void;
}

interface KnownColumn {
  /** Maps each fact to the name of the first part that established it. */
  readonly facts: Map<Fact, string>;
  readonly separators: Set<string>;
}

const OPTIONS = [
  ['--decimal-mark', DECIMAL_MARKS],
  ['--date-order', DATE_ORDERS],
] as const;

/** Limits for an untrusted summary. They exceed the facts of any column and the JSON size of the widest table. */
const FACTS_MAX = 32;
const FACT_LENGTH_MAX = 32;
const SUMMARY_BYTES = 1 * MIB;

export class TableSpellings {
  /** Keyed by column name. A pipe uses positions instead, which keeps its summary short. */
  readonly #columns = new Map<string | number, KnownColumn>();
  #isPipe = false;

  /**
   * @param summary the `summary` of the pipe's earlier groups, or `none`
   * @throws PolarisError BAD_REQUEST
   */
  static ofPipe(summary: string): TableSpellings {
    const table = new TableSpellings();
    table.#isPipe = true;
    for (const [at, facts] of parseSummary(summary).entries())
      for (const fact of facts) table.#known('', at).facts.set(fact, 'earlier rows');
    return table;
  }

  /** The facts of a pipe, compressed so that they fit into an HTTP header for any number of columns. */
  get summary(): string {
    const length = Math.max(-1, ...[...this.#columns.keys()].map(Number)) + 1;
    const facts = Array.from({ length }, (_, at) => [...this.#known('', at).facts.keys()].sort());
    return deflateRawSync(JSON.stringify(facts)).toString('base64url');
  }

  /** @param name the part's name in error messages */
  part(name: string): PartSpellings {
    return {
      note: (spellings, separator) => this.#add(name, spellings, separator, (fact) => !fact.startsWith('assumes ')),
      shown: (column, at, separator) => {
        const { facts, separators } = this.#known(column, at);
        return [...separators].every((one) => one === separator) ? [...facts.keys()] : [];
      },
      hasDecimalCommas: () => this.#hasDecimalCommas(),
      accept: (spellings, separator) => {
        this.#add(name, spellings, separator, () => true);
        const hasCommas = this.#hasDecimalCommas();
        for (const [at, spelling] of spellings.entries()) {
          if (spelling.facts.length === 0) continue;
          const { facts } = this.#known(spelling.column, at);
          const late = this.#isPipe ? lateThousands(spelling, facts, hasCommas) : null;
          const why = otherUnit(spelling, facts) ?? contradiction(spelling, facts) ?? late;
          if (why !== null) throw new PolarisError('BAD_DATA', `${why}; ${typesHint(spelling.column, 'utf8')}.`);
        }
      },
    };
  }

  #add(part: string, spellings: readonly ColumnSpelling[], separator: string, counts: (fact: Fact) => boolean): void {
    for (const [at, { column, facts }] of spellings.entries()) {
      const known = this.#known(column, at);
      if (facts.length > 0) known.separators.add(separator);
      for (const fact of facts.filter(counts)) if (!known.facts.has(fact)) known.facts.set(fact, part);
    }
  }

  #known(column: string, at: number): KnownColumn {
    const key = this.#isPipe ? at : column;
    const known = this.#columns.get(key) ?? { facts: new Map(), separators: new Set() };
    this.#columns.set(key, known);
    return known;
  }

  #hasDecimalCommas(): boolean {
    return [...this.#columns.values()].some(({ facts }) => facts.has('not point'));
  }
}

/** zod is not used here, since each conversion thread would have to load it. */
function isListOf(value: unknown, lengthMax: number, isItem: (item: unknown) => boolean): boolean {
  return Array.isArray(value) && value.length <= lengthMax && value.every(isItem);
}

function isFact(value: unknown): boolean {
  return typeof value === 'string' && value.length <= FACT_LENGTH_MAX;
}

/** A fact that this version does not know has no effect. */
function parseSummary(summary: string): Fact[][] {
  if (summary === 'none') return [];
  try {
    const json = inflateRawSync(Buffer.from(summary, 'base64url'), { maxOutputLength: SUMMARY_BYTES });
    const columns: unknown = JSON.parse(json.toString());
    if (isListOf(columns, COLUMNS_MAX, (facts) => isListOf(facts, FACTS_MAX, isFact))) return columns as Fact[][];
    throw new Error('the summary is no list of facts for each column');
  } catch (cause) {
    const detail = 'polaris-spellings must be none, or the spellings in the answer to the previous append';
    throw new PolarisError('BAD_REQUEST', detail, { cause });
  }
}

type Facts = KnownColumn['facts'];

/** Describes conflicting units. As within one file, plain numbers may mix with a currency but not with percentages. */
function otherUnit({ column }: ColumnSpelling, facts: Facts): string | null {
  const units = [...facts].filter(([fact]) => fact.startsWith('unit ') && (fact !== 'unit ' || facts.has('unit %')));
  if (units.length < 2) return null;
  const [one, other] = units.map(([fact, part]) => `${fact.slice('unit '.length) || 'no unit'} in ${part}`);
  return `Column ${excerpt(column)} has ${one} and ${other}; write all alike`;
}

function contradiction({ column, facts: own, doubt }: ColumnSpelling, facts: Facts): string | null {
  for (const [option, conventions] of OPTIONS) {
    const wrong = conventions.find((one) => facts.has(`assumes ${one}`) && facts.has(`not ${one}`));
    if (wrong === undefined) continue;
    const right = conventions.find((one) => !facts.has(`not ${one}`));
    const fix = right === undefined ? 'write all alike' : `add ${option} ${right}, or write all alike`;
    const [reader, witness] = [facts.get(`assumes ${wrong}`), facts.get(`not ${wrong}`)];
    if (doubt === undefined || !own.includes(`assumes ${wrong}`))
      return `Column ${excerpt(column)} was read as with ${option} ${wrong} in ${reader}, which does not fit ${witness}; ${fix}`;
    const cell = `Line ${doubt.line}, column ${excerpt(column)}: ${excerpt(doubt.cell)}`;
    return `${cell} has another value if it is written as in ${witness}; ${fix}`;
  }
  return null;
}

/** Describes the problem if later rows of a pipe suggest that the point in an earlier `2.500` separated thousands. */
function lateThousands({ column }: ColumnSpelling, facts: Facts, hasCommas: boolean): string | null {
  const part = facts.get('grouped');
  if (part === undefined || !areThousands([...facts.keys()], hasCommas)) return null;
  return `The points of column ${excerpt(column)} in ${part} may separate thousands; add --decimal-mark comma or --decimal-mark point`;
}
