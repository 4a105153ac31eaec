/**
 * Numbers as people read them. Percentages round down, so that only a finished job has 100 %.
 */
// Created on first use: every command and node loads this module, and the locale data take 20 ms.
let whole: Intl.NumberFormat | undefined;
let short: Intl.NumberFormat | undefined;

export function count(value: number): string {
  whole ??= new Intl.NumberFormat('en');
  return whole.format(value);
}

/** `1.25M`; exact below 10,000. */
export function shortCount(value: number): string {
  if (Math.abs(value) < 10_000) return count(value);
  short ??= new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });
  return short.format(value);
}

export function percent(part: number, total: number): string {
  if (total === 0 || part >= total) return '100%';
  const tenths = Math.floor((part / total) * 1_000) / 10;
  return `${tenths < 10 ? tenths.toFixed(1) : Math.floor(tenths)}%`;
}

/** `1 job`, `2 jobs`. */
export function plural(value: number, one: string, many = `${one}s`): string {
  return `${count(value)} ${value === 1 ? one : many}`;
}

const UNITS = ['B', 'kB', 'MB', 'GB', 'TB'] as const;

export function bytes(value: number): string {
  const power = Math.min(UNITS.length - 1, Math.floor(Math.log10(Math.max(1, value)) / 3));
  const scaled = value / 1_000 ** power;
  return `${power === 0 || scaled >= 100 ? Math.round(scaled) : scaled.toFixed(1)} ${UNITS[power]}`;
}

/** `12,000/s`, or `4/min` for slow work. */
export function rate(perSecond: number): string {
  if (perSecond === 0) return '0/s';
  if (perSecond >= 10) return `${shortCount(Math.round(perSecond))}/s`;
  if (perSecond >= 1) return `${perSecond.toFixed(1)}/s`;
  if (perSecond * 60 >= 1) return `${(perSecond * 60).toFixed(1)}/min`;
  const perHour = perSecond * 3_600;
  return perHour >= 0.1 ? `${perHour.toFixed(1)}/h` : '<0.1/h';
}
