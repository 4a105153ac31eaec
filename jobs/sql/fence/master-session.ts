/**
 * The connection with which the Master reads and changes the fence.
 */
import { connect } from '../connection/connect.ts';
import { databaseAway, type Session } from '../connection/session.ts';
import type { Settings } from '../settings.ts';

/** Less than a call of a Master may take, so that the error names the cause. */
export const LIMITS = { lockMs: 10_000, statementMs: 10_000 };

/** A server that is busy or lost is an outage, so that the Master is asked again. */
export async function withSession<T>(
  { address }: Pick<Settings, 'address'>,
  body: (session: Session) => Promise<T>,
): Promise<T> {
  const session = await connect(address);
  try {
    return await body(session);
  } catch (thrown) {
    const failure = session.failureOf(thrown);
    throw failure === 'rows' || failure === 'wrong' ? thrown : databaseAway(address, thrown);
  } finally {
    session.close();
  }
}
