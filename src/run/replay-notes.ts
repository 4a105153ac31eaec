/**
 * The notes of the last line about answers that a command takes from an earlier one: their age, the files that they
 * name or have left in a scratch folder, and the files that were not compared.
 */
import { join } from 'node:path';
import { PolarisError } from '../base/errors.ts';
import { orNull } from '../base/failures/or-null.ts';
import { ownOutputTest } from '../base/system/file-version.ts';
import { answerAgeText } from '../client/rerun/answer-age.ts';
import type { JobJson } from '../protocol/api/jobs.ts';
import { countOf } from '../protocol/api/point-names.ts';
import { OPENED_FILES_MAX, OpenedRecord, openedDirOf } from '../worker/jobhost/function/opened-record.ts';
import { RunFolder } from './folder/run-folder.ts';
import { fileStats } from './folder/written-sources.ts';
import type { Invocation, Start } from './model/backend.ts';
import { fileNamesText } from './model/change-text.ts';
import { runIdOf } from './model/work.ts';
import { lostScratchOf, restagedScratchOf } from './versions/job-scratch.ts';

/** The first answers are searched for paths, up to this many. Each text costs a system call. */
export const SEARCHED_ANSWERS_MAX = 1_000;
/** This is PATH_MAX of macOS. */
const PATH_LENGTH_MAX = 1_024;

/** Call it before the work begins, which may write the same files. */
export async function replayNotes(invocation: Invocation, { job, how }: Start): Promise<readonly string[]> {
  const { host, backend, work } = invocation;
  const replayed = how === 'new' ? (job.reused?.points ?? 0) : job.progress.done;
  // The rows of a backfill are in its database.
  if (replayed === 0 || job.name === 'sql') return [];
  const notes = [answerAgeText(job, host.now()) ?? []].flat();
  if (backend.scope !== null) return notes;
  const folder = new RunFolder();
  const sources = folder.read(runIdOf(work), 'sources.json')?.files.map(({ path }) => path) ?? [];
  // With `--files`, the sources are not recorded by name.
  if (how !== 'new' && work.files === null) notes.push(...(await overwrittenNotes(invocation, job, new Set(sources))));

  const place = { folder, runId: runIdOf(work), environment: host.environment };
  const lost = lostScratchOf(place, job).map(({ variable }) => `$${variable}`);
  if (lost.length > 0) notes.push(`files that done rows have left in ${lost.join(' and ')} are gone`);
  for (const variable of restagedScratchOf(place, job)) notes.push(`done rows had other input in $${variable}`);

  const { NAMED_FILES_MAX } = await import('./versions/named-files.ts');
  if (sources.length >= NAMED_FILES_MAX)
    notes.push(`not compared: files that rows name, beyond the first ${countOf(NAMED_FILES_MAX)}`);
  const opened = orNull(() => new OpenedRecord(join(openedDirOf(folder.dataDirOf(runIdOf(work))), job.id)));
  if (opened === null) return notes;
  if (opened.readings.size - opened.selected.size >= OPENED_FILES_MAX)
    notes.push(`not compared: files that the function has opened, beyond the first ${OPENED_FILES_MAX}`);
  const data = [...new Set(opened.selected.values())].filter((path) => opened.isDataFolder(path));
  if (data.length > 0 && sources.length === 0 && work.files === null)
    notes.push(`not compared: the files that the function has read in ${fileNamesText(data)}`);
  return notes;
}

/** @param sources the files that the rows name, which are compared by their content */
async function overwrittenNotes(invocation: Invocation, job: JobJson, sources: ReadonlySet<string>): Promise<string[]> {
  // A job that was interrupted does not say when it wrote its last file.
  if (job.finishedAt === null) return [];
  const endedAt = Date.parse(job.finishedAt);
  const isOwnOutput = ownOutputTest();
  const files = [...(await textsOfAnswers(invocation, job))].flatMap((path) => {
    const stats = sources.has(path) ? null : fileStats(path);
    return stats === null || isOwnOutput(stats) ? [] : { path, isNewer: Math.floor(stats.mtimeMs) > endedAt };
  });
  const newer = files.filter(({ isNewer }) => isNewer).map(({ path }) => path);
  if (newer.length > 0)
    return [`Mixed: replayed answers name files that were overwritten since (${fileNamesText(newer)})`];
  if (files.length === 0 || job.progress.done <= SEARCHED_ANSWERS_MAX) return [];
  return [`not compared: files that answers name, beyond the first ${countOf(SEARCHED_ANSWERS_MAX)} rows`];
}

async function textsOfAnswers({ engine }: Invocation, { id }: JobJson): Promise<ReadonlySet<string>> {
  const { DataType } = await import('apache-arrow');
  const { readArrowStream } = await import('../data/arrow/arrow-stream.ts');
  const texts = new Set<string>();
  let rowsLeft = SEARCHED_ANSWERS_MAX;
  try {
    const { body } = await engine.client.results.get(id, { partial: true });
    for await (const batch of readArrowStream(body)) {
      // The output of a program is binary.
      const fields = batch.schema.fields.filter(({ type }) => DataType.isUtf8(type) || DataType.isBinary(type));
      for (const { name } of fields) {
        for (const cell of batch.getChild(name)?.slice(0, Math.min(rowsLeft, batch.numRows)) ?? []) {
          if (cell !== null && cell.length <= PATH_LENGTH_MAX) texts.add(Buffer.from(cell).toString().trim());
        }
      }
      rowsLeft -= batch.numRows;
      if (rowsLeft <= 0) break;
    }
  } catch (thrown) {
    // The job may have no result. One that cannot be read is reported when it is printed.
    if (!(thrown instanceof PolarisError)) throw thrown;
  }
  return texts;
}
