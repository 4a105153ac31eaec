/**
 * LoopCall: one call of a script, from its `open` to its `closed`.
 *
 * The first call of a new run gets credit before its node has started. Until a lease covers those rows, a file says that they may have
 * run, so that the proof after a crash counts them.
 *
 * Invariants: `closed` is sent only when all reported outcomes are committed · the script gets one answer for each done row before it
 * begins another row.
 */
import { assert } from '../../base/assert.ts';
import { deferred } from '../../base/deferred.ts';
import { errorText, PolarisError } from '../../base/errors.ts';
import {
  type CloseCall,
  encodeAnswers,
  type NodeMessage,
  type OpenCall,
  type RowReport,
} from '../../client/loop/protocol.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { LABEL_VALUE_LENGTH_MAX } from '../../state/model/annotations.ts';
import { isPausedFor } from '../../state/model/reasons.ts';
import type { LoopNotice } from './loop-notices.ts';
import { type LoopRun, MUTATED_LABEL } from './loop-run.ts';
import { NamedFiles } from './named-files.ts';
import { RowLedger } from './row-ledger.ts';
import { startCall, WINDOW_ROWS } from './start-call.ts';

/** A call that lasts this long gets a bar, which is then renewed at this interval, and ends with its proof. */
const PROGRESS_MS = 1_000;

export interface CallChannel {
  send(message: NodeMessage, body?: Uint8Array): Promise<void>;
  notify(notice: LoopNotice): void;
}

export class LoopCall {
  readonly request: OpenCall;
  readonly ledger: RowLedger;
  readonly #run: LoopRun;
  readonly #channel: CallChannel;
  readonly #startedAt = performance.now();
  readonly #job = deferred<string>();
  readonly #closed = deferred<Omit<CloseCall, 'type' | 'call'>>();
  readonly #files: NamedFiles;
  /** The labels that this call has set. */
  readonly #labels = new Map<string, string>();
  #answeredCount = 0;
  #isEarly = false;
  /** The rows that an earlier process may have begun without a lease. */
  #unleased = 0;
  #isContinued = false;
  #timer: NodeJS.Timeout | undefined;
  #state: JobJson['state'] | null = null;

  constructor(run: LoopRun, request: OpenCall, channel: CallChannel) {
    const { call, total } = request;
    this.request = request;
    this.#run = run;
    this.#channel = channel;
    this.#files = new NamedFiles(request.paths);
    this.ledger = new RowLedger(
      total,
      (type, { start, end }) => void channel.send({ type, call, range: [start, end] }),
    );
  }

  /** Lets the script begin while the node starts. Requires a new run. */
  beginEarly(): void {
    const { call, title, total, delivery, rate } = this.request;
    if (delivery === 'at-most-once' || rate !== null) return;
    const rows = Math.min(total, WINDOW_ROWS);
    this.#run.folder.write(this.#run.id, 'unleased.json', { title, rows });
    this.#isEarly = true;
    this.ledger.credit({ start: 0, end: rows });
    void this.#channel.send({ type: 'started', call, uncertain: [] });
  }

  /** @throws NeedsChoice, PolarisError */
  async start(digests: Uint8Array, occurrence: number): Promise<void> {
    const [run, call, wasEarly] = [this.#run, this.request, this.#isEarly];
    const { loadAnswers, storeAnswers } = await import('./stored-answers.ts');
    const { blobStore } = run.node.started.data;
    const attach = (id: string): void =>
      void run.executor.calls.set(id, {
        ledger: this.ledger,
        store: (range, answers) => storeAnswers(blobStore, range, answers),
        leased: () => {
          if (this.#isEarly) run.folder.remove(run.id, 'unleased.json');
          this.#isEarly = false;
        },
      });
    const notify = (notice: LoopNotice): void => {
      this.#isContinued ||= notice.kind === 'continued';
      this.#channel.notify(notice);
    };
    const { id } = await startCall(run, { call, digests, occurrence, files: this.#files, attach, notify });
    this.#job.resolve(id);
    this.#noteFiles(false);
    if (!wasEarly) {
      const unleased = run.isNew ? null : run.folder.read(run.id, 'unleased.json');
      if (unleased?.title === call.title) this.#unleased = Math.min(unleased.rows, call.total);
      const { outputs, uncertain, coveredPoints, uncertainPoints } = run.job(id)!;
      let count = 0;
      for await (const answers of loadAnswers(blobStore, [...outputs])) {
        count += answers.length;
        await this.#channel.send({ type: 'answers', call: call.call, count: answers.length }, encodeAnswers(answers));
      }
      assert(count === coveredPoints - uncertainPoints, 'each done row of a loop has one answer');
      await this.#channel.send({
        type: 'started',
        call: call.call,
        uncertain: uncertain.map(({ start, end }) => [start, end]),
      });
    }
    this.#timer = setInterval(() => void this.#look(id).catch((thrown) => this.fail(thrown)), PROGRESS_MS);
  }

  receive(report: RowReport, body: Uint8Array): void {
    if (report.mutated !== undefined) this.#label(MUTATED_LABEL, report.mutated.join(' '));
    this.#answeredCount += report.count;
    if (report.count > 0) this.#noteFiles(false);
    this.ledger.receive(report, body);
  }

  close(how: Omit<CloseCall, 'type' | 'call'>): void {
    this.#noteFiles(true);
    this.#closed.resolve(how);
  }

  /** Resolves when the script has closed the call, and the job has no lease. Requires `start`. @throws PolarisError */
  async finish(): Promise<{ readonly job: JobJson; readonly isComplete: boolean }> {
    const { isSettled, isComplete, repeated } = await this.#closed.promise;
    const [run, { ledger }, { title, progress }] = [this.#run, this, this.request];
    const id = await this.#job.promise;
    clearInterval(this.#timer);
    ledger.close();
    await run.until(id, ({ state }) => {
      if ((state !== 'pending' && state !== 'running') || ledger.failure !== undefined) return true;
      // The outcomes of an early call are lost unless a lease takes them.
      return !this.#isEarly && (!isSettled || ledger.hasCredit);
    });
    await Promise.all([run.halt(id), ledger.barrier]);
    run.executor.calls.delete(id);
    if (ledger.failure !== undefined) throw ledger.failure;
    const job = await run.node.client.show(id);
    const isNotable = this.#isContinued || this.#unleased > 0;
    if (!isComplete) this.#channel.notify({ kind: 'stopped', title, job });
    else if (isNotable || (progress ?? performance.now() - this.#startedAt >= PROGRESS_MS)) {
      const reexecuted = Math.min(job.progress.total, job.progress.reexecuted + this.#unleased + repeated);
      const counted = { ...job, progress: { ...job.progress, reexecuted } };
      const verified = await run.node.client.verify(id);
      // A call that has stopped itself is complete, and has rows left.
      if (isSettled) this.#channel.notify({ kind: 'proof', title, job: counted, verified });
    }
    return { job, isComplete };
  }

  fail(thrown: unknown): void {
    clearInterval(this.#timer);
    const { code, detail } = thrown instanceof PolarisError ? thrown : new PolarisError('INTERNAL', errorText(thrown));
    void this.#channel.send({ type: 'error', call: this.request.call, code, text: detail });
  }

  #noteFiles(isLast: boolean): void {
    for (const [name, text] of Object.entries(this.#files.labels(this.#answeredCount, isLast) ?? {})) {
      if (text !== (this.#labels.get(name) ?? '')) this.#label(name, text);
      this.#labels.set(name, text);
    }
  }

  /** The label is committed before the answers that follow. An empty text removes it. */
  #label(name: string, text: string): void {
    const labels = { [name]: text.slice(0, LABEL_VALUE_LENGTH_MAX).trim() || null };
    this.ledger.barrier = Promise.all([this.#job.promise, this.ledger.barrier])
      .then(([id]) => this.#run.node.client.label(id, { labels }))
      .catch((thrown) => this.fail(thrown));
  }

  /** A user may pause and resume the job on its page. Any other stop ends the call. */
  async #look(id: string): Promise<void> {
    if (this.ledger.failure !== undefined) throw this.ledger.failure;
    const { title, hasBar } = this.request;
    const { client, pageOf } = this.#run.node;
    const view = this.#run.job(id);
    if (
      view === undefined ||
      view.state === 'cancelled' ||
      (view.state === 'paused' && !isPausedFor(view, 'request'))
    ) {
      throw new PolarisError('WRONG_STATE', `job ${id} of ${title} is ${view?.state ?? 'deleted'}: ${view?.reason}`);
    }
    const isHalted = view.state === 'paused' && this.#state !== 'paused';
    if (hasBar && this.#state === null) this.#channel.notify({ kind: 'page', title, url: pageOf(id) });
    this.#state = view.state;
    if (!hasBar && !isHalted) return;
    const job = await client.show(id);
    if (isHalted) this.#channel.notify({ kind: 'waiting', title, job });
    if (hasBar)
      this.#channel.notify({ kind: 'progress', title, job, seconds: (performance.now() - this.#startedAt) / 1_000 });
  }
}
