/**
 * Text output: plain tables like those of kubectl, which `awk` can read.
 */

import { SHORT_ID_LENGTH, UUID } from '../../base/ids/uuid.ts';
import { withControlsSpelled } from '../../base/text/control-characters.ts';
import { secondsText } from '../../base/text/duration-text.ts';
import { withoutPasswordFields } from '../../base/text/passwords.ts';
import { rangeText } from '../../base/text/range-text.ts';
import type { Json } from '../../base/types.ts';
import type { CodeReport } from '../../client/code/code-source.ts';
import type { Archive } from '../../jobtype/code/archive.ts';
import { type CodeJson, shortVersion } from '../../protocol/api/code.ts';
import type { JobJson, RangeJson } from '../../protocol/api/jobs.ts';
import { plainText, shortList } from '../../protocol/api/message-text.ts';
import { countText, shownProgress } from '../../protocol/api/point-names.ts';
import type { JobState } from '../../state/model/job-types.ts';
import { type EndFacts, isUnverified } from '../../state/model/success.ts';
import { type Style, styled } from './escape-codes.ts';
import { renderBytes } from './transfer-progress.ts';

const COLUMN_GAP = '   ';

/** Columns are padded to their widest cell. Ends with a line feed. */
export function renderTable(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const all = [header.map((title) => plainText(title).toUpperCase()), ...rows.map((row) => row.map(plainText))];
  const widths = header.map((_, column) => all.reduce((most, row) => Math.max(most, widthOf(row[column] ?? '')), 0));
  const padded = (cell: string, column: number) =>
    cell + ' '.repeat(Math.max(0, (widths[column] ?? 0) - widthOf(cell)));
  const lines = all.map((row) => row.map(padded).join(COLUMN_GAP));
  return lines.map((line) => `${line.trimEnd()}\n`).join('');
}

const ASCII = /^[\x20-\x7e]*$/;

/** Columns of a terminal that a text takes: two for East Asian characters and emoji, none for combining marks. */
export function widthOf(text: string): number {
  if (ASCII.test(text)) return text.length;
  // These are not module constants, since looking up Unicode properties would cost each command a millisecond.
  const noWidth = /\p{Mn}|\p{Me}|\p{Cf}/gu;
  const doubleWidth =
    /[\u1100-\u115f\u2e80-\u303e\u3041-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6]|\p{Emoji_Presentation}/gu;
  const visible = text.replace(noWidth, '');
  return [...visible].length + (visible.match(doubleWidth)?.length ?? 0);
}

/** A field without a value is not shown. */
export type Field = readonly [name: string, value: string | number | null | undefined];

/** One `name  value` line per field, with aligned values. */
export function renderFields(all: readonly Field[]): string {
  const fields = all.filter(([, value]) => value != null);
  const width = Math.max(...fields.map(([name]) => name.length));
  return fields.map(([name, value]) => `${name.padEnd(width)}  ${value}\n`).join('');
}

/** `team=growth tier=gold` */
export function renderLabels(labels: JobJson['labels']): string {
  return Object.entries(labels)
    .map(([key, value]) => `${key}=${value}`)
    .join(' ');
}

/** `3fa1c2 of score.ts` */
export function renderCode({ version, kind, label }: CodeJson): string {
  return `${shortVersion(version)} of ${kind === 'files' && label === 'files' ? 'a folder' : plainText(label)}`;
}

export function renderJson(value: unknown): string {
  return `${JSON.stringify(value, null, 2)}\n`;
}

/** Renders metadata on one line, without passwords. */
export function renderMetadata(metadata: Json): string {
  return withControlsSpelled(JSON.stringify(withoutPasswordFields(metadata)));
}

type Progressing = Pick<JobJson, 'state' | 'progress' | 'rows'> & Partial<Pick<JobJson, 'options'>>;

/**
 * Covered points as a share of all points. Failed ones are not covered. A job without points is covered when it is
 * done.
 */
export function coveredShare(job: Progressing): number {
  const [{ state, options }, { done, uncertain, total }] = [job, shownProgress(job)];
  if (options?.dryRun) return 0;
  return total === 0 ? Number(state === 'done') : (done + uncertain) / total;
}

/** Rounded down, so that 100.0% means that every point is covered. */
export function percentOf(job: Progressing): string {
  if (job.options?.dryRun) return '-';
  return `${(Math.floor(coveredShare(job) * 1_000) / 10).toFixed(1)}%`;
}

export function renderRate(job: Pick<JobJson, 'progress' | 'rows' | 'finishedAt'>): string {
  const rate = shownProgress(job).ratePerSecond;
  const unit = job.rows === undefined ? '' : 'rows';
  // The last rate of a finished job is meaningless.
  return rate === null || job.finishedAt !== null ? '-' : `${rate >= 10 ? Math.round(rate) : rate.toFixed(1)}${unit}/s`;
}

/** How far a job is behind its stream: `12 rows, 3s`. */
export function renderLag({ lagRows = 0, lagMs = 0 }: Pick<JobJson['progress'], 'lagRows' | 'lagMs'>): string {
  return lagRows === 0 ? 'none' : `${quantity(lagRows, 'row')}, ${renderSeconds(lagMs / 1_000)}`;
}

export function renderSeconds(seconds: number | null): string {
  return seconds === null ? '-' : secondsText(seconds);
}

/** `in 3h 5m`, `never`. */
export function renderUntil(at: string | null, now: number): string {
  return at === null ? 'never' : `in ${renderSeconds((Date.parse(at) - now) / 1_000)}`;
}

/** `2026-01-31 09:00:00`, in UTC. */
export function renderMoment(at: string): string {
  return at.slice(0, 19).replace('T', ' ');
}

/** The first group of a UUID, which commands take for the whole id while it is unambiguous. Other texts stay. */
export function shortId(id: string): string {
  return UUID.test(id) ? id.slice(0, SHORT_ID_LENGTH) : id;
}

export function renderRanges(ranges: readonly RangeJson[], countMax: number): string {
  if (ranges.length === 0) return 'none';
  return shortList(
    ranges.map(([start, end]) => rangeText(start, end)),
    countMax,
    ' ',
  );
}

const STATE_STYLE: { readonly [state in JobState]: Style } = {
  pending: 'gray',
  running: 'cyan',
  paused: 'yellow',
  done: 'green',
  failed: 'red',
  cancelled: 'gray',
};

/** Returns the state as one word. A dry run is marked, since it has processed nothing even when it is `done`. */
export function stateText(job: EndFacts & Pick<JobJson, 'options'>): string {
  const { state, options } = job;
  if (!options.dryRun) return isUnverified(job) ? 'unverified' : state;
  return state === 'done' ? 'dry-run' : `dry-run-${state}`;
}

export function renderState(job: EndFacts & Pick<JobJson, 'options'>, coloured: boolean): string {
  const style =
    job.options.dryRun && job.state === 'done' ? 'gray' : STATE_STYLE[isUnverified(job) ? 'failed' : job.state];
  return coloured ? styled(style, stateText(job)) : stateText(job);
}

export function renderCodeReport(manifest: Archive['manifest'], report: CodeReport): string {
  const { version, files, bytes, sent, leftOut = [] } = report;
  const size = `${countText(files, 'file')}, ${renderBytes(bytes)}`;
  const how = sent ? 'sent' : 'unchanged, so nothing was sent';
  const credentials = leftOut.length === 0 ? '' : `. Left out as credentials: ${plainText(shortList(leftOut, 10))}`;
  return `Code ${renderCode({ ...manifest, version })}: ${size}, ${how}${credentials}`;
}

/** `1 row`, `12 rows`. */
export function quantity(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
