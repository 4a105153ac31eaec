/**
 * Distinguishes a header from a first row of data. A row mistaken for the header would be lost and never processed.
 *
 * Each cell of the first row is compared with those below it. A word above other words is inconclusive, so `name` above
 * names is taken as a header.
 */
import { PolarisError } from '../../base/errors.ts';
import type { Cells } from './csv-records.ts';
import { spelledDate } from './spelled/dates.ts';
import { spelledNumber } from './spelled/numbers.ts';
import { isMissing, spelledBool } from './spelled/words.ts';
import { excerpt } from './text-cells.ts';

/** Rows with which the first one is compared. */
const COMPARED_ROWS = 20;
/** Rows sampled for the header check, enough to find a header below the details of an account or a report. */
export const HEADER_SAMPLE_ROWS = 60;
/** Only this many characters of a cell are classified, which bounds the cost of the patterns. */
const FORM_LENGTH = 256;

/** Forms that are hardly ever the name of a column. */
const VALUE_FORMS: Readonly<Record<string, RegExp>> = {
  address: /^[^\s@]+@[^\s@.]+(\.[^\s@.]+)+$|<[^\s@]+@[^\s@]+>$/,
  url: /^([a-z][a-z\d+.-]*:\/\/|www\.|arn:|urn:)\S/i,
  uuid: /^\{?[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}\}?$/i,
  hash: /^(0x)?[\da-f]{16,}$/i,
  host: /^\d{1,3}(\.\d{1,3}){3}([:/]\d+)?$|^[\da-f]{0,4}(:[\da-f]{0,4}){3,7}$/i,
  path: /^(\.{0,2}|~)\/\S|^[a-z]:[\\/]|^\\\\\w|^\S+[\\/][^\\/]+\.[a-z][a-z\d]{1,6}$/i,
};
const FILE_OR_DOMAIN =
  /\.(jpe?g|png|gif|webp|tiff?|heic|svg|pdf|docx?|xlsx?|txt|csv|jsonl?|xml|html?|parquet|gz|zip|mp[34]|mov|wav|com|org|net|io|edu|gov)$/i;

/** @throws PolarisError BAD_DATA if the first row looks like the rows below it */
export function requireHeader(first: Cells, line: number, rows: readonly Cells[]): void {
  const at = dataCellOf(first, rows);
  if (at < 0) return;
  throw new PolarisError(
    'BAD_DATA',
    `Line ${line} looks like data, not like column names: it has ${first[at] === '' ? `an empty cell in column ${at + 1}` : excerpt(first[at]!)}. ` +
      'Add --no-header if it is a row, or --header if it names the columns (header=false or header=true in HTTP and the SDK).',
  );
}

export function looksLikeData(first: Cells, rows: readonly Cells[]): boolean {
  return dataCellOf(first, rows) >= 0;
}

/** The position of the cell that speaks against a header; -1 if none does. */
function dataCellOf(first: Cells, rows: readonly Cells[]): number {
  const votes = votesOf(first, rows);
  return votes.includes('value') ? votes.indexOf('value') : votes.includes('name') ? -1 : votes.indexOf('alike');
}

/** Forms that `isAboveValues` accepts as values. File names are excluded, since a listing may begin with `README`. */
const LISTED_FORMS = ['address', 'url', 'uuid', 'number', 'date'];

/** Whether the first line of a list is a word above values, such as `email` above addresses. */
export function isAboveValues(first: string, below: readonly string[]): boolean {
  const values = below.slice(0, COMPARED_ROWS);
  const areListed = values.every((cell) => formsOf(cell).some((form) => LISTED_FORMS.includes(form)));
  return areListed && voteOf(first, values) === 'name';
}

function votesOf(first: Cells, rows: readonly Cells[]): readonly Vote[] {
  // Ignore repetitions of the first row, since concatenated files repeat their header.
  const others = rows.slice(0, COMPARED_ROWS).filter((row) => row.some((cell, at) => cell !== first[at]));
  // Ignore leading empty cells, since the index of a data frame has no name.
  const start = first.findIndex((cell) => cell !== '');
  return first.map((cell, at) => (start < 0 || at < start ? null : voteOf(cell, valuesAt(others, at))));
}

/**
 * Returns a warning if the row taken as the header may not be one, and otherwise null.
 * @param lines the line number of each row
 * @throws PolarisError BAD_DATA if it lacks names, and a row below it has them all
 */
export function headerWarning(first: Cells, line: number, rows: readonly Cells[], lines: Int32Array): string | null {
  const confirm = `confirm line ${line} as the header with --header.`;
  const lower = lowerHeaderIn(first, rows);
  if (lower >= 0) {
    const found = `Line ${lines[lower]} (${excerpt(rows[lower]!.join(','))}) looks like the header`;
    const advice = `pass over the lines above it with --skip-rows ${lines[lower]! - 1}, or ${confirm}`;
    // In a single column, a word above numbers may just as well be a value.
    if (first.length === 1) return `${found}, but is read as a row; ${advice}`;
    throw new PolarisError('BAD_DATA', `${found}, and line ${line} lacks names; ${advice}`);
  }
  const separator = first.length === 1 ? separatorIn(rows) : undefined;
  if (separator !== undefined) {
    const found = `The table is read as one column, although the lines from ${lines[0]} on have ${excerpt(separator)} between cells`;
    return `${found}; if line ${line} is a title, add --skip-rows ${line}, or ${confirm}`;
  }
  const votes = votesOf(first, rows);
  // Years do not count as numbers here, since they are common column names.
  const number = votes.findIndex(
    (vote, at) => vote === 'alike' && spelledNumber(first[at]!) !== null && !/^(19|20)\d\d$/.test(first[at]!),
  );
  const repeated = votes.includes('name') ? -1 : votes.indexOf('repeated');
  if (number < 0 && repeated < 0) return null;
  const sign =
    number < 0
      ? `its ${excerpt(first[repeated]!)} is also a value below`
      : `it has the number ${excerpt(first[number]!)}`;
  return `Line ${line} is read as the header, although ${sign}; add --no-header if it is a row, or ${confirm}`;
}

/** Finds a separator that splits all rows of a single-column table into the same number of cells. */
function separatorIn(rows: readonly Cells[]): string | undefined {
  const cells = valuesAt(rows, 0);
  return [';', '\t', '|'].find((separator) => {
    const widths = new Set(cells.map((cell) => cell.split(separator).length));
    return cells.length > 1 && widths.size === 1 && !widths.has(1);
  });
}

/** Maximum rows of titles and column groups above a header. */
const TITLE_ROWS = 5;

/** The row that looks more like the header than the first one does; -1 if there is none. */
function lowerHeaderIn(first: Cells, rows: readonly Cells[]): number {
  // A row without empty cells is not a title. Its first cell may be empty, as for the index of a data frame.
  if (first.length > 1 && !first.includes('', 1)) return -1;
  // Details above a table, such as a balance, may have values but never fill a whole row.
  const firstFull = rows.findIndex((row) => !row.includes(''));
  const isBelowTitles = (index: number): boolean =>
    index < TITLE_ROWS && rows.slice(0, index).every((one) => one.every((cell) => !formsOf(cell).some(isValueForm)));
  return rows.findIndex((row, index) => {
    const below = rows.slice(index + 1, index + 1 + COMPARED_ROWS);
    if (below.length < 2 || row.includes('') || !(index === firstFull || isBelowTitles(index))) return false;
    const votes = row.map((cell, at) => voteOf(cell, valuesAt(below, at)));
    return votes.includes('name') && votes.every((vote) => vote === 'name' || vote === null);
  });
}

function valuesAt(rows: readonly Cells[], at: number): readonly string[] {
  return rows.map((row) => row[at]!).filter((cell) => !isMissing(cell));
}

/**
 * What a cell of the first row appears to be.
 *
 * `alike` resembles the cells below, but may be a name such as `2025`, so a clear name in another column outweighs it.
 * `repeated` also occurs below. It may be data such as a country, or a name that a survey repeats for a ticked box.
 */
type Vote = 'value' | 'alike' | 'repeated' | 'name' | null;

function voteOf(cell: string, below: readonly string[]): Vote {
  const formsBelow = below.map(formsOf);
  const hasValues = below.length > 0 && formsBelow.every((others) => others.some(isValueForm));
  if (isMissing(cell)) return hasValues ? 'alike' : null;
  const forms = formsOf(cell);
  const shared = forms.filter((form) => formsBelow.some((others) => others.includes(form)));
  if (shared.some((form) => Object.hasOwn(VALUE_FORMS, form))) return 'value';
  if (shared.length > 0) return 'alike';
  if (/\p{L}{2}/u.test(cell) && below.includes(cell)) return 'repeated';
  if (below.length === 0) return forms.some(isValueForm) ? 'alike' : null;
  return hasValues && !forms.some(isValueForm) ? 'name' : null;
}

/** Forms with a colon are patterns that names have too, such as that of `col1`. */
function isValueForm(form: string): boolean {
  return !form.includes(':');
}

function formsOf(whole: string): readonly string[] {
  const cell = whole.slice(0, FORM_LENGTH);
  const digits = cell.replace(/\D/g, '').length;
  const isWord = !/\s/.test(cell);
  const forms = {
    ...Object.fromEntries(Object.entries(VALUE_FORMS).map(([form, pattern]) => [form, pattern.test(cell)])),
    number: spelledNumber(cell) !== null,
    date: spelledDate(cell) !== null,
    bool: spelledBool(cell) !== undefined,
    // Times, versions, months, telephone numbers and ISBNs.
    digits: digits > 0 && /^[\d\s+\-\u2212\u2013./:,()]+X?$/.test(cell),
    json: /^(\{.*[:}]|\[.*[,\]])/s.test(cell) && /["\d]/.test(cell),
    file: FILE_OR_DOMAIN.test(cell),
    folder: isWord && /^[^/]+(\/[^/]+){2,}/.test(cell),
    // `SKU-17` above `SKU-204`.
    [`numbered:${cell.replace(/\d+/g, '0')}`]: digits > 0,
    // `B07XJ8C8F5` or `cus_9sK2x4` above other random ids, but not `address10`.
    [`id:${cell.length}`]: isWord && digits > 0 && cell.length >= 6 && /\d[a-z]/i.test(cell),
    [`code:${cell.length}`]: digits > 1 && /^[A-Z\d -]+$/.test(cell),
  };
  return Object.keys(forms).filter((form) => forms[form]);
}
