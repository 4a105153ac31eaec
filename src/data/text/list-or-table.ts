/**
 * Notices that a list of lines is probably a table, as in `head customers.csv | polaris run ./score.ts`.
 *
 * The list is still read as a list, since file names have commas and braces too, and a job may want whole lines.
 */
import { detectLayout } from './csv-dialect.ts';
import { isAboveValues, looksLikeData } from './csv-header.ts';
import { recordsOf } from './csv-records.ts';

/** The format that the first lines of a list seem to have; null if they look like a list. */
export function tableFormatOf(lines: readonly string[]): 'csv' | 'jsonl' | null {
  const [first = '', second = ''] = lines;
  if (/^\[?\s*\{\s*"[^"]*"\s*:/.test(first) || /^\[?\{?\s*"[^"]*"\s*:|^\[\s*\{$/.test(`${first}${second}`))
    return 'jsonl';
  try {
    return isCsv(Buffer.from(`${lines.join('\n')}\n`)) ? 'csv' : null;
  } catch {
    // Lines that the reader would refuse are no table.
    return null;
  }
}

function isCsv(sample: Buffer): boolean {
  const layout = detectLayout(sample, false);
  const records = [...recordsOf(sample, layout, false)];
  const [header, ...rows] = records
    .filter(({ row, line }) => line >= layout.headerLine && row.length > 0)
    .map(({ row }) => row);
  if (header === undefined || rows.length === 0 || rows.some((row) => row.length !== header.length)) return false;
  return header.length === 1 ? isAboveValues(header[0]!, rows.flat()) : !looksLikeData(header, rows);
}
