/**
 * Writes the cells of a CSV line with code that is generated for the types of its columns.
 *
 * Invariant: a cell gets the bytes that its `append` writes. The code itself writes only nulls, integers of 32 bits and
 * short texts that need no quotes.
 */
import type { Data } from 'apache-arrow';
import { validityOf } from '../arrow/column-values.ts';
import { compiled, INLINED_COLUMNS_MAX, isNullCode } from '../arrow/generated-code.ts';
import { putInteger, type TextBuffer, viewOf } from './text-buffer.ts';

/** Appends the cell of a row, or all its cells. */
export type CellAppender = (row: number) => void;

export type CsvCells = { readonly append: CellAppender } & (
  | { readonly kind: 'other' }
  | { readonly kind: 'int64'; readonly column: Data }
  /** Valid UTF-8 with 32-bit offsets. It is plain if no cell has a separator, a quote or a line end. */
  | { readonly kind: 'text'; readonly column: Data; readonly isPlain: boolean }
);

/** A longer text is copied faster by a call. */
const COPIED_BYTES_MAX = 96;
/** A text is copied in words, of which the last may reach beyond its end. One more byte is for the separator. */
const CELL_BYTES_MAX = COPIED_BYTES_MAX + 4;

/** Returns a function that appends the cells of a row, with separators between them. */
export function cellsAppender(cells: readonly CsvCells[], separator: number, out: TextBuffer): CellAppender {
  const kinds = cells.map(({ kind }) => kind);
  const make =
    cells.length > INLINED_COLUMNS_MAX
      ? null
      : compiled<unknown, CellAppender>(`csv ${separator} ${kinds}`, () => bodyOf(kinds, separator));
  if (make !== null) return make([out, putInteger, ...cells.map(partsOf)]);
  return (row) => {
    for (let at = 0; at < cells.length; at++) {
      if (at > 0) out.addByte(separator);
      cells[at]!.append(row);
    }
  };
}

/** Returns the values of the variables that `bodyOf` declares for a column. */
function partsOf(cells: CsvCells): readonly unknown[] {
  if (cells.kind === 'other') return [cells.append];
  const { values, valueOffsets, offset } = cells.column;
  const common = [cells.append, validityOf(cells.column), offset];
  if (cells.kind === 'text') return [...common, viewOf(values), valueOffsets, values.length - 3, cells.isPlain];
  return [...common, new Int32Array(values.buffer, values.byteOffset, 2 * values.length)];
}

function bodyOf(kinds: readonly CsvCells['kind'][], separator: number): string {
  const names = ['append', 'bits', 'offset', 'values', 'ends', 'endMax', 'isPlain'];
  const variables = kinds.map((_, at) => `[${names.map((name) => name + at)}]`);
  const reserve = `view = out.reserveView(${kinds.length * CELL_BYTES_MAX}); to = out.length;`;
  const cells = kinds.map((kind, at) => {
    const append = `{ out.length = to; append${at}(row); ${reserve} }`;
    if (kind === 'other') return append;
    const code = kind === 'text' ? textCode(at, separator, append) : integerCode(at, append);
    return `if (!${isNullCode(`bits${at}`, `offset${at}`, 'row')}) { ${code} }`;
  });
  return `const [out, putInteger, ${variables}] = given;
    return (row) => {
      let view, to;
      ${reserve}
      ${cells.join(`view.setUint8(to++, ${separator});\n`)}
      out.length = to;
    };`;
}

function integerCode(at: number, append: string): string {
  return `const low = values${at}[2 * row];
    if (values${at}[2 * row + 1] === low >> 31 && low > ${-(2 ** 31)}) to = putInteger(view, to, low); else ${append}`;
}

/** Whether a text that begins with a blank or a quote needs quotes depends on the style, so `append` decides that. */
function textCode(at: number, separator: number, append: string): string {
  const zeroBytes = (word: string): string => `((${word}) - 0x01010101 & ~(${word}) & 0x80808080)`;
  const marks = [separator, 0x22, 0x0d, 0x0a].map((byte) => zeroBytes(`word ^ ${Math.imul(byte, 0x01010101)}`));
  return `const start = ends${at}[row], end = ends${at}[row + 1];
    let isCopied = start < end && end - start <= ${COPIED_BYTES_MAX} && end <= endMax${at} && values${at}.getUint8(start) > 0x22;
    for (let from = start; isCopied && from < end; from += 4) {
      const word = values${at}.getInt32(from, true);
      view.setInt32(to + from - start, word, true);
      isCopied = isPlain${at} || (${marks.join(' | ')}) === 0;
    }
    if (isCopied) to += end - start; else ${append}`;
}
