/**
 * One text for the spellings that a cell gets when a spreadsheet opens and saves it.
 */

const NUMBER = /^([-+]?)(\d+)(?:[.,](\d*))?$/;
const DATE = /^(\d{1,4})[-./](\d{1,2})[-./](\d{1,4})(?:[T ]+([\d:.]+)Z?)?$/;

/** Whether a cell is a date whose year comes first, so that its month comes before its day. */
export function isIsoDate(cell: unknown): boolean {
  return typeof cell === 'string' && /^\d{4}-\d\d-\d\d/.test(cell);
}

/** @param isOrdered false if the order of day and month is unknown, so that the 5th of January and the 1st of May have one text */
export function looseText(cell: string, isOrdered: boolean): string {
  const text = cell.trim();
  const [, sign, whole, fraction = ''] = NUMBER.exec(text) ?? [];
  if (whole !== undefined) {
    // Not `Number`, which would give two long ids one text.
    return `${sign === '-' ? sign : ''}${whole.replace(/^0+/, '')}.${withoutLastZeros([...fraction]).join('')}`;
  }
  const [, ...parts] = DATE.exec(text) ?? [];
  if (parts.length === 0) return /^(?:true|false)$/i.test(text) ? text.toLowerCase() : text;
  const day = parts.slice(0, 3).map((part) => Number(part) % 100);
  return `${(isOrdered ? day : day.sort()).join('-')} ${withoutLastZeros((parts[3] ?? '').split(/[:.]/)).join(':')}`;
}

function withoutLastZeros(parts: readonly string[]): readonly number[] {
  const numbers = parts.map(Number);
  return numbers.slice(0, numbers.findLastIndex((number) => number !== 0) + 1);
}
