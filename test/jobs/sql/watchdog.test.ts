/**
 * When the watchdog gives up a connection, and what errors that no test server can be brought to mean.
 */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { failureOf, mysqlFailure, postgresFailure } from '../../../jobs/sql/connection/failures.ts';
import { checkWarnings } from '../../../jobs/sql/connection/mysql-warnings.ts';
import { PROBE_MS, Watchdog, type Watched } from '../../../jobs/sql/connection/watchdog.ts';

describe('watchdog', () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  /** Seconds until a call that gets no answer is given up. */
  async function secondsFor(statementMs: number, server: Partial<Watched>): Promise<number> {
    const [close, terminate] = [vi.fn(), vi.fn(async () => {})];
    const watchdog = new Watchdog(
      { bytesRead: () => 0, mayBeWorking: async () => true, close, terminate, ...server },
      1,
    );
    const begunAt = Date.now();
    const ended = watchdog
      .run(statementMs, () => new Promise<never>(() => {}))
      .catch((thrown) => ({ failure: failureOf(thrown), seconds: (Date.now() - begunAt) / 1_000 }));
    await vi.advanceTimersByTimeAsync(3_600_000);
    expect([close, terminate].map(({ mock }) => mock.calls.length)).toEqual([1, 1]);
    await expect(watchdog.run(0, async () => 1)).rejects.toThrow('has not answered');
    expect((await ended).failure).toBe('away');
    return (await ended).seconds;
  }

  test('a silent server is given up after 14 s, however long the statement may take', async () => {
    const mayBeWorking = () => new Promise<boolean>((resolve) => setTimeout(resolve, PROBE_MS, false));
    expect(await secondsFor(600_000, { mayBeWorking })).toBe(14);
  });

  test('a server that works, that misses single probes, or that sends its answer has until the deadline', async () => {
    let count = 0;
    expect(await secondsFor(2_000, {})).toBe(14);
    expect(await secondsFor(60_000, { mayBeWorking: async () => ++count % 2 === 0 })).toBe(130);
    expect(await secondsFor(60_000, { mayBeWorking: async () => false, bytesRead: () => ++count })).toBe(130);
  });
});

test.each([
  ['away', ['53100', '53300', '58030', '57P01', '57P03', '57014', '08P01', '25006', 'XX001', '72000']],
  ['conflict', ['40001', '40P01', '53200', '53400']],
  ['wrong', ['42501', '42703', '55000', '0A000', '3F000']],
  ['rows', ['23505', '22012', '22001', 'P0001', '54000', '21000', 'XX000']],
])('of PostgreSQL, %s are %j', (failure, codes) => {
  const failures = codes.map((code) => postgresFailure(Object.assign(new Error(), { code, severity: 'ERROR' })));
  expect(failures).toEqual(codes.map(() => failure));
});

test('a number of MySQL may mean something else to MariaDB, and the SQLSTATE decides the unknown ones', () => {
  const both = (errno: number, sqlState = 'HY000') =>
    [false, true].map((isMaria) => mysqlFailure(Object.assign(new Error(), { errno, sqlState }), isMaria));
  for (const errno of [3, 1021, 1030, 1037, 1114, 1290, 1317]) expect(both(errno)).toEqual(['away', 'away']);
  expect(both(1226, '42000')).toEqual(['away', 'away']);
  expect(both(1206)).toEqual(['conflict', 'conflict']);
  expect(both(4031)).toEqual(['away', 'rows']);
  expect(both(1142, '42000')).toEqual(['wrong', 'wrong']);
  expect(both(1062, '23000')).toEqual(['rows', 'rows']);
});

test('warnings that the server does not list are not taken for harmless', () => {
  const duplicate = { Level: 'Warning', Code: '1062', Message: 'Duplicate entry' };
  expect(() => checkWarnings([duplicate], 1)).not.toThrow();
  expect(() => checkWarnings([duplicate], 2)).toThrow('max_error_count');
  const cut = { Level: 'Warning', Code: '1292', Message: "Truncated incorrect value: 'it is deprecated'" };
  expect(() => checkWarnings([cut], 1)).toThrow('warning 1292');
});
