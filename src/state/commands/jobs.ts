/**
 * Commands that create and control jobs.
 */

import {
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
} from '../../base/encoding/shapes.ts';
import type { Range } from '../../base/types.ts';
import {
  annotations,
  bit,
  clippedErrorText,
  codeStamp,
  controls,
  id,
  jobSpec,
  labelChanges,
  metadata,
  namespaceName,
  placedPause,
  preparedFields,
  range,
  settings,
  stampedCode,
  stampedTables,
  startPlan,
  title,
} from '../codec/log-shapes.ts';
import { comparedJob, reusedRows } from '../codec/reuse-shapes.ts';
import { TROUBLES_MAX } from '../model/acknowledgement.ts';
import type { AnnotationChanges } from '../model/annotations.ts';
import { CONTROLS, SETTINGS } from '../model/job-types.ts';
import { at, by, changed, clientCommand, command, type Values, withChanges } from './row.ts';

/**
 * Maximum number of `marks` in a `delete-job` command. A rerun can find a job under at most six identities, and each
 * needs a few marks.
 */
export const DELETION_MARKS_MAX = 32;

const storedRetry = { at, id, start: nullable(point), end: nullable(point), uncertain: bit, by, code: stampedCode };
type StoredRetry = Values<typeof storedRetry>;

/** The optional range of a retry is stored as two fields, which are both null if there is no range. */
const retry = mapped<Omit<StoredRetry, 'start' | 'end'> & { readonly range: Range | null }, StoredRetry>(
  struct<StoredRetry>(storedRetry),
  {
    store: ({ range, ...command }) => ({ ...command, start: range?.start ?? null, end: range?.end ?? null }),
    load({ start, end, ...command }) {
      if (start === null && end === null) return { ...command, range: null };
      if (start === null || end === null || start >= end) throw new ShapeError('the range is empty or incomplete');
      return { ...command, range: { start, end } };
    },
  },
);

/** If `labels` is absent, it is stored as an empty list of changes. */
const labels = mapped<AnnotationChanges['labels'], NonNullable<AnnotationChanges['labels']>>(labelChanges, {
  store: (value) => value ?? {},
  load: (stored) => stored,
});

const firstControls = {
  priority: changed(controls.priority),
  weight: changed(controls.weight),
  maxConcurrency: changed(controls.maxConcurrency),
  pointsPerSecond: changed(controls.pointsPerSecond),
  tolerate: changed(controls.tolerate),
};
const laterControls = {
  parallel: since(7, changed(controls.parallel), undefined),
  pauseAfter: since(7, changed(controls.pauseAfter), undefined),
  /** The point into which the Master has translated the new `pauseAfter`. */
  placedPause,
  rate: since(7, changed(controls.rate), undefined),
  limits: since(7, changed(controls.limits), undefined),
  budget: since(7, changed(controls.budget), undefined),
};
const settingChanges = {
  taskTimeoutMs: changed(settings.taskTimeoutMs),
  memoryMb: changed(settings.memoryMb),
  maxAttempts: changed(settings.maxAttempts),
  backoffMs: changed(settings.backoffMs),
  backoffMaxMs: changed(settings.backoffMaxMs),
  taskSize: changed(settings.taskSize),
  commitEvery: changed(settings.commitEvery),
  commitIntervalMs: changed(settings.commitIntervalMs),
};
const metadataChanges = { fields: metadata, workerProtocol: nullable(natural) };
const annotationChanges = { title: changed(nullable(title)), labels };

export const JOB_COMMANDS = {
  'submit-job': command({
    number: 0,
    fields: {
      at,
      spec: jobSpec,
      /**
       * The lowest stamp of the copies of the input. It is null if there is no input, or if its blob is already
       * referenced.
       */
      stamp: nullable(natural),
      by,
      /** The title and labels. They are ignored if the job already exists. */
      annotations: since(3, optional(annotations), undefined),
      /** The job waits for approval with an access token other than that of `by`. */
      needsApproval: since(4, optional(bit), undefined),
      codeStamp,
      /** The rows taken over from a previous job. They are present if and only if `spec.reuses` is. */
      reused: reusedRows,
    },
    audit: ({ spec }) => [spec.options.dryRun ? 'job submit --dry-run' : 'job submit', spec.id],
  }),
  /**
   * Cancels a job because the job `to` in another cluster takes over its rows. That happens between local runs in the
   * same folder.
   */
  'hand-over-job': clientCommand({
    number: 91,
    since: 8,
    fields: { at, ...comparedJob, to: id, by },
    scope: { job: 'id' },
    audit: ({ id }) => ['job cancel', id],
  }),
  'approve-job': clientCommand({
    number: 47,
    since: 4,
    fields: { at, id, by },
    scope: { job: 'id' },
    audit: ({ id }) => ['job approve', id],
  }),
  /** Pauses, resumes or cancels a job. A resume may replace the job's code with `code`. */
  'control-job': clientCommand({
    number: 1,
    fields: { at, id, action: oneOf('pause', 'resume', 'cancel'), by, code: stampedCode },
    scope: { job: 'id' },
    audit: ({ id, action, code }) => [
      action === 'resume' && code !== undefined ? 'job resume --code' : `job ${action}`,
      id,
    ],
  }),
  /**
   * Runs the failed points of a job or of a range again, and with `uncertain` also the uncertain ones. `code` replaces
   * the job's code.
   */
  'retry-job': clientCommand({
    number: 11,
    fields: retry,
    scope: { job: 'id' },
    audit: ({ id, code }) => [code === undefined ? 'job retry' : 'job retry --code', id],
  }),
  /** Lets a job continue without its failed rows: those within `range`, or all if it is null. */
  'skip-rows': clientCommand({
    number: 58,
    since: 6,
    fields: { at, id, range: nullable(struct(range)), by },
    scope: { job: 'id' },
    audit: ({ id }) => ['job skip', id],
  }),
  /** Changes the controls of an open job. */
  'set-job': clientCommand({
    number: 12,
    fields: withChanges([...CONTROLS], { at, id, ...firstControls, by, ...laterControls }),
    scope: { job: 'id' },
    audit: ({ id }) => ['job set', id],
  }),
  /** Changes the title and labels of a job, even a finished one. */
  'annotate-job': clientCommand({
    number: 46,
    since: 3,
    fields: withChanges(['title', 'labels'], { at, id, ...annotationChanges, by }),
    scope: { job: 'id' },
    audit: ({ id }) => ['job label', id],
  }),
  /** Records that an operator has seen the problems of a job, even a finished one. */
  'acknowledge-job': clientCommand({
    number: 85,
    since: 7,
    fields: { at, id, troubles: list(natural, TROUBLES_MAX), by },
    scope: { job: 'id' },
    audit: ({ id }) => ['job acknowledge', id],
  }),
  /**
   * Evicts a finished job on request. `marks` are remembered like the ids of evicted jobs, so that a rerun of the job's
   * command can detect the deletion. `namespace` is for the audit record, which is written after the job is gone.
   */
  'delete-job': clientCommand({
    number: 93,
    since: 9,
    fields: { at, id, namespace: namespaceName, marks: list(id, DELETION_MARKS_MAX), by },
    scope: { job: 'id' },
    audit: ({ id }) => ['job delete', id],
  }),
  /** The Master and the completion hook have acknowledged the end of a run. */
  'job-notified': command({ number: 13, fields: { at, id, run: natural } }),
  /** The webhook of the job has accepted the notice of the pause with this number. */
  'pause-notified': command({ number: 75, since: 7, fields: { at, id, pause: natural } }),
};

/** Commands that replace the specification of a job. */
export const SPEC_COMMANDS = {
  /** Lets a job start after its Master's preflight and plan. `plan` is null if the job needed only the preflight. */
  'start-job': command({
    number: 63,
    since: 7,
    fields: {
      at,
      id,
      plan: nullable(startPlan),
      /** The `pauseAfter` that the Master was asked to translate. `placedPause` is the resulting point. */
      pauseAfter: since(7, changed(controls.pauseAfter), undefined),
      placedPause,
      tables: stampedTables,
      preparedFields,
    },
  }),
  /** Pauses a job with the error of its preflight or plan. They run again when the job is resumed. */
  'start-failed': command({ number: 64, since: 7, fields: { at, id, error: clippedErrorText } }),
  /**
   * Merges `fields`, the JSON text of an object, into the metadata of a job that has points left. `workerProtocol` is
   * set if the new fields need newer workers.
   */
  'set-metadata': clientCommand({
    number: 65,
    since: 7,
    fields: { at, id, ...metadataChanges, by },
    scope: { job: 'id' },
    audit: ({ id }) => ['job set', id],
  }),
  /** Changes the settings of a job with points left. */
  'set-settings': clientCommand({
    number: 92,
    since: 9,
    fields: withChanges([...SETTINGS], { at, id, ...settingChanges, by }),
    scope: { job: 'id' },
    audit: ({ id }) => ['job set', id],
  }),
  /** Combines several of `set-metadata`, `set-settings`, `set-job` and `annotate-job` into one atomic change. */
  'change-job': clientCommand({
    number: 98,
    since: 10,
    fields: {
      at,
      id,
      metadata: optional(struct<Values<typeof metadataChanges>>(metadataChanges)),
      settings: optional(withChanges([...SETTINGS], settingChanges)),
      controls: optional(withChanges([...CONTROLS], { ...firstControls, ...laterControls })),
      annotations: optional(withChanges(['title', 'labels'], annotationChanges)),
      by,
    },
    scope: { job: 'id' },
    audit: ({ id }) => ['job set', id],
  }),
};
