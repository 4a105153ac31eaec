/**
 * Follows results: sends the rows of a job in range order, up to the first point that is not done, and more when
 * further outputs are committed.
 *
 * Each follower reads this node's replica again after a commit. While no rows arrive, an Arrow stream gets an empty
 * batch from time to time as a heartbeat; other formats have no equivalent.
 *
 * Invariants: followers are bounded (request-pools.ts); a response that ends without an error has every row of the
 * requested points.
 */
import type { FastifyReply } from 'fastify';
import { RESULT_WAIT_MS } from '../../base/limits.ts';
import type { JobId, Range } from '../../base/types.ts';
import { RAW_TYPE } from '../../protocol/api/program-result.ts';
import type { DatasetContext } from '../datasets/dataset-context.ts';
import { readJob } from '../request/caught-up.ts';
import type { RouteCall } from '../request/context.ts';
import { whileConnected } from '../request/long-poll-limiter.ts';
import { RetainedBlobs } from '../request/retained-blobs.ts';
import { sendFollowed } from '../request/send-bytes.ts';
import type { ResultShape } from './result-shape.ts';
import { earlierOutput, sliceParts } from './result-slices.ts';
import { type FollowPosition, followState, noResult, type OutputPart, partOf, resultState } from './result-state.ts';
import { neverComplete, noRowsYet, ResultWatch } from './result-watch.ts';

/** Followers are limited, because each reads the replica after every commit of its job. */
export const RESULTS_FOLLOWED_MAX = 64;

interface FollowRequest {
  readonly id: JobId;
  /** Null for all points. */
  readonly range: Range | null;
  readonly shape: ResultShape;
}

/**
 * Counts a follower against the limit, and returns a signal that aborts when it disconnects.
 * @throws PolarisError OVERLOADED
 */
export function enterFollower(context: DatasetContext, reply: FastifyReply): AbortSignal {
  context.open.followed.enter(context, reply);
  const gone = whileConnected(reply);
  // Tell nginx to forward rows as they arrive, without buffering.
  reply.header('x-accel-buffering', 'no').header('vary', 'accept');
  return gone;
}

/** @throws PolarisError OVERLOADED, NO_RESULT, TIMED_OUT if there are no rows yet */
export async function followOutputs(
  { context, request, reply }: RouteCall<DatasetContext>,
  follow: FollowRequest,
): Promise<FastifyReply> {
  const parts = partsOf(context, follow, enterFollower(context, reply));
  const first = await firstPart(follow, parts);
  const { giveEmpty, giveResult, wantsRaw } = await import('./result-bytes.ts');
  if (first === null) {
    const { accept } = request.headers;
    const result = await readJob(context, follow.id, (job) => resultState(job, follow.range));
    const earlier = await earlierOutput(context.data.blobStore, result, follow.range);
    if (result.isCollected || earlier !== undefined) throw noResult({ ...result, earlier });
    reply.header('polaris-job', follow.id);
    if (wantsRaw(follow.shape, accept)) return reply.type(RAW_TYPE).send(Buffer.alloc(0));
    const empty = giveEmpty(accept);
    return sendFollowed(reply.type(empty.contentType), empty.open);
  }
  const known = await readJob(context, follow.id, (job) => resultState(job, follow.range).outputs.map(partOf));
  const { contentType, open } = giveResult(
    context,
    follow.shape,
    { first, rest: parts, known },
    request.headers.accept,
  );
  reply.type(contentType).header('polaris-job', follow.id);
  return sendFollowed(reply, open);
}

/**
 * Yields blobs as they are committed, and null as a heartbeat.
 * @throws PolarisError if the result will never be complete
 */
async function* partsOf(
  context: DatasetContext,
  { id, range }: FollowRequest,
  gone: AbortSignal,
): AsyncGenerator<OutputPart | null> {
  const watch = new ResultWatch(context, id, gone);
  const retained = new RetainedBlobs(context.data.blobStore, gone);
  let position: FollowPosition | null = null;
  for (;;) {
    const next = await watch.until((job) => {
      const state = followState(job, range, position);
      position = state.position;
      return state.parts.length > 0 || state.isOver || state.broken !== null ? state : null;
    });
    if (next !== null) {
      retained.replace(next.parts.map(({ hash }) => hash));
      yield* await sliceParts(context.data.blobStore, next.parts, range);
      if (next.isOver) return;
    }
    // Send a heartbeat even after rows, so that a buffering format flushes them.
    yield null;
    if (next !== null && next.broken !== null) throw neverComplete(id, next.broken);
  }
}

/** Waits for the first blob: before it the columns are unknown, so no response can begin. Null if there is none. */
async function firstPart({ id }: FollowRequest, parts: AsyncGenerator<OutputPart | null>): Promise<OutputPart | null> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_resolve, reject) => {
    timer = setTimeout(() => reject(noRowsYet(id)), RESULT_WAIT_MS);
  });
  try {
    for (;;) {
      const { done, value } = await Promise.race([parts.next(), late]);
      if (done === true) return null;
      if (value !== null) return value;
    }
  } finally {
    clearTimeout(timer);
  }
}
