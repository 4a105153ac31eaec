/**
 * Striker: lands the planned strikes on one run of a user's job.
 *
 * A strike waits until the job stands still at its barrier, so it hits running tasks however short the job is. A strike
 * that may depose the leader also waits until the Master's state is committed, so the next leader must restore it.
 */
import type { Epoch, JobId, NodeId } from '../../src/base/types.ts';
import type { PolarisClient } from '../../src/client/polaris-client.ts';
import { decodeBackup, tableOf } from '../../src/node/core/backup.ts';
import { passedEnd } from '../../src/state/job/skipped-rows.ts';
import { type Hold, readHolds, writeBarrier } from '../../src/worker/jobhost/chaos/barrier.ts';
import { hasFinalRestoreBegun, requestFinalRestore } from '../../src/worker/jobhost/chaos/final-restore.ts';
import { sicknessFile } from '../../src/worker/jobhost/chaos/sickness.ts';
import type { FaultTarget } from '../fault-target.ts';
import { NEMESIS } from '../nemeses.ts';
import { chosen } from '../schedule.ts';
import type { PlannedStrike } from './strike-plan.ts';

/** Points before the barrier get this long to find a worker. Held tasks may use up the job's concurrency. */
const GRANT_WAIT_MS = 10_000;

export interface StrikerOptions {
  readonly target: FaultTarget;
  readonly client: PolarisClient;
  readonly job: JobId;
  /** The folder that the probes of this job use. */
  readonly dir: string;
  readonly strikes: readonly PlannedStrike[];
}

interface HeldTask extends Hold {
  readonly worker: NodeId;
}

export class Striker {
  /** The strikes that have hit running tasks. */
  readonly landed: PlannedStrike[] = [];
  readonly #options: StrikerOptions;
  readonly #throwing: Epoch[] = [];
  /** A struck task keeps its lease until the leader learns of the crash. */
  #struckEpoch: Epoch | null = null;
  #hasSavedState = false;
  #step = 0;
  #stillSince: number | null = null;

  /** Sets the first barrier, which must exist before the job is submitted. */
  constructor(options: StrikerOptions) {
    this.#options = options;
    this.#writeBarrier();
    if (!options.strikes.every(sparesLeader)) requestFinalRestore(options.dir);
  }

  /** Whether the Master had a saved state at a strike that may depose the leader, or at its final restore. */
  get hasSavedState(): boolean {
    return this.#hasSavedState || hasFinalRestoreBegun(this.#options.dir);
  }

  /** Lands the next strike if the job is ready for it. Resolves when its damage is repaired. */
  async poll(): Promise<void> {
    const strike = this.#options.strikes[this.#step];
    if (strike === undefined) return;
    const held = await this.#heldTasks(strike);
    const keeping = held.filter(({ mayKeepRows }) => mayKeepRows);
    const victim = chosen(keeping.length > 0 ? keeping : held, strike.victimShare);
    if (victim === null) return;
    if (sparesLeader(strike) || (await this.#isCollected())) await this.#strike(strike, victim);
  }

  /** Returns the held tasks once no other task can run, and an empty list before that. */
  async #heldTasks({ point }: PlannedStrike): Promise<HeldTask[]> {
    const { target, client, job, dir } = this.#options;
    const holds = readHolds(dir, this.#step);
    if (holds.length === 0) return [];
    const { tasks, pending } = await client.ranges(job);
    const held = tasks.flatMap(({ epoch, worker }) =>
      holds.filter((hold) => hold.epoch === epoch).map((hold) => ({ ...hold, worker })),
    );
    // Compare workers instead of tasks, since a task may be queued behind a held one.
    const blocked = new Set(held.map(({ worker }) => worker));
    if (tasks.some(({ epoch, worker }) => epoch === this.#struckEpoch || !blocked.has(worker))) {
      this.#stillSince = null;
      return [];
    }
    this.#stillSince ??= performance.now();
    const awaitsGrant = blocked.size < target.workers.length && pending.some(([start]) => start < point);
    return awaitsGrant && performance.now() - this.#stillSince < GRANT_WAIT_MS ? [] : held;
  }

  /** Whether a Master that saves its state has done so for all outputs before the first unfinished point. */
  async #isCollected(): Promise<boolean> {
    // The API does not show the state of a Master, but a backup has it.
    const job = tableOf(decodeBackup(await this.#options.client.backup({ stateOnly: true }))).job(this.#options.job);
    if (job === undefined || !job.spec.collects || job.master?.keepsOutputs === true) return true;
    this.#hasSavedState ||= Boolean(job.master?.state);
    const firstUnfinished = passedEnd(job, job.spec.start);
    return job.outputs.every(({ start }) => start >= firstUnfinished);
  }

  async #strike(strike: PlannedStrike, { epoch, worker }: HeldTask): Promise<void> {
    const { target } = this.#options;
    const strikesBefore = target.strikes;
    switch (strike.fault) {
      case 'soft':
        target.kills++;
        target.strikes++;
        this.#struckEpoch = epoch;
        this.#throwing.push(epoch);
        this.#release();
        break;
      case 'kill':
        this.#struckEpoch = epoch;
        await target.kill(worker);
        target.start(worker);
        // The job host outlives its node for a moment, and must not continue.
        await target.untilReady(worker);
        this.#release();
        break;
      case 'leader':
      case 'all':
        await NEMESIS[strike.fault].strike(target, strike, null);
        // During an election there is no leader to kill, so the next poll tries again.
        if (target.strikes > strikesBefore) this.#release();
        break;
      default: {
        // These faults last for a while, and the job runs on under them.
        const repaired = NEMESIS[strike.fault].strike(target, strike, null);
        this.#release();
        await repaired;
      }
    }
    if (target.strikes > strikesBefore) this.landed.push(strike);
  }

  #release(): void {
    this.#step++;
    this.#stillSince = null;
    this.#writeBarrier();
  }

  #writeBarrier(): void {
    const { target, dir, strikes } = this.#options;
    const files = target.workers.map((id) => [id, sicknessFile(target.cluster.dataDir(id))]);
    writeBarrier(dir, {
      step: this.#step,
      point: strikes[this.#step]?.point ?? null,
      throwing: this.#throwing,
      ...(strikes.some(isSickness) && { sicknessFiles: Object.fromEntries(files) }),
    });
  }
}

function sparesLeader({ fault }: PlannedStrike): boolean {
  return fault === 'soft' || fault === 'kill';
}

/** Whether the strike makes a worker fail or crawl. */
export function isSickness({ fault }: PlannedStrike): boolean {
  return fault !== 'soft' && NEMESIS[fault].needsJobType === true;
}
