/**
 * Records that the user has accepted what happened to the tables of a backfill, with `--amend`. The database cannot
 * tell a rebuilt table from a reloaded one, or rows that a consumer has taken from lost ones.
 */
import type { Acceptance } from '../../../src/protocol/api/backfill-run.ts';
import { readAddress } from '../connection/read-address.ts';
import type { SqlMetadata } from '../settings.ts';
import { locateFence, parseFenceSchema } from './fence-tables.ts';
import { LIMITS, withSession } from './master-session.ts';
import { Fence } from './range-fence.ts';
import { RunRecords } from './run-records.ts';
import { transaction } from './task-progress.ts';

/** @throws PolarisError SERVICE_UNAVAILABLE; Error if the database refuses the user */
export async function acceptTables(metadata: SqlMetadata, { job, what }: Acceptance): Promise<void> {
  const address = readAddress(metadata);
  const schema = metadata.fenceSchema;
  const given = { address, fenceSchema: schema === undefined ? null : parseFenceSchema(schema, address.dialect) };
  await withSession(given, async (session) => {
    const place = await locateFence(session, given, job);
    const records = await RunRecords.open(session, place);
    if (records === null) return;
    await transaction(session, LIMITS, async () => {
      await new Fence(place, job, false).lockOwner(session);
      const record = await records.ofJob(job);
      if (record !== null && record.accepted !== 'loss') await records.update({ ...record, accepted: what });
    });
  });
}
