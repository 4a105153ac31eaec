/**
 * An application that writes to accounts during a backfill, and migrations whose result does not depend on when it does
 * so.
 */
import type { Session } from '../../../jobs/sql/connection/session.ts';
import { transaction } from '../../../jobs/sql/fence/task-progress.ts';
import type { SqlMetadata } from '../../../jobs/sql/settings.ts';
import { createPrng } from '../../../src/base/prng.ts';

/** The accounts begin with even ids, and the writer inserts odd ones. */
export const ACCOUNTS = 24;
/** Each migration adds this, which is more than the writer can. */
export const BONUS = 1_000_000;
/** The writer ends by itself, so that a backfill that it starves ends too. */
const TRANSACTIONS = 120;
const LIMITS = { lockMs: 20_000, statementMs: 20_000 };

export type Migration = Pick<SqlMetadata, 'select' | 'command'> & {
  readonly statement: string;
  /** Even in one piece, the statement inserts a row again that is being deleted. So the writer deletes none. */
  readonly undoesDeletes?: true;
};

export function ownUpsert(lock = ''): string {
  return `INSERT INTO accounts SELECT id, balance + ${BONUS} FROM accounts WHERE {id} ${lock} ON CONFLICT (id) DO UPDATE SET balance = excluded.balance`;
}

/** `{id}` stands for the range. Some move the rows to the table `moved`. */
export function accountMigrations(isPostgres: boolean): readonly Migration[] {
  const add = `UPDATE accounts SET balance = balance + ${BONUS} WHERE`;
  const store = (value: string, key = 'id') =>
    isPostgres
      ? `UPDATE accounts a SET balance = ${value} FROM :rows r WHERE a.id = r.${key}`
      : `UPDATE accounts a JOIN :rows r ON a.id = r.${key} SET a.balance = ${value}`;
  const upsert = isPostgres
    ? 'ON CONFLICT (id) DO UPDATE SET balance = excluded.balance'
    : 'ON DUPLICATE KEY UPDATE balance = VALUES(balance)';
  const raised = `id, balance + ${BONUS}`;
  const statements = [
    `${add} {id}`,
    `${add} id IN (SELECT id FROM (SELECT id FROM accounts WHERE {id}) AS batch)`,
    `INSERT INTO moved SELECT ${raised} FROM accounts WHERE {id}; DELETE FROM accounts WHERE {id}`,
  ];
  const ofPostgres = [
    `${add} ctid IN (SELECT ctid FROM accounts WHERE {id})`,
    `UPDATE accounts a SET balance = s.due FROM (SELECT ${raised} AS due FROM accounts WHERE {id}) s WHERE a.id = s.id`,
    ownUpsert('FOR UPDATE'),
    `${add} ctid = ANY (ARRAY(SELECT ctid FROM accounts WHERE {id} FOR UPDATE))`,
    `WITH gone AS (DELETE FROM accounts WHERE {id} RETURNING *) INSERT INTO moved SELECT ${raised} FROM gone`,
  ];
  return [
    ...[...statements, ...(isPostgres ? ofPostgres : [])].map((statement) => ({ statement })),
    { select: 'SELECT * FROM accounts WHERE {id}', command: ['cat'], statement: store(`r.balance + ${BONUS}`) },
    {
      select: `SELECT id AS owner, balance + ${BONUS} AS due FROM accounts WHERE {id}`,
      statement: store('r.due', 'owner'),
    },
    {
      select: `SELECT ${raised} AS due FROM accounts WHERE {id}`,
      statement: `INSERT INTO accounts (id, balance) SELECT r.id, r.due FROM :rows r WHERE true ${upsert}`,
    },
    ...(isPostgres ? [{ statement: ownUpsert(), undoesDeletes: true } as const] : []),
  ];
}

/**
 * For each account that a committed transaction has written: the sum that it added, or null if it deleted the account.
 */
export type Ledger = ReadonlyMap<number, number | null>;

export async function write(session: Session, seed: number, stop: AbortSignal, deletes: boolean): Promise<Ledger> {
  const prng = createPrng(seed);
  const ledger = new Map<number, number | null>();
  const inEither = async (text: (table: string) => string) =>
    (await session.query(text('accounts'))).count || (await session.query(text('moved'))).count;
  const change = async (id: number, amount: number | null) => {
    if (id % 2 === 1 && !ledger.has(id)) await session.query(`INSERT INTO accounts VALUES (${id}, 0)`);
    const count = await inEither((table) =>
      amount === null
        ? `DELETE FROM ${table} WHERE id = ${id}`
        : `UPDATE ${table} SET balance = balance + ${amount} WHERE id = ${id}`,
    );
    if (count !== 1) throw new Error(`the writer finds no account ${id}`);
  };
  for (let round = 0; round < TRANSACTIONS && !stop.aborted; round++) {
    const drawn = Array.from({ length: 4 }, () => 2 * prng.integer(0, ACCOUNTS) + (prng.chance(0.05) ? 1 : 2));
    const changes = [...new Set(drawn)]
      .filter((id) => ledger.get(id) !== null)
      .sort((one, other) => one - other)
      .map((id) => [id, prng.chance(0.01) && deletes ? null : prng.integer(1, 10)] as const);
    try {
      await transaction(session, LIMITS, async () => {
        for (const [id, amount] of changes) await change(id, amount);
        // Batches meet the rows while they are locked.
        await session.query(session.dialect === 'postgres' ? 'SELECT pg_sleep(0.003)' : 'SELECT sleep(0.003)');
      });
    } catch (thrown) {
      if (session.failureOf(thrown) === 'conflict') continue;
      throw thrown;
    }
    for (const [id, amount] of changes) ledger.set(id, amount === null ? null : (ledger.get(id) ?? 0) + amount);
  }
  return ledger;
}
