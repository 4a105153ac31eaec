/**
 * Dates and times as people and spreadsheets write them: `2026-01-31`, `31.01.2026`, `1/31/26 9:30 PM`, `Jan 31, 2026`.
 *
 * A cell may have a value for each order of day, month and year. Which one holds is a property of its column.
 */
import type { DateOrder } from '../../../protocol/api/table-reading.ts';

export interface SpelledDate {
  /** Days since 1970 under each date order. At least one is set. */
  readonly readings: Readonly<Record<DateOrder, number | undefined>>;
  /** Whether the day comes first unless another cell contradicts it: no country writes month.day.year with points. */
  readonly isDayFirst: boolean;
  /** Microseconds since the start of the day, in UTC if the cell has a zone. Null if it has no time. */
  readonly micros: number | null;
  readonly hasZone: boolean;
  /** Whether it is more likely a code or a version, such as `20260131`, `10-11-12` or `1.2.10`. */
  readonly isCode: boolean;
}

/** Maximum length of a date, which allows for the longest weekday and month names, and nanoseconds. */
const DATE_CELL_LENGTH_MAX = 80;
/** A year of two digits is in 1950 to 2049, as in RFC 5280. */
const CENTURY_PIVOT = 50;
const DAY_MS = 86_400_000;

const MONTHS = 'january february march april may june july august september october november december'.split(' ');
const WEEKDAY = /^(mon|tue|wed|thu|fri|sat|sun)[a-z]*,?\s+/i;
const TIME =
  /(?:T|,?\s+)(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?\s*(?:([ap])\.?m\.?)?\s*(Z|UTC|GMT)?(?:([+-])(\d\d)(?::?(\d\d))?)?$/i;
const NUMERIC = /^(\d{1,4})([-/.]) ?(\d\d?)\2 ?(\d{1,4})\.?$/;
/** `2026年1月31日` or `20260131`. */
const YEAR_FIRST = /^(\d{4})(?:\u5e74(\d\d?)\u6708(\d\d?)\u65e5|(\d\d)(\d\d))$/;
const DAY_AND_NAME = /^(?<day>\d\d?)(?:st|nd|rd|th|\.)?[-\s/]?(?<month>[a-z]{3,9})[.,]?[-\s/]?(?<year>\d{4}|\d\d)$/i;
const YEAR_AND_NAME = /^(?<year>\d{4}|\d\d)[-\s/]?(?<month>[a-z]{3,9})[-\s/]?(?<day>\d\d?)$/i;
const NAME_AND_DAY = /^(?<month>[a-z]{3,9})\.?[-\s](?<day>\d\d?)(?:st|nd|rd|th)?,?[-\s](?<year>\d{4}|\d\d)$/i;

/**
 * @param cell the trimmed text
 * @param order the date order, if known. `26-Jan-31` begins with its day unless this is `ymd`.
 * @returns null if the cell is not a date, or is more precise than a microsecond
 */
export function spelledDate(cell: string, order?: DateOrder): SpelledDate | null {
  if (cell.length > DATE_CELL_LENGTH_MAX) return null;
  const time = TIME.exec(cell);
  const micros = time === null ? null : microsOf(time);
  const day = dayOf(cell.slice(0, time?.index).replace(WEEKDAY, ''), order);
  if (day === null || micros === undefined) return null;
  const { readings, isDayFirst = false, isCode = false } = day;
  if ((readings.dmy ?? readings.mdy ?? readings.ymd) === undefined) return null;
  const hasZone = (time?.[6] ?? time?.[7]) !== undefined;
  return { readings, isDayFirst, micros, hasZone, isCode: isCode && time === null };
}

export function timestampOf(days: number, micros: number): bigint {
  return BigInt(days * DAY_MS) * 1_000n + BigInt(micros);
}

type Day = Pick<SpelledDate, 'readings'> & Partial<Pick<SpelledDate, 'isDayFirst' | 'isCode'>>;

function dayOf(text: string, order: DateOrder | undefined): Day | null {
  const [, first, gap, second = '', third = ''] = NUMERIC.exec(text) ?? [];
  if (first?.length === 4) return third.length > 2 ? null : { readings: inAnyOrder(daysOf(first, +second, +third)) };
  if (first !== undefined) {
    if (first.length > 2) return null;
    const isShort = third.length === 2;
    const readings = {
      dmy: daysOf(third, +second, +first),
      mdy: daysOf(third, +first, +second),
      ymd: isShort && second.length === 2 ? daysOf(first, +second, +third) : undefined,
    };
    const isCode = isShort && (gap === '-' || (gap === '.' && text.length < 'dd.mm.yy'.length));
    return { readings, isDayFirst: gap === '.' && !isShort, isCode };
  }
  const [, year, ...rest] = YEAR_FIRST.exec(text) ?? [];
  if (year !== undefined) {
    const [month, day] = rest.filter((part) => part !== undefined).map(Number);
    return { readings: inAnyOrder(daysOf(year, month!, day!)), isCode: /^\d+$/.test(text) };
  }
  const yearFirst = order === 'ymd' ? YEAR_AND_NAME.exec(text) : null;
  const named = (yearFirst ?? DAY_AND_NAME.exec(text) ?? NAME_AND_DAY.exec(text))?.groups;
  if (named === undefined) return null;
  const month = 1 + MONTHS.findIndex((name) => name.startsWith(named['month']!.toLowerCase()));
  return { readings: inAnyOrder(daysOf(named['year']!, month, Number(named['day']))) };
}

function inAnyOrder(days: number | undefined): SpelledDate['readings'] {
  return { dmy: days, mdy: days, ymd: days };
}

function daysOf(yearText: string, month: number, day: number): number | undefined {
  const year = Number(yearText);
  if (yearText.length === 2) return civilDays(year + (year < CENTURY_PIVOT ? 2000 : 1900), month, day);
  return yearText.length === 4 ? civilDays(year, month, day) : undefined;
}

const MONTH_DAYS = [31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
/** Days before the first of each month, in a year without a leap day. */
const DAYS_BEFORE_MONTH = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334];
/** Days from the start of the year 0 to the start of 1970. */
const EPOCH_DAYS = 719_528;

/** Undefined for a day that the calendar does not have. */
function civilDays(year: number, month: number, day: number): number | undefined {
  const isLeapMonth = month === 2 && year % 4 === 0 && (year % 100 !== 0 || year % 400 === 0);
  if (!(year >= 0 && day >= 1 && day <= (isLeapMonth ? 29 : (MONTH_DAYS[month - 1] ?? 0)))) return undefined;
  // `Date.UTC` would take as long as all other work on a cell. The leap days are those of the years below `end`.
  const end = month > 2 ? year + 1 : year;
  const leapDays = ((end + 3) >> 2) - (((end + 99) / 100) | 0) + (((end + 399) / 400) | 0);
  return 365 * year + leapDays + DAYS_BEFORE_MONTH[month - 1]! + day - 1 - EPOCH_DAYS;
}

function microsOf(time: RegExpExecArray): number | undefined {
  const [, hours = '', minutes = '', seconds = '0', fraction = '', half, , sign, zoneHours = '0', zoneMinutes = '0'] =
    time;
  const isValid = +hours <= (half === undefined ? 23 : 12) && +minutes < 60 && +seconds < 60;
  if (!isValid || +zoneHours > 23 || +zoneMinutes > 59 || /[1-9]/.test(fraction.slice(6))) return undefined;
  const hour = half === undefined ? +hours : (+hours % 12) + (half.toLowerCase() === 'p' ? 12 : 0);
  const offset = (sign === '-' ? -1 : 1) * (+zoneHours * 60 + +zoneMinutes);
  return ((hour * 60 + +minutes - offset) * 60 + +seconds) * 1e6 + Number(fraction.slice(0, 6).padEnd(6, '0'));
}

const [DASH, COLON, SPACE, T, ZERO] = [0x2d, 0x3a, 0x20, 0x54, 0x30];
export const ISO_DATE_LENGTH = 10;
export const DAY_SECONDS = 86_400;

/** Seconds since 1970 of `2026-01-31` or `2026-01-31 09:30:00`, without making a string; NaN for every other cell. */
export function isoSeconds(bytes: Uint8Array, from: number, to: number): number {
  const hasTime = to - from === ISO_DATE_LENGTH + 9;
  if ((!hasTime && to - from !== ISO_DATE_LENGTH) || bytes[from + 4] !== DASH || bytes[from + 7] !== DASH)
    return Number.NaN;
  const year = 100 * twoDigits(bytes, from) + twoDigits(bytes, from + 2);
  const days = civilDays(year, twoDigits(bytes, from + 5), twoDigits(bytes, from + 8)) ?? Number.NaN;
  if (!hasTime) return days * DAY_SECONDS;
  const isClock =
    (bytes[from + 10] === SPACE || bytes[from + 10] === T) && bytes[from + 13] === COLON && bytes[from + 16] === COLON;
  const [hours, minutes, seconds] = [
    twoDigits(bytes, from + 11),
    twoDigits(bytes, from + 14),
    twoDigits(bytes, from + 17),
  ];
  if (!(isClock && hours < 24 && minutes < 60 && seconds < 60)) return Number.NaN;
  return days * DAY_SECONDS + (hours * 60 + minutes) * 60 + seconds;
}

function twoDigits(bytes: Uint8Array, at: number): number {
  const tens = bytes[at]! - ZERO;
  const ones = bytes[at + 1]! - ZERO;
  return tens >= 0 && tens <= 9 && ones >= 0 && ones <= 9 ? 10 * tens + ones : Number.NaN;
}
