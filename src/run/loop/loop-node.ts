/**
 * LoopNode: serves all loops of one script. It routes the messages of the script to their calls, and opens and closes
 * their runs.
 *
 * Invariant: the run of a script is removed only if the script has said that it ends well, and each of its calls was
 * complete.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { type Deferred, deferred } from '../../base/async/deferred.ts';
import { errorText, PolarisError } from '../../base/errors.ts';
import { parseRate } from '../../base/services/spending.ts';
import { NOTED_FILES_MAX, type OpenCall, RERUN_VARIABLE, type ScriptMessage } from '../../client/loop/protocol.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { checkRunName } from '../../protocol/api/named-run.ts';
import { warnOfCleanUp } from '../folder/clean-up.ts';
import { RunFolder } from '../folder/run-folder.ts';
import type { RunHost } from '../model/host.ts';
import type { Watched } from './file-history.ts';
import { findRecord } from './find-record.ts';
import { blocksOf } from './journal/slot-matcher.ts';
import { type CallContext, type Ending, gapOf, LoopCall } from './loop-call.ts';
import { KEY_ADVICE, rowsText } from './loop-notices.ts';
import { LoopRun, runKeyOf } from './loop-run.ts';
import { NamedFiles } from './named-files.ts';
import { NeedsChoice } from './plan-call.ts';
import type { Guarded } from './repeat-guard.ts';
import { differingSettings, type SettingDigests, settingDigests } from './settings.ts';

/** A run that may outlast its calls stays open this long for the next one. Other processes can then use its name. */
const IDLE_MS = 1_000;

interface OpenedCall {
  readonly request: OpenCall;
  readonly closed: Deferred<Ending | null>;
  ended?: Promise<void>;
  call?: LoopCall;
}

export class LoopNode {
  readonly #host: RunHost;
  readonly #send: CallContext['send'];
  readonly #folder = new RunFolder();
  readonly #runs = new Map<string, { readonly run: LoopRun; calls: number; idleTimer?: NodeJS.Timeout }>();
  readonly #calls = new Map<number, OpenedCall>();
  /** The calls that have ended without all their answers, unless an equal call has got them since. */
  readonly #incomplete = new Set<string>();
  /** Backs `LoopRun.used`. The set is kept here, so that it survives closing and reopening a run. */
  readonly #used = new Set<string>();
  /**
   * The code and settings with which this process has run each row. The outer key is the run's name and function, and
   * the inner key is the row's digest. A call whose rows are not known in advance uses '', which matches every row.
   */
  readonly #versions = new Map<string, Map<string, { readonly code: string; readonly settings: SettingDigests }>>();
  /** By run, the calls whose files the script itself may still change before it exits, and these files. */
  readonly #seen = new Map<LoopRun, Record<'ids' | keyof Watched, Set<string>>>();
  /** When the last call with each rate ended, in epoch ms. */
  readonly #ratedAt = new Map<string | null, number>();
  readonly #closing = new Set<Promise<void>>();
  #finding: Promise<unknown> = Promise.resolve();
  #hasStartedOver = false;

  constructor(host: RunHost, send: CallContext['send']) {
    this.#host = host;
    this.#send = send;
  }

  /** Resolves when the next message may be read. */
  async receive(message: Exclude<ScriptMessage, { type: 'end' }>, body: Uint8Array): Promise<void> {
    if (message.type === 'rows') return this.#calls.get(message.call)?.call?.receive(message, body);
    if (message.type === 'close') return this.#calls.get(message.call)?.closed.resolve(message);
    const opened: OpenedCall = { request: message, closed: deferred() };
    opened.ended = this.#open(opened, Buffer.from(body.buffer, body.byteOffset, body.length))
      .finally(() => this.#calls.delete(message.call))
      .then(
        () => this.#send({ type: 'closed', call: message.call }),
        (thrown) => this.#fail(opened, thrown),
      );
    this.#calls.set(message.call, opened);
  }

  /** Closes all calls and runs after the script has ended. What it has reported is kept. */
  async close(hasEndedWell: boolean): Promise<void> {
    const open = [...this.#calls.values()];
    for (const { closed } of open) closed.resolve(null);
    await Promise.all(open.map(({ ended }) => ended));
    const isComplete = hasEndedWell && this.#incomplete.size === 0;
    for (const [run, seen] of this.#seen) if (!(isComplete && run.isSpentByScript)) await run.noteSeen(seen.ids, seen);
    for (const key of this.#runs.keys()) this.#closeRun(key, isComplete);
    await Promise.all(this.#closing);
  }

  async #open(opened: OpenedCall, digests: Buffer): Promise<void> {
    const { request } = opened;
    const { name, title, text, values, rate, program } = request;
    // Under a name, a call takes over the rows of the one before it.
    const before = [...this.#calls.values()].filter(
      ({ request: other }) =>
        name !== null &&
        other.name === name &&
        other.title === title &&
        (other.total !== null || (other.text === text && other.values === values)),
    );
    this.#check(request, digests, before);
    await Promise.all(before.map(({ ended }) => ended));
    const key = runKeyOf(request);
    // A run must be closed before it is opened again, and further runs may begin to close during the wait.
    while (!this.#runs.has(key) && this.#closing.size > 0) await Promise.all(this.#closing);
    const shared = this.#runs.get(key) ?? { run: new LoopRun(this.#host, this.#folder, request, this.#used), calls: 0 };
    this.#runs.set(key, shared);
    clearTimeout(shared.idleTimer);
    shared.calls++;
    // A run that fails to open is not kept, so the next call tries again.
    let idleMs = 0;
    try {
      await shared.run.ready;
      idleMs = IDLE_MS;
      const waitMs = (this.#ratedAt.get(rate) ?? 0) + gapOf(rate) - Date.now();
      if (waitMs > 0) await Promise.race([sleep(waitMs, null, { ref: false }), opened.closed.promise]);
      await this.#serve(shared.run, opened, digests);
      this.#ratedAt.set(rate, Date.now());
    } finally {
      const staysOpen = --shared.calls > 0 || (name === null && program === 'script');
      if (!staysOpen) shared.idleTimer = setTimeout(() => this.#closeRun(key, false), idleMs);
    }
  }

  /**
   * @throws PolarisError USAGE, BAD_OPTION; WRONG_STATE if a row would get the answer of another call, as in a loop
   * over models
   */
  #check(request: OpenCall, digests: Buffer, before: readonly OpenedCall[]): void {
    const { name, rate, program, title, text, values, code, objects, total } = request;
    if (rate !== null && parseRate(rate) === null) {
      throw new PolarisError('BAD_OPTION', `rate must be a text such as 20/min, not "${rate}"`);
    }
    if (name === null) return;
    checkRunName(name);
    const refusal = (why: string) => new PolarisError('WRONG_STATE', plainText(`${title}: ${why}`));
    // A lazy call ends only if the script reads it, so a wait for it might never end.
    if (before.some((other) => other.request.total === null))
      throw refusal(
        `a call with buffersize still uses the name "${name}". Read all its answers first, or give each call its own name`,
      );
    if (program !== 'script') return;
    const key = [name, title, text, values].join();
    const version = { code: `${code} ${objects}`, settings: settingDigests(request.settings) };
    const versions = this.#versions.get(key) ?? new Map<string, typeof version>();
    const rows = total === null ? [''] : [...blocksOf(digests)].flatMap((lines) => lines.split('\n'));
    for (const other of new Set(total === null ? versions.values() : ['', ...rows].map((row) => versions.get(row)))) {
      if (other !== undefined && (other.code !== version.code || differingSettings(other, version).length > 0))
        throw refusal(
          `this script has used the name "${name}" for some of these rows, and the function now reaches other objects or values. Give each call its own name`,
        );
    }
    for (const row of rows) versions.set(row, version);
    this.#versions.set(key, versions);
  }

  async #serve(run: LoopRun, opened: OpenedCall, digests: Buffer): Promise<void> {
    const { request } = opened;
    const { call: number, title, text, values, rows, objects, program, name } = request;
    const context: CallContext = {
      run,
      call: request,
      digests,
      files: new NamedFiles(request),
      closed: opened.closed.promise,
      send: this.#send,
      notify: (notice) => this.#notify(number, title, notice),
      explainRestart: (notice) => {
        if (!this.#hasStartedOver) context.notify(notice);
        this.#hasStartedOver = true;
      },
      fail: (thrown) => void this.#fail(opened, thrown),
    };
    const instance = [title, text, values, rows, objects].join();
    if (program === 'script' && name === null) this.#incomplete.add(instance);
    // Match calls with stored ones sequentially, since each chooses among those that are still unmatched.
    const finding = this.#finding.then(() => this.#find(context));
    this.#finding = finding.catch(() => {});
    const found = await finding;
    const { record, journal, isShared } = found;
    opened.call = new LoopCall(context, found);
    const isComplete = await opened.call.serve();
    const isSpent = isComplete && name === null && program !== 'script';
    if (isSpent) await run.endRecord(found);
    if (!isShared) journal.close();
    if (isComplete) this.#incomplete.delete(instance);
    // A later lazy call may have other rows, so it cannot make up for this one.
    else if (request.total === null && name === null) this.#incomplete.add(record.id);
    if (isSpent || program === 'notebook') this.#used.delete(record.id);
    if (isSpent) return;
    if (!isComplete && !opened.call.hasCheckedFiles) return;
    const { watched } = context.files;
    if (program !== 'script') return run.noteSeen([record.id], watched);
    const seen = this.#seen.get(run) ?? { ids: new Set(), ofFunction: new Set(), ofRows: new Set() };
    this.#seen.set(run, seen);
    seen.ids.add(record.id);
    for (const kind of ['ofFunction', 'ofRows'] as const)
      for (const path of watched[kind]) if (seen[kind].size < NOTED_FILES_MAX) seen[kind].add(path);
  }

  async #find(context: CallContext): Promise<Guarded & { readonly isShared: boolean }> {
    const { run, call } = context;
    const key = JSON.stringify([
      call.text,
      call.values,
      call.code,
      call.settings,
      call.delivery,
      call.total === null,
      call.trustsOrder || call.objects,
    ]);
    const mayShare = call.name === null && call.program === 'script';
    const known = mayShare ? run.shared.get(key) : undefined;
    if (known !== undefined)
      return {
        ...known,
        record: { ...(run.store.records.get(known.record.id) ?? known.record), job: '' },
        isShared: true,
      };
    const found = await findRecord(context);
    this.#used.add(found.record.id);
    const isShared = mayShare && found.record.rows === '';
    if (isShared) run.shared.set(key, found);
    return { ...found, isShared };
  }

  #fail({ request, call: started }: OpenedCall, thrown: unknown): Promise<void> {
    const { call, title } = request;
    if (thrown instanceof NeedsChoice) {
      const text = plainText(`${title}: ${thrown.message}`);
      if (started === undefined) return this.#send({ type: 'ask', call, text, words: thrown.words });
      return this.#send({
        type: 'error',
        call,
        code: 'WRONG_STATE',
        text: `${text}. Set ${RERUN_VARIABLE}=amend or ${RERUN_VARIABLE}=again`,
      });
    }
    const { code, detail } =
      thrown instanceof PolarisError ? thrown : new PolarisError('FOLDER_UNUSABLE', errorText(thrown));
    const mayGoOn = code === 'FOLDER_UNUSABLE' && this.#runs.get(runKeyOf(request))?.run.isNew === true;
    return this.#send({ type: 'error', call, code, text: detail, mayGoOn });
  }

  #notify(call: number, title: string, notice: string): void {
    void this.#send({ type: 'say', call, text: plainText(`polaris: ${title}: ${notice}`) });
  }

  #closeRun(key: string, isScriptComplete: boolean): void {
    const { run, idleTimer } = this.#runs.get(key)!;
    clearTimeout(idleTimer);
    this.#runs.delete(key);
    for (const { record, journal } of isScriptComplete ? run.shared.values() : []) {
      const done = journal.doneCount - journal.replayedCount;
      if (done > 0)
        this.#notify(
          -1,
          record.title,
          `this run did not have ${rowsText(done)} that the unfinished run had done. ${KEY_ADVICE}`,
        );
    }
    const closing = run
      .close(isScriptComplete)
      .catch((thrown) => warnOfCleanUp(this.#host, thrown))
      .finally(() => this.#closing.delete(closing));
    this.#closing.add(closing);
  }
}
