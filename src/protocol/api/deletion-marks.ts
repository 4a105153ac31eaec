/**
 * Deletion marks tell a repeated `polaris run` or `map` that its last job was deleted. Such a command finds its jobs by
 * their labels, which are deleted with the job. Without a mark, it would run all rows again, or take an older job for
 * its result.
 *
 * A mark is a derived id that the state remembers like that of an evicted job, so a client looks it up like a job. A
 * command that finds a job checks the mark of that job; one that finds none checks its own mark. A later job has no
 * mark, so none is ever removed.
 *
 * A series is the jobs of one command over changing rows. A command that reuses rows also checks the marks of its
 * series. polarisd/_rerun/backend.py derives the same ids.
 */
import { derivedId } from '../../base/ids/derived-id.ts';
import type { Labels } from '../../state/model/annotations.ts';
import type { Fields } from './job-fields.ts';
import { runKey } from './run-key.ts';

/** This label holds the run key of a job whose id is not that key. */
export const RUN_LABEL = 'polaris-run';
/** A job has this label until its command has delivered the result (rerun/unread-result.ts). */
export const UNREAD_LABEL = 'polaris-unread';
/** This label holds the key of the last command that continued a job of another run. */
export const ADOPTED_LABEL = 'polaris-continued-by';
/**
 * This label holds the code's fingerprint. It begins with the version that it describes, since `retry` and `resume`
 * replace the code of a job and keep its labels.
 */
export const FINGERPRINT_LABEL = 'polaris-code';
/** Version and fingerprint are shortened to this many hex digits, which rule out a collision by chance. */
export const LABEL_DIGITS = 16;

export interface MarkedJob {
  readonly id: string;
  readonly labels: Labels;
  /** The version of its sent code. */
  readonly version: string | undefined;
}

/** Returns the mark which says that a job of the command with this key was deleted. */
export function markOfCommand(key: string): string {
  return derivedId('deleted command', key);
}

/** Returns the mark which says that a later job of the same command was deleted, so this job's result is outdated. */
export function markOfJob(id: string): string {
  return derivedId('deleted successor', id);
}

/**
 * Returns the mark which says that a job of the series was deleted.
 * @param key the key of the series, or the id of a job that the deleted one followed
 */
export function markOfSeries(key: string): string {
  return derivedId('deleted series', key);
}

/**
 * Returns the series key of a `polaris run`. A `map` uses its label `map-call` instead.
 * @param source the name of the input
 */
export function seriesOfRun(name: string, metadata: Fields, source: string): string {
  const rows = { start: null, end: null, points: null, from: null, input: source };
  return runKey({ ...rows, namespace: '', name, metadata, id: null, hasCode: false });
}

/**
 * Returns the key of the series that at-most-once jobs form across all input names. It is needed because `--reuse` with
 * a newly named input takes the rows of other inputs.
 *
 * @param after the id of the newest remaining job of the series
 */
export function seriesOfAnyInput(name: string, metadata: Fields, after = ''): string {
  return `${seriesOfRun(name, metadata, '')} ${after}`;
}

/** A call of `map` has one key for the version of its code, and one for the fingerprint. */
export function keysOfMap(items: string, code: readonly (string | undefined)[]): string[] {
  return code.flatMap((digest) => (digest === undefined ? [] : `${items} ${digest.slice(0, LABEL_DIGITS)}`));
}

/** Returns the keys of the commands that find this job. */
export function keysOfJob({ id, labels, version }: MarkedJob): string[] {
  const { map: items, [RUN_LABEL]: run = id, [ADOPTED_LABEL]: adopted, [FINGERPRINT_LABEL]: code = '' } = labels;
  const [described, fingerprint] = code.split('-');
  const isCurrent = described === version?.slice(0, LABEL_DIGITS);
  const ofMap = items === undefined ? [] : keysOfMap(items, [version, isCurrent ? fingerprint : undefined]);
  return [run, ...(adopted === undefined ? [] : [adopted]), ...ofMap];
}

/** Returns the label searches that find all jobs sharing a key with this one, except a job whose id is that key. */
export function searchesFor({ id, labels }: MarkedJob): Labels[] {
  const { map: items, [RUN_LABEL]: run = id, [ADOPTED_LABEL]: adopted } = labels;
  const keys = adopted === undefined ? [run] : [run, adopted];
  const ofRun = keys.flatMap((key): Labels[] => [{ [RUN_LABEL]: key }, { [ADOPTED_LABEL]: key }]);
  return items === undefined ? ofRun : [...ofRun, { map: items }];
}
