/**
 * The broadcast tables of a tested job, with the values that a task on a cluster would get.
 */

import type { Table } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import type { ExportedType } from '../../jobtype/exported-type.ts';
import type { BroadcastingJob, BroadcastTables } from '../../jobtype/master.ts';
import { codeHasPlainValues } from '../../state/model/edition.ts';
import type { SharedTable } from '../../worker/jobhost/thread/data/table-cache.ts';
import { arrayOf } from '../whole-reads.ts';
import { NEW_JOB, type Row, type TestedJob } from './tested-job.ts';
import { TestedPreparer } from './tested-preparer.ts';

export interface TestedTable {
  readonly name: string;
  readonly table: SharedTable;
}

/** @throws PolarisError BAD_PLAN, NOT_FOUND, and what the Master throws */
export async function tablesOf(
  exported: ExportedType,
  job: BroadcastingJob,
  datasets: TestedJob['datasets'] = {},
  preparer = new TestedPreparer(exported.master),
): Promise<readonly TestedTable[]> {
  const type = exported.master;
  if (typeof type?.prototype.broadcastTables !== 'function') return [];
  // Imported on demand: they need Arrow.
  const [{ mapTables }, { eachBatch }, { readTable }, { withCommonColumns }] = await Promise.all([
    import('../../worker/jobhost/masters/master-tables.ts'),
    import('../../worker/jobhost/masters/master-batches.ts'),
    import('../../worker/jobhost/thread/data/table-cache.ts'),
    import('../../data/arrow/table-shape.ts'),
  ]);
  const convert = async (name: string, source: BroadcastTables[string]): Promise<TestedTable> => {
    const isDataset = typeof source === 'string';
    if (isDataset && !Object.hasOwn(datasets, source))
      throw new PolarisError('NOT_FOUND', `the test has no dataset "${source}": name its rows in \`datasets\``);
    // The whole numbers of a dataset are 64-bit integers, like those of a result.
    const batches = isDataset
      ? eachBatch(datasets[source])
      : eachBatch(source, { use: 'table', isPlain: codeHasPlainValues(exported.declared, NEW_JOB) });
    return { name, table: await readTable(withCommonColumns(await arrayOf(batches))) };
  };
  return (await preparer.call('broadcastTables', (master) => mapTables(master, job, convert))) ?? [];
}

/** Datasets in a form that can be sent to a thread: plain rows, or an Arrow stream. */
export type SentDatasets = Readonly<Record<string, readonly Row[] | Uint8Array>>;

export async function sendDatasets(datasets: TestedJob['datasets'] = {}): Promise<SentDatasets> {
  const sent: Record<string, SentDatasets[string]> = {};
  for (const [name, rows] of Object.entries(datasets))
    sent[name] = 'getChildAt' in rows ? (await import('apache-arrow')).tableToIPC(rows, 'stream') : rows;
  return sent;
}

export async function receiveDatasets(sent: SentDatasets = {}): Promise<TestedJob['datasets']> {
  const datasets: Record<string, Table | readonly Row[]> = {};
  for (const [name, rows] of Object.entries(sent))
    datasets[name] = rows instanceof Uint8Array ? (await import('apache-arrow')).tableFromIPC(rows) : rows;
  return datasets;
}
