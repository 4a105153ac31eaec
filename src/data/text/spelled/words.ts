/**
 * Words that stand for a missing value or a boolean in a column that is not text.
 */

/** Of R, pandas, databases and spreadsheets. Other errors of a spreadsheet, such as `#DIV/0!`, are not missing values. */
const MISSING = /^(|na|n\/a|n\.a\.|#n\/a|#nv|<na>|nan|nat|null|none|nil|\\n|[-\u2013\u2014])$/i;

/** @param cell without spaces around it, here and below. */
export function isMissing(cell: string): boolean {
  return MISSING.test(cell);
}

/** As Excel writes it in English, German, French, Spanish, Italian and Dutch. */
export function spelledBool(cell: string): boolean | undefined {
  if (/^(true|wahr|vrai|verdadero|vero|waar)$/i.test(cell)) return true;
  return /^(false|falsch|faux|falso|onwaar)$/i.test(cell) ? false : undefined;
}

/** Also words that are booleans only if the user says so. */
export function givenBool(cell: string): boolean | undefined {
  if (/^(yes|y|t|1)$/i.test(cell)) return true;
  return /^(no|n|f|0)$/i.test(cell) ? false : spelledBool(cell);
}
