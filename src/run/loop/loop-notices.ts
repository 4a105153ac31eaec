/**
 * What the node of a script tells its user. The script prints these texts, so they are the same in Python and
 * TypeScript.
 */

import { abridgedList } from '../../base/text/cut-text.ts';
import { secondsText } from '../../base/text/duration-text.ts';
import type { Range } from '../../base/types.ts';
import { MENTION_DEPTH, MENTION_FIELDS_MAX } from '../../client/loop/mentions.ts';
import { RERUN_VARIABLE } from '../../client/loop/protocol.ts';
import { pointsOf } from '../../protocol/api/message-text.ts';
import { countOf } from '../../protocol/api/point-names.ts';
import { lostFilesAdvice, lostFilesText, rowsAtText } from '../durability/lost-files.ts';
import { LOST } from './lost-effects.ts';
import { CREDENTIAL } from './normalized-call.ts';
import type { Change } from './previous-call.ts';

const BAR_CELLS = 20;
const NAMES_SHOWN = 5;
/** The last line is the only place that names the differences which were overlooked, so it shows more of them. */
const OVERLOOKED_SHOWN = 12;
/** The final summary states the age of replayed answers only from this age on, so an ordinary restart omits it. */
const NAMED_AGE_MS = 3_600_000;
const AGAIN = `${RERUN_VARIABLE}=again runs all rows`;
export const OTHER_CREDENTIAL_NOTICE = `earlier answers had another credential. If it was that of another account, ${AGAIN}`;
export const UNSEARCHED_FILES = `files that answers name, beyond ${MENTION_DEPTH} levels of ${MENTION_FIELDS_MAX} fields`;
export const KEY_ADVICE = 'If the rows are the same, pass key to say what identifies them';

export interface RowCounts {
  /** Null while a lazy call has not reached the end of its input. */
  readonly total: number | null;
  readonly done: number;
  readonly failed: number;
}

/** What the final summary of a call says about its replayed answers. */
export interface Replay {
  /** The age of the oldest replayed answer. */
  readonly ageMs: number;
  /** The settings and inputs that had other values when the answers were recorded. */
  readonly mixed: readonly string[];
  /** The values that differ without counting, or whose change `amend` has accepted. */
  readonly overlooked: readonly string[];
  readonly hadOtherCredential: boolean;
  /** A file that a replayed answer names, and that was written after that answer. */
  readonly overwritten: string | undefined;
  /** The files that a limit has kept from being compared. */
  readonly uncompared: readonly string[];
}

/** @param ageMs null unless the call had finished */
export function continuedText(done: number, total: number | null, name: string | null, ageMs: number | null): string {
  const rows = total === null ? `up to ${rowsText(done)}` : `${countOf(done)} of ${countOf(total)} rows`;
  const source = name === null ? 'by an unfinished run' : `under the name "${name}"`;
  const age = ageMs === null ? '' : `, ${secondsText(ageMs / 1_000)} ago`;
  return `continuing with ${rows} done ${source}${age}; the function is not called for them. ${AGAIN}`;
}

/**
 * @param settings the settings that differ from the previous call's. If there are none, the function or the rows
 *   differ.
 */
export function startedOverText(settings: readonly string[]): string {
  return settings.length > 0
    ? `all rows run. An unfinished run has answers, but with another ${abridgedList(settings, NAMES_SHOWN)}`
    : `all rows run. An unfinished run had another function, other values of it, or other rows. ${KEY_ADVICE}`;
}

export function otherArgumentsText(run: string): string {
  return `all rows run. The unfinished run ${run.slice(0, 8)} of this script had other arguments. ${RERUN_VARIABLE}=amend takes its answers if the rows, the function and all that it reads are the same`;
}

export function passedOverText(run: string, count: number, isLazy: boolean): string {
  return `the run ${run.slice(0, 8)} has set aside answers for ${isLazy ? 'up to ' : ''}${countOf(count)} of these rows, and this start does not use them. ${RERUN_VARIABLE}=amend does`;
}

export function setAsideText(run: string): string {
  return `polaris: this start did not use all answers of the unfinished run ${run.slice(0, 8)}, so they are set aside. A start with their rows gets them with ${RERUN_VARIABLE}=amend`;
}

export function proofText(counts: RowCounts, job: string, repeated: number, replay: Replay | null): string {
  const proof = `${doneOf(counts)}, ${repeated > 0 ? `up to ${countOf(repeated)} ran again` : 'none ran twice'}`;
  const isMixed = replay !== null && (replay.mixed.length > 0 || replay.overwritten !== undefined);
  return `${isMixed ? 'Mixed' : 'Verified'}: ${proof}${replayText(replay)} (job ${job})`;
}

/** A call that its mapper has ended has no proof, but must still say what differed. */
export function cutShortNotes(replay: Replay | null): string[] {
  const text = replayText(replay);
  return text === '' ? [] : [`ended early${text}`];
}

function replayText(replay: Replay | null): string {
  if (replay === null) return '';
  const { ageMs, mixed, overwritten, uncompared } = replay;
  const doubts = [
    ...differencesText(mixed, NAMES_SHOWN),
    overwritten !== undefined && `an earlier answer names ${overwritten}, which was overwritten since`,
  ].filter(Boolean);
  const overlooked = [...(replay.hadOtherCredential ? [CREDENTIAL] : []), ...replay.overlooked].filter(
    (name) => !mixed.includes(name),
  );
  const parts = [
    doubts.length > 0 && `, but ${doubts.join(', and ')}`,
    ...differencesText(overlooked, OVERLOOKED_SHOWN).map((text) => `; ${text}`),
    ageMs >= NAMED_AGE_MS && `; replayed answers are up to ${secondsText(ageMs / 1_000)} old`,
    uncompared.length > 0 && `; not compared: ${abridgedList(uncompared, NAMES_SHOWN)}`,
  ];
  return parts.filter(Boolean).join('');
}

function differencesText(names: readonly string[], shown: number): string[] {
  const lost = names.flatMap((name) => (name.startsWith(LOST) ? name.slice(LOST.length) : []));
  const others = names.filter((name) => !name.startsWith(LOST));
  return [
    ...(lost.length > 0 ? [`what earlier rows wrote to ${abridgedList(lost, shown)} is gone`] : []),
    ...(others.length > 0 ? [`earlier answers had another ${abridgedList(others, shown)}`] : []),
  ];
}

export function lostRowFilesText(rows: readonly Range[], hasFailedSync: boolean, isAtMostOnce: boolean): string {
  const advice = isAtMostOnce
    ? lostFilesAdvice(`${RERUN_VARIABLE}=again`, `${RERUN_VARIABLE}=amend`)
    : 'the next run repeats these rows';
  return lostFilesText({ rows: rowsAtText(rows), hasFailedSync }, advice);
}

export function stoppedText(counts: RowCounts, job: string, isAtMostOnce: boolean, replay: Replay | null): string {
  const { total, done, failed } = counts;
  const left = (total ?? 0) - done - failed;
  const parts = [
    doneOf(counts),
    failed > 0 && `${countOf(failed)} ${isAtMostOnce ? 'uncertain' : 'failed'}`,
    left > 0 && `${countOf(left)} left`,
  ];
  const without = isAtMostOnce && failed > 0 ? ', without the uncertain rows' : '';
  return `Stopped: ${parts.filter(Boolean).join(', ')}${replayText(replay)}. The next run continues${without}; ${AGAIN} (job ${job})`;
}

export function changeOf({ kind, names = [] }: Change): string {
  const listed = abridgedList(names, NAMES_SHOWN);
  return {
    delivery: 'it had another delivery, so its rows cannot be kept',
    emptied: `what they wrote to ${listed} is gone. Only again writes it once more. If the script empties it at each start, return the data instead`,
    renamed: `they wrote to another file than ${listed}. Only again writes them there`,
    mode: `${listed} has changed between test and live. Only again gives those rows their effect in this account`,
    mutated: `the function changes ${listed}, which a row that is kept would not do. If those changes matter, only again gives the right result`,
    twins: 'it made several equal calls, which can only be told apart by their order',
    function: 'it had another function',
    values: `other values were bound to the function${names.length === 0 ? '' : ` (${listed})`}`,
    code: 'the code has changed since',
    rows: 'the rows are only partly the same (key can leave out a part that has changed, such as an index)',
    inputs: `${listed} ${names.length === 1 ? 'has' : 'have'} changed since`,
    command: 'it had another command line',
    late: 'it had another command line. With buffersize, that shows only now, so the next start can take its answers',
    moved:
      'its folder has moved. The rows have other paths now, so only again can go on, unless you move the folder back',
    expired: 'its record has expired. They are at-most-once, so only again runs them',
  }[kind];
}

/** A start with other arguments may be a repair or new work, and only a name says which. */
export function adviceFor(changes: readonly Change[]): string {
  return changes.some(({ kind }) => kind === 'command' || kind === 'late')
    ? '. If each start is new work, as with a daily job, give the map a name with the day, such as "mail-2027-01-31"'
    : '';
}

export function barOf({ done, failed, total }: RowCounts, ran: number, seconds: number): string {
  const cells = total && '#'.repeat(Math.floor((BAR_CELLS * (done + failed)) / total)).padEnd(BAR_CELLS, '-');
  const parts = [
    total ? `[${cells}] ${countOf(done)}/${countOf(total)}` : countOf(done),
    failed > 0 && `${countOf(failed)} failed`,
    secondsText(seconds),
    total && ran && `${secondsText(((total - done - failed) * seconds) / ran)} left`,
  ];
  return parts.filter(Boolean).join(', ');
}

export function rowsText(count: number): string {
  return `${countOf(count)} ${count === 1 ? 'row' : 'rows'}`;
}

function doneOf({ done, total }: RowCounts): string {
  return total === null ? `${pointsOf(done)} done` : `${countOf(done)} of ${pointsOf(total)} done`;
}
