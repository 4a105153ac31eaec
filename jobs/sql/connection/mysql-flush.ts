/**
 * Makes commits durable on MySQL and MariaDB, where a session cannot choose `innodb_flush_log_at_trx_commit`.
 *
 * `FLUSH ENGINE LOGS` needs a privilege, and on MariaDB it follows that setting too. But both servers sync their log by
 * themselves, by default once per second, and show every user how far they are. MySQL renews these figures in the
 * background, so the first ones may be older than the last commit. Only those that have changed since are known to
 * cover it.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { nullOn } from './failures.ts';
import type { Session, Unflushed } from './session.ts';

/** How long to wait for the log sync: several periods of the default `innodb_flush_log_at_timeout`. */
const WAIT_MS = 5_000;
const POLL_MS = 25;

const WRITTEN = ['Innodb_lsn_current', 'Innodb_redo_log_current_lsn'];
const SYNCED = ['Innodb_lsn_flushed', 'Innodb_redo_log_flushed_to_disk_lsn'];
const POSITIONS = `SHOW GLOBAL STATUS WHERE Variable_name IN ('${[...WRITTEN, ...SYNCED].join("', '")}')`;

/** Returns null once all commits are durable. */
export async function flushLog(session: Session, isMaria: boolean): Promise<Unflushed | null> {
  const { rows } = await session.query('SELECT @@innodb_flush_log_at_trx_commit AS level');
  const level = rows[0]?.['level'];
  if (level === '1' || level === '3') return null;
  if (!isMaria && (await nullOn(['wrong'], session.query('FLUSH NO_WRITE_TO_BINLOG ENGINE LOGS')))) return null;
  const lazy = `innodb_flush_log_at_trx_commit is ${level}`;
  const first = await positionsOf(session);
  if (first === null)
    return { why: `${lazy}, and the server does not show how much of its log is on disk`, isPending: false };
  const deadline = performance.now() + WAIT_MS;
  let target = isMaria ? first.written : null;
  for (let now = first; target === null || now.synced < target; ) {
    // Positions that have not changed by the deadline were not stale, so they can be trusted.
    if (performance.now() > deadline)
      return now.synced >= now.written
        ? null
        : { why: `${lazy}, and the server did not sync its log within ${WAIT_MS / 1_000} s`, isPending: true };
    await sleep(POLL_MS);
    now = (await positionsOf(session)) ?? now;
    if (now.written !== first.written || now.synced !== first.synced) target ??= now.written;
  }
  return null;
}

async function positionsOf(session: Session): Promise<{ readonly written: bigint; readonly synced: bigint } | null> {
  const { rows } = await session.query(POSITIONS);
  const [written, synced] = [WRITTEN, SYNCED].map(
    (names) => rows.find((row) => names.includes(row['Variable_name'] ?? ''))?.['Value'],
  );
  return written && synced ? { written: BigInt(written), synced: BigInt(synced) } : null;
}
