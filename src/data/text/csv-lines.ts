/**
 * Writes the lines of CSV with code that is generated for the types of their columns.
 *
 * Invariant: a cell gets the bytes that its `append` writes. The code itself writes only nulls, integers of 32 bits and
 * short texts that need no quotes.
 */
import type { Data } from 'apache-arrow';
import { validityOf } from '../arrow/column-values.ts';
import { compiled, INLINED_COLUMNS_MAX, isNullCode } from '../arrow/generated-code.ts';
import { copyText, lowestBit, marksOf, repeated, TEXT_BLOCK_BYTES } from './cell-words.ts';
import { putInteger, type TextBuffer, viewOf } from './text-buffer.ts';
import type { RowsAppender } from './text-writer.ts';

/** Appends the cell of a row. */
export type CellAppender = (row: number) => void;

export type CsvCells = { readonly append: CellAppender } & (
  | { readonly kind: 'other' }
  /** The values of `number` are of a typed array, and an integer among them is written without a point. */
  | { readonly kind: 'int64' | 'number'; readonly column: Data }
  /** Valid UTF-8 with 32-bit offsets. That of `plain` has no separator, quote or line end. */
  | { readonly kind: 'text' | 'plain'; readonly column: Data }
);

export interface LineStyle {
  readonly separator: number;
  readonly lineEnd: string;
  /** A line of at most this many bytes is passed to `mend` before it gets its end. */
  readonly mendedBytesMax: number;
  /** @param start the position of the line in the buffer */
  readonly mend: (start: number) => void;
}

/** A longer text is copied faster by a call. */
const COPIED_BYTES_MAX = 96;
/** The room for a cell and the separator or line end behind it. */
const CELL_BYTES_MAX = COPIED_BYTES_MAX + TEXT_BLOCK_BYTES;

export function linesAppender(
  cells: readonly CsvCells[],
  rows: number,
  style: LineStyle,
  out: TextBuffer,
): RowsAppender {
  const appendLine = lineAppender(cells, style, out);
  return (first, lengthMax) => {
    let row = first;
    for (; row < rows && out.length < lengthMax; row++) appendLine(row);
    return row;
  };
}

function lineAppender(cells: readonly CsvCells[], style: LineStyle, out: TextBuffer): CellAppender {
  const { separator, lineEnd, mendedBytesMax, mend } = style;
  const shapes = cells.map(shapeOf);
  const key = `csv ${separator} ${lineEnd} ${shapes.map(({ kind, hasNulls }) => kind + Number(hasNulls))}`;
  const make =
    cells.length > INLINED_COLUMNS_MAX ? null : compiled<unknown, CellAppender>(key, () => bodyOf(shapes, style));
  if (make !== null) return make([HELPERS, out, mendedBytesMax, mend, ...cells.map(partsOf)]);
  return (row) => {
    const start = out.length;
    for (let at = 0; at < cells.length; at++) {
      if (at > 0) out.addByte(separator);
      cells[at]!.append(row);
    }
    if (out.length - start <= mendedBytesMax) mend(start);
    out.addText(lineEnd);
  };
}

interface Shape {
  readonly kind: CsvCells['kind'];
  readonly hasNulls: boolean;
}

function shapeOf(cells: CsvCells): Shape {
  return { kind: cells.kind, hasNulls: cells.kind !== 'other' && validityOf(cells.column) !== null };
}

/** Returns the values of the variables that `bodyOf` declares for a column. */
function partsOf(cells: CsvCells): readonly unknown[] {
  if (cells.kind === 'other') return [cells.append];
  const { values, valueOffsets, offset, length } = cells.column;
  const common = [cells.append, validityOf(cells.column), offset];
  if (cells.kind === 'number') return [...common, values];
  if (cells.kind === 'int64') return [...common, new Int32Array(values.buffer, values.byteOffset, 2 * values.length)];
  return [...common, viewOf(values), valueOffsets, valueOffsets[length]! - TEXT_BLOCK_BYTES];
}

/** The code has no loop, for each of which V8 might compile all of it once more. */
function bodyOf(shapes: readonly Shape[], { separator, lineEnd }: LineStyle): string {
  const names = ['append', 'bits', 'offset', 'values', 'ends', 'endMax'];
  const variables = shapes.map((_, at) => `[${names.map((name) => name + at)}]`);
  const reserve = `view = out.reserveView(${(shapes.length + 1) * CELL_BYTES_MAX}); to = out.length | 0;`;
  const cells = shapes.map(({ kind, hasNulls }, at) => {
    const append = `{ out.length = to; append${at}(row); ${reserve} }`;
    if (kind === 'other') return append;
    const code = kind === 'text' || kind === 'plain' ? textCode(at, kind, separator) : integerCode(at, kind);
    return `${hasNulls ? `if (!${isNullCode(`bits${at}`, `offset${at}`, 'row')})` : ''} { ${code} else ${append} }`;
  });
  const put = (byte: number): string => `view.setUint8(to, ${byte}); to = to + 1 | 0;\n`;
  return `var [{ ${Object.keys(HELPERS)} }, out, mendedBytesMax, mend, ${variables}] = given;
    return (row) => {
      let view, to;
      ${reserve}
      const lineStart = to;
      ${cells.join(put(separator))}
      if (to - lineStart <= mendedBytesMax) { out.length = to; mend(lineStart); ${reserve} }
      ${Array.from(Buffer.from(lineEnd), put).join('')}
      out.length = to;
    };`;
}

/** Returns an `if` statement that writes the cell if it can, like `textCode`. */
function integerCode(at: number, kind: 'int64' | 'number'): string {
  const [read, fits] =
    kind === 'int64'
      ? [`low = values${at}[2 * row]`, `values${at}[2 * row + 1] === low >> 31`]
      : [`value = values${at}[row], low = value | 0`, 'value === low'];
  return `const ${read}; if (${fits} && low > ${-(2 ** 31)}) to = putInteger(view, to, low);`;
}

/** Whether a text that begins with a blank or a quote needs quotes depends on the style, so `append` decides that. */
function textCode(at: number, kind: 'text' | 'plain', separator: number): string {
  const isCopied = [
    `length > 0 && length <= ${COPIED_BYTES_MAX} && start + length <= endMax${at} && values${at}.getUint8(start) > 0x22`,
    ...(kind === 'text' ? [`!hasSpecial(values${at}, start, length, ${repeated(separator)})`] : []),
  ];
  return `const start = ends${at}[row], length = ends${at}[row + 1] - start | 0;
    if (${isCopied.join(' && ')}) to = copyText(values${at}, start, length, view, to);`;
}

/** Whether a text has a separator, a quote or a line end. It may read up to seven bytes beyond the text. */
function hasSpecial(view: DataView, from: number, length: number, separators: number): boolean {
  for (let done = 0; done < length; done += 8) {
    const first = view.getInt32(from + done, true);
    const second = view.getInt32(from + done + 4, true);
    const marks = marksOf(first, second, separators, 0x22222222) | marksOf(first, second, 0x0a0a0a0a, 0x0d0d0d0d);
    if (marks !== 0) return done + lowestBit(marks) < length;
  }
  return false;
}

const HELPERS = { putInteger, copyText, hasSpecial };
