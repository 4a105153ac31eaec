/**
 * Finds the sources of a local job that have changed since its rows were done, and records them before its tasks start.
 */

import { join, relative, resolve } from 'node:path';
import { must } from '../../base/assert.ts';
import { orNull } from '../../base/failures/or-null.ts';
import type { Environment } from '../../base/system/assigned-variables.ts';
import { ownOutputTest } from '../../base/system/file-version.ts';
import { ReadQueue } from '../../http/request/read-queue.ts';
import { JobInput } from '../../http/results/job-input.ts';
import type { StartedNode } from '../../node/start-node.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import type { Change } from '../../rerun/facts.ts';
import type { RunFolder } from '../folder/run-folder.ts';
import { fileStats, watchForWrites } from '../folder/written-sources.ts';
import type { Start } from '../model/backend.ts';
import type { RunJob } from '../model/previous.ts';
import type { SourceRecord } from '../model/sources.ts';
import type { Work } from '../model/work.ts';
import { withPathsOf } from '../upgrade/absolute-sources.ts';
import { changedPaths, type PresentFile, renewSources, sourcesOf } from './compare-sources.ts';
import { findNamedFiles, type NamedFile, pathsNamedIn } from './named-files.ts';
import { argumentFiles, programFiles } from './program-version.ts';

export interface LocalRun {
  readonly environment: Environment;
  readonly folder: RunFolder;
  readonly id: string;
  readonly started: StartedNode;
  readonly work: Work;
  readonly now: () => number;
}

/** Calls `use` with the node that has the previous job. */
export type NodeOpener = <T>(use: (started: StartedNode) => Promise<T>) => Promise<T>;

/**
 * Returns the changed sources from which done rows of a previous job came, as far as the command has those rows. The
 * node of that job is opened only if a file of a row has changed.
 */
export async function sourceChanges(run: LocalRun, previous: RunJob, withNode: NodeOpener): Promise<Change[]> {
  const { work } = run;
  const record = recordOf({ ...run, id: previous.run ?? run.id }, previous.json);
  if (record === null) return [];
  const isOwnOutput = ownOutputTest();
  const changed = changedPaths(record.files).filter((path) => !isOwnOutput(must(fileStats(path), 'it was compared')));
  const ofCommand = new Set(work.request.name === 'exec' ? argumentFiles(work.request.metadata) : []);
  const ofRows = new Set(changed.filter((path) => !ofCommand.has(resolve(path))));
  const named = ofRows.size === 0 || work.input === null ? [] : await pathsNamedIn(work.input, callOf(work), ofRows);
  const files = named.length === 0 ? [] : await withNode((started) => filesOf({ ...run, started }, previous.json));
  // The record of a named run also has files of done rows that the input of its newest job lacks.
  const repaired = new Set(files.flatMap(({ path, isDone }) => (isDone ? [] : path)));
  const hasRow = new Set(files.map(({ path }) => path));
  const isOfDoneRow = (path: string) => (hasRow.has(path) ? !repaired.has(path) : Boolean(previous.absentRows));
  const changes: Change[] = [
    { kind: 'script', names: changedPaths(record.scripts) },
    { kind: 'argument-files', names: changed.filter((path) => ofCommand.has(resolve(path))) },
    { kind: 'row-files', names: named.filter(isOfDoneRow) },
  ];
  return changes.filter(({ names = [] }) => names.length > 0);
}

/** @throws PolarisError FOLDER_UNUSABLE */
export async function recordSources(run: LocalRun, start: Start): Promise<void> {
  const { folder, id, work, now } = run;
  const { job, how } = start;
  if (how === 'stored' && !work.isAmend) return;
  const scripts = [...commandFiles(work, start, programFiles), ...typeFiles(run, start)];
  // Unlike a script, another file of the command line may be an output, as the files of rows may.
  const others = commandFiles(work, start, argumentFiles);
  const recorded = withPathsOf([...scripts, ...others], recordOf(run, job));
  const ofRows = (await filesOf(run, job)).filter(({ path }) => !others.some((other) => other.path === path));
  // Leave out the command's own output: the list of `ls | polaris run … > sums` includes `sums`.
  const isOwnOutput = ownOutputTest();
  const files = [...others, ...ofRows].filter(({ stats }) => !isOwnOutput(stats));
  const next = renewSources(recorded, { scripts, files }, now);
  if (next.scripts.length + next.files.length === 0) folder.remove(id, 'sources.json');
  else folder.write(id, 'sources.json', { jobId: job.id, ...next });
  if (how !== 'stored') for (const { path } of others) watchForWrites(folder, id, path);
}

function doneRowsOf({ progress, named }: JobJson): number {
  return progress.done + (named?.absentRows ?? 0);
}

/** A job that has reused rows starts with the record of the run that had them. */
function recordOf({ folder, id, work }: LocalRun, { id: jobId, reused }: JobJson): SourceRecord | null {
  const own = folder.read(id, 'sources.json');
  if (own?.jobId === jobId) return own;
  if (reused === undefined) return null;
  const isReused = (job: { readonly id: string }): boolean => job.id === reused.job;
  // The folder is searched if the command that submitted the job was killed before it stored the record.
  const run =
    work.previous?.otherRows?.find(isReused)?.run ??
    folder.ids().find((other) => orNull(() => folder.read(other, 'jobs.json'))?.jobs.some(isReused));
  if (run === undefined || run === id) return own;
  const inherited = folder.read(run, 'sources.json');
  return inherited?.jobId === reused.job ? inherited : null;
}

/**
 * Returns the command's files, except sent code, which the planner compares, and the input, whose rows are compared.
 */
function commandFiles(
  { request, codePaths, input }: Work,
  { job, how }: Start,
  find: typeof programFiles,
): PresentFile[] {
  if (request.name !== 'exec' || codePaths !== null) return [];
  return find(request.metadata).flatMap((file) => {
    const stats = fileStats(file);
    if (stats === null || file === resolve(input?.label ?? '')) return [];
    const inner = relative('.', file);
    // A path such as `../data` leads to another file once the project has moved.
    const path = inner.startsWith('../') && !JSON.stringify(request.metadata).includes(inner) ? file : inner;
    return { path, stats, isDone: doneRowsOf(job) > 0, isLeft: how !== 'stored' };
  });
}

/** Returns the user's files that an installed job type imports. */
function typeFiles(run: LocalRun, { job, how }: Pick<Start, 'job' | 'how'>): PresentFile[] {
  const imported = run.started.importsOf(job.name).map((file) => relative('.', file));
  // The record also has those that an earlier command saw loaded while the rows ran.
  const recorded = imported.length === 0 ? [] : (recordOf(run, job)?.scripts ?? []).map(({ path }) => path);
  return [...new Set([...imported, ...recorded])].flatMap((path) => {
    const stats = fileStats(path);
    return stats === null ? [] : { path, stats, isDone: doneRowsOf(job) > 0, isLeft: how !== 'stored' };
  });
}

/** Adds the files that an installed job type has loaded while its rows ran to the record of its job. */
export function recordLateImports(run: LocalRun, job: JobJson): void {
  const record = run.folder.read(run.id, 'sources.json');
  if (record?.jobId !== job.id) return;
  const startedAtMs = fileStats(join(run.folder.dirOf(run.id), 'sources.json'))?.mtimeMs ?? 0;
  const isWritten = (path: string): boolean => (fileStats(path)?.mtimeMs ?? 0) > startedAtMs;
  // JSON that has changed while the job ran is its data, such as a cache.
  const kept = record.scripts.filter(({ path }) => !path.endsWith('.json') || !isWritten(path));
  const known = new Set(record.scripts.map(({ path }) => path));
  const scripts = typeFiles(run, { job, how: 'continued' }).filter(({ path }) => !known.has(path) && !isWritten(path));
  if (scripts.length === 0 && kept.length === record.scripts.length) return;
  run.folder.write(run.id, 'sources.json', { ...record, scripts: [...kept, ...sourcesOf(scripts, run.now)] });
}

/** Finds the files that rows name. Returns none with `--files`, whose files are already part of the rows. */
async function filesOf({ started: { node, data }, work, now }: LocalRun, { id }: JobJson): Promise<NamedFile[]> {
  if (work.input === null || work.files !== null) return [];
  const { spec, end, coverage } = must(node.replica?.table.job(id), 'the node of a run has its job');
  const input = new JobInput({ api: node.api, data, readQueue: new ReadQueue() }, id);
  try {
    return await findNamedFiles(
      {
        start: spec.start,
        end,
        ...callOf(work),
        batchWith: (point) => input.batchWith(point),
        isDone: (point) => coverage.extentIn({ start: point, end: point + 1 }).width > 0,
      },
      now,
    );
  } finally {
    await input.close();
  }
}

function callOf({ request }: Work): { readonly command: string; readonly cwd: string } {
  const { command = [], cwd } = request.name === 'exec' ? (request.metadata ?? {}) : {};
  return { command: [command].flat().join(' '), cwd: typeof cwd === 'string' ? cwd : '' };
}
