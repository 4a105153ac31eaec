/**
 * Values as people type them: integers, durations and points in time. Pure functions that return null for any text that
 * has no single meaning, so that the caller names the option in its error.
 */

/** `1000000`, `1_000_000`, `1,000,000` or `1e6`; null unless it is an exact integer within the bounds. */
export function parseInteger(text: string, min = -Infinity, max = Infinity): number | null {
  const plain = text.trim();
  const isGrouped = /^[+-]?\d{1,3}(,\d{3})+$/.test(plain) || /^[+-]?\d+(_\d+)+$/.test(plain);
  const digits = isGrouped ? plain.replaceAll(/[,_]/g, '') : plain;
  if (!/^[+-]?\d{1,20}(\.\d{1,20})?(e\+?\d{1,2})?$/i.test(digits)) return null;
  const value = Number(digits);
  // Adding zero turns -0 into 0.
  return Number.isSafeInteger(value) && value >= min && value <= max ? value + 0 : null;
}

const UNITS_MS: readonly (readonly [unit: RegExp, ms: number])[] = [
  [/^(ms|msecs?|milliseconds?)$/i, 1],
  [/^(s|secs?|seconds?)$/i, 1_000],
  // A capital M alone could also mean months.
  [/^(m|[Mm][Ii][Nn][Ss]?|minutes?)$/, 60_000],
  [/^(h|hrs?|hours?)$/i, 3_600_000],
  [/^(d|days?)$/i, 86_400_000],
  [/^(w|weeks?)$/i, 604_800_000],
];

/** `30s`, `1.5h`, `1h30m`, `10 min` or `1w` in milliseconds. */
export function parseDuration(text: string): number | null {
  const parts = [...text.trim().matchAll(/(\d{1,9}(?:\.\d{1,3})?)\s*([A-Za-z]+)\s*/g)];
  if (parts.length === 0 || parts.map(([part]) => part).join('') !== text.trim()) return null;
  let total = 0;
  let before = Number.POSITIVE_INFINITY;
  for (const [, count, unit = ''] of parts) {
    const [, ms] = UNITS_MS.find(([name]) => name.test(unit)) ?? [];
    // Units get smaller from left to right, which also excludes a repeated one.
    if (ms === undefined || ms >= before) return null;
    total += Number(count) * ms;
    before = ms;
  }
  return Math.round(total);
}

const MOMENT =
  /^(\d{4})-(\d{2})-(\d{2})(?:[T ](\d{2}):(\d{2})(?::(\d{2})(?:[.,](\d{1,9}))?)?\s*(Z|[+-]\d{2}(?::?\d{2})?)?)?$/i;

/**
 * Epoch ms of `2026-01-31`, `2026-01-31 09:00`, `2026-01-31T09:00Z`, `…+0100`, or of ten or thirteen digits, which are
 * seconds or milliseconds since 1970. Local time unless the text has a zone; a date alone is its midnight.
 */
export function parseMoment(text: string): number | null {
  const plain = text.trim();
  if (/^\d{10}$/.test(plain)) return Number(plain) * 1_000;
  if (/^\d{13}$/.test(plain)) return Number(plain);
  const match = MOMENT.exec(plain);
  if (match === null) return null;
  const [year = 0, month = 0, day = 0, hour = 0, minute = 0, second = 0] = match
    .slice(1, 7)
    .map((part) => Number(part ?? 0));
  const ms = Math.floor(Number(`0.${match[7] ?? 0}`) * 1_000);
  if (hour > 23 || minute > 59 || second > 59) return null;
  // Date carries 30 February over into March.
  const utc = new Date(Date.UTC(year, month - 1, day));
  if (utc.getUTCMonth() !== month - 1 || utc.getUTCDate() !== day) return null;
  const zone = match[8];
  if (zone === undefined) return new Date(year, month - 1, day, hour, minute, second, ms).getTime();
  const [sign, offsetHour, offsetMinute] = [zone[0], Number(zone.slice(1, 3)), Number(zone.slice(3).replace(':', ''))];
  // The zone `Z` has no digits, so its offset is 0.
  if (offsetHour > 14 || offsetMinute > 59) return null;
  const offsetMs = (offsetHour * 60 + offsetMinute) * 60_000 * (sign === '-' ? -1 : 1);
  return Date.UTC(year, month - 1, day, hour, minute, second, ms) - offsetMs;
}
