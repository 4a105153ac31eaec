/**
 * The cells of a sheet that have a value, row by row.
 *
 * Nothing is allocated for the gaps between them, nor by the size that the sheet declares: a cell costs the same
 * wherever it is.
 *
 * Invariant: rows ascend, and so do the columns of a row.
 */

import { PolarisError } from '../../base/errors.ts';
import { COLUMNS_MAX, LINE_BYTES_MAX } from '../../base/limits.ts';
import { excerpt } from '../text/text-cells.ts';
import { damaged } from './archive.ts';
import { type CellValue, isoValue, lettersOf, NUMBER, numberValue } from './cell-values.ts';
import { isStringText } from './shared-strings.ts';
import type { Workbook } from './workbook.ts';
import { type Attributes, joinedText, unescapeText, type XmlHandler } from './xml.ts';

/** Maximum rows of a sheet, which is LibreOffice's limit. Excel's is 1,048,576. */
const SHEET_ROWS_MAX = 16 * 1_048_576;

export interface SheetCell extends CellValue {
  /** Zero-based column index. */
  readonly column: number;
}

export interface SheetRow {
  /** One-based row number, as the sheet shows it. */
  readonly number: number;
  /** Cells with an error or an uncalculated formula have empty text. A row never consists only of white space. */
  readonly cells: readonly SheetCell[];
  /** The reference of the first formula that has no stored result. */
  readonly uncalculated?: string | undefined;
}

/** Cells that are read as empty although they are not. */
interface Lost {
  readonly first: string;
  count: number;
}

export class SheetRows implements XmlHandler {
  isDone = false;
  readonly #workbook: Workbook;
  readonly #onRow: (row: SheetRow) => void;
  #number = 0;
  #cells: SheetCell[] = [];
  #rowLength = 0;
  #column = -1;
  #attributes: Attributes = {};
  /** The raw value of the current cell, or null if it has none. */
  #stored: string | null = null;
  #hasFormula = false;
  #errors: Lost | null = null;
  #uncalculated: string | undefined;

  constructor(workbook: Workbook, onRow: (row: SheetRow) => void) {
    this.#workbook = workbook;
    this.#onRow = onRow;
  }

  get warnings(): string[] {
    if (this.#errors === null) return [];
    const { first, count } = this.#errors;
    const cells = count === 1 ? `${first} is` : `${first} and ${count - 1} more are`;
    return [`Cells with an error have no value: ${cells} read as null.`];
  }

  open(name: string, attributes: () => Attributes, parent: string | undefined): void {
    if (name === 'c' && parent === 'row') this.#openCell(attributes());
    else if (name === 'row' && parent === 'sheetData') this.#openRow(attributes()['r']);
    else if (name === 'f') this.#hasFormula = true;
  }

  text(text: string, path: readonly string[]): void {
    const isValue = this.#attributes['t'] === 'inlineStr' ? isStringText(path) : path.at(-1) === 'v';
    if (isValue) this.#stored = joinedText(this.#stored ?? '', text);
  }

  close(name: string): void {
    if (this.isDone) return;
    if (name === 'c') this.#closeCell();
    else if (name === 'sheetData') this.isDone = true;
    else if (name === 'row' && this.#cells.some(({ text }) => text === '' || text.trim() !== '')) {
      this.#onRow({ number: this.#number, cells: this.#cells, uncalculated: this.#uncalculated });
      this.#cells = [];
    }
  }

  /** Rows and cells without a reference follow the one before. */
  #openRow(reference: string | undefined): void {
    const number = reference === undefined ? this.#number + 1 : Number(reference);
    if (!Number.isInteger(number) || number <= this.#number || number > SHEET_ROWS_MAX)
      throw damaged(`row ${excerpt(reference ?? String(number))} follows row ${this.#number}`);
    [this.#number, this.#column, this.#rowLength, this.#cells] = [number, -1, 0, []];
    this.#uncalculated = undefined;
  }

  #openCell(attributes: Attributes): void {
    const reference = attributes['r'];
    const column = reference === undefined ? this.#column + 1 : columnOf(reference);
    if (column <= this.#column) throw damaged(`cell ${excerpt(reference ?? '')} is out of order`);
    this.#column = column;
    this.#attributes = attributes;
    this.#stored = null;
    this.#hasFormula = false;
  }

  #closeCell(): void {
    const value = this.#value();
    this.#stored = null;
    if (value === null) return;
    if (this.#column >= COLUMNS_MAX) {
      const detail = `Cell ${this.#reference} has a value, but a table has at most ${COLUMNS_MAX} columns; clear it.`;
      throw new PolarisError('BAD_SCHEMA', detail);
    }
    this.#rowLength += value.text.length;
    if (this.#rowLength > LINE_BYTES_MAX)
      throw new PolarisError('BAD_DATA', `Row ${this.#number} has more than ${LINE_BYTES_MAX} bytes.`);
    if (this.#cells.at(-1)?.column === this.#column) throw damaged(`cell ${this.#reference} is inside another`);
    this.#cells.push({ column: this.#column, kind: value.kind, text: value.text, isTime: value.isTime === true });
  }

  /** Null for an empty cell. */
  #value(): CellValue | null {
    const { t: type = 'n', s: style = '0' } = this.#attributes;
    const { formats, strings, is1904, isUncalculated } = this.#workbook;
    const stored = this.#stored;
    // XlsxWriter stores 0 in place of each result.
    if (stored === null || (isUncalculated && this.#hasFormula && type === 'n' && stored === '0')) {
      // The result of a formula may be the empty text.
      if (!this.#hasFormula || type === 'str') return null;
      this.#uncalculated ??= this.#reference;
      return NO_VALUE;
    }
    switch (type) {
      case 'n':
        return numberValue(stored.trim(), formats[Number(style)] ?? NUMBER, is1904) ?? textValue(stored);
      case 's':
        return textValue(strings.at(Number(stored)) ?? this.#fail('refers to a text that is missing'));
      case 'str':
      case 'inlineStr':
        return textValue(unescapeText(stored));
      case 'b':
        return { kind: 'bool', text: String(/^(1|true)$/i.test(stored.trim())) };
      case 'd':
        return isoValue(stored.trim(), formats[Number(style)] ?? NUMBER);
      case 'e':
        this.#errors ??= { first: `${this.#reference} (${excerpt(stored)})`, count: 0 };
        this.#errors.count++;
        return NO_VALUE;
      default:
        return this.#fail(`has the unknown type ${excerpt(type)}`);
    }
  }

  #fail(why: string): never {
    throw damaged(`cell ${this.#reference} ${why}`);
  }

  get #reference(): string {
    return `${lettersOf(this.#column)}${this.#number}`;
  }
}

const NO_VALUE: CellValue = { kind: 'text', text: '' };
const LETTER_A = 65;

function textValue(text: string): CellValue | null {
  return text === '' ? null : { kind: 'text', text };
}

/** Returns the zero-based column of a reference, such as 2 for `C7`, or -1 if it has no letters. */
function columnOf(reference: string): number {
  let column = 0;
  for (let at = 0; at < 3 && reference.charCodeAt(at) >= LETTER_A; at++)
    column = 26 * column + (reference.charCodeAt(at) & 0x1f);
  return column - 1;
}
