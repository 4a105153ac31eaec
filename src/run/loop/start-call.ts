/**
 * Gathers the facts of a call of a script for the planner, and acts on its decision.
 *
 * Each call is a named run within its node, under a random name. So the planner has one set of rules for calls with and without the
 * user's name, and the leader pairs their rows by content.
 */
import { randomUUID } from 'node:crypto';
import { resolve } from 'node:path';
import { COMMIT_EVERY_MAX, SLOTS_MAX } from '../../base/limits.ts';
import { parseRate, perSecond } from '../../base/spending.ts';
import type { OpenCall } from '../../client/loop/protocol.ts';
import { drive } from '../../client/rerun/driver.ts';
import type { Change } from '../../client/rerun/facts.ts';
import { namedFacts } from '../../client/rerun/named-run.ts';
import { knownJob } from '../../client/rerun/previous-job.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { MEDIA_TYPES } from '../../protocol/api/media-types.ts';
import { isUnfinished } from '../../protocol/api/reuse.ts';
import { LOOP_TYPE } from '../../state/model/job-traits.ts';
import type { JobOptions } from '../../state/model/job-types.ts';
import { MAX_ATTEMPTS_MAX } from '../../state/model/options.ts';
import type { LoopNotice } from './loop-notices.ts';
import { type LoopRun, type RecordedJob, rowsNameOf, unlessFinished } from './loop-run.ts';
import { type FormerFiles, type NamedFiles, newerFiles } from './named-files.ts';
import { type CallMetadata, type Pairing, pairNamed, pairUnnamed } from './previous-call.ts';

/** The window of a lease. The cheapest functions do so many rows while one commit is under way. */
export const WINDOW_ROWS = 200_000;
/** A lease of a call with a rate has the rows of this time. */
const RATED_LEASE_SECONDS = 0.05;
/** The job keeps its rows, so the dataset only has to outlast the submit. */
const DIGESTS_TTL_MS = 3_600_000;

/** The metadata has short digests of the first variables, which only serve messages. A longer one would help to guess a password. */
const [NAMED_VARIABLES, VARIABLE_DIGITS] = [100, 4];

/** Nothing runs until the user has chosen. */
export class NeedsChoice extends Error {
  readonly notice: Extract<LoopNotice, { kind: 'choice' }>;

  constructor(notice: NeedsChoice['notice']) {
    super('the user must choose');
    this.notice = notice;
  }
}

export interface CallStart {
  readonly call: OpenCall;
  /** One line for each row. */
  readonly digests: Uint8Array;
  readonly occurrence: number;
  readonly files: NamedFiles;
  /** This is called before the job can get a lease. */
  attach(job: string): void;
  notify(notice: LoopNotice): void;
}

/** Resolves with the job of the call, which runs unless it has no rows left. @throws NeedsChoice, PolarisError */
export async function startCall(run: LoopRun, start: CallStart): Promise<JobJson> {
  const starter = new Starter(run, start);
  try {
    return await starter.start();
  } finally {
    starter.dropDigests();
  }
}

class Starter {
  readonly #run: LoopRun;
  readonly #start: CallStart;
  readonly #input = `rows-${randomUUID()}`;
  #stored: Promise<unknown> | undefined;

  constructor(run: LoopRun, start: CallStart) {
    this.#run = run;
    this.#start = start;
  }

  async start(): Promise<JobJson> {
    const { call, notify } = this.#start;
    const { title, name, rerun } = call;
    const pairing = await this.#pairing();
    const previous = pairing?.recorded;
    const changes = pairing === undefined ? [] : await this.#changesOf(pairing);
    const variables = Object.entries(previous?.variables ?? {}).flatMap(([variable, digest]) =>
      call.variables[variable]?.startsWith(digest) === false ? variable : [],
    );
    const known = previous === undefined ? null : knownJob(previous.json, changes, true);
    // No answer came from the old files. A job that starts over would forget the rows that may have run.
    const isHarmless = known?.done === 0 && !known.absentRows && changes.every(({ kind }) => kind === 'opened-files');
    // A script may use a name for many calls, and only the first one starts it over.
    const flags = {
      again: rerun === 'again' && previous?.isUsed !== true,
      amend: rerun === 'amend' || isHarmless,
      reuse: false,
      canReuse: true,
    };
    const job = await drive(
      { frontEnd: 'client', ...flags, otherFields: [], ...namedFacts(known, call.rows) },
      {
        compare: async () => null,
        keep: ({ reason }) =>
          this.#hasOptionsOf(reason.job.json) ? this.#resume(reason.job.json) : this.#submit(previous, true),
        submit: ({ action }) => this.#submit(previous, action === 'reuse'),
        errorOf: (refusal) =>
          refusal.kind === 'changed'
            ? new NeedsChoice({ kind: 'choice', title, job: refusal.job.json, change: refusal.change, variables })
            : new Error(`a loop has no refusal ${refusal.kind}`),
      },
    );
    this.#run.record(job, true);
    const { done, uncertain } = job.progress;
    if (previous !== undefined && !flags.again) this.#start.files.inherit(this.#filesOf(previous));
    if (done + uncertain > 0) notify({ kind: 'continued', title, job, name });
    return job;
  }

  dropDigests(): void {
    void this.#stored?.then(() => this.#run.node.client.datasets.drop(this.#input)).catch(() => {});
  }

  async #pairing(): Promise<Pairing<RecordedJob> | undefined> {
    const { call, occurrence, notify } = this.#start;
    const all = [...this.#run.recorded.values()];
    const described = { ...call, occurrence };
    if (call.name !== null) return pairNamed(described, all)[0];
    const run = call.program === 'script' ? all : all.filter(({ json }) => isUnfinished(json));
    for (const pairing of pairUnnamed(described, run)) {
      if (pairing.recorded.rows === call.rows) return pairing;
      await this.#storeDigests();
      const { json } = pairing.recorded;
      const { done, begun, rows, isRepair } = await this.#run.node.client.compare(json.id, { input: this.#input });
      if (done === 0 && (begun === 0 || call.delivery === 'at-least-once')) continue;
      const isReordered = done === json.progress.done && rows === json.progress.total;
      if ((isRepair || isReordered) && !pairing.isAmbiguous) return pairing;
      // In a program without an end, the same function gets overlapping rows for many purposes.
      if (call.program !== 'script' && call.rerun !== 'amend') continue;
      return { ...pairing, changes: [...pairing.changes, { kind: 'fields', names: ['rows'] }] };
    }
    const left = run.find(({ title, isUsed, json }) => title === call.title && !isUsed && json.progress.done > 0);
    if (left !== undefined && call.rerun !== 'again')
      notify({ kind: 'started-over', title: call.title, job: left.json });
    return undefined;
  }

  async #changesOf({ recorded, changes }: Pairing<RecordedJob>): Promise<Change[]> {
    const { call, files } = this.#start;
    const { json, isUsed } = recorded;
    const emptied = isUsed ? [] : files.emptied(this.#filesOf(recorded));
    const edited = isUsed ? [] : await this.#editedFiles(recorded);
    return [
      ...(json.options.delivery === call.delivery ? [] : [{ kind: 'delivery' } as const]),
      ...(emptied.length === 0 ? [] : [{ kind: 'emptied-files', names: emptied } as const]),
      // What the user must know before `amend` comes first.
      ...changes.filter(({ kind }) => kind === 'objects'),
      ...changes.filter(({ kind }) => kind !== 'objects'),
      ...(edited.length === 0 ? [] : [{ kind: 'opened-files', names: edited } as const]),
    ];
  }

  #filesOf({ json, files }: RecordedJob): FormerFiles {
    return { labels: json.labels, digests: files, seenAt: this.#run.seenAt(json) };
  }

  /** The edit of a file that only unfinished rows name is a repair. */
  async #editedFiles(recorded: RecordedJob): Promise<string[]> {
    const { call, files } = this.#start;
    const former = this.#filesOf(recorded);
    const ofFunction = await files.edited(former);
    const columns = call.rowFiles.columns.map((names) => names.map((name) => resolve(call.rowFiles.folder, name)));
    const newer = await newerFiles(columns.flat(), former.seenAt);
    if (newer.length === 0) return ofFunction;
    await this.#storeDigests();
    const { doneRanges = [[0, call.total]] } = await this.#run.node.client.compare(recorded.json.id, {
      input: this.#input,
    });
    const ofDoneRows = new Set(
      doneRanges.flatMap(([start, end]) => columns.flatMap((paths) => paths.slice(start, end))),
    );
    const repaired = new Set(newer.filter((path) => !ofDoneRows.has(path) && !call.paths.includes(path)));
    return [...new Set([...ofFunction, ...newer])].filter((path) => !repaired.has(path));
  }

  #hasOptionsOf({ options }: JobJson): boolean {
    const wanted = optionsOf(this.#start.call);
    const rate = (text: string | null): number | null => (text === null ? null : perSecond(parseRate(text)!));
    return rate(options.rate) === rate(wanted.rate) && options.maxConcurrency === wanted.maxConcurrency;
  }

  /** Uncertain rows may have taken effect, so they are not retried. */
  async #resume({ id, progress }: JobJson): Promise<JobJson> {
    const { client } = this.#run.node;
    this.#start.attach(id);
    if (progress.failed > 0) await client.retry(id);
    return this.#run.job(id)?.state === 'paused' ? client.resume(id) : client.show(id);
  }

  async #submit(previous: RecordedJob | undefined, reuses: boolean): Promise<JobJson> {
    const { call, occurrence, files, attach } = this.#start;
    const { client } = this.#run.node;
    const { title, text, file, values, code, rows } = call;
    const order = previous?.order ?? this.#run.nextOrder();
    const digests = Object.entries(call.variables).slice(0, NAMED_VARIABLES);
    const variables = Object.fromEntries(digests.map(([name, digest]) => [name, digest.slice(0, VARIABLE_DIGITS)]));
    const identity = { title, text, file, values, code, rows, variables };
    const metadata = { ...identity, files: files.digests, occurrence, order } satisfies CallMetadata;
    const [id, former] = [randomUUID(), previous?.json];
    const named = {
      name: former ? rowsNameOf(former) : id,
      rows,
      previous: former?.id ?? null,
      again: !reuses,
      amend: true,
    };
    await this.#storeDigests();
    attach(id);
    const request = { id, name: LOOP_TYPE, title, input: this.#input, metadata, named, options: optionsOf(call) };
    const job = await client.submit({ ...request, ...(reuses && former && { reuse: former.id }) });
    if (!reuses && former?.finishedAt === null) await client.cancel(former.id).catch(unlessFinished);
    return job;
  }

  #storeDigests(): Promise<unknown> {
    const options = { contentType: MEDIA_TYPES.text, ttlMs: DIGESTS_TTL_MS };
    this.#stored ??= this.#run.node.client.datasets.put(this.#input, this.#start.digests, options);
    return this.#stored;
  }
}

function optionsOf({ delivery, rate, width, total }: OpenCall) {
  const rowsPerSecond = rate === null ? null : perSecond(parseRate(rate)!);
  return {
    delivery,
    rate,
    // The script counts the attempts, and decides what a failed row means.
    maxAttempts: MAX_ATTEMPTS_MAX,
    tolerate: '100%',
    // A crash of the machine leaves an at-most-once window uncertain, so it only has room for the next claim.
    commitEvery: delivery === 'at-most-once' ? Math.min(COMMIT_EVERY_MAX, 2 * width) : WINDOW_ROWS,
    taskSize: rowsPerSecond === null ? total : Math.ceil(rowsPerSecond * RATED_LEASE_SECONDS),
    // Further leases would pile up while the pool is busy, and then begin at once in spite of the rate.
    maxConcurrency: Math.min(SLOTS_MAX, width + 1),
  } satisfies Partial<JobOptions>;
}
