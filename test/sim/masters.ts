/**
 * SimMasters: the Masters of simulated jobs. Each one records which outputs it collected, in their order, so checkers
 * can tell for every point whether it is in a state, and how often.
 *
 * A Master takes a random time. Sometimes it throws, its `restore` loses a value, its host dies, or a blob cannot be
 * read or stored. It reports one late row per output that it has collected, and ends its job at the `hit` of the
 * metadata. Half of an order's time counts as its save, so the leader often lets it collect without one.
 *
 * Invariant: a state or result that is reported has enough copies.
 */
import { must } from '../../src/base/assert.ts';
import type { Prng } from '../../src/base/prng.ts';
import type { BlobHash, Handle } from '../../src/base/tables/handle.ts';
import type { Range } from '../../src/base/types.ts';
import type {
  CollectOrder,
  CollectResult,
  RecollectOrder,
  RecollectResult,
} from '../../src/protocol/interfaces/env.ts';
import type { Output } from '../../src/state/model/job-types.ts';
import type { AwakeTime } from './awake-time.ts';
import { type Blobs, type EmittedRange, handleOfCollected } from './emission.ts';
import { expectThat } from './violation.ts';

/** The longest time that one order takes. */
const FOLD_MS_MAX = 2_000;
const THROWS_CHANCE = 0.01;
const HOST_DIES_CHANCE = 0.1;

/** The contents of states and results, by hash. */
export class MasterStates {
  /** The job and the number of rows of each call of `finish`. */
  readonly finishes = new Set<string>();
  readonly #taken = new Map<BlobHash, readonly EmittedRange[]>();

  write(job: string, taken: readonly EmittedRange[]): Handle {
    const handle = handleOfCollected(job, taken);
    this.#taken.set(handle.hash, taken);
    return handle;
  }

  /** Without a state nothing was collected. */
  read(handle: Handle | null): readonly EmittedRange[] {
    return handle === null ? [] : must(this.#taken.get(handle.hash), 'a state that a Master wrote');
  }
}

export interface SimMastersOptions {
  readonly scheduler: AwakeTime;
  readonly prng: Prng;
  readonly blobs: Blobs;
  readonly masterStates: MasterStates;
}

export class SimMasters {
  readonly #options: SimMastersOptions;
  /** What the live instances have collected beyond their saved state, by job. */
  readonly #kept = new Map<string, readonly EmittedRange[]>();
  readonly #retained = new Set<string>();
  #recollectCount = 0;

  constructor(options: SimMastersOptions) {
    this.#options = options;
  }

  fold(order: CollectOrder, done: (ending: CollectResult) => void): void {
    const { scheduler, prng } = this.#options;
    const [ms, random] = [prng.next() * FOLD_MS_MAX, prng.next()];
    const count = order.kept ?? order.unsaved ?? 0;
    const live = count === 0 ? [] : this.#kept.get(order.job);
    // An instance that fails or is cancelled is discarded.
    this.#kept.delete(order.job);
    scheduler.after(ms, () => {
      if (random < THROWS_CHANCE) {
        const culprit = order.checksRestore && order.state !== null ? 'restore' : 'master';
        return done({ kind: 'failed', culprit, error: 'the Master threw' });
      }
      if (random < THROWS_CHANCE + HOST_DIES_CHANCE) {
        return done({ kind: 'failed', culprit: 'host', error: 'the host of the Master was killed' });
      }
      if (live?.length !== count || (count > 0 && random > 1 - HOST_DIES_CHANCE)) {
        return done({ kind: 'failed', culprit: 'idle', error: 'the host of the Master was idle' });
      }
      this.#take(order, live, (ending) => done(ending.kind === 'folded' ? { ...ending, saveMs: ms / 2 } : ending));
    });
  }

  retain(job: string): () => void {
    expectThat(!this.#retained.has(job), () => `the Master of job ${job} was retained, and never released`);
    this.#retained.add(job);
    return () => void this.#retained.delete(job);
  }

  /** Checks that `onComplete` gets the same rows from a live instance, from a new one, and as `finish` had. */
  recollect(order: RecollectOrder, done: (result: RecollectResult) => void): void {
    const { job, state, outputs, allOutputs, kept, unsaved, finishes } = order;
    const { blobs, masterStates } = this.#options;
    const rows = rowsOf([...masterStates.read(state), ...rangesOf(allOutputs)]);
    const live = this.#kept.get(job);
    expectThat(
      live === undefined ||
        live.length !== (kept ?? unsaved) ||
        rowsOf([...masterStates.read(state), ...live, ...rangesOf(outputs)]) === rows,
      () => `onComplete of job ${job} would get other rows on a new leader`,
    );
    expectThat(
      !finishes || masterStates.finishes.has(`${job} ${rows}`),
      () => `onComplete of job ${job} gets other rows than finish`,
    );
    const needed = [...(state === null ? [] : [state]), ...allOutputs.map(({ handle }) => handle)];
    if (needed.some(({ hash }) => !blobs.isReadable(hash))) done({ kind: 'failed', culprit: 'blob', error: 'no copy' });
    else if (++this.#recollectCount % 4 === 0) done({ kind: 'failed', culprit: 'host', error: 'its host was killed' });
    else done({ kind: 'ready', instance: this.#recollectCount });
  }

  #take(
    { job, state, outputs, kept, metadata, endRefusal, isEnded, defersSave }: CollectOrder,
    live: readonly EmittedRange[],
    done: (ending: CollectResult) => void,
  ): void {
    const { blobs, masterStates } = this.#options;
    const needed = [...(state === null ? [] : [state]), ...(outputs ?? []).map(({ handle }) => handle)];
    const lost = needed.find(({ hash }) => !blobs.isReadable(hash));
    if (lost !== undefined)
      return done({ kind: 'failed', culprit: 'node', error: `no copy of ${lost.hash} can be read` });
    const count = isEnded ? 0 : firstHit(metadata, outputs ?? []) + 1;
    const endsJob = count > 0;
    if (endsJob && endRefusal !== undefined) return done({ kind: 'failed', culprit: 'master', error: endRefusal });
    const unsaved = [...live, ...rangesOf(outputs ?? []).slice(0, endsJob ? count : undefined)];
    const taken = [...masterStates.read(state), ...unsaved];
    if (outputs === null) masterStates.finishes.add(`${job} ${rowsOf(taken)}`);
    if ((kept !== undefined && outputs !== null) || (defersSave && !endsJob)) {
      this.#kept.set(job, unsaved);
      return done(endsJob ? { kind: 'ended', count, state: null, stamp: 0 } : { kind: 'collected' });
    }
    // A Master that collected nothing has neither state nor result.
    if (taken.length === 0) return done({ kind: 'finished', result: null, stamp: 0 });
    const handle = masterStates.write(job, taken);
    blobs.store(handle, (stored) => {
      if (stored === null) return done({ kind: 'failed', culprit: 'node', error: 'too few copies could be made' });
      const fields = { stamp: stored.stamp, dropped: { late: taken.length, untimed: 0 } };
      if (endsJob) return done({ kind: 'ended', count, state: handle, ...fields });
      done(
        outputs === null
          ? { kind: 'finished', result: handle, ...fields }
          : { kind: 'folded', state: handle, ...fields },
      );
    });
  }
}

/** Returns the index of the first output at which the Master of a job with this metadata ends it, or -1. */
export function firstHit(metadata: string, outputs: readonly Range[]): number {
  const { hit = Number.POSITIVE_INFINITY } = JSON.parse(metadata);
  return outputs.findIndex(({ end }) => end > hit);
}

/** A simulated output has as many rows as its epoch. */
function rangesOf(outputs: readonly Output[]): EmittedRange[] {
  return outputs.map(({ start, end, handle }) => ({ start, end, epoch: handle.rows }));
}

function rowsOf(ranges: readonly EmittedRange[]): number {
  return ranges.reduce((sum, { epoch }) => sum + epoch, 0);
}
