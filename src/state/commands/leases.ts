/**
 * Commands of leases: grants, progress, and the ends of tasks.
 */
import {
  COMMIT_EVERY_MAX,
  CURSORS_PER_ENTRY_MAX,
  ENDINGS_PER_ENTRY_MAX,
  EPOCHS_PER_ENTRY,
  OUTPUTS_PER_ENTRY_MAX,
} from '../../base/limits.ts';
import { SINCE } from '../../base/protocol.ts';
import {
  checked,
  type Fields,
  integer,
  list,
  mapped,
  natural,
  nullable,
  oneOf,
  optional,
  point,
  ShapeError,
  since,
  struct,
} from '../../base/shapes.ts';
import type { Range } from '../../base/types.ts';
import {
  bit,
  checkpoint,
  clippedErrorText,
  deferral,
  id,
  late,
  lateBit,
  range,
  setAside,
  sharesSlot,
  stampedOutputs,
  width,
} from '../codec/log-shapes.ts';
import { spent, units } from '../codec/spending-shapes.ts';
import { EXCUSED_RANGES_MAX } from '../model/aside-workers.ts';
import type { StageCheckpoint } from '../model/job-types.ts';
import type { Ending, Grant, Headway, Reservation, TaskEnding } from '../model/lease-types.ts';
import { at, command } from './row.ts';
import { session } from './workers.ts';

/** With the most units, such an entry has some 400 KB. */
export const RESERVATIONS_PER_ENTRY_MAX = 1_024;

const ending: Fields<Ending> = { epoch: natural, cursor: point, begun: point, outputs: stampedOutputs };
const headway = struct<Headway>({
  epoch: natural,
  cursor: point,
  claimed: point,
  outputs: stampedOutputs,
  setAside,
  spent,
  late,
});
const grant: Fields<Grant> = {
  job: id,
  ...session,
  size: integer(1, Number.MAX_SAFE_INTEGER),
  retry: nullable(point),
  overGaps: since(SINCE.gaps, optional(bit), undefined),
  width,
  sharesSlot,
  claim: since(SINCE.movingWindows, optional(integer(1, COMMIT_EVERY_MAX)), undefined),
};

interface GrantRow extends Pick<Grant, 'size' | 'retry' | 'overGaps' | 'width' | 'sharesSlot' | 'claim'> {
  readonly job: number;
  readonly worker: number;
}

interface StoredGrants {
  readonly jobs: readonly string[];
  readonly workers: readonly Pick<Grant, 'worker' | 'incarnation'>[];
  /** `job` and `worker` are places in the two lists. */
  readonly rows: readonly GrantRow[];
}

/** Most grants of an entry are for the same few jobs and workers, which are named once, in the order of their first grants. */
const grants = mapped<readonly Grant[], StoredGrants>(
  struct<StoredGrants>({
    jobs: list(id, EPOCHS_PER_ENTRY),
    workers: list(struct(session), EPOCHS_PER_ENTRY),
    rows: list(
      struct<GrantRow>({
        job: natural,
        worker: natural,
        size: grant.size,
        retry: grant.retry,
        overGaps: grant.overGaps,
        width,
        sharesSlot,
        claim: grant.claim,
      }),
      EPOCHS_PER_ENTRY,
    ),
  }),
  {
    store(grants) {
      const jobs = new Map<string, number>();
      const workers = new Map<string, number>();
      const sessions: Pick<Grant, 'worker' | 'incarnation'>[] = [];
      const rows = grants.map(({ job, worker, incarnation, ...row }) => {
        const key = `${worker} ${incarnation}`;
        if (!workers.has(key)) sessions.push({ worker, incarnation });
        return { job: placeOf(job, jobs), worker: placeOf(key, workers), ...row };
      });
      return { jobs: [...jobs.keys()], workers: sessions, rows };
    },
    load: ({ jobs, workers, rows }) =>
      rows.map(({ job, worker, ...row }) => {
        const id = jobs[job];
        const owner = workers[worker];
        if (id === undefined || owner === undefined) throw new ShapeError('a grant names no job or no worker');
        return { job: id, worker: owner.worker, incarnation: owner.incarnation, ...row };
      }),
  },
);

function placeOf(key: string, places: Map<string, number>): number {
  const place = places.get(key) ?? places.size;
  places.set(key, place);
  return place;
}

const endings = checked(
  list(
    struct<TaskEnding>({
      ...ending,
      how: oneOf('complete', 'fail', 'release'),
      error: clippedErrorText,
      nonRetryable: since(SINCE.nonRetryable, optional(bit), undefined),
      deferral,
      setAside,
      spent,
      late,
      hadNoEffect: lateBit,
    }),
    ENDINGS_PER_ENTRY_MAX,
  ),
  (values) => {
    const outputs = values.reduce((count, value) => count + value.outputs.length + (value.late?.length ?? 0), 0);
    return outputs <= OUTPUTS_PER_ENTRY_MAX ? null : `the endings have more than ${OUTPUTS_PER_ENTRY_MAX} outputs`;
  },
);

export const LEASE_COMMANDS = {
  grant: command({ number: 6, fields: { at, ...grant } }),
  /** The grants apply as if they followed each other, each with an epoch of its own. */
  grants: command({ number: 31, since: SINCE.batches, fields: { at, grants } }),
  progress: command({ number: 7, fields: { at, cursors: list(headway, CURSORS_PER_ENTRY_MAX) } }),
  /** A live lease without covered points stores a checkpoint. The next task of the same range resumes after it. */
  checkpoint: command({
    number: 22,
    fields: { at, epoch: natural, checkpoint: struct<StageCheckpoint>(checkpoint), stamp: natural },
  }),
  /** The task ends at `end`, because its worker runs no point from there on. The points behind are returned, and so is its width beyond `width`. */
  shrink: command({ number: 17, fields: { at, epoch: natural, end: point, width } }),
  /** The code of a live lease pauses its job. */
  'task-paused': command({
    number: 66,
    since: SINCE.taskPauses,
    fields: { at, epoch: natural, reason: clippedErrorText },
  }),
  /** The worker fails where others succeed. The first attempts of these ranges have failed there, and are given back. */
  'set-worker-aside': command({
    number: 95,
    since: SINCE.asideWorkers,
    fields: { job: id, worker: id, error: clippedErrorText, ranges: list(struct<Range>(range), EXCUSED_RANGES_MAX) },
  }),
  /** The worker is no longer set aside. Unless it was at fault, the job no longer names it. */
  'reinstate-worker': command({
    number: 96,
    since: SINCE.asideWorkers,
    fields: { job: id, worker: id, wasAtFault: bit },
  }),
  /** Live leases may spend so much, and are charged that if they are lost. */
  reserve: command({
    number: 89,
    since: SINCE.namedLimits,
    fields: {
      at,
      reservations: list(struct<Reservation>({ epoch: natural, reserved: units }), RESERVATIONS_PER_ENTRY_MAX),
    },
  }),
  /** With a `cursor` before the end of the task, this commits the progress and releases the rest. */
  complete: command({ number: 8, fields: { at, ...ending } }),
  fail: command({ number: 9, fields: { at, ...ending, error: clippedErrorText } }),
  release: command({ number: 10, fields: { at, ...ending } }),
  /** The endings apply as if they followed each other: one that is refused does not affect the others. */
  endings: command({ number: 32, since: SINCE.batches, fields: { at, endings } }),
};
