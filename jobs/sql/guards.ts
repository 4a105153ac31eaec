/**
 * Guards: what must hold for the next batch. While one does not, the whole job waits, and `job show` has the reason.
 */
import { errorText } from '../../src/base/errors.ts';
import { type Address, parseAddress, placeOf } from './address.ts';
import { connect } from './connect.ts';
import type { GuardMetadata } from './guard-fields.ts';
import { MARK, type Session } from './session.ts';
import { parseWindow, secondsUntilOpen, type TimeWindow } from './time-window.ts';

export interface GuardSettings {
  readonly window: TimeWindow | null;
  /** Seconds that a replica may lag. */
  readonly lagMax: number | null;
  /** Replicas to ask. Without any, a PostgreSQL primary knows the lag of its replicas. */
  readonly replicas: readonly Address[];
  /** Sessions that may wait for a lock at the same time. */
  readonly lockWaitsMax: number | null;
  /** Statements that may run at the same time, without those of the job. */
  readonly activeMax: number | null;
}

export interface Hold {
  readonly seconds: number;
  readonly reason: string;
}

/** Between two checks of a running task. A batch may be much shorter, and each check costs several queries. */
const CHECK_MS = 1_000;
/** A lag or a load is measured again after this time. */
const HOLD_SECONDS = 5;
/** A time window is checked again before it opens, in case the clocks change. */
const WINDOW_SECONDS_MAX = 900;

export const LOCK_WAITS = {
  postgres: "SELECT count(*) AS found FROM pg_stat_activity WHERE wait_event_type = 'Lock'",
  mysql: "SELECT count(*) AS found FROM information_schema.innodb_trx WHERE trx_state = 'LOCK WAIT'",
};
const ACTIVE = {
  postgres: `SELECT count(*) AS found FROM pg_stat_activity
    WHERE state = 'active' AND backend_type = 'client backend' AND application_name <> 'polaris'`,
  mysql: `SELECT count(*) AS found FROM information_schema.processlist
    WHERE command IN ('Query', 'Execute') AND info NOT LIKE '%${MARK}'`,
};
const PRIMARY_LAG = 'SELECT coalesce(max(extract(epoch FROM replay_lag)), 0) AS found FROM pg_stat_replication';
/** A row if the figures of others are hidden from the user, so that no guard would ever hold. */
const BLIND = "SELECT current_user AS name WHERE NOT pg_has_role('pg_read_all_stats', 'USAGE')";
/** Error of MySQL for a missing privilege. */
const NO_PRIVILEGE = 1227;
/** A replica that has replayed everything does not lag, however long nothing was written. */
const REPLICA_LAG = `SELECT CASE WHEN NOT pg_is_in_recovery() OR pg_last_wal_receive_lsn() = pg_last_wal_replay_lsn() THEN 0
  ELSE coalesce(extract(epoch FROM now() - pg_last_xact_replay_timestamp()), 0) END AS found`;

/** @throws Error that names what is wrong */
export function readGuards(metadata: GuardMetadata, { dialect }: Address): GuardSettings {
  const { window, timeZone = 'UTC', lagMax = null, replicas = [], lockWaitsMax = null, activeMax = null } = metadata;
  if (lagMax !== null && dialect === 'mysql' && replicas.length === 0) {
    throw new Error('lagMax needs "replicas", the URLs of the replicas to ask');
  }
  return {
    window: window === undefined ? null : parseWindow(window, timeZone),
    lagMax,
    replicas: replicas.map(parseAddress),
    lockWaitsMax,
    activeMax,
  };
}

export class Guards {
  readonly #settings: GuardSettings;
  readonly #replicas = new Map<Address, Session>();
  #isChecked = false;
  #checkedAt = Number.NEGATIVE_INFINITY;

  constructor(settings: GuardSettings) {
    this.#settings = settings;
  }

  /** @throws Error if the user of the session may not see what the guards wait for */
  async checkRights(session: Session): Promise<void> {
    const { lagMax, replicas, lockWaitsMax, activeMax } = this.#settings;
    const asksServer = lockWaitsMax !== null || activeMax !== null || (lagMax !== null && replicas.length === 0);
    const grant = asksServer && !this.#isChecked ? await missingGrant(session) : null;
    if (grant !== null) throw new Error(`the guards of the job need a user that sees the sessions of others: ${grant}`);
    this.#isChecked = true;
  }

  /** Why the next batch has to wait; null if it can begin, also when the last check was a moment ago. */
  async holds(session: Session): Promise<Hold | null> {
    if (performance.now() - this.#checkedAt < CHECK_MS) return null;
    const { window, lagMax, lockWaitsMax, activeMax } = this.#settings;
    const seconds = window === null ? 0 : secondsUntilOpen(window, Date.now());
    if (seconds > 0) {
      return { seconds: Math.min(seconds, WINDOW_SECONDS_MAX), reason: `outside of its window ${window?.text}` };
    }
    await this.checkRights(session);
    const busy = (reason: string): Hold => ({ seconds: HOLD_SECONDS, reason });
    if (lockWaitsMax !== null) {
      const count = await numberOf(session, LOCK_WAITS[session.dialect]);
      if (count > lockWaitsMax) return busy(`${count} sessions wait for locks, and lockWaitsMax is ${lockWaitsMax}`);
    }
    if (activeMax !== null) {
      const count = await numberOf(session, ACTIVE[session.dialect]);
      if (count > activeMax) return busy(`${count} other statements run, and activeMax is ${activeMax}`);
    }
    if (lagMax !== null) {
      const lag = await this.#lag(session).catch((thrown) => {
        // The next check connects again.
        this.close();
        throw thrown;
      });
      if (lag.seconds === Number.POSITIVE_INFINITY) return busy(`${lag.place} does not replicate any more`);
      if (lag.seconds > lagMax) return busy(`${lag.place} lags ${Math.round(lag.seconds)} s, and lagMax is ${lagMax}`);
    }
    this.#checkedAt = performance.now();
    return null;
  }

  close(): void {
    for (const session of this.#replicas.values()) session.close();
    this.#replicas.clear();
  }

  /** The largest one. */
  async #lag(session: Session): Promise<{ readonly seconds: number; readonly place: string }> {
    const { replicas } = this.#settings;
    if (replicas.length === 0) return { seconds: await numberOf(session, PRIMARY_LAG), place: 'a replica' };
    let most = { seconds: 0, place: '' };
    for (const address of replicas) {
      const replica = this.#replicas.get(address) ?? (await connect(address));
      this.#replicas.set(address, replica);
      const seconds =
        replica.dialect === 'postgres'
          ? await numberOf(replica, REPLICA_LAG)
          : await mysqlLag(replica, placeOf(address));
      if (seconds >= most.seconds) most = { seconds, place: placeOf(address) };
    }
    return most;
  }
}

/** SQL that lets the user see the sessions of others; null if it may. */
async function missingGrant(session: Session): Promise<string | null> {
  if (session.dialect === 'postgres') {
    const [user] = (await session.query(BLIND)).rows;
    return user === undefined ? null : `GRANT pg_monitor TO "${user['name']}"`;
  }
  try {
    await session.query(LOCK_WAITS.mysql);
    return null;
  } catch (thrown) {
    if (!hasNoPrivilege(thrown)) throw thrown;
    return 'GRANT PROCESS ON *.* TO this user';
  }
}

function hasNoPrivilege(thrown: unknown): boolean {
  return thrown instanceof Error && 'errno' in thrown && thrown.errno === NO_PRIVILEGE;
}

async function mysqlLag(replica: Session, place: string): Promise<number> {
  // MySQL 8.4 has only the second, and old versions only the first.
  const { rows } = await replica
    .query('SHOW SLAVE STATUS')
    .catch(() => replica.query('SHOW REPLICA STATUS'))
    .catch((thrown) => {
      throw hasNoPrivilege(thrown) ? new Error(`lagMax: ${place}: ${errorText(thrown)}`, { cause: thrown }) : thrown;
    });
  const [status] = rows;
  if (status === undefined) return 0;
  const seconds = status['Seconds_Behind_Master'] ?? status['Seconds_Behind_Source'] ?? null;
  // Null: replication has stopped.
  return seconds === null ? Number.POSITIVE_INFINITY : Number(seconds);
}

async function numberOf(session: Session, text: string): Promise<number> {
  return Number((await session.query(text)).rows[0]?.['found']);
}
