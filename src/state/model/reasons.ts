/**
 * The texts that explain why a job is paused, waiting or cancelled, for all causes that code needs to recognize. No
 * other file parses them.
 *
 * The state and the API carry only the text, and replicas and clients of other versions match on it. A text must
 * therefore never change.
 */
import { OUTPUTS_PER_JOB_MAX, OUTPUTS_TOTAL_MAX } from '../../base/limits.ts';

/** The table gives the text for each cause. `*` stands for any text, and `#` for a number. */
export const REASONS = {
  request: 'by request',
  approval: 'waits for approval',
  restored: 'restored',
  trial: 'its trial has ended',
  dependency: 'job *, which it waits for, ended *',
  budget: '*; set a higher budget, and resume it',
  firstFailures: 'its first # tasks failed*',
  failures: '# points failed*',
  sharedFailure: 'its last # calls failed with the same error: *',
  missingPaths: 'its first # answers lack *',
  sink: 'its sink has not confirmed it*',
  outputs: `it has ${OUTPUTS_PER_JOB_MAX} outputs that no Master has folded: retry what failed in front of them, or raise commitEvery`,
  allOutputs: `open jobs have used their share of ${OUTPUTS_TOTAL_MAX} outputs that no Master has folded: let one of them end`,
  stateFull:
    'the replicated state is full, and this job has a large part of it: retry its uncertain points, or cancel other jobs',
  lossyRestore: 'its Master did not get its state back: *',
  // A runner reports a doubt by failing its task with this text.
  doubt: 'points that count as done have lost work: *',
  mergeFailed: 'its outputs cannot be merged*',
  master: 'its Master failed: *',
  // A task that fails with this text cancels its job.
  refusedRows: 'rows of acknowledged points were refused: *',
  // The reasons from here on are only displayed, never stored. `merge` is shown instead of `outputs` while the leader
  // can still merge outputs.
  merge: 'until its outputs are merged',
  outage: 'held on * since *: *',
  rows: 'waits for rows',
  plan: 'it is being planned',
  check: 'it is being checked',
  noRun: 'its `polaris run` has ended; the same command continues it',
} as const;

type Cause = keyof typeof REASONS;
export type Standing = { readonly state: string; readonly reason: string | null };

/** A job that has paused for these causes resumes by itself, once its outputs are folded or merged. */
export const FOR_OUTPUTS: readonly Cause[] = ['outputs', 'allOutputs'];
/** An open job that waits for these causes needs no operator. */
export const ORDINARY_WAITS: readonly Cause[] = ['rows', 'plan', 'check'];

/**
 * A regular expression for each cause. The texts need no escaping, because they contain no other special characters.
 */
const PATTERNS = new Map(
  Object.entries(REASONS).map(([cause, text]) => {
    return [cause, new RegExp(`^${text.replaceAll('*', '(.*?)').replaceAll('#', '(\\d+)')}$`, 's')];
  }),
);

export function reasonFor(cause: Cause, ...parts: readonly (string | number)[]): string {
  let at = 0;
  return REASONS[cause].replace(/[*#]/g, () => String(parts[at++] ?? ''));
}

/** Returns the parts that `reasonFor` was given, or null if the reason has another cause. */
export function partsOfReason(reason: string | null, cause: Cause): readonly string[] | null {
  return reason === null ? null : (PATTERNS.get(cause)?.exec(reason)?.slice(1) ?? null);
}

export function hasCause(reason: string | null, ...causes: readonly Cause[]): boolean {
  return causes.some((cause) => partsOfReason(reason, cause) !== null);
}

export function isPausedFor({ state, reason }: Standing, ...causes: readonly Cause[]): boolean {
  return state === 'paused' && hasCause(reason, ...causes);
}

/** Returns true if the job was cancelled because its done points lack rows. */
export function hasRefusedRows({ state, reason }: Standing): boolean {
  return state === 'cancelled' && hasCause(reason, 'refusedRows');
}

/** Returns true if a job is paused although no user has asked for that. */
export function hasPausedItself({ state, reason }: Standing): boolean {
  return state === 'paused' && !hasCause(reason, 'request', 'approval');
}

/**
 * Returns true if the text reports an HTTP status 401 or 403, in the wording of the job type `http` or of a backfill.
 */
export function quotesRefusedToken(text: string | null): boolean {
  return /\banswered 40[13]\b/.test(text ?? '');
}

/**
 * Fixes the grammar of a reason for display, as in "1 points failed". Stored reasons always use the plural. A quoted
 * error is left unchanged.
 */
export function reasonText(reason: string): string {
  return reason
    .replace(/^(\w+\. )?1 points have failed/, (_, state = '') => `${state}1 point has failed`)
    .replace(
      /^(\w+\. )?1 points failed( or were)?/,
      (_, state = '', or) => `${state}1 point failed${or ? ' or was' : ''}`,
    )
    .replace(/^(\w+\. )?its first 1 answers lack/, '$1its first answer lacks')
    .replace(/^([\w. ]+ failed and 1) are uncertain/, '$1 is uncertain');
}
