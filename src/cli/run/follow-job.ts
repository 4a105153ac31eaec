/**
 * Shows the progress of a job and writes its result, until it has ended or paused itself.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { JobJson } from '../../api/jobs.ts';
import { PolarisError } from '../../base/errors.ts';
import { followResult, type ResultChoice } from '../job/result-output.ts';
import { withHintedReason } from '../terminal/io.ts';
import { causeOf } from '../terminal/stops.ts';
import { WaitNotes } from '../terminal/wait-notes.ts';
import type { Call, Interruption } from './place.ts';
import type { RunScreen } from './run-screen.ts';

/** Between two looks at the job. */
const LOOK_MS = 250;

export interface Wishes {
  readonly result: ResultChoice;
  readonly timeoutMs: number | null;
}

export interface Followed {
  readonly job: JobJson;
  /** Whether stdout has the rows of all points. */
  readonly isWritten: boolean;
}

/** Returns at once when the call is stopped or its time is over. @throws PolarisError FILE_FAILED, and as `followResult` */
export async function followJob(
  call: Call,
  id: string,
  screen: RunScreen,
  wishes: Wishes,
): Promise<Followed | Interruption> {
  const { io, engine } = call;
  const over = new AbortController();
  const signal = AbortSignal.any([call.signal, over.signal]);
  const deadline = performance.now() + (wishes.timeoutMs ?? Number.POSITIVE_INFINITY);
  let lookNow = (): void => {};
  // The end of the result is the first sign of the end of the job.
  const written = followResult(io, engine.client, id, { ...wishes.result, signal }).finally(() => lookNow());
  const notes = new WaitNotes(io, engine.client);
  const ended = engine.client.wait(id, {
    signal,
    untilStalled: true,
    async onLook(job) {
      if (job.finishedAt !== null) return;
      const shown = withHintedReason(io, job);
      const note = await notes.noteFor(shown);
      if (note !== '') io.stderr.write(note);
      screen.show(shown);
    },
    changed: (waitMs) =>
      new Promise((resolve, reject) => {
        lookNow = resolve;
        sleep(Math.min(LOOK_MS, waitMs), undefined, { signal }).then(resolve, reject);
      }),
    ...(wishes.timeoutMs !== null && { timeoutMs: wishes.timeoutMs }),
  });
  try {
    const [job, { complete }] = await Promise.all([ended, written]);
    return { job, isWritten: complete };
  } catch (thrown) {
    if (call.signal.aborted) return causeOf(call.signal);
    // A cluster that does not answer has the same code.
    if (thrown instanceof PolarisError && thrown.code === 'TIMED_OUT' && performance.now() >= deadline)
      return 'timeout';
    throw thrown;
  } finally {
    over.abort();
  }
}
