/**
 * Writes the lines of CSV with code that is generated for the types of their columns.
 *
 * Invariant: a cell gets the bytes that its `append` writes. The code itself writes only nulls, integers of 32 bits and
 * short texts that need no quotes.
 */
import type { Data } from 'apache-arrow';
import { validityOf } from '../arrow/column-values.ts';
import { compiled, INLINED_COLUMNS_MAX, isNullCode } from '../arrow/generated-code.ts';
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
/** A text is copied in blocks of this size, of which the last may reach beyond its end. */
const BLOCK_BYTES = 16;
/** The room for a cell and the separator or line end behind it. */
const CELL_BYTES_MAX = COPIED_BYTES_MAX + BLOCK_BYTES;

export function linesAppender(
  cells: readonly CsvCells[],
  rows: number,
  style: LineStyle,
  out: TextBuffer,
): RowsAppender {
  const { separator, lineEnd, mendedBytesMax, mend } = style;
  const shapes = cells.map(shapeOf);
  const key = `csv ${separator} ${lineEnd} ${shapes.map(({ kind, hasNulls }) => kind + Number(hasNulls))}`;
  const append =
    cells.length > INLINED_COLUMNS_MAX ? null : compiled<readonly unknown[], number>(key, () => bodyOf(shapes, style));
  if (append !== null) {
    const parts = [rows, out, putInteger, mendedBytesMax, mend, ...cells.flatMap(partsOf)];
    return (first, lengthMax) => append([first, lengthMax, ...parts]);
  }
  return (first, lengthMax) => {
    let row = first;
    for (; row < rows && out.length < lengthMax; row++) {
      const start = out.length;
      for (let at = 0; at < cells.length; at++) {
        if (at > 0) out.addByte(separator);
        cells[at]!.append(row);
      }
      if (out.length - start <= mendedBytesMax) mend(start);
      out.addText(lineEnd);
    }
    return row;
  };
}

interface Shape {
  readonly kind: CsvCells['kind'];
  readonly hasNulls: boolean;
}

function shapeOf(cells: CsvCells): Shape {
  return { kind: cells.kind, hasNulls: cells.kind !== 'other' && validityOf(cells.column) !== null };
}

/** The variables that the code has for each column. */
const NAMES = ['append', 'bits', 'offset', 'values', 'ends', 'endMax'];

function partsOf(cells: CsvCells): readonly unknown[] {
  if (cells.kind === 'other') return [cells.append, null, 0, null, null, 0];
  const { values, valueOffsets, offset, length } = cells.column;
  const common = [cells.append, validityOf(cells.column), offset];
  if (cells.kind === 'number') return [...common, values, null, 0];
  if (cells.kind === 'int64')
    return [...common, new Int32Array(values.buffer, values.byteOffset, 2 * values.length), null, 0];
  return [...common, viewOf(values), valueOffsets, valueOffsets[length]! - BLOCK_BYTES];
}

function bodyOf(shapes: readonly Shape[], { separator, lineEnd }: LineStyle): string {
  const common = ['first', 'lengthMax', 'rows', 'out', 'putInteger', 'mendedBytesMax', 'mend'];
  const names = [...common, ...shapes.flatMap((_, at) => NAMES.map((name) => name + at))];
  const room = (shapes.length + 1) * CELL_BYTES_MAX;
  const reserve = `view = out.reserveView(${room}); to = out.length | 0; toMax = view.byteLength - ${room} | 0;`;
  const cells = shapes.map(({ kind, hasNulls }, at) => {
    const append = `{ out.length = to; append${at}(row); ${reserve} }`;
    if (kind === 'other') return append;
    const code = kind === 'text' || kind === 'plain' ? textCode(at, kind, separator) : integerCode(at, kind);
    return `${hasNulls ? `if (!${isNullCode(`bits${at}`, `offset${at}`, 'row')})` : ''} { ${code} else ${append} }`;
  });
  const put = (byte: number): string => `view.setUint8(to, ${byte}); to = to + 1 | 0;\n`;
  return `const ${names.map((name, at) => `${name} = given[${at}]`)};
    let view, to, toMax, row = first | 0;
    ${reserve}
    for (; row < rows && to < lengthMax; row++) {
      if (to > toMax) { out.length = to; ${reserve} }
      const lineStart = to;
      ${cells.join(put(separator))}
      if (to - lineStart <= mendedBytesMax) { out.length = to; mend(lineStart); ${reserve} }
      ${Array.from(Buffer.from(lineEnd), put).join('')}
    }
    out.length = to;
    return row;`;
}

/** Returns an `if` statement that writes the cell if it can, like `textCode`. */
function integerCode(at: number, kind: 'int64' | 'number'): string {
  const [read, fits] =
    kind === 'int64'
      ? [`low = values${at}[2 * row]`, `values${at}[2 * row + 1] === low >> 31`]
      : [`value = values${at}[row], low = value | 0`, 'value === low'];
  return `const ${read}; if (${fits} && low > ${-(2 ** 31)}) to = putInteger(view, to, low);`;
}

/**
 * Whether a text that begins with a blank or a quote needs quotes depends on the style, so `append` decides that. A float
 * moves eight bytes at once. Only a NaN might change on the way, and its last two bytes are never UTF-8.
 */
function textCode(at: number, kind: 'text' | 'plain', separator: number): string {
  const zeroBytes = (word: string): string => `((${word}) - 0x01010101 & ~(${word}) & 0x80808080)`;
  const marks = [separator, 0x22, 0x0d, 0x0a].map((byte) => zeroBytes(`word ^ ${Math.imul(byte, 0x01010101)}`));
  const copy =
    kind === 'plain'
      ? `for (let done = 0; isCopied && done < length; done += 16) {
          view.setFloat64(to + done, values${at}.getFloat64(start + done, true), true);
          view.setFloat64(to + done + 8, values${at}.getFloat64(start + done + 8, true), true);
        }`
      : `for (let done = 0; isCopied && done < length; done += 4) {
          const word = values${at}.getInt32(start + done, true);
          view.setInt32(to + done, word, true);
          isCopied = (${marks.join(' | ')}) === 0;
        }`;
  return `const start = ends${at}[row], end = ends${at}[row + 1], length = end - start | 0;
    let isCopied = length > 0 && length <= ${COPIED_BYTES_MAX} && end <= endMax${at} && values${at}.getUint8(start) > 0x22;
    ${copy}
    if (isCopied) to = to + length | 0;`;
}
