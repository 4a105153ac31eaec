/**
 * Builds the Client and the Master of a specification. This code runs in job hosts, and gets the SDK of the build under
 * test.
 *
 * A job host kills itself at the event of its crash. If the victim is the leader, the job reports the event and stays
 * unfinished until the test has killed the leader.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { RecordBatch } from 'apache-arrow';
import type * as Sdk from '../../../src/index.ts';
import { decode, encode } from './formats.ts';
import { type Entry, Journal } from './journal.ts';
import { type Crash, type MasterSpec, type Row, type Spec, STAGE_POINTS } from './spec.ts';

export interface Metadata {
  readonly journal: string;
  readonly crash: Crash | null;
}

type Task = Sdk.TaskContext<Metadata>;
type WindowsSdk = Pick<typeof Sdk, 'windows' | 'tumbling'>;

interface Reducer {
  readonly rows?: readonly Row[];
  collect(batch: RecordBatch): unknown;
  state(): unknown;
  restore(batches: readonly RecordBatch[]): unknown;
  finish(): unknown;
}

/** A dataset whose column `point` has the number of each row. */
export const INPUT = 'points';
const POLL_MS = 100;

export function planOf({ client, rowsByPoint }: Spec): { start: number; end: number; input?: string } {
  return { start: 0, end: rowsByPoint.length, ...(client.loop === 'batches' && { input: INPUT }) };
}

export function createClient(spec: Spec): new () => object {
  const { client, columns, mistake } = spec;
  const emit = async (task: Task, rows: readonly Row[], point: number): Promise<void> => {
    const shift = client.shufflesColumns ? point % columns.length : 0;
    const names = [...columns.slice(shift), ...columns.slice(0, shift)];
    if (rows.length > 0 || client.emitsEmpty) await task.emit(encode(rows, names, client.format));
  };
  return class Client {
    async work(task: Task): Promise<void> {
      const gathered: Row[] = [];
      const all = await readRows(task, spec);
      for await (const points of takePoints(task, spec)) {
        await waitForMaster(task, points[0]!);
        new Journal(task.metadata.journal).append({ kind: 'work', points });
        const rows = all.filter(({ point }) => points.includes(Number(point)));
        if (mistake === 'emit after the loop') gathered.push(...rows);
        else await emit(task, rows, points[0]!);
        if (points.includes(STAGE_POINTS - 1) && reach(task.metadata, 'rows emitted')) await waitFor(task, 'crashed');
        if (isStaged(task) && points.some((point) => (point + 1) % STAGE_POINTS === 0)) await task.commit();
      }
      if (gathered.length > 0) await emit(task, gathered, task.start);
    }
  };
}

async function readRows(task: Task, { master, columns, rowsByPoint }: Spec): Promise<readonly Row[]> {
  if (master?.tableFormat === undefined) return rowsByPoint.flat();
  const rows = decode((await task.table('rows')).batches);
  // Sparse rows lack a column that has only nulls.
  return rows.map((row) => Object.fromEntries(columns.map((name) => [name, row[name] ?? null])));
}

async function* takePoints(task: Task, { client }: Spec): AsyncGenerator<number[]> {
  switch (client.loop) {
    case 'points':
      for await (const point of task.points()) yield [point];
      return;
    case 'chunks':
      for await (const { start, end } of task.chunks(client.chunkSize))
        yield Array.from({ length: end - start }, (_, at) => start + at);
      return;
    case 'batches':
      for await (const { batch } of task.batches()) yield Array.from(batch.getChild('point')!, Number);
  }
}

/** Returns true if the crash must come while the Master has only a part of the rows. */
function isStaged({ metadata: { crash } }: Task): boolean {
  return crash?.at === 'rows collected' || crash?.at === 'state committed';
}

/** Holds the second stage until the Master has saved a state, and the third until the crash. */
async function waitForMaster(task: Task, point: number): Promise<void> {
  if (!isStaged(task)) return;
  if (point >= 2 * STAGE_POINTS) await waitFor(task, 'crashed');
  else if (point >= STAGE_POINTS) await waitFor(task, 'state', 'crashed');
}

async function waitFor(task: Task, ...kinds: readonly Entry['kind'][]): Promise<void> {
  const journal = new Journal(task.metadata.journal);
  while (!journal.has(...kinds)) await sleep(POLL_MS, null, { signal: task.signal });
}

/** Triggers the job's crash if this is its event. Returns true if the kill of the leader is pending. */
function reach({ crash, journal: path }: Metadata, event: Crash['at']): boolean {
  const journal = new Journal(path);
  if (crash?.at !== event || journal.has('crashed')) return false;
  journal.append({ kind: 'crash due' });
  if (crash.victim === 'job host') {
    journal.append({ kind: 'crashed' });
    process.kill(process.pid, 'SIGKILL');
  }
  return true;
}

export function createMaster(spec: Spec, master: MasterSpec, sdk: WindowsSdk): new () => object {
  const Base = createReducer(spec, master, sdk);
  if (spec.mistake === 'arrow function') {
    return class Master {
      readonly #reducer = new Base();
      collect = (batch: RecordBatch) => this.#reducer.collect(batch);

      finish(): unknown {
        return this.#reducer.finish();
      }
    };
  }

  class Master extends Base {
    readonly ordered = master.isOrdered;
    #journal: Journal | null = null;
    #isFinished = false;

    plan(): Sdk.Plan {
      return planOf(spec);
    }

    broadcastTables(): unknown {
      return { rows: encode(spec.rowsByPoint.flat(), spec.columns, master.tableFormat!) };
    }

    override async collect(whole: RecordBatch, task?: Sdk.CollectedTask<Metadata>): Promise<void> {
      const { metadata, endJob } = task!;
      const hitIndex = decode([whole]).findIndex(({ point }) => point === master.hit);
      if (hitIndex >= 0) endJob();
      const batch = hitIndex < 0 ? whole : whole.slice(0, hitIndex + 1);
      await super.collect(batch);
      this.#journal = new Journal(metadata.journal);
      this.#journal.append({ kind: 'collect', rows: decode([batch]) });
      reach(metadata, 'rows collected');
      // The leader begins a fold only after it has committed the state of the previous one.
      if (this.#journal.has('state')) reach(metadata, 'state committed');
    }

    override state(): unknown {
      this.#journal?.append({ kind: 'state' });
      return super.state();
    }

    override finish(job?: Sdk.CollectingJob<Metadata>): unknown {
      reach(job!.metadata, 'finish begun');
      this.#isFinished = true;
      return super.finish();
    }

    onComplete(job: Sdk.OverseenJob<Metadata>): void {
      const journal = new Journal(job.metadata.journal);
      const lacksRows = 'lacksRows' in job && job.lacksRows === true;
      journal.append({ kind: 'onComplete', collected: this.rows, isFinished: this.#isFinished, lacksRows });
      if (reach(job.metadata, 'onComplete begun')) throw new Error('only the next leader can publish the result');
      journal.append({ kind: 'completed' });
    }
  }
  if (master.tableFormat === undefined) Reflect.deleteProperty(Master.prototype, 'broadcastTables');
  if (!master.hasPlan) Reflect.deleteProperty(Master.prototype, 'plan');
  if (!master.hasOnComplete) Reflect.deleteProperty(Master.prototype, 'onComplete');
  for (const { prototype } of master.hasState ? [] : [Master, Base]) {
    Reflect.deleteProperty(prototype, 'state');
    Reflect.deleteProperty(prototype, 'restore');
  }
  return Master;
}

function createReducer(
  { columns, mistake }: Spec,
  { reduction, format }: MasterSpec,
  sdk: WindowsSdk,
): new () => Reducer {
  if (reduction.kind === 'windows') {
    return sdk.windows({
      time: 'at',
      keys: ['shop'],
      window: sdk.tumbling(reduction.sizeMs),
      aggregates: [
        { fn: 'count', as: 'count' },
        { fn: 'sum', column: 'point', as: 'sum' },
      ],
      allowedLatenessMs: reduction.latenessMs,
    }).Master;
  }
  const isSum = reduction.kind === 'sum';
  const names = isSum ? ['count', 'sum'] : columns;
  const add = ({ count, sum }: Row, { point }: Row): Row => ({
    count: Number(count) + 1,
    sum: Number(sum) + Number(point),
  });
  return class {
    rows: readonly Row[] = isSum ? [{ count: 0, sum: 0 }] : [];

    collect(batch: RecordBatch): void {
      const rows = [...this.rows, ...decode([batch])];
      this.rows = isSum ? [rows.reduce(add)] : rows;
    }

    state(): unknown {
      return encode(this.rows, names, format);
    }

    restore(batches: readonly RecordBatch[]): void {
      // The mistake is to treat the list of batches as the saved row.
      this.rows = mistake === 'wrong restore' ? [batches as unknown as Row] : decode(batches);
    }

    finish(): unknown {
      return encode(this.rows, names, format);
    }
  };
}
