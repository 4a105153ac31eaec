/**
 * Runs the `preflight`, `plan`, `placePause` and `broadcastTables` of a job that starts, and stores their rows.
 *
 * Invariant: the rows that a Master counted are the rows that its job gets.
 */

import { stat } from 'node:fs/promises';
import { errorText, PolarisError } from '../../../base/errors.ts';
import { hasCode } from '../../../base/failures/expected-errors.ts';
import type { Handle } from '../../../base/tables/handle.ts';
import { MIB } from '../../../base/units.ts';
import { isResultName } from '../../../protocol/api/job-tables.ts';
import type { StartOrder, StartResult, TaskBlobs } from '../../../protocol/interfaces/env.ts';
import { BROADCAST_BYTES_MAX, type StampedTable } from '../../../state/model/broadcast-tables.ts';
import type { PlacedPause, StartPlan } from '../../../state/model/job-types.ts';
import { plannedRange } from '../../../state/model/planned-range.ts';
import { joinPrepared, type Prepared } from '../../../state/model/prepared-fields.ts';
import { withPlannedFields } from '../../../state/model/spec-changes.ts';
import { DEFAULT_NAMESPACE } from '../../../state/namespaces/namespace.ts';
import { passingCause } from './master-answers.ts';
import type { MadeTable, Planner } from './master-planner.ts';
import { FILE_ADVICE } from './master-tables.ts';

/** The rows of a dataset, a stream or the result of a job, as of the moment when their name was resolved. */
export interface NamedRows {
  readonly rows: number;
  /** Null unless the name is that of a stream. */
  readonly stream: object | null;
  /**
   * Returns the rows as one blob that a dataset holds. A stream or a result is copied for that.
   * @param keepsMixedLists the reader restores the type of each item in a list. Others get mixed items as text.
   */
  store(keepsMixedLists: boolean): Promise<Handle>;
}

/** Resolves a name in a namespace. @throws PolarisError NOT_FOUND, or why a job's result cannot be read */
export type FindRows = (namespace: string, name: string) => Promise<NamedRows>;

interface JobData {
  readonly blobs: TaskBlobs;
  readonly findRows: FindRows;
}

/** A plan whose input is not stored yet. */
interface PendingPlan extends Pick<StartPlan, 'metadata'>, Prepared {
  store(): Promise<StartPlan>;
}

/** Never rejects. The caller removes the planner's files. */
export async function prepareJob(planner: Planner, data: JobData, order: StartOrder): Promise<StartResult> {
  try {
    const checked = order.tables === 'only' ? null : await planner.preflight(order);
    const pending = order.plans ? await planOf(planner, data, order) : null;
    const made = order.tables && (await tablesOf(planner, data, order, pending));
    // The tables may take longer than an unreferenced blob is kept, so the rows of the plan are stored after them.
    const plan = pending && (await pending.store());
    const placedPause = await pauseOf(planner, order, plan);
    return {
      kind: 'ready',
      warnings: checked?.warnings ?? [],
      plan,
      ...(placedPause && { placedPause }),
      ...(made && { tables: made.tables }),
      ...joinPrepared(checked?.preparedFields, pending?.preparedFields, made?.preparedFields),
    };
  } catch (thrown) {
    const reason = passingCause(thrown);
    if (reason !== null) return { kind: 'held', reason };
    return { kind: 'failed', error: thrown instanceof PolarisError ? thrown.detail : errorText(thrown) };
  }
}

async function planOf(planner: Planner, { blobs, findRows }: JobData, order: StartOrder): Promise<PendingPlan> {
  const counted = new Map<string, NamedRows>();
  const find = async (name: string): Promise<NamedRows> => {
    const found = counted.get(name) ?? (await findRows(order.namespace ?? DEFAULT_NAMESPACE, name));
    counted.set(name, found);
    return found;
  };
  const made = await planner.plan({ ...order, rows: async (name) => (await find(name)).rows });
  const metadata = JSON.stringify(made.metadata ?? {});
  const known = { metadata, ...joinPrepared(made.preparedFields) };
  const { rowsPath } = made;
  if (rowsPath !== undefined) {
    const store = async (): Promise<StartPlan> => {
      const { handle, stamp } = await blobs.storeFile(rowsPath, new AbortController().signal);
      const range = plannedRange(made, { name: 'inputRows', rows: handle.rows });
      return { ...range, input: handle, inputName: null, stamp, metadata };
    };
    return { ...known, store };
  }
  const name = made.input;
  if (name === null) {
    const plan = { ...plannedRange(made, null), input: null, inputName: null, stamp: null, metadata };
    return { ...known, store: async () => plan };
  }
  const found = await find(name);
  // A job becomes a reader of a stream in the entry that submits it.
  if (found.stream !== null) {
    const advice = 'a job that starts later must get it at the submit, as with --input';
    throw new PolarisError('BAD_PLAN', `the Master planned the stream "${name}", but ${advice}`);
  }
  const plan = { ...plannedRange(made, { name, rows: found.rows }), inputName: name, stamp: null, metadata };
  return { ...known, store: async () => ({ ...plan, input: await found.store(order.keepsMixedLists === true) }) };
}

async function pauseOf(planner: Planner, order: StartOrder, plan: StartPlan | null): Promise<PlacedPause | null> {
  if (order.pause === undefined) return null;
  const { start, end } = plan ?? order.pause;
  const { metadata } = withPlannedFields({ metadata: order.metadata, keepsKeyOrder: true }, plan?.metadata ?? '{}');
  return start < end ? planner.placePause({ ...order, ...order.pause, metadata, start, end }) : null;
}

function tablesOf(
  planner: Planner,
  data: JobData,
  order: StartOrder,
  plan: PendingPlan | null,
): Promise<Prepared & { readonly tables: StampedTable[] }> {
  const { metadata } = withPlannedFields({ metadata: order.metadata, keepsKeyOrder: true }, plan?.metadata ?? '{}');
  return planner.withTables({ ...order, metadata }, async (made, prepared) => ({
    ...prepared,
    tables: await storeTables(data, order, made),
  }));
}

/** Checks the size of all tables before it stores the first file. */
async function storeTables(data: JobData, order: StartOrder, made: readonly MadeTable[]): Promise<StampedTable[]> {
  const { blobs } = data;
  const found = [];
  for (const { dataset, ...table } of made)
    found.push({ ...table, handle: dataset === null ? null : await namedTable(data, order, dataset) });
  let bytes = 0;
  for (const { handle, path } of found) bytes += path === null ? (handle?.bytes ?? 0) : (await stat(path)).size;
  if (bytes > BROADCAST_BYTES_MAX) {
    const sizes = `${Math.ceil(bytes / MIB)} MiB, and a job may have ${BROADCAST_BYTES_MAX / MIB} MiB`;
    throw new PolarisError('BLOB_TOO_LARGE', `the tables of broadcastTables() have ${sizes}`);
  }
  const tables: StampedTable[] = [];
  for (const { name, handle, path } of found) {
    const stored = path === null ? { handle, stamp: null } : await blobs.storeFile(path, new AbortController().signal);
    tables.push({ name, handle: stored.handle, stamp: stored.stamp });
  }
  return tables;
}

async function namedTable({ findRows }: JobData, { namespace }: StartOrder, name: string): Promise<Handle> {
  try {
    return await (await findRows(namespace ?? DEFAULT_NAMESPACE, name)).store(true);
  } catch (thrown) {
    if (!hasCode(thrown, 'NOT_FOUND') || isResultName(name)) throw thrown;
    throw new PolarisError('NOT_FOUND', `there is no dataset "${name}" for broadcastTables(). ${FILE_ADVICE}`);
  }
}
