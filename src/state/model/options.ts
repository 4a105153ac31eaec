/**
 * Job options: their names, bounds and defaults. Defaults are filled in at submit, so that two submits can be compared,
 * and so that a later build with other defaults changes no existing job.
 */
import { COMMIT_EVERY_MAX, PARALLEL_MAX, STAGES_MAX, TASK_SIZE_MAX } from '../../base/limits.ts';
import type { JobId } from '../../base/types.ts';
import { complaintAboutHeaders, isHookUrl, readThrottle } from './hooks.ts';
import type { Checkpoints, Controls, JobOptions, JobSpec, Settings, Throttle, Tolerance } from './job-types.ts';
import { DELIVERIES, NOTICE_FORMATS } from './job-types.ts';
import { badOption, checkBudget, checkLimits, checkRate } from './named-limits.ts';
import { isCheckpoints } from './pipelines.ts';
import { readWorkerLabels } from './worker-labels.ts';

/** Priorities range from -PRIORITY_MAX to PRIORITY_MAX. */
export const PRIORITY_MAX = 100;
/** The largest weight. Jobs of the same priority share the slots in proportion to their weights. */
export const WEIGHT_MAX = 1_000;
/** The largest value of `maxConcurrency`. It exceeds the number of slots in the largest cluster. */
export const CONCURRENCY_MAX = 10_000_000;
export const POINTS_PER_SECOND_MAX = 1_000_000_000;
/** A task timeout ranges from a tenth of a second to a week. */
export const TASK_TIMEOUT_MS_MIN = 100;
export const TASK_TIMEOUT_MS_MAX = 7 * 24 * 3_600_000;
/** The bounds of the option `memoryMb`, which limits the heap of one job thread. */
export const TASK_MEMORY_MB_MIN = 16;
export const TASK_MEMORY_MB_MAX = 65_536;
/** By default, a job pauses when it has more than this many failed and uncertain points. */
export const TOLERATE_DEFAULT = 1_000;
export const COMMIT_EVERY_DEFAULT = 100;
export const COMMIT_INTERVAL_MS_DEFAULT = 200;
export const COMMIT_INTERVAL_MS_MIN = 10;
export const COMMIT_INTERVAL_MS_MAX = 60_000;
export const MAX_ATTEMPTS_DEFAULT = 3;
export const MAX_ATTEMPTS_MAX = 100;
/**
 * The bounds of the retry delay. Without a minimum, retries would write log entries in a tight loop. A point should
 * fail rather than wait more than a day.
 */
export const BACKOFF_MS_MIN = 10;
export const BACKOFF_MS_MAX = 24 * 3_600_000;

interface OptionRow {
  readonly min: number;
  readonly max: number;
  /** The default. An option whose default is null can be set to null. */
  readonly fallback: number | null;
}

/** Bounds and defaults of the integer options, for validation and for all encodings. */
export const NUMBER_OPTIONS = {
  commitEvery: { min: 1, max: COMMIT_EVERY_MAX, fallback: COMMIT_EVERY_DEFAULT },
  commitIntervalMs: { min: COMMIT_INTERVAL_MS_MIN, max: COMMIT_INTERVAL_MS_MAX, fallback: COMMIT_INTERVAL_MS_DEFAULT },
  taskSize: { min: 1, max: TASK_SIZE_MAX, fallback: null },
  taskTimeoutMs: { min: TASK_TIMEOUT_MS_MIN, max: TASK_TIMEOUT_MS_MAX, fallback: null },
  memoryMb: { min: TASK_MEMORY_MB_MIN, max: TASK_MEMORY_MB_MAX, fallback: null },
  maxAttempts: { min: 1, max: MAX_ATTEMPTS_MAX, fallback: MAX_ATTEMPTS_DEFAULT },
  priority: { min: -PRIORITY_MAX, max: PRIORITY_MAX, fallback: 0 },
  weight: { min: 1, max: WEIGHT_MAX, fallback: 1 },
  maxConcurrency: { min: 1, max: CONCURRENCY_MAX, fallback: null },
  parallel: { min: 1, max: PARALLEL_MAX, fallback: null },
  pointsPerSecond: { min: 1, max: POINTS_PER_SECOND_MAX, fallback: null },
  at: { min: 0, max: Number.MAX_SAFE_INTEGER, fallback: null },
  resultMaxAgeMs: { min: 1, max: Number.MAX_SAFE_INTEGER, fallback: null },
  resultMaxBytes: { min: 1, max: Number.MAX_SAFE_INTEGER, fallback: null },
  backoffMs: { min: BACKOFF_MS_MIN, max: BACKOFF_MS_MAX, fallback: null },
  backoffMaxMs: { min: BACKOFF_MS_MIN, max: BACKOFF_MS_MAX, fallback: null },
} as const satisfies { readonly [name in keyof JobOptions]?: OptionRow };

type NumberOption = keyof typeof NUMBER_OPTIONS;
type BoundedOption = {
  [N in NumberOption]: (typeof NUMBER_OPTIONS)[N]['fallback'] extends null ? never : N;
}[NumberOption];

export const OPTION_NAMES = [
  'delivery',
  ...(Object.keys(NUMBER_OPTIONS) as readonly NumberOption[]),
  'tolerate',
  'pauseAfter',
  'throttle',
  'onDone',
  'onDoneFormat',
  'notifyPauses',
  'after',
  'dryRun',
  'requires',
  'skipFailed',
  'checkpoints',
  'rate',
  'limits',
  'budget',
] as const satisfies readonly (keyof JobOptions)[];
const HOOK_URL_RULE =
  'must be an http or https URL without a password ({secret.NAME} may be the URL, its password, or in its path or query)';
/** Matches a percentage with at most two decimals. */
const PERCENT = /^(?:100|\d{1,2}(?:\.\d{1,2})?)%$/;
export const UUID_V4 = /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/;

/** Compares by value. The JSON comparison is safe because throttles have a fixed order of fields. */
export function sameOptions(left: JobOptions, right: JobOptions): boolean {
  return OPTION_NAMES.every((name) => {
    return left[name] === right[name] || JSON.stringify(left[name]) === JSON.stringify(right[name]);
  });
}

/** @throws PolarisError BAD_OPTION naming the option that is unknown or out of bounds. */
export function fillOptions(partial: Readonly<Record<string, unknown>>): JobOptions {
  for (const name of Object.keys(partial)) {
    if (OPTION_NAMES.some((known) => known === name)) continue;
    throw badOption(`there is no option "${name}"; there are ${OPTION_NAMES.join(', ')}`);
  }
  const given = (name: keyof JobOptions): unknown => (Object.hasOwn(partial, name) ? partial[name] : undefined);
  const bounded = (name: BoundedOption): number => {
    return given(name) === undefined ? NUMBER_OPTIONS[name].fallback : checkNumber(name, given(name));
  };
  const nullable = (name: Exclude<NumberOption, BoundedOption>): number | null => {
    return (given(name) ?? null) === null ? null : checkNumber(name, given(name));
  };
  const backoffMs = nullable('backoffMs');
  const backoffMaxMs = nullable('backoffMaxMs');
  if (backoffMs !== null && backoffMaxMs !== null && backoffMs > backoffMaxMs) {
    throw badOption(`backoffMs (${backoffMs}) must not be more than backoffMaxMs (${backoffMaxMs})`);
  }
  return {
    delivery: checkChoice('delivery', DELIVERIES, given('delivery') ?? 'at-least-once'),
    commitEvery: bounded('commitEvery'),
    commitIntervalMs: bounded('commitIntervalMs'),
    taskSize: nullable('taskSize'),
    taskTimeoutMs: nullable('taskTimeoutMs'),
    memoryMb: nullable('memoryMb'),
    maxAttempts: bounded('maxAttempts'),
    priority: bounded('priority'),
    weight: bounded('weight'),
    maxConcurrency: nullable('maxConcurrency'),
    pointsPerSecond: nullable('pointsPerSecond'),
    tolerate: checkTolerance(given('tolerate') ?? TOLERATE_DEFAULT),
    throttle: checkThrottle(given('throttle') ?? null),
    onDone: checkUrl(given('onDone') ?? null),
    after: checkAfter(given('after') ?? null),
    at: nullable('at'),
    onDoneFormat: checkChoice('onDoneFormat', NOTICE_FORMATS, given('onDoneFormat') ?? 'json'),
    dryRun: checkFlag('dryRun', given('dryRun') ?? false),
    requires: checkRequired(given('requires') ?? []),
    skipFailed: checkFlag('skipFailed', given('skipFailed') ?? false),
    resultMaxAgeMs: nullable('resultMaxAgeMs'),
    resultMaxBytes: nullable('resultMaxBytes'),
    checkpoints: checkCheckpoints(given('checkpoints') ?? null),
    backoffMs,
    backoffMaxMs,
    notifyPauses: (given('notifyPauses') ?? null) === null ? null : checkFlag('notifyPauses', given('notifyPauses')),
    parallel: nullable('parallel'),
    pauseAfter: checkPauseAfter(given('pauseAfter') ?? null),
    rate: checkRate(given('rate') ?? null),
    limits: checkLimits(given('limits') ?? null),
    budget: checkBudget(given('budget') ?? null),
  };
}

/** Returns the initial controls of a job. */
export function controlsOf(options: JobOptions): Controls {
  const { priority, weight, maxConcurrency, parallel, pointsPerSecond, tolerate, pauseAfter, rate, limits, budget } =
    options;
  return { priority, weight, maxConcurrency, pointsPerSecond, tolerate, parallel, pauseAfter, rate, limits, budget };
}

export function settingsOf(options: JobOptions): Settings {
  const { taskTimeoutMs, memoryMb, maxAttempts, backoffMs, backoffMaxMs, taskSize, commitEvery, commitIntervalMs } =
    options;
  return { taskTimeoutMs, memoryMb, maxAttempts, backoffMs, backoffMaxMs, taskSize, commitEvery, commitIntervalMs };
}

/** Returns the options that a job had before any change of its settings. */
export function submittedOptions({ options, submittedSettings }: JobSpec): JobOptions {
  return { ...options, ...submittedSettings };
}

/** Converts a tolerance to a number of points, for a job of `total` points. */
export function toleratedPoints(tolerate: Tolerance, total: number): number {
  if (typeof tolerate === 'number') return tolerate;
  return Math.floor((total / 100) * Number.parseFloat(tolerate));
}

export function isTolerance(value: unknown): value is Tolerance {
  if (typeof value === 'number') return Number.isSafeInteger(value) && value >= 0;
  return typeof value === 'string' && PERCENT.test(value);
}

/** @throws PolarisError BAD_OPTION */
export function checkCheckpoints(value: unknown): Checkpoints | null {
  if (value === null || isCheckpoints(value)) return value;
  throw badOption(
    `checkpoints must be every-stage, none or a number of stages from 1 to ${STAGES_MAX}, not ${shown(value)}`,
  );
}

function checkTolerance(value: unknown): Tolerance {
  if (isTolerance(value)) return value;
  throw badOption(`tolerate must be a number of points or a percentage such as "5%", not ${shown(value)}`);
}

function checkPauseAfter(value: unknown): Tolerance | null {
  if (value === null || (isTolerance(value) && Number.parseFloat(String(value)) > 0)) return value;
  throw badOption(`pauseAfter must be a number of points or a percentage such as "1%", above 0, not ${shown(value)}`);
}

function checkChoice<T>(name: keyof JobOptions, choices: readonly T[], value: unknown): T {
  const known = choices.find((choice) => choice === value);
  if (known !== undefined) return known;
  throw badOption(`${name} must be one of ${choices.join(', ')}, not ${shown(value)}`);
}

function checkThrottle(value: unknown): Throttle | null {
  if (value === null) return null;
  const read = readThrottle(value);
  if ('complaint' in read) throw badOption(read.complaint);
  if ('url' in read.throttle && !isHookUrl(read.throttle.url)) {
    throw badOption(`throttle.url ${HOOK_URL_RULE}`);
  }
  const complaint = complaintAboutHeaders(read.throttle);
  if (complaint !== null) throw badOption(complaint);
  return read.throttle;
}

function checkUrl(value: unknown): string | null {
  if (value === null || (typeof value === 'string' && isHookUrl(value))) return value;
  throw badOption(`onDone ${HOOK_URL_RULE}, not ${shown(value)}`);
}

function checkFlag(name: keyof JobOptions, value: unknown): boolean {
  if (typeof value === 'boolean') return value;
  throw badOption(`${name} must be true or false, not ${shown(value)}`);
}

function checkRequired(value: unknown): readonly string[] {
  const read = readWorkerLabels(value);
  if ('complaint' in read) throw badOption(`requires ${read.complaint}`);
  return read.labels;
}

function checkAfter(value: unknown): JobId | null {
  if (value === null) return null;
  if (typeof value === 'string' && UUID_V4.test(value.toLowerCase())) return value.toLowerCase();
  throw badOption(`after must be the complete id of a job, not ${shown(value)}`);
}

function checkNumber(name: NumberOption, value: unknown): number {
  const { min, max } = NUMBER_OPTIONS[name];
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= min && value <= max) return value;
  throw badOption(`${name} must be an integer from ${min} to ${max}, not ${shown(value)}`);
}

function shown(value: unknown): string {
  if (typeof value === 'number') return String(value);
  return typeof value === 'string' && value.length <= 64 ? `"${value}"` : typeof value;
}
