/**
 * Builds the rows of a schema with one object literal, which reads the usual values straight from their buffers. V8 runs
 * that several times as fast as a loop over the names.
 *
 * Invariant: a cell has the value that its `read` gives.
 */
import type { Data } from 'apache-arrow';
import { typeText } from '../arrow/column-type.ts';
import { COPIED_LENGTH_MAX, type DecodedText, validityOf } from '../arrow/column-values.ts';
import { compiled, INLINED_COLUMNS_MAX, isNullCode, keyLiteral } from '../arrow/generated-code.ts';

export type ReadRow = (index: number) => Record<string, unknown>;

export interface CellSource {
  readonly read: (index: number) => unknown;
  /** Set if `read` gives the 64-bit floats of this column, or its 64-bit integers with the small ones as numbers. */
  readonly numbers?: Data;
  /** Set if `read` gives these texts. */
  readonly text?: DecodedText;
}

type CellKind = 'float64' | 'int64' | 'text' | 'other';

/** Returns a function that gives each row as a new, ordinary object. */
export function rowBuilder(names: readonly string[], sources: readonly CellSource[]): ReadRow {
  const kinds = sources.map((source) => (sources.length > INLINED_COLUMNS_MAX ? 'other' : kindOfSource(source)));
  const build = compiled<unknown, ReadRow>(`read ${kinds} ${JSON.stringify(names)}`, () => bodyOf(names, kinds));
  if (build !== null) return build(sources.map((source, at) => partsOf(source, kinds[at]!)));
  return (index) => Object.fromEntries(names.map((name, at) => [name, sources[at]!.read(index)]));
}

function kindOfSource({ numbers, text }: CellSource): CellKind {
  if (text !== undefined) return 'text';
  const type = numbers === undefined ? null : typeText(numbers.type);
  return type === 'float64' || type === 'int64' ? type : 'other';
}

/** Returns the values of the variables that `bodyOf` declares for a column. */
function partsOf({ read, numbers, text }: CellSource, kind: CellKind): readonly unknown[] {
  if (kind === 'other') return [read];
  const data = text?.data ?? numbers!;
  const { values, valueOffsets, offset } = data;
  const common = [read, validityOf(data), offset];
  if (text !== undefined) return [...common, valueOffsets, text.isAscii ? text.all : null, valueOffsets[0]];
  return [...common, kind === 'int64' ? new Int32Array(values.buffer, values.byteOffset, 2 * values.length) : values];
}

function bodyOf(names: readonly string[], kinds: readonly CellKind[]): string {
  // Only a computed key `__proto__` makes a property. A plain one would set the prototype.
  const keyOf = (name: string): string => (name === '__proto__' ? `[${keyLiteral(name)}]` : keyLiteral(name));
  const variables = kinds.map((kind, at) =>
    kind === 'other'
      ? `const read${at} = given[${at}][0];`
      : `const [read${at}, bits${at}, offset${at}, values${at}, all${at}, first${at}] = given[${at}];`,
  );
  const properties = names.map((name, at) => `${keyOf(name)}: ${cellCode(kinds[at]!, at)}`);
  return `${variables.join('')} return (index) => { let a, b; return { ${properties} }; };`;
}

function cellCode(kind: CellKind, at: number): string {
  const read = `read${at}(index)`;
  const orNull = `${isNullCode(`bits${at}`, `offset${at}`, 'index')} ? null :`;
  switch (kind) {
    case 'float64':
      return `${orNull} values${at}[index]`;
    case 'int64':
      return `${orNull} values${at}[2 * index + 1] === (a = values${at}[2 * index]) >> 31 ? a : ${read}`;
    case 'text':
      return `${orNull} all${at} !== null && (b = values${at}[index + 1]) - (a = values${at}[index]) <= ${COPIED_LENGTH_MAX}
        ? all${at}.slice(a - first${at}, b - first${at}) : ${read}`;
    case 'other':
      return read;
  }
}
