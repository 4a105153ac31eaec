/**
 * A backfill on three nodes while workers, the leader and connections are killed, lagging replicas are promoted, and
 * the database crashes with lazy commits. Each row has a counter, which says how often it was changed.
 *
 * A fault often takes longer than the whole job would. So the traffic to the database is held during each, and the job
 * goes on for a share of the rows between two of them.
 */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { LocalCluster } from '../../../chaos/cluster.ts';
import { type Primary, type Replica, runSql, startReplica } from '../../../chaos/replicas.ts';
import type { JobJson, RangesJson } from '../../../src/protocol/api/jobs.ts';
import { SERVERS, startServer } from '../../support/databases.ts';
import type { Need } from '../../support/needs.ts';
import { type Front, startFront } from './faults-front.ts';

/** Commits stay in memory for as long as the servers allow. */
const LAZY_POSTGRES = [
  'synchronous_commit=off',
  'wal_buffers=64MB',
  'shared_buffers=512MB',
  'bgwriter_lru_maxpages=0',
  'wal_writer_delay=10s',
];
const LAZY_INNODB = ['--innodb-flush-log-at-trx-commit=0', '--innodb-flush-log-at-timeout=2700'];
const LAZY_MARIADB = [...LAZY_INNODB, '--log-bin', '--binlog-format=ROW'];
const LAZY_MYSQL = [...LAZY_INNODB, '--innodb-log-writer-threads=OFF'];

export interface LazyServer {
  readonly name: string;
  readonly need: Need;
  start(dir: string): Promise<Primary>;
}

const LAZY_SETTINGS = { postgres: LAZY_POSTGRES, mariadb: LAZY_MARIADB, mysql: LAZY_MYSQL };

export const LAZY_SERVERS: readonly LazyServer[] = SERVERS.map((server) => ({
  ...server,
  start: (dir) => startServer(server, dir, LAZY_SETTINGS[server.kind]),
}));

/** After a `crash` the binary log of MySQL has commits that its tables lack, so no `failover` may follow. */
export type Fault = 'worker' | 'leader' | 'connections' | 'failover' | 'crash';

export interface FaultyRun {
  /** Running nodes of the cluster, each with a slot. */
  readonly cluster: LocalCluster;
  readonly server: LazyServer;
  readonly rows: number;
  /** Far fewer than `rows`, so that each fault comes during the job. */
  readonly batchRows: number;
  readonly faults: readonly Fault[];
}

export interface Injected {
  readonly fault: Fault;
  /** Rows that were changed and committed at that moment. */
  readonly changed: number;
  /** Those of them that the database no longer had afterwards. */
  readonly lost: number;
}

export interface FaultyResult {
  readonly version: string;
  readonly job: JobJson;
  /** Number of rows by how often they were changed. */
  readonly changes: Readonly<Record<string, number>>;
  readonly injected: readonly Injected[];
}

const TABLE = 'backfilled';
/** Keys that are missing in the middle of the table. Between all others some are missing too. */
const HOLE = 1e9;
/** A crash right after a durable commit loses nothing, and is repeated. */
const CRASHES_MAX = 8;
/** Shares of the rows that are left for repeated crashes, and for what the job does before a share is noticed. */
const SPARE_SHARES = 6;

export async function runUnderFaults(run: FaultyRun): Promise<FaultyResult> {
  const dir = mkdtempSync(join(tmpdir(), 'polaris-sql-'));
  const servers = [await run.server.start(dir)];
  const [primary] = servers as [Primary];
  const front = await startFront(primary.port);
  const replicate = async (of: Primary): Promise<Replica> => {
    const replica = await startReplica(dir, of);
    servers.push(replica);
    return replica;
  };
  try {
    await fillTable(primary, run.rows);
    return await new Experiment(run, front, primary, replicate).run();
  } finally {
    front.stop();
    await Promise.all(servers.map((server) => server.crash()));
    rmSync(dir, { recursive: true, force: true });
  }
}

async function fillTable(server: Primary, rows: number): Promise<void> {
  await runSql(server, `CREATE TABLE ${TABLE} (id bigint PRIMARY KEY, n int NOT NULL, text varchar(40))`);
  const digits = `(${Array.from({ length: 10 }, (_, digit) => `SELECT ${digit} AS d`).join(' UNION ALL ')})`;
  const places = Array.from({ length: Math.ceil(Math.log10(rows)) }, (_, place) => place);
  const number = places.map((place) => `p${place}.d * ${10 ** place}`).join(' + ');
  const series = `(SELECT 1 + ${number} AS i FROM ${places.map((place) => `${digits} p${place}`).join(', ')}) s`;
  const key = `floor(i * 13 / 10) + CASE WHEN i > ${rows / 2} THEN ${HOLE} ELSE 0 END`;
  const values = `${key}, 0, concat('Some Text ', i)`;
  await runSql(server, `INSERT INTO ${TABLE} SELECT ${values} FROM ${series} WHERE i <= ${rows} ORDER BY i`);
  await runSql(server, server.kind === 'postgres' ? 'CHECKPOINT' : 'FLUSH ENGINE LOGS');
}

class Experiment {
  readonly #run: FaultyRun;
  readonly #front: Front;
  readonly #replicate: (primary: Primary) => Promise<Replica>;
  /** Rows between two faults. */
  readonly #share: number;
  #primary: Primary;
  #id = '';

  constructor(run: FaultyRun, front: Front, primary: Primary, replicate: (primary: Primary) => Promise<Replica>) {
    this.#run = run;
    this.#front = front;
    this.#primary = primary;
    this.#replicate = replicate;
    this.#share = Math.floor(run.rows / (run.faults.length + SPARE_SHARES));
  }

  async run(): Promise<FaultyResult> {
    const metadata = {
      url: this.#primary.url.replace(`:${this.#primary.port}/`, `:${this.#front.port}/`),
      table: TABLE,
      statement: `UPDATE ${TABLE} SET n = n + 1, text = lower(text) WHERE id >= :start AND id < :end`,
      batchRows: this.#run.batchRows,
    };
    this.#id = (await this.#ask<JobJson>('POST', '/v1/jobs', { name: 'sql', metadata })).id;
    const injected: Injected[] = [];
    for (const fault of this.#run.faults) injected.push(await this.#inject(fault));
    this.#front.release();
    let job = await this.#job();
    while (job.state === 'running') {
      const { done } = job.progress;
      job = await this.#run.cluster.until('progress of the job', async () => {
        const now = await this.#job();
        return now.state !== 'running' || now.progress.done !== done ? now : null;
      });
    }
    const found = await runSql(this.#primary, `SELECT n, count(*) AS row_count FROM ${TABLE} GROUP BY n`);
    const changes = Object.fromEntries(found.map((row) => [row['n'], Number(row['row_count'])]));
    const [about] = await runSql(this.#primary, 'SELECT version() AS version');
    return { version: /[\d.]+/.exec(String(about?.['version']))?.[0] ?? '', job, changes, injected };
  }

  async #inject(fault: Fault): Promise<Injected> {
    if (fault === 'failover') return this.#failOver();
    if (fault === 'crash') return this.#crash();
    const changed = await this.#advance(this.#share);
    const { cluster } = this.#run;
    if (fault === 'connections') {
      if (this.#front.switchTo(this.#primary.port) === 0) throw new Error('the job had no connection to kill');
    } else {
      const victim = fault === 'leader' ? await cluster.leader() : await this.#busyWorker();
      await cluster.signal(victim, 'SIGKILL');
      cluster.start(victim);
    }
    return { fault, changed, lost: 0 };
  }

  async #failOver(): Promise<Injected> {
    const replica = await this.#replicate(this.#primary);
    await replica.cutOff();
    const changed = await this.#advance(this.#share);
    await this.#primary.crash();
    await replica.promote();
    this.#primary = replica;
    this.#front.switchTo(replica.port);
    return { fault: 'failover', changed, lost: changed - (await this.#changed()) };
  }

  async #crash(): Promise<Injected> {
    for (let crashes = 1; ; crashes++) {
      const writer = this.#primary.kind === 'postgres' ? await this.#stallWalWriter() : null;
      // InnoDB flushes its log during a pause, and a crash would then lose nothing.
      const changed = await this.#advance(crashes === 1 ? this.#share : this.#run.batchRows, false);
      const crashing = this.#primary.crash();
      if (writer !== null) process.kill(writer, 'SIGKILL');
      await crashing;
      await this.#primary.restart();
      this.#front.switchTo(this.#primary.port);
      const lost = Math.max(0, changed - (await this.#changed()));
      if (lost > 0 || crashes === CRASHES_MAX) return { fault: 'crash', changed, lost };
    }
  }

  /**
   * Stalls the WAL writer, and returns its pid. The writer would otherwise hand asynchronous commits to the kernel at
   * once, where they survive a crash of the server.
   */
  async #stallWalWriter(): Promise<number> {
    const idle = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'WalWriterMain'";
    const { pid } = await this.#run.cluster.until('an idle WAL writer', async () => {
      return (await runSql(this.#primary, idle))[0] ?? null;
    });
    process.kill(Number(pid), 'SIGSTOP');
    return Number(pid);
  }

  /**
   * Lets the job change so many more rows, and holds it.
   * @param holdsDuringCounts otherwise the job may use up the rows of later faults. @returns all that are changed
   */
  async #advance(rows: number, holdsDuringCounts = true): Promise<number> {
    const goal = (await this.#changed()) + rows;
    if (goal > this.#run.rows) throw new Error('too few rows are left for the next fault');
    await this.#run.cluster.until(`${goal} changed rows`, async () => {
      if (holdsDuringCounts) this.#front.hold();
      if ((await this.#changed()) >= goal) return true;
      this.#front.release();
      return null;
    });
    this.#front.hold();
    const { state, reason } = await this.#job();
    if (state !== 'running') throw new Error(`the job is ${state} before a fault: ${reason}`);
    return this.#changed();
  }

  async #changed(): Promise<number> {
    const [row] = await runSql(this.#primary, `SELECT count(*) AS row_count FROM ${TABLE} WHERE n > 0`);
    return Number(row?.['row_count']);
  }

  /** One that holds a task, and if possible not the leader. */
  async #busyWorker(): Promise<string> {
    const { cluster } = this.#run;
    const leader = await cluster.leader();
    return cluster.until('a worker with a task', async () => {
      const { tasks } = await this.#ask<RangesJson>('GET', `/v1/jobs/${this.#id}/ranges`);
      return (tasks.find(({ worker }) => worker !== leader) ?? tasks[0])?.worker ?? null;
    });
  }

  #job(): Promise<JobJson> {
    return this.#ask('GET', `/v1/jobs/${this.#id}`);
  }

  /** Asks the nodes in turn until one has a leader. */
  #ask<T>(method: string, path: string, body?: object): Promise<T> {
    const { cluster } = this.#run;
    return cluster.until(`${method} ${path}`, async () => {
      for (const id of cluster.ids) {
        const answer = await cluster.request(id, method, path, body).catch(() => null);
        if (answer === null || answer.status >= 500) continue;
        if (answer.status >= 300) throw new Error(JSON.stringify(answer.body));
        return answer.body as T;
      }
      return null;
    });
  }
}
