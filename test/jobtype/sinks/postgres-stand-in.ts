/**
 * A stand-in for a PostgreSQL server, behind the real pool of `pg`: it answers the statements of the sink for one
 * segment [0, 4) of epoch 1, and ends sessions or fails statements on request.
 */
import { EventEmitter } from 'node:events';
import { Pool, type PoolConfig } from 'pg';

interface Answer {
  readonly command: string;
  readonly rows: readonly object[];
  readonly rowCount: number;
}

export class StandIn {
  readonly pool: Pool;
  /** All statements, of all sessions. */
  readonly statements: string[] = [];
  readonly sessions: Session[] = [];
  /** Events that would have ended the process, because nothing listened. */
  crashes = 0;
  /** Throws the error of a statement. */
  refuse: (text: string) => void = () => {};
  /** Throws the error of a new connection. */
  connecting: () => void = () => {};

  constructor(options: PoolConfig = {}) {
    const server = this;
    const Client = class extends Session {
      constructor() {
        super(server);
      }
    };
    this.pool = new Pool({ ...options, Client } as unknown as PoolConfig);
    this.pool.emit = (name: string, ...values: unknown[]): boolean => {
      if (name === 'error' && this.pool.listenerCount(name) === 0) this.crashes += 1;
      else EventEmitter.prototype.emit.call(this.pool, name, ...values);
      return true;
    };
  }
}

class Session extends EventEmitter {
  readonly #server: StandIn;
  /** Read by the pool. */
  _queryable = true;
  _ending = false;
  #status: 'I' | 'T' | 'E' = 'I';

  constructor(server: StandIn) {
    super();
    this.#server = server;
    server.sessions.push(this);
  }

  connect(done: (error?: unknown) => void): void {
    try {
      this.#server.connecting();
      done();
    } catch (thrown) {
      done(thrown);
    }
  }

  getTransactionStatus(): string {
    return this.#status;
  }

  /** The pool passes a callback for its own queries. */
  query(text: string, _values?: unknown, done?: (error: unknown, answer?: Answer) => void): Promise<Answer> {
    const answer = this.#answer(text);
    if (done !== undefined) answer.then((value) => done(null, value), done);
    return answer;
  }

  async #answer(text: string): Promise<Answer> {
    if (!this._queryable) throw new Error('Client has encountered a connection error and is not queryable');
    const [command = ''] = text.trim().split(/\s/);
    this.#server.statements.push(text);
    if (this.#status === 'E' && command !== 'COMMIT' && command !== 'ROLLBACK') throw sqlError('25P02', 'aborted');
    try {
      this.#server.refuse(text);
    } catch (thrown) {
      if (this.#status === 'T') this.#status = 'E';
      throw thrown;
    }
    if (command === 'BEGIN') this.#status = 'T';
    const segment = { start_point: '0', cursor_point: '0', end_point: '4', epoch: '1' };
    const rows = text.includes('FROM polaris_fence_segment') ? [segment] : [{ floor: '0' }];
    const answered = command === 'COMMIT' && this.#status === 'E' ? 'ROLLBACK' : command;
    if (command === 'COMMIT' || command === 'ROLLBACK') this.#status = 'I';
    return { command: answered, rows, rowCount: 1 };
  }

  /** Ends the session, as `pg` reports it between two statements. */
  lose(error: Error = new Error('Connection terminated unexpectedly')): void {
    this._queryable = false;
    if (this.listenerCount('error') === 0) this.#server.crashes += 1;
    else this.emit('error', error);
  }

  end(done: () => void = () => {}): void {
    this._ending = true;
    done();
  }
}

/** An error that the server answers. */
export function sqlError(code: string, message: string): Error {
  return Object.assign(new Error(message), { code });
}

/** An error of a socket. */
export function socketError(code: string, syscall: string): Error {
  return Object.assign(new Error(`${syscall} ${code}`), { code, syscall });
}
