/**
 * Records the files that the answers of a local job name, when the job ends. If other work overwrites such a file, the
 * answer no longer stands for what its row made.
 */
import { PolarisError } from '../../base/errors.ts';
import { ownOutputTest } from '../../base/system/file-version.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { RunFolder } from '../folder/run-folder.ts';
import { fileStats } from '../folder/written-sources.ts';
import type { Invocation } from '../model/backend.ts';
import { runIdOf } from '../model/work.ts';
import { changedPaths, sourcesOf } from './compare-sources.ts';

/** The first answers are searched for paths, up to this many. Each text costs a system call. */
export const SEARCHED_ANSWERS_MAX = 1_000;
/** This is PATH_MAX of macOS. */
const PATH_LENGTH_MAX = 1_024;

/** @throws PolarisError FOLDER_UNUSABLE */
export async function recordAnswerFiles(invocation: Invocation, job: JobJson): Promise<void> {
  const { host, work } = invocation;
  // The files of `--files` are inputs, and are compared as part of their rows.
  if (work.files !== null || job.progress.done === 0 || job.name === 'sql') return;
  const folder = new RunFolder();
  const sources = new Set(folder.read(runIdOf(work), 'sources.json')?.files.map(({ path }) => path));
  const isOwnOutput = ownOutputTest();
  const present = [...(await textsOfAnswers(invocation, job))].flatMap((path) => {
    const stats = sources.has(path) ? null : fileStats(path);
    return stats === null || isOwnOutput(stats) ? [] : { path, stats };
  });
  if (present.length === 0) return;
  folder.write(runIdOf(work), 'answer-files.json', { jobId: job.id, files: sourcesOf(present, () => host.now()) });
}

export function overwrittenAnswerFiles(folder: RunFolder, runId: string, jobId: string): string[] {
  const record = folder.read(runId, 'answer-files.json');
  return record?.jobId === jobId ? changedPaths(record.files) : [];
}

async function textsOfAnswers({ engine }: Invocation, { id }: JobJson): Promise<ReadonlySet<string>> {
  const { DataType } = await import('apache-arrow');
  const { readArrowStream } = await import('../../data/arrow/arrow-stream.ts');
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
