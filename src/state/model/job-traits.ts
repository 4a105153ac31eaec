/**
 * Traits: how the engine treats the jobs of each bundled type. Other code asks for a trait, and never for a type's name.
 *
 * Replicas apply traits, so they follow from the stored specification alone, and a changed answer needs a protocol version. A user's
 * type under a bundled name has the traits of that name unless a row says otherwise. It ignores a width, and so stays below it.
 */
import { isFunction } from './job-code.ts';
import type { JobSpec } from './job-types.ts';

/** The traits that do not depend on the metadata. */
interface NameTraits {
  /** When an access token must name the type, because it runs programs or uses the files, passwords or network of a node. */
  readonly naming: 'never' | 'if-bundled' | 'always';
  /** The job runs programs, which get rows as text and have no idempotency keys. */
  readonly runsPrograms: boolean;
  /** Each call is a request whose idempotency key names its points, so chunks end at multiples of their size. */
  readonly sendsRequests: boolean;
  /** Tasks hold locks in a database, and the code that a job brings is only one of their steps. */
  readonly isBackfill: boolean;
}

export interface JobTraits extends NameTraits {
  /** The points of one call, if a task can have several calls in progress; otherwise null. */
  readonly callPoints: number | null;
  /** The width of a task that was given none. */
  readonly ownWidth: number;
  /** The rows that fill the calls of a batch once, in a backfill with `select`; otherwise null. */
  readonly roundRows: number | null;
  /** The job is a backfill that passes its rows to a function, a program or a service. */
  readonly hasStep: boolean;
  /** Leases may share a slot to reach `parallel`. Other jobs get only the slots that the operator has given them. */
  readonly sharesSlots: boolean;
  /** The job starts one program per point, which `taskTimeoutMs` limits in place of the task. */
  readonly runsPerPoint: boolean;
  /** The job's calls are independent, and one task may make those of scattered rows (done-gaps.ts). */
  readonly spansHoles: boolean;
  /** A stop leaves the calls in progress time to end, since a call that is cut off may have had its effect. */
  readonly finishesCalls: boolean;
  /** Its requests count against budgets and limits without a call of `task.take()`. */
  readonly metersRequests: boolean;
  /** The columns of the result that hold points. What functions return and programs print is data, whatever its name. */
  readonly pointColumns: readonly string[];
  /** The columns of the result that say nothing beside the input. */
  readonly hiddenColumns: readonly string[];
}

type Fields = Readonly<Record<string, unknown>>;
type Row = (fields: Fields, isOwnType: boolean) => Partial<JobTraits>;

const PLAIN: JobTraits = {
  naming: 'never',
  runsPrograms: false,
  sendsRequests: false,
  isBackfill: false,
  callPoints: null,
  ownWidth: 1,
  roundRows: null,
  hasStep: false,
  sharesSlots: false,
  runsPerPoint: false,
  spansHoles: false,
  finishesCalls: false,
  metersRequests: false,
  pointColumns: ['point'],
  hiddenColumns: [],
};

const EXEC: Row = ({ perPoint, stdout }, isOwnType) => {
  const columns = stdout === 'bytes' ? ['point'] : [];
  const calls =
    perPoint === true ? { callPoints: 1, runsPerPoint: true, spansHoles: !isOwnType } : { sharesSlots: !isOwnType };
  return { naming: 'always', runsPrograms: true, ...calls, pointColumns: columns, hiddenColumns: columns };
};

const HTTP: Row = ({ chunk, concurrency, each, result }, isOwnType) => {
  // The idempotency key of a chunk names its edges. Across done rows they would depend on the task, and change after a crash.
  const spansHoles = countIn(chunk) === 1;
  const pointColumns = chunk !== undefined && each === undefined ? ['start', 'end'] : ['point'];
  const hiddenColumns = typeof result === 'object' ? [...pointColumns, 'status'] : pointColumns;
  const calls = { callPoints: countIn(chunk), ownWidth: countIn(concurrency), finishesCalls: true };
  const bundled = isOwnType ? {} : { pointColumns, hiddenColumns, spansHoles };
  return { naming: 'if-bundled', sendsRequests: true, metersRequests: true, ...calls, ...bundled };
};

const SQL: Row = ({ select, http, command, transform, chunk }, isOwnType) => {
  const service = http as Fields | undefined;
  const roundRows = countIn(service?.['chunk'] ?? chunk) * countIn(service?.['concurrency']);
  const hasStep = !isOwnType && (http ?? command ?? transform) !== undefined;
  const calls = select === undefined ? {} : { roundRows, finishesCalls: true, hasStep };
  return {
    naming: 'if-bundled',
    isBackfill: true,
    sharesSlots: !isOwnType,
    metersRequests: http !== undefined,
    ...calls,
  };
};

const FUNCTION: Row = ({ chunk, map }) => {
  return {
    callPoints: countIn(chunk),
    finishesCalls: true,
    spansHoles: true,
    pointColumns: map === true ? ['point'] : [],
  };
};

const USES_FILES: Row = () => ({ naming: 'always' });

/** The type of a loop in a user's script. Only the private node of that script offers it, and no installed type can have this name. */
export const LOOP_TYPE = 'polaris:loop';

const TABLE: ReadonlyMap<string, Row> = new Map([
  ...Object.entries({ append: USES_FILES, exec: EXEC, 'hash-files': USES_FILES, http: HTTP, sql: SQL }),
  [LOOP_TYPE, () => ({ callPoints: 1 })],
]);

/** The folders of `jobs/`. A runner that offers one of these names gets the tasks that were meant for the nodes. */
export const BUNDLED_TYPES: readonly string[] = [
  'append',
  'csv-clean',
  'exec',
  'fulfilment',
  'hash-files',
  'http',
  'query',
  'running-totals',
  'sql',
  'trades',
  'window-sums',
  'wordcount',
];

export type Typed = Pick<JobSpec, 'name' | 'metadata' | 'code' | 'isOwnType'>;

/** Each grant asks for traits, and metadata may be long. */
const known = new WeakMap<Typed, JobTraits>();

export function traitsOf(spec: Typed): JobTraits {
  const row = isFunction(spec.code) ? FUNCTION : TABLE.get(spec.name);
  if (row === undefined) return PLAIN;
  const traits = known.get(spec) ?? { ...PLAIN, ...row(JSON.parse(spec.metadata) ?? {}, spec.isOwnType === true) };
  known.set(spec, traits);
  return traits;
}

export function traitsOfName(name: string): NameTraits {
  return { ...PLAIN, ...TABLE.get(name)?.({}, false) };
}

function countIn(value: unknown): number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value > 0 ? value : 1;
}
