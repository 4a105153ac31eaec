/**
 * Generates the specification of a job type from a seed: its rows, its Client, its Master, and where it crashes.
 * current-spec.ts and forms.ts add further features.
 *
 * Each part draws from its own fork of the PRNG, so that a new choice in one part leaves the other parts of a seed
 * unchanged.
 */
import { createPrng, type Prng } from '../../../src/base/prng.ts';

/** A row as JSON. A date is its milliseconds, and a 64-bit integer is its digits. */
export type Row = Readonly<Record<string, string | number | boolean | readonly number[] | null>>;

/** Sparse rows omit their nulls. `tableFromArrays` builds an inferred table. */
export type Format = 'rows' | 'sparse rows' | 'inferred table' | 'typed table';

const MISTAKES = ['wrong restore', 'arrow function'] as const;
/** An integer join looks up the bigints of an Arrow input in a table of numbers. */
type Mistake = (typeof MISTAKES)[number] | 'integer join';

export interface ClientSpec {
  readonly loop: 'points' | 'chunks' | 'batches' | 'rows';
  readonly chunkSize: number;
  readonly format: Format;
  readonly emitsEmpty: boolean;
  readonly shufflesColumns: boolean;
  /** The Client gets plain values. Otherwise it has `static arrowValues = true`. */
  readonly isPlain?: boolean;
  /** The Client uses `task.each` instead of its loop. */
  readonly each?: {
    /** The value of `static each`. Without it, the Client has no declaration. */
    readonly concurrency?: number;
    /** What happens in the first call of some points. */
    readonly troubles: Readonly<Record<number, Trouble>>;
  };
  /** Default: each piece has its effect and emits its rows at once, and nothing throws. */
  readonly form?: Form;
}

type Moment = 'before the loop' | 'after the loop';

/** When the points of a loop have their effects. */
export type Effects =
  /** In the body of the loop, which may then call `acknowledge()`. */
  | { readonly kind: 'direct' | 'acknowledge' }
  /** Whenever a buffer has `size` points, and after the loop. */
  | { readonly kind: 'flush'; readonly size: number }
  /** After the loop. */
  | { readonly kind: 'transaction' }
  /** In calls that the loop only queues, and that are awaited after it. */
  | { readonly kind: 'limiter'; readonly concurrency: number }
  /** After the loop, in a file that is named by `task.epoch`. The code reads the epoch at `when`. */
  | { readonly kind: 'epoch file'; readonly when: Moment }
  /** Outside the loop, for the points from `task.start` to `task.end` or those of `task.input()`. */
  | {
      readonly kind: 'whole range';
      readonly when: Moment;
      readonly source: 'bounds' | 'input';
      /** A loop over chunks takes all its points as one. */
      readonly isOneChunk: boolean;
      /** The points go into one file, which the code has first named by `task.epoch`. */
      readonly isEpochFile: boolean;
    };

/** A time for which the code waits for a timer, or else computes. */
export interface Delay {
  readonly waits: boolean;
  readonly ms: number;
}

/** The steps of a call of `work` at which it may throw or be killed. The last flush lies between the last two. */
export type Step = 'point begun' | 'loop ended' | 'effects applied';

/** The first call that reaches this step with this point throws. */
export interface PlannedError {
  readonly point: number;
  readonly at: Step;
  readonly isRetryAfter: boolean;
}

export interface Form {
  readonly effects: Effects;
  readonly point: Delay;
  readonly setUp?: Delay;
  readonly emitsAfterLoop: boolean;
  /** The loop passes the points without rows with `skipTo`. They have no effect. */
  readonly skips: boolean;
  readonly errors: readonly PlannedError[];
}

export type Trouble = 'fails' | 'is slow' | 'hangs';
export const PLANNED_ERROR = 'a planned failure of point';

export type Reduction =
  | { readonly kind: 'list' | 'sum' }
  /** Keeps the first row of each key, appends later texts to its own, and fills its null cells from later rows. */
  | { readonly kind: 'merge'; readonly keyCount: number }
  | { readonly kind: 'windows'; readonly sizeMs: number; readonly latenessMs: number };

/** The Client looks up each row of its input in a broadcast table, and emits the price that it finds. */
export interface Join {
  readonly key: 'id' | 'time' | 'day' | 'code';
  readonly source: Format | 'dataset';
  /** The table of an integer join also has an id beyond 2^53, rounded to a number. */
  readonly hasRoundedId?: boolean;
}

export interface MasterSpec {
  readonly reduction: Reduction;
  /** The format of the state and of the result. */
  readonly format: Format;
  readonly hasState: boolean;
  readonly isOrdered: boolean;
  readonly hasPlan: boolean;
  readonly hasOnComplete: boolean;
  /** The Master ends the job at the first row of this point. */
  readonly hit?: number;
  /** The Client takes its rows from a table that the Master sends in this format. */
  readonly tableFormat?: Format;
  readonly join?: Join;
  /** A Master with plain values saves its rows inside this container. Default: the rows themselves. */
  readonly container?: 'object' | 'map';
}

export interface Crash {
  readonly victim: 'job host' | 'leader';
  readonly at: Step | 'rows emitted' | 'rows collected' | 'state committed' | 'finish begun' | 'onComplete begun';
  /** The point whose step it is. */
  readonly point?: number;
}

export interface Spec {
  readonly seed: number;
  readonly mistake: Mistake | null;
  readonly client: ClientSpec;
  readonly master: MasterSpec | null;
  readonly crash: Crash;
  readonly options: {
    readonly taskSize?: number;
    readonly commitEvery?: number;
    readonly maxConcurrency: number;
    readonly taskTimeoutMs?: number;
  };
  readonly columns: readonly string[];
  readonly rowsByPoint: readonly (readonly Row[])[];
}

/**
 * A job has at least three stages of this many points. A chunk is shorter, and the last point of each stage has a row.
 */
export const STAGE_POINTS = 10;
export const POINTS_MAX = 5 * STAGE_POINTS;

const FORMATS: readonly Format[] = ['rows', 'sparse rows', 'inferred table', 'inferred table', 'typed table'];
export const TEXTS = ['', 'plain', '007', 'null', 'Zürich 🌍', 'a,"b"\nc'];
const INTEGERS = ['0', '-1', '9007199254740993', '9223372036854775807', '-9223372036854775808'];
const FIRST_TIME_MS = Date.UTC(2026, 0, 1);

export function generateBaseSpec(seed: number): Spec {
  const prng = createPrng(seed);
  const mistake = generateMistake(prng.fork());
  const client = generateClient(prng.fork());
  const master = generateMaster(prng.fork(), mistake);
  const crash = generateCrash(prng.fork(), master, mistake);
  const data = generateData(prng.fork(), client, master);
  const options = {
    taskSize: pick(prng, [4, 7, 16, POINTS_MAX]),
    commitEvery: prng.integer(2, STAGE_POINTS),
    maxConcurrency: prng.chance(0.25) ? 2 : 1,
  };
  return { seed, mistake, client, master, crash, options, ...data };
}

export function describeSpec({ rowsByPoint, ...spec }: Spec): string {
  return JSON.stringify({ ...spec, points: rowsByPoint.length });
}

/** Returns true if the crash must come while the Master has only a part of the rows. */
export function isStagedCrash(crash: Crash | null): boolean {
  return crash?.at === 'rows collected' || crash?.at === 'state committed';
}

export function pick<const T>(prng: Prng, choices: readonly T[]): T {
  return choices[prng.integer(0, choices.length)]!;
}

function generateMistake(prng: Prng): Mistake | null {
  return prng.chance(0.1) ? pick(prng, MISTAKES) : null;
}

function generateClient(prng: Prng): ClientSpec {
  return {
    loop: pick(prng, ['points', 'chunks', 'batches']),
    chunkSize: prng.integer(1, STAGE_POINTS),
    format: pick(prng, FORMATS),
    emitsEmpty: prng.chance(0.5),
    shufflesColumns: prng.chance(0.4),
  };
}

function generateMaster(prng: Prng, mistake: Mistake | null): MasterSpec | null {
  const kind = pick(prng, ['none', 'list', 'list', 'sum', 'windows']);
  const master: MasterSpec = {
    reduction: { kind: 'sum' },
    format: pick(prng, FORMATS),
    hasState: prng.chance(0.6),
    isOrdered: prng.chance(0.6),
    hasPlan: prng.chance(0.25),
    hasOnComplete: prng.chance(0.6),
  };
  if (mistake === 'wrong restore') return { ...master, hasState: true };
  if (mistake === 'arrow function') return { ...master, hasState: false, hasPlan: false, hasOnComplete: false };
  if (kind === 'none') return null;
  if (kind !== 'windows') return { ...master, reduction: { kind } };
  const reduction = { kind, sizeMs: pick(prng, [1_000, 5_000]), latenessMs: pick(prng, [0, 2_000, 60_000]) };
  return { ...master, reduction, hasState: true, isOrdered: true };
}

function generateCrash(prng: Prng, master: MasterSpec | null, mistake: Mistake | null): Crash {
  const victim = pick(prng, ['job host', 'leader']);
  if (mistake === 'wrong restore') return { victim, at: 'state committed' };
  if (master === null || mistake !== null) return { victim, at: 'rows emitted' };
  const events: Crash['at'][] = ['rows emitted', 'rows collected'];
  if (master.hasState) events.push('state committed', 'state committed');
  if (master.hasOnComplete) events.push('onComplete begun', 'onComplete begun');
  // `finish` cannot wait for the shared kill of the leader, since it would block the Masters of other jobs.
  if (victim === 'job host') events.push('finish begun');
  return { victim, at: pick(prng, events) };
}

function generateData(
  prng: Prng,
  client: ClientSpec,
  master: MasterSpec | null,
): Pick<Spec, 'columns' | 'rowsByPoint'> {
  const nullShare = pick(prng, [0, 0.2, 0.8]);
  const emptyShare = pick(prng, [0, 0.3, 0.8]);
  const disorderSeconds = pick(prng, [1, 5, 30]);
  // `tableFromArrays` itself throws if only some lists of a column are empty.
  const listLengthMin = [client.format, master?.format].includes('inferred table') ? 1 : 0;
  const generators: Record<string, (point: number) => Row[string]> = {
    at: (point) => FIRST_TIME_MS + (point - prng.integer(0, disorderSeconds)) * 1_000,
    amount: () => prng.integer(-20, 20) / 4,
    text: () => pick(prng, TEXTS),
    flag: () => prng.chance(0.5),
    big: () => pick(prng, INTEGERS),
    list: () => Array.from({ length: prng.integer(listLengthMin, 4) }, () => prng.integer(0, 9) / 2),
  };
  const isNeeded = (name: string) => name === 'at' && master?.reduction.kind === 'windows';
  const nullable = Object.keys(generators).filter((name) => prng.chance(0.6) || isNeeded(name));
  const generateRow = (point: number): Row => ({
    point,
    shop: pick(prng, ['north', 'south']),
    ...Object.fromEntries(
      nullable.map((name) => [name, prng.chance(nullShare) && !isNeeded(name) ? null : generators[name]!(point)]),
    ),
  });
  const rowsByPoint = Array.from({ length: prng.integer(3 * STAGE_POINTS, POINTS_MAX + 1) }, (_, point) => {
    const isEmpty = prng.chance(emptyShare) && (point + 1) % STAGE_POINTS !== 0;
    return Array.from({ length: isEmpty ? 0 : prng.integer(1, 4) }, () => generateRow(point));
  });
  return { columns: ['point', 'shop', ...nullable], rowsByPoint };
}
