/**
 * TaskLink: the connection of a task to its database, with its table and its progress, and what follows when a batch fails for
 * another cause than its rows.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText, PolarisError } from '../../src/base/errors.ts';
import { retryAfterText } from '../../src/base/retry-after.ts';
import type { Point } from '../../src/base/types.ts';
import type { TaskContext } from '../../src/jobtype/client.ts';
import { secretNames } from '../../src/secrets/placeholders.ts';
import { Batches } from './batches.ts';
import { connect } from './connection/connect.ts';
import { databaseAway, type Limits, type Session } from './connection/session.ts';
import { FenceMoved } from './fence/range-fence.ts';
import { fenceOf, TaskProgress } from './fence/task-progress.ts';
import type { Connected, Handover } from './handover.ts';
import { findTable } from './keys/table.ts';
import type { Settings, SqlMetadata } from './settings.ts';
import { needsRepeatableRead } from './syntax/isolation.ts';

/** Attempts at one batch that is locked, too slow or in a deadlock; it is halved each time. Then the job waits. */
const BATCH_TRIES_MAX = 8;
/** Connections that may be lost during one batch before the database counts as not available. */
const LOSSES_MAX = 3;
/** A single row cannot be halved. If its statement takes longer, the row fails. */
const ROW_MS_MAX = 600_000;
/** Pause after a deadlock, doubled with each one. */
const CONFLICT_PAUSE_MS = 10;

/** The last job of this thread whose log has the warning about the password. */
let warnedJob: string | null = null;

/** A task that knows its table and its progress. */
export interface Ready extends Connected {
  readonly batches: Batches;
  readonly progress: TaskProgress;
}

export interface Position {
  /** The fence is read from here on. */
  readonly start: Point;
  /** Without a fence: the first point that may not be done. */
  readonly reached: Point;
  /** The task has got the points below this one. */
  readonly taken: Point;
}

export class TaskLink {
  readonly #task: TaskContext<SqlMetadata>;
  readonly #settings: Settings;
  readonly #pace: Omit<Handover, 'connected'>;
  readonly #isRepeatable: boolean;
  #session: Session | null;
  #connected: Connected | null;
  #ready: Ready | null = null;

  constructor(task: TaskContext<SqlMetadata>, settings: Settings, handover: Handover) {
    this.#task = task;
    this.#settings = settings;
    this.#pace = handover;
    this.#isRepeatable = needsRepeatableRead(settings.statements, settings.address.dialect);
    this.#connected = handover.connected;
    this.#session = handover.connected?.session ?? null;
    const { password } = settings.address;
    if (password !== null && secretNames(password).length === 0 && warnedJob !== task.job) {
      warnedJob = task.job;
      task.log('the url has a password, which all who see the job can read; write {secret.NAME} in its place');
    }
  }

  get connected(): Connected | null {
    return this.#connected;
  }

  /** Null before `prepare`, and when the progress has to be read again. */
  get ready(): Ready | null {
    return this.#ready;
  }

  async prepare({ start, reached, taken }: Position): Promise<Ready> {
    const [task, settings] = [this.#task, this.#settings];
    this.#session ??= await connect(settings.address);
    const session = this.#session;
    this.#connected ??= {
      session,
      table: await findTable(session, settings),
      fence: task.delivery === 'exactly-once' ? await fenceOf(session, settings, task.job) : null,
    };
    const connected = this.#connected;
    const batches = new Batches(connected.table, task);
    const progress = new TaskProgress({ ...connected, task, settings }, reached);
    await progress.open(taken, start);
    this.#ready = { ...connected, batches, progress };
    return this.#ready;
  }

  disconnect(): void {
    this.#session?.close();
    this.#pace.guards.close();
    this.#session = null;
    this.#forgetProgress();
  }

  /** Of the transaction of a batch. */
  limits(isSingleRow: boolean): Limits {
    const { lockMs, statementMs, statements, check } = this.#settings;
    const statementCount = statements.length + (check === null ? 0 : 1);
    return {
      lockMs,
      statementCount,
      isRepeatable: this.#isRepeatable,
      statementMs: isSingleRow ? ROW_MS_MAX : statementMs,
    };
  }

  /** Before a batch. @throws PolarisError SERVICE_UNAVAILABLE while a guard holds the job */
  async awaitTurn(session: Session): Promise<void> {
    const task = this.#task;
    task.signal.throwIfAborted();
    await this.#pace.pause.wait(task.signal);
    const hold = await this.#pace.guards.holds(session);
    // Not `task.retryAfter`, which would also hold the other jobs of its named limits.
    if (hold !== null) throw new PolarisError('SERVICE_UNAVAILABLE', retryAfterText(1_000 * hold.seconds, hold.reason));
  }

  /** Resolves when the step can be tried again. @throws PolarisError SERVICE_UNAVAILABLE, or the error if trying again is vain */
  async recover(thrown: unknown, tries: number): Promise<void> {
    const session = this.#session;
    if (session === null || thrown instanceof PolarisError || this.#task.signal.aborted) throw thrown;
    const failure = thrown instanceof FenceMoved ? 'moved' : session.failureOf(thrown);
    if (failure === 'rows' || failure === 'wrong') throw thrown;
    if (failure === 'away' || failure === 'moved') {
      if (tries > LOSSES_MAX) throw databaseAway(this.#settings.address, thrown);
      return failure === 'away' ? this.disconnect() : this.#forgetProgress();
    }
    if (tries >= BATCH_TRIES_MAX) {
      const why = `${this.#settings.table} is busy or locked: ${errorText(thrown)}`;
      throw new PolarisError('SERVICE_UNAVAILABLE', why, { cause: thrown });
    }
    this.#pace.size.shrink();
    await sleep(CONFLICT_PAUSE_MS * 2 ** tries * (0.5 + Math.random() / 2));
  }

  #forgetProgress(): void {
    this.#connected = null;
    this.#ready = null;
  }
}
