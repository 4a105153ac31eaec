/**
 * Messages about the batches of a task, between its thread and its node. The job host forwards them unchanged.
 *
 * Requests come from a process that runs job code, so the node validates them. They name files by number, never by
 * path.
 */

import { z } from 'zod';
import type { ErrorCode } from '../../../base/errors.ts';
import { FINGERPRINT_LENGTH_MAX, STAGES_MAX } from '../../../base/limits.ts';
import type { BlobRows } from '../../../protocol/interfaces/env.ts';
import { BYPASS_HOWS } from '../../../state/model/bypassed.ts';
import { LATE_HOWS } from '../../../state/model/overtaken.ts';

const POINT = z.number().int();
const NUMBER = z.number().int().nonnegative();

export const DATA_REQUEST = z.discriminatedUnion('kind', [
  /**
   * The segment with the output of the points `[start, end)` is complete. A small segment is sent as `content`, and a
   * larger one is in a spool file. Segments are numbered from 1, without gaps.
   */
  z.strictObject({
    kind: z.literal('sealed'),
    segment: NUMBER,
    start: POINT,
    end: POINT,
    content: z.instanceof(Uint8Array).optional(),
  }),
  /** The cursor will pass these points, which are not done. They follow all segments and ranges that were announced. */
  z.strictObject({
    kind: z.literal('bypassed'),
    start: POINT,
    end: POINT,
    how: z.enum(BYPASS_HOWS),
    error: z.string(),
    hadNoEffect: z.boolean().optional(),
    isOvertaken: z.boolean().optional(),
  }),
  /** Overtaken points have ended. If they have emitted rows, the last segment has those and no others. */
  z.strictObject({
    kind: z.literal('late'),
    start: POINT,
    end: POINT,
    how: z.enum(LATE_HOWS),
    error: z.string(),
    hadNoEffect: z.boolean().optional(),
    isRepeated: z.boolean().optional(),
  }),
  /** Asks for the next piece of a reader. The first request of a reader opens the source. */
  z.strictObject({
    kind: z.literal('read'),
    reader: NUMBER,
    source: z.discriminatedUnion('of', [
      z.strictObject({ of: z.literal('input'), start: POINT, end: POINT }),
      z.strictObject({ of: z.literal('checkpoint') }),
      z.strictObject({ of: z.literal('table'), name: z.string() }),
    ]),
    /** The answer may be `linked`. A later request of the same reader then gets the first piece. */
    takesLink: z.boolean().optional(),
  }),
  /** The reader is not needed any more. */
  z.strictObject({ kind: z.literal('close'), reader: NUMBER }),
  /** The checkpoint of a stage is complete in its file. */
  z.strictObject({
    kind: z.literal('checkpoint'),
    number: NUMBER,
    stage: NUMBER.max(STAGES_MAX - 1),
    fingerprint: z.string().min(1).max(FINGERPRINT_LENGTH_MAX),
  }),
]);

/** The thread of a task sends these requests to its node. */
export type DataRequest = z.infer<typeof DATA_REQUEST>;
export type InputSource = Extract<DataRequest, { kind: 'read' }>['source'];
/** An Arrow file of emitted batches, and the points that they belong to. */
export type SealedSegment = Omit<Extract<DataRequest, { kind: 'sealed' }>, 'kind'>;
export type WrittenCheckpoint = Omit<Extract<DataRequest, { kind: 'checkpoint' }>, 'kind'>;

/** The node sends these answers to the thread of a task. */
export type DataAnswer =
  /** The segment is stored on enough voters. */
  | { readonly kind: 'stored'; readonly segment: number }
  /**
   * The next piece of a reader, numbered from 1. A small source is sent as `content`, and a larger one in spool files.
   */
  | {
      readonly kind: 'piece';
      readonly reader: number;
      readonly piece: number;
      readonly isLast: boolean;
      readonly content?: Uint8Array;
    }
  /** The source is the rows `[start, end)` of a blob, whose copy is linked into the spool folder. */
  | ({ readonly kind: 'linked'; readonly reader: number } & Pick<BlobRows, 'handle' | 'start' | 'end'>)
  | { readonly kind: 'unreadable'; readonly reader: number; readonly code: ErrorCode; readonly detail: string }
  /** The checkpoint after this stage is committed. */
  | { readonly kind: 'checkpointed'; readonly stage: number };
