/**
 * A command whose input has changed is another job. Its user may not know of the change, as when `ls` lists a file that the first
 * call has created, and expects it to continue.
 */
import { PolarisError } from '../../base/errors.ts';
import type { CliIo } from '../terminal/io.ts';
import { countOf, pointsOf } from '../terminal/render.ts';
import { isFinished } from './folder/clean-up.ts';
import type { RunFolder } from './folder/run-folder.ts';
import { jobsOfRun } from './folder/visit-run.ts';

/**
 * The warning for a new job of the run `id`; null if there is none. Only the last other run of the command counts: a failed one is
 * kept for ever, and would be named at every call.
 */
export async function changedInputWarning(
  io: CliIo,
  folder: RunFolder,
  { id, command }: { readonly id: string; readonly command: string },
): Promise<string | null> {
  const [last] = folder
    .ids()
    .map((other) => ({ id: other, ...folder.read(other, 'run.json') }))
    .filter((run) => run.id !== id && run.command === command)
    .sort((one, other) => (other.createdAt ?? 0) - (one.createdAt ?? 0));
  const earlier = last === undefined ? null : await unfinishedOf(io, folder, last.id);
  if (earlier === null) return null;
  return `the input has changed, so this is a new job and all rows run again. Only the earlier input continues ${earlier}`;
}

async function unfinishedOf(io: CliIo, folder: RunFolder, id: string): Promise<string | null> {
  const holder = folder.holderOf(id);
  // It is not asked, since it may be suspended.
  if (holder?.isWorking === true) return `the run ${id}, which process ${holder.pid} still works on`;
  try {
    const jobs = await jobsOfRun(io, folder, id);
    const [job] = jobs;
    if (job === undefined || isFinished(jobs)) return null;
    const { done, total } = job.progress;
    const how = job.state === 'failed' ? 'failed' : 'stopped';
    return `job ${job.id}, which ${how} with ${countOf(done)} of ${pointsOf(total)} done`;
  } catch (thrown) {
    // A damaged run must not keep another one from starting.
    if (!(thrown instanceof PolarisError)) throw thrown;
    return `the run ${id}, which cannot be opened (${thrown.code})`;
  }
}
