/**
 * RepeatFilter: keeps a run from printing the same error again, for another row, for another attempt, or in its
 * summary.
 *
 * Invariant: stdout and stderr of a first attempt pass unchanged. `job logs` has all lines.
 */

import { withoutCauses } from '../../base/failures/cause-mark.ts';
import { isJoinWarning } from '../../jobtype/join-warning.ts';
import { WORK_WARNINGS } from '../../jobtype/work-mistakes.ts';
import { errorPattern } from '../../protocol/api/error-groups.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { type OutputLineJson, printable } from '../../protocol/api/output-lines.ts';
import { countedName } from '../../protocol/api/point-names.ts';

/** The job host names the points of a failed call in front of its error. */
const ABOUT_POINTS = /^points? (-?\d+)(?::(-?\d+))?(: | (?:is|are) uncertain: )(.*)$/s;
const STACK_FRAME = /\n +(?:at |File ")/;
/** The filter is reset after this many lines or errors, so that a long run needs little memory. */
const REMEMBERED_MAX = 4_096;
/** Lines assumed to be visible: about one screen. The summary repeats an error that has scrolled further up. */
const RECENT_LINES = 40;
const JOB_WARNINGS = new Set(Object.values(WORK_WARNINGS).map((text) => `warning: ${text}`));

type FilteredJob = Pick<JobJson, 'input' | 'rows'>;

export class RepeatFilter {
  readonly #job: FilteredJob;
  readonly #errorPatterns = new Set<string>();
  /** For each point and line, the epoch of the attempt that has printed it. */
  readonly #epochs = new Map<string, number | null>();
  #recent: readonly string[] = [];

  constructor(job: FilteredJob) {
    this.#job = job;
  }

  /** Returns the lines to print. @param message the lines that a task has written at once */
  pass(message: readonly OutputLineJson[]): readonly string[] {
    const lines = this.#newLines(message).map(printable);
    this.#recent = [...this.#recent, ...lines].slice(-RECENT_LINES);
    return lines;
  }

  /** Shortens an error such as `exit 2: no such file` to its first part, if the rest is still on the screen. */
  shorten(error: string): string {
    if (withoutCauses(error) !== error) return error;
    const screen = comparable(this.#recent.join(' '));
    const [, cause, message = ''] = /^(.+?): (?:stdout: )?(.+)$/s.exec(error) ?? [];
    return cause !== undefined && screen.includes(comparable(message)) ? `${cause} (printed above)` : error;
  }

  #newLines(message: readonly OutputLineJson[]): readonly string[] {
    const logged = message[0]?.stream === 'log' ? message.map(({ text }) => text).join('\n') : '';
    const [, start, end, link = '', error = logged] = ABOUT_POINTS.exec(logged) ?? [];
    const isError = link.includes('uncertain') || STACK_FRAME.test(error);
    if (!isError) return message.filter((line) => !this.#isRepeated(line)).map(({ text }) => text);
    if (!this.#isNewError(error)) return [];
    if (start === undefined) return error.split('\n');
    const rows = countedName(this.#job, Number(start), end === undefined ? undefined : Number(end));
    return `${rows}${link}${this.shorten(error)}`.split('\n');
  }

  #isNewError(error: string): boolean {
    const pattern = errorPattern(error);
    if (this.#errorPatterns.has(pattern)) return false;
    if (this.#errorPatterns.size === REMEMBERED_MAX) this.#errorPatterns.clear();
    this.#errorPatterns.add(pattern);
    return true;
  }

  #isRepeated({ start, attempt, epoch, stream, text }: OutputLineJson): boolean {
    // Each thread of each worker logs the warnings about the whole job, such as those of a backfill.
    const isOfJob = stream === 'log' && (this.#job.rows !== undefined || JOB_WARNINGS.has(text) || isJoinWarning(text));
    const key = isOfJob ? text : `${start} ${text}`;
    if (isOfJob && this.#epochs.has(key)) return true;
    if ((attempt ?? 1) > 1 && (this.#epochs.get(key) ?? epoch) !== epoch) return true;
    if (this.#epochs.size === REMEMBERED_MAX) this.#epochs.clear();
    this.#epochs.set(key, epoch);
    return false;
  }
}

/** The spaces at both ends make a search match whole words. */
function comparable(text: string): string {
  return ` ${text} `.replace(/\s+/g, ' ');
}
