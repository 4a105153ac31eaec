/**
 * LoopNode: serves all loops of one script. It routes the messages of the script to their calls, and opens and closes their runs.
 *
 * Invariant: the run of a script is removed only if the script has said that it ends well, and each of its calls was complete.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { must, unreachable } from '../../base/assert.ts';
import { errorText, PolarisError } from '../../base/errors.ts';
import { parseRate } from '../../base/spending.ts';
import { MIB } from '../../base/units.ts';
import type { OpenCall, RowReport, ScriptMessage } from '../../client/loop/protocol.ts';
import { checkRunName } from '../../protocol/api/named-run.ts';
import { RunFolder } from '../folder/run-folder.ts';
import type { RunHost } from '../model/host.ts';
import { type CallChannel, LoopCall } from './loop-call.ts';
import type { LoopNotice } from './loop-notices.ts';
import { LoopRun, rowsNameOf, runKeyOf } from './loop-run.ts';
import { NeedsChoice } from './start-call.ts';

/** A run that may outlast its calls stays open this long for the next one. Other processes can then use its name. */
const IDLE_MS = 1_000;
/** The script is not read while so many bytes of answers wait for the disk. */
const HELD_BYTES_MAX = 128 * MIB;
const ROOM_POLL_MS = 5;
const CUT_SHORT = { isSettled: false, isComplete: false, repeated: 0 };

export interface ScriptChannel extends Pick<CallChannel, 'send'> {
  textOf(notice: LoopNotice): string;
}

interface SharedRun {
  readonly run: LoopRun;
  calls: number;
  idleTimer?: NodeJS.Timeout;
  /** By function, the end of its last call under this name. The next one takes over its rows. */
  readonly ended: Map<string, Promise<unknown>>;
}

interface OpenedCall {
  readonly call: LoopCall;
  readonly ended: Promise<void>;
}

export class LoopNode {
  readonly #host: RunHost;
  readonly #channel: ScriptChannel;
  readonly #folder = new RunFolder();
  readonly #runs = new Map<string, SharedRun>();
  readonly #calls = new Map<number, OpenedCall>();
  readonly #occurrences = new Map<string, number>();
  /** The calls that have ended without all their answers, unless an equal call has got them since. */
  readonly #incomplete = new Set<string>();
  /** The calls of this process that a run still has when it is opened again. */
  readonly #used = new Set<string>();
  /** By name and function, the code and objects with which this process has run each row. */
  readonly #versions = new Map<string, Map<string, string>>();
  /** By the id of their run, the calls of a script that have ended. */
  readonly #ended = new Map<string, { readonly run: LoopRun; readonly calls: string[] }>();
  #closing: Promise<unknown> = Promise.resolve();
  #hasStartedOver = false;

  constructor(host: RunHost, channel: ScriptChannel) {
    this.#host = host;
    this.#channel = channel;
  }

  /** Resolves when the next message may be read. */
  async receive(message: Exclude<ScriptMessage, { type: 'end' }>, body: Uint8Array): Promise<void> {
    switch (message.type) {
      case 'open':
        return this.#open(message, body);
      case 'rows':
        return this.#report(message, body);
      case 'revoked':
        return this.#calls.get(message.call)?.call.ledger.revoked({ start: message.range[0], end: message.range[1] });
      case 'close':
        return this.#calls.get(message.call)?.call.close(message);
      default:
        return unreachable(message);
    }
  }

  /** The script is gone. What it has reported is committed. */
  async close(hasEndedWell: boolean): Promise<void> {
    const endedAt = Date.now();
    const open = [...this.#calls.values()];
    for (const { call } of open) call.close(CUT_SHORT);
    await Promise.all(open.map(({ ended }) => ended));
    for (const { run, calls } of this.#ended.values()) run.noteSeen(calls, endedAt);
    for (const key of [...this.#runs.keys()]) this.#closeRun(key, hasEndedWell && this.#incomplete.size === 0);
    await this.#closing;
  }

  async #open(request: OpenCall, digests: Uint8Array): Promise<void> {
    const { call: number, name, title } = request;
    try {
      this.#check(request, digests);
      // A run must be closed before it is opened again.
      await this.#closing;
      const key = runKeyOf(request);
      const known = this.#runs.get(key);
      const shared: SharedRun = known ?? {
        run: new LoopRun(this.#host, this.#folder, request),
        calls: 0,
        ended: new Map(),
      };
      const channel = { send: this.#channel.send, notify: (notice: LoopNotice) => this.#notify(number, notice) };
      const call = new LoopCall(shared.run, request, channel);
      if (known === undefined && shared.run.isNew) call.beginEarly();
      this.#runs.set(key, shared);
      clearTimeout(shared.idleTimer);
      shared.calls++;
      const ended = this.#serve(shared, call, digests).finally(() => {
        this.#calls.delete(number);
        const staysOpen = --shared.calls > 0 || (name === null && request.program === 'script');
        if (!staysOpen) shared.idleTimer = setTimeout(() => this.#closeRun(key, false), IDLE_MS);
      });
      this.#calls.set(number, { call, ended });
      if (name !== null) shared.ended.set(title, ended);
    } catch (thrown) {
      if (!(thrown instanceof PolarisError)) throw thrown;
      await this.#channel.send({ type: 'error', call: number, code: thrown.code, text: thrown.detail });
    }
  }

  /** @throws PolarisError USAGE, BAD_OPTION; WRONG_STATE if a row would get the answer of another call, as in a loop over models */
  #check({ name, rate, program, title, text, values, code, objects }: OpenCall, digests: Uint8Array): void {
    if (rate !== null && parseRate(rate) === null) {
      throw new PolarisError('BAD_OPTION', `rate must be a text such as 20/min, not "${rate}"`);
    }
    if (name === null) return;
    checkRunName(name);
    if (program !== 'script') return;
    const [key, version] = [[name, title, text, values].join(), `${code} ${objects}`];
    const versions = this.#versions.get(key) ?? new Map<string, string>();
    const rows = Buffer.from(digests).toString('latin1').split('\n');
    if (rows.some((row) => (versions.get(row) ?? version) !== version)) {
      throw new PolarisError('WRONG_STATE', this.#channel.textOf({ kind: 'name-shared', title, name }));
    }
    for (const row of rows) versions.set(row, version);
    this.#versions.set(key, versions);
  }

  /** Never rejects. */
  async #serve(shared: SharedRun, call: LoopCall, digests: Uint8Array): Promise<void> {
    const { run } = shared;
    const { call: number, title, text, values, code, rows, objects, program, name } = call.request;
    const [identity, instance] = [[title, values, code, rows].join(), [title, text, values, rows, objects].join()];
    const isOfScript = program === 'script' && name === null;
    const occurrence = this.#occurrences.get(identity) ?? 0;
    if (isOfScript) {
      this.#occurrences.set(identity, occurrence + 1);
      this.#incomplete.add(instance);
    }
    try {
      await shared.ended.get(title);
      await run.open(this.#used);
      await run.inTurn(() => call.start(digests, occurrence));
      const { job, isComplete } = await call.finish();
      run.record(job, program !== 'notebook');
      if (program === 'script') this.#addEnded(run, rowsNameOf(job));
      else run.noteSeen([rowsNameOf(job)], Date.now());
      if (isComplete) this.#incomplete.delete(instance);
      if (program !== 'notebook' && (name !== null || !isComplete)) this.#used.add(rowsNameOf(job));
      await this.#channel.send({ type: 'closed', call: number });
    } catch (thrown) {
      if (!(thrown instanceof NeedsChoice)) return call.fail(thrown);
      if (isOfScript) this.#occurrences.set(identity, occurrence);
      await this.#channel.send({ type: 'ask', call: number, text: this.#channel.textOf(thrown.notice) });
    }
  }

  #addEnded(run: LoopRun, rowsName: string): void {
    const calls = this.#ended.get(run.id)?.calls ?? [];
    calls.push(rowsName);
    this.#ended.set(run.id, { run, calls });
  }

  async #report(report: RowReport, body: Uint8Array): Promise<void> {
    const call = this.#calls.get(report.call)?.call;
    call?.receive(report, body);
    const isStoring = (): boolean => [...this.#runs.values()].some(({ run }) => run.isStoring);
    while ((call?.ledger.heldBytes ?? 0) > HELD_BYTES_MAX && isStoring()) await sleep(ROOM_POLL_MS);
  }

  #notify(call: number, notice: LoopNotice): void {
    // A script that makes many new calls is told once that older ones are not used.
    if (notice.kind === 'started-over' && this.#hasStartedOver) return;
    this.#hasStartedOver ||= notice.kind === 'started-over';
    const type = notice.kind === 'progress' ? 'progress' : 'say';
    void this.#channel.send({ type, call, text: this.#channel.textOf(notice) });
  }

  #closeRun(key: string, isScriptComplete: boolean): void {
    const { run, idleTimer } = must(this.#runs.get(key), 'a run is closed once');
    clearTimeout(idleTimer);
    this.#runs.delete(key);
    const closed = run.close(isScriptComplete);
    const warn = (thrown: unknown): void => this.#host.notify({ kind: 'clean-up-failed', error: errorText(thrown) });
    this.#closing = Promise.all([this.#closing, closed.catch(warn)]);
  }
}
