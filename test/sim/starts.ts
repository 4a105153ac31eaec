/**
 * SimStarts: the `preflight` and `plan` of simulated Masters, and the checker of jobs that await them. They take a
 * random time, and during the faults some find an outage or throw. Each plan has another range, and its number in the
 * metadata.
 *
 * Invariants: a job is neither worked nor done before its start is committed · it starts once, by an attempt that began
 * when nothing else held it · it has the points of that attempt · its metadata is that of its submit, its plan and its
 * changes, in log order · after its end, the metadata changes only while a retry has points to run · each task gets the
 * tables of the start.
 */
import { must } from '../../src/base/assert.ts';
import type { Prng } from '../../src/base/prng.ts';
import type { JobId } from '../../src/base/types.ts';
import type { StartOrder, StartResult } from '../../src/protocol/interfaces/env.ts';
import type { TaskOrder } from '../../src/protocol/wire/messages.ts';
import type { BroadcastTable } from '../../src/state/model/broadcast-tables.ts';
import { canonicalJson } from '../../src/state/model/job-spec.ts';
import type { StartPlan } from '../../src/state/model/job-types.ts';
import type { StateView } from '../../src/state/model/views.ts';
import type { AppliedCommand, Auditor } from './auditor.ts';
import { type Blobs, handleFor } from './emission.ts';
import type { Trace } from './trace.ts';
import { expectThat } from './violation.ts';

const PREPARE_MS_MAX = 2_000;
const POINTS_MAX = 60;

interface LateJob {
  isStarted: boolean;
  metadata: object;
  tables?: readonly BroadcastTable[] | undefined;
  /** Results of attempts that began when no other job held it, as JSON. */
  readonly plans: Set<string>;
}

export class SimStarts {
  isFaulty = false;
  readonly #table: StateView;
  readonly #trace: Trace;
  readonly #prng: Prng;
  readonly #jobs = new Map<JobId, LateJob>();
  #count = 0;

  constructor(auditor: Auditor, trace: Trace, prng: Prng) {
    this.#table = auditor.table;
    this.#trace = trace;
    this.#prng = prng;
    auditor.onApplied((applied) => this.#applied(applied));
  }

  /** The result, and after how long it is there. */
  prepare({ job, plans }: StartOrder): { readonly ms: number; readonly result: StartResult } {
    const prng = this.#prng;
    const ms = prng.next() * PREPARE_MS_MAX;
    if (this.isFaulty && prng.chance(0.3)) return { ms, result: { kind: 'held', reason: 'the service is away' } };
    if (this.isFaulty && prng.chance(0.2)) return { ms, result: { kind: 'failed', error: 'the Master threw' } };
    const start = prng.integer(-POINTS_MAX, POINTS_MAX);
    const end = start + (prng.chance(0.2) ? 0 : prng.integer(1, POINTS_MAX));
    const metadata = `{"plan":${++this.#count}}`;
    const plan = plans ? { start, end, input: null, inputName: null, stamp: null, metadata } : null;
    if (this.#table.job(job)?.waitsFor === null) this.#jobs.get(job)?.plans.add(JSON.stringify(plan));
    const prepared = this.#count % 2 === 0 && { preparedFields: ['plan.size'] };
    return { ms, result: { kind: 'ready', plan, warnings: [], ...prepared } };
  }

  /** Adds a table to the result of a job that needs one. Each attempt makes other rows. */
  addTables(
    { job }: StartOrder,
    result: Extract<StartResult, { kind: 'ready' }>,
    blobs: Blobs,
    done: (result: StartResult) => void,
  ): void {
    const handle = handleFor(job, { start: 0, end: ++this.#count }, 'table', 1);
    blobs.store(handle, (stored) => {
      if (stored === null) return done({ kind: 'held', reason: 'too few copies could be made' });
      done({ ...result, tables: [{ name: 'prices', handle, stamp: stored.stamp }] });
    });
  }

  /** A worker has received a task. */
  ordered({ job, tables }: TaskOrder): void {
    const hash = this.#jobs.get(job)?.tables?.[0]?.handle?.hash;
    if (hash === undefined) return;
    this.#trace.count('start: a task got its tables');
    expectThat(tables?.[0]?.handle?.hash === hash, () => `a task of job ${job} lacks the tables of its start`);
    expectThat(
      this.#table.job(job) === undefined || this.#table.isHeld(hash),
      () => `job ${job} does not hold its table`,
    );
  }

  #applied({ command, outcome, events }: AppliedCommand): void {
    if (command?.kind === 'start-job' && command.preparedFields !== undefined && outcome.kind !== 'refused') {
      // A job without points may be evicted by the entry that starts it.
      const spec = this.#table.job(command.id)?.spec ?? command;
      expectThat(spec.preparedFields?.[0] === 'plan.size', () => `job ${command.id} lacks the fields of its start`);
    }
    if (command?.kind === 'submit-job' && outcome.kind === 'created' && command.spec.awaits !== undefined) {
      this.#jobs.set(command.spec.id, {
        isStarted: false,
        metadata: JSON.parse(command.spec.metadata),
        plans: new Set(),
      });
    }
    if (command?.kind === 'start-job' && outcome.kind === 'ok') this.#started(command.id, command.plan, command.tables);
    if (command?.kind === 'set-metadata' && outcome.kind === 'ok') this.#set(command.id, command.fields);
    if (command?.kind === 'change-job' && outcome.kind === 'ok')
      this.#set(command.id, command.metadata?.fields ?? '{}');
    for (const event of events) {
      const hasEffect = event.kind === 'task-granted' || (event.kind === 'job-finished' && event.state !== 'cancelled');
      if (!hasEffect) continue;
      const isEarly = this.#jobs.get(event.job)?.isStarted === false;
      expectThat(!isEarly, () => `job ${event.job} has ${event.kind} before its Master has let it start`);
    }
  }

  #started(id: JobId, plan: StartPlan | null, tables: LateJob['tables']): void {
    const job = must(this.#jobs.get(id), 'a job that starts awaited its Master');
    expectThat(!job.isStarted, () => `job ${id} starts twice`);
    expectThat(job.plans.has(JSON.stringify(plan)), () => `job ${id} starts with a plan that was made too early`);
    job.isStarted = true;
    job.tables = tables;
    this.#trace.count(job.plans.size > 1 ? 'start: after a lost attempt' : 'start: at the first attempt');
    if (plan === null) return;
    const { start, end } = must(this.#table.job(id), 'a job that has just started').spec;
    expectThat(start === plan.start && end === plan.end, () => `job ${id} has other points than its plan`);
    this.#changed(id, plan.metadata);
  }

  #set(id: JobId, fields: string): void {
    this.#changed(id, fields);
    const job = must(this.#table.job(id), 'a job that has just changed');
    if (job.finishedAt === null) return;
    const mayRetry = job.state !== 'cancelled' && job.failedPoints + job.uncertainPoints > 0;
    expectThat(mayRetry, () => `job ${id} is ${job.state}, and its metadata has changed`);
    this.#trace.count('metadata: changed after the end');
  }

  #changed(id: JobId, fields: string): void {
    const job = this.#jobs.get(id);
    if (job === undefined) return;
    job.metadata = { ...job.metadata, ...JSON.parse(fields) };
    const { metadata: found, keepsKeyOrder } = this.#table.job(id)?.spec ?? {};
    const given = JSON.stringify(job.metadata);
    const expected = keepsKeyOrder ? given : canonicalJson(JSON.parse(given));
    expectThat(found === expected, () => `job ${id} has the metadata ${found}, not ${expected}`);
  }
}
