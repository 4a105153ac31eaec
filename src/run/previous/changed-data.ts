/**
 * Finds the changes of previous jobs that need an open node: those of local files and variables, of the dataset of a
 * plan, and of broadcast tables. Only the Master knows the sources of the tables, so the leader calls it again.
 */

import { PolarisError } from '../../base/errors.ts';
import { unless } from '../../base/failures/expected-errors.ts';
import { plannedRowsName } from '../../protocol/api/input-files.ts';
import { nothingRan } from '../../rerun/driver.ts';
import type { Change, Facts } from '../../rerun/facts.ts';
import { keepsAnswers, plan } from '../../rerun/planner.ts';
import type { Invocation } from '../model/backend.ts';
import type { RunJob } from '../model/previous.ts';
import { changedVariables } from '../versions/variables.ts';

/** @throws PolarisError if the Master cannot make its tables */
export async function withChangedData(invocation: Invocation, given: Facts<RunJob>): Promise<Facts<RunJob>> {
  if (given.again) return given;
  const own = given.own && (await withLocalChanges(invocation, given, given.own));
  const otherRows: RunJob[] = [];
  for (const job of given.otherRows) otherRows.push(await withLocalChanges(invocation, given, job));
  const facts = { ...given, own, otherRows };
  return withChangedTables(invocation, await withChangedPlan(invocation, facts));
}

async function withLocalChanges(invocation: Invocation, facts: Facts<RunJob>, job: RunJob): Promise<RunJob> {
  const isOwn = job === facts.own;
  const mayBeKept = !job.isOver || keepsAnswers(facts) || (!isOwn && job.hasEffects && facts.amend);
  if (!mayBeKept || job.isReadOnly || job.done + (job.absentRows ?? 0) === 0) return job;
  const variables = changedVariables(invocation, job.json).map((name) => `$${name}`);
  const found = [...((await invocation.engine.changesOf?.(job, isOwn)) ?? [])];
  if (variables.length > 0) found.push({ kind: 'variables', names: variables });
  // The record of sources tells which of several scripts was edited.
  const others = job.changes.filter(({ kind }) => !found.some((change) => change.kind === kind));
  return found.length === 0 ? job : { ...job, changes: [...others, ...found] };
}

/** Whether the change concerns data that a job got at its start, so that even its remaining rows use the old data. */
export function isOfFixedData({ kind }: Change): boolean {
  return kind === 'tables' || kind === 'planned-input';
}

/** A dataset that was dropped is no change, since no newer rows have taken its place. */
async function withChangedPlan({ engine, work }: Invocation, facts: Facts<RunJob>): Promise<Facts<RunJob>> {
  const { own } = facts;
  // An input that the command names is part of its key.
  if (own === null || own.state === 'deleted' || work.content !== null) return facts;
  const { input } = own.json;
  if (input?.dataset == null || input.dataset === plannedRowsName(own.id)) return facts;
  const now = await engine.client.datasets.info(input.dataset).catch(unless('NOT_FOUND'));
  if (now === null || now.handle.hash === input.handle.hash) return facts;
  return { ...facts, own: { ...own, changes: [...own.changes, { kind: 'planned-input', names: [input.dataset] }] } };
}

async function withChangedTables(
  { host, engine, work, signal }: Invocation,
  facts: Facts<RunJob>,
): Promise<Facts<RunJob>> {
  const { own } = facts;
  if (own?.json.tables === undefined || own.state === 'deleted' || plan(facts).action === 'start-over') return facts;
  if (own.isOver && !keepsAnswers(facts)) return facts;
  const { code } = work.request;
  const hasNewCode = own.changes.some(({ kind }) => kind === 'code');
  try {
    const { changed: names } = await engine.client.compareTables(own.id, { signal, ...(code && { code }) });
    if (names.length === 0) return facts;
    return { ...facts, own: { ...own, changes: [{ kind: 'tables', names }, ...own.changes] } };
  } catch (thrown) {
    if (!(thrown instanceof PolarisError) || signal.aborted || hasNewCode) throw thrown;
    const problem = `the tables of job ${own.id} cannot be compared (${thrown.detail})`;
    if (!facts.amend) throw nothingRan(problem, 'Add --amend to keep the job with its old tables');
    host.warn(`${problem}, and all its rows use the old ones`);
    return facts;
  }
}
